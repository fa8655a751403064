"""The lengths of time that the store's client and nodes use, in seconds, and the relations that must hold among them.

Read them as ``timing.NAME`` when they are needed: the simulation draws other values.
"""

# ruff: noqa: S101 - the relations are checked on import

from typing import Final

# ---- waiting

POLL_SECONDS: Final = 0.02
"""A thread that waits for a node checks this often whether the node has become late or hung."""
IDLE_SECONDS: Final = 0.25
"""A thread that waits for its turn checks this often whether it was cancelled. An idle queue renews its lease."""
NOTES_SECONDS: Final = 0.05
"""The wait for the lock on the notes in a store's directory. After it, a note is dropped."""
DROPPED_SECONDS: Final = 2.0
"""How long the garbage collector waits for the closing of a cluster that was dropped."""

# ---- one node

GATHER_SECONDS: Final = 0.02
"""The longest that a queue holds writes back to form a batch."""
SLOW_MARGIN_SECONDS: Final = 0.005
"""Reads avoid a node that takes twice as long as the quickest one, and this much more."""
SLOW_VERDICT_SECONDS: Final = 5.0
"""How long reads avoid such a node before they try it again."""
CATCH_UP_SECONDS: Final = 0.05
"""A node with a full queue is evicted unless it writes half of that queue in this time, if the others form a quorum."""
LATE_SECONDS: Final = 1.0
"""A node that keeps a caller waiting for longer is evicted, if the others form a quorum."""
ANSWER_SECONDS: Final = 10.0
"""A node without progress for this long has failed. A disk can spin up in this time."""
SYNC_SECONDS: Final = 300.0
"""A node without progress for this long during a sync has failed. A sync may have to write the whole page cache."""
FIRST_PROBE_SECONDS: Final = 0.05
LAST_PROBE_SECONDS: Final = 5.0
"""The pause before a failed node is tried again doubles from the first value to the last."""
FOLLOW_SECONDS: Final = 1.0
"""How often a client without failed nodes looks for new addresses, keys and images."""

# ---- the network

RESEND_SECONDS: Final = (0.25, 0.75, 1.0, 2.0, 2.0, 4.0)
"""The waits for a reply. After each, a probe asks whether the request was lost. Then the node counts as unreachable."""
BATCH_SECONDS: Final = 0.4
"""Commits are cut into messages that take about this long, so that a slow link shows progress and keeps its lease."""
VIEW_SECONDS: Final = 600.0
"""A node drops a frozen view that is not read for this long, because its client may have died."""

# ---- the locks of served nodes

LEASE_SECONDS: Final = 2.0
"""A node may give its lock to another client once the holder has been silent for this long."""
WAITING_SECONDS: Final = 0.25
"""A client keeps its place in a node's line for this long after it last asked."""
FIRST_LOCK_PAUSE_SECONDS: Final = 0.003
LAST_LOCK_PAUSE_SECONDS: Final = 0.06
"""The pause between two requests for a lock grows from the first value to the last."""
HOLDER_SECONDS: Final = 0.1
"""How long a mounted client waits for another client's lock before it gives up its caches."""
STRAGGLER_SECONDS: Final = 0.5
"""How long a mount waits for the other nodes once most are locked. Those that miss it need a resync."""
STALLED_SECONDS: Final = 5.0
"""An operation that uses no node for this long, such as a put from a stalled source, stops renewing its leases."""
BUSY_SECONDS: Final = 60.0
"""How long a client waits for the others."""

# ---- health and healing

COMMIT_SECONDS: Final = 0.05
"""How long an observer waits for a sign that a client is committing."""
LOOK_SECONDS: Final = 2.0
"""The pause between two of the healer's polls of the nodes."""
COPY_SLICE_SECONDS: Final = 0.15
"""A copy holds the store for about this long at a time."""
GIVE_WAY_SECONDS: Final = 0.4
"""The healer abandons its work once a soft write has waited for it this long."""
COPY_STEP_SECONDS: Final = 0.001
"""On a network, the time that a write grants to each step of the copy that follows it."""
COPY_PAUSE_SECONDS: Final = 20.0
"""The longest pause between attempts to copy to a node that stays behind, such as a full one."""
REPAIR_PAUSE_SECONDS: Final = 3600.0
"""The longest pause between attempts to repair damage that stays. A repair reads every block."""

assert POLL_SECONDS < STRAGGLER_SECONDS < LATE_SECONDS < ANSWER_SECONDS <= SYNC_SECONDS, "late comes before failed"
assert sum(RESEND_SECONDS) == ANSWER_SECONDS, "a remote node has as much time as an image"
assert IDLE_SECONDS + BATCH_SECONDS < LEASE_SECONDS, "a client that works keeps its leases"
assert POLL_SECONDS + LAST_LOCK_PAUSE_SECONDS < WAITING_SECONDS, "a client that waits keeps its place"
assert STALLED_SECONDS + LEASE_SECONDS < BUSY_SECONDS, "a client outwaits one that has stalled"
assert SYNC_SECONDS < VIEW_SECONDS, "a view outlasts a sync"
assert COMMIT_SECONDS < LOOK_SECONDS <= COPY_PAUSE_SECONDS <= REPAIR_PAUSE_SECONDS, "dearer work is done less often"
