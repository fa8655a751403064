"""A lemma that keeps the proof fast however a copy counts its votes.

``sizes`` helps only with ``len``, and not with a loop that counts. So z3 first tries to show that ``is_quorum`` equals
``is_majority`` for any set of nodes. If it does, that stands for each call. If not, each call is lifted as it is.
"""

import inspect
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final

from hammer2_proofs.engines.smt.expressions import Provided
from hammer2_proofs.engines.smt.lift import DECLINED, Lifter, Refused
from hammer2_proofs.engines.smt.obligations import Obligation, Status, discharge
from hammer2_proofs.engines.smt.source import Source
from hammer2_proofs.engines.smt.values import Members, Undefined, Unliftable, Value, conjunction, equal
from hammer2_proofs.plain.folder import Port, Unfit, contracts_of
from hammer2_proofs.plain.inputs import Inputs, is_below
from hammer2_proofs.plain.lifter import PortLifter
from hammer2_proofs.plain.objects import Instance
from hammer2_spec.vocabulary import PfsType

QUERY_SECONDS: Final = 10


def is_majority(cluster: Any, slots: set[int]) -> bool:
    """Return whether these slots have more than half of the masters, by the stored number and by the real one."""
    if cluster.pmp is None:
        return False
    masters = {k for k, role in enumerate(cluster.pmp.types) if role == PfsType.MASTER}
    nmasters: int = cluster.pmp.nmasters
    return len(slots & masters) >= max(nmasters, len(masters)) // 2 + 1


class MajorityLemma:
    """The lemma for one port and one number of slots."""

    def __init__(self, port: Port, slots: int) -> None:
        self.function: Callable[..., Any] | None = None
        """The port's ``is_quorum``, if the lemma holds."""
        self.lifted: list[Source] = []
        self._parameters: list[str] = []
        inputs, lifter = Inputs(slots), PortLifter({})
        # The lemma may read no field to which a procedure assigns.
        cluster = Instance("Cluster", {name: inputs.by_name["cluster"].fields[name] for name in ("pmp", "nchains")})
        nodes = inputs.any_slots(inputs.nodes)
        with suppress(Unfit, Refused, Undefined, Unliftable):  # the main proof reports these, if they matter
            function = port.function("vote.is_quorum")
            found, is_defined = lifter.lift_partial(function, cluster, nodes)
            claim = conjunction(is_defined, equal(found, lifter.lift(is_majority, cluster, nodes)))
            result = discharge(Obligation("is_quorum", tuple(inputs.hypotheses), claim), timeout=QUERY_SECONDS)
            if result.status is Status.PROVED and not contracts_of(function):
                self.function, self.lifted = function, lifter.lifted
                self._parameters = [*inspect.signature(function).parameters]

    def stub(self, arguments: Mapping[str, Value], inputs: Inputs, lifter: Lifter) -> Value | Provided:
        """Return the value of a call, if the lemma covers its arguments."""
        cluster, slots = (arguments[name] for name in self._parameters)
        if (
            cluster is not inputs.by_name["cluster"]
            or not isinstance(slots, Members)
            or min(slots.holds, default=0) < 0
        ):
            return DECLINED
        return Provided(
            is_below(slots, inputs.nodes), "a slot without a node", lifter.lift(is_majority, cluster, slots)
        )
