"""The resynchronization thread and its contracts."""

import os
import subprocess
import sys

import icontract
import pytest

from hammer2_cluster.upstream.sync.thread import synchronize
from hammer2_models.upstream.sync.repairs import REPAIRED, UPSTREAM, parse
from hammer2_models.upstream.sync.runs import DATA, Case, Event, Tree
from hammer2_models.upstream.vote.constants import MASTER, SLAVE
from tests.support.paths import ROOT


def node(tid, size):
    return Tree(tid=tid, children=(Tree(key=2, tid=tid, children=(Tree(DATA, 0, 16, tid, size, value=tid),)),))


GROWN = Case(1, (MASTER, SLAVE), 1, (node(2, 2048), node(1, 1024)), ((1, 0),))


def test_upstream_truncates_a_block_that_has_grown_and_the_repaired_thread_does_not():
    assert synchronize(GROWN).tree == node(2, 1024)
    assert synchronize(GROWN, REPAIRED).tree == node(2, 2048)


def test_a_resize_that_fails_leaves_the_old_tid():
    [file] = synchronize(GROWN._replace(refuse=(1,)), parse("+resize")).tree.children
    assert file.children == node(1, 1024).children[0].children


def test_a_fifth_child_passes_its_tid_up_only_with_indirect_blocks():
    blocks = tuple(Tree(DATA, key << 16, 16, tid=2, value=2) for key in range(5))
    case = GROWN._replace(nodes=(Tree(tid=2, children=blocks), Tree(tid=1)), limit=2)
    assert [synchronize(case._replace(indirect=indirect)).tree.tid for indirect in (False, True)] == [1, 2]
    assert synchronize(case._replace(indirect=True), parse("+stamp_last")).tree.tid == 1


@pytest.mark.parametrize("semantics", ["upstream", "+quiet_flush"])
def test_a_delivered_write_raises_the_tids_above_it_only_at_a_flush(semantics):
    write = Event("deliver", 0, (0, 1), path=(2,), tid=9, chain=Tree(DATA, 0, 16, tid=9))
    case = GROWN._replace(nodes=(node(1, 1024),) * 2, events=(write,))
    assert [subtree.tid for _, subtree in synchronize(case, parse(semantics)).tree.walk()] == [1, 1, 9]
    flushed = case._replace(events=(write, Event("flush", 0, (0, 1))))
    assert [subtree.tid for _, subtree in synchronize(flushed, parse(semantics)).tree.walk()] == [9, 9, 9]


@pytest.mark.parametrize("semantics", ["+replace_damaged", "+resize,+scan_inodes_only,+avoid_panics", "repaired"])
def test_a_damaged_inode_that_cannot_be_deleted_is_not_inserted_again(semantics):
    file = Tree(key=2, tid=1, embedded=7)
    nodes = Tree(tid=2, children=(file,)), Tree(tid=1, children=(file._replace(error=2),))
    assert synchronize(GROWN._replace(nodes=nodes, refuse=(0,), passes=2), parse(semantics)).end == "done"


@pytest.mark.parametrize("delay", [1, 2, 3])
def test_a_write_in_flight_survives_only_if_writes_are_held_off(delay):
    file = Tree(key=2, tid=3, embedded=7)
    events = tuple(Event("write", n, (slot,), key=2, tid=3, chain=file) for n, slot in ((0, 2), (delay, 0)))
    case = Case(3, (MASTER,) * 3, 2, (Tree(tid=2),) * 3, ((16,) * 3,), events, passes=3)
    assert synchronize(case, UPSTREAM).tree.children == ()
    assert synchronize(case, REPAIRED).tree.children == (file,)


def test_a_node_that_is_left_out_of_steady_writes_catches_up_only_if_they_are_held_off():
    [busy], small = node(2, 1024).children, Tree(key=4, tid=3, embedded=7)
    nodes = Tree(tid=3, children=(busy, small)), Tree(tid=2, children=(busy,))
    events = tuple(
        Event("write", n, (0, 1), path=(2,), tid=10 + n, chain=Tree(DATA, 0, 16, 10 + n)) for n in range(1, 200, 5)
    )
    case = GROWN._replace(nodes=nodes, events=events, limit=200)
    assert synchronize(case, parse("-hold_writes")).end == "limit"
    assert synchronize(case, REPAIRED).end == "done"
    assert small in synchronize(case, REPAIRED).tree.children


def test_a_silent_master_makes_the_thread_hang():
    assert synchronize(GROWN._replace(turns=((0, 0),))) == ((("ask", 1),), "hang", node(1, 1024))


@pytest.mark.parametrize("change", [{"own": 2}, {"turns": ()}, {"turns": ((1,),)}, {"nodes": (node(1, 1), None)}])
def test_an_impossible_case_is_refused(change):
    with pytest.raises(icontract.ViolationError):
        synchronize(GROWN._replace(**change))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("broken", "call"),
    [
        ("link", "insert(host, host.roots[1], Chain(3, 9, 0, 2, 1024), 2)"),
        ("copy_contents", "insert(host, host.roots[1], Chain(3, 9, 0, 2, 1024, value=7), 2)"),
        ("modify", "replace(host, host.roots[1], host.roots[0], 2)"),
    ],
)
def test_the_contracts_of_insert_and_replace_detect_a_missing_step(broken, call):
    program = f"""
from hammer2_cluster.upstream.sync import thread
from hammer2_cluster.upstream.sync.thread import Chain, Host, insert, replace
from tests.reference.cluster.upstream.test_sync import GROWN, REPAIRED
for _ in range(2):
    host = Host(GROWN, REPAIRED)
    {call}
    print("holds")
    thread.{broken} = lambda *_: 0
"""
    environment = os.environ | {"ICONTRACT_SLOW": "1"}
    command = [sys.executable, "-c", program]
    done = subprocess.run(command, env=environment, cwd=ROOT, capture_output=True, text=True, check=False)
    assert (done.stdout, "ViolationError" in done.stderr) == ("holds\n", True)


@pytest.mark.long
def test_all_recordings_agree_and_meet_the_slow_contracts():
    command = [
        sys.executable,
        "-m",
        "hammer2_oracle",
        "check",
        "--accept=known-defects",
        "data/golden/sync-public.jsonl.xz",
    ]
    environment = os.environ | {"ICONTRACT_SLOW": "1"}
    done = subprocess.run(command, env=environment, cwd=ROOT, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout.splitlines()[0]) == (0, "6,000 records: 6,000 agreed, 0 diverged"), done.stderr
