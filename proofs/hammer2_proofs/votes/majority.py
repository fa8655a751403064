"""A lemma that keeps the proof fast however a copy counts its votes.

``sizes`` helps only with ``len``, and not with a loop that counts. So z3 first tries to show that ``is_quorum`` equals
``is_majority`` for any set of nodes. If it does, that stands for each call. If not, each call is run as it is.
"""

from contextlib import suppress
from typing import Any, Final

from hammer2_proofs.interpreter.circuit import TRUE, Condition, Undecided, either, solve
from hammer2_proofs.interpreter.values import Value, kind_of
from hammer2_proofs.interpreter.visits import Visits
from hammer2_proofs.port.copies import Unfit
from hammer2_proofs.port.folder import Port
from hammer2_proofs.smt.obligations import MOSTLY_BOOLEAN
from hammer2_proofs.votes.arguments import Arguments
from hammer2_proofs.votes.interpreter import VoteInterpreter
from hammer2_spec.vocabulary import PfsType

QUERY_SECONDS: Final = 10


def is_majority(cluster: Any, slots: set[int]) -> bool:
    """Return whether these slots have more than half of the masters, by the stored number and by the real one."""
    if cluster.pmp is None:
        return False
    masters = {k for k, role in enumerate(cluster.pmp.types) if role == PfsType.MASTER}
    nmasters: int = cluster.pmp.nmasters
    return len(slots & masters) >= max(nmasters, len(masters)) // 2 + 1


def are_nodes(cluster: Any, slots: set[int], most: int) -> bool:
    """Return whether the lemma covers these slots."""
    return all(0 <= slot < (most if cluster.pmp is None else len(cluster.pmp.types)) for slot in slots)


def use_the_majority(interpreter: VoteInterpreter, port: Port, most: int) -> tuple[Visits, list[Condition]]:
    """Give an interpreter a stub for ``is_quorum``, if the lemma holds. Return its visits, and what it assumes.

    No procedure on a cluster changes its PFS.
    """

    def stub(_: VoteInterpreter, cluster: Value, slots: Value) -> Value:
        if type(cluster) is not type(given[0]) or not interpreter.is_argument(cluster) or kind_of(slots) is not set:
            return interpreter.run(function, interpreter.bind(function, (cluster, slots), {}))
        interpreter.refuse_if(
            -interpreter.truth(interpreter.call(are_nodes, cluster, slots, most)),
            "a slot of no node; pass is_quorum only slots of the PFS",
        )
        return interpreter.call(is_majority, cluster, slots)

    with suppress(Unfit, Undecided):  # the main proof reports these, if they matter
        function: Any = port.function("vote.is_quorum")
        arguments, lemma = (
            Arguments(port, most, ("bare_cluster", "any_slots")),
            VoteInterpreter(port, {}, hides_parents=True),
        )
        given = [*arguments.by_name.values()]
        if hasattr(function, "__wrapped__") or len(lemma.signature(function).parameters) != len(given):
            return [], []
        is_covered = lemma.truth(lemma.call(are_nodes, *given, most))
        with lemma.watching("a change"):
            holds = lemma.provided(
                TRUE, lambda: lemma.is_identical(*[lemma.call(each, *given) for each in (function, is_majority)])
            )
        is_wrong = either(-holds, *[each.when for each in lemma.failures])
        known = [*arguments.ranges, *lemma.sizes.definitions, is_covered]
        if not solve([*known, is_wrong], QUERY_SECONDS, MOSTLY_BOOLEAN):
            interpreter.stubs = {**interpreter.stubs, function: stub}
            return lemma.visited, known
    return [], []
