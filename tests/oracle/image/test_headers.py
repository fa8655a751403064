"""Grown volumes, and recovery from older headers."""

import json

import pytest

from hammer2_oracle.image import Image
from tests.oracle.image.test_disks import BIG_LOG, digest
from tests.support.image_kit import Disk, Sample, number, run

ZONE, BLANK = 2**31, bytes(2**16)


def checked(disk, *options):
    return json.loads(run("fsck", disk.path, "--json", *options).stdout)


def bad_places(disk):
    return [finding["place"] for finding in checked(disk)["bad"]]


def test_the_damaged_newest_header_of_a_grown_volume_is_reported(tmp_path):
    disk = Disk("grown-flip", tmp_path)
    assert bad_places(disk) == ["header[3]"]
    assert "may be an older state" in run("ls", disk.path).stderr


@pytest.mark.parametrize("at", [0, 0x28, 0x40, 0x2000])
def test_the_only_header_with_the_new_size_is_not_overlooked(at, tmp_path):
    disk = Disk("grown-flip", tmp_path)
    disk.write(2 * ZONE, BLANK)
    disk.write(3 * ZONE, BLANK)
    assert bad_places(disk) == []
    assert run("info", disk.path).stdout.count("not written since the volume was grown") == 2
    disk.write(ZONE + at, b"?")
    assert bad_places(disk) == ["header[1]"]


@pytest.mark.parametrize(("name", "copy"), [("snap", 2), ("snap", 3), ("grown-flip", 1)])
def test_a_zeroed_header_that_had_been_written_is_damage(name, copy, tmp_path):
    (disk := Disk(name, tmp_path)).write(copy * ZONE, BLANK)
    assert f"header[{copy}]" in bad_places(disk)


def test_headers_of_an_earlier_filesystem_are_never_used(tmp_path):
    earlier = Disk("lost-sroot", tmp_path).read(3 * ZONE, 2**16)
    small = Disk("node-a", tmp_path)
    large = Sample("mx3", tmp_path)
    for disk in small, large:
        disk.write(3 * ZONE, earlier)
    assert (bad_places(small), bad_places(large)) == ([], ["header[3]"])


def test_an_intact_older_tree_is_named_and_read(tmp_path):
    disk = Disk("lost-sroot", tmp_path)
    assert "Read it with --header 2" in run("fsck", disk.path).stdout
    assert digest(disk.path, "--header=2") == BIG_LOG
    assert checked(disk, "--header=2")["clean"]
    assert run("compare", disk.path, disk.path, "--header=2", "--header=1").exit_code == 1
    disk.write(2 * ZONE, b"?")
    assert checked(disk)["intact_header"] == 1
    refused = run("ls", disk.path, "--header=2")
    assert (refused.exit_code, "newest first: 3, 1, 0" in refused.stderr) == (2, True)


def test_an_older_tree_that_shares_the_damage_or_is_empty_is_not_offered(tmp_path):
    sample = Sample("baddata", tmp_path)
    sample.write(2 * ZONE, sample.read(sample.header, 2**16))
    sample.header = 2 * ZONE
    sample.edit_header(0x78, number(99))
    assert checked(sample)["intact_header"] is None


@pytest.mark.parametrize("command", ["info", "ls", "cat", "compare"])
def test_an_older_tree_passes_only_if_it_was_chosen(command, tmp_path):
    disk = Disk("snap", tmp_path)
    with Image(disk.path) as image:
        newest, older, *_ = image.volume.members[0].valid
    disk.write(newest.copy * ZONE, BLANK)
    entries = json.loads(run("ls", disk.path, "-R", "--json").stdout)["entries"]
    file = next(entry["path"] for entry in entries if entry["type"] == "file")
    rest = {"cat": [file], "compare": [disk.path, "--accept=same-image"]}.get(command, [])
    assert run(command, disk.path, *rest).exit_code == 3
    assert run(command, disk.path, *rest, f"--header={older.copy}").exit_code == 0
