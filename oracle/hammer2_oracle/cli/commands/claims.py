"""``hammer2-cluster claims``: show the original's claims and the results of their checks."""

import click

from hammer2_oracle.terminal.options import json_option
from hammer2_oracle.terminal.status import ExitStatus


@click.command("claims")
@click.argument("number", required=False, metavar="[C36]")
@json_option
def claims(number: str | None, as_json: bool) -> ExitStatus:
    """Show the status of each claim of the 2015 original, or all checks of one claim.

    This command runs no check: it shows the results of the last runs of `verify` and the tests. A result is stale if
    the sources have changed since. Exit status: 1 if a check failed or a claim has no check, 3 if a result is missing
    or stale.
    """
    from hammer2_oracle.cli.reports import claims as claims_report

    return claims_report.show(number and number.upper(), as_json)
