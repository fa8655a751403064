"""The scenarios of the search: a sample, and a deep run."""

from itertools import combinations_with_replacement

from hammer2_proofs.threads.interleave import CALLS, LAYOUTS, Scenario

ALL = list(CALLS)
FEW = ["lookup", "scan-shared", "write", "create", "unlink", "move", "disconnect"]
MISSED = [("disconnect", "move"), ("disconnect", "unlink")]
"""Earlier calls, after which node 0 still has a file in a directory that the file has left."""


def pairs(names: list[str]) -> list[tuple[str, ...]]:
    """Return each pair once, and each call beside itself."""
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
    # These are the cases in which F39, F41 and F43 are enough without a guard.
    *(Scenario(("unlink", name), "flat", 1, variant="unguarded") for name in ("create", "lookup", "move")),
    Scenario(("snapshot", "lookup-pfs"), "flat", preemptions=1, variant="unguarded"),
    Scenario(("scan-from-gap", "rename-4-to-7"), "alike", 1, earlier=("rename-4-to-7",), variant="unguarded"),
    Scenario(("lookup-8", "create"), "alike", preemptions=1, variant="second-lookup"),
    Scenario(("lookup-8",), "single", preemptions=0, faults=1, variant="second-lookup"),
    *(Scenario((name,), "alike", preemptions=0, variant="only-shared") for name in ("lookup-8", "scan-shared")),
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
