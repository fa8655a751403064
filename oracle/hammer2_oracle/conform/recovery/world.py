"""Translate between the objects of the theorem's ``Nodes`` and the records of one request ``operation``."""

from collections.abc import Iterable
from functools import lru_cache
from typing import Any, Final

import msgspec
from msgspec import UNSET

from hammer2_oracle.conform.operation.case import OK
from hammer2_oracle.conform.operation.notices import RETURNS_AN_ERROR, WRITES, name_of
from hammer2_oracle.conform.port.messages import Done, GivenWorld, OperationQuestion, ShownMarks
from hammer2_oracle.conform.recovery.conversations import require
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.recorded import pack, unpack
from hammer2_plain.structures import Blockref, Chain, Cluster, Item
from hammer2_proofs.theorem.nodes import Nodes
from hammer2_spec.vocabulary import CLUSTER_WROK, INODE_BYTES, KEY_MAX, MAXCLUSTER, ClusterFlag, Error, Lookup

WITHOUT_EFFECT: Final = ("chain_setflush", "kprintf", "tsleep", "adjreadcounter")
OF_A_DIRECTORY: Final = [(INODE_BYTES, 0)]
"""No step reads a directory's data."""
_packed: Final = lru_cache(pack)


def padded[T](values: list[T], filler: T) -> list[T]:
    """Fill a list up to the number of slots in a record."""
    return values + [filler] * (MAXCLUSTER - len(values))


class World:
    """The objects that the port has been shown in one operation, by their numbers. The arguments come first."""

    def __init__(self, nodes: Nodes, op: str) -> None:
        self._nodes, self._op = nodes, op
        self._chains: list[Chain] = []
        self._clusters: list[Cluster] = []
        self._returned: int | None = None
        self._has_room: dict[int, bool] = {}
        """The answer of each node that was asked."""

    def question(self, arguments: dict[str, object], *, with_unflushed: bool) -> OperationQuestion:
        """Return the request."""
        pfs, args = self._nodes.pfs, {name: self._argument(value) for name, value in arguments.items()}
        chains: list[records.ChainRecord] = []
        clusters = {number: self._record_of(cluster, chains) for number, cluster in enumerate(self._clusters)}
        pmp = records.PfsRecord(padded(pfs.types, 0), pfs.nmasters, sorted(pfs.behind) or UNSET)
        unflushed = sorted(pfs.unflushed) if with_unflushed else UNSET
        return OperationQuestion(self._op, args, GivenWorld([pmp], [], chains, clusters, len(clusters), unflushed))

    def _argument(self, value: object) -> object:
        if isinstance(value, Cluster):
            self._clusters.append(value)
            return len(self._clusters) - 1
        return records.NewKey(value.key, value.keybits) if isinstance(value, Blockref) else value

    def _record_of(self, cluster: Cluster, chains: list[records.ChainRecord]) -> records.ClusterRecord:
        slots = [self._number(item.chain, chains) for item in cluster.array]
        focus = None if cluster.focus is None else slots[cluster.focus]
        fields = cluster.refs, cluster.flags, cluster.nchains, focus, cluster.error, 1 if cluster.ddflag else 0
        return records.ClusterRecord(0, *fields, padded(slots, None), [0] * MAXCLUSTER)  # type: ignore[arg-type]  # the tuple loses the literal type of ddflag

    def _number(self, chain: Chain | None, new: list[records.ChainRecord]) -> int | None:
        """If the port has not seen a chain or its parent, add their records to ``new``."""
        if chain is None:
            return None
        if chain in self._chains:
            return self._chains.index(chain)
        parent, data = self._number(chain.parent, new), self._data_of(chain)
        state = chain.bytes, chain.flags, chain.error, parent, chain.hmp, 0, chain.refs, chain.locks, data
        new.append(records.ChainRecord(*vars(chain.bref).values(), *state))  # type: ignore[call-arg]  # mypy cannot count the fields of the blockref
        self._chains.append(chain)
        return len(self._chains) - 1

    def _data_of(self, chain: Chain) -> records.Runs | None:
        for directory in self._nodes.directories[chain.hmp]:
            if directory.chain is chain:
                return OF_A_DIRECTORY
        return None if chain.data is None else _packed(bytes(chain.data))

    def _chain(self, number: int | None) -> Chain:
        require(number in range(len(self._chains)), "an operation must name only chains that exist")
        return self._chains[number or 0]

    def note_marks(self, behind: ShownMarks) -> None:
        """Take over the marks that the port shows."""
        if behind is not UNSET:
            self._nodes.pfs.behind = set(behind.get(0, ()))

    # ---- the port's calls

    def perform(self, call: Any) -> dict[str, Any]:  # noqa: ANN401 - any call
        """Perform a call on the nodes, and return its effects."""
        name, nodes = name_of(call), self._nodes
        if name in WRITES:
            self._require_room(name, self._chain(call.chain if name == "chain_modify" else call.parent).hmp)
        match name:
            case "chain_ref" | "chain_drop":
                getattr(nodes, name)(self._chain(call.chain))
            case "chain_lock":
                nodes.chain_lock(self._chain(call.chain), call.how)
                return self._changes_of([call.chain])
            case "chain_unlock":
                nodes.chain_unlock(self._chain(call.chain))
                return self._changes_of([call.chain])
            case "chain_modify":
                nodes.chain_modify(self._chain(call.chain), call.flags)
                return self._changes_of([call.chain])
            case "chain_lookup" | "chain_next":
                return self._search(call, [call.chain] if name == "chain_next" else [])
            case "chain_create":
                return self._create(call)
            case "chain_rename":
                bref = call.bref and Blockref(*msgspec.structs.astuple(call.bref))
                nodes.chain_rename(Item(self._chain(call.parent)), self._chain(call.chain), call.flags, bref)
                return self._changes_of([call.parent, call.chain])
            case "chain_delete":
                nodes.chain_delete(self._chain(call.parent), self._chain(call.chain), call.flags)
                return self._changes_of([call.parent, call.chain])
            case "has_room":
                require(
                    call.is_delete == (self._op == "delete"), "a delete, and no other write, must ask with is_delete"
                )
                chain = self._chain(call.chain)
                self._has_room[chain.hmp] = nodes.has_room(chain, call.is_delete)
                return {"ret": self._has_room[chain.hmp]}
            case "kfree":
                nodes.kfree(self._clusters[0])
            case "kmalloc":
                self._clusters.append(nodes.kmalloc())
            case "returned":
                self._returned = call.error
            case _:
                require(name in WITHOUT_EFFECT, f"these steps must not need {name}")
        return {}

    def _require_room(self, call: str, node: int) -> None:
        """An operation that never asks is a gap in its single calls. move has none of those."""
        if self._has_room or self._op == "move":
            require(self._has_room.get(node), f"{call} must go only to a node whose has_room has said yes")

    def _search(self, call: Any, previous: list[int]) -> dict[str, Any]:  # noqa: ANN401 - a lookup or a next
        search = self._nodes.chain_next if previous else self._nodes.chain_lookup
        chains: list[Any] = [Item(self._chain(call.parent)), *map(self._chain, previous)]
        found, key = search(*chains, call.key_next, call.key_beg, call.key_end, call.flags)  # type: ignore[call-arg]  # mypy cannot count the chains
        number, effects = self._hand_over(found, 0 if call.flags & Lookup.NOLOCK else 1, [call.parent, *previous])
        return effects | {"ret": number, "key_next": key & KEY_MAX}

    def _create(self, call: Any) -> dict[str, Any]:  # noqa: ANN401 - the request of chain_create
        parent, child = Item(self._chain(call.parent)), Item(None if call.chain is None else self._chain(call.chain))
        pmp = self._nodes.pfs if call.pmp == 0 else None
        error = self._nodes.chain_create(parent, child, pmp, call.key, call.keybits, call.type, call.bytes, call.flags)
        number, effects = self._hand_over(child.chain, 1, [call.parent])
        return effects | {"ret": error} | ({"chain": number} if call.chain is None and number is not None else {})

    def _hand_over(self, chain: Chain | None, locks: int, changed: list[int]) -> tuple[int | None, dict[str, Any]]:
        """Return the number of a chain that a call gives to the port, and the effects of that call."""
        new: list[records.ChainRecord] = []
        number = self._number(chain, new)
        if new:  # the port adds the reference and the lock itself
            new[-1].refs -= 1
            new[-1].locks -= locks
        elif number is not None:
            changed = [*changed, number]
        return number, {"new": new} | self._changes_of(changed)

    def _changes_of(self, numbers: Iterable[int]) -> dict[str, Any]:
        """Return the present state of chains. A chain's parent is always one that the port has passed or seen."""
        fields: list[tuple[int, str, int | None]] = []
        data = []
        for number in numbers:
            chain = self._chains[number]
            fields += [(number, "flags", chain.flags), (number, "error", chain.error), (number, "key", chain.bref.key)]
            fields.append((number, "parent", self._number(chain.parent, [])))
            data.append((number, self._data_of(chain)))
        return {"set": fields, "data": data}

    # ---- the port's result

    def result_of(self, done: Done) -> object:
        """Take over the port's changes, and return what the plain port's function would."""
        op = self._op
        require(isinstance(done, Done), "the result must have the form of the protocol")
        require(done.outcome == OK, f"no assertion of the port may fail, but {op} ends with {done.outcome!r}")
        self._take_over(done.state)
        if done.unflushed is not UNSET:
            self._nodes.pfs.unflushed = set(done.unflushed)
        if op in RETURNS_AN_ERROR:
            return self._error()
        form = records.I32 if op == "move" else records.OPERATIONS[op][1]
        result: Any = form and msgspec.convert(None if done.result is UNSET else done.result, form)
        match op:
            case "lookup" | "next":
                return self._cluster(result.cluster), result.key_next or KEY_MAX + 1  # the theorem's keys do not wrap
            case "create":
                return result.error, self._cluster(result.cluster)
            case "lookup_init" | "copy" | "parent":
                return self._cluster(result)
        return result

    def _cluster(self, number: int | None) -> Cluster | None:
        require(number is None or number < len(self._clusters), "an operation must name only clusters that exist")
        return None if number is None else self._clusters[number]

    def _error(self) -> int:
        """If the port does not show its error, take the one that its caller can read from the cluster."""
        if self._returned is not None:
            return self._returned
        success = ClusterFlag.LOCKED if self._op == "lock" else CLUSTER_WROK
        lacks_its_parent = self._op == "delete" and len(self._clusters) == 1
        is_refused = lacks_its_parent or not self._clusters[-1].flags & success
        return Error.INCOMPLETE if is_refused else 0

    def _take_over(self, state: records.State) -> None:
        if state.behind and 0 in state.behind:
            self.note_marks(state.behind)
        for number, change in (state.chains or {}).items():
            chain = self._chain(number)
            if change.flags is not UNSET:
                chain.flags = change.flags
            if change.error is not UNSET:
                chain.error = change.error
            if change.data is not UNSET and change.data != self._data_of(chain):
                require(sum(count for count, _ in change.data or ()) <= chain.bytes, "data must fit into its block")
                chain.data = unpack(change.data)
        cluster: Any
        for number in state.freed or ():  # no reply shows its last state, but a caller in the plain port may look
            cluster = self._cluster(number)
            cluster.refs, cluster.flags, cluster.focus = 0, 0, None
        for number, record in (state.clusters or {}).items():
            cluster = self._cluster(number)
            cluster.pmp = None if record.pmp is None else self._nodes.pfs
            cluster.refs, cluster.flags, cluster.error = record.refs, record.flags, record.error
            cluster.nchains, cluster.ddflag = record.nchains, record.ddflag
            slots = record.slots[: len(cluster.array)]
            cluster.array = [Item(None if member is None else self._chain(member)) for member in slots]
            cluster.focus = slots.index(record.focus) if record.focus is not None and record.focus in slots else None
