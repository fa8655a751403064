"""Options that several commands share, and the command line that reproduces a run."""

import math
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final, TypeVar

import click

from hammer2_cluster.core.program import NAME, pasted
from hammer2_cluster.decision.registry import DECISIONS, SEED_DECISION, VOTES, Decision, Vote
from hammer2_oracle.terminal.words import escaped, shortened
from hammer2_spec.semantics import Semantics, describe, parse
from hammer2_spec.vote import repairs
from hammer2_spec.vote.repairs import Repairs

F = TypeVar("F", bound=Callable[..., Any])

KNOWN: Final[dict[str, Decision | Vote]] = {**DECISIONS, **VOTES}


class SemanticsType(click.ParamType[Semantics | Repairs]):
    """A set of repairs for the function that ``--decision`` selects."""

    name = "semantics"

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> Semantics | Repairs:
        """Parse a set of repairs."""
        if ctx and isinstance(vote := ctx.params.get("decision"), Vote):
            try:
                return repairs.parse(str(value))
            except ValueError as error:
                self.fail(f"{error}; {pasted('findings', '--decision', vote.name)} lists the repairs", param, ctx)
        try:
            return value if isinstance(value, Semantics) else parse("seed" if value == "upstream" else str(value))
        except ValueError as error:
            self.fail(f"{error}; {pasted('findings')} lists the repairs", param, ctx)


class FiniteRange(click.FloatRange):
    """A float range that rejects ``nan``, which click's ranges accept."""

    def convert(self, value: float, param: click.Parameter | None, ctx: click.Context | None) -> float:
        """Parse a finite number."""
        number = float(super().convert(value, param, ctx))
        if not math.isfinite(number):
            self.fail(f"{value!r} is not a finite number", param, ctx)
        return number


SECONDS: Final = FiniteRange(min=0, max=1_000_000, min_open=True)
"""A duration. It is bounded because the solvers count milliseconds in 32 bits."""


class DecisionType(click.ParamType[Decision | Vote]):
    """The name of a decision."""

    name = "decision"

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> Decision | Vote:
        """Look the decision up."""
        if isinstance(value, Decision | Vote):
            return value
        if value not in KNOWN:
            self.fail(f"unknown decision {value!r}, expected {' or '.join(KNOWN)}", param, ctx)
        return KNOWN[str(value)]


def semantics_option(default: str) -> Callable[[F], F]:
    """Add ``--semantics``."""
    return click.option(
        "--semantics",
        type=SemanticsType(),
        metavar="seed|repaired|repaired-2|+NAME,..|-NAME,..",
        default=default,
        show_default=True,
        help="Repairs to apply: none (seed or upstream), a complete set (repaired; repaired-2 has three more "
        "repairs for the 2015 code), those named, or all but those named.",
    )


def decision_option(function: F) -> F:
    """Add ``--decision``."""
    return click.option(
        "--decision",
        type=DecisionType(),
        metavar="|".join(KNOWN),
        default=SEED_DECISION,
        show_default=True,
        is_eager=True,  # --semantics depends on it
        help="The function: resolve of 2015, or check or collect of current HAMMER2.",
    )(function)


def profile_option(function: F) -> F:
    """Add ``--profile``."""
    return click.option(
        "--profile",
        type=click.Choice(["cluster", "one-node"]),
        default="cluster",
        show_default=True,
        help="For check and collect. one-node: a single master and no flags, as in FreeBSD, NetBSD and OpenBSD.",
    )(function)


def given_options(*names: str) -> list[click.Parameter]:
    """List those of the named options that are on the command line."""
    context, typed = click.get_current_context(), click.core.ParameterSource.COMMANDLINE
    return [it for it in context.command.params if it.name in names and context.get_parameter_source(it.name) is typed]


def reject_options(decision: str, *names: str) -> None:
    """Raise click.UsageError if one of the named options, which a decision does not support, is given."""
    for option in given_options(*names):
        raise click.UsageError(f"{option.opts[0]} does not apply to --decision {decision}; leave it out")


def semantics_name(semantics: Semantics | Repairs) -> str:
    """Write semantics as ``--semantics`` reads them."""
    return repairs.describe(semantics) if isinstance(semantics, Repairs) else describe(semantics)


def timeout_option(function: F) -> F:
    """Add ``--timeout``."""
    return click.option(
        "--timeout",
        type=SECONDS,
        default=10.0,
        show_default=True,
        metavar="SECONDS",
        help="Time to wait for each reply.",
    )(function)


def json_option(function: F) -> F:
    """Add ``--json``."""
    return click.option("--json", "as_json", is_flag=True, help="Print one JSON object.")(function)


def reproduce(command: str, decision: Decision | Vote, semantics: Semantics | Repairs, arguments: Sequence[str]) -> str:
    """Return the shell command that repeats a run."""
    words = [command, "--semantics", semantics_name(semantics)]
    if decision.name != SEED_DECISION:
        words += ["--decision", decision.name]
    return pasted(*words, *arguments)


def complain(message: str) -> None:
    """Print one line on stderr, ignoring write errors."""
    with suppress(OSError):
        click.echo(f"{NAME}: {escaped(shortened(' '.join(message.split())))}", err=True)
