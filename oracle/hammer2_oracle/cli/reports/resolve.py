"""The output of ``hammer2-cluster resolve``.

This is for the 2015 function; ``vote`` covers upstream's. ``decision.explanation`` supplies the verdict and its
reasons, including a *part* for each slot, which says whether it counted and why. A verdict's ``outcome`` is nonzero if
an assertion fails.
"""

import json
from collections.abc import Iterator
from functools import partial
from typing import Any

import click

from hammer2_cluster.decisions import Decision
from hammer2_cluster.original.resolve import configured_masters
from hammer2_oracle.decision.explanation import (
    KKASSERTS,
    Explanation,
    access_in_words,
    error_in_words,
    explain,
    quorum_tid,
)
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.spelling import spelled
from hammer2_spec.findings import FINDINGS, Finding
from hammer2_spec.semantics import RESOLVE_REPAIRS, SEED, Semantics, describe, listed
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK
from hammer2_spec.vote.configuration import FOREIGN, Configuration
from hammer2_spec.vote.notation import draw, format_flags, format_focus


def report(configuration: Configuration, decision: Decision, semantics: Semantics, as_json: bool) -> None:
    """Resolve a valid configuration and print the explanation."""
    explanation = explain(configuration, semantics)
    if as_json:
        click.echo(json.dumps(summary(configuration, explanation, decision, semantics)))
    else:
        show(configuration, explanation, decision, semantics)


def show(configuration: Configuration, explanation: Explanation, decision: Decision, semantics: Semantics) -> None:
    """Print an explanation as text."""
    screen = Screen()
    verdict = explanation.verdict
    parts = explanation.parts
    for line in draw(configuration.slots, {"focus before": configuration.prior, "focus after": verdict.focus}):
        screen.line(line)
    screen.line()
    name = spelled(describe(semantics))
    screen.line(f"decision  {decision.name} ({decision.function}, {decision.lines}), semantics {name}")
    screen.line(f"quorum    {explanation.quorum_why}")
    for i, part in enumerate(parts):
        word = "counted " if part.counted else "left out"
        screen.line(f"slot {i}    {word}  {part.why}", "" if part.counted else "dim")
    screen.line(f"outcome   {verdict.outcome.text}", "bold red" if verdict.outcome else "")
    for text in KKASSERTS.get(verdict.outcome, ()):
        screen.line(f"          {text}")
    screen.line(f"focus     {format_focus(verdict.focus)}: {explanation.focus_why}", "bold")
    screen.line(f"error     {error_in_words(explanation)}")
    screen.line(f"flags     {format_flags(verdict.flags)}")
    if not verdict.outcome:
        screen.line(f"access    {access_in_words(explanation)}")
    for number, finding in _defects(configuration, decision, semantics):
        screen.line(f"defect    {number} shows here: the repair {finding.repair} changes this decision", "bold red")
    if note := _raised_count(configuration, semantics):
        screen.line(f"note      {note}")
    with_all_masters_counted = semantics._replace(counted_masters=True)
    if semantics != SEED and decision.implementation(*configuration, with_all_masters_counted) != verdict:
        screen.line("note      pfs_nmasters is below the number of masters (F44); counted_masters changes the decision")


def _defects(configuration: Configuration, decision: Decision, semantics: Semantics) -> Iterator[tuple[str, Finding]]:
    """Yield the findings whose repair alone changes a verdict that differs from the repaired one."""
    decide = partial(decision.implementation, *configuration)
    verdict = decide(semantics)
    if verdict == decide(semantics._replace(**dict.fromkeys(RESOLVE_REPAIRS, True))):
        return
    for number, finding in FINDINGS.items():
        if finding.repair in RESOLVE_REPAIRS and decide(semantics._replace(**{finding.repair: True})) != verdict:
            yield number, finding


def _raised_count(configuration: Configuration, semantics: Semantics) -> str | None:
    """Say so if the quorum is computed from another number of masters than the given one."""
    given, masters = configuration.pfs_nmasters, configured_masters(configuration.slots)
    if not semantics.counted_masters or given is None or given >= masters:
        return None
    return f"pfs_nmasters is {given}, but the repair counted_masters raises it to the number of masters, {masters}"


def summary(
    configuration: Configuration, explanation: Explanation, decision: Decision, semantics: Semantics
) -> dict[str, Any]:
    """Return the object that ``--json`` prints."""
    slots, pfs_nmasters, prior, flags = configuration
    verdict, agreed, needed, parts, focus_why, _, error_why, access_why = explanation
    note = _raised_count(configuration, semantics)
    return {
        "command": "resolve",
        "decision": decision.name,
        "semantics": listed(semantics),
        "pfs_nmasters": pfs_nmasters,
        "prior": focus_as_json(prior),
        "flags_before": flags,
        "quorum": None
        if pfs_nmasters is None
        else {
            "reached": agreed.reached,
            "tid": quorum_tid(agreed, semantics),
            "votes": agreed.nmasters,
            "needed": needed,
            "masters_present": agreed.ttlmasters,
        },
        "slots": [
            (slot._asdict() if slot.present else {"present": False}) | part._asdict()
            for slot, part in zip(slots, parts, strict=True)
        ],
        "outcome": verdict.outcome.text,
        "focus": focus_as_json(verdict.focus),
        "focus_why": focus_why,
        "error": verdict.error,
        "error_why": error_why or None,
        "flags": verdict.flags,
        "readable": bool(verdict.flags & CLUSTER_RDOK),
        "writable": bool(verdict.flags & CLUSTER_WROK),
        "access_why": access_why or None,
    } | ({"note": note} if note else {})


def focus_as_json(focus: int | None) -> int | str | None:
    """Return null, a slot index or "foreign"."""
    return "foreign" if focus == FOREIGN else focus
