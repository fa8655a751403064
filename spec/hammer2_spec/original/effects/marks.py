"""The nodes that a write marks (finding F47). Too few marks lose data, and too many lose the quorum."""

from typing import Final

from hammer2_spec.original.cluster_rules import ChainView, ClusterView, RunnerView, is_damaged, marked_slots
from hammer2_spec.original.effects.entry import Old
from hammer2_spec.original.effects.modifying import has_the_edit
from hammer2_spec.original.effects.topology import Created
from hammer2_spec.original.effects.writing import taking_slots
from hammer2_spec.original.quorum_rules import type_in
from hammer2_spec.vocabulary import PfsType

_GROUPS: Final = ((PfsType.MASTER, PfsType.SLAVE), (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE))


def marks(on: RunnerView, cparent: ClusterView | None = None, cluster: ClusterView | None = None) -> frozenset[int]:
    """Return the slots of the marked nodes."""
    return frozenset(slot for given in (cparent, cluster) if given for slot in marked_slots(on.semantics, given))


def _are_exact(cluster: ClusterView, took: set[int], damaged: set[int], old: Old) -> bool:
    """A write stands if any unmarked node took it, and all others are marked. Otherwise only the damaged ones are."""
    if cluster.pmp is None:
        return True
    expected = set(old.marks)
    for roles in _GROUPS:
        nodes = {slot for slot, role in enumerate(cluster.pmp.pfs_types) if role in roles} - old.marks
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
