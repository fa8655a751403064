"""The 33 functions of hammer2_cluster.c, without their prefix ``hammer2_cluster_``, and the types of their arguments.

``Lock.call`` runs any of them, and supplies the arguments ``on`` and ``semantics``. It also runs ``narrowed``, which
the original describes in a comment and does not implement.
"""
# ruff: noqa: A004 - next and type are the original's names

from collections.abc import Callable
from typing import Any, Final

from hammer2_cluster.original.accessors import (
    bref,
    clr_chainflags,
    isunlinked,
    modified,
    need_resize,
    set_chainflags,
    setflush,
    setmethod_check,
    type,
)
from hammer2_cluster.original.as_of import narrowed
from hammer2_cluster.original.data import load_async, rdata, wdata
from hammer2_cluster.original.life_cycle import copy, drop, from_chain, ref, wait
from hammer2_cluster.original.locking import lock, resolve, unlock
from hammer2_cluster.original.lookups import lookup, lookup_done, lookup_init, next, parent
from hammer2_cluster.original.modifying import modify, modify_ip, modsync, resize
from hammer2_cluster.original.objects import Chain, Cluster, Inode
from hammer2_cluster.original.snapshot import snapshot
from hammer2_cluster.original.topology import create, delete, rename
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_spec.vocabulary import INODE_BYTES, KEY_MAX, BrefType, ChainFlag, Delete, Insert, Lookup, Modify, Resolve

__all__ = [
    "INODE_BYTES", "KEY_MAX", "OPERATIONS", "BrefType", "Chain", "ChainFlag", "Cluster", "Delete", "Inode", "Insert",
    "Lookup", "Modify", "Resolve", "bref", "clr_chainflags", "copy", "create", "delete", "dirhash", "drop",
    "from_chain", "isunlinked", "load_async", "lock", "lookup", "lookup_done", "lookup_init", "modified", "modify",
    "modify_ip", "modsync", "narrowed", "need_resize", "next", "parent", "rdata", "ref", "rename", "resize", "resolve",
    "set_chainflags", "setflush", "setmethod_check", "snapshot", "type", "unlock", "wait", "wdata",
]  # fmt: skip

OPERATIONS: Final[tuple[Callable[..., Any], ...]] = (
    need_resize, type, modified, bref, isunlinked, set_chainflags, clr_chainflags, setflush, setmethod_check,
    from_chain, ref, drop, wait, lock, resolve, copy, unlock,
    resize, modify_ip, modify, modsync,
    lookup_init, lookup_done, lookup, next, create, rename, delete, snapshot, parent,
    rdata, wdata, load_async,
)  # fmt: skip
"""All operations, in the order of the original."""

WRITING: Final[tuple[Callable[..., Any], ...]] = (
    set_chainflags, clr_chainflags, setflush, setmethod_check,
    resize, modify_ip, modify, modsync, create, rename, delete, snapshot,
)  # fmt: skip
"""The operations that change chains, and so need an exclusive lock."""
