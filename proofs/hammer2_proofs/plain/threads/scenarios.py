"""Run the callers as threads. No run may break the order of locks, hang or leak, and each outcome is a serial one."""

from itertools import combinations_with_replacement

import callers
import pytest
from test_duties import Unchecked, parent_without_a_guard, scan_without_a_guard, snapshot_without_a_guard

from hammer2_plain import locking
from hammer2_proofs.plain.threads.interleave import CALLS, LAYOUTS, Scenario
from hammer2_spec.vocabulary import Lookup, Resolve

ALL = list(CALLS)
FEW = ["lookup", "scan-shared", "write", "create", "unlink", "move", "disconnect"]
MISSED = [("disconnect", "move"), ("disconnect", "unlink")]
"""Earlier calls, after which node 0 still has a file in a directory that the file has left."""


def pairs(names):
    return list(combinations_with_replacement(names, 2))


OBSERVED = [
    ("create", "scan-shared", "lookup-a"),
    ("move", "scan-shared", "scan-b"),
    ("delete", "lookup", "lookup-8"),
    ("lookup", "unlink", "write"),
]

# The order of locks and the leaks need no second thread, so the sample begins with each call alone.
SAMPLE = [
    *(Scenario((name,), layout, preemptions=0) for name in ALL for layout in LAYOUTS),
    *(Scenario((name,), layout, preemptions=0, faults=1) for name in ALL for layout in ("unlike", "single", "soft")),
    *(Scenario((name,), "unlike", preemptions=0, earlier=earlier) for name in ALL for earlier in MISSED),
    *(Scenario((name,), "soft", preemptions=0, earlier=("move",)) for name in ALL),
    Scenario(("snapshot",), "single", preemptions=0, faults=2),
    Scenario(("lookup",), "unlike", preemptions=0, faults=2),
    Scenario(("unlink",), "flat", preemptions=0, earlier=("unlink", "rename-4-to-1")),
    *(Scenario((name, "unlink"), "unlike", preemptions=0, faults=1) for name in ("rename", "move", "create")),
    # One node is enough to show a lock that is too weak, or is released too early.
    *(Scenario(calls, "single", preemptions=1) for calls in pairs(ALL) if set(calls) & {"write", "rename", "move"}),
    *(Scenario(calls, "single", preemptions=1) for calls in pairs(["create", "delete", "unlink", "scan-shared"])),
    Scenario(("move", "move-back"), "single"),
    Scenario(("move-a-into-c", "move-b-into-a"), "single"),
    Scenario(("move-up", "scan-b"), "single"),
    Scenario(("walk", "move-a-into-c"), "single"),
    Scenario(("snapshot", "snapshot"), "single"),
    Scenario(("lookup", "lookup"), "single", faults=1),
    # Two later calls, one after the other, see whether a call has taken effect at one moment.
    *(Scenario(calls, "single", preemptions=1) for calls in OBSERVED),
    # A mark can come at any time.
    *(Scenario((name, "disconnect"), "unlike", preemptions=1) for name in [*FEW, "load", "delete", "snapshot"]),
    Scenario(("load", "disconnect-1"), "flat", preemptions=1, faults=1),
    Scenario(("lookup", "write"), "unlike"),
    Scenario(("lookup", "unlink"), "unlike"),
    Scenario(("lookup-pfs", "snapshot"), "unlike"),
    Scenario(("unlink", "move"), "unlike", preemptions=1),
    Scenario(("unlink", "rename-in-b"), "unlike", preemptions=1, earlier=("disconnect", "move")),
    Scenario(("walk", "write"), "soft", preemptions=1),
]

TRIPLES = [
    *OBSERVED,
    ("lookup", "scan-shared", "create"),
    ("walk", "write", "rename"),
    ("unlink", "move", "move-back"),
    ("unlink", "move", "disconnect"),
    ("scan-b", "move-up", "move-b-into-a"),
    ("lookup-pfs", "snapshot", "move"),
]
DEEP = [
    *(Scenario(calls, layout) for calls in pairs(ALL) for layout in ("unlike", "single", "soft")),
    *(Scenario(calls, layout, 1) for calls in pairs(FEW) for layout in ("alike", "flat", "slave", "soft-slave")),
    *(Scenario(calls, "unlike", 1, earlier=earlier) for calls in pairs(FEW) for earlier in MISSED),
    *(Scenario(calls, layout, 1, faults=1) for calls in pairs(FEW) for layout in ("unlike", "single", "soft")),
    Scenario(("walk", "write"), "soft", preemptions=1, faults=2),
    Scenario(("lookup-pfs", "snapshot"), "unlike", preemptions=1, faults=1),
    *(Scenario(calls, "unlike", preemptions=1) for calls in TRIPLES),
    *(Scenario(calls, "single") for calls in TRIPLES),
]


@pytest.mark.parametrize("scenario", SAMPLE, ids=str)
def test_sample(scenario, chosen_callers, assert_all_schedules_pass):
    assert_all_schedules_pass(scenario, chosen_callers)


@pytest.mark.deep
@pytest.mark.parametrize("scenario", DEEP, ids=str)
def test_deep(scenario, chosen_callers, assert_all_schedules_pass):
    assert_all_schedules_pass(scenario, chosen_callers)


# A guard hides the order in which an operation locks the same chains again. So these tests have no guards, and take
# the cases in which F39, F41 and F43 are enough.


def lookup_after_another(below, directory, key):
    """Leave the indirect block of key 0 for the directory, in a cluster that has a second reference."""
    with callers.Held(below) as held:
        cparent = held.add(locking.copy(below, directory))
        callers.check(locking.lock(below, cparent, Resolve.ALWAYS | Resolve.SHARED | Resolve.NOREF))
        locking.ref(below, cparent)
        held.add(cparent)
        held.release(callers.find_existing(held, cparent, 0, Lookup.SHARED))
        found = callers.find(held, cparent, key, Lookup.SHARED)
        return None if found is None else callers.data_of(found)


@pytest.fixture
def without_guards(monkeypatch):
    monkeypatch.setattr(callers, "lock_with_parent", parent_without_a_guard)
    monkeypatch.setattr(callers, "snapshot", snapshot_without_a_guard)
    monkeypatch.setattr(callers, "scan", scan_without_a_guard)


@pytest.mark.usefixtures("without_guards")
@pytest.mark.parametrize(
    "scenario",
    [
        Scenario(("unlink", "create"), "flat", preemptions=1),
        Scenario(("unlink", "lookup"), "flat", preemptions=1),
        Scenario(("unlink", "move"), "flat", preemptions=1),
        Scenario(("snapshot", "lookup-pfs"), "flat", preemptions=1),
        Scenario(("scan-from-gap", "rename-4-to-7"), "alike", preemptions=1, earlier=("rename-4-to-7",)),
    ],
    ids=str,
)
def test_an_operation_without_a_guard(scenario, assert_all_schedules_pass):
    assert_all_schedules_pass(scenario, callers, Unchecked)


@pytest.mark.parametrize(
    "scenario",
    [Scenario(("lookup-8", "create"), "alike", preemptions=1), Scenario(("lookup-8",), "single", 0, faults=1)],
    ids=str,
)
def test_a_second_lookup_without_a_guard(scenario, monkeypatch, assert_all_schedules_pass):
    monkeypatch.setattr(callers, "lookup", lookup_after_another)
    assert_all_schedules_pass(scenario, callers, Unchecked)


class OnlyShared(Unchecked):
    def chain_lock(self, chain, how):
        if not how & Resolve.SHARED:
            self.schedule.fail(f"a shared search locks {chain} exclusively")
        super().chain_lock(chain, how)


@pytest.mark.parametrize("name", ["lookup-8", "scan-shared"])
def test_a_shared_search_takes_only_shared_locks(name, monkeypatch, assert_all_schedules_pass):
    monkeypatch.setattr(callers, "lookup", lookup_after_another)
    assert_all_schedules_pass(Scenario((name,), "alike", preemptions=0), callers, OnlyShared)
