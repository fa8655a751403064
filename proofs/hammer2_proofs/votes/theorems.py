"""The theorems that tie the votes to the specification. They call nothing in the port, so no edit there weakens them.

Like a contract, each takes the arguments that it names. ``result`` is the value of the call. For a procedure, it is
the arguments after the call, and ``chains_after`` is ``chains`` then.
A theorem returns a bool, or the value that it found and the value that must equal it.
"""

from collections.abc import Callable, Hashable
from typing import Any, NamedTuple

from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import (
    CHAIN_DAMAGED,
    CLUSTER_RDOK,
    CLUSTER_WROK,
    MAXCLUSTER,
    BrefType,
    Error,
    PfsType,
)
from hammer2_spec.vote.configuration import Slot, Verdict
from hammer2_spec.vote.resolve import resolve

Equal = tuple[object, object]
GROUPS = ((PfsType.MASTER, PfsType.SLAVE), (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE))


class Vote(NamedTuple):
    """The fields that a verdict has, and that a vote stores in a cluster."""

    focus: int | None
    error: int
    flags: int


# ---- A cluster of the port, as the specification sees it


def owner(chain: Any) -> Any:
    """Return the first chain from this one upwards that is no indirect block, or else the last one."""
    if chain.bref.type != BrefType.INDIRECT or chain.parent is None:
        return chain
    return owner(chain.parent)


def as_slot(cluster: Any, k: int) -> Slot:
    """A member has the tid of its owner. A mark or a damaged owner counts as the error INCOMPLETE."""
    role: int = PfsType.SUPROOT
    if cluster.pmp is not None:
        role = cluster.pmp.types[k] if k < len(cluster.pmp.types) else PfsType.NONE
    chain = cluster.array[k].chain if k < cluster.nchains else None
    if chain is None:
        return Slot(False, role, 0, Error.INCOMPLETE)
    is_marked = cluster.pmp is not None and k in cluster.pmp.behind
    is_unfit = is_marked or bool(owner(chain).flags & CHAIN_DAMAGED)
    error = Error.INCOMPLETE if is_unfit and not chain.error else chain.error
    return Slot(True, role, owner(chain).bref.mirror_tid, error)


def as_view(cluster: Any) -> tuple[tuple[Slot, ...], int | None]:
    """Return the slots and the stored number of masters."""
    slots = tuple(as_slot(cluster, k) for k in range(MAXCLUSTER))
    return slots, None if cluster.pmp is None else cluster.pmp.nmasters


def specified(cluster: Any) -> Verdict:
    """Return the verdict of the specification, which has the 35 properties. The previous focus plays no part in it."""
    slots, nmasters = as_view(cluster)
    return resolve(slots, nmasters, None, cluster.flags, REPAIRED)


def vote_in(holder: Any) -> Vote:
    """Return the focus, error and flags of a verdict or a cluster."""
    return Vote(holder.focus, holder.error, holder.flags)


# ---- The valid calls. They are the only hypotheses, beside the ranges of C's types.


def is_any_call() -> bool:
    """Most functions have no precondition."""
    return True


def has_slot(cluster: Any, slot: int | None) -> bool:
    """Return whether the lists of a cluster have an entry for a slot, if that is one."""
    return slot is None or (slot < len(cluster.array) and (cluster.pmp is None or slot < len(cluster.pmp.types)))


def is_valid_cluster(cluster: Any) -> bool:
    """Each member and the focus have a slot."""
    return has_slot(cluster, cluster.nchains - 1) and has_slot(cluster, cluster.focus)


def is_valid_vote(cluster: Any, preferred: int | None) -> bool:
    """So has the preferred member."""
    return is_valid_cluster(cluster) and has_slot(cluster, preferred)


def is_valid_search(cluster: Any, voters: set[int], answers: Any) -> bool:
    """Each voter is in the cluster, and has an answer."""
    return is_valid_cluster(cluster) and all(slot < cluster.nchains and slot < len(answers) for slot in voters)


def is_valid_write(pfs: Any, took: set[int], touched: set[int]) -> bool:
    """The write and the marks name only nodes of the PFS."""
    return all(slot < len(pfs.types) for slot in took | touched | pfs.behind)


def is_valid_damage(cluster: Any, slot: int) -> bool:
    """The slot has a role."""
    return is_valid_cluster(cluster) and (cluster.pmp is None or slot < len(cluster.pmp.types))


# ---- structures.py


def the_owner_is_found(child: Any, result: Any) -> Equal:
    """The owner is the first chain upwards that is no indirect block."""
    return result, owner(child)


# ---- vote.py


def the_verdict_equals_the_specification(cluster: Any, result: Any) -> Equal:
    """Without a preferred slot, the focus, error and flags are those of the specified resolve with all repairs."""
    return vote_in(result), vote_in(specified(cluster))


def a_refusal_ends_the_access(cluster: Any, result: Any) -> Equal:
    """The focus stays, the error is INCOMPLETE, and the other flags are those of a vote without its access."""
    flags = specified(cluster).flags & ~(CLUSTER_RDOK | CLUSTER_WROK)
    return vote_in(result[0]), Vote(cluster.focus, Error.INCOMPLETE, flags)


def answers_tell_elements_apart(function: Callable[[Any], Hashable], chain: Any, other: Any, result: Hashable) -> bool:
    """Two chains give the same answer if and only if their type, keys and size are equal. Only no chain gives None."""
    if chain is None or other is None:
        return (result is None) == (chain is None)
    has_its_keys = chain.bref.key == other.bref.key and chain.bref.keybits == other.bref.keybits
    is_alike: bool = has_its_keys and chain.bref.type == other.bref.type and chain.bytes == other.bytes
    return (result == function(other)) == is_alike


# ---- marks.py


def unmarked(pfs: Any, roles: tuple[int, ...]) -> set[int]:
    """Return the nodes of one group that have no mark."""
    return {k for k, role in enumerate(pfs.types) if role in roles and k not in pfs.behind}


def the_unmarked_nodes_stay_alike(
    pfs: Any, took: set[int], touched: set[int], old: Any, new: Any, result: set[int]
) -> bool:
    """For any old and new contents, the unmarked nodes of a group stay alike, and have a write that stands."""
    if any(new[k] != old[k] for k in range(len(old)) if k not in took | touched):
        return True  # no write changes a node without touching it
    if any(old[i] == old[j] and new[i] != new[j] for i in took for j in took):
        return True  # a whole write turns equal contents into equal contents
    for roles in GROUPS:
        before = unmarked(pfs, roles)
        after = before - result
        if all(old[i] == old[j] for i in before for j in before):
            if any(new[i] != new[j] for i in after for j in after) or (before & took and after - took):
                return False
    return True


def a_damaged_super_root_is_flagged(cluster: Any, slot: int, written: Any, result: Any) -> Equal:
    """After a failed write to a super-root, and only then, the owner's ``flags`` gain CHAIN_DAMAGED (0x40000000)."""
    is_damaged = bool(written.error) and as_slot(cluster, slot).type == PfsType.SUPROOT
    return owner(result[2]).flags, owner(written).flags | (CHAIN_DAMAGED if is_damaged else 0)


def no_other_chain_is_flagged(chains: Any, written: Any, chains_after: Any) -> Equal:
    """The flags of all other chains stay, even if the written one or its owner is a member."""
    expected = tuple(chains_after[k].flags if old is owner(written) else old.flags for k, old in enumerate(chains))
    return tuple(chain.flags for chain in chains_after), expected


# ---- writes.py


def copied_byte(edited: Any, own: Any, offset: int) -> Any:
    """The offsets and flags are those of hammer2_inode_data in hammer2_disk.h."""
    if offset >= 0x200:  # the block table, or with DIRECTDATA the content
        if edited[0x51] & 1:
            return edited[offset]
        return 0 if own[0x51] & 1 else own[offset]
    is_of_the_node = offset in (0x03, 0x87) or 0x90 <= offset < 0xB0  # its role, its subtype and its two ids
    return own[offset] if is_of_the_node and edited[0x51] & 2 else edited[offset]  # PFSROOT


def the_inode_is_copied(edited: Any, own: Any, result: Any) -> Equal:
    """A node keeps its block table, and in a root its role and ids. Embedded data never becomes a block table."""
    return tuple(result[1]), tuple(copied_byte(edited, own, offset) for offset in range(1024))
