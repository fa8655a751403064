"""The lifter is exact, or it refuses: generated functions against CPython, and cases that are easy to get wrong."""

from collections import Counter

import pytest
from hypothesis import Phase, given, seed, settings
from hypothesis import strategies as st

from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.smt.source import Refused
from tests.proofs.smt.differential import compare_with_cpython
from tests.proofs.smt.programs import Writer

RANDOMS = st.randoms(use_true_random=False)


def check_function(writer: Writer) -> str:
    """Check one generated function, and return what became of it."""
    body = writer.function()
    try:
        points = compare_with_cpython(body, is_in_dialect=writer.is_in_dialect)
    except Refused as refusal:
        if writer.is_in_dialect:
            pytest.fail(f"{refusal}, although this is in the dialect:\n{body}")
        return "refused"
    return "compared" if points else "always raises"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("may_leave_dialect", "least_compared"), [(False, 0.5), (True, 0.1)], ids=["inside", "outside"]
)
def test_generated_function_is_lifted_exactly_or_refused(may_leave_dialect, least_compared):
    results: Counter[str] = Counter()

    @settings(max_examples=settings().max_examples * (2 if may_leave_dialect else 1))  # refusals are cheap
    @given(RANDOMS)
    def check(rng):
        results[check_function(Writer(rng, may_leave_dialect=may_leave_dialect))] += 1

    check()
    assert results["compared"] >= least_compared * results.total()
    assert bool(results["refused"]) == may_leave_dialect


@pytest.mark.slow
def test_generated_functions_find_a_dropped_filter():
    @seed(1)
    @settings(max_examples=5000, phases=[Phase.generate], database=None, report_multiple_bugs=False)
    @given(RANDOMS)
    def check(rng):
        check_function(Writer(rng, may_leave_dialect=True))

    bug = Edit("hammer2_proofs.smt.expressions:Expressions.sequence", "is_present is not True", "False")
    with injected(bug), pytest.raises(AssertionError, match="CPython gives"):
        check()


@pytest.mark.parametrize(
    "body",
    [
        "return sum(x for x in (n, None) if p)",
        "return max((x for x in (n, None) if p), default=7)",
        "if n > 0:\n    return min(x for x in (None, n) if x is not None or p)\nreturn 9",
        "return maybe >> (word >> 2)",
        "return (*(x for i, x in enumerate(triple) if i != 1), n)",
        "for x in tuple(y + n for y in triple):\n    n += x\nreturn n",
    ],
)
def test_function_has_cpythons_value(body):
    assert compare_with_cpython(body) > 0


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ("for x in (y for y in triple if y > 0):\n    n += x\nreturn n", "a loop over a generator"),
        ("for x in (y + n for y in triple):\n    n += x\nreturn n", "a loop over a generator"),
        ("return len((*(x for x in triple if x > 0),))", "length depends on a condition"),
        ("match n:\n    case 0: return 1\n    case NOTHING.x: pass\nreturn 2", "no member of an enumeration"),
        ("return ~LOW", "global 'LOW' is a Flag"),
        ("return EQUAL == EQUAL._replace(x=n)", "global 'EQUAL'"),
        ("return Vector(n) + Vector(1)", "global 'Vector'"),
        ("return p >> (word >> 2)", "a bool where a number"),
        ("return ({1},) in set()", "looked up in a set"),
        ("return ()._replace()", "_replace of a tuple"),
        ("return sum(range(0, 3, 0))", "range"),
    ],
)
def test_function_without_an_exact_translation_is_refused(body, reason):
    with pytest.raises(Refused, match=reason):
        compare_with_cpython(body)
