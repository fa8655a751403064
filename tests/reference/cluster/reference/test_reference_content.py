"""Nodes that are in sync hold the same bytes and tids, whatever their block tables and their timing."""

from contextlib import nullcontext

import pytest

from hammer2_cluster.core.outcomes import NullDereference
from hammer2_cluster.reference import ReferenceCluster, UnknownOutcomeError
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.inspection import StrictCluster
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings.cluster.interface.elements import (
    FILE,
    edit,
    find,
    make_block,
    make_inode,
    super_root,
    writable,
)
from hammer2_proofs.original.interleavings.cluster.interface.kinds import write
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import heal
from hammer2_proofs.original.interleavings.cluster.trees.uneven import uneven_cases
from tests.support.reference_kit import assert_healthy, bring_back

pytestmark = pytest.mark.slow
CHAINS = "hammer2_cluster.storage.tree.chains:StoredChains"


def on_node_0(statement):
    """Let one node change a chain that it is about to unlock, where no guard sees it."""
    unlock = "own(chain).volume.unlock(own(chain))"
    condition = f"chain.hmp == 0 and chain.bref.key == {FILE} and chain.flags & ChainFlag.MODIFIED"
    return injected(Edit(f"{CHAINS}.unlock", unlock, f"if {condition}:\n    {statement}\n{unlock}"))


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize("fault", ["chain.data[513] = 0", "chain.bref.methods = 0", "chain.stamp = 1"])
def test_a_node_with_other_content_does_not_count(cluster, fault, is_late):
    with on_node_0(fault), cluster.lock_read_only(1) if is_late else nullcontext():
        write(cluster)
    assert [(node.state, node.data) for node in cluster.nodes] == [("out of sync", b""), *[("in sync", b"new")] * 2]
    assert cluster.resync(0)
    assert_healthy(cluster)


def test_a_node_with_another_snapshot_does_not_count(cluster):
    own_ids = Edit(f"{CHAINS}._create_under", "DIRECTORY", "DIRECTORY + (volume.hmp == 1)")
    with injected(own_ids), cluster.lock_directory() as directory:
        directory.call(op.snapshot, directory.cluster, "kept")
    assert [node.state for node in cluster.nodes] == ["in sync", "out of sync", "in sync"]


def test_nothing_is_committed_without_a_majority_for_one_content():
    with ReferenceCluster(2) as cluster:
        with on_node_0("chain.data[513] = 0"), pytest.raises(UnknownOutcomeError):
            write(cluster)
        heal(cluster)
        assert cluster.nodes[0].data == b""


def test_a_checker_fails_if_a_node_is_left_out():
    with StrictCluster() as cluster, on_node_0("chain.data[513] = 0"), pytest.raises(AssertionError, match="content"):
        write(cluster)


def uneven(*verbs):
    cases = [case for case in uneven_cases(0) if tuple(change.verb for change in case.changes) == verbs]
    assert cases
    return cases


def test_the_tid_of_a_directory_does_not_depend_on_its_tables():
    cases = uneven("create", "delete")
    assert not any(case.failure() for case in cases)
    with injected(Edit("hammer2_cluster.original.topology:_modify_the_parent", "cparent is None", "True")):
        assert not any(case.failure() for case in cases)  # the chain layer covers a set of repairs without F52
        with injected(Edit(f"{CHAINS}.delete", "self.content is Content.ANY_TREE", "False")):
            assert any("different content" in str(case.failure()) for case in cases)


@pytest.mark.parametrize("embeds_first", [False, True])
@pytest.mark.parametrize("copied", [0, 2])
def test_a_late_node_keeps_the_data_of_a_truncated_file(cluster, copied, embeds_first):
    cluster.fail(copied)
    with cluster.lock() as file:
        edit(file, file.cluster, 0x51, b"\0")
        for block in range(9):
            make_block(file, file.cluster, block << 16)
    with cluster.lock() as file:
        for block in range(2, 9):
            file.call(op.delete, *find(file, file.cluster, block << 16), op.Delete.PERMANENT)
    bring_back(cluster, copied)
    with cluster.lock_read_only(1), cluster.lock() as file:
        file.call(op.delete, *find(file, file.cluster, 0), op.Delete.PERMANENT)
        last = find(file, file.cluster, 1 << 16)
        if embeds_first:
            file.modify(b"new" * 170)
        if not (embeds_first and copied):  # that is refused if a prompt parent is the inode itself
            file.call(op.delete, *last, op.Delete.PERMANENT)
        if not embeds_first:
            file.modify(b"new" * 170)
    assert {node.data for node in cluster.nodes} == {b"new" * 170}
    assert_healthy(cluster)


def test_a_slave_has_room_for_the_snapshots_of_its_master():
    with ReferenceCluster(1, slaves=1) as cluster:
        with cluster.lock_directory() as directory:
            for block, size in enumerate(4 * [65536] + 33 * [1024]):
                make_block(directory, directory.cluster, block << 16, size=size)
        for number in range(28):
            with cluster.lock_directory() as directory:
                directory.call(op.snapshot, directory.cluster, str(number))
            assert cluster.resync(1)
        with cluster.lock_directory() as directory:
            directory.call(op.delete, *find(directory, super_root(directory), op.dirhash(b"0")), 0)
        heal(cluster)


@pytest.mark.parametrize(("soft_masters", "key"), [(0, 0), (0, 5), (1, 1 << 32)])
def test_a_resync_copies_and_removes_a_low_key_of_the_super_root(soft_masters, key):
    with StrictCluster(soft_masters=soft_masters) as cluster:
        cluster.fail(0)
        with cluster.lock_directory() as directory:
            make_inode(directory, super_root(directory), key, name=b"low")
        heal(cluster)
        assert (cluster.pending(0), cluster.snapshots(0)) == ({}, {})
        cluster.fail(1)
        with cluster.lock_directory() as directory:
            parent, low = find(directory, super_root(directory), key)
            assert [b"low" in chain.data for _, chain in low.members()] == [True, True]
            directory.call(op.delete, parent, low, 0)
        heal(cluster)
        cluster.fail(0)
        with cluster.lock_directory() as directory:
            assert find(directory, super_root(directory), key)[1] is None


def test_the_outbox_of_a_soft_member_is_reserved():
    with ReferenceCluster(1, soft_masters=1) as cluster:
        directory = cluster.lock_directory()
        with pytest.raises(ValueError, match="reserved"):
            make_inode(directory, super_root(directory), 5)


@pytest.mark.parametrize("links", [False, True])
@pytest.mark.parametrize("field", ["methods", "copyid", "vradix", "flags", "modify_tid", "key"])
def test_an_edit_of_every_blockref_is_committed_and_copied(field, links):
    with StrictCluster(links=links) as cluster:
        cluster.fail(0)
        with cluster.lock_directory() as directory:
            parent, file = find(directory, directory.cluster, FILE)
            writable(directory, file)
            directory.call(op.delete, parent, file, 0)
            for _, chain in file.members():
                setattr(chain.bref, field, 2)
            directory.call(op.rename, parent, file, 0, None)
        bring_back(cluster, 0)
        with cluster.lock_directory() as directory:
            _, file = find(directory, directory.cluster, 2 if field == "key" else FILE)
            assert [getattr(chain.bref, field) for _, chain in file.members()] == [2, 2, 2]


@pytest.mark.parametrize("edited_tid", [0, 2**64 - 1])
def test_a_commit_replaces_an_edited_mirror_tid(cluster, edited_tid):
    with cluster.lock_directory() as directory:
        _, file = find(directory, directory.cluster, FILE)
        writable(directory, file)
        for _, chain in file.members():
            chain.bref.mirror_tid = edited_tid
    with cluster.lock(shared=True) as file:
        assert [chain.bref.mirror_tid for _, chain in file.cluster.members()] == [node.tid for node in cluster.nodes]


@pytest.mark.parametrize(("slaves", "offset"), [(1, 0xA0), (0, 0x90), (0, 0x03)])
def test_a_single_master_may_edit_the_ids_that_no_other_node_shares(slaves, offset):
    with ReferenceCluster(1, slaves=slaves) as cluster:
        with cluster.lock_directory() as directory:
            edit(directory, directory.cluster, offset, b"\2")
        cluster.restart()
        heal(cluster)
        with cluster.lock_directory() as directory:
            assert directory.call(op.rdata, directory.cluster).data[offset] == 2


@pytest.mark.parametrize("links", [False, True])
def test_links_do_not_change_the_error_of_the_original(links):
    with ReferenceCluster(links=links, semantics="original") as cluster:
        cluster.fail(2)
        cluster.reconnect(2)
        with pytest.raises(NullDereference):
            cluster.lock_directory().create(b"new")


def test_a_late_node_that_keeps_a_deleted_entry_does_not_count():
    cases = uneven("delete", "snapshot")
    assert not any(case.failure() for case in cases)
    place = "hammer2_cluster.reference.calling:_snapshot_of_the_last_commit"
    bug = Edit(
        place, "on.tell(source, show_changed_table)", "on.tell(source, show_changed_table, slots=[*changed_tables])"
    )
    with injected(bug), pytest.raises(AssertionError, match="different content"):
        cases[0].run()
