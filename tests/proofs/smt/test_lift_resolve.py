"""The lifted resolve and its specification agree with CPython on more than 5,000 inputs."""

import random
from collections import Counter
from collections.abc import Iterator
from functools import cache

import pytest
import z3

import hammer2_cluster.original.resolve
import hammer2_spec.vote.resolve
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.values import Bits, Optional, Value, concrete, concrete_truth, disjunction
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import MAXCLUSTER, TID_MAX, PfsType
from hammer2_spec.vote.configuration import FOREIGN, Configuration, Outcome, Slot, validate

SEED = 20150330
POINTS = {0: 100, 1: 600, 2: 800, 3: 900, 4: 800, 5: 700, 6: 500, 7: 400, 8: 400}
"""The number of inputs for each number of slots."""
EXTREME_TIDS = (0, 1, 2**32, 2**63, TID_MAX)
TYPES = (PfsType.MASTER, PfsType.SLAVE, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.SUPROOT, PfsType.CACHE)


def symbolic(n: int) -> tuple[tuple[Value, ...], Value]:
    """Return a symbolic configuration of n slots and symbolic semantics."""
    slots = tuple(
        Slot(z3.Bool(f"present{i}"), z3.Int(f"type{i}"), z3.Int(f"tid{i}"), z3.Int(f"error{i}")) for i in range(n)
    )
    nmasters = Optional(z3.Bool("no_pfs"), z3.Int("nmasters"))
    prior = Optional(z3.Bool("no_prior"), z3.Int("prior"))
    flags = Bits({k: z3.Bool(f"flag{k}") for k in range(32)})
    return (slots, nmasters, prior, flags), Semantics(*map(z3.Bool, Semantics._fields))


def values(configuration: Configuration, semantics: Semantics) -> dict[str, bool | int]:
    """Return the value of each variable of ``symbolic``."""
    slots, nmasters, prior, flags = configuration
    found: dict[str, bool | int] = semantics._asdict()
    for i, slot in enumerate(slots):
        found |= {f"{name}{i}": value for name, value in slot._asdict().items()}
    found |= {"no_pfs": nmasters is None, "nmasters": nmasters or 0, "no_prior": prior is None, "prior": prior or 0}
    return found | {f"flag{k}": bool(flags >> k & 1) for k in range(32)}


def variables_in(term: z3.ExprRef) -> list[z3.ExprRef]:
    """Return a term's distinct variables."""
    found, seen, waiting = [], set[int](), [term]
    while waiting:
        one = waiting.pop()
        if one.get_id() not in seen:
            seen.add(one.get_id())
            waiting += one.children()
            if z3.is_const(one) and one.decl().kind() == z3.Z3_OP_UNINTERPRETED:
                found.append(one)
    return found


@cache
def literal(value: bool | int, truth: bool) -> z3.ExprRef:
    """Convert a value to a term."""
    return z3.BoolVal(value) if truth else z3.IntVal(int(value))


def configurations(n: int) -> Iterator[tuple[Configuration, Semantics]]:
    """Yield random configurations of n slots with random semantics, and few distinct tids so that quorums form."""
    draw = random.Random(SEED + n)
    for _ in range(POINTS[n]):
        tids = [*draw.sample(EXTREME_TIDS, 2), draw.randrange(TID_MAX)]
        kinds = draw.choice([TYPES, (PfsType.MASTER,), (PfsType.MASTER, PfsType.SLAVE), TYPES[2:4], range(256)])
        slots = tuple(
            Slot(
                draw.random() < 0.85,
                draw.choice(kinds),
                draw.choice(tids),
                draw.choice((0, 0, 0, 1, -1, 2**31 - 1, -(2**31))),
            )
            for _ in range(n)
        )
        nmasters = draw.choice((None, 0, 1, 2, 3, n, 255))
        prior = draw.choice([None, FOREIGN, *(i for i, slot in enumerate(slots) if slot.present)])
        semantics = Semantics(*(draw.random() < draw.choice((0, 0.5, 1)) for _ in Semantics._fields))
        yield Configuration(slots, nmasters, prior, draw.getrandbits(32)), semantics


def leaves(x: Value) -> list[z3.ExprRef]:
    """Return the z3 terms in a value."""
    found: list[z3.ExprRef] = []

    def note(term: z3.ExprRef) -> z3.ExprRef:
        found.append(term)
        return z3.BoolVal(False) if z3.is_bool(term) else z3.IntVal(0)  # False: not None, so that the value is seen

    concrete(x, note)
    return found


@pytest.mark.long
@pytest.mark.parametrize("n", range(MAXCLUSTER + 1))
def test_resolve_lifted_decides_as_cpython_does(n: int) -> None:
    arguments, semantics = symbolic(n)
    decisions = [hammer2_cluster.original.resolve.resolve, hammer2_spec.vote.resolve.resolve]
    lifter = Lifter()
    lifted = [lifter.lift(decide, *arguments, semantics) for decide in decisions]
    undefined = disjunction(*(demanded.when for demanded in lifter.demanded))
    parts = leaves((*lifted, undefined))
    # Combine the parts into one term, so that each input is substituted once.
    whole = z3.Function("whole", *(part.sort() for part in parts), z3.BoolSort())(*parts)
    variables = variables_in(whole)
    whole = z3.substitute(whole, *((variable, z3.Var(i, variable.sort())) for i, variable in enumerate(variables)))
    names = [(str(variable), z3.is_bool(variable)) for variable in variables]
    for configuration, chosen in configurations(n):
        validate(configuration)
        given = values(configuration, chosen)
        point = [literal(given[name], truth) for name, truth in names]
        literals = z3.simplify(z3.substitute_vars(whole, *point)).children()
        literal_of = {part.get_id(): its for part, its in zip(parts, literals, strict=True)}

        def evaluate(part: z3.ExprRef, literal_of: dict[int, z3.ExprRef] = literal_of) -> z3.ExprRef:
            return literal_of[part.get_id()]

        for decide, value in zip(decisions, lifted, strict=True):
            assert concrete(value, evaluate) == decide(*configuration, chosen), (configuration, chosen)
        assert not concrete_truth(undefined, evaluate)


@pytest.mark.slow
def test_points_cover_all_outcomes_and_all_extreme_tids() -> None:
    points = [point for n in range(MAXCLUSTER + 1) for point in configurations(n)]
    assert len(set(points)) >= 5_000
    decided = [hammer2_cluster.original.resolve.resolve(*configuration, chosen) for configuration, chosen in points]
    outcomes = Counter(verdict.outcome for verdict in decided)
    assert all(outcomes[outcome] >= 50 for outcome in Outcome), outcomes
    tids = Counter(slot.tid for configuration, _ in points for slot in configuration.slots if slot.present)
    assert all(tids[tid] >= 500 for tid in EXTREME_TIDS), tids
