"""Fixed programs in which users of one engine meet a fault in the middle of a write.

Each family tries the fault at a range of moments, so it does not depend on one schedule. Random programs seldom hit
these moments, and they draw neither the read by such a user nor the error that no queue delays.
"""

from collections.abc import Iterable
from itertools import product
from typing import Final

from hammer2_proofs.store.stateful.programs import Program
from hammer2_proofs.store.stateful.scenarios import Setup, Step

_FLUSH_CALLS: Final = 12
"""A small change takes at most so many writes and syncs on a node."""
_OPEN_A_SESSION: Final[tuple[Step, ...]] = (("begin", ("put", "bb", 0)), ("unlock", ()))
_WRITE: Final[tuple[Step, ...]] = (("begin", ("overwrite", "aa", 0)), ("unlock", ()))
_READ: Final[tuple[Step, ...]] = (("begin", ("get", "aa", 0)), ("unlock", ()))


def _family(masters: int, variants: Iterable[tuple[Step, ...]]) -> tuple[Program, ...]:
    """Return a program for each variant. Each has a schedule of its own, and ends with a read."""
    return tuple(
        Program(Setup(masters, schedule=schedule), (*_OPEN_A_SESSION, *steps, *_READ))
        for schedule, steps in enumerate(variants)
    )


def _write_error(node: int, after: int) -> Step:
    return "glitch", (node, "unqueued write", after)


RACES: Final = {
    "a write is cancelled": _family(
        2, ((("begin", ("overwrite", "aa", events)), ("unlock", (True,))) for events in range(5, 125, 5))
    ),
    "a flush fails on one node": _family(3, ((_write_error(2, after), *_WRITE) for after in range(_FLUSH_CALLS))),
    "a flush fails on all nodes": _family(
        2,
        (
            (_write_error(0, after), _write_error(1, after), *_WRITE)
            for after, _repetition in product(range(_FLUSH_CALLS), range(3))  # only some users retry a lost write
        ),
    ),
}
