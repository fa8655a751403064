"""The output of ``resolve``, ``findings`` and ``prove`` for check and collect."""

import json
from collections.abc import Iterable, Sequence
from typing import Any

import click

from hammer2_cluster.decision.registry import Vote
from hammer2_oracle.terminal.options import reproduce
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.status import Status
from hammer2_oracle.vote.explanation import command_line, explain, statement
from hammer2_oracle.vote.records import record_of
from hammer2_proofs.vote.evaluation import PROPERTIES, Case, answer, assumed, decision_of, violated
from hammer2_proofs.vote.exploration import BOUNDS, explore
from hammer2_spec.vote.findings import FINDINGS, property_table
from hammer2_spec.vote.repairs import UPSTREAM, Repairs, describe


def _print(lines: Iterable[str], summary: dict[str, Any], as_json: bool) -> None:
    if as_json:
        click.echo(json.dumps(summary))
        return
    screen = Screen()
    for line in lines:
        screen.line(line)


def _summary(case: Case, repairs: Repairs) -> dict[str, Any]:
    return {
        "decision": decision_of(case),
        "semantics": describe(repairs),
        "record": record_of(case, answer(case, repairs)),
        "violates": sorted(violated(case, repairs)) if assumed(case) else None,
        "reproduce": command_line(case, repairs),
    }


def _indented(case: Case, repairs: Repairs) -> list[str]:
    return [f"    {line}" for line in (f"$ {command_line(case, repairs)}", *explain(case, repairs))]


def explanation(case: Case, repairs: Repairs, as_json: bool) -> None:
    """Explain one call or run."""
    _print(explain(case, repairs), {"command": "resolve", **_summary(case, repairs)}, as_json)


def overview(decision: Vote, as_json: bool) -> None:
    """List the findings, which both functions share, and one function's properties."""
    rows = [row for row in property_table() if row.name in PROPERTIES[decision.name]]
    lines = [f"{number}  {it.title} (+{it.repair})" for number, it in FINDINGS.items()]
    table = [(decision.function, "upstream", "repaired", "findings"), *rows]
    lines += ["", *("{:33}{:10}{:10}{}".format(*row).rstrip() for row in table)]
    findings = [{"id": number, "title": it.title, "repair": it.repair} for number, it in FINDINGS.items()]
    summary = {"decision": decision.name, "findings": findings, "properties": [row._asdict() for row in rows]}
    _print(lines, {"command": "findings", **summary}, as_json)


def finding(number: str, as_json: bool) -> None:
    """Run and show the counterexamples of one finding."""
    title, repair, examples = FINDINGS[number]
    lines = [f"{number}  {title} (+{repair})"]
    for case in dict.fromkeys(examples.values()):
        lines += ["", *(f"Expected: {statement(case, name)}" for name in examples if examples[name] == case)]
        lines += _indented(case, UPSTREAM)
    shown = {name: _summary(case, UPSTREAM) for name, case in examples.items()}
    _print(lines, {"command": "findings", "id": number, "title": title, "repair": repair, "examples": shown}, as_json)


def exploration(decision: Vote, names: Sequence[str], repairs: Repairs, listing: bool, as_json: bool) -> Status:
    """Explore the properties of collect whose names contain one of ``names``, or all."""
    for text in names:
        if not any(text in name for name in PROPERTIES["collect"]):
            raise click.UsageError(f"no property's name contains {text!r}; --list shows them all")
    wanted = [name for name in PROPERTIES["collect"] if not names or any(text in name for text in names)]
    if listing:
        _print(wanted, {"obligations": [{"name": name, "solvers": []} for name in wanted]}, as_json)
        return Status.AGREE
    found: dict[str, Case] = {}
    states = {}
    for bounds in BOUNDS:
        states[str(bounds)], counterexamples = explore(bounds, repairs)
        found = {**{name: run for name, run in counterexamples.items() if name in wanted}, **found}
        if len(found) == len(wanted):
            break
    lines = [f"{bounds}: {count:,} states" for bounds, count in states.items()]
    for name in wanted:
        lines += [f"refuted   {name}", *_indented(found[name], repairs)] if name in found else [f"explored  {name}"]
    lines.append(f"{len(wanted) - len(found)} of {len(wanted)} properties hold within these bounds")
    status, again = Status.DIFFER if found else Status.AGREE, reproduce("prove", decision, repairs, names)
    summary = {
        "command": "prove",
        "decision": decision.name,
        "semantics": describe(repairs),
        "status": status,
        "states": states,
        "answers": [{"name": name, "answer": "refuted" if name in found else "explored"} for name in wanted],
        "counterexamples": {name: _summary(case, repairs) for name, case in found.items()},
        "reproduce": again if found else None,
    }
    _print([*lines, f"Reproduce with: {again}"] if found else lines, summary, as_json)
    return status
