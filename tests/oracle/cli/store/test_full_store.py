"""The messages of a full store say what is still possible."""

import re

import pytest

import hammer2_cluster as h2
from tests.support.store_command_kit import good, refused, run


@pytest.mark.slow
def test_a_refused_batch_names_the_part_that_fits_and_a_full_store_offers_removal(tmp_path):
    names = [f"file-{number}" for number in range(1000)]
    with h2.create(tmp_path, masters=1, size=1 << 20) as cluster:
        while cluster.status().writable:
            with pytest.raises(h2.NoSpaceError, match=f"no room for {len(names)} files") as refusal:
                cluster.put_many(dict.fromkeys(names, b""))
            fitting = int(re.search(r"only the first (\d+)", str(refusal.value))[1])
            cluster.put_many(dict.fromkeys(names[:fitting], b""))
            del names[:fitting]
    assert "access    read and remove:" in run("status", tmp_path).stdout
    assert "no room for the rename" in refused("mv", tmp_path, "file-0", "other")
    assert "remove a file or a snapshot" in refused("put", tmp_path, "/dev/null", "empty")
    good("rm", tmp_path, "file-0")
