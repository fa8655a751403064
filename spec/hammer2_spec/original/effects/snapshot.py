"""The effects of snapshot. The new roots are unlocked when it returns, so the rules read them as they were flushed."""

from typing import NamedTuple

from hammer2_spec.original import quorum_rules
from hammer2_spec.original.cluster_rules import ChainView, ClusterView, RunnerView, chains_of
from hammer2_spec.original.effects import writing
from hammer2_spec.original.effects.entry import Old
from hammer2_spec.original.effects.modifying import BLOCK_TABLE, OP_FLAGS, PFS_CLID, PFS_FSID, PFS_SUBTYPE, PFS_TYPE
from hammer2_spec.vocabulary import BrefFlag, Delete, Insert, OpFlag, PfsSubtype, PfsType


class _Snapshot(NamedTuple):
    source: ChainView
    root: ChainView
    data: bytes
    tid: int


def _snapshots(ocluster: ClusterView, old: Old) -> list[_Snapshot]:
    """Return the roots that were created and flushed on the members' nodes."""
    created, flushed = old.entry.last_calls("inode_create"), old.entry.last_calls("flush")
    roots = {source: created[source.hmp].result for source in chains_of(ocluster) if source.hmp in created}
    return [_Snapshot(source, root, *flushed[root].arguments) for source, root in roots.items() if root in flushed]


def hard_access_has_a_quorum_at_the_focus(on: RunnerView, ocluster: ClusterView) -> bool:
    """The rule of the quorum holds for the source."""
    return quorum_rules.hard_access_has_a_quorum_at_the_focus(on, ocluster)


def a_sound_majority_is_served(on: RunnerView, ocluster: ClusterView) -> bool:
    """The rule of the majority holds for the source."""
    return quorum_rules.a_sound_majority_is_served(on, ocluster)


def success_leaves_write_access(ocluster: ClusterView, result: int) -> bool:
    """The members that have the snapshot can be written."""
    return writing.success_leaves_write_access(ocluster, result)


def a_snapshot_fails_exactly_if_it_loses_its_access(ocluster: ClusterView, result: int, OLD: Old) -> bool:
    """The result is that of any other write."""
    return writing.a_write_fails_exactly_if_it_loses_its_access(ocluster, result, OLD)


def exactly_the_writable_members_have_a_flushed_snapshot(
    on: RunnerView, ocluster: ClusterView, result: int, OLD: Old
) -> bool:
    """This holds on success. A node on which the snapshot has failed is no member any more."""
    sources = [made.source for made in _snapshots(ocluster, OLD) if made.root.parent is not None]
    return result != 0 or sources == list(writing.writable_members(on, ocluster).values())


def each_snapshot_has_the_content_and_tid_of_its_own_node(ocluster: ClusterView, OLD: Old) -> bool:
    """A block table holds the offsets of one disk, so it must not come from another node (L1190-1193)."""
    for source, root, data, tid in _snapshots(ocluster, OLD):
        if _is_below(root, source):
            continue  # the snapshot of a super-root changes its own source
        if source.data is None or data[BLOCK_TABLE] != source.data[BLOCK_TABLE] or tid != source.bref.mirror_tid:
            return False
    return True


def _is_below(chain: ChainView, ancestor: ChainView) -> bool:
    return chain.parent is not None and (chain.parent is ancestor or _is_below(chain.parent, ancestor))


def each_snapshot_is_the_root_of_a_master_pfs_of_that_name(ocluster: ClusterView, name: str, OLD: Old) -> bool:
    """Its inode and its blockref both mark it as a root, and its subtype as a snapshot (L1158-1180)."""
    for made in _snapshots(ocluster, OLD):
        is_root = made.root.bref.flags & BrefFlag.PFSROOT and made.data[OP_FLAGS] & OpFlag.PFSROOT
        if not is_root or (*made.data[PFS_TYPE], *made.data[PFS_SUBTYPE]) != (PfsType.MASTER, PfsSubtype.SNAPSHOT):
            return False
    return all(call.arguments == (name, Insert.PFSROOT) for call in OLD.entry.calls("inode_create"))


def all_snapshots_share_two_new_ids(ocluster: ClusterView, OLD: Old) -> bool:
    """The filesystem id and the cluster id differ from each other, from zero and from those of the source."""
    snapshots = _snapshots(ocluster, OLD)
    for made in snapshots:
        if made.data[PFS_FSID] == made.data[PFS_CLID]:
            return False
        for field in (PFS_FSID, PFS_CLID):
            is_inherited = made.source.data is not None and made.data[field] == made.source.data[field]
            if is_inherited or not any(made.data[field]) or made.data[field] != snapshots[0].data[field]:
                return False
    return True


def a_failed_snapshot_is_destroyed(ocluster: ClusterView, result: int, OLD: Old) -> bool:
    """So is the root on a node that has left. A root stays only if its super-root cannot be read."""
    kept = [made.root for made in _snapshots(ocluster, OLD) if result == 0]
    deletions = OLD.entry.last_calls("delete")
    for root in (call.result for call in OLD.entry.calls("inode_create") if not call.has_failed):
        if root in deletions:
            if deletions[root].arguments != (Delete.PERMANENT,):
                return False
        elif root not in kept and root.parent is not None and not root.parent.error:
            return False
    return True
