"""Invariants that fail if the original's comments on failure handling are implemented literally.

The explorer computes the shortest traces and the repairs needed; ``hammer2-cluster findings V01`` shows them.
"""

from typing import NamedTuple


class LiteralFinding(NamedTuple):
    """An invariant of the protocol that the comments alone do not establish."""

    title: str
    lines: str
    """The comments or code that cause the violation."""
    claims: tuple[str, ...]
    """The claims that it violates."""
    story: str
    """The description of the defect."""


NUMBERED: dict[tuple[str, str], LiteralFinding] = {
    ("V01", "every intact majority has all acknowledged writes"): LiteralFinding(
        title="An acknowledged write is on no disk",
        lines="79-88",
        claims=("C05", "C97"),
        story=(
            "A modifying operation completes once a majority of the nodes has it in memory. Nothing requires it to be "
            "on their disks. If they crash, the write is lost although every disk is intact."
        ),
    ),
    ("V02", "hard reads return all acknowledged writes"): LiteralFinding(
        title="A read returns a write, and the next read does not",
        lines="57-77, 1411-1414",
        claims=("C32", "C34"),
        story=(
            "A read's quorum is based on the tids of chains in memory, so it may return a write that is still in "
            "progress. If that write is aborted, its dirty data is discarded and the next read returns the older data."
        ),
    ),
    ("V03", "equal tids have equal content"): LiteralFinding(
        title="Two nodes have the same tid and different data",
        lines="79-88",
        claims=("C01", "C05"),
        story=(
            "A write continues without the nodes that fail. A node that misses one write and takes the next gets the "
            "newest tid but lacks data, and comparing tids can no longer detect that."
        ),
    ),
    ("V04", "nodes reported in sync are up to date"): LiteralFinding(
        title="A node that lacks a write looks synchronized",
        lines="79-88, 1425-1427",
        claims=("C90", "C97"),
        story=(
            "Resynchronization relies on tids to find the nodes that are out of sync. A node that missed one write and "
            "took the next has the newest tid, so it is never resynchronized."
        ),
    ),
    ("V05", "the focus is valid"): LiteralFinding(
        title="Reads go through a node that lacks a write",
        lines="79-88, 472-481",
        claims=("C35",),
        story=(
            "The focus is a master at the newest tid. If a node that missed a write is the first to take the next one, "
            "it alone has that tid, and reads go to it."
        ),
    ),
    ("V06", "msynced and ssynced are accurate"): LiteralFinding(
        title="MSYNCED is set while a master lacks a write",
        lines="79-88, 532-541",
        claims=("C40",),
        story=(
            "A node receives the last write's changes under the newest tid, whatever it had before. If it missed one "
            "write and the next is aborted, it has the newest tid and none of the data. All masters then have the same "
            "tid, MSYNCED is set, and the synchronization thread sees no work."
        ),
    ),
    ("V07", "acknowledged versions are nested"): LiteralFinding(
        title="Data that was read is missing from the next acknowledged version",
        lines="421-428, 1440-1443",
        claims=("C34", "C95"),
        story=(
            "A resync pass overwrites its target in place while the target keeps answering reads. A target that still "
            "holds an aborted write shows it to a reader, but the next acknowledged version does not contain it."
        ),
    ),
    ("V08", "an unmarked root has one complete version"): LiteralFinding(
        title="A root with the newest tid covers a write that no other node has",
        lines="1411-1413, 1440-1443",
        claims=("C92", "C95"),
        story=(
            "A pass descends from the root by mirror_tid, and nothing requires the root to get its new tid last. If it "
            "gets it first and is flushed, the disk has the current tid above a leaf of another version."
        ),
    ),
    ("V09", "certified subtrees are complete"): LiteralFinding(
        title="The next pass skips data that was never copied",
        lines="1411-1413, 1429-1431",
        claims=("C91", "C92"),
        story=(
            "An incremental pass skips every subtree that has the current mirror_tid. If a pass updates the root's tid "
            "first and is interrupted, the next pass does not look below the root."
        ),
    ),
    ("V10", "a writable target is up to date"): LiteralFinding(
        title="A node rejoins with data that no other node has",
        lines="1440-1443",
        claims=("C95", "C97"),
        story=(
            "A pass ends when the root has the snapshot's tid. If the root gets it before the leaves are copied, the "
            "node counts as resynchronized, and votes and serves reads with a stale leaf."
        ),
    ),
    ("V11", "a finished pass is durable"): LiteralFinding(
        title="A pass ends before its snapshot is on disk",
        lines="1440-1443",
        claims=("C95",),
        story=(
            "After a pass, the node counts towards acknowledged writes, so the whole snapshot must be on its disk by "
            "then. The comments do not say when a pass ends. In this trace only the root was updated and flushed."
        ),
    ),
}
"""Keyed by the finding's id and the ``name_in_words`` of the violated invariant."""

LITERAL_FINDINGS = {invariant: finding for (_, invariant), finding in NUMBERED.items()}
