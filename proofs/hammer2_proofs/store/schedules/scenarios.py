"""The scenarios of the schedule explorer.

A scenario bounds one search of the store's own code. Its positional arguments are a name, the operations of each
client, the number of faults, and their kinds. For example, ``(WR, W)`` means that one client writes and then reads,
while another writes. ``world.Scenario`` explains the other options.
"""

from typing import Final

from hammer2_proofs.store.schedules.world import ANY, Scenario

W: Final = ("write",)
R: Final = ("read",)
WL: Final = ("write", "lock")
RR: Final = ("read", "read")
WW: Final = ("write", "write")
WR: Final = ("write", "read")
RW: Final = ("read", "write")
L: Final = ("lock",)
REPLACE: Final = ("replace",)
RECORD: Final = ("record",)
"""Records replaced media. If there are none, it only opens a session."""
WRITE_AND_RECORD: Final = ("write", "record")
OF_DEVICES: Final = ("read-error", "write-error")
"""With ``every_call``, write errors also cover syncs."""

STANDARD: Final = (
    Scenario("one-write-with-a-delay", (W,), faults=1, delays=1),
    Scenario("a-read-after-a-cancelled-write", (WR,), 1, ("cancel",), watched=True, pausing=True, delays=0),
    Scenario("every-call-fails", (W,), 1, OF_DEVICES, every_call=True, masters=2),
    Scenario("two-failures-under-a-read", (R,), faults=2),
    Scenario("two-operations-and-resynchronization", (WW,), faults=1, watched=True, delays=0, pausing=True),
    Scenario("a-new-medium", (WRITE_AND_RECORD,), faults=1, kinds=("new-medium",), watched=True, delays=0),
    Scenario("a-full-node", (W,), faults=1, kinds=("full", "no-room"), watched=True, delays=0),
    Scenario("a-copy-finds-no-room", (W,), faults=2, kinds=("no-room",), watched=True, delays=0),
    Scenario("two-reads-fail", (R,), faults=2, kinds=("read-error",), watched=True),
    Scenario("two-reads-fail-under-a-write", (W,), faults=2, kinds=("read-error",), watched=True, delays=0),
    Scenario("a-file-cannot-be-replaced", (REPLACE,), 1, ("write-error",), masters=2),
    Scenario("a-pass-is-refused", (RECORD, RECORD), 1, ("gone",), masters=2, watched=True, struck_only=True),
    Scenario("two-writes-count-as-one", (WW,), 1, ("write-error",), masters=2, told_apart=1),
    Scenario("a-write-is-made-again", (W,), 2, ("write-error",), masters=2, watched=True, delays=0, again=True),
    Scenario("two-writes-are-made-again", (W, W), 1, ("write-error",), masters=2, watched=True, delays=0, again=True),
    Scenario("power-loss-and-restart", (W,), 1, ("power-loss", "sync-error"), watched=True, delays=0, restarts=True),
    Scenario("a-slave", (W,), 1, ("gone", "write-error"), masters=2, slaves=1, watched=True, delays=0, restarts=True),
    Scenario("a-file-is-removed", (("create", "remove"),), 1, ("write-error",), watched=True, delays=0),
    Scenario("a-snapshot-is-copied", (("snapshot",),), 1, ("write-error", "cancel"), watched=True, delays=0),
    Scenario("a-snapshot-is-deleted", (("snapshot", "delete snapshot"),), 1, ("write-error",), watched=True, delays=0),
    Scenario(
        "a-resync-saves-checkpoints", (("create",),), 1, ("write-error",), watched=True, delays=0, checkpoints=True
    ),
)
"""Part of ``verify``."""

SHORT: Final = (
    Scenario("two-writers-and-a-pass", (W, W), 1, ("gone",), masters=2, watched=True, struck_only=True, delays=1),
    Scenario("write-and-read-on-two-nodes", (W, R), faults=1, masters=2),
    Scenario("a-read-during-a-write", (W, R), faults=1, kinds=("cancel",), masters=2, pausing=True),
    Scenario("answers-in-flight", (W,), faults=1, masters=2, in_flight=True),
    Scenario("a-replaced-file-is-copied", (REPLACE,), 1, ("gone",), watched=True, struck_only=True, delays=0),
    Scenario("a-node-comes-back", (WR,), faults=1, masters=2, watched=True, struck_only=True),
    Scenario("a-file-is-replaced", (REPLACE,), faults=1, masters=2),
    Scenario("more-writes-than-are-told-apart", (WW,), faults=1, masters=2, told_apart=1),
    Scenario("a-pass-is-cut-short", (W,), faults=2, kinds=("write-error",), watched=True, delays=0),
    Scenario("two-clients-lose-two-nodes", (L, R), faults=2, kinds=("gone",)),
)
"""Too slow for ``verify``, at some seconds each."""

COMPLETE: Final = (
    Scenario("one-write", (W,), faults=1),
    Scenario("two-clients-on-two-nodes", (W, W), faults=1, masters=2),
    Scenario("a-node-is-away", (WR,), 1, ("gone",), masters=2, watched=True, struck_only=True),
    Scenario("four-masters", (W,), 2, ("write-error",), masters=4, delays=0, restarts=True),
    Scenario("two-writers-and-resync", (W, W), faults=1, watched=True, delays=0),
    Scenario("two-writers-and-a-returning-node", (W, W), 1, ("gone",), watched=True, delays=1),
    *SHORT,
)
"""Explored completely by ``verify --deep``."""

DEEP: Final = (
    Scenario("two-clients-two-operations", (WR, RR), faults=1),
    Scenario("two-operations-one-resynchronization", (WL,), faults=1, watched=True, struck_only=True),
    Scenario("reads-between-writes", (WR, W), faults=1, kinds=("cancel",), masters=2, pausing=True),
    Scenario("answers-in-flight-on-three-nodes", (R,), faults=1, in_flight=True),
    Scenario("every-call-fails-on-three-nodes", (W,), 1, OF_DEVICES, every_call=True),
    Scenario("every-call-fails-and-is-mended", (WR,), 1, OF_DEVICES, every_call=True, masters=2, watched=True),
    Scenario("two-writers-and-resync-1", (W, W), faults=1, watched=True, delays=1),
    Scenario("two-failures-under-a-write", (W,), faults=2),
    Scenario("two-writes", (WW,)),
    Scenario("two-clients", (W, W)),
    Scenario("write-and-read", (W, R)),
    Scenario("two-by-two", (WR, RW)),
    Scenario("two-by-two-on-two-nodes", (WW, WR), faults=1, masters=2),
    Scenario("answers-in-flight-on-two-nodes", (W, W), faults=1, masters=2, in_flight=True),
    Scenario("two-by-two-1", (WW, WR), faults=1, delays=1),
    Scenario("two-writes-and-resynchronization-1", (WW,), faults=1, watched=True, delays=1),
    Scenario("two-clients-and-resynchronization", (WW, WR), faults=1, watched=True, delays=0),
    Scenario("a-file-is-replaced-on-three-nodes", (REPLACE,), faults=1),
    Scenario("a-file-is-replaced-during-a-read", (REPLACE, R), 1, ("cancel",), masters=2, pausing=True),
    Scenario("a-file-is-replaced-and-written", (REPLACE, W), faults=1, masters=2),
    Scenario("a-replaced-file-and-resynchronization", (REPLACE,), faults=1, watched=True, delays=0),
    Scenario("a-file-is-made-again", (REPLACE,), 2, ("write-error",), masters=2, watched=True, again=True, delays=0),
    Scenario("a-write-is-made-again-on-three-nodes", (W,), 2, watched=True, delays=1, again=True),
    Scenario("a-new-medium-1", (WRITE_AND_RECORD,), faults=1, kinds=("new-medium",), watched=True, delays=1),
    Scenario("a-record-fails", (RECORD,), 2, ("new-medium", "read-error"), watched=True, delays=0),
    Scenario("a-new-medium-and-a-failure", (WRITE_AND_RECORD,), 2, (*ANY, "new-medium"), watched=True, delays=0),
)
"""Explored by ``verify --deep`` until their time limit."""

WALKS: Final = (
    Scenario("many-faults", (WW, WR), faults=4, watched=True),
    Scenario("two-writers-many-faults", (WW, WW), faults=3),
    Scenario("answers-in-flight-many-faults", (WW, WR), faults=4, watched=True, in_flight=True),
    Scenario("new-media", (WRITE_AND_RECORD, WR), faults=4, kinds=(*ANY, "new-medium", "read-error"), watched=True),
    Scenario("replaced-files", (("replace", "write"), ("replace", "read")), faults=4, watched=True),
    Scenario("little-room", (WW,), faults=3, kinds=("full", "no-room", "gone"), watched=True),
)
"""For random walks."""

GUIDED: Final = (
    Scenario("media-are-lost", (WW, W), 3, ("gone", "write-error", "new-medium"), watched=True),
    Scenario("sessions-are-cut-off", (WW, RR), 3, ("cancel", "late"), watched=True, in_flight=True, pausing=True),
)
"""For guided runs. With few kinds of faults, these get further."""

EVERY: Final = {scenario.name: scenario for scenario in (*STANDARD, *COMPLETE, *DEEP, *WALKS, *GUIDED)}
