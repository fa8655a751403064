"""The part of a version that a lagging node lacks."""

from collections import Counter
from dataclasses import dataclass, field

from hammer2_cluster.storage.files.blocks import Unreadable
from hammer2_cluster.storage.files.replicas import Copies, Incomplete, Replicas, leading, readable_part
from hammer2_spec.vocabulary import BrefType


@dataclass(slots=True)
class Changes:
    """The elements that a version has gained since an earlier one."""

    is_whole: bool = True
    """Whether all that was read has a good copy."""
    sizes: Counter[int] = field(default_factory=Counter)
    """Their bytes, by tid. A renamed file keeps the tids of its data, and a hole has none."""

    def bytes_after(self, tid: int) -> int:
        """Return the size of the elements that were written after a version."""
        return sum(size for written, size in self.sizes.items() if written > tid)


async def changes_since(replicas: Replicas, directory: Copies, tid: int, *, reads_data: bool) -> Changes:
    """Assemble the elements of a directory that were written after a version."""
    changes = Changes()

    async def visit(inode: Copies) -> None:
        elements = await replicas.children(inode)
        file = await replicas.id_of(inode)
        changes.is_whole &= not isinstance(elements, Incomplete)
        for copies in readable_part(elements).values():
            entry = leading(copies)
            if entry.mirror_tid <= tid:
                continue
            changes.sizes[entry.mirror_tid] += entry.length
            if entry.type == BrefType.INODE:
                await visit(copies)
            elif reads_data and isinstance(await replicas.content(copies, file), Unreadable):
                changes.is_whole = False

    await visit(directory)
    return changes
