"""Refusals of the unbounded lifter, and the check of the stratified fragment.

tests/proofs/store/survival compares values.
"""

import pytest
import z3

from hammer2_proofs.engines.smt.fragment import Finite, outside_fragment
from hammer2_proofs.engines.smt.obligations import find_model
from hammer2_proofs.engines.smt.source import Refused, load
from hammer2_proofs.engines.smt.unbounded import Domain, Subset, Table, UnboundedLifter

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
        "some - some",
        "some < some",
        "{stamps[x] for x in some}",
        "tuple(x for x in some)",
        "any(x for x in (True, False))",
    ],
)
def test_inexact_constructs_are_refused(expression):
    function = load(f"def f(stamps, some, n, t):\n    return {expression}\n", f"<{expression}>")["f"]
    stamps, some = Table(NODE, lambda _: TID.named("u")), Subset(NODE, lambda n: HOLDS(n.term, T))
    with pytest.raises(Refused):
        UnboundedLifter().lift(function, stamps, some, NODE.named("n"), TID.named("t"))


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
        ([z3.Int("k") > 0], "it uses the sort Int"),
    ],
)
def test_fragment(conditions, reason):
    assert outside_fragment(conditions).partition(":")[0] == reason


@pytest.mark.parametrize(("stamps", "has_model"), [(1, False), (2, True)])
def test_small_domains_bound_the_values_of_functions(stamps, has_model):
    small = Finite({sort.sort: [sort.fresh().term for _ in range(size)] for sort, size in ((NODE, 2), (TID, stamps))})
    assert callable(find_model([small(z3.Exists([N, M], STAMP(N) != STAMP(M)))])) is has_model
