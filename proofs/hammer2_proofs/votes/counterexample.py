"""Run a counterexample of z3 in Python, on the port's own classes."""

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any, NamedTuple, NoReturn

from hammer2_proofs.interpreter.circuit import Undecided
from hammer2_proofs.port.folder import Port, preconditions_of
from hammer2_proofs.votes import drawing
from hammer2_proofs.votes.theorems import Equal

Function = Callable[..., Any]
Values = Callable[[], dict[str, Any]]
"""Makes the arguments of a counterexample anew."""


class Subject(NamedTuple):
    """A function of the port. If it may change something, it is a procedure."""

    name: str
    arguments: tuple[str, ...]
    changes: tuple[str, ...] = ()
    keywords: tuple[str, ...] = ()
    """The arguments that some caller passes by name."""

    @property
    def function(self) -> str:
        """Its name without the module."""
        return self.name.partition(".")[2]

    def parameters(self, function: Function, values: Mapping[str, Any]) -> dict[str, Any]:
        """Return the arguments by the names that a copy and its contracts give them."""
        bound = inspect.signature(function).bind(*[values[name] for name in self.arguments])
        bound.apply_defaults()
        return bound.arguments


def is_equation(theorem: Function) -> bool:
    """Return whether a theorem returns two values that must be equal. No contract of a copy does."""
    return theorem.__annotations__.get("return") is Equal


def _ask(theorem: Function, names: Mapping[str, Any]) -> Any:
    return theorem(**{name: names[name] for name in inspect.signature(theorem).parameters})


@dataclass(frozen=True)
class Replay:
    """Its methods describe a counterexample, or raise Undecided if Python does not confirm it."""

    port: Port
    subject: Subject

    def violation(self, theorem: Function, fixed: dict[str, Any], values: Values) -> str:
        """Call the function with its contracts, and see it raise an exception or break a theorem."""
        before, after = values() | fixed, values() | fixed
        others = inspect.signature(theorem).parameters.keys() & {"other", "old", "new"}
        lines = [*(drawing.row(name, before[name]) for name in sorted(others)), *self._call(before)]
        given = [(after if self.subject.changes else before)[name] for name in self.subject.arguments]
        try:
            result = self._function(*given)
        except Exception as error:  # noqa: BLE001 - the user's code may raise anything
            return "\n".join([*lines, self._raised("raises", error)])
        names = before | {"result": given if self.subject.changes else result, "chains_after": after.get("chains")}
        return self._judged(lines, result, theorem, names)

    def breach(self, postcondition: Function, values: Values) -> str:
        """Take the snapshots and call the bare function, and see an exception or a false postcondition."""
        known = values()
        lines = self._call(known)
        try:
            names = self._names(known)
            result = inspect.unwrap(self._function)(*[known[name] for name in self.subject.arguments])
        except Exception as error:  # noqa: BLE001 - as above
            return "\n".join([*lines, self._raised("raises", error)])
        return self._judged(lines, result, postcondition, names | {"result": result})

    def rejection(self, precondition: Function, values: Values) -> str:
        """See a precondition reject the arguments, or raise an exception."""
        known = values()
        return self._judged(self._call(known), ..., precondition, self.subject.parameters(self._function, known))

    def acceptance(self, valid: Function, values: Values) -> str:
        """See all preconditions accept a call that is not valid."""
        known = values()
        names = self.subject.parameters(self._function, known)
        if _ask(valid, known) or not all(self._accepts(each, names) for each in preconditions_of(self._function)):
            self._not_confirmed(valid)
        return "\n".join([*self._call(known), drawing.row("accepted", "this call, although a slot does not exist")])

    def weakness(self, own: Function, original: Function, result: str, values: Values) -> str:
        """See a postcondition accept a result that the original's rejects."""
        known = values()
        given = {"result": known[result]}
        if not self._accepts(own, self._names(known) | given) or self._accepts(original, known | given):
            self._not_confirmed(own)
        return "\n".join([*self._call(known), drawing.row("accepted", known[result])])

    @property
    def _function(self) -> Any:
        return self.port.function(self.subject.name)

    def _names(self, known: Mapping[str, Any]) -> dict[str, Any]:
        names = self.subject.parameters(self._function, known)
        old = {each.name: _ask(each.capture, names) for each in self._function.__postcondition_snapshots__}
        return names | {"OLD": SimpleNamespace(**old)}

    def _call(self, known: Mapping[str, Any]) -> list[str]:
        return drawing.call(self.subject.function, {name: known[name] for name in self.subject.arguments})

    def _judged(self, lines: list[str], result: object, theorem: Function, names: Mapping[str, Any]) -> str:
        returns = [] if result is ... else [drawing.row("returns", result)]
        try:
            answer = _ask(theorem, names)
        except Exception as error:  # noqa: BLE001 - as above
            return "\n".join([*lines, *returns, self._raised("theorem   raises", error)])
        if is_equation(theorem) and answer[0] != answer[1]:
            return "\n".join([*lines, drawing.row("found", answer[0]), drawing.row("expected", answer[1])])
        if answer:
            self._not_confirmed(theorem)
        return "\n".join([*lines, *returns])

    def _accepts(self, condition: Function, names: Mapping[str, Any]) -> bool:
        try:
            return bool(_ask(condition, names))
        except Exception:  # noqa: BLE001 - as above
            return False

    def _not_confirmed(self, theorem: Function) -> NoReturn:
        raise Undecided(
            f"z3's counterexample to {theorem.__name__} does not fail when Python executes it; if the copy loops "
            "over a set, sort it first, and otherwise report this as a defect of the proof"
        )

    def _raised(self, label: str, error: Exception) -> str:
        place = " at {}:{}".format(*found) if (found := self.port.place_of(error)) else ""
        return drawing.row(label, f"{type(error).__name__}{place}: {' '.join(str(error).splitlines()[:2])}")
