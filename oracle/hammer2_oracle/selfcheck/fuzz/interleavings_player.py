"""The steps of ``interleavings`` are its bounds and the steps on the cluster. A ticket depends on the weights."""

from collections.abc import Sequence
from typing import Final

from hammer2_oracle.selfcheck.fuzz.examples import Step
from hammer2_oracle.selfcheck.fuzz.player import Player, not_enabled, require_parameters
from hammer2_proofs.original.interleavings import Bounds
from hammer2_proofs.original.interleavings.subject import Step as MachineStep
from hammer2_proofs.support.machines import Simplifications, StaleStepError
from hammer2_proofs.support.shrinking import without_blocks

_START: Final = "start"
_SIMPLIFICATIONS: Final[Simplifications] = {
    **dict.fromkeys(("slaves", "soft_masters", "soft_slaves", "client", "node"), range),
    **dict.fromkeys(("masters", "clients", "entries"), lambda number: range(1, number)),
    **dict.fromkeys(("crash_seed", "size", "during"), lambda _: [None]),
    **dict.fromkeys(("shared", "halfway", "from_memory"), lambda _: [False]),
    "phases": lambda _: [Bounds().phases],
    "extras": lambda extras: [(), *without_blocks(extras)],
}


class InterleavingsPlayer(Player):
    """The first step has the fields of the bounds as its arguments."""

    def steps(self) -> tuple[Step, ...]:
        """See ``Player``."""
        start = [Step(_START, call.arguments["bounds"]._asdict()) for call in self.machine.rule_calls[:1]]
        return (*start, *(Step(rule, dict(arguments)) for rule, arguments in self.machine.steps))

    def signature_of(self, rule: str) -> object:
        """See ``Player``. Any other step is taken only if it equals an enabled one."""
        return Bounds if rule == _START else None

    def take(self, step: Step) -> None:
        """See ``Player``."""
        if step.rule == _START:
            require_parameters(step, Bounds._fields)
            super().take(Step(_START, {"bounds": Bounds(**step.arguments)}))
            return
        if not self.machine.rule_calls:
            raise not_enabled(step)
        if not self.machine.take_if_enabled(MachineStep.of(step.rule, **step.arguments)):
            raise StaleStepError(f"{step} is not enabled, or is no longer a step of the machine")

    def finish(self) -> None:
        """See ``Player``."""
        if self.machine.rule_calls:
            self.machine.recover()

    def close(self) -> None:
        """See ``Player``."""
        if hasattr(self.machine, "cluster"):
            self.machine.cluster.close()

    def simplifications(self) -> Simplifications:
        """See ``Player``."""
        return _SIMPLIFICATIONS

    def program(self, steps: Sequence[Step]) -> str:
        """See ``Player``."""
        start, *others = steps
        calls = [f"start({Bounds(**start.arguments)!r})", *others, "check()", "recover()"]
        opening = [
            "from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine",
            f"machine = InterleavingMachine({self.machine.semantics!r})",
        ]
        return "\n".join([*opening, *(f"machine.{call}" for call in calls)])
