"""The additions to the lifter agree with CPython on generated procedures."""

import copy
from random import Random

import pytest
import z3

from hammer2_proofs.engines.smt.source import load
from hammer2_proofs.engines.smt.values import concrete, equal
from hammer2_proofs.original.decision.counting import formula
from hammer2_proofs.plain.counterexample import real
from hammer2_proofs.plain.folder import Port
from hammer2_proofs.plain.inputs import Inputs
from hammer2_proofs.plain.lifter import PortLifter
from hammer2_proofs.support.paths import PLAIN_PORT

PORT = Port(PLAIN_PORT)
ASSIGNABLE = ("Cluster.error", "Cluster.nchains", "Chain.error", "Pfs.nmasters", "Pfs.behind")
PRELUDE = """
def total(cluster):
    return cluster.error + sum(item.chain.error for item in cluster.array if item.chain is not None)

def swap(cluster, pfs, amount=2):
    if cluster.error > amount:
        return
    cluster.error, pfs.nmasters = pfs.nmasters, cluster.error + amount
"""
PLACES = ["cluster.error", "pfs.nmasters", "cluster.pmp.nmasters", "cluster.array[slot].chain.error"]
NUMBERS = [*PLACES, "slot", "1", "total(cluster)", "len(pfs.types)", "len(pfs.behind)", "pfs.types[slot]"]
TESTS = ["{0} > {1}", "{0} == {1}", "slot in pfs.behind", "{0} in pfs.types", "slot in sorted(took)"]
LOOPS = [
    "for slot in sorted(took)",
    "for slot in sorted(pfs.behind)",
    "for slot in range(cluster.nchains)",
    "for slot, _ in enumerate(cluster.array)",
]
SIMPLE = [
    "{place} = {0}",
    "{place} += {0}",
    "{place}, cluster.error = {0}, {1}",
    "cluster.nchains = 1",
    "pfs.behind = pfs.behind - set(took)",
    "swap(cluster, pfs)",
    "swap(cluster, pfs, amount={0})",
]


def block(rng, depth, *, is_in_a_loop=False):
    lines = []
    for _ in range(rng.randint(1, 3)):
        numbers, place = rng.sample(NUMBERS, 2), rng.choice(PLACES)
        kind = rng.choice(["simple", "simple", "exit", *["if", "loop"] * bool(depth)])
        if kind == "simple":
            lines.append(rng.choice(SIMPLE).format(*numbers, place=place))
            continue
        head = rng.choice(LOOPS) if kind == "loop" else f"if {rng.choice(TESTS).format(*numbers)}"
        if kind == "exit":
            body = [rng.choice(["return", *["continue"] * is_in_a_loop])]
        else:
            body = block(rng, depth - 1, is_in_a_loop=is_in_a_loop or kind == "loop")
        lines += [f"{head}:", *(f"    {line}" for line in body)]
    return lines


def readers(inputs, rng, count):
    """Yield random small values of the inputs."""
    solver = z3.Solver()
    solver.add(*map(formula, inputs.hypotheses))
    cluster, pfs = inputs.by_name["cluster"].fields, inputs.by_name["pfs"].fields
    chains = [item.fields["chain"] for item in cluster["array"].entries]
    lengths = [pfs["types"].length, cluster["array"].length, cluster["nchains"]]
    numbers = [cluster["error"], pfs["nmasters"], inputs.by_name["slot"], *pfs["types"].entries]
    numbers += [chain.value.fields["error"] for chain in chains]
    members = [*pfs["behind"].holds.values(), *inputs.by_name["took"].holds.values()]
    for _ in range(count):
        wishes = [length == rng.choice([0, 2, 3, 3]) for length in lengths]
        wishes += [equal(number, rng.randrange(4)) for number in numbers]
        wishes += [is_member == (rng.random() < 0.5) for is_member in members]
        wishes += [optional.none == (rng.random() < 0.1) for optional in (cluster["pmp"], *chains)]
        while solver.check(*wishes) != z3.sat:
            dropped = solver.unsat_core()[0]
            wishes = [wish for wish in wishes if not wish.eq(dropped)]
        model = solver.model()
        yield lambda value, model=model: concrete(value, lambda term: model.eval(term, model_completion=True))


def state_of(cluster, pfs, *_):
    errors = [item.chain and item.chain.error for item in cluster.array]
    return cluster.error, cluster.nchains, errors, pfs.nmasters, pfs.behind


def real_arguments(arguments, read):
    cluster, pfs, *others = (real(argument, read, PORT) for argument in arguments)
    cluster.pmp = cluster.pmp and pfs  # one symbolic object stands for both
    return cluster, pfs, *others


@pytest.mark.parametrize("count", [pytest.param(15, marks=pytest.mark.slow), pytest.param(300, marks=pytest.mark.long)])
def test_a_lifted_procedure_changes_the_fields_and_raises_as_python_does(count):
    rng, inputs = Random(count), Inputs(3)
    arguments = [inputs.by_name[name] for name in ("cluster", "pfs", "slot", "took")]
    models = [*readers(inputs, rng, 12)]
    outcomes = set()
    for number in range(count):
        body = "".join(f"    {line}\n" for line in block(rng, 2))
        text = f"{PRELUDE}\ndef procedure(cluster, pfs, slot, took):\n{body}"
        procedure = load(text, f"<procedure {count} {number}>")["procedure"]
        after, is_defined = PortLifter({}).perform(procedure, arguments, ASSIGNABLE)
        for read in models:
            before = real_arguments(arguments, read)
            changed = copy.deepcopy(before)
            try:
                procedure(*changed)
            except (AttributeError, IndexError):
                assert not read(is_defined), text
                outcomes.add("raises")
                continue
            assert read(is_defined), text
            assert state_of(*real_arguments(after, read)) == state_of(*changed), text
            outcomes.add("keeps" if state_of(*changed) == state_of(*before) else "changes")
    assert outcomes == {"raises", "keeps", "changes"}
