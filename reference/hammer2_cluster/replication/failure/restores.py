"""Compare the nodes' receipts and histories before a session may overwrite any version."""

from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from hammer2_cluster.core.errors import DivergedError
from hammer2_cluster.storage.tree.ancestry import History
from hammer2_cluster.storage.tree.lineage import Receipt, last_write
from hammer2_cluster.storage.tree.volume_header import ANY_TID
from hammer2_models.replication.descent import Sighting

TOO_OLD: Final = (
    "its image is too old to be compared with the others; put the node's newer image back, "
    "or save its files with 'store rescue', move it away and replace the node"
)
IN_DOUBT: Final = (
    "its receipt cannot be read, and it has writes that the others lack; "
    "save its files with 'store rescue', move its image away and replace the node"
)
RECEIPT_FILE: Final = "receipt"
"""In a client's directory: the last write that was acknowledged to it."""


class Evidence(NamedTuple):
    """Lower bounds on the version to serve, found when the nodes were opened."""

    newest: int = 0
    """The highest tid on a master. A session waits for that master's promise."""
    committed: int = 0
    """The highest tid known to be committed. No older version is served."""
    witness: int | None = 0
    """A node with the receipt for it, or None if only the client has one."""

    def require(self, tid: int) -> None:
        """Raise DivergedError if serving this version would lose a committed one."""
        if tid < self.committed:
            raise _rollback() if self.witness is None else refusal(self.witness, "the usable masters lack")


class Observed(NamedTuple):
    """A node when the store was opened."""

    receipt: Receipt | None = None
    sighting: Sighting | None = None


def newest_of(nodes: Mapping[int, History]) -> int:
    """Return the node with the highest tid, if possible among the masters."""
    return max(nodes, key=lambda number: (nodes[number].is_master, nodes[number].tid))


def overtaken(nodes: Mapping[int, History]) -> list[int]:
    """Return the nodes, apart from masters, whose writes the newest one lacks. Only these need a test for strays."""
    return [
        number
        for number, held in nodes.items()
        if not held.is_master and nodes[newest_of(nodes)].lacks_by_ancestry(number, held)
    ]


def too_old(nodes: Mapping[int, History], strays: Collection[int]) -> list[int]:
    """Return the nodes to leave out, because they may or may not have another history. They have no vote."""
    compared = {number: history for number, history in nodes.items() if number not in strays}
    return [
        number
        for number, held in compared.items()
        if not held.is_master and any(version.cannot_tell(number, held) for version in compared.values())
    ]


def in_doubt(nodes: Mapping[int, History]) -> list[int]:
    """Return the nodes to leave out, because only their unknown receipts could tell whether they may be overwritten."""
    newest = max((version.tid for version in nodes.values() if version.is_master), default=ANY_TID)

    def may_lose_a_write(number: int, held: History) -> bool:
        is_ahead = not held.is_master and last_write(held.lineage) > newest  # a session would adopt a master's
        others = nodes.values()
        return is_ahead or any(
            other.lacks_by_lineage(held) or other.lacks_by_ancestry(number, held) for other in others
        )

    return [
        number
        for number, held in nodes.items()
        if held.is_receipt_unknown and may_lose_a_write(number, held.at_worst())
    ]


def examine(nodes: Mapping[int, History], strays: Collection[int] = ()) -> Evidence:
    """Return the bounds that the nodes prove. Raises DivergedError if they hold two histories.

    strays: soft members whose history may be another, because their resync keeps it in snapshots or else refuses.
    """
    for number, held in nodes.items():
        for other, version in nodes.items():
            is_kept = number in strays or other in strays
            if version.lacks_by_lineage(held) or (not is_kept and version.lacks_by_ancestry(number, held)):
                if held.is_master or not version.cannot_tell(number, held):  # otherwise see too_old
                    raise refusal(number, f"are not in the history of node {other}")
    receipts = {number: node.receipt for number, node in nodes.items() if node.receipt is not None}
    newest = max((node.tid for node in nodes.values() if node.is_master), default=0)
    committed, witness = max(((receipt.tid, number) for number, receipt in receipts.items()), default=(0, 0))
    return Evidence(newest, committed, witness)


def is_wholly_restored(nodes: Mapping[int, History], masters: int, acknowledged: int) -> bool:
    """Return whether several masters are all present, and lack a client's write. One restored image cannot do that."""
    lacking = [node for node, held in nodes.items() if held.is_master and held.tid and held.lacks(acknowledged)]
    return len(lacking) == masters > 1


def with_own_write(evidence: Evidence, nodes: Mapping[int, History], masters: int, acknowledged: int) -> Evidence:
    """Add the tid of a write that was acknowledged to the client. Raises DivergedError if a later version lacks it."""
    if is_wholly_restored(nodes, masters, acknowledged):
        return evidence
    if any(held.is_master and held.tid >= acknowledged and held.lacks(acknowledged) for held in nodes.values()):
        raise _rollback()
    return evidence._replace(committed=acknowledged, witness=None) if acknowledged > evidence.committed else evidence


def _rollback() -> DivergedError:
    return DivergedError(
        "the usable masters lack a write that was acknowledged to this client: an image was restored from a backup; "
        "bring back a master or an image that has it, "
        f"or give it up by removing the file '{RECEIPT_FILE}' from the store's directory"
    )


def refusal_as_too_old(node: int) -> DivergedError:
    """Return the error for a call that would change a node that is ``too_old``."""
    return DivergedError(f"node {node}: {TOO_OLD}")


def refusal(node: int, conflict: str) -> DivergedError:
    """Return the error for a node whose version must not be overwritten."""
    return DivergedError(
        f"node {node} holds acknowledged changes that {conflict}: an image was restored from a backup; "
        "save the files of both sides with 'store rescue', then move the unwanted images away and replace their nodes"
    )
