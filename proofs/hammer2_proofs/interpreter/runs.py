"""One pass over a program, for all its runs at once: the condition of the present path, and the ways a run can end.

A change becomes ``field = value if path else field``, so the cost grows with the length of a run, and not with the
number of runs. After a run has ended, its values mean nothing. So only its first failure counts.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final, NoReturn

from hammer2_proofs.interpreter import limits
from hammer2_proofs.interpreter.circuit import FALSE, TRUE, Condition, both, either, given, parts
from hammer2_proofs.interpreter.values import Choice, Items, Value, merged, options

SET_ORDER: Final = "the result can depend on the order of a set; use sorted"


@dataclass(frozen=True)
class FailingPath:
    """The runs that meet a condition do not get past a line."""

    when: Condition
    file: str
    line: int
    cause: str


class Failure(FailingPath):
    """CPython raises an exception there, or a contract is broken."""


class Assertion(Failure):
    """The exception is that of an ``assert`` or a ``raise``."""


class Unsupported(FailingPath):
    """The interpreter does not know exactly what CPython does there."""


class Stop(Exception):
    """Every run that comes here has ended."""


@dataclass
class Frame:
    """A call. It was made if ``entered`` holds, and has come to the present line if ``live`` holds too."""

    file: str = ""
    line: int = 0
    module: dict[str, Value] = field(default_factory=dict)
    names: dict[str, Value] = field(default_factory=dict)
    entered: Condition = TRUE
    live: Condition = TRUE
    began: Condition = TRUE
    """``live`` at the start of the present statement, or of its present test."""
    returned: Items = field(default_factory=list)
    broken: Items = field(default_factory=list)
    """The runs that have left the innermost loop, with their variables."""
    continued: Items = field(default_factory=list)


@dataclass
class Watch:
    """A piece of code that may change only what it has made itself, and what ``allows`` accepts."""

    cause: str
    allows: Callable[[Value, str], bool]
    older: int
    """The number of objects that were made before it."""
    read: set[int] = field(default_factory=set)
    changed: set[int] = field(default_factory=set)


class Runs:
    """The lowest layer of the interpreter."""

    def __init__(self) -> None:
        self.frame = Frame()
        self.failures: list[FailingPath] = []
        """In the order of the program, with the unsupported lines."""
        self.steps = 0
        self._births: dict[int, tuple[int, Condition, Value]] = {}
        self._watches: list[Watch] = []
        self._fixed: dict[int, str] = {}
        """The containers that must not change at present, with the cause."""

    @property
    def path(self) -> Condition:
        """The condition that a run comes here."""
        return both(self.frame.entered, self.frame.live)

    def spend(self, steps: int) -> None:
        """Count work against the budget."""
        self.steps += steps
        if self.steps > limits.STEPS:
            raise limits.Refused(self.frame.file, self.frame.line, f"more than {limits.STEPS:,} steps of work")

    def fail_if(self, condition: Condition, cause: str, kind: type[FailingPath] = Failure) -> None:
        """Note that a run ends if it comes here under this condition."""
        if condition != FALSE and (when := both(self.path, condition)) != FALSE:
            self.failures.append(kind(when, self.frame.file, self.frame.line, cause))

    def fail(self, cause: str, kind: type[FailingPath] = Failure) -> NoReturn:
        """Note that every run ends here."""
        self.fail_if(TRUE, cause, kind)
        raise Stop

    def refuse_if(self, condition: Condition, cause: str) -> None:
        """Refuse the runs that come here under this condition."""
        self.fail_if(condition, cause, Unsupported)

    def refuse(self, cause: str) -> NoReturn:
        """Refuse every run that comes here."""
        self.fail(cause, Unsupported)

    def require_length(self, length: int) -> None:
        """Refuse a container that is too long, and count the work on any other."""
        if length > limits.LENGTH:
            self.refuse(f"more than {limits.LENGTH:,} items")
        self.spend(length // 16)

    def under(self, condition: Condition, action: Callable[..., Value], *arguments: Value) -> Items:
        """Act in the runs that meet a condition. Return the condition and the result, or nothing if all of them end."""
        frame, live = self.frame, self.frame.live
        self.spend(1 + len(parts(condition)) // 16)
        frame.live = both(live, condition)
        try:
            return [] if self.path == FALSE else [(condition, action(*arguments))]
        except Stop:
            return []
        finally:
            frame.live = live

    @contextmanager
    def on_all_paths(self) -> Iterator[None]:
        """Meanwhile, assume nothing about the path. The entries of a container must stay right for other runs too."""
        frame, entered, live = self.frame, self.frame.entered, self.frame.live
        frame.entered = frame.live = TRUE
        try:
            yield
        finally:
            frame.entered, frame.live = entered, live

    def provided(self, condition: Condition, test: Callable[..., Condition], *arguments: Value) -> Condition:
        """Return ``condition and test(*arguments)``."""
        found = self.under(condition, test, *arguments)
        return both(condition, found[0][1]) if found else FALSE

    def join(self, cases: Items) -> Value:
        """Merge the results of ``under``, whose conditions must cover all runs."""
        if not cases:
            raise Stop
        return merged(cases)

    def each(self, action: Callable[..., Value], *values: Value) -> Value:
        """Apply an action to each combination of leaves."""
        if Choice not in map(type, values):
            return action(*values)
        return self.join([case for when, found in self._combined(values) for case in self.under(when, action, *found)])

    def holds_of(self, test: Callable[..., Condition], *values: Value) -> Condition:
        """Apply a test to each combination of leaves."""
        if Choice not in map(type, values):
            return test(*values)
        cases = [case for when, found in self._combined(values) for case in self.under(when, test, *found)]
        return TRUE if all(holds == TRUE for _, holds in cases) else either(*[both(*case) for case in cases])

    def _combined(self, values: tuple[Value, ...]) -> Items:
        cases: Items = [(TRUE, ())]
        for value in values:
            self.spend(len(cases) * len(options(value)))
            cases = [(both(when, also), (*found, leaf)) for when, found in cases for also, leaf in options(value)]
        return cases

    def natively(self, function: Callable[..., Value], *constants: Value) -> Value:
        """Let CPython compute."""
        try:
            return function(*constants)
        except (TypeError, ValueError, ArithmeticError, LookupError) as error:
            self.fail(f"{type(error).__name__}: {error}")

    def new(self, value: Value) -> Value:
        """Note the path on which a container or an object is made. No other run can reach it."""
        self._births[id(value)] = len(self._births), self.path, value
        return value

    def changing(self, value: Value, part: str = "") -> Condition:
        """Return the condition that the present change is made. ``part`` is a field, or the kind of the change."""
        if id(value) in self._fixed:
            self.refuse(self._fixed[id(value)])
        number, birth, _ = self._births.get(id(value), (-1, TRUE, None))
        for watch in self._watches:
            if number < watch.older:
                if not watch.allows(value, part):
                    self.refuse(watch.cause)
                watch.changed.add(id(value))
        return given(birth, self.path)

    @contextmanager
    def watching(self, cause: str, allows: Callable[[Value, str], bool] = lambda *_: False) -> Iterator[Watch]:
        """Meanwhile, refuse each change to an older object, and note the containers that are read."""
        self._watches.append(Watch(cause, allows, len(self._births)))
        try:
            yield self._watches[-1]
        finally:
            self._watches.pop()
