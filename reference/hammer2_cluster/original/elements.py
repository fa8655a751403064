"""The element that a chain belongs to, and its damage."""

from hammer2_cluster.original.objects import Chain
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import CHAIN_DAMAGED, BrefType, Error

KEY_BITS = 64
"""Bits in a key, and therefore the maximum nesting depth of block tables."""


def inode_of(chain: Chain) -> Chain:
    """Return the inode above a block table, or the chain itself if it is not a block table."""
    for _ in range(KEY_BITS):  # bounded, because a recorded trace may contain a cycle of parents
        if chain.parent is None or chain.bref.type != BrefType.INDIRECT:
            break
        chain = chain.parent
    return chain


def own_error(semantics: Semantics, chain: Chain) -> int:
    """Return a chain's error. With marked_nodes, a damaged element keeps one after a lock has cleared the chain's."""
    if semantics.marked_nodes and not chain.error and inode_of(chain).flags & CHAIN_DAMAGED:
        return Error.INCOMPLETE
    return chain.error
