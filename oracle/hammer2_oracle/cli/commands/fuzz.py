"""``hammer2-cluster fuzz``: stateful random testing.

This tests the project's own code with its Hypothesis state machines; ``conform`` tests ports. The loop is in
``selfcheck.fuzz.campaign``. That is imported inside the command, after the costly contracts have been switched on.
"""

import os
import secrets
import signal
import sys
from contextlib import redirect_stdout, suppress
from datetime import UTC, datetime
from pathlib import Path

import click

from hammer2_oracle.selfcheck.fuzz.registry import MACHINES, OF_THE_ORIGINAL
from hammer2_oracle.terminal.files import require_writable
from hammer2_oracle.terminal.options import FiniteRange, given_options, json_option
from hammer2_oracle.terminal.restrictions import Gap, accept_option
from hammer2_oracle.terminal.words import escaped
from hammer2_proofs.common.dask_cluster import connected
from hammer2_proofs.support import paths
from hammer2_proofs.support.options import scheduler_option, seed_option, usable_cores
from hammer2_proofs.support.status import ExitStatus


@click.command("fuzz", context_settings={"ignore_unknown_options": not paths.INSTALLED})
@click.option(
    "--minutes",
    type=FiniteRange(min=0, min_open=True),
    default=10,
    show_default=True,
    help="How long to run; fractions are allowed.",
)
@click.option(
    "--rounds",
    type=click.IntRange(1),
    help="Run this many rounds of a fixed size, with no time limit. A seed then gives the same programs everywhere.",
)
@seed_option(None, least=0)
@click.option("--machine", "names", type=click.Choice([*MACHINES]), multiple=True, help="Run only this machine.")
@click.option(
    "--original-by-default", is_flag=True, hidden=True, help="For `make fuzz`: unless told otherwise, the 2015 code."
)
@click.option(
    "--replay", metavar="EXAMPLE", help="Take the steps of one failure of --machine again, as its report prints them."
)
@click.option(
    "--kept",
    type=click.Path(dir_okay=False, path_type=Path),
    default=".hypothesis/campaigns.jsonl",
    show_default=True,
    help="Where campaigns and their failures are recorded.",
)
@click.option(
    "--jobs", type=click.IntRange(1, 1024), help="Processes that run the machines.  [default: one per usable core]"
)
@click.option(
    "--verbose", is_flag=True, help="List the largest gaps: places without a fault, and code that no run has entered."
)
@accept_option(Gap.SKIPPED, text="Pass even if pytest skipped most of the selected tests.")
@scheduler_option
@json_option
@click.argument("arguments", metavar="[PYTEST_ARGUMENT]...", nargs=-1)
def fuzz(  # noqa: PLR0913 - one for each option
    minutes: float,
    seed: int | None,
    names: tuple[str, ...],
    replay: str | None,
    kept: Path,
    scheduler: str | None,
    as_json: bool,
    arguments: tuple[str, ...],
    jobs: int | None = None,
    rounds: int | None = None,
    accept: tuple[str, ...] = (),
    original_by_default: bool = False,
    verbose: bool = False,
) -> ExitStatus:
    """Run the state machines in turn, with contracts on, for a time or for a number of rounds.

    Failures are kept and replayed first until they are fixed. They do not stop the other machines. In a checkout,
    pytest arguments select property-based tests to run instead of the machines.
    """
    if arguments and (paths.INSTALLED or names or scheduler):
        rule = "pytest arguments need a checkout, and no --machine or --scheduler"
        hint = f"; did you mean --machine {arguments[0]}?" if arguments[0] in MACHINES else ""
        raise click.UsageError(f"{arguments[0]!r}: {rule}{hint}")
    if rounds is not None and (arguments or given_options("minutes")):
        raise click.UsageError(
            "--rounds fixes the number of the machines' runs: leave out --minutes and pytest arguments"
        )
    if replay is not None and (len(names) != 1 or as_json):
        raise click.UsageError("--replay needs exactly one --machine, and no --json")
    if original_by_default and not (names or arguments):
        names = OF_THE_ORIGINAL
    if sys.flags.optimize and {"plain", "disks"} & {*(names or MACHINES)}:
        raise click.ClickException(
            "PYTHONOPTIMIZE or -O removes the assertions of the machines plain and disks; unset it"
        )
    os.environ["ICONTRACT_SLOW"] = "1"  # the decorators read it when they are first imported
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:  # a shell starts background jobs so
        signal.signal(signal.SIGINT, signal.default_int_handler)
    import msgspec

    from hammer2_oracle.selfcheck.fuzz import campaign, record

    if replay is not None:
        return _replay(names[0], replay)
    before = record.failing_before(kept)
    with suppress(FileExistsError):  # a file has the name, which the next line reports
        kept.parent.mkdir(parents=True, exist_ok=True)
    require_writable(kept)
    this = record.Campaign(secrets.randbelow(2**32) if seed is None else seed, [*arguments], datetime.now(UTC))
    with connected(scheduler) as cluster, redirect_stdout(sys.stderr if as_json else sys.stdout):
        status = campaign.fuzz(
            minutes,
            this,
            before,
            names,
            cluster,
            jobs or usable_cores(),
            rounds=rounds,
            accepted=accept,
            lists_gaps=verbose,
        )
    record.append(kept, this)
    if as_json:
        click.echo(msgspec.json.encode({"command": "fuzz", "status": status, **msgspec.structs.asdict(this)}))
    return status


def _replay(name: str, text: str) -> ExitStatus:
    from hammer2_oracle.selfcheck.fuzz import closing, examples, machines, record

    try:
        result, failed, cause = machines.replay_example(name, text)
    except examples.NoExampleError as error:
        cause = str(error) or "this is not an example"
        raise click.ClickException(f"--replay: {cause}; copy the whole last line of the failure's report") from None
    if failed:
        report, command = machines.failure_of(name, failed)
        click.echo(f"{report}\n{escaped(closing.headline(name, failed))}\n{record.REPRODUCE}{command}")
        return ExitStatus.DIFFER
    if result == record.FIXED:
        click.echo("fuzz: the example passes")
        return ExitStatus.AGREE
    click.echo(escaped(f"fuzz: the example cannot be replayed: {cause}" if cause else f"fuzz: the example {result}"))
    return ExitStatus.UNDECIDED
