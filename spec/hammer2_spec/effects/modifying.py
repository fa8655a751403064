"""The effects of resize, modify, modify_ip and modsync."""

from typing import Final, Protocol

from hammer2_spec import cluster_rules as rules
from hammer2_spec.breach import Breach, Holds, Stage, all_hold, chain_text, flags_text
from hammer2_spec.cluster_rules import ChainView, ClusterView, RunnerView
from hammer2_spec.effects.entry import Call, Old
from hammer2_spec.effects.writing import granted_access, have_taken, lacks_the_write, writable_members
from hammer2_spec.quorum_rules import are_enough
from hammer2_spec.vocabulary import BrefType, ChainFlag, InodeFlag, OpFlag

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


def each_writable_member_has_the_new_size(
    on: RunnerView, ip: InodeView | None, cluster: ClusterView, nradix: int, flags: int, result: int, OLD: Old
) -> Holds:
    """On success, each member that is still writable was resized with the caller's inode, radix and flags."""
    arguments = {"ip": ip, "nradix": nradix, "flags": flags}
    return result != 0 or have_taken(writable_members(on, cluster), "resize", arguments, OLD)


def each_writable_member_is_modified(
    on: RunnerView, cluster: ClusterView, flags: int, result: object, OLD: Old
) -> Holds:
    """On success, each member that is still writable was modified with the caller's flags."""
    if result != 0 and not cluster.flags & granted_access(OLD):  # modify_ip returns no error
        return True
    return have_taken(writable_members(on, cluster), "modify", {"flags": flags}, OLD)


# ---- modify_ip


def the_result_is_the_data_of_the_focus_exactly_on_success(
    cluster: ClusterView, result: ChainView | None, OLD: Old
) -> Holds:
    """It succeeds if and only if the cluster still has the WRHARD or WRSOFT that it had. Otherwise it returns NULL."""
    expected = cluster.focus if cluster.flags & granted_access(OLD) else None
    allowed = "the focus" if expected else "because the cluster has lost its write access, or had none"
    return result is expected or Breach(
        Stage.RESULT, "the owner of the returned data", chain_text(result), f"{chain_text(expected)}, {allowed}"
    )


def inode_flags(ip: InodeView | None) -> int:
    """Return the inode's flags."""
    return 0 if ip is None else ip.flags


def success_marks_the_inode(ip: InodeView, result: ChainView | None, OLD: Old) -> Holds:
    """It gains MODIFIED, and keeps its other flags. A failure may mark it too, as the original does (L659)."""
    marked = OLD.inode_flags | InodeFlag.MODIFIED
    if ip.flags == marked or (result is None and ip.flags == OLD.inode_flags):
        return True
    return Breach(Stage.RESULT, "ip.flags", flags_text(ip.flags, InodeFlag), flags_text(marked, InodeFlag))


def _is_called(call: Call, old: Old, *, is_required: bool, is_permitted: bool) -> Holds:
    """Require or permit a call, and no other one of its name."""
    own_calls = set(old.entry.calls(call.name))
    if own_calls - {call}:
        return Breach(Stage.RESULT, call.name, "called with other arguments", "called only with the caller's")
    if own_calls:
        return is_permitted or Breach(Stage.RESULT, call.name, "called", "left out")
    return not is_required or Breach(Stage.RESULT, call.name, "left out", "called")


def only_success_repoints_the_inode(ip: InodeView, cluster: ClusterView, result: ChainView | None, OLD: Old) -> Holds:
    """Success calls `inode_repoint` with the inode and the cluster, and a failure does not."""
    succeeds = result is not None
    return _is_called(Call("inode_repoint", ip, (cluster,)), OLD, is_required=succeeds, is_permitted=succeeds)


def success_dirties_the_vnode(ip: InodeView, result: ChainView | None, OLD: Old) -> Holds:
    """It calls `vsetisdirty` if and only if the inode has a vnode. A failure may do the same."""
    return _is_called(Call("vsetisdirty", ip), OLD, is_required=ip.vp and result is not None, is_permitted=ip.vp)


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


def members_without_data(on: RunnerView, cluster: ClusterView) -> dict[int, ChainView]:
    """Return the writable members whose new storage no edit can fill."""
    return {slot: chain for slot, chain in writable_members(on, cluster).items() if chain.data is None}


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


def has_the_edit(slot: int, chain: ChainView, focus: ChainView | None, old: Old) -> Holds:
    """Require the data that modsync must give a member."""
    if chain.data is None or not _can_take_the_edit(chain, focus):
        return lacks_the_write(slot)
    edited = expected = old.blocks[focus]
    if chain.bref.type == BrefType.INODE:  # the earlier block of a member that was late is unknown
        expected = _synchronized_inode(expected, old.blocks.get(chain, chain.data))
    if chain.data[: chain.bytes] == expected[: chain.bytes]:
        return True
    wrong = [
        offset for offset in range(chain.bytes) if chain.data[offset : offset + 1] != expected[offset : offset + 1]
    ]
    first = wrong[0]
    source = "as in the focus" if expected[first] == edited[first] else "which is not copied from the focus"
    found = f"{chain.data[first : first + 1].hex()}, the first of {len(wrong)} wrong bytes up to {wrong[-1]:#x}"
    return Breach(Stage.CALLS, f"byte {first:#x} of {chain_text(chain)}", found, f"{expected[first]:02x}, {source}")


def each_writable_member_has_the_edit_but_its_own_block_table_and_identity(
    on: RunnerView, cluster: ClusterView, result: int, OLD: Old
) -> Holds:
    """On success, each member that is still writable has all `bytes` of the focus, with two exceptions for inodes.

    Unless the focus has DIRECTDATA, a member keeps its bytes from 0x200 on, or gets zeros there if it had DIRECTDATA.
    If the focus has PFSROOT in `op_flags`, a member keeps `pfs_type`, `pfs_subtype`, `pfs_clid` and `pfs_fsid`.
    A member cannot take the edit if it lacks data or MODIFIED, or has another type or size. It leaves, or is marked.
    """
    focus = OLD.entry.before[cluster].focus
    members = writable_members(on, cluster).items()
    return result != 0 or all_hold(has_the_edit(slot, chain, focus, OLD) for slot, chain in members)


def every_member_that_can_take_the_edit_gets_it(on: RunnerView, cluster: ClusterView, OLD: Old) -> Holds:
    """The copies may be left out only if too few members can take them for the call to succeed."""
    focus = OLD.entry.before[cluster].focus
    is_hopeless = not are_enough(on, cluster, OLD.able)
    return is_hopeless or all_hold(has_the_edit(slot, chain, focus, OLD) for slot, chain in OLD.able.items())
