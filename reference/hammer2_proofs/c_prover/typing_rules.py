"""Resolve C's type names, and give literals and operators their types.

The input is pycparser's syntax tree, and the output has the types and expressions of ``program``. C's implicit
conversions become explicit ``Convert`` nodes. The type None stands for ``void``. A construct that the prover does not
model, such as a union or a bit-field, is refused with the error that ``outside`` builds.
"""

import re
from collections.abc import Callable
from typing import Final

from pycparser import c_ast

from hammer2_proofs.c_prover.declarations import OURS, Node, Unit
from hammer2_proofs.c_prover.prelude import INT_ENUMS
from hammer2_proofs.c_prover.program import (
    BOOL,
    INT,
    LONG,
    UINT,
    ULONG,
    Array,
    Binary,
    Constant,
    Convert,
    Expression,
    Integer,
    Place,
    Pointer,
    Reinterpret,
    Struct,
    Type,
    Unsupported,
    common,
    compatible,
    outside,
    promoted,
)

WIDTHS: Final = {"char": 8, "short": 16, "long": 64}
MAX_ELEMENTS: Final = 256
ZERO: Final = Constant(INT, 0)
ONE: Final = Constant(INT, 1)


class Types:
    """The types and enumerators of a file."""

    def __init__(self, unit: Unit, constant: Callable[[Node], int]) -> None:
        """``constant`` evaluates an expression at file scope."""
        self._unit = unit
        self._constant = constant
        self._enumerators: dict[str, int] = {}

    def of(self, node: Node, constant: Callable[[Node], int] | None = None, length: int | None = None) -> Type:
        """Resolve a declarator. ``length`` completes an array without a size."""
        match node:
            case c_ast.Decl() if node.bitsize:
                raise outside(node.coord, f"the bit-field {node.name}")
            case c_ast.Decl() | c_ast.Typedef() | c_ast.Typename() | c_ast.TypeDecl():
                return self.of(node.type, constant, length)
            case c_ast.PtrDecl():
                had_plain_char = self._unit.has_plain_char  # the characters of a string are never read
                target = self.of(node.type, constant)
                self._unit.has_plain_char = had_plain_char
                return Pointer(target)
            case c_ast.ArrayDecl():
                length = (constant or self._constant)(node.dim) if node.dim else length
                if length is None or not 0 < length <= MAX_ELEMENTS:
                    raise outside(node.coord, f"an array without a size of 1 to {MAX_ELEMENTS}")
                return Array(self.of(node.type, constant), length)
            case c_ast.Struct(decls=None):
                return Struct(node.name)
            case c_ast.Enum(values=None) if enumerators := self._unit.enumeration(node.name):
                self._require_int_enums(node.coord)
                return INT if any(self.enumerator(enumerator.name) < 0 for enumerator in enumerators) else UINT
            case c_ast.IdentifierType():
                self._unit.has_plain_char |= node.names == ["char"]
                return self.named(node.names, node.coord)
        names = {c_ast.FuncDecl: "a function pointer or local prototype", c_ast.Union: "a union"}
        raise outside(node.coord, names.get(type(node), "a type that is not defined at file scope"))

    def _require_int_enums(self, place: Place) -> None:
        """No predefined macro shows -fshort-enums, so the user must rule it out for a .i file."""
        sources = self._unit.sources
        if not sources.is_preprocessed:
            return
        if INT_ENUMS not in sources.assumed:
            remedy = f"if the build has no -fshort-enums, add --assume {INT_ENUMS}"
            raise Unsupported(place, f"a .i file does not show the size of an enumeration; {remedy}")
        self._unit.assumptions.types.add("enumerations of 32 bits")

    def named(self, names: list[str], place: Place) -> Type:
        """Resolve the words of a basic type, or the name of a typedef."""
        if names in (["void"], ["_Bool"]):
            return None if names == ["void"] else BOOL
        if set(names) <= {*WIDTHS, "int", "signed", "unsigned"}:
            unsigned = "unsigned" in names or (names == ["char"] and "__CHAR_UNSIGNED__" in self._unit.text.macros)
            return Integer(
                next((WIDTHS[name] for name in names if name in WIDTHS), 32), not unsigned, names.count("long") > 1
            )
        definition = self._unit.declaration("type", names[0]) if len(names) == 1 else None
        if definition is None:
            raise outside(place, f"the type {' '.join(names)}")
        type = self.of(definition)
        if names == ["size_t"] and type != ULONG:
            raise outside(place, "a target whose size_t does not have 64 bits")
        return type

    @property
    def text(self) -> Pointer:
        """The type of a string literal, once it is a pointer."""
        return Pointer(self.named(["char"], OURS))

    def is_const(self, node: Node) -> bool:
        """Test whether a declarator makes its object a constant."""
        match node:
            case c_ast.TypeDecl() | c_ast.PtrDecl() if "const" in (node.quals or ()):
                return True
            case c_ast.Decl() | c_ast.Typedef() | c_ast.ArrayDecl() | c_ast.TypeDecl():
                return self.is_const(node.type)
            case c_ast.IdentifierType(names=[name]):
                return self.is_const(self._unit.declaration("type", name))
        return False

    def member(self, struct: Struct, name: str, place: Place) -> Type:
        """Return the type of a member."""
        declaration = self._unit.member(struct.tag, name)
        if declaration is None:
            raise Unsupported(place, f"struct {struct.tag} has no known member {name}")
        if self.is_const(declaration):
            raise outside(place, f"the const member {name}")
        return self.of(declaration)

    def enumerator(self, name: str) -> int:
        """Return the value of an enumerator."""
        value = -1
        for member in () if name in self._enumerators else self._unit.enumeration(self._unit.enumerators[name]):
            value = self._enumerators[member.name] = self._constant(member.value) if member.value else value + 1
            if not INT.low <= value <= INT.high:
                raise outside(member.coord, f"the enumerator {member.name}, which is no int,")
            if member.name == name:
                break
        return self._enumerators[name]


def size_of(type: Type, place: Place) -> int:
    """Return the size in bytes. The layout of structures is unknown."""
    match type:
        case Integer(width):
            return max(width // 8, 1)
        case Pointer():
            return 8
        case Array(element, length):
            return length * size_of(element, place)
    raise outside(place, "the size of a structure")


def literal(node: Node) -> Constant:
    """Give an integer or character literal its value and type."""
    if re.fullmatch(r"'[ -\[\]-~]'", node.value):
        return Constant(INT, ord(node.value[1]))
    found = re.fullmatch(r"(0x[\da-f]+|0b[01]+|\d+)([ul]*)", node.value.lower())
    if not found or len(found[1]) > 70:
        raise outside(node.coord, f"the {node.type} literal {node.value}")
    digits, suffix = found.groups()
    value = int(digits, 8 if re.fullmatch(r"0\d+", digits) else 0)
    for type in (LONG, ULONG) if "l" in suffix else (INT, UINT, LONG, ULONG):
        # Without the suffix u, a decimal literal is never unsigned. One in another base may be.
        allowed = "u" not in suffix if type.signed else "u" in suffix or digits[0] == "0"
        if allowed and value <= type.high:
            return Constant(type, value)
    raise outside(node.coord, f"the literal {node.value}, which fits no type,")


def is_null(x: Expression) -> bool:
    """Test for a null pointer constant."""
    return isinstance(x, Constant) and x.type is not None and x.value in (0, None)


def converted(x: Expression, type: Type, place: Place) -> Expression:
    """Convert a scalar as an assignment or a cast does."""
    if (isinstance(type, Integer) and x.type == type) or (isinstance(type, Pointer) and compatible(x.type, type)):
        return x
    if isinstance(type, Integer) and isinstance(x.type, Integer):
        return Convert(type, x)
    if isinstance(type, Pointer) and is_null(x):
        return Constant(type, None)
    if isinstance(type, Pointer) and isinstance(x.type, Pointer) and None in (type.target, x.type.target):
        return Reinterpret(type, x)
    if type == BOOL and isinstance(x.type, Pointer):
        return Convert(BOOL, x)
    raise outside(place, "a conversion between pointer types, or between an integer and another type,")


def operation(name: str, x: Expression, y: Expression, place: Place) -> Expression:
    """Convert the operands of a binary operator, and give it its type."""
    if name in (">", "<="):
        return operation("<" if name == ">" else ">=", y, x, place)
    match x.type, y.type:
        case Integer() as a, Integer() as b:
            if name in ("<<", ">>"):
                return Binary(promoted(a), name, x, y)
            type = common(a, b)
            result = INT if name in ("==", "!=", "<", ">=") else type
            return Binary(result, name, converted(x, type, place), converted(y, type, place))
        case (Pointer(), _) | (_, Pointer()) if name in ("==", "!="):
            pointer = x.type if isinstance(x.type, Pointer) and not is_null(x) else y.type
            pointer = pointer if isinstance(pointer, Pointer) else x.type
            if pointer == Pointer(None) and not (is_null(x) or is_null(y)):
                raise outside(place, "a comparison of void pointers")
            return Binary(INT, name, converted(x, pointer, place), converted(y, pointer, place))
        case (Pointer(None), _) | (_, Pointer(None)):
            pass
        case Pointer(), Pointer() if x.type == y.type and name in ("-", "<", ">="):
            distance = Binary(LONG, "-", x, y)
            return distance if name == "-" else Binary(INT, name, distance, ZERO)
        case Pointer(), Integer() if name in ("+", "-"):
            # p - n is p + (0 - n). In 128 bits, negating a 64-bit n cannot overflow.
            return Binary(x.type, "+", x, y if name == "+" else Binary(Integer(128, signed=True), "-", ZERO, y))
        case Integer(), Pointer() if name == "+":
            return operation(name, y, x, place)
    raise outside(place, f"the operator {name} on these operands")
