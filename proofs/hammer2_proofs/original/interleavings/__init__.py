"""Lock, modify, unlock, fail, reconnect and resync on the reference cluster, in random order and in every order.

Start with ``machine``, which has the six rules and the invariants. ``exhaustive`` enumerates the same rules.
"""

from hammer2_proofs.original.interleavings.bounds import Bounds
from hammer2_proofs.original.interleavings.exhaustive import SearchResult, search
from hammer2_proofs.original.interleavings.machine import InterleavingMachine

__all__ = ["Bounds", "InterleavingMachine", "SearchResult", "search"]
