"""A cluster that a forked child has inherited."""

import subprocess
import sys

import pytest

PROGRAM = """
import os, sys, warnings
import hammer2_cluster as h2
warnings.simplefilter("ignore")
store, masters = sys.argv[1], int(sys.argv[2])
cluster = h2.create(store, masters=masters, size=1 << 20)
cluster.put("first", b"1")
checked, may_end = os.pipe(), os.pipe()
if os.fork() == 0:
    for call in (lambda: cluster.put("child", b"2"), cluster.names, cluster.status, cluster.resync):
        try:
            call()
        except h2.StoreError as error:
            print("fork()" in str(error), flush=True)
    if sys.argv[3] == "closes":
        cluster.close()
    os.write(checked[1], b".")
    os.read(may_end[0], 1)
    os._exit(0)
os.read(checked[0], 1)
try:
    h2.open(store)
except h2.StoreError:
    print("locked")
cluster.put("parent", b"3")
cluster.close()
with h2.open(store) as again:
    print(*again.names())
os.write(may_end[1], b".")
os.wait()
"""


@pytest.mark.slow
@pytest.mark.parametrize("masters", ["1", "3"])
@pytest.mark.parametrize("child", ["closes", "lingers"])
def test_the_child_is_refused_at_once_and_does_not_disturb_the_parent(tmp_path, masters, child):
    printed = subprocess.check_output([sys.executable, "-c", PROGRAM, tmp_path, masters, child], text=True)
    assert printed.splitlines() == ["True"] * 4 + ["locked", "first parent"]
