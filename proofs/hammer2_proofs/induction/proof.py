"""The induction: the start has the invariant, and so has every state that one step makes of a state that has it.

The interpreter turns the text of a step into a condition for each *failing path*: an assertion, an exception, a broken
contract, or an unsupported line, which it cannot translate exactly. z3 excludes them in the order of the program.

A *template* is a state whose values are unknowns, so it stands for all states at once. A step also fails if it leaves
a state outside the template, because the next step would not be proved for that state.

A *condition* is a number, and ``-condition`` is its negation. ``solve`` returns a model of conditions, or None.
``folders.proof`` calls ``prove`` for each step, family and number of nodes.
"""

from collections.abc import Set as AbstractSet
from functools import partial
from typing import Any, Final

from hammer2_plain import marks, vote
from hammer2_proofs.induction.counterexample import Chance, Counterexample
from hammer2_proofs.induction.fence import Fenced
from hammer2_proofs.induction.parts import InParts
from hammer2_proofs.induction.quorums import a_lemma_fails
from hammer2_proofs.induction.states import Family, Template
from hammer2_proofs.interpreter.circuit import (
    TRUE,
    Condition,
    Inquiry,
    Undecided,
    either,
    solve,
)
from hammer2_proofs.interpreter.runs import FailingPath, Unsupported
from hammer2_proofs.interpreter.shape import outside_the_template
from hammer2_proofs.interpreter.values import Items, Value, adopted, boolean
from hammer2_proofs.interpreter.visits import Statement, Visits, reached
from hammer2_proofs.port.folder import Port
from hammer2_proofs.theorem import liveness
from hammer2_proofs.theorem.invariant import check_invariant
from hammer2_proofs.theorem.nodes import Nodes
from hammer2_proofs.theorem.steps import PARAMETERS, STEPS, is_possible
from hammer2_proofs.theorem.theorem import Client

START: Final = "start"
NO_CHANGE: Final = "a change during a check of the theorem; let this function only read"


class Induction:
    """The proof for so many places and nodes of one family: masters and slaves, or soft masters and soft slaves."""

    def __init__(self, slots: int, places: int, family: str, port: Port) -> None:
        self._slots, self._port = slots, port
        self._seconds = 0.0
        self._proved_runs: list[tuple[Visits, Inquiry]] = []
        """Those of the last step: its visits, and the runs."""
        self._new_template = partial(Template, Family[family.upper()], slots, places)
        self._before = self._new_template().any_state()
        self._begin()
        self._flaws = self._check(self._before)
        """The ways in which the state before a step could lack the invariant."""
        self._counted = self._interpreter.of_the_theorem

    def _begin(self) -> None:
        self._template = self._new_template()
        self._after = self._template.any_state()  # all templates have the same unknowns, so this is a copy to change
        self._chances: list[Chance] = []
        self._interpreter = InParts({Nodes.happens: self._happens}, self._slots, self._port)
        # The goals on the votes prove the contracts of these functions. Their bodies run here too.
        self._interpreter.proved_elsewhere |= {vote.decide, vote.winners, marks.new_marks}

    def prove(self, name: str, seconds: float) -> str | None:
        """Prove the start or a step. Return None, or a program that breaks the theorem. Raises Undecided."""
        self._seconds, self._proved_runs = seconds, []
        if name == START:
            self._prove_start()
            return None
        for node in range(self._slots) if name == "resync" else [None]:  # z3 is much faster if it knows that node
            self._begin()
            arguments = [*map(self._template.any_argument, PARAMETERS[name])] if node is None else [node]
            if program := self._prove_step(name, arguments):
                return program
        return None

    def reached(self, wanted: AbstractSet[Statement], seconds: float) -> set[Statement]:
        """Return those of some statements that a run of the last proved step reaches."""
        found: set[Statement] = set()
        for visits, runs in self._proved_runs:
            found |= reached(wanted - found, visits, runs, seconds)
        return found

    def _prove_start(self) -> None:
        self._begin()
        if solve([a_lemma_fails(self._slots)], self._seconds):
            raise AssertionError("a lemma on quorums is false")
        if not solve(self._template.starts(), self._seconds):
            raise AssertionError("the proof would be vacuous, because there is no start")
        client = adopted(self._new_template().any_start(), {})
        failing_paths = self._check(client) + outside_the_template(self._before, client, "client")
        if found := self._first(Inquiry(self._template.starts()), failing_paths):
            raise Undecided(
                f"the start lacks the invariant: {found.cause}; keep the defaults of the plain port's structures"
            )

    def _prove_step(self, name: str, arguments: list[Value]) -> str | None:
        step, template, after = STEPS[name], self._template, self._after

        # Assume that the check of the invariant has no failing path, and that the step is possible.
        known: list[Condition] = []
        for failing in self._flaws:
            if isinstance(failing, Unsupported):  # it must not exclude a state, as an assertion does
                self._first(Inquiry(known), [failing])
            known.append(-failing.when)
        with self._interpreter.watching(NO_CHANGE):
            failing_paths, [(_, is_allowed)] = self._call(is_possible, self._before, name, *arguments)
        known.append(either(self._interpreter.truth(is_allowed), *[failing.when for failing in failing_paths]))
        if self._slots == 1 and not solve(known, self._seconds):  # on more nodes, the same steps are possible
            raise Undecided("no state with the invariant allows this step; restore the methods of structures.py")

        # Do as ``Run._step`` does, and check the invariant again. The lemmas are about the sets that these runs count.
        self._interpreter.visited.clear()
        if name == "heal":  # its parts keep the invariant, as parts.py explains
            with self._interpreter.using_the_lemmas(after, template, known):
                failing_paths += self._failing_paths_of(liveness.require_progress, after)
        else:
            with self._interpreter.proving_the_lemma(name, after):
                failing_paths += self._failing_paths_of(step, after, *arguments)
        visits, self._interpreter.visited = self._interpreter.visited, []
        if name != "heal":
            failing_paths += self._failing_paths_of(Client.end_step, after)
            failing_paths += self._check(after) + outside_the_template(self._before, after, "client")
        self._interpreter.of_the_theorem |= self._counted
        known += self._interpreter.lemmas([is_master for is_master, _ in self._before.masters.entries])
        runs = Inquiry(known)
        found = self._first(runs, failing_paths)
        if found is None:
            runs.assume(template.real())
            self._proved_runs.append((visits, runs))
            return None
        # Ask for a run that gets as far as this failure.
        known += [*(-failing.when for failing in failing_paths[: failing_paths.index(found)]), found.when]
        counterexample = Counterexample(name, template, self._before, arguments, self._chances, found)
        return counterexample.report(known, self._seconds)

    def _first(self, runs: Inquiry, failing_paths: list[FailingPath]) -> FailingPath | None:
        """Return the first failing path that a run can take. Raises Unfit if that is an unsupported line."""
        position = runs.first_possible([failing.when for failing in failing_paths], self._seconds)
        if position is not None and isinstance(failing_paths[position], Unsupported):
            unsupported = failing_paths[position]
            raise self._port.outside_the_dialect(unsupported.file, unsupported.line, unsupported.cause)
        return None if position is None else failing_paths[position]

    def _happens(self, interpreter: Fenced, _nodes: Value, fault: Value, slot: Value) -> Value:
        """Stand in for ``Nodes.happens``. Each fault that is possible gets a new unknown."""
        self._chances.append(Chance(interpreter.path, self._template.bit(), fault, slot))
        return boolean(self._chances[-1].answer)

    def _check(self, client: Value) -> list[FailingPath]:
        """Check the theorem and the invariant. If that changed the state, the next step would lack a proof."""
        with self._interpreter.watching(NO_CHANGE):
            return self._failing_paths_of(Client.check, client) + self._failing_paths_of(check_invariant, client)

    def _failing_paths_of(self, function: Any, *arguments: Value) -> list[FailingPath]:
        failing_paths, _ = self._call(function, *arguments)
        return failing_paths

    def _call(self, function: Any, *arguments: Value) -> tuple[list[FailingPath], Items]:
        self._interpreter.failures = []
        results = self._interpreter.under(TRUE, self._interpreter.call, function, *arguments)
        return self._interpreter.failures, results
