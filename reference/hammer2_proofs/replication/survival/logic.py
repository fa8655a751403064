"""The abstract protocol in first-order logic: its sorts, their axioms, and symbolic values of its types.

Nothing here counts masters, which is why the proof covers any number of them. A majority is an element of a sort of its
own, with the one axiom that two majorities share a master. ``link`` checks that axiom against the real ``is_majority``
for the sizes of the refinement proof.
"""

from collections.abc import Callable, Mapping
from functools import cache
from typing import Any, Final, get_args, get_origin, get_type_hints

import z3

from hammer2_models.replication import survival as abstract
from hammer2_models.transition_system import replaced
from hammer2_proofs.replication.survival.history import ClientHistory, MasterHistory
from hammer2_proofs.smt import unbounded, values
from hammer2_proofs.smt.unbounded import Domain, Element, Subset, Table, UnboundedLifter, exists, for_all
from hammer2_proofs.smt.values import Bits, Truth, Unliftable, Value, conjunction

MASTER, CLIENT, WRITE, MAJORITY = Domain("Master"), Domain("Client"), Domain("Write"), Domain("Majority")
EPOCH: Final = Domain("Epoch", abstract.EMPTY.tid.epoch)
TID: Final = Domain("Tid", abstract.EMPTY.tid, {"epoch": EPOCH})
DOMAINS: Final[Mapping[object, Domain]] = {
    abstract.MasterId: MASTER,
    abstract.ClientId: CLIENT,
    abstract.Write: WRITE,
    abstract.Majority: MAJORITY,
    abstract.Epoch: EPOCH,
    abstract.Tid: TID,
}
INDEXED_BY: Final = {abstract.Master: MASTER, MasterHistory: MASTER, abstract.Client: CLIENT, ClientHistory: CLIENT}
MEMBER: Final = z3.Function("member", MASTER.sort, MAJORITY.sort, z3.BoolSort())


def epoch_of(tid: Element) -> Element:
    """Return the epoch of a tid."""
    return Element(EPOCH, TID.fields["epoch"][0](tid.term))


def members(majority: Element) -> Subset:
    """Return the masters in a majority."""
    return Subset(MASTER, lambda master: MEMBER(master.term, majority.term))


def axioms() -> tuple[Truth, ...]:
    """Return all that the proof knows of the sorts: tids are ordered by epoch first, and two majorities intersect."""
    t = TID.fresh()
    u = TID.fresh()
    q = MAJORITY.fresh()
    r = MAJORITY.fresh()
    n = MASTER.fresh()
    return (
        *EPOCH.order(),
        *TID.order(),
        epoch_of(Element(TID, TID.term(TID.least))).term == EPOCH.term(EPOCH.least),
        for_all([t, u], z3.Implies(TID.at_most(t.term, u.term), EPOCH.at_most(epoch_of(t).term, epoch_of(u).term))),
        for_all([q, r], exists([n], conjunction(members(q).has(n), members(r).has(n)))),
    )


def _is_majority(s: Value, masters: Value) -> Truth:
    """Stand in for ``is_majority``: a set is a majority if it contains one. ``link`` checks that two intersect."""
    if not (isinstance(s, abstract.State) and _has_all(s.masters, MASTER) and _has_all(s.clients, CLIENT)):
        raise Unliftable("is_majority of a state that lacks some masters or clients")
    majority = MAJORITY.fresh()
    return exists([majority], members(majority).operate("<=", members(majority), masters))


def _has_all(records: object, domain: Domain) -> bool:
    return isinstance(records, Table) and records.domain is domain


def lifter() -> UnboundedLifter:
    """Return a lifter for the abstract protocol."""
    return UnboundedLifter({replaced: unbounded.replaced, abstract.is_majority: _is_majority})


@cache
def parameters(function: Callable[..., object]) -> dict[str, Any]:
    """Return the types of a function's parameters or of a record's fields."""
    return {name: kind for name, kind in get_type_hints(function).items() if name != "return"}


def symbolic(name: str, kind: Any, *indices: Element) -> Any:  # noqa: ANN401 - a type, and a value of it
    """Return an arbitrary value of a type, as uninterpreted functions of the indices."""

    def applied(label: str, result: z3.SortRef, *more: Element) -> z3.ExprRef:
        terms = [element.term for element in (*indices, *more)]
        return z3.Function(label, *(term.sort() for term in terms), result)(*terms)

    if kind in DOMAINS:
        return Element(DOMAINS[kind], applied(name, DOMAINS[kind].sort))
    if kind is bool:
        return applied(name, z3.BoolSort())
    if kind is abstract.Phase:
        return Bits({k: applied(f"{name}.{k}", z3.BoolSort()) for k in range(max(abstract.Phase).bit_length())})
    if get_origin(kind) is frozenset:
        return Subset(DOMAINS[get_args(kind)[0]], lambda element: applied(name, z3.BoolSort(), element))
    if get_origin(kind) in (tuple, Mapping):
        first, second = get_args(kind)
        domain, entry = (INDEXED_BY[first], first) if second is ... else (DOMAINS[first], second)
        return Table(domain, lambda element: symbolic(name, entry, *indices, element), is_mapping=second is not ...)
    return kind(*(symbolic(f"{name}.{field}", field_type, *indices) for field, field_type in parameters(kind).items()))


def initial() -> Any:  # noqa: ANN401 - a symbolic State
    """Return the state in which every field has its default."""
    master, client = values.lifted_constant(abstract.Master()), values.lifted_constant(abstract.Client())
    empty: Any = values.lifted_constant(abstract.State((), ()))
    return empty._replace(masters=Table(MASTER, lambda _: master), clients=Table(CLIENT, lambda _: client))
