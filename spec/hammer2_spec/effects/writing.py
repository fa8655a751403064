"""The clauses of every write (C31, C83).

Each writable member is tried, and leaves only if it has failed. Each operation adds that on success, every member that
is still writable has the change. Together they say that a write reaches every accepted member that has not failed.
"""

from collections.abc import Mapping
from typing import Final

from hammer2_spec.breach import Breach, Holds, Stage, chain_text, error_text, flags_text, set_text
from hammer2_spec.cluster_rules import ChainView, ClusterView, RunnerView, members_of
from hammer2_spec.effects.entry import Call, Old
from hammer2_spec.effects.verdicts import has_a_permitted_focus, has_the_flags_of_a_vote
from hammer2_spec.quorum_rules import are_enough, slots_with, writable_slots
from hammer2_spec.vocabulary import CLUSTER_WROK, ChainFlag, Error

_WRITES: Final = ("modify", "resize", "rename", "delete")


def writable_members(on: RunnerView, cluster: ClusterView, cparent: ClusterView | None = None) -> dict[int, ChainView]:
    """Return the writable members by slot. If the write needs a parent, the slot must be writable there too."""
    members = members_of(cluster)
    allowed = members if cparent is None else writable_slots(on, cparent)
    return {slot: members[slot] for slot in writable_slots(on, cluster) if slot in allowed}


def writable_children(on: RunnerView, cluster: ClusterView, cparent: ClusterView) -> dict[int, ChainView]:
    """Return the writable members that are attached to the parent's chain on their node."""
    members = writable_members(on, cluster, cparent)
    return {slot: chain for slot, chain in members.items() if chain.parent is cparent.array[slot].chain}


def is_hopeless(
    on: RunnerView, cparent: ClusterView, cluster: ClusterView | None = None, supplied: ClusterView | None = None
) -> bool:
    """Return whether too few members are writable, in the parent and in any element, for a write to succeed."""
    return not are_enough(on, cparent, writable_members(on, cparent, cluster or supplied))


def a_write_that_too_few_can_take_goes_to_no_node(OLD: Old) -> Holds:
    """The slots that are writable in both clusters must include a majority, or a member that decides alone (F54).

    Otherwise the write would be refused, and yet mark the other nodes.
    """
    if not OLD.is_hopeless:
        return True
    for call in OLD.entry.calls("create", *_WRITES):
        return Breach(Stage.CALLS, f"chain_{call.name}", "called", "left out, because too few members can take it")
    return True


def modified_parents(cparent: ClusterView | None, old: Old) -> dict[int, Call]:
    """Return the calls with which an insertion has first modified its parent, by slot (F52)."""
    calls = old.entry.last_calls("modify")
    members = {} if cparent is None else old.entry.before[cparent].members
    return {slot: calls[chain] for slot, chain in members.items() if chain in calls}


def disconnected(old: Old) -> set[int]:
    """Return the nodes that have gone during the operation. It may write to them afterwards, or leave them out."""
    return {call.target for call in old.entry.calls("disconnect")}


def still_able(on: RunnerView, cparent: ClusterView | None, old: Old) -> set[int]:
    """Return the slots of ``OLD.able`` in which the parent has stayed writable, unless the write is then hopeless."""
    failed = {slot for slot, call in modified_parents(cparent, old).items() if call.has_failed} | disconnected(old)
    able = set(old.able) - failed
    may_stop = failed or on.semantics.withheld_writes
    return set() if cparent is not None and may_stop and not are_enough(on, cparent, able) else able


def lacks_the_write(slot: int) -> Breach:
    """Describe a member that counts as written, although it is not."""
    return Breach(Stage.MEMBERS, f"slot {slot}", "still writable, without the change", "written, removed or marked")


def have_taken(members: Mapping[int, ChainView], name: str, arguments: Mapping[str, object], old: Old) -> Holds:
    """Require that each member has completed a call of the chain layer with these arguments."""
    calls = old.entry.last_calls(name)
    for slot, chain in members.items():
        if chain not in calls:
            return lacks_the_write(slot)
        if calls[chain].has_failed:
            damaged = [call.target for call in old.entry.calls("damaged parent") if call.target.hmp == chain.hmp]
            how = f"has given its parent, {chain_text(damaged[0])}, an error" if damaged else "has failed"
            return Breach(Stage.MEMBERS, f"slot {slot}", "still writable", f"removed or marked: chain_{name} {how}")
        for (argument, expected), found in zip(arguments.items(), calls[chain].arguments, strict=True):
            if found != expected:
                return Breach(Stage.CALLS, f"`{argument}` of chain_{name} on {chain_text(chain)}", found, expected)
    return True


def granted_access(old: Old) -> int:
    """Return the write access that all clusters of the operation had at its start."""
    granted = int(CLUSTER_WROK)
    for before in old.entry.before.values():
        granted &= before.flags
    return granted


def taking_slots(cluster: ClusterView, old: Old) -> set[int]:
    """Return the members whose last call has succeeded."""
    calls = {call.target: call for call in old.entry.calls(*_WRITES)}
    members = old.entry.before[cluster].members
    return {slot for slot, chain in members.items() if chain in calls and not calls[chain].has_failed}


def _error_free_slots(on: RunnerView, cparent: ClusterView | None, old: Old) -> set[int]:
    """Return the members that could take the write, which ``OLD.able`` has, unless their call has failed."""
    failed = [call.target for call in old.entry.calls(*_WRITES) if call.has_failed]
    return {slot for slot in still_able(on, cparent, old) if old.able[slot] not in failed}


def error_of_a_refusal(cluster: ClusterView) -> int:
    """Return the error that the reference reports if the cluster cannot serve a call."""
    return cluster.error or Error.INCOMPLETE


def every_writable_member_is_tried(
    on: RunnerView, cluster: ClusterView, OLD: Old, cparent: ClusterView | None = None
) -> Holds:
    """A write may stop early only if too few members are left for it to succeed.

    With a parent, the slot must be writable there too. For `resize` and `delete`, it must hold the member's parent.
    """
    error_free = _error_free_slots(on, cparent, OLD)
    untried = error_free - taking_slots(cluster, OLD)
    if not untried or not are_enough(on, cluster, error_free):
        return True
    allowed = f"{set_text(OLD.able)}, the writable ones"
    return Breach(Stage.CALLS, "the set of slots that got the call", set_text(OLD.able.keys() - untried), allowed)


def a_writable_member_leaves_only_if_it_fails(
    on: RunnerView, cluster: ClusterView, OLD: Old, cparent: ClusterView | None = None
) -> Holds:
    """A member that can take the write, and whose call has not failed, stays without an error, even after a failure.

    If too few members can take a write under a parent, all may leave (F54).
    """
    for slot in sorted(_error_free_slots(on, cparent, OLD)):
        chain: ChainView = OLD.able[slot]
        found = cluster.array[slot].chain
        if found != chain:
            return Breach(Stage.MEMBERS, f"slot {slot} of cluster", chain_text(found), chain_text(chain))
        if chain.error:
            return Breach(Stage.MEMBERS, f"`error` of {chain_text(chain)}", error_text(chain.error), 0)
    return True


def a_write_fails_exactly_if_it_loses_its_access(cluster: ClusterView, result: int, OLD: Old) -> Holds:
    """The access is WRHARD or WRSOFT, as all arguments had it at the call. Hard access does not replace soft access."""
    granted = granted_access(OLD)
    if bool(cluster.flags & granted) == (result == 0):
        return True
    if result != 0:
        allowed = f"0, because the cluster still has {flags_text(granted)}"
    elif granted:
        allowed = f"an error, because the cluster has lost {flags_text(granted)}"
    else:
        allowed = "an error, because the arguments had no write access in common"
    return Breach(Stage.RESULT, "the returned error", error_text(result), allowed)


def a_write_fails_exactly_if_too_few_members_take_it(
    on: RunnerView, cluster: ClusterView, result: int, OLD: Old, cparent: ClusterView | None = None
) -> Holds:
    """It succeeds if and only if the cluster still has the WRHARD or WRSOFT that all arguments had at the call.

    A write that too few members can take may also fail and leave the access, if it has changed no writable member.
    """
    must_fail = result != 0 and not are_enough(on, cluster, _error_free_slots(on, cparent, OLD))
    if must_fail and taking_slots(cluster, OLD).isdisjoint(writable_slots(on, cluster)):
        return True
    return a_write_fails_exactly_if_it_loses_its_access(cluster, result, OLD)


def needs_no_vote(cluster: ClusterView, old: Old) -> bool:
    """Return whether a write had no access, and has left the cluster as it was."""
    return not granted_access(old) and old.entry.before[cluster].still_describes(cluster)


def _keeps_its_focus(on: RunnerView, name: str, cluster: ClusterView, old: Old) -> Holds:
    follows = [old.entry.before[cluster].focus_slot]
    return needs_no_vote(cluster, old) or has_a_permitted_focus(on, name, cluster, follows, "its focus at the call")


def a_written_cluster_is_resolved(on: RunnerView, cluster: ClusterView, OLD: Old) -> Holds:
    """It has the verdict of a vote that follows the marks and removals. A write without access need not vote."""
    return needs_no_vote(cluster, OLD) or has_the_flags_of_a_vote(on, "cluster", cluster)


def a_written_cluster_keeps_its_focus(on: RunnerView, cluster: ClusterView, OLD: Old) -> Holds:
    """The focus moves only if that member has left, or another is now better."""
    return _keeps_its_focus(on, "cluster", cluster, OLD)


def the_parent_of_a_write_is_resolved(on: RunnerView, cparent: ClusterView, OLD: Old) -> Holds:
    """The new marks count there too, also after a failure. A write without access need not vote."""
    return needs_no_vote(cparent, OLD) or has_the_flags_of_a_vote(on, "cparent", cparent)


def the_parent_of_a_write_keeps_its_focus(on: RunnerView, cparent: ClusterView, OLD: Old) -> Holds:
    """The focus stays in its slot if that is as good as any, also if the slot has moved to another block."""
    return _keeps_its_focus(on, "cparent", cparent, OLD)


# ---- the members that no write may reach


def rejected_members(on: RunnerView, cluster: ClusterView) -> dict[int, object]:
    """Return the state of each member that must not be written, by slot."""
    return {slot: _written_state(cluster.array[slot].chain) for slot in _rejected_slots(on, cluster)}


def rejected_children(on: RunnerView, cparent: ClusterView, supplied: ClusterView | None) -> dict[int, object]:
    """Return the state of an element in each slot where it must not be created or attached."""
    if supplied is None:
        return dict.fromkeys(_rejected_slots(on, cparent))
    slots = _rejected_slots(on, cparent) + _rejected_slots(on, supplied)
    return {slot: _written_state(supplied.array[slot].chain) for slot in slots if not supplied.array[slot].owes}


def only_accepted_members_are_written(cluster: ClusterView, OLD: Old) -> Holds:
    """A slave, and a member that no vote trusts, keeps its key, parent, size, methods, data, MODIFIED and DELETED."""
    for slot, state in OLD.rejected.items():
        item = cluster.array[slot]  # the lock no longer protects a member that is leaving
        if item.chain is not None and not item.owes and _written_state(item.chain) != state:
            return Breach(Stage.CALLS, f"the member in slot {slot}", "written", "unchanged, because it is not writable")
    return True


def _rejected_slots(on: RunnerView, cluster: ClusterView) -> list[int]:
    accepted = slots_with(on, cluster, CLUSTER_WROK)
    items = cluster.array[: cluster.nchains]
    if not accepted and any(item.owes for item in items):
        return []  # the pending replies may still complete a quorum
    return [slot for slot, item in enumerate(items) if slot not in accepted and item.chain and not item.owes]


def _written_state(chain: ChainView | None) -> object:
    """Return the parts of a chain that a write changes."""
    if chain is None:
        return None
    flags = chain.flags & (ChainFlag.MODIFIED | ChainFlag.DELETED)
    data = None if chain.data is None else chain.data.copy()
    return flags, chain.parent, chain.bref.key, chain.bref.methods, chain.bytes, data
