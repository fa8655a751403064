"""The steps of ``disks`` are those of its program, because a rule takes several, and each can get aimed faults."""

from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from hammer2_oracle.selfcheck.fuzz.examples import Step
from hammer2_oracle.selfcheck.fuzz.player import Player, not_enabled, require_parameters, require_rule
from hammer2_proofs.plain.disks.machine import FIRST_STEPS
from hammer2_proofs.plain.disks.run import EVENTS, ON_PATHS, STORING
from hammer2_proofs.plain.sequences import program

_BEGIN: Final = "begin"


class _Call(NamedTuple):
    arguments: tuple[Any, ...]
    faults: tuple[tuple[int, str, int], ...]


class DisksPlayer(Player):
    """The first step is the machine's own, and stores the first file."""

    def steps(self) -> tuple[Step, ...]:
        """See ``Player``."""
        later = self.machine.program.steps[len(FIRST_STEPS) :] if self.machine.rule_calls else ()
        return (*self.machine.rule_calls[:1], *(Step(name, _Call(*call)._asdict()) for name, *call in later))

    def signature_of(self, rule: str) -> object:
        """See ``Player``."""
        return super().signature_of(rule) if rule == _BEGIN else _Call

    def take(self, step: Step) -> None:
        """See ``Player``."""
        if step.rule == _BEGIN:
            super().take(step)
            return
        require_rule(step, ON_PATHS + STORING + EVENTS)
        require_parameters(step, _Call._fields)
        if not self.machine.rule_calls:
            raise not_enabled(step)
        call = _Call(**step.arguments)
        self.machine.take(step.rule, *call.arguments, faults=call.faults, is_aimed=False)

    def calls(self, steps: Sequence[Step]) -> list[str]:
        """See ``Player``. Each step checks itself."""
        later = (str(program.Step(rule, **call)).removeprefix("run.") for rule, call in steps[1:])
        return [str(steps[0]), *later]
