"""Breadth-first search, for the checkers whose states are Python objects.

The search yields one state for each key that it reaches, in the order of their distance from a start. That state is the
first one found with the key, so if it carries the steps that led to it, they are a shortest run.

Later states with the same key are dropped. The search therefore reaches every reachable key, provided that states with
equal keys have successors with equal keys. Each caller says why its key is such a one.
"""

from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator


def breadth_first[State](
    starts: Iterable[State], successors: Callable[[State], Iterable[State]], key: Callable[[State], Hashable]
) -> Iterator[State]:
    """Yield each state as soon as it is found, beginning with the starts. Nothing is computed ahead of the caller."""
    seen: set[Hashable] = set()
    waiting: deque[State] = deque()
    arrivals = starts
    while True:
        for state in arrivals:
            known = len(seen)
            seen.add(key(state))  # testing with `in` first would hash a large key twice
            if len(seen) > known:
                waiting.append(state)
                yield state
        if not waiting:
            return
        arrivals = successors(waiting.popleft())
