"""A stand-in for the chain layer, in memory and without locks. An indirect block shows only in a tid."""

from bisect import insort
from dataclasses import dataclass, field

from hammer2_models.upstream.sync.runs import Event, Tree, last_key
from hammer2_models.upstream.vote.constants import INODE, TOP


@dataclass(slots=True, eq=False)
class Chain:
    """A chain in memory, with the fields of a Tree. Its holders see later changes, also after it is deleted."""

    type: int
    key: int
    keybits: int
    tid: int
    bytes: int
    error: int = 0
    value: int = 0
    name: int = 0
    target: int = 0
    attr: int = 0
    rest: int = 0
    snap: int = 0
    embedded: int | None = None
    children: list["Chain"] = field(default_factory=list)
    deleted: bool = False
    is_written: bool = False
    """Whether the front end has given it a tid that no flush has passed up yet."""
    is_queued: bool = False
    """Whether the front end has queued this inode for the next sync."""
    is_allocated: bool = True
    """False after a create that failed halfway. The chain has no error, but its block is missing."""

    @property
    def last(self) -> int:
        """The end of its range."""
        return last_key(self.key, self.keybits)

    @property
    def can_have_children(self) -> bool:
        """Whether it is an intact inode without embedded data."""
        return self.type == INODE and self.error == 0 and self.embedded is None and self.is_allocated


def load(tree: Tree) -> Chain:
    """Copy a tree into memory."""
    return Chain(*tree[:-1], [load(child) for child in tree.children])


def save(it: Chain) -> Tree:
    """Return the present value of a chain."""
    return Tree(
        it.type, it.key, it.keybits, it.tid, it.bytes, it.error, it.value, it.name, it.target,
        it.attr, it.rest, it.snap, it.embedded, tuple([save(child) for child in it.children]),
    )  # fmt: skip


def lookup(parent: Chain, key: int) -> Chain | None:
    """Return the first child whose range ends at the key or later."""
    if parent.can_have_children:
        for child in parent.children:
            if child.key + (1 << child.keybits) > key:
                return child
    return None


def child_at(parent: Chain | None, key: int) -> Chain | None:
    """Return the child with exactly this key."""
    if parent is None or not parent.can_have_children:
        return None
    return next((child for child in parent.children if child.key == key), None)


def child_after(parent: Chain, child: Chain | None) -> Chain | None:
    """Continue an iteration."""
    if child is None or child.last == TOP:
        return None
    return lookup(parent, child.last + 1)


def link(parent: Chain, child: Chain) -> None:
    """Add a child."""
    insort(parent.children, child, key=lambda sibling: sibling.key)


def unlink(parent: Chain, child: Chain) -> None:
    """Take a child out of its parent."""
    parent.children.remove(child)
    child.deleted = True


def resize(chain: Chain, size: int, tid: int, *, has_space: bool) -> None:
    """Store the tid unless it is 0, and only then try to allocate, as hammer2_chain_resize does."""
    chain.tid = tid or chain.tid
    if has_space:
        chain.bytes = size


def flush(chain: Chain, *, only_writes: bool) -> None:
    """Raise each inode's tid to the highest among its children, or among the written ones, from the leaves up."""
    for child in chain.children:
        flush(child, only_writes=only_writes)
        if child.is_written or not only_writes:
            chain.tid = max(chain.tid, child.tid)
        chain.is_written |= child.is_written
        child.is_written = False


def _queue_all(chain: Chain) -> None:
    chain.is_queued = chain.type == INODE
    for child in chain.children:
        _queue_all(child)


def write(root: Chain, event: Event) -> None:
    """Carry out a front-end write, unless the node cannot reach the inode."""
    inodes = [root]
    for key in event.path:
        inode = child_at(inodes[-1], key)
        if inode is None:
            return
        inodes.append(inode)
    parent = inodes[-1]
    if not parent.can_have_children:
        return
    if old := child_at(parent, event.key):
        unlink(parent, old)
    new = load(event.chain) if event.chain else None
    if new:
        link(parent, new)
        _queue_all(new)
    for inode in inodes:
        inode.is_queued = True
    if event.kind == "write":
        for inode in inodes:
            inode.tid = max(inode.tid, event.tid)
    else:
        changed = new or parent  # a delete gives its tid to the parent at once
        changed.tid = max(changed.tid, event.tid)
        changed.is_written = True
