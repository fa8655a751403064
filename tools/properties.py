"""Write the property tables of the manual, and the README's counts."""

import re
from pathlib import Path
from typing import Final

from hammer2_cluster.core.enforcement import Kind
from hammer2_cluster.original.contracts import descriptions
from hammer2_cluster.reference.operations import OPERATIONS
from hammer2_models.upstream.vote.findings import property_table
from hammer2_models.votes import properties as votes_properties
from hammer2_oracle.selfcheck.verify.steps import ORIGINAL_RECORDINGS
from hammer2_proofs.original.decision import stored_matrix
from hammer2_spec.findings import FINDINGS
from hammer2_spec.vote.properties import PROPERTIES, hypothesis_of

ROOT: Final = Path(__file__).parent.parent
PAGE: Final = ROOT / "docs" / "reference" / "properties.md"
HEAD: Final = """# Properties of the quorum and the focus

## resolve

z3 proves or refutes each property of the [2015 decision](../explanation/decision.md) for every configuration of up to
eight slots. The last column gives the smallest sets of repairs that make it hold. A *view* is the cluster as one client
sees it.

The properties are defined in [properties.py](../../spec/hammer2_spec/vote/properties.py), and formalize
the [claims](claims.md) in the second column. The first column names each one's function.
`hammer2-cluster prove NAME` proves it, and `--semantics original` shows a counterexample if the original breaks it.

`make pages` writes this page. Upstream has [its own table](vote-findings.md#properties). A set that suffices for one
property can break another, so apply repairs in
[the order that was checked in the reference](findings/README.md#the-order-in-the-reference).

| name | claims | property | original | repaired | sufficient repairs |
|---|---|---|---|---|---|"""
OPERATIONS_HEAD: Final = """
## The operations

z3 proves each of these of the repaired operations, for one to eight members. `hammer2-cluster prove NAME` proves one.
[The votes of the operations](../explanation/votes.md) explains the proof, and names the part that is only tested.

The *given* cluster is the operation's argument, or the parent of a search or creation. An *error-free* member has
answered, and has no error. A soft member or a super-root *decides alone*. The definitions are in
[properties.py](../../reference/hammer2_models/votes/properties.py).

| name | property | operations |
|---|---|---|"""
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
            f"| `{prop.holds.__name__}` | {', '.join(prop.claims)} | {statement} | {WORDS[row['seed']['standing']]} "
            f"| {WORDS[row['repaired']['standing']]} | {enough} |"
        )
    lines.append(OPERATIONS_HEAD)
    for each in votes_properties.PROPERTIES:
        operations = "all" if each.operations == (*votes_properties.OPERATIONS,) else ", ".join(each.operations)
        lines.append(f"| `{each.holds.__name__}` | {each.sentence} | {operations} |")
    return "\n".join(lines) + "\n"


def contracts_at_run_time() -> str:
    """Say how many contracts of the operations the reference cluster checks: those without a dagger."""
    mark = "†"
    contracts = [
        description
        for operation in OPERATIONS
        for kind in Kind
        for costly in (False, True)
        for description in descriptions(operation, kind, costly=costly, mark=mark)
    ]
    checked = [description for description in contracts if not description.endswith(mark)]
    return f"{len(checked)} of the {len(contracts)}"


def replaced(file: Path, texts: dict[str, object]) -> str:
    """Return a file's text with the match of each pattern replaced. Raise ValueError unless each matches once."""
    text = file.read_text(encoding="utf-8")
    for pattern, new in texts.items():
        text, count = re.subn(pattern, str(new), text)
        if count != 1:
            raise ValueError(f"{file}: {pattern} matches {count} times, expected once")
    return text


def pages() -> dict[Path, str]:
    """Return the text of each file that lists properties, and of the README with its counts."""
    votes = property_table()
    rows = "".join(f"| `{row.name}` | {row.upstream} | {row.repaired} | {row.findings} |\n" for row in votes)
    counts: dict[str, object] = {
        r"\d+(?= properties\]\(docs/reference/properties)": len(PROPERTIES),
        r"[\d,]+(?=\srecorded\scalls)": f"{ORIGINAL_RECORDINGS:,}",
        r"\d+(?= defects\]\(docs/reference/findings/)": sum(not finding.corrects for finding in FINDINGS.values()),
    }
    readme = ROOT / "README.md"
    vote = PAGE.with_name("vote-findings.md")
    table = r"(?<=\| repaired \| findings \|\n\|---\|---\|---\|---\|\n)(\|.*\n)+"
    cluster = PAGE.with_name("reference-cluster.md")
    return {
        PAGE: page(),
        readme: replaced(readme, counts),
        vote: replaced(vote, {table: rows}),
        cluster: replaced(cluster, {r"\d+ of the \d+(?= contracts at run time)": contracts_at_run_time()}),
    }


if __name__ == "__main__":
    for path, content in pages().items():
        path.write_text(content, encoding="utf-8")
