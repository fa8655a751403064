"""Execute z3's counterexample to a step, and look for a program that fails from the start.

The state before the step has the invariant, but perhaps no program reaches it. So only such a program refutes a copy.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import product
from typing import Any, Final, NamedTuple

from hammer2_proofs.induction.states import Template
from hammer2_proofs.interpreter.circuit import Condition, Model, Undecided, both, plainest, solve
from hammer2_proofs.interpreter.runs import FailingPath
from hammer2_proofs.interpreter.values import Value, concrete
from hammer2_proofs.plain.sequences.program import ROLES, Broken, Plan, Program, Run, Step, broken_by, drawn
from hammer2_proofs.support.broken_rule import rule_broken_by
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_proofs.theorem.faults import Fault
from hammer2_proofs.theorem.invariant import check_invariant
from hammer2_proofs.theorem.media import DIRECTORIES, KINDS
from hammer2_spec.vocabulary import KEY_MAX

UNLOCK = (Step("unlock"), Step("unlock_directory"))
SCAN = (Step("look_up", (0, KEY_MAX)), *[Step("scan_on", (KEY_MAX,))] * 3)
READ_ALL = tuple(step for number in DIRECTORIES for step in (Step("lock_directory", (number,)), *SCAN, *UNLOCK))
RESTART = (Step("flush"), Step("restart"), Step("flush"))
SEQUELS = (
    (*UNLOCK, Step("lock_kept"), Step("write"), *UNLOCK, Step("forget"), *RESTART, *READ_ALL),
    (*UNLOCK, Step("flush"), *READ_ALL, *RESTART, *READ_ALL),
    (*UNLOCK, Step("mount"), Step("flush")),
    (Step("scan_on", (KEY_MAX,)), Step("write"), Step("delete"), *UNLOCK, Step("flush"), *READ_ALL),
)
"""A step may break only the invariant. One of these may then break the theorem."""
RESTORE_THE_STEP: Final = (
    "Change the copy so that this step keeps that rule from this state too. "
    "If no program can reach the state, add the reason to hammer2_proofs/theorem/invariant.py."
)
RESTORE_THE_STATE: Final = (
    "The proof does not follow this state. Restore it before the operation returns. "
    "A new field of Pfs, Cluster or Chain may keep a number, if nothing but a log call reads it."
)


class Chance(NamedTuple):
    """A call of ``Nodes.happens``."""

    path: Condition
    answer: Condition
    fault: Value
    slot: Value


@dataclass
class Counterexample:
    """A step, and the first failing path that it can take."""

    name: str
    template: Template
    before: Value
    arguments: list[Value]
    chances: list[Chance]
    failing: FailingPath

    def report(self, conditions: list[Condition], seconds: float) -> str:
        """Return the report on a program that breaks the theorem. Raises Undecided if none is found."""
        from hammer2_proofs.plain.sequences import checks  # noqa: PLC0415 - Hypothesis warns if it is older than a fork

        model = solve([*conditions, *self.template.real()], seconds)
        try:
            if model is None:
                lines = [f"{self.failing.cause}, but only for contents or tids that no disk can hold"]
            else:
                lines = self._executed(model, conditions)
            checks.sweep_healing((*checks.HEALING, "M" * 5))
            checks.run_search(("MM", "SM", "sm", "mm"), "INODE")
            checks.run_machine(DEFAULT_SEED, checks.RUNS)
            for scope in checks.DIRECTORY_SCOPES:
                checks.search_directories(*scope)
            checks.run_search(("MMM",))
        except Broken as broken:
            return str(broken)
        verdict = "No program from the start was found to fail. The invariant may only be too weak for this copy."
        raise Undecided("\n".join([verdict, *lines, RESTORE_THE_STEP if self.failing.file else RESTORE_THE_STATE]))

    def _executed(self, model: Model, conditions: list[Condition]) -> list[str]:
        """Take the step in Python, and describe it. Raises Broken if it fails from the start too."""
        wishes = [*self.template.real(), *(-chance.answer for chance in self.chances), *self.template.plain()]
        model = plainest(model, conditions, wishes)
        run, plan = self._run(model), self._plan(model)
        arguments = [concrete(argument, model, {}) for argument in self.arguments]
        step = Step(self.name, tuple(arguments[0] if self.name == "write" else arguments), plan)
        _reach(run, step)

        lines = ["From this state, which has the invariant:", *drawn(run.client), str(step)]
        try:
            run.take(step.name, *step.arguments, faults=plan)
        except Exception as error:  # noqa: BLE001 - a user's copy may raise anything
            lines.append(f"fails in Python: {rule_broken_by(error)}")
        else:
            lines += ["leads to this state:", *drawn(run.client), self._flaw_of(run)]
        return lines

    def _run(self, model: Model) -> Run:
        run, client = Run(), concrete(self.before, model, {})
        vars(run.nodes).update(vars(client.nodes))
        vars(run.client).update(vars(client), nodes=run.nodes)
        return run

    def _plan(self, model: Model) -> Plan:
        counts, plan = Counter[tuple[int, Fault]](), []
        for path, answer, fault, slot in self.chances:
            if model.holds(path):
                key = concrete(slot, model, {}), concrete(fault, model, {})
                counts[key] += 1
                if model.holds(both(path, answer)):
                    plan.append((*key, counts[key]))
        return tuple(plan)

    def _flaw_of(self, run: Run) -> str:
        try:
            check_invariant(run.client)
        except Exception as error:  # noqa: BLE001 - a user's copy may raise anything
            return f"which keeps the theorem, but lacks the invariant: {rule_broken_by(error)}"
        return f"which the proof does not cover: {self.failing.cause}"


def _reach(run: Run, step: Step) -> None:
    """Raise Broken if the step fails in a like state that a program reaches."""
    letters: dict[int, str] = {role: letter for letter, role in ROLES.items()}
    roles = "".join(letters[role] for role in run.nodes.pfs.types)
    file_type = next(name for name, kind in KINDS.items() if kind == run.nodes.kind)
    start = roles, file_type, run.client.nmasters, tuple(map(tuple, run.nodes.places))
    for steps, sequel in product(_ways_to(run.client), SEQUELS):
        program = Program(start, (*steps, step, *sequel))
        if error := program.execute().error:
            raise broken_by(program, error)


def _ways_to(client: Any) -> Iterator[list[Step]]:
    """Yield programs that end with the same files, the same sound nodes and the same locks."""
    resyncs = [Step("resync", (node,)) for node in sorted(client.sound - client.masters)]
    disconnects = [Step("disconnect", (node,)) for node in client.nodes.slots if node not in client.sound]
    disconnects += [Step("replace_disk", (node,)) for node in sorted(client.nodes.blank())]
    files, locks = [*_making_the_files(client)], [*_taking_the_locks(client)]
    pasts = files, [*files, Step("flush")], [Step("restart"), *files, Step("flush")]
    for first, then in product([[], *pasts], [[], *pasts]):
        yield [*first, *resyncs, *disconnects, *then, *locks]
        yield [*first, *resyncs, *then, *locks, *disconnects]


def _needs_the_kept_file(client: Any) -> bool:
    """A kept cluster that lacks every sound node may name a file that is long gone."""
    return client.file is not None or (client.kept is not None and not client.sound <= client.unkept)


def _making_the_files(client: Any) -> Iterator[Step]:
    """The kept file stands in its place, even if it is to be deleted."""
    for place, (number, key) in enumerate(client.nodes.places):
        content = client.content if _needs_the_kept_file(client) and place == client.place else client.expected[place]
        yield from (Step("lock_directory", (number,)), Step("look_up", (key, key)))
        yield from [Step("create", (key,)), Step("write", tuple(content))] if content else [Step("delete")]
        yield from UNLOCK


def _taking_the_locks(client: Any) -> Iterator[Step]:
    def failing(fault: Fault, nodes: set[int]) -> Plan:
        return tuple((node, fault, 1) for node in sorted(nodes & client.sound))

    number, key = client.nodes.places[client.place]
    if _needs_the_kept_file(client):
        yield Step("lock_directory", (number,), failing(Fault.LIST, client.unkept))
        yield Step("look_up", (key, key), failing(Fault.LOAD, client.unread if client.is_found else set()))
        if client.is_deleted:
            yield Step("delete")
        yield from [Step("unlock_directory")] if client.is_found else UNLOCK
    if client.directory is not None:
        yield Step("lock_directory", (client.number,), failing(Fault.LIST, client.unlisted))
    if client.file is not None:
        yield Step("lock_kept", (), failing(Fault.LOAD, client.unread))
        if client.has_second_reference:
            yield Step("add_reference")
