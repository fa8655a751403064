"""Switches off each repair that the code has, one at a time, and says how it shows.

    python -m hammer2_proofs.schedules.ablation [REPAIR]... [--seconds N] [--seed S] [--json FILE]

By default all. Those of the protocol: small bounds are explored first, then runs are drawn at random, then guided ones
(found). One that does not show changes no action that the code tries in all these, which is checked (idle, with the
reason); or nothing breaks without it alone in the protocol either (spare); or what it is for is progress, and no
promise (progress); or it is undecided: then the guided runs go on for long, and if it stays so, that is wrong. Those of
the operations and of their decision: by the runs of `python -m hammer2_proofs.operations`, where each must be found.
Those that are named are drawn as well. Before all that the canaries: a mistake that is planted must be found in each
of the three ways, and with all repairs nothing may be.
"""

import json
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cache, partial
from itertools import cycle, islice
from pathlib import Path
from typing import Final, NamedTuple
from unittest.mock import patch

import click

from hammer2_cluster.replication.control import STEPS
from hammer2_proofs.mutation.runner import exit_status, run_mutants
from hammer2_proofs.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.operations.search import Coverage, cases
from hammer2_proofs.operations.search import search as search_operations
from hammer2_proofs.protocol.findings import STUCK, load, shortest
from hammer2_proofs.schedules.counterexample import picture, shortened
from hammer2_proofs.schedules.guided import guided
from hammer2_proofs.schedules.injected_bugs import PLANTS, without_halves
from hammer2_proofs.schedules.judge import SPECIFIED
from hammer2_proofs.schedules.scenarios import EVERY, GUIDED, WW, W
from hammer2_proofs.schedules.search import Counterexample, search
from hammer2_proofs.schedules.walks import drawn_for, walk
from hammer2_proofs.schedules.world import Scenario
from hammer2_proofs.support.options import report_option, seed_option
from hammer2_spec.protocol.state import INGREDIENTS, Setup, State
from hammer2_spec.semantics import Semantics, all_but

MOST_BAD: Final = 1
"""Answers of the layer below the operations that are not the good day's: with one all repairs show."""
SCENARIOS: Final = (
    Scenario("one-write", (W,), delays=1),
    Scenario("a-read-fails-and-time-passes", (W, W), faults=2, kinds=("read-error", "late"), delays=0),
    Scenario("fault", (WW,), faults=1, delays=0),
    Scenario("two-nodes-go-away", (W,), faults=2, kinds=("gone",), delays=0),
    Scenario("back", (WW,), faults=1, watched=True, delays=0),
    Scenario("two-clients", (WW, ("write", "read")), faults=1, delays=0),
    EVERY["a-new-medium"],
    EVERY["a-copy-finds-no-room"],
)
"""Explored in this order, until one of them shows it; then walks over WALKS."""
ROUND: Final = 1000
"""Guided runs, over GUIDED in turn."""
MOST_ROUNDS: Final = 20

Shown = tuple[Scenario, Counterexample]

REASONS: Final = {
    "read_flushed": "clients read when nobody is at writing: then a quorum has flushed what it holds",
    "unique_tids": "without it there is one more action, which no code takes; the plant reused-tid is that mistake",
    "volatile_is_evidence": "a node promises when it has done all that was sent before: what it holds is flushed then",
    "exclusive_pass": "it lets a pass end beside a busy client: without it progress is lost, and no promise broken",
    "never_lower": "a pass neither begins nor ends during a write: no node has anything newer than its copy",
    "spare_kept_version": "a pass that finds no room ends, and room is made between two passes",
}
"""Why what changes nothing here cannot: the reason alone is written down, that it changes nothing is computed."""


class Tooth(NamedTuple):
    """What came of one repair."""

    repair: str
    verdict: str
    """found, idle, spare, progress or undecided."""
    what: str
    """How it showed, or why it did not."""
    scenario: str
    steps: int
    """Of a run of which none can be left out; none of the programs of the operations."""
    schedules: int
    """Runs, of all scenarios that were tried."""
    seconds: float
    """CPU time, until it showed."""
    picture: tuple[str, ...] = ()
    """Of that run."""


class _Hunt:
    """For what one repair is good for."""

    def __init__(self, repair: str, seconds: float, seed: int) -> None:
        self.repair: Final = repair
        self.seconds: Final = seconds
        self.seed: Final = seed
        self.schedules = 0
        self.asked = 0
        self.changed: Final = Counter[str]()

    def explored(self) -> Shown | None:
        """The first that it shows in small bounds."""
        for scenario in SCENARIOS:
            weak = replace(scenario, without=self.repair)
            found = search(weak, seconds=self.seconds)
            self.schedules += found.schedules
            if found.counterexample is not None:
                return weak, found.counterexample
        return None

    def walked(self) -> Shown | None:
        """The first that it shows on walks."""
        for scenario, turns in drawn_for(self.seconds, self.seed):
            weak = replace(scenario, without=self.repair)
            self.schedules += 1
            if (wrong := walk(weak, turns)) is not None:
                return weak, wrong
        return None

    def guided(self) -> Shown | None:
        """The first that it shows in guided runs: round after round, while it is not known why there is nothing."""
        scenarios = [replace(scenario, without=self.repair) for scenario in GUIDED]
        runs = cycle([(weak, guided(weak, self.seed)) for weak in scenarios])
        for _ in range(MOST_ROUNDS):
            for weak, its in islice(runs, ROUND):
                self.schedules += 1
                if (wrong := next(its)) is not None:
                    return weak, wrong
            if self.why_not()[0] != "undecided":
                break
        return None

    def compared(self, action: str, setup: Setup, state: State, *indices: int) -> State | None:
        """An action that the code tries or asks about; counted where it would be another one with the repair."""
        step = SPECIFIED[action].step
        after = step(setup, state, *indices)
        self.asked += 1
        if self.repair and after != step(_with(setup, self.repair), state, *indices):
            self.changed[action] += 1
        return after

    def why_not(self) -> tuple[str, str]:
        """The verdict where nothing was found, and its reason."""
        if not self.repair:
            return "idle", "there is nothing to find"
        if self.asked and not self.changed and self.repair in REASONS:
            return "idle", f"it changes none of {self.asked:,} actions that the code tries: {REASONS[self.repair]}"
        known = shortest(load(), self.repair)
        if known is None:
            return "spare", "the explorer finds nothing without it alone either"
        if known["standing"] == STUCK:
            return "progress", f"no promise is broken without it, but as the explorer finds {known['sentence']}"
        changed = ", ".join(f"{action} {n:,} times" for action, n in self.changed.items()) or "none"
        return "undecided", f"of {self.asked:,} actions that the code tries it changes {changed}"


@cache
def _with(setup: Setup, ingredient: str) -> Setup:
    return setup._replace(**{ingredient: True})  # type: ignore[arg-type]  # all are bools


def bite(repair: str, seconds: float, seed: int = 0) -> Tooth:
    """Look for what a repair is good for, so long in each scenario and on walks, and with this seed."""
    with without_halves(repair):
        began, hunt = time.process_time(), _Hunt(repair, seconds, seed)
        with patch.dict(STEPS, {action: partial(hunt.compared, action) for action in STEPS}):
            found = hunt.explored() or hunt.walked() or hunt.guided()
        spent = round(time.process_time() - began, 1)
        if found is not None:
            weak, wrong = found
            short = shortened(weak, wrong)
            drawn_run = tuple(picture(weak, short.moves))
            return Tooth(repair, "found", short.what, weak.name, len(short.moves), hunt.schedules, spent, drawn_run)
    verdict, what = hunt.why_not()
    return Tooth(repair, verdict, what, "", 0, hunt.schedules, spent)


def bite_operations(repair: str) -> Tooth:
    """Look for what a repair of the operations is good for, in programs on nodes that answer in every way."""
    began, coverage = time.process_time(), Coverage()
    without = all_but(repair)
    found = next(search_operations(cases(PROGRAMS, WORLDS), without, MOST_BAD, coverage), None)
    spent = round(time.process_time() - began, 1)
    if found is None:
        return Tooth(repair, "undecided", "it breaks no rule of the operations", "", 0, coverage.runs, spent)
    where = f"{found.program} on {found.world}"
    return Tooth(repair, "found", found.message, where, 0, coverage.runs, spent)


def canaries(seconds: float, seed: int) -> Iterator[str]:
    """What is wrong with the hunt itself."""
    canary = PLANTS["early-acknowledgement"]
    with canary.planted():
        for kind, found in (
            ("exploration", search(canary.scenario, seconds=seconds).counterexample),
            ("walks", _Hunt("", seconds, seed).walked()),
            ("guided runs", _Hunt("", seconds, seed).guided()),
        ):
            if found is None:
                yield f"not found by {kind}: {canary.why}"
    tooth = bite("", seconds, seed)
    if tooth.verdict == "found":
        yield f"found with all repairs: {tooth.what}"


@click.command(help=__doc__)
@click.argument("repairs", metavar="[REPAIR]...", nargs=-1)
@click.option("--seconds", default=2.0, help="CPU time for each repair and scenario, and for the walks.")
@seed_option(0)
@report_option
def main(repairs: Sequence[str], seconds: float, seed: int, report: Path | None) -> None:
    """Try each repair; exit status 1 if too little is found, or too much."""
    for name in repairs:
        if name not in (*INGREDIENTS, *Semantics._fields):
            raise click.UsageError(f"there is no repair {name!r}")
    wrong = list(canaries(min(seconds, 10), seed))
    print(f"canaries: {'; '.join(wrong) or 'a planted mistake is found in each way, and nothing without one'}")

    def show(tooth: Tooth) -> None:
        steps = f", {tooth.steps} steps" if tooth.steps else ""
        where = f"{tooth.scenario}{steps}: " if tooth.scenario else ""
        drawn_too = tooth.picture if repairs else ()
        told = f"{tooth.repair:24} {tooth.verdict:9} {schedules_of(tooth)}  {where}{tooth.what}"
        print(told, *drawn_too, sep="\n", flush=True)
        if tooth.verdict == "undecided":
            wrong.append(f"{tooth.repair} is not found, and it is not known why")

    total = sum(not repairs or name in repairs for name in (*INGREDIENTS, *Semantics._fields))
    teeth = run_mutants(_all(repairs, seconds, seed), total, show)
    if report:
        report.write_text(json.dumps([tooth._asdict() for tooth in teeth], indent=1) + "\n", encoding="utf-8")
    verdicts = Counter(tooth.verdict for tooth in teeth)
    print(f"teeth of the schedules: {len(teeth)} repairs: {', '.join(f'{n} {word}' for word, n in verdicts.items())}")
    for it in wrong:
        print(f"wrong: {it}")
    sys.exit(exit_status(len(teeth), total, passed=verdicts["found"] > 0 and not wrong))


def _all(repairs: Sequence[str], seconds: float, seed: int) -> Iterator[Tooth]:
    """Those of the protocol, then those of the operations; two names are of both."""
    for name in INGREDIENTS:
        if not repairs or name in repairs:
            yield bite(name, seconds, seed)
    for name in Semantics._fields:
        if not repairs or name in repairs:
            yield bite_operations(name)


def schedules_of(tooth: Tooth) -> str:
    """How much was tried."""
    return f"{tooth.schedules:6,} schedules {tooth.seconds:6.1f} CPU-s"


if __name__ == "__main__":
    main()
