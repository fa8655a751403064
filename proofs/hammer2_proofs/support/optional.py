"""Dependencies that are not available on every system, or that the small install leaves out."""

import shutil
from importlib.util import find_spec
from typing import Final

from hammer2_proofs.support import paths

OPTIONAL: Final = ("llvmlite", "cvc5")
"""The full install has these only on Linux and macOS."""
FULL_INSTALL_ONLY: Final = {
    "crosshair": "crosshair-tool",
    "fastcrc": "fastcrc",
    "greenlet": "greenlet",
    "lz4": "lz4",
    "numpy": "numpy",
    "pycparser": "pycparser",
    "pysat": "python-sat",
    "rich": "rich",
    "xxhash": "xxhash",
    "z3": "z3-solver",
    "zmq": "pyzmq",
} | {name: name for name in OPTIONAL}
"""The packages that requirements-oracle.txt leaves out: the name to install by the name to import."""
NEEDS_COMPILER: Final = "needs a C compiler named cc, not installed"


def missing(*packages: str) -> list[str]:
    """Return those of the packages that are not installed."""
    return [name for name in packages if find_spec(name) is None]


def has_compiler() -> bool:
    """Return whether ``cc`` is installed, with which the checks build ports in C."""
    return shutil.which("cc") is not None


def remedy() -> str:
    """Return the end of a message about a missing package. `make verify` installs only some."""
    return "" if paths.INSTALLED else "; run `make environment`"
