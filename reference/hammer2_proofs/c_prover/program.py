"""The typed form of a C function: a list of stores and jumps, with every call inlined.

Expressions have no side effects and no short circuits, and every conversion is explicit.
"""

from dataclasses import dataclass, field
from typing import Final, NamedTuple


class Place(NamedTuple):
    """A line of a file."""

    file: str
    line: int

    def __str__(self) -> str:
        return f"{self.file}:{self.line}"


class Unsupported(Exception):
    """The source cannot be read, or is outside the subset."""

    def __init__(self, place: Place | str, reason: str) -> None:
        super().__init__(f"{place}: {reason}")
        self.place = place
        self.reason = reason


def outside(place: Place, construct: str) -> Unsupported:
    """Return the error for a construct outside the subset."""
    return Unsupported(place, f"{construct} is outside the supported subset of C")


# ---------------------------------------------------------------- types


@dataclass(frozen=True)
class Integer:
    """An integer type of an LP64 machine. ``_Bool`` has width 1."""

    width: int
    signed: bool
    long_long: bool = field(default=False, compare=False)
    """It computes as ``long`` does, but pointers to the two must not be mixed."""

    @property
    def low(self) -> int:
        """The smallest value."""
        return -(1 << self.width - 1) if self.signed else 0

    @property
    def high(self) -> int:
        """The largest value."""
        return self.low + (1 << self.width) - 1


@dataclass(frozen=True)
class Pointer:
    """A pointer type."""

    target: "Type"


@dataclass(frozen=True)
class Array:
    """An array type."""

    element: "Type"
    length: int


@dataclass(frozen=True)
class Struct:
    """A structure type. Its members are parsed when they are used."""

    tag: str


type Type = Integer | Pointer | Array | Struct | None
"""None is void."""

BOOL: Final = Integer(1, signed=False)
INT: Final = Integer(32, signed=True)
UINT: Final = Integer(32, signed=False)
LONG: Final = Integer(64, signed=True)
ULONG: Final = Integer(64, signed=False)


def compatible(a: Type, b: Type) -> bool:
    """Test whether an object of one type may be accessed as the other."""
    match a, b:
        case (Pointer(x), Pointer(y)) | (Array(x), Array(y)):
            return a == b and compatible(x, y)
        case Integer(), Integer():
            return a == b and a.long_long == b.long_long
    return a == b


def promoted(type: Integer) -> Integer:
    """Apply the integer promotions."""
    return INT if type.width < INT.width else type


def common(a: Integer, b: Integer) -> Integer:
    """Apply the usual arithmetic conversions: the wider type wins, and then the unsigned one."""
    return max(promoted(a), promoted(b), key=lambda integer: (integer.width, not integer.signed))


# ---------------------------------------------------------------- objects


@dataclass(eq=False)
class Variable:
    """An object that exists while its scope is open. An object of the caller has no scope."""

    name: str
    scope: object = None
    escapes: bool = False
    """Whether a pointer to it may exist."""
    const: bool = False


TEXT: Final = Variable("a string")
"""Its address stands for every string literal, and for an unknown ``__LINE__``. These can be passed on and printed."""


class Index(NamedTuple):
    """A position in an array. It equals the length for a pointer past the end."""

    position: int
    length: int


type Path = tuple[str | Index, ...]


class Address(NamedTuple):
    """A variable, or a member or element of it."""

    variable: Variable
    path: Path = ()

    def at(self, *steps: str | Index) -> "Address":
        """Return the address of a part."""
        return Address(self.variable, self.path + steps)

    def __str__(self) -> str:
        steps = (f".{step}" if isinstance(step, str) else f"[{step.position}]" for step in self.path)
        return self.variable.name + "".join(steps)


# ---------------------------------------------------------------- expressions


@dataclass(frozen=True)
class Constant:
    """A number, an address, or None for the null pointer."""

    type: Type
    value: int | Address | None


@dataclass(frozen=True)
class Load:
    """The scalar at an address."""

    type: Type
    address: "Expression"


@dataclass(frozen=True)
class Part:
    """The address of a member of a structure, or of the first element of an array."""

    type: Type
    address: "Expression"
    step: str | Index


@dataclass(frozen=True)
class Convert:
    """An integer converted to another integer type."""

    type: Integer
    operand: "Expression"


@dataclass(frozen=True)
class Reinterpret:
    """A pointer converted to or from ``void *``."""

    type: Pointer
    operand: "Expression"


@dataclass(frozen=True)
class Binary:
    """An operator on converted operands."""

    type: Type
    operator: str
    left: "Expression"
    right: "Expression"


type Expression = Constant | Load | Part | Convert | Reinterpret | Binary


# ---------------------------------------------------------------- instructions


@dataclass(eq=False)
class Label:
    """A point where paths meet, and where the variables of closed scopes end."""

    scopes: frozenset[object] = field(default_factory=frozenset)


class Jump(NamedTuple):
    """Go to a label if the condition is not 0 or null."""

    condition: Expression
    target: Label


class Store(NamedTuple):
    """Write a scalar."""

    address: Expression
    value: Expression
    initial: bool = False
    """Whether it is part of a declaration, and so may write a constant."""


class Copy(NamedTuple):
    """Copy a structure. Without a source, make an object uninitialized."""

    address: Expression
    source: Expression | None
    initial: bool = False


class Stop(NamedTuple):
    """An assertion fails."""


class Undefined(NamedTuple):
    """Execution must not get here."""

    behaviour: str


type Instruction = Label | Jump | Store | Copy | Stop | Undefined
type Code = list[tuple[Place, Instruction]]


class Program(NamedTuple):
    """A function, with the variables for its arguments and its result."""

    place: Place
    code: Code
    parameters: list[tuple[Variable, Type]]
    result: Variable
    returns: Type
    variables: dict[str, tuple[Variable, Integer]]
    """The global variables that it reads, by name."""
