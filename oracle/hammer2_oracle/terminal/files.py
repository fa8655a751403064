"""Write output files atomically."""

import os
import shutil
import threading
from contextlib import suppress
from pathlib import Path


def write_whole(path: Path, content: bytes) -> None:
    """Replace a file completely or not at all, keeping its mode and links to it. Raise OSError, which names it."""
    try:
        if path.exists() and not path.is_file():  # a device or a pipe
            path.write_bytes(content)
            return
        target = Path(os.path.realpath(path))
        unfinished = target.with_name(f".{os.getpid()}.{threading.get_native_id()}.unfinished")
        try:
            unfinished.write_bytes(content)
            with suppress(FileNotFoundError):
                shutil.copymode(target, unfinished)
            unfinished.replace(target)
        finally:
            unfinished.unlink(missing_ok=True)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None


def require_writable(path: Path) -> None:
    """Raise OSError now if a file cannot be written, rather than after a long run."""
    if path.is_dir() or not path.exists():
        path.open("a").close()
        path.resolve().unlink()
