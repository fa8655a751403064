"""The ancestry in the volume header, to which the rule of ``hammer2_models.replication.descent`` applies.

Only a restamp changes the field. The version's own tid tells how far its session has got, so a write costs nothing.
"""

import struct
from collections.abc import Mapping
from functools import lru_cache
from itertools import chain
from typing import Final, NamedTuple

from hammer2_cluster.core.unknown import Unknown
from hammer2_cluster.storage.tree.lineage import Receipt, contradicts, receipt_for
from hammer2_cluster.storage.tree.promises import EPOCH_BITS, SOFT_WRITE
from hammer2_cluster.storage.tree.volume_header import NO_ANCESTRY, VolumeHeader
from hammer2_models.replication.descent import Ancestry, Holding, Sighting, Visit, is_too_old_to_tell, may_overwrite
from hammer2_spec.vocabulary import MAXCLUSTER

_BOUNDS: Final = struct.Struct("<QQ")
_VISIT: Final = struct.Struct("<QQQQQ")
_SESSION: Final = struct.Struct("<QI")
"""The tid of a session's restamp, and the number of its writes."""
_SESSIONS_AT: Final = _BOUNDS.size + MAXCLUSTER * _VISIT.size
MAX_SESSIONS: Final = (len(NO_ANCESTRY) - _SESSIONS_AT) // _SESSION.size
_SESSIONS: Final = slice(_SESSIONS_AT, _SESSIONS_AT + MAX_SESSIONS * _SESSION.size)

Present = Mapping[int, Sighting | None]
"""The nodes that take part when a session begins, each with its sighting if that is certain."""


@lru_cache(maxsize=MAXCLUSTER)  # the nodes of a store mostly have the same one
def _unpack(field: bytes, tid: int) -> Ancestry | None:
    """Return the ancestry of version ``tid``, or None if a writer that keeps none has made that version."""
    sessions = [(first, first + writes) for first, writes in _SESSION.iter_unpack(field[_SESSIONS]) if first]
    if not sessions:
        return None
    restamp, _ = sessions[0]
    if tid >> EPOCH_BITS > restamp >> EPOCH_BITS:
        return None
    latest = max(restamp, tid)  # a header in memory may already be that of the next version
    visits = [
        Visit(first, latest if first == restamp else last, Sighting(held, committed), earlier)
        for first, last, held, committed, earlier in _VISIT.iter_unpack(field[_BOUNDS.size : _SESSIONS_AT])
    ]
    known_from, listed_from = _BOUNDS.unpack_from(field)
    return Ancestry(known_from, listed_from, ((restamp, latest), *sessions[1:]), tuple(visits))


def _pack(ancestry: Ancestry) -> bytes:
    bounds = _BOUNDS.pack(ancestry.known_from, ancestry.listed_from)
    visits = [_VISIT.pack(visit.first, visit.last, *visit.sighting, visit.earlier) for visit in ancestry.visits]
    numbers = chain.from_iterable([(first, last - first) for first, last in ancestry.sessions])
    sessions = struct.pack("<" + "QI" * len(ancestry.sessions), *numbers)
    return b"".join([bounds, *visits, sessions]).ljust(len(NO_ANCESTRY), b"\0")


def after_restamp(field: bytes, adopted_tid: int, tid: int, present: Present) -> bytes:
    """Return the field after a session has given the adopted version a new tid. All nodes get the same ``present``."""
    old = _unpack(field, adopted_tid) or Ancestry(adopted_tid + 1, adopted_tid + 1, (), (Visit(),) * MAXCLUSTER)
    sessions = [(tid, tid), *[(first, last) for first, last in old.sessions if last > first]]
    listed_from = old.listed_from
    while len(sessions) > MAX_SESSIONS:
        _, last = sessions.pop()
        listed_from = last + 1
    visits = [*old.visits]
    for node, sighting in present.items():
        previous = visits[node]
        earlier = previous.earlier
        if sighting is not None and previous.first <= sighting.committed:
            earlier = min(previous.last, sighting.committed)
        visits[node] = Visit(tid, tid, sighting or previous.sighting, earlier)
    return _pack(Ancestry(old.known_from, listed_from, tuple(sessions), tuple(visits)))


class History(NamedTuple):
    """The version on one node's disk, and the evidence about its origin."""

    tid: int
    is_master: bool
    lineage: bytes
    receipt: Receipt | None
    ancestry: bytes = NO_ANCESTRY
    is_receipt_unknown: bool = False

    @classmethod
    def of(
        cls, header: VolumeHeader, tid: int, receipt: Receipt | Unknown | None, *, is_master: bool = False
    ) -> "History":
        """Return the history of the version under a header."""
        if isinstance(receipt, Unknown):
            return cls(tid, is_master, header.lineage, None, header.ancestry, is_receipt_unknown=True)
        return cls(tid, is_master, header.lineage, receipt, header.ancestry)

    def at_worst(self) -> "History":
        """Return the history with the strongest claim that an unknown receipt can make: its version is committed."""
        return self._replace(receipt=receipt_for(self.lineage, self.tid)) if self.is_receipt_unknown else self

    def is_known_to_contain(self, node: int, held: "History") -> bool:
        """Return whether the ancestry alone shows that this version has all the committed writes of a node."""
        records = self._records(node, held.at_worst())
        return held.tid == self.tid or (records is not None and may_overwrite(*records))

    def lacks_by_ancestry(self, node: int, held: "History") -> bool:
        """Return whether this version is at or after the one on a node's receipt, and does not descend from it."""
        records = self._records(node, held)
        return records is not None and not may_overwrite(*records)

    def lacks(self, write: int) -> bool:
        """Return whether this version is known not to contain the write with this tid."""
        if self.tid < write:
            return True
        ancestry = _unpack(self.ancestry, self.tid)
        if ancestry is None or write < ancestry.listed_from:
            return False
        return not any(first <= write <= last for first, last in ancestry.sessions)

    def cannot_tell(self, node: int, held: "History") -> bool:
        """Return whether ``lacks_by_ancestry`` holds only because a node is too old, and nothing shows a fork."""
        records = self._records(node, held)
        return records is not None and is_too_old_to_tell(*records) and not self.lacks_by_lineage(held)

    def _records(self, node: int, held: "History") -> tuple[Ancestry, Holding] | None:
        """Return the arguments of the rule, if it applies."""
        receipt = held.receipt
        if receipt is None or held.tid == self.tid or held.tid & SOFT_WRITE or not self._must_contain(receipt):
            return None
        if (ancestry := _unpack(self.ancestry, self.tid)) is None:
            return None
        own = _unpack(held.ancestry, held.tid)
        visit = own.visits[node] if own else Visit()
        return ancestry, Holding(node, held.tid, receipt.tid, receipt.write, visit)

    def lacks_by_lineage(self, held: "History") -> bool:
        """Return the same by the masters that took part. Only this works after a write of a release up to 0.8.0."""
        return held.receipt is not None and self._must_contain(held.receipt) and contradicts(self.lineage, held.receipt)

    def _must_contain(self, receipt: Receipt) -> bool:
        is_version = not self.tid & SOFT_WRITE  # releases up to 0.5.0 gave soft writes a tid above later versions
        return is_version and self.tid >= receipt.tid
