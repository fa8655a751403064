"""Every operation of the plain port has a contract, and each of its sentences can fail.

A wrong body is the real one, followed by one wrong change to its result or to anything that its arguments lead to.
"""

import inspect
from contextlib import suppress
from dataclasses import is_dataclass
from types import SimpleNamespace

import pytest

from hammer2_cluster.reference.operations import OPERATIONS
from hammer2_plain import (
    accessors,
    ascent,
    failures,
    healing,
    loading,
    locking,
    lookups,
    snapshots,
    topology,
    vote,
    writes,
)
from hammer2_plain.structures import EPOCH, ERROR_NO_ROOM, ERROR_WRITES_LOST, Blockref, Inode
from hammer2_proofs.threads.tree import Node
from hammer2_proofs.tree.disks import StoredTree
from hammer2_proofs.tree.faults import FILLED_UP, FULL, Faults
from hammer2_spec.vocabulary import KEY_MAX, BrefType, ChainFlag, ClusterFlag, Error, PfsType, Resolve

FLAGS = (1, 0x10, ClusterFlag.LOCKED, ClusterFlag.RDHARD, ClusterFlag.WRHARD)


class Scene:
    """Three masters, with a locked directory and one of its files."""

    def __init__(self):
        self.faults = Faults()
        self.tree = tree = StoredTree((Node(PfsType.MASTER, 9),) * 3, self.faults)
        self.pfs = tree.pfs
        self.directory = self.lock("a")
        self.file, _ = lookups.lookup(tree, self.directory, 0, 0, 0, 0)
        self.name = Blockref(key=2)

    def lock(self, name):
        return lookups.lookup_init(self.tree, self.tree.kept[name], 0)

    def edited(self):
        writes.modify(self.tree, self.file, 0)
        accessors.wdata(self.file)[0] += 1
        return self.file

    def deleted(self):
        topology.delete(self.tree, self.directory, self.file, 0)
        return self.file

    def chain(self):
        self.tree.chain_lock(self.file.member(0), Resolve.ALWAYS)
        return self.file.member(0)


CALLS = {
    vote.resolve: lambda s: (s.file, 1),
    **dict.fromkeys((accessors.type, accessors.modified, accessors.bref, accessors.rdata), lambda s: (s.file,)),
    accessors.isunlinked: lambda s: (s.file,),
    accessors.wdata: lambda s: (s.edited(),),
    accessors.need_resize: lambda s: (s.file, 2),
    **dict.fromkeys((accessors.set_chainflags, accessors.clr_chainflags), lambda s: (s.file, ChainFlag.UNLINKED)),
    accessors.setmethod_check: lambda s: (s.edited(), 2),
    **dict.fromkeys((locking.copy, locking.ref, locking.wait, locking.unlock), lambda s: (s.tree, s.file)),
    **dict.fromkeys((accessors.setflush, ascent.parent, lookups.lookup_done), lambda s: (s.tree, s.file)),
    locking.from_chain: lambda s: (s.tree, s.chain()),
    locking.drop: lambda s: (s.tree, locking.copy(s.tree, s.file)),
    locking.lock: lambda s: (s.tree, locking.copy(s.tree, s.file), Resolve.ALWAYS),
    lookups.lookup_init: lambda s: (s.tree, s.directory, 0),
    lookups.lookup: lambda s: (s.tree, s.directory, 0, 1, 1, 0),
    lookups.next: lambda s: (s.tree, s.directory, s.file, 1, 1, KEY_MAX, 0),
    loading.load_async: lambda s: (s.tree, s.file, lambda _iocb: None, "pointer"),
    snapshots.snapshot: lambda s: (s.tree, s.lock("root"), "3"),
    writes.modify: lambda s: (s.tree, s.file, 0),
    writes.modify_ip: lambda s: (s.tree, Inode(has_vnode=True, flags=0), s.directory, 0),
    writes.modsync: lambda s: (s.tree, s.edited()),
    writes.resize: lambda s: (s.tree, None, s.directory, s.file, 3, 0),
    topology.create: lambda s: (s.tree, s.directory, s.deleted(), 2, 0, BrefType.DATA, 2, 0),
    topology.rename: lambda s: (s.tree, s.directory, s.deleted(), 0, s.name),
    topology.delete: lambda s: (s.tree, s.directory, s.file, 0),
    topology.move: lambda s: (s.tree, s.directory, s.lock("a"), s.file, 0, s.name),
    failures.disconnect: lambda s: (s.pfs, 1),
    **dict.fromkeys((failures.store, failures.flush, healing.heal), lambda s: (s.tree, s.pfs, False)),
    failures.resync: lambda s: (s.tree, s.pfs, 2),
    failures.read_roots: lambda s: (s.tree, {2}),
    failures.mount: lambda s: (s.tree, s.pfs, False, {2}),
}
SITUATIONS = (
    lambda _: None,
    lambda s: s.pfs.behind.add(2),
    lambda s: s.pfs.behind.update((1, 2)),
    lambda s: s.faults.begin("", lambda fault: FILLED_UP in fault.text),
    lambda s: s.faults.begin("", lambda fault: FULL in fault.text and fault.chance == 1),
)


def wrong_values(value):
    """Return what a field or a result could be instead."""
    match value:
        case bool():
            return [not value]
        case int():
            errors = Error.INCOMPLETE, ERROR_NO_ROOM, ERROR_WRITES_LOST
            return {0, 8, EPOCH - 1, value + 1, *errors, *(value ^ flag for flag in FLAGS)} - {value}
        case set():
            return [value ^ {slot} for slot in (0, 1, 2, 8)]
        case (first, second):
            return [(wrong, second) for wrong in wrong_values(first)] + [(first, None)]
        case dict():
            return [value | {0: 1}]
        case bytearray():
            return [None, bytearray(len(value))]
    return [] if value is None else [None]


def wrong_states(roots):
    """Make each wrong change in turn, and undo it."""
    pending, seen = [*roots], set()
    while pending:
        owner = pending.pop()
        if isinstance(owner, list | tuple):
            pending += owner
        elif is_dataclass(owner) and id(owner) not in seen:
            seen.add(id(owner))
            for name, value in [*vars(owner).items()]:
                pending += [value] * (name not in ("parent", "children"))
                for wrong in wrong_values(value):
                    setattr(owner, name, wrong)
                    yield
                setattr(owner, name, value)


def broken(contracts, values):
    """Return those that are false. One that cannot even be evaluated does not count."""
    found = set()
    for contract in contracts:
        with suppress(AttributeError, LookupError, TypeError):
            if not contract.condition(**{name: values[name] for name in contract.condition_args}):
                found.add(contract)
    return found


def seen_to_fail(function, situation):
    scene = Scene()
    values = inspect.signature(function).bind(*CALLS[function](scene)).arguments
    situation(scene)
    preconditions = [contract for group in function.__preconditions__ for contract in group]
    failed = set()
    for _ in wrong_states(values.values()):
        failed |= broken(preconditions, values)
    for name in values:
        for wrong in wrong_values(values[name]):
            failed |= broken(preconditions, values | {name: wrong})

    snapshots = function.__postcondition_snapshots__
    old = SimpleNamespace(**{each.name: each.capture(*(values[name] for name in each.args)) for each in snapshots})
    result = function(**values)
    values |= {"OLD": old, "result": result}
    for _ in wrong_states([value for name, value in values.items() if name != "OLD"]):
        failed |= broken(set(function.__postconditions__) - failed, values)
    for wrong in wrong_values(result):
        failed |= broken(function.__postconditions__, values | {"result": wrong})
    return failed


def test_every_operation_of_the_original_has_a_case():
    assert {operation.__name__ for operation in OPERATIONS} <= {function.__name__ for function in CALLS}


@pytest.mark.slow
@pytest.mark.parametrize("function", CALLS, ids=lambda function: function.__name__)
def test_each_sentence_holds_of_the_real_body_and_fails_on_a_wrong_body_or_call(function):
    assert function.__postconditions__
    unseen = {*function.__postconditions__, *(each for group in function.__preconditions__ for each in group)}
    for situation in SITUATIONS:
        unseen -= seen_to_fail(function, situation) if unseen else set()
    assert [contract.condition.__name__ for contract in unseen] == []
