"""Directories and files on the plain port, for one thread. A path is like ``docs/notes.txt``, and the root is ``""``.

A change is whole or absent, and is durable after ``flush``. A call raises OSError, with the numbers that the host has.
After EIO, which says that no quorum has answered, the change may still stand. After any other error, it does not.
"""

import errno
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

import callers

from hammer2_cluster.storage.device.device import MAX_BLOCK_BYTES, DeviceError
from hammer2_plain import failures, healing
from hammer2_plain.structures import BLANK, EPOCH, ERROR_NO_ROOM, ERROR_WRITES_LOST
from hammer2_spec.vocabulary import Lookup
from real_disks.entries import Entries, Entry, Mistake
from real_disks.inodes import FIRST_NAMED_KEY, SCRATCH_KEY, Inode, keys_of, names_in
from real_disks.link import Link
from real_disks.nodes import Nodes


class WritesLost(OSError):
    """A mount has come between a change and its flush. Any change since the last successful flush may be gone."""


class Files:
    """One client. The arguments are those of ``Nodes``. Call ``heal`` first, and again whenever a node is marked."""

    block_bytes = MAX_BLOCK_BYTES
    """The size of the blocks of new files: a power of two, from 1 KiB up."""

    def __init__(self, new_link: Callable[[int], Link], roles: Sequence[int], pfs_id: bytes) -> None:
        self._new_nodes = partial(Nodes, new_link, roles, pfs_id)
        self.nodes: Any = self._new_nodes()

    def __str__(self) -> str:
        lines = []
        for slot in range(self.nodes.root.nchains):
            tid = self.nodes.root_tid(slot)
            words = ["no tid" if tid == BLANK else "tid {}.{}".format(*divmod(tid, EPOCH))]
            words += ["marked"] if slot in self.nodes.pfs.behind else []
            if slot in self.nodes.causes:
                words.append(str(self.nodes.causes[slot]))
            elif slot in self.nodes.volumes and self.nodes.volumes[slot].unreadable:
                words.append(f"a read has failed: {self.nodes.volumes[slot].unreadable}")
            lines.append(f"node {slot}: {', '.join(words)}")
        return "\n".join(lines)

    @contextmanager
    def _call(self) -> Iterator[Entries]:
        self.check_open()
        try:
            with callers.Held(self.nodes) as kept:
                yield Entries(kept)
        except callers.Refused as refusal:
            if refusal.args == (ERROR_WRITES_LOST,):
                raise WritesLost(errno.EIO, "The changes since the last successful flush may be lost") from None
            if refusal.args == (ERROR_NO_ROOM,):
                raise OSError(errno.ENOSPC, "Too few nodes have room; remove files, and flush") from None
            raise OSError(errno.EIO, "; ".join(["No quorum has answered", *str(self).splitlines()])) from None
        except Mistake as mistake:
            raise OSError(*mistake.args) from None
        except BaseException as error:  # Ctrl-C may have left a write on only some nodes, which no flush must store
            for slot in range(self.nodes.root.nchains):
                self.nodes.disconnect(slot, DeviceError("a call was interrupted"))
            if isinstance(error.__context__, KeyboardInterrupt):  # it has struck between a lock and its record
                raise error.__context__ from None
            raise

    def get(self, path: str) -> bytes:
        """Return the content of a file."""
        names = names_in(path)
        with self._call() as entries:
            file = entries.existing(names)
            if not file.inode.is_file:
                raise Mistake(errno.EISDIR, names)
            offsets = callers.scan(self.nodes, file.cluster, 0, Lookup.SHARED)
            return b"".join([callers.load(self.nodes, file.cluster, offset) for offset in offsets])[: file.inode.size]

    def list(self, path: str = "") -> list[str]:
        """Return the names in a directory, in order. That of a directory ends with a slash."""
        names = names_in(path)
        with self._call() as entries:
            directory = entries.existing(names)
            if directory.inode.is_file:
                raise Mistake(errno.ENOTDIR, names)
            listed = set()
            for key in callers.scan(self.nodes, directory.cluster, FIRST_NAMED_KEY, Lookup.SHARED):
                data: Any = callers.lookup(self.nodes, directory.cluster, key)
                inode = Inode.unpack(data)
                listed.add(inode.name_at(key) + ("" if inode.is_file else "/"))
            return sorted(listed)

    def mkdir(self, path: str) -> None:
        """Create a directory."""
        names = names_in(path)
        with self._call() as entries:
            directory, versions = entries.named(names)
            if versions:
                raise Mistake(errno.EEXIST, names)
            self._add(entries, directory, keys_of(names[-1])[0], Inode(names=names[-1:]), b"")

    def put(self, path: str, data: bytes) -> None:
        """Create or replace a file. The old content needs its room until the next flush."""
        names = names_in(path)
        data = memoryview(data).tobytes()
        with self._call() as entries:
            directory, versions = entries.named(names)
            old = versions[-1] if versions else None
            if old and not old.inode.is_file:
                raise Mistake(errno.EISDIR, names)
            entries.unlink(*versions[:-1])
            key, version = (old.key ^ 1, old.inode.version + 1) if old else (keys_of(names[-1])[0], 0)
            self._add(entries, directory, key, Inode(True, version, len(data), names[-1:]), data)
            with suppress(callers.Refused):  # the new version hides it, and the next change of this name deletes it
                entries.unlink(old)

    def _add(self, entries: Entries, directory: Entry, key: int, inode: Inode, data: bytes) -> None:
        """Build an inode where no name leads to it, and move it to a free key."""
        _clear_scratch(entries)
        try:
            new = entries.create_inode(entries.root, SCRATCH_KEY, inode)
            for offset in range(0, len(data), self.block_bytes):
                entries.create_block(new, offset, self.block_bytes, data[offset : offset + self.block_bytes])
            entries.move(new, directory, key)
        except callers.Refused:
            with suppress(callers.Refused):
                _clear_scratch(entries)
            raise

    def remove(self, path: str, *, recursive: bool = False) -> None:
        """Remove a file or an empty directory, or with ``recursive`` any directory. The next flush frees its room."""
        names = names_in(path)
        with self._call() as entries:
            _, versions = entries.named(names)
            if not versions:
                raise Mistake(errno.ENOENT, names)
            if not recursive and callers.scan(self.nodes, versions[-1].cluster, FIRST_NAMED_KEY, Lookup.SHARED):
                raise Mistake(errno.ENOTEMPTY, names)
            _clear_scratch(entries)
            entries.unlink(*versions)

    def move(self, path: str, new_path: str) -> None:
        """Give a file or a directory a path that is free."""
        names, new_names = names_in(path), names_in(new_path)
        with self._call() as entries:
            _, versions = entries.named(names)
            if not versions:
                raise Mistake(errno.ENOENT, names)
            directory, taken = entries.named(new_names)
            if taken:
                raise Mistake(errno.EEXIST, new_names)
            if new_names[: len(names)] == names:
                raise Mistake(errno.EINVAL, names, "A directory cannot move below itself")
            *older, entry = versions
            entries.unlink(*older)
            entries.rewrite(entry, entry.inode._replace(names=(names[-1], new_names[-1])))
            entries.move(entry, directory, keys_of(new_names[-1])[0])

    def flush(self) -> None:
        """Make all changes durable. Raises WritesLost once after a mount that may have dropped some."""
        with self._call():
            callers.check(failures.flush(self.nodes, self.nodes.pfs))

    def heal(self) -> bool:
        """Mount if that is needed, and resync the marked nodes. Return whether none is left."""
        with self._call():
            return not healing.heal(self.nodes, self.nodes.pfs)

    def resync(self, slot: int) -> bool:
        """Repair the bad blocks of a node, which no mark shows. Return whether that has succeeded."""
        self.check_slot(slot)
        with self._call():
            return not failures.resync(self.nodes, self.nodes.pfs, slot)

    def rescue(self, slot: int) -> bool:
        """Go on from one disk after a majority is lost. It may lack the last flushes. The others must be blank.

        This is the operator's decision, so ``heal`` never makes it. Return whether all nodes are unmarked then.
        """
        self.check_slot(slot)
        slots = set(range(self.nodes.root.nchains))
        if self.nodes.pfs.behind != slots:
            raise ValueError("a node is still unmarked, so call heal")
        with self._call():
            tids = failures.read_roots(self.nodes, slots)
        if len(tids) < len(slots) or tids[slot] == BLANK or {*tids.values()} - {BLANK, tids[slot]}:
            raise ValueError(
                "; ".join([f"node {slot} must have files, and all others be blank", *str(self).splitlines()])
            )
        with self._call():
            for other in slots - {slot}:
                self.nodes.copy(slot, other)
        return self.heal()

    def restart(self) -> bool:
        """Forget all that is in memory, as in a crash, and ``heal``. The changes since the last flush may be lost."""
        self.nodes.close()
        self.nodes = self._new_nodes()
        return self.heal()

    def check_open(self) -> None:
        """Raise ValueError if the disks are released."""
        if self.nodes.is_closed:
            raise ValueError("the disks are closed; restart opens them again")

    def check_slot(self, slot: int) -> None:
        """Raise ValueError unless there is such a node."""
        self.check_open()
        if type(slot) is not int or slot not in range(self.nodes.root.nchains):
            raise ValueError(f"the nodes are 0 to {self.nodes.root.nchains - 1}, not {slot!r}")


def _clear_scratch(entries: Entries) -> None:
    """Free what a refused call has built."""
    entries.unlink(entries.at(entries.root, SCRATCH_KEY))
