"""The mutation score of resolve vectors against the specification."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, Final

import hammer2_spec.decision.resolve
from hammer2_oracle.decision.record import Vector
from hammer2_oracle.decision.rules import broken
from hammer2_proofs.mutation.mutants import Mutant, load, mutate
from hammer2_proofs.mutation.runner import run_mutants
from hammer2_proofs.operations.probes import text_of
from hammer2_proofs.operations.specialised import Code
from hammer2_proofs.support.cpu_timer import cpu_limit
from hammer2_spec.decision.configuration import Configuration, Verdict
from hammer2_spec.semantics import Semantics

CPU_SECONDS: Final = 2.0
"""The time limit for one mutant. A mutant that exceeds it is inconclusive."""
LOOKED_AT: Final = 10
"""The number of killing vectors for which the violated properties are determined."""


class TimeLimitExceeded(Exception):
    """A mutant exceeded its time limit."""


@dataclass
class MutationScore:
    """The results of mutation testing."""

    mutants: int = 0
    killed: int = 0
    survivors: list[str] = field(default_factory=list)
    """Their descriptions."""
    inconclusive: list[str] = field(default_factory=list)
    """The mutants that timed out."""
    properties: Counter[str] = field(default_factory=Counter)
    """The number of mutants that each property kills on these vectors."""
    functions: Counter[str] = field(default_factory=Counter)
    """The number of killed mutants in each function."""

    @property
    def summary(self) -> str:
        """The one-line summary."""
        survive = f"{len(self.survivors)} survive, {len(self.inconclusive)} inconclusive"
        return f"{self.killed} of {self.mutants} mutants of the specification killed, {survive}"

    sentence = summary  # released name

    def as_json(self) -> dict[str, Any]:
        """Return the results as JSON."""
        return {
            "mutants": self.mutants,
            "killed": self.killed,
            "survivors": self.survivors,
            "inconclusive": self.inconclusive,
            "properties": dict(sorted(self.properties.items())),
            "functions": dict(sorted(self.functions.items())),
        }


def strength(vectors: Sequence[Vector], semantics: Semantics, every: int = 1) -> MutationScore:
    """Run the vectors on every n-th mutant that changes the specification under these semantics.

    A survivor may be equivalent to the specification.
    """
    asked = [(it.configuration, it.answer) for it in vectors]
    code = Code({"resolve": text_of(hammer2_spec.decision.resolve)}, semantics, ["resolve"])

    def check(mutant: Mutant) -> set[str] | None:
        with limited(CPU_SECONDS):
            wrong = list(islice(_differing(mutant, asked, semantics), LOOKED_AT))
        return {name for it in wrong for name in _violated_properties(*it)} if wrong else None

    mutants = mutate(hammer2_spec.decision.resolve).mutants[::every]
    return score([it for it in mutants if code.is_changed_by("resolve", it.function, it.text)], check)


def _violated_properties(configuration: Configuration, right: Verdict, got: Verdict | None) -> list[str]:
    """Return the properties that a wrong answer violates, or none if the answer has invalid types."""
    try:
        return [prop.name for prop in broken(configuration, right, got)]
    except (TypeError, LookupError):
        return []


def _differing(
    mutant: Mutant, asked: Sequence[tuple[Configuration, tuple[object, ...]]], semantics: Semantics
) -> Iterator[tuple[Configuration, Verdict, Verdict | None]]:
    """Yield each input on which a mutant differs, with both results. Its result is None if it raises."""
    right = hammer2_spec.decision.resolve.resolve
    try:
        decide = load(mutant).resolve
    except Exception:  # noqa: BLE001 - a mutant may raise anything
        yield asked[0][0], right(*asked[0][0], semantics), None
        return
    for configuration, answer in asked:
        try:
            got = Verdict(*decide(*configuration, semantics))
            same = (got.outcome.text, *got[1:]) == answer
        except TimeLimitExceeded:
            raise
        except Exception:  # noqa: BLE001 - a mutant may raise anything
            yield configuration, right(*configuration, semantics), None
            return
        if not same:
            yield configuration, right(*configuration, semantics), got


def limited(seconds: float) -> AbstractContextManager[None]:
    """Raise TimeLimitExceeded after some seconds of CPU time."""
    return cpu_limit(seconds, TimeLimitExceeded)


def score(mutants: Sequence[Mutant], check: Callable[[Mutant], Iterable[str] | None]) -> MutationScore:
    """Run a check on each mutant. It returns the violated properties, or None for a survivor, or times out."""
    found = MutationScore(len(mutants))

    def count(mutant: Mutant) -> None:
        try:
            violated = check(mutant)
        except TimeLimitExceeded:
            found.inconclusive.append(mutant.description)
            return
        if violated is None:
            found.survivors.append(mutant.description)
        else:
            found.killed += 1
            found.functions[mutant.function] += 1
            found.properties.update(violated)

    if len(run_mutants(map(count, mutants), len(mutants))) < len(mutants):
        raise KeyboardInterrupt  # a partial score would be misleading
    return found


# Released names.
Strength = MutationScore
Late = TimeLimitExceeded
