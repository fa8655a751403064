"""The images that ``replace`` has set aside, and the records that tell them from a user's files of the same names.

A record stays empty until its image has got its name, and is removed last. So no crash leaves a claim to another file.
Nothing here reads an image, which may be dead or locked.
"""

import os
import re
from pathlib import Path
from typing import Final

from hammer2_cluster.core.interruptions import ordinary, tolerate
from hammer2_cluster.storage.device.device import ShortageError
from hammer2_cluster.storage.device.file import read_small_file, real_path, sync_directory, sync_file

OLD: Final = ".old"
"""The suffix of a replaced image until its successor is complete. It gets a "+" for each name that is taken."""
RECORD: Final = ".owned"
"""The further suffix of its record."""


def with_suffix(path: Path, suffix: str) -> Path:
    """Return a path with one more suffix."""
    return path.with_name(path.name + suffix)


class OldImage:
    """A name for a predecessor of an image. That of a linked image is a link too, so the file stays on its own disk."""

    def __init__(self, image: Path, suffix: str) -> None:
        self.path: Final = with_suffix(image, suffix)
        self._image: Final = image
        self._target: Final = real_path(image)
        self._beside_target: Final = with_suffix(self._target, suffix)
        self._record: Final = with_suffix(self.path, RECORD)

    def is_free(self) -> bool:
        """Return whether an image can be set aside here."""
        return not any(map(os.path.lexists, (self.path, self._beside_target, self._record)))

    def is_in_use(self) -> bool:
        """Return whether a link has made this file the node's present image."""
        return real_path(self.path) == self._target

    def is_owned(self) -> bool:
        """Return whether the store has set this very file aside, and nobody has changed it since."""
        with tolerate(OSError, ShortageError):
            identity = self._identity()
            return read_small_file(self._record, len(identity) + 1) == identity
        return False

    def _identity(self) -> bytes:
        """The device number is no part of it, because a reboot can change that."""
        status = self.path.stat()
        link = bytes(self.path.readlink()) if self.path.is_symlink() else b""
        return b"%d %d %d %s\n" % (status.st_ino, status.st_size, status.st_mtime_ns, link)

    def create(self) -> None:
        """Give the present image this name too, and record that. Raises OSError."""
        self._record.open("xb", buffering=0).close()  # this tells a link that a crash has left from a user's
        sync_directory(self.path.parent)
        if self._image.is_symlink():
            self.path.symlink_to(self._beside_target)
            sync_directory(self.path.parent)
        try:
            self._beside_target.hardlink_to(self._target)
        except ordinary(OSError):  # without hard links, the node is absent for a moment
            self._target.replace(self._beside_target)
        sync_directory(self._target.parent)
        with self._record.open("r+b", buffering=0) as record:
            record.write(self._identity())
            sync_file(record.fileno())

    def disown(self) -> None:
        """Leave the file to the user. Raises OSError."""
        self._record.unlink(missing_ok=True)

    def delete(self) -> None:
        """Remove the file, the link to it and the record. Raises OSError."""
        real_path(self.path).unlink(missing_ok=True)
        self.path.unlink(missing_ok=True)
        self.disown()

    def remove_remains(self) -> None:
        """Remove what a crash can leave: a second name of the present image, or a link or record without a file."""
        with tolerate(OSError):
            if not self._record.exists():
                return
            if not self.path.exists():
                self.path.unlink(missing_ok=True)
                self.disown()
            elif real_path(self.path) == self._beside_target and self.path.samefile(self._target):
                self.delete()


def old_images(image: Path) -> list[OldImage]:
    """Return the names for an image's predecessors that have a file, a link or a record, whoever has made them."""
    pattern = re.compile(rf"{re.escape(image.name)}({re.escape(OLD)}\+*)({re.escape(RECORD)})?")
    suffixes = set()
    with tolerate(OSError):
        for path in image.parent.iterdir():
            if match := pattern.fullmatch(path.name):
                suffixes.add(match[1])
    return [OldImage(image, suffix) for suffix in sorted(suffixes)]


def set_aside(image: Path) -> None:
    """Keep an image, if it exists, under the first free name. Raises OSError."""
    if not image.exists():
        return
    for old in old_images(image):
        old.remove_remains()
    suffix = OLD
    while not OldImage(image, suffix).is_free():
        suffix += "+"
    OldImage(image, suffix).create()
