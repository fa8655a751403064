"""A rewound run of the search for late nodes equals the run of the same plan from the start."""

from collections import defaultdict

import pytest

from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.operations.lateness import checkpoint
from hammer2_proofs.original.operations.lateness.checkpoint import Checkpoint
from hammer2_proofs.original.operations.lateness.comparison import SequentialRuns
from hammer2_proofs.original.operations.lateness.late_programs import LATE_PROGRAMS
from hammer2_proofs.original.operations.lateness.late_run import LateRun
from hammer2_proofs.original.operations.lateness.schedules import (
    Faults,
    PlannedSchedule,
    Size,
    SkippingReplays,
    outcome_of,
    search,
)
from hammer2_proofs.original.operations.lateness.sequential import facts_of
from hammer2_proofs.original.operations.lateness.sizes import DEFAULT
from hammer2_spec.semantics import REPAIRED

SMALL = Size("three masters", calls=1, faults=1, kinds=Faults.OF_NODES | Faults.CANCELLATIONS)


def run_from_the_start(sequential, schedule):
    run = LateRun(sequential.world, sequential.semantics, schedule, SkippingReplays(sequential, schedule))
    violation, _ = outcome_of(run, sequential.program)
    return violation


def ending_of(run):
    return (
        [*run.story],
        [(call.name, call.result) for call in run.calls],
        [(chain.id, chain.refs, chain.locks, chain.error) for chain in run.model.chains],
        [(cluster.id, cluster.refs, cluster.flags, cluster.error) for cluster in run.held],
        [facts_of(run.model, node) for node in run.model.nodes],
    )


@pytest.fixture
def compare(monkeypatch):
    endings = []
    abandon = LateRun.abandon

    def note_ending(run):
        endings.append(ending_of(run))
        abandon(run)

    monkeypatch.setattr(LateRun, "abandon", note_ending)

    def compare(size, names):
        sequential = {
            name: SequentialRuns(LATE_PROGRAMS[name], size.world, REPAIRED) for name in names if size.runs(name)
        }
        seen = defaultdict(set)
        rewound, extensions = [], []
        for result in search(size, {name: LATE_PROGRAMS[name] for name in names}):
            schedule = PlannedSchedule(size, result.plan, seen[result.program])
            violation = run_from_the_start(sequential[result.program], schedule)
            assert endings.pop() == endings.pop(), result
            assert str(violation) == str(result.violation)
            extensions += schedule.extensions
            if result.plan.choices:
                rewound.append(result.plan)
        assert rewound
        assert rewound == extensions

    return compare


@pytest.mark.slow
def test_rewound_runs_equal_runs_from_the_start(compare):
    compare(SMALL, ["snapshot"])


@pytest.mark.long
@pytest.mark.parametrize("size", [*DEFAULT, Size("three masters", calls=1, episodes=2)])
def test_every_rewound_run_of_the_default_search_equals_its_run_from_the_start(compare, size):
    compare(size, LATE_PROGRAMS)


@pytest.mark.slow
def test_a_run_that_cannot_be_saved_is_made_from_the_start(compare):
    unknown = Edit(
        f"{LateRun.__module__}:LateRun.before_call", "self.awaited = set()", "self.awaited, self.new = set(), 1j"
    )
    with injected(unknown):
        compare(SMALL, ["copy"])


def test_the_comparison_notices_state_that_is_not_rewound(compare):
    keeps_additions = Edit(
        f"{checkpoint.__name__}:Checkpoint.restore", "container.clear()", "type(container) is set or container.clear()"
    )
    with injected(keeps_additions), pytest.raises(AssertionError):
        compare(SMALL, ["load"])


def test_a_checkpoint_restores_the_same_objects_each_time():
    data, shared = bytearray(b"old"), []
    root = {"through a tuple": (data,), "shared": shared}
    saved = Checkpoint(root, without=[shared])
    for _ in range(2):
        data += b"er"
        shared.append(root.pop("through a tuple"))
        saved.restore()
        assert root["through a tuple"][0] is data
        assert data == b"old"
    assert len(shared) == 2


def test_a_checkpoint_refuses_state_that_it_cannot_save():
    with pytest.raises(TypeError, match="generator"):
        Checkpoint([(number for number in range(2))])
