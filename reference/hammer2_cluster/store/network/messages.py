"""The messages between a client and a node, encoded as MessagePack. docs/reference/node-protocol.md describes them."""

from typing import Annotated, Final, Literal

import msgspec

from hammer2_cluster.storage.device.device import MAX_BLOCK_BYTES
from hammer2_cluster.storage.tree.layout import HEADER_BYTES, HEADER_COUNT, MAX_VOLUME_BYTES

VERSION: Final = 2
FIRST_TICKET: Final = 0
"""The ticket of a client that has locked a majority. The clients in line wait for it, so it must not wait for them."""
LAST_TICKET: Final = 2**63 - 2
"""The ticket of a client that knows no node's clock yet. It waits behind all others."""
MAX_CAUSE_LENGTH: Final = 500
MAX_MESSAGE_BYTES: Final = 2 << 20

Id = Annotated[bytes, msgspec.Meta(max_length=16)]
Count = Annotated[int, msgspec.Meta(ge=0, lt=2**63 - 1)]
Cause = Annotated[str, msgspec.Meta(max_length=MAX_CAUSE_LENGTH)]
Offset = Annotated[int, msgspec.Meta(ge=0, le=MAX_VOLUME_BYTES)]


class _Message(msgspec.Struct, frozen=True, tag=True, forbid_unknown_fields=True):
    pass


class Promise(_Message, frozen=True):
    """Promise to accept no commit from an earlier epoch."""

    epoch: Annotated[int, msgspec.Meta(gt=0, lt=2**32)]


class Block(_Message, frozen=True):
    """Store a block of a version. It counts once a header leads to it."""

    offset: Offset
    data: Annotated[bytes, msgspec.Meta(max_length=MAX_BLOCK_BYTES)]


class Header(_Message, frozen=True):
    """Prepare or confirm a version with a volume header, or withdraw one with zeros."""

    place: Annotated[int, msgspec.Meta(ge=0, lt=HEADER_COUNT)]
    data: Annotated[bytes, msgspec.Meta(min_length=HEADER_BYTES, max_length=HEADER_BYTES)]


class Barrier(_Message, frozen=True):
    """Make the earlier steps durable before the next one."""


Step = Promise | Block | Header | Barrier


class Hello(_Message, frozen=True):
    """Ask for the node's state."""


class Lock(_Message, frozen=True):
    """Ask for the node's lock. The lowest waiting ticket wins, and a holder that asks gives the lock up first."""

    ticket: Count


class Unlock(_Message, frozen=True):
    """Release the lock, and give up the place in line unless ``waits``."""

    waits: bool = False


class Read(_Message, frozen=True):
    """Read a block. The token is that of the lock or of a view. Without one, a commit may be seen in progress."""

    token: Id
    offset: Offset
    length: Annotated[int, msgspec.Meta(ge=0, le=MAX_BLOCK_BYTES)]


class Commit(_Message, frozen=True):
    """Perform steps in order, usually those of one whole version. Without steps it only renews the lease."""

    token: Id
    epoch: Count
    steps: list[Step]


class Replace(_Message, frozen=True):
    """Switch to an empty image of this size, and keep the old one."""

    token: Id
    size: Offset


class Retire(_Message, frozen=True):
    """Delete the image that ``Replace`` has kept."""

    token: Id


class Note(_Message, frozen=True):
    """Report damage on the node, or with the empty string that a check has found none."""

    unreadable: Cause


class Freeze(_Message, frozen=True):
    """Keep the present content readable without the lock. The answer has the token of this view."""

    token: Id


class Thaw(_Message, frozen=True):
    """Drop a view."""

    token: Id


Question = Hello | Lock | Unlock | Read | Commit | Replace | Retire | Note | Freeze | Thaw


class State(_Message, frozen=True):
    """The answer to all questions but ``Read``."""

    cluster: Id
    node: Count
    size: Offset
    promised: Count
    stamp: Id
    """Changes with every commit and every restart. While it stays the same, a client's cache is valid."""
    token: Id = b""
    """Only in the answers to ``Lock`` and ``Freeze``."""


class Report(State, frozen=True):
    """The ``State``, with the node's clock and faults."""

    clock: Count = 0
    """The highest ticket that the node has seen. A client takes a higher one, so turns need no wall clock."""
    unwritable: Cause = ""
    """The error of a write that still fails."""
    unreadable: Cause = ""
    """The damage that a client has reported."""


class Data(_Message, frozen=True):
    """The answer to ``Read``."""

    data: bytes


Reason = Literal["busy", "fenced", "read", "write", "full", "invalid"]


class Refusal(_Message, frozen=True):
    """The answer to a question that failed."""

    reason: Reason
    cause: str


class Busy(Refusal, frozen=True):
    """The refusal of ``Lock``."""

    clock: Count


Answer = Report | Data | Refusal | Busy


class Envelope(msgspec.Struct, frozen=True):
    """The fields that every version of the protocol keeps, so that a mismatch can be reported."""

    version: int
    number: Count
    """Grows with each request of a client. A reply repeats it, or has 0 if the request was unreadable."""


class Request(Envelope, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A question from a client. Only ``Hello`` may leave the cluster id empty."""

    client: Id
    cluster: Id
    question: Question
    node: Count | None = None
    """The node that is meant. Any other one refuses the request."""


class Reply(Envelope, frozen=True):
    """An answer from a node."""

    answer: Answer


def printable(cause: str) -> str:
    """Return a peer's text without control characters, and within the limit."""
    return "".join(character if character.isprintable() else "?" for character in cause[:MAX_CAUSE_LENGTH])


encode: Final = msgspec.msgpack.encode
