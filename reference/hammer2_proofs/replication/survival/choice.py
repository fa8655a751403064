"""The proof of ``hammer2_models.replication.recovery``: which version a session adopts, and which is read without one.

The assumptions and claims are in ``recovery_model``. They are lifted from source together with the rule that they call.
They are about single situations, so the proof needs no induction. CPython confirms each counterexample.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, cast

from hammer2_models.replication import recovery_model as model
from hammer2_models.replication.recovery import Master
from hammer2_proofs.replication.survival.machine import in_words
from hammer2_proofs.replication.survival.shapes import any_like
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.obligations import MOSTLY_BOOLEAN, NotReproduced, Obligation, Read
from hammer2_proofs.smt.values import conjunction, disjunction, equal, negation
from hammer2_proofs.support.words import counted

Condition = Callable[..., bool]


def obligations(masters: int) -> Iterator[Obligation]:
    """Yield the theorem for so many masters."""
    example = model.Situation((Master(True, True),) * masters, 0, (model.Past(True, True),) * masters, 0, True, 0)
    situation = any_like("s", example, 0)
    node = any_like("n", 0, 0)
    in_range = disjunction(*(equal(node, index) for index in range(masters)))
    parts: Sequence[tuple[Sequence[Condition], Sequence[Condition]]] = (
        (model.ASSUMPTIONS, model.THEOREM),
        (model.ASSUMPTIONS_OF_READS, model.THEOREM_OF_READS),
    )
    for assumptions, claims in parts:
        lifter = Lifter()
        lifted = [lifter.lift_partial(assumption, situation) for assumption in assumptions]
        # An assumption that raises excludes nothing, and refutes the goal.
        hypotheses = (in_range, *(disjunction(negation(is_defined), assumed) for assumed, is_defined in lifted))
        for claim in claims:
            holds = lifter.lift(claim, situation, node)
            name = f"recovery, {counted(masters, 'master')}: {in_words(claim)}"
            reproduce = partial(_reproduced, assumptions, claim, (situation, node))
            yield Obligation(name, hypotheses, conjunction(holds, lifter.defined), reproduce, z3_options=MOSTLY_BOOLEAN)


def _reproduced(assumptions: Sequence[Condition], claim: Condition, arguments: Sequence[Any], read: Read) -> str:
    situation = cast("model.Situation", read(arguments[0]))
    node = read(arguments[1])
    if not all(assumption(situation) for assumption in assumptions) or claim(situation, node):
        raise NotReproduced(f"{claim.__name__}({situation}, {node})")
    lines = [f"master {n}: {master}, {situation.pasts[n]}" for n, master in enumerate(situation.masters)]
    known = f"known since {situation.known_since}" if situation.is_known else "not known"
    lines.append(f"n = {node}, committed = {situation.committed}; the write was made as {situation.made_as}, {known}")
    return "\n".join(f"  {line}" for line in lines)
