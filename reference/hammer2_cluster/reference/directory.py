"""The directory of a reference cluster, as one client sees it under its lock."""

from functools import partial
from typing import NamedTuple

from hammer2_cluster.core.errors import ExistsError, NotFoundError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import lookups
from hammer2_cluster.original.data import rdata
from hammer2_cluster.reference.arguments import check_data, check_entry_name
from hammer2_cluster.reference.contents import data_in
from hammer2_cluster.reference.filesystem import name_of, ranges_of
from hammer2_cluster.reference.lock import Lock
from hammer2_cluster.storage.files.directory import lock_again, must_have_answered, shown, trusted
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_spec.vocabulary import KEY_MAX


class _Entry(NamedTuple):
    key: int
    data: bytes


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
        entries = self._transaction.perform(partial(self._scan, 0, KEY_MAX))
        return {name: entry.data for name, entry in entries.items()}

    def read(self, name: bytes) -> bytes:
        """Return the content of one entry.

        Args:
            name: an entry that exists.
        """
        self._require_lock("read")
        return self._existing(name).data

    def create(self, name: bytes, data: bytes = b"") -> None:
        """Add an entry, with ``lookup``, ``create``, ``modify`` and ``modsync``.

        Args:
            name: a free name of 1 to 255 bytes.
            data: at most 512 bytes.
        """
        check_data(data)
        self._require_lock("create", exclusive=True)
        self._require_free(name)
        self._transaction.perform(partial(self._transaction.filesystem.put, name, [bytes(data)], len(data)))

    def modify(self, name: bytes, data: bytes) -> None:
        """Replace the content of an entry, with ``lookup``, ``modify`` and ``modsync``.

        Args:
            name: an entry that exists.
            data: at most 512 bytes.
        """
        check_data(data)
        self._require_lock("modify", exclusive=True)
        key = self._existing(name).key

        async def overwrite() -> None:
            await self._transaction.filesystem.put(name, [bytes(data)], len(data))
            self._transaction.edits.note_overwritten(lambda chain: chain.path() == (dirhash(LABEL), key))

        self._transaction.perform(overwrite)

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

    def _existing(self, name: bytes) -> _Entry:
        entry = self._find(name)
        if entry is None:
            raise NotFoundError(f"there is no {shown(name)}")
        return entry

    def _require_free(self, name: bytes) -> None:
        if self._find(name) is not None:
            raise ExistsError(f"there is already a {shown(name)}")

    def _find(self, name: bytes) -> _Entry | None:
        check_entry_name(name)
        for first, last in ranges_of(name):
            if entry := self._transaction.perform(partial(self._scan, first, last)).get(name):
                return entry
        return None

    async def _scan(self, first: int, last: int) -> dict[bytes, _Entry]:
        on = self._transaction.on
        flags = self._transaction.lookup_flags
        entries = {}
        parent = await lock_again(on, self._cluster, flags)
        entry, key = await lookups.lookup(on, parent, 0, first, last, flags)
        while entry is not None:
            focus = rdata(trusted(entry))
            if (name := name_of(focus)) is not None:
                entries[name] = _Entry(focus.bref.key, data_in(deref(focus.data)))
            entry, key = await lookups.next(on, parent, entry, key, first, last, flags)
        must_have_answered(parent)
        await lookups.lookup_done(on, parent)
        return entries
