"""The proof of the votes rejects wrong copies, and accepts harmless edits."""

import json
import py_compile
import re
import sys
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_plain import marks, vote
from hammer2_proofs.engines.mutation.injection import read_bugs
from hammer2_proofs.folders.proof import Proof
from hammer2_proofs.port.copies import Unfit
from hammer2_proofs.port.folder import Port, postconditions_of, preconditions_of
from hammer2_proofs.port.reach import Standing
from hammer2_proofs.support.status import ExitStatus
from tests.support.port_kit import copy_of_the_port, replace_once

EDITS = read_bugs(Path(__file__).with_name("port_bugs.toml"))
CONTRACTS = [
    (module, decorator, condition.__name__)
    for module, function in (("vote", vote.winners), ("vote", vote.decide), ("marks", marks.new_marks))
    for decorator, conditions in (("require", preconditions_of), ("ensure", postconditions_of))
    for condition in conditions(function)
]
IN_CI = {
    "half is a quorum",
    "a write clears the old marks",
    "a contract shares the bug",
    "a contract says nothing",
    "a precondition says nothing",
    "an inner call breaks a precondition",
    "a snapshot raises without a PFS",
    "the written chain is a member",
    "parameter names are swapped",
    "the marks are a class variable",
    "the marks change an argument",
    "the best member depends on the order of a set",
    "owner_of goes up only once",
    "a range is huge",
    "a vote reads a parent",
    "common idioms",
}

SIZE_OF = "def size_of(chain):\n    if chain.bytes == 7:\n        return 1\n    return chain.bytes\n\n\n"
BRANCHES = """
    if chain.bytes < 0: return None
    if chain.bytes < -1:
        raise ValueError
    if chain.bytes > 9 and size_of(chain) == 1:
        return 0
"""
"""No run takes these. The vote runs ``size_of`` apart from its caller, and only the caller rules out its branch."""


def unreached_in(proof, name):
    [function] = [each for each in proof.reach.having(Standing.PARTLY_PROVED) if each.name == name]
    lines = function.file.read_text().splitlines()
    return [lines[number - 1].strip() for number in proof.reach.unreached_lines(function)]


def report_on(package, slots):
    """Return the empty string after a proof."""
    try:
        proof = Proof(package)
        status = proof.run(slots)
    except Unfit as refusal:
        return "refused: " + re.fullmatch(rf"{re.escape(str(package))}/\w+\.py:\d+: (.*)", refusal.message)[1]
    if status is ExitStatus.AGREE:
        return ""
    assert status is ExitStatus.DIFFER, proof.answers[-1]
    return "\n".join([proof.answers[-1].headline, *proof.answers[-1].explanation])


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.slow if name in IN_CI else pytest.mark.long) for name in EDITS]
)
def test_only_a_harmless_edit_is_proved(name, tmp_path):
    edit = EDITS[name]
    report = report_on(copy_of_the_port(tmp_path, *edit.edits), int(edit.check))
    assert edit.shows in report if edit.shows else not report


@pytest.mark.slow
def test_every_function_of_the_votes_and_the_marks_is_proved_and_any_other_is_named(tmp_path):
    package = copy_of_the_port(tmp_path)
    (package / "helpers.py").write_text("def union(one, other):\n    return one | other\n\ndef unused():\n    pass\n")
    replace_once(package / "marks.py", "import icontract\n", "import icontract\nfrom .helpers import union\n")
    replace_once(package / "marks.py", "marks | to_mark(", "union(marks, set()) | to_mark(")
    replace_once(package / "vote.py", "def identity_of(", f"{SIZE_OF}def identity_of(")
    replace_once(package / "vote.py", "    return chain.bref.type,", f"{BRANCHES}    return chain.bref.type,")
    proof = Proof(package)
    assert proof.run(2) is ExitStatus.AGREE
    left = [*proof.reach.not_proved()]
    assert {"topology.py", "helpers.py (unused)"} <= {*left}
    assert not [name for name in left if name.startswith(("vote.py", "marks.py", "theorems.py"))]
    assert unreached_in(proof, "identity_of") == ["if chain.bytes < 0: return None", "return 0"]
    assert unreached_in(proof, "size_of") == ["return 1"]


@pytest.mark.long
@pytest.mark.parametrize(("module", "decorator", "contract"), CONTRACTS)
def test_a_copy_without_one_of_the_contracts_is_refused(module, decorator, contract, tmp_path):
    package = copy_of_the_port(tmp_path)
    file = package / f"{module}.py"
    file.write_text(file.read_text().replace(f"@icontract.{decorator}({contract})\n", ""))
    assert f"lacks the contract {contract}" in report_on(package, 1)


@pytest.mark.long
@pytest.mark.parametrize("contract", [contract for _, _, contract in CONTRACTS])
def test_a_contract_that_is_always_true_is_refuted(contract, tmp_path):
    file = copy_of_the_port(tmp_path) / "theorems.py"
    file.write_text(re.sub(rf'(?s)(def {contract}\(.*?""".*?"""\n)', r"\1    return True\n", file.read_text()))
    assert re.match(rf"{contract} \(.*\) is weaker", report_on(file.parent, 2))


def test_a_missing_function_is_refused(tmp_path):
    package = copy_of_the_port(tmp_path)
    for name in ("structures", "marks", "ascent"):
        (package / f"{name}.py").write_text((package / f"{name}.py").read_text().replace("owner_of", "owner"))
    assert report_on(package, 1).startswith("refused: the function owner_of is missing")


def test_a_flat_copy_gets_one_line(tmp_path):
    (tmp_path / "vote.py").touch()
    with pytest.raises(click.ClickException, match="write a new copy"):
        Proof(tmp_path)


def test_loading_ignores_bytecode_and_leaves_no_trace(tmp_path):
    package = copy_of_the_port(tmp_path)
    py_compile.compile(package / "marks.py", invalidation_mode=py_compile.PycInvalidationMode.UNCHECKED_HASH)
    replace_once(package / "marks.py", "HARD = (PfsType.MASTER, PfsType.SLAVE)", "HARD = ()")
    port, before = Port(package), ({*package.rglob("*")}, [*sys.path], dict(sys.modules))
    with port.imported():
        assert port.function("marks.to_mark").__globals__["HARD"] == ()
    assert ({*package.rglob("*")}, sys.path, sys.modules) == before


@pytest.mark.long
def test_the_json_of_a_pass_names_the_lines_that_no_run_reaches(tmp_path):
    package = copy_of_the_port(tmp_path)
    old = "    cluster.flags |= ClusterFlag.LOCKED\n"
    replace_once(package / "locking.py", old, f"{old}    if cluster.refs > 99:\n        cluster.refs = 0\n")
    line = (package / "locking.py").read_text().splitlines().index("        cluster.refs = 0") + 1
    result = CliRunner().invoke(main, ["prove", "--source", str(package), "--slots", "1", "--json"])
    report = json.loads(result.stdout)
    [lock] = [each for each in report["partly_proved"] if each["function"] == "lock"]
    assert (result.exit_code, lock["file"], line in lock["lines"]) == (0, "locking.py", True)
    assert "snapshots.py" in report["not_proved"]
    assert 0 < report["statements"]["reached"] < report["statements"]["total"]
