"""`make bench` fails if a figure is out of bounds or a measured command fails."""

import importlib
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from bench import Figure, cost_of, exploration
from bench.__main__ import main, modules
from bench._process import side_by_side
from bench._release import compared


@pytest.fixture
def measured(monkeypatch: pytest.MonkeyPatch) -> list[Figure]:
    """Replace all benchmarks by one, and return its list of figures."""
    figures: list[Figure] = []
    monkeypatch.setattr("bench.__main__.modules", lambda: ["only"])
    monkeypatch.setattr("bench.__main__.figures_of", {"only": figures}.__getitem__)
    return figures


def run(*arguments: str) -> Result:
    return CliRunner().invoke(main, arguments)


@pytest.mark.parametrize(
    ("figure", "met"),
    [
        (Figure("start", 0.2, "s", at_most=0.3), True),
        (Figure("start", 0.4, "s", at_most=0.3), False),
        (Figure("speed", 5000, "steps/s", at_least=5000), True),
        (Figure("speed", 4999, "steps/s", at_least=5000), False),
        (Figure("size", 10**9, "B"), True),
    ],
)
def test_a_figure_out_of_bounds_fails(measured: list[Figure], tmp_path: Path, figure: Figure, met: bool) -> None:
    measured += [figure, Figure("other", 1, "s")]
    finished = run("--json", str(tmp_path / "figures.json"))
    assert finished.exit_code == (0 if met else 1)
    assert finished.stdout.splitlines()[-1] == f"bench: 2 figures, {0 if met else 1} out of bounds"
    assert [entry["kept"] for entry in json.loads((tmp_path / "figures.json").read_text())] == [met, True]


@pytest.mark.usefixtures("measured")
def test_a_failing_command_fails_the_benchmark(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(_: str) -> list[Figure]:
        cost = cost_of([sys.executable, "-c", "import sys; sys.exit('no such file')"])
        return [Figure("start", cost.seconds, "s")]

    monkeypatch.setattr("bench.__main__.figures_of", fail)
    finished = run()
    assert finished.exit_code == 2
    assert "no such file" in finished.stderr


@pytest.mark.usefixtures("measured")
def test_an_unknown_benchmark_is_named_together_with_the_known_ones() -> None:
    finished = run("absent")
    assert finished.exit_code == 2
    assert "no benchmark is called 'absent'; there are: only" in finished.stderr


@pytest.mark.slow
def test_the_cost_of_a_command_is_its_time_and_its_cpu_time() -> None:
    spins = "import time\nwhile time.process_time() < 0.2: pass\ntime.sleep(0.2)"
    cost = cost_of([sys.executable, "-c", spins], runs=1)
    assert 0.2 <= cost.cpu_seconds < cost.seconds - 0.1


SPIN_FOR = "import sys, time\nwhile time.process_time() < float(sys.argv[1]): pass\nprint(sys.argv[1])"


@pytest.mark.slow
def test_commands_side_by_side_are_each_charged_their_own_time():
    short, long = side_by_side(*([sys.executable, "-c", SPIN_FOR, seconds] for seconds in ("0.1", "0.6")))
    assert (short.output, long.output) == ("0.1\n", "0.6\n")
    assert 0.1 <= short.cpu_seconds < 0.6 <= long.cpu_seconds


def test_a_failing_command_ends_those_beside_it():
    with pytest.raises(subprocess.CalledProcessError) as caught:
        side_by_side(["sleep", "100000"], [sys.executable, "-c", "raise SystemExit('no such file')"])
    assert "no such file" in caught.value.stderr


def test_a_cost_is_compared_with_the_release_only_if_that_has_run():
    assert [figure.kept for costs in ([1.1, 1], [1.3, 1], [1.3]) for figure in compared("put", costs)] == [True, False]


def test_every_module_of_bench_has_figures() -> None:
    assert "command_line" in modules()
    for name in modules():
        assert callable(importlib.import_module(f"bench.{name}").figures)


def test_the_last_line_names_a_comparison_that_was_not_run(monkeypatch):
    monkeypatch.delenv("TLA2TOOLS", raising=False)
    monkeypatch.setattr("bench.__main__.figures_of", lambda _: list(exploration.beside_tlc(OWN, Path())))
    assert run("exploration").stdout.splitlines()[-1].endswith("; not run: the comparisons with TLC")


OWN = exploration.Run("", 3.0, 3.0, 100.0)


def test_missing_comparison_tools_are_reported_and_skipped(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    monkeypatch.delenv("TLA2TOOLS", raising=False)
    assert list(exploration.beside_tlc(OWN, tmp_path)) == []
    assert "not compared with TLC: name tla2tools.jar in $TLA2TOOLS" in capsys.readouterr().err
    monkeypatch.setenv("TLA2TOOLS", str(tmp_path / "tla2tools.jar"))
    monkeypatch.setenv("PATH", str(tmp_path))
    assert list(exploration.beside_tlc(OWN, tmp_path)) == []
    assert "apt-get install default-jre-headless" in capsys.readouterr().err
    assert list(exploration.beside_spin(OWN, tmp_path)) == []
    assert list(exploration.beside_rumur(OWN, tmp_path)) == []
    messages = capsys.readouterr().err.splitlines()
    assert messages == [f"not compared with {name}: apt-get install {name} gcc" for name in ("spin", "rumur")]


@pytest.mark.slow
@pytest.mark.parametrize(("states", "agrees"), [(exploration.STATES, True), (exploration.STATES - 1, False)])
def test_tlc_must_report_the_same_state_count(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, states: int, agrees: bool
) -> None:
    """Replace java by a script that checks for the model files and prints TLC's last line."""
    java = tmp_path / "java"
    closing = f"{exploration.TRANSITIONS + 1} states generated, {states} distinct states found, 0 states left on queue."
    java.write_text(f"#!/bin/sh\nset -e\ngrep -q SPECIFICATION quorum.cfg\ngrep -q Lock quorum.tla\necho '{closing}'\n")
    java.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("TLA2TOOLS", "tla2tools.jar")
    if agrees:
        [figure] = exploration.beside_tlc(OWN, tmp_path)
        assert (figure.unit, figure.at_least, figure.value < 1) == ("times", 30, True)
    else:
        with pytest.raises(exploration.CountsDiffer, match="TLC counts 6,449,115 states"):
            list(exploration.beside_tlc(OWN, tmp_path))
