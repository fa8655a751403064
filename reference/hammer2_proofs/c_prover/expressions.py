"""Translate C expressions. Side effects and short circuits become instructions, and a pure expression remains.

A returned expression reads memory only when a later instruction uses it. A value that must survive a write is therefore
copied to a temporary with ``saved``.

C leaves the order of most operands open, whereas the translation picks one. So it records the reads and writes of each
operand, and the function is refused if they conflict. Otherwise a proof could hold for an order that the compiler does
not use.
"""

from abc import ABC, abstractmethod
from collections import ChainMap
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Final

from pycparser import c_ast

from hammer2_proofs.c_prover import sequencing
from hammer2_proofs.c_prover.declarations import Node, Unit, descendants
from hammer2_proofs.c_prover.machine import Machine
from hammer2_proofs.c_prover.prelude import DEBUG, MACROS, SUFFIXES, TEXTS
from hammer2_proofs.c_prover.program import (
    INT,
    TEXT,
    ULONG,
    Address,
    Array,
    Code,
    Constant,
    Copy,
    Expression,
    Index,
    Instruction,
    Integer,
    Jump,
    Label,
    Load,
    Part,
    Place,
    Pointer,
    Store,
    Struct,
    Type,
    Undefined,
    Unsupported,
    Variable,
    common,
    outside,
)
from hammer2_proofs.c_prover.typing_rules import ONE, ZERO, Types, converted, is_null, literal, operation, size_of

VOID: Final = Constant(None, 0)
MAX_INSTRUCTIONS: Final = 50_000
CONSTRUCTS: Final = {"Compound": "the value of a statement expression", "CompoundLiteral": "a compound literal"}


def pointer_to(variable: Variable, type: Type) -> Constant:
    """Return the address of a variable."""
    return Constant(Pointer(type), Address(variable))


def target_of(address: Expression, place: Place) -> Type:
    """Return the type that an address points to."""
    if not isinstance(address.type, Pointer) or address.type.target is None:
        raise outside(place, "a dereference of anything but a pointer to an object")
    return address.type.target


class Expressions(ABC):
    """The part of the translator that handles expressions. An lvalue is translated to its address."""

    def __init__(self, unit: Unit) -> None:
        self.unit = unit
        self.types = Types(unit, self._file_constant)
        self.code: Code = []
        self.names: ChainMap[str, Expression] = ChainMap()
        self.scopes: list[object] = [object()]
        self.variables: dict[str, tuple[Variable, Integer]] = {}
        """The global variables that the function reads. Like the caller's objects, they have no scope."""
        self.bodies: list[range] = []
        """The instructions of each inlined call."""
        self.orders: list[tuple[Place, Callable[[], bool]]] = []
        """Tests for a dependence on the order of evaluation. They wait until all pointers to variables are known."""

    @abstractmethod
    def call(self, node: Node) -> Expression:
        """Translate a call."""

    @abstractmethod
    def table(self, declaration: Node, place: Place) -> Expression:
        """Return the address of a constant with static storage."""

    @abstractmethod
    def block(self, node: Node) -> None:
        """Translate a statement expression whose value is not used."""

    # ------------------------------------------------------------ instructions

    def emit(self, place: Place, instruction: Instruction) -> None:
        """Append an instruction."""
        if len(self.code) >= MAX_INSTRUCTIONS:
            raise Unsupported(place, f"the function has more than {MAX_INSTRUCTIONS:,} instructions with its helpers")
        if isinstance(instruction, Label):
            instruction.scopes = frozenset(self.scopes)
        self.code.append((place, instruction))

    @contextmanager
    def scope(self, place: Place) -> Iterator[None]:
        """Open a scope for names and variables."""
        self.scopes.append(object())
        self.names = self.names.new_child()
        yield
        self.names = self.names.parents
        self.scopes.pop()
        self.emit(place, Label())

    def temporary(self, type: Type, name: str = "a temporary") -> Constant:
        """Return the address of a new variable in the current scope."""
        return pointer_to(Variable(name, self.scopes[-1]), type)

    def assign(self, address: Expression, value: Expression, place: Place) -> None:
        """Store a scalar or a structure."""
        type = target_of(address, place)
        if isinstance(type, Struct) and isinstance(value, Load) and value.type == type:
            self.emit(place, Copy(address, value.address))
        else:
            self.emit(place, Store(address, converted(value, type, place)))

    def saved(self, value: Expression, place: Place) -> Expression:
        """Evaluate an expression now, and return its value."""
        if isinstance(value, Constant):
            return value
        address = self.temporary(value.type)
        self.assign(address, value, place)
        return Load(value.type, address)

    def require(self, condition: Expression, behaviour: str, place: Place) -> None:
        """Report undefined behaviour if a condition is 0 or null."""
        holds = Label()
        self.emit(place, Jump(condition, holds))
        self.emit(place, Undefined(behaviour))
        self.emit(place, holds)

    def effects_since(self, start: int, value: Expression | None = None) -> sequencing.Effects:
        """Return the effects of the latest instructions, without writes to variables whose scope has ended."""
        reads, writes = sequencing.effects([instruction for _, instruction in self.code[start:]], value)
        return sequencing.Effects(reads, {region for region in writes if region is None or region.scope in self.scopes})

    @contextmanager
    def aside(self) -> Iterator[Code]:
        """Collect instructions that are not part of the function."""
        before = self.code, self.bodies
        self.code = []
        self.bodies = []
        yield self.code
        self.code, self.bodies = before

    def constant(self, node: Node, prologue: Code | None = None) -> int:
        """Evaluate an integer constant expression. It may use the const variables that a prologue initializes."""
        if any(map(self._may_have_effects, descendants(node))):
            raise outside(node.coord, "a size, label or fill that is not an integer constant")
        with self.aside() as code:
            value = self.value(node)
            result = Variable("a constant", self.scopes[0])
            self.assign(pointer_to(result, value.type), value, node.coord)
        execution = Machine((prologue or []) + code, frozenset(), 0, {}).run({})
        [found] = execution.memory.get(result, {}).get((), [None])
        if execution.hazards or not isinstance(found, int):
            raise outside(node.coord, "a size, label or fill that is not an integer constant")
        return found

    def _may_have_effects(self, node: Node) -> bool:
        if isinstance(node, c_ast.FuncCall):
            name = node.name.name if isinstance(node.name, c_ast.ID) else ""
            return name not in (*MACROS, *SUFFIXES) or self.unit.declares(name, "function")
        is_step = isinstance(node, c_ast.UnaryOp) and node.op.endswith(("++", "--"))
        return is_step or isinstance(node, c_ast.Assignment | c_ast.Compound)

    def _file_constant(self, node: Node) -> int:
        names = self.names
        self.names = ChainMap()
        value = self.constant(node)
        self.names = names
        return value

    def unsequenced(self, place: Place, operands: Sequence[Callable[[], Expression]]) -> list[Expression]:
        """Translate operands that C may evaluate in any order. The locals of their helpers cannot interfere."""
        found = []
        effects = []
        for operand in operands:
            start = len(self.code)
            found.append(operand())
            effects.append(self.effects_since(start, found[-1]))
        self.orders.append((place, partial(sequencing.conflict, effects)))
        return found

    # ------------------------------------------------------------ lvalues

    def _variable(self, node: Node) -> Expression | None:
        if node.name in self.names:
            return self.names[node.name]
        declaration = self.unit.declaration("variable", node.name)
        if declaration is None:
            return (
                self.global_variable(DEBUG, INT) if node.name == DEBUG and DEBUG not in self.unit.enumerators else None
            )
        if not (self.types.is_const(declaration) and declaration.init):
            type = self.types.of(declaration, length=1)
            if isinstance(type, Integer):
                return self.global_variable(node.name, type)
        return self.table(declaration, node.coord)

    def global_variable(self, name: str, type: Integer) -> Expression:
        """Return the address of an integer that other code may have set. Its initializer therefore says nothing."""
        variable, _ = self.variables.setdefault(name, (Variable(name), type))
        return pointer_to(variable, type)

    def address(self, node: Node) -> Expression:
        """Translate an lvalue."""
        place = node.coord
        match node:
            case c_ast.ID() if found := self._variable(node):
                return found
            case c_ast.UnaryOp(op="*"):
                return self.value(node.expr)
            case c_ast.ArrayRef():
                array, index = self.unsequenced(
                    place, [partial(self.value, operand) for operand in (node.name, node.subscript)]
                )
                return operation("+", array, index, place)
            case c_ast.StructRef():
                base = self.value(node.name)
                base = base.address if node.type == "." and isinstance(base, Load) else base
                struct = target_of(base, place)
                if isinstance(struct, Struct):
                    return Part(Pointer(self.types.member(struct, node.field.name, place)), base, node.field.name)
        raise outside(place, f"a write to {node.name}" if isinstance(node, c_ast.ID) else "this lvalue")

    def _loaded(self, address: Expression, place: Place) -> Expression:
        type = target_of(address, place)
        if isinstance(type, Array):
            return Part(Pointer(type.element), sequencing.escaped(address), Index(0, type.length))
        return Load(type, address)

    def type_of(self, node: Node) -> Type:
        """Return the type of an operand of sizeof, which is not evaluated."""
        if isinstance(node, c_ast.Typename):
            return self.types.of(node, self.constant)
        with self.aside():
            value = self.value(node)
        is_lvalue = isinstance(node, c_ast.ID | c_ast.ArrayRef | c_ast.StructRef) or getattr(node, "op", "") == "*"
        if is_lvalue and isinstance(value, Part) and isinstance(value.step, Index):
            return target_of(value.address, node.coord)
        if value == Constant(self.types.text, Address(TEXT)):
            raise outside(node.coord, "the size of a string")
        return value.type

    def update(
        self, address: Expression, name: str, value: Expression, place: Place, *, old: bool = False
    ) -> Expression:
        """Apply an assignment operator, and return the new or the old value."""
        type = target_of(address, place)
        before = self.saved(Load(type, address), place) if name else value
        value = operation(name, before, value, place) if name else value
        after = self.saved(value if isinstance(type, Struct) else converted(value, type, place), place)
        self.assign(address, after, place)
        return before if old else after

    # ------------------------------------------------------------ values

    def value(self, node: Node) -> Expression:
        """Translate an expression."""
        place = node.coord
        match node:
            case c_ast.Constant(type="string") if node.value.startswith('"'):
                return Constant(self.types.text, Address(TEXT))
            case c_ast.Constant():
                return literal(node)
            case c_ast.ID():
                return self._name(node)
            case c_ast.ArrayRef() | c_ast.StructRef() | c_ast.UnaryOp(op="*"):
                return self._loaded(self.address(node), place)
            case c_ast.UnaryOp():
                return self._unary(node)
            case c_ast.BinaryOp(op="&&" | "||"):
                return self._conditional(node, lambda: ONE, lambda: ZERO)
            case c_ast.BinaryOp(op="/", left=c_ast.UnaryOp(op="sizeof"), right=c_ast.UnaryOp(op="sizeof")):
                return self._ratio_of_sizes(self.type_of(node.left.expr), self.type_of(node.right.expr), place)
            case c_ast.BinaryOp():
                left, right = self.unsequenced(
                    place, [partial(self.value, operand) for operand in (node.left, node.right)]
                )
                return operation(node.op, left, right, place)
            case c_ast.TernaryOp():
                return self._conditional(node.cond, partial(self.value, node.iftrue), partial(self.value, node.iffalse))
            case c_ast.Assignment():
                return self._assignment(node)
            case c_ast.Cast():
                type = self.types.of(node.to_type, self.constant)
                if type is None:
                    self.discard(node.expr)
                    return VOID
                return converted(self.value(node.expr), type, place)
            case c_ast.ExprList():
                for discarded in node.exprs[:-1]:
                    self.discard(discarded)
                return self.value(node.exprs[-1])
            case c_ast.FuncCall():
                return self.call(node)
        name = node.__class__.__name__
        raise outside(place, CONSTRUCTS.get(name, name))

    def _assignment(self, node: Node) -> Expression:
        """Translate an assignment. Its operands may write its target only inside a call, which C sequences."""
        place = node.coord
        start = len(self.code)
        target, value = self.unsequenced(place, [partial(self.address, node.lvalue), partial(self.value, node.rvalue)])
        outside_calls = [
            instruction
            for position, (_, instruction) in enumerate(self.code[start:], start)
            if not any(position in body for body in self.bodies)
        ]
        self.orders.append((place, partial(sequencing.writes_twice, outside_calls, target)))
        return self.update(target, node.op[:-1], value, place)

    def _ratio_of_sizes(self, whole: Type, part: Type, place: Place) -> Expression:
        """Divide two sizes. For an array and its element, as in ``nitems``, the unknown layout cancels out."""
        if isinstance(whole, Array) and whole.element == part:
            return Constant(ULONG, whole.length)
        return Constant(ULONG, size_of(whole, place) // size_of(part, place))

    def discard(self, node: Node) -> None:
        """Translate an expression for its side effects and its undefined behaviour."""
        if isinstance(node, c_ast.Compound):
            self.block(node)
            return
        if isinstance(node, c_ast.ExprList):
            for operand in node.exprs:
                self.discard(operand)
            return
        value = self.value(node)
        # Neither `(void)unused;` nor a call whose result is ignored reads a value.
        if not isinstance(node, c_ast.ID | c_ast.FuncCall):
            self.saved(value, node.coord)

    def _name(self, node: Node) -> Expression:
        if address := self._variable(node):
            return self._loaded(address, node.coord)
        if node.name in self.unit.enumerators:
            return Constant(INT, self.types.enumerator(node.name))
        if node.name in TEXTS:
            return Constant(self.types.text, Address(TEXT))
        if node.name == "__LINE__":  # the built-in preprocessor leaves it, because compilers count differently
            return Constant(INT, Address(TEXT))
        if constant := self.unit.constant(node.name, node.coord):
            return self.value(constant)
        raise Unsupported(node.coord, f"{node.name} is not defined; give its header with --header, or use --define")

    def _unary(self, node: Node) -> Expression:
        place = node.coord
        match node.op:
            case "&":
                address = self.address(node.expr)
                if isinstance(address, Part) and isinstance(address.step, Index):  # &*array is no array
                    address = self.saved(address, place)
                return sequencing.escaped(address)
            case "sizeof":
                return Constant(ULONG, size_of(self.type_of(node.expr), place))
            case "++" | "--" | "p++" | "p--":
                return self.update(self.address(node.expr), node.op[-1], ONE, place, old=node.op[0] == "p")
            case "!":
                return operation("==", self.value(node.expr), ZERO, place)
            case "+" | "-":
                return operation(node.op, ZERO, self.value(node.expr), place)
            case "~":
                return operation("^", self.value(node.expr), Constant(INT, -1), place)
        raise outside(place, node.op)

    def branch(self, node: Node, target: Label, *, when: bool) -> None:
        """Jump to the target if the truth of a condition equals ``when``."""
        match node:
            case c_ast.UnaryOp(op="!"):
                self.branch(node.expr, target, when=not when)
            case c_ast.BinaryOp(op="&&" | "||"):
                decisive = node.op == "||"
                onward = Label()
                self.branch(node.left, target if decisive == when else onward, when=decisive)
                self.branch(node.right, target, when=when)
                self.emit(node.coord, onward)
            case _:
                test = operation("!=" if when else "==", self.value(node), ZERO, node.coord)
                self.emit(node.coord, Jump(test, target))

    def _conditional(
        self, test: Node, if_true: Callable[[], Expression], if_false: Callable[[], Expression]
    ) -> Expression:
        place = test.coord
        otherwise = Label()
        finish = Label()
        end = Label()
        self.branch(test, otherwise, when=False)
        true_value = if_true()
        self.emit(place, Jump(ONE, finish))  # it is stored last, because the result's type depends on both values
        self.emit(place, otherwise)
        false_value = if_false()
        type = (
            false_value.type
            if is_null(true_value) and isinstance(false_value.type, Pointer) and not is_null(false_value)
            else true_value.type
        )
        if isinstance(true_value.type, Integer) and isinstance(false_value.type, Integer):
            type = common(true_value.type, false_value.type)
        result = self.temporary(type)
        for value, following in ((false_value, finish), (true_value, end)):
            if type is not None:
                self.assign(result, value, place)
            self.emit(place, Jump(ONE, end))
            self.emit(place, following)
        return VOID if type is None else Load(type, result)
