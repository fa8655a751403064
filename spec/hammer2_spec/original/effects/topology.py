"""The effects of create, rename and delete."""

from collections.abc import Mapping

from hammer2_spec.original import quorum_rules
from hammer2_spec.original.cluster_rules import (
    ChainView,
    ClusterView,
    RunnerView,
    can_be_written,
    chains_of,
    is_locked,
    sound_members,
)
from hammer2_spec.original.effects.entry import Old
from hammer2_spec.original.effects.life_cycle import has_its_ddflag, is_derived
from hammer2_spec.original.effects.writing import (
    granted_access,
    have_taken,
    success_marks_every_node_that_lacks_the_write,
    taking_slots,
    writable_members,
)
from hammer2_spec.vocabulary import Delete

Created = tuple[int | None, ClusterView | None]
"""The Error and the cluster that create returns."""
Key = tuple[int, int]
"""A key and its keybits."""


def _element(result: Created) -> ClusterView | None:
    """Return the cluster of a successful creation."""
    error, cluster = result
    return cluster if error == 0 else None


def _are_attached(members: Mapping[int, ChainView], cparent: ClusterView, keys: set[Key]) -> bool:
    """Return whether each member is under the parent's chain on its node, at one of these keys."""
    for slot, chain in members.items():
        above = cparent.array[slot]
        is_under_parent = chain.parent is not None and (above.owes or chain.parent is above.chain)
        if not is_under_parent or (chain.bref.key, chain.bref.keybits) not in keys:
            return False
    return True


# ---- create


def an_element_with_hard_access_has_a_quorum_at_its_focus(on: RunnerView, result: Created) -> bool:
    """The rule of the quorum holds for the result."""
    element = _element(result)
    return element is None or quorum_rules.hard_access_has_a_quorum_at_the_focus(on, element)


def an_element_with_a_sound_majority_is_served(on: RunnerView, result: Created) -> bool:
    """The rule of the majority holds for the result."""
    element = _element(result)
    return element is None or quorum_rules.a_sound_majority_is_served(on, element)


def only_accepted_members_are_written(result: Created, OLD: Old) -> bool:
    """No chain is created or attached in a slot that either cluster rejects."""
    _, cluster = result
    return cluster is None or quorum_rules.only_accepted_members_are_written(cluster, OLD)


def success_marks_every_node_without_the_element(on: RunnerView, result: Created) -> bool:
    """The rule of the marks holds as for any other write."""
    element = _element(result)
    return element is None or success_marks_every_node_that_lacks_the_write(on, element, 0)


def success_gives_a_writable_element(result: Created) -> bool:
    """The caller may go on writing."""
    error, cluster = result
    return error != 0 or (cluster is not None and can_be_written(cluster))


def each_writable_member_is_under_the_parent_at_the_key(
    on: RunnerView, cparent: ClusterView, key: int, keybits: int, result: Created
) -> bool:
    """This holds on success, for new and for supplied chains."""
    element = _element(result)
    return element is None or _are_attached(writable_members(on, element), cparent, {(key, keybits)})


def each_writable_member_is_created_as_requested(
    on: RunnerView, cparent: ClusterView, type: int, bytes: int, flags: int, result: Created, OLD: Old
) -> bool:
    """On success, each has the parent's PFS, and the caller's type, size and flags."""
    element = _element(result)
    created = [call.result for call in OLD.entry.calls("create") if call.arguments == (cparent.pmp, type, bytes, flags)]
    return element is None or all(chain in created for chain in writable_members(on, element).values())


def the_result_is_the_supplied_cluster_or_a_new_locked_one(
    cparent: ClusterView, supplied: ClusterView | None, result: Created, OLD: Old
) -> bool:
    """A failure returns no new cluster, and a supplied one keeps its references."""
    error, cluster = result
    if supplied is not None:
        return cluster is supplied and supplied.refs == OLD.entry.before[supplied].refs
    if error or cluster is None:
        return bool(error) and cluster is None
    return is_locked(cluster) and is_derived(cluster, cparent) and has_its_ddflag(cluster)


def the_element_is_resolved_and_follows_the_focus_of_the_parent(
    on: RunnerView, cparent: ClusterView, result: Created, OLD: Old
) -> bool:
    """Parent and child are read from one node if possible (L1013)."""
    element = _element(result)
    return element is None or quorum_rules.is_resolved(on, element, OLD.entry.before[cparent].focus_slot)


def writable_parents(on: RunnerView, cparent: ClusterView, supplied: ClusterView | None) -> list[int]:
    """Return the slots in which the element must be created or attached."""
    return list(writable_members(on, cparent, supplied))


def a_writable_parent_stays_exactly_if_it_takes_the_element(
    on: RunnerView, cparent: ClusterView, result: Created, OLD: Old
) -> bool:
    """On success, each was asked. One that has failed must not vote on the directory again: it leaves, or is marked."""
    error, cluster = result
    calls = OLD.entry.last_calls("create")
    for slot in OLD.able:
        call = calls.get(cparent.array[slot])
        if call is None:
            holds = bool(error) and cparent.array[slot].chain is not None
        elif call.has_failed:
            holds = bool(error) or slot not in sound_members(on.semantics, cparent)
        else:
            is_in_the_element = cluster is None or cluster.array[slot].chain is call.result
            holds = is_in_the_element and cparent.array[slot].chain is not None
        if not holds:
            return False
    return True


def a_creation_fails_only_if_too_few_members_take_it(
    on: RunnerView, cparent: ClusterView, result: Created, OLD: Old
) -> bool:
    """It also fails if the parent or the supplied cluster loses its access."""
    error, _ = result
    if not error or any(not cluster.flags & granted_access(OLD) for cluster in OLD.entry.before):
        return True
    failed = [item for item, call in OLD.entry.last_calls("create").items() if call.has_failed]
    return not quorum_rules.are_enough(on, cparent, [slot for slot in OLD.able if cparent.array[slot] not in failed])


def a_failed_creation_is_undone(supplied: ClusterView | None, result: Created, OLD: Old) -> bool:
    """Each node that took the element is told to destroy a new chain, and only to detach a supplied one."""
    error, _ = result
    flags = Delete.PERMANENT if supplied is None else 0
    deleted = [call.target for call in OLD.entry.calls("delete") if call.arguments == (flags,)]
    return not error or all(call.has_failed or call.result in deleted for call in OLD.entry.calls("create"))


# ---- rename and delete


def keys(cluster: ClusterView) -> set[Key]:
    """Return the keys of the members."""
    return {(chain.bref.key, chain.bref.keybits) for chain in chains_of(cluster)}


def each_writable_member_is_under_the_parent_at_the_new_key(
    on: RunnerView, cparent: ClusterView, cluster: ClusterView, flags: int, key: Key | None, result: int, OLD: Old
) -> bool:
    """On success, each was moved with the caller's flags. It has its old key only if no other was given."""
    if result != 0:
        return True
    members = writable_members(on, cluster)
    expected = {key} if key else OLD.keys or keys(cluster)  # all members may have been late
    return _are_attached(members, cparent, expected) and have_taken(members, "rename", (flags,), OLD)


def a_member_that_fails_leaves_the_parent_too(
    on: RunnerView, cparent: ClusterView, cluster: ClusterView, OLD: Old
) -> bool:
    """Its directory lacks the element, so it must not vote on that directory again. A mark does as well."""
    members, parents = sound_members(on.semantics, cluster), sound_members(on.semantics, cparent)
    return not taking_slots(cluster, OLD) or all((slot in members) == (slot in parents) for slot in OLD.able)


def each_writable_member_is_deleted(on: RunnerView, cluster: ClusterView, flags: int, result: int, OLD: Old) -> bool:
    """On success, each was detached with the caller's flags, and its parent has no error."""
    return result != 0 or have_taken(writable_members(on, cluster), "delete", (flags,), OLD)


def only_writable_children_of_the_parent_are_deleted(OLD: Old) -> bool:
    """A deletion also changes the parent, so that must be writable on the node (L1085)."""
    return all(chain in OLD.able.values() for chain in OLD.entry.last_calls("delete"))
