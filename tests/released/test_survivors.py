"""The released functions and commands for mutants of the store that survive the tests."""

import importlib
import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from hammer2_cluster.replication.failure import replacements
from hammer2_proofs.engines.mutation._released_survivors import keep, load_survivors, made_again, place_of
from hammer2_proofs.engines.mutation.mutants import Mutant, mutate
from tests.support.paths import ROOT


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


@pytest.mark.long
@pytest.mark.parametrize(
    ("command", "result"),
    [
        ("-m hammer2_proofs.hunt_survivors --seconds 1", r"expose ([1-9]\d*) of \d+ injected bugs"),
        ("tools/mutate_store.py --of failures --keep --sample 1", "1 of 1 mutants"),
        ("-m hammer2_oracle.mutation store hammer2_cluster.storage.tree.chain --sample 1", "1 of 1 mutants"),
    ],
)
def test_the_released_commands_run_the_listed_bugs_and_say_so(command, result):
    finished = subprocess.run([sys.executable, *command.split()], cwd=ROOT, capture_output=True, text=True, check=True)
    assert re.search(result, finished.stdout.splitlines()[-1])
    assert finished.stderr
