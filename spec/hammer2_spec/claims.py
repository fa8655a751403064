"""The behaviour that the original's comments promise, as numbered claims.

Line numbers refer to DragonFly's sys/vfs/hammer2/hammer2_cluster.c of 2015-03-30 (git blob 53cdad1d). A derived claim
is not stated in a comment, but follows from the code or the ordinary meaning of the interface.
"""

from typing import Literal, NamedTuple


class Claim(NamedTuple):
    """One promise of the original."""

    section: str
    lines: str
    """The lines that make the promise; empty if it is derived from the file as a whole."""
    promise: str
    derived: bool = False
    """The promise, or its part after "(Derived:)", is implied rather than stated."""


CLAIMS: dict[str, Claim] = {
    "C01": Claim(
        "The module as a whole",
        "35-38",
        "Chains that represent the same information on different nodes form one entity; media data is "
        "directly accessible through it, except block tables, which legitimately differ from node to "
        "node.",
    ),
    "C02": Claim(
        "The module as a whole",
        "48-51",
        "Broken nodes, including one that never grants a lock, do not stop the cluster from working.",
    ),
    "C03": Claim(
        "The module as a whole",
        "57-67",
        "Locking and data access are asynchronous inside; quorum is judged on transaction ids; cache-"
        "coherency state kept in the chains is validated.",
    ),
    "C04": Claim(
        "The module as a whole",
        "69-77",
        "Lookups and scans are asynchronous inside and judged by quorum on transaction ids too.",
    ),
    "C05": Claim(
        "The module as a whole",
        "79-88",
        "A modifying operation continues through node failures as long as the quorum holds; if the quorum "
        "is lost it waits for resynchronization, or fails, by management mode.",
    ),
    "C06": Claim(
        "The module as a whole",
        "90-91",
        "A node on which a modifying operation fails is disconnected, not flushed, remounted and "
        "resynchronized (compare C81 for reads).",
    ),
    "C07": Claim(
        "The module as a whole",
        "93-103",
        "Each local node has a thread for its operations, because chain operations are synchronous. A network node "
        "receives messages, which such a thread handles there.",
    ),
    "C08": Claim(
        "The module as a whole",
        "105-107",
        "A single-node filesystem uses no threads: each cluster function falls through to the chain directly.",
    ),
    "C09": Claim(
        "The module as a whole",
        "40-46",
        "The module dispatches I/O, rolls up status, arranges mastership, and presents one topology to "
        "the layer above; its operations mimic the chain operations, on clusters.",
    ),
    "C10": Claim(
        "Accessors",
        "118-133",
        "need_resize: true iff some present chain's size differs.",
    ),
    "C11": Claim(
        "Accessors",
        "135-145",
        "type, modified: those of the focus.",
    ),
    "C12": Claim(
        "Accessors",
        "147-159",
        "bref: the focus's blockref without its data offset, size radix retained.",
    ),
    "C13": Claim(
        "Accessors",
        "161-181",
        "isunlinked: true iff any present chain is flagged UNLINKED; usable without a lock.",
    ),
    "C14": Claim(
        "Accessors",
        "183-207",
        "set_chainflags, clr_chainflags: on all present chains.",
    ),
    "C15": Claim(
        "Accessors",
        "209-220",
        "setflush: every present chain is scheduled for flush.",
    ),
    "C16": Claim(
        "Accessors",
        "222-238",
        "setmethod_check: on every present chain, each of which must be MODIFIED.",
    ),
    "C17": Claim(
        "Accessors",
        "1254-1276",
        "rdata: the data of the focus after a read that locking started has completed; wdata: "
        "the same without waiting, and only for a modified cluster. Neither may be used to read block tables.",
    ),
    "C20": Claim(
        "Life cycle",
        "240-269",
        "from_chain: one reference, locked, focused on the chain, which is not referenced further: "
        "ownership passes to the cluster.",
    ),
    "C21": Claim(
        "Life cycle",
        "271-289",
        "ref: references the cluster and each chain, so that ref/unlock sequences can lock again.",
    ),
    "C22": Claim(
        "Life cycle",
        "291-294",
        "drop: drops the caller's reference; at zero the cluster is freed and all its chains are dropped."
        " (The code drops each chain at every drop: it mirrors C21.) (Derived:) No reference is leaked, "
        "none is dropped twice.",
        derived=True,
    ),
    "C23": Claim(
        "Life cycle",
        "295-297",
        "The first read to complete ends the wait. The other reads finish independently and are ignored.",
    ),
    "C24": Claim(
        "Life cycle",
        "556-584",
        "copy: a referenced, unlocked copy with no focus; all chains referenced.",
    ),
    "C25": Claim(
        "Life cycle",
        "586-618",
        "unlock: unlocks and dereferences; the last reference destroys the cluster; the focus is cleared.",
    ),
    "C30": Claim(
        "Locking and resolving",
        "327-332",
        "lock: references and locks the cluster and its chains; the act of locking sets the focus.",
    ),
    "C31": Claim(
        "Locking and resolving",
        "333-339",
        "The chains may be narrowed by quorum acceptability; a read-only lock may narrow to a single "
        "chain if the whole subtopology is known intact; with a CACHE chain as focus at least a SLAVE is "
        "retained.",
    ),
    "C32": Claim(
        "Locking and resolving",
        "340-343",
        "A read-only operation is as-of: once the topology is validated at the top level of the "
        "operation, the quorum need not be maintained.",
    ),
    "C33": Claim(
        "Locking and resolving",
        "344-345, 543-551",
        "If a failure occurs, an error code is generated; the cluster is then not locked and not "
        "referenced, and the operation can be retried.",
    ),
    "C34": Claim(
        "Locking and resolving",
        "404-430, 463-470",
        "A quorum needs up-to-date masters: more than half of pfs_nmasters, all at the quorum's tid.",
    ),
    "C35": Claim(
        "Locking and resolving",
        "463-483",
        "No errored master is selected as focus; no errored slave either (485-503); a selected one is at "
        "the quorum's tid.",
    ),
    "C36": Claim(
        "Locking and resolving",
        "477-482, 498-502",
        "A master is preferred over a slave as focus, whatever their slot order.",
        derived=True,
    ),
    "C37": Claim(
        "Locking and resolving",
        "505-514",
        "A mounted soft master takes precedence over every other member. The original assumes at most one, "
        "which a user can violate.",
    ),
    "C38": Claim(
        "Locking and resolving",
        "515-526",
        "A directly mounted soft slave wins over all but a soft master. There should be only one, likewise.",
    ),
    "C39": Claim(
        "Locking and resolving",
        "440-449",
        "The super-root is a degenerate one-device cluster, readable and writable.",
    ),
    "C40": Claim(
        "Locking and resolving",
        "532-541",
        "MSYNCED / SSYNCED iff all available masters / slaves are fully synchronized (even if there are "
        "none); they tell the synchronization thread whether there is work it could do.",
    ),
    "C41": Claim(
        "Locking and resolving",
        "546-551",
        "rdok / wrok tell whether reading / writing is possible; before writing, modify must be called.",
    ),
    "C42": Claim(
        "Locking and resolving",
        "",
        "resolve is a function of the members' types, tids and errors; resolving twice gives the same; "
        "the order of the slots decides only between equals.",
        derived=True,
    ),
    "C43": Claim(
        "Locking and resolving",
        "632, 767, 813, 822, 986, 991",
        "A cluster's PFS may be NULL.",
    ),
    "C50": Claim(
        "Modifying",
        "620-644",
        "resize: every present chain, under its own parent; chains may be replaced.",
    ),
    "C51": Claim(
        "Modifying",
        "646-666",
        "modify_ip: marks the inode modified, modifies the chains, repoints the inode's cached cluster, "
        "and returns writable data.",
    ),
    "C52": Claim(
        "Modifying",
        "668-697",
        "modify: after it, the focus is writable and its data accessible; if the focused master errors, "
        "another is selected.",
    ),
    "C53": Claim(
        "Modifying",
        "699-755",
        "modsync: the focus's edits are copied to every other chain; block tables are never copied (an"
        " inode's metadata only, unless its data is embedded).",
    ),
    "C54": Claim(
        "Modifying",
        "972-1021",
        "create: a new element under each parent; if a cluster is supplied, its NULL members are skipped "
        "(997-999); the focus follows the parent's.",
    ),
    "C55": Claim(
        "Modifying",
        "1023-1061",
        "rename: each chain under its new parent; only key and keybits come from the argument.",
    ),
    "C56": Claim(
        "Modifying",
        "1063-1093",
        "delete: marks a cluster deleted. (Derived:) Each chain whose parent is the given one; a mismatch is reported.",
        derived=True,
    ),
    "C57": Claim(
        "Modifying",
        "1095-1203",
        "snapshot: a new PFS under the super-root with its own fsid, type MASTER, subtype SNAPSHOT, whose"
        " contents are the flushed contents of the original and never change with it; the original is "
        "synced before and its inode exclusively locked. About its clid the comments contradict each "
        "other (1139-1141: the same; 1164-1166: its own, no further synchronization); the code does the "
        "latter.",
    ),
    "C60": Claim(
        "Lookups",
        "757-792",
        "lookup_init: an independently locked cluster over the same chains, shared if asked; lookup_done releases it.",
    ),
    "C61": Claim(
        "Lookups",
        "794-882",
        "lookup: the first match or overlap under the parent, as a new cluster; none if no node has one; "
        "the focus follows the parent's focus; key_next is the key to continue at.",
    ),
    "C62": Claim(
        "Lookups",
        "884-970",
        "next: the following match; a scan by next visits every key in range exactly once, in order, and ends.",
    ),
    "C63": Claim(
        "Lookups",
        "834-870, 913-961, 1382, 1388-1391",
        "The members kept in a result agree on what they found (type, key, keybits, size); the others "
        "have failed and are treated as C81 says.",
    ),
    "C64": Claim(
        "Lookups",
        "1205-1248",
        "parent: a locked parent for a locked child, which stays locked; the parent's focus follows the "
        "child's; the result is always resolved.",
    ),
    "C70": Claim(
        "Data",
        "1278-1287",
        "load_async: the callback is made once, for the first validated data, or with none if there is no"
        " valid data; the cluster is unique to the caller or serialized.",
    ),
    "C71": Claim(
        "Data",
        "1298-1301, 1326-1329",
        "Data already resolved is preferred, and delivered at once, with no I/O.",
    ),
    "C72": Claim(
        "Data",
        "1331-1342",
        "Otherwise I/O is issued for the size needed, or a zero-filled element is made, which is not marked dirty.",
    ),
    "C80": Claim(
        "Node failures",
        "1378-1386",
        "Causes: read error, write error, unexpected or missing chain, disconnect and reconnect, out of space.",
    ),
    "C81": Claim(
        "Node failures",
        "1388-1393",
        "When a node cannot read a chain or returns the wrong one, that chain and its parent are marked as "
        "failed and leave the cluster. The node stays active, and their topmost common element awaits resync.",
    ),
    "C82": Claim(
        "Node failures",
        "1395-1398",
        "Write failure or no space: as C81, and flushes are disabled on the entire node.",
    ),
    "C83": Claim(
        "Node failures",
        "1397-1401",
        "Modifying transactions already running may complete; new ones leave the node out of every "
        "cluster structure concerned and create no modified chains on it; the node's root is queued for "
        "resynchronization.",
    ),
    "C84": Claim(
        "Node failures",
        "1403",
        "A temporary disconnect is a write failure.",
    ),
    "C85": Claim(
        "Node failures",
        "1405-1407",
        "Whether operations stall depends only on what failed, which nodes remain, the cluster's type and"
        " operating state.",
    ),
    "C86": Claim(
        "Node failures",
        "1409-1414",
        "Flushing does not write to a write-disabled node or advance its mirror_tid, and discards its dirty metadata.",
    ),
    "C87": Claim(
        "Node failures",
        "1416-1418",
        "Dirty buffers and inodes are thrown away only if enough nodes remain to complete the operation.",
    ),
    "C90": Claim(
        "Resynchronization",
        "1425-1427",
        "As soon as a node is known to have failed or fallen behind, a resync starts for that node.",
    ),
    "C91": Claim(
        "Resynchronization",
        "1429-1431",
        "Resync starts from the topmost element whose parent on the failed node is valid. Without such an "
        "element it scans incrementally from the root.",
    ),
    "C92": Claim(
        "Resynchronization",
        "1413, 1430",
        "Resync is incremental: a pass skips unchanged subtrees by their mirror_tid.",
    ),
    "C93": Claim(
        "Resynchronization",
        "1431-1434",
        "Resync waits for a disconnected node to return, and for space to be freed on a full one.",
    ),
    "C94": Claim(
        "Resynchronization",
        "1436-1438",
        "On a full node, older unlocked snapshots are deleted and their space is recovered before resync "
        "starts. (Derived:) A snapshot is deleted only if a quorum of other nodes holds it.",
        derived=True,
    ),
    "C95": Claim(
        "Resynchronization",
        "1440-1443",
        "A resync pass copies from a frozen view of the healthy nodes, so it sees a consistent tree and does "
        "not disturb the front end.",
    ),
    "C96": Claim(
        "Resynchronization",
        "1445-1446",
        "Several nodes can be resynchronized at once.",
    ),
    "C97": Claim(
        "Resynchronization",
        "",
        "When failures stop, every node of the cluster ends synchronized (MSYNCED and SSYNCED; soft "
        "masters and soft slaves apart), and nothing that was acknowledged under a quorum is lost at any "
        "time.",
        derived=True,
    ),
}


class Gap(NamedTuple):
    """A part of a claim that nothing here implements as the original states it."""

    status: Literal["only modelled", "left undefined by the original", "implemented differently"]
    part: str


GAPS: dict[str, Gap] = {
    "C03": Gap(
        "left undefined by the original",
        "the states of cache coherency; here a lock validates each tid, and no grant lets a client skip the quorum",
    ),
    "C05": Gap("left undefined by the original", "the management modes; here the caller passes a retry policy"),
    "C07": Gap(
        "implemented differently",
        "commit and resync cross no link of chain calls; the store's network nodes get whole commits instead, which "
        "takes fewer round trips",
    ),
    "C85": Gap("left undefined by the original", "cluster types and operating states; only the quorum decides here"),
}

_OPERATIONS = "the operations, and so ReferenceCluster and the store"
_CLUSTERS = "ReferenceCluster and the store"
_ASYNCHRONOUS = "the operations on the asynchronous runner, and so ReferenceCluster and the store"
_STORE = "only the store"
_PROVIDERS = {
    "C02": _ASYNCHRONOUS,
    "C03": f"{_ASYNCHRONOUS}. Only ReferenceCluster has cached chains, in caches and in the mirrors of links; the "
    "store's clients compare the stamps of whole nodes instead (`verify locking`)",
    "C04": _ASYNCHRONOUS,
    "C05": f"{_OPERATIONS}. Only the store waits for a lost quorum; ReferenceCluster fails at once",
    "C06": f"{_CLUSTERS}. ReferenceCluster resynchronizes a node only on request",
    "C07": "the store's Service, for the threads, and ReferenceCluster with links, for the messages. The store's "
    "create and open run local nodes in the caller's thread",
    "C08": "the operations on the sequential runner, and the store's Store. With one node, ReferenceCluster and the "
    "store's create and open still queue each step",
    "C23": _ASYNCHRONOUS,
    "C31": "the function narrowed, ReferenceCluster.lock_read_only, and the store's Service.as_of. Only "
    "ReferenceCluster has caches. The operation lock ignores RDONLY, as the C does",
    "C32": "the function narrowed, ReferenceCluster.lock_read_only, and the store's Service.as_of. An ordinary shared "
    "lock cannot be read without its quorum",
    "C80": "the store. In ReferenceCluster, a node fails by a crash or by a cut link",
    "C81": "the operations, for the removal from the cluster. Only the store keeps a node active after a read error",
    "C87": f"{_STORE}. ReferenceCluster discards a lock's changes if it loses the quorum",
    "C90": f"{_STORE}. In ReferenceCluster, the caller starts each resync",
    "C91": f"{_CLUSTERS}. Only the store's nodes have damage below the root to start from",
    "C93": _STORE,
    "C94": _STORE,
    "C97": f"{_CLUSTERS}. In ReferenceCluster, the caller starts each resync",
}


def providers_of(claim: str) -> str:
    """Return the parts of this project that implement a claim, apart from its gap."""
    needs_replication = CLAIMS[claim].section in ("Node failures", "Resynchronization")
    return _PROVIDERS.get(claim, _CLUSTERS if needs_replication else _OPERATIONS)
