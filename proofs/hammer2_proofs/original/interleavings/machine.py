"""The state machine: six rules on a reference cluster, and the invariants that hold after each of them.

The rules are ``lock``, ``modify``, ``unlock``, ``fail``, ``reconnect`` and ``resync``. Their arguments come from short
lists, so Hypothesis can draw the steps and ``exhaustive`` can enumerate them. ``contents``, ``attempts`` and
``refusals`` are ghosts: they record what the clients were told, and the invariants compare the nodes with that.
"""

import sys
from contextlib import suppress
from itertools import combinations
from typing import Final

from hypothesis.stateful import initialize, invariant

from hammer2_cluster import NoQuorumError, UnknownOutcomeError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.reference import LockedFile, LockState, NodeState, ReferenceCluster, WouldBlockError
from hammer2_proofs.original.interleavings.bounds import Bounds, check_bounds, drawn_bounds
from hammer2_proofs.original.interleavings.expectations import Attempt, Contents
from hammer2_proofs.original.interleavings.internals import (
    cancel_planned_faults,
    is_first_of_session,
    is_late,
    leaks,
    locked_copies,
)
from hammer2_proofs.original.interleavings.rules import FiniteMachine, finite_rule

REFUSALS: Final = (NoQuorumError, UnknownOutcomeError, WouldBlockError)
"""The errors that a correct cluster may raise. ``a_sound_quorum_serves_every_request`` says when."""


def require(condition: bool, otherwise: str) -> None:
    """Assert a condition, even under ``python -O``."""
    if not condition:
        raise AssertionError(otherwise)


class InterleavingMachine(FiniteMachine):
    """Two or three clients lock, modify and unlock one file, while nodes fail, reconnect and resynchronize.

    Run it with ``hammer2-cluster fuzz --machine interleavings``, or with Hypothesis's ``run_state_machine_as_test``.

    Args:
        semantics: the repairs of the operations, as for ``ReferenceCluster``.
    """

    rules_per_run: Final = 50

    def __init__(self, semantics: str = "repaired-2") -> None:
        super().__init__()
        self.semantics: Final = semantics
        self.contents: Final = Contents()
        self.attempts: Final[dict[int, Attempt]] = {}
        """By client, for each lock that is waiting or held."""
        self.refusals: Final[list[tuple[Exception, set[int]]]] = []
        """The errors that clients have had, each with the masters that it could rely on."""

    @initialize(bounds=drawn_bounds())
    def start(self, bounds: Bounds) -> None:
        """Create the cluster."""
        check_bounds(bounds)
        self.bounds = bounds
        self.cluster = ReferenceCluster(
            bounds.masters,
            slaves=bounds.slaves,
            soft_masters=bounds.soft_masters,
            soft_slaves=bounds.soft_slaves,
            clients=bounds.clients,
            semantics=self.semantics,
        )
        self.majority = bounds.masters // 2 + 1
        self.observe()

    # ---- the choices for the rules' arguments

    def _either(self) -> list[bool]:
        return [False, True]

    def _idle_clients(self) -> list[int]:
        return [client for client in range(self.bounds.clients) if client not in self.attempts]

    def _busy_clients(self) -> list[int]:
        return sorted(self.attempts)

    def _writers(self) -> list[int]:
        if self.count("modify") >= self.bounds.writes:
            return []
        return [file.client for file in self.cluster.locks if file.state is LockState.HELD and not file.shared]

    def _nodes_that_may_fail(self) -> list[int]:
        if self.count("fail") >= self.bounds.faults:
            return []
        return self._nodes_in(NodeState.IN_SYNC, NodeState.OUT_OF_SYNC, NodeState.RESYNCING)

    def _moments(self) -> list[str | None]:
        return [None, *self.bounds.phases]

    def _failed_nodes(self) -> list[int]:
        return self._nodes_in(NodeState.FAILED)

    def _lagging_nodes(self) -> list[int]:
        return self._nodes_in(NodeState.OUT_OF_SYNC, NodeState.RESYNCING)

    # ---- the rules

    @finite_rule(client=_idle_clients, shared=_either)
    def lock(self, client: int, shared: bool = False) -> None:
        """A client asks for the lock. If it must wait, a later step grants it."""
        in_sync = self._masters_in_sync()
        try:
            self.attempts[client] = Attempt(self.cluster.lock(client, shared=shared, queue=True), in_sync)
        except NoQuorumError as error:
            self.observe()
            self.refusals.append((error, in_sync - set(self._failed_nodes())))

    @finite_rule(client=_writers)
    def modify(self, client: int) -> None:
        """The holder of an exclusive lock writes data that no other write has."""
        attempt = self.attempts[client]
        data = b"write %d" % self.count("modify")
        with suppress(*REFUSALS):
            attempt.file.modify(data)
            attempt.written = data

    @finite_rule(client=_busy_clients)
    def unlock(self, client: int) -> None:
        """A client unlocks and commits, or stops waiting."""
        attempt = self.attempts[client]
        with suppress(*REFUSALS):
            attempt.file.unlock()
        if attempt.written is not None:
            self.contents.submit(attempt.written)
            if attempt.file.error is None:
                self.contents.confirm(attempt.written)

    @finite_rule(node=_nodes_that_may_fail, during=_moments)
    def fail(self, node: int, during: str | None = None) -> None:
        """A node crashes: now, or inside a later lock, commit or resync."""
        self.cluster.fail(node, during=during)

    @finite_rule(node=_failed_nodes)
    def reconnect(self, node: int) -> None:
        """A failed node restarts from its disk."""
        self.cluster.reconnect(node)

    @finite_rule(node=_lagging_nodes, halfway=_either)
    def resync(self, node: int, halfway: bool = False) -> None:
        """A node catches up with the quorum, or its copy is left half done."""
        with suppress(NoQuorumError):
            self.cluster.resync(node, halfway=halfway)

    # ---- the invariants

    @invariant()
    def the_focus_is_at_the_quorums_tid(self) -> None:
        """A majority of the masters holds the file at the tid of the copy that a client reads."""
        for file in self._focused_files():
            copies = locked_copies(file)
            require(file.focus in copies, f"the focus, node {file.focus}, has no readable copy")
            focus = copies[deref(file.focus)]
            votes = [node for node, copy in copies.items() if node < self.bounds.masters and copy.tid == focus.tid]
            require(len(votes) >= self.majority, f"only masters {votes} have the tid of the focus, node {file.focus}")

    @invariant()
    def nothing_is_written_without_a_quorum(self) -> None:
        """``modify`` succeeds only on a majority of the masters, and no disk has data that was never committed."""
        if self.steps and self.steps[-1].rule == "modify":
            for attempt in self.attempts.values():
                if attempt.written is not None:
                    copies = locked_copies(attempt.file)
                    written = [node for node, copy in copies.items() if copy.data == attempt.written]
                    masters = [node for node in written if node < self.bounds.masters]
                    require(len(masters) >= self.majority, f"modify succeeded, but only on masters {masters}")
        for number, node in enumerate(self.nodes):
            require(node.data in self.contents.submitted, f"node {number} has {node.data!r}, which was not committed")

    @invariant()
    def an_exclusive_lock_excludes(self) -> None:
        """No node grants an exclusive lock together with another one. So no two such locks both have a quorum."""
        for one, other in combinations(self._held_files(), 2):
            if not (one.shared and other.shared):
                both = sorted(locked_copies(one).keys() & locked_copies(other).keys())
                require(not both, f"clients {one.client} and {other.client} both hold the lock on nodes {both}")

    @invariant()
    def an_acknowledged_write_survives(self) -> None:
        """Every lock shows the last acknowledged write or a later one, and so do the disks of every majority."""
        possible = sorted(self.contents.possible)
        for file in self._focused_files():
            written = self.attempts[file.client].written
            expected = possible if written is None else [written]
            require(file.data in expected, f"client {file.client} reads {file.data!r}, expected one of {expected}")
        nodes = self.nodes
        for survivors in combinations(range(self.bounds.masters), self.majority):
            newest = max((nodes[number] for number in survivors), key=lambda node: node.tid)
            require(newest.data in possible, f"masters {survivors} have {newest.data!r}, expected one of {possible}")

    @invariant()
    def a_resynchronized_node_equals_the_quorum(self) -> None:
        """No node in sync lacks a commit of the quorum, and nodes at one tid have the same data."""
        nodes = self.nodes
        for one, other in combinations(nodes, 2):
            require(one.tid != other.tid or one.data == other.data, f"one tid has {one.data!r} and {other.data!r}")
        # A failed master has no vote: its last version may be one that it never reported, and will undo.
        voters = [node for node in nodes[: self.bounds.masters] if node.state is not NodeState.FAILED]
        if len(voters) < self.majority:
            return
        quorum = sorted(voters, key=lambda node: node.tid)[-self.majority]
        for number in self._nodes_in(NodeState.IN_SYNC):
            if nodes[number].tid < quorum.tid and not is_late(self.cluster, number):
                # A new session gives the last version a new tid. A copy that ends meanwhile keeps the old one.
                is_same_version = is_first_of_session(quorum.tid) and nodes[number].data == quorum.data
                require(is_same_version, f"node {number} counts as in sync, but is behind the quorum")

    @invariant()
    def a_sound_quorum_serves_every_request(self) -> None:
        """While a majority of the masters stays in sync, nothing is refused, and a lock waits only for a reason."""
        for error, reliable in self.refusals:
            require(len(reliable) < self.majority, f"masters {sorted(reliable)} are sound, but a client got {error!r}")
        if self.attempts and not self._held_files() and not self._nodes_in(NodeState.RESYNCING):
            require(len(self._masters_in_sync()) < self.majority, f"clients {self._busy_clients()} wait for nothing")

    @invariant()
    def unlocking_releases_everything(self) -> None:
        """While no client has a lock and no resync runs, no chain is locked or has a stray reference."""
        if not self.attempts and not self._nodes_in(NodeState.RESYNCING):
            leaked = leaks(self.cluster)
            require(not leaked, "; ".join(leaked))

    # ---- the end of a run

    def recover(self) -> None:
        """End all faults, and require that every node catches up and that every client can write again."""
        cancel_planned_faults(self.cluster)
        while self.attempts:
            self.unlock(min(self.attempts))
        for node in self._failed_nodes():
            self.reconnect(node)
        for client in range(self.bounds.clients):
            self.lock(client)
            self._resync_all()  # its session may need copies of the last version
            require(bool(self._held_files()), f"client {client} does not get the lock")
            self.modify(client)
            self.unlock(client)
            self._resync_all()
            require(not self._lagging_nodes(), f"nodes {self._lagging_nodes()} do not catch up")

    def _resync_all(self) -> None:
        for _ in range(2):  # a resync may open a session, which shows that further nodes lag
            for node in self._lagging_nodes():
                self.resync(node)
        self.check()

    def teardown(self) -> None:
        """Check recovery after a good run, and attach a program to the error of a bad one."""
        if not hasattr(self, "cluster"):
            return
        with self.cluster:
            if (error := sys.exception()) is not None:
                error.add_note(f"\n# This program repeats the failure.\n{self.program('check')}\n")
                return
            program = self.program("recover")
            try:
                self.recover()
            except Exception as failure:
                failure.add_note(f"\n# This program repeats the failure.\n{program}\n")
                raise

    def program(self, last_call: str = "check") -> str:
        """Return the run so far as Python source."""
        lines = [
            "from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine",
            f"machine = InterleavingMachine({self.semantics!r})",
            f"machine.start({self.bounds!r})",
            *(f"machine.{step}" for step in self.steps),
            f"machine.{last_call}()",
        ]
        return "\n".join(lines)

    # ---- bookkeeping

    def observe(self) -> None:
        """Read the nodes, and follow each lock, since any step can grant or end one that waits."""
        self.nodes = self.cluster.nodes
        for client, attempt in list(self.attempts.items()):
            file = attempt.file
            attempt.reliable_masters -= set(self._failed_nodes())
            if file.state is LockState.HELD and attempt.granted_at is None:
                attempt.granted_at = len(self.steps)
                attempt.reliable_masters = self._masters_in_sync()
                if file.focus is not None:
                    self.contents.confirm(file.data)
            if file.error is not None:
                if not isinstance(file.error, REFUSALS):
                    raise file.error
                self.refusals.append((file.error, attempt.reliable_masters - self._blocked_nodes()))
            if file.state in (LockState.RELEASED, LockState.FAILED):
                del self.attempts[client]

    def count(self, rule: str) -> int:
        """Return how often a rule was called."""
        return sum(step.rule == rule for step in self.steps)

    def _nodes_in(self, *states: NodeState) -> list[int]:
        return [number for number, node in enumerate(self.nodes) if node.state in states]

    def _masters_in_sync(self) -> set[int]:
        return {node for node in self._nodes_in(NodeState.IN_SYNC) if node < self.bounds.masters}

    def _held_files(self) -> list[LockedFile]:
        return [file for file in self.cluster.locks if file.state is LockState.HELD]

    def _focused_files(self) -> list[LockedFile]:
        """Return the locks that promise a quorum's data: new ones, and those that still have a majority."""
        files = []
        for file in self._held_files():
            masters = [node for node in locked_copies(file) if node < self.bounds.masters]
            if self.attempts[file.client].granted_at == len(self.steps) or len(masters) >= self.majority:
                files.append(file)
        return [file for file in files if file.focus is not None]

    def _blocked_nodes(self) -> set[int]:
        """A reader that has lost its quorum still blocks the nodes that are left to it."""
        return {
            node for file in self._held_files() if file not in self._focused_files() for node in locked_copies(file)
        }
