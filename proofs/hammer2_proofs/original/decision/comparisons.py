"""A dataflow check that a decision only compares the numbers in one field of its records, such as the slots' tids.

**Claim.** Renumber that field in the input by a strictly increasing function that fixes the allowed constants. If
``leaks`` finds nothing, the decision takes the same path, and its result differs only by the same renumbering. This
justifies replacing tids and errors by their ranks.

**Argument.** Run the decision on both inputs side by side. Every expression, and every *place* that holds a value, has
one ``Kind``, which says how its values in the two runs are related. Each step keeps these relations, by three rules:

1. Syntax: the code has only constructs that move values in the ways that ``_flows`` lists.
2. Flows: a value goes only into a place of its own kind.
3. Uses: apart from that, a value that differs between the runs is used only in ways whose result has a known kind.

Conditions have the kind OTHER, so both runs take the same branches. Whatever breaks a rule is a *leak*. The kinds of
the places are guessed first and checked afterwards, so a wrong guess can add a leak, but cannot hide one.

**Assumptions.** The arguments have exactly their annotated types. Values of the kind OTHER behave alike in both runs:
their operators and properties keep no state, and do not inspect the stack.
"""

import ast
import builtins
import inspect
import textwrap
from collections.abc import Callable, Collection, Iterator, Sequence
from enum import Enum, IntEnum
from types import FunctionType, NoneType, UnionType
from typing import Final, NamedTuple, Union, cast, get_args, get_origin, get_type_hints

ORDER_COMPARISONS: Final = (ast.Eq, ast.NotEq, ast.Lt, ast.LtE, ast.Gt, ast.GtE)
PURE_BUILTINS: Final = (abs, bool, enumerate, int, len, max, min, range)
"""These see only their arguments, unlike ``eval`` or ``locals``."""
PLAIN_SYNTAX: Final = (
    ast.Assign, ast.AnnAssign, ast.AugAssign, ast.Return, ast.Expr, ast.Assert, ast.Pass,
    ast.If, ast.For, ast.While, ast.Break, ast.Continue, ast.Match, ast.MatchValue, ast.MatchSingleton, ast.MatchOr,
    ast.Name, ast.Constant, ast.Tuple, ast.Slice, ast.IfExp, ast.Compare, ast.BoolOp, ast.BinOp, ast.UnaryOp,
)  # fmt: skip
"""These open no scope, and store only into an ``ast.Name`` or the function's result."""


class Kind(Enum):
    """How a value in the renumbered run is related to the value in the original run."""

    NUMBER = "a number of the field"
    """It is renumbered."""
    RECORD = "a record"
    """It is a NamedTuple in which the field is renumbered, and all else is equal."""
    RECORDS = "a sequence of records"
    """It has the same length, and each element is a RECORD."""
    OTHER = "another value"
    """It is equal."""


class Leak(NamedTuple):
    """A use of the field that may be more than a comparison."""

    place: str
    """File and line."""
    text: str
    reason: str

    def __str__(self) -> str:
        return f"{self.place}: {self.text}: {self.reason}"


def leaks(decide: Callable[..., object], field: str, constants: Collection[int]) -> list[Leak]:
    """Return the places where a decision does more than compare the numbers in a field of its records.

    Args:
        decide: the function. Those that it calls by a global name are analysed too.
        field: the field's name, in any NamedTuple that has it.
        constants: the values that the numbers may also be compared or mixed with.

    Raises:
        TypeError: a function has no readable source, or a parameter of the decision has no type that can be followed.
    """
    return list(_Analysis(cast(FunctionType, decide), field, constants).leaks())


class _Function:
    """One parsed function of the decision."""

    def __init__(self, function: FunctionType) -> None:
        code = function.__code__  # for the function itself, inspect would skip a decorator's wrapper
        lines, first = inspect.getsourcelines(code)
        tree = ast.parse(textwrap.dedent("".join(lines))).body[0]
        ast.increment_lineno(tree, first - 1)
        match tree:
            case ast.FunctionDef(args=ast.arguments(posonlyargs=[], kwonlyargs=[], vararg=None, kwarg=None)):
                self.parameters = [argument.arg for argument in tree.args.args]
                self.nodes = [node for statement in tree.body for node in ast.walk(statement)]
            case _:
                raise TypeError(f"{function.__qualname__} is no function with plain parameters")
        self.parents = {child: node for node in self.nodes for child in ast.iter_child_nodes(node)}
        self._file = code.co_filename
        self._locals = {*code.co_varnames, *code.co_cellvars, *code.co_freevars}
        self._globals = vars(builtins) | function.__globals__

    def global_value(self, node: ast.AST) -> object:
        """Return the global or builtin that an expression names, or None."""
        return self._globals.get(node.id) if isinstance(node, ast.Name) and node.id not in self._locals else None

    def callees(self) -> list[object]:
        """Return what each call calls, or None where that is not known."""
        return [self.global_value(node.func) for node in self.nodes if isinstance(node, ast.Call)]

    def loops(self) -> Iterator[tuple[ast.Name, ast.expr]]:
        """Yield the variable and the sequence of each ``for x in xs`` and ``for i, x in enumerate(xs)``."""
        for node in self.nodes:
            match node:
                case ast.For(target=ast.Name() as variable, iter=sequence):
                    yield variable, sequence
                case ast.For(
                    target=ast.Tuple(elts=[_, ast.Name() as variable]), iter=ast.Call(func=callee, args=[sequence, *_])
                ) if self.global_value(callee) is enumerate:
                    yield variable, sequence

    def leak(self, node: ast.AST, reason: str) -> Leak:
        """Return a leak at a node."""
        return Leak(f"{self._file}:{getattr(node, 'lineno', '?')}", ast.unparse(node).partition("\n")[0], reason)


class _Place(NamedTuple):
    """A variable or the result of a function, a field of a NamedTuple, or the value of a conditional expression."""

    owner: object
    name: str


RESULT: Final = "the result"


class _Flow(NamedTuple):
    """The move of a value into a place."""

    source: ast.AST
    """The expression that is moved. If there is none, the node that causes the move."""
    kind: Kind
    place: _Place


def _fields(value: object) -> tuple[str, ...]:
    """Return the fields of a NamedTuple class, and none for anything else. A subclass could override them."""
    return getattr(value, "_fields", ()) if isinstance(value, type) and tuple in value.__bases__ else ()


class _Analysis:
    """The functions of a decision, and the kinds of their places."""

    def __init__(self, decide: FunctionType, field: str, constants: Collection[int]) -> None:
        self._field = field
        self._constants = constants
        self._functions: dict[object, _Function] = {}
        self._record_types: set[object] = set()
        self._kinds: dict[_Place, Kind] = {}
        """A place without an entry has the kind OTHER."""
        self._add(decide)
        hints = get_type_hints(decide)
        for name in self._functions[decide].parameters:
            if name not in hints:
                raise TypeError(f"{decide.__qualname__} lacks annotations")
            self._kinds[_Place(self._functions[decide], name)] = self._kind_of_input(hints[name])
        self._guess_kinds()

    def _add(self, callee: object) -> None:
        """Add a function with all that it calls, or a NamedTuple."""
        if isinstance(callee, FunctionType) and callee not in self._functions:
            self._functions[callee] = _Function(callee)
            for inner in self._functions[callee].callees():
                self._add(inner)
        for name in _fields(callee):
            self._kinds[_Place(callee, name)] = Kind.NUMBER if name == self._field else Kind.OTHER
        if self._field in _fields(callee):
            self._record_types.add(callee)

    def _kind_of_input(self, hint: object) -> Kind:
        """Return the kind of a parameter. Raises TypeError if it may hold a record in a way that no kind describes."""
        parts: Collection[object] = get_args(hint)
        if _fields(hint):
            hints = get_type_hints(hint)
            parts = [hints.get(name) for name in _fields(hint)]
        kinds = {self._kind_of_input(part) for part in parts}
        if self._field in _fields(hint) and kinds == {Kind.OTHER}:
            self._add(hint)
            return Kind.RECORD
        if get_origin(hint) in (Sequence, list) and kinds == {Kind.RECORD}:
            return Kind.RECORDS
        is_container = bool(_fields(hint)) or get_origin(hint) in (Sequence, list, Union, UnionType)
        is_scalar = hint is NoneType or (isinstance(hint, type) and issubclass(hint, int | str))
        if is_scalar or (is_container and kinds == {Kind.OTHER}):
            return Kind.OTHER
        raise TypeError(f"a parameter of type {hint} may hold a {self._field} that cannot be followed")

    def _guess_kinds(self) -> None:
        """Give each place without a kind the first one, except OTHER, that flows into it."""
        known = None
        while known != len(self._kinds):
            known = len(self._kinds)
            for function in self._functions.values():
                for flow in self._flows(function):
                    if flow.kind is not Kind.OTHER:
                        self._kinds.setdefault(flow.place, flow.kind)

    def _kind_at(self, place: _Place) -> Kind:
        return self._kinds.get(place, Kind.OTHER)

    def _kind(self, function: _Function, node: ast.AST) -> Kind:
        """Return the kind of an expression, given that the code keeps the three rules."""
        match node:
            # By rule 2, a place holds only values of its kind. A global is never assigned, so its kind is OTHER.
            case ast.Name(id=name, ctx=ast.Load()):
                return self._kind_at(_Place(function, name))
            case ast.IfExp():
                return self._kind_at(_Place(node, RESULT))
            case ast.Call(func=callee) if isinstance(function.global_value(callee), FunctionType):
                return self._kind_at(_Place(self._functions[function.global_value(callee)], RESULT))
            # By rule 2, the field of a new record gets a NUMBER, and the others get equal values.
            case ast.Call(func=callee) if self._field in _fields(function.global_value(callee)):
                return Kind.RECORD
            # By the definitions of RECORD and RECORDS. By rule 3, the index is equal in both runs.
            case ast.Attribute(value=record, attr=self._field) if self._kind(function, record) is Kind.RECORD:
                return Kind.NUMBER
            case ast.Subscript(value=records, slice=index) if self._kind(function, records) is Kind.RECORDS:
                return Kind.RECORDS if isinstance(index, ast.Slice) else Kind.RECORD
        # Its operands are equal, or rule 3 has found that it gives equal results all the same.
        return Kind.OTHER

    def leaks(self) -> Iterator[Leak]:
        """Check the three rules in each function."""
        for function in self._functions.values():
            for node in function.nodes:
                if not self._is_followed(function, node):
                    yield function.leak(node, "is a construct that the analysis cannot follow")
            flows = list(self._flows(function))
            for source, kind, place in flows:
                wanted = self._kind_at(place)
                if kind is not wanted and not (wanted is Kind.NUMBER and self._is_constant(function, source)):
                    yield function.leak(source, f"puts {kind.value} into {place.name}, which holds {wanted.value}")
            moved = {flow.source for flow in flows if flow.kind is self._kind(function, flow.source)}
            for node in function.nodes:
                kind = self._kind(function, node)
                if kind is not Kind.OTHER and node not in moved and not self._is_harmless_use(function, node):
                    yield function.leak(function.parents[node], f"depends on {ast.unparse(node)}, {kind.value}")

    # ---- rule 1

    def _is_followed(self, function: _Function, node: ast.AST) -> bool:
        match node:
            case ast.Call(func=func, keywords=keywords):
                callee = function.global_value(func)
                is_known = isinstance(callee, FunctionType) or bool(_fields(callee)) or callee in PURE_BUILTINS
                return is_known and all(keyword.arg for keyword in keywords)  # ** would hide where an argument goes
            case ast.Attribute(value=record, attr=self._field) if self._kind(function, record) is not Kind.RECORD:
                return False  # a number that is no part of the input is not renumbered
            case ast.Attribute(ctx=context) | ast.Subscript(ctx=context):
                return isinstance(context, ast.Load)  # a store would change a value that other places share
            case ast.MatchAs(name=name):
                return name is None  # a capture would bind a variable without an ast.Name
            case ast.stmt() | ast.expr() | ast.pattern():
                return isinstance(node, PLAIN_SYNTAX)
        return True  # an operator or another part of a construct, which is judged as a whole

    # ---- rule 2

    def _flows(self, function: _Function) -> Iterator[_Flow]:
        """Yield every move of a value into a place."""
        sequences = dict(function.loops())

        def move(source: ast.AST, place: _Place) -> _Flow:
            return _Flow(source, self._kind(function, source), place)

        for node in function.nodes:
            match node, function.parents.get(node):
                case ast.Name(id=name, ctx=ast.Store()), ast.Assign(targets=[_], value=value):
                    yield move(value, _Place(function, name))
                case ast.Name(id=name, ctx=ast.Store()), ast.AnnAssign(value=ast.expr() as value):
                    yield move(value, _Place(function, name))
                case ast.Name(id=name, ctx=ast.Store()) as variable, _:
                    # Unpacking, += and a = b = c count as OTHER, because rule 3 allows them no operand of another kind.
                    is_record = variable in sequences and self._kind(function, sequences[variable]) is Kind.RECORDS
                    yield _Flow(variable, Kind.RECORD if is_record else Kind.OTHER, _Place(function, name))
                case ast.Return(value=result), _:
                    # Falling off the end needs no flow: None compares alike with every number, and has no fields.
                    yield move(result or node, _Place(function, RESULT))
                case ast.IfExp(body=body, orelse=orelse), _:
                    yield move(body, _Place(node, RESULT))
                    yield move(orelse, _Place(node, RESULT))
                case ast.Call(), _:
                    for place, argument in self._arguments(function, node):
                        yield move(argument, place) if argument else _Flow(node, Kind.OTHER, place)

    def _arguments(self, function: _Function, call: ast.Call) -> list[tuple[_Place, ast.expr | None]]:
        """Pair each parameter or field of the callee with its argument, or with None if it gets its default."""
        callee = function.global_value(call.func)
        owner: object = callee
        names: Sequence[str] = _fields(callee)
        if isinstance(callee, FunctionType):
            owner, names = self._functions[callee], self._functions[callee].parameters
        given: dict[str | None, ast.expr] = dict(zip(names, call.args, strict=False))
        given |= {keyword.arg: keyword.value for keyword in call.keywords}
        return [(_Place(owner, name), given.get(name)) for name in names]

    def _is_constant(self, function: _Function, node: ast.AST) -> bool:
        """Test for an allowed constant. The renumbering fixes it, so it is a NUMBER as well as an equal value."""
        match node:
            case ast.Constant(value=int() as value) if not isinstance(value, bool):
                return value in self._constants
            case ast.Attribute(value=owner, attr=member):
                enum = function.global_value(owner)
                if isinstance(enum, type) and issubclass(enum, IntEnum) and member in enum.__members__:
                    return enum[member] in self._constants
        return False

    # ---- rule 3

    def _is_harmless_use(self, function: _Function, node: ast.AST) -> bool:
        """Test whether the construct around a number, a record or a sequence has the kind that ``_kind`` gives it."""
        match self._kind(function, node), function.parents[node]:
            case Kind.NUMBER, ast.Compare(left=left, ops=operators, comparators=others):
                # A strictly increasing function keeps the order and the equality of any two numbers.
                return all(isinstance(operator, ORDER_COMPARISONS) for operator in operators) and all(
                    self._kind(function, operand) is Kind.NUMBER or self._is_constant(function, operand)
                    for operand in (left, *others)
                )
            case Kind.RECORD, ast.Attribute(attr=name):
                # A field is a NUMBER or equal. A method or a property could compute anything from the whole record.
                return all(name in _fields(record) or not hasattr(record, name) for record in self._record_types)
            case Kind.RECORDS, ast.Subscript(value=indexed):
                return indexed is node  # an element or a slice, at equal positions
            case Kind.RECORDS, ast.Call(func=callee) if function.global_value(callee) is len:
                return True  # the lengths are equal
            case Kind.RECORDS, _:
                # The loops take equally many turns, and rule 2 checks their variable.
                return any(sequence is node for _, sequence in function.loops())
        return False
