"""Check that random programs meet every rare situation, and run the lines of the store that real use runs."""

# The state machine can find bugs only in code that it runs. A *program* is a sequence of its steps, and ``Rare`` lists
# the situations in which bugs hide. "Real use" is ``workload``, which runs the store without the simulation.

import inspect
import sys
import tempfile
import threading
from collections import Counter, defaultdict
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import Any, Final

import click

import hammer2_cluster
from hammer2_proofs.store.stateful import workload
from hammer2_proofs.store.stateful.programs import RESYNC_WITHOUT_SPACE, Program, drawn
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus

Line = tuple[str, int, str]
"""A file of the package, a line number, and the function."""

LEAST_PERCENT: Final = 95
MAX_RUNS_FACTOR: Final = 4
"""The rarest situation occurs in about one program of 200, so it needs a larger sample than the lines do."""
_ROOT: Final = f"{Path(hammer2_cluster.__file__).parent}/"
REASONS: Final = {
    "core/host.py": "the real clock, threads and disks, which the simulation replaces",
    "store/network/sockets.py": "the real network, which the simulation replaces",
    "store/network/address.py Address.resolved": "the real network, which the simulation replaces",
}
"""By the start of a file's name and function: why the simulation cannot run it."""


def lines_run_by(work: Callable[[], object], among: set[Line] | None = None) -> set[Line]:
    """Return the lines in functions of the package that some thread runs during a call.

    With ``among``, return only such lines. That is faster: a function is traced only until all of them have run.
    """
    seen: set[Line] = set()
    wanted: defaultdict[tuple[str, str], set[int]] = defaultdict(set)
    for file, line, function in among or ():
        wanted[_ROOT + file, function].add(line)

    def in_function(frame: FrameType, _event: str, _argument: object) -> Any:  # noqa: ANN401 - a trace function
        code = frame.f_code
        seen.add((code.co_filename, frame.f_lineno, code.co_qualname))
        wanted[code.co_filename, code.co_qualname].discard(frame.f_lineno)
        return in_function

    def on_call(frame: FrameType, _event: str, _argument: object) -> Any:  # noqa: ANN401 - a trace function
        code = frame.f_code
        if among is not None:
            return in_function if wanted.get((code.co_filename, code.co_qualname)) else None
        return in_function if code.co_flags & inspect.CO_OPTIMIZED and code.co_filename.startswith(_ROOT) else None

    previous_trace = sys.gettrace()
    previous_thread_trace = threading.gettrace()
    sys.settrace(on_call)
    threading.settrace(on_call)
    try:
        work()
    finally:
        sys.settrace(previous_trace)
        threading.settrace(previous_thread_trace)
    lines = {(file.removeprefix(_ROOT), line, function) for file, line, function in seen if line}
    return lines if among is None else lines & among


def _run(program: Program, counts: Counter[str]) -> None:
    if (error := program.outcome(counts=counts).error) is not None:
        raise click.ClickException(f"{error!r}\nReproduce with:\n{program}")


def _simulate(runs: int, counts: Counter[str]) -> None:
    with progress_display("programs", 1 + runs) as update:
        for program in (RESYNC_WITHOUT_SPACE, *map(drawn, range(runs))):
            _run(program, counts)
            update(1)


def _simulate_until_all_are_met(runs: int, counts: Counter[str]) -> int:
    """Go on after so many programs while a rare situation is missing, and return the number of programs in all."""
    limit = MAX_RUNS_FACTOR * runs
    with progress_display("further programs", limit - runs) as update:
        while runs < limit and not all(counts[situation.value] for situation in Rare):
            _run(drawn(runs), counts)
            runs += 1
            update(1)
    return runs


@click.command(help=__doc__)
@click.option("--runs", type=click.IntRange(0, 10**6), default=150, show_default=True, help="Random programs.")
def main(runs: int) -> None:
    """List the lines that are missed, and exit with status 1 if they are too many or a situation never occurs."""
    counts = Counter[str]()
    with tempfile.TemporaryDirectory() as root:
        real = lines_run_by(lambda: workload.run(Path(root)))
    missed: defaultdict[str, list[int]] = defaultdict(list)
    for file, line, function in sorted(real - lines_run_by(lambda: _simulate(runs, counts), real)):
        missed[f"{file} {function}"].append(line)
    for place, lines in missed.items():
        reason = next((why for start, why in REASONS.items() if place.startswith(start)), "no random program got there")
        noun = "lines" if len(lines) > 1 else "line"
        print(f"{place}, {noun} {', '.join(map(str, lines))}: {reason}")
    percent = 100 - 100 * sum(map(len, missed.values())) / len(real)
    all_runs = _simulate_until_all_are_met(runs, counts)
    for situation in Rare:
        print(f"{counts[situation.value]:>7,} times: {situation.value}")
    met = sum(counts[situation.value] > 0 for situation in Rare)
    print(
        f"reach: {all_runs} random programs meet {met} of {len(Rare)} rare situations, "
        f"and the first {runs} run {percent:.1f}% of the {len(real):,} lines that real use runs"
    )
    sys.exit(ExitStatus.AGREE if percent >= LEAST_PERCENT and met == len(Rare) else ExitStatus.DIFFER)


if __name__ == "__main__":
    main()
