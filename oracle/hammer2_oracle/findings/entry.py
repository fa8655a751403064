"""The interface between the kinds of findings and their users: the command, the manual and ``verify``.

Each of the modules ``original``, ``protocol``, ``vote``, ``sync`` and ``observed`` subclasses ``Entry`` and exports a
``Kind``. An entry describes itself in ``Section`` records. The terminal prints all, and the manual a few.
``problems`` checks that the finding still holds, and ``search`` finds its counterexample from scratch.
"""

import json
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache
from typing import Any, Final, NamedTuple

from hammer2_oracle.vote.timeline import Timeline
from hammer2_proofs.support.paths import DATA

WIDTH: Final = 110
EFFORT: Final = DATA / "findings" / "effort.json"
"""For each F, P and V finding: the result, the search space and the CPU time of its latest reproduction."""
NEEDS: Final = EFFORT.with_name("needs.json")
LEVELS: Final = ("model", "userland", "kernel")
"""The kinds of evidence, as Evidence names them."""


type Block = str | list[str]


class Section(NamedTuple):
    """A part of a finding's description."""

    title: str
    blocks: Sequence[Block]
    """A string is a paragraph in Markdown, or a list item if it starts with a dash. A list is preformatted lines."""


class Evidence(NamedTuple):
    """The places in which a finding has shown, and in which its repair was tried. An empty text means none."""

    model: str = "Shown by a counterexample."
    userland: str = ""
    """On the whole filesystem, in userland."""
    kernel: str = ""
    """The report of the Linux port."""
    repair: str = "Checked in the reference. It was not tried on the real code."

    @property
    def levels(self) -> list[str]:
        """The names of the places in which the finding has shown."""
        return [level for level in LEVELS if getattr(self, level)]

    def items(self) -> list[str]:
        """Describe the evidence as a list in Markdown."""
        items = [
            f"- **In the reference:** {self.model or 'Not reproduced.'}",
            f"- **On the real code in userland:** {self.userland or 'Not tried on the whole filesystem.'}",
        ]
        if self.kernel:
            items.append(f"- **In a kernel, by the Linux port:** {self.kernel}")
        return [*items, f"- **The repair:** {self.repair}"]

    def section(self) -> Section:
        """Describe the evidence."""
        return Section("Evidence", self.items())


class Again(NamedTuple):
    """The result of a search."""

    size: str
    """The size of the smallest counterexample, in slots or steps."""
    seen: str
    """The search space."""
    breaks: str
    """The violated property."""


class Entry(ABC):
    """One finding."""

    number: str
    title: str
    decision = "resolve"
    """The function that ``--json`` names."""
    repair = ""
    """The switch that fixes it, if one does."""
    claims: Sequence[str] = ()
    description = ""
    heading = ""
    """The part of its kind's list that it belongs to, if the list has parts."""

    @abstractmethod
    def sections(self) -> Iterator[Section]:
        """Describe the finding in full."""

    @abstractmethod
    def drawing(self) -> list[str]:
        """Draw the main counterexample."""

    def evidence(self) -> Evidence:
        """Say where the finding has shown, and where its repair was tried."""
        return Evidence()

    def timeline(self) -> Timeline | None:
        """Return the main counterexample as a table, if it is a scan."""
        return None

    @abstractmethod
    def as_json(self) -> dict[str, Any]:
        """Return the members of the command's JSON object."""

    @abstractmethod
    def search(self) -> Again:
        """Find a counterexample afresh. Raise click.ClickException if there is none, or not the stored one."""

    def searches(self) -> Iterator[Again]:
        """Find a counterexample to each violated property, starting with that of ``search``."""
        yield self.search()

    @abstractmethod
    def problems(self) -> Iterator[str]:
        """Rerun the counterexamples, and yield whatever contradicts the finding."""


class Kind(NamedTuple):
    """The findings about one subject."""

    subject: str
    """Reads well after "in"."""
    decisions: tuple[str, ...]
    """The values of ``--decision`` that it belongs to."""
    entries: Callable[[], Iterable[Entry]]
    matrix: Callable[[str], Iterable[str]]
    """Draws the verdicts on the properties, for one of ``decisions``."""
    as_json: Callable[[str], dict[str, Any]]
    """Returns its members of the list's JSON object, for one of ``decisions``."""
    staleness: Callable[[], str] = str
    """Returns a warning if its stored results are out of date."""
    can_be_replayed: Callable[[], bool] = lambda: True
    """Returns False while ``verify`` must skip the findings, because their stored traces describe another model."""


@cache
def efforts() -> Mapping[str, Any]:
    """Load the stored results of the latest reproductions."""
    kept: dict[str, Any] = json.loads(EFFORT.read_text(encoding="utf-8"))
    return kept


@cache
def needs() -> Mapping[str, Any]:
    """Load the properties that fail without each repair of the operations and the protocol."""
    kept: dict[str, Any] = json.loads(NEEDS.read_text(encoding="utf-8"))
    return kept
