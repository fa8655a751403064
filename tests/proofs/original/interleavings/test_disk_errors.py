"""Transient disk errors strike, show each bug of the marks, and excuse only what they can cause."""

import pytest

from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.reference import NodeState, StoreError
from hammer2_cluster.reference.inspection import engine_of
from hammer2_oracle.selfcheck.fuzz.machines import Turn
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine, parts, repairs
from hammer2_proofs.original.interleavings.__main__ import STANDARD, subject_of
from hammer2_proofs.original.interleavings.cluster.transactions import AIMED_TRANSACTIONS, Transaction, Workers
from hammer2_proofs.original.interleavings.cluster.trees.faulty_resyncs import Case, FaultyResync
from hammer2_proofs.original.interleavings.cluster.trees.model import ROOT
from hammer2_proofs.original.interleavings.rules import DISK_ERRORS
from tests.support.bug_kit import with_each_of_its_bugs


@pytest.fixture
def machine():
    machine = InterleavingMachine()
    machine.start(Bounds(soft_masters=1, extras=("entries", "disk_errors")))
    with machine.cluster:
        yield machine


@pytest.mark.slow
@with_each_of_its_bugs
def test_a_bug_in_the_marks_is_found(bug):
    turn = Turn("interleavings", seed=3)
    with bug.injected(with_contracts=True):
        failures = [transaction.failure() for transaction in AIMED_TRANSACTIONS]
        with pytest.raises(AssertionError, match=bug.shows):
            exec(failures[0].program, {})  # noqa: S102 - our own output
        turn.generate_runs(15)
    assert all(bug.shows in str(failure.error) for failure in failures)
    assert turn.failed
    exec(failures[0].program, {})  # noqa: S102 - our own output


@pytest.mark.slow
def test_a_resync_that_takes_a_failed_search_for_a_removal_is_found():
    assert parts.DiskErrors.REMOVALS in STANDARD
    with injected(
        Edit("hammer2_cluster.replication.disks.tree_diff:remove_at", "_require_readable_parent(item)", "pass")
    ):
        failure = next(filter(None, (case.failure() for case in parts.DiskErrors.REMOVALS.cases())))
        with pytest.raises(AssertionError, match="there is a stray element"):
            exec(failure.program, {})  # noqa: S102 - our own output
    exec(failure.program, {})  # noqa: S102 - our own output


@pytest.mark.slow
def test_one_failed_read_of_a_freed_table_leaks_nothing():
    resync = FaultyResync(Case("a deep snapshot", lost=[[("snapshot", (ROOT,), "higher")]]), "read error")
    assert resync.failure() is None
    read = "await _read(volume, entry)"
    with injected(Edit("hammer2_cluster.storage.tree.flush:_table_below", f"{read} or {read}", read)):
        assert "each_block_counts_its_references" in str(resync.failure().error)


def test_the_quick_run_has_the_aimed_transactions():
    assert parts.DiskErrors.AIMED in STANDARD
    assert subject_of(parts.DiskErrors.AIMED) == "original"
    assert parts.sample_and_rest(parts.DiskErrors.AIMED)[1] == []


def test_the_standard_run_has_each_kind_of_error_with_each_state_of_the_workers():
    found = {(case.kind, case.workers) for case in parts.DiskErrors.PAIRS.cases()}
    assert found == {(kind, workers) for kind in DISK_ERRORS for workers in Workers}


@pytest.mark.parametrize("kind", DISK_ERRORS)
def test_an_error_strikes_unless_it_comes_after_the_last_access(kind):
    transaction = Transaction(("write", "read"), kind, "free")
    assert (transaction.run(after=1), transaction.run(after=99)) == (True, False)


@pytest.mark.slow
def test_a_flipped_bit_shows_if_no_check_code_is_compared():
    blind = Edit("hammer2_cluster.storage.tree.volume:Volume.read", "matches(entry.methods, entry.check, data)", "True")
    with injected(blind):
        assert Transaction(("write", "rename"), "corruption", "paused").failure()


@pytest.mark.parametrize("paused", [False, True])
def test_a_paused_worker_remounts_its_node_only_after_the_lock(machine, paused):
    machine.lock_directory(0)
    machine.disk_error(0, "read error", paused=paused)
    machine.create(0)
    assert machine.cluster.nodes[0].state is NodeState.OUT_OF_SYNC
    assert engine_of(machine.cluster).failures.times_lost(0) == (not paused)
    machine.recover()


def test_an_error_excuses_no_refusal_once_its_node_is_in_sync_again(machine):
    machine.disk_error(0, "read error")
    machine.disk_error(1, "write error", after=99)
    machine.lock(0)
    machine.unlock(0)
    machine.resync(0)
    refusal = Edit("hammer2_cluster.original.resolve:quorum", "pfs_nmasters // 2 + 1", "pfs_nmasters")
    machine.fail(2)
    machine.check()
    with injected(refusal), pytest.MonkeyPatch.context() as patch:
        patch.setattr("hammer2_proofs.original.interleavings.invariants.check_vote", lambda _: None)
        patch.setattr("hammer2_cluster.original.contracts._met_by_runner", lambda *_: frozenset())
        machine.lock(0, shared=True)
        with pytest.raises(AssertionError, match="a_sound_quorum_serves_every_request"):
            machine.check()


def test_the_mark_of_an_error_free_master_is_no_excuse(machine, monkeypatch):
    """The vote of a lock counts the client's own marks as errors, so another check must find a needless one."""
    monkeypatch.setattr("hammer2_cluster.original.contracts._met_by_runner", lambda *_: frozenset())
    with injected(Edit("hammer2_cluster.original.marks:Progress._to_mark", "return marks", "return marks | {2}")):
        machine.lock(0)
        machine.modify(0)
    with pytest.raises(AssertionError, match="nodes 0 and 2 have different content"):
        machine.unlock(0)


MISSED_SNAPSHOT = "fail(0); lock_directory(0); create(0, 9); snapshot(0); unlock(0); reconnect(0)"
WITHOUT_REREADING = Edit("hammer2_cluster.storage.files.blocks:read_twice", "block.is_good", "True")


def run(before, error, afterwards, times=1, masters=3):
    machine = InterleavingMachine()
    machine.start(Bounds(masters=masters, soft_masters=1, clients=1, extras=("entries", "operations", "disk_errors")))
    with machine.cluster:
        for call in (*before.split("; "), f"disk_error{error}", *afterwards.split("; "), "recover()"):
            eval(f"machine.{call}", {"machine": machine})  # noqa: S307 - the text of the tests below
            machine.check()
            if call.startswith("disk_error"):
                engine_of(machine.cluster).devices[error[0]].faults[-1].times = times


@pytest.mark.slow
@pytest.mark.parametrize("times", [1, 2, 3])
@pytest.mark.parametrize("error", [(1, "read error", 23), (1, "corruption", 24)], ids=["unlisted", "uncopied"])
def test_a_resync_loses_no_snapshot_that_its_source_fails_to_read(error, times):
    run(MISSED_SNAPSHOT, error, "resync(0)", times)
    stage = "hammer2_cluster.replication.resynchronization.snapshot_staging:stage_snapshots"
    as_before = WITHOUT_REREADING, Edit(stage, "sources.failed_reads[sources.primary]", "False")
    with injected(*as_before), pytest.raises(AssertionError, match="have the snapshots"):
        run(MISSED_SNAPSHOT, error, "resync(0)", times)


@pytest.mark.slow
@pytest.mark.parametrize("after", [18, 42, 79], ids=["false conflict", "unmerged write", "overwritten batch"])
def test_one_failed_read_of_a_soft_write_has_no_lasting_effect(after):
    program = "soft_write(0, 3)", (3, "read error", after), "soft_write(0, 3); merge(0, 3)"
    run(*program)
    guard = "hammer2_cluster.replication.resynchronization.old_version:OldVersion.keep_if_restored"
    report = "hammer2_cluster.replication.outbox.member:Member._commit_batches"
    as_before = Edit(guard, "batch.id != LOST_ID", "True"), Edit(report, "not merged.damage", "False")
    with injected(WITHOUT_REREADING, *as_before), pytest.raises((AssertionError, DamagedError)):
        run(*program)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["read error", "corruption"])
def test_one_failed_read_of_the_only_master_causes_no_false_conflict(kind):
    def merge_with_an_error_at_each_read():
        for after in range(15):
            run("soft_write(0, 1); merge(0, 1)", (0, kind, after), "soft_write(0, 1); merge(0, 1)", masters=1)

    merge_with_an_error_at_each_read()
    with injected(WITHOUT_REREADING), pytest.raises(AssertionError, match="which its writer saw"):
        merge_with_an_error_at_each_read()


@pytest.mark.slow
def test_a_merge_reports_a_write_that_it_has_twice_failed_to_read():
    run("soft_write(0, 3)", (3, "read error", 42), "soft_write(0, 3); merge(0, 3)", times=2)


@pytest.mark.parametrize("after", range(3))
def test_a_node_votes_with_no_header_that_its_mount_has_failed_to_sync(after):
    machine = InterleavingMachine()
    machine.start(Bounds(masters=2, clients=1, faults=3, extras=("restart", "disk_errors"), crash_seed=329))
    with machine.cluster as cluster:
        machine.lock(0)
        machine.fail(1, during="header")
        machine.unlock(0)
        machine.restart()
        machine.disk_error(1, "write error", after)
        machine.reconnect(1)
        assert cluster.resolve().quorum == (0, 1)
        assert cluster.nodes[0].tid == cluster.nodes[1].tid
        machine.check()


def test_an_unreadable_root_fails_a_soft_write_with_an_error_of_that_member(machine):
    machine.soft_write(0, 3)
    machine.disk_error(3, "read error", after=11)
    with pytest.raises(StoreError, match="root of the PFS"), machine.cluster.lock(0, soft=3) as file:
        file.modify(b"new")


@pytest.mark.parametrize("repair", ["marked_nodes", "kept_unreadable", "no_soft_fallback"])
def test_the_second_write_of_the_model_needs_a_repair(repair):
    assert "after a first write" in repairs.stored()[repair]["trace"][-1]
