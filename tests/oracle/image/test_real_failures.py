"""`image compare` on the disks that the real resynchronization thread left."""

import json
import lzma
import zlib

import pytest

from hammer2_oracle.image import Image
from tests.support.image_kit import SAMPLES, Disk, Sample, number, run

# For each set: the kinds of difference, the nodes that no pass will repair, and whether the slave's counter is low.
EXPECTED = {
    "97-files": ({"removed", "metadata"}, [], False),
    "97-files-cured": (set(), [], False),
    "flush-in-pass": (set(), [], True),
    "grow": ({"conflict"}, [1], True),
    "grow-lz4": ({"damaged"}, [1], True),
    "grow-mounted": ({"changed"}, [1], False),
    "grow-patched": (set(), [], True),
    "live-write": ({"conflict"}, [0, 1], False),
    "tid-falls-back": ({"changed"}, [1], True),
    "unflushed": ({"damaged"}, [1], False),
}


def unpack(name, directory):
    Disk(name, directory, SAMPLES / "real")
    return json.loads(lzma.decompress((SAMPLES / "real" / f"{name}.json.xz").read_bytes()))


def compared(*paths):
    return json.loads(run("compare", "--json", *paths).stdout)


@pytest.mark.slow
@pytest.mark.parametrize("name", EXPECTED)
def test_each_failure_is_reported(name, tmp_path):
    facts = unpack(name, tmp_path)
    kinds, unnoticed, is_counter_low = EXPECTED[name]
    images = tmp_path / "master.img", tmp_path / "slave-after.img"
    report = compared(*images)
    assert {difference["kind"] for difference in report["differences"]} == kinds
    assert report["unnoticed"] == unnoticed
    assert all(difference["upstream"]["code"] == "OK" for difference in report["differences"])
    result = run("compare", *images)
    assert result.exit_code == bool(kinds)
    assert ("inode counter" in result.stdout) == is_counter_low
    looks_current = facts["master"]["root_tid"] == facts["slave_after"]["root_tid"]
    assert ("will never notice" in result.stdout) == (looks_current and not facts["replica_exact"])


@pytest.mark.slow
@pytest.mark.parametrize("name", EXPECTED)
def test_files_read_as_the_real_code_reads_them(name, tmp_path):
    facts = unpack(name, tmp_path)
    for node in ("master", "slave_before", "slave_after"):
        with Image(tmp_path / f"{node.replace('_', '-')}.img") as image:
            for path, expected in facts[node]["files_as_hammer2_reads_them"].items():
                if expected != "noinode":
                    content = b"".join(image.pfs("CL").read(path))
                    assert f"{len(content)}:{zlib.crc32(content)}" == expected


def test_only_the_node_with_the_quorums_tid_goes_unnoticed(tmp_path):
    unpack("grow", tmp_path)
    images = [tmp_path / f"{name}.img" for name in ("slave-after", "slave-before", "master")]
    assert compared(*images)["unnoticed"] == [0]
    assert compared(*images, "--nmasters=3")["unnoticed"] == []


@pytest.mark.parametrize(("offset", "is_low"), [(-1, True), (0, False)])
def test_a_counter_may_equal_the_highest_inode(offset, is_low, tmp_path):
    sample = Sample("mx1", tmp_path)
    highest = max(entry["inum"] for entry in sample.facts["trees"]["CL"])
    sample.edit_block("sroot[0]/0", 0x88, number(highest + offset))
    assert bool(compared(sample.path, sample.path, "--pfs=CL")["warnings"]) == is_low
