"""Enumeration of the chain layer's answers, with a limit on the "bad" ones: faults and other unusual answers.

Whenever the model can behave in several ways, it asks a *question*, and answer 0 is the fault-free one. A run is
identified by its *picks*, the list of its answers. The search extends a passing run by one bad answer after its last
pick. So it makes each run once, and the first counterexample has the fewest faults.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from hammer2_proofs.original.operations.chain_model import QUESTIONS, Chooser, NodeSpec
from hammer2_proofs.original.operations.client import Client, Violation
from hammer2_proofs.support.broken_rule import note_crash
from hammer2_spec.semantics import Semantics

Program = Callable[[Client], None]


class Script:
    """A chooser that follows a script and then gives fault-free answers. It records the questions."""

    def __init__(self, picks: Sequence[int] = ()) -> None:
        self._picks = picks
        self.trail: list[tuple[str, int, int]] = []
        """Each question, its number of answers, and the one chosen."""

    def choose(self, question: str, answers: Sequence[str]) -> str:
        """Return the script's next answer, or the fault-free one if the script has ended or does not fit."""
        position = len(self.trail)
        pick = self._picks[position] if position < len(self._picks) and self._picks[position] < len(answers) else 0
        self.trail.append((question, len(answers), pick))
        return answers[pick]

    @property
    def bad_answers(self) -> tuple[str, ...]:
        """The bad answers so far, in words."""
        return tuple(f"{question}: {QUESTIONS[question][pick]}" for question, _, pick in self.trail if pick)


@dataclass(frozen=True)
class World:
    """The initial nodes, and pfs_nmasters."""

    specs: tuple[NodeSpec, ...]
    nmasters: int | None
    """None if the nodes have no PFS and belong to the super-root topology."""


@dataclass(frozen=True)
class Counterexample:
    """A program, a world and the chain layer's answers, with the rule that they violate."""

    program: str
    world: str
    picks: tuple[int, ...]
    """The index of the answer to each question, in order. Later questions get 0."""
    answers: tuple[str, ...]
    """The bad answers, in words."""
    rule: str
    operation: str
    message: str
    frames: str = field(default="", compare=False, repr=False)
    """See ``Violation.frames``."""

    def __str__(self) -> str:
        """Describe it in two lines, and add the frames of an unexpected exception."""
        answers = ", ".join(self.answers) or "all is well"
        return f"{self.program} on {self.world}; below: {answers}\n  {self.message}{self.frames}"


@dataclass
class Coverage:
    """The coverage of a search."""

    runs: int = 0
    given: Counter[tuple[str, str]] = field(default_factory=Counter)
    complete: bool = False
    """Whether no run was skipped for having too many bad answers."""

    def never_given(self) -> list[tuple[str, str]]:
        """Return the permitted answers that no run gave."""
        return [
            (question, answer)
            for question, answers in QUESTIONS.items()
            for answer in answers
            if not self.given[question, answer]
        ]


@dataclass(frozen=True)
class Case:
    """A program to be run in a world."""

    program_name: str
    program: Program
    world_name: str
    world: World

    def client(self, semantics: Semantics, chooser: Chooser) -> Client:
        """Return a new client in the case's world."""
        return Client(self.world.specs, self.world.nmasters, semantics, chooser)

    def run(self, semantics: Semantics, picks: Sequence[int] = ()) -> tuple[Client, Script, Violation | None]:
        """Run one script. Return the client, the script with its questions, and the violation, if any."""
        script = Script(picks)
        client = self.client(semantics, script)
        try:
            self.program(client)
        except Violation as violation:
            return client, script, violation
        except Exception as error:
            note_crash(error, f"{self.program_name} on {self.world_name}; bad answers: {[*script.bad_answers]}")
            raise
        return client, script, None

    def counterexample(self, script: Script, violation: Violation) -> Counterexample:
        """Describe a failed run."""
        picks = [pick for _, _, pick in script.trail]
        while picks and picks[-1] == 0:
            picks.pop()
        bad = script.bad_answers
        program = self.program_name
        world = self.world_name
        return Counterexample(
            program, world, tuple(picks), bad, violation.rule, violation.operation, str(violation), violation.frames
        )


def cases(programs: Mapping[str, Program], worlds: Mapping[str, World]) -> list[Case]:
    """Return every program in every world, simplest worlds first."""
    return [
        Case(program_name, program, world_name, world)
        for world_name, world in worlds.items()
        for program_name, program in programs.items()
    ]


class Run(NamedTuple):
    """The result of one run."""

    case: Case
    picks: tuple[int, ...]
    script: Script
    violation: Violation | None


def search(
    every: Sequence[Case], semantics: Semantics, most_bad: int | None, coverage: Coverage
) -> Iterator[Counterexample]:
    """Yield the counterexamples among all runs."""
    for run in runs(every, semantics, most_bad, coverage):
        if run.violation is not None:
            yield run.case.counterexample(run.script, run.violation)


def runs(every: Sequence[Case], semantics: Semantics, most_bad: int | None, coverage: Coverage) -> Iterator[Run]:
    """Yield all runs with at most ``most_bad`` bad answers, or without limit for None.

    They are ordered by the number of bad answers, then by case, then by the position of the answers.
    """
    level: list[tuple[Case, tuple[int, ...]]] = [(case, ()) for case in every]
    bad = 0
    while level and (most_bad is None or bad <= most_bad):
        following: list[tuple[Case, tuple[int, ...]]] = []
        for case, picks in level:
            client, script, violation = case.run(semantics, picks)
            coverage.runs += 1
            coverage.given.update(client.model.given)
            yield Run(case, picks, script, violation)
            if violation is None:
                for position in range(len(picks), len(script.trail)):
                    good = (0,) * (position - len(picks))
                    following += [(case, (*picks, *good, pick)) for pick in range(1, script.trail[position][1])]
        level = following
        bad += 1
    coverage.complete = not level
