"""The results that the clients may expect, given the answers that they have had. No code under test reads this."""

from dataclasses import dataclass, field

from hammer2_cluster.reference import LockedFile


@dataclass
class Attempt:
    """One client's way from lock to unlock."""

    file: LockedFile
    reliable_masters: set[int]
    """The masters that were in sync when the lock was requested or granted, and have not failed since."""
    granted_at: int | None = None
    """The number of the step that has granted the lock."""
    written: bytes | None = None
    """The data of its last successful ``modify``."""


@dataclass
class Contents:
    """A register with atomic writes, as the specification of the file."""

    possible: set[bytes] = field(default_factory=lambda: {b""})
    """The last data that was acknowledged or read, and that of each later write whose outcome is unknown."""
    submitted: set[bytes] = field(default_factory=lambda: {b""})
    """All data whose commit has begun."""

    def submit(self, data: bytes) -> None:
        """Note that a commit begins. It may take effect even if it is never acknowledged."""
        self.submitted.add(data)
        self.possible.add(data)

    def confirm(self, data: bytes) -> None:
        """Note that a client has read this data, or had it acknowledged. Impossible data is left to the invariants."""
        if data in self.possible:
            self.possible = {data}
