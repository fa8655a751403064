"""The defects of upstream's resynchronization, as the reference shows them.

``python -m hammer2_proofs.upstream.sync`` checks that the properties named here are exactly those that upstream
violates. ``hammer2_oracle.findings.real`` has the evidence from the real code, and the defects that lie outside the
model. data/findings/sync.jsonl has a smallest run for each finding and property.

Upstream resynchronizes each node with a kernel thread. The *own node* is the one that this thread brings up to date. A
*visit* of an inode compares it with the quorum's, and inserts, replaces and destroys its children to match.

A *switch* turns on one repair in the reference. Some repairs do harm alone, so they are applied in *steps*: groups of
switches that make no input worse. ``PATCHES`` are the candidates for a step, and ``GROUPS`` the three steps that were
found, also called the *three patches*. So "step 3" is ``avoid_panics``.
"""

from collections.abc import Collection
from typing import Final, NamedTuple

from hammer2_models.upstream.sync.properties import BY_NAME
from hammer2_models.upstream.sync.repairs import OF_THE_THREAD, OF_THE_VOTE, Repairs, applying

VOTE: Final = "vote"
"""In a list of switches, this name stands for all repairs of the vote together."""
GROUPS: Final[tuple[tuple[str, ...], ...]] = (
    ("resize",),
    ("scan_inodes_only",),
    ("avoid_panics",),
)
"""The three patches. None makes an input of the reference worse, but they do not give a correct replica."""
THREE_PATCHES: Final = applying([switch for group in GROUPS for switch in group])
"""The ``Repairs`` in which exactly the switches of ``GROUPS`` are on."""
REMAINING: Final = {"R01": "copies_reach_the_disk", "S19": "the_thread_never_panics"}
"""Failures of the real code with the three patches, and the properties by which the explorer must find them."""
GUARANTEED: Final = ("the_thread_never_panics", "no_worker_is_stranded")
"""The properties that hold in the reference after the last step, except that a create which fails halfway crashes."""
DESIGN: Final = ("hold_writes", "skip_stale", "quiet_flush", "complete_handles")
"""These switches do what the upstream kernel cannot. They only show that the properties can be met together."""
PATCHES: Final = (VOTE, *(repair for repair in OF_THE_THREAD if repair not in DESIGN))
"""The repairs that need only what a kernel thread can know and do."""


def repairs_of(switches: Collection[str]) -> Repairs:
    """Apply the repairs of some steps."""
    return applying({*switches, *(OF_THE_VOTE if VOTE in switches else ())})


class Finding(NamedTuple):
    """A defect, and the switch that repairs it. Bare line numbers are those of hammer2_synchro.c."""

    title: str
    repair: str
    breaks: tuple[str, ...]
    """Properties that it violates. The run of the first is the example."""
    place: str
    """Its location in upstream's C source."""
    needs: str
    """The circumstances in which it occurs."""
    cause: str
    example: str
    """The stored run of the first property, in words."""
    loss: str
    """The damage that it does."""
    remedy: str
    """The patch, or what a change of design would have to provide."""
    recorded: int | None
    """The id of a C run in data/golden/sync-public.jsonl.xz that violates the first property through this defect."""
    linux_port: str = ""
    """The report of the Linux port, which runs the thread in a real kernel."""
    masked: bool = False
    """Upstream, defects of the vote strike first. Its runs are therefore those with the vote repaired."""
    also_cured_by: tuple[str, ...] = ()
    """Larger repairs that would hide it."""

    @property
    def needs_design(self) -> bool:
        """Whether the reference's repair is one that the upstream kernel could not carry out."""
        return self.repair in DESIGN

    @property
    def of_the_vote(self) -> bool:
        """Whether it goes away with the vote's repairs."""
        return self.repair in OF_THE_VOTE

    @property
    def shown_with(self) -> tuple[str, ...]:
        """The repairs that are applied in its runs."""
        return OF_THE_VOTE if self.masked else ()


_SLAVES: Final = "`hammer2_sync_slaves` in `hammer2_synchro.c`"
_INSERT: Final = "`hammer2_sync_insert` in `hammer2_synchro.c`"
_REPLACE: Final = "`hammer2_sync_replace` in `hammer2_synchro.c`"
_CHECK: Final = "`hammer2_cluster_check` in `hammer2_cluster.c`"
_COLLECT: Final = "`hammer2_xop_collect` in `hammer2_admin.c`"

FINDINGS: Final = {
    "R01": Finding(
        "Copied inodes never reach the disk of a mounted PFS",
        "deep_flush",
        ("copies_reach_the_disk",),
        place="`hammer2_flush_core` in `hammer2_flush.c`, lines 559-574",
        needs="a pass while the PFS is mounted",
        cause="On a mounted PFS a flush stops at inodes, because a sync flushes each queued inode separately. Only the "
        "front end queues inodes. Those that the thread has copied stay in memory, while the root is written with its "
        "entries and the master's tid.",
        example="The slave copies a file, and is unmounted cleanly. Its disk has the new root without that copy.",
        loss="Every new or changed file on this node. After the next mount the roots have equal tids, so the thread "
        "does nothing.",
        remedy="Let the flush of the root descend into the inodes. The reference does so on any node, and the real "
        "change only on a slave.",
        recorded=None,
    ),
    "S02": Finding(
        "A block that changes its size is copied at its old size",
        "resize",
        ("only_agreed_contents_are_written", "the_thread_never_panics", "success_means_synchronized"),
        place=f"{_REPLACE}, lines 939-945",
        needs="a file that grows or shrinks",
        cause="Where the sizes differ, replace resizes the own chain to the size that it already has. It then copies "
        "that many bytes (line 1041).",
        example="A file grows from 1 KB to 2 KB while the slave is away. It gets the new tid and the first 1 KB.",
        loss="The end of the block, under the right tid. If the block has shrunk, the copy reads beyond the end of its "
        "source. After a hash collision, a directory entry can get a wrong name, or crash the kernel.",
        remedy="In line 941, take the radix of `focus->bytes`. In line 942, pass the tid 0 instead of `mtid`. The "
        "resize stores its tid before it allocates, so on ENOSPC the old contents would keep the quorum's tid.",
        recorded=271,
        linux_port="It found this with KASAN on 2026-10-16, saw it at DragonFly's head, and has staged a patch.",
    ),
    "S18": Finding(
        "A node that lacks an inode is sent another chain, and its worker sleeps forever",
        "scan_inodes_only",
        ("no_worker_is_stranded",),
        place=f"{_SLAVES}, line 604, and `hammer2_xop_scanall` in `hammer2_xops.c`, line 974",
        needs="two nodes that lack the newest file",
        cause="The in-memory inode takes whichever chain each node has just fed. A node that lacks the inode has fed "
        "its next chain. If that is a directory entry, the node's worker looks for children in it, and "
        "`hammer2_chain_lookup` never returns (`hammer2_chain.c`, line 2817).",
        example="Both slaves lack inode 3. Slave 1 has fed entry 8 instead, so when slave 2 scans inode 3, the worker "
        "of slave 1 looks into that entry. The pass itself succeeds.",
        loss="One worker thread of the other node, and every request that is later queued for it.",
        remedy="Before the lookup in `hammer2_xop_scanall`, test that `parent` is an inode. If it is not, unlock and "
        "drop it, and return without feeding anything, not even an end mark. The vote then sees the same as before. "
        "The wrong chain stays in the in-memory inode; see S13.",
        recorded=1995,
        also_cured_by=("complete_handles",),
    ),
    "S19": Finding(
        "The thread panics when its own node is not as it expects",
        "avoid_panics",
        ("the_thread_never_panics",),
        place=f"{_SLAVES}, lines 417 and 692, and `hammer2_sync_insert`, line 758",
        needs="a full disk, a damaged inode, or a file removed during a pass",
        cause="The thread assumes that each earlier change has worked, and that nothing else changes its node. S03, "
        "S06, S09, S14 and S15 each break that assumption. So does a create that fails halfway: "
        "`hammer2_chain_create` links the chain (`hammer2_chain.c`, line 3618) before it allocates the block (line "
        "3644). Without space, the chain stays in memory with the tid 0, no block and no error, and insert returns 0.",
        example="The slave has no space for a new inode, and the create fails before it links the chain. The "
        "thread visits that inode all the same.",
        loss="The kernel panics.",
        remedy="Return EIO from `hammer2_sync_slaves` in three places, after the usual unlocks and retire. (1) Before "
        "line 417, if `ip->cluster.array[idx].chain` is NULL. (2) In line 692, if `parent` is NULL; skip the replace. "
        "(3) In line 758, if the lookup finds a chain, or `*parentp` has an error or is an inode with DIRECTDATA; skip "
        "the create. Report that case apart from the others, since line 844 overwrites the error, and leave the scan "
        "loop at once with `merror` set. The pass then fails, and the other defects remain. **This does not cure a "
        "full disk**: an inode whose create failed halfway passes all three tests.",
        recorded=3837,
        also_cured_by=("check_changes",),
    ),
    "S17": Finding(
        "A new indirect block marks an unfinished inode as up to date",
        "stamp_last",
        ("success_means_synchronized", "an_equal_tid_means_equal_contents"),
        place=f"{_INSERT}, lines 761-765",
        needs="more than four chains below one inode",
        cause="Insert creates a block or directory entry with its final tid. If the parent is full, "
        "`hammer2_chain_create` makes an indirect block and gives that tid to the parent (`hammer2_chain.c`, line "
        "4058). The thread later finds equal tids, and skips the parent. The reference makes an indirect block "
        "only for the fifth child. The real code makes more, and showed the defect at a later child.",
        example="A new slave copies a few files. The fifth chain gives the root the master's tid, so the root's own "
        "attributes are never copied.",
        loss="The root's new attributes. If the pass is interrupted, also whatever was not yet copied.",
        remedy="The patch of S07, which passes the tid 0 to the create.",
        recorded=None,
    ),
    "S01": Finding(
        "A late master makes the thread delete files that all masters have",
        "wait_for_pending",
        (
            "no_agreed_chain_is_lost",
            "arrival_order_is_irrelevant",
            "an_undisturbed_pass_converges",
            "current_inodes_are_not_scanned",
        ),
        place=f"{_CHECK}, lines 903-909; the thread deletes in line 523",
        needs="healthy nodes: two masters and a slave, or four masters",
        cause="The vote skips a key when a master answers late. The thread takes the gap for a deletion, destroys its "
        "own copy, and then gives the parent the quorum's tid.",
        example="All three nodes have one file. One master lists it before the other has answered, so the vote skips "
        "it, and the slave deletes it.",
        loss="This node's copy of a block or file. The masters that answered keep theirs. Later passes see equal tids, "
        "and do not bring it back until the parent changes again.",
        remedy="Wait while the pending masters can still complete a quorum.",
        recorded=2315,
    ),
    "S08": Finding(
        "The thread waits forever unless the other masters agree",
        "done_ends",
        ("the_thread_never_hangs",),
        place=f"{_COLLECT}, lines 903-948; the thread waits in line 414",
        needs="healthy nodes: two masters, or three while one is behind",
        cause="The own node is not asked, and the answer about an inode has no end mark. So the vote waits for nodes "
        "that will never answer again. A slave of two masters hangs too, if they answer one after the other.",
        example="One of two masters asks the other about the root. One answer is no quorum, and no second one comes.",
        loss="All resynchronization of that node. The thread can no longer be stopped.",
        remedy="Treat a node that has left, or was never started, as failed. Each of two masters then fails every "
        "pass instead, because its own copy has no vote; curing that needs a change of design.",
        recorded=719,
    ),
    "S06": Finding(
        "A full node is marked as up to date without the data",
        "check_changes",
        ("success_means_synchronized", "the_thread_never_panics"),
        place=f"{_SLAVES}, lines 523-575 and 693",
        needs="a full disk, even for a moment",
        cause="The thread ignores the results of insert, replace and destroy, and gives the parent the quorum's tid.",
        example="The slave has no space for the block of a new file. The file still gets its tid.",
        loss="Every change that failed, for good.",
        remedy="First make the errors visible: line 844 must keep an earlier error, and destroy must return that of "
        "the delete in line 893. ENOSPC does not set `chain->error`. Then, if `nerror` is not 0, leave the scan loop "
        "before line 592 with that code in `merror`, and also return the code of line 693. Later keys then wait until "
        "the failing change works.",
        recorded=4004,
        linux_port="It reported this. It tried stopping at the first failure, and withdrew that as later keys starved.",
    ),
    "S03": Finding(
        "A write marks a stale node as up to date",
        "skip_stale",
        (
            "an_equal_tid_means_equal_contents",
            "no_agreed_chain_is_lost",
            "the_thread_never_panics",
            "a_node_catches_up_under_writes",
        ),
        place=f"{_SLAVES}, line 421, which trusts the tid that `hammer2_flush.c` raises in lines 1085-1086",
        needs="a write before a node has caught up",
        cause="A write also goes to a node that is behind, and the next flush gives its tid to the inodes above it. "
        "The thread then finds equal tids and stops.",
        example="The slave is behind when a write reaches both nodes. Their roots now have the same tid.",
        loss="Everything that the node had missed. A master in this state votes with the right tid.",
        remedy="A slave can be left out of all writes. For a master, the front end would have to leave it out while it "
        "is stale, and know when it has missed a write. In the reference that alone starves the node under steady "
        "writes. Writes must be held off for a last pass, as the 2015 design says.",
        recorded=4897,
    ),
    "S16": Finding(
        "A write that has reached only the own node is deleted",
        "hold_writes",
        ("no_write_in_flight_is_undone",),
        place=f"{_SLAVES}, lines 518-524",
        needs="a write during a pass",
        cause="A write reaches the nodes at different times. If the own node is first, the thread sees a chain that "
        "the quorum lacks, and deletes it.",
        example="A new name reaches the slave first. The thread deletes it just before it reaches the master.",
        loss="This node's copy of an acknowledged write. A slave gets it back in a later pass. One of three masters "
        "can keep the write's tid without the file, and vote with it.",
        remedy="The thread cannot tell a write in flight from one that failed. It would have to wait for the writes "
        "in flight and their flushes, and hold new ones off while it deletes. A slave that is left out of all "
        "writes needs no such barrier.",
        recorded=None,
        linux_port="It saw 66 keys deleted that were newer than the source, and now keeps such chains.",
    ),
    "S04": Finding(
        "A flush marks a half-copied directory as up to date",
        "quiet_flush",
        ("success_means_synchronized", "an_equal_tid_means_equal_contents"),
        place=f"{_SLAVES}, lines 527-575, and `hammer2_flush.c`, lines 1085-1086",
        needs="a periodic flush during a pass",
        cause="The thread holds an inode's tid back until its children are complete. But a flush raises that tid to "
        "the highest among the children, which is often the one that the thread is waiting for.",
        example="The slave is flushed just after a file is copied. Its root takes the file's tid, and is then skipped.",
        loss="The inode's new attributes. If the pass is interrupted, also the children that were not yet copied.",
        remedy="The flush would have to pass up only the tids of front-end writes. It cannot tell who changed a chain "
        "or an indirect block, except on a slave that only the thread writes.",
        recorded=4526,
        linux_port="It reported this.",
    ),
    "S05": Finding(
        "A file is deleted when the other masters disagree on its version",
        "report_conflict",
        ("only_outvoted_chains_are_deleted",),
        place=f"{_COLLECT}, lines 956-964",
        needs="three masters, and a write during a pass",
        cause="The vote skips a key that the masters have at different tids, and the own node's copy has no vote. The "
        "thread takes the gap for a deletion.",
        example="A file is rewritten on the own master and on one other. The two others now disagree on it.",
        loss="This node's copy of a file that every master has. It can be one of the two copies of an acknowledged "
        "write.",
        remedy="Return EDEADLK from collect instead of skipping the key.",
        recorded=4601,
    ),
    "S09": Finding(
        "The node's own damaged chains are never repaired",
        "replace_damaged",
        ("an_undisturbed_pass_converges", "the_thread_never_panics", "every_pass_ends"),
        place=f"{_REPLACE}, lines 935-936",
        needs="a damaged block on the own node",
        cause="Replace leaves a chain with an error alone, and the parent gets the quorum's tid all the same. A "
        "damaged inode can also make the thread visit it without end.",
        example="The slave's old copy of a block fails its check. The thread skips the new one, and returns 0.",
        loss="The chain stays unreadable although a quorum has it.",
        remedy="Read each own chain in the scan: lines 465, 637 and 906 must use LOOKUP_ALWAYS instead of NODATA. If "
        "the chain has an error, destroy it, so that the next round inserts it afresh. If that delete fails, or the "
        "visited inode itself has an error, end the visit with that code. An unreadable indirect block shows only in "
        "`serror`, and is not repaired.",
        recorded=4087,
    ),
    "S07": Finding(
        "An I/O error in an insert leaves an empty block with the right tid",
        "stamp_last",
        ("only_agreed_contents_are_written",),
        place=f"{_INSERT}, lines 761-771",
        needs="an I/O error on the own node",
        cause="A new block has its final tid before its contents. The create has allocated the space, so only an I/O "
        "error of the buffer can come between them.",
        example="The slave creates a block, and then fails to get its buffer.",
        loss="The contents of the block. Its tid is right, so that no later scan copies it again.",
        remedy="Pass the tid 0 in lines 765 and 769, since the modify also stores its tid before it gets the buffer. "
        "Remove the assertion in line 782, and set `chain->bref.modify_tid` to `mtid` after the copy. Do the same in "
        "lines 946 and 956, unless `mtid` is 0.",
        recorded=3622,
    ),
    "S10": Finding(
        "A failed vote counts as success",
        "report_no_quorum",
        ("success_means_synchronized",),
        place=f"{_SLAVES}, lines 414-437",
        needs="a damaged copy, or missing masters",
        cause="If the first vote of a visit fails, the visit returns 0.",
        example="The master's root is damaged, so the vote fails. The pass returns 0 with the node still behind.",
        loss="The warning that the node is out of date.",
        remedy="Before line 436, return EIO if `merror` is not 0. With upstream's vote, one damaged slave then fails "
        "the passes of a node that is up to date.",
        recorded=5616,
    ),
    "S11": Finding(
        "One damaged copy on any node stops the resynchronization",
        "sound_copies",
        ("a_minority_cannot_stop_a_pass",),
        place=f"{_CHECK}, lines 949-950",
        needs="a damaged block on another node",
        cause="The vote returns the error of any copy at the winning tid, even that of a slave.",
        example="The master is intact, but the other slave has a damaged root.",
        loss="The node stays out of date.",
        remedy="Leave damaged copies out of the vote.",
        recorded=292,
    ),
    "S12": Finding(
        "One failing master stops the resynchronization",
        "failed_masters",
        ("a_minority_cannot_stop_a_pass",),
        place=f"{_CHECK}, lines 852-858",
        needs="a master whose scan fails",
        cause="The vote on the end of a scan returns the error of any master that has failed.",
        example="Two of three masters are intact, and the third cannot list the root.",
        loss="The node stays out of date.",
        remedy="Count only the masters that finished without an error as votes for the end.",
        recorded=3608,
    ),
    "S13": Finding(
        "A master that answers late is left out of the whole subtree",
        "complete_handles",
        ("a_minority_cannot_stop_a_pass", "arrival_order_is_irrelevant"),
        place=f"{_SLAVES}, line 604",
        needs="a late master, and a fault on another",
        cause="The in-memory inode takes the chains that have arrived when the quorum is reached. A late master has "
        "none there, and is not asked about anything below that inode.",
        example="With the vote repaired, an intact master is late for a file, and a faster one has a damaged copy.",
        loss="The pass fails, although a quorum is intact.",
        remedy="Each node would have to find the inode itself when it is first asked. The thread cannot look into the "
        "nodes for it without waiting for a stalled one.",
        recorded=None,
        masked=True,
    ),
    "S14": Finding(
        "Inodes of a failed pass are visited again after they are gone",
        "drop_stack",
        ("the_thread_never_panics",),
        place="`hammer2_primary_sync_thread` in `hammer2_synchro.c`, lines 190-191",
        needs="a failed scan of the root, and then a write",
        cause="If the scan of the root fails, the inodes that it has deferred stay on the list. A later pass visits "
        "them with their old chains.",
        example="The scan of the root fails after one inode. That inode is deleted before the next pass reaches it.",
        loss="The kernel panics, which step 3 prevents in the reference. After a stop, the inodes leak.",
        remedy="Before line 242, empty the list as lines 230-235 do.",
        recorded=5296,
    ),
    "S15": Finding(
        "The largest key is inserted twice",
        "top_key",
        ("the_thread_never_panics",),
        place=f"{_COLLECT}, lines 965-966",
        needs="the key 2^64-1",
        cause="Collect returns that key again and again. The second time, the thread inserts a chain that exists.",
        example="The master has a directory entry with that key.",
        loss="The kernel panics, which step 3 prevents in the reference.",
        remedy="End the scan after the largest key.",
        recorded=5981,
    ),
}


class Row(NamedTuple):
    """A property, its verdicts with no repairs, the vote's and all, and the findings that violate it."""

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
            verdict[bool(numbers)],
            verdict[any(not FINDINGS[number].of_the_vote for number in numbers)],
            "explored",
            " ".join(numbers),
        )
        for name, numbers in ((name, findings_of(name)) for name in BY_NAME)
    ]
