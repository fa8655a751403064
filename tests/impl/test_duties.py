"""Each of these duties is needed: a scenario passes with the duty, and fails without it."""

from functools import partial
from types import SimpleNamespace

import pytest

from examples.repaired import callers
from examples.repaired.callers import EXCLUSIVE, Held, Refused, check, copy_of, find, take_guard
from hammer2_plain import accessors, failures, locking, lookups, topology, writes
from hammer2_plain.structures import Blockref, Item
from hammer2_proofs.theorem.nodes import Nodes
from hammer2_proofs.threads.interleave import LAYOUTS, Failure, Scenario, run, search
from hammer2_proofs.threads.schedules import Schedule, all_schedules
from hammer2_proofs.threads.tree import JUNK, Tree
from hammer2_proofs.threads.unguarded import Unchecked, UncheckedLocks, Unguarded
from hammer2_spec.vocabulary import CHAIN_DAMAGED, INODE_BYTES, BrefType, Error, Lookup, PfsType, Resolve

DEADLOCK = "deadlock"
WRONG_RESULT = "no serial order has these results"
WRONG_CONTENT = "no serial order with these results leaves this content"


UNGUARDED = Unguarded(callers)


def fails_with(reason, scenario, functions=callers, layer=Unchecked):
    """Return whether any schedule fails for this reason."""
    for schedule in all_schedules():
        try:
            run(scenario, functions, layer(LAYOUTS[scenario.layout], schedule))
        except Failure as failure:
            if failure.reason.startswith(reason):
                return True
    return False


# Careless replacements for the functions of callers.py


def lock_the_kept_cluster(held, inode, _mode):
    check(locking.lock(held.below, inode, Resolve.ALWAYS | Resolve.SHARED))
    return held.add(inode)


def guard_shared(held, inode, _mode):
    return take_guard(held, inode, Lookup.SHARED)


def unlink_with_the_file_first(below, file):
    with Held(below) as held:
        take_guard(held, file, EXCLUSIVE)
        cparent, cluster = callers.lock_with_parent(held, file)
        check(topology.delete(below, cparent, cluster, 0))


def create_beside_a_found_entry(below, directory, key):
    with Held(below) as held:
        guard = take_guard(held, directory, EXCLUSIVE)
        cparent = copy_of(held, guard, EXCLUSIVE)
        find(held, cparent, 1, EXCLUSIVE)
        held.release(cparent)
        error, created = topology.create(below, callers.find_room(held, guard, key), None, key, 0, BrefType.DATA, 2, 0)
        check(error)
        held.add(created)
        callers.increment(held, copy_of(held, guard, EXCLUSIVE), 0)


def lookup_with_a_late_lock(below, directory, key):
    with Held(below) as held:
        guard = take_guard(held, directory, Lookup.SHARED)
        cparent = copy_of(held, guard, Lookup.SHARED)
        found = find(held, cparent, key, Lookup.SHARED | Lookup.NOLOCK)
        held.release(cparent)
        held.release(guard)
        return found and callers.data_of(copy_of(held, found, Lookup.SHARED))


def find_without_a_lock(held, cparent, key, flags):
    found = find(held, cparent, key, flags | Lookup.NOLOCK)
    if found is None:
        raise Refused
    return found


def guard_the_first_place(held, file):
    directory, key = held.below.place_of(file)
    return take_guard(held, directory, EXCLUSIVE), key


def guard_without_the_root(held, source, target):
    return take_guard(held, source, EXCLUSIVE), take_guard(held, target, EXCLUSIVE)


def guard_without_the_paths(held, source, target):
    take_guard(held, held.below.root, EXCLUSIVE)
    return guard_without_the_root(held, source, target)


def delete_and_then_rename(below, source, key, target, new_key):
    """It even tries to put the entry back, through new copies."""
    with Held(below) as held:
        source_guard, target_guard = callers.guard_both_paths(held, source, target)
        new_parent = callers.find_room(held, target_guard, new_key)
        old_parent = copy_of(held, source_guard, EXCLUSIVE)
        entry = callers.find_existing(held, old_parent, key, EXCLUSIVE)
        check(topology.delete(below, old_parent, copy_of(held, entry, EXCLUSIVE), 0))
        if topology.rename(below, new_parent, copy_of(held, entry, EXCLUSIVE), 0, Blockref(key=new_key)):
            old_parent = callers.find_room(held, source_guard, key)
            topology.rename(below, old_parent, copy_of(held, entry, EXCLUSIVE), 0, Blockref(key=key))
            raise Refused


def write_with_one_modsync(below, file):
    with Held(below) as held:
        cluster = copy_of(held, take_guard(held, file, EXCLUSIVE), EXCLUSIVE)
        for offset in (0, 1):
            check(writes.modify(below, cluster, 0))
            accessors.wdata(cluster)[offset] += 1
        check(writes.modsync(below, cluster))


def neglect(name, function, replacement, scenario, reason):
    return pytest.param(function, replacement, scenario, reason, id=name)


NEGLECTS = [
    neglect(
        "a-guard-is-a-cluster-of-its-own",
        "take_guard",
        lock_the_kept_cluster,
        Scenario(("lookup", "lookup"), "single", preemptions=1),
        "T2 lookup raises an exception",
    ),
    neglect(
        "a-scan-skips-no-entry",
        "scan",
        UNGUARDED.scan,
        Scenario(("scan-shared", "rename"), "single", preemptions=1),
        f"{WRONG_RESULT}\nthe run has {{'T1 scan-shared': [0, 1],",
    ),
    neglect(
        "a-scan-does-not-deadlock",
        "scan",
        UNGUARDED.scan,
        Scenario(("scan", "lookup"), "alike", preemptions=1),
        DEADLOCK,
    ),
    neglect(
        "a-copy-has-the-mode-of-its-guard",
        "take_guard",
        guard_shared,
        Scenario(("write", "write"), "single", preemptions=1),
        DEADLOCK,
    ),
    neglect(
        "a-directory-is-locked-before-its-entry",
        "unlink",
        unlink_with_the_file_first,
        Scenario(("unlink", "lookup"), "single", preemptions=1),
        DEADLOCK,
    ),
    neglect(
        "a-found-entry-is-unlocked-before-an-insertion",
        "create",
        create_beside_a_found_entry,
        Scenario(("create", "write"), "unlike", preemptions=1, faults=1),
        DEADLOCK,
    ),
    neglect(
        "an-entry-is-locked-under-the-guard",
        "lookup",
        lookup_with_a_late_lock,
        Scenario(("lookup", "unlink", "write"), "single", preemptions=1),
        WRONG_RESULT,
    ),
    neglect(
        "an-entry-stays-locked-during-its-load",
        "find_existing",
        find_without_a_lock,
        Scenario(("load", "write"), "single", preemptions=1),
        WRONG_RESULT,
    ),
    neglect(
        "parent-needs-a-guard",
        "lock_with_parent",
        UNGUARDED.lock_with_parent,
        Scenario(("unlink", "lookup"), "unlike", preemptions=1),
        DEADLOCK,
    ),
    neglect(
        "parent-needs-the-directory-of-every-member",
        "is_below",
        lambda _guard, _cluster: True,
        Scenario(("unlink", "move"), "flat", preemptions=1, earlier=("disconnect", "move")),
        DEADLOCK,
    ),
    neglect(
        "the-place-is-read-again-under-the-guard",
        "guard_the_directory_of",
        guard_the_first_place,
        Scenario(("unlink", "move"), "single", preemptions=1),
        WRONG_RESULT,
    ),
    neglect(
        "a-snapshot-guards-the-super-roots",
        "snapshot",
        UNGUARDED.snapshot,
        Scenario(("snapshot", "lookup-pfs"), "single", preemptions=1),
        DEADLOCK,
    ),
    neglect(
        "a-move-guards-the-root",
        "guard_both_paths",
        guard_without_the_root,
        Scenario(("move", "move-back"), "single", preemptions=1),
        DEADLOCK,
    ),
    neglect(
        "a-move-guards-both-paths",
        "guard_both_paths",
        guard_without_the_paths,
        Scenario(("move-up", "scan-b"), "single", preemptions=1),
        DEADLOCK,
    ),
    neglect(
        "a-move-is-one-operation",
        "rename",
        delete_and_then_rename,
        Scenario(("move-refused",), "single", preemptions=0, faults=1),
        WRONG_CONTENT,
    ),
    neglect(
        "only-accessors-come-between-an-edit-and-modsync",
        "write",
        write_with_one_modsync,
        Scenario(("write", "disconnect"), "flat", preemptions=1),
        WRONG_CONTENT,
    ),
]


@pytest.mark.parametrize(("function", "replacement", "scenario", "reason"), NEGLECTS)
def test_a_duty_of_the_callers(function, replacement, scenario, reason, monkeypatch):
    search(scenario, callers)
    monkeypatch.setattr(callers, function, replacement)
    assert fails_with(reason, scenario)


def test_a_refused_write_changes_nothing_else():
    """A fault on the only node excuses the refusal and an unfinished write, but no other change."""

    def write(below, file):
        try:
            callers.write(below, file)
        except Refused:
            callers.delete(below, below.kept["b"], 0)
            raise

    scenario = Scenario(("write",), "single", preemptions=0, faults=1)
    search(scenario, callers)
    assert fails_with(WRONG_CONTENT, scenario, SimpleNamespace(write=write, Refused=Refused))


def test_a_guard_has_every_unmarked_soft_member(monkeypatch):
    scenario = Scenario(("walk",), "soft", preemptions=0, faults=1)
    search(scenario, callers)
    monkeypatch.setattr(callers, "lacks_a_soft_member", lambda _cluster: False)
    assert fails_with("rule 2", scenario, layer=Tree)


# The duties of the chain layer


class QueuingLocks(UncheckedLocks):
    def must_queue(self, _chain, _mode):
        return True


class Queuing(Unchecked):
    locks_type = QueuingLocks


class Reloading(Tree):
    def load(self, chain):
        if chain.data is None:
            chain.error = 0
        super().load(chain)


def test_a_thread_never_waits_for_a_chain_that_it_has():
    scenario = Scenario(("lookup", "create"), "single", preemptions=1)
    search(scenario, callers)
    assert fails_with(DEADLOCK, scenario, layer=Queuing)


def test_a_failed_load_is_repeated_only_after_the_last_unlock():
    """A fault on the only node excuses a refusal, but not the answer that the file is absent."""
    scenario = Scenario(("lookup", "lookup"), "single", preemptions=1, faults=1)
    search(scenario, callers)
    assert fails_with(f"{WRONG_RESULT}\nthe run has {{'T1 lookup': None", scenario, layer=Reloading)


# The duties of one thread


def run_alone(tree, function):
    results = tree.schedule.run({"T1": function}, preemptions=0, faults=0)
    assert tree.schedule.failure is None, tree.schedule.exception
    return results["T1"]


class Unverified(Tree):
    def chain_modify(self, chain, flags):
        if chain.data is None:
            chain.data = bytearray(chain.stored)
        super().chain_modify(chain, flags)


@pytest.mark.parametrize(("layer", "expected"), [(Tree, b"b1"), (Unverified, b"@?")])
def test_a_modify_verifies_the_block_that_it_loads(layer, expected):
    tree = layer(LAYOUTS["flat"], Schedule({}))
    file = tree.kept["a1"]
    file.member(0).stored, file.member(0).fits_its_check_code = JUNK, False

    def edit_without_an_earlier_load():
        cluster = locking.copy(tree, file)
        check(locking.lock(tree, cluster, Resolve.NEVER | Resolve.NOREF))
        callers.increment(SimpleNamespace(below=tree), cluster, 0)
        locking.unlock(tree, cluster)

    run_alone(tree, edit_without_an_earlier_load)
    assert [file.member(slot).stored for slot in (1, 2)] == [expected, expected]


class FailingSuperRoot(Tree):
    def chain_modify(self, chain, flags):
        super().chain_modify(chain, flags)
        if chain is self.super_roots.member(0):
            chain.data, chain.error = None, Error.IO


class InsertingDirectly(FailingSuperRoot):
    def insert_inode(self, cparent, key, flags):
        child = Item()
        error = self.chain_create(cparent.array[0], child, None, key, 0, BrefType.INODE, INODE_BYTES, flags)
        return None if error else locking.from_chain(self, child.chain)


@pytest.mark.parametrize(("layer", "flag"), [(FailingSuperRoot, CHAIN_DAMAGED), (InsertingDirectly, 0)])
def test_inode_create_flags_a_damaged_super_root_only_if_it_uses_create(layer, flag):
    tree = layer(LAYOUTS["flat"], Schedule({}))
    run_alone(tree, partial(callers.snapshot, tree, "3"))
    assert tree.super_roots.member(0).flags & CHAIN_DAMAGED == flag


def test_two_outvoted_masters_stop_without_a_mark_until_a_resync():
    nodes = Nodes([PfsType.MASTER] * 2)
    nodes.disks[1] = nodes.disks[1]._replace(tids=(0, 0))  # the content is the same
    nodes.remount(1)
    assert lookups.lookup_init(nodes, nodes.inodes[0], 0) is None
    assert nodes.pfs.behind == set()
    assert failures.resync(nodes, nodes.pfs, 1) == 0
    assert lookups.lookup_init(nodes, nodes.inodes[0], 0) is not None
