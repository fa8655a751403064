"""The chain layer's answers in a run of the machine: drawn from a seed, or named for each step.

The answers of a seed all shift when a step is left out. A named *fault*, which is any answer but the first, stays with
its step. Its place is "node 0: load" for the step's first such question on that node, and then "node 0: load #2".
"""

import random
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Final

from hammer2_proofs.original.operations.chain_model import QUESTIONS, Answered
from hammer2_proofs.support.machines import StaleStepError

Faults = dict[str, str]
"""The answer at each place."""
_NUMBER: Final = " #"


class RandomAnswers:
    """Chooses the chain layer's answers: any permitted one in ``bad`` of ten cases, else the fault-free one."""

    def __init__(self, seed: int, bad: int) -> None:
        self._random, self._bad = random.Random(seed), bad  # noqa: S311 - not a secret
        self.given: list[tuple[str, str]] = []
        """The questions so far, with their answers."""

    def choose(self, question: str, answers: Sequence[str]) -> str:
        """See ``Chooser``."""
        answer = self._random.choice(answers) if self._random.randrange(10) < self._bad else answers[0]
        self.given.append((question, answer))
        return answer


class NamedAnswers(RandomAnswers):
    """Gives the faults that are named for the present step, and draws the other answers."""

    def __init__(self, seed: int, bad: int, asked_node: Callable[[], int]) -> None:
        super().__init__(seed, bad)
        self._asked_node: Final = asked_node
        self._asked: Final = Counter[str]()
        self._named: Mapping[str, str] = {}
        self.unasked: Collection[str] = ()
        """The questions that get their first answer without a draw, because the run is older than they are."""
        self.faults: Final[list[Faults]] = [{}]
        """The faults that each step has met. The last entry belongs to the present step."""

    def name(self, faults: Mapping[str, str]) -> None:
        """Name the faults of the present step. Raises StaleStepError for one that the model does not have."""
        for place, answer in faults.items():
            question = str(place).partition(": ")[2].partition(_NUMBER)[0]
            if answer not in QUESTIONS.get(question, ()):
                raise StaleStepError(f"the chain layer has no answer {answer!r} at {place!r}")
        self._named = faults

    def end_step(self) -> None:
        """Begin to count the questions of the next step."""
        self._named = {}
        self._asked.clear()
        self.faults.append({})

    def choose(self, question: str, answers: Sequence[str]) -> str:
        """See ``Chooser``."""
        if question in self.unasked:
            return answers[0]
        first_place = f"node {self._asked_node()}: {question}"
        self._asked[first_place] += 1
        place = _numbered(first_place, self._asked[first_place])
        named = [answer for answer in answers if answer == self._named.get(place)]
        answer = super().choose(question, named or answers)
        if answer != answers[0]:
            self.faults[-1][place] = answer
        return answer


def _numbered(first_place: str, number: int) -> str:
    return first_place if number == 1 else f"{first_place}{_NUMBER}{number}"


def faults_among(answered: Sequence[Answered]) -> Faults:
    """Name the faults among the answers of one step."""
    asked = Counter[str]()
    faults = {}
    for node, question, answer in answered:
        first_place = f"node {node}: {question}"
        asked[first_place] += 1
        if answer != QUESTIONS[question][0]:
            faults[_numbered(first_place, asked[first_place])] = answer
    return faults


def simpler_faults(faults: Faults) -> Iterator[Faults]:
    """Yield no faults, then all but one, and then all with one at an earlier place."""
    yield {}
    without = {place: {other: faults[other] for other in faults if other != place} for place in faults}
    yield from without.values()
    for place, answer in faults.items():
        first_place, _, number = place.partition(_NUMBER)
        for earlier in range(1, int(number or 1)):
            yield without[place] | {_numbered(first_place, earlier): answer}
