"""The rules of every write (C31, C83).

Each operation adds two rules. On success, every member that is still writable has the change. And a writable member
leaves only if it has failed. Together they say that a write reaches every accepted member that has not failed.
"""

from collections.abc import Mapping

from hammer2_spec.original.cluster_rules import ChainView, ClusterView, RunnerView, can_be_written, members_of
from hammer2_spec.original.effects.entry import Old
from hammer2_spec.original.quorum_rules import are_enough, is_resolved, writable_slots
from hammer2_spec.original.semantics import SEED
from hammer2_spec.vocabulary import CLUSTER_WROK, Error, PfsType


def writable_members(on: RunnerView, cluster: ClusterView, cparent: ClusterView | None = None) -> dict[int, ChainView]:
    """Return the writable members by slot. If the write needs a parent, the slot must be writable there too."""
    members = members_of(cluster)
    allowed = members if cparent is None else writable_slots(on, cparent)
    return {slot: members[slot] for slot in writable_slots(on, cluster) if slot in allowed}


def writable_children(on: RunnerView, cluster: ClusterView, cparent: ClusterView) -> dict[int, ChainView]:
    """Return the writable members that are attached to the parent's chain on their node."""
    members = writable_members(on, cluster, cparent)
    return {slot: chain for slot, chain in members.items() if chain.parent is cparent.array[slot].chain}


def have_taken(members: Mapping[int, ChainView], name: str, arguments: tuple[object, ...], old: Old) -> bool:
    """Return whether each member has completed a call of the chain layer with these arguments."""
    calls = old.entry.last_calls(name)
    done = [chain for chain, call in calls.items() if call.arguments == arguments and not call.has_failed]
    return all(chain in done for chain in members.values())


def granted_access(old: Old) -> int:
    """Return the write access that all clusters of the operation had at its start."""
    granted = int(CLUSTER_WROK)
    for before in old.entry.before.values():
        granted &= before.flags
    return granted


def a_writable_member_leaves_only_if_it_fails(cluster: ClusterView, OLD: Old) -> bool:
    """``OLD.able`` has the members that could take the write."""
    failed = [call.target for call in OLD.entry.calls("modify", "resize", "rename", "delete") if call.has_failed]
    return all(
        chain in failed or (cluster.array[slot].chain is chain and not chain.error) for slot, chain in OLD.able.items()
    )


def a_write_fails_exactly_if_it_loses_its_access(cluster: ClusterView, result: int, OLD: Old) -> bool:
    """Hard access does not replace lost soft access. The result of a failure is the cluster's error, or INCOMPLETE."""
    if cluster.flags & granted_access(OLD):
        return result == 0
    return result == error_of_a_refusal(cluster)


def taking_slots(cluster: ClusterView, old: Old) -> set[int]:
    """Return the members whose last call has succeeded."""
    calls = {call.target: call for call in old.entry.calls("modify", "resize", "rename", "delete")}
    members = old.entry.before[cluster].members
    return {slot for slot, chain in members.items() if chain in calls and not calls[chain].has_failed}


def a_write_fails_exactly_if_too_few_members_take_it(
    on: RunnerView, cluster: ClusterView, result: int, OLD: Old
) -> bool:
    """The cluster then loses its access, unless the write has changed none of the members that are still writable."""
    if a_write_fails_exactly_if_it_loses_its_access(cluster, result, OLD):
        return True
    failed = [call.target for call in OLD.entry.calls("modify", "resize", "rename", "delete") if call.has_failed]
    is_hopeless = not are_enough(on, cluster, [slot for slot, chain in OLD.able.items() if chain not in failed])
    is_unchanged = taking_slots(cluster, OLD).isdisjoint(writable_slots(on, cluster))
    return is_hopeless and is_unchanged and result == error_of_a_refusal(cluster)


def error_of_a_refusal(cluster: ClusterView) -> int:
    """Return the error that a call reports if the cluster cannot serve it."""
    return cluster.error or Error.INCOMPLETE


def the_cluster_is_resolved_and_keeps_its_focus(on: RunnerView, cluster: ClusterView, OLD: Old) -> bool:
    """The focus moves only if another member is now better. A write without access may be refused without a vote."""
    before = OLD.entry.before[cluster]
    return is_resolved(on, cluster, before.focus_slot) or (not granted_access(OLD) and before.still_describes(cluster))


def the_parent_is_resolved_and_keeps_its_focus(on: RunnerView, cparent: ClusterView, OLD: Old) -> bool:
    """The focus stays in its slot, also if that slot has moved to another block."""
    return the_cluster_is_resolved_and_keeps_its_focus(on, cparent, OLD)


def success_leaves_write_access(cluster: ClusterView, result: int) -> bool:
    """The caller may go on writing."""
    return result != 0 or can_be_written(cluster)


def success_marks_every_node_that_lacks_the_write(on: RunnerView, cluster: ClusterView, result: int) -> bool:
    """Where a master is written, each master and slave is written, late or marked. The same goes for soft members."""
    if result != 0 or cluster.pmp is None:
        return True
    written = writable_slots(on, cluster)
    for roles in (PfsType.MASTER, PfsType.SLAVE), (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE):
        nodes = {slot for slot, role in enumerate(cluster.pmp.pfs_types) if role in roles}
        lacking = [slot for slot in nodes.difference(written, cluster.pmp.behind) if not cluster.array[slot].owes]
        if lacking and nodes.intersection(written):
            return False
    return True


def the_result_is_0_without_repairs(on: RunnerView, result: int) -> bool:
    """The C function returns nothing."""
    return on.semantics != SEED or (result == 0 and type(result) is int)
