"""Write a HAMMER2 volume of many small files, shaped like those of makefs. It has no freemap."""

import struct
from pathlib import Path

from xxhash import xxh64_intdigest

from hammer2_oracle.image.layout import HEADER_SUMS, MAGIC, XXHASH_SEED, BlockType, crc32c, name_hash

SIZE = 2**31
FILES_PER_DIRECTORY = 1000

Ref = tuple[int, bytes]
"""A key and its blockref."""


def _compressed(content: bytes) -> bytes:
    import lz4.block  # noqa: PLC0415 - not installed on every system

    return bytes(lz4.block.compress(content, store_size=False))


def write_volume(path: Path, files: int, snapshots: int = 0) -> None:
    """Write PFS DATA with the files ``/dN/fN``. Every other one has a compressed data block."""
    with path.open("wb") as file:
        file.truncate(SIZE)
        file.seek(2**22)

        def block(kind: int, key: int, keybits: int, data: bytes, compression: int = 0) -> Ref:
            radix = max(10, (len(data) - 1).bit_length())
            data = data.ljust(1 << radix, b"\0")
            offset = file.tell()
            file.write(data)
            check = xxh64_intdigest(data, XXHASH_SEED)
            fields = kind, 0x30 | compression, keybits, key, offset | radix, check
            return key, struct.pack("<BBxB4xQ16xQ24xQ56x", *fields)

        def table(refs: list[Ref], slots: int) -> bytes:
            """Group the blockrefs by the leading bits of their keys, until they fit the table."""
            if len(refs) <= slots:
                return b"".join(child for _, child in refs)
            keys = [key for key, _ in refs]
            spread = (min(keys) ^ max(keys)).bit_length()
            bits = spread - min(slots.bit_length() - 1, (len(refs) // 100).bit_length() + 1)
            groups: dict[int, list[Ref]] = {}
            for ref in refs:
                groups.setdefault(ref[0] >> bits << bits, []).append(ref)
            return b"".join(
                (group[0] if len(group) == 1 else block(BlockType.INDIRECT, key, bits, table(group, 128)))[1]
                for key, group in groups.items()
            )

        def inode(key: int, inum: int, body: bytes, size: int | None = None, name: bytes = b"") -> Ref:
            data = bytearray(512)
            objtype = 1 if size is None else 2
            struct.pack_into("<BB6xQQ", data, 0x50, objtype, size == len(body), inum, size or 0)
            struct.pack_into("<H5xB8x16s96x256s", data, 0x80, len(name), 6, crc32c(name), name)
            data[3] = b"." in name
            return block(BlockType.INODE, key, 0, bytes(data) + body)

        def dirent(name: bytes, inum: int, objtype: int) -> Ref:
            key = name_hash(name) + 1
            return key, struct.pack("<B7xQ32xQHB5x64s", BlockType.DIRENT, key, inum, len(name), objtype, name)

        top = []
        for directory, first in enumerate(range(0, files, FILES_PER_DIRECTORY)):
            entries = []
            for number in range(first, min(first + FILES_PER_DIRECTORY, files)):
                inum = 1025 + directory + number
                content = b"%d\n" % number * (300 if number % 2 else 1)
                packed = _compressed(content)
                stored = struct.pack("<I", len(packed)) + packed
                body = block(BlockType.DATA, 0, 16, stored, 2)[1] if number % 2 else content
                top.append(inode(inum, inum, body, len(content)))
                entries.append(dirent(b"f%d" % number, inum, 2))
            inum = 1024 + directory + first
            top += [inode(inum, inum, table(entries, 4)), dirent(b"d%d" % directory, inum, 1)]
        body = table(top, 4)
        names = [b"DATA", *(b"DATA.%d" % number for number in range(snapshots))]
        superroot = inode(0, 0, table([inode(name_hash(name), 1, body, name=name) for name in names], 4))[1]
        header = bytearray(struct.pack("<Q32xQI460x128s", MAGIC, SIZE, 1, superroot).ljust(2**16, b"\0"))
        for section in ("sect1", "sect0", "volheader"):
            start, end, crc_offset = HEADER_SUMS[section]
            header[crc_offset : crc_offset + 4] = crc32c(bytes(header[start:end]))
        file.seek(0)
        file.write(header)
