"""Translate a C function, with the helpers that it calls, to a program.

A program is a flat list of instructions. Control flow becomes labels and jumps, and each call of a helper is inlined,
so the machine needs no call stack and recursion is refused. Static constants are initialized by a *prologue* that runs
first. *Promises* are attributes such as nonnull and pure; compilers optimize by them, so they are checked.
"""

import re
from collections import ChainMap
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial

from pycparser import c_ast

from hammer2_proofs.c_prover import prelude, sequencing
from hammer2_proofs.c_prover.declarations import Node, Unit, descendants
from hammer2_proofs.c_prover.expressions import VOID, pointer_to, target_of
from hammer2_proofs.c_prover.library import Library, offering_to_assume
from hammer2_proofs.c_prover.program import (
    INT,
    Array,
    Code,
    Constant,
    Copy,
    Expression,
    Index,
    Integer,
    Jump,
    Label,
    Load,
    Part,
    Place,
    Pointer,
    Program,
    Stop,
    Store,
    Struct,
    Type,
    Undefined,
    Unsupported,
    Variable,
    outside,
    promoted,
)
from hammer2_proofs.c_prover.typing_rules import ONE, ZERO, converted, operation


@dataclass
class Frame:
    """The jump targets of a function that is being translated."""

    name: str
    result: Expression | None
    end: Label = field(default_factory=Label)
    labels: dict[str, Label] = field(default_factory=dict)
    breaks: list[Label] = field(default_factory=list)
    continues: list[Label] = field(default_factory=list)
    cases: dict[Node, Label] = field(default_factory=dict)


def _require_no_local_types(function: Node) -> None:
    """Refuse them even in an operand that is not translated, because they could hide a name of the file."""
    for node in descendants(function):
        if isinstance(node, c_ast.Union) and node.decls is not None:
            raise outside(node.coord, "a union")
        if isinstance(node, c_ast.Struct | c_ast.Enum) and any(True for _ in node):
            raise outside(node.coord, "a type that is not defined at file scope")


def _names_used(node: Node) -> Iterator[str]:
    """Yield the variables that an initializer mentions. Members are no variables."""
    match node:
        case c_ast.ID():
            yield node.name
        case c_ast.StructRef():
            yield from _names_used(node.name)
        case c_ast.NamedInitializer():
            yield from _names_used(node.expr)
        case _:
            for child in node:
                yield from _names_used(child)


class Translator(Library):
    """Translates one function. Every construct in it and its helpers must be supported, reachable or not."""

    def __init__(self, unit: Unit) -> None:
        super().__init__(unit)
        self._frames: list[Frame] = []
        self._tables: dict[Node, Expression] = {}
        self._prologue: Code = []

    def program(self, name: str) -> Program:
        """Translate the named function. Raise Unsupported."""
        function = self.unit.declaration("function", name)
        if function is None:
            remedy = "see --decision and --function"
            for decision in ("check", "resolve"):
                if self.unit.declares(f"hammer2_cluster_{decision}", "function"):
                    remedy = f"to prove hammer2_cluster_{decision}, use --decision {decision}"
            raise Unsupported(str(self.unit.source), f"no definition of {name}; {remedy}")
        parameters = [(Variable(name, self.scopes[0]), type) for name, type in self._parameters(function)]
        returns = self.types.of(function.decl.type.type)
        result = Variable(f"the result of {name}", self.scopes[0])
        arguments = [Load(type, pointer_to(variable, type)) for variable, type in parameters]
        value = self._inline(function, arguments)
        if returns is not None:
            self.assign(pointer_to(result, returns), value, function.coord)
        for place, depends in self.orders:
            if depends():
                raise outside(place, "an expression that depends on the order of evaluation")
        return Program(function.coord, self._prologue + self.code, parameters, result, returns, dict(self.variables))

    def initial_value(self, node: Node) -> int:
        """Evaluate an expression over the constants and const variables of the file. Raise Unsupported."""
        return self.constant(node, self._prologue)

    # ------------------------------------------------------------ calls

    def _parameters(self, function: Node) -> list[tuple[str, Type]]:
        found: list[tuple[str, Type]] = []
        for parameter in function.decl.type.args or ():
            if isinstance(parameter, c_ast.EllipsisParam | c_ast.ID):
                raise outside(parameter.coord, f"the variadic or old-style function {function.decl.name}")
            type = self.types.of(parameter, length=1)
            if type is not None:
                found.append((parameter.name, Pointer(type.element) if isinstance(type, Array) else type))
        return found

    def _inline(self, function: Node, arguments: Sequence[Expression]) -> Expression:
        """Emit a function's body in a scope that hides the caller's names, and return its result."""
        name = function.decl.name
        place = function.coord
        start = len(self.code)
        _require_no_local_types(function)
        returns = self.types.of(function.decl.type.type)
        promises = self.unit.promises(name)
        frame = Frame(name, None if returns is None else self.temporary(returns, f"the result of {name}"))
        frame.labels = {node.name: Label() for node in descendants(function.body) if isinstance(node, c_ast.Label)}
        if frame.result:
            self.emit(place, Copy(frame.result, None))
        outer = self.names
        self.names = ChainMap()
        self._frames.append(frame)
        with self.scope(place):
            declarations = function.decl.type.args.params if arguments else []
            for node, (_, type), value in zip(declarations, self._parameters(function), arguments, strict=True):
                const = not isinstance(node.type, c_ast.ArrayDecl) and self.types.is_const(node)
                with self._declaring(node, Variable(node.name, self.scopes[-1]), type, const=const) as address:
                    self.assign(address, value, place)
            self._require_non_null(function, promises)
            self._require_array_sizes(function)
            body = len(self.code)
            self._statement(function.body)
            self.emit(place, frame.end)
            self._require_promises(function, promises, body)
        self._frames.pop()
        self.names = outer
        self.bodies.append(range(start, len(self.code)))
        return Load(returns, frame.result) if frame.result else VOID

    def _require_non_null(self, function: Node, promises: set[str]) -> None:
        for promise in sorted(promise for promise in promises if promise.startswith("nonnull")):
            numbers = list(map(int, re.findall(r"\d+", promise)))
            for number, (name, type) in enumerate(self._parameters(function), 1):
                if isinstance(type, Pointer) and (number in numbers or not numbers):
                    self.require(Load(type, self.names[name]), f"a null pointer for the nonnull {name}", function.coord)

    def _require_array_sizes(self, function: Node) -> None:
        """A parameter ``a[static N]``, in any declaration, promises a pointer to at least N elements."""
        for declaration in (function.decl, *self.unit.prototypes_with_sizes(function.decl.name)):
            for node, (name, type) in zip(declaration.type.args or (), self._parameters(function), strict=False):
                array = getattr(node, "type", None)
                if not isinstance(array, c_ast.ArrayDecl) or "static" not in array.dim_quals:
                    continue
                length = self.constant(array.dim)
                first = Load(type, self.names[name])
                self.require(first, f"a null pointer for {name}[static {length}]", node.coord)
                last = operation("+", first, Constant(INT, length - 1), node.coord) if length > 1 else first
                self.saved(Part(type, last, ""), node.coord)  # this checks the address, and reads nothing

    def _require_promises(self, function: Node, promises: set[str], body: int) -> None:
        """Check the attributes of a function at its end. The compiler relies on them without a check."""
        name = function.decl.name
        place = function.coord
        if "noreturn" in promises:
            self.emit(place, Undefined(f"a return from the noreturn function {name}"))
        for promise in sorted(promises & {"pure", "const"}):
            reads, writes = self.effects_since(body)
            stops = any(isinstance(instruction, Stop) for _, instruction in self.code[body:])
            if stops or sequencing.INDIRECT in (writes | reads if promise == "const" else writes):
                raise outside(place, f"the attribute {promise} on {name}, which may not keep to it,")

    def call(self, node: Node) -> Expression:
        """Inline the port's function, or translate one of the kernel's."""
        place = node.coord
        arguments = list(node.args or ())
        if not isinstance(node.name, c_ast.ID) or node.name.name in self.names:
            raise outside(place, "a call through a pointer")
        name = node.name.name
        if self.unit.is_replaced(name) or not self.unit.declares(name, "function"):
            return self.assumed_call(name, arguments, place)
        values = self.unsequenced(place, [partial(self.value, argument) for argument in arguments])
        with offering_to_assume(name):
            return self._call_helper(name, values, place)

    def _call_helper(self, name: str, arguments: Sequence[Expression], place: Place) -> Expression:
        function = self.unit.declaration("function", name)
        if any(frame.name == name for frame in self._frames):
            raise outside(place, f"the recursive call of {name}")
        if len(arguments) != len(self._parameters(function)):
            raise Unsupported(place, f"{name} is called with the wrong number of arguments")
        if "static" not in function.decl.storage and (
            function.decl.funcspec or prelude.KNOWN_TO_COMPILERS.fullmatch(name)
        ):
            raise Unsupported(function.coord, f"the compiler may call another {name} than this one; make it static")
        if arguments and self._frames and not self.unit.has_prototype(name, self._frames[-1].name):
            self._assume_prototype(function, arguments, place)
        return self._inline(function, arguments)

    def _assume_prototype(self, function: Node, arguments: Sequence[Expression], place: Place) -> None:
        """Accept a call that a missing header may declare, if it passes the same values without that declaration."""
        name = function.decl.name
        passed = [promoted(value.type) if isinstance(value.type, Integer) else value.type for value in arguments]
        if not self.unit.text.missing or passed != [type for _, type in self._parameters(function)]:
            remedy = "declare it first, or give its header with --include-dir"
            raise Unsupported(place, f"{name} is called without a prototype; {remedy}")
        self.unit.assumptions.prototypes.add(name)

    # ------------------------------------------------------------ declarations

    def table(self, declaration: Node, place: Place) -> Expression:
        """Initialize a constant of the file before the function starts."""
        names = self.names
        self.names = ChainMap()
        address = self._static(declaration, place)
        self.names = names
        return address

    def _static(self, declaration: Node, place: Place) -> Expression:
        if not self.types.is_const(declaration) or declaration.init is None:
            raise outside(place, f"the global or static variable {declaration.name}")
        if declaration not in self._tables:
            with self.aside() as code:
                self._tables[declaration] = self._declare(declaration, self.scopes[0])
            self._prologue += code
        return self._tables[declaration]

    @contextmanager
    def _declaring(self, node: Node, variable: Variable, type: Type, *, const: bool) -> Iterator[Expression]:
        """Bring a variable into scope. The block writes its initial value."""
        if node.name is None or self.unit.is_type(node.name):
            raise outside(node.coord, "a variable without a name, or with that of a type,")
        variable.const = const
        start = len(self.code)
        self.names[node.name] = pointer_to(variable, type)
        yield self.names[node.name]
        for position, (place, instruction) in enumerate(self.code[start:], start):
            if isinstance(instruction, Store | Copy) and variable in sequencing.effects([instruction], None).writes:
                self.code[position] = place, instruction._replace(initial=True)

    def _declare(self, node: Node, scope: object) -> Expression:
        length = len(node.init.exprs) if isinstance(node.init, c_ast.InitList) else None
        if length and getattr(node.type, "dim", True) is None:
            if any(isinstance(initializer, c_ast.NamedInitializer) for initializer in node.init.exprs):
                raise outside(node.coord, "a designator in an array without a size")
        if length and node.name in _names_used(node.init):
            raise outside(node.coord, f"an initializer of {node.name} that uses it")
        type = self.types.of(node, self.constant, length)
        with self._declaring(node, Variable(node.name, scope), type, const=self.types.is_const(node)) as address:
            self.emit(node.coord, Copy(address, None))
            if node.init:
                self.initialize(address, node.init, node.coord)
        return address

    def initialize(self, address: Expression, node: Node, place: Place) -> None:
        """Apply an initializer. None stands for zeros."""
        type = target_of(address, place)
        steps: dict[str | int, tuple[str | Index, Type]] = {}
        if node is not None and not isinstance(node, c_ast.InitList):
            self.assign(address, self.value(node), place)
            return
        if isinstance(type, Array):
            steps = {i: (Index(i, type.length), type.element) for i in range(type.length)}
        elif isinstance(type, Struct):
            steps = {name: (name, self.types.member(type, name, place)) for name in self.unit.members(type.tag)}
        elif node is None:
            self.assign(address, ZERO, place)
            return
        given = self._initializers_by_key(node, list(steps), place) if node else {}
        effects = []
        for key, (step, part) in steps.items():
            start = len(self.code)
            self.initialize(Part(Pointer(part), address, step), given.get(key), place)
            effects.append(sequencing.effects([instruction for _, instruction in self.code[start:]], None))
            effects[-1].writes.difference_update(sequencing.effects([Copy(address, None)], None).writes)
        self.orders.append(
            (place, partial(sequencing.conflict, [effect for effect in effects if effect.reads or effect.writes]))
        )

    def _initializers_by_key(self, node: Node, keys: list[str | int], place: Place) -> dict[str | int, Node]:
        """Match an initializer list to members or indexes. A designator moves the position, and ``{0}`` gives None."""
        given = {}
        position = 0
        for initializer in node.exprs:
            value = initializer
            if isinstance(initializer, c_ast.NamedInitializer):
                first = initializer.name[0]
                key = self.constant(first.expr) if isinstance(first, c_ast.ArrayDesignator) else first.name
                position = keys.index(key) if key in keys and len(initializer.name) == 1 else len(keys)
                value = initializer.expr
            if position >= len(keys):
                raise outside(place, "this initializer")
            is_zero = isinstance(value, c_ast.Constant) and value.value == "0" and len(node.exprs) == 1
            given[keys[position]] = None if is_zero else value
            position += 1
        return given

    # ------------------------------------------------------------ statements

    def block(self, node: Node) -> None:
        """Translate a statement expression whose value is not used, as that of glibc's assert."""
        jumps = c_ast.Return | c_ast.Goto | c_ast.Label | c_ast.Break | c_ast.Continue | c_ast.Case | c_ast.Default
        if not self._frames or any(isinstance(child, jumps) for child in descendants(node)):
            raise outside(node.coord, "a jump or label in a statement expression")
        self._statement(node)

    def _statement(self, node: Node) -> None:
        frame = self._frames[-1]
        place = node.coord
        match node:
            case c_ast.Decl(storage=["extern"]) if isinstance(type := self.types.of(node, length=1), Integer):
                self.names[node.name] = self.global_variable(node.name, type)
            case c_ast.Decl() if {"static", "extern"} & {*node.storage}:
                self.names[node.name] = self._static(node, place)
            case c_ast.Decl():
                self._declare(node, self.scopes[-1])
            case c_ast.DeclList():
                for child in node.decls:
                    self._statement(child)
            case c_ast.Label():
                self.emit(place, frame.labels[node.name])
                self._statement(node.stmt)
            case c_ast.Case() | c_ast.Default() if node in frame.cases:
                self.emit(place, frame.cases[node])
                for child in node.stmts or ():
                    self._statement(child)
            case c_ast.Goto() if node.name in frame.labels:
                self.emit(place, Jump(ONE, frame.labels[node.name]))
            case c_ast.Break() if frame.breaks:
                self.emit(place, Jump(ONE, frame.breaks[-1]))
            case c_ast.Continue() if frame.continues:
                self.emit(place, Jump(ONE, frame.continues[-1]))
            case c_ast.Case() | c_ast.Default() | c_ast.Goto() | c_ast.Break() | c_ast.Continue():
                raise Unsupported(place, f"a {node.__class__.__name__.lower()} without its target")
            case c_ast.Typedef():
                raise outside(place, "a type that is not defined at file scope")
            case c_ast.EmptyStatement() | c_ast.StaticAssert():
                pass
            case _:
                with self.scope(place):
                    self._scoped(node, frame, place)

    def _scoped(self, node: Node, frame: Frame, place: Place) -> None:
        match node:
            case c_ast.Compound():
                for statement in node.block_items or ():
                    self._statement(statement)
            case c_ast.If():
                otherwise, end = Label(), Label()
                self.branch(node.cond, otherwise, when=False)
                self._statement(node.iftrue)
                self.emit(place, Jump(ONE, end))
                self.emit(place, otherwise)
                if node.iffalse:
                    self._statement(node.iffalse)
                self.emit(place, end)
            case c_ast.For() | c_ast.While() | c_ast.DoWhile():
                self._loop(node, frame, place)
            case c_ast.Switch():
                self._switch(node, frame, place)
            case c_ast.Return():
                if node.expr and frame.result:
                    self.assign(frame.result, self.value(node.expr), place)
                elif node.expr:
                    self.discard(node.expr)
                self.emit(place, Jump(ONE, frame.end))
            case _:
                self.discard(node)

    def _loop(self, node: Node, frame: Frame, place: Place) -> None:
        """Put the test after the body, so that each round starts with the one backward jump."""
        body, step, test, end = Label(), Label(), Label(), Label()
        if isinstance(start := getattr(node, "init", None), c_ast.DeclList):
            self._statement(start)
        elif start:
            self.discard(start)
        if not isinstance(node, c_ast.DoWhile):
            self.emit(place, Jump(ONE, test))
        self.emit(place, body)
        frame.breaks.append(end)
        frame.continues.append(step)
        self._statement(node.stmt)
        frame.breaks.pop()
        frame.continues.pop()
        self.emit(place, step)
        if getattr(node, "next", None):
            with self.scope(place):
                self.discard(node.next)
        self.emit(place, test)
        if node.cond:
            with self.scope(place):
                self.branch(node.cond, end, when=False)
        self.emit(place, Jump(ONE, body))
        self.emit(place, end)

    def _switch(self, node: Node, frame: Frame, place: Place) -> None:
        subject = self.saved(self.value(node.cond), place)
        if not isinstance(subject.type, Integer):
            raise outside(place, "a switch on anything but an integer")
        otherwise = end = Label()
        for label in descendants(node.stmt, skip=c_ast.Switch):
            if isinstance(label, c_ast.Default):
                otherwise = frame.cases[label] = Label()
            elif isinstance(label, c_ast.Case):
                frame.cases[label] = Label()
                value = converted(
                    Constant(Integer(128, signed=True), self.constant(label.expr)), promoted(subject.type), place
                )
                self.emit(place, Jump(operation("==", subject, value, place), frame.cases[label]))
        self.emit(place, Jump(ONE, otherwise))
        frame.breaks.append(end)
        self._statement(node.stmt)
        frame.breaks.pop()
        self.emit(place, end)
