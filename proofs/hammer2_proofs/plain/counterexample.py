"""Run a counterexample of z3 in Python, on the port's own classes."""

import inspect
import time
from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

import z3

from hammer2_proofs.engines.smt.obligations import INTERRUPTED, MOSTLY_BOOLEAN, NotReproduced, Read
from hammer2_proofs.engines.smt.values import Members, Optional, Truth, concrete, rebuilt
from hammer2_proofs.original.decision.counting import formula
from hammer2_proofs.plain import drawing
from hammer2_proofs.plain.folder import Port
from hammer2_proofs.plain.inputs import ABOVE, Inputs
from hammer2_proofs.plain.objects import Answer, Array, Instance
from hammer2_spec.vocabulary import BrefType

Function = Callable[..., Any]

SIMPLIFYING_SECONDS: Final = 20
QUERY_MILLISECONDS: Final = 1000


def plainest(question: Sequence[Truth], wishes: Sequence[Truth]) -> Read | None:
    """Find a model that meets each wish which the earlier ones allow. Try all at once, and else each half."""
    solver = z3.SimpleSolver()
    solver.set(timeout=QUERY_MILLISECONDS, ctrl_c=False, **dict(MOSTLY_BOOLEAN))
    solver.add(*map(formula, question))
    model, waiting, deadline = None, [wishes], time.process_time() + SIMPLIFYING_SECONDS
    while waiting and time.process_time() < deadline and not INTERRUPTED.is_set():
        tried = waiting.pop()
        if solver.check(*tried) == z3.sat:
            model = solver.model()
            solver.add(*tried)
        elif half := len(tried) // 2:
            waiting += [tried[half:], tried[:half]]
    if model is None:
        return None
    return partial(concrete, evaluate=partial(model.eval, model_completion=True))


@dataclass(frozen=True)
class Reproduction:
    """One symbolic call. Its methods describe a counterexample, or raise NotReproduced."""

    port: Port
    inputs: Inputs
    known: Mapping[str, Any]
    function: Function
    arguments: Sequence[str]
    parameters: Mapping[str, str]
    """The input for each name that a contract takes. Empty for a theorem of the reference, which names the inputs."""

    def violation(self, theorem: Function, question: Sequence[Truth], read: Read, *, is_procedure: bool) -> str:
        """Call the function, and see it raise an exception or break the theorem."""
        values = self._values(question, read)
        others = {*self._inputs_of(theorem, self.parameters)} - {*self.arguments, "result", "function", "role"}
        lines = [*(drawing.row(name, values[name]) for name in sorted(others)), *self._call(values)]
        given = [values[name] for name in self.arguments]
        changed = deepcopy(given) if is_procedure else given
        try:
            result = inspect.unwrap(self.function)(*changed)
        except Exception as error:  # noqa: BLE001 - the user's code may raise anything
            return "\n".join([*lines, f"raises    {self._described(error)}"])
        values["result"] = tuple(changed) if is_procedure else result
        try:
            answer = self._ask(theorem, values, self.parameters)
        except Exception as error:  # noqa: BLE001 - a contract of the user may raise anything
            return "\n".join([*lines, drawing.row("returns", result), f"theorem   raises {self._described(error)}"])
        if isinstance(answer, tuple) and not self.parameters:
            found, expected = answer
            if found != expected:
                return "\n".join([*lines, drawing.row("found", found), drawing.row("expected", expected)])
        elif not answer:
            return "\n".join([*lines, drawing.row("returns", result)])
        raise NotReproduced(f"{theorem.__name__} holds when z3's counterexample is executed")

    def rejection(self, precondition: Function, question: Sequence[Truth], read: Read) -> str:
        """See a precondition reject the arguments, or raise an exception."""
        values = self._values(question, read)
        try:
            if not self._ask(precondition, values, self.parameters):
                return "\n".join(self._call(values))
        except Exception as error:  # noqa: BLE001 - the user's code may raise anything
            return "\n".join([*self._call(values), f"raises    {self._described(error)}"])
        raise NotReproduced(f"{precondition.__name__} holds when z3's counterexample is executed")

    def weakness(self, condition: Function, original: Function, question: Sequence[Truth], read: Read) -> str:
        """See a contract accept a result that the original's contract rejects."""
        values = self._values(question, read)
        try:
            is_weaker = self._ask(condition, values, self.parameters) and not self._ask(original, values, {})
        except Exception:  # noqa: BLE001 - the user's code may raise anything
            is_weaker = False
        if not is_weaker:
            raise NotReproduced(f"{condition.__name__} is not weaker when z3's counterexample is executed")
        return "\n".join([*self._call(values), drawing.row("accepted", values["result"])])

    def _call(self, values: Mapping[str, Any]) -> list[str]:
        return drawing.call(self.function.__name__, {name: values[name] for name in self.arguments})

    def _inputs_of(self, theorem: Function, parameters: Mapping[str, str]) -> list[str]:
        return [parameters.get(name, name) for name in inspect.signature(theorem).parameters]

    def _ask(self, theorem: Function, values: Mapping[str, Any], parameters: Mapping[str, str]) -> Any:
        return theorem(*(values[name] for name in self._inputs_of(theorem, parameters)))

    def _described(self, error: Exception) -> str:
        place = ""
        if found := self.port.place_of(error):
            file, line = found
            place = f" at {file}:{line}"
        return f"{type(error).__name__}{place}: {' '.join(str(error).splitlines()[:2])}"

    def _values(self, question: Sequence[Truth], read: Read) -> dict[str, Any]:
        """Return the arguments of a plain counterexample, or else of the one that z3 has found first."""
        read = plainest(question, self.inputs.wishes) or read
        return {name: real(value, read, self.port) for name, value in self.known.items()}


def real(value: Any, read: Callable[[Any], Any], port: Port) -> Any:
    """Build the port's own objects from a symbolic value and a model."""
    match value:
        case Optional(none, inner):
            return None if read(none) else real(inner, read, port)
        case Members(holds):
            return {slot for slot, is_member in holds.items() if read(is_member)}
        case Array(entries, length):
            return [real(entry, read, port) for entry in entries[: read(length)]]
        case Answer(identity):
            return read(identity)
        case tuple():
            return rebuilt(value, [real(part, read, port) for part in value])
        case Instance(class_name, fields):
            instance = object.__new__(port.structure(class_name))  # a constructor might change a field
            contents = {field: real(content, read, port) for field, content in fields.items()}
            if class_name == "Chain":
                above = contents.pop(ABOVE, None)
                contents.setdefault("parent", above if contents["bref"].type == BrefType.INDIRECT else None)
            for field, content in contents.items():
                setattr(instance, field, content)
            return instance
    return read(value)
