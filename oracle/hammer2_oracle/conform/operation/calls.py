"""For each of the 33 operations, the steps by which a caller arrives at its arguments."""

from collections.abc import Callable
from typing import Final, NamedTuple

from hammer2_cluster.original import accessors, data, life_cycle, locking, lookups, modifying, topology
from hammer2_cluster.original.modifying import INODE_OP_FLAGS, INODE_U
from hammer2_cluster.original.objects import Cluster, Inode
from hammer2_cluster.original.snapshot import snapshot
from hammer2_oracle.conform.operation.caller import FREE_KEYS, Caller, DeadEnd, Operation, needed
from hammer2_oracle.conform.operation.worlds import DATA_BYTES, INITIAL_FLAGS
from hammer2_proofs.original.operations.chain_model import Model
from hammer2_spec.original.cluster_rules import chains_of
from hammer2_spec.vocabulary import INODE_BYTES, BrefType, ClusterFlag, Delete, Insert, Lookup, Modify, OpFlag, Resolve

Arguments = tuple[object, ...]


def _referenced(caller: Caller) -> Arguments:
    return (caller.referenced(),)


def _locked(caller: Caller) -> Arguments:
    return (caller.locked_or_searched(),)


def _modified(caller: Caller) -> Arguments:
    return (caller.modified(),)


def _chain_flags(caller: Caller) -> Arguments:
    return caller.referenced(), caller.flags(*INITIAL_FLAGS)


def _need_resize(caller: Caller) -> Arguments:
    parent = caller.directory()
    cluster = caller.element(parent)
    if caller.chance(0.6):  # a node on which this fails keeps its size
        caller.do(modifying.resize, None, parent, cluster, caller.one_of(10, 11, 12), 0)
    return cluster, caller.one_of(caller.one_of(*DATA_BYTES), *(chain.bytes for chain in chains_of(cluster)))


def _setmethod_check(caller: Caller) -> Arguments:
    return caller.modified(), caller.random.randrange(32)


def _from_chain(caller: Caller) -> Arguments:
    node = caller.one_of(*caller.model.nodes)
    chain = caller.one_of(node.super_root, *node.chains)
    chain.refs += 1
    caller.do(Model.lock, caller.model, chain, caller.how() | Resolve.NOREF)
    return (chain,)


def _to_copy(caller: Caller) -> Cluster:
    """Return any cluster, or an inode's own, which can only be copied."""
    if caller.chance(0.8):
        return caller.referenced()
    cluster = caller.roots()
    cluster.flags |= ClusterFlag.INODE
    return cluster


def _copy(caller: Caller) -> Arguments:
    return (_to_copy(caller),)


def _drop(caller: Caller) -> Arguments:
    cluster = caller.referenced()
    if cluster.flags & ClusterFlag.LOCKED:
        caller.do(life_cycle.ref, cluster)
    return (cluster,)


def _resolve(caller: Caller) -> Arguments:
    return (caller.overtaken(caller.locked_or_searched()),)


def _lock(caller: Caller) -> Arguments:
    if caller.chance(0.1):  # the original warns of a second lock, and goes on
        return caller.locked(), caller.how()
    return caller.unlocked(), caller.how() | caller.flags(Resolve.SHARED, Resolve.NOREF, Resolve.RDONLY)


def _unlock(caller: Caller) -> Arguments:
    cluster = caller.locked_or_searched()
    if caller.chance(0.1):  # the first of two unlocks clears LOCKED
        caller.do(locking.unlock, caller.lock(cluster, caller.how()))
    return (cluster,)


def _modify_flags(caller: Caller) -> int:
    return caller.flags(Modify.OPTDATA, Modify.NO_MODIFY_TID, Modify.NOREALLOC)


def _inode(caller: Caller) -> Inode:
    return caller.one_of(*caller.model.inodes)


def _modify(caller: Caller) -> Arguments:
    return caller.overtaken(caller.locked()), _modify_flags(caller)


def _modify_ip(caller: Caller) -> Arguments:
    return _inode(caller), caller.locked(), _modify_flags(caller)


def _modsync(caller: Caller) -> Arguments:
    """Change every byte of the focus, so that each byte shows whether it was copied."""
    cluster = caller.modified()
    focus = needed(cluster.focus)
    content = needed(focus.data)
    op_flags = content[INODE_OP_FLAGS] ^ caller.flags(OpFlag.DIRECTDATA, OpFlag.COPYIDS)
    for start in (0, 1, INODE_U, len(content) - 1):
        content[start:] = caller.random.randbytes(1) * (len(content) - start)
    if focus.bref.type == BrefType.INODE:
        content[INODE_OP_FLAGS] = op_flags
    if caller.chance(0.3):  # another client's lock loads the members that modify could not
        caller.do(locking.lock, caller.do(life_cycle.copy, cluster), Resolve.ALWAYS)
    return (cluster,)


def _lookup_flags(caller: Caller) -> int:
    return caller.loading() | caller.flags(Lookup.NOLOCK, Lookup.SHARED)


def _lookup_init(caller: Caller) -> Arguments:
    return _to_copy(caller), _lookup_flags(caller)


def _lookup_done(caller: Caller) -> Arguments:
    return (None if caller.chance(0.2) else caller.directory(),)


def _to_search(caller: Caller, flags: int) -> Cluster:
    """Return the root directory, or a file. A file with embedded data is its own element."""
    if caller.chance(0.9):
        return caller.directory(flags)
    file = caller.lone_element()
    if any(chain.bref.type != BrefType.INODE for chain in chains_of(file)):
        raise DeadEnd
    return caller.held(needed(caller.do(lookups.lookup_init, file, flags)))


def _lookup(caller: Caller) -> Arguments:
    flags = _lookup_flags(caller)
    parent = _to_search(caller, flags)
    if caller.chance(0.5):
        caller.seek(parent, caller.key_range()[0], flags & Lookup.SHARED)
    return parent, caller.key_next(), *caller.key_range(), flags


def _reopened(caller: Caller, parent: Cluster, element: Cluster, *, may_be_narrower: bool) -> Cluster:
    """Return the parent, or the same directory as another cluster shows it after nodes have come and gone."""
    if caller.chance(0.55) or not chains_of(element):
        return parent
    is_narrower = may_be_narrower and caller.chance(0.3)
    other = caller.directory(nchains=max(1, parent.nchains - is_narrower))
    return caller.seek(other, chains_of(element)[0].bref.key) if caller.chance(0.8) else other


def _next(caller: Caller) -> Arguments:
    flags = _lookup_flags(caller)
    parent = caller.directory(flags)
    element = caller.element(parent, flags)
    if not flags & Lookup.SHARED:
        parent = _reopened(caller, parent, element, may_be_narrower=caller.semantics.uneven_clusters)
    return parent, element, caller.key_next(), *caller.key_range(), flags


def _parent(caller: Caller) -> Arguments:
    return (caller.locked(),)


def _resize(caller: Caller) -> Arguments:
    parent = caller.directory()
    element = caller.element(parent, caller.loading())
    parent = _reopened(caller, parent, element, may_be_narrower=caller.semantics.uneven_clusters)
    return _inode(caller), parent, element, caller.one_of(10, 11, 12, 16), _modify_flags(caller)


def _delete(caller: Caller) -> Arguments:
    parent = caller.directory()
    element = caller.element(parent, caller.loading())
    # Of the original's operations, only delete provides for a parent with fewer slots (L1080).
    parent = _reopened(caller, parent, element, may_be_narrower=True)
    return None if caller.chance(0.05) else parent, element, caller.flags(Delete.PERMANENT, Delete.NOSTATS)


def _detached(caller: Caller, key: int) -> tuple[Cluster, Cluster]:
    """Return a parent that is ready for a new key, and a deleted element."""
    parent = caller.directory()
    element = caller.element(parent, caller.loading())
    if caller.do(topology.delete, parent, element, 0):
        raise DeadEnd
    parent = _reopened(caller, parent, element, may_be_narrower=caller.semantics.uneven_clusters)
    return caller.seek(parent, key), element


def _create(caller: Caller) -> Arguments:
    key = caller.one_of(*FREE_KEYS)
    parent, supplied = _detached(caller, key) if caller.chance(0.4) else (caller.seek(caller.directory(), key), None)
    pfs = parent.pmp if caller.chance(0.8) else caller.one_of(caller.model.spmp, None)
    kind, size = caller.one_of((BrefType.INODE, INODE_BYTES), (BrefType.DATA, caller.one_of(*DATA_BYTES)))
    flags = caller.flags(Insert.NOSTATS, Insert.PFSROOT)
    return pfs, parent, supplied, key, caller.one_of(0, 1, 4), int(kind), size, flags


def _rename(caller: Caller) -> Arguments:
    key = caller.one_of(*FREE_KEYS)
    new_key = (key, caller.one_of(0, 1, 4)) if caller.chance(0.7) else None
    return *_detached(caller, key), caller.flags(Insert.NOSTATS, Insert.PFSROOT), new_key


def _snapshot(caller: Caller) -> Arguments:
    source = caller.lock(caller.roots(), caller.how()) if caller.chance(0.8) else caller.lone_element()
    return source, caller.one_of("a", "now", "before-the-upgrade")


def _load_async(caller: Caller) -> Arguments:
    cluster = caller.lock(caller.unlocked(), Resolve.NEVER) if caller.chance(0.4) else caller.referenced()
    return cluster, lambda _: None, object()


class Call(NamedTuple):
    """An operation, and how to test it."""

    operation: Operation
    arguments: Callable[[Caller], Arguments]
    weight: float
    """The number of its random cases for each of ``--examples``. An operation with more paths gets more."""


CALLS: Final = {
    call.operation.__name__: call
    for call in (
        Call(locking.lock, _lock, 1),
        Call(locking.unlock, _unlock, 0.4),
        Call(data.load_async, _load_async, 0.75),
        Call(life_cycle.ref, _referenced, 0.2),
        Call(life_cycle.drop, _drop, 0.3),
        Call(life_cycle.copy, _copy, 0.3),
        Call(life_cycle.from_chain, _from_chain, 0.2),
        Call(life_cycle.wait, _referenced, 0.1),
        Call(locking.resolve, _resolve, 0.75),
        Call(lookups.lookup_init, _lookup_init, 0.5),
        Call(lookups.lookup_done, _lookup_done, 0.1),
        Call(lookups.lookup, _lookup, 1.5),
        Call(lookups.next, _next, 1.5),
        Call(lookups.parent, _parent, 0.75),
        Call(modifying.modify, _modify, 0.75),
        Call(modifying.modify_ip, _modify_ip, 0.4),
        Call(modifying.modsync, _modsync, 1),
        Call(modifying.resize, _resize, 0.5),
        Call(topology.create, _create, 1),
        Call(topology.rename, _rename, 0.5),
        Call(topology.delete, _delete, 0.75),
        Call(snapshot, _snapshot, 0.5),
        Call(accessors.need_resize, _need_resize, 0.5),
        Call(accessors.type, _locked, 0.3),
        Call(accessors.modified, _locked, 0.2),
        Call(accessors.bref, _locked, 0.2),
        Call(accessors.isunlinked, _referenced, 0.5),
        Call(accessors.set_chainflags, _chain_flags, 0.2),
        Call(accessors.clr_chainflags, _chain_flags, 0.3),
        Call(accessors.setflush, _referenced, 0.2),
        Call(accessors.setmethod_check, _setmethod_check, 0.3),
        Call(data.rdata, _locked, 0.2),
        Call(data.wdata, _modified, 0.2),
    )
}
