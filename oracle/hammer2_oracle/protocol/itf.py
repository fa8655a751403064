"""Convert between protocol traces and ITF, the trace format of Apalache and Quint.

See https://apalache-mc.org/docs/adr/015adr-trace.html. Each state holds the specification's variables, and in
``action`` the step that led to it. The top-level ``#meta`` holds the setup. Missing variables count as unobserved.
"""

import json
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec import ValidationError, structs

from hammer2_models.replication.protocol.state import (
    ALTERNATIVES,
    MECHANISMS,
    SEQUENCES,
    UNLIMITED,
    Phase,
    Setup,
    State,
)
from hammer2_oracle.protocol import kind
from hammer2_oracle.protocol.following import Rules
from hammer2_oracle.protocol.notation import TIDS, WIDE, Form, all_fields, field_of
from hammer2_oracle.protocol.record import (
    LIMITS,
    MAX_WRITES,
    MOST,
    SAME,
    Cluster,
    Event,
    ProtocolTrace,
    Value,
    require_whole,
)
from hammer2_oracle.terminal.restrictions import Restriction

ACTION: Final = "action"
TITLE: Final = re.compile(r"([A-Za-z]+)(?:\(([0-9]{1,9}(?:, [0-9]{1,9})*)\))?")
TRACE: Final = msgspec.json.Decoder(dict[str, Any])


def unmarked(value: Any) -> Any:  # noqa: ANN401 - any JSON
    """Convert an ITF value to plain JSON. A function over 0..n-1 or 1..n becomes a list. Raise ValidationError."""
    if isinstance(value, list):
        return [unmarked(inner) for inner in value]
    if not isinstance(value, dict):
        return value
    match [*value.items()]:
        case [("#bigint", str(digits))] if re.fullmatch("-?[0-9]{1,2000}", digits):
            return int(digits)
        case [("#tup" | "#set", list(items))]:
            return unmarked(items)
        case [("#map", list(pairs))]:
            return _sequence(unmarked(pairs))
    if any(name.startswith("#") and name != "#meta" for name in value):
        raise ValidationError(f"Expected a decimal #bigint, a #tup, a #set or a #map, not {json.dumps(value)[:60]}")
    return {name: unmarked(inner) for name, inner in value.items() if name != "#meta"}


def _sequence(pairs: list[Any]) -> list[Any]:
    found = dict(pair for pair in pairs if isinstance(pair, list) and len(pair) == 2 and type(pair[0]) is int)
    keys = sorted(found)
    if keys not in ([*range(len(pairs))], [*range(1, len(pairs) + 1)]):
        raise ValidationError("Expected a #map whose keys are consecutive integers from 0 or 1")
    return [found[key] for key in keys]


def decode(line: bytes) -> ProtocolTrace:
    """Decode an ITF trace. Raise msgspec.DecodeError."""
    itf = TRACE.decode(line)
    meta, states = _parts(itf)
    try:
        cluster = _cluster(unmarked(meta["setup"]), states[0])
        if cluster.writes > (most := max(MAX_WRITES, len(states))):
            raise ValidationError(f"Expected at most {most} - at `$.#meta.setup.writes`")
        seen = [_seen(cluster, state, f"states[{number}]") for number, state in enumerate(states)]
        events = [Event(*_named(states[number], number), seen[number]) for number in range(1, len(states))]
    except (KeyError, TypeError, AttributeError) as error:
        raise ValidationError(f"Expected a trace of the protocol with its setup: {error!r}") from None
    trace = ProtocolTrace(str(meta.get("description", "ITF")), cluster, events + _closing(itf, seen), seen[0])
    require_whole(trace)
    return trace


def _closing(itf: Mapping[str, Any], seen: Sequence[dict[str, Any]]) -> list[Event]:
    """Return the step from the last state of a lasso to the start of its loop, unless the trace already has it."""
    loop = unmarked(itf.get("loop"))
    if loop is None:
        return []
    if type(loop) is not int or not 0 <= loop < len(seen):
        raise ValidationError(f"Expected the index of a state, 0 to {len(seen) - 1} - at `$.loop`")
    return [] if loop < len(seen) - 1 and seen[loop] == seen[-1] else [Event(seen=seen[loop])]


def _parts(itf: dict[str, Any]) -> tuple[dict[str, Any], list[dict[str, Any]]]:
    """Return the metadata and the states of a trace."""
    meta, states = itf.get("#meta"), unmarked(itf.get("states"))
    if not isinstance(meta, dict) or not isinstance(meta.get("setup"), dict):
        raise ValidationError("Expected the setup of the protocol - at `$.#meta.setup`")
    if not isinstance(states, list) or not states or not all(isinstance(state, dict) for state in states):
        raise ValidationError("Expected at least one state - at `$.states`")
    declared = msgspec.convert(itf.get("vars"), set[str] | None)
    for number, state in enumerate(states):
        if declared is not None and (others := sorted(state.keys() - declared)):
            raise ValidationError(f"Expected a variable that vars declares - at `$.states[{number}].{others[0]}`")
    if "init" not in str(states[0].get(ACTION, "init")).lower():
        raise ValidationError(f"Expected init - at `$.states[0].{ACTION}`")
    return meta, states


def _cluster(setup: Mapping[str, Any], first: Mapping[str, Any]) -> Cluster:
    if not 1 <= setup["masters"] <= MOST:
        raise ValidationError(f"Expected 1 to {MOST} - at `$.#meta.setup.masters`")
    if first.get("clients", setup["views"]) == []:
        raise ValidationError("Expected at least one client - at `$.states[0].clients`")
    nodes = first.get("nodes", [{}] * setup["masters"])
    clients = first.get("clients", [{}] * len(setup["views"]))
    if other := [name for name in ALTERNATIVES if setup.get(name)]:
        raise ValidationError(
            f"Expected the standard protocol, without the alternative {other[0]} - at `$.#meta.setup`"
        )
    made = {
        "masters": setup["masters"],
        "slaves": len(nodes) - setup["masters"],
        "clients": len(clients),
        "soft_masters": len(first.get("soft", [])),
        "views": [[i for i in range(len(nodes)) if view >> i & 1] for view in setup["views"]],
        "warm": clients[0].get("phase", Phase.READY.name) == Phase.READY.name,
        "without": [name for name in MECHANISMS if not setup[name]],
        **{name: None if setup[name] >= UNLIMITED else setup[name] for name in LIMITS},
        **{name: setup[name] for name in SAME},
    }
    return msgspec.convert(made, Cluster)


def _named(state: Mapping[str, Any], number: int) -> tuple[str | None, list[int | None] | None]:
    """Return the action that led to a state, and its indices."""
    if ACTION not in state:
        return None, None
    match = TITLE.fullmatch(str(state[ACTION]))
    if match is None:
        raise ValidationError(f"Expected an action and its indices - at `$.states[{number}].{ACTION}`")
    return match[1], [int(index) for index in match[2].split(", ")] if match[2] else []


def _seen(cluster: Cluster, state: Mapping[str, Any], place: str) -> dict[str, Any]:
    """Convert a state's variables to observed fields."""
    model = cluster.model
    seen = {}
    narrow = model.setup._replace(rank_tids=True)
    for name, value in model.initial[0]._asdict().items():
        if isinstance(value, tuple) and len(state.get(name, value)) != len(value):
            raise ValidationError(f"Expected a sequence of length {len(value)} - at `$.{place}.{name}`")
    for path, value in _paths(state):
        try:
            form = field_of(model.initial[0], path).form
            seen[path] = _written(form, narrow, value) if type(value) is int else msgspec.convert(value, Value)
        except ValueError as error:
            raise ValidationError(f"Expected {error} - at `$.{place}.{path.replace('.', '/')}`") from None
    return seen


def _written(form: Form, setup: Setup, number: int) -> object:
    """Convert an integer to the notation of records. Raise ValueError if that would lose some of it."""
    written = form.write(setup, number)
    if number < 0 or isinstance(written, bool) or form.read(setup, written) != number:
        raise ValueError(f"a value that this field can have, not {number}")
    return written


def _paths(state: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    for name, value in state.items():
        if name in (ACTION, "#meta"):
            continue
        if isinstance(value, list) and name in ("nodes", "clients", "soft"):
            yield from (
                (f"{name}[{i}].{inner}", value) for i, record in enumerate(value) for inner, value in record.items()
            )
        else:
            yield name, value


def export(trace: ProtocolTrace) -> dict[str, Any]:
    """Convert a trace to an ITF object with all variables. Raise ValueError for an unspecified or disabled action."""
    from hammer2_proofs.engines.explorer import itf
    from hammer2_proofs.engines.explorer.trace import Step, Trace

    rules = Rules(trace.cluster)
    steps = []
    state = rules.initial
    for number, event in enumerate(trace.events):
        index = tuple(i for i in event.index or () if i is not None)
        over = rules.over.get(event.action or "", ())
        after = rules.take(state, event.action, index) if event.action and len(index) == len(over) else None
        if after is None:
            raise ValueError(f"event {number} of {trace.id} is unspecified or disabled")
        state = after
        steps.append(Step(event.action or "", tuple(zip(over, index, strict=True)), _narrow(rules.setup, state)))
    return itf.export(rules.model, trace.id, Trace(_narrow(rules.setup, rules.initial), tuple(steps)))


def _narrow(m: Setup, state: State) -> State:
    """Convert a state's tids to the explorer's encoding."""
    if m.rank_tids:
        return state
    for field in all_fields(state):
        if field.form is TIDS:
            epoch, sequence = divmod(field.of(state), WIDE)
            state = _with(state, field.keys, epoch * SEQUENCES + sequence)
    return state


def _with(value: Any, keys: Sequence[int], number: int) -> Any:  # noqa: ANN401 - any part of a state
    """Return a state with one field changed."""
    if not keys:
        return number
    parts = list(value)
    parts[keys[0]] = _with(value[keys[0]], keys[1:], number)
    return type(value)._make(parts) if hasattr(value, "_make") else tuple(parts)


def _restrictions(trace: ProtocolTrace, accepted: Collection[str]) -> Iterator[Restriction]:
    """ITF has no place for the action that closes a loop. That event shares the fields of an earlier state."""
    states = [trace.start, *(event.seen for event in trace.events)]
    is_closed = any(state is states[-1] for state in states[:-1])
    return kind.restrictions(structs.replace(trace, events=trace.events[:-1]) if is_closed else trace, accepted)


KIND: Final = kind.KIND._replace(name="ITF trace", decode=decode, restrictions=_restrictions)


def text_of(trace: ProtocolTrace) -> str:
    """Return a trace as the text of an ITF file."""
    return json.dumps(export(trace), indent=1) + "\n"
