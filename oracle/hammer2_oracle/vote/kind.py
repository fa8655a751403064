"""Compare recorded calls of check and runs of collect with the reference.

The functions are upstream's ``cluster_check`` and ``xop_collect``. ``CHECK`` and ``COLLECT`` tell the command ``check``
how to decode, compare and draw their records. Of a run, only the first answer that differs is reported.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

import msgspec

from hammer2_models.upstream.vote.notation import code_name
from hammer2_models.upstream.vote.repairs import UPSTREAM, Repairs
from hammer2_oracle.records.kinds import Difference, RecordKind, from_the_root
from hammer2_oracle.vote.explanation import command_line, differences, draw, draw_differences
from hammer2_oracle.vote.records import CheckRecord, CollectedRow, CollectRecord, DoneRow, EndRow, FeedRow, SlotRow
from hammer2_oracle.vote.restrictions import BY_LABEL
from hammer2_proofs.upstream.vote.evaluation import answer

CONTEXT: Final = 12
"""The most events to show before a difference."""


def judge(
    records: Sequence[CheckRecord | CollectRecord], _decision: object, repairs: Repairs
) -> Iterator[tuple[int, list[Difference]]]:
    """Yield the index and the differing fields of each record that diverges."""
    for i, record in enumerate(records):
        case = record.case()
        expected = answer(case, repairs)
        got = record.answers()
        found = [] if expected == got else differences(case, expected, got)
        if isinstance(record, CheckRecord) and record.r != (name := code_name(expected[0].code)):
            found.append(Difference("code_name", name, record.r))
        if found:
            yield i, found


def _drawn(record: CheckRecord | CollectRecord, found: Sequence[Difference]) -> list[str]:
    """Write the differences, after the numbered events that lead to them."""
    case = record.case()
    events = []
    if (step := found[0].step) is not None:
        heading, *events = draw(case, record.answers(), UPSTREAM, whose="the record")
        events = [heading, *events[: step + 1][-CONTEXT:]]
    return [*events, *draw_differences(found), f"$ {command_line(case, UPSTREAM)}"]


def _decoder(record: type, rows: str, row: object) -> Callable[[bytes], object]:
    """Make a decoder that also locates a row that is too long, for which msgspec gives no path."""
    decoder: msgspec.json.Decoder[object] = msgspec.json.Decoder(record)

    def decode(line: bytes) -> object:
        try:
            return decoder.decode(line)
        except msgspec.ValidationError as error:
            found = msgspec.json.decode(line).get(rows) if "at most length" in str(error) else None
            for i, element in enumerate(found if isinstance(found, list) else ()):
                try:
                    msgspec.convert(element, row)
                except msgspec.ValidationError:
                    raise msgspec.ValidationError(f"{str(error).partition(' - at ')[0]} - at `$.{rows}[{i}]`") from None
            raise

    return decode


CHECK: Final = RecordKind(
    name="check record",
    decode=_decoder(CheckRecord, "s", SlotRow),
    path_name=from_the_root,
    judge=judge,
    draw=_drawn,
    identify=lambda record: None if record.id is msgspec.UNSET else str(record.id),
    decision="check",
    restrictions=lambda record, _: BY_LABEL.get(record.k, ()),
)
COLLECT: Final = CHECK._replace(
    name="collect record",
    decode=_decoder(CollectRecord, "ev", FeedRow | EndRow | DoneRow | CollectedRow),
    decision="collect",
    has_answer=lambda record: any(isinstance(row, CollectedRow) for row in record.ev),
)
