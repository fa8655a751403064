"""Run the benchmarks: `python -m bench [MODULE...] [--json FILE]`."""

import importlib
import json
import pkgutil
import subprocess
import sys
from collections.abc import Sequence
from typing import TextIO

import click
from rich.console import Console
from rich.table import Table

import bench
from bench import Figure


def bound(figure: Figure) -> str:
    """Format a figure's bounds."""
    limits = ((figure.at_most, "at most"), (figure.at_least, "at least"))
    return ", ".join(f"{word} {limit:,g}" for limit, word in limits if limit is not None)


def table_of(figures: Sequence[Figure]) -> Table:
    """Return the figures as a table, broken bounds in red."""
    table = Table(box=None, pad_edge=False, header_style="bold")
    table.add_column("figure")
    for column in ("value", "unit", "bound"):
        table.add_column(column, justify="right", no_wrap=True)
    for figure in figures:
        style = None if figure.kept else "red"
        table.add_row(figure.name, f"{figure.value:,.4g}", figure.unit, bound(figure), style=style)
    return table


def modules() -> list[str]:
    """Return the names of the benchmarks."""
    return [module.name for module in pkgutil.iter_modules(bench.__path__) if not module.name.startswith("_")]


def figures_of(name: str) -> list[Figure]:
    """Run one benchmark."""
    return list(importlib.import_module(f"bench.{name}").figures())


def said(error: subprocess.CalledProcessError) -> str:
    """Return a failed command's standard error, if it was captured."""
    kept: bytes | str | None = error.stderr
    return kept.decode(errors="replace") if isinstance(kept, bytes) else kept or ""


def measure(names: Sequence[str]) -> list[Figure]:
    """Return the figures of the named benchmarks."""
    figures: list[Figure] = []
    bench.NOT_RUN.clear()
    for name in names:
        print(f"measuring {name} ...", file=sys.stderr, flush=True)
        figures += figures_of(name)
    return figures


@click.command()
@click.argument("names", metavar="[MODULE]...", nargs=-1)
@click.option("--json", "report", type=click.File("w", lazy=False), help="Write the figures there.")
def main(names: Sequence[str], report: TextIO | None) -> None:
    """Run the named benchmarks, or all. Exit with 1 if a figure is out of bounds."""
    known = modules()
    for name in names:
        if name not in known:
            raise click.UsageError(f"no benchmark is called {name!r}; there are: {', '.join(known)}")
    try:
        figures = measure(names or known)
    except subprocess.CalledProcessError as error:
        print(f"bench: a measured command failed: {error}\n{said(error)}".rstrip(), file=sys.stderr)
        sys.exit(2)
    Console(width=None if sys.stdout.isatty() else 120).print(table_of(figures))
    if report:
        report.write(json.dumps([figure._asdict() | {"kept": figure.kept} for figure in figures], indent=2) + "\n")
    broken = [figure.name for figure in figures if not figure.kept]
    not_run = f"; not run: the comparisons with {', '.join(dict.fromkeys(bench.NOT_RUN))}" if bench.NOT_RUN else ""
    print(f"bench: {len(figures)} figures, {len(broken)} out of bounds{not_run}")
    sys.exit(1 if broken else 0)


if __name__ == "__main__":
    main()
