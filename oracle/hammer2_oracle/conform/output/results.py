"""The results of a conformance test in the form that the text, JUnit and HTML writers read, for every kind of port.

``report`` builds ``Results`` for ports of the 2015 code and for whole clusters, and ``vote_report`` for ports of
upstream's vote. A *campaign* is a named group of test cases, such as the boundary values.
"""

from collections.abc import Sequence
from enum import Enum, auto
from typing import NamedTuple

from hammer2_oracle.conform.output.divergence import Stored
from hammer2_oracle.conform.port.messages import Introduction
from hammer2_oracle.terminal.restrictions import Restriction, closing_lines, restricted
from hammer2_proofs.support.status import ExitStatus, worst


class Verdict(Enum):
    """The verdict on one row."""

    PASSED = auto()
    FAILED = auto()
    SKIPPED = auto()
    STOPPED = auto()


class Row(NamedTuple):
    """A campaign, a property or a failing case: one test case in JUnit, and one table row or drawing in HTML."""

    group: str
    name: str
    verdict: Verdict
    message: str = ""
    """The result in a few words."""
    lines: Sequence[str] = ()
    """The details of a failure with a divergence, or else the row's output."""
    category: str | None = None
    """JUnit's type of failure."""
    divergence: Stored | None = None
    file: str = ""
    """The saved divergence."""


class Part(NamedTuple):
    """The text report on one part of a port."""

    lines: Sequence[str]
    summary: str
    status: ExitStatus


class Results(NamedTuple):
    """Everything that the writers show."""

    introduction: Introduction
    semantics: str
    """The semantics that the port was compared with."""
    parts: Sequence[Part]
    rows: Sequence[Row]
    notes: Sequence[str] = ()
    """Sentences for the top of the page."""
    details: Sequence[str] = ()
    """Preformatted lines for the page."""
    commands: Sequence[str] = ()
    """The last lines of the text, with commands to run next."""
    restrictions: Sequence[Restriction] = ()

    @property
    def closing_lines(self) -> list[str]:
        """The lines that qualify the verdict."""
        status = restricted(worst(*(part.status for part in self.parts)), self.restrictions)
        return closing_lines(status, self.restrictions)


def semantics_in_words(semantics: str) -> str:
    """Name a set of repairs of the 2015 code in a sentence. JSON calls the original ``seed``, and a port may."""
    return "the original" if semantics in ("seed", "original") else semantics


def heading(port: Introduction) -> str:
    """Return the first line of the text."""
    is_of_upstream = "check" in port.parts or "collect" in port.parts
    claim = port.semantics if is_of_upstream else semantics_in_words(port.semantics)
    return f"{port.name} {port.version} ({port.language}), which claims to be {claim}"


def comparison(port: Introduction, semantics: str, matches: bool | None) -> str:
    """Say what a port was compared with. ``matches`` is the result of inference, if there was one."""
    known = {"seed": "the unrepaired 2015 code", "upstream": "upstream's unrepaired HAMMER2"}
    inferred = {None: "", True: ", which its answers fit", False: ", the closest semantics; it matches none"}[matches]
    is_claimed = semantics_in_words(port.semantics) == semantics_in_words(semantics)
    claim = "" if is_claimed else f" The port claims {port.semantics}."
    return f"Compared with {known.get(semantics, 'the reference')} ({semantics}){inferred}.{claim}"
