"""Stores that release 07c0c7e left in the middle of its two-phase commit.

The command was killed after 2, 3 or 4 of its 6 header writes; the fourth decides. Node 2 lacks the snapshot "kept".
"""

import tarfile
from pathlib import Path

import pytest

import hammer2_cluster


@pytest.mark.slow
@pytest.mark.parametrize("headers", [2, 3, 4])
@pytest.mark.parametrize("command", ["put", "snapshot", "delete"])
def test_the_store_opens_whole_and_survives_replacing_every_node(tmp_path, command, headers):
    name = f"{command}-{headers}"
    done = command if headers == 4 else None
    with tarfile.open(Path(__file__).with_name("07c0c7e") / "interrupted.tar.xz") as archive:
        archive.extractall(tmp_path, [member for member in archive if member.name.startswith(name)], filter="data")
    labels = {"snapshot": ["kept", "new", "spare"], "delete": ["kept"]}.get(done, ["kept", "spare"])
    with hammer2_cluster.open(tmp_path / name) as cluster:
        for node in (0, 1, 2, None):
            assert cluster.get("a") == (b"new" if done == "put" else b"old") * 300
            assert {snapshot: cluster.get("a", snapshot=snapshot) for snapshot in cluster.snapshots()} == dict.fromkeys(
                labels, b"old" * 300
            )
            assert node is None or all(result.in_step for result in cluster.replace(node))
        away = (tmp_path / name / "0.img").rename(tmp_path / "away")
        cluster.resync()
        cluster.delete_snapshot("kept")
        away.rename(tmp_path / name / "0.img")
        assert all(result.in_step for result in cluster.resync())
        assert cluster.snapshots() == labels[1:]
