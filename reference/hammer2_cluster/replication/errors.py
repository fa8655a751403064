"""The errors of both clusters. After any of them except UnknownOutcomeError, the change will never take effect."""

from hammer2_cluster.core.errors import (
    DamagedError,
    DivergedError,
    ExistsError,
    NoQuorumError,
    NoSpaceError,
    NotFoundError,
    StoreError,
    TimedOutError,
)
from hammer2_cluster.core.errors import FilesystemError as ClusterError
from hammer2_cluster.replication.session.sessions import Unwritten

__all__ = [
    "ClusterError",
    "DamagedError",
    "DivergedError",
    "ExistsError",
    "NoQuorumError",
    "NoSpaceError",
    "NotFoundError",
    "StoreError",
    "TimedOutError",
    "UnknownOutcomeError",
]


class UnknownOutcomeError(Unwritten):
    """The commit began and was not acknowledged. The change takes effect as a whole or not at all."""
