"""Damage around an intact volume is reported by every command, and never blocks that volume."""

import errno
import json
import os
import struct
import zlib

import pytest

from hammer2_oracle.image import Image, compare, fsck
from tests.oracle.image.test_disks import BIG_LOG, GIB, S, digest, label, mbr, refusal, whole_disk
from tests.support.image_kit import number, run

END = 10 * GIB
FIRST, SECOND = (S, 3 * S - 1), (4 * S, 6 * S - 1)
SPARE = (7 * S, 8 * S - 1)


def gpt_copy(entries, header_sector, table_sector, other_sector):
    table = b"".join(struct.pack("<16s16xQQ80x", b"type", *entry) for entry in entries)
    fields = b"EFI PART", 92, header_sector, other_sector, table_sector, len(entries), 128, zlib.crc32(table)
    header = bytearray(struct.pack("<8s4xI8xQQ32xQIII", *fields))
    header[16:20] = number(zlib.crc32(header), 4)
    return {512 * header_sector: header, 512 * table_sector: table}


def gpt(*entries, last=10 * S - 1):
    return {0: mbr((0xEE, 1, last))} | gpt_copy(entries, 1, 2, last) | gpt_copy(entries, last, last - 32, 1)


GPT = gpt(FIRST, SPARE)
PRIMARY = (0x6C, S, 2 * S)
CHAIN = {
    0: mbr(PRIMARY, (5, 4 * S, 2 * S)),
    4 * GIB: mbr((0x83, 1, 9), (5, 100, 10)),
    4 * GIB + 51200: mbr((0x83, 1, 9)),
}
LABELLED = {0: mbr(PRIMARY, (0x6C, 4 * S, S)), 4 * GIB: label((4096, 4096))}
HEALTHY = {
    "GPT": GPT,
    "GPT on a larger disk": gpt(FIRST, last=9 * S),
    "protective MBR of the largest length": GPT | {0: mbr((0xEE, 1, 2**32 - 1))},
    "protective MBR of the larger disk": gpt(FIRST, last=9 * S) | {0: GPT[0]},
    "hybrid MBR": GPT | {0: mbr((0xEE, 1, S - 1), PRIMARY)},
    "logical partitions": CHAIN,
    "two logical partitions in one record": CHAIN | {4 * GIB: mbr((0x83, 1, 9), (0x83, 20, 9))},
    "disklabel": LABELLED,
    "MBR over an old GPT": GPT | {0: mbr(PRIMARY)},
    "reformatted slice": {0: LABELLED[0], 4 * GIB + 1080: b"\x53\xef"},
}
DAMAGED = {
    "the GPT header is missing; using the backup": GPT | {512: bytes(512)},
    "header has a wrong CRC; using the backup": gpt(FIRST, last=9 * S) | {512 + 32: b"x"},
    "wrong CRC; using the backup": GPT | {1024 + 32: b"x"},
    "the protective MBR of the GPT is missing": GPT | {0: bytes(512), 512: bytes(512)},
    "protective MBR": GPT | {450: b"\x83"},
    "protective MBR starts at sector 77": GPT | {454: number(77, 4)},
    "protective MBR has 0 sectors": GPT | {458: bytes(4)},
    "protective MBR has 5 sectors": GPT | {458: number(5, 4)},
    "protective MBR has 20,971,521 sectors": GPT | {458: number(10 * S + 1, 4)},
    "protective MBR has an invalid boot flag": GPT | {446: b"x"},
    "has a link of type 0x00": CHAIN | {4 * GIB + 466: b"\0"},
    "has a link of type 0x04": CHAIN | {4 * GIB + 466: b"\4"},
    "in the backup at sector 20971519, the GPT header is missing": GPT | {END - 512: bytes(512)},
    "in the backup at sector 20971519, the GPT entries": GPT | {END - 33 * 512: b"x"},
    "list different partitions": GPT | gpt_copy([FIRST], 1, 2, 10 * S - 1),
    "GPT partition 2 ends before it starts": gpt(FIRST, (9, 1)),
    "partition 2: overlaps partition 1": gpt(FIRST, (2 * S, 4 * S)),
    "partition 2: cut off": {0: mbr(PRIMARY, (0x83, 9 * S, 2 * S))},
    "partition 2: its entry in the table has no length": {0: mbr(PRIMARY, (0x83, 9 * S, 0))},
    "record at sector 8388608 is missing": CHAIN | {4 * GIB: bytes(512)},
    "record at sector 8388708 is missing": CHAIN | {4 * GIB + 51200: bytes(512)},
    "record at sector 41943040 is cut off": {0: mbr(PRIMARY, (5, 20 * S, S))},
    "form a cycle": CHAIN | {4 * GIB + 51200: mbr((5, 100, 9))},
    "partition 6: extends past the end of partition 2": CHAIN | {4 * GIB + 51200: mbr((0x83, 1, 3 * S))},
    "partition 2: the disklabel64 at byte 4,294,967,296 has a wrong CRC": LABELLED | {4 * GIB + 712: b"x"},
    "partition 2: has the type of HAMMER2 or of a BSD slice": LABELLED | {4 * GIB: bytes(4096)},
    "partition 2a: extends past the end of partition 2": LABELLED | {4 * GIB: label((4096, GIB))},
}


def assert_reported(path, cause):
    checked = run("fsck", path)
    assert (checked.exit_code, cause in checked.stdout) == (1, True), checked.output
    assert f"{path}, partition 1: damaged; 62 blockrefs, 0 bad blocks, " in checked.stdout
    assert cause in run("info", path).stdout
    for command in ("ls", path), ("cat", path, "/home/big.log"), ("compare", "--accept=same-image", path, path):
        done = run(*command)
        assert (done.exit_code, cause in done.stderr, "reading partition 1" in done.stderr) == (0, True, True)
    with Image(path, partition="1") as image:
        assert any(cause in str(damage) for damage in image.locations[0].damage)
        assert fsck(image).clean is False


@pytest.mark.slow
@pytest.mark.parametrize("name", HEALTHY)
def test_a_healthy_disk_is_clean(name, tmp_path):
    path = whole_disk(tmp_path, HEALTHY[name], {GIB: "node-a"}).path
    checked = run("fsck", path)
    assert (checked.exit_code, run("ls", path).stderr) == (0, "")
    assert f"{path}, partition 1: clean;" in checked.stdout


@pytest.mark.slow
@pytest.mark.parametrize("cause", DAMAGED)
def test_damage_to_the_table_is_reported_and_the_volume_is_read(cause, tmp_path):
    assert_reported(whole_disk(tmp_path, DAMAGED[cause], {GIB: "node-a"}).path, cause)


@pytest.fixture
def two_volumes(tmp_path):
    return whole_disk(tmp_path, gpt(FIRST, SECOND), {GIB: "node-a", 4 * GIB: "node-b"})


def test_a_partition_that_is_cut_off_is_reported(two_volumes):
    os.truncate(two_volumes.path, 5 * GIB)
    assert "The disk is damaged: " in refusal(two_volumes.path)
    os.truncate(two_volumes.path, 4 * GIB)
    assert_reported(two_volumes.path, "partition 2: cut off")
    assert "partition 2: cut off" in refusal(two_volumes.path, "--partition=2")
    for command in ("info", "ls", "fsck"):
        (volume,) = json.loads(run(command, two_volumes.path, "--json").stdout)["volumes"]
        assert (volume["partition"], volume["skipped"]) == ("1", [{"partition": "2", "content": "cut off"}])
        assert len(volume["disk_damage"]) == 2  # the backup GPT is gone too
    with Image(two_volumes.path) as image:
        assert len(compare([image, image]).locations[1][0].damage) == 2


@pytest.mark.parametrize(("tables", "cause"), [(GPT, "the GPT header is cut off"), (CHAIN, "ends inside a sector")])
def test_an_image_that_lacks_one_byte_is_reported(tables, cause, tmp_path):
    path = whole_disk(tmp_path, tables, {GIB: "node-a"}).path
    os.truncate(path, END - 1)
    assert_reported(path, cause)


@pytest.mark.parametrize(
    ("damage", "cause"),
    [(gpt(FIRST, (4 * S, 4 * S + 2047)), "has 1,048,576 bytes, but"), ({4 * GIB + 99: b"x"}, "has no valid volume")],
)
def test_another_volume_that_cannot_be_opened_is_reported(two_volumes, damage, cause):
    for offset, data in damage.items():
        two_volumes.write(offset, data)
    checked = run("fsck", two_volumes.path, "--partition=1")
    assert (checked.exit_code, f"partition 2: {cause}" in checked.stdout) == (1, True), checked.output


def test_a_volume_without_headers_is_reported_whatever_its_type(two_volumes):
    two_volumes.write(4 * GIB, bytes(2**20))
    assert_reported(two_volumes.path, "partition 2: has the super-root of a HAMMER2 volume")


def test_the_partition_that_was_not_chosen_is_named(two_volumes):
    checked = run("fsck", two_volumes.path, "--partition=2")
    assert (checked.exit_code, "partition 1 (HAMMER2)" in checked.stdout) == (0, True)


def fail_reads(monkeypatch, bad_sector):
    """Read as a block device does: up to a bad sector, and with an error only if the read starts there."""
    pread = os.pread

    def failing(descriptor, size, offset):
        if bad_sector <= offset < bad_sector + 512:
            raise OSError(errno.EIO, "Input/output error")
        return pread(descriptor, min(size, bad_sector - offset) if offset < bad_sector else size, offset)

    monkeypatch.setattr(os, "pread", failing)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bad_sector", "cause"),
    [(0, "protective MBR"), (512, "the GPT header is unreadable"), (7 * GIB + 512, "partition 2: read error")],
)
def test_an_unreadable_sector_is_reported(bad_sector, cause, tmp_path, monkeypatch):
    path = whole_disk(tmp_path, GPT, {GIB: "node-a"}).path
    fail_reads(monkeypatch, bad_sector)
    assert_reported(path, cause)


@pytest.mark.parametrize("kind", [0x04, 0x07, 0x83, 0x00])
def test_an_extended_partition_with_a_damaged_type_is_reported_and_read(kind, tmp_path):
    tables = {0: mbr((kind, S - 1, 5 * S)), GIB - 512: mbr((0x6C, 1, 2 * S))}
    result = run("fsck", whole_disk(tmp_path, tables, {GIB: "sha-all"}).path)
    assert result.exit_code == 1
    assert f"holds logical partitions, but has the type {kind:#04x}" in result.stdout
    assert "partition 5" in result.stdout


def test_a_logical_partition_before_a_broken_link_is_read(tmp_path):
    tables = {0: mbr((5, S - 1, 5 * S)), GIB - 512: mbr((0x6C, 1, 2 * S), (5, 3 * S, 9))}
    path = whole_disk(tmp_path, tables, {GIB: "sha-all"}).path
    assert (run("fsck", path).exit_code, digest(path, "--partition=5")) == (1, BIG_LOG)
