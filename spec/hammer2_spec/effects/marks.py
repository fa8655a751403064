"""The nodes that a write marks (finding F47). Too few marks lose data, and too many lose the quorum."""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from hammer2_spec.breach import Breach, Holds, Stage, chain_text, set_text
from hammer2_spec.cluster_rules import (
    ChainView,
    ClusterView,
    RunnerView,
    chains_of,
    marked_slots,
    owner_of,
)
from hammer2_spec.effects.entry import Old
from hammer2_spec.effects.modifying import has_the_edit
from hammer2_spec.effects.topology import Created, creations
from hammer2_spec.effects.verdicts import has_true_synced_flags
from hammer2_spec.effects.writing import disconnected, modified_parents, taking_slots
from hammer2_spec.quorum_rules import type_in
from hammer2_spec.vocabulary import CHAIN_DAMAGED, PfsType

GROUPS: Final = ((PfsType.MASTER, PfsType.SLAVE), (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE))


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
    return Marks(clusters, marks_of(on, clusters), [chain for chain in elements if chain.flags & CHAIN_DAMAGED])


def marks_of(on: RunnerView, clusters: list[ClusterView]) -> frozenset[int]:
    """Return the nodes that are marked now."""
    return frozenset(slot for cluster in clusters for slot in marked_slots(on.semantics, cluster))


def _are_flagged(chains: Iterable[ChainView]) -> Holds:
    for chain in map(owner_of, chains):
        if not chain.flags & CHAIN_DAMAGED:
            return Breach(Stage.MARKS, f"CHAIN_DAMAGED in the flags of {chain_text(chain)}", "clear", "set")
    return True


def the_synced_flags_of_the_parent_count_the_marks(on: RunnerView, result: ClusterView) -> Holds:
    """MSYNCED and SSYNCED are set only if a vote would set them, also in a refused parent."""
    return has_true_synced_flags(on, "result", result)


# ---- the marks of a write


def _after_a_write(types: Sequence[int], before: frozenset[int], took: set[int], damaged: set[int]) -> frozenset[int]:
    expected = set(before)
    for roles in GROUPS:
        nodes = {slot for slot, role in enumerate(types) if role in roles} - before
        expected |= nodes - took if nodes & took else nodes & damaged
    return frozenset(expected)


def _disconnected_first(old: Old) -> set[int]:
    """Return the nodes that have gone before the last `chain_modify` has returned."""
    calls = old.entry.calls("disconnect", "modify")
    last = max((number for number, call in enumerate(calls) if call.name == "modify"), default=0)
    return {call.target for call in calls[:last] if call.name == "disconnect"}


def _are_exact(
    cluster: ClusterView, took: set[int], damaged: set[int], old: Old, cparent: ClusterView | None = None
) -> Holds:
    """cparent: the parent, which an insertion modifies in a write of its own."""
    if cluster.pmp is None:
        return True
    modified = modified_parents(cparent, old)
    failed = {slot for slot, call in modified.items() if call.has_failed}
    before = old.marks.slots | _disconnected_first(old)
    before = _after_a_write(cluster.pmp.pfs_types, before, modified.keys() - failed, failed) | disconnected(old)
    expected = _after_a_write(cluster.pmp.pfs_types, before, took, damaged)
    if set(cluster.pmp.behind) == expected:
        return True
    if standing := took - before:
        why = f"the unmarked nodes {set_text(standing)} took the write, so every other node of their group is marked"
    else:
        why = "the write stands on no unmarked node, so only a damaged node is marked"
    when = "once the parent was modified" if modified else "before"
    facts = f"{set_text(before)} were marked {when}, and {set_text(damaged)} are damaged"
    if gone := disconnected(old):
        facts += f"; the marks of {set_text(gone)} come from a disconnect during the call, and must be kept"
    allowed = f"{set_text(expected)}: {why}; {facts}"
    return Breach(Stage.MARKS, "the set of marked nodes", set_text(cluster.pmp.behind), allowed)


def failed_chains(old: Old) -> list[ChainView]:
    """Return the chains that a call of the chain layer has failed to write."""
    calls = old.entry.calls("modify", "resize", "damaged parent", "damaged element")
    return [call.target for call in calls if call.has_failed]


def _damaged_slots(cluster: ClusterView, old: Old) -> set[int]:
    nodes = {chain.hmp for chain in failed_chains(old)}
    return {slot for slot, chain in old.entry.before[cluster].members.items() if chain.hmp in nodes}


def exactly_the_nodes_that_lack_the_write_are_marked(
    cluster: ClusterView, OLD: Old, cparent: ClusterView | None = None
) -> Holds:
    """The rule of the marks holds for a write that fails too.

    A node is damaged if its call has given the member or its parent an error. A rename or a deletion that was merely
    not done has damaged nothing. A node that disconnects during the call counts as marked before it.
    """
    damaged = _damaged_slots(cluster, OLD)
    return _are_exact(cluster, taking_slots(cluster, OLD) - damaged, damaged, OLD, cparent)


def _damaged_by_modsync(cluster: ClusterView, old: Old) -> dict[int, ChainView]:
    members = old.entry.before[cluster].members.items()
    return {
        slot: chain for slot, chain in members if slot in old.unloaded or (chain.error and slot not in old.rejected)
    }


def exactly_the_nodes_that_lack_the_edit_are_marked(cluster: ClusterView, OLD: Old) -> Holds:
    """In the rule of the marks, the focus has taken the write, because the caller has edited it.

    A writable member without data is damaged, whether its chain gets an error or not.
    """
    before = OLD.entry.before[cluster]
    took = {slot for slot, chain in OLD.able.items() if has_the_edit(slot, chain, before.focus, OLD)}
    took |= {slot for slot, chain in before.members.items() if chain is before.focus}
    return _are_exact(cluster, took, set(_damaged_by_modsync(cluster, OLD)), OLD)


def exactly_the_nodes_that_differ_after_a_creation_are_marked(cparent: ClusterView, result: Created, OLD: Old) -> Holds:
    """In the rule of the marks, a creation that fails stands on no node. A node that was only full is not damaged.

    A node is damaged if its parent or its element (F53) has got an error, or if the creation could not be undone there.
    """
    error, _ = result
    deletions = OLD.entry.last_calls("delete")
    created = {slot: call.result for slot, call in creations(cparent, OLD).items() if not call.has_failed}
    damaged = _damaged_slots(cparent, OLD)
    if not error:
        return _are_exact(cparent, created.keys() - damaged, damaged, OLD, cparent)
    damaged |= {slot for slot, chain in created.items() if chain not in deletions or deletions[chain].has_failed}
    return _are_exact(cparent, set(), damaged, OLD, cparent)


def a_failed_write_to_a_super_root_flags_its_element(OLD: Old) -> Holds:
    """No node is marked there, so only CHAIN_DAMAGED keeps a later lock from reading the unfilled block.

    The flag goes to the chain that has got the error or, for a block table, to its inode.
    """
    devices = {
        chain.hmp
        for cluster, before in OLD.entry.before.items()
        for slot, chain in before.members.items()
        if type_in(cluster, slot) == PfsType.SUPROOT
    }
    return _are_flagged(chain for chain in failed_chains(OLD) if chain.hmp in devices)


def a_super_root_without_data_for_the_edit_is_flagged(cluster: ClusterView, OLD: Old) -> Holds:
    """Its new storage stays unfilled, so it gets CHAIN_DAMAGED."""
    damaged = _damaged_by_modsync(cluster, OLD).items()
    return _are_flagged(chain for slot, chain in damaged if type_in(cluster, slot) == PfsType.SUPROOT)


def a_super_root_that_an_undo_damages_is_flagged(OLD: Old) -> Holds:
    """If `chain_delete` gives it an error, it gets CHAIN_DAMAGED. No later snapshot may enter its unfilled block."""
    return _are_flagged(call.target for call in OLD.entry.calls("damaged parent"))
