"""Former entry points of ``findings`` for the 2015 code. No command uses them; they remain for released programs."""

from hammer2_oracle.cli.reports.findings import one
from hammer2_oracle.findings import protocol
from hammer2_oracle.findings.catalogue import entries
from hammer2_oracle.findings.entry import EFFORT, Again
from hammer2_oracle.terminal.screen import Screen

__all__ = ["EFFORT", "find_again", "numbers", "one", "overview"]


def find_again(number: str) -> Again:
    """Repeat the search for a finding."""
    return entries()[number].search()


def numbers() -> list[str]:
    """Return the ids of the protocol's findings."""
    return [*entries(protocol.KIND)]


def overview(screen: Screen) -> None:
    """Print the protocol's findings and its matrix."""
    for line in (
        *(f"{finding.number}  {finding.title}" for finding in protocol.KIND.entries()),
        "",
        *protocol.KIND.matrix("resolve"),
    ):
        screen.line(line)
