"""Small values for the store's thresholds, so that short programs take the paths that large stores take.

With the real limits on queues, caches and batches, a run with a few small files would seldom fill any of them. Each run
draws a subset of these constants, and patches them while its threads run. ``from x import NAME`` copies a constant, so
it is also patched in each module that has imported it.
"""

import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import cache
from importlib import import_module
from random import Random
from types import ModuleType
from typing import Final

QUEUE_BYTES: Final = "storage.device.queued.QUEUE_BYTES"
MAX_VIEWS: Final = "store.network.views.MAX_VIEWS"
SMALL_VALUES: Final[Mapping[str, tuple[float, ...]]] = {
    "storage.files.file_data.RUN_BLOCKS": (1, 2),
    "storage.tree.volume.WRITE_BEHIND_BYTES": (0, 1 << 16),
    "replication.resynchronization.resync.CHECKPOINT_EVERY": (1, 2, 3),
    "replication.disks.tree_diff.MAX_AT_ONCE": (2, 3),
    QUEUE_BYTES: (1 << 12, 1 << 15, 1 << 17),
    "storage.device.queued.CACHE_BYTES": (1 << 12, 1 << 17),
    "storage.device.queued.BATCH_BYTES": (1 << 12, 1 << 15),
    "storage.device.cache._MISSES_BEFORE_READ_AHEAD": (2,),
    "storage.device.frozen._MEMORY_BYTES": (1,),
    MAX_VIEWS: (3,),
    "core.timing.VIEW_SECONDS": (8.0,),
    "core.timing.LEASE_SECONDS": (1.0,),
    "store.api.client.fair_lock.GROUP_FILES": (2, 3),
    "store.api.calls.download.SMALL_FILE_BYTES": (0, 1 << 10),
    "store.api.content.PIECE_BYTES": (5000, (1 << 16) + 1),
    "store.api.client.pacing.STEPS_PER_WRITE": (5, 30),
    "store.api.client.pacing.STEPS_PER_BLOCK": (0,),
    "core.timing.COPY_SLICE_SECONDS": (0.002, 0.02),
}
"""The values to draw from, by the constant's dotted name in ``hammer2_cluster``."""
_SAVED_PACKAGES: Final = {"storage": "store", "replication": "store.replication"}
"""How saved failures name these packages. They hold a digest of the names, which must survive a module's move."""
_SHARE: Final = 0.35
"""The probability that a threshold is small in a run."""


def draw_thresholds(rng: Random) -> dict[str, float]:
    """Return small values for some of the thresholds."""
    return {place: rng.choice(values) for place, values in SMALL_VALUES.items() if rng.random() < _SHARE}


def as_saved(thresholds: Mapping[str, float]) -> list[tuple[str, float]]:
    """Return the thresholds in the form that the digest of a saved failure covers."""
    places = ((place.split(".", 1), value) for place, value in thresholds.items())
    return sorted((f"{_SAVED_PACKAGES.get(package, package)}.{rest}", value) for (package, rest), value in places)


@cache
def _homes(place: str) -> list[ModuleType]:
    """Return the module that defines a constant, and those that import it. Raises AttributeError if it has moved."""
    path, _, name = place.rpartition(".")
    value = getattr(import_module(f"hammer2_cluster.{path}"), name)
    ours = {module for path, module in sys.modules.items() if path.startswith("hammer2_cluster.")}
    return [module for module in ours if vars(module).get(name) is value]


@contextmanager
def applied(thresholds: Mapping[str, float]) -> Iterator[None]:
    """Give the store these thresholds for the duration of a ``with`` block."""
    with ExitStack() as stack:
        for place, value in thresholds.items():
            name = place.rpartition(".")[2]
            for module in _homes(place):
                stack.callback(setattr, module, name, getattr(module, name))
                setattr(module, name, value)
        yield
