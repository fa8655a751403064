"""Symbolic states of a fixed size, for the refinement proof.

The proof assumes a state of this shape before each step. ``fitted`` makes it show that the state after the step has the
shape too. Without that, a field could outgrow its bits, and the induction would not cover the next step.
"""

from typing import Any

import z3

from hammer2_models.replication import survival as abstract
from hammer2_models.replication.protocol.state import Phase, Sync
from hammer2_proofs.smt import values
from hammer2_proofs.smt.values import Bits, Members, Truth, choose, disjunction, equal, negation

SLAVES, CLIENTS, WRITES, LOSSES = 2, 2, 2, 3
"""The proof's sizes, besides the masters. Tids, epochs and writes that are not told apart are unlimited."""


def any_bits(name: str, highest: int) -> Bits:
    """Return an arbitrary number with as many bits as the highest."""
    return Bits({k: z3.Bool(f"{name}.{k}") for k in range(highest.bit_length())})


def any_record(name: str, kind: Any, clients: int) -> Any:  # noqa: ANN401 - Node or Client, with symbolic fields
    """Return an arbitrary node or client of the protocol."""
    contents = (1 << WRITES + LOSSES) - 1
    everyone = (1 << clients) - 1
    highest = {"replies": everyone, "cut": everyone, "owner": clients - 1, "media_lost": LOSSES}
    highest |= {"phase": max(Phase), "sync": max(Sync), "earlier_records": contents}
    highest |= {field: contents for field in kind._fields if field.endswith("content")}
    fields = []
    for field, field_type in kind.__annotations__.items():
        label = f"{name}.{field}"
        if field in highest:
            fields.append(any_bits(label, highest[field]))
        else:
            fields.append(z3.Bool(label) if field_type is bool else z3.Int(label))
    return kind(*fields)


def any_like(name: str, default: Any, masters: int) -> Any:  # noqa: ANN401 - a value of the abstract protocol
    """Return an arbitrary value with the shape of a default one."""
    if isinstance(default, frozenset):
        size = masters if name.endswith(".votes") else WRITES + LOSSES
        return Members({k: z3.Bool(f"{name}.{k}") for k in range(size)})
    if isinstance(default, tuple):
        labels = getattr(default, "_fields", range(len(default)))
        parts = [any_like(f"{name}.{label}", part, masters) for label, part in zip(labels, default, strict=True)]
        return values.rebuilt(default, parts)
    if isinstance(default, abstract.Phase):
        return any_bits(name, max(abstract.Phase))
    return z3.Bool(name) if isinstance(default, bool) else z3.Int(name)


def fitted(x: Any, like: Any, fits: list[Truth]) -> Any:  # noqa: ANN401 - symbolic
    """Return a value in the shape of another, and add the conditions under which that loses nothing."""
    if x is like:
        return x
    if isinstance(like, tuple):
        return values.rebuilt(like, [fitted(part, shape, fits) for part, shape in zip(x, like, strict=True)])
    if isinstance(like, Members):
        fits += [negation(is_member) for k, is_member in x.holds.items() if k not in like.holds]
        return Members({k: x.has(k) for k in like.holds})
    if isinstance(like, Bits):
        if known := values.bits(x):
            fits += [negation(known.sign), *(negation(bit) for k, bit in known.bit.items() if k not in like.bit)]
            return Bits({k: known.at(k) for k in like.bit})
        cases = [equal(x, number) for number in range(1 << len(like.bit))]
        fits.append(disjunction(*cases))
        return Bits({k: disjunction(*(case for n, case in enumerate(cases) if n >> k & 1)) for k in like.bit})
    if isinstance(like, int):  # a field that the store's setup leaves at its default
        fits.append(equal(x, like))
    return x


def plain(x: Any) -> Any:  # noqa: ANN401 - a value of either model
    """Convert the sets in a counterexample to frozensets."""
    if isinstance(x, Members):
        return frozenset(k for k, is_member in x.holds.items() if is_member)
    return values.rebuilt(x, [plain(part) for part in x]) if isinstance(x, tuple) else x


def record_at(records: tuple[Any, ...], index: Any) -> Any:  # noqa: ANN401 - symbolic
    """Return the record at a symbolic index."""
    found = records[0]
    for position, record in enumerate(records[1:], 1):
        found = choose(equal(index, position), record, found)
    return found
