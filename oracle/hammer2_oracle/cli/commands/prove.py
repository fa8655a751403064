"""``hammer2-cluster prove``: run the SMT proofs."""

from pathlib import Path

import click

from hammer2_cluster.decision.registry import Decision, Vote
from hammer2_oracle.terminal.options import SECONDS, decision_option, json_option, reject_options, semantics_option
from hammer2_oracle.terminal.status import ExitStatus
from hammer2_spec.semantics import REPAIRED, Semantics
from hammer2_spec.vote.repairs import Repairs


@click.command("prove")
@click.argument("names", metavar="[NAME]...", nargs=-1)
@click.option(
    "--solver",
    type=click.Choice(["z3", "cvc5", "both"]),
    default=None,
    help="The solver to use.  [default: those that each obligation requires]",
)
@click.option(
    "--timeout",
    type=SECONDS,
    default=None,
    metavar="SECONDS",
    help="Time limit for each solver query, after which it is undecided.",
)
@click.option("--list", "listing", is_flag=True, help="List the obligations and the solvers that must prove each.")
@click.option(
    "--smt2",
    type=click.Path(file_okay=False, path_type=Path),
    metavar="DIR",
    help="Write each obligation as an SMT-LIB script instead.",
)
@click.option("--mutation", "--teeth", "teeth", is_flag=True, help="Run mutation testing of resolve instead.")
@semantics_option(default="repaired")
@decision_option
@json_option
def prove(
    names: tuple[str, ...],
    solver: str | None,
    timeout: float | None,
    listing: bool,
    smt2: Path | None,
    teeth: bool,
    semantics: Semantics | Repairs,
    decision: Decision | Vote,
    as_json: bool,
) -> ExitStatus:
    """Prove all obligations, or those whose names contain a NAME.

    Properties are proved with all repairs unless --semantics selects others. The remaining obligations cover every set
    of repairs, or name the set that they cover. Each result is proved, refuted (with a counterexample that was
    executed), vacuous (its assumptions are contradictory) or undecided.

    --decision check proves the vote for 0 to 8 slots. --decision collect explores all interleavings within bounds.
    """
    if isinstance(decision, Vote) and isinstance(semantics, Repairs):
        reject_options(decision.name, "teeth")
        if decision.name == "collect":
            from hammer2_oracle.cli.reports.vote import exploration

            reject_options(decision.name, "solver", "timeout", "smt2")
            return exploration(decision, names, semantics, listing, as_json)
    if teeth:
        from hammer2_oracle.cli.reports.mutation import run_mutation_testing

        if names or solver or timeout or listing or smt2 or semantics != REPAIRED:
            raise click.UsageError(
                "--mutation tests all mutants: it takes no NAME, --solver, --timeout, --list, --smt2 or --semantics"
            )
        return run_mutation_testing(as_json)
    if (listing or smt2) and (solver or timeout):
        raise click.UsageError("--list and --smt2 run no solver: they take no --solver or --timeout")
    if listing and smt2:
        raise click.UsageError("expected --list or --smt2, not both")
    from hammer2_oracle.cli.reports import prove as prove_report
    from hammer2_proofs.proving import obligations
    from hammer2_proofs.smt.obligations import SOLVERS, TIMEOUT_SECONDS
    from hammer2_proofs.vote.obligations import named

    try:
        with prove_report.lifting():
            if isinstance(semantics, Repairs):
                asked = named(names, semantics, lift=not listing)
            else:
                asked = obligations(names, semantics, lift=not listing)
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    except KeyboardInterrupt:
        raise KeyboardInterrupt("while lifting the sources; nothing was proved yet") from None
    if listing:
        prove_report.list_obligations(asked, as_json)
        return ExitStatus.AGREE
    if smt2:
        prove_report.export(asked, smt2, as_json)
        return ExitStatus.AGREE
    solvers = SOLVERS if solver == "both" else tuple(name for name in SOLVERS if name == solver)
    return prove_report.prove(asked, names, solvers, timeout or TIMEOUT_SECONDS, semantics, decision, as_json)
