"""The promise of a node's reads: they show its disk, and a frozen view shows the disk as it was."""

from typing import Final

from hammer2_cluster.store.network import messages as m
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.simulator.events import Exchange, Rare
from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.images import Image
from hammer2_proofs.store.stateful.simulator.world import World

PROMISE: Final = Promise("a node's reads show its disk, and a frozen view shows the disk as it was")


class Views:
    """Follows the reads of all served nodes."""

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Follow a world."""
        self._world: Final = world
        self._history: Final = history
        self._frozen: Final[dict[bytes, Image]] = {}
        """By token."""
        world.events.exchanged.listeners.append(self._exchanged)

    def _exchanged(self, exchange: Exchange) -> None:
        question = exchange.request.question
        answer = exchange.answer
        present = exchange.drive.cache
        if isinstance(question, m.Freeze) and isinstance(answer, m.State):
            self._frozen.setdefault(answer.token, present.copy())
        elif isinstance(question, m.Read) and isinstance(answer, m.Data):
            block = question.offset, question.length
            expected = self._frozen.get(question.token, present).get(*block)
            if question.token in self._frozen and expected != present.get(*block):
                self._world.events.met(Rare.OVERWRITTEN_VIEW)
            is_right = answer.data == expected or exchange.node in self._history.leaky  # a read may have flipped a bit
            source = "view" if question.token in self._frozen else "disk"
            PROMISE.require(
                is_right, f"node {exchange.node} returns other data for {question.offset:#x} than its {source} has"
            )
