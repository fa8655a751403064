"""Repeat the property-based tests, each round with another seed, until the time is up: `make fuzz`.

Each campaign leaves a line in a file: its first seed, the rounds, the counts, how it ended, and the commands that
repeat what failed. The next campaign begins with those: what one night found is there until it is mended. The examples
that failed are saved by Hypothesis, in .hypothesis/examples, and tried first.
"""

import os
import re
import secrets
import shlex
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, NamedTuple

import click
import msgspec
from junitparser import JUnitXml

from hammer2_oracle.terminal.options import FiniteRange

KEPT: Final = Path(__file__).parent.parent / ".hypothesis" / "campaigns.jsonl"
"""Beside the examples that Hypothesis keeps."""
REPRODUCE: Final = "Reproduce with: "
REPLAYED: Final = "An example that had failed was drawn again."
"""As tests/conftest.py says it."""
BAD_USAGE, NOTHING_COLLECTED = 4, 5  # of pytest's exit statuses; the first also for a test that is not there
GRACE_SECONDS = 8
"""What tests get to come to an end. Who stops a job in CI often waits for ten seconds, and then kills."""

INTERRUPTED: Final = re.compile(r"!+ KeyboardInterrupt !+|\S+:\d+: KeyboardInterrupt|\(to show a full traceback .*")
"""What pytest says of itself when the time is up."""

FAILS: Final = "fails"
MENDED: Final = "mended"
CHANGED: Final = "cannot be replayed: its test has changed, or no example was saved"
UNFINISHED: Final = "not repeated to its end, and stays on the list"


class Campaign(msgspec.Struct):
    """What came of one call."""

    seed: int
    """Of the first round; each round has the next one."""
    arguments: list[str]
    began: datetime
    outcome: str = "passed"
    """passed, failed, stopped by a signal, or undecided: there was no time to repeat a failure, or to end any test."""
    rounds: int = 0
    """Those that came to their end without a failure."""
    seconds: float = 0.0
    passed: int = 0
    """Tests, over all rounds."""
    failed: int = 0
    repeated: dict[str, str] = {}
    """What came of each command that had failed in an earlier campaign."""
    failing: list[str] = []
    """Commands that repeat what fails."""


def failing_before(kept: Path) -> list[str]:
    """What earlier campaigns found and may still be there. Raises click.UsageError for a file of something else."""
    found: dict[str, None] = {}
    for number, line in enumerate(kept.read_bytes().splitlines() if kept.exists() else (), start=1):
        try:
            campaign = msgspec.json.decode(line, type=Campaign)
        except msgspec.DecodeError as error:
            raise click.UsageError(f"{kept}:{number}: {error}") from None
        found |= dict.fromkeys(campaign.failing)
        found = {command: None for command in found if campaign.repeated.get(command) not in (MENDED, CHANGED)}
    return list(found)


def command_for(seed: int, arguments: Sequence[str]) -> list[str]:
    """Return the command that runs one round: more examples than `make test`, and all of them from this seed."""
    options = ["--hypothesis-profile=fuzz", f"--hypothesis-seed={seed}"]
    return [sys.executable, "-m", "pytest", "-m", "hypothesis", "-q", "-n", "auto", *options, *arguments]


class Ending(NamedTuple):
    """How tests ended."""

    status: int | None
    """Of pytest; none where the time was up."""
    failing: list[str]
    """Commands that repeat what failed."""
    replayed: bool
    """Whether an example that had failed before was drawn again."""


def run(command: Sequence[str], campaign: Campaign, seconds: float) -> Ending:
    """Run tests, for so many seconds at the most, and count them. Raises KeyboardInterrupt when stopped by a signal."""
    with tempfile.TemporaryDirectory() as directory:
        report, found = Path(directory) / "round.xml", Path(directory) / "found"
        found.touch()
        words, environment = [*command, f"--junit-xml={report}"], os.environ | {"FUZZ_FOUND": str(found)}
        with subprocess.Popen(words, stdout=subprocess.PIPE, text=True, process_group=0, env=environment) as process:
            timer = threading.Timer(seconds, _end, [process])
            timer.start()
            try:
                lines = _follow(process, found)
            except KeyboardInterrupt:
                _end(process)
                try:
                    campaign.failing += _reproducing(_follow(process, found))
                except KeyboardInterrupt:  # whoever asks twice is in a hurry
                    _send(process, signal.SIGKILL)
                raise
            finally:
                in_time = not timer.finished.is_set()
                timer.cancel()
                if report.exists():
                    for suite in JUnitXml.fromfile(str(report)):
                        campaign.failed += suite.failures + suite.errors
                        campaign.passed += suite.tests - suite.skipped - suite.failures - suite.errors
    failing = _reproducing(lines) or [shlex.join(command)] * (in_time and process.returncode != 0)
    return Ending(process.returncode if in_time else None, failing, REPLAYED in lines)


def _follow(process: subprocess.Popen[str], found: Path) -> list[str]:
    """Print what tests print, to their end, and return its lines, and those of what they had no time to report."""
    assert process.stdout is not None
    lines = []
    for line in process.stdout:
        lines.append(line.rstrip())
        if not INTERRUPTED.fullmatch(lines[-1]):
            print(line, end="", flush=True)
    process.wait()
    return [*lines, *found.read_text().splitlines()]


def _reproducing(lines: Sequence[str]) -> list[str]:
    return list(dict.fromkeys(line.removeprefix(REPRODUCE) for line in lines if line.startswith(REPRODUCE)))


def _end(process: subprocess.Popen[str]) -> None:
    """Let tests come to an end, and all that they have started; after a while without asking."""
    _send(process, signal.SIGINT)
    killer = threading.Timer(GRACE_SECONDS, _send, [process, signal.SIGKILL])
    killer.daemon = True
    killer.start()


def _send(process: subprocess.Popen[str], number: int) -> None:
    with suppress(ProcessLookupError):
        os.killpg(process.pid, number)


def again(command: str, campaign: Campaign, seconds: float) -> str:
    """Repeat what failed before, and return what has come of it."""
    print(f"failed in an earlier campaign: {command}", flush=True)
    ending = run(shlex.split(command), campaign, seconds)
    if ending.status in (BAD_USAGE, NOTHING_COLLECTED):
        return CHANGED
    if ending.failing:
        return FAILS
    if ending.replayed:
        return MENDED
    return UNFINISHED if ending.status is None else CHANGED


def fuzz(minutes: float, campaign: Campaign, before: Sequence[str] = ()) -> int:
    """Repeat what failed before, then run rounds until the time is up or something fails. Return the exit status."""
    started = time.monotonic()

    def left() -> float:
        return max(0, 60 * minutes - (time.monotonic() - started))

    try:
        for number, command in enumerate(before):
            share = left() / (len(before) - number + 1)  # one is for the rounds
            campaign.repeated[command] = again(command, campaign, share)
            campaign.failing += [command] * (campaign.repeated[command] == FAILS)
        if UNFINISHED in campaign.repeated.values():
            campaign.outcome = "undecided"
        repeated = campaign.passed
        while not campaign.failing and (seconds := left()):
            seed = campaign.seed + campaign.rounds
            print(f"round {campaign.rounds + 1}, seed {seed}", flush=True)
            ending = run(command_for(seed, campaign.arguments), campaign, seconds)
            if ending.status == NOTHING_COLLECTED:
                print("fuzz: no property-based test was selected", file=sys.stderr)
                return 2
            if ending.status == BAD_USAGE:  # pytest has said what is wrong
                return 2
            campaign.failing += ending.failing
            campaign.rounds += ending.status == 0
        if campaign.passed == repeated:
            campaign.outcome = "undecided"
    except KeyboardInterrupt:
        campaign.outcome = "stopped"
    campaign.seconds = round(time.monotonic() - started, 1)
    return _concluded(campaign)


def _concluded(campaign: Campaign) -> int:
    so_far = f"tests passed: {campaign.passed}, whole rounds: {campaign.rounds}"
    for command, came in campaign.repeated.items():
        print(f"fuzz: {came}: {command}")
    if campaign.failing:
        campaign.outcome = "failed"
        print(f"fuzz: failed; {so_far}")
        print("\n".join(f"{REPRODUCE}{command}" for command in campaign.failing))
        return 1
    if campaign.outcome != "passed":
        if campaign.outcome == "undecided":
            print("fuzz: the time was too short; make fuzz MINUTES=30 gives it more")
        print(f"fuzz: {campaign.outcome}; {so_far}")
        return 3
    print(f"fuzz: {so_far}, seeds from {campaign.seed}")
    return 0


@click.command(context_settings={"ignore_unknown_options": True})
@click.option("--minutes", type=FiniteRange(min=0, min_open=True), default=10, show_default=True)
@click.option("--seed", type=click.IntRange(min=0), help="Seed of the first round.  [default: drawn at random]")
@click.option(
    "--kept",
    type=click.Path(dir_okay=False, path_type=Path),
    default=KEPT,
    help="Where campaigns are recorded.  [default: .hypothesis/campaigns.jsonl]",
)
@click.argument("arguments", metavar="[PYTEST ARGUMENT]...", nargs=-1)
def main(minutes: float, seed: int | None, kept: Path, arguments: Sequence[str]) -> None:
    """Repeat the property-based tests, each round with another seed, until the time is up or one fails.

    What an earlier campaign found comes first, until it is mended.
    """
    # What a shell has put in the background ignores Ctrl-C; CI asks by SIGTERM.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    campaign = Campaign(secrets.randbelow(2**32) if seed is None else seed, [*arguments], datetime.now(UTC))
    before = failing_before(kept)
    try:
        kept.parent.mkdir(parents=True, exist_ok=True)
        with kept.open("ab") as records:
            status = fuzz(minutes, campaign, before)
            if status != 2:
                records.write(msgspec.json.encode(campaign) + b"\n")
    except OSError as error:
        raise click.UsageError(f"{kept}: {error.strerror}") from None
    sys.exit(status)


if __name__ == "__main__":
    main()
