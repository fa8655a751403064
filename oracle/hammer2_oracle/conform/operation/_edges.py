"""Cases at the edges of values, which a port can get wrong on a path that other cases take too.

A key's range may end at 2^64, and a block may cover all 64 bits. An edit may touch only one byte of an inode.
"""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from itertools import product
from typing import Final

from hammer2_cluster.original import locking, lookups, modifying
from hammer2_cluster.original.modifying import INODE_OP_FLAGS, INODE_PFS_FSID, INODE_PFS_TYPE, INODE_U
from hammer2_oracle.conform.operation.caller import Caller, needed
from hammer2_oracle.conform.operation.calls import Arguments
from hammer2_oracle.conform.operation.generation import Setting
from hammer2_proofs.original.operations.chain_model import NodeSpec
from hammer2_proofs.original.operations.search import World
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import INODE_BYTES, KEY_MAX, BrefType, PfsType

DIRECTORIES: Final = (
    NodeSpec(keys=(KEY_MAX - 1, KEY_MAX)),
    NodeSpec(keys=(KEY_MAX - 3, KEY_MAX - 1), keybits=1, indirect=True),
    NodeSpec(keys=(0, 2**63), keybits=63, indirect=True),
    NodeSpec(keys=(0, 2**32), keybits=32, indirect=True),
    NodeSpec(keys=(0,), keybits=64),
)
EDITS: Final = (
    (
        NodeSpec(embedded=True),
        (0, INODE_OP_FLAGS, INODE_PFS_TYPE, INODE_PFS_FSID, INODE_U - 1, INODE_U, INODE_BYTES - 1),
    ),
    (NodeSpec(), (0, INODE_OP_FLAGS, INODE_U - 1, INODE_U)),
    (NodeSpec(element=BrefType.DATA, bytes=2 * INODE_BYTES), (0, INODE_BYTES, 2 * INODE_BYTES - 1)),
)
"""Elements, with the offsets to edit. Any region that a port might compare leaves out one of them."""


def settings(semantics: Semantics) -> Iterator[Setting]:
    """Yield the settings. Each has two nodes, so that neither is away, and no fault."""
    for spec, offsets in EDITS:
        for offset in offsets:
            yield Setting("modsync", World((spec, spec), 2), arguments=partial(_edit_of_one_byte, offset))
    if semantics.replaced_focus:  # a search then leaves no refused cluster with an error-free soft member
        yield Setting("load_async", World((NodeSpec(PfsType.SOFT_SLAVE),) * 2, 1), arguments=_load_of_a_refused_parent)
    if not (semantics.searches_from_above or semantics.rejoined_scans):  # only these repairs compute with keys
        return
    for spec in DIRECTORIES:
        world = World((spec, replace(spec, type=PfsType.SLAVE)), 1)
        last_key = spec.keys[-1] + 2**spec.keybits - 1
        ends = sorted({last_key, KEY_MAX})
        for key, end in product(spec.keys, ends):
            yield Setting("lookup", world, arguments=partial(_second_search, key, end))
            for marked in ((), (1,)) if semantics.marked_nodes else ((),):
                yield Setting("next", world, arguments=partial(_scan_from, key, end, marked))


def _edit_of_one_byte(offset: int, caller: Caller) -> Arguments:
    """Make the members equal with a first modsync, so that only the edited byte differs at the second."""
    element, _ = caller.do(lookups.lookup, caller.directory(), KEY_MAX, 0, KEY_MAX, 0)
    caller.do(modifying.modify, needed(element), 0)
    caller.do(modifying.modsync, element)
    needed(needed(element.focus).data)[offset] ^= 1
    return (element,)


def _load_of_a_refused_parent(caller: Caller) -> Arguments:
    """Another client has deleted the element on the node of the focus, so no directory wins."""
    element, _ = caller.do(lookups.lookup, caller.directory(), KEY_MAX, 0, KEY_MAX, 0)
    needed(needed(element).focus).parent = None
    return caller.do(lookups.parent, element), lambda _: None, object()


def _second_search(key: int, end: int, caller: Caller) -> Arguments:
    """Search a directory that the first search has left at its block table, if it has one."""
    return caller.seek(caller.directory(), key), KEY_MAX, key, end, 0


def _scan_from(key: int, end: int, marked: tuple[int, ...], caller: Caller) -> Arguments:
    """Scan on from an element. The port itself must compute the next key of a node that was marked, and lacks it."""
    parent = caller.directory()
    marks = needed(caller.model.pfs).behind
    marks.update(marked)
    element, key_next = caller.do(lookups.lookup, parent, KEY_MAX, key, end, 0)
    marks.clear()
    caller.do(locking.resolve, parent)
    return parent, needed(element), key_next, key, end, 0
