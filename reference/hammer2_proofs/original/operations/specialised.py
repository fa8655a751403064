"""Partial evaluation of the operations for one semantics and one kind of runner.

    code = Code(texts, SEED, roots)

A mutant or branch counts for a semantics only if it affects the code that remains. Only unobservable code is removed:
branches that the switches rule out, unused values and, for sequential runs, whatever that runner ignores.

Three passes rewrite each function: ``_Specialiser`` folds constants, and ``_DeadCodeRemover`` and ``_EmptyListFolder``
remove the code that this leaves unused. ``Code`` infers ``Facts`` from the result, and starts again from the source
until the facts no longer change. Keeping dead code only adds mutants that no test can kill. Removing live code would
hide mutants from the score.

A *step* is a nested function that a runner calls for each member. *Quiet* means free of side effects. The runner is
the sequential one.
"""

import ast
import copy
import operator
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import Final, cast

from hammer2_spec import vocabulary
from hammer2_spec.semantics import Semantics

AnyFunction = ast.FunctionDef | ast.AsyncFunctionDef
FUNCTIONS: Final = (ast.FunctionDef, ast.AsyncFunctionDef)
ENDS: Final = (ast.Return, ast.Raise, ast.Continue, ast.Break)
QUIET: Final = frozenset(
    {
        "bool",
        "bytearray",
        "bytes",
        "int",
        "len",
        "list",
        "max",
        "members",
        "min",
        "quorum_of",
        "range",
        "set",
        "slot_of",
        "sorted",
    }
)
"""Functions and methods known to have no side effects. Others are inferred."""
EFFECTS_OF_RUNNERS: Final = frozenset({"Runner.read"})
"""The plain methods of a runner that call the chain layer. Their empty bodies in the protocol do not show that."""
IGNORED_KEYWORDS: Final = frozenset({"until", "fills"})
"""Keywords of ask and tell that the sequential runner ignores."""
WAITS: Final = frozenset({"known", "decided"})
"""Runner calls that concern late members. The sequential runner has none: `late()` is empty, `owes` is 0, and
there is no `backlog`, `lost_focus` or `resumes_at`."""


@dataclass
class Facts:
    """Inferred facts about functions, by name."""

    answers: dict[str, ast.Constant] = field(default_factory=dict)
    """Functions that always return one constant."""
    quiet: set[str] = field(default_factory=set)
    """Functions without side effects."""
    idle: set[str] = field(default_factory=set)
    """Functions whose body is empty after evaluation."""
    arguments: dict[tuple[str, str], ast.Constant] = field(default_factory=dict)
    """Parameters for which all callers pass one constant."""
    something: set[str] = field(default_factory=lambda: {"deref"})
    """Functions that never return None."""
    private: set[str] = field(default_factory=set)
    """Private attributes that are never read."""

    def summary(self) -> object:
        """Return a comparable value, to detect the fixpoint."""
        answers = self.answers.items()
        arguments = self.arguments.items()
        constants = {name: answer.value for name, answer in answers}, {name: given.value for name, given in arguments}
        return constants, self.quiet, self.idle, self.something, self.private

    def is_something(self, node: ast.expr | None) -> bool:
        """Return whether an expression is known never to be None."""
        if isinstance(node, ast.Await):
            node = node.value
        return isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in self.something

    def is_quiet(self, node: ast.AST | None) -> bool:
        """Return whether an expression has no side effects."""
        if node is None:
            return True
        for inner in ast.walk(node):
            if isinstance(inner, ast.Await | ast.NamedExpr | ast.Yield):
                return False
            if isinstance(inner, ast.Call):
                function = inner.func
                name = function.id if isinstance(function, ast.Name) else getattr(function, "attr", "")
                if name not in QUIET and name not in self.quiet:
                    return False
        return True

    def value_of(self, node: ast.expr) -> ast.Constant | None:
        """Return an expression's constant value, if known."""
        match node:
            case ast.Constant():
                return node
            case ast.Tuple(elts=[]):
                return ast.Constant(())  # type: ignore[arg-type]  # compile accepts it, but the stubs do not
            case ast.Await(value=ast.Call(func=ast.Name(id=name))) | ast.Call(func=ast.Name(id=name)):
                if name == "bool" and isinstance(node, ast.Call):
                    known = self.truth(node.args[0])
                    return None if known is None else ast.Constant(known)
                return self.answers.get(name)
            case ast.UnaryOp(op=ast.Not()) | ast.BoolOp():
                known = self.truth(node)
                return None if known is None else ast.Constant(known)
        return None

    def truth(self, node: ast.expr) -> bool | None:
        """Return a condition's constant truth value, if known."""
        match node:
            case ast.UnaryOp(op=ast.Not(), operand=operand):
                inner = self.truth(operand)
                return None if inner is None else not inner
            case ast.BoolOp(op=op, values=values):
                known = [self.truth(value) for value in values]
                decisive = isinstance(op, ast.Or)
                if decisive in known:
                    return decisive
                return None if None in known else not decisive
        value = self.value_of(node)
        return None if value is None else bool(value.value)


BIT_OPERATORS: Final[dict[type[ast.operator], Callable[[int, int], int]]] = {
    ast.BitOr: operator.or_,
    ast.BitAnd: operator.and_,
    ast.BitXor: operator.xor,
}


def number_in(node: ast.expr) -> int | None:
    """Evaluate a constant of the vocabulary, or a bitwise combination of them."""
    match node:
        case ast.Constant(value=int() as value) if not isinstance(value, bool):
            return value
        case ast.Attribute(value=ast.Name(id=owner), attr=name):
            members = getattr(vocabulary, owner, None)
            member = getattr(members, name, None) if isinstance(members, type) and issubclass(members, Enum) else None
            return int(member) if isinstance(member, int) else None
        case ast.UnaryOp(op=ast.Invert(), operand=operand):
            number = number_in(operand)
            return None if number is None else ~number
        case ast.BinOp(left=left, op=op, right=right) if type(op) in BIT_OPERATORS:
            left_value, right_value = number_in(left), number_in(right)
            return (
                None if left_value is None or right_value is None else BIT_OPERATORS[type(op)](left_value, right_value)
            )
    return None


def _simple_assignment(statement: ast.stmt) -> tuple[str, ast.expr] | None:
    """Return the name and value of a simple assignment."""
    match statement:
        case ast.Assign(targets=[ast.Name(id=name)], value=value):
            return name, value
        case ast.AnnAssign(target=ast.Name(id=name), value=ast.expr() as value):
            return name, value
    return None


def _mentioned(node: ast.AST) -> str | None:
    """Return the name of a variable or attribute expression."""
    match node:
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name
    return None


def returned(function: AnyFunction) -> list[ast.expr | None]:
    """Return a function's return expressions, with None if it can fall off its end."""
    found: list[ast.expr | None] = []

    def below(node: ast.AST) -> None:
        for child in ast.iter_child_nodes(node):
            if isinstance(child, ast.Return):
                found.append(child.value)
            elif not isinstance(child, (*FUNCTIONS, ast.Lambda)):
                below(child)

    below(function)
    return found if isinstance(function.body[-1], ast.Return | ast.Raise) else [*found, None]


def one_answer(function: AnyFunction) -> ast.Constant | None:
    """Return the constant that a function always returns, if there is one."""
    values = [value if isinstance(value, ast.Constant) else None for value in returned(function)]
    first = values[0] if values else None
    if first is None or any(value is None or value.value != first.value for value in values):
        return None
    return first


class _Specialiser(ast.NodeTransformer):
    """Substitutes the switches, and the local variables that are bound once to a constant."""

    def __init__(self, semantics: Semantics, facts: Facts) -> None:
        self._semantics = semantics
        self._facts = facts
        self._known: dict[str, ast.Constant] = {}
        self._not_none: set[str] = set()
        """Names that are bound once, to a value that is not None."""
        self._is_outermost = True

    def visit_Attribute(self, node: ast.Attribute) -> ast.AST:
        match node:
            case ast.Attribute(value=ast.Attribute(attr="semantics") | ast.Name(id="semantics"), attr=name):
                return ast.copy_location(ast.Constant(getattr(self._semantics, name)), node)
            case ast.Attribute(attr="owes"):
                return ast.copy_location(ast.Constant(0), node)
            case ast.Attribute(attr="lost_focus" | "backlog" | "resumes_at", ctx=ast.Load()):
                return ast.copy_location(ast.Constant(None), node)
        return self._number(node) or self.generic_visit(node)

    @staticmethod
    def _number(node: ast.expr) -> ast.AST | None:
        number = number_in(node)
        return None if number is None else ast.copy_location(ast.Constant(number), node)

    def visit_BinOp(self, node: ast.BinOp) -> ast.AST:
        return self._number(node) or self.generic_visit(node)

    def visit_Name(self, node: ast.Name) -> ast.AST:
        if isinstance(node.ctx, ast.Load) and node.id in self._known:
            return ast.copy_location(ast.Constant(self._known[node.id].value), node)
        return node

    def visit_Call(self, node: ast.Call) -> ast.AST:
        if isinstance(node.func, ast.Attribute) and node.func.attr == "late":
            return ast.copy_location(ast.Tuple([], ast.Load()), node)
        if isinstance(node.func, ast.Attribute) and node.func.attr in ("ask", "tell"):
            node.keywords = [keyword for keyword in node.keywords if keyword.arg not in IGNORED_KEYWORDS]
        return self.generic_visit(node)

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST:
        return self._function(node)

    def visit_AsyncFunctionDef(self, node: ast.AsyncFunctionDef) -> ast.AST:
        return self._function(node)

    def _function(self, node: AnyFunction) -> ast.AST:
        """Specialise a function in a scope of its own, which inherits the constants that it does not shadow."""
        outer = self._known
        outer_not_none = self._not_none
        stored = _assignment_counts(node)
        stored.update(argument.arg for argument in ast.walk(node) if isinstance(argument, ast.arg))
        self._known = {name: value for name, value in outer.items() if name not in stored}
        if self._is_outermost:
            self._is_outermost = False
            given = [
                (argument.arg, self._facts.arguments.get((node.name, argument.arg))) for argument in node.args.args
            ]
            self._known |= {name: constant for name, constant in given if constant is not None and stored[name] == 1}
        for name, constant in self._bound_once(node, stored):
            self._known[name] = constant
        bindings = [bound for statement in node.body if (bound := _simple_assignment(statement)) is not None]
        own = {name for name, value in bindings if stored[name] == 1 and self._facts.is_something(value)}
        self._not_none = own | (outer_not_none - stored.keys())
        node.body = self._block(node.body) or [ast.copy_location(ast.Pass(), node)]
        self._known = outer
        self._not_none = outer_not_none
        return node

    def _bound_once(self, node: AnyFunction, stored: Mapping[str, int]) -> Iterator[tuple[str, ast.Constant]]:
        """Yield the constant locals. The caller records each before the next is evaluated, so they can chain."""
        steps: dict[str, ast.Constant | None] = {}
        for statement in node.body:
            bound = _simple_assignment(statement)
            if bound is not None:
                name, value = bound
                if stored[name] == 1:
                    constant = self._facts.value_of(self.visit(copy.deepcopy(value)))
                    if constant is not None:
                        yield name, constant
            if isinstance(statement, FUNCTIONS):
                steps[statement.name] = one_answer(self.visit(copy.deepcopy(statement)))
            match statement:  # a step's constant result is also the loop's answer
                case ast.AsyncFor(
                    target=ast.Tuple(elts=[_, ast.Name(id=name)]), iter=ast.Call(args=[_, ast.Name(id=step), *_])
                ) if stored[name] == 1:
                    constant = steps.get(step)
                    if constant is not None:
                        yield name, constant

    def _block(self, body: Iterable[ast.stmt]) -> list[ast.stmt]:
        """Specialise a block, dropping unreachable statements."""
        kept: list[ast.stmt] = []
        for statement in body:
            new = self.visit(statement)
            if isinstance(new, list):
                kept += new
            elif new is not None:
                kept.append(new)
            if kept and isinstance(kept[-1], ENDS):
                break
        return [statement for statement in kept if not isinstance(statement, ast.Pass)]

    def visit_For(self, node: ast.For) -> ast.AST:
        return self._loop(node)

    def visit_AsyncFor(self, node: ast.AsyncFor) -> ast.AST:
        return self._loop(node)

    def _loop(self, node: ast.For | ast.AsyncFor) -> ast.AST:
        node.iter = self.visit(node.iter)
        node.body = self._block(node.body) or [ast.copy_location(ast.Pass(), node)]
        return node

    def visit_Expr(self, node: ast.Expr) -> ast.AST | None:
        match node.value:
            case ast.Call(func=ast.Name(id="kkassert"), args=[condition, _]):
                if self._facts.truth(self.visit(copy.deepcopy(condition))):
                    return None
            case (
                ast.Await(value=ast.Call(func=ast.Attribute(value=ast.Name(id="on"), attr=name)))
                | ast.Call(func=ast.Attribute(value=ast.Name(id="on"), attr=name))
            ) if name in WAITS:
                return None
        return self.generic_visit(node)

    def visit_BoolOp(self, node: ast.BoolOp) -> ast.AST:
        self.generic_visit(node)
        decisive = isinstance(node.op, ast.Or)
        values: list[ast.expr] = []
        for value in node.values:
            known = self._facts.truth(value)
            if known is None or known is decisive or not self._facts.is_quiet(value):
                values.append(value)
            if known is decisive:
                break
        if not values:
            return node.values[-1]
        node.values = values
        return ast.copy_location(values[0], node) if len(values) == 1 else node

    def visit_UnaryOp(self, node: ast.UnaryOp) -> ast.AST:
        if isinstance(node.op, ast.Invert) and (number := self._number(node)):
            return number
        self.generic_visit(node)
        known = self._facts.truth(node)
        if known is not None and isinstance(node.op, ast.Not) and self._facts.is_quiet(node):
            return ast.copy_location(ast.Constant(known), node)
        return node

    def visit_Compare(self, node: ast.Compare) -> ast.AST:
        self.generic_visit(node)
        match node:
            case ast.Compare(
                left=ast.Constant(value=None),
                ops=[ast.Is() | ast.IsNot() as op],
                comparators=[ast.Constant(value=right)],
            ):
                return ast.copy_location(ast.Constant((right is None) == isinstance(op, ast.Is)), node)
            case ast.Compare(
                left=ast.Name(id=name), ops=[ast.Is() | ast.IsNot() as op], comparators=[ast.Constant(value=None)]
            ) if name in self._not_none:
                return ast.copy_location(ast.Constant(isinstance(op, ast.IsNot)), node)
        return node

    def visit_IfExp(self, node: ast.IfExp) -> ast.AST:
        self.generic_visit(node)
        known = self._facts.truth(node.test)
        if known is None or not self._facts.is_quiet(node.test):
            return node
        return node.body if known else node.orelse

    def visit_If(self, node: ast.If) -> ast.AST | list[ast.stmt]:
        node.test = self.visit(node.test)
        known = self._facts.truth(node.test)
        body = [] if known is False else self._block(node.body)
        orelse = [] if known is True else self._block(node.orelse)
        if known is not None:
            evaluated = [] if self._facts.is_quiet(node.test) else [ast.copy_location(ast.Expr(node.test), node)]
            return [*evaluated, *body, *orelse]
        node.body = body or [ast.copy_location(ast.Pass(), node)]
        node.orelse = orelse
        return node

    def visit_comprehension(self, node: ast.comprehension) -> ast.AST:
        self.generic_visit(node)
        node.ifs = [test for test in node.ifs if self._facts.truth(test) is not True]
        return node


class _DeadCodeRemover(ast.NodeTransformer):
    """Removes unused values and statements without effect from one function."""

    def __init__(self, function: AnyFunction, facts: Facts) -> None:
        self._facts = facts
        self._step = ""
        names = [
            variable
            for variable in ast.walk(function)
            if isinstance(variable, ast.Name) and isinstance(variable.ctx, ast.Load)
        ]
        collected = Counter(name for node in ast.walk(function) if (name := self._appended_to(node)))
        self._read = Counter(variable.id for variable in names) - collected
        self._function = function
        self._unused_parts = {step: parts for node in ast.walk(function) for step, parts in self._unused_answers(node)}

    def _unused_answers(self, node: ast.AST) -> Iterator[tuple[str, frozenset[int] | None]]:
        """Yield each step that is used once, with the unused parts of its answer (None for all)."""
        match node:
            case ast.AsyncFor(target=target, iter=ast.Call(args=[_, ast.Name(id=step), *_])) if self._read[step] == 1:
                if isinstance(target, ast.Tuple):
                    target = target.elts[1]
                parts = target.elts if isinstance(target, ast.Tuple) else [target]
                unread = [
                    position
                    for position, part in enumerate(parts)
                    if isinstance(part, ast.Name) and not self._is_read(part.id)
                ]
                if unread:
                    yield step, None if len(unread) == len(parts) else frozenset(unread)

    def _is_read(self, name: str) -> bool:
        """Return whether the function, or a nested step that does not shadow the name, reads it."""

        def reads(node: ast.AST) -> bool:
            if isinstance(node, ast.Name) and node.id == name:
                return isinstance(node.ctx, ast.Load)
            own = isinstance(node, FUNCTIONS) and node is not self._function and name in _stored_in(node)
            return not own and any(map(reads, ast.iter_child_nodes(node)))

        return reads(self._function)

    def visit_Return(self, node: ast.Return) -> ast.AST | list[ast.stmt]:
        if self._step not in self._unused_parts or node.value is None:
            return node
        parts = self._unused_parts[self._step]
        if parts is None:
            bare_return = ast.copy_location(ast.Return(None), node)
            return bare_return if self._facts.is_quiet(node.value) else [ast.Expr(node.value), bare_return]
        if isinstance(node.value, ast.Tuple):
            for position in parts:
                if self._facts.is_quiet(node.value.elts[position]):
                    node.value.elts[position] = ast.copy_location(ast.Constant(None), node)
        return node

    @staticmethod
    def _appended_to(statement: ast.AST) -> str | None:
        match statement:
            case ast.Expr(value=ast.Call(func=ast.Attribute(value=ast.Name(id=name), attr="append"))):
                return name
        return None

    def visit_AsyncFunctionDef(self, node: ast.AsyncFunctionDef) -> ast.AST | None:
        return self._inner(node)

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST | None:
        return self._inner(node)

    def _inner(self, node: AnyFunction) -> ast.AST | None:
        if node is not self._function and not self._read[node.name]:
            return None
        outer = self._step
        self._step = "" if node is self._function else node.name
        self.generic_visit(node)
        self._step = outer
        drop_last_return(node.body)
        node.body = node.body or [ast.copy_location(ast.Pass(), node)]
        return node

    def _drop_if_unread(self, node: ast.Assign | ast.AnnAssign) -> ast.AST | None:
        """Reduce an assignment to a variable that is never read to the side effects of its value."""
        bound = _simple_assignment(node)
        if bound is None:
            return node
        name, value = bound
        if self._read[name]:
            return node
        return None if self._facts.is_quiet(value) else ast.copy_location(ast.Expr(value), node)

    def visit_Assign(self, node: ast.Assign) -> ast.AST | None:
        return self._drop_if_unread(node) if self._assignment_matters(node.targets[0], node.value) else None

    def visit_AnnAssign(self, node: ast.AnnAssign) -> ast.AST | None:
        return self._drop_if_unread(node) if self._assignment_matters(node.target, node.value) else None

    def _assignment_matters(self, target: ast.expr, value: ast.expr | None) -> bool:
        """Return whether an assignment matters, which it does not if the attribute is never read."""
        is_private = isinstance(target, ast.Attribute) and target.attr in self._facts.private
        return not is_private or not self._facts.is_quiet(value)

    def visit_Expr(self, node: ast.Expr) -> ast.AST | None:
        match node.value:
            case ast.Call(func=ast.Attribute(value=ast.Name(id=name), attr="append"), args=args):
                if not self._read[name] and all(self._facts.is_quiet(arg) for arg in args):
                    return None
            case (
                ast.Await(value=ast.Call(func=ast.Name(id=name), args=args))
                | ast.Call(func=ast.Name(id=name), args=args)
            ):
                if name in self._facts.idle and all(self._facts.is_quiet(arg) for arg in args):
                    return None
        return None if self._facts.is_quiet(node.value) else node

    def visit_If(self, node: ast.If) -> ast.AST | None:
        self.generic_visit(node)
        if all(isinstance(statement, ast.Pass) for statement in (*node.body, *node.orelse)):
            return None if self._facts.is_quiet(node.test) else ast.copy_location(ast.Expr(node.test), node)
        return node

    def generic_visit(self, node: ast.AST) -> ast.AST:
        """Visit a node's children, and fill each block that may not stay empty."""
        super().generic_visit(node)
        if getattr(node, "body", None) == []:
            node.body = [ast.copy_location(ast.Pass(), node)]  # type: ignore[attr-defined]  # it has a body
        if isinstance(node, ast.Try) and not node.handlers and not node.finalbody:
            node.finalbody = [ast.copy_location(ast.Pass(), node)]
        return node

    def visit_For(self, node: ast.For) -> ast.AST | None:
        self.generic_visit(node)
        return None if isinstance(node.iter, ast.Tuple) and not node.iter.elts else node

    def visit_AsyncFor(self, node: ast.AsyncFor) -> ast.AST | None:
        match node:
            case ast.AsyncFor(target=ast.Tuple(elts=elts), iter=ast.Call(args=[_, ast.Name(id=step), *_])):
                if step in self._unused_parts and self._unused_parts[step] is None:
                    elts[1] = ast.copy_location(ast.Name("_", ast.Store()), elts[1])
        return self.generic_visit(node)


def _assignment_counts(function: ast.AST) -> Counter[str]:
    """Count how often each variable is assigned or deleted, including in nested functions."""
    return Counter(
        node.id for node in ast.walk(function) if isinstance(node, ast.Name) and not isinstance(node.ctx, ast.Load)
    )


def _stored_in(function: ast.AST) -> set[str]:
    """Return the names that a function binds."""
    names = set(_assignment_counts(function))
    return names | {argument.arg for argument in ast.walk(function) if isinstance(argument, ast.arg)}


class _EmptyListFolder(ast.NodeTransformer):
    """Simplifies conditions on a list that starts empty and is used only where it is non-empty."""

    def __init__(self, function: AnyFunction) -> None:
        bound = _assignment_counts(function)
        self._empty: set[str] = set()
        for node in ast.walk(function):
            match node:
                case (
                    ast.Assign(targets=[ast.Name(id=name)], value=ast.List(elts=[]))
                    | ast.AnnAssign(target=ast.Name(id=name), value=ast.List(elts=[]))
                ) if bound[name] == 1 and not self._unguarded(function, name):
                    self._empty.add(name)

    def _unguarded(self, node: ast.AST, name: str) -> bool:
        """Return whether a list is read anywhere but in the test or first branch of ``... if name else ...``."""
        match node:
            case ast.Name(id=found, ctx=ast.Load()):
                return found == name
            case ast.IfExp(test=ast.Name(id=found), orelse=orelse) if found == name:
                return self._unguarded(orelse, name)
        return any(self._unguarded(child, name) for child in ast.iter_child_nodes(node))

    def visit_IfExp(self, node: ast.IfExp) -> ast.AST:
        self.generic_visit(node)
        return node.orelse if isinstance(node.test, ast.Name) and node.test.id in self._empty else node


def drop_last_return(body: list[ast.stmt]) -> None:
    """Remove a final bare return."""
    match body:
        case [*_, ast.Return(value=None)]:
            body.pop()
            drop_last_return(body)
        case [*_, ast.If(body=if_true, orelse=if_false)]:
            if not isinstance(if_true[0], ast.Return):
                drop_last_return(if_true)
            drop_last_return(if_false)


def bare(text: str) -> ast.Module:
    """Parse source text, without contracts and docstrings."""
    tree = ast.parse(text)
    for node in ast.walk(tree):
        if isinstance(node, FUNCTIONS):
            node.decorator_list = []
        if isinstance(node, (*FUNCTIONS, ast.ClassDef)) and ast.get_docstring(node, clean=False) is not None:
            node.body = node.body[1:] or [ast.copy_location(ast.Pass(), node)]
    return tree


def functions_of(tree: ast.Module) -> dict[str, AnyFunction]:
    """Return a module's top-level functions and methods by qualified name."""
    found: dict[str, AnyFunction] = {node.name: node for node in tree.body if isinstance(node, FUNCTIONS)}
    for node in tree.body:
        if isinstance(node, ast.ClassDef):
            found |= {f"{node.name}.{inner.name}": inner for inner in node.body if isinstance(inner, FUNCTIONS)}
    return found


def _always_given(function: AnyFunction, calls: Sequence[ast.Call]) -> Iterator[tuple[str, ast.Constant]]:
    """Yield the parameters that get the same constant in all calls, including by default."""
    arguments = function.args.args
    defaults = function.args.defaults
    for position, argument in enumerate(arguments):
        default = defaults[position - len(arguments)] if position >= len(arguments) - len(defaults) else None
        given = [
            call.args[position]
            if position < len(call.args)
            else {keyword.arg: keyword.value for keyword in call.keywords}.get(argument.arg, default)
            for call in calls
        ]
        constants = [value for value in given if isinstance(value, ast.Constant)]
        if (
            len(constants) == len(calls)
            and len({(type(constant.value), constant.value) for constant in constants}) == 1
        ):
            yield argument.arg, constants[0]


class Code:
    """The live code of the operations under one semantics."""

    def __init__(self, texts: Mapping[str, str], semantics: Semantics, roots: Sequence[str]) -> None:
        self.semantics = semantics
        self._roots = frozenset(roots)
        self._facts = Facts()
        while True:  # facts about a function yield more about its callers
            trees = {module: functions_of(bare(text)) for module, text in texts.items()}
            self._remaining = {
                module: {name: self._specialise(function) for name, function in functions.items()}
                for module, functions in trees.items()
            }
            facts = self._learn()
            if facts.summary() == self._facts.summary():
                break
            self._facts = facts
        self.functions = self._reached(roots)
        """The functions reachable from the roots, by module and qualified name."""

    def _specialise(self, function: AnyFunction) -> AnyFunction:
        new: AnyFunction = _Specialiser(self.semantics, self._facts).visit(function)
        while True:
            before = ast.dump(new)
            new = _EmptyListFolder(new).visit(_DeadCodeRemover(new, self._facts).visit(new))
            if ast.dump(new) == before:
                return cast("AnyFunction", new)

    def _learn(self) -> Facts:
        """Infer the next round's facts from the code that is left."""
        facts = Facts(quiet={*self._facts.quiet}, something={*self._facts.something})
        nodes = [
            inner
            for functions in self._reached([*self._roots]).values()
            for definition in functions.values()
            for inner in ast.walk(definition)
        ]
        attributes = [inner for inner in nodes if isinstance(inner, ast.Attribute) and inner.attr.startswith("_")]
        read = {inner.attr for inner in attributes if isinstance(inner.ctx, ast.Load)}
        facts.private = (self._facts.private | {inner.attr for inner in attributes}) - read
        mentions = Counter(map(_mentioned, nodes))
        calls: defaultdict[str | None, list[ast.Call]] = defaultdict(list)
        for node in nodes:
            if isinstance(node, ast.Call):
                calls[_mentioned(node.func)].append(node)
        for functions in self._remaining.values():
            for name, function in functions.items():
                self._learn_from_body(name, function, facts)
                # All callers are known only if the function is no entry point, and is never passed as a value.
                if "." not in name and name not in self._roots and len(calls[name]) == mentions[name]:
                    given = _always_given(function, calls[name])
                    facts.arguments |= {(name, argument): constant for argument, constant in given}
        return facts

    def _learn_from_body(self, name: str, function: AnyFunction, facts: Facts) -> None:
        """Add the facts about a function's result and side effects."""
        if name in EFFECTS_OF_RUNNERS:
            return
        is_method = "." in name
        if not is_method:
            answer = one_answer(function)
            if answer is not None:
                facts.answers[name] = answer
            if all(facts.is_something(value) for value in returned(function)):
                facts.something.add(name)
        body = [statement for statement in function.body if not isinstance(statement, ast.Pass)]
        if not body or (isinstance(body[0], ast.Return) and body[0].value is None):
            facts.idle.add(name)
        if self._changes_nothing(function):
            facts.quiet.add(name.rpartition(".")[2])

    def _changes_nothing(self, function: AnyFunction) -> bool:
        harmless = (ast.Return, ast.If, ast.For, ast.Pass, ast.Continue, ast.While)
        for node in ast.walk(function):
            if node is function:
                continue
            if isinstance(node, (*FUNCTIONS, ast.Raise, ast.AugAssign)):
                return False
            if isinstance(node, ast.Assign | ast.AnnAssign):
                if _simple_assignment(node) is None:
                    return False
            elif isinstance(node, ast.stmt) and not isinstance(node, harmless):
                return False
        return all(
            self._facts.is_quiet(inner)
            for statement in function.body
            for inner in ast.walk(statement)
            if isinstance(inner, ast.expr)
        )

    def _reached(self, roots: Sequence[str]) -> dict[str, dict[str, AnyFunction]]:
        """Return the functions that the roots can reach through any name that their bodies mention.

        A class with a constructor must be mentioned too, or its methods are never called.
        """
        mentioned = set(roots)
        has_grown = True
        found: dict[str, dict[str, AnyFunction]] = {module: {} for module in self._remaining}
        while has_grown:
            has_grown = False
            for module, functions in self._remaining.items():
                for name, function in functions.items():
                    owner, _, simple = name.rpartition(".")
                    has_instances = owner in mentioned or f"{owner}.__init__" not in functions
                    is_known = has_instances and (simple in mentioned or simple == "__init__")
                    if is_known and name not in found[module]:
                        found[module][name] = function
                        nodes = (node for statement in function.body for node in ast.walk(statement))
                        mentioned.update(filter(None, map(_mentioned, nodes)))
                        has_grown = True
        return found

    def is_changed_by(self, module: str, name: str, text: str) -> bool:
        """Return whether a module's new text changes the live code of a function."""
        ours = self.functions[module].get(name)
        return ours is not None and ast.dump(self._specialise(functions_of(bare(text))[name])) != ast.dump(ours)


def branch_points(function: ast.AST) -> Sequence[tuple[ast.AST, str]]:
    """Return a function's branch points, each with its kind: condition, operand, loop or case."""
    points: list[tuple[ast.AST, str]] = []
    for node in ast.walk(function):
        match node:
            case ast.If(test=test) | ast.IfExp(test=test) | ast.While(test=test) | ast.Assert(test=test):
                points.append((test, "condition"))
            case ast.comprehension(ifs=tests):
                points += [(test, "condition") for test in tests]
            case ast.BoolOp(values=values):
                points += [(value, "operand") for value in values[:-1]]
            case ast.For() | ast.AsyncFor():
                points.append((node, "loop"))
            case ast.match_case(guard=guard, body=body):
                points.append((body[0], "case"))
                if guard:
                    points.append((guard, "condition"))
    return points
