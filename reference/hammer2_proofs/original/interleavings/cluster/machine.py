"""The machine on the reference cluster."""

from collections.abc import Iterator
from functools import partial
from itertools import chain
from random import Random
from typing import Final

from hypothesis.stateful import initialize

from hammer2_cluster.reference.arguments import check_number
from hammer2_cluster.reference.cluster import MAX_MESSAGES
from hammer2_proofs.common.aiming import Aim
from hammer2_proofs.original.interleavings import coverage, invariants
from hammer2_proofs.original.interleavings.bounds import CACHE, LINKS, Bounds, check_bounds
from hammer2_proofs.original.interleavings.cluster.episodes import episodes_for, errors_in_a_transaction, healing
from hammer2_proofs.original.interleavings.cluster.failing_disk import FAULTS_AT, Choose, Fault, as_planned
from hammer2_proofs.original.interleavings.cluster.linked_subject import LinkedSubject
from hammer2_proofs.original.interleavings.cluster.step_faults import (
    ROUTINE,
    FailingCluster,
    aimed,
    faults_of_the_step,
    situation_of,
    with_faults,
)
from hammer2_proofs.original.interleavings.cluster.subject import ReferenceSubject
from hammer2_proofs.original.interleavings.cluster.trees.model import first_version
from hammer2_proofs.original.interleavings.cluster.trees.subject import TreeSubject
from hammer2_proofs.original.interleavings.drawing import drawn_bounds
from hammer2_proofs.original.interleavings.machine import Machine
from hammer2_proofs.original.interleavings.subject import Content, Feature, Reply, Step

STEPS_PER_RUN: Final = 120
"""A random run begins nothing new after so many steps, because a long run is slow to shrink."""
EPISODE_SHARES: Final = (0.03, 0.3, 0.8, 0.8)
"""The share of a run's tickets that stand for an episode."""
MAX_ATTEMPTS: Final = 6
_RETRIED: Final = ("resync", "merge", "soft_write", "soft_save", "restart")
"""The steps for which an episode prepares. Its others get only the faults of places that have had none."""


class InterleavingMachine(Machine):
    """Clients lock, modify and unlock on the reference cluster, while nodes fail, reconnect and resynchronize.

    Run it with ``hammer2-cluster fuzz --machine interleavings``, or with Hypothesis's ``run_state_machine_as_test``.
    ``Machine`` has its steps.

    Args:
        semantics: the repairs of the operations, as for ``ReferenceCluster``.
    """

    aim: Aim | None = None
    """Set by ``fuzz``. It adds faults to the random steps."""

    def __init__(self, semantics: str = "repaired") -> None:
        super().__init__()
        self.semantics: Final = semantics
        self._called: Final[set[str]] = set()
        self._next_faults: list[Fault] = []
        self._is_in_an_episode = False
        self._is_over = False

    @initialize(bounds=drawn_bounds())
    def start(self, bounds: Bounds) -> None:
        """Create the cluster."""
        check_bounds(bounds)
        new_cluster = partial(
            FailingCluster,
            bounds.masters,
            slaves=bounds.slaves,
            soft_masters=bounds.soft_masters,
            soft_slaves=bounds.soft_slaves,
            caches=int(CACHE in bounds.extras),
            clients=bounds.clients,
            semantics=self.semantics,
            crash_seed=bounds.crash_seed,
        )
        has_links = LINKS in bounds.extras
        self.cluster = new_cluster(links=has_links)
        kind = TreeSubject if Feature.TREES in bounds.extras else ReferenceSubject
        subject = LinkedSubject(self.cluster, new_cluster(), kind) if has_links else kind(self.cluster)
        opening_lines = [
            "from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine",
            f"machine = InterleavingMachine({self.semantics!r})",
        ]
        self._begin(subject, bounds, opening_lines)

    def _first_contents(self) -> tuple[Content, Content]:
        if Feature.TREES in self._features:
            return b"", first_version(self.bounds.masters)
        return super()._first_contents()

    def fault(self, node: int, at: str, after: int, how: str) -> None:
        """Let a fault happen within the next step, at a "read", "write" or "message" of a node, after so many of those.

        A read or a write "fails once", "fails twice" or "fails for good", or its node "crashes". A read also
        "fails six times", "is flipped" or "is flipped twice", and after a write the node "crashes afterwards".
        A message "is cut". A block that fails for good can be read again once it is written.
        If the next step does not get that far, nothing happens.
        """
        self._require_start()
        self._check_fault(node, at, after, how)
        self.take(Step.of("fault", node=node, at=at, after=after, how=how))

    def _require_start(self) -> None:
        if not hasattr(self, "cluster"):
            raise ValueError("the machine has no cluster yet; call start(Bounds(...)) first")

    def _check_fault(self, node: int, at: str, after: int, how: str) -> None:
        check_number("node", node, 0, len(self._now.seen.nodes) - 1)
        check_number("after", after, 0, MAX_MESSAGES)
        if at not in [*FAULTS_AT]:
            raise ValueError(f"at must be one of {', '.join(FAULTS_AT)}, not {at!r}")
        if how not in [*FAULTS_AT[at]]:
            raise ValueError(f"how must be one of {', '.join(map(repr, FAULTS_AT[at]))} for a {at}, not {how!r}")

    def _is_enabled(self, step: Step) -> bool:
        if step.rule != "fault":
            return super()._is_enabled(step)
        try:
            self._check_fault(**dict(step.arguments))
        except TypeError, ValueError:
            return False
        return True

    def take(self, step: Step) -> None:
        """Take one step, and note in ``counts`` the operations that it calls."""
        self._require_start()
        if step.rule == "fault":
            self.steps.append(step)
            self._next_faults.append(Fault(**dict(step.arguments)))
            return
        planned, self._next_faults = self._next_faults, []
        self._take_with(step, as_planned(planned))

    def _take_with(self, step: Step, faults: Choose) -> None:
        with coverage.recording(self._called), with_faults(self.cluster, faults):
            super().take(step)
        for name in self._called:
            self.counts[coverage.CALLERS + name] = 1

    def _take_drawn(self, step: Step) -> None:
        """Take a step with aimed faults. If those keep it from its end, take it again, so that they reach that too."""
        if self.aim is None or Feature.DISK_ERRORS not in self._features:
            self.take(step)
            return
        if self._is_over:
            return
        for _ in range(MAX_ATTEMPTS):
            if not self._has_aimed_faults(step, self.aim):
                self._is_over |= self._looks_stuck(step)
                break
            if step.rule not in _RETRIED:
                break
            if any(answer.reply in (Reply.MERGED, Reply.SOFT_WRITTEN) for answer, _ in self._now.answers):
                break
            self.check()
            for node in {fault.node for fault in faults_of_the_step(self.cluster)}:
                self.take_if_enabled(Step.of("reconnect", node=node))
            self.take_if_enabled(Step.of("repair_sectors"))
            if not self._is_enabled(step):
                break

    def _looks_stuck(self, step: Step) -> bool:
        """Return whether a resync beside a bad sector has failed. Later steps could hide that from ``recover``."""
        seen, arguments = self._now.seen, dict(step.arguments)
        if step.rule != "resync" or arguments["halfway"] or seen.locks or seen.running_masters != seen.masters:
            return False
        return seen.has_bad_sectors and arguments["node"] in seen.lagging_nodes

    def _has_aimed_faults(self, step: Step, aim: Aim) -> bool:
        """Take a step, and record its faults as the steps before it."""
        position = len(self.steps)
        may_flip = Feature.TREES not in self._features  # a change can switch off a check code
        situation = situation_of(step, self._now, self.cluster)
        is_preparation = self._is_in_an_episode and (step.rule not in (*_RETRIED, "reconnect") or situation in ROUTINE)
        aim.begin_step(situation, is_spared=is_preparation)
        try:
            self._take_with(step, aimed(aim, self.cluster, self._now.seen, step, may_flip=may_flip))
        finally:
            faults = faults_of_the_step(self.cluster)
            self.steps[position:position] = [Step.of("fault", **fault._asdict()) for fault in faults]
        return bool(faults)

    def _steps_for(self, ticket: bytes) -> Iterator[Step]:
        if self._is_over or len(self.steps) >= STEPS_PER_RUN:
            return
        dice = Random(b"episode" + ticket)  # noqa: S311 - a test must repeat its draws
        # Later, the cluster is seldom healthy enough for that episode.
        opens_with_errors = (
            not self.steps and {Feature.DISK_ERRORS, Feature.ENTRIES} <= self._features and dice.randrange(2) == 0
        )
        share = EPISODE_SHARES[(self.bounds.crash_seed or 0) % len(EPISODE_SHARES)]
        self._is_in_an_episode = opens_with_errors or dice.random() < share
        if not self._is_in_an_episode:
            yield from super()._steps_for(ticket)
            return
        episode = (
            errors_in_a_transaction if opens_with_errors else dice.choice(episodes_for(self._now.seen, self._features))
        )
        for wish in chain(healing(lambda: self._now.seen), episode(lambda: self._now.seen, dice)):
            if step := wish.step(self._enabled_rules(), dice):
                yield step

    def recover(self) -> None:
        """End all faults, and require that every node catches up and that every client can write again.

        Bad sectors in the trees of one of three or more masters stay, because the cluster must repair those itself.
        """
        self._next_faults = []
        super().recover()

    def _check_situation(self, now: invariants.Situation) -> None:
        super()._check_situation(now)
        for invariant in invariants.OF_SESSIONS:
            invariants.require(invariant, now)
        if now is self._now:
            self.cluster.require_the_protocol()

    def _restarted(self) -> "InterleavingMachine":
        machine = InterleavingMachine(self.semantics)
        machine.start(self.bounds)
        return machine
