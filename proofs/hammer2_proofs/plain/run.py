"""Prove a folder with the plain port."""

import ast
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import click

from hammer2_proofs.engines.interpreter.circuit import Undecided, scope
from hammer2_proofs.engines.interpreter.limits import Refused
from hammer2_proofs.engines.smt.obligations import Status
from hammer2_proofs.plain.folder import Port
from hammer2_proofs.plain.goal import Answer, Goal, Kind
from hammer2_proofs.plain.votes import goals as votes
from hammer2_proofs.support.paths import PLAIN_PORT
from hammer2_proofs.support.status import ExitStatus

FEW_SLOTS: Final = 4
"""Most mistakes show here, within seconds."""
QUERY_SECONDS: Final = 120
"""The CPU time for one query."""
STATUS: Final = {Status.PROVED: ExitStatus.AGREE, Status.REFUTED: ExitStatus.DIFFER}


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
        with self._original.imported():
            pass

    def run(self, slots: int, announce: Callable[[str], object] = lambda _: None) -> ExitStatus:
        """Prove all goals for up to so many slots. Raises Unfit."""
        with self._port.imported(), scope():
            try:
                for goal in self._goals(slots):
                    announce(f"{goal.function}: {goal.theorem}, up to {slots} slots")
                    self.answers.append(answer := self._answer(goal, slots))
                    if answer.status is not Status.PROVED:
                        return STATUS.get(answer.status, ExitStatus.UNDECIDED)
                    self._covered |= {(file, line) for file, line, _ in goal.visited}
            except Refused as refused:
                raise self._port.outside_the_dialect(refused.file, refused.line, refused.cause) from None
        return ExitStatus.AGREE

    def _goals(self, slots: int) -> Iterator[Goal]:
        """Yield the goals while the copy is imported. Each may rest on the earlier ones."""
        yield from votes.goals(self._port, self._original, slots)

    def _answer(self, goal: Goal, slots: int) -> Answer:
        started = time.process_time()
        try:
            found = goal.counterexample(self.timeout)
            status, detail = (Status.PROVED, "") if found is None else (Status.REFUTED, found)
        except Undecided as reason:
            status, detail = Status.UNDECIDED, str(reason)
        seconds = time.process_time() - started
        return Answer(
            goal.function, goal.theorem, goal.statement, goal.place, goal.kind, slots, status, seconds, detail
        )

    def theorems(self, slots: int) -> list[Answer]:
        """Return the answers on the code itself for one number of slots."""
        return [answer for answer in self.answers if answer.slots == slots and answer.kind is not Kind.STRENGTH]

    def not_proved(self) -> Iterator[str]:
        """After a pass, name each file that no goal covers, and the other functions that none covers."""
        for file, tree in self._port.trees.items():
            functions = [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef) and _has_code(node)]
            left = [node.name for node in functions if (str(file.absolute()), node.body[0].lineno) not in self._covered]
            if left:
                yield file.name if len(left) == len(functions) else f"{file.name} ({', '.join(left)})"


def _has_code(function: ast.FunctionDef) -> bool:
    """The methods of a protocol have only a docstring."""
    return len(function.body) > 1 or ast.get_docstring(function) is None
