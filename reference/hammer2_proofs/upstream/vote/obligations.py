"""Proof obligations for check: each property for every call of 0 to 8 slots, lifted from the code that runs.

An *obligation* is a goal with hypotheses, for a solver to prove. Here ``cluster_check`` and a property are lifted on a
call whose fields are all variables. Counts of slots become variables too, related by laws that are an obligation of
their own (see ``counts``). A counterexample is confirmed in CPython, shrunk, and shown as a command.
"""

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, Final, cast

import z3

from hammer2_cluster.upstream.cluster_check import check
from hammer2_models.upstream.vote.calls import Call, Chain, Slot
from hammer2_models.upstream.vote.check import assumed, count, reorderings, slot_order_is_irrelevant
from hammer2_models.upstream.vote.notation import RANGES, arguments
from hammer2_models.upstream.vote.repairs import REPAIRED, Repairs, describe
from hammer2_proofs.quorum.inputs import within
from hammer2_proofs.smt import values
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.obligations import MOSTLY_BOOLEAN, NotReproduced, Obligation, Read, Wanted, anything
from hammer2_proofs.smt.values import Bits, Optional, Truth, conjunction, equal
from hammer2_proofs.support.words import counted, selects
from hammer2_proofs.upstream.vote.counts import Count, Counts, laws
from hammer2_proofs.upstream.vote.evaluation import PROPERTIES, violated
from hammer2_proofs.upstream.vote.shrinking import shrink
from hammer2_spec.vocabulary import MAXCLUSTER

SIZES: Final = range(MAXCLUSTER + 1)
NEVER_RAISES: Final = "never_raises"
COUNTING: Final = "laws_of_counting"
GOALS: Final = (*PROPERTIES["check"], NEVER_RAISES, COUNTING)


def any_call(size: int) -> tuple[Call, list[Truth]]:
    """Return a call with a PFS whose fields are variables, and the ranges of their C types."""
    domain: list[Truth] = []

    def variable(owner: str, field: str) -> Any:  # noqa: ANN401 - stands for an int
        if field == "flags":
            return Bits({k: z3.Bool(f"{owner}.flag{k}") for k in range(32)})
        number = z3.Int(f"{owner}.{field}")
        domain.append(within(number, *RANGES[field]))
        return number

    def slot(i: int) -> Slot:
        key, *rest = (variable(f"chain{i}", field) for field in Chain._fields)
        chain = Chain._make([Optional(z3.Bool(f"chain{i}.null"), key), *rest])
        return Slot._make([*(variable(f"slot{i}", field) for field in Slot._fields[:-1]), chain])

    fields = (z3.Bool(field) if field == "end" else variable("call", field) for field in Call._fields[1:])
    return Call._make([tuple(map(slot, range(size))), *fields]), domain


def name_of(property_name: str, size: int) -> str:
    """Name an obligation."""
    return f"check: {property_name}, {counted(size, 'slot')}"


def property_of(obligation_name: str) -> str:
    """Invert ``name_of``."""
    return obligation_name.removeprefix("check: ").partition(",")[0]


def named(texts: Sequence[str], repairs: Repairs, *, lift: bool = True) -> list[Obligation]:
    """List the obligations whose names contain one of the texts, or all. Raise ValueError for an unmatched text.

    Without ``lift``, they only have names and cannot be proved.
    """
    every = (name_of(goal, size) for size in SIZES for goal in GOALS)
    names = [name for name in every if not texts or any(selects(text, name) for text in texts)]
    for text in texts:
        if not any(selects(text, name) for name in names):
            raise ValueError(f"no obligation's name contains {text!r}; --list shows them all")
    return list(obligations(repairs, names.__contains__)) if lift else [Obligation(name, (), False) for name in names]


def obligations(repairs: Repairs, wanted: Wanted = anything) -> Iterator[Obligation]:
    """Yield the wanted obligations, smallest clusters first."""
    for size in SIZES:
        names = [name for name in GOALS if wanted(name_of(name, size))]
        if names:
            yield from _of_size(size, names, repairs)


def _of_size(size: int, names: list[str], repairs: Repairs) -> Iterator[Obligation]:
    call, domain = any_call(size)
    counts = Counts(size)
    lifter = Lifter({count: counts})
    result, assumption = lifter.lift(check, call, repairs), lifter.lift(assumed, call)
    never_raises = lifter.defined
    of_check = dict(counts.known)
    for name in names:
        # Forget the counts of the previous property, so that each goal gets only its own laws.
        counts.known = dict(of_check)
        if name == COUNTING:
            sets = [tuple(z3.BoolVector(letter, size)) for letter in "ab"]
            total, is_defined = Lifter().lift_partial(count, sets[0])
            is_the_sum = conjunction(is_defined, equal(total, values.count([*sets[0]])))
            obeyed = laws([Count(members, values.count([*members])) for members in sets])
            yield Obligation(name_of(name, size), (), conjunction(is_the_sum, obeyed))
        elif name == NEVER_RAISES:
            yield Obligation(name_of(name, size), (*domain,), never_raises)
        else:
            holds = PROPERTIES["check"][name]
            lifter = Lifter({count: counts})  # the cache of an earlier one would hide its counts
            lift: Any = lifter.lift
            if holds is slot_order_is_irrelevant:
                goal = conjunction(*(lift(holds, result, lift(check, other, repairs)) for other in reorderings(call)))
            else:
                goal = lift(holds, call, result)
            # A counterexample needs the exact sums. A proof is valid without them, and much faster.
            sums = counts.definitions()
            is_exact = repairs != REPAIRED or size <= 4
            hypotheses = (*domain, assumption, laws([*counts.known.values()]), sums if is_exact else True)
            reproduce = partial(_reproduce, call, name, repairs)
            yield Obligation(
                name_of(name, size),
                hypotheses,
                conjunction(goal, lifter.defined),
                reproduce,
                refinement=() if is_exact else (sums,),
                z3_options=MOSTLY_BOOLEAN,
            )


def _reproduce(call: Call, name: str, repairs: Repairs, read: Read) -> str:
    found = cast("Call", read(call))
    if name not in violated(found, repairs):
        raise NotReproduced(f"{name} holds for {found}")
    smallest = shrink(found, lambda case: name in violated(case, repairs))
    return " ".join(["hammer2-cluster resolve --semantics", describe(repairs), *arguments(smallest)])
