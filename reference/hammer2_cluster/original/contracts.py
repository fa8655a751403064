"""The runs in which an operation's contracts apply, and the contracts that several operations share.

The reference reproduces the original's defects, so not every contract can hold in every run. A contract names its
``needs``, and the runner's repairs decide whether they are met. No condition has to test that itself.
"""

import inspect
from collections.abc import Callable, Collection, Mapping
from functools import cache
from typing import Any, Final

from hammer2_cluster.core.contracts import COSTLY, ensure, require, snapshot
from hammer2_cluster.core.enforcement import Kind, Scope, needs_of, summary
from hammer2_cluster.core.outcomes import NullDereference
from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.sequential import Sequential
from hammer2_spec import cluster_rules, quorum_rules
from hammer2_spec.effects import (
    conservation,
    entry,
    lock_order,
    lookups,
    marks,
    reference,
    searches,
    topology,
    verdicts,
    writing,
)
from hammer2_spec.quorum_rules import MAJORITY, QUORUM
from hammer2_spec.semantics import ACROSS_CALLS, SEED, Semantics, all_but, repairs_of
from hammer2_spec.vocabulary import ClusterFlag

ONE_CALL: Final = repairs_of(all_but(*ACROSS_CALLS))
"""All repairs that a single call needs. A contract with these needs holds with and without the others."""
SEQUENTIAL: Final = ("sequential",)
"""The need of a contract that reads state which late nodes or other clients may change during or after the call."""
IDEAL: Final = ONE_CALL + SEQUENTIAL
"""Those repairs, and no late node. Nodes may still fail."""
MARKS: Final = (*ONE_CALL, "marked_nodes")
IDEAL_MARKS: Final = MARKS + SEQUENTIAL

_CLUSTERS: Final = ("cluster", "cparent", "ocluster")
"""The arguments that may be NULL. Such a call is exempt, and ends as it does in C."""


class Waiving(Sequential):
    """A runner that switches off kinds of contract, or those with a certain need, for calls that cannot meet them."""

    def __init__(self, chains: ChainLayer, semantics: Semantics, waived: Collection[Kind | str]) -> None:
        super().__init__(chains, semantics)
        self.waived: Final = frozenset(waived)


def within_a_step(on: Runner) -> Runner:
    """Return the runner for operations that a step calls on chains of its own node. Other nodes may run meanwhile."""
    return on if isinstance(on, Sequential) else Waiving(on.chains, on.semantics, SEQUENTIAL)


def _met_by(arguments: Mapping[str, Any]) -> frozenset[object]:
    for name in _CLUSTERS:
        if name in arguments and arguments[name] is None:
            return frozenset()
    on = arguments["on"]
    waived = on.waived if isinstance(on, Waiving) else ()
    return _met_by_runner(on.semantics, on.__class__, on.chains.__class__, waived)


@cache
def _met_by_runner(
    semantics: Semantics, runner: type, chain_layer: type, waived: Collection[Kind | str]
) -> frozenset[object]:
    met: list[object] = [*repairs_of(semantics)]
    met.append(Kind.POSTCONDITION)
    if semantics != SEED:  # the original answers a wrong call with its own warning or assertion
        met.append(Kind.PRECONDITION)
    if issubclass(runner, Sequential):
        met += SEQUENTIAL
    if issubclass(chain_layer, CallLog):
        met.append(COSTLY)
    return frozenset(met).difference(waived)


RUNNERS_SCOPE: Final = Scope(Semantics._fields + SEQUENTIAL, _met_by)


def operation[Function: Callable[..., Any]](function: Function) -> Function:
    """Mark a function whose runner ``on`` decides which contracts apply. This must be its innermost decorator.

    A coroutine sends steps to the nodes, so it also gets ``OLD.entry`` and the rules of conservation.
    """
    vars(function)["scope"] = RUNNERS_SCOPE
    if not inspect.iscoroutinefunction(function):
        return function
    return _all_of(
        snapshot(entry.Entry, name="entry", costly=True),
        ensure(conservation.references_and_locks_are_conserved, needs=IDEAL, costly=True),
        ensure(conservation.a_cluster_is_freed_with_its_last_reference, needs=IDEAL, costly=True),
        ensure(reference.each_cluster_keeps_its_pfs_and_its_other_flags, costly=True),
    )(function)


def requires_a_focus[Function: Callable[..., Any]](function: Function) -> Function:
    """Declare the precondition of an accessor that reads the focus. Without one, it ends as it does in C."""

    def fault() -> Exception:
        return NullDereference()

    return require(cluster_rules.has_a_focus, "a cluster with a focus", error=fault)(function)


def ensure_ideally[Function: Callable[..., Any]](
    *rules: Callable[..., object], needs: Collection[str] = IDEAL
) -> Callable[[Function], Function]:
    """Ensure costly rules that need all repairs, and no late node. They are checked in this order."""
    return _all_of(*(ensure(rule, needs=needs, costly=True) for rule in reversed(rules)))


def lock_order_contracts[Function: Callable[..., Any]]() -> Callable[[Function], Function]:
    """Ensure the rules of every operation that waits for locks while it holds others."""
    return ensure_ideally(
        lock_order.a_directory_is_locked_before_anything_below_it,
        lock_order.the_copies_of_an_element_are_locked_in_slot_order,
    )


def mark_contracts[Function: Callable[..., Any]](
    *rules: Callable[..., object], derives: bool = False
) -> Callable[[Function], Function]:
    """Ensure these rules of ``marks``, and that damage stays. derives: whether the result has a new cluster."""
    of_the_result = (
        reference.the_result_shares_the_marks_of_its_source,
        reference.the_result_is_not_read_from_a_marked_node,
    )
    return _all_of(
        snapshot(marks.marks, name="marks", needs=MARKS, costly=True),
        *(ensure(rule, needs=IDEAL_MARKS, costly=True) for rule in rules),
        *(ensure(rule, needs=MARKS, costly=True) for rule in of_the_result if derives),
        ensure(reference.a_damaged_element_keeps_its_flag, needs=MARKS, costly=True),
    )


def write_mark_contracts[Function: Callable[..., Any]](rule: Callable[..., object]) -> Callable[[Function], Function]:
    """Ensure a rule for the nodes that a write marks, and the rule for super-roots."""
    return mark_contracts(rule, marks.a_failed_write_to_a_super_root_flags_its_element)


def quorum_contracts[Function: Callable[..., Any]](*repairs: str) -> Callable[[Function], Function]:
    """Ensure that ``cluster`` has access exactly with a quorum, given the repairs by which it is resolved."""
    return _all_of(
        ensure(quorum_rules.hard_access_has_a_quorum_at_the_focus, needs=QUORUM + repairs),
        ensure(quorum_rules.a_sound_majority_is_served, needs=MAJORITY + repairs),
    )


def member_contracts[Function: Callable[..., Any]]() -> Callable[[Function], Function]:
    """Ensure the rules of every write to ``cluster`` on its members, which ``OLD.able`` must have, and its verdict."""
    return _all_of(
        snapshot(writing.rejected_members, name="rejected"),
        ensure_ideally(
            writing.a_written_cluster_is_resolved,
            writing.a_written_cluster_keeps_its_focus,
            reference.a_cluster_with_an_error_has_the_verdict_of_a_vote,
            writing.a_writable_member_leaves_only_if_it_fails,
        ),
    )


def write_contracts[Function: Callable[..., Any]](repair: str) -> Callable[[Function], Function]:
    """Ensure the rules of every write to ``cluster`` that returns an Error with this repair, and is void in C."""
    return _all_of(
        error_contracts(),
        member_contracts(),
        quorum_contracts(repair),
        ensure(writing.only_accepted_members_are_written, needs=quorum_rules.ACCEPTANCE),
        ensure(reference.success_marks_every_node_that_lacks_the_write, needs=MARKS),
        ensure(reference.success_leaves_write_access, needs=[repair]),
        ensure(reference.the_result_is_0_without_repairs),
    )


def error_contracts[Function: Callable[..., Any]]() -> Callable[[Function], Function]:
    """Ensure the rules on the number that a failed write returns."""
    return ensure_ideally(verdicts.an_error_has_a_cause, reference.a_failure_returns_the_error_of_the_cluster)


def parent_contracts[Function: Callable[..., Any]](needs: Collection[str] = IDEAL) -> Callable[[Function], Function]:
    """Ensure the rules on the verdict of the parent of a write."""
    rules = writing.the_parent_of_a_write_is_resolved, writing.the_parent_of_a_write_keeps_its_focus
    return ensure_ideally(*rules, needs=needs)


def withholding_contracts[Function: Callable[..., Any]]() -> Callable[[Function], Function]:
    """Ensure that a write under a parent reaches no node if too few can take it."""
    needs = (*IDEAL, "withheld_writes")
    return _all_of(
        snapshot(writing.is_hopeless, name="is_hopeless", needs=needs, costly=True),
        ensure(writing.a_write_that_too_few_can_take_goes_to_no_node, needs=needs, costly=True),
    )


def insertion_contracts[Function: Callable[..., Any]]() -> Callable[[Function], Function]:
    """Ensure the rules that create and rename share."""
    return _all_of(
        snapshot(topology.parents_to_modify, name="parents", needs=(*IDEAL, "modified_parents"), costly=True),
        ensure(topology.the_parent_is_modified_before_an_insertion, needs=(*IDEAL, "modified_parents"), costly=True),
        withholding_contracts(),
    )


def search_contracts[Function: Callable[..., Any]](*repairs: str) -> Callable[[Function], Function]:
    """Ensure the rules that lookup and next share, given the repairs by which the members of a result agree."""
    return _all_of(
        snapshot(lambda on, cparent: searches.deciding_foci(on, cparent), name="focus_slots", needs=IDEAL, costly=True),
        snapshot(searches.failed_slots, name="failed_slots", needs=IDEAL, costly=True),
        ensure_ideally(
            lookups.key_next_is_0_if_nothing_is_found,
            lookups.key_next_skips_no_element_of_any_member,
            lookups.key_next_leads_behind_a_disputed_element,
        ),
        ensure(lookups.the_result_is_the_least_agreed_element_in_the_range, needs=ONE_CALL, costly=True),
        lock_order_contracts(),
        mark_contracts(reference.no_node_gains_or_loses_a_mark, derives=True),
        ensure_ideally(
            lookups.an_ascent_keeps_the_mode_of_the_locks,
            lookups.each_node_searches_the_rest_of_the_range,
            lookups.only_readable_members_are_asked,
            lookups.a_search_leaves_an_unreadable_block,
            lookups.every_readable_member_is_asked,
            lock_order.no_search_ascends_on_one_node_alone,
            lookups.a_search_without_an_agreed_answer_refuses_the_parent,
            lookups.a_search_fails_only_if_no_answer_can_win,
            lookups.exactly_the_outvoted_members_leave_the_parent,
            lookups.the_element_has_exactly_the_agreeing_members,
            lookups.a_searched_parent_is_resolved,
            lookups.a_searched_parent_keeps_its_focus,
            lookups.a_found_element_is_resolved,
            lookups.a_found_element_follows_the_focus_of_the_parent,
            lookups.ddflag_marks_an_element_of_inodes,
            reference.a_refused_parent_has_the_focus_under_which_no_answer_has_won,
            reference.a_result_with_an_error_has_the_verdict_of_a_vote,
        ),
        ensure(reference.its_members_have_the_same_type_key_and_size, needs=repairs),
        ensure(reference.a_result_with_hard_access_has_a_quorum_at_its_focus, needs=QUORUM),
        ensure(reference.a_result_with_a_sound_majority_is_served, needs=MAJORITY),
        ensure(reference.an_element_has_members_and_no_foreign_focus),
    )


def _all_of[Function: Callable[..., Any]](*decorators: Callable[[Any], Any]) -> Callable[[Function], Function]:
    def decorate(function: Function) -> Function:
        for decorator in reversed(decorators):
            function = decorator(function)
        return function

    return decorate


def descriptions(function: Callable[..., Any], kind: Kind, *, costly: bool = False, mark: str = "") -> list[str]:
    """Return the descriptions of a function's cheap or costly contracts of one kind, in the order of the source.

    mark: follows each contract that applies only under the sequential runner, or only with marks.
    """
    if kind is Kind.PRECONDITION:
        declared = [contract for group in getattr(function, "__preconditions__", ()) for contract in group]
    else:
        declared = getattr(function, "__postconditions__", [])
    return [
        each.description + (mark if needs_of(each.condition) & {*SEQUENTIAL, "marked_nodes"} else "")
        for each in reversed(declared)
        if (COSTLY in needs_of(each.condition)) == costly
    ]


@summary.register
def _summary_of_chain(chain: Chain) -> str:
    return f"tid {chain.bref.mirror_tid}, key {chain.bref.key:#x}, error {chain.error}"


@summary.register
def _summary_of_cluster(cluster: Cluster) -> str:
    flags = "|".join(flag.name for flag in ClusterFlag if cluster.flags & flag) or "no flags"
    state = f"{flags}, focus {cluster.slot_of(cluster.focus)}, error {cluster.error}, refs {cluster.refs}"
    return "; ".join([state, *(f"slot {slot}: {summary(chain)}" for slot, chain in cluster.members())])
