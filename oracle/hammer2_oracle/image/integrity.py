"""Verify every block of an image, and find the paths that each bad block affects.

Blocks are verified first, while the inodes and directory entries in them are collected. The paths of a PFS are walked
only if that leaves a doubt, such as an entry without its inode.
"""

from array import array
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from hammer2_oracle.image.errors import Damage, ImageError
from hammer2_oracle.image.layout import BLOCKREF, DIRECTORY, BlockType
from hammer2_oracle.image.partitions import Location
from hammer2_oracle.image.pfs import Entry, Lost, Pfs
from hammer2_oracle.image.reader import Image, roots
from hammer2_oracle.image.tree import Node, Scope, Tree
from hammer2_oracle.image.volume import CHECKS, UNCHECKED

INODE, _, DATA, DIRENT, _, FREEMAP_LEAF = map(int, BlockType)  # enum members are slow to look up
PACKED_INUMS: Final = 2**56


class Finding(NamedTuple):
    """A bad block, with the PFS and inode that own it, or damage to the disk around the volume."""

    damage: Damage
    pfs: str | None
    inum: int | None
    affected: dict[str, str]
    """For each path, the part that is lost, such as ``bytes 0..511``; empty for the whole file."""


@dataclass
class FsckReport:
    """The result of ``fsck``."""

    findings: list[Finding] = field(default_factory=list)
    blockrefs: int = 0
    unchecked: int = 0
    """Blocks that were written without a check code."""
    interrupted: bool = False
    unsupported: list[Finding] = field(default_factory=list)
    """Blocks whose check method is unknown. They are read, but cannot be verified."""
    intact_header: int | None = None
    """If the tree is damaged, the newest older header whose tree is intact and has files."""
    locations: list[Location] = field(default_factory=list)
    """The partitions that were checked. The damage to their disks is among the findings."""

    @property
    def clean(self) -> bool | None:
        """Whether the image is clean; None if no damage was found, but not everything was verified."""
        if self.findings:
            return False
        return None if self.interrupted or self.unsupported else True


def fsck(image: Image) -> FsckReport:
    """Check the disk, the headers, the freemap's blocks and every PFS. Ctrl-C returns the findings so far."""
    scan = _Scan(image.tree, {})
    report = scan.report
    report.locations = image.locations
    try:
        for damage in image.volume.header_damage():
            scan.note(damage)
        report.findings += _disk_findings(image)
        before = len(report.findings)
        scan.filesystems([*image.lost, *image.filesystems.values()])
        tree_is_damaged = len(report.findings) > before
        scan.blocks(image.tree.top(Scope.FREEMAP), None, None, _Links())
        if tree_is_damaged:
            report.intact_header = _intact_header(image, scan.clean)
    except KeyboardInterrupt:
        report.interrupted = True
    return report


def _disk_findings(image: Image) -> list[Finding]:
    findings = []
    for number, location in enumerate(image.locations):
        volume = f"volume[{number}]/" if number else ""
        findings += [
            Finding(replace(damage, place=volume + damage.place), None, None, {}) for damage in location.damage
        ]
    return findings


class _Links:
    """The inodes and directory entries below a block. They show, without a walk of the paths, that all links hold."""

    __slots__ = ("directories", "doubtful", "inodes", "names", "targets")

    def __init__(self) -> None:
        self.inodes = array("Q")
        self.targets = array("Q")
        """Inode numbers with their types in the low byte: those that exist, and those that entries name."""
        self.directories = array("Q")
        """The targets that are directories."""
        self.names = array("q")
        """Hashes of the names in the directory that the block belongs to."""
        self.doubtful = False

    def add(self, other: "_Links") -> None:
        self.inodes += other.inodes
        self.targets += other.targets
        self.directories += other.directories
        self.names += other.names
        self.doubtful |= other.doubtful

    def close_directory(self) -> None:
        self.doubtful |= len(set(self.names)) < len(self.names)
        del self.names[:]

    def hold(self, root: int) -> bool:
        """Tell whether each entry has its inode and each directory one link. If not, a walk finds the cause."""
        inodes = set(self.inodes)
        shadowed = any(root << 8 | low_byte in inodes for low_byte in range(256))
        single = len(set(self.directories)) == len(self.directories)
        return single and not (self.doubtful or shadowed) and inodes.issuperset(self.targets)


_Clean = dict[tuple[Scope, bytes], _Links | int]
"""Verified subtrees by their blockrefs, which snapshots share. A file needs only its type."""


def _intact_header(image: Image, clean: _Clean) -> int | None:
    for header in image.volume.older():
        with suppress(ImageError):
            scan = _Scan(tree := Tree(image.volume.under(header)), clean)
            filesystems, lost = roots(tree)
            if not lost and not all(pfs.empty for pfs in filesystems.values()):
                scan.filesystems(filesystems.values(), explain=False)
                if scan.report.clean:
                    return header.copy
    return None


class _Scan:
    def __init__(self, tree: Tree, clean: _Clean) -> None:
        self.tree = tree
        self.clean = clean
        self.report = FsckReport()
        self.by_place: dict[tuple[str, bool], Finding] = {}
        self.by_inode: dict[tuple[str | None, int | None], list[Finding]] = {}
        self.notes = 0
        self.linked: set[str] = set()
        """The places of the PFSs whose blocks and links are all right."""
        self.remember_files = False

    def note(self, damage: Damage, pfs: str | None = None, inum: int | None = None, *, bad: bool = True) -> Finding:
        self.notes += 1
        if (damage.place, bad) not in self.by_place:
            self.by_place[damage.place, bad] = finding = Finding(damage, pfs, inum, {})
            self.by_inode.setdefault((pfs, inum), []).append(finding)
            (self.report.findings if bad else self.report.unsupported).append(finding)
        return self.by_place[damage.place, bad]

    def filesystems(self, found: Iterable[Pfs | Damage], *, explain: bool = True) -> None:
        """Verify the blocks of all PFSs, and walk the paths of those that are in doubt."""
        readable = []
        for filesystem in found:
            if isinstance(filesystem, Damage):
                self.note(filesystem)
            else:
                readable.append(filesystem)
        self.remember_files = len({pfs.root.inode.body for pfs in readable if not pfs.empty}) > 1
        self.blocks(self.tree.top(Scope.VOLUME), None, None, _Links())
        walked: dict[tuple[int, bytes], Pfs] = {}
        for pfs in readable:
            if pfs.root.node.place not in self.linked and (explain or self.report.clean):
                twin = walked.setdefault((pfs.root.inode.inum, pfs.root.inode.body), pfs)
                if twin is pfs:
                    self._paths(pfs)
                else:
                    self._copy_paths(twin, pfs)

    def blocks(self, table: list[Node | Damage], pfs: str | None, inum: int | None, links: _Links) -> None:
        self.report.blockrefs += len(table)
        for child in table:
            if isinstance(child, Damage):
                self.note(child, pfs, inum)
                continue
            ref = child.ref
            kind = ref.type
            owner = ref.key if kind == INODE and pfs is not None else inum
            if ref.methods >> 4 not in CHECKS and ref.data_off:
                self._without_check(child, pfs, owner)
            try:
                if kind == INODE and pfs is not None:
                    self._inode(child, pfs, links)
                elif kind == DIRENT:
                    links.names.append(hash(self.tree.name(child)))
                    if ref.inum >= PACKED_INUMS:
                        links.doubtful = True
                        continue
                    links.targets.append(target := ref.inum << 8 | ref.objtype)
                    if ref.objtype == DIRECTORY:
                        links.directories.append(target)
                elif kind == DATA:
                    self.tree.data(child)
                elif kind == FREEMAP_LEAF:
                    self.tree.volume.read(child.place, ref)
                elif kind != INODE:
                    links.add(self._branch(child, pfs, owner))
                else:
                    self._root(child)
            except Damage as damage:
                self.note(damage, pfs, owner)

    def _without_check(self, node: Node, pfs: str | None, inum: int | None) -> None:
        if (method := node.ref.methods >> 4) in UNCHECKED:
            self.report.unchecked += 1
        else:
            self.note(node.damage(f"not verified: unknown check method {method}"), pfs, inum, bad=False)

    def _branch(self, node: Node, pfs: str | None, inum: int | None) -> _Links:
        key = node.scope, BLOCKREF.pack(*node.ref)
        if isinstance(known := self.clean.get(key), _Links):
            return known
        links = _Links()
        before = self.notes
        self.blocks(self.tree.table(node), pfs, inum, links)
        if self.notes == before and node.scope not in {Scope.VOLUME, Scope.SUPERROOT}:
            self.clean[key] = links
        return links

    def _root(self, node: Node) -> None:
        inode = self.tree.inode(node)
        links = _Links()
        before = self.notes
        self.blocks(self.tree.table(node, inode), inode.name if node.scope is Scope.SUPERROOT else None, None, links)
        links.close_directory()
        if self.notes == before and links.hold(inode.inum):
            self.linked.add(node.place)

    def _inode(self, node: Node, pfs: str, links: _Links) -> None:
        inum = node.ref.key
        before = self.notes
        key = (node.scope, BLOCKREF.pack(*node.ref)) if self.remember_files else None
        found = self.clean.get(key) if key else None
        if found is None:
            inode = self.tree.inode(node)
            if (found := inode.objtype) == DIRECTORY:
                found = _Links()
                self.blocks(self.tree.table(node, inode), pfs, inum, found)
                found.close_directory()
            elif not inode.op_flags & 1:
                self.blocks(self.tree.table(node, inode), pfs, inum, links)
            if key and self.notes == before:
                self.clean[key] = found
        if not isinstance(found, int):
            links.add(found)
            found = DIRECTORY
        if inum < PACKED_INUMS:
            links.inodes.append(inum << 8 | found)

    def _paths(self, pfs: Pfs) -> None:
        for entry in pfs.walk():
            if isinstance(entry, Lost):
                self.note(entry.damage, pfs.name).affected[entry.path] = _lost_part(entry)
                continue
            for finding in self.by_inode.get((pfs.name, entry.inode.inum), ()):
                if entry.inode.objtype != DIRECTORY and finding.damage.place != entry.node.place:
                    finding.affected[entry.path] = _lost_bytes(entry, finding.damage.keys)
                elif (finding.damage.place, True) not in self.by_place:
                    finding.affected[entry.path] = ""

    def _copy_paths(self, source: Pfs, pfs: Pfs) -> None:
        """Repeat the findings of a PFS for an unchanged snapshot of it."""
        prefix = f"{source.root.node.place}/"
        for (place, bad), finding in list(self.by_place.items()):
            if place.startswith(prefix):
                damage = replace(finding.damage, place=f"{pfs.root.node.place}/{place.removeprefix(prefix)}")
                self.note(damage, pfs.name, finding.inum, bad=bad).affected.update(finding.affected)


def _lost_part(lost: Lost) -> str:
    if not lost.dirent:
        return "(some entries)"
    return "and everything below it" if lost.dirent.ref.objtype == DIRECTORY else ""


def _lost_bytes(file: Entry, keys: range) -> str:
    size = file.inode.size
    return f"bytes {keys.start}..{min(keys.stop, size) - 1}" if keys.start < size else "(past the end of the file)"
