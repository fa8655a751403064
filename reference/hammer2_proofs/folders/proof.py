"""Prove a folder with the plain port."""

import inspect
import sys
import time
from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

import click

from hammer2_proofs.common.garbage import rare_garbage_collection
from hammer2_proofs.confirming import Group, findings_for
from hammer2_proofs.folders.comparison import WITH_THE_REFERENCE
from hammer2_proofs.folders.testing import SHIPPED_CALLERS, Request, failure_of
from hammer2_proofs.interpreter.circuit import GaveUp, Undecided, scope
from hammer2_proofs.interpreter.limits import Refused
from hammer2_proofs.interpreter.visits import Statement
from hammer2_proofs.port.copies import require_functions
from hammer2_proofs.port.finding import Confirmation, Finding
from hammer2_proofs.port.folder import Port
from hammer2_proofs.port.goal import Answer, Goal, GoalKind
from hammer2_proofs.port.reach import Reach
from hammer2_proofs.smt.obligations import Status
from hammer2_proofs.support.paths import PLAIN_PORT
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted
from hammer2_proofs.support.workers import in_workers
from hammer2_proofs.theorem import steps
from hammer2_proofs.votes import goals as votes
from hammer2_spec.vocabulary import MAXCLUSTER

if TYPE_CHECKING:
    from hammer2_proofs.induction.proof import Induction

FEW_SLOTS: Final = 4
"""Most mistakes show here, within seconds."""
FEW_NODES: Final = 3
"""The same for the induction, which takes no more by default."""
QUERY_SECONDS: Final = 120
"""The CPU time for one query."""
STATUS: Final = {Status.PROVED: ExitStatus.AGREE, Status.REFUTED: ExitStatus.DIFFER}


KEYS: Final = 3
"""The places in which the induction has files. Their directories and keys are unknown."""
STEPS: Final = ("start", *steps.STEPS)
THEOREM: Final = "the theorem on sequences of calls"
PLACE: Final = "hammer2_proofs/theorem/theorem.py"


class Case(NamedTuple):
    """One goal of the induction."""

    slots: int
    family: str
    step: str
    keys: int = KEYS

    @property
    def nodes(self) -> str:
        """The nodes in words."""
        return counted(self.slots, f"{self.family} node")


def cases_for(sizes: Iterable[int]) -> list[Case]:
    """Return the goals of the induction for each of these numbers of nodes."""
    return [Case(slots, family, step) for slots in sizes for family in ("hard", "soft") for step in STEPS]


@dataclass
class Proof:
    """The proof of one folder. It ends at the first goal that is not proved."""

    folder: Path
    timeout: float = QUERY_SECONDS
    answers: list[Answer] = field(default_factory=list)
    reached: set[Statement] = field(default_factory=set)
    """The statements of the port for which z3 has found a run of a proved goal."""
    findings: list[Finding] = field(default_factory=list)
    """Those of CrossHair."""

    def __post_init__(self) -> None:
        if sys.flags.optimize:
            raise click.ClickException("PYTHONOPTIMIZE or -O removes the contracts; run this command without it")
        self._port = Port(self.folder)
        self._original = Port(PLAIN_PORT)
        with self._original.imported():
            pass
        with self._port.imported():
            require_functions(self._port.package, steps.OPERATIONS)
            self._operations = {name: self._port.function(name) for name in steps.OPERATIONS}

    def run(self, slots: int, announce: Callable[[str], object] = lambda _: None) -> ExitStatus:
        """Prove the goals on the votes for up to so many slots. Raises Unfit."""
        of_operations = {statement for name in self._operations for statement in self._statements_of(name)}
        wanted = self._port.statements - of_operations  # only the induction says what an operation must do
        with self._port.imported(), scope():
            goals: list[Goal] = []
            try:
                for goal in votes.goals(self._port, self._original, slots, WITH_THE_REFERENCE):
                    announce(f"{goal.function}: {goal.theorem}, up to {slots} slots")
                    self.answers.append(answer := self._answer(goal, slots))
                    if answer.status is not Status.PROVED:
                        return STATUS.get(answer.status, ExitStatus.UNDECIDED)
                    goals.append(goal)
            except Refused as refused:
                raise self._port.outside_the_dialect(refused.file, refused.line, refused.cause) from None
            for reached in dict.fromkeys(goal.reached for goal in goals):
                self.reached |= reached(wanted - self.reached, self.timeout)
        return ExitStatus.AGREE

    def _answer(self, goal: Goal, slots: int) -> Answer:
        started = time.process_time()
        try:
            found = goal.counterexample(self.timeout)
            status, detail = (Status.PROVED, "") if found is None else (Status.REFUTED, found)
        except GaveUp as reason:
            status, detail = Status.UNDECIDED, f"{reason}; raise --timeout, lower --slots, or simplify the edit"
        except Undecided as reason:
            status, detail = Status.UNDECIDED, str(reason)
        seconds = time.process_time() - started
        return Answer(
            goal.function, goal.theorem, goal.statement, goal.place, goal.kind, slots, status, seconds, detail
        )

    def run_induction(
        self, cases: list[Case], announce: Callable[[str], object] = lambda _: None, *, in_parallel: bool = True
    ) -> ExitStatus:
        """Prove goals of the induction. They rest on the contracts that ``run`` proves. Raises Unfit."""
        for _, alike in groupby(cases, lambda case: case._replace(step="")):
            group = [*alike]
            with self._port.imported(), scope(), rare_garbage_collection():
                induct = partial(self._induct, self._induction_for(group[0]))
                with closing(in_workers(induct, group, None) if in_parallel else (induct(x) for x in group)) as results:
                    for case in group:
                        announce(f"{case.step}, on {case.nodes}")
                        result = next(results)
                        if isinstance(result, str):
                            raise click.ClickException(result)
                        if status := self._record(*result):
                            return status
        return ExitStatus.AGREE

    def _record(self, answer: Answer, reached: set[Statement]) -> ExitStatus:
        self.answers.append(answer)
        self.reached |= reached
        return STATUS.get(answer.status, ExitStatus.UNDECIDED)

    def _induction_for(self, case: Case) -> "Induction":
        port = self._port
        try:
            from hammer2_proofs.induction.proof import Induction  # noqa: PLC0415 - it must see the copy

            return Induction(case.slots, case.keys, case.family, port)
        except (ImportError, AttributeError, TypeError) as error:
            remedy = "keep the plain port's names, and give each new field a default"
            raise click.ClickException(f"{port.package}: the theorem cannot use this copy: {error}; {remedy}") from None
        except Refused as refused:
            raise port.outside_the_dialect(refused.file, refused.line, refused.cause) from None

    def _induct(self, induction: "Induction", case: Case) -> tuple[Answer, set[Statement]] | str:
        """Return the answer to a goal and the statements that are reached, or else the cause of a refusal."""
        statement = f"z3 has examined the step {case.step} on {case.nodes}."
        prove = partial(induction.prove, case.step)
        goal = Goal(case.step, THEOREM, statement, PLACE, GoalKind.INDUCTION, prove, induction.reached)
        try:
            with scope():
                answer = self._answer(goal, case.slots)
                is_proved = answer.status is Status.PROVED
                return answer, goal.reached(self._port.statements - self.reached, self.timeout) if is_proved else set()
        except Refused as refused:
            return self._port.outside_the_dialect(refused.file, refused.line, refused.cause).message
        except click.ClickException as error:
            return error.message

    def run_contracts(self, groups: Iterable[Group], masters: int) -> ExitStatus:
        """Let CrossHair confirm contracts. A function that it cannot follow is left to the other checks."""
        with closing(findings_for(self.folder, groups, masters)) as findings:
            for finding in findings:
                self.findings.append(finding)
                if finding.verdict is Confirmation.REFUTED:
                    rule, _, detail = finding.detail.partition("\n")
                    rule = f'"{rule}"' if " " in rule else rule
                    status, statement = Status.REFUTED, "CrossHair found this call, and Python has executed it:"
                elif finding.verdict is Confirmation.NEVER_CALLED:
                    rule, detail = "its contract", finding.detail
                    status, statement = Status.UNDECIDED, "CrossHair has found no call to check."
                else:
                    continue
                place = f"one call on {counted(masters, 'master')}"
                answer = Answer(finding.function, rule, statement, place, GoalKind.CONTRACT, masters, status, 0, detail)
                return self._record(answer, set())
        return ExitStatus.AGREE

    def run_tests(self) -> ExitStatus:
        """Test larger clusters, and indirect blocks. Only a failure gives an answer. Raises ClickException."""
        for request in (Request(self.folder, "machine"), Request(self.folder, "tree", callers=SHIPPED_CALLERS)):
            if report := failure_of(request):
                statement = "z3 has proved the theorem within its bounds, but this run goes beyond them."
                place = f"test --only {request.only}"
                answer = Answer(
                    "the copy", "a test", statement, place, GoalKind.TEST, MAXCLUSTER, Status.REFUTED, 0, report
                )
                return self._record(answer, set())
        return ExitStatus.AGREE

    def require_all_operations(self) -> None:
        """After a pass, raise Unfit unless a proved run has entered each operation of the theorem in this copy."""
        for name, function in self._operations.items():
            if self.reached.isdisjoint(self._statements_of(name)):
                raise self._port.unfit(function, f"no run of the theorem reaches {name} in this copy")

    def _statements_of(self, operation: str) -> set[Statement]:
        code = inspect.unwrap(self._operations[operation]).__code__
        namesakes = [function for function in self._port.code if function.name == code.co_name]
        return {each for function in namesakes for each in function.statements if each.file == code.co_filename}

    def theorems(self, slots: int) -> list[Answer]:
        """Return the answers on the votes and the marks for one number of slots."""
        others = GoalKind.STRENGTH, GoalKind.INDUCTION, GoalKind.CONTRACT, GoalKind.TEST
        return [answer for answer in self.answers if answer.slots == slots and answer.kind not in others]

    @property
    def reach(self) -> Reach:
        """What the goals so far have reached."""
        return Reach(self._port.code, self.reached)
