"""Input that is too large, or of the wrong type, is refused with its cause."""

import subprocess
import sys

import pytest

import hammer2_cluster as h2
from tests.support.toolchain_kit import needs_a_memory_limit

LOOKUPS = {
    "get": lambda cluster, name: cluster.get(name),
    "size": lambda cluster, name: cluster.size(name),
    "write": lambda cluster, name: cluster.write(name, 0, b"x"),
    "rename": lambda cluster, name: cluster.rename(name, "new"),
    "remove": lambda cluster, name: cluster.remove(name),
    "delete_snapshot": lambda cluster, name: cluster.delete_snapshot(name),
    "get from a snapshot": lambda cluster, name: cluster.get("file", snapshot=name),
    "list a snapshot": lambda cluster, name: cluster.names(snapshot=name),
}
NEW_NAMES = {
    "put": lambda cluster, name: cluster.put(name, b""),
    "put_many": lambda cluster, name: cluster.put_many({name: b""}),
    "rename to": lambda cluster, name: cluster.rename("file", name),
    "snapshot": lambda cluster, name: cluster.snapshot(name),
}
WITH_LITTLE_MEMORY = """
import resource
import pytest
import hammer2_cluster as h2

with h2.create(masters=1, size=1 << 20) as cluster:
    cluster.put("file", b"")
    cluster.write("file", (2 << 30) - 1, b"x")
    resource.setrlimit(resource.RLIMIT_AS, (1 << 30, 1 << 30))
    with pytest.raises(h2.StoreError, match="download"):
        cluster.get("file")
    data = bytearray(600 << 20)
    with pytest.raises(h2.StoreError, match="memory"):
        cluster.put("file", data)
    with pytest.raises(h2.StoreError, match="memory"):
        cluster.write("file", 0, data)
    cluster.put("file", b"small")
    assert cluster.get("file") == b"small"
"""


@pytest.fixture(scope="module")
def cluster():
    with h2.create(size=1 << 20) as cluster:
        cluster.put("file", b"")
        yield cluster


@pytest.mark.parametrize("letter", ["n", "é", b"\xff"])
@pytest.mark.parametrize("call", LOOKUPS | NEW_NAMES)
def test_a_huge_name_gets_a_short_refusal(cluster, call, letter):
    with pytest.raises(h2.ClusterError, match="255") as refusal:
        (LOOKUPS | NEW_NAMES)[call](cluster, letter * 10_000_000)
    assert isinstance(refusal.value, h2.NotFoundError) == (call in LOOKUPS)
    assert len(str(refusal.value)) < 100


@pytest.mark.parametrize("size", [float(1 << 20), "1M"])
def test_a_size_is_an_integer(cluster, tmp_path, size):
    with pytest.raises(TypeError, match="size"):
        h2.create(tmp_path / "store", size=size)
    with pytest.raises(TypeError, match="size"):
        cluster.replace(0, size=size)
    assert not (tmp_path / "store").exists()


@pytest.mark.slow
def test_what_does_not_fit_in_memory_is_refused():
    needs_a_memory_limit()
    subprocess.run([sys.executable, "-c", WITH_LITTLE_MEMORY], check=True)
