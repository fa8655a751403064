"""The step `votes`: its random runs of the real operations, and its verdicts."""

from collections import Counter
from itertools import islice
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_models.votes.situation import Call, End
from hammer2_proofs.engines.mutation.injection import Edit, injected, read_bugs
from hammer2_proofs.original.votes import __main__ as step
from hammer2_proofs.original.votes import comparison
from hammer2_proofs.original.votes.comparison import ARGUMENTS, OUTLINE, first_failure
from hammer2_proofs.original.votes.drawing import situations
from hammer2_proofs.original.votes.replay import replay
from hammer2_proofs.smt.obligations import Obligation
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_spec.vocabulary import PfsType

BUGS = read_bugs(Path(__file__).with_name("large_bugs.toml"))


@pytest.mark.slow
def test_each_call_is_served_and_refused_in_large_clusters():
    large = [s for s in islice(situations(DEFAULT_SEED), step.RUNS) if len(s.nodes) >= 5]
    ends = Counter((s.call, replay(s).end) for s in large)
    assert min(ends[call, end] for call in Call for end in (End.SERVED, End.REFUSED)) > 0
    assert ends[Call.LOOKUP, End.NOTHING] > 0


@pytest.mark.slow
def test_the_runs_pass_without_a_bug():
    assert first_failure(step.RUNS, DEFAULT_SEED) is None


@pytest.mark.parametrize("name", BUGS)
@pytest.mark.slow
def test_the_step_fails_on_a_bug_that_needs_a_large_cluster(name):
    with BUGS[name].injected():
        result = CliRunner().invoke(step.main)
    assert result.exit_code == 1
    assert "votes: violated: " in result.stdout


@pytest.mark.parametrize(
    ("function", "old", "new", "call"),
    [
        ("locking:error_of", "Error.INCOMPLETE", "0", Call.LOCK),
        ("membership:heed_marks", "on.semantics.marked_nodes", "False", Call.LOOKUP),
        ("searches:advance_members", "on.semantics.rejoined_scans", "False", Call.NEXT),
        ("writes:mark_nodes", "if write.progress:", "if False:", Call.MODIFY),
    ],
    ids=["a mark is no error", "no new vote", "no member rejoins", "a write marks nobody"],
)
@pytest.mark.slow
def test_the_runs_find_a_bug_in_the_repairs_across_calls(function, old, new, call):
    runs = (run for run in islice(comparison.random_runs(DEFAULT_SEED), step.RUNS) if run.situation.call == call)
    with injected(Edit(f"hammer2_cluster.original.{function}", old, new)):
        assert any(map(comparison.failure_in, runs))


UNREAD = "unread = members_to_load(on, cluster)"
DROPS_MEMBERS = f"""{UNREAD}
for i, chain in [*cluster.members()]:
    if on.semantics.marked_nodes and i not in unread and chain is not cluster.focus:
        cluster.array[i].chain = None"""
RECHECK = "await recheck(on, *clusters)"
WAITS_IN_VAIN = f"""{RECHECK}
if on.semantics.marked_nodes and refusal(clusters[0], granted) and clusters[0].late():
    await on.hear(lambda: False, clusters[0].late)"""


@pytest.mark.parametrize(
    "edit",
    [
        Edit("hammer2_cluster.original.data:load_async", UNREAD, DROPS_MEMBERS),
        Edit("hammer2_cluster.original.membership:settle_write", RECHECK, WAITS_IN_VAIN),
        Edit(
            "hammer2_cluster.original.marks:Progress.mark",
            "not self._slots_with(Effect.WHOLE, Effect.RUNNING) - marked",
            "True",
        ),
        Edit("hammer2_cluster.original.data:members_to_load", "chain.flags & ChainFlag.MODIFIED", "False"),
    ],
    ids=[
        "a load drops members",
        "a refused write waits for its deadline",
        "an accepted write withdraws its queued steps",
        "a load ignores which members are modified, which the marks hide from the step operations",
    ],
)
@pytest.mark.slow
def test_no_expected_value_follows_a_wrong_result(edit):
    with injected(edit):
        assert first_failure(step.RUNS, DEFAULT_SEED)


@pytest.mark.slow
def test_a_pfs_with_a_super_root_among_its_nodes_does_as_outlined_too():
    """A super-root can serve an edit that the masters take only later, or never."""
    runs = (run for run in comparison.random_runs(1) if run.situation.call == Call.MODSYNC)
    mixed = (run for run in runs if {PfsType.SUPROOT, PfsType.MASTER} <= {*run.situation.roster.types})
    assert not any(map(comparison.failure_in, islice(mixed, 100)))


def test_a_wrong_outline_is_found_with_few_nodes():
    with injected(Edit("hammer2_proofs.original.votes.outlines:_resolved", "wanted", "None")):
        failures = map(comparison.failure_in, islice(comparison.random_runs(DEFAULT_SEED), step.RUNS))
        failure = next(each for each in failures if each and each.rule == OUTLINE)  # some runs differ only in arguments
    assert failure.run.count("  node ") == 2


@pytest.mark.parametrize(
    ("outline", "old", "new", "decision"),
    [
        ("_ended", "verdict.error", "0", "write_error"),
        ("_ended", "verdict.flags", "verdict.flags & ACCESS", "write_error"),
        ("load", "given(s)", "given(s)._replace(flags=s.flags & ACCESS)", "sources"),
    ],
)
@pytest.mark.slow
def test_an_outline_with_the_right_result_and_other_arguments_is_found(outline, old, new, decision):
    with injected(Edit(f"hammer2_proofs.original.votes.outlines:{outline}", old, new)):
        failure = first_failure(step.RUNS, DEFAULT_SEED)
    assert failure.rule == ARGUMENTS
    assert decision in failure.run


def test_giving_up_is_undecided(monkeypatch):
    hard = Obligation("lock: hard", (), goal=False, inconclusive="it has no first-order form")
    step.discharge(hard)  # a piece must be able to solve although its parent has
    monkeypatch.setattr(step, "obligations", lambda wanted: iter([hard] if wanted(hard.name) else []))
    result = CliRunner().invoke(step.main, ["--runs", "1"])
    assert result.exit_code == 3
    assert "undecided: lock: hard" in result.stdout


def fail(*_):
    raise TypeError("no such slot")


def test_an_exception_in_an_outline_is_reported_with_its_run(monkeypatch):
    monkeypatch.setitem(comparison.OUTLINES, "lock", fail)
    failure = comparison.first_failure(comparison.RUNS, seed=1)
    assert failure.rule == comparison.OUTLINE
    assert "its outline raises TypeError('no such slot')" in failure.run
