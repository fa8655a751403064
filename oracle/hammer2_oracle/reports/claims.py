"""The output of ``hammer2-cluster claims``."""

import json
import textwrap
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

import click

from hammer2_oracle.claims.ledger import Check, Evidence, Means, Outcome, checks, findings_of
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.status import Status
from hammer2_oracle.terminal.words import counted
from hammer2_spec.claims import CLAIMS, GAPS, Claim

WIDTH: Final = 110
STYLES: Final = {Outcome.FAILED: "bold red", Outcome.NOT_RUN: "yellow", Outcome.STALE: "yellow", Outcome.PASSED: ""}
"""Ordered from the worst result to the best."""


class ClaimStatus(NamedTuple):
    """The status of a claim."""

    claim: str
    findings: Sequence[str]
    """The findings in which the original violates it."""
    checks: Sequence[tuple[Check, Outcome]]
    mutants: Mapping[Check, Mapping[str, Sequence[str]]]
    """The mutants that each check killed, by their origin."""
    said: Mapping[str, str] = {}
    """The latest summary of each step that checks it."""

    @property
    def by_means(self) -> dict[Means, Outcome]:
        """The worst result of each method. Tests that have not run are ignored if others have."""
        found: dict[Means, list[Outcome]] = {}
        for check, outcome in self.checks:
            found.setdefault(check.means, []).append(outcome)
        if tests := found.get(Means.TEST):
            found[Means.TEST] = [it for it in tests if it is not Outcome.NOT_RUN] or tests
        return {means: _worst(outcomes) for means, outcomes in found.items()}

    @property
    def outcome(self) -> Outcome:
        """The worst result over all methods. Tests count only if they failed or are the only method."""
        steps = self.by_means
        tests = steps.pop(Means.TEST, Outcome.PASSED)
        return tests if tests is Outcome.FAILED or not steps else _worst(steps.values())

    @property
    def is_checked(self) -> bool:
        """Whether the claim has any check."""
        return bool(self.checks)

    @property
    def sentence(self) -> str:
        """The status in one line."""
        if not self.checks:
            return "no check"
        ways = " and ".join(means.value for means, outcome in self.by_means.items() if outcome is Outcome.PASSED)
        behind: dict[Outcome, list[str]] = {}
        for means, outcome in self.by_means.items():
            behind.setdefault(outcome, []).append(means.value)
        behind.pop(Outcome.PASSED, None)
        killed = {(by, mutant) for its in self.mutants.values() for by, some in its.items() for mutant in some}
        noticed = f"{counted(len(killed), 'mutant')} killed" if killed else ""
        if stale := sum(by.endswith(Outcome.STALE.value) for by, _ in killed):
            noticed += f" ({stale} in earlier sources)"
        broken = f"violated by the original ({', '.join(self.findings)})" if self.findings else ""
        repaired = f"repaired {ways}" if broken and ways else ways
        later = [f"{outcome.value} ({', '.join(means)})" for outcome, means in behind.items()]
        return "; ".join(filter(None, [broken, repaired, *later, noticed]))


def _worst(outcomes: Iterable[Outcome]) -> Outcome:
    return min(outcomes, key=list(STYLES).index)


def standings() -> list[ClaimStatus]:
    """Return the status of every claim."""
    found, evidence = checks(), Evidence()
    return [
        ClaimStatus(
            claim,
            findings_of(claim),
            [(check, evidence.of(check)) for check in its],
            {check: evidence.mutants(check) for check in its},
            {check.by: said for check in its if (said := evidence.said(check))},
        )
        for claim, its in found.items()
    ]


def show(number: str | None, as_json: bool) -> Status:
    """Print all claims in a line each, or one in full."""
    known = standings()
    if number is not None:
        if number not in CLAIMS:
            raise click.UsageError(f"unknown claim {number!r}, expected {min(CLAIMS)} to {max(CLAIMS)}")
        known = [it for it in known if it.claim == number]
    status = status_of(known)
    if as_json:
        click.echo(json.dumps({"command": "claims", "status": status, "claims": [_as_json(it) for it in known]}))
    elif number is not None:
        _one(known[0], CLAIMS[number])
    else:
        _all(known)
    return status


def status_of(known: Sequence[ClaimStatus]) -> Status:
    """Return DIFFER if a check failed or a claim has none, UNDECIDED if a result is missing, else AGREE."""
    if any(it.outcome is Outcome.FAILED or not it.is_checked for it in known):
        return Status.DIFFER
    return Status.UNDECIDED if any(it.outcome is not Outcome.PASSED for it in known) else Status.AGREE


def _all(known: Sequence[ClaimStatus]) -> None:
    screen, section = Screen(), ""
    for it in known:
        claim = CLAIMS[it.claim]
        if claim.section != section:
            section = claim.section
            screen.line(section, "bold")
        screen.line(f"  {it.claim}  {textwrap.shorten(claim.promise, WIDTH - 7)}")
        screen.line(f"       {it.sentence}", STYLES[it.outcome] if it.is_checked else "bold yellow")
        if gap := GAPS.get(it.claim):
            screen.line(f"       in part {gap.status}")
    behind: dict[Outcome, dict[str, None]] = {Outcome.FAILED: {}, Outcome.STALE: {}, Outcome.NOT_RUN: {}}
    for check, outcome in (one for it in known for one in it.checks if one[1] in behind):
        behind[outcome]["tests" if check.means is Means.TEST else check.by] = None
    counts = Counter(it.outcome.value if it.is_checked else "not checked" for it in known)
    screen.line()
    screen.line(f"{len(known)} claims: {', '.join(f'{count} {what}' for what, count in counts.most_common())}", "bold")
    for outcome, its in behind.items():
        if its:
            screen.line(f"{outcome.value}: {', '.join(its)}", STYLES[outcome])
    if behind[Outcome.STALE] or behind[Outcome.NOT_RUN]:
        screen.line(
            "Run steps with `hammer2-cluster verify [STEP]`, and tests with `make test test-slow` in a checkout."
        )
    _how_far(screen, known)


def _how_far(screen: Screen, known: Sequence[ClaimStatus]) -> None:
    """Print the summaries of the steps whose results are current."""
    screen.line()
    for step, said in {step: said for it in known for step, said in it.said.items()}.items():
        for line in textwrap.wrap(f"{step}: {said}", WIDTH, subsequent_indent="  "):
            screen.line(line)


def _one(it: ClaimStatus, claim: Claim) -> None:
    screen = Screen()
    where = f"lines {claim.lines}" if claim.lines else "derived"
    for line in textwrap.wrap(f"{it.claim} ({where}): {claim.promise}", WIDTH, subsequent_indent="  "):
        screen.line(line, "bold")
    screen.line(it.sentence, STYLES[it.outcome])
    if gap := GAPS.get(it.claim):
        screen.line(f"{gap.status}: {gap.part}")
    for finding in it.findings:
        screen.line(f"  hammer2-cluster findings {finding}")
    for check, outcome in it.checks:
        screen.line()
        screen.line(f"{check.means.value}: {check.name}", STYLES[outcome])
        for line in textwrap.wrap(check.says, WIDTH, initial_indent="  ", subsequent_indent="  "):
            screen.line(line)
        screen.line(f"  {check.by}: {outcome.value}")
        for by, mutants in it.mutants[check].items():
            some = textwrap.shorten("; ".join(mutants), 2 * WIDTH, placeholder=" ...")
            told = f"{counted(len(mutants), 'mutant')} killed ({by}): {some}"
            for line in textwrap.wrap(told, WIDTH, initial_indent="  ", subsequent_indent="    "):
                screen.line(line)
    _how_far(screen, [it])


def _as_json(it: ClaimStatus) -> dict[str, Any]:
    claim = CLAIMS[it.claim]
    return {
        "claim": it.claim,
        "lines": claim.lines or None,
        "promise": claim.promise,
        "gap": gap._asdict() if (gap := GAPS.get(it.claim)) else None,
        "findings": list(it.findings),
        "outcome": it.outcome.value if it.is_checked else "not checked",
        "checks": [
            {
                "means": check.means.value,
                "name": check.name,
                "says": check.says or None,
                "by": check.by,
                "outcome": outcome.value,
                "said": it.said.get(check.by),
                "mutants": it.mutants[check],
            }
            for check, outcome in it.checks
        ],
    }


# Released name.
Standing = ClaimStatus
