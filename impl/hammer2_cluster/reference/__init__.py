"""HAMMER2's cluster layer, one step at a time: lock, modify, fail and resync.

``ReferenceCluster`` is the entry. It runs the port of hammer2_cluster.c (``hammer2_cluster.original``) and the
replication code on disks in memory, in the calling thread. This package only starts that code and reports its results.
"""

from hammer2_cluster.core.outcomes import KernelAssert, KernelPanic, NullDereference
from hammer2_cluster.reference.cluster import ReferenceCluster
from hammer2_cluster.reference.disk import Phase
from hammer2_cluster.reference.file import LockedFile
from hammer2_cluster.reference.status import Decision, Node, NodeState
from hammer2_cluster.reference.transaction import LockState, WouldBlockError

__all__ = [
    "Decision",
    "KernelAssert",
    "KernelPanic",
    "LockState",
    "LockedFile",
    "Node",
    "NodeState",
    "NullDereference",
    "Phase",
    "ReferenceCluster",
    "WouldBlockError",
]
