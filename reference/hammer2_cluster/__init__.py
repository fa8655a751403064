"""HAMMER2's cluster layer, implemented in Python under contracts. Start with ``ReferenceCluster``.

``original`` is the reference for hammer2_cluster.c of 2015, which ``ReferenceCluster`` runs in memory. The ``runners``
let its operations go on without a slow node. ``replication`` adds commit, failure and resync, on the disks of
``storage``. ``upstream`` is the reference for the C file's successors of 2020. ``store`` is a replicated file store on
the same layers; ``create`` makes one.
"""

from importlib import import_module
from typing import TYPE_CHECKING

__all__ = [
    "Cluster",
    "ClusterError",
    "Conflict",
    "DamagedError",
    "DivergedError",
    "ExistsError",
    "NoQuorumError",
    "NoSpaceError",
    "NotFoundError",
    "ReferenceCluster",
    "SoftMember",
    "Status",
    "StoreError",
    "TimedOutError",
    "UnknownOutcomeError",
    "attach",
    "create",
    "detach",
    "open",
    "rescue",
    "status",
]

if TYPE_CHECKING:
    from hammer2_cluster.reference import ReferenceCluster
    from hammer2_cluster.replication.errors import (
        ClusterError,
        DamagedError,
        DivergedError,
        ExistsError,
        NoQuorumError,
        NoSpaceError,
        NotFoundError,
        StoreError,
        TimedOutError,
        UnknownOutcomeError,
    )
    from hammer2_cluster.store.api.cluster import Cluster
    from hammer2_cluster.store.api.monitoring.health import Status
    from hammer2_cluster.store.api.opening import attach, create, detach, open, rescue, status  # noqa: A004 - like gzip.open
    from hammer2_cluster.store.api.soft import Conflict, SoftMember
else:

    def __getattr__(name: str) -> object:
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        if name == "ReferenceCluster":
            return import_module(f"{__name__}.reference").ReferenceCluster
        if name in ("Conflict", "SoftMember"):
            return getattr(import_module(f"{__name__}.store.api.soft"), name)
        module = "replication.errors" if name.endswith("Error") else "store.api.opening"
        return getattr(import_module(f"{__name__}.{module}"), name)

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})
