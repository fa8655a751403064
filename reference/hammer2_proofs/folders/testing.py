"""Test a copy of the plain port: its machine, the searches of orders and of threads, and runs on a tree and on disks.

Each piece imports the copy for itself, and is meant to run in a process of its own, as under ``results_of``.
"""

import os
import signal
import sys
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from fnmatch import fnmatchcase
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, Final, NamedTuple, NoReturn
from unittest.mock import patch

import click

from hammer2_proofs.common.pieces import NotPassed
from hammer2_proofs.port.blame import origin_of, refuse_a_lacking_call
from hammer2_proofs.port.copies import Unfit, how_to_run_on, importing, package_in, require_functions
from hammer2_proofs.support.broken_rule import BROKEN_RULE, rule_broken_by
from hammer2_proofs.support.command_lines import from_here, pasted
from hammer2_proofs.support.cpu_timer import cpu_limit
from hammer2_proofs.support.isolation import Died, in_subprocess
from hammer2_proofs.support.optional import missing
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_proofs.support.paths import EXAMPLES
from hammer2_proofs.support.status import ExitStatus

if TYPE_CHECKING:
    from hammer2_proofs.threads.interleave import Scenario

# ruff: noqa: PLC0415 - the checks must be imported inside ``importing``

PARTS: Final = ("machine", "search", "threads", "tree", "disks")
WITH_A_SEED: Final = ("machine", "tree", "disks")
WITH_CALLERS: Final = ("threads", "tree")
SHIPPED_CALLERS: Final = EXAMPLES / "repaired" / "callers.py"
OF_THE_DISKS: Final = "fastcrc"
NEEDS_THE_FULL_INSTALL: Final = f"the part disks needs {OF_THE_DISKS}, which the small install leaves out"
SCENARIOS_IN_A_PIECE: Final = 50
MAX_CPU_SECONDS = 15
"""Ends the process if the imports, or one schedule, loop where no exception can interrupt them."""
MAX_IMPORT_SECONDS = 60
"""Ends imports that block."""


class Request(NamedTuple):
    """The argument and the options of ``hammer2-cluster test``."""

    folder: Path
    only: str | None = None
    deep: bool = False
    seed: int = DEFAULT_SEED
    callers: Path | None = None
    scenario: str | None = None
    """A name or a shell pattern, which selects among all scenarios of threads."""
    schedule: dict[int, int] | None = None

    def reproduction(self) -> str:
        """Return the last line of a failure."""
        words = ["test", from_here(str(self.folder))]
        words += ["--only", self.only] if self.only else []
        words += ["--deep"] if self.deep else []
        words += ["--seed", str(self.seed)] if self.only in (None, *WITH_A_SEED) else []
        words += ["--callers", from_here(str(self.callers))] if self.callers else []
        words += ["--scenario", self.scenario] if self.scenario else []
        if self.schedule is not None:
            words += ["--schedule", ",".join(f"{step}:{option}" for step, option in self.schedule.items())]
        return f"Reproduce with: {pasted(*words)}"


def parts_of(request: Request) -> list[str]:
    """Return the parts to run. The small install lacks the check codes of real disks. Raises ClickException."""
    if request.only == "disks" and missing(OF_THE_DISKS):
        raise click.ClickException(NEEDS_THE_FULL_INSTALL)
    return [request.only] if request.only else [part for part in PARTS if part != "disks" or not missing(OF_THE_DISKS)]


def pieces_of(request: Request) -> list[Callable[[], None]]:
    """Return the pieces in order. Each prints one line, or raises NotPassed.

    Raises ClickException if the copy or its callers cannot be tested. None of their code runs in this process.
    """
    if sys.flags.optimize:
        raise click.ClickException("PYTHONOPTIMIZE or -O removes the assertions that are tested; run this without it")
    pieces: list[Callable[[], None]] = []
    for part in parts_of(request):
        of_part = request._replace(only=part, callers=request.callers if part in WITH_CALLERS else None)
        try:
            count = in_subprocess(partial(_count_or_cause, of_part), MAX_CPU_SECONDS)
        except Died as death:
            raise click.ClickException(f"{request.folder} or its callers cannot be imported: {death}") from None
        if isinstance(count, str):
            raise click.ClickException(count)
        pieces += [partial(_run, of_part, number) for number in range(count)]
    return pieces


def _count_or_cause(request: Request) -> int | str:
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    signal.alarm(MAX_IMPORT_SECONDS)
    try:
        with _checks(request) as checks:
            return len(checks)
    except click.ClickException as error:
        return error.message
    except BaseException as error:  # noqa: BLE001 - a user's module can raise anything
        return _unfit(request, error).message


def _unfit(request: Request, error: BaseException) -> Unfit:
    """Name the last line of the user's files on the way to an error."""
    if isinstance(error, SyntaxError) and error.filename:
        return Unfit(from_here(error.filename), error.lineno or 1, f"SyntaxError: {error.msg}")
    homes = {
        package_in(request.folder).absolute(),
        request.folder.absolute() / "real_disks",
        *_homes_of_callers(request),
    }
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if Path(frame.filename).parent in homes]
    file, line = (frames[-1].filename, frames[-1].lineno or 1) if frames else (str(request.folder), 1)
    return Unfit(from_here(file), line, f"{type(error).__name__}: {error}".partition("\n")[0])


def failure_of(request: Request) -> str | None:
    """Run all pieces of one part in this process. Return the report of its failure, if it has one. Raises Unfit."""
    try:
        with _reported_checks(request) as checks:
            for check in checks:
                check()
    except NotPassed as failure:
        return str(failure)
    return None


def _run(request: Request, number: int) -> None:
    try:
        with _reported_checks(request) as checks:
            print(checks[number]())
    except Unfit as unfit:
        raise NotPassed(unfit.message, ExitStatus.BAD_INPUT) from None


@contextmanager
def _reported_checks(request: Request) -> Iterator[list[Callable[[], str]]]:
    """Yield the checks of one part, and turn whatever they raise into NotPassed, except Unfit."""
    try:
        with _checks(request) as checks:
            yield checks
    except NotPassed, Unfit:
        raise
    except BaseException as error:  # noqa: BLE001 - an edited copy can raise anything
        raise _failure(f"{rule_broken_by(error)}\n{origin_of(error)}", request) from None


def _failure(report: str, request: Request) -> NotPassed:
    return NotPassed(f"{BROKEN_RULE}{report.removeprefix(BROKEN_RULE)}\n{request.reproduction()}")


@contextmanager
def _checks(request: Request) -> Iterator[list[Callable[[], str]]]:
    """Import the copy, and yield the checks of one part."""
    no_files = {"HYPOTHESIS_STORAGE_DIRECTORY": os.devnull}
    with patch.dict(os.environ, no_files), importing(package_in(request.folder)):
        from hammer2_proofs.theorem.steps import OPERATIONS

        require_functions(package_in(request.folder), OPERATIONS)
        if request.only in WITH_CALLERS:
            with (_checks_of_threads if request.only == "threads" else _checks_of_the_tree)(request) as checks:
                yield checks
            return
        from hammer2_proofs.plain.sequences.checks import machine_checks, search_checks
        from hammer2_proofs.plain.sequences.program import Broken

        try:
            if request.only == "disks":
                from hammer2_proofs.plain.disks.checks import disk_checks

                yield disk_checks(request.seed, request.deep)
            elif request.only == "machine":
                yield machine_checks(request.seed, request.deep)
            else:
                yield search_checks(request.deep)
        except Broken as broken:
            raise _failure(f"{broken}\n{how_to_run_on(request.folder)}", request) from None


@contextmanager
def _checks_of_threads(request: Request) -> Iterator[list[Callable[[], str]]]:
    scenarios = _scenarios(request)
    functions = {call.function for each in scenarios if not each.variant for call in each.threads().values()}
    with _callers(request, functions - {"disconnect"}) as callers:
        starts = range(0, len(scenarios), SCENARIOS_IN_A_PIECE)
        yield [partial(_search, request, callers, scenarios, start) for start in starts]


@contextmanager
def _checks_of_the_tree(request: Request) -> Iterator[list[Callable[[], str]]]:
    from hammer2_proofs.tree.calls import OF_THE_CALLERS, Further
    from hammer2_proofs.tree.runs import Failure, tree_checks

    with _callers(request, {*OF_THE_CALLERS}) as callers:
        try:
            yield tree_checks(request.seed, request.deep, {1: callers, 2: Further(_load(SHIPPED_CALLERS)).install()})
        except Failure as failure:
            raise _failure(str(failure), request) from None


@contextmanager
def _callers(request: Request, functions: set[str]) -> Iterator[ModuleType]:
    """Yield the callers under test, which must have these functions."""
    from hammer2_proofs.plain.sequences.program import without_the_contracts_of_the_vote

    homes = _homes_of_callers(request)
    file = request.callers or next(home / "callers.py" for home in homes if (home / "callers.py").is_file())
    with (
        without_the_contracts_of_the_vote(),
        patch.object(sys, "path", [*map(str, homes), *sys.path]),
        patch.object(sys, "dont_write_bytecode", new=True),
        patch("time.sleep", _refuse_to_sleep),
    ):
        callers = _load(file)
        if absent := {"Refused", *functions} - {*vars(callers)}:
            raise Unfit(from_here(str(file)), 1, f"the callers lack {', '.join(sorted(absent))}")
        yield callers


def _scenarios(request: Request) -> list["Scenario"]:
    from hammer2_proofs.threads.scenarios import DEEP, SAMPLE

    if request.scenario is None:
        return SAMPLE + DEEP if request.deep else SAMPLE
    chosen = [each for each in dict.fromkeys(SAMPLE + DEEP) if fnmatchcase(str(each), request.scenario)]
    if not chosen or (request.schedule is not None and len(chosen) > 1):
        raise click.ClickException(f"--scenario matches {len(chosen)} scenarios; expected a name such as {SAMPLE[0]}")
    return chosen


def _homes_of_callers(request: Request) -> list[Path]:
    """Return the folders from which callers can import, in order."""
    given = [request.callers.parent] if request.callers else []
    return [home.absolute() for home in (*given, request.folder, SHIPPED_CALLERS.parent)]


def _load(file: Path) -> ModuleType:
    module = sys.modules["callers_under_test"] = ModuleType("callers_under_test")  # a dataclass looks for its module
    module.__file__ = str(file.absolute())
    exec(compile(file.read_bytes(), module.__file__, "exec"), vars(module))  # noqa: S102 - the callers are meant to run
    return module


def _refuse_to_sleep(_seconds: float) -> NoReturn:
    raise RuntimeError("callers must not sleep, because no other thread would run meanwhile")


def _search(request: Request, callers: ModuleType, scenarios: list["Scenario"], start: int) -> str:
    from hammer2_proofs.threads.interleave import Failure, search
    from hammer2_proofs.threads.tree import Tree
    from hammer2_proofs.threads.unguarded import apply_variant

    own = scenarios[start : start + SCENARIOS_IN_A_PIECE]
    schedules = 0
    for scenario in own:
        functions = _load(SHIPPED_CALLERS) if scenario.variant else callers
        layer = apply_variant(scenario.variant, functions) if scenario.variant else Tree
        try:
            with cpu_limit(MAX_CPU_SECONDS, None):
                schedules += search(scenario, functions, layer, request.schedule)
        except Failure as failure:
            if failure.exception is not None:
                refuse_a_lacking_call(failure.exception)
            replay = request._replace(deep=False, scenario=str(scenario), schedule=failure.choices)
            raise _failure(f"{failure}\n", replay) from None
    return f"Threads, scenarios {start + 1} to {start + len(own)} of {len(scenarios)}: schedules passed: {schedules:,}"
