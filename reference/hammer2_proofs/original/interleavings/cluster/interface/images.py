"""The disks from which a cluster in a form starts.

They are written like those of a new cluster: in turn and without a session, which is several times faster.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from typing import Any, Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.contents import filling
from hammer2_cluster.reference.disk import Disk, Image
from hammer2_cluster.replication.local import Store
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.tree.inode_data import REGULAR_FILE
from hammer2_proofs.original.interleavings.cluster.interface.elements import ELEMENTS, fill, make_element, make_inode
from hammer2_proofs.original.interleavings.cluster.interface.kinds import OLD, SIZES
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import expect
from hammer2_spec.vocabulary import PfsType

FREE_BYTES: Final[Mapping[str, int]] = {"nearly full": 160 << 10, "full": 32 << 10}
"""The methods of the directory and soft writes keep about 137 KiB free. On a full disk, only the operations write."""
LABELS: Final = (b"shares", b"shares too")
"""Those of the form's snapshots."""
_FILLER: Final = 4 << 40
"""The key of the file that fills a disk."""
NAMES: Final = [b"%#x" % key for key in (_FILLER, ELEMENTS["directory"].key, ELEMENTS["block table"].key)]
"""Those of the entries that a form may add."""
_FOLLOWERS: Final = {
    "slaves": PfsType.SLAVE,
    "soft_masters": PfsType.SOFT_MASTER,
    "soft_slaves": PfsType.SOFT_SLAVE,
    "caches": PfsType.SLAVE,
}
"""Their types on the disks, in the order of their numbers."""


class _Directory:
    """The locked directory of a store that has no other client."""

    def __init__(self, store: Store, filesystem: Filesystem) -> None:
        self._store: Final = store
        self.cluster: Final[op.Cluster] = store.run(filesystem._lock_root())  # noqa: SLF001 - the store has no trees
        self.locked: Final = [self.cluster]

    def call(self, operation: Callable[..., Any], /, *arguments: object) -> Any:  # noqa: ANN401 - the operation's result
        """Run an operation, and note the clusters that it returns."""
        if operation is op.wdata:
            return operation(*arguments)
        result = self._store.run(operation(self._store.on, *arguments))
        parts = result if isinstance(result, tuple) else [result]
        self.locked.extend(part for part in parts if isinstance(part, op.Cluster))
        return result


@contextmanager
def _committing(store: Store, filesystem: Filesystem) -> Iterator[_Directory]:
    directory = _Directory(store, filesystem)
    yield directory
    for cluster in reversed(directory.locked):
        store.run(op.unlock(store.on, cluster))
    store.run(filesystem.flush())


@cache
def images_of(
    size: str, element: str, space: str, *, has_snapshots: bool, masters: int, **followers: int
) -> list[Image]:
    """Return the image of each node. All have the same version."""
    types = [PfsType.MASTER] * masters
    for option, pfs_type in _FOLLOWERS.items():
        types += [pfs_type] * followers.get(option, 0)
    disks = [Disk() for _ in types]
    with filling(disks, types) as (store, filesystem):
        for name, data in SIZES[size].items():
            store.run(filesystem.put(name, [data], len(data)))
        with _committing(store, filesystem) as directory:
            if element != "file":
                make_element(directory, element)
                ELEMENTS[element].set_text(directory, OLD)
        if has_snapshots or space in FREE_BYTES:
            with _committing(store, filesystem) as directory:
                for label in LABELS if has_snapshots else ():
                    expect(directory.call(op.snapshot, directory.cluster, label.decode()), 0)
                if space in FREE_BYTES:
                    filler = make_inode(directory, directory.cluster, _FILLER, type=REGULAR_FILE)
                    fill(directory, filler, deref(store.volumes[0]).freemap, FREE_BYTES[space])
    return [disk.durable for disk in disks]
