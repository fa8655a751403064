"""Refuse the writes that break an assumption which the C code states only in a comment, or not at all."""

from collections.abc import Mapping
from typing import Any

from hammer2_cluster.original.elements import inode_of
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.reference.links.engine import at_its_node
from hammer2_cluster.reference.peeking import content_of, flushed_table_of, has_elements
from hammer2_cluster.reference.stepping import SteppedEngine
from hammer2_cluster.replication.resynchronization.own_keys import own_keys
from hammer2_cluster.storage.files.catalog import MARKS
from hammer2_cluster.storage.tree.blockref import last_key
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import own
from hammer2_cluster.storage.tree.inode_data import REGULAR_FILE, InodeData, is_direct
from hammer2_cluster.storage.tree.insertion import Range, live_ranges
from hammer2_spec.vocabulary import KEY_MAX, SET_COUNT, BrefType, ChainFlag


def check_target(engine: SteppedEngine, operation: str, arguments: Mapping[str, Any]) -> None:
    """Raise ValueError unless an operation can be applied to its cluster."""
    for argument in arguments.values() if "on" in arguments and operation != "resolve" else ():
        if isinstance(argument, Cluster) and is_in_a_wrong_slot(argument):
            raise ValueError(f"{operation} cannot reach a chain that from_chain has put into the slot of another node")
    if operation == "snapshot":
        for chain in _error_free_members(arguments["ocluster"]):
            _check_source(engine, chain)
    if operation in ("delete", "resize", "modify", "modify_ip", "setmethod_check"):
        for chain in map(at_its_node, _error_free_members(arguments["cluster"])):
            _check_written(engine, operation, chain)
    if operation in ("delete", "resize") and arguments["on"].semantics.believed_writes:  # the original only warns
        _check_parent(operation, _error_free_members(arguments["cparent"]), _error_free_members(arguments["cluster"]))


def is_in_a_wrong_slot(cluster: Cluster) -> bool:
    """``from_chain`` always uses slot 0, which in a PFS belongs to node 0."""
    return cluster.pmp is not None and any(chain.hmp != slot for slot, chain in cluster.members())


def _error_free_members(cluster: Cluster | None) -> list[Chain]:
    """A marked node has missed a write of this lock, so it may still have an element that the others lack."""
    if cluster is None:
        return []
    marked = cluster.pmp.behind if cluster.pmp else ()
    return [chain for node, chain in cluster.members() if not (chain.error or node in marked)]


def _check_source(engine: SteppedEngine, chain: Chain) -> None:
    stored = at_its_node(chain)
    if chain.bref.type == BrefType.INDIRECT:
        raise ValueError("snapshot needs a directory, but a lookup or create has moved this cluster to a block table")
    if chain.bref.type == BrefType.VOLUME:
        raise ValueError("snapshot needs a directory, not the volume header")
    data = chain.data or content_of(engine.disks, stored)
    if len(data) != chain.bytes:
        return  # the rule for edits reports it
    if chain.bref.type != BrefType.INODE or is_direct(data) or InodeData.read(data).type == REGULAR_FILE:
        raise ValueError("snapshot needs a directory, not a file or its data")
    if stored is stored.volume.super_root and (
        chain.flags & ChainFlag.MODIFIED or len(live_ranges(stored)) >= SET_COUNT
    ):
        raise ValueError(
            "a snapshot of the super-root changes its own source, whose table must be unchanged and not full"
        )
    if chain.parent is None or chain.flags & ChainFlag.DESTROY:
        raise ValueError("snapshot needs a directory that is not deleted")
    if flushed_table_of(engine.disks, stored) is None and len(stored.children):
        raise ValueError("a snapshot holds the last commit, which lacks this directory; unlock, and lock again")


def _check_written(engine: SteppedEngine, operation: str, chain: StoredChain) -> None:
    if chain.flags & ChainFlag.DESTROY and chain.data is None:
        raise ValueError(f"{operation} needs the data of an element that is deleted permanently; load it before that")
    if operation == "delete" and any(inner.is_boundary() for inner in chain.subtree()):
        raise ValueError("the root directory cannot be deleted")
    if operation in ("resize", "setmethod_check") and not chain.path():
        raise ValueError(f"{operation} cannot take the super-root, which belongs to one node")
    if operation == "resize" and chain.bref.type == BrefType.INDIRECT and has_elements(engine.disks, chain, 0, KEY_MAX):
        raise ValueError("resize cannot take a block table with entries, which belongs to one node")
    if chain.parent is not None and (operation == "delete" or chain.bref.type != BrefType.INDIRECT):
        _check_not_reserved(engine, own(inode_of(chain.parent)), Range(chain.bref.key, chain.bref.keybits))


def _check_parent(operation: str, parents: list[Chain], chains: list[Chain]) -> None:
    """Every node would count as failed."""
    nodes = {parent.hmp for parent in parents}
    chains = [chain for chain in chains if chain.hmp in nodes]
    if chains and all(chain.parent is None for chain in chains):
        raise ValueError(f"{operation} cannot take an element that is already deleted")
    if chains and not any(chain.parent in parents for chain in chains):
        raise ValueError(f"cparent is not directly above the cluster; call lookup or parent before {operation}")


def check_key_is_free(engine: SteppedEngine, operation: str, arguments: Mapping[str, Any]) -> None:
    """Raise ValueError if a call would attach an element at a key that is taken or reserved."""
    if operation not in ("create", "rename"):
        return
    attached = _error_free_members(arguments["supplied" if operation == "create" else "cluster"])
    if operation == "create":
        new = Range(arguments["key"], arguments["keybits"])
    elif arguments["key"] is not None:
        new = Range(*arguments["key"])
    elif attached:
        new = Range(attached[0].bref.key, attached[0].bref.keybits)
    else:
        return
    for chain in attached:
        if chain.flags & ChainFlag.DESTROY:
            raise ValueError(f"{operation} cannot attach an element that is deleted permanently")
        if chain.bref.type == BrefType.INDIRECT and new != (chain.bref.key, chain.bref.keybits):
            raise ValueError(f"{operation} cannot give a block table other keys, because its entries keep theirs")
    for parent in _error_free_members(arguments["cparent"])[:1]:  # all have the same elements
        if parent.flags & ChainFlag.DESTROY:
            raise ValueError("cparent is deleted permanently")
        directory = own(inode_of(at_its_node(parent)))
        _check_not_reserved(engine, directory, new)
        if has_elements(engine.disks, directory, new.key, last_key(*new)):
            raise ValueError(f"key {new.key:#x} is taken; call lookup before {operation}")


def _check_not_reserved(engine: SteppedEngine, directory: StoredChain, keys: Range) -> None:
    if directory is directory.volume.super_root:
        for reserved in own_keys(has_soft_members=bool(engine.soft_types)):
            key = max(keys.key, reserved.key)
            if key in keys and key in reserved:
                raise ValueError(f"key {key:#x} of the super-root is reserved for each node's own use")
    for node in engine.soft_types if directory.is_boundary() else ():
        if MARKS[node] in keys:
            raise ValueError(f"key {MARKS[node]} of the directory is reserved for the soft member {node}")
