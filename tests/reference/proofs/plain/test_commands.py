"""`harness plain` writes a copy, and `test` checks it, whatever its callers, its name and the environment are."""

import os
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_proofs.folders import testing
from hammer2_proofs.threads import schedules
from tests.support.port_kit import replace_once

pytestmark = pytest.mark.slow

TWO_WRITES = "--scenario=write+write,single,preemptions=1,faults=0"
REPRODUCE = "Reproduce with: "


def harness(folder):
    return CliRunner().invoke(main, ["harness", "plain", str(folder)])


def run(*words, **environment):
    command = [sys.executable, "-m", "hammer2_oracle", "test", *map(str, words)]
    return subprocess.run(
        command, capture_output=True, text=True, check=False, env=os.environ | environment, timeout=300
    )


def replay(failed):
    last = failed.stdout.splitlines()[-1]
    assert (failed.returncode, last.startswith(REPRODUCE)) == (1, True), failed
    return subprocess.run(
        ["/bin/bash", "-c", last.removeprefix(REPRODUCE)], capture_output=True, text=True, check=False
    )


def files_below(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


@pytest.fixture
def copy(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert harness("copy").exit_code == 0
    return Path("copy")


def test_a_second_copy_loses_no_edit(copy):
    assert harness(copy).exit_code == 0
    replace_once(copy / "hammer2_plain/vote.py", "masters // 2 + 1", "masters")
    (copy / "port.py").unlink()
    before = files_below(copy)
    assert harness(copy).exit_code == 2
    assert files_below(copy) == before


def test_the_printed_commands_name_the_copy(tmp_path):
    folder = tmp_path / "a copy"
    commands = [shlex.split(line.partition(": ")[2])[1:] for line in harness(folder).output.splitlines()[1:]]
    assert commands[:2] == [["prove", "--source", str(folder)], ["test", str(folder)]]
    assert (commands[2][0], commands[2][-1]) == ("conform", str(folder / "port.py"))


@pytest.mark.long
def test_a_copy_passes_and_nothing_is_left_behind(copy, tmp_path):
    before = files_below(tmp_path)
    done = run(copy, PYTHONDONTWRITEBYTECODE="")
    assert done.returncode == 0, done
    counts = [line.split()[-1] for line in done.stdout.splitlines() if line.startswith("Threads")]
    assert sum(int(count.replace(",", "")) for count in counts) == 4167
    assert files_below(tmp_path) == before


def test_the_machine_fails_if_a_failed_flush_marks_nobody_and_leaves_nothing_behind(copy, tmp_path):
    replace_once(copy / "hammer2_plain/failures.py", "        if error:\n            pfs.behind.add(slot)\n", "")
    before = files_below(tmp_path)
    failed = run(copy, "--seed=7", PYTHONDONTWRITEBYTECODE="")
    assert "Threads" not in failed.stdout
    program = "\n".join(line for line in failed.stdout.splitlines() if line.startswith(("from ", "run")))
    assert "PYTHONPATH=copy" in failed.stdout
    for path, status in (("copy", 1), ("", 0)):
        assert subprocess.call([sys.executable, "-Bc", program], env=os.environ | {"PYTHONPATH": path}) == status
    assert replay(failed).stdout == failed.stdout
    assert files_below(tmp_path) == before


@pytest.mark.parametrize("name", ["port[v2]", "a 'port'", "port\x1b[31m"])
def test_neither_the_name_nor_the_environment_matters(copy, tmp_path, name):
    folder = copy.rename(name)
    environment = {"FORCE_COLOR": "1", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": "--wrong"}
    before = files_below(tmp_path)
    passed = run(folder, TWO_WRITES, PYTHONDONTWRITEBYTECODE="", **environment)
    assert (passed.returncode, files_below(tmp_path)) == (0, before)
    replace_once(folder / "callers.py", "data[offset] += 1", "data[offset] += 1 // 0")
    failed = run(folder, TWO_WRITES, **environment)
    assert "ZeroDivisionError" in failed.stdout
    assert replay(failed).stdout == failed.stdout
    assert "\x1b" not in passed.stdout + passed.stderr + failed.stdout + failed.stderr


def test_the_part_on_disks_runs_the_example_of_the_copy(copy):
    replace_once(copy / "real_disks/files.py", "[: file.inode.size]", "")
    before = files_below(copy)
    failed = run(copy, "--only=disks", PYTHONDONTWRITEBYTECODE="")
    assert (failed.returncode, "answer as the model does" in failed.stdout, files_below(copy)) == (1, True, before)
    program = "\n".join(line for line in failed.stdout.splitlines() if line.startswith(("from ", "run")))
    for path, status in ((copy, 1), ("", 0)):
        environment = os.environ | {"PYTHONPATH": str(path)}
        done = subprocess.run([sys.executable, "-Bc", program], env=environment, capture_output=True, check=False)
        assert done.returncode == status


def test_the_small_install_names_the_part_that_it_leaves_out(copy, monkeypatch):
    monkeypatch.setattr(testing, "missing", lambda *packages: [*packages])
    monkeypatch.setattr(testing, "pieces_of", lambda request: [list for _ in testing.parts_of(request)])
    done = CliRunner().invoke(main, ["test", str(copy)])
    *_, omission, verdict = done.stdout.splitlines()
    assert (done.exit_code, "fastcrc" in omission, "disks" in verdict) == (0, True, False)
    assert CliRunner().invoke(main, ["test", str(copy), "--only=disks"]).exit_code == 2


def callers_with(body):
    imports = "import os, sys, threading, time, callers\nfrom callers import *\nlock = threading.Lock()\n"
    Path("mine.py").write_text(f"{imports}def write(below, file):\n    {body}\n")
    return "--callers=mine.py"


@pytest.mark.parametrize(
    ("body", "shown"),
    [
        ("import pytest; pytest.fail('not written yet')", "not written yet"),
        ("sys.exit(0)", "SystemExit"),
        ("time.sleep(1)", "must not sleep"),
        ("with lock: callers.write(below, file)", schedules.ENDLESS),
        pytest.param("threading.Event().wait()", schedules.ENDLESS, marks=pytest.mark.long),
        pytest.param(
            "while True:\n        try:\n            while True: os.getpid()\n        except BaseException: pass",
            schedules.ENDLESS,
            marks=pytest.mark.long,
        ),
    ],
)
def test_callers_that_do_not_return_fail_at_their_line(copy, body, shown):
    failed = run(copy, TWO_WRITES, callers_with(body))
    assert failed.returncode == 1
    assert shown in failed.stdout
    assert "mine.py" in failed.stdout.rpartition(REPRODUCE)[0]


@pytest.mark.parametrize("body", ["os._exit(0)", pytest.param("sum(range(1 << 62))", marks=pytest.mark.long)])
def test_callers_that_take_the_process_with_them_are_undecided(copy, body):
    done = run(copy, TWO_WRITES, callers_with(body))
    assert (done.returncode, done.stdout.splitlines()[-1].startswith(REPRODUCE)) == (3, True)


@pytest.mark.long
def test_a_run_passes_although_its_process_gets_no_core_for_longer_than_the_limit(copy):
    once = "os.path.exists('pid') or (open('pid', 'w').write(str(os.getpid())), os.kill(os.getpid(), signal.SIGSTOP))"
    option = callers_with(f"import signal; {once}; callers.write(below, file)")
    with subprocess.Popen([sys.executable, "-m", "hammer2_oracle", "test", copy, TWO_WRITES, option]) as process:
        while process.poll() is None and not Path("pid").exists():
            time.sleep(0.1)
        time.sleep(1.5 * schedules.MAX_LOOKS * schedules.LOOK_SECONDS)
        os.kill(int(Path("pid").read_text()), signal.SIGCONT)
    assert process.returncode == 0


def test_a_failure_of_other_callers_is_replayed_by_its_last_line(copy):
    own = Path("own callers.py")
    own.write_text((copy / "callers.py").read_text().replace("if present_directory is directory:", "if True:"))
    failed = run(copy, "--scenario=unlink+move,*", "--callers", own)
    assert "rule 2" in failed.stdout
    assert "T1 unlink is preempted" in failed.stdout
    assert len(failed.stdout.splitlines()) < 17
    assert replay(failed).stdout == failed.stdout
    own.write_text("from callers import *")
    assert replay(failed).stdout.splitlines()[0].endswith(": 1")


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("iocb.error = iocb.error or error_of(iocb.cluster, iocb.lbase)", "no serial order has these results"),
        ("iocb.untried = [slot for slot in iocb.untried if not error_of(iocb.cluster, slot)]", "whose node is marked"),
    ],
)
def test_the_sample_fails_if_a_load_ignores_a_new_mark(copy, line, reason):
    replace_once(copy / "hammer2_plain/loading.py", line, "")
    assert reason in run(copy, "--scenario=load+disconnect*,preemptions=1,*").stdout


def refusal(*words, **environment):
    done = run(*words, **environment)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1), done
    return done.stderr


@pytest.mark.parametrize("file", ["hammer2_plain/vote.py", "callers.py"])
@pytest.mark.parametrize(("line", "cause"), [("def (", "SyntaxError"), ("raise SystemExit", "SystemExit")])
def test_a_copy_that_cannot_be_imported_is_refused_with_the_place(copy, file, line, cause):
    (copy / file).write_text(f"\n{line}\n")
    assert f"copy/{file}:2: {cause}" in refusal(copy, "--only=threads")


def test_bad_input_is_refused(copy):
    refusal("absent")
    refusal(copy, PYTHONOPTIMIZE="1")
    refusal(copy, "--scenario=absent")
    refusal(copy, "--schedule=0:1")
    refusal(copy, "--scenario=write+*", "--schedule=0:1")
    refusal(copy, TWO_WRITES, "--schedule=first")
    refusal(copy, TWO_WRITES, "--only=machine")
    refusal(copy, TWO_WRITES, "--only=tree")
    refusal(copy, "--callers", copy / "callers.py", "--only=search")
    (copy / "callers.py").write_text("class Refused(Exception): pass")
    assert "write" in refusal(copy, TWO_WRITES)
    assert "rename" in refusal(copy, "--only=tree")
    (copy / "hammer2_plain/__init__.py").unlink()
    assert "0.11.0" in refusal(copy / "hammer2_plain")
