"""An operation neither leaks nor loses a reference, a lock or a cluster (C21, C22, C30).

A cluster holds one reference on each member for each of its own references, and one lock if it is locked.
"""

from collections import defaultdict
from typing import Final

from hammer2_spec.original.cluster_rules import ChainView, ClusterView, chains_of
from hammer2_spec.original.effects.entry import Old
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, ClusterFlag

_LOCKED: Final = int(ClusterFlag.LOCKED)
_OTHER_FLAGS: Final = ~int(CLUSTER_ZFLAGS | ClusterFlag.LOCKED)


def _clusters(old: Old) -> list[ClusterView]:
    """Return the clusters that the operation was given or has allocated."""
    return [*old.entry.before, *old.entry.last_calls("kmalloc")]


def references_and_locks_are_conserved(OLD: Old) -> bool:
    """For each chain, those that the clusters held and those gained since are the ones that the clusters hold now."""
    refs: dict[ChainView, int] = defaultdict(int)
    locks: dict[ChainView, int] = defaultdict(int)
    for before in OLD.entry.before.values():
        for chain in before.members.values():
            refs[chain] += before.refs
            locks[chain] += before.flags & _LOCKED != 0
    for chain, gained_refs, gained_locks in OLD.entry.gains():
        refs[chain] += gained_refs
        locks[chain] += gained_locks
    for cluster in _clusters(OLD):
        for chain in chains_of(cluster):
            refs[chain] -= cluster.refs
            locks[chain] -= cluster.flags & _LOCKED != 0
    return not any(refs.values()) and not any(locks.values())


def a_cluster_is_freed_with_its_last_reference(result: object, OLD: Old) -> bool:
    """A cluster is freed and emptied exactly if it has no reference. A new one is freed or returned."""
    freed = OLD.entry.last_calls("kfree")
    returned = result if isinstance(result, tuple) else (result,)
    for cluster in _clusters(OLD):
        if cluster in freed:
            if cluster.refs != 0 or chains_of(cluster):
                return False
        elif cluster.refs <= 0 or not (cluster in OLD.entry.before or cluster in returned):
            return False
    return True


def each_cluster_keeps_its_pfs_and_its_other_flags(OLD: Old) -> bool:
    """Of an argument's flags, only LOCKED and those of the decision change."""
    for cluster, before in OLD.entry.before.items():
        if cluster.pmp is not before.pmp or (cluster.flags ^ before.flags) & _OTHER_FLAGS:
            return False
    return True
