"""Read lists of bugs, and inject a bug into the text of a module or into the running process.

A list is a TOML file with one table for each bug, whose keys are the fields of ``Bug``::

    ["a slave votes"]
    edits = [["hammer2_models.replication.protocol.reading:answers", "i < m.masters", "True"]]
"""

import ast
import inspect
import linecache
import tomllib
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from importlib.resources import files
from itertools import count
from pathlib import Path
from pkgutil import resolve_name
from types import CodeType
from typing import Final, NamedTuple

from hammer2_proofs.engines.mutation.pieces import replace_piece
from hammer2_proofs.smt.source import codes_in

_SERIAL_NUMBERS: Final = count(1)


class Edit(NamedTuple):
    """The replacement of a piece of code that occurs once in its place. ``pieces`` says what a piece is."""

    place: str
    """``module``, ``module:function`` or ``module:Class.method``. For C, ``package/path.c``."""
    old: str
    new: str

    @property
    def module(self) -> str:
        """The name of the edited module."""
        return self.place.partition(":")[0]

    @property
    def function(self) -> str:
        """The qualified name of the edited function, or the empty string for the whole module."""
        return self.place.partition(":")[2]

    @property
    def file(self) -> Path:
        """The edited file."""
        package, _, path = self.place.partition("/")
        return Path(str(files(package) / path if path else resolve_name(f"{self.module}:").__file__))


class Bug(NamedTuple):
    """Edits that a check must detect."""

    name: str
    edits: tuple[Edit, ...]
    check: str = ""
    """What must fail, in the terms of the list. It is left out if one check covers the whole list."""
    shows: str = ""
    """Text that the failure must contain."""
    description: str = ""
    """For a bug whose name does not say what it does."""

    def injected(self, *, with_contracts: bool = False) -> AbstractContextManager[None]:
        """Inject the bug for the duration of a ``with`` block."""
        return injected(*self.edits, with_contracts=with_contracts)


def read_bugs(file: Path) -> dict[str, Bug]:
    """Return the bugs of a list by name."""
    bugs = {}
    for name, fields in tomllib.loads(file.read_text(encoding="utf-8")).items():
        edits = tuple(Edit(*edit) for edit in fields.pop("edits"))
        bugs[name] = Bug(name, edits, **fields)
    return bugs


def _definition_in(tree: ast.AST, qualified_name: str) -> ast.AST:
    """Return the definition of a function in a module's tree. Raises ValueError unless there is exactly one."""
    kinds = ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef
    for name in filter(None, qualified_name.split(".")):
        found = [node for node in ast.iter_child_nodes(tree) if isinstance(node, kinds) and node.name == name]
        if len(found) != 1:
            raise ValueError(f"{len(found)} definitions of {name}")
        tree = found[0]
    return tree


def edited_text(*edits: Edit) -> str:
    """Return the text of a file with edits, all of which are in that file. Raises ValueError if one does not fit."""
    [file] = {edit.file for edit in edits}
    text = file.read_text(encoding="utf-8")
    for edit in edits:
        try:
            text = _edited_python(text, edit) if file.suffix == ".py" else _edited_c(text, edit)
        except ValueError as error:
            raise ValueError(f"{edit.place} has {error}") from None
    return text


def _edited_python(text: str, edit: Edit) -> str:
    tree = ast.parse(text)
    replace_piece(_definition_in(tree, edit.function), edit.old, edit.new)
    return ast.unparse(tree)


def _edited_c(text: str, edit: Edit) -> str:
    """Replace plain text, because a syntax tree of C cannot be printed back with its macros."""
    if text.count(edit.old) != 1:
        raise ValueError(f"{text.count(edit.old)} times, and not once: {edit.old}")
    return text.replace(edit.old, edit.new)


@contextmanager
def injected(*edits: Edit, with_contracts: bool = False) -> Iterator[None]:
    """Edit loaded functions for the duration of a ``with`` block. Raises ValueError if an edit does not fit.

    By default their own contracts are off meanwhile, so that a checker has to find the bug.
    """
    with ExitStack() as stack:
        for place in dict.fromkeys(edit.place for edit in edits):
            text = edited_text(*(edit for edit in edits if edit.place == place))
            module, _, qualified_name = place.partition(":")
            class_name, _, name = qualified_name.rpartition(".")
            owner = resolve_name(f"{module}:{class_name}")
            stack.enter_context(running(compiled(text, qualified_name), owner, name, with_contracts=with_contracts))
        yield


def compiled(text: str, qualified_name: str) -> CodeType:
    """Return the code of a function in a module's text. Tracebacks and the lifter find that text in linecache."""
    file = f"<injected bug {next(_SERIAL_NUMBERS)} in {qualified_name}>"
    linecache.cache[file] = (len(text), None, text.splitlines(keepends=True), file)
    code = compile(text, file, "exec", dont_inherit=True)
    return next(inner for inner in codes_in(code) if inner.co_qualname == qualified_name)


@contextmanager
def running(code: CodeType, owner: object, name: str, *, with_contracts: bool = False) -> Iterator[None]:
    """Let a function of a class or module run other code. Every reference to the function sees the change."""
    decorated = inspect.getattr_static(owner, name)
    function = inspect.unwrap(getattr(decorated, "fget", decorated))
    original_code = function.__code__
    function.__code__ = code
    if with_contracts:
        replacement = decorated
    elif isinstance(decorated, property | staticmethod | classmethod):
        replacement = type(decorated)(function)
    elif inspect.isgeneratorfunction(function) and not inspect.isgeneratorfunction(decorated):
        replacement = contextmanager(function)
    else:
        replacement = function
    setattr(owner, name, replacement)
    try:
        yield
    finally:
        function.__code__ = original_code
        setattr(owner, name, decorated)
