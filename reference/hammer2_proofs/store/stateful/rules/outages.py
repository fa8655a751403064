"""The rule that tests ``wait_for_quorum``: a call must outlast the loss of the quorum.

The rule reopens one client with that option, starts a call, takes a majority away, and brings it back. At the end it
reopens the client without the option. Other rules wait for their calls to return, and would hang if a call waited for a
quorum that only a later rule restores.
"""

from dataclasses import replace
from functools import partial
from typing import Final

import hammer2_cluster
from hammer2_cluster.replication.errors import NoQuorumError, TimedOutError, UnknownOutcomeError
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.checks.availability import Limit
from hammer2_proofs.store.stateful.rules.faults import Faults, unless_restored
from hammer2_proofs.store.stateful.rules.reads import Read
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import AFTERMATH_SECONDS
from hammer2_proofs.store.stateful.simulator.world import Call

PROMISE: Final = Promise(
    "a call that waits for a quorum gets its answer once a healthy majority is back, unless another client writes first"
)
OUTAGES: Final = ("write", "away", "power", "requests", "replies")
"""The masters fail writes or are switched off, or their links lose messages. With "power", the other nodes restart too,
so that no view survives. Local images can only fail writes."""
PATIENT_SECONDS: Final = 200
"""A call with this timeout outlasts an outage and the recovery from it."""
_SECONDS_PER_STEP: Final = 0.0005
_PAUSE_OF_A_DOWNLOAD: Final = 0.5
_SHORT_PAUSE: Final = 0.1
"""For a download whose timeout may expire. The store cannot end the caller's own callback, so that must be quick."""


class Outages(Faults):
    """The quorum is lost and returns, during a call that waits for it."""

    @unless_restored
    def outage(
        self,
        client: int,
        kind: str,
        name: str,
        size: int,
        node: int,
        how: str,
        after: int,
        seconds: float,
        timeout: float,
    ) -> None:
        """End all faults, and make a change or a slow "get" that waits for a quorum, in one of the OUTAGES.

        The outage strikes just too many masters, from ``node`` on. It begins ``after`` so many disk calls or short
        steps of time, and lasts so many seconds.
        """
        world = self.world
        if not self.tolerance.admits_fault(world.nodes):
            return
        client = self._client(client)
        self._end_faults()
        self._reopen_to_wait(client)
        outcomes: list[object] | list[hammer2_cluster.ClusterError | None]
        if kind == "get":
            pause = _PAUSE_OF_A_DOWNLOAD if timeout >= PATIENT_SECONDS else _SHORT_PAUSE
            outcomes = self._look(client, Read("download", "", name, pause), 0, timeout)
        else:
            outcomes = self._request(client, self._new_change(kind, name, size, offset=1), wait=0, timeout=timeout)
        calls = [*world.calls]  # none, if the model has too many open changes
        self._take_quorum_away(client, node, how, after)
        world.wait(seconds)
        has_waited = bool(world.calls)
        self._end_faults()
        calm_from = world.now + max(AFTERMATH_SECONDS.values())
        world.end_calls()
        for call, outcome in zip(calls, outcomes, strict=True):
            PROMISE.require(not isinstance(outcome, NoQuorumError), f"{call} did not wait: {outcome!r}")
            if not isinstance(outcome, TimedOutError | UnknownOutcomeError):
                if has_waited:
                    world.events.met(Rare.OUTLASTED_OUTAGE)
            elif timeout >= PATIENT_SECONDS:
                PROMISE.require(self._may_end_with(outcome, call, calm_from), f"{call} ended with {outcome!r}")
        self.reopen(client, kill=False)

    def _may_end_with(self, error: hammer2_cluster.ClusterError, call: Call, calm_from: float) -> bool:
        """Waiting overcomes the limits that end with the outage. It cannot undo another client's write during it."""
        if Limit.OVERTAKEN in self.checks.availability.limits(call) and isinstance(error, Limit.OVERTAKEN.errors):
            return True
        return not self.checks.answers.must_succeed(replace(call, began=calm_from))

    def _reopen_to_wait(self, client: int) -> None:
        """Open the store anew, and begin a session, so that the outage can strike the commit itself."""
        site = self.site
        self._close_client(client)
        directory = site.directory(client)
        site.start_client(
            client, partial(hammer2_cluster.open, directory, auto_resync=site.auto_resync, wait_for_quorum=True)
        )
        self._request(client, self._new_change("put", "dd", 8), timeout=PATIENT_SECONDS)

    def _take_quorum_away(self, client: int, first: int, how: str, after: int) -> None:
        world = self.world
        masters = len(world.masters)
        nodes = [(first + step) % masters for step in range(masters - world.majority + 1)]
        served = [node for node in nodes if node in self.site.served and how != "write"]
        for node in nodes:
            if node not in served:
                self.fail(node, "write", after)
        world.wait(after * _SECONDS_PER_STEP)
        for node in served:
            if how in ("away", "power"):
                self.away(node)
            else:
                self.link(client, 1 << node, how)
        if how == "power":
            self.restart_nodes(loses_power=True)
