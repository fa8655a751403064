"""The explorer counts exactly, refuses what it cannot translate, and reports an incomplete search."""

import json
import os
import pty
import re
import signal
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from click.testing import CliRunner

from hammer2_models.transition_system import Action, Model, StepInvariant, replaced
from hammer2_oracle.cli.commands.explore import explore
from hammer2_proofs.engines.explorer import calibration, machine, progress
from hammer2_proofs.engines.explorer.dialect.terms import NotInDialect
from hammer2_proofs.engines.explorer.generate import Kernels
from hammer2_proofs.engines.explorer.itf import export
from hammer2_proofs.engines.explorer.layout import FieldOverflow, Layout
from hammer2_proofs.engines.explorer.progress import check
from hammer2_proofs.engines.explorer.report import traces
from hammer2_proofs.engines.explorer.search import Found, Progress, search
from hammer2_proofs.replication.protocol.models import build
from hammer2_proofs.support.command_lines import program
from tests.support import naive_search
from tests.support.toolchain_kit import needs_a_memory_limit

SIX_STEPS = ["Lock", "Begin", "ModifyNode(0)", "Commit", "Unlock", "Disconnect(0)"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("tids", "symmetry", "states", "transitions", "depth"),
    [
        (2, False, 295_334, 2_174_679, 38),
        (2, True, 57_182, 422_797, 38),
        (3, False, 1_079_016, 8_021_521, 42),
        (3, True, 203_184, 1_516_515, 42),
        (5, False, 6_449_116, 48_684_868, 50),
        (5, True, 1_187_716, 8_998_032, 50),
    ],
)
def test_calibration_counts_match_other_model_checkers(
    tids: int, symmetry: bool, states: int, transitions: int, depth: int
) -> None:
    found = search(calibration.model(3, 1, tids), symmetry=symmetry)
    assert (found.states, found.transitions, found.depth) == (states, transitions, depth)
    assert found.complete
    assert not found.broken
    assert not found.never


@pytest.mark.long
@pytest.mark.parametrize("workers", [2, 3])
def test_workers_lose_no_state_in_levels_of_many_rounds(workers: int) -> None:
    assert search(calibration.model(3, 1, 5), workers=workers).states == 6_449_116


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, 2, 5, 1000])
@pytest.mark.parametrize("symmetry", [False, True])
def test_injected_bug_is_found_in_six_steps(workers: int, symmetry: bool) -> None:
    broken = traces(search(calibration.model(3, 1, 3, bug=True), symmetry=symmetry, workers=workers))
    assert list(broken) == ["a quorum of an unlocked cluster has what is committed"]
    titles = [step.title for step in next(iter(broken.values())).steps]
    # The workers may find different traces of the same length.
    assert sorted(title.partition("(")[0] for title in titles) == sorted(t.partition("(")[0] for t in SIX_STEPS)
    if workers == 1 and not symmetry:
        assert titles == SIX_STEPS


@pytest.mark.long
@pytest.mark.parametrize("symmetry", [False, True])
@pytest.mark.parametrize("bounds", [(1, 1, 2, False), (2, 1, 1, False), (3, 0, 1, False), (2, 0, 2, True)])
def test_compiled_search_agrees_with_the_reference(bounds: tuple[int, int, int, bool], symmetry: bool) -> None:
    masters, slaves, tids, bug = bounds
    model = calibration.model(masters, slaves, tids, bug=bug)
    found, expected = search(model, symmetry=symmetry, keep_going=True), naive_search.explore(model, symmetry=symmetry)
    assert (found.states, found.transitions, found.depth) == (expected.states, expected.transitions, expected.depth)
    assert (found.hash, found.actions) == (expected.hash, expected.actions)
    assert {name: len(trace.steps) for name, trace in traces(found).items()} == expected.broken
    assert {name for name, state in found.reached.items() if state is None} == {
        name for name, depth in expected.reached.items() if depth is None
    }


@pytest.mark.slow
def test_kernel_is_not_reused_for_another_bound() -> None:
    assert Kernels(calibration.model(3, 1, 2)).text != Kernels(calibration.model(3, 1, 3)).text
    for tids, states in ((2, 295_334), (3, 1_079_016), (2, 295_334)):
        assert search(calibration.model(3, 1, tids)).states == states


@pytest.mark.slow
def test_second_start_compiles_nothing(tmp_path: Path) -> None:
    program = """
from hammer2_proofs.engines.explorer import calibration, machine
from hammer2_proofs.engines.explorer.search import search
made, compiled = machine.compile_object, []
machine.compile_object = lambda *given: compiled.append(given) or made(*given)
print(search(calibration.model(2, 1, 1)).states, len(compiled))
"""
    command = [sys.executable, "-c", program]
    environment = {**os.environ, "HAMMER2_CACHE": str(tmp_path)}
    first = subprocess.run(command, env=environment, capture_output=True, text=True, check=True)
    second = subprocess.run(command, env=environment, capture_output=True, text=True, check=True)
    assert first.stdout.split() == ["2224", "1"]
    assert second.stdout.split() == ["2224", "0"]


@pytest.mark.parametrize("damage", [0, 100, 5000])
def test_corrupt_cached_machine_code_is_rebuilt(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, damage: int) -> None:
    monkeypatch.setenv("HAMMER2_CACHE", str(tmp_path))
    text = "def entry_three() -> int:\n    return 3\n"
    code = machine.cached_object(text)
    [file] = (tmp_path / "explorer").iterdir()
    whole = file.read_bytes()
    file.write_bytes(whole[:damage])
    assert machine.cached_object(text) == code
    assert file.read_bytes() == whole


class Bounds(NamedTuple):
    high: int


class Item(NamedTuple):
    value: int = 0
    on: bool = False


class Counter(NamedTuple):
    items: tuple[Item, ...]
    total: int = 0


def bump(m: Bounds, s: Counter, i: int) -> Counter | None:
    item = s.items[i]
    if s.total >= m.high:
        return None
    item = item._replace(value=item.value + 1, on=not item.on)
    return s._replace(total=s.total + 1, items=replaced(s.items, i, item))


def never_enabled(m: Bounds, s: Counter) -> Counter | None:
    if s.total <= m.high:
        return None
    return s._replace(total=0)


def the_total_is_at_most_two(_m: Bounds, s: Counter) -> bool:
    return s.total <= 2


def the_total_rises_to_three_at_most(_m: Bounds, before: Counter, after: Counter) -> bool:
    return after.total <= 3 or before.total == 0


def an_item_is_at_nine(_m: Bounds, s: Counter) -> bool:
    return any(item.value == 9 for item in s.items)


def all_items_are_on(_m: Bounds, s: Counter) -> bool:
    return all(item.on for item in s.items)


BUMP: Action[Bounds, Counter] = Action("Bump", bump, ("items",))


def counter(high: int, largest: int, **changes: object) -> Model[Bounds, Counter]:
    arguments: dict[str, object] = {
        "name": "counter",
        "setup": Bounds(high),
        "initial": (Counter((Item(), Item())),),
        "sizes": {"items": 2},
        "ranges": {"items.value": largest, "total": high},
        "actions": (BUMP,),
        "alike": ((0, 1),),
        "symmetric": "items",
        **changes,
    }
    return Model(**arguments)  # type: ignore[arg-type]  # the arguments of a test


def test_small_model_has_the_expected_counts() -> None:
    # All pairs (a, b) with a + b <= 3; up to exchange: (0,0) (0,1) (0,2) (1,1) (0,3) (1,2).
    found = search(counter(3, 3))
    assert (found.states, found.transitions, found.depth) == (10, 12, 3)
    assert search(counter(3, 3), symmetry=True).states == 6


def test_field_that_overflows_is_refused_and_never_wrapped() -> None:
    with pytest.raises(FieldOverflow, match=r"Bump: items\[0\]\.value = 3 is outside 0\.\.2"):
        search(counter(3, 2))
    with pytest.raises(FieldOverflow, match="is outside"):
        Layout(counter(3, 2)).pack(Counter((Item(value=-1), Item())))


def test_field_too_large_for_the_machine_is_refused_before_anything_runs() -> None:
    with pytest.raises(TypeError, match=r"items\.value goes up to 32767"):
        Layout(counter(3, 2**15 - 1))


def test_state_round_trips_through_packing() -> None:
    layout = Layout(counter(3, 5))
    state = Counter((Item(5, on=True), Item(2)), total=3)
    assert layout.unpack(layout.pack(state)) == state
    assert layout.build(layout.flatten(state)) == state


def test_action_never_enabled_and_a_witness_never_reached_are_reported() -> None:
    never: Action[Bounds, Counter] = Action("NeverEnabled", never_enabled)
    actions = (BUMP, never)
    found = search(counter(3, 3, actions=actions, witnesses=(an_item_is_at_nine, all_items_are_on)))
    assert found.never == ["NeverEnabled", "an item is at nine"]
    assert found.reached["all items are on"] is not None


def test_state_and_step_invariants_get_shortest_counterexamples() -> None:
    model = counter(
        5,
        5,
        invariants=(the_total_is_at_most_two,),
        step_invariants=(StepInvariant(the_total_rises_to_three_at_most),),
    )
    broken = traces(search(model, keep_going=True))
    assert {name: len(trace.steps) for name, trace in broken.items()} == {
        "the total is at most two": 3,
        "the total rises to three at most": 4,
    }
    # A search stops at the end of the first level that violates an invariant.
    assert search(model).depth == 4


def test_memory_exhaustion_is_undecided() -> None:
    found = search(calibration.model(3, 1, 3), memory=2**20)
    assert found.stopped == "out of memory"
    assert not found.complete
    assert 0 < found.states < 1_079_016


@pytest.mark.slow
def test_interrupt_is_undecided_and_keeps_partial_results() -> None:
    def interrupt(progress: Progress) -> None:
        assert progress.states > 0
        raise KeyboardInterrupt

    found = search(calibration.model(3, 1, 5), progress=interrupt)
    assert found.stopped == "interrupted"
    assert 0 < found.states < 6_449_116


def test_depth_limit_ends_undecided() -> None:
    found = search(counter(3, 3), depth=2)
    assert (found.depth, found.complete, found.states) == (2, False, 6)


def goes_both_ways(_m: Bounds, s: Counter, i: int) -> Counter | None:
    item = s.items[i]
    return s._replace(items=replaced(s.items, i, item._replace(on=not item.on)))


def test_liveness_check_reports_unreachable_goals_cycles_and_deadlocks() -> None:
    held = search(counter(3, 3, goal=an_item_is_at_nine))
    assert [failure.what for failure in check(held)] == [
        "unreachable: an item is at nine",
        "may stop before: an item is at nine",
    ]
    # Item 0 can be toggled forever. Item 1 must be toggled only under fairness per item.
    toggled = counter(0, 0, goal=all_items_are_on)
    unfair: Action[Bounds, Counter] = Action("Toggle", goes_both_ways, ("items",), fair=False)
    fair_in_all: Action[Bounds, Counter] = Action("Toggle", goes_both_ways, ("items",))
    avoided, ended = "1 fair cycles never reach", "may stop before"
    for action, failing in ((unfair, [avoided, ended]), (fair_in_all, [avoided])):
        model = Model(**{**vars(toggled), "actions": (action,)})
        assert [failure.what.partition(":")[0] for failure in check(search(model))] == failing


def leaves(m: Bounds, s: Counter) -> Counter | None:
    if s.total >= m.high:
        return None
    return s._replace(total=s.total + 1)


def nothing_is_left(_m: Bounds, s: Counter) -> bool:
    return s.total == 1


@pytest.mark.parametrize("fair", [True, False])
def test_exit_from_a_cycle_ensures_progress_only_if_it_is_fair(fair: bool) -> None:
    toggle: Action[Bounds, Counter] = Action("Toggle", goes_both_ways, ("items",))
    leave: Action[Bounds, Counter] = Action("Leave", leaves, fair=fair)
    found = search(counter(1, 0, actions=(toggle, leave), goal=nothing_is_left))
    assert [failure.what.partition(":")[0] for failure in check(found)] == (
        [] if fair else ["1 fair cycles never reach"]
    )


@pytest.mark.parametrize("symmetry", [False, True])
@pytest.mark.parametrize("fair", [True, False])
def test_state_with_only_unfair_actions_is_a_deadlock(fair: bool, symmetry: bool) -> None:
    """The goal is reachable and there is no cycle, but no fair action leads there."""
    leave: Action[Bounds, Counter] = Action("Leave", leaves, fair=fair)
    found = search(counter(1, 0, actions=(leave,), goal=nothing_is_left), symmetry=symmetry)
    stuck = check(found)
    assert [(stall.what, stall.states, stall.cycle) for stall in stuck] == (
        [] if fair else [("may stop before: nothing is left", 1, None)]
    )


def test_goal_reachable_only_through_a_fault_is_unreachable() -> None:
    leave: Action[Bounds, Counter] = Action("Leave", leaves, fault=True)
    stuck = check(search(counter(1, 0, actions=(leave,), goal=nothing_is_left)))
    assert [failure.what.partition(":")[0] for failure in stuck] == [
        "unreachable",
        "may stop before",
    ]


def no_return(m: Bounds, s: Counter) -> Counter | None:
    while s.total < m.high:
        return None
    return s


def uses_a_number_as_a_condition(_m: Bounds, s: Counter) -> Counter | None:
    if s.total:
        return None
    return s


def looks_back(_m: Bounds, s: Counter) -> Counter | None:
    other = s._replace(total=0)
    return s._replace(total=other.total)


def guards_too_late(m: Bounds, s: Counter) -> Counter | None:
    s = s._replace(total=0)
    if s.total == m.high:
        return None
    return s


def reads_a_neighbour_while_it_changes(_m: Bounds, s: Counter) -> Counter | None:
    return s._replace(items=tuple(item._replace(value=s.items[0].value) for item in s.items))


def passes_the_state_while_it_changes(m: Bounds, s: Counter) -> Counter | None:
    return s._replace(items=tuple(item._replace(on=the_total_is_at_most_two(m, s)) for item in s.items))


def loops_over_what_it_changes(_m: Bounds, s: Counter) -> Counter | None:
    for i, item in enumerate(s.items):
        s = s._replace(items=replaced(s.items, i, item))
    return s


def mixes_kinds(_m: Bounds, s: Counter) -> Counter | None:
    x = s.total
    x = s.items[0].on
    return s._replace(total=x)


def counts_from_the_end(_m: Bounds, s: Counter) -> Counter | None:
    return s._replace(items=replaced(s.items, -1, s.items[0]._replace(on=True)))


def reads_from_the_end(_m: Bounds, s: Counter) -> Counter | None:
    return s._replace(total=s.items[-1].value)


def reads_beyond_the_end(_m: Bounds, s: Counter) -> Counter | None:
    return s._replace(total=s.items[2].value)


@pytest.mark.parametrize(
    "function",
    [
        no_return,
        uses_a_number_as_a_condition,
        looks_back,
        guards_too_late,
        reads_a_neighbour_while_it_changes,
        passes_the_state_while_it_changes,
        loops_over_what_it_changes,
        mixes_kinds,
        counts_from_the_end,
        reads_from_the_end,
        reads_beyond_the_end,
    ],
)
def test_code_outside_the_dialect_is_refused_with_its_line(function: object) -> None:
    action: Action[Bounds, Counter] = Action("Refused", function)  # type: ignore[arg-type]  # refused for this
    with pytest.raises(NotInDialect, match=r"test_explorer\.py:\d+: "):
        Kernels(counter(3, 3, actions=(action,)))


def test_invalid_model_bound_or_switch_has_a_clear_error() -> None:
    for name, given, switches, message in (
        ("nothing", {}, set(), "there is no model 'nothing'"),
        ("calibration", {"tids": 16}, set(), "tids is 16: expected 1 to 15"),
        ("calibration", {"writes": 1}, set(), "calibration has no bound 'writes'"),
        ("calibration", {}, {"endless"}, "calibration has no switch 'endless': expected one of bug"),
        ("calibration", {}, {"without-luck"}, "calibration has no mechanism 'luck': expected one of none"),
        ("tree", {}, {"without-luck"}, "tree has no mechanism 'luck': expected one of durable-mark, compare-equal"),
        ("protocol", {"masters": 5, "slaves": 4}, set(), "5 masters and 4 slaves"),
    ):
        with pytest.raises(ValueError, match=message):
            build(name, given, frozenset(switches))


@pytest.mark.slow
def test_command_prints_json_and_exit_status_reflects_the_result(tmp_path: Path) -> None:
    small = ["calibration", "--masters", "2", "--slaves", "1", "--tids", "1"]
    held = CliRunner().invoke(explore, [*small, "--json"])
    assert held.exit_code == 0
    result = json.loads(held.stdout)
    assert (result["model"], result["states"], result["complete"]) == ("calibration", 2224, True)
    assert result["violations"] == []
    assert result["witnesses"]["no master is left"] == 2
    itf = tmp_path / "trace.itf.json"
    broken = CliRunner().invoke(
        explore, ["calibration", "--tids", "3", "--bug", "--json", "--symmetry", "--itf", str(itf)]
    )
    assert broken.exit_code == 1
    assert [len(violation["steps"]) for violation in json.loads(broken.stdout)["violations"]] == [6]
    states = json.loads(itf.read_text())["states"]
    assert [state["#meta"]["index"] for state in states] == list(range(7))
    stopped = CliRunner().invoke(explore, [*small, "--depth", "3", "--json"])
    assert stopped.exit_code == 3
    assert not json.loads(stopped.stdout)["complete"]
    wrong = CliRunner().invoke(explore, ["calibration", "--tids", "99"])
    assert wrong.exit_code == 2
    assert "tids is 99: expected 1 to 15" in wrong.stderr


def test_unwritable_itf_path_is_refused_before_the_search(tmp_path: Path) -> None:
    nowhere = tmp_path / "missing" / "trace.itf.json"
    refused = CliRunner().invoke(explore, ["calibration", "--bug", "--itf", str(nowhere)])
    assert (refused.exit_code, refused.stdout) == (2, "")
    assert f"{nowhere}: No such file or directory" in refused.stderr


@pytest.mark.slow
def test_unreached_action_fails_with_an_explanation() -> None:
    nothing_fails = ["protocol", "--writes", "1", "--elections", "0", "--faults", "0", "--losses", "0"]
    output = CliRunner().invoke(explore, nothing_fails)
    assert output.exit_code == 1
    assert "NEVER: Disconnect" in output.stdout
    assert "the bounds are too small, or the model is wrong" in output.stdout


@pytest.mark.parametrize(
    ("arguments", "complaint"),
    [
        (["calibration", "--tids", "2"], "calibration has no goal to make progress to"),
        (
            ["protocol", "--elections", "2"],
            "progress needs --elections 15 (unlimited): recovery takes an election",
        ),
    ],
)
def test_meaningless_liveness_check_is_refused(arguments: list[str], complaint: str) -> None:
    refused = CliRunner().invoke(explore, [*arguments, "--progress-property"])
    assert refused.exit_code == 2
    assert complaint in refused.stderr


AWAY = ["protocol", "--writes", "1", "--elections", "15", "--faults", "1", "--with", "stay-away", "--progress-property"]


@pytest.mark.slow
def test_liveness_report_says_what_holds_and_what_is_unchecked(tmp_path: Path) -> None:
    itf = tmp_path / "none.itf.json"
    held = CliRunner().invoke(explore, [*AWAY, "--itf", str(itf)])
    assert "holds: once faults stop, this is reachable: " in held.stdout
    assert "holds: no fair cycle avoids it" in held.stdout
    assert f"{itf} is not written: there is no counterexample" in held.stderr
    assert not itf.exists()
    assert "fair cycles were not checked (--symmetry)" in CliRunner().invoke(explore, [*AWAY, "--symmetry"]).stdout


@pytest.mark.long
@pytest.mark.parametrize(("without", "status"), [([], 0), (["--without", "disabled-is-evidence", "--faults", "2"], 1)])
def test_liveness_has_the_same_verdict_with_two_workers(without, status):
    assert [CliRunner().invoke(explore, [*AWAY, *without, "--workers", workers]).exit_code for workers in "12"] == [
        status
    ] * 2


@pytest.mark.slow
def test_liveness_is_undecided_if_successors_were_omitted(monkeypatch: pytest.MonkeyPatch) -> None:
    def leaving_some_out(model: Model[Any, Any], **options: Any) -> Found:  # the options of search
        return replace(search(model, **options), outside=3)

    with pytest.raises(ValueError, match="progress needs all successors: 3 are beyond the bounds"):
        progress.check(leaving_some_out(build("tree", {}, frozenset())))
    monkeypatch.setattr("hammer2_proofs.engines.explorer.search.search", leaving_some_out)
    result = CliRunner().invoke(explore, AWAY)
    assert result.exit_code == 3
    assert "undecided: progress is not judged, because 3 successors were left out" in result.stdout
    assert "once faults stop" not in result.stdout


@pytest.mark.slow
def test_ctrl_c_during_the_liveness_check_is_undecided(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(_: Found) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(progress, "check", interrupted)
    result = CliRunner().invoke(explore, AWAY)
    assert result.exit_code == 3
    assert "holds: equal tids have equal content" in result.stdout
    assert "undecided: interrupted while progress was judged" in result.stdout
    assert "once faults stop" not in result.stdout
    result = CliRunner().invoke(explore, [*AWAY, "--json"])
    output = json.loads(result.stdout)
    assert (output["complete"], output["stopped"]) == (False, "interrupted while progress was judged")
    assert output["states"] == 14_912


@pytest.mark.slow
def test_liveness_violation_is_drawn_and_exported(tmp_path: Path) -> None:
    itf = tmp_path / "stuck.itf.json"
    stuck = CliRunner().invoke(explore, [*AWAY, "--without", "disabled_is_evidence", "--itf", str(itf), "-v"])
    assert stuck.exit_code == 1
    assert "NO PROGRESS: unreachable: " in stuck.stdout
    assert "may stop before: all connected nodes are synchronized: the trace that leads there" in " ".join(
        stuck.stdout.split()
    )
    assert "at first" in stuck.stdout
    assert len(json.loads(itf.read_text())["states"]) > 1


@pytest.mark.slow
def test_keep_going_finds_more_violated_invariants() -> None:
    options = ["--writes", "2", "--elections", "2", "--faults", "15", "--semantics", "seed", "--symmetry"]
    first, all_ = (
        json.loads(CliRunner().invoke(explore, ["protocol", *options, *more, "--json"]).stdout)["violations"]
        for more in ([], ["--keep-going", "--depth", "7"])
    )
    assert len(first) < len(all_)
    assert {violation["invariant"] for violation in first} < {violation["invariant"] for violation in all_}


@pytest.mark.slow
def test_every_model_prints_the_same_object_and_writes_its_counterexample(tmp_path: Path) -> None:
    objects = []
    for number, arguments in enumerate((("calibration", "--bug"), ("protocol", "--without", "flush-before-ack"))):
        itf = tmp_path / f"{number}.itf.json"
        printed = CliRunner().invoke(explore, [*arguments, "--json", "--itf", str(itf)])
        assert printed.exit_code == 1
        result = json.loads(printed.stdout)
        objects.append((set(result), set(result["violations"][0]), set(result["violations"][0]["steps"][0])))
        exported = json.loads(itf.read_text())
        assert [state["action"] for state in exported["states"][1:]] == [
            step["action"] for step in result["violations"][0]["steps"]
        ]
        assert all(set(state) == {"#meta", *exported["vars"]} for state in exported["states"])
    assert objects[0] == objects[1]
    assert {"model", "states", "transitions", "depth", "hash", "complete", "violations", "witnesses"} <= objects[0][0]


@pytest.mark.slow
def test_out_of_memory_reports_the_covered_depth() -> None:
    stopped = CliRunner().invoke(explore, ["calibration", "--memory", "1"])
    assert stopped.exit_code == 3
    covered = re.search(r"undecided: out of memory; all states within (\d+) steps are found", stopped.stdout)
    assert covered is not None
    assert int(covered.group(1)) > 10
    as_object = json.loads(CliRunner().invoke(explore, ["calibration", "--memory", "1", "--json"]).stdout)
    assert (as_object["complete"], as_object["stopped"]) == (False, "out of memory")
    assert 0 < as_object["frontier"] < as_object["states"]


@pytest.mark.slow
def test_unallocatable_memory_limit_is_a_usage_error() -> None:
    needs_a_memory_limit()
    program = """
import resource
resource.setrlimit(resource.RLIMIT_AS, (2**31, 2**31))
from hammer2_oracle.cli.commands.explore import explore
explore()
"""
    command = [sys.executable, "-c", program, "calibration", "--memory", "16384"]
    refused = subprocess.run(command, capture_output=True, text=True, check=False)
    assert refused.returncode == 2
    assert "16384 MiB cannot be allocated; give a smaller memory limit" in refused.stderr


@pytest.mark.slow
def test_ctrl_c_is_undecided_and_reports_partial_results() -> None:
    command = [
        sys.executable,
        "-m",
        "hammer2_oracle.cli.commands.explore",
        "protocol",
        "--clients",
        "2",
        "--writes",
        "3",
    ]
    ours, terminal = pty.openpty()
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=terminal, text=True)
    os.close(terminal)
    with process, os.fdopen(ours, "rb", 0) as seen:
        while b" states, " not in seen.read(1024):  # until it reports progress
            pass
        process.send_signal(signal.SIGINT)
        printed, _ = process.communicate()
    assert process.returncode == 3
    assert "undecided: interrupted; all states within" in printed


def test_refuted_model_prints_how_to_reproduce_it() -> None:
    printed = CliRunner().invoke(explore, ["calibration", "--tids", "3", "--bug"])
    assert printed.exit_code == 1
    assert "violated after 6 steps" in printed.stdout
    assert f"Reproduce with: {program()} explore calibration --tids 3 --bug" in printed.stdout


def test_exported_trace_names_its_variables_and_numbers_its_states() -> None:
    model = calibration.model(3, 1, 3, bug=True)
    name, trace = next(iter(traces(search(model)).items()))
    itf = export(model, name, trace)
    assert itf["vars"] == ["action", "nodes", "locked", "in_flight", "committed"]
    states = itf["states"]
    assert isinstance(states, list)
    assert states[-1]["nodes"][0]["status"] == "GONE"
    assert [state["action"] for state in states] == ["init", *SIX_STEPS]
