"""Symbolic states of a fixed size, for the link between the protocol and the page."""

from typing import Any

import z3

from hammer2_proofs.smt import values
from hammer2_proofs.smt.values import Bits, Members, Truth, choose, disjunction, equal, negation
from hammer2_spec import survival as page
from hammer2_spec.protocol.state import Phase, Sync

SLAVES, CLIENTS, WRITES, LOSSES = 2, 2, 2, 3
"""The sizes of the link, besides the masters. Tids, epochs and writes that are not told apart are unlimited."""


def any_bits(name: str, highest: int) -> Bits:
    """Return an arbitrary number with as many bits as the highest."""
    return Bits({k: z3.Bool(f"{name}.{k}") for k in range(highest.bit_length())})


def any_record(name: str, kind: Any, clients: int) -> Any:  # noqa: ANN401 - Node or Client, with symbolic fields
    """Return an arbitrary node or client of the protocol."""
    contents, everyone = (1 << WRITES + LOSSES) - 1, (1 << clients) - 1
    highest = {"replies": everyone, "cut": everyone, "owner": clients - 1, "media_lost": LOSSES}
    highest |= {"phase": max(Phase), "sync": max(Sync), "earlier_records": contents}
    highest |= {field: contents for field in kind._fields if field.endswith("content")}
    return kind(
        *(
            any_bits(f"{name}.{field}", highest[field])
            if field in highest
            else (z3.Bool if of is bool else z3.Int)(f"{name}.{field}")
            for field, of in kind.__annotations__.items()
        )
    )


def any_like(name: str, default: Any, masters: int) -> Any:  # noqa: ANN401 - a value of the page
    """Return an arbitrary value with the shape of a default one."""
    if isinstance(default, frozenset):
        size = masters if name.endswith(".votes") else WRITES + LOSSES
        return Members({k: z3.Bool(f"{name}.{k}") for k in range(size)})
    if isinstance(default, tuple):
        labels = getattr(default, "_fields", range(len(default)))
        parts = [any_like(f"{name}.{label}", x, masters) for label, x in zip(labels, default, strict=True)]
        return values.rebuilt(default, parts)
    if isinstance(default, page.Phase):
        return any_bits(name, max(page.Phase))
    return z3.Bool(name) if isinstance(default, bool) else z3.Int(name)


def fitted(x: Any, like: Any, fits: list[Truth]) -> Any:  # noqa: ANN401 - symbolic
    """Return a value in the shape of another, and add the conditions under which that loses nothing."""
    if x is like:
        return x
    if isinstance(like, tuple):
        return values.rebuilt(like, [fitted(y, z, fits) for y, z in zip(x, like, strict=True)])
    if isinstance(like, Members):
        fits += [negation(there) for k, there in x.holds.items() if k not in like.holds]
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
        return frozenset(k for k, there in x.holds.items() if there)
    return values.rebuilt(x, [plain(y) for y in x]) if isinstance(x, tuple) else x


def record_at(records: tuple[Any, ...], index: Any) -> Any:  # noqa: ANN401 - symbolic
    """Return the record at a symbolic index."""
    found = records[0]
    for k, record in enumerate(records[1:], 1):
        found = choose(equal(index, k), record, found)
    return found
