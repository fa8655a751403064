"""Check a package before it is imported: its import may only define functions, plain classes and small constants.

So the functions that the interpreter reads are those that any later caller gets, and no import runs code of theirs.
"""

import ast
import builtins
from collections import ChainMap
from collections.abc import Mapping
from enum import EnumType
from importlib.machinery import all_suffixes
from pathlib import Path
from types import ModuleType
from typing import Final, NamedTuple, NoReturn

from hammer2_proofs.interpreter import limits
from hammer2_proofs.interpreter.limits import Refused
from hammer2_proofs.interpreter.source import parsed

CONTRACTS: Final = ("icontract.require", "icontract.ensure", "icontract.snapshot")
LIBRARY: Final = {
    "__future__": "annotations",
    "collections.abc": "Callable Collection Container Hashable Iterable Iterator Mapping Sequence Set",
    "dataclasses": "dataclass field replace",
    "enum": "Enum IntEnum auto",
    "functools": "partial",
    "icontract": "ensure require snapshot",
    "logging": "Logger getLogger",
    "typing": "Any Final Literal NamedTuple Optional Protocol TypeAlias",
}
"""The names that a package may import."""
ENUMS: Final = ("enum.Enum", "enum.IntEnum")
BASES: Final = (*ENUMS, "typing.NamedTuple", "typing.Protocol", "builtins.Exception")
LOGGER: Final = "a logger"
READING: Final = ("get", "keys", "values", "items")


class Size(NamedTuple):
    """Bounds on a constant: on each number in it, and on the count of its items."""

    number: int = 0
    items: int = 0


type Meaning = Size | str | Mapping[str, Meaning]
"""A constant, the full name of something from a library, or the names of a module or a class."""


def checked(package: Path, name: str, constants: ModuleType) -> dict[Path, ast.Module]:
    """Return the tree of each module of a package, which may also import from ``constants``. Raises Refused."""
    trees: dict[Path, ast.Module] = {}
    for file in sorted(package.iterdir()):
        is_module = file.name.partition(".")[0].isidentifier() and file.name.endswith(tuple(all_suffixes()))
        if is_module or (file / "__init__.py").exists():
            if file.is_symlink() or not file.is_file() or file.suffixes != [".py"]:
                raise Refused(str(file), 1, "a module that is no plain file of source code")
            if len(trees) == limits.FILES:
                raise Refused(str(file), 1, f"more than {limits.FILES} modules")
            trees[file] = parsed(file)
    check = _Check({file.stem: (file, tree) for file, tree in trees.items()}, name, constants)
    for file in trees:
        check.module(file.stem)
    for file, tree in trees.items():
        check.file = file
        check.uses(tree)
    return trees


def _meaning_of(value: object) -> Meaning:
    if isinstance(value, EnumType):
        members: Mapping[str, object] = value.__members__
        return {name: _meaning_of(member) for name, member in members.items()}
    if isinstance(value, (tuple, frozenset)):
        return _together([*map(_meaning_of, value)])
    return Size(abs(value)) if isinstance(value, int) else Size(0, len(value) if isinstance(value, str) else 0)


def _size(meaning: Meaning) -> Size:
    if isinstance(meaning, Mapping):
        return _together([each for each in meaning.values() if isinstance(each, Size)])
    return meaning if isinstance(meaning, Size) else Size()


def _together(parts: list[Meaning]) -> Size:
    sizes = [*map(_size, parts)]
    return Size(max((each.number for each in sizes), default=0), sum(each.items + 1 for each in sizes))


class _Check:
    def __init__(self, modules: dict[str, tuple[Path, ast.Module]], package: str, constants: ModuleType) -> None:
        self.file = Path()
        self._modules, self._package = modules, package
        self._finished: dict[str, Mapping[str, Meaning] | None] = {}
        self._tables: set[str] = set()
        """The names of the lists, sets and dictionaries at the level of a module."""
        self._library: dict[str, Mapping[str, Meaning]] = {
            module: {name: f"{module}.{name}" for name in names.split()} for module, names in LIBRARY.items()
        }
        self._library[constants.__name__] = {
            name: _meaning_of(value) for name, value in vars(constants).items() if not name.startswith("_")
        }

    def refuse(self, node: ast.AST, cause: str) -> NoReturn:
        raise Refused(str(self.file), getattr(node, "lineno", 1), cause)

    def module(self, name: str) -> Mapping[str, Meaning] | None:
        """Return the names of a module, or None while it is being checked."""
        if name not in self._finished:
            self._finished[name], importer = None, self.file
            self.file, tree = self._modules[name]
            names: ChainMap[str, Meaning] = ChainMap({}, {each: f"builtins.{each}" for each in vars(builtins)})
            for statement in tree.body:
                self._statement(statement, names, owner="")
            if name == "__init__" and (hidden := names.maps[0].keys() & self._modules.keys()):
                self.refuse(tree, f"{min(hidden)} is also the name of a module")
            self._finished[name], self.file = names.maps[0], importer
        return self._finished[name]

    def uses(self, tree: ast.Module) -> None:
        """Refuse the ways in which a function can change a module, even if no theorem calls it."""
        for parent in ast.walk(tree):
            for node in ast.iter_child_nodes(parent):
                is_import = isinstance(node, (ast.Import, ast.ImportFrom))
                if isinstance(node, ast.Global) or (is_import and parent is not tree):
                    self.refuse(node, "global, or an import inside a function")
                name = getattr(node, "id", None) or getattr(node, "attr", None) or getattr(node, "name", None)
                if name in self._tables and not _only_reads(parent, node):
                    self.refuse(node, f"{name} could be changed through this use; make it a tuple or a frozenset")

    def _bind(self, node: ast.AST, names: ChainMap[str, Meaning], name: str, meaning: Meaning) -> None:
        if name in names.maps[0]:
            self.refuse(node, f"{name} is bound twice")
        if name != "__all__" and (name.startswith("__") or name[0] == name[-1] == "_"):
            self.refuse(node, f"the special name {name}")
        names[name] = meaning

    def _statement(self, node: ast.stmt, names: ChainMap[str, Meaning], owner: str) -> None:
        """Check a statement of a module, or of a class. ``owner`` is then its base."""
        match node:
            case ast.Pass() | ast.Expr(ast.Constant()):
                pass
            case ast.Import(aliases) if not owner:
                for alias in aliases:
                    if alias.name not in self._library or ("." in alias.name and not alias.asname):
                        self.refuse(node, f"the import of {alias.name}")
                    self._bind(node, names, alias.asname or alias.name, self._library[alias.name])
            case ast.ImportFrom(module, aliases, level) if not owner and level <= 1:
                path = ".".join(filter(None, [self._package * level, module]))
                for alias in aliases:
                    self._bind(node, names, alias.asname or alias.name, self._imported(node, path, alias.name))
            case ast.Assign([ast.Tuple(targets)], ast.Tuple(values)) if len(targets) == len(values):
                for target, meaning in zip(targets, [self._value(each, names) for each in values], strict=True):
                    self._assign(target, meaning, names)
            case ast.Assign([target], value):
                self._assign(target, self._definition(target, value, names, owner), names)
            case ast.AnnAssign(ast.Name() as target, annotation, value):
                if value:
                    self._assign(target, self._definition(target, value, names, owner), names)
                self._annotation(annotation)
            case ast.FunctionDef(name, parameters, _, decorators, returns) if owner not in ENUMS:
                for decorator in decorators:
                    self._function_decorator(decorator, names)
                self._parameters(parameters, names)
                self._annotation(returns)
                self._bind(node, names, name, Size())
            case ast.ClassDef(name, bases, [], body, decorators) if not owner and len(bases) <= 1:
                base = self._value(bases[0], names) if bases else "builtins.object"
                if bases and base not in BASES:
                    self.refuse(node, f"a subclass of {ast.unparse(bases[0])}")
                for decorator in decorators:
                    self._class_decorator(decorator, names)
                inner = names.new_child()
                for statement in body:
                    self._statement(statement, inner, str(base))
                self._bind(node, names, name, inner.maps[0])
            case ast.TypeAlias():
                self.refuse(node, "the type statement; assign the alias instead")
            case _:
                self.refuse(node, f"a statement that runs at the import: {ast.unparse(node).splitlines()[0][:60]}")

    def _assign(self, target: ast.expr, meaning: Meaning, names: ChainMap[str, Meaning]) -> None:
        if not isinstance(target, ast.Name):
            self.refuse(target, f"an assignment to {ast.unparse(target)[:60]} at the import")
        self._bind(target, names, target.id, meaning)

    def _imported(self, node: ast.stmt, path: str, name: str) -> Meaning:
        package, _, module = path.partition(".")
        if package != self._package:
            return self._member(node, self._library.get(path, {}), name, f"the import of {name} from {path}")
        if (module or name) not in self._modules:
            self.refuse(node, f"the package has no module {module or name}")
        found = self.module(module or name)
        if found is None:
            self.refuse(node, "a cycle of imports")
        return self._member(node, found, name, f"{path} has no {name}") if module else found

    def _member(self, node: ast.AST, owner: Meaning, name: str, cause: str) -> Meaning:
        return owner[name] if isinstance(owner, Mapping) and name in owner else self.refuse(node, cause)

    def _definition(self, target: ast.expr, node: ast.expr, names: ChainMap[str, Meaning], owner: str) -> Meaning:
        match node:
            case ast.Call(function, [] | [_] as name, []) if self._value(function, names) == "logging.getLogger":
                if owner:
                    self.refuse(node, "a logger in a class; assign it at the top of the module")
                for each in name:
                    self._value(each, names)
                return LOGGER
            case ast.Call(function, [], []) if owner in ENUMS and self._value(function, names) == "enum.auto":
                return Size(_size(names.maps[0]).number + 1)
            case ast.List(items) | ast.Set(items) if not owner:
                self._tables.add(ast.unparse(target))
                return self._value(ast.copy_location(ast.Tuple(items), node), names)
            case ast.Dict(keys, values) if not owner and all(keys):
                self._tables.add(ast.unparse(target))
                return self._value(ast.copy_location(ast.Tuple([*filter(None, keys), *values]), node), names)
            case ast.Call(function, [], keywords) if owner and self._value(function, names) == "dataclasses.field":
                for keyword in keywords:
                    if keyword.arg not in ("default", "default_factory", "repr"):
                        self.refuse(node, f"the option {keyword.arg} of a field")
                    self._value(keyword.value, names)
                return _together([self._value(each.value, names) for each in keywords])
        return self._value(node, names)

    def _function_decorator(self, node: ast.expr, names: Mapping[str, Meaning]) -> None:
        if isinstance(node, ast.Call) and self._value(node.func, names) in CONTRACTS:
            if len(node.args) > 2 or not {each.arg for each in node.keywords} <= {"description", "name"}:
                self.refuse(node, "an option of a contract, other than its description or its name")
            for argument in (*node.args, *(each.value for each in node.keywords)):
                self._value(argument, names)
        elif isinstance(node, ast.Call) or self._value(node, names) != "builtins.property":
            self.refuse(node, f"the decorator {ast.unparse(node)[:60]}")

    def _class_decorator(self, node: ast.expr, names: Mapping[str, Meaning]) -> None:
        call = node if isinstance(node, ast.Call) else ast.Call(node, [], [])
        are_plain = all(each.arg in ("eq", "frozen") and isinstance(each.value, ast.Constant) for each in call.keywords)
        if call.args or not are_plain or self._value(call.func, names) != "dataclasses.dataclass":
            self.refuse(node, f"the decorator {ast.unparse(node)[:60]}")

    def _parameters(self, node: ast.arguments, names: Mapping[str, Meaning]) -> None:
        for child in ast.iter_child_nodes(node):
            if isinstance(child, ast.arg):
                self._annotation(child.annotation)
            elif isinstance(child, ast.expr):
                self._value(child, names)

    def _annotation(self, annotation: ast.expr | None) -> None:
        plain = (ast.Name, ast.Attribute, ast.Constant, ast.Subscript, ast.Tuple, ast.List, ast.BinOp, ast.BitOr)
        if annotation and not all(isinstance(node, (*plain, ast.Load)) for node in ast.walk(annotation)):
            self.refuse(annotation, "an annotation that computes something")

    def _value(self, node: ast.expr, names: Mapping[str, Meaning]) -> Meaning:
        meaning = self._unlimited(node, names)
        if meaning == LOGGER:
            self.refuse(node, "a use of a logger at the import; use it only in a function")
        if isinstance(meaning, Size) and (meaning.number >> limits.BITS or meaning.items > limits.LENGTH):
            self.refuse(node, f"a constant that may have more than {limits.BITS} bits or {limits.LENGTH:,} items")
        return meaning

    def _unlimited(self, node: ast.expr, names: Mapping[str, Meaning]) -> Meaning:
        match node:
            case ast.Constant(int(number)):
                return Size(abs(number))
            case ast.Constant(str(text) | bytes(text)):
                return Size(255, len(text))
            case ast.Constant():
                return Size()
            case ast.Name(name):
                return self._member(node, names, name, f"{name} is not defined")
            case ast.Attribute(owner, name):
                return self._member(node, self._value(owner, names), name, f"the attribute {name} at the import")
            case ast.Tuple(items):
                return _together([self._value(each, names) for each in items])
            case ast.Starred(inner):
                return self._value(inner, names)
            case ast.Subscript(owner, index):
                self._annotation(index)
                return _size(self._value(owner, names))
            case ast.UnaryOp(_, operand):
                return Size(_size(self._value(operand, names)).number + 1)
            case ast.BinOp(left, sign, right):
                return self._result(node, sign, _size(self._value(left, names)), _size(self._value(right, names)))
            case ast.Lambda(parameters):
                self._parameters(parameters, names)
                return Size()
            case ast.Call(function, arguments, []):
                called = self._value(function, names)
                if called in ("builtins.frozenset", "builtins.tuple", "builtins.slice", "builtins.range"):
                    displays = [ast.Tuple(x.elts) if isinstance(x, (ast.Set, ast.List)) else x for x in arguments]
                    size = _together([self._value(each, names) for each in displays])
                    return Size(size.number, 2 * size.number) if called == "builtins.range" else size
        return self.refuse(node, f"a value that is no plain constant: {ast.unparse(node)[:60]}")

    def _result(self, node: ast.expr, sign: ast.operator, one: Size, other: Size) -> Size:
        exponent = min(other.number, limits.BITS + 1)
        match sign:
            case ast.Mult() if one.items or other.items:
                return Size(max(one.number, other.number), one.items * other.number + other.items * one.number)
            case ast.Mult():
                return Size(one.number * other.number)
            case ast.LShift():
                return Size(one.number << exponent)
            case ast.Pow():
                return Size(max(one.number, 1) ** exponent)
            case ast.Mod() if one.items:
                self.refuse(node, "a format at the import")
            case ast.BitAnd():
                return Size(2 * max(one.number, other.number), one.items)
        return Size(one.number + other.number, one.items + other.items)


def _only_reads(parent: ast.AST, node: ast.AST) -> bool:
    """Return whether this use of a table's name can neither change it nor give it another name."""
    match parent:
        case ast.ImportFrom():
            return not getattr(node, "asname", None)
        case ast.Assign(targets):
            return node in targets
        case ast.AnnAssign(target):
            return node is target
        case ast.Subscript(_, _, ast.Load()) | ast.Compare() | ast.BinOp() | ast.Starred():
            return True
        case ast.For() | ast.comprehension():
            return node is parent.iter
        case ast.Attribute(_, name):
            return name in READING
    return False
