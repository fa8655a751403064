"""The results of narrowing a cluster to one member, and of focusing a cache (L333-342).

A member is *complete* if a vote trusts it and its whole subtree is intact. No vote trusts a cache.
"""

from collections.abc import Callable

from hammer2_spec.cluster_rules import ChainView, ClusterView, RunnerView, is_not_locked, members_of
from hammer2_spec.effects.entry import Old
from hammer2_spec.quorum_rules import trusted_slots, type_in
from hammer2_spec.vocabulary import ChainFlag, PfsType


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


# ---- caches


def is_one_focused_member_with_one_reference(cluster: ClusterView) -> bool:
    """That is the complete member."""
    return [*members_of(cluster).values()] == [cluster.focus] and cluster.refs == 1


def focus(cluster: ClusterView) -> ChainView | None:
    """Return the focus."""
    return cluster.focus


def _has_disconnected(cluster: ClusterView) -> bool:
    return cluster.focus is None


def _others(cluster: ClusterView, retained: ChainView) -> dict[int, ChainView]:
    return {slot: chain for slot, chain in members_of(cluster).items() if chain is not retained}


def the_complete_member_is_retained(cluster: ClusterView, OLD: Old) -> bool:
    """It stays after a hit, for the subtree, and after a miss, which never means absence. Its node may disconnect."""
    if _has_disconnected(cluster):
        return not members_of(cluster)
    return any(item.chain is OLD.retained for item in cluster.array)


def every_other_member_is_a_cache_with_a_confirmed_copy(cluster: ClusterView, OLD: Old) -> bool:
    """The copy is the retained member's element at its tid, and neither has an error or an unflushed write."""

    def version(chain: ChainView) -> tuple[int, ...]:
        return chain.bref.type, chain.bref.key, chain.bref.keybits, chain.bytes, chain.bref.mirror_tid

    def is_settled(chain: ChainView) -> bool:
        return not (chain.error or chain.flags & ChainFlag.MODIFIED)

    return all(
        type_in(cluster, slot) == PfsType.CACHE
        and version(chain) == version(OLD.retained)
        and is_settled(chain)
        and is_settled(OLD.retained)
        for slot, chain in _others(cluster, OLD.retained).items()
    )


def a_confirmed_cache_is_the_focus(cluster: ClusterView, OLD: Old) -> bool:
    """Without one, the focus stays on the retained member."""
    candidates = [*_others(cluster, OLD.retained).values()] or [OLD.retained]
    return _has_disconnected(cluster) or any(cluster.focus is chain for chain in candidates)
