"""Hypothesis runs of the packaged state machine. The mutation tests of the replication code rely on them."""

import pytest
from hypothesis import seed, settings
from hypothesis.stateful import run_state_machine_as_test

from hammer2_cluster.replication.state.control import STEPS, Control
from hammer2_proofs.common.backend import BACKEND
from hammer2_proofs.store.stateful.machine import ClusterMachine

PARTS, RUNS = {"fuzz": (1, 200), "nightly": (50, 200)}.get(settings.get_current_profile_name(), (2, 25))
RARE = {"Begin", "FreeSpace", "NoSpace", "NoSpaceForCopy", "Read", "SyncRefused"}
"""Protocol actions that random runs seldom or never take."""
FAULTS = {"FlushFail", "GiveUp", "Preempt", "SyncInterrupt", "WriteFail"}
"""Actions that need a fault at one moment, which a few short runs may miss."""


@pytest.mark.long
@pytest.mark.hypothesis
@pytest.mark.claims("C80", "C90", "C97")
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("part", range(PARTS))
def test_nothing_acknowledged_is_lost_and_the_store_recovers(part, run_seed, monkeypatch):
    taken, attempt = set(), Control.attempt

    def recorded(self, action, *indices, **options):
        if happened := attempt(self, action, *indices, **options):
            taken.add(action)
        return happened

    monkeypatch.setattr(Control, "attempt", recorded)
    machine = seed(f"{run_seed}, part {part}")(type("Part", (ClusterMachine,), {})) if PARTS > 1 else ClusterMachine
    # The default backend draws constants from the loaded modules, so the actions taken would depend on earlier tests.
    limits = settings(max_examples=RUNS, stateful_step_count=ClusterMachine.rules_per_run, backend=BACKEND)
    run_state_machine_as_test(machine, settings=limits)
    assert {*STEPS} - RARE - (FAULTS if RUNS < 100 else set()) <= taken
