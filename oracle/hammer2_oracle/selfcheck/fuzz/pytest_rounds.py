"""Fuzzing rounds that run the property-based tests of a checkout through pytest.

``fuzz`` uses these in place of its state machines when it is given pytest arguments. pytest runs in its own process
group, so that its workers can be stopped with it. Failures are read from the "Reproduce with" lines of its output, and
from the file that FUZZ_FOUND names, which survives if pytest is killed. An old failure never counts as fixed:
Hypothesis saves its choices, which a changed strategy may read as another example.
"""

import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import click
from junitparser import JUnitXml

from hammer2_oracle.selfcheck.fuzz.record import CHANGED, FAILS, REPRODUCE, UNCONFIRMED, UNFINISHED, Campaign
from hammer2_proofs.support import paths

REPLAYED: Final = "An example that had failed was drawn again."
"""Printed by tests/conftest.py."""
BAD_USAGE, NOTHING_COLLECTED = 4, 5  # pytest's exit statuses; the first also covers a missing test
GRACE_SECONDS = 8
"""Time for tests to stop. CI systems often kill a job ten seconds after asking it to stop."""

INTERRUPTED: Final = re.compile(r"!+ KeyboardInterrupt !+|\S+:\d+: KeyboardInterrupt|\(to show a full traceback .*")
"""Lines that pytest prints when it is interrupted."""
_HARMLESS_OPTION: Final = re.compile(r"-[kmq]|-n\d*|--hypothesis-(seed|profile)=[\w-]+")


def command_for(seed: int, arguments: Sequence[str]) -> list[str]:
    """Return the command that runs one round: more examples than `make test`, and all of them from this seed."""
    options = ["--hypothesis-profile=fuzz", f"--hypothesis-seed={seed}"]
    return [sys.executable, "-m", "pytest", "-m", "hypothesis", "-q", "-n", "auto", *options, *arguments]


class Ending(NamedTuple):
    """The result of one pytest run."""

    status: int | None
    """The exit status; None if the time ran out."""
    failing: list[str]
    """Commands that reproduce the failures."""
    replayed: bool
    """Whether a saved failing example was replayed."""


def run(command: Sequence[str], campaign: Campaign, seconds: float) -> Ending:
    """Run tests for at most so many seconds, and count them. Raise KeyboardInterrupt on a signal."""
    with tempfile.TemporaryDirectory() as directory:
        report = Path(directory) / "round.xml"
        found = Path(directory) / "found"
        found.touch()
        words = [*command, f"--junit-xml={report}"]
        environment = os.environ | {"FUZZ_FOUND": str(found)}
        with subprocess.Popen(words, stdout=subprocess.PIPE, text=True, process_group=0, env=environment) as process:  # noqa: S603 - pytest
            timer = threading.Timer(seconds, _end, [process])
            timer.start()
            try:
                lines = _follow(process, found)
            except KeyboardInterrupt:
                _end(process)
                try:
                    campaign.failing += _reproducing(_follow(process, found))
                except KeyboardInterrupt:  # a second signal kills at once
                    _send(process, signal.SIGKILL)
                raise
            finally:
                in_time = not timer.finished.is_set()
                timer.cancel()
                if report.exists():
                    for suite in JUnitXml.fromfile(str(report)):
                        campaign.failed += suite.failures + suite.errors
                        campaign.skipped += suite.skipped
                        campaign.passed += suite.tests - suite.skipped - suite.failures - suite.errors
    failing = _reproducing(lines) or [shlex.join(command)] * (in_time and process.returncode != 0)
    return Ending(process.returncode if in_time else None, failing, REPLAYED in lines)


def _follow(process: subprocess.Popen[str], found: Path) -> list[str]:
    """Print pytest's output. Return its lines, and the failures that it had no time to report."""
    lines = []
    for line in process.stdout or ():
        lines.append(line.rstrip())
        if not INTERRUPTED.fullmatch(lines[-1]):
            print(line, end="", flush=True)
    process.wait()
    return [*lines, *found.read_text().splitlines()]


def _reproducing(lines: Sequence[str]) -> list[str]:
    return list(dict.fromkeys(line.removeprefix(REPRODUCE) for line in lines if line.startswith(REPRODUCE)))


def one_for_each_test(commands: Sequence[str]) -> list[str]:
    """Keep the first of the commands that differ only in their seed. A saved example fails again with every seed."""
    first: dict[str, str] = {}
    for command in commands:
        first.setdefault(re.sub(r" --hypothesis-seed=\d+", "", command), command)
    return [*first.values()]


def _end(process: subprocess.Popen[str]) -> None:
    """Interrupt the tests and their children, and kill them after the grace period."""
    _send(process, signal.SIGINT)
    killer = threading.Timer(GRACE_SECONDS, _send, [process, signal.SIGKILL])
    killer.daemon = True
    killer.start()


def _send(process: subprocess.Popen[str], number: int) -> None:
    with suppress(ProcessLookupError):
        os.killpg(process.pid, number)


def again(arguments: Sequence[str], campaign: Campaign, seconds: float) -> str:
    """Repeat a test that failed in an earlier campaign, and return the result."""
    if paths.INSTALLED:
        print("fuzz: this failure can only be replayed in a checkout of the project")
        return UNFINISHED
    ending = run([sys.executable, "-m", "pytest", *map(relocated, arguments)], campaign, seconds)
    if ending.status in (BAD_USAGE, NOTHING_COLLECTED):
        return CHANGED
    if ending.failing:
        return FAILS
    if ending.replayed:
        return UNCONFIRMED
    return UNFINISHED if ending.status is None else CHANGED


def foreign(saved: Sequence[str], typed: Sequence[str]) -> list[str]:
    """Return the saved arguments that could make pytest run anything but the project's tests and those typed now."""

    def file_of(argument: str) -> Path:
        return Path(os.path.realpath(re.split(r"::|\[", argument)[0]))

    trusted = [paths.ROOT / "tests", *(file_of(word) for word in typed if not word.startswith("-"))]

    def is_harmless(argument: str) -> bool:
        if argument.startswith(("-", "@")) or "\0" in argument:
            return argument in typed or bool(_HARMLESS_OPTION.fullmatch(argument))
        return not os.path.lexists(file := file_of(argument)) or any(map(file.is_relative_to, trusted))

    return [argument for argument in saved if not is_harmless(argument)]


def relocated(argument: str) -> str:
    """Update a pytest argument that names a test whose file has moved."""
    file, _, test = argument.partition("::")
    if test and not Path(file).exists():
        definition = re.compile(rf"^(def |class )?{re.escape(re.split(r'[]:[]', test)[0])}\b", re.MULTILINE)
        for path in sorted((paths.ROOT / "tests").rglob("test_*.py")):
            if definition.search(path.read_text(encoding="utf-8")):
                return f"{path}::{test}"
    return argument


def run_round(seed: int, campaign: Campaign, seconds: float) -> None:
    """Run the selected tests once. Raise click.ClickException if the arguments are wrong."""
    ending = run(command_for(seed, campaign.arguments), campaign, seconds)
    if ending.status in (BAD_USAGE, NOTHING_COLLECTED):
        raise click.ClickException("no property-based test was selected")
    campaign.failing += ending.failing
    campaign.rounds += ending.status == 0
