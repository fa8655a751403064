"""Hypothesis profiles, the printed seed, and a line that reproduces each failure."""

import gc
import os
import random
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Generator
from importlib.util import find_spec
from pathlib import Path
from types import FrameType, SimpleNamespace

import pytest
from hypothesis import HealthCheck, core, settings
from hypothesis.database import DirectoryBasedExampleDatabase, choices_to_bytes
from hypothesis.internal import observability

from hammer2_cluster.core import host
from hammer2_cluster.replication import engine, soft
from hammer2_cluster.runners import threaded
from hammer2_cluster.storage.device import delays
from hammer2_cluster.store import service
from hammer2_cluster.store.api.client import connection
from hammer2_cluster.store.api.client.quorum_wait import QuorumWait
from hammer2_oracle.selfcheck.claims import ledger
from hammer2_oracle.selfcheck.verify import sources
from hammer2_proofs.support.options import usable_cores
from hammer2_proofs.support.paths import HOMES, PACKAGES
from hammer2_proofs.support.progress import NO_PROGRESS
from tests.support.clock_kit import CLOCK
from tests.support.paths import ROOT
from tests.support.sharing import made_once

pytest_plugins = ["tests.support.optional_packages", "tests.support.small_install"]
os.environ[NO_PROGRESS] = "1"  # or the output of a command would depend on the machine's load


class Examples(DirectoryBasedExampleDatabase):
    """The database of failing examples. It also detects whether a saved example was replayed exactly."""

    def __init__(self, path: Path) -> None:
        super().__init__(path)
        self.saved: tuple[bytes, ...] = ()
        self.drawn: list[bytes] = []
        self.replayed = False
        self.interrupted = False
        self.failing = False
        """Whether the running test has failed."""
        self.reproducing = ""
        """The command that reproduces it."""

    def interrupt(self, number: int, frame: FrameType | None) -> None:
        """Record Ctrl-C, so that an exception raised while a step unwinds does not count as a failure.

        If the test had already failed, tell `make fuzz` now, because the test will not get to report it.
        """
        if self.failing and not self.interrupted and (found := os.environ.get("FUZZ_FOUND")):
            with Path(found).open("a") as file:
                print(self.reproducing, file=file)
        self.interrupted = True
        signal.default_int_handler(number, frame)

    def save(self, key: bytes, value: bytes) -> None:
        """Save a failing example."""
        if self.interrupted:
            raise KeyboardInterrupt
        super().save(key, value)
        self.failing = True

    def delete(self, key: bytes, value: bytes) -> None:
        """Delete an example that no longer fails, if it ran to completion."""
        if self.interrupted:
            raise KeyboardInterrupt
        super().delete(key, value)

    def fetch(self, key: bytes) -> list[bytes]:
        """Return a test's saved examples, and observe what the test draws from them."""
        found = [*super().fetch(key)]
        if found:
            self.saved += tuple(found)
            observability.remove_observability_callback(self.watch)
            observability.add_observability_callback(self.watch)
        return found

    def watch(self, case: observability.Observation) -> None:
        """Compare the draws with the saved examples, which no longer fit once a strategy has changed."""
        if isinstance(case, observability.TestCaseObservation) and case.metadata.phase == "reuse":
            self.drawn.append(choices_to_bytes([node.value for node in case.metadata.choice_nodes or ()]))
        else:
            self.replayed |= any(drawn.startswith(self.saved) for drawn in self.drawn)
            observability.remove_observability_callback(self.watch)


# Observe draws, but not line coverage, which is slow.
observability.OBSERVABILITY_CHOICES = True
observability.OBSERVABILITY_COLLECT_COVERAGE = False
EXAMPLES = Examples(Path(__file__).parent.parent / ".hypothesis" / "examples")

# No deadlines or timing health checks, because they measure the machine.
# With CI set, Hypothesis would also ignore the seed.
settings.register_profile(
    "test", derandomize=False, database=None, deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.register_profile(
    "fuzz",
    settings.get_profile("test"),
    max_examples=5_000,
    stateful_step_count=100,
    database=EXAMPLES,
    print_blob=True,
)
settings.register_profile("nightly", settings.get_profile("fuzz"), max_examples=10_000, stateful_step_count=200)
settings.load_profile("test")

# A shell starts background jobs with SIGINT ignored, and their children inherit that.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)


STARTED = time.time()
OUTCOMES: dict[str, str] = {}
REPLAYED = "An example that had failed was drawn again."
"""Tells `make fuzz` that the saved choices of a failure still fit their test."""


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers() -> int:
    """Return the number of workers for ``-n auto``. xdist's own count ignores CPU affinity."""
    return int(os.environ.get("PYTEST_XDIST_AUTO_NUM_WORKERS") or usable_cores())


def seed_of(config: pytest.Config) -> str:
    """Return the seed of every random choice in this run."""
    return str(config.getoption("--hypothesis-seed"))


@pytest.fixture
def run_seed(request: pytest.FixtureRequest) -> str:
    """The run's seed. Importing seed_of instead would load the profile ``test`` again."""
    return seed_of(request.config)


@pytest.fixture(autouse=True, scope="session")
def store_ignores_the_load() -> Generator[None]:
    """Measure the store's leases, grace periods and timeouts on a clock that the machine's load does not advance."""
    with pytest.MonkeyPatch.context() as patch:
        for module in (host, service, soft, engine, threaded):
            patch.setattr(module, "time", CLOCK.as_time_module())
        patch.setattr(delays, "time", CLOCK)  # an injected delay must outlast a timeout on the same clock
        yield


@pytest.fixture(autouse=True)
def no_slow_nodes_in_real_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the machine's load from deciding which nodes a read avoids. Simulated time still decides that."""
    slow_nodes = connection.slow_nodes
    real_host = host.current()
    monkeypatch.setattr(
        connection, "slow_nodes", lambda *arguments: set() if host.current() is real_host else slow_nodes(*arguments)
    )


@pytest.fixture(scope="session")
def quick_vectors(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A quick set of vectors of the original. Do not modify it."""

    def write_vectors(directory: Path) -> None:
        command = [str(Path(sys.executable).with_name("hammer2-cluster")), "vectors", "--out", str(directory)]
        hashes = {**os.environ, "PYTHONHASHSEED": "1"}
        made = subprocess.run(command, env=hashes, capture_output=True, text=True, check=False)
        assert (made.returncode, made.stderr) == (0, "")

    return made_once(tmp_path_factory, "quick-vectors", write_vectors)


def pytest_sessionstart() -> None:
    """Refuse to test an installed copy of a package in place of the checkout."""
    for name in (*{*PACKAGES} - {"hammer2_proofs"}, "hammer2_proofs.support", "hammer2_proofs.common"):
        file = Path(find_spec(name).origin).resolve()
        if not any(file.is_relative_to((ROOT / home).resolve()) for home in HOMES):
            raise pytest.UsageError(f"{file.parent} hides the checkout's {name}; uninstall it, or unset PYTHONPATH")


@pytest.hookimpl(trylast=True)
def pytest_configure() -> None:
    """Set Hypothesis's seed directly, because passing it as an option disables the example database."""
    if settings().database:
        signal.signal(signal.SIGINT, EXAMPLES.interrupt)
        drawn = SimpleNamespace(getrandbits=lambda _, seed=core.global_force_seed: seed)
        pytest.MonkeyPatch().setattr(core, "threadlocal", SimpleNamespace(_hypothesis_global_random=drawn))
        core.global_force_seed = None


def pytest_report_header(config: pytest.Config) -> str:
    return f"seed: {seed_of(config)} (another one: --hypothesis-seed=N)"


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Tag the reports of tests that check claims, so that any process can recognize them.

    Under `make fuzz`, shuffle the tests by seed, because there may not be time for all.
    """
    if settings().database:
        random.Random(seed_of(config)).shuffle(items)
    for item in items:
        if item.get_closest_marker("claims"):
            item.user_properties.append(("claims", True))


def pytest_collection_finish() -> None:
    """Freeze the objects that exist before the first test, to speed up garbage collection."""
    gc.freeze()


def pytest_runtest_teardown() -> None:
    """Fail the first test that ran without contracts."""
    assert "crosshair.core_and_libs" not in sys.modules, "CrossHair has disabled icontract: load it in a subprocess"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Report an exception caused by Ctrl-C as an interrupt, not as a failure."""
    EXAMPLES.failing, EXAMPLES.reproducing = False, reproducing(item.config, item.nodeid)
    try:
        yield
    except Exception as error:
        if comes_of_an_interrupt(error):
            raise KeyboardInterrupt from error
        raise


def comes_of_an_interrupt(error: BaseException | None) -> bool:
    """Return whether an error was raised while handling Ctrl-C."""
    while error is not None and not isinstance(error, KeyboardInterrupt):
        error = error.__cause__ or error.__context__
    return error is not None


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    if ("claims", True) in map(tuple, report.user_properties) and (report.when == "call" or not report.passed):
        OUTCOMES[report.nodeid] = report.outcome


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Store the results of the tests that check claims, unless a source file changed during the run."""
    if (
        OUTCOMES
        and not is_worker(session.config)
        and all(source.stat().st_mtime < STARTED for source in sources.files_of(sources.Inputs.CHECKOUT, ROOT).values())
    ):
        ledger.keep(ledger.TESTED, OUTCOMES, ledger.digest())


def is_worker(config: pytest.Config) -> bool:
    """Return whether this is an xdist worker."""
    return hasattr(config, "workerinput")


def reproducing(config: pytest.Config, test: str) -> str:
    """Return the line with the command that reproduces a test."""
    options = [f"--hypothesis-seed={seed_of(config)}"]
    if profile := config.getoption("--hypothesis-profile"):
        options.append(f"--hypothesis-profile={profile}")
    return f"Reproduce with: {shlex.join(['.venv/bin/python', '-m', 'pytest', test, *options])}"


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    failed = terminalreporter.getreports("failed") + terminalreporter.getreports("error")
    for test in dict.fromkeys(report.nodeid for report in failed):
        terminalreporter.write_line(reproducing(config, test))
    if EXAMPLES.replayed:
        terminalreporter.write_line(REPLAYED)


@pytest.fixture
def in_pauses(monkeypatch):
    """The functions to call in the next pauses of a waiting call. All must be used."""
    actions = []
    pause = QuorumWait.pause

    def act_and_pause(wait, _seconds):
        assert actions, "the call still waits"
        actions.pop(0)()
        pause(wait, 0)

    monkeypatch.setattr(QuorumWait, "pause", act_and_pause)
    yield actions
    assert not actions
