"""A reference cluster with links as a subject. A plain twin takes the same steps, until a cut is planned."""

from collections.abc import Sequence
from typing import Final

from hammer2_cluster.reference import ReferenceCluster
from hammer2_cluster.reference.inspection import disks_of
from hammer2_proofs.original.interleavings.cluster.failing_disk import CUT, as_planned
from hammer2_proofs.original.interleavings.cluster.step_faults import faults_of_the_step, with_faults
from hammer2_proofs.original.interleavings.cluster.subject import ReferenceSubject
from hammer2_proofs.original.interleavings.invariants import violation
from hammer2_proofs.original.interleavings.subject import Answer, Observation, Step

EQUALS: Final = "links_change_no_answer_and_no_disk"


class LinkedSubject:
    """Compares the answers, and the disks byte for byte, after every step."""

    def __init__(self, linked: ReferenceCluster, plain: ReferenceCluster, kind: type[ReferenceSubject]) -> None:
        self.offers = kind.offers
        self._cluster: Final = linked
        self._plain: Final = plain
        self._linked: Final = kind(linked)
        self._disks: Final = list(zip(disks_of(linked), disks_of(plain), strict=True))
        self._twin: ReferenceSubject | None = kind(plain)

    def take(self, step: Step) -> Sequence[Answer]:
        """See ``Subject``. To the twin, a cut between two steps is a crash."""
        answers = self._linked.take(step)
        faults = faults_of_the_step(self._cluster)
        if self._cluster.planned_cuts or any(fault.how == CUT for fault in faults):
            self._close_twin()
        if self._twin is not None:
            is_cut = step.rule == "cut"
            with with_faults(self._plain, as_planned(faults)):
                expected = self._twin.take(Step.of("fail", node=dict(step.arguments)["node"]) if is_cut else step)
            if answers != expected:
                raise violation(EQUALS, f"the answers are {answers}, but without links {expected}")
            for node, (linked, plain) in enumerate(self._disks):
                if linked.durable.pages != plain.durable.pages:
                    raise violation(EQUALS, f"the disk of node {node} differs from that without links")
        return answers

    def observe(self) -> Observation:
        """See ``Subject``."""
        return self._linked.observe()

    def look_again(self) -> Observation:
        """See ``ReferenceSubject``."""
        return self._linked.look_again()

    def cancel_planned_faults(self) -> None:
        """See ``Subject``."""
        self._linked.cancel_planned_faults()
        if self._twin is not None:
            self._twin.cancel_planned_faults()

    def close(self) -> None:
        """See ``Subject``."""
        self._linked.close()
        self._close_twin()

    def _close_twin(self) -> None:
        if self._twin is not None:
            self._twin.close()
            self._twin = None
