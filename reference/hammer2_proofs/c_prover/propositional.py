"""Decide a query about counts and tids in propositional logic, which is much faster than arithmetic.

Sums and choices of numbers are expanded into their alternatives. Each comparison that remains, such as that of two
tids, becomes an input of a circuit, with the laws of a total order. A proof for the circuit is a proof of the query. A
model may be spurious: then z3 supplies the law of arithmetic that it breaks, and the search goes on.

The number of masters is the one input that ports compute with. It has few values, so each term over it is tabulated,
and a comparison of such terms is reduced to comparisons of the input with constants.

Correctness rests on one invariant: any values of the query's variables that meet the hypotheses give a model of the
circuit, in which each input has the truth of its meaning. So every law must follow from arithmetic and the hypotheses.
A missing law, a term that is not expanded or a poor sample only costs time, because each model is checked against the
original query before it is returned.
"""

import operator
import time
from collections.abc import Callable, Sequence
from functools import partial
from itertools import pairwise, permutations, product
from typing import Any, Final

import numpy as np
import z3

from hammer2_proofs.c_prover.circuit import FALSE, PATTERNS, TRUE, Circuit, Literal, OutOfTime
from hammer2_proofs.smt.obligations import ASK, INTERRUPTED, Found
from hammer2_proofs.smt.values import Truth, concrete_truth, conjunction

type Table = tuple[int, ...]
"""The value of a term for each value of the byte."""
type Atom = int | Table | str
"""A constant, a function of the byte, or the name of a term that is not expanded."""
type Alternatives = dict[Atom, Literal]
"""A number, as the condition under which it equals each atom. Exactly one of the conditions is true."""

MAX_ALTERNATIVES: Final = 64
MAX_ORDERED: Final = 32
"""A larger group of terms gets no laws, because their number is cubic."""
MAX_LEMMAS: Final = 60
"""After this many spurious models, the original query goes to z3."""
NUMERALS: Final = {z3.Z3_OP_ADD: operator.add, z3.Z3_OP_SUB: operator.sub, z3.Z3_OP_MUL: operator.mul}
BYTE_VALUES: Final = tuple(range(256))
BYTE: Final = "byte"
MAX_THRESHOLDS: Final = 4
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
        self._translations: dict[int, tuple[z3.ExprRef, Any]] = {}
        """The translation of each term, by its id. The term is kept so that z3 does not reuse the id."""
        self._terms: dict[Atom, z3.ArithRef] = {}
        """The term that each table or name stands for."""
        self._compared_tables: dict[tuple[Atom, Atom], Literal | None] = {}
        if byte is not None:
            self._terms[BYTE] = self._terms[BYTE_VALUES] = byte
            self._translations[byte.get_id()] = byte, {BYTE_VALUES: TRUE}
        self._below: dict[tuple[Atom, Atom], Literal] = {}
        """The input for each comparison of two atoms with ``<``."""
        self._meanings: dict[Literal, z3.BoolRef] = {}
        """The condition that each input of the circuit stands for."""
        self._ordered: list[set[Atom]] = []
        """The groups that already have the laws of an order."""
        self._arithmetic = z3.SimpleSolver()
        self._arithmetic.set("ctrl_c", False)
        self._arithmetic.set("core.minimize", True)
        self._arithmetic.add(*hypotheses)
        self._circuit.assume(self._literal(conjunction(*hypotheses)))

    def ask(self, conditions: Sequence[Truth], timeout: float) -> Found:
        """Decide within ``timeout`` seconds whether the conditions can all be true.

        Return None if they cannot, a function that evaluates terms in a model if they can, or the reason for giving up.
        """
        circuit = self._circuit
        query = self._literal(conjunction(*conditions))
        circuit.deadline = time.monotonic() + timeout
        self._add_laws()
        patterns = self._patterns()
        try:
            for _ in range(MAX_LEMMAS):
                model = circuit.model(query, patterns)
                if model is None:
                    circuit.assume(-query)  # a lemma for later queries
                    return None
                guess = self._meaning_of(model)
                self._arithmetic.set("timeout", int(self._seconds_left() * 1000))
                answer = self._arithmetic.check(*guess.values())
                if answer == z3.unsat:
                    self._rule_out(guess)
                    continue
                if answer == z3.sat:
                    evaluate = partial(self._arithmetic.model().eval, model_completion=True)
                    if concrete_truth(conjunction(*conditions), evaluate):
                        return evaluate
                break
            return ASK["z3"](conditions, self._seconds_left())
        except OutOfTime:
            return f"no answer within {timeout:g} s"

    def _meaning_of(self, model: set[Literal]) -> dict[Literal, z3.BoolRef]:
        """Translate the inputs of a model of the circuit back to conditions of arithmetic."""
        guess = {}
        for literal, condition in self._meanings.items():
            if literal in model:
                guess[literal] = condition
            else:
                guess[-literal] = z3.Not(condition)
        return guess

    def _rule_out(self, guess: dict[Literal, z3.BoolRef]) -> None:
        """Add the law that the conditions which z3 has just found contradictory are not all true."""
        core = {condition.get_id() for condition in self._arithmetic.unsat_core()}
        self._circuit.law(FALSE, *(-literal for literal, condition in guess.items() if condition.get_id() in core))

    def _seconds_left(self) -> float:
        left = self._circuit.deadline - time.monotonic()
        if left < 0.001 or INTERRUPTED.is_set():
            raise OutOfTime
        return left

    # ------------------------------------------------------------ translation

    def _literal(self, condition: Truth) -> Literal:
        """Translate a condition, operands first. Terms are nested too deeply for recursion."""
        if isinstance(condition, bool):
            return TRUE if condition else FALSE
        stack: list[tuple[z3.ExprRef, list[z3.ExprRef] | None]] = [(condition, None)]
        while stack:
            term, children = stack.pop()
            if children is not None:
                translate = self._number if isinstance(term, z3.ArithRef) else self._truth
                parts = [self._translations[child.get_id()][1] for child in children]
                self._translations[term.get_id()] = term, translate(term, term.decl().kind(), parts)
            elif term.get_id() not in self._translations:
                children = term.children()
                stack += [(term, children), *((child, None) for child in children)]
        return int(self._translations[condition.get_id()][1])

    def _input(self, meaning: z3.BoolRef) -> Literal:
        literal = self._circuit.input()
        self._meanings[literal] = meaning
        return literal

    def _truth(self, term: z3.BoolRef, kind: int, parts: list[Any]) -> Literal:
        """Translate a condition whose operands are translated. An unknown operator becomes an input."""
        circuit = self._circuit
        match kind, parts:
            case z3.Z3_OP_TRUE | z3.Z3_OP_AND, _:
                return circuit.all(*parts)
            case z3.Z3_OP_FALSE | z3.Z3_OP_OR, _:
                return circuit.any(*parts)
            case z3.Z3_OP_NOT, [int(operand)]:
                return -operand
            case z3.Z3_OP_ITE, _:
                return circuit.choose(*parts)
            case z3.Z3_OP_EQ, [left, right]:
                return self._same(left, right)
            case z3.Z3_OP_DISTINCT, [left, right]:
                return -self._same(left, right)
            case z3.Z3_OP_LT, [left, right]:
                return self._compared(left, right, self._less)
            case z3.Z3_OP_GT, [left, right]:
                return self._compared(right, left, self._less)
            case z3.Z3_OP_GE, [left, right]:
                return -self._compared(left, right, self._less)
            case z3.Z3_OP_LE, [left, right]:
                return -self._compared(right, left, self._less)
        return self._input(term)

    def _same(self, left: Any, right: Any) -> Literal:  # noqa: ANN401 - two conditions, or two numbers
        if isinstance(left, int):
            return self._circuit.choose(left, right, -right)
        return self._compared(left, right, self._equal)

    def _number(self, term: z3.ArithRef, kind: int, parts: list[Any]) -> Alternatives:
        """Expand a number whose operands are translated. If that fails, the term becomes an atom with a new name."""
        found: Alternatives = {}
        if kind == z3.Z3_OP_ANUM:
            found = {term.as_long(): TRUE}
        elif kind == z3.Z3_OP_ITE:
            test, if_true, if_false = parts
            for atom in if_true | if_false:
                found[atom] = self._circuit.choose(test, if_true.get(atom, FALSE), if_false.get(atom, FALSE))
        elif kind in NUMERALS or _divides(term, kind):
            found = self._combined(kind, parts)
        possible = {atom: condition for atom, condition in found.items() if condition != FALSE}
        if 0 < len(possible) <= MAX_ALTERNATIVES:
            return possible
        name = f"t{len(self._terms)}"
        self._terms[name] = term
        return {name: TRUE}

    def _combined(self, kind: int, operands: list[Alternatives]) -> Alternatives:
        """Apply an operator to every choice of alternatives. Return none if one is a name, or there are too many."""
        if any(isinstance(atom, str) for operand in operands for atom in operand):
            return {}
        result = operands[0]
        for operand in operands[1:]:
            ways: dict[Atom, list[Literal]] = {}
            for (left, if_left), (right, if_right) in product(result.items(), operand.items()):
                ways.setdefault(self._computed(kind, left, right), []).append(self._circuit.all(if_left, if_right))
            if len(ways) > MAX_ALTERNATIVES:
                return {}
            result = {atom: self._circuit.any(*conditions) for atom, conditions in ways.items()}
        return result

    def _computed(self, kind: int, left: Any, right: Any) -> Atom:  # noqa: ANN401 - constants or tables
        apply = NUMERALS.get(kind, operator.floordiv)
        if isinstance(left, int) and isinstance(right, int):
            return int(apply(left, right))
        table = tuple(map(apply, _table(left), _table(right), strict=True))
        if min(table) == max(table):
            return int(table[0])
        if table not in self._terms:
            apply_in_z3 = NUMERALS.get(kind, operator.truediv)  # z3 divides integers with /
            self._terms[table] = apply_in_z3(self._terms.get(left, left), self._terms.get(right, right))
        return table

    def _by_thresholds(self, left: int | Table, right: int | Table) -> Literal | None:
        """Express ``left < right`` by comparisons of the byte with constants, if a few are enough."""
        truths = [TRUE if is_less else FALSE for is_less in map(operator.lt, _table(left), _table(right), strict=True)]
        thresholds = [value for value in BYTE_VALUES[1:] if truths[value] != truths[value - 1]]
        if len(thresholds) > MAX_THRESHOLDS:
            return None
        literal = truths[-1]
        for threshold in reversed(thresholds):
            literal = self._circuit.choose(self._less(BYTE, threshold), truths[threshold - 1], literal)
        return literal

    def _compared(self, left: Alternatives, right: Alternatives, test: Callable[[Atom, Atom], Literal]) -> Literal:
        """Return the condition that the atoms which two numbers equal pass a test."""
        circuit = self._circuit
        ways = []
        for atom, if_atom in left.items():
            passes = circuit.any(*(circuit.all(if_other, test(atom, other)) for other, if_other in right.items()))
            ways.append(circuit.all(if_atom, passes))
        return circuit.any(*ways)

    def _equal(self, left: Atom, right: Atom) -> Literal:
        return self._circuit.all(-self._less(left, right), -self._less(right, left))

    def _less(self, left: Atom, right: Atom) -> Literal:
        """Compare two atoms: at once, by the thresholds of the byte, or else with an input of their own."""
        if left == right:
            return FALSE
        if isinstance(left, int) and isinstance(right, int):
            return TRUE if left < right else FALSE
        if not isinstance(left, str) and not isinstance(right, str):
            if (left, right) not in self._compared_tables:
                self._compared_tables[left, right] = self._by_thresholds(left, right)
            if (literal := self._compared_tables[left, right]) is not None:
                return literal
        if (left, right) not in self._below:
            self._below[left, right] = self._input(self._terms.get(left, left) < self._terms.get(right, right))
        return self._below[left, right]

    # ------------------------------------------------------------ the order

    def _groups(self) -> list[set[Atom]]:
        """Group the terms that are compared with each other. A constant joins no groups, and may be in several."""
        groups: list[set[Atom]] = []
        for pair in self._below:
            terms = [atom for atom in pair if not isinstance(atom, int)]
            touched = [group for group in groups if not group.isdisjoint(terms)]
            groups = [group for group in groups if group not in touched]
            groups.append(set(pair).union(*touched))
        return groups

    def _add_laws(self) -> None:
        """State that the comparisons belong to a total order of integers. Each law is a disjunction."""
        less = self._less
        law = self._circuit.law
        for group in self._groups():
            if group in self._ordered or len(group) > MAX_ORDERED:
                continue
            self._ordered.append(group)
            atoms = sorted(group, key=str)
            for a, b in permutations(atoms, 2):
                law(-less(a, b), -less(b, a))  # a < b excludes b < a
                if isinstance(a, int) and a + 1 in group:
                    law(-less(a, b), -less(b, a + 1))  # no b lies between a and a + 1
            for a, b, c in permutations(atoms, 3):
                law(-less(a, c), less(a, b), less(b, c))  # if a < c, any b is above a or below c

    def _patterns(self) -> dict[Literal, int]:
        """Draw sample inputs, one in each bit, from which the circuit guesses which gates are equivalent.

        With independent values, a quorum would hardly ever agree. So each sample has a favourite value for each group,
        and a bias towards it.
        """
        rng = np.random.default_rng(0)
        bias = rng.random(PATTERNS) ** 0.3
        samples = {
            literal: rng.random(PATTERNS) < bias ** rng.choice([0.5, 8], PATTERNS, p=[0.8, 0.2])
            for literal in self._meanings
        }
        for group in self._groups():
            values = _sample_values(group)
            favourite = np.random.default_rng(len(values)).integers(len(values), size=PATTERNS)
            ranks = {}
            for atom in sorted(group, key=str):
                takes_favourite = rng.random(PATTERNS) < bias
                drawn = np.where(takes_favourite, favourite, rng.integers(len(values), size=PATTERNS))
                ranks[atom] = np.full(PATTERNS, values.index(atom)) if isinstance(atom, int) else drawn
            for (left, right), literal in self._below.items():
                if left in group and right in group:
                    samples[literal] = ranks[left] < ranks[right]
        return {literal: int.from_bytes(np.packbits(bits).tobytes()) for literal, bits in samples.items()}


def _sample_values(group: set[Atom]) -> list[int]:
    """List a group's constants in order, with up to three numbers from each gap between them."""
    constants = sorted(atom for atom in group if isinstance(atom, int)) or [0]
    values: list[int] = []
    for constant, following in pairwise(constants):
        values += range(constant, min(constant + 4, following))
    return [*values, constants[-1]]
