"""What a client remembers in its directory: its last acknowledged write, and the contents that soft members showed it.

Both files are written in place and are not synced, so they cost a call no wait for a disk. Whatever a crash leaves in
them was true once, or fits nothing.
"""

import logging
import os
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import blake2b
from typing import Final

from fastcrc import crc32

from hammer2_cluster.core.interruptions import ordinary, tolerate
from hammer2_cluster.replication.errors import StoreError
from hammer2_cluster.replication.failure.restores import RECEIPT_FILE
from hammer2_cluster.storage.tree.chains import UUID_BYTES
from hammer2_cluster.store.api.storage.media import Media

SEEN_FILE: Final = "seen"
_LOG: Final = logging.getLogger(__name__)
_RECEIPT: Final = struct.Struct("<16sQ")
"""The id of the store, and the tid of the write."""
_NO_RECEIPT: Final = (b"", 0)
_ENTRY_BYTES: Final = 2 * UUID_BYTES
_BUCKET_BYTES: Final = 4096
_BUCKETS: Final = 2048
"""With 100,000 names, no bucket is likely to be full."""


@contextmanager
def _opened(media: Media, name: str, flags: int) -> Iterator[int]:
    """Open a file that only its owner may use. Raises OSError, StoreError."""
    if (directory := media.directory()) is None:
        raise FileNotFoundError(name)
    file = os.open(directory / name, flags | os.O_NOFOLLOW | os.O_NONBLOCK, 0o600)
    try:
        yield file
    finally:
        os.close(file)


def _sealed(fields: bytes) -> bytes:
    return fields + crc32.iscsi(fields).to_bytes(4, "little")


class ClientReceipt:
    """The last write that was acknowledged to a client of this directory."""

    def __init__(self, media: Media) -> None:
        """Read nothing yet."""
        self._media: Final = media
        self._last: tuple[bytes, int] = _NO_RECEIPT
        self._is_saved = True
        self.warning = ""
        """The last one that was logged."""

    @property
    def tid(self) -> int:
        """The tid of the write, or 0 if there is none for this store."""
        store, tid = self._last
        return tid if store == self._media.cluster_id else 0

    def load(self) -> None:
        """Read the file. Do so before the nodes are read, because another process may write to both."""
        if not self._is_saved:
            return
        with tolerate(OSError, StoreError):
            try:
                with _opened(self._media, RECEIPT_FILE, os.O_RDONLY) as file:
                    content = os.pread(file, _RECEIPT.size + 4, 0)
            except ordinary(FileNotFoundError):
                content = b""
            is_valid = len(content) > _RECEIPT.size and content == _sealed(content[: _RECEIPT.size])
            self._last = _RECEIPT.unpack_from(content) if is_valid else _NO_RECEIPT

    def keep(self, tid: int) -> None:
        """Record a write, or with 0 none. It is acknowledged already, so a failure is only logged."""
        self._last = (self._media.cluster_id or b"", tid)
        try:
            if self._media.directory() is not None:
                with _opened(self._media, RECEIPT_FILE, os.O_WRONLY | os.O_CREAT) as file:
                    os.pwrite(file, _sealed(_RECEIPT.pack(*self._last)), 0)
            self._is_saved = True
        except ordinary(OSError, StoreError) as error:
            if self._is_saved:
                self._warn(f"later commands may miss a restored image: {error}; let this user write that file")
            self._is_saved = False

    def give_up(self) -> None:
        """Accept that the whole store was restored to a time before the write."""
        self.keep(0)
        self._warn("all masters were restored from a backup, and lack the last write from this directory")

    def _warn(self, warning: str) -> None:
        self.warning = warning
        _LOG.warning("%s", warning)


class SeenFile:
    """The digests that were last read from one soft member or written to it, in a sparse hash table.

    An entry that is lost or cannot be stored causes a conflict copy at worst, so errors are ignored.
    """

    def __init__(self, media: Media, node: int) -> None:
        """Read nothing yet."""
        self._media: Final = media
        self._node: Final = node

    def get(self, name: bytes) -> bytes | None:
        """Return the digest for a name, if there is one."""
        with tolerate(OSError, StoreError), _opened(self._media, SEEN_FILE, os.O_RDONLY) as file:
            key = self._key(name)
            entry = os.pread(file, _ENTRY_BYTES, _place_of(file, key))
            if len(entry) == _ENTRY_BYTES and entry.startswith(key):
                return entry[UUID_BYTES:]
        return None

    def set(self, name: bytes, digest: bytes) -> None:
        """Store the digest for a name."""
        with tolerate(OSError, StoreError), _opened(self._media, SEEN_FILE, os.O_RDWR | os.O_CREAT) as file:
            key = self._key(name)
            os.pwrite(file, key + digest, _place_of(file, key))

    def _key(self, name: bytes) -> bytes:
        return blake2b(b"%d %s" % (self._node, name), digest_size=UUID_BYTES).digest()


def _place_of(file: int, key: bytes) -> int:
    """Return the offset of a key's entry, or else of a free one in its bucket, or else of one to give up."""
    start = int.from_bytes(key[:4], "little") % _BUCKETS * _BUCKET_BYTES
    bucket = os.pread(file, _BUCKET_BYTES, start).ljust(_BUCKET_BYTES, b"\0")
    places = range(0, _BUCKET_BYTES, _ENTRY_BYTES)
    for place in places:
        if bucket[place : place + UUID_BYTES] in (key, bytes(UUID_BYTES)):
            return start + place
    return start + places[key[-1] % len(places)]
