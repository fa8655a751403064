"""Read-only locks and caches."""

from itertools import product
from typing import Final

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
from hammer2_proofs.original.interleavings.cluster.interface.kinds import (
    NEW,
    OLD,
    ON_MASTERS,
    SIZES,
    cluster_of,
    modify,
    read,
    write,
)
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import (
    Statements,
    expect,
    expect_health,
    heal,
    raising,
)

statement: Final = Statements()
_MASTER, _SLAVE, _CACHE, _OTHER_CACHE = range(4)
_CONDITIONS: Final = ("current", "behind", "half copied", "down")


def _bring_to(cluster: ReferenceCluster, node: int, condition: str) -> None:
    if condition == "down":
        cluster.fail(node)
    elif condition != "behind":
        expect(cluster.resync(node, halfway=condition == "half copied"), condition == "current")


@statement(members=[*product(["current"], _CONDITIONS), *product(_CONDITIONS[1:], ["current", "behind"])])
def the_retained_member_decides_and_a_cache_supplies(members: tuple[str, str], links: bool) -> None:
    """A slave and a cache, each in a condition, meet entries that are unchanged, changed, new, moved and deleted."""
    slave, cache = members
    with cluster_of(links, "large", masters=1, slaves=1, caches=1) as cluster:
        with cluster.lock_directory() as directory:
            directory.modify(b"0", NEW)
            directory.rename(b"1", b"moved")
        _bring_to(cluster, _SLAVE, slave)
        _bring_to(cluster, _CACHE, cache)
        retained = _SLAVE if slave == "current" else _MASTER
        for name, data in {FILE_NAME: OLD, b"0": NEW, b"moved": SIZES["large"][b"1"]}.items():
            is_cached = cache == "current" or (cache == "behind" and name == FILE_NAME)
            with cluster.lock_read_only(name=name) as lock:
                expect((lock.retained, lock.data), (retained, data))
                if (cache, name) != ("half copied", FILE_NAME):  # its copy of that entry is right, but may be locked
                    focus = _CACHE if is_cached else retained
                    expect((lock.focus, list(lock.copies)), (focus, [focus]))
        with raising(NotFoundError):
            cluster.lock_read_only(name=b"1")
        heal(cluster)


@statement(current=[_CACHE, _OTHER_CACHE], event=["a vote", "a crash", "two crashes", "a crash of the slave"])
def the_retained_member_takes_over(current: int, event: str, links: bool) -> None:
    """One of two caches has the version. The data stays that of the start, also without a master."""
    with cluster_of(links, masters=1, slaves=1, caches=2) as cluster:
        write(cluster)
        cluster.resync(_SLAVE)
        cluster.resync(current)
        with cluster.lock_read_only(1) as lock:
            write(cluster, b"later")
            cluster.resync(_SLAVE)
            cluster.resync(current)
            cluster.fail(_MASTER)
            expect((lock.retained, lock.focus, lock.data), (_SLAVE, current, NEW))
            if event == "two crashes":
                cluster.fail(_SLAVE, during=Phase.READ)
            if event == "a vote":
                lock.call(op.resolve, lock.cluster)
            else:
                cluster.fail(_SLAVE if event == "a crash of the slave" else current)
            left = _SLAVE if event in ("a vote", "a crash") else None
            expect((lock.retained, lock.focus, lock.cluster.slot_of(lock.cluster.focus)), (left, left, left))
            with raising(NoQuorumError if left is None else None):
                expect(lock.data, NEW)
        expect(lock.retained, None)
        heal(cluster)
        expect(cluster.lock_read_only().data, b"later")


@statement(follower=["slaves", "caches", "soft_masters", "soft_slaves"])
def only_masters_vote_and_only_a_resync_fills_the_others(follower: str, links: bool) -> None:
    """Only a slave is preferred to a master, and only a cache becomes the focus beside one."""
    with cluster_of(links, masters=2, **{follower: 1}) as cluster:
        write(cluster)
        expect((cluster.nodes[2].data, "SSYNCED" in cluster.resolve().flags), (OLD, follower == "caches"))
        expect(cluster.resync(2), True)
        with cluster.lock_read_only() as lock:
            expect((lock.retained, lock.focus), {"slaves": (2, 2), "caches": (0, 2)}.get(follower, (0, 0)))
        cluster.fail(0)
        for kind in ON_MASTERS.values():
            with raising(NoQuorumError):
                kind.take(cluster)
        with raising(NoQuorumError):
            cluster.resync(2)


@statement(
    change=["file", "directory", "snapshot"], event=["commit", "a reader", "rollback", "its crash", "another crash"]
)
def a_retained_master_delays_a_write(change: str, event: str, links: bool) -> None:
    """The writer needs both other masters, and a second reader avoids the late one."""
    with cluster_of(links, clients=3, masters=3) as cluster:
        is_committed = event in ("commit", "a reader", "its crash")
        with cluster.lock_read_only(1) as reader:
            writer = cluster.lock() if change == "file" else cluster.lock_directory()
            modify(writer)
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
        if event == "commit":
            expect_health(cluster)
        heal(cluster)
        expect(cluster.nodes[0].data, NEW if is_committed else OLD)
        expect(cluster.snapshots(0), {b"kept": SIZES["small"]} if is_committed and change == "snapshot" else {})


@statement()
def a_master_that_discards_a_change_is_no_longer_retained(links: bool) -> None:
    """It remounts."""
    with cluster_of(links, masters=3) as cluster:
        with cluster.lock_read_only(1) as reader, cluster.lock_directory() as directory:
            directory.create(b"draft")
            directory.rollback()
            with raising(NoQuorumError):
                read(reader)
        heal(cluster)
        expect(cluster.entries(0), SIZES["small"])


@statement(history=["a restart", "resyncs that wait", "a failed session", "a lost write"])
def a_read_only_lock_needs_no_more_than_a_shared_one(history: str, links: bool) -> None:
    """It retains the slave exactly if that is shown as in sync."""
    with cluster_of(links, masters=3, slaves=1) as cluster:
        if history != "a lost write":
            cluster.restart()
        if history == "resyncs that wait":
            with cluster.lock_directory(shared=True):
                for node in range(3):
                    cluster.resync(node)
        elif history != "a restart":
            for node in (1, 2):
                cluster.fail(node, during=Phase.BLOCKS)
            with raising(UnknownOutcomeError if history == "a lost write" else NoQuorumError):
                write(cluster)
            for node in (1, 2):
                cluster.reconnect(node)
        if history == "a lost write":
            cluster.fail(0)
            cluster.lock().unlock()
            cluster.reconnect(0)
        with cluster.lock(shared=True) as shared, cluster.lock_read_only(1) as lock:
            expect((shared.data, lock.data), (OLD, OLD))
            expect(lock.retained, *([3] if cluster.nodes[3].state is NodeState.IN_SYNC else shared.decision.quorum))
        heal(cluster)


@statement(target=[0, 1])
def a_half_copied_master_is_not_read(target: int, links: bool) -> None:
    """Its source has crashed with a write that no other has, so its old tid is that of the quorum."""
    source, other = 2, 1 - target
    with cluster_of(links, masters=3) as cluster:
        for node in (target, other):
            cluster.fail(node, during=Phase.BLOCKS)
        with raising(UnknownOutcomeError):
            write(cluster)
        cluster.reconnect(target)
        cluster.resync(target, halfway=True)
        cluster.fail(source)
        cluster.reconnect(other)
        with cluster.lock_read_only() as lock:
            expect(lock.data, OLD)
        heal(cluster)


@statement(message=[None, *range(4)])
def a_second_slave_takes_the_place_of_the_first(message: int | None) -> None:
    """The first one is lost in the vote, at its disk or at a message."""
    with cluster_of(message is not None, masters=1, slaves=2) as cluster:
        if message is None:
            cluster.fail(1, during=Phase.READ)
        else:
            cluster.cut(1, after=message)
        with cluster.lock_read_only(1) as lock:
            expect((lock.retained, lock.data), (2, OLD))
        heal(cluster)


@statement()
def a_retained_master_lets_one_write_pass(links: bool) -> None:
    """The next one waits until that master has taken it."""
    with cluster_of(links, masters=3) as cluster:
        with cluster.lock_read_only(1) as reader:
            write(cluster, b"first")
            with raising(WouldBlockError):
                write(cluster)
            second = cluster.lock(queue=True)
            expect(reader.data, OLD)
        with second:
            second.modify(NEW)
        expect([node.data for node in cluster.nodes], [NEW] * 3)
