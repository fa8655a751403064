"""The operations, against every answer that the chain layer may give."""

import json
from collections import Counter
from functools import cache
from typing import Any

import icontract
import pytest
from hypothesis import settings

from hammer2_cluster.core.enforcement import Kind
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.decisions import DECISIONS
from hammer2_cluster.original import life_cycle, locking, lookups, modifying
from hammer2_cluster.original import snapshot as snapshots
from hammer2_cluster.original.contracts import Waiving
from hammer2_cluster.original.objects import Blockref, Chain, Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_oracle.operations.kind import KIND, STORED, decode
from hammer2_oracle.operations.record import OPERATIONS, Trace
from hammer2_oracle.operations.replay import check_trace
from hammer2_proofs.common.backend import BACKEND
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.operations import __main__ as run_all
from hammer2_proofs.original.operations import search as search_module
from hammer2_proofs.original.operations.__main__ import MAX_QUESTIONS, is_small
from hammer2_proofs.original.operations.chain_model import QUESTIONS
from hammer2_proofs.original.operations.client import Client, Violation
from hammer2_proofs.original.operations.judge import LoggingRunner
from hammer2_proofs.original.operations.machine import OperationsMachine
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import Case, Coverage, Script, cases, search
from hammer2_spec.findings import FINDINGS
from hammer2_spec.semantics import REPAIRED, RESOLVE_REPAIRS, SEED, Semantics, all_but
from hammer2_spec.vocabulary import BrefType, ClusterFlag, Resolve

ONLY_A_RESULT = {"reported_delete"}
"""Repairs whose smallest counterexample shows only in a result that traces do not record."""
OPERATION_REPAIRS = [name for name in Semantics._fields if name not in RESOLVE_REPAIRS]


@pytest.mark.long
def test_repaired_operations_obey_all_rules_under_faults() -> None:
    """Run every seventh case. `make verify` runs all, with more faults."""
    coverage = Coverage()
    assert not [str(broken) for broken in search(cases(PROGRAMS, WORLDS)[::7], REPAIRED, 1, coverage)]
    assert coverage.runs > 2000


@pytest.mark.slow
def test_the_focus_follows_a_soft_member_by_the_tid_of_its_inode_and_not_of_its_block_table() -> None:
    """A read error moves the focus to the second member, and another client then adds a block table on one node."""
    case = Case("climb", PROGRAMS["climb"], "two soft masters", WORLDS["two soft masters"])
    assert not [str(broken) for broken in search([case], REPAIRED, 2, Coverage())]
    follow = "follow(on, cparent, focus_slot)"
    only_without_tables = f"if all(above.bref.type != BrefType.INDIRECT for _, above in cparent.members()): {follow}"
    with injected(Edit("hammer2_cluster.original.searches:resolve_parent", follow, only_without_tables)):
        assert next(search([case], REPAIRED, 2, Coverage())).operation == "parent"


@pytest.mark.long
@pytest.mark.parametrize("program", sorted(PROGRAMS.keys() - MAX_QUESTIONS))
def test_all_runs_on_one_or_two_masters_obey_the_rules(program: str) -> None:
    worlds = {name: WORLDS[name] for name in ("a master", "two masters")}
    coverage = Coverage()
    small = [case for case in cases({program: PROGRAMS[program]}, worlds) if is_small(case)]
    assert not [str(broken) for broken in search(small, REPAIRED, None, coverage)]
    assert coverage.complete


def test_snapshot_taken_twice_on_one_node_is_not_a_quorum(monkeypatch: pytest.MonkeyPatch) -> None:
    async def at_the_first_node(on: Runner, ocluster: Cluster, _: Chain, *others: Any) -> Any:
        return await at_a_node(on, ocluster, deref(ocluster.array[0].chain), *others)

    at_a_node = snapshots._snapshot_at  # noqa: SLF001 - injects a bug below the operation
    monkeypatch.setattr(snapshots, "_snapshot_at", at_the_first_node)
    client = Client(WORLDS["two masters"].specs, 2, REPAIRED, Script())
    client.on = LoggingRunner(client.model, REPAIRED, client.model.notes)  # a costly contract would fail first
    with pytest.raises(Violation, match="A snapshot is on a quorum"):
        PROGRAMS["snapshot"](client)


@pytest.mark.long
@pytest.mark.parametrize("injected", [False, True])
def test_unexercised_chain_layer_answer_fails_the_run(
    injected: bool, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    asked = {question: QUESTIONS[question] for question in ("load", "wait for a lock", "block on the way")}
    more = {"eclipse": ("none", "total")} if injected else {}
    monkeypatch.setattr(search_module, "QUESTIONS", asked | more)
    monkeypatch.setattr(run_all, "PROGRAMS", {name: PROGRAMS[name] for name in ("climb", "find and lock")})
    monkeypatch.setattr(run_all, "WORLDS", {name: WORLDS[name] for name in ("a master", "two masters")})
    monkeypatch.setattr(run_all.sequences, "FULL", ())
    assert run_all.main() == injected
    lines = capsys.readouterr().out.splitlines()
    assert [line for line in lines if line.startswith("never")] == [
        f"never answered: eclipse: {answer}" for answer in ("none", "total") if injected
    ]


@cache
def stored() -> dict[str, Trace]:
    traces = [decode(line) for line in STORED.read_bytes().splitlines()]
    return {trace.id.split(":")[0].split()[1]: trace for trace in traces}


@pytest.mark.parametrize("repair", OPERATION_REPAIRS)
def test_stored_counterexample_replays_without_its_repair_and_diverges_with_it(repair: str) -> None:
    trace = stored()[repair]
    assert trace.id.startswith(next(f"{n} {repair}:" for n, finding in FINDINGS.items() if finding.repair == repair))
    assert check_trace(trace, all_but(repair)) is None
    assert (check_trace(trace, REPAIRED) is None) == (repair in ONLY_A_RESULT)


def locked_top(semantics: Semantics) -> tuple[Client, Cluster]:
    client = Client(WORLDS["two masters"].specs, 2, semantics, Script())
    top = client.top()
    client.run(locking.lock(client.on, top, Resolve.ALWAYS))
    return client, top


def test_tid_lookup_terminates_on_cyclic_block_tables() -> None:
    client = Client(WORLDS["a master"].specs, 1, REPAIRED, Script())
    ring = [Chain(n, Blockref(BrefType.INDIRECT, mirror_tid=7)) for n in range(2)]
    ring[0].parent, ring[1].parent = ring[1], ring[0]
    assert locking.tid_of(client.on, ring[0]) == 7


@pytest.mark.parametrize(("field", "kind"), [("refs", "reference"), ("locks", "lock")])
def test_leaked_reference_or_lock_is_detected(field: str, kind: str) -> None:
    client, top = locked_top(REPAIRED)
    client.judge()
    chain = deref(top.array[0].chain)
    setattr(chain, field, getattr(chain, field) + 1)
    with pytest.raises(Violation, match=f"Every {kind} taken is released exactly once"):
        client.judge()


def test_broken_contract_prints_the_rule_of_the_specification() -> None:
    client, top = locked_top(REPAIRED)
    with pytest.raises(icontract.ViolationError, match="lock requires an unlocked cluster"):
        client.run(locking.lock(client.on, top, Resolve.ALWAYS))
    client.run(locking.unlock(client.on, top))
    with pytest.raises(icontract.ViolationError, match="unlock requires a locked cluster"):
        client.run(locking.unlock(client.on, top))
    with pytest.raises(icontract.ViolationError, match="modify requires a locked cluster"):
        client.run(modifying.modify(client.on, top, 0))
    top.refs = 0
    with pytest.raises(icontract.ViolationError, match="drop requires a referenced cluster"):
        client.run(life_cycle.drop(client.on, top))


def test_modsync_needs_a_modified_focus_and_a_scan_a_locked_parent() -> None:
    client, top = locked_top(REPAIRED)
    with pytest.raises(icontract.ViolationError, match="modsync requires a cluster whose focus is modified"):
        client.run(modifying.modsync(client.on, top))
    top.flags &= ~ClusterFlag.LOCKED
    with pytest.raises(icontract.ViolationError, match="lookup requires a locked parent"):
        client.run(lookups.lookup(client.on, top, 0, 0, 9, 0))


def test_original_is_not_held_to_the_contracts() -> None:
    client, top = locked_top(SEED)
    client.run(locking.lock(client.on, top, Resolve.ALWAYS))
    assert top.refs == 3


def test_divergences_of_the_stored_counterexamples_are_plain_json_and_are_drawn() -> None:
    traces = list(stored().values())
    for semantics in (SEED, REPAIRED):
        judged = dict(KIND.judge(traces, DECISIONS["resolve"], semantics))
        assert any(judged.values())
        for i, differences in judged.items():
            assert isinstance(differences, list)
            json.dumps(differences)
            drawn = KIND.draw(traces[i], differences)
            assert any(line.startswith(("cluster", "chain")) for line in drawn) == bool(differences)


GIVEN: Counter[tuple[str, str]] = Counter()
PERFORMED: Counter[str] = Counter()


class Counting:
    """An observer that counts which operations begin."""

    def begins(self, operation: str, args: dict[str, object]) -> None:  # noqa: ARG002 - required by Observer
        PERFORMED[operation] += 1

    def ends(self, result: object) -> None:
        """Do nothing."""

    def fails(self, end: Exception) -> None:
        """Do nothing."""


class Clients(OperationsMachine):
    observer = Counting()

    def teardown(self) -> None:
        super().teardown()
        if hasattr(self, "client"):
            GIVEN.update(self.client.model.given)


@pytest.mark.long
@pytest.mark.hypothesis
def test_random_operations_on_clusters_with_shared_chains_obey_the_rules() -> None:
    from hypothesis.stateful import run_state_machine_as_test

    GIVEN.clear()
    PERFORMED.clear()
    # With the default backend, the operations that are reached would depend on the loaded modules.
    limits = settings(stateful_step_count=60, max_examples=max(60, settings().max_examples // 2), backend=BACKEND)
    run_state_machine_as_test(Clients, settings=limits)
    assert len(GIVEN) > len(QUESTIONS), "hardly any faults"
    assert len(PERFORMED) > len(OPERATIONS) - 5, "hardly any operation"


def test_state_machine_rules_cover_every_operation() -> None:
    PERFORMED.clear()
    machine = Clients()
    machine.begin(0, "two masters", 0)
    machine.open(shared=True)
    machine.lookup(beg=0, nolock=False, stale=None)
    machine.edit(byte=9, grow=False, check=3)
    machine.resize(nradix=11)
    machine.look_and_load_or_climb(climb=False)
    machine.copy()
    machine.next()
    machine.look_and_load_or_climb(climb=True)
    machine.open(shared=False)
    for then in ("rename", "move"):
        machine.lookup(beg=0, nolock=False, stale=None)
        machine.delete(then=then, key=20)
    machine.scan(by_key=False, nolock=True)
    machine.create(key=40)
    machine.close()
    machine.open_with_one_node_fewer()
    machine.close()
    machine.use_a_copy(noref=True)
    machine.edit_or_freeze_the_root(snapshot=False)
    machine.edit_or_freeze_the_root(snapshot=True)
    machine.from_chain()
    machine.teardown()
    assert set(PERFORMED) == set(OPERATIONS)


def machine_before_a_scan_that_meets_a_delete():
    state = OperationsMachine()
    state.begin(seed=6830, bad=2, world="a master and a slave")
    state.open(shared=False)
    state.lookup(beg=3, nolock=False, stale=None)
    state.lookup(beg=2, nolock=True, stale=None)
    state.copy()
    state.copy()
    state.close()
    state.open(shared=False)
    state.open(shared=True)
    state.open(shared=False)
    state.scan(by_key=False, nolock=True)
    state.scan(by_key=True, nolock=False)
    state.scan(by_key=False, nolock=True)
    state.close()
    state.open(shared=True)
    state.close()
    state.open(shared=False)
    state.scan(by_key=False, nolock=True)
    state.close()
    state.open(shared=True)
    state.close()
    state.open(shared=True)
    state.close()
    state.open(shared=False)
    state.lookup(beg=1, nolock=True, stale=0)
    state.copy()
    state.next()
    state.next()
    state.scan(by_key=True, nolock=False)
    state.lookup(beg=4, nolock=False, stale=None)
    state.close()
    state.open(shared=False)
    state.scan(by_key=False, nolock=True)
    state.close()
    state.open(shared=True)
    state.close()
    state.open(shared=False)
    state.lookup(beg=3, nolock=True, stale=0)
    state.close()
    state.open(shared=True)
    state.open(shared=False)
    state.open(shared=False)
    return state


def test_another_client_may_delete_the_next_element_while_a_scan_waits_for_a_lock(monkeypatch):
    state = machine_before_a_scan_that_meets_a_delete()
    assert state.client.model.given["wait for a lock", "deleted"] == 0
    state.scan(by_key=False, nolock=False)
    assert state.client.model.given["wait for a lock", "deleted"] == 1
    state.teardown()

    # The deleted element was the next one, so a checker that overlooks the delete rejects the same scan.
    state = machine_before_a_scan_that_meets_a_delete()
    monkeypatch.setattr(state.client, "_changed_meanwhile", lambda *_: None)
    with pytest.raises(Violation):
        state.scan(by_key=False, nolock=False)


def before_a_scan_of_two_entries_with_the_flag_of_a_root():
    state = OperationsMachine()
    state.begin(seed=0, world="two soft masters", bad=0)
    state.open(shared=False)
    state.create(key=34)
    state.look_and_load_or_climb(climb=True)
    state.open(shared=False)
    state.create(key=54)
    state.delete(then="move", key=30)
    return state


def test_the_order_of_locks_tells_entries_apart_that_have_the_flag_of_a_root():
    state = before_a_scan_of_two_entries_with_the_flag_of_a_root()
    state.scan(by_key=False, nolock=False)
    state.teardown()

    state = before_a_scan_of_two_entries_with_the_flag_of_a_root()
    backwards = Edit("hammer2_cluster.original.searches:search_members", "readable(on, cparent)", "[1, 0]")
    with injected(backwards), pytest.raises(Violation, match="slot order"):
        state.scan(by_key=False, nolock=False)


def test_a_soft_master_that_has_missed_a_write_is_neither_the_focus_nor_loaded():
    state = after_a_write_that_node_0_has_missed("two soft masters")
    state.client.resolve(state.child)
    state.client.load(state.child)
    assert state.child.focus.hmp == state.child.iocb.chain.hmp == 1


def after_a_write_that_node_0_has_missed(world="three masters"):
    """It could not be read then. A second lock has read it since."""
    state = OperationsMachine()
    state.begin(seed=0, world=world, bad=0)
    state.open(shared=False)
    state.with_faults({"node 0: load": "read error"}).lookup(beg=1, nolock=False, stale=None)
    state.edit(byte=1, grow=False, check=None)
    state.copy()
    state.use_a_copy(noref=False)
    return state


def test_a_load_from_a_member_that_has_missed_the_last_write_is_reported():
    state = after_a_write_that_node_0_has_missed()
    any_member = Edit("hammer2_cluster.original.votes:sources", "return members & modified", "return members")
    state.client.on = Waiving(state.client.on.chains, all_but("marked_nodes"), [Kind.POSTCONDITION])
    with injected(any_member), pytest.raises(Violation, match="returns the last accepted write"):
        state.client.load(state.child)


def test_such_a_member_takes_no_further_write_and_is_not_loaded():
    state = after_a_write_that_node_0_has_missed()
    state.resize(nradix=11)
    state.client.load(state.child)
    assert state.child.iocb.chain.data[0x40] == 1
    assert [chain.bytes for _, chain in state.child.members()] == [1024, 2048, 2048]


def with_a_new_chain_that_only_node_1_has_filled():
    state = OperationsMachine()
    state.begin(seed=0, world="two masters", bad=0)
    state.open(shared=False)
    state.create(key=42)
    state.close_and_keep_the_child()
    state.copy()
    state.with_faults({"node 1: wait for a lock": "modified"}).open(shared=False)
    state.lookup(beg=3, nolock=False, stale=None)
    return state


def test_the_fill_of_a_new_chain_is_no_write():
    state = with_a_new_chain_that_only_node_1_has_filled()
    state.edit(byte=0, grow=False, check=None)
    assert [chain.data[0x40] for _, chain in state.child.members()] == [0, 0]


def test_a_byte_of_a_new_chain_that_one_node_lacks_is_reported():
    state = with_a_new_chain_that_only_node_1_has_filled()
    state.edit(byte=1, grow=False, check=None)
    state.child.array[1].chain.data[0x40] = 0
    with pytest.raises(Violation, match="have taken the same writes"):
        state.edit(byte=2, grow=False, check=None)
