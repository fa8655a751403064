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


LITERAL_FINDINGS: dict[str, LiteralFinding] = {
    "every majority of intact media yields what was acknowledged": LiteralFinding(
        title="A write is acknowledged, and on no disk",
        lines="79-88",
        claims=("C05", "C97"),
        story=(
            "A modifying operation goes on unless the quorum is lost: it is done when a majority of the nodes has it. "
            "They have it in memory, and nothing says that it must be on their disks by then. If they crash the write "
            "is gone, though every disk is intact."
        ),
    ),
    "a hard read returns everything acknowledged": LiteralFinding(
        title="A read returns a write, and the next read does not",
        lines="57-77, 1411-1414",
        claims=("C32", "C34"),
        story=(
            "The quorum of a read is judged by the tids of chains in memory, so that a read may return a write that is "
            "still under way. If that write is given up its dirty data is thrown away, and the next read returns what "
            "was there before."
        ),
    ),
    "a tid has one content": LiteralFinding(
        title="Two nodes have the same tid and different data",
        lines="79-88",
        claims=("C01", "C05"),
        story=(
            "A write goes on without the nodes that fail. One that missed a write and takes the next gets the newest "
            "tid, and lacks what it missed. No comparison of tids can tell it from the others any more."
        ),
    ),
    "a node declared synchronized is": LiteralFinding(
        title="A node that lacks a write passes for synchronized",
        lines="79-88, 1425-1427",
        claims=("C90", "C97"),
        story=(
            "Any node that is out of sync is to be resynchronized, and its tid tells whether it is. One that missed a "
            "write and took the next has the newest tid: nobody resynchronizes it, and it stays without the write."
        ),
    ),
    "the focus is valid": LiteralFinding(
        title="Reads go through a node that lacks a write",
        lines="79-88, 472-481",
        claims=("C35",),
        story=(
            "The focus is a master at the newest tid. If a node that missed a write is the first to take the next one, "
            "it is the only one with that tid, and what is read is read from it."
        ),
    ),
    "msynced and ssynced mean what they say": LiteralFinding(
        title="All masters are declared synchronized, and one lacks a write",
        lines="79-88, 532-541",
        claims=("C40",),
        story=(
            "A node is sent what the last write changed, under the newest tid, whatever it had before. One that missed "
            "a write, while the write after it was given up, gets the newest tid and no data at all. All masters have "
            "one tid then, MSYNCED is set, and the synchronization thread sees no work."
        ),
    ),
    "acknowledged versions are nested": LiteralFinding(
        title="What was read is missing in what is acknowledged next",
        lines="421-428, 1440-1443",
        claims=("C34", "C95"),
        story=(
            "A pass overwrites its target in place, and the target goes on answering reads. One that has left over a "
            "write that was given up shows it to a reader; the write that is acknowledged next was made without it."
        ),
    ),
    "an unmarked root shows one whole version": LiteralFinding(
        title="The root has the newest tid, and below it is a write that nobody else has",
        lines="1411-1413, 1440-1443",
        claims=("C92", "C95"),
        story=(
            "A pass goes from the root down, by mirror_tid. Nothing says that the root gets its new tid last. If it "
            "gets it first, and is flushed, the disk shows under the tid of the present version a leaf that is not of "
            "that version."
        ),
    ),
    "an element that looks certified is": LiteralFinding(
        title="The next pass skips what was never copied",
        lines="1411-1413, 1429-1431",
        claims=("C91", "C92"),
        story=(
            "An incremental pass skips whatever has the mirror_tid of the present version. If a pass that gave the "
            "root this tid first is cut short, the next one looks at nothing below it."
        ),
    ),
    "a target declared in step is": LiteralFinding(
        title="A node takes part again, with data that nobody else has",
        lines="1440-1443",
        claims=("C95", "C97"),
        story=(
            "A pass is over when the root has the tid of the snapshot. If the root gets it before the leaves are "
            "copied, the node counts as resynchronized: it votes and is read, with the leaf that was to be replaced."
        ),
    ),
    "what a pass ends with is on the media": LiteralFinding(
        title="A pass ends before its snapshot is on the disk",
        lines="1440-1443",
        claims=("C95",),
        story=(
            "From the end of a pass on the node counts for what is acknowledged, so that all of the snapshot has to be "
            "on its disk by then. The comments do not say when a pass ends: here only the root was brought up to date "
            "and flushed."
        ),
    ),
}
"""Keyed by the violated invariant."""
