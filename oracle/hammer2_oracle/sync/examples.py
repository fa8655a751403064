"""The stored runs of the findings, and their drawings.

These are the counterexamples for the defects of upstream's resynchronization, which
``hammer2_proofs.upstream.sync.examples`` finds. The *own* node is the one whose thread runs. A drawing reruns the case,
and groups the thread's log by *request*: it asks the other nodes about an inode, or scans that inode's children.
"""

import textwrap
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Final

from hammer2_cluster.upstream.sync.thread import synchronize
from hammer2_models.upstream.sync.findings import Finding
from hammer2_models.upstream.sync.notation import code_name, entry_text, event_text, inode_name, tree_lines
from hammer2_models.upstream.sync.repairs import Repairs
from hammer2_models.upstream.sync.runs import Case, LogEntry
from hammer2_models.upstream.vote.constants import ENOENT, MASTER, OK
from hammer2_oracle.sync.records import DECODER, SyncRecord
from hammer2_proofs.support.paths import DATA
from hammer2_proofs.upstream.sync.examples import evidence
from hammer2_proofs.upstream.sync.worlds import with_limit

STORED: Final = DATA / "findings" / "sync.jsonl"
SHOWN: Final = 12
"""The number of steps to draw."""
VERBS: Final = {"create": "create", "modify": "update", "delete": "delete"}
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
    return {str(record.k): record for record in DECODER.decode_lines(STORED.read_bytes())}


def showing(record: SyncRecord, finding: Finding) -> bool:
    """Test whether a recording violates a finding's first property, and the repair is necessary and sufficient."""
    case = record.case()
    case = case if record.end == "limit" else with_limit(case)
    return not finding.masked and all(evidence(case, finding, finding.breaks[0]))


def draw(case: Case, repairs: Repairs) -> Iterator[str]:
    """Draw the trees before a run, the steps that matter, and the own tree after it."""
    log, end, tree = synchronize(case, repairs)
    alike: dict[tuple[str, ...], list[str]] = {}
    for slot in (node for node in range(len(case.types)) if node != case.own):
        alike.setdefault((*tree_lines(case.nodes[slot]),), []).append(_slot(case, slot))
    for lines, slots in alike.items():
        yield from (f"{', '.join(slots)}:", *(f"    {line}" for line in lines))
    yield f"{_slot(case, case.own)}, before its thread runs:"
    yield from (f"    {line}" for line in tree_lines(case.nodes[case.own]))
    requests: list[list[LogEntry]] = []
    for entry in log:
        if entry[0] in ("ask", "scan"):
            requests.append([])
        requests[-1].append(entry)
    steps = []
    for number, entries in enumerate(requests):
        steps += [event_text(event) for event in case.events if event.request == number]
        steps += _request_text(entries, is_fatal=end != "done" and number == len(requests) - 1)
    for step in steps[:SHOWN]:
        yield from textwrap.wrap(step, 100, initial_indent="- ", subsequent_indent="  ")
    yield from ["- ..."] * (len(steps) > SHOWN)
    place = "on disk " if case.on_disk else ""
    yield f"{_slot(case, case.own)}, {place}at the end{ENDS[end]}:"
    yield from (f"    {line}" for line in tree_lines(tree))


def _request_text(entries: list[LogEntry], *, is_fatal: bool) -> Iterator[str]:
    """Say what a request changes, and how it fails. One that does neither is left out, unless the run ends in it."""
    kind, *inode_number = entries[0]
    inode = inode_name(*inode_number)
    deeds = []
    for action, *numbers in entries[1:]:
        subject = inode if kind == "ask" else f"key {numbers[0]}"
        if action == "got" and numbers[0] not in (OK, ENOENT):
            deeds.append(f"gets {code_name(numbers[0])} from the vote")
        elif action in VERBS and numbers[-1] != OK:
            deeds.append(f"fails to {VERBS[action]} {subject}")
        elif action in VERBS and f"creates {subject}" not in deeds:
            deeds.append(f"{VERBS[action]}s {subject}")
    if deeds or is_fatal:
        yield ", ".join([f"the thread {'asks about' if kind == 'ask' else 'scans'} {inode}", *deeds])
    if entries[-1][0] == "pass":
        yield f"the {entry_text(entries[-1])}"


def _slot(case: Case, slot: int) -> str:
    return f"{'master' if case.types[slot] == MASTER else 'slave'} {slot}"
