"""The explorations of `verify`: the calibration model and the repaired protocol, up to the printed bounds.

Each run must match its recorded counts. A difference means a bug in the explorer, or a change to the protocol, which
--write records.

The *calibration model* tests the explorer itself: other model checkers confirm its state counts. The model "tree" is
resynchronization below the root. ``hammer2_models.replication.protocol.state.Setup`` explains the bounds.
"""

import json
import sys
import time
from collections import Counter
from collections.abc import Iterable, Mapping
from pathlib import Path
from textwrap import fill
from typing import Any

import click

from hammer2_models.replication.protocol.state import UNLIMITED
from hammer2_models.transition_system import name_in_words
from hammer2_proofs.engines.explorer.progress import check
from hammer2_proofs.engines.explorer.report import as_object, traces
from hammer2_proofs.engines.explorer.search import MEBIBYTE, search
from hammer2_proofs.replication.protocol.models import MODELS, build, parameters
from hammer2_proofs.replication.protocol.runs import DEEP, STANDARD, Run
from hammer2_proofs.support.options import report_option
from hammer2_proofs.support.paths import RESULTS
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted

HOLDS, REFUTED, UNDECIDED = ExitStatus.AGREE, ExitStatus.DIFFER, ExitStatus.UNDECIDED
MEMORY = 4 * 1024 * MEBIBYTE
RECORD = RESULTS / "exploration.json"
COUNTS = ("states", "transitions", "depth", "hash")
WIDTH = 118


def key(run: Run) -> str:
    """Return the key of a run's record: its model, bounds and switches."""
    limits = " ".join(f"{name} {value}" for name, value in run.bounds.items())
    return " ".join([run.model, limits, *sorted(run.switches), "symmetry" if run.symmetry else "all"])


def recorded() -> dict[str, dict[str, Any]]:
    """Return the recorded counts of all runs."""
    if not RECORD.exists():
        return {}
    runs: dict[str, dict[str, Any]] = json.loads(RECORD.read_text(encoding="utf-8"))
    return runs


def explore(run: Run, memory: int, expected: Mapping[str, Any] | None) -> dict[str, Any]:
    """Explore one run, and return the result as a JSON object with its ``problems``."""
    began = time.process_time()
    # No run is small enough to gain from unoptimised code.
    found = search(build(run.model, run.bounds, run.switches), symmetry=run.symmetry, memory=memory, few=0)
    result = as_object(found, traces(found))
    problems = [f"broken after {counted(len(v['steps']), 'step')}: {v['invariant']}" for v in result["violations"]]
    checked = [name_in_words(function) for function in found.model.invariants]
    checked += [name_in_words(step.holds) for step in found.model.step_invariants]
    if run.live and found.complete:
        # An omitted successor could complete a cycle.
        if found.outside:
            problems.append(f"{found.outside} successors left out")
        else:
            problems += [failure.what for failure in check(found)]
        checked.append(f"once faults stop, eventually: {name_in_words(found.model.goal or check)}")
    if found.complete:
        problems += [f"never: {name}" for name in result["never"] if name not in run.never]
        problems += [f"occurs unexpectedly: {name}" for name in sorted(run.never - {*result["never"]})]
    if expected and found.complete:
        problems += [
            f"{name} {result[name]}, recorded {expected[name]}" for name in COUNTS if result[name] != expected[name]
        ]
    result["run"] = run.name
    result["checked"] = checked
    result["problems"] = problems
    result["cpu_seconds"] = round(time.process_time() - began, 1)
    return result


def printed(run: Run, result: Mapping[str, Any]) -> None:
    """Print a run's verdict and bounds, and the counts of its actions and witnesses."""
    verdict = "; ".join(result["problems"]) or ("holds" if result["complete"] else f"undecided: {result['stopped']}")
    print(f"\n{run.name}: {verdict}")
    bounds = parameters(build(run.model, run.bounds, run.switches))
    _lines("bounds", [*bounds, "with symmetry" if run.symmetry else "without symmetry"])
    figures = [f"{result['states']:,} states", f"{result['transitions']:,} transitions", f"depth {result['depth']}"]
    _lines("found", [*figures, f"hash {result['hash']}", f"{result['cpu_seconds']} CPU-s"])
    _lines("actions", [f"{name} {count:,}" for name, count in result["actions"].items()])
    reached = {name: steps for name, steps in result["witnesses"].items() if steps is not None}
    _lines("reached", [f"{name} ({counted(steps, 'step')})" for name, steps in reached.items()])
    if result["never"]:
        _lines("never", result["never"])


def _lines(what: str, parts: Iterable[str]) -> None:
    text = ", ".join(parts)
    print(fill(text, WIDTH, initial_indent=f"  {what:8} ", subsequent_indent=" " * 11), flush=True)


def tally(results: Iterable[Mapping[str, Any]]) -> Counter[str]:
    """Count the runs in which each property was checked."""
    return Counter(name for result in results for name in result["checked"])


@click.command()
@click.argument("models", metavar="[MODEL]...", type=click.Choice(sorted(MODELS)), nargs=-1)
@click.option("--deep", is_flag=True, help="The large bounds, which take minutes.")
@report_option
@click.option("--write", is_flag=True, help="Record the counts instead of comparing them.")
def main(models: tuple[str, ...], deep: bool, report: Path | None, write: bool) -> None:
    """Explore all runs, or those of the named models. Exit with 1 on a violation, and with 3 at a limit."""
    runs = [run for run in (DEEP if deep else STANDARD) if not models or run.model in models]
    record = recorded()
    results = []
    for run in runs:
        result = explore(run, MEMORY, None if write else record.get(key(run)))
        results.append(result)
        printed(run, result)
        if write and result["complete"]:
            record[key(run)] = {name: result[name] for name in COUNTS}
            RECORD.write_text(json.dumps(record, indent=1, sort_keys=True) + "\n", encoding="utf-8")
        if result["stopped"] == "interrupted":
            break
    if report:
        report.write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
    sys.exit(_concluded(runs, results, record))


def _concluded(runs: list[Run], results: list[dict[str, Any]], record: Mapping[str, Any]) -> int:
    print("\nproperties, and the number of runs that checked each:")
    for name, many in tally(results).items():
        print(f"  {many:2}  {name}")
    refuted = sum(bool(result["problems"]) for result in results)
    new = sum(r["complete"] and key(run) not in record for run, r in zip(runs, results, strict=False))
    undecided = len(runs) - sum(result["complete"] or bool(result["problems"]) for result in results)
    states, transitions = (sum(result[name] for result in results) for name in ("states", "transitions"))
    largest: dict[str, int] = {}
    for name, bound in (bound for run in runs for bound in build(run.model, run.bounds, run.switches).bounds.items()):
        largest[name] = max(largest.get(name, 0), bound)
    bounds = ", ".join(
        f"{name} {'unlimited' if limit >= UNLIMITED else limit}" for name, limit in largest.items() if limit
    )
    print(
        f"largest bounds (not all in one run): {bounds}; "
        f"explored {states:,} states and {transitions:,} transitions in {counted(len(results), 'run')}: "
        f"{refuted} refuted, {undecided} undecided"
        f"{f', {new} not recorded' if new else ''}"
    )
    return REFUTED if refuted else UNDECIDED if undecided or new else HOLDS


if __name__ == "__main__":
    main()
