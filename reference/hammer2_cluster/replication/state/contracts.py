"""Conditions for the contracts on promises, commits, admission, resync and replacement.

They count votes without the protocol's own helpers, and stay true whatever other threads do next.
"""

from hammer2_cluster.core import contracts
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.storage.tree.volume import Volume


@contracts.require(lambda votes, masters: 0 <= votes <= masters, costly=True)
@contracts.ensure(
    lambda votes, masters, result: result == (masters - votes < votes), "the others are fewer", costly=True
)
def is_majority(votes: int, masters: int) -> bool:
    """Return whether any two sets of so many masters intersect."""
    return votes > masters // 2


def is_promised(control: Control, c: int) -> bool:
    """Return whether a majority has promised a client's epoch or a later one, or has lost its disk."""
    state = control.state
    masters = control.setup.masters
    votes = sum(node.promised >= state.clients[c].epoch or node.media_lost > 0 for node in state.nodes[:masters])
    return not control.setup.promise or is_majority(votes, masters)  # ablations run without promises


def is_durable(control: Control, c: int) -> bool:
    """Return whether a majority has flushed a client's version or a later one, or has lost its disk."""
    state = control.state
    masters = control.setup.masters
    votes = sum(node.durable_tid >= state.clients[c].tid or node.media_lost > 0 for node in state.nodes[:masters])
    return is_majority(votes, masters)


def is_confirmed(volume: Volume, tid: int) -> bool:
    """Return whether both headers of a generation at or after this tid were written."""
    return volume.prepared is None and volume.header.mirror_tid >= tid
