"""Refusals of the unbounded lifter, and the check of the stratified fragment.

tests/reference/proofs/replication/survival compares values.
"""

from collections.abc import Mapping

import pytest
import z3

from hammer2_models.replication.survival import Tid
from hammer2_proofs.replication.survival import logic
from hammer2_proofs.smt.fragment import Finite, outside_fragment
from hammer2_proofs.smt.obligations import find_model
from hammer2_proofs.smt.source import Refused, load
from hammer2_proofs.smt.unbounded import Domain, Subset, Table, UnboundedLifter
from hammer2_proofs.smt.values import Optional

NODE, TID = Domain("Node"), Domain("Stamp", 0)
STAMP = z3.Function("stamp", NODE.sort, TID.sort)
HOLDS = z3.Function("holds", NODE.sort, TID.sort, z3.BoolSort())
N, M, T = NODE.named("n").term, NODE.named("m").term, TID.named("t").term


@pytest.mark.parametrize(
    "expression",
    [
        "len(some)",
        "len(stamps)",
        "sum(1 for x in some)",
        "max(x for x in stamps)",
        "t + 1",
        "t == 1",
        "n < n",
        "n == t",
        "t in some",
        "stamps[0]",
        "stamps[t]",
        "stamps == stamps",
        "some < some",
        "{stamps[x] for x in some}",
        "tuple(x for x in some)",
        "any(x for x in (True, False))",
        "{n, None} == {n}",
        "tuple(x + 1 for x in stamps)",
    ],
)
def test_inexact_constructs_are_refused(expression):
    function = load(f"def f(stamps, some, n, t):\n    return {expression}\n", f"<{expression}>")["f"]
    stamps, some = Table(NODE, lambda _: TID.named("u")), Subset(NODE, lambda n: HOLDS(n.term, T))
    with pytest.raises(Refused):
        UnboundedLifter().lift(function, stamps, some, NODE.named("n"), TID.named("t"))


@pytest.mark.parametrize(
    "body",
    [
        "return all((n in given - other) == (n in given and n not in other) for n in given | other)",
        "return given - given == set() and given - set() == given",
    ],
)
def test_difference_of_sets_is_exact(body):
    given, other = (Subset(NODE, lambda n, t=t: HOLDS(n.term, t)) for t in (T, TID.named("u").term))
    assert find_model([z3.Not(UnboundedLifter().lift(function_of(body), given, other))]) is None


def test_none_is_in_no_set_and_is_no_index():
    slot = Optional(z3.Bool("none"), NODE.named("n"))
    lifter = UnboundedLifter()
    assert find_model([lifter.lift(function_of("return other in given"), EVERY_NODE, slot) == slot.none]) is None
    lifter.lift(function_of("return given[other]"), STAMPS, slot)
    assert [str(demanded.when) for demanded in lifter.demanded] == ["none"]


def function_of(body):
    text = f"from hammer2_models.transition_system import replaced\ndef f(given, other):\n    {body}\n"
    return load(text, f"<{body}>")["f"]


EVERY_NODE, STAMPS = Subset(NODE, lambda _: True), Table(NODE, lambda _: TID.named("u"))
MAPPING = logic.symbolic("successor", Mapping[Tid, Tid])


@pytest.mark.parametrize(
    ("body", "given", "other", "reason"),
    [
        ("alias = given; alias &= {other}; return given", EVERY_NODE, NODE.named("n"), "in place"),
        ("return tuple(x for x in given)", EVERY_NODE, None, "where order matters"),
        ("return any(x == other for x in given)", MAPPING, logic.TID.named("t"), "iteration over a mapping"),
        ("return replaced(given, None, other)", STAMPS, TID.named("t"), "None where an element"),
    ],
)
def test_inexact_uses_of_collections_are_refused(body, given, other, reason):
    with pytest.raises(Refused, match=reason):
        logic.lifter().lift(function_of(body), given, other)


def test_element_that_nobody_reads_may_raise():
    lifter = UnboundedLifter()
    lifter.lift(function_of("return tuple(other + 1 for x in given)"), STAMPS, Optional(z3.Bool("none"), 1))
    assert [str(demanded.when) for demanded in lifter.demanded] == ["none"]


@pytest.mark.parametrize("index", [-1, 0, 1, 2])
def test_stub_of_replaced_is_exact_unless_it_demands(index):
    lifter = logic.lifter()
    function = function_of("return replaced(given, other, 7)")
    is_exact = lifter.lift(function, (1, 2), index) == function((1, 2), index)
    assert is_exact == (not lifter.demanded) == (index in (0, 1))


FUNCTION = z3.ForAll([N], HOLDS(N, STAMP(N)))
WITNESS = z3.ForAll([T], z3.Exists([N], HOLDS(N, T)))


@pytest.mark.parametrize(
    ("conditions", "reason"),
    [
        ([FUNCTION], ""),
        ([WITNESS, HOLDS(N, STAMP(N))], ""),
        ([FUNCTION, z3.Not(WITNESS)], ""),
        ([FUNCTION, WITNESS], "its sorts form a cycle"),
        ([FUNCTION, z3.Not(z3.Exists([T], z3.ForAll([N], HOLDS(N, T))))], "its sorts form a cycle"),
        ([FUNCTION, z3.Bool("p") == WITNESS], "its sorts form a cycle"),
        ([FUNCTION, z3.If(z3.Not(WITNESS), N, M) == N], "its sorts form a cycle"),
        ([z3.ForAll([N], z3.Exists([M], z3.And(N != M, HOLDS(M, T))))], "its sorts form a cycle"),
        ([z3.ForAll([N], z3.Function("size", NODE.sort, z3.IntSort())(N) > z3.Int("k"))], ""),
        ([z3.ForAll([z3.Int("k")], z3.Int("k") > 0)], "it quantifies over the sort Int"),
    ],
)
def test_fragment(conditions, reason):
    assert outside_fragment(conditions).partition(":")[0] == reason


@pytest.mark.parametrize(("stamps", "has_model"), [(1, False), (2, True)])
def test_small_domains_bound_the_values_of_functions(stamps, has_model):
    small = Finite({sort.sort: [sort.fresh().term for _ in range(size)] for sort, size in ((NODE, 2), (TID, stamps))})
    assert callable(find_model([small(z3.Exists([N, M], STAMP(N) != STAMP(M)))])) is has_model
