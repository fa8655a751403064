"""Find the initial value under which a rejected history is linearizable.

A correct history is rejected if the check assumes the wrong initial value. The candidates are the values that the
earliest reads and compare-and-sets (cas) of the failing key have seen, also without the suffixes that appends may have
added. As in Jepsen, ``f`` is the kind of an operation. Its ``deadline`` is the event before which it takes effect.
"""

from collections.abc import Iterator, Sequence
from copy import copy
from itertools import islice
from typing import Final

from hammer2_oracle.history.checker import EXPLANATION_SECONDS, Verdict, check_history
from hammer2_oracle.history.model import NEVER, History, Operation, Value, as_text

CANDIDATES: Final = 8


def fitting_initial(history: History, verdict: Verdict, seconds: float = EXPLANATION_SECONDS) -> list[Value]:
    """Return a list of one initial value that makes the whole history linearizable, or an empty list."""
    if verdict.linearizable is not False or verdict.key is None:
        return []
    values = dict.fromkeys(_observed_early(history.by_key()[verdict.key]))
    candidates = list(islice((value for value in values if value != history.initial), CANDIDATES))
    for value in candidates:
        other = copy(history)
        other.initial = value
        if check_history(other, seconds=seconds / len(candidates), explain=False).linearizable:
            return [value]
    return []


def _observed_early(operations: Sequence[Operation]) -> Iterator[Value]:
    """Yield the values that operations name before the initial one is certainly overwritten."""
    overwritten = min(
        (candidate.deadline for candidate in operations if candidate.mutates and candidate.f != "append"), default=NEVER
    )
    early = [candidate for candidate in operations if candidate.start < overwritten]
    appended = [
        as_text(early_operation.value)
        for early_operation in early
        if early_operation.f == "append" and early_operation.value
    ]
    observers = [
        early_operation
        for early_operation in early
        if early_operation.f in {"read", "cas"} and early_operation.outcome != "mismatch"
    ]
    for operation in sorted(observers, key=lambda candidate: candidate.deadline)[: 8 * CANDIDATES]:
        yield (value := operation.value if operation.f == "read" else operation.expected)
        unused = list(appended)
        while isinstance(value, str) and (suffix := next(filter(value.endswith, unused), None)):
            unused.remove(suffix)
            yield (value := value.removesuffix(suffix))
