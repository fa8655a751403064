"""Frame conditions: the state that an operation must not change or depend on.

A ``Frame`` is created before a cluster operation runs, and ``violations`` is called with the result. To see whether a
query depends on members with errors, it is repeated with their slots emptied, and must give the same answer.
"""

from collections.abc import Callable, Iterator, Sequence
from copy import copy
from typing import Any, Final

from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, ChainFlag

ISOLATED: Final = "A member with an error is not changed and does not influence a result"
KEPT: Final = "Lock, unlock and copy keep the PFS, the number of slots and the kind of element"
CLEARED: Final = "After unlock and copy no flag of a decision is set, and only unlock keeps the error"
QUERIES: Final = ("need_resize", "type", "modified", "bref", "isunlinked", "rdata", "wdata")
"""Operations without effects, which can be repeated. The others are compared with the error-free members' state."""


def _state(chain: Chain) -> tuple[object, int, int]:
    """Return a chain's state without what references and locks change: their counts, and whether data is loaded."""
    return copy(chain.bref), chain.bytes, chain.flags


class Frame:
    """The state of an operation's clusters before it runs."""

    def __init__(self, operation: Callable[..., Any], args: Sequence[object]) -> None:
        self._operation = operation
        self._args = args
        self._clusters = [argument for argument in args if isinstance(argument, Cluster)]
        self._errored = {
            chain: _state(chain) for cluster in self._clusters for _, chain in cluster.members() if chain.error
        }
        self._before = [(cluster.pmp, cluster.nchains, cluster.ddflag, cluster.error) for cluster in self._clusters]

    def violations(self, result: object) -> Iterator[str]:
        """Yield the frame conditions that the operation has violated."""
        name = self._operation.__name__
        for chain, state in self._errored.items():
            by_another_client = name != "delete" and chain.flags & ~state[-1] & ChainFlag.DELETED
            if chain.error and _state(chain) != state and not by_another_client:
                yield ISOLATED
        if self._errored and name in QUERIES and result != self._without_errored_members():
            yield ISOLATED
        if name in ("lock", "unlock", "copy"):
            after = result if isinstance(result, Cluster) else self._clusters[0]
            *kept, error = self._before[0]
            if [after.pmp, after.nchains, after.ddflag] != kept:
                yield KEPT
            if name != "lock" and (after.flags & CLUSTER_ZFLAGS or after.error != (error if name == "unlock" else 0)):
                yield CLEARED

    def _without_errored_members(self) -> object:
        hidden = [
            (item, item.chain) for cluster in self._clusters for item in cluster.array if item.chain in self._errored
        ]
        for item, _ in hidden:
            item.chain = None
        try:
            return self._operation(*self._args)
        finally:
            for item, chain in hidden:
                item.chain = chain
