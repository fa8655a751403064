"""The small clusters that are explored, and the disturbances that can strike them.

These are the inputs for the resynchronization thread of one node, the *own* node. A *shape* is a small tree without
tids, and ``Steps`` are pairs of an old and a new shape. ``worlds`` builds the initial clusters from such pairs.
``disturbed`` takes a finished run, because only its log tells at which requests and changes something can happen.
"""

from collections.abc import Iterator
from itertools import combinations, islice, product
from typing import Final, NamedTuple

from hammer2_models.upstream.sync.assumptions import enough_requests, occurs_in_the_kernel
from hammer2_models.upstream.sync.definitions import chains, goal, quorum
from hammer2_models.upstream.sync.runs import DATA, DIRENT, QUEUE, Case, Event, History, Path, Tree
from hammer2_models.upstream.vote.constants import ECHECK, EIO, INODE, MASTER, SLAVE, TOP

_BLOCK: Final = Tree(DATA, 0, 16, value=1)
_ENTRY: Final = Tree(DIRENT, 8, bytes=0, name=1, target=2)
_NEW_ENTRY: Final = _ENTRY._replace(key=20, name=3)
STEADY_REQUESTS: Final = 18
"""The number of requests during which steady writes arrive."""


def _file(*blocks: Tree) -> Tree:
    return Tree(INODE, 2, children=blocks)


SHAPES: Final = {
    "empty": (),
    "entry": (_ENTRY,),
    "long entry": (_ENTRY._replace(bytes=1024, name=2),),
    "last entry": (_ENTRY._replace(key=TOP),),
    "embedded": (Tree(INODE, 2, embedded=1),),
    "file": (_file(_BLOCK),),
    "grown": (_file(_BLOCK._replace(bytes=2048, value=2)),),
    "two blocks": (_file(_BLOCK, _BLOCK._replace(key=1 << 16)),),
    "two files": (_file(_BLOCK), Tree(INODE, 3, embedded=1)),
    "two small files": (Tree(INODE, 2, embedded=1), Tree(INODE, 3, embedded=1)),
    "two inodes": (_file(), Tree(INODE, 3)),
    "named file": (_file(_BLOCK), _ENTRY),
    "directory": (_file(Tree(INODE, 4, children=(_BLOCK,))),),
}
"""The children of a root."""
NAMED_FILES: Final = {
    f"named small files: {count}": (
        *(Tree(INODE, 2 + i, embedded=1) for i in range(count)),
        *(_ENTRY._replace(key=8 + i, name=1 + i, target=2 + i) for i in range(count)),
    )
    for count in (1, 2, 3)
}
"""More shapes, which ``ALL`` leaves out."""
Steps = tuple[tuple[str, str], ...]
ALL: Final[Steps] = tuple(product(SHAPES, SHAPES))
FEW: Final[Steps] = (("empty", "file"), ("file", "grown"), ("entry", "named file"), ("two files", "embedded"))
PAIR: Final[Steps] = (("empty", "two inodes"),)
WIDE: Final[Steps] = (("empty", "named small files: 3"),)
"""Enough children for an indirect block."""
SMALL_FILES: Final[Steps] = (("embedded", "embedded"), ("embedded", "two small files"))
CREATED: Final[Steps] = (("named small files: 1", "named small files: 2"),)
FLAT: Final[Steps] = (("empty", "entry"), ("entry", "entry"), ("entry", "empty"))


class Bounds(NamedTuple):
    """A cluster whose last slot is the own one, and whose file system has gone from one shape to another.

    The own node has the old shape or the new one, or is ahead with the old shape. A *fault* is another node that is
    behind or not there, or a damaged chain on any node. A *disturbance* is a signal, flush, write, failing scan or
    refused change at any point, or steady writes throughout. Each is followed by one more pass. With two of them, the
    own node has the old shape, and a write is a single event.
    """

    masters: int
    slaves: int
    steps: Steps
    faults: int
    disturbances: int
    mounted: bool = False
    """Whether the own node has a disk, and its refused creates fail halfway."""

    def __str__(self) -> str:
        cluster = f"masters {self.masters}, slaves {self.slaves}, pairs of shapes {len(self.steps)}"
        if self.mounted:
            cluster += ", mounted"
        return f"{cluster}, faults {self.faults}, disturbances {self.disturbances}"


def stamped(shape: Tree, old: Tree | None, tid: int) -> Tree:
    """Give the tid to each chain of a shape that differs from the old tree, and to the inodes above it."""
    before = {child.key: child for child in old.children} if old else {}
    children = tuple(stamped(child, before.get(child.key), tid) for child in shape.children)
    if old and shape._replace(tid=old.tid, attr=old.attr, children=children) == old:
        return old
    return shape._replace(tid=tid, attr=tid * (shape.type == INODE), children=children)


def _root(shape: str, old: Tree | None, tid: int) -> Tree:
    return stamped(Tree(children=(SHAPES | NAMED_FILES)[shape]), old, tid)._replace(tid=tid, attr=tid, snap=tid % 3)


def damaged(tree: Tree, path: Path) -> Tree:
    """Give one chain a check error."""
    if not path:
        return tree._replace(error=ECHECK)
    return tree._replace(
        children=tuple(damaged(child, path[1:]) if child.key == path[0] else child for child in tree.children)
    )


def worlds(bounds: Bounds) -> Iterator[Case]:
    """Yield the undisturbed cases. Some have damage that ``assumed`` excludes."""
    types = (MASTER,) * bounds.masters + (SLAVE,) * bounds.slaves
    own = len(types) - 1
    for before, after in bounds.steps:
        old = _root(before, None, 1)
        new = _root(after, old, 2)
        faulty = [old, None, *(damaged(new, path) for path in chains(new))]
        # The trees that the own node may have, each with the number of faults that it counts as.
        mine = [(old, 0), (new, 0), (_root(before, new, 3), 0), *((damaged(old, path), 1) for path in chains(old))]
        for tree, cost in mine[:1] if bounds.disturbances > 1 else mine:
            for count in range(bounds.faults - cost + 1):
                for slots, faults in product(combinations(range(own), count), product(faulty, repeat=count)):
                    roots = [*(dict(zip(slots, faults, strict=True)).get(i, new) for i in range(own)), tree]
                    nodes = tuple(root and root._replace(rest=i) for i, root in enumerate(roots))
                    case = Case(bounds.masters, types, own, nodes, ((QUEUE,) * len(types),), indirect=True)
                    case = case._replace(on_disk=bounds.mounted, halfway=bounds.mounted)
                    if occurs_in_the_kernel(case):
                        yield with_limit(case)


def with_limit(case: Case) -> Case:
    """Allow as many requests as the specification does."""
    return case._replace(limit=enough_requests(case))


def disturbed(history: History, *, long_writes: bool) -> Iterator[Case]:
    """Yield the case with one more pass, and one more disturbance after the others at a point that this run reaches."""
    case = history.case
    log = history.outcome.log
    longer = with_limit(case._replace(passes=case.passes + 1))
    requests = [entry[0] for entry in log if entry[0] in ("ask", "scan")]
    changes = [i for i, entry in enumerate(log) if entry[0] in ("create", "modify", "delete")]
    for number in range(max(case.refuse, default=-1) + 1, len(changes)):
        yield longer._replace(refuse=(*case.refuse, number))
    for number in range(case.events[-1].request if case.events else 0, len(requests)):
        events = [Event("stop", number), Event("freeze", number), Event("flush", number), *_writes(history, number)]
        if requests[number] == "scan":
            events += [Event("fail", number, (slot,), after, EIO) for slot in range(case.own) for after in (0, 1)]
        added: list[tuple[Event, ...]] = [(event,) for event in events]
        if long_writes:
            added += _long_writes(history, number)
        yield from (with_limit(longer._replace(events=(*case.events, *extra))) for extra in added)


def _long_writes(history: History, number: int) -> Iterator[tuple[Event, ...]]:
    """Add an entry on all current nodes: early or late on the own one, with late flushes, or again and again."""
    for write in islice(_writes(history, number), 1):
        mine = write.slots[-1:]
        others = write.slots[:-1]
        for early, late in ((mine, others), (others, mine)):
            yield write._replace(slots=early), write._replace(slots=late, request=number + 2)
            yield write._replace(kind="deliver"), Event("flush", number, early), Event("flush", number + 2, late)
        if number == 0:
            for period in (1, 3):
                yield tuple(
                    write._replace(
                        request=request, tid=write.tid + request, chain=stamped(_NEW_ENTRY, None, write.tid + request)
                    )
                    for request in range(0, STEADY_REQUESTS, period)
                )


def _writes(history: History, number: int) -> Iterator[Event]:
    """Add an entry, or replace or remove the file: on all current nodes and the own one, or on the smallest quorum."""
    case = history.case
    moment = next(moment for moment in reversed(history.moments) if moment.requests <= number)
    if (tree := goal(case, moment)) is None:
        return
    tid = 4 + len(case.events)
    current = [i for i, root in enumerate(moment.nodes[:-1]) if root and root.tid == tree.tid]
    if any(chain.error for i in current for chain in chains(moment.nodes[i]).values()):
        return  # a write that passes over a damaged inode is a write on fewer slots
    votes = case.types[case.own] == MASTER
    entry = stamped(_NEW_ENTRY, None, tid)
    changes = [(entry.key, entry), *([(2, None), (2, stamped(_file(), None, tid))] if (2,) in chains(tree) else [])]
    for slots in dict.fromkeys([(*current, case.own), (*current[: quorum(case) - votes], case.own)]):
        yield from (Event("write", number, slots, key=key, tid=tid, chain=chain) for key, chain in changes)
