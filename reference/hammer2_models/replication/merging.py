"""Merging: how the writes of a soft master reach the quorum. The original leaves this open, so these rules are ours.

A soft master follows the quorum like a slave, and keeps its own writes beside that copy, in *batches*. Each batch has a
random id. A merge is one ordinary commit. It stores the id of its last batch in the replicated tree, as the *mark*.

- A soft write never votes, because it changes no version.
- It stays readable until it is merged: a soft read sees the batches that are not ``covered`` by the node's own tree.
- It takes effect exactly once: a merge leaves out the batches that the quorum's mark covers.
- A merge overwrites nothing that the writer has not seen: that is ``base_of`` and ``verdict``.

`hammer2-cluster verify interleavings` checks these four, for every order of the steps within its bounds.

A restore from a backup makes one side forget merges. Then the mark no longer ``fits``, and both sides keep their files.
"""

from collections.abc import Hashable, Mapping, Sequence
from enum import Enum, auto
from typing import NamedTuple

Content = Hashable
"""Anything that tells the contents of files apart. None stands for no file."""


class Write(NamedTuple):
    """One change to one name. A batch can have several."""

    base: Content
    """The content that its writer had seen; see ``base_of``."""
    content: Content


class Verdict(Enum):
    """The effect of a merge on one write."""

    SKIP = auto()
    """The write leaves nothing to store."""
    APPLY = auto()
    """The write replaces or removes the quorum's file."""
    CONFLICT = auto()
    """The quorum's file stays, the written content gets a name of its own, and the user is told."""


def base_of[SomeContent: Content](name: bytes, seen: Mapping[bytes, SomeContent], no_file: SomeContent) -> SomeContent:
    """Return the base of a write: the content that its writer last read or wrote under the name.

    A writer that has seen none can only create a file. What the node shows may have arrived unseen, so it never counts.
    """
    return seen.get(name, no_file)


def covered(ids: Sequence[Hashable], mark: Hashable) -> int:
    """Return how many of a node's batches a version with this mark contains. They are the oldest."""
    return ids.index(mark) + 1 if mark in ids else 0


def droppable(ids: Sequence[Hashable], committed_mark: Hashable, own_mark: Hashable) -> int:
    """Return how many of its oldest batches a node can drop.

    Its own tree alone does not decide that, because a recovery can give it a version that is never committed.
    """
    return min(covered(ids, committed_mark), covered(ids, own_mark))


def fits(ids: Sequence[Hashable], parents: Sequence[Hashable], mark: Hashable) -> bool:
    """Return whether a node's batches continue a version with this mark, without a gap.

    parents: for each batch, the id of the one before it, or None if that is unknown.
    """
    previous = mark
    for position in range(covered(ids, mark), len(ids)):
        if parents[position] not in (None, previous):
            return False
        previous = ids[position]
    return True


def verdict(write: Write, present: Content) -> Verdict:
    """Decide about a write, given the present content of the quorum's file."""
    if write.content == present:
        return Verdict.SKIP
    if write.base is None and write.content is None:  # the file was created, and removed again
        return Verdict.SKIP
    if write.base == present:
        return Verdict.APPLY
    return Verdict.CONFLICT


def verdicts(writes: Sequence[Write], present: Content, *, is_restored: bool = False) -> list[Verdict]:
    """Decide about the writes of successive batches to one name.

    A write that has replaced the one before it takes its place, and its base. After a restore, a write may have taken
    effect before, and the file may have been put back since. So it replaces no file.
    """
    results: list[Verdict] = []
    replaced: Write | None = None
    for position, own_write in enumerate(writes):
        write = own_write if replaced is None else Write(replaced.base, own_write.content)
        is_replaced = position + 1 < len(writes) and writes[position + 1].base == write.content
        replaced = write if is_replaced else None
        results.append(Verdict.SKIP if is_replaced else verdict(write, present))
        if results[-1] is Verdict.APPLY and is_restored and present is not None:
            results[-1] = Verdict.CONFLICT
        if results[-1] is Verdict.APPLY:
            present = write.content
    return results
