"""The parts of a block and of its blockref that a caller may edit."""

from collections.abc import Mapping
from dataclasses import asdict
from typing import Any, Final

from hammer2_cluster.original.modifying import TABLE
from hammer2_cluster.original.objects import Blockref, Chain
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.inode_data import TABLE_AT, InodeData, is_direct
from hammer2_cluster.storage.tree.insertion import KEY_SPACE_BITS
from hammer2_spec.vocabulary import EMBEDDED_BYTES, INODE_BYTES, KEY_MAX, BrefType, ChainFlag, OpFlag

_BYTE_MAX: Final = 255
_ATTRIBUTES: Final = {"methods": _BYTE_MAX, "copyid": _BYTE_MAX, "vradix": _BYTE_MAX, "modify_tid": KEY_MAX}
"""Fields of a blockref, with their largest values."""
_EXCEPT_OF_THE_ROOT: Final = {"flags": _BYTE_MAX, "mirror_tid": KEY_MAX}
_PLACE: Final = {"key": KEY_MAX, "keybits": KEY_SPACE_BITS}


def forbidden_edit(chain: StoredChain, before: bytes, after: bytearray, *, nodes: int) -> str:
    """Describe an edit that a cluster of so many nodes can never commit, or return the empty string."""
    if len(after) != len(before):
        return f"must keep its length of {len(before)} bytes, but has {len(after)}; call resize to change it"
    if chain.bref.type == BrefType.DATA or after == before:
        return ""
    if chain is chain.volume.super_root:
        return "is the super-root, which belongs to one node and cannot be edited"
    if chain.bref.type == BrefType.INDIRECT or not (is_direct(after) or _table_in(after) == _table_in(before)):
        return "has an edit in its block table, which belongs to one node, and which modsync does not copy"
    if is_direct(before) and not is_direct(after) and len(chain.children):
        return "gets a new block table while an element of its former one is held; unlock that first"
    if chain.is_boundary() and _fields_for_mounting(after, nodes) != _fields_for_mounting(before, nodes):
        return "is the root directory, whose name, flags and PFS fields cannot be edited"
    return ""


def _table_in(inode: bytes | bytearray) -> bytes | bytearray:
    return bytes(EMBEDDED_BYTES) if is_direct(inode) else inode[TABLE]


def _fields_for_mounting(root: bytes | bytearray, nodes: int) -> list[object]:
    inode = InodeData.read(root)
    flags = inode.op_flags & (OpFlag.DIRECTDATA | OpFlag.PFSROOT)
    of_all_nodes = [inode.pfs_subtype, inode.pfs_clid] if nodes > 1 else []  # no resync would copy these
    return [inode.name, inode.pfs_nmasters, inode.pfs_type, flags, *of_all_nodes]


def is_replicated(chain: Chain, offset: int) -> bool:
    """Return whether a byte of a chain lies outside a block table."""
    if chain.bref.type != BrefType.INODE:
        return chain.bref.type == BrefType.DATA
    has_table = chain.data is not None and len(chain.data) >= INODE_BYTES and not is_direct(chain.data)
    return not (has_table and TABLE_AT <= offset < INODE_BYTES)


def edited_fields(before: Blockref, after: object) -> dict[str, Any]:
    """Return the new value of each field that differs. The caller may have assigned any object."""
    values = {name: getattr(after, name, None) for name in asdict(before)}
    return {name: value for name, value in values.items() if value != getattr(before, name)}


def may_edit_blockref(chain: StoredChain, edited: Mapping[str, Any]) -> bool:
    """Return whether a node can store these fields: the attributes of a modified element, or a detached one's keys."""
    if chain.bref.type == BrefType.INDIRECT or chain is chain.volume.super_root:
        return False
    largest: dict[str, int] = {}
    if chain.flags & ChainFlag.MODIFIED:
        largest |= _ATTRIBUTES
        if not chain.is_boundary():
            largest |= _EXCEPT_OF_THE_ROOT
    if chain.flags & ChainFlag.DELETED:
        largest |= _PLACE
    for name, value in edited.items():
        if name not in largest or not isinstance(value, int) or not 0 <= value <= largest[name]:
            return False
    key: int = edited.get("key", chain.bref.key)
    keybits: int = edited.get("keybits", chain.bref.keybits)
    return key % (1 << keybits) == 0
