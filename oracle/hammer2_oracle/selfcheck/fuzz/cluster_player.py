"""The steps of ``cluster`` are its setup and the rules of ``System``. Its choices depend on the scenarios."""

from collections.abc import Callable, Sequence
from typing import Final

from hammer2_oracle.selfcheck.fuzz.examples import Step
from hammer2_oracle.selfcheck.fuzz.player import Player, not_enabled, parameters_of, require_parameters, require_rule
from hammer2_proofs.store.stateful.programs import Program
from hammer2_proofs.store.stateful.scenarios import RULES, Setup
from hammer2_proofs.store.stateful.simulator.world import DISKS
from hammer2_proofs.store.stateful.system import System
from hammer2_proofs.support.machines import StaleStepError

_OPEN: Final = "open_store"


class ClusterPlayer(Player):
    """The first step has the fields of the setup as its arguments."""

    def steps(self) -> tuple[Step, ...]:
        """See ``Player``."""
        if not self.machine.rule_calls:
            return ()
        calls = (Step(rule, _named(getattr(System, rule), values)) for rule, values in self.machine.program.steps)
        return (Step(_OPEN, self.machine.setup._asdict()), *calls)

    def signature_of(self, rule: str) -> object:
        """See ``Player``."""
        if rule == _OPEN:
            return Setup
        return getattr(System, rule) if rule in RULES else None

    def take(self, step: Step) -> None:
        """See ``Player``."""
        require_rule(step, (_OPEN, *RULES))
        if step.rule == _OPEN:
            require_parameters(step, Setup._fields)
            setup = Setup(**step.arguments)
            if setup.disks not in [*DISKS]:
                raise StaleStepError(f"the simulation has no disks {setup.disks!r}")
            super().take(Step(_OPEN, {"opening": Program(setup, ())}))
            return
        parameters = parameters_of(getattr(System, step.rule))
        require_parameters(step, parameters)
        if not self.machine.rule_calls:
            raise not_enabled(step)
        self.machine.take((step.rule, tuple(step.arguments[name] for name in parameters)))

    def finish(self) -> None:
        """See ``Player``."""
        self.machine.finish()

    def close(self) -> None:
        """See ``Player``."""
        self.machine.close()

    def program(self, steps: Sequence[Step]) -> str:
        """See ``Player``."""
        return str(program_of(steps))


def program_of(steps: Sequence[Step]) -> Program:
    """Return the program of the simulation that takes the steps of a run."""
    opening, *others = steps
    return Program(Setup(**opening.arguments), tuple((rule, tuple(arguments.values())) for rule, arguments in others))


def _named(rule: Callable[..., object], values: Sequence[object]) -> dict[str, object]:
    """Return all arguments of a call, also those that it leaves to their defaults."""
    defaults = parameters_of(rule)
    return defaults | dict(zip(defaults, values, strict=False))
