"""The frozen views that a served node keeps for its clients' long reads."""

from collections.abc import Callable
from typing import Final

from hammer2_cluster.core import timing
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.frozen import FrozenView

MAX_VIEWS: Final = 16
"""A further view replaces the one that was read least recently."""


class Views:
    """Views by token."""

    def __init__(self, clock: Callable[[], float]) -> None:
        """Start without views."""
        self._clock: Final = clock
        self._views: Final[dict[bytes, tuple[FrozenView, float]]] = {}
        """With the time of their last use, the least recent first."""

    def add(self, token: bytes, device: Device) -> None:
        """Freeze a device."""
        self._views[token] = FrozenView(device), self._clock()
        if len(self._views) > MAX_VIEWS:
            self.drop(next(iter(self._views)))

    def get(self, token: bytes) -> FrozenView | None:
        """Return a view, if it is still kept."""
        if token not in self._views:
            return None
        view, _ = self._views.pop(token)
        self._views[token] = view, self._clock()
        return view

    async def preserve(self, offset: int) -> None:
        """Let every view keep a block that is about to be written."""
        for token, (view, used) in [*self._views.items()]:
            if self._clock() > used + timing.VIEW_SECONDS:
                self.drop(token)
            else:
                await view.preserve(offset)

    def drop(self, token: bytes) -> None:
        """Drop a view, if it is still kept."""
        if token in self._views:
            self._views.pop(token)[0].close()

    def close(self) -> None:
        """Drop all views."""
        for token in [*self._views]:
            self.drop(token)
