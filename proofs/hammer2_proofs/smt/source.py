"""Reading a function's source for the lifter and the explorer, and checking it against the lifter's dialect.

The source comes from the file that the code object names. It is recompiled and must give the same code, so what is
lifted is what CPython runs. This module also defines the allowed globals and classes.
"""

import ast
import builtins
import inspect
import linecache
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import IntEnum
from functools import cache
from types import CodeType, FunctionType
from typing import NamedTuple

import icontract

from hammer2_proofs.smt.syntax import outside_dialect
from hammer2_proofs.support.dialect_error import DialectError

BUILTINS = (all, any, bool, enumerate, frozenset, len, max, min, range, set, sum, tuple, zip)


class Place(NamedTuple):
    """A source location. Lines and columns start at 1."""

    file: str
    line: int
    column: int

    def __str__(self) -> str:
        return f"{self.file}:{self.line}:{self.column}"


class Refused(DialectError):
    """The source cannot be read, or the lifter does not accept a construct."""

    def __init__(self, place: Place, construct: str, reason: str) -> None:
        super().__init__(f"{place}: {construct}: {reason}")
        self.place = place
        self.construct = construct
        self.reason = reason

    def __reduce__(self) -> tuple[object, ...]:
        return type(self), (self.place, self.construct, self.reason)  # for the way back from a worker process


@dataclass(frozen=True, eq=False)
class Source:
    """A function of the dialect."""

    function: FunctionType
    tree: ast.FunctionDef
    file: str
    parameters: tuple[str, ...]
    locals: frozenset[str]
    """The parameters and all assigned names."""
    bindings: dict[str, int]
    """The number of bindings of each global name in the function's module."""

    def place(self, node: ast.AST) -> Place:
        """Return a node's location."""
        return Place(self.file, getattr(node, "lineno", self.tree.lineno), getattr(node, "col_offset", 0) + 1)

    def refuse(self, node: ast.AST, reason: str) -> Refused:
        """Return the exception that refuses a node."""
        return Refused(self.place(node), type(node).__name__, reason)

    def constant(self, node: ast.Name) -> object:
        """Resolve a global name, which must be bound exactly once, to an immutable value."""
        name = node.id
        if name in self.function.__globals__:
            if self.bindings.get(name, 0) != 1:
                raise self.refuse(node, f"global {name!r} is bound {self.bindings.get(name, 0)} times in its module")
            value = self.function.__globals__[name]
        elif getattr(builtins, name, None) in BUILTINS:
            return getattr(builtins, name)
        else:
            raise self.refuse(node, f"name {name!r} is no local, no global constant and no builtin of the dialect")
        if not (isinstance(value, FunctionType) or is_record(value) or is_enumeration(value) or is_constant(value)):
            raise self.refuse(
                node, f"global {name!r} is a {type(value).__name__}, which may change or has no meaning here"
            )
        return value


HARMLESS_METHODS = {"__new__", "__getnewargs__", "__replace__", "__reduce_ex__", "__repr__", "__str__", "__format__",
                    "__dir__", "__annotate__", "__annotate_func__", "__class_getitem__"}  # fmt: skip
"""The special methods that a class may define while its instances still behave as plain tuples or ints."""


def is_record(thing: object) -> bool:
    """Return whether this is a NamedTuple class whose instances behave as plain tuples."""
    return isinstance(thing, type) and thing.__bases__ == (tuple,) and hasattr(thing, "_make") and _plain(thing)


def is_enumeration(thing: object) -> bool:
    """Return whether this is an IntEnum class whose members behave as plain ints."""
    return isinstance(thing, type) and thing.__bases__ == (IntEnum,) and _plain(thing)


@cache
def _plain(thing: type) -> bool:
    for name, attribute in vars(thing).items():
        is_method = callable(attribute) or inspect.ismethoddescriptor(attribute)
        if is_method and (name.startswith("__") or name == "bit_count") and name not in HARMLESS_METHODS:
            return False
    return True


def class_with_own_operators(thing: object) -> type | None:
    """Return the class of an int or tuple within a value that may not behave as a plain one, or None."""
    kind = type(thing)
    if isinstance(thing, int):
        return None if kind in (int, bool) or is_enumeration(kind) else kind
    if isinstance(thing, tuple):
        if kind is not tuple and not is_record(kind):
            return kind
        for part in thing:
            if found := class_with_own_operators(part):
                return found
    return None


def is_constant(thing: object) -> bool:
    """Return whether this is None, a bool, a plain int, an empty frozenset, or a plain tuple of such values."""
    kind = type(thing)
    if kind is frozenset:
        return not thing
    if isinstance(thing, tuple):
        return (kind is tuple or is_record(kind)) and all(map(is_constant, thing))
    return thing is None or kind in (int, bool) or is_enumeration(kind)


@cache
def _module(file: str, text: str) -> tuple[ast.Module, dict[str, CodeType], dict[str, int]]:
    """Parse a file into its tree, its code objects by line and qualified name, and its global binding counts."""
    tree = ast.parse(text, file)
    compiled = compile(tree, file, "exec", dont_inherit=True)
    codes = {f"{code.co_firstlineno} {code.co_qualname}": code for code in codes_in(compiled)}
    return tree, codes, Counter(_global_bindings(tree))


def codes_in(code: CodeType) -> Iterator[CodeType]:
    """Yield a code object, and all that are nested in it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from codes_in(constant)


def _global_bindings(tree: ast.Module) -> Iterator[str]:
    def walk(node: ast.AST, at_module_level: bool) -> Iterator[str]:
        if isinstance(node, ast.Global):
            yield from node.names
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            if at_module_level:
                yield node.name
            at_module_level = False
        elif isinstance(node, ast.alias) and at_module_level:
            yield (node.asname or node.name).split(".")[0]
        elif isinstance(node, ast.Name) and not isinstance(node.ctx, ast.Load) and at_module_level:
            yield node.id
        for child in ast.iter_child_nodes(node):
            yield from walk(child, at_module_level)

    return walk(tree, True)


def read_source(function: Callable[..., object]) -> Source:
    """Return a function's source, after checking that it matches the running code.

    icontract's decorators are unwrapped; all others are refused. Raises Refused.
    """
    inner = inspect.unwrap(function) if hasattr(function, "__wrapped__") else function
    if not isinstance(inner, FunctionType):
        raise Refused(Place("<unknown>", 0, 0), type(function).__name__, f"{function!r} is not a plain function")
    code = inner.__code__
    linecache.checkcache(code.co_filename)
    text = "".join(linecache.getlines(code.co_filename))
    here = Place(code.co_filename, code.co_firstlineno, 1)
    if not text:
        raise Refused(here, "function", f"no source text for {inner.__qualname__}")
    tree, codes, bindings = _module(code.co_filename, text)
    if codes.get(f"{code.co_firstlineno} {code.co_qualname}") != code:
        raise Refused(here, "function", f"the text of {inner.__qualname__} is not the code that runs (file changed?)")
    definition = _definition(tree, inner.__name__, code.co_firstlineno)
    if definition is None:
        raise Refused(here, "function", f"{inner.__qualname__} is not made by a def statement")
    arguments = definition.args
    source = Source(
        inner,
        definition,
        code.co_filename,
        tuple(parameter.arg for parameter in arguments.args),
        frozenset(_locals(definition)),
        bindings,
    )
    if function is not inner:
        _check_decorators(source, function)
    return source


def source_of(function: Callable[..., object]) -> Source:
    """Return a function's source, after also checking its syntax against the lifter's dialect. Raises Refused."""
    return in_the_dialect(read_source(function))


def in_the_dialect(source: Source) -> Source:
    """Return a source if the lifter accepts its syntax. Raises Refused."""
    if source.function.__closure__:
        raise source.refuse(source.tree, "a closure: what it captured may change")
    if refusal := _first_refusal(source.tree):
        raise source.refuse(*refusal)
    _check_shadowing(source)
    return source


@cache
def _definition(tree: ast.Module, name: str, first_line: int) -> ast.FunctionDef | None:
    for node in ast.walk(tree):
        if isinstance(node, ast.FunctionDef) and node.name == name:
            if first_line == min([node.lineno, *(decorator.lineno for decorator in node.decorator_list)]):
                return node
    return None


def load(text: str, file: str) -> dict[str, object]:
    """Execute source text as a module whose functions can be lifted, and return its globals."""
    linecache.cache[file] = (len(text), None, text.splitlines(keepends=True), file)
    module: dict[str, object] = {"__name__": file}
    exec(compile(text, file, "exec", dont_inherit=True), module)  # noqa: S102 - our own sources and mutants of them
    return module


@cache
def _first_refusal(definition: ast.FunctionDef) -> tuple[ast.AST, str] | None:
    return next(outside_dialect(definition), None)


def _check_decorators(source: Source, decorated: Callable[..., object]) -> None:
    """Allow only icontract's decorators, which do not change the result."""
    for node in source.tree.decorator_list:
        match node.func if isinstance(node, ast.Call) else node:
            case ast.Attribute(value=ast.Name(id=module), attr="require" | "ensure" | "snapshot"):
                known = source.function.__globals__.get(module) is icontract
            case _:
                known = False
        if not known:
            raise source.refuse(node, f"decorator {ast.unparse(node)}, where only icontract's are known")
    unwrapped = inspect.unwrap(decorated, stop=lambda wrapper: not _is_from_icontract(wrapper))
    if not source.tree.decorator_list or unwrapped is not source.function:
        raise source.refuse(source.tree, "wrapped by something that is no decorator in its source")


def _is_from_icontract(wrapper: object) -> bool:
    """Go by a wrapper's globals, because its name and module are copied from what it wraps."""
    return isinstance(wrapper, FunctionType) and wrapper.__globals__.get("__package__") == icontract.__name__


@cache
def _nodes(tree: ast.AST) -> tuple[ast.AST, ...]:
    """Return all nodes of a tree. Every lifter checks each function anew, and walking it is most of that work."""
    return tuple(ast.walk(tree))


def _bound(target: ast.AST) -> Iterator[ast.Name]:
    return (node for node in _nodes(target) if isinstance(node, ast.Name) and not isinstance(node.ctx, ast.Load))


def _comprehensions(tree: ast.AST) -> Iterator[ast.GeneratorExp | ast.SetComp]:
    return (node for node in _nodes(tree) if isinstance(node, ast.GeneratorExp | ast.SetComp))


def _loop_variables(comprehension: ast.GeneratorExp | ast.SetComp) -> Iterator[ast.Name]:
    for generator in comprehension.generators:
        yield from _bound(generator.target)


def _locals(definition: ast.FunctionDef) -> set[str]:
    arguments = definition.args
    parameters = {parameter.arg for parameter in _nodes(arguments) if isinstance(parameter, ast.arg)}
    inner = {id(variable) for nested in _comprehensions(definition) for variable in _loop_variables(nested)}
    return parameters | {variable.id for variable in _bound(definition) if id(variable) not in inner}


def _check_shadowing(source: Source) -> None:
    """Refuse names that have two meanings in a function, including its comprehensions."""
    taken = {*source.function.__globals__, *(builtin.__name__ for builtin in BUILTINS)}
    parameters = [node for node in _nodes(source.tree.args) if isinstance(node, ast.arg)]
    bindings: list[tuple[str, ast.AST]] = [(parameter.arg, parameter) for parameter in parameters]
    bindings += [(variable.id, variable) for variable in _bound(source.tree)]
    for name, node in bindings:
        if name in taken:
            raise source.refuse(node, f"{name!r} shadows a global or a builtin")
    for comprehension in _comprehensions(source.tree):
        inner = [variable.id for nested in _comprehensions(comprehension) for variable in _loop_variables(nested)]
        for target in _loop_variables(comprehension):
            if target.id in source.locals or inner.count(target.id) > 1:
                raise source.refuse(target, f"{target.id!r} shadows another variable of the function")
