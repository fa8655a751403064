"""Let a port take the place of the plain port's functions, so that the theorem's steps call it.

All state stays in the theorem's ``Nodes``, which also performs the port's calls. So the search can save and restore it.
"""

import inspect
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any, Final
from unittest.mock import patch

from hammer2_oracle.conform.port.examination import Examination
from hammer2_oracle.conform.port.messages import DISK_CALLS, Answered, Recovering, RecoveryQuestion
from hammer2_oracle.conform.recovery.conversations import Conversations, require
from hammer2_oracle.conform.recovery.groups import Groups, ShownPfs
from hammer2_oracle.conform.recovery.world import World
from hammer2_plain import failures, locking, lookups, writes
from hammer2_plain.structures import Cluster, Pfs
from hammer2_proofs.plain.sequences.nodes import Nodes
from hammer2_proofs.plain.sequences.theorem import Client

MODULES: Final = (locking, lookups, writes, failures)
OPERATIONS: Final[dict[str, Callable[..., object]]] = {
    "lookup_init": lookups.lookup_init,
    "lookup": lookups.lookup,
    "lookup_done": lookups.lookup_done,
    "lock": locking.lock,
    "unlock": locking.unlock,
    "copy": locking.copy,
    "modify": writes.modify,
    "modsync": writes.modsync,
}
"""The operations that a port may perform in a sequence. Each takes the chain layer, and then one cluster."""
_PARAMETERS: Final = {name: [*inspect.signature(function).parameters] for name, function in OPERATIONS.items()}


@contextmanager
def replacing(functions: dict[Callable[..., object], Callable[..., object]]) -> Iterator[None]:
    """Replace functions of the plain port in each module that has them, so that its other functions call them too."""
    with ExitStack() as patches:
        for module in MODULES:
            for name, function in inspect.getmembers(module, callable):
                if function in functions:
                    patches.enter_context(patch.object(module, name, functions[function]))
        yield


@contextmanager
def standing_in(examination: Examination, operations: Collection[str], groups: Groups) -> Iterator[None]:
    """Meanwhile, the port performs the recovery, and these operations."""
    port = _Port(Conversations(examination), groups)
    functions: dict[Callable[..., object], Callable[..., object]] = {
        OPERATIONS[name]: partial(port.operate, name) for name in OPERATIONS if name in operations
    }
    functions[failures.disconnect] = port.disconnect
    functions[failures.flush] = lambda nodes, pfs, is_soft: port.recover("flush", nodes, pfs, is_soft=is_soft)
    functions[failures.resync] = lambda nodes, pfs, slot: port.recover("resync", nodes, pfs, slot=slot)
    functions[failures.mount] = lambda nodes, pfs, is_soft, _: port.recover("mount", nodes, pfs, is_soft=is_soft)
    with replacing(functions), patch.object(Client, "demands_reports", new=False):
        yield


class _Port:
    def __init__(self, conversations: Conversations, groups: Groups) -> None:
        self._groups = groups
        self._conversations = conversations
        self._disconnects: list[int] | None = None
        """The nodes that have gone during the port's present call. None while it makes no call."""

    def disconnect(self, pfs: Pfs, slot: int) -> None:
        if self._disconnects is None:
            self.recover("disconnect", None, pfs, slot=slot)
        else:  # the port is told with the effects of its call, and its next reply shows its marks
            self._disconnects.append(slot)
            pfs.behind.add(slot)

    def _effects_of(self, call: Callable[[], dict[str, Any]]) -> dict[str, Any]:
        self._disconnects = []
        try:
            effects = call()
            if self._disconnects:
                effects["disconnects"] = self._disconnects
            return effects
        finally:
            self._disconnects = None

    def recover(self, op: Any, nodes: Nodes | None, pfs: Pfs, **arguments: int) -> int:  # noqa: ANN401 - a literal
        def perform(call: Any) -> dict[str, Any]:  # noqa: ANN401 - a DiskCall, whose unset fields are not read
            require(nodes, "disconnect must only mark the node, and call no disk")
            shown.require_own(call.f, max(call.slot, call.source or 0))
            return {"ret": getattr(nodes, call.f)(*[getattr(call, name) for name in DISK_CALLS[call.f]]) or 0}

        def answer(said: Recovering) -> dict[str, Any]:
            shown.note_marks(said.behind or ())
            return self._effects_of(partial(perform, said.call))

        shown = ShownPfs(pfs, self._groups)
        result = self._conversations.result(RecoveryQuestion(op, arguments, shown.record()), answer)
        shown.note_marks(result.behind)
        pfs.tid = result.tid
        error: int = result.error
        return error

    def operate(self, op: str, nodes: Nodes, cluster: Cluster, *positional: int, **named: int) -> object:
        def answer(said: Answered) -> dict[str, Any]:
            world.note_marks(said.behind)
            return self._effects_of(partial(world.perform, said.call))

        _, name_of_the_cluster, *names = _PARAMETERS[op]
        arguments = {name_of_the_cluster: 0} | dict(zip(names, positional, strict=False)) | named
        world = World(nodes, cluster)
        return world.result_of(op, self._conversations.result(world.question(op, arguments), answer))
