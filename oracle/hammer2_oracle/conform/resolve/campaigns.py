"""The fixed test cases for resolve: a smoke test, all small clusters and boundary values.

Each function gives one *campaign*, a group of cases that ``conform.run`` sends to a port and counts together. They are
only inputs; the reference supplies the answers. The arguments of ``Slot`` are presence, PFS type, tid and error. Those
of ``Configuration`` are the slots, ``pfs_nmasters``, the prior focus and the flags.
"""

from collections.abc import Iterator
from itertools import product
from typing import Final

from hammer2_oracle.conform.judging import size
from hammer2_proofs.original.decision import stored_matrix
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, MAXCLUSTER, NMASTERS_MAX, ClusterFlag, PfsType
from hammer2_spec.vote.configuration import ABSENT, FOREIGN, Configuration, Slot

MEMBERS: Final = (
    ABSENT,
    Slot(True, PfsType.CACHE, 1, 1),
    *(
        Slot(True, kind, 1, error)
        for kind in (PfsType.SUPROOT, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE)
        for error in (0, 1)
    ),
    *(
        Slot(True, kind, tid, error)
        for kind in (PfsType.MASTER, PfsType.SLAVE)
        for tid in (0, 1, 2)
        for error in (0, 1)
    ),
)
"""One member of each class that resolve distinguishes. Types that never vote need only one tid."""

LARGEST_NMASTERS: Final = 3

EDGES: Final = (
    *(
        Slot(True, kind, tid, 0)
        for kind in (PfsType.MASTER, PfsType.SLAVE)
        for tid in (0, 2**31, 2**32, 2**53 + 1, 2**63 - 1, 2**63, 2**64 - 1)
    ),
    *(Slot(True, PfsType.MASTER, 2**63, error) for error in (1, 2**8, 2**16, 2**31 - 1, -1, -(2**31))),
    *(Slot(True, kind + 2**bit, 2**63, 0) for kind in (PfsType.MASTER, PfsType.SLAVE) for bit in range(4, 8)),
)
"""Members whose values change under truncation or a signed comparison."""

RIVALS: Final = tuple(
    Slot(True, kind, tid, error) for kind in (PfsType.MASTER, PfsType.SLAVE) for tid, error in ((1, 0), (2, 0), (1, 1))
)
"""Members that tie with, beat or lose to each other."""


def smoke() -> list[Configuration]:
    """Return the simplest clusters and the smallest counterexample of each finding, smallest first."""
    healthy = Slot(True, PfsType.MASTER, 7, 0)
    plain = [Configuration((healthy,) * masters, masters, None, ClusterFlag.LOCKED) for masters in range(1, 4)]
    plain.append(Configuration((healthy, healthy._replace(tid=6)), 1, None, ClusterFlag.LOCKED))  # counted_masters
    assertions = [  # a port that exits on these is not sent further asserting cases
        Configuration((Slot(True, kind, 7, 0),) * 2, 1, None, ClusterFlag.LOCKED)
        for kind in (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE)
    ]
    rows = stored_matrix.load()["rows"]
    found = [example for row in rows for example in (row["seed"]["example"], *row["refuted_without"].values())]
    examples = [stored_matrix.example_from_json(example).first for example in found if example]
    return sorted({*plain, *assertions, *examples}, key=size)


def edges() -> Iterator[Configuration]:
    """Yield all pairs of boundary members, then all combinations of member count and ``pfs_nmasters``."""
    for pair in product(EDGES, repeat=2):
        yield Configuration(pair, 1, None, ClusterFlag.LOCKED)
    healthy = Slot(True, PfsType.MASTER, 2**63, 0)
    for count in range(MAXCLUSTER + 1):
        for pfs_nmasters in (*range(2 * MAXCLUSTER + 2), 127, 128, 254, NMASTERS_MAX):
            yield Configuration((healthy,) * count, pfs_nmasters, None, 2**32 - 1)


def rivals() -> Iterator[Configuration]:
    """Yield clusters in which only slot order, a tid or an error number breaks the tie.

    They have three members, because two slaves compete only if a master provides the quorum. Pairs of one type follow.
    """
    for slots in product(RIVALS, repeat=3):
        for pfs_nmasters in range(LARGEST_NMASTERS + 1):
            yield Configuration(slots, pfs_nmasters, None, ClusterFlag.LOCKED)
    for kind in (PfsType.SUPROOT, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.MASTER, PfsType.SLAVE):
        for one, other in (((1, 1), (1, 2)), ((1, 0), (2, 0))):
            for pair in ((one, other), (other, one)):
                yield Configuration(tuple(Slot(True, kind, *tids) for tids in pair), 1, None, ClusterFlag.LOCKED)


def small(most: int) -> Iterator[Configuration]:
    """Yield all clusters of at most ``most`` slots, smallest first, cycling through three initial flag words."""
    before = (ClusterFlag.LOCKED, ClusterFlag.LOCKED | CLUSTER_ZFLAGS, 2**31 | ClusterFlag.RDHARD)
    asked = 0
    for count in range(most + 1):
        for slots in product(MEMBERS, repeat=count):
            present = [i for i, slot in enumerate(slots) if slot.present]
            for pfs_nmasters in (*range(LARGEST_NMASTERS + 1), None):
                for prior in (None, *present, FOREIGN):
                    yield Configuration(slots, pfs_nmasters, prior, int(before[asked % len(before)]))
                    asked += 1
