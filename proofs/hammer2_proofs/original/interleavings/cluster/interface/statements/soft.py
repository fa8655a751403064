"""The locks of soft members, and their merges."""

from contextlib import suppress
from typing import Final

from hammer2_cluster.reference import (
    FILE_NAME,
    NodeState,
    NoQuorumError,
    ReferenceCluster,
    StoreError,
    UnknownOutcomeError,
    WouldBlockError,
)
from hammer2_proofs.original.interleavings.cluster.interface.elements import make_inode
from hammer2_proofs.original.interleavings.cluster.interface.kinds import NEW, OLD, SOFT_MEMBER, cluster_of, write
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import (
    Statements,
    expect,
    expect_health,
    heal,
    raising,
)

statement: Final = Statements()


def _write_softly(cluster: ReferenceCluster, data: bytes, base: bytes | None = None) -> None:
    with cluster.lock(soft=SOFT_MEMBER) as file:
        expect((file.node, file.focus, "WRSOFT" in file.flags), (SOFT_MEMBER, SOFT_MEMBER, True))
        file.modify(data, base=base)


@statement(rival=["none", "a write", "another base"], halfway=[False, True])
def a_merge_stores_a_soft_write_once(rival: str, halfway: bool, links: bool) -> None:
    """It replaces only the content that its writer saw, and otherwise names a copy."""
    with cluster_of(links, masters=1, soft_masters=1) as cluster:
        cluster.fail(0)
        _write_softly(cluster, b"soft", b"unseen" if rival == "another base" else None)
        expect(
            (cluster.nodes[SOFT_MEMBER].state, cluster.resolve(soft=True).focus), (NodeState.OUT_OF_SYNC, SOFT_MEMBER)
        )
        with raising(NoQuorumError):
            cluster.merge(SOFT_MEMBER)
        cluster.reconnect(0)
        if rival == "a write":
            write(cluster)
        copies = {conflict.copy: b"soft" for conflict in cluster.merge(SOFT_MEMBER, client=1, halfway=halfway)}
        expect(
            (len(copies), cluster.pending(SOFT_MEMBER)), (int(rival != "none"), {FILE_NAME: b"soft"} if halfway else {})
        )
        if halfway:
            cluster.restart()
            cluster.merge(SOFT_MEMBER)
        expect_health(cluster)
        with cluster.lock_directory(shared=True) as directory:
            expect(directory.entries(), {FILE_NAME: {"none": b"soft", "a write": NEW}.get(rival, OLD), **copies})


@statement(node=[0, SOFT_MEMBER], phase=["read", "header", "reply"])
def a_merge_can_be_repeated_after_a_crash(node: int, phase: str, links: bool) -> None:
    """The write then takes effect, and has no copy."""
    with cluster_of(links, masters=1, soft_masters=1) as cluster:
        _write_softly(cluster, NEW)
        cluster.fail(node, during=phase)
        with suppress(StoreError) if node == SOFT_MEMBER else suppress(NoQuorumError, UnknownOutcomeError):
            cluster.merge(SOFT_MEMBER)
        cluster.reconnect(node)
        expect(
            (cluster.merge(SOFT_MEMBER), cluster.entries(0), cluster.pending(SOFT_MEMBER)), ([], {FILE_NAME: NEW}, {})
        )
        expect_health(cluster)


@statement(shared=[False, True])
def a_soft_lock_concerns_one_soft_member(shared: bool) -> None:
    """Only the locks on that member conflict, and a soft slave is only read."""
    soft_slave, cache = 2, 3
    with cluster_of(False, masters=1, soft_masters=1, soft_slaves=1, caches=1) as cluster:
        for node in (0, soft_slave, cache):
            with raising(StoreError):
                cluster.lock(soft=node)
        with cluster.lock(1, shared=shared, soft=SOFT_MEMBER) as held:
            for is_reader in (False, True):
                with raising(None if shared and is_reader else WouldBlockError):
                    cluster.lock(shared=is_reader, soft=SOFT_MEMBER).unlock()
            cluster.lock(shared=True, soft=soft_slave).unlock()
            write(cluster)
            expect((cluster.resync(SOFT_MEMBER), held.data), (shared, OLD))
        heal(cluster)
        for node in (0, SOFT_MEMBER, soft_slave, cache):
            is_soft = node in (SOFT_MEMBER, soft_slave)
            with raising(ValueError if is_soft else None, "reserved"), cluster.lock_directory() as directory:
                make_inode(directory, directory.cluster, 9 + node)


@statement(between=["nothing", "a resync", "half a merge", "a merge"])
def each_soft_write_in_conflict_gets_its_own_copy(between: str, links: bool) -> None:
    """Two writers have both seen the first content, which the masters have replaced."""
    with cluster_of(links, masters=1, soft_masters=1) as cluster:
        _write_softly(cluster, b"one")
        write(cluster)
        if between == "a resync":
            cluster.resync(SOFT_MEMBER)
        elif between != "nothing":
            cluster.merge(SOFT_MEMBER, halfway=between == "half a merge")
        _write_softly(cluster, b"two", base=OLD)
        cluster.merge(SOFT_MEMBER)
        expect((cluster.nodes[0].data, sorted(cluster.entries(0).values())), (NEW, [NEW, b"one", b"two"]))
        expect_health(cluster)


@statement(event=["a soft write", "a write"])
def a_merge_completes_a_half_copy(event: str, links: bool) -> None:
    """It does so even if there is nothing to merge."""
    with cluster_of(links, masters=1, soft_masters=1) as cluster:
        with cluster.lock_directory() as directory:
            directory.create(b"other")
        cluster.resync(SOFT_MEMBER, halfway=True)
        if event == "a write":
            write(cluster)
        else:
            _write_softly(cluster, NEW)
        expect((cluster.merge(SOFT_MEMBER), cluster.entries(0)), ([], {FILE_NAME: NEW, b"other": b""}))
        expect_health(cluster)


@statement(phase=["read", "write", "header", "reply"])
def a_planned_crash_ends_a_soft_lock(phase: str) -> None:
    """It strikes in a resync beside the lock."""
    with cluster_of(False, masters=1, soft_masters=1) as cluster:
        write(cluster)
        with raising(StoreError, "has failed"), cluster.lock(1, shared=True, soft=SOFT_MEMBER):
            cluster.fail(SOFT_MEMBER, during=phase)
            cluster.resync(SOFT_MEMBER)
            expect(cluster.soft_locks, [])
        heal(cluster)
