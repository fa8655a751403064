"""The matrix of properties against sets of repairs, and the minimal sets under which each property holds.

    python -m hammer2_proofs.original.decision.matrix            checks every stored result again
    python -m hammer2_proofs.original.decision.matrix --write    computes the new and changed rows, and stores them
    python -m hammer2_proofs.original.decision.matrix --repaired proves each property with all repairs, and no more

The stored matrix is valid only for the sources whose hash it contains.

A row belongs to one property of resolve. ``seed`` and ``repaired`` give its status (``standing``) with no repairs and
with all. ``refuted_without`` has a counterexample for each repair that it needs. ``enough`` lists the minimal
sufficient sets. A further repair can break a property, so a set is *sufficient* only if the property holds for all its
supersets.
"""

import json
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import combinations
from typing import Final, NamedTuple, NoReturn

import click

from hammer2_proofs.original.decision.examples import Example, drawn, judge, known
from hammer2_proofs.original.decision.property_proofs import PropertyStatus, Search, judgement, proved, with_at_least
from hammer2_proofs.original.decision.stored_matrix import (
    STORED,
    Row,
    digest,
    example_as_json,
    example_from_json,
    examples_of,
    is_current,
    load,
    row_digests,
    unchanged_rows,
)
from hammer2_proofs.smt.obligations import NotReproduced, Status, discharge
from hammer2_proofs.support.command_lines import pasted
from hammer2_proofs.support.status import ExitStatus
from hammer2_spec.semantics import REPAIRED, RESOLVE_REPAIRS, SEED, Semantics, describe
from hammer2_spec.vocabulary import MAXCLUSTER
from hammer2_spec.vote.properties import PROPERTIES, AnyProperty

FEW: Final = 3
"""The largest size searched for an example that shows a repair to be needed."""

type Progress = Callable[[str], None]


def with_repairs(names: Collection[str]) -> Semantics:
    """Return the original's semantics with these repairs."""
    return SEED._replace(**dict.fromkeys(names, True))


# ---------------------------------------------------------------- sufficient sets of repairs

CHOICES: Final = tuple(
    frozenset(names) for size in range(len(RESOLVE_REPAIRS) + 1) for names in combinations(RESOLVE_REPAIRS, size)
)
"""All sets of repairs of the decision, smaller ones first."""


def named(choice: Collection[str]) -> list[str]:
    """List a set of repairs in declaration order."""
    return [name for name in RESOLVE_REPAIRS if name in choice]


def refuted_choices(prop: AnyProperty, examples: Sequence[Example]) -> set[frozenset[str]]:
    """Return the sets of repairs under which one of the examples refutes the property."""
    return {choice for choice in CHOICES if known(prop, with_repairs(choice), examples)}


def smallest_enough(refuted: Collection[frozenset[str]]) -> list[list[str]]:
    """Return the minimal sets that are not contained in any refuted set."""
    enough: list[frozenset[str]] = []
    for choice in CHOICES:
        if not any(smaller <= choice for smaller in enough) and not any(choice <= other for other in refuted):
            enough.append(choice)
    return [named(choice) for choice in enough]


def holds_with(prop: AnyProperty, repairs: Collection[str]) -> Semantics | bool:
    """Try to prove a property for every superset of these repairs.

    Returns True if proved, the semantics of the solver's counterexample if refuted, and False if undecided.
    """
    suspects: list[Semantics] = []
    for obligation in with_at_least(prop, repairs, suspects.append):
        if discharge(obligation).status is not Status.PROVED:
            return suspects[0] if suspects else False
    return True


def enough_repairs(prop: AnyProperty, examples: list[Example]) -> tuple[list[list[str]], list[list[str]]]:
    """Return the minimal sufficient sets of repairs, and the undecided ones. Appends to ``examples``.

    Every sufficient set is proved, and every other set has a superset that an example refutes.
    """
    proved_sets: list[list[str]] = []
    while True:
        candidates = [
            repairs for repairs in smallest_enough(refuted_choices(prop, examples)) if repairs not in proved_sets
        ]
        if not candidates:
            return proved_sets, []
        for candidate in candidates:
            found = holds_with(prop, candidate)
            if found is True:
                proved_sets.append(candidate)
                continue
            # A row names only repairs of the decision, so one that another switch refutes stays undecided.
            search = found and Search(prop, with_repairs([name for name in RESOLVE_REPAIRS if getattr(found, name)]))
            example = search and (search.smallest(FEW) or search.smallest())
            if not example:
                return proved_sets, [candidate]
            examples.append(example)
            break


# ---------------------------------------------------------------- one row


def check_original(prop: AnyProperty) -> Row:
    """Check a property under the original's semantics, with the smallest counterexample."""
    found = judgement(prop, SEED)
    example = example_as_json(found.example) if found.example else None
    return {"standing": found.standing.value, "example": example} | ({"detail": found.detail} if found.detail else {})


def full_row(prop: AnyProperty) -> Row:
    """Compute one property's row."""
    original = check_original(prop)
    examples = [example_from_json(original["example"])] if original["example"] else []
    without = {}
    for repair in RESOLVE_REPAIRS:
        example = Search(prop, REPAIRED._replace(**{repair: False})).smallest(FEW)
        if example:
            without[repair] = example_as_json(example)
            examples.append(example)
    shown = len(examples)
    enough, undecided = enough_repairs(prop, examples)
    return {
        "property": prop.name,
        "seed": original,
        "repaired": {"standing": _repaired(enough, undecided).value},
        "refuted_without": without,
        "enough": enough,
        "undecided": undecided,
        "more_examples": [example_as_json(example) for example in examples[shown:]],
    }


def _repaired(enough: Sequence[object], undecided: Sequence[object]) -> PropertyStatus:
    if enough:
        return PropertyStatus.HOLDS
    return PropertyStatus.UNDECIDED if undecided else PropertyStatus.REFUTED


# ---------------------------------------------------------------- the stored matrix


def compute(progress: Progress) -> Row:
    """Compute the matrix, reusing each stored row whose inputs have not changed."""
    rows = unchanged_rows()
    for prop in PROPERTIES:
        if prop.name not in rows:
            rows[prop.name] = full_row(prop)
            progress(summary_line(rows[prop.name]))
    return {"decision": "resolve", "sources": digest(), "rows": [rows[prop.name] for prop in PROPERTIES]}


def store(matrix: Row) -> None:
    """Write a matrix to its file."""
    STORED.parent.mkdir(exist_ok=True)
    STORED.write_text(json.dumps(matrix | {"inputs": row_digests() if is_current(matrix) else {}}, indent=1) + "\n")


def summary_line(row: Row) -> str:
    """Summarize a row in one line."""
    sets = [" + ".join(names) or "nothing" for names in row["enough"]]
    return (
        f"seed {row['seed']['standing']:<9}  repaired {row['repaired']['standing']:<9}  {row['property']}"
        f"; enough: {' or '.join(sets)}"
    )


class Difference(NamedTuple):
    """A result that is wrong or differs from the stored one."""

    text: str
    undecided: bool = False
    """A solver gave up."""


def differences(stored: Row, progress: Progress) -> Iterator[Difference]:
    """Check every property again, and yield the differences."""
    if not is_current(stored):
        progress("the stored matrix is out of date; every row is checked against the current sources")
    rows = {row["property"]: row for row in stored["rows"]}
    if list(rows) != [prop.name for prop in PROPERTIES]:
        yield Difference(
            "the stored matrix has other properties: python -m hammer2_proofs.original.decision.matrix --write"
        )
        return
    for prop in PROPERTIES:
        yield from _differences(prop, rows[prop.name])
        progress(summary_line(rows[prop.name]))


def _differences(prop: AnyProperty, row: Row) -> Iterator[Difference]:
    # The proof below for every set of repairs covers the original too.
    needs_no_repair = row["enough"] == [[]]
    original: Row = (
        {"standing": PropertyStatus.HOLDS.value, "example": None} if needs_no_repair else check_original(prop)
    )
    if original != row["seed"]:
        undecided = original["standing"] == PropertyStatus.UNDECIDED.value
        yield Difference(f"{prop.name}, seed: found {original}, stored {row['seed']}", undecided)
    for repair, example in row["refuted_without"].items():
        if judge(prop, example_from_json(example), REPAIRED._replace(**{repair: False})).holds:
            yield Difference(f"{prop.name}: the stored example does not show that {repair} is needed")
    refuted = refuted_choices(prop, examples_of(row))
    needed = [repair for repair in RESOLVE_REPAIRS if frozenset(RESOLVE_REPAIRS) - {repair} in refuted]
    if needed != list(row["refuted_without"]):
        yield Difference(f"{prop.name}: needs {needed}, stored {list(row['refuted_without'])}")
    if smallest_enough(refuted) != row["enough"]:
        yield Difference(
            f"{prop.name}: by the examples {smallest_enough(refuted)} may be enough, stored {row['enough']}"
        )
    for repairs in row["enough"]:
        found = holds_with(prop, repairs)
        if found is not True:
            detail = f"is not proved, see {describe(found)}" if found else "is undecided"
            yield Difference(f"{prop.name}, with at least {' + '.join(repairs)}: {detail}", undecided=not found)
    if not row["enough"]:
        yield Difference(f"{prop.name} is not proved with all repairs")
    if row["undecided"]:
        yield Difference(f"{prop.name}: stored as undecided with {row['undecided']}", undecided=True)


def prove_repaired() -> ExitStatus:
    """Prove each property with all repairs, until one fails. Replay the original's stored counterexamples."""
    examples = {row["property"]: examples_of(row) for row in load()["rows"]}
    violated = 0
    for prop in PROPERTIES:
        found = proved(prop, REPAIRED)
        if found.standing is not PropertyStatus.HOLDS:
            example = Search(prop, REPAIRED).smallest()
            click.echo("\n".join(drawn(prop, example, REPAIRED)) if example else found.detail)
            click.echo(f"{prop.name} is {'refuted' if example else 'undecided'} with all repairs")
            click.echo(f"Reproduce with: {pasted('prove', f'properties: {prop.name}')}")
            return ExitStatus.DIFFER if example else ExitStatus.UNDECIDED
        is_violated = bool(known(prop, SEED, examples.get(prop.name, [])))
        violated += is_violated
        click.echo(f"proved {prop.name}{'; the original violates it' if is_violated else ''}")
    click.echo(
        f"{len(PROPERTIES)} properties proved with all repairs, for 0 to {MAXCLUSTER} slots; "
        f"counterexamples show that the original violates {violated}"
    )
    return ExitStatus.AGREE


def _finish(wrong: Sequence[Difference], started: float) -> NoReturn:
    for line in wrong:
        click.echo(line.text, err=True)
    if wrong:
        click.echo("Reproduce with: .venv/bin/python -m hammer2_proofs.original.decision.matrix", err=True)
    seconds = time.process_time() - started
    click.echo(
        f"{len(PROPERTIES)} properties: {'all as stored, and all hold when repaired' if not wrong else 'see above'}, "
        f"{seconds:.0f} CPU-seconds"
    )
    raise SystemExit(0 if not wrong else 3 if all(line.undecided for line in wrong) else 1)


@click.command()
@click.option("--write", is_flag=True, help="Compute the rows of new and changed properties, and store them.")
@click.option("--renew", is_flag=True, help="Mark the stored matrix as current if every row still holds.")
@click.option("--repaired", is_flag=True, help="Only prove each property with all repairs.")
def main(*, write: bool, renew: bool, repaired: bool = False) -> None:
    """Prove or refute every property of resolve, with and without repairs, and compare with the stored results."""
    if repaired and (write or renew):
        raise click.UsageError("--repaired stores nothing: leave out --write and --renew")
    started = time.process_time()
    wrong: list[Difference] = []
    try:
        if repaired:
            raise SystemExit(prove_repaired())
        if write:
            matrix = compute(click.echo)
            store(matrix)
            wrong += [
                Difference(f"{row['property']}: undecided", undecided=True)
                for row in matrix["rows"]
                if row["undecided"]
            ]
            refuted = [row["property"] for row in matrix["rows"] if row["repaired"]["standing"] == "refuted"]
            wrong += [Difference(f"{name} is refuted with all repairs") for name in refuted]
        elif not (renew and is_current(load())):
            for difference in differences(load(), click.echo):
                wrong.append(difference)
            if renew and not wrong:
                store(load() | {"sources": digest()})
    except KeyboardInterrupt:
        for line in wrong:
            click.echo(line.text, err=True)
        click.echo("stopped before all properties were judged")
        raise SystemExit(1 if any(not line.undecided for line in wrong) else 3) from None
    except NotReproduced as reason:
        click.echo(f"a solver and CPython contradict each other: {reason}", err=True)
        raise SystemExit(1) from None
    except FileNotFoundError:
        click.echo(f"there is no {STORED}: python -m hammer2_proofs.original.decision.matrix --write", err=True)
        raise SystemExit(2) from None
    _finish(wrong, started)


if __name__ == "__main__":
    main()
