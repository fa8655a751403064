"""An open image and its PFSs.

``Image`` is the entry point for reading real HAMMER2 disks. It stacks three layers: ``Volume`` reads blocks and
verifies their check codes, ``Tree`` follows the block tables, and ``Pfs`` resolves paths. The volume header leads to
the super-root, whose children are the roots of the PFSs.
"""

import os
from collections.abc import Callable, Iterator, Sequence
from typing import Self

from hammer2_oracle.image.errors import Damage
from hammer2_oracle.image.partitions import Location
from hammer2_oracle.image.pfs import Pfs
from hammer2_oracle.image.tree import Node, Scope, Tree
from hammer2_oracle.image.volume import Volume


class Image:
    """A HAMMER2 image or block device, opened read-only. Use it as a context manager.

    Args:
        path: the file, or ``a:b:c`` for a volume set. Each file is a bare volume or a whole disk.
        progress: receives the size of each block that is read.
        partition: the partition to read, such as ``1d``, or one for each file of a set. Optional if there is one.
        header: the copy of the volume header whose tree is read, instead of the newest.

    Raises:
        ImageError: the file is unreadable, foreign, truncated or unsupported.
    """

    def __init__(
        self,
        path: str | os.PathLike[str],
        progress: Callable[[int], None] = lambda _: None,
        *,
        partition: str | Sequence[str | None] | None = None,
        header: int | None = None,
    ) -> None:
        self.volume = Volume(path, progress, partition=partition, header=header)
        self.tree = Tree(self.volume)
        try:
            self.filesystems, lost = roots(self.tree)
        except BaseException:
            self.close()
            raise
        self.lost = lost
        """The damage that hides whole PFSs."""
        self.locations: list[Location] = [member.location for member in self.volume.members]
        """For each volume, the partition that is read and the damage to the rest of its disk."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the file."""
        self.volume.close()

    def pfs(self, name: str | None = None) -> Pfs:
        """Return a PFS; by default the only one that is neither a snapshot nor empty. Raise ImageError or Damage."""
        if name in self.filesystems:
            return self.filesystems[name]
        if self.lost:
            raise self.lost[0]
        choices = [pfs for pfs in self.filesystems.values() if not pfs.snapshot] or list(self.filesystems.values())
        choices = [pfs for pfs in choices if not pfs.empty] or choices
        if name is None and len(choices) == 1:
            return choices[0]
        cause = "has no default PFS" if name is None else f"has no PFS {name}"
        raise self.volume.error(f"{cause}; choose one with --pfs: {', '.join(self.filesystems) or 'there are none'}")


def roots(tree: Tree) -> tuple[dict[str, Pfs], list[Damage]]:
    """Return the PFSs by name, and the damage that hides others."""
    filesystems: dict[str, Pfs] = {}
    lost = []
    for filesystem in _roots(tree, tree.top(Scope.VOLUME)):
        if isinstance(filesystem, Damage):
            lost.append(filesystem)
        elif filesystems.setdefault(filesystem.name, filesystem) is not filesystem:
            lost.append(filesystem.root.node.damage(f"the PFS name {filesystem.name} appears twice"))
    return filesystems, lost


def _roots(tree: Tree, table: list[Node | Damage]) -> Iterator[Pfs | Damage]:
    for leaf in tree.leaves(table):
        try:
            if isinstance(leaf, Damage):
                yield leaf
            elif leaf.scope is Scope.VOLUME:
                yield from _roots(tree, tree.children(leaf))
            else:
                yield Pfs(tree, leaf)
        except Damage as damage:
            yield damage
