"""The state of a reference cluster as plain values, and as a table."""

from collections.abc import Sequence
from dataclasses import replace
from enum import StrEnum
from typing import NamedTuple

from hammer2_cluster.original.locking import type_of
from hammer2_cluster.original.membership import believed, decide_anew
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.storage.tree.chains import StoredChains
from hammer2_cluster.storage.tree.promises import EPOCH_BITS
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import ClusterFlag, PfsType


class NodeState(StrEnum):
    """A node's part in replication."""

    IN_SYNC = "in sync"
    """A session has admitted it, and it has the newest version that a majority of the masters has reached.

    A late node takes that version as soon as a lock is released.
    """
    OUT_OF_SYNC = "out of sync"
    """It is connected, but is behind or ahead of that version, or waits for a resync or a new session to admit it."""
    RESYNCING = "resyncing"
    """Its resync was requested, and has not ended."""
    FAILED = "failed"
    """It is down until ``reconnect``."""


class Node(NamedTuple):
    """One node, with the version on its disk."""

    type: PfsType
    state: NodeState
    tid: int
    """The transaction id: the session's epoch in the upper 32 bits, and the number of its write in the lower."""
    data: bytes | None
    """The file's content, or None if an operation has deleted or renamed the file."""

    def __repr__(self) -> str:
        return f"<Node {self.type.name}, {self.state}, tid {shown_tid(self.tid)}, data {self.data!r}>"

    @property
    def epoch(self) -> int:
        """The first half of the tid: the session that stored this version."""
        return self.tid >> EPOCH_BITS

    @property
    def sequence(self) -> int:
        """The second half of the tid: 0 for the version that the session adopted, and then the number of its write."""
        return self.tid % (1 << EPOCH_BITS)


class ShownCluster(Cluster):
    """A cluster that prints as one line."""

    __slots__ = ()

    def __repr__(self) -> str:
        nodes = [chain.hmp for _, chain in self.members()]
        focus = None if self.focus is None else self.focus.hmp
        flags = "|".join(_flag_names(self)) or 0
        return f"<Cluster on nodes {nodes}: focus={focus}, refs={self.refs}, error={self.error}, flags={flags}>"


class Decision(NamedTuple):
    """The result of hammer2_cluster_resolve."""

    quorum: tuple[int, ...]
    """The masters that agree on the winning tid. Empty if they are too few."""
    focus: int | None
    """The node that is read."""
    flags: tuple[str, ...]
    """The names of the ClusterFlags that are set."""


def decision_of(cluster: Cluster, semantics: Semantics) -> Decision:
    """Resolve a copy of a cluster, so that looking at the cluster never changes its future."""
    on = Sequential(StoredChains([]), semantics)
    resolved = replace(cluster)
    decide_anew(on, resolved)
    return Decision(
        quorum=tuple(node for node in believed(on, resolved) if type_of(resolved, node) == PfsType.MASTER),
        focus=resolved.slot_of(resolved.focus),
        flags=_flag_names(resolved),
    )


def _flag_names(cluster: Cluster) -> tuple[str, ...]:
    return tuple(flag.name for flag in ClusterFlag if cluster.flags & flag)


def shown_tid(tid: int) -> str:
    """Format a tid as epoch.sequence."""
    epoch, sequence = divmod(tid, 1 << EPOCH_BITS)
    return f"{epoch}.{sequence}"


def describe(nodes: Sequence[Node], decision: Decision) -> list[str]:
    """Return the lines of a table of the nodes, followed by the decision."""
    rows = [("node", "type", "tid", "state", "data")]
    for number, node in enumerate(nodes):
        rows.append((str(number), node.type.name, shown_tid(node.tid), node.state, repr(node.data)))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    lines = ["  ".join(map(str.ljust, row, widths, strict=True)).rstrip() for row in rows]

    if decision.quorum:
        masters = sum(node.type is PfsType.MASTER for node in nodes)
        tid = nodes[decision.quorum[0]].tid
        lines.append(f"quorum: {len(decision.quorum)} of {masters} masters at tid {shown_tid(tid)}")
    else:
        lines.append("quorum: none")
    lines.append("focus: none" if decision.focus is None else f"focus: node {decision.focus}")
    lines.append(f"flags: {' '.join(decision.flags) or 'none'}")
    lines.extend(
        f"node {node} votes with the quorum, but takes no writes until a resync or a new session admits it"
        for node in decision.quorum
        if nodes[node].state is NodeState.OUT_OF_SYNC
    )
    return lines
