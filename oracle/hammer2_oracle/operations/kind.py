"""Operation traces as a record kind of ``check``.

An *operation trace* records calls of the 2015 cluster operations: an initial state, and for each step its arguments,
its calls to the chain layer, its result and its changes. ``KIND`` tells the command ``check`` how to decode such a
trace, replay it on the reference, and draw the first difference.
"""

from collections.abc import Iterator, Sequence
from functools import cache
from typing import Any, Final

import msgspec

from hammer2_cluster.decisions import Decision
from hammer2_oracle.operations import record
from hammer2_oracle.operations.picture import draw as draw_clusters
from hammer2_oracle.operations.picture import draw_chain
from hammer2_oracle.operations.record import Trace
from hammer2_oracle.operations.recorded import RecordedWorld
from hammer2_oracle.operations.replay import check_trace
from hammer2_oracle.operations.trace_references import require_whole
from hammer2_oracle.records.kinds import Difference, RecordKind, from_the_root
from hammer2_proofs.support.paths import DATA
from hammer2_spec.findings import FINDINGS
from hammer2_spec.semantics import Semantics

STORED: Final = DATA / "findings" / "operations.jsonl"
"""One trace for each repair, recorded with all other repairs in force."""


def decode(line: bytes) -> Trace:
    """Decode a trace and validate its references. Raise msgspec.DecodeError."""
    trace = record.decode(line)
    require_whole(trace)
    return trace


def judge(traces: Sequence[Trace], _: Decision, semantics: Semantics) -> Iterator[tuple[int, list[Difference]]]:
    """Replay each trace up to its first difference."""
    for i, trace in enumerate(traces):
        divergence = check_trace(trace, semantics)
        if divergence is None:
            yield i, []
        else:
            expected = plain(divergence.expected)
            got = plain(divergence.got)
            yield i, [Difference(divergence.field, expected, got, divergence.step)]


def plain(value: object) -> Any:  # noqa: ANN401 - any JSON
    """Convert a trace value to JSON, with null for a missing one."""
    return None if value is msgspec.UNSET else msgspec.to_builtins(value)


def draw_before(trace: Trace, n: int) -> list[str]:
    """Draw the chain or clusters that step n operates on, or else all clusters, as they are before it."""
    world = RecordedWorld(trace.world)
    for step in trace.steps[:n]:
        world.become(step.state)
        world.replace_pfss(step.args)
    args = trace.steps[n].args
    clusters = world.clusters
    chain = world.chain(getattr(args, "chain", None))
    if chain is not None:
        return [draw_chain(chain)]
    named = dict.fromkeys(getattr(args, name, None) for name in ("cparent", "cluster"))
    return draw_clusters([clusters[k] for k in named if k in clusters] or list(clusters.values()))


def draw(trace: Trace, differences: Sequence[Difference]) -> list[str]:
    """Draw the clusters before the failing step, and the differing field."""
    lines: list[str] = []
    for field, expected, got, step in differences:
        if step is None:
            continue
        op = type(trace.steps[step]).__struct_config__.tag
        lines += [f"trace {trace.id}, step {step} ({op}), before it:", *draw_before(trace, step)]
        lines.append(f"{field}: expected {in_json(expected)}, got {in_json(got)}")
    return lines


def in_json(value: Any) -> str:  # noqa: ANN401 - any JSON
    """Format a trace value."""
    return "nothing" if value is None else msgspec.json.encode(value).decode()


def defect(trace: Trace, semantics: Semantics) -> str | None:
    """Name the finding whose stored counterexample this is, unless it is repaired."""
    number = str(trace.id).partition(" ")[0]
    if number not in FINDINGS or getattr(semantics, FINDINGS[number].repair) or trace not in _counterexamples():
        return None
    return f"defect {number} shows, because the reference repeats this faulty run: {FINDINGS[number].title}"


@cache
def _counterexamples() -> list[Trace]:
    return [decode(line) for line in STORED.read_bytes().splitlines()]


KIND: Final = RecordKind(
    name="operation trace",
    decode=decode,
    path_name=from_the_root,
    judge=judge,
    draw=draw,
    identify=lambda trace: str(trace.id),
    defect=defect,
)
