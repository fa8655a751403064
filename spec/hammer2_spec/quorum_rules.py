"""The quorum and the focus of a cluster in memory, for the contracts of the operations.

Each rule reads a cluster as a configuration and a verdict, and applies properties that z3 proves of resolve. No code of
the implementation takes part, so a wrong vote cannot confirm itself. A member whose reply is pending counts as absent.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Final

from hammer2_spec.cluster_rules import (
    ChainView,
    ClusterView,
    RunnerView,
    error_free_members,
    focus_of,
    is_damaged,
    marked_slots,
    members_of,
    own_error,
    owner_of,
)
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import (
    CLUSTER_RDOK,
    CLUSTER_WROK,
    CLUSTER_ZFLAGS,
    BrefType,
    ClusterFlag,
    Error,
    PfsType,
)
from hammer2_spec.vote import properties
from hammer2_spec.vote.configuration import ABSENT, FOREIGN, Configuration, Outcome, Slot, Verdict
from hammer2_spec.vote.resolve import resolve

QUORUM: Final = ("fresh_focus", "sound_votes", "honest_access")
"""The repairs that ``hard_access_has_a_quorum_at_the_focus`` needs."""
MAJORITY: Final = ("sound_votes", "majority_tid")
"""The repairs that ``a_sound_majority_is_served`` needs."""
ACCEPTANCE: Final = ("sound_votes", "believed_writes")
"""The repairs that ``only_accepted_members_are_written`` needs."""


DECIDING_ALONE: Final = (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.SUPROOT)
"""The types that need no quorum (C37-C39), in order of precedence."""

_GRANTS: Final[dict[int, int]] = {
    PfsType.MASTER: ClusterFlag.RDHARD | ClusterFlag.WRHARD,
    PfsType.SUPROOT: ClusterFlag.RDHARD | ClusterFlag.WRHARD,
    PfsType.SLAVE: ClusterFlag.RDHARD,
    PfsType.SOFT_MASTER: ClusterFlag.RDSOFT | ClusterFlag.WRSOFT,
    PfsType.SOFT_SLAVE: ClusterFlag.RDSOFT,
}
"""The access flags under which a trusted member of each type is used."""
_FOCUS_IS_AT_THE_QUORUM: Final = properties.a_focused_master_or_slave_is_at_the_tid_of_the_quorum
_HARD_ACCESS: Final = (
    properties.reading_hard_is_for_a_sound_master_slave_or_super_root,
    properties.writing_hard_is_for_a_sound_master_or_super_root,
)
_SOFT_ACCESS: Final = (
    properties.reading_softly_is_for_a_sound_soft_focus,
    properties.writing_softly_is_for_a_sound_soft_master,
)


def hard_access_has_a_majority(on: RunnerView, cluster: ClusterView) -> bool:
    """Hard access implies a super-root, or a majority of error-free masters at one tid."""
    return _satisfies(on, cluster, properties.hard_access_needs_a_majority_of_sound_masters_at_one_tid)


def the_focus_is_at_the_quorum(on: RunnerView, cluster: ClusterView) -> bool:
    """A focused master or slave is error-free, and at the tid of such a majority."""
    return _satisfies(on, cluster, _FOCUS_IS_AT_THE_QUORUM)


def access_follows_the_focus(on: RunnerView, cluster: ClusterView) -> bool:
    """Each of the four access flags is set if and only if the focus is error-free, and of a type that grants it."""
    return _satisfies(on, cluster, *_HARD_ACCESS, *_SOFT_ACCESS)


def hard_access_has_a_quorum_at_the_focus(on: RunnerView, cluster: ClusterView) -> bool:
    """Hard access implies that the focus is an error-free super-root, or has the tid of an error-free majority."""
    if cluster.error and cluster.focus is not None and cluster.focus.error:  # as from_chain leaves a failed chain
        return _satisfies(on, cluster, *_HARD_ACCESS)
    return _satisfies(on, cluster, *_HARD_ACCESS, _FOCUS_IS_AT_THE_QUORUM)


def a_sound_majority_is_served(on: RunnerView, cluster: ClusterView) -> bool:
    """A majority of error-free masters at one tid gives hard access, unless a soft member or a super-root decides."""
    return _satisfies(on, cluster, _a_plain_majority_is_enough)


def _a_plain_majority_is_enough(configuration: Configuration, verdict: Verdict) -> bool:
    if not properties.a_plain_majority(configuration, verdict):
        return True
    return properties.a_majority_of_sound_masters_at_one_tid_is_enough(configuration, verdict)


def is_resolved(on: RunnerView, cluster: ClusterView, follows: int | None = None) -> bool:
    """The error and the flags are those that the specification of resolve gives, and the focus is a permitted one."""
    _, focus, error, flags = specified_verdict(on, cluster, follows)
    if (cluster.error, cluster.flags & CLUSTER_ZFLAGS) != (error, flags):
        return False
    return focus_slot_of(cluster) == focus or focus_slot_of(cluster) in permitted_foci(on, cluster, follows)


def permitted_foci(on: RunnerView, cluster: ClusterView, follows: int | None) -> list[int | None]:
    """Return ``follows`` if that slot can serve, or else all with the type, tid and error of the specified focus."""
    return _permitted_foci(_members_of(on, cluster), masters_of(on, cluster), follows)


def specified_verdict(on: RunnerView, cluster: ClusterView, follows: int | None = None) -> Verdict:
    """Return the verdict of the specification of resolve on a cluster's members.

    The focus is in the slot ``follows`` instead, if that member is trusted, and has the same type and tid. The tids of
    super-roots belong to different devices, and do not count.
    """
    return _specified(_members_of(on, cluster), masters_of(on, cluster), follows)


# ---- the members that count


def type_in(cluster: ClusterView, slot: int) -> int:
    """Return the PfsType of a slot."""
    return PfsType.SUPROOT if cluster.pmp is None else cluster.pmp.pfs_types[slot]


def trusted_slots(on: RunnerView, cluster: ClusterView) -> tuple[int, ...]:
    """Return the masters and slaves at the quorum's tid, and the error-free members that decide alone."""
    return _trusted_slots(_members_of(on, cluster), masters_of(on, cluster))


def slots_at_the_tid_of(on: RunnerView, cluster: ClusterView, focus: ChainView) -> list[int]:
    """Return the error-free members that vote with the tid of this chain."""
    tid = voting_tid(on, focus)
    return [slot for slot, chain in error_free_members(on.semantics, cluster).items() if voting_tid(on, chain) == tid]


def validated_slots(on: RunnerView, cluster: ClusterView) -> Sequence[int]:
    """Return the trusted members or, while late ones can restore a quorum that was lost, the rest of that quorum."""
    trusted = trusted_slots(on, cluster)
    focus = focus_of(cluster)
    if trusted or focus is None or not cluster.flags & ClusterFlag.RDHARD:
        return trusted
    if any(type_in(cluster, slot) in DECIDING_ALONE for slot in members_of(cluster)):
        return ()  # it is unreadable, and the next vote will focus it
    error_free = slots_at_the_tid_of(on, cluster, focus)
    rest = [slot for slot in error_free if type_in(cluster, slot) in (PfsType.MASTER, PfsType.SLAVE)]
    late = [slot for slot, item in enumerate(cluster.array) if item.owes]
    return rest if is_majority(on, cluster, rest + late) else ()


def readable_slots(on: RunnerView, cluster: ClusterView) -> list[int]:
    """Return the trusted members that the cluster's flags allow to be read."""
    return slots_with(on, cluster, cluster.flags & CLUSTER_RDOK)


def writable_slots(on: RunnerView, cluster: ClusterView) -> list[int]:
    """Return the trusted members that the cluster's flags allow to be written."""
    return slots_with(on, cluster, cluster.flags & CLUSTER_WROK)


def slots_with(on: RunnerView, cluster: ClusterView, access: int) -> list[int]:
    """Return the trusted members that are used under any of these access flags."""
    return [slot for slot in trusted_slots(on, cluster) if access & _GRANTS[type_in(cluster, slot)]]


def is_majority(on: RunnerView, cluster: ClusterView, slots: Iterable[int]) -> bool:
    """Return whether these slots include more than half of the masters."""
    return 2 * sum(type_in(cluster, slot) == PfsType.MASTER for slot in slots) > (masters_of(on, cluster) or 0)


def are_enough(on: RunnerView, cluster: ClusterView, slots: Collection[int]) -> bool:
    """Return whether these slots include a majority of the masters, or a member that decides alone."""
    return is_majority(on, cluster, slots) or any(type_in(cluster, slot) in DECIDING_ALONE for slot in slots)


def readable_among(
    on: RunnerView,
    cluster: ClusterView,
    chains: Mapping[int, ChainView],
    failed: Collection[int],
    flags: int | None = None,
) -> set[int]:
    """Return the readable slots if the cluster had these chains, with errors in ``failed``. No flags: after a vote."""
    members, masters = _members_among(on, cluster, chains, failed), masters_of(on, cluster)
    access = CLUSTER_RDOK & (_specified(members, masters, None).flags if flags is None else flags)
    return {slot for slot in _trusted_slots(members, masters) if access & _GRANTS[type_in(cluster, slot)]}


def foci_among(
    on: RunnerView, cluster: ClusterView, chains: Mapping[int, ChainView], failed: Collection[int], follows: int | None
) -> list[int | None]:
    """Return ``permitted_foci`` if the cluster had these chains, with errors in ``failed``."""
    return _permitted_foci(_members_among(on, cluster, chains, failed), masters_of(on, cluster), follows)


# ---- reading a cluster

ACCESS: Final = int(CLUSTER_RDOK | CLUSTER_WROK)
_INDIRECT: Final = int(BrefType.INDIRECT)

_Members = tuple[tuple[int, int, int] | None, ...]
"""The type, tid and error in each slot."""
_Property = Callable[[Configuration, Verdict], bool]


def _satisfies(on: RunnerView, cluster: ClusterView, *required: _Property) -> bool:
    """Apply properties to a cluster's members, and to its present focus, error and access flags."""
    verdict = focus_slot_of(cluster), cluster.error, cluster.flags & ACCESS
    return _all_hold(required, _members_of(on, cluster), masters_of(on, cluster), verdict)


@lru_cache(maxsize=4096)
def _all_hold(
    required: tuple[_Property, ...], members: _Members, masters: int | None, verdict: tuple[int | None, int, int]
) -> bool:
    arguments = _configuration(members, masters), Verdict(Outcome.OK, *verdict)
    return all(holds(*arguments) for holds in required)


@lru_cache(maxsize=4096)
def _trusted_slots(members: _Members, masters: int | None) -> tuple[int, ...]:
    configuration = _configuration(members, masters)
    return tuple(
        i
        for i, slot in enumerate(configuration.slots)
        if (slot.type in (PfsType.MASTER, PfsType.SLAVE) and properties.at_the_quorum(configuration, i))
        or (slot.type in DECIDING_ALONE and slot.error == 0)
    )


@lru_cache(maxsize=4096)
def _specified(members: _Members, masters: int | None, follows: int | None) -> Verdict:
    configuration = _configuration(members, masters)
    outcome, focus, error, flags = resolve(*configuration, REPAIRED)  # ``masters_of`` has counted the masters
    slots = configuration.slots
    if focus is not None and follows in _trusted_slots(members, masters) and slots[follows].type == slots[focus].type:
        is_as_good = slots[follows].type == PfsType.SUPROOT or slots[follows].tid == slots[focus].tid
        focus = follows if is_as_good else focus
    return Verdict(outcome, focus, error, flags)


def _permitted_foci(members: _Members, masters: int | None, follows: int | None) -> list[int | None]:
    _, focus, error, _ = _specified(members, masters, follows)
    if focus is None or (focus == follows and not error):
        return [focus]
    return [slot for slot, member in enumerate(members) if member == members[focus]]


def _members_among(
    on: RunnerView, cluster: ClusterView, chains: Mapping[int, ChainView], failed: Collection[int]
) -> _Members:
    damaged = [slot for slot, chain in chains.items() if is_damaged(on.semantics, chain)]
    unfit = {*failed, *damaged, *marked_slots(on.semantics, cluster)}
    return tuple(
        (type_in(cluster, slot), voting_tid(on, chains[slot]), int(slot in unfit)) if slot in chains else None
        for slot in range(cluster.nchains)
    )


def _configuration(members: _Members, masters: int | None) -> Configuration:
    slots = tuple(ABSENT if member is None else Slot(True, *member) for member in members)
    return Configuration(slots, masters, None, 0)


def _members_of(on: RunnerView, cluster: ClusterView) -> _Members:
    """Read the slots. The properties only compare tids, so these are relative ones, which recur in the caches."""
    members: list[tuple[int, int, int] | None] = []
    first_tid = None
    marked = marked_slots(on.semantics, cluster)
    for slot in range(cluster.nchains):
        item = cluster.array[slot]
        chain = item.chain
        if chain is None or item.owes:
            members.append(None)
            continue
        tid = voting_tid(on, chain) if chain.bref.type == _INDIRECT else chain.bref.mirror_tid
        if first_tid is None:
            first_tid = tid
        pfs_type = PfsType.SUPROOT if cluster.pmp is None else cluster.pmp.pfs_types[slot]
        error = own_error(on.semantics, chain) or (Error.INCOMPLETE if slot in marked else 0)
        members.append((pfs_type, tid - first_tid, error))
    return tuple(members)


def focus_slot_of(cluster: ClusterView) -> int | None:
    """Return the slot of the focus, or FOREIGN if it is no member."""
    if cluster.focus is None:
        return None
    for slot in range(cluster.nchains):
        if cluster.array[slot].chain is cluster.focus:
            return slot
    return FOREIGN


def voting_tid(on: RunnerView, chain: ChainView) -> int:
    """Return the tid that a chain votes with. With inode_tids, that of a block table is that of its inode."""
    if on.semantics.inode_tids:
        chain = owner_of(chain)
    return chain.bref.mirror_tid


def masters_of(on: RunnerView, cluster: ClusterView) -> int | None:
    """Return the number of masters, of which a quorum is more than half."""
    if cluster.pmp is None:
        return None
    if on.semantics.counted_masters:
        return max(cluster.pmp.pfs_nmasters, cluster.pmp.pfs_types.count(PfsType.MASTER))
    return cluster.pmp.pfs_nmasters
