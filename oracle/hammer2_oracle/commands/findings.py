"""``hammer2-cluster findings``: what is wrong with the original, and what mends it."""

import re
from itertools import groupby

import click

from hammer2_cluster.decision.registry import VOTES, Decision, Vote
from hammer2_oracle.terminal.options import decision_option, json_option, reject_options
from hammer2_oracle.terminal.status import Status


@click.command("findings")
@click.argument("number", required=False, metavar="[F01]")
@click.option("--again", is_flag=True, help="Search for it again, and say what is found.")
@decision_option
@json_option
def findings(number: str | None, again: bool, decision: Decision | Vote, as_json: bool) -> Status:
    """Show what is wrong with the original and what mends it, or one finding in full.

    F... are those of the decision and the operations, P... those of the protocol of failures and
    resynchronization, V... what breaks if the original's comments on these are read literally. Q... are those
    of current HAMMER2; --decision check or collect lists them.

    The overview has the matrix of properties: what holds in the original, what with all repairs, and the smallest
    sets of repairs that are enough; and that of the protocol: what breaks without each ingredient. All of it was
    found by machines; a stored result that is out of date is shown with a warning.
    """
    from hammer2_oracle.reports import findings as findings_report
    from hammer2_oracle.reports import protocol as protocol_report
    from hammer2_spec.findings import FINDINGS

    if number is not None and (match := re.fullmatch(r"([a-z])0*([0-9]+)", number, re.ASCII | re.IGNORECASE)):
        number = f"{match[1].upper()}{int(match[2]):02}"
    if isinstance(decision, Vote) or (number or "").startswith("Q"):
        return _of_the_vote(number, decision if isinstance(decision, Vote) else VOTES["check"], as_json)
    findings_report.warn_if_out_of_date()
    if number is None:
        if again:
            raise click.UsageError("--again needs the number of a finding, such as F01")
        return findings_report.overview(decision, as_json)
    of_the_protocol = [] if number in FINDINGS else protocol_report.numbers()
    if number not in FINDINGS and number not in of_the_protocol:
        kinds = [[*kind] for _, kind in groupby(sorted([*FINDINGS, *of_the_protocol]), key=lambda it: it[0])]
        expected = ", ".join(f"{kind[0]} to {kind[-1]}" for kind in kinds)
        raise click.UsageError(f"no finding is called {number!r}, expected {expected}")
    if again:
        from hammer2_oracle.reports import reproduce

        return reproduce.report(number, decision, as_json)
    if number in FINDINGS:
        return findings_report.one(number, decision, as_json)
    return protocol_report.one(number, decision, as_json)


def _of_the_vote(number: str | None, decision: Vote, as_json: bool) -> Status:
    from hammer2_oracle.reports import vote
    from hammer2_spec.vote.findings import FINDINGS

    reject_options(decision.name, "again")
    if number is None:
        vote.overview(decision, as_json)
    elif number in FINDINGS:
        vote.finding(number, as_json)
    else:
        raise click.UsageError(f"no finding is called {number!r}, expected {min(FINDINGS)} to {max(FINDINGS)}")
    return Status.AGREE
