"""Find the initial value under which a rejected history is linearizable."""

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
    candidates = list(islice((it for it in values if it != history.initial), CANDIDATES))
    for value in candidates:
        other = copy(history)
        other.initial = value
        if check_history(other, seconds=seconds / len(candidates), explain=False).linearizable:
            return [value]
    return []


def _observed_early(operations: Sequence[Operation]) -> Iterator[Value]:
    """Yield the values that operations name before the initial one is certainly overwritten."""
    overwritten = min((it.deadline for it in operations if it.mutates and it.f != "append"), default=NEVER)
    early = [it for it in operations if it.start < overwritten]
    appended = [as_text(it.value) for it in early if it.f == "append" and it.value]
    observers = [it for it in early if it.f in {"read", "cas"} and it.outcome != "mismatch"]
    for it in sorted(observers, key=lambda it: it.deadline)[: 8 * CANDIDATES]:
        yield (value := it.value if it.f == "read" else it.expected)
        unused = list(appended)
        while isinstance(value, str) and (suffix := next(filter(value.endswith, unused), None)):
            unused.remove(suffix)
            yield (value := value.removesuffix(suffix))
