"""A goal of the proof, and the answer to it."""

from collections.abc import Callable
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

from hammer2_proofs.interpreter.visits import Statement
from hammer2_proofs.smt.obligations import Status


class GoalKind(Enum):
    """The origin of a goal."""

    PRECONDITION = "precondition"
    POSTCONDITION = "postcondition"
    REFERENCE = "reference"
    """A theorem or lemma that ties the port to the reference."""
    STRENGTH = "strength"
    """A decorator of a copy is no weaker than the original's."""
    INDUCTION = "induction"
    """A step keeps the theorem on sequences of calls, and its invariant."""
    CONTRACT = "contract"
    """CrossHair's run of one call on all paths. It has an answer only if it fails."""
    TEST = "test"
    """A run beyond the bounds of that theorem. It has an answer only if it fails."""


class Goal(NamedTuple):
    """A theorem about a function, with the names that a report gives it."""

    function: str
    theorem: str
    statement: str
    place: str
    """The file and the line of the theorem."""
    kind: GoalKind
    counterexample: Callable[[float], str | None]
    """Takes the CPU time for one query. Returns an executed counterexample, or None. Raises Undecided or Unfit."""
    reached: Callable[[AbstractSet[Statement], float], set[Statement]]
    """After the proof, returns those of some statements that its runs reach. Goals may share this."""


@dataclass(frozen=True)
class Answer:
    """z3's answer to one goal."""

    function: str
    theorem: str
    statement: str
    place: str
    kind: GoalKind
    slots: int
    status: Status
    seconds: float
    detail: str
    """The counterexample, or the reason why there is no answer."""

    @property
    def headline(self) -> str:
        """The line that names a goal which is not proved."""
        theorem = f"{self.theorem} ({self.place})"
        if self.status is not Status.REFUTED:
            return f"{theorem} is not proved of {self.function}"
        if self.kind is GoalKind.STRENGTH:
            return f"{theorem} is weaker than the plain port's contract of that name"
        if self.kind is GoalKind.PRECONDITION:
            return f"{theorem} rejects a valid call of {self.function}"
        return f"{self.function} breaks {theorem}"

    @property
    def explanation(self) -> list[str]:
        """The statement of the theorem, and the counterexample or the reason why there is none."""
        lines = [self.statement, *self.detail.splitlines()]
        if self.status is Status.REFUTED and self.kind is GoalKind.INDUCTION:
            lines.insert(1, "Python has executed this program, which breaks the rule in its first line:")
        elif self.status is Status.REFUTED and self.kind not in (GoalKind.CONTRACT, GoalKind.TEST):
            lines.insert(1, "z3 found this counterexample, and Python has executed it:")
        return [f"    {line}" for line in lines if line]
