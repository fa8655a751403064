"""Former entry points of ``findings`` for the vote. No command uses them; they remain for released programs."""

from hammer2_cluster.decisions import VOTES, Vote
from hammer2_oracle.cli.reports import findings


def overview(decision: Vote, as_json: bool) -> None:
    """List the findings and one function's properties."""
    findings.overview(decision, as_json)
    if not as_json:
        findings.matrices(decision, None)


def finding(number: str, as_json: bool) -> None:
    """Show one finding."""
    findings.one(number, VOTES["check"], as_json)
