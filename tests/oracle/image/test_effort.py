"""The number of blocks that a command reads, and that reading fewer hides nothing."""

import pytest

from bench._volume import write_volume
from hammer2_oracle.image import Image, fsck
from hammer2_oracle.image.layout import name_hash
from tests.support.image_kit import Disk, Sample
from tests.support.optional_packages import needs_packages

needs_packages("lz4")


def reads(path, action):
    sizes = []
    with Image(path, sizes.append) as image:
        action(image)
    return len(sizes)


def test_the_name_hash_gives_the_keys_of_makefs(tmp_path):
    for entry in Sample("mx1", tmp_path).facts["trees"]["CL"]:
        assert name_hash(entry["path"].rpartition("/")[2].encode()) == int(entry["dirent_key"], 16) & ~0x7FFF


@pytest.mark.parametrize("name", ["07777.eml", "00001.eml"])
def test_a_lookup_reads_only_the_blocks_on_its_way(name, tmp_path):
    assert reads(Disk("bigdir2", tmp_path).path, lambda image: image.pfs().lookup(name)) < 15


@pytest.mark.slow
def test_snapshots_cost_only_their_roots(tmp_path):
    without, with_40 = (reads(Disk(name, tmp_path).path, fsck) for name in ("nosnaps", "manysnaps"))
    assert without < 1800
    assert with_40 < without + 5 * 40


def test_damage_in_a_file_that_a_changed_snapshot_shares_is_listed_for_both(tmp_path):
    sample = Sample("baddata", tmp_path)
    sample.edit_block("sroot[0]/1", 512, sample.read(sample.offset("sroot[0]/0") + 512, 512))
    sample.edit_block("sroot[0]/1", 512 + 16, b"?")  # another mirror_tid
    with Image(sample.path) as image:
        found = {finding.pfs: list(finding.affected) for finding in fsck(image).findings}
    assert found == {"CL": ["/d1/d2/t100000"], "LOCAL": ["/d1/d2/t100000"]}


@pytest.mark.slow
def test_damage_that_snapshots_share_is_listed_for_each_without_a_walk_of_each(tmp_path):
    disk = Disk(None, tmp_path)
    write_volume(disk.path, 1000, snapshots=10)
    with Image(disk.path) as image:
        offset = image.pfs().lookup("/d0/f7").node.ref.offset
    disk.write(offset, b"?")
    with Image(disk.path) as image:
        found = {finding.pfs: finding.affected for finding in fsck(image).findings}
        assert found == {name: {"/d0/f7": ""} for name in image.filesystems}
    assert reads(disk.path, fsck) < 5000
