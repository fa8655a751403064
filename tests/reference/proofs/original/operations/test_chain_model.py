"""The model injects every fault that the chain layer's contract permits, and detects each broken rule for callers."""

import ast
import inspect
from collections.abc import Callable, Sequence
from functools import partial
from types import SimpleNamespace

import pytest

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.objects import Chain, Cluster, ClusterItem, Iocb
from hammer2_proofs.original.operations import chain_model as model
from hammer2_proofs.original.operations.chain_model import (
    QUESTIONS,
    UNFILLED,
    WRITTEN_BY_OTHERS,
    Misuse,
    Model,
    NodeSpec,
    inode_above,
)
from hammer2_spec.vocabulary import INODE_BYTES, BrefType, ChainFlag, Error, Modify, PfsType, Resolve


class OneFault:
    """A chooser that injects one fault and no other."""

    def __init__(self, question: str, answer: str) -> None:
        self.bad = question, answer

    def choose(self, question: str, answers: Sequence[str]) -> str:
        return next((answer for answer in answers if (question, answer) == self.bad), answers[0])


class Node:
    """One node with a directory of two elements. A client holds references to the directory and the first."""

    def __init__(self, question: str = "", answer: str = "", pfs_type: int = PfsType.MASTER) -> None:
        spec = NodeSpec(type=pfs_type, keys=(1, 5), indirect=question == "parent when nothing is found")
        self.model = Model((spec,), 1, OneFault(question, answer))
        self.root = self.model.nodes[0].root
        self.element = self.model.nodes[0].elements()[0]
        self.root.refs = self.element.refs = 1

    def lock(self, chain: Chain, how: int = Resolve.ALWAYS) -> Chain:
        at_once(self.model.lock(chain, how))
        assert chain.locks, "whatever happens, it is locked"
        return chain

    def directory(self) -> ClusterItem:
        """Lock the directory, and return a slot that holds it."""
        return ClusterItem(self.lock(self.root))

    def lookup(self, item: ClusterItem, beg: int, end: int) -> tuple[Chain | None, int]:
        return at_once(self.model.lookup(item, 0, beg, end, 0))

    def create(self, item: ClusterItem, made: ClusterItem) -> int:
        return at_once(self.model.create(item, made, self.model.pfs, 9, 0, BrefType.INODE, INODE_BYTES, 0))

    def delete(self) -> ClusterItem:
        """Delete the element, and return its parent's slot."""
        item = self.directory()
        at_once(self.model.delete(item.chain, self.lock(self.element), 0))
        return item

    def read(self) -> tuple[Iocb, list[Iocb]]:
        """Request a device buffer, and return the iocb and the callbacks made so far."""
        called: list[Iocb] = []
        iocb = Iocb(called.append, Cluster(0), self.lock(self.element, Resolve.NEVER), None)
        self.model.io_getblk(iocb)
        return iocb, called


def state(chain: Chain) -> tuple[int, bool, bool]:
    """Return a chain's error, whether its data is loaded, and whether it is MODIFIED."""
    return chain.error, chain.data is not None, bool(chain.flags & ChainFlag.MODIFIED)


def is_new_block(node: Node, chain: Chain | None) -> bool:
    return deref(chain).bref.type == BrefType.INDIRECT and deref(chain).parent is node.root


def a_read_error_leaves_no_data(node: Node) -> bool:
    return state(node.lock(node.root)) == (Error.IO, False, False)


def a_wrong_check_code_comes_with_the_data_and_stays(node: Node) -> bool:
    return all(state(node.lock(node.root)) == (Error.CHECK, True, False) for _ in range(2))


def it_is_below_a_new_block(node: Node) -> bool:
    return is_new_block(node, node.lock(node.element).parent)


def others_have_written_and_its_tid_is_the_same(node: Node) -> bool:
    before, tid = node.model.stored(node.element), node.element.bref.mirror_tid
    data = deref(node.lock(node.element).data)
    changed = [n for n, (was, now) in enumerate(zip(before, data, strict=True)) if was != now]
    return (changed, node.element.bref.mirror_tid) == ([WRITTEN_BY_OTHERS], tid)


def it_is_detached(node: Node) -> bool:
    return node.lock(node.element).parent is None and bool(node.element.flags & ChainFlag.DELETED)


def it_is_in_another_directory(node: Node) -> bool:
    return inode_above(node.lock(node.element)) not in (None, node.root)


def the_slot_holds_the_unread_block_and_nothing_is_found(node: Node) -> bool:
    item = node.directory()
    found, _ = node.lookup(item, 1, 1)
    return found is None and is_new_block(node, item.chain) and state(deref(item.chain)) == (Error.IO, False, False)


def the_next_key_is_that_of_the_next_entry(node: Node) -> bool:
    return node.lookup(node.directory(), 1, 9) == (node.element, 5)


def the_next_key_is_behind_the_range(node: Node) -> bool:
    return node.lookup(node.directory(), 7, 8) == (None, 9)


def the_slot_goes_down_to_a_block(node: Node) -> bool:
    item = node.directory()
    found, _ = node.lookup(item, 7, 8)
    return found is None and is_new_block(node, item.chain)


def created_chain_is_below_a_new_block(node: Node) -> bool:
    item, made = node.directory(), ClusterItem()
    done = node.create(item, made) == 0
    return done and is_new_block(node, item.chain) and deref(made.chain).parent is item.chain and not node.root.locks


def an_error_leaves_both_slots_as_they_were(node: Node) -> bool:
    item, made = node.directory(), ClusterItem()
    return node.create(item, made) != 0 and item.chain is node.root and made.chain is None


def renamed_chain_is_below_a_new_block(node: Node) -> bool:
    item = node.delete()
    at_once(node.model.rename(item, node.element, None, 0))
    return is_new_block(node, item.chain) and node.element.parent is item.chain


def it_stays_detached(node: Node) -> bool:
    at_once(node.model.rename(node.delete(), node.element, None, 0))
    return node.element.parent is None


def it_stays_attached(node: Node) -> bool:
    node.delete()
    return node.element.parent is node.root


def the_parent_has_the_error(node: Node) -> bool:
    node.delete()
    return state(node.root)[:2] == (Error.IO, False)


def a_write_error_leaves_it_modified_without_data(node: Node) -> bool:
    at_once(node.model.modify(node.lock(node.element), 0))
    return state(node.element) == (Error.IO, False, True)


def it_is_modified_without_data(node: Node) -> bool:
    at_once(node.model.modify(node.lock(node.element, Resolve.NEVER), Modify.OPTDATA))
    return state(node.element) == (Error.NONE, False, True)


def it_stays_modified(node: Node) -> bool:
    at_once(node.model.modify(node.lock(node.element), 0))
    at_once(node.model.flush(node.element))
    return state(node.element) == (Error.NONE, True, True)


def there_is_no_inode_but_an_error(node: Node) -> bool:
    ip, cluster, error = at_once(node.model.inode_create(0, "now", 0))
    return ip is None and cluster is None and error != 0


def the_buffer_is_missing_and_the_callback_learns_it(node: Node) -> bool:
    iocb, called = node.read()
    return called == [iocb] and iocb.error == Error.IO and iocb.dio is None


def the_buffer_comes_later(node: Node) -> bool:
    iocb, called = node.read()
    early = bool(called)
    node.model.deliver()
    return not early and called == [iocb] and iocb.error == 0 and iocb.dio is not None


def the_error_comes_later(node: Node) -> bool:
    iocb, called = node.read()
    early = bool(called)
    node.model.deliver()
    return not early and called == [iocb] and iocb.error == Error.IO and iocb.dio is None


def after_a_write_error(node: Node, write) -> None:
    chooser = node.model.chooser
    failures = {"modify": "write error", "delete": "write error on the parent"}
    node.model.chooser = SimpleNamespace(
        choose=lambda question, answers: failures.get(question) or chooser.choose(question, answers)
    )
    write()


def the_next_lock_reads(byte: int, node: Node) -> bool:
    after_a_write_error(node, lambda: modify(node, node.lock(node.element)))
    return state(node.lock(node.element)) == (Error.NONE, True, True) and node.element.data[0] == byte


def the_parent_stays_modified_and_unreadable(node: Node) -> bool:
    after_a_write_error(node, node.delete)
    return state(node.lock(node.root)) == (Error.IO, False, True)


def it_has_the_new_size_and_the_error(node: Node) -> bool:
    after_a_write_error(
        node, lambda: at_once(node.model.resize(None, node.lock(node.root), node.lock(node.element), 11, 0))
    )
    return (node.element.bytes, node.element.error) == (2048, Error.IO)


def is_attached_and_unwritten(node: Node, chain: Chain) -> bool:
    return chain.parent is node.root and chain.error == Error.IO and chain in node.model.unwritten


def the_created_chain_is_attached_and_unwritten(node: Node) -> bool:
    item = ClusterItem()
    error = at_once(node.model.create(ClusterItem(node.lock(node.root)), item, None, 9, 0, BrefType.DATA, 1024, 0))
    return error == 0 and is_attached_and_unwritten(node, item.chain)


def the_renamed_chain_is_attached_and_unwritten(node: Node) -> bool:
    node.lock(node.element).parent = None
    at_once(node.model.rename(ClusterItem(node.lock(node.root)), node.element, None, 0))
    return is_attached_and_unwritten(node, node.element)


EFFECTS: dict[tuple[str, str], Callable[[Node], bool]] = {
    ("load", "read error"): a_read_error_leaves_no_data,
    ("load", "wrong check code"): a_wrong_check_code_comes_with_the_data_and_stays,
    ("wait for a lock", "moved below a new indirect block"): it_is_below_a_new_block,
    ("wait for a lock", "modified"): others_have_written_and_its_tid_is_the_same,
    ("wait for a lock", "deleted"): it_is_detached,
    ("wait for a lock", "moved to another directory"): it_is_in_another_directory,
    ("block on the way", "one that cannot be read"): the_slot_holds_the_unread_block_and_nothing_is_found,
    ("key_next when found", "start of the next entry"): the_next_key_is_that_of_the_next_entry,
    ("key_next when nothing is found", "behind the range"): the_next_key_is_behind_the_range,
    ("parent when nothing is found", "a block below"): the_slot_goes_down_to_a_block,
    ("create", "done below a new indirect block"): created_chain_is_below_a_new_block,
    ("create", "no space"): an_error_leaves_both_slots_as_they_were,
    ("create", "write error on the element"): the_created_chain_is_attached_and_unwritten,
    ("rename", "done below a new indirect block"): renamed_chain_is_below_a_new_block,
    ("rename", "not done"): it_stays_detached,
    ("rename", "write error on the element"): the_renamed_chain_is_attached_and_unwritten,
    ("delete", "not done"): it_stays_attached,
    ("delete", "write error on the parent"): the_parent_has_the_error,
    ("modify", "write error"): a_write_error_leaves_it_modified_without_data,
    ("data that is optional", "left out"): it_is_modified_without_data,
    ("flush", "not done"): it_stays_modified,
    ("inode_create", "no space"): there_is_no_inode_but_an_error,
    ("getblk", "read error"): the_buffer_is_missing_and_the_callback_learns_it,
    ("getblk", "data, later"): the_buffer_comes_later,
    ("getblk", "read error, later"): the_error_comes_later,
    ("load after a write error", "the unfilled block"): partial(the_next_lock_reads, UNFILLED),
    ("load after a write error", "the earlier data"): partial(the_next_lock_reads, 0x11),
    ("parent after a write error", "as after a failed modify"): the_parent_stays_modified_and_unreadable,
    ("size after a write error", "the new one"): it_has_the_new_size_and_the_error,
}
"""The effect of each fault."""


@pytest.mark.parametrize("bad", EFFECTS, ids=": ".join)
def test_each_fault_has_its_worst_permitted_effect(bad: tuple[str, str]) -> None:
    node, fault_free = Node(*bad), Node(*bad)
    fault_free.model.chooser = OneFault("", "")
    assert EFFECTS[bad](node)
    assert not EFFECTS[bad](fault_free)


def test_every_fault_has_a_checked_effect() -> None:
    assert [*EFFECTS] == [(question, answer) for question, answers in QUESTIONS.items() for answer in answers[1:]]


def modify(node: Node, chain: Chain) -> None:
    at_once(node.model.modify(chain, 0))


def with_an_error(node: Node) -> None:
    node.lock(node.element).error = Error.IO
    modify(node, node.element)


def without_data(node: Node) -> None:
    node.lock(node.root, Resolve.NEVER)
    node.lookup(ClusterItem(node.root), 1, 1)


def the_last_reference(node: Node) -> None:
    node.model.drop(node.lock(node.element, Resolve.ALWAYS | Resolve.NOREF))


def shared_and_exclusively(node: Node) -> None:
    for how in (Resolve.SHARED, 0):
        node.lock(node.element, Resolve.ALWAYS | how)


def create_overlapping(node: Node) -> None:
    at_once(node.model.create(node.directory(), ClusterItem(), None, 0, 2, BrefType.INODE, INODE_BYTES, 0))


def rename_attached(node: Node) -> None:
    at_once(node.model.rename(node.directory(), node.lock(node.element), None, 0))


def under_no_parent(node: Node) -> None:
    node.delete()
    at_once(node.model.rename(ClusterItem(), node.element, None, 0))


def read_unwritten(node: Node) -> None:
    node.element.flags |= ChainFlag.INITIAL
    node.read()


def on_another_node(node: Node) -> None:
    node.model.running_node = 1
    node.model.setflush(node.element)


VIOLATIONS: dict[str, Callable[[Node], object]] = {
    "a freed chain is never touched": lambda node: node.model.ref(node.model.nodes[0].elements()[1]),
    "a chain is used only while it is referenced": lambda node: node.model.drop(node.model.nodes[0].elements()[1]),
    "a chain is used only on its own node": on_another_node,
    "only what is locked is unlocked": lambda node: node.model.unlock(node.element),
    "the last reference of a locked chain is not dropped": the_last_reference,
    "what is locked shared is not locked exclusively too, which waits for itself": shared_and_exclusively,
    "a chain is looked into or modified only while it is locked": lambda node: modify(node, node.element),
    "a chain is modified only while it is locked exclusively": (
        lambda node: modify(node, node.lock(node.element, Resolve.ALWAYS | Resolve.SHARED))
    ),
    "a member with an error is not written": with_an_error,
    "only members that may be written are written": (
        lambda _: modify(slave := Node(pfs_type=PfsType.SLAVE), slave.lock(slave.element))
    ),
    "a lookup needs the parent's data": without_data,
    "elements never overlap": create_overlapping,
    "a chain is attached only when it is detached": rename_attached,
    "an element is put only under a parent that is there": under_no_parent,
    "an element is deleted only under a parent that is there": (
        lambda node: at_once(node.model.delete(None, node.lock(node.element), 0))
    ),
    "a chain is deleted under its own parent": (
        lambda node: at_once(node.model.delete(node.element, node.lock(node.element), 0))
    ),
    "a chain is resized under its own parent": (
        lambda node: at_once(node.model.resize(None, node.element, node.lock(node.element), 10, 0))
    ),
    "what was never written is not read": read_unwritten,
}
"""A call that violates each rule."""


@pytest.mark.parametrize("rule", VIOLATIONS)
def test_call_that_the_contract_does_not_allow_is_a_misuse(rule: str) -> None:
    with pytest.raises(Misuse, match=rule):
        VIOLATIONS[rule](Node())


@pytest.mark.slow
def test_every_rule_is_broken_by_a_call() -> None:
    calls = [node for node in ast.walk(ast.parse(inspect.getsource(model))) if isinstance(node, ast.Call)]
    rules = {
        arg.value
        for call in calls
        if getattr(call.func, "attr", getattr(call.func, "id", "")) in ("require", "Misuse")
        for arg in call.args
        if isinstance(arg, ast.Constant)
    }
    assert rules == {*VIOLATIONS}
