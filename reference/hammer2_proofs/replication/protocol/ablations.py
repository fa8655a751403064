"""Ablations of the protocol: disable each mechanism in each situation, and record what breaks.

The violations of the original design are recorded too. Without options, the stored counterexamples are replayed, in
seconds. --again explores everything and compares, in some minutes; --write stores the new results.

Each result is a *row* of data/findings/protocol.jsonl, whose keys ``findings`` describes. ``DESCRIPTIONS`` in
``hammer2_models.replication.protocol.model`` explains each mechanism.
"""

import json
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

import click

from hammer2_models.replication.protocol.state import UNLIMITED
from hammer2_proofs.engines.explorer.progress import Stuck, check
from hammer2_proofs.engines.explorer.report import traces
from hammer2_proofs.engines.explorer.search import search
from hammer2_proofs.engines.explorer.trace import Trace
from hammer2_proofs.replication.protocol.findings import (
    BROKEN,
    HOLDS,
    ORIGINAL_DEPTH,
    STORED,
    STUCK,
    all_problems,
    describe_ablation,
    digest,
    format_row,
    load,
    model_of,
)
from hammer2_proofs.replication.protocol.models import MECHANISMS_OF, switches_of


@dataclass(frozen=True)
class Situation:
    """Bounds within which mechanisms are disabled one at a time."""

    name: str
    model: str
    bounds: Mapping[str, int]
    switches: frozenset[str] = frozenset()
    live: bool = False
    """Whether liveness is checked too."""
    symmetry: bool = True
    """Whether states that differ only in the order of interchangeable nodes count as one."""
    only: frozenset[str] = frozenset()
    """The mechanisms to disable here; empty for all."""


ONE_CLIENT = Situation("one client", "protocol", {"writes": 2, "elections": 2, "faults": UNLIMITED})
TWO_CLIENTS = Situation("two clients", "protocol", {"clients": 2, "writes": 2, "elections": 2, "faults": 1})
SITUATIONS: Final = (
    ONE_CLIENT,
    TWO_CLIENTS,
    Situation(
        "two clients in a partition",
        "protocol",
        {"clients": 2, "writes": 2, "elections": 2, "faults": 2},
        frozenset({"split-views"}),
        only=frozenset({"promise", "restamp", "refuse_lower_epochs", "fixed_majority"}),
    ),
    Situation(
        "nodes run out of space",
        "protocol",
        {"writes": 2, "elections": 2, "faults": 2},
        frozenset({"space"}),
        only=frozenset({"spare_kept_version"}),
    ),
    Situation(
        "clients write forever",
        "protocol",
        {"writes": 1, "elections": UNLIMITED, "faults": 1},
        frozenset({"endless"}),
        live=True,
        symmetry=False,
        only=frozenset({"exclusive_pass", "replacement_first", "wait_for_all", "majority_tid"}),
    ),
    Situation(
        "a common outage",
        "protocol",
        {"writes": 1, "elections": UNLIMITED, "faults": 2, "fault_epochs": 2},
        live=True,
        only=frozenset({"disabled_is_evidence"}),
    ),
    Situation(
        "only I/O errors",
        "protocol",
        {"writes": 2, "elections": 2, "faults": UNLIMITED, "losses": 0},
        frozenset({"faithful-clients", "steady-nodes"}),
        only=frozenset({"flush_before_ack", "read_flushed", "unique_tids"}),
    ),
    Situation(
        "clients also crash",
        "protocol",
        {"writes": 2, "elections": 2, "faults": UNLIMITED, "losses": 0},
        frozenset({"steady-nodes"}),
        only=frozenset({"restamp", "epoch_in_tid", "check_predecessor"}),
    ),
    Situation(
        "nodes also disconnect",
        "protocol",
        {"writes": 2, "elections": 2, "faults": UNLIMITED, "losses": 0},
        only=frozenset({"never_lower"}),
    ),
    Situation("the tree", "tree", {"tids": 2}, live=True, symmetry=False),
)


BY_NAME: Final = {situation.name: situation for situation in SITUATIONS}


class Attempt(NamedTuple):
    """The disabled mechanisms, the situation, and the ``ALTERNATIVES`` that are enabled instead."""

    situation: str
    without: tuple[str, ...]
    instead: tuple[str, ...] = ()


BOTH: Final = ("one client", "two clients")
DISABLING: Final = ("disable_on_disconnect", "disable_on_write_failure", "resync_before_eligible")
"""The mechanisms that keep writes from a node after a failure."""
FOR_RIVALS: Final = ("promise", "refuse_lower_epochs")
"""The mechanisms that protect one client's session from another's."""
TOGETHER: Final = (
    Attempt("one client", FOR_RIVALS),
    *(Attempt(where, DISABLING) for where in BOTH),
    Attempt("the tree", ("mark_leaf", "stamp_last")),
    *(Attempt("one client", ("check_predecessor", name)) for name in ("wait_for_all", *DISABLING)),
    # With a single front end, as in the original, fewer kinds of failure need fewer mechanisms.
    Attempt(
        "only I/O errors",
        (*FOR_RIVALS, "restamp", "never_lower", "epoch_in_tid", "record_replacement", *DISABLING),
    ),
    Attempt(
        "only I/O errors",
        (*FOR_RIVALS, "restamp", "never_lower", "epoch_in_tid", "record_replacement", "check_predecessor"),
    ),
    Attempt("clients also crash", (*FOR_RIVALS, "never_lower", "record_replacement", *DISABLING)),
    Attempt("nodes also disconnect", (*FOR_RIVALS, "record_replacement", *DISABLING)),
    Attempt("one client", (*FOR_RIVALS, "record_replacement", *DISABLING), ("admit_between_writes",)),
)
"""Mechanisms that are disabled together."""
OTHER_ANSWERS: Final = (
    ("volatile_is_evidence", ("settle_at_promise",)),
    ("record_replacement", ("admit_between_writes",)),
    ("record_replacement", ("void_lost_promises",)),
    ("record_replacement", ("admit_between_writes", "void_lost_promises")),
    ("keep_old_version", ("one_torn_at_a_time",)),
    ("keep_old_version", ("one_torn_at_a_time", "torn_is_no_evidence")),
    ("keep_old_version", ("copy_committed_only",)),
    ("keep_old_version", ("copy_committed_only", "torn_is_no_evidence")),
    ("keep_old_version", ("copy_committed_only", "unmarked_copies")),
    (None, ("eligible_votes",)),
    (None, ("session_reads",)),
)
"""Alternative designs, with or without a mechanism that they replace."""
INSTEAD: Final = (
    *(Attempt(where, (name,) if name else (), instead) for where in BOTH for name, instead in OTHER_ANSWERS),
    Attempt("a common outage", ("keep_old_version",), ("copy_committed_only",)),
)


def _row(situation: Situation, attempt: Attempt) -> dict[str, Any]:
    switches = {
        *(f"without-{name}" for name in attempt.without),
        *(switch.replace("_", "-") for switch in attempt.instead),
    }
    return _described(situation, attempt.without, attempt.instead, frozenset(switches))


def _described(
    situation: Situation, without: Sequence[str], instead: Sequence[str], switches: frozenset[str]
) -> dict[str, Any]:
    return {
        "situation": situation.name,
        "without": list(without),
        "instead": list(instead),
        "model": situation.model,
        "bounds": dict(situation.bounds),
        "switches": sorted(situation.switches | switches),
    }


def _steps(trace: Trace | None) -> list[list[Any]]:
    return [] if trace is None else [[step.action, [i for _, i in step.index]] for step in trace.steps]


def ablate(attempt: Attempt) -> dict[str, Any]:
    """Explore a situation without some mechanisms, and return a row with the first violation, if any."""
    situation = BY_NAME[attempt.situation]
    row = _row(situation, attempt)
    found = search(model_of(row), symmetry=situation.symmetry)
    broken = traces(found)
    if broken:
        name, trace = min(broken.items(), key=lambda entry: len(entry[1].steps))
        return {**row, "standing": BROKEN, "sentence": name, "steps": _steps(trace)}
    if not found.complete:
        raise click.ClickException(f"{situation.name} without {', '.join(attempt.without)}: {found.stopped}")
    row["states"] = found.states
    ways = [_without_progress(stuck) for stuck in check(found)] if situation.live else []
    if ways:
        return {**row, "standing": STUCK, **ways[0], "also": ways[1:]}
    return {**row, "standing": HOLDS}


def _without_progress(stuck: Stuck) -> dict[str, Any]:
    return {"sentence": stuck.what, "steps": _steps(stuck.trace), "cycle": _steps(stuck.cycle)}


def original_rows() -> Iterator[dict[str, Any]]:
    """Yield the shortest counterexample for each invariant that the original design violates."""
    for situation in (ONE_CLIENT, TWO_CLIENTS, SITUATIONS[-1]):
        row = _described(situation, ["seed"], [], switches_of(situation.model, "seed"))
        found = search(model_of(row), symmetry=situation.symmetry, depth=ORIGINAL_DEPTH, keep_going=True)
        for name, trace in traces(found).items():
            yield {**row, "standing": BROKEN, "sentence": name, "steps": _steps(trace)}


def rows() -> Iterator[dict[str, Any]]:
    """Explore and yield all rows: the original design, then every ablation."""
    seen: set[str] = set()
    for row in original_rows():
        if row["sentence"] not in seen:
            seen.add(row["sentence"])
            yield row
    yield from map(ablate, attempts())


def attempts() -> Iterator[Attempt]:
    """Yield all ablations: single mechanisms, combinations and alternatives."""
    for situation in SITUATIONS:
        for name in MECHANISMS_OF[situation.model]:
            if not situation.only or name in situation.only:
                yield Attempt(situation.name, (name,))
    yield from TOGETHER
    yield from INSTEAD


def gaps(found: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield the rows that are missing, unexpected or outdated in the stored results."""
    head = ("situation", "without", "instead", "model", "bounds", "switches")
    wanted = [_row(BY_NAME[attempt.situation], attempt) for attempt in attempts()]
    stored = [{name: row[name] for name in head} for row in found if row["without"] != ["seed"]]
    for row in wanted:
        if stored.count(row) != 1:
            yield f"stored {stored.count(row)} times: {describe_ablation(row)}"
    for row in stored:
        if row not in wanted:
            yield f"stored, but not an ablation: {describe_ablation(row)}"


def differences(stored: Sequence[Mapping[str, Any]], anew: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield the differences between new and stored results."""
    for row in anew:
        if row not in stored:
            yield f"found, but not stored: {format_row(row)}"
    for row in stored:
        if row not in anew:
            yield f"stored, but not found again: {format_row(row)}"


def store(found: Sequence[Mapping[str, Any]]) -> None:
    """Write the rows to the results file."""
    lines = [json.dumps({"sources": digest()}), *map(json.dumps, found)]
    STORED.write_text("\n".join(lines) + "\n", encoding="utf-8")


def explored(progress: Callable[[str], None]) -> list[dict[str, Any]]:
    """Compute all rows, reporting each."""
    found = []
    for row in rows():
        found.append(row)
        progress(format_row(row))
    return found


@click.command()
@click.option("--again", is_flag=True, help="Explore everything, and compare with the stored results.")
@click.option("--write", is_flag=True, help="Explore everything, and store the results.")
def main(*, again: bool, write: bool) -> None:
    """Replay the protocol's counterexamples, or search for them again."""
    started = time.process_time()
    if write:
        store(explored(click.echo))
    found = load()
    wrong = [*gaps(found), *all_problems(found)]
    if again:
        wrong += differences(found, json.loads(json.dumps(explored(click.echo))))
    for line in wrong:
        click.echo(line, err=True)
    if wrong:
        click.echo("Reproduce with: .venv/bin/python -m hammer2_proofs.replication.protocol.ablations", err=True)
    traces_ = sum(row["standing"] != HOLDS for row in found)
    click.echo(
        f"{len(found)} rows, {traces_} counterexamples: {'all as stored' if not wrong else 'see above'}, "
        f"{time.process_time() - started:.0f} CPU-seconds"
    )
    raise SystemExit(1 if wrong else 0)


if __name__ == "__main__":
    main()
