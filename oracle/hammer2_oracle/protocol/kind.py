"""Protocol traces as a record kind of ``check``.

A *protocol trace* is a list of events, each with an action of the replication protocol and observed fields of the
state. An event may leave its action open, so ``follow`` tracks all states that fit the events so far. The trace is
illegal if none remains, and undecided if there are too many. ``KIND`` registers this with the command.
"""

from collections.abc import Collection, Iterator, Sequence
from textwrap import wrap
from typing import Final

from hammer2_cluster.decisions import Decision
from hammer2_oracle.protocol.following import MAX_STATES, Rules, Stop, follow
from hammer2_oracle.protocol.notation import plain
from hammer2_oracle.protocol.record import Event, ProtocolTrace, decode
from hammer2_oracle.protocol.verdict import (
    Candidate,
    candidates,
    differences,
    named,
    picture,
    possible,
    wrong_start,
)
from hammer2_oracle.records.kinds import Difference, RecordKind, Undecided, from_the_root
from hammer2_oracle.terminal.restrictions import Gap, Restriction, unless_accepted
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import Semantics

WIDTH: Final = 110
INDENT: Final = "    "


def judge(
    traces: Sequence[ProtocolTrace], _: Decision, __: Semantics
) -> Iterator[tuple[int, list[Difference] | Undecided]]:
    """Check each trace up to its first impossible event. The trace itself selects the protocol's mechanisms."""
    for i, trace in enumerate(traces):
        rules = Rules(trace.cluster)
        stop = follow(rules, trace)
        if stop is None:
            yield i, []
        elif stop.too_many:
            so_far = counted(stop.event, "event")
            yield i, Undecided(stop.event, f"more than {MAX_STATES:,} states are possible; {so_far} before it agreed")
        else:
            yield i, differences(rules, trace, stop)


def restrictions(trace: ProtocolTrace, accepted: Collection[str]) -> Iterator[Restriction]:
    """Yield what a trace leaves unchecked by omitting actions or states."""
    if any(event.action is None for event in trace.events):
        yield unless_accepted("any action is accepted where an event names none", Gap.NO_ACTIONS, accepted)
    if trace.events and not any(event.seen for event in trace.events):
        yield unless_accepted("no state is compared where a trace observes none", Gap.NO_STATES, accepted)


def draw(trace: ProtocolTrace, _: Sequence[Difference]) -> list[str]:
    """Describe each candidate action, the enabled actions and the previous state."""
    rules = Rules(trace.cluster)
    stop = follow(rules, trace)
    assert stop is not None  # noqa: S101 - it has differences
    if stop.event < 0:
        return [
            f"the start: {path}: expected {plain(expected)}, got {plain(got)}"
            for path, expected, got in wrong_start(rules, trace)
        ]
    event = trace.events[stop.event]
    return list(_drawn(rules, stop, event))


def _drawn(rules: Rules, stop: Stop, event: Event) -> Iterator[str]:
    observed = ", ".join(f"{path} {plain(value)}" for path, value in event.seen.items())
    yield from _wrapped(f"event {stop.event}: {named(event)}" + (f", then {observed}" if observed else ""))
    for candidate in candidates(rules, stop, event):
        yield from _wrapped(_mismatch_reason(candidate, event))
    yield from _wrapped(f"possible: {', '.join(possible(rules, stop.before)) or 'nothing'}")
    others = len(stop.before) - 1
    yield "the state before it:" if not others else f"one of the {others + 1:,} possible states before it:"
    for line in picture(rules, stop.before[0]):
        yield from _wrapped(f"{INDENT}{line}", 4 * INDENT)


def _mismatch_reason(candidate: Candidate, event: Event) -> str:
    """Explain why a candidate does not fit."""
    actions = ", ".join(candidate.actions)
    if candidate.refused:
        return f"not {actions}: {candidate.refused}"
    fields = candidate.expected.items()
    return f"not {actions}: " + ", ".join(
        f"{path} expected {plain(value)}, got {plain(event.seen[path])}" for path, value in fields
    )


def _wrapped(text: str, indent: str = INDENT) -> list[str]:
    return wrap(text, WIDTH, subsequent_indent=indent, break_long_words=False)


KIND: Final = RecordKind(
    name="protocol trace",
    decode=decode,
    path_name=from_the_root,
    judge=judge,
    draw=draw,
    identify=lambda trace: str(trace.id),
    has_answer=lambda trace: any(event.action or event.seen for event in trace.events),
    restrictions=restrictions,
)
