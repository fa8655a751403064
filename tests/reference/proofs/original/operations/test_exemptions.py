"""Where a rule is switched off for a set of repairs, a runner or a layout, the reason for that holds."""

from itertools import islice
from types import SimpleNamespace

import pytest

from hammer2_cluster.original.contracts import ONE_CALL
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.operations import judge, mark_rules, sequences
from hammer2_proofs.original.operations.caller import Caller
from hammer2_proofs.original.operations.client import Client
from hammer2_proofs.original.operations.history import READS_THE_LAST_WRITE, History
from hammer2_proofs.original.operations.lateness.late_run import LateRun, Slow
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import Case, Coverage, Script, cases, search
from hammer2_proofs.original.votes import comparison
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_spec.semantics import ACROSS_CALLS, REPAIRED, all_but

TO_MARK = "hammer2_cluster.original.votes:to_mark", "nodes - took if took else touched"


def test_the_repaired_code_gets_every_rule():
    prompt = SimpleNamespace(slow_nodes=lambda _: Slow(()))
    for world in WORLDS.values():
        for each in Client(world.specs, world.nmasters, REPAIRED, Script()), LateRun(world, REPAIRED, prompt):
            assert all(
                [each.checks_frames, each.checks_across_calls, each.mark_rules, each.ideal.semantics == REPAIRED]
            )


@pytest.mark.parametrize("repair", ACROSS_CALLS)
def test_a_set_without_a_repair_across_calls_keeps_the_rule_that_finds_its_defect(repair):
    assert Client(WORLDS["a master"].specs, 1, all_but(repair), Script()).checks_across_calls


@pytest.mark.long
@pytest.mark.parametrize("repair", ONE_CALL)
def test_a_set_that_lacks_the_rule_across_calls_breaks_a_rule_of_one_call(repair):
    assert next(search(cases(PROGRAMS, WORLDS), all_but(repair), 2, Coverage())).rule != READS_THE_LAST_WRITE


def test_the_rules_of_the_pervasive_repairs_would_end_a_run_without_them_at_its_first_unlock():
    world = WORLDS["a master"]
    client = Client(world.specs, world.nmasters, all_but(*judge.PERVASIVE), Script())
    top = client.top()
    client.lock(top)
    client.checks_frames = True
    with pytest.raises(judge.Violation, match="violated after unlock"):
        client.unlock(top)


def test_a_late_run_notices_a_missing_mark_once_the_nodes_have_caught_up():
    nothing = lambda *_: None  # noqa: E731 - three answers of the schedule
    schedule = SimpleNamespace(
        slow_nodes=lambda _: Slow((2,)),
        answer=lambda _run, node, question, answers: "write error" if (node, question) == (2, "modify") else answers[0],
        lost_node=nothing,
        cancels=nothing,
        ends_episode=nothing,
    )
    run = LateRun(WORLDS["three masters"], REPAIRED, schedule)
    root = run.top()
    run.lock(root)
    with injected(Edit(*TO_MARK, "set()")):
        run.modify(root)
        with pytest.raises(judge.Violation, match=mark_rules.UNDAMAGED):
            run.end_episode()


@pytest.mark.slow
@pytest.mark.parametrize("wrong", ["nodes - took", "nodes - {min(took)} if took else touched"])
def test_the_step_votes_notices_a_needless_mark_beside_a_late_member(wrong):
    """The rules against such marks apply only to the sequential runner."""
    runs = islice(comparison.random_runs(DEFAULT_SEED), comparison.RUNS)
    late = (run for run in runs if any(node.member.late for node in run.situation.nodes))
    with injected(Edit(*TO_MARK, wrong)):
        assert any(map(comparison.failure_in, late))


def test_several_super_roots_have_no_common_last_write():
    """They are separate devices and need no quorum, so one that could not be read misses an accepted edit."""
    world = "two super-roots"
    edits = cases(sequences.programs(1, ["edit"]), {world: WORLDS[world]})
    assert next(search(edits, REPAIRED, 1, Coverage()), None) is None
    with injected(Edit(f"{History.__module__}:History.mount", "len(self._model.nodes) > 1", "False")):
        assert next(search(edits, REPAIRED, 1, Coverage())).rule == READS_THE_LAST_WRITE


@pytest.mark.long
def test_the_sequences_keep_the_contracts_that_their_search_waives():
    class WithContracts(Case):
        def client(self, semantics, chooser):
            return Caller(self.world.specs, self.world.nmasters, semantics, chooser)

    every = [WithContracts(**vars(case)) for case in sequences.Bounds(1, 0).cases()]
    assert not [str(broken) for broken in search(every, REPAIRED, 1, Coverage())]
