"""Take one step of the client, on the port and on the dictionaries, and check the rules."""

from collections.abc import Callable, Iterable
from copy import deepcopy
from functools import partial
from types import ModuleType
from typing import Final, NamedTuple

from hammer2_plain import failures
from hammer2_plain.structures import ERROR_WRITES_LOST
from hammer2_proofs.port.blame import origin_of, refuse_a_lacking_call
from hammer2_proofs.support.broken_rule import rule_broken_by
from hammer2_proofs.support.cpu_timer import restart_cpu_limit
from hammer2_proofs.threads.interleave import REFUSED, Call, leak, perform
from hammer2_proofs.threads.schedules import Stopped
from hammer2_proofs.threads.serial_model import Element, Refused
from hammer2_proofs.threads.tree import JUNK, KEYBITS, NO_ROOM, Block, Node, entries_of
from hammer2_proofs.tree.calls import Model
from hammer2_proofs.tree.disks import StoredTree, chains_from
from hammer2_proofs.tree.faults import FILLED_UP, UNREADABLE, Fault, Faults
from hammer2_spec.vocabulary import BrefType, ChainFlag, PfsType

ONE_TREE: Final = "all unmarked nodes hold one tree"
ONE_TID: Final = "a flush would give an element one tid on all unmarked nodes"
BEFORE_OR_AFTER: Final = "a call changes the tree as the model does, and a refused one only in part"
AS_BEFORE: Final = "a refused create or move changes nothing"
RESULT: Final = "a call returns what the tree holds"
SUCCEEDS: Final = "a call without a fault succeeds if a quorum is unmarked"
NO_MARK: Final = "a call without a fault marks no master"
QUORUM_STAYS: Final = "failed reads and full disks alone do not cost the quorum"
DURABLE: Final = "a mount keeps every successful flush"
NO_LEAK: Final = "no lock and no reference is left over"
PRECONDITIONS: Final = "each call of the chain layer is allowed"

ALL_OR_NOTHING: Final = ("add", "rename")
ALL_CHANGES: Final = 2**KEYBITS
"""A call makes at most one change for each key."""


class Broken(Exception):
    """A step has broken a rule."""

    def __init__(self, rule: str, *details: str) -> None:
        super().__init__(rule)
        self.rule, self.details = rule, details


class Step(NamedTuple):
    """A function of the callers or of failures.py, and its faults."""

    number: int
    call: Call
    references: int = 1
    """With two references to each cluster, the callers are those of calls.py."""
    faults: tuple[Fault, ...] = ()

    def __str__(self) -> str:
        arguments = ", ".join(map(str, self.call.arguments))
        remark = ", with two references to each cluster" if self.references == 2 else ""
        lines = [f"step {self.number}: {self.call.function}({arguments}){remark}", *map(str, self.faults)]
        return "\n    ".join(lines)


Callers = dict[int, ModuleType]
"""The callers for each number of references."""


def content_of(chain: Block) -> Element:
    """Return one node's copy of an element, with all bytes of a file."""
    data = chain.stored if chain.bref.type == BrefType.DATA else chain.stored[:2]
    return Element(data, {key: content_of(entry) for key, entry in entries_of(chain).items()})


def tids_of(root: Block) -> dict[str, object]:
    """Return the tid that each element of one node has after the next flush."""
    return {
        chain.name: "new"
        if any(each.flags & ChainFlag.MODIFIED for each in chains_from(chain))
        else chain.bref.mirror_tid
        for chain in chains_from(root)
        if chain.bref.type != BrefType.INDIRECT
    }


def drawn(element: Element) -> str:
    """Write an element as its data, and then its entries."""
    entries = ", ".join(f"{key}: {drawn(entry)}" for key, entry in sorted(element.entries.items()))
    return repr(element.data)[1:] + (f" {{{entries}}}" if entries else "")


class Client:
    """The nodes, and the tree that they should hold. All nodes are soft, or none is."""

    def __init__(self, nodes: tuple[Node, ...], callers: Callers) -> None:
        self.callers = callers
        self.faults = Faults()
        self.tree = StoredTree(nodes, self.faults)
        self.masters = {slot for slot, node in enumerate(nodes) if node.role in (PfsType.MASTER, PfsType.SOFT_MASTER)}
        self.is_soft = any(node.role == PfsType.SOFT_MASTER for node in nodes)
        self.model = Model()
        """A step never changes a model, but replaces it."""
        self.flushed = [self.model]
        """The models of the last successful flush, and of each later attempt."""

    def unmarked_masters(self) -> set[int]:
        """Return the masters without a mark."""
        return self.masters - self.tree.pfs.behind

    def has_quorum(self) -> bool:
        """Return whether enough masters are unmarked."""
        return len(self.unmarked_masters()) > (0 if self.is_soft else len(self.masters) // 2)

    def take(self, step: Step, is_chosen: Callable[[Fault], bool]) -> None:
        """Take a step with the chosen faults. Raises Broken."""
        restart_cpu_limit()
        self.faults.begin(f"step {step.number}", is_chosen)
        try:
            self._take(step)
        except Broken:
            raise
        except (Exception, SystemExit, Stopped) as error:
            if self.faults.failure is None:
                refuse_a_lacking_call(error)
                raise Broken(rule_broken_by(error), origin_of(error)) from error
        if self.faults.failure is not None:
            raise Broken(PRECONDITIONS, self.faults.failure)
        if left := leak(self.tree):
            raise Broken(NO_LEAK, left)

    def _take(self, step: Step) -> None:
        tree, function = self.tree, step.call.function
        if function == "disconnect":
            perform(tree.disconnect, step.call, {}, Refused)
        elif function == "mount":
            error = failures.mount(tree, tree.pfs, self.is_soft)
            self._require_one_of(self.flushed, DURABLE)
            self._require_a_fault(error != 0)
        elif function in ("flush", "resync"):
            self._flush_or_resync(step.call)
        elif tree.unmarked():
            self._call(step)

    def _flush_or_resync(self, call: Call) -> None:
        tree, must_succeed = self.tree, self.has_quorum()
        self.flushed.append(self.model)
        if call.function == "resync":
            must_succeed = must_succeed and self.unmarked_masters() != {*call.arguments}  # it needs another source
            error = perform(partial(failures.resync, tree, tree.pfs), call, {}, Refused)
        else:
            error = failures.flush(tree, tree.pfs, self.is_soft)
            if error == ERROR_WRITES_LOST:  # it comes only once, and the theorem says when
                error = failures.flush(tree, tree.pfs, self.is_soft)
            if not error:
                self.flushed = [self.model]
        self._require_one_of([self.model], BEFORE_OR_AFTER)
        self._require_a_fault(must_succeed and error != 0)

    def _call(self, step: Step) -> None:
        call, callers = step.call, self.callers[step.references]
        if not {each for each in call.arguments if isinstance(each, str)} <= self.model.elements().keys():
            return  # shrinking has removed the step that put the element there
        had_quorum, masters = self.has_quorum(), self.unmarked_masters()
        function = partial(getattr(callers, call.function), self.tree)
        result = perform(function, call, self.tree.renew_the_inodes(), callers.Refused)

        expected, after = self._predict(call, ALL_CHANGES)
        if result != REFUSED:
            if result != expected:
                raise Broken(RESULT, f"the call returns {result!r}, and the model {expected!r}")
            self._require_one_of([after], BEFORE_OR_AFTER)
        elif call.function in ALL_OR_NOTHING:
            self._require_one_of([self.model], AS_BEFORE)
        else:
            predictions = (self._predict(call, changes) for changes in range(ALL_CHANGES))
            self._require_one_of((model for _, model in predictions), BEFORE_OR_AFTER)

        self._require_a_fault(had_quorum and result != expected)
        marks = f"the marked nodes are {sorted(self.tree.pfs.behind)}"
        if not self.faults.occurred and self.unmarked_masters() != masters:
            raise Broken(NO_MARK, marks)
        are_harmless = all(UNREADABLE in fault.text or FILLED_UP in fault.text for fault in self.faults.occurred)
        # The undo of a move that has found no room must read too.
        if had_quorum and not self.has_quorum() and are_harmless and NO_ROOM not in call.arguments:
            raise Broken(QUORUM_STAYS, marks)

    def _predict(self, call: Call, changes: int) -> tuple[object, Model]:
        """Return the result and the model after a call that a fault stops after so many changes."""
        model = deepcopy(self.model)
        model.changes_until_a_fault = changes
        return perform(getattr(model, call.function), call, model.elements(), Refused), model

    def _require_a_fault(self, has_failed: bool) -> None:
        if has_failed and not self.faults.occurred:
            raise Broken(SUCCEEDS, f"the marked nodes are {sorted(self.tree.pfs.behind)}")

    def _require_one_of(self, models: Iterable[Model], rule: str) -> None:
        """Go on with the model whose tree the unmarked nodes hold."""
        roots = {slot: self.tree.root_of(slot) for slot in self.tree.unmarked()}
        if not roots:
            return  # only a mount can follow
        for root in roots.values():
            for chain in chains_from(root):
                if chain.stored.startswith(JUNK):
                    raise Broken(ONE_TREE, f"{chain} is unfilled")
        held = {slot: content_of(root) for slot, root in roots.items()}
        lines = (f"node {slot} holds {drawn(tree)}" for slot, tree in held.items())
        if any(tree != held[min(held)] for tree in held.values()):
            raise Broken(ONE_TREE, *lines)
        tids = {slot: tids_of(root) for slot, root in roots.items()}
        if any(each != tids[min(tids)] for each in tids.values()):  # F52: the nodes would outvote each other
            raise Broken(ONE_TID, *(f"node {slot} has the tids {each}" for slot, each in tids.items()))
        for model in models:
            if model.kept["root"] == held[min(held)]:
                self.model = model
                return
        raise Broken(rule, f"the tree was {drawn(self.model.kept['root'])}", next(lines))
