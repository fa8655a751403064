"""A circuit of AND gates on a SAT solver, in which gates that are proved equal are merged (SAT sweeping).

A port and the reference compute many of the same counts, in different words. Simulation suggests which, and the solver
proves each pair before it is merged, so the simulation affects only the speed.

A literal's *signature* holds its value on each sample, one in each bit. Only literals whose signatures agree on the
samples that meet the assumptions are candidates for a merge. When the solver tells two candidates apart, its model is
remembered, and rules out later pairs without another call.
"""

import time
from collections.abc import Iterable, Mapping, Sequence
from functools import reduce
from operator import and_
from typing import Final

from pysat.solvers import Solver

from hammer2_proofs.smt.obligations import INTERRUPTED

type Literal = int
"""The number of an input or gate, negative for its negation."""

TRUE: Final = 1
FALSE: Final = -1
PATTERNS: Final = 4096
SWEEP_CONFLICTS: Final = 2000
"""The effort spent on one pair of gates."""
SLICE_CONFLICTS: Final = 10_000
"""The effort between two looks at the clock."""


class OutOfTime(Exception):
    """The deadline has passed, or the user has interrupted."""


def _conjuncts(literals: Iterable[Literal]) -> tuple[Literal, ...]:
    found = {*literals} - {TRUE}
    return (FALSE,) if FALSE in found or any(-literal in found for literal in found) else tuple(sorted(found))


class Circuit:
    """Gates are cheap to make. The solver sees only those that a query needs."""

    def __init__(self) -> None:
        self.deadline = 0.0
        self._solver = Solver(name="cadical195", bootstrap_with=[[TRUE]])
        self._operands: list[tuple[Literal, ...]] = [(), ()]
        self._gates: dict[tuple[Literal, ...], Literal] = {}
        self._merged: dict[int, Literal] = {}
        """The literal that stands for each gate in the solver."""
        self._loaded: dict[int, None] = {}
        self._facts: list[Literal] = []
        self._signatures: dict[int, int] = {}
        self._valid_samples = 0
        self._classes: dict[int, list[Literal]] = {}
        self._history: list[int] = []
        """The value of each literal in the models that the sweep has found."""
        self._models = 0

    def input(self) -> Literal:
        """Make an input."""
        self._operands.append(())
        return len(self._operands) - 1

    def all(self, *literals: Literal) -> Literal:
        """Return the conjunction."""
        operands = _conjuncts(literals)
        if len(operands) < 2:
            return operands[0] if operands else TRUE
        if operands not in self._gates:
            self._gates[operands] = len(self._operands)
            self._operands.append(operands)
        return self._gates[operands]

    def any(self, *literals: Literal) -> Literal:
        """Return the disjunction."""
        return -self.all(*(-literal for literal in literals))

    def choose(self, test: Literal, x: Literal, y: Literal) -> Literal:
        """Return ``x if test else y``."""
        return x if x == y else self.any(self.all(test, x), self.all(-test, y))

    def law(self, *literals: Literal) -> None:
        """Assume a disjunction of inputs."""
        if TRUE not in literals:
            self._solver.add_clause(literals)

    def assume(self, literal: Literal) -> None:
        """Assume a condition from now on."""
        self._facts.append(literal)
        self._solver.add_clause([self._load(literal, sweep=False)])

    def model(self, literal: Literal, patterns: Mapping[Literal, int]) -> set[Literal] | None:
        """Return the true literals of a model, or None. ``patterns`` are samples of each input. Raise OutOfTime."""
        if self._operands[abs(literal)] and abs(literal) not in self._merged:
            self._simulate(patterns)
        goal = self._load(literal, sweep=True)
        while (answer := self._solve([goal], SLICE_CONFLICTS)) is None:
            pass
        return set(self._solver.get_model()) if answer else None

    def _solve(self, assumptions: Sequence[Literal], conflicts: int) -> bool | None:
        if time.monotonic() > self.deadline or INTERRUPTED.is_set():
            raise OutOfTime
        self._solver.conf_budget(conflicts)
        answer: bool | None = self._solver.solve_limited(assumptions)
        return answer

    def _representative(self, literal: Literal) -> Literal:
        found = self._merged.get(abs(literal), abs(literal))
        return found if literal > 0 else -found

    def _load(self, literal: Literal, *, sweep: bool) -> Literal:
        """Give the solver the gates that a literal depends on, operands first."""
        stack = [abs(literal)]
        needed = set[int]()
        while stack:
            gate = stack.pop()
            if gate not in needed and gate not in self._merged and self._operands[gate]:
                needed.add(gate)
                stack += map(abs, self._operands[gate])
        for gate in sorted(needed):
            operands = _conjuncts(map(self._representative, self._operands[gate]))
            twin = self._gates.get(operands, 0) if len(operands) > 1 else self.all(*operands)
            if len(operands) < 2 or twin in self._merged:
                self._merged[gate] = self._representative(twin)
                continue
            self._solver.append_formula(
                [[gate, *(-operand for operand in operands)], *([-gate, operand] for operand in operands)]
            )
            self._gates[operands] = self._merged[gate] = gate
            self._loaded[gate] = None
            if sweep:
                self._history[gate] = reduce(and_, map(self._values_in_models, operands))
                self._merged[gate] = self._equal(gate)
        return self._representative(literal)

    def _signature(self, literal: Literal) -> int:
        return self._signatures[literal] if literal > 0 else ~self._signatures[-literal]

    def _values_in_models(self, literal: Literal) -> int:
        return self._history[literal] if literal > 0 else self._history[-literal] ^ (1 << self._models) - 1

    def _simulate(self, patterns: Mapping[Literal, int]) -> None:
        self._signatures = {TRUE: -1, **patterns}
        for gate, operands in enumerate(self._operands):
            if operands:
                self._signatures[gate] = reduce(and_, map(self._signature, operands))
        self._valid_samples = reduce(and_, map(self._signature, self._facts), (1 << PATTERNS) - 1)
        self._classes = {}
        self._history = [0] * len(self._operands)
        self._models = 0
        for known in (TRUE, *patterns, *(gate for gate in self._loaded if self._merged[gate] == gate)):
            self._enter(known)

    def _enter(self, literal: Literal) -> None:
        for signed in (literal, -literal):
            self._classes.setdefault(self._signature(signed) & self._valid_samples, []).append(signed)

    def _equal(self, gate: int) -> Literal:
        """Return an earlier literal that is proved equal to a gate, or else the gate."""
        for other in self._classes.get(self._signature(gate) & self._valid_samples, ()):
            if self._values_in_models(other) != self._values_in_models(gate):
                continue
            differ = self._solve([gate, -other], SWEEP_CONFLICTS)
            if differ is False:
                differ = self._solve([-gate, other], SWEEP_CONFLICTS)
            if differ is False:
                self._solver.append_formula([[gate, -other], [-gate, other]])
                return other
            if differ is None:
                break
            model = [0, *self._solver.get_model()]
            model += [0] * (len(self._history) - len(model))
            self._history = [past << 1 | (value > 0) for past, value in zip(self._history, model, strict=True)]
            self._models += 1
        self._enter(gate)
        return gate
