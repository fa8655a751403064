"""Compare recorded runs of the resynchronization thread with the reference.

``KIND`` lets the command ``check`` read such records. Each has the nodes' trees, a schedule and the disturbances, and
up to three outputs: the thread's log, the way it ended, and its node's final tree. Those that are present must equal
the reference's exactly. ``results`` is for a port that resynchronizes in its own way.
"""

from collections.abc import Collection, Iterator, Sequence
from itertools import zip_longest
from typing import Any, Final

import msgspec

from hammer2_cluster.decisions import SYNC
from hammer2_cluster.upstream.sync.chains import Chain
from hammer2_cluster.upstream.sync.host import Halt, Host
from hammer2_cluster.upstream.sync.thread import synchronize
from hammer2_models.upstream.sync.notation import entry_text
from hammer2_models.upstream.sync.repairs import Repairs
from hammer2_models.upstream.sync.runs import Case, Outcome, Tree
from hammer2_oracle.records.kinds import Difference, RecordKind, Undecided, from_the_root
from hammer2_oracle.sync.records import SyncRecord, decode, row_of
from hammer2_oracle.terminal.restrictions import Gap, Restriction, unless_accepted

OVERRUN: Final = 100_000
"""The reference is stopped when its log is this much longer than the record's, which bounds time and memory."""
MAX_UNLOGGED: Final = 500_000
"""The same bound for a record without a log."""
CONTEXT: Final = 4
"""The number of log entries to show before a difference."""


def judge(
    records: Sequence[SyncRecord], _decision: object, repairs: Repairs
) -> Iterator[tuple[int, list[Difference] | Undecided]]:
    """Yield the index and the verdict of each record that does not agree."""
    for index, record in enumerate(records):
        case = record.case()
        verdict = _compare(record, case, repairs)
        # A real create can fail before or after it links the chain. A record that does not say which may show either.
        may_be_halfway = case.refuse and record.halfway is msgspec.UNSET
        if verdict and (not may_be_halfway or _compare(record, case._replace(halfway=True), repairs)):
            yield index, verdict


def _compare(record: SyncRecord, case: Case, repairs: Repairs) -> list[Difference] | Undecided:
    """Run a case, and compare the outputs that the record has."""
    got = record.outcome()
    most = MAX_UNLOGGED if record.log is msgspec.UNSET else len(got.log) + OVERRUN
    expected = synchronize(case, repairs, _bounded_host(most))
    if expected == got:
        return []
    fields = {field for field in Outcome._fields if getattr(record, field) is not msgspec.UNSET}
    if len(expected.log) > most:
        if "log" not in fields:
            return Undecided(None, f"the reference takes more than {most:,} steps")
        fields = {"log"}
    return [difference for difference in differences(expected, got) if difference.field in fields]


def _restrictions(record: SyncRecord, accepted: Collection[str]) -> Iterator[Restriction]:
    for field, gap in (("log", Gap.NO_LOG), ("tree", Gap.NO_TREE)):
        if getattr(record, field) is msgspec.UNSET:
            yield unless_accepted(f"the {field} is not compared where a sync record has none", gap, accepted)


def _bounded_host(most: int) -> type[Host]:
    class Bounded(Host):
        def collect(self) -> tuple[int, Chain | None]:
            if len(self.log) > most:
                raise Halt("limit")
            return super().collect()

    return Bounded


def differences(expected: Outcome, got: Outcome) -> Iterator[Difference]:
    """Yield the first differing log entry, the end, and the first differing chain."""
    for step, (a, b) in enumerate(zip_longest(expected.log, got.log)):
        if a != b:
            yield Difference("log", a, b, step)
            break
    if expected.end != got.end:
        yield Difference("end", expected.end, got.end)
    if expected.tree != got.tree:
        yield Difference("tree", *_first_difference(expected.tree, got.tree))


def _first_difference(expected: Tree, got: Tree) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the path of a differing chain, with that chain of each tree, without its children."""
    for pair in zip_longest(expected.walk(), got.walk()):
        found = [entry and (entry[0], entry[1]._replace(children=())) for entry in pair]
        if found[0] != found[1]:
            path = min(difference[0] for difference in found if difference)
            a, b = (
                {"path": path, "chain": row_of(difference[1]) if difference and difference[0] == path else None}
                for difference in found
            )
            return a, b
    raise ValueError("the trees are equal")


def draw(record: SyncRecord, found: list[Difference]) -> list[str]:
    """Write each difference, and the log entries that lead to the first."""
    lines = []
    for field, expected, got, step in found:
        if step is not None:
            log = record.outcome().log
            lines += [f"log[{i}]: {entry_text(log[i])}" for i in range(max(0, step - CONTEXT), step)]
            a, b = (f"'{entry_text(entry)}'" if entry else "the end of the log" for entry in (expected, got))
            lines.append(f"log[{step}]: expected {a}, got {b}")
        elif field == "tree":
            lines.append(tree_difference_text(expected, got))
        else:
            lines.append(f"{field}: expected {expected}, got {got}")
    return lines


def tree_difference_text(expected: dict[str, Any], got: dict[str, Any]) -> str:
    """Write two versions of the chain at one path."""
    a, b = (msgspec.json.encode(entry["chain"]).decode() if entry["chain"] else "no chain" for entry in (expected, got))
    return f"tree at /{'/'.join(map(str, expected['path']))}: expected {a}, got {b}"


KIND: Final = RecordKind(
    name="sync record",
    decode=decode,
    path_name=from_the_root,
    judge=judge,
    draw=draw,
    identify=lambda record: None if record.id is msgspec.UNSET else str(record.id),
    decision=SYNC.name,
    has_answer=lambda record: record.passes != 0,
    restrictions=_restrictions,
)
