"""Small instances of the abstract protocol, on which z3 finds models quickly, and counterexamples in words.

The proof quantifies over any number of masters, clients, epochs, tids and writes. When it fails, ``Small`` restricts
each of these domains to a few members, to get a readable counterexample. A *model* here is z3's assignment of values.
``Reader`` converts it to a Python state, and ``described`` runs the failing step on that.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import combinations
from typing import Any, Final

import z3

from hammer2_models.replication.survival import Client, Master, Phase, State, Tid
from hammer2_proofs.replication.survival.logic import CLIENT, EPOCH, MAJORITY, MASTER, TID, WRITE, epoch_of, members
from hammer2_proofs.replication.survival.notation import shown
from hammer2_proofs.smt.fragment import Finite
from hammer2_proofs.smt.obligations import NotReproduced
from hammer2_proofs.smt.unbounded import Domain, Element, Subset, Table
from hammer2_proofs.smt.values import Members, Truth, concrete, concrete_truth, conjunction, rebuilt, same_truth
from hammer2_proofs.support.words import counted

Model = Callable[[z3.ExprRef], z3.ExprRef]
MASTERS: Final = 3


class Small:
    """Three masters with their true majorities, and at most so many members of each other domain."""

    def __init__(self, clients: int, epochs: int, tids: int, writes: int) -> None:
        majorities = list(combinations(range(MASTERS), MASTERS // 2 + 1))
        sizes = {MASTER: MASTERS, MAJORITY: len(majorities), CLIENT: clients, EPOCH: epochs, TID: tids, WRITE: writes}
        self.members = {
            sort: [sort.named(f"{sort.name}{index}") for index in range(size)] for sort, size in sizes.items()
        }
        self._finite = Finite(
            {sort.sort: [element.term for element in elements] for sort, elements in self.members.items()}
        )
        self._instances: dict[int, tuple[Truth, Truth]] = {}
        self._majorities = conjunction(
            *(
                same_truth(members(majority).has(master), index in chosen)
                for majority, chosen in zip(self.members[MAJORITY], majorities, strict=True)
                for index, master in enumerate(self.members[MASTER])
            )
        )

    def __call__(self, condition: Truth) -> Truth:
        """Return a condition for this instance."""
        if isinstance(condition, bool):
            return condition
        if condition.get_id() not in self._instances:
            self._instances[condition.get_id()] = condition, conjunction(self._finite(condition), self._majorities)
        return self._instances[condition.get_id()][1]


class Reader:
    """Converts a model of a small instance to the abstract protocol's Python values."""

    def __init__(self, small: Small, model: Model) -> None:
        self._model = model
        self._members = {domain: self._distinct(domain, elements) for domain, elements in small.members.items()}

    def _distinct(self, domain: Domain, elements: Sequence[Element]) -> list[Element]:
        found = list({str(self._model(element.term)): element for element in elements}.values())
        if domain.least is None:
            return found
        return sorted(
            found, key=lambda element: sum(self._holds(domain.at_most(other.term, element.term)) for other in found)
        )

    def _holds(self, condition: Truth) -> bool:
        return concrete_truth(condition, self._model)

    def _number(self, element: Element) -> int:
        return next(
            (
                index
                for index, other in enumerate(self._members[element.domain])
                if self._holds(element.term == other.term)
            ),
            0,
        )

    def __call__(self, x: Any) -> Any:  # noqa: ANN401 - a value of any of the abstract protocol's types
        """Return a value in the model."""
        if isinstance(x, Element) and x.domain is TID:
            earlier = self._members[TID][: self._number(x)]
            return Tid(self(epoch_of(x)), sum(self._holds(epoch_of(tid).term == epoch_of(x).term) for tid in earlier))
        if isinstance(x, Element):
            return self(members(x)) if x.domain is MAJORITY else self._number(x)
        if isinstance(x, Subset):
            return frozenset(self(part) for part in self._members[x.domain] if self._holds(x.has(part)))
        if isinstance(x, Table):
            return tuple(self(x.at(part)) for part in self._members[x.domain])
        if isinstance(x, tuple):
            return rebuilt(x, [self(part) for part in x])
        value = concrete(x, self._model)
        return frozenset(value.holds) if isinstance(value, Members) else value


def _changes(name: str, old: Master | Client, new: Master | Client) -> Iterator[str]:
    def field(label: str, value: object) -> str:
        if label == "phase":
            return next((phase.name for phase in Phase if phase == value), Phase.IDLE.name)
        return f"{label} {shown(value)}"

    if parts := [
        field(label, new_value)
        for label, value, new_value in zip(new._fields, old, new, strict=True)
        if value != new_value
    ]:
        yield f"    {name}: {', '.join(parts)}"


def differences(before: State, after: State) -> Iterator[str]:
    """Yield a line for each part of the state that differs."""
    for n, masters in enumerate(zip(before.masters, after.masters, strict=True)):
        yield from _changes(f"master {n}", *masters)
    for c, clients in enumerate(zip(before.clients, after.clients, strict=True)):
        yield from _changes(f"client {c}", *clients)
    for name in ("used", "known"):
        if getattr(before, name) != getattr(after, name):
            yield f"    {name}: {shown(getattr(after, name))}"


def described(
    state: State, action: Callable[..., State | None] | None, arguments: Mapping[str, Any], instance: Mapping[str, Any]
) -> str:
    """Describe a state and a step from it, which CPython takes. Raises NotReproduced."""

    def listed(named: Mapping[str, Any]) -> str:
        return ", ".join(f"{name} = {shown(value)}" for name, value in named.items())

    default = State((Master(),) * len(state.masters), (Client(),) * len(state.clients))
    lines = [
        f"  in this state of {counted(len(state.masters), 'master')} (defaults omitted)",
        *differences(default, state),
    ]
    if action is not None:
        if (after := action(state, **arguments)) is None:
            raise NotReproduced(f"{action.__name__}({listed(arguments)}) is not enabled in {state}")
        lines += [f"  the step {action.__name__}({listed(arguments)}) gives", *differences(state, after)]
    return "\n".join([*lines, f"  and it is false{f' for {listed(instance)}' if instance else ''}"])
