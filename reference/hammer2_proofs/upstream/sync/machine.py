"""A Hypothesis state machine that checks the three patches and the property table on large random cases.

A *case* is one input of upstream's resynchronization thread. The patches are applied in three *steps*, none of which
may break a property that held before. The *property table* says that a property fails upstream only if a finding names
it, and that none fails with all repairs.
"""

from random import Random
from typing import ClassVar

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from hammer2_models.upstream.sync.runs import Case
from hammer2_proofs.support.machines import Simplifications
from hammer2_proofs.upstream.sync.advice import problems_with
from hammer2_proofs.upstream.sync.random_cases import random_cluster, with_disturbance, with_storage

SEEDS = st.integers(0, 2**32)
SMALL_SEEDS = 20
"""Shrinking tries so many other seeds, which may need fewer disturbances."""


class SyncMachine(RuleBasedStateMachine):
    """A cluster with faults meets one disturbance after another, and after each the thread runs with every step."""

    rules_per_run = 8
    simplifications: ClassVar[Simplifications] = {"seed": lambda seed: range(min(seed, SMALL_SEEDS))}

    def __init__(self) -> None:
        super().__init__()
        self.drawn: list[Case] = []
        """The cases that the seeds have given."""

    @initialize(seed=SEEDS)
    def start(self, seed: int) -> None:
        """Draw a cluster."""
        random = Random(seed)  # noqa: S311 - not a secret
        self._check(with_storage(random_cluster(random), random))

    @rule(seed=SEEDS)
    def disturb(self, seed: int) -> None:
        """Add a disturbance."""
        self._check(with_disturbance(self.case, Random(seed)))  # noqa: S311 - not a secret

    def _check(self, case: Case) -> None:
        self.case = case
        self.drawn.append(case)
        if problems := [*problems_with(case)]:
            raise AssertionError(f"{'; '.join(problems)}: {case}")
