"""Running the real operations in a situation, to confirm counterexamples and to test the outlines.

The operation's own contracts are off: a situation may break its preconditions, and the others would hide the property.
"""

from collections.abc import Callable, Collection, Sequence
from inspect import iscoroutine, unwrap
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import as_of, data, locking, lookups, modifying, snapshot, topology
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.sequential import Sequential
from hammer2_models.votes.situation import Call, End, Member, Result, Situation
from hammer2_models.votes.terms import ACCESS, SEARCHES
from hammer2_proofs.original.votes.scripted import Chains, Client
from hammer2_spec.semantics import Semantics, all_but
from hammer2_spec.vocabulary import CLUSTER_WROK, INODE_BYTES, KEY_MAX, ChainFlag, PfsType
from hammer2_spec.vote.configuration import ABSENT

AS_OUTLINED: Final = all_but("modified_parents")
"""A situation has one step for each node, so that of an insertion begins after the ``modify`` of its parent."""
_WITH_ANOTHER_RESULT: Final = (*SEARCHES, Call.PARENT, Call.PARENT_OF_A_ROOT, Call.CREATE, Call.ATTACH)
"""The calls whose result is not the given cluster."""
_EDIT: Final = b"\x01" * INODE_BYTES


class Aftermath(NamedTuple):
    """The nodes once they have all caught up with a call."""

    disconnected: set[int]
    """The nodes that the script has disconnected."""
    marked: set[int]


def replay(situation: Situation, marked: Collection[int] = (), semantics: Semantics = AS_OUTLINED) -> Result:
    """Return the result of the real operation. Raises whatever that raises."""
    return Replay(situation, marked, semantics).result()


def observable(result: Result, call: int) -> Result:
    """Return a result without the parts that have no meaning, or that the real operation does not show."""
    if call in (Call.NARROW, Call.CACHE):
        result = result._replace(used=set(sorted(result.used)[:1]))
    if result.end == End.SERVED:
        return result
    return result._replace(members=(ABSENT,) * len(result.members), focus=None, flags=0)


class Replay:
    """One run, with the two clusters of its situation."""

    def __init__(self, situation: Situation, marked: Collection[int], semantics: Semantics = AS_OUTLINED) -> None:
        """marked: the nodes that earlier calls have marked."""
        self._situation = situation
        self._chains = Chains(situation)
        self._on = Client(self._chains, semantics)
        self._first_marked = set(marked)
        self._marked = set() if self._chains.pfs is None else self._chains.pfs.behind
        self._marked.update(self._first_marked)
        self._given = self._cluster([node.member for node in situation.nodes], situation.flags)
        self._second = self._cluster([node.other for node in situation.nodes], situation.other_flags)
        self._given.error = situation.error
        self._on.beside_the_result = self._given if situation.call in _WITH_ANOTHER_RESULT else self._second
        if situation.focus is not None:
            self._given.focus = self._given.array[situation.focus].chain
        if situation.lost_tid is not None:
            self._given.lost_focus = self._chains.chain(0, situation.lost_tid)

    def _cluster(self, members: Sequence[Member], flags: int) -> Cluster:
        cluster = self._chains.kmalloc()
        cluster.pmp, cluster.refs, cluster.nchains = self._chains.pfs, 1, len(members)
        cluster.flags = flags
        for i, member in enumerate(members):
            cluster.array[i].chain = self._chains.chain(i, member.tid, member.error)
            if member.late:
                self._on.send_behind(cluster, i, lambda _: None, cluster)
            if not member.held:
                cluster.array[i].chain = None
        return cluster

    def _held(self) -> list[tuple[int, Any]]:
        """Return the given cluster's chains by slot, also the late ones."""
        return [(i, item.chain) for i, item in enumerate(self._given.array) if item.chain is not None]

    def _call(self, operation: Callable[..., Any], *arguments: object) -> Any:  # noqa: ANN401 - its result
        result = unwrap(operation)(self._on, *arguments)
        return Sequential(self._on.chains).run(result) if iscoroutine(result) else result

    def result(self) -> Result:
        """Run the situation's call."""
        match self._situation.call:
            case Call.LOCK:
                self._given.flags, self._given.focus = 0, None
                return self._read(self._given, self._call(locking.lock, self._given, 0))
            case Call.LOOKUP | Call.NEXT:
                return self._search()
            case Call.PARENT | Call.PARENT_OF_A_ROOT:
                for i, chain in self._held():
                    chain.parent = self._chains.parent_of(i)
                above = self._call(lookups.parent, self._given)
                return self._read(above, above.error)
            case Call.LOAD:
                for i, chain in self._held():
                    chain.flags = ChainFlag.MODIFIED * self._situation.nodes[i].modified
                self._call(data.load_async, self._given, lambda _: None, None)
                return self._observed(self._given, End.SERVED if self._chains.used else End.REFUSED, is_decided=True)
            case Call.COMPARE:
                return self._comparison()
            case Call.NARROW:
                return self._narrowing()
            case Call.CACHE:
                return self._cache()
        return self._write()

    def aftermath(self) -> Aftermath:
        """Let the late nodes catch up, after ``result``."""
        self._on.let_all_catch_up()
        return Aftermath(self._on.disconnected, self._marked)

    def _observed(self, cluster: Cluster, end: End, *, is_decided: bool) -> Result:
        slots = locking.slots_of(self._on, cluster, len(self._situation.nodes))
        members = tuple(ABSENT if slot.error else slot for slot in slots)
        focus = cluster.slot_of(cluster.focus)
        result = Result(end, members, focus, cluster.flags & ACCESS, set(self._chains.used), is_decided)
        return observable(result, self._situation.call)

    # ---- reads

    def _read(self, cluster: Cluster, error: int) -> Result:
        is_decided = self._on.is_in_time and not self._on.has_waited_for_answers
        return self._observed(cluster, End.REFUSED if error else End.SERVED, is_decided=is_decided)

    def _search(self) -> Result:
        if self._situation.call == Call.LOOKUP:
            found, _ = self._call(lookups.lookup, self._given, 0, 0, 0, 0)
        else:
            found, _ = self._call(lookups.next, self._given, self._second, 0, 0, KEY_MAX, 0)
        self._chains.used -= self._first_marked  # a late member on a marked node may search, but abstains
        if found is not None:
            return self._read(found, found.error)
        # After the search's vote has had a winner, the parent's own vote may still take its access.
        has_winner = self._given.flags & ACCESS or self._given in self._on.resolved
        return self._read(self._given, error=1)._replace(end=End.NOTHING if has_winner else End.REFUSED)

    def _comparison(self) -> Result:
        late = self._given.late()
        for i, chain in self._held():
            node = self._situation.nodes[i]
            chain.bref.key, chain.flags = node.element, ChainFlag.MODIFIED * node.modified
            chain.error = node.error if i in late else chain.error
        self._call(locking.resolve, self._given)
        if self._given.error:
            return self._observed(self._given, End.REFUSED, is_decided=True)
        result = self._observed(self._given, End.SERVED, is_decided=True)
        self._on.let_nodes_reply()
        return result._replace(used={i for i, chain in self._given.members() if i in late or chain.error})

    # ---- read-only locks

    def _narrowing(self) -> Result:
        given, nodes = self._given, self._situation.nodes
        given.flags, given.focus = 0, None
        view = self._call(as_of.narrowed, given, lambda i: not nodes[i].fails, self._situation.focus)
        self._chains.used = set() if view is None else {view.pmp.pfs_types.index(PfsType.SOFT_SLAVE)}
        self._call(locking.resolve, given)  # its unlock has cleared the vote
        return self._observed(given, End.REFUSED if view is None else End.SERVED, is_decided=True)

    def _cache(self) -> Result:
        given, retained = self._given, deref(self._situation.focus)
        given.focus = given.array[retained].chain = self._chains.element_of(retained)
        self._call(as_of.focus_a_cache, self._second, given)
        self._on.let_nodes_reply()
        self._chains.used = {i for i, chain in given.members() if chain is given.focus and i != retained}
        self._call(locking.resolve, given)
        return self._read(given, given.error)

    # ---- writes

    def _write(self) -> Result:
        error, cluster = self._written()
        is_decided = self._on.is_in_time and not self._on.has_waited_for_answers and cluster not in self._on.undecided
        return self._observed(cluster, End.REFUSED if error else End.SERVED, is_decided=is_decided)

    def _written(self) -> tuple[int, Cluster]:
        """Return the error of the write, and the written cluster."""
        situation, given, second = self._situation, self._given, self._second
        for i, chain in self._held():
            chain.data = None if chain.error else bytearray(INODE_BYTES)
            is_elsewhere = situation.call == Call.RESIZE and situation.nodes[i].fails
            chain.parent = None if is_elsewhere else second.array[i].chain
        match situation.call:
            case Call.MODIFY:
                return self._call(modifying.modify, given, 0), given
            case Call.MODSYNC:
                return self._modsync(), given
            case Call.RESIZE:
                return self._call(modifying.resize, None, second, given, 0, 0), given
            case Call.RENAME:
                return self._call(topology.rename, second, given, 0, None), given
            case Call.DELETE:
                return self._call(topology.delete, second, given, 0), given
            case Call.SNAPSHOT:
                second.pmp = None
                granted = situation.granted & CLUSTER_WROK
                return self._call(snapshot.snapshot_on_every_node, second, given, granted, "name"), given
        supplied = second if situation.call == Call.ATTACH else None
        error, _ = self._call(topology.create, None, given, supplied, 0, 0, 0, 0, 0)
        return error, supplied or self._chains.newest

    def _modsync(self) -> int:
        held = self._held()
        for i, chain in held:
            chain.flags = 0 if self._situation.nodes[i].fails else ChainFlag.MODIFIED
        edited = locking.focus_of(self._given)
        edited.flags, edited.data = ChainFlag.MODIFIED, bytearray(_EDIT)
        error: int = self._call(modifying.modsync, self._given)
        self._chains.used = {i for i, chain in held if chain.data == _EDIT} - self._on.disconnected
        return error
