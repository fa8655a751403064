"""``hammer2-cluster replay``: rerun saved divergences."""

from pathlib import Path

import click

from hammer2_oracle.terminal.options import json_option, timeout_option
from hammer2_oracle.terminal.restrictions import Gap, accept_option, misplaced_options
from hammer2_proofs.support.status import ExitStatus


@click.command("replay", context_settings={"ignore_unknown_options": True})
@click.argument("place", metavar="FILE|DIR", type=click.Path(path_type=Path, exists=True))
@click.argument("command", metavar="-- COMMAND...", nargs=-1, type=click.UNPROCESSED)
@timeout_option
@accept_option(Gap.SKIPPED, text="Pass although DIR also holds a history, which cannot be replayed.")
@json_option
def replay(
    place: Path, command: tuple[str, ...], timeout: float, as_json: bool, accept: tuple[str, ...] = ()
) -> ExitStatus:
    """Rerun the divergences that `conform` saved in FILE, or in DIR and below it, to test a fix.

    COMMAND starts the port; the command that a file names is never run. For the history of a concurrent test,
    this prints the commands that check it and rerun the test.
    """
    from hammer2_oracle.cli.reports.replay import run

    return run(place, command, timeout, as_json, accept, misplaced_options(command))
