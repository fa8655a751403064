"""Mutation testing of resolve: every mutant must be refuted or proved equivalent.

    for result in MutationTester().judge(mutate(resolve).mutants):
        print(result)

A mutant is refuted by a call that CPython answers differently from the specification. For a sample of those, the lifter
and z3 must find such a call too. Any other mutant must be proved equivalent for up to 8 slots under all semantics.
"""

import time
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from enum import Enum
from types import ModuleType
from typing import Final, NamedTuple, Protocol

from hammer2_cluster.original import resolve as original
from hammer2_proofs.engines.mutation.mutants import Mutant, Mutation, load, mutate
from hammer2_proofs.engines.smt.lift import Refused
from hammer2_proofs.engines.smt.regressions import Undecided
from hammer2_proofs.original.decision.killers import Bank, Kill, asked, bank, disagreement
from hammer2_proofs.original.decision.mutant_proof import difference, same_function, unproved_lemmas
from hammer2_proofs.support.words import counted
from hammer2_spec.original.decision.configuration import Configuration, Verdict
from hammer2_spec.original.decision.properties import PROPERTIES, Property
from hammer2_spec.original.semantics import REPAIRED, Semantics, describe

LEAST_MUTANTS: Final = 900
"""A lower count means that the mutator has lost an operator or no longer sees resolve."""
SEED_OF_CALLS: Final = 20150330
SAMPLE: Final = 45
"""One in this many refuted mutants is also given to the prover."""
LEAST_ASKED: Final = 10
"""The prover must refute at least this many of the sample."""
FEW_SLOTS: Final = 3
"""The largest size at which z3 searches for a refutation."""


class ProofOutcome(Enum):
    """The classification of a mutant."""

    REFUTED = "refuted"
    EQUIVALENT = "equivalent"
    UNDECIDED = "undecided"


class Classification(NamedTuple):
    """The result for one mutant."""

    mutant: Mutant
    outcome: ProofOutcome
    obligation: str
    """What refutes it, what was proved, or why it is undecided."""
    kill: Kill | None
    properties: tuple[str, ...]
    """The single-configuration properties that the wrong answer violates, if its semantics is REPAIRED."""
    cpu_seconds: float


class Prover(Protocol):
    """Decides the mutants that no known call kills. Both methods may raise Undecided or Refused."""

    def equivalent(self, mutant: Mutant, module: ModuleType) -> bool:
        """Return whether the mutant is proved equivalent."""

    def difference(self, module: ModuleType) -> tuple[Configuration, Semantics] | None:
        """Return a call on which the mutant appears to differ from the original."""


class Z3:
    """A prover that uses the lifter and z3."""

    def equivalent(self, mutant: Mutant, module: ModuleType) -> bool:
        """Compare the mutated function with the original."""
        if unproved_lemmas():
            raise Undecided(f"a lemma does not hold: {', '.join(unproved_lemmas())}")
        return same_function(mutant.function, module)

    def difference(self, module: ModuleType) -> tuple[Configuration, Semantics] | None:
        """Search configurations of up to FEW_SLOTS slots."""
        return difference(module, FEW_SLOTS)


@dataclass
class MutationTester:
    """Classifies mutants with a bank of concrete calls and a prover. Calls that z3 finds join the bank."""

    calls: Bank = field(default_factory=lambda: bank(SEED_OF_CALLS))
    prover: Prover = field(default_factory=Z3)
    asked_too: Counter[str] = field(default_factory=Counter)
    """The prover's results on the sample of refuted mutants."""
    refuted: int = 0

    def judge(self, mutants: Iterable[Mutant]) -> Iterator[Classification]:
        """Yield each mutant's result, in order."""
        for mutant in mutants:
            start = time.process_time()
            outcome, obligation, kill = self._classify(mutant)
            yield Classification(mutant, outcome, obligation, kill, broken_by(kill), time.process_time() - start)

    def _classify(self, mutant: Mutant) -> tuple[ProofOutcome, str, Kill | None]:
        module = load(mutant)
        kill = self.calls.kill(module.resolve)
        if kill:
            self.refuted += 1
            if self.refuted % SAMPLE == 0 and not self._refutes(module, kill):
                return ProofOutcome.UNDECIDED, f"a call refutes it ({obligation_of(kill)}), the prover does not", kill
            return ProofOutcome.REFUTED, obligation_of(kill), kill
        why = f"{mutant.function} is another function, yet no call refutes it"
        found = None
        try:
            if self.prover.equivalent(mutant, module):
                return ProofOutcome.EQUIVALENT, f"{mutant.function} is the same function", None
        except (Undecided, Refused) as reason:
            why = f"no call refutes it, and: {reason}"
        try:
            found = self.prover.difference(module)
        except (Undecided, Refused) as reason:
            why = f"no call refutes it, and: {reason}"
        if found is None:
            return ProofOutcome.UNDECIDED, why, None
        call = asked(*found)
        kill = disagreement(module.resolve, call)
        if kill is None:
            return ProofOutcome.UNDECIDED, f"CPython does not reproduce the counterexample {found}", None
        self.calls.calls.append(call)
        return ProofOutcome.REFUTED, obligation_of(kill), kill

    def _refutes(self, module: ModuleType, kill: Kill) -> bool:
        """Return whether the prover also refutes a mutant, or cannot lift it, or would need more slots."""
        try:
            found = self.prover.difference(module)
        except Refused:
            self.asked_too["refused"] += 1
            return True
        except Undecided:
            self.asked_too["undecided"] += 1
            return False
        self.asked_too["missed" if found is None else "refuted"] += 1
        if found is None:
            return len(kill.call.configuration.slots) > FEW_SLOTS
        return disagreement(module.resolve, asked(*found)) is not None


def obligation_of(kill: Kill) -> str:
    """Name the obligation that a wrong answer breaks: its semantics and first wrong field."""
    semantics = describe(kill.call.semantics)
    if kill.raised:
        return f"{semantics}: definedness"
    if not isinstance(kill.got, Verdict):
        return f"{semantics}: a verdict"
    pairs = zip(Verdict._fields, kill.got, kill.call.expected, strict=True)
    return f"{semantics}: {next(name for name, got, expected in pairs if got != expected)}"


def broken_by(kill: Kill | None) -> tuple[str, ...]:
    """Return the properties that a wrong answer violates under REPAIRED."""
    if kill is None or kill.call.semantics != REPAIRED or not isinstance(kill.got, Verdict):
        return ()
    _, _, *numbers = tuple[object, ...](kill.got)
    if not all(isinstance(x, int) for x in numbers):
        return ()  # two fields were swapped, so the properties cannot be evaluated
    case = kill.call.configuration, kill.got
    return tuple(p.name for p in PROPERTIES if isinstance(p, Property) and p.given(*case) and not p.holds(*case))


@dataclass(frozen=True)
class Summary:
    """The results of a mutation run."""

    mutation: Mutation
    fates: tuple[Classification, ...]
    asked_too: Counter[str]
    least: int = LEAST_MUTANTS
    is_sample: bool = False

    @property
    def least_asked(self) -> int:
        """The number of mutants that the prover must refute by itself."""
        return LEAST_ASKED * len(self.fates) // LEAST_MUTANTS if self.is_sample else LEAST_ASKED

    @property
    def counts(self) -> Counter[ProofOutcome]:
        """The number of mutants with each outcome."""
        return Counter(result.outcome for result in self.fates)

    @property
    def by_obligation(self) -> Counter[str]:
        """The number of refuted mutants by obligation, with all mixed semantics in one group."""
        found: Counter[str] = Counter()
        for result in self.fates:
            if result.outcome is ProofOutcome.REFUTED:
                semantics, _, component = result.obligation.partition(": ")
                found[f"{semantics if semantics in ('seed', 'repaired') else 'in between'}: {component}"] += 1
        return found

    @property
    def undecided(self) -> tuple[Classification, ...]:
        """The mutants that survived and were not proved equivalent."""
        return tuple(result for result in self.fates if result.outcome is ProofOutcome.UNDECIDED)

    @property
    def complete(self) -> bool:
        """Whether all mutants were classified, and there were enough of them."""
        return len(self.fates) == len(self.mutation.mutants) >= self.least

    @property
    def passed(self) -> bool:
        """Whether every mutant was refuted or proved equivalent, and the prover refuted enough of its sample."""
        return self.complete and not self.undecided and self.asked_too["refuted"] >= self.least_asked

    @property
    def sentence(self) -> str:
        """The result in one line."""
        counts = self.counts
        return (
            f"{'a sample of ' * self.is_sample}{counted(len(self.fates), 'mutant')}: "
            f"{counts[ProofOutcome.REFUTED]} refuted, "
            f"{counts[ProofOutcome.EQUIVALENT]} proved equivalent, {counts[ProofOutcome.UNDECIDED]} undecided"
        )


def mutants_of_resolve() -> Mutation:
    """Return the mutants of the resolve module."""
    return mutate(original)
