"""Programs: steps of the theorem with planned faults. The machine, the search and z3 all report a failure as one."""

import inspect
import sys
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager
from itertools import combinations, product
from typing import Any, Final, NamedTuple
from unittest.mock import patch

from hammer2_plain import vote
from hammer2_proofs.plain.sequences.mistakes import require_faults, require_start, require_step
from hammer2_proofs.port.blame import origin_of, refuse_a_lacking_call
from hammer2_proofs.support.broken_rule import identity_of, rule_broken_by
from hammer2_proofs.support.cpu_timer import cpu_limit, restart_cpu_limit
from hammer2_proofs.support.shrinking import shrink, without_blocks
from hammer2_proofs.theorem import directory
from hammer2_proofs.theorem.faults import Fault
from hammer2_proofs.theorem.media import EPOCH, JUNK, KINDS, PLACES, ROOT, Disk, Kind, Place
from hammer2_proofs.theorem.nodes import Nodes
from hammer2_proofs.theorem.steps import STEPS, is_possible
from hammer2_proofs.theorem.theorem import Client
from hammer2_spec.vocabulary import INODE_BYTES, BrefType, PfsType

ROLES: Final = {"M": PfsType.MASTER, "S": PfsType.SLAVE, "m": PfsType.SOFT_MASTER, "s": PfsType.SOFT_SLAVE}
FAILING_WHILE_DOWN: Final = (
    *(Fault.LOAD, Fault.MODIFY, Fault.LIST, Fault.SEARCH, Fault.TABLE),
    *(Fault.FLUSH, Fault.COPY, Fault.REMOUNT, Fault.PROMISE, Fault.RESTAMP),
)
DISCONNECTS: Final = (Fault.DISCONNECT, Fault.DISCONNECT_IN_DIRECTORY)
ON_A_NODE: Final = ("resync", "disconnect", "stop", "revive", "scramble", "raise_epoch", "land", "replace_disk")
"""The steps whose first argument is a node."""
LETTERS: Final = 250
"""The contents of successive writes repeat after so many."""

SHORT: Final = 30
"""A program with so few steps is shrunk more thoroughly."""
STEP_SECONDS: Final = 5
"""The CPU time for one step, which takes milliseconds unless it has an endless loop."""
LEGEND: Final = "# A fault is (node, kind, n), and comes at its nth chance in that step. A disk's error is node + 1."
ENDING: Final = "It ends in this state, where 1/5 #3 is the file with key 5 in directory 1, and content 3:"

Plan = tuple[tuple[int, str, int], ...]
"""The faults of one step. (1, "disconnects", 2) says that node 1 disconnects at its second chance to do so."""


class Broken(Exception):
    """The theorem is false. The first line names the rule, and the others have a program that breaks it."""

    def __init__(self, lines: list[str], program: "Program") -> None:
        super().__init__("\n".join(lines))
        self.program = program


class PlannedNodes(Nodes):
    """Nodes that have the faults of a plan, and no others unless they are down."""

    def __init__(
        self,
        roles: list[int],
        file_type: int = BrefType.DATA,
        size: int = INODE_BYTES,
        places: tuple[Place, ...] = PLACES,
    ) -> None:
        super().__init__(roles, Kind(file_type, size), places)
        self.down: set[int] = set()
        self.expect(())

    def expect(self, plan: Plan) -> None:
        """Plan the faults of the next step."""
        self.plan = plan
        self.chances: list[tuple[int, str, int]] = []
        """Each fault that the step could have had so far, in order."""
        self.written: set[int] = set()
        """The nodes whose disk it has written."""
        self._counts: dict[tuple[int, str], int] = {}

    def happens(self, fault: Fault, slot: int) -> bool:
        """Return whether this chance is in the plan."""
        if slot in self.down and fault in FAILING_WHILE_DOWN:
            return True
        count = self._counts[slot, fault] = self._counts.get((slot, fault), 0) + 1
        chance = slot, fault, count
        if slot not in self.pfs.behind or fault not in DISCONNECTS:  # that would tell the port nothing new
            self.chances.append(chance)
        return chance in self.plan

    def has_offered(self, slot: int, fault: str, chance: int) -> bool:
        """Return whether the step has come to this chance."""
        return self._counts.get((slot, fault), 0) >= chance

    def store(self, slot: int, disk: Disk) -> None:
        """Note the write."""
        self.written.add(slot)
        super().store(slot, disk)


class Run:
    """A client of the plain port, and its nodes in memory.

    In ``roles``, M is a master and S a slave; m and s are soft ones, which cannot be mixed with the others. The files
    are of the type DATA, INODE or LARGE, which is a data block of twice the size. ``places`` has each directory and key
    that a file can have, in ascending order. Directory 0 is the root, and directory 1 is below it. At the start, only
    the first place has a file. Print a run to see its state. A mistyped argument raises ValueError.
    """

    nodes_class: type[PlannedNodes] = PlannedNodes

    def __init__(
        self,
        roles: str = "MMM",
        file_type: str = "DATA",
        nmasters: int | None = None,
        places: Sequence[tuple[int, int]] = PLACES,
    ) -> None:
        if sys.flags.optimize:
            raise RuntimeError("PYTHONOPTIMIZE or -O removes the assertions of the theorem")
        names = tuple(Place(*place) for place in places)
        require_start(roles, file_type, nmasters, names)
        types: list[int] = [ROLES[letter] for letter in roles]
        self.nodes = self.nodes_class(types, *KINDS[file_type], names)
        if nmasters is not None:
            self.nodes.pfs.nmasters = nmasters
        self.client = Client(self.nodes, types, self.nodes.pfs.nmasters)
        self._writes = 0

    def __str__(self) -> str:
        missed = [fault for fault in self.nodes.plan if not self.nodes.has_offered(*fault)]
        return "\n".join([*drawn(self.client), *(f"  the last step had no chance for {fault}" for fault in missed)])

    def allows(self, name: str, *arguments: int) -> bool:
        """Return whether a step can be taken now."""
        require_step(name, arguments, self.nodes.slots, self.nodes.places)
        if name == "restart" or (name == "look_up" and not arguments):
            return self.client.directory is None and self.client.file is None
        if name == "use_tids":
            return self.client.writers() != set() and not self.client.is_soft and self.client.flushes <= arguments[0]
        return is_possible(self.client, name, *arguments)

    def take(self, name: str, *arguments: int, faults: Plan = ()) -> None:
        """Take a step of the theorem with these faults, check the theorem, and read the file if it is locked.

        The steps and their arguments are the functions of directory.py and recovery.py, and ``heal``. One that is not
        possible now does nothing; ``allows`` tells. A write takes the two bytes of a content, or else the next content.
        ``look_up`` without a range of keys locks the root, looks up key 0, and unlocks the root.
        ``restart`` is the mount after a restart. After ``stop``, a node is down until ``revive``.
        ``use_tids`` acts as if the epoch had had so many flushes, of which the skipped ones had nothing to store.

        A fault is (node, kind, n), and comes the nth time that the step could give that node that kind. faults.py has
        the kinds. While a directory is locked, searched or changed, a node "disconnects in a directory call".
        """
        require_faults(faults, self.nodes.slots)
        restart_cpu_limit()
        self.nodes.expect(faults)
        if not self.allows(name, *arguments):
            return
        match name, arguments:
            case "stop", (node,):
                self.nodes.down.add(node)
                self._step("disconnect", node)
            case "revive", (node,):
                self.nodes.down.discard(node)
            case "use_tids", (count,):
                self.nodes.pfs.tid += count - self.nodes.pfs.tid % EPOCH
                self.client.flushes = count
            case "restart" | "mount", ():
                self._step("mount", name == "restart", 0)
            case "mount", (after_a_restart,):
                self._step("mount", after_a_restart, 0)
            case "land", (node,):
                self._step("land", node, True)
            case "look_up", ():
                self._step("lock_directory", ROOT)
                self._step("look_up", 0, 0)
                self._step("unlock_directory")
            case "write", _:
                self._writes += 1
                self._step("write", bytes(arguments or [1 + self._writes % LETTERS] * 2))
            case _:
                self._step(name, *arguments)
        if self.client.file is not None:
            directory.read(self.client)

    def _step(self, name: str, *arguments: Any) -> None:
        """Take exactly one step of the theorem, if it is possible, and check the theorem."""
        if is_possible(self.client, name, *arguments):
            STEPS[name](self.client, *arguments)
            self.client.end_step()
            self.client.check()


class Step(NamedTuple):
    """The arguments of ``Run.take``."""

    name: str
    arguments: tuple[Any, ...] = ()
    faults: Plan = ()

    def __str__(self) -> str:
        words = [repr(self.name), *map(repr, self.arguments)]
        if self.faults:
            words.append(f"faults={[(node, str(fault), chance) for node, fault, chance in self.faults]}")
        return f"run.take({', '.join(words)})"


class Execution(NamedTuple):
    """The last state of a program, and the error that has ended it."""

    run: Run
    error: Exception | None


class Program(NamedTuple):
    """The arguments of ``Run``, and the steps."""

    start: tuple[Any, ...]
    steps: tuple[Step, ...]

    def begin(self) -> Run:
        """Return a new run."""
        return Run(*self.start)

    def execute(self) -> Execution:
        """Take the steps that are possible."""
        run = self.begin()
        try:
            with cpu_limit(STEP_SECONDS):
                for name, arguments, faults in self.steps:
                    run.take(name, *arguments, faults=faults)
        except (Exception, SystemExit) as error:  # noqa: BLE001 - a user's copy may raise anything
            return Execution(
                run, error if isinstance(error, Exception) else RuntimeError(f"the port calls exit({error})")
            )
        return Execution(run, None)

    def simpler(self) -> Iterator["Program"]:
        """Yield the program with fewer steps, with one node or one fault less, or with a more usual start."""
        for steps in without_blocks(self.steps):
            yield self._replace(steps=steps)
        for node in range(len(self.start[0])):
            yield from self._without(node)
        for length in range(2, len(self.start)):
            yield self._replace(start=self.start[:length])
        for position, step in enumerate(self.steps):
            for faults in without_blocks(step.faults):
                steps = (*self.steps[:position], step._replace(faults=faults), *self.steps[position + 1 :])
                yield self._replace(steps=steps)
        if len(self.steps) <= SHORT:  # a lock, its calls and its unlock can only go together
            for start, length in product(range(len(self.steps)), range(3, 7)):
                yield self._replace(steps=self.steps[:start] + self.steps[start + length :])
            for pair in combinations(range(len(self.steps)), 2):
                yield self._replace(steps=tuple(step for at, step in enumerate(self.steps) if at not in pair))

    def _without(self, node: int) -> Iterator["Program"]:
        """Yield the program without a node, unless that is the last master."""

        def renumbered(other: int) -> int:
            return other - 1 if other > node else other

        roles, *rest = self.start
        fewer = roles[:node] + roles[node + 1 :]
        if len(rest) >= 2 and roles[node] == "M":
            rest[1] = max(0, rest[1] - 1)
        steps = []
        for name, arguments, faults in self.steps:
            kept = tuple((renumbered(other), kind, chance) for other, kind, chance in faults if other != node)
            if name not in ON_A_NODE:
                steps.append(Step(name, arguments, kept))
            elif arguments[0] != node:
                steps.append(Step(name, (renumbered(arguments[0]), *arguments[1:]), kept))
        if "m" in fewer.lower():
            yield Program((fewer, *rest), tuple(steps))

    def ending(self, run: Run) -> list[str]:
        """Describe the last state."""
        return [ENDING, *drawn(run.client)]

    def __str__(self) -> str:
        named = zip(("", "file_type=", "nmasters=", "places="), self.start, strict=False)
        start = f"run = Run({', '.join(f'{name}{value!r}' for name, value in named)})"
        legend = [LEGEND] if any(step.faults for step in self.steps) else []
        return "\n".join([f"from {__package__} import Run", start, *map(str, self.steps), *legend])


def without_the_contracts_of_the_vote() -> AbstractContextManager[object]:
    """They are proved, and would take most of the time."""
    return patch.object(vote, "decide", inspect.unwrap(vote.decide))


def broken_by(program: Program, error: Exception) -> Broken:
    """Return the report on a program with this error. It is shortened while it fails alike. Raises Unfit."""
    refuse_a_lacking_call(error)

    def fails(candidate: Program) -> bool:
        _, other = candidate.execute()
        return other is not None and identity_of(other) == identity_of(error)

    if isinstance(error, TimeoutError):  # each try would take as long again
        return Broken(["every step must end", str(program), origin_of(error)], program)
    if not fails(program):
        cause = "The port has state outside its arguments: this program has failed once, and now it does not."
        return Broken([rule_broken_by(error), cause, str(program), origin_of(error)], program)
    program = shrink(program, type(program).simpler, fails)
    run, last = program.execute()
    lines = [rule_broken_by(last or error), str(program), *program.ending(run)]
    return Broken([*lines, origin_of(last or error)], program)


def drawn(client: Client) -> Iterator[str]:
    """Yield a line for the client, one for each of its locks, and one for each node."""
    nodes = client.nodes

    def files(contents: Sequence[bytes | None]) -> str:
        named = zip(nodes.places, contents, strict=True)
        return "{" + ", ".join(f"{place.directory}/{place.key} {_content(each)}" for place, each in named if each) + "}"

    contents = f"expects {files(client.expected)}; a quorum has stored {files(client.durable)}"
    yield f"  client  {contents}; tid {tid_text(nodes.pfs.tid)}; stored count of masters {client.nmasters}"
    for name, cluster in ((f"directory {client.number}", client.directory), ("the file", client.file)):
        if cluster is not None:
            members = [slot for slot in nodes.slots if cluster.array[slot].chain is not None]
            yield f"  lock    {name}: members {members}, focus {cluster.focus}, error {cluster.error}"
    for slot, disk in enumerate(nodes.disks):
        memory = files(nodes.contents(slot))
        if nodes.changed_directories(slot):
            memory += " (modified)"
        words = [
            PfsType(nodes.pfs.types[slot]).name.lower(),
            "sound" if slot in client.sound else "not sound",
            "marked" if slot in nodes.pfs.behind else "unmarked",
            f"memory {'lost' if slot in nodes.lost else memory}",
            f"disk {files(disk.contents())} at tid {tid_text(disk.tid)}",
            f"volume tid {tid_text(nodes.volume_tids[slot])}",
        ]
        if late := nodes.late_writes[slot]:
            tids = f"tid {tid_text(late.disk.tid)} and volume tid {tid_text(late.volume_tid)}"
            words.append(f"a late write of {files(late.disk.contents())} at {tids}")
        if nodes.errors[slot] != slot + 1:  # only z3 chooses other errors
            words.append(f"fails with error {nodes.errors[slot]}")
        yield f"  node {slot}  {', '.join(words)}"


def _content(content: bytes) -> str:
    return "junk" if content == JUNK else "#" + "+".join(map(str, dict.fromkeys(content)))


def tid_text(tid: int) -> str:
    """Write a tid as its epoch and its count."""
    return "{}.{}".format(*divmod(tid, EPOCH))
