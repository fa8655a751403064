"""Find the configurations on which a change of repairs breaks a property of resolve.

A repair that fixes one property can break another unless further repairs come with it. ``common.safe_repairs`` plans
groups of repairs that make nothing worse, and this module gives it the counterexamples. z3 looks for an input on which
a property holds before the change and fails after it, and CPython confirms each one. The *matrix* is the stored table
of the sets of repairs under which each property is proved.
"""

from collections.abc import Iterator
from functools import cache, partial
from typing import Any

import z3

from hammer2_cluster.original import resolve
from hammer2_proofs.common.safe_repairs import Checker, Planner, Switches
from hammer2_proofs.original.decision import stored_matrix
from hammer2_proofs.original.decision.examples import Example, drawn, judge
from hammer2_proofs.original.decision.matrix import with_repairs
from hammer2_proofs.quorum.counting import formula
from hammer2_proofs.quorum.inputs import any_semantics
from hammer2_proofs.quorum.questions import Question, cases, question
from hammer2_proofs.smt.obligations import NotReproduced
from hammer2_proofs.smt.regressions import witness
from hammer2_spec.semantics import Semantics
from hammer2_spec.vote.properties import PROPERTIES, PairProperty

type Instance = tuple[int, Example]
"""The index of a property, and an input for it."""


def violated(instance: Instance, switches: Switches) -> set[str]:
    """Run an instance in CPython."""
    prop = PROPERTIES[instance[0]]
    return set() if judge(prop, instance[1], with_repairs(switches)).holds else {prop.name}


@cache
def _failure(index: int, slots: int, case: int) -> tuple[Question, z3.BoolRef]:
    """Lift the condition that a property fails, once for all sets of repairs."""
    asked = question(PROPERTIES[index], any_semantics(), slots, case, resolve.resolve)
    return asked, z3.And(*map(formula, asked.given), z3.Not(formula(asked.holds)))


def _under(condition: z3.BoolRef, switches: Switches) -> z3.BoolRef:
    return z3.substitute(
        condition, *((z3.Bool(repair), z3.BoolVal(repair in switches)) for repair in Semantics._fields)
    )


def pair_slots(most_slots: int) -> int:
    """Return the bound for the properties that relate two calls, which are much harder."""
    return max(min(most_slots, 3), most_slots - 2)


def suspects(most_slots: int, before: Switches, after: Switches) -> Iterator[Instance]:
    """Ask z3 about each property that the matrix does not already prove under the new repairs."""
    enough = {row["property"]: row["enough"] for row in stored_matrix.load()["rows"]}
    unproved = [i for i, prop in enumerate(PROPERTIES) if not any(map(after.issuperset, enough.get(prop.name, ())))]
    # A trailing absent slot changes nothing (``sizes``), so the largest size covers the others. Two slots are quicker.
    for size in sorted({0, min(2, most_slots), most_slots}):
        for index in unproved:
            is_pair = isinstance(PROPERTIES[index], PairProperty)
            slots = min(size, pair_slots(most_slots)) if is_pair else size
            for case in cases(PROPERTIES[index], slots):
                asked, fails = _failure(index, slots, case)
                read: Any = witness(z3.And(_under(fails, after), z3.Not(_under(fails, before))))
                if read:
                    other = asked.other and read(asked.other.configuration)
                    found = index, Example(read(asked.inputs.configuration), other, case)
                    if not violated(found, after) - violated(found, before):
                        raise NotReproduced(f"{PROPERTIES[index].name} should get worse on {found[1]}")
                    yield found


def planner(most_slots: int) -> Planner[Instance]:
    """Return a planner for clusters of up to this many slots."""
    return Planner(Checker(violated, partial(suspects, most_slots)))


def command(instance: Instance, switches: Switches) -> str:
    """Return the commands that reproduce an instance."""
    lines = drawn(PROPERTIES[instance[0]], instance[1], with_repairs(switches))
    return "; ".join(line.removeprefix("$ ") for line in lines if line.startswith("$ "))
