"""Writes docs/reference/findings, a page for each finding: ``python tools/findings.py``.

With ``--measure`` each is found again first, by the command on its page, and data/findings/effort.json keeps what that
found and how long it took. Which properties fail without a repair is in data/findings/needs.json: ``tools/needs.py``.
"""

import json
import shlex
import subprocess
import sys
import textwrap
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import cache
from pathlib import Path
from resource import RUSAGE_CHILDREN, getrusage
from typing import Any, Final

import click

from hammer2_cluster.core.program import NAME, program
from hammer2_oracle.operations.counterexamples import MOST_BAD
from hammer2_oracle.reports import findings as findings_report
from hammer2_oracle.reports import protocol as protocol_report
from hammer2_oracle.reports.findings import EFFORT, Shown, efforts
from hammer2_oracle.reports.protocol import Row
from hammer2_oracle.terminal.words import counted
from hammer2_proofs.decision.examples import drawn
from hammer2_proofs.protocol import findings as protocol_findings
from hammer2_spec.claims import CLAIMS
from hammer2_spec.findings import FINDINGS, Finding
from hammer2_spec.literal_findings import LiteralFinding
from hammer2_spec.protocol.findings import PROTOCOL_FINDINGS
from hammer2_spec.semantics import RESOLVE_REPAIRS
from hammer2_spec.transition_system import sentence
from needs import STORED as NEEDS
from needs import Needs

ROOT: Final = Path(__file__).parent.parent
PAGES: Final = ROOT / "docs" / "reference" / "findings"
WIDTH: Final = 110
HEAD: Final = """# What is wrong with the original

Written by `tools/findings.py` from what the machines stored; `make test` fails when a page is out of date. The same in
a terminal: `hammer2-cluster findings`, `hammer2-cluster findings F01`. `F` are mistakes of the decision and of the
operations, `P` what the comments on failures and resynchronization leave out, `V` what goes wrong if those comments are
read literally.

A *node* is a disk or a machine with a copy of the filesystem. A *chain* is a block of one node, in memory; a *cluster*
is the same block of several nodes, a *slot* for each, and the *focus* is the chain that it is read through. A *tid*,
mirror_tid in the code, numbers changes: the higher, the newer. A *quorum* is more than half of the masters, at one tid.
The [glossary](../../glossary.md) has more.

| | | breaks | steps or slots | CPU-seconds |
| --- | --- | --- | --- | --- |"""
NOTATION: Final = {
    "protocol": "A tid is written `epoch.number`. A content is the writes in it, a letter each: `-` is none, `!` a "
    "mixture of versions. `volatile` is what a node has in memory, `durable` what is on its disk; `known` is what "
    "was acknowledged or read. A node that is not `eligible` is write-disabled.",
    "tree": "Element 0 is the root, 1 and 2 are directories, 3 and 4 leaves in the first, 5 a leaf in the second, of "
    "the node that is resynchronized. `durable` is what is on its disk, `tids` the newest tid of the other nodes.",
}
TAIL: Final = """
## Looked at, and no finding

- Parent locks exclusively what was locked shared (L1232-1233). The child stays locked, more strictly; nobody
  waits for himself, since it is let go before. That no client locks exclusively what it holds shared is a rule of the
  [model](../../../impl/hammer2_cluster/model.py), and so is that only what is locked exclusively is modified.
- Parent tries again for as long as the child is moved meanwhile (L1229-1238): whoever moves it gets on.
- Drop and unlock look at the references before they take one away (L310, L608): whoever sees the last one has it.
- Lookup and next compare whatever the nodes return (L863, L953). With MATCHIND those are block tables too, which
  differ from node to node (L36-38): that flag is for chains.
- Modify promises that the data is accessible (L670). With OPTDATA the caller does without it, and the focus may have
  none.
- From_chain puts a chain into slot 0 whatever its node is (L257): it is for the super-root topology, which has one
  (L260).
- The root directory of a snapshot belongs to root and has mode 0755, whatever the original's owner and mode are
  (L1149-1152). Which bytes of an inode say so is not known from here, so no machine shows it.
- A snapshot copies the block table as it is in memory (L1193). A delete changes that at once, an insertion with the
  next flush: a file that is renamed after the caller's sync and before its lock (L1098-1100) would be in neither place.
  That nothing comes between is for the caller to see to.
- Modsync copies data, but no check or compression method of its blockref (L740-742): for the former there is
  setmethod_check; whoever compresses has to tell each chain."""


# ---------------------------------------------------------------- the parts of a page


def wrapped(text: str) -> Iterator[str]:
    """A paragraph, or an item of a list."""
    yield from textwrap.wrap(
        text,
        WIDTH,
        subsequent_indent="  " if text.startswith("- ") else "",
        break_long_words=False,
        break_on_hyphens=False,
    )


def block(lines: Iterator[str] | list[str]) -> Iterator[str]:
    """Lines as they stand, for a shell at the root of the project."""
    yield "```text"
    yield from (line.replace(program(), NAME).rstrip() for line in lines)
    yield "```"


def broken(finding: Finding | LiteralFinding) -> Iterator[str]:
    """The beginning of each page: what the original promises, and what it does instead."""
    yield "## What is promised\n"
    for name in finding.claims:
        claim = CLAIMS[name]
        where = f"lines {claim.lines}" if claim.lines else "derived"
        yield from wrapped(f"- **{name}** ({where}) {claim.promise}")
    yield "\n## What goes wrong\n"
    yield from [*wrapped(finding.story), ""]
    yield f"See lines {finding.lines} of [the original](../../explanation/trusted-base.md#the-original)."


def mended(finding: Finding, mender: str) -> Iterator[str]:
    """What mends it."""
    yield "\n## The repair\n"
    yield from wrapped(f"{finding.mended} This is the {mender} `{finding.repair}`.")


def links(numbers: Collection[str]) -> str:
    """Findings, each with its page."""
    return ", ".join(f"[{number}]({number}.md)" for number in numbers)


def effort(number: str, how: str, *search: str) -> Iterator[str]:
    """The end of each page: how it is found again, and how long that takes; and a command that shows the search."""
    kept = efforts()[number]
    yield "\n## How it is found\n"
    shows = " The second command shows the search itself." if search else ""
    yield from [*wrapped(f"{how} That takes {kept['cpu_seconds']:.1f} CPU-seconds ({kept['seen']}).{shows}"), ""]
    yield from block([f"$ {NAME} findings {number} --again", *(f"$ {command}" for command in search)])


# ---------------------------------------------------------------- which properties need a repair


@cache
def needs() -> Mapping[str, Needs]:
    """What fails without each repair of the operations and the protocol."""
    kept: dict[str, Needs] = json.loads(NEEDS.read_text(encoding="utf-8"))
    return kept


def who_needs(name: str) -> list[str]:
    """The findings whose repairs a sentence needs."""
    return [number for number, kept in needs().items() if name in kept["fail"]]


def needing(number: str, meanings: Mapping[str, str]) -> Iterator[str]:
    """Which sentences fail without the repair, and which other repairs each of them needs."""
    kept = needs()[number]
    yield "\n## Which properties need it\n"
    yield from [*wrapped(f"With all repairs but this one these fail ({kept['seen']}):"), ""]
    for name in sorted(kept["fail"], key=lambda name: not efforts()[number]["breaks"].startswith(name)):
        others = [other for other in who_needs(name) if other != number]
        meaning = f" {meanings[name]}" if name in meanings else ""
        also = f" It also needs the repairs of {links(others)}." if others else ""
        yield from wrapped(f"- **{name.removesuffix('.')}**.{meaning}{also}")


# ---------------------------------------------------------------- the decision


def of_the_decision(number: str, finding: Finding) -> Iterator[str]:
    """A mistake of resolve."""
    stored = findings_report.current_matrix()
    yield from broken(finding)
    if in_the_seed := findings_report.broken_in_the_seed(stored, finding):
        yield from _example("The smallest counterexample: the original breaks", in_the_seed)
    without = findings_report.broken_without(stored, finding)
    yield from mended(finding, "repair")
    yield "\n## Which properties need it\n"
    yield f"With all repairs but this one {counted(len(without), 'property')} of the decision can be refuted:\n"
    enough = {row["property"]: row["enough"] for row in stored["rows"]}
    for shown in without:
        sets = " or ".join(" + ".join(f"`{name}`" for name in names) for names in enough[shown.prop.name])
        yield f"- `{shown.prop.name}` ({', '.join(shown.prop.claims)}); enough for it: {sets}"
    yield from _example("Without it: the decision breaks", without[0])
    yield from effort(
        number,
        "A solver looks for the smallest cluster that refutes the property, and CPython decides it again.",
        f"{NAME} prove --semantics -{finding.repair} {without[0].prop.name}",
    )


def _example(title: str, shown: Shown) -> Iterator[str]:
    yield f"\n## {title} `{shown.prop.name}`\n"
    yield f"{shown.prop.sentence}\n"
    yield from block(list(drawn(*shown)))


# ---------------------------------------------------------------- the operations


def of_the_operations(number: str, finding: Finding) -> Iterator[str]:
    """A mistake of an operation."""
    yield from broken(finding)
    yield "\n## The smallest counterexample: all repairs but this one\n"
    yield from block(findings_report.stored_trace(finding.repair))
    yield from mended(finding, "repair")
    yield from needing(number, {})
    yield from effort(
        number,
        f"Every program runs in every world, with every answer of the layer below, up to {MOST_BAD} that are not the "
        "good day's; the first run that breaks a rule is the smallest.",
    )


# ---------------------------------------------------------------- the protocol


def of_the_protocol(number: str, row: Row) -> Iterator[str]:
    """What the protocol needs, or what the original's comments break."""
    finding = protocol_report.finding_of(number, row)
    yield from broken(finding)
    yield f"\n## The shortest way there ({row['situation']})\n"
    if isinstance(finding, LiteralFinding):
        yield from literally(row)
    meanings = sentences(row)
    name = row["sentence"].rpartition(": ")[2]
    yield from [*wrapped(f"Its last step {protocol_report.ends(row)}: {row['sentence']}. {meanings[name]}"), ""]
    yield from block(list(protocol_report.drawn(row)))
    yield from steps_in_words(row)
    if isinstance(finding, LiteralFinding):
        yield from mending(row)
    else:
        yield from mended(finding, "ingredient")
        yield from needing(number, meanings)
    command = [NAME, *protocol_report.command(row)[1:]]
    yield from effort(number, "The explorer goes through all states, breadth first.", shlex.join(command))


def literally(row: Row) -> Iterator[str]:
    """What the original's comments have of the protocol."""
    yield "Of what the mended protocol has, the comments, read literally, have only this:\n"
    for name in protocol_report.the_seed_has(row):
        yield from wrapped(f"- {protocol_report.ingredients()[name]} (`{name}`)")
    yield ""


def sentences(row: Row) -> Mapping[str, str]:
    """What each sentence of a row's model means."""
    model = protocol_findings.model_of(row)
    functions: list[Callable[..., object]] = [*model.invariants, *(step.holds for step in model.step_invariants)]
    functions += [model.goal] if model.goal else []
    return {sentence(function): first_paragraph(function.__doc__) for function in functions}


def first_paragraph(doc: str | None) -> str:
    """Of a docstring, in one line."""
    return " ".join((doc or "").partition("\n\n")[0].split())


def steps_in_words(row: Row) -> Iterator[str]:
    """What each kind of step in a counterexample is, in the order in which they come."""
    actions = {action.name: action for action in protocol_findings.model_of(row).actions}
    ways = protocol_findings.ways({"also": [], **row})
    yield "\nThe steps, as they are in the mended protocol:\n"
    for name in dict.fromkeys(name for way in ways for name, _ in (*way["steps"], *way.get("cycle", ()))):
        yield from wrapped(f"- `{name}`: {first_paragraph(actions[name].step.__doc__)}")
    yield ""
    yield from wrapped(NOTATION[row["model"]])


def mending(row: Row) -> Iterator[str]:
    """The repairs that a sentence needs which the original's comments break."""
    yield "\n## The repair\n"
    needed = who_needs(row["sentence"])
    enough = [number for number in needed if closes(row, PROTOCOL_FINDINGS[number].repair)]
    closing = f" The way above is closed by {' and also by '.join(links([it]) for it in enough)}." if enough else ""
    text = f"With all repairs this holds wherever it was explored. If one of these is missing it fails.{closing}"
    yield from [*wrapped(text), ""]
    for number in needed:
        repair = PROTOCOL_FINDINGS[number]
        yield from wrapped(f"- {links([number])} `{repair.repair}`: {repair.mended}")


def closes(row: Row, ingredient: str) -> bool:
    """Whether the original with this ingredient cannot take the same steps, or does not break the sentence by them."""
    switches = [switch for switch in row["switches"] if switch != f"without-{ingredient}"]
    with_it = {**row, "switches": switches}
    possible = {action.name for action in protocol_findings.model_of(with_it).actions}
    return any(name not in possible for name, _ in row["steps"]) or any(protocol_findings.objections(with_it))


# ---------------------------------------------------------------- all of them


@cache
def protocol_rows() -> dict[str, Row]:
    """The counterexamples of the protocol by their numbers."""
    return protocol_report.by_number(protocol_findings.load())


@cache
def everything() -> dict[str, Finding | LiteralFinding]:
    """All findings by their numbers."""
    return {**FINDINGS, **{number: protocol_report.finding_of(number, row) for number, row in protocol_rows().items()}}


def titles() -> dict[str, str]:
    """What each is called."""
    return {number: finding.title for number, finding in everything().items()}


def page(number: str) -> str:
    """One page."""
    if number not in FINDINGS:
        body = of_the_protocol(number, protocol_rows()[number])
    elif FINDINGS[number].repair in RESOLVE_REPAIRS:
        body = of_the_decision(number, FINDINGS[number])
    else:
        body = of_the_operations(number, FINDINGS[number])
    end = "\n[All findings, and what the words mean](README.md)\n"
    return "\n".join([f"# {number}: {titles()[number]}\n", *body, end])


def pages() -> dict[str, str]:
    """All pages by their files' names."""
    return {"README.md": overview(), **{f"{number}.md": page(number) for number in titles()}}


def overview() -> str:
    """The page that leads to the others."""
    kept, lines = efforts(), [HEAD]
    for number, finding in everything().items():
        claims = ", ".join(finding.claims)
        took = f"{kept[number]['cpu_seconds']:.1f}"
        lines.append(f"| [{number}]({number}.md) | {finding.title} | {claims} | {kept[number]['size']} | {took} |")
    return "\n".join([*lines, TAIL]) + "\n"


def measured(number: str) -> dict[str, Any]:
    """What the command on a page finds, and the CPU seconds that it takes."""
    command = [str(Path(sys.executable).with_name(NAME)), "findings", number, "--again", "--json"]
    before = getrusage(RUSAGE_CHILDREN)
    found: dict[str, Any] = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)["again"]
    after = getrusage(RUSAGE_CHILDREN)
    del found["number"]
    return found | {
        "cpu_seconds": round(after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, 1),
    }


@click.command()
@click.option("--measure", is_flag=True, help="Find each again, and keep how long that takes.")
def main(*, measure: bool) -> None:
    """Write the pages of the findings."""
    if wanted := [number for number in titles() if measure or number not in efforts()]:
        kept = dict(efforts())
        for number in wanted:
            kept[number] = measured(number)
            click.echo(f"{number}  {kept[number]['cpu_seconds']:6.1f} CPU-seconds  {titles()[number]}")
        EFFORT.write_text(json.dumps({it: kept[it] for it in titles()}, indent=1) + "\n", encoding="utf-8")
        efforts.cache_clear()
    written = pages()
    PAGES.mkdir(parents=True, exist_ok=True)
    for old in {path.name for path in PAGES.glob("*.md")} - {*written}:
        (PAGES / old).unlink()
    for name, text in written.items():
        (PAGES / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
