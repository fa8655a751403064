"""Stored survivors are recognized after unrelated edits, injected into the running code, and killed."""

import importlib
import json
from pathlib import Path

import pytest
from click.testing import CliRunner

import hunt_survivors
import mutate_store
from hammer2_cluster.replication import replacements
from hammer2_proofs.mutation.mutants import Mutant, mutate
from hammer2_proofs.mutation.survivors import keep, kept, made_again, place_of
from hammer2_proofs.schedules.scenarios import EVERY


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
    """Return the exit status and the output."""
    result = CliRunner().invoke(hunt_survivors.main, ["--file", str(file)])
    return result.exit_code, result.output


def test_each_mutant_is_known_by_its_lines_and_what_is_known_of_it_is_kept(
    mutants: tuple[Mutant, ...], file: Path
) -> None:
    places = {place_of(mutant): mutant for mutant in mutants}
    assert len(places) == len(mutants)
    assert made_again(places) == places
    change(file, reason="unobservable")
    keep(mutants[:2], file)
    assert sorted(kept(file).values()) == ["", "", "unobservable"]


def test_a_survivor_is_recognized_after_its_comments_change(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    source = tmp_path / "commented.py"
    source.write_text('def f(a):\n    """Old."""\n    return a < 1  # old\n')
    places = [place_of(it) for it in mutate(importlib.import_module("commented")).mutants]
    source.write_text('def f(a):\n    """New.\n\n    Longer.\n    """\n    # new\n    return a < 1\n')
    assert list(made_again(places)) == places != []


def test_what_the_tests_do_not_notice_is_kept_if_that_is_asked_for(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def judge(mutant: Mutant, *_: object, measured: Path | None = None) -> str:
        if measured is not None:
            measured.write_text("{}")
        return "" if mutant.name == "unchanged" or mutant.line % 2 else "a_test"

    monkeypatch.setattr(mutate_store, "judge", judge)
    monkeypatch.setattr(mutate_store, "KEPT", tmp_path / "kept")
    mutate_store.main([replacements.__name__])
    assert not (tmp_path / "kept").exists()
    mutate_store.main([replacements.__name__, "--keep"])
    assert {mutant.line % 2 for mutant in made_again([*kept(tmp_path / "kept")]).values()} == {1}


def test_a_survivor_is_injected_again_and_found_and_one_whose_text_has_changed_is_gone(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hunt_survivors, "SCENARIOS", [EVERY["a-new-medium"]])
    status, said = hunted(file)
    assert (status, said.startswith("found"), "by exploration of a-new-medium: " in said) == (0, True, True), said
    change(file, before="what stood there once")
    status, said = hunted(file)
    assert (status, said.startswith("gone")) == (1, True), "it says nothing any more"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("function", "scenarios", "by"),
    [
        ("sessions.Session._commit", ["one-write"], "exploration of one-write"),
        ("sessions.Session._commit", [], "days"),
        ("life_cycle.copy", ["one-write"], "the beginning or end of a run"),
    ],
)
def test_code_that_loops_is_found(
    function: str, scenarios: list[str], by: str, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def for_ever(*_: object) -> None:
        while True:
            pass

    monkeypatch.setattr(f"hammer2_cluster.{function}", for_ever)
    monkeypatch.setattr(hunt_survivors, "SCENARIOS", [EVERY[name] for name in scenarios])
    monkeypatch.setattr(hunt_survivors, "bad_walk", lambda *_: ("", 0))
    monkeypatch.setattr(hunt_survivors, "LOOP_SECONDS", 2)
    status, said = hunted(file)
    assert (status, f"by {by}: " in said, "a loop without an end" in said) == (0, True, True), said


def test_code_that_goes_on_is_not_taken_to_loop_in_any_part_of_the_hunt(monkeypatch: pytest.MonkeyPatch) -> None:
    signs: list[object] = []
    monkeypatch.setattr(hunt_survivors, "still_going", lambda *told: signs.append(told))
    monkeypatch.setattr(hunt_survivors, "SCENARIOS", [EVERY["one-write"]])
    for by, _, count in hunt_survivors.attempts(0.01, 2, 0):
        assert len(signs) >= count > 0, by
        signs.clear()


@pytest.mark.parametrize(
    ("what", "reason", "status", "verdict"),
    [("", "", 1, "open"), ("", "a reason", 0, "explained"), ("it breaks", "a reason", 1, "refuted")],
)
def test_what_is_neither_found_nor_explained_or_both_is_wrong(
    what: str, reason: str, status: int, verdict: str, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hunt_survivors, "attempts", lambda *_: [("days", what, 7)])
    change(file, reason=reason)
    ended, said = hunted(file)
    assert (ended, said.startswith(verdict), "7 schedules" in said) == (status, True, True), said
