"""Run one real operation, and check all clusters after it."""

import inspect
from collections.abc import Callable, Coroutine
from functools import cache
from typing import Any, Concatenate, Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import locking, membership
from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.reference import Decision
from hammer2_proofs.original.interleavings.invariants import check_vote, quorum_among, violation
from hammer2_proofs.original.interleavings.model.memory import Memory
from hammer2_proofs.original.interleavings.subject import Member, Vote
from hammer2_proofs.original.operations.chain_model import inode_above
from hammer2_proofs.original.operations.judge import ALWAYS
from hammer2_spec import cluster_rules
from hammer2_spec.semantics import semantics_of
from hammer2_spec.vocabulary import BrefType, ClusterFlag, PfsType

_EVEN_WITHOUT_A_FOCUS: Final = (*ALWAYS, cluster_rules.an_error_grants_no_access)
OF_A_CLUSTER: Final = (*_EVEN_WITHOUT_A_FOCUS, cluster_rules.access_needs_a_focus)
"""The invariants of every cluster after every operation."""

_signature_of: Final = cache(inspect.signature)
_semantics_of: Final = cache(semantics_of)


@cache
def _names_of(flags: int) -> tuple[str, ...]:
    return tuple(flag.name for flag in ClusterFlag if flags & flag)


class CheckingRunner(Sequential):
    """The sequential runner on the model's memory."""

    def __init__(self, memory: Memory) -> None:
        super().__init__(CallLog(memory), _semantics_of(memory.world.semantics))
        self._memory: Final = memory
        self._focus_crashed: Final = [
            cluster
            for cluster in memory.clusters.values()
            if cluster_rules.is_locked(cluster) and cluster.focus is None
        ]

    async def known(self, *clusters: Cluster) -> None:
        """Resolve a cluster again if the node of its focus has crashed, as the store's runner does."""
        for cluster in clusters:
            if cluster.focus is None and cluster in self._focus_crashed:
                locking.resolve(self, cluster)

    def call[**Arguments, Result](
        self,
        operation: Callable[Concatenate[Runner, Arguments], Coroutine[Any, Any, Result]],
        *arguments: Arguments.args,
        **options: Arguments.kwargs,
    ) -> Result:
        """Return an operation's result. Raises AssertionError if it leaves any cluster or chain inconsistent."""
        result = self.run(operation(self, *arguments, **options))
        self._check_clusters(operation.__name__)
        return result

    def apply(self, operation: Callable[..., Any], *arguments: object) -> Any:  # noqa: ANN401 - the operation's result
        """Do the same for any operation, and supply its arguments ``on`` and ``semantics``."""
        parameters = _signature_of(operation).parameters
        options = {"semantics": self.semantics} if "semantics" in parameters else {}
        result = operation(self, *arguments) if "on" in parameters else operation(*arguments, **options)
        if inspect.iscoroutine(result):
            result = self.run(result)
        self._check_clusters(operation.__name__)
        return result

    def _check_clusters(self, operation: str) -> None:
        refs = dict.fromkeys(self._memory.chains, 0)
        locks = refs.copy()
        for cluster in self._memory.clusters.values():
            for rule in _EVEN_WITHOUT_A_FOCUS if cluster in self._focus_crashed else OF_A_CLUSTER:
                if not rule(cluster):
                    raise violation(rule.__name__, f"after {operation}")
            is_locked = cluster_rules.is_locked(cluster)
            for _, chain in cluster.members():
                refs[chain] += cluster.refs
                locks[chain] += is_locked
        for chain in self._memory.chains:
            if chain.refs != refs[chain] or chain.locks != locks[chain]:
                raise violation("every_reference_has_a_cluster", f"on node {chain.hmp} after {operation}")

    def members_of(self, cluster: Cluster) -> tuple[Member, ...]:
        """Return the input of a cluster's vote."""
        world = self._memory.world
        members = []
        for node, chain in cluster.members():
            inode = deref(inode_above(chain)) if chain.bref.type == BrefType.INDIRECT else chain
            has_error = bool(chain.error) or node in cluster_rules.marked_slots(self.semantics, cluster)
            members.append(Member(node, world.type_of(node), inode.bref.mirror_tid, has_error))
        return tuple(members)

    def quorum_in(self, cluster: Cluster) -> set[int]:
        """Return the masters that form a cluster's quorum, by the invariants' own rule."""
        return {member.node for member in quorum_among(self.members_of(cluster), self._memory.world.masters)}

    def vote_of(self, cluster: Cluster) -> Vote:
        """Return a cluster's members, and the decision that the operations have left in it."""
        world = self._memory.world
        decision = Decision(
            quorum=tuple(node for node in membership.believed(self, cluster) if world.type_of(node) == PfsType.MASTER),
            focus=cluster.slot_of(cluster.focus),
            flags=_names_of(cluster.flags),
        )
        return Vote(world.masters, self.members_of(cluster), decision)

    def check_success(self, cluster: Cluster) -> None:
        """Check a cluster for which an operation has reported no error."""
        check_vote(self.vote_of(cluster))
        if cluster.focus is None or cluster.focus.error:
            raise violation("success_needs_a_sound_focus", "an operation has reported no error")
