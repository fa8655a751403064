"""The errors of the store's operations."""


class FilesystemError(Exception):
    """An operation failed, and the message gives the cause.

    After the subclass UnknownOutcomeError, the change may still take effect. After any other, it never will.
    """


class StoreError(FilesystemError):
    """The store cannot be used in this way. The message names the cause."""


class NotFoundError(FilesystemError):
    """There is no such name."""


class ExistsError(FilesystemError):
    """The name is taken."""


class NoSpaceError(FilesystemError):
    """A node does not have enough free space."""


class UnavailableError(FilesystemError):
    """There is no quorum or no readable copy. The message names the nodes and blocks."""


class QuorumLostError(UnavailableError):
    """Too few masters took part in a step. The owner of the engine may know a remedy, and try again."""


class NoQuorumError(UnavailableError):
    """Too few masters are usable. Nothing was changed."""


class TimedOutError(UnavailableError, TimeoutError):
    """The operation did not finish within its timeout. Nothing was changed."""


class DamagedError(UnavailableError):
    """No node present has a good copy of a block."""


class DivergedError(UnavailableError):
    """An image was restored from a backup, and going on would lose acknowledged changes."""
