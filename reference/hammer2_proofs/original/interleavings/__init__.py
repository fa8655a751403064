"""Lock, modify, unlock, fail, reconnect and resync: in random order, and in every order.

Read ``subject``, ``rules``, ``invariants`` and ``machine`` first. Each of three subjects has a folder:

- ``model``: the real operations over plain values, which ``fixed_point`` explores completely.
- ``cluster``: the reference cluster, with its real commit and resync.
- ``designs``: another implementation, which a user tests from pytest.
"""

from hammer2_proofs.original.interleavings.bounds import Bounds
from hammer2_proofs.original.interleavings.cluster.exhaustive import SearchResult, search
from hammer2_proofs.original.interleavings.cluster.machine import InterleavingMachine
from hammer2_proofs.original.interleavings.designs.gaps import UndecidedError
from hammer2_proofs.original.interleavings.designs.injector import Faults
from hammer2_proofs.original.interleavings.designs.machine import ImplementationMachine, Report, check_implementation
from hammer2_proofs.original.interleavings.designs.subject import Implementation, Refused
from hammer2_proofs.original.interleavings.machine import Machine

__all__ = [
    "Bounds",
    "Faults",
    "Implementation",
    "ImplementationMachine",
    "InterleavingMachine",
    "Machine",
    "Refused",
    "Report",
    "SearchResult",
    "UndecidedError",
    "check_implementation",
    "search",
]
