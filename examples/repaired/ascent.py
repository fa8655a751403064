"""Go up the tree without a deadlock. Every client locks a parent on all nodes before it locks a child on any."""

from collections.abc import Hashable

from locking import carry_references, copy, remove_members
from structures import Below, Chain, Cluster
from vote import identity_of, owner_of, refuse, resolve, usable, winners

from hammer2_spec.vocabulary import CLUSTER_RDOK, BrefFlag, BrefType, ClusterFlag, Lookup, Resolve


def shared_mode(flags: int) -> int:
    """Translate the flag of a shared search to that of a shared lock."""
    return Resolve.SHARED if flags & Lookup.SHARED else 0


def must_ascend(cparent: Cluster, key_beg: int, key_end: int) -> bool:
    """Return whether an earlier search has left a slot at an indirect block that does not cover these keys."""
    if cparent.error:
        return False
    for chain in cparent.members().values():
        last_key = chain.bref.key + 2**chain.bref.keybits - 1
        if chain.bref.type == BrefType.INDIRECT and (key_beg < chain.bref.key or key_end > last_key):
            return True
    return False


def restart_at_the_directory(below: Below, cparent: Cluster, element: Cluster | None, flags: int) -> None:
    """F43: the chain layer would ascend on one node while the others stay locked, so ascend on all nodes first.

    ``element`` is the present element of a scan. It is below the directory, so it must be unlocked meanwhile.
    """
    asked = usable(cparent, CLUSTER_RDOK)
    children: list[Chain] = []
    if element is not None:
        asked = [slot for slot in asked if slot in element.members()]
        if not flags & Lookup.NOLOCK:
            children = list(element.members().values())

    for child in children:
        below.chain_ref(child)
        below.chain_unlock(child)
    for slot, block in cparent.members().items():
        directory = owner_of(block)
        cparent.array[slot].chain = directory
        below.chain_ref(directory)
        below.chain_unlock(block)
        carry_references(below, cparent, slot, block)

    for directory in cparent.members().values():
        below.chain_lock(directory, Resolve.ALWAYS | Resolve.NOREF | shared_mode(flags))
    for child in children:
        below.chain_lock(child, Resolve.NEVER | Resolve.NOREF | shared_mode(flags))

    unreadable = [slot for slot in asked if cparent.member(slot).error]
    remove_members(below, cparent, unreadable)
    resolve(cparent, preferred=cparent.focus)


def parent(below: Below, cluster: Cluster) -> Cluster:
    """Return the parent of a locked cluster. Both end up locked exclusively, and either may have an error."""
    cparent = copy(below, cluster)  # its references keep the children alive while they are unlocked
    cparent.flags |= ClusterFlag.LOCKED
    cparent.ddflag = 0
    parents = {}
    for slot, child in cluster.members().items():  # F39: unlock all children before locking any parent
        parents[slot] = unlock_child(below, child)
    for slot, child in cluster.members().items():
        cparent.array[slot].chain = lock_parent_and_child(below, parents[slot], child)
        below.chain_drop(child)

    is_agreed = vote_on_the_directory(below, cparent, cluster)
    for chain in cparent.members().values():
        if chain.pmp is not cluster.pmp:
            cparent.pmp = None  # F40: above the root of a PFS are super-roots, whose tids are unrelated
    resolve(cparent, preferred=cluster.focus)
    if not is_agreed and not cparent.error:
        refuse(cparent)
    resolve(cluster, preferred=cluster.focus)  # F29: a child may have failed when it was locked again
    return cparent


def unlock_child(below: Below, child: Chain) -> Chain | None:
    """Unlock a chain, and return its parent with a reference. A chain without a parent stays locked."""
    above = child.parent
    if above is not None:
        below.chain_ref(above)
        below.chain_unlock(child)
    return above


def lock_parent_and_child(below: Below, above: Chain | None, child: Chain) -> Chain | None:
    """Lock both after ``unlock_child``, and return the parent. Try again if another client has moved the child."""
    while above is not None:
        below.chain_lock(above, Resolve.ALWAYS)
        below.chain_lock(child, Resolve.ALWAYS)
        below.chain_drop(above)
        if child.parent is above:
            break
        below.chain_unlock(above)
        above = unlock_child(below, child)
    return above


def vote_on_the_directory(below: Below, cparent: Cluster, cluster: Cluster) -> bool:
    """F38: remove the nodes that have the child in another directory. Return whether any directory has won."""
    answers: dict[int, Hashable] = {}
    for slot, chain in cparent.members().items():
        if chain.error:
            continue
        directory = owner_of(chain)
        if directory.bref.bflags & BrefFlag.PFSROOT:
            answers[slot] = "the root"  # its key differs between nodes
        else:
            answers[slot] = identity_of(directory)
    agreeing = winners(cluster, answers)
    if not agreeing:
        return False
    for slot in answers:
        if slot not in agreeing:
            remove_members(below, cparent, [slot])
            remove_members(below, cluster, [slot])
    return True
