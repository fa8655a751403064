"""For each of the 33 operations, the steps by which a caller arrives at its arguments."""

from collections.abc import Callable
from typing import Final, NamedTuple

from hammer2_cluster.original import accessors, data, life_cycle, locking, lookups, modifying, topology
from hammer2_cluster.original.elements import inode_of
from hammer2_cluster.original.modifying import INODE_OP_FLAGS, INODE_U
from hammer2_cluster.original.objects import Cluster, Inode
from hammer2_cluster.original.snapshot import snapshot
from hammer2_oracle.conform.operation.caller import FREE_KEYS, Caller, DeadEnd, Operation, needed
from hammer2_oracle.conform.operation.worlds import DATA_BYTES, INITIAL_FLAGS, NO_FAULTS
from hammer2_spec.cluster_rules import chains_of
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
    return (caller.locked_chain(caller.one_of(node.super_root, *node.chains)),)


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


def _partly_loaded(caller: Caller) -> Cluster:
    """Return a modified cluster in which a member may lack its data, or was loaded too late to be modified."""
    cluster = caller.roots()
    caller.lock(cluster, caller.one_of(Resolve.NEVER, Resolve.ALWAYS, Resolve.ALWAYS))
    caller.answers.faults = NO_FAULTS
    if caller.do(modifying.modify, cluster, Modify.OPTDATA):
        raise DeadEnd
    if any(chain.error for chain in chains_of(cluster)):  # another client's lock reads the member again
        caller.lock(caller.do(life_cycle.copy, cluster), Resolve.ALWAYS)
    return cluster


def _modsync(caller: Caller) -> Arguments:
    """Change every byte of the focus, so that each byte shows whether it was copied."""
    cluster = _partly_loaded(caller) if caller.answers.faults.rate and caller.chance(0.4) else caller.modified()
    focus = needed(cluster.focus)
    content = needed(focus.data)
    op_flags = content[INODE_OP_FLAGS] ^ caller.one_of(0, OpFlag.DIRECTDATA) ^ caller.flags(OpFlag.COPYIDS)
    for start in (0, 1, INODE_U, len(content) - 1):
        content[start:] = caller.random.randbytes(1) * (len(content) - start)
    if focus.bref.type == BrefType.INODE:
        content[INODE_OP_FLAGS] = op_flags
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
    return caller.held(needed(caller.do(lookups.lookup_init, caller.lone_inode(), flags)))


def _lookup(caller: Caller) -> Arguments:
    flags = _lookup_flags(caller)
    parent = _to_search(caller, flags)
    if caller.chance(0.5):
        caller.seek(parent, caller.key_range()[0], flags & Lookup.SHARED)
    return parent, caller.key_next(), *caller.key_range(), flags


def _parent_and_element(caller: Caller, flags: int, *, may_be_uneven: bool = False) -> tuple[Cluster, Cluster]:
    """Look up an element. Sometimes open its directory again, after nodes have come and gone.

    The original assumes that both clusters have the same number of slots (L633), so they have unless that is repaired.
    """
    widths: list[int | None] = [None, None]
    if (may_be_uneven or caller.semantics.uneven_clusters) and caller.chance(0.3):
        widths[caller.random.randrange(2)] = max(1, len(caller.model.nodes) - 1)
    parent = caller.directory(flags, widths[0])
    element = caller.element(parent, flags)
    if caller.chance(0.5) and chains_of(element):
        parent = caller.directory(flags, widths[1])
        if caller.chance(0.7):
            caller.seek(parent, chains_of(element)[0].bref.key, flags & Lookup.SHARED)
    if caller.chance(0.15) and chains_of(parent):  # a node has missed another client's write to the directory
        _, member = caller.one_of(*parent.members())
        missed = inode_of(member).bref
        missed.mirror_tid = max(0, missed.mirror_tid - 1)
        caller.do(locking.resolve, parent)
    return parent, element


def _next(caller: Caller) -> Arguments:
    flags = _lookup_flags(caller)
    return *_parent_and_element(caller, flags), caller.key_next(), *caller.key_range(), flags


def _parent(caller: Caller) -> Arguments:
    return (caller.locked(),)


def _resize(caller: Caller) -> Arguments:
    parent, element = _parent_and_element(caller, caller.loading())
    return _inode(caller), parent, element, caller.one_of(10, 11, 12, 16), _modify_flags(caller)


def _delete(caller: Caller) -> Arguments:
    parent, element = _parent_and_element(caller, caller.loading(), may_be_uneven=True)  # L1080 provides for it
    return None if caller.chance(0.05) else parent, element, caller.flags(Delete.PERMANENT, Delete.NOSTATS)


def _detached(caller: Caller, key: int) -> tuple[Cluster, Cluster]:
    """Return a parent that is ready for a new key, and an element that was deleted under its own parent."""
    parent, element = _parent_and_element(caller, caller.loading())
    own_parent = caller.do(lookups.parent, element)
    if caller.do(topology.delete, own_parent, element, 0):
        raise DeadEnd
    caller.do(locking.unlock, own_parent)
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
    source = caller.one_of(caller.locked_roots, caller.locked_roots, caller.of_one_node, caller.lone_inode)()
    return source, caller.one_of("a", "now", "before-the-upgrade", "été")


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
        Call(locking.lock, _lock, 0.75),
        Call(locking.unlock, _unlock, 0.4),
        Call(data.load_async, _load_async, 0.6),
        Call(life_cycle.ref, _referenced, 0.2),
        Call(life_cycle.drop, _drop, 0.3),
        Call(life_cycle.copy, _copy, 0.3),
        Call(life_cycle.from_chain, _from_chain, 0.2),
        Call(life_cycle.wait, _referenced, 0.1),
        Call(locking.resolve, _resolve, 0.5),
        Call(lookups.lookup_init, _lookup_init, 0.5),
        Call(lookups.lookup_done, _lookup_done, 0.1),
        Call(lookups.lookup, _lookup, 1.25),
        Call(lookups.next, _next, 1.25),
        Call(lookups.parent, _parent, 0.75),
        Call(modifying.modify, _modify, 0.75),
        Call(modifying.modify_ip, _modify_ip, 0.4),
        Call(modifying.modsync, _modsync, 0.6),
        Call(modifying.resize, _resize, 0.5),
        Call(topology.create, _create, 0.75),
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
