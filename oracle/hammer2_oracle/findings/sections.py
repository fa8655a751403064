"""The sections that the findings about the 2015 code and its protocol have in common.

Two tables of stored results are keyed by a finding's number. ``needs()`` has the properties that fail without its
repair, and ``efforts()`` the result and CPU time of its latest reproduction.
"""

from collections.abc import Collection, Iterator

from hammer2_cluster.core.program import NAME
from hammer2_oracle.findings.entry import Evidence, Section, Shared, efforts, needs
from hammer2_spec.original.claims import CLAIMS
from hammer2_spec.original.findings import Finding
from hammer2_spec.original.literal_findings import LiteralFinding


def introduction(finding: Finding | LiteralFinding, fixed_by: str = "") -> Iterator[Section]:
    """Yield the sections on the claims, the defect and the evidence."""
    place = f"See [the original](../../explanation/trusted-base.md#the-original), lines {finding.lines}"
    claims = [
        f"- **{claim}** ({CLAIMS[claim].lines or 'derived'}): {CLAIMS[claim].promise}" for claim in finding.claims
    ]
    place += f"; fixed by the {fixed_by}." if fixed_by else "."
    broken = Shared("", f"It breaks [the claims](../claims.md) {', '.join(finding.claims)}.")
    yield Section("Claims", [Shared(claim) for claim in claims])
    if isinstance(finding, Finding) and finding.corrects:
        place += f" The original does not have this defect. It comes from our repairs of {links(finding.corrects)}."
    yield Section("Defect", [finding.story, broken, place])
    yield Evidence().section()


def links(numbers: Collection[str]) -> str:
    """Format links to findings."""
    return ", ".join(f"[{number}]({number}.md)" for number in numbers)


def findings_needed_by(name: str) -> list[str]:
    """Return the findings whose repairs a property needs."""
    return [number for number, kept in needs().items() if name in kept["fail"]]


def affected_properties(number: str) -> Iterator[Section]:
    """Yield the properties that fail without a repair, once they are stored. That of the counterexample is first."""
    if number not in needs() or number not in efforts():
        return
    stored = needs()[number]
    names = [name.removesuffix(".") for name in stored["fail"]]
    names.sort(key=lambda name: not efforts()[number]["breaks"].startswith(name))
    lead = f"With only this repair missing, [these properties](README.md#properties) fail ({stored['seen']}):"
    yield Section("Affected properties", [lead, *(f"- {name}" for name in names)], page_only=True)


def reproduction(number: str, command: str = "") -> Section:
    """Return the section on repeating the search, optionally with a subcommand that runs it directly."""
    kept = efforts().get(number)
    extent = f"[The search](README.md#the-searches) covers {kept['seen']}." if kept else ""
    direct = " The second command runs it directly." if command else ""
    commands = [f"$ {NAME} {arguments}" for arguments in (f"findings {number} --reproduce", command) if arguments]
    return Section("Reproduce", [extent + direct, commands], page_only=True)
