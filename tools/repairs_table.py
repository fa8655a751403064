"""Write the table of the shortest trace for each missing repair, from the stored traces."""

from pathlib import Path
from typing import Final

from hammer2_proofs.original.interleavings import repairs
from hammer2_spec.original.findings import FINDINGS

PAGE: Final = Path(__file__).parent.parent / "docs" / "reference" / "repair-traces.md"
TEMPLATE: Final = """# A trace for each missing repair

[The model's search](../explanation/interleavings.md#every-order) detects {detected} of the {total} repairs when each
is removed alone. They were known when the search was written, so this shows its sensitivity, and is no blind test.

The search tries these worlds in turn, and the table has a shortest trace of the first one that fails.

{worlds}

The argument of a step is a client or a node, and the faults within the step are in brackets. `make regenerate` finds
the traces and writes this page. `hammer2-cluster verify --deep interleavings` finds each of these traces again.

| missing repair | world | shortest trace | failure |
|---|---|---|---|
{traces}

## Repairs that other checks cover

These searches pass without the following repairs. For each, `hammer2-cluster verify findings` replays the
counterexample on its finding's page.

| missing repair | defect |
|---|---|
{others}
"""


def page() -> str:
    """Return the text of the page."""
    numbers = {finding.repair: number for number, finding in FINDINGS.items()}
    traces, others = [], []
    for repair, detection in repairs.stored().items():
        name = f"`{repair}` ([{numbers[repair]}](findings/{numbers[repair]}.md))"
        if detection is None:
            others.append(f"| {name} | {FINDINGS[numbers[repair]].title} |")
        else:
            trace = "<br>".join(f"`{step}`" for step in detection["trace"]) or "the first vote"
            traces.append(f"| {name} | {detection['world']} | {trace} | `{detection['error']}` |")
    return TEMPLATE.format(
        detected=len(traces),
        total=len(traces) + len(others),
        worlds="\n".join(
            f"- *{name}*: {world}; up to {repairs.DEPTHS[name]} steps" for name, world in repairs.SMALL_WORLDS.items()
        ),
        traces="\n".join(traces),
        others="\n".join(others),
    )


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
