"""The messages of a link. Each describes at most one chain, so none is much larger than a block."""

from typing import Final

from msgspec import DecodeError, Struct, msgpack

from hammer2_cluster.storage.tree.layout import MAX_RADIX

MAX_MESSAGE_BYTES: Final = (1 << MAX_RADIX) + 512

ONE_WAY: Final = frozenset({"ref", "drop", "unlock", "setflush"})
"""The calls of ChainLayer that never wait, and so get no reply."""
AWAITED: Final = frozenset({"lock", "lookup", "next", "create", "rename", "delete", "modify", "resize", "flush"})

Fields = dict[str, int | bytes | None]


class _Tagged(Struct, tag=True, array_like=True, frozen=True):
    """A value that is encoded with the name of its class."""


class ChainId(_Tagged, frozen=True):
    """A chain, by its number on the node."""

    chain: int


class SlotOf(_Tagged, frozen=True):
    """A slot, which the call may fill or move to another chain."""

    chain: int | None


class BlockrefOf(_Tagged, frozen=True):
    """A blockref, by its fields in their order."""

    fields: tuple[int, ...]


class OwnPfs(_Tagged, frozen=True):
    """The PFS of the link."""


Value = int | bytes | ChainId | SlotOf | BlockrefOf | OwnPfs | None
"""An argument or a result. Bytes are a name."""


class Update(_Tagged, frozen=True):
    """The changed fields of one chain: a client's edits before its call, or a node's changes before its reply."""

    chain: int
    fields: Fields


class Forget(_Tagged, frozen=True):
    """The client holds neither this chain nor one below it, so the node sends no more updates of it."""

    chain: int


class Call(_Tagged, frozen=True):
    """One call of the chain layer, or "root", which returns the PFS root with a new reference."""

    name: str
    arguments: list[Value]


class Reply(_Tagged, frozen=True):
    """The end of an awaited call."""

    results: list[Value]
    slots: list[int | None]
    """The chain that each slot among the arguments now holds."""
    refusal: str | None = None
    """Why the node has refused a change: the client's session has ended."""


Message = Update | Forget | Call | Reply
_DECODER: Final = msgpack.Decoder(Message)


def encoded(message: Message) -> bytes:
    """Return a message as MessagePack. Raises ValueError if it is too large."""
    return _within_the_limit(msgpack.encode(message))


def decoded(data: bytes) -> Message:
    """Return the message in these bytes. Raises ValueError if they are too many, or no message."""
    try:
        message: Message = _DECODER.decode(_within_the_limit(data))
    except (DecodeError, RecursionError) as error:  # in msgspec 0.20, DecodeError is no ValueError
        raise ValueError(f"the bytes are no message: {error}") from None
    return message


def _within_the_limit(data: bytes) -> bytes:
    if len(data) > MAX_MESSAGE_BYTES:
        raise ValueError(f"a message has at most {MAX_MESSAGE_BYTES} bytes, not {len(data)}")
    return data
