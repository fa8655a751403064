"""The modules of the plain port, or of a copy of it."""

import ast
import inspect
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from importlib import import_module
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any, Final, TypeGuard

from hammer2_proofs.engines.interpreter.limits import Refused
from hammer2_proofs.engines.interpreter.modules import checked
from hammer2_proofs.plain.copies import PACKAGE, Unfit, importing, package_in
from hammer2_spec import vocabulary


class Port:
    """The package in a folder, whose text has been checked. Raises Unfit."""

    def __init__(self, folder: Path) -> None:
        self.package: Final = package_in(folder)
        try:
            self.trees: Final = checked(self.package, PACKAGE, vocabulary)
        except Refused as refused:
            raise self.outside_the_dialect(refused.file, refused.line, refused.cause) from None
        functions = [(file, node) for file, tree in self.trees.items() for node in ast.walk(tree) if _has_code(node)]
        self.entries: Final = {(str(file.absolute()), node.body[0].lineno): (file, node) for file, node in functions}
        """The functions, by their file and the line of their first statement."""
        self._modules: dict[str, ModuleType] = {}

    @contextmanager
    def imported(self) -> Iterator[None]:
        """Run all modules anew. Meanwhile they are ``hammer2_plain``, and their functions stay usable afterwards."""
        with importing(self.package):
            self._modules = {file.stem: self._run(file) for file in self.trees if file.stem != "__init__"}
            yield

    def _run(self, file: Path) -> ModuleType:
        try:
            return import_module(f"{PACKAGE}.{file.stem}")
        except Exception as error:  # noqa: BLE001 - a definition can fail in many ways
            cause = traceback.format_exception_only(error)[-1].strip().partition("\n")[0]
            raise Unfit(*self.place_of(error) or (file, 1), cause) from None

    def function(self, dotted: str) -> Callable[..., Any]:
        """Return a function by its module and name."""
        found: Callable[..., Any] = self._defined(dotted, FunctionType, "function")
        return found

    def structure(self, name: str) -> Any:
        """Return a class of structures.py."""
        return self._defined(f"structures.{name}", type, "class")

    def _defined(self, dotted: str, kind: type, word: str) -> Any:
        module, name = dotted.split(".")
        found = getattr(self._modules.get(module), name, None)
        if not isinstance(found, kind):
            raise Unfit(self.package / f"{module}.py", 1, f"the {word} {name} is missing")
        return found

    def has(self, file: str) -> bool:
        """Return whether a file, as a code object names it, is in the package."""
        return Path(file).parent == self.package.absolute()

    def shown(self, file: str) -> Path:
        """Return a file's path as the user has given its folder."""
        return self.package / Path(file).name if self.has(file) else Path(file)

    def place_of(self, error: BaseException) -> tuple[Path, int] | None:
        """Return the innermost file and line of the package that an exception has passed."""
        frames = [frame for frame in traceback.extract_tb(error.__traceback__) if self.has(frame.filename)]
        return (self.shown(frames[-1].filename), frames[-1].lineno or 1) if frames else None

    def unfit(self, function: Callable[..., Any], cause: str) -> Unfit:
        """Return the error for a function."""
        code = inspect.unwrap(function).__code__
        return Unfit(self.shown(code.co_filename), code.co_firstlineno, cause)

    def unfit_structure(self, name: str, cause: str) -> Unfit:
        """Return the error for a class of structures.py."""
        file = self.package / "structures.py"
        lines = [node.lineno for node in self.trees[file].body if getattr(node, "name", "") == name]
        return Unfit(file, min(lines, default=1), cause)

    def outside_the_dialect(self, file: str, line: int, cause: str) -> Unfit:
        """Return the error for a refusal of the interpreter."""
        return Unfit(self.shown(file), line, f"outside the dialect: {cause}")


def _has_code(node: ast.AST) -> TypeGuard[ast.FunctionDef]:
    """The methods of a protocol have only a docstring."""
    return isinstance(node, ast.FunctionDef) and (len(node.body) > 1 or ast.get_docstring(node) is None)


def preconditions_of(function: Callable[..., Any]) -> list[Callable[..., Any]]:
    """Return the conditions that icontract checks before each call, in its order."""
    return [contract.condition for group in getattr(function, "__preconditions__", ()) for contract in group]


def postconditions_of(function: Callable[..., Any]) -> list[Callable[..., Any]]:
    """Return the conditions that icontract checks after each call, in the order of the source."""
    return [contract.condition for contract in reversed(getattr(function, "__postconditions__", ()))]
