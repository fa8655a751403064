"""The output of `explore`: its parameters, and counterexamples drawn as tables."""

import json
import re
from collections.abc import Sequence
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result
from rich.console import Console

from hammer2_models.replication.protocol import notation
from hammer2_models.replication.protocol.state import UNLIMITED
from hammer2_models.transition_system import Model
from hammer2_oracle.cli.commands.explore import explore
from hammer2_oracle.cli.reports.exploration import draw, together
from hammer2_oracle.terminal.earlier_outputs import Output
from hammer2_proofs.engines.explorer.progress import check
from hammer2_proofs.engines.explorer.report import steps_of, traces
from hammer2_proofs.engines.explorer.search import search
from hammer2_proofs.engines.explorer.table import RENUMBERED, columns, rows, whole
from hammer2_proofs.engines.explorer.trace import Trace, fields
from hammer2_proofs.replication.protocol.models import MODELS, build, parameters
from tests.support.optional_packages import needs_packages

MEDIA = "every intact majority has all acknowledged writes"
READ = "hard reads return all acknowledged writes"


def run_explore(*options: str) -> Result:
    return CliRunner().invoke(explore, options)


def lost_write_trace() -> tuple[Model[Any, Any], Trace]:
    """Return a trace that loses a write that was acknowledged before its flush."""
    model = build("protocol", {}, frozenset({"without-flush_before_ack"}))
    return model, traces(search(model))[MEDIA]


def starvation_cycle() -> tuple[Model[Any, Any], Trace]:
    """Return a cycle in which endless writes starve a resynchronization."""
    bounds = {"writes": 1, "elections": UNLIMITED, "faults": 1}
    model = build("protocol", bounds, frozenset({"endless", "without-exclusive_pass"}))
    [stuck] = check(search(model))
    assert stuck.cycle is not None
    return model, stuck.cycle


# ---------------------------------------------------------------- tables


@pytest.mark.slow
def test_the_table_has_a_column_per_node_and_client_and_a_row_of_changes_per_step() -> None:
    model, trace = lost_write_trace()
    heads = columns(trace)
    lines = [*rows(model, trace)]
    assert heads == ["", "action", "node 0", "node 1", "node 2", "client 0", "cluster"]
    begin, deliver = (dict(zip(heads, line, strict=True)) for line in lines[1:3])
    assert begin["client 0"].splitlines() == ["phase write", "tid 0.1", "content a"]
    assert begin["node 0"] == begin["node 1"] == begin["node 2"] == ""
    assert deliver["node 0"].splitlines() == ["volatile 0.1 a", "replies to client 0"]
    assert lines[-1][-1] == "known a"


@pytest.mark.slow
def test_action_arguments_are_labelled_as_client_or_node() -> None:
    model, trace = lost_write_trace()
    actions = [line[1].replace("\n", "") for line in rows(model, trace)]
    assert [action.partition("(")[0] for action in actions] == [
        "at first",
        "Begin",
        "Deliver",
        "Deliver",
        "Acknowledge",
    ]
    assert actions[1:3] == ["Begin(client 0)", "Deliver(client 0, node 0)"]
    assert trace.steps[1].title == "Deliver(0, 0)"


@pytest.mark.slow
def test_the_last_row_shows_the_complete_final_state() -> None:
    model, trace = lost_write_trace()
    last = dict(zip(columns(trace), whole(model, trace), strict=True))
    assert last["node 0"].splitlines() == ["durable 0.0 -", "volatile 0.1 a", "connected", "eligible"]
    assert last["cluster"].splitlines() == ["known a", "begun 1"]


def test_sets_of_writes_and_clients_have_a_notation() -> None:
    bounds = build("protocol", {"writes": 2, "clients": 2}, frozenset()).setup
    assert [notation.writes(bounds, content) for content in (0, 3, 4, 13)] == ["-", "ab", "+", "a+!"]
    assert [notation.clients(bounds, mask) for mask in (0, 2, 3)] == ["no client", "client 1", "clients 0 and 1"]
    assert notation.SHOWN["nodes.cut"](bounds, 2) == "from client 1"
    assert notation.tid(bounds, 35) == "2.3"


def test_a_half_copied_leaf_is_shown_as_mixed() -> None:
    model = build("tree", {}, frozenset({"without-mark_leaf", "without-stamp_last"}))
    [(_, trace)] = traces(search(model)).items()
    heads = columns(trace)
    lines = [*rows(model, trace)]
    leaf = heads.index("element 3")
    copied = ("BeginCopy", "Flush")
    cells = [line[leaf].splitlines() for line in lines if line[1].startswith(copied)]
    assert cells == [["tid 0", "content mixed"], ["durable 0 mixed"]]
    assert notation.data(model.setup, 1) == "1"


@pytest.mark.slow
def test_tid_renumbering_has_its_own_row_so_no_step_lowers_a_tid() -> None:
    model, cycle = starvation_cycle()
    assert [line[1] for line in rows(model, cycle)].count(f"({RENUMBERED})") == 1
    before = cycle.initial
    for step in cycle.steps:
        made = fields(step.state if step.made is None else step.made)
        for path, value in fields(before).items():
            if path.endswith("durable_tid"):
                assert made[path] >= value  # type: ignore[operator]  # a number
        before = step.state
    renumbered = [step["renumbered"] for step in steps_of(cycle) if "renumbered" in step]
    assert [changed["nodes[0].durable_tid"] for changed in renumbered] == [[3, 2]]


def test_a_trace_that_violates_two_invariants_is_drawn_once_with_both() -> None:
    needs_packages("llvmlite")
    printed = run_explore("protocol", "--without", "flush-before-ack", "--keep-going", "--depth", "5")
    assert printed.exit_code == 1
    title = f"violated after 4 steps: {MEDIA}; {READ}"
    assert printed.stdout.count("│ at first") == printed.stdout.count(title) == 1
    assert "expected: An acknowledged write survives as long as a majority" in printed.stdout
    assert "expected: Any answer that a quorum could give now contains every known write" in printed.stdout


def test_only_identical_traces_are_grouped() -> None:
    assert [*together([("a", 1), ("b", 2), ("c", 1)])] == [(["a", "c"], 1), (["b"], 2)]


@pytest.mark.slow
def test_tables_are_not_wrapped_in_a_pipe() -> None:
    needs_packages("llvmlite")
    printed = run_explore("protocol", "--clients", "2", "--without", "flush-before-ack").stdout
    drawn = [line for line in printed.splitlines() if line.startswith("│")]
    assert {line.count("│") for line in drawn} == {9}
    assert all(len(line) > 80 for line in drawn)


@pytest.mark.slow
def test_a_narrow_terminal_gets_one_line_per_cell() -> None:
    model, trace = lost_write_trace()
    for width, table in ((80, False), (120, True)):
        file = StringIO()
        draw(Console(width=width, file=file), model, trace, [whole(model, trace)])
        lines = [line.strip() for line in file.getvalue().splitlines()]
        assert any("┏" in line for line in lines) == table
        assert ("node 1: volatile 0.1 a, replies to client 0" in lines) != table
        assert ("3 Deliver(client 0, node 1)" in lines) != table
        assert any("connected" in line for line in lines)


# ---------------------------------------------------------------- parameters

OTHERS = {
    "protocol": ["--slaves", "1", "--soft-masters", "1", "--fault-epochs", "2", "--losses", "0"],
    "tree": ["--tids", "1"],
    "calibration": ["--masters", "1", "--slaves", "0", "--tids", "1"],
}


def header_and_json(options: Sequence[str]) -> tuple[str, dict[str, Any]]:
    """Return the first line of the text output, and the JSON output."""
    few = [*options, "--depth", "1"]
    return run_explore(*few).stdout.splitlines()[0], json.loads(run_explore(*few, "--json").stdout)


@pytest.mark.long
@pytest.mark.parametrize("model", MODELS)
def test_every_bound_appears_in_text_and_json(model: str) -> None:
    needs_packages("llvmlite")
    for options in ([], OTHERS[model]):
        head, output = header_and_json([model, *options])
        bounds = {key: bound.default for key, bound in MODELS[model].bounds.items()}
        bounds |= {
            key[2:].replace("-", "_"): int(value) for key, value in zip(options[::2], options[1::2], strict=True)
        }
        assert output["bounds"] == bounds
        for key, value in bounds.items():
            stem = key.replace("_", " ").removesuffix("s").removesuffix("e")
            number = "any number of" if MODELS[model].bounds[key].unbounded(value) else value
            assert f"{number} {stem}" in head


@pytest.mark.parametrize("name", MODELS)
def test_every_enabled_switch_is_printed(name: str) -> None:
    for switch in MODELS[name].switches:
        bounds = {"clients": 2} if switch == "split-views" else {}
        model = build(name, bounds, frozenset({switch}))
        assert model.switches == (switch,)
        on = f"with {switch}"
        if switch.startswith("without-"):
            on = switch.replace("without-", "without ").replace("_", "-")
        assert parameters(model)[-1] == on
    assert not any(output.startswith("with") for output in parameters(build(name, {}, frozenset())))


@pytest.mark.slow
def test_switches_and_derived_bounds_appear_in_text_json_and_itf(tmp_path: Path) -> None:
    needs_packages("llvmlite")
    itf = tmp_path / "trace.itf.json"
    options = ["protocol", "--soft-masters", "1", "--with", "operations", "--with", "cold"]
    head, output = header_and_json(options)
    assert head.endswith(", with cold, with operations")
    assert "0 slaves" in head
    assert "1 soft master," in head
    assert output["switches"] == ["cold", "operations"]
    run_explore(*options, "--without", "unique-tids", "--itf", str(itf))
    assert Output.COUNTEREXAMPLE.is_in(itf)
    about = json.loads(itf.read_text())["#meta"]
    assert about["switches"] == ["cold", "operations", "without-unique_tids"]
    assert (about["bounds"]["slaves"], about["bounds"]["soft_masters"]) == (0, 1)


@pytest.mark.slow
def test_symmetry_without_interchangeable_nodes_prints_a_note() -> None:
    needs_packages("llvmlite")
    printed = run_explore("tree", "--tids", "1", "--symmetry")
    assert "no two nodes of this tree are alike: --symmetry changes nothing" in printed.stderr
    assert "up to symmetry" not in printed.stdout
    assert not json.loads(run_explore("tree", "--tids", "1", "--symmetry", "--json").stdout)["symmetry"]
    assert "up to symmetry" in run_explore("calibration", "--tids", "1", "--symmetry").stdout


def test_help_gives_the_meaning_range_and_default_of_each_bound() -> None:
    output = re.sub(r"\s+", " ", run_explore("--help").stdout)
    for key, bound in {
        key: bound for entry in reversed(MODELS.values()) for key, bound in entry.bounds.items()
    }.items():
        assert f"--{key.replace('_', '-')} INTEGER {bound.meaning.capitalize()}: {bound.values}. --" in output
    assert "Elections: 0 to 15 (no bound), default 2." in output
    assert "the interpreter, some 100 MiB, comes on top" in output


@pytest.mark.slow
def test_a_search_that_stopped_early_does_not_call_a_witness_unreachable() -> None:
    needs_packages("llvmlite")
    output = run_explore("protocol", "--semantics", "seed", "--verbose").output
    assert re.search(r"all writes are acknowledged +not so far", output)


@pytest.mark.slow
def test_a_pass_fits_a_screen_and_ends_with_its_bounds() -> None:
    needs_packages("llvmlite")
    lines = run_explore("protocol", "--writes", "1").stdout.splitlines()
    assert len(lines) <= 24
    assert lines[-1].startswith("passed: ")
    assert lines[-1].endswith(lines[0].removeprefix("protocol: "))


@pytest.mark.slow
def test_a_check_that_symmetry_leaves_out_is_named_in_the_last_line_and_in_json() -> None:
    needs_packages("llvmlite")
    options = ["protocol", "--writes=1", "--elections=15", "--with=stay-away", "--progress-property", "--symmetry"]
    shown = run_explore(*options)
    assert (shown.exit_code, shown.stdout.endswith("fair cycles were not checked (--symmetry)\n")) == (0, True)
    assert json.loads(run_explore(*options, "--json").stdout)["restrictions"][-1]["option"] == "--symmetry"
