"""The default cases of the operations reach every branch, and start only in states that a caller can produce."""

from random import Random

import pytest

from hammer2_oracle.conform.operation import generation
from hammer2_oracle.conform.operation.generation import fault_free_cases, random_cases
from hammer2_oracle.conform.operation.hypotheses import right_for
from hammer2_oracle.conform.plan import Plan
from hammer2_oracle.operations.record import OPERATIONS, ChainDelete, Flush
from hammer2_oracle.vectors.branches import described, every_way, reasons
from hammer2_proofs.original.operations.probes import note_ways
from hammer2_proofs.original.operations.programs import WORLDS
from hammer2_proofs.support.isolation import in_subprocess
from hammer2_spec.semantics import REPAIRED, RESOLVE_REPAIRS, SEED, Semantics, describe, parse_stored
from hammer2_spec.vocabulary import Delete

pytestmark = pytest.mark.slow

WITH_RESOLVE_REPAIRED = SEED._replace(**dict.fromkeys(RESOLVE_REPAIRS, True))


def default_cases(semantics):
    plan = Plan()
    yield from fault_free_cases(semantics, plan.programs)
    yield from random_cases(semantics, plan.examples, plan.seed)


def ways_taken(semantics):
    """Return the branches of the tested calls alone, for the cases that can fail a port and for all of them."""
    now, of_defined, of_all = set(), set(), set()
    note_ways(now)
    for case in default_cases(semantics):
        now.clear()
        assert right_for(semantics, case) == case
        of_all |= now
        of_defined |= set() if case.asserts else now
    return of_defined, of_all


@pytest.mark.long
@pytest.mark.parametrize("semantics", [SEED, WITH_RESOLVE_REPAIRED, parse_stored("repaired"), REPAIRED], ids=describe)
def test_the_default_cases_take_exactly_the_branches_of_legal_calls(semantics):
    every = every_way(semantics)
    of_defined, of_all = in_subprocess(lambda: ways_taken(semantics))
    assert {described(*way) for way in every - of_all} == {described(*way) for way in reasons(every, semantics)}
    # Two branches of the original lead straight to an assertion of resolve.
    assert len(every & of_all - of_defined) == (2 if semantics == SEED else 0)


@pytest.mark.parametrize("seed", [Plan().seed, 1])
def test_the_default_cases_undo_the_creation_of_new_and_of_supplied_elements(seed):
    """The branch that chooses the flags is also taken if no node has anything to undo, so coverage cannot show this."""
    cases = random_cases(REPAIRED, Plan().examples, seed, ["create"])
    flags = {call.flags for case in cases for call in case.calls if isinstance(call, ChainDelete)}
    assert flags == {0, Delete.PERMANENT}


def some_semantics():
    random = Random(7)
    shares = (0.1, 0.3, 0.5, 0.5, 0.7, 0.9)
    drawn = [Semantics(*(random.random() < share for _ in SEED)) for share in shares]
    return [SEED, REPAIRED._replace(no_pfs_root=False), *drawn]


@pytest.mark.parametrize("semantics", some_semantics())
def test_one_example_has_a_case_of_every_operation_that_can_fail_a_port(semantics):
    cases = [*random_cases(semantics, 1, 1)]
    assert {case.question.op for case in cases if not case.asserts} == {*OPERATIONS}
    assert all(right_for(semantics, case) == case for case in cases)


def test_the_cases_of_the_original_start_in_well_formed_states():
    for case in random_cases(SEED, 50, 1):
        world, arguments = case.question.world, case.question.args
        for cluster in world.clusters.values():
            members = [number for number in cluster.slots if number is not None]
            assert len({*members}) == len(members)
            assert {*cluster.slots[cluster.nchains :]} <= {None}
            assert all(world.chains[number].refs > 0 for number in members)
        parent, child = (world.clusters.get(arguments.get(name)) for name in ("cparent", "cluster"))
        if parent and child:
            assert parent is not child
            assert parent.nchains == child.nchains or case.question.op == "delete"


def test_a_small_budget_reaches_every_world_and_every_operation(monkeypatch):
    monkeypatch.setattr(generation, "_case", lambda setting, *_: setting)
    settings = [*fault_free_cases(SEED, 100)]
    assert {setting.world for setting in settings} == {*WORLDS.values()}
    assert {setting.operation for setting in settings} == {*OPERATIONS}


def test_the_cases_of_an_operation_depend_only_on_the_seed():
    alone = [*random_cases(SEED, 5, 1, ["lock"])]
    assert alone == [case for case in random_cases(SEED, 5, 1) if case.question.op == "lock"]
    assert alone != [*random_cases(SEED, 5, 2, ["lock"])]


def test_the_edits_of_an_operation_are_not_handed_to_the_port_as_effects():
    calls = [call for case in random_cases(SEED, 40, 1, ["snapshot"]) for call in case.calls]
    effects = [call.fx for call in calls if isinstance(call, Flush) and call.fx]
    assert {field for fx in effects for _, field, _ in fx.set} == {"flags"}
    assert not any(fx.data for fx in effects)
