"""Verify every block of an image, and find the paths that each bad block affects."""

from dataclasses import dataclass, field
from typing import NamedTuple

from hammer2_oracle.image.errors import Damage
from hammer2_oracle.image.layout import Blockref, BlockType
from hammer2_oracle.image.pfs import Entry, Lost, Pfs
from hammer2_oracle.image.reader import Image
from hammer2_oracle.image.tree import Node, Scope
from hammer2_oracle.image.volume import UNCHECKED


class Finding(NamedTuple):
    """A bad block, with the PFS and inode that own it."""

    damage: Damage
    pfs: str | None
    inum: int | None
    affected: dict[str, str]
    """For each path, the part that is lost, such as ``bytes 0..511``; empty for the whole file."""


@dataclass
class FsckReport:
    """The result of ``fsck``. The image is clean if there are no findings and the run was not interrupted."""

    findings: list[Finding] = field(default_factory=list)
    blockrefs: int = 0
    unchecked: int = 0
    """Blocks that were written without a check code."""
    interrupted: bool = False


def fsck(image: Image) -> FsckReport:
    """Check the headers, the freemap's blocks and every PFS. Ctrl-C returns the findings so far."""
    scan = _Scan(image)
    try:
        for damage in image.volume.header_damage() + image.lost:
            scan.note(damage)
        scan.blocks(image.tree.top(Scope.VOLUME) + image.tree.top(Scope.FREEMAP), None, None)
        for pfs in image.filesystems.values():
            scan.paths(pfs)
    except KeyboardInterrupt:
        scan.report.interrupted = True
    return scan.report


class _Scan:
    def __init__(self, image: Image) -> None:
        self.tree, self.report = image.tree, FsckReport()
        self.by_place: dict[str, Finding] = {}
        self.by_inode: dict[tuple[str | None, int | None], list[Finding]] = {}
        self.clean: set[tuple[Scope, Blockref]] = set()
        """Verified indirect blocks. Snapshots share them."""

    def note(self, damage: Damage, pfs: str | None = None, inum: int | None = None) -> Finding:
        if damage.place not in self.by_place:
            self.by_place[damage.place] = finding = Finding(damage, pfs, inum, {})
            self.by_inode.setdefault((pfs, inum), []).append(finding)
            self.report.findings.append(finding)
        return self.by_place[damage.place]

    def blocks(self, table: list[Node | Damage], pfs: str | None, inum: int | None) -> None:
        for it in table:
            self.report.blockrefs += 1
            if isinstance(it, Damage):
                self.note(it, pfs, inum)
            elif (it.scope, it.ref) not in self.clean:
                owner = it.ref.key if (it.scope, it.ref.type) == (Scope.PFS, BlockType.INODE) else inum
                try:
                    self._block(it, pfs, owner)
                except Damage as damage:
                    self.note(damage, pfs, owner)

    def _block(self, node: Node, pfs: str | None, inum: int | None) -> None:
        self.report.unchecked += bool(node.ref.size) and node.ref.methods >> 4 in UNCHECKED
        match node.ref.type:
            case BlockType.DATA:
                self.tree.data(node)
            case BlockType.DIRENT:
                self.tree.name(node)
            case BlockType.FREEMAP_LEAF:
                self.tree.volume.read(node.place, node.ref)
            case BlockType.INODE:
                name = self.tree.inode(node).name if node.scope is Scope.SUPERROOT else pfs
                self.blocks(self.tree.children(node), name, inum)
            case _:
                before = len(self.by_place)
                self.blocks(self.tree.children(node), pfs, inum)
                if len(self.by_place) == before:
                    self.clean.add((node.scope, node.ref))

    def paths(self, pfs: Pfs) -> None:
        for it in pfs.walk():
            if isinstance(it, Lost):
                self.note(it.damage, pfs.name).affected[it.path] = _lost_part(it)
            elif it.inode.kind != "directory":
                for finding in self.by_inode.get((pfs.name, it.inode.inum), ()):
                    finding.affected[it.path] = _lost_bytes(it, finding.damage.keys)


def _lost_part(lost: Lost) -> str:
    if not lost.dirent:
        return "(some entries)"
    return "and everything below it" if lost.dirent.ref.objtype == 1 else ""


def _lost_bytes(file: Entry, keys: range) -> str:
    size = file.inode.size
    return f"bytes {keys.start}..{min(keys.stop, size) - 1}" if keys.start < size else "(past the end of the file)"
