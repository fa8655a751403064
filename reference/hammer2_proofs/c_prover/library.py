"""Translate the calls of functions and macros that the port does not define: assertions, messages and the like.

Such a *primitive* is assumed to have its usual meaning, and is refused if its declarations suggest another. The
arguments of a message are still evaluated, because they may have side effects or undefined behaviour.
"""

import copy
import re
from abc import abstractmethod
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final

from pycparser import c_ast

from hammer2_proofs.c_prover import prelude
from hammer2_proofs.c_prover.declarations import Node, descendants
from hammer2_proofs.c_prover.expressions import VOID, Expressions, target_of
from hammer2_proofs.c_prover.program import (
    INT,
    LONG,
    Constant,
    Expression,
    Index,
    Integer,
    Jump,
    Label,
    Part,
    Place,
    Pointer,
    Stop,
    Struct,
    Type,
    Undefined,
    Unsupported,
    outside,
)
from hammer2_proofs.c_prover.typing_rules import ONE, ZERO, converted, operation, size_of

CONVERSION: Final = re.compile(r"%[-+ #0']*(\*|\d{0,4})(?:\.(\*|\d{0,4}))?(?:hh|ll|[hljztq])?(.?)")
ESCAPE: Final = re.compile(r"\\(?!001|033|x1[bB]\[)[0-7xuU]")
"""It could hide a conversion."""
FLOATS: Final = ("float", "double", "long double")
TOTAL_OPERATORS: Final = ("&", "|", "^", "==", "!=", "<", ">", "<=", ">=")
"""They are defined for all operands."""


def _substituted(node: Node, arguments: dict[str, Node]) -> Node:
    """Copy a tree, and replace the names in it."""
    return copy.deepcopy(
        node, {id(child): arguments[child.name] for child in descendants(node) if isinstance(child, c_ast.ID)}
    )


def _formats(node: Node) -> Iterator[str]:
    if isinstance(node, c_ast.TernaryOp):
        yield from (*_formats(node.iftrue), *_formats(node.iffalse))
    elif isinstance(node, c_ast.Constant) and node.value.startswith('"') and not ESCAPE.search(node.value):
        yield node.value
    else:
        raise outside(node.coord, "a format that is not a plain string literal")


def _conversions(text: str, place: Place) -> Iterator[str]:
    """Yield the letter of the conversion for each argument."""
    for found in CONVERSION.finditer(text):
        if not found[3] or found[3] not in "%diouxXcpsfeg" or found[0].endswith("ls"):
            raise outside(place, f"the conversion {found[0]}")
        yield from "d" * found.groups().count("*") + found[3].strip("%")


def _is_float(node: Node) -> bool:
    """Test whether an expression is plainly of a floating type."""
    match node:
        case c_ast.Constant():
            return node.type in FLOATS
        case c_ast.Cast():
            return " ".join(getattr(node.to_type.type.type, "names", ())) in FLOATS
        case c_ast.BinaryOp(op="+" | "-" | "*" | "/"):
            return _is_float(node.left) or _is_float(node.right)
    return False


def _require_scalar(type: Type, place: Place) -> None:
    if isinstance(type, Struct):
        raise outside(place, "a structure as an argument of a message")


@contextmanager
def offering_to_assume(name: str) -> Iterator[None]:
    """If the declaration or definition of a known primitive is refused, name the way out."""
    try:
        yield
    except Unsupported as error:
        if name not in prelude.PRIMITIVES or "--assume" in error.reason:
            raise
        remedy = f"to take {name} with its documented meaning, add --assume {name}"
        raise Unsupported(error.place, f"{error.reason}; {remedy}") from None


class Library(Expressions):
    """The part of the translator that stands in for the kernel and the C library."""

    @abstractmethod
    def initialize(self, address: Expression, node: Node, place: Place) -> None:
        """Apply an initializer. None stands for zeros."""

    def _require_no_other_meaning(self, name: str, place: Place) -> None:
        """Refuse a name if its declarations suggest that it is not the usual primitive."""
        unit = self.unit
        if unit.declares(name, "variable"):
            raise outside(place, "a call through a pointer, or of an old-style function,")
        if name in unit.assembler_names:
            raise outside(place, f"{name}, which assembler may define,")
        is_macro = name in (*prelude.MACROS, *prelude.SUFFIXES, *prelude.ASSERTIONS, *prelude.WARNINGS)
        promises = {promise for promise in unit.promises(name) if not promise.startswith("nonnull")}
        if name in prelude.PANICS:
            promises.discard("noreturn")
        if promises or (is_macro and unit.declares(name, "prototype")):
            raise Unsupported(place, f"{name} is declared, but its definition was not read; give it with --header")

    def assumed_call(self, name: str, arguments: list[Node], place: Place) -> Expression:
        """Translate a call of a name that the port does not define, or whose definition is replaced."""
        unit = self.unit
        if not unit.is_replaced(name):
            with offering_to_assume(name):
                self._require_no_other_meaning(name, place)
        elif unit.declares(name, "function") or name in unit.text.macros:
            unit.assumptions.replaced.add(name)
        unit.assumptions.functions.add(name)
        if name in prelude.WARNINGS and arguments:
            return self._warning(name, arguments, place)
        if name in prelude.MACROS and len(arguments) == len(parameters := prelude.MACROS[name][0].split()):
            body = unit.expression(prelude.MACROS[name][1], place)
            return self.value(_substituted(body, dict(zip(parameters, arguments, strict=True))))
        if name in prelude.SUFFIXES and [type(argument) for argument in arguments] == [c_ast.Constant]:
            return self.value(unit.expression(arguments[0].value + prelude.SUFFIXES[name], place))
        if name == "__builtin_expect" and len(arguments) == 2:
            self.constant(arguments[1])
            return converted(self.value(arguments[0]), LONG, place)
        self._assumed_statement(name, arguments, place)
        return VOID

    def _assumed_statement(self, name: str, arguments: list[Node], place: Place) -> None:
        if name in prelude.PANICS:
            self._stop(arguments, place)
        elif name == "__builtin_unreachable":
            self.emit(place, Undefined("a call of __builtin_unreachable"))
        elif name in prelude.ASSERTIONS and arguments:
            self._assertion(name, arguments, place)
        elif name in prelude.OPTIONAL_MESSAGES:
            with self._without_side_effects(name, place):
                self._message(name, prelude.MESSAGES[name], arguments, place)
        elif name in prelude.MESSAGES:
            self._message(name, prelude.MESSAGES[name], arguments, place)
        elif name in prelude.ATOMICS and len(arguments) == 2:
            widths = [64] if name.endswith(("long", "64")) else [32]
            self._atomic(name, prelude.ATOMICS[name], widths, arguments, place)
        elif name in prelude.ATOMIC_BUILTINS and len(arguments) == 3:
            self.constant(arguments[2])  # with one thread, the memory order has no effect
            self._atomic(name, prelude.ATOMIC_BUILTINS[name], [32, 64], arguments[:2], place)
        elif prelude.CLEARS.get(name) == len(arguments):
            self._clear(name, arguments, place)
        elif name.startswith(("__builtin_", "__sync_", "__atomic_")):
            raise outside(place, name)
        else:
            raise Unsupported(place, f"{name} is not defined; give its header with --header, or use --define")

    def _atomic(self, name: str, operator: str, widths: list[int], arguments: list[Node], place: Place) -> None:
        """Update an integer. The arithmetic is unsigned, because an atomic operation wraps around."""
        address, value = self.unsequenced(place, [partial(self.value, argument) for argument in arguments])
        target = target_of(address, place)
        if not isinstance(target, Integer) or target.width not in widths:
            raise outside(place, f"{name} on an object of another width")
        value = converted(value, Integer(target.width, signed=False), place)
        if "clear" in name:
            value = operation("^", value, Constant(INT, -1), place)
        self.update(address, operator, value, place)

    def _stop(self, message: list[Node], place: Place) -> None:
        """Fail an assertion. The message is not evaluated, so it must have no way to jump elsewhere."""
        if any(isinstance(child, c_ast.Compound) for argument in message for child in descendants(argument)):
            raise outside(place, "a statement expression in the message of a panic")
        self.emit(place, Stop())

    def _assertion(self, name: str, arguments: list[Node], place: Place) -> None:
        if name == "assert" and "NDEBUG" in self.unit.text.changed:
            raise Unsupported(place, "assert.h was not read, so the file's NDEBUG is not certain; use --define NDEBUG")
        if name == "assert" and "NDEBUG" in self.unit.text.macros:
            return
        holds = Label()
        with self._without_side_effects(name, place):
            self.branch(arguments[0], holds, when=name not in prelude.NEGATED_ASSERTIONS)
            self._stop(arguments[1:], place)
        self.emit(place, holds)

    def _warning(self, name: str, arguments: list[Node], place: Place) -> Expression:
        """Translate WARN_ON and its relatives. Every build evaluates the condition, but not the message."""
        condition, *message = arguments
        is_true = self.saved(operation("!=", self.value(condition), ZERO, place), place)
        quiet = Label()
        self.emit(place, Jump(operation("==", is_true, ZERO, place), quiet))
        with self._without_side_effects(f"the message of {name}", place):
            self._message(name, prelude.WARNINGS[name], message, place)
        self.emit(place, quiet)
        return converted(is_true, LONG, place)  # the macros end with __builtin_expect

    @contextmanager
    def _without_side_effects(self, subject: str, place: Place) -> Iterator[None]:
        start = len(self.code)
        with self.scope(place):
            yield
        if self.effects_since(start).writes:
            raise outside(place, f"a side effect in {subject}, which a build may leave out,")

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
        self.initialize(self.saved(address, place), None, place)

    # ------------------------------------------------------------ messages

    def _message(self, name: str, roles: tuple[str, ...], arguments: list[Node], place: Place) -> None:
        """Evaluate the arguments of a message. Refuse a format that could write, or that does not fit them."""
        if len(arguments) < len(roles):
            raise Unsupported(place, f"{name} is called with too few arguments")
        texts = {i for i, role in enumerate(roles) if role == "text"}
        floats = False
        for role, argument in zip(roles, arguments, strict=False):
            if role == "stream" and not self._is_stream(argument):
                raise outside(place, "a message to a stream other than stdout and stderr")
            if role == "format":
                for text in _formats(argument):
                    letters = list(_conversions(text, place))
                    if len(roles) + len(letters) > len(arguments):
                        raise Unsupported(place, f"{name} is called with too few arguments for its format")
                    texts |= {i for i, letter in enumerate(letters, len(roles)) if letter == "s"}
                    floats |= not {*letters}.isdisjoint("feg")
        if floats and texts:  # if a number had the wrong type, %s would get another argument
            raise outside(place, "a message with both %s and floating point")
        self.unsequenced(
            place,
            [
                partial(self._printed_text, argument)
                if i in texts
                else partial(self._printed, argument, floats=not texts)
                for i, argument in enumerate(arguments)
                if roles[i : i + 1] != ("stream",)
            ],
        )

    def _is_stream(self, node: Node) -> bool:
        if not isinstance(node, c_ast.ID) or node.name not in prelude.STREAMS or node.name in self.names:
            return False
        return not self.unit.defines(node.name)

    def _printed_text(self, node: Node) -> Expression:
        text = self.saved(self.value(node), node.coord)
        if not isinstance(text.type, Pointer) or getattr(text.type.target, "width", None) != 8:
            raise outside(node.coord, "%s with an argument that is not a string")
        self.require(text, "a null pointer for %s", node.coord)
        return VOID

    def _printed(self, node: Node, *, floats: bool) -> Expression:
        """Translate an expression whose value is only printed. It may use members and globals that are no inputs."""
        place = node.coord
        printed = partial(self._printed, floats=floats)
        match node:
            case c_ast.Constant() if floats or not _is_float(node):
                pass
            case c_ast.Cast() | c_ast.UnaryOp(op="sizeof") if any(
                isinstance(child, c_ast.ArrayDecl) for child in descendants(node)
            ):
                self.discard(node)
            case c_ast.UnaryOp(op="sizeof"):
                pass
            case c_ast.Cast():
                if not floats and not isinstance(node.to_type.type, c_ast.PtrDecl):
                    self.types.of(node.to_type)
                printed(node.expr)
            case c_ast.UnaryOp(op="!" | "~"):
                printed(node.expr)
            case c_ast.BinaryOp() if node.op in TOTAL_OPERATORS or _is_float(node):
                self.unsequenced(place, [partial(printed, operand) for operand in (node.left, node.right)])
            case c_ast.TernaryOp():
                otherwise, end = Label(), Label()
                self.branch(node.cond, otherwise, when=False)
                printed(node.iftrue)
                self.emit(place, Jump(ONE, end))
                self.emit(place, otherwise)
                printed(node.iffalse)
                self.emit(place, end)
            case c_ast.ID() if node.name not in self.names and self.unit.declares(node.name, "variable"):
                _require_scalar(self.types.of(self.unit.declaration("variable", node.name), length=1), place)
            case c_ast.StructRef() | c_ast.ArrayRef():
                address = self.address(node)
                _require_scalar(target_of(address, place), place)
                self.saved(Part(address.type, address, ""), place)  # this checks the address, and reads nothing
            case _:
                _require_scalar(self.saved(self.value(node), place).type, place)
        return VOID
