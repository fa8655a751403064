"""The search for late nodes: each of its rules can fail, and its output says what was searched."""

import shlex
from collections import Counter
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_oracle.operations.record import OPERATIONS
from hammer2_proofs.engines.mutation.injection import Edit, injected, read_bugs
from hammer2_proofs.original.operations.judge import Violation
from hammer2_proofs.original.operations.lateness import __main__ as command
from hammer2_proofs.original.operations.lateness.__main__ import main
from hammer2_proofs.original.operations.lateness.late_programs import BOUNDED_SCAN, LATE_PROGRAMS, RETRY
from hammer2_proofs.original.operations.lateness.late_run import LateRun, Slow
from hammer2_proofs.original.operations.lateness.schedules import REDUCTIONS, Faults, Size, search
from hammer2_proofs.original.operations.lateness.sequential import SequentialRun
from hammer2_proofs.original.operations.lateness.sizes import DEEP, DEFAULT
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.votes.comparison import RUNS, first_failure
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_spec.semantics import ACROSS_CALLS, REPAIRED, all_but

BUGS = read_bugs(Path(__file__).with_name("late_bugs.toml"))


def run(program, world, *options):
    return CliRunner().invoke(main, ["--world", world, "--program", program, *options])


BREAK_ANOTHER_RULE = [
    "modsync counts the members that it has not asked",
    "modsync leaves out a member",
    "a late member that is behind is written",
]
"""With the marks, the search finds these bugs by another rule."""
FOUND_BY_THE_VOTES = [
    "only the first member that has failed leaves",
    "a late member that cannot read is kept",
    "a search goes on without a new vote after the loss of its focus",
]
HIDDEN = [
    *FOUND_BY_THE_VOTES,
    "a late member that has failed a write stays",
    "a late slave leaves because it is not written",
]
"""The repairs across calls make up for these bugs, in all runs of the search."""


def leave_out_the_repairs_across_calls(monkeypatch):
    monkeypatch.setattr(f"{Size.__module__}.REPAIRED", all_but(*ACROSS_CALLS))


@pytest.mark.long
@pytest.mark.parametrize("name", BREAK_ANOTHER_RULE)
def test_a_bug_fails_the_step_with_the_marks_too(name):
    with injected(*BUGS[name].edits):
        assert run(*BUGS[name].check.split("; ")).exit_code == 1


@pytest.mark.long
@pytest.mark.parametrize("name", FOUND_BY_THE_VOTES)
def test_a_hidden_bug_fails_the_step_votes(name):
    with injected(*BUGS[name].edits):
        assert first_failure(RUNS, DEFAULT_SEED)


@pytest.mark.long
@pytest.mark.parametrize("name", BUGS)
def test_a_bug_violates_its_rule(name, monkeypatch):
    """`make verify` shows that these searches pass without the bug."""
    if name in (*BREAK_ANOTHER_RULE, *HIDDEN):
        leave_out_the_repairs_across_calls(monkeypatch)
        assert BUGS[name].shows not in run(*BUGS[name].check.split("; "), "--keep-going").stdout  # without the bug
    with injected(*BUGS[name].edits):
        result = run(*BUGS[name].check.split("; "), "--keep-going")
    assert result.exit_code == 1, result.output
    assert BUGS[name].shows in result.stdout


PROMPT_NODES = "with the same answers from prompt nodes"


@pytest.mark.long
@pytest.mark.parametrize(
    ("program", "function", "old", "new"),
    [
        (BOUNDED_SCAN, "searches:rejoin_scan", "key_beg is None", "True"),
        (BOUNDED_SCAN, "searches:rejoin_scan", "key_beg > key_end", "key_beg >= key_end"),
        (BOUNDED_SCAN, "searches:_may_go_on", "item.resumes_at is not None", "False"),
        (BOUNDED_SCAN, "matching:comparison", "(PfsType.MASTER, *SOFT_TYPES)", "()"),
        ("look across the end of a block", "matching:comparison", "tid_of(on, chain) == view.tid", "False"),
        ("look across the end of a block", "ascent:can_search", "_covers(block, beg, end)", "True"),
    ],
)
def test_a_member_that_is_lost_at_one_bad_block_is_missed_at_the_next(program, function, old, new, monkeypatch):
    if old in ("item.resumes_at is not None", "(PfsType.MASTER, *SOFT_TYPES)"):  # those repairs keep the member anyway
        leave_out_the_repairs_across_calls(monkeypatch)
    with injected(Edit(f"hammer2_cluster.original.{function}", old, new)):
        assert any(PROMPT_NODES in rule for rule in rules_broken_by(program))


@pytest.mark.long
def test_a_stale_slave_excuses_no_failure():
    size = Size("four masters, and slaves behind and ahead", calls=2, faults=2, kinds=Faults.BAD_ANSWERS)
    results = search(size._replace(alike_faults=False, only_masters=True, program=BOUNDED_SCAN), LATE_PROGRAMS)
    with injected(Edit("hammer2_cluster.original.searches:rejoin_scan", "key_beg is None", "True")):
        assert any(PROMPT_NODES in str(result.violation) for result in results)


def rules_broken_by(program):
    for size in DEFAULT:
        if size.program == program:
            yield from (result.violation.rule for result in search(size, LATE_PROGRAMS) if result.violation)


@pytest.mark.slow
def test_a_node_that_does_not_rejoin_fails_the_retry():
    with injected(Edit("hammer2_cluster.runners.front_end:FrontEnd.receive", "self.may_join", "False")):
        assert any("After a reconnect" in rule for rule in rules_broken_by(RETRY))


def two_snapshots(client):
    top = client.top()
    if client.lock(top):
        if client.snapshot(top):
            client.snapshot(top)
        client.unlock(top)
    client.drop(top)


class CancelsTheSecondSnapshot:
    """A schedule in which node 0 may disconnect first. The other nodes have begun the call when it is cancelled."""

    def __init__(self, loses_a_node):
        self.loses_a_node = loses_a_node

    def slow_nodes(self, _run):
        return Slow(())

    def answer(self, _run, _node, _question, answers):
        return answers[0]

    def lost_node(self, run, nodes):
        has_two = len(run.model.snapshots_on(0)) == 2
        return 0 if self.loses_a_node and has_two and 0 in nodes and not run.lost else None

    def cancels(self, run):
        return len(run.model.snapshots_on(0)) == 2

    def ends_episode(self, _run):
        return True


@pytest.mark.parametrize(("loses_a_node", "blamed"), [(False, "0, 1, 2"), (True, "1, 2")])
def test_a_cancelled_snapshot_is_found_beside_an_earlier_one_and_beside_a_lost_node(loses_a_node, blamed):
    def cancel():
        LateRun(WORLDS["three masters"], REPAIRED, CancelsTheSecondSnapshot(loses_a_node)).run_program(two_snapshots)

    cancel()
    keeps_it = Edit("hammer2_cluster.original.snapshot:snapshot_on_every_node", "error or i in write.failed", "False")
    with injected(keeps_it), pytest.raises(Violation, match=rf"cancelled leaves nothing.*\[{blamed}\]"):
        cancel()


@pytest.mark.slow
def test_the_printed_command_finds_the_violation_again():
    with injected(*BUGS["a change in memory skips a late member"].edits):
        first = CliRunner().invoke(main, [])
        [command] = [line for line in first.stdout.splitlines() if line.startswith("Reproduce with: ")]
        words = shlex.split(command)
        again = CliRunner().invoke(main, words[words.index("-m") + 2 :])
    assert (first.exit_code, again.exit_code, again.stdout) == (1, 1, first.stdout)


def test_a_load_before_the_first_vote_does_not_end_the_search_of_its_program():
    """The first vote drops both slaves, and the second load comes after it."""
    size = Size("four masters, and slaves behind and ahead", calls=1, whole_clusters=True)
    records = SequentialRun(PROGRAMS["load"], size.world, REPAIRED).records
    [first_vote] = [number for number, record in enumerate(records) if record.call.name == "lock"]
    starts = {result.plan.start for result in search(size, {"load": PROGRAMS["load"]})}
    assert {0, first_vote, first_vote + 1} <= starts


@pytest.mark.slow
def test_an_element_of_a_lost_soft_master_can_be_offered_to_the_masters():
    result = run("move under an older parent", "three masters and a soft master", "--deep")
    assert result.exit_code == 0, result.output


def test_a_pass_names_its_bounds_and_heuristics():
    result = run("copy", "four masters, and slaves behind and ahead")
    assert result.exit_code == 0
    assert all(text in result.stdout for text in (*REDUCTIONS, "2 waiting calls", "1 × disconnect", "one program only"))


@pytest.mark.parametrize(
    ("program", "world"), [("copy", "nine masters"), ("nothing", "four masters, and slaves behind and ahead")]
)
def test_an_unknown_name_is_bad_usage(program, world):
    assert run(program, world).exit_code == 2


def test_the_programs_call_every_operation():
    called = set()
    for program in PROGRAMS.values():
        called |= {record.call.name for record in SequentialRun(program, WORLDS["a master"], REPAIRED).records}
    assert set(OPERATIONS) - called == {"wdata"}  # the call ``edit`` makes it


def test_every_node_may_fail_in_a_default_size():
    assert any(size.faults >= len(size.world.specs) > 1 and size.kinds == Faults.OF_NODES for size in DEFAULT)


def test_a_deep_search_includes_the_default_one():
    assert set(DEFAULT) < set(DEEP)


@pytest.mark.long
@pytest.mark.parametrize("heuristic", ["alike_faults", "shared_episodes", "only_masters", "whole_clusters"])
def test_each_heuristic_only_saves_runs(heuristic):
    programs = {name: PROGRAMS[name] for name in ("copy", "find what some lack")} | {"again": PROGRAMS["copy"]}
    world = "three masters and a slave" if heuristic == "only_masters" else "three masters, the last lacks a key"
    size = Size(world, calls=1, faults=2, kinds=Faults.DISCONNECTS)
    with_it, without = ([*search(size._replace(**{heuristic: is_on}), programs)] for is_on in (True, False))
    assert len(with_it) < len(without)
    assert not [result.story for result in without if result.violation]


def test_a_search_begins_with_the_sample_and_has_each_size_once(monkeypatch):
    def sizes_of(*options):
        searched = []
        monkeypatch.setattr(command, "results_of", lambda _, sizes, sampled: searched_in(sizes, sampled, searched))
        result = CliRunner().invoke(main, options)
        assert result.exit_code == 0, result.output
        assert ("sample" in result.stdout.splitlines()[-1]) == ("--quick" in options)
        return searched

    def searched_in(sizes, sampled, searched):
        searched += sizes[:sampled], sizes[sampled:]
        return (command.Searched(1, {}) for _ in sizes)

    sample, rest = sizes_of()
    assert Counter(sample + rest) == Counter(DEFAULT)
    assert sizes_of("--quick") == [sample, []]
    assert "two masters" in {size.name for size in sample}
