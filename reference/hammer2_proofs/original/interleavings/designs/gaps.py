"""What a search must have tried before it may pass, unless the user accepts the gap by its name.

This is the rule of docs/reference/restrictions.md for ``check_implementation``, which raises where a command exits
with 3.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from enum import StrEnum
from typing import Final

from hammer2_proofs.original.interleavings.faults import Kind


class UndecidedError(Exception):
    """No invariant was violated, but the search had a gap that the argument ``accept`` does not name."""


class Gap(StrEnum):
    """Something that no run has tried. The values are those of ``accept``."""

    NO_PARTITION = "no-partition"
    NO_MESSAGE_FAULT = "no-message-fault"
    NO_CRASH_IN_CALL = "no-crash-in-call"
    NO_UNKNOWN_OUTCOME = "no-unknown-outcome"
    UNTRIED_SIZE = "untried-size"


EXPLANATIONS: Final = {
    Gap.NO_PARTITION: "no partition hit a message; add use_faults, and ask faults.delays about messages between nodes",
    Gap.NO_MESSAGE_FAULT: "no message was lost, delayed or repeated; add use_faults, and ask faults.delays",
    Gap.NO_CRASH_IN_CALL: "no node crashed inside a call; add use_faults, and ask faults.crashes at each disk write",
    Gap.NO_UNKNOWN_OUTCOME: "no commit had an unknown outcome; let one reach a minority, and raise UnknownOutcomeError",
    Gap.UNTRIED_SIZE: "the time limit left no run for some number of masters; lower runs, or raise seconds",
}


def check_names(accept: Collection[str]) -> None:
    """Raise TypeError or ValueError unless this is a list of the names of gaps."""
    if type(accept) not in (list, tuple, set, frozenset):
        raise TypeError(f"accept must be a list of names, such as ['{Gap.NO_PARTITION}'], not {accept!r}")
    for name in accept:
        if name not in [*Gap]:
            raise ValueError(f"accept must hold only the names {', '.join(Gap)}, not {name!r}")


def gaps_of(injected: Mapping[str, int], unknown_commits: int, untried_sizes: Collection[int]) -> Iterator[Gap]:
    """Yield the gaps of a search. ``injected`` has the hits of each kind of fault."""
    if not injected.get(Kind.PARTITION):
        yield Gap.NO_PARTITION
    if not any(injected.get(kind) for kind in (Kind.LOSS, Kind.DELAY, Kind.REPEAT)):
        yield Gap.NO_MESSAGE_FAULT
    if not injected.get(Kind.CRASH):
        yield Gap.NO_CRASH_IN_CALL
    if not unknown_commits:
        yield Gap.NO_UNKNOWN_OUTCOME
    if untried_sizes:
        yield Gap.UNTRIED_SIZE


def require_accepted(gaps: Sequence[Gap], accept: Collection[str]) -> None:
    """Raise UndecidedError unless each gap is accepted."""
    __tracebackhide__ = True  # for pytest
    if lines := [f"  {gap}: {EXPLANATIONS[gap]}" for gap in gaps if gap not in accept]:
        remedy = f"To accept that, pass accept={[gap.value for gap in gaps]}"
        raise UndecidedError("\n".join(["no run failed, but the search has gaps:", *lines, remedy]))
