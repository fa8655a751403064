"""The effects of create, rename and delete."""

from collections.abc import Mapping

from hammer2_spec import quorum_rules
from hammer2_spec.breach import Breach, Holds, Stage, chain_text, equal, error_text, flags_text, set_text
from hammer2_spec.cluster_rules import (
    ChainView,
    ClusterView,
    RunnerView,
    can_be_written,
    chains_of,
    error_free_members,
)
from hammer2_spec.effects.entry import Call, Old
from hammer2_spec.effects.life_cycle import has_its_ddflag, is_derived, is_locked_if
from hammer2_spec.effects.verdicts import has_a_permitted_focus, has_the_flags_of_a_vote
from hammer2_spec.effects.writing import (
    granted_access,
    have_taken,
    is_hopeless,
    lacks_the_write,
    modified_parents,
    only_accepted_members_are_written,
    still_able,
    taking_slots,
    writable_members,
)
from hammer2_spec.vocabulary import Delete

Created = tuple[int | None, ClusterView | None]
"""The Error and the cluster that create returns."""
Key = tuple[int, int]
"""A key and its keybits."""


def element_in(result: Created) -> ClusterView | None:
    """Return the cluster of a successful creation."""
    error, cluster = result
    return cluster if error == 0 else None


def creations(cparent: ClusterView, old: Old) -> dict[int, Call]:
    """Return the creation on each node by slot."""
    return old.entry.last_calls_by_slot("create", cparent)


def _are_attached(members: Mapping[int, ChainView], cparent: ClusterView, keys: set[Key]) -> Holds:
    """Require that each member is under the parent's chain on its node, at one of these keys."""
    for slot, chain in members.items():
        above = cparent.array[slot]
        if chain.parent is None:
            return lacks_the_write(slot)
        if not above.owes and chain.parent is not above.chain:
            allowed = f"{chain_text(chain.parent)}, the parent of {chain_text(chain)}"
            return Breach(Stage.MEMBERS, f"slot {slot} of cparent", chain_text(above.chain), allowed)
        if (chain.bref.key, chain.bref.keybits) not in keys:
            found = f"{chain.bref.key:#x}/{chain.bref.keybits}"
            allowed = " or ".join(f"{key:#x}/{keybits}" for key, keybits in sorted(keys))
            return Breach(Stage.CALLS, f"the key of {chain_text(chain)}", found, allowed)
    return True


def parents_to_modify(
    on: RunnerView, cparent: ClusterView, cluster: ClusterView | None = None, supplied: ClusterView | None = None
) -> list[int]:
    """Return the slots in which an insertion must first modify its parent."""
    return [] if is_hopeless(on, cparent, cluster, supplied) else list(writable_members(on, cparent))


def the_parent_is_modified_before_an_insertion(cparent: ClusterView, OLD: Old) -> Holds:
    """Each writable member of the parent gets `chain_modify`, before any node gets the element (F52).

    So all unmarked nodes give the directory a new tid, even if the insertion is refused. This is a write with marks of
    its own. A slot in which it fails is no longer writable.
    """
    calls = OLD.entry.calls("modify", "create", "rename")
    first = next((number for number, call in enumerate(calls) if call.name != "modify"), None)
    if first is None:
        return True
    modified = [slot for slot, call in modified_parents(cparent, OLD).items() if call in calls[:first]]
    if set(modified) >= set(OLD.parents):
        return True
    subject = f"the set of slots whose parent got chain_modify before the first chain_{calls[first].name}"
    return Breach(Stage.CALLS, subject, set_text(modified), f"{set_text(OLD.parents)}, the writable ones")


# ---- create


def writable_parents(on: RunnerView, cparent: ClusterView, supplied: ClusterView | None) -> list[int]:
    """Return the slots in which the element must be created or attached."""
    return list(writable_members(on, cparent, supplied))


def only_accepted_members_get_the_element(result: Created, OLD: Old) -> Holds:
    """No chain is created or attached in a slot that is not writable in the parent, or in a supplied cluster."""
    _, cluster = result
    return cluster is None or only_accepted_members_are_written(cluster, OLD)


def every_writable_parent_is_tried(on: RunnerView, cparent: ClusterView, result: Created, OLD: Old) -> Holds:
    """With a supplied cluster, the slot must be writable there too. A creation that fails may stop early."""
    error, _ = result
    tried = creations(cparent, OLD).keys()
    able = still_able(on, cparent, OLD)
    if error or tried >= able:
        return True
    allowed = f"{set_text(able)}, the writable ones"
    return Breach(Stage.CALLS, "the set of slots that got chain_create", set_text(tried), allowed)


def each_writable_member_is_created_as_requested(
    on: RunnerView, cparent: ClusterView, type: int, bytes: int, flags: int, result: Created, OLD: Old
) -> Holds:
    """On success, `chain_create` has had the parent's PFS, not the transaction's, and the caller's other arguments."""
    element = element_in(result)
    if element is None:
        return True
    created = {call.result: call.arguments for call in OLD.entry.calls("create")}
    for slot, chain in writable_members(on, element).items():
        if chain not in created:
            return lacks_the_write(slot)
        pmp, *others = created[chain]
        if pmp is not cparent.pmp:
            return Breach(Stage.CALLS, f"`pmp` of chain_create in slot {slot}", "another PFS or NULL", "cparent.pmp")
        if others != [type, bytes, flags]:
            subject = f"[type, bytes, flags] of chain_create in slot {slot}"
            return Breach(Stage.CALLS, subject, others, [type, bytes, flags])
    return True


def each_writable_member_is_under_the_parent_at_the_key(
    on: RunnerView, cparent: ClusterView, key: int, keybits: int, result: Created
) -> Holds:
    """This holds on success, for new and for supplied chains. `chain_create` may move the parent's slot."""
    element = element_in(result)
    return element is None or _are_attached(writable_members(on, element), cparent, {(key, keybits)})


def a_creation_fails_only_if_too_few_members_take_it(
    on: RunnerView, cparent: ClusterView, result: Created, OLD: Old
) -> Holds:
    """It also fails, with any error, if the parent or the supplied cluster loses its write access, or had none."""
    error, _ = result
    if not error or any(not cluster.flags & granted_access(OLD) for cluster in OLD.entry.before):
        return True
    calls = creations(cparent, OLD)
    error_free = [slot for slot in still_able(on, cparent, OLD) if slot not in calls or not calls[slot].has_failed]
    if not quorum_rules.are_enough(on, cparent, error_free):
        return True
    return Breach(
        Stage.DECISION, "result.error", error_text(error), f"0, because the slots {set_text(error_free)} suffice"
    )


def success_gives_a_writable_element(on: RunnerView, result: Created) -> Holds:
    """A creation fails unless a majority of all masters, or a member that decides alone, has taken the element."""
    error, cluster = result
    if error != 0 or (cluster is not None and can_be_written(cluster)):
        return True
    if cluster is None:
        return Breach(Stage.RESULT, "result.cluster", "NULL", "a cluster, because result.error is 0")
    trusted = set_text(quorum_rules.trusted_slots(on, cluster))
    return Breach(
        Stage.RESULT, "result.error", 0, f"an error, because the trusted slots {trusted} give no write access"
    )


def a_failed_creation_is_undone(supplied: ClusterView | None, result: Created, OLD: Old) -> Holds:
    """Each node that took the element gets `chain_delete`: with PERMANENT for a new chain, and 0 for a supplied one."""
    error, _ = result
    if not error:
        return True
    flags = Delete.PERMANENT if supplied is None else 0
    deleted = [call.target for call in OLD.entry.calls("delete") if call.arguments == (flags,)]
    for call in OLD.entry.calls("create"):
        if not call.has_failed and call.result not in deleted:
            other = OLD.entry.last_calls("delete").get(call.result)
            found = f"called with the flags {flags_text(other.arguments[0], Delete)}" if other else "left out"
            allowed = f"called with the flags {flags_text(flags, Delete)}"
            return Breach(Stage.MEMBERS, f"chain_delete of {chain_text(call.result)}", found, allowed)
    return True


def a_parent_that_has_not_failed_stays(on: RunnerView, cparent: ClusterView, result: Created, OLD: Old) -> Holds:
    """So does its chain in a returned cluster, even after an undo."""
    _, cluster = result
    calls = creations(cparent, OLD)
    for slot in sorted(still_able(on, cparent, OLD)):
        call = calls.get(slot)
        if call and call.has_failed:
            continue
        if cparent.array[slot].chain is None:
            return Breach(Stage.MEMBERS, f"slot {slot} of cparent", "NULL", "kept, because its node has not failed")
        if call and cluster and cluster.array[slot].chain is not call.result:
            found = chain_text(cluster.array[slot].chain)
            return Breach(Stage.MEMBERS, f"slot {slot} of result.cluster", found, chain_text(call.result))
    return True


def a_parent_that_has_failed_loses_its_vote(on: RunnerView, cparent: ClusterView, result: Created, OLD: Old) -> Holds:
    """After a success, its directory lacks the element. So it leaves the parent, or its node is marked."""
    error, _ = result
    if error:
        return True
    error_free = error_free_members(on.semantics, cparent)
    for slot, call in creations(cparent, OLD).items():
        if call.has_failed and slot in error_free and slot in OLD.able:
            return Breach(
                Stage.MARKS, f"slot {slot} of cparent", "error-free, without the element", "removed or marked"
            )
    return True


def a_created_element_is_resolved(on: RunnerView, result: Created) -> Holds:
    """On success, it has the verdict of a vote that follows the marks and removals."""
    element = element_in(result)
    return element is None or has_the_flags_of_a_vote(on, "result.cluster", element)


def a_created_element_follows_the_focus_of_the_parent(
    on: RunnerView, cparent: ClusterView, result: Created, OLD: Old
) -> Holds:
    """Parent and child are read from one node, if that member is as good as any (L1013)."""
    element, follows = element_in(result), [OLD.entry.before[cparent].focus_slot]
    return element is None or has_a_permitted_focus(
        on, "result.cluster", element, follows, "the parent's focus at the call"
    )


def a_supplied_cluster_is_returned(supplied: ClusterView | None, result: Created, OLD: Old) -> Holds:
    """This also holds after a failure. It keeps its references."""
    _, cluster = result
    if supplied is None:
        return True
    if cluster is not supplied:
        found = "NULL" if cluster is None else f"cluster {cluster.id}"
        return Breach(Stage.RESULT, "result.cluster", found, f"cluster {supplied.id}, the supplied one")
    return equal(Stage.RESULT, "cluster.refs", supplied.refs, OLD.entry.before[supplied].refs)


def only_success_returns_a_new_cluster(supplied: ClusterView | None, result: Created) -> Holds:
    """Without a supplied cluster, a failure returns NULL."""
    error, cluster = result
    if supplied is not None or bool(error) == (cluster is None):
        return True
    found, allowed = ("a cluster", "NULL") if error else ("NULL", "a cluster")
    return Breach(Stage.RESULT, "result.cluster", found, f"{allowed}, because result.error is {error}")


def a_new_element_is_locked_and_belongs_to_the_pfs_of_the_parent(
    cparent: ClusterView, supplied: ClusterView | None, result: Created
) -> Holds:
    """It has one reference and the parent's number of slots. Its `ddflag` is 1 for inodes, and otherwise 0."""
    element, name = element_in(result), "result.cluster"
    if supplied is not None or element is None:
        return True
    is_locked = is_locked_if(name, element, must_be_locked=True)
    return is_derived(name, element, cparent) and is_locked and has_its_ddflag(name, element)


# ---- rename and delete


def keys(cluster: ClusterView) -> set[Key]:
    """Return the keys of the members."""
    return {(chain.bref.key, chain.bref.keybits) for chain in chains_of(cluster)}


def each_writable_member_is_under_the_parent_at_the_new_key(
    on: RunnerView, cparent: ClusterView, cluster: ClusterView, flags: int, key: Key | None, result: int, OLD: Old
) -> Holds:
    """On success, each was moved with the caller's flags. It has its old key only if no other was given.

    `chain_rename` returns nothing. It has failed if the chain is not under the parent's slot, or either has an error.
    """
    if result != 0:
        return True
    members = writable_members(on, cluster)
    expected = {key} if key else OLD.keys or keys(cluster)  # all members may have been late
    return have_taken(members, "rename", {"flags": flags}, OLD) and _are_attached(members, cparent, expected)


def a_member_that_fails_leaves_the_parent_too(
    on: RunnerView, cparent: ClusterView, cluster: ClusterView, OLD: Old
) -> Holds:
    """If another node took the element, this one must not vote on the directory again. A mark does as well."""
    if not taking_slots(cluster, OLD):
        return True
    members, parents = error_free_members(on.semantics, cluster), error_free_members(on.semantics, cparent)
    for slot in OLD.able:
        if (slot in members) != (slot in parents):
            found = f"error-free only in {'cluster' if slot in members else 'cparent'}"
            return Breach(Stage.MARKS, f"slot {slot}", found, "error-free in both clusters, or in neither")
    return True


def each_writable_member_is_deleted(on: RunnerView, cluster: ClusterView, flags: int, result: int, OLD: Old) -> Holds:
    """On success, each member that is still writable was detached with the caller's flags.

    `chain_delete` returns nothing. It has failed if the chain still has a parent, or that parent has an error.
    """
    return result != 0 or have_taken(writable_members(on, cluster), "delete", {"flags": flags}, OLD)


def only_writable_children_of_the_parent_are_deleted(OLD: Old) -> Holds:
    """A deletion also changes the parent, so that must be writable on the node (L1085)."""
    for chain in OLD.entry.last_calls("delete"):
        if chain not in OLD.able.values():
            allowed = f"left out, because only the slots {set_text(OLD.able)} are writable children"
            return Breach(Stage.CALLS, f"chain_delete of {chain_text(chain)}", "called", allowed)
    return True
