"""The mutation score of resolve vectors against the specification.

The score, called *strength* in the code, estimates how well a set of test vectors would detect a faulty port. Each
mutant of ``resolve`` plays such a port, and is killed if it raises or answers a vector differently.
"""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

import hammer2_spec.vote.resolve
from hammer2_oracle.decision.record import Vector
from hammer2_oracle.decision.rules import broken
from hammer2_proofs.engines.mutation.driver import measure
from hammer2_proofs.engines.mutation.mutants import Mutant, load, mutate
from hammer2_proofs.engines.mutation.score import Judgement, MutationScore, Outcome
from hammer2_proofs.original.operations.probes import text_of
from hammer2_proofs.original.operations.specialised import Code
from hammer2_spec.semantics import Semantics
from hammer2_spec.vote.configuration import Configuration, Verdict

LOOKED_AT: Final = 10
"""The number of killing vectors for which the violated properties are determined."""


def strength(vectors: Sequence[Vector], semantics: Semantics, every: int = 1, processes: int = 1) -> MutationScore:
    """Run the vectors on every n-th mutant that changes the specification under these semantics.

    A survivor may be equivalent to the specification.
    """
    asked = [(vector.configuration, vector.answer) for vector in vectors]
    code = Code({"resolve": text_of(hammer2_spec.vote.resolve)}, semantics, ["resolve"])

    def judge(mutant: Mutant) -> Judgement:
        wrong = list(islice(_differing(mutant, asked, semantics), LOOKED_AT))
        violated = {name for answer in wrong for name in _violated_properties(*answer)}
        return Judgement(Outcome.KILLED if wrong else Outcome.SURVIVED, tuple(violated))

    mutants = mutate(hammer2_spec.vote.resolve)[::every]
    chosen = [mutant for mutant in mutants if code.is_changed_by("resolve", mutant.function, mutant.text)]
    return measure(chosen, judge, processes)


def _violated_properties(configuration: Configuration, right: Verdict, got: Verdict | None) -> list[str]:
    """Return the properties that a wrong answer violates, or none if the answer has invalid types."""
    try:
        return [prop.name for prop in broken(configuration, right, got)]
    except TypeError, LookupError:
        return []


def _differing(
    mutant: Mutant, asked: Sequence[tuple[Configuration, tuple[object, ...]]], semantics: Semantics
) -> Iterator[tuple[Configuration, Verdict, Verdict | None]]:
    """Yield each input on which a mutant differs, with both results. Its result is None if it raises."""
    right = hammer2_spec.vote.resolve.resolve
    try:
        decide = load(mutant).resolve
    except Exception:  # noqa: BLE001 - a mutant may raise anything
        yield asked[0][0], right(*asked[0][0], semantics), None
        return
    for configuration, answer in asked:
        try:
            got = Verdict(*decide(*configuration, semantics))
            same = (got.outcome.text, *got[1:]) == answer
        except MemoryError:
            raise
        except Exception:  # noqa: BLE001 - a mutant may raise anything
            yield configuration, right(*configuration, semantics), None
            return
        if not same:
            yield configuration, right(*configuration, semantics), got
