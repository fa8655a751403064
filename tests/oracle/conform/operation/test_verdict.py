"""The verdict of `conform` counts operations, and its defaults find bugs that a port's author has made."""

import json
import sys
from importlib import import_module
from pathlib import Path

import pytest
from click.testing import CliRunner
from junitparser import JUnitXml

from hammer2_oracle.cli import main
from hammer2_oracle.operations.record import OPERATIONS
from hammer2_proofs.support.status import ExitStatus
from tests.support.paths import PORTS

pytestmark = pytest.mark.slow

PORT = [str(PORTS / "operations_port.py"), "seed", "seed"]
QUICK = ["--programs", "33", "--examples", "1"]


@pytest.fixture(autouse=True)
def empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def conform(options, *port):
    return CliRunner().invoke(main, ["conform", "--accept=no-flushed-data", *options, "--", sys.executable, *port])


def test_every_report_names_an_operation_without_an_agreeing_case():
    result = conform([*QUICK, "--junit", "report.xml"], *PORT, "skip")
    assert result.exit_code == ExitStatus.AGREE
    assert result.stdout.endswith(": lookup\n")
    [suite] = JUnitXml.fromfile("report.xml")
    skipped = {case.name: case.is_skipped for case in suite if case.classname == "conform.operations"}
    assert skipped == {name: name == "lookup" for name in OPERATIONS}
    assert json.loads(conform([*QUICK, "--json"], *PORT, "skip").stdout)["unchecked_operations"] == ["lookup"]


def test_a_pass_names_an_operation_that_was_skipped_in_part():
    result = conform(["--programs", "33", "--examples", "10"], *PORT, "skip-shared")
    assert result.exit_code == ExitStatus.AGREE
    assert result.stdout.endswith(": lock\n")


def test_a_partial_port_is_asked_only_for_the_operations_that_it_declares():
    report = json.loads(conform([*QUICK, "--json"], *PORT, "skip", "lock", "unlock").stdout)
    assert (report["status"], report["skipped"]) == (ExitStatus.AGREE, 0)
    assert {*report["unchecked_operations"]} == {*OPERATIONS} - {"lock", "unlock"}


def test_a_skip_of_a_declared_operation_is_undecided():
    result = conform(QUICK, *PORT, "skip", *OPERATIONS)
    assert result.exit_code == ExitStatus.UNDECIDED
    assert "lookup" in result.stdout.splitlines()[-2]


def test_an_unknown_operation_is_refused_in_one_line():
    result = conform(QUICK, *PORT, "", "lok")
    assert result.exit_code == ExitStatus.BAD_INPUT
    assert "'lok'" in result.stderr.splitlines()[-1]


BUGS = {
    "embedded data is not copied": ("modsync", "modifying", "INODE if self.has_block_table():", "INODE:"),
    "slot 0 is copied": ("modsync", "modifying", "focus = focus_of(cluster)", "focus = cluster.array[0].chain"),
    "no second resolve": ("modify", "modifying", " or has_focus_failed", ""),
    "keys are doubles": ("lookup", "matching", "*self._key_nexts.values()])", "*self._key_nexts.values()], key=float)"),
    "a name has one byte for each letter": ("snapshot", "snapshot", "dirhash(name)", "dirhash('x' * len(name))"),
    "no block table": ("snapshot", "snapshot", "[TABLE] = deref(ripdata)[TABLE]", ""),
}


@pytest.mark.long
@pytest.mark.parametrize(("operation", "module", "right", "wrong"), BUGS.values(), ids=BUGS)
def test_the_defaults_find_a_bug_under_the_semantics_of_the_original(operation, module, right, wrong):
    original = import_module(f"hammer2_cluster.original.{module}")
    Path("mutant.py").write_text(Path(original.__file__).read_text().replace(right, wrong))
    result = conform(["--json"], str(PORTS / "mutated.py"), original.__name__, "mutant.py", *PORT, "", operation)
    assert json.loads(result.stdout)["operations"][operation]["differs"] > 0
