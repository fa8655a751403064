"""A state machine that compares resolve with its specification while members join, change and leave."""

from collections.abc import Iterator
from typing import ClassVar

from hammer2_oracle.conform.resolve.shrinking import smaller
from hammer2_oracle.testing import DecisionMachine
from hammer2_proofs.support.machines import Simplifications
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType
from hammer2_spec.vote.configuration import Configuration, Slot, Verdict
from hammer2_spec.vote.resolve import resolve

__all__ = ["Configuration", "PfsType", "ResolveMachine", "Slot"]  # the names in a printed failure


def _simpler(configuration: Configuration) -> Iterator[Configuration]:
    """A member can often go only together with a smaller quorum."""
    candidates = smaller(configuration)
    yield from candidates
    for other in candidates:
        if len(other.slots) < len(configuration.slots):
            yield from (other._replace(pfs_nmasters=number) for number in range(MAXCLUSTER))


class ResolveMachine(DecisionMachine):
    """DecisionMachine with the specification in the place of a port."""

    semantics = REPAIRED
    simplifications: ClassVar[Simplifications] = {"configuration": _simpler}

    def shortcut(self) -> tuple[str, dict[str, object]]:
        """Return the step that begins with the present cluster. A verdict does not depend on the way there."""
        configuration = Configuration(tuple(self.slots), self.pfs_nmasters, self.focus, self.flags)
        return "begins", {"configuration": configuration}

    def decide(self, configuration: Configuration) -> Verdict:
        """Return the specified verdict."""
        return resolve(*configuration, self.semantics)
