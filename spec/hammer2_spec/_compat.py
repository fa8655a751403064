"""Keep released import paths working after a module has moved."""

import sys
from collections.abc import Mapping
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any, Final

ALIASES: Final[dict[str, str]] = {}
"""Present module name by released name, for the packages imported so far."""


class _AliasImporter:
    """Finder and loader that resolves an old name to the same module object as the new name."""

    def find_spec(self, fullname: str, *_: object, **__: object) -> ModuleSpec | None:
        if fullname not in ALIASES or (target := find_spec(ALIASES[fullname])) is None:
            return None
        loader: Any = self  # importlib.abc.Loader is slow to import
        return ModuleSpec(fullname, loader, origin=target.origin)

    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(ALIASES[module.__name__])

    def get_code(self, fullname: str) -> CodeType:
        """Return the code that ``python -m OLD_NAME`` runs."""
        target: Any = find_spec(ALIASES[fullname])
        code: CodeType = target.loader.get_code(target.name)
        return code


def install_aliases(package: str, moved: Mapping[str, str]) -> None:
    """Register a package's moved modules. Each is loaded on first use."""
    if not ALIASES:
        # First, or the path finder would load a second copy of each module of a moved package.
        sys.meta_path.insert(0, _AliasImporter())
    for old, new in moved.items():
        target = ALIASES[f"{package}.{old}"] = new if new.startswith("hammer2_") else f"{package}.{new}"
        # `from OLD_PACKAGE import MODULE` looks for the module in the package's present location.
        parent, _, leaf = old.rpartition(".")
        if parent in moved and (beside := f"{package}.{moved[parent]}.{leaf}") != target:
            ALIASES[beside] = target


def forward_released_names(module: str, *others: str) -> None:
    """Let a module find the names that have left it in other modules, which are loaded on first use."""

    def find(name: str) -> object:
        for other in () if name.startswith("_") else others:
            if name in (names := vars(import_module(other))):
                return names[name]
        raise AttributeError(f"module {module!r} has no attribute {name!r}")

    vars(sys.modules[module])["__getattr__"] = find
