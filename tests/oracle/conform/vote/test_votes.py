"""conform, replay and vectors on the C example of check and collect, with and without injected bugs."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_models.upstream.vote.repairs import parse
from hammer2_oracle.cli import main
from hammer2_oracle.cli.commands.harness import DIRECTORY
from tests.support.marks import first_in_ci
from tests.support.paths import ROOT
from tests.support.toolchain_kit import needs

pytestmark = pytest.mark.slow

ROUNDING = ("call->pfs_nmasters / 2 + 1", "(call->pfs_nmasters + 1) / 2")
SIGNED = ("tid > b.tid", "(int64_t)tid > (int64_t)b.tid")
LAST_SLOT = ("voter < call->nchains", "voter < call->nchains - 1")
EIGHTH_SLOT = ("voter < call->nchains", "voter < call->nchains && voter < 7")
WAITS = ("b.votes + b.pending >= quorum", "b.pending && b.holders + b.pending >= quorum")
ENTRY = "    uint32_t flags = 0;\n"
ONE_NODE = """
    const struct h2v_slot *only = call->slots;
    if (call->nchains != 1) abort();
    out->focus = only->chain.present ? 0 : H2V_NONE;
    return out->error = only->error || only->chain.present ? only->error : E_NOENT;
"""


@pytest.fixture(autouse=True)
def in_scratch_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def build(*edits, flags=()):
    needs("a C compiler with json-c")
    text = (DIRECTORY / "vote_example.c").read_text()
    for old, new in edits:
        assert text.count(old) == 1
        text = text.replace(old, new)
    Path("port.c").write_text(text)
    strict = ["cc", "-std=c99", "-pedantic", "-Wall", "-Wextra", "-Werror"]
    subprocess.run([*strict, *flags, "-I", DIRECTORY, "-o", "port", "port.c"], check=True)


def run(*words):
    return CliRunner().invoke(main, words)


def conform(*options, port=("./port",)):
    accepted = ("--accept", "known-defects", "--accept", "no-reference-counts")
    result = run("conform", "--json", "--slots", "1", "--examples", "20", *accepted, *options, "--", *port)
    assert result.stderr == ""
    report = json.loads(result.stdout)
    assert report["status"] == result.exit_code
    return report


@pytest.mark.long
@pytest.mark.parametrize(("bug", "slots"), [(ROUNDING, 1), (SIGNED, 1), (LAST_SLOT, 1), (EIGHTH_SLOT, 8)])
def test_a_bug_is_found_shrunk_and_replayed(bug, slots):
    build(bug)
    report = conform()
    for key in "st":
        assert (
            next(
                len(divergence["question"][key])
                for divergence in report["divergences"]
                if key in divergence["question"]
            )
            == slots
        )
    assert report["status"] == run("replay", "divergences", "--", "./port").exit_code == 1
    build()
    assert conform()["status"] == run("replay", "divergences", "--", "./port").exit_code == 0


@pytest.mark.parametrize("fault", first_in_ci("exit(3)", "for (;;) getchar()", "return out->focus = 9"))
def test_a_port_that_crashes_hangs_or_answers_nonsense_fails(fault):
    build((ENTRY, f"{ENTRY}if (call->nchains > 2) {fault};\n"))
    report = conform("--decision", "check", "--timeout", "2")
    assert (report["status"], report["divergences"][0]["standing"]) == (1, "misbehaved")


@pytest.mark.long
def test_deliberate_differences_pass_by_the_properties():
    build(("(out->flags & ~ZFLAGS) | flags", "flags"), ("? E_IO :", "? (out->error = 0x80000) :"))
    assert conform("--semantics", "auto")["parts"]["check"]["matches"] is False
    report = conform("--properties-only")
    assert report["status"] == 0
    assert report["properties"]["a_failure_is_recorded"] == "holds"


@pytest.mark.long
def test_a_baseline_admits_only_known_violations():
    build(WAITS)
    assert conform("--baseline", "known.json", "--update-baseline")["status"] == 0
    assert conform("--baseline", "known.json")["status"] == 0
    build()
    report = conform("--baseline", "known.json", "--junit", "report.xml")
    assert report["status"] == run("replay", "--json", "divergences", "--", "./port").exit_code == 1
    assert "<failure" in Path("report.xml").read_text()


def test_a_violation_that_upstream_lacks_fails():
    build(ROUNDING)
    report = conform("--properties-only", "--decision", "check")
    assert (report["status"], report["properties"]["success_needs_a_quorum"]) == (1, "violated only here")


@pytest.mark.parametrize("text", ["", "[]", '{"nothing": "holds"}', '{"keys_ascend": "maybe"}'])
def test_a_bad_baseline_is_rejected_and_kept(text):
    build()
    Path("known.json").write_text(text)
    result = run("conform", "--baseline", "known.json", "--update-baseline", "--", "./port")
    assert (result.exit_code, len(result.stderr.splitlines()), Path("known.json").read_text()) == (2, 1, text)


@pytest.mark.long
@pytest.mark.parametrize("semantics", ["repaired", "+sound_copies,+done_ends"])
def test_repairs_are_inferred(semantics):
    report = conform("--semantics", "auto", port=(sys.executable, str(ROOT / "tests/ports/vote_port.py"), semantics))
    assert (report["status"], parse(report["parts"]["collect"]["semantics"])) == (0, parse(semantics))


def test_the_one_node_profile_accepts_the_bsd_form_and_finds_its_bugs():
    build((ENTRY, ENTRY + ONE_NODE))
    assert conform("--profile", "one-node")["status"] == 0
    assert conform("--decision", "check")["status"] == 1
    build((ENTRY, ENTRY + ONE_NODE.replace("E_NOENT", "E_IO")))
    assert conform("--profile", "one-node")["status"] == 1


@pytest.mark.long
@pytest.mark.parametrize("decision", ["check", "collect"])
@pytest.mark.parametrize(("profile", "edits"), [("cluster", []), ("one-node", [(ENTRY, ENTRY + ONE_NODE)])])
def test_the_c_table_runs_without_python(decision, profile, edits):
    assert run("vectors", "--decision", decision, "--profile", profile, "--out", ".").exit_code == 0
    assert run("check", "--semantics", "upstream", f"{decision}.jsonl").exit_code == 0
    table = [('"check_vectors.h"', f'"{decision}_vectors.h"'), ("test_check(check)", f"test_{decision}({decision})")]
    for changes, status in ((edits, 0), ([SIGNED], 1)):
        build(*table, *changes, flags=["-DVECTORS"])
        assert subprocess.run(["./port"], capture_output=True, check=False).returncode == status


@pytest.mark.parametrize(("decision", "profile"), [("check", "one-node"), ("collect", "synchronous")])
def test_vectors_name_what_their_profile_omitted(decision, profile):
    run("vectors", "--decision", decision, "--profile", profile, "--out", ".")
    table = [('"check_vectors.h"', f'"{decision}_vectors.h"'), ("test_check(check)", f"test_{decision}({decision})")]
    build(*table, flags=["-DVECTORS"])
    checked = run("check", "--semantics", "upstream", f"{decision}.jsonl")
    for output in (subprocess.check_output(["./port"], text=True), checked.stdout):
        assert output.splitlines()[-1].count(f"(--profile {profile})") == 1
