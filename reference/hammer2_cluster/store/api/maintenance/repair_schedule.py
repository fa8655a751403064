"""When the healer tries a repair again."""

from collections.abc import Hashable
from typing import Final

from hammer2_cluster.core import host, timing

_CONCLUSIVE_FAILURES: Final = 2
"""One is not enough, because a bit that flips in one read looks like damage."""


class RepairSchedule:
    """The time of the next attempt at one kind of repair.

    A repair that no I/O error and no other client has disturbed depends only on the nodes and their contents. If it
    fails, it is futile until one of those changes. It is still tried after REPAIR_PAUSE_SECONDS, because further damage
    on a damaged node does not show. After any other failure the pause doubles, for as long as the faults stay the same.
    """

    def __init__(self, longest_pause: float) -> None:
        self._longest_pause: Final = longest_pause
        self._faults: Hashable = None
        self._contents: Hashable = None
        self._pause = 0.0
        self._attempted_at = 0.0
        self._undisturbed_attempts = 0

    def observe(self, faults: Hashable, contents: Hashable) -> None:
        """Note the nodes with their problems, and the writes that they hold."""
        if faults != self._faults:
            self._pause = 0.0
        if (faults, contents) != (self._faults, self._contents):
            self._undisturbed_attempts = 0
        self._faults = faults
        self._contents = contents

    @property
    def is_due(self) -> bool:
        """Whether to attempt the repair now."""
        is_futile = self._undisturbed_attempts >= _CONCLUSIVE_FAILURES
        return host.now() >= self._attempted_at + (timing.REPAIR_PAUSE_SECONDS if is_futile else self._pause)

    def attempted(self, *, has_failed_undisturbed: bool) -> None:
        """Note the end of an attempt."""
        self._attempted_at = host.now()
        self._pause = min(max(2 * self._pause, timing.LOOK_SECONDS), self._longest_pause)
        self._undisturbed_attempts = self._undisturbed_attempts + 1 if has_failed_undisturbed else 0
