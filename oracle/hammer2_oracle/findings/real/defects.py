"""The defects that were observed on the real code, and lie outside the reference. R01 is modelled, with the S findings.

All of them need only healthy nodes, and remain after the three patches.
"""

from typing import Final, NamedTuple


class Defect(NamedTuple):
    """A defect with its recorded data. The texts may name figures."""

    title: str
    place: str
    needs: str
    cause: str
    loss: str
    figure: str
    """The figure that counts the histories which show it."""
    observed: str
    repaired: str
    """The measured effect of its changes."""
    caveat: str = ""
    linux_port: str = ""
    """The report of the Linux port, which runs the code in a real kernel."""


INDEPENDENT_OF_STAND_INS: Final = "By a reading of the kernel's source, only its rate depends on the stand-ins."

DEFECTS: Final = {
    "R02": Defect(
        "The first copy of 97 files panics",
        place="`hammer2_chain_indkey_dir` in `hammer2_chain.c`, line 4951",
        needs="a new node, and 97 files",
        cause="The loop widens the key range of a new indirect block without regard to its parent, so that the range "
        "can exceed the parent's. Two chains later collide in `hammer2_chain_insert` (line 362).",
        loss="The kernel panics at the next flush.",
        figure="range_panic",
        observed="Upstream panicked there in {range_panic} ordinary histories. The image set `97-files` shows one.",
        repaired="First copies of many files were exact in {first_copy_with} runs with the first ten changes of the "
        "slave set, and in {first_copy_without} if `range` was left out.",
    ),
    "R03": Defect(
        "A master's tid falls, so a slave misses a change",
        place="`hammer2_chain_indirect_maintenance` in `hammer2_chain.c`, lines 4424, 4488 and 4543",
        needs="the removal of a file",
        cause="A flush dissolves a changed indirect block if it is at most three quarters full and its children fit "
        "into the parent. That sets the parent's tid to the tid of the stored child with the highest key, or of the "
        "block itself if it is empty, even if that tid is lower. A mount resumes counting from the root's tid.",
        loss="If the tid returns to the one that a stale node has, the thread skips every change below it.",
        figure="single_fallen",
        observed="Even on one node, {single_fallen} histories left the root's tid below that of a descendant, with "
        "correct files. The record and the image set `tid-falls-back` show a slave that misses a change.",
        repaired="With the slave set, which has `max_tid`, the root's tid fell in {single_fallen_after}.",
    ),
    "R04": Defect(
        "A change of the root turns a slave into a master",
        place="`hammer2_xop_inode_chain_sync` in `hammer2_xops.c`, line 1588",
        needs="a change of the root directory",
        cause="Each node that runs the sync of a modified root overwrites its own metadata with the master's, which "
        "includes the PFS type.",
        loss="From the next mount on, the slave is a MASTER and votes, even if its copy is incomplete.",
        figure="became_master",
        observed="It happened in {became_master} histories with live writes. The image set `live-write` shows one.",
        repaired="With `keep_type` added, it happened in {became_master_after}. The slave set has `thread_only` "
        "instead, which keeps that request from a slave.",
        caveat=INDEPENDENT_OF_STAND_INS,
        linux_port="It [found this independently](https://github.com/jdmanring/linux_hammer2/blob/"
        "f7feae0e53a1e81e4634566dd4ec2e884eb8c379/doc/upstream/README-provenance.md) on 2026-10-18: the next mount "
        "counted two masters without a quorum, and every read gave EIO. It read the same assignment at DragonFly's "
        "head, but did not run it there. Its staged patch is close to `keep_type`: it also keeps `pfs_clid`, but not "
        "`name_key` and `name_len`.",
    ),
    "R05": Defect(
        "A late node misses writes, and still gets their tid",
        place="`hammer2_primary_xops_thread` and `hammer2_xop_start_except` in `hammer2_admin.c`, lines 1168 and 561, "
        "and `hammer2_xop_strategy_write` in `hammer2_strategy.c`, line 568",
        needs="a write, and a slave or a third master",
        cause="A request is finished when a quorum has answered, and a node that has not started it by then drops it. "
        "A node that is late for a create or a lookup also has no chain in the in-memory inode, and is sent no request "
        "for that inode. The next change that it does run gives it a current tid.",
        loss="That node's copy of the writes. The thread sees equal tids, and a master in this state votes.",
        figure="missed_writes",
        observed="With R04 repaired, {missed_writes} histories with live writes left a slave with wrong files under "
        "the master's root tid. The image set `live-write` shows a lost block.",
        repaired="With only `wait_all` and `keep_type`, a current slave with an idle thread was exact in "
        "{wait_all_idle} histories. Running the dropped requests instead gave {run_late}. With writes during passes, "
        "`wait_all` gave only {wait_all_busy}, even beside nine other changes; the slave set has `thread_only` "
        "instead. Three healthy masters with `vote` and `wait_all` were right in {three_write_wait_all} runs.",
        caveat=INDEPENDENT_OF_STAND_INS,
    ),
    "R06": Defect(
        "The thread gets stuck on an inode that another thread has locked",
        place="`hammer2_sync_slaves` in `hammer2_synchro.c`, line 604, and `hammer2_inode_get` in `hammer2_inode.c`, "
        "line 863",
        needs="two threads at one inode, as with two slaves",
        cause="The thread puts its own chain into the request's cluster without holding it. If the inode is locked, "
        "`hammer2_inode_get` gives up a hold on each chain of that cluster, including the one that was never taken.",
        loss="The pass never ends.",
        figure="stuck",
        observed="With two slaves that lack one file, a thread was stuck in {stuck} runs.",
        repaired="It was stuck in {stuck_no_lock} with `no_lock`, which the slave set has, and in {stuck_hold} with "
        "`hold`. With `hold`, {hang_hold} longer histories still hung; the one that was traced was a deadlock on full "
        "queues.",
    ),
    "R07": Defect(
        "A replica reuses inode numbers",
        place="`hammer2_sync_replace` in `hammer2_synchro.c`, lines 971-1012, and `hammer2_flush_core` in "
        "`hammer2_flush.c`, line 919",
        needs="a copy made while the PFS is not mounted",
        cause="The thread does not copy the inode counter, `pfs_inum`. The flush stores the counter from memory, which "
        "is 0 until the PFS is mounted.",
        loss="If the replica is later written on its own, new files get the numbers of existing ones. `image compare` "
        "warns of such a replica.",
        figure="promoted",
        observed="An operation failed or panicked on {promoted} replicas that were written alone.",
        repaired="With `inum` added, {promoted_after} were right.",
    ),
    "R08": Defect(
        "A lookup crashes on a late node",
        place="`hammer2_inode_chain_and_parent` in `hammer2_inode.c`, line 459",
        needs="a slave or a third master, even without writes",
        cause="A node that answered late has no chain in the in-memory inode. The function allows for that when it "
        "locks the chain, but then reads `chain->parent`.",
        loss="The kernel follows a null pointer.",
        figure="lookup_crash",
        observed="With three masters of which one is behind, {lookup_crash} runs that only read crashed there, "
        "despite `vote` and `wait_all`. It also strikes upstream, and with current masters.",
        repaired="With `null_chain` added, {lookup_after} were right. The slave set avoids the crash with "
        "`thread_only` and `keep_chain`.",
    ),
    "R09": Defect(
        "An unmount during a pass hangs or panics",
        place="`hammer2_pfsfree_scan` and `hammer2_vfs_unmount` in `hammer2_vfsops.c`, lines 806-815 and 1652",
        needs="an unmount during a pass",
        cause="The nodes' workers are stopped while the thread still sends them requests.",
        loss="The unmount never returns, or the assertion in `hammer2_admin.c`, line 262, finds a request in a queue.",
        figure="unmount_fails",
        observed="With the patches of S02, S18 and S19, {unmount_fails} such unmounts hung or panicked.",
        repaired="With the slave set, {unmount_after} histories were exact. In a smaller set, `freeze` ended the "
        "hangs, but {unmount_freeze} slaves had wrong files under the master's root tid.",
    ),
    "R10": Defect(
        "A power loss after a sync that met a pass can damage the master",
        place="`_hammer2_io_putblk` in `hammer2_io.c`, line 530",
        needs="a sync during a pass, and then a power loss",
        cause="A modified buffer becomes dirty only when its last holder releases it. While a pass holds one of the "
        "master's buffers, a sync passes over it, and writes a volume header that depends on it.",
        loss="The master fails its check codes. The one image that was examined could not be mounted, but had an "
        "intact older header, which `image fsck` looks for.",
        figure="torn_harsh",
        observed="The master was damaged in {torn_harsh} harsh schedules and {torn_random} random ones. It was "
        "damaged in {torn_idle} with an idle thread, and in {torn_held_written} if the buffer cache also wrote "
        "held buffers.",
        repaired="With the slave set, the master was damaged in {torn_after} harsh schedules. **With that set less "
        "`exclude_sync`, it was damaged in {torn_part}**, which is worse than upstream.",
        caveat="Of all findings, this one depends most on the stand-ins, although the kernel's `vfsync` also sees only "
        "dirty buffers. The counts are not rates in the field. Readers other than the thread were not tried.",
    ),
}
