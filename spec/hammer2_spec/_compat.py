"""Keep released modules and names working after they have moved or been renamed.

Each package has two tables in ``_aliases.py``. Both map a present location to words that are separated by spaces.

- MOVED: for a package, the released modules and packages that are now in it, as ``name`` or ``old=new``.
- RENAMED: for a module, its released names as ``old=new``, and ``+module`` for a module that has taken some over.
"""

import sys
from collections.abc import Mapping, Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any, Final

ALIASES: Final[dict[str, str]] = {}
"""Present module name by released name, for the packages imported so far. Submodules follow their package."""
RENAMED: Final[dict[str, list[str]]] = {}


def present_name(module: str) -> str:
    """Return the present name of a module."""
    parent, _, leaf = module.rpartition(".")
    name = f"{present_name(parent)}.{leaf}" if parent else module
    return ALIASES.get(module) or ALIASES.get(name, name)


class _NamesLoader(SourceFileLoader):
    """Loads a module, and adds its released names."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        words, package = RENAMED[self.name], self.name.partition(".")[0]
        for old, _, new in (word.partition("=") for word in words if "=" in word):
            setattr(module, old, getattr(module, new))

        def find(name: str) -> object:
            for word in () if name.startswith("_") else words:
                if word.startswith("+") and name in (names := vars(import_module(f"{package}.{word[1:]}"))):
                    return names[name]
            raise AttributeError(f"module {self.name!r} has no attribute {name!r}")

        vars(module).setdefault("__getattr__", find)


class _AliasImporter:
    """Finder and loader that resolves an old name to the same module object as the new name."""

    def find_spec(self, fullname: str, path: Sequence[str] | None = None, *_: object) -> ModuleSpec | None:
        if fullname in RENAMED and (spec := PathFinder.find_spec(fullname, path)):
            spec.loader = _NamesLoader(fullname, str(spec.origin))
            return spec
        if (name := present_name(fullname)) == fullname or (target := find_spec(name)) is None:
            return None
        loader: Any = self  # importlib.abc.Loader is slow to import
        return ModuleSpec(fullname, loader, origin=target.origin)

    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(present_name(module.__name__))

    def get_code(self, fullname: str) -> CodeType:
        """Return the code that ``python -m OLD_NAME`` runs."""
        target: Any = find_spec(present_name(fullname))
        code: CodeType = target.loader.get_code(target.name)
        return code


def moves(table: Mapping[str, str]) -> dict[str, str]:
    """Expand a table to the present name of each released module."""
    words = [(home, *word.partition("=")) for home, text in table.items() for word in text.split()]
    return {old: f"{home}.{new or old.rpartition('.')[2]}".lstrip(".") for home, old, _, new in words}


def install_aliases(package: str, moved: Mapping[str, str], renamed: Mapping[str, str] | None = None) -> None:
    """Register a package's tables, whose names are relative to it unless they name another package."""
    if not ALIASES:
        # First, or the path finder would load a second copy of each module of a moved package.
        sys.meta_path.insert(0, _AliasImporter())
    for old, new in moved.items():
        ALIASES[f"{package}.{old}"] = new if new.startswith("hammer2_") else f"{package}.{new}"
    RENAMED.update({f"{package}.{module}": text.split() for module, text in (renamed or {}).items()})
