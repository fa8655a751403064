"""The generator of programs. A scenario is a few steps that meet on one file and two nodes, which most bugs need.

Every choice goes through one function, so that Hypothesis can draw and shrink it.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from hammer2_proofs.store.stateful.rules.aiming import ACTIVITIES
from hammer2_proofs.store.stateful.rules.faults import STRIKES
from hammer2_proofs.store.stateful.rules.outages import OUTAGES, PATIENT_SECONDS
from hammer2_proofs.store.stateful.rules.reads import METHODS
from hammer2_proofs.store.stateful.rules.streams import SOURCES
from hammer2_proofs.store.stateful.rules.tampering import ZONES
from hammer2_proofs.store.stateful.rules.tolerance import Damage
from hammer2_proofs.store.stateful.simulator.contents import LIKENESSES, TWIN_OF_AA
from hammer2_proofs.store.stateful.simulator.points import FLUSH, REQUESTS, Point

Choose = Callable[[Sequence[Any]], Any]
"""Returns one of the values. The first is the simplest."""
Step = tuple[str, tuple[object, ...]]
"""A method of ``System``, and its arguments."""


class Setup(NamedTuple):
    """The arguments of ``System``."""

    masters: int = 3
    slaves: int = 0
    seed: int = 0
    layout: str = "local"
    disks: str = "equal"
    schedule: int = 0
    damage: str = Damage.ANY.value


SHAPES: Final = (*[(3, 0)] * 6, *[(3, 1)] * 4, (4, 0), (4, 0), (5, 0), (5, 0), (3, 2), (2, 0), (2, 1), (1, 1), (1, 0))
"""Masters and slaves."""
_SHAPES_OF_DISKS: Final = {
    "unequal": ((3, 1), (3, 1), (3, 0), (4, 1)),
    "one small": ((3, 0),),
    "aged": ((3, 0), (1, 0)),
    "laptop": ((3, 1), (3, 1), (3, 2), (2, 1), (1, 1)),
}
_FOREVER: Final = 1e9
_BLOCK: Final = 1 << 16
_EITHER: Final = (False, True)
_CLIENTS: Final = range(3)
_NODES: Final = range(5)
_NAMES: Final = ("aa", "aa", "bb", "bb", TWIN_OF_AA)
_COMMON_KINDS: Final = ("put", "put", "put", "snapshot", "remove", "delete_snapshot")
"""Those that both the API and the users of an engine have."""
_KINDS: Final = (*_COMMON_KINDS, "put", "write", "move")
_SIZES: Final = (700, 8, 0, 512, 513, 3000, _BLOCK, _BLOCK + 1, 70_000, 2 * _BLOCK, 140_000)
_LARGE_SIZES: Final = (70_000, 140_000, 140_000, 200_000)
_INDIRECT_SIZE: Final = 8 * _BLOCK + 8
"""The inode of a file of this size has no room for all its blocks."""
_SOFT_FILES: Final = (0, 0, 0, 1)
_SOFT_SIZES: Final = (8, 8, 700, 70_000, 0)
_ONE_NODE: Final = tuple(1 << node for node in _NODES)
_WAITS: Final = (0, 0.0005, 0.002, 0.01, 0.05, 0.3, 30)
_TIMEOUTS: Final = (None, None, 0.003, 0.02, 0.1, 1)
_REPAIR_WAITS: Final = (_FOREVER, _FOREVER, _FOREVER, *_WAITS)
_REPAIR_TIMEOUTS: Final = (*[None] * 10, *_TIMEOUTS)

RULES: Final[Mapping[str, Mapping[str, Sequence[object]]]] = {
    "change": {
        "kind": _KINDS,
        "name": _NAMES,
        "size": _SIZES,
        "client": _CLIENTS,
        "source": ("bytes", "bytes", "bytes", *SOURCES),
    },
    "start": {
        "client": _CLIENTS,
        "kind": (*_KINDS, "get"),
        "name": _NAMES,
        "size": _SIZES,
        "wait": _WAITS,
        "timeout": _TIMEOUTS,
        "source": ("bytes", "bytes", "slow", "slow", "short", "failing"),
    },
    "write": {
        "client": _CLIENTS,
        "name": _NAMES,
        "offset": (1, 0, _BLOCK, _BLOCK + 1, 2 * _BLOCK + 1, 9 * _BLOCK),
        "size": _SIZES,
        "wait": (30, 30, *_WAITS),
        "timeout": (None, None, *_TIMEOUTS),
    },
    "rename": {
        "client": _CLIENTS,
        "name": _NAMES,
        "new": (*_NAMES, "cc"),
        "wait": (30, 30, *_WAITS),
        "timeout": (None, None, *_TIMEOUTS),
    },
    "burst": {
        "client": _CLIENTS,
        "size": (700, 8, _BLOCK),
        "wait": (30, 30, *_WAITS),
        "timeout": _TIMEOUTS,
        "last": ("dd", "dd", "aa"),
    },
    "put_many": {
        "client": _CLIENTS,
        "files": (0, 2, 7, 70),
        "size": _SIZES,
        "wait": (30, 30, *_WAITS),
        "timeout": _TIMEOUTS,
    },
    "put_alike": {"client": _CLIENTS, "likeness": (*LIKENESSES, "equal CRCs"), "size": (4096, 4096, _BLOCK + 4096)},
    "blocks": {"client": _CLIENTS, "writes": (0, 1, 4, 12), "freezes": _EITHER, "wait": (30, 30, 0.002)},
    "churn": {"client": _CLIENTS},
    "read": {"client": _CLIENTS},
    "look": {"client": _CLIENTS, "method": METHODS, "label": ("", "", "aa", "bb"), "name": _NAMES},
    "download": {"client": _CLIENTS, "name": _NAMES, "pause": (0, 0.01, 3), "wait": _WAITS},
    "idle": {"seconds": (0.001, 0.1, 2.5, 5)},
    "begin": {
        "kind": (*_COMMON_KINDS, "overwrite", "rename"),
        "name": ("aa", "bb"),
        "events": range(200),
        "size": (700, 8, 70_000),
    },
    "lock": {"shared": _EITHER, "events": range(40)},
    "unlock": {"cancel": _EITHER},
    "drop": {"node": _NODES, "stall": _EITHER, "events": range(80)},
    "aim": {
        "node": _NODES,
        "activity": (*ACTIVITIES,),
        "point": (*map(str, Point),),
        "strike": STRIKES,
        "client": _CLIENTS,
        "skips": (0, 0, 1, 2, 5),
    },
    "fault_at": {"node": _NODES, "point": (*map(str, Point),), "skips": range(6), "strike": STRIKES},
    "outage": {
        "client": _CLIENTS,
        "kind": ("move", "move", "remove", "get", "get", *_KINDS),
        "name": _NAMES,
        "size": _SIZES,
        "node": _NODES,
        "how": OUTAGES,
        "after": (*range(24), 100, 1000, 1000),
        "seconds": (0.3, 3, 15, 25),
        "timeout": (PATIENT_SECONDS, PATIENT_SECONDS, PATIENT_SECONDS, 2),
    },
    "only_without": {"node": _NODES},
    "fail": {"node": _NODES, "how": ("gone", "write", "full", "read"), "after": (0, 0, 0, *range(0, 30, 2))},
    "glitch": {"node": _NODES, "how": ("write", "write", "full", "read", "flip"), "after": range(30)},
    "slow_disk": {"node": _NODES, "seconds": (0.04, 0.7, 12, 100), "hangs": _EITHER},
    "cut_power": {"after": range(60), "kills": _EITHER, "at_header": (False,)},
    "restart": {},
    "crash": {"node": _NODES, "how": ("power", "power", "kill", "protocol"), "seconds": (0, 0, 0.002, 3)},
    "restart_nodes": {"loses_power": _EITHER},
    "away": {"node": _NODES},
    "reopen": {"client": _CLIENTS, "kill": _EITHER},
    "pause": {"which": _NODES, "is_node": _EITHER, "seconds": (0.3, 2.5, 2.5, 15)},
    "stall": {"client": _CLIENTS, "after": range(48), "seconds": (0.3, 2.5, 5, 15)},
    "skew": {"which": _NODES, "is_node": _EITHER, "rate": (0.9, 0.25, 4)},
    "starve": {"client": _CLIENTS, "resource": ("threads", "descriptors"), "seconds": (0.1, 3, 7)},
    "interrupt": {"client": _CLIENTS, "after": range(40)},
    "link": {
        "client": _CLIENTS,
        "nodes": (1, 2, 4, 1, 2, 4, 3, 6, 31),
        "how": ("requests", "replies", "lossy", "slow"),
    },
    "partition": {"nodes": (0b00011, 0b01001, 0b01100, 0b00110, 0b10101)},
    "echo": {"client": _CLIENTS},
    "swap": {"node": _NODES, "other": _NODES},
    "attach": {},
    "rot": {"name": _NAMES, "nodes": _ONE_NODE, "block": range(3)},
    "rot_table": {"name": _NAMES, "nodes": _ONE_NODE},
    "rot_block": {"node": _NODES, "zone": (*ZONES, "tree"), "which": range(64)},
    "back_up": {"node": _NODES},
    "restore": {"node": _NODES},
    "restore_unseen": {"node": _NODES, "client": _CLIENTS},
    "lose_headers": {"node": _NODES},
    "status": {"client": _CLIENTS, "is_open": _EITHER},
    "status_between_puts": {"client": _CLIENTS},
    "command": {"client": _CLIENTS, "name": ("get", "fsck", "rescue"), "file": _NAMES, "node": _NODES},
    "resync": {"client": _CLIENTS, "wait": _REPAIR_WAITS, "timeout": _REPAIR_TIMEOUTS},
    "replace": {
        "node": _NODES,
        "client": _CLIENTS,
        "wait": _REPAIR_WAITS,
        "grows": _EITHER,
        "timeout": _REPAIR_TIMEOUTS,
    },
    "delete_image": {"node": _NODES, "client": _CLIENTS, "writes": _EITHER},
    "soft_write": {"client": _CLIENTS, "which": _SOFT_FILES, "size": _SOFT_SIZES},
    "soft_read": {"client": _CLIENTS, "which": _SOFT_FILES},
    "rival_put": {"client": _CLIENTS, "which": _SOFT_FILES, "size": _SOFT_SIZES},
    "merge": {"client": _CLIENTS, "wait": _REPAIR_WAITS, "timeout": _REPAIR_TIMEOUTS},
    "recover": {},
    "heal": {},
}
"""The methods of ``System``, with the values of their arguments."""
_WORK: Final = ("change", "change", "change", "start", "start", "burst", "put_many", "look", "read", "download")
_UPKEEP: Final = ("status", "status", "status_between_puts", "command", "resync", "replace")
_LOCAL_FAULTS: Final = (
    "fail",
    "aim",
    "aim",
    "glitch",
    "slow_disk",
    "restart",
    "reopen",
    "pause",
    "starve",
    "interrupt",
)
_NETWORK_FAULTS: Final = ("crash", "restart_nodes", "away", "link", "link", "swap", "attach", "stall", "skew", "echo")
_KEPT: Final = (False, *[True] * 31)
"""Any step may be left out, which is how a program shrinks."""


def choose_setup(choose: Choose) -> Setup:
    """Return the store of a program."""
    layout = choose(("local", "local", "network", "network", "network", "mixed"))
    disks = choose(
        ("equal",) * 8 + ("zoned",) * 4 + ("unequal", "unequal", "slow", "one small", "aged", "laptop", "laptop")
    )
    masters, slaves = choose(_SHAPES_OF_DISKS.get(disks, SHAPES))
    seed = choose(range(256)) * 256 + choose(range(256))
    return Setup(masters, slaves, seed, layout, disks, damage=Damage.TOLERATED.value)


class Scene:
    """The steps of one scenario. Unless a step says otherwise, they use the same file, client and node."""

    def __init__(self, setup: Setup, choose: Choose) -> None:
        """Choose the file, two clients and two nodes."""
        self.setup: Final = setup
        self._choose: Final = choose
        self.nodes: Final = range(setup.masters + setup.slaves)
        self.name: Final = self.pick(_NAMES)
        self.client: Final = self.pick((0, 1))
        self.other_client: Final = 1 - self.client
        self.node: Final = self.pick(self.nodes)
        self.other_node: Final = self.pick([n for n in self.nodes if n != self.node] or self.nodes)
        self.faults: Final = _LOCAL_FAULTS + (_NETWORK_FAULTS if setup.layout != "local" else ())
        self.steps: Final[list[Step]] = []

    def pick[Value](self, values: Sequence[Value]) -> Value:
        """Return one of the values."""
        chosen: Value = self._choose(values)
        return chosen

    def add(self, *rules: str, **given: object) -> None:
        """Add one of these rules, with those of the given arguments that it takes. The others are chosen."""
        rule = self.pick(rules)
        usual = {"client": self.client, "node": self.node, "other": self.other_node, "file": self.name}
        fixed = usual | ({} if rule == "command" else {"name": self.name}) | given
        if rule in ("rot", "rot_table"):
            fixed = {"nodes": 1 << self.node} | fixed
        if rule == "aim":
            fixed = self._target(str(fixed.get("activity") or self.pick(("commit", *ACTIVITIES)))) | fixed
        arguments = {name: fixed[name] if name in fixed else self.pick(values) for name, values in RULES[rule].items()}
        if arguments.get("kind") in ("snapshot", "delete_snapshot") and arguments["name"] == TWIN_OF_AA:
            arguments["name"] = "aa"  # the store refuses a label that has the hash of another
        if self.pick(_KEPT):
            self.steps.append((rule, tuple(arguments.values())))

    def add_anywhere(self, *rules: str) -> None:
        """Add one of these rules, on any file, client and node."""
        rule = self.pick(rules)
        places = ("client", "node", "other", "file", "name")
        self.add(rule, **{name: self.pick(values) for name, values in RULES[rule].items() if name in places})

    def _target(self, activity: str) -> dict[str, object]:
        """Return a point of an activity, and a fault, that this store can have."""
        is_local = self.setup.layout == "local"
        point = self.pick([point for point in ACTIVITIES[activity] if not (is_local and point in REQUESTS.values())])
        recurs = point in (Point.BLOCK, Point.BLOCK_READ, Point.HEADER_READ, Point.READ_REQUEST)
        return {
            "activity": activity,
            "point": str(point),
            "strike": self.pick(("error", "power", *(STRIKES[:-2] if is_local else STRIKES))),
            "skips": self.pick(RULES["aim"]["skips"]) if recurs else 0,
        }

    def put(self, sizes: Sequence[int] = _SIZES, **given: object) -> None:
        """Add a put."""
        self.add("change", kind="put", size=self.pick(sizes), **given)

    def take_node_away(self, node: int) -> None:
        """Add a fault after which a node misses writes."""
        how = self.pick(
            ("gone", "write", "write") if self.setup.layout == "local" else ("gone", "write", "away", "away")
        )
        if how == "away":
            self.add("away", node=node)
        else:
            self.add("fail", node=node, how=how, after=0)

    def end_faults(self) -> None:
        """Add the end of all faults, after which the store must heal."""
        self.add("recover", "recover", "recover", "heal")


def fault_free_use(scene: Scene) -> None:
    """Clients use every method on a few files, without a fault."""
    for _ in range(5):
        scene.add_anywhere("change", "change", "change", "change", "start", "burst", "put_many", "write", "rename")
        scene.add_anywhere("look", "look", "look", "read", "download", "command", "status", "reopen")
    scene.add("idle", "idle", "idle", "resync", "replace", "churn")


def random_faults(scene: Scene) -> None:
    """Two kinds of fault and one of upkeep come at any moment."""
    rules = scene.pick(scene.faults), scene.pick(scene.faults), scene.pick(_UPKEEP)
    for _ in range(4):
        scene.add_anywhere(*rules)
        scene.add_anywhere(*_WORK)
    scene.end_faults()


def fault_between_clients(scene: Scene) -> None:
    """A fault strikes between the work of two clients on one file."""
    scene.add("read", "change", "download", "start")
    if is_early := scene.pick(_EITHER):
        scene.add(*scene.faults)
    scene.add("change", "change", "start", "burst", client=scene.other_client)
    if not is_early:
        scene.add(*scene.faults)
    scene.add("read", "look", "change")
    scene.add("change", "idle", *_UPKEEP)
    scene.end_faults()


def concurrent_puts(scene: Scene) -> None:
    """Threads put at once and time out, while a fault strikes."""
    scene.add("burst", "change")
    for _ in range(2):
        if scene.pick(_EITHER):
            scene.add("aim", "aim", "slow_disk", *scene.faults, activity="commit")
            scene.add("burst", "burst", "put_many")
        else:
            point = str(scene.pick(FLUSH))
            for node in (scene.node, scene.other_node):
                scene.add(
                    "aim", node=node, activity="commit", point=point, strike=scene.pick(("errors", "error")), skips=0
                )
            scene.add("burst", size=700)
    scene.add("read")
    scene.end_faults()


def lagging_node(scene: Scene) -> None:
    """A node misses changes, and its resync meets writes or a fault."""
    scene.put(_LARGE_SIZES)
    if misses_snapshot := scene.pick((False, False, True)):
        scene.add("put_many", files=2, size=scene.pick(_LARGE_SIZES), wait=30, timeout=None)
        scene.take_node_away(scene.node)
    scene.add("change", kind="snapshot", name="aa")
    if not misses_snapshot:
        scene.take_node_away(scene.node)
    for _ in range(3):
        scene.add("change", name=scene.pick(("aa", "bb")), size=scene.pick((8, 700, *_LARGE_SIZES)))
    scene.add("status", "status_between_puts", "command", "idle")
    if scene.pick(_EITHER):
        scene.add("fail", "away", node=scene.other_node, how="write", after=0)
        scene.add("idle", seconds=5)
        scene.add("status", "status_between_puts")
    elif scene.pick(_EITHER):
        scene.add("away")
        scene.add("aim", "aim", "cut_power", "idle", activity="copy")
        scene.add("resync", "replace", "idle")
        scene.add(*_WORK, client=scene.other_client)
    scene.end_faults()


def client_without_resources(scene: Scene) -> None:
    """A client lacks threads or descriptors, or gets Ctrl-C, while a node needs work."""
    scene.take_node_away(scene.node)
    scene.add("change")
    scene.add("away", "restart_nodes", "idle")
    scene.add("starve", "starve", "interrupt")
    scene.add("idle", "resync", "replace", "status", seconds=2.5, is_open=True)
    scene.add(*_WORK)
    scene.end_faults()
    scene.add("reopen", kill=False)


def two_failing_disks(scene: Scene) -> None:
    """Disks fail in the same way on top of another fault, and an operator attends to both nodes."""
    network_faults = ("swap", "swap", "echo") if scene.setup.layout != "local" else ()
    scene.add("rot", "slow_disk", "slow_disk", *network_faults)
    scene.add("read", "change")
    how = scene.pick(("read", "read", "write", "full", "gone"))
    for node in (scene.node, scene.other_node)[: scene.pick((0, 1, 1, 2, 2))]:
        scene.add("fail", node=node, how=how)
    scene.add("status_between_puts", "replace", "replace", wait=_FOREVER)
    scene.add("status", "replace", node=scene.other_node, wait=_FOREVER)
    scene.end_faults()


def rotting_blocks(scene: Scene) -> None:
    """Blocks of one node rot, and are read, copied or repaired, also while that node has a fault."""
    rules = scene.pick((("rot", "rot", "rot_block"),) * 3 + (("rot_table", "rot_table", "rot"),))
    scene.put((700, _INDIRECT_SIZE, _INDIRECT_SIZE) if "rot_table" in rules else (8, 700, *_LARGE_SIZES))
    scene.add("change", "idle", kind="snapshot", name="aa")
    scene.add("idle", seconds=0.1)
    for _ in range(scene.pick((1, 2))):
        scene.add(*rules)
    scene.add("command", "read", "download", "fail", "glitch", "aim")
    scene.add("resync", "replace", "change", "status", "idle")
    scene.end_faults()
    scene.add("lose_headers")


def restored_backup(scene: Scene) -> None:
    """A disk is restored from a backup."""
    scene.add("back_up")
    scene.add("fail", "fail", "fail", "idle", node=scene.other_node, how="gone")
    scene.add("change")
    scene.put()
    scene.add("restore")
    scene.add("read", "command", "status")
    scene.add("change", "resync")
    scene.add("restore_unseen")
    scene.add("lose_headers")


def deleted_image(scene: Scene) -> None:
    """An image is deleted under a client that has it open, just after a call, whose writes may still be queued."""
    scene.add("read", "change", "start", client=scene.other_client)
    scene.add("delete_image")
    scene.add("read", client=scene.other_client)
    scene.end_faults()


def slow_downloads(scene: Scene) -> None:
    """Slow downloads last while their file is changed many times, or the nodes restart or are repaired."""
    scene.put((140_000, 140_000, 140_000, 70_000, 200_000), source="bytes")
    if scene.pick((False, False, True)):
        scene.add("aim", activity="read")
    for _ in range(scene.pick((1, 1, 3))):
        scene.add("download", pause=3, wait=0.3)
    puts = scene.pick((1, 3, 4))
    restarts_after = scene.pick((None, 0, 1, 1)) if scene.setup.layout != "local" else None
    for done in range(puts + 1):
        if done == restarts_after:
            scene.add("restart_nodes")  # the downloads lose their views, and must resume or fail
            scene.add("idle", seconds=scene.pick((4, 13)))
        if done < puts:
            scene.put((140_000,), client=scene.other_client, source="bytes")
    scene.add("idle", "resync", "replace", "change")
    scene.add("idle", seconds=13)


def faults_in_commits(scene: Scene) -> None:
    """Puts are cut short by their timeout or by a fault in one of their phases, and the store is read at once."""
    times_out = scene.pick((False, False, True))
    if scene.pick(_EITHER):
        scene.add("slow_disk", "fail", node=scene.other_node, seconds=0.7, hangs=False, how="gone")
    for attempt in range(4):
        if times_out:
            scene.add("start", kind="put", wait=30, timeout=0.001 * scene.pick(range(1, 17)) * 3**attempt)
        else:
            scene.add("aim", activity=scene.pick(("commit", "commit", "recovery")))
            scene.put(source="bytes")
        scene.add("look", method="get", label="", client=scene.pick((scene.client, scene.other_client)))
    scene.end_faults()


def faults_in_repairs(scene: Scene) -> None:
    """A node lags, and faults strike the phases of the recoveries and copies that bring it up to date."""
    scene.add("only_without")
    scene.put(_LARGE_SIZES, source="bytes")
    scene.add("change")
    scene.add("only_without", node=None)
    for activity in ("copy", scene.pick(("copy", "recovery", "mount"))):
        scene.add("aim", activity=activity, node=scene.pick((scene.node, scene.node, scene.other_node)))
        scene.add("resync", "resync", "replace", "idle", wait=_FOREVER, seconds=5)
    scene.add("aim", activity="recovery", point=str(scene.pick(FLUSH[-2:])), strike="error", skips=0)
    scene.add("resync", wait=_FOREVER)
    scene.end_faults()


def rotating_absences(scene: Scene) -> None:
    """The nodes are away in turn while files change. With equal disks, a block then rots on one of them."""
    is_tight = scene.setup.disks == "one small"  # node 2 cannot hold two large files
    sizes = (6 * _BLOCK,) if is_tight else (700, 70_000)
    first = scene.node % 2 if is_tight else scene.node
    second = 2 if is_tight else scene.other_node
    third = scene.pick([node for node in scene.nodes if node not in (first, second)] or scene.nodes)
    scene.add("only_without", node=first)
    scene.add("put_many", files=7, size=scene.pick(sizes), wait=30, timeout=None)
    if scene.pick((is_tight, is_tight, is_tight, not is_tight)):
        scene.add("change", kind="snapshot", name="aa")
        scene.add("change", kind="remove", name="bb")
    scene.add("only_without", node=second)
    scene.put(sizes, source="bytes")
    if is_tight or scene.pick((False, False, True)):
        scene.add("only_without", node=scene.pick((None, None, third)))
    else:
        scene.add("rot_block", node=first, zone=scene.pick(("directory", "directory", "directory", *ZONES)))
    scene.put((700,), name="cc", source="bytes")
    scene.end_faults()


def slow_nodes(scene: Scene) -> None:
    """Some or all disks or links are slow, within the documented limits."""
    seconds = scene.pick((0.7, 3, 12))
    rule = scene.pick(("slow_disk",) if scene.setup.layout == "local" else ("slow_disk", "slow_disk", "link"))
    for node in scene.pick((scene.nodes, (scene.node, scene.other_node))):
        scene.add(rule, node=node, seconds=seconds, hangs=False, nodes=1 << node, how="slow")
    scene.add("change", "change", "start", "burst")
    scene.add("change", "look", "download", client=scene.other_client)
    scene.end_faults()


def large_files(scene: Scene) -> None:
    """Files of whole blocks come and go."""
    for name in ("cc", scene.name):
        scene.put((4 * _BLOCK, 3 * _BLOCK, 2 * _BLOCK), name=name, source="bytes")
        scene.add("change", "status", kind="remove", name=name)


def power_loss_between_headers(scene: Scene) -> None:
    """On a bare majority, the power fails between the header copies of the slowest disk. It is then full in a read."""
    masters = scene.setup.masters
    slowest = scene.node % masters
    absent = [(slowest + 1 + k) % masters for k in range((masters - 1) // 2)]
    for node in absent:
        scene.add("fail", node=node, how="gone")
    scene.put((700,), source="bytes")
    scene.add("slow_disk", node=slowest, seconds=0.04, hangs=False)
    point = scene.pick((Point.SECOND_HEADER, Point.SECOND_HEADER, *FLUSH[-3:]))
    strike = scene.pick(("power", "power", "power", "kill"))
    scene.add("aim", node=slowest, activity="commit", point=str(point), strike=strike, skips=0)
    scene.put((700,), source="bytes")
    scene.add("fail", node=slowest, how="full", after=0)
    scene.add("command", name="get")
    scene.add("look", method="get", label="")
    scene.end_faults()


def users_of_one_engine(scene: Scene) -> None:
    """Users of one engine take locks and change files, and are paused or cancelled between any two steps."""
    for _ in range(4):
        scene.add_anywhere("begin", "begin", "lock", "drop", "unlock", "glitch")
    scene.add("change", "read", client=0)
    scene.end_faults()


def raw_blocks(scene: Scene) -> None:
    """The queues and node locks work without the tree, under two kinds of fault."""
    faults = [
        scene.pick(("glitch", "glitch", "slow_disk", "pause", *_NETWORK_FAULTS, "restart_nodes")) for _ in range(2)
    ]
    for _ in range(6):
        scene.add_anywhere(*faults)
        for _ in range(3):
            scene.add_anywhere("blocks")
    scene.end_faults()


def race_for_one_file(scene: Scene) -> None:
    """One client stalls in the middle of a change, while another changes the same file."""
    for _ in range(3):
        kind = scene.pick(("remove", "remove", "remove", *_KINDS))  # its answer shows which client came first
        scene.put((700,), source="bytes")
        scene.add("look", method="get", label="")
        scene.add("stall", after=scene.pick(range(scene.pick((2, 5, 8)) * len(scene.nodes))), seconds=4)
        scene.add("start", kind=kind, wait=0.3, timeout=None)
        scene.add("change", kind=scene.pick((kind, kind, kind, scene.pick(_KINDS))), client=scene.other_client)
        scene.add("idle", seconds=4)
    scene.add("read", client=scene.other_client)


def partitioned_clients(scene: Scene) -> None:
    """Two clients with warm caches lose different nodes, and both go on."""
    scene.add("change")
    scene.add("read")
    scene.add("partition", "link", client=scene.other_client, nodes=scene.pick((0b00001, 0b00110, 0b01001, 0b01100)))
    scene.add("change", client=scene.other_client)
    scene.add("restart_nodes", "idle", "idle", "status")
    scene.add("look", method="get", label="")
    scene.add("change")
    scene.end_faults()


def filling_disks(scene: Scene) -> None:
    """A snapshot keeps a large file, while further files fill the smaller disks in turn."""
    scene.put([blocks * _BLOCK for blocks in (9, 8, 9, 6)], name="cc", source="bytes")
    scene.add("resync", wait=_FOREVER)
    scene.add("change", kind="snapshot", name="aa")
    scene.add("change", kind="remove", name="cc")
    for name in ("aa", "bb", "cc")[: scene.pick((2, 3))]:
        if name != "aa" and scene.pick(_EITHER):
            # The disks may have space for only some of these puts. Small ones mostly free space, as they overwrite.
            scene.add("burst", size=scene.pick((1, 2, 3, 3)) * _BLOCK, wait=30, timeout=None)
        scene.put([blocks * _BLOCK for blocks in (3, 2, 4)], name=name, source="bytes")
        scene.add("resync", "resync", "idle", wait=_FOREVER, seconds=5)
    scene.add("status")
    scene.add("change", kind="delete_snapshot", name="aa")
    for name in ("bb", "aa"):  # on disks that stay full, hardly a change of the later scenarios would have to succeed
        scene.add("change", kind="remove", name=name)
    scene.end_faults()


def timeout_on_slow_disks(scene: Scene) -> None:
    """A large commit times out while it fills the queues of slow disks, and is read before they have taken it."""
    scene.put((700,), source="bytes")
    scene.add("put_many", files=70, size=700, wait=30, timeout=scene.pick((0.3, 0.3, 0.2, 0.5)))
    scene.add("look", method="get", label="", name="aa")


def renames_and_partial_writes(scene: Scene) -> None:
    """While a node has a fault, files that share a commit or a snapshot are renamed and written in part."""
    scene.add("put_many", files=0, size=scene.pick(_SIZES), wait=30, timeout=None)
    scene.put((8, 700, *_LARGE_SIZES, _INDIRECT_SIZE), source="bytes")
    scene.add("change", "idle", kind="snapshot", name="aa", seconds=0.1)
    if scene.pick(_EITHER):
        scene.take_node_away(scene.node)
    for _ in range(3):
        scene.add("aim", "aim", "rot", "rot_table", "idle", "idle", activity="commit", seconds=0.1)
        scene.add("write", "write", "rename", client=scene.pick((scene.client, scene.other_client)))
        scene.add_anywhere("write", "rename", "look")
    scene.end_faults()


def scheduled_snapshots(scene: Scene) -> None:
    """A directory with tables gets two snapshots, which the last node copies one at a time."""
    scene.add("put_many", files=scene.pick((7, 70)), size=700, wait=30, timeout=None)
    for label in ("aa", "bb"):
        scene.take_node_away(scene.nodes[-1])
        scene.add("change", kind="snapshot", name=label)
        if scene.pick(_EITHER):
            scene.put((8,))
        scene.end_faults()
        scene.add("resync")
    scene.add("change", kind="delete_snapshot", name="aa")


def interrupted_renames(scene: Scene) -> None:
    """A file replaces another, while the power fails or its client is killed."""
    other = "bb" if scene.name == "aa" else "aa"
    for _ in range(3):
        scene.put((8, 700), source="bytes")
        scene.put((8, 700), name=other, source="bytes")
        scene.add("idle", seconds=0.1)
        scene.add("cut_power", after=scene.pick(range(6 * len(scene.nodes))), at_header=True)
        scene.add("rename", new=other, wait=30, timeout=None)
        scene.add("read")


def rot_in_a_moved_block(scene: Scene) -> None:
    """A node misses a rename or a partial write. A block of that file then rots on another node."""
    scene.put((8, 700, 700, *_LARGE_SIZES), source="bytes")
    scene.add("idle", seconds=0.1)
    scene.add("only_without")
    new_name = scene.pick(("bb", "cc"))
    if scene.pick(_EITHER):
        scene.add("write", offset=_BLOCK, wait=30, timeout=None)
    scene.add("rename", new=new_name, wait=30, timeout=None)
    scene.add("change", "idle", "idle", kind="snapshot", name="aa", seconds=0.1)
    scene.add("rot", "rot", "rot", "rot_table", name=new_name, nodes=1 << scene.other_node)
    scene.add("change", "change", "read", "replace", kind="put", name="dd", size=8, node=scene.other_node)
    scene.end_faults()


def files_that_look_alike(scene: Scene) -> None:
    """Two files of one commit are alike. A node misses the rename of one onto the other, or loses a block of one."""
    name, other = scene.pick((("aa", "bb"), ("bb", "aa")))
    scene.add("put_alike")
    scene.add("idle", seconds=0.1)
    if scene.pick(_EITHER):
        scene.add("only_without")
        scene.add("rename", "rename", "write", name=name, new=other, wait=30, timeout=None)
        scene.add("only_without", node=None)
    else:
        scene.add("rot", "rot", "rot_table", name=name)
    scene.add("resync", "resync", "replace", "read", wait=_FOREVER)
    scene.end_faults()


def rot_on_a_node_ahead(scene: Scene) -> None:
    """The power fails when only one node has committed a change, and the changed file rots there."""
    scene.put((700, 70_000), source="bytes")
    scene.add("idle", seconds=0.1)
    for node in (node for node in scene.nodes if node != scene.node):
        scene.add("aim", node=node, activity="commit", point=str(FLUSH[0]), strike="hang", skips=0)
    kind = scene.pick(("put", "put", "write"))
    scene.add("start", kind=kind, size=scene.pick((700, 70_000)), wait=0.3, timeout=None, source="bytes")
    scene.add("rot", "rot", "rot_table")
    scene.add("idle", seconds=scene.pick((0.001, 13)))
    scene.add("read", "read", "change", "resync")
    scene.end_faults()


def rot_beside_a_laggard(scene: Scene) -> None:
    """A node misses a change. When it returns, the changed file has rotted on another node, which may fail too."""
    scene.put((700, 70_000, _INDIRECT_SIZE), source="bytes")
    scene.add("idle", seconds=0.1)
    scene.add("only_without")
    rule = scene.pick(("rename", "write", "change"))
    scene.add(rule, kind="put", new="cc", size=700, wait=30, timeout=None, source="bytes")
    name = "cc" if rule == "rename" else scene.name
    scene.add("rot", "rot_table", "rot_table", name=name, nodes=1 << scene.other_node)
    scene.add("only_without", "fail", "idle", "idle", node=scene.other_node, seconds=0.001)
    scene.add("look", "look", "read", "change", "resync", label="")
    scene.end_faults()


def waiting_for_a_quorum(scene: Scene) -> None:
    """The quorum is lost before or during calls that wait for it."""
    for _ in range(3):
        scene.put((700, 700, 200_000), source="bytes")
        scene.add("outage")
    scene.add("read", client=scene.other_client)


Scenario = Callable[[Scene], None]


def soft_writes(scene: Scene) -> None:
    """A soft master is written, often without a quorum, while faults strike its writes and its merges."""
    soft_node = scene.nodes[-1]

    def perhaps_a_fault() -> None:
        node = scene.pick((soft_node, soft_node, scene.node))
        if scene.pick(_EITHER):
            scene.add("cut_power", "cut_power", "glitch", "aim", "interrupt", *scene.faults, node=node)

    scene.add("soft_write", "rival_put")
    if scene.pick(_EITHER):  # the next writer is a new process, whose node shows a file that it may never have read
        scene.add("merge")
        scene.add("reopen")
    for _ in range(3):
        if is_offline := scene.pick((False, False, True)):
            for master in range((scene.setup.masters + 1) // 2):
                scene.add("fail", node=master, how="gone", after=0)
        for _ in range(2):
            perhaps_a_fault()
            scene.add("soft_write")
            scene.add("soft_read", "soft_read", "rival_put", client=scene.pick((scene.client, scene.other_client)))
        if is_offline:
            scene.end_faults()
        perhaps_a_fault()
        scene.add("merge", "merge", "merge", "resync", "replace", "idle", node=soft_node)
        scene.add("soft_read", "rival_put", "reopen")
    scene.end_faults()
    scene.add("soft_write")  # the later scenarios meet a pending write


ANYWHERE: Final = (
    fault_free_use,
    random_faults,
    fault_between_clients,
    concurrent_puts,
    lagging_node,
    client_without_resources,
    two_failing_disks,
    rotting_blocks,
    restored_backup,
    deleted_image,
    slow_downloads,
    faults_in_commits,
    power_loss_between_headers,
    faults_in_repairs,
    rotating_absences,
    slow_nodes,
    users_of_one_engine,
    raw_blocks,
    renames_and_partial_writes,
    interrupted_renames,
    rot_in_a_moved_block,
    files_that_look_alike,
    rot_on_a_node_ahead,
    rot_beside_a_laggard,
    waiting_for_a_quorum,
    scheduled_snapshots,
)
ON_A_NETWORK: Final = (race_for_one_file, partitioned_clients)
"""These need several clients."""
_OPENINGS: Final = {
    "unequal": filling_disks,
    "slow": timeout_on_slow_disks,
    "one small": rotating_absences,
    "aged": large_files,
    "laptop": soft_writes,
}
"""The scenarios that need such disks."""


def steps_of(scenario: Scenario, setup: Setup, choose: Choose) -> tuple[Step, ...]:
    """Return the steps of a scenario. Now and then one is moved, to reach orders that no scenario foresees."""
    scene = Scene(setup, choose)
    scenario(scene)
    moves_a_step = scene.pick((False, False, False, True))
    if moves_a_step and scene.steps:
        places = range(len(scene.steps))
        step = scene.steps.pop(scene.pick(places))
        scene.steps.insert(scene.pick(places), step)
    return tuple(scene.steps)


def opening_steps(setup: Setup, choose: Choose) -> tuple[Step, ...]:
    """Return the steps with which a program begins."""
    return steps_of(_OPENINGS[setup.disks], setup, choose) if setup.disks in _OPENINGS else ()
