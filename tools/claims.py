"""Write docs/reference/claims.md, the list of claims.

With ``--check``, write nothing, and fail unless every claim has a check and the page is current.
"""

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import click

from hammer2_oracle.selfcheck.claims.ledger import checks, findings_of
from hammer2_spec.claims import CLAIMS, GAPS, providers_of

PAGE: Final = Path(__file__).parent.parent / "docs" / "reference" / "claims.md"
USUAL_PROVIDERS: Final = "the operations, and so ReferenceCluster and the store"
HEAD: Final = """# Claims

A claim is a promise in the comments of [the original](../explanation/trusted-base.md#the-original), whose lines are
given in parentheses. `hammer2-cluster claims --verbose` shows the latest results. `make pages` writes this page.
Unless a claim names other code, [the operations](operations.md) implement it, and so do
[`ReferenceCluster`](reference-cluster.md) and the store.
A part that the original leaves undefined, or that is implemented differently, is marked in bold.

`hammer2-cluster claims C34` lists the checks of one claim, and the mutants that each has killed.
A check has one of four strengths:

- *proved*: for all inputs, by z3, and in some cases also by cvc5
- *confirmed*: a contract, on all paths, by CrossHair
- *explored*: every run or reachable state, up to the bounds that `hammer2-cluster verify --verbose` prints
- *tested*: on chosen or random cases, by a step or by pytest

A check has the strength of its step. The checks of `operations` count as explored only after a deep run.
"""


def page() -> str:
    """Return the text of the page."""
    return "\n".join([HEAD, *_claims()]).replace("\n\n\n", "\n\n") + "\n"


def _claims() -> Iterator[str]:
    section = ""
    for number, claim in CLAIMS.items():
        if claim.section != section:
            section = claim.section
            yield f"## {section}\n"
        where = f" ({claim.lines})" if claim.lines else ""
        yield f"**{number}**{where} {claim.promise}\n"
        if (providers := providers_of(number)) != USUAL_PROVIDERS:
            yield f"- implemented by {providers}"
        if gap := GAPS.get(number):
            yield f"- **{gap.status}**: {gap.part}"
        if links := [f"[{finding}](findings/{finding}.md)" for finding in findings_of(number)]:
            yield f"- broken by the original: {', '.join(links)}"
        yield ""


def wrong() -> Iterator[str]:
    """Yield the claims without a check, and whether the page is out of date."""
    yield from (f"{claim}: nothing checks it" for claim, its in checks().items() if not its)
    if PAGE.read_text() != page():
        yield f"docs/reference/{PAGE.name} is out of date: make pages"


@click.command(help=__doc__)
@click.option("--check", is_flag=True, help="Write nothing; exit status 1 if something is wrong.")
def main(*, check: bool) -> None:
    """Write the page, or check it."""
    if not check:
        PAGE.write_text(page())
        return
    found = "; ".join(wrong())
    print(f"{len(CLAIMS)} claims: {found or 'each has a check, and the page is current'}")
    sys.exit(bool(found))


if __name__ == "__main__":
    main()
