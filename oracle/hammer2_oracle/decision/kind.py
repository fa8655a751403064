"""Check resolve vectors in compiled batches, and confirm each difference with CPython.

A *vector* is a recorded input of ``resolve`` with its answer, and ``KIND`` tells the command ``check`` how to handle
one. In a large batch, the reference compiled by numba picks the *suspects*: the vectors that seem to differ. If CPython
then disagrees with the compiled code, the fault is ours, and ``Contradiction`` is raised instead of blaming the port.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import msgspec

from hammer2_cluster.decisions import Decision
from hammer2_oracle.decision.record import OUTCOMES, Vector, path_name
from hammer2_oracle.records.kinds import Contradiction, Difference, RecordKind
from hammer2_proofs.support.optional import missing
from hammer2_spec.original.decision.configuration import Verdict
from hammer2_spec.original.decision.notation import draw as draw_slots
from hammer2_spec.original.decision.notation import format_flags, format_focus, format_nmasters
from hammer2_spec.original.semantics import Semantics

FEW: Final = 500
"""Up to this many vectors, CPython finishes before numba would have loaded."""

NO_OUTCOME: Final = -1
"""The code for an outcome that resolve never produces."""


def answer_of(verdict: Verdict) -> tuple[str, int | None, int, int]:
    """Convert a verdict to the fields of a vector."""
    return verdict.outcome.text, *verdict[1:]


def judge(
    vectors: Sequence[Vector], decision: Decision, semantics: Semantics
) -> Iterator[tuple[int, list[Difference]]]:
    """Yield the differences between vectors and the reference."""
    suspects: Mapping[int, Verdict | None]
    if len(vectors) > FEW and not missing("numba", "llvmlite"):
        suspects = compiled_suspects(vectors, decision, semantics)
    else:
        suspects = dict.fromkeys(range(len(vectors)))
    for i, compiled in suspects.items():
        configuration = vectors[i].configuration
        verdict = decision.implementation(*configuration, semantics)
        if compiled not in (None, verdict):
            raise Contradiction(f"CPython decides {verdict}, machine code {compiled}, for {configuration}")
        answers = zip(Verdict._fields, answer_of(verdict), vectors[i].answer, strict=True)
        differences = [Difference(field, expected, got) for field, expected, got in answers if expected != got]
        if compiled and not differences:
            raise Contradiction(f"machine code and CPython decide {verdict}, yet only one differs from {vectors[i]}")
        yield i, differences


def compiled_suspects(vectors: Sequence[Vector], decision: Decision, semantics: Semantics) -> dict[int, Verdict]:
    """Return the compiled verdict for each vector that differs from it."""
    import numpy as np

    from hammer2_proofs.original.decision import kernel

    answers = kernel.decide_all([vector.configuration for vector in vectors], semantics, decision.implementation)
    recorded = np.array(
        [(OUTCOMES.get(v.o, NO_OUTCOME), kernel.focus_number(v.answer[1]), v.e, v.g) for v in vectors],
        dtype=kernel.ANSWER,
    )
    return {int(i): kernel.verdict_of(answers[i]) for i in np.flatnonzero(answers != recorded)}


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
