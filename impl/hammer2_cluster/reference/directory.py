"""The directory of a reference cluster, as one client sees it under its lock."""

from functools import partial

from hammer2_cluster.core.errors import ExistsError, NotFoundError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import lookups
from hammer2_cluster.original.data import rdata
from hammer2_cluster.reference.arguments import check_data, check_entry_name
from hammer2_cluster.reference.contents import data_in, listed_name
from hammer2_cluster.reference.lock import Lock
from hammer2_cluster.store.files.directory import lock_again, must_have_answered, shown, trusted
from hammer2_cluster.store.replication.outbox.marks import is_mark
from hammer2_cluster.store.tree.chains import dirhash
from hammer2_spec.vocabulary import DIRHASH_LOMASK, KEY_MAX, BrefType


class LockedDirectory(Lock):
    """The result of ``ReferenceCluster.lock_directory``.

    Names and data are bytes. All changes become durable together, at ``unlock``. NotFoundError and ExistsError change
    nothing, and leave the lock held. The other errors are those of ``LockedFile.modify``.
    """

    def __repr__(self) -> str:
        return f"{super().__repr__()} (directory)"

    def entries(self) -> dict[bytes, bytes]:
        """Return the content of each entry by name, with ``lookup`` and ``next``."""
        self._require_lock("entries")
        return self._transaction.perform(partial(self._scan, 0, KEY_MAX))

    def read(self, name: bytes) -> bytes:
        """Return the content of one entry.

        Args:
            name: an entry that exists.
        """
        self._require_lock("read")
        data = self._find(name)
        if data is None:
            raise NotFoundError(f"there is no {shown(name)}")
        return data

    def create(self, name: bytes, data: bytes = b"") -> None:
        """Add an entry, with ``lookup``, ``create``, ``modify`` and ``modsync``.

        Args:
            name: a free name of 1 to 255 bytes.
            data: at most 512 bytes.
        """
        check_data(data)
        self._require_lock("create", exclusive=True)
        self._require_free(name)
        self._put(name, data)

    def modify(self, name: bytes, data: bytes) -> None:
        """Replace the content of an entry, with ``lookup``, ``modify`` and ``modsync``.

        Args:
            name: an entry that exists.
            data: at most 512 bytes.
        """
        check_data(data)
        self._require_lock("modify", exclusive=True)
        self.read(name)
        self._put(name, data)

    def delete(self, name: bytes) -> None:
        """Remove an entry, with ``lookup`` and ``delete``.

        Args:
            name: an entry that exists.
        """
        self._require_lock("delete", exclusive=True)
        self.read(name)
        self._transaction.perform(partial(self._transaction.filesystem.remove, name))

    def rename(self, old: bytes, new: bytes) -> None:
        """Store a new name in an entry, and move it to that name's key with ``delete`` and ``rename``.

        Args:
            old: an entry that exists.
            new: a free name.
        """
        self._require_lock("rename", exclusive=True)
        self.read(old)
        self._require_free(new)
        self._transaction.perform(partial(self._transaction.filesystem.rename, old, new))

    def _put(self, name: bytes, data: bytes) -> None:
        self._transaction.perform(partial(self._transaction.filesystem.put, name, [bytes(data)], len(data)))

    def _require_free(self, name: bytes) -> None:
        if self._find(name) is not None:
            raise ExistsError(f"there is already a {shown(name)}")

    def _find(self, name: bytes) -> bytes | None:
        check_entry_name(name)
        first = dirhash(name)
        return self._transaction.perform(partial(self._scan, first, first | DIRHASH_LOMASK)).get(name)

    async def _scan(self, first: int, last: int) -> dict[bytes, bytes]:
        on = self._transaction.on
        flags = self._transaction.lookup_flags
        entries = {}
        parent = await lock_again(on, self.cluster, flags)
        entry, key = await lookups.lookup(on, parent, 0, first, last, flags)
        while entry is not None:
            focus = rdata(trusted(entry))
            if focus.bref.type == BrefType.INODE and not is_mark(focus.bref.key, deref(focus.data)):
                inode = deref(focus.data)
                entries[listed_name(focus.bref.key, inode)] = data_in(inode)
            entry, key = await lookups.next(on, parent, entry, key, first, last, flags)
        must_have_answered(parent)
        await lookups.lookup_done(on, parent)
        return entries
