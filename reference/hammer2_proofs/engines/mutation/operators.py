"""The mutation operators.

Each takes one node of the syntax tree and yields small text edits with their descriptions.
"""

import ast
import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from itertools import combinations, pairwise
from types import FunctionType, NoneType, UnionType
from typing import NamedTuple, get_args, get_origin, get_type_hints

ORDER: Sequence[type[ast.cmpop]] = (ast.Lt, ast.LtE, ast.Eq, ast.NotEq, ast.GtE, ast.Gt)
COMPARISONS: Sequence[Sequence[type[ast.cmpop]]] = (ORDER, (ast.Is, ast.IsNot), (ast.In, ast.NotIn))
ARITHMETIC: Mapping[type[ast.operator], Sequence[type[ast.operator]]] = {
    ast.Add: (ast.Sub,),
    ast.Sub: (ast.Add,),
    ast.Mult: (ast.Add, ast.FloorDiv),
    ast.FloorDiv: (ast.Mult, ast.Mod),
    ast.Mod: (ast.FloorDiv,),
    ast.LShift: (ast.RShift,),
    ast.RShift: (ast.LShift,),
    ast.BitAnd: (ast.BitOr, ast.BitXor),
    ast.BitOr: (ast.BitAnd, ast.BitXor),
    ast.BitXor: (ast.BitOr, ast.BitAnd),
}
DELETABLE = (
    ast.Assign, ast.AnnAssign, ast.AugAssign, ast.Expr, ast.Return, ast.Continue, ast.Break, ast.Raise, ast.Assert,
    ast.Delete, ast.If, ast.For, ast.While, ast.Match, ast.With, ast.Try, ast.AsyncFor, ast.AsyncWith,
)  # fmt: skip
BLOCKS = ("body", "orelse", "finalbody")


class Edit(NamedTuple):
    """Replace the text from the start of one node to the end of another."""

    first: ast.AST
    last: ast.AST
    text: str


class Change(NamedTuple):
    """One mutation."""

    operator: str
    line: int
    edits: tuple[Edit, ...]
    description: str


@dataclass(frozen=True)
class Scope:
    """A function and the facts about its module that the operators need."""

    definition: ast.FunctionDef | ast.AsyncFunctionDef
    namespace: Mapping[str, object]
    """The globals that the function runs with."""
    attributes: Mapping[str, frozenset[str]]
    """The attributes that the module reads from each variable name."""
    mentioned: Mapping[str, frozenset[str]]
    """The enumeration members that the module mentions, and its global integers under ""."""


def scope_of(
    definition: ast.FunctionDef | ast.AsyncFunctionDef, tree: ast.Module, namespace: Mapping[str, object]
) -> Scope:
    """Collect the facts about a function's module."""
    attributes: dict[str, set[str]] = {}
    mentioned: dict[str, set[str]] = {"": set()}
    for node in ast.walk(tree):
        match node:
            case ast.Attribute(value=ast.Name(id=name), attr=attribute):
                attributes.setdefault(name, set()).add(attribute)
                if _is_enumeration(namespace.get(name)):
                    mentioned.setdefault(name, set()).add(attribute)
            case ast.Name(id=name) if isinstance(namespace.get(name), int):
                mentioned[""].add(name)
    return Scope(
        definition,
        namespace,
        {name: frozenset(found) for name, found in attributes.items()},
        {name: frozenset(found) for name, found in mentioned.items()},
    )


def changes(scope: Scope) -> Iterator[Change]:
    """Yield all mutations of one function in source order, excluding nested functions."""
    found = [change for node in _nodes(scope.definition) for operator in OPERATORS for change in operator(node, scope)]
    yield from sorted(found, key=lambda change: change.line)


def _nodes(definition: ast.FunctionDef | ast.AsyncFunctionDef) -> Iterator[ast.AST]:
    """Yield the nodes that run when a function is called, parents first."""
    yield definition
    yield from (x for x in (*definition.args.defaults, *definition.args.kw_defaults) if x)

    def below(node: ast.AST) -> Iterator[ast.AST]:
        for child in ast.iter_child_nodes(node):
            skipped = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef, ast.JoinedStr, ast.expr_context)
            if isinstance(child, skipped) or child is getattr(node, "annotation", None) or _is_docstring(child):
                continue
            yield child
            yield from below(child)

    for statement in definition.body:
        if not isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef) and not _is_docstring(
            statement
        ):
            yield statement
            yield from below(statement)


# ---------------------------------------------------------------- helpers


def _is_docstring(node: ast.AST) -> bool:
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)


def _is_enumeration(thing: object) -> bool:
    return isinstance(thing, type) and issubclass(thing, Enum)


def _shown(node: ast.AST) -> str:
    """Format a node on one short line."""
    text = " ".join(ast.unparse(node).split())
    return f"`{text}`" if len(text) <= 70 else f"`{text[:67]}...`"


def _text(new: ast.expr, old: ast.AST) -> str:
    """Unparse a replacement expression, with parentheses where precedence requires them."""
    text = ast.unparse(new)
    bare = isinstance(new, ast.Name | ast.Constant | ast.Attribute | ast.Call) or (
        isinstance(new, ast.Compare) and isinstance(old, ast.Compare)
    )
    return text if bare else f"({text})"


def _became(operator: str, old: ast.expr, new: ast.expr) -> Change:
    return Change(operator, old.lineno, (Edit(old, old, _text(new, old)),), f"{_shown(old)} became {_shown(new)}")


def _logical(node: ast.AST) -> Iterator[ast.expr]:
    """Yield the conditions that a node tests."""
    match node:
        case ast.If(test=test) | ast.IfExp(test=test) | ast.While(test=test) | ast.Assert(test=test):
            yield test
        case ast.comprehension(ifs=tests):
            yield from tests
        case ast.match_case(guard=guard) if guard:
            yield guard


def _alternatives(name: str, names: Sequence[str], mentioned: frozenset[str]) -> list[str]:
    """Return replacements for a name: those that the module also mentions, and its two cyclic neighbours."""
    i = names.index(name)
    near = {names[i - 1], names[(i + 1) % len(names)]}
    return [other for other in names if other != name and (other in mentioned or other in near)]


# ---------------------------------------------------------------- conditions


def comparison(node: ast.AST, _: Scope) -> Iterator[Change]:
    """Replace a comparison operator with each other one of its kind."""
    if isinstance(node, ast.Compare):
        for k, op in enumerate(node.ops):
            for other in next((kind for kind in COMPARISONS if type(op) in kind), ()):
                if other is not type(op):
                    new = ast.Compare(node.left, [*node.ops[:k], other(), *node.ops[k + 1 :]], node.comparators)
                    yield _became("comparison", node, new)


def connective(node: ast.AST, _: Scope) -> Iterator[Change]:
    """Swap ``and`` with ``or``, or drop one operand."""
    if isinstance(node, ast.BoolOp):
        other = ast.Or() if isinstance(node.op, ast.And) else ast.And()
        yield _became("connective", node, ast.BoolOp(other, node.values))
        for k in range(len(node.values)):
            rest = node.values[:k] + node.values[k + 1 :]
            yield _became("operand dropped", node, rest[0] if len(rest) == 1 else ast.BoolOp(node.op, rest))


def negation(node: ast.AST, _: Scope) -> Iterator[Change]:
    """Remove a ``not``, or add one to a condition or operand that is not a comparison."""
    if isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not):
        yield _became("not removed", node, node.operand)
    for condition in (*_logical(node), *(node.values if isinstance(node, ast.BoolOp) else ())):
        if not isinstance(condition, ast.Compare | ast.UnaryOp):
            yield _became("not added", condition, ast.UnaryOp(ast.Not(), condition))


def forced_condition(node: ast.AST, _: Scope) -> Iterator[Change]:
    """Replace a condition with True or False. A while condition only becomes False."""
    for condition in _logical(node):
        for value in (False,) if isinstance(node, ast.While) else (True, False):
            yield _became("forced condition", condition, ast.Constant(value))


def forced_answer(node: ast.AST, scope: Scope) -> Iterator[Change]:
    """Replace a Boolean function's return value with True or False."""
    returns = scope.definition.returns
    if isinstance(node, ast.Return) and node.value and isinstance(returns, ast.Name) and returns.id == "bool":
        for value in (True, False):
            yield _became("forced answer", node.value, ast.Constant(value))


# ---------------------------------------------------------------- values


def constant(node: ast.AST, _: Scope) -> Iterator[Change]:
    """Change an integer by one, invert a bool, or empty a string."""
    if isinstance(node, ast.Constant):
        others: tuple[bool | int | str, ...] = ()
        if isinstance(node.value, bool):
            others = (not node.value,)
        elif isinstance(node.value, int):
            others = (node.value + 1, node.value - 1)
        elif isinstance(node.value, str) and node.value:
            others = ("",)
        for value in others:
            yield _became("constant", node, ast.Constant(value))


def named_constant(node: ast.AST, scope: Scope) -> Iterator[Change]:
    """Replace an enumeration member or a named integer with another."""
    match node:
        case ast.Attribute(value=ast.Name(id=name), attr=member) if _is_enumeration(scope.namespace.get(name)):
            members = list(getattr(scope.namespace[name], "__members__", {}))
            if member in members:
                for other in _alternatives(member, members, scope.mentioned[name]):
                    yield _became("enum member", node, ast.Attribute(ast.Name(name), other))
        case ast.Name(id=name, ctx=ast.Load()) if name in scope.mentioned[""]:
            for other in sorted(scope.mentioned[""] - {name}):
                yield _became("named constant", node, ast.Name(other))


def field(node: ast.AST, scope: Scope) -> Iterator[Change]:
    """Replace a record's field with another of the same type. The record type is inferred from the fields read."""
    match node:
        case ast.Attribute(value=ast.Name(id=variable), attr=name, ctx=ast.Load()) if variable not in scope.namespace:
            records = [
                thing
                for thing in scope.namespace.values()
                if isinstance(thing, type) and scope.attributes[variable] <= set(getattr(thing, "__annotations__", ()))
            ]
            if len(records) == 1:
                types = get_type_hints(records[0])
                alike = [other for other in types if types[other] == types[name]]
                for other in _alternatives(name, alike, scope.attributes[variable]):
                    yield _became("field", node, ast.Attribute(ast.Name(variable), other))


def argument_order(node: ast.AST, scope: Scope) -> Iterator[Change]:
    """Swap two arguments of compatible types in a call of a known function or record class."""
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
        types = _parameter_types(scope.namespace.get(node.func.id))
        given = [(k, types[k]) for k, x in enumerate(node.args[: len(types)]) if not isinstance(x, ast.Starred)]
        for (j, one), (k, other) in combinations(given, 2):
            if one & other:
                arguments = list(node.args)
                arguments[j], arguments[k] = arguments[k], arguments[j]
                yield _became("argument order", node, ast.Call(node.func, arguments, node.keywords))


def _parameter_types(function: object) -> list[frozenset[object]]:
    """Return the possible types of each positional parameter, treating integer enumerations as int."""
    if isinstance(function, type) and hasattr(function, "_fields"):
        hints = get_type_hints(function)
        names = list(function._fields)
    elif isinstance(function, FunctionType):
        hints = get_type_hints(function)
        names = list(inspect.signature(function).parameters)
    else:
        return []

    def alternatives(hint: object) -> frozenset[object]:
        found = get_args(hint) if get_origin(hint) is UnionType or isinstance(hint, UnionType) else (hint,)
        integers = {int if isinstance(x, type) and issubclass(x, int) and x is not bool else x for x in found}
        return frozenset(integers - {NoneType})

    return [alternatives(hints.get(name, name)) for name in names]


def arithmetic(node: ast.AST, _: Scope) -> Iterator[Change]:
    """Replace an arithmetic or bitwise operator, or keep only one operand."""
    match node:
        case ast.BinOp(left=left, op=op, right=right):
            for other in ARITHMETIC.get(type(op), ()):
                yield _became("arithmetic", node, ast.BinOp(left, other(), right))
            yield _became("operand dropped", node, left)
            yield _became("operand dropped", node, right)
        case ast.UnaryOp(op=ast.USub() | ast.Invert(), operand=operand):
            yield _became("sign removed", node, operand)


# ---------------------------------------------------------------- statements


def _instead(operator: str, node: ast.stmt, new: ast.stmt) -> Change:
    description = f"{_shown(node)} became {_shown(new)}"
    return Change(operator, node.lineno, (Edit(node, node, ast.unparse(new)),), description)


def augmented_assignment(node: ast.AST, _: Scope) -> Iterator[Change]:
    """Replace the operator of an augmented assignment, or make it a plain assignment."""
    if isinstance(node, ast.AugAssign):
        for other in ARITHMETIC.get(type(node.op), ()):
            yield _instead("augmented assignment", node, ast.AugAssign(node.target, other(), node.value))
        yield _instead("augmented assignment", node, ast.Assign([node.target], node.value, lineno=node.lineno))


def deletion(node: ast.AST, _: Scope) -> Iterator[Change]:
    """Delete a statement or a whole branch. An elif is covered by ``forced_condition``."""
    for name in BLOCKS:
        block = getattr(node, name, None)
        if not isinstance(block, list):
            continue
        statements = [s for s in block if isinstance(s, DELETABLE) and not _is_docstring(s)]
        if len(statements) > 1 and not isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            edit = Edit(block[0], block[-1], "pass")
            more = f" and the {len(block) - 1} after it" if len(block) > 1 else ""
            yield Change("branch dropped", block[0].lineno, (edit,), f"{_shown(block[0])}{more} deleted")
        for statement in statements:
            if not (isinstance(node, ast.If) and name == "orelse" and isinstance(statement, ast.If)):
                edit = Edit(statement, statement, "pass")
                yield Change("statement deleted", statement.lineno, (edit,), f"{_shown(statement)} deleted")


def loop_end(node: ast.AST, _: Scope) -> Iterator[Change]:
    """Swap ``continue`` and ``break``."""
    if isinstance(node, ast.Continue):
        yield _instead("loop end", node, ast.Break())
    elif isinstance(node, ast.Break):
        yield _instead("loop end", node, ast.Continue())


def case_order(node: ast.AST, _: Scope) -> Iterator[Change]:
    """Swap the patterns of two adjacent cases of a match."""
    if isinstance(node, ast.Match):
        for one, other in pairwise(node.cases):
            edits = (
                Edit(one.pattern, one.pattern, ast.unparse(other.pattern)),
                Edit(other.pattern, other.pattern, ast.unparse(one.pattern)),
            )
            what = f"the branches {_shown(one.pattern)} and {_shown(other.pattern)} changed places"
            yield Change("branches swapped", one.pattern.lineno, edits, what)


OPERATORS: Sequence[Callable[[ast.AST, Scope], Iterator[Change]]] = (
    comparison,
    connective,
    negation,
    forced_condition,
    forced_answer,
    constant,
    named_constant,
    field,
    argument_order,
    arithmetic,
    augmented_assignment,
    deletion,
    loop_end,
    case_order,
)
