"""Load the modules of the plain port, or of a copy of it, from their folder."""

import ast
import inspect
import sys
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, redirect_stdout
from dataclasses import is_dataclass
from importlib import import_module, invalidate_caches
from pathlib import Path
from tempfile import TemporaryDirectory
from types import FunctionType, MemberDescriptorType, ModuleType
from typing import Any, Final

import click

from hammer2_proofs.plain.inputs import FIELDS

MODULES: Final = ("structures", "vote", "marks")
HOOKS: Final = ("__getattr__", "__getattribute__", "__setattr__")
"""These would run unseen at each use of a field."""


class Unfit(click.ClickException):
    """A folder cannot be proved. Every command prints this line, and exits with 2."""

    def __init__(self, file: Path | str, line: int, cause: str) -> None:
        super().__init__(f"{file}:{line}: {cause}")


class Port:
    """The modules of one folder. Loading runs them, and leaves no trace in the folder or in ``sys.modules``."""

    def __init__(self, folder: Path) -> None:
        self.folder: Final = folder
        for name in MODULES:
            if not (folder / f"{name}.py").is_file():
                raise Unfit(folder / f"{name}.py", 1, "no such file; expected a copy of examples/repaired")
        files = [file for file in sorted(folder.glob("*.py")) if not file.name.startswith(".")]
        self.trees: Final = {file: _parsed(file) for file in files}
        with _importing_from(folder, [file.stem for file in files]):
            self._modules: Final = {name: self._run(name) for name in MODULES}
        for name, fields in FIELDS.items():
            self._require_plain_fields(name, fields)

    def function(self, dotted: str) -> Callable[..., Any]:
        """Return a function by its module and name."""
        module, name = dotted.split(".")
        function = vars(self._modules[module]).get(name)
        if not isinstance(function, FunctionType):
            raise Unfit(self.folder / f"{module}.py", 1, f"the function {name} is missing")
        return function

    def structure(self, name: str) -> Any:
        """Return a class of structures.py."""
        structure = vars(self._modules["structures"]).get(name)
        if not isinstance(structure, type):
            raise Unfit(self.folder / "structures.py", 1, f"the class {name} is missing")
        return structure

    def has(self, file: str) -> bool:
        """Return whether a file, as a code object names it, is in the folder."""
        return Path(file).parent == self.folder.absolute()

    def shown(self, file: str) -> Path:
        """Return a file's path as the user has given its folder."""
        return self.folder / Path(file).name if self.has(file) else Path(file)

    def place_of(self, error: BaseException) -> tuple[Path, int] | None:
        """Return the innermost file and line of the folder that an exception has passed."""
        frames = [frame for frame in traceback.extract_tb(error.__traceback__) if self.has(frame.filename)]
        return (self.shown(frames[-1].filename), frames[-1].lineno or 1) if frames else None

    def unfit(self, function: Callable[..., Any], cause: str) -> Unfit:
        """Return the error for a function."""
        code = inspect.unwrap(function).__code__
        return Unfit(self.shown(code.co_filename), code.co_firstlineno, cause)

    def _run(self, name: str) -> ModuleType:
        try:
            return import_module(name)
        except (Exception, SystemExit) as error:  # noqa: BLE001 - the user's code may raise anything
            file, line = self.place_of(error) or (self.folder / f"{name}.py", 1)
            cause = traceback.format_exception_only(error)[-1].strip().partition("\n")[0]
            raise Unfit(file, line, cause) from None

    def _require_plain_fields(self, name: str, fields: tuple[str, ...]) -> None:
        """The proof takes a field as a place in memory, so no code may run when one is read or written."""
        structure, file = self.structure(name), self.folder / "structures.py"
        classes = (node for node in ast.walk(self.trees[file]) if isinstance(node, ast.ClassDef))
        line = next((node.lineno for node in classes if node.name == name), 1)
        for hook in HOOKS:
            if getattr(structure, hook, None) is not getattr(object, hook, None):
                raise Unfit(file, line, f"{name} has the method {hook}, which the proof cannot see")
        for field in fields:
            if not is_dataclass(structure) or field not in structure.__dataclass_fields__:
                raise Unfit(file, line, f"{name} must be a dataclass with the field {field}")
            attribute = inspect.getattr_static(structure, field, None)
            if hasattr(attribute, "__get__") and not isinstance(attribute, MemberDescriptorType):
                raise Unfit(file, line, f"{name}.{field} is a {type(attribute).__name__}, and not a plain field")


def preconditions_of(function: Callable[..., Any]) -> list[Callable[..., Any]]:
    """Return the conditions that icontract checks before each call, in the order of the source."""
    return [contract.condition for group in getattr(function, "__preconditions__", ()) for contract in reversed(group)]


def postconditions_of(function: Callable[..., Any]) -> list[Callable[..., Any]]:
    """Return the conditions that icontract checks after each call, in the order of the source."""
    return [contract.condition for contract in reversed(getattr(function, "__postconditions__", ()))]


def contracts_of(function: Callable[..., Any]) -> list[Callable[..., Any]]:
    """Return the conditions of both kinds."""
    return preconditions_of(function) + postconditions_of(function)


def _parsed(file: Path) -> ast.Module:
    try:
        tree = ast.parse(file.read_bytes(), file)
        compile(tree, file, "exec", dont_inherit=True)  # only this finds errors such as a misplaced return
    except (SyntaxError, ValueError) as error:
        raise Unfit(file, getattr(error, "lineno", None) or 1, f"syntax error: {error.args[0]}") from None
    return tree


@contextmanager
def _importing_from(folder: Path, names: list[str]) -> Iterator[None]:
    """Python trusts bytecode by the size and the second of its source, so a quick edit could go unseen. Use none."""
    own = [name for name in names if name not in sys.stdlib_module_names]
    hidden = {name: sys.modules.pop(name) for name in own if name in sys.modules}
    settings = sys.path, sys.dont_write_bytecode, sys.pycache_prefix
    with TemporaryDirectory() as empty, redirect_stdout(sys.stderr):
        sys.path, sys.dont_write_bytecode, sys.pycache_prefix = [str(folder.absolute()), *sys.path], True, empty
        invalidate_caches()
        try:
            yield
        finally:
            sys.path, sys.dont_write_bytecode, sys.pycache_prefix = settings
            for name in own:
                sys.modules.pop(name, None)
            sys.modules.update(hidden)
