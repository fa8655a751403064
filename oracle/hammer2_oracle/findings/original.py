"""The F findings: defects in resolve and the operations of the 2015 code.

This module joins the texts in ``hammer2_spec.findings`` with their counterexamples, for the command
``findings`` and the manual. Those of ``resolve`` come from the *matrix*, the stored table of properties against
repairs. Those of the operations are stored traces. Each defect is shown with a set that lacks only its own repair, so
that no other defect can be the cause.
"""

import shlex
import textwrap
from collections.abc import Iterator
from functools import partial
from typing import Any, Final, NamedTuple

import click

from hammer2_oracle.findings.advice import when_to_apply
from hammer2_oracle.findings.entry import WIDTH, Again, Block, Entry, Kind, Section, efforts
from hammer2_oracle.findings.sections import affected_properties, introduction, links, reproduction
from hammer2_oracle.operations.counterexamples import MAX_BAD, cases_for, evidence, extent_of
from hammer2_oracle.operations.kind import STORED, decode, draw_before
from hammer2_proofs.original.decision import stored_matrix
from hammer2_proofs.original.decision.examples import Example, drawn, judge
from hammer2_proofs.original.operations import sequences
from hammer2_proofs.original.operations.judge import PERVASIVE
from hammer2_proofs.original.operations.search import Coverage, search
from hammer2_proofs.support.command_lines import from_here, pasted, python
from hammer2_proofs.support.words import counted
from hammer2_spec.findings import FINDINGS, Finding
from hammer2_spec.semantics import (
    ACROSS_CALLS,
    REPAIRED,
    RESOLVE_REPAIRS,
    SEED,
    Semantics,
    all_but,
    describe,
)
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.advice import GROUPS
from hammer2_spec.vote.configuration import FOREIGN
from hammer2_spec.vote.properties import PROPERTIES, AnyProperty

PROPERTY_OF_THE_TITLE: Final = {
    "sound_votes": "hard_access_needs_a_majority_of_sound_masters_at_one_tid",
    "majority_tid": "an_added_master_takes_nothing_away",
}
"""The property to show for a repair whose simplest counterexample is only a side effect on MSYNCED."""

LAST_STEP: Final = "last step"
"""The label of the line at which the drawing of a run turns to its state."""

REPLAY: Final = (
    "The command replays the recorded run. With the repair switched on in `--semantics`, it shows any call or state "
    "that the repair changes; a trace does not record the error that a repaired write returns."
)

LOST_QUORUM: Final = (
    "from hammer2_cluster import ReferenceCluster",
    "from hammer2_cluster.reference.operations import modify",
    "cluster = ReferenceCluster(masters=3, semantics='original')",
    "file = cluster.lock()",
    "cluster.fail(1)",
    "cluster.fail(2)",
    "print(file.call(modify, file.cluster, flags=0))",
)
"""A program that shows F21 on three masters."""


class Shown(NamedTuple):
    """A violated property with its smallest counterexample."""

    prop: AnyProperty
    example: Example
    semantics: Semantics


def _regenerate_command() -> str:
    return f"{python()} -m hammer2_proofs.original.decision.matrix --write"


def current_matrix() -> dict[str, Any]:
    """Return the stored matrix. The command warns if it is out of date."""
    try:
        stored = stored_matrix.load()
    except FileNotFoundError:
        raise click.ClickException(f"{stored_matrix.STORED} is missing: {_regenerate_command()}") from None
    return stored


def broken_without(stored: dict[str, Any], finding: Finding) -> list[Shown]:
    """Return the properties that fail if ``repaired`` loses this repair, beginning with the best one to show."""
    properties = {prop.name: prop for prop in PROPERTIES}
    without = all_but(finding.repair)
    shown = [
        Shown(
            properties[row["property"]],
            stored_matrix.example_from_json(row["refuted_without"][finding.repair]),
            without,
        )
        for row in stored["rows"]
        if finding.repair in row["refuted_without"]
    ]
    return sorted(shown, key=partial(_preference, finding))


def _preference(finding: Finding, shown: Shown) -> tuple[bool, bool, int]:
    """Order examples: that of the finding's title first, then those of its claims, and the simplest of each."""
    is_of_the_title = shown.prop.name == PROPERTY_OF_THE_TITLE.get(finding.repair)
    is_of_its_claims = bool({*finding.claims} & {*shown.prop.claims})
    return not is_of_the_title, not is_of_its_claims, surprises(shown.example)


def broken_in_the_original(stored: dict[str, Any], finding: Finding) -> Shown | None:
    """Return the simplest counterexample of the original that this repair alone fixes, preferring its own claims."""
    properties = {prop.name: prop for prop in PROPERTIES}
    alone = SEED._replace(**{finding.repair: True})
    shown = [
        Shown(properties[row["property"]], stored_matrix.example_from_json(row["seed"]["example"]), SEED)
        for row in stored["rows"]
        if row["seed"]["example"]
    ]
    fixed = [row for row in shown if judge(row.prop, row.example, alone).holds]
    return min(fixed, key=partial(_preference, finding), default=None)


def surprises(example: Example) -> int:
    """Score the unusual features of an example. Lower is simpler."""
    found = 0
    for slots, pfs_nmasters, prior, _ in filter(None, (example.first, example.other)):
        found += 2 * len(slots) + (not pfs_nmasters) + (prior is not None) + 2 * (prior == FOREIGN)
        for slot in slots:
            strange_type = slot.type not in set(PfsType) or slot.type == PfsType.NONE
            found += (not slot.present) or (slot.error != 0) + 2 * strange_type
    return found


def _without(repair: str) -> str:
    return describe(all_but(repair))


def stored_trace(repair: str) -> list[str]:
    """Draw the last step of the stored counterexample for a repair of the operations."""
    for number, line in enumerate(STORED.read_bytes().splitlines(), 1):
        trace = decode(line)
        if trace.id.split()[1].rstrip(":") == repair:
            last = len(trace.steps) - 1
            file = shlex.quote(from_here(str(STORED)))
            steps = [type(step).__struct_config__.tag for step in trace.steps]
            outcome = getattr(trace.steps[last], "outcome", "ok")
            return [
                f"run        {trace.id.partition(': ')[2]}: {', '.join(map(str, steps))}",
                *textwrap.wrap(
                    f"violates   {efforts()[trace.id.split()[0]]['breaks']}", WIDTH, subsequent_indent=" " * 11
                ),
                f"{LAST_STEP}  {steps[last]}, outcome {outcome}; before it:",
                *(f"    {line}" for line in draw_before(trace, last)),
                f"$ sed -n {number}p {file} | {pasted('check', '--semantics', _without(repair), '-')}",
            ]
    raise click.ClickException(f"{STORED} has no trace for {repair}: {python()} tools/store_findings.py")


def problems_of(repair: str) -> Iterator[str]:
    """Search for a counterexample without a repair, and yield whatever differs from the finding."""
    found = evidence(repair)
    if found is None:
        yield f"no property fails without {repair}"
    elif repair not in RESOLVE_REPAIRS:
        example = found.counterexample
        [case] = [
            case
            for case in cases_for(repair)
            if (case.program_name, case.world_name) == (example.program, example.world)
        ]
        if found.trace not in map(decode, STORED.read_bytes().splitlines()):
            yield "the stored trace differs; run make regenerate"
        is_judged_in_the_original = repair not in (*PERVASIVE, *ACROSS_CALLS)
        if is_judged_in_the_original and case.run(SEED, example.picks)[2] is None:
            yield "the original passes the counterexample"
        if case.run(REPAIRED, example.picks)[2] is not None:
            yield "the counterexample still fails with the repair"


class _Original(Entry):
    def __init__(self, number: str, finding: Finding) -> None:
        self.number = number
        self.finding = finding
        self.title = finding.title
        self.repair = finding.repair
        self.claims = finding.claims
        self.description = finding.story
        if finding.corrects:
            self.heading = "Corrections of our own repairs"

    def sections(self) -> Iterator[Section]:
        yield from introduction(self.finding, f"repair `{self.repair}`")
        corrections = [number for number, other in FINDINGS.items() if self.number in other.corrects]
        needed = [f"This repair has a defect of its own, which {links(corrections)} corrects."] if corrections else []
        yield Section("Repair", [self.finding.mended, *needed])
        yield Section("Order", [when_to_apply(self.repair, GROUPS)])

    def as_json(self) -> dict[str, Any]:
        return {"decision": self.decision, "finding": _as_json(self.number, self.finding, current_matrix())}

    def problems(self) -> Iterator[str]:
        return problems_of(self.repair)


class _InResolve(_Original):
    def sections(self) -> Iterator[Section]:
        stored = current_matrix()
        broken = broken_without(stored, self.finding)
        shown = broken_in_the_original(stored, self.finding)
        yield from super().sections()
        yield Section(
            "Counterexample in the original",
            _example("The original", shown)
            if shown
            else ["No smallest counterexample of the original is fixed by this repair alone."],
        )
        enough = {
            row["property"]: " or ".join(" + ".join(f"`{name}`" for name in names) for names in row["enough"])
            for row in stored["rows"]
        }
        items = [f"- `{prop.name}` ({', '.join(prop.claims)}); holds with {enough[prop.name]}" for prop, _, _ in broken]
        refuted = f"Without this repair alone, z3 refutes {counted(len(broken), 'property')}:"
        yield Section("Affected properties", [refuted, *items])
        without = f"Without this repair (`{_without(self.repair)}`), resolve"
        yield Section("Counterexample without this repair", _example(without, broken[0]))
        yield reproduction(self.number, "prove", "--semantics", _without(self.repair), broken[0].prop.name)

    def drawing(self) -> list[str]:
        stored = current_matrix()
        return [*drawn(*(broken_in_the_original(stored, self.finding) or broken_without(stored, self.finding)[0]))]

    def search(self) -> Again:
        from hammer2_proofs.original.decision.matrix import FEW
        from hammer2_proofs.original.decision.property_proofs import Search

        shown = broken_without(current_matrix(), self.finding)[0]
        if Search(shown.prop, shown.semantics).smallest(FEW) != shown.example:
            raise click.ClickException(f"the smallest example against {shown.prop.name} differs from the stored one")
        size = counted(len(shown.example.first.slots), "slot")
        return Again(size, f"all clusters of up to {FEW} slots", shown.prop.sentence)


def _example(subject: str, shown: Shown) -> list[Block]:
    return [f"{subject} violates `{shown.prop.name}`; the smallest example:", shown.prop.sentence, [*drawn(*shown)]]


class _InAnOperation(_Original):
    def sections(self) -> Iterator[Section]:
        yield from super().sections()
        yield from self.counterexamples()
        yield from affected_properties(self.number)
        yield reproduction(self.number)

    def counterexamples(self) -> Iterator[Section]:
        lead = f"The smallest run found that fails under `{_without(self.repair)}`:"
        yield Section("Counterexample without this repair", [lead, stored_trace(self.repair), REPLAY])

    def drawing(self) -> list[str]:
        return stored_trace(self.repair)

    def search(self) -> Again:
        found = evidence(self.repair)
        if found is None:
            raise click.ClickException(f"{self.repair} is not needed any more")
        example = found.counterexample
        seen = extent_of(cases_for(self.repair))
        below = f" (the layer below: {', '.join(example.answers)})" if example.answers else ""
        return Again(counted(len(found.trace.steps), "step"), seen, example.message + below)


class _LostQuorum(_InAnOperation):
    """F21, whose smallest run has one master, and so cannot show a write that fails on most nodes."""

    def counterexamples(self) -> Iterator[Section]:
        lead = "Two of three masters fail while a client holds the lock, and the client then calls `modify`:"
        result = (
            "The program prints 0, which means success, although only one master was modified. With "
            "`repaired,-rechecked_write` it also prints 0, and no master is modified. With `repaired` it "
            "prints 3, which is the error INCOMPLETE."
        )
        yield Section("Counterexample in the original", [lead, self.drawing(), result])
        resize = (
            "The same defect in `resize` already shows on a single master. In the next run, the member has another "
            "parent than the given one. So it is not resized, but the call reports success."
        )
        for title, blocks in super().counterexamples():
            yield Section(title, [resize, *blocks])

    def drawing(self) -> list[str]:
        return [*LOST_QUORUM]


class _MissedWrite(_InAnOperation):
    """F47, which also shows without a fault, and after a refused write."""

    def counterexamples(self) -> Iterator[Section]:
        yield from super().counterexamples()
        others: list[Block] = [
            "Without any fault, a slave delivers the element that a rename has replaced:",
            self._first_failure("replace"),
            "After a refused write, a block that was never filled is read:",
            self._first_failure("edit"),
        ]
        yield Section("Other counterexamples", others)

    def _first_failure(self, step: str) -> list[str]:
        every = sequences.Bounds(1, MAX_BAD, (step,), ("a slave and a master",)).cases()
        found = next(search(every, all_but(self.repair), MAX_BAD, Coverage()))
        return [part for line in str(found).splitlines() for part in textwrap.wrap(line, WIDTH, subsequent_indent="  ")]


def _as_json(number: str, finding: Finding, stored: dict[str, Any]) -> dict[str, Any]:
    """Return a finding as JSON, with its counterexamples."""
    row: dict[str, Any] = {"number": number, **finding._asdict()}
    if finding.repair in RESOLVE_REPAIRS:
        row["broken"] = [*map(_shown_as_json, broken_without(stored, finding))]
        in_the_original = broken_in_the_original(stored, finding)
        row["seed_example"] = in_the_original and _shown_as_json(in_the_original)
        row["broken_in_the_seed"] = [
            row["property"]
            for row in stored["rows"]
            if row["seed"]["standing"] == "refuted" and finding.repair in _used(row)
        ]
    else:
        row["run"] = stored_trace(finding.repair)
    return row


def _shown_as_json(shown: Shown) -> dict[str, Any]:
    prop, example, _ = shown
    return {"property": prop.name, "claims": prop.claims, "example": stored_matrix.example_as_json(example)}


def _used(row: dict[str, Any]) -> set[str]:
    return {repair for names in row["enough"] for repair in names}


def _entry(number: str, finding: Finding) -> Entry:
    if finding.repair in RESOLVE_REPAIRS:
        return _InResolve(number, finding)
    if finding.repair == "rechecked_write":
        return _LostQuorum(number, finding)
    if finding.repair == "marked_nodes":
        return _MissedWrite(number, finding)
    return _InAnOperation(number, finding)


def _entries() -> list[Entry]:
    defects_first = sorted(FINDINGS.items(), key=lambda item: bool(item[1].corrects))
    return [_entry(number, finding) for number, finding in defects_first]


def _matrix(_decision: str) -> Iterator[str]:
    rows = current_matrix()["rows"]
    yield "Properties of resolve: in the original, under repaired, and the minimal sufficient repairs"
    for row in rows:
        sets = " or ".join(" + ".join(names) or "none needed" for names in row["enough"])
        yield f"  {row['seed']['standing']:<8} {row['repaired']['standing']:<6} {row['property']}: {sets}"
    original, repaired = (sum(row[key]["standing"] != "holds" for row in rows) for key in ("seed", "repaired"))
    yield f"Of {len(rows)} properties the original violates {original}, the repaired decision {repaired}"


def _everything(decision: str) -> dict[str, Any]:
    stored = current_matrix()
    found = {number: _as_json(number, finding, stored) for number, finding in FINDINGS.items()}
    return {"decision": decision, "findings": found, "matrix": stored, "safe_order": GROUPS}


def _staleness() -> str:
    warning = f"{stored_matrix.STORED.name} is out of date. Regenerate it with: {_regenerate_command()}"
    return "" if stored_matrix.is_current(current_matrix()) else warning


KIND: Final = Kind("the 2015 code", ("resolve",), _entries, _matrix, _everything, _staleness)
