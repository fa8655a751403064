"""The effects of snapshot. The new roots are unlocked when it returns, so the rules read them as they were flushed."""

from typing import NamedTuple

from hammer2_spec import quorum_rules
from hammer2_spec.breach import Breach, Holds, Stage, chain_text, equal, error_text, flags_text, set_text
from hammer2_spec.cluster_rules import ChainView, ClusterView, RunnerView, chains_of, is_damaged, members_of
from hammer2_spec.effects import writing
from hammer2_spec.effects.entry import Old
from hammer2_spec.effects.modifying import BLOCK_TABLE, OP_FLAGS, PFS_CLID, PFS_FSID, PFS_SUBTYPE, PFS_TYPE
from hammer2_spec.effects.searches import winning_slots
from hammer2_spec.effects.verdicts import has_a_permitted_focus, has_the_flags_of_a_vote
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


def _error_free_slots(old: Old) -> set[int]:
    failed = _failed_nodes(old)
    return {slot for slot, chain in old.able.items() if chain.hmp not in failed}


def _taking_slots(ocluster: ClusterView, old: Old) -> set[int]:
    sources = [snapshot.source for snapshot in _snapshots(ocluster, old)]
    return {slot for slot, chain in members_of(ocluster).items() if chain in sources}


def a_snapshot_fails_only_if_too_few_members_take_it(
    on: RunnerView, ocluster: ClusterView, result: int, OLD: Old
) -> Holds:
    """It needs a majority of all masters or, if the focus decides alone, the focus.

    A node fails if a lock, `inode_create` or `chain_modify` fails there, or if its super-root is damaged.
    """
    error_free = _error_free_slots(OLD)
    if result == 0 or not all(
        winning_slots(on, ocluster, focus, dict.fromkeys(error_free)) for focus in OLD.focus_slots
    ):
        return True
    allowed = f"0, because the slots {set_text(error_free)} can take it"
    return Breach(Stage.DECISION, "the returned error", error_text(result), allowed)


def a_snapshot_succeeds_only_if_enough_members_take_it(
    on: RunnerView, ocluster: ClusterView, result: int, OLD: Old
) -> Holds:
    """The source must also still have the WRHARD or WRSOFT that it had at the call."""
    if result != 0:
        return True
    took = _taking_slots(ocluster, OLD)
    if not quorum_rules.are_enough(on, ocluster, took):
        allowed = f"an error, because only the slots {set_text(took)} have a flushed snapshot"
        return Breach(Stage.MEMBERS, "the returned error", 0, allowed)
    return writing.a_write_fails_exactly_if_it_loses_its_access(ocluster, result, OLD)


def every_writable_member_has_a_flushed_snapshot(on: RunnerView, ocluster: ClusterView, result: int, OLD: Old) -> Holds:
    """On success, each has one and stays in the cluster, unless its node has failed. A failed one may stay too."""
    if result != 0:
        return True
    failed = _failed_nodes(OLD)
    required = _error_free_slots(OLD).intersection(_readable_after_the_ascent(on, ocluster, OLD))
    writable = writing.writable_members(on, ocluster).items()
    required |= {slot for slot, root in writable if root.hmp not in failed and not _is_below_damage(on, root)}
    sources = {snapshot.source for snapshot in _snapshots(ocluster, OLD) if snapshot.root.parent is not None}
    took = {slot for slot, chain in members_of(ocluster).items() if chain in sources}
    subject = "the set of members with a flushed snapshot"
    return required <= took or Breach(Stage.DECISION, subject, set_text(took), f"at least {set_text(required)}")


def only_writable_members_have_a_snapshot(on: RunnerView, ocluster: ClusterView, result: int, OLD: Old) -> Holds:
    """The vote that counts follows the locks of the super-roots, for which the source is unlocked."""
    if result:
        return True
    selected = _readable_after_the_ascent(on, ocluster, OLD).items()
    permitted = {root for slot, root in selected if quorum_rules.type_in(ocluster, slot) == PfsType.MASTER}
    permitted.update(writing.writable_members(on, ocluster).values())
    for snapshot in _snapshots(ocluster, OLD):
        if snapshot.root.parent is not None and snapshot.source not in permitted:
            allowed = f"left out, because {chain_text(snapshot.source)} is not writable"
            return Breach(Stage.MEMBERS, f"the snapshot on node {snapshot.source.hmp}", "taken", allowed)
    return True


def the_source_is_resolved(on: RunnerView, ocluster: ClusterView, OLD: Old) -> Holds:
    """It has the verdict of a vote that follows the removals. A snapshot without access need not vote."""
    return writing.needs_no_vote(ocluster, OLD) or has_the_flags_of_a_vote(on, "cluster", ocluster)


def the_source_keeps_its_focus(on: RunnerView, ocluster: ClusterView, OLD: Old) -> Holds:
    """The focus moves only if that member has left, or if any vote of the call has found a better one or none."""
    follows = [OLD.entry.before[ocluster].focus_slot, *OLD.focus_slots]
    if writing.needs_no_vote(ocluster, OLD):
        return True
    return has_a_permitted_focus(on, "cluster", ocluster, follows, "its focus at the call")


def _wrong_field(field: str, snapshot: _Snapshot, found: object, allowed: object) -> Breach:
    return Breach(Stage.RESULT, f"{field} of {chain_text(snapshot.root)} at its flush", found, allowed)


def each_snapshot_has_the_content_and_tid_of_its_own_node(ocluster: ClusterView, OLD: Old) -> Holds:
    """A block table holds the offsets of one disk, so it must not come from another node (L1190-1193)."""
    for snapshot in _snapshots(ocluster, OLD):
        source = snapshot.source
        if _is_below(snapshot.root, source):
            continue  # the snapshot of a super-root changes its own source
        if source.data is None or snapshot.data[BLOCK_TABLE] != source.data[BLOCK_TABLE]:
            return _wrong_field(
                "the block table", snapshot, "different", f"bytes 0x200 to 0x3ff of {chain_text(source)}"
            )
        if snapshot.tid != source.bref.mirror_tid:
            return _wrong_field(
                "`mirror_tid`", snapshot, snapshot.tid, f"{source.bref.mirror_tid}, as in {chain_text(source)}"
            )
    return True


def _is_below(chain: ChainView, ancestor: ChainView) -> bool:
    return chain.parent is not None and (chain.parent is ancestor or _is_below(chain.parent, ancestor))


def each_snapshot_is_the_root_of_a_master_pfs(ocluster: ClusterView, OLD: Old) -> Holds:
    """Its `op_flags` and its `bflags` have PFSROOT, its type is MASTER, and its subtype SNAPSHOT (L1158-1180)."""
    for snapshot in _snapshots(ocluster, OLD):
        for field, found, allowed in (
            ("PFSROOT in `bflags`", snapshot.flags & BrefFlag.PFSROOT, BrefFlag.PFSROOT),
            ("PFSROOT in `op_flags`", snapshot.data[OP_FLAGS] & OpFlag.PFSROOT, OpFlag.PFSROOT),
            ("`pfs_type`", snapshot.data[PFS_TYPE.start], PfsType.MASTER),
            ("`pfs_subtype`", snapshot.data[PFS_SUBTYPE.start], PfsSubtype.SNAPSHOT),
        ):
            if found != allowed:
                return _wrong_field(field, snapshot, found, f"{allowed.value} {allowed.name}")
    return True


def each_inode_is_created_as_a_root_of_that_name(name: str, OLD: Old) -> Holds:
    """`inode_create` gets the name, and the flag INSERT_PFSROOT."""
    for call in OLD.entry.calls("inode_create"):
        if call.arguments != (name, Insert.PFSROOT):
            found = f"({call.arguments[0]!r}, {flags_text(call.arguments[1], Insert)})"
            return Breach(Stage.CALLS, "(name, flags) of inode_create", found, f"({name!r}, PFSROOT)")
    return True


def each_snapshot_is_modified(ocluster: ClusterView, OLD: Old) -> Holds:
    """A flush writes no edit of a chain that has not had `chain_modify`."""
    for snapshot in _snapshots(ocluster, OLD):
        if snapshot.root not in OLD.entry.last_calls("modify"):
            return Breach(
                Stage.CALLS, f"chain_modify of {chain_text(snapshot.root)}", "left out", "called before the edit"
            )
    return True


def each_snapshot_keeps_its_other_flags(ocluster: ClusterView, OLD: Old) -> Holds:
    """The flags that `inode_create` has set stay, in `op_flags` and in the blockref."""
    new_inodes = OLD.entry.last_calls("new inode")
    for snapshot in _snapshots(ocluster, OLD):
        data, flags = new_inodes[snapshot.root].arguments
        if snapshot.data[OP_FLAGS] != data[OP_FLAGS] | OpFlag.PFSROOT:
            return _wrong_field(
                "`op_flags`", snapshot, hex(snapshot.data[OP_FLAGS]), hex(data[OP_FLAGS] | OpFlag.PFSROOT)
            )
        if snapshot.flags != flags | BrefFlag.PFSROOT:
            return _wrong_field("`bflags`", snapshot, hex(snapshot.flags), hex(flags | BrefFlag.PFSROOT))
    return True


def each_new_inode_is_unlocked(OLD: Old) -> Holds:
    """An inode has a lock of its own, besides that of its cluster."""
    unlocked, created = OLD.entry.calls("inode_unlock_ex"), OLD.entry.calls("new inode")
    return equal(Stage.RESULT, "the number of calls of inode_unlock_ex", len(unlocked), len(created))


def all_snapshots_share_two_new_ids(ocluster: ClusterView, OLD: Old) -> Holds:
    """The filesystem id and the cluster id differ from each other, from zero and from those of the source."""
    snapshots = _snapshots(ocluster, OLD)
    for snapshot in snapshots:
        for name, field, other in ("`pfs_fsid`", PFS_FSID, PFS_CLID), ("`pfs_clid`", PFS_CLID, PFS_FSID):
            found, first = snapshot.data[field], snapshots[0].data[field]
            inherited = None if snapshot.source.data is None else snapshot.source.data[field]
            if not any(found) or found in (inherited, snapshot.data[other]):
                return _wrong_field(name, snapshot, found.hex(), "a new id of its own")
            if found != first:
                return _wrong_field(
                    name, snapshot, found.hex(), f"{first.hex()}, as in {chain_text(snapshots[0].root)}"
                )
    return True


def a_failed_snapshot_is_destroyed(ocluster: ClusterView, result: int, OLD: Old) -> Holds:
    """Each new root gets `chain_delete` with PERMANENT, and so does one on a node that has failed or left.

    A root stays only if its super-root has an error.
    """
    kept = [snapshot.root for snapshot in _snapshots(ocluster, OLD) if result == 0]
    deletions = OLD.entry.last_calls("delete")
    for root in (call.result for call in OLD.entry.calls("inode_create") if not call.has_failed):
        if root in deletions:
            if deletions[root].arguments != (Delete.PERMANENT,):
                found = flags_text(deletions[root].arguments[0], Delete)
                return Breach(Stage.CALLS, f"`flags` of chain_delete on {chain_text(root)}", found, "PERMANENT")
        elif root not in kept and root.parent is not None and not root.parent.error:
            return Breach(Stage.RESULT, f"the new root, {chain_text(root)},", "still attached", "deleted")
    return True
