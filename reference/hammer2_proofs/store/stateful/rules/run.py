"""The parts of one run, which all rules share: the world, its history of faults, and the checkers.

A *rule* is a method that a simulated program can call, such as a put or a power loss. The classes of rules in this
package derive from ``Run``, and ``System`` combines them. Rules take node and client numbers modulo their counts, so
that one program fits clusters of any size.
"""

from collections.abc import Callable
from itertools import count
from typing import Final

from hammer2_cluster.replication.errors import ClusterError, ExistsError, NotFoundError
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_proofs.store.stateful.checks import Checks
from hammer2_proofs.store.stateful.rules.aiming import Aims
from hammer2_proofs.store.stateful.rules.streams import StreamError
from hammer2_proofs.store.stateful.rules.tolerance import Damage, Tolerance
from hammer2_proofs.store.stateful.simulator.history import FaultHistory, FaultKind
from hammer2_proofs.store.stateful.simulator.world import Call, Interrupted, SourceFailed, World


class Run:
    """A store in the simulation. Node and client numbers wrap around."""

    def __init__(
        self,
        masters: int = 3,
        slaves: int = 0,
        seed: int = 0,
        layout: str = "local",
        disks: str = "equal",
        schedule: int = 0,
        damage: str = Damage.ANY,
    ) -> None:
        """Start healthy. See ``World`` for the arguments, and ``tolerance`` for ``damage``."""
        permitted_damage = Damage(damage)
        self.world: Final = World(masters, slaves, seed, layout, disks, schedule)
        self.site: Final = self.world.site
        self.history: Final = FaultHistory(self.world)
        self.tolerance: Final = Tolerance(self.world, self.history, permitted_damage)
        self.checks: Final = Checks(self.world, self.history)
        self.aims: Final = Aims(self.world)
        self._numbers: Final = count(2)
        """Request numbers. They start at 2, because the initial contents use 0 and 1."""
        self._interrupts: Final[dict[int, int]] = {}
        """For each client whose next call gets Ctrl-C: the waits that the call completes first."""

    def close(self) -> None:
        """Release everything."""
        self.world.close()

    def _node(self, number: int) -> int:
        return number % len(self.world.nodes)

    def _client(self, number: int) -> int:
        return number % self.site.client_count

    def _attempt[Result](self, call: Call, cluster: Cluster, function: Callable[[], Result]) -> Result | ClusterError:
        """In the thread of a call: return the result of a function or its error, once that has been checked."""
        call.left_out = frozenset(cluster.warnings)
        called_at = self.world.now  # the client may have been opening the store since the call began
        outcome = self._outcome_of(call, function)
        is_answer = isinstance(outcome, NotFoundError | ExistsError)
        failure = outcome if isinstance(outcome, ClusterError) and not is_answer else None
        self.checks.answers.judge(call, failure, self.world.now - called_at)
        call.left_out |= frozenset(cluster.warnings)
        return outcome

    def _outcome_of[Result](self, call: Call, function: Callable[[], Result]) -> Result | ClusterError:
        """Call a function with any Ctrl-C that a rule has planned, and return its result or its error."""
        thread = self.world.scheduler.running
        interrupts = call.process.interrupts
        if will_be_interrupted := call.client in self._interrupts:
            interrupts[thread] = self._interrupts.pop(call.client)
            self.history.begin(FaultKind.INTERRUPT, client=call.client)
        outcome: Result | ClusterError
        try:
            outcome = function()
        except ClusterError as error:
            outcome = error
        except StreamError:
            outcome = SourceFailed()
        except KeyboardInterrupt:
            # The simulation has not sent this Ctrl-C, so it comes from the user.
            if not will_be_interrupted or thread in interrupts:
                raise
            outcome = Interrupted()
        if will_be_interrupted:
            interrupts.pop(thread, None)
            self.history.end(FaultKind.INTERRUPT, client=call.client)
        return outcome
