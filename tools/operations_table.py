"""Write the page of the 33 operations, from their docstrings, their contracts and the findings."""

import ast
import inspect
import re
import tomllib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final

from hammer2_cluster.core.enforcement import Kind
from hammer2_cluster.original.contracts import descriptions
from hammer2_cluster.reference.operations import OPERATIONS
from hammer2_oracle.conform.operation.by_contracts.clauses import CHAIN_LAYER, Clause, clauses_of
from hammer2_proofs.original.contracts import bounds
from hammer2_proofs.original.operations import chain_model
from hammer2_proofs.support.paths import RESULTS
from hammer2_spec.effects.frames import FRAMES, Frame
from hammer2_spec.findings import FINDINGS

PAGE: Final = Path(__file__).parent.parent / "docs" / "reference" / "operations.md"
TEMPLATE: Final = Path(__file__).with_name("templates") / "operations.md"
NAMES: Final = tuple(operation.__name__ for operation in OPERATIONS)

Group = tuple[str, ...]
"""The operations that share some clauses."""


def lines_in(text: str) -> set[int]:
    """Return the line numbers in a text such as ``394, 421-428``."""
    ranges = re.findall(r"(\d+)(?:-(\d+))?", text)
    return {line for first, last in ranges for line in range(int(first), int(last or first) + 1)}


def groups() -> dict[Group, list[Clause]]:
    """Return the clauses by the operations that have them, so that each is stated once."""
    operations: dict[Clause, list[str]] = {}
    for name in NAMES:
        for clause in clauses_of(name):
            operations.setdefault(clause, []).append(name)
    grouped: dict[Group, list[Clause]] = {}
    for clause, names in operations.items():
        grouped.setdefault(tuple(names), []).append(clause)
    return dict(sorted(grouped.items(), key=lambda item: -len(item[0])))


def titles(grouped: dict[Group, list[Clause]]) -> dict[Group, str]:
    """Give each shared group a short title."""
    numbered = {group: f"Group {number}" for number, group in enumerate(grouped) if len(group) > 1}
    pairs = {group: f"Both {' and '.join(group)}" for group in grouped if len(group) == 2}
    return numbered | pairs | {NAMES: "Every operation"}


def entries(clauses: list[Clause]) -> Iterator[str]:
    """Yield the entries that a report names."""
    for clause in clauses:
        yield f"### {clause.name[0].upper()}{clause.name[1:]}\n\n{clause.text}"


def permissions(frame: Frame) -> Iterator[str]:
    """Yield the sentences on what an operation may change and call."""
    fields = {"`cluster`": frame.of_cluster, "`cparent`": frame.of_parent, "chains": frame.of_chains}
    changes = [f"{', '.join(names)} of {owner}" for owner, names in fields.items() if names]
    if changes or frame.others:
        yield f"*May change:* {'; '.join([*changes, *frame.others])}."
    if frame.calls:
        yield f"*May call:* {', '.join(frame.calls)}."


def introduction(operation: Callable[..., Any], shared: dict[Group, str]) -> str:
    """Return the paragraph before an operation's own clauses."""
    name = operation.__name__
    lines = re.findall(r"\(L(\d+-\d+)", inspect.getdoc(operation) or "")[0]
    arguments = [word for word in inspect.signature(operation).parameters if word not in ("on", "semantics")]
    source = f"../../reference/{operation.__module__.replace('.', '/')}.py"
    sentences = [f"[`{name}({', '.join(arguments)})`]({source}) is `hammer2_cluster_{name}` (L{lines})."]
    if required := descriptions(operation, Kind.PRECONDITION):
        sentences.append(f"*Requires:* {'; '.join(required)}.")
    if numbers := [number for number, finding in FINDINGS.items() if lines_in(finding.lines) & lines_in(lines)]:
        sentences.append(f"*Findings:* {', '.join(f'[{number}](findings/{number}.md)' for number in numbers)}.")
    sentences += permissions(FRAMES.get(name, Frame()))
    own_groups = [title for group, title in shared.items() if name in group and group != NAMES]
    if links := [f"[{title.lower()}](#{title.lower().replace(' ', '-')})" for title in own_groups]:
        sentences.append(f"*Shared clauses:* {', '.join(links)}.")
    return "\n".join(sentences)


def assumptions() -> list[str]:
    """Return the rules that the model of the chain layer requires of each call."""
    calls = [node for node in ast.walk(ast.parse(inspect.getsource(chain_model))) if isinstance(node, ast.Call)]
    requirements = [call.args[1] for call in calls if getattr(call.func, "attr", "") == "require"]
    return sorted({ast.literal_eval(text) for text in requirements})


def page() -> str:
    """Return the text of the page."""
    grouped = groups()
    shared = titles(grouped)
    parts = []
    for operation in OPERATIONS:
        own = grouped.get((operation.__name__,), [])
        parts += [f"## {operation.__name__}", introduction(operation, shared), *entries(own)]
    for group, title in shared.items():
        users = (
            []
            if len(group) in (2, len(NAMES))
            else [f"These clauses apply to {', '.join(f'`{name}`' for name in group)}."]
        )
        parts += [f"## {title}", *users, *entries(grouped[group])]
    contracts = tomllib.loads((RESULTS / "contracts.toml").read_text(encoding="utf-8"))
    confirmed = [name for name, entry in contracts.items() if "checked_by" not in entry]
    return TEMPLATE.read_text(encoding="utf-8").format(
        operations="\n" + "\n\n".join(parts) + "\n",
        chain_layer=CHAIN_LAYER,
        assumptions="\n".join(f"- {text[0].upper()}{text[1:]}." for text in assumptions()),
        bounds="\n".join(f"- {statement}" for statement in bounds.statements(confirmed)),
    )


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
