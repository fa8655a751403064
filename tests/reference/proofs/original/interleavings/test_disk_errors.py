"""Transient disk errors strike, show each bug of the marks, and excuse only what they can cause."""

import pytest

from hammer2_cluster.reference import NodeState, StoreError
from hammer2_cluster.reference.inspection import engine_of
from hammer2_oracle.selfcheck.fuzz.machines import Turn
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine, parts, repairs
from hammer2_proofs.original.interleavings.__main__ import STANDARD, subject_of
from hammer2_proofs.original.interleavings.cluster.transactions import AIMED_TRANSACTIONS, Transaction, Workers
from hammer2_proofs.original.interleavings.rules import DISK_ERRORS
from hammer2_proofs.original.interleavings.subject import Step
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


def test_a_node_whose_worker_has_given_up_casts_no_vote_and_heals():
    def error(node, kind, after=0):
        return Step.of("disk_error", node=node, kind=kind, after=after, paused=False)

    def lock(client):
        return Step.of("lock_directory", client=client, shared=False)

    def resync(node):
        return Step.of("resync", node=node, halfway=False)

    machine = InterleavingMachine()
    extras = ("entries", "read_only", "disk_errors")
    machine.start(
        Bounds(
            masters=2,
            soft_masters=1,
            soft_slaves=1,
            clients=3,
            writes=9,
            faults=9,
            phases=(),
            extras=extras,
            crash_seed=534,
        )
    )
    steps = [
        lock(1),
        error(0, "read error", 1),
        Step.of("create", client=1, entries=2),
        error(0, "write error", 1),
        lock(0),
    ]
    steps += [error(0, "write error", 1), resync(0), error(3, "corruption"), Step.of("lock_read_only", client=0)]
    steps += [Step.of("unlock", client=0), error(0, "write error", 1), resync(3), error(0, "write error"), lock(1)]
    assert isinstance(machine.replay(steps), list)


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
