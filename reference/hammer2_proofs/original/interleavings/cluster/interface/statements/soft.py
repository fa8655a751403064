"""The locks of soft members, and their merges."""

from contextlib import suppress
from typing import Final

from hammer2_cluster.reference import (
    FILE_NAME,
    NodeState,
    NoQuorumError,
    StoreError,
    UnknownOutcomeError,
    WouldBlockError,
)
from hammer2_proofs.original.interleavings.cluster.interface.clusters import ClusterInForm, own_entries
from hammer2_proofs.original.interleavings.cluster.interface.elements import make_inode
from hammer2_proofs.original.interleavings.cluster.interface.forms import (
    SPACE_FOR_ENTRIES,
    Form,
)
from hammer2_proofs.original.interleavings.cluster.interface.kinds import NEW, OLD
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import (
    Statements,
    expect,
    expect_health,
    heal,
    nodes_in,
    raising,
)

statement: Final = Statements()
_A_MASTER: Final = 0
_THE_MEMBER: Final = 1
"""Their numbers beside a single master."""


def _write_softly(cluster: ClusterInForm, data: bytes, base: bytes | None = None) -> None:
    member = cluster.form.masters
    with cluster.lock(soft=member) as file:
        expect((file.node, file.focus, "WRSOFT" in file.flags), (member, member, True))
        file.modify(data, base=file.data if base is None else base)


@statement(SPACE_FOR_ENTRIES, rival=["none", "a write", "another base"], halfway=[False, True])
def a_merge_stores_a_soft_write_once(rival: str, halfway: bool, form: Form) -> None:
    """It replaces only the content that its writer saw, and otherwise names a copy."""
    member = form.masters
    with ClusterInForm(form, soft_masters=1) as cluster:
        lost = range(form.spare_masters + 1)
        for node in lost:
            cluster.fail(node)
        _write_softly(cluster, b"soft", b"unseen" if rival == "another base" else None)
        expect((cluster.nodes[member].state, cluster.resolve(soft=True).focus), (NodeState.OUT_OF_SYNC, member))
        with raising(NoQuorumError):
            cluster.merge(member)
        for node in lost:
            cluster.reconnect(node)
        for node in lost if form.masters > 1 else ():  # the session of the others has gone on without them
            cluster.resync(node)
        if rival == "a write":
            cluster.write()
        copies = {conflict.copy: b"soft" for conflict in cluster.merge(member, client=1, halfway=halfway)}
        expect((len(copies), cluster.pending(member)), (int(rival != "none"), {FILE_NAME: b"soft"} if halfway else {}))
        if halfway:
            cluster.restart()
            cluster.merge(member)
        expect_health(cluster)
        with cluster.lock_directory(shared=True) as directory:
            expect(
                own_entries(directory.entries()),
                {FILE_NAME: {"none": b"soft", "a write": NEW}.get(rival, OLD), **copies},
            )


@statement(SPACE_FOR_ENTRIES, node=[_A_MASTER, _THE_MEMBER], phase=["read", "header", "reply"])
def a_merge_can_be_repeated_after_a_crash(node: int, phase: str, form: Form) -> None:
    """The write then takes effect, and has no copy."""
    member = form.masters
    with ClusterInForm(form, soft_masters=1) as cluster:
        _write_softly(cluster, NEW)
        cluster.leave_spare_masters(0)
        crashing = member if node == _THE_MEMBER else 0
        cluster.fail(crashing, during=phase)
        with suppress(StoreError) if node == _THE_MEMBER else suppress(NoQuorumError, UnknownOutcomeError):
            cluster.merge(member)
        cluster.reconnect(crashing)
        if crashing != member and form.masters > 1:  # the quorum needs it, and it may lack the others' last version
            cluster.resync(crashing)
        expect((cluster.merge(member), cluster.entries(0), cluster.pending(member)), ([], {FILE_NAME: NEW}, {}))
        expect(nodes_in(cluster, NodeState.OUT_OF_SYNC), [])
        heal(cluster)


@statement(shared=[False, True])
def a_soft_lock_concerns_one_soft_member(shared: bool, form: Form) -> None:
    """Only the locks on that member conflict, and a soft slave is only read."""
    member = form.masters
    soft_slave, cache = member + 1, member + 2
    with ClusterInForm(form, soft_masters=1, soft_slaves=1, caches=1) as cluster:
        for node in (0, soft_slave, cache):
            with raising(StoreError):
                cluster.lock(soft=node)
        with cluster.lock(1, shared=shared, soft=member) as held:
            for is_reader in (False, True):
                with raising(None if shared and is_reader else WouldBlockError):
                    cluster.lock(shared=is_reader, soft=member).unlock()
            cluster.lock(shared=True, soft=soft_slave).unlock()
            cluster.write()
            expect((cluster.resync(member), held.data), (shared, OLD))
        heal(cluster)
        for node in (0, member, soft_slave, cache):
            is_soft = node in (member, soft_slave)
            with raising(ValueError if is_soft else None, "reserved"), cluster.lock_directory() as directory:
                make_inode(directory, directory.cluster, 9 + node)


@statement(SPACE_FOR_ENTRIES, between=["nothing", "a resync", "half a merge", "a merge"])
def each_soft_write_in_conflict_gets_its_own_copy(between: str, form: Form) -> None:
    """Two writers have both seen the first content, which the masters have replaced."""
    member = form.masters
    with ClusterInForm(form, soft_masters=1) as cluster:
        _write_softly(cluster, b"one")
        cluster.write()
        if between == "a resync":
            cluster.resync(member)
        elif between != "nothing":
            cluster.merge(member, halfway=between == "half a merge")
        _write_softly(cluster, b"two", base=OLD)
        cluster.merge(member)
        expect((cluster.nodes[0].data, sorted(cluster.entries(0).values())), (NEW, [NEW, b"one", b"two"]))
        expect_health(cluster)


@statement(SPACE_FOR_ENTRIES, event=["a soft write", "a write"])
def a_merge_completes_a_half_copy(event: str, form: Form) -> None:
    """It does so even if there is nothing to merge."""
    member = form.masters
    with ClusterInForm(form, soft_masters=1) as cluster:
        with cluster.lock_directory() as directory:
            directory.create(b"other")
        cluster.resync(member, halfway=True)
        if event == "a write":
            cluster.write()
        else:
            _write_softly(cluster, NEW)
        expect((cluster.merge(member), cluster.entries(0)), ([], {FILE_NAME: NEW, b"other": b""}))
        expect_health(cluster)


@statement(phase=["read", "write", "header", "reply"])
def a_planned_crash_ends_a_soft_lock(phase: str, form: Form) -> None:
    """It strikes in a resync beside the lock."""
    member = form.masters
    with ClusterInForm(form, soft_masters=1) as cluster:
        cluster.write()
        with raising(StoreError, "has failed"), cluster.lock(1, shared=True, soft=member):
            cluster.fail(member, during=phase)
            cluster.resync(member)
            expect(cluster.soft_locks, [])
        heal(cluster)
