"""Let CrossHair confirm the contracts of the plain port on all paths. FOLDER is a copy that takes its place."""

import inspect
import shlex
import sys
from collections.abc import Generator, Iterable, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from textwrap import indent
from typing import Any, Final
from unittest.mock import patch

import click
import icontract

from hammer2_proofs.port.copies import PACKAGE
from hammer2_proofs.port.finding import Confirmation, Finding
from hammer2_proofs.port.folder import Port, postconditions_of
from hammer2_proofs.support.broken_rule import BROKEN_RULE
from hammer2_proofs.support.command_lines import from_here
from hammer2_proofs.support.paths import PLAIN_PORT
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted
from hammer2_proofs.support.workers import in_workers
from hammer2_proofs.theorem.steps import OPERATIONS

# ruff: noqa: PLC0415 - importing CrossHair switches icontract off, so only a worker may do it

MASTERS: Final = 2
BEYOND_THE_THEOREM: Final = (("snapshots", "loading", "accessors"), ("writes",))
"""The modules with the largest operations that z3 does not reach. Each group gets a worker."""
OTHER_MODULES: Final = (("vote", "marks", "locking", "lookups"), ())
"""The empty group stands for all that no group names."""
BY_Z3: Final = (*OPERATIONS, "failures.store", "failures.read_roots", "vote.decide", "vote.winners", "marks.new_marks")
NO_CASE: Final = "these are not on its list"

type Group = Sequence[str]
"""The names of modules, or of functions with their module."""


def findings_for(folder: Path, groups: Iterable[Group], masters: int, more_faults: int = 0) -> Generator[Finding]:
    """Yield a finding for each function that has a contract or a case. A group ends at its first refutation.

    Raises ClickException if the copy is unfit.
    """

    def lost(death: object) -> list[Finding]:
        return [Finding("a group of functions", Confirmation.NOT_CONFIRMED, f"{death}, perhaps for lack of memory")]

    with closing(in_workers(partial(_examine, folder, masters, more_faults), groups, None, lost)) as results:
        for findings in results:
            yield from findings


def _examine(folder: Path, masters: int, more_faults: int, group: Group) -> list[Finding]:
    import crosshair.core_and_libs  # noqa: F401 - it registers its models of the built-in types

    from hammer2_proofs.contracts.checkers import with_preconditions_only

    port, findings = Port(folder), []
    with patch.object(icontract._checkers, "decorate_with_checker", with_preconditions_only), port.imported():  # noqa: SLF001 - it has no hook
        from hammer2_proofs.contracts.cases import CASES
        from hammer2_proofs.contracts.paths import explore

        checked = [name for file in port.trees for name in _with_contracts(file.stem)]
        for name in filter(partial(_is_in, group), dict.fromkeys([*CASES, *checked])):
            if name not in checked or name not in CASES:
                reason = NO_CASE if name in checked else "it is missing, or has no postcondition"
                findings.append(Finding(name, Confirmation.NOT_CONFIRMED, reason))
                continue
            case = CASES[name]._replace(most_faults=CASES[name].most_faults + more_faults)
            findings.append(explore(port, name, case, masters))
            if findings[-1].verdict is Confirmation.REFUTED:
                break
    return findings


def _is_in(group: Group, name: str) -> bool:
    if not group:
        return not any(each and _is_in(each, name) for each in (*BEYOND_THE_THEOREM, *OTHER_MODULES))
    return name in group or name.partition(".")[0] in group


def _with_contracts(module: str) -> list[str]:
    members: dict[str, Any] = vars(sys.modules[f"{PACKAGE}.{module}"]) if f"{PACKAGE}.{module}" in sys.modules else {}
    own = {
        name: each
        for name, each in members.items()
        if inspect.isfunction(each) and each.__module__ == f"{PACKAGE}.{module}"
    }
    return [f"{module}.{name}" for name, function in own.items() if postconditions_of(function)]


def summary(findings: Sequence[Finding], masters: int) -> str:
    """Count the confirmed functions."""
    confirmed = [each for each in findings if each.verdict is Confirmation.CONFIRMED]
    paths = sum(each.paths for each in confirmed)
    functions = counted(len(confirmed), "function")
    return f"the contracts of {functions} hold on all {paths:,} paths of one call on {counted(masters, 'master')}"


def gaps(findings: Sequence[Finding]) -> list[str]:
    """Name the functions that are not confirmed, with the reason and the check that covers them."""
    groups: dict[tuple[str, str], list[str]] = {}
    for each in findings:
        if each.verdict is not Confirmation.CONFIRMED:
            cover = "z3 proves them" if each.function in BY_Z3 else "test and conform check them at each call"
            groups.setdefault((each.detail, cover), []).append(each.function.partition(".")[2] or each.function)
    return [
        f"Not confirmed by CrossHair: {', '.join(names)} ({reason}); {cover} instead"
        for (reason, cover), names in groups.items()
    ]


@click.command(help=__doc__)
@click.argument("folder", type=click.Path(exists=True, file_okay=False, path_type=Path), default=PLAIN_PORT)
@click.option("--deep", is_flag=True, help="Allow one more fault in the calls whose faults have a bound.")
def main(folder: Path, deep: bool) -> None:
    """Exit with status 1 if a contract is refuted, and 3 if a function with a case is not confirmed."""
    if sys.flags.optimize:
        print("PYTHONOPTIMIZE or -O removes the contracts; run this command without it", file=sys.stderr)
        sys.exit(ExitStatus.BAD_INPUT)
    findings: list[Finding] = []
    try:
        results = findings_for(folder, (*BEYOND_THE_THEOREM, *OTHER_MODULES), MASTERS, more_faults=int(deep))
        with progress_display("contracts") as update, closing(results):
            for finding in results:
                update(1, finding.function)
                findings.append(finding)
                if finding.verdict is Confirmation.REFUTED:
                    break
    except click.ClickException as unfit:
        raise click.UsageError(unfit.message) from None
    except KeyboardInterrupt:
        print("the plain port: interrupted")
        sys.exit(ExitStatus.UNDECIDED)
    if findings[-1].verdict is Confirmation.REFUTED:
        rule, _, counterexample = findings[-1].detail.partition("\n")
        print(
            f"{BROKEN_RULE}{rule}\n{indent(counterexample, '    ')}\nthe plain port: {findings[-1].function} is refuted"
        )
        command = [sys.executable, "-m", "hammer2_proofs.confirming", from_here(str(folder))]
        if deep:
            command.append("--deep")
        print(f"Reproduce with: {shlex.join(command)}")
        sys.exit(ExitStatus.DIFFER)
    print(*gaps(findings), f"the plain port: {summary(findings, MASTERS)}", sep="\n")
    is_open = any(each.verdict is not Confirmation.CONFIRMED and each.detail != NO_CASE for each in findings)
    sys.exit(ExitStatus.UNDECIDED if is_open else ExitStatus.AGREE)


if __name__ == "__main__":
    main()
