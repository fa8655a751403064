"""Call functions, with their icontract decorators."""

import builtins
import dataclasses
import inspect
from collections.abc import Callable, Mapping
from functools import partial
from types import BuiltinFunctionType, FunctionType
from typing import Any, Final

import icontract

from hammer2_proofs.interpreter import limits
from hammer2_proofs.interpreter.circuit import FALSE, TRUE
from hammer2_proofs.interpreter.expressions import UNBOUND, is_one_of
from hammer2_proofs.interpreter.runs import Frame, Stop, Unsupported
from hammer2_proofs.interpreter.source import body_of
from hammer2_proofs.interpreter.statements import Statements
from hammer2_proofs.interpreter.values import Method, Value

CHECKER: Final = icontract.require(lambda: True, enabled=True)(lambda: None).__code__
"""The code that all functions with contracts share."""
RESERVED: Final = frozenset(("_ARGS", "_KWARGS", "result", "OLD"))


class Old:
    """The snapshots of a call."""


class Interpreter(Statements):
    """Interprets every Python function that it meets, except those in ``stubs``.

    Use ``under(TRUE, call, function, *arguments)``, and then exclude all ``failures``. That may raise ``Refused``.
    A stub gets the interpreter, and then the value of each parameter.
    """

    def __init__(self, stubs: Mapping[Any, Callable[..., Value]]) -> None:
        super().__init__()
        self.stubs = stubs
        self.proved_elsewhere: set[Any] = set()
        """The functions whose postconditions are not checked."""
        self._active: list[FunctionType] = []

    def call(self, function: Value, /, *arguments: Value, **keywords: Value) -> Value:
        """Call a leaf."""
        if isinstance(function, Method):
            if isinstance(function.function, str):
                keywords = self._with_a_key(keywords) if function.function == "sort" else keywords
                return self.method(function.owner, function.function, [*arguments], keywords)
            return self.call(function.function, function.owner, *arguments, **keywords)
        if function is dataclasses.replace and len(arguments) == 1:
            return self.each(partial(self.replaced, keywords), *arguments)
        if isinstance(function, FunctionType):
            bare = vars(function)["__wrapped__"] if function.__code__ is CHECKER else function
            if not isinstance(bare, FunctionType):
                self.refuse("a contract on something that is no function")
            names = self.bind(bare, arguments, keywords)
            if function in self.stubs:
                return self.stubs[function](self, *names.values())
            return self.run(function, names) if bare is function else self._run_with_contracts(function, names)
        if isinstance(function, (type, BuiltinFunctionType)) and is_one_of(function, *vars(builtins).values()):
            return self.builtin(function.__name__, [*arguments], self._with_a_key(keywords))
        if isinstance(function, type):
            return self.construct(function, arguments, keywords)
        return self.refuse(f"a call of {self.described(function)}")

    def _with_a_key(self, keywords: dict[str, Value]) -> dict[str, Value]:
        """Make a key function native, as that of a lambda is already."""
        if "key" not in keywords or isinstance(keywords["key"], partial):
            return keywords
        return keywords | {"key": lambda item: self.each(lambda leaf: self.call(leaf, item), keywords["key"])}

    def run(self, function: FunctionType, names: dict[str, Value]) -> Value:
        """Execute the body of a function."""
        code, caller = function.__code__, self.frame
        if len(self._active) >= limits.CALLS:
            self.refuse(f"calls that are nested more than {limits.CALLS} deep")
        try:
            body = body_of(code.co_filename, code)
        except limits.Refused as refused:
            self.failures.append(Unsupported(self.path, refused.file, refused.line, refused.cause))
            raise Stop from None
        variables = dict.fromkeys(sorted(body.variables), UNBOUND) | names
        frame = Frame(code.co_filename, code.co_firstlineno, function.__globals__, variables, self.path)
        self.frame = frame
        self._active.append(function)
        try:
            self.block(body.statements)
        except RecursionError:
            raise limits.Refused(frame.file, frame.line, "calls and syntax that are nested too deeply") from None
        finally:
            self.frame = caller
            self._active.pop()
        if frame.live == FALSE:
            return self.join(frame.returned)
        return self.join([*frame.returned, (frame.live, None)])

    def _run_with_contracts(self, checker: Any, names: dict[str, Value]) -> Value:
        function = checker.__wrapped__
        if checker in self._active:
            self.refuse(f"{function.__name__} is called while it runs, and icontract then skips its contracts")
        if function.__code__.co_flags & inspect.CO_VARARGS or RESERVED & names.keys():
            self.refuse(f"{function.__name__} has contracts, and a parameter that icontract treats specially")
        self._active.append(checker)
        try:
            for group in checker.__preconditions__:
                self._check(group, names, f"a precondition of {function.__name__}")
            old = self.snapshots(checker, names)
            result = self.run(function, names)
            if checker not in self.proved_elsewhere:
                names = names | old | {"result": result}
                self._check(checker.__postconditions__, names, f"a postcondition of {function.__name__}")
        finally:
            self._active.pop()
        return result

    def snapshots(self, checker: Any, names: Mapping[str, Value]) -> dict[str, Value]:
        """Return ``OLD`` by its name, if a function has snapshots and postconditions."""
        if not checker.__postconditions__:
            return {}
        old = Old()
        for snapshot in checker.__postcondition_snapshots__:
            vars(old)[snapshot.name] = self.evaluate(snapshot.capture, names)
        return {"OLD": old} if vars(old) else {}

    def _check(self, contracts: list[Any], names: dict[str, Value], what: str) -> None:
        for contract in contracts:
            holds = self.truth(self.evaluate(contract.condition, names))
            if holds != TRUE:
                self.fail_if(-holds, f"{what}: {contract.description or contract.condition.__name__}")

    def evaluate(self, condition: Any, names: Mapping[str, Value]) -> Value:
        """Call a contract or a snapshot with the arguments that it names."""
        if not isinstance(condition, FunctionType) or condition.__code__ is CHECKER:
            self.refuse("a contract that is no plain function")
        parameters = self.signature(condition).parameters
        if missing := parameters.keys() - names.keys():
            self.refuse(f"the contract {condition.__name__} takes {min(missing)}, which is no argument")
        with self.watching("a contract that changes something"):
            return self.call(condition, **{name: names[name] for name in parameters})
