"""The two ends of a link between one client and one mount of a node.

The client sees a chain through a *mirror*. The operations edit chains in place, so the client's edits go ahead of its
next call, and the node's changes go ahead of its reply. A mirror is cached state: it is valid once a reply has shown it
locked (L65-67), and it has data only while the client holds that lock. Both ends trust each other.
"""

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import astuple, dataclass, field, fields
from typing import Any, Final, Protocol, cast

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Blockref, Chain, ClusterItem, Inode, Pfs
from hammer2_cluster.reference.links.messages import (
    AWAITED,
    ONE_WAY,
    BlockrefOf,
    Call,
    ChainId,
    Fields,
    Forget,
    OwnPfs,
    Reply,
    SlotOf,
    Update,
    Value,
    decoded,
    encoded,
)
from hammer2_cluster.runners.node import Fenced
from hammer2_spec.vocabulary import Error

_BLOCKREF_FIELDS: Final = {f"bref.{each.name}": each.name for each in fields(Blockref)}


class Wire(Protocol):
    """The client's side of a connection that keeps the order of its messages. Once it is lost, none arrives."""

    def post(self, message: bytes) -> None:
        """Send a message that gets no reply."""

    async def exchange(self, call: bytes) -> Sequence[bytes]:
        """Send an awaited call, and return the node's messages up to its reply."""


@dataclass(slots=True, eq=False, repr=False)
class Mirror(Chain):
    """A client's copy of a node's chain. ``locks`` counts only the client's own, and ``refs`` is not kept."""

    link: "ClientEnd" = field(kw_only=True)

    def __repr__(self) -> str:
        return f"<Mirror of chain {self.id} on node {self.hmp}: key={self.bref.key:#x}, error={self.error}>"


class _End(ABC):
    """The chains that both ends know, with the state of each that was last sent in either direction."""

    def __init__(self, pfs: Pfs) -> None:
        self._pfs: Final = pfs
        self.chains: Final[dict[int, Chain]] = {}
        self._agreed: Final[dict[int, dict[str, Any]]] = {}

    @abstractmethod
    def _chain(self, number: int) -> Chain:
        """Return the chain that the other end has named."""

    @abstractmethod
    def _locks_on(self, chain: Chain) -> int:
        """Return the number of the client's locks."""

    def _state_of(self, chain: Chain) -> Fields:
        locks = self._locks_on(chain)
        return {
            **{name: getattr(chain.bref, attribute) for name, attribute in _BLOCKREF_FIELDS.items()},
            "bytes": chain.bytes,
            "flags": chain.flags,
            "error": chain.error,
            "locks": locks,
            "pmp": int(chain.pmp is not None),
            "parent": _number_of(chain.parent),
            "data": bytes(chain.data) if locks and chain.data is not None else None,
        }

    def _updates(self) -> Iterator[bytes]:
        """Yield the changes at this end, and count them as sent."""
        for number, chain in self.chains.items():
            agreed = self._agreed.setdefault(number, {})
            state = self._state_of(chain)
            if state != agreed:
                changed = {name: value for name, value in state.items() if (name, value) not in agreed.items()}
                agreed.update(changed)
                yield encoded(Update(number, changed))

    def _apply(self, update: Update) -> None:
        chain = self._chain(update.chain)
        agreed = self._agreed.setdefault(update.chain, {})
        for name, value in update.fields.items():
            if name == "flags":  # both ends change this word, so only the changed bits count
                changed_bits = agreed.get(name, 0) ^ value
                chain.flags = chain.flags & ~changed_bits | value & changed_bits
            else:
                self._assign(chain, name, value)
        agreed.update(update.fields)

    def _assign(self, chain: Chain, name: str, value: Any) -> None:  # noqa: ANN401 - it has the type of its field
        if name in _BLOCKREF_FIELDS:
            setattr(chain.bref, _BLOCKREF_FIELDS[name], value)
        elif name == "data" and value is not None and chain.data is not None:
            chain.data[:] = value  # a caller may hold the buffer
        elif name == "data":
            chain.data = None if value is None else bytearray(value)
        elif name == "parent":
            chain.parent = None if value is None else self._chain(value)
        elif name == "error":
            chain.error = Error(value)
        elif name == "pmp":
            chain.pmp = self._pfs if value else None
        else:
            setattr(chain, name, value)

    def _note_unlock(self, chain: Chain) -> None:
        """An unlock has no reply, so each end applies its effect to the agreed state."""
        agreed = self._agreed[chain.id]
        agreed["locks"] -= 1
        if not agreed["locks"]:
            agreed["data"] = None

    def _forget(self, number: int) -> None:
        del self.chains[number], self._agreed[number]

    def _packed(self, value: object) -> Value:
        match value:
            case Chain():
                return ChainId(value.id)
            case ClusterItem():
                return SlotOf(_number_of(value.chain))
            case Blockref():
                return BlockrefOf(astuple(value))
            case Pfs():
                return OwnPfs()
            case str():
                return value.encode("utf-8", "surrogateescape")
            case Inode() | None:  # an inode belongs to the client's machine
                return None
        return int(cast("int", value))

    def _unpacked(self, value: Value) -> Any:  # noqa: ANN401 - any argument or result
        match value:
            case ChainId():
                return self._chain(value.chain)
            case SlotOf():
                return ClusterItem(None if value.chain is None else self._chain(value.chain))
            case BlockrefOf():
                return Blockref(*value.fields)
            case OwnPfs():
                return self._pfs
            case bytes():
                return value.decode("utf-8", "surrogateescape")
        return value


class ClientEnd(_End):
    """Sends a client's calls, and keeps its mirrors."""

    def __init__(self, wire: Wire, node: int, pfs: Pfs) -> None:
        super().__init__(pfs)
        self.wire: Final = wire
        self._node: Final = node

    def _chain(self, number: int) -> Chain:
        if number not in self.chains:
            self.chains[number] = Mirror(number, Blockref(), hmp=self._node, link=self)
        return self.chains[number]

    def _locks_on(self, chain: Chain) -> int:
        return chain.locks

    def send_edits(self) -> None:
        """Send the changes that the operations have made to the mirrors."""
        for update in self._updates():
            self.wire.post(update)

    def post(self, name: str, chain: Chain) -> None:
        """Make a call that gets no reply."""
        self.send_edits()
        self.wire.post(encoded(Call(name, [self._packed(chain)])))
        if name == "unlock":
            self._note_unlock(chain)
            chain.locks -= 1
            if not chain.locks:
                chain.data = None

    async def call(self, name: str, *arguments: object) -> list[Any]:
        """Make an awaited call, update the slots among its arguments, and return its results. Raises Fenced."""
        self.send_edits()
        *changes, last = await self.wire.exchange(encoded(Call(name, [*map(self._packed, arguments)])))
        for change in map(decoded, changes):
            if isinstance(change, Update):
                self._apply(change)
            else:
                self._forget(cast("Forget", change).chain)
        reply = cast("Reply", decoded(last))
        if reply.refusal is not None:
            raise Fenced(reply.refusal)
        for item, number in zip(_slots_among(arguments), reply.slots, strict=True):
            item.chain = None if number is None else self.chains[number]
        return [*map(self._unpacked, reply.results)]


class NodeEnd(_End):
    """Performs one client's calls on a node's own chain layer. It runs in that node's queue (L102-103)."""

    def __init__(self, layer: ChainLayer, root: Chain) -> None:
        super().__init__(deref(root.pmp))
        self.root: Final = root
        self._layer: Final = CallLog(layer)
        self._references: Final = Counter[Chain]()
        self._locks: Final = Counter[Chain]()

    def _chain(self, number: int) -> Chain:
        return self.chains[number]

    def _locks_on(self, chain: Chain) -> int:
        return self._locks[chain]

    async def receive(self, data: bytes) -> list[bytes]:
        """Process one message, and return the messages for the client. Raises ValueError for a wrong one."""
        match message := decoded(data):
            case Update():
                self._apply(message)
                return []
            case Call() if message.name in ONE_WAY:
                [chain] = map(self._unpacked, message.arguments)
                getattr(self._layer, message.name)(chain)
                self._count_gains()
                if message.name == "unlock":
                    self._note_unlock(chain)
                return []
            case Call():
                reply = await self._reply_to(message)
                self._count_gains()
                return [*self._forget_unused_chains(), *self._updates(), encoded(reply)]
        raise ValueError(f"a node takes no {type(message).__name__}")

    async def _reply_to(self, call: Call) -> Reply:
        arguments = [*map(self._unpacked, call.arguments)]
        try:
            results = await self._perform(call.name, arguments)
        except Fenced as refusal:
            return Reply([], [], str(refusal))
        return Reply([*map(self._packed, results)], [_number_of(item.chain) for item in _slots_among(arguments)])

    async def _perform(self, name: str, arguments: list[Any]) -> Sequence[object]:
        if name == "root":
            self._layer.ref(self.root)
            return [self.root]
        if name == "inode_create":
            _, made, error = await self._layer.inode_create(*arguments)
            return [None if made is None else made.focus, error]
        if name not in AWAITED:
            raise ValueError(f"the chain layer has no call {name!r}")
        result = await getattr(self._layer, name)(*arguments)
        return result if isinstance(result, tuple) else [result]

    def _count_gains(self) -> None:
        for chain, references, locks in self._layer.gains:
            self._references[cast("Chain", chain)] += references
            self._locks[cast("Chain", chain)] += locks
        self._layer.gains, self._layer.calls = [], []

    def _forget_unused_chains(self) -> list[bytes]:
        """Know exactly the chains that the client holds, and their ancestors, which the operations read."""
        needed: dict[int, Chain] = {}
        for held, references in list(self._references.items()):
            if not references:
                del self._references[held], self._locks[held]
            chain = held if references else None
            while chain is not None:
                needed[chain.id] = chain
                chain = chain.parent
        unused = [number for number in self.chains if number not in needed]
        for number in unused:
            self._forget(number)
        self.chains.update(needed)
        return [encoded(Forget(number)) for number in unused]


def _number_of(chain: Chain | None) -> int | None:
    return None if chain is None else chain.id


def _slots_among(arguments: Sequence[object]) -> list[ClusterItem]:
    return [argument for argument in arguments if isinstance(argument, ClusterItem)]
