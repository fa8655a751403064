"""The parts of the clauses on a cluster's verdict. ``name`` is the cluster's name in a report.

A cluster with an error is *refused*. No caller may use it, so the number of its error and its focus are free.
"""

from collections.abc import Collection
from typing import Final

from hammer2_spec.breach import Breach, Holds, Stage, chain_text, error_text, flags_text, set_text, slot_text
from hammer2_spec.cluster_rules import ClusterView, RunnerView, members_of
from hammer2_spec.effects.entry import Old
from hammer2_spec.quorum_rules import (
    ACCESS,
    focus_slot_of,
    permitted_foci,
    specified_verdict,
    trusted_slots,
    type_in,
)
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, ClusterFlag, Error, PfsType
from hammer2_spec.vote.configuration import FOREIGN

SYNCED: Final = int(ClusterFlag.MSYNCED | ClusterFlag.SSYNCED)


def focus_text(cluster: ClusterView) -> str:
    """Describe a cluster's focus."""
    slot = focus_slot_of(cluster)
    return f"{chain_text(cluster.focus)}, which is no member" if slot == FOREIGN else slot_text(slot)


def by_a_vote(on: RunnerView, cluster: ClusterView) -> str:
    """Give the reason for a verdict."""
    trusted, members = set_text(trusted_slots(on, cluster)), set_text(members_of(cluster))
    return f"because a vote on its members {members} now trusts {trusted}"


def is_refused(name: str, cluster: ClusterView, why: str, stage: Stage = Stage.DECISION) -> Holds:
    """Require an error, and no access."""
    if not cluster.error:
        return Breach(stage, f"{name}.error", 0, f"an error, such as {error_text(Error.INCOMPLETE)}, {why}")
    if cluster.flags & ACCESS:
        return Breach(stage, f"the access in {name}.flags", flags_text(cluster.flags & ACCESS), f"0, {why}")
    return True


def has_true_synced_flags(on: RunnerView, name: str, cluster: ClusterView) -> Holds:
    """Require that MSYNCED and SSYNCED are set only if a vote would set them."""
    untrue = cluster.flags & SYNCED & ~specified_verdict(on, cluster).flags
    return not untrue or Breach(
        Stage.VERDICT, f"{flags_text(untrue)} in {name}.flags", "set", f"clear, {by_a_vote(on, cluster)}"
    )


def has_the_flags_of_a_vote(on: RunnerView, name: str, cluster: ClusterView) -> Holds:
    """Require the error and the six flags that the specification of resolve gives, or a refusal if that is an error."""
    _, _, error, flags = specified_verdict(on, cluster)
    if error:
        why = f"{by_a_vote(on, cluster)}, and gives the error {error_text(error)}"
        return is_refused(name, cluster, why, Stage.VERDICT) and has_true_synced_flags(on, name, cluster)
    if cluster.error:
        return Breach(Stage.VERDICT, f"{name}.error", error_text(cluster.error), f"0, {by_a_vote(on, cluster)}")
    found = cluster.flags & CLUSTER_ZFLAGS
    return found == flags or Breach(
        Stage.VERDICT,
        f"the verdict in {name}.flags",
        flags_text(found),
        f"{flags_text(flags)}, {by_a_vote(on, cluster)}",
    )


def has_a_permitted_focus(
    on: RunnerView, name: str, cluster: ClusterView, follows: Collection[int | None] = (None,), whose: str = ""
) -> Holds:
    """Require the focus that a vote gives if it prefers one of the slots in ``follows``, which ``whose`` describes."""
    found, permitted = focus_slot_of(cluster), list[int | None]()
    for slot in follows:
        permitted += permitted_foci(on, cluster, slot)
        if found in permitted:
            return True
    if cluster.error or specified_verdict(on, cluster).error:
        return True
    why = whose if set(permitted) <= set(follows) else by_a_vote(on, cluster)
    if why == whose and len(set(permitted)) > 1:
        why += ", or one that a vote during the call may choose"
    if any(slot is not None and slot in follows and type_in(cluster, slot) == PfsType.SUPROOT for slot in permitted):
        why += "; an error-free super-root is as good as any other, whatever their tids are"
    return Breach(Stage.VERDICT, f"{name}.focus", focus_text(cluster), f"{slot_text(*permitted)}, {why}")


def an_error_has_a_cause(result: int, OLD: Old) -> Holds:
    """A failure returns INCOMPLETE, or an error that an argument, a member or a call of the chain layer has had."""
    if result in (0, Error.INCOMPLETE):
        return True
    causes = {int(Error.INCOMPLETE), *OLD.entry.errors()}
    for cluster, before in OLD.entry.before.items():
        causes |= {cluster.error, before.error, *(chain.error for chain in before.members.values())}
    return result in causes or Breach(
        Stage.RESULT, "the returned error", error_text(result), error_text(*sorted(causes - {0}))
    )
