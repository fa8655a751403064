"""Compare the nodes' receipts and lineages before a session may overwrite any version."""

from collections.abc import Mapping
from typing import NamedTuple

from hammer2_cluster.store.files.directory import DivergedError
from hammer2_cluster.store.tree.lineage import Receipt, contradicts
from hammer2_cluster.store.tree.promises import SOFT_WRITE


class History(NamedTuple):
    """The version on one node's disk, and the evidence about its origin."""

    tid: int
    is_master: bool
    lineage: bytes
    receipt: Receipt | None


class Evidence(NamedTuple):
    """Lower bounds on the version to serve, found when the nodes were opened."""

    newest: int = 0
    """The highest tid on a master. A session waits for that master's promise."""
    committed: int = 0
    """The highest tid known to be committed. No older version is served."""
    witness: int = 0
    """A node with the receipt for it."""

    def require(self, tid: int) -> None:
        """Raise DivergedError if serving this version would lose a committed one."""
        if tid < self.committed:
            raise _refusal(self.witness, "the usable masters lack")


def examine(nodes: Mapping[int, History]) -> Evidence:
    """Return the bounds that the nodes prove. Raises DivergedError if they hold two histories."""
    receipts = {number: node.receipt for number, node in nodes.items() if node.receipt is not None}
    for number, receipt in receipts.items():
        for other, node in nodes.items():
            is_version = not node.tid & SOFT_WRITE  # releases up to 0.5.0 gave soft writes a tid above later versions
            if is_version and node.tid >= receipt.tid and contradicts(node.lineage, receipt):
                raise _refusal(number, f"are not in the history of node {other}")
    newest = max((node.tid for node in nodes.values() if node.is_master), default=0)
    committed, witness = max(((receipt.tid, number) for number, receipt in receipts.items()), default=(0, 0))
    return Evidence(newest, committed, witness)


def _refusal(node: int, conflict: str) -> DivergedError:
    return DivergedError(
        f"node {node} holds acknowledged changes that {conflict}: an image was restored from a backup; "
        "save the files with 'store rescue', then move the unwanted image away and replace its node"
    )
