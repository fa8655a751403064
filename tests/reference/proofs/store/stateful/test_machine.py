"""The packaged state machine passes on the store, and fails usefully on broken code."""

import gc
import inspect
import re
from collections import Counter
from contextlib import closing, nullcontext
from hashlib import sha256
from random import Random

import pytest
from click.testing import CliRunner
from hypothesis import HealthCheck, Phase, settings
from hypothesis.stateful import run_state_machine_as_test

import find_injected_bugs
from hammer2_cluster.core import host
from hammer2_oracle.selfcheck.fuzz.failed_runs import failed_run
from hammer2_proofs.common.backend import BACKEND
from hammer2_proofs.common.promises import Violation
from hammer2_proofs.store.stateful import __main__ as command
from hammer2_proofs.store.stateful import scenarios
from hammer2_proofs.store.stateful.injected_bugs import SIMULATED, exposes, injected, stored
from hammer2_proofs.store.stateful.machine import ClusterMachine
from hammer2_proofs.store.stateful.model import READ, Change, Model
from hammer2_proofs.store.stateful.programs import Program, drawn
from hammer2_proofs.store.stateful.scenarios import RULES
from hammer2_proofs.store.stateful.simulator import scheduler, thresholds
from hammer2_proofs.store.stateful.system import System
from tests.support.paths import ROOT


def without_the_last_sync():
    return injected("no sync before the acknowledgement")


@pytest.mark.slow
def test_every_rule_is_drawn_with_all_its_arguments():
    rules = {name for name in dir(System) if not name.startswith("_")} - {"finish", "close"}
    only_aimed = {"fault_at"}  # fuzz adds it to the drawn steps
    assert rules == {*RULES} == {rule for seed in range(900) for rule, _ in drawn(seed).steps} | only_aimed
    for rule, arguments in RULES.items():
        assert [*inspect.signature(getattr(System, rule)).parameters][1:] == [*arguments]


def test_every_situation_is_a_rule_of_the_machine():
    rules = {rule.function.__name__ for rule in ClusterMachine.setup_state().rules}
    assert rules == {situation.__name__ for situation in scenarios.ANYWHERE + scenarios.ON_A_NETWORK}


@pytest.mark.slow
def test_failure_carries_a_program_that_reproduces_it():
    limits = settings(
        phases=[Phase.generate],
        database=None,
        report_multiple_bugs=False,
        stateful_step_count=ClusterMachine.rules_per_run,
        backend=BACKEND,
        suppress_health_check=[*HealthCheck],
        deadline=None,
    )
    with without_the_last_sync():
        with pytest.raises(Violation) as caught:
            run_state_machine_as_test(ClusterMachine, settings=limits)
        text = caught.value.__notes__[0]
        assert text.strip().startswith("# This program repeats the failure.\nfrom ")
        assert text.strip().endswith("\nsystem.finish()")
        assert "system = System(masters=" in text
        with pytest.raises(Violation):
            run_printed(text)
    run_printed(text)


def run_printed(program):
    names = {}
    try:
        exec(program, names)  # noqa: S102 - the test is that the printed source runs
    finally:
        names["system"].close()


@pytest.mark.slow
def test_the_search_for_an_injected_bug_returns_a_short_program_that_exposes_it():
    bug = "no sync before the acknowledgement"
    found = find_injected_bugs.search(bug, seed=1, cpu_seconds=300)
    assert exposes(found.program, bug)
    assert len(found.program.steps) <= 2


def test_the_search_for_an_injected_bug_shows_a_failure_that_no_program_repeats(monkeypatch, capsys):
    cpu_seconds = []

    def fail_without_steps(turn, seconds):
        cpu_seconds.append(seconds)
        turn.failed = failed_run(RuntimeError("only this once"))

    monkeypatch.setattr(find_injected_bugs.Turn, "generate", fail_without_steps)
    monkeypatch.setattr(find_injected_bugs.time, "process_time", lambda: sum(cpu_seconds))
    assert find_injected_bugs.search("no sync before the acknowledgement", seed=7, cpu_seconds=1) is None
    assert re.search(r"seed 7 .*only this once", capsys.readouterr().err, re.DOTALL)


@pytest.mark.slow
def test_exhaustive_search_reports_a_failure():
    with without_the_last_sync():
        result = CliRunner().invoke(command.main)
    assert (result.exit_code, result.output.startswith("Reproduce with:")) == (1, True)


@pytest.mark.slow
@pytest.mark.parametrize(("lost", "status"), [(1, 0), (len(SIMULATED) // 2, 1)])
def test_a_few_stored_programs_may_lose_their_bug_without_a_search(monkeypatch, lost, status):
    monkeypatch.setattr(command, "is_still_exposed", lambda bug, _: bug not in [*SIMULATED][:lost])
    result = CliRunner().invoke(command.main, ["--depth=0", "--runs=0", "--bugs"])
    assert (result.exit_code, result.output.count("no longer exposes it")) == (status, lost)


def test_a_livelock_is_a_failure_that_the_store_cannot_catch(monkeypatch):
    with closing(System()) as system:
        monkeypatch.setattr(scheduler, "MAX_TURNS", 5)
        with pytest.raises(Violation, match="livelock"):
            system.change("put", "aa")


@pytest.mark.slow
def test_a_killed_thread_does_not_warn_of_a_coroutine_that_it_has_not_started(recwarn):
    threads = scheduler.Scheduler(Random(0))
    owner = host.Host()

    async def operation():
        pass

    def wait_for_a_turn(_operation):
        threads.block(10)

    threads.spawn(owner, lambda: wait_for_a_turn(operation()))
    threads.run(1)
    threads.kill(owner)
    gc.collect()
    assert (threads.threads, [str(warning.message) for warning in recwarn]) == ([], [])


def test_the_failure_of_a_checker_is_not_taken_for_that_of_a_disk():
    with closing(System()) as system:
        system.world.events.written.listeners.append(lambda *_: 1 // 0)
        with pytest.raises(ZeroDivisionError):
            system.change("put", "aa")


@pytest.mark.slow
def test_an_excuse_expires_and_is_counted():
    def strict_and_all(*steps):
        counts = Counter()
        assert Program((3, 0, 0), steps).outcome(len(steps) + 1, counts).error is None
        return counts["strict changes"], counts["changes"]

    put, failures = ("change", ("put", "aa")), [("fail", (node, "write")) for node in (0, 1)]
    assert strict_and_all(failures[0], put, put) == (2, 2)
    assert strict_and_all(*failures, put, ("recover", ()), ("idle", (1,)), put) == (1, 2)


def test_small_thresholds_reach_the_store_and_are_taken_back():
    from hammer2_cluster.storage.files import file_data

    usual = file_data.RUN_BLOCKS
    with thresholds.applied({place: values[0] for place, values in thresholds.SMALL_VALUES.items()}):
        assert file_data.RUN_BLOCKS == 1
    assert usual == file_data.RUN_BLOCKS > 1


def test_thresholds_keep_the_names_that_saved_failures_depend_on():
    saved = thresholds.as_saved(dict.fromkeys(thresholds.SMALL_VALUES, 1))
    assert sha256(repr(saved).encode()).hexdigest()[:8] == "74c69ca3"  # as in 0.11.0


@pytest.mark.parametrize("outcome", ["refused", "superseded", "lost"])
def test_model_rejects_impossible_reads(outcome):
    model, first, second = Model({}), Change(1, "put", "a", b"1"), Change(2, "put", "a", b"2")
    model.begin(first)
    (model.refused if outcome == "refused" else model.unknown)(first)
    if outcome != "refused":
        model.begin(second)
        model.answered(second, succeeded=True)
    with pytest.raises(Violation):
        model.observed(({} if outcome == "lost" else {("", "a"): b"1"}).__eq__, outcome)


def test_a_read_that_takes_time_may_see_any_moment_since_it_began():
    for seen, is_possible in ((b"0", False), (b"1", True), (b"2", True)):
        model, read = Model({("", "a"): b"0"}), Change(3, READ, "a", b"")
        for change in (Change(1, "put", "a", b"1"), read, Change(2, "put", "a", b"2")):
            model.begin(change)
            if change is not read:
                model.answered(change, succeeded=True)
        with nullcontext() if is_possible else pytest.raises(Violation):
            model.returned(read, {("", "a"): seen}.__eq__, seen)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
def test_a_seed_reproduces_a_run_to_the_byte(seed):
    def outcome():
        with closing(System(*(program := drawn(seed + 1, 8)).setup)) as system:
            for rule, arguments in program.steps:
                getattr(system, rule)(*arguments)
            return system.site.scheduler.now, [disk.image.chunks for disk in system.world.disks()]

    assert outcome() == outcome()


@pytest.mark.slow
def test_the_store_reaches_clocks_threads_and_random_numbers_only_through_its_host():
    direct = re.compile(r"\btime\.\w+\(|threading\.(Thread|R?Lock|Condition|Event)\(|urandom|uuid4")
    package = ROOT / "reference" / "hammer2_cluster"
    users = {str(file.relative_to(package)) for file in package.rglob("*.py") if direct.search(file.read_text())}
    below_the_host = {"core/host.py", "store/network/sockets.py"}
    of_service = {
        "store/service.py",
        "runners/threaded.py",
        "replication/soft.py",
        "storage/device/delays.py",
    }
    assert users == below_the_host | of_service | {"replication/engine.py"}  # its mutex is never held during a wait


def test_every_injected_bug_has_a_stored_program():
    assert sorted(stored()) == sorted(SIMULATED)


@pytest.mark.slow
def test_a_new_mount_does_not_wait_for_a_hung_image():
    with closing(System(3, 0, 2, "local")) as system:
        system.change("put", "aa")
        system.slow_disk(2, 1000, hangs=True)
        system.start(0, "put", "bb", 700, 30, timeout=0.0003)
        system.change("put", "aa")
        assert 1 < system.site.scheduler.now < 2
        system.finish()
