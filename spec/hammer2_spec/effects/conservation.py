"""An operation neither leaks nor loses a reference, a lock or a cluster (C21, C22, C30).

A cluster holds one reference on each member for each of its own references, and one lock if it is locked.
"""

from collections import defaultdict
from typing import Final

from hammer2_spec.breach import Breach, Holds, Stage, chain_text
from hammer2_spec.cluster_rules import ChainView, ClusterView, chains_of
from hammer2_spec.effects.entry import Old
from hammer2_spec.vocabulary import ClusterFlag

_LOCKED: Final = int(ClusterFlag.LOCKED)


def _clusters(old: Old) -> list[ClusterView]:
    """Return the clusters that the operation was given or has allocated."""
    return [*old.entry.before, *old.entry.last_calls("kmalloc")]


def references_and_locks_are_conserved(OLD: Old) -> Holds:
    """A cluster holds one reference on each member for each of its own references, and one lock if it is LOCKED.

    The calls must take and release exactly the difference. A search or an insertion that replaces the chain in a slot
    moves only one reference and one lock, so the operation moves the cluster's other references.
    """
    surplus_refs: dict[ChainView, int] = defaultdict(int)
    surplus_locks: dict[ChainView, int] = defaultdict(int)
    for before in OLD.entry.before.values():
        for chain in before.members.values():
            surplus_refs[chain] += before.refs
            surplus_locks[chain] += before.flags & _LOCKED != 0
    for chain, gained_refs, gained_locks in OLD.entry.gains():
        surplus_refs[chain] += gained_refs
        surplus_locks[chain] += gained_locks
    for cluster in _clusters(OLD):
        for chain in chains_of(cluster):
            surplus_refs[chain] -= cluster.refs
            surplus_locks[chain] -= cluster.flags & _LOCKED != 0
    for field, surplus in ("locks", surplus_locks), ("refs", surplus_refs):
        for chain, excess in surplus.items():
            if excess:
                found = getattr(chain, field)
                allowed = f"{found - excess}, for the clusters that hold it now"
                return Breach(Stage.RELEASE, f"`{field}` of {chain_text(chain)}", found, allowed)
    return True


def a_cluster_is_freed_with_its_last_reference(result: object, OLD: Old) -> Holds:
    """A cluster is freed if and only if it has no reference. A new one is freed or returned."""
    freed = OLD.entry.last_calls("kfree")
    returned = result if isinstance(result, tuple) else (result,)
    for cluster in _clusters(OLD):
        if cluster in freed:
            if cluster.refs != 0 or chains_of(cluster):
                return Breach(Stage.RELEASE, f"cluster {cluster.id}", "freed", "without references and members first")
        elif cluster.refs <= 0:
            return Breach(Stage.RELEASE, f"cluster {cluster.id}", f"allocated, with {cluster.refs} references", "freed")
        elif not (cluster in OLD.entry.before or cluster in returned):
            return Breach(Stage.RELEASE, f"the new cluster {cluster.id}", "still allocated", "freed or returned")
    return True
