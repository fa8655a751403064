"""``hammer2-cluster test``: run the machine and the searches on a copy of the plain port."""

import operator
import re
from pathlib import Path
from typing import Any

import click

from hammer2_oracle.terminal.words import escaped
from hammer2_proofs.common.pieces import NotPassed, results_of
from hammer2_proofs.support.options import seed_option
from hammer2_proofs.support.status import ExitStatus


def _choices(_context: click.Context, _parameter: click.Parameter, text: str | None) -> dict[int, int] | None:
    if text is None:
        return None
    if not re.fullmatch(r"(\d{1,9}:\d{1,9}(,|$))*", text):
        raise click.BadParameter(f"expected steps with their options, such as 0:1,17:2, not {text!r}")
    return {int(step): int(option) for step, option in re.findall(r"(\d+):(\d+)", text)}


@click.command("test")
@click.argument("folder", type=click.Path(exists=True, file_okay=False, path_type=Path))
@click.option(
    "--only", type=click.Choice(["machine", "search", "threads", "tree", "disks"]), help="Run only this part."
)
@click.option("--deep", is_flag=True, help="Add the long searches, and more random runs.")
@seed_option()
@click.option(
    "--callers",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Run these callers as threads, and on the tree.  [default: FOLDER/callers.py, or else the shipped file]",
)
@click.option("--scenario", metavar="PATTERN", help="Run only the scenarios of threads that match, such as 'write+*'.")
@click.option("--schedule", metavar="CHOICES", callback=_choices, help="With --scenario: replay a printed schedule.")
def test(**options: Any) -> ExitStatus:  # noqa: ANN401 - the fields of a Request
    """Test the copy of the plain port that `harness plain` has written into FOLDER.

    This runs the state machine, the search of every order of its steps, the search of threads, and random runs on a
    tree of directories and on real disks. It stops at the first failure. It imports and runs the folder's modules, so
    give it only code that you trust.
    """
    from hammer2_proofs.folders.testing import (
        NEEDS_THE_FULL_INSTALL,
        WITH_A_SEED,
        WITH_CALLERS,
        Request,
        parts_of,
        pieces_of,
    )

    request = Request(**options)
    if request.schedule is not None and request.scenario is None:
        raise click.UsageError("--schedule needs --scenario")
    if request.only not in (None, *WITH_CALLERS) and request.callers:
        raise click.UsageError(f"--callers does not apply to --only {request.only}; leave it out")
    if request.only not in (None, "threads") and request.scenario is not None:
        raise click.UsageError(f"--scenario does not apply to --only {request.only}; leave it out")
    if request.scenario is not None:
        request = request._replace(only="threads")
    pieces = pieces_of(request)
    if request.only in (None, *WITH_A_SEED):
        click.echo(f"Seed: {request.seed}")
    try:
        list(results_of(operator.call, pieces))
    except NotPassed as failure:
        lines = str(failure).split("\n")
        if not lines[-1].startswith("Reproduce with: "):  # the piece was killed
            lines.append(request.reproduction())
        click.echo("\n".join(map(escaped, lines)))
        return failure.status
    parts = parts_of(request)
    if request.only is None and "disks" not in parts:
        click.echo(f"Not run: {NEEDS_THE_FULL_INSTALL}")
    click.echo(f"{escaped(str(request.folder))} passed: {', '.join(parts)}")
    return ExitStatus.AGREE
