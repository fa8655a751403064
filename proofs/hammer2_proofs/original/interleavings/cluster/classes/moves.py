"""A *move* is a basic step of the machine, with at most one crash inside it.

A step first runs without a crash, and shows which phases each node reaches. So no state has a planned failure.
"""

from collections.abc import Sequence
from functools import cache, partial
from random import Random
from typing import Final, NamedTuple

from hammer2_cluster.reference import NodeState, Phase
from hammer2_cluster.reference.inspection import disks_of, engine_of
from hammer2_proofs.original.interleavings.bounds import LINKS, MAX_STEPS, Bounds
from hammer2_proofs.original.interleavings.cluster.classes.keys import Classifier, Numbering
from hammer2_proofs.original.interleavings.cluster.machine import InterleavingMachine
from hammer2_proofs.original.interleavings.drawing import COMMIT_PHASES
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.subject import Step
from hammer2_proofs.support.words import counted

MASTERS: Final = 3
BASIC_RULES: Final = ("lock", "modify", "unlock", "fail", "reconnect", "resync")


class Scope(NamedTuple):
    """The clients and the crashes of a search."""

    clients: int
    crash_kinds: tuple[tuple[Phase, ...], ...] = (COMMIT_PHASES,)
    """The phases of one kind count as one move, which draws one of them each time."""

    def __str__(self) -> str:
        phases = ", ".join(phase for kind in self.crash_kinds for phase in kind)
        return f"{MASTERS} masters, {counted(self.clients, 'client')}, crashes at {phases}"


class Crash(NamedTuple):
    """A node that fails inside a step."""

    node: int
    phases: tuple[Phase, ...]


class Move(NamedTuple):
    """A step, and the crash inside it."""

    step: Step
    crash: Crash | None = None

    @property
    def is_fault(self) -> bool:
        """Whether a node fails."""
        return self.crash is not None or self.step.rule == "fail"


def is_basic(step: Step, clients: int) -> bool:
    """Return whether a search with so many clients takes a step. It has no shared locks and no half-done copies."""
    options = dict(step.arguments)
    options.pop("node", None)
    return step.rule in BASIC_RULES and options.pop("client", 0) < clients and not any(options.values())


@cache
def renamed(move: Move, numbering: Numbering) -> Move:
    """Return the move for other numbers of the nodes and the clients."""
    orders = {"node": numbering.nodes, "client": numbering.clients}
    arguments = {name: orders[name][value] if name in orders else value for name, value in move.step.arguments}
    crash = move.crash and move.crash._replace(node=numbering.nodes[move.crash.node])
    return Move(Step.of(move.step.rule, **arguments), crash)


@cache
def in_key_order(move: Move, numberings: tuple[Numbering, ...]) -> Move:
    """Name the nodes and the clients of a real move by their places in the key. Of equal ones, one stands for all."""
    return min(renamed(move, numbering.inverse()) for numbering in numberings)


class Run(InterleavingMachine):
    """One cluster, which takes moves and knows the class of its state."""

    def __init__(self, scope: Scope, seed: int) -> None:
        super().__init__()
        self.moves: Final[list[Move]] = []
        """The moves so far, each with the one phase that was drawn for it."""
        self._scope: Final = scope
        self._seed: Final = seed
        self._reached: Final[set[tuple[int, Phase]]] = set()

    def begin(self, bounds: Bounds | None = None) -> None:
        """Create the cluster, and check its first state."""
        bounds = bounds or Bounds(MASTERS, writes=MAX_STEPS, faults=MAX_STEPS)
        self.start(bounds._replace(clients=self._scope.clients, crash_seed=self._seed))
        for node, disk in enumerate(disks_of(self.cluster)):
            disk.on_phase = partial(self._note_phase, node)
        self._classifier = Classifier(engine_of(self.cluster))
        self._arrive()

    @property
    def is_healthy(self) -> bool:
        """Whether no client has a lock, and all nodes are in sync."""
        seen = self._now.seen
        return not seen.locks and all(node.state is NodeState.IN_SYNC for node in seen.nodes)

    def moves_without_crash(self) -> list[Move]:
        """Return the enabled steps."""
        return [Move(step) for step in self.enabled_steps() if is_basic(step, self.bounds.clients)]

    def make(self, move: Move, dice: Random) -> list[Move]:
        """Take a move, and check the invariants. If it has no crash, return it with each crash that it could have."""
        running = [node for node, seen in enumerate(self._now.seen.nodes) if seen.state is not NodeState.FAILED]
        self._reached.clear()
        if move.crash is None:
            self.moves.append(move)
            self.take(move.step)
        else:
            self._take_with_crash(move.step, move.crash.node, dice.choice(move.crash.phases))
        self._arrive()
        if move.crash is not None:
            return []
        return [Move(move.step, crash) for crash in self._possible_crashes(running)]

    def failure_with(self, error: Exception) -> Failure:
        """Return a short run that fails as this one has. An error in the creation of the cluster is raised again."""
        if not hasattr(self, "bounds"):
            raise error
        failure = Failure(error, tuple(self.steps), self.program())
        return self._shortened(self._repeated(failure) or failure)

    def close(self) -> None:
        """Discard the cluster, if there is one."""
        if hasattr(self, "cluster"):
            self.cluster.close()

    def _take_with_crash(self, step: Step, node: int, phase: Phase) -> None:
        self.moves.append(Move(step, Crash(node, (phase,))))
        self._plan_crash(node, phase)
        self.take(step)
        if self.cluster.planned_failures:  # another state of the class has reached this phase
            self.cluster.cancel_planned_failures()
            del self.steps[-2]

    def _plan_crash(self, node: int, phase: Phase) -> None:
        if LINKS in self.bounds.extras:  # the cluster's twin must crash too
            self.fail(node, during=str(phase))
        else:  # unlike a step of the machine, this needs no observation
            self.cluster.fail(node, during=phase)
            self.steps.append(Step.of("fail", node=node, during=str(phase)))

    def _possible_crashes(self, running: Sequence[int]) -> list[Crash]:
        return [
            Crash(node, kind)
            for node in running
            for kind in self._scope.crash_kinds
            if any((node, phase) in self._reached for phase in kind)
        ]

    def _note_phase(self, node: int, phase: Phase) -> None:
        self._reached.add((node, phase))

    def _arrive(self) -> None:
        self.check()
        self.key, self.numberings = self._classifier.classify(self._now)
