"""The P and V findings: defects in the protocol that the comments of the 2015 code describe.

A *mechanism* is a part of the repaired protocol that can be switched off. A P finding shows the failure without one of
them. A V finding is an invariant that fails with only the mechanisms that the comments describe. A ``Row`` is a stored
result of the explorer: ``without`` has the disabled mechanisms (``["seed"]`` for a V finding), ``standing`` the result,
``sentence`` the violated property, and ``steps`` the trace.
"""

import shlex
import textwrap
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

import click

from hammer2_models.replication.protocol.findings import ORIGINAL_MECHANISMS, PROTOCOL_FINDINGS
from hammer2_models.replication.protocol.model import DESCRIPTIONS
from hammer2_models.replication.protocol.tree_model import DESCRIPTIONS as TREE_WHY
from hammer2_models.transition_system import Model, name_in_words
from hammer2_oracle.findings.entry import WIDTH, Again, Entry, Kind, Section
from hammer2_oracle.findings.sections import affected_properties, findings_needed_by, introduction, links, reproduction
from hammer2_proofs.replication.protocol import findings as protocol_findings
from hammer2_proofs.replication.protocol.findings import HOLDS, ORIGINAL_DEPTH
from hammer2_proofs.replication.protocol.models import MECHANISMS_OF
from hammer2_proofs.support.command_lines import program, python
from hammer2_proofs.support.words import counted
from hammer2_spec.findings import Finding
from hammer2_spec.literal_findings import LITERAL_FINDINGS, NUMBERED, LiteralFinding
from hammer2_spec.vote.properties import sentence_of

COLUMN: Final = 25
"""The width of the column of disabled mechanisms."""

NOTATION: Final = {
    "protocol": "A tid is written `epoch.number`. A content has one letter for each write: `-` is empty, and `!` is a "
    "mixture of versions. `volatile` is a node's memory and `durable` its disk. `known` is the set of acknowledged or "
    "read writes. A node that is not `eligible` is write-disabled.",
    "tree": "On the resync target, element 0 is the root, 1 and 2 are directories, 3 and 4 are leaves in "
    "the first, and 5 is a leaf in the second. `durable` is its disk, and `tids` the other nodes' newest tid.",
}

Row = Mapping[str, Any]


def violations(found: list[dict[str, Any]]) -> dict[str, Row]:
    """Return the counterexample of each V finding. Raise click.ClickException if the two do not correspond."""
    rows = {row["sentence"]: row for row in found if row["without"] == ["seed"]}
    for invariant in rows.keys() ^ LITERAL_FINDINGS.keys():
        raise click.ClickException(f"{protocol_findings.STORED} and the V findings disagree about: {invariant}")
    return {number: rows[invariant] for number, invariant in NUMBERED}


def by_number(found: list[dict[str, Any]]) -> dict[str, Row]:
    """Return the counterexample of each finding. Raise click.ClickException if one is missing."""
    return {**{number: _shortest(found, number) for number in PROTOCOL_FINDINGS}, **violations(found)}


def finding_of(number: str, row: Row) -> Finding | LiteralFinding:
    """Return the description of a finding."""
    return PROTOCOL_FINDINGS[number] if number in PROTOCOL_FINDINGS else LITERAL_FINDINGS[row["sentence"]]


def ends(row: Row) -> str:
    """Return the verb phrase for the way a counterexample ends."""
    return "leads to a state without progress" if row["standing"] == protocol_findings.STUCK else "violates"


def mechanisms_of_the_original(row: Row) -> list[str]:
    """Return the mechanisms of a row's model that the original's comments describe."""
    return sorted(ORIGINAL_MECHANISMS & {*MECHANISMS_OF[row["model"]]})


def _names(row: Row) -> list[str]:
    """Return the lines that name the disabled mechanisms and, after an arrow, their replacements."""
    instead = " + ".join(row["instead"])
    names = (" + ".join(row["without"]) or "nothing") + (f" -> {instead}" if instead else "")
    return [names] if len(names) < COLUMN else [*textwrap.wrap(names, WIDTH), ""]


def _matrix(_decision: str) -> Iterator[str]:
    yield "The effect of disabling each protocol mechanism"
    for row in protocol_findings.load():
        if row["without"] != ["seed"]:
            *above, names = _names(row)
            yield from (f"  {line}" for line in above)
            end = f"{row['states']:,} states" if row["standing"] == HOLDS else row["sentence"]
            steps = "" if row["standing"] == HOLDS else f"{len(row['steps'])} steps"
            yield f"  {names:<{COLUMN}} {row['situation']:<26} {row['standing']:<6} {steps:>8}  {end}"
            for way in row.get("also", ()):
                name = way["sentence"]
                yield f"  {'':<{COLUMN}} {'':<26} {'also':<6} {len(way['steps']):>2} steps  {name}"


def _shortest(found: list[dict[str, Any]], number: str) -> Row:
    row = protocol_findings.shortest(found, PROTOCOL_FINDINGS[number].repair)
    if row is None:
        raise click.ClickException(f"{protocol_findings.STORED} has no counterexample for {number}")
    return row


def mechanisms() -> dict[str, str]:
    """Return the description of each mechanism of the protocol and tree models."""
    return {**TREE_WHY, **DESCRIPTIONS}


def drawn(row: Row) -> Iterator[str]:
    """Yield the steps of a counterexample with their changes, then any cycle and any alternative traces."""
    model = protocol_findings.model_of(row)
    yield from _changed(model, row["steps"], protocol_findings.states(row))
    if row.get("cycle"):
        renumbered = "; tids are renumbered, since only their order matters" if model.normalize else ""
        yield f"From there this cycle can repeat forever{renumbered}:"
        yield from _changed(model, row["cycle"], protocol_findings.recurring(row))
    for way in row.get("also", ()):
        yield f"Another trace {ends(row)}: {way['sentence']}"
        yield from drawn({**row, "also": [], **way})


def _changed(model: Model[Any, Any], steps: Sequence[tuple[str, Sequence[int]]], along: list[Any]) -> Iterator[str]:
    from hammer2_proofs.engines.explorer.table import RENUMBERED
    from hammer2_proofs.engines.explorer.trace import changes, shown, titled

    def describe_step(title: str, before: Any, after: Any) -> list[str]:  # noqa: ANN401 - states of any model
        what = ", ".join(
            f"{path} {shown(model, path, old)} -> {shown(model, path, new)}"
            for path, (old, new) in changes(before, after).items()
        )
        return textwrap.wrap(f"{title}: {what}", WIDTH, subsequent_indent="      ")

    actions = {action.name: action for action in model.actions}
    for number, ((name, index), before, after) in enumerate(zip(steps, along, along[1:], strict=False), start=1):
        made = actions[name].step(model.setup, before, *index)
        yield from describe_step(
            f"{number:>2}. {titled(name, [*zip(actions[name].over, index, strict=True)])}", before, made
        )
        if made != after:
            yield from describe_step(f"    ({RENUMBERED})", made, after)


def command(row: Row) -> list[str]:
    """Return the command that finds a counterexample again."""
    words = [program(), "explore", row["model"]]
    for name, value in row["bounds"].items():
        words += [f"--{name.replace('_', '-')}", str(value)]
    seed = row["without"] == ["seed"]
    words += (
        ["--semantics", "seed", "--keep-going", "--depth", str(ORIGINAL_DEPTH)]
        if seed
        else [w for name in row["without"] for w in ("--without", name)]
    )
    words += [w for name in row["switches"] if not name.startswith("without-") for w in ("--with", name)]
    stuck = row["standing"] == protocol_findings.STUCK
    return [*words, *(["--progress-property"] if stuck else ["--symmetry"] if row["model"] == "protocol" else [])]


def as_object(number: str, row: Row) -> dict[str, Any]:
    """Return a finding as JSON."""
    return {"number": number, **finding_of(number, row)._asdict(), "counterexample": dict(row)}


def everything() -> dict[str, Any]:
    """Return the protocol's findings and ablation matrix as JSON."""
    found = protocol_findings.load()
    return {"findings": {number: as_object(number, row) for number, row in by_number(found).items()}, "matrix": found}


def invariant_meanings(row: Row) -> Mapping[str, str]:
    """Return the description of each invariant of a row's model."""
    model = protocol_findings.model_of(row)
    functions: list[Callable[..., object]] = [*model.invariants, *(step.holds for step in model.step_invariants)]
    if model.goal:
        functions.append(model.goal)
    return {name_in_words(function): sentence_of(function) for function in functions}


def closes(row: Row, mechanism: str) -> bool:
    """Return whether adding this mechanism to the original blocks the trace, or makes it harmless."""
    switches = [switch for switch in row["switches"] if switch != f"without-{mechanism}"]
    with_it = {**row, "switches": switches}
    possible = {action.name for action in protocol_findings.model_of(with_it).actions}
    return any(name not in possible for name, _ in row["steps"]) or any(protocol_findings.problems_of(with_it))


class _InTheProtocol(Entry):
    def __init__(self, number: str, row: Row) -> None:
        self.number = number
        self.row = row
        self.finding = finding_of(number, row)
        self.title, self.claims, self.description = self.finding.title, self.finding.claims, self.finding.story
        self.repair = self.finding.repair if isinstance(self.finding, Finding) else ""

    def sections(self) -> Iterator[Section]:
        row = self.row
        for problem in self.problems():
            raise click.ClickException(f"the stored counterexample is invalid: {problem}")
        yield from introduction(self.finding, self.repair and f"mechanism `{self.repair}`")
        if isinstance(self.finding, Finding):
            yield Section("Repair", [self.finding.mended])
        else:
            lead = "The comments, read literally, describe only these:"
            items = [f"- {mechanisms()[name]} (`{name}`)" for name in mechanisms_of_the_original(row)]
            yield Section("Mechanisms", [lead, *items])
            yield from self._needed_repairs()
        yield self._notation()
        meanings = invariant_meanings(row)
        meaning = meanings[row["sentence"].rpartition(": ")[2]]
        yield Section(
            f"Counterexample ({row['situation']})",
            [
                f"The shortest trace {ends(row)}: {row['sentence']}. {meaning}",
                [*drawn(row), f"$ {shlex.join(command(row))}"],
            ],
        )
        yield from affected_properties(self.number, meanings)
        yield reproduction(self.number)

    def _needed_repairs(self) -> Iterator[Section]:
        needed = {number: PROTOCOL_FINDINGS[number] for number in findings_needed_by(self.row["sentence"])}
        enough = " or ".join(links([number]) for number, finding in needed.items() if closes(self.row, finding.repair))
        text = f"This invariant holds in every explored state with all repairs. It needs {links(needed)}."
        yield Section("Repair", [text + (enough and f" The trace below is prevented by {enough}.")])
        items = [f"- {number} `{finding.repair}`: {finding.mended}" for number, finding in needed.items()]
        yield Section("Needed mechanisms", items)

    def _notation(self) -> Section:
        actions = {action.name: action for action in protocol_findings.model_of(self.row).actions}
        ways = protocol_findings.ways({"also": [], **self.row})
        used = dict.fromkeys(name for way in ways for name, _ in (*way["steps"], *way.get("cycle", ())))
        items = [f"- `{name}`: {sentence_of(actions[name].step)}" for name in used]
        lead = "In the repaired protocol, these actions mean:"
        return Section("Notation", [lead, *items, NOTATION[self.row["model"]]])

    def drawing(self) -> list[str]:
        return [*drawn(self.row)]

    def as_json(self) -> dict[str, Any]:
        return {"decision": self.decision, "finding": as_object(self.number, self.row)}

    def search(self) -> Again:
        from hammer2_proofs.engines.explorer.progress import check
        from hammer2_proofs.engines.explorer.report import traces
        from hammer2_proofs.engines.explorer.search import search

        row = self.row
        stuck = row["standing"] == protocol_findings.STUCK
        of_the_original = row["without"] == ["seed"]
        found = search(
            protocol_findings.model_of(row),
            symmetry=row["model"] == "protocol" and not stuck,
            depth=ORIGINAL_DEPTH if of_the_original else None,
            keep_going=of_the_original,
        )
        if row["sentence"] not in ([problem.what for problem in check(found)] if stuck else traces(found)):
            raise click.ClickException(f"no longer violated: {row['sentence']}")
        return Again(counted(len(row["steps"]), "step"), f"{found.states:,} states", row["sentence"])

    def problems(self) -> Iterator[str]:
        return protocol_findings.problems_of(self.row)


def _entries() -> list[Entry]:
    return [_InTheProtocol(number, row) for number, row in by_number(protocol_findings.load()).items()]


def _staleness() -> str:
    again = f"{python()} -m hammer2_proofs.replication.protocol.ablations --write"
    warning = f"{protocol_findings.STORED.name} is out of date. Regenerate it with: {again}"
    return "" if protocol_findings.is_current() else warning


KIND: Final = Kind(
    "the 2015 protocol design",
    ("resolve",),
    _entries,
    _matrix,
    lambda _: {"protocol": everything()},
    _staleness,
    protocol_findings.is_current,
)
