"""The effects of lookup_init, lookup_done, lookup and next. The clauses of a scan get its element as ``cluster``."""

from hammer2_spec import cluster_rules as rules
from hammer2_spec import quorum_rules
from hammer2_spec.breach import (
    Breach,
    Holds,
    Stage,
    chain_text,
    equal,
    error_text,
    flags_text,
    mode_text,
    same_slots,
    set_text,
)
from hammer2_spec.cluster_rules import ChainView, ClusterView, RunnerView, chains_of, members_of
from hammer2_spec.effects.entry import Old
from hammer2_spec.effects.life_cycle import has_its_ddflag, has_the_members_of, is_derived, is_locked_if
from hammer2_spec.effects.lock_order import key_after
from hammer2_spec.effects.locking import are_locked_as, cannot_serve
from hammer2_spec.effects.searches import (
    agreeing_slots,
    answers_text,
    electorate_of,
    ends_without_a_search,
    failed_slots,
    focus_slot,
    has_a_rest,
    searches_of,
    votes_of,
    votes_text,
    winning_slots,
)
from hammer2_spec.effects.verdicts import has_a_permitted_focus, has_the_flags_of_a_vote, is_refused
from hammer2_spec.vocabulary import Lookup, Resolve

Found = tuple[ClusterView | None, int]
"""The element and the key_next that a search returns."""


def _shared(flags: int) -> int:
    return Resolve.SHARED if flags & Lookup.SHARED else 0


# ---- lookup_init and lookup_done


def a_failure_gives_the_parent_an_error(cparent: ClusterView, result: ClusterView | None) -> Holds:
    """A failure returns NULL, and changes nothing else in the parent."""
    return result is not None or cparent.error != 0 or Breach(Stage.RESULT, "cparent.error", 0, "an error")


def success_gives_the_parent_no_error(cparent: ClusterView, result: ClusterView | None, OLD: Old) -> Holds:
    """An earlier error may stay, or be cleared."""
    allowed = {0, OLD.entry.before[cparent].error}
    if result is None or cparent.error in allowed:
        return True
    return Breach(Stage.RESULT, "cparent.error", error_text(cparent.error), error_text(*allowed))


def the_result_is_null_exactly_if_the_members_cannot_serve(
    on: RunnerView, cparent: ClusterView, result: ClusterView | None, OLD: Old
) -> Holds:
    """The vote follows the locks, as in `lock`."""
    if result is None:
        return cannot_serve(on, "cparent.error", cparent.error, cparent, OLD)
    error = quorum_rules.specified_verdict(on, result).error
    return not error or Breach(Stage.RESULT, "result", "a cluster", f"NULL, because a vote gives {error_text(error)}")


def the_result_is_a_new_cluster_of_the_same_pfs(cparent: ClusterView, result: ClusterView | None) -> Holds:
    """It has one reference, and as many slots as the parent."""
    return result is None or is_derived("result", result, cparent)


def the_result_is_resolved(on: RunnerView, result: ClusterView | None) -> Holds:
    """It has the verdict of a vote, which need not follow the parent's focus."""
    if result is None:
        return True
    return has_the_flags_of_a_vote(on, "result", result) and has_a_permitted_focus(on, "result", result)


def the_result_has_the_members_of_the_parent(cparent: ClusterView, result: ClusterView | None) -> Holds:
    """Each chain is in the same slot."""
    return result is None or has_the_members_of(cparent, result)


def each_member_is_loaded_and_locked_in_the_requested_mode(flags: int, result: ClusterView | None, OLD: Old) -> Holds:
    """The lock has ALWAYS, and is shared exactly with LOOKUP_SHARED."""
    return result is None or are_locked_as(chains_of(result), Resolve.ALWAYS | _shared(flags), OLD)


def the_parent_is_unlocked_and_loses_one_reference(cparent: ClusterView, OLD: Old) -> Holds:
    """The effect is that of `unlock`."""
    is_unlocked = is_locked_if("cparent", cparent, must_be_locked=False)
    return is_unlocked and equal(Stage.RESULT, "cparent.refs", cparent.refs, OLD.refs - 1)


# ---- the calls of lookup and next


def each_node_searches_the_rest_of_the_range(
    cparent: ClusterView, key_beg: int, key_end: int, flags: int, OLD: Old, cluster: ClusterView | None = None
) -> Holds:
    """Each node gets the caller's `key_end` and flags, and a lookup begins at `key_beg`.

    A scan calls `chain_next` with the node's own element, or `chain_lookup` from the key behind the present element.
    """
    parents = OLD.entry.before[cparent].members
    elements = {} if cluster is None else OLD.entry.before[cluster].members
    for slot, call in searches_of(cparent, OLD).items():
        first_key, last_key, own_flags, _, after = call.arguments
        first_keys = {key_beg} if cluster is None else set(map(key_after, elements.values()))
        if after is not None and after is not elements.get(slot):
            allowed = chain_text(elements.get(slot))
            return Breach(Stage.CALLS, f"the chain of chain_next in slot {slot}", chain_text(after), allowed)
        if after is None and cluster is not None and not has_a_rest(parents, elements, key_end):
            allowed = "left out, because the range is exhausted, or the parent is its own element"
            return Breach(Stage.CALLS, f"chain_lookup in slot {slot}", "called", allowed)
        if after is None and first_key not in first_keys:
            return Breach(Stage.CALLS, f"key_beg of the search in slot {slot}", first_key, min(first_keys))
        if last_key != key_end:
            return Breach(Stage.CALLS, f"key_end of the search in slot {slot}", last_key, key_end)
        if own_flags != flags:
            subject = f"`flags` of the search in slot {slot}"
            return Breach(Stage.CALLS, subject, flags_text(own_flags, Lookup), flags_text(flags, Lookup))
    return True


def only_readable_members_are_asked(
    on: RunnerView, cparent: ClusterView, key_beg: int, key_end: int, OLD: Old, cluster: ClusterView | None = None
) -> Holds:
    """The errors after a return to the directory count. A parent that has an error at the call asks no node."""
    asked = searches_of(cparent, OLD).keys()
    permitted = electorate_of(on, cparent, cluster, key_beg, key_end, OLD).permitted
    return asked <= permitted or Breach(
        Stage.CALLS, "the set of asked slots", set_text(asked), f"within {set_text(permitted)}, the readable ones"
    )


def every_readable_member_is_asked(
    on: RunnerView, cparent: ClusterView, key_beg: int, key_end: int, OLD: Old, cluster: ClusterView | None = None
) -> Holds:
    """This includes slaves and a node that lacks the present element of a scan (F49).

    A search that fails may stop early. A scan need not ask any node if its range is exhausted: the first key behind
    its element is above `key_end`, or the parent has embedded data and is its own element. A scan ignores `key_beg`.
    """
    if cparent.error or ends_without_a_search(cparent, cluster, key_end, OLD):
        return True
    asked = searches_of(cparent, OLD).keys()
    required = electorate_of(on, cparent, cluster, key_beg, key_end, OLD).required
    if required <= asked:
        return True
    allowed = f"at least {set_text(required)}, the readable ones"
    if cluster is not None and not asked:
        following_key = min(map(key_after, OLD.entry.before[cluster].members.values()))
        allowed += f", because the keys from {following_key} to {key_end} inclusive are left"
    return Breach(Stage.CALLS, "the set of asked slots", set_text(asked), allowed)


def a_search_leaves_an_unreadable_block(
    on: RunnerView, cparent: ClusterView, key_beg: int, key_end: int, OLD: Old, cluster: ClusterView | None = None
) -> Holds:
    """A bad block table fails only the searches that it covers (F48).

    So any other search returns to the directory also for a slot with an error, and then asks that node. Otherwise the
    element would lack an error-free node, and the next write would mark it. A search that cannot succeed need not do
    this.
    """
    if not OLD.failed_slots or ends_without_a_search(cparent, cluster, key_end, OLD):
        return True
    if cparent.error and a_search_fails_only_if_no_answer_can_win(on, cparent, key_beg, key_end, OLD, cluster):
        return True
    for slot in sorted(electorate_of(on, cparent, cluster, key_beg, key_end, OLD).required & OLD.failed_slots):
        block = OLD.entry.before[cparent].members[slot]
        if rules.owner_of(block) not in OLD.entry.last_calls("lock") and slot not in searches_of(cparent, OLD):
            found = f"left at {chain_text(block)}, which has an error, but does not cover the range"
            allowed = f"moved to its directory, {chain_text(rules.owner_of(block))}, and then asked"
            return Breach(Stage.CALLS, f"slot {slot} of cparent", found, allowed)
    return True


def an_ascent_keeps_the_mode_of_the_locks(flags: int, OLD: Old) -> Holds:
    """A search that returns to the directory locks it, and a scan's element, shared exactly with LOOKUP_SHARED."""
    for call in OLD.entry.calls("lock"):
        if call.arguments[0] & Resolve.SHARED != _shared(flags):
            allowed = mode_text(call.arguments[0] ^ Resolve.SHARED)
            return Breach(Stage.CALLS, f"the lock of {chain_text(call.target)}", mode_text(call.arguments[0]), allowed)
    return True


# ---- the vote on the answers


def a_search_without_an_agreed_answer_refuses_the_parent(
    on: RunnerView, cparent: ClusterView, key_end: int, OLD: Old, cluster: ClusterView | None = None
) -> Holds:
    """An answer is "nothing", or an element's type, key, keybits and size. A node whose parent gets an error abstains.

    An answer wins with a majority of all masters or, if the focus decides alone, with the focus. A parent that has an
    error at the call stays refused.
    """
    if ends_without_a_search(cparent, cluster, key_end, OLD):
        if cparent.error or not OLD.entry.before[cparent].error:
            return True
        return is_refused("cparent", cparent, "as at the call")
    if cparent.error:
        return is_refused("cparent", cparent, "because it has an error")
    if agreeing_slots(on, cparent, searches_of(cparent, OLD)):
        return True
    return is_refused("cparent", cparent, f"because {answers_text(on, cparent, OLD)}")


def a_search_fails_only_if_no_answer_can_win(
    on: RunnerView, cparent: ClusterView, key_beg: int, key_end: int, OLD: Old, cluster: ClusterView | None = None
) -> Holds:
    """A readable member that was not asked might have given any answer. An agreed "nothing" is no failure.

    If the focus abstains, the answers count under the focus of a new vote (F51).
    """
    if not cparent.error:
        return True
    searches = searches_of(cparent, OLD)
    members = OLD.entry.before[cparent].members
    if not searches and not quorum_rules.readable_among(on, cparent, members, OLD.failed_slots):
        return True  # the first vote has refused it, before an ascent could clear any error
    _, required, foci = electorate_of(on, cparent, cluster, key_beg, key_end, OLD)
    votes, unasked = votes_of(searches), required - searches.keys()
    if on.semantics.replaced_focus:
        now = members_of(cparent), failed_slots(cparent)
        abstaining = searches.keys() - votes.keys()
        foci = [
            deciding
            for focus in foci
            for deciding in (quorum_rules.foci_among(on, cparent, *now, focus) if focus in abstaining else [focus])
        ]
    possible = [votes | dict.fromkeys(unasked, answer) for answer in (None, *votes.values())]
    if not foci or not all(any(winning_slots(on, cparent, focus, each) for each in possible) for focus in foci):
        return True
    why = votes_text(on, cparent, foci[0], votes) + (f", but {set_text(unasked)} must be asked too" if unasked else "")
    return Breach(Stage.DECISION, "cparent.error", error_text(cparent.error), f"0, because {why}")


def the_result_is_the_least_agreed_element_in_the_range(
    on: RunnerView,
    cparent: ClusterView,
    key_beg: int,
    key_end: int,
    flags: int,
    result: Found,
    OLD: Old,
    cluster: ClusterView | None = None,
) -> Holds:
    """It consists of the chains of the winning answer. NULL without an error means that "nothing" has won."""
    element, _ = result
    if element is None and (cparent.error or ends_without_a_search(cparent, cluster, key_end, OLD)):
        return True
    searches = {}
    for slot, call in searches_of(cparent, OLD).items():
        begins_rightly = cluster is not None or call.arguments[0] == key_beg  # a scan begins behind its element
        if begins_rightly and call.arguments[1:3] == (key_end, flags):
            searches[slot] = call
    agreed = [searches[slot].result[0] for slot in agreeing_slots(on, cparent, searches)]
    found: list[ChainView | None] = [None] if element is None else [*chains_of(element)]
    if all(chain in agreed for chain in found):
        return True
    allowed = f"{', '.join(dict.fromkeys(map(chain_text, agreed))) or 'NULL'}, because {answers_text(on, cparent, OLD)}"
    return Breach(Stage.MEMBERS, "the element", ", ".join(map(chain_text, found)), allowed)


def the_element_has_exactly_the_agreeing_members(
    on: RunnerView, cparent: ClusterView, result: Found, OLD: Old
) -> Holds:
    """A member stays in the element even if it has an error of its own, or another tid. A failed search has none."""
    element, _ = result
    if element is None:
        return True
    searches = searches_of(cparent, OLD)
    agreed = (
        [] if cparent.error else [slot for slot in agreeing_slots(on, cparent, searches) if searches[slot].result[0]]
    )
    if not agreed:
        return Breach(Stage.MEMBERS, "result.cluster", "a cluster", "NULL, because no element has won")
    return same_slots(
        "result.cluster", members_of(element), agreed, lambda: f", because {answers_text(on, cparent, OLD)}"
    )


def exactly_the_outvoted_members_leave_the_parent(on: RunnerView, cparent: ClusterView, OLD: Old) -> Holds:
    """They have not given the winning answer, even if that is "nothing". No member leaves a refused parent.

    A member that was not asked stays. So does an unreadable one (F48).
    """
    searches = searches_of(cparent, OLD)
    agreed = [] if cparent.error else agreeing_slots(on, cparent, searches)
    outvoted = votes_of(searches).keys() - agreed if agreed else set()
    parents, members = OLD.entry.before[cparent].members, members_of(cparent)
    staying = parents.keys() - outvoted
    if not on.semantics.kept_unreadable:
        unreadable = {slot for slot, call in searches.items() if call.has_failed}
        unreadable |= {slot for slot, chain in parents.items() if chain.error or rules.owner_of(chain).error}
        staying -= unreadable - members.keys()
    return same_slots(
        "cparent",
        members,
        staying,
        lambda: f", because {answers_text(on, cparent, OLD) if agreed else 'no answer wins'}",
    )


# ---- the verdicts


def _needs_no_vote(on: RunnerView, cparent: ClusterView, cluster: ClusterView | None, key_end: int, old: Old) -> bool:
    if cparent.error or ends_without_a_search(cparent, cluster, key_end, old):
        return True
    has_changed = rules.marked_slots(on.semantics, cparent) or failed_slots(cparent) != old.failed_slots
    return not has_changed and old.entry.before[cparent].still_describes(cparent)


def a_searched_parent_is_resolved(
    on: RunnerView, cparent: ClusterView, key_end: int, OLD: Old, cluster: ClusterView | None = None
) -> Holds:
    """After a success, it has the verdict of a vote.

    It may keep its last verdict if no member has left, no member's error has changed, and no node is marked.
    """
    return _needs_no_vote(on, cparent, cluster, key_end, OLD) or has_the_flags_of_a_vote(on, "cparent", cparent)


def a_searched_parent_keeps_its_focus(
    on: RunnerView, cparent: ClusterView, key_end: int, OLD: Old, cluster: ClusterView | None = None
) -> Holds:
    """The focus moves only if that member has left, or another is now better."""
    if _needs_no_vote(on, cparent, cluster, key_end, OLD):
        return True
    return has_a_permitted_focus(on, "cparent", cparent, OLD.focus_slots, "its focus at the call")


def a_found_element_is_resolved(on: RunnerView, result: Found) -> Holds:
    """This second vote is on the tids and errors of its members. It also takes place with NOLOCK.

    If it gives an error, the element is returned with that error, and the parent gets none.
    """
    element, _ = result
    return element is None or has_the_flags_of_a_vote(on, "result.cluster", element)


def a_found_element_follows_the_focus_of_the_parent(
    on: RunnerView, cparent: ClusterView, result: Found, OLD: Old
) -> Holds:
    """Parent and child are read from one node, if that member is as good as any (L857-861)."""
    element, _ = result
    # An ascent resolves the parent before the vote, and the loss of a member does so afterwards.
    focus_slots = *OLD.focus_slots, focus_slot(cparent)
    return element is None or has_a_permitted_focus(on, "result.cluster", element, focus_slots, "the parent's focus")


# ---- the result


def ddflag_marks_an_element_of_inodes(result: Found) -> Holds:
    """It is 1 for inodes, and otherwise 0."""
    element, _ = result
    return element is None or has_its_ddflag("result.cluster", element)


def key_next_is_0_if_nothing_is_found(cparent: ClusterView, result: Found) -> Holds:
    """This holds if the parent has no error."""
    element, key_next = result
    return element is not None or cparent.error != 0 or equal(Stage.RESULT, "result.key_next", key_next, 0)


def _skips_nothing(cparent: ClusterView, found: list[ChainView], key_next: int, old: Old) -> Holds:
    answers = dict(call.result for call in searches_of(cparent, old).values())
    least: int = min(answers[chain] for chain in found)
    behind = least if found[0] in chains_of(cparent) else min(map(key_after, found))  # it may be its own element
    if key_next == least or behind <= key_next < least:
        return True
    allowed = f"from {behind} to {least}" if behind < least else least
    whose = f"the least key_next that came with {', '.join(map(chain_text, found))}"
    return Breach(Stage.RESULT, "result.key_next", key_next, f"{allowed}, {whose}")


def key_next_skips_no_element_of_any_member(cparent: ClusterView, result: Found, OLD: Old) -> Holds:
    """It is behind the element, and at most the least `key_next` that the element's nodes have answered.

    The caller's earlier value plays no part, and neither does the answer of a node that lacks the element (F14).
    """
    element, key_next = result
    return element is None or _skips_nothing(cparent, chains_of(element), key_next, OLD)


def key_next_leads_behind_a_disputed_element(cparent: ClusterView, result: Found, OLD: Old) -> Holds:
    """After a failed vote, the caller may go on behind the disputed elements, so every node that has found one counts.

    If no node has found one, `key_next` may have any value.
    """
    element, key_next = result
    if element is not None or not cparent.error:
        return True
    found = [call.result[0] for call in searches_of(cparent, OLD).values() if call.result[0] is not None]
    return not found or _skips_nothing(cparent, found, key_next, OLD)


def an_element_is_a_new_cluster_that_is_locked_unless_nolock(cparent: ClusterView, flags: int, result: Found) -> Holds:
    """It has one reference, and the parent's PFS and number of slots."""
    element, _ = result
    if element is None:
        return True
    must_be_locked = not flags & Lookup.NOLOCK
    return is_derived("result.cluster", element, cparent) and is_locked_if("result.cluster", element, must_be_locked)


def a_scan_goes_on_in_the_same_cluster(cluster: ClusterView, result: Found, OLD: Old) -> Holds:
    """The cluster keeps its references."""
    element, _ = result
    if element is None:
        return True
    if element is not cluster:
        return Breach(Stage.RESULT, "result.cluster", f"cluster {element.id}", f"cluster {cluster.id}, the argument")
    return equal(Stage.RESULT, "cluster.refs", cluster.refs, OLD.entry.before[cluster].refs)


def the_end_of_a_scan_releases_the_cluster(cluster: ClusterView, result: Found, OLD: Old) -> Holds:
    """It takes one reference and the lock, also after a failure."""
    element, _ = result
    if element is not None:
        return True
    is_released = equal(Stage.RESULT, "cluster.refs", cluster.refs, OLD.entry.before[cluster].refs - 1)
    return is_released and is_locked_if("cluster", cluster, must_be_locked=False)
