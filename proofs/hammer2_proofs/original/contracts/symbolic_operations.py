"""Let CrossHair check whole operations: resolve, lock, unlock, modify and modsync.

CrossHair does not run a coroutine's body. So it checks a plain function that assumes the operation's preconditions,
runs the body to its end, and returns the postcondition that fails, if any.

The bounds: all repairs, and an inode on a PFS of a given number of masters. Any member may be absent. Tids, flags,
errors and the previous focus are arbitrary, and each call of the chain layer may fail.
"""

import inspect
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace
from typing import Any, Final, cast
from unittest.mock import patch

import icontract
from crosshair.core import SymbolicFactory, register_type

from hammer2_cluster.original import locking, membership, modifying
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Chain, Cluster, Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_proofs.original.contracts.symbolic_clusters import MEMBERS, WORD_BITS, flag_word, make_cluster, number
from hammer2_spec.original.semantics import REPAIRED_2
from hammer2_spec.vocabulary import INODE_BYTES, MAXCLUSTER, BrefType, ChainFlag, Error, PfsType

OPERATIONS: Final = (locking.resolve, locking.lock, locking.unlock, modifying.modify, modifying.modsync)


class SymbolicNodes:
    """The arguments of one operation, and the chain layer below it."""

    def __init__(self, make: SymbolicFactory, masters: int = MEMBERS) -> None:
        pfs = Pfs(0, [PfsType.MASTER] * masters + [PfsType.NONE] * (MAXCLUSTER - masters), masters)
        self.cluster: Final = make_cluster(make, pfs, masters)
        self.flags: Final = flag_word(make, WORD_BITS, "flags")
        self.errors: Final = [number(make, max(Error), f"error{slot}") for slot in range(masters)]
        """The result of each member's call."""
        self.is_loaded: Final = [number(make, 1, f"is_loaded{slot}") for slot in range(masters)]
        for slot, chain in self.cluster.members():
            chain.id = slot
            chain.bref.type = BrefType.INODE
            chain.bytes = INODE_BYTES
            chain.locks = 0

    def __repr__(self) -> str:
        return f"cluster={self.cluster}, flags={self.flags}, errors={self.errors}"

    def load_some_members(self) -> None:
        """Give data to an arbitrary set of members."""
        for slot, chain in self.cluster.members():
            if self.is_loaded[slot]:
                chain.data = _EMPTY_INODE.copy()

    async def lock(self, chain: Chain, _how: int) -> None:
        """Lock a chain, which may turn out to be unreadable."""
        chain.locks += 1
        chain.error = self.errors[chain.id]

    def unlock(self, chain: Chain) -> None:
        """Unlock a chain."""
        chain.locks -= 1

    async def modify(self, chain: Chain, _flags: int) -> None:
        """Make a chain writable, or fail."""
        chain.error = self.errors[chain.id]
        if not chain.error:
            chain.flags |= ChainFlag.MODIFIED
            chain.data = _EMPTY_INODE.copy()

    def ref(self, chain: Chain) -> None:
        """Add a reference."""
        chain.refs += 1

    def kfree(self, cluster: Cluster) -> None:
        """Do nothing: the garbage collector frees the cluster."""


_EMPTY_INODE: Final = bytearray(INODE_BYTES)
"""Its copies are concrete. Under CrossHair, a call of ``bytearray`` gives a symbolic one, which is slow."""


def _first_broken(contracts: Iterable[Any], values: Mapping[str, object]) -> str:
    for contract in contracts:
        if not contract.condition(**{name: values[name] for name in contract.condition_args}):
            return str(contract.description)
    return ""


@contextmanager
def as_plain_function(operation: Callable[..., Any], masters: int = MEMBERS) -> Iterator[Callable[..., str]]:
    """Yield a function whose contract holds exactly if all contracts of the operation do."""
    declared = cast("Any", icontract._checkers.find_checker(operation))  # noqa: SLF001 - icontract documents it for tools
    preconditions = [contract for group in declared.__preconditions__ for contract in group]
    body = inspect.unwrap(operation)
    is_coroutine = inspect.iscoroutinefunction(body)
    parameters = list(inspect.signature(body).parameters)

    class Nodes(SymbolicNodes):
        """CrossHair builds an argument from its type, so each number of masters needs a type."""

    register_type(Nodes, lambda make: Nodes(make, masters))

    def meets_preconditions(nodes: SymbolicNodes) -> bool:
        if body.__name__ == "modsync":  # the others never read a member's earlier data
            nodes.load_some_members()
        return not _first_broken(preconditions, arguments_for(nodes))

    def arguments_for(nodes: SymbolicNodes) -> dict[str, Any]:
        on = Sequential(cast("ChainLayer", nodes), REPAIRED_2)
        return dict(zip(parameters, (on, nodes.cluster, nodes.flags), strict=False))

    @icontract.require(meets_preconditions, enabled=True)
    @icontract.ensure(lambda result: result == "", enabled=True)
    def broken_postcondition(nodes: Nodes) -> str:
        arguments = arguments_for(nodes)
        old = {
            snapshot.name: snapshot.capture(**{name: arguments[name] for name in snapshot.args})
            for snapshot in declared.__postcondition_snapshots__
        }
        result = body(**arguments)
        if is_coroutine:
            result = arguments["on"].run(result)
        return _first_broken(
            declared.__postconditions__, {**arguments, "result": result, "OLD": SimpleNamespace(**old)}
        )

    # CrossHair would test the postconditions of a called coroutine before its body has run.
    with ExitStack() as stack:
        for module in (locking, membership):
            for name in {"unlock", "ref", "resolve", "tid_of"} & vars(module).keys():
                stack.enter_context(patch.object(module, name, inspect.unwrap(getattr(module, name))))
        yield broken_postcondition
