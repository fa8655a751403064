"""Damage is found, attributed to its paths, contained, and never read as data."""

import errno
import json
import os
import random
import zlib
from contextlib import suppress

import lz4.block
import pytest

from hammer2_oracle.image import Damage, Entry, Image, ImageError, Lost, compare, fsck
from tests.support.image_kit import Disk, Sample, number, run

FILE = "/d1/d2/t100000"


def readable(image):
    """Return the fingerprint of each path that can be read."""
    found = {}
    for pfs in image.filesystems.values():
        for entry in pfs.walk():
            with suppress(Damage):
                if isinstance(entry, Entry):
                    found[entry.path] = pfs.fingerprint(entry)
    return found


@pytest.mark.slow
def test_each_corrupt_block_is_reported_alone_and_hides_only_its_subtree(tmp_path):
    sample = Sample("mx1", tmp_path)
    draw = random.Random(1)
    with Image(sample.path) as image:
        whole = readable(image)
    places = {path: [sample.place(path), sample.place(path, "DIRENT")] for path in whole}
    for place in [place for place, ref in sample.refs.items() if ref["check_ok"]]:
        sample.corrupt(place, draw.randrange(sample.refs[place]["bytes"]))
        hit = [path for path in whole if any(f"{path}/".startswith(f"{place}/") for path in places[path])]
        hit += [path for path in whole if whole[path] != "directory" and place.startswith(f"{places[path][0]}/")]
        kept = {
            path: entry for path, entry in whole.items() if not any(f"{path}/".startswith(f"{top}/") for top in hit)
        }
        with Image(sample.path) as image:
            (finding,) = fsck(image).findings
            assert (finding.damage.place, readable(image)) == (place, kept)
            assert image.lost or all(path.startswith(tuple(finding.affected)) for path in hit)
        sample.restore()


def test_cat_stops_before_a_bad_block(tmp_path):
    good, bad = (run("cat", Sample(name, tmp_path).path, FILE) for name in ("mx1", "baddata"))
    assert (good.exit_code, bad.exit_code, bad.stdout_bytes) == (0, 1, good.stdout_bytes[:65536])


BOMB = lz4.block.compress(bytes(2**20), store_size=False)
FORGERIES = {
    "outside the image": lambda sample, at: sample.edit_ref(at, 32, number(2**63 + 10)),
    "impossible block size": lambda sample, at: sample.edit_ref(at, 32, b"\x3f"),
    "cycle": lambda sample, at: sample.edit_ref(at, 32, number(sample.offset("sroot[0]") + 10)),
    "impossible in a file": lambda sample, at: sample.edit_ref(at, 0, b"\1"),
    "overlaps": lambda sample, at: sample.edit_ref(at, 8, number(65536)),
    "misaligned": lambda sample, at: sample.edit_ref(at, 8, number(2**40 + 1)),
    "lz4 data is invalid or expands": lambda sample, at: sample.edit_block(at, 0, number(len(BOMB), 4) + BOMB),
    "zlib data is incomplete or expands": lambda sample, at: (
        sample.edit_ref(at, 1, b"\x33") or sample.edit_block(at, 0, zlib.compress(bytes(2**20)))
    ),
    "inode 9 does not exist": lambda sample, _: sample.edit_ref(sample.place(FILE, "DIRENT"), 48, number(9)),
    "the entry has type 7": lambda sample, _: sample.edit_ref(sample.place(FILE, "DIRENT"), 58, b"\7"),
    "inode 72057594037927936 does not": lambda sample, _: sample.edit_ref(
        sample.place(FILE, "DIRENT"), 48, number(2**56)
    ),
    "exceeds the limit of 512": lambda sample, _: sample.edit_block(sample.place(FILE), 0x51, b"\1"),
}


@pytest.mark.slow
@pytest.mark.parametrize("cause", FORGERIES)
def test_damage_with_valid_check_codes_is_found(cause, tmp_path):
    sample = Sample("mx1", tmp_path)
    FORGERIES[cause](sample, sample.place(FILE) + "/0")
    checked = run("fsck", sample.path)
    read = run("cat", sample.path, FILE)
    assert (checked.exit_code, read.exit_code, read.stdout) == (1, 1, "")
    assert cause in checked.stdout
    assert FILE in checked.stdout


@pytest.mark.slow
@pytest.mark.parametrize("inum", [1, 1033, 1040])
def test_a_stray_link_to_a_directory_is_not_followed(inum, tmp_path):
    sample = Sample("mx1", tmp_path)
    sample.edit_ref(sample.place("/d1/d2", "DIRENT"), 48, number(inum))
    assert "/d1/d2 and everything below it" in run("fsck", sample.path).stdout
    listed = run("ls", "-R", sample.path)
    assert (listed.exit_code, listed.stdout.count(" /many/file")) == (1, 120)


@pytest.mark.parametrize(("path", "name"), [("/one", b"d1\0"), ("/many/file003", b"file119")])
def test_a_name_that_appears_twice_is_found(path, name, tmp_path):
    sample = Sample("mx1", tmp_path)
    sample.edit_ref(sample.place(path, "DIRENT"), 64, name)
    sample.edit_ref(sample.place(path, "DIRENT"), 56, number(len(name.rstrip(b"\0")), 2))
    assert "appears twice" in run("fsck", sample.path).stdout


def test_a_bad_sector_hides_only_its_own_block(tmp_path, monkeypatch):
    sample = Sample("mx1", tmp_path)
    pread = os.pread
    place = sample.place("/many/file003")

    def failing(descriptor, size, offset):
        if offset <= sample.offset(place) < offset + size:
            raise OSError(errno.EIO, "bad sector")
        return pread(descriptor, size, offset)

    monkeypatch.setattr(os, "pread", failing)
    with Image(sample.path) as image:
        assert [(finding.damage.place, finding.damage.reason) for finding in fsck(image).findings] == [
            (place, "read error: bad sector")
        ]


def test_sha192_detects_a_change(tmp_path):
    disk = Disk("sha-all", tmp_path)
    with Image(disk.path) as image:
        assert fsck(image).clean
        block = next(image.tree.leaves(image.tree.children(image.pfs().lookup("/home/big.log").node))).ref
    disk.write(block.offset + block.size - 1, b"?")
    assert block.methods >> 4 == 4
    assert "check code mismatch\n    PFS DATA: /home/big.log" in run("fsck", disk.path).stdout


@pytest.mark.slow
@pytest.mark.parametrize("where", ["sroot[0]", "sroot[0]/0", "inode", "data"])
def test_an_unknown_check_method_is_undecided_and_hides_nothing(where, tmp_path):
    sample = Sample("mx1", tmp_path)
    place = {"inode": sample.place(FILE), "data": sample.place(FILE) + "/0"}.get(where, where)
    sample.edit_ref(place, 1, bytes([0x92]))
    read = run("cat", sample.path, FILE)
    assert (read.exit_code, len(read.stdout_bytes), "unverified" in read.stderr) == (3, 100_000, True)
    assert run("fsck", sample.path).exit_code == run("compare", sample.path, sample.path).exit_code == 3
    sample.corrupt(bad := sample.place("/one"))
    report = json.loads(run("fsck", sample.path, "--json").stdout)
    assert [[finding["place"] for finding in report[kind]] for kind in ("bad", "unsupported")] == [[bad], [place]]
    assert [affected["path"] for affected in report["unsupported"][0]["affected"]] == [FILE] * (
        where in {"inode", "data"}
    )
    assert report["status"] == 1


def test_an_image_without_a_valid_header_is_damaged(tmp_path):
    sample = Sample("mx3", tmp_path)
    for copy in range(4):
        sample.write((copy << 31) + 0x2000, b"x")
    assert [run(command, sample.path).exit_code for command in ("info", "ls", "fsck")] == [1, 1, 1]


def test_an_interrupted_run_is_not_a_pass(tmp_path):
    def interrupt(size):
        if size > 1024:
            raise KeyboardInterrupt

    with Image(Sample("mx1", tmp_path).path, interrupt) as image:
        assert fsck(image).interrupted
        assert compare([image, image]).agree is None


def mutate(sample, draw):
    place = draw.choice(list(sample.refs))
    data = draw.choice([bytes([draw.randrange(8)]), draw.randbytes(1), b"\xff" * 8, bytes(8)])
    match draw.randrange(8):
        case 0:
            sample.edit_header(draw.randrange(0x80), data)
        case 1 | 2 | 3 if sample.refs[place]["check_ok"]:
            sample.edit_block(place, draw.choice([0, 0x50, 0x51, 0x58, 0x60, 0x80, 0x87, draw.randrange(1016)]), data)
        case 4:  # another block, unchecked
            sample.edit_ref(place, 32, number(int(draw.choice(list(sample.refs.values()))["data_off"], 16)))
            sample.edit_ref(place, 1, b"\0")
        case _:
            sample.edit_ref(place, draw.choice([0, 1, 3, 8, 15, 24, 32, 34, 48, 56, 58, 64]), data)


@pytest.mark.long
@pytest.mark.parametrize(("name", "rounds"), [("mx3", 400), ("mx1", 40), ("mx2", 40)])
def test_mutations_with_recomputed_check_codes(name, rounds, tmp_path):
    sample = Sample(name, tmp_path)
    original = Sample(name, tmp_path / "original")
    statuses = set()
    with Image(original.path) as image:
        whole = readable(image)
    for seed in range(rounds):
        draw = random.Random(seed)
        for _ in range(draw.randint(1, 3)):
            mutate(sample, draw)
        commands = [["fsck"], ["compare", "--pfs=CL", original.path], ["ls", "-R", "--pfs=CL"], ["info"]]
        checked, compared, listed, shown = (run(*command, sample.path) for command in commands)
        assert {result.exit_code for result in (checked, compared, listed, shown)} <= {0, 1, 2, 3}, seed
        assert checked.exit_code or "damaged" not in compared.stdout + listed.stdout, seed
        with suppress(ImageError), Image(sample.path) as image:
            lost = {
                entry.damage.place
                for pfs in image.filesystems.values()
                for entry in pfs.walk()
                if isinstance(entry, Lost)
            }
            assert all(place in checked.stdout for place in lost), seed
            assert compared.exit_code or readable(image) == whole, seed
        statuses.add(checked.exit_code)
        sample.restore()
    assert statuses >= {0, 1}
