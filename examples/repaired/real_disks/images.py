"""A folder with an image file for each master, ``0.img`` and so on. ``pfs.json`` says which PFS they belong to."""

import errno
import os
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Annotated, Self

import msgspec

from hammer2_cluster.storage.device.device import MAX_BLOCK_BYTES, DeviceError
from hammer2_cluster.storage.device.file import PRIVATE_DIRECTORY, FileDevice, sync_directory, sync_file
from hammer2_cluster.storage.tree.layout import INDIRECT_RADIX, MAX_VOLUME_BYTES, MIN_VOLUME_BYTES
from hammer2_cluster.storage.tree.volume_header import BadVolumeError
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType
from real_disks.files import Files
from real_disks.link import Link

DEADLINE_SECONDS = 10.0
SETTINGS = "pfs.json"


class Settings(msgspec.Struct):
    """The content of ``pfs.json``."""

    id: uuid.UUID
    masters: Annotated[int, msgspec.Meta(ge=1, le=MAXCLUSTER)]
    size: Annotated[int, msgspec.Meta(ge=MIN_VOLUME_BYTES, le=MAX_VOLUME_BYTES, multiple_of=MAX_BLOCK_BYTES)]
    """The bytes of a new image."""


class Images(Files):
    """Opens a folder, and heals. A node that does not answer a read, write or sync within ``deadline`` is marked."""

    def __init__(self, folder: str | os.PathLike[str], deadline: float = DEADLINE_SECONDS) -> None:
        file = Path(folder, SETTINGS)
        try:
            settings = msgspec.json.decode(file.read_text(encoding="utf-8-sig"), type=Settings)
        except (msgspec.DecodeError, UnicodeError) as error:
            raise ValueError(f"{file}: {error}") from None
        self._attach(Path(folder), settings, deadline)
        with self._closed_on_error():
            self.heal()

    @contextmanager
    def _closed_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:  # the caller gets no object that it could close
            self.nodes.close()
            raise

    def _attach(self, folder: Path, settings: Settings, deadline: float) -> None:
        if not 0 < deadline <= 86400:
            raise ValueError(f"a deadline is above 0 and at most 86400 seconds, not {deadline}")
        self._folder = folder.absolute()
        self._size = settings.size

        def new_link(slot: int) -> Link:
            return Link(partial(FileDevice, self._image(slot)), deadline)

        super().__init__(new_link, [PfsType.MASTER] * settings.masters, settings.id.bytes)

    def _image(self, slot: int) -> Path:
        return self._folder / f"{slot}.img"

    @classmethod
    def create(
        cls, folder: str | os.PathLike[str], masters: int = 3, size: int = 64 << 20, deadline: float = DEADLINE_SECONDS
    ) -> Self:
        """Make a new folder with sparse images of ``size`` bytes, and mount them."""
        settings = msgspec.convert({"id": uuid.uuid4(), "masters": masters, "size": size}, Settings)
        images = cls.__new__(cls)
        images._attach(Path(folder), settings, deadline)  # noqa: SLF001 - there is nothing to open yet
        Path(folder).mkdir(PRIVATE_DIRECTORY)
        with images._closed_on_error():  # noqa: SLF001 - this is a constructor of the class
            for slot in range(masters):
                images.replace(slot)
            _write_settings(Path(folder), settings)
            images.heal()
        return images

    def replace(self, slot: int) -> None:
        """Give a node a blank image, which ``heal`` then fills. Remove the old one first."""
        self.check_slot(slot)
        if self._image(slot).exists():
            raise FileExistsError(errno.EEXIST, "The image exists; remove it first", str(self._image(slot)))
        try:
            FileDevice.make(self._image(slot), self._size).close()
            sync_directory(self._folder)
            self.nodes.take_new_disk(slot, INDIRECT_RADIX)
        except (DeviceError, BadVolumeError) as error:
            raise OSError(errno.EIO, str(error)) from None

    def close(self) -> None:
        """Flush, and release the images even if that fails."""
        try:
            if not self.nodes.is_closed and (self.nodes.pfs.unflushed or self.nodes.pfs.dropped):
                self.flush()
        finally:
            self.nodes.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _type: object, exception: BaseException | None, _traceback: object) -> None:
        try:
            self.close()
        except OSError as error:
            if exception is None:
                raise
            exception.add_note(f"The changes since the last flush are not stored: {error}")


def _write_settings(folder: Path, settings: Settings) -> None:
    with (folder / SETTINGS).open("xb") as file:
        file.write(msgspec.json.encode(settings))
        file.flush()
        sync_file(file.fileno())
    sync_directory(folder)
    sync_directory(folder.parent)
