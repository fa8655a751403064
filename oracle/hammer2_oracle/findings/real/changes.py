"""The changes that were tried on the real code, and the sets in which they were tried.

Unlike a repair, which is a switch in the Python model, a *change* is an edit of the C code, described here in words.
The numbers in ``place`` are source lines. ``outcomes`` selects recorded runs by their exact set of changes, so the sets
below must match those that were run.
"""

from typing import Final, NamedTuple


class Change(NamedTuple):
    """One change of DragonFly BSD f875a8eec7. File and function names lack their prefix ``hammer2_``."""

    place: str
    edit: str
    finding: str = ""
    """The finding that it is meant for."""


CHANGES: Final = {
    "resize": Change(
        "synchro.c, `sync_replace`, 941-942",
        "Resize to the radix of `focus->bytes`, and give the resize the tid 0.",
        "S02",
    ),
    "scan_inodes_only": Change(
        "xops.c, `xop_scanall`, 974",
        "If `parent` is not an inode, release it and return without feeding anything.",
        "S18",
    ),
    "avoid_panics": Change(
        "synchro.c, `sync_slaves`, 417 and 692; `sync_insert`, 758",
        "End the visit with EIO if the own chain or its parent is missing, if the key to insert exists, or if its "
        "parent is damaged or has embedded data.",
        "S19",
    ),
    "range": Change(
        "chain.c, `chain_indkey_dir`, 4951",
        "If the parent is an indirect block, stop the loop once `keybits + 1` reaches the parent's keybits.",
        "R02",
    ),
    "max_tid": Change(
        "chain.c, `chain_indirect_maintenance`, 4424, 4488 and 4543",
        "In these three calls, use the parent's tid if it is higher than the one that is passed.",
        "R03",
    ),
    "thread_only": Change(
        "admin.c, `xop_start_except`, 561",
        "Leave SLAVE nodes out of every request, except the flush of the PFS root.",
    ),
    "deep_flush": Change(
        "flush.c, `xop_inode_flush`, 1340",
        "Leave out FLUSH_INODE_STOP if the node is a SLAVE.",
        "R01",
    ),
    "no_lock": Change(
        "inode.c, `inode_get`, 856 and 949; synchro.c, `sync_slaves`, 607-608",
        "If the caller names a slot, take no lock to repoint that slot of an existing inode, and return old and new "
        "inodes with a reference and no lock. Delete the caller's ref and unlock.",
        "R06",
    ),
    "keep_chain": Change(
        "inode.c, `inode_repoint`, 1380",
        "Never replace the chain of a SLAVE with NULL.",
    ),
    "lock_source": Change(
        "synchro.c, `sync_slaves`, 518-578 and 693-696",
        "Hold a shared lock on the focus, with its data resolved, during both ranges. Release it also at the exit "
        "that `avoid_panics` adds.",
    ),
    "exclude_sync": Change(
        "synchro.c, `primary_sync_thread`, 178 and 243",
        "Open and close the transaction as a flush, so that a sync and a pass exclude each other.",
        "R10",
    ),
    "own_tids": Change(
        "flush.c, `flush_core`, 1085; synchro.c, `sync_insert`, 765",
        "Let the flush of a SLAVE leave the parent's tid alone. Give the create the tid 0.",
    ),
    "no_collapse": Change(
        "flush.c, `flush_core`, 1058",
        "Do not call `chain_indirect_maintenance` for a SLAVE.",
    ),
    "freeze": Change(
        "vfsops.c, `pfsfree_scan`, 800; `vfs_unmount`, 1644",
        "Before these syncs, freeze every resynchronization thread and wait until it is frozen. In `vfs_unmount`, "
        "unfreeze them after line 1652.",
        "R09",
    ),
    "inum": Change(
        "synchro.c, `sync_replace`, 1000; flush.c, `flush_core`, 919",
        "Copy the source's `pfs_inum` if it is higher, and never let the flush lower it.",
        "R07",
    ),
    "stop_on_error": Change(
        "synchro.c, `sync_insert`, 831; `sync_slaves`, 592 and 693; `sync_destroy`, 893; `primary_sync_thread`, 242",
        "After a failed insert, delete the new chain and release it. Leave the scan with EIO after any failed change, "
        "and pass on the errors of the last replace and of the delete. Discard the deferred inodes after each pass.",
        "S19",
    ),
    "vote": Change(
        "cluster.c, `cluster_check`, 814-942; admin.c, `xop_collect`, 857-966",
        "Make all repairs of [the decision table](../reference/decision-table.md) at once.",
    ),
    "wait_all": Change(
        "admin.c, `xop_collect`, 933",
        "As long as the cursor is 0, go on waiting (EINPROGRESS) until each running node has fed a chain or an end "
        "mark.",
        "R05",
    ),
    "null_chain": Change(
        "inode.c, `inode_chain_and_parent`, 459; chain.c, `chain_inode_find`, 6108-6109",
        "If the slot is empty, return NULL for both chain and parent. Delete the caller's unlock and drop of NULL.",
        "R08",
    ),
    "keep_type": Change(
        "xops.c, `xop_inode_chain_sync`, 1588",
        "In a PFS root, preserve `pfs_type`, `pfs_subtype`, `pfs_fsid`, `name_key` and `name_len`.",
        "R04",
    ),
    "queue": Change(
        "synchro.c, `sync_slaves`, after 700",
        "Call `inode_delayed_sideq` for the finished inode, unless it is the root. **This can hang an unmount.**",
        "R01",
    ),
    "revisit": Change(
        "synchro.c, `primary_sync_thread`, 185; `sync_slaves`, 421",
        "Let equal tids end only the first visit of the root in each pass.",
    ),
    "hold": Change(
        "synchro.c, `sync_slaves`, 604",
        "Keep the own chain referenced and held for the duration of `inode_get`.",
        "R06",
    ),
}

UPSTREAM: Final = frozenset[str]()
THREE_PATCHES: Final = frozenset({"resize", "scan_inodes_only", "avoid_panics"})
FOUR_MORE: Final = THREE_PATCHES | {"queue", "range", "max_tid", "revisit"}
"""Enough for passes without writes or faults."""
TEN: Final = frozenset({
    "resize", "avoid_panics", "range", "max_tid", "thread_only",
    "deep_flush", "no_lock", "keep_chain", "lock_source", "exclude_sync",
})  # fmt: skip
"""The smallest set that was found for a slave under live writes."""
SLAVE_SET: Final = TEN | {"own_tids", "no_collapse", "freeze", "inum", "stop_on_error"}
VOTE: Final = frozenset({"vote"})
MASTER_SET: Final = VOTE | FOUR_MORE | {"keep_type", "wait_all", "null_chain", "no_lock", "inum"}

RECORDED_NAMES: Final = {
    "step1": {"resize"},
    "step2": {"scan_inodes_only"},
    "step3": {"avoid_panics"},
    "cured": SLAVE_SET,
}
"""The names in the recorded outcomes that differ from ours."""
