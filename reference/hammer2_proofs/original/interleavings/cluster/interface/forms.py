"""The forms in which a statement runs, and their choice."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import cycle, islice
from random import Random
from typing import Any, Final, NamedTuple

from hammer2_proofs.original.interleavings.subject import majority_of

Arguments = Mapping[str, Any]
_Value = tuple[str, str]
"""The name of a dimension or of an argument, and the ``repr`` of one of its values."""

DIMENSIONS: Final[Mapping[str, Sequence[object]]] = {
    "masters": (1, 2, 3, 4, 5),
    "element": ("file", "directory", "data block", "block table"),
    "has_snapshots": (False, True),
    "space": ("plenty", "nearly full", "full"),
    "restarts": (False, True),
    "links": (False, True),
}
"""The values of each field of a form. A later one costs more."""
_DEEP_RUNS_FOR_EACH_STANDARD_RUN: Final = 4


class Form(NamedTuple):
    """The circumstances on which a documented result must not depend."""

    masters: int = 1
    element: str = "file"
    """The type of the element that the operations take, and that a write changes together with the file."""
    has_snapshots: bool = False
    """Whether two snapshots share the blocks of the directory from the start."""
    space: str = "plenty"
    """On a nearly full disk, a few more entries fit. On a full one, only a few changed blocks do."""
    restarts: bool = False
    """Whether the cluster restarts before each lock, merge or resync that finds it idle, and at the end."""
    links: bool = False

    @property
    def majority(self) -> int:
        """The number of masters in the smallest quorum."""
        return majority_of(self.masters)

    @property
    def spare_masters(self) -> int:
        """The number of masters that a quorum can do without."""
        return self.masters - self.majority


class Only(NamedTuple):
    """The values of a dimension that the situation of a statement allows, and the reason."""

    dimension: str
    values: Collection[object]
    reason: str
    condition: Mapping[str, Collection[object]] = {}

    def when(self, **condition: Collection[object]) -> "Only":
        """Return a limit that applies only if the statement's arguments have these values."""
        return self._replace(condition=condition)

    def excludes(self, dimension: str, value: object, arguments: Arguments) -> bool:
        """Return whether a run with these arguments cannot have a value."""
        applies = all(arguments[name] in values for name, values in self.condition.items())
        return applies and dimension == self.dimension and value not in self.values


A_SPARE_MASTER: Final = Only("masters", (3, 4, 5), "a quorum must be left without one of the masters")
SPACE_FOR_ENTRIES: Final = Only(
    "space", ("plenty", "nearly full"), "the methods of the directory and soft writes refuse a full disk"
)
WITH_LINKS: Final = Only("links", [True], "only a link can be cut")


def plain_disks(reason: str) -> list[Only]:
    """Return the limits of a statement that creates its own cluster, with so many masters and with or without links."""
    dimensions = ("element", "has_snapshots", "space", "restarts")
    return [Only(dimension, DIMENSIONS[dimension][:1], reason) for dimension in dimensions]


def allowed_values(limits: Sequence[Only], arguments: Arguments) -> dict[str, list[Any]]:
    """Return the values of each dimension that no limit excludes."""
    return {
        dimension: [
            value for value in values if not any(limit.excludes(dimension, value, arguments) for limit in limits)
        ]
        for dimension, values in DIMENSIONS.items()
    }


def cheapest_form(limits: Sequence[Only], arguments: Arguments) -> Form:
    """Return the form with the first allowed value of each dimension."""
    return Form(**{dimension: values[0] for dimension, values in allowed_values(limits, arguments).items()})


def covering_runs(
    seed: str, combinations: Sequence[Arguments], limits: Sequence[Only], *, deep: bool
) -> list[tuple[Arguments, Form]]:
    """Give the combinations of arguments a form each, in turn, until each of them and each allowed value has occurred.

    A deep run has the runs that would follow those.
    """
    missing = {
        (dimension, value)
        for arguments in combinations
        for dimension, values in allowed_values(limits, arguments).items()
        for value in values
    }
    runs = _balanced_runs(seed, combinations, limits)
    standard: list[tuple[Arguments, Form]] = []
    while missing or len(standard) < len(combinations):
        arguments, form = next(runs)
        standard.append((arguments, form))
        missing.difference_update(form._asdict().items())
    if deep:
        return list(islice(runs, _DEEP_RUNS_FOR_EACH_STANDARD_RUN * len(standard)))
    return standard


def _balanced_runs(
    seed: str, combinations: Sequence[Arguments], limits: Sequence[Only]
) -> Iterator[tuple[Arguments, Form]]:
    """Each dimension takes a new value, or else one with the most new pairs, or else the one that has cost least."""
    dice = Random(seed)  # noqa: S311 - a test must repeat its draws
    uses: Counter[_Value] = Counter()
    meetings: Counter[tuple[_Value, _Value]] = Counter()
    for arguments in cycle(combinations):
        chosen = [(name, repr(value)) for name, value in arguments.items()]
        fields = {}
        for dimension, values in allowed_values(limits, arguments).items():
            ranks = []
            for position, value in enumerate(values):
                candidate = (dimension, repr(value))
                new_pairs = sum(meetings[other, candidate] == 0 for other in chosen)
                cost = uses[candidate] * (position + 1)
                ranks.append((uses[candidate] > 0, -new_pairs, cost, dice.random(), position))
            fields[dimension] = values[min(ranks)[-1]]
            choice = (dimension, repr(fields[dimension]))
            uses[choice] += 1
            meetings.update((other, choice) for other in chosen)
            chosen.append(choice)
        yield arguments, Form(**fields)
