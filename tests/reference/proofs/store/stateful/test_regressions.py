"""Programs with which the simulation has found a fault of the store, or of its own checkers."""

import pytest

from hammer2_proofs.store.stateful.programs import Program
from hammer2_proofs.store.stateful.scenarios import Setup
from hammer2_proofs.store.stateful.system import System

pytestmark = pytest.mark.slow

REGRESSIONS = {
    "the only master with the newest tid has a bad directory block": Program(
        setup=Setup(masters=3, slaves=0, seed=4311, layout="local", disks="zoned", schedule=0),
        steps=(
            ("only_without", (0,)),
            ("put_many", (1, 7, 70000, 30, None)),
            ("only_without", (1,)),
            ("change", ("put", "aa", 700, 1, "bytes")),
            ("rot_block", (0, "directory", 57)),
            ("only_without", (2,)),
            ("change", ("put", "cc", 700, 1, "bytes")),
            ("heal", ()),
        ),
    ),
    "two masters at one tid list different files while one still has a placeholder for a directory block": Program(
        setup=Setup(masters=3, slaves=0, seed=16833, layout="network", disks="slow", schedule=0),
        steps=(
            ("put_many", (0, 70, 700, 30, 0.3)),
            ("only_without", (0,)),
            ("put_many", (0, 7, 70000, 30, None)),
            ("only_without", (1,)),
            ("change", ("put", "bb", 700, 0, "bytes")),
            ("rot_block", (0, "tree", 36)),
            ("only_without", (2,)),
            ("change", ("put", "cc", 700, 0, "bytes")),
            ("recover", ()),
        ),
    ),
    "a full node has the only good copy of a snapshot": Program(
        setup=Setup(masters=3, slaves=0, seed=18456, layout="network", disks="one small", schedule=0),
        steps=(
            ("only_without", (0,)),
            ("put_many", (0, 7, 393216, 30, None)),
            ("change", ("snapshot", "aa", 512, 0, "bytes")),
            ("rot", ("bb", 2, 0)),
            ("change", ("remove", "bb", 3000, 0, "bytes")),
            ("only_without", (2,)),
            ("change", ("put", "aa", 393216, 0, "bytes")),
            ("only_without", (None,)),
            ("change", ("put", "cc", 700, 0, "bytes")),
        ),
    ),
    "two healers take turns at a copy that cannot fit": Program(
        setup=Setup(masters=3, slaves=0, seed=37181, layout="network", disks="one small", schedule=0),
        steps=(
            ("only_without", (0,)),
            ("put_many", (0, 7, 393216, 30, None)),
            ("change", ("snapshot", "aa", 131072, 0, "slow")),
            ("rot", ("bb", 2, 0)),
            ("change", ("remove", "bb", 70000, 0, "file")),
            ("only_without", (2,)),
            ("change", ("put", "aa", 393216, 0, "bytes")),
            ("only_without", (None,)),
            ("change", ("put", "cc", 700, 0, "bytes")),
            ("heal", ()),
        ),
    ),
    "an aged store takes a large file": Program(
        setup=Setup(masters=3, slaves=0, seed=5589, layout="mixed", disks="aged", schedule=0),
        steps=(("change", ("put", "cc", 196608, 1, "bytes")),),
    ),
    "a small master refuses a snapshot while a larger one is left out": Program(
        setup=Setup(masters=3, slaves=1, seed=34040, layout="network", disks="unequal", schedule=0),
        steps=(
            ("change", ("put", "cc", 524288, 1, "bytes")),
            ("resync", (1, 1000000000.0, None)),
            ("change", ("snapshot", "aa", 513, 1, "bytes")),
        ),
    ),
    "a small master refuses a put while a larger one is left out": Program(
        setup=Setup(masters=3, slaves=0, seed=48020, layout="network", disks="unequal", schedule=0),
        steps=(
            ("change", ("put", "cc", 524288, 1, "bytes")),
            ("resync", (1, 1000000000.0, None)),
            ("change", ("snapshot", "aa", 70000, 1, "bytes")),
            ("change", ("remove", "cc", 0, 1, "failing")),
            ("change", ("put", "aa", 262144, 1, "bytes")),
            ("resync", (1, 1000000000.0, 0.02)),
            ("burst", (1, 65536, 30, None, "aa")),
        ),
    ),
    "the power fails while the nodes start": Program(
        (3, 0, 0, "network"), (("cut_power", (0, False)), ("restart_nodes", (False,)), ("read", ()))
    ),
    "two clients repair a file that has no good copy": Program(
        (5, 0, 3095, "network"), (("rot_block", (1, "header", 19)), ("rot", ("aa", 27)), ("rot", ("aa", 7)))
    ),
    "the timeout ends a wait inside a node's step": Program(
        Setup(3, 0, 5589, "mixed", "slow"), (("put_many", (0, 70, 70000, 0.0005, 1)),)
    ),
    "the only disk that outvotes a restored one is slow": Program(
        Setup(3, 0, 57712),
        (
            ("back_up", (1,)),
            *[("change", ("put", "aa", size)) for size in (0, 70000)],
            ("restore", (1,)),
            ("change", ("put", "aa", 65537)),
        ),
    ),
    "the nodes restart while a failed queue has dropped the release of its lock": Program(
        Setup(4, 0, 61275, "network"),
        (
            ("link", (0, 1, "replies")),
            ("change", ("snapshot", "aa")),
            ("restart_nodes", (False,)),
            ("change", ("put", "aa", 200000)),
        ),
    ),
    "a volume notices a failed write in a read": Program(
        Setup(4, 0, 35576, "local", "zoned"),
        (
            ("rot", ("bb", -5, 2)),
            ("change", ("put", "bb", 513, 1)),
            ("fail", (2, "write", 4)),
            ("fail", (3, "write", 0)),
            ("status_between_puts", (1,)),
        ),
    ),
    "the headers of a needed node are unreadable for a while": Program(
        Setup(2, 0, 63874, "local", "zoned"),
        (("rot", ("bb", -3, 2)), ("fail", (1, "read", 8)), ("replace", (1,)), ("replace", (0,)), ("recover", ())),
    ),
    "the headers of the only node, which has no queue, are unreadable for a while": Program(
        Setup(1, 0, 12539, "local", "equal"), (("fail", (0, "read")), ("status", ()), ("recover", ()), ("idle", (2.5,)))
    ),
    "a lock is granted after the timeout, on a node that another client has written": Program(
        Setup(4, 0, 59705, "network"),
        (
            ("change", ("put", "aa", 3000, 1, "pieces")),
            ("download", (1, "bgdollijchebbgen", 3, 0)),
            ("change", ("put", "aa", 65536, 0, "pieces")),
            ("status", (0, True)),
            ("change", ("put", "bb", 700, 0, "slow")),
            ("status", (1, False)),
            ("start", (1, "put", "aa", 512, 0, 0.02)),
            ("look", (0, "get", "", "bgdollijchebbgen")),
            ("look", (2, "names", "", "aa")),
        ),
    ),
    "a disk fails its sync while it is mounted": Program(
        Setup(3, 0, 51080),
        (
            ("fail", (2, "write")),
            ("change", ("put", "aa", 200000, 0, "short")),
            ("fail", (0, "write")),
            ("idle", (5,)),
            ("status_between_puts", ()),
        ),
    ),
    "a full node is left with half of a header's second copy, unsynced": Program(
        Setup(3, 0, 30283, "network"),
        (
            ("fail", (1, "gone")),
            ("slow_disk", (0, 0.04)),
            ("cut_power", (6, False, True)),
            ("change", ("put", "aa")),
            ("fail", (0, "full")),
            ("command", (0, "get")),
        ),
    ),
    "a slow disk has its turn in the middle of a recovery": Program(
        Setup(5, 0, 42496, "mixed"), (("slow_disk", (2, 100)), ("change", ("put", "aa")))
    ),
    "a probe fails just before a deleted image is replaced": Program(
        Setup(3, 1, 1023, "network"), (("read", (1,)), ("burst", (0, 700, 0.002)), ("delete_image", (3, 1, False)))
    ),
    "an image fails its first sync when it is opened": Program(
        Setup(3, 1, 62909, "mixed"),
        (
            ("change", ("snapshot", "aa", 8, 1, "bytes")),
            ("fail", (0, "write", 0)),
            ("change", ("snapshot", "aa", 200000, 1, "file")),
            ("command", (1, "get", "bb", 0)),
            ("fail", (1, "write", 0)),
            ("status_between_puts", (1,)),
        ),
    ),
    "a failed write drops the release of a lock that another client needs": Program(
        Setup(1, 1, 39281, "network", "equal"),
        (
            ("fail", (1, "full", 8)),
            ("burst", (0, 700, 0.0005, 0.02, "aa")),
            ("change", ("put", "bb", 65537, 1, "pieces")),
        ),
    ),
    "the time runs out after a write, which must still warn of an absent node": Program(
        Setup(1, 1, 6175, "local", "equal"),
        (("fail", (1, "gone", 22)), ("start", (1, "put", "bgdollijchebbgen", 0, 30, 0.002))),
    ),
    "a repair is cut short after a checkpoint, and the damage is then rewritten in place": Program(
        Setup(3, 1, 11557, "mixed", "equal"),
        (
            ("change", ("put", "aa", 524296, 1, "file")),
            ("idle", (0.1,)),
            ("rot_table", ("aa", 27)),
            ("change", ("snapshot", "aa", 700, 1, "bytes")),
        ),
    ),
    "another client's healer has the lock of a node that is being replaced": Program(
        Setup(3, 0, 20466, "network", "slow"),
        (
            ("change", ("put", "aa", 700, 1, "bytes")),
            ("put_many", (1, 70, 700, 30, 0.3)),
            ("delete_image", (0, 0, True)),
        ),
    ),
    "a put meets the lost inode of another name with the same hash": Program(
        Setup(3, 0, 63, "local", "equal"),
        (("rot_table", ("aa", 31)), ("change", ("put", "bgdollijchebbgen", 8, 0, "bytes"))),
    ),
    "two healers ask for the locks while a third client waits for very slow disks": Program(
        Setup(3, 0, 28224, "network"),
        (
            ("put_many", (0, 0, 131072, 30)),
            ("slow_disk", (0, 100)),
            ("change", ("put", "aa", 8, 1)),
            ("slow_disk", (1, 100)),
            ("change", ("delete_snapshot", "aa")),
        ),
    ),
    "the time runs out between short reads of a source": Program(
        Setup(3, 0, 12), (("start", (0, "put", "aa", 140000, 30, 0.02, "slow")),)
    ),
    "the time runs out between short writes to a target": Program(
        Setup(3, 0, 0),
        (
            ("change", ("put", "aa", 140000)),
            ("start", (0, "get", "aa", 0, 30, 0.02, "slow")),
        ),
    ),
    "a healer takes the lock of one node between two turns of a replace": Program(
        Setup(3, 1, 27878, "network", "equal"),
        (
            ("change", ("put", "aa", 70000, 0, "bytes")),
            ("download", (0, "aa", 3, 0.3)),
            ("download", (0, "aa", 3, 0.3)),
            ("download", (0, "aa", 3, 0.3)),
            ("change", ("put", "aa", 140000, 1, "bytes")),
            ("change", ("put", "aa", 140000, 1, "bytes")),
            ("change", ("put", "aa", 140000, 1, "bytes")),
            ("resync", (0, 1000000000.0, None)),
            ("idle", (13,)),
            ("start", (1, "delete_snapshot", "aa", 70000, 0.0005, 0.003, "failing")),
            ("delete_image", (1, 0, True)),
        ),
    ),
    "a group lacks room, and its puts then free space one by one": Program(
        Setup(3, 1, 130, "local", "unequal"),
        (
            ("change", ("put", "cc", 393216, 0, "bytes")),
            ("change", ("put", "aa", 196608, 0, "bytes")),
            ("burst", (0, 65536, 30, None, "dd")),
        ),
    ),
    "puts leave a node behind while replace checks that the others have everything": Program(
        Setup(3, 0, 770, "local", "equal"),
        (
            ("change", ("put", "aa", 700, 0, "bytes")),
            ("replace", (2, 0, 0.01, False, None)),
            ("burst", (0, 700, 30, None, "dd")),
        ),
    ),
    "a download freezes a node that was evicted, and so is not locked": Program(
        Setup(3, 1, 26624, "mixed", "unequal"),
        (
            ("change", ("put", "cc", 393216, 0, "bytes")),
            ("resync", (0, 1000000000.0, None)),
            ("change", ("snapshot", "aa", 700, 0, "bytes")),
            ("change", ("remove", "cc", 70000, 0, "short")),
            ("change", ("put", "aa", 196608, 0, "bytes")),
            ("resync", (0, 1000000000.0, None)),
            ("change", ("put", "bb", 131072, 0, "bytes")),
            ("idle", (5,)),
            ("status", (0, True)),
            ("change", ("put", "cc", 131072, 0, "bytes")),
            ("change", ("delete_snapshot", "aa", 700, 0, "short")),
            ("change", ("remove", "bb", 131072, 0, "slow")),
            ("heal", ()),
            ("status", (2, True)),
            ("change", ("put", "bgdollijchebbgen", 512, 0, "pieces")),
            ("command", (1, "fsck", "bb", 1)),
            ("burst", (0, 65536, 30, 0.003, "dd")),
            ("command", (2, "rescue", "bb", 2)),
            ("start", (1, "put", "aa", 8, 0.3, 0.003, "short")),
            ("reopen", (2, False)),
            ("change", ("delete_snapshot", "bb", 8, 0, "slow")),
            ("read", (2,)),
            ("put_many", (1, 7, 140000, 0, 0.02)),
            ("replace", (1, 0, 0, False, None)),
            ("start", (0, "remove", "bb", 70000, 30, 0.003, "slow")),
            ("look", (1, "download", "", "bb")),
            ("change", ("remove", "bgdollijchebbgen", 65537, 0, "short")),
            ("read", (2,)),
        ),
    ),
    "the model makes the puts of a burst wait for each other": Program(
        Setup(3, 0, 0, "local", "equal"),
        (("cut_power", (0, False, False)), ("burst", (0, 700, 30, None, "dd")), ("burst", (0, 700, 30, None, "dd"))),
    ),
    "a read error makes a resync copy a file that the node has": Program(
        Setup(5, 0, 43732, "network", "equal"),
        (
            ("fail", (0, "gone", 0)),
            ("change", ("delete_snapshot", "aa", 8, 0, "bytes")),
            ("away", (0,)),
            ("glitch", (0, "read", 12)),
            ("change", ("snapshot", "aa", 8, 1, "pieces")),
        ),
    ),
    "a majority has no room to mount, and one of its newest disks is damaged": Program(
        Setup(4, 1, 53760, "local", "unequal"),
        (
            ("burst", (0, 65536, 30, None, "dd")),
            ("change", ("put", "aa", 524296, 0, "bytes")),
            ("rot", ("aa", 2, 2)),
            ("heal", ()),
        ),
    ),
    "a request from before a node's power loss fails while a replace greets the node": Program(
        Setup(3, 0, 20886, "mixed", "equal"),
        (
            ("start", (0, "snapshot", "aa", 700, 0.05, None, "bytes")),
            ("crash", (0, "power", 3)),
            ("look", (0, "get", "", "aa")),
            ("replace", (2, 0, 1000000000.0, False, None)),
        ),
    ),
    "a lagging node with a deleted snapshot fails in the middle of a listing": Program(
        Setup(3, 1, 40216, "network", "equal"),
        (
            ("change", ("put", "bgdollijchebbgen", 700, 1, "bytes")),
            ("look", (1, "get", "", "bgdollijchebbgen")),
            ("stall", (1, 0, 4)),
            ("change", ("snapshot", "aa", 700, 0, "bytes")),
            ("change", ("put", "bgdollijchebbgen", 700, 1, "bytes")),
            ("look", (1, "get", "", "bgdollijchebbgen")),
            ("start", (1, "delete_snapshot", "aa", 700, 0.3, None, "bytes")),
            ("change", ("delete_snapshot", "aa", 700, 0, "bytes")),
            ("idle", (4,)),
            ("read", (0,)),
            ("change", ("put", "bgdollijchebbgen", 700, 1, "bytes")),
            ("look", (1, "get", "", "bgdollijchebbgen")),
            ("stall", (1, 17, 4)),
            ("start", (1, "remove", "bgdollijchebbgen", 700, 0.3, None, "bytes")),
            ("change", ("remove", "bgdollijchebbgen", 700, 0, "bytes")),
            ("idle", (4,)),
            ("echo", (1,)),
            ("read", (1,)),
        ),
    ),
    "two copies to a new master each record it, and so end each other": Program(
        Setup(3, 0, 40597, "network", "slow"),
        (
            ("put_many", (0, 70, 700, 30, 0.2)),
            ("look", (0, "get", "", "aa")),
            ("change", ("put", "aa")),
            ("read", (1,)),
            ("delete_image", (0, 0, False)),
        ),
    ),
    "two masters have no room to catch up, and one of them has a damaged block": Program(
        Setup(3, 1, 28583, "mixed", "unequal"),
        (
            ("change", ("put", "cc", 589824, 0, "bytes")),
            ("resync", (0, 1000000000.0, 0.1)),
            ("change", ("snapshot", "aa", 512, 0, "pieces")),
            ("change", ("remove", "cc", 65537, 0, "pieces")),
            ("change", ("put", "aa", 196608, 0, "bytes")),
            ("resync", (0, 1000000000.0, None)),
            ("burst", (0, 65536, 30, None, "dd")),
            ("change", ("put", "bb", 131072, 0, "bytes")),
            ("resync", (0, 1000000000.0, 0.1)),
            ("rot", ("aa", 31, 2)),
            ("read", (1,)),
        ),
    ),
    "a node is replaced for the second time, and its new medium is not yet recorded": Program(
        Setup(3, 0, 42446, "local", "equal"),
        (
            ("start", (1, "put", "aa", 700, 0, None, "failing")),
            ("delete_image", (2, 0, False)),
            ("read", (1,)),
            ("heal", ()),
            ("change", ("put", "aa", 200000, 0, "bytes")),
            ("idle", (0.1,)),
            ("rot_block", (0, "header", 27)),
            ("rot_block", (0, "header", 8)),
            ("fail", (0, "write", 26)),
            ("replace", (2, 0, 1000000000.0, False, None)),
            ("heal", ()),
        ),
    ),
    "a resync that begins during a put pins space": Program(
        Setup(3, 1, 45247, "local", "unequal"),
        (
            ("change", ("put", "cc", 393216, 0, "bytes")),
            ("change", ("snapshot", "aa", 8, 0, "pieces")),
            ("change", ("remove", "cc", 700, 0, "short")),
            ("change", ("put", "aa", 131072, 0, "bytes")),
            ("resync", (0, 1000000000.0, 1)),
            ("change", ("put", "bb", 131072, 0, "bytes")),
            ("resync", (0, 1000000000.0, 0.1)),
            ("burst", (0, 65536, 30, None, "aa")),
        ),
    ),
    "a node refuses the queued write of a client that was paused": Program(
        Setup(3, 0, 7521, "network", "equal"),
        (
            ("start", (1, "remove", "aa", 700, 0.3, None, "bytes")),
            ("change", ("remove", "aa", 700, 0, "bytes")),
            ("idle", (4,)),
            ("change", ("put", "aa", 700, 1, "bytes")),
            ("stall", (1, 13, 4)),
            ("start", (1, "remove", "aa", 700, 0.3, None, "bytes")),
            ("change", ("remove", "aa", 700, 0, "bytes")),
            ("idle", (4,)),
            ("glitch", (1, "write", 1)),
            ("change", ("put", "aa", 65536, 1, "bytes")),
        ),
    ),
    "other repairs take the views of a resync": Program(
        Setup(3, 0, 22558, "network", "slow"),
        (
            ("change", ("put", "bgdollijchebbgen", 700, 0, "bytes")),
            ("put_many", (0, 70, 700, 30, 0.3)),
            ("look", (0, "get", "", "aa")),
            ("read", (0,)),
            ("partition", (1,)),
            ("restart_nodes", (True,)),
            ("look", (0, "get", "", "aa")),
            ("change", ("snapshot", "aa", 700, 0, "pieces")),
            ("heal", ()),
            ("change", ("put", "aa", 70000, 0, "bytes")),
            ("idle", (0.1,)),
            ("rot", ("aa", 30, 0)),
            ("read", (0,)),
            ("resync", (0, 0, None)),
            ("recover", ()),
        ),
    ),
    "a put meets the healer's second copy of a damaged node": Program(
        Setup(3, 0, 59080, "local", "slow"),
        (
            ("change", ("snapshot", "aa", 700, 0, "bytes")),
            ("rot", ("aa", 31, 0)),
            ("recover", ()),
            ("change", ("put", "aa", 70000, 0, "pieces")),
        ),
    ),
    "a node that lacked a snapshot for want of room catches up": Program(
        Setup(3, 1, 8535, "local", "unequal"),
        (
            ("change", ("put", "cc", 393216, 0, "bytes")),
            ("resync", (0, 1000000000.0, 0.003)),
            ("change", ("snapshot", "aa", 700, 0, "bytes")),
            ("change", ("remove", "cc", 700, 0, "bytes")),
            ("change", ("put", "aa", 196608, 0, "bytes")),
            ("change", ("put", "bb", 196608, 0, "bytes")),
            ("resync", (0, 1000000000.0, None)),
            ("change", ("delete_snapshot", "aa", 700, 0, "bytes")),
            ("change", ("remove", "bb", 70000, 0, "file")),
            ("glitch", (0, "full", 24)),
            ("blocks", (0, 12, True, 30)),
            ("blocks", (1, 12, False, 30)),
            ("heal", ()),
        ),
    ),
    "a write times out while its flush reads a parent": Program(
        Setup(5, 0, 17312, "mixed", "equal"),
        (
            ("echo", (0,)),
            ("put_many", (0, 7, 70000, 0.002, None)),
            ("replace", (1, 1, 30, False, 0.1)),
            ("download", (2, "bb", 0, 0.002)),
            ("replace", (0, 2, 1000000000.0, True, None)),
            ("start", (2, "remove", "aa", 65536, 0, None, "slow")),
            ("skew", (4, False, 0.25)),
            ("change", ("put", "aa", 65536, 1, "short")),
            ("recover", ()),
            ("change", ("put", "aa", 700, 1, "bytes")),
            ("outage", (1, "get", "aa", 65536, 1, "away", 10, 25, 200)),
            ("change", ("put", "aa", 700, 1, "bytes")),
            ("outage", (1, "put", "aa", 3000, 1, "power", 4, 15, 200)),
            ("change", ("put", "aa", 700, 1, "bytes")),
            ("outage", (1, "write", "aa", 700, 1, "replies", 8, 25, 2)),
        ),
    ),
    "a read leaves out both damaged nodes, because they are slow": Program(
        Setup(3, 0, 6148, "network", "slow"),
        (
            ("change", ("put", "bb", 700, 0, "bytes")),
            ("put_many", (0, 70, 700, 30, 0.3)),
            ("look", (0, "get", "", "aa")),
            ("fail", (0, "gone", 0)),
            ("change", ("move", "bgdollijchebbgen", 3000, 1, "pieces")),
            ("away", (0,)),
            ("starve", (1, "threads", 7)),
            ("resync", (1, 0.05, None)),
            ("download", (1, "bgdollijchebbgen", 0, 0)),
            ("recover", ()),
            ("reopen", (1, False)),
            ("put_many", (0, 0, 700, 30, None)),
            ("change", ("put", "bb", 524296, 0, "bytes")),
            ("idle", (0.1,)),
            ("fail", (1, "write", 0)),
            ("idle", (0.1,)),
            ("write", (1, "bb", 65537, 65537, 0.3, 0.003)),
            ("aim", (1, "commit", "sync of the tree", "stall", 0, 0)),
            ("write", (0, "bb", 589824, 140000, 0, None)),
            ("rename", (2, "bb", "cc", 0.01, 1)),
            ("rot", ("bb", 27, 1)),
            ("write", (0, "bb", 589824, 513, 0, 0.1)),
            ("rename", (0, "bb", "bb", 30, None)),
            ("recover", ()),
        ),
    ),
    "a put needs a lagging master in place of one with a bad directory block": Program(
        Setup(4, 0, 33732, "local", "slow"),
        (
            ("change", ("put", "bb", 700, 0, "bytes")),
            ("put_many", (0, 70, 700, 30, 0.3)),
            ("look", (0, "get", "", "aa")),
            ("only_without", (2,)),
            ("put_many", (1, 7, 70000, 30, None)),
            ("only_without", (1,)),
            ("change", ("put", "bb", 700, 1, "bytes")),
            ("rot_block", (2, "directory", 56)),
            ("only_without", (0,)),
            ("change", ("put", "cc", 700, 1, "bytes")),
            ("recover", ()),
            ("burst", (0, 65536, 0.002, 0.02, "aa")),
            ("aim", (0, "commit", "sync of the second header", "stall", 0, 0)),
            ("put_many", (0, 2, 65537, 30, None)),
        ),
    ),
    "a needed master is copied to a larger image, and is no new disk": Program(
        Setup(4, 1, 47826, "local", "unequal", 0, "tolerated"),
        (
            ("change", ("put", "cc", 589824, 0, "bytes")),
            ("resync", (0, 1000000000.0, None)),
            ("change", ("snapshot", "aa", 131072, 0, "bytes")),
            ("change", ("remove", "cc", 700, 0, "bytes")),
            ("change", ("put", "aa", 262144, 0, "bytes")),
            ("resync", (0, 1000000000.0, None)),
            ("change", ("put", "bb", 131072, 0, "bytes")),
            ("resync", (0, 1000000000.0, 0.02)),
            ("change", ("put", "cc", 262144, 0, "bytes")),
            ("resync", (0, 1000000000.0, 0.003)),
            ("status", (0, False)),
            ("change", ("delete_snapshot", "aa", 65536, 0, "bytes")),
            ("start", (1, "put", "bgdollijchebbgen", 512, 30, None, "bytes")),
            ("put_many", (2, 70, 131072, 30, 1)),
            ("replace", (2, 1, 0.0005, True, None)),
            ("start", (1, "put", "bgdollijchebbgen", 140000, 30, 1, "failing")),
        ),
    ),
    "a download calls its callback just before its timeout": Program(
        Setup(5, 0, 22399, "network", "slow"), (("outage", (0, "get", "aa", 513, 0, "away", 9, 0.3, 2)),)
    ),
    "another client's healer merges a soft write before a change that waits for a quorum is settled": Program(
        Setup(1, 1, 18817, "network", "laptop", 0, "tolerated"),
        (
            ("soft_write", (1, 0, 700)),
            ("change", ("put", "aa", 700, 1, "bytes")),
            ("outage", (1, "write", "aa", 65536, 0, "requests", 18, 15, 200)),
        ),
    ),
    "a checkpoint is due at a last block that has no good copy": Program(
        Setup(3, 0, 24931, "local", "equal"),
        (
            ("change", ("put", "aa", 8, 0, "bytes")),
            ("idle", (0.1,)),
            ("replace", (1, 0, 1000000000.0, False, None)),
            ("recover", ()),
            ("change", ("put", "aa", 140000, 0, "bytes")),
            ("idle", (0.1,)),
            ("fail", (1, "gone", 0)),
            ("rot", ("aa", 1, 0)),
            ("write", (0, "aa", 131073, 700, 30, None)),
            ("idle", (0.1,)),
            ("write", (0, "aa", 131073, 700, 30, None)),
            ("write", (0, "aa", 65536, 700, 30, None)),
            ("rot", ("aa", 31, 2)),
            ("write", (0, "aa", 131073, 8, 0.05, None)),
            ("rename", (0, "bgdollijchebbgen", "cc", 0.002, 0.1)),
            ("recover", ()),
        ),
    ),
    "the node to replace is not mounted, although its root is current": Program(
        Setup(3, 0, 62642, "local", "zoned", 0, "tolerated"),
        (
            ("change", ("put", "bb", 140000, 0, "slow")),
            ("idle", (5,)),
            ("idle", (0.1,)),
            ("rot", ("bb", 1, 1)),
            ("rot_block", (0, "tree", 22)),
            ("glitch", (0, "full", 20)),
            ("status", (0, False)),
            ("heal", ()),
            ("rot", ("aa", 2, 2)),
            ("read", (0,)),
            ("fail", (1, "read", 0)),
            ("replace", (1, 0, 1000000000.0, False, None)),
            ("replace", (0, 0, 1000000000.0, False, None)),
            ("recover", ()),
        ),
    ),
}


@pytest.mark.parametrize("name", REGRESSIONS)
def test_a_program_that_has_failed_passes(name):
    assert REGRESSIONS[name].failure() is None


def test_a_committed_change_succeeds_although_the_copying_after_it_loses_the_quorum():
    system = System(masters=3, slaves=1, seed=25263, layout="network", disks="unequal", schedule=0, damage="tolerated")
    system.change(kind="snapshot", name="bb", size=131072, client=0, source="file")
    system.stall(client=0, after=18, seconds=4)
    system.start(client=0, kind="delete_snapshot", name="bb", size=3000, wait=0.3, timeout=None, source="slow")
    system.change(kind="delete_snapshot", name="bb", size=0, client=1, source="bytes")
    system.idle(seconds=4)
    system.finish()


def test_a_master_with_an_earlier_write_error_helps_to_settle_a_commit():
    system = System(masters=3, slaves=1, seed=58479, layout="network", disks="unequal", schedule=0, damage="tolerated")
    system.change(kind="put", name="cc", size=589824, client=1, source="bytes")
    system.fault_at(node=2, point="Commit", skips=0, strike="error")
    system.resync(client=1, wait=1000000000.0, timeout=0.02)
    system.change(kind="snapshot", name="aa", size=131072, client=1, source="bytes")
    system.fault_at(node=1, point="Unlock", skips=0, strike="error")
    system.change(kind="remove", name="cc", size=3000, client=1, source="slow")
    system.finish()


def test_an_image_that_failed_to_open_is_tried_again_before_a_call_is_refused():
    system = System(masters=3, slaves=0, seed=48129, layout="local", disks="slow", schedule=0, damage="tolerated")
    system.fault_at(node=0, point="read of a block", skips=1, strike="two errors")
    system.change(kind="put", name="bb", size=700, client=1, source="bytes")
    system.put_many(client=1, files=70, size=700, wait=30, timeout=0.3)
    system.fault_at(node=0, point="read of a header", skips=0, strike="two errors")
    system.look(client=1, method="get", label="", name="aa")
    system.fault_at(node=1, point="read of a block", skips=0, strike="two errors")
    system.change(kind="put", name="bgdollijchebbgen", size=700, client=0, source="bytes")
    system.outage(
        client=0,
        kind="get",
        name="bgdollijchebbgen",
        size=512,
        node=2,
        how="requests",
        after=1000,
        seconds=15,
        timeout=2,
    )
    system.fault_at(node=0, point="read of a block", skips=0, strike="two errors")
    system.change(kind="put", name="bgdollijchebbgen", size=700, client=0, source="bytes")
    system.outage(
        client=0, kind="put", name="bgdollijchebbgen", size=512, node=2, how="away", after=11, seconds=3, timeout=200
    )
    system.fault_at(node=0, point="sync of the first header", skips=0, strike="two errors")
    system.change(kind="put", name="bgdollijchebbgen", size=700, client=0, source="bytes")
    system.outage(
        client=0,
        kind="get",
        name="bgdollijchebbgen",
        size=512,
        node=2,
        how="replies",
        after=8,
        seconds=0.3,
        timeout=200,
    )
    system.fault_at(node=0, point="sync of the tree", skips=0, strike="two errors")
    system.read(client=1)
    system.fault_at(node=1, point="promise", skips=0, strike="two errors")
    system.change(kind="put", name="bb", size=140000, client=0, source="bytes")
    system.finish()
