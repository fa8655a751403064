"""Random walks through the protocol: legal traces of any length, from a seed.

``Rules`` holds the protocol's actions for one cluster. An ``Index`` is the arguments of an action, such as a client and
a node.
"""

from collections import Counter
from collections.abc import Iterator
from random import Random
from typing import Final

from hammer2_models.replication.protocol.state import State
from hammer2_oracle.protocol.following import Index, Rules
from hammer2_oracle.protocol.record import Event

FAULTS: Final = 6
"""About one step in this many is a fault."""


def enabled(rules: Rules, state: State) -> dict[str, list[tuple[Index, State]]]:
    """Return the indices and successor states of each enabled action."""
    found: dict[str, list[tuple[Index, State]]] = {}
    for action, index in rules.every_way:
        after = rules.take(state, action, index)
        if after is not None:
            found.setdefault(action, []).append((index, after))
    return found


def walk(rules: Rules, random: Random) -> Iterator[tuple[str, Index, State]]:
    """Yield random steps, favouring rarely taken actions."""
    faults = {action.name for action in rules.model.actions if action.fault}
    taken: Counter[str] = Counter()
    state = rules.initial
    while choices := enabled(rules, state):
        kinds = [name for name in choices if (name in faults) == (random.randrange(FAULTS) == 0)] or list(choices)
        weights = [1 / (1 + taken[name]) for name in kinds]
        [name] = random.choices(kinds, weights)
        index, state = random.choice(choices[name])
        taken[name] += 1
        yield name, index, state


def event(rules: Rules, before: State, action: str, index: Index, after: State) -> Event:
    """Return an event that observes every changed field."""
    fields = rules.all_fields
    changed = [field for field in fields if field.of(before) != field.of(after)]
    return Event(action, list(index), {field.path: field.write(rules.setup, after) for field in changed})
