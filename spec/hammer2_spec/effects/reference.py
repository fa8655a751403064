"""The contracts that bind no port. Neither do those of ``cluster_rules`` and ``quorum_rules``.

Some fix a choice of the reference that the clauses leave open. The others follow from the clauses, but are cheap, or
also hold with late nodes or fewer repairs. So the store and the reference cluster check those at run time.
"""

from typing import Any, Final, Protocol, cast

from hammer2_spec import cluster_rules as rules
from hammer2_spec import quorum_rules
from hammer2_spec.cluster_rules import ChainView, ClusterView, RunnerView
from hammer2_spec.effects import data, searches, topology, writing
from hammer2_spec.effects.entry import Old
from hammer2_spec.effects.lookups import Found
from hammer2_spec.effects.marks import GROUPS, marks_of
from hammer2_spec.semantics import SEED
from hammer2_spec.vocabulary import CHAIN_DAMAGED, CLUSTER_ZFLAGS, ChainFlag, ClusterFlag, Error, Modify

_OTHER_FLAGS: Final = ~int(CLUSTER_ZFLAGS | ClusterFlag.LOCKED)

Result = ClusterView | Found | topology.Created | None


class LoadingView(ClusterView, Protocol):
    """A cluster with the control block of a read."""

    iocb: Any


def _returned(result: Result) -> ClusterView | None:
    """Return the cluster of lookup_init, copy, parent or a search, or of a successful creation."""
    if not isinstance(result, tuple):
        return result
    is_of_a_search = isinstance(result[1], int)
    return cast("Found", result)[0] if is_of_a_search else topology.element_in(cast("topology.Created", result))


# ---- the choices of the reference


def a_failure_returns_the_error_of_the_cluster(result: int, OLD: Old) -> bool:
    """If the written cluster, which comes first in the snapshot, has none, it returns INCOMPLETE."""
    return result in (0, writing.error_of_a_refusal(next(iter(OLD.entry.before))))


def a_cluster_with_an_error_has_the_verdict_of_a_vote(on: RunnerView, OLD: Old) -> bool:
    """So its error, its focus and its synced flags are not arbitrary. A write without access need not vote."""
    failed = [cluster for cluster in OLD.entry.before if cluster.error and not writing.needs_no_vote(cluster, OLD)]
    return all(quorum_rules.is_resolved(on, cluster) for cluster in failed)


def a_result_with_an_error_has_the_verdict_of_a_vote(on: RunnerView, result: Result) -> bool:
    """A parent whose members are in different directories is refused, although they may have a quorum."""
    returned = _returned(result)
    if returned is None or not quorum_rules.specified_verdict(on, returned).error:
        return True
    return quorum_rules.is_resolved(on, returned)


def a_refused_parent_has_the_focus_under_which_no_answer_has_won(
    on: RunnerView, cparent: ClusterView, OLD: Old
) -> bool:
    """So a focus that decides alone stays, and a later load reads no other member."""
    return not cparent.error or not searches.agreeing_slots(on, cparent, searches.searches_of(cparent, OLD))


def a_failed_lock_has_the_error_of_a_vote(on: RunnerView, cluster: ClusterView, result: int) -> bool:
    """The failed lock of lookup_init has freed its cluster."""
    return result == 0 or cluster.refs == 0 or result == quorum_rules.specified_verdict(on, cluster).error


def a_failure_gives_the_parent_the_error_of_a_vote(
    on: RunnerView, cparent: ClusterView, result: ClusterView | None
) -> bool:
    """It is the error of the lock."""
    return result is not None or cparent.error == quorum_rules.specified_verdict(on, cparent).error


def a_member_without_data_gets_an_error(OLD: Old) -> bool:
    """Without marks, only that error keeps other clusters from reading it."""
    return all(chain.error == Error.IO for chain in OLD.unloaded.values())


def a_load_uses_every_valid_copy(cluster: LoadingView, OLD: Old) -> bool:
    """It does not vote, and reads despite an error of the cluster. A read that ends after the call is not covered."""
    sources: data.Sources = OLD.sources[0]
    delivered, read = ([call.target for call in OLD.entry.calls(name)] for name in ("callback", "io_getblk"))
    if not sources:
        error = OLD.entry.before[cluster].error or Error.INCOMPLETE
        return not read and all(block.chain is None and block.error == error for block in delivered)
    if any(sources.values()):
        return not read and all(block.chain in sources for block in delivered)
    chains = {block.chain for block in read}
    has_failed = cluster.iocb.error and cluster.iocb.chain is None
    return not delivered and (chains == sources.keys() if has_failed else chains <= sources.keys())


def the_result_is_0_without_repairs(on: RunnerView, result: int) -> bool:
    """The C function returns nothing."""
    return on.semantics != SEED or (result == 0 and type(result) is int)


# ---- parts of the frames, which only conform can evaluate whole


def no_node_gains_or_loses_a_mark(on: RunnerView, OLD: Old) -> bool:
    """Only a write marks a node, and a snapshot does not write its source."""
    return bool(marks_of(on, OLD.marks.clusters) == OLD.marks.slots)


def a_damaged_element_keeps_its_flag(OLD: Old) -> bool:
    """A lock may clear the chain's error, but its block stays unfilled."""
    return all(chain.flags & CHAIN_DAMAGED for chain in OLD.marks.flagged)


def the_focus_stays_until_the_cluster_is_freed(cluster: ClusterView, OLD: Old) -> bool:
    """A freed cluster has none."""
    return cluster.focus is (OLD.focus if cluster.refs > 0 else None)


def each_cluster_keeps_its_pfs_and_its_other_flags(OLD: Old) -> bool:
    """Of an argument's flags, only LOCKED and those of the decision change."""
    for cluster, before in OLD.entry.before.items():
        if cluster.pmp is not before.pmp or (cluster.flags ^ before.flags) & _OTHER_FLAGS:
            return False
    return True


# ---- the quorum of a result


def a_result_with_hard_access_has_a_quorum_at_its_focus(on: RunnerView, result: Result) -> bool:
    """The rule of the quorum holds for a returned cluster."""
    returned = _returned(result)
    return returned is None or quorum_rules.hard_access_has_a_quorum_at_the_focus(on, returned)


def a_result_with_a_sound_majority_is_served(on: RunnerView, result: Result) -> bool:
    """The rule of the majority holds for a returned cluster."""
    returned = _returned(result)
    return returned is None or quorum_rules.a_sound_majority_is_served(on, returned)


def a_parent_with_a_sound_majority_is_served(on: RunnerView, cparent: ClusterView, result: ClusterView | None) -> bool:
    """The rule of the majority holds for the result or, without one, for the parent."""
    return quorum_rules.a_sound_majority_is_served(on, result or cparent)


def a_readable_parent_has_a_quorum_at_its_focus(on: RunnerView, result: ClusterView) -> bool:
    """The rule of the quorum holds for a parent that was not refused."""
    return not rules.can_be_read(result) or quorum_rules.hard_access_has_a_quorum_at_the_focus(on, result)


def a_lock_with_hard_access_has_a_quorum_at_the_focus(on: RunnerView, cluster: ClusterView, result: int) -> bool:
    """A failed lock has no focus, so the rule of the quorum applies only on success."""
    return result != 0 or quorum_rules.hard_access_has_a_quorum_at_the_focus(on, cluster)


def a_source_with_hard_access_has_a_quorum_at_its_focus(on: RunnerView, ocluster: ClusterView) -> bool:
    """The rule of the quorum holds for the source of a snapshot."""
    return quorum_rules.hard_access_has_a_quorum_at_the_focus(on, ocluster)


def a_source_with_a_sound_majority_is_served(on: RunnerView, ocluster: ClusterView) -> bool:
    """The rule of the majority holds for the source of a snapshot."""
    return quorum_rules.a_sound_majority_is_served(on, ocluster)


# ---- the members of a result


def the_result_has_an_error_or_a_sound_focus(result: ClusterView | None) -> bool:
    """The rule of the focus holds for the result."""
    return result is None or rules.without_an_error_there_is_a_focus_without_error(result)


def the_focus_of_the_parent_is_none_or_a_member(result: ClusterView) -> bool:
    """The rule of the focus holds for the result."""
    return rules.the_focus_is_none_or_a_member(result)


def an_element_has_members_and_no_foreign_focus(result: Found) -> bool:
    """A search that finds nothing returns None, not an empty cluster."""
    element, _ = result
    return element is None or (rules.has_members(element) and rules.the_focus_is_none_or_a_member(element))


def its_members_have_the_same_type_key_and_size(result: Found) -> bool:
    """The original asserts this (C63)."""
    element, _ = result
    return element is None or rules.members_agree_on_what_they_found(element)


def the_result_shares_the_marks_of_its_source(result: Result, OLD: Old) -> bool:
    """So a later mark counts there too. Only a cluster of super-roots has none."""
    derived = _returned(result)
    if derived is None or derived.pmp is None:
        return True
    return any(source.pmp and source.pmp.behind is derived.pmp.behind for source in OLD.marks.clusters)


def the_result_is_not_read_from_a_marked_node(result: Result, OLD: Old) -> bool:
    """This also holds for a member that was late when the call began."""
    derived = _returned(result)
    if derived is None or derived.pmp is None or not rules.can_be_read(derived):
        return True
    return all(derived.array[slot].chain is not derived.focus for slot in OLD.marks.slots)


# ---- writes and loads


def success_leaves_write_access(cluster: ClusterView, result: int) -> bool:
    """The caller may go on writing."""
    return result != 0 or rules.can_be_written(cluster)


def success_leaves_the_source_writable(ocluster: ClusterView, result: int) -> bool:
    """The members that have the snapshot can be written."""
    return success_leaves_write_access(ocluster, result)


def success_marks_every_node_that_lacks_the_write(on: RunnerView, cluster: ClusterView, result: int) -> bool:
    """Where a master is written, each master and slave is written, late or marked. The same goes for soft members."""
    if result != 0 or cluster.pmp is None:
        return True
    written = quorum_rules.writable_slots(on, cluster)
    for roles in GROUPS:
        nodes = {slot for slot, role in enumerate(cluster.pmp.pfs_types) if role in roles}
        lacking = [slot for slot in nodes.difference(written, cluster.pmp.behind) if not cluster.array[slot].owes]
        if lacking and nodes.intersection(written):
            return False
    return True


def success_marks_every_node_without_the_element(on: RunnerView, result: topology.Created) -> bool:
    """The rule of the marks holds as for any other write."""
    element = topology.element_in(result)
    return element is None or success_marks_every_node_that_lacks_the_write(on, element, 0)


def success_leaves_the_focus_modified(cluster: ClusterView, result: int) -> bool:
    """The focus has no error, but may have no data (C50)."""
    return result != 0 or rules.the_focus_is_modified(cluster)


def success_leaves_the_focus_ready_for_editing(cluster: ClusterView, flags: int, result: int) -> bool:
    """The focus is MODIFIED, and its data is loaded unless that is optional (C52)."""
    if result != 0 or rules.the_focus_can_be_written(cluster):
        return True
    return flags & Modify.OPTDATA != 0 and rules.the_focus_is_modified(cluster)


def a_result_is_ready_for_editing(cluster: ClusterView, flags: int, result: ChainView | None) -> bool:
    """The cluster can be written, as after a successful modify."""
    if result is None:
        return True
    return rules.can_be_written(cluster) and success_leaves_the_focus_ready_for_editing(cluster, flags, 0)


def the_result_is_modified(result: ChainView) -> bool:
    """Only a MODIFIED chain may be edited (L1274)."""
    return result.flags & ChainFlag.MODIFIED != 0


def the_cluster_has_a_control_block(cluster: LoadingView) -> bool:
    """The callback may change it, so the clauses read the copies in the log."""
    return cluster.iocb is not None
