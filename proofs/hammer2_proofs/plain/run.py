"""Prove a folder with the plain port, and put the outcome into words."""

import ast
import inspect
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import click

from hammer2_proofs.engines.smt.obligations import NotReproduced, Result, Status, discharge
from hammer2_proofs.plain.folder import Port
from hammer2_proofs.plain.proof import goals
from hammer2_proofs.plain.prover import Goal, Kind
from hammer2_proofs.plain.sizes import the_laws_hold
from hammer2_proofs.support.paths import PLAIN_PORT
from hammer2_proofs.support.status import ExitStatus

FEW_SLOTS: Final = 4
"""Most mistakes show here, within seconds."""
QUERY_SECONDS: Final = 120
"""The CPU time for one query, which is thirty times that of the slowest."""
STATUS: Final = {Status.PROVED: ExitStatus.AGREE, Status.REFUTED: ExitStatus.DIFFER}


@dataclass(frozen=True)
class Answer:
    """z3's answer to one goal."""

    function: str
    theorem: str
    statement: str
    place: str
    """The file and the line of the theorem."""
    slots: int
    result: Result
    kind: Kind

    @property
    def headline(self) -> str:
        """The line that names a goal which is not proved."""
        theorem = f"{self.theorem} ({self.place})"
        if self.result.status is not Status.REFUTED:
            return f"{theorem} is not proved of {self.function}"
        if self.kind is Kind.STRENGTH:
            return f"{theorem} is weaker than the plain port's contract of that name, and accepts a wrong result"
        if self.kind is Kind.PRECONDITION:
            return f"{theorem} rejects a valid call of {self.function}"
        return f"{self.function} breaks {theorem}"

    @property
    def explanation(self) -> list[str]:
        """The statement of the theorem, and the counterexample or the reason why there is none."""
        lines = [self.statement, *self.result.detail.splitlines()]
        if self.result.status is Status.REFUTED:
            lines.insert(1, "z3 found this counterexample, and Python has executed it:")
        return [f"    {line}" for line in lines if line]


@dataclass
class Proof:
    """The proof of one folder. It ends at the first goal that is not proved."""

    folder: Path
    timeout: float = QUERY_SECONDS
    answers: list[Answer] = field(default_factory=list)
    _covered: set[tuple[str, int]] = field(default_factory=set)

    def __post_init__(self) -> None:
        if sys.flags.optimize:
            raise click.ClickException("PYTHONOPTIMIZE or -O removes the contracts; run this command without it")
        self._port = Port(self.folder)
        self._original = Port(PLAIN_PORT)

    def run(self, slots: int, announce: Callable[[str], object] = lambda _: None) -> ExitStatus:
        """Prove all goals for up to so many slots. Raises Unfit."""
        laws = discharge(the_laws_hold())
        if laws.status is not Status.PROVED:
            raise AssertionError(f"{laws.name}: {laws.status.value}")
        for goal in goals(self._port, self._original, slots):
            announce(f"{goal.obligation.name}, up to {slots} slots")
            self.answers.append(self._answer(goal, slots))
            status = self.answers[-1].result.status
            if status is not Status.PROVED:
                return STATUS.get(status, ExitStatus.UNDECIDED)
            self._covered |= {(source.file, source.tree.lineno) for source in goal.lifted}
        return ExitStatus.AGREE

    def _answer(self, goal: Goal, slots: int) -> Answer:
        try:
            result = discharge(goal.obligation, timeout=self.timeout)
        except NotReproduced as reason:
            detail = f"{reason}. The dialect is stricter than Python here, as for a negative index."
            result = Result(goal.obligation.name, "z3", Status.UNDECIDED, 0, detail)
        code = goal.theorem.__code__
        place = f"{self._port.shown(code.co_filename)}:{code.co_firstlineno}"
        statement = " ".join((inspect.getdoc(goal.theorem) or "").split())
        return Answer(goal.function, goal.theorem.__name__, statement, place, slots, result, goal.kind)

    def theorems(self, slots: int) -> list[Answer]:
        """Return the answers on the code itself for one number of slots."""
        return [answer for answer in self.answers if answer.slots == slots and answer.kind is not Kind.STRENGTH]

    def not_proved(self) -> Iterator[str]:
        """After a pass, name each file that no goal covers, and the other functions that none covers."""
        for file, tree in self._port.trees.items():
            functions = [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef) and _has_code(node)]
            left = [node.name for node in functions if (str(file.absolute()), node.lineno) not in self._covered]
            if left and not file.name.startswith("test_"):
                yield file.name if len(left) == len(functions) else f"{file.name} ({', '.join(left)})"


def _has_code(function: ast.FunctionDef) -> bool:
    """The methods of a protocol have only a docstring."""
    return len(function.body) > 1 or ast.get_docstring(function) is None
