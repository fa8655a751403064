"""Wait for a lost quorum to return, as the original's modifying operations do in one management mode (L86-88)."""

from collections.abc import Callable
from typing import Final

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import wait_for
from hammer2_cluster.replication.errors import NoQuorumError, StoreError, TimedOutError


class VersionGoneError(NoQuorumError):
    """A download has lost the version that it was reading. No wait brings that back."""


class QuorumWait:
    """Repeats the attempts that find no quorum. Any thread may use it."""

    def __init__(self, closing: host.Event) -> None:
        """Wait only until ``closing`` is set."""
        self._closing: Final = closing

    def repeat[Result](self, attempt: Callable[[], Result], prepare: Callable[[], None]) -> Result:
        """Call a function until it finds a quorum, and return its result.

        attempt: must have no effect if it raises NoQuorumError.
        prepare: called before each attempt but the first.

        Raises TimedOutError at the deadline, StoreError once the cluster closes, and the attempt's other errors.
        """
        refusal: NoQuorumError | None = None
        seconds = timing.FIRST_PROBE_SECONDS
        while True:
            try:
                if refusal is not None:
                    self.pause(seconds)
                    seconds = min(2 * seconds, timing.FOLLOW_SECONDS)
                    prepare()
                return attempt()
            except VersionGoneError:
                raise
            except NoQuorumError as error:
                refusal = error
            except TimedOutError as error:
                if refusal is None:
                    raise
                raise TimedOutError(f"{error}; it had waited because of {refusal}") from refusal

    def pause(self, seconds: float) -> None:
        """Let time pass between two attempts. Raises TimedOutError, StoreError."""
        if wait_for(self._closing.is_set, seconds=seconds, every=timing.IDLE_SECONDS):
            raise StoreError("the cluster was closed while the call waited for a quorum")
