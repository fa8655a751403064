"""Keep released modules and names working after they have moved or been renamed.

Each package has up to three tables in ``_aliases.py``: MOVED, RENAMED and SPLIT. An import hook applies them, so an old
name costs nothing until its module is imported. An old module name gives the same module object as the present one.
With two copies, their classes would differ, and ``isinstance`` and ``except`` would fail between them.
"""

import sys
from collections.abc import Mapping, Sequence
from functools import partial
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any, Final

ALIASES: Final[dict[str, str]] = {}
"""Present module name by released name, for the packages imported so far. Submodules follow their package."""
RENAMED: Final[dict[str, Mapping[str, str]]] = {}
"""For each module, the present name of each released name."""
SPLIT: Final[dict[str, list[str]]] = {}
"""For each module, the modules in which to look for a name that it no longer has."""
_LEFT_PACKAGES: Final[set[str]] = set()
"""The packages that had a module which has moved."""


def present_name(module: str) -> str:
    """Return the present name of a module."""
    parent, _, leaf = module.rpartition(".")
    name = f"{present_name(parent)}.{leaf}" if parent else module
    return ALIASES.get(module) or ALIASES.get(name, name)


def _complete_old_names() -> None:
    """Give every loaded module its old names, in ``sys.modules`` and in its package.

    A released program may rely on one import to load other modules, and then reach them without importing them.
    """
    old_children: dict[str, set[str]] = {}
    for name in [*ALIASES, *(name for name in list(sys.modules) if name.startswith("hammer2_"))]:
        parent, _, leaf = name.rpartition(".")
        old_children.setdefault(parent, set()).add(leaf)

    def complete(name: str) -> None:
        present = present_name(name)
        for leaf in old_children.get(present, ()):
            child = f"{name}.{leaf}"
            module = sys.modules.get(present_name(child))
            if module is not None:
                sys.modules.setdefault(child, module)
                vars(sys.modules[present]).setdefault(leaf, module)
                complete(child)

    for package in {name.partition(".")[0] for name in ALIASES}:
        complete(package)


class _NamesLoader(SourceFileLoader):
    """Loads a module, and adds its released names."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        for old, new in RENAMED.get(self.name, {}).items():
            setattr(module, old, getattr(module, new))

        def find_moved(name: str) -> object:
            if (
                moved := ALIASES.get(f"{self.name}.{name}", "")
            ) in sys.modules:  # a submodule that has left its package
                return sys.modules[moved]
            if not name.startswith("_"):
                for successor in SPLIT.get(self.name, ()):
                    names = vars(import_module(successor))
                    if name in names:
                        return names[name]
            raise AttributeError(f"module {self.name!r} has no attribute {name!r}")

        vars(module).setdefault("__getattr__", find_moved)


class _AliasImporter:
    """Finder and loader that resolves an old name to the same module object as the new name."""

    def find_spec(self, fullname: str, path: Sequence[str] | None = None, *_: object) -> ModuleSpec | None:
        has_released_names = fullname in RENAMED or fullname in SPLIT or fullname in _LEFT_PACKAGES
        if has_released_names and (spec := PathFinder.find_spec(fullname, path)) and spec.origin:
            spec.loader = _NamesLoader(fullname, str(spec.origin))
            return spec
        if (name := present_name(fullname)) == fullname or (target := find_spec(name)) is None:
            return None
        loader: Any = self  # importlib.abc.Loader is slow to import
        is_package = target.submodule_search_locations is not None  # ``python -m`` then runs its __main__
        return ModuleSpec(fullname, loader, origin=target.origin, is_package=is_package)

    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(present_name(module.__name__))
        _complete_old_names()

    def get_code(self, fullname: str) -> CodeType:
        """Return the code that ``python -m OLD_NAME`` runs."""
        target: Any = find_spec(present_name(fullname))
        code: CodeType = target.loader.get_code(target.name)
        return code


def former_parent(package: str, name: str) -> ModuleType:
    """Return a subpackage that other imports used to load, for the modules that have left it. Raises AttributeError."""
    if f"{package}.{name}" not in _LEFT_PACKAGES:
        raise AttributeError(f"module {package!r} has no attribute {name!r}")
    return import_module(f"{package}.{name}")


def install_aliases(
    package: str,
    moved: Mapping[str, str],
    renamed: Mapping[str, Mapping[str, str]] | None = None,
    split: Mapping[str, Sequence[str]] | None = None,
) -> None:
    """Register the tables of a package's ``_aliases.py``.

    Module names are relative to ``package``. Only a value of ``moved`` may name another package, by its full name.
    """
    if not ALIASES:
        # First, or the path finder would load a second copy of each module of a moved package.
        sys.meta_path.insert(0, _AliasImporter())
    vars(sys.modules[package]).setdefault("__getattr__", partial(former_parent, package))
    for old, new in moved.items():
        ALIASES[f"{package}.{old}"] = new if new.startswith("hammer2_") else f"{package}.{new}"
        _LEFT_PACKAGES.add(f"{package}.{old}".rpartition(".")[0])
    for module, names in (renamed or {}).items():
        RENAMED[f"{package}.{module}"] = names
    for module, successors in (split or {}).items():
        SPLIT[f"{package}.{module}"] = [f"{package}.{successor}" for successor in successors]
