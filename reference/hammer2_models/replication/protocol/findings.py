"""Gaps and errors in the original's comments on failure handling, and the protocol mechanism that fixes each.

The explorer computes the violated invariant and the shortest trace; ``hammer2-cluster findings`` shows them.
"""

from hammer2_spec.findings import Finding

PROTOCOL_FINDINGS: dict[str, Finding] = {
    "P01": Finding(
        repair="promise",
        title="Two front ends may both write",
        lines="44-51, 79-91",
        claims=("C05", "C97"),
        story=(
            "The comments define quorums of nodes but not which client may use them. Two front ends that each see a "
            "majority both write, and each finds or misses the other's partial write."
        ),
        mended="Before a session's first write, a majority of masters durably promises its epoch.",
    ),
    "P02": Finding(
        repair="restamp",
        title="A recovered write can be lost in the next recovery",
        lines="1421-1447",
        claims=("C97",),
        story=(
            "A write that only a minority holds may be the highest version in one recovery and be read. The next "
            "recovery asks other nodes and does not find it."
        ),
        mended=(
            "A session restamps the recovered version as the first of its own epoch, and serves it only once a "
            "majority has flushed that."
        ),
    ),
    "P03": Finding(
        repair="refuse_lower_epochs",
        title="An old session's resync overwrites a node of a new session",
        lines="1421-1443",
        claims=("C95", "C97"),
        story=(
            "The resynchronization thread is outside the front end's transactions. A pass from an old session can roll "
            "a node back after that node has made a promise to a new session."
        ),
        mended="A node refuses lower epochs for resynchronization as well as for writes.",
    ),
    "P04": Finding(
        repair="never_lower",
        title="Resynchronization undoes an acknowledged write",
        lines="1440-1443",
        claims=("C95", "C97"),
        story=(
            "A pass copies the last committed version while a write is in progress. A node that has flushed that "
            "write, and was counted for it, disconnects, returns and is rolled back by the pass. Only a minority then "
            "holds the acknowledged write."
        ),
        mended="A node refuses a pass if its disk has a higher tid.",
    ),
    "P05": Finding(
        repair="flush_before_ack",
        title="An acknowledged write is only in memory",
        lines="79-91, 1395-1401",
        claims=("C86", "C97"),
        story=(
            "A modifying operation completes when the chains in memory are modified. The flush comes later and may "
            "fail."
        ),
        mended="An operation is acknowledged when a majority of masters has flushed it.",
    ),
    "P06": Finding(
        repair="read_flushed",
        title="A read returns data that is later lost",
        lines="57-77",
        claims=("C03", "C32", "C97"),
        story="A lookup's quorum is based on the tids of chains in memory, which may never be flushed.",
        mended="A hard read counts only flushed versions.",
    ),
    "P07": Finding(
        repair="unique_tids",
        title="A tid is reused for a second write",
        lines="1395-1414",
        claims=("C01", "C86"),
        story=(
            "The dirty data of a failed write is discarded, and the next write gets the same tid. A node that had "
            "flushed the first write has different content under that tid."
        ),
        mended="An aborted write's tid is never reused.",
    ),
    "P08": Finding(
        repair="epoch_in_tid",
        title="Two front ends give the same tid to different writes",
        lines="57-59",
        claims=("C01",),
        story="Each front end increments the highest tid that it sees, and two of them can see the same one.",
        mended="A tid begins with the epoch of the session that assigned it.",
    ),
    "P09": Finding(
        repair="check_predecessor",
        title="A node that missed a write takes the next one",
        lines="79-88",
        claims=("C01", "C05"),
        story=(
            "An operation continues on the remaining nodes. A node that fails in one operation and takes part in the "
            "next has the new tid but lacks the earlier write. Likewise, a node that missed a recovery takes the new "
            "tid but keeps a write that the recovery has dropped. The shortest trace shows this second case."
        ),
        mended="A node accepts a write only if it has exactly the preceding version.",
    ),
    "P10": Finding(
        repair="blank_is_no_evidence",
        title="A blank disk votes",
        lines="1425-1434",
        claims=("C97",),
        story=(
            "A master with a new, empty disk is treated like any lagging node. A majority that includes it can "
            "conclude that nothing was ever written."
        ),
        mended="A blank disk makes no promise and reports no version.",
    ),
    "P11": Finding(
        repair="record_replacement",
        title="A master votes after its disk was replaced",
        lines="1425-1434",
        claims=("C97",),
        story=(
            "An acknowledgement may have depended on the old disk, and a front end may still hold its promise. Once "
            "any session has filled the new disk, it counts as if it were the old one."
        ),
        mended=(
            "A replacement is recorded by a write that commits without the new disk. Only a version with that record "
            "may fill it."
        ),
    ),
    "P12": Finding(
        repair="disabled_is_evidence",
        title="The cluster cannot recover from a common outage",
        lines="1395-1403",
        claims=("C97",),
        story=(
            "A disconnected node is write-disabled until it is resynchronized from a good node. If a majority was "
            "disconnected, there is no good node, although no data is lost."
        ),
        mended="A write-disabled node can make promises, and its version counts in a recovery.",
    ),
    "P13": Finding(
        repair="volatile_is_evidence",
        title="A write is flushed after a recovery that missed it",
        lines="1395-1401",
        claims=("C83", "C97"),
        story=(
            "A node reports its on-disk version while a write is still dirty in memory, and flushes it afterwards. The "
            "old session counts that flush and acknowledges a write that the new session lacks."
        ),
        mended="In a recovery, a node reports the version in its memory.",
    ),
    "P14": Finding(
        repair="fixed_majority",
        title="A majority of the reachable nodes is not a quorum",
        lines="408-430",
        claims=("C34", "C97"),
        story="Each side of a partition has a majority of the nodes that it can reach.",
        mended="A quorum is a majority of all configured masters.",
    ),
    "P15": Finding(
        repair="keep_old_version",
        title="An interrupted resynchronization destroys the last copy",
        lines="1440-1443",
        claims=("C95", "C97"),
        story=(
            "A pass overwrites its target in place, so until it completes the target holds neither version. That can "
            "destroy the only reachable copy of the highest version."
        ),
        mended="The target keeps its old version until the copy is complete.",
    ),
    "P16": Finding(
        repair="exclusive_pass",
        title="A busy front end starves a resynchronization",
        lines="1440-1443",
        claims=("C97",),
        story=(
            "Each pass copies a snapshot. Under continuous writes there is always a newer version by the time it "
            "finishes."
        ),
        mended="A target that was overtaken gets one pass during which no write may begin.",
    ),
    "P17": Finding(
        repair="replacement_first",
        title="A busy front end keeps a replaced master out",
        lines="1440-1443",
        claims=("C97",),
        story="Recording a replacement is an ordinary write. If other writes always come first, it never happens.",
        mended="Recording a replacement takes priority over other writes.",
    ),
    "P18": Finding(
        repair="sound_votes",
        title="Masters without a valid version answer a read",
        lines="421-428, 472",
        claims=("C34", "C35"),
        story="This is F02 at the protocol level: a blank master and a lagging one form a majority for an old tid.",
        mended="Only masters with a complete version answer a hard read.",
    ),
    "P19": Finding(
        repair="stamp_last",
        title="A resync target votes before its copy is complete",
        lines="1409-1414, 1440-1443",
        claims=("C86", "C95"),
        story=(
            "Incremental resynchronization compares mirror_tid from the root down. If the root gets the new tid before "
            "its subtree is copied, the node looks synchronized."
        ),
        mended="A copy gets its version's tid only when it is complete.",
    ),
    "P20": Finding(
        repair="spare_kept_version",
        title="Freeing space destroys the last copy",
        lines="1436-1438",
        claims=("C94", "C97"),
        story=(
            "A full node deletes older snapshots. The version that a target keeps until its copy is complete is such a "
            "snapshot."
        ),
        mended="Freeing space never deletes the version kept for a running pass.",
    ),
    "P21": Finding(
        repair="durable_mark",
        title="A directory's tid hides an interrupted copy",
        lines="1411-1413, 1429-1431",
        claims=("C91", "C92"),
        story=(
            "A pass marks the elements that it is copying only in memory. If a flush stores part of the copy and the "
            "node then restarts, the tids on its disk suggest a complete version, and a later pass may skip it."
        ),
        mended="An element carries a durable mark from the start of its copy until its whole subtree is certified.",
    ),
    "P22": Finding(
        repair="compare_equal",
        title="An unacknowledged write survives below the root",
        lines="1411-1413",
        claims=("C92", "C97"),
        story=(
            "A target that holds an abandoned write has a higher tid but not a newer version, so copying only older "
            "elements keeps that write."
        ),
        mended="Only an equal tid certifies a subtree.",
    ),
    "P23": Finding(
        repair="children_first",
        title="A directory is certified before its leaves",
        lines="1440-1443",
        claims=("C92", "C95"),
        story="A top-down pass may finish a directory as soon as it has visited it, before its subtree is done.",
        mended="A mark is removed only when everything below it is certified.",
    ),
    "P24": Finding(
        repair="whole_flush",
        title="A torn flush shows a mixture of versions",
        lines="1409-1414",
        claims=("C86",),
        story="If blocks are flushed in place, one by one, a crash leaves new leaves under an old root.",
        mended="A flush writes new blocks first, and then the volume header that refers to them.",
    ),
    "P25": Finding(
        repair="flush_between_writes",
        title="Half of a multi-chain write is flushed",
        lines="1395-1401",
        claims=("C83", "C86"),
        story="A flush during an operation stores part of it under the tid of the whole.",
        mended="A flush waits for running operations.",
    ),
    "P26": Finding(
        repair="lower_tids",
        title="A target with an abandoned write never gets back in sync",
        lines="1411-1413",
        claims=("C97",),
        story=(
            "The chain layer only ever raises tids. The higher tid of an abandoned write therefore stays, and never "
            "matches the source."
        ),
        mended="A pass gives an element the tid of the version that it certifies, even if it is lower.",
    ),
    "P27": Finding(
        repair="mark_leaf",
        title="A half-copied element looks like the old version",
        lines="1411-1413, 1429-1431, 1440-1443",
        claims=("C92", "C95", "C97"),
        story=(
            "An element keeps its old tid until its copy is complete. Suppose that the pass is interrupted, and the "
            "unacknowledged version that it was copying is lost with its source. A recovery then makes the old version "
            "current. Its tid matches the half-copied element, which the next pass skips."
        ),
        mended="An element carries a mark while it is copied, and its tid is ignored meanwhile.",
    ),
}

ORIGINAL_MECHANISMS = frozenset(
    {
        "disable_on_disconnect",  # L1403
        "disable_on_write_failure",  # L1395-1401
        "resync_before_eligible",  # L1397-1401
        "fixed_majority",  # L408-409
        "resolve_at_begin",  # L331: locking resolves
        "whole_flush",  # of HAMMER2 as a whole
        "flush_between_writes",  # L1397: running transactions are allowed to complete
    }
)
"""The mechanisms that the original's comments describe, read literally."""
