"""Each rule on an operation's effect fails for a bug, and the checkers evaluate the costly ones."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest
from icontract import ViolationError

from hammer2_cluster import ReferenceCluster
from hammer2_cluster.core.enforcement import Contracts
from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.reference import operations
from hammer2_cluster.reference.operations import OPERATIONS
from hammer2_proofs.engines.mutation.injection import Edit, injected, read_bugs
from hammer2_proofs.original.interleavings.fixed_point import Counterexample, explore
from hammer2_proofs.original.interleavings.model.values import World
from hammer2_proofs.original.operations.answers import NamedAnswers
from hammer2_proofs.original.operations.chain_model import Model, NodeSpec
from hammer2_proofs.original.operations.client import Client, Violation
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import Script
from hammer2_spec.effects.entry import Entry
from hammer2_spec.semantics import ACROSS_CALLS, REPAIRED, SEED, all_but
from hammer2_spec.vocabulary import PfsType
from tests.support.paths import ROOT

BUGS = read_bugs(Path(__file__).with_name("effect_bugs.toml"))
PACKAGE = "hammer2_spec.effects."
VOID = "reference.the_result_is_0_without_repairs"
MET_BY_A_MARK = (
    "modifying.each_writable_member_is_modified",
    "topology.a_parent_that_has_failed_loses_its_vote",
    "topology.a_member_that_fails_leaves_the_parent_too",
)
"""These rules accept a marked node, and their bugs leave one. So they break only without the marks."""
HIDDEN_BY = {
    "topology.only_accepted_members_get_the_element": "modified_parents",
    "topology.a_creation_fails_only_if_too_few_members_take_it": "modified_parents",
    "reference.success_marks_every_node_without_the_element": "modified_parents",
    "reference.a_refused_parent_has_the_focus_under_which_no_answer_has_won": "replaced_focus",
}
"""These repairs mark the node, or replace the focus, before the bug of the rule can show."""


def name_of(contract):
    """Return the name of a postcondition's rule, or None if that is not about an effect."""
    rule = getattr(contract.condition, "unguarded", contract.condition)
    return f"{rule.__module__.removeprefix(PACKAGE)}.{rule.__name__}" if rule.__module__.startswith(PACKAGE) else None


def only(rule):
    """Switch all other postconditions off, so that none of them can fail first."""
    all_checks = Contracts.checks_of

    def checks_of(contracts, values):
        checks = all_checks(contracts, values)
        return replace(
            checks, postconditions=[each for each in checks.postconditions if name_of(each.declared) == rule]
        )

    return patch.object(Contracts, "checks_of", checks_of)


def run(program, world, script, semantics=REPAIRED):
    client = Client(WORLDS[world].specs, WORLDS[world].nmasters, semantics, script)
    client.model.lenient = True
    PROGRAMS[program](client)


@pytest.mark.slow
@pytest.mark.parametrize("name", BUGS)
def test_a_bug_breaks_its_rule(name):
    rule = name.partition(" ")[0]
    program, world, *answers = BUGS[name].check.split("; ")
    picks = list(map(int, answers))
    semantics = all_but(*ACROSS_CALLS) if name in MET_BY_A_MARK else REPAIRED
    semantics = all_but(HIDDEN_BY[name]) if name in HIDDEN_BY else semantics
    run(program, world, Script(picks), semantics)
    words = rule.partition(".")[2].replace("_", " ")
    with (
        only(rule),
        BUGS[name].injected(with_contracts=True),
        pytest.raises(Violation, match=f"failed to ensure: {words}; violated after"),
    ):
        run(program, world, Script(picks), semantics)


def test_a_void_function_of_the_original_may_return_no_error():
    edit = Edit("hammer2_cluster.original.locking:lock", "return 0", "return 1")
    with only(VOID), injected(edit, with_contracts=True), pytest.raises(Violation, match="0 without repairs"):
        run("scan", "a master", Script(), SEED)


def test_a_lost_lock_is_not_hidden_by_balanced_references():
    edit = Edit("hammer2_cluster.original.locking:unlock", "on.chains.unlock", "on.chains.drop")
    with injected(edit, with_contracts=True), pytest.raises(Violation, match="locks are conserved"):
        run("scan", "a master", Script())


def test_every_operation_has_a_rule_on_its_effect_and_every_rule_has_a_bug():
    rules = [set(map(name_of, operation.__postconditions__)) - {None} for operation in OPERATIONS]
    assert all(rules)
    with_a_bug = {VOID, *(name.partition(" ")[0] for name in BUGS)}
    assert with_a_bug <= set().union(*rules)
    of_ports = read_bugs(ROOT / "tests/oracle/conform/operation/clause_bugs.toml")
    assert {rule.partition(".")[2].replace("_", " ") for rule in set().union(*rules) - with_a_bug} <= of_ports.keys()


LOCK_MODE = BUGS["locking.each_member_is_locked_in_the_requested_mode"]


def test_the_reference_cluster_evaluates_costly_rules():
    bug = LOCK_MODE.injected(with_contracts=True)
    with ReferenceCluster(3) as cluster, bug, pytest.raises(ViolationError, match="requested mode"):
        cluster.lock(shared=True)


def test_the_fixed_point_evaluates_costly_rules():
    with LOCK_MODE.injected(with_contracts=True), pytest.raises(Counterexample, match="requested mode"):
        explore(World("M"))


def test_a_callback_may_change_its_control_block():
    def clear(iocb):
        iocb.chain = iocb.ptr = None

    with ReferenceCluster(3) as cluster, cluster.lock() as file:
        file.call(operations.load_async, file.cluster, clear, "pointer")
        assert file.cluster.iocb.ptr is None


def test_a_snapshot_may_change_its_source_only_if_that_is_a_super_root():
    with ReferenceCluster(3) as cluster:
        directory = cluster.lock_directory()
        assert directory.call(operations.snapshot, directory.call(operations.parent, directory.cluster), "above") == 0
        edit = Edit("hammer2_cluster.original.snapshot:_snapshot_at", "deref(ripdata)[TABLE]", "wipdata[TABLE]")
        with injected(edit), pytest.raises(ViolationError, match="content and tid of its own node"):
            directory.call(operations.snapshot, directory.cluster, "empty")


def test_the_log_outlasts_the_entry_that_began_it():
    on = Sequential(CallLog(Model((), None, Script())))
    of_a_failed_call = Entry(on)
    outer = Entry(on)
    del of_a_failed_call  # the collector frees it at any time
    inner = Entry(on)
    on.chains.kmalloc()
    assert len(outer.calls("kmalloc")) == len(inner.calls("kmalloc")) == 1
    del outer, inner
    Entry(on)
    assert on.chains.calls == []


def test_beside_a_super_root_exactly_the_masters_with_a_quorum_take_a_snapshot():
    def snapshot(faults):
        answers = NamedAnswers(0, 0, lambda: client.model.last_node)
        client = Client((NodeSpec(PfsType.SUPROOT), NodeSpec(), NodeSpec(), NodeSpec(tid=4)), 3, REPAIRED, answers)
        answers.name(faults)
        root = client.top()
        assert client.lock(root)
        return client.run(operations.snapshot(client.on, root, "now"))

    assert snapshot({"node 2: inode_create": "no space"}) == snapshot({"node 2: load #3": "read error"}) == 0
    on_one = Edit("hammer2_cluster.original.writes:begin_snapshot", "writable(on, cluster, under=super_root)", "[0]")
    with injected(on_one), pytest.raises(ViolationError, match="every writable member has a flushed snapshot"):
        snapshot({})
    rule = only("snapshot.only_writable_members_have_a_snapshot")
    on_all = Edit(
        "hammer2_cluster.original.writes:begin_snapshot", "writable(on, cluster, under=super_root)", "range(4)"
    )
    with rule, injected(on_all), pytest.raises(ViolationError, match="only writable members have a snapshot"):
        snapshot({})


def test_a_snapshot_chooses_a_new_focus_if_a_mark_has_cost_its_first_vote_the_quorum():
    client = Client(WORLDS["three masters"].specs, 3, REPAIRED, Script([1]))
    root = client.top()
    assert client.lock(root)
    assert root.focus.hmp == 1
    client.model.pfs.behind.add(2)
    assert client.run(operations.snapshot(client.on, root, "now")) == 0
    assert root.focus.hmp == 0
