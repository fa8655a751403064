"""Create or update `.venv` from the lock file. The Makefile runs this before every target.

A stamp in `.venv` records the Python version, the directory, and a hash of the lock file and `pyproject.toml`. A
different Python or directory recreates `.venv`. A different hash installs into the existing one.
"""

import contextlib
import fcntl
import hashlib
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
ENVIRONMENT = ROOT / ".venv"
PYTHON = ENVIRONMENT / "bin" / "python"
STAMP = ENVIRONMENT / "hammer2-cluster.stamp"
LOCK_FILE = ROOT / "requirements-dev.lock"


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


def pip_install(*arguments: str) -> None:
    """Run pip in `.venv`, printing only errors."""
    command = [str(PYTHON), "-m", "pip", "--disable-pip-version-check", "-qq", "install", *arguments]
    subprocess.run(command, cwd=ROOT, check=True)


def refresh() -> None:
    """Make or update `.venv`, and stamp it once everything is in place."""
    started_with = stamped()
    STAMP.unlink(missing_ok=True)
    if started_with[:1] != [interpreter()]:
        print(f"Making .venv with {interpreter()} (a minute or two) ...", file=sys.stderr)
        base = os.path.realpath(sys.executable)  # .venv must not be made by the Python inside it
        subprocess.run([base, "-m", "venv", "--clear", ENVIRONMENT], check=True)
    else:
        print("Updating .venv from requirements-dev.lock ...", file=sys.stderr)
    # pip builds a package that has no wheel for this system or this Python.
    pip_install("--require-hashes", "--requirement", str(LOCK_FILE))
    pip_install("--no-build-isolation", "--no-deps", "--editable", ".")
    STAMP.write_text(f"{interpreter()}\n{contents()}\n")


def main() -> int:
    """Refresh `.venv` if it is not current; return the exit status."""
    current = [interpreter(), contents()]
    try:
        with alone():
            if stamped() != current:
                refresh()
    except subprocess.CalledProcessError as error:
        print(f"Could not make .venv: this command failed: {' '.join(map(str, error.cmd))}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("Stopped: .venv is unfinished, the next make goes on.", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
