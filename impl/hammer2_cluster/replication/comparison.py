"""Compare the media of synchronized nodes file by file, without writing.

Copies of a PFS at one mirror_tid must have the same elements; only their block tables may differ (L35-38). Data blocks
are compared by their check codes, which fsck verifies.
"""

from collections.abc import Iterable, Mapping
from functools import partial
from hashlib import blake2b
from typing import Final, NamedTuple

from hammer2_cluster.device.device import Device, ReadError
from hammer2_cluster.replication.tree_diff import Read, content_of, element_of, entries_below
from hammer2_cluster.store.block_table import BlockTable
from hammer2_cluster.store.blockref import Entry
from hammer2_cluster.store.inode_data import TABLE_AT, InodeData, is_direct
from hammer2_cluster.store.volume import Volume
from hammer2_cluster.store.volume_header import generations
from hammer2_spec.vocabulary import DIRHASH_VISIBLE, SET_COUNT, BrefType

_DIGEST_BYTES: Final = 16


class Copy(NamedTuple):
    """A version of a PFS, which must be equal on all nodes that hold it."""

    label: bytes
    clid: bytes
    mirror_tid: int


class File(NamedTuple):
    """One node's copy of a file."""

    name: bytes
    digest: bytes
    """Covers everything except block tables."""


class Difference(NamedTuple):
    """A file that differs between nodes at the same version."""

    of: Copy
    name: bytes
    groups: list[list[int]]
    """The nodes with equal copies, or with none; the largest group first."""


async def files_on(device: Device, confirmed_tid: int) -> dict[Copy, dict[int, File]]:
    """Return the readable files of every PFS on a node, by key. Raises BadVolumeError, ReadError.

    confirmed_tid: the highest tid that any node has confirmed.
    """
    volume = Volume(device, (await generations(device)).current(confirmed_tid))
    read = partial(content_of, volume)
    found: dict[Copy, dict[int, File]] = {}
    for super_root in BlockTable(bytes(volume.header.sroot), 0, SET_COUNT):
        for root in await entries_below(read, super_root.type, await read(super_root)):
            if not root.key & DIRHASH_VISIBLE:  # a checkpoint
                continue
            content = await read(root)
            inode = InodeData.read(bytearray(content))
            files = found.setdefault(Copy(inode.name, inode.pfs_clid, root.mirror_tid), {})
            for entry in await entries_below(read, root.type, content):
                try:
                    name = InodeData.read(bytearray(await read(entry))).name
                    files[entry.key] = File(name, await _digest(read, entry))
                except ReadError:
                    pass
    return found


async def _digest(read: Read, entry: Entry) -> bytes:
    """Return the digest of an element and everything below it. Raises ReadError."""
    told = blake2b(repr(element_of(entry)).encode(), digest_size=_DIGEST_BYTES)
    if entry.type == BrefType.DATA:
        told.update(repr((entry.methods, entry.check)).encode())
        return told.digest()
    content = await read(entry)
    told.update(content if is_direct(content) else content[:TABLE_AT])
    for below in await entries_below(read, entry.type, content):
        told.update(await _digest(read, below))
    return told.digest()


def differences(nodes: Mapping[int, Mapping[Copy, Mapping[int, File]]]) -> Iterable[Difference]:
    """Yield the files that differ between nodes at the same version, given each node's ``files_on``."""
    for of in sorted({of for copies in nodes.values() for of in copies}):
        having = {n: copies[of] for n, copies in nodes.items() if of in copies}
        for key in sorted({key for files in having.values() for key in files}):
            groups: dict[File | None, list[int]] = {}
            for n, files in having.items():
                groups.setdefault(files.get(key), []).append(n)
            if len(groups) > 1:
                name = next(file.name for file in groups if file is not None)
                yield Difference(of, name, sorted(groups.values(), key=lambda group: (-len(group), group)))
