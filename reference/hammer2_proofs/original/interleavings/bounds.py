"""The shape of the cluster in one run, and the limits of its writes and faults."""

from typing import Final, NamedTuple

from hammer2_cluster.reference import Phase
from hammer2_cluster.reference.arguments import check_number, phase_named
from hammer2_proofs.original.interleavings.subject import Feature

MAX_STEPS: Final = 1000
DEFAULT_PHASES: Final = tuple(str(phase) for phase in Phase if phase is not Phase.WRITE)
EXTRAS: Final = tuple(map(str, (Feature.SIZES, Feature.ENTRIES, Feature.ROLLBACK, Feature.RESTART)))
ALL_EXTRAS: Final = (*EXTRAS, str(Feature.OPERATIONS))
"""Only the reference cluster has the 33 operations."""
CACHE: Final = "cache"
LINKS: Final = "links"
NARROWING: Final = (str(Feature.READ_ONLY), CACHE)
WITH_CUTS: Final = (LINKS, str(Feature.CUTS))
RARE_STATES: Final = (str(Feature.SNAPSHOT_DELETIONS), str(Feature.SOFT_SAVES), str(Feature.BALLAST))
KNOWN_EXTRAS: Final = (*ALL_EXTRAS, *NARROWING, *WITH_CUTS, *RARE_STATES, str(Feature.TREES), str(Feature.DISK_ERRORS))


class Bounds(NamedTuple):
    """The limits of one run or search. The numbers of locks, unlocks and resyncs have no limit."""

    masters: int = 3
    slaves: int = 0
    soft_masters: int = 0
    soft_slaves: int = 0
    clients: int = 2
    writes: int = 1
    """The most steps that change the file or the directory."""
    faults: int = 1
    """The most ``fail``, ``cut``, ``disk_error`` and ``restart`` steps."""
    phases: tuple[str, ...] = DEFAULT_PHASES
    """The phases at which a node may fail: by default all but "write". It may always fail between steps."""
    extras: tuple[str, ...] = ()
    """The steps beyond the six basic rules: "sizes", "entries", "rollback", "restart", "operations", "read_only",
    "cuts", "disk_errors", "snapshot_deletions", "soft_saves", "ballast" and "trees", which replaces "entries". Also
    "cache" for one more node of that type, and "links", which the cuts need."""
    crash_seed: int | None = None
    """As for ``ReferenceCluster``: it selects the unsynced writes that survive each crash."""

    def __repr__(self) -> str:
        changed = [f"{name}={value!r}" for name, value in self._asdict().items() if value != self._field_defaults[name]]
        return f"Bounds({', '.join(changed)})"


def check_bounds(bounds: object) -> None:
    """Raise TypeError or ValueError for wrong limits. The cluster checks its own shape."""
    if not isinstance(bounds, Bounds):
        raise TypeError(f"bounds must be a Bounds, not {bounds!r}")
    check_number("writes", bounds.writes, 0, MAX_STEPS)
    check_number("faults", bounds.faults, 0, MAX_STEPS)
    if type(bounds.phases) not in (tuple, list):
        raise TypeError(f"phases must be a tuple of names, not {bounds.phases!r}")
    for name in bounds.phases:
        phase_named(name)
    if type(bounds.extras) not in (tuple, list) or any(extra not in KNOWN_EXTRAS for extra in bounds.extras):
        raise ValueError(f"extras must be a tuple of names from {KNOWN_EXTRAS}, not {bounds.extras!r}")
    if Feature.CUTS in bounds.extras and LINKS not in bounds.extras:
        raise ValueError(f'the extra "cuts" needs "{LINKS}"')
