"""Search a directory: ask each trusted node, and let the nodes vote on the answers."""

from ascent import must_ascend, restart_at_the_directory, shared_mode
from locking import allocate_like, carry_references, drop, lock, remove_members, unlock
from structures import Below, Cluster
from vote import identity_of, refuse, resolve, usable, winners

from hammer2_spec.vocabulary import CLUSTER_RDOK, BrefType, ClusterFlag, Lookup, Resolve


def lookup_init(below: Below, cparent: Cluster, flags: int) -> Cluster | None:
    """Return a locked copy of a directory for searches to move around in. On failure, ``cparent`` has the error."""
    cluster = allocate_like(below, cparent)
    cluster.refs = 0  # the lock adds the only reference, so a failed lock frees the cluster
    for slot, chain in cparent.members().items():
        cluster.array[slot].chain = chain
    error = lock(below, cluster, Resolve.ALWAYS | shared_mode(flags))
    if error:
        cparent.error = error
        return None
    return cluster


def lookup_done(below: Below, cparent: Cluster | None) -> None:
    """Release the result of ``lookup_init``."""
    if cparent is not None:
        unlock(below, cparent)


def lookup(
    below: Below, cparent: Cluster, key_next: int, key_beg: int, key_end: int, flags: int
) -> tuple[Cluster | None, int]:
    """Return the first element in a range of keys, and the key at which a scan goes on.

    The element is None if the nodes agree that the range is empty, or if they do not agree at all. In the second case,
    ``cparent`` has an error. The element has an error of its own if no version of it can be trusted.
    """
    if must_ascend(cparent, key_beg, key_end):
        restart_at_the_directory(below, cparent, None, flags)
    cluster = allocate_like(below, cparent)
    if not flags & Lookup.NOLOCK:
        cluster.flags |= ClusterFlag.LOCKED
    next_keys = {}
    for slot in usable(cparent, CLUSTER_RDOK):  # F12: a node with an error or another version is not asked
        directory = cparent.member(slot)
        found, next_keys[slot] = below.chain_lookup(cparent.array[slot], key_next, key_beg, key_end, flags)
        cluster.array[slot].chain = found
        carry_references(below, cparent, slot, directory)
    return vote_on_the_element(below, cparent, cluster, next_keys)


def next(  # noqa: A001 - the original's name
    below: Below, cparent: Cluster, cluster: Cluster, key_next: int, key_beg: int, key_end: int, flags: int
) -> tuple[Cluster | None, int]:
    """Move ``cluster`` to the following element, or release it at the end. The result is as for ``lookup``."""
    following_key = min(chain.bref.key + 2**chain.bref.keybits for chain in cluster.members().values())
    if must_ascend(cparent, following_key, key_end):
        restart_at_the_directory(below, cparent, cluster, flags)
    readable = usable(cparent, CLUSTER_RDOK)  # F16: the parent keeps its focus
    next_keys = {}
    for slot, element in cluster.members().items():  # F35: also the slots that the parent lacks
        if slot not in readable:
            remove_members(below, cluster, [slot])
            continue
        directory = cparent.member(slot)
        found, next_keys[slot] = below.chain_next(cparent.array[slot], element, key_next, key_beg, key_end, flags)
        cluster.array[slot].chain = found
        carry_references(below, cluster, slot, element)
        carry_references(below, cparent, slot, directory)
    cluster.nchains = cparent.nchains
    return vote_on_the_element(below, cparent, cluster, next_keys)  # F15: key_next is returned here too


def vote_on_the_element(
    below: Below, cparent: Cluster, cluster: Cluster, next_keys: dict[int, int]
) -> tuple[Cluster | None, int]:
    """End a search. ``next_keys`` has an entry for each node that was asked, and ``cluster`` the chains found."""
    focus = cparent.focus
    answers = {}
    unreadable = []
    for slot in next_keys:
        if cparent.member(slot).error:
            unreadable.append(slot)  # F33: an unreadable directory is not an empty one, so its node abstains
        else:
            answers[slot] = identity_of(cluster.array[slot].chain)

    agreeing = winners(cparent, answers)
    if agreeing:
        # F13: a node that disagrees causes no panic. It leaves both clusters, and takes no part in their later calls.
        losers = [slot for slot in answers if slot not in agreeing] + unreadable
        remove_members(below, cluster, losers)
        remove_members(below, cparent, losers)
        if losers:
            resolve(cparent, preferred=focus)

    # F14: only the nodes that hold an element give key_next, and its previous value plays no part.
    key_next = min([next_keys[slot] for slot in cluster.members()], default=0)
    if not agreeing:
        remove_members(below, cluster, list(cluster.members()))
        refuse(cparent)

    resolve(cluster, preferred=focus)  # the same element may have different versions, which is a second vote
    if not cluster.members():
        cluster.flags &= ~ClusterFlag.LOCKED
        drop(below, cluster)
        return None, key_next
    cluster.ddflag = int(cluster.member(agreeing[0]).bref.type == BrefType.INODE)
    return cluster, key_next
