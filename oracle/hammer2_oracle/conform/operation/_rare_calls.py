"""The steps to arguments that the repairs treat specially, and that ``calls`` seldom arrives at."""

from hammer2_cluster.original import life_cycle, locking, lookups, modifying, topology
from hammer2_cluster.original.objects import Cluster
from hammer2_oracle.conform.operation.caller import FREE_KEYS, Caller, DeadEnd, needed
from hammer2_oracle.conform.operation.calls import CALLS, Arguments
from hammer2_oracle.conform.operation.worlds import NO_FAULTS, Faults
from hammer2_spec.cluster_rules import chains_of
from hammer2_spec.vocabulary import (
    CHAIN_DAMAGED,
    INODE_BYTES,
    KEY_MAX,
    BrefType,
    Error,
    Lookup,
    Modify,
    PfsType,
    Resolve,
)


def _set_marks(caller: Caller, *slots: int) -> None:
    """Mark these nodes, and take all others as resynchronized."""
    if caller.semantics.marked_nodes:
        needed(caller.model.pfs).behind = set(slots)


def next_after_a_resync(caller: Caller) -> Arguments:
    """Scan on from an element that lacks a node. The range may end at the following key, or just before it."""
    flags = caller.loading() | caller.flags(Lookup.NOLOCK, Lookup.SHARED)
    searched = caller.lone_inode() if caller.model.nodes[0].spec.embedded else caller.roots()
    parent = needed(caller.do(lookups.lookup_init, searched, flags))
    caller.mark_a_node(1)
    element, key_next = caller.do(lookups.lookup, parent, KEY_MAX, 0, KEY_MAX, flags)
    _set_marks(caller)
    caller.do(locking.resolve, parent)
    bref = chains_of(needed(element))[0].bref
    following_key = bref.key + 2**bref.keybits
    return parent, element, key_next, 0, caller.one_of(following_key - 1, following_key, KEY_MAX), flags


def next_with_a_new_node(caller: Caller) -> Arguments:
    """Scan on in a parent that has one slot more than the element."""
    element = caller.element(caller.directory(0, len(caller.model.nodes) - 1))
    return caller.directory(), element, caller.key_next(), 0, KEY_MAX, 0


def lookup_after_a_resync(caller: Caller) -> Arguments:
    """Search a parent whose focus is not the first error-free master, or whose last search was refused."""
    parent = caller.directory()
    _set_marks(caller, *caller.one_of((0,), (0, 1)))
    caller.seek(parent, 0)
    _set_marks(caller, len(caller.model.nodes) - 1)
    return parent, caller.key_next(), *caller.key_range(), 0


def create_after_a_resync(caller: Caller) -> Arguments:
    """Create or attach an element after a slave that missed its deletion has lost its mark."""
    arguments = CALLS["create"].arguments(caller)
    _set_marks(caller)
    return arguments


def _deleted_before_a_resync(caller: Caller) -> tuple[Cluster, Cluster]:
    """Return the directory, and an element that was deleted from it."""
    parent = caller.directory()
    element = caller.element(parent)
    caller.do(topology.delete, parent, element, 0)
    _set_marks(caller)
    return parent, element


def attach_after_a_resync(caller: Caller) -> Arguments:
    """Attach an element that a slave still has at its old key, so an undo must not delete it there."""
    parent, element = _deleted_before_a_resync(caller)
    key = caller.one_of(*FREE_KEYS)
    return parent.pmp, caller.seek(parent, key), element, key, 0, int(BrefType.INODE), INODE_BYTES, 0


def rename_of_an_unreadable_element(caller: Caller) -> Arguments:
    """Rename after a resync, and after every copy has failed another client's read. No node is written or marked."""
    parent, element = _deleted_before_a_resync(caller)
    for _, chain in element.members():
        chain.error = Error.IO
    return parent, element, 0, None


def resize_under_the_directory(caller: Caller) -> Arguments:
    """Pass the directory as the parent, although a node may have the element in a block table."""
    return caller.model.inodes[0], caller.directory(), caller.lone_element(), 11, 0


def modsync_without_data(caller: Caller) -> Arguments:
    """Copy the edit of a focus that was marked meanwhile to members that may not be loaded."""
    arguments = modsync_of_unloaded_roots(caller)
    _set_marks(caller, 0)
    return arguments


def load_without_a_focus(caller: Caller) -> Arguments:
    """Load from an unlocked cluster."""
    return caller.unlocked(), lambda _: None, object()


def on_block_tables(operation: str, caller: Caller) -> Arguments:
    """Pass a directory that a search has left at the block table of each node that has one."""
    cluster = caller.seek(caller.directory(), caller.model.nodes[0].spec.keys[0])
    match operation:
        case "lock":
            return caller.do(life_cycle.copy, cluster), caller.how()
        case "modify_ip":
            return caller.model.inodes[0], cluster, 0
        case "modsync":
            caller.do(modifying.modify, cluster, 0)
            return (cluster,)
    return cluster, 0


def modsync_after_a_failed_read(caller: Caller) -> Arguments:
    """Copy an edit to a member that was unreadable during modify, and that another lock has loaded since."""
    caller.answers.faults = Faults(0.3, ("read error",))
    cluster = caller.lock(caller.roots(), Resolve.ALWAYS)
    caller.answers.faults = NO_FAULTS
    caller.do(modifying.modify, cluster, 0)
    _set_marks(caller)
    caller.lock(caller.do(life_cycle.copy, cluster), Resolve.ALWAYS)
    needed(needed(cluster.focus).data)[0] ^= 1
    return (cluster,)


def delete_under_a_stale_parent(caller: Caller) -> Arguments:
    """Delete an element after one node has missed another client's write to the directory."""
    parent = caller.directory()
    element = caller.element(parent)
    _, stale = caller.one_of(*parent.members())
    stale.bref.mirror_tid -= 1
    caller.do(locking.resolve, parent)
    return parent, element, 0


def load_partly_in_memory(caller: Caller) -> Arguments:
    """Load a root of which another lock has loaded only one copy."""
    caller.locked_chain(caller.one_of(*caller.model.nodes[1:]).root)
    return caller.lock(caller.roots(), Resolve.NEVER), lambda _: None, object()


def after_damage(operation: str, caller: Caller) -> Arguments:
    """Flag one element that a cluster of super-roots can write, as a failed write does. Then take the usual steps."""
    node = caller.one_of(*caller.model.nodes)
    elements = [node.root, *node.elements()[:1]] if node.spec.type == PfsType.SUPROOT else [node.super_root]
    caller.one_of(*elements).flags |= CHAIN_DAMAGED
    return CALLS[operation].arguments(caller)


def modsync_of_unloaded_roots(caller: Caller) -> Arguments:
    """Copy an edit after a modify that was free to leave a member without data."""
    cluster = caller.lock(caller.roots(), Resolve.NEVER)
    caller.do(modifying.modify, cluster, Modify.OPTDATA)
    needed(needed(cluster.focus).data)[0] ^= 1
    return (cluster,)


def lock_below_damage(caller: Caller) -> Arguments:
    """Lock a block table whose inode has been flagged since the search."""
    arguments = on_block_tables("lock", caller)
    caller.model.nodes[0].root.flags |= CHAIN_DAMAGED
    return arguments


def after_a_refusal(operation: str, caller: Caller) -> Arguments:
    """Pass a directory that a search has refused, because it has met blocks that cannot be read."""
    parent = caller.directory()
    element = caller.element(parent)
    caller.answers.faults = Faults(0.6, ("one that cannot be read",))
    caller.seek(parent, caller.one_of(*FREE_KEYS))
    if not parent.error:
        raise DeadEnd
    arguments: dict[str, Arguments] = {
        "load_async": (parent, lambda _: None, object()),
        "lookup": (parent, caller.key_next(), *caller.key_range(), 0),
        "next": (parent, element, caller.key_next(), *caller.key_range(), 0),
        "create": (parent.pmp, parent, None, FREE_KEYS[0], 0, int(BrefType.INODE), INODE_BYTES, 0),
        "delete": (parent, element, 0),
    }
    return arguments.get(operation, (parent, 0))


def load_after_a_search(caller: Caller) -> Arguments:
    """Load a directory after a search, which refuses it if its error-free members disagree."""
    parent = caller.directory()
    caller.do(lookups.lookup, parent, KEY_MAX, 0, KEY_MAX, 0)
    return parent, lambda _: None, object()
