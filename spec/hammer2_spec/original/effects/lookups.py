"""The effects of lookup_init, lookup, next and parent.

The chain layer answers a search with its node's least element in the range. If a majority gives one answer, no lesser
key is on a majority, because any two majorities share a node. So that answer is the least agreed element.
"""

from collections.abc import Collection, Hashable, Mapping

from hammer2_spec.original import cluster_rules as rules
from hammer2_spec.original import quorum_rules
from hammer2_spec.original.cluster_rules import ChainView, ClusterView, RunnerView, chains_of, members_of
from hammer2_spec.original.effects.entry import Before, Call, Old
from hammer2_spec.original.effects.life_cycle import has_its_ddflag, is_derived
from hammer2_spec.original.effects.lock_order import covers, key_after
from hammer2_spec.original.effects.locking import a_lock_fails_only_if_the_members_cannot_serve, are_locked_as
from hammer2_spec.original.quorum_rules import DECIDING_ALONE, is_majority, is_resolved, type_in
from hammer2_spec.vocabulary import BrefFlag, Lookup, Resolve

Found = tuple[ClusterView | None, int]
"""The element and the key_next that a search returns."""


def element_of(chain: ChainView | None) -> Hashable:
    """Return the fields of an element that must be equal on all nodes."""
    return None if chain is None else (chain.bref.type, chain.bref.key, chain.bref.keybits, chain.bytes)


def winning_slots(on: RunnerView, cluster: ClusterView, focus: int | None, votes: Mapping[int, Hashable]) -> list[int]:
    """Return the slots that vote as a majority of the masters does, or as a focus that decides alone."""
    decides_alone = focus is not None and type_in(cluster, focus) in DECIDING_ALONE
    for candidate in votes.values():
        slots = [slot for slot, vote in votes.items() if vote == candidate]
        if focus in slots if decides_alone else is_majority(on, cluster, slots):
            return slots
    return []


def _focus_slot(cluster: ClusterView) -> int | None:
    for slot, item in enumerate(cluster.array):
        if item.chain is not None and item.chain is cluster.focus:
            return slot
    return None


def deciding_focus(on: RunnerView, cluster: ClusterView) -> int | None:
    """Return the slot of the focus with which a search or ``parent`` begins. They first vote if any node is marked."""
    if rules.marked_slots(on.semantics, cluster) and not cluster.error:
        return quorum_rules.specified_verdict(on, cluster, _focus_slot(cluster)).focus
    return _focus_slot(cluster)


def deciding_foci(on: RunnerView, cluster: ClusterView) -> list[int | None]:
    """Return ``deciding_focus``, and the other slots that a first vote may choose."""
    return [deciding_focus(on, cluster), *quorum_rules.permitted_foci(on, cluster, _focus_slot(cluster))]


def _shared(flags: int) -> int:
    return Resolve.SHARED if flags & Lookup.SHARED else 0


# ---- lookup_init


def the_result_is_a_new_locked_cluster_or_the_parent_has_an_error(
    cparent: ClusterView, result: ClusterView | None
) -> bool:
    """A new cluster has one reference, and the parent's PFS."""
    if result is None:
        return cparent.error != 0
    return rules.is_locked(result) and is_derived(result, cparent)


def the_result_has_an_error_or_a_sound_focus(result: ClusterView | None) -> bool:
    """The rule of the focus holds for the result."""
    return result is None or rules.without_an_error_there_is_a_focus_without_error(result)


def a_result_with_hard_access_has_a_quorum_at_its_focus(on: RunnerView, result: ClusterView | None) -> bool:
    """The rule of the quorum holds for the result."""
    return result is None or quorum_rules.hard_access_has_a_quorum_at_the_focus(on, result)


def a_parent_with_a_sound_majority_is_served(on: RunnerView, cparent: ClusterView, result: ClusterView | None) -> bool:
    """The rule of the majority holds for the result or, without one, for the parent."""
    return quorum_rules.a_sound_majority_is_served(on, result or cparent)


def the_result_is_that_of_a_lock(on: RunnerView, cparent: ClusterView, result: ClusterView | None, OLD: Old) -> bool:
    """It is resolved. Only a failure gives the parent an error, and only if the members cannot serve."""
    if result is None:
        return a_lock_fails_only_if_the_members_cannot_serve(on, cparent, cparent.error, OLD)
    return is_resolved(on, result) and not result.error and cparent.error in (0, OLD.entry.before[cparent].error)


def the_result_has_the_members_of_the_parent(cparent: ClusterView, result: ClusterView | None) -> bool:
    """Each chain is in the same slot."""
    return result is None or members_of(result) == members_of(cparent)


def each_member_is_loaded_and_locked_in_the_requested_mode(flags: int, result: ClusterView | None, OLD: Old) -> bool:
    """The lock is shared exactly with LOOKUP_SHARED."""
    return result is None or are_locked_as(chains_of(result), Resolve.ALWAYS | _shared(flags), OLD)


# ---- lookup and next


def asked_slots(readable: Collection[int], scanning: Collection[int] | None) -> list[int]:
    """Return the readable slots of a parent that a search asks. scanning: the result of ``scanning_slots``."""
    return [slot for slot in readable if scanning is None or slot in scanning]


def scanning_slots(
    on: RunnerView, parents: Mapping[int, ChainView], elements: Mapping[int, ChainView], key_end: int
) -> Collection[int] | None:
    """Return the slots to which ``next`` is limited, or None. With rejoined_scans, all search any further keys."""
    return None if on.semantics.rejoined_scans and _has_a_rest(parents, elements, key_end) else list(elements)


def _has_a_rest(parents: Mapping[int, ChainView], elements: Mapping[int, ChainView], key_end: int) -> bool:
    is_embedded = any(parents.get(slot) is chain for slot, chain in elements.items())
    return not is_embedded and any(key_after(chain) <= key_end for chain in elements.values())


def _ends_without_a_search(cparent: ClusterView, cluster: ClusterView | None, key_end: int, old: Old) -> bool:
    """A scan need not ask any node once its range is exhausted."""
    if cluster is None or old.entry.calls("search"):
        return False
    return not _has_a_rest(old.entry.before[cparent].members, old.entry.before[cluster].members, key_end)


def _searches(cparent: ClusterView, old: Old) -> dict[int, Call]:
    """Return the search of each node by slot."""
    calls = old.entry.last_calls("search")
    return {slot: calls[item] for slot, item in enumerate(cparent.array) if item in calls}


def _agreed(
    on: RunnerView, cparent: ClusterView, searches: Mapping[int, Call]
) -> dict[int, tuple[ChainView | None, int]]:
    """Return the chain and key_next of the nodes whose answer wins. One that cannot read its directory abstains."""
    votes = {slot: element_of(call.result[0]) for slot, call in searches.items() if not call.has_failed}
    return {slot: searches[slot].result for slot in winning_slots(on, cparent, _focus_slot(cparent), votes)}


def an_element_has_members_and_no_foreign_focus(result: Found) -> bool:
    """A search that finds nothing returns None, not an empty cluster."""
    element, _ = result
    return element is None or (rules.has_members(element) and rules.the_focus_is_none_or_a_member(element))


def its_members_have_the_same_type_key_and_size(result: Found) -> bool:
    """The original asserts this (C63)."""
    element, _ = result
    return element is None or rules.members_agree_on_what_they_found(element)


def an_element_with_hard_access_has_a_quorum_at_its_focus(on: RunnerView, result: Found) -> bool:
    """The rule of the quorum holds for the result."""
    element, _ = result
    return element is None or quorum_rules.hard_access_has_a_quorum_at_the_focus(on, element)


def an_element_with_a_sound_majority_is_served(on: RunnerView, result: Found) -> bool:
    """The rule of the majority holds for the result."""
    element, _ = result
    return element is None or quorum_rules.a_sound_majority_is_served(on, element)


def the_result_is_the_least_agreed_element_in_the_range(
    on: RunnerView,
    cparent: ClusterView,
    key_beg: int,
    key_end: int,
    flags: int,
    result: Found,
    OLD: Old,
    cluster: ClusterView | None = None,
) -> bool:
    """The nodes got the caller's range and flags. None without an error means that they agree on an empty range."""
    element, _ = result
    if element is None and (cparent.error or _ends_without_a_search(cparent, cluster, key_end, OLD)):
        return True
    searches = {}
    for slot, call in _searches(cparent, OLD).items():
        begins_rightly = cluster is not None or call.arguments[0] == key_beg  # a scan begins behind its element
        if begins_rightly and call.arguments[1:3] == (key_end, flags):
            searches[slot] = call
    agreed = [chain for chain, _ in _agreed(on, cparent, searches).values()]
    return None in agreed if element is None else all(chain in agreed for chain in chains_of(element))


def each_node_searches_the_rest_of_the_range(
    cparent: ClusterView, key_beg: int, key_end: int, flags: int, OLD: Old, cluster: ClusterView | None = None
) -> bool:
    """A scan continues from the node's own element, or looks up the following key. A wrong query loses a sound node."""
    parents = OLD.entry.before[cparent].members
    elements = {} if cluster is None else OLD.entry.before[cluster].members
    for slot, call in _searches(cparent, OLD).items():
        first_key, last_key, own_flags, _, after = call.arguments
        if after is not None:
            begins_rightly = after is elements.get(slot)
        elif cluster is None:
            begins_rightly = first_key == key_beg
        else:
            begins_rightly = _has_a_rest(parents, elements, key_end) and first_key in map(key_after, elements.values())
        if not begins_rightly or (last_key, own_flags) != (key_end, flags):
            return False
    return True


def failed_slots(cparent: ClusterView) -> set[int]:
    """Return the members that have an error."""
    return {slot for slot, chain in members_of(cparent).items() if chain.error}


def _failed_before_the_search(on: RunnerView, cparent: ClusterView, first_key: int, key_end: int, old: Old) -> set[int]:
    """An ascent may give or clear an error. With kept_unreadable, a bad block fails only the searches below it."""
    locks = old.entry.last_calls("lock")
    failed = set()
    for slot, chain in old.entry.before[cparent].members.items():
        if ascent := locks.get(rules.owner_of(chain)):
            has_failed = ascent.has_failed
        else:
            must_ascend = on.semantics.kept_unreadable and not covers(chain, first_key, key_end)
            has_failed = slot in old.failed_slots and not must_ascend
        if has_failed:
            failed.add(slot)
    return failed


def exactly_the_readable_members_are_asked(
    on: RunnerView, cparent: ClusterView, key_beg: int, key_end: int, OLD: Old, cluster: ClusterView | None = None
) -> bool:
    """A search may give up early only if no answer can win any more. A refused parent stays refused."""
    before = OLD.entry.before[cparent]
    elements = {} if cluster is None else OLD.entry.before[cluster].members
    first_key = min(map(key_after, elements.values()), default=key_beg)
    failed = _failed_before_the_search(on, cparent, first_key, key_end, OLD)
    by_the_last_vote = quorum_rules.readable_among(on, cparent, before.members, failed, before.flags)
    by_a_new_vote = set() if before.error else quorum_rules.readable_among(on, cparent, before.members, failed)
    searches = _searches(cparent, OLD)
    may_be_asked = by_the_last_vote | by_a_new_vote
    if not (on.semantics.kept_unreadable or before.error) and (removed := failed - OLD.failed_slots):  # finding F48
        rest = {slot: chain for slot, chain in before.members.items() if slot not in removed}
        may_be_asked |= quorum_rules.readable_among(on, cparent, rest, failed)
    if not searches.keys() <= may_be_asked:
        return False

    scanning = None if cluster is None else scanning_slots(on, before.members, elements, key_end)
    readable = by_the_last_vote & by_a_new_vote
    unasked = set(asked_slots(readable, scanning)) - searches.keys()
    if not cparent.error:
        return not unasked or _ends_without_a_search(cparent, cluster, key_end, OLD)
    if not searches and not quorum_rules.readable_among(on, cparent, before.members, OLD.failed_slots):
        return True  # the first vote has refused it, before an ascent could clear any error
    votes = {slot: element_of(call.result[0]) for slot, call in searches.items() if not call.has_failed}
    foci = [slot for slot in (_focus_slot(cparent), *OLD.focus_slots, *readable) if slot in readable]
    possible_votes = [votes | dict.fromkeys(unasked, answer) for answer in (None, *votes.values())]
    return not foci or not any(winning_slots(on, cparent, foci[0], possible) for possible in possible_votes)


def a_search_fails_exactly_without_an_agreed_answer(
    on: RunnerView, cparent: ClusterView, key_end: int, OLD: Old, cluster: ClusterView | None = None
) -> bool:
    """The parent then has an error and no access. Otherwise it keeps its focus, and is resolved if members changed."""
    before = OLD.entry.before[cparent]
    if _ends_without_a_search(cparent, cluster, key_end, OLD):
        return bool(cparent.error or not before.error)
    if not _agreed(on, cparent, _searches(cparent, OLD)):
        return cparent.error != 0 and rules.an_error_grants_no_access(cparent)
    needs_a_vote = rules.marked_slots(on.semantics, cparent) or failed_slots(cparent) != OLD.failed_slots
    if before.still_describes(cparent) and not needs_a_vote:
        return cparent.error == 0
    return any(is_resolved(on, cparent, slot) for slot in OLD.focus_slots)


def exactly_the_readable_members_that_agree_stay(on: RunnerView, cparent: ClusterView, result: Found, OLD: Old) -> bool:
    """The outvoted leave both clusters. Any other leaves the parent only after an error, without kept_unreadable."""
    element, _ = result
    searches = _searches(cparent, OLD)
    agreed = _agreed(on, cparent, searches).keys()
    outvoted = {slot for slot, call in searches.items() if agreed and not call.has_failed} - agreed
    parents = OLD.entry.before[cparent].members
    departed = parents.keys() - members_of(cparent).keys()
    if not on.semantics.kept_unreadable:
        unreadable = {slot for slot, call in searches.items() if call.has_failed}
        unreadable |= {slot for slot, chain in parents.items() if chain.error or rules.owner_of(chain).error}
        departed -= unreadable - outvoted
    return departed == outvoted and (element is None or members_of(element).keys() == agreed)


def key_next_skips_no_element_of_any_member(cparent: ClusterView, result: Found, OLD: Old) -> bool:
    """It is behind the element, and at most the least key_next of its members. It is 0 if nothing is found.

    After a failed vote, the caller may go on behind the disputed element, so every node that has found one counts.
    """
    element, key_next = result
    answers = dict(call.result for call in _searches(cparent, OLD).values())
    if element is not None:
        found = chains_of(element)
    else:
        found = [chain for chain in answers if chain is not None and cparent.error]
    if not found:
        return cparent.error != 0 or key_next == 0
    least: int = min(answers[chain] for chain in found)
    is_embedded = found[0] in chains_of(cparent)
    return key_next == least or (not is_embedded and min(map(key_after, found)) <= key_next < least)


def the_element_is_resolved_and_follows_the_focus_of_the_parent(
    on: RunnerView, cparent: ClusterView, result: Found, OLD: Old
) -> bool:
    """Parent and child are read from one node if possible (L857-861). ddflag marks an inode."""
    element, _ = result
    if element is None:
        return True
    # An ascent resolves the parent before the vote, and the loss of a member does so afterwards.
    focus_slots = *OLD.focus_slots, _focus_slot(cparent)
    return has_its_ddflag(element) and any(is_resolved(on, element, slot) for slot in focus_slots)


def an_ascent_keeps_the_mode_of_the_locks(flags: int, OLD: Old) -> bool:
    """A search that returns to the directory locks it, and a scan's element, shared exactly with LOOKUP_SHARED."""
    return all(call.arguments[0] & Resolve.SHARED == _shared(flags) for call in OLD.entry.calls("lock"))


def an_element_is_a_new_cluster_that_is_locked_unless_nolock(cparent: ClusterView, flags: int, result: Found) -> bool:
    """It has one reference, and the parent's PFS."""
    element, _ = result
    return element is None or (is_derived(element, cparent) and rules.is_locked(element) != bool(flags & Lookup.NOLOCK))


def the_cluster_is_reused_or_released(cluster: ClusterView, result: Found, OLD: Old) -> bool:
    """The end of a scan takes one reference and the lock."""
    element, _ = result
    refs = OLD.entry.before[cluster].refs
    if element is None:
        return cluster.refs == refs - 1 and rules.is_not_locked(cluster)
    return element is cluster and cluster.refs == refs


# ---- parent


def the_child_is_resolved_and_keeps_its_focus(on: RunnerView, cluster: ClusterView, OLD: Old) -> bool:
    """The focus moves only if another member is now better."""
    return any(is_resolved(on, cluster, slot) for slot in OLD.focus_slots)


def the_focus_of_the_parent_is_none_or_a_member(result: ClusterView) -> bool:
    """The rule of the focus holds for the result."""
    return rules.the_focus_is_none_or_a_member(result)


def a_readable_parent_has_a_quorum_at_its_focus(on: RunnerView, result: ClusterView) -> bool:
    """The rule of the quorum holds for a parent that was not refused."""
    return not rules.can_be_read(result) or quorum_rules.hard_access_has_a_quorum_at_the_focus(on, result)


def each_slot_holds_the_parent_of_its_member(cluster: ClusterView, result: ClusterView) -> bool:
    """This holds after the locks are granted, even if another client has moved the member meanwhile (L1235)."""
    parents = members_of(result)
    return all(parents[slot] is chain.parent for slot, chain in members_of(cluster).items() if slot in parents)


def parent_and_child_are_loaded_and_locked_exclusively(cluster: ClusterView, result: ClusterView, OLD: Old) -> bool:
    """A member without a parent keeps the lock that it had."""
    parents = members_of(result)
    children = [chain for slot, chain in members_of(cluster).items() if slot in parents]
    return are_locked_as([*children, *parents.values()], Resolve.ALWAYS, OLD)


def no_child_is_held_while_the_first_parent_is_locked(cluster: ClusterView, OLD: Old) -> bool:
    """Parents are locked before children, on all nodes together. Otherwise two clients can deadlock."""
    held = {chain for chain in chains_of(cluster) if chain.parent is not None}
    for chain, _, locks in OLD.entry.gains():
        if locks > 0:
            break
        if locks < 0:
            held.discard(chain)
    return not held


def _directory_of(above: ChainView) -> Hashable:
    above = rules.owner_of(above)
    return None if above.bref.flags & BrefFlag.PFSROOT else element_of(above)  # a root's key differs between nodes


def votes_on_the_directory(
    on: RunnerView, cluster: ClusterView, members: Mapping[int, ChainView]
) -> dict[int, Hashable]:
    """Return the directory of each unmarked member that has a readable parent."""
    marked = rules.marked_slots(on.semantics, cluster)
    parents = {slot: chain.parent for slot, chain in members.items() if chain.parent is not None and slot not in marked}
    return {slot: _directory_of(above) for slot, above in parents.items() if not rules.own_error(on.semantics, above)}


def the_parent_is_the_agreed_directory(on: RunnerView, cluster: ClusterView, result: ClusterView, OLD: Old) -> bool:
    """Members in another directory leave both clusters. Without agreement, the parent has an error and no access."""
    return any(
        _is_the_agreed_directory(on, cluster, result, OLD.entry.before[cluster], slot) for slot in OLD.focus_slots
    )


def _is_the_agreed_directory(
    on: RunnerView, cluster: ClusterView, result: ClusterView, before: Before, focus_slot: int | None
) -> bool:
    parents = {slot: chain.parent for slot, chain in before.members.items() if chain.parent is not None}
    votes = votes_on_the_directory(on, cluster, before.members)
    winners = winning_slots(on, cluster, focus_slot, votes)
    if not winners:
        return result.error != 0 and rules.an_error_grants_no_access(result) and members_of(cluster) == before.members
    outvoted = votes.keys() - winners
    return (
        members_of(result).keys() == parents.keys() - outvoted
        and members_of(cluster).keys() == before.members.keys() - outvoted
        and is_resolved(on, result, focus_slot)
    )


def the_parent_is_a_new_cluster_of_the_pfs_or_of_super_roots(cluster: ClusterView, result: ClusterView) -> bool:
    """Above the root of a PFS, it has no PFS. ddflag is 0, or marks inodes."""
    is_above = any(chain.pmp is not cluster.pmp for chain in chains_of(result))
    is_marked_rightly = result.ddflag == 0 or has_its_ddflag(result)
    return result.pmp is (None if is_above else cluster.pmp) and result.refs == 1 and is_marked_rightly
