"""Remove each repair of the operations in turn, and find a shortest run of the model that fails without it."""

import json
from typing import Final, TypedDict

from hammer2_proofs.original.interleavings.fixed_point import Counterexample, check_short_runs
from hammer2_proofs.original.interleavings.model.values import World
from hammer2_proofs.support.paths import RESULTS
from hammer2_spec.semantics import REPAIRED, repairs_of

STORED: Final = RESULTS / "repair_traces.json"
_SMALL: Final = World(clients=1, writes=1, faults=2)
SMALL_WORLDS: Final = {
    "three masters": _SMALL,
    "soft members": _SMALL._replace(nodes="Mssm"),
    "one soft master": _SMALL._replace(nodes="Mm"),
    "miscounted masters": _SMALL._replace(pfs_nmasters=1),
    "all routes": _SMALL._replace(all_routes=True),
    "three faults": _SMALL._replace(writes=0, faults=3),
}
"""The standard run shows that each of them, or a world that contains it, passes with all repairs."""
DEPTHS: Final = dict.fromkeys(SMALL_WORLDS, 2) | {"three masters": 4}
"""The longest runs that are tried without a repair."""


class Detection(TypedDict):
    """The failure in the first world that has one."""

    world: str
    trace: list[str]
    error: str


def detection_of(repair: str) -> Detection | None:
    """Return how the model fails without a repair, or None if it passes."""
    for name, world in SMALL_WORLDS.items():
        try:
            check_short_runs(world._replace(semantics=f"{world.semantics},-{repair}"), DEPTHS[name])
        except Counterexample as found:
            return Detection(world=name, trace=found.trace, error=str(found))
    return None


def stored() -> dict[str, Detection | None]:
    """Return the stored detection of each repair."""
    detections: dict[str, Detection | None] = json.loads(STORED.read_text(encoding="utf-8"))
    return detections


def store() -> None:
    """Find all detections again, and store them."""
    detections = {}
    for repair in repairs_of(REPAIRED):
        detections[repair] = detection_of(repair)
        print(f"without {repair}: {'fails' if detections[repair] else 'passes'}", flush=True)
    STORED.write_text(json.dumps(detections, indent=1) + "\n", encoding="utf-8")


def outdated() -> list[str]:
    """Return the repairs whose stored detection the search no longer finds."""
    return [repair for repair, detection in stored().items() if detection and detection != detection_of(repair)]
