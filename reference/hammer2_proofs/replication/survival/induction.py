"""The proof of the abstract protocol for any size: its invariants are inductive, and imply the theorem.

There are three kinds of goals: each invariant holds at the start, each action keeps each invariant, and the invariants
imply the theorem. A goal assumes only its own invariant and those that ``SUPPORT`` lists for it, which keeps the
queries small. Leaving one out can make the proof fail, but cannot make it invalid. The *history* is ghost state, which
invariants may read and actions do not.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from typing import Any, Final, NamedTuple

from hammer2_models.replication.survival import ACTIONS, THEOREM, State
from hammer2_proofs.replication.survival import history, logic
from hammer2_proofs.replication.survival.history import History
from hammer2_proofs.replication.survival.invariants import (
    ASSUMED_BY_RECOVERY,
    INSTANTIATED,
    INVARIANTS,
    LEMMAS_OF_WINNING,
    committed_versions_form_a_chain,
    equal_tids_have_equal_writes,
)
from hammer2_proofs.replication.survival.logic import CLIENT, MAJORITY, MASTER, TID, parameters, symbolic
from hammer2_proofs.replication.survival.small import Reader, Small, described
from hammer2_proofs.replication.survival.support import SUPPORT
from hammer2_proofs.smt import values
from hammer2_proofs.smt.obligations import SOLVERS, Obligation, find_model
from hammer2_proofs.smt.regressions import Undecided
from hammer2_proofs.smt.unbounded import Element, Subset, for_all
from hammer2_proofs.smt.values import Truth, disjunction, negation

CONSEQUENCES: Final = (*THEOREM, committed_versions_form_a_chain, equal_tids_have_equal_writes, *ASSUMED_BY_RECOVERY)
Function = Callable[..., Any]


class Goal(NamedTuple):
    """An obligation, with the terms that describe a counterexample to it."""

    obligation: Obligation
    claim: Function
    state: State
    action: Function | None
    arguments: dict[str, Any]
    """The arguments of the action."""
    instance: dict[str, Any]
    """The arguments of the invariant."""
    enabled: Truth
    """The guard of the action, or the condition on the initial history."""


def _name(invariant: Function) -> str:
    return invariant.__name__.replace("_", " ")


def _arbitrary(function: Function, prefix: str) -> dict[str, Any]:
    """Return constants for the parameters of an action or invariant."""
    kinds = parameters(function)
    return {name: symbolic(f"{prefix}.{name}", kind) for name, kind in kinds.items() if kind not in (State, History)}


class Induction:
    """The obligations of the abstract protocol."""

    def __init__(self) -> None:
        self._lifter = logic.lifter()
        self._small = Small(clients=2, epochs=3, tids=4, writes=2)
        self.state: Any = symbolic("s", State)
        self.history: Any = symbolic("h", History)._replace(tids=Subset(TID, lambda _: True))
        self._universal: dict[Function, Truth] = {}
        self._instances: dict[tuple[Function, int], tuple[Element, Truth]] = {}

    def _lift(self, function: Function, *arguments: Any) -> Any:  # noqa: ANN401 - symbolic
        result = self._lifter.lift(function, *arguments)
        for demanded in self._lifter.demanded:
            raise ValueError(f"{demanded.place}: may raise: {demanded.what}")
        return result

    def _holds(self, invariant: Function, state: State, past: History, instance: Sequence[Element]) -> Truth:
        given = (state, past) if History in parameters(invariant).values() else (state,)
        return self._lift(
            invariant,
            *given,
            *(logic.members(element) if element.domain is MAJORITY else element for element in instance),
        )

    @cached_property
    def _axioms(self) -> tuple[Truth, ...]:
        return logic.axioms()

    def _quantified(self, invariant: Function) -> Truth:
        """Return an invariant of the state before a step, for all values of its parameters."""
        if invariant not in self._universal:
            variables = list(_arbitrary(invariant, "all").values())
            self._universal[invariant] = for_all(variables, self._holds(invariant, self.state, self.history, variables))
        return self._universal[invariant]

    def _assumed(self, claim: Function, arguments: Sequence[Any]) -> Iterator[Truth]:
        """Yield the invariants that support a claim. Some are instantiated for these values, and what they hold."""
        terms = [self.history.newest, *(element for element in arguments if isinstance(element, Element))]
        for element in list(terms):
            if element.domain is CLIENT:
                terms += [self.state.clients.at(element).version.tid, self.state.clients.at(element).epoch]
            elif element.domain is MASTER:
                terms.append(self.state.masters.at(element).incoming.tid)
        for invariant in (invariant for invariant in INVARIANTS if invariant is claim or invariant in SUPPORT[claim]):
            if invariant not in INSTANTIATED:
                yield self._quantified(invariant)
                continue
            (parameter,) = _arbitrary(invariant, "all").values()
            for element in (term for term in terms if term.domain is parameter.domain):
                if (key := (invariant, element.term.get_id())) not in self._instances:
                    self._instances[key] = element, self._holds(invariant, self.state, self.history, [element])
                yield self._instances[key][1]

    def _obligation(self, name: str, hypotheses: Sequence[Truth], goal: Truth) -> Obligation:
        return Obligation(name, tuple(hypotheses), goal, solvers=SOLVERS, instance=self._small, stratified=True)

    def start(self) -> Iterator[Goal]:
        """Yield the base cases."""
        state = logic.initial()
        hypotheses = (*self._axioms, self._lift(history.initially, self.history))
        for invariant in INVARIANTS:
            instance = _arbitrary(invariant, "at")
            goal = self._holds(invariant, state, self.history, list(instance.values()))
            obligation = self._obligation(f"at the start: {_name(invariant)}", hypotheses, goal)
            yield Goal(obligation, invariant, state, None, {}, instance, hypotheses[-1])

    def of_action(self, action: Function) -> Iterator[Goal]:
        """Yield the inductive steps of an action. They are vacuous, and so fail, if it is never enabled."""
        arguments = _arbitrary(action, "step")
        after: Any = values.optional(self._lift(action, self.state, *arguments.values()))
        past = self.history
        if update := getattr(history, f"after_{action.__name__}", None):
            past = self._lift(update, self.state, past, *arguments.values())
        enabled = negation(after.none)
        given = [*self._axioms, enabled]
        lemmas = LEMMAS_OF_WINNING if action.__name__ == "win" else ()
        for lemma in lemmas:
            goal = self._holds(lemma, self.state, self.history, [arguments["c"]])
            hypotheses = (*given, *self._assumed(lemma, [arguments["c"]]))
            yield Goal(
                self._obligation(f"win needs: {_name(lemma)}", hypotheses, goal),
                lemma,
                self.state,
                action,
                arguments,
                {},
                enabled,
            )
            given.append(goal)
        for invariant in INVARIANTS:
            instance = _arbitrary(invariant, "at")
            kept = self._holds(invariant, after.value or self.state, past, list(instance.values()))
            hypotheses = (*given, *self._assumed(invariant, [*arguments.values(), *instance.values()]))
            obligation = self._obligation(f"{action.__name__} keeps: {_name(invariant)}", hypotheses, kept)
            yield Goal(obligation, invariant, self.state, action, arguments, instance, enabled)

    def consequences(self) -> Iterator[Goal]:
        """Yield the obligations that the invariants imply the theorem."""
        for claim in CONSEQUENCES:
            instance = _arbitrary(claim, "at")
            hypotheses = (*self._axioms, *self._assumed(claim, list(instance.values())))
            goal = self._holds(claim, self.state, self.history, list(instance.values()))
            yield Goal(
                self._obligation(f"so that {_name(claim)}", hypotheses, goal),
                claim,
                self.state,
                None,
                {},
                instance,
                True,
            )

    def counterexample(self, goals: Sequence[Goal]) -> tuple[Goal | None, str]:
        """Find a small state that has all invariants and refutes one of these goals, and describe it.

        The goals are of one action, or of none. Raises NotReproduced or Undecided.
        """
        given = [*self._axioms, *map(self._quantified, INVARIANTS), goals[0].enabled]
        broken = [self._small(negation(goal.obligation.goal)) for goal in goals]
        model = find_model([*map(self._small, given), disjunction(*broken)])
        if isinstance(model, str):
            raise Undecided(model)
        if model is None:
            return None, ""
        goal = next(goal for goal, fails in zip(goals, broken, strict=True) if values.concrete_truth(fails, model))
        read = Reader(self._small, model)
        arguments, instance = (
            {name: read(value) for name, value in bindings.items()} for bindings in (goal.arguments, goal.instance)
        )
        return goal, described(read(goal.state), goal.action, arguments, instance)

    def goals(self) -> Iterator[Goal]:
        """Yield the whole proof."""
        yield from self.start()
        for action in ACTIONS:
            yield from self.of_action(action)
        yield from self.consequences()
