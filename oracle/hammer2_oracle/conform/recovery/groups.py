"""Show the recovery a PFS that has both hard and soft members, although the theorem has only one of these groups.

The recovery treats the groups apart. So it must act in the same way if nodes of the other group are added, or if the
slaves of a PFS without a soft master are soft ones.
"""

from collections.abc import Iterable
from enum import StrEnum

from hammer2_oracle.conform.port.messages import Recovered, RecoveryPfs
from hammer2_oracle.conform.recovery.conversations import require
from hammer2_oracle.conform.recovery.world import padded
from hammer2_plain.structures import Pfs
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType


class Groups(StrEnum):
    """How the nodes of a sequence appear in a request of the recovery."""

    ONE = "one group"
    BOTH = "beside the other group"
    SOFT_SLAVES = "with soft slaves"


class ShownPfs:
    """The PFS of one request."""

    def __init__(self, pfs: Pfs, groups: Groups, *, with_heal: bool) -> None:
        self._pfs, self._with_heal = pfs, with_heal
        self._types, self._nmasters = list(pfs.types), pfs.nmasters
        if groups is Groups.SOFT_SLAVES:
            self._types = [PfsType.SOFT_SLAVE if role == PfsType.SLAVE else role for role in pfs.types]
        elif groups is Groups.BOTH and PfsType.SOFT_MASTER in pfs.types:
            self._types += [PfsType.MASTER, PfsType.MASTER, PfsType.SLAVE]
            self._nmasters = 2
        elif groups is Groups.BOTH:
            self._types += [PfsType.SOFT_MASTER, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE]
        del self._types[MAXCLUSTER:]
        self._others = range(len(pfs.types), len(self._types))
        self._marked_others = set(self._others[:1])

    def record(self) -> RecoveryPfs:
        """Return it as the port gets it."""
        marks = sorted(self._pfs.behind | self._marked_others)
        record = RecoveryPfs(padded(self._types, 0), self._nmasters, marks, self._pfs.tid)
        if self._with_heal:
            record.unflushed, record.dropped = sorted(self._pfs.unflushed), sorted(self._pfs.dropped)
            record.is_new = self._pfs.is_new
        return record

    def take_over(self, result: Recovered) -> None:
        """Take over the state in which the port has left it."""
        self.note_marks(result.behind)
        self._pfs.tid = result.tid
        if self._with_heal:
            self._pfs.unflushed, self._pfs.dropped = set(result.unflushed), set(result.dropped)
            self._pfs.is_new = result.is_new

    def require_own(self, call: str, slot: int, own: range) -> None:
        """Require that a call names a node of the sequence."""
        if slot not in own:
            require(slot < len(self._types), f"{call} must name a slot that has a node")
            require(False, f"soft members and the others are treated apart, so {call} must not name slot {slot}")

    def note_marks(self, marks: Iterable[int]) -> None:
        """Take over the marks that the port shows."""
        self._pfs.behind = set(marks)
        if self._others:
            are_kept = self._pfs.behind.intersection(self._others) == self._marked_others
            self._pfs.behind.difference_update(self._others)
            require(are_kept, "soft members and the others are treated apart, so the other group must keep its marks")
