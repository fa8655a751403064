"""A *player* holds a state machine for one run. It knows the steps so far, and can take a step without Hypothesis.

For most machines a step is a call of a Hypothesis rule. Such a machine may have these attributes:

- ``drawn``: the values that it has drawn from the seeds among its arguments;
- ``simplifications``: the ways to simplify its arguments;
- ``shortcut``: a method that returns the rule and arguments of one step that repeats the last check.

A machine whose rules stand for other steps has a subclass in the registry.
"""

import inspect
from collections.abc import Callable, Collection, Iterable, Sequence
from copy import copy
from functools import cache, wraps
from pkgutil import resolve_name
from types import SimpleNamespace
from typing import Any

from hammer2_oracle.selfcheck.fuzz.examples import Step, require_types
from hammer2_oracle.selfcheck.fuzz.registry import MACHINES, PLAYERS
from hammer2_proofs.support.machines import Simplifications, StaleStepError


class Player:
    """Plays the Hypothesis rules of a machine."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.machine: Any = _recording(resolve_name(MACHINES[name]))()
        self.machine.rule_calls = []

    def steps(self) -> tuple[Step, ...]:
        """Return the steps that have begun, whether Hypothesis or ``take`` took them."""
        return tuple(self.machine.rule_calls)

    def drawn(self) -> Sequence[object]:
        """Return the values that the steps have drawn from their seeds."""
        return getattr(self.machine, "drawn", ())

    def signature_of(self, rule: str) -> object:
        """Return the function or named tuple whose annotations give the types of a step's arguments, or None."""
        state = self.machine.setup_state()
        return {known.function.__name__: known.function for known in (*state.initializers, *state.rules)}.get(rule)

    def check_types(self, step: Step) -> None:
        """Raise NoExampleError if an argument of a step has the wrong type."""
        if signature := self.signature_of(step.rule):
            require_types(step, signature)

    def take(self, step: Step) -> None:
        """Take a step, and check the invariants. Raise StaleStepError if the machine could not take it now."""
        state = self.machine.setup_state()
        rules = {rule.function.__name__: rule for rule in (*state.initializers, *state.rules)}
        require_rule(step, rules)
        rule = rules[step.rule]
        require_parameters(step, rule.arguments)
        is_in_turn = any(rule is other for other in self._initializers_left() or state.rules)
        if not (is_in_turn and self._meets(rule.preconditions)):
            raise not_enabled(step)
        rule.function(self.machine, **step.arguments)
        for invariant in self.machine.invariants:
            if (invariant.check_during_init or not self._initializers_left()) and self._meets(invariant.preconditions):
                invariant.function(self.machine)

    def _initializers_left(self) -> list[Any]:
        called = {step.rule for step in self.machine.rule_calls}
        return [rule for rule in self.machine.setup_state().initializers if rule.function.__name__ not in called]

    def _meets(self, preconditions: Iterable[Callable[[Any], bool]]) -> bool:
        return all(precondition(self.machine) for precondition in preconditions)

    def finish(self) -> None:
        """Run the final checks."""
        self.machine.teardown()

    def close(self) -> None:
        """Release what the run holds."""

    def simplifications(self) -> Simplifications:
        """Return the ways to simplify arguments."""
        return getattr(self.machine, "simplifications", {})

    def shortcuts(self) -> list[Step]:
        """Return single steps that may fail as the whole run did."""
        return [Step(*self.machine.shortcut())] if hasattr(self.machine, "shortcut") else []

    def other_starts(self) -> list[Step]:
        """Return first steps that are no simpler, but may make later steps needless."""
        return []

    def calls(self, steps: Sequence[Step]) -> list[str]:
        """Return the calls of the machine that take these steps, and check the invariants after each."""
        checks = [f"{invariant.function.__name__}()" for invariant in self.machine.invariants]
        return [call for step in steps for call in (str(step), *checks)]

    def program(self, steps: Sequence[Step]) -> str:
        """Return Python source that takes these steps, and then runs the final checks."""
        module, _, machine = MACHINES[self.name].partition(":")
        calls = [*self.calls(steps), "teardown()"]
        return "\n".join([f"from {module} import *", f"state = {machine}()", *(f"state.{call}" for call in calls)])


def new_player(name: str) -> Player:
    """Return a player with a new machine of that name."""
    kind: type[Player] = resolve_name(PLAYERS[name]) if name in PLAYERS else Player
    return kind(name)


def require_rule(step: Step, rules: Collection[str]) -> None:
    """Raise StaleStepError unless the step names one of these rules."""
    if step.rule not in rules:
        raise StaleStepError(f"the machine has no rule {step.rule!r}")


def require_parameters(step: Step, parameters: Collection[str]) -> None:
    """Raise StaleStepError unless the step has exactly these arguments. A default value might have changed."""
    if {*step.arguments} != {*parameters}:
        raise StaleStepError(f"the rule {step.rule!r} now has the parameters ({', '.join(parameters)})")


def not_enabled(step: Step) -> StaleStepError:
    """Return the error for a step that the machine's state does not allow."""
    return StaleStepError(f"{step} is not enabled")


def parameters_of(function: Callable[..., object]) -> dict[str, object]:
    """Return the parameters of a function or method, with their defaults."""
    parameters = inspect.signature(function).parameters
    return {name: parameter.default for name, parameter in parameters.items() if name != "self"}


@cache
def _recording(machine_class: Any) -> Any:  # noqa: ANN401 - Hypothesis has no public type for a machine's rules
    """Return a subclass whose rules note their calls in ``rule_calls``."""

    def noting(rule: Any) -> Any:  # noqa: ANN401 - the class of a rule is private to Hypothesis
        @wraps(rule.function)
        def function(machine: Any, **arguments: object) -> object:  # noqa: ANN401 - a class made at run time
            in_order = {name: arguments[name] for name in order if name in arguments}
            machine.rule_calls.append(Step(rule.function.__name__, in_order))
            return rule.function(machine, **arguments)

        order = parameters_of(rule.function)
        noting_rule = copy(rule)
        noting_rule.function = function
        return noting_rule

    plain = machine_class.setup_state()
    state = SimpleNamespace(
        rules=[*map(noting, plain.rules)], initializers=[*map(noting, plain.initializers)], invariants=plain.invariants
    )
    return type(machine_class.__name__, (machine_class,), {"setup_state": staticmethod(lambda: state)})
