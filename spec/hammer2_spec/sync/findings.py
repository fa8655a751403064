"""The defects of upstream's resynchronization, most severe first, and the order in which to repair them.

``python -m hammer2_proofs.sync`` checks that the properties named here are exactly those that upstream violates, and
that no recommended step makes anything worse. data/findings/sync.jsonl has a smallest run for each finding and
property.
"""

from collections.abc import Collection
from typing import Final, NamedTuple

from hammer2_spec.sync.properties import BY_NAME
from hammer2_spec.sync.repairs import OF_THE_VOTE, Repairs, applying

VOTE: Final = "vote"
"""In a recommendation: all repairs of the vote, which are safe only together."""
GROUPS: Final[tuple[tuple[str, ...], ...]] = (
    ("resize",),
    (VOTE, "replace_damaged", "report_no_quorum"),
    ("stamp_last",),
    ("skip_stale", "quiet_flush", "check_changes", "drop_stack"),
    ("complete_handles",),
)
"""The steps of the repair. A port may stop after any of them."""
PRIORITY: Final = (
    "resize", VOTE, "skip_stale", "quiet_flush", "check_changes", "stamp_last", "replace_damaged", "report_no_quorum",
    "complete_handles", "drop_stack",
)  # fmt: skip
"""The order in which the derivation of the steps tries to reach the repairs."""


def repairs_of(switches: Collection[str]) -> Repairs:
    """Apply some recommended repairs."""
    return applying({*switches, *(OF_THE_VOTE if VOTE in switches else ())})


class Finding(NamedTuple):
    """A defect, and the switch that repairs it."""

    title: str
    repair: str
    breaks: tuple[str, ...]
    """Properties that it violates, the most telling first."""
    cause: str
    loss: str
    healthy: str
    """Whether healthy nodes can cause it."""
    remedy: str
    recorded: int | None
    """The id of a public recording that violates the first property through this defect."""
    stand_in: str = "No. The thread and the vote decide it, and both ran unmodified."
    masked: bool = False
    """Upstream, defects of the vote strike first. Its runs are therefore those with the vote repaired."""

    @property
    def of_the_vote(self) -> bool:
        """Whether it goes away with the vote's repairs."""
        return self.repair in OF_THE_VOTE

    @property
    def shown_with(self) -> tuple[str, ...]:
        """The repairs that are applied in its runs."""
        return OF_THE_VOTE if self.masked else ()


_REFUSAL: Final = (
    "In part. The stand-in decides which change fails, and fails it without any effect. The thread's reaction is real."
)

FINDINGS: Final = {
    "S01": Finding(
        "A late master makes the thread delete files that all masters have",
        "wait_for_pending",
        ("no_agreed_chain_is_lost", "arrival_order_is_irrelevant", "an_undisturbed_pass_converges"),
        "The vote skips a key when a master answers late. The thread takes the gap for a deletion, destroys its own "
        "copy, and then gives the parent the quorum's tid.",
        "The node's copy of a block, a file or a whole directory. The pass returns 0, and later passes see equal tids "
        "and do not bring it back until the parent changes again. Each master's thread can do this to its own node.",
        "Yes, by timing alone: with a slave and an even number of masters, or with four masters.",
        "Make the vote wait while the pending masters can still complete a quorum.",
        2315,
    ),
    "S02": Finding(
        "A block that changes its size is copied at its old size",
        "resize",
        ("only_agreed_contents_are_written", "the_thread_never_panics", "success_means_synchronized"),
        "Where the sizes differ, replace resizes the own chain to the size that it already has, and copies that many "
        "bytes. A directory entry whose name moves into a block gets a check code for a name. If the name moves out of "
        "its block, the thread follows a null pointer.",
        "The end of a block that has grown, or the name of a file, under the right tid. Or the kernel crashes.",
        "Yes, in every cluster and every arrival order. It is enough that a small file grows while a node is away.",
        "In `hammer2_sync_replace`, compute the new size from the focus instead of the own chain.",
        271,
    ),
    "S03": Finding(
        "A write marks a stale node as up to date",
        "skip_stale",
        ("an_equal_tid_means_equal_contents", "no_agreed_chain_is_lost", "the_thread_never_panics"),
        "A write gives its tid to the inodes above it, also on a node that is behind. The thread then finds equal tids "
        "and stops. During a pass, the thread can also set that tid back, or panic over an inode that the write "
        "removed.",
        "Everything that the node had missed. It stays missing, and a master in this state votes with the right tid.",
        "Yes. Any write between a node's return and the end of its first pass does it.",
        "Leave a node out of writes until its root has the quorum's tid, as claim C83 requires.",
        4897,
        "Yes. The write is a stand-in that reaches the slots which the record names. The real front end did not run.",
    ),
    "S04": Finding(
        "A flush marks a half-copied directory as up to date",
        "quiet_flush",
        ("an_equal_tid_means_equal_contents", "success_means_synchronized"),
        "The thread holds an inode's tid back until its children are complete. But a flush raises that tid to the "
        "highest among the children, and the newest child has the tid that the thread is waiting for.",
        "The inode's new attributes, and the children that were not yet copied if the pass is interrupted.",
        "Yes. A periodic flush during a pass is enough.",
        "Do not pass the tid of a chain that the thread changed up to its parent. Only front-end writes do that.",
        4293,
        "Yes. The flush is a stand-in, which follows the rule by which `hammer2_flush` updates a parent.",
    ),
    "S05": Finding(
        "A file is deleted when the other masters disagree on its version",
        "report_conflict",
        ("only_outvoted_chains_are_deleted",),
        "The vote skips a key that the masters have at different tids, and the own node's copy has no vote. The thread "
        "takes the gap for a deletion.",
        "The node's copy of a file that every master has. On a master, that can be one of the two copies of an "
        "acknowledged write.",
        "Yes, if a write reaches only some masters between the thread's ask and its scan.",
        "Make collect return EDEADLK instead of skipping the key.",
        4601,
        "In part. The masters come to disagree through a write, which is a stand-in.",
    ),
    "S06": Finding(
        "A full node is marked as up to date without the data",
        "check_changes",
        ("success_means_synchronized", "the_thread_never_panics"),
        "The thread ignores the results of insert, replace and destroy, and gives the parent the quorum's tid. After a "
        "failed create it has also lost its place, and follows a null pointer or creates a chain twice.",
        "Every change that failed, for good, although the pass returns 0. Or the kernel crashes.",
        "It takes a node that is out of space, even for a moment.",
        "End the visit with the code of the first change that fails.",
        3574,
        _REFUSAL,
    ),
    "S07": Finding(
        "A failed insert leaves an empty block with the right tid",
        "stamp_last",
        ("only_agreed_contents_are_written",),
        "Insert creates a block or directory entry with its final tid, and fills it only if the next modify succeeds.",
        "The contents of the block or entry. Its tid is right, so that not even a repeated scan copies it again.",
        "It takes a node that runs out of space between the two calls.",
        "Create the chain with tid 0, and let the modify set the tid.",
        3622,
        _REFUSAL,
    ),
    "S08": Finding(
        "The thread waits forever unless the other masters agree",
        "done_ends",
        ("the_thread_never_hangs",),
        "The own node is not asked, and an ask has no end mark. So the vote counts nodes as pending that will never "
        "answer again.",
        "All resynchronization of that node. The thread never reaches the point at which it looks at signals.",
        "Yes: on each master of a cluster with one or two masters, and on a master of three while another one is "
        "behind.",
        "Let collect treat a node that has left, or was never started, as failed.",
        719,
        "In part. The scheduling is a stand-in without timeouts, in which nothing else wakes the thread.",
    ),
    "S09": Finding(
        "The node's own damaged chains are never repaired",
        "replace_damaged",
        ("an_undisturbed_pass_converges", "the_thread_never_panics", "every_pass_ends"),
        "Replace leaves a chain with an error alone, and the parent gets the quorum's tid all the same. A damaged "
        "inode seems to have no children, and the attempt to insert one fails an assertion.",
        "The chain stays unreadable although a quorum has it, and the pass returns 0. Or the kernel panics, or the "
        "thread visits an empty damaged inode without end.",
        "No. It takes a damaged chain on the own node.",
        "Destroy a damaged chain that the scan meets, and insert it afresh. If the root is damaged, return its error.",
        4087,
        "In part. Chain errors are permanent in the stand-in, and the assertion is that of its create.",
    ),
    "S10": Finding(
        "A failed vote counts as success",
        "report_no_quorum",
        ("success_means_synchronized",),
        "If the first ask of a visit fails, the visit returns 0. For the root, the pass then reports success.",
        "The warning that the node is out of date, and that nothing is being done about it.",
        "No. It takes a damaged copy or missing masters. With the vote repaired, any lack of a quorum does it.",
        "Return EIO from the visit if its first ask fails.",
        5616,
    ),
    "S11": Finding(
        "One damaged copy on any node stops the resynchronization",
        "sound_copies",
        ("a_minority_cannot_stop_a_pass",),
        "The vote returns the error of any copy at the winning tid, even that of a slave.",
        "The node stays out of date, although a quorum has sound copies.",
        "No. It takes a damaged chain on one other node.",
        "Leave damaged copies out of the vote.",
        292,
    ),
    "S12": Finding(
        "One failing master stops the resynchronization",
        "failed_masters",
        ("a_minority_cannot_stop_a_pass",),
        "The vote on the end of a scan returns the error of any master that has failed.",
        "The node stays out of date for as long as one master cannot read a directory.",
        "No. It takes a master whose scan fails.",
        "Count only the masters that finished without an error as votes for the end.",
        3608,
    ),
    "S13": Finding(
        "A master that answers late is left out of the whole subtree",
        "complete_handles",
        ("arrival_order_is_irrelevant", "a_minority_cannot_stop_a_pass"),
        "A new handle takes whichever chains the slots have in hand when the quorum is reached. A late master has "
        "none, and is not asked about anything below that inode.",
        "Tolerance of faults: one bad copy among the fastest masters stops the pass, although a quorum is sound.",
        "No. It takes a late master, and a fault on another.",
        "Fill a new handle by looking the inode up below its parent on each node.",
        None,
        masked=True,
    ),
    "S14": Finding(
        "Handles of a failed pass are used again after their inodes are gone",
        "drop_stack",
        ("the_thread_never_panics",),
        "If the scan of the root fails, the handles that it has pushed stay on the stack, and after a stop they stay "
        "in memory. A later pass visits them with their old chains.",
        "The kernel panics if the inode was deleted in the meantime.",
        "No. It takes a failed scan of the root, and a write before the next pass.",
        "Empty the stack, and release its handles, at the end of every pass.",
        5296,
        "In part. The write is a stand-in, and so is the assertion that a deleted chain is not modified.",
    ),
    "S15": Finding(
        "The largest key is inserted twice",
        "top_key",
        ("the_thread_never_panics",),
        "Collect returns the key 2^64-1 again and again. The second time, the thread inserts a chain that exists.",
        "The kernel panics.",
        "Yes, but only with that one key.",
        "End the scan after the largest key.",
        5981,
        "In part. The assertion is that of the stand-in's create.",
    ),
}


class Row(NamedTuple):
    """One line of the property table."""

    name: str
    upstream: str
    repaired_vote: str
    repaired: str
    findings: str


def findings_of(name: str) -> list[str]:
    """List the findings that violate a property."""
    return [number for number, finding in FINDINGS.items() if name in finding.breaks]


def property_table() -> list[Row]:
    """Return the verdicts that verification must reproduce. "explored" means that a property holds within bounds."""
    verdict = {True: "refuted", False: "explored"}
    return [
        Row(
            name,
            verdict[bool(its)],
            verdict[any(not FINDINGS[it].of_the_vote for it in its)],
            "explored",
            " ".join(its),
        )
        for name, its in ((name, findings_of(name)) for name in BY_NAME)
    ]
