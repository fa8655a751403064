"""The mutation score of protocol traces.

The score, called *strength* in the code, estimates how well these test vectors would detect a faulty implementation of
the protocol's rules. Both kinds of traces are needed: a guard that is too strict rejects a legal trace, but one that is
too weak shows only by accepting an illegal one.
"""

from collections.abc import Mapping, Sequence
from functools import cache
from itertools import islice
from types import FunctionType
from typing import Final

from hammer2_oracle.protocol.following import WIDE_NUMBERS, Index, Rules, follow, steps
from hammer2_oracle.protocol.record import ProtocolTrace
from hammer2_oracle.vectors.strength import TimeLimitExceeded, limited, score
from hammer2_proofs.engines.mutation.mutants import Mutant, load
from hammer2_proofs.engines.mutation.score import MutationScore
from hammer2_proofs.replication.protocol.equivalents import MODULES
from hammer2_proofs.replication.protocol.mutation import mutants_of
from hammer2_proofs.support.rebinding import Name
from hammer2_spec.replication.protocol.state import State
from hammer2_spec.transition_system import name_in_words

CPU_SECONDS: Final = 10.0
"""The time limit for one mutant. A mutant that exceeds it is not killed."""
LOOKED_AT: Final = 3
"""The number of killing traces for which the violated invariants are determined."""


@cache
def mutants() -> list[Mutant]:
    """Return all mutants of the protocol with every mechanism enabled."""
    return [result.mutant for module in MODULES for result in mutants_of(module)]


class _Mutated:
    """The protocol with one function replaced by a mutant."""

    def __init__(self, mutant: Mutant) -> None:
        changed: Mapping[Name, FunctionType] = {
            (mutant.module, mutant.function): getattr(load(mutant), mutant.function)
        }
        self._wide = steps(changed, WIDE_NUMBERS)
        self._narrow = steps(changed, {})

    def rules(self, trace: ProtocolTrace) -> Rules:
        """Return the mutated rules for a trace's cluster."""
        return Rules(trace.cluster, self._narrow if trace.cluster.rank_tids else self._wide)

    def judged_wrong(self, legal: Sequence[ProtocolTrace], illegal: Sequence[ProtocolTrace]) -> list[ProtocolTrace]:
        """Return a few legal traces that the mutant rejects, or else one illegal trace that it accepts."""
        found = list(islice((trace for trace in legal if follow(self.rules(trace), trace) is not None), LOOKED_AT))
        return found or list(islice((trace for trace in illegal if follow(self.rules(trace), trace) is None), 1))

    def broken(self, trace: ProtocolTrace) -> set[str]:
        """Return the invariants that the mutant violates along a trace."""
        rules = self.rules(trace)
        found = set[str]()
        now: State | None = rules.initial
        for event in trace.events:
            index: Index = tuple(i for i in event.index or () if i is not None)
            now = rules.take(now, event.action or "", index) if now else None
            if now is None:
                break
            found |= {name_in_words(holds) for holds in rules.model.invariants if not holds(rules.setup, now)}
        return found


def strength(
    legal: Sequence[ProtocolTrace], illegal: Sequence[ProtocolTrace], chosen: Sequence[Mutant]
) -> MutationScore:
    """Check the traces with each mutant. It is killed if it rejects a legal trace or accepts an illegal one."""

    def check(mutant: Mutant) -> set[str] | None:
        mutated = _Mutated(mutant)
        try:
            with limited(CPU_SECONDS):
                wrong = mutated.judged_wrong(legal, illegal)
                return {name for trace in wrong for name in mutated.broken(trace)} if wrong else None
        except (TimeLimitExceeded, MemoryError):
            raise
        except Exception:  # noqa: BLE001 - a mutant that raises is killed
            return set()

    return score(chosen, check)
