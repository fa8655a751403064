"""The stored runs of the findings, and their drawings."""

import textwrap
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Final

from hammer2_cluster.decision.sync.thread import synchronize
from hammer2_oracle.sync.records import DECODER, SyncRecord
from hammer2_proofs.support.paths import DATA
from hammer2_proofs.sync.evaluation import at_once
from hammer2_proofs.sync.examples import evidence
from hammer2_proofs.sync.worlds import with_limit
from hammer2_spec.sync.findings import Finding
from hammer2_spec.sync.notation import entry_text, event_text, tree_lines
from hammer2_spec.sync.repairs import Repairs
from hammer2_spec.sync.runs import QUEUE, Case
from hammer2_spec.vote.constants import MASTER

STORED: Final = DATA / "findings" / "sync.jsonl"
SHOWN: Final = 36
"""The number of log entries to draw."""
ENDS: Final = {
    "done": "",
    "hang": ", where the thread waits forever",
    "limit": ", where the thread is still looping",
    "panic": ", where an assertion fails",
    "crash": ", where the thread follows a null pointer",
}


@cache
def stored() -> Mapping[str, SyncRecord]:
    """Load the runs, by the id of the finding and the name of the property."""
    return {str(it.k): it for it in DECODER.decode_lines(STORED.read_bytes())}


def showing(record: SyncRecord, finding: Finding) -> bool:
    """Test whether a recording violates a finding's first property, and the repair is necessary and sufficient."""
    case = record.case()
    case = case if record.end == "limit" else with_limit(case)
    return not finding.masked and all(evidence(case, finding, finding.breaks[0]))


def draw(case: Case, repairs: Repairs) -> Iterator[str]:
    """Draw the trees before a run, the run, and the own tree after it."""
    log, end, tree = synchronize(case, repairs)
    alike: dict[tuple[str, ...], list[str]] = {}
    for slot in (it for it in range(len(case.types)) if it != case.own):
        alike.setdefault((*tree_lines(case.nodes[slot]),), []).append(_slot(case, slot))
    for lines, slots in alike.items():
        yield from (f"{', '.join(slots)}:", *(f"    {it}" for it in lines))
    yield f"{_slot(case, case.own)}, the own node, before:"
    yield from (f"    {it}" for it in tree_lines(case.nodes[case.own]))
    if case != at_once(case):
        turns = ("/".join("all" if it >= QUEUE else str(it) for it in turn) for turn in case.turns)
        yield f"entries that the slots feed before each collect: {' '.join(turns)}"
    requests: list[list[str]] = []
    for entry in log[:SHOWN]:
        requests += [[]] * (entry[0] in ("ask", "scan"))
        requests[-1].append(entry_text(entry))
    for number, entries in enumerate(requests):
        yield from (f"  * {event_text(it)}" for it in case.events if it.request == number)
        yield from textwrap.wrap("; ".join(entries), 100, initial_indent="  > ", subsequent_indent="      ")
    yield from ["  > ..."] * (len(log) > SHOWN)
    yield f"the own node at the end{ENDS[end]}:"
    yield from (f"    {it}" for it in tree_lines(tree))


def _slot(case: Case, slot: int) -> str:
    return f"{'master' if case.types[slot] == MASTER else 'slave'} {slot}"
