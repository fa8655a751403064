"""The files in a store's directory: for each node N, an image N.img or an address in N.node."""

import re
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from hammer2_cluster.core.errors import FilesystemError
from hammer2_cluster.core.interruptions import is_interruption, ordinary, tolerate
from hammer2_cluster.core.outcomes import Fatal
from hammer2_cluster.replication.errors import StoreError
from hammer2_cluster.replication.local import Store
from hammer2_cluster.storage.device.device import BusyError, DeviceError
from hammer2_cluster.storage.device.file import PRIVATE_DIRECTORY, FileDevice, real_path, sync_directory
from hammer2_cluster.storage.tree.images import unique_id
from hammer2_cluster.store.api.storage.addresses import NODE_FILE
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import MAXCLUSTER

IMAGE: Final = re.compile(r"([0-7])\.img")
UNFINISHED: Final = ".unfinished"
"""The suffix of an image that init has not finished."""


def images(directory: Path) -> list[Path | None]:
    """Return each node's N.node file, else its image, else None. Raises StoreError if there is none."""
    try:
        paths = list(directory.iterdir())
    except ordinary(OSError) as error:
        raise StoreError(f"{directory}: {error.strerror}") from None
    if _is_unfinished({path.name for path in paths}):
        raise StoreError(f"{directory}: init was interrupted here, or is still running; run it again")
    found = {}
    for pattern in (IMAGE, NODE_FILE):  # an address takes the place of an image
        for path in paths:
            if match := pattern.fullmatch(path.name):
                found[int(match[1])] = path
    if not found:
        raise StoreError(f"{directory}: no images, expected 0.img, 1.img, ...")
    return [found.get(slot) for slot in range(max(found) + 1)]


def initialize(
    directory: Path, types: Sequence[int], size: int, semantics: Semantics, warn: Callable[[str], None] = lambda _: None
) -> None:
    """Create a store with an image of ``size`` bytes for each type. Raises StoreError with nothing created.

    The images get their names only when all are complete. The remains of an interrupted run are replaced.
    """
    if not 1 <= len(types) <= MAXCLUSTER:
        raise StoreError(f"a cluster has 1 to {MAXCLUSTER} nodes, not {len(types)}")
    made_directory = not directory.exists()
    new_parents = [parent for parent in real_path(directory).parents if not parent.exists()]
    made: list[FileDevice] = []
    try:
        directory.mkdir(PRIVATE_DIRECTORY, parents=True, exist_ok=True)
        _remove_unfinished_images(directory, warn)
        made.extend(FileDevice.make(directory / f"{slot}.img{UNFINISHED}", size) for slot in range(len(types)))
        Store.make(made, types, unique_id, semantics=semantics).close()
        for device in reversed(made):  # 0.img appears last, and marks the store as complete
            device.path.replace(device.path.with_suffix(""))
        sync_directory(directory)
        for new in (real_path(directory), *new_parents):
            with tolerate(PermissionError):  # a directory that cannot be read cannot be synced
                sync_directory(new.parent)
    except BaseException as error:
        for device in made:
            device.close()
            device.path.unlink(missing_ok=True)
            device.path.with_suffix("").unlink(missing_ok=True)
        if made_directory and directory.is_dir() and not any(directory.iterdir()):
            directory.rmdir()
        if is_interruption(error):
            raise
        if isinstance(error, OSError):
            raise StoreError(f"{error.filename or directory}: {error.strerror}") from None
        if isinstance(error, (ValueError, DeviceError, FilesystemError, Fatal)):
            raise StoreError(in_words(error)) from None
        raise


def _is_unfinished(names: set[str]) -> bool:
    return "0.img" not in names and f"0.img{UNFINISHED}" in names


def _remove_unfinished_images(directory: Path, warn: Callable[[str], None]) -> None:
    """Remove the remains of a killed init. Raises StoreError if there is a store, or an init is running."""
    names = {path.name for path in directory.iterdir()}
    existing = sorted(name for name in names if IMAGE.fullmatch(name) or NODE_FILE.fullmatch(name))
    unfinished = sorted(
        name for name in names if IMAGE.fullmatch(name.removesuffix(UNFINISHED)) and name not in existing
    )
    if existing and not _is_unfinished(names):
        raise StoreError(f"{directory / existing[0]}: exists already")
    for name in unfinished:
        try:
            FileDevice(directory / name).close()
        except BusyError as error:
            raise StoreError(str(error)) from None
        except DeviceError:
            pass  # truncated, so no process has it open
    if unfinished:
        warn(f"{directory}: replacing the remains of an interrupted init")
    for name in (*existing, *reversed(unfinished)):  # 0.img.unfinished goes last: it marks the others as remains
        (directory / name).unlink()


def in_words(error: Exception) -> str:
    """Describe an error, and say so if it is a panic or crash of the original."""
    return f"the original would crash here: {error}" if isinstance(error, Fatal) else str(error)
