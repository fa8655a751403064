"""Hypothesis takes the steps of run.py in random orders. Each run ends with ``recover``."""

from functools import cache
from typing import Any, ClassVar, Final

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from hammer2_cluster.storage.tree.layout import HEADER_COUNT, PROMISE_OFFSET, header_offset, leaf_offset, node_offset
from hammer2_proofs.common.aiming import Aim
from hammer2_proofs.plain.disks.aimed_mishaps import AimedMishaps
from hammer2_proofs.plain.disks.drives import Mishap
from hammer2_proofs.plain.disks.program import Program
from hammer2_proofs.plain.disks.run import Run
from hammer2_proofs.plain.sequences.program import Plan, Step
from hammer2_proofs.support.machines import Simplifications, own_exception
from hammer2_proofs.support.shrinking import without_blocks

CLUSTERS: Final = ("MMM", "MMM", "MMM", "MMM", "MM", "MSM", "M", "MMMMM")
DISKS: Final = (
    *(((1024,), 1024), ((1024,), 1024), ((1024,), 4096)),
    *(((512,), 16384), ((512,), 65536), ((768, 512, 768), 32768), ((512, 1024, 512), 32768)),
)
"""The KiB of the nodes, and the bytes of a block. Small blocks need indirect ones, and large ones fill the disks."""
METADATA: Final = (*map(header_offset, range(HEADER_COUNT)), PROMISE_OFFSET, node_offset(0, 0), leaf_offset(0, 1))
FIRST_STEPS: Final = (Step("heal"), Step("put", ("a", 300, 0)), Step("flush"))

PICKS: Final = st.sampled_from(range(60))
"""A rule takes a pick modulo the number of candidates. Unlike ``integers``, this prefers none."""
NAMES: Final = st.sampled_from("abcdefghijklmnop")
BLOCKS: Final = st.sampled_from([0, 1, 1, 1, 2, 2, 3, 4, 10, 10, 40])
READING: Final = (Mishap.READ_FAILS, Mishap.READ_IS_FLIPPED, Mishap.READS_KEEP_FAILING, Mishap.HANGS)


@cache
def _plans_on(slots: range, mishaps: tuple[Mishap, ...], chances: int) -> st.SearchStrategy[Plan]:
    def on_the_others(spared: list[int], name: str, chance: int) -> Plan:
        return tuple((node, name, chance) for node in slots if node not in spared)

    nodes, names = st.sampled_from(slots), st.sampled_from([mishap.value for mishap in mishaps])
    numbers = st.sampled_from([*range(1, chances // 3 + 1), *range(1, chances + 1)])
    return st.one_of(
        st.just(()),
        st.lists(st.tuples(nodes, names, numbers), min_size=1, max_size=2).map(tuple),
        st.builds(on_the_others, st.lists(nodes, max_size=1), names, numbers),  # replicas often fail in the same call
    )


def plans(*mishaps: Mishap, chances: int) -> st.SearchStrategy[Plan]:
    """Return no faults, one or two, or one fault on nearly all nodes. A step has about so many device calls."""
    return st.runner().flatmap(lambda machine: _plans_on(machine.run.cluster.slots, mishaps, chances))


class DisksMachine(RuleBasedStateMachine):
    """One client of the plain port keeps files on the real chain layer, while its disks fail."""

    rules_per_run: ClassVar[int] = 25
    simplifications: ClassVar[Simplifications] = {"faults": without_blocks}
    run: Run
    program: Program
    aim: Aim | None = None
    """Set by ``fuzz``. It adds faults to the steps that have none."""

    @initialize(roles=st.sampled_from(CLUSTERS), disks=st.sampled_from(DISKS), seed=PICKS)
    def begin(self, roles: str, disks: tuple[tuple[int, ...], int], seed: int) -> None:
        """Format the disks, and store a first file."""
        self.program = Program((roles, *disks, seed), ())
        self.run = self.program.begin()
        for name, arguments, _ in FIRST_STEPS:
            self.take(name, *arguments, is_aimed=False)

    def take(self, name: str, *arguments: Any, faults: Plan = (), is_aimed: bool = True) -> None:
        """Take a step, and add it to the program. With an ``aim``, a step without faults may get aimed ones."""
        aimed = AimedMishaps(self.aim, self.run.cluster, name) if self.aim and is_aimed and not faults else None
        try:
            self.run.take(name, *arguments, faults=faults, ask=aimed.ask if aimed else None)
        finally:
            step = Step(name, arguments, tuple(aimed.faults) if aimed else faults)
            self.program = self.program._replace(steps=(*self.program.steps, step))

    def teardown(self) -> None:
        """The faults stop."""
        if hasattr(self, "run") and own_exception(self) is None:
            self.take("recover", is_aimed=False)

    def node(self, pick: int) -> int:
        """Return a slot."""
        return pick % len(self.run.cluster.slots)

    def path(self, pick: int) -> str:
        """Return an entry, if there is any."""
        paths = sorted(self.run.tree)[1:] or [("a",)]
        return "/".join(paths[pick % len(paths)])

    def new_path(self, pick: int, name: str) -> str:
        """Return a name in a directory, which may be taken."""
        directories = sorted(path for path, content in self.run.tree.items() if content is None)
        return "/".join((*directories[pick % len(directories)], name))

    def call(self, name: str, *arguments: Any, faults: Plan = ()) -> None:
        """Make a call of a user. Without a quorum, bring the nodes back first, or the call would only be refused."""
        cluster = self.run.cluster
        if not cluster.is_quorum(cluster.unmarked()):
            for slot in sorted(cluster.masters - cluster.working()):
                self.take("land" if cluster.drives[slot].has_power else "revive", slot)
            self.take("heal")
        self.take(name, *arguments, faults=faults)

    def store(self, path: str, blocks: int, faults: Plan = ()) -> None:
        """Put a file whose last block is short. Half of all contents are equal, as far as they go."""
        block_bytes, count = self.run.cluster.files.block_bytes, len(self.program.steps)
        self.call("put", path, max(0, min(blocks * block_bytes, 160_000) - 700), count * (count % 2), faults=faults)

    @rule(
        directory=PICKS, name=NAMES, blocks=BLOCKS, faults=plans(*Mishap, chances=6), after=plans(*Mishap, chances=15)
    )
    def put_and_flush(self, directory: int, name: str, blocks: int, faults: Plan, after: Plan) -> None:
        """Add a file, and store it. A large one is written behind."""
        self.store(self.new_path(directory, name), blocks, faults)
        self.take("flush", faults=after)

    @rule(entry=PICKS, blocks=BLOCKS, faults=plans(*READING, chances=15))
    def overwrite(self, entry: int, blocks: int, faults: Plan) -> None:
        """Replace a file."""
        self.store(self.path(entry), blocks, faults)

    @rule(directory=PICKS, names=st.lists(NAMES, min_size=1, max_size=10), faults=plans(*READING, chances=9))
    def make_directories(self, directory: int, names: list[str], faults: Plan) -> None:
        """Add several entries to a directory, so that it soon needs indirect blocks."""
        paths = [self.new_path(directory, name) for name in names]
        for path in paths:
            self.call("mkdir", path, faults=faults if path is paths[-1] else ())

    @rule(entry=PICKS, is_recursive=st.sampled_from([True, True, False]), faults=plans(*READING, chances=15))
    def remove(self, entry: int, is_recursive: bool, faults: Plan) -> None:
        """Remove an entry."""
        self.call("remove", self.path(entry), is_recursive, faults=faults)

    @rule(entry=PICKS, directory=PICKS, name=NAMES, faults=plans(*READING, chances=18))
    def move(self, entry: int, directory: int, name: str, faults: Plan) -> None:
        """Move an entry."""
        self.call("move", self.path(entry), self.new_path(directory, name), faults=faults)

    @rule(entry=PICKS, faults=plans(*READING, chances=12))
    def read(self, entry: int, faults: Plan) -> None:
        """Read an entry, and list its directory."""
        path = self.path(entry)
        self.take("get", path, faults=faults)
        self.take("list", path.rpartition("/")[0], faults=faults)

    @rule(faults=plans(*Mishap, chances=15))
    def flush(self, faults: Plan) -> None:
        """Store the changes."""
        self.take("flush", faults=faults)

    @rule(faults=plans(*Mishap, chances=18))
    def heal(self, faults: Plan) -> None:
        """Resync the marked nodes."""
        self.take("heal", faults=faults)

    @rule(node=PICKS, entry=PICKS, directory=PICKS, blocks=BLOCKS, faults=plans(*Mishap, chances=18))
    def fall_behind(self, node: int, entry: int, directory: int, blocks: int, faults: Plan) -> None:
        """A node misses a move and two versions of a file. On a small disk, its copy then has no room."""
        self.store("w", blocks)
        self.take("flush")
        self.take("revive", self.node(node))
        self.take("move", self.path(entry), self.new_path(directory, "v"))
        self.take("remove", "w", True)
        self.take("flush")
        self.store("w", blocks + 1)
        self.take("heal", faults=faults)

    @rule(node=PICKS, faults=plans(*Mishap, chances=12))
    def resync(self, node: int, faults: Plan) -> None:
        """Resync any node."""
        self.take("resync", self.node(node), faults=faults)

    @rule(name=st.sampled_from(["restart", "cut_power"]), faults=plans(*Mishap, chances=18))
    def restart(self, name: str, faults: Plan) -> None:
        """Restart the client, and perhaps the disks."""
        self.take(name, faults=faults)

    @rule(node=PICKS, name=st.sampled_from(["stop", "revive", "land", "land", "replace"]))
    def disturb(self, node: int, name: str) -> None:
        """A node goes or returns, its late call lands, or it gets a blank disk."""
        self.take(name, self.node(node))

    @rule(node=PICKS, block=PICKS, is_unreadable=st.booleans())
    def rot(self, node: int, block: int, is_unreadable: bool) -> None:
        """A sector of the tree or of the metadata goes bad."""
        self.damage(node, block, is_unreadable)

    @rule(node=PICKS, block=PICKS, is_unreadable=st.booleans(), faults=plans(*Mishap, chances=12))
    def repair(self, node: int, block: int, is_unreadable: bool, faults: Plan) -> None:
        """A sector goes bad on an unmarked node, which is then resynced."""
        self.damage(node, block, is_unreadable)
        self.take("resync", self.node(node), faults=faults)

    def damage(self, node: int, block: int, is_unreadable: bool) -> None:
        """Block 0 is the root, and the last ones are the metadata."""
        if contents := self.run.contents.get(self.node(node)):
            offsets = [*(entry.offset for entry in contents.blocks[:20]), *METADATA]
            self.take("rot", self.node(node), offsets[block % len(offsets)], is_unreadable)

    @rule(node=PICKS, block=PICKS, is_unreadable=st.booleans(), name=st.sampled_from(["heal", "restart"]))
    def break_the_newest(self, node: int, block: int, is_unreadable: bool, name: str) -> None:
        """A flush reaches only one node, and a sector goes bad there or on the next node."""
        self.store("x", 1)
        others = {*self.run.cluster.slots} - {self.node(node)}
        if block % 3 == 0:
            self.damage(node + 1, -1 - block // 3 % len(METADATA), is_unreadable)
        self.take("flush", faults=tuple((slot, Mishap.WRITE_FAILS.value, 1) for slot in sorted(others)))
        self.damage(node, block // 3 * (block % 2), is_unreadable)
        self.take(name)

    @rule(node=PICKS, before=plans(*Mishap, chances=15), after=plans(*Mishap, chances=24))
    def outage(self, node: int, before: Plan, after: Plan) -> None:
        """A flush may reach only some nodes. Then one node is away during a restart, and another during the next."""
        self.store("z", 1)
        self.take("flush", faults=before)
        for away in (self.node(node), self.node(node + 1)):
            self.take("stop", away)
            self.take("restart", faults=after if away == self.node(node) else ())
            self.store("z", 2)
            self.take("flush")
            self.take("revive", away)

    @rule(node=PICKS, name=st.sampled_from(["heal", "restart"]))
    def lose_a_disk(self, node: int, name: str) -> None:
        """One node misses a flush, the next gets a blank disk, and a third is away during the mount."""
        self.store("u", 1)
        self.take("flush", faults=((self.node(node), Mishap.WRITE_FAILS.value, 1),))
        self.take("replace", self.node(node + 1))
        self.take("revive", self.node(node + 2))
        self.take(name, faults=((self.node(node + 2), Mishap.READS_KEEP_FAILING.value, 1),))

    @rule(node=PICKS, chance=st.sampled_from(range(1, 13)), name=st.sampled_from(["heal", "restart"]))
    def hang(self, node: int, chance: int, name: str) -> None:
        """A call of a flush hangs. It lands after an attempt to heal that node, and after a newer flush."""
        self.store("y", 1)
        self.take("flush", faults=((self.node(node), Mishap.HANGS.value, chance),))
        self.store("y", 2)
        self.take(name)
        self.take("flush")
        self.take("land", self.node(node))
