"""The statements of docs/reference/reference-cluster.md, and of the docstrings that it refers to."""

from collections.abc import Iterator

from hammer2_proofs.original.interleavings.cluster.interface.outcomes import Outcome
from hammer2_proofs.original.interleavings.cluster.interface.statements import (
    calls,
    edits,
    empty,
    locks,
    nodes,
    read_only,
    soft,
    trees,
)


def documented_outcomes(*, deep: bool) -> Iterator[Outcome]:
    """Yield the runs of all statements."""
    for topic in (locks, read_only, soft, nodes, calls, edits, trees, empty):
        yield from topic.statement.outcomes(deep=deep)
