"""Stored survivors are recognized after unrelated edits, injected into the running code, and killed."""

import importlib
import json
from pathlib import Path

import pytest
from click.testing import CliRunner

import mutate_store
from hammer2_cluster.replication.failure import replacements
from hammer2_oracle.mutation import __main__ as command
from hammer2_proofs import hunt_survivors
from hammer2_proofs.engines.mutation.mutants import Mutant, mutate
from hammer2_proofs.engines.mutation.score import MutantResult
from hammer2_proofs.engines.mutation.survivors import keep, load_survivors, made_again, place_of
from hammer2_proofs.store.schedules.scenarios import EVERY


@pytest.fixture(scope="module")
def mutants() -> tuple[Mutant, ...]:
    return mutate(replacements).mutants


@pytest.fixture
def file(mutants: tuple[Mutant, ...], tmp_path: Path) -> Path:
    """A file with one survivor, which fails to record a new medium."""
    keep([one for one in mutants if "`await unlock(on, await create_inode" in one.description], tmp_path / "kept")
    return tmp_path / "kept"


def change(file: Path, **values: str) -> None:
    [entry] = json.loads(file.read_text())
    file.write_text(json.dumps([entry | values]))


def hunted(file: Path) -> tuple[int, str]:
    """Run the survivor hunt, and return its exit status and output."""
    result = CliRunner().invoke(hunt_survivors.main, ["--file", str(file)])
    return result.exit_code, result.output


@pytest.mark.slow
def test_mutants_have_unique_locations_and_keep_their_stored_reasons(mutants: tuple[Mutant, ...], file: Path) -> None:
    places = {place_of(mutant): mutant for mutant in mutants}
    assert len(places) == len(mutants)
    assert made_again(places) == places
    change(file, reason="unobservable")
    keep(mutants[:2], file)
    assert sorted(load_survivors(file).values()) == ["", "", "unobservable"]


def test_survivor_is_recognized_after_its_comments_change(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    source = tmp_path / "commented.py"
    source.write_text('def f(a):\n    """Old."""\n    return a < 1  # old\n')
    places = [place_of(mutant) for mutant in mutate(importlib.import_module("commented")).mutants]
    source.write_text('def f(a):\n    """New.\n\n    Longer.\n    """\n    # new\n    return a < 1\n')
    assert list(made_again(places)) == places != []


@pytest.mark.slow
def test_survivors_are_stored_only_with_the_keep_flag(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def judge(mutant: Mutant, *_: object, measured: Path | None = None) -> MutantResult:
        if measured is not None:
            measured.write_text("{}")
        return MutantResult.of(mutant, "" if mutant.name == "unchanged" or mutant.line % 2 else "a_test")

    monkeypatch.setattr(mutate_store, "judge", judge)
    monkeypatch.setattr(command, "KEPT", tmp_path / "kept")
    monkeypatch.setattr(mutate_store.signal, "signal", lambda *_: None)
    assert CliRunner().invoke(command.main, ["store", replacements.__name__]).exit_code == 0
    assert not (tmp_path / "kept").exists()
    CliRunner().invoke(command.main, ["store", replacements.__name__, "--keep"])
    assert {mutant.line % 2 for mutant in made_again([*load_survivors(tmp_path / "kept")]).values()} == {1}


@pytest.mark.slow
def test_survivor_is_killed_on_rerun_or_reported_gone_if_its_source_changed(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hunt_survivors, "SCENARIOS", [EVERY["a-new-medium"]])
    status, output = hunted(file)
    assert (status, output.startswith("found"), "by exploration of a-new-medium: " in output) == (0, True, True), output
    change(file, before="what stood there once")
    status, output = hunted(file)
    assert (status, output.startswith("gone")) == (1, True), "a stale entry fails the hunt"


@pytest.mark.long
@pytest.mark.parametrize(
    ("function", "scenarios"),
    [("sessions.Session._commit", ["one-write"]), ("sessions.Session._commit", []), ("life_cycle.copy", ["one-write"])],
)
def test_infinite_loop_times_out(
    function: str, scenarios: list[str], file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def loop_forever(*_: object) -> None:
        while True:
            pass

    monkeypatch.setattr(f"hammer2_cluster.{function}", loop_forever)
    monkeypatch.setattr(hunt_survivors, "SCENARIOS", [EVERY[name] for name in scenarios])
    monkeypatch.setattr(hunt_survivors, "bad_walk", lambda *_: ("", 0))
    monkeypatch.setattr(hunt_survivors, "LOOP_SECONDS", 2)
    status, output = hunted(file)
    assert (status, "survivors: 1 timed out" in output, "a loop without an end" in output) == (3, True, True), output


@pytest.mark.long
def test_every_phase_of_the_hunt_reports_progress(monkeypatch: pytest.MonkeyPatch) -> None:
    signs: list[object] = []
    monkeypatch.setattr(hunt_survivors, "still_going", lambda *told: signs.append(told))
    monkeypatch.setattr(hunt_survivors, "SCENARIOS", [EVERY["one-write"]])
    for by, _, count in hunt_survivors.attempts(0.01, 2, 0):
        assert len(signs) >= count > 0, by
        signs.clear()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("what", "reason", "status", "verdict"),
    [("", "", 1, "open"), ("", "a reason", 0, "explained"), ("it breaks", "a reason", 1, "refuted")],
)
def test_survivor_must_be_either_killed_or_explained(
    what: str, reason: str, status: int, verdict: str, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hunt_survivors, "attempts", lambda *_: [("days", what, 7)])
    change(file, reason=reason)
    ended, output = hunted(file)
    assert (ended, output.startswith(verdict), "7 schedules" in output) == (status, True, True), output
