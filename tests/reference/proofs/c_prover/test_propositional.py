"""The propositional procedure gives z3's answers."""

from collections import Counter
from random import Random

import pytest
import z3

from hammer2_proofs.c_prover.propositional import Abstraction
from hammer2_proofs.smt.obligations import find_model

X, P = z3.Ints("x y z"), z3.Bools("p q")
DOMAIN = [z3.And(variable >= 0, variable <= 2**64) for variable in X]


def number(random, depth):
    if depth == 0:
        return random.choice([*X, *X, X[0] / 2 + 1, *map(z3.IntVal, (0, 1, 2, 4))])
    a, b = (z3.If(condition(random, depth - 1), random.randint(0, 2), random.randint(0, 2)) for _ in range(2))
    return random.choice([a + b, a - b, a * b, z3.If(condition(random, depth - 1), number(random, depth - 1), X[1])])


def condition(random, depth):
    if depth and random.random() < 0.5:
        a, b = (condition(random, depth - 1) for _ in range(2))
        return random.choice([z3.And(a, b), z3.Or(a, b), z3.Not(a), a == b, z3.If(a, b, P[0])])
    a, b = (number(random, random.randint(0, depth)) for _ in range(2))
    return random.choice([a < b, a <= b, a > b, a >= b, a == b, a != b, P[1]])


@pytest.mark.long
def test_random_queries_on_a_shared_circuit():
    random, seen = Random(20150330), Counter()
    for _ in range(6):
        abstraction, pool = Abstraction(DOMAIN), [condition(random, 2) for _ in range(8)]
        for _ in range(20):
            query = [*DOMAIN, *(random.choice([atom, z3.Not(atom)]) for atom in random.sample(pool, 4))]
            model = abstraction.ask(query, 100)
            assert (model is None) == (find_model(query) is None), query
            assert model is None or z3.is_true(model(z3.And(query)))
            seen[model is None] += 1
    assert min(seen[True], seen[False]) > 15


def test_a_difference_that_no_sample_shows_is_not_merged_away():
    bits = z3.BoolVector("bit", 40)
    needle = z3.And([bit if i % 2 else z3.Not(bit) for i, bit in enumerate(bits)])
    assert callable(Abstraction([]).ask([z3.And(P[0], z3.Not(needle)) != P[0]], 100))
    assert callable(Abstraction([]).ask([z3.Or(P[0], needle) != P[0]], 100))


@pytest.mark.slow
def test_terms_over_the_byte_are_compared_exactly():
    random, byte, seen = Random(1), X[0], Counter()
    domain = [byte >= 0, byte <= 255]
    terms = [byte, byte / 2 + 1, byte / 2 + 1 - (byte - 3), (2 - byte) / 3, byte - byte / 2 * 2, byte * byte, X[1]]
    terms += [z3.If(P[0], byte, 3) / 2, *map(z3.IntVal, (0, 1, 3, 128, 255))]
    abstraction = Abstraction(domain, byte)
    for _ in range(60):
        pairs = (random.sample(terms, 2) for _ in range(3))
        query = [*domain, *(random.choice([a < b, a >= b, a == b]) for a, b in pairs)]
        model = abstraction.ask(query, 100)
        assert (model is None) == (find_model(query) is None), query
        seen[model is None] += 1
    assert min(seen[True], seen[False]) > 10
