"""Programs: steps of the theorem with planned faults. The machine, the search and z3 all report a failure as one."""

import sys
from collections import Counter
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from hammer2_plain.structures import EPOCH
from hammer2_proofs.plain.sequences.nodes import JUNK, Disk, Fault, Nodes, content_of
from hammer2_proofs.plain.sequences.theorem import WITH_A_LOCK, WITHOUT_A_LOCK, Client
from hammer2_proofs.support.broken_rule import first_frames, identity_of, rule_broken_by
from hammer2_proofs.support.cpu_timer import cpu_limit, restart_cpu_limit
from hammer2_proofs.support.shrinking import shrink, without_blocks
from hammer2_spec.vocabulary import BrefType, ChainFlag, PfsType

ROLES: Final = {"M": PfsType.MASTER, "S": PfsType.SLAVE, "m": PfsType.SOFT_MASTER, "s": PfsType.SOFT_SLAVE}
FAILING_WHILE_DOWN: Final = (
    *(Fault.LOAD, Fault.MODIFY, Fault.FLUSH, Fault.COPY),
    *(Fault.REMOUNT, Fault.PROMISE, Fault.RESTAMP),
)
ON_A_NODE: Final = ("resync", "disconnect", "stop", "revive", "scramble", "raise_epoch")
"""The steps whose first argument is a node."""

STEP_SECONDS: Final = 5
"""The CPU time for one step, which takes milliseconds unless it has an endless loop."""
LEGEND: Final = "# A fault is (node, kind, n), and comes at its nth chance in that step. A disk's error is node + 1."

Plan = tuple[tuple[int, str, int], ...]
"""The faults of one step. (1, "disconnects", 2) says that node 1 disconnects at its second chance to do so."""


class Broken(Exception):
    """The theorem is false. The first line names the rule, and the others have a program that breaks it."""

    def __init__(self, lines: list[str], program: "Program") -> None:
        super().__init__("\n".join(lines))
        self.program = program


class PlannedNodes(Nodes):
    """Nodes that have the faults of a plan, and no others unless they are down."""

    def __init__(self, roles: list[int], file_type: int = BrefType.DATA) -> None:
        super().__init__(roles, file_type)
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
        if slot not in self.pfs.behind or fault is not Fault.DISCONNECT:  # that would tell the port nothing new
            self.chances.append(chance)
        return chance in self.plan

    def store(self, slot: int, disk: Disk) -> None:
        """Note the write."""
        self.written.add(slot)
        super().store(slot, disk)


class Run:
    """A client of the plain port, and its nodes in memory.

    In ``roles``, M is a master and S a slave; m and s are soft ones. The file is of the type DATA or INODE.
    """

    nodes_class: type[PlannedNodes] = PlannedNodes

    def __init__(self, roles: str = "MMM", file_type: str = "DATA", nmasters: int | None = None) -> None:
        if sys.flags.optimize:
            raise RuntimeError("PYTHONOPTIMIZE or -O removes the assertions of the theorem")
        self.nodes = self.nodes_class([ROLES[letter] for letter in roles], BrefType[file_type])
        if nmasters is not None:
            self.nodes.pfs.nmasters = nmasters
        self.client = Client(self.nodes)

    def allows(self, name: str) -> bool:
        """Return whether a step can be taken now."""
        return name not in (WITH_A_LOCK if self.client.file is None else (*WITHOUT_A_LOCK, "restart"))

    def take(self, name: str, *arguments: Any, faults: Plan = ()) -> None:
        """Take a step of the theorem with these faults, and check the theorem.

        A write without an argument takes the next content, and ``restart`` is the mount after a restart.
        After ``stop``, a node is down until ``revive``.
        """
        if name == "stop":
            self.nodes.down.add(*arguments)
            name = "disconnect"
        elif name == "revive":
            self.nodes.down.discard(*arguments)
            return
        elif name in ("restart", "mount") and not arguments:
            name, arguments = "mount", (name == "restart",)
        elif name == "write" and not arguments:
            arguments = (content_of(self.client.attempted[0] + 1),)
        restart_cpu_limit()
        self.nodes.expect(faults)
        getattr(self.client, name)(*arguments)
        self.client.check()


class Step(NamedTuple):
    """The arguments of ``Run.take``."""

    name: str
    arguments: tuple[int, ...] = ()
    faults: Plan = ()

    def __str__(self) -> str:
        words = [repr(self.name), *map(repr, self.arguments)]
        if self.faults:
            words.append(f"faults={[(node, str(fault), chance) for node, fault, chance in self.faults]}")
        return f"run.take({', '.join(words)})"


class Program(NamedTuple):
    """The arguments of ``Run``, and the steps."""

    start: tuple[Any, ...]
    steps: tuple[Step, ...]

    def execute(self) -> tuple[Run, Exception | None]:
        """Take the steps that are possible. Return the last state, and the error that has ended the run."""
        run = Run(*self.start)
        try:
            with cpu_limit(STEP_SECONDS):
                for name, arguments, faults in self.steps:
                    if run.allows(name):
                        run.take(name, *arguments, faults=faults)
        except (Exception, SystemExit) as error:  # noqa: BLE001 - a user's copy may raise anything
            return run, error if isinstance(error, Exception) else RuntimeError(f"the port calls exit({error})")
        return run, None

    def simpler(self) -> Iterator["Program"]:
        """Yield the program with fewer steps, with one node or one fault less, or with the right count of masters."""
        for steps in without_blocks(self.steps):
            yield self._replace(steps=steps)
        for node in range(len(self.start[0])):
            yield from self._without(node)
        if len(self.start) > 2:
            yield self._replace(start=self.start[:2])
        for position, step in enumerate(self.steps):
            for faults in without_blocks(step.faults):
                steps = (*self.steps[:position], step._replace(faults=faults), *self.steps[position + 1 :])
                yield self._replace(steps=steps)

    def _without(self, node: int) -> Iterator["Program"]:
        """Yield the program without a node, unless that is the last master."""

        def renumbered(other: int) -> int:
            return other - 1 if other > node else other

        roles, *rest = self.start
        fewer = roles[:node] + roles[node + 1 :]
        if len(rest) == 2 and roles[node] == "M":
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

    def __str__(self) -> str:
        named = zip(("", "file_type=", "nmasters="), self.start, strict=False)
        start = f"run = Run({', '.join(f'{name}{value!r}' for name, value in named)})"
        legend = [LEGEND] if any(step.faults for step in self.steps) else []
        return "\n".join([f"from {__package__} import Run", start, *map(str, self.steps), *legend])


def broken_by(program: Program, error: Exception) -> Broken:
    """Return the report on a program that has raised this error. It has the shortest form that fails alike."""

    def fails(candidate: Program) -> bool:
        _, other = candidate.execute()
        return other is not None and identity_of(other) == identity_of(error)

    if isinstance(error, TimeoutError):  # each try would take as long again
        return Broken(["every step must end", str(program), first_frames(error)], program)
    if not fails(program):
        cause = "The port has state outside its arguments: this program has failed once, and now it does not."
        return Broken([rule_broken_by(error), cause, str(program), first_frames(error)], program)
    program = shrink(program, Program.simpler, fails)
    run, last = program.execute()
    lines = [rule_broken_by(last or error), str(program), "It ends in this state:"]
    return Broken([*lines, *drawn(run.client), first_frames(last or error)], program)


def drawn(client: Client) -> Iterator[str]:
    """Yield a line for the client, and one for each node."""
    nodes, file = client.nodes, client.file
    contents = f"expects {_content(client.expected)}; a quorum has stored {_content(client.durable)}"
    yield f"  client  {contents}; tid {tid_text(nodes.pfs.tid)}; stored count of masters {nodes.pfs.nmasters}"
    if file is not None:
        members = [slot for slot in nodes.slots if file.array[slot].chain is not None]
        yield f"  lock    members {members}, focus {file.focus}, error {file.error}"
    for slot, disk in enumerate(nodes.disks):
        is_modified = nodes.files[slot].flags & ChainFlag.MODIFIED
        words = [
            PfsType(nodes.pfs.types[slot]).name.lower(),
            "sound" if slot in client.sound else "not sound",
            "marked" if slot in nodes.pfs.behind else "unmarked",
            f"memory {_content(nodes.content(slot))}{' (modified)' if is_modified else ''}",
            f"disk {_content(disk.content)} at tid {tid_text(disk.tid)}",
            f"volume tid {tid_text(nodes.volume_tids[slot])}",
        ]
        if nodes.errors[slot] != slot + 1:  # only z3 chooses other errors
            words.append(f"fails with error {nodes.errors[slot]}")
        yield f"  node {slot}  {', '.join(words)}"


def _content(content: bytes) -> str:
    """Name a content by its commonest bytes."""
    if content == JUNK:
        return "junk"
    if content and content == content_of(content[0]):
        return f"#{content[0]}"
    return "#" + "+".join(str(byte) for byte, _ in Counter(content).most_common(3))


def tid_text(tid: int) -> str:
    """Write a tid as its epoch and its count."""
    return "{}.{}".format(*divmod(tid, EPOCH))
