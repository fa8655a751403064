"""Making chains writable, and copying edits from the focus to the other members (L620-755)."""

from typing import NamedTuple

from hammer2_cluster.core import slow_contracts
from hammer2_cluster.core.outcomes import KernelPanic, deref, kkassert
from hammer2_cluster.original.contracts import ensure, is_void_in_the_original, require, snapshot
from hammer2_cluster.original.data import wdata
from hammer2_cluster.original.membership import (
    decide_anew,
    refusal,
    settle_write,
    takes_writes,
    writable,
    write_access,
)
from hammer2_cluster.original.objects import Chain, Cluster, Inode
from hammer2_cluster.original.runner import Runner
from hammer2_spec.original import cluster_rules as rules
from hammer2_spec.original.quorum_rules import (
    MAJORITY,
    QUORUM,
    a_sound_majority_is_served,
    hard_access_has_a_quorum_at_the_focus,
    rejected_members,
    rejected_members_are_unchanged,
)
from hammer2_spec.original.semantics import Semantics
from hammer2_spec.vocabulary import EMBEDDED_BYTES, BrefType, ChainFlag, Error, InodeFlag, Modify, OpFlag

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
@snapshot(rejected_members, name="rejected")
@ensure(
    hard_access_has_a_quorum_at_the_focus,
    "hard access has a quorum at the focus's tid",
    needs=[*QUORUM, "rechecked_write"],
)
@ensure(a_sound_majority_is_served, "a sound majority is not refused", needs=[*MAJORITY, "rechecked_write"])
@ensure(rejected_members_are_unchanged, "only accepted members are written", needs=["sound_votes", "believed_writes"])
@ensure(
    lambda cluster, result: result != 0 or rules.can_be_written(cluster),
    "on success, the cluster can be written",
    needs=["rechecked_write"],
)
@ensure(
    lambda cluster, result: result != 0 or rules.the_focus_is_modified(cluster),
    "on success, the focus is MODIFIED",
    needs=[*QUORUM, "rechecked_write"],
)
@ensure(is_void_in_the_original, "the result is 0 without repairs")
async def resize(
    on: Runner, ip: Inode | None, cparent: Cluster | None, cluster: Cluster | None, nradix: int, flags: int
) -> int:
    """Resize every present chain to 2^nradix bytes, under its own parent (L620-644). Data chains may lose buffers.

    Returns 0 or, when repaired, an Error if too few members were resized.

    The port of hammer2_cluster_resize.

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
    parents = deref(cparent)
    cluster = deref(cluster)
    items = cluster.array
    kkassert(parents.pmp is cluster.pmp, "L632")
    kkassert(on.semantics.uneven_clusters or parents.nchains == cluster.nchains, "L633")
    await on.known(cluster, parents)

    async def resize_member(i: int) -> bool:
        above = parents.array[i].chain
        if on.semantics.believed_writes:
            if not takes_writes(above) or deref(items[i].chain).parent is not above:
                return False
        else:
            kkassert(above is not None, "L638")
        await on.chains.resize(ip, deref(above), deref(items[i].chain), nradix, flags)
        return True

    granted = write_access(cluster, parents)
    slots = writable(on, cluster, under=parents)
    failed = [i for i in writable(on, cluster) if i not in slots]
    until = on.quorum_of(cluster, failed)
    async for i, resized in on.ask(cluster, resize_member, slots=slots, until=until):
        if not resized:
            failed.append(i)
    return await settle_write(on, failed, granted, cluster) if on.semantics.rechecked_write else 0


@require(rules.is_locked, "a locked cluster")
@snapshot(rejected_members, name="rejected")
@ensure(
    hard_access_has_a_quorum_at_the_focus,
    "hard access has a quorum at the focus's tid",
    needs=[*QUORUM, "rechecked_write"],
)
@ensure(a_sound_majority_is_served, "a sound majority is not refused", needs=[*MAJORITY, "rechecked_write"])
@ensure(rejected_members_are_unchanged, "only accepted members are written", needs=["sound_votes", "believed_writes"])
@ensure(
    lambda cluster, result: result != 0 or rules.can_be_written(cluster),
    "on success, the cluster can be written",
    needs=["rechecked_write"],
)
@ensure(
    lambda cluster, result: result != 0 or rules.the_focus_is_modified(cluster),
    "on success, the focus is MODIFIED",
    needs=[*QUORUM, "rechecked_write"],
)
@ensure(
    lambda cluster, flags, result: result != 0 or flags & Modify.OPTDATA or rules.the_focus_can_be_written(cluster),
    "on success, its data is loaded, unless that is optional",
    needs=[*QUORUM, "rechecked_write"],
)
@ensure(is_void_in_the_original, "the result is 0 without repairs")
async def modify(on: Runner, cluster: Cluster | None, flags: int) -> int:
    """Make the chains writable, and resolve again if the focus fails (L668-697).

    Returns 0 or, when repaired, an Error if too few members were modified. The caller must not edit the data then.

    The port of hammer2_cluster_modify.

    Args:
        on: the runner.
        cluster: a locked cluster.
        flags: Modify bits.

    Raises:
        NullDereference: the cluster is NULL.
    """
    cluster = deref(cluster)
    items = cluster.array
    await on.known(cluster)
    resolve_again = False

    async def modify_member(i: int) -> Chain:
        chain = deref(items[i].chain)
        await on.chains.modify(chain, flags)
        return chain

    granted = write_access(cluster)
    slots = writable(on, cluster)
    async for _, chain in on.ask(cluster, modify_member, slots=slots, until=on.quorum_of(cluster)):
        if chain.error and cluster.focus is chain:
            resolve_again = True  # resolve overwrites the error that L690 stores
    if resolve_again or on.semantics.rechecked_write:
        decide_anew(on, cluster)
    return refusal(cluster, granted) if on.semantics.rechecked_write else 0


@require(rules.is_locked, "a locked cluster")
@snapshot(rejected_members, name="rejected")
@ensure(
    hard_access_has_a_quorum_at_the_focus,
    "hard access has a quorum at the focus's tid",
    needs=[*QUORUM, "rechecked_write"],
)
@ensure(a_sound_majority_is_served, "a sound majority is not refused", needs=[*MAJORITY, "rechecked_write"])
@ensure(rejected_members_are_unchanged, "only accepted members are written", needs=["sound_votes", "believed_writes"])
@ensure(
    lambda cluster, result: result is None or (rules.can_be_written(cluster) and rules.the_focus_is_modified(cluster)),
    "on success, the cluster can be written, and the focus is MODIFIED",
    needs=[*QUORUM, "rechecked_write"],
)
@ensure(
    lambda cluster, flags, result: result is None or flags & Modify.OPTDATA or rules.the_focus_can_be_written(cluster),
    "on success, its data is loaded, unless that is optional",
    needs=[*QUORUM, "rechecked_write"],
)
@ensure(lambda cluster, result: result is None or result is cluster.focus, "the result is the focus, or None")
@ensure(lambda ip: ip.flags & InodeFlag.MODIFIED != 0, "the inode is marked, even on failure (L659)")
async def modify_ip(on: Runner, ip: Inode | None, cluster: Cluster | None, flags: int) -> Chain | None:
    """Mark the inode modified, modify its cluster, and repoint the inode to it (L646-666).

    Returns the focus, whose data is now writable, or, when repaired, None if modify fails.

    The port of hammer2_cluster_modify_ip.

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


class Edited(NamedTuple):
    """A copy of the edited focus, which the other nodes read instead of the focus itself."""

    type: int
    bytes: int
    data: bytearray | None

    def has_block_table(self) -> bool:
        """Return whether this inode has a block table, not embedded data. Raises NullDereference without data."""
        return not deref(self.data)[INODE_OP_FLAGS] & OpFlag.DIRECTDATA

    @slow_contracts.require(lambda self: self.data is None or len(self.data) >= INODE_U)
    @slow_contracts.ensure(lambda self: self.type in (BrefType.INODE, BrefType.DATA))
    @slow_contracts.ensure(
        lambda self, result: (
            result == (INODE_U if self.type == BrefType.INODE and self.data[INODE_OP_FLAGS] % 2 == 0 else self.bytes)
        ),
        "all, unless it is an inode with a block table",
    )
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


@require(rules.is_locked, "a locked cluster")
@require(rules.the_focus_can_be_written, "a cluster whose focus is modified, loaded and free of errors")
@snapshot(rejected_members, name="rejected")
@ensure(
    hard_access_has_a_quorum_at_the_focus,
    "hard access has a quorum at the focus's tid",
    needs=[*QUORUM, "tolerant_modsync"],
)
@ensure(a_sound_majority_is_served, "a sound majority is not refused", needs=[*MAJORITY, "tolerant_modsync"])
@ensure(rejected_members_are_unchanged, "only accepted members are written", needs=["sound_votes", "believed_writes"])
@ensure(
    lambda cluster, result: result != 0 or rules.can_be_written(cluster),
    "on success, the cluster can be written",
    needs=["tolerant_modsync"],
)
@ensure(is_void_in_the_original, "the result is 0 without repairs")
async def modsync(on: Runner, cluster: Cluster | None) -> int:
    """Copy the focus's data to every other chain, except for block tables (L699-755).

    Returns 0 or, when repaired, an Error if too few members have the data.

    The port of hammer2_cluster_modsync.

    Args:
        on: the runner.
        cluster: a locked cluster whose focus was modified and edited.

    Raises:
        KernelAssert: L720 if the focus is not MODIFIED, L726 if another chain is not, L727 if its size or type differs.
        KernelPanic: the type cannot be copied.
        NullDereference: there is no focus, or no data.
    """
    cluster = deref(cluster)
    items = cluster.array
    focus = deref(cluster.focus)
    kkassert(focus.flags & ChainFlag.MODIFIED, "L720")
    edited = Edited(focus.bref.type, focus.bytes, None if focus.data is None else bytearray(focus.data))
    tolerant = on.semantics.tolerant_modsync
    failed: list[int] = []

    async def copy_to_member(i: int) -> bool:
        scan = deref(items[i].chain)
        alike = (scan.bytes, scan.bref.type) == (edited.bytes, edited.type)
        if tolerant:
            if scan.data is None:  # modify did not load it; the error also removes a late member
                scan.error = Error.IO
            if scan.error or not (scan.flags & ChainFlag.MODIFIED and alike):
                return False
        else:
            kkassert(scan.flags & ChainFlag.MODIFIED, "L726")
            kkassert(alike, "L727")
        if edited.extent():
            copy_edited(on.semantics, edited, deref(scan.data))
        return True

    granted = write_access(cluster)
    slots = [i for i in writable(on, cluster) if items[i].chain is not focus]
    async for i, copied in on.ask(cluster, copy_to_member, slots=slots, until=on.quorum_of(cluster, failed)):
        if not copied:
            failed.append(i)
    return await settle_write(on, failed, granted, cluster) if tolerant else 0
