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
from hammer2_plain import ascent, failures, healing, locking, lookups, topology, writes
from hammer2_plain.structures import EPOCH, Pfs
from hammer2_proofs.plain.sequences.program import PlannedNodes, Run
from hammer2_proofs.theorem.faults import Fault
from hammer2_proofs.theorem.nodes import Nodes
from hammer2_proofs.theorem.theorem import Client
from hammer2_spec.vocabulary import MAXCLUSTER

MODULES: Final = (locking, lookups, ascent, writes, topology, failures, healing)
OPERATIONS: Final[dict[str, Callable[..., object]]] = {
    function.__name__: function
    for function in (
        *(lookups.lookup_init, lookups.lookup, lookups.lookup_done, lookups.next, ascent.parent),
        *(locking.lock, locking.unlock, locking.copy, locking.ref, locking.drop, writes.modify, writes.modsync),
        *(topology.create, topology.rename, topology.delete, topology.move),
    )
}
"""The operations that a port may perform in a sequence. Each takes the chain layer first."""
ON_ONE_FILE: Final = ("lookup_init", "lookup", "lookup_done", "lock", "unlock", "copy", "modify", "modsync")
"""Those that need none of the repairs in directories, as long as the steps keep to one file."""
_PARAMETERS: Final = {name: [*inspect.signature(function).parameters][1:] for name, function in OPERATIONS.items()}


class _Nodes(PlannedNodes):
    """They have only the faults that the protocol can show."""

    def happens(self, fault: Fault, slot: int) -> bool:
        if fault is Fault.OTHER_GROUP and len(self.slots) + 2 > MAXCLUSTER:
            return False
        return super().happens(fault, slot)


class _NodesWithoutHeal(_Nodes):
    """A recovery without heal knows no blank disks."""

    def happens(self, fault: Fault, slot: int) -> bool:
        return fault is not Fault.BLANK and super().happens(fault, slot)


def _allows_without_heal(run: Run, name: str, *arguments: int, allows: Callable[..., bool] = Run.allows) -> bool:
    return name not in ("heal", "replace_disk", "use_tids") and allows(run, name, *arguments)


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
def standing_in(examination: Examination, performed: Collection[str], groups: Groups) -> Iterator[None]:
    """Meanwhile, the port performs the recovery, and these operations. They may include move and heal."""
    port = _Port(Conversations(examination), groups, has_heal="heal" in performed)
    functions: dict[Callable[..., object], Callable[..., object]] = {
        OPERATIONS[name]: partial(port.operate, name) for name in OPERATIONS if name in performed
    }
    functions[failures.disconnect] = port.disconnect
    functions[failures.flush] = lambda nodes, pfs, is_soft: port.recover("flush", nodes, pfs, is_soft=is_soft)
    functions[failures.resync] = lambda nodes, pfs, slot: port.recover("resync", nodes, pfs, slot=slot)
    functions[failures.mount] = lambda nodes, pfs, is_soft, _: port.recover("mount", nodes, pfs, is_soft=is_soft)
    functions[healing.heal] = lambda nodes, pfs, is_soft: port.recover("heal", nodes, pfs, is_soft=is_soft)
    with ExitStack() as patches:
        patches.enter_context(replacing(functions))
        patches.enter_context(patch.object(Run, "nodes_class", _Nodes if port.has_heal else _NodesWithoutHeal))
        if not port.has_heal:
            patches.enter_context(patch.object(Client, "demands_reports", new=False))
            patches.enter_context(patch.object(Run, "allows", _allows_without_heal))
        yield


class _Port:
    def __init__(self, conversations: Conversations, groups: Groups, *, has_heal: bool) -> None:
        self.has_heal = has_heal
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
            if nodes is None:
                raise AssertionError("disconnect must only mark the node, and call no disk")
            require(
                call.f != "sync" or call.tid % EPOCH, "a flush must not take a tid of an epoch that no mount has won"
            )
            shown.require_own(call.f, max(call.slot, call.source or 0), nodes.slots)
            return {"ret": getattr(nodes, call.f)(*[getattr(call, name) for name in DISK_CALLS[call.f]]) or 0}

        def answer(said: Recovering) -> dict[str, Any]:
            shown.note_marks(said.behind or ())
            return self._effects_of(partial(perform, said.call))

        shown = ShownPfs(pfs, self._groups, with_heal=self.has_heal)
        result = self._conversations.result(RecoveryQuestion(op, arguments, shown.record()), answer)
        shown.take_over(result)
        error: int = result.error
        return error

    def operate(self, op: str, nodes: Nodes, *positional: object, **named: object) -> object:
        def answer(said: Answered) -> dict[str, Any]:
            world.note_marks(said.behind)
            return self._effects_of(partial(world.perform, said.call))

        arguments = dict(zip(_PARAMETERS[op], positional, strict=False)) | named
        if "needed" in arguments:  # only the plain port's own insertions know this argument of modify
            return OPERATIONS[op](nodes, **arguments)
        if op == "create":
            arguments |= {"pmp": 0, "cluster": arguments.pop("supplied")}
        world = World(nodes, op)
        question = world.question(arguments, with_unflushed=self.has_heal)
        return world.result_of(self._conversations.result(question, answer))
