"""HAMMER2's cluster layer, one step at a time: lock, modify, fail and resync.

``ReferenceCluster`` is the entry. It runs the 33 operations of 2015 (``hammer2_cluster.original``) and the
replication code on disks in memory, in the calling thread. This package only starts that code and reports its results.
"""

from hammer2_cluster.core.outcomes import KernelAssert, KernelPanic, NullDereference
from hammer2_cluster.reference.cluster import ReferenceCluster
from hammer2_cluster.reference.contents import FILE_NAME, MAX_DATA_BYTES, Version
from hammer2_cluster.reference.directory import LockedDirectory
from hammer2_cluster.reference.disk import Phase
from hammer2_cluster.reference.file import LockedFile
from hammer2_cluster.reference.lock import Lock
from hammer2_cluster.reference.read_only import ReadOnlyLock
from hammer2_cluster.reference.soft import SoftLock
from hammer2_cluster.reference.status import Decision, Node, NodeState
from hammer2_cluster.reference.transaction import LockState, RestartedError, WouldBlockError
from hammer2_cluster.replication.errors import (
    ClusterError,
    ExistsError,
    NoQuorumError,
    NoSpaceError,
    NotFoundError,
    StoreError,
    UnknownOutcomeError,
)
from hammer2_cluster.replication.outbox.marks import Conflict

__all__ = [
    "FILE_NAME",
    "MAX_DATA_BYTES",
    "ClusterError",
    "Conflict",
    "Decision",
    "ExistsError",
    "KernelAssert",
    "KernelPanic",
    "Lock",
    "LockState",
    "LockedDirectory",
    "LockedFile",
    "NoQuorumError",
    "NoSpaceError",
    "Node",
    "NodeState",
    "NotFoundError",
    "NullDereference",
    "Phase",
    "ReadOnlyLock",
    "ReferenceCluster",
    "RestartedError",
    "SoftLock",
    "StoreError",
    "UnknownOutcomeError",
    "Version",
    "WouldBlockError",
]
