"""A program's run on the asynchronous front end, in which a schedule makes nodes slow, lost or faulty.

A run consists of *episodes*. In an episode some nodes are *slow*, and the client hears from them only if it cannot go
on otherwise. At the end of an episode all nodes catch up.
"""

from collections import Counter, deque
from collections.abc import Callable, Coroutine, Iterable, Sequence
from enum import Enum
from functools import partial
from typing import Any, Final, NamedTuple, Protocol

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.original.objects import Chain, Cluster, Iocb
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.runners.simulated import Event, Simulation
from hammer2_proofs.original.operations.caller import EDIT, FAILED, Call, Caller
from hammer2_proofs.original.operations.lateness.late_programs import reconnect
from hammer2_proofs.original.operations.lateness.sequential import Answer, Program
from hammer2_proofs.original.operations.search import World
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import PfsType

CLIENT: Final = "client"


class Pace(Enum):
    """The ways in which a node is slow."""

    STALLED = "take no step"
    UNHEARD = "take their steps, but the answers are delayed"
    TRAILING = "stay one step behind"


class Slow(NamedTuple):
    """The slow nodes of an episode."""

    nodes: tuple[int, ...]
    pace: Pace = Pace.STALLED


class Schedule(Protocol):
    """Makes the choices of a run."""

    def slow_nodes(self, run: "LateRun") -> Slow:
        """Choose the slow nodes of the episode that begins."""

    def answer(self, run: "LateRun", node: int, question: str, answers: Sequence[str]) -> str:
        """Choose an answer of the chain layer."""

    def lost_node(self, run: "LateRun", nodes: Iterable[int]) -> int | None:
        """Choose one of these nodes to disconnect now, or none."""

    def cancels(self, run: "LateRun") -> bool:
        """Choose whether the caller cancels the waiting call, and with it the program."""

    def ends_episode(self, run: "LateRun") -> bool:
        """Choose whether all nodes catch up after the last call."""


class Rules(Protocol):
    """Judges a run as it goes."""

    def check_call(self, run: "LateRun") -> None:
        """Check the last call."""

    def check_nodes(self, run: "LateRun") -> None:
        """Check the nodes once they have caught up."""


async def late_steps(on: FrontEnd) -> None:
    """Raise the error of any step that has run after its call had returned."""
    await on.wait(lambda: True, "nothing")


class LateRun(Caller):
    """The client of one run. Raises Violation if a call hangs, panics or leaks, or if the rules find a fault."""

    def __init__(self, world: World, semantics: Semantics, schedule: Schedule, rules: Rules | None = None) -> None:
        super().__init__(world.specs, world.nmasters, semantics, self)
        self._schedule: Final = schedule
        self._rules: Final = rules
        self._simulation: Final = Simulation(len(world.specs))
        self.on = self._front_end = self._simulation.client(CLIENT, CallLog(self.model), semantics)
        self._simulation.shared.root_of = self._root_of
        self._senders: Final = [deque[int]() for _ in world.specs]
        """For each node, the number of the call that has sent each queued step."""
        for node in self._simulation.nodes:
            node.wake = partial(self._note_sender, node.number)
        self._undelivered: Final = [0] * len(world.specs)
        """The number of each node's answers that the client has not heard."""
        self._asked: Final = Counter[tuple[int, int, str]]()
        self._sender: int | None = None
        """The number of the call whose step is running."""
        self.calls: Final[list[Call]] = []
        self.bad_answers_given: Final[list[Answer]] = []
        self.lost: Final[set[int]] = set()
        self.returned: set[int] = set()
        """The nodes that were lost, and have reconnected."""
        self.story: Final[list[str]] = []
        self.has_waited = False
        """Whether the present call has needed answers."""
        self.awaited: set[int] = set()
        """The slow nodes among them."""
        self.slow = Slow(())
        self._begin_episode()

    @property
    def faulty(self) -> set[int]:
        """The nodes that were lost or have given a bad answer."""
        return self.lost | {answer.node for answer in self.bad_answers_given}

    @property
    def is_behind(self) -> bool:
        """Whether any step or answer is outstanding."""
        return any(self._senders) or any(self._undelivered)

    def run_program(self, program: Program) -> None:
        """Run a program. If it is cancelled, the front end must release all that it holds."""
        try:
            program(self)
        except Cancelled:
            self._front_end.release_since({})
            self._check_references()
            if self.doing == "snapshot":
                earlier = sum(call.name == "snapshot" and call.result != FAILED for call in self.calls)
                able_to_undo = set(range(len(self.model.nodes))) - self.faulty
                left = [node for node in sorted(able_to_undo) if len(self.model.snapshots_on(node)) > earlier]
                self.demand(not left, "A snapshot that is cancelled leaves nothing behind", f"nodes {left}")
        else:
            self.end_episode()

    # ---- the program's calls

    def top(self, nchains: int | None = None) -> Cluster:
        """Return the root's cluster, which the front end keeps up to date."""
        cluster = super().top(nchains)
        self._front_end.keep(cluster)
        return cluster

    def miss_a_write(self) -> None:
        """Let the other client's write come after all steps that this one has sent."""
        self._catch_up()
        super().miss_a_write()

    def before_call(self) -> None:
        """Let a node disconnect between two calls."""
        self._may_lose(range(len(self.model.nodes)))
        self.has_waited = False
        self.awaited = set()

    def do(self, operation: Callable[..., Any], *args: object) -> Any:  # noqa: ANN401 - whatever it returns
        """See ``Judge``."""
        if operation is reconnect:
            self._bring_back()
        return super().do(operation, *args)

    def run(self, operation: Coroutine[Any, Any, Any]) -> Any:  # noqa: ANN401 - whatever it returns
        """Run an operation. Prompt nodes answer in slot order, and a slow one only if none of them can."""
        simulation = self._simulation
        simulation.start(CLIENT, operation)
        while not simulation.has_ended(CLIENT):
            self.has_waited = True
            busy = [node for node, senders in enumerate(self._senders) if senders or self._undelivered[node]]
            self.demand(busy, "Every call ends")
            if self._schedule.cancels(self):
                self.story.append(f"[{self.doing} is cancelled]")
                simulation.cancel(CLIENT)
                continue
            node = min(busy, key=lambda node: node in self.slow.nodes)
            if node in self.slow.nodes:
                self.awaited.add(node)
            self._hear_from(node)
        return simulation.result(CLIENT)

    def await_callback(self, delivered: list[Iocb]) -> None:
        """Wait without sending a step, so that the next call meets the reads that are still under way."""
        if not delivered:
            self.run(self._front_end.wait(lambda: bool(delivered), "the callback"))

    def after_call(self, call: Call) -> None:
        """Check a call, and let the slow nodes go on at their pace. Prompt ones go on only while a call waits."""
        self.calls.append(call)
        self.story.append(call.name + (" (fails)" if call.result == FAILED else ""))
        if self._rules:
            self._rules.check_call(self)
        for node in self.slow.nodes:
            self._keep_pace(node)
        if self._schedule.ends_episode(self):
            self.end_episode()
            self._begin_episode()

    def end_episode(self) -> None:
        """Let all nodes catch up, and check them."""
        self._check_references()
        if self._rules:
            self._rules.check_nodes(self)

    def _check_references(self) -> None:
        last_call = self.doing
        self._catch_up()
        self.do(late_steps)
        self.doing = last_call
        if self.lost:
            self._forget_lost_memory()
        self.judge()
        awaits_modsync = self.doing == EDIT
        for rule, detail in self.mark_rules.of_the_nodes() if self.mark_rules and not awaits_modsync else ():
            self.demand(False, rule, detail)

    def _forget_lost_memory(self) -> None:
        """A lost node's references and locks vanish, and so do the clusters that its steps have made."""
        for chain in self.model.chains:
            if chain.hmp in self.lost:
                chain.refs = chain.locks = 0
        for cluster in [*self.model.clusters.values()]:
            if cluster.backlog is None and cluster.focus is not None and cluster.focus.hmp in self.lost:
                self.model.kfree(cluster)

    def _begin_episode(self) -> None:
        self.slow = self._schedule.slow_nodes(self)
        self.story.append(f"| nodes {list(self.slow.nodes)} {self.slow.pace.value}:")

    # ---- the nodes

    def _note_sender(self, node: int) -> None:
        self._senders[node].append(len(self.calls))

    def _hear_from(self, node: int) -> None:
        """Take a node's next step, and deliver its answer. It may disconnect before or after one that is awaited."""
        errand = self._simulation.nodes[node].next_errand()
        is_awaited = errand is not None and errand.question is not None
        if is_awaited:
            self._may_lose([node])
        self._advance(node)
        if is_awaited and not self._simulation.has_ended(CLIENT):
            self._may_lose([node])

    def _advance(self, node: int) -> None:
        if self._senders[node] and not self._undelivered[node]:
            self._take_step(node)
        if self._undelivered[node]:
            self._deliver(node)

    def _take_step(self, node: int) -> None:
        queue = self._simulation.nodes[node]
        errand = deref(queue.next_errand())
        self._sender, self.model.running_node = self._senders[node].popleft(), node
        queue.carry_on()
        self._sender = self.model.running_node = None
        self._undelivered[node] += not errand.is_silent

    def _deliver(self, node: int) -> None:
        self._undelivered[node] -= 1
        self._simulation.take(Event("answer", node, CLIENT))

    def _keep_pace(self, node: int) -> None:
        senders = self._senders[node]
        if self.slow.pace is Pace.UNHEARD:
            while senders:
                self._take_step(node)
        elif self.slow.pace is Pace.TRAILING:
            while len(senders) > 1:
                self._advance(node)

    def _catch_up(self) -> None:
        for node in range(len(self.model.nodes)):
            while self._senders[node] or self._undelivered[node]:
                self._advance(node)

    # ---- faults

    def choose(self, question: str, answers: Sequence[str]) -> str:
        """Let the schedule answer a question of the chain layer."""
        node = self.model.last_node
        place = len(self.calls) if self._sender is None else self._sender, node, question
        answer = self._schedule.answer(self, node, question, answers)
        if answer != answers[0]:
            self.bad_answers_given.append(Answer(*place, self._asked[place], answer))
            self.story.append(f"[node {node}, {question}: {answer}]")
        self._asked[place] += 1
        return answer

    def _may_lose(self, nodes: Iterable[int]) -> None:
        node = self._schedule.lost_node(self, nodes)
        if node is not None:
            self.lost.add(node)
            role = self.model.types[node]
            peers = {other for other, other_role in enumerate(self.model.types) if other_role == role}
            if role != PfsType.MASTER and peers <= self.lost:  # resolve then gives the focus to another type (C37)
                self.history.unmount(role)
            self.story.append(f"[node {node} disconnects]")
            self._senders[node].clear()
            self._simulation.disconnect(node)
            self._undelivered[node] += 1
            while self._undelivered[node]:  # the news comes after the answers that are on their way
                self._deliver(node)

    def _bring_back(self) -> None:
        """Remount the lost nodes. They have missed no write, so their resync only takes back the marks."""
        self._forget_lost_memory()
        for node in sorted(self.lost):
            self.story.append(f"[node {node} reconnects]")
            deref(self.model.pfs).behind.discard(node)
            for chain in self.model.nodes[node].chains:
                chain.data = None
            root = self._root_of(node)
            root.refs += 1  # the mount holds it until the client does
            self._simulation.reconnect(node)
            self._undelivered[node] += 1
            self._deliver(node)
            while self._senders[node]:
                self._take_step(node)
            root.refs -= 1
        self.returned |= self.lost
        self.lost.clear()

    def _root_of(self, node: int) -> Chain:
        return self.model.nodes[node].root

    def abandon(self) -> None:
        """Close an operation that still waits."""
        self._simulation.close()
