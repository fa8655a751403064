"""Write the table of the 33 operations, from their docstrings, the list of contracts and the findings."""

import inspect
import re
import tomllib
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from hammer2_cluster.core.enforcement import Kind
from hammer2_cluster.original.contracts import descriptions
from hammer2_cluster.original.life_cycle import ref
from hammer2_cluster.reference.operations import OPERATIONS
from hammer2_proofs.original.contracts import bounds
from hammer2_proofs.support.paths import RESULTS
from hammer2_spec.original.findings import FINDINGS

PAGE: Final = Path(__file__).parent.parent / "docs" / "reference" / "operations.md"
HEAD: Final = """# The 33 operations

Each function of `hammer2_cluster.c` has one Python function in `hammer2_cluster.reference.operations`.
[`LockedFile.call`](reference-cluster.md#call-an-operation) runs it with the arguments that are shown here, and `help`
describes them. Lines refer to [the original](../explanation/trusted-base.md#the-original).

The step `operations` of `verify` checks all these contracts on small clusters. CrossHair also confirms the marked ones
on every path, [within its bounds](#the-bounds-of-crosshair), but no [costly](reference-cluster.md#contracts) one.
A contract with † applies only under the sequential runner or `repaired-3`: not in the reference cluster or the store.
*Conservation* stands for three contracts: {conservation}.
`make pages` writes this page.

| C function | lines | Python function | contracts | findings |
|---|---|---|---|---|"""
CONSERVATION: Final = "; ".join(descriptions(ref, Kind.POSTCONDITION, costly=True, mark="†"))
"""Every operation that sends steps has these contracts, and ``ref`` has no other costly one."""
BOUNDS_HEAD: Final = """
## The bounds of CrossHair

`hammer2-cluster verify --verbose contracts` prints these too. Two masters have no minority, so `--deep` also confirms
`resolve` and `lock` on three.
[raising.py](../../proofs/hammer2_proofs/original/contracts/raising.py) has the rules for exceptions.
"""


def lines_in(text: str) -> set[int]:
    """Return the line numbers in a text such as ``394, 421-428``."""
    ranges = re.findall(r"(\d+)(?:-(\d+))?", text)
    return {line for first, last in ranges for line in range(int(first), int(last or first) + 1)}


def row(operation: Callable[..., Any], contracts: dict[str, Any]) -> str:
    """Return the row of one operation."""
    name = operation.__name__
    lines = re.findall(r"\(L(\d+-\d+)", inspect.getdoc(operation) or "")[0]
    arguments = [word for word in inspect.signature(operation).parameters if word not in ("on", "semantics")]
    function = f"[`{name}({', '.join(arguments)})`](../../impl/{operation.__module__.replace('.', '/')}.py)"

    listed = contracts[f"{operation.__module__.removeprefix('hammer2_cluster.')}.{name}"]
    sentences = [f"*Requires* {text}." for text in descriptions(operation, Kind.PRECONDITION)]
    if cheap := descriptions(operation, Kind.POSTCONDITION, mark="†"):
        sentences.append(f"*Ensures:* {'; '.join(cheap)}.")
        if "checked_by" not in listed:
            sentences.append("**Confirmed by CrossHair.**")
    if costly := descriptions(operation, Kind.POSTCONDITION, costly=True, mark="†"):
        sentences.append(f"*Costly:* {'; '.join(costly).replace(CONSERVATION, 'conservation')}.")

    numbers = [number for number, finding in FINDINGS.items() if lines_in(finding.lines) & lines_in(lines)]
    findings = ", ".join(f"[{number}](findings/{number}.md)" for number in numbers)
    return f"| `hammer2_cluster_{name}` | {lines} | {function} | {'<br>'.join(sentences)} | {findings} |"


def page() -> str:
    """Return the text of the page."""
    contracts = tomllib.loads((RESULTS / "contracts.toml").read_text(encoding="utf-8"))
    rows = [row(operation, contracts) for operation in OPERATIONS]
    confirmed = [name for name, entry in contracts.items() if "checked_by" not in entry]
    limits = [f"- {statement}" for statement in bounds.statements(confirmed)]
    return "\n".join([HEAD.format(conservation=CONSERVATION), *rows, BOUNDS_HEAD, *limits]) + "\n"


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
