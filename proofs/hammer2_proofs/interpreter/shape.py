"""Show that a state is one of those that a template stands for. Without this, an induction would have a gap.

A template is a state with an unknown of ``Unknowns`` in some places. It fixes all other places, and which objects are
shared. Each unknown has one place, except that one may fill many cells of the same bytes.
"""

import operator
from collections import defaultdict
from itertools import combinations

from hammer2_proofs.interpreter.circuit import FALSE, TRUE, Condition, both, either
from hammer2_proofs.interpreter.comparisons import Comparisons
from hammer2_proofs.interpreter.runs import FailingPath, Failure
from hammer2_proofs.interpreter.values import (
    CONSTANT,
    SETS,
    Bytes,
    Choice,
    Collection,
    Number,
    Value,
    View,
    cells_of,
    distinct_columns,
    has_identity,
    identity,
    is_number,
    is_object,
    kind_of,
    leaves,
    options,
)


def outside_the_template(template: Value, state: Value, name: str = "state") -> list[FailingPath]:
    """Return the conditions under which no values of the unknowns make the template a copy of the state."""
    fitting = _Fitting()
    fitting.visit(template, state, name, ())
    for (one, when), (other, also) in combinations(fitting.pairs.items(), 2):
        if (one[0] == other[0]) != (one[1] == other[1]):
            places = f"{fitting.places[one[0]]} and {fitting.places[other[0]]}"
            fitting.fail_if(both(when, also), f"{places} are shared in another way")
    return [Failure(each.when, "", 0, each.cause) for each in fitting.failures]


class _Fitting(Comparisons):
    def __init__(self) -> None:
        super().__init__()
        self.pairs: dict[tuple[int, int], Condition] = defaultdict(lambda: FALSE)
        """The condition that an object of the template stands for one of the state."""
        self.places: dict[int, str] = {}
        self._homes: dict[object, object] = {}

    def _claim(self, unknown: object, place: str, home: object) -> None:
        if self._homes.setdefault(unknown, home) != home:
            raise ValueError(f"the template uses the unknown of {place} twice")

    def visit(self, wanted: Value, value: Value, place: str, home: object) -> None:
        """Fit a value. ``home`` names its place in the template, by whichever path that is reached."""
        if isinstance(wanted, Choice):
            self._claim((Choice, abs(wanted.options[0][0])), place, home)
        for rest, leaf in options(value):
            candidates = [each for _, each in options(wanted) if _is_like(each, leaf)]
            candidates = [each for each in candidates if identity(each) == identity(leaf)] or candidates
            if isinstance(leaf, Number) and candidates and all(isinstance(each, int) for each in candidates):
                self.fail_if(both(rest, -self.contains(tuple(candidates), leaf)), f"{place} has changed")
                continue
            left = rest
            for candidate in candidates:  # any selection is correct, because the pairs are checked at the end
                known = TRUE if candidate is candidates[-1] else self.pairs.get((id(candidate), id(leaf)), FALSE)
                self.under(both(left, known), self._descend, candidate, leaf, place, home)
                left = both(left, -known)
            self.fail_if(left, f"{place} has a value that the template lacks")

    def _descend(self, wanted: Value, leaf: Value, place: str, home: object) -> None:
        if has_identity(wanted):
            pair, home = (id(wanted), id(leaf)), id(wanted)
            if both(self.path, -self.pairs[pair]) == FALSE:
                return
            self.pairs[pair] = either(self.pairs[pair], self.path)
            self.places.setdefault(id(wanted), place)
        if isinstance(wanted, Number):
            self._claim(identity(wanted), place, home)
        elif isinstance(wanted, int):
            self.fail_if(-self.compare(operator.eq, wanted, leaf), f"{place} has changed")
        elif kind_of(wanted) in (bytes, bytearray):
            self._fit_bytes(wanted, leaf, place, home)
        elif kind_of(wanted) in SETS:
            self._fit_set(wanted, leaf, place, home)
        elif isinstance(wanted, (tuple, Collection)):
            self._fit_sequence(wanted, leaf, place, home)
        elif is_object(wanted):
            for name, field in vars(wanted).items():
                self.visit(field, vars(leaf)[name], f"{place}.{name}", (home, name))

    def _fit_bytes(self, wanted: Value, leaf: Value, place: str, home: object) -> None:
        firsts: dict[int, Value] = {}
        for cell, value in distinct_columns(cells_of(wanted), cells_of(leaf)).cells.values():
            if id(cell) in firsts:
                self.fail_if(-self.compare(operator.eq, firsts[id(cell)], value), f"{place} has unequal bytes")
            else:
                firsts[id(cell)] = value
                self.visit(cell, value, f"a byte of {place}", (home, id(cell)))

    def _fit_set(self, wanted: Collection, leaf: Collection, place: str, home: object) -> None:
        allowed = tuple(element for _, element in wanted.entries)
        self.fail_if(-self.is_subset(leaf, allowed), f"{place} has an element that the template lacks")
        for when, element in leaves(wanted.entries):
            if when == TRUE:
                self.fail_if(-self.contains(leaf, element), f"{place} lacks {element}")
            else:
                self._claim((Choice, abs(when)), place, (home, element))

    def _fit_sequence(self, wanted: Value, leaf: Value, place: str, home: object) -> None:
        is_table = kind_of(wanted) is dict
        theirs, mine = (self.sequence(View(each, "items") if is_table else each) for each in (wanted, leaf))
        if any(when != TRUE for when, _ in theirs):
            raise ValueError(f"the template has no fixed length at {place}")
        has_its_length = both(*[when if index < len(theirs) else -when for index, (when, _) in enumerate(mine)])
        self.fail_if(TRUE if len(mine) < len(theirs) else -has_its_length, f"{place} has another length")
        for index, ((_, item), (when, value)) in enumerate(zip(theirs, mine, strict=False)):
            self.under(when, self.visit, item, value, f"{place}[{index}]", (home, index))


def _is_like(wanted: Value, leaf: Value) -> bool:
    """Return whether a leaf of the template can stand for a leaf of the state, if their parts fit."""
    if is_number(wanted) and is_number(leaf):
        is_open = isinstance(wanted, Number) or (isinstance(wanted, int) and not isinstance(leaf, int))
        return is_open or (isinstance(wanted, int) and wanted == leaf)
    if kind_of(wanted) is not kind_of(leaf):
        return False
    if isinstance(wanted, (bytes, Bytes)):
        return len(cells_of(wanted)) == len(cells_of(leaf))
    if isinstance(wanted, CONSTANT):
        return bool(wanted == leaf)
    return vars(wanted).keys() == vars(leaf).keys() if is_object(wanted) else isinstance(wanted, (tuple, Collection))
