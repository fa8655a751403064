"""Tell the command ``check`` how to handle a resolve *vector*: a recorded input of ``resolve`` with its answer."""

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from hammer2_cluster.decisions import Decision
from hammer2_oracle.decision.record import Vector, path_name
from hammer2_oracle.records.kinds import Difference, RecordKind
from hammer2_spec.semantics import Semantics
from hammer2_spec.vote.configuration import Verdict
from hammer2_spec.vote.notation import draw as draw_slots
from hammer2_spec.vote.notation import format_flags, format_focus, format_nmasters


def answer_of(verdict: Verdict) -> tuple[str, int | None, int, int]:
    """Convert a verdict to the fields of a vector."""
    return verdict.outcome.text, *verdict[1:]


def judge(
    vectors: Sequence[Vector], decision: Decision, semantics: Semantics
) -> Iterator[tuple[int, list[Difference]]]:
    """Yield the differences between vectors and the reference."""
    for i, vector in enumerate(vectors):
        expected = answer_of(decision.implementation(*vector.configuration, semantics))
        answers = zip(Verdict._fields, expected, vector.answer, strict=True)
        yield i, [Difference(field, right, got) for field, right, got in answers if right != got]


def draw(vector: Vector, differences: Sequence[Difference]) -> list[str]:
    """Draw the slots and the differing fields."""
    marks: dict[str, int | None] = {"focus before": vector.configuration.prior}
    focus = {difference.field: difference for difference in differences}.get("focus")
    if focus:
        marks |= {"expected focus": focus.expected, "got focus": focus.got}
    lines = draw_slots(vector.configuration.slots, marks)
    lines.append(f"{format_nmasters(vector.m)}, flags before {format_flags(vector.f)}")
    for field, expected, got, _ in differences:
        lines.append(f"{field}: expected {in_words(field, expected)}, got {in_words(field, got)}")
    return lines


def in_words(field: str, value: int | str | None) -> str:
    """Format one field of an answer."""
    if field == "flags" and isinstance(value, int):
        return format_flags(value)
    return format_focus(value) if field == "focus" and not isinstance(value, str) else str(value)


KIND: Final = RecordKind(
    name="resolve vector",
    decode=msgspec.json.Decoder(Vector).decode,
    path_name=path_name,
    judge=judge,
    draw=draw,
    identify=lambda _: None,
)
