"""Each duty of a real chain layer has a scenario that passes on real_disks, and fails if one edit neglects the duty."""

import shutil
import sys
from importlib import import_module
from itertools import count

import pytest

from hammer2_cluster.storage.tree.layout import PROMISE_OFFSET
from hammer2_proofs.plain.disks import Run
from hammer2_proofs.plain.disks.example import real_disks
from hammer2_proofs.port.copies import importing
from hammer2_proofs.support.paths import EXAMPLES, PLAIN_PORT
from hammer2_spec.vocabulary import Resolve
from tests.support.port_kit import replace_once

CHAINS, COPYING, LINK, NODES = (f"real_disks/{name}.py" for name in ("chains", "copying", "link", "nodes"))
ONLY_NODE_0 = ((1, "write fails", 1), (2, "write fails", 1))


def started(begin, *arguments):
    run = begin(*arguments)
    run.take("heal")
    run.take("put", "a", 1500, 0)
    run.take("flush")
    return run


def a_bad_root_on_the_newest_master(begin):
    run = started(begin)
    run.take("put", "b", 1, 0)
    run.take("flush", faults=ONLY_NODE_0)
    run.take("rot", 0, run.contents[0].blocks[0].offset, True)
    run.take("restart")
    assert run.cluster.files.list() == ["a"]


def a_block_that_is_written_behind_fails(begin):
    for chance in count(1):
        run = started(begin, "MM")
        run.take("put", "b", 35_000, 1, faults=[(0, "write fails", chance)])
        if not run.struck:
            break
        assert run.cluster.files.heal()
        assert run.cluster.files.list() == ["a"]
    assert chance > 1


def all_disks_fill_up_together(begin):
    run = started(begin, "MMM", (512,), 65536)
    for name in "bcde":
        run.take("put", name, 130_000, 1)
    run.take("flush")
    assert "e" not in run.cluster.files.list()
    run.take("remove", "b", False)
    run.take("flush")
    run.take("put", "e", 100, 1)
    assert "e" in run.cluster.files.list()


def an_entry_comes_and_goes_while_only_one_node_needs_a_block_for_it(begin):
    run = started(begin, "MM")
    run.take("mkdir", "d")
    keys = {number: real_disks.inodes.keys_of(str(number))[0] for number in range(400)}
    *neighbours, far = sorted(keys, key=keys.get)
    for number in (far, *neighbours[:18]):  # one indirect block takes the neighbours, and node 0's has room for 16
        run.take("mkdir", f"d/{number}")
        run.take("remove", f"d/{number}", False)
        run.take("flush")
        run.take("mkdir", f"d/{number}")
        run.take("flush")


def a_promise_outlasts_a_power_cut(begin):
    run = started(begin, "M")
    assert not run.nodes.promise(0, 7 << 32)
    run.take("cut_power")
    assert run.nodes.root_tid(0) == 8 << 32


def a_copy_is_stored_but_fails(begin):
    for chance in count(1):
        run = started(begin)
        run.take("rot", 0, run.contents[0].blocks[-1].offset, False)
        run.take("resync", 0, faults=[(0, "writes keep failing", chance)])
        if not run.struck:
            break
    assert chance > 5


def one_of_two_full_disks_has_missed_a_write(begin):
    run = started(begin, "MM", (1024,), 65536)
    run.take("put", "b", 600_000, 1)
    run.take("flush")
    run.take("put", "c", 1, 1)
    run.take("flush", faults=[(0, "write fails", 1)])
    run.take("recover")
    assert run.cluster.files.list() == ["a", "b", "c"]


def replace_a_large_file(run):
    run.take("put", "b", 600_000, 1)
    run.take("flush")
    run.take("revive", 0)
    run.take("remove", "b", False)
    run.take("flush")
    run.take("put", "b", 600_000, 2)
    run.take("flush")


def a_full_disk_has_only_old_files(begin):
    run = started(begin, "MMM", (1024,), 65536)
    replace_a_large_file(run)
    run.take("recover")


def that_disk_is_needed_for_the_quorum(begin):
    run = started(begin, "MMM", (1024,), 65536)
    replace_a_large_file(run)
    run.take("stop", 1)
    run.take("revive", 1)
    run.take("recover")


def a_failed_flush_is_only_in_the_cache(begin):
    for chance in count(1):
        run = started(begin, "M")
        run.take("put", "b", 1, 1)
        run.take("flush", faults=[(0, "write fails", chance)])
        if not run.struck:
            break
        assert not run.nodes.remount(0)
        tid = run.nodes.root_tid(0)
        run.cluster.drives[0].crash_dice = None  # nothing in the cache survives
        run.cluster.cut_power()
        assert not run.nodes.remount(0)
        assert run.nodes.root_tid(0) == tid
    assert chance > 5


def a_cluster_is_kept_across_a_resync(begin):
    run = started(begin)
    locking = sys.modules["hammer2_plain.locking"]
    kept = locking.copy(run.nodes, run.nodes.root)
    run.cluster.files.put("b", b"")
    run.nodes.disconnect(0, OSError("it has gone"))
    assert run.cluster.files.heal()
    assert not locking.lock(run.nodes, kept, Resolve.ALWAYS)
    assert kept.member(0).error
    assert kept.focus == 1


def a_write_lands_after(name):
    def scenario(begin):
        run = started(begin)
        run.take("put", "b", 1500, 1)
        run.take("flush", faults=[(0, "hangs", 1)])
        run.take("put", "b", 1500, 2)
        run.take("flush")
        run.take(name)
        assert run.cluster.unmarked() == {1, 2}
        run.take("recover")

    return scenario


DUTIES = {
    "a root can be bad": (
        a_bad_root_on_the_newest_master,
        ("hammer2_plain/healing.py", "range((len(pfs.types) + 1) // 2)", "range(1)"),
    ),
    "any failed write disconnects": (
        a_block_that_is_written_behind_fails,
        (CHAINS, "if volume.failed and volume is self.volumes[volume.hmp]:", "if False:"),
    ),
    "room is reserved": (all_disks_fill_up_together, (CHAINS, "return left >= block", "return True or left >= block")),
    "tids stay equal": (
        an_entry_comes_and_goes_while_only_one_node_needs_a_block_for_it,
        ("hammer2_plain/topology.py", "begin_insertion(below, target, movable(source, target, cluster))", "True"),
    ),
    "a promise is written": (
        a_promise_outlasts_a_power_cut,
        (NODES, "write_promise(self._links[slot], tid // EPOCH)", "flush.sync(self.volumes[slot], tid)"),
    ),
    "a failed copy disconnects": (
        a_copy_is_stored_but_fails,
        (NODES, "return self.disconnect(slot, error)  # the last", "return Error.IO  # the last"),
    ),
    "a copy shares blocks": (
        one_of_two_full_disks_has_missed_a_write,
        (COPYING, "if await content_of(self.volume, old) == data:", "if False:"),
    ),
    "a copy makes room": (a_full_disk_has_only_old_files, (NODES, "not is_quorum(self.root, others) or", "True or")),
    "only a quorum erases": (that_disk_is_needed_for_the_quorum, (NODES, "not is_quorum(self.root, others) or ", "")),
    "a remount syncs": (a_failed_flush_is_only_in_the_cache, (NODES, "at_once(link.sync())", "pass")),
    "a retired chain keeps its error": (
        a_cluster_is_kept_across_a_resync,
        (CHAINS, "if chain.volume.failed:", "if False:"),
    ),
    "the fence": (
        a_write_lands_after("heal"),
        (LINK, "if self._unanswered is not None and self._unanswered.done():", "if True:"),
    ),
    "the fence across a restart": (
        a_write_lands_after("restart"),
        (LINK, "self.start((self._close, closed))", "perform((self._close, closed))"),
    ),
}


def test_a_full_node_beside_a_damaged_one_waits_for_a_new_disk():
    run = started(Run, "MMM", (1024,), 65536)
    replace_a_large_file(run)
    run.take("rot", 1, PROMISE_OFFSET, True)
    run.take("restart")
    assert run.cluster.unmarked() == {2}
    run.take("replace", 1)
    run.take("recover")
    assert run.cluster.unmarked() == {0, 1, 2}


@pytest.mark.parametrize("duty", DUTIES)
def test_the_example_keeps_the_duty(duty):
    DUTIES[duty][0](Run)


@pytest.mark.slow
@pytest.mark.parametrize("duty", DUTIES)
def test_the_scenario_fails_without_the_duty(duty, tmp_path):
    scenario, (file, old, new) = DUTIES[duty]
    shutil.copytree(EXAMPLES / "repaired", tmp_path, dirs_exist_ok=True)
    shutil.copytree(PLAIN_PORT, tmp_path / PLAIN_PORT.name)
    replace_once(tmp_path / file, old, new)
    with importing(tmp_path / PLAIN_PORT.name), pytest.raises(AssertionError):
        scenario(import_module("hammer2_proofs.plain.disks").Run)
