"""``hammer2-cluster claims``: show the original's claims and the results of their checks."""

import click

from hammer2_oracle.terminal.options import json_option
from hammer2_oracle.terminal.restrictions import Gap, accept_option
from hammer2_proofs.support.status import ExitStatus


@click.command("claims")
@click.argument("number", required=False, metavar="[C36]")
@click.option("--verbose", "-v", is_flag=True, help="Show each claim, and the summary of each step.")
@accept_option(Gap.SKIPPED, text="Pass even if most checks are tests without a current result.")
@json_option
def claims(number: str | None, as_json: bool, verbose: bool = False, accept: tuple[str, ...] = ()) -> ExitStatus:
    """Sum up the status of the claims of the 2015 original, or show all checks of one claim.

    This command runs no check: it shows the results of the last runs of `verify` and the tests. A result is stale if
    the sources have changed since. Exit status: 1 if a check failed or a claim has no check, 3 if the result of a step,
    or of most checks, is missing or stale.
    """
    from hammer2_oracle.cli.reports import claims as claims_report

    return claims_report.show(number and number.upper(), as_json, verbose=verbose, accepted=accept)
