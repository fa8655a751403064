"""The examples from which a port of repaired starts, in Rust and in C, with and without injected bugs."""

import json
import re
import shutil
import subprocess
from enum import EnumType

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.operations.record import OPERATIONS
from hammer2_plain import structures
from hammer2_spec import vocabulary
from tests.support.c_kit import HARNESSES, edited
from tests.support.c_port_kit import build_c_port
from tests.support.paths import ROOT

RUST = (HARNESSES / "hammer2_conform.rs").read_text()
QUICK = ("--slots", "0", "--examples", "3", "--programs", "33")
THREE_MASTERS = {"types": [6, 6, 6, 0, 0, 0, 0, 0], "nmasters": 3, "behind": [], "tid": 2**63}
needs_cargo = pytest.mark.skipif(not shutil.which("cargo"), reason="cargo is missing, and .ci/run does not install it")


def run(*words):
    return CliRunner().invoke(main, [*map(str, words)])


def conform(port, *options):
    return json.loads(run("conform", "--json", *QUICK, *options, "--", port).stdout)


def replies(port, *requests):
    lines = "".join(f"{json.dumps(request)}\n" for request in (*requests, {"stop": True}))
    return [*map(json.loads, subprocess.check_output([port], input=lines, text=True).splitlines())]


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture(scope="module")
def crate(tmp_path_factory):
    """One folder for all tests, so that cargo compiles the harness only once."""
    folder = tmp_path_factory.mktemp("crate")
    assert run("harness", "rust", folder).exit_code == 0
    return folder


def build_rust(crate, *edits):
    (crate / "port.rs").write_text(edited((HARNESSES / "port.rs").read_text(), *edits))
    command = ["cargo", "build", "--quiet", "--offline", "--target-dir", "target"]
    built = subprocess.run(command, cwd=crate, capture_output=True, text=True, check=False)
    assert (built.returncode, built.stderr) == (0, "")
    return crate / "target" / "debug" / "port"


@pytest.fixture(params=[pytest.param("rust", marks=needs_cargo), "c"])
def example(request):
    return build_rust(request.getfixturevalue("crate")) if request.param == "rust" else build_c_port()


def test_the_constants_in_rust_are_those_of_the_specification():
    known = vars(vocabulary) | vars(structures)
    plain = re.findall(r"^pub const (\w+): .* = (.*);", RUST, re.MULTILINE)
    for name, text in plain:
        bounds = [int(number, 0) for number in text.split("..")]
        assert known[name] == (slice(*bounds) if ".." in text else bounds[0]), name
    groups = re.findall(r"^    (\w+): \w+ \{([^}]*)\}", RUST, re.MULTILINE)
    for name, members in groups:
        values = {member: int(value, 0) for member, value in re.findall(r"(\w+) = (\w+)", members)}
        assert values == known[name].__members__, name

    words = {word for file in ROOT.glob("impl/hammer2_plain/*.py") for word in re.findall(r"\w+", file.read_text())}
    used = {name for name in words & known.keys() if isinstance(known[name], (int, slice, EnumType))}
    assert used <= {name for name, _ in plain + groups}


def test_the_harness_for_rust_calls_every_operation():
    assert {*OPERATIONS, "move", "heal"} - {"env"} <= set(re.findall(r'^ +"(\w+)" => ', RUST, re.MULTILINE))


@pytest.mark.slow
@needs_cargo
def test_the_example_in_rust_passes(crate):
    report = conform(build_rust(crate), "--accept=partial")
    assert "recovery: heal with lasting faults" in report["campaigns"]
    assert (report["status"], report["agrees"]) == (0, report["decisions"])


@pytest.mark.slow
def test_a_running_flush_sees_a_disconnect_and_each_call_shows_the_marks(example):
    tid = THREE_MASTERS["tid"] + 1
    flush = {"run": 7, "recovery": {"op": "flush", "args": {"is_soft": False}, "pfs": THREE_MASTERS}}
    *calls, last = replies(
        example, flush, {"run": 7, "fx": {"ret": 0, "disconnects": [1]}}, {"run": 7, "fx": {"ret": 1}}
    )
    assert calls == [
        {"run": 7, "call": {"f": "sync", "slot": 0, "tid": tid}, "behind": []},
        {"run": 7, "call": {"f": "sync", "slot": 2, "tid": tid}, "behind": [1]},
    ]
    assert last["result"].items() >= {"error": vocabulary.Error.INCOMPLETE, "behind": [1, 2], "tid": tid}.items()


@pytest.mark.slow
@needs_cargo
def test_the_harness_for_rust_passes_on_move_and_has_room(crate):
    refusal = """const HAS_MOVE: bool = true;
    fn r#move(below: &dyn Below, _: &Cluster, target: &Cluster, _: &Cluster, _: u32, bref: Blockref) -> i32 {
        panic!("key {}, room {}", bref.key, below.has_room(&target.member(0), false))
    }
    const HAS_HEAL"""
    report = conform(build_rust(crate, "const HAS_HEAL", refusal), "--only=move")
    assert re.search(r"key \d, room true", report["divergences"][0]["detail"])


@pytest.mark.slow
@needs_cargo
def test_a_wrong_operation_and_a_panic_in_rust_are_reported(crate):
    panic = 'assert!(cluster.refs.get() < 0, "a \\"quoted\\" reason");\nrelease(below, cluster);'
    port = build_rust(crate, "duplicate.refs.set(1)", "duplicate.refs.set(2)", "release(below, cluster);", panic)
    report = conform(port, "--properties-only")
    found = {divergence["question"]["op"]: divergence for divergence in report["divergences"]}
    assert (report["status"], found["copy"]["standing"]) == (1, "differs")
    assert re.search(r'port\.rs:\d+.*a "quoted" reason', found["drop"]["detail"])


@pytest.mark.slow
@needs_cargo
def test_a_panic_in_resolve_fails_only_its_own_case(crate, capfd):
    resolve = 'fn resolve(cluster: &Cluster) { assert!(cluster.nchains.get() == 0, "a reason") }\nfn r#ref('
    port = build_rust(crate, "fn r#ref(", resolve)
    questions = [{"m": 1, "f": 0, "p": None, "s": slots} for slots in ([[6, 1, 0]], [])]
    [reply] = replies(port, {"run": 7, "resolve": questions})
    assert [answer["o"] for answer in reply["result"]] == ["panic", "ok"]
    assert "a reason" in capfd.readouterr().err


@pytest.mark.slow
def test_a_failed_assertion_in_the_recovery_in_c_is_an_error():
    port = build_c_port("return ++pfs->tid;", "KKASSERT(is_soft);")
    [reply] = replies(port, {"run": 7, "recovery": {"op": "flush", "args": {"is_soft": False}, "pfs": THREE_MASTERS}})
    assert "kkassert" in reply["error"]


@pytest.mark.long
@needs_cargo
def test_the_printed_commands_build_and_test_the_example_in_rust():
    printed = run("harness", "rust", "my port").stdout.splitlines()[-1].partition(": ")[2]
    command = printed.replace("--properties-only", f"--properties-only {' '.join(QUICK)}")
    assert subprocess.run(["/bin/sh", "-c", command], check=False).returncode == 0
