"""A node's trees as a nested dict, and the effect of each change on it. Nothing here calls the code under test."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from hashlib import shake_128
from typing import Any, Final, NamedTuple

from fastcrc import crc32

from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, OP_FLAGS_AT, REGULAR_FILE, TABLE_AT, FileId, InodeData
from hammer2_spec.vocabulary import INODE_BYTES, BrefFlag, BrefType, Check, OpFlag, PfsSubtype, PfsType, enc_check

Path = tuple[int, ...]
"""The key of a root in the super-root, and then the keys below it."""
ROOT: Final = dirhash(LABEL)
BLOCK_BITS: Final = 16
TYPE_AT: Final = 0x50
_TIMES_AND_OWNER: Final = slice(0x10, TYPE_AT)
_CRC_BYTES: Final = 4


class Kind(StrEnum):
    """The kinds of element that a change creates."""

    DIRECTORY = "directory"
    FLAGGED = "flagged"
    """A directory with the flags of a PFS root."""
    FILE = "file"
    """A file with a block table."""
    SMALL = "small"
    """A file with embedded data."""
    BLOCK = "block"
    WIDE = "wide"
    """A data block that covers more keys than an indirect block."""


@dataclass(frozen=True, repr=False)
class Element:
    """An inode or a data block. A block table counts as zeros, and ``below`` has its elements. It never changes."""

    type: int = BrefType.INODE
    keybits: int = 0
    flags: int = 0
    methods: int = enc_check(Check.ISCSI32)
    data: bytes = bytes(INODE_BYTES)
    below: Mapping[int, "Element"] = field(default_factory=dict)

    def __hash__(self) -> int:
        return hash((self.data, frozenset(self.below.items())))

    def __repr__(self) -> str:
        fields = repr((self.keybits, int(self.flags), self.methods, self.data)).encode()
        name = f"{self.kind} {shake_128(fields).hexdigest(2)}"
        below = ", ".join(f"{key:#x}: {self.below[key]!r}" for key in sorted(self.below))
        return f"{name} {{{below}}}" if below else name

    @property
    def kind(self) -> Kind:
        """DIRECTORY, FILE, SMALL or BLOCK."""
        if self.type == BrefType.DATA:
            return Kind.BLOCK
        if self.data[OP_FLAGS_AT] & OpFlag.DIRECTDATA:
            return Kind.SMALL
        return Kind.FILE if self.data[TYPE_AT] == REGULAR_FILE else Kind.DIRECTORY

    @property
    def has_table(self) -> bool:
        """Whether it can have elements."""
        return self.kind in (Kind.DIRECTORY, Kind.FILE)

    def at(self, path: Path) -> "Element":
        """Return the element at a path."""
        return self.below[path[0]].at(path[1:]) if path else self

    def with_element(self, path: Path, element: "Element | None") -> "Element":
        """Return this tree with another element at a path, or with none."""
        below = dict(self.below)
        if len(path) > 1:
            below[path[0]] = below[path[0]].with_element(path[1:], element)
        elif element is None:
            del below[path[0]]
        else:
            below[path[0]] = element
        return replace(self, below=below)

    def in_the_way(self, place: Path, keybits: int) -> Iterator[Path]:
        """Yield the elements whose keys overlap those of a new one."""
        for key, sibling in sorted(self.at(place[:-1]).below.items()):
            bits = max(keybits, sibling.keybits)
            if key >> bits == place[-1] >> bits:
                yield (*place[:-1], key)


class Change(NamedTuple):
    """One change of the element at a path. A new place loses the elements that are in the way.

    create: the argument is a Kind. plant: the name of a small tree, whose elements are created.
    edit: new bytes. retype: a file becomes a directory, or the reverse. convert: embedded data comes or goes.
    method: a Check. resize: a radix. delete: Delete bits. snapshot: a label.
    rename, attach: the new place, to which the operation ``rename`` or ``create`` attaches the element.
    """

    verb: str
    path: Path
    argument: Any = None

    def __repr__(self) -> str:
        """Show a plain tuple, so that a printed program needs no import."""
        argument = _in_hex(self.argument) if isinstance(self.argument, tuple) else repr(self.argument)
        return f"({self.verb!r}, {_in_hex(self.path)}, {argument})"


def _in_hex(path: Path) -> str:
    return f"({', '.join(map(hex, path))}{',' if len(path) == 1 else ''})"


def inode_with(fields: InodeData) -> Element:
    """Return an inode without elements."""
    data = bytearray(INODE_BYTES)
    fields.write(data)
    return Element(flags=BrefFlag.PFSROOT if fields.op_flags & OpFlag.PFSROOT else 0, data=bytes(data))


_ONE_LINK: Final = FileId(1, 0)
"""HAMMER2 counts an inode's links in the bytes in which the store keeps a file's id. So all these files have one id."""
BLANK: Final = {
    Kind.DIRECTORY: inode_with(InodeData(type=DIRECTORY)),
    Kind.FLAGGED: inode_with(InodeData(type=DIRECTORY, op_flags=OpFlag.PFSROOT)),
    Kind.FILE: inode_with(InodeData(type=REGULAR_FILE, origin=_ONE_LINK)),
    Kind.SMALL: inode_with(InodeData(type=REGULAR_FILE, op_flags=OpFlag.DIRECTDATA)),
    Kind.BLOCK: Element(BrefType.DATA, BLOCK_BITS),
    Kind.WIDE: Element(BrefType.DATA, BLOCK_BITS + 8),
}


def first_version(masters: int) -> Element:
    """Return the super-root of a new cluster."""
    root = InodeData(type=DIRECTORY, op_flags=OpFlag.PFSROOT, pfs_nmasters=masters, name=LABEL)
    return Element(below={ROOT: inode_with(root)})


def edited(element: Element, verb: str, serial: int) -> Element:
    """Return an element with bytes that no other has. All data blocks of one size have the same CRC-32C."""
    fresh = shake_128(b"%d" % serial).digest(len(element.data))
    if element.type == BrefType.DATA:
        body = fresh[:-_CRC_BYTES]
        return replace(element, data=body + crc32.iscsi(body).to_bytes(_CRC_BYTES, "little"))
    data = bytearray(element.data)
    data[_TIMES_AND_OWNER] = fresh[_TIMES_AND_OWNER]
    if verb == "retype":
        data[TYPE_AT] = DIRECTORY if element.kind is Kind.FILE else REGULAR_FILE
    if verb == "convert":
        data[OP_FLAGS_AT] ^= OpFlag.DIRECTDATA
    union = fresh if data[OP_FLAGS_AT] & OpFlag.DIRECTDATA else bytes(INODE_BYTES)
    data[TABLE_AT:INODE_BYTES] = union[TABLE_AT:INODE_BYTES]
    return replace(element, data=bytes(data))


class Draft(NamedTuple):
    """The trees under one lock."""

    trees: Element
    committed: Mapping[Path, Element]
    """The last committed version of each element that has one, by its present path. A snapshot holds that."""

    @classmethod
    def of(cls, trees: Element) -> "Draft":
        """Return the draft of a new lock."""
        return cls(trees, dict(walk(trees)))

    def after(self, change: Change, serial: int) -> "Draft":
        """Return the draft after a change that has nothing in its way. The serial number selects its new bytes."""
        verb, path, argument = change
        if verb == "create":
            new = replace(BLANK[argument], methods=self.trees.at(path[:-1]).methods)
            return self._with(path, edited(new, verb, serial))
        element = self.trees.at(path)
        match verb:
            case "edit" | "retype" | "convert":
                return self._with(path, edited(element, verb, serial))
            case "method":
                return self._with(path, replace(element, methods=enc_check(argument)))
            case "resize":
                size = 1 << argument
                return self._with(path, replace(element, data=element.data[:size].ljust(size, b"\0")))
            case "delete":
                return self._without(path)
            case "rename" | "attach":
                return self._after_move(path, argument)
            case "snapshot":
                return self._after_snapshot(path, argument.encode())
        raise ValueError(f"there is no change {verb!r}")

    def _with(self, path: Path, element: Element) -> "Draft":
        return self._replace(trees=self.trees.with_element(path, element))

    def _without(self, path: Path) -> "Draft":
        others = {other: version for other, version in self.committed.items() if not is_within(other, path)}
        return Draft(self.trees.with_element(path, None), others)

    def _after_move(self, old: Path, new: Path) -> "Draft":
        trees, others = self._without(old)
        moved = {new + path[len(old) :]: version for path, version in self.committed.items() if is_within(path, old)}
        return Draft(trees.with_element(new, self.trees.at(old)), {**others, **moved})

    def _after_snapshot(self, source: Path, label: bytes) -> "Draft":
        key = dirhash(label)
        while key in self.trees.below:
            key += 1
        fields = InodeData(PfsSubtype.SNAPSHOT, DIRECTORY, OpFlag.PFSROOT, pfs_type=PfsType.MASTER, name=label)
        root = replace(inode_with(fields), below=self.committed.get(source, Element()).below)
        return Draft(self.trees.with_element((key,), root), {**self.committed, **dict(walk(root, (key,)))})


def is_within(path: Path, above: Path) -> bool:
    """Return whether a path leads to another or through it."""
    return path[: len(above)] == above


def walk(element: Element, path: Path = ()) -> Iterator[tuple[Path, Element]]:
    """Yield an element and all below it, with their paths."""
    yield path, element
    for key in sorted(element.below):
        yield from walk(element.below[key], (*path, key))


def differences(found: Element, expected: Element, path: Path = ()) -> Iterator[str]:
    """Describe where two trees differ."""
    for name in ("type", "keybits", "flags", "methods", "data"):
        if getattr(found, name) != getattr(expected, name):
            yield f"the element at {_in_hex(path)} differs in its {name}"
    for key in sorted({*found.below, *expected.below}):
        if key not in found.below:
            yield f"the element at {_in_hex((*path, key))} is missing"
        elif key not in expected.below:
            yield f"there is a stray element at {_in_hex((*path, key))}"
        else:
            yield from differences(found.below[key], expected.below[key], (*path, key))
