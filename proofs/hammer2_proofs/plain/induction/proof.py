"""The induction: the start has the invariant, and so has every state that one step makes of a state that has it.

The interpreter turns the text of a step into conditions for all its *endings*: assertions, exceptions, contracts and
*refusals*, which are lines that it cannot translate exactly. z3 excludes them one by one, in the order of the program.

A *template* is a state whose values are unknowns, so it stands for all states at once. ``misfits`` adds the endings in
which a step leaves a state that the template cannot express, because the next step would not be proved for that state.

A *condition* is a number, and ``-condition`` is its negation. ``solve`` returns a model of conditions, or None.
run.py calls ``prove`` for each step, family and number of nodes.
"""

import inspect
from typing import Any, Final

from hammer2_plain import marks, vote
from hammer2_proofs.engines.interpreter.circuit import TRUE, Condition, Undecided, either, first_possible, solve
from hammer2_proofs.engines.interpreter.runs import Ending, Refusal
from hammer2_proofs.engines.interpreter.shape import misfits
from hammer2_proofs.engines.interpreter.values import Value, adopted, any_of, boolean, options
from hammer2_proofs.plain.folder import Port
from hammer2_proofs.plain.induction.counterexample import Chance, Counterexample
from hammer2_proofs.plain.induction.quorums import Counting, a_lemma_fails
from hammer2_proofs.plain.induction.states import FILE_TYPES, Family, Template
from hammer2_proofs.plain.sequences.invariant import check_invariant
from hammer2_proofs.plain.sequences.nodes import Nodes
from hammer2_proofs.plain.sequences.theorem import WITH_A_LOCK, WITHOUT_A_LOCK, Client

START: Final = "start"
COVERAGE_SLOTS: Final = 2
"""Two nodes reach every function that more would, and cost little."""


class Induction:
    """The proof for so many nodes of one family: masters and slaves, or soft masters and soft slaves."""

    def __init__(self, slots: int, family: str, port: Port) -> None:
        self._family, self._slots, self._port = Family[family.upper()], slots, port
        self._seconds = 0.0
        self.reached: set[tuple[str, int]] = set()
        """The files and lines of the port that the proved runs pass."""
        self._template = self._new_template()
        self._chances: list[Chance] = []
        self._interpreter = Counting({Nodes.happens: self._happens}, slots)
        # The goals on the votes prove the contracts of these functions. Their bodies run here too.
        self._interpreter.proved_elsewhere |= {vote.decide, vote.winners, marks.new_marks}

    def prove(self, name: str, seconds: float) -> str | None:
        """Prove the start or a step. Return None, or a program that breaks the theorem. Raises Undecided."""
        self._seconds = seconds
        if name != START:
            return self._prove_step(name)
        if solve([a_lemma_fails(self._slots)], self._seconds):
            raise AssertionError("a lemma on quorums is false")
        for file_type in FILE_TYPES:
            self._prove_start(file_type)
        return None

    def _prove_start(self, file_type: int) -> None:
        template = self._new_template()
        client = adopted(template.any_start(file_type), {})
        endings = self._endings(check_invariant, client) + misfits(self._template.any_state(), client, "client")
        if found := self._first([either(*template.masters)], endings):
            raise Undecided(f"the start lacks the invariant: {found.cause}")

    def _prove_step(self, name: str) -> str | None:
        step, template = getattr(Client, name), self._template
        # All templates have the same unknowns, so these are three copies of one state. The step changes the last.
        before, assumed, after = (each.any_state() for each in (self._new_template(), self._new_template(), template))
        arguments = [template.any_argument(parameter) for parameter in [*inspect.signature(step).parameters][1:]]

        # Assume that the step is allowed, and that the check of the invariant has none of its endings.
        is_locked = any_of([(when, file) for when, file in options(assumed.file) if file is not None])
        known = [is_locked if name in WITH_A_LOCK else -is_locked if name in WITHOUT_A_LOCK else TRUE]
        for ending in self._endings(check_invariant, assumed):
            if isinstance(ending, Refusal):  # it must not exclude a state, as an assertion does
                self._first(known, [ending])
            known.append(-ending.when)
        if not solve(known, self._seconds):  # such a proof would be vacuous
            raise AssertionError("no state has the invariant")

        # Take the step, and check the invariant again. The lemmas are about the sets that these runs count.
        endings = self._endings(step, after, *arguments) + self._endings(check_invariant, after)
        endings += misfits(before, after, "client")
        known += self._interpreter.lemmas(template.masters)
        found = self._first(known, endings)
        if found is None:
            if self._slots <= COVERAGE_SLOTS:
                self._note_the_reached_lines(known)
            return None
        # Ask for a run that gets as far as this ending.
        known += [*(-ending.when for ending in endings[: endings.index(found)]), found.when]
        return Counterexample(name, template, before, arguments, self._chances, found).report(known, self._seconds)

    def _note_the_reached_lines(self, known: list[Condition]) -> None:
        """The interpreter also visits branches that no run can take, and a proof says nothing about those."""
        visits = [visit for visit in self._interpreter.visited if self._port.has(visit[0])]
        while model := solve([*known, either(*[path for _, _, path in visits])], self._seconds):
            self.reached |= {(file, line) for file, line, path in visits if model.holds(path)}
            visits = [visit for visit in visits if visit[:2] not in self.reached]

    def _first(self, known: list[Condition], endings: list[Ending]) -> Ending | None:
        """Return the first ending that a run can have. Raises Unfit if that is a refusal."""
        position = first_possible(known, [ending.when for ending in endings], self._seconds)
        if position is not None and isinstance(endings[position], Refusal):
            refusal = endings[position]
            raise self._port.outside_the_dialect(refusal.file, refusal.line, refusal.cause)
        return None if position is None else endings[position]

    def _new_template(self) -> Template:
        return Template(self._family, self._slots)

    def _happens(self, interpreter: Counting, _nodes: Value, fault: Value, slot: Value) -> Value:
        """Stand in for ``Nodes.happens``. Each fault that is possible gets a new unknown."""
        self._chances.append(Chance(interpreter.path, self._template.bit(), fault, slot))
        return boolean(self._chances[-1].answer)

    def _endings(self, function: Any, *arguments: Value) -> list[Ending]:
        self._interpreter.failures = []
        self._interpreter.under(TRUE, self._interpreter.call, function, *arguments)
        return self._interpreter.failures
