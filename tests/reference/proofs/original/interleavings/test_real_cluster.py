"""The absences and the other searches reach what they name, and each can fail with a short program."""

from itertools import combinations

import pytest

from hammer2_cluster.reference import NodeState
from hammer2_cluster.reference.stepping import SteppedEngine
from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine, parts
from hammer2_proofs.original.interleavings import __main__ as command
from hammer2_proofs.original.interleavings.cluster import absences
from hammer2_proofs.original.interleavings.cluster.absences import SHAPES, THREE_MASTERS, Absence, Coverage, absences_of
from hammer2_proofs.original.interleavings.cluster.prepared import BESIDE_A_LATE_MASTER
from tests.support.bug_kit import BUGS, with_each_of_its_bugs

SEED = 1
SHAPE = SHAPES[THREE_MASTERS]
TABLES = absences.ways_of_leaving(SHAPE), absences.events(SHAPE), absences.ways_of_returning(SHAPE)


def test_the_absences_have_every_pair_of_parts_or_every_part():
    pairs = list(absences_of(THREE_MASTERS, Coverage.PAIRS))
    for one, other in combinations(range(len(TABLES)), 2):
        found = {(absence[1 + one], absence[1 + other]) for absence in pairs}
        assert len(found) == len(TABLES[one]) * len(TABLES[other])
    for shape in (*SHAPES, *absences.WITH_A_READER):
        _, *parts = zip(*absences_of(shape, Coverage.PARTS if shape == THREE_MASTERS else Coverage.ONCE), strict=True)
        assert [*map(set, parts)] == [*map(set, TABLES)]


@pytest.mark.slow
@pytest.mark.parametrize("leaving", TABLES[0])
def test_each_way_of_leaving_makes_the_node_miss_a_write(leaving):
    machine = Absence(THREE_MASTERS, leaving, "nothing", "is copied to").new_machine(SEED)
    with machine.cluster as cluster:
        for step in (*TABLES[0][leaving], *TABLES[1]["a write"]):
            if step in machine.enabled_steps():
                machine.take(step)
        absent, *others = cluster.nodes
        assert all(absent.tid < other.tid and absent.data != other.data for other in others)
        assert cluster.late_nodes == ([0] if leaving == "is late" else [])
        assert (absent.state is NodeState.FAILED) == leaving.startswith("crashes")
        assert not cluster.planned_failures


@pytest.mark.slow
@pytest.mark.parametrize("meanwhile", TABLES[1])
def test_no_step_of_an_event_is_left_out(meanwhile):
    absence = Absence(THREE_MASTERS, "crashes", meanwhile, "is copied to")
    machine = absence.new_machine(SEED)
    machine.replay(absence.steps(), recovers=False)
    assert "\n".join(map(str, TABLES[1][meanwhile])) in "\n".join(map(str, machine.steps))


@pytest.mark.long
@with_each_of_its_bugs
def test_an_absence_shows_a_bug(bug):
    absence = {
        "a moved entry keeps its tid": ("crashes", "a move by rename", "is copied to"),
        "a resync keeps a lost snapshot": ("crashes with a snapshot that no other has", "a write", "is copied to"),
        "a copied snapshot does not count its blocks": (
            "crashes",
            "an indirect block that only a snapshot keeps",
            "is copied to",
        ),
        "a resync removes only two entries": ("crashes", "deletions", "is copied to"),
        "a promise is not stored": ("crashes in a recovery that has adopted its version", "restarts", "is copied to"),
        "a worker counts the crashes of its node": ("crashes", "a write", "crashes in one copy after another"),
        "a resync does not copy the check algorithm": ("crashes", "several writes", "is copied to"),
    }[bug.name]
    with bug.injected(with_contracts=True):
        failure = Absence(THREE_MASTERS, *absence).failure(SEED)
        with pytest.raises(AssertionError, match=bug.shows):
            exec(failure.program, {})  # noqa: S102 - our own output
    assert failure.report("here").startswith(f"Broken rule: {bug.shows}")


@pytest.mark.long
@pytest.mark.parametrize(
    "name", [name for name, bug in BUGS.items() if bug.check == test_an_absence_shows_a_bug.__name__]
)
def test_the_absences_of_the_standard_run_find_the_bug(name):
    standard = [part for part in command.STANDARD if isinstance(part, parts.Absences)]
    with BUGS[name].injected(with_contracts=True):
        assert any(run() for part in standard for run in part.runs().runs)


@with_each_of_its_bugs
def test_a_reader_that_overtakes_a_flush_leaves_the_late_master_in_sync(bug, monkeypatch):
    # The store's nodes let any client overtake. Those of the reference cluster let only the holder of a lock.
    monkeypatch.setattr(SteppedEngine, "_holds_a_lock", lambda *_: True)

    def overtake():
        machine = InterleavingMachine()
        machine.start(Bounds(clients=3, writes=2, phases=(), extras=("read_only",)))
        machine.lock_read_only(client=2)
        machine.lock(client=0)
        machine.modify(client=0)
        machine.unlock(client=0)
        machine.lock(client=1, shared=True)
        machine.recover()

    overtake()
    with bug.injected(with_contracts=True), pytest.raises(AssertionError, match=bug.shows):
        overtake()


@pytest.mark.long
@with_each_of_its_bugs
def test_a_bug_is_found_beside_a_late_master(bug):
    assert parts.Replay(BESIDE_A_LATE_MASTER, depth=1) in command.STANDARD
    with bug.injected(with_contracts=True):
        failure = next(filter(None, (prepared.search(1).failure for prepared in BESIDE_A_LATE_MASTER)))
        with pytest.raises(AssertionError, match=bug.shows):
            exec(failure.program, {})  # noqa: S102 - our own output
    exec(failure.program, {})  # noqa: S102 - our own output


@pytest.mark.long
@with_each_of_its_bugs
def test_a_bug_is_found_on_a_full_disk(bug):
    assert parts.Interface.FULL_DISKS in command.STANDARD
    with bug.injected(with_contracts=True):
        failures = filter(None, (case.failure() for case in reversed(parts.Interface.FULL_DISKS.cases())))
        assert any(type(failure.error).__name__ == bug.shows for failure in failures)


@pytest.mark.parametrize("part", [*parts.Trees])
@pytest.mark.parametrize("count", [1, 100, 101, 1250])
def test_the_sample_and_the_rest_of_a_part_have_each_run_once(monkeypatch, part, count):
    monkeypatch.setattr(parts.Trees, "runs", lambda _: parts.Runs("", "trees", range(count)))
    sample, rest = ([run for piece in pieces for run in piece.runs] for pieces in parts.sample_and_rest(part))
    assert sorted(sample + rest) == [*range(count)]
    assert count / 10 <= len(sample) < count / 5 + 1
