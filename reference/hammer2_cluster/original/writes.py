"""The loop of a write over the members, with all that the C's loop lacks: a choice of members, and late nodes.

An operation calls ``begin_write``, sends its step with ``write_members`` or ``insert_members``, and, when repaired,
calls ``end_write``. Without repairs and late nodes, that is ``for (i = 0; i < nchains; ++i) if (chain) step(i)``.
"""

from collections.abc import AsyncIterator, Sequence
from typing import NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import votes
from hammer2_cluster.original.marks import Effect, Progress, note_damage
from hammer2_cluster.original.membership import (
    carry,
    follow_moved_parent,
    settle_write,
    takes_writes,
    writable,
    write_access,
)
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner, Step, wait_for
from hammer2_spec.vocabulary import Error


class Write(NamedTuple):
    """A write in progress."""

    cluster: Cluster
    granted: int
    """The write access at its start. The write fails if the cluster loses that."""
    slots: Sequence[int]
    """The members to which it is sent."""
    failed: list[int]
    """The writable members that lack it so far. A late member's node enters it here when it takes the step."""
    fills_empty_slots: bool = False
    progress: Progress | None = None
    """None if the write marks no node."""


def _write_to(on: Runner, cluster: Cluster, granted: int, members: Sequence[int], failed: Sequence[int] = ()) -> Write:
    granted = votes.granted_to(set(members), granted)
    return Write(cluster, granted, members, list(failed), progress=_progress_of(on, cluster))


def _progress_of(on: Runner, cluster: Cluster) -> Progress | None:
    return Progress(on, cluster, cluster.pmp) if on.semantics.marked_nodes and cluster.pmp is not None else None


async def begin_write(on: Runner, cluster: Cluster, *parents: Cluster) -> Write:
    """Wait until the votes of the cluster and of any parent are decided, and select the cluster's writable members."""
    await on.known(cluster, *parents)
    return _write_to(on, cluster, write_access(cluster), writable(on, cluster))


async def begin_write_under(on: Runner, cparent: Cluster, cluster: Cluster) -> Write:
    """Begin a write that also needs a writable parent on each node."""
    await on.known(cluster, cparent)
    slots = writable(on, cluster, under=cparent)
    return _write_to(on, cluster, write_access(cluster, cparent), slots, left_out(on, cluster, slots))


async def begin_creation(on: Runner, cparent: Cluster, cluster: Cluster, supplied: Cluster | None) -> Write:
    """Begin a write that fills a new cluster, or attaches the supplied one, under each writable parent."""
    if supplied is None:
        write = await begin_write(on, cparent)
        return write._replace(cluster=cluster, fills_empty_slots=True, progress=_progress_of(on, cluster))
    await on.known(supplied, cparent)
    slots = writable(on, cparent, under=supplied)
    return _write_to(on, cluster, write_access(cparent, supplied), slots, left_out(on, supplied, slots))


def without_access(write: Write) -> Write:
    """Return a write that goes to no node, and fails."""
    return write._replace(granted=0, slots=())


async def begin_copy(on: Runner, cluster: Cluster, source: Chain) -> Write:
    """Begin a write from one chain to the other members. Masters take no edit of a soft focus that has disconnected."""
    granted = write_access(cluster)
    progress = _progress_of(on, cluster)
    if progress:  # the caller has already written the source
        progress.effects.update({i: Effect.WHOLE for i, item in enumerate(cluster.array) if item.chain is source})
    try:
        await on.known(cluster)
    except BaseException:
        if progress:
            await progress.mark([])
        raise
    write = _write_to(on, cluster, granted & write_access(cluster), writable(on, cluster, granted=granted))
    return write._replace(
        slots=[i for i in write.slots if cluster.array[i].owes or cluster.array[i].chain is not source],
        progress=progress,
    )


async def begin_snapshot(on: Runner, super_root: Cluster | None, cluster: Cluster, granted: int) -> Write:
    """Begin a write under the super-roots, if they are locked. They have no common vote to wait for."""
    await on.known(cluster)
    slots = writable(on, cluster, under=super_root)
    write = _write_to(on, cluster, granted & write_access(cluster), slots, left_out(on, cluster, slots))
    return write._replace(progress=None)  # the source does not change


def left_out(on: Runner, cluster: Cluster, slots: Sequence[int]) -> list[int]:
    """Return the writable members that are not in these slots. They miss the write, as a failed member does."""
    return sorted(set(writable(on, cluster)).difference(slots))


async def mark_nodes(write: Write) -> None:
    """Mark the nodes that lack a write. A cancelled write needs this too, because its steps stay in the queues."""
    if write.progress:
        await write.progress.mark(write.slots)


async def write_members(on: Runner, write: Write, step: Step[bool], changes: Cluster | None = None) -> None:
    """Run a step that returns whether it has succeeded, until a quorum has or no longer can. Then mark the nodes.

    changes: another cluster whose members the step changes.
    """

    async def write_member(i: int) -> None:
        is_done = False
        try:
            is_done = await (write.progress.run(i, step, changes) if write.progress else step(i))
        finally:  # the client never sees the exception of a late step
            if not is_done:
                write.failed.append(i)

    until = on.quorum_of(write.cluster, write.failed)
    try:
        await wait_for(on.ask(write.cluster, write_member, slots=write.slots, fills=changes, until=until))
    finally:
        await mark_nodes(write)


async def insert_members(
    on: Runner, write: Write, cparent: Cluster, step: Step[int], checks_parent: bool
) -> AsyncIterator[tuple[int, int]]:
    """Run a step that inserts a chain, and so may move the parent's slot to a new block. Yield each slot and Error.

    The caller marks the nodes, because it may undo the insertion.
    checks_parent: whether the step is skipped on a node whose parent has failed.
    """
    refs = cparent.refs

    async def insert_member(i: int) -> tuple[Chain | None, int]:
        previous = cparent.array[i].chain
        error: int = Error.IO

        async def insert(slot: int) -> bool:
            nonlocal error
            error = await step(slot)
            note_damage(on, cparent, slot, cparent.array[slot].chain)
            if on.semantics.checked_elements and (element := write.cluster.array[slot].chain):
                note_damage(on, cparent, slot, element)
                error = error or element.error
            if on.semantics.marked_nodes and checks_parent:  # an entry in a block that has failed is lost
                error = error or deref(cparent.array[slot].chain).error
            return not error

        try:
            if not checks_parent or takes_writes(previous):
                await (write.progress.run(i, insert, cparent) if write.progress else insert(i))
                carry(on, previous, cparent.array[i].chain, refs)
        finally:
            if error:
                write.failed.append(i)
        return previous, error

    until = on.quorum_of(write.cluster, write.failed)
    async for i, (previous, error) in on.ask(
        write.cluster, insert_member, slots=write.slots, even_empty=write.fills_empty_slots, fills=cparent, until=until
    ):
        follow_moved_parent(on, cparent, previous, i)
        yield i, error


async def end_write(on: Runner, write: Write, *parents: Cluster) -> int:
    """Remove the failed members, also from a parent, and resolve again. Return an Error if too few are left."""
    return await settle_write(on, write.failed, write.granted, write.cluster, *parents)
