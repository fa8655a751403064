"""The speed of the schedule explorer on the two largest scenarios of `make verify-all`, including all its checks."""

from collections.abc import Iterator

from bench import Figure
from hammer2_proofs.store.schedules.scenarios import EVERY
from hammer2_proofs.store.schedules.search import search

SCENARIOS = ("one-write", "two-writers-and-a-returning-node")


def figures() -> Iterator[Figure]:
    """Explore each scenario completely."""
    for name in SCENARIOS:
        found = search(EVERY[name])
        if found.counterexample is not None or not found.complete:
            raise RuntimeError(
                f"{name} was not explored completely. Run: python -m hammer2_proofs.store.schedules {name}"
            )
        yield Figure(f"schedules of {name}", found.seconds, "CPU-s")
        yield Figure(f"the same, for its {found.states:,} states", found.states / found.seconds, "states/CPU-s")
