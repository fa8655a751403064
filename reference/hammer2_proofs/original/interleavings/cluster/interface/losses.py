"""Each kind of lock meets the loss of each node, between its calls and inside one, on directories of each size.

A run without a loss shows the *moments* of a node: the phases of its disk, and the messages of its link, in each call.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cache, partial
from itertools import product
from random import Random
from typing import Final, NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.reference import (
    FILE_NAME,
    LockedDirectory,
    LockState,
    NodeState,
    NoQuorumError,
    NotFoundError,
    Phase,
    ReadOnlyLock,
    ReferenceCluster,
    StoreError,
    UnknownOutcomeError,
)
from hammer2_cluster.reference.cluster import MAX_MESSAGES
from hammer2_cluster.reference.inspection import disks_of
from hammer2_proofs.original.interleavings.cluster.interface.clusters import ClusterInForm, own_entries
from hammer2_proofs.original.interleavings.cluster.interface.forms import (
    SPACE_FOR_ENTRIES,
    Form,
    Only,
    cheapest_form,
    covering_runs,
)
from hammer2_proofs.original.interleavings.cluster.interface.kinds import (
    KINDS,
    NEW,
    ON_MASTERS,
    SIZES,
    AnyLock,
    modify,
)
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import Mismatch, Outcome, expect, heal
from hammer2_proofs.original.interleavings.subject import majority_of
from hammer2_proofs.support.cpu_timer import restart_cpu_limit
from hammer2_spec.vocabulary import PfsType

AT_ITS_DISK: Final = "at its disk"
ON_ITS_LINK: Final = "on its link"
BETWEEN: Final = "between calls"
TIMINGS: Final = (AT_ITS_DISK, ON_ITS_LINK, BETWEEN)
_SPARE_MASTER: Final = 2
_SOFT_MEMBER: Final = 1
_DRAWS: Final = 10_000
_AT_EVERY_MOMENT: Final = (("shared directory", [_SPARE_MASTER, 0]), ("read-only slave and caches", [1]))
"""A reader loses a node that it needs. No commit follows that would show if it took the loss for an absent entry."""
_LIMITS: Final = (
    Only("masters", [3], "the lost nodes have numbers").when(kind=ON_MASTERS),
    Only("masters", [1], "the lost nodes have numbers").when(kind=KINDS.keys() - ON_MASTERS.keys()),
    SPACE_FOR_ENTRIES.when(kind=["exclusive directory", "exclusive soft master"]),
    Only("restarts", [False], "a restart would add moments to the first call"),
    Only("links", [False], "the moment decides"),
)


class Moment(NamedTuple):
    """A call by its number, and the phase or the message in it. Without either, it is just after the call."""

    call: int
    during: Phase | None = None
    after: int | None = None


class _Life:
    """The calls of one lock, and the results that they must have."""

    def __init__(self, cluster: ClusterInForm, kind: str, size: str) -> None:
        self._cluster: Final = cluster
        self._kind: Final = KINDS[kind]
        self._masters: Final = range(cluster.form.masters)
        self._entries: Final = dict(SIZES[size])
        self._retained: int | None = None
        self.lock: AnyLock | None = None
        self.lost: Final[set[int]] = set()
        """A node that returns does not join the lock again."""
        self.possible = [SIZES[size]]
        """The entries that may be stored in the end."""

    def calls(self) -> Iterator[Callable[[], None]]:
        """Yield the calls, for as long as the lock is held."""
        yield self._take
        if (lock := self.lock) is None:
            return
        if lock.shared:
            calls = [partial(self._read, lock)]
        elif isinstance(lock, LockedDirectory):
            calls = [partial(call, lock) for call in (self._create, self._rename, self._delete, self._read)]
        else:
            calls = [partial(call, lock) for call in (self._modify, self._read)]
        yield from (call for call in calls if lock.state is LockState.HELD)
        if lock.state is LockState.HELD:
            yield partial(self._unlock, lock)
        expect(lock.state, LockState.RELEASED if lock.error is None else LockState.FAILED)

    def _is_served(self) -> bool:
        """Note the nodes that are down, and return whether the lock has all that it needs."""
        self.lost.update(node for node, disk in enumerate(disks_of(self._cluster)) if not disk.has_power)
        if self._kind.is_soft:
            return _SOFT_MEMBER not in self.lost
        if isinstance(self.lock, ReadOnlyLock):
            return self._retained not in (None, *self.lost)
        return len(set(self._masters) - self.lost) >= majority_of(len(self._masters))

    def _attempt(self, call: Callable[[], object], *refusals: type[Exception]) -> bool:
        """Return whether a call succeeds. It has a choice only if the lock loses a node that it needs inside it."""
        was_served = self._is_served()
        try:
            call()
        except refusals as error:
            if self._is_served():
                raise Mismatch(f"found {error!r}, but only nodes {sorted(self.lost)} are lost") from error
            return False
        if not was_served:
            raise Mismatch(f"a call succeeds without nodes {sorted(self.lost)}")
        return True

    def _take(self) -> None:
        def take() -> None:
            with suppress(NotFoundError):
                self.lock = self._kind.take(self._cluster)
            expect(self.lock is not None, FILE_NAME in self._entries or self._kind.method == "lock_directory")

        may_be_cut = bool(self._cluster.planned_cuts)
        self._attempt(take, StoreError if self._kind.is_soft else NoQuorumError)
        if isinstance(self.lock, ReadOnlyLock):
            self._retained = self.lock.retained
            # The client does not learn of the loss of its last messages, which get no reply.
            if self._is_served() or not may_be_cut:
                expect(self._retained, *(self._left(PfsType.SLAVE) or self._left(PfsType.MASTER)))
            if not may_be_cut:
                expect(self.lock.focus, *(self._left(PfsType.CACHE) or [deref(self._retained)]))

    def _left(self, pfs_type: PfsType) -> list[int]:
        nodes = enumerate(self._cluster.nodes)
        return [number for number, node in nodes if node.type is pfs_type and number not in self.lost]

    def check_vote(self) -> None:
        """Require the focus and the quorum of the nodes that are left."""
        is_served, lock = self._is_served(), self.lock
        if lock is None:
            return
        if is_served:
            expect(lock.error, None)
        elif self._kind.is_soft:
            expect(lock.state, LockState.FAILED, LockState.RELEASED)
        quorum, focus, flags = lock.decision
        expect((lock.focus, lock.flags), (focus, flags))
        access = {"RDHARD", "RDSOFT"}.intersection(flags)
        if lock.state is not LockState.HELD or not is_served:
            expect((quorum, focus, access), ((), None, set()))
        elif self._kind.is_soft:
            expect((quorum, focus, access), ((), _SOFT_MEMBER, {"RDSOFT"}))
        elif isinstance(lock, ReadOnlyLock):
            expect((quorum, lock.retained, access), ((), self._retained, {"RDSOFT"}))
            expect(focus, self._retained, *self._left(PfsType.CACHE))
        else:
            expect((list(quorum), access), (self._left(PfsType.MASTER), {"RDHARD"}))
            expect(focus, *quorum)

    def _read(self, lock: AnyLock) -> None:
        if isinstance(lock, LockedDirectory):
            self._attempt(lambda: expect(own_entries(lock.entries()), self._entries), NoQuorumError)
        else:
            self._attempt(lambda: expect(lock.data, self._entries[FILE_NAME]), NoQuorumError)

    def _change(self, lock: AnyLock, change: Callable[[], None]) -> None:
        is_made = self._attempt(change, NoQuorumError)
        expect(lock.state, LockState.HELD if is_made else LockState.FAILED)

    def _modify(self, lock: AnyLock) -> None:
        self._change(lock, partial(modify, lock))
        self._entries[FILE_NAME] = NEW

    def _create(self, directory: LockedDirectory) -> None:
        self._change(directory, partial(directory.create, b"draft", NEW))

    def _rename(self, directory: LockedDirectory) -> None:
        self._change(directory, partial(directory.rename, b"draft", b"final"))
        self._entries[b"final"] = NEW

    def _delete(self, directory: LockedDirectory) -> None:
        if self._entries.pop(FILE_NAME, None):
            self._change(directory, partial(directory.delete, FILE_NAME))

    def _unlock(self, lock: AnyLock) -> None:
        refusals = (UnknownOutcomeError, StoreError) if self._kind.is_soft else (UnknownOutcomeError,)
        if lock.shared:
            lock.unlock()
        elif self._attempt(lock.unlock, *refusals):
            self.possible = [self._entries]
        elif isinstance(lock.error, UnknownOutcomeError):
            self.possible.append(self._entries)


@cache
def _moments(kind: str, size: str, form: Form) -> dict[tuple[int, str], list[Moment]]:
    """Return the moments by node and by timing."""
    moments: dict[tuple[int, str], list[Moment]] = defaultdict(list)
    with ClusterInForm(form._replace(links=True), size, clients=1, **KINDS[kind].followers) as cluster:
        for number, call in enumerate(_Life(cluster, kind, size).calls()):
            phases: dict[int, set[Phase]] = defaultdict(set)
            for node, disk in enumerate(disks_of(cluster)):
                disk.on_phase = phases[node].add
                cluster.cut(node, after=MAX_MESSAGES)
            call()
            for node, left in cluster.planned_cuts.items():
                if number == 0 or cluster.locks or cluster.soft_locks:
                    moments[node, BETWEEN].append(Moment(number))
                moments[node, AT_ITS_DISK] += [Moment(number, during=phase) for phase in sorted(phases[node])]
                moments[node, ON_ITS_LINK] += [Moment(number, after=after) for after in range(MAX_MESSAGES - left)]
    return moments


def a_lock_serves_while_it_has_its_nodes(
    kind: str, size: str, nodes: Sequence[int], timing: str, draw: int | None, form: Form | None = None
) -> None:
    """A call fails exactly without its quorum or its one member, and only an unlock stores a change.

    The last of the nodes is lost at a moment, and the others are down from the start. The draw selects the moment, and
    None takes each in turn. If the node has no moment of this timing, it is lost at one of the next timing that it has.
    """
    *down, node = nodes
    form = form or cheapest_form(_LIMITS, {"kind": kind})
    of_each_timing = [_moments(kind, size, form)[node, each] for each in (timing, *TIMINGS)]
    moments = next(filter(None, of_each_timing))
    dice = Random(draw or 0)  # noqa: S311 - a test must repeat its draws
    for moment in moments if draw is None else [dice.choice(moments)]:
        restart_cpu_limit()
        links = moment.after is not None or dice.choice([False, True])
        with ClusterInForm(form._replace(links=links), size, clients=1, **KINDS[kind].followers) as cluster:
            for other in down:
                cluster.fail(other)
            life = _Life(cluster, kind, size)
            for number, call in enumerate(life.calls()):
                if number != moment.call:
                    call()
                else:
                    _call_with_a_loss(cluster, call, node, moment)
                    life.check_vote()
                    if dice.choice([False, True]):
                        cluster.reconnect(node)
                life.check_vote()
            expect(life.lost, set(nodes))
            expect([*cluster.locks, *cluster.soft_locks, *cluster.leaks()], [])
            heal(cluster)
            pending = cluster.pending(_SOFT_MEMBER) if KINDS[kind].is_soft else {}
            expect(cluster.entries(0) | pending, *life.possible)
            if life.lock is not None:
                with KINDS[kind].take(cluster) as again:
                    expect(again.focus is None, False)


def _call_with_a_loss(cluster: ReferenceCluster, call: Callable[[], None], node: int, moment: Moment) -> None:
    if moment.after is not None:
        cluster.cut(node, after=moment.after)
    elif moment.during is not None:
        cluster.fail(node, during=moment.during)
    call()
    if moment == Moment(moment.call):
        cluster.fail(node)
    expect((cluster.nodes[node].state, cluster.planned_failures, cluster.planned_cuts), (NodeState.FAILED, {}, {}))


def losses(seed: int, *, deep: bool) -> Iterator[Outcome]:
    """Yield a loss between calls and one inside a call for each kind, node and size. A deep run has every moment."""
    dice = Random(seed)  # noqa: S311 - a test must repeat its draws
    situations = [{"kind": name, "size": size} for name, size in product(KINDS, SIZES)]
    runs = covering_runs(str(seed), situations, _LIMITS, deep=deep)
    forms = {(situation["kind"], situation["size"]): form for situation, form in runs}
    for name, kind in KINDS.items():
        masters = forms[name, "small"].masters
        lost_nodes = [[node] for node in range(masters + sum(kind.followers.values()))]
        if masters > _SPARE_MASTER:
            lost_nodes.append([_SPARE_MASTER, 0])
        for (row, nodes), (column, size) in product(enumerate(lost_nodes), enumerate(SIZES)):
            inside = ON_ITS_LINK if (row + column) % 2 else AT_ITS_DISK
            draws: dict[str, int | None] = {timing: dice.randrange(_DRAWS) for timing in (BETWEEN, inside)}
            if deep:
                draws = dict.fromkeys(TIMINGS)
            elif size == "small" and (name, nodes) in _AT_EVERY_MOMENT:
                draws.update(dict.fromkeys([AT_ITS_DISK, ON_ITS_LINK]))
            for timing, draw in draws.items():
                arguments = {"kind": name, "size": size, "nodes": nodes, "timing": timing, "draw": draw}
                yield Outcome(a_lock_serves_while_it_has_its_nodes, {**arguments, "form": forms[name, size]})
