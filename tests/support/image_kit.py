"""Unpack the sample images and edit them, guided by their facts and not by the reader under test."""

import json
import lzma
import tarfile

from click.testing import CliRunner
from fastcrc import crc32
from xxhash import xxh64_intdigest

from hammer2_oracle.cli import main
from tests.support.optional_packages import needs_packages
from tests.support.paths import ROOT

SAMPLES = ROOT / "tests/oracle/image/samples"


def run(*arguments):
    return CliRunner().invoke(main, ["image", *map(str, arguments)])


def number(value, size=8):
    return value.to_bytes(size, "little")


class Disk:
    """An image of samples/disks, or an empty file."""

    header = 0

    def __init__(self, name, directory, source=SAMPLES / "disks"):
        self.path, self.archive, self.undo = directory / f"{name or 'disk'}.img", source / f"{name}.tar.xz", []
        if name:
            needs_packages("lz4")
            with tarfile.open(self.archive) as archive:
                archive.extractall(directory, filter="data")
        self.path.touch()

    def blocks(self):
        """Return the offset and content of each part that is not a hole."""
        with tarfile.open(self.archive) as archive:
            return [(at, self.read(at, size)) for at, size in archive.next().sparse if size]

    def read(self, offset, size):
        with self.path.open("rb") as file:
            file.seek(offset)
            return file.read(size)

    def write(self, offset, data):
        self.undo.append((offset, self.read(offset, len(data))))
        with self.path.open("r+b") as file:
            file.seek(offset)
            file.write(data)

    def restore(self):
        for offset, data in self.undo[::-1]:
            self.write(offset, data)
        self.undo.clear()

    def edit_header(self, at, data):
        self.write(self.header + at, data)
        for start, size, field in [(512, 512, 0x1F8), (0, 508, 0x1FC), (0, 65532, 0xFFFC)]:
            self.write(self.header + field, number(crc32.iscsi(self.read(self.header + start, size)), 4))


class Sample(Disk):
    def __init__(self, name, directory):
        super().__init__(name, directory, SAMPLES)
        self.facts = json.loads(lzma.decompress((SAMPLES / f"{name}.json.xz").read_bytes()))
        self.refs = {blockref["path"]: blockref for blockref in self.facts["blockrefs"]}
        self.header = self.facts["current_header"] << 31

    def place(self, path, kind="INODE"):
        """Return the place of a path's INODE or DIRENT in PFS CL."""
        entry = next(entry for entry in self.facts["trees"]["CL"] if entry["path"] == path)
        key = hex(entry["inum"]) if kind == "INODE" else entry["dirent_key"]
        return next(
            place for place, blockref in self.refs.items() if (blockref["type"], blockref["key"]) == (kind, key)
        )

    def offset(self, place):
        return int(self.refs[place]["data_off"], 16) & ~63

    def corrupt(self, place, at=100):
        offset = self.offset(place) + at
        self.write(offset, bytes([self.read(offset, 1)[0] ^ 1]))

    def edit_block(self, place, at, data):
        """Change a block, and recompute the check codes up to the header."""
        self.write(self.offset(place) + at, data)
        block = self.read(self.offset(place), self.refs[place]["bytes"])
        if self.refs[place]["check"] == "xxhash64":
            self.edit_ref(place, 64, number(xxh64_intdigest(block, 0x4D617474446C6C6E)))
        else:
            self.edit_ref(place, 64, number(crc32.iscsi(block), 4))

    def edit_ref(self, place, at, data):
        parent, _, slot = place.rpartition("/")
        if parent:
            self.edit_block(parent, 512 * (self.refs[parent]["type"] == "INODE") + 128 * int(slot) + at, data)
        else:
            self.edit_header((0x200 if slot.startswith("sroot") else 0x800) + 128 * int(slot[-2]) + at, data)
