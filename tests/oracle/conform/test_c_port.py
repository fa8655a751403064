"""The plain port in C passes, fails with each bug, and is undecided if it lacks a part."""

import json
import re
import shlex

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from tests.support.c_kit import HARNESSES
from tests.support.c_port_kit import BUGS, STRICT, build_c_port
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow
long = pytest.mark.long

SMALLEST = ("--slots=0", "--examples=2", "--programs=33")
SANITIZERS = ("-O1", "-fsanitize=address,undefined", "-fno-sanitize-recover=all")
NO_MOVE, NO_HEAL = ("#define H2O_WITH_MOVE\n", ""), ("#define H2O_WITH_HEAL\n", "")
NO_RECOVERY = (*NO_HEAL, "#define H2O_RECOVERY\n", "")


@pytest.fixture(autouse=True)
def _in_an_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(*words):
    return CliRunner().invoke(main, words, catch_exceptions=False)


def conform(*options):
    return json.loads(run("conform", "--json", *options, "--", "./port").stdout)


def gaps_of(report):
    return {each["option"].removeprefix("--accept ") for each in report["restrictions"] if not each["accepted"]}


def offering(operations):
    include = '#include "hammer2_operations.h"'
    return include, f"#define H2O_OPERATIONS ({operations})\n{include}"


def test_each_module_of_the_plain_port_has_its_file_and_its_operations():
    for file in (HARNESSES / "plain").glob("*.c"):
        if file.name != "port.c":
            functions = re.findall(
                r"^def (\w+)", (ROOT / f"impl/hammer2_plain/{file.stem}.py").read_text(), re.MULTILINE
            )
            public = re.findall(r"^\w.*hammer2_(?:cluster|recovery)_(\w+)\(", file.read_text(), re.MULTILINE)
            assert {"rdata" if name == "data" else name for name in public} <= {*functions}


@pytest.mark.parametrize(
    "options",
    [
        pytest.param(("--slots=0", "--examples=20", "--programs=99"), id="quick"),
        pytest.param((), marks=long, id="defaults"),
    ],
)
def test_it_passes_under_the_sanitizers(options):
    build_c_port(flags=(*STRICT, *SANITIZERS))
    report = conform(*options)
    assert (report["status"], report["agrees"], report["unchecked_operations"]) == (0, report["decisions"], [])
    assert {"recovery: heal with lasting faults", "recovery: every order in two directories"} <= {*report["campaigns"]}
    assert len(report["restrictions"]) == (4 if options else 0)


def test_clang_has_no_warning_either():
    assert build_c_port(compiler="clang", flags=(*STRICT, "-O2")).exists()


@pytest.mark.parametrize("slots", [1, pytest.param(8, marks=long)])
def test_its_resolve_is_proved_and_a_wrong_one_is_refuted(slots):
    prove = ("prove", "--source=vote.c", "--semantics=repaired", f"--slots={slots}")
    build_c_port()
    assert run(*prove).exit_code == 0
    build_c_port("votes > cluster->pmp->pfs_nmasters / 2", "votes >= cluster->pmp->pfs_nmasters / 2")
    assert run(*prove).exit_code == 1


@pytest.mark.parametrize("mode", [(), ("--properties-only",)], ids=["exact", "contracts"])
@pytest.mark.parametrize("bug", ["delete stores older marks", "create ignores a damaged directory"])
def test_a_single_call_shows_a_mistake_after_a_disconnect_or_in_a_damaged_directory(bug, mode):
    operation = bug.split()[0]
    build_c_port(*BUGS[bug])
    report = conform(f"--only={operation}", "--fail-fast", *mode, *SMALLEST)
    assert [saved["question"]["op"] for saved in report["divergences"]] == [operation]
    assert report["differs"] == 1
    assert run("replay", "divergences", "--", "./port").exit_code == 1
    again = conform(*shlex.split(report["reproduce"].partition(" conform ")[2])[:-2])
    assert again["campaigns"] == report["campaigns"]
    build_c_port()
    assert run("replay", "divergences", "--", "./port").exit_code == 0


@long
def test_the_vectors_show_both_mistakes():
    assert run("vectors", "--semantics=repaired", "--size=quick", "--out=set").exit_code == 0
    for edits, status in (
        ((), 0),
        (BUGS["delete stores older marks"], 1),
        (BUGS["create ignores a damaged directory"], 1),
        (NO_RECOVERY, 3),
    ):
        build_c_port(*edits, flags=())
        assert run("conform", "--vectors=set", "--", "./port").exit_code == status
    assert [run("check", *accept, "receipt.jsonl").exit_code for accept in ((), ("--accept=no-recovery",))] == [3, 0]


@pytest.mark.parametrize(
    ("bug", "call"), [("move undoes at the new key", "move"), ("heal never renews the epoch", "heal")]
)
def test_a_sequence_shows_a_mistake_in_move_or_heal(bug, call):
    build_c_port(*BUGS[bug], flags=())
    [saved] = conform(f"--only={call}")["divergences"]
    assert call in [step["do"] for step in saved["question"]["steps"]]
    assert run("replay", "divergences", "--", "./port").exit_code == 1
    build_c_port()
    assert run("replay", "divergences", "--", "./port").exit_code == 0


@long
@pytest.mark.parametrize("bug", BUGS)
def test_the_defaults_find_each_bug(bug):
    build_c_port(*BUGS[bug], flags=())
    assert conform("--fail-fast")["status"] == 1


@pytest.mark.parametrize(
    ("edits", "gaps"),
    [
        ((*offering("H2O_REF"), *NO_RECOVERY), {"partial", "no-recovery"}),
        ((*offering("H2O_RENAME"), *NO_MOVE, *NO_HEAL), {"partial", "no-move", "no-heal"}),
        ((*offering("H2O_RESOLVE"), *NO_MOVE, *NO_RECOVERY), set()),
    ],
    ids=["one operation", "no move and no heal", "resolve alone"],
)
def test_each_missing_part_must_be_accepted(edits, gaps):
    build_c_port(*edits, flags=())
    report = conform(*SMALLEST)
    assert (report["status"], gaps_of(report)) == (3 if gaps else 0, gaps)
    assert conform(*SMALLEST, *(f"--accept={gap}" for gap in gaps))["status"] == 0


def test_a_port_that_reserves_no_space_is_undecided():
    build_c_port("!hammer2_chain_has_room(member(cluster, slot), is_delete)", "0", flags=())
    assert gaps_of(conform("--only=modify", *SMALLEST)) == {"no-reservations"}


def test_a_port_without_the_repairs_in_directories_is_told_of_all_four():
    build_c_port("!slots || modify(trans, cparent, 0, slots) != HAMMER2_ERROR_NO_ROOM", "true", *NO_MOVE, flags=())
    text = run("conform", "--only=rename", *SMALLEST, "--", "./port").stdout
    assert all(name in text for name in ("replaced_focus", "checked_elements", "withheld_writes", "lacks move"))


def test_only_runs_what_it_names_and_refuses_what_is_not_offered():
    build_c_port(*NO_HEAL, flags=())
    report = conform("--only", "ref, drop", "--only=copy", *SMALLEST)
    assert (report["status"], {*report["operations"]}, report["recovery"]) == (0, {"ref", "drop", "copy"}, [])
    assert any(each["option"] == "--only ref,drop,copy" for each in report["restrictions"])
    assert conform("--only=ref", "--semantics=auto", *SMALLEST)["status"] == 0
    assert gaps_of(conform("--only=recovery", *SMALLEST)) == {"no-heal"}
    for name in ("heal", "craete", "scenarios", ","):
        assert run("conform", f"--only={name}", "--", "./port").exit_code == 2


def test_a_hook_sets_a_member_of_the_ports_own():
    accessor = "hammer2_cluster_type(hammer2_cluster_t *cluster) {"
    check = (accessor, f"{accessor} KKASSERT(!cluster->focus || cluster->focus_index == focus_of(cluster));")
    hook = "-DH2O_PREPARE_CLUSTER(cluster)=((cluster)->focus_index = focus_of(cluster))"
    for flags, status in (((), 1), ((hook,), 0)):
        build_c_port(*check, "    int nchains;", "    int nchains, focus_index;", flags=flags)
        assert conform("--only=type", *SMALLEST, "--examples=20")["status"] == status
