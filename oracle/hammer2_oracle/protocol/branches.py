"""Branch coverage of the protocol's actions, with every mechanism enabled.

``folded`` removes the tests of the switches, so code that runs only without a mechanism is not counted. Each remaining
condition reports its value through ``HOOK``. The *narrow* actions use the model's small tids, for clusters that
renumber them by rank. The *wide* ones use 32-bit epochs and sequence numbers.
"""

import inspect
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from inspect import isfunction
from types import FunctionType
from typing import Any, Final

from hammer2_models.replication.protocol.state import State
from hammer2_oracle.protocol.following import MODULES, WIDE_NUMBERS, Index, Rules, Step, steps
from hammer2_oracle.protocol.record import Cluster
from hammer2_oracle.records.branch_coverage import HOOK, Branch, Conditions
from hammer2_proofs.common.breadth_first import breadth_first
from hammer2_proofs.replication.protocol.folding import called, folded


class Branches:
    """The actions of some clusters, instrumented to record their branches."""

    def __init__(self, clusters: Iterable[Cluster]) -> None:
        self.conditions: Final = Conditions()
        self._steps: Final[list[Any]] = [action.step for cluster in clusters for action in cluster.model.actions]
        self._watched: Final = {
            (function.__module__, function.__name__): self.conditions.watched(
                function, folded(inspect.getsource(function))
            )
            for function in self.functions()
        }

    def functions(self) -> list[FunctionType]:
        """Return the functions that the actions call, directly or not, in source order."""
        modules = [module.__name__ for module in MODULES]

        def callees(function: FunctionType) -> Iterator[FunctionType]:
            named = map(function.__globals__.get, called(folded(inspect.getsource(function))))
            return (callee for callee in named if isfunction(callee) and callee.__module__ in modules)

        actions = (step for step in self._steps if step.__module__ in modules)
        used = breadth_first(actions, callees, key=id)
        return sorted(used, key=lambda function: (modules.index(function.__module__), function.__code__.co_firstlineno))

    @cached_property
    def _narrow(self) -> Mapping[Step, Step]:
        return steps(self._watched, {HOOK: self.conditions.note})

    @cached_property
    def _wide(self) -> Mapping[Step, Step]:
        return steps(self._watched, {HOOK: self.conditions.note, **WIDE_NUMBERS})

    def rules(self, cluster: Cluster) -> Rules:
        """Return the instrumented rules for a cluster."""
        return Rules(cluster, self._narrow if cluster.rank_tids else self._wide)

    def of(self, rules: Rules, before: State, action: str, index: Index) -> frozenset[Branch]:
        """Return the branches that one action takes."""
        self.conditions.taken.clear()
        rules.steps[action](rules.setup, before, *index)
        return frozenset(self.conditions.taken)
