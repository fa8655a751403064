"""The shape of the cluster in one run, and the limits of its writes and faults."""

from typing import Final, NamedTuple

from hypothesis import strategies as st

from hammer2_cluster.reference import Phase
from hammer2_cluster.reference.arguments import check_number, phase_named

MAX_STEPS: Final = 1000


class Bounds(NamedTuple):
    """The limits of one run or search. The numbers of locks, unlocks and resyncs have no limit."""

    masters: int = 3
    slaves: int = 0
    soft_masters: int = 0
    soft_slaves: int = 0
    clients: int = 2
    writes: int = 1
    """The most ``modify`` steps."""
    faults: int = 1
    """The most ``fail`` steps."""
    phases: tuple[str, ...] = tuple(map(str, Phase))
    """The phases of its own work at which a node may fail. It may always fail between two steps."""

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


def drawn_bounds() -> st.SearchStrategy[Bounds]:
    """Draw clusters with all member types. Failures shrink towards three masters alone."""
    rarely_one = st.sampled_from([0, 0, 0, 1])
    return st.builds(
        Bounds,
        masters=st.sampled_from([3, 3, 3, 2, 4, 5, 1]),
        slaves=rarely_one,
        soft_masters=rarely_one,
        soft_slaves=rarely_one,
        clients=st.sampled_from([2, 3]),
        writes=st.just(20),
        faults=st.just(10),
        phases=st.just(Bounds().phases),
    )
