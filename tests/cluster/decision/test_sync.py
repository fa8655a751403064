"""The resynchronization thread and its contracts."""

import os
import subprocess
import sys

import icontract
import pytest

from hammer2_cluster.decision.sync.thread import synchronize
from hammer2_spec.sync.repairs import REPAIRED
from hammer2_spec.sync.runs import DATA, Case, Tree
from hammer2_spec.vote.constants import MASTER, SLAVE
from tests.support.paths import ROOT


def node(tid, size):
    return Tree(tid=tid, children=(Tree(key=2, tid=tid, children=(Tree(DATA, 0, 16, tid, size, value=tid),)),))


GROWN = Case(1, (MASTER, SLAVE), 1, (node(2, 2048), node(1, 1024)), ((1, 0),))


def test_upstream_truncates_a_block_that_has_grown_and_the_repaired_thread_does_not():
    assert synchronize(GROWN).tree == node(2, 1024)
    assert synchronize(GROWN, REPAIRED).tree == node(2, 2048)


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
from hammer2_cluster.decision.sync import thread
from hammer2_cluster.decision.sync.thread import Chain, Host, insert, replace
from tests.cluster.decision.test_sync import GROWN, REPAIRED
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


@pytest.mark.slow
def test_all_recordings_agree_and_meet_the_slow_contracts():
    command = [sys.executable, "-m", "hammer2_oracle", "check", "data/golden/sync-public.jsonl.xz"]
    environment = os.environ | {"ICONTRACT_SLOW": "1"}
    done = subprocess.run(command, env=environment, cwd=ROOT, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout.strip()) == (0, "6,000 records: 6,000 agreed, 0 diverged"), done.stderr
