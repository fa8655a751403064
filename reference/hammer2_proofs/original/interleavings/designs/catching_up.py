"""The rule that a running majority recovers without the other nodes."""

from typing import Final

from hammer2_proofs.original.interleavings.subject import Observation, majority_of

ROUNDS_OF_RESYNC: Final = 2


def must_catch_up(seen: Observation) -> bool:
    """Return whether a majority runs, and no lock is in its way."""
    return not seen.locks and len(seen.running_masters) >= majority_of(len(seen.masters))


class ResyncRounds:
    """Counts the rounds in a series of resyncs. A round ends when each node that lagged at its start has had a turn."""

    def __init__(self) -> None:
        self._finished = 0
        self._waiting: set[int] = set()

    def add(self, node: int, before: Observation) -> None:
        """Count one resync."""
        self._waiting = (self._waiting or set(before.lagging_nodes)) - {node}
        if not self._waiting:
            self._finished += 1

    def have_failed(self, seen: Observation) -> bool:
        """Return whether the rounds are used up, and no majority is in sync.

        Once one is, ``a_sound_quorum_serves_every_request`` covers the resyncs of the other nodes.
        """
        in_sync = len(seen.running_masters) - len(seen.lagging_nodes)
        return self._finished >= ROUNDS_OF_RESYNC and in_sync < majority_of(len(seen.masters))
