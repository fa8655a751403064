"""The effects of resize, modify, modify_ip and modsync."""

from typing import Final, Protocol

from hammer2_spec.original import cluster_rules as rules
from hammer2_spec.original.cluster_rules import ChainView, ClusterView, RunnerView
from hammer2_spec.original.effects.entry import Call, Old
from hammer2_spec.original.effects.writing import granted_access, have_taken, writable_members
from hammer2_spec.vocabulary import BrefType, ChainFlag, InodeFlag, Modify, OpFlag

# The fields of hammer2_inode_data. The implementation has its own offsets, so a wrong one cannot confirm itself.
OP_FLAGS: Final = 0x051
PFS_SUBTYPE: Final = slice(0x003, 0x004)
PFS_TYPE: Final = slice(0x087, 0x088)
PFS_CLID: Final = slice(0x090, 0x0A0)
PFS_FSID: Final = slice(0x0A0, 0x0B0)
BLOCK_TABLE: Final = slice(0x200, 0x400)


class InodeView(Protocol):
    """The fields of an inode in memory."""

    vp: bool
    flags: int


def success_leaves_the_focus_modified(cluster: ClusterView, result: int) -> bool:
    """The focus has no error, but may have no data (C50)."""
    return result != 0 or rules.the_focus_is_modified(cluster)


def each_writable_member_has_the_new_size(
    on: RunnerView, ip: InodeView | None, cluster: ClusterView, nradix: int, flags: int, result: int, OLD: Old
) -> bool:
    """On success, each was resized with the caller's inode and flags."""
    return result != 0 or have_taken(writable_members(on, cluster), "resize", (ip, nradix, flags), OLD)


def each_writable_member_is_modified(on: RunnerView, cluster: ClusterView, flags: int, result: int, OLD: Old) -> bool:
    """On success, each was modified with the caller's flags."""
    return result != 0 or have_taken(writable_members(on, cluster), "modify", (flags,), OLD)


def success_leaves_the_focus_ready_for_editing(cluster: ClusterView, flags: int, result: int) -> bool:
    """The focus is MODIFIED, and its data is loaded unless that is optional (C52)."""
    if result != 0 or rules.the_focus_can_be_written(cluster):
        return True
    return flags & Modify.OPTDATA != 0 and rules.the_focus_is_modified(cluster)


# ---- modify_ip


def a_result_is_ready_for_editing(cluster: ClusterView, flags: int, result: ChainView | None) -> bool:
    """The cluster can be written, as after a successful modify."""
    if result is None:
        return True
    return rules.can_be_written(cluster) and success_leaves_the_focus_ready_for_editing(cluster, flags, 0)


def there_is_a_result_exactly_if_the_cluster_is_modified(
    on: RunnerView, cluster: ClusterView, flags: int, result: ChainView | None, OLD: Old
) -> bool:
    """The result is None only if the write has lost its access."""
    if not cluster.flags & granted_access(OLD):
        return result is None
    return result is not None and each_writable_member_is_modified(on, cluster, flags, 0, OLD)


def inode_flags(ip: InodeView | None) -> int:
    """Return the inode's flags."""
    return 0 if ip is None else ip.flags


def success_marks_the_inode(ip: InodeView, result: ChainView | None, OLD: Old) -> bool:
    """It gains MODIFIED, and keeps its other flags. A failure may mark it too, as the original does (L659)."""
    return bool(ip.flags == OLD.inode_flags | InodeFlag.MODIFIED or (result is None and ip.flags == OLD.inode_flags))


def success_repoints_the_inode_and_dirties_its_vnode(
    ip: InodeView, cluster: ClusterView, result: ChainView | None, OLD: Old
) -> bool:
    """The calls may come in any order. A failure may dirty the vnode too, but must not repoint the inode."""
    made = set(OLD.entry.calls("inode_repoint", "vsetisdirty"))
    dirtied = {Call("vsetisdirty", ip)} if ip.vp else set()
    return made <= dirtied if result is None else made == {Call("inode_repoint", ip, (cluster,)), *dirtied}


# ---- modsync


def blocks(cluster: ClusterView) -> dict[ChainView, bytes]:
    """Return the data of the focus, even a late one, and of each member that has any."""
    chains = [rules.focus_of(cluster), *rules.chains_of(cluster)]
    return {chain: bytes(chain.data) for chain in chains if chain is not None and chain.data is not None}


def _can_take_the_edit(chain: ChainView, focus: ChainView | None) -> bool:
    is_alike = focus is not None and (chain.bref.type, chain.bytes) == (focus.bref.type, focus.bytes)
    return is_alike and chain.data is not None and chain.flags & ChainFlag.MODIFIED != 0


def editable_members(on: RunnerView, cluster: ClusterView) -> dict[int, ChainView]:
    """Return the writable members that are MODIFIED and loaded, with the type and size of the focus."""
    members = writable_members(on, cluster)
    return {slot: chain for slot, chain in members.items() if _can_take_the_edit(chain, cluster.focus)}


def _synchronized_inode(edited: bytes, own: bytes) -> bytearray:
    """Return a member's inode after modsync, given the inode of the focus and its own."""
    expected = bytearray(edited)
    if not edited[OP_FLAGS] & OpFlag.DIRECTDATA:
        expected[BLOCK_TABLE.start :] = own[BLOCK_TABLE.start :]
        if own[OP_FLAGS] & OpFlag.DIRECTDATA:  # embedded data is no block table
            expected[BLOCK_TABLE] = bytes(len(own[BLOCK_TABLE]))
    if edited[OP_FLAGS] & OpFlag.PFSROOT:
        for field in (PFS_SUBTYPE, PFS_TYPE, PFS_CLID, PFS_FSID):
            expected[field] = own[field]
    return expected


def each_writable_member_has_the_edit_but_its_own_block_table_and_identity(
    on: RunnerView, cluster: ClusterView, result: int, OLD: Old
) -> bool:
    """On success, all other bytes are those of the focus at the start. So the focus itself is unchanged."""
    focus = OLD.entry.before[cluster].focus
    return result != 0 or all(has_the_edit(chain, focus, OLD) for chain in writable_members(on, cluster).values())


def has_the_edit(chain: ChainView, focus: ChainView | None, old: Old) -> bool:
    """Return whether a member has the data that modsync must give it."""
    if chain.data is None or not _can_take_the_edit(chain, focus):
        return False
    expected = old.blocks[focus]
    if chain.bref.type == BrefType.INODE:  # the earlier block of a member that was late is unknown
        expected = _synchronized_inode(expected, old.blocks.get(chain, chain.data))
    return bool(chain.data[: chain.bytes] == expected[: chain.bytes])
