"""The search yields one state for each reachable key, by a shortest run."""

from collections.abc import Iterator
from itertools import islice

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hammer2_proofs.common.breadth_first import breadth_first

NODES = st.integers(0, 7)
Path = tuple[int, ...]


def distances(starts: list[int], edges: list[tuple[int, int]]) -> dict[int, int]:
    """Relax every edge as often as there are edges, which needs no queue."""
    found = dict.fromkeys(starts, 0)
    for source, target in edges * len(edges):
        if source in found:
            found[target] = min(found[source] + 1, found.get(target, len(edges)))
    return found


@pytest.mark.slow
@given(st.lists(NODES, max_size=3), st.lists(st.tuples(NODES, NODES), max_size=20))
def test_each_reachable_key_comes_once_by_a_shortest_run_and_nearest_first(
    starts: list[int], edges: list[tuple[int, int]]
) -> None:
    def successors(path: Path) -> list[Path]:
        return [(*path, target) for source, target in edges if source == path[-1]]

    paths = list(breadth_first([(start,) for start in starts], successors, key=lambda path: path[-1]))
    assert sorted((path[-1], len(path) - 1) for path in paths) == sorted(distances(starts, edges).items())
    assert paths == sorted(paths, key=len)


def test_the_first_state_with_a_key_is_kept() -> None:
    graph = {"a": ["b", "B", "A"], "b": ["c"], "c": []}
    assert list(breadth_first(["a"], graph.__getitem__, key=str.lower)) == ["a", "b", "c"]


def test_nothing_is_computed_ahead_of_the_caller() -> None:
    def successors(number: int) -> Iterator[int]:
        yield number + 1
        raise AssertionError("the second successor was not asked for")

    assert list(islice(breadth_first([0], successors, key=int), 2)) == [0, 1]
