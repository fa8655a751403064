"""The released form of ``NodeLocks``, which takes a callback in place of the deadline."""

from collections.abc import Callable, Collection, Mapping
from typing import Final

from hammer2_cluster.core.deadline import Deadline
from hammer2_cluster.storage.device.queued import QueuedDevice
from hammer2_cluster.store.network.locks import NodeLocks


def _polling(poll: Callable[[], None]) -> Deadline:
    def is_cancelled() -> bool:
        poll()  # it raises to end the wait
        return False

    return Deadline(is_cancelled=is_cancelled)


class Turns:
    """The locks of one client."""

    def __init__(self, queues: Mapping[int, QueuedDevice]) -> None:
        """Manage those of the queues that lead to remote nodes."""
        self._queues: Final = queues
        self._locks: Final = NodeLocks(queues)
        self.remote: Final = self._locks.remote

    def keep(self, voters: Collection[int], needed: int, poll: Callable[[], None]) -> bool:
        """See ``NodeLocks``."""
        return _polling(poll).run(lambda: self._locks.keep(voters, needed))

    def take(self, nodes: int, local: int, poll: Callable[[], None], *, patient: bool) -> None:
        """See ``NodeLocks``. Nodes that do not answer are evicted."""

        def is_majority(locked: Collection[int], _waited: float) -> bool:
            return 2 * (local + len(locked)) > nodes

        for node in _polling(poll).run(lambda: self._locks.take(is_majority, patient=patient)):
            self._queues[node].evict("it does not answer")

    def release(self) -> None:
        """See ``NodeLocks``."""
        self._locks.release()
