"""A folder with an image file for each master, ``0.img`` and so on. ``pfs.json`` says which PFS they belong to."""

import errno
import os
import uuid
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
        self.heal()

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
        for slot in range(masters):
            images.replace(slot)
        with Path(folder, SETTINGS).open("xb") as file:
            file.write(msgspec.json.encode(settings))
            file.flush()
            sync_file(file.fileno())
        sync_directory(Path(folder))
        sync_directory(Path(folder).parent)
        images.heal()
        return images

    def replace(self, slot: int) -> None:
        """Give a node a blank image, which ``heal`` then fills. Remove the old one first."""
        self.check_slot(slot)
        try:
            FileDevice.make(self._image(slot), self._size).close()
            sync_directory(self._folder)
            self.nodes.take_new_disk(slot, INDIRECT_RADIX)
        except (DeviceError, BadVolumeError) as error:
            raise OSError(errno.EIO, str(error)) from None

    def close(self) -> None:
        """Flush, and release the images even if that fails."""
        try:
            if self.nodes.pfs.unflushed or self.nodes.pfs.dropped:
                self.flush()
        finally:
            self.nodes.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()
