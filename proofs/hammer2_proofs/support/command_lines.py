"""Build command lines that the user can paste into a shell."""

import os
import shlex
import shutil
import sys
from pathlib import Path
from typing import Final

NAME: Final = "hammer2-cluster"


def program() -> str:
    """Return the command that starts this program: its name if it is on PATH, otherwise a path.

    Under ``python -m ...`` this is the script installed beside the interpreter.
    """
    started = sys.argv[0]
    return from_here(started if Path(started).name == NAME else str(Path(sys.executable).with_name(NAME)))


def python() -> str:
    """Return the command that starts the running Python interpreter."""
    return from_here(sys.executable)


def pasted(*words: str) -> str:
    """Return a quoted shell command that runs this program with the given arguments."""
    return " ".join(map(quoted, [program(), *words]))


def quoted(word: str) -> str:
    """Quote a word for a POSIX shell, using printable characters only."""
    if word.isprintable():
        return shlex.quote(word)
    escapes = (chr(byte) if 32 <= byte < 127 and byte not in b"'\\" else f"\\{byte:03o}" for byte in os.fsencode(word))
    return f"$'{''.join(escapes)}'"


def from_here(path: str) -> str:
    """Shorten a path to a bare name if it is on PATH, or to a relative path if it is below the current directory."""
    if not Path(path).is_absolute():
        return path
    if path == shutil.which(Path(path).name):
        return Path(path).name
    try:
        relative = Path(path).relative_to(Path.cwd())
    except ValueError, OSError:  # OSError: the current directory was deleted
        return path
    return str(relative) if relative.parent != Path() else f"./{relative}"
