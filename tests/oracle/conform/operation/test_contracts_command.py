"""conform --properties-only on operations, the explanations of the exact mode, and the optional notices."""

import json
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner
from junitparser import JUnitXml

from hammer2_oracle.cli import main
from hammer2_oracle.terminal.restrictions import accept_words
from hammer2_spec.semantics import ACROSS_CALLS, REPAIRED, all_but, describe, parse
from tests.support.c_kit import edited
from tests.support.c_port_kit import build_c_port
from tests.support.paths import PORTS
from tests.support.port_kit import NO_NOTICES

pytestmark = pytest.mark.slow

QUICK = ("--slots=0", "--programs=99", "--examples=16")
REFERENCE = (sys.executable, str(PORTS / "operations_port.py"))
SNAPSHOT = "--only=snapshot"
CONTRACTS = "--properties-only"
NO_RETRY = ("iocb->error && iocb->untried", "0")
NO_HASH = ("hammer2_dirhash(request->name, strlen(request->name));", "")
EARLY_FLUSH = (
    *("        hammer2_flush(trans, chain);\n", ""),
    *("mark_as_snapshot(chain, data, first);", "hammer2_flush(trans, chain); mark_as_snapshot(chain, data, first);"),
)
LOCAL_IDS = (
    "kern_uuidgen(&data->pfs_fsid, 1);\n        kern_uuidgen(&data->pfs_clid, 1);",
    "struct uuid ids[2]; kern_uuidgen(ids, 2); data->pfs_fsid = ids[0]; data->pfs_clid = ids[1];",
)
KEPT_AFTER_A_FAILURE = ("error || contains(failed, slot)", "contains(failed, slot)")


@pytest.fixture(autouse=True)
def _in_an_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(*words):
    return CliRunner().invoke(main, words, catch_exceptions=False)


def conform(*options, port=("./port",)):
    return json.loads(run("conform", "--json", "--save=saved", *QUICK, *options, "--", *port).stdout)


def unchecked(report):
    return [each["what"] for each in report["restrictions"] if "not checked" in each["what"]]


@pytest.mark.long
@pytest.mark.parametrize("semantics", [describe(all_but(*ACROSS_CALLS)), "repaired"])
def test_the_reference_passes_once_its_missing_notices_are_accepted(semantics):
    report = conform(CONTRACTS, *accept_words([*NO_NOTICES, "no-recovery"]), port=(*REFERENCE, semantics))
    assert (report["status"], report["unchecked_operations"]) == (0, [])
    needed = [each["option"] for each in report["restrictions"] if each["what"] in unchecked(report)]
    assert sorted(needed) == sorted(f"--accept {gap}" for gap in NO_NOTICES[: None if semantics == "repaired" else 3])
    assert bool(report["known_defects"]) == (semantics != "repaired")


@pytest.mark.long
@pytest.mark.parametrize("options", [[], [CONTRACTS]], ids=["exact", "contracts"])
def test_a_whole_port_in_c_passes_with_all_notices(options):
    build_c_port()
    report = conform("--only=operations", *options)
    assert (report["status"], report["unchecked_operations"], unchecked(report)) == (0, [], [])


@pytest.mark.parametrize("option", ["--semantics=-counted_masters", "--semantics=auto"])
def test_the_contracts_judge_no_other_semantics(option):
    build_c_port()
    assert run("conform", "--only=ref", CONTRACTS, option, "--", "./port").exit_code == 2


def test_a_failure_is_saved_reported_and_replayed():
    build_c_port(*KEPT_AFTER_A_FAILURE)
    report = conform(SNAPSHOT, CONTRACTS, "--examples=64", "--junit=junit.xml", "--html=page.html")
    [saved] = report["divergences"]
    assert (report["status"], saved["field"], saved["stable"]) == (1, "a failed snapshot is destroyed", True)
    messages = [result.message for suite in JUnitXml.fromfile("junit.xml") for case in suite for result in case.result]
    clause = saved["clause"]
    assert saved["got"] == f"{clause['subject']} is {clause['found']}; it must be {clause['allowed']}"
    assert any(clause["name"] in message and saved["got"] in message for message in messages)
    assert saved["field"] in Path("page.html").read_text()
    replayed = run("replay", "saved", "--", "./port")
    assert replayed.exit_code == 1
    assert all(part in replayed.stdout for part in (saved["got"], *saved["in_the_reference"]))
    assert json.loads(run("replay", "--json", "saved", "--", "./port").stdout)["divergences"][0]["clause"] == clause
    build_c_port(*NO_HASH, *LOCAL_IDS)
    assert run("replay", "saved", "--", "./port").exit_code == 0
    assert conform(SNAPSHOT, CONTRACTS)["status"] == 0

    for damage in ({"roots": []}, {"shared": [999]}, {"faults": {"node 0: load": "fire"}}):
        Path("edited.json").write_text(json.dumps(saved | {"chain_layer": saved["chain_layer"] | damage}))
        assert run("replay", "edited.json", "--", "./port").exit_code == 2


@pytest.mark.parametrize(
    ("edits", "rule"),
    [(NO_HASH, CONTRACTS), (NO_HASH + KEPT_AFTER_A_FAILURE, "is destroyed"), (EARLY_FLUSH, "new ids")],
    ids=["harmless", "harm behind a harmless difference", "harmful"],
)
def test_a_difference_names_the_broken_contract_or_the_other_mode(edits, rule):
    build_c_port(*edits)
    report = conform(SNAPSHOT, "--examples=64")
    assert report["status"] == 1
    assert all(saved["rules"][0].endswith(rule) for saved in report["divergences"])


@pytest.mark.parametrize("options", [[], [CONTRACTS]], ids=["exact", "contracts"])
def test_leaving_out_a_notice_fixes_nothing(options):
    build_c_port(*NO_RETRY)
    options = ["--only=load_async", *options]
    assert conform(*options)["status"] == 1
    build_c_port(*NO_RETRY, "#define H2O_ENDS_READS", "")
    assert run("replay", "saved", "--", "./port").exit_code == 3
    for gap, status in (("no-returned-errors", 3), ("no-failed-reads", 0)):
        report = conform(*options, "--accept", gap)
        assert (report["status"], len(unchecked(report))) == (status, 1)


@pytest.mark.long
def test_a_baseline_does_not_switch_off_the_operations():
    Path("known.json").write_text("{}")
    build_c_port(*EARLY_FLUSH)
    options = ("--only=snapshot,resolve", "--baseline=known.json", "--examples=0")
    assert conform(*options)["divergences"][0]["clause"]["name"].endswith("new ids")
    assert conform(*options, "--semantics=auto")["status"] == 3
    assert conform(*options, "--semantics=auto", "--accept=no-operations")["status"] == 0


def test_inference_blames_no_repair_that_the_port_has():
    build_c_port(*NO_HASH)
    report = conform(SNAPSHOT, "--semantics=auto")
    assert (parse(report["semantics"]), report["matches"]) == (REPAIRED, False)


@pytest.mark.long
def test_inference_does_not_blame_the_repair_whose_needless_calls_are_left_out():
    run("harness", "plain", "mine")
    for file, old, new in (
        ("hammer2_plain/locking", "range(cluster.refs - 1)", "range(0 if chain is previous else cluster.refs - 1)"),
        ("port", "resolve, perform=perform", "perform=perform, operations=['lookup']"),
    ):
        path = Path("mine", f"{file}.py")
        path.write_text(edited(path.read_text(), old, new))
    report = conform("--semantics=auto", "--examples=0", port=(sys.executable, "mine/port.py"))
    assert (parse(report["semantics"]), report["matches"]) == (REPAIRED, False)


def test_a_port_that_calls_without_end_fails():
    report = conform(
        CONTRACTS,
        "--programs=36",
        "--examples=0",
        port=(*REFERENCE, "repaired", "repaired", "forever", "load_async"),
    )
    assert (report["status"], [saved["field"] for saved in report["divergences"]]) == (1, ["an operation ends"])
