"""Defects of the original, measured against its own comments, and the repair for each. Others correct our repairs.

The checkers compute the violated properties and the smallest counterexamples; ``hammer2-cluster findings`` shows them.
"""

from typing import NamedTuple


class Finding(NamedTuple):
    """One defect of the original, or of our own repairs."""

    repair: str
    """The switch of Semantics that fixes it."""
    title: str
    lines: str
    """The location of the defect in the original."""
    claims: tuple[str, ...]
    """The claims that it violates."""
    story: str
    """The description of the defect."""
    mended: str
    """The description of the fix."""
    corrects: tuple[str, ...] = ()
    """The findings whose repairs have brought in this defect. It is then no defect of the original."""


_NEEDS_THE_DUTIES = "With several threads, callers must also keep the duties in docs/how-to/use-threads.md."

FINDINGS: dict[str, Finding] = {
    "F01": Finding(
        repair="fresh_focus",
        title="A stale focus is never replaced",
        lines="394, 477, 498",
        claims=("C30", "C33", "C35", "C36", "C41", "C42"),
        story=(
            "Resolve clears the error but not the focus, and selects a master or slave only if there is no focus yet. "
            "The focus of an earlier call therefore survives, without its error, even if it has failed, is out of date "
            "or is no longer a member. Modify calls resolve precisely to replace a failed master (L672-696), which "
            "never works."
        ),
        mended="Resolve starts without a focus.",
    ),
    "F02": Finding(
        repair="sound_votes",
        title="Masters with an error count towards the quorum",
        lines="421-428, 472",
        claims=("C34", "C35", "C40", "C05"),
        story=(
            "Pass 1 counts every master at the highest tid, with or without an error, and pass 2 checks only the "
            "count. One good master and enough failed ones form a quorum, so two views with no good master in common "
            "can both write."
        ),
        mended="Only masters without an error vote. A failed master's tid still shows that the version exists.",
    ),
    "F03": Finding(
        repair="majority_tid",
        title="One master with a higher tid breaks the quorum",
        lines="422-425",
        claims=("C02", "C05", "C34", "C40"),
        story=(
            "A higher tid restarts the count. If an unacknowledged write reached only one master, that master's single "
            "vote displaces the majority that agrees on the previous tid, so adding a node stops the cluster. A lone "
            "master without a quorum is also reported as synchronized."
        ),
        mended="The highest tid that a majority of pfs_nmasters holds wins. Without one there is no quorum.",
    ),
    "F04": Finding(
        repair="ranked_roots",
        title="The last super-root becomes the focus, even if it has an error",
        lines="447-448",
        claims=("C39", "C42"),
        story=(
            "Pass 1 overwrites the focus with each super-root. A super-root is a readable and writable one-device "
            "cluster, but with two of them the slot order decides, and a failed one can hide a good one."
        ),
        mended="The best super-root is the focus: no error first, then the higher tid, then the lower error number.",
    ),
    "F05": Finding(
        repair="ranked_soft",
        title="A second soft master or soft slave panics the kernel",
        lines="510, 520",
        claims=("C37", "C38", "C42"),
        story=(
            "The code expects at most one soft master and one soft slave, but a user can mount two. Two soft masters "
            "always fail an assertion. Two soft slaves do unless a soft master precedes the second one."
        ),
        mended="The best member of the type is the focus, ranked like super-roots, and nothing is asserted.",
    ),
    "F06": Finding(
        repair="honest_access",
        title="The access flags allow more than the focus does",
        lines="434-446, 475-476, 497, 521",
        claims=("C33", "C41"),
        story=(
            "The access flags are collected from all members, independently of the focus. A failed super-root, soft "
            "master or soft slave is flagged readable while the cluster has an error. Beside a quorum of masters, a "
            "soft focus of any age gets hard access, and writes to it would be copied to the masters."
        ),
        mended="A cluster with an error or without a focus grants no access. A soft focus grants only soft access.",
    ),
    "F07": Finding(
        repair="no_focus_error",
        title="An unusable cluster has no error",
        lines="394, 543-546",
        claims=("C33", "C41"),
        story=(
            "A comment promises an error code if the cluster cannot be locked for the operation. Without a quorum "
            "there is no focus, but the error stays 0, so the caller continues and dereferences NULL."
        ),
        mended="Without a focus the error is INCOMPLETE.",
    ),
    "F08": Finding(
        repair="no_pfs_root",
        title="A cluster without a PFS panics the kernel",
        lines="408, 419, 463",
        claims=("C39", "C43"),
        story=(
            "Six comments say that the PFS pointer can be NULL, and from_chain creates such clusters from chains of "
            "the super-root topology (L260). Resolve asserts that any cluster with a slot has a PFS."
        ),
        mended="Without a PFS, every member is treated as a super-root.",
    ),
    "F09": Finding(
        repair="failed_lock",
        title="A failed lock leaves everything locked",
        lines="376-377, 543-546",
        claims=("C30", "C33"),
        story=(
            "The comments promise that a failed lock leaves the cluster neither locked nor referenced. The code keeps "
            "all locks and references, and returns no result to tell the caller."
        ),
        mended="Lock returns the cluster's error, after releasing its locks and references.",
    ),
    "F10": Finding(
        repair="relocked_lookup",
        title="Locking the result of a NOLOCK lookup panics the kernel",
        lines="826-854, 359",
        claims=("C30", "C61"),
        story=(
            "A lookup with NOLOCK returns an unlocked cluster with a focus. Lock asserts that an unlocked cluster has "
            "none."
        ),
        mended="Lock ignores the old focus and chooses its own.",
    ),
    "F11": Finding(
        repair="inode_tids",
        title="An indirect block makes a healthy node look out of date",
        lines="422, 474, 495, 1229-1247",
        claims=("C01", "C04", "C64"),
        story=(
            "Block tables differ between nodes. After a lookup or a call of parent, one node's member can be the "
            "directory and another's an indirect block below it, whose tid changes only with its own subtree. Resolve "
            "compares the two tids and excludes the node."
        ),
        mended="An indirect block votes with the tid of its inode.",
    ),
    "F12": Finding(
        repair="believed_lookups",
        title="Lookups search untrusted nodes",
        lines="827-870, 915-960",
        claims=("C31", "C61", "C63"),
        story=(
            "Lookups ask every member of the parent, including those that have an error or are behind the quorum. Such "
            "a member finds a different element, finds none, or has no data to search, and each case panics the "
            "kernel."
        ),
        mended="Only members without an error and at the quorum's tid are asked.",
    ),
    "F13": Finding(
        repair="outvoted_members",
        title="One node with a different lookup result panics the kernel",
        lines="863-867, 953-957",
        claims=("C02", "C63", "C81"),
        story=(
            "Five assertions require all members to find the same element. A differing result is an expected node "
            "failure: a later comment says that an unexpected or missing chain is marked failed and leaves the "
            "cluster."
        ),
        mended=(
            "The result is the element that a majority of masters found. Other members are removed from both clusters. "
            "Without a majority, nothing is found and the parent has an error."
        ),
    ),
    "F14": Finding(
        repair="fresh_key_next",
        title="Lookup returns a wrong key_next",
        lines="814, 869-872",
        claims=("C61", "C62"),
        story=(
            "key_next is the minimum of the members' answers and of the variable's previous value, so it never "
            "advances past the start of the search. It also includes members that found nothing, whose answer wraps to "
            "0 at the end of the key space and restarts the scan."
        ),
        mended="key_next is the lowest answer of the members that found the element. 0 means the end of the key space.",
    ),
    "F15": Finding(
        repair="stored_key_next",
        title="Next does not return key_next",
        lines="959-963",
        claims=("C62",),
        story="Next computes key_next as lookup does, but returns without storing it.",
        mended="Next stores key_next.",
    ),
    "F16": Finding(
        repair="kept_focus",
        title="Next and rename clear the parent's focus",
        lines="905, 1040-1041",
        claims=("C30", "C55", "C61"),
        story=(
            "Next clears the parent's focus before it compares the members with it, so the result never follows it. "
            "The locked parent is left without a focus, and the next accessor dereferences NULL. Rename does the same "
            "to both clusters."
        ),
        mended="The parent keeps its focus, and rename resolves both clusters again.",
    ),
    "F17": Finding(
        repair="moved_parent",
        title="The parent's focus is left on an unlocked block",
        lines="833, 860, 928, 950, 1006, 1013, 1050",
        claims=("C30", "C61"),
        story=(
            "A lookup or insertion may move a parent slot to a deeper block, and unlocks the old one. If that was the "
            "focus, the focus is now unlocked, outside the cluster and possibly freed."
        ),
        mended="The focus moves with the slot.",
    ),
    "F18": Finding(
        repair="followed_focus",
        title="The focus does not follow the parent's",
        lines="857-861, 947-951, 1013-1014, 1239-1240",
        claims=("C54", "C61", "C64"),
        story=(
            "The comments promise that the focus follows the parent's or the child's. The code sets it before calling "
            "resolve, which works only because resolve fails to clear it (F01). With that fixed, the child can be read "
            "through a different node than its parent."
        ),
        mended=(
            "After resolving, the focus moves to the slot of the parent's focus if that member is as good as the "
            "chosen one: it is trusted and has the same type, and a soft member also has the same tid."
        ),
    ),
    "F19": Finding(
        repair="emptied_slot",
        title="A chain that a scan has released stays in its slot",
        lines="920-926",
        claims=("C22", "C62"),
        story=(
            "If the parent has lost a member, next drops or unlocks the child's chain but leaves the pointer in the "
            "slot. The chain is later released a second time."
        ),
        mended="The slot is emptied.",
    ),
    "F20": Finding(
        repair="believed_writes",
        title="Writes go to unwritable nodes and under missing parents",
        lines="638, 684-694, 1002-1017, 1043-1061, 1079-1092",
        claims=("C05", "C31", "C50", "C54", "C55", "C83"),
        story=(
            "Every present member is modified, attached or deleted, including slaves, failed members and masters "
            "behind the quorum. A lagging node then gets the new tid at the next flush and looks synchronized. In "
            "create and rename the parent's chain may be NULL, and resize asserts that it is not."
        ),
        mended=(
            "Writes go only to error-free masters at the quorum's tid, soft masters and super-roots whose parent also "
            "qualifies. Under a soft focus they go only to soft masters."
        ),
    ),
    "F21": Finding(
        repair="rechecked_write",
        title="A write that fails on most nodes succeeds",
        lines="688-696, 637-643",
        claims=("C05", "C41", "C52"),
        story=(
            "Modify checks only whether the focus failed. If any number of other masters fail, the flags still say "
            "that the cluster is writable. Resize checks nothing, and neither function returns a result."
        ),
        mended=(
            "The cluster is resolved again after the write, and the call returns an error if it is no longer writable."
        ),
    ),
    "F22": Finding(
        repair="tolerant_modsync",
        title="A member that missed the modification panics the kernel",
        lines="726-741",
        claims=("C02", "C53"),
        story=(
            "A member that was unreadable during modify is not MODIFIED, even if another client has since loaded it. "
            "Modsync asserts that it is, and dereferences the data pointer of a member that has lost its data."
        ),
        mended="Such a member is removed from the cluster. The call returns an error if that loses the quorum.",
    ),
    "F23": Finding(
        repair="own_identity",
        title="Changing a root directory turns slaves into masters",
        lines="735-736",
        claims=("C53",),
        story=(
            "A PFS's root inode holds per-node fields: the PFS type, subtype, cluster id and filesystem id. Modsync "
            "copies all of them from the focus."
        ),
        mended="Each node keeps its own PFS identity.",
    ),
    "F24": Finding(
        repair="fresh_block_table",
        title="Embedded data becomes a block table",
        lines="733-737",
        claims=("C53",),
        story=(
            "When a file outgrows its inode, the front end clears the flag and the embedded data in the focus. Modsync "
            "then copies only the metadata, so the other nodes keep the old data while their flag says that it is a "
            "block table."
        ),
        mended="A member whose data is no longer embedded gets an empty block table.",
    ),
    "F25": Finding(
        repair="reported_create",
        title="A full node panics the kernel",
        lines="1010, 1020",
        claims=("C02", "C54", "C80", "C82"),
        story="Create asserts that no node fails. If no member was asked, it returns an uninitialized variable.",
        mended=(
            "A failing node is removed from both clusters. If too few remain, the creation is undone and an error is "
            "returned."
        ),
    ),
    "F26": Finding(
        repair="reported_delete",
        title="A delete that did nothing looks like success",
        lines="1074-1077, 1085-1088",
        claims=("C05", "C56"),
        story=(
            "If there is no parent, or a chain has a different one, delete logs a message and does nothing, without "
            "telling the caller. It never checks whether the chain layer deleted the chain. A chain that another "
            "client detached matches an empty parent slot, because both are NULL, and that pointer is then "
            "dereferenced."
        ),
        mended=(
            "Members that could not be deleted are removed from the cluster. The call returns an error unless a quorum "
            "succeeded."
        ),
    ),
    "F27": Finding(
        repair="reported_rename",
        title="A failed rename looks like success",
        lines="1050-1057",
        claims=("C05", "C55"),
        story=(
            "The chain layer's rename returns no result, and the code does not check whether the chain has its new "
            "parent."
        ),
        mended=(
            "Members without the new parent are removed from the cluster. The call returns an error unless a quorum "
            "succeeded."
        ),
    ),
    "F28": Finding(
        repair="whole_snapshot",
        title="A snapshot of a multi-node cluster panics the kernel",
        lines="1135, 1157, 1191-1193",
        claims=("C02", "C57"),
        story=(
            "The snapshot is created only on the focus's device, and the code then asserts that there is no other. One "
            "node's block table would be meaningless on another. A missing device, missing data or a failed "
            "modification causes a NULL dereference."
        ),
        mended=(
            "Each writable node creates the snapshot under its own super-root, with its own block table and common "
            "ids. The call returns an error unless a quorum succeeded."
        ),
    ),
    "F29": Finding(
        repair="rechecked_child",
        title="parent() does not notice that the child has failed",
        lines="1231-1240",
        claims=("C35", "C64"),
        story=(
            "To lock the parent first, the child is unlocked and locked again. Meanwhile it may be moved or deleted, "
            "and reloading it may fail. Its cluster keeps the old focus and shows no error."
        ),
        mended="The child's cluster is resolved again.",
    ),
    "F30": Finding(
        repair="valid_data",
        title="load_async delivers invalid data or dereferences NULL",
        lines="1303-1311, 1326, 1348",
        claims=("C70", "C71"),
        story=(
            "The first member with data is used, even if its check code is wrong or its node is behind the quorum. If "
            "no member has data, slot 0 is read even if it is empty. A failed read is not retried on another member."
        ),
        mended=(
            "Only trusted members are tried, those with data first, and no slave that missed a write since the last "
            "flush. Under a soft or super-root focus, only such members at its tid are. If all fail, the "
            "callback gets an error."
        ),
    ),
    "F31": Finding(
        repair="reported_chain",
        title="A cluster made from a failed chain reports no error",
        lines="259-268",
        claims=("C20", "C33", "C41"),
        story=(
            "from_chain always sets the flags to readable, writable and synchronized. If the chain could not be read, "
            "the cluster has no error and its focus has no data."
        ),
        mended="The chain's error becomes the cluster's, and denies access.",
    ),
    "F32": Finding(
        repair="known_ddflag",
        title="Copies and new clusters lose ddflag",
        lines="256-266, 571-582, 988-1018",
        claims=("C20", "C24", "C54"),
        story=(
            "Lookup and next record in ddflag whether the elements are inodes. The clusters made by copy, create and "
            "from_chain leave it at 0."
        ),
        mended="ddflag is copied, or derived from the type. parent(), which starts from a copy, clears it.",
    ),
    "F33": Finding(
        repair="abstaining_members",
        title="An unreadable directory looks empty",
        lines="838-840, 932-934",
        claims=("C02", "C63", "C81"),
        story=(
            "If a directory block cannot be read, the node's lookup returns nothing and leaves the block, with its "
            "error, in the parent slot. Lookup and next treat that as a valid empty answer. If all remaining nodes "
            "answer so, the caller is told that the name does not exist."
        ),
        mended=(
            "Such a member abstains and is removed from both clusters. Without a majority of answers the parent has an "
            "error."
        ),
    ),
    "F34": Finding(
        repair="parents_pfs",
        title="A new element gets the transaction's PFS",
        lines="986-992, 1018",
        claims=("C43", "C54"),
        story=(
            "A new element's cluster gets the PFS of the transaction. That can be NULL, or differ from the parent's, "
            "as when a snapshot is created under a super-root, so the members get the types of other nodes. The chains "
            "get the same PFS, and without one no flush assigns their tid."
        ),
        mended="The cluster and its chains belong to the parent's PFS.",
    ),
    "F35": Finding(
        repair="uneven_clusters",
        title="Members beyond the parent's last slot are leaked",
        lines="633, 913, 962, 1002, 1016",
        claims=("C22", "C50", "C54", "C62"),
        story=(
            "Clusters created before and after a node joined have different numbers of slots, which delete allows for "
            "(L1080). Next and create set the number to the parent's, and leak the locks and references of the "
            "remaining members. Resize asserts that the numbers are equal."
        ),
        mended="Next releases such members. Resize and create remove them as failed.",
    ),
    "F36": Finding(
        repair="zero_filled",
        title="A block that was never written is read from disk",
        lines="1344-1346, 1370-1371",
        claims=("C71", "C72"),
        story=(
            "A comment promises either a read or a zero-filled block. The code always reads, so a block that was "
            "allocated but never written returns the disk's old contents."
        ),
        mended="Such a block is returned as zeros, without I/O.",
    ),
    "F37": Finding(
        repair="carried_references",
        title="References are not moved when a slot changes chains",
        lines="833, 920-928, 1006, 1050",
        claims=("C21", "C22"),
        story=(
            "Each reference to a cluster includes one to each of its chains. When the chain layer puts another chain "
            "in a slot (a deeper parent block, or the next element of a scan), it moves only one reference. The old "
            "chain is never freed, and the new one is dropped too often and freed while in use."
        ),
        mended="All of the cluster's references move from the old chain to the new one.",
    ),
    "F38": Finding(
        repair="agreeing_parents",
        title="parent() combines different directories into one cluster",
        lines="1229-1241",
        claims=("C01", "C63", "C64", "C81"),
        story=(
            "While the child is unlocked, another client may have moved it to a different directory on only some "
            "nodes. Each member's parent is used as found, so an element created in that cluster ends up in two "
            "directories."
        ),
        mended=(
            "Members whose directory differs from that of a majority of masters are removed from child and parent. "
            "Without a majority the parent has an error."
        ),
    ),
    "F39": Finding(
        repair="released_children",
        title="parent() can deadlock with a descending client",
        lines="1218-1238",
        claims=("C02", "C64"),
        story=(
            "Parents are locked before children, so parent() unlocks the child first, but only one slot at a time. "
            "While it waits for the parent in the first slot, it still holds the children in the others. A descending "
            "client that holds all the parents then waits for one of those children."
        ),
        mended=(
            "The child is unlocked in all slots before any parent is locked. That can still deadlock if only some "
            f"nodes have the child in a block table. {_NEEDS_THE_DUTIES}"
        ),
    ),
    "F40": Finding(
        repair="superroot_parents",
        title="The super-roots above a PFS are treated as members of that PFS",
        lines="1216, 572, 1244-1245",
        claims=("C39", "C43", "C64"),
        story=(
            "The parent's cluster is a copy of the child's, including its PFS. Above a PFS root are the super-roots, "
            "which are independent on each device. Resolve gives them the types of the PFS below and compares their "
            "unrelated tids, so a quorum is found or lost by chance."
        ),
        mended="A parent above its child's PFS has no PFS, which makes it a cluster of super-roots.",
    ),
    "F41": Finding(
        repair="locked_superroot",
        title="A snapshot locks the super-root out of order",
        lines="1098-1099, 1133, 1151",
        claims=("C02", "C57"),
        story=(
            "The caller holds the PFS root exclusively, as the comment requires. Creating the snapshot's directory "
            "then locks the super-root, which is above it. This deadlocks with a descending client that holds the "
            "super-root and waits for the PFS root."
        ),
        mended=(
            "The snapshot first locks the super-roots through parent(), and holds them until the end. If the PFS root "
            f"is in a block table, that locks only the table, and can still deadlock. {_NEEDS_THE_DUTIES}"
        ),
    ),
    "F42": Finding(
        repair="dated_snapshot",
        title="A snapshot has the tid of an empty PFS",
        lines="1151-1156, 1182-1185, 1195-1201",
        claims=("C34", "C57", "C92"),
        story=(
            "A new inode has tid 0, and a flush assigns another only to chains with a PFS, which those under a "
            "super-root lack (L1182-1185). The snapshot's root is therefore older than its contents and has the same "
            "tid as an empty PFS. A blank disk looks in sync with it, and an incremental copy finds nothing to do."
        ),
        mended="On each node, the snapshot's root gets the tid of the source root.",
    ),
    "F43": Finding(
        repair="searches_from_above",
        title="An ascending search can deadlock with a descending client",
        lines="827-833, 915-928",
        claims=("C02", "C04", "C61", "C62"),
        story=(
            "A search that has exhausted a block table unlocks it and ascends to the directory, but only one slot at a "
            "time. While it waits for the directory on one node, it still holds the directory or its descendants on "
            "the others. A descending client that holds the directory then waits for one of those. Two clients that "
            "scan and create in one directory can hang forever."
        ),
        mended=(
            "If a search would ascend on any node, it first unlocks all slots and the scan's elements. It then locks "
            "the directory on all nodes and searches from there. A scan can still deadlock, or skip entries if its "
            f"element is renamed while it is unlocked. {_NEEDS_THE_DUTIES}"
        ),
    ),
    "F44": Finding(
        repair="counted_masters",
        title="Quorums do not intersect when pfs_nmasters is too low",
        lines="409",
        claims=("C05", "C34"),
        story=(
            "The size of a quorum is computed from pfs_nmasters alone, and makefs stores 0 there. One master then "
            "forms a quorum however many are mounted: two masters at different tids are writable, and two clients that "
            "reach different masters can both write."
        ),
        mended="The count is raised to the number of nodes that are configured as masters, reachable or not.",
    ),
    "F45": Finding(
        repair="isolated_errors",
        title="The accessors consult and change members that have an error",
        lines="118-133, 161-220",
        claims=("C02", "C35"),
        story=(
            "need_resize and isunlinked include a member that could not be read, so that member can change their "
            "answer. set_chainflags and clr_chainflags change it, and setflush schedules it for a flush."
        ),
        mended="These operations treat a member with an error as absent.",
    ),
    "F46": Finding(
        repair="cleared_access",
        title="An unlocked cluster still claims to be readable and writable",
        lines="586-618",
        claims=("C25", "C41"),
        story=(
            "Unlocking clears the focus but leaves WRHARD, RDHARD and the other flags of the decision. A caller that "
            "tests these flags goes on to dereference a NULL focus."
        ),
        mended="Unlocking clears the six flags of the decision. The error stays for the caller.",
    ),
    "F47": Finding(
        repair="marked_nodes",
        title="A node that has missed a write is trusted again",
        lines="1388-1413",
        claims=("C82", "C83"),
        story=(
            "A tid changes only at a flush, so no vote shows that a node lacks a write. The comments ask for a lasting "
            "mark, but no code sets one. After a failed modify, the next lock can therefore read a block that was "
            "never filled. The repair of F20 makes this worse, because it skips slaves and unreadable masters. After "
            "one transient read error, the skipped master is the focus again, and the next modsync copies its old data "
            "over an accepted write. Without any fault, a slave delivers a file that a rename has replaced."
        ),
        mended=(
            "The PFS has a set of marked nodes, and a mark counts as an error of the member until a resync. If any "
            "unmarked master holds a write, accepted or refused, every master and slave that lacks it is marked. "
            "Otherwise the nodes that it has damaged are. A soft write does the same among the soft members. A write "
            "votes after it has marked, and a search votes on its parent again if any node is marked. A super-root "
            "has no other copy, so a failed write there flags the element, and that flag counts as an error too."
        ),
    ),
    "F48": Finding(
        repair="kept_unreadable",
        title="One read error removes a member from a directory's cluster",
        lines="838-840, 932-934",
        claims=("C02", "C37"),
        story=(
            "The repairs of F33 and F43 remove a member that a search cannot read. If that is the soft master, the "
            "masters take over without an error: its files are reported as absent, and writes go to the masters. A "
            "master that is removed has no vote on any later key."
        ),
        mended="The member stays in the parent. Its error excludes it until a search locks the directory again.",
        corrects=("F33", "F43"),
    ),
    "F49": Finding(
        repair="rejoined_scans",
        title="A master that lacks one element has no vote in the rest of a scan",
        lines="915-926",
        claims=("C02", "C62"),
        story=(
            "next asks only the members that hold the present element. If two of three masters each have a different "
            "bad indirect block, every key has an error-free majority, but every scan ends with INCOMPLETE."
        ),
        mended=(
            "next looks up the following key on each readable member that holds no element. A single search that "
            "crosses the bad blocks of a majority is still refused."
        ),
    ),
    "F50": Finding(
        repair="no_soft_fallback",
        title="The masters stand in for a soft master whose write has failed",
        lines="505-514, 1300-1311",
        claims=("C37",),
        story=(
            "The repaired writes remove a member on which they fail, for example because its disk is full. Without its "
            "soft master, the cluster is served by the masters, which lack all soft writes. The failed write reports "
            "an error, but later calls do not. A load from a cluster without a focus can read the masters too."
        ),
        mended=(
            "If a write removes a cluster's last soft master, it removes all members, so the caller must look the "
            "cluster up again. A load without a focus reads only the soft masters, if the cluster has any."
        ),
        corrects=("F21", "F22", "F25", "F26", "F27", "F30"),
    ),
    "F51": Finding(
        repair="replaced_focus",
        title="A member that fails during a search still decides it",
        lines="505-514, 838-840, 932-934, 1229-1241",
        claims=("C02", "C37"),
        story=(
            "The repairs of F13 and F38 let the focus decide alone if it is a soft member. If that member cannot read "
            "the directory, the call is refused, although another soft master has answered. A port that takes only "
            "the parent's error as a reason to abstain (F33) also counts a node that was marked during the search. "
            "Such a node may have lost entries, so an accepted file is reported as absent, without an error."
        ),
        mended=(
            "A node that is marked when the answers are counted abstains. If any node abstains, a search first "
            "resolves the parent again. If the focus has no vote in parent(), the child is resolved again, and "
            "prefers a soft master that has one. Members that are left out are released in ascending order of slots."
        ),
        corrects=("F13", "F33", "F38"),
    ),
    "F52": Finding(
        repair="modified_parents",
        title="A refused insertion gives the directory different tids on unmarked nodes",
        lines="1002-1010, 1043-1058",
        claims=("C02", "C83"),
        story=(
            "An insertion may add an indirect block on one node and fail on another, which is full. The repair of F25 "
            "takes the entry back, but the block stays, and F47 marks neither node. The next flush gives the "
            "directory a new tid on the first node alone. With two masters, every lock then fails."
        ),
        mended=(
            "If any node could take the insertion, create and rename first modify the parent, as a write with marks "
            "of its own. A refused insertion therefore marks the slaves, and any node on which that has failed."
        ),
        corrects=("F25", "F27"),
    ),
    "F53": Finding(
        repair="checked_elements",
        title="An element that an insertion could not write stays readable",
        lines="1006-1010, 1050-1058",
        claims=("C82", "C83"),
        story=(
            "The chain layer may attach an element, fail to write its block, and report that only in the element's "
            "error. The repairs of F25 and F27 look only at the result and at the parent. So the node stays unmarked "
            "if the creation is undone, and under a super-root the next lock reads the unfilled block."
        ),
        mended="The insertion has failed on that node, which is damaged. Under a super-root, the element is flagged.",
        corrects=("F25", "F27"),
    ),
    "F54": Finding(
        repair="withheld_writes",
        title="A write that cannot succeed costs the quorum",
        lines="638, 1043, 1085",
        claims=("C02",),
        story=(
            "Of three masters, one cannot read a directory and another cannot read a file in it. Each cluster has a "
            "quorum, so the repair of F20 sends a delete to the third master. It is refused, but stands there, and "
            "F47 marks the other two. Two transient read errors thus stop all reads until a resync."
        ),
        mended=(
            "If the members that are writable in both clusters are too few, none is written and no node is marked. "
            "They leave the element's cluster, so the caller must look it up again. Every write releases such members "
            "in ascending order of slots."
        ),
        corrects=("F20", "F47"),
    ),
}
