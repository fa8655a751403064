"""The machine and its search pass on the repaired code, and each of their checks can fail."""

from functools import partial

import pytest
from hypothesis import HealthCheck, seed, settings
from hypothesis.stateful import run_state_machine_as_test

from hammer2_cluster.reference import KernelAssert
from hammer2_oracle.selfcheck.fuzz.machines import Turn
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine, search
from hammer2_proofs.original.interleavings.cluster.followed import FollowedCluster
from hammer2_proofs.original.interleavings.cluster.prepared import PREPARED
from tests.support.bug_kit import HALF_IS_A_QUORUM, with_each_of_its_bugs

TWO_FAULTS = Bounds(faults=2, phases=())


def run(steps, bounds=TWO_FAULTS, *, recovers=True):
    machine = InterleavingMachine()
    machine.start(bounds)
    with machine.cluster:
        for step in steps.split("; "):
            rule, *words = step.split()
            getattr(machine, rule)(*({"yes": True}.get(word, int(word) if word.isdigit() else word) for word in words))
            machine.check()
        if recovers:
            machine.recover()
        return machine.cluster.nodes


@pytest.mark.long
def test_random_runs_keep_the_invariants_use_every_rule_and_are_mostly_productive():
    machines = []

    def new_machine():
        machines.append(InterleavingMachine())
        return machines[-1]

    limits = settings(
        max_examples=15,
        deadline=None,
        stateful_step_count=InterleavingMachine.rules_per_run,
        suppress_health_check=list(HealthCheck),
    )
    for number in range(8):  # Hypothesis repeats a cluster many times, and only one in eight has cuts
        run_state_machine_as_test(seed(number)(new_machine), settings=limits)
    assert sum(machine.counts["productive runs"] for machine in machines) > len(machines) / 2
    basic = {"lock", "modify", "unlock", "fail", "reconnect", "resync"}
    extra = {"rollback", "restart", "lock_directory", "create", "delete", "rename", "inspect", "touch", "snapshot"}
    assert {step.rule for machine in machines for step in machine.steps} == basic | extra | {
        "soft_write",
        "merge",
        "move",
        "lock_read_only",
        "read_entries",
        "cut",
        "change",
        "overwrite",
        "disk_error",
    }


@pytest.mark.slow
def test_a_resync_does_not_wait_for_a_superseded_session():
    nodes = run("lock 0; unlock 0; lock 0 yes; lock 1; resync 1; unlock 1; unlock 0", Bounds(masters=1, slaves=1))
    assert nodes[0].state == "in sync"


def test_a_copy_may_end_while_a_new_session_opens():
    steps = "lock 0; unlock 0; resync 3 yes; lock 0; unlock 0; lock 0; lock 1; resync 3"
    assert {node.data for node in run(steps, Bounds(slaves=1))[:3]} == {b"write 2"}


def test_two_masters_that_both_crashed_in_a_read_get_in_sync():
    steps = "fail 0; reconnect 0; lock 0; fail 0 read; unlock 0; fail 1 read; lock 0 yes"
    assert [node.state for node in run(steps, Bounds(masters=2))] == ["in sync"] * 2


def test_a_commit_of_unknown_outcome_may_appear_after_a_reader_has_missed_it():
    nodes = run(
        "lock 1; modify 1; fail 1 reply; fail 0 blocks; fail 2 confirmation; unlock 1; reconnect 0; reconnect 1; "
        "restart; fail 1 blocks; lock 0 yes; unlock 0; lock 0; unlock 0; reconnect 1; reconnect 2",
        recovers=False,
    )
    assert [node.data for node in nodes] == [b"", b"", b"write 1"]


def test_only_a_lock_may_keep_a_reconnected_node_from_voting(monkeypatch):
    run("lock_directory 1 yes; fail 2; reconnect 2; resync 2 yes; fail 2; reconnect 2")
    monkeypatch.setattr("hammer2_cluster.replication.failure.failures.Failures.returned", lambda *_: None)
    with pytest.raises(AssertionError, match="the_focus_is_at_the_quorums_tid"):
        run("fail 2; reconnect 2", recovers=False)


def test_a_focus_on_a_stale_master_violates_the_invariant(monkeypatch):
    machine = InterleavingMachine()
    machine.start(TWO_FAULTS)
    with machine.cluster:
        for take_step in (machine.fail, machine.lock, machine.modify, machine.unlock, machine.reconnect):
            take_step(0)
            machine.check()
        stale_focus = machine.cluster.resolve()._replace(focus=0)
        monkeypatch.setattr(machine.cluster, "resolve", lambda: stale_focus)
        machine.lock(0)
        with pytest.raises(AssertionError, match=r"the focus is 0, but the nodes that qualify are \[1, 2\]"):
            machine.check()


def test_a_reader_may_wait_behind_the_session_of_a_writer_that_has_left():
    run(
        "fail 0; lock 0 yes; fail 2; reconnect 0; lock 1; fail 0 confirmation; reconnect 2; unlock 1; "
        "lock_directory 1 yes"
    )


def test_a_reader_must_not_wait_for_a_reader(monkeypatch):
    monkeypatch.setattr("hammer2_cluster.original.contracts._met_by_runner", lambda *_: frozenset())
    steps = "lock_directory 0 yes; lock_directory 1 yes"
    run(steps)
    with (
        injected(
            Edit(
                "hammer2_cluster.original.locking:lock",
                "on.chains.lock(deref(items[i].chain), how)",
                "on.chains.lock(deref(items[i].chain), how & ~Resolve.SHARED)",
            ),
            with_contracts=True,
        ),
        pytest.raises(AssertionError, match="all others only read"),
    ):
        run(steps)


async def succeeds(*_):
    return 0


@pytest.mark.parametrize(
    ("target", "replacement", "steps", "invariant"),
    [
        ("storage.files.directory.modsync", succeeds, "lock 0; modify 0", "nothing_is_written"),
        ("storage.tree.locks.ChainLock._is_free_for", lambda *_: True, "lock 0 yes; lock 1", "an_exclusive_lock"),
        ("reference.disk.Disk.sync", succeeds, "lock 0; modify 0; unlock 0", "every_majority"),
        (
            "replication.engine.Engine.is_in_sync",
            lambda *_: True,
            "fail 0; lock 1; modify 1; unlock 1; reconnect 0",
            "a_resynchronized",
        ),
        (
            "replication.engine.Engine.is_in_sync",
            lambda *_: True,
            "fail 0; lock 1; unlock 1; reconnect 0",
            "a_node_in_sync",
        ),
        ("replication.state.writer_queue.WriterQueue.leave", lambda *_: None, "lock 1", "a_sound_quorum"),
        ("storage.tree.chains.StoredChains.drop", lambda *_: None, "lock 0; inspect 0; unlock 0", "unlocking_releases"),
    ],
)
def test_each_invariant_can_fail(monkeypatch, target, replacement, steps, invariant):
    run(steps)
    monkeypatch.setattr(FollowedCluster, "require_the_protocol", lambda _: None)  # it finds a lost sync a step earlier
    monkeypatch.setattr(f"hammer2_cluster.{target}", replacement)
    with pytest.raises(AssertionError, match=rf"^{invariant}\w+ is violated"):
        run(steps)


@pytest.mark.long
def test_the_program_of_the_search_runs_as_printed():
    result = search(TWO_FAULTS, "repaired,-rechecked_write")
    assert result.depth == 4
    with pytest.raises(KernelAssert, match="L1274"):
        exec(result.program, {})  # noqa: S102 - our own output


@pytest.mark.long
def test_hypothesis_shrinks_a_failure_to_a_program(monkeypatch):
    run("check")
    monkeypatch.setattr("hammer2_cluster.storage.tree.chains.StoredChains.drop", lambda *_: None)
    limits = settings(deadline=None, database=None, report_multiple_bugs=False, stateful_step_count=6)
    with pytest.raises(AssertionError) as caught:
        run_state_machine_as_test(InterleavingMachine, settings=limits)
    [program] = [note for note in caught.value.__notes__ if note.startswith("\n# ")]
    assert program.count("machine.") == 2
    with pytest.raises(AssertionError, match="unlocking_releases_everything"):
        exec(program, {})  # noqa: S102 - our own output


@pytest.mark.slow
@pytest.mark.parametrize("as_test_case", [False, True])
def test_a_test_of_hypothesis_ends_at_its_first_failure_with_a_short_program(monkeypatch, as_test_case):
    machines = []

    class Counted(InterleavingMachine):
        def __init__(self):
            super().__init__()
            machines.append(self)

    limits = Counted.TestCase.settings = settings(
        deadline=None, database=None, stateful_step_count=15, suppress_health_check=list(HealthCheck)
    )
    test = Counted.TestCase().runTest if as_test_case else partial(run_state_machine_as_test, Counted, settings=limits)
    monkeypatch.setattr("hammer2_cluster.replication.failure.failures.Failures.returned", lambda *_: None)
    with pytest.raises(AssertionError, match="is violated") as caught:
        test()
    assert [machine.counts["whole runs"] for machine in machines[:-1]] == [1] * (len(machines) - 1)
    assert not any("ticket" in note for note in caught.value.__notes__)
    [program] = [note for note in caught.value.__notes__ if note.startswith("\n# ")]
    assert program.count("\nmachine.") <= 6
    with pytest.raises(AssertionError, match="is violated"):
        exec(program, {})  # noqa: S102 - our own output


@pytest.mark.parametrize(
    "bounds", ["original", Bounds(faults=-1), Bounds(phases="header"), Bounds(phases=("x",)), Bounds(extras=("x",))]
)
def test_wrong_bounds_are_an_error_and_not_a_finding(bounds):
    with pytest.raises((TypeError, ValueError), match="must be"):
        search(bounds, depth=1)


@pytest.mark.slow
def test_the_search_merges_nothing():
    # Two kinds of lock, an unlock after each, and two kinds of lock again.
    result = search(Bounds(masters=1, clients=1, writes=0, faults=0), depth=3)
    assert (result.error, result.steps) == ("", 2 + 2 + 4)


def test_half_of_the_masters_is_no_quorum_even_without_contracts(monkeypatch):
    monkeypatch.setattr("hammer2_cluster.original.contracts._met_by_runner", lambda *_: frozenset())
    with (
        injected(HALF_IS_A_QUORUM, with_contracts=True),
        pytest.raises(AssertionError, match="the_focus_is_at_the_quorums_tid"),
    ):
        run("lock 0; fail 0; fail 1", Bounds(masters=4), recovers=False)


@pytest.mark.slow
def test_the_prepared_states_are_as_their_names_say():
    def written_nodes(prepared):
        machine = InterleavingMachine()
        machine.start(prepared.bounds)
        with machine.cluster:
            for step in prepared.steps:
                machine.take(step)
            disks = map(machine.cluster.entries, range(len(machine.cluster.nodes)))
            return [node for node, entries in enumerate(disks) if entries[b"file"] or b"e2" in entries]

    ordinary = [[1, 2], [0], [0], [1, 2], [0], [], [1, 2], [0, 1], [0], [1, 2], [0]]
    assert list(map(written_nodes, PREPARED)) == [*ordinary, [], [0, 1, 2], [0, 1, 2], [0]]


@pytest.mark.long
@with_each_of_its_bugs
def test_a_bug_is_found_from_a_prepared_state(bug):
    with bug.injected(with_contracts=True):
        failures = (prepared.search(depth=1).failure for prepared in PREPARED)
        assert any(bug.shows in str(failure.error) for failure in failures if failure)


@pytest.mark.long
def test_fuzz_shortens_a_failure_and_keeps_its_replay():
    turn = Turn("interleavings", seed=1)
    with injected(HALF_IS_A_QUORUM, with_contracts=True):
        turn.run(seconds=600)
    assert turn.failure.report.count("\nmachine.") <= 8
    assert "--replay" in turn.failure.command


@pytest.mark.slow
def test_a_soft_master_is_mounted_again_however_often_soft_writes_interrupt_its_resync():
    machine = InterleavingMachine()
    machine.start(Bounds(soft_masters=1))
    machine.lock(1)
    machine.resync(3, halfway=True)
    machine.fail(1, "reply")
    machine.fail(2, "header")
    machine.unlock(1)
    machine.reconnect(2)
    machine.lock_directory(1, shared=True)
    machine.soft_write(0, 3)
    machine.resync(2)
    machine.soft_write(0, 3)
    machine.soft_write(0, 3)
    machine.unlock(1)
    assert 3 in machine.cluster.mounted_nodes
    machine.check()
