"""Proofs that a mutant of resolve is equivalent to the original.

Only the mutated function is compared, for 0 to 8 slots with symbolic repair switches. Its callees are unchanged, so
they are treated as uninterpreted functions. Any fact needed about them is a lemma that is proved here.

Here the *original* is the unmutated Python module, not the C code. *Pass 2* is ``choose``, which selects the focus
after ``quorum`` has counted the votes. ``Lifter.demanded`` lists the conditions under which the lifted code would
raise.
"""

import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from types import ModuleType
from typing import Final, TypeAlias, get_type_hints

import z3

from hammer2_cluster.original import resolve as original
from hammer2_proofs.engines.smt.lift import Lifter
from hammer2_proofs.engines.smt.regressions import Undecided
from hammer2_proofs.engines.smt.values import Bits, Optional, Truth, Value, concrete, conjunction, equal, negation
from hammer2_proofs.original.decision.inputs import Inputs, any_configuration, any_quorum, any_semantics
from hammer2_spec.original.decision.configuration import ABSENT, Configuration, Quorum, Slot, Verdict
from hammer2_spec.original.decision.resolve import members
from hammer2_spec.original.semantics import Semantics
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType

RESOURCES: Final = 100_000_000
"""z3's deterministic resource limit, about half a minute."""
CUT: Final[Mapping[str, tuple[str, ...]]] = {
    "quorum": ("votes_for",),
    "choose": ("outranks",),
    "resolve": ("quorum", "choose"),
}
"""The callees that are left uninterpreted. The others are small enough to be lifted."""

Named: TypeAlias = Mapping[str, Value]


# ---------------------------------------------------------------- lemmas about callees


def votes_are_cast_by_masters(slots: Sequence[Slot], pfs_nmasters: int | None, result: int) -> bool:
    """The result of votes_for is between 0 and the number of masters."""
    return result >= 0 and result <= len(members(slots, pfs_nmasters, PfsType.MASTER))


def voters_are_among_the_masters(result: Quorum) -> bool:
    """The number of agreeing masters is between 0 and the number present."""
    return result.nmasters >= 0 and result.nmasters <= result.ttlmasters


LEMMAS: Final[Mapping[str, Callable[..., bool]]] = {
    "votes_for": votes_are_cast_by_masters,
    "quorum": voters_are_among_the_masters,
}
"""Lemmas about results. Each takes ``result`` and any of the callee's arguments by name."""


def pass_2_cannot_tell(one: Quorum, other: Quorum, pfs_nmasters: int | None) -> bool:
    """Two results of quorum are equivalent for choose, which uses the tid only if a PFS has a quorum."""
    return ((one.nmasters == one.ttlmasters) == (other.nmasters == other.ttlmasters)) and (
        pfs_nmasters is None or (one.reached == other.reached and (not one.reached or one.tid == other.tid))
    )


# ---------------------------------------------------------------- lifting with uninterpreted callees


@dataclass
class Calls:
    """Uninterpreted calls, and the lemmas that are known about them."""

    known: list[Truth] = field(default_factory=list)
    """The lemmas, instantiated for the calls lifted so far."""

    def standing_in(
        self, module: ModuleType, names: Sequence[str]
    ) -> Mapping[Callable[..., object], Callable[..., Value]]:
        """Return lifter stubs for these functions of a module."""
        return {getattr(module, name): self._stand(name) for name in names}

    def _stand(self, name: str) -> Callable[..., Value]:
        answer = get_type_hints(getattr(original, name))["return"]

        def value(**arguments: Value) -> Value:
            result = _result(name, answer, [term for key in sorted(arguments) for term in _terms(arguments[key])])
            if name in LEMMAS:
                self.known.append(_condition(LEMMAS[name], {**arguments, "result": result}))
            return result

        return value


def _terms(x: Value) -> list[z3.ExprRef]:
    """Flatten a value to z3 terms, such that equal terms imply equal values."""
    match x:
        case None:
            return [z3.BoolVal(True), z3.IntVal(0)]
        case Optional(none=none, value=value):
            return [*_terms(none), *_terms(value)]
        case Bits(bit=bit, sign=sign):
            return _terms((sum(2**k for k in bit), sign, *(bit[k] for k in sorted(bit))))
        case tuple():
            return [term for y in x for term in _terms(y)]
        case bool():
            return [z3.BoolVal(x)]
        case int():
            return [z3.IntVal(x)]
        case z3.ExprRef():
            return [x]
    raise Undecided(f"no terms for an argument {x!r}")


def _result(name: str, answer: object, terms: list[z3.ExprRef]) -> Value:
    """Apply an uninterpreted function with the annotated result type to these terms."""
    if isinstance(answer, type) and issubclass(answer, Quorum | Verdict):
        return answer._make(_result(f"{name}.{part}", hint, terms) for part, hint in get_type_hints(answer).items())
    if answer == int | None:
        return Optional(_truth(f"{name} is None", terms), _number(name, terms))
    return _truth(name, terms) if answer is bool else _number(name, terms)


def _truth(name: str, terms: list[z3.ExprRef]) -> z3.BoolRef:
    return z3.Function(name, *(term.sort() for term in terms), z3.BoolSort())(*terms)


def _number(name: str, terms: list[z3.ExprRef]) -> z3.ArithRef:
    return z3.Function(name, *(term.sort() for term in terms), z3.IntSort())(*terms)


def _condition(predicate: Callable[..., bool], named: Named) -> Truth:
    """Lift a lemma on named values, and check that it is always defined."""
    lifter = Lifter()
    truth = lifter.lift(predicate, *(named[name] for name in inspect.signature(predicate).parameters))
    if lifter.demanded or not (isinstance(truth, bool) or z3.is_bool(truth)):
        raise Undecided(f"{predicate.__name__} is not always defined")
    return truth


def _lifted(
    name: str, module: ModuleType, named: Named, calls: Calls, cut: Mapping[str, tuple[str, ...]] = CUT
) -> tuple[Value, Truth]:
    """Lift a function with uninterpreted callees. Return its value and the condition that it does not raise."""
    lifter = Lifter(calls.standing_in(module, cut.get(name, ())))
    parameters = inspect.signature(getattr(original, name)).parameters
    value = lifter.lift(getattr(module, name), *(named[parameter] for parameter in parameters))
    return value, lifter.defined


def _arguments(inputs: Inputs) -> dict[str, Value]:
    """Return a symbolic value for each parameter name in resolve.py."""
    one = Slot._make([z3.Bool("present"), *z3.Ints("type slot_tid slot_error")])
    tid, error = z3.Ints("tid error")
    return {
        **inputs.configuration._asdict(),
        "semantics": any_semantics(),
        "agreed": any_quorum(),
        "slot": one,
        "tid": tid,
        "error": error,
    }


# ---------------------------------------------------------------- proofs


@lru_cache(maxsize=8)
def absent_slots_at_the_end_change_nothing(name: str, module: ModuleType) -> bool:
    """Return whether appending an absent slot leaves a function's terms identical.

    If so, a proof for 8 slots covers all smaller sizes.
    """
    for count in range(MAXCLUSTER):
        named = _arguments(any_configuration(count))
        slots = named["slots"]
        more = {**named, "slots": (*slots, ABSENT)} if isinstance(slots, tuple) else {}
        one, other = (_terms(_lifted(name, module, x, Calls(), cut={})) for x in (named, more))
        if [term.get_id() for term in one] != [term.get_id() for term in other]:
            return False
    return True


def _sizes(name: str, *modules: ModuleType) -> Iterator[tuple[Inputs, dict[str, Value]]]:
    """Yield inputs for each size that needs a proof."""
    enough = all(absent_slots_at_the_end_change_nothing(name, module) for module in modules)
    for count in [MAXCLUSTER] if enough else range(MAXCLUSTER + 1):
        inputs = any_configuration(count)
        yield inputs, _arguments(inputs)


def counterexample(goal: Truth, known: Sequence[Truth]) -> z3.ModelRef | None:
    """Return a model that violates the goal, or None if it is proved. Raises Undecided."""
    if goal is True:
        return None
    solver = z3.SimpleSolver()  # several times faster here than the default, which preprocesses at length
    solver.set("rlimit", RESOURCES)
    solver.add(conjunction(*known, negation(goal)))
    answer = solver.check()
    if answer == z3.unknown:
        raise Undecided(f"z3 gave up: {solver.reason_unknown()}")
    return solver.model() if answer == z3.sat else None


def same_function(name: str, module: ModuleType) -> bool:
    """Return whether a mutant's function is proved equal to the original's (for quorum, as far as choose can tell).

    Raises Undecided, or Refused if the mutant is outside the dialect.
    """
    for inputs, named in _sizes(name, original, module):
        calls = Calls()
        if name == "choose":
            calls.known.append(_condition(LEMMAS["quorum"], {"result": named["agreed"]}))
        one, one_defined = _lifted(name, original, named, calls)
        other, other_defined = _lifted(name, module, named, calls)
        same = (
            _condition(pass_2_cannot_tell, {**named, "one": one, "other": other})
            if name == "quorum"
            else equal(one, other)
        )
        if counterexample(conjunction(one_defined, other_defined, same), [*inputs.domain, *calls.known]) is not None:
            return False
    return True


@lru_cache(maxsize=1)
def unproved_lemmas() -> tuple[str, ...]:
    """Return the lemmas that cannot be proved. ``same_function`` is sound only if there are none.

    Raises Undecided.
    """
    unproved = []
    for name, lemma in LEMMAS.items():
        for inputs, named in _sizes(name, original):
            calls = Calls()
            result, _ = _lifted(name, original, named, calls)
            if (
                counterexample(_condition(lemma, {**named, "result": result}), [*inputs.domain, *calls.known])
                is not None
            ):
                unproved.append(lemma.__name__)
    for inputs, named in _sizes("choose", original):
        other = any_quorum("other_")
        verdicts = [_lifted("choose", original, {**named, "agreed": x}, Calls())[0] for x in (named["agreed"], other)]
        alike = _condition(pass_2_cannot_tell, {**named, "one": named["agreed"], "other": other})
        if counterexample(equal(*verdicts), [*inputs.domain, alike]) is not None:
            unproved.append(pass_2_cannot_tell.__name__)
    return tuple(unproved)


def difference(module: ModuleType, most: int) -> tuple[Configuration, Semantics] | None:
    """Return a call of up to ``most`` slots on which a mutant's resolve differs from the original, if any.

    Raises Undecided, or Refused if the mutant is outside the dialect.
    """
    for count in range(most + 1):
        inputs = any_configuration(count)
        named = _arguments(inputs)
        arguments = [named[name] for name in inspect.signature(original.resolve).parameters]
        lifter = Lifter()
        verdict = lifter.lift(original.resolve, *arguments)
        other = lifter.lift(module.resolve, *arguments)
        model = counterexample(conjunction(lifter.defined, equal(verdict, other)), inputs.domain)
        if model is not None:
            *fields, semantics = (_read(argument, model) for argument in arguments)
            if isinstance(semantics, Semantics):
                return Configuration._make(fields), semantics
    return None


def _read(x: Value, model: z3.ModelRef) -> Value:
    return concrete(x, lambda term: model.eval(term, model_completion=True))
