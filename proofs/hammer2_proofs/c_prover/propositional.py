"""Decide a query about counts and tids in propositional logic, which is much faster than arithmetic.

Sums and choices of numbers are expanded into their alternatives. Each comparison that remains, such as that of two
tids, becomes an input of a circuit, with the laws of a total order. A proof for the circuit is a proof of the query. A
model may be spurious: then z3 supplies the law of arithmetic that it breaks, and the search goes on.

The number of masters is the one input that ports compute with. It has few values, so each term over it is tabulated,
and a comparison of such terms is reduced to comparisons of the input with constants.
"""

import operator
import time
from collections.abc import Sequence
from functools import partial
from itertools import pairwise, permutations, product
from typing import Any, Final, TypeAlias

import numpy as np
import z3

from hammer2_proofs.c_prover.circuit import FALSE, PATTERNS, TRUE, Circuit, Literal, OutOfTime
from hammer2_proofs.smt.obligations import ASK, INTERRUPTED, Found
from hammer2_proofs.smt.values import Truth, concrete_truth, conjunction

Table: TypeAlias = tuple[int, ...]
"""The value of a term for each value of the byte."""
Atom: TypeAlias = int | Table | str
"""A constant, a function of the byte, or the name of a term that is not expanded."""
Alternatives: TypeAlias = dict[Atom, Literal]

MOST_ALTERNATIVES: Final = 64
MOST_ORDERED: Final = 32
"""A larger group of terms gets no laws, because their number is cubic."""
MOST_LEMMAS: Final = 60
"""After this many spurious models, the original query goes to z3."""
NUMERALS: Final = {z3.Z3_OP_ADD: operator.add, z3.Z3_OP_SUB: operator.sub, z3.Z3_OP_MUL: operator.mul}
BYTE_VALUES: Final = tuple(range(256))
BYTE: Final = "byte"
MOST_THRESHOLDS: Final = 4
"""A comparison of tables that changes its truth more often becomes an input of its own."""


def _table(atom: int | Table) -> Table:
    return (atom,) * len(BYTE_VALUES) if isinstance(atom, int) else atom


def _divides(term: z3.ArithRef, kind: int) -> bool:
    """Test for a division by a positive constant, which z3 rounds down as Python does."""
    return bool(kind == z3.Z3_OP_IDIV and z3.is_int_value(term.arg(1)) and term.arg(1).as_long() > 0)


class Abstraction:
    """Decides queries under the same hypotheses. They share the circuit and its lemmas."""

    def __init__(self, hypotheses: Sequence[Truth], byte: z3.ArithRef | None = None) -> None:
        """``byte`` is a variable that the hypotheses keep between 0 and 255."""
        self._circuit = Circuit()
        self._done: dict[int, tuple[z3.ExprRef, Any]] = {}
        self._terms: dict[Atom, z3.ArithRef] = {}
        self._compared_tables: dict[tuple[Atom, Atom], Literal | None] = {}
        if byte is not None:
            self._terms[BYTE] = self._terms[BYTE_VALUES] = byte
            self._done[byte.get_id()] = byte, {BYTE_VALUES: TRUE}
        self._below: dict[tuple[Atom, Atom], Literal] = {}
        self._meanings: dict[Literal, z3.BoolRef] = {}
        """The condition that each input of the circuit stands for."""
        self._ordered: list[set[Atom]] = []
        self._arithmetic = z3.SimpleSolver()
        self._arithmetic.set("ctrl_c", False)
        self._arithmetic.set("core.minimize", True)
        self._arithmetic.add(*hypotheses)
        self._circuit.assume(self._literal(conjunction(*hypotheses)))

    def ask(self, conditions: Sequence[Truth], timeout: float) -> Found:
        """Decide whether the conditions are satisfiable. A model is one of the original conditions."""
        circuit, query = self._circuit, self._literal(conjunction(*conditions))
        circuit.deadline = time.monotonic() + timeout
        self._add_laws()
        patterns = self._patterns()
        try:
            for _ in range(MOST_LEMMAS):
                model = circuit.model(query, patterns)
                if model is None:
                    circuit.assume(-query)
                    return None
                guess = {
                    it if it in model else -it: x if it in model else z3.Not(x) for it, x in self._meanings.items()
                }
                self._arithmetic.set("timeout", int(self._left() * 1000))
                answer = self._arithmetic.check(*guess.values())
                if answer != z3.unsat:
                    evaluate = answer == z3.sat and partial(self._arithmetic.model().eval, model_completion=True)
                    if evaluate and concrete_truth(conjunction(*conditions), evaluate):
                        return evaluate
                    break
                core = {it.get_id() for it in self._arithmetic.unsat_core()}
                circuit.law(FALSE, *(-it for it, x in guess.items() if x.get_id() in core))
            return ASK["z3"](conditions, self._left())
        except OutOfTime:
            return f"no answer within {timeout:g} s"

    def _left(self) -> float:
        left = self._circuit.deadline - time.monotonic()
        if left < 0.001 or INTERRUPTED.is_set():
            raise OutOfTime
        return left

    # ------------------------------------------------------------ translation

    def _literal(self, condition: Truth) -> Literal:
        if isinstance(condition, bool):
            return TRUE if condition else FALSE
        ahead: list[tuple[z3.ExprRef, list[z3.ExprRef] | None]] = [(condition, None)]
        while ahead:
            term, children = ahead.pop()
            if children is not None:
                translate = self._number if isinstance(term, z3.ArithRef) else self._truth
                parts = [self._done[it.get_id()][1] for it in children]
                self._done[term.get_id()] = term, translate(term, term.decl().kind(), parts)
            elif term.get_id() not in self._done:
                children = term.children()
                ahead += [(term, children), *((it, None) for it in children)]
        return int(self._done[condition.get_id()][1])

    def _input(self, meaning: z3.BoolRef) -> Literal:
        literal = self._circuit.input()
        self._meanings[literal] = meaning
        return literal

    def _truth(self, term: z3.BoolRef, kind: int, parts: list[Any]) -> Literal:
        circuit = self._circuit
        match kind, parts:
            case z3.Z3_OP_TRUE | z3.Z3_OP_AND, _:
                return circuit.all(*parts)
            case z3.Z3_OP_FALSE | z3.Z3_OP_OR, _:
                return circuit.any(*parts)
            case z3.Z3_OP_NOT, [int(x)]:
                return -x
            case z3.Z3_OP_ITE, _:
                return circuit.choose(*parts)
            case z3.Z3_OP_EQ | z3.Z3_OP_DISTINCT, [x, y]:
                same = circuit.choose(x, y, -y) if isinstance(x, int) else self._compared(x, y, equal=True)
                return same if kind == z3.Z3_OP_EQ else -same
            case z3.Z3_OP_LT | z3.Z3_OP_GT | z3.Z3_OP_GE | z3.Z3_OP_LE, [x, y]:
                below = self._compared(*((x, y) if kind in (z3.Z3_OP_LT, z3.Z3_OP_GE) else (y, x)), equal=False)
                return below if kind in (z3.Z3_OP_LT, z3.Z3_OP_GT) else -below
        return self._input(term)

    def _number(self, term: z3.ArithRef, kind: int, parts: list[Any]) -> Alternatives:
        found: Alternatives = {}
        if kind == z3.Z3_OP_ANUM:
            found = {term.as_long(): TRUE}
        elif kind == z3.Z3_OP_ITE:
            test, x, y = parts
            found = {it: self._circuit.choose(test, x.get(it, FALSE), y.get(it, FALSE)) for it in x | y}
        elif (kind in NUMERALS or _divides(term, kind)) and not any(isinstance(it, str) for x in parts for it in x):
            found = parts[0]
            for part in parts[1:]:
                ways: dict[Atom, list[Literal]] = {}
                for (a, c), (b, d) in product(found.items(), part.items()):
                    ways.setdefault(self._computed(kind, a, b), []).append(self._circuit.all(c, d))
                found = {it: self._circuit.any(*way) for it, way in ways.items() if len(ways) <= MOST_ALTERNATIVES}
        found = {it: c for it, c in found.items() if c != FALSE}
        if 0 < len(found) <= MOST_ALTERNATIVES:
            return found
        self._terms[name := f"t{len(self._terms)}"] = term
        return {name: TRUE}

    def _computed(self, kind: int, a: Any, b: Any) -> Atom:  # noqa: ANN401 - constants or tables
        apply = NUMERALS.get(kind, operator.floordiv)
        if isinstance(a, int) and isinstance(b, int):
            return int(apply(a, b))
        table = tuple(map(apply, _table(a), _table(b)))
        if min(table) == max(table):
            return int(table[0])
        if table not in self._terms:  # z3 divides integers with /
            self._terms[table] = NUMERALS.get(kind, operator.truediv)(self._terms.get(a, a), self._terms.get(b, b))
        return table

    def _by_thresholds(self, a: int | Table, b: int | Table) -> Literal | None:
        """Express ``a < b`` by comparisons of the byte with constants, if a few are enough."""
        truths = list(map(operator.lt, _table(a), _table(b)))
        changes = [k for k in BYTE_VALUES[1:] if truths[k] != truths[k - 1]]
        if len(changes) > MOST_THRESHOLDS:
            return None
        literal = TRUE if truths[-1] else FALSE
        for k in reversed(changes):
            literal = self._circuit.choose(self._less(BYTE, k), TRUE if truths[k - 1] else FALSE, literal)
        return literal

    def _compared(self, x: Alternatives, y: Alternatives, *, equal: bool) -> Literal:
        circuit = self._circuit

        def test(a: Atom, b: Atom) -> Literal:
            return circuit.all(-self._less(a, b), -self._less(b, a)) if equal else self._less(a, b)

        rows = (circuit.any(*(circuit.all(d, test(a, b)) for b, d in y.items())) for a in x)
        return circuit.any(*map(circuit.all, x.values(), rows))

    def _less(self, a: Atom, b: Atom) -> Literal:
        if isinstance(a, int) and isinstance(b, int):
            return TRUE if a < b else FALSE
        if not isinstance(a, str) and not isinstance(b, str):
            if (a, b) not in self._compared_tables:
                self._compared_tables[a, b] = self._by_thresholds(a, b)
            if (literal := self._compared_tables[a, b]) is not None:
                return literal
        if a != b and (a, b) not in self._below:
            self._below[a, b] = self._input(self._terms.get(a, a) < self._terms.get(b, b))
        return self._below.get((a, b), FALSE)

    # ------------------------------------------------------------ the order

    def _groups(self) -> list[set[Atom]]:
        """Group the terms that are compared with each other, each group with its constants."""
        groups: list[set[Atom]] = []
        for pair in self._below:
            touched = [it for it in groups if any(not isinstance(x, int) and x in it for x in pair)]
            groups = [it for it in groups if it not in touched] + [set(pair).union(*touched)]
        return groups

    def _add_laws(self) -> None:
        """State that the comparisons belong to a total order, with no integer between k and k + 1."""
        less, law = self._less, self._circuit.law
        for group in self._groups():
            if group not in self._ordered and len(group) <= MOST_ORDERED:
                self._ordered.append(group)
                atoms = sorted(group, key=str)
                for a, b in permutations(atoms, 2):
                    law(-less(a, b), -less(b, a))
                    if isinstance(a, int) and a + 1 in group:
                        law(-less(a, b), -less(b, a + 1))
                for a, b, c in permutations(atoms, 3):
                    law(-less(a, c), less(a, b), less(b, c))

    def _patterns(self) -> dict[Literal, int]:
        """Draw sample inputs. Each sample has favourite values, so that many slots agree in some of them."""
        random = np.random.default_rng(0)
        bias = random.random(PATTERNS) ** 0.3
        samples = {
            it: random.random(PATTERNS) < bias ** random.choice([0.5, 8], PATTERNS, p=[0.8, 0.2])
            for it in self._meanings
        }
        ranks: dict[Atom, Any] = {}
        for group in self._groups():
            constants = sorted(it for it in group if isinstance(it, int)) or [0]
            line = [it for a, b in pairwise([*constants, constants[-1] + 1]) for it in range(a, min(a + 4, b))]
            favourite = np.random.default_rng(len(line)).integers(len(line), size=PATTERNS)
            for it in sorted(group, key=str):
                drawn = np.where(random.random(PATTERNS) < bias, favourite, random.integers(len(line), size=PATTERNS))
                ranks[it] = np.full(PATTERNS, line.index(it)) if isinstance(it, int) else drawn
            samples |= {it: ranks[a] < ranks[b] for (a, b), it in self._below.items() if a in group and b in group}
        return {it: int.from_bytes(np.packbits(bits).tobytes()) for it, bits in samples.items()}
