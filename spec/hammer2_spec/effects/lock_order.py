"""The order in which a client waits for locks (findings F39, F41 and F43).

It locks the copies of one element in the order of their nodes, and a directory before anything below it. A lock that
it already holds, and that of a chain which it has created, need no wait. Locks may be released in any order.

These rules judge one call of one client, and do not exclude a deadlock between threads:

- They see the start and the result of a search, but no lock that the chain layer takes within it.
- A block table stands for its directory, so holding a table while waiting for that directory can pass.
- They excuse a held member that is below another held lock of its node.
- ``inode_create`` counts as waiting only for the block that gets the new inode.

Callers with several threads need the duties and the order of locks in docs/how-to/use-threads.md.
"""

from collections import Counter
from collections.abc import Collection, Iterator

from hammer2_spec.breach import Breach, Holds, Stage, chain_text
from hammer2_spec.cluster_rules import ChainView, ClusterView, is_same_pfs, owner_of
from hammer2_spec.effects.entry import Old
from hammer2_spec.vocabulary import BrefType, ChainFlag, ClusterFlag


def _is_table(chain: ChainView) -> bool:
    return chain.bref.type == BrefType.INDIRECT


def covers(parent: ChainView, key_beg: int, key_end: int) -> bool:
    """Return whether a search stays below its start: a directory, or a block table that covers the whole range."""
    bref = parent.bref
    return not _is_table(parent) or (bref.key <= key_beg and key_end < bref.key + 2**bref.keybits)


def key_after(element: ChainView) -> int:
    """Return the first key behind an element."""
    return element.bref.key + (1 << element.bref.keybits)


def _path_of(chain: ChainView) -> object:
    """Return a name that the copies of an element share. A block table stands for its directory."""
    chain = owner_of(chain)
    if chain.parent is not None and not is_same_pfs(owner_of(chain.parent).pmp, chain.pmp):
        return chain.pmp and chain.pmp.id  # the root of a PFS has another key on each node
    return chain.parent and _path_of(chain.parent), chain.bref.key, chain.bref.keybits


def _is_on_a_later_node(chain: ChainView, other: ChainView) -> bool:
    return (chain.hmp or 0) > (other.hmp or 0)


def waits(old: Old) -> Iterator[tuple[ChainView, list[ChainView]]]:
    """Yield each chain that the operation has asked to lock, with those that it held meanwhile."""
    wanted = {*old.entry.last_calls("lock"), *(call.result[0] for call in old.entry.calls("search"))}
    new_inodes = old.entry.last_calls("new inode")
    locks = Counter[ChainView]()
    for before in old.entry.before.values():
        if before.flags & ClusterFlag.LOCKED:
            locks.update(before.members.values())
    for chain, _, gained in old.entry.gains():
        if gained > 0 and (chain in wanted or chain in new_inodes):
            awaited = chain.parent if chain in new_inodes else chain  # inode_create locks the super-root
            if awaited is not None and not locks[awaited]:
                yield awaited, [held for held, count in locks.items() if count > 0 and held not in new_inodes]
        locks[chain] += gained


def held_too_early(held: ChainView, awaited: ChainView) -> Breach:
    """Describe a wait that breaks the order."""
    found = f"locked during the wait for {chain_text(awaited)} of node {awaited.hmp}"
    return Breach(Stage.CALLS, f"{chain_text(held)} of node {held.hmp}", found, "unlocked until that lock is granted")


def the_copies_of_an_element_are_locked_in_slot_order(OLD: Old) -> Holds:
    """Otherwise two clients can each hold one copy, and wait for the other.

    A search locks the element that it finds, and a block table counts as its directory. A deleted chain may be held.
    """
    for awaited, held in waits(OLD):
        if _is_table(awaited) and _is_below_a_held_lock(awaited, held):
            continue  # a search with MATCHIND descends to it
        for other in held:
            is_later_copy = _is_on_a_later_node(other, awaited) and _path_of(other) == _path_of(awaited)
            if is_later_copy and not other.flags & ChainFlag.DELETED:
                return held_too_early(other, awaited)
    return True


def _is_below_a_held_lock(chain: ChainView, held: Collection[ChainView]) -> bool:
    above = chain.parent
    return above is not None and (above in held or (_is_table(above) and _is_below_a_held_lock(above, held)))


def a_directory_is_locked_before_anything_below_it(OLD: Old) -> Holds:
    """An operation that waits for a directory on any node first unlocks its entries, except those below a held lock."""
    members = [chain for before in OLD.entry.before.values() for chain in before.members.values()]
    for awaited, held in waits(OLD):
        for member in held:
            if member.parent is None or member not in members or _is_below_a_held_lock(member, held):
                continue
            if _path_of(member.parent) == _path_of(awaited):
                return held_too_early(member, awaited)
    return True


def no_search_ascends_on_one_node_alone(cparent: ClusterView, OLD: Old) -> Holds:
    """A search must not begin at a block table that does not cover its whole range, unless the parent has one member.

    The chain layer would wait for the directory while the client holds locks on the other nodes. So first unlock all
    slots, and the element of a scan. Then lock the directories in slot order, lock the element again, and vote.
    """
    before = OLD.entry.before[cparent]
    if before.error or len(before.members) == 1:
        return True
    for key_beg, key_end, _, start, after in (call.arguments for call in OLD.entry.calls("search")):
        first_key = key_beg if after is None else key_after(after)
        if first_key <= key_end and not covers(start, first_key, key_end):
            allowed = f"its directory, {chain_text(owner_of(start))}, for the keys {first_key:#x} to {key_end:#x}"
            return Breach(Stage.CALLS, f"the start of the search on node {start.hmp}", chain_text(start), allowed)
    return True
