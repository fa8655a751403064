"""The values, results and scopes of the translator.

``explorer.translate`` turns a model's Python into source for the explorer's compiler. A ``Value`` is the translation of
one expression: it holds the generated text that computes the value at run time. A *record* is a NamedTuple such as a
node, and the *setup* holds the model's fixed parameters.
"""

import ast
from collections.abc import Callable
from dataclasses import dataclass, field

from hammer2_proofs.support.dialect_error import DialectError

INDENT = "    "
FAILED = "_failed"
"""The first parameter of every translated function: the vector that takes the number of a false assertion."""


class NotInDialect(DialectError):
    """Raised for a construct that CPython, the explorer and the SMT lift might not interpret alike."""


@dataclass(frozen=True)
class Scalar:
    """An int or bool, as the source that computes it."""

    text: str
    flag: bool
    """Whether it is a bool."""


@dataclass(frozen=True)
class RecordValue:
    """A record, as the source of each field."""

    record: type
    fields: dict[str, str]


@dataclass(frozen=True)
class StateValue:
    """A state, as the name of its vector."""

    vector: str


@dataclass(frozen=True)
class SetupValue:
    """The setup, as the vector of its tuples' members."""

    vector: str


@dataclass(frozen=True)
class RecordTuple:
    """The records of a state."""

    vector: str
    name: str


@dataclass(frozen=True)
class NumberTuple:
    """A tuple of ints in the setup: ``many`` elements of the vector, from the index ``first``."""

    vector: str
    first: int
    many: int


Value = Scalar | RecordValue | StateValue | SetupValue | RecordTuple | NumberTuple


@dataclass(frozen=True)
class Result:
    """A return type: "int", "bool", "state" or a record class."""

    kind: str
    record: type | None = None
    guarded: bool = False
    """Whether the function may return None instead of a state, because the action is disabled."""


@dataclass(frozen=True)
class Translated:
    """A translated function: its name, and (name, type, record fields) for each parameter."""

    name: str
    parameters: tuple[tuple[str, type, tuple[str, ...]], ...]
    result: Result


@dataclass(frozen=True)
class Flow:
    """What is known about the paths that lead to a point of a function."""

    assigned: frozenset[str] = frozenset()
    """The variables that have a value on every path."""
    updated: bool = False
    """Whether some path may have changed the state's vector."""
    reachable: bool = True

    def joined(self, other: "Flow") -> "Flow":
        """Return what is known where two branches meet."""
        if not other.reachable:
            return self
        if not self.reachable:
            return other
        return Flow(self.assigned & other.assigned, self.updated or other.updated)


UNREACHABLE = Flow(reachable=False)


@dataclass
class Scope:
    """The function being translated."""

    function: Callable[..., object]
    line: int
    path: str
    constants: dict[str, object]
    result: Result
    state: str = ""
    uses: dict[str, set[str] | None] = field(default_factory=dict)
    locals: dict[str, Value] = field(default_factory=dict)
    lines: list[str] = field(default_factory=list)
    depth: int = 1
    temporaries: int = 0
    updated: bool = False
    over_records: int = 0
    """The number of enclosing loops over the state's records."""
    helpers: list[str] = field(default_factory=list)
    """The source of the functions that were generated for its generator expressions."""
    failures: list[Exception] = field(default_factory=list)
    """The error for each assertion in the model's kernels, by its number."""
    assigned: frozenset[str] = frozenset()
    reachable: bool = True

    @property
    def flow(self) -> Flow:
        """The fields that depend on the path, as one value that a branch saves and restores."""
        return Flow(self.assigned, self.updated, self.reachable)

    @flow.setter
    def flow(self, flow: Flow) -> None:
        self.assigned = flow.assigned
        self.updated = flow.updated
        self.reachable = flow.reachable

    def emit(self, text: str) -> None:
        """Add a line at the current depth."""
        self.lines.append(INDENT * self.depth + text)

    def temporary(self) -> str:
        """Return a fresh local name."""
        self.temporaries += 1
        return f"_t{self.temporaries}"

    def hoisted(self, text: str) -> str:
        """Return a name or literal for a value, and assign it to a temporary first if it is neither."""
        if text.isidentifier() or text.isdigit():
            return text
        name = self.temporary()
        self.emit(f"{name} = {text}")
        return name

    def bind(self, node: ast.AST, name: str, value: Value) -> None:
        """Note that a variable has been assigned. It has one type in the whole function."""
        if self.locals.setdefault(name, value) != value:
            raise self.refusal(node, f"{name} changes its type")
        self.assigned |= {name}

    def require(self, condition: str, error: Exception) -> None:
        """Emit an assertion. If it is ever false, the search ends with the error."""
        self.emit(f"assert {condition}, {len(self.failures)}")
        self.failures.append(error)

    def refusal(self, node: ast.AST, why: str) -> NotInDialect:
        """Return the error for a construct outside the dialect, with its location."""
        line = self.line + getattr(node, "lineno", 1) - 1
        return NotInDialect(f"{self.path}:{line}: {why}: {ast.unparse(node).splitlines()[0]}")
