"""The sections that the findings about the 2015 code and its protocol have in common.

Two tables of stored results are keyed by a finding's number. ``needs()`` has the properties that fail without its
repair, and ``efforts()`` the result and CPU time of its latest reproduction.
"""

from collections.abc import Collection, Iterator, Mapping
from types import MappingProxyType

from hammer2_oracle.findings.entry import Block, Evidence, Section, efforts, needs
from hammer2_proofs.support.command_lines import pasted
from hammer2_spec.claims import CLAIMS
from hammer2_spec.findings import Finding
from hammer2_spec.literal_findings import LiteralFinding


def introduction(finding: Finding | LiteralFinding, fixed_by: str = "") -> Iterator[Section]:
    """Yield the sections on the claims, the defect and the evidence."""
    place = f"See [the original](../../explanation/trusted-base.md#the-original), lines {finding.lines}"
    claims = [
        f"- **{claim}** ({CLAIMS[claim].lines or 'derived'}): {CLAIMS[claim].promise}" for claim in finding.claims
    ]
    place += f"; fixed by the {fixed_by}." if fixed_by else "."
    yield Section("Claims", claims)
    if isinstance(finding, Finding) and finding.corrects:
        place += f" The original does not have this defect. It comes from our repairs of {links(finding.corrects)}."
    yield Section("Defect", [finding.story, place])
    yield Evidence().section()


def links(numbers: Collection[str]) -> str:
    """Format links to findings."""
    return ", ".join(f"[{number}]({number}.md)" for number in numbers)


def findings_needed_by(name: str) -> list[str]:
    """Return the findings whose repairs a property needs."""
    return [number for number, kept in needs().items() if name in kept["fail"]]


def affected_properties(number: str, meanings: Mapping[str, str] = MappingProxyType({})) -> Iterator[Section]:
    """Yield the properties that fail without a repair, once they are stored. That of the counterexample is first."""
    if number not in needs() or number not in efforts():
        return
    stored = needs()[number]
    names = [name.removesuffix(".") for name in stored["fail"]]
    names.sort(key=lambda name: not efforts()[number]["breaks"].startswith(name))
    lead = f"With only this repair missing, these properties fail ({stored['seen']}):"
    items = [f"- {name}: {meanings[name]}" if name in meanings else f"- {name}" for name in names]
    yield Section("Affected properties", [lead, *items])


def reproduction(number: str, *direct: str) -> Section:
    """Return the section on repeating the search, optionally with the arguments that run it directly."""
    blocks: list[Block] = []
    if kept := efforts().get(number):
        extent = f"The search covers {kept['seen']}, and finds a counterexample of {kept['size']}."
        blocks.append(f"{extent} It takes about {kept['cpu_seconds']} CPU-seconds.")
    blocks.append([f"$ {pasted('findings', number, '--reproduce')}"])
    if direct:
        blocks += ["This command runs it directly:", [f"$ {pasted(*direct)}"]]
    return Section("Reproduce", blocks)
