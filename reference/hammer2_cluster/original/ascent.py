"""The repair searches_from_above: a search that must leave its block table starts again at the directory.

The chain layer would ascend on one node while the client holds blocks on the others, which can deadlock. This
misses an ascent within one search, so several threads also need the duties in docs/how-to/use-threads.md.
"""

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.elements import inode_of
from hammer2_cluster.original.locking import resolve
from hammer2_cluster.original.membership import carry, follow, readable, remove
from hammer2_cluster.original.objects import Chain, Cluster, ClusterItem
from hammer2_cluster.original.runner import Runner
from hammer2_spec.vocabulary import BrefType, Lookup, Resolve


async def back_to_the_directory(
    on: Runner, cparent: Cluster, beg: int, end: int, flags: int, found: Cluster | None = None
) -> None:
    """Move all parent slots back to the directory if the search would ascend on any node.

    All nodes unlock before any locks again. ``found`` holds the current elements of a scan; they are unlocked first and
    locked again after the directory, so another client can move them in between.
    """
    if found is not None:
        beg = min((chain.bref.key + 2**chain.bref.keybits for _, chain in found.members()), default=beg)
    if cparent.error or all(_covers(chain, beg, end) for _, chain in cparent.members()):
        return
    shared = Resolve.SHARED if flags & Lookup.SHARED else 0
    focus_slot = cparent.slot_of(cparent.focus)
    asked = [i for i in readable(on, cparent) if found is None or found.array[i].chain is not None]
    locked_element = None if flags & Lookup.NOLOCK else found

    if locked_element is not None:
        await _unlock_element(on, locked_element)
    try:
        unreadable = await _lock_the_directory(on, cparent, shared)
    finally:  # on cancellation the caller unlocks the element, so it must be locked again
        if locked_element is not None:
            await _lock_element(on, locked_element, shared)
    for i in unreadable:
        if i in asked and not on.semantics.kept_unreadable:
            await remove(on, cparent, i)
    resolve(on, cparent)
    follow(on, cparent, focus_slot)


async def can_search(on: Runner, parent: ClusterItem, beg: int, end: int, flags: int) -> bool:
    """Return whether a member that was sent a search is still readable. Runs on the node.

    With kept_unreadable, an earlier search may have left a late member at a bad block. The client has not seen that,
    so the member returns to the directory on its own if this search goes beyond the block.
    """
    if not (on.semantics.kept_unreadable and on.semantics.believed_lookups):
        return True
    block = deref(parent.chain)
    if block.error and not _covers(block, beg, end):
        parent.chain = inode_of(block)
        on.chains.ref(parent.chain)
        on.chains.unlock(block)
        shared = Resolve.SHARED if flags & Lookup.SHARED else 0
        await on.chains.lock(parent.chain, Resolve.ALWAYS | Resolve.NOREF | shared)
    return not deref(parent.chain).error


def _covers(parent: Chain, beg: int, end: int) -> bool:
    """Return whether a search of the range stays below ``parent``: a directory, or a block table that covers it."""
    bref = parent.bref
    return bref.type != BrefType.INDIRECT or (bref.key <= beg and end < bref.key + 2**bref.keybits)


async def _unlock_element(on: Runner, found: Cluster) -> None:
    async def unlock_member(i: int) -> None:
        chain = deref(found.array[i].chain)
        on.chains.ref(chain)
        on.chains.unlock(chain)

    await on.tell(found, unlock_member)


async def _lock_element(on: Runner, found: Cluster, shared: int) -> None:
    async def lock_member(i: int) -> None:
        await on.chains.lock(deref(found.array[i].chain), Resolve.NEVER | Resolve.NOREF | shared)

    await on.tell(found, lock_member)


async def _lock_the_directory(on: Runner, cparent: Cluster, shared: int) -> list[int]:
    """Lock the directory in place of each slot's block, and return the slots in which it cannot be read."""
    refs = cparent.refs

    async def leave_block(i: int) -> None:
        item = cparent.array[i]
        previous = deref(item.chain)
        item.chain = inode_of(previous)
        on.chains.ref(item.chain)
        on.chains.unlock(previous)
        carry(on, previous, item.chain, refs)

    async def lock_member(i: int) -> Chain:
        directory = deref(cparent.array[i].chain)
        await on.chains.lock(directory, Resolve.ALWAYS | Resolve.NOREF | shared)
        return directory

    await on.tell(cparent, leave_block, fills=cparent)
    answers = on.ask(cparent, lock_member, until=on.quorum_of(cparent))
    return [i async for i, directory in answers if directory.error]
