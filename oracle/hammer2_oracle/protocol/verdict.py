"""Explain an illegal trace: the actions that its failing event could be, and why each does not fit.

``following`` stops at the first event of a protocol trace that no possible state allows; ``Stop.before`` has those
states. Each action that the event could mean is tried in each of them. Either a *guard*, a condition in the action,
disables it, or it yields other values than the trace has observed. A negative event number means that the initial state
differs.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from hammer2_models.replication.protocol.state import State
from hammer2_oracle.protocol.following import Index, Rules, Stop, title
from hammer2_oracle.protocol.notation import plain
from hammer2_oracle.protocol.reasons import why
from hammer2_oracle.protocol.record import Event, ProtocolTrace
from hammer2_oracle.records.kinds import Difference

LISTED: Final = 40
"""The maximum number of enabled actions to list."""


class Candidate(NamedTuple):
    """Actions that fail to match an event for the same reason."""

    actions: list[str]
    refused: str = ""
    """The guard that disables them, or "" if they are enabled."""
    expected: Mapping[str, Any] = {}
    """For enabled actions, the resulting values of the fields in which the trace differs."""

    def as_json(self) -> dict[str, Any]:
        """Return the candidate as JSON."""
        return {"actions": self.actions, **({"refused": self.refused} if self.refused else {"fields": self.expected})}


def differences(rules: Rules, trace: ProtocolTrace, stop: Stop) -> list[Difference]:
    """Return the differing fields if the failing event has one candidate action, else all candidates."""
    if stop.event < 0:
        return [Difference(path, expected, got, -1) for path, expected, got in wrong_start(rules, trace)]
    event = trace.events[stop.event]
    every = candidates(rules, stop, event)
    match every:
        case [Candidate([_], "", expected)]:
            return [Difference(path, value, event.seen[path], stop.event) for path, value in expected.items()]
    alternatives = {
        "possible": possible(rules, stop.before),
        "candidates": [candidate.as_json() for candidate in every],
    }
    return [Difference("action", alternatives, named(event), stop.event)]


def named(event: Event) -> str:
    """Format an event's action, as far as it is specified."""
    return "any action" if event.action is None else title(event.action, event.index or ())


def wrong_start(rules: Rules, trace: ProtocolTrace) -> Iterator[tuple[str, Any, Any]]:
    """Yield the path, expected value and observed value of each wrong initial field."""
    for path, value in _differing_fields(rules, rules.initial, trace.start).items():
        yield path, value, trace.start[path]


def possible(rules: Rules, before: tuple[State, ...]) -> list[str]:
    """List the enabled actions."""
    found = [title(*way) for way in rules.every_way if any(rules.take(state, *way) is not None for state in before)]
    return found if len(found) <= LISTED else [*found[:LISTED], f"and {len(found) - LISTED} more"]


def candidates(rules: Rules, stop: Stop, event: Event) -> list[Candidate]:
    """Return an event's candidates: the closest enabled ones first, then the disabled ones."""
    allowed: dict[str, Candidate] = {}
    refused: dict[str, dict[str, list[Index]]] = {}
    for state in stop.before:
        for action, index in rules.ways(event):
            after = rules.take(state, action, index)
            if after is None:
                its = refused.setdefault(refusal(rules, state, action, index), {}).setdefault(action, [])
                if index not in its:
                    its.append(index)
                continue
            expected = _differing_fields(rules, after, event.seen)
            its_actions = allowed.setdefault(str(expected), Candidate([], "", expected)).actions
            if title(action, index) not in its_actions:
                its_actions.append(title(action, index))
    return [
        *sorted(allowed.values(), key=lambda candidate: len(candidate.expected)),
        *(Candidate([_titles(*its) for its in by.items()], reason) for reason, by in refused.items()),
    ]


def refusal(rules: Rules, before: State, action: str, index: Index) -> str:
    """Explain why an action is disabled."""
    if rules.steps[action](rules.setup, before, *index) is not None:
        return "the state after it is beyond the bounds"
    return " and ".join(map(str, why(rules.setup, rules.steps[action], rules.setup, before, *index)))


def _titles(action: str, indices: list[Index]) -> str:
    """Format one action with several indices, such as ``Deliver(0, 0) (0, 1)``."""
    first, *others = indices
    return " ".join([title(action, first), *(title("", other) for other in others)])


def _differing_fields(rules: Rules, state: State, seen: Mapping[str, Any]) -> dict[str, Any]:
    """Return a state's values of the fields that differ from the observation."""
    return {
        field.path: field.write(rules.setup, state) for field, value in rules.seen(seen) if field.of(state) != value
    }


def picture(rules: Rules, state: State) -> list[str]:
    """Describe how a state differs from the initial one, with a line for each node and client."""
    lines: dict[str, list[str]] = {}
    for field in rules.all_fields:
        owner, _, name = field.path.rpartition(".")
        if field.of(state) != field.of(rules.initial):
            lines.setdefault(owner or "cluster", []).append(f"{name} {plain(field.write(rules.setup, state))}")
    return [f"{owner:<10}  {', '.join(parts)}" for owner, parts in lines.items()] or ["the initial state"]
