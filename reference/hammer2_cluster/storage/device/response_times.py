"""How long a device has taken to answer its latest reads."""

import math
from collections.abc import Callable, Collection, Mapping
from typing import Final

from hammer2_cluster.core import host, timing

_READS_KEPT: Final = 3
"""A device counts as slow only after so many slow reads in a row, so that one pause of the machine decides nothing."""


class ResponseTimes:
    """The durations of a device's latest reads. One thread measures, and any thread may ask."""

    def __init__(self) -> None:
        """Start as a device that answers at once."""
        self._latest = (0.0,) * _READS_KEPT
        self._measured_at = -math.inf

    def measure[Result](self, read: Callable[[], Result]) -> Result:
        """Call a function that reads one block, and record its duration."""
        began = host.now()
        result = read()
        self._measured_at = host.now()
        self._latest = (*self._latest[1:], self._measured_at - began)
        return result

    @property
    def seconds(self) -> float:
        """The duration of the quickest of the latest reads."""
        return min(self._latest)

    @property
    def is_recent(self) -> bool:
        """Whether ``seconds`` can still be relied on."""
        return host.now() - self._measured_at < timing.SLOW_VERDICT_SECONDS


def slow_nodes(times: Mapping[int, ResponseTimes], candidates: Collection[int]) -> set[int]:
    """Return the nodes that take more than twice as long as the quickest candidate, which is never among them.

    A slow node gets no reads, so its measurement ages. It is then tried again, with a single read if it is still slow.
    """
    seconds = {node: response.seconds for node, response in times.items()}
    quickest = min((seconds[node] for node in candidates if node in seconds), default=math.inf)
    limit = 2 * quickest + timing.SLOW_MARGIN_SECONDS
    return {node for node in seconds if seconds[node] > limit and times[node].is_recent}
