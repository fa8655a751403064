"""Write docs/reference/properties.md from the stored results: ``python tools/properties.py``."""

from pathlib import Path
from typing import Final

from hammer2_proofs.decision import stored_matrix
from hammer2_spec.decision.properties import PROPERTIES, hypothesis_of

PAGE: Final = Path(__file__).parent.parent / "docs" / "reference" / "properties.md"
HEAD: Final = """# Properties of resolve

z3 proves or refutes each property of the [2015 decision](../explanation/decision.md) for every configuration of up to
eight slots. The last column gives the smallest sets of repairs that make it hold. A *view* is the cluster as one client
sees it.

The properties are defined in [properties.py](../../spec/hammer2_spec/decision/properties.py), and formalize the
[claims](claims.md) in the first column. `make regenerate` writes this page. Current HAMMER2 has
[its own table](current-findings.md#properties).

| claims | property | original | repaired | sufficient repairs |
|---|---|---|---|---|"""
WORDS: Final = {"holds": "proved", "refuted": "**refuted**", "undecided": "undecided"}


def page() -> str:
    """Return the text of the page."""
    by_name = {prop.name: prop for prop in PROPERTIES}
    lines = [HEAD]
    for row in stored_matrix.load()["rows"]:
        prop = by_name[row["property"]]
        enough = " or ".join(" + ".join(f"`{name}`" for name in names) for names in row["enough"] if names)
        hypothesis = hypothesis_of(prop)
        statement = f"{prop.sentence} *Given:* {hypothesis}" if hypothesis else prop.sentence
        lines.append(
            f"| {', '.join(prop.claims)} | {statement} | {WORDS[row['seed']['standing']]} "
            f"| {WORDS[row['repaired']['standing']]} | {enough} |"
        )
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
