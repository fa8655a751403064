"""The files and snapshots of one flushed version, read from whichever nodes have good copies."""

from collections.abc import Callable, Mapping
from functools import cached_property
from typing import Final, NamedTuple

from hammer2_cluster.core.errors import DamagedError, NotFoundError
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.files.blocks import Gap, Unreadable, super_root_entry
from hammer2_cluster.storage.files.catalog import MARKS, Catalog, read_catalog
from hammer2_cluster.storage.files.directory import shown
from hammer2_cluster.storage.files.file_data import BLOCK_BYTES
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.files.replicas import (
    UNNAMED,
    Copies,
    Incomplete,
    Layout,
    Range,
    Replicas,
    gaps_in,
    leading,
    readable_part,
    with_lenders,
)
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.vocabulary import DIRHASH_VISIBLE


class Listing(NamedTuple):
    """The files of a directory."""

    sizes: dict[bytes, int]
    damaged: list[bytes]
    """Files without a readable inode, and a made-up name for each lost directory block."""
    is_complete: bool
    """False if a directory block is lost, and with it an unknown number of names."""


def name_of_gap(gap: Gap) -> bytes:
    """Return the name under which a listing shows a lost directory block."""
    return UNNAMED + b"%x-0x%x" % (gap.first, gap.last)


def copy_file(replicas: Replicas, file: Copies, write: Callable[[bytes], object]) -> Layout:
    """Pass a file to ``write`` block by block, and return its layout. Raises DamagedError."""

    async def copy() -> Layout:
        layout = await replicas.layout(file)
        async for piece in replicas.pieces_in(layout):
            write(piece)
        return layout

    return at_once(copy())


async def has_unreadable_roots(volume: Volume) -> bool:
    """Return whether a node cannot read its live root, or a block of its super-root. No other node has those."""
    replicas = Replicas.of({volume.hmp: volume})
    if isinstance(roots := await replicas.roots({volume.hmp: super_root_entry(volume)}, 0), Incomplete):
        return True
    return dirhash(LABEL) in roots and isinstance(await replicas.content(roots[dirhash(LABEL)]), Unreadable)


class View:
    """One version. It is valid until the next write to the volumes."""

    def __init__(
        self,
        volumes: Mapping[int, Volume],
        tid: int | None = None,
        poll: Callable[[], None] = lambda: None,
        replicas: Replicas | None = None,
    ) -> None:
        """Read the roots of a version. Raises DamagedError.

        Args:
            volumes: the nodes to read, in the order of preference.
            tid: the version; by default the newest.
            poll: called before each read.
            replicas: a reader of these volumes to use, which then does its own polling.
        """
        self.replicas: Final = replicas or Replicas.of(volumes, poll)
        super_roots = {node: super_root_entry(volume) for node, volume in volumes.items()}
        self.roots: Final = at_once(self.replicas.roots(super_roots))
        live = readable_part(self.roots).get(dirhash(LABEL), {})
        self.tid: Final = max((entry.mirror_tid for entry in live.values()), default=0) if tid is None else tid
        self.live: Final = dict(sorted(live.items(), key=lambda item: item[1].mirror_tid != self.tid))
        if not live or leading(self.live).mirror_tid != self.tid:
            raise DamagedError("no node present has a readable root directory")

    @cached_property
    def catalog(self) -> Catalog:
        """The snapshots of this version."""
        return at_once(read_catalog(self.replicas, self.live, self.roots))

    def labels(self) -> list[bytes]:
        """Return the labels of the snapshots, sorted. Raises DamagedError if the list is in doubt."""
        labels = self.readable_labels()
        if self.catalog.unknown or self.catalog.nameless:
            raise DamagedError(
                "the list of snapshots cannot be read on any node present; "
                f"these were found: {', '.join(map(shown, labels)) or 'none'}"
            )
        return labels

    def readable_labels(self) -> list[bytes]:
        """Return the sorted labels that were found. Damage may hide a snapshot, or the deletion of one."""
        return sorted(snapshot.label for snapshot in self.catalog.snapshots.values())

    def _directory(self, label: bytes | None) -> Copies:
        if label is None or label == LABEL:
            return self.live
        if (key := self.catalog.key_of(label)) is None:
            raise NotFoundError(f"there is no snapshot {shown(label)}")
        if not (copies := self.catalog.snapshots[key].copies):
            raise DamagedError(f"no node present can read the snapshot {shown(label)}; reconnect one, or delete it")
        return with_lenders(copies, self.live)

    def find(self, name: bytes, label: bytes | None = None) -> Copies:
        """Return the inode of a live file, or of one in a snapshot. Raises NotFoundError, DamagedError."""
        return at_once(self.replicas.find(self._directory(label), name))

    def is_intact(self, file: Copies) -> bool:
        """Return whether every copy of an inode can be read."""
        return all(isinstance(at_once(self.replicas.content({node: entry})), bytes) for node, entry in file.items())

    def lost_range(self, name: bytes) -> Range | None:
        """Return the keys of the lost directory block that the listing shows under this name, if any."""
        gaps = gaps_in(at_once(self.replicas.children(self.live))) if name.startswith(UNNAMED) else []
        return next((gap[:2] for gap in gaps if name_of_gap(gap) == name), None)

    def lost_mark(self, name: bytes) -> int | None:
        """Return the key of the soft member's mark that has this made-up name, if it cannot be read."""
        for key in MARKS:
            if name == UNNAMED + b"%x" % key and isinstance(
                mark := at_once(self.replicas.element(self.live, key)), dict
            ):
                return None if at_once(self.replicas.is_whole(mark)) else key
        return None

    def size(self, name: bytes, label: bytes | None = None) -> int:
        """Return the size of a file in bytes. Raises NotFoundError, DamagedError."""
        return self.size_of(self.find(name, label))

    def size_of(self, file: Copies) -> int:
        """Return the size of a file that ``find`` has returned. Raises DamagedError."""
        return InodeData.read(at_once(self.replicas.inode(file))).size

    def part_of(self, file: Copies, start: int, end: int) -> bytes:
        """Return the bytes of a file from ``start`` up to ``end``, with zeros behind its end. Raises DamagedError."""
        if start >= end:
            return b""
        first_block = start - start % BLOCK_BYTES

        async def read_blocks() -> list[bytes]:
            return [piece async for piece in self.replicas.pieces(file, first_block, end - 1)]

        content = b"".join(at_once(read_blocks()))
        return content[start - first_block : end - first_block].ljust(end - start, b"\0")

    def copy(self, name: bytes, write: Callable[[bytes], object], label: bytes | None = None) -> None:
        """Pass a file to ``write`` block by block. Raises NotFoundError, DamagedError."""
        copy_file(self.replicas, self.find(name, label), write)

    def listing(self, label: bytes | None = None) -> Listing:
        """List the live files, or those of a snapshot. Raises NotFoundError, DamagedError."""
        files = at_once(self.replicas.children(self._directory(label)))
        sizes = {}
        damaged = [*map(name_of_gap, gaps_in(files))]
        visible = (file for key, file in readable_part(files).items() if key & DIRHASH_VISIBLE)
        for file in sorted(visible, key=lambda copies: leading(copies).data_off):  # in media order, for read-ahead
            if isinstance(content := at_once(self.replicas.content(file)), Unreadable):
                damaged.append(at_once(self.replicas.name(file)))
            else:
                inode = InodeData.read(content)
                sizes[inode.name] = inode.size
        return Listing(dict(sorted(sizes.items())), sorted(damaged), not gaps_in(files))

    def names(self, label: bytes | None = None) -> list[bytes]:
        """Return the sorted names of all files, damaged ones included. Raises DamagedError if a name is unknown."""
        sizes, damaged, _ = self.listing(label)
        if nameless := [name for name in damaged if name.startswith(UNNAMED)]:
            raise DamagedError(
                f"some names cannot be read on any node present, and the listing shows them as {shown(nameless[0])}; "
                "reconnect the other nodes, and if none has them, remove the entry that ls names"
            )
        return sorted([*sizes, *damaged])

    def readable(self) -> dict[tuple[bytes, bytes], bool]:
        """Read everything, and return by label and name whether it is whole. The empty name is the directory."""
        whole: dict[tuple[bytes, bytes], bool] = {}
        seen: dict[object, bool] = {}
        for label, root in ((LABEL, self.live), *self.catalog.snapshots.values()):
            files = at_once(self.replicas.children(root, DIRHASH_VISIBLE)) if root else Incomplete({}, [])
            whole[label, b""] = not isinstance(files, Incomplete)
            for file in readable_part(files).values():
                if (copies := tuple(file.items())) not in seen:
                    seen[copies] = at_once(self.replicas.is_whole(file))
                whole[label, at_once(self.replicas.name(file))] = seen[copies]
        return whole
