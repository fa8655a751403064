"""Check the contracts of hammer2_cluster with CrossHair. This is a step of `make verify`.

contracts.toml counts the contracts of each function, and names the step or test that checks any unconfirmed one. The
run fails if any contract is refuted, if a confirmed one is no longer confirmed, or if a count differs from the source.

"All paths" covers all arguments of the annotated types that meet the preconditions, with clusters and chains from
symbolic_clusters. ``bounds`` states their limits, and ``raising`` the exceptions that are no failure.
"""

import ctypes
import importlib
import inspect
import os
import pkgutil
import re
import shlex
import sys
import time
import tomllib
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from enum import Enum
from pathlib import Path
from types import ModuleType
from typing import Any, Final

import click

from hammer2_proofs.support.words import counted

os.environ["ICONTRACT_SLOW"] = "1"  # must precede the imports, to enable the costly contracts of small functions

import icontract
from crosshair.condition_parser import ConditionExpr
from crosshair.core import Checkable, ClampedCheckable, ConditionCheckable
from crosshair.core_and_libs import analyze_function
from crosshair.fnutil import FunctionInfo
from crosshair.options import AnalysisKind, AnalysisOptionSet
from crosshair.statespace import MessageType

from hammer2_cluster.core.contracts import COSTLY
from hammer2_cluster.core.enforcement import needs_of
from hammer2_proofs.original.contracts import bounds
from hammer2_proofs.original.contracts.analysis import analyze
from hammer2_proofs.original.contracts.bounds import MEMBERS
from hammer2_proofs.original.contracts.raising import RaisedAsStated, with_checked_exceptions
from hammer2_proofs.original.contracts.symbolic_clusters import with_words
from hammer2_proofs.original.contracts.symbolic_operations import OPERATIONS, as_plain_function
from hammer2_proofs.support.jobs import announce_failure
from hammer2_proofs.support.paths import RESULTS
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.workers import in_workers

LIST: Final = RESULTS / "contracts.toml"
PACKAGE: Final = "hammer2_cluster"

CONFIRM_SECONDS: Final = 30
"""CPU seconds allowed for a condition that is listed as confirmed."""
EASY_SECONDS: Final = 4
"""CPU seconds allowed when a condition is first listed. The margin is for slower machines."""
OPERATION_FACTOR: Final = 10
"""A whole operation has its contracts checked together. Each master after the first multiplies its time by this."""
SEARCH_SECONDS: Final = 1
"""CPU seconds spent searching for a counterexample to an unconfirmed condition."""

HOLDS, REFUTED, BAD_USAGE, UNDECIDED = ExitStatus.AGREE, ExitStatus.DIFFER, ExitStatus.BAD_INPUT, ExitStatus.UNDECIDED


class Verdict(Enum):
    """CrossHair's result for a function."""

    CONFIRMED = "confirmed"
    REFUTED = "refuted"
    NOT_CONFIRMED = "not confirmed"
    """The contracts hold on the paths that CrossHair could follow."""
    OUT_OF_TIME = "out of time"
    LOST = "lost"
    """The process that checked it has ended without a result."""


@dataclass(frozen=True)
class Target:
    """A function with contracts."""

    name: str
    """The dotted name without the package, such as ``storage.tree.layout.zones``."""
    owner: type | None
    function: Callable[..., Any]
    requires: Sequence[str]
    ensures: Sequence[str]
    masters: int = MEMBERS
    """The size of the cluster, if this is one of the whole operations."""

    @property
    def is_coroutine(self) -> bool:
        """Whether it is a coroutine function, whose body CrossHair does not run."""
        return inspect.iscoroutinefunction(inspect.unwrap(self.function))


@dataclass(frozen=True)
class Entry:
    """A function's entry in the list."""

    requires: int
    ensures: int
    """The numbers of its contracts."""
    checked_by: Sequence[str]
    """The steps and tests that check it. Empty if CrossHair confirms it."""


def _counts(one: Target | Entry) -> list[int]:
    """Return the numbers of preconditions and of postconditions."""
    return [contracts if isinstance(contracts, int) else len(contracts) for contracts in (one.requires, one.ensures)]


@dataclass(frozen=True)
class Finding:
    """CrossHair's verdict on a function, with its message."""

    verdict: Verdict
    message: str
    seconds: float
    """CPU seconds of the slowest condition."""


# ---- the contracts in the source


def contract_text(contract: Any) -> str:  # noqa: ANN401 - icontract's own class
    """Return a contract's description, followed by its source if it is a lambda."""
    inspected = icontract._represent.inspect_lambda_condition(condition=contract.condition)  # noqa: SLF001 - as CrossHair does
    source = " ".join(inspected.text.split()) if inspected else ""
    return ": ".join(filter(None, [contract.description, source])) or str(contract.condition.__name__)


def target(name: str, owner: type | None, function: object) -> Target | None:
    """Return a function with its contracts, or None if it has none."""
    if not inspect.isfunction(function) or not (checker := icontract._checkers.find_checker(func=function)):  # noqa: SLF001 - as CrossHair does
        return None
    _remove_unevaluated_contracts(checker)
    requires = [contract_text(contract) for group in getattr(checker, "__preconditions__", []) for contract in group]
    ensures = [contract_text(contract) for contract in getattr(checker, "__postconditions__", [])]
    return Target(name, owner, function, requires, ensures) if requires or ensures else None


def _remove_unevaluated_contracts(checker: Any) -> None:  # noqa: ANN401 - icontract adds attributes
    """The symbolic runners lack a log of calls and marks. Contracts that need either must not count as confirmed."""
    lacking = {COSTLY, "marked_nodes"}
    postconditions = checker.__postconditions__
    postconditions[:] = [contract for contract in postconditions if lacking.isdisjoint(needs_of(contract.condition))]


def functions_of(module: ModuleType, prefix: str) -> Iterator[tuple[str, type | None, object]]:
    """Yield the functions and methods that a module defines."""
    for name, member in vars(module).items():
        if getattr(member, "__module__", None) != module.__name__:
            continue
        if inspect.isclass(member):
            for method, inner in vars(member).items():
                function = inner.fget if isinstance(inner, property) else getattr(inner, "__func__", inner)
                yield f"{prefix}{name}.{method}", member, function
        else:
            yield f"{prefix}{name}", None, member


def targets_in(package: str) -> dict[str, Target]:
    """Return a package's functions with contracts, by name."""
    root = importlib.import_module(package)
    names = [package, *(found.name for found in pkgutil.walk_packages(root.__path__, f"{package}."))]
    found: dict[str, Target] = {}
    for module_name in names:
        prefix = module_name.removeprefix(package).removeprefix(".")
        for name, owner, function in functions_of(importlib.import_module(module_name), prefix and f"{prefix}."):
            if contract_target := target(name, owner, function):
                found[name] = contract_target
    return found


# ---- CrossHair


def exceptions(below: type[BaseException] = BaseException) -> Iterator[type[BaseException]]:
    """Yield every loaded exception class."""
    yield below
    for known in below.__subclasses__():
        yield from exceptions(known)


def declared_exceptions(function: Callable[..., Any]) -> frozenset[type[BaseException]]:
    """Return the exceptions that a function's docstring names."""
    words = set(re.findall(r"\w+", function.__doc__ or ""))
    return frozenset(known for known in exceptions() if known.__name__ in words)


def _assumed(one: Target, preconditions: Sequence[ConditionExpr]) -> list[ConditionExpr]:
    """Leave out each precondition with an error of its own, so that raising.py judges the calls that break it."""
    groups = getattr(one.function, "__preconditions__", [])
    if len(groups) != 1:  # CrossHair makes one condition of inherited alternatives
        return [*preconditions]
    return [condition for condition, contract in zip(preconditions, groups[0], strict=True) if contract.error is None]


def checkables(one: Target, seconds: float, without_rule: list[str] | None = None) -> Iterator[Checkable]:
    """Yield a check for each postcondition or, without any, a check that the function returns.

    ``without_rule`` collects the documented exceptions that the checks meet, and that no rule accounts for.
    """
    without_rule = [] if without_rule is None else without_rule
    options = AnalysisOptionSet(
        analysis_kind=[AnalysisKind.icontract],
        report_all=True,
        per_condition_timeout=seconds,
        per_path_timeout=seconds,
        max_uninteresting_iterations=sys.maxsize,
    )
    name = one.name.rpartition(".")[2]
    info = FunctionInfo(one.owner, name, vars(one.owner)[name]) if one.owner else one.function
    for checkable in analyze_function(info, options):
        inner = checkable.checkable if isinstance(checkable, ClampedCheckable) else checkable
        if isinstance(inner, ConditionCheckable):
            conditions = inner.conditions
            documented = conditions.raises | declared_exceptions(one.function)
            inner.conditions = replace(
                conditions,
                pre=_assumed(one, conditions.pre),
                fn=with_checked_exceptions(one.name, conditions.fn, documented, without_rule),
                raises=frozenset({RaisedAsStated}),
                sig=with_words(conditions.sig),
            )
        yield checkable


def examine(one: Target, seconds: float) -> Finding:
    """Run CrossHair on each contract of a function, with a limit in CPU seconds."""
    if one.function in OPERATIONS:
        function = as_plain_function(one.function, one.masters)
        plain = replace(one, function=function, ensures=())  # its result names the broken contract
        return examine(plain, seconds * OPERATION_FACTOR ** (one.masters - 1))
    if one.is_coroutine:
        return Finding(Verdict.NOT_CONFIRMED, "a coroutine function", 0)
    longest = 0.0
    worst = Verdict.CONFIRMED
    without_rule: list[str] = []
    for number, checkable in enumerate(checkables(one, seconds, without_rule)):
        began = time.process_time()
        deadline = time.monotonic() + seconds  # older versions of CrossHair go by the clock
        try:
            messages, solver_gave_up = analyze(checkable)
        except RecursionError, ctypes.ArgumentError:  # z3's bindings wrap the first in the second
            return Finding(Verdict.NOT_CONFIRMED, "CrossHair has run out of stack", longest)
        took = time.process_time() - began
        longest = max(longest, took)
        is_out_of_time = solver_gave_up or took >= seconds or time.monotonic() >= deadline
        unfinished = Verdict.OUT_OF_TIME if is_out_of_time else Verdict.NOT_CONFIRMED
        for message in messages:
            if message.state == MessageType.PRE_UNSAT:  # CrossHair built no valid argument: that refutes nothing
                return Finding(unfinished, f"{message.state.value}: {message.message}", longest)
            # With a clock, or with an argument that it cannot copy, CrossHair has found no counterexample.
            if message.message.startswith(("NotDeterministic", "Cannot read __old__")):
                return Finding(Verdict.NOT_CONFIRMED, message.message, longest)
            if message.state == MessageType.CANNOT_CONFIRM:
                worst = worst if worst is Verdict.OUT_OF_TIME else unfinished
            elif message.state != MessageType.CONFIRMED:
                is_named = message.state == MessageType.POST_FAIL and number < len(one.ensures)
                contract = f"\n    the broken contract: {one.ensures[number]}" if is_named else ""
                return Finding(Verdict.REFUTED, f"{message.state.value}: {message.message}{contract}", longest)
        if not messages:
            worst = Verdict.NOT_CONFIRMED
        if worst is not Verdict.CONFIRMED and seconds > SEARCH_SECONDS:
            break
    if without_rule:
        return Finding(Verdict.NOT_CONFIRMED, f"no rule in raising.py says when it raises {without_rule[0]}", longest)
    return Finding(worst, "", longest)


def examine_all(targets: dict[str, Target], jobs: Sequence[tuple[str, float]]) -> Iterator[tuple[str, Finding]]:
    """Run (name, CPU seconds per contract) jobs, each in a fresh process because CrossHair keeps state."""
    findings = in_workers(
        lambda job: examine(targets[job[0]], job[1]),
        jobs,
        None,
        if_died=lambda death: Finding(Verdict.LOST, str(death), death.cpu_seconds),
    )
    with progress_display("contracts", len(jobs)) as update, closing(findings):
        for (name, _), finding in zip(jobs, findings, strict=True):
            update(1, name)
            yield name, finding


# ---- the list


def read_list(file: Path) -> dict[str, Entry]:
    """Read the list. Raises click.UsageError if it is unreadable."""
    try:
        document = tomllib.loads(file.read_text(encoding="utf-8"))
        return {
            name: Entry(entry["requires"], entry["ensures"], entry.get("checked_by", []))
            for name, entry in document.items()
        }
    except (OSError, tomllib.TOMLDecodeError, KeyError, TypeError, AttributeError) as error:
        raise click.UsageError(f"{file}: not a list of contracts: {error!r}") from None


def write_list(file: Path, entries: dict[str, Entry]) -> None:
    """Write the list."""
    confirmed = [name for name, entry in entries.items() if not entry.checked_by]
    others = [name for name, entry in entries.items() if entry.checked_by]
    head = [
        "# The contracts of hammer2_cluster. Written by: python -m hammer2_proofs.original.contracts.check --write",
        "# CrossHair confirms the entries without checked_by on all paths. Edit checked_by to name steps of",
        "# `make verify`, and test files. The costly contracts of the operations, and those on marks, are not counted.",
    ]
    lines = [*head, ""]
    for name in [*sorted(confirmed), *sorted(others)]:
        requires, ensures = _counts(entries[name])
        checkers = ", ".join(map(quoted, entries[name].checked_by))
        checked_by = f", checked_by = [{checkers}]" if checkers else ""
        lines.append(f"{quoted(name)} = {{ requires = {requires}, ensures = {ensures}{checked_by} }}")
    file.write_text("\n".join(lines) + "\n", encoding="utf-8")


def quoted(text: str) -> str:
    """Quote a string for TOML."""
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


UNCHECKED: Final = "nobody"


def disagreements(found: Mapping[str, Target], listed: Mapping[str, Entry]) -> Iterator[str]:
    """Yield the differences between the list and the contracts in the source."""
    for name in sorted(found.keys() | listed.keys()):
        if name not in listed:
            yield f"{name}: it has contracts and is not on the list"
        elif name not in found:
            yield f"{name}: it is on the list and has no contract any more"
        else:
            kinds = ("preconditions", "postconditions")
            for kind, here, there in zip(kinds, _counts(found[name]), _counts(listed[name]), strict=True):
                if here != there:
                    yield f"{name}: it has {here} {kind}, and the list has {there}"
            if UNCHECKED in listed[name].checked_by:
                yield f"{name}: CrossHair does not confirm it, and nobody checks it instead"


def judged(name: str, confirmed: bool, finding: Finding) -> tuple[ExitStatus, str]:
    """Return the exit status and message for a function, given whether it is listed as confirmed."""
    if finding.verdict is Verdict.REFUTED:
        return REFUTED, f"{name}: refuted: {finding.message}"
    if finding.verdict is Verdict.LOST:
        return UNDECIDED, f"{name}: undecided: {finding.message}, perhaps for lack of memory"
    if confirmed and finding.verdict is Verdict.NOT_CONFIRMED:
        return (
            REFUTED,
            f"{name}: no longer confirmed: {finding.message or 'CrossHair cannot follow every path to its end'}",
        )
    if confirmed and finding.verdict is Verdict.OUT_OF_TIME:
        return UNDECIDED, f"{name}: undecided: not confirmed within {finding.seconds:.0f} CPU seconds"
    return HOLDS, ""


def check(found: dict[str, Target], listed: Mapping[str, Entry], *, searches: bool = True) -> int:
    """Check the listed functions, print any problems and a summary, and return the exit status."""
    wrong = list(disagreements(found, listed))
    for line in wrong:
        print(line)
    statuses = {REFUTED} if wrong else {HOLDS}
    counts = dict.fromkeys(Verdict, 0)
    contracts = 0
    undecided = 0
    to_do = sorted(found.keys() & listed.keys(), key=lambda name: (bool(listed[name].checked_by), name))
    left_out = [name for name in to_do if listed[name].checked_by and not searches]
    to_do = [name for name in to_do if name not in left_out]
    try:
        jobs = [(name, SEARCH_SECONDS if listed[name].checked_by else CONFIRM_SECONDS) for name in to_do]
        for name, finding in examine_all(found, jobs):
            status, description = judged(name, not listed[name].checked_by, finding)
            statuses.add(status)
            counts[finding.verdict] += 1
            undecided += status is UNDECIDED
            contracts += max(1, len(found[name].ensures)) if finding.verdict is Verdict.CONFIRMED else 0
            if status is REFUTED:
                announce_failure(description)
            if description:
                print(description)
                command = [sys.executable, "-m", f"{__package__}.check", f"--masters={found[name].masters}", name]
                print(f"Reproduce with: {shlex.join(command)}")
    except KeyboardInterrupt:
        statuses.add(UNDECIDED)
        print(f"interrupted: {len(to_do) - sum(counts.values())} functions were not checked")
    others = (
        counts[Verdict.NOT_CONFIRMED] + counts[Verdict.OUT_OF_TIME] + counts[Verdict.LOST] + len(left_out) - undecided
    )
    open_ones = f"{undecided} undecided, " if undecided else ""
    masters = [one.masters for one in found.values() if one.function in OPERATIONS]
    bound = f" (operations on {counted(min(masters), 'master')})" if masters else ""
    print(
        f"{counted(contracts, 'contract')} of {counted(counts[Verdict.CONFIRMED], 'function')} confirmed "
        f"over all paths{bound}, "
        f"{counted(counts[Verdict.REFUTED], 'function')} refuted, {open_ones}{others} left to other checks; "
        f"contracts.toml is {'out of date' if wrong else 'current'}"
    )
    return next(status for status in (REFUTED, UNDECIDED, HOLDS) if status in statuses)


def write(found: dict[str, Target], listed: Mapping[str, Entry], file: Path) -> int:
    """Rewrite the list and return the exit status. A function that is not quickly confirmed keeps its checked_by."""
    entries: dict[str, Entry] = {}
    refuted = 0
    known = {name for name, entry in listed.items() if not entry.checked_by}  # a slow machine must not demote these
    limits = [(name, CONFIRM_SECONDS if name in known else EASY_SECONDS) for name in sorted(found)]
    for name, finding in examine_all(found, limits):
        if finding.verdict is Verdict.LOST:
            print(f"{name}: undecided: {finding.message}; the list is left as it was")
            return UNDECIDED
        if finding.verdict is Verdict.REFUTED:
            print(f"{name}: refuted: {finding.message}")
            refuted += 1
        before = listed[name].checked_by if name in listed else []
        others = [] if finding.verdict is Verdict.CONFIRMED else before or [UNCHECKED]
        entries[name] = Entry(len(found[name].requires), len(found[name].ensures), others)
    if refuted:
        print(f"{counted(refuted, 'function')} refuted: the list is left as it was")
        return REFUTED
    write_list(file, entries)
    confirmed = sum(not entry.checked_by for entry in entries.values())
    print(f"{file}: {counted(confirmed, 'function')} confirmed, {len(entries) - confirmed} not")
    return HOLDS


def _is_within(function: str, names: Sequence[str]) -> bool:
    return any(function == name or function.startswith(f"{name}.") for name in names)


def selection(names: Sequence[str], package: str = PACKAGE) -> list[str]:
    """Return the names of functions and subpackages. As in `verify store`, the store includes its layers."""
    below_the_store = ["replication", "storage"] if package == PACKAGE and "store" in names else []
    return [*names, *below_the_store]


@click.command()
@click.argument("functions", metavar="[FUNCTION]...", nargs=-1)
@click.option("--write", "writes", is_flag=True, help="Rewrite the list.")
@click.option("--confirmed", is_flag=True, help="Do not search for counterexamples to the unconfirmed contracts.")
@click.option("--masters", type=click.IntRange(2, 3), default=MEMBERS, show_default=True, help="For whole operations.")
@click.option("--package", default=PACKAGE, show_default=True, help="The package to check.")
@click.option("--list", "file", type=click.Path(path_type=Path), default=LIST, help="The list of contracts.")
def main(
    functions: Sequence[str], writes: bool, package: str, file: Path, confirmed: bool = False, masters: int = MEMBERS
) -> None:
    """Check the contracts of a package, or of the named functions or subpackages, and compare with the list."""
    functions = selection(functions, package)
    found = {name: replace(one, masters=masters) for name, one in targets_in(package).items()}
    listed = {} if writes and not file.exists() else read_list(file)
    for name in functions:
        if not any(_is_within(known, [name]) for known in (*found, *listed)):
            raise click.UsageError(f"no function with contracts is called {name!r}")
    if writes:
        sys.exit(write(found, listed, file))
    confirmable = [name for name, entry in listed.items() if not entry.checked_by]
    if functions:
        found = {name: contract_target for name, contract_target in found.items() if _is_within(name, functions)}
        listed = {name: entry for name, entry in listed.items() if _is_within(name, functions)}
    if any(_is_within(name, ["original"]) for name in found):
        print(*bounds.statements(confirmable, masters), sep="\n")
    sys.exit(check(found, listed, searches=not confirmed))


if __name__ == "__main__":
    main()
