"""The result of narrowing a cluster to one member (L333-342)."""

from collections.abc import Callable

from hammer2_spec.original.cluster_rules import ClusterView, RunnerView, is_not_locked, members_of
from hammer2_spec.original.quorum_rules import trusted_slots, type_in
from hammer2_spec.vocabulary import PfsType


def the_view_is_one_member_that_is_only_read(cluster: ClusterView, result: ClusterView | None) -> bool:
    """It is the cluster's own chain, in the role of a soft slave. Both clusters are unlocked."""
    if result is None:
        return is_not_locked(cluster)
    members = members_of(result)
    is_read_only = [type_in(result, slot) for slot in members] == [PfsType.SOFT_SLAVE]
    is_its_own = all(cluster.array[slot].chain is chain for slot, chain in members.items())
    return is_read_only and is_its_own and is_not_locked(cluster) and is_not_locked(result) and result.refs == 1


def a_trusted_and_intact_member_is_chosen(
    on: RunnerView,
    cluster: ClusterView,
    is_intact: Callable[[int], bool],
    prefer: int | None,
    result: ClusterView | None,
) -> bool:
    """It is the preferred one if that qualifies. There is no view only if the lock fails, or no member qualifies."""
    candidates = [] if cluster.error else [slot for slot in trusted_slots(on, cluster) if is_intact(slot)]
    if result is None:
        return not candidates
    return all(slot == prefer if prefer in candidates else slot in candidates for slot in members_of(result))
