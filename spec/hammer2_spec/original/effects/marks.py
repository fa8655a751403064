"""The nodes that a write marks (finding F47). Too few marks lose data, and too many lose the quorum."""

from typing import Final, NamedTuple

from hammer2_spec.original.cluster_rules import (
    ChainView,
    ClusterView,
    RunnerView,
    can_be_read,
    chains_of,
    is_damaged,
    marked_slots,
    owner_of,
)
from hammer2_spec.original.effects.entry import Old
from hammer2_spec.original.effects.lookups import Found
from hammer2_spec.original.effects.modifying import has_the_edit
from hammer2_spec.original.effects.topology import Created
from hammer2_spec.original.effects.writing import taking_slots
from hammer2_spec.original.quorum_rules import specified_verdict, type_in
from hammer2_spec.vocabulary import CHAIN_DAMAGED, ClusterFlag, PfsType

_GROUPS: Final = ((PfsType.MASTER, PfsType.SLAVE), (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE))
_SYNCED: Final = int(ClusterFlag.MSYNCED | ClusterFlag.SSYNCED)


class Marks(NamedTuple):
    """The marks that concern the arguments of a call, at its start."""

    clusters: list[ClusterView]
    slots: frozenset[int]
    """The marked nodes."""
    flagged: list[ChainView]
    """The members' elements that have CHAIN_DAMAGED."""


def marks(
    on: RunnerView,
    cparent: ClusterView | None = None,
    cluster: ClusterView | None = None,
    ocluster: ClusterView | None = None,
) -> Marks:
    """Take the snapshot ``OLD.marks``."""
    clusters = [given for given in (cparent, cluster, ocluster) if given]
    elements = (owner_of(chain) for given in clusters for chain in chains_of(given))
    return Marks(clusters, _slots(on, clusters), [chain for chain in elements if chain.flags & CHAIN_DAMAGED])


def _slots(on: RunnerView, clusters: list[ClusterView]) -> frozenset[int]:
    return frozenset(slot for cluster in clusters for slot in marked_slots(on.semantics, cluster))


# ---- marks stay, and count in every cluster


def no_node_gains_or_loses_a_mark(on: RunnerView, OLD: Old) -> bool:
    """Only a write marks a node, and a snapshot does not write its source."""
    return bool(_slots(on, OLD.marks.clusters) == OLD.marks.slots)


def a_damaged_element_keeps_its_flag(OLD: Old) -> bool:
    """A lock may clear the chain's error, but its block stays unfilled."""
    return all(chain.flags & CHAIN_DAMAGED for chain in OLD.marks.flagged)


def _cluster_in(result: ClusterView | Found | None) -> ClusterView | None:
    return result[0] if isinstance(result, tuple) else result


def the_result_shares_the_marks_of_its_source(result: ClusterView | Found | None, OLD: Old) -> bool:
    """So a later mark counts there too. Only a cluster of super-roots has none."""
    derived = _cluster_in(result)
    if derived is None or derived.pmp is None:
        return True
    return any(source.pmp and source.pmp.behind is derived.pmp.behind for source in OLD.marks.clusters)


def the_result_is_not_read_from_a_marked_node(result: ClusterView | Found | None, OLD: Old) -> bool:
    """This also holds for a member that was late when the call began."""
    derived = _cluster_in(result)
    if derived is None or derived.pmp is None or not can_be_read(derived):
        return True
    return all(derived.array[slot].chain is not derived.focus for slot in OLD.marks.slots)


def the_synced_flags_of_the_parent_count_the_marks(on: RunnerView, result: ClusterView) -> bool:
    """MSYNCED and SSYNCED are set only if they are true, also after a refusal."""
    return not result.flags & _SYNCED & ~specified_verdict(on, result).flags


# ---- the marks of a write


def _are_exact(cluster: ClusterView, took: set[int], damaged: set[int], old: Old) -> bool:
    """A write stands if any unmarked node took it, and all others are marked. Otherwise only the damaged ones are."""
    if cluster.pmp is None:
        return True
    expected = set(old.marks.slots)
    for roles in _GROUPS:
        nodes = {slot for slot, role in enumerate(cluster.pmp.pfs_types) if role in roles} - old.marks.slots
        expected |= nodes - took if nodes & took else nodes & damaged
    return set(cluster.pmp.behind) == expected


def failed_chains(old: Old) -> list[ChainView]:
    """Return the chains that a call of the chain layer has failed to write."""
    return [call.target for call in old.entry.calls("modify", "resize", "damaged parent") if call.has_failed]


def _damaged_slots(cluster: ClusterView, old: Old) -> set[int]:
    nodes = {chain.hmp for chain in failed_chains(old)}
    return {slot for slot, chain in old.entry.before[cluster].members.items() if chain.hmp in nodes}


def exactly_the_nodes_that_lack_the_write_are_marked(cluster: ClusterView, OLD: Old) -> bool:
    """This holds for a refused write too. A rename or a deletion that was not done has damaged nothing."""
    damaged = _damaged_slots(cluster, OLD)
    return _are_exact(cluster, taking_slots(cluster, OLD) - damaged, damaged, OLD)


def exactly_the_nodes_that_lack_the_edit_are_marked(cluster: ClusterView, OLD: Old) -> bool:
    """The caller has written the focus. A writable member without data is damaged if modsync gives it an error."""
    before = OLD.entry.before[cluster]
    edited = [before.focus, *(chain for chain in OLD.able.values() if has_the_edit(chain, before.focus, OLD))]
    took = {slot for slot, chain in before.members.items() if chain in edited}
    damaged = {slot for slot, chain in before.members.items() if chain.error and slot not in OLD.rejected}
    return _are_exact(cluster, took, damaged, OLD)


def exactly_the_nodes_that_differ_after_a_creation_are_marked(cparent: ClusterView, result: Created, OLD: Old) -> bool:
    """After a failure, those are the damaged nodes, and those on which it could not be undone."""
    error, _ = result
    creations, deletions = OLD.entry.last_calls("create"), OLD.entry.last_calls("delete")
    calls = {slot: creations[item] for slot, item in enumerate(cparent.array) if item in creations}
    created = {slot: call.result for slot, call in calls.items() if not call.has_failed}
    damaged = _damaged_slots(cparent, OLD)
    if not error:
        return _are_exact(cparent, created.keys() - damaged, damaged, OLD)
    damaged |= {slot for slot, chain in created.items() if chain not in deletions or deletions[chain].has_failed}
    return _are_exact(cparent, set(), damaged, OLD)


def a_failed_write_to_a_super_root_flags_its_element(on: RunnerView, OLD: Old) -> bool:
    """No node is marked there, so only the flag keeps a later lock from reading the unfilled block."""
    devices = {
        chain.hmp
        for cluster, before in OLD.entry.before.items()
        for slot, chain in before.members.items()
        if type_in(cluster, slot) == PfsType.SUPROOT
    }
    return all(is_damaged(on.semantics, chain) for chain in failed_chains(OLD) if chain.hmp in devices)


def a_super_root_without_data_for_the_edit_is_flagged(on: RunnerView, cluster: ClusterView, OLD: Old) -> bool:
    """Its new storage stays unfilled."""
    members = OLD.entry.before[cluster].members
    failed = [slot for slot, chain in members.items() if chain.error and slot not in OLD.rejected]
    return all(is_damaged(on.semantics, members[slot]) for slot in failed if type_in(cluster, slot) == PfsType.SUPROOT)


def a_super_root_that_an_undo_damages_is_flagged(on: RunnerView, OLD: Old) -> bool:
    """A later snapshot must not be entered in its unfilled block."""
    return all(is_damaged(on.semantics, call.target) for call in OLD.entry.calls("damaged parent"))
