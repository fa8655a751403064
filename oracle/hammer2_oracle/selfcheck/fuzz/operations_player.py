"""A step of ``operations`` carries the faults that it has met, so that they are shrunk with it, and printed by name."""

from collections.abc import Sequence
from typing import Final

from hammer2_oracle.selfcheck.fuzz.examples import NoExampleError, Step
from hammer2_oracle.selfcheck.fuzz.player import Player, not_enabled
from hammer2_proofs.original.operations.machine import KNOWN_TO_0_12
from hammer2_proofs.original.operations.programs import WORLDS
from hammer2_spec.semantics import Semantics, parse_stored

_FAULTS: Final = "faults"


class OperationsPlayer(Player):
    """The steps of earlier releases have no faults, and draw them from the seed of ``begin``."""

    def steps(self) -> tuple[Step, ...]:
        """See ``Player``. They no longer depend on the seed."""
        steps = [*super().steps()]
        if steps:
            steps[0] = Step(steps[0].rule, steps[0].arguments | {"seed": 0, "bad": 0})
        for position, faults in enumerate(self.machine.faults, start=1):
            if faults:
                steps[position] = Step(steps[position].rule, steps[position].arguments | {_FAULTS: faults})
        return tuple(steps)

    def check_types(self, step: Step) -> None:
        """See ``Player``."""
        super().check_types(step)
        if not isinstance(step.arguments.get(_FAULTS, {}), dict):
            raise NoExampleError(f"the faults of {step.rule} have the wrong type")

    def take(self, step: Step) -> None:
        """See ``Player``."""
        if self.machine.rule_calls:
            self.machine.with_faults(step.arguments.get(_FAULTS, {}))
        elif _FAULTS in step.arguments:
            raise not_enabled(step)
        super().take(_without_faults(_with_its_count(_with_its_repairs(step))))

    def other_starts(self) -> list[Step]:
        """See ``Player``. Another world of the same size may begin in a state that took several steps to build."""
        rule, arguments = self.steps()[0]
        size = len(WORLDS[arguments["world"]].specs)
        return [Step(rule, arguments | {"world": name}) for name, world in WORLDS.items() if len(world.specs) == size]

    def calls(self, steps: Sequence[Step]) -> list[str]:
        """See ``Player``. The client checks the invariant after each operation, so that needs no line."""
        calls = []
        for step in steps:
            faults = step.arguments.get(_FAULTS)
            calls.append(f"with_faults({faults!r}).{_without_faults(step)}" if faults else str(step))
        return calls


def _with_its_repairs(step: Step) -> Step:
    """Translate the first step of a run that a release up to 0.11.0 has saved.

    Releases up to 0.9.0 have saved no version, and 0.10.0 no choice of repairs.
    """
    arguments = step.arguments.copy()
    version, as_in_the_store = arguments.pop("version", 1), arguments.pop("as_in_the_store", False)
    if step.rule != "begin" or "without" in arguments or version not in (1, 2):
        return step
    repairs = parse_stored("repaired-2" if as_in_the_store or version == 1 else "repaired-3")
    without = tuple(name for name in Semantics._fields[:KNOWN_TO_0_12] if not getattr(repairs, name))
    return Step(step.rule, arguments | {"without": without})


def _with_its_count(step: Step) -> Step:
    """Releases up to 0.12.0 have not saved the number of their repairs."""
    if step.rule != "begin" or "known" in step.arguments:
        return step
    return Step(step.rule, step.arguments | {"known": KNOWN_TO_0_12})


def _without_faults(step: Step) -> Step:
    return Step(step.rule, {name: value for name, value in step.arguments.items() if name != _FAULTS})
