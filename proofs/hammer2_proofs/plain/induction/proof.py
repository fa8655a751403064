"""The induction: the start has the invariant, and so has every state that one step makes of a state that has it."""

import inspect
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from hammer2_plain import marks, vote
from hammer2_proofs.engines.interpreter.circuit import TRUE, Condition, Model, Undecided, either, solve
from hammer2_proofs.engines.interpreter.interpreter import Interpreter
from hammer2_proofs.engines.interpreter.runs import Ending, Refusal
from hammer2_proofs.engines.interpreter.shape import misfits
from hammer2_proofs.engines.interpreter.unknowns import Unknowns
from hammer2_proofs.engines.interpreter.values import Value, adopted, any_of, boolean, options
from hammer2_proofs.plain.induction.states import FILE_TYPES, Family, any_content, any_start, any_state
from hammer2_proofs.plain.sequences.invariant import check_invariant
from hammer2_proofs.plain.sequences.nodes import Nodes
from hammer2_proofs.plain.sequences.theorem import AT_ANY_TIME, WITH_A_LOCK, WITHOUT_A_LOCK, Client

STEPS: Final = (*AT_ANY_TIME, *WITHOUT_A_LOCK, *WITH_A_LOCK)


class Chance(NamedTuple):
    """A call of ``Nodes.happens``."""

    path: Condition
    answer: Condition
    fault: Value
    slot: Value


class Step:
    """One step from any state that has the invariant, with any arguments and any faults."""

    def __init__(self, name: str, family: Family, slots: int) -> None:
        self.name = name
        self.unknowns = Unknowns()
        self.before, assumed = any_state(Unknowns(), family, slots), any_state(Unknowns(), family, slots)
        after = any_state(self.unknowns, family, slots)
        known = {
            "node": self.unknowns.one_of(*range(slots)),
            "content": any_content(self.unknowns),
            "epoch": self.unknowns.number(),
        }
        step = getattr(Client, name)
        self.arguments = [known[parameter] for parameter in [*inspect.signature(step).parameters][1:]]
        self.chances: list[Chance] = []
        self.interpreter = Interpreter({Nodes.happens: self._happens})
        self.interpreter.proved_elsewhere |= {vote.decide, vote.winners, marks.new_marks}

        is_locked = any_of([(when, file) for when, file in options(assumed.file) if file is not None])
        self.hypotheses = [TRUE if name in AT_ANY_TIME else is_locked if name in WITH_A_LOCK else -is_locked]
        self.assumed = self._endings(check_invariant, assumed)
        self.of_the_step = self._endings(step, after, *self.arguments) + self._endings(Client.check, after)
        self.of_the_invariant = self._endings(check_invariant, after)
        self.of_the_shape = misfits(self.before, after, "client")

    def _happens(self, interpreter: Interpreter, _nodes: Value, fault: Value, slot: Value) -> Value:
        self.chances.append(Chance(interpreter.path, self.unknowns.bit(), fault, slot))
        return boolean(self.chances[-1].answer)

    def _endings(self, function: Any, *arguments: Value) -> list[Ending]:
        self.interpreter.failures = []
        self.interpreter.under(TRUE, self.interpreter.call, function, *arguments)
        return self.interpreter.failures
