"""What the operations require and ensure. The decorators of each operation name these sentences.

icontract checks them at each call, z3 proves them wherever the theorem reaches, and CrossHair confirms others.
A ``snapshot`` keeps a value from before the call, which a sentence reads as ``OLD``. You need not translate this file.

They describe clusters and marks, and never a chain's counts, which other threads change too. Those follow from one
rule: each reference to a cluster holds one on each member, and a locked cluster holds each member's lock.
Any node may disconnect during a call, so no sentence says that a node stays unmarked.
"""

from dataclasses import replace
from typing import Any, NamedTuple

from hammer2_plain.structures import (
    BLOCK_TABLE,
    ERROR_NO_ROOM,
    METADATA,
    OP_FLAGS,
    PFS_CLID,
    PFS_FSID,
    PFS_SUBTYPE,
    PFS_TYPE,
    Blockref,
    Chain,
    Cluster,
    Inode,
    Iocb,
    error_of,
    role_of,
    slots_of,
)
from hammer2_plain.theorems import MASTER, SOFT_MASTER, SUPROOT, groups_of, is_current
from hammer2_spec.vocabulary import (
    CLUSTER_RDOK,
    CLUSTER_WROK,
    OFF_MASK_RADIX,
    BrefType,
    ChainFlag,
    ClusterFlag,
    InodeFlag,
    Lookup,
    OpFlag,
    Resolve,
)

Old = Any
Found = tuple[Cluster | None, int]
Created = tuple[int, Cluster | None]


# Snapshots


class Held(NamedTuple):
    """What a cluster holds."""

    refs: int
    is_locked: bool
    chains: tuple[Chain | None, ...]


def chains_of(cluster: Cluster) -> tuple[Chain | None, ...]:
    """Return the member of each slot of the PFS."""
    return tuple(item.chain for item in cluster.array)


def the_cluster(cluster: Cluster) -> Held:
    """Keep ``OLD.cluster``."""
    return Held(cluster.refs, is_locked(cluster), chains_of(cluster))


def the_parent(cparent: Cluster | None) -> Held | None:
    """Keep ``OLD.cparent``."""
    return None if cparent is None else the_cluster(cparent)


def chain_flags(cluster: Cluster) -> dict[int, int]:
    """Return the flags of each member."""
    return {slot: chain.flags for slot, chain in cluster.members().items()}


def blockrefs(cluster: Cluster) -> dict[int, Blockref]:
    """Return a copy of each member's blockref."""
    return {slot: replace(chain.bref) for slot, chain in cluster.members().items()}


def sizes(cluster: Cluster) -> list[int | None]:
    """Return the size of the member of each slot."""
    return [None if chain is None else chain.bytes for chain in chains_of(cluster)]


def parents(cluster: Cluster) -> list[Chain | None]:
    """Return the block table that has the member of each slot."""
    return [None if chain is None else chain.parent for chain in chains_of(cluster)]


def the_edit(cluster: Cluster) -> bytes | None:
    """Return what the caller has written into the focus."""
    return shared_data(cluster.member(cluster.focus))


# Definitions


def is_locked(cluster: Cluster) -> bool:
    """Return whether the cluster has the flag of a lock."""
    return (cluster.flags & ClusterFlag.LOCKED) != 0


def without_an_error(cluster: Cluster) -> set[int]:
    """Return the members that have no error and no mark."""
    return {slot for slot in slots_of(cluster) if not error_of(cluster, slot)}


def has_a_sound_focus(cluster: Cluster) -> bool:
    """Return whether the focus has no error and no mark, and has the tid of a majority if it is a master."""
    focus = cluster.focus
    if focus is None or cluster.error or error_of(cluster, focus):
        return False
    return role_of(cluster, focus) != MASTER or is_current(cluster, focus)


def is_writable(cluster: Cluster) -> bool:
    """Return whether the focus is sound, and the cluster has the write access of its role."""
    if cluster.focus is None or not has_a_sound_focus(cluster):
        return False
    role = role_of(cluster, cluster.focus)
    access = ClusterFlag.WRSOFT if role == SOFT_MASTER else ClusterFlag.WRHARD
    return role in (MASTER, SOFT_MASTER, SUPROOT) and cluster.flags & access != 0


def is_released(cluster: Cluster) -> bool:
    """Return whether a cluster has no lock, no focus and no access."""
    return not is_locked(cluster) and cluster.focus is None and not cluster.flags & (CLUSTER_RDOK | CLUSTER_WROK)


def in_step(cluster: Cluster) -> list[int]:
    """Return the unmarked nodes that share the focus's content, even if the cluster lacks them.

    A super-root shares its content with nobody.
    """
    role = None if cluster.focus is None else role_of(cluster, cluster.focus)
    if cluster.pmp is None or role not in (MASTER, SOFT_MASTER):
        return []
    hard, soft = groups_of(cluster.pmp)
    return sorted(hard if role == MASTER else soft)


def copies(cluster: Cluster) -> list[Chain | None]:
    """Return the member of each of those nodes."""
    return [cluster.array[slot].chain for slot in in_step(cluster)]


def is_prepared(cluster: Cluster) -> bool:
    """Return whether each of those nodes has a modified member without an error."""
    return all(chain is not None and not chain.error and chain.flags & ChainFlag.MODIFIED for chain in copies(cluster))


def is_attached(cparent: Cluster, cluster: Cluster, key: int | None) -> bool:
    """Return whether each of those nodes has the element in this parent, and at this key if one is given."""
    for slot in in_step(cluster):
        chain = cluster.array[slot].chain
        if chain is None or chain.parent is None or chain.parent is not cparent.array[slot].chain:
            return False
        if key is not None and chain.bref.key != key:
            return False
    return True


def shared_data(chain: Chain) -> bytes | None:
    """Return the data that is equal on all nodes. A block table is not, nor are the role and the ids in a root."""
    if chain.data is None:
        return None
    data = bytes(chain.data)
    if chain.bref.type != BrefType.INODE:
        return data[: chain.bytes]
    shared = data[:PFS_SUBTYPE] + data[PFS_SUBTYPE + 1 : PFS_TYPE] + data[PFS_TYPE + 1 : PFS_CLID.start]
    shared += data[PFS_FSID.stop : METADATA.stop]
    return shared + data[BLOCK_TABLE] if data[OP_FLAGS] & OpFlag.DIRECTDATA else shared


# The preconditions


def the_cluster_is_referenced(cluster: Cluster) -> bool:
    """The caller holds a reference."""
    return cluster.refs > 0


def the_cluster_is_locked(cluster: Cluster) -> bool:
    """The caller holds the lock and its reference. A write needs an exclusive lock, which no cluster records."""
    return is_locked(cluster) and cluster.refs > 0


def the_lock_keeps_its_reference(cluster: Cluster) -> bool:
    """Only ``unlock`` may release the last reference to a locked cluster."""
    return cluster.refs > (1 if is_locked(cluster) else 0)


def the_cluster_is_not_locked(cluster: Cluster) -> bool:
    """A cluster is locked only once. Another thread locks a copy."""
    return not is_locked(cluster)


def the_parent_is_referenced(cparent: Cluster) -> bool:
    """The caller holds a reference, and may hold the lock."""
    return cparent.refs > 0


def the_parent_is_locked(cparent: Cluster | None) -> bool:
    """The caller holds the lock of the parent, if it passes one."""
    return cparent is None or the_cluster_is_locked(cparent)


def both_directories_are_locked(source: Cluster, target: Cluster) -> bool:
    """The caller holds both locks, in a cluster for each, even if they are the same directory."""
    return the_cluster_is_locked(source) and the_cluster_is_locked(target) and source is not target


def there_is_a_focus(cluster: Cluster) -> bool:
    """A vote has chosen a member."""
    return cluster.focus is not None and cluster.array[cluster.focus].chain is not None


def the_focus_is_modified(cluster: Cluster) -> bool:
    """The flag lasts until the next flush, so the caller must also check the result of its own ``modify``."""
    return there_is_a_focus(cluster) and cluster.member(cluster.focus).flags & ChainFlag.MODIFIED != 0


# Locks and references


def the_cluster_holds_the_same(cluster: Cluster, OLD: Old) -> bool:
    """The members, the references and the lock are as before."""
    return bool(the_cluster(cluster) == OLD.cluster)


def the_cluster_keeps_its_lock_and_references(cluster: Cluster, OLD: Old) -> bool:
    """That holds after an error too, so the caller must still unlock it. Members may have left."""
    return bool(cluster.refs == OLD.cluster.refs and is_locked(cluster) == OLD.cluster.is_locked)


def the_parent_keeps_its_lock_and_references(cparent: Cluster | None, OLD: Old) -> bool:
    """That holds after an error too. Members may have left, or moved to another block of the directory."""
    return cparent is None or bool(cparent.refs == OLD.cparent.refs and is_locked(cparent) == OLD.cparent.is_locked)


def it_adds_one_reference(cluster: Cluster, OLD: Old) -> bool:
    """The members and the lock stay."""
    return bool(the_cluster(cluster) == OLD.cluster._replace(refs=OLD.cluster.refs + 1))


def it_releases_one_reference(cluster: Cluster, OLD: Old) -> bool:
    """The members stay. With its last reference, the cluster is freed."""
    return bool(cluster.refs == OLD.cluster.refs - 1 and the_cluster(cluster).chains == OLD.cluster.chains)


def it_leaves_no_lock_focus_or_access(cluster: Cluster) -> bool:
    """Nothing may be read until the next lock."""
    return is_released(cluster)


def it_unlocks_the_parent(cparent: Cluster | None, OLD: Old) -> bool:
    """It also releases one reference."""
    return cparent is None or bool(is_released(cparent) and cparent.refs == OLD.cparent.refs - 1)


def success_gives_the_lock_and_a_sound_focus(cluster: Cluster, how: int, result: int, OLD: Old) -> bool:
    """The members stay. It adds a reference, unless the lock takes over that of the caller."""
    refs = OLD.cluster.refs + (0 if how & Resolve.NOREF else 1)
    return result != 0 or (the_cluster(cluster) == Held(refs, True, OLD.cluster.chains) and has_a_sound_focus(cluster))


def a_failed_lock_holds_nothing(cluster: Cluster, result: int, OLD: Old) -> bool:
    """The cluster has the error, and the caller has the references that it had."""
    return result == 0 or (is_released(cluster) and cluster.error == result and the_cluster(cluster) == OLD.cluster)


def the_result_is_an_unlocked_copy(cluster: Cluster, result: Cluster) -> bool:
    """It is a new cluster of the same PFS and members, with one reference."""
    is_alike = result.pmp is cluster.pmp and result.ddflag == cluster.ddflag and chains_of(result) == chains_of(cluster)
    return result is not cluster and is_alike and result.refs == 1 and is_released(result)


def the_result_holds_the_lock_of_this_chain(chain: Chain, result: Cluster) -> bool:
    """It has one reference, and the chain is its only member and its focus.

    The chain gets slot 0, with that node's role and mark. So write only a super-root or a sole node through it.
    """
    is_alike = result.pmp is chain.pmp and result.ddflag == (1 if chain.bref.type == BrefType.INODE else 0)
    return is_alike and result.members() == {0: chain} and result.focus == 0 and result.refs == 1 and is_locked(result)


def only_a_chain_without_an_error_gives_access(chain: Chain, result: Cluster) -> bool:
    """Otherwise the cluster has an error too."""
    if chain.error or result.error:
        return result.error != 0 and not result.flags & (CLUSTER_RDOK | CLUSTER_WROK)
    return result.flags & CLUSTER_RDOK != 0 and result.flags & CLUSTER_WROK != 0


# The accessors


def the_result_is_the_type_of_the_focus(cluster: Cluster, result: int) -> bool:
    """No other member counts."""
    return result == cluster.member(cluster.focus).bref.type


def the_result_says_whether_the_focus_is_modified(cluster: Cluster, result: int) -> bool:
    """It is 1 or 0."""
    return result == (1 if the_focus_is_modified(cluster) else 0)


def the_result_is_a_copy_without_the_offset(cluster: Cluster, result: Blockref) -> bool:
    """The radix in the low bits of the offset stays, and so do all other fields of the focus's blockref."""
    own = cluster.member(cluster.focus).bref
    has_only_the_radix = result.data_off == own.data_off % (OFF_MASK_RADIX + 1)
    return result is not own and has_only_the_radix and replace(result, data_off=own.data_off) == own


def the_result_is_the_data_of_the_focus(cluster: Cluster, result: bytearray | None) -> bool:
    """It is no copy, so it is valid only under the lock."""
    return result is cluster.member(cluster.focus).data


def the_result_says_whether_a_size_differs(cluster: Cluster, bytes: int, result: int) -> bool:
    """It is 1 or 0. Only members without an error count, and a size has 32 bits."""
    differs = any(cluster.member(slot).bytes != bytes % 2**32 for slot in without_an_error(cluster))
    return result == (1 if differs else 0)


def the_result_says_whether_a_member_is_unlinked(cluster: Cluster, result: int) -> bool:
    """It is that flag or 0. Only members without an error count."""
    is_unlinked = any(cluster.member(slot).flags & ChainFlag.UNLINKED for slot in without_an_error(cluster))
    return result == (ChainFlag.UNLINKED if is_unlinked else 0)


def only_members_without_an_error_get_the_flags(cluster: Cluster, flags: int, OLD: Old) -> bool:
    """No other flag changes."""
    return chain_flags(cluster) == {slot: old | flags if slot in OLD.sound else old for slot, old in OLD.flags.items()}


def only_members_without_an_error_lose_the_flags(cluster: Cluster, flags: int, OLD: Old) -> bool:
    """No other flag changes."""
    return chain_flags(cluster) == {slot: old & ~flags if slot in OLD.sound else old for slot, old in OLD.flags.items()}


def a_writable_focus_gets_the_algorithm(cluster: Cluster, check_algo: int) -> bool:
    """It is the upper half of the methods byte."""
    if not is_writable(cluster):
        return True
    return cluster.member(cluster.focus).bref.methods & 0xF0 == (check_algo & 0x0F) << 4


def the_compression_and_the_failed_members_stay(cluster: Cluster, OLD: Old) -> bool:
    """The compression is the lower half. Without write access, nothing changes."""
    for slot, chain in cluster.members().items():
        kept = 0x0F if cluster.flags & CLUSTER_WROK and not error_of(cluster, slot) else 0xFF
        if chain.bref.methods & kept != OLD.brefs[slot].methods & kept:
            return False
    return True


def only_members_without_an_error_are_read(result: Iocb, OLD: Old) -> bool:
    """That holds for the first read, and for those that follow a failed one."""
    is_sound = result.lbase in OLD.sound and result.chain is OLD.cluster.chains[result.lbase]
    return (result.chain is None or is_sound) and all(slot in OLD.sound for slot in result.untried)


def a_load_without_a_member_has_an_error(cluster: Cluster, ptr: object, result: Iocb) -> bool:
    """Either way, the control block has the cluster and the caller's pointer."""
    return (result.chain is not None or result.error != 0) and result.cluster is cluster and result.ptr is ptr


# The searches


def success_gives_a_locked_copy_with_a_sound_focus(cparent: Cluster, result: Cluster | None) -> bool:
    """It has the same PFS and members, and one reference. After a failure, the original has the error."""
    if result is None:
        return cparent.error != 0
    is_copy = result is not cparent and result.pmp is cparent.pmp and chains_of(result) == chains_of(cparent)
    return is_copy and result.refs == 1 and is_locked(result) and has_a_sound_focus(result)


def the_element_has_one_reference_and_is_locked_unless_nolock(flags: int, result: Found) -> bool:
    """The caller must release it even if it has an error."""
    found = result[0]
    return found is None or (found.refs == 1 and is_locked(found) == (not flags & Lookup.NOLOCK))


def the_members_are_one_element_from_readable_nodes(cparent: Cluster, result: Found) -> bool:
    """They have one type, key and size. A node that is outvoted, or cannot read the directory, gives no member."""
    found = result[0]
    if found is None:
        return True
    chains = [*found.members().values()]
    answers = [(chain.bref.type, chain.bref.key, chain.bref.keybits, chain.bytes) for chain in chains]
    is_agreed = bool(answers) and all(answer == answers[0] for answer in answers)
    return is_agreed and all(slot in slots_of(cparent) and not cparent.member(slot).error for slot in slots_of(found))


def the_scan_keeps_the_cluster_or_releases_it(cluster: Cluster, result: Found, OLD: Old) -> bool:
    """If it returns no element, the cluster has lost its members, its lock and one reference.

    An element that is returned keeps those even if it has an error, so the caller must release it.
    """
    if result[0] is None:
        return bool(cluster.refs == OLD.cluster.refs - 1 and not is_locked(cluster) and not slots_of(cluster))
    return result[0] is cluster and the_cluster_keeps_its_lock_and_references(cluster, OLD)


def the_result_is_locked_and_has_the_parents(cluster: Cluster, result: Cluster) -> bool:
    """It has one reference, which the caller must release even after an error."""
    for slot, chain in result.members().items():
        child = cluster.array[slot].chain
        if child is None or child.parent is not chain:
            return False
    return result.refs == 1 and is_locked(result)


def both_have_an_error_or_a_sound_focus(cluster: Cluster, result: Cluster) -> bool:
    """The child is locked again, so it may have failed too."""
    return all(each.error != 0 or has_a_sound_focus(each) for each in (cluster, result))


# The writes


def success_leaves_a_sound_and_writable_focus(cluster: Cluster, result: int) -> bool:
    """So a majority of the masters is left, or a member that needs none."""
    return result != 0 or is_writable(cluster)


def after_success_each_node_is_modified_or_marked(cluster: Cluster, result: int) -> bool:
    """So is a slave, and a node that the cluster lacks. The focus is modified."""
    return result != 0 or (the_focus_is_modified(cluster) and is_prepared(cluster))


def the_inode_is_modified_even_after_an_error(ip: Inode) -> bool:
    """Some nodes may have a new block by then."""
    return ip.flags & InodeFlag.MODIFIED != 0


def success_gives_the_data_to_edit(cluster: Cluster, result: bytearray | None) -> bool:
    """It is that of a sound focus, and each other node is modified or marked."""
    if result is None:
        return True
    return has_a_sound_focus(cluster) and result is cluster.member(cluster.focus).data and is_prepared(cluster)


def after_success_each_node_has_the_edit_or_is_marked(cluster: Cluster, result: int, OLD: Old) -> bool:
    """After an error, the edit stands on the unmarked nodes that have it."""
    return result != 0 or all(chain is not None and shared_data(chain) == OLD.edit for chain in copies(cluster))


def after_success_each_node_has_the_size_or_is_marked(cluster: Cluster, nradix: int, result: int) -> bool:
    """The size is 2 ** nradix bytes."""
    return result != 0 or all(chain is not None and chain.bytes == 1 << nradix for chain in copies(cluster))


def without_room_no_size_changes(cluster: Cluster, result: int, OLD: Old) -> bool:
    """No member leaves either."""
    return result != ERROR_NO_ROOM or bool(sizes(cluster) == OLD.sizes)


def after_success_each_node_has_the_new_element_or_is_marked(cparent: Cluster, key: int, result: Created) -> bool:
    """The element is locked, and has a sound focus."""
    error, element = result
    if error:
        return True
    return (
        element is not None and is_locked(element) and has_a_sound_focus(element) and is_attached(cparent, element, key)
    )


def a_refused_creation_is_undone(supplied: Cluster | None, result: Created) -> bool:
    """A new element is released. A supplied one is returned, and is detached wherever it has no error and no mark."""
    error, element = result
    if not error:
        return supplied is None or element is supplied
    if supplied is None:
        return element is None
    return element is supplied and all(each is None or each.error or each.parent is None for each in copies(supplied))


def after_success_each_node_has_the_name_or_is_marked(
    cparent: Cluster, cluster: Cluster, bref: Blockref | None, result: int
) -> bool:
    """After an error, the name stands if any master took it."""
    return result != 0 or is_attached(cparent, cluster, None if bref is None else bref.key)


def after_success_each_node_has_detached_it_or_is_marked(cluster: Cluster, result: int) -> bool:
    """After an error, the deletion stands if any master took it."""
    return result != 0 or all(chain is not None and chain.parent is None for chain in copies(cluster))


def without_room_it_stays_where_it_is(cluster: Cluster, result: int, OLD: Old) -> bool:
    """No member leaves either."""
    return result != ERROR_NO_ROOM or bool(parents(cluster) == OLD.parents)


def after_success_each_node_has_the_new_name_or_is_marked(
    target: Cluster, cluster: Cluster, bref: Blockref, result: int
) -> bool:
    """The old name is gone."""
    return result != 0 or is_attached(target, cluster, bref.key)


def after_an_error_each_member_has_the_old_name_or_is_marked(cluster: Cluster, result: int, OLD: Old) -> bool:
    """A super-root that cannot undo the move has an error instead."""
    if result == 0 or cluster.pmp is None:
        return True
    for slot, chain in cluster.members().items():
        is_back = chain.bref.key == OLD.brefs[slot].key and (chain.parent is None) == (OLD.parents[slot] is None)
        if not is_back and slot not in cluster.pmp.behind:
            return False
    return True


def the_source_is_not_written(cluster: Cluster, OLD: Old) -> bool:
    """Its members keep their blockrefs, so a node without a snapshot needs no mark. It only leaves the cluster."""
    return all(chain.bref == OLD.brefs[slot] for slot, chain in cluster.members().items())
