"""The output of ``resolve`` and ``prove`` for check and collect.

These are upstream's ``cluster_check`` and ``xop_collect``. For collect, ``prove`` uses no solver: it explores every
order of events on small clusters. A property that holds is therefore reported as "explored", not as proved.
"""

import json
from collections.abc import Iterable, Sequence
from typing import Any

import click

from hammer2_cluster.decisions import Vote
from hammer2_models.upstream.vote.repairs import Repairs, listed
from hammer2_oracle.terminal.options import reproduce
from hammer2_oracle.terminal.restrictions import ONLY_THE_REFERENCE, Restriction, restrictions_json
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.vote.explanation import case_as_json, command_line, explain
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted
from hammer2_proofs.upstream.vote.evaluation import PROPERTIES, Case
from hammer2_proofs.upstream.vote.exploration import BOUNDS, explore
from hammer2_spec.vote.properties import sentence_of


def _print(lines: Iterable[str], summary: dict[str, Any], as_json: bool) -> None:
    if as_json:
        click.echo(json.dumps(summary))
        return
    screen = Screen()
    for line in lines:
        screen.line(line)


def _indented(case: Case, repairs: Repairs) -> list[str]:
    return [f"    {line}" for line in (f"$ {command_line(case, repairs)}", *explain(case, repairs))]


def explanation(case: Case, repairs: Repairs, as_json: bool) -> None:
    """Explain one call or run."""
    _print(explain(case, repairs), {"command": "resolve", **case_as_json(case, repairs)}, as_json)


def exploration(
    decision: Vote, names: Sequence[str], repairs: Repairs, listing: bool, as_json: bool, *, verbose: bool = False
) -> ExitStatus:
    """Explore the properties of collect whose names contain one of ``names``, or all."""
    for text in names:
        if not any(text in name for name in PROPERTIES["collect"]):
            raise click.UsageError(f"no property's name contains {text!r}; --list shows them all")
    wanted = [name for name in PROPERTIES["collect"] if not names or any(text in name for text in names)]
    if listing:
        _print(wanted, {"obligations": [{"name": name, "solvers": []} for name in wanted]}, as_json)
        return ExitStatus.AGREE
    found: dict[str, Case] = {}
    states = {}
    for bounds in BOUNDS:
        states[str(bounds)], counterexamples = explore(bounds, repairs)
        found = {**{name: run for name, run in counterexamples.items() if name in wanted}, **found}
        if len(found) == len(wanted):
            break
    lines = [f"{bounds}: {counted(count, 'state')}" for bounds, count in states.items()]
    for name in wanted:
        said = name if verbose else sentence_of(PROPERTIES["collect"][name])
        lines += [f"refuted   {said}", *_indented(found[name], repairs)] if name in found else [f"explored  {said}"]
    restrictions = [Restriction("only the named properties", " ".join(names))] if names else []
    restrictions.append(ONLY_THE_REFERENCE)
    tally = f"{len(wanted) - len(found)} of {len(wanted)} properties hold within these bounds"
    lines.append("; ".join([tally, *map(str, restrictions)]))
    status = ExitStatus.DIFFER if found else ExitStatus.AGREE
    again = reproduce("prove", decision, repairs, names)
    summary = {
        "command": "prove",
        "decision": decision.name,
        "semantics": listed(repairs),
        "status": status,
        "states": states,
        "answers": [{"name": name, "answer": "refuted" if name in found else "explored"} for name in wanted],
        "counterexamples": {name: case_as_json(case, repairs) for name, case in found.items()},
        "restrictions": restrictions_json(restrictions),
        "reproduce": again if found else None,
    }
    _print([*lines, f"Reproduce with: {again}"] if found else lines, summary, as_json)
    return status
