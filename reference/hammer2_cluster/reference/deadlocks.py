"""The rule that keeps the reference cluster free of deadlock, whatever its callers do.

A call is in order if it locks only at or below its lock's own inode, and asks for no stronger lock than that one. Such
calls cannot wait in a circle. Any other call is served only if it cannot meet a party that may wait for its client:

- A reader must be alone at its nodes. Readers that neither have nor ask for an exclusive lock do not count.
- A writer must not meet a resync. It may wait for a reader, because the first rule keeps that reader from waiting.

The rule also holds at a late node, because ``SteppedEngine`` lets no newcomer overtake the steps that wait there.
"""

from collections.abc import Hashable, Iterator, Mapping
from typing import Any, Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.reference.links.engine import at_its_node
from hammer2_cluster.reference.transaction import Transaction, WouldBlockError
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_spec.cluster_rules import is_locked
from hammer2_spec.vocabulary import BrefType, Lookup, Resolve

_CLIMBING: Final = ("parent", "snapshot")
_MOVING_THE_PARENT: Final = ("lookup", "next", "create", "rename")
_LOCKING: Final = (*_CLIMBING, *_MOVING_THE_PARENT, "lock", "lookup_init", "narrowed", "load_async")


def check_order(transaction: Transaction, operation: str, arguments: Mapping[str, Any]) -> None:
    """Raise WouldBlockError if a call is out of order, and another party is in its way."""
    if operation not in _LOCKING:
        return
    is_upgrade = transaction.shared and _locks_exclusively(operation, arguments)
    if not is_upgrade and _stays_below(deref(transaction.cluster), operation, arguments):
        return
    rival = next(_rivals(transaction, is_upgrade=is_upgrade), None)
    if rival is not None:
        what = "ask for an exclusive lock under a shared one" if is_upgrade else "leave the inode of its lock"
        raise WouldBlockError(
            f"{operation} could deadlock: client {transaction.client} may {what} only while nobody else holds or "
            f"awaits a lock, but {name_of(rival)} does"
        )


def name_of(party: Hashable) -> str:
    """Return the name of a client or of a resync, for messages."""
    return f"client {party}" if isinstance(party, int) else f"the {party}"


def _locks_exclusively(operation: str, arguments: Mapping[str, Any]) -> bool:
    if operation in ("lookup_init", "lookup", "next"):
        return not arguments["flags"] & Lookup.SHARED
    if operation == "lock":
        return not arguments["how"] & Resolve.SHARED
    return operation == "parent"


def _stays_below(own: Cluster, operation: str, arguments: Mapping[str, Any]) -> bool:
    """Return whether the lock's own inode is locked throughout the call, and above all that the call can lock."""
    if operation in _CLIMBING or not is_locked(own):
        return False
    if operation in _MOVING_THE_PARENT and arguments["cparent"] is own:
        return False
    inodes = {chain.hmp: at_its_node(chain) for _, chain in own.members()}
    clusters = [argument for argument in arguments.values() if isinstance(argument, Cluster)]
    chains = (at_its_node(chain) for cluster in clusters for _, chain in cluster.members() if chain.hmp in inodes)
    return all(_is_within(chain, inodes[chain.hmp]) for chain in chains)


def _is_within(chain: StoredChain, inode: StoredChain) -> bool:
    """A detached chain counts, because only its client can reach it."""
    while chain is not inode and chain.parent is not None:
        chain = chain.parent
    return inode.bref.type == BrefType.INODE if chain is inode else chain.bref.type != BrefType.VOLUME


def _rivals(transaction: Transaction, *, is_upgrade: bool) -> Iterator[Hashable]:
    for node, root in transaction.engine.roots().items():
        holders = {holder: None for chain in root.top().subtree() for holder in chain.lock.holders}
        waiting = [party for party, _ in transaction.engine.runner.nodes[node].waits()]
        if not transaction.shared:
            yield from (party for party in (*holders, *waiting) if not isinstance(party, int))
        elif transaction.client in holders:
            chains = (chain for chain in root.top().subtree() if is_upgrade or chain.lock.is_exclusive)
            in_the_way = [holder for chain in chains for holder in chain.lock.holders]
            yield from (party for party in (*in_the_way, *waiting) if party != transaction.client)
