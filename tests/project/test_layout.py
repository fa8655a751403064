"""spec, impl and proofs stay small, and work without the reference. No other copy of the code takes their place."""

import os
import pkgutil
import subprocess
import sys
import tomllib

import pytest

from hammer2_proofs.port.copies import CHECKS
from tests.support.optional_packages import needs_packages
from tests.support.paths import ROOT

CORE = ("spec", "impl", "proofs")
MAX_LINES = 30_000
PROOF_OF_THE_VOTES = """
import hammer2_proofs.confirming, hammer2_proofs.induction.proof, hammer2_proofs.quorum.questions
from hammer2_proofs.interpreter.circuit import scope
from hammer2_proofs.plain.sequences import Run
from hammer2_proofs.port.folder import Port
from hammer2_proofs.support.paths import PLAIN_PORT
from hammer2_proofs.votes.goals import Comparison, goals

Run().take("flush")
port = Port(PLAIN_PORT)
with port.imported(), scope():
    print({goal.counterexample(60) for goal in goals(port, port, 1, Comparison({}, {}))})
"""


def modules_in(*homes):
    """Return the regular packages and modules that are at the top, or directly in a namespace."""
    found = set()
    for home in homes:
        for namespace in ("", "hammer2_proofs/", "hammer2_proofs/plain/"):
            found |= {
                namespace.replace("/", ".") + each.name for each in pkgutil.iter_modules([ROOT / home / namespace])
            }
    return found


def test_the_three_folders_stay_small():
    files = [file for home in CORE for file in (ROOT / home).rglob("[!.]*") if "__pycache__" not in file.parts]
    assert sum(file.read_bytes().count(b"\n") for file in files if file.is_file()) <= MAX_LINES


def test_the_rule_on_imports_lists_every_module_of_both_sides():
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    [contract] = [each for each in contracts if "hammer2_proofs.theorem" in each.get("source_modules", ())]
    assert {*contract["source_modules"]} == modules_in(*CORE)
    assert {*contract["forbidden_modules"]} == modules_in("reference")


@pytest.mark.slow
def test_every_check_that_imports_the_port_is_imported_anew_for_a_copy():
    needs_packages("importlinter")
    import grimp

    graph = grimp.build_graph("hammer2_plain", "hammer2_proofs", cache_dir=None)
    of_the_port = graph.find_descendants("hammer2_plain")
    importers = {name for module in of_the_port for name in graph.find_modules_that_directly_import(module)}
    anew = tuple(f"hammer2_proofs.{name}." for name in CHECKS)
    assert {name for name in importers - of_the_port if not name.startswith(anew)} == set()


@pytest.mark.slow
def test_the_votes_are_proved_without_the_reference():
    hide = f"import sys; sys.path.remove({str(ROOT / 'reference')!r})"
    done = subprocess.run(
        [sys.executable, "-c", hide + PROOF_OF_THE_VOTES], capture_output=True, text=True, check=False
    )
    assert (done.stderr, done.stdout) == ("", "{None}\n")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("package", "command"),
    [
        ("hammer2_proofs", ["hammer2_oracle", "verify", "--list"]),
        ("hammer2_proofs", ["pytest", "tests/spec/test_vocabulary.py"]),
        ("hammer2_plain", ["pytest", "tests/spec/test_vocabulary.py"]),
    ],
)
def test_another_copy_of_a_package_is_named_and_never_run(tmp_path, package, command):
    (tmp_path / package).mkdir()
    (tmp_path / package / "__init__.py").touch()
    environment = os.environ | {"PYTHONPATH": str(tmp_path)}
    command = [sys.executable, "-m", *command]
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    [line] = done.stderr.strip().splitlines()
    assert (done.returncode > 1, str(tmp_path / package) in line) == (True, True)
