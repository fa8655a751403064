"""Compare a function that was lifted on symbolic arguments with CPython, at sample points."""

import textwrap
import warnings
from functools import partial

import z3

from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.source import load
from hammer2_proofs.smt.values import Bits, Members, Optional, Undefined, concrete, disjunction, equal
from tests.proofs.smt.programs import PRELUDE

ARGUMENTS = {
    "n": z3.Int("n"),
    "p": z3.Bool("p"),
    "maybe": Optional(z3.Bool("maybe.none"), z3.Int("maybe")),
    "word": Bits({0: z3.Bool("word.0"), 1: z3.Bool("word.1")}),
    "triple": tuple(z3.Ints("first second third")),
}
POINTS = [
    (0, False, None, 0, (0, 0, 0)),
    (1, True, 0, 1, (1, 2, 3)),
    (-3, True, None, 2, (2, -1, 2)),
    (2, False, 1, 3, (3, 0, -2)),
    (5, True, 3, 0, (-1, 4, 1)),
    (-1, False, -2, 1, (0, 1, 1)),
    (3, False, 0, 2, (5, 3, 0)),
    (0, True, 2, 3, (-4, -2, -1)),
]


def _evaluator(point):
    solver = z3.Solver()
    solver.add(equal(tuple(ARGUMENTS.values()), point))
    assert solver.check() == z3.sat
    return partial(solver.model().eval, model_completion=True)


EVALUATORS = {point: _evaluator(point) for point in POINTS}

# The functions share these, because making the classes takes longer than lifting.
DEFINITIONS = {name: thing for name, thing in load(PRELUDE, "<prelude>").items() if not name.startswith("_")}

# The dialect is stricter than Python: it needs every element of a generator, and even a lone element must be a number.
STRICT_BUILTINS = {
    "any": lambda items: any(list(items)),
    "all": lambda items: all(list(items)),
    "max": lambda items, **default: max([item + 0 for item in items], **default),
}


def _comparable(value):
    """Return a form in which a bool differs from an int, and a record from a tuple."""
    if isinstance(value, Members):
        return {member for member, is_present in value.holds.items() if is_present}
    if isinstance(value, tuple):
        return type(value), [_comparable(part) for part in value]
    return str(value) if isinstance(value, bool) else value


def _outcome(function, point):
    try:
        return _comparable(function(*point))
    except Exception:  # noqa: BLE001 - any exception counts
        return "an exception"


def compare_with_cpython(body: str, *, is_in_dialect: bool = True) -> int:
    """Assert that lifting agrees with CPython, and return at how many points there was a value. Raises Refused.

    Outside the dialect, the lifter may demand more than CPython does, which can only make a proof fail.
    """
    text = (
        f"from {__name__} import DEFINITIONS\n{', '.join(DEFINITIONS)} = DEFINITIONS.values()\n"
        f"def f({', '.join(ARGUMENTS)}):\n{textwrap.indent(body, '    ')}\n"
    )
    lifter = Lifter()
    with warnings.catch_warnings(action="ignore"):  # CPython warns of `1 is None` and `~True`
        module = load(text, "<generated>")
        function = module["f"]
        assert callable(function)
        try:
            lifted = lifter.lift(function, **ARGUMENTS)
        except Undefined:
            lifted = "no value"
        if is_in_dialect:
            module.update(STRICT_BUILTINS)
        outcomes = {point: _outcome(function, point) for point in POINTS}
    raises = disjunction(*(demanded.when for demanded in lifter.demanded))
    compared = 0
    for point, expected in outcomes.items():
        if not concrete(raises, EVALUATORS[point]):
            found = _comparable(concrete(lifted, EVALUATORS[point]))
            assert found == expected, f"at {point}, CPython gives {expected}, and the lifter {found}:\n{body}"
            compared += 1
        elif is_in_dialect:
            assert expected == "an exception", f"at {point}, only the lifter raises:\n{body}"
    return compared
