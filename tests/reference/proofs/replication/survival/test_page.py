"""The abstract protocol is lifted as CPython runs it, and a fault gives a readable counterexample."""

import random
from functools import partial

import pytest
import z3
from click.testing import CliRunner

from hammer2_models.replication import survival as page
from hammer2_proofs.engines.mutation.injection import Bug, Edit, injected
from hammer2_proofs.replication.survival import __main__ as step
from hammer2_proofs.replication.survival import ablations, induction, invariants, logic
from hammer2_proofs.replication.survival.small import Reader, Small
from hammer2_proofs.replication.survival.support import SUPPORT
from hammer2_proofs.smt import values
from hammer2_proofs.smt.obligations import Status, discharge, find_model
from hammer2_proofs.smt.source import Refused
from tests.support.optional_packages import needs_packages

SMALL = Small(clients=2, epochs=3, tids=4, writes=2)
STATE = logic.symbolic("s", page.State)


def atoms():
    """Return facts about the state, with which to steer z3 to different models."""
    masters = [STATE.masters.at(n) for n in SMALL.members[logic.MASTER]]
    clients = [STATE.clients.at(c) for c in SMALL.members[logic.CLIENT]]
    versions = [version for x in masters for version in (x.disk, x.memory, x.incoming)]
    versions += [version for x in clients for version in (x.version, x.prior)]
    sets = [STATE.known, STATE.used, *(x.writes for x in versions), *(x.records for x in masters)]
    sets += [x.later for x in clients]
    return [
        *(x.has(w) for x in sets for w in SMALL.members[logic.WRITE]),
        *(x.votes.has(n) for x in clients for n in SMALL.members[logic.MASTER]),
        *(x.tid.term == t.term for x in versions for t in SMALL.members[logic.TID]),
        *(x.promised.term == e.term for x in masters for e in SMALL.members[logic.EPOCH]),
        *(x.blank for x in masters),
    ]


def closed(x):
    """Return conditions that mention every term in a value, so that the small instance constrains them."""
    if isinstance(x, logic.Table):
        return closed(x.at(SMALL.members[x.domain][0]))
    if isinstance(x, tuple):
        return [part for y in x for part in closed(y)]
    return [SMALL(x.term == x.term)] if isinstance(x, logic.Element) else []


def models(condition, arguments):
    """Yield readers of six models of a condition."""
    choices, facts = random.Random(1), atoms()
    given = [*map(SMALL, (*logic.axioms(), condition)), *closed((STATE, *arguments))]
    solver = z3.Solver()
    solver.add(given)
    for _ in range(6):
        wishes = choices.sample(facts, 25)
        while solver.check(wishes) != z3.sat:
            wishes.remove(solver.unsat_core()[0])
        yield Reader(SMALL, partial(solver.model().eval, model_completion=True))


def arguments_of(function):
    return [logic.symbolic(name, kind) for name, kind in list(logic.parameters(function).items())[1:]]


@pytest.mark.long
@pytest.mark.parametrize("action", page.ACTIONS, ids=lambda action: action.__name__)
def test_lifted_action_equals_cpython(action):
    arguments = arguments_of(action)
    after = values.optional(logic.lifter().lift(action, STATE, *arguments))
    for read in models(values.negation(after.none), arguments):
        assert action(read(STATE), *map(read, arguments)) == read(after.value)
    for read in models(after.none, arguments) if after.none is not False else ():
        assert action(read(STATE), *map(read, arguments)) is None


@pytest.mark.slow
@pytest.mark.parametrize(
    "claim", [*page.THEOREM, invariants.equal_tids_have_equal_writes], ids=lambda claim: claim.__name__
)
@pytest.mark.parametrize("holds", [False, True])
def test_lifted_theorem_equals_cpython_and_can_be_false(claim, holds):
    arguments = arguments_of(claim)
    given = [logic.members(x) if x.domain is logic.MAJORITY else x for x in arguments]
    lifted = logic.lifter().lift(claim, STATE, *given)
    for read in models(values.same_truth(lifted, holds), arguments):
        assert claim(read(STATE), *map(read, arguments)) is holds


def test_example_run_takes_every_action_and_reads_the_write_from_a_replaced_disk():
    actions, states = zip(*ablations.tour(), strict=True)
    assert {*actions} == {*page.ACTIONS}
    assert states[-1].clients[1].version.writes == states[-1].masters[0].disk.writes == states[-1].known == {0, 1}


@pytest.mark.slow
def test_every_action_and_invariant_is_in_the_proof():
    defined = {
        member
        for member in vars(page).values()
        if getattr(member, "__annotations__", {}).get("return") == page.State | None
    }
    assert defined == {*page.ACTIONS}
    assert {*SUPPORT} == {*invariants.INVARIANTS, *invariants.LEMMAS_OF_WINNING, *induction.CONSEQUENCES}
    assert {invariant for them in SUPPORT.values() for invariant in them} == {*invariants.INVARIANTS}
    assert {*page.THEOREM} < {*induction.CONSEQUENCES}
    assert all(goal.obligation.stratified for goal in induction.Induction().goals())


@pytest.mark.slow
def test_weakened_guard_prints_a_state_a_step_and_the_invariant(monkeypatch):
    needs_packages("cvc5")
    monkeypatch.setattr(induction, "ACTIONS", (page.accept,))
    with injected(Edit(f"{page.__name__}:accept", "master.incoming.tid < master.disk.tid", "False")):
        result = CliRunner().invoke(step.main, ["page"])
    assert result.exit_code == 1
    assert result.output.endswith("refuted: accept keeps: disks never go back\n")
    for part in ("in this state of 3 masters", "the step accept(n = ", ": memory ", "Reproduce with: "):
        assert part in result.output


def test_action_that_is_never_enabled_is_vacuous():
    with injected(Edit(f"{page.__name__}:refill", "not master.blank", "master.blank or not master.blank")):
        assert discharge(next(induction.Induction().of_action(page.refill)).obligation).status is Status.VACUOUS


def test_majorities_without_instantiation_leave_the_decidable_fragment(monkeypatch):
    monkeypatch.setattr(induction, "INSTANTIATED", ())
    goal = next(induction.Induction().consequences())
    assert "its sorts form a cycle" in discharge(goal.obligation).detail


def test_axioms_have_a_model_with_true_majorities():
    assert callable(find_model([SMALL(axiom) for axiom in logic.axioms()]))


@pytest.mark.slow
def test_ablation_that_breaks_nothing_fails_the_step(monkeypatch):
    monkeypatch.setattr(ablations, "variants", lambda: [(page.flush, Bug("flush is as it was", ()))])
    result = CliRunner().invoke(step.main, ["ablations"])
    assert (result.exit_code, result.output.splitlines()[-1]) == (1, "no invariant fails if flush is as it was")


@pytest.mark.parametrize("field", ["masters", "clients"])
def test_a_majority_is_counted_only_in_a_whole_state(field):
    wrong = f"is_majority(s._replace({field}=()), client.votes)"
    with injected(Edit(f"{page.__name__}:commit", "is_majority(s, client.votes)", wrong)), pytest.raises(Refused):
        list(induction.Induction().of_action(page.commit))
