"""The project's proof obligations by family, and running them through the solvers.

An *obligation* is a goal with its hypotheses, and a *family* is a named group of them. Lifting the code to a formula is
slow, so a family is told which names are wanted.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from hammer2_proofs.original.decision import equivalence, master_count
from hammer2_proofs.original.decision.property_proofs import all_properties
from hammer2_proofs.original.decision.stored_names import FAMILIES as NAMED_BY_LIFTING
from hammer2_proofs.original.decision.stored_names import stored_obligations
from hammer2_proofs.original.votes import obligations as operation_votes
from hammer2_proofs.quorum import completeness, counting, sizes
from hammer2_proofs.replication.protocol import induction as protocol_induction
from hammer2_proofs.smt.obligations import Obligation, Result, Solver, Status, Wanted, discharge
from hammer2_proofs.support.words import selects, spellings
from hammer2_spec.semantics import REPAIRED, Semantics
from hammer2_spec.vocabulary import MAXCLUSTER

FAMILIES: Final[Mapping[str, Callable[[Semantics, Wanted], Iterator[Obligation]]]] = {
    "equivalence": lambda _, wanted: equivalence.obligations(wanted=wanted),
    "counting": lambda *_: counting.laws(),
    "sizes": lambda _, wanted: sizes.obligations(wanted),
    "completeness": lambda _, wanted: completeness.obligations(wanted),
    "properties": all_properties,
    "master-count": lambda _, wanted: master_count.obligations(wanted),
    operation_votes.FAMILY: lambda _, wanted: operation_votes.obligations(wanted),
    "protocol": lambda _, wanted: protocol_induction.obligations(wanted),
}
"""The families of obligations. "properties" takes any semantics."""
ONLY_REPAIRED: Final = ("master-count", operation_votes.FAMILY, "protocol")
"""The families that say nothing about another set than ``repaired``, and are left out for it."""

LEAST: Final[Mapping[str, int]] = {"equivalence": 440, "protocol": 690}
"""The minimum number of obligations in the families that no test lists individually."""

_OF_THE_SPECIFICATION: Final = "about the specification, given `equivalence` and `counting`"
NOT_PROVED: Final[Mapping[str, str]] = {
    "properties": f"{_OF_THE_SPECIFICATION}, and for 0 and {MAXCLUSTER} slots, given `sizes` for those between",
    "master-count": _OF_THE_SPECIFICATION,
    operation_votes.FAMILY: "given the family's lemmas, and about the outlines, which `verify votes` tests; "
    f"only tested are {operation_votes.ONLY_TESTED}",
    "protocol": "about a separate model; "
    f"explored within bounds, not proved: {'; '.join(protocol_induction.ONLY_EXPLORED)}",
}
"""What a family assumes or does not prove, which is a restriction of its results."""

_NEEDED_FOR: Final[Mapping[str, str]] = {
    "equivalence": "the property that resolve equals its specification",
    "counting": "the properties of resolve that count votes, such as the overlap of two quorums",
}
"""The families of lemmas whose names mention no property."""


class Question(NamedTuple):
    """One obligation for one solver."""

    obligation: Obligation
    solver: Solver


def obligations(names: Sequence[str] = (), semantics: Semantics = REPAIRED, *, lift: bool = True) -> list[Obligation]:
    """Return the obligations whose names contain any of ``names``, or all of them.

    Each name begins with its family's. ``semantics`` applies to the properties of resolve, and any other set than
    ``repaired`` leaves out the families ``ONLY_REPAIRED``. Without ``lift`` the result is only for listing: an
    obligation that is slow to lift gets the goal False.

    Raises ValueError for a name that matches nothing, a family with too few obligations, or a duplicate name.
    """
    stored_by_family = stored_obligations()

    def wanted(name: str) -> bool:
        return not names or any(selects(text, name) for text in names)

    def named(family: str) -> Iterator[Obligation]:
        made: list[Obligation] = []
        stored = stored_by_family.get(family, [])
        needs_lifting = not stored or (lift and any(wanted(f"{family}: {obligation.name}") for obligation in stored))

        def to_lift(name: str) -> bool:
            if not lift:
                made.append(Obligation(name, (), goal=False))
            return lift and wanted(f"{family}: {name}")

        def may_begin_a_wanted_name(start: str) -> bool:
            return not names or any(_may_be_in(text, f"{family}: {start}") for text in names)

        selection = may_begin_a_wanted_name if family in NAMED_BY_LIFTING else to_lift
        for obligation in FAMILIES[family](semantics, selection) if needs_lifting else stored:
            made.append(obligation)  # noqa: PERF402 - to_lift appends in between
        for obligation in made:
            needed_for = _NEEDED_FOR.get(family, obligation.needed_for)
            yield replace(obligation, name=f"{family}: {obligation.name}", needed_for=needed_for)

    whole = set(names) <= set(FAMILIES)
    families = {name.partition(":")[0] for name in names}
    if not families or not families <= set(FAMILIES):
        families = set(FAMILIES)
    left_out = () if semantics == REPAIRED else ONLY_REPAIRED
    found: list[Obligation] = []
    for family in (family for family in FAMILIES if family in families and family not in left_out):
        made = list(named(family))
        if whole and len(made) < LEAST.get(family, 0):
            raise ValueError(f"{family} has lost obligations: {len(made)}, where there were {LEAST[family]}")
        found += [obligation for obligation in made if wanted(obligation.name)]
    _check_names(found, names, f"; {', '.join(left_out)} need --semantics repaired" if left_out else "")
    return found


def _may_be_in(text: str, start: str) -> bool:
    """Return whether a name with this start can contain a text. Only a text that names its family can be ruled out."""
    if text.partition(":")[0] not in FAMILIES:
        return True
    return any(text.startswith(spelling) or spelling.startswith(text) for spelling in spellings(start))


def _check_names(found: Sequence[Obligation], names: Sequence[str], hint: str) -> None:
    """Raise ValueError if two obligations have the same name, or a requested name matches none."""
    [(name, times)] = Counter(obligation.name for obligation in found).most_common(1) or [("", 0)]
    if times > 1:
        raise ValueError(f"{times} obligations have one name: {name}")
    for name in names:
        if not any(selects(name, obligation.name) for obligation in found):
            raise ValueError(f"no obligation's name contains {name!r}; --list shows them all{hint}")


def questions(asked: Iterable[Obligation], solvers: Sequence[Solver] = ()) -> list[Question]:
    """Pair each obligation with each of these solvers or, by default, with those that must prove it."""
    return [Question(obligation, solver) for obligation in asked for solver in solvers or obligation.solvers]


@dataclass
class Tally:
    """The results so far."""

    total: int
    """The number of questions."""
    results: list[Result] = field(default_factory=list)
    lifting_seconds: float = 0.0
    """The CPU time that building the obligations took."""

    def ask(self, asked: Iterable[Question], timeout: float) -> Iterator[Result]:
        """Discharge the questions in order, and yield each result."""
        for obligation, solver in asked:
            self.results.append(discharge(obligation, solver, timeout))
            yield self.results[-1]

    @property
    def counts(self) -> Counter[Status]:
        """The number of results with each status."""
        return Counter(result.status for result in self.results)

    @property
    def seconds(self) -> float:
        """The CPU time so far."""
        return self.lifting_seconds + sum(result.seconds for result in self.results)

    @property
    def complete(self) -> bool:
        """Whether all questions have a result."""
        return len(self.results) == self.total

    @property
    def sentence(self) -> str:
        """The result in one line."""
        counts = self.counts
        by_solver = ", ".join(
            f"{solver} {count:,}" for solver, count in Counter(result.solver for result in self.results).items()
        )
        text = f"{counts[Status.PROVED]:,} of {self.total:,} proved ({by_solver or 'nothing asked'})"
        others = [
            f"{counts[status]:,} {status.value}" for status in Status if status is not Status.PROVED and counts[status]
        ]
        if lemmas := sum(bool(result.lemma) and result.status is Status.PROVED for result in self.results):
            others.insert(0, f"{lemmas:,} of them {'a lemma' if lemmas == 1 else 'lemmas'}")
        if not self.complete:
            others.append(f"{self.total - len(self.results):,} not asked")
        return ", ".join([text, *others, f"{self.seconds:.0f} CPU-seconds"])
