"""How a lock waits, and how it ends."""

from collections.abc import Callable, Mapping
from typing import Final, cast

from icontract import ViolationError

from hammer2_cluster.reference import (
    KernelAssert,
    Lock,
    LockState,
    NodeState,
    NoQuorumError,
    NotFoundError,
    Phase,
    ReferenceCluster,
    RestartedError,
    UnknownOutcomeError,
    WouldBlockError,
)
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.inspection import disks_of
from hammer2_proofs.original.interleavings.cluster.interface.clusters import ClusterInForm
from hammer2_proofs.original.interleavings.cluster.interface.forms import (
    A_SPARE_MASTER,
    SPACE_FOR_ENTRIES,
    Form,
    Only,
)
from hammer2_proofs.original.interleavings.cluster.interface.kinds import (
    KINDS,
    NEW,
    OLD,
    ON_MASTERS,
    AnyLock,
    modify,
    read,
)
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import (
    Statements,
    expect,
    expect_health,
    heal,
    nodes_in,
    raising,
)

statement: Final = Statements()
_Ending = Callable[[ReferenceCluster, AnyLock], object]


def _raise_in_the_block(_cluster: ReferenceCluster, lock: AnyLock) -> None:
    with raising(KeyError), lock:
        raise KeyError


_ENDINGS: Final[Mapping[str, _Ending]] = {
    "unlock": lambda _, lock: lock.unlock(),
    "the end of its block": lambda *_: None,
    "rollback": lambda _, lock: lock.rollback(),
    "an exception": _raise_in_the_block,
    "restart": lambda cluster, _: cluster.restart(),
}
_NODE_OF_SO_MANY: Final = ((0, 1), (1, 2), (0, 3), (2, 3), (1, 4), (4, 5))
_ONE_OF_EACH_CLASS: Final = (
    "exclusive file",
    "shared directory",
    "read-only slave and caches",
    "exclusive soft master",
)


def _smallest_cluster(kind: str, form: Form) -> ClusterInForm:
    return ClusterInForm(form) if kind in ON_MASTERS else ClusterInForm(form, **KINDS[kind].followers)


@statement(SPACE_FOR_ENTRIES.when(kind=["exclusive directory", "exclusive soft master"]), kind=KINDS)
def a_lock_commits_only_by_its_unlock(kind: str, form: Form) -> None:
    """Each ending releases all, and leaves a lock that refuses its calls."""
    with _smallest_cluster(kind, form) as cluster:
        stored = OLD
        for ending, end in _ENDINGS.items():
            lock = KINDS[kind].take(cluster, client=1)
            with raising(RestartedError if ending == "restart" else None), lock:
                expect((lock.client, lock.shared, read(lock)), (1, not KINDS[kind].is_exclusive, stored))
                expect([*cluster.locks, *cluster.soft_locks], [lock])
                with raising(ViolationError if lock.shared else None, "exclusive"):
                    modify(lock, ending.encode())
                with raising(WouldBlockError, "already has a lock"):
                    cluster.lock(client=1, shared=True)
                end(cluster, lock)
            if not lock.shared and ending in ("unlock", "the end of its block"):
                stored = ending.encode()
            _expect_ended(lock, LockState.FAILED if ending == "restart" else LockState.RELEASED)
            expect([*cluster.locks, *cluster.soft_locks, *cluster.leaks()], [])
        expect(read(KINDS[kind].take(cluster)), stored)


def _expect_ended(lock: AnyLock, state: LockState) -> None:
    for call in (read, modify):
        with raising(ViolationError):
            call(lock)
    with raising(ViolationError if isinstance(lock, Lock) or lock.error is None else type(lock.error)):
        lock.unlock()
    with lock:
        lock.rollback()  # it accepts a loss
    expect((lock.state, lock.focus, lock.flags, state in repr(lock)), (state, None, (), True))


@statement(kind=_ONE_OF_EACH_CLASS)
def closing_commits_nothing(kind: str, form: Form) -> None:
    """The end of a writer's block reports that."""
    cluster = _smallest_cluster(kind, form)
    lock = KINDS[kind].take(cluster)
    before = [disk.durable for disk in disks_of(cluster)]
    with raising(None if lock.shared else ValueError, "closed"), cluster, lock:
        if not lock.shared:
            modify(lock)
        cluster.close()
    expect(([disk.durable for disk in disks_of(cluster)], "closed" in repr(cluster)), (before, True))
    with raising(ValueError, "closed"):
        cluster.lock()


@statement(
    Only("masters", (1, 2), "a write passes a retained master that it does not need").when(held=["read-only master"]),
    held=ON_MASTERS,
    wanted=ON_MASTERS,
)
def locks_conflict_unless_both_are_shared(held: str, wanted: str, form: Form) -> None:
    """A lock that is refused or withdrawn changes nothing, and a queued one follows the unlock."""
    with ClusterInForm(form) as cluster:
        first = KINDS[held].take(cluster)
        before = cluster.nodes
        conflicts = KINDS[held].is_exclusive or KINDS[wanted].is_exclusive
        with raising(WouldBlockError if conflicts else None, "client 0"):
            KINDS[wanted].take(cluster, 1).unlock()
        KINDS[wanted].take(cluster, 1, queue=True).unlock()
        second = KINDS[wanted].take(cluster, 1, queue=True)
        expect((second.state, cluster.nodes), (LockState.WAITING if conflicts else LockState.HELD, before))
        with raising(ViolationError if conflicts else None):
            read(second)
        with first:
            if not first.shared:
                cluster.change(first)
        with second:
            expect(read(second), OLD if first.shared else NEW)
        expect_health(cluster)


@statement(
    A_SPARE_MASTER.when(event=["a lost master"]), event=["rollback", "restart", "a lost master", "a lost quorum"]
)
def waiting_locks_are_granted_in_order_or_fail(event: str, form: Form) -> None:
    """None sees a change that was not committed."""
    with ClusterInForm(form, clients=4) as cluster:
        holder = cluster.lock()
        holder.modify(NEW)
        line = [
            cluster.lock(3, queue=True),
            cluster.lock_read_only(2, queue=True),
            cluster.lock(1, shared=True, queue=True),
        ]
        expect([lock.copies for lock in line], [{}] * len(line))
        with raising(ViolationError):
            line[0].call(op.rdata, line[0].cluster)
        for node in range({"a lost master": 1, "a lost quorum": form.spare_masters + 1}.get(event, 0)):
            cluster.fail(node)
        if event == "restart":
            cluster.restart()
        holder.rollback()
        for lock in line:
            if error := {"restart": RestartedError, "a lost quorum": NoQuorumError}.get(event):
                expect((lock.state, type(lock.error)), (LockState.FAILED, error))
            else:
                expect(lock.data, OLD)
                lock.unlock()
        heal(cluster)


@statement(A_SPARE_MASTER, kind=["exclusive file", "shared directory", "read-only master"])
def a_lock_waits_for_a_copy_of_the_last_version(kind: str, form: Form) -> None:
    """A majority is up, but one of its masters lacks that version."""
    with ClusterInForm(form) as cluster:
        cluster.leave_spare_masters(1)
        cluster.fail(0)
        cluster.write()
        cluster.fail(1)
        cluster.reconnect(0)
        with raising(WouldBlockError, "resync node 0"):
            KINDS[kind].take(cluster)
        with KINDS[kind].take(cluster, queue=True) as lock:
            cluster.resync(0)
            expect(read(lock), NEW)
        heal(cluster)


@statement(
    *(
        Only("masters", [masters], "``nodes`` has their number").when(nodes=[(node, masters)])
        for node, masters in _NODE_OF_SO_MANY
    ),
    phase=["blocks", "reply"],
    nodes=_NODE_OF_SO_MANY,
)
def an_interrupt_acts_like_a_restart(phase: str, nodes: tuple[int, int], form: Form) -> None:
    """It strikes at one node of so many. A single master also loses its power."""
    node, masters = nodes
    with ClusterInForm(form) as cluster:
        disk = disks_of(cluster)[node]

        def interrupt(reached: Phase) -> None:
            if reached == phase:
                disk.on_phase = lambda _: None
                disk.has_power = masters > 1
                raise KeyboardInterrupt

        file = cluster.lock()
        waiting = cluster.lock(1, queue=True)
        file.modify(NEW)
        disk.on_phase = interrupt
        with raising(KeyboardInterrupt):
            file.unlock()
        expect((type(file.error), type(waiting.error)), (UnknownOutcomeError, RestartedError))
        if masters == 1:
            expect(nodes_in(cluster, NodeState.FAILED), [node])
            heal(cluster)
        expect_health(cluster)
        expect(cluster.lock().data, OLD, NEW)


@statement(kind=["shared file", "read-only master"], queue=[False, True])
def a_reader_waits_behind_a_resync(kind: str, queue: bool, form: Form) -> None:
    """The resync waits for an earlier reader, at a master that the quorum needs. A slave returns meanwhile."""
    with ClusterInForm(form, slaves=2) as cluster:
        slave, other_slave = form.masters, form.masters + 1
        cluster.leave_spare_masters(0)
        cluster.fail(other_slave)
        cluster.write()
        with cluster.lock_directory(shared=True):
            expect(cluster.resync(slave), False)
            with raising(None if queue else WouldBlockError):
                KINDS[kind].take(cluster, 1, queue=queue)
            cluster.reconnect(other_slave)
        expect([read(cast("AnyLock", lock)) for lock in cluster.locks], [NEW] if queue else [])
        for lock in cluster.locks:
            lock.unlock()
        heal(cluster)


@statement(loses_its_quorum=[False, True])
def a_lock_of_a_missing_file_changes_no_entry(loses_its_quorum: bool, form: Form) -> None:
    """Its empty version may fail to commit."""
    with ClusterInForm(form, "empty") as cluster:
        if loses_its_quorum:
            cluster.leave_spare_masters(0)
            cluster.fail(0, during=Phase.HEADER)
        with raising(NoQuorumError, "changed nothing") if loses_its_quorum else raising(NotFoundError):
            cluster.lock()
        heal(cluster)
        expect(cluster.entries(0), {})


@statement(
    Only("restarts", [False], "it observes the session, which a restart ends"),
    ending=["rollback", "an error"],
    is_changed=[False, True],
)
def a_discarded_lock_leaves_the_old_data(ending: str, is_changed: bool, form: Form) -> None:
    """After a change, a new session admits the nodes again. Before one, an error commits an empty version."""
    with ClusterInForm(form, slaves=1) as cluster:
        before = cluster.nodes[0]
        directory = cluster.lock_directory()
        if is_changed:
            cluster.change(directory)
        if ending == "rollback":
            directory.rollback()
        else:
            with raising(KernelAssert):
                directory.call(op.wdata, directory.call(op.parent, directory.cluster))
        after = cluster.nodes[0]
        expect((after.data, cluster.text(0), after.epoch > before.epoch), (OLD, OLD, is_changed))
        if ending == "an error":
            expect(after.tid > before.tid, True)
        admitted = form.masters + 1 if is_changed else form.masters  # only a new session admits the slave again
        expect(nodes_in(cluster, NodeState.IN_SYNC), list(range(admitted)))
        heal(cluster)
