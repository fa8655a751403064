"""Compare the disks of synchronized nodes file by file, without writing.

Copies of a PFS at one mirror_tid must have the same elements; only their block tables may differ (L35-38). Data blocks
are compared by a hash of their content, since different blocks can have the same check code.
"""

from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property, partial
from hashlib import blake2b, sha256
from typing import Final, NamedTuple

from hammer2_cluster.replication.disks.tree_diff import element_of, entries_below
from hammer2_cluster.storage.device.device import Device, ReadError
from hammer2_cluster.storage.tree.block_table import BlockTable
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.inode_data import TABLE_AT, InodeData, is_direct
from hammer2_cluster.storage.tree.volume import Volume, content_of, entries_in
from hammer2_cluster.storage.tree.volume_header import generations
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


class Files(Mapping[int, File]):
    """The files below one block, by key. Snapshots that share a block share this object."""

    def __init__(self, own: dict[int, File], parts: list["Files"]) -> None:
        """Join a table's own files with those below its indirect blocks."""
        self._own: Final = own
        self._parts: Final = parts
        own_total = sum(int.from_bytes(file.digest) for file in own.values())
        self.total: Final[int] = own_total + sum(part.total for part in parts)
        """The sum of the digests, which does not depend on the layout of the tables."""

    @cached_property
    def _all(self) -> dict[int, File]:
        return self._own | {key: file for part in self._parts for key, file in part.items()}

    def __getitem__(self, key: int) -> File:
        return self._all[key]

    def __iter__(self) -> Iterator[int]:
        return iter(self._all)

    def __len__(self) -> int:
        return len(self._all)


class DataDigests(dict[int, bytes]):
    """The hash of each data block of one volume, by its ``data_off``."""

    def add(self, entry: Entry, content: bytes) -> None:
        """Note a good block."""
        if entry.type == BrefType.DATA:
            self[entry.data_off] = sha256(content).digest()


class _Walk:
    """Reads each block of a volume once, however many snapshots share it."""

    def __init__(self, volume: Volume, digests: DataDigests) -> None:
        self._digests: Final = digests
        self.read: Final = partial(content_of, volume)
        self._tables: Final[dict[Entry, Files]] = {}
        self._files: Final[dict[Entry, File | None]] = {}

    async def below(self, kind: int, content: bytes) -> Files:
        """Return the readable files below a directory or an indirect block. Raises ReadError for a table."""
        own = {}
        parts = []
        for entry in entries_in(kind, content):
            if entry.type == BrefType.INDIRECT:
                if entry not in self._tables:
                    self._tables[entry] = await self.below(entry.type, await self.read(entry))
                parts.append(self._tables[entry])
            else:
                if entry not in self._files:
                    self._files[entry] = await self._file(entry)
                if (file := self._files[entry]) is not None:
                    own[entry.key] = file
        return Files(own, parts)

    async def _file(self, entry: Entry) -> File | None:
        try:
            content = await self.read(entry)
            return File(InodeData.read(content).name, await self._digest(entry, content))
        except ReadError:
            return None

    async def _digest(self, entry: Entry, content: bytes | None = None) -> bytes:
        """Return the digest of an element and everything below it. Raises ReadError."""
        hasher = blake2b(repr(element_of(entry)).encode(), digest_size=_DIGEST_BYTES)
        if entry.type == BrefType.DATA:
            if entry.data_off not in self._digests:
                self._digests.add(entry, await self.read(entry))
            hasher.update(self._digests[entry.data_off])
            return hasher.digest()
        content = content or await self.read(entry)
        hasher.update(content if is_direct(content) else content[:TABLE_AT])
        for child in await entries_below(self.read, entry.type, content):
            hasher.update(await self._digest(child))
        return hasher.digest()


async def files_on(
    device: Device, confirmed_tid: int, digests: DataDigests | None = None
) -> dict[Copy, Mapping[int, File]]:
    """Return the readable files of every PFS on a node, by key. Raises BadVolumeError, ReadError.

    confirmed_tid: the highest tid that any node has confirmed.
    digests: those of the blocks that were just read, and need not be read again.
    """
    volume = Volume(device, (await generations(device)).current(confirmed_tid))
    walk = _Walk(volume, digests or DataDigests())
    found: dict[Copy, Mapping[int, File]] = {}
    for super_root in BlockTable(bytes(volume.header.sroot), 0, SET_COUNT):
        for root in await entries_below(walk.read, super_root.type, await walk.read(super_root)):
            if root.key & DIRHASH_VISIBLE:  # not a checkpoint
                content = await walk.read(root)
                inode = InodeData.read(content)
                found[Copy(inode.name, inode.pfs_clid, root.mirror_tid)] = await walk.below(root.type, content)
    return found


def differences(nodes: Mapping[int, Mapping[Copy, Mapping[int, File]]]) -> Iterable[Difference]:
    """Yield the files that differ between nodes at the same version, given each node's ``files_on``."""
    for version in sorted({version for copies in nodes.values() for version in copies}):
        holders = {node: copies[version] for node, copies in nodes.items() if version in copies}
        totals = {files.total if isinstance(files, Files) else None for files in holders.values()}
        if len(totals) == 1 and None not in totals:
            continue
        for key in sorted({key for files in holders.values() for key in files}):
            groups: dict[File | None, list[int]] = {}
            for node, files in holders.items():
                groups.setdefault(files.get(key), []).append(node)
            if len(groups) > 1:
                name = next(file.name for file in groups if file is not None)
                yield Difference(version, name, sorted(groups.values(), key=lambda group: (-len(group), group)))
