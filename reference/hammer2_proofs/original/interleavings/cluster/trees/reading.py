"""Read a disk, or all that a lock shows, into the form of the model.

The model has every byte and every field of a blockref, with these exceptions:

- The fields that belong to one node, which ``contents.Element`` lists.
- Tids, and the two ids of a root. The model cannot predict them, so they are compared between the nodes.
- The file, its conflict copies and the marks of the soft members. The machine's other rules change and check those.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.snapshot import CLID, FSID
from hammer2_cluster.reference import FILE_NAME, Lock, contents, operations
from hammer2_cluster.reference.disk import Image
from hammer2_cluster.replication.outbox.marks import is_mark
from hammer2_cluster.storage.tree.inode_data import InodeData, is_direct
from hammer2_proofs.original.interleavings.cluster.trees.calls import Caller
from hammer2_proofs.original.interleavings.cluster.trees.model import ROOT, Element, Path
from hammer2_spec.vocabulary import KEY_MAX, MAXCLUSTER, BrefType

_IDS: Final = slice(CLID.start, FSID.stop)


@lru_cache(maxsize=2 * MAXCLUSTER)
def trees_in(image: Image) -> Element:
    """Return the super-root of the last confirmed version on a disk."""
    return Element(below=_modelled(contents.elements_in(image).values()))


def trees_under(lock: Lock) -> Element:
    """Return the super-root as the operations show it. Raises NoQuorumError."""
    caller = Caller(lock)
    with caller.unlocking():
        return Element(below=_modelled(_scan(caller, caller.element_at(()), ())))


def live_tree_under(lock: Lock) -> Element:
    """Return the live root alone, which needs only a quorum. Raises NoQuorumError."""
    return _modelled([_read(Caller(lock), lock.cluster, ())])[ROOT]


def _read(caller: Caller, cluster: operations.Cluster, above: Path) -> contents.Element:
    focus = deref(caller.focused(cluster).focus)
    path = (*above, focus.bref.key)
    element = contents.Element.of(focus.bref, bytes(deref(focus.data)), is_live_root=path == (ROOT,))
    if element.type != BrefType.INODE or is_direct(deref(element.content)):
        return element
    return element._replace(below=_scan(caller, caller.lock.cluster if path == (ROOT,) else cluster, path))


def _scan(caller: Caller, table: operations.Cluster, path: Path) -> tuple[contents.Element, ...]:
    call = caller.lock.call

    def read_all(parent: operations.Cluster) -> tuple[contents.Element, ...]:
        elements = []
        found, key = call(operations.lookup, parent, 0, 0, KEY_MAX, caller.flags)
        while found is not None:
            elements.append(_read(caller, found, path))
            found, key = call(operations.next, parent, caller.focused(found), key, 0, KEY_MAX, caller.flags)
        return tuple(elements)

    with caller.unlocking():
        return caller.search(table, read_all)[1]


def _modelled(elements: Iterable[contents.Element]) -> Mapping[int, Element]:
    modelled = {}
    for element in elements:
        if element.content is None or element.below is None:
            raise DamagedError(f"the element at key {element.key:#x} is damaged")
        data = bytearray(element.content)
        if element.type == BrefType.INODE:
            if is_mark(element.key, data) or InodeData.read(data).name.startswith(FILE_NAME):
                continue
            data[_IDS] = bytes(len(data[_IDS]))
        fields = element.type, element.keybits, element.flags, element.methods
        modelled[element.key] = Element(*fields, bytes(data), _modelled(element.below))
    return modelled
