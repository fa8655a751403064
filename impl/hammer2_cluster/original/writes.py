"""The loop of a write over the members, with all that the C's loop lacks: a choice of members, and late nodes.

An operation calls ``begin_write``, sends its step with ``write_members`` or ``insert_members``, and, when repaired,
calls ``end_write``. Without repairs and late nodes, that is ``for (i = 0; i < nchains; ++i) if (chain) step(i)``.
"""

from collections.abc import AsyncIterator, Sequence
from typing import NamedTuple

from hammer2_cluster.original.membership import (
    carry,
    follow_moved_parent,
    settle_write,
    takes_writes,
    writable,
    write_access,
)
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner, Step
from hammer2_spec.vocabulary import Error


class Write(NamedTuple):
    """A write in progress."""

    cluster: Cluster
    granted: int
    """The write access at its start. The write fails if the cluster loses that."""
    slots: Sequence[int]
    """The members to which it is sent."""
    failed: list[int]
    """The writable members that lack it so far."""
    fills_empty_slots: bool = False


async def begin_write(on: Runner, cluster: Cluster) -> Write:
    """Wait until the cluster can decide, and select its writable members."""
    await on.known(cluster)
    return Write(cluster, write_access(cluster), writable(on, cluster), [])


async def begin_write_under(on: Runner, cparent: Cluster, cluster: Cluster) -> Write:
    """Begin a write that also needs a writable parent on each node."""
    await on.known(cluster, cparent)
    slots = writable(on, cluster, under=cparent)
    return Write(cluster, write_access(cluster, cparent), slots, left_out(on, cluster, slots))


async def begin_creation(on: Runner, cparent: Cluster, cluster: Cluster, supplied: Cluster | None) -> Write:
    """Begin a write that fills a new cluster, or attaches the supplied one, under each writable parent."""
    await on.known(cparent)
    granted, slots = write_access(cparent, supplied), writable(on, cparent, under=supplied)
    if supplied is None:
        return Write(cluster, granted, slots, [], fills_empty_slots=True)
    return Write(cluster, granted, slots, left_out(on, supplied, slots))


def begin_copy(on: Runner, cluster: Cluster) -> Write:
    """Begin a write from the focus to the other members. It does not wait, because the focus must not change."""
    slots = [i for i in writable(on, cluster) if cluster.array[i].chain is not cluster.focus]
    return Write(cluster, write_access(cluster), slots, [])


def begin_snapshot(on: Runner, super_root: Cluster | None, cluster: Cluster, granted: int) -> Write:
    """Begin a write under the super-roots, if they are locked."""
    slots = writable(on, cluster, under=super_root)
    if super_root is not None:  # their lock waited for every node, so a late member is unreadable and about to leave
        slots = sorted(set(slots).difference(super_root.late(), cluster.late()))
    return Write(cluster, granted, slots, left_out(on, cluster, slots))


def left_out(on: Runner, cluster: Cluster, slots: Sequence[int]) -> list[int]:
    """Return the writable members that are not in these slots. They miss the write, as a failed member does."""
    return sorted(set(writable(on, cluster)).difference(slots))


async def write_members(on: Runner, write: Write, step: Step[bool], changes: Cluster | None = None) -> None:
    """Run a step that returns whether it has succeeded, until a quorum has or no longer can.

    changes: another cluster whose members the step changes.
    """
    until = on.quorum_of(write.cluster, write.failed)
    async for i, is_done in on.ask(write.cluster, step, slots=write.slots, fills=changes, until=until):
        if not is_done:
            write.failed.append(i)


async def insert_members(
    on: Runner, write: Write, cparent: Cluster, step: Step[int], checks_parent: bool
) -> AsyncIterator[tuple[int, int]]:
    """Run a step that inserts a chain, and so may move the parent's slot to a new block. Yield each slot and Error.

    checks_parent: whether the step is skipped on a node whose parent has failed.
    """
    refs = cparent.refs

    async def insert_member(i: int) -> tuple[Chain | None, int]:
        previous = cparent.array[i].chain
        if checks_parent and not takes_writes(previous):
            return previous, Error.IO
        error = await step(i)
        carry(on, previous, cparent.array[i].chain, refs)
        return previous, error

    until = on.quorum_of(write.cluster, write.failed)
    async for i, (previous, error) in on.ask(
        write.cluster, insert_member, slots=write.slots, even_empty=write.fills_empty_slots, fills=cparent, until=until
    ):
        follow_moved_parent(on, cparent, previous, i)
        if error:
            write.failed.append(i)
        yield i, error


async def end_write(on: Runner, write: Write, *parents: Cluster) -> int:
    """Remove the failed members, also from a parent, and resolve again. Return an Error if too few are left."""
    return await settle_write(on, write.failed, write.granted, write.cluster, *parents)
