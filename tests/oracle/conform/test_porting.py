"""The examples from which a port of repaired starts, in Rust and in C, with and without injected bugs."""

import json
import re
import shutil
import subprocess
from enum import EnumType
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.operations.record import OPERATIONS
from hammer2_plain import structures
from hammer2_spec import vocabulary
from tests.support.c_kit import HARNESSES, edited
from tests.support.paths import PORTS, ROOT
from tests.support.toolchain_kit import needs

RUST = (HARNESSES / "hammer2_conform.rs").read_text()
QUICK = ("--slots", "0", "--examples", "3", "--programs", "33")
STRICT = ("-std=c99", "-pedantic", "-Wall", "-Wextra", "-Werror")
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


def build_c(*edits, flags=STRICT):
    needs("a C compiler")
    assert run("harness", "c-operations").exit_code == 0
    Path("port.c").write_text(edited(Path("recovery_example.c").read_text(), *edits))
    subprocess.run(["cc", *flags, "-o", "port", "port.c"], check=True)  # noqa: S607 - from PATH
    return "./port"


@pytest.fixture(params=[pytest.param("rust", marks=needs_cargo), "c"])
def example(request):
    return build_rust(request.getfixturevalue("crate")) if request.param == "rust" else build_c()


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
    assert set(OPERATIONS) - {"env"} <= set(re.findall(r'^ +"(\w+)" => ', RUST, re.MULTILINE))


@pytest.mark.slow
def test_the_example_passes(example):
    report = conform(example)
    assert "recovery" in report["introduction"]["parts"]
    assert (report["status"], report["agrees"]) == (0, report["decisions"])


@pytest.mark.slow
def test_a_running_flush_sees_a_disconnect_and_each_call_shows_the_marks(example):
    tid = THREE_MASTERS["tid"] + 1
    flush = {"run": 7, "recovery": {"op": "flush", "args": {"is_soft": False}, "pfs": THREE_MASTERS}}
    assert replies(example, flush, {"run": 7, "fx": {"ret": 0, "disconnects": [1]}}, {"run": 7, "fx": {"ret": 1}}) == [
        {"run": 7, "call": {"f": "sync", "slot": 0, "tid": tid}, "behind": []},
        {"run": 7, "call": {"f": "sync", "slot": 2, "tid": tid}, "behind": [1]},
        {"run": 7, "result": {"error": vocabulary.Error.INCOMPLETE, "behind": [1, 2], "tid": tid}},
    ]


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
def test_a_wrong_recovery_in_c_is_reported():
    report = conform(build_c("++pfs->tid", "pfs->tid"))
    assert (report["status"], [divergence["part"] for divergence in report["divergences"]]) == (1, ["recovery"])


@pytest.mark.slow
def test_a_failed_assertion_in_the_recovery_in_c_is_an_error():
    port = build_c("return ++pfs->tid;", "KKASSERT(is_soft);")
    [reply] = replies(port, {"run": 7, "recovery": {"op": "flush", "args": {"is_soft": False}, "pfs": THREE_MASTERS}})
    assert "kkassert" in reply["error"]


@pytest.mark.long
def test_the_operations_in_c_pass_beside_the_recovery():
    operations = (PORTS / "repaired_operations.c").read_text().partition('#include "hammer2_operations.h"')[0]
    Path("operations.c").write_text(operations)
    port = build_c("#define H2O_OPERATIONS 0", "", flags=(*STRICT, "operations.c"))
    report = conform(port, "--slots", "1", "--examples", "20", "--programs", "99")
    assert (report["status"], report["unchecked_operations"]) == (0, [])


@pytest.mark.long
@needs_cargo
def test_the_printed_commands_build_and_test_the_example_in_rust():
    printed = run("harness", "rust", "my port").stdout.splitlines()[-1].partition(": ")[2]
    command = printed.replace("--properties-only", f"--properties-only {' '.join(QUICK)}")
    assert subprocess.run(["/bin/sh", "-c", command], check=False).returncode == 0
