"""Read a search from the log: the nodes that it had to ask, and the answer that has won.

The chain layer answers a search with its node's least element in the range. If a majority gives one answer, no lesser
key is on a majority, because any two majorities share a node. So that answer is the least agreed element.
"""

from collections.abc import Collection, Hashable, Mapping
from typing import NamedTuple

from hammer2_spec import cluster_rules as rules
from hammer2_spec import quorum_rules
from hammer2_spec.breach import set_text
from hammer2_spec.cluster_rules import ChainView, ClusterView, RunnerView, members_of
from hammer2_spec.effects.entry import Call, Old
from hammer2_spec.effects.lock_order import covers, key_after
from hammer2_spec.quorum_rules import DECIDING_ALONE, is_majority, masters_of, type_in
from hammer2_spec.vocabulary import PfsType


class Element(NamedTuple):
    """The fields of an element that must be equal on all nodes."""

    type: int
    key: int
    keybits: int
    bytes: int

    def __str__(self) -> str:
        """Describe it as an answer."""
        return f"type {self.type}, key {self.key:#x}/{self.keybits}, {self.bytes} bytes"


def element_of(chain: ChainView | None) -> Element | None:
    """Return a node's answer to a search."""
    return None if chain is None else Element(chain.bref.type, chain.bref.key, chain.bref.keybits, chain.bytes)


def winning_slots(on: RunnerView, cluster: ClusterView, focus: int | None, votes: Mapping[int, Hashable]) -> list[int]:
    """Return the slots that vote as a majority of the masters does, or as a focus that decides alone."""
    decides_alone = focus is not None and type_in(cluster, focus) in DECIDING_ALONE
    for candidate in votes.values():
        slots = [slot for slot, vote in votes.items() if vote == candidate]
        if focus in slots if decides_alone else is_majority(on, cluster, slots):
            return slots
    return []


def votes_text(on: RunnerView, cluster: ClusterView, focus: int | None, votes: Mapping[int, Hashable]) -> str:
    """Say what each slot has answered, and which answer wins."""
    voters = {answer: set_text(slot for slot in votes if votes[slot] == answer) for answer in votes.values()}
    answers = [f"{slots} answer ({'nothing' if answer is None else answer})" for answer, slots in voters.items()]
    if focus is not None and type_in(cluster, focus) in DECIDING_ALONE:
        rule = f"the focus in slot {focus} decides alone"
    else:
        masters = set_text(slot for slot in votes if type_in(cluster, slot) == PfsType.MASTER)
        rule = f"only the masters {masters} count, and an answer needs more than half of {masters_of(on, cluster) or 0}"
    winners = winning_slots(on, cluster, focus, votes)
    outcome = f"so {set_text(winners)} win" if winners else "so none of these answers wins"
    return f"the slots {' and '.join(answers) or 'give no answer'}; {rule}, {outcome}"


def focus_slot(cluster: ClusterView) -> int | None:
    """Return the slot of the focus, or None if that is no member."""
    for slot, item in enumerate(cluster.array):
        if item.chain is not None and item.chain is cluster.focus:
            return slot
    return None


def deciding_focus(on: RunnerView, cluster: ClusterView) -> int | None:
    """Return the slot of the focus with which a search or ``parent`` begins. They first vote if any node is marked."""
    if rules.marked_slots(on.semantics, cluster) and not cluster.error:
        return quorum_rules.specified_verdict(on, cluster, focus_slot(cluster)).focus
    return focus_slot(cluster)


def deciding_foci(on: RunnerView, cluster: ClusterView) -> list[int | None]:
    """Return ``deciding_focus``, and the other slots that a first vote may choose."""
    return [deciding_focus(on, cluster), *quorum_rules.permitted_foci(on, cluster, focus_slot(cluster))]


def failed_slots(cparent: ClusterView) -> set[int]:
    """Return the members that have an error."""
    return {slot for slot, chain in members_of(cparent).items() if chain.error}


# ---- the answers


def searches_of(cparent: ClusterView, old: Old) -> dict[int, Call]:
    """Return the search of each node by slot."""
    return old.entry.last_calls_by_slot("search", cparent)


def votes_of(searches: Mapping[int, Call]) -> dict[int, Hashable]:
    """Return the answers. A node that cannot read its directory abstains."""
    return {slot: element_of(call.result[0]) for slot, call in searches.items() if not call.has_failed}


def agreeing_slots(on: RunnerView, cparent: ClusterView, searches: Mapping[int, Call]) -> list[int]:
    """Return the slots whose answer wins under the parent's present focus."""
    return winning_slots(on, cparent, focus_slot(cparent), votes_of(searches))


def answers_text(on: RunnerView, cparent: ClusterView, old: Old) -> str:
    """Give the reason for the winners of a search."""
    return votes_text(on, cparent, focus_slot(cparent), votes_of(searches_of(cparent, old)))


# ---- the nodes to ask


def scanning_slots(
    on: RunnerView, parents: Mapping[int, ChainView], elements: Mapping[int, ChainView], key_end: int
) -> Collection[int] | None:
    """Return the slots to which ``next`` is limited, or None. With rejoined_scans, all search any further keys."""
    return None if on.semantics.rejoined_scans and has_a_rest(parents, elements, key_end) else list(elements)


def asked_slots(readable: Collection[int], scanning: Collection[int] | None) -> list[int]:
    """Return the readable slots of a parent that a search asks. scanning: the result of ``scanning_slots``."""
    return [slot for slot in readable if scanning is None or slot in scanning]


def has_a_rest(parents: Mapping[int, ChainView], elements: Mapping[int, ChainView], key_end: int) -> bool:
    """Return whether a scan has keys left. A file with embedded data is its own only element."""
    is_embedded = any(parents.get(slot) is chain for slot, chain in elements.items())
    return not is_embedded and any(key_after(chain) <= key_end for chain in elements.values())


def ends_without_a_search(cparent: ClusterView, cluster: ClusterView | None, key_end: int, old: Old) -> bool:
    """Return whether a scan has asked no node, because its range is exhausted."""
    if cluster is None or old.entry.calls("search"):
        return False
    return not has_a_rest(old.entry.before[cparent].members, old.entry.before[cluster].members, key_end)


class Electorate(NamedTuple):
    """The slots of a parent when its search begins. A port may vote again before that, or keep its last verdict."""

    permitted: set[int]
    """Those that are readable in either case."""
    required: set[int]
    """Those that are readable in both cases, and that the search concerns."""
    foci: list[int | None]
    """The readable members that may be the focus."""


def electorate_of(
    on: RunnerView, cparent: ClusterView, cluster: ClusterView | None, key_beg: int, key_end: int, old: Old
) -> Electorate:
    """Return the electorate of a lookup or, with a cluster, of a scan."""
    before = old.entry.before[cparent]
    elements = {} if cluster is None else old.entry.before[cluster].members
    first_key = min(map(key_after, elements.values()), default=key_beg)
    failed = _failed_before_the_search(on, cparent, first_key, key_end, old)
    by_the_last_vote = quorum_rules.readable_among(on, cparent, before.members, failed, before.flags)
    by_a_new_vote = set() if before.error else quorum_rules.readable_among(on, cparent, before.members, failed)
    permitted, readable = by_the_last_vote | by_a_new_vote, by_the_last_vote & by_a_new_vote
    if not (on.semantics.kept_unreadable or before.error) and (removed := failed - old.failed_slots):  # finding F48
        rest = {slot: chain for slot, chain in before.members.items() if slot not in removed}
        permitted |= quorum_rules.readable_among(on, cparent, rest, failed)
    foci = list(old.focus_slots)
    if failed != old.failed_slots:
        foci += quorum_rules.foci_among(on, cparent, before.members, failed, foci[0])
    scanning = None if cluster is None else scanning_slots(on, before.members, elements, key_end)
    return Electorate(permitted, set(asked_slots(readable, scanning)), [slot for slot in foci if slot in readable])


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
