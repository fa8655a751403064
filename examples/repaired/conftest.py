"""Let pytest run the search of threads, also with other callers or with one schedule."""

import inspect
import runpy
import shlex
import sys
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import callers
import pytest

from hammer2_plain import vote
from hammer2_proofs.plain.threads import interleave
from hammer2_proofs.plain.threads.schedules import Choices
from hammer2_proofs.plain.threads.tree import Tree

SCHEDULES = pytest.StashKey[int]()


def parse_choices(text: str) -> Choices:
    """Read a schedule such as "0:1,17:2", which lists steps with their options."""
    pairs = [choice.split(":") for choice in text.split(",") if choice]
    return {int(step): int(option) for step, option in pairs}


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options of the search."""
    parser.addoption("--callers", type=Path, metavar="FILE", help="run these callers in place of callers.py")
    parser.addoption("--schedule", type=parse_choices, help="run only this schedule, as printed by a failure")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Print the size of the search."""
    if SCHEDULES in config.stash:
        terminalreporter.write_line(f"Schedules of threads that passed: {config.stash[SCHEDULES]:,}")


def replay_command(request: pytest.FixtureRequest, choices: Choices) -> str:
    """Return the command that runs one schedule of this test."""
    schedule = ",".join(f"{step}:{option}" for step, option in choices.items())
    words = [sys.executable, "-m", "pytest", f"{request.path}::{request.node.name}", f"--schedule={schedule}"]
    if request.node.get_closest_marker("deep"):
        words += ["-m", "deep"]
    if request.config.option.callers:
        words.append(f"--callers={request.config.option.callers.resolve()}")
    return shlex.join(words)


@pytest.fixture(scope="session")
def chosen_callers(pytestconfig: pytest.Config) -> object:
    """Return the callers that ``--callers`` names, or else the example's."""
    file = pytestconfig.option.callers
    return callers if file is None else SimpleNamespace(**runpy.run_path(str(file)))


@pytest.fixture
def assert_all_schedules_pass(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Return the search as an assertion. A test calls it once, so that the test's name and a schedule give one run."""
    # The contracts of this vote are proved, and would take a third of the time.
    monkeypatch.setattr(vote, "decide", inspect.unwrap(vote.decide))

    def search(scenario: interleave.Scenario, functions: object, layer: type[Tree] = Tree) -> None:
        try:
            count = interleave.search(scenario, functions, layer, only=request.config.option.schedule)
        except interleave.Failure as failure:
            report = f"{failure}\n\nReproduce with: {replay_command(request, failure.choices)}"
            raise pytest.fail.Exception(report, pytrace=False) from None
        request.config.stash[SCHEDULES] = request.config.stash.get(SCHEDULES, 0) + count

    return search
