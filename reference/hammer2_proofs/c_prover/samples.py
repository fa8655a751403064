"""The calls on which check is tested at the sizes whose proof takes too long.

The prover runs C about a thousand times slower than the reference runs. So many random calls are drawn, and those are
kept in which the last slot matters in the most different ways.
"""

from functools import cache
from random import Random
from typing import Final

from hammer2_models.upstream.vote.calls import Call
from hammer2_models.upstream.vote.constants import MASTER, NULL, SLAVE, SOFT_MASTER, SOFT_SLAVE, SUPROOT
from hammer2_models.upstream.vote.repairs import REPAIRED, UPSTREAM
from hammer2_proofs.upstream.vote.cases import random_call
from hammer2_proofs.upstream.vote.evaluation import answer

DRAWN: Final = 1000
KEPT: Final = 40


@cache
def samples(slots: int) -> list[Call]:
    """Return fixed calls with this number of slots."""
    rng = Random(slots)  # noqa: S311 - not a secret
    drawn = []
    for _ in range(DRAWN):
        types = rng.choices([MASTER, SLAVE, SOFT_MASTER, SOFT_SLAVE, SUPROOT], [12, 2, 1, 1, 1], k=slots)
        call = random_call(rng, tuple(types), rng.choice((slots, rng.randint(1, slots))))
        drawn.append((call, _features(call)))
    kept: list[Call] = []
    seen: set[object] = set()
    while len(kept) < KEPT:
        best = max(drawn, key=lambda pair: len(pair[1] - seen))
        drawn.remove(best)
        kept.append(best[0])
        seen |= best[1]
    return kept


def _features(call: Call) -> set[object]:
    """Pair each trait of the last slot with each output that this slot changes."""
    last = call.slots[-1]
    chain = last.chain
    state = bool(last.flags & NULL) if chain.key is None else (chain.key == call.key, bool(chain.error))
    found: set[object] = set()
    for repairs in (UPSTREAM, REPAIRED):
        [whole], [without] = answer(call, repairs), answer(call._replace(slots=call.slots[:-1]), repairs)
        effects: list[object] = [("flag", bit) for bit in range(32) if (whole.flags ^ without.flags) >> bit & 1]
        effects += [(without.code, whole.code), whole.slot_flags[-1] ^ last.flags]
        effects += ["focus"] * (whole.focus != without.focus) + ["error"] * (whole.error != without.error)
        traits = (("type", last.type), ("state", state), ("error", bool(last.error)))
        found |= {(trait, effect) for trait in traits for effect in effects}
    return found
