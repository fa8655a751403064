"""An open image and its PFSs."""

import os
from collections.abc import Callable, Iterator
from typing import Self

from hammer2_oracle.image.errors import Damage
from hammer2_oracle.image.pfs import Pfs
from hammer2_oracle.image.tree import Node, Scope, Tree
from hammer2_oracle.image.volume import Volume


class Image:
    """A HAMMER2 image or block device, opened read-only. Use it as a context manager.

    Args:
        path: the file.
        progress: receives the size of each block that is read.

    Raises:
        ImageError: the file is unreadable, foreign, truncated or unsupported.
    """

    def __init__(self, path: str | os.PathLike[str], progress: Callable[[int], None] = lambda _: None) -> None:
        self.volume = Volume(path, progress)
        self.tree = Tree(self.volume)
        try:
            roots = list(self._roots(self.tree.top(Scope.VOLUME)))
        except BaseException:
            self.close()
            raise
        self.filesystems: dict[str, Pfs] = {}
        self.lost = [it for it in roots if isinstance(it, Damage)]
        """The damage that hides whole PFSs."""
        for it in roots:
            if isinstance(it, Pfs) and self.filesystems.setdefault(it.name, it) is not it:
                self.lost.append(it.root.node.damage(f"the PFS name {it.name} appears twice"))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the file."""
        self.volume.close()

    def pfs(self, name: str | None = None) -> Pfs:
        """Return a PFS; by default the only one, or the only one that is not empty. Raise ImageError or Damage."""
        if name in self.filesystems:
            return self.filesystems[name]
        if self.lost:
            raise self.lost[0]
        choices = [it for it in self.filesystems.values() if not it.empty] or list(self.filesystems.values())
        if name is None and len(choices) == 1:
            return choices[0]
        cause = "has no default PFS" if name is None else f"has no PFS {name}"
        raise self.volume.error(f"{cause}; choose one with --pfs: {', '.join(self.filesystems) or 'there are none'}")

    def _roots(self, table: list[Node | Damage]) -> Iterator[Pfs | Damage]:
        for it in self.tree.leaves(table):
            try:
                if isinstance(it, Damage):
                    yield it
                elif it.scope is Scope.VOLUME:
                    yield from self._roots(self.tree.children(it))
                else:
                    yield Pfs(self.tree, it)
            except Damage as damage:
                yield damage
