"""The images that ``replace`` has set aside, and the records that tell them from a user's files of the same names.

A record identifies one file. It is written before that file gets the name, and is removed last.
Nothing here reads an image, which may be dead or locked.
"""

import os
import re
from enum import Enum
from pathlib import Path
from typing import Final

from hammer2_cluster.core.interruptions import ordinary, tolerate
from hammer2_cluster.storage.device.device import ShortageError
from hammer2_cluster.storage.device.file import copy_access, read_small_file, real_path, sync_directory, sync_file

OLD: Final = ".old"
"""The suffix of a replaced image until its successor is complete. It gets a "+" for each name that is taken."""
RECORD: Final = ".owned"
"""The further suffix of its record."""
_RECORD_FORM: Final = re.compile(rb"\d+ \d+ -?\d+ (/[^\0]*)?\n")
_MAX_RECORD_BYTES: Final = 8192


def with_suffix(path: Path, suffix: str) -> Path:
    """Return a path with one more suffix."""
    return path.with_name(path.name + suffix)


def move_to_new_name(file: Path, name: Path) -> None:
    """Rename a file. Raises FileExistsError if the name is taken, and OSError."""
    name.touch(exist_ok=False)  # a rename would overwrite another's file
    try:
        file.replace(name)
    except ordinary(OSError):
        name.unlink()
        raise


class Record(Enum):
    """The state of an old image's record, as a warning says it."""

    MATCHING = "matches the file"
    """The store has set this very file aside, and nobody has changed it since."""
    MISSING = "is missing"
    UNREADABLE = "is unreadable"
    DIFFERENT = "is different: the file was changed, moved or copied since"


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

    def record(self) -> Record:
        """Compare the record with the file."""
        identity = b""
        with tolerate(OSError):
            identity = _identity(self.path, self.path.readlink() if self.path.is_symlink() else None)
        try:
            content = read_small_file(self._record, _MAX_RECORD_BYTES)
        except ordinary(FileNotFoundError):
            return Record.MISSING
        except ordinary(OSError, ShortageError):
            content = b""
        if not _RECORD_FORM.fullmatch(content):
            return Record.UNREADABLE
        return Record.MATCHING if content == identity else Record.DIFFERENT

    def _has_own_record(self) -> bool:
        """A crash can leave a record empty. Any other content is a user's."""
        with tolerate(OSError, ShortageError):
            content = read_small_file(self._record, _MAX_RECORD_BYTES)
            return not content or bool(_RECORD_FORM.fullmatch(content))
        return False

    def create(self) -> None:
        """Give the present image this name too, and record that. Raises FileExistsError if it is taken, and OSError."""
        link = self._beside_target if self._image.is_symlink() else None
        made = []
        try:
            with self._record.open("xb", buffering=0) as record:
                made.append(self._record)
                copy_access(self._target.stat(), record.fileno())
                record.write(_identity(self._target, link))
                sync_file(record.fileno())
            sync_directory(self.path.parent)
            if link:
                self.path.symlink_to(link)
                made.append(self.path)
                sync_directory(self.path.parent)
            try:
                self._beside_target.hardlink_to(self._target)
            except ordinary(OSError):  # without hard links, the node is absent for a moment
                move_to_new_name(self._target, self._beside_target)
        except ordinary(OSError):
            for path in reversed(made):
                path.unlink()
            raise
        sync_directory(self._target.parent)

    def disown(self) -> None:
        """Leave the file to the user. Raises OSError."""
        if self._has_own_record():
            self._record.unlink(missing_ok=True)

    def delete(self) -> None:
        """Remove the file, the link to it and the record. Raises OSError."""
        real_path(self.path).unlink(missing_ok=True)
        self.path.unlink(missing_ok=True)
        self.disown()

    def remove_remains(self) -> None:
        """Remove what a crash can leave: a second name of the present image, or a name or record without data."""
        with tolerate(OSError):
            if not self._has_own_record():
                return
            if not self.path.exists():
                self.path.unlink(missing_ok=True)
                self.disown()
            elif real_path(self.path) == self._beside_target:
                is_only_reserved = self.path.is_file() and not self.path.stat().st_size
                if is_only_reserved or self.path.samefile(self._target):
                    self.delete()


def _identity(file: Path, link: Path | None) -> bytes:
    """The device number is no part of it, because a reboot can change that."""
    status = file.stat()
    return b"%d %d %d %s\n" % (status.st_ino, status.st_size, status.st_mtime_ns, bytes(link) if link else b"")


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
    while True:
        if (old := OldImage(image, suffix)).is_free():
            with tolerate(FileExistsError):  # the name was taken meanwhile
                old.create()
                return
        suffix += "+"
