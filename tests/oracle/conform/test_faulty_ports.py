"""A faulty port gets a verdict, cannot write to the terminal through us, and does not outlive `conform`."""

import fcntl
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.conform.output.divergence import read
from hammer2_proofs.support.command_lines import quoted
from tests.support.paths import PORTS
from tests.support.waiting import wait_until

CONFORM = ["conform", "--slots", "0", "--examples", "0"]
PORT = ["--", sys.executable, "-S", str(PORTS / "faulty_port.py")]


@pytest.fixture(autouse=True)
def empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def conform(*arguments):
    return CliRunner().invoke(main, [*CONFORM, *arguments], color=True)


def test_a_report_is_written_through_a_symbolic_link():
    Path("real.xml").touch(0o600)
    Path("link.xml").symlink_to("real.xml")
    conform("--junit", "link.xml", *PORT, "skips")
    assert Path("link.xml").is_symlink()
    assert "testsuite" in Path("real.xml").read_text()
    assert Path("real.xml").stat().st_mode & 0o777 == 0o600


@pytest.mark.slow
def test_an_argument_that_is_not_utf8_is_stored_and_replayed():
    latin = os.fsdecode(b"caf\xe9")
    result = conform("--html", "r.html", "--junit", "r.xml", *PORT, "wrong", latin)
    assert result.exit_code == 1
    assert result.stdout.endswith(" $'caf\\351'\n")
    path, divergence = next(read(Path("divergences")))
    assert divergence.implementation[-1] == latin
    assert CliRunner().invoke(main, ["replay", str(path), "--", *divergence.implementation]).exit_code == 1


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "cause"), [("signal", "killed by"), ("floods", "still running")])
def test_a_signal_or_endless_output_is_a_failure(fault, cause):
    result = conform("--timeout", "2", *PORT, fault)
    assert result.exit_code == 1
    assert cause in result.stdout


def test_text_from_a_port_is_escaped():
    lines = conform(*PORT, "skips").output.split("\n")
    assert all(line.isprintable() and not line.startswith("FORGED") for line in lines)
    assert r"p\x1b]0;title\x07\x00\nFORGED" in lines[0]


@pytest.mark.long
def test_an_endless_loop_costs_three_timeouts():
    assert conform("--timeout", "2", *PORT, "hangs").exit_code == 1
    assert Path("hanging").read_text() == "hangs\n" * 3


@pytest.mark.slow
@pytest.mark.parametrize(("number", "status"), [(signal.SIGTERM, 3), (signal.SIGINT, 3), (signal.SIGKILL, -9)])
def test_stopping_conform_stops_the_port(number, status):
    hanging = Path("hanging")
    hanging.touch()
    command = [sys.executable, "-m", "hammer2_oracle", *CONFORM, "--timeout", "600", *PORT, "hangs"]
    with subprocess.Popen(command) as process:
        wait_until(lambda: hanging.read_text() or process.poll() is not None)
        process.send_signal(number)
    assert process.returncode == status
    with hanging.open("a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)  # blocks until the test's timeout if the port is alive


@pytest.mark.parametrize("word", [b"a b", b"it's\n", b"\x1b[2J\\n7", b"\xe91$(x)", "\u202eé".encode()])
def test_a_quoted_word_is_printable_and_the_shell_restores_it(word):
    text = quoted(os.fsdecode(word))
    assert text.isprintable()
    assert subprocess.check_output(["/usr/bin/env", "bash", "-c", f"printf %s {text}"]) == word
