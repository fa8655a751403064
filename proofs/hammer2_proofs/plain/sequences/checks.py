"""The runs of the machine and of the search that `hammer2-cluster test` and `make verify` make."""

import time
from collections.abc import Callable
from functools import partial
from typing import Any, Final, NamedTuple

import hypothesis
from hypothesis import HealthCheck, Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from hammer2_proofs.plain.sequences import sweep
from hammer2_proofs.plain.sequences.machine import FileMachine, PlainMachine
from hammer2_proofs.plain.sequences.program import (
    ROLES,
    STEP_SECONDS,
    broken_by,
    without_the_contracts_of_the_vote,
)
from hammer2_proofs.plain.sequences.search import Bound, DirectorySearch, Search
from hammer2_proofs.support.cpu_timer import cpu_limit
from hammer2_proofs.support.words import counted
from hammer2_spec.vocabulary import MAXCLUSTER

RUNS: Final = 150
SETTINGS: Final = settings(
    settings.get_profile("default"),
    phases=[Phase.generate],
    database=None,
    deadline=None,
    report_multiple_bugs=False,
    suppress_health_check=list(HealthCheck),  # the result must not depend on the load of the computer
)

Check = Callable[[], str]
"""It returns a line for the user, or raises Broken."""


class Scope(NamedTuple):
    """Some clusters to search, and the other arguments of ``Search``."""

    clusters: tuple[str, ...]
    file_type: str = "DATA"
    faults_per_node: int = 1
    nmasters: int | None = None


SCOPES: Final = (
    Scope(("M", "MM", "SM", "sm", "mm"), "INODE", faults_per_node=99),
    Scope(("M", "MM"), nmasters=3),
    Scope(("MM",), nmasters=1),
    Scope(("MMM",)),
)
DEEP_SCOPES: Final = (*SCOPES, Scope(("SMM", "smm", "mmm")), Scope(("MMM",), faults_per_node=2))

DIRECTORY_SCOPES: Final = ((("M", "m"), Bound(6, 1)), (("MM", "mm"), Bound(4, 1)))
DEEP_DIRECTORY_SCOPES: Final = ((("M", "m"), Bound(7, 2)), (("MM", "SM", "mm"), Bound(4, 2)), (("MMM",), Bound(3, 2)))

HEALING: Final = ("SM", "smm", "MMM")


class _Failed(BaseException):
    """Carries a report past Hypothesis, which would run the failure again if it were an Exception."""


def machine_checks(seed: int, deep: bool) -> list[Check]:
    """Return the runs of the machine, and what it draws too rarely: large clusters with certain faults."""
    largest = partial(search_directories, ("M" * MAXCLUSTER, "m" * MAXCLUSTER), Bound(1, 1))
    healing = partial(sweep_healing, ("M" * 5, "M" * 7) if deep else ("M" * 5,))
    return [partial(run_machine, seed, RUNS * 20 if deep else RUNS), largest, healing]


def search_checks(deep: bool) -> list[Check]:
    """Return the searches, the quickest first."""
    of_a_file = [partial(run_search, *scope) for scope in (DEEP_SCOPES if deep else SCOPES)]
    scopes = DEEP_DIRECTORY_SCOPES if deep else DIRECTORY_SCOPES
    healing = partial(sweep_healing, HEALING)
    return [of_a_file[0], healing, *(partial(search_directories, *scope) for scope in scopes), *of_a_file[1:]]


def run_machine(
    seed: int, runs: int, count: Callable[[], None] = lambda: None, machine: type[FileMachine] = PlainMachine
) -> str:
    """Run a machine, and call ``count`` after each run."""
    draw_runs(machine, seed, runs, count)
    return f"Tested by the machine: {runs:,} runs on one to eight nodes, with seed {seed}"


def draw_runs(
    machine: Any, seed: int, runs: int, count: Callable[[], None] = lambda: None, backend: str = "hypothesis"
) -> None:
    """Run a machine that takes each step by ``take``, and adds it to its ``program``. Raises Broken."""

    class Reporting(machine):  # type: ignore[misc]  # mypy cannot follow a variable base
        def teardown(self) -> None:
            super().teardown()
            count()

        def take(self, name: str, *arguments: object, **options: object) -> None:
            try:
                super().take(name, *arguments, **options)
            except Exception as error:  # noqa: BLE001 - a user's copy may raise anything
                raise _Failed(broken_by(self.program, error)) from None

    limits = settings(SETTINGS, max_examples=runs, stateful_step_count=machine.rules_per_run, backend=backend)
    try:
        with cpu_limit(STEP_SECONDS):
            run_state_machine_as_test(hypothesis.seed(seed)(Reporting), settings=limits)
    except _Failed as failed:
        raise failed.args[0] from None


def run_search(
    clusters: tuple[str, ...],
    file_type: str = "DATA",
    faults_per_node: int = 1,
    nmasters: int | None = None,
    count: Callable[[], None] = lambda: None,
) -> str:
    """Search one file on some clusters to the fixed points, and call ``count`` for each state."""
    searches = {roles: Search(roles, file_type, faults_per_node, nmasters) for roles in clusters}
    stored = "" if nmasters is None else f" with a stored count of {nmasters}"
    return f"Searched in every order, on one file{stored}: {_explored(searches, count)}"


def search_directories(clusters: tuple[str, ...], bound: Bound, count: Callable[[], None] = lambda: None) -> str:
    """Search the directories of some clusters, and call ``count`` for each state."""
    explored = _explored({roles: DirectorySearch(roles, bound) for roles in clusters}, count)
    bounds = f"{counted(bound.steps, 'step')} and {counted(bound.faults, 'fault')}"
    return f"Searched in two directories, up to {bounds}: {explored}"


def sweep_healing(clusters: tuple[str, ...], count: Callable[[], None] = lambda: None) -> str:
    """Run the programs of sweep.py, and call ``count`` after each."""
    programs = [program for roles in clusters for program in sweep.programs(roles)]
    with without_the_contracts_of_the_vote():
        for program in programs:
            if error := program.execute().error:
                raise broken_by(program, error)
            count()
    return f"Swept heal with lasting faults: {len(programs):,} runs on {', '.join(clusters)}"


def _explored(searches: dict[str, Search], count: Callable[[], None]) -> str:
    started, counts = time.process_time(), []
    with without_the_contracts_of_the_vote(), cpu_limit(STEP_SECONDS):
        for roles, search in searches.items():
            states = 0
            for _ in search.states():
                states += 1
                count()
            nodes = "+".join(ROLES[letter].name.lower() for letter in roles)
            counts.append(f"{states:,} states of {nodes if len(roles) <= 3 else roles}")
    return f"{', '.join(counts)}, in {time.process_time() - started:.0f} CPU-seconds"
