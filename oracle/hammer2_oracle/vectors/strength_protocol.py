"""The mutation score of protocol traces.

The score, called *strength* in the code, estimates how well these test vectors would detect a faulty implementation of
the protocol's rules. Both kinds of traces are needed: a guard that is too strict rejects a legal trace, but one that is
too weak shows only by accepting an illegal one.
"""

import ast
import inspect
from collections.abc import Mapping, Sequence
from itertools import islice
from types import FunctionType
from typing import Final

from hammer2_models.replication.protocol.state import State
from hammer2_models.transition_system import name_in_words
from hammer2_oracle.protocol.branches import Branches
from hammer2_oracle.protocol.following import MODULES, WIDE_NUMBERS, Index, Rules, follow, steps
from hammer2_oracle.protocol.record import ProtocolTrace
from hammer2_proofs.common.rebinding import Name
from hammer2_proofs.engines.mutation.driver import measure
from hammer2_proofs.engines.mutation.mutants import Mutant, load, mutate
from hammer2_proofs.engines.mutation.score import Judgement, MutationScore, Outcome
from hammer2_proofs.replication.protocol.folding import shape

NO_RULES: Final = (
    *("fault_possible", "few_epochs", "epochs_in_use", "after_fault"),
    *("no_quorum_is_connected", "_with_outage_noted"),
)
"""Functions that only count toward a bound, or record history for a witness."""
LOOKED_AT: Final = 3
"""The number of killing traces for which the violated invariants are determined."""


def mutants(traces: Sequence[ProtocolTrace]) -> list[Mutant]:
    """Return the mutants of the actions of these traces' clusters that differ with every mechanism enabled."""
    used = [
        function
        for function in Branches(trace.cluster for trace in traces).functions()
        if function.__name__ not in NO_RULES
    ]
    seen = {shape(inspect.getsource(function)) for function in used}
    found = []
    for module in MODULES:
        for mutant in mutate(module):
            if getattr(module, mutant.function, None) not in used:
                continue
            definitions = {getattr(node, "name", ""): node for node in ast.parse(mutant.text).body}
            form = shape(ast.unparse(definitions[mutant.function]))
            if form not in seen:
                seen.add(form)
                found.append(mutant)
    return found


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
    legal: Sequence[ProtocolTrace], illegal: Sequence[ProtocolTrace], chosen: Sequence[Mutant], processes: int = 1
) -> MutationScore:
    """Check the traces with each mutant. It is killed if it rejects a legal trace or accepts an illegal one."""

    def judge(mutant: Mutant) -> Judgement:
        mutated = _Mutated(mutant)
        try:
            wrong = mutated.judged_wrong(legal, illegal)
            violated = {name for trace in wrong for name in mutated.broken(trace)}
        except MemoryError:
            raise
        except Exception:  # noqa: BLE001 - a mutant that raises is killed
            return Judgement(Outcome.KILLED)
        return Judgement(Outcome.KILLED if wrong else Outcome.SURVIVED, tuple(violated))

    return measure(chosen, judge, processes)
