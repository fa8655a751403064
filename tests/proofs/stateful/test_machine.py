"""The packaged state machine passes on the real code, and fails usefully on broken code."""

import re
from contextlib import closing, nullcontext

import pytest
from click.testing import CliRunner
from hypothesis import Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from hammer2_proofs import hunt_survivors
from hammer2_proofs.stateful.__main__ import main
from hammer2_proofs.stateful.injected_bugs import BUGS, SEARCHED, injected, stored
from hammer2_proofs.stateful.machine import ClusterMachine
from hammer2_proofs.stateful.model import READ, Change, Model, Violation
from hammer2_proofs.stateful.programs import LOCAL_RULES, RULES, SMALL, Program, mixed
from hammer2_proofs.stateful.system import System
from tests.support.paths import ROOT


def without_the_last_sync():
    return injected("no sync before the acknowledgement")


def test_every_rule_is_drawn_and_enumerated():
    rules = {name for name in dir(System) if not name.startswith("_")} - {"finish", "close"}
    assert rules == {*RULES} == {rule for seed in range(900) for rule, _ in mixed(seed).steps}
    assert {*LOCAL_RULES} == {rule for rule, _ in SMALL}


def test_failure_carries_a_program_that_reproduces_it():
    with without_the_last_sync():
        with pytest.raises(Violation) as caught:
            run_state_machine_as_test(
                ClusterMachine, settings=settings(phases=[Phase.generate], database=None, report_multiple_bugs=False)
            )
        program = caught.value.__notes__[0].removeprefix("Reproduce with:")
        with pytest.raises(Violation):
            exec(program, {})  # noqa: S102 - the program under test
    exec(program, {})  # noqa: S102 - passes without the bug


def test_exhaustive_search_reports_a_failure():
    with without_the_last_sync():
        result = CliRunner().invoke(main)
    assert (result.exit_code, result.output.startswith("Reproduce with:")) == (1, True)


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


@pytest.mark.slow
def test_hunt_for_mutants_counts_runs_and_reports_a_failure(monkeypatch):
    assert hunt_survivors.bad_day(2, 0) == ("", 2)
    monkeypatch.setattr(hunt_survivors, "STEPS", 2)
    monkeypatch.setattr(System, "finish", lambda _: 1 // 0)
    assert hunt_survivors.bad_day(2, 0)[0].startswith("ZeroDivisionError")


def test_a_read_that_takes_time_may_see_any_moment_since_it_began():
    for seen, is_possible in ((b"0", False), (b"1", True), (b"2", True)):
        model, read = Model({("", "a"): b"0"}), Change(3, READ, "a", b"")
        for change in (Change(1, "put", "a", b"1"), read, Change(2, "put", "a", b"2")):
            model.begin(change)
            if change is not read:
                model.answered(change, succeeded=True)
        with nullcontext() if is_possible else pytest.raises(Violation):
            model.returned(read, {("", "a"): seen}.__eq__, seen)


@pytest.mark.parametrize("seed", range(4))
def test_a_seed_reproduces_a_run_to_the_byte(seed):
    def outcome():
        with closing(System(*(program := mixed(seed)).setup)) as system:
            for rule, arguments in program.steps:
                getattr(system, rule)(*arguments)
            return system.site.scheduler.now, [it.stable() for it in system.site.drives.all()]

    assert outcome() == outcome()


def test_the_store_reaches_clocks_threads_and_random_numbers_only_through_its_host():
    direct = re.compile(r"\btime\.\w+\(|threading\.(Thread|R?Lock|Condition|Event)\(|urandom|uuid4")
    package = ROOT / "impl" / "hammer2_cluster"
    users = {str(it.relative_to(package)) for it in package.rglob("*.py") if direct.search(it.read_text())}
    below_the_host = {"core/host.py", "network/sockets.py"}
    of_service = {"service.py", "runners/threaded.py", "replication/soft.py", "device/delays.py"}
    assert users == below_the_host | of_service | {"replication/engine.py"}  # its mutex is never held during a wait


def test_every_injected_bug_has_a_stored_program():
    assert sorted(stored()) == sorted(BUGS)


@pytest.mark.parametrize("bug", stored())
def test_a_stored_program_is_part_of_the_random_program_of_its_seed(bug):
    generator, seed, program = stored()[bug]
    generate, seeds = SEARCHED[generator]
    steps = iter(generate(seed).steps)
    assert seed in seeds
    assert program.setup == generate(seed).setup
    assert all(step in steps for step in program.steps)


@pytest.mark.parametrize("bug", BUGS)
def test_edits_of_an_injected_bug_apply(bug):
    with injected(bug):
        pass


def test_a_read_survives_a_queued_write_that_fails_during_it():
    with closing(System(2, 0, 106, "local")) as system:
        system.glitch(0, "write", 11)
        system.change("put", "bb", 66000, 0)
        system.read(0)
        system.squeeze(0)
        system.squeeze(1)
        system.glitch(0, "write", 12)
        system.change("put", "bb", 66000, 0)
        system.finish()
        assert system.site.scheduler.now > 0


@pytest.mark.slow
def test_a_healed_node_loses_its_note_though_its_short_queue_has_it_evicted():
    assert mixed(80).failure() is None


def test_replace_of_a_deleted_image_survives_a_probe_that_fails_just_before_it():
    steps = ("read", (1,)), ("burst", (0, 700, 0.002)), ("delete_image", (3, 1, False))
    assert Program((3, 1, 1023, "network"), steps).failure() is None


def test_a_new_mount_does_not_wait_for_a_hung_image():
    with closing(System(3, 0, 2, "local")) as system:
        system.change("put", "aa")
        system.slow_disk(2, 1000, hangs=True)
        system.start(0, "put", "bb", 700, 30, timeout=0.0003)
        system.change("put", "aa")
        assert 1 < system.site.scheduler.now < 2
        system.finish()
