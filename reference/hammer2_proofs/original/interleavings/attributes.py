"""Read and set the attributes of a locked file, and check the results. The model and the reference cluster share this.

None of these operations does I/O, but each must cope with the members that earlier faults have left.
"""

from collections.abc import Callable, Collection
from typing import Any

from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.reference import operations
from hammer2_proofs.original.interleavings.invariants import violation
from hammer2_spec.vocabulary import INODE_BYTES, BrefType, ChainFlag, Check, enc_check

Caller = Callable[..., Any]
"""Runs an operation, and supplies its arguments ``on`` and ``semantics``."""


def read_attributes(call: Caller, file: Cluster, *, key: int, tid: int) -> None:
    """Require that the accessors describe the inode with this key and tid."""
    call(operations.wait, file)
    bref = call(operations.bref, file)
    _expect("bref", (bref.key, bref.mirror_tid), (key, tid))
    _expect("type", call(operations.type, file), BrefType.INODE)
    _expect("isunlinked", call(operations.isunlinked, file), 0)
    _expect("need_resize", call(operations.need_resize, file, INODE_BYTES), 0)
    _expect("need_resize", call(operations.need_resize, file, 2 * INODE_BYTES), 1)


def set_attributes(call: Caller, file: Cluster, quorum: Collection[int]) -> None:
    """Change the flags and the check algorithm of a modified file, and require each change on the whole quorum."""
    chains = {node: chain for node, chain in file.members() if node in quorum}

    def nodes_with(flag: ChainFlag) -> set[int]:
        return {node for node, chain in chains.items() if chain.flags & flag}

    _expect("modified", call(operations.modified, file), 1)
    call(operations.set_chainflags, file, ChainFlag.UNLINKED)
    _expect("set_chainflags", nodes_with(ChainFlag.UNLINKED), set(quorum))
    _expect("isunlinked", call(operations.isunlinked, file), ChainFlag.UNLINKED)
    call(operations.clr_chainflags, file, ChainFlag.UNLINKED)
    _expect("clr_chainflags", nodes_with(ChainFlag.UNLINKED), set())
    call(operations.setflush, file)
    _expect("setflush", nodes_with(ChainFlag.ONFLUSH), set(quorum))
    call(operations.setmethod_check, file, Check.CRC64)
    for chain in chains.values():
        _expect("setmethod_check", chain.bref.methods & enc_check(-1), enc_check(Check.CRC64))


def _expect(operation: str, found: object, expected: object) -> None:
    if found != expected:
        raise violation("the_attributes_are_those_of_the_quorum", f"{operation} gives {found}, expected {expected}")
