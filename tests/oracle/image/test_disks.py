"""Partition tables, volume sets and virtual disks."""

import hashlib
import json
import os
import random
import struct
import zlib

import pytest

from hammer2_oracle.image import Image, ImageError
from tests.support.image_kit import Disk, number, run

BIG_LOG = "0da0079b487dffaad6fb0bc2101fa5a0"
GIB = 2**30


def digest(*arguments):
    result = run("cat", *arguments, "/home/big.log")
    assert result.exit_code == 0, result.stderr
    return hashlib.md5(result.stdout_bytes, usedforsecurity=False).hexdigest()


def refusal(*arguments):
    result = run("fsck", *arguments)
    assert (result.exit_code, result.stdout, result.stderr.count("\n")) == (2, "", 1)
    return result.stderr


def mbr(*entries):
    table = b"".join(struct.pack("<4xB3xII", *entry) for entry in entries)
    return bytes(446) + table.ljust(64, b"\0") + b"\x55\xaa"


def gpt(*entries, sector=512):
    table = b"".join(struct.pack("<16s16xQQ80x", b"type", *entry) for entry in entries)
    header = bytearray(struct.pack("<8s4xI56xQIII", b"EFI PART", 92, 2, len(entries), 128, zlib.crc32(table)))
    header[16:20] = number(zlib.crc32(header), 4)
    return mbr((0xEE, 1, 2**32 - 1)).ljust(sector, b"\0") + header.ljust(sector, b"\0") + table


def label(*entries):
    data = bytearray(struct.pack("<I8xI184x", 0xC4464C59, len(entries)))
    data += b"".join(struct.pack("<QQ48x", *entry) for entry in entries)
    data[4:8] = number(zlib.crc32(data), 4)
    return bytes(512) + data


def whole_disk(directory, tables, volumes):
    disk = Disk(None, directory)
    os.truncate(disk.path, 10 * GIB)
    for offset, name in volumes.items():
        source = Disk(name, directory)
        for at, block in source.blocks():
            disk.write(offset + at, block)
    for offset, data in tables.items():
        disk.write(offset, data)
    disk.undo.clear()
    return disk


S = GIB // 512
EXTENDED = {0: mbr((0x0F, S, 9 * S)), GIB: mbr((0x83, 1, 9), (5, 100, 9)), GIB + 51200: mbr((0x6C, S - 100, 2 * S))}
LAYOUTS = {
    "1": {0: mbr((0x83, 2 * S, 2 * S))},
    "2": {0: gpt((34, 99), (2 * S, 4 * S - 1))},
    "3": {0: gpt((34, 99), (100, 199), (S // 4, S // 2 - 1), sector=4096)},
    "4": {0: mbr((0, 0, 0), (0, 0, 0), (0, 0, 0), (0x6C, S // 4, S // 4))},  # 4,096-byte sectors
    "6": EXTENDED,
    "b": {0: label((0, 0), (2 * GIB, 2 * GIB))},
    "1a": {0: gpt((S, 5 * S)), GIB: label((GIB, 2 * GIB))},
}


@pytest.mark.slow
@pytest.mark.parametrize("name", LAYOUTS)
def test_a_partition_at_the_place_of_a_spare_header_is_found(name, tmp_path):
    disk = whole_disk(tmp_path, LAYOUTS[name], {2 * GIB: "sha-all"})
    (volume,) = json.loads(run("info", disk.path, "--json").stdout)["volumes"]
    assert (volume["partition"], volume["offset"], run("fsck", disk.path).exit_code) == (name, 2 * GIB, 0)
    assert digest(disk.path) == BIG_LOG


def test_the_tables_of_partitioning_tools_are_read(tmp_path):
    dfly = Disk("dfly", tmp_path)
    gpt2g = Disk("gpt2g", tmp_path)
    assert [run("fsck", disk.path).exit_code for disk in (dfly, gpt2g)] == [0, 0]
    assert digest(dfly.path) == digest(dfly.path, "--partition=s1d") == "646fcb6cef1e21f6749d8c387b1e6a67"
    gpt2g.write(2 * GIB, bytes(512))
    gpt2g.write(1024, b"the primary table is damaged")
    assert run("fsck", gpt2g.path).stdout.startswith("header[0]: the magic number is missing")


def test_the_magic_number_of_an_earlier_volume_does_not_hide_the_table(tmp_path):
    disk = whole_disk(tmp_path, {446: LAYOUTS["1"][0][446:]}, {0: "node-a", 2 * GIB: "sha-all"})
    assert run("fsck", disk.path).exit_code == 0


def test_a_damaged_header_is_not_taken_for_a_table(tmp_path):
    (disk := Disk("snap", tmp_path)).write(510, b"\x55\xaa")
    assert run("fsck", disk.path).stdout.startswith("header[0]: check code mismatch")


def test_several_partitions_are_listed_and_chosen(tmp_path):
    table = {0: mbr((0x6C, S, 2 * S), (0x6C, 3 * S, 2 * S))}
    path = whole_disk(tmp_path, table, {GIB: "node-a", 3 * GIB: "node-b"}).path
    assert "--partition: 1 (2,147,483,648 bytes at 1,073,741,824), 2 (" in refusal(path)
    assert "no HAMMER2 partition 3" in refusal(path, "--partition=3")
    assert "PFS NODE_B" in run("info", path, "--partition=2").stdout
    for files, first in ([path, path], "1"), ([tmp_path / "node-a.img", path], "-"):
        compared = run("compare", *files, f"--partition={first}", "--partition=2")
        assert (compared.exit_code, compared.stderr) == (0, "")
    assert "no partition table" in refusal(tmp_path / "node-a.img", "--partition=1")


BAD_TABLES = {
    "form a cycle": EXTENDED | {GIB + 51200: mbr((5, 100, 9))},
    "record at sector 2097252 is missing": EXTENDED | {GIB + 51200: bytes(512)},
    "GPT header is missing": {0: mbr((0xEE, 1, 9))},
    "claims 4,294,967,295 entries": LAYOUTS["2"] | {512 + 80: b"\xff" * 4},
    "header has a wrong CRC": LAYOUTS["2"] | {512 + 24: b"x"},
    "entries are cut short or have a wrong CRC": LAYOUTS["2"] | {1024 + 32: b"x"},
    "ends before it starts": {0: gpt((9, 1))},
    "disklabel64 at byte 0 has a wrong CRC": LAYOUTS["b"] | {712: b"x"},
    "claims 255 partitions": LAYOUTS["b"] | {524: b"\xff"},
    "volume at byte 2,147,483,648, but no partition table": {},
    "32-bit disklabel": {0: mbr((0xA5, S, S)), GIB + 512: number(0x82564557, 4)},
    "no HAMMER2 partition (partitions: 1)": {0: mbr((0x83, 1, 9))},
    "ends before the end of partition 1": {0: mbr((0x6C, 20 * S, 9))},
    "has 1,073,741,824 bytes, but its volume has 2,147,483,648": {0: mbr((0x6C, 2 * S, S))},
    "(VDI); convert it to a raw image first: qemu-img convert -O raw": {64: b"\x7f\x10\xda\xbe"},
    "(VHD); convert": {0: b"conectix"},
    "(qcow2); convert": {0: b"QFI\xfb"},
}


@pytest.mark.slow
@pytest.mark.parametrize("cause", BAD_TABLES)
def test_a_malformed_disk_is_refused_and_not_called_damaged(cause, tmp_path):
    assert cause in refusal(whole_disk(tmp_path, BAD_TABLES[cause], {2 * GIB: "sha-all"}).path)


@pytest.mark.slow
@pytest.mark.parametrize("name", LAYOUTS)
def test_mutated_tables_give_the_volume_or_a_refusal(name, tmp_path, monkeypatch):
    disk = whole_disk(tmp_path, LAYOUTS[name], {2 * GIB: "sha-all"})
    outcomes = set()
    places = [start + at for start, data in LAYOUTS[name].items() for at in range(len(data)) if any(data[at:][:4])]
    for seed in range(300):
        draw = random.Random(seed)
        for _ in range(draw.randint(1, 3)):
            disk.write(draw.choice(places), draw.choice([draw.randbytes(1), b"\5", b"\xff" * 8, bytes(4)]))
        with monkeypatch.context() as patch:
            if seed % 2:  # as if the CRCs had been recomputed
                patch.setattr(zlib, "crc32", lambda _: pytest.approx(0, abs=2**32))
            try:
                with Image(disk.path) as image:
                    outcomes.add("read")
                    assert image.volume.members[0].partition.start == 2 * GIB, seed
            except ImageError:
                outcomes.add("refused")
        disk.restore()
    assert outcomes == {"read", "refused"}


@pytest.fixture
def volumes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return Disk("set0", tmp_path), Disk("set1", tmp_path)


@pytest.mark.usefixtures("volumes")
def test_a_volume_set_is_read_in_any_order_and_from_any_place(tmp_path):
    whole_disk(tmp_path, {0: mbr((0x6C, S, S))}, {GIB: "set1"}).path.rename("pci-0:1")
    for image in ("set0.img:set1.img", "set1.img:set0.img", "pci-0:1:set0.img"):
        assert (run("fsck", image).exit_code, digest(image)) == (0, BIG_LOG)


def test_an_incomplete_or_mixed_set_is_refused(volumes, tmp_path):
    Disk("snap", tmp_path)
    assert "lacks volume 1" in refusal("set0.img")
    assert "lacks volume 0" in refusal("set1.img")
    assert "both volume 0" in refusal("set0.img:set0.img")
    assert "not volumes of one set" in refusal("set0.img:snap.img")
    assert "absent: No such file" in refusal("set0.img:absent")
    volumes[0].edit_header(0xE08, number(2 * GIB))
    assert "do not match the layout" in refusal("set0.img:set1.img")
    volumes[0].restore()
    os.truncate("set1.img", GIB // 2)
    assert "set1.img: is truncated" in refusal("set0.img:set1.img")


def test_damage_on_another_volume_is_found(volumes):
    volumes[1].write(0x2000, b"x")
    volumes[1].write(max(volumes[1].blocks())[0], b"x" * 2**16)
    checked = run("fsck", "set0.img:set1.img")
    assert checked.stdout.startswith("volume[1]/header[0]: check code mismatch")
    assert "PFS DATA: /" in checked.stdout


@pytest.mark.slow
def test_mutated_headers_of_a_set_never_give_other_data(volumes):
    statuses = set()
    for seed in range(150):
        draw = random.Random(seed)
        at = draw.choice([0x28, 0x30, 0x3B, 0x3C, 0x40, 0xC0, 0xE00, 0xE08]) + draw.choice([0, 0, 3])
        (volume := draw.choice(volumes)).edit_header(at, draw.choice([draw.randbytes(1), b"\1", bytes(4), b"\xff" * 8]))
        statuses.add(status := run("fsck", "set0.img:set1.img").exit_code)
        assert status or digest("set0.img:set1.img") == BIG_LOG, seed
        volume.restore()
    assert {0, 2} <= statuses <= {0, 1, 2}
