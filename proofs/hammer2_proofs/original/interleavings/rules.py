"""Hypothesis rules whose arguments come from short lists, so that they can be drawn and also enumerated.

A Hypothesis strategy cannot list its values. ``finite_rule`` therefore takes, for each argument, a function that lists
them, and derives the strategy and the precondition from it. Random testing and exhaustive search thus share one
definition of the rules. Each call is recorded, so that a failure can be printed as a program.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import wraps
from itertools import product
from typing import Any, NamedTuple, TypeVar, cast

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, precondition, rule

Method = TypeVar("Method", bound=Callable[..., None])
Choices = Callable[[Any], Sequence[object]]
"""Returns the values that an argument may take in the machine's present state."""


class Step(NamedTuple):
    """One call of a rule."""

    rule: str
    arguments: tuple[tuple[str, object], ...]

    def __str__(self) -> str:
        return f"{self.rule}({', '.join(f'{name}={value!r}' for name, value in self.arguments)})"


def finite_rule(**choices: Choices) -> Callable[[Method], Method]:
    """Declare a Hypothesis rule, which is enabled while each of its arguments has a choice."""

    def is_enabled(machine: FiniteMachine) -> bool:
        return all(values(machine) for values in choices.values())

    def decorate(method: Method) -> Method:
        @wraps(method)
        def recorded(machine: FiniteMachine, *positional: object, **named: object) -> None:
            arguments = dict(zip(choices, positional, strict=False)) | named
            in_order = tuple((name, arguments[name]) for name in choices if name in arguments)
            machine.steps.append(Step(method.__name__, in_order))
            method(machine, *positional, **named)
            machine.observe()

        vars(recorded)["choices"] = choices
        strategies: dict[str, Any] = {
            name: st.runner().map(values).flatmap(st.sampled_from) for name, values in choices.items()
        }
        as_rule: Callable[..., Any] = rule(**strategies)
        return cast("Method", precondition(is_enabled)(as_rule(recorded)))

    return decorate


class FiniteMachine(RuleBasedStateMachine):
    """A state machine of finite rules, which a search can drive as Hypothesis does."""

    def __init__(self) -> None:
        super().__init__()
        self.steps: list[Step] = []
        """The steps so far."""

    def observe(self) -> None:
        """Take note of the effects of a step, before the invariants are checked."""

    def enabled_steps(self) -> Iterator[Step]:
        """Yield every step that Hypothesis could draw next."""
        for declared in self.rules:
            choices: Mapping[str, Choices] = declared.function.choices
            for values in product(*(values_of(self) for values_of in choices.values())):
                yield Step(declared.function.__name__, tuple(zip(choices, values, strict=True)))

    def take(self, step: Step) -> None:
        """Call a rule."""
        getattr(self, step.rule)(**dict(step.arguments))

    def check(self) -> None:
        """Check all invariants. Raises AssertionError, with the name of the first one that is violated."""
        for declared in self.invariants:
            try:
                declared.function(self)
            except AssertionError as violation:
                violation.args = (f"{declared.function.__name__} is violated: {violation}",)
                raise
