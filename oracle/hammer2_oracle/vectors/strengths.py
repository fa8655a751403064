"""The mutation scores of a whole vector set."""

from collections.abc import Sequence

import msgspec

from hammer2_oracle.decision.record import Vector
from hammer2_oracle.operations.kind import decode
from hammer2_oracle.protocol import record as protocol_record
from hammer2_oracle.vectors import strength_operations, strength_protocol
from hammer2_oracle.vectors.sets import Part
from hammer2_oracle.vectors.strength import strength
from hammer2_proofs.engines.mutation.score import MutationScore
from hammer2_spec.semantics import Semantics


def strengths(parts: Sequence[Part], semantics: Semantics, every: int, processes: int) -> dict[str, MutationScore]:
    """Return the scores for resolve, the operations and the protocol, using every n-th mutant."""
    lines = {(part.kind, part.accept): part.lines for part in parts}
    vectors = [msgspec.json.decode(line, type=Vector) for line in lines["resolve vector", True]]
    right, wrong = ([decode(line) for line in lines["operation trace", accept]] for accept in (True, False))
    legal, illegal = (
        [protocol_record.decode(line) for line in lines["protocol trace", accept]] for accept in (True, False)
    )
    return {
        "decisions": _complete(strength(vectors, semantics, every, processes)),
        "operations": _complete(strength_operations.strength(right, wrong, semantics, every, processes)),
        "protocol": _complete(
            strength_protocol.strength(legal, illegal, strength_protocol.mutants(legal)[::every], processes)
        ),
    }


def _complete(score: MutationScore) -> MutationScore:
    if score.mutants < score.planned:
        raise KeyboardInterrupt  # a partial score would be misleading
    return score
