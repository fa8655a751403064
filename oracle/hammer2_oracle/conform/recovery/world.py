"""Translate between the objects of the theorem's ``Nodes`` and the records of one request ``operation``."""

from functools import lru_cache
from typing import Any, Final

import msgspec
from msgspec import UNSET

from hammer2_oracle.conform.operation.case import OK
from hammer2_oracle.conform.operation.notices import RETURNS_AN_ERROR, name_of
from hammer2_oracle.conform.port.messages import Done, GivenWorld, OperationQuestion, ShownMarks
from hammer2_oracle.conform.recovery.conversations import require
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.recorded import pack, unpack
from hammer2_plain.structures import Chain, Cluster, Item
from hammer2_proofs.plain.sequences.nodes import Nodes
from hammer2_spec.vocabulary import CLUSTER_WROK, INODE_BYTES, MAXCLUSTER, ClusterFlag, Error

WITHOUT_EFFECT: Final = ("chain_setflush", "kprintf", "tsleep", "adjreadcounter")
_packed: Final = lru_cache(pack)


def padded[T](values: list[T], filler: T) -> list[T]:
    """Fill a list up to the number of slots in a record."""
    return values + [filler] * (MAXCLUSTER - len(values))


def _data_of(chain: Chain) -> records.Runs | None:
    if chain.parent is None:
        return [(INODE_BYTES, 0)]  # no step reads a root's data
    return None if chain.data is None else _packed(bytes(chain.data))


class World:
    """The objects that the port has been shown, by their numbers. Cluster 0 is the argument."""

    def __init__(self, nodes: Nodes, cluster: Cluster) -> None:
        self._nodes = nodes
        self._chains: list[Chain] = []
        self._clusters = [cluster]
        self._returned: int | None = None

    def question(self, op: str, arguments: dict[str, int]) -> OperationQuestion:
        """Return the request."""
        cluster, pfs = self._clusters[0], self._nodes.pfs
        chains: list[records.ChainRecord] = []
        slots = [self._number(item.chain, chains) for item in cluster.array]
        focus = None if cluster.focus is None else slots[cluster.focus]
        fields = cluster.refs, cluster.flags, cluster.nchains, focus, cluster.error, 1 if cluster.ddflag else 0
        record = records.ClusterRecord(0, *fields, padded(slots, None), [0] * MAXCLUSTER)  # type: ignore[arg-type]  # the tuple loses the literal type of ddflag
        pmp = records.PfsRecord(padded(pfs.types, 0), pfs.nmasters, sorted(pfs.behind) or UNSET)
        return OperationQuestion(op, arguments, GivenWorld([pmp], [], chains, {0: record}, next_cluster=1))

    def _number(self, chain: Chain | None, new: list[records.ChainRecord]) -> int | None:
        """If the port has not seen a chain or its parent, add their records to ``new``."""
        if chain is None:
            return None
        if chain in self._chains:
            return self._chains.index(chain)
        parent = self._number(chain.parent, new)
        state = chain.bytes, chain.flags, chain.error, parent, chain.hmp, 0, chain.refs, chain.locks, _data_of(chain)
        new.append(records.ChainRecord(*vars(chain.bref).values(), *state))  # type: ignore[call-arg]  # mypy cannot count the fields of the blockref
        self._chains.append(chain)
        return len(self._chains) - 1

    def _chain(self, number: int | None) -> Chain:
        require(number in range(len(self._chains)), "an operation must name only chains that exist")
        return self._chains[number or 0]

    def note_marks(self, behind: ShownMarks) -> None:
        """Take over the marks that the port shows."""
        if behind is not UNSET:
            self._nodes.pfs.behind = set(behind.get(0, ()))

    def perform(self, call: Any) -> dict[str, Any]:  # noqa: ANN401 - any call
        """Perform a call on the nodes, and return its effects."""
        name = name_of(call)
        match name:
            case "chain_lock":
                return self._change(call.chain, self._nodes.chain_lock, call.how)
            case "chain_unlock":
                return self._change(call.chain, self._nodes.chain_unlock)
            case "chain_modify":
                return self._change(call.chain, self._nodes.chain_modify, call.flags)
            case "chain_lookup":
                parent = Item(self._chain(call.parent))
                found, key = self._nodes.chain_lookup(parent, call.key_next, call.key_beg, call.key_end, call.flags)
                new: list[records.ChainRecord] = []
                number = self._number(found, new)
                if new:  # the port adds the reference and the lock itself
                    new[-1].refs -= 1
                    new[-1].locks -= 1
                return {"ret": number, "key_next": key, "new": new}
            case "chain_ref" | "chain_drop":
                getattr(self._nodes, name)(self._chain(call.chain))
            case "kfree":
                self._nodes.kfree(self._clusters[0])
            case "kmalloc":
                self._clusters.append(self._nodes.kmalloc())
            case "returned":
                self._returned = call.error
            case _:
                require(name in WITHOUT_EFFECT, f"these steps must not need {name}")
        return {}

    def _change(self, number: int, call: Any, *arguments: int) -> dict[str, Any]:  # noqa: ANN401 - a method of Nodes
        chain = self._chain(number)
        call(chain, *arguments)
        fields = [(number, "flags", chain.flags), (number, "error", chain.error)]
        return {"set": fields, "data": [(number, _data_of(chain))]}

    def result_of(self, op: str, done: Done) -> object:
        """Take over the port's changes, and return what the plain port's function would."""
        require(isinstance(done, Done), "the result must have the form of the protocol")
        require(done.outcome == OK, f"no assertion of the port may fail, but {op} ends with {done.outcome!r}")
        self._take_over(done.state)
        if op in RETURNS_AN_ERROR:
            return self._error_of(op)
        if op in ("unlock", "lookup_done"):
            return None
        result = msgspec.convert(None if done.result is UNSET else done.result, records.OPERATIONS[op][1])
        return (self._cluster(result.cluster), result.key_next) if op == "lookup" else self._cluster(result)

    def _cluster(self, number: int | None) -> Cluster | None:
        require(number is None or number < len(self._clusters), "an operation must name only clusters that exist")
        return None if number is None else self._clusters[number]

    def _error_of(self, op: str) -> int:
        """If the port does not show its error, take the one that its caller can read from the cluster."""
        if self._returned is not None:
            return self._returned
        success = ClusterFlag.LOCKED if op == "lock" else CLUSTER_WROK
        return 0 if self._clusters[0].flags & success else Error.INCOMPLETE

    def _take_over(self, state: records.State) -> None:
        if state.behind and 0 in state.behind:
            self.note_marks(state.behind)
        for number, change in (state.chains or {}).items():
            chain = self._chain(number)
            if change.flags is not UNSET:
                chain.flags = change.flags
            if change.error is not UNSET:
                chain.error = change.error
            if change.data is not UNSET and chain.parent is not None and change.data != _data_of(chain):
                require(sum(count for count, _ in change.data or ()) <= INODE_BYTES, "data must fit into its block")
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
