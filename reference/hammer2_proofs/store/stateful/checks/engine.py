"""The promises inside one engine: its control state follows the protocol, and its nodes follow its control state.

The other checkers see only disks and messages. This one sees a fault in the client's memory before a write queue or a
later mount can hide it. It follows the engine that ``rules.clients`` shares among several users.
"""

from collections.abc import Callable
from functools import partial
from typing import Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.tree import lock_order
from hammer2_cluster.storage.tree.references import unaccounted
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_proofs.common.promises import Promise

PROMISE: Final = Promise("an engine changes its control state only by the protocol, and its nodes agree with it")
_CHANGES: Final = ("attempt", "learn", "forget")
"""The methods of ``Control`` that may change its state."""


class EngineChecks:
    """Follows one engine. The caller says when an event has happened, and when all is at rest."""

    def __init__(self, engine: Engine[Inline]) -> None:
        """Follow an engine."""
        self._engine: Final = engine
        self._permitted = engine.control.now
        """The control state after its last permitted change."""
        self._has_strayed = False
        self._watched: Final[list[Volume]] = []
        self._writes_at_failure: Final[dict[int, int]] = {}
        """For each node whose flush has failed in this event: the writes of its device until then."""
        for name in _CHANGES:
            setattr(engine.control, name, partial(self._change, name))
        self._watch_lock_order()

    def _change(self, name: str, *arguments: object, **options: Callable[[], bool]) -> object:
        """Only note what happens, because the store could catch a failure that is raised here."""
        control = self._engine.control
        self._has_strayed |= control.now is not self._permitted
        result = getattr(Control, name)(control, *arguments, **options)
        self._permitted = control.now
        match arguments:
            case (Action.FLUSH_FAIL, *_, int(n)) if result:
                self._writes_at_failure[n] = self._writes(n)
        return result

    def _watch_lock_order(self) -> None:
        """A node gets a new volume whenever it is mounted again."""
        for volume in self._engine.chains.volumes:
            if volume is not None and volume not in self._watched:
                self._watched.append(volume)
                lock_order.watch(volume)

    def before_event(self) -> None:
        """Forget earlier failures, because a node that is mounted again may write."""
        self._writes_at_failure.clear()

    def after_event(self) -> None:
        """A write-disabled node writes nothing, and the control state does not rely on it (C82, C86)."""
        engine = self._engine
        is_permitted = not self._has_strayed and engine.control.now is self._permitted
        PROMISE.require(is_permitted, "the control state has changed without an action of the protocol")
        for n, writes in self._writes_at_failure.items():
            PROMISE.require(self._writes(n) == writes, f"node {n} is write-disabled, but writes to its disk")
        for n, node in enumerate(engine.control.state.nodes):
            if node.connected and node.eligible:
                PROMISE.require(engine.failures.is_mounted(n), f"node {n} is write-disabled, but counts as in sync")
        self._watch_lock_order()

    def _writes(self, n: int) -> int:
        return deref(self._engine.devices[n]).count.writes

    def at_rest(self) -> None:
        """Each node has the version that the control state says, and no lock or reference remains (C22, C25)."""
        engine = self._engine
        in_sync = {n: node for n, node in enumerate(engine.control.now.nodes()) if node.eligible}
        roots = [engine.failures.root(n) for n in in_sync]
        for (n, node), root in zip(in_sync.items(), roots, strict=True):
            if root.volume.failed is None:
                is_right = root.volume.header.mirror_tid == node.durable_tid
                PROMISE.require(is_right, f"the control state misjudges node {n}")
            PROMISE.require(not root.volume.pins, f"node {n} keeps a pinned version that no resync needs")
        held = [*unaccounted([root.volume for root in roots], roots, [client.root for client in engine.clients])]
        PROMISE.require(not held, f"idle clients hold {held}")
