"""Let CrossHair check whole operations: resolve, lock, unlock, modify and modsync.

CrossHair does not run a coroutine's body. So it checks a plain function that assumes the operation's preconditions,
runs the body to its end, and returns the postcondition that fails, if any.

``bounds`` states which inputs are covered.
"""

import inspect
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, Final, cast

import icontract
from crosshair import NoTracing, SymbolicFactory, register_type

from hammer2_cluster.core.enforcement import Check, Contracts, Values
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import locking, modifying
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Chain, Cluster, Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_proofs.original.contracts.bounds import MEMBERS, MODSYNC_REFS
from hammer2_proofs.original.contracts.symbolic_clusters import make_cluster
from hammer2_proofs.symbolic.words import WORD_BITS, flag_word, number
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import INODE_BYTES, MAXCLUSTER, NMASTERS_MAX, BrefType, ChainFlag, Error, PfsType

OPERATIONS: Final = (locking.resolve, locking.lock, locking.unlock, modifying.modify, modifying.modsync)


class SymbolicNodes:
    """The arguments of one operation, and the chain layer below it."""

    def __init__(self, make: SymbolicFactory, operation: Callable[..., Any], masters: int) -> None:
        # Each runner calls resolve, but under the sequential one no other operation meets a late member.
        is_resolve = operation is locking.resolve
        nmasters = number(make, NMASTERS_MAX, "nmasters") if is_resolve else masters
        pfs = Pfs(0, [PfsType.MASTER] * masters + [PfsType.NONE] * (MAXCLUSTER - masters), nmasters)
        self.cluster: Final = make_cluster(make, pfs, masters)
        if operation is modifying.modsync:
            self.cluster.refs = number(make, MODSYNC_REFS, "refs", low=1)
        self.flags: Final = flag_word(make, WORD_BITS, "flags")
        self.errors: Final = [number(make, max(Error), f"error{slot}") for slot in range(masters)]
        """The result of each member's call."""
        self.is_loaded: Final = [number(make, 1, f"is_loaded{slot}") for slot in range(masters)]
        for slot, item in enumerate(self.cluster.array):
            if not is_resolve:
                item.owes = 0
            if item.chain is not None:
                item.chain.id = slot
                item.chain.bref.type = BrefType.INODE
                item.chain.bytes = INODE_BYTES

    def __repr__(self) -> str:
        cluster = self.cluster
        lines = [
            f"cluster: refs {cluster.refs}, flags {cluster.flags:#x}, error {cluster.error}, ddflag {cluster.ddflag}",
            f"nchains {cluster.nchains}, pfs_nmasters {deref(cluster.pmp).pfs_nmasters}",
            f"flags of the call: {self.flags:#x}",
        ]
        for slot, item in enumerate(cluster.array):
            if chain := item.chain:
                lines.append(
                    f"slot {slot}{' (the focus)' if chain is cluster.focus else ''}: tid {chain.bref.mirror_tid}, "
                    f"error {chain.error}, flags {chain.flags:#x}, refs {chain.refs}, locks {chain.locks}, "
                    f"owes {item.owes}, loaded {self.is_loaded[slot]}, next error {self.errors[slot]}"
                )
                lines.append(f"    {chain.bref}")
        return "".join(f"\n    {line}" for line in lines)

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

    def drop(self, chain: Chain) -> None:
        """Release a reference."""
        chain.refs -= 1

    def kfree(self, cluster: Cluster) -> None:
        """Do nothing: the garbage collector frees the cluster."""


_EMPTY_INODE: Final = bytearray(INODE_BYTES)
"""Its copies are concrete. Under CrossHair, a call of ``bytearray`` gives a symbolic one, which is slow."""


def as_plain_function(operation: Callable[..., Any], masters: int = MEMBERS) -> Callable[..., str]:
    """Return a function whose contract holds exactly if all contracts of the operation do, except the costly."""
    checks = Contracts(operation).checks_of({"on": Sequential(cast("ChainLayer", None), REPAIRED)})
    body = inspect.unwrap(operation)
    is_coroutine = inspect.iscoroutinefunction(body)
    parameters = list(inspect.signature(body).parameters)

    class Nodes(SymbolicNodes):
        """CrossHair builds an argument from its type, so each number of masters needs a type."""

    register_type(Nodes, lambda make: Nodes(make, operation, masters))

    def meets_preconditions(nodes: SymbolicNodes) -> bool:
        if body.__name__ == "modsync":  # the others never read a member's earlier data
            nodes.load_some_members()
        return not _first_failed(checks.preconditions, arguments_for(nodes))

    def arguments_for(nodes: SymbolicNodes) -> dict[str, Any]:
        with NoTracing():  # type: ignore[no-untyped-call] # a traced call of dict gives a slow, symbolic one
            on = Sequential(cast("ChainLayer", nodes), REPAIRED)
            return dict(zip(parameters, (on, nodes.cluster, nodes.flags), strict=False))

    @icontract.require(meets_preconditions, enabled=True)
    @icontract.ensure(lambda result: result == "", enabled=True)
    def broken_postcondition(nodes: Nodes) -> str:
        arguments = arguments_for(nodes)
        old = {snapshot.declared.name: _evaluate(snapshot, arguments) for snapshot in checks.snapshots}
        result = body(**arguments)
        if is_coroutine:
            result = arguments["on"].run(result)
        return _first_failed(checks.postconditions, {**arguments, "result": result, "OLD": SimpleNamespace(**old)})

    return broken_postcondition


def _evaluate(check: Check, values: Values) -> object:
    return check.condition(*[values.get(name) for name in check.names])


def _first_failed(checks: list[Check], values: Values) -> str:
    """Describe the first contract that these values break, or return an empty string."""
    for check in checks:
        if not _evaluate(check, values):
            return str(check.declared.description)
    return ""
