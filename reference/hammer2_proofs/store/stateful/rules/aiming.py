"""Place a fault by what the store is doing: at one point of a recovery, a commit, a copy or a read.

A count of calls hits a short phase at only a few of its values, and shifts with every change of the store. An aim names
the phase itself. The protocol's actions tell the activity, and the calls of disks and the requests tell the point.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.control import Control
from hammer2_proofs.store.stateful.simulator.drives import Drive
from hammer2_proofs.store.stateful.simulator.points import FLUSH, Point
from hammer2_proofs.store.stateful.simulator.world import World

ACTIVITIES: Final = {
    "commit": (*FLUSH, Point.RECEIPT, Point.COMMIT_REQUEST, Point.UNLOCK_REQUEST),
    "recovery": (Point.PROMISE, Point.PROMISE_SYNC, *FLUSH, Point.COMMIT_REQUEST),
    "copy": (*FLUSH, Point.BLOCK_READ, Point.COMMIT_REQUEST, Point.FREEZE_REQUEST),
    "read": (Point.BLOCK_READ, Point.FREEZE_REQUEST, Point.READ_REQUEST),
    "mount": (Point.HEADER_READ, Point.BLOCK_READ, Point.LOCK_REQUEST),
}
"""The points of each activity."""
ANY_ACTIVITY: Final = "step"
_FIRST_ACTIONS: Final[dict[str, str]] = {
    Action.BEGIN: "commit",
    Action.BEGIN_AGAIN: "commit",
    Action.BEGIN_REPLACEMENT: "commit",
    Action.ELECT: "recovery",
    Action.PREEMPT: "recovery",
    Action.SYNC_BEGIN: "copy",
    Action.READ: "read",
    Action.READ_AGAIN: "read",
}
"""A mount comes before any action."""


@dataclass(slots=True, eq=False)
class Aim:
    """A fault that strikes when a node reaches a point, after an activity has begun."""

    node: int
    activity: str
    point: Point
    skips: int
    """How often the node passes the point first."""
    strike: Callable[[], None]
    has_begun: bool = False


class Aims:
    """The faults that wait for their point."""

    def __init__(self, world: World) -> None:
        self._world: Final = world
        self.waiting: Final[list[Aim]] = []
        self.activity = "mount"
        """The one that has begun last."""
        self.on_point: Callable[[int, Point], None] = lambda _node, _point: None
        """Is told of each point first, and may add an aim for this very one."""
        world.events.acted.listeners.append(self._acted)
        world.site.drives.on_point = self._reached

    def _acted(self, _control: Control, action: str, _indices: tuple[int, ...]) -> None:
        self.activity = _FIRST_ACTIONS.get(action, self.activity)
        for aim in self.waiting:
            aim.has_begun |= aim.activity == _FIRST_ACTIONS.get(action)

    def _reached(self, drive: Drive, point: Point) -> None:
        """Runs in the thread that is about to make a call. A fault may kill that thread, so it strikes from outside."""
        world = self._world
        if (node := world.site.node_of(drive)) is not None:
            self.on_point(node, point)
        here = [aim for aim in self.waiting if aim.point is point and world.site.drive(aim.node) is drive]
        counted = [aim for aim in here if aim.activity == ANY_ACTIVITY]  # they count each pass, as ``fuzz`` has done
        for aim in counted:
            aim.skips -= 1
        due = [aim for aim in counted if aim.skips < 0]
        for aim in here:
            if aim.has_begun or aim.activity == "mount":
                aim.skips -= 1
                if aim.skips < 0:
                    due.append(aim)
                    break
        for aim in due:
            self.waiting.remove(aim)
            world.events.counts[f"a fault in a {aim.activity}, at: {point}"] += 1
            world.scheduler.call_at(world.now, aim.strike)
        if due:
            world.scheduler.block(0)
