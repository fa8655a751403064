"""``hammer2-cluster explore``: model-check a model within its bounds.

``hammer2_proofs.replication.protocol.models`` builds the model from the options, and the explorer checks its invariants
in every reachable state. *Progress*, or liveness, means that the model reaches its goal once faults stop. It needs the
whole graph of states, so it is checked only after a complete search without violations.
"""

import json
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from hammer2_models.transition_system import Model
from hammer2_oracle.cli.reports import exploration as exploration_report
from hammer2_oracle.terminal.earlier_outputs import Output, require_replaceable
from hammer2_oracle.terminal.ending import Ending
from hammer2_oracle.terminal.files import require_writable, write_whole
from hammer2_oracle.terminal.options import complain, json_option
from hammer2_oracle.terminal.restrictions import Restriction, restrictions_json
from hammer2_proofs.common.dask_cluster import DaskCluster, WorkerLost, connected
from hammer2_proofs.support.command_lines import pasted
from hammer2_proofs.support.options import scheduler_option, worker_count
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus

if TYPE_CHECKING:
    from hammer2_proofs.engines.explorer.progress import Stuck
    from hammer2_proofs.engines.explorer.search import Found, Progress
    from hammer2_proofs.engines.explorer.trace import Trace

BOUNDS = (
    *("masters", "slaves", "clients", "tids", "writes", "elections", "faults", "losses"),
    *("soft_masters", "fault_epochs"),
)
MEBIBYTE = 2**20
DEFAULT_MEMORY_MIB = 8192


class Bounded(click.Option):
    """An option for a bound. Its help comes from the models, which are imported only on demand."""

    def get_help_record(self, ctx: click.Context) -> tuple[str, str] | None:
        """Return the option's line of help."""
        from hammer2_proofs.replication.protocol.models import MODELS

        bound = next(model.bounds[self.name] for model in MODELS.values() if self.name in model.bounds)
        self.help = f"{bound.meaning.capitalize()}: {bound.values}."
        return super().get_help_record(ctx)


def bounds(command: Callable[..., None]) -> Callable[..., None]:
    """Add an option for each bound of any model."""
    for name in reversed(BOUNDS):
        command = click.option(f"--{name.replace('_', '-')}", name, cls=Bounded, type=int, default=None)(command)
    return command


@click.command()
@click.argument("model", default="protocol")
@bounds
@click.option("--bug", is_flag=True, help="Inject a bug into the calibration model.")
@click.option("--without", multiple=True, metavar="NAME", help="Disable a protocol mechanism.")
@click.option("--semantics", metavar="TEXT", help="Mechanisms: original or repaired, with changes: original,+promise.")
@click.option("--with", "plus", multiple=True, metavar="NAME", help="Enable a mechanism or an option of the model.")
@click.option("--symmetry", is_flag=True, help="Identify states that differ by a permutation of nodes.")
@click.option("--workers", type=worker_count, default="1", metavar="N|auto", show_default=True, help="Threads.")
@scheduler_option
@click.option("--depth", type=click.IntRange(0), default=None, help="Stop at this depth.")
@click.option(
    "--memory",
    type=click.IntRange(1),
    default=DEFAULT_MEMORY_MIB,
    show_default=True,
    help="Stop when the states and their table fill this many MiB; the interpreter, some 100 MiB, comes on top, "
    "as does the graph of --progress-property. With --scheduler the limit is per worker.",
)
@click.option("--keep-going", is_flag=True, help="Continue beyond the depth of the first violation.")
@click.option("--progress-property", "live", is_flag=True, help="Also check liveness, which is slower.")
@click.option("--itf", type=click.Path(dir_okay=False, path_type=Path), help="Write the counterexample as ITF.")
@click.option("--verbose", "-v", is_flag=True, help="Also show the actions, the witnesses and every counterexample.")
@json_option
@click.option("--list", "listing", is_flag=True, help="List the models, their bounds and switches.")
def explore(model: str, **options: Any) -> None:  # noqa: ANN401  # click's own dictionary
    """Explore every reachable state of MODEL, breadth first, up to its bounds.

    The ranges and defaults below are those of the first model that has the bound. --list shows them for each model.

    The exit status is 0 if everything holds, 1 on a violation or an action that never occurs, 2 on bad usage, and 3 if
    a limit was reached.
    """
    if options["listing"]:
        exploration_report.listing()
        return
    if options["scheduler"] is not None and (options["live"] or options["workers"] != 1):
        raise click.UsageError("--scheduler uses every Dask worker: leave out --workers and --progress-property")
    try:
        require_writable(options["itf"])
        require_replaceable(options["itf"], Output.COUNTEREXAMPLE)
    except OSError as error:  # programs also invoke this command without the group that reports such errors
        raise click.UsageError(f"{error.filename}: {error.strerror}") from None
    try:
        with connected(options["scheduler"]) as cluster:
            status = _explore(model, options, cluster)
    except WorkerLost as error:
        raise Ending(ExitStatus.UNDECIDED, f"undecided: {error}") from None
    sys.exit(status)


def _explore(model: str, options: dict[str, Any], cluster: DaskCluster | None) -> ExitStatus:
    from hammer2_proofs.engines.explorer.dask_workers import DaskWorkers
    from hammer2_proofs.engines.explorer.report import as_object, traces
    from hammer2_proofs.engines.explorer.search import search
    from hammer2_proofs.replication.protocol.models import build, switches_of

    switches = {*options["plus"], *(f"without-{name.replace('-', '_')}" for name in options["without"])}
    if options["bug"]:
        switches.add("bug")
    try:
        if options["semantics"]:
            switches |= switches_of(model, options["semantics"])
        built = build(model, {name: options[name] for name in BOUNDS}, frozenset(switches))
        if options["live"]:
            _progress_can_be_checked(built)
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    symmetry = options["symmetry"] and any(len(group) > 1 for group in built.alike)
    if options["symmetry"] and not symmetry:
        complain(f"no two nodes of this {model} are alike: --symmetry changes nothing")
    with progress_display("compiling the model") as update:
        try:
            found = search(
                built,
                symmetry=symmetry,
                workers=len(cluster.threads) if cluster else options["workers"],
                remote=partial(DaskWorkers, cluster) if cluster else None,
                memory=options["memory"] * MEBIBYTE * (len(cluster.threads) if cluster else 1),
                depth=options["depth"],
                keep_going=options["keep_going"],
                progress=lambda so_far: update(text=_described(so_far)),
            )
        except ValueError as error:
            raise click.UsageError(str(error)) from None
        broken = traces(found)
    result = as_object(found, broken)
    stuck, unjudged = _progress(found, asked=options["live"] and not broken and found.complete)
    result["progress"] = [failure.as_object() for failure in stuck]
    if unjudged:
        result |= {"complete": False, "stopped": unjudged}
    restrictions = [*_restrictions(found, live=options["live"])]
    result["restrictions"] = restrictions_json(restrictions)
    again = f"Reproduce with: {pasted('explore', *_arguments(model, options))}"
    if options["itf"]:
        from hammer2_proofs.engines.explorer.itf import export

        to_write: list[tuple[str, Trace, Trace | None]] = [(name, trace, None) for name, trace in broken.items()]
        to_write += [(failure.what, failure.trace, failure.cycle) for failure in stuck]
        if to_write:
            write_whole(options["itf"], json.dumps(export(built, *to_write[0]), indent=1).encode() + b"\n")
        else:
            complain(f"{options['itf']} is not written: there is no counterexample")
    if options["as_json"]:
        click.echo(json.dumps(result))
    else:
        judged = stuck if options["live"] and not unjudged else None
        exploration_report.printed(found, broken, result, judged, verbose=options["verbose"])
        click.echo(exploration_report.verdict(found, result, restrictions))
        if broken or result["never"] or result["progress"]:
            click.echo(again)
    return _status(broken, result)


def _restrictions(found: "Found", *, live: bool) -> Iterator[Restriction]:
    """Yield what a complete search leaves out, apart from all that its bounds exclude."""
    if found.outside:
        yield Restriction(f"{found.outside:,} successors beyond the bounds were left out")
    if live and found.symmetry:
        yield Restriction("fair cycles were not checked", "--symmetry")


def _status(broken: dict[str, "Trace"], result: dict[str, Any]) -> ExitStatus:
    if broken or result["never"] or result["progress"]:
        return ExitStatus.DIFFER
    return ExitStatus.AGREE if result["complete"] else ExitStatus.UNDECIDED


def _progress(found: "Found", *, asked: bool) -> "tuple[list[Stuck], str]":
    """Return the liveness violations, and the reason if liveness was not checked."""
    from hammer2_proofs.engines.explorer.progress import check

    if not asked:
        return [], ""
    if found.outside:
        return [], f"progress is not judged, because {found.outside:,} successors were left out"
    try:
        with progress_display("checking that the goals are reached"):
            return check(found), ""
    except KeyboardInterrupt:
        return [], "interrupted while progress was judged"


def _progress_can_be_checked(model: Model[Any, Any]) -> None:
    """Raise ValueError if a liveness check would be meaningless for this model."""
    from hammer2_models.replication.protocol.state import UNLIMITED

    if model.goal is None:
        raise ValueError(f"{model.name} has no goal to make progress to")
    if getattr(model.setup, "elections", UNLIMITED) < UNLIMITED:
        raise ValueError(f"progress needs --elections {UNLIMITED} (unlimited): recovery takes an election")


def _arguments(model: str, options: dict[str, Any]) -> list[str]:
    words = [model]
    for name in BOUNDS:
        if options[name] is not None:
            words += [f"--{name.replace('_', '-')}", str(options[name])]
    for name in options["without"]:
        words += ["--without", name]
    if options["semantics"]:
        words += ["--semantics", options["semantics"]]
    for name in options["plus"]:
        words += ["--with", name]
    words += [f"--{flag.replace('_', '-')}" for flag in ("bug", "symmetry", "keep_going") if options[flag]]
    if options["depth"] is not None:
        words += ["--depth", str(options["depth"])]
    if options["live"]:
        words.append("--progress-property")
    if options["workers"] != 1:
        words += ["--workers", str(options["workers"])]
    return words


def _described(progress: "Progress") -> str:
    return (
        f"{progress.states:,} states, {progress.rate:,.0f} a second, depth {progress.depth}, "
        f"frontier {progress.frontier:,}, {progress.bytes // MEBIBYTE:,} MiB"
    )


if __name__ == "__main__":
    explore()
