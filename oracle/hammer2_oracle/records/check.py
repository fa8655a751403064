"""Check files of records against the reference, and count the results.

This is the main loop of the command ``check``. A *record* is a JSON object with an input and the answer that some
implementation gave. Its ``RecordKind`` knows how to compare it. Records are handled in batches of one kind, so a large
file need not fit into memory. A malformed record is noted, and the check continues.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple, Protocol, cast

from hammer2_cluster.decisions import SYNC, VOTES, Decision, Vote
from hammer2_models.upstream.sync import repairs as of_sync
from hammer2_models.upstream.vote import repairs as of_vote
from hammer2_oracle.records.kinds import Difference, RecordKind, Undecided, read_records
from hammer2_oracle.records.reading import Lines, Unreadable
from hammer2_oracle.terminal.restrictions import Gap, Restriction, left_out, restricted
from hammer2_proofs.common.garbage import rare_garbage_collection
from hammer2_proofs.support.status import ExitStatus, worst
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import REPAIRED, SEED, Semantics

type Repairs = of_vote.Repairs | of_sync.Repairs

BATCH_BYTES: Final = 2**20
"""The size of the records in one batch."""
UNREADABLE_KEPT: Final = 20
"""The number of unreadable places to describe for each file. All are counted."""


class Row(NamedTuple):
    """A record and its location."""

    file: str
    line: int
    text: bytes
    kind: RecordKind
    record: Any


class Divergence(NamedTuple):
    """A record that differs from the reference."""

    row: Row
    differences: list[Difference]

    def entries(self) -> Iterator[dict[str, Any]]:
        """Yield a JSON object for each differing field."""
        for difference in self.differences:
            yield {
                "file": self.row.file,
                "line": self.row.line,
                "id": self.row.kind.identify(self.row.record),
                "step": difference.step,
                "field": difference.field,
                "expected": difference.expected,
                "got": difference.got,
            }


@dataclass
class Tally:
    """The results so far."""

    records: int = 0
    agreed: int = 0
    diverged: int = 0
    divergences: list[Divergence] = field(default_factory=list)
    """The first divergences."""
    undecided: list[tuple[Row, Undecided]] = field(default_factory=list)
    unreadable: list[Unreadable] = field(default_factory=list)
    """The first unreadable places of each file."""
    unreadable_places: Counter[str] = field(default_factory=Counter)
    """The number of unreadable places in each file."""
    interrupted: bool = False
    decisions: dict[str, Semantics | Repairs] = field(default_factory=dict)
    """The functions that the records belong to, with the repairs that they were compared under."""
    options: tuple[str, ...] = ()
    """Further options that a command needs to repeat this check."""
    restrictions: list[Restriction] = field(default_factory=list)
    defects: list[str] = field(default_factory=list)
    """The known defects that show in the records that agree."""

    @property
    def skipped(self) -> int:
        """The number of records that are undecided or were interrupted."""
        return self.records - self.agreed - self.diverged

    @property
    def status(self) -> ExitStatus:
        """The exit status."""
        return worst(
            restricted(ExitStatus.AGREE, self.restrictions),
            ExitStatus.BAD_INPUT if self.unreadable else ExitStatus.AGREE,
            ExitStatus.DIFFER if self.diverged else ExitStatus.AGREE,
            ExitStatus.UNDECIDED if self.interrupted or self.undecided else ExitStatus.AGREE,
        )

    def expect(self, records: int | None, files: Sequence[str], others: int = 0) -> None:
        """Note a wrong number of records, if one is required. ``others`` were counted elsewhere."""
        if records is not None and not self.interrupted and (count := self.records + others) != records:
            self.note(Unreadable(" ".join(files), None, None, f"{counted(count, 'record')}, expected {records:,}"))

    def note(self, unreadable: Unreadable) -> None:
        """Count an unreadable place, and keep it if it is among the first of its file."""
        self.unreadable_places[unreadable.file] += 1
        if self.unreadable_places[unreadable.file] <= UNREADABLE_KEPT:
            self.unreadable.append(unreadable)


class Watcher(Protocol):
    """A receiver of progress."""

    def advance(self, bytes_read: int, records: int) -> None:
        """Report the bytes and records checked since the last call."""


def check(
    files: Sequence[str],
    decision: Decision | Vote,
    semantics: Semantics | Repairs,
    max_divergences: int,
    watcher: Watcher,
    divert: Callable[[Lines], bool] | None = None,
    *,
    only: RecordKind | None = None,
    accept: Sequence[str] = (),
) -> Tally:
    """Check every record of some files. After Ctrl-C, return the results so far.

    Args:
        files: the file names; ``-`` is standard input.
        decision: the reference function.
        semantics: its repairs.
        max_divergences: the number of differing fields to keep, or 0 for all. All records are counted.
        watcher: receives progress after each batch.
        divert: is offered each open file, and returns whether it consumed it.
        only: the kind of all records. By default it is recognised from their keys.
        accept: the values of ``--accept``.
    """
    tally = Tally()
    kept = 0
    records = Counter[str]()
    unanswered = Counter[str]()
    try:
        with rare_garbage_collection():
            for batch, bytes_read in _batches(files, tally, divert, only):
                try:
                    applied = _semantics_for(batch[0].kind, decision, semantics)
                except ValueError as error:
                    for row in batch:
                        tally.note(Unreadable(row.file, row.line, None, str(error)))
                    continue
                tally.decisions[batch[0].kind.decision] = applied
                tally.records += len(batch)
                judged = 0
                agreeing = dict(enumerate(batch))
                for i, differences in batch[0].kind.judge([row.record for row in batch], decision, applied):
                    # A kind need not yield the records that agree, so the skipped indices count as agreed.
                    tally.agreed += i - judged
                    judged = i + 1
                    if not differences:
                        tally.agreed += 1
                        continue
                    del agreeing[i]
                    if isinstance(differences, Undecided):
                        tally.undecided.append((batch[i], differences))
                        continue
                    tally.diverged += 1
                    if kept < max_divergences or not max_divergences:
                        kept += len(differences)
                        tally.divergences.append(Divergence(batch[i], differences))
                tally.agreed += len(batch) - judged
                records[batch[0].file] += len(batch)
                unanswered[batch[0].file] += _count_unanswered(batch)
                restrictions = _restrictions_of(batch[0].kind, agreeing.values(), accept)
                tally.restrictions = list(dict.fromkeys([*tally.restrictions, *restrictions]))
                tally.defects += _defects_in(batch[0].kind, agreeing.values(), applied)
                watcher.advance(bytes_read, len(batch))
    except KeyboardInterrupt:
        tally.interrupted = True
    for file, count in unanswered.items():
        what = f"records of {file} hold no answer to check"
        tally.restrictions += left_out(count, records[file], what, Gap.UNANSWERED, accept)
    return tally


def _count_unanswered(batch: Sequence[Row]) -> int:
    has_answer = batch[0].kind.has_answer
    return sum(not has_answer(row.record) for row in batch) if has_answer else 0


def _restrictions_of(kind: RecordKind, agreeing: Iterable[Row], accept: Sequence[str]) -> Iterator[Restriction]:
    if kind.restrictions:
        for row in agreeing:
            yield from kind.restrictions(row.record, accept)


def _defects_in(kind: RecordKind, agreeing: Iterable[Row], semantics: Semantics | Repairs) -> Iterator[str]:
    if kind.defect:
        yield from filter(None, (kind.defect(row.record, semantics) for row in agreeing))


def _semantics_for(kind: RecordKind, decision: Decision | Vote, semantics: Semantics | Repairs) -> Semantics | Repairs:
    """Return the semantics that apply to a kind of record. Raise ValueError if the options exclude that kind."""
    if isinstance(decision, Vote) and kind.decision != decision.name:
        raise ValueError(f"is a record of {kind.decision}, not of {decision.name}; leave out --decision")
    if kind.decision not in (*VOTES, SYNC.name) or not isinstance(semantics, Semantics):
        return semantics
    if semantics not in (SEED, REPAIRED):
        raise ValueError(f"is a {kind.name}, which has other repairs; select them with --decision {kind.decision}")
    repairs = of_sync if kind.decision == SYNC.name else of_vote
    return cast("Repairs", repairs.UPSTREAM if semantics == SEED else repairs.REPAIRED)


def _batches(
    files: Sequence[str], tally: Tally, divert: Callable[[Lines], bool] | None, only: RecordKind | None
) -> Iterator[tuple[list[Row], int]]:
    """Yield batches of records of one kind, each with the number of bytes read since the previous batch."""
    for file in files:
        batch: list[Row] = []
        size = 0
        reported = 0
        lines = None
        try:
            with Lines(file) as lines:
                if divert and divert(lines):
                    continue
                for item in read_records(lines, only):
                    if isinstance(item, Unreadable):
                        tally.note(item)
                        continue
                    row = Row(lines.file, *item)
                    if batch and (size >= BATCH_BYTES or row.kind is not batch[0].kind):
                        yield batch, lines.bytes_read - reported
                        batch = []
                        size = 0
                        reported = lines.bytes_read
                    batch.append(row)
                    size += len(row.text)
        except Unreadable as unreadable:
            tally.note(unreadable)
        except KeyboardInterrupt:  # still check the records already read
            tally.interrupted = True
        if batch and lines:
            yield batch, lines.bytes_read - reported
        if tally.interrupted:
            return
