"""Format the numbers in a state for traces.

``m`` is the setup of the model.
"""

from collections.abc import Callable, Mapping

from hammer2_models.replication.protocol.state import Setup, epoch_of, mixture, replacement, sequence_of
from hammer2_models.replication.protocol.tree import MIXED, TreeSetup


def tid(_m: Setup, number: int) -> str:
    """Format a tid as epoch.sequence."""
    return f"{epoch_of(number)}.{sequence_of(number)}"


def writes(m: Setup, content: int) -> str:
    """Format a set of writes: a letter each, + per recorded replacement, ! for a mixture of versions, - if empty."""
    letters = "".join(chr(ord("a") + write) for write in range(m.writes) if content >> write & 1)
    recorded = sum(1 for loss in range(1, m.losses + 1) if content & replacement(m, loss))
    mixture_mark = "!" if content & mixture(m) else ""
    return (letters + "+" * recorded + mixture_mark) or "-"


def clients(m: Setup, mask: int) -> str:
    """Format a set of clients."""
    members = [str(client) for client in range(len(m.views)) if mask >> client & 1]
    if not members:
        return "no client"
    noun = "clients" if len(members) > 1 else "client"
    return f"{noun} {' and '.join(members)}"


def to_clients(m: Setup, mask: int) -> str:
    """Format a set of clients as recipients."""
    return f"to {clients(m, mask)}"


def from_clients(m: Setup, mask: int) -> str:
    """Format a set of clients as senders."""
    return f"from {clients(m, mask)}"


SHOWN: Mapping[str, Callable[[Setup, int], str]] = {
    **dict.fromkeys(("nodes.durable_tid", "nodes.volatile_tid", "nodes.snapshot_tid"), tid),
    **dict.fromkeys(("clients.tid", "clients.prior_tid", "read_tid"), tid),
    **dict.fromkeys(("nodes.durable_content", "nodes.volatile_content", "nodes.snapshot_content"), writes),
    **dict.fromkeys(("clients.content", "clients.prior_content", "known", "read_content", "read_since"), writes),
    "nodes.earlier_records": writes,
    "nodes.replies": to_clients,
    "nodes.cut": from_clients,
}
"""The formatter of each field, keyed by its path."""


def data(_m: TreeSetup, write: int) -> str:
    """Format a leaf's content: the number of the write that produced it, or that it is half copied."""
    return "mixed" if write == MIXED else str(write)


SHOWN_OF_TREES: Mapping[str, Callable[[TreeSetup, int], str]] = {
    "elements.content": data,
    "elements.durable_content": data,
}
"""The formatters of the tree model."""
