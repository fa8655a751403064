"""The methods of ``InterleavingMachine`` in 0.5.0 that only released programs use."""

from collections.abc import Callable, Iterator
from typing import cast

from hammer2_proofs.original.interleavings import invariants
from hammer2_proofs.original.interleavings.cluster.subject import ReferenceSubject
from hammer2_proofs.original.interleavings.machine import Machine


def _checking(*selected: Callable[[invariants.Situation], Iterator[str]]) -> Callable[[Machine], None]:
    def check(self: Machine) -> None:
        """Check one invariant."""
        for invariant in selected:
            invariants.require(invariant, self._now)

    return check


class ReleasedMachine(Machine):
    """Each invariant used to be a method."""

    nothing_is_written_without_a_quorum = _checking(
        invariants.nothing_is_written_without_a_quorum, invariants.only_commits_reach_a_disk
    )
    an_exclusive_lock_excludes = _checking(invariants.an_exclusive_lock_excludes)
    an_acknowledged_write_survives = _checking(
        invariants.an_acknowledged_write_survives, invariants.every_majority_has_the_last_write
    )
    a_resynchronized_node_equals_the_quorum = _checking(
        invariants.nodes_at_one_tid_agree, invariants.a_resynchronized_node_equals_the_quorum
    )
    a_sound_quorum_serves_every_request = _checking(invariants.a_sound_quorum_serves_every_request)
    unlocking_releases_everything = _checking(invariants.unlocking_releases_everything)

    def the_focus_is_at_the_quorums_tid(self) -> None:
        """Check one invariant."""
        for vote in self._now.votes:
            invariants.require(invariants.the_focus_is_at_the_quorums_tid, vote)

    def observe(self) -> None:
        """Look at the cluster again, after a call that bypassed the machine."""
        seen = cast("ReferenceSubject", self._subject).look_again()
        self._now = self._now.after((), seen)._replace(past=invariants.Past.FAULT)  # that call may have been one
        self._unchecked.append(self._now)
