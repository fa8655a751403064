"""An unusable output and an oversized, nested or mistyped input get one line and status 2, before any work."""

import gzip
import json
import os
import subprocess
import sys
from functools import cache
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.conform.operation.generation import fault_free_cases
from hammer2_oracle.conform.output.divergence import OperationDivergence, read
from hammer2_oracle.conform.port.messages import Introduction
from hammer2_oracle.selfcheck.fuzz.record import failing_before
from hammer2_oracle.terminal.files import require_writable, require_writable_directory
from hammer2_spec.semantics import SEED
from tests.support.marks import first_in_ci
from tests.support.paths import ROOT
from tests.support.toolchain_kit import needs_a_memory_limit

PORT = ("--", "touch", "started")
CAMPAIGN = '{"seed":1,"arguments":[],"began":"2026-01-01T00:00:00Z",%s}'
NESTED = "[" * 200_000 + "]" * 200_000


@pytest.fixture(autouse=True)
def _in_an_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ICONTRACT_SLOW", "")


def assert_refused(name, *words):
    result = CliRunner().invoke(main, words)
    assert (result.exit_code, result.stdout, result.stderr.count("\n")) == (2, "", 1), result.output[:300]
    assert name in result.stderr
    assert not Path("started").exists()
    return result.stderr


@pytest.mark.parametrize(
    "command",
    [
        "conform --junit missing/out",
        "conform --html missing/out",
        "conform --update-baseline --baseline missing/out",
        "conform --vectors . --receipt missing/out",
        "conform --save file/out",
        "check file --html missing/out",
        "check --vectors . --receipt missing/out",
        "explore commit --itf missing/out",
        "prove --smt2 file/out",
        "prove --source file --save file/out",
        "vectors --decision check --out file/out",
        "verify --junit missing/out",
        "fuzz --kept file/out",
    ],
)
def test_an_output_is_checked_before_the_run(command):
    Path("file").touch()
    words = command.split()
    assert_refused(words[-1], *words, *(PORT if words[0] == "conform" else ()))


def test_the_check_of_an_output_changes_nothing_and_does_not_wait_for_a_pipe():
    Path("old").write_text("kept")
    os.mkfifo("pipe")
    require_writable(Path("old"), Path("new"), Path("pipe"), Path(os.devnull), None)
    require_writable_directory(Path("new/below"))
    assert sorted(path.name for path in Path().iterdir()) == ["old", "pipe"]
    assert Path("old").read_text() == "kept"


@pytest.mark.parametrize("name", [".", "x" * 300, "dangling"])
def test_a_name_that_cannot_become_a_file_is_refused(name):
    Path("dangling").symlink_to("missing/file")
    with pytest.raises(OSError, match=name):
        require_writable(Path(name))


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (CAMPAIGN % f'"restrictions":[{{"a":{NESTED}}}]', ("fuzz", "--kept", "input")),
        (CAMPAIGN % f'"unknown":{NESTED}', ("fuzz", "--kept", "input")),
        (f'{{"a":{NESTED}}}', ("conform", "--baseline", "input", *PORT)),
        (f'{{"right":{NESTED}}}', ("replay", "input", *PORT)),
    ],
    ids=["known key", "unknown key", "baseline", "divergence"],
)
def test_deep_nesting_is_refused(text, words):
    Path("input").write_text(text)
    assert "nested" in assert_refused("input", *words)


def test_an_event_of_a_history_with_too_many_values_is_refused(monkeypatch):
    monkeypatch.setattr("hammer2_oracle.history.reading.TOKEN_LIMIT", 1000)
    Path("input").write_text(json.dumps({"type": "invoke", "f": "write", "process": 0, "value": [[]] * 1000}))
    assert "1,000 tokens" in assert_refused("input", "check", "input")


def test_brackets_in_a_string_are_no_nesting():
    command = '\\"' + "[" * 200
    Path("input").write_text(CAMPAIGN % f'"failing":[{json.dumps(command)}]')
    assert failing_before(Path("input")) == [command]


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    first_in_ci(
        "fuzz --kept manifest.json",
        "fuzz --kept expanding",
        "conform --baseline expanding -- true",
        "conform --vectors . -- true",
        "check --vectors .",
        "replay expanding",
    ),
)
def test_a_huge_file_is_refused_within_a_memory_limit(command):
    needs_a_memory_limit()
    with Path("manifest.json").open("wb") as sparse:
        sparse.truncate(3 * 2**30)
    Path("expanding").write_bytes(gzip.compress(b" " * (2**20 - 1) + b"\n") * 1536)
    limited = ["/bin/sh", "-c", 'ulimit -v 1500000; exec "$@"', "-", sys.executable, "-m", "hammer2_oracle"]
    finished = subprocess.run([*limited, *command.split()], capture_output=True, text=True, check=False)
    assert (finished.returncode, finished.stderr.count("\n")) == (2, 1), finished.stderr
    assert "larger than the limit" in finished.stderr


@cache
def divergence_text():
    case = next(fault_free_cases(SEED, 1))
    who = Introduction(1, "port", "C", "1", ["operations"], "seed")
    common = {"standing": "differs", "detail": None, "stable": True, "semantics": "seed", "reproduce": ""}
    saved = OperationDivergence(
        **case._asdict(), field="outcome", right="ok", got="fault", implementation=[], introduction=who, **common
    )
    return msgspec.json.encode(saved)


def with_chain(**fields):
    return lambda saved: saved["question"]["world"]["chains"][0].update(fields)


def with_many_large_chains(saved):
    chains = saved["question"]["world"]["chains"]
    chains += [chains[0] | {"data": [[2**20, 0]]}] * 2000


def with_effect(*assignment):
    return lambda saved: saved["calls"][0].update(fx={"set": [assignment]})


def with_expected(**fields):
    return lambda saved: saved["expected"].update(fields)


DAMAGES = {
    "data": with_chain(data=[[2**32, 0]]),
    "bytes": with_chain(bytes=2**32 - 1, data=None),
    "parent": with_chain(parent=999),
    "own parent": with_chain(parent=0),
    "device": with_chain(hmp=8),
    "key": with_chain(key=2**64),
    "many chains": with_many_large_chains,
    "next cluster": lambda saved: saved["question"]["world"].update(next_cluster=2**31 - 1),
    "operation": lambda saved: saved["question"].update(op="eat"),
    "argument": lambda saved: saved["question"]["args"].update(cluster=[0]),
    "cluster": lambda saved: saved["question"]["args"].update(cluster=99),
    "call": lambda saved: saved["calls"][0].update(chain=999),
    "missing call": lambda saved: saved["calls"].pop(),
    "extra call": lambda saved: saved["calls"].append({"f": "kfree", "cluster": 99}),
    "effect": lambda saved: saved["calls"][0].update(fx={"data": [[0, [[2**32, 0]]]]}),
    "later cycle": with_effect(0, "parent", 0),
    "negative parent": with_effect(0, "parent", -99),
    "wide field": with_effect(0, "type", 256),
    "expected chain": with_expected(state={"chains": {"999": {"refs": 1}}}),
    "expected free": with_expected(state={"freed": [999]}),
    "expected result": with_expected(result="eaten"),
    "expected outcome": with_expected(outcome="fault"),
}


@pytest.mark.parametrize(("part", "field"), [("question", "p"), ("expected", "F")])
def test_a_focus_in_a_missing_slot_is_not_sent_to_the_port(part, field):
    saved = json.loads((ROOT / "tests/released/07c0c7e/resolve.divergence.json").read_bytes())
    saved[part][field] = 7
    Path("input").write_text(json.dumps(saved))
    assert_refused("input", "replay", "input", *PORT)


@pytest.mark.slow
@pytest.mark.parametrize("damage", DAMAGES.values(), ids=DAMAGES)
def test_a_damaged_divergence_is_not_sent_to_the_port(damage):
    saved = json.loads(divergence_text())
    Path("input").write_text(json.dumps(saved))
    assert len([*read(Path("input"))]) == 1
    damage(saved)
    Path("input").write_text(json.dumps(saved))
    assert_refused("input", "replay", "input", *PORT)


@pytest.mark.slow
def test_a_step_that_needs_a_compiler_is_not_run_without_one(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    result = CliRunner().invoke(main, ["verify", "wrong-ports"])
    assert result.exit_code == 3
    assert "not run (needs a C compiler" in " ".join(result.stdout.split())
