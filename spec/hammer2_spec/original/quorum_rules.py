"""The quorum and the focus of a cluster in memory, for the contracts of the operations.

Each rule reads a cluster as a configuration and a verdict, and applies properties that z3 proves of resolve. No code of
the implementation takes part, so a wrong vote cannot confirm itself. A member whose reply is pending counts as absent.
"""

from collections.abc import Callable
from functools import lru_cache
from types import SimpleNamespace
from typing import Final, NamedTuple

from hammer2_spec.original.cluster_rules import ChainView, ClusterView, RunnerView
from hammer2_spec.original.decision import properties
from hammer2_spec.original.decision.configuration import ABSENT, FOREIGN, Configuration, Outcome, Slot, Verdict
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, BrefType, ChainFlag, PfsType

QUORUM: Final = ("fresh_focus", "sound_votes", "honest_access")
"""The repairs that ``hard_access_has_a_quorum_at_the_focus`` needs."""
MAJORITY: Final = ("sound_votes", "majority_tid")
"""The repairs that ``a_sound_majority_is_served`` needs."""


def hard_access_has_a_quorum_at_the_focus(on: RunnerView, cluster: ClusterView) -> bool:
    """Hard access implies a sound super-root as the focus, or a sound majority of masters at the focus's tid."""
    vote = vote_of(on, cluster)
    return vote.access_has_a_majority and vote.focus_is_at_the_quorum and vote.access_follows_the_focus


def a_sound_majority_is_served(on: RunnerView, cluster: ClusterView) -> bool:
    """A majority of error-free masters at one tid gives hard access, unless a soft member or a super-root decides."""
    return vote_of(on, cluster).majority_is_served


class Vote(NamedTuple):
    """The results of the proved properties for one cluster."""

    access_has_a_majority: bool
    focus_is_at_the_quorum: bool
    access_follows_the_focus: bool
    majority_is_served: bool
    accepted: frozenset[int]
    """The slots that may be written: the masters of the quorum, and error-free soft masters and super-roots."""


def evaluate(configuration: Configuration, verdict: Verdict) -> Vote:
    """Apply the properties of the quorum and the focus."""

    def holds(prop: Callable[[Configuration, Verdict], bool]) -> bool:
        return prop(configuration, verdict)

    masters = properties.having(configuration, PfsType.MASTER)
    alone = properties.having(configuration, PfsType.SOFT_MASTER) | properties.having(configuration, PfsType.SUPROOT)
    return Vote(
        access_has_a_majority=holds(properties.hard_access_needs_a_majority_of_sound_masters_at_one_tid),
        focus_is_at_the_quorum=holds(properties.a_focused_master_or_slave_is_at_the_tid_of_the_quorum),
        access_follows_the_focus=(
            holds(properties.reading_hard_is_for_a_sound_master_slave_or_super_root)
            and holds(properties.writing_hard_is_for_a_sound_master_or_super_root)
            and holds(properties.reading_softly_is_for_a_sound_soft_focus)
            and holds(properties.writing_softly_is_for_a_sound_soft_master)
        ),
        majority_is_served=(
            not holds(properties.a_plain_majority) or holds(properties.a_majority_of_sound_masters_at_one_tid_is_enough)
        ),
        accepted=frozenset(
            [slot for slot in masters if properties.at_the_quorum(configuration, slot)]
            + [slot for slot in alone if configuration.slots[slot].error == 0]
        ),
    )


# ---- writes


def rejected_members(on: RunnerView, cluster: ClusterView) -> dict[int, object]:
    """Return the state of each member that must not be written, by slot."""
    return {slot: _written_state(cluster.array[slot].chain) for slot in _rejected_slots(on, cluster)}


def rejected_children(on: RunnerView, cparent: ClusterView, supplied: ClusterView | None) -> dict[int, object]:
    """Return the state of an element in each slot where it must not be created or attached."""
    if supplied is None:
        return dict.fromkeys(_rejected_slots(on, cparent))
    slots = _rejected_slots(on, cparent) + _rejected_slots(on, supplied)
    return {slot: _written_state(supplied.array[slot].chain) for slot in slots if not supplied.array[slot].owes}


def rejected_members_are_unchanged(cluster: ClusterView, OLD: SimpleNamespace) -> bool:
    """The members in ``OLD.rejected`` still have that state. The lock no longer protects one that is leaving."""
    for slot, state in OLD.rejected.items():
        item = cluster.array[slot]
        if item.chain is not None and not item.owes and _written_state(item.chain) != state:
            return False
    return True


def _rejected_slots(on: RunnerView, cluster: ClusterView) -> list[int]:
    accepted = vote_of(on, cluster).accepted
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


# ---- reading a cluster

_ACCESS: Final = int(CLUSTER_RDOK | CLUSTER_WROK)
_MAX_DEPTH: Final = 64
"""Block tables nest at most once for each bit of a key."""

_Member = tuple[int, int, int]
"""A member's type, tid and error."""


def vote_of(on: RunnerView, cluster: ClusterView) -> Vote:
    """Apply the properties to a cluster's members, and to its present focus, error and flags."""
    members: list[_Member | None] = []
    focus = None if cluster.focus is None else FOREIGN
    first_tid = None
    for slot in range(cluster.nchains):
        item = cluster.array[slot]
        chain = item.chain
        if chain is None or item.owes:
            members.append(None)
            continue
        if chain is cluster.focus:
            focus = slot
        tid = _tid_of(on, chain)
        if first_tid is None:
            first_tid = tid
        # The properties only compare tids. Relative ones recur, so the cache answers almost every call.
        members.append((_type_of(cluster, slot), tid - first_tid, chain.error))
    return _cached_vote(tuple(members), _masters_of(on, cluster), focus, cluster.error, cluster.flags & _ACCESS)


@lru_cache(maxsize=4096)
def _cached_vote(
    members: tuple[_Member | None, ...], masters: int | None, focus: int | None, error: int, access: int
) -> Vote:
    slots = [ABSENT if member is None else Slot(True, *member) for member in members]
    return evaluate(Configuration(slots, masters, None, 0), Verdict(Outcome.OK, focus, error, access))


def _type_of(cluster: ClusterView, slot: int) -> int:
    return PfsType.SUPROOT if cluster.pmp is None else cluster.pmp.pfs_types[slot]


def _tid_of(on: RunnerView, chain: ChainView) -> int:
    """Return the tid that a member votes with. With inode_tids, a block table has that of its inode."""
    depth = 0
    while chain.bref.type == BrefType.INDIRECT and on.semantics.inode_tids and chain.parent and depth < _MAX_DEPTH:
        chain = chain.parent
        depth += 1
    return chain.bref.mirror_tid


def _masters_of(on: RunnerView, cluster: ClusterView) -> int | None:
    """Return the number of masters, of which a quorum is more than half."""
    if cluster.pmp is None:
        return None
    if on.semantics.counted_masters:
        return max(cluster.pmp.pfs_nmasters, cluster.pmp.pfs_types.count(PfsType.MASTER))
    return cluster.pmp.pfs_nmasters
