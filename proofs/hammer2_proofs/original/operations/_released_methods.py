"""Released methods of the checking clients. The checks now use ``lateness`` and the specification instead."""

from contextlib import AbstractContextManager, nullcontext
from typing import Any

from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_spec.original import quorum_rules
from hammer2_spec.vocabulary import KEY_MAX, PfsType


class ReleasedMethods:
    """A base of ``Judge``. Its nodes have caught up whenever a call has returned."""

    def enough(self: Any, cluster: Cluster) -> bool:
        """Return whether the cluster has enough deciding members."""
        return bool(len(self.deciding(cluster)) >= self.needed(self.deciding_type(cluster)))

    def answer_counts(self: Any, cluster: Cluster, chain: Chain) -> bool:
        """Return whether a member's answer counts. Among members that decide alone, only the focus's does."""
        return self.deciding_type(cluster) == PfsType.MASTER or chain is cluster.focus

    def is_trusted(self: Any, cluster: Cluster, chain: Chain) -> bool:
        """Return whether a member is trustworthy: error-free, and soft or at the tid of an error-free majority."""
        return cluster.slot_of(chain) in quorum_rules.trusted_slots(self.ideal, cluster)

    def type_in(self: Any, cluster: Cluster, i: int) -> int:
        """Return a member's PfsType, which is SUPROOT without a PFS."""
        return quorum_rules.type_in(cluster, i)

    speaks = answer_counts
    standing = is_trusted

    def behind(self) -> AbstractContextManager[None]:
        """Keep late members late across the operations in the block."""
        return nullcontext()

    def had_answered(self, cluster: Cluster, i: int) -> bool:  # noqa: ARG002 - all members answer here
        """Return whether member i had answered when the last operation resolved the cluster."""
        return True

    def was_late(self, i: int) -> bool:  # noqa: ARG002 - no member is late here
        """Return whether member i was late for some decision of the last operation."""
        return False

    def overtake(self: Any, top: Cluster, write: str, cluster: Cluster) -> None:
        """Lock a parent and write under it, without letting a late node catch up in between."""
        with self.behind():
            if (parent := self.open(top)) is None:
                return
            key = 2 if write in ("resize", "delete") else 9
            same, _ = self.lookup(parent, key, key)
            if same is not None:
                self.unlock(same)
            match None if parent.error else write:
                case "create" if made := self.create(parent, key):
                    self.unlock(made)
                case "move":
                    self.create(parent, key, cluster)
                case "rename":
                    self.rename(parent, cluster, key)
                case "resize":
                    self.resize(parent, cluster, 11)
                case "delete":
                    self.delete(parent, cluster)
            self.close(parent)

    def overtake_scan(self: Any, top: Cluster, cluster: Cluster, key_next: int) -> Cluster | None:
        """Lock a parent and continue a scan under it, without letting a late node catch up in between."""
        found: Cluster | None = cluster
        with self.behind():
            if (parent := self.open(top)) is not None:
                found, _ = self.next(parent, cluster, KEY_MAX, key_next)
                self.close(parent)
        return found
