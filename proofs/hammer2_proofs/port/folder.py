"""The modules of the plain port, or of a copy of it."""

import inspect
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cached_property
from importlib import import_module
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any, Final

from hammer2_proofs.interpreter.limits import Refused
from hammer2_proofs.interpreter.messages import Counters
from hammer2_proofs.interpreter.modules import checked
from hammer2_proofs.interpreter.visits import Statement
from hammer2_proofs.port.copies import PACKAGE, Unfit, importing, package_in
from hammer2_proofs.port.counters import STRUCTURES, counters_of
from hammer2_proofs.port.reach import Code, code_of
from hammer2_spec import vocabulary

# A cause that has its own remedy gives it behind a semicolon. These are for all others.
REWRITE: Final = "rewrite it with what docs/reference/prove-folder.md#the-dialect allows"
KEEP_THE_TYPES: Final = "the theorem has got this from the copy, so return and store the same types as the plain port"
RESTORE: Final = "restore it from a new copy, which `hammer2-cluster harness plain FOLDER` writes"


def with_a_remedy(cause: str, remedy: str) -> str:
    """Add a remedy to a cause that has none."""
    return cause if "; " in cause else f"{cause}; {remedy}"


class Port:
    """The package in a folder, whose text has been checked. Raises Unfit."""

    def __init__(self, folder: Path) -> None:
        self.package: Final = package_in(folder)
        try:
            self.trees: Final = checked(self.package, PACKAGE, vocabulary)
        except Refused as refused:
            raise self.outside_the_dialect(refused.file, refused.line, refused.cause) from None
        self._modules: dict[str, ModuleType] = {}

    @cached_property
    def code(self) -> list[Code]:
        """The functions that a run should reach."""
        return code_of(self.trees)

    @cached_property
    def statements(self) -> frozenset[Statement]:
        """All their statements."""
        return frozenset(statement for function in self.code for statement in function.statements)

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
            raise Unfit(
                *self.place_of(error) or (file, 1), f"{cause}; correct this line, so that the module can be imported"
            ) from None

    def function(self, dotted: str) -> Callable[..., Any]:
        """Return a function by its module and name."""
        found: Callable[..., Any] = self._defined(dotted, FunctionType, "function")
        return found

    def structure(self, name: str) -> Any:
        """Return a class of structures.py."""
        return self._defined(f"structures.{name}", type, "class")

    def counters(self) -> Counters:
        """Return the new fields that only count."""
        return counters_of(map(self.structure, STRUCTURES), self.trees.values())

    def _defined(self, dotted: str, kind: type, word: str) -> Any:
        module, name = dotted.split(".")
        found = getattr(self._modules.get(module), name, None)
        if not isinstance(found, kind):
            raise Unfit(self.package / f"{module}.py", 1, f"the {word} {name} is missing; {RESTORE}")
        return found

    def has(self, file: str) -> bool:
        """Return whether a file, as a code object names it, is in the package."""
        return Path(file).parent == self.package.absolute()

    def short_path(self, file: str) -> Path:
        """Return a file's path as the user has given its folder."""
        return self.package / Path(file).name if self.has(file) else Path(file)

    def place_of(self, error: BaseException) -> tuple[Path, int] | None:
        """Return the innermost file and line of the package that an exception has passed."""
        frames = [frame for frame in traceback.extract_tb(error.__traceback__) if self.has(frame.filename)]
        return (self.short_path(frames[-1].filename), frames[-1].lineno or 1) if frames else None

    def unfit(self, function: Callable[..., Any], cause: str) -> Unfit:
        """Return the error for a function."""
        code = inspect.unwrap(function).__code__
        return Unfit(self.short_path(code.co_filename), code.co_firstlineno, with_a_remedy(cause, RESTORE))

    def unfit_structure(self, name: str, cause: str) -> Unfit:
        """Return the error for a class of structures.py."""
        file = self.package / "structures.py"
        lines = [node.lineno for node in self.trees[file].body if getattr(node, "name", "") == name]
        return Unfit(file, min(lines, default=1), with_a_remedy(cause, RESTORE))

    def outside_the_dialect(self, file: str, line: int, cause: str) -> Unfit:
        """Return the error for a refusal of the interpreter."""
        remedy = REWRITE if self.has(str(Path(file).absolute())) else KEEP_THE_TYPES
        return Unfit(self.short_path(file), line, f"outside the dialect: {with_a_remedy(cause, remedy)}")


def preconditions_of(function: Callable[..., Any]) -> list[Callable[..., Any]]:
    """Return the conditions that icontract checks before each call, in its order."""
    return [contract.condition for group in getattr(function, "__preconditions__", ()) for contract in group]


def postconditions_of(function: Callable[..., Any]) -> list[Callable[..., Any]]:
    """Return the conditions that icontract checks after each call, in the order of the source."""
    return [contract.condition for contract in reversed(getattr(function, "__postconditions__", ()))]
