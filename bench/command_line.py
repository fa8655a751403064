"""The command line's start-up time."""

import sys
from collections.abc import Iterator
from pathlib import Path

from bench import Figure, cost_of

COMMAND = Path(sys.executable).with_name("hammer2-cluster")


def figures() -> Iterator[Figure]:
    """Measure `--help` with warm caches."""
    yield Figure("hammer2-cluster --help", cost_of([COMMAND, "--help"]).seconds, "s", at_most=0.3)
