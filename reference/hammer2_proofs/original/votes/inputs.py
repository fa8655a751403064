"""Symbolic situations, with a given number of nodes or, for None, with any number."""

from collections.abc import Callable
from functools import cache, partial
from typing import Any, Final

import z3

from hammer2_models.votes.situation import Member, Node, Roster, Situation
from hammer2_proofs.quorum.inputs import FLAG_BITS, within
from hammer2_proofs.smt.unbounded import Domain, Subset, Table
from hammer2_proofs.smt.values import Bits, Members, Optional, Truth, Value
from hammer2_spec.vocabulary import NMASTERS_MAX, TID_MAX

SLOT: Final = Domain("Slot")
BOOL, INT = z3.BoolSort(), z3.IntSort()
_TERM_CLASSES: Final = {z3.BoolSortRef: z3.BoolRef, z3.ArithSortRef: z3.ArithRef, z3.SortRef: z3.ExprRef}

Field = Callable[[str, z3.SortRef], Any]
"""Returns one node's variable of this name and sort."""


def for_each_node(count: int | None, make: Callable[[Field], Value]) -> Any:  # noqa: ANN401 - a tuple or a Table
    """Return a tuple with one value for each node."""
    if count is None:
        return Table(SLOT, lambda i: make(partial(_field_at, i.term)))

    def field_of(i: int) -> Field:
        return lambda name, sort: z3.Const(f"{name}[{i}]", sort)

    return tuple(make(field_of(i)) for i in range(count))


def _field_at(slot: z3.ExprRef, name: str, sort: z3.SortRef) -> z3.ExprRef:
    """Return a field of any node, without z3py's slow coercions. z3 itself still checks the sorts."""
    term = z3.Z3_mk_app(slot.ctx_ref(), _field_function(name, sort).ast, 1, (z3.Ast * 1)(slot.as_ast()))
    return _TERM_CLASSES[type(sort)](term, slot.ctx)


@cache
def _field_function(name: str, sort: z3.SortRef) -> z3.FuncDeclRef:
    return z3.Function(name, SLOT.sort, sort)


def any_set(count: int | None, name: str) -> Value:
    """Return any set of slots."""
    has = for_each_node(count, lambda field: field(name, BOOL))
    return Subset(SLOT, has.at) if count is None else Members(dict(enumerate(has)))


def any_slot(count: int | None, name: str) -> Value:
    """Return any slot. With a count, the caller must limit it."""
    return SLOT.named(name) if count is None else z3.Int(name)


@cache
def any_roster(count: int | None) -> Roster:
    """Return any roster. All situations of one size share it."""
    types = for_each_node(count, lambda field: field("type", INT))
    return Roster._make([types, Optional(z3.Bool("no_pfs"), z3.Int("nmasters"))])


@cache
def any_situation(count: int | None, name: str) -> Situation:
    """Return any situation, with ``name`` as the prefix of its variables."""

    def node(field: Field) -> Node:
        def variables(prefix: str, sort: z3.SortRef, *names: str) -> list[Any]:
            return [field(f"{prefix}.{each}", sort) for each in names]

        def member(prefix: str) -> Member:
            return Member(*variables(prefix, BOOL, "held", "late"), *variables(prefix, INT, "tid", "error"))

        behaviour = variables(name, BOOL, "modified", "arrives", "disconnects", "fails")
        element = Optional(*variables(name, BOOL, "nothing"), *variables(name, INT, "element"))
        members = member(f"{name}.member"), member(f"{name}.other")
        return Node._make([*members, *behaviour, element, *variables(name, INT, "tid", "error")])

    def flags(field: str) -> Bits:
        return Bits({k: z3.Bool(f"{name}.{field}{k}") for k in range(FLAG_BITS)})

    focus = Optional(z3.Bool(f"{name}.no_focus"), any_slot(count, f"{name}.focus"))
    lost_tid = Optional(z3.Bool(f"{name}.none_lost"), z3.Int(f"{name}.lost_tid"))
    head = [z3.Int(f"{name}.call"), any_roster(count), for_each_node(count, node), focus, lost_tid]
    return Situation._make(
        [*head, flags("flags"), flags("other_flags"), flags("granted"), z3.Int(f"{name}.error_before")]
    )


def roster_domain(count: int) -> list[Truth]:
    """State that the roster's numbers fit the original's fields."""
    roster: Any = any_roster(count)
    return [within(roster.nmasters.value, 0, NMASTERS_MAX), *(within(each, 0, 255) for each in roster.types)]


def domain(count: int, name: str, largest: int = TID_MAX) -> list[Truth]:
    """State that a situation's focus is a slot, and that its tids, errors and names are in 0..largest."""
    s: Any = any_situation(count, name)
    numbers = [s.lost_tid.value, s.error]
    for node in s.nodes:
        numbers += [node.member.tid, node.member.error, node.other.tid, node.other.error]
        numbers += [node.element.value, node.tid, node.error]
    return [within(s.focus.value, 0, count - 1), *(within(number, 0, largest) for number in numbers)]
