"""Conditions, as shared and-gates. A condition is a number, and its negative is its negation."""

import time
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import lru_cache
from typing import Final

import z3

from hammer2_proofs.smt.obligations import Z3Options, search

type Condition = int
TRUE: Final[Condition] = 1
FALSE: Final[Condition] = -1
SIMPLIFYING_SECONDS: Final = 20
WISH_SECONDS: Final = 1
FEW_CASES: Final = 8
"""So few are usually left because none can hold, which the older solver shows sooner."""
EXACT: Final[Z3Options] = (("relevancy", 0),)
EXCLUDING: Final[Z3Options] = (*EXACT, ("arith.solver", 2), ("arith.ignore_int", True))
"""The older solver for arithmetic excludes cases sooner. It must not search for integers, which may never end."""

_nodes: Final[list[frozenset[Condition] | z3.BoolRef]] = [frozenset(), frozenset()]
_numbers: Final[dict[object, Condition]] = {frozenset(): TRUE}
_inputs: Final[dict[Condition, tuple[Condition, ...]]] = {TRUE: ()}
"""The conditions from which each gate was first made. z3 learns more from these than from their parts."""
_terms: Final[dict[Condition, z3.BoolRef]] = {TRUE: z3.BoolVal(True)}


class Undecided(Exception):
    """The proof has no answer."""


class GaveUp(Undecided):
    """z3 has not answered a query."""


@contextmanager
def scope() -> Iterator[None]:
    """Afterwards, forget the conditions that this block has made. No value may keep one."""
    nodes, sizes = len(_nodes), [(table, len(table)) for table in (_numbers, _inputs, _terms)]
    try:
        yield
    finally:
        both.cache_clear()
        del _nodes[nodes:]
        for table, size in sizes:
            while len(table) > size:
                table.popitem()


def _number(key: object, node: frozenset[Condition] | z3.BoolRef) -> Condition:
    number = _numbers.setdefault(key, len(_nodes))
    if number == len(_nodes):
        _nodes.append(node)
    return number


def atom(formula: z3.BoolRef) -> Condition:
    """Return the condition of a Boolean variable, or of a comparison of numbers."""
    return _number(formula.get_id(), formula)


def parts(condition: Condition) -> frozenset[Condition]:
    """Return the conditions of which this one is the conjunction."""
    node = _nodes[condition] if condition > 0 else None
    return node if isinstance(node, frozenset) else frozenset((condition,))


@lru_cache(maxsize=1 << 18)
def both(*conditions: Condition) -> Condition:
    """Return the conjunction."""
    inputs: frozenset[Condition] = frozenset().union(*map(parts, conditions))
    for each in inputs:
        if each < 0 and (-each in inputs or (isinstance(node := _nodes[-each], frozenset) and node <= inputs)):
            return FALSE
    if len(inputs) == 1:
        return next(iter(inputs))
    number = _number(inputs, inputs)
    _inputs.setdefault(number, tuple(sorted({*conditions} - {TRUE})))
    return number


def either(*conditions: Condition) -> Condition:
    """Return the disjunction."""
    return -both(*[-each for each in conditions])


def implies(condition: Condition, consequence: Condition) -> Condition:
    """Return the implication."""
    return -both(condition, -consequence)


def select(condition: Condition, if_true: Condition, if_false: Condition) -> Condition:
    """Return ``if_true if condition else if_false``."""
    return if_true if if_true == if_false else either(both(condition, if_true), both(-condition, if_false))


def same(one: Condition, other: Condition) -> Condition:
    """Return the equivalence."""
    return TRUE if one == other else select(one, other, -other)


def given(known: Condition, condition: Condition) -> Condition:
    """Return a condition that equals ``condition`` wherever ``known`` holds."""
    return both(*parts(condition) - parts(known))


def _missing(roots: Iterable[Condition], known: Container[Condition]) -> list[Condition]:
    """Return the nodes that some conditions need and that are not known, each after its inputs."""
    found, stack = set(), [*map(abs, roots)]
    while stack:
        number = stack.pop()
        if number not in found and number not in known:
            found.add(number)
            stack += map(abs, _inputs.get(number, ()))
    return sorted(found)


def term(condition: Condition) -> z3.BoolRef:
    """Return a condition as a term of z3. This uses the C interface, because ``z3.And`` is ten times slower."""
    if condition not in _terms:
        context = z3.main_ctx().ref()
        for number in _missing([condition], _terms):
            node = _nodes[number]
            if isinstance(node, frozenset):
                inputs = [term(each).ast for each in _inputs[number]]
                node = z3.BoolRef(z3.Z3_mk_and(context, len(inputs), (z3.Ast * len(inputs))(*inputs)))
            _terms[number] = node
        if condition < 0:
            _terms[condition] = z3.BoolRef(z3.Z3_mk_not(context, _terms[-condition].ast))
    return _terms[condition]


class Model:
    """The values of all conditions and numbers in one of z3's models."""

    def __init__(self, evaluate: Callable[[z3.ExprRef], z3.ExprRef]) -> None:
        self._evaluate = evaluate
        self._known: dict[Condition, bool] = {}

    def number(self, number: z3.ArithRef) -> int:
        """Return the value of a number."""
        return int(self._evaluate(number).as_long())

    def holds(self, condition: Condition) -> bool:
        """Return the value of a condition."""
        known = self._known
        for number in _missing([condition], known):
            node = _nodes[number]
            if isinstance(node, frozenset):
                known[number] = all(known[abs(each)] == (each > 0) for each in _inputs[number])
            else:
                known[number] = z3.is_true(self._evaluate(node))
        return known[abs(condition)] == (condition > 0)


def _solver_for(conditions: list[Condition], options: Z3Options, later: Iterable[Condition] = ()) -> z3.Solver:
    """Give z3 clauses, with a variable for each gate. On nested terms it is several times slower.

    The ``later`` conditions get their variables too, but are not asserted.
    """
    solver = z3.SimpleSolver()
    solver.set(**dict(options))
    _add_clauses(solver, conditions, _missing([*conditions, *later], ()))
    return solver


def _add_clauses(solver: z3.Solver, conditions: list[Condition], numbers: list[Condition]) -> None:
    """Assert conditions, and define the variables of these nodes."""
    clauses: list[Sequence[Condition]] = [[each] for each in conditions]
    used = {*numbers, *map(abs, conditions)}
    for gate in filter(_inputs.__contains__, numbers):
        clauses += [(-gate, each) for each in _inputs[gate]]
        clauses.append([gate, *[-each for each in _inputs[gate]]])
        used.update(map(abs, _inputs[gate]))
    names = {each: f"gate{each}" for each in used} | {-each: f"(not gate{each})" for each in used}
    lines = [f"(declare-const {names[each]} Bool)" for each in numbers]
    lines += [f"(assert (or {' '.join(map(names.__getitem__, clause))}))" for clause in clauses]
    solver.from_string("\n".join(lines))
    solver.add(*[z3.Bool(names[each]) == _nodes[each] for each in numbers if each not in _inputs])


def solve(conditions: Iterable[Condition], seconds: float, options: Z3Options = EXACT) -> Model | None:
    """Return a model of all these conditions, or None if there is none. Raises Undecided after so much CPU time."""
    conditions = [*conditions]
    found = None if FALSE in conditions else search(_solver_for(conditions, options), seconds)
    if isinstance(found, str):
        raise GaveUp(found)
    return None if found is None else Model(found)


class Inquiry:
    """Questions about the runs that meet some conditions. Each builds on what z3 has learnt from the earlier ones."""

    def __init__(self, known: list[Condition]) -> None:
        self._facts: set[Condition] = set()
        self._unasserted: list[Condition] = []
        self._defined: set[Condition] = set()
        self._solver = _solver_for([], EXCLUDING)
        self.assume(known)

    def assume(self, conditions: list[Condition]) -> None:
        """From now on, ask only about the runs that meet these conditions too."""
        self._facts.update(conditions)
        self._unasserted += conditions

    def _define(self, cases: list[Condition]) -> None:
        numbers = _missing([*self._unasserted, *cases], self._defined)
        _add_clauses(self._solver, self._unasserted, numbers)
        self._defined.update(numbers)
        self._unasserted = []

    def _excludes(self, case: Condition, seconds: float) -> bool:
        """If not, the case may still hold only for fractions."""
        if abs(case) not in self._defined:
            self._define([case])
        return search(self._solver, seconds, _literal(case)) is None

    def first_possible(self, cases: list[Condition], seconds: float) -> int | None:
        """Return the position of the first case that can hold, or None. Raises Undecided."""
        self._define(cases)
        for position, case in enumerate(cases):
            if -case in self._facts:  # most parts of a state are the same before and after a step
                continue
            if not self._excludes(case, seconds) and solve([*sorted(self._facts), case], seconds):
                return position
            self._solver.add(_literal(-case))
            self._facts.add(-case)
        return None

    def models_for(self, cases: list[Condition], seconds: float) -> Iterator[Model]:
        """Yield models, until each case that can hold has held in one, or z3 gives up."""
        if not cases or (len(cases) <= FEW_CASES and self._excludes(either(*cases), seconds)):
            return
        exact = _solver_for(sorted(self._facts), EXACT, cases)
        while cases:
            exact.add(z3.Or(*map(_literal, cases)))  # it implies the earlier ones
            found = search(exact, seconds)
            if not callable(found):
                return
            yield (model := Model(found))
            cases = [case for case in cases if not model.holds(case)]


def _literal(condition: Condition) -> z3.BoolRef:
    gate = z3.Bool(f"gate{abs(condition)}")
    return gate if condition > 0 else z3.Not(gate)


def plainest(model: Model, conditions: Iterable[Condition], wishes: Sequence[Condition]) -> Model:
    """Improve a model, so that it meets each wish which the earlier ones allow. Try all at once, and else each half."""
    solver = _solver_for([*conditions], EXACT)
    waiting, deadline = [[*map(term, wishes)]], time.process_time() + SIMPLIFYING_SECONDS
    while waiting and time.process_time() < deadline:
        tried = waiting.pop()
        if callable(found := search(solver, WISH_SECONDS, *tried)):
            model = Model(found)
            solver.add(*tried)
        elif half := len(tried) // 2:
            waiting += [tried[half:], tried[:half]]
    return model
