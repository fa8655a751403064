"""The text output of ``hammer2-cluster explore``.

It shows the size of the search, the result of each invariant, and a counterexample. On request it adds the others, and
how often each action was taken.
An invariant "holds" only after a complete search. An action or witness that is never reached is reported too, because
the invariants may then hold vacuously. ``Stuck`` is a violation of liveness.
"""

import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

import click

from hammer2_models.transition_system import Model, name_in_words
from hammer2_oracle.terminal.restrictions import Restriction
from hammer2_proofs.support.words import counted

if TYPE_CHECKING:
    from rich.console import Console

    from hammer2_proofs.engines.explorer.progress import Stuck
    from hammer2_proofs.engines.explorer.search import Found
    from hammer2_proofs.engines.explorer.trace import Trace

WIDE = 1000
"""The line width in a pipe, chosen so that no line wraps."""
WITNESS = "A witness is a situation that the model must reach, so that no invariant holds vacuously."


def listing() -> None:
    """Print the models, their bounds and switches."""
    from hammer2_proofs.replication.protocol.models import MODELS, option

    for name, entry in MODELS.items():
        click.echo(f"{name}: {entry.about}")
        for key, bound in entry.bounds.items():
            click.echo(f"  --{key.replace('_', '-')} {bound.values}: {bound.meaning}")
        for switch, text in entry.switches.items():
            click.echo(f"  --{option(switch)}: {text}")


def printed(
    found: "Found",
    broken: Mapping[str, "Trace"],
    result: Mapping[str, Any],
    stuck: "Sequence[Stuck] | None",
    *,
    verbose: bool = False,
) -> None:
    """Print the results of a search.

    Args:
        found: the search.
        broken: the shortest counterexample of each violated invariant.
        result: the JSON form of the results.
        stuck: the liveness violations, or None if liveness was not checked.
        verbose: whether to print the counts of actions, the witnesses and every counterexample.
    """
    from rich.console import Console

    from hammer2_proofs.replication.protocol.models import parameters

    console = Console(highlight=False, markup=False, width=None if sys.stdout.isatty() else WIDE)
    console.print(f"{found.model.name}: {', '.join(parameters(found.model))}")
    console.print(
        f"{counted(found.states, 'state')}{' up to symmetry' if found.symmetry else ''}, "
        f"{counted(found.transitions, 'transition')}, "
        f"depth {found.depth}, {found.seconds:.1f} s"
    )
    if verbose:
        _counts(console, found, result)
    _verdicts(console, found, broken, stuck, verbose=verbose)
    ways = together((failure.what, (failure.trace, failure.cycle)) for failure in stuck or ())
    counterexamples = [
        *(partial(_print_violation, console, found, names, trace) for names, trace in together(broken.items())),
        *(partial(_print_stuck, console, found, what, *way) for what, way in ways),
    ]
    for print_counterexample in counterexamples if verbose else counterexamples[:1]:
        print_counterexample()
    if not verbose and counterexamples[1:]:
        console.print(f"--verbose shows all {len(counterexamples)} counterexamples")
    for name in result["never"]:
        console.print(f"NEVER: {name}")
    if result["never"]:
        console.print(WITNESS)


def verdict(found: "Found", result: Mapping[str, Any], restrictions: Sequence[Restriction]) -> str:
    """Return the line that sums up a search. A pass names its bounds."""
    from hammer2_proofs.replication.protocol.models import parameters

    invariants = counted(len(_invariants(found)), "invariant")
    if result["violations"]:
        return f"failed: {invariants}, {len(result['violations'])} violated"
    if result["progress"]:
        return "failed: the goal may never be reached, even after faults stop"
    if result["never"]:
        return "failed: an action or witness was never reached: the bounds are too small, or the model is wrong"
    if not found.complete:
        covered = (
            f"all states within {counted(found.depth, 'step')} are found, "
            f"the last {found.frontier:,} of them not checked"
        )
        return f"undecided: {found.stopped}; {covered}"
    if not result["complete"]:
        return f"undecided: {result['stopped']}"
    passed = f"passed: {invariants}, none violated; checked only for {', '.join(parameters(found.model))}"
    return "; ".join([passed, *map(str, restrictions)])


def together[Name, Way](ways: Iterable[tuple[Name, Way]]) -> Iterator[tuple[list[Name], Way]]:
    """Yield each distinct trace with the names of all properties that it violates."""
    found: list[tuple[list[Name], Way]] = []
    for name, way in ways:
        names = next((names for names, known in found if known == way), None)
        if names is None:
            found.append(([name], way))
        else:
            names.append(name)
    return iter(found)


def _counts(console: "Console", found: "Found", result: Mapping[str, Any]) -> None:
    from rich.table import Table

    console.print(f"hash of the states: {result['hash']}")
    table = Table("action", "taken", box=None)
    for name, count in found.actions.items():
        table.add_row(name, f"{count:,}")
    console.print(table)
    console.print(WITNESS)
    witnesses = Table("witness", "reached after", box=None)
    unreached = "never" if found.complete else "not so far"
    for name, steps in result["witnesses"].items():
        witnesses.add_row(name, unreached if steps is None else counted(steps, "step"))
    console.print(witnesses)


def _verdicts(
    console: "Console", found: "Found", broken: Mapping[str, "Trace"], stuck: "Sequence[Stuck] | None", *, verbose: bool
) -> None:
    for invariant in _invariants(found):
        name = name_in_words(invariant)
        if name in broken:
            console.print(f"BROKEN: {name}")
        elif verbose or not (broken or stuck):
            console.print(f"{'holds' if found.complete else 'so far'}: {name}")
    for failure in stuck or ():
        console.print(f"NO PROGRESS: {failure.what} ({counted(failure.states, 'state')})")
    if stuck == [] and found.complete and not broken and found.model.goal is not None:
        console.print(f"holds: once faults stop, this is reachable: {name_in_words(found.model.goal)}")
        console.print("holds: there is no deadlock before it")
        if not found.symmetry:
            console.print("holds: no fair cycle avoids it")


def _invariants(found: "Found") -> list[Callable[..., bool]]:
    return [*found.model.invariants, *(step.holds for step in found.model.step_invariants)]


def _print_violation(console: "Console", found: "Found", names: Sequence[str], trace: "Trace") -> None:
    from hammer2_proofs.engines.explorer.table import whole

    console.print(f"\nviolated after {counted(len(trace.steps), 'step')}: {'; '.join(names)}")
    for invariant in _invariants(found):
        if name_in_words(invariant) in names:
            console.print(f"expected: {_description(invariant)}")
    draw(console, found.model, trace, [whole(found.model, trace)])


def _print_stuck(
    console: "Console", found: "Found", what: Sequence[str], trace: "Trace", cycle: "Trace | None"
) -> None:
    from hammer2_proofs.engines.explorer.table import whole

    for name in what:
        console.print(f"\n{name}: the trace that leads there")
    if found.model.goal is not None:
        console.print(f"expected eventually: {_description(found.model.goal)}")
    draw(console, found.model, trace, () if cycle else [whole(found.model, trace)])
    if cycle:
        console.print(f"\na cycle of {counted(len(cycle.steps), 'step')} can repeat forever from there")
        draw(console, found.model, cycle)


def _description(invariant: Callable[..., bool]) -> str:
    """Return the first line of an invariant's docstring."""
    return (invariant.__doc__ or name_in_words(invariant)).partition("\n")[0]


def _list(console: "Console", heads: Sequence[str], lines: Sequence[Sequence[str]]) -> None:
    """Print a table as a list, for a narrow terminal."""
    from rich.padding import Padding

    for number, action, *cells in lines:
        console.print(f"{number:>3} {action.replace(chr(10), '')}")
        for head, cell in zip(heads[2:], cells, strict=True):
            if cell:
                console.print(Padding(f"{head}: {cell.replace(chr(10), ', ')}", (0, 0, 0, 8)))


def draw(console: "Console", model: Model[Any, Any], trace: "Trace", end: Sequence[Sequence[str]] = ()) -> None:
    """Print a counterexample followed by the rows ``end``, as a table if the console is wide enough."""
    from rich.measure import Measurement
    from rich.table import Table
    from rich.text import Text

    from hammer2_proofs.engines.explorer.table import RENUMBERED, columns, rows

    heads = columns(trace)
    lines = [*rows(model, trace), *end]
    table = Table(*heads, show_lines=True)
    for line in lines:
        table.add_row(*(Text(cell) for cell in line))
    if Measurement.get(console, console.options.update_width(WIDE), table).maximum <= console.width:
        console.print(table)
    else:
        _list(console, heads, lines)
    if any(step.made is not None for step in trace.steps):
        console.print(f"{RENUMBERED}: only the order of tids matters, so renumbering does not set a node back")
