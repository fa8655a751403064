"""Create or update `.venv` from the lock file. The Makefile runs this before every target.

The argument names a ``Scope``, so that a target installs no more than it needs. A stamp in `.venv` records the Python
version, the directory, a hash of the lock file and `pyproject.toml`, and the scope. A different Python or directory
recreates `.venv`. A different hash or a larger scope installs into the existing one.
"""

import contextlib
import fcntl
import hashlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from enum import IntEnum
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
ENVIRONMENT = ROOT / ".venv"
PYTHON = ENVIRONMENT / "bin" / "python"
STAMP = ENVIRONMENT / "hammer2-cluster.stamp"
LOCK_FILE = ROOT / "requirements-dev.lock"
PROJECT = "hammer2-cluster (pyproject.toml)"
"""The lock file gives this as the reason for a direct dependency."""
BUILD_TOOLS = frozenset({"hatchling", "editables"})
NOT_FOR_ORIGINAL = frozenset({"cvc5", "llvmlite", "lz4", "numba", "pycparser", "python-sat"})


class Scope(IntEnum):
    """A set of packages. Each includes those before it."""

    ORIGINAL = 1
    """For `verify original`."""
    COMMANDS = 2
    """For every command of hammer2-cluster."""
    DEVELOPMENT = 3
    """Also for the tests, the linters and the manual."""


def requirements(scope: Scope) -> str:
    """Return the entries of the lock file that a scope needs. Their "via" comments say which package needs which."""
    text = LOCK_FILE.read_text()
    if scope is Scope.DEVELOPMENT:
        return text
    names = {entry: entry.partition("==")[0] for entry in re.split(r"(?m)^(?=\w)", text)}
    reasons = {entry: set(re.findall(r"(?m)^ +# +(?:via )?(.+)", entry)) for entry in names}
    wanted = {name for entry, name in names.items() if PROJECT in reasons[entry]} | BUILD_TOOLS
    if scope is Scope.ORIGINAL:
        wanted -= NOT_FOR_ORIGINAL
    while indirect := {name for entry, name in names.items() if reasons[entry] & wanted} - wanted:
        wanted |= indirect
    return "".join(entry for entry, name in names.items() if name in wanted)


def interpreter() -> str:
    """Return the first line of the stamp. If it changes, `.venv` must be recreated."""
    version = ".".join(str(part) for part in sys.version_info[:3])
    return f"Python {version} for {ROOT}"


def contents() -> str:
    """Return the second line of the stamp: a digest of what is installed."""
    digest = hashlib.sha256(LOCK_FILE.read_bytes() + (ROOT / "pyproject.toml").read_bytes())
    return f"sha256 {digest.hexdigest()}"


def stamped() -> list[str]:
    """Return the lines of the stamp, or none if `.venv` is missing or unfinished."""
    return STAMP.read_text().splitlines() if STAMP.exists() else []


@contextlib.contextmanager
def alone() -> Iterator[None]:
    """Serialize concurrent runs of make."""
    with (ROOT / "pyproject.toml").open("rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def install_with_uv(uv: str, selection: Path, scope: Scope) -> None:
    """Install the selected packages, and then the project."""
    command = [uv, "--quiet", "pip", "install", "--python", str(PYTHON)]
    compilation = [] if scope is Scope.ORIGINAL else ["--compile-bytecode"]
    _install(command, selection, compilation)


def add_pip() -> None:
    """Add pip to a `.venv` that was made for uv."""
    if not PYTHON.with_name("pip").exists():
        subprocess.run([PYTHON, "-I", "-m", "ensurepip", "--default-pip"], stdout=subprocess.DEVNULL, check=True)


def install_with_pip(selection: Path, scope: Scope) -> None:
    """Install the selected packages, and then the project."""
    add_pip()
    command = [str(PYTHON), "-m", "pip", "--disable-pip-version-check", "-qq", "install"]
    # Compiling takes most of the time, and the first run compiles the few modules that it imports.
    _install(command, selection, ["--no-compile" if scope is Scope.ORIGINAL else "--compile"])


def _install(command: list[str], selection: Path, options: list[str]) -> None:
    # Both installers build a package that has no wheel for this system or this Python.
    subprocess.run([*command, *options, "--require-hashes", "--requirement", selection], cwd=ROOT, check=True)
    subprocess.run([*command, "--no-build-isolation", "--no-deps", "--editable", "."], cwd=ROOT, check=True)


def install(selection: Path, scope: Scope) -> None:
    """Use uv if it is on the PATH, and pip if it is not or if it fails."""
    if uv := shutil.which("uv"):
        try:
            install_with_uv(uv, selection, scope)
        except (subprocess.CalledProcessError, OSError):
            print("uv has failed; trying pip ...", file=sys.stderr)
        else:
            return
    install_with_pip(selection, scope)


def refresh(scope: Scope) -> None:
    """Make or update `.venv`, and stamp it once everything is in place."""
    started_with = stamped()
    STAMP.unlink(missing_ok=True)
    if started_with[:1] != [interpreter()]:
        print(f"Making .venv with {interpreter()} ...", file=sys.stderr)
        base = os.path.realpath(sys.executable)  # .venv must not be made by the Python inside it
        options = ["--without-pip"] if shutil.which("uv") else []  # adding pip takes longer than all of uv's work
        subprocess.run([base, "-m", "venv", "--clear", *options, ENVIRONMENT], check=True)
    else:
        print("Updating .venv from requirements-dev.lock ...", file=sys.stderr)
    selection = ENVIRONMENT / "requirements.txt"
    selection.write_text(requirements(scope))
    install(selection, scope)
    if scope is Scope.DEVELOPMENT:  # the tests of packaging use it
        add_pip()
    STAMP.write_text(f"{interpreter()}\n{contents()}\n{scope.name}\n")


def main(scope: Scope = Scope.DEVELOPMENT) -> int:
    """Refresh `.venv` if it is not current; return the exit status."""
    try:
        with alone():
            # Keep a larger scope, so that an update leaves no package at an old version.
            scope = max([scope, *(installed for installed in Scope if installed.name in stamped())])
            if stamped() != [interpreter(), contents(), scope.name]:
                refresh(scope)
    except subprocess.CalledProcessError as error:
        print(f"Could not make .venv: this command failed: {' '.join(map(str, error.cmd))}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("Stopped: .venv is unfinished, the next make goes on.", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(*(Scope[name.upper()] for name in sys.argv[1:])))
