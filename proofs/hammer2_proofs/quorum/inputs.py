"""Symbolic inputs and outputs of resolve.

These are the records that ``resolve`` takes and returns, with z3 variables as their fields, so one lifted call covers
all inputs of a size. A number is a mathematical integer, which ``domain`` limits to its valid range. A flag word has a
Boolean for each bit, and an ``Optional`` has one that says whether it is None.
"""

from collections.abc import Collection
from typing import NamedTuple

import z3

from hammer2_proofs.smt.values import Bits, Number, Optional, Truth, conjunction, disjunction, equal
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import NMASTERS_MAX, TID_MAX
from hammer2_spec.vote.configuration import FOREIGN, Configuration, Quorum, Slot, Verdict

FLAG_BITS = 32


class Inputs(NamedTuple):
    """A symbolic configuration, and the constraints that make it valid (``configuration.validate``)."""

    configuration: Configuration
    domain: tuple[Truth, ...]


def within(x: Number, low: int, high: int) -> Truth:
    """Return the condition ``low <= x <= high``."""
    return conjunction(low <= x, x <= high)


def any_configuration(count: int, name: str = "") -> Inputs:
    """Return a symbolic configuration of ``count`` slots, with ``name`` as the prefix of its variables."""
    slots = []
    domain: list[Truth] = []
    for i in range(count):
        pfs_type, tid, error = z3.Ints(f"{name}type{i} {name}tid{i} {name}error{i}")
        slots.append(Slot._make([z3.Bool(f"{name}present{i}"), pfs_type, tid, error]))
        domain += [within(pfs_type, 0, 255), within(tid, 0, TID_MAX), within(error, -(2**31), 2**31 - 1)]
    nmasters, prior = z3.Ints(f"{name}nmasters {name}prior")
    no_pfs, no_prior = z3.Bools(f"{name}no_pfs {name}no_prior")
    members = [conjunction(equal(prior, i), slot.present) for i, slot in enumerate(slots)]
    domain += [within(nmasters, 0, NMASTERS_MAX), disjunction(no_prior, equal(prior, FOREIGN), *members)]
    flags = Bits({k: z3.Bool(f"{name}flag{k}") for k in range(FLAG_BITS)})
    fields = [tuple(slots), Optional(no_pfs, nmasters), Optional(no_prior, prior), flags]
    return Inputs(Configuration._make(fields), tuple(domain))


def any_quorum(name: str = "") -> Quorum:
    """Return an unconstrained symbolic result of pass 1, with ``name`` as the prefix of its variables."""
    counts = z3.Ints(f"{name}agreed_tid {name}nmasters_at_it {name}ttlmasters")
    return Quorum._make([*counts, z3.Bool(f"{name}reached")])


def any_verdict(name: str) -> Verdict:
    """Return an unconstrained symbolic verdict, with ``name`` as the prefix of its variables."""
    focus = Optional(z3.Bool(f"{name}no_focus"), z3.Int(f"{name}focus"))
    flags = Bits({k: z3.Bool(f"{name}flag{k}") for k in range(FLAG_BITS)})
    return Verdict._make([z3.Int(f"{name}outcome"), focus, z3.Int(f"{name}error"), flags])


def any_semantics(least: Collection[str] = ()) -> Semantics:
    """Return semantics in which the repairs in ``least`` are on, and every other switch is a variable."""
    return Semantics._make(name in least or z3.Bool(name) for name in Semantics._fields)
