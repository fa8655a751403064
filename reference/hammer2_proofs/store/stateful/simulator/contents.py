"""The files that a run stores, and the form in which the checkers compare them.

A file's content follows from the number of the change that wrote it, and each block starts with a marker such as
``<001203>`` (change 12, block 3). So a wrong answer shows which write it came from, and a rule can find a block in an
image to damage it. The initial images are built with the real store, and cached between runs.
"""

from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from itertools import count
from random import Random
from typing import Final, NamedTuple

from hammer2_cluster.replication.errors import DamagedError
from hammer2_cluster.replication.local import Store
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_proofs.store.stateful.model import Contents, shown_content, shown_file
from hammer2_proofs.store.stateful.simulator.equal_crcs import with_own_crcs
from hammer2_proofs.store.stateful.simulator.images import CHUNK_BYTES, Image
from hammer2_spec.vocabulary import PfsType

SIZE: Final = 1 << 20
"""The size of an ordinary disk, in bytes."""
TWIN_OF_AA: Final = "bgdollijchebbgen"
"""This name has the same hash as "aa"."""
TWINS: Final = {"aa": TWIN_OF_AA, TWIN_OF_AA: "aa"}
RECOVERED: Final = "recovered-"
"""The start of the label of a snapshot that the store has made by itself. The model leaves those out."""
SOFT: Final = "soft-"
"""The start of the names that soft writes touch. The model leaves those out too; ``SoftFiles`` checks them."""
LIKENESSES: Final = ("equal CRCs", "equal", "sparse")
MARKER_BYTES: Final = 8
"""Each block of a file starts with a marker, which tells the change that wrote it and its place in the file."""


def data_of(number: int, size: int) -> bytes:
    """Return the content that a change stores. No two blocks are alike."""
    rng = Random(number)  # noqa: S311 - reproducible, not secret
    lengths = (min(CHUNK_BYTES, size - start) for start in range(0, size, CHUNK_BYTES))
    return b"".join((b"<%04d%02d>" % (number, n) + rng.randbytes(length))[:length] for n, length in enumerate(lengths))


def alike_data(likeness: str, numbers: tuple[int, int], size: int) -> tuple[bytes, bytes]:
    """Return two contents with one of the LIKENESSES. Equal CRCs need whole pages of 4 KiB. Raises ValueError."""
    first, second = (data_of(number, size) for number in numbers)
    match likeness:
        case "equal CRCs":
            return with_own_crcs(first), with_own_crcs(second)
        case "equal":
            return first, first
        case "sparse":
            return bytes(CHUNK_BYTES) + first, bytes(CHUNK_BYTES) + second
    raise ValueError(f"a likeness is one of {', '.join(LIKENESSES)}, not {likeness!r}")


def data_to_write(number: int, offset: int, size: int) -> bytes:
    """Return about ``size`` bytes for a write at the first or second byte of a block. Raises ValueError.

    It gives each block that it touches a new marker, or else one marker would stand for two contents. The first byte
    is the same in all markers, so the write may leave that one alone.
    """
    kept = offset % CHUNK_BYTES
    if kept > 1:
        raise ValueError(f"a write begins at the first or second byte of a block, not at {offset}")
    in_last_block = size % CHUNK_BYTES
    rest_of_marker = max(0, MARKER_BYTES - in_last_block) if in_last_block else 0
    return data_of(number, size + rest_of_marker)[kept:]


def markers_of(data: bytes) -> list[bytes]:
    """Return the markers of a file's blocks. A hole has none, and neither has a block that was too short for one."""
    starts = (data[start : start + MARKER_BYTES] for start in range(0, len(data) - MARKER_BYTES + 1, CHUNK_BYTES))
    return [marker for marker in starts if marker[-1]]


def first_contents(crowded: bool) -> Contents:
    """Return a file with a block, one in its inode, and optionally enough for an indirect block in the directory."""
    files = {("", "aa"): data_of(0, 700), ("", "bb"): data_of(1, 8)}
    return files | {("", f"{n}"): b"" for n in range(8 * crowded)}


@lru_cache(maxsize=128)
def first_images(
    masters: int, slaves: int, crowded: bool, sizes: tuple[int, ...] = (SIZE,), last_type: int | None = None
) -> tuple[Image, ...]:
    """Return the images of a store with the first contents. Callers must copy them. The sizes repeat."""
    images = [Image(sizes[n % len(sizes)]) for n in range(masters + slaves)]
    ids = count(1)
    types = [PfsType.MASTER] * masters + [PfsType.SLAVE] * slaves
    Store.make(images, [*types[:-1], last_type or types[-1]], lambda: next(ids).to_bytes(16, "big"))
    with Cluster(Connection(Devices(images))) as cluster:
        for (_, name), data in first_contents(crowded).items():
            cluster.put(name, data)
    return tuple(images)


_ROUNDS_OF_AGING: Final = 15
_SCRATCH_FILES: Final = 7
_AGING_FILE_BYTES: Final = 5000
"""Such a file takes a block of 8 KiB, so each round writes as much as one of the largest blocks holds."""


def records() -> Contents:
    """Return the files that aging leaves behind."""
    return {("", f"record{n}"): data_of(9000 + n, _AGING_FILE_BYTES) for n in range(_ROUNDS_OF_AGING)}


@lru_cache(maxsize=16)
def aged_images(masters: int, slaves: int) -> tuple[Image, ...]:
    """Return the first images after small files have gone through all their space. Most of it is free again."""
    images = [image.copy() for image in first_images(masters, slaves, False)]
    scratch = {f"scratch{n}": bytes([1]) * _AGING_FILE_BYTES for n in range(_SCRATCH_FILES)}
    with Cluster(Connection(Devices(images))) as cluster:
        for (_, name), data in records().items():
            cluster.put_many({name: data} | scratch)
        for name in scratch:
            cluster.remove(name)
        cluster.resync()
    return tuple(images)


class Seen(NamedTuple):
    """Everything that one version holds, as it was read."""

    files: dict[tuple[str, str], bytes | None]
    """None for a file that is reported as damaged."""

    def differences(self, contents: Contents) -> Iterator[str]:
        """Describe each file that keeps these contents from matching."""
        for key in sorted(self.files.keys() - contents.keys()):
            yield f"{shown_file(key)} exists, and should not"
        for key, data in sorted(contents.items()):
            found = self.files.get(key)
            expected = f"should have {shown_content(data)}" if key[1] else "should exist"
            if found is None:
                yield f"{shown_file(key)} is {'unreadable' if key in self.files else 'missing'}, and {expected}"
            elif found != data:
                yield f"{shown_file(key)} has {shown_content(found)}, and {expected}"

    def __str__(self) -> str:
        return str({"/".join(key): data and data[:MARKER_BYTES] for key, data in self.files.items()})


def read_all(view: View) -> Seen:
    """Read every file and snapshot. Raises DamagedError if the snapshots cannot be listed."""
    seen = Seen({})
    for label in (b"", *view.labels()):
        if label.startswith(RECOVERED.encode()):
            continue
        if label:
            seen.files[label.decode(), ""] = b""
        with suppress(DamagedError):  # the files that remain then count as unreadable or missing
            sizes, damaged, _ = view.listing(label or None)
            for name in (name for name in (*sizes, *damaged) if not name.startswith(SOFT.encode())):
                key = (label.decode(), name.decode())
                content = bytearray()
                seen.files[key] = None
                view.copy(name, content.extend, label or None)
                seen.files[key] = bytes(content)
    return seen
