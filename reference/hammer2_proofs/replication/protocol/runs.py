"""The explorations of `verify`, as data. Reading them needs no model checker."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from hammer2_models.replication.protocol.state import UNLIMITED


@dataclass(frozen=True)
class Run:
    """One exploration: the model, its bounds and switches, and whether liveness is checked."""

    name: str
    model: str
    bounds: Mapping[str, int]
    switches: frozenset[str] = frozenset()
    symmetry: bool = True
    live: bool = False
    never: frozenset[str] = frozenset()
    """The actions and witnesses that these bounds rule out. All others must occur."""


def protocol(name: str, sizes: tuple[int, int, int], limits: tuple[int, int, int], *switches: str, **more: int) -> Run:
    """Define a run with (masters, slaves, clients) and (writes, elections, faults)."""
    values = (*sizes, *limits)
    keys = ("masters", "slaves", "clients", "writes", "elections", "faults")
    return Run(name, "protocol", {**dict(zip(keys, values, strict=True)), **more}, frozenset(switches))


def progress(name: str, sizes: tuple[int, int, int], faults: int, *switches: str, **limits: int) -> Run:
    """Define a liveness run with one write, unlimited elections and so many faults."""
    run = protocol(name, sizes, (1, UNLIMITED, faults), *switches)
    return replace(run, bounds={**run.bounds, **limits}, symmetry=False, live=True)


OVERTAKEN = "a resynchronization was overtaken by a write"
CALIBRATION = {"masters": 3, "slaves": 1, "tids": 5}

STANDARD = (
    Run("without symmetry", "calibration", CALIBRATION, symmetry=False),
    Run("with symmetry", "calibration", CALIBRATION),
    protocol("one client, faults unlimited", (3, 0, 1), (2, 2, UNLIMITED)),
    protocol("one client, from a cold start", (3, 0, 1), (2, 2, 2), "cold"),
    protocol("two masters, two slaves", (2, 2, 1), (3, 2, 2)),
    protocol("five masters", (5, 0, 1), (2, 2, 1)),
    protocol("a soft master, the quorum lost and regained", (3, 0, 1), (1, 2, 2), "history", soft_masters=1),
    protocol("the inductive invariants", (3, 0, 2), (1, 2, 1), "strengthened"),
    protocol("a read in parts", (3, 0, 1), (1, 2, 1), "reader"),
    Run("below the root, two tids", "tree", {"tids": 2}, symmetry=False, live=True),
    progress("progress, faults unlimited", (3, 0, 1), UNLIMITED, fault_epochs=2),
    progress("progress, two clients", (3, 0, 2), 1, fault_epochs=2, losses=0),
    progress("progress, endless writes", (3, 0, 1), 2, "endless"),
    progress("progress, operations complete", (3, 0, 1), 2, "operations", fault_epochs=2),
)

DEEP = (
    protocol("a slave", (3, 1, 1), (3, 2, 2)),
    protocol("two clients", (3, 0, 2), (3, 2, 2)),
    replace(
        protocol("two clients, a partition", (3, 0, 2), (3, 2, 3), "split-views"),
        never=frozenset({OVERTAKEN, "a replaced master is back in sync"}),
    ),
    protocol("two clients, a read in parts", (3, 0, 2), (1, 2, 1), "reader"),
    protocol("two clients, two losses", (3, 0, 2), (1, 2, 1), losses=2),
    Run("below the root", "tree", {"tids": 3}, symmetry=False, live=True),
    # No losses: a new medium needs a majority of the other nodes, which no client has in a partition.
    progress("progress, two clients in a partition", (3, 0, 2), 1, "split-views", fault_epochs=5, losses=0),
    progress("progress, endless writes and a slave", (3, 1, 1), 1, "endless"),
    protocol("links are cut and heal", (3, 0, 2), (1, 2, 1), "partitions"),
    protocol("links are cut and heal, two faults", (3, 0, 2), (1, 2, 2), "partitions", losses=0),
    protocol("any higher epoch", (3, 0, 2), (1, 2, 1), "free-epochs"),
    protocol("a pass ends after its session, two clients", (3, 0, 2), (1, 2, 1), "late-finish"),
    protocol("a pass ends after its session", (3, 0, 1), (2, 2, 2), "late-finish"),
    protocol("nodes run out of space", (3, 0, 1), (2, 2, 2), "space"),
    protocol("the quorum is lost and regained", (3, 0, 1), (1, 2, 2), "history"),
    protocol("media is lost a second time", (3, 0, 1), (1, 2, 2), losses=2),
    protocol("a soft master", (3, 0, 1), (1, 2, 2), soft_masters=1),
    progress("progress, two masters and two clients", (2, 0, 2), 2, fault_epochs=3, losses=0),
    progress("progress, two clients, media is lost", (3, 0, 2), 1, fault_epochs=2),
    progress("progress, two clients, endless writes", (3, 0, 2), 1, "endless", fault_epochs=2, losses=0),
    progress("progress, nodes stay away", (3, 0, 1), 1, "stay-away"),
    progress("operations complete", (3, 0, 1), 1, "operations"),
    protocol("five masters, two faults", (5, 0, 1), (2, 2, 2)),
    protocol("three writes, three elections", (3, 0, 1), (3, 3, UNLIMITED)),
)
