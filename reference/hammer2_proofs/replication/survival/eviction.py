"""The proof of ``hammer2_models.replication.participation``.

That rule says when a write may go on without a slow node. The theorem says that a majority remains, that this majority
is not behind the node, and that one slow node holds up no write. It is about single states, so it needs no induction.

``any_like`` makes a symbolic value with the shape of an example. Each goal also requires that the lifted function does
not raise; ``lifter.demanded`` lists the conditions under which it would.
"""

from collections.abc import Iterator
from functools import partial
from typing import Any

from hammer2_models.replication.participation import THEOREM, Member
from hammer2_models.transition_system import replaced
from hammer2_proofs.replication.survival.machine import in_words
from hammer2_proofs.replication.survival.shapes import any_like
from hammer2_proofs.smt import unbounded
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.obligations import Obligation, Read
from hammer2_proofs.smt.values import conjunction, disjunction, equal, negation


def obligations(nodes: int) -> Iterator[Obligation]:
    """Yield the theorem for so many nodes with any tids, of which any number are masters."""
    members = any_like("members", (Member(True),) * nodes, 0)
    masters = any_like("masters", 0, 0)
    node = any_like("node", 0, 0)
    in_range = (
        disjunction(*(equal(masters, count) for count in range(1, nodes + 1))),
        disjunction(*(equal(node, index) for index in range(nodes))),
    )
    for claim in THEOREM:
        lifter = Lifter({replaced: unbounded.replaced})
        holds = lifter.lift(claim, members, masters, node)
        raises = disjunction(*(demand.when for demand in lifter.demanded))
        describe = partial(_described, {"masters": masters, "node": node, "members": members})
        yield Obligation(f"participation: {in_words(claim)}", in_range, conjunction(holds, negation(raises)), describe)


def _described(arguments: dict[str, Any], read: Read) -> str:
    return "\n".join(f"  {name} = {read(value)}" for name, value in arguments.items())
