"""A client for the programs that expects no result itself, so that it works under any runner."""
# ruff: noqa: D102 - each method calls the operation that the method of the same name in ``Client`` checks

from collections.abc import Callable, Sequence
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import accessors, data, life_cycle, locking, lookups, modifying, topology
from hammer2_cluster.original.matching import element, identity_of
from hammer2_cluster.original.membership import writable_at_once
from hammer2_cluster.original.objects import Chain, Cluster, Iocb, Pfs
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.snapshot import snapshot
from hammer2_cluster.runners.loading import load_first
from hammer2_proofs.original.operations.chain_model import EDITED, Chooser, NodeSpec
from hammer2_proofs.original.operations.client import KEYBITS
from hammer2_proofs.original.operations.judge import Judge, is_cluster
from hammer2_proofs.original.operations.reading import SCAN_LIMIT
from hammer2_spec import cluster_rules as rules
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import INODE_BYTES, KEY_MAX, BrefType, ChainFlag, Delete, Insert, Lookup, OpFlag, Resolve

FAILED: Final = "failed"
"""The result of a call that reports any error."""


class Call(NamedTuple):
    """A call that has returned."""

    name: str
    flags: object
    """Its last argument, if that is a number."""
    result: object
    """The part of its result that must not depend on the order of the answers."""
    given: tuple[Cluster, ...]
    refs: tuple[int, ...]
    """The references of those clusters before the call."""
    returned: tuple[Cluster, ...]
    written: Cluster | None
    """The cluster that a successful write has changed."""


def edit(cluster: Cluster, offset: int, byte: int, clear_embedded: bool) -> None:
    """Change the focus's data, as a caller does between ``modify`` and ``modsync``. This counts as a call."""
    content = deref(data.wdata(cluster).data)
    content[offset] = byte
    if clear_embedded and content[modifying.INODE_OP_FLAGS] & OpFlag.DIRECTDATA:
        content[modifying.INODE_OP_FLAGS] &= ~OpFlag.DIRECTDATA
        content[modifying.TABLE] = bytes(len(content[modifying.TABLE]))


EDIT: Final = edit.__name__


async def resolve(on: Runner, cluster: Cluster) -> int:
    """Resolve a cluster, and return its error. The operation cannot wait, so its caller does."""
    await on.known(cluster)
    locking.resolve(on, cluster)
    return cluster.error


def _status(error: object) -> object:
    return FAILED if error else None


def _presence(result: object) -> object:
    return FAILED if result is None else None


def _itself(result: object) -> object:
    return result


class Caller(Judge):
    """Makes the calls of a program. A subclass chooses the runner, and observes the calls."""

    def __init__(self, specs: Sequence[NodeSpec], nmasters: int | None, semantics: Semantics, chooser: Chooser) -> None:
        super().__init__(specs, nmasters, semantics, chooser)
        self.held: list[Cluster] = []
        """The program's clusters, in the order in which it got them."""
        self._key_after: dict[Cluster, int] = {}
        """The first key behind each element that was found. Its members may all be lost before the scan goes on."""

    def before_call(self) -> None:
        """Prepare a call."""

    def after_call(self, call: Call) -> None:
        """Observe a call."""

    def call(
        self,
        operation: Callable[..., Any],
        *args: object,
        shows: Callable[[Any], object] = _status,
        writes: Cluster | None = None,
    ) -> Any:  # noqa: ANN401 - whatever it returns
        """Run an operation. shows: reduces its result to ``Call.result``."""
        self.before_call()
        given = tuple(filter(is_cluster, args))
        refs = tuple(cluster.refs for cluster in given)
        result = self.do(operation, *args)
        returned = tuple(filter(is_cluster, result if isinstance(result, tuple) else [result]))
        self.held += [cluster for cluster in returned if cluster not in self.held]
        shown = shows(result)
        written = None if writes is None or shown == FAILED else (*returned, writes)[0]
        flags = args[-1] if isinstance(args[-1], int) else None
        self.after_call(Call(operation.__name__, flags, shown, given, refs, returned, written))
        return result

    # ---- references and locks

    def top(self, nchains: int | None = None) -> Cluster:
        self.held.append(super().top(nchains))
        return self.held[-1]

    def from_chain(self, chain: Chain) -> Cluster:
        chain.refs += 1
        self.run(self.model.lock(chain, Resolve.ALWAYS | Resolve.NOREF))
        cluster: Cluster = self.call(life_cycle.from_chain, chain, shows=lambda made: _status(made.error))
        return cluster

    def lock(self, cluster: Cluster, how: int = Resolve.ALWAYS) -> bool:
        return not self.call(locking.lock, cluster, how)

    def unlock(self, cluster: Cluster) -> None:
        self.call(locking.unlock, cluster)

    def ref(self, cluster: Cluster) -> None:
        self.call(life_cycle.ref, cluster)

    def drop(self, cluster: Cluster) -> None:
        self.call(life_cycle.drop, cluster)

    def resolve(self, cluster: Cluster) -> None:
        self.call(resolve, cluster)

    def copy(self, cluster: Cluster) -> Cluster:
        new: Cluster = self.call(life_cycle.copy, cluster, shows=_presence)
        self._ask_any_member(new)
        return new

    # ---- looking up

    def open(self, cluster: Cluster, flags: int = 0) -> Cluster | None:
        parent: Cluster | None = self.call(lookups.lookup_init, cluster, flags, shows=_presence)
        return parent

    def close(self, cluster: Cluster | None) -> None:
        self.call(lookups.lookup_done, cluster)

    def _search(self, operation: Callable[..., Any], parent: Cluster, *args: object) -> tuple[Cluster | None, int]:
        def shows(result: tuple[Cluster | None, int]) -> object:
            found, _ = result
            if found is not None:
                bref = rules.chains_of(found)[0].bref
                self._key_after[found] = (bref.key + 2**bref.keybits) & KEY_MAX
            if parent.error or (found is not None and found.error):
                return FAILED
            return None if found is None else (element(data.rdata(found)), found.ddflag)

        result: tuple[Cluster | None, int] = self.call(operation, parent, *args, shows=shows)
        return result

    def lookup(
        self, parent: Cluster, beg: int, end: int, flags: int = 0, key_next: int | None = None
    ) -> tuple[Cluster | None, int]:
        return self._search(lookups.lookup, parent, beg if key_next is None else key_next, beg, end, flags)

    def next(
        self, parent: Cluster, cluster: Cluster, end: int, key_next: int, flags: int = 0
    ) -> tuple[Cluster | None, int]:
        return self._search(lookups.next, parent, cluster, key_next, self._key_after[cluster], end, flags)

    def scan(self, parent: Cluster, beg: int = 0, end: int = KEY_MAX, *, by_key: bool = False, flags: int = 0) -> None:
        found, key_next = self.lookup(parent, beg, end, flags)
        for _ in range(SCAN_LIMIT):
            if found is None:
                return
            if by_key:
                (self.drop if flags & Lookup.NOLOCK else self.unlock)(found)
                found, key_next = self.lookup(parent, key_next, end, flags) if key_next else (None, 0)
            else:
                found, key_next = self.next(parent, found, end, key_next, flags)
        self.demand(False, "A scan ends")

    def parent(self, cluster: Cluster) -> Cluster:
        def shows(above: Cluster) -> object:
            return FAILED if above.error or cluster.error else (above.pmp is None, identity_of(data.rdata(above)))

        above: Cluster = self.call(lookups.parent, cluster, shows=shows)
        return above

    # ---- reading

    def load(self, cluster: Cluster) -> None:
        delivered: list[Iocb] = []

        def shows(_: None) -> object:
            self.await_callback(delivered)
            self.demand(len(delivered) == 1, "The callback is made once", f"{len(delivered)} times")
            iocb = delivered.pop()
            self.history.loaded(cluster, iocb)
            if iocb.chain is None:
                return FAILED
            content: Any = iocb.chain.data or iocb.dio
            return content[EDITED], self.tid(iocb.chain)

        self.call(data.load_async, cluster, delivered.append, None, shows=shows)
        if rules.is_locked(cluster):
            self.call(load_first, cluster, delivered.append, shows=shows)

    def await_callback(self, delivered: list[Iocb]) -> None:  # noqa: ARG002 - all reads end here
        """Let reads end until a load has called back."""
        self.model.deliver()

    def _ask_any_member(self, cluster: Cluster) -> None:
        self.call(accessors.isunlinked, cluster, self.on.semantics, shows=_itself)
        self.call(accessors.need_resize, cluster, 2**13, self.on.semantics, shows=_itself)

    def look(self, cluster: Cluster) -> None:
        """Call the accessors. One flag is left set and one is cleared again, so that a node shows either miss."""
        self.call(accessors.type, cluster, shows=_itself)
        self.call(accessors.bref, cluster, shows=lambda bref: (bref.type, bref.methods))
        self.call(accessors.modified, cluster, shows=lambda _: None)  # other clients may modify a single node
        self.call(data.rdata, cluster, shows=identity_of)
        self.call(life_cycle.wait, cluster)
        self.call(accessors.set_chainflags, cluster, ChainFlag.UNLINKED | ChainFlag.BMAPUPD, self.on.semantics)
        self._ask_any_member(cluster)
        self.call(accessors.clr_chainflags, cluster, ChainFlag.UNLINKED, self.on.semantics)
        self.call(accessors.isunlinked, cluster, self.on.semantics, shows=_itself)
        self.call(accessors.setflush, cluster)

    # ---- writing

    def modify(self, cluster: Cluster, flags: int = 0) -> bool:
        return not self.call(modifying.modify, cluster, flags, writes=cluster)

    def modify_ip(self, cluster: Cluster, number: int = 0) -> bool:
        inode = self.model.inodes[number]
        return self.call(modifying.modify_ip, inode, cluster, 0, shows=_presence, writes=cluster) is not None

    def edit(self, cluster: Cluster, offset: int, byte: int, *, clear_embedded: bool = False) -> bool:
        self.call(edit, cluster, offset, byte, clear_embedded)
        self.history.edited(cluster, offset, byte)
        return not self.call(modifying.modsync, cluster, writes=cluster)

    def set_check(self, cluster: Cluster, check: int) -> None:
        """The operation has no result, so it counts as failed if it has found no member to write."""
        self.call(
            accessors.setmethod_check, cluster, check, shows=lambda _: _status(not writable_at_once(self.on, cluster))
        )

    def resize(self, parent: Cluster, cluster: Cluster, nradix: int) -> bool:
        return not self.call(modifying.resize, None, parent, cluster, nradix, 0, writes=cluster)

    def create(
        self,
        parent: Cluster,
        key: int,
        supplied: Cluster | None = None,
        *,
        type: int = BrefType.INODE,
        pfs: Pfs | None = None,
        flags: int = Insert.PFSROOT,
    ) -> Cluster | None:
        args = pfs, parent, supplied, key, KEYBITS, type, INODE_BYTES, flags
        error, made = self.call(topology.create, *args, shows=lambda result: _status(result[0]), writes=parent)
        return None if error else made

    def delete(self, parent: Cluster | None, cluster: Cluster, flags: int = Delete.NOSTATS) -> bool:
        return not self.call(topology.delete, parent, cluster, flags, writes=cluster)

    def rename(self, parent: Cluster, cluster: Cluster, key: int | None) -> bool:
        new_key = None if key is None else (key, KEYBITS)
        return not self.call(topology.rename, parent, cluster, 0, new_key, writes=cluster)

    def snapshot(self, cluster: Cluster) -> bool:
        return not self.call(snapshot, cluster, "now", writes=cluster)
