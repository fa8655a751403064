"""Create or update `.venv` from the lock file. The Makefile runs this before every target.

The argument names a ``Scope``, so that a target installs no more than it needs. A stamp in `.venv` records the Python
version, the directory, a hash of the lock file and `pyproject.toml`, and the scope. A different Python or directory
recreates `.venv`, and so do the loss of its interpreter and an installed copy of the project. A different hash or a
larger scope installs into the existing one.

An optional package that cannot be installed does not stop the target. The stamp lists it, so that every run names it
without repeating a build that has failed.
"""

import contextlib
import fcntl
import hashlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Collection, Iterator
from enum import IntEnum
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
ENVIRONMENT = ROOT / ".venv"
PYTHON = ENVIRONMENT / "bin" / "python"
STAMP = ENVIRONMENT / "hammer2-cluster.stamp"
LOG = "optional-packages.log"
LOCK_FILE = ROOT / "requirements-dev.lock"
PROJECT = "hammer2-cluster (pyproject.toml)"
"""The lock file gives this as the reason for a direct dependency."""
DEVELOPMENT_GROUP = "hammer2-cluster (pyproject.toml:dev)"
BUILD_TOOLS = frozenset({"hatchling", "editables"})
TEST_RUNNER = frozenset({"pytest", "pytest-timeout", "pytest-xdist"})
OPTIONAL = frozenset({"cvc5", "llvmlite", "lz4", "numpy", "python-sat"})
"""`make verify` and `make test` work without these, and without the development tools other than the test runner."""
NOT_FOR_ORIGINAL = OPTIONAL | {"pycparser"}


class Scope(IntEnum):
    """A set of packages. Each includes those before it."""

    ORIGINAL = 1
    """For `verify original` and `make fuzz`."""
    COMMANDS = 2
    """For every command of hammer2-cluster."""
    DEVELOPMENT = 3
    """Also for the tests, the linters and the manual."""


@cache
def locked() -> list[tuple[str, set[str], str]]:
    """Return each entry of the lock file: the package, what needs it by the "via" comments, and the text."""
    entries = re.split(r"(?m)^(?=\w)", LOCK_FILE.read_text())
    return [(text.partition("==")[0], set(re.findall(r"(?m)^ +# +(?:via )?(.+)", text)), text) for text in entries]


def needed_by(users: set[str]) -> set[str]:
    """Return the direct dependencies of these packages or groups."""
    return {name for name, reasons, _ in locked() if reasons & users}


def packages_of(scope: Scope) -> tuple[set[str], set[str]]:
    """Return the required and the optional packages of a scope, without their dependencies."""
    wanted = needed_by({PROJECT}) | BUILD_TOOLS
    if scope is Scope.ORIGINAL:
        wanted -= NOT_FOR_ORIGINAL
    required = wanted - OPTIONAL
    if scope is Scope.DEVELOPMENT:
        required |= TEST_RUNNER
        wanted |= needed_by({DEVELOPMENT_GROUP})
    return required, wanted - required


def interpreter() -> str:
    """Return the first line of the stamp. If it changes, `.venv` must be recreated."""
    version = ".".join(str(part) for part in sys.version_info[:3])
    return f"Python {version} for {ROOT}"


def contents() -> str:
    """Return the second line of the stamp: a digest of what is installed."""
    digest = hashlib.sha256(LOCK_FILE.read_bytes() + (ROOT / "pyproject.toml").read_bytes())
    return f"sha256 {digest.hexdigest()}"


def stamped() -> list[str]:
    """Return the lines of the stamp, or none if `.venv` is missing, unfinished or does not run the checkout."""
    return STAMP.read_text().splitlines() if STAMP.exists() and runs_the_checkout() else []


def runs_the_checkout() -> bool:
    """Return whether the Python of `.venv` starts, and finds no installed copy of the project.

    That Python is only a link to one that may have been removed. A copy would be imported in place of the checkout.
    """
    if any(ENVIRONMENT.glob("lib/*/site-packages/hammer2_proofs")):
        return False
    try:
        return subprocess.call([PYTHON, "-I", "-c", ""], stderr=subprocess.DEVNULL) == 0
    except OSError:
        return False


@contextlib.contextmanager
def alone() -> Iterator[None]:
    """Serialize concurrent runs of make."""
    lock = ROOT / "build" / "environment.lock"  # not in .venv, which `venv --clear` empties
    with contextlib.ExitStack() as stack:
        try:
            lock.parent.mkdir(exist_ok=True)
            file = stack.enter_context(lock.open("ab"))  # on NFS, an exclusive lock needs a writable file
        except OSError as error:  # a read-only checkout can still use a current .venv
            print(f"Cannot lock {lock}: {error.strerror}. Continuing; run only one make at a time.", file=sys.stderr)
        else:
            fcntl.flock(file, fcntl.LOCK_EX)
        yield


def add_pip() -> None:
    """Add pip to a `.venv` that was made for uv."""
    if not PYTHON.with_name("pip").exists():
        subprocess.run([PYTHON, "-I", "-m", "ensurepip", "--default-pip"], stdout=subprocess.DEVNULL, check=True)


def selecting(packages: Collection[str]) -> list[str]:
    """Return the arguments of an installer for the locked versions of the packages, and of all that they need."""
    wanted = set(packages)
    while indirect := needed_by(wanted) - wanted:
        wanted |= indirect
    selection = ENVIRONMENT / "requirements.txt"
    selection.write_text("".join(text for name, _, text in locked() if name in wanted))
    return ["--require-hashes", "--requirement", str(selection)]


def install_required(packages: Collection[str], *, compiles: bool) -> list[str]:
    """Install the packages and the project with uv, or else with pip. Return the command of that installer."""

    def install_with(*installer: str) -> list[str]:
        # Both installers build a package that has no wheel for this system or this Python.
        subprocess.run([*installer, *selecting(packages)], cwd=ROOT, check=True)
        subprocess.run([*installer, "--no-build-isolation", "--no-deps", "--editable", "."], cwd=ROOT, check=True)
        return [*installer]

    if uv := shutil.which("uv"):
        options = ["--compile-bytecode"] if compiles else []
        try:
            return install_with(uv, "--quiet", "pip", "install", "--python", str(PYTHON), *options)
        except subprocess.CalledProcessError, OSError:
            print("uv has failed; trying pip ...", file=sys.stderr)
    add_pip()
    option = "--compile" if compiles else "--no-compile"
    return install_with(str(PYTHON), "-m", "pip", "--disable-pip-version-check", "-qq", "install", option)


def install_optional(packages: Collection[str], installer: list[str]) -> list[str]:
    """Install as many of the packages as possible, and return the others."""
    with (ENVIRONMENT / LOG).open("w") as log:

        def succeeds(*arguments: str) -> bool:
            try:
                subprocess.run([*installer, *arguments], cwd=ROOT, stdout=log, stderr=log, check=True)
            except subprocess.CalledProcessError:
                return False
            return True

        # The first attempt builds nothing, because one failure would waste the other builds.
        if not packages or succeeds("--only-binary", ":all:", *selecting(packages)):
            return []
        print("Installing the optional packages one by one, and building those without a wheel ...", file=sys.stderr)
        return [package for package in sorted(packages) if not succeeds(*selecting([package]))]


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
    required, optional = packages_of(scope)
    # Compiling takes most of the time, and the first run compiles the few modules that it imports.
    installer = install_required(required, compiles=scope is not Scope.ORIGINAL)
    absent = install_optional(optional, installer)
    if scope is Scope.DEVELOPMENT:  # the tests of packaging use it
        add_pip()
    STAMP.write_text("".join(f"{line}\n" for line in (interpreter(), contents(), scope.name, *absent)))


def prepare(asked: Scope) -> list[str]:
    """Refresh `.venv` if it is not current. Return the optional packages of the scope that it lacks."""
    stamp = stamped()
    # Keep a larger scope, so that an update leaves no package at an old version.
    scope = max([asked, *(installed for installed in Scope if installed.name in stamp)])
    if stamp[:3] != [interpreter(), contents(), scope.name]:
        refresh(scope)
        stamp = stamped()
    _, optional = packages_of(asked)
    return sorted(optional.intersection(stamp))


def main(scope: Scope = Scope.DEVELOPMENT) -> int:
    """Prepare `.venv`, and name what it lacks. Return the exit status."""
    try:
        with alone():
            absent = prepare(scope)
    except subprocess.CalledProcessError as error:
        print(f"Could not make .venv: this command failed: {' '.join(map(str, error.cmd))}", file=sys.stderr)
        print("If a package could not be built, see the compilers in docs/how-to/install.md.", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("Stopped: .venv is unfinished, the next make goes on.", file=sys.stderr)
        return 1
    if not absent:
        return 0
    is_fatal = bool(os.environ.get("REQUIRE_TOOLS"))
    effect = "Stopping, because REQUIRE_TOOLS is set and" if is_fatal else "Continuing, although"
    print(
        f"{effect} these optional packages could not be installed: {', '.join(absent)}. "
        f"See .venv/{LOG}, and remove .venv to try again.",
        file=sys.stderr,
    )
    return int(is_fatal)


if __name__ == "__main__":
    sys.exit(main(*(Scope[name.upper()] for name in sys.argv[1:])))
