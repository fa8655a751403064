"""Find the package ``hammer2_plain`` in a user's folder, and let the checks import it in place of the installed one."""

import logging
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from importlib import import_module
from importlib.machinery import FileFinder, ModuleSpec, SourceFileLoader
from importlib.util import module_from_spec, spec_from_loader
from pathlib import Path
from types import CodeType, ModuleType
from typing import Final, cast

import click

from hammer2_proofs.support.command_lines import from_here, quoted

PACKAGE: Final = "hammer2_plain"
CHECKS: Final = ("theorem", "induction", "contracts", "threads", "tree", "plain.sequences", "plain.disks")
"""The packages below ``hammer2_proofs`` that import the port, and so must be imported anew for a copy."""
_NAMES_OF_CHECKS: Final = {f"hammer2_proofs.{name}" for name in CHECKS}


class Unfit(click.ClickException):
    """A folder cannot be checked. Every command prints this line, and exits with 2."""

    def __init__(self, file: Path | str, line: int, cause: str) -> None:
        super().__init__(f"{file}:{line}: {cause}")

    def __reduce__(self) -> tuple[type, tuple[str]]:
        """A worker passes it on by its message."""
        return click.ClickException, (self.message,)


def package_in(folder: Path) -> Path:
    """Return the package of a folder that `harness plain` has written. The folder may also be that package."""
    for package in (folder / PACKAGE, folder):
        if (package / "__init__.py").is_file():
            return package
    if (folder / "vote.py").is_file():
        cause = "is a copy from release 0.11.0, which can lose a flushed write"
    else:
        cause = f"has no package {PACKAGE}"
    raise click.ClickException(f"{folder} {cause}; write a new copy with: hammer2-cluster harness plain FOLDER")


def require_functions(package: Path, names: Iterable[str]) -> None:
    """Raise Unfit unless the imported copy has these functions, each of which is named with its module."""
    for module, _, name in (each.partition(".") for each in names):
        if not hasattr(import_module(f"{PACKAGE}.{module}"), name):
            advice = "if the copy is of an earlier release, write a new one with: hammer2-cluster harness plain FOLDER"
            raise Unfit(package / f"{module}.py", 1, f"the function {name} is missing; {advice}")


def how_to_run_on(folder: Path) -> str:
    """Return the advice for a printed program, which would otherwise import the installed port, and pass."""
    home = quoted(from_here(str(package_in(folder).parent)))
    return f"The program imports this copy if you run it with PYTHONPATH={home}"


class _FromSource(SourceFileLoader):
    """Python trusts bytecode by the size and the second of its source, so a quick edit could go unseen. Use none."""

    def get_code(self, fullname: str) -> CodeType:
        path = self.get_filename(fullname)
        return self.source_to_code(self.get_data(path), path)


@contextmanager
def importing(package: Path) -> Iterator[None]:
    """Meanwhile, ``hammer2_plain`` is this package, and logs nothing. Its folder and ``sys.modules`` keep no trace."""
    hidden = _unload()
    folder = str(package.absolute())
    loader = _FromSource(PACKAGE, str(package.absolute() / "__init__.py"))
    sys.path_importer_cache[folder] = FileFinder(folder, (_FromSource, [".py"]))
    disabled = logging.root.manager.disable
    logging.disable()  # the messages of many thousand runs would bury the report
    try:
        sys.modules[PACKAGE] = module_from_spec(cast("ModuleSpec", spec_from_loader(PACKAGE, loader)))
        loader.exec_module(sys.modules[PACKAGE])
        yield
    finally:
        logging.disable(disabled)
        sys.path_importer_cache.pop(folder, None)
        _unload()
        sys.modules.update(hidden)
        for name in _NAMES_OF_CHECKS & hidden.keys():
            parent, _, child = name.rpartition(".")
            setattr(sys.modules[parent], child, hidden[name])


def _unload() -> dict[str, ModuleType]:
    """Remove the port and its checks from ``sys.modules`` and from their parent packages, and return them."""
    prefixes = tuple(f"{name}." for name in (PACKAGE, *_NAMES_OF_CHECKS))
    removed = {name: sys.modules.pop(name) for name in [*sys.modules] if f"{name}.".startswith(prefixes)}
    for name in _NAMES_OF_CHECKS & removed.keys():
        parent, _, child = name.rpartition(".")
        vars(sys.modules[parent]).pop(child, None)
    return removed
