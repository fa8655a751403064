"""Find the blocks on the way to a file in one image, and damage them."""

from typing import Final

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.volume import table_of
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED
from hammer2_cluster.store.api.client.connection import peek
from hammer2_proofs.store.conditions.states import Fault
from hammer2_proofs.store.stateful.simulator.images import Image
from hammer2_spec.vocabulary import BrefType

_RUBBISH: Final = (bytes(63) + b"\xa5") * 64
"""In an inode it gives an empty name. The store would spend long on guessing at a longer one."""


def _below(image: Image, entry: Entry) -> list[Entry]:
    return [*table_of(entry.type, image.get(entry.offset, entry.length))]


def _table_for(image: Image, top: Entry, key: int) -> Entry:
    """Return the lowest table below an inode that covers a key. It may be the inode itself."""
    for entry in _below(image, top):
        if entry.type == BrefType.INDIRECT and entry.key <= key <= entry.last:
            return _table_for(image, entry, key)
    return top


def block_of(image: Image, name: str, fault: Fault) -> Entry:
    """Return the block that a kind of damage strikes, on the way to a file's first byte. Raises LookupError."""
    view = View({0: peek(image, NOTHING_CONFIRMED)})
    if fault is Fault.DIRECTORY:
        table = _table_for(image, view.live[0], dirhash(name.encode()))
    else:
        inode = at_once(view.replicas.find(view.live, name.encode()))[0]
        if fault is Fault.INODE:
            return inode
        table = _table_for(image, inode, 0)
        if fault is Fault.DATA:
            return _below(image, table)[0]
    if table.type != BrefType.INDIRECT:
        raise LookupError(f"{name} has no indirect block for the damage '{fault}'")
    return table


def damage(image: Image, block: Entry) -> None:
    """Overwrite the first sector of a block."""
    image.put(block.offset, _RUBBISH[: block.length])
