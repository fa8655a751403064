"""Scripted scenarios for states that random walks rarely reach. Most are shortest traces from the explorer.

``scenarios`` turns them into test vectors. A script lists actions of ``hammer2_models.replication.protocol`` with the
numbers of their clients and nodes: in ``Deliver(0,1)``, client 0 delivers its write to node 1.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from hammer2_models.replication.protocol.state import State
from hammer2_oracle.protocol.following import Index, Rules
from hammer2_oracle.protocol.record import Cluster

WRITE: Final = "Begin(0) Deliver(0,0) Deliver(0,1) Flush(0) Flush(1) Acknowledge(0)"
BACK: Final = "Disconnect(2) Reconnect(2) SyncBegin(0,2)"
OVERTAKEN: Final = f"{BACK} {WRITE} {WRITE} SyncFinish(2)"
RECORDED: Final = "BeginReplacement(0) Deliver(0,1) Deliver(0,2) Deliver(0,3) Flush(1) Flush(2) Flush(3) Acknowledge(0)"


class Story(NamedTuple):
    """A cluster and a sequence of actions."""

    name: str
    cluster: Cluster
    actions: str

    def told(self, rules: Rules) -> Iterator[tuple[str, Index, State]]:
        """Yield each action with its indices and the resulting state."""
        state = rules.initial
        for name, numbers in re.findall(r"(\w+)(?:\(([0-9,]+)\))?", self.actions):
            index = tuple(map(int, numbers.split(","))) if numbers else ()
            after = rules.take(state, name, index)
            if after is None:
                raise AssertionError(f"{name}{index} cannot happen")
            state = after
            yield name, index, state


STORIES: Final = (
    Story(
        "a resync overtaken by writes is repeated without them",
        Cluster(masters=3, writes=8),
        f"{OVERTAKEN} SyncBegin(0,2) SyncFinish(2) Begin(0)",
    ),
    Story(
        "a session ends before that repeated resync",
        Cluster(masters=3, writes=8, late_finish=True),
        f"{OVERTAKEN} CrashClient(0)",
    ),
    Story(
        "a promise from a disk that was lost does not count",
        Cluster(masters=3, clients=2, writes=8, losses=1),
        "Preempt(1) Promise(1,0) LoseMedia(0) BeginReplacement(0) Deliver(0,1) Promise(1,1)",
    ),
    Story(
        "a second disk is lost before the first replacement is admitted",
        Cluster(masters=5, writes=8, losses=2),
        f"LoseMedia(0) {RECORDED} LoseMedia(4)",
    ),
    Story(
        "an unreachable disk is lost",
        Cluster(masters=3, writes=8, losses=1),
        "Disconnect(0) LoseMedia(0) Begin(0)",
    ),
    Story(
        "a disk is lost during endless writes",
        Cluster(masters=3, endless=True, losses=1),
        "LoseMedia(0) BeginReplacement(0) Deliver(0,1) Deliver(0,2) Flush(1) Flush(2) Acknowledge(0)",
    ),
    Story(
        "a resync ends in its client's next session",
        Cluster(masters=3, writes=8, late_finish=True),
        f"{BACK} CrashClient(0) Elect(0) Promise(0,0) Promise(0,1) Win(0) "
        "Restamp(0,0) Restamp(0,1) Flush(0) Flush(1) Ready(0) SyncFinish(2)",
    ),
    Story(
        "a resync ends while no client has a session",
        Cluster(masters=3, writes=8, late_finish=True),
        f"{BACK} CrashClient(0) SyncFinish(2)",
    ),
    Story(
        "a resync target is full, then space is freed",
        Cluster(masters=3, writes=8, space=True),
        f"{BACK} NoSpaceForCopy(2) FreeSpace(2) SyncFinish(2)",
    ),
    Story(
        "a resync target is cut off from its client",
        Cluster(masters=3, writes=8, partitions=True),
        f"{BACK} Cut(0,2) Heal(0,2) SyncFinish(2)",
    ),
)
