"""Take every short sequence of steps on the reference cluster, breadth first.

A running cluster consists of coroutines, which can be neither copied nor compared. So each sequence runs on a new
cluster, and none is merged with another.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from hammer2_cluster.reference.arguments import check_number
from hammer2_proofs.original.interleavings.bounds import MAX_STEPS, Bounds
from hammer2_proofs.original.interleavings.cluster.machine import InterleavingMachine
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.subject import Step
from hammer2_proofs.support.progress import progress_display

MAX_SEQUENCES: Final = 10_000
"""A search without a depth stops before the first length that has more sequences."""


class SearchResult(NamedTuple):
    """The end of a search. Printing it gives the counts, or the failure with its program."""

    depth: int
    """The length up to which all sequences are covered, or the length of the failing one."""
    states: int
    """The states that were checked: one for each sequence, including the empty one."""
    steps: int
    """The number of sequences that are not empty."""
    is_fixed_point: bool = False
    """Always false, because no states are compared."""
    error: str = ""
    """The violated invariant or contract, or the crash. Empty if there is none."""
    program: str = ""
    """Python source that repeats the error."""

    def __str__(self) -> str:
        if self.error:
            return f"{self.error} after {self.depth} steps:\n{self.program}"
        return f"every sequence to depth {self.depth}, {self.states:,} runs"


def search(
    bounds: Bounds | None = None,
    semantics: str = "repaired",
    *,
    depth: int | None = None,
    prepared: Sequence[Step] = (),
    recovers: bool = False,
) -> SearchResult:
    """Check the invariants of ``InterleavingMachine`` after every sequence of its rules.

    Args:
        bounds: by default three masters, two clients, one write and one fault.
        semantics: the repairs of the operations, as for ``ReferenceCluster``.
        depth: the longest sequence. None stops before the first length that has over 10,000 sequences.
        prepared: the ``steps`` of a machine, which precede each sequence. They count against the bounds.
        recovers: whether to check after each sequence that the cluster heals.

    Raises:
        TypeError: an argument has the wrong type.
        ValueError: an argument is out of range.
    """
    check_number("depth", depth or 0, 0, MAX_STEPS)
    ended = take_sequences(Bounds() if bounds is None else bounds, semantics, depth, prepared, recovers=recovers)
    result = SearchResult(ended.depth, ended.runs, ended.runs - 1)
    if failure := ended.failure:
        return result._replace(error=f"{type(failure.error).__name__}: {failure.error}", program=failure.program)
    return result


class Ended(NamedTuple):
    """The length that a search has reached, the number of its runs, and the failure that has ended it."""

    depth: int
    runs: int
    failure: Failure | None = None


def take_sequences(
    bounds: Bounds,
    semantics: str,
    depth: int | None,
    prepared: Sequence[Step],
    *,
    recovers: bool,
) -> Ended:
    """Do the work of ``search``."""
    sequences: list[tuple[Step, ...]] = [()]
    runs = 0
    while True:
        length = len(sequences[0])
        longer: list[tuple[Step, ...]] = []
        with progress_display(f"sequences of length {length}", len(sequences)) as update:
            for sequence in sequences:
                machine = InterleavingMachine(semantics)
                machine.start(bounds)
                result = machine.replay(sequence, prepared=prepared, recovers=recovers)
                runs += 1
                if isinstance(result, Failure):
                    return Ended(length, runs, result)
                longer += [(*sequence, step) for step in result]
                update(1)
        if length == depth or (depth is None and len(longer) > MAX_SEQUENCES):
            return Ended(length, runs)
        sequences = longer
