"""Read-only locks and caches."""

from itertools import product
from typing import Any, Final

from hammer2_cluster.reference import (
    FILE_NAME,
    NodeState,
    NoQuorumError,
    NotFoundError,
    Phase,
    ReferenceCluster,
    UnknownOutcomeError,
    WouldBlockError,
)
from hammer2_cluster.reference import operations as op
from hammer2_proofs.original.interleavings.cluster.interface.clusters import ClusterInForm
from hammer2_proofs.original.interleavings.cluster.interface.forms import (
    A_SPARE_MASTER,
    SPACE_FOR_ENTRIES,
    WITH_LINKS,
    Form,
    Only,
)
from hammer2_proofs.original.interleavings.cluster.interface.kinds import (
    NEW,
    OLD,
    ON_MASTERS,
    SIZES,
    modify,
    read,
)
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import (
    Statements,
    expect,
    heal,
    nodes_in,
    raising,
)

statement: Final = Statements()
_CONDITIONS: Final = ("current", "behind", "half copied", "down")


def _bring_to(cluster: ReferenceCluster, node: int, condition: str) -> None:
    if condition == "down":
        cluster.fail(node)
    elif condition != "behind":
        expect(cluster.resync(node, halfway=condition == "half copied"), condition == "current")


@statement(
    SPACE_FOR_ENTRIES, members=[*product(["current"], _CONDITIONS), *product(_CONDITIONS[1:], ["current", "behind"])]
)
def the_retained_member_decides_and_a_cache_supplies(members: tuple[str, str], form: Form) -> None:
    """A slave and a cache, each in a condition, meet entries that are unchanged, changed, new, moved and deleted."""
    slave, cache = members
    slave_node, cache_node = form.masters, form.masters + 1
    with ClusterInForm(form, "large", slaves=1, caches=1) as cluster:
        with cluster.lock_directory() as directory:
            directory.modify(b"0", NEW)
            directory.rename(b"1", b"moved")
        _bring_to(cluster, slave_node, slave)
        _bring_to(cluster, cache_node, cache)
        retained = slave_node if slave == "current" else 0
        for name, data in {FILE_NAME: OLD, b"0": NEW, b"moved": SIZES["large"][b"1"]}.items():
            is_cached = cache == "current" or (cache == "behind" and name == FILE_NAME)
            with cluster.lock_read_only(name=name) as lock:
                expect((lock.retained, lock.data), (retained, data))
                if (cache, name) != ("half copied", FILE_NAME):  # its copy of that entry is right, but may be locked
                    focus = cache_node if is_cached else retained
                    expect((lock.focus, list(lock.copies)), (focus, [focus]))
        with raising(NotFoundError):
            cluster.lock_read_only(name=b"1")
        heal(cluster)


@statement(current=[2, 3], event=["a vote", "a crash", "two crashes", "a crash of the slave"])
def the_retained_member_takes_over(current: int, event: str, form: Form) -> None:
    """The second or third follower is a cache with the version. The data stays the same, also without a master."""
    slave = form.masters
    cache = slave + current - 1
    with ClusterInForm(form, slaves=1, caches=2) as cluster:
        cluster.write()
        cluster.resync(slave)
        cluster.resync(cache)
        with cluster.lock_read_only(1) as lock:
            cluster.write(b"later")
            cluster.resync(slave)
            cluster.resync(cache)
            for master in range(form.masters):
                cluster.fail(master)
            expect((lock.retained, lock.focus, lock.data), (slave, cache, NEW))
            if event == "two crashes":
                cluster.fail(slave, during=Phase.READ)
            if event == "a vote":
                lock.call(op.resolve, lock.cluster)
            else:
                cluster.fail(slave if event == "a crash of the slave" else cache)
            left = slave if event in ("a vote", "a crash") else None
            expect((lock.retained, lock.focus, lock.cluster.slot_of(lock.cluster.focus)), (left, left, left))
            with raising(NoQuorumError if left is None else None):
                expect(lock.data, NEW)
        expect(lock.retained, None)
        heal(cluster)
        expect(cluster.lock_read_only().data, b"later")


@statement(follower=["slaves", "caches", "soft_masters", "soft_slaves"])
def only_masters_vote_and_only_a_resync_fills_the_others(follower: str, form: Form) -> None:
    """Only a slave is preferred to a master, and only a cache becomes the focus beside one."""
    node = form.masters
    followers: dict[str, Any] = {follower: 1}
    with ClusterInForm(form, **followers) as cluster:
        cluster.write()
        expect((cluster.nodes[node].data, "SSYNCED" in cluster.resolve().flags), (OLD, follower == "caches"))
        expect(cluster.resync(node), True)
        with cluster.lock_read_only() as lock:
            expect((lock.retained, lock.focus), {"slaves": (node, node), "caches": (0, node)}.get(follower, (0, 0)))
        cluster.leave_spare_masters(0)
        cluster.fail(0)
        for kind in ON_MASTERS.values():
            with raising(NoQuorumError):
                kind.take(cluster)
        with raising(NoQuorumError):
            cluster.resync(node)


@statement(
    A_SPARE_MASTER,
    change=["file", "directory", "snapshot"],
    event=["commit", "a reader", "rollback", "its crash", "another crash"],
)
def a_retained_master_delays_a_write(change: str, event: str, form: Form) -> None:
    """The writer needs all other masters that are up, and a second reader avoids the late one."""
    with ClusterInForm(form, clients=3) as cluster:
        cluster.leave_spare_masters(1)
        is_committed = event in ("commit", "a reader", "its crash")
        with cluster.lock_read_only(1) as reader:
            writer = cluster.lock() if change == "file" else cluster.lock_directory()
            cluster.change(writer)
            if change == "snapshot":
                expect(writer.call(op.snapshot, writer.cluster, "kept"), 0)
            expect((cluster.late_nodes, reader.data), ([0], OLD))
            if event.endswith("crash"):
                cluster.fail(0 if event == "its crash" else 1)
            if is_committed:
                writer.unlock()
                if event == "a reader":
                    with cluster.lock_read_only(2) as second:
                        expect((second.retained, second.data), (1, NEW))
                with raising(NoQuorumError if event == "its crash" else None):
                    expect(reader.data, OLD)
            elif event == "another crash":
                with raising(WouldBlockError):
                    modify(writer, b"later")
            else:
                writer.rollback()
        if event in ("commit", "a reader", "rollback"):
            expect(nodes_in(cluster, NodeState.IN_SYNC), list(range(form.majority + 1)))
            expect((cluster.nodes[0].data, cluster.late_nodes, cluster.leaks()), (NEW if is_committed else OLD, [], []))
        heal(cluster)
        expect(cluster.nodes[0].data, NEW if is_committed else OLD)
        expect(cluster.snapshots(0), {b"kept": SIZES["small"]} if is_committed and change == "snapshot" else {})


@statement(SPACE_FOR_ENTRIES, A_SPARE_MASTER)
def a_master_that_discards_a_change_is_no_longer_retained(form: Form) -> None:
    """It remounts."""
    with ClusterInForm(form) as cluster:
        with cluster.lock_read_only(1) as reader, cluster.lock_directory() as directory:
            directory.create(b"draft")
            directory.rollback()
            with raising(NoQuorumError):
                read(reader)
        heal(cluster)
        expect(cluster.entries(0), SIZES["small"])


@statement(
    A_SPARE_MASTER.when(history=["a failed session", "a lost write"]),
    Only("restarts", [False], "its history has the restarts"),
    history=["a restart", "resyncs that wait", "a failed session", "a lost write"],
)
def a_read_only_lock_needs_no_more_than_a_shared_one(history: str, form: Form) -> None:
    """It retains the slave exactly if that is shown as in sync."""
    with ClusterInForm(form, slaves=1) as cluster:
        slave, others = form.masters, range(1, form.masters)
        if history != "a lost write":
            cluster.restart()
        if history == "resyncs that wait":
            with cluster.lock_directory(shared=True):
                for node in range(form.masters):
                    cluster.resync(node)
        elif history != "a restart":
            for node in others:
                cluster.fail(node, during=Phase.BLOCKS)
            with raising(UnknownOutcomeError if history == "a lost write" else NoQuorumError):
                cluster.write()
            for node in others:
                cluster.reconnect(node)
        if history == "a lost write":
            cluster.fail(0)
            cluster.lock().unlock()
            cluster.reconnect(0)
        with cluster.lock(shared=True) as shared, cluster.lock_read_only(1) as lock:
            expect((shared.data, lock.data), (OLD, OLD))
            expect(
                lock.retained, *([slave] if cluster.nodes[slave].state is NodeState.IN_SYNC else shared.decision.quorum)
            )
        heal(cluster)


@statement(A_SPARE_MASTER, target=[0, 1])
def a_half_copied_master_is_not_read(target: int, form: Form) -> None:
    """Its source has crashed with a write that no other has, so its old tid is that of the quorum."""
    source = form.majority
    others = [node for node in range(source) if node != target]
    with ClusterInForm(form) as cluster:
        cluster.leave_spare_masters(1)
        for node in range(source):
            cluster.fail(node, during=Phase.BLOCKS)
        with raising(UnknownOutcomeError):
            cluster.write()
        for node in (target, *others[1:]):
            cluster.reconnect(node)
        cluster.resync(target, halfway=True)
        cluster.fail(source)
        cluster.reconnect(others[0])
        with cluster.lock_read_only() as lock:
            expect(lock.data, OLD)
        heal(cluster)


@statement(WITH_LINKS.when(message=range(4)), message=[None, *range(4)])
def a_second_slave_takes_the_place_of_the_first(message: int | None, form: Form) -> None:
    """The first one is lost in the vote, at its disk or at a message."""
    with ClusterInForm(form, slaves=2) as cluster:
        if message is None:
            cluster.fail(form.masters, during=Phase.READ)
        else:
            cluster.cut(form.masters, after=message)
        with cluster.lock_read_only(1) as lock:
            expect((lock.retained, lock.data), (form.masters + 1, OLD))
        heal(cluster)


@statement(A_SPARE_MASTER)
def a_retained_master_lets_one_write_pass(form: Form) -> None:
    """The next one waits until that master has taken it."""
    with ClusterInForm(form) as cluster:
        with cluster.lock_read_only(1) as reader:
            cluster.write(b"first")
            with raising(WouldBlockError):
                cluster.write()
            second = cluster.lock(queue=True)
            expect(reader.data, OLD)
        with second:
            second.modify(NEW)
        expect([node.data for node in cluster.nodes], [NEW] * form.masters)
