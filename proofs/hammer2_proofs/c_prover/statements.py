"""Translate a C function, with the helpers that it calls, to a program."""

from collections import ChainMap
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial

from pycparser import c_ast

from hammer2_proofs.c_prover import prelude, sequencing
from hammer2_proofs.c_prover.declarations import Node, Unit
from hammer2_proofs.c_prover.expressions import VOID, Expressions, pointer_to, target_of
from hammer2_proofs.c_prover.program import (
    INT,
    UINT,
    ULONG,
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
    Struct,
    Type,
    Unsupported,
    Variable,
    outside,
    promoted,
)
from hammer2_proofs.c_prover.typing_rules import ONE, ZERO, converted, operation, size_of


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


def _descendants(node: Node, *, skip: type | tuple[()] = ()) -> Iterator[Node]:
    if not isinstance(node, skip):
        yield node
        for child in node:
            yield from _descendants(child, skip=skip)


class Translator(Expressions):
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
            raise Unsupported(str(self.unit.source), f"no definition of {name}; see --decision and --function")
        parameters = [(Variable(it, self.scopes[0]), type) for it, type in self._parameters(function)]
        returns, result = self.types.of(function.decl.type.type), Variable(f"the result of {name}", self.scopes[0])
        arguments = [Load(type, pointer_to(variable, type)) for variable, type in parameters]
        value = self._inline(function, arguments)
        if returns is not None:
            self.assign(pointer_to(result, returns), value, function.coord)
        for place, depends in self.orders:
            if depends():
                raise outside(place, "an expression that depends on the order of evaluation")
        return Program(function.coord, self._prologue + self.code, parameters, result, returns)

    # ------------------------------------------------------------ calls

    def _parameters(self, function: Node) -> list[tuple[str, Type]]:
        found: list[tuple[str, Type]] = []
        for it in function.decl.type.args or ():
            if isinstance(it, c_ast.EllipsisParam | c_ast.ID):
                raise outside(it.coord, f"the variadic or old-style function {function.decl.name}")
            type = self.types.of(it, length=1)
            if type is not None:
                found.append((it.name, Pointer(type.element) if isinstance(type, Array) else type))
        return found

    def _inline(self, function: Node, arguments: Sequence[Expression]) -> Expression:
        name, place, start = function.decl.name, function.coord, len(self.code)
        returns = self.types.of(function.decl.type.type)
        frame = Frame(name, None if returns is None else self.temporary(returns, f"the result of {name}"))
        frame.labels = {it.name: Label() for it in _descendants(function.body) if isinstance(it, c_ast.Label)}
        if frame.result:
            self.emit(place, Copy(frame.result, None))
        outer, self.names = self.names, ChainMap()
        self._frames.append(frame)
        with self.scope(place):
            for (parameter, type), value in zip(self._parameters(function), arguments, strict=True):
                self.names[parameter] = self.temporary(type, parameter)
                self.assign(self.names[parameter], value, place)
            self._statement(function.body)
            self.emit(place, frame.end)
        self._frames.pop()
        self.names = outer
        self.bodies.append(range(start, len(self.code)))
        return Load(returns, frame.result) if frame.result else VOID

    def call(self, node: Node) -> Expression:
        """Inline a helper, or translate one of the kernel's functions."""
        place, arguments = node.coord, list(node.args or ())
        if not isinstance(node.name, c_ast.ID) or node.name.name in self.names:
            raise outside(place, "a call through a pointer")
        name = node.name.name
        function = self._definition(name)
        if function is None:
            self._builtin(name, arguments, place)
            self.unit.assumptions.functions.add(name)
            return VOID
        if any(it.name == name for it in self._frames):
            raise outside(place, f"the recursive call of {name}")
        if len(arguments) != len(self._parameters(function)):
            raise Unsupported(place, f"{name} is called with the wrong number of arguments")
        return self._inline(function, self.unsequenced(place, [partial(self.value, it) for it in arguments]))

    def _definition(self, name: str) -> Node:
        """Return the port's definition. The prelude stands in for an atomic in assembler or over void pointers."""
        if name in prelude.PANICS + prelude.MESSAGES:
            return None
        if name in prelude.ATOMICS:
            try:
                Translator(self.unit).program(name)
            except Unsupported:
                return None
        return self.unit.declaration("function", name)

    def _builtin(self, name: str, arguments: list[Node], place: Place) -> None:
        if name in prelude.PANICS + prelude.EXITS:
            self.emit(place, Stop())
        elif name in prelude.ASSERTIONS and arguments:
            holds = Label()
            self.branch(arguments[0], holds, when=True)
            self.emit(place, Stop())
            self.emit(place, holds)
        elif name in prelude.MESSAGES:
            evaluated = [it for it in arguments if getattr(it, "type", "") != "string"]
            evaluated = [it for it in evaluated if not (isinstance(it, c_ast.ID) and it.name in prelude.TEXTS)]
            for value in self.unsequenced(place, [partial(self.value, it) for it in evaluated]):
                self.saved(value, place)
        elif name in prelude.ATOMICS and len(arguments) == 2:
            address, value = self.unsequenced(place, [partial(self.value, it) for it in arguments])
            type, target = ULONG if name.endswith(("long", "64")) else UINT, target_of(address, place)
            if not isinstance(target, Integer) or target.width != type.width:
                raise outside(place, f"{name} on an object of another width")
            value = converted(value, type, place)
            value = operation("^", value, Constant(INT, -1), place) if "clear" in name else value
            self.update(address, prelude.ATOMICS[name], value, place)
        elif (name, len(arguments)) in (("bzero", 2), ("memset", 3)):
            self._clear(name, arguments, place)
        else:
            raise Unsupported(place, f"{name} is not defined; give its header with --header, or use --define")

    def _clear(self, name: str, arguments: list[Node], place: Place) -> None:
        """Translate a call that zeroes one whole object."""
        first, *fill, size = arguments
        address = self.value(first)
        if isinstance(address, Part) and isinstance(address.step, Index):
            address = address.address
        type = target_of(address, place)
        is_sizeof = isinstance(size, c_ast.UnaryOp) and size.op == "sizeof"
        whole = self.type_of(size.expr) == type if is_sizeof else self.constant(size) == size_of(type, place)
        if not whole or any(map(self.constant, fill)):
            raise outside(place, f"{name}, unless it zeroes one whole object,")
        self._initialize(self.saved(address, place), None, place)

    # ------------------------------------------------------------ declarations

    def table(self, declaration: Node, place: Place) -> Expression:
        """Initialize a constant with static storage before the function starts."""
        element = declaration.type
        while isinstance(element, c_ast.ArrayDecl):
            element = element.type
        if not isinstance(element, c_ast.TypeDecl) or "const" not in element.quals or declaration.init is None:
            raise outside(place, f"the global or static variable {declaration.name}")
        if declaration not in self._tables:
            names, self.names = self.names, ChainMap()
            with self.aside() as code:
                self._tables[declaration] = self._declare(declaration, self.scopes[0])
            self._prologue += code
            self.names = names
        return self._tables[declaration]

    def _declare(self, node: Node, scope: object) -> Expression:
        length = len(node.init.exprs) if isinstance(node.init, c_ast.InitList) else None
        if length and getattr(node.type, "dim", True) is None:
            if any(isinstance(it, c_ast.NamedInitializer) for it in node.init.exprs):
                raise outside(node.coord, "a designator in an array without a size")
        address = self.names[node.name] = pointer_to(
            Variable(node.name, scope), self.types.of(node, self.constant, length)
        )
        self.emit(node.coord, Copy(address, None))
        if node.init:
            self._initialize(address, node.init, node.coord)
        return address

    def _initialize(self, address: Expression, node: Node, place: Place) -> None:
        """Apply an initializer. None stands for zeros."""
        type = target_of(address, place)
        steps: dict[str | int, tuple[str | Index, Type]] = {}
        if node is not None and not isinstance(node, c_ast.InitList):
            self.assign(address, self.value(node), place)
            return
        if isinstance(type, Array):
            steps = {i: (Index(i, type.length), type.element) for i in range(type.length)}
        elif isinstance(type, Struct):
            steps = {it: (it, self.types.member(type, it, place)) for it in self.unit.members(type.tag)}
        elif node is None:
            self.assign(address, ZERO, place)
            return
        given, keys, position = {}, list(steps), 0
        for it in node.exprs if node else ():
            if isinstance(it, c_ast.NamedInitializer):
                first = it.name[0]
                key = self.constant(first.expr) if isinstance(first, c_ast.ArrayDesignator) else first.name
                position = keys.index(key) if key in keys and len(it.name) == 1 else len(keys)
            if position >= len(keys):
                raise outside(place, "this initializer")
            value = it.expr if isinstance(it, c_ast.NamedInitializer) else it
            is_zero = isinstance(value, c_ast.Constant) and value.value == "0" and len(node.exprs) == 1
            given[keys[position]] = None if is_zero else value
            position += 1
        effects = []
        for key, (step, part) in steps.items():
            start = len(self.code)
            self._initialize(Part(Pointer(part), address, step), given.get(key), place)
            effects.append(sequencing.effects([it for _, it in self.code[start:]], None))
            effects[-1].writes.difference_update(sequencing.effects([Copy(address, None)], None).writes)
        self.orders.append((place, partial(sequencing.conflict, [it for it in effects if it.reads or it.writes])))

    # ------------------------------------------------------------ statements

    def _statement(self, node: Node) -> None:
        frame, place = self._frames[-1], node.coord
        match node:
            case c_ast.Decl() if {"static", "extern"} & {*node.storage}:
                self.names[node.name] = self.table(node, place)
            case c_ast.Decl():
                self._declare(node, self.scopes[-1])
            case c_ast.DeclList():
                for it in node.decls:
                    self._statement(it)
            case c_ast.Label():
                self.emit(place, frame.labels[node.name])
                self._statement(node.stmt)
            case c_ast.Case() | c_ast.Default() if node in frame.cases:
                self.emit(place, frame.cases[node])
                for it in node.stmts or ():
                    self._statement(it)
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
                for it in node.block_items or ():
                    self._statement(it)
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
        if getattr(node, "init", None):
            self._statement(node.init)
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
            self._statement(node.next)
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
        for it in _descendants(node.stmt, skip=c_ast.Switch):
            if isinstance(it, c_ast.Default):
                otherwise = frame.cases[it] = Label()
            elif isinstance(it, c_ast.Case):
                frame.cases[it] = Label()
                value = converted(
                    Constant(Integer(128, signed=True), self.constant(it.expr)), promoted(subject.type), place
                )
                self.emit(place, Jump(operation("==", subject, value, place), frame.cases[it]))
        self.emit(place, Jump(ONE, otherwise))
        frame.breaks.append(end)
        self._statement(node.stmt)
        frame.breaks.pop()
        self.emit(place, end)
