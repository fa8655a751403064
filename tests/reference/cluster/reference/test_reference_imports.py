"""A reader of the reference cluster may leave the store alone."""

import subprocess
import sys

PROGRAM = """
import sys
from hammer2_cluster import NoQuorumError, ReferenceCluster

cluster = ReferenceCluster(masters=3)
cluster.fail(2)
with cluster.lock() as file:
    file.modify(b"new")
cluster.reconnect(2)
assert cluster.resync(2)
print(*sys.modules)
"""


def test_write_failure_and_resync_load_no_module_of_the_store():
    loaded = subprocess.check_output([sys.executable, "-c", PROGRAM], text=True).split()
    assert "hammer2_cluster.replication.resynchronization.resync" in loaded
    assert [name for name in loaded if name.startswith(("hammer2_cluster.store", "hammer2_models.store"))] == []
