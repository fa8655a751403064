"""Greedy shrinking of a failing case: take the first simpler candidate that still fails, and repeat.

The result is the given case, or one for which ``fails`` was true. It is a local minimum: all its candidates were tried,
and none fails. The search ends if every candidate is simpler than its case in some well-founded order. A candidate that
equals its case is skipped.
"""

from collections.abc import Callable, Iterable, Iterator
from itertools import islice


def shrink[Case](
    case: Case,
    candidates: Callable[[Case], Iterable[Case]],
    fails: Callable[[Case], bool],
    *,
    is_large: Callable[[Case], bool] = lambda _: False,
) -> Case:
    """Simplify a case step by step, until every further step would make it pass.

    Args:
        case: a failing case. It is not tested again.
        candidates: yields the cases that are one step simpler, best first. It is read only up to the first that fails.
        fails: tests a candidate.
        is_large: whether retrying the earlier candidates after every step would take too long. From such a case the
            search resumes at the position of the step, and returns to the earlier candidates at the end.
    """
    skipped = 0
    while True:
        for position, candidate in islice(enumerate(candidates(case)), skipped, None):
            if candidate != case and fails(candidate):
                skipped = position if is_large(case) else 0
                case = candidate
                break
        else:
            if not skipped:
                return case
            skipped = 0


def without_blocks[Item](items: tuple[Item, ...]) -> Iterator[tuple[Item, ...]]:
    """Yield a sequence without each block of neighbours, long blocks first. Pairs may begin anywhere."""
    for power in reversed(range(len(items).bit_length())):
        length = 2**power
        for start in range(0, len(items), length):
            yield items[:start] + items[start + length :]
    for start in range(1, len(items) - 1, 2):
        yield items[:start] + items[start + 2 :]


def smaller_numbers(number: int) -> list[int]:
    """Return a few numbers below a natural number, smallest first."""
    return sorted(other for other in {0, 1, 2, 3, number // 2} if other < number)
