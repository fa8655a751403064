"""The effects of snapshot. The new roots are unlocked when it returns, so the rules read them as they were flushed."""

from typing import NamedTuple

from hammer2_spec.original import quorum_rules
from hammer2_spec.original.cluster_rules import ChainView, ClusterView, RunnerView, chains_of, is_damaged, members_of
from hammer2_spec.original.effects import writing
from hammer2_spec.original.effects.entry import Old
from hammer2_spec.original.effects.lookups import winning_slots
from hammer2_spec.original.effects.modifying import BLOCK_TABLE, OP_FLAGS, PFS_CLID, PFS_FSID, PFS_SUBTYPE, PFS_TYPE
from hammer2_spec.vocabulary import BrefFlag, Delete, Insert, OpFlag, PfsSubtype, PfsType


class _Snapshot(NamedTuple):
    source: ChainView
    root: ChainView
    data: bytes
    tid: int
    flags: int


def _snapshots(ocluster: ClusterView, old: Old) -> list[_Snapshot]:
    """Return the roots that were created and flushed on the members' nodes."""
    created, flushed = old.entry.last_calls("inode_create"), old.entry.last_calls("flush")
    roots = {source: created[source.hmp].result for source in chains_of(ocluster) if source.hmp in created}
    return [_Snapshot(source, root, *flushed[root].arguments) for source, root in roots.items() if root in flushed]


def is_a_root(ocluster: ClusterView) -> bool:
    """Return whether the source is the root of a PFS. The rules of progress and of locks cover no other snapshot."""
    return all(chain.bref.flags & BrefFlag.PFSROOT for chain in chains_of(ocluster))


def _is_below_damage(on: RunnerView, root: ChainView) -> bool:
    return root.parent is not None and is_damaged(on.semantics, root.parent)


def writable_roots(on: RunnerView, ocluster: ClusterView) -> dict[int, ChainView]:
    """Return the members that must take the snapshot unless they fail."""
    roots = writing.writable_members(on, ocluster) if is_a_root(ocluster) else {}
    return {slot: root for slot, root in roots.items() if not _is_below_damage(on, root)}


def _failed_nodes(old: Old) -> set[int | None]:
    nodes = {call.target.hmp for call in old.entry.calls("lock", "modify") if call.has_failed}
    return nodes | {call.target for call in old.entry.calls("inode_create") if call.has_failed}


def _readable_after_the_ascent(on: RunnerView, ocluster: ClusterView, old: Old) -> dict[int, ChainView]:
    """This vote selects the nodes. Beside a super-root, the masters can lose their quorum before it or after it."""
    members = old.entry.before[ocluster].members
    unreadable = [slot for slot, chain in members.items() if chain.error]
    return {slot: members[slot] for slot in quorum_rules.readable_among(on, ocluster, members, unreadable)}


def hard_access_has_a_quorum_at_the_focus(on: RunnerView, ocluster: ClusterView) -> bool:
    """The rule of the quorum holds for the source."""
    return quorum_rules.hard_access_has_a_quorum_at_the_focus(on, ocluster)


def a_sound_majority_is_served(on: RunnerView, ocluster: ClusterView) -> bool:
    """The rule of the majority holds for the source."""
    return quorum_rules.a_sound_majority_is_served(on, ocluster)


def success_leaves_write_access(ocluster: ClusterView, result: int) -> bool:
    """The members that have the snapshot can be written."""
    return writing.success_leaves_write_access(ocluster, result)


def a_snapshot_fails_exactly_if_too_few_members_take_it(
    on: RunnerView, ocluster: ClusterView, result: int, OLD: Old
) -> bool:
    """It may also fail with a member that decides alone. On success, only members that have failed leave."""
    failed = _failed_nodes(OLD)
    sound = {slot for slot, chain in OLD.able.items() if chain.hmp not in failed}
    if result == 0:
        sources = [made.source for made in _snapshots(ocluster, OLD)]
        took = {slot for slot, chain in members_of(ocluster).items() if chain in sources}
        has_access = ocluster.flags & writing.granted_access(OLD) != 0
        required = sound.intersection(_readable_after_the_ascent(on, ocluster, OLD))
        return has_access and required <= took and quorum_rules.are_enough(on, ocluster, took)
    is_possible = all(winning_slots(on, ocluster, focus, dict.fromkeys(sound)) for focus in OLD.focus_slots)
    return not is_possible and result == writing.error_of_a_refusal(ocluster)


def the_source_is_resolved_and_keeps_its_focus(on: RunnerView, ocluster: ClusterView, OLD: Old) -> bool:
    """The rule is that of any other write, except that the first vote of ``parent`` may move or clear the focus."""
    if any(quorum_rules.is_resolved(on, ocluster, slot) for slot in OLD.focus_slots):
        return True
    return writing.the_cluster_is_resolved_and_keeps_its_focus(on, ocluster, OLD)


def exactly_the_writable_members_have_a_flushed_snapshot(
    on: RunnerView, ocluster: ClusterView, result: int, OLD: Old
) -> bool:
    """This holds on success. A node on which the snapshot has failed may stay, because its source is unchanged."""
    sources = {made.source for made in _snapshots(ocluster, OLD) if made.root.parent is not None}
    writable, failed = set(writing.writable_members(on, ocluster).values()), _failed_nodes(OLD)
    failed |= {root.hmp for root in writable if _is_below_damage(on, root)}
    selected = _readable_after_the_ascent(on, ocluster, OLD).items()
    permitted = writable | {root for slot, root in selected if quorum_rules.type_in(ocluster, slot) == PfsType.MASTER}
    return result != 0 or (sources <= permitted and all(chain.hmp in failed for chain in writable - sources))


def each_snapshot_has_the_content_and_tid_of_its_own_node(ocluster: ClusterView, OLD: Old) -> bool:
    """A block table holds the offsets of one disk, so it must not come from another node (L1190-1193)."""
    for source, root, data, tid, _ in _snapshots(ocluster, OLD):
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
        is_root = made.flags & BrefFlag.PFSROOT and made.data[OP_FLAGS] & OpFlag.PFSROOT
        if not is_root or (*made.data[PFS_TYPE], *made.data[PFS_SUBTYPE]) != (PfsType.MASTER, PfsSubtype.SNAPSHOT):
            return False
    return all(call.arguments == (name, Insert.PFSROOT) for call in OLD.entry.calls("inode_create"))


def each_snapshot_is_modified_and_keeps_its_other_flags(ocluster: ClusterView, OLD: Old) -> bool:
    """A flush writes no edit of a chain that was not modified."""
    new_inodes = OLD.entry.last_calls("new inode")
    for made in _snapshots(ocluster, OLD):
        data, flags = new_inodes[made.root].arguments
        if (made.data[OP_FLAGS], made.flags) != (data[OP_FLAGS] | OpFlag.PFSROOT, flags | BrefFlag.PFSROOT):
            return False
        if made.root not in OLD.entry.last_calls("modify"):
            return False
    return True


def each_new_inode_is_unlocked(OLD: Old) -> bool:
    """An inode has a lock of its own, besides that of its cluster."""
    return len(OLD.entry.calls("inode_unlock_ex")) == len(OLD.entry.calls("new inode"))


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
