"""Run the callers as threads. No run may break the order of locks, hang or leak, and each outcome is a serial one."""

from itertools import combinations_with_replacement

import pytest
from interleave import CALLS, LAYOUTS, READING, Scenario

ALL = [name for name in CALLS if name != "disconnect-1"]
FEW = ["lookup", "scan-shared", "write", "create", "unlink", "move", "disconnect"]
MISSED = [("disconnect", "move"), ("disconnect", "unlink")]
"""Earlier calls, after which node 0 still has a file in a directory that the file has left."""


def pairs(names):
    return list(combinations_with_replacement(names, 2))


def has_a_writer(calls):
    return any(CALLS[name].function not in READING for name in calls)


# The order of locks and the leaks need no second thread, so the sample begins with each call alone.
SAMPLE = [
    *(Scenario((name,), layout, preemptions=0) for name in ALL for layout in LAYOUTS),
    *(Scenario((name,), layout, preemptions=0, faults=1) for name in ALL for layout in ("unlike", "single", "soft")),
    *(Scenario((name,), "unlike", preemptions=0, earlier=earlier) for name in ALL for earlier in MISSED),
    *(Scenario((name,), "soft", preemptions=0, earlier=("move",)) for name in ALL),
    Scenario(("snapshot",), "single", preemptions=0, faults=2),
    Scenario(("lookup",), "unlike", preemptions=0, faults=2),
    # One node is enough to show a lock that is too weak, or is released too early.
    *(Scenario(calls, "single", preemptions=1) for calls in pairs(FEW) if has_a_writer(calls)),
    *(Scenario((name, "rename"), "single", preemptions=1) for name in ALL),
    Scenario(("move", "move-back"), "single"),
    Scenario(("move-a-into-c", "move-b-into-a"), "single"),
    Scenario(("move-up", "scan-b"), "single"),
    Scenario(("walk", "move-a-into-c"), "single"),
    Scenario(("snapshot", "snapshot"), "single"),
    Scenario(("lookup", "lookup"), "single", faults=1),
    # A mark can come at any time.
    *(Scenario((name, "disconnect"), "unlike", preemptions=1) for name in [*FEW, "load", "delete", "snapshot"]),
    Scenario(("load", "disconnect-1"), "flat", preemptions=1, faults=1),
    Scenario(("lookup", "write"), "unlike"),
    Scenario(("lookup", "unlink"), "unlike"),
    Scenario(("lookup-pfs", "snapshot"), "unlike"),
    Scenario(("unlink", "move"), "unlike", preemptions=1),
    Scenario(("walk", "write"), "soft", preemptions=1),
]

TRIPLES = [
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
