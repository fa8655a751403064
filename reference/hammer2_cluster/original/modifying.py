"""Making chains writable, and copying edits from the focus to the other members (L620-755)."""

from typing import NamedTuple

from hammer2_cluster.core.contracts import ensure, require, snapshot
from hammer2_cluster.core.outcomes import KernelPanic, deref, kkassert
from hammer2_cluster.original.contracts import (
    IDEAL,
    IDEAL_MARKS,
    ONE_CALL,
    ensure_ideally,
    member_contracts,
    operation,
    parent_contracts,
    quorum_contracts,
    withholding_contracts,
    write_contracts,
    write_mark_contracts,
)
from hammer2_cluster.original.data import wdata
from hammer2_cluster.original.locking import focus_of
from hammer2_cluster.original.marks import note_damage
from hammer2_cluster.original.membership import recheck, refusal, takes_writes
from hammer2_cluster.original.objects import Chain, Cluster, Inode
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.writes import begin_copy, begin_write, begin_write_under, end_write, write_members
from hammer2_spec import cluster_rules as rules
from hammer2_spec.effects import marks, reference, writing
from hammer2_spec.effects import modifying as effects
from hammer2_spec.quorum_rules import ACCEPTANCE, QUORUM
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import EMBEDDED_BYTES, BrefType, ChainFlag, Error, InodeFlag, OpFlag

INODE_PFS_SUBTYPE = 0x003
INODE_OP_FLAGS = 0x051
INODE_PFS_TYPE = 0x087
INODE_PFS_CLID = 0x090
INODE_PFS_FSID = 0x0A0
PFS_IDENTITY = (
    slice(INODE_PFS_SUBTYPE, INODE_PFS_SUBTYPE + 1),
    slice(INODE_PFS_TYPE, INODE_PFS_TYPE + 1),
    slice(INODE_PFS_CLID, INODE_PFS_FSID + 16),
)
"""The per-node fields of a PFS root inode: subtype, type, cluster id and filesystem id."""
INODE_U = 0x200
"""offsetof(hammer2_inode_data_t, u): the block table, or embedded data."""
TABLE = slice(INODE_U, INODE_U + EMBEDDED_BYTES)


@require(rules.is_locked, "a locked cluster")
@require(lambda cparent: rules.is_locked(cparent), "a locked parent")
@snapshot(writing.writable_children, name="able", needs=IDEAL, costly=True)
@write_mark_contracts(marks.exactly_the_nodes_that_lack_the_write_are_marked)
@ensure_ideally(writing.every_writable_member_is_tried, writing.a_write_fails_exactly_if_too_few_members_take_it)
@parent_contracts(IDEAL_MARKS)
@withholding_contracts()
@ensure(effects.each_writable_member_has_the_new_size, needs=ONE_CALL, costly=True)
@ensure(reference.success_leaves_the_focus_modified, needs=[*QUORUM, "rechecked_write"])
@write_contracts("rechecked_write")
@operation
async def resize(
    on: Runner, ip: Inode | None, cparent: Cluster | None, cluster: Cluster | None, nradix: int, flags: int
) -> int:
    """Resize every present chain to 2^nradix bytes, under its own parent (L620-644). Data chains may lose buffers.

    Returns 0 or, when repaired, an Error if too few members were resized.

    Implements hammer2_cluster_resize.

    Args:
        on: the runner.
        ip: the inode, which is passed on to the chain layer.
        cparent: the locked parent.
        cluster: a locked cluster.
        nradix: the base-2 logarithm of the new size.
        flags: Modify bits.

    Raises:
        KernelAssert: L632 or L633 if the two clusters differ in PFS or size, and L638 for a member without a parent.
    """
    cparent, cluster = deref(cparent), deref(cluster)
    kkassert(cparent.pmp is cluster.pmp, "L632")
    kkassert(on.semantics.uneven_clusters or cparent.nchains == cluster.nchains, "L633")

    async def resize_member(i: int) -> bool:
        parent, chain = cparent.array[i].chain, deref(cluster.array[i].chain)
        if on.semantics.believed_writes and (chain.parent is not parent or not takes_writes(parent)):
            return False
        kkassert(parent is not None, "L638")
        await on.chains.resize(ip, deref(parent), chain, nradix, flags)
        note_damage(on, cluster, i, chain)
        return True  # an error of the chain shows in the vote

    write = await begin_write_under(on, cparent, cluster)
    await write_members(on, write, resize_member)
    error = await end_write(on, write) if on.semantics.rechecked_write else 0
    if on.semantics.marked_nodes:
        await recheck(on, cparent)  # the marks count there too
    return error


@require(rules.is_locked, "a locked cluster")
@snapshot(effects.inode_flags, name="inode_flags")
@snapshot(writing.writable_members, name="able", needs=IDEAL, costly=True)
@write_mark_contracts(marks.exactly_the_nodes_that_lack_the_write_are_marked)
@ensure_ideally(
    writing.every_writable_member_is_tried,
    effects.each_writable_member_is_modified,
    effects.the_result_is_the_data_of_the_focus_exactly_on_success,
)
@member_contracts()
@ensure(effects.success_dirties_the_vnode, costly=True)
@ensure(effects.only_success_repoints_the_inode, costly=True)
@ensure(effects.success_marks_the_inode)
@ensure(reference.a_result_is_ready_for_editing, needs=[*QUORUM, "rechecked_write"])
@ensure(lambda cluster, result: result is None or result is cluster.focus, "the result is the focus, or None")
@ensure(writing.only_accepted_members_are_written, needs=ACCEPTANCE)
@quorum_contracts("rechecked_write")
@operation
async def modify_ip(on: Runner, ip: Inode | None, cluster: Cluster | None, flags: int) -> Chain | None:
    """Mark the inode modified, modify its cluster, and repoint the inode to it (L646-666).

    Returns the focus, whose data is now writable, or, when repaired, None if modify fails.

    Implements hammer2_cluster_modify_ip.

    Args:
        on: the runner.
        ip: the inode.
        cluster: its locked cluster.
        flags: Modify bits.

    Raises:
        KernelAssert: L1274 if the focus is not MODIFIED.
        NullDereference: the cluster is NULL, or has no focus.
    """
    ip = deref(ip)
    ip.flags |= InodeFlag.MODIFIED
    if await modify(on, cluster, flags):
        return None
    on.chains.inode_repoint(ip, deref(cluster))
    if ip.vp:
        on.chains.vsetisdirty(ip)
    return wdata(cluster)


@require(rules.is_locked, "a locked cluster")
@snapshot(writing.writable_members, name="able", needs=IDEAL, costly=True)
@write_mark_contracts(marks.exactly_the_nodes_that_lack_the_write_are_marked)
@ensure_ideally(writing.every_writable_member_is_tried, writing.a_write_fails_exactly_if_too_few_members_take_it)
@ensure(effects.each_writable_member_is_modified, needs=ONE_CALL, costly=True)
@ensure(reference.success_leaves_the_focus_ready_for_editing, needs=[*QUORUM, "rechecked_write"])
@write_contracts("rechecked_write")
@operation
async def modify(on: Runner, cluster: Cluster | None, flags: int) -> int:
    """Make the chains writable, and resolve again if the focus fails (L668-697).

    Returns 0 or, when repaired, an Error if too few members were modified. The caller must not edit the data then.

    Implements hammer2_cluster_modify.

    Args:
        on: the runner.
        cluster: a locked cluster.
        flags: Modify bits.

    Raises:
        NullDereference: the cluster is NULL.
    """
    cluster = deref(cluster)

    async def modify_member(i: int) -> bool:
        chain = deref(cluster.array[i].chain)
        await on.chains.modify(chain, flags)
        note_damage(on, cluster, i, chain)
        return not chain.error

    write = await begin_write(on, cluster)
    await write_members(on, write, modify_member)
    has_focus_failed = cluster.focus in [cluster.array[i].chain for i in write.failed]
    if on.semantics.rechecked_write or has_focus_failed:
        await recheck(on, cluster)  # this overwrites the error that L690 stores
    return refusal(cluster, write.granted) if on.semantics.rechecked_write else 0


@require(rules.is_locked, "a locked cluster")
@require(rules.the_focus_can_be_written, "a cluster whose focus is modified, loaded and free of errors")
@snapshot(effects.blocks, name="blocks", needs=ONE_CALL, costly=True)
@snapshot(effects.editable_members, name="able", needs=IDEAL, costly=True)
@snapshot(effects.members_without_data, name="unloaded", needs=IDEAL, costly=True)
@write_mark_contracts(marks.exactly_the_nodes_that_lack_the_edit_are_marked)
@ensure(marks.a_super_root_without_data_for_the_edit_is_flagged, needs=IDEAL_MARKS, costly=True)
@ensure_ideally(
    effects.every_member_that_can_take_the_edit_gets_it,
    writing.a_write_fails_exactly_if_it_loses_its_access,
    reference.a_member_without_data_gets_an_error,
)
@ensure(effects.each_writable_member_has_the_edit_but_its_own_block_table_and_identity, needs=ONE_CALL, costly=True)
@write_contracts("tolerant_modsync")
@operation
async def modsync(on: Runner, cluster: Cluster | None) -> int:
    """Copy the focus's data to every other chain, except for block tables (L699-755).

    Returns 0 or, when repaired, an Error if too few members have the data.

    Implements hammer2_cluster_modsync.

    Args:
        on: the runner.
        cluster: a locked cluster whose focus was modified and edited.

    Raises:
        KernelAssert: L720 if the focus is not MODIFIED, L726 if another chain is not, L727 if its size or type differs.
        KernelPanic: the type cannot be copied.
        NullDereference: there is no focus, or no data.
    """
    cluster = deref(cluster)
    focus = focus_of(cluster)
    kkassert(focus.flags & ChainFlag.MODIFIED, "L720")
    edited = Edited(focus.bref.type, focus.bytes, None if focus.data is None else bytearray(focus.data))

    async def copy_to_member(i: int) -> bool:
        scan = deref(cluster.array[i].chain)
        if on.semantics.tolerant_modsync and not _admit_to_the_edit(scan, edited):
            note_damage(on, cluster, i, scan)
            return False
        kkassert(scan.flags & ChainFlag.MODIFIED, "L726")
        kkassert(edited.fits(scan), "L727")
        if edited.extent():  # this panics for a type that must not be copied
            copy_edited(on.semantics, edited, deref(scan.data))
        return True

    write = await begin_copy(on, cluster, focus)
    await write_members(on, write, copy_to_member)
    return await end_write(on, write) if on.semantics.tolerant_modsync else 0


def _all_is_copied_but_a_block_table(self: "Edited", result: int) -> bool:
    has_table = self.type == BrefType.INODE and deref(self.data)[INODE_OP_FLAGS] % 2 == 0
    return result == (INODE_U if has_table else self.bytes)


class Edited(NamedTuple):
    """A copy of the edited focus, which the other nodes read instead of the focus itself."""

    type: int
    bytes: int
    data: bytearray | None

    def fits(self, chain: Chain) -> bool:
        """Return whether a chain has the same type and size."""
        return (chain.bref.type, chain.bytes) == (self.type, self.bytes)

    def has_block_table(self) -> bool:
        """Return whether this inode has a block table, not embedded data. Raises NullDereference without data."""
        return not deref(self.data)[INODE_OP_FLAGS] & OpFlag.DIRECTDATA

    @require(lambda self: self.data is None or len(self.data) >= INODE_U, costly=True)
    @ensure(lambda self: self.type in (BrefType.INODE, BrefType.DATA), costly=True)
    @ensure(_all_is_copied_but_a_block_table, costly=True)
    def extent(self) -> int:
        """Return the number of bytes to copy (L729-753): everything except an inode's block table.

        Raises KernelPanic for types that consist of block tables, and NullDereference without data.
        """
        match self.type:
            case BrefType.INODE if self.has_block_table():
                return INODE_U
            case BrefType.INODE | BrefType.DATA:
                return self.bytes
            case BrefType.FREEMAP_NODE | BrefType.FREEMAP_LEAF | BrefType.FREEMAP | BrefType.VOLUME:
                raise KernelPanic("illegal_node_type")
            case _:
                raise KernelPanic("unknown_node_type")


def copy_edited(semantics: Semantics, edited: Edited, data: bytearray) -> None:
    """Copy the node-independent part of the edited focus into a member's data."""
    n = edited.extent()
    before = bytes(data)
    data[:n] = deref(edited.data)[:n]
    if edited.type == BrefType.INODE:
        if semantics.fresh_block_table and edited.has_block_table() and before[INODE_OP_FLAGS] & OpFlag.DIRECTDATA:
            data[TABLE] = bytes(EMBEDDED_BYTES)  # clear the old embedded data
        if semantics.own_identity and data[INODE_OP_FLAGS] & OpFlag.PFSROOT:
            for part in PFS_IDENTITY:
                data[part] = before[part]


def _admit_to_the_edit(chain: Chain, edited: Edited) -> bool:
    """Return whether the edit can be copied to a chain. One that modify has not loaded gets an error."""
    if chain.data is None:
        chain.error = Error.IO  # the error also removes a late member
    return not chain.error and chain.flags & ChainFlag.MODIFIED != 0 and edited.fits(chain)
