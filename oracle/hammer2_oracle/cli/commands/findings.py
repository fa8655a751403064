"""``hammer2-cluster findings``: show the defects that were found, and their repairs."""

import re
from itertools import groupby

import click

from hammer2_cluster.decision.registry import VOTES, Decision, Vote
from hammer2_oracle.terminal.options import decision_option, json_option, reject_options
from hammer2_oracle.terminal.status import Status


@click.command("findings")
@click.argument("number", required=False, metavar="[F01]")
@click.option("--reproduce", "--again", "again", is_flag=True, help="Repeat the search that found it.")
@decision_option
@json_option
def findings(number: str | None, again: bool, decision: Decision | Vote, as_json: bool) -> Status:
    """List the defects that were found and their repairs, or show one in full.

    Q findings concern current HAMMER2; --decision check or collect shows only them. The others concern the 2015
    original: F its resolve and operations, P the failure and resynchronization protocol, and V a literal reading of its
    comments on that protocol.

    The list also shows which properties hold with and without the repairs, and what fails without each protocol
    mechanism. Stored results that are out of date are shown with a warning.
    """
    from hammer2_oracle.cli.reports import findings as findings_report
    from hammer2_oracle.cli.reports import protocol as protocol_report
    from hammer2_spec.findings import FINDINGS

    if number is not None and (match := re.fullmatch(r"([a-z])0*([0-9]+)", number, re.ASCII | re.IGNORECASE)):
        number = f"{match[1].upper()}{int(match[2]):02}"
    if isinstance(decision, Vote) or (number or "").startswith("Q"):
        return _of_the_vote(number, decision if isinstance(decision, Vote) else VOTES["check"], as_json)
    findings_report.warn_if_out_of_date()
    if number is None:
        if again:
            raise click.UsageError("--reproduce needs the number of a finding, such as F01")
        return findings_report.overview(decision, as_json)
    of_the_protocol = [] if number in FINDINGS else protocol_report.numbers()
    if number not in FINDINGS and number not in of_the_protocol:
        kinds = [[*kind] for _, kind in groupby(sorted([*FINDINGS, *of_the_protocol]), key=lambda it: it[0])]
        expected = ", ".join(f"{kind[0]} to {kind[-1]}" for kind in kinds)
        raise click.UsageError(f"unknown finding {number!r}, expected {expected}")
    if again:
        from hammer2_oracle.cli.reports import reproduce

        return reproduce.report(number, decision, as_json)
    if number in FINDINGS:
        return findings_report.one(number, decision, as_json)
    return protocol_report.one(number, decision, as_json)


def _of_the_vote(number: str | None, decision: Vote, as_json: bool) -> Status:
    from hammer2_oracle.cli.reports import vote
    from hammer2_spec.vote.findings import FINDINGS

    reject_options(decision.name, "again")
    if number is None:
        vote.overview(decision, as_json)
    elif number in FINDINGS:
        vote.finding(number, as_json)
    else:
        raise click.UsageError(f"unknown finding {number!r}, expected {min(FINDINGS)} to {max(FINDINGS)}")
    return Status.AGREE
