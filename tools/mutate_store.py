"""The targets of `python -m hammer2_oracle.mutation` that mutate the store and run its tests.

Each mutant is imported in a process of its own, which runs the tests, fastest first, until one fails. The report lists
its location, its change and the test that killed it. A mutant that times out, or whose tests cannot run, is not
killed.
"""
# ruff: noqa: S311 - the sample is seeded, not secret

import argparse
import importlib
import json
import os
import random
import signal
import sys
import tempfile
import types
from collections.abc import Sequence
from contextlib import nullcontext, suppress
from importlib.machinery import SourceFileLoader
from pathlib import Path
from unittest.mock import patch

import click
import pytest

from hammer2_cluster.storage.tree import chain
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_oracle.mutation.__main__ import main
from hammer2_proofs.engines.mutation.mutants import Mutant, mutate
from hammer2_proofs.engines.mutation.report import Options, Report
from hammer2_proofs.engines.mutation.score import MutantResult, Outcome, measure
from hammer2_proofs.support.cpu_timer import cpu_limit, restart_cpu_limit
from hammer2_proofs.support.paths import ROOT

CLUSTER = ROOT / "impl" / "hammer2_cluster"
NEAREST = {
    "device": ("cluster/storage/device/test_device.py", "cluster/storage/device/test_device_waiting.py"),
    "parts": ("cluster/storage/tree/test_parts.py", "cluster/storage/tree/test_media_layout.py"),
    "chains": ("cluster/original/test_chain_layer.py", "stateful/test_stored_beside_model.py"),
    "failures": (
        "proofs/store/stateful/test_random_runs.py",
        "cluster/replication/test_tree_diff.py",
        "cluster/replication/test_failures.py",
        "cluster/storage/tree/test_write_digest.py",
        "cluster/storage/tree/test_promises.py",
        "cluster/replication/test_races.py",
        "cluster/replication/test_replacements.py",
        "cluster/replication/test_resync.py",
        "cluster/replication/test_reclaim.py",
        "cluster/store/test_service.py",
        "cluster/replication/test_sessions.py",
        "cluster/replication/test_retry.py",
        "cluster/replication/test_stragglers.py",
        "oracle/cli/store/test_failures.py",
        "cluster/replication/test_checkpoint.py",
    ),
    "front-end": (
        "cluster/runners/test_front_end.py",
        "cluster/storage/tree/test_lock_order.py",
        "cluster/runners/test_threaded.py",
        "cluster/replication/test_retry.py",
        "cluster/replication/test_failures.py",
        "cluster/replication/test_resync.py",
        "cluster/replication/test_sessions.py",
        "cluster/replication/test_checkpoint.py",
    ),
    "files": (
        "cluster/storage/tree/test_members.py",
        "cluster/storage/files/test_fsck.py",
        "stateful/test_store_model.py",
        "oracle/cli/store/test_damaged_images.py",
        "cluster/storage/files/test_damage.py",
        "oracle/cli/store/test_command.py",
        "cluster/storage/files/test_crash.py",
        "cluster/storage/tree/test_interrupted_flush.py",
    ),
}
"""The tests of each part, fastest first."""
PARTS = ("block_table", "blockref", "check_codes", "freemap", "inode_data", "layout", "locks", "volume_header")
FILES = ("directory", "file_data", "filesystem", "fsck", "local", "making", "members", "pfs")
FAILURES = (
    "replication.failure.failures",
    "replication.resynchronization.resync_worker",
    "replication.resynchronization.resync",
    "replication.disks.tree_diff",
    "replication.resynchronization.checkpoint",
    "replication.resynchronization.reclaim",
    "replication.resynchronization.node_steps",
    "replication.resynchronization.sources",
    "replication.resynchronization.tree_copy",
    "replication.resynchronization.snapshot_staging",
    "replication.session.sessions",
    "replication.session.session_context",
    "replication.session.turn_taking",
    "replication.session.opening",
    "replication.session.writing",
    "replication.session.flushing",
    "replication.session.reading",
    "storage.tree.write_digest",
    "storage.tree.promises",
    "replication.failure.replacements",
)
FRONT_END = (
    "original.as_of",
    "runners.front_end",
    "runners.loading",
    "runners.sources",
    "runners.nodes",
    "core.retry",
    "original.sequential",
    "runners.threaded",
    "core.waiting",
)
PARTS_OF_THEIR_OWN = {"failures": FAILURES, "front-end": FRONT_END}
"""Parts that run only their own tests."""
LONG = ("tests/cluster/store/test_service.py::test_stress_run_ends_with_equal_nodes_and_all_acknowledged_writes",)
"""Prefixes of the tests that are too long to run for each mutant."""
CPU_SECONDS = 20
TIMES = 10
"""A test is taken to loop after CPU_SECONDS, plus this multiple of its time without a mutant."""
TEST_SECONDS = 900
PART_TEST_SECONDS = 180
"""Wall-clock limits, for deadlocks. They exceed the deadline after which a waiting test fails by itself."""
ENDINGS = {0: Outcome.SURVIVED, 1: Outcome.KILLED, -signal.SIGPROF: Outcome.TIMED_OUT}
"""By the exit code of the tests' process. Any other ending is a crash."""
OURS = ("hammer2_", "tests")


def modules() -> list[str]:
    """Return the modules of the store and the devices."""
    paths = sorted(
        [
            *CLUSTER.glob("storage/tree/*.py"),
            *CLUSTER.glob("storage/device/*.py"),
            *CLUSTER.glob("storage/files/*.py"),
            CLUSTER / "replication/local.py",
        ]
    )
    return [".".join(path.relative_to(ROOT / "impl").with_suffix("").parts) for path in paths if path.stem[0] != "_"]


def load_in_place(mutant: Mutant) -> None:
    """Let every later import of a module compile its mutant.

    A finder would not do: the one for released names comes first, and reads its modules from their files.
    """
    get_code = SourceFileLoader.get_code

    def get_mutated_code(loader: SourceFileLoader, name: str) -> types.CodeType | None:
        if name == mutant.module:
            return compile(mutant.text, f"<{mutant.name}>", "exec", dont_inherit=True)
        return get_code(loader, name)

    patch.object(SourceFileLoader, "get_code", get_mutated_code).start()


def all_mutants(names: Sequence[str]) -> list[Mutant]:
    """Return the mutants of these modules, in source order."""
    vars(chain)["Volume"] = Volume  # imported there for type checkers only; the mutator looks annotations up
    return [mutant for name in names for mutant in mutate(importlib.import_module(name)).mutants]


def unchanged(name: str) -> Mutant:
    """Return a module without a change. The tests must pass on it, or they would kill every mutant."""
    text = Path(str(importlib.import_module(name).__file__)).read_text(encoding="utf-8")
    return Mutant("unchanged", "", 0, "", "", name, text)


def one_of_each_kind(mutants: Sequence[Mutant], chance: random.Random) -> list[Mutant]:
    """Choose one mutant for each operator and line, so that a sample is spread over the code."""
    alike: dict[tuple[str, int, str], list[Mutant]] = {}
    for mutant in mutants:
        alike.setdefault((mutant.module, mutant.line, mutant.operator), []).append(mutant)
    return [chance.choice(group) for group in alike.values()]


def tests_for(module: str, most: int) -> list[str]:
    """Return the tests of up to ``most`` groups, nearest first."""
    *_, package, name = module.split(".")
    if part := part_of(module):
        return [f"tests/{name}" for name in NEAREST[part]]
    if name in PARTS:
        nearest = "parts"
    elif name in FILES:
        nearest = "files"
    else:
        nearest = "chains"
    store = [group for group in NEAREST if group not in PARTS_OF_THEIR_OWN]
    groups = sorted(store, key=lambda group: group != ("device" if package == "device" else nearest))
    return [f"tests/{name}" for group in groups[:most] for name in NEAREST[group]]


def part_of(module: str) -> str:
    """Return the key of PARTS_OF_THEIR_OWN that a module belongs to, or the empty string."""
    name = module.removeprefix("hammer2_cluster.")
    return next((part for part, names in PARTS_OF_THEIR_OWN.items() if name in names), "")


class Quickest:
    """A pytest plugin that orders tests by their measured time, and reports the running one."""

    def __init__(self, seconds: dict[str, float], measured: Path | None, running: int) -> None:
        """Write test times to ``measured``, if given, and test names to the descriptor ``running``."""
        self._seconds = seconds
        self._measured = measured
        self._running = running

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:  # noqa: D102 - pytest's
        items.sort(key=lambda item: self._seconds.get(item.nodeid, 0.0))

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        """Report the test that starts, and restart its time limit."""
        os.write(self._running, f"{nodeid}\n".encode())
        restart_cpu_limit(TIMES * self._seconds.get(nodeid, 0.0))

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:  # noqa: D102 - pytest's
        if self._measured is not None:
            self._seconds[report.nodeid] = self._seconds.get(report.nodeid, 0.0) + report.duration

    def pytest_exception_interact(self, call: pytest.CallInfo[object]) -> None:
        """End at the wall-clock limit as at the CPU limit, because pytest would report a failed test."""
        if (
            call.excinfo
            and call.excinfo.type is pytest.fail.Exception
            and str(call.excinfo.value).startswith("Timeout")
        ):
            signal.raise_signal(signal.SIGPROF)

    def pytest_sessionfinish(self) -> None:  # noqa: D102 - pytest's
        if self._measured is not None:
            self._measured.write_text(json.dumps(self._seconds), encoding="utf-8")


def run_tests(mutant: Mutant, tests: Sequence[str], plugin: Quickest) -> int:
    """Run the tests on a mutant, in a disposable process. Return pytest's exit code."""
    for name in [name for name in sys.modules if name.startswith(OURS)]:
        del sys.modules[name]
    load_in_place(mutant)
    vars(importlib.import_module("hammer2_oracle.selfcheck.claims.ledger"))["digest"] = (
        str  # a mutant's results are no evidence for claims
    )
    timeout = PART_TEST_SECONDS if part_of(mutant.module) else TEST_SECONDS
    plain = ["-p", "no:xdist", "-p", "no:cacheprovider", "--assert=plain"]
    options = [
        "-x",
        "-q",
        *plain,
        f"--timeout={timeout}",
        "--timeout-method=signal",
        *(f"--deselect={test}" for test in LONG),
    ]
    return int(pytest.main([*options, *(f"{ROOT}/{test}" for test in tests)], plugins=[plugin]))


def function_of(test: str) -> str:
    """Strip the file and parameters from a pytest node id."""
    return test.partition("::")[2].partition("[")[0]


def judge(
    mutant: Mutant, tests: Sequence[str], seconds: dict[str, float] | None = None, measured: Path | None = None
) -> MutantResult:
    """Run the tests on a mutant until one fails.

    ``tests`` are files or node ids. For ``seconds`` and ``measured``, see Quickest.
    """
    with tempfile.TemporaryFile("r") as running:
        child = os.fork()
        if child == 0:
            os.setpgid(0, 0)
            devnull = os.open(os.devnull, os.O_WRONLY)
            os.dup2(devnull, 1)
            os.dup2(devnull, 2)
            try:
                with nullcontext() if measured else cpu_limit(CPU_SECONDS, None):
                    os._exit(run_tests(mutant, tests, Quickest(seconds or {}, measured, running.fileno())))
            finally:
                os._exit(pytest.ExitCode.INTERNAL_ERROR)
        try:
            _, status = os.waitpid(child, 0)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(child, signal.SIGKILL)  # with the processes that a test has left
        running.seek(0)
        started = [function_of(line.strip()) for line in running]
    outcome = ENDINGS.get(os.waitstatus_to_exitcode(status), Outcome.CRASHED) if started else Outcome.CRASHED
    return MutantResult(mutant, outcome, (started[-1],) if outcome is Outcome.KILLED else ())


def problem_without_mutants(module: str, tests: Sequence[str], measured: Path | None = None) -> str:
    """Run the tests on the unchanged module. Return why they cannot judge its mutants, or the empty string."""
    result = judge(unchanged(module), tests, measured=measured)
    if result.outcome is Outcome.SURVIVED:
        return ""
    return f"{result.checks[0] if result.checks else 'the test run'} fails without any mutant; fix it first"


def experiment(options: Options) -> Report:
    """Run the mutants of a part of its own, of the named modules, or of the store and the devices."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that judge ends the tests
    own = [f"hammer2_cluster.{name}" for name in PARTS_OF_THEIR_OWN.get(options.target, ())]
    names = own or options.parts or modules()
    most = 1 if options.target == "store-nearest" else len(NEAREST)
    mutants = all_mutants(names)
    with tempfile.TemporaryDirectory() as directory:
        measured = Path(directory) / "seconds.json"
        if problem := problem_without_mutants(names[0], tests_for(names[0], most), measured):
            raise click.UsageError(problem)
        seconds = json.loads(measured.read_text(encoding="utf-8"))
    if options.sample or options.seconds is not None:
        mutants = one_of_each_kind(mutants, random.Random(options.seed))
    draw = options.draw(mutants)
    results = (judge(mutant, tests_for(mutant.module, most), seconds) for mutant in draw)
    return Report(measure(f"the {options.target} code", results, draw.count), draw)


def released_arguments(words: Sequence[str]) -> list[str]:
    """Translate the released command line of this file to that of `python -m hammer2_oracle.mutation`."""
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--of", choices=["store", *PARTS_OF_THEIR_OWN], default="store")
    parser.add_argument("--nearest", action="store_true")
    known, others = parser.parse_known_args(words)
    target = "store-nearest" if known.nearest and known.of == "store" else known.of
    return [target, "--sample=0", "--least=0", *others]


if __name__ == "__main__":
    main(released_arguments(sys.argv[1:]))
