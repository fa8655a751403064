"""The faults that ``fuzz`` aims at the places of the plain port, in one step on real disks."""

from functools import partial
from typing import Final

from hammer2_cluster.storage.device.faults import Operation
from hammer2_proofs.common.aiming import Aim, Subject
from hammer2_proofs.plain.disks.cluster import Cluster
from hammer2_proofs.plain.disks.drives import MISHAPS_OF, Drive, Mishap

_THE_PORT: Final = Subject(("hammer2_plain.", "real_disks."))


class AimedMishaps:
    """Lets each drive have at most one."""

    def __init__(self, aim: Aim, cluster: Cluster, step: str) -> None:
        self.faults: Final[list[tuple[int, str, int]]] = []
        """As the step of a program names them."""
        self._aim: Final = aim
        self._cluster: Final = cluster
        aim.begin_step(step)

    def ask(self, slot: int, drive: Drive) -> None:
        """See ``Run.take``."""
        is_spare = self._cluster.is_quorum(self._cluster.unmarked() - {slot})
        drive.ask(
            partial(self._choose, "spare" if is_spare else "needed"),
            lambda mishap, chance: self.faults.append((slot, mishap.value, chance)),
        )

    def _choose(self, state: str, operation: Operation) -> Mishap | None:
        possible = {mishap.value: sort for mishap, sort in MISHAPS_OF[operation].items()}
        mishap = self._aim.choose(_THE_PORT.stack(), f"{operation.value}, {state}", possible)
        return None if mishap is None else Mishap(mishap)
