"""How strong vectors of decisions are: which wrong versions of the specification they tell from the right one."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, Final

import hammer2_spec.resolve
from hammer2_oracle.decision.record import Vector
from hammer2_oracle.decision.rules import broken
from hammer2_proofs.mutation.mutants import Mutant, load, mutate
from hammer2_proofs.mutation.runner import run_mutants
from hammer2_proofs.operations.probes import text_of
from hammer2_proofs.operations.specialised import Code
from hammer2_proofs.support.cpu_timer import cpu_limit
from hammer2_spec.configuration import Configuration, Verdict
from hammer2_spec.semantics import Semantics

CPU_SECONDS: Final = 2.0
"""For all vectors; a mutant that takes longer is inconclusive."""
LOOKED_AT: Final = 10
"""Vectors on which a mutant differs that are held against the properties."""


class Late(Exception):
    """A mutant takes too long."""


@dataclass
class Strength:
    """What became of the mutants."""

    mutants: int = 0
    killed: int = 0
    survivors: list[str] = field(default_factory=list)
    """In words."""
    inconclusive: list[str] = field(default_factory=list)
    """Those that took too long."""
    properties: Counter[str] = field(default_factory=Counter)
    """How many mutants each property tells from the right one, on these vectors."""
    functions: Counter[str] = field(default_factory=Counter)
    """How many mutants of each function were killed."""

    @property
    def sentence(self) -> str:
        """The result in one line."""
        survive = f"{len(self.survivors)} survive, {len(self.inconclusive)} inconclusive"
        return f"{self.killed} of {self.mutants} mutants of the specification killed, {survive}"

    def as_json(self) -> dict[str, Any]:
        """The object for machines."""
        return {
            "mutants": self.mutants,
            "killed": self.killed,
            "survivors": self.survivors,
            "inconclusive": self.inconclusive,
            "properties": dict(sorted(self.properties.items())),
            "functions": dict(sorted(self.functions.items())),
        }


def strength(vectors: Sequence[Vector], semantics: Semantics, every: int = 1) -> Strength:
    """Ask every mutant of the specification (or each n-th), if it is one under these semantics, all vectors.

    A mutant survives that answers all as they say. It may do so because it is no mistake at all.
    """
    asked = [(it.configuration, it.answer) for it in vectors]
    code = Code({"resolve": text_of(hammer2_spec.resolve)}, semantics, ["resolve"])

    def check(mutant: Mutant) -> set[str] | None:
        with limited(CPU_SECONDS):
            wrong = list(islice(_differing(mutant, asked, semantics), LOOKED_AT))
        return {name for it in wrong for name in _broken(*it)} if wrong else None

    mutants = mutate(hammer2_spec.resolve).mutants[::every]
    return score([it for it in mutants if code.is_changed_by("resolve", it.function, it.text)], check)


def _broken(configuration: Configuration, right: Verdict, got: Verdict | None) -> list[str]:
    """The properties that a wrong answer breaks; none if it makes no sense, such as flags that are no number."""
    try:
        return [prop.name for prop in broken(configuration, right, got)]
    except (TypeError, LookupError):
        return []


def _differing(
    mutant: Mutant, asked: Sequence[tuple[Configuration, tuple[object, ...]]], semantics: Semantics
) -> Iterator[tuple[Configuration, Verdict, Verdict | None]]:
    """Where a mutant does not answer as the vectors say, with the right answer and its own; None if it has none."""
    right = hammer2_spec.resolve.resolve
    try:
        decide = load(mutant).resolve
    except Exception:  # noqa: BLE001 - whatever a mutant does
        yield asked[0][0], right(*asked[0][0], semantics), None
        return
    for configuration, answer in asked:
        try:
            got = Verdict(*decide(*configuration, semantics))
            same = (got.outcome.text, *got[1:]) == answer
        except Late:
            raise
        except Exception:  # noqa: BLE001 - whatever a mutant does
            yield configuration, right(*configuration, semantics), None
            return
        if not same:
            yield configuration, right(*configuration, semantics), got


def limited(seconds: float) -> AbstractContextManager[None]:
    """Raise Late after so many seconds of CPU time."""
    return cpu_limit(seconds, Late)


def score(mutants: Sequence[Mutant], check: Callable[[Mutant], Iterable[str] | None]) -> Strength:
    """Run a check on each mutant. It returns the violated properties, or None for a survivor, or raises Late."""
    found = Strength(len(mutants))

    def count(mutant: Mutant) -> None:
        try:
            violated = check(mutant)
        except Late:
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
