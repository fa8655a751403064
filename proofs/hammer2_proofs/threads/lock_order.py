"""The order of locks. A chain layer can check it at every lock, also within a search, and in a run with one thread.

An element's *path* is its keys from the super-root down. A chain's *rank* is that path, and then its node.
A thread *holds* an element if it has locked it on a majority of the masters. In a PFS with soft members, it must
instead have locked all unmarked soft members, and at least one. Marks only grow while a cluster is locked, so in both
cases any two holders share a node.

A thread may lock a chain again in the same mode, and never waits for that. For any other chain:

1. Each indirect block that the thread has or wants is covered: it has locked the block's inode on that node, in the
   same mode.
2. It holds all directories between the wanted element and each other element that it has locked.
3. The wanted chain has a higher rank than each locked one. Two elements of which neither is above the other are exempt,
   if the thread holds their lowest common directory exclusively.

This is an argument, and not a checked proof, that no number of threads can then wait for each other in a cycle.
By 1, two threads that compete for an indirect block would both have its inode, and one of them exclusively. So a cycle
has only elements. By 2, no other thread can change the order of the elements that one thread has or wants.
Ranks cannot rise all around a cycle, so some thread in it uses the exemption; take one whose directory is highest.
The cycle stays below that directory, because a way out and back needs a higher exemption. It passes from one entry of
the directory to another, so a second thread leads back, and by 2 that thread holds the directory too.
But two holders share a node, and the first has that node exclusively.

The argument leaves out a flush that runs beside other calls, and filesystems that share only some of their devices.
"""

from collections.abc import Callable, Mapping
from enum import Enum

from hammer2_plain.marks import SOFT
from hammer2_plain.structures import Chain, Pfs, nodes_with, owner_of
from hammer2_spec.vocabulary import BrefType, PfsType

Path = tuple[tuple[int, str], ...]
"""The key and the name of each element on the way. A deleted element keeps its last path, so a key is not enough."""


class Mode(Enum):
    """The way in which a chain is locked."""

    SHARED = "shared"
    EXCLUSIVE = "exclusive"


def is_held(pfs: Pfs, nodes: set[int]) -> bool:
    """Return whether locks on these nodes hold an element."""
    soft = nodes_with(pfs, SOFT)
    if soft:
        return bool(soft & nodes) and soft - pfs.behind <= nodes
    masters = nodes_with(pfs, (PfsType.MASTER,))
    return 2 * len(masters & nodes) > len(masters)


def common_part(path: Path, other: Path) -> Path:
    """Return the path of the lowest element that is on both paths."""
    depth = 0
    while depth < min(len(path), len(other)) and path[depth] == other[depth]:
        depth += 1
    return path[:depth]


def broken_rule(
    pfs: Pfs, locked: Mapping[Chain, Mode], wanted: Chain, mode: Mode, path_of: Callable[[Chain], Path]
) -> str | None:
    """Return the rule that a thread with the ``locked`` chains breaks by its request, or None."""
    if wanted in locked:
        return None if locked[wanted] is mode else "a chain is locked again in another mode"

    for chain, its_mode in [*locked.items(), (wanted, mode)]:
        if chain.bref.type == BrefType.INDIRECT and locked.get(owner_of(chain)) is not its_mode:
            return "rule 1: an indirect block is locked without its inode"
    if wanted.bref.type == BrefType.INDIRECT:
        return None

    nodes: dict[Path, set[int]] = {}
    shared = set()
    for chain, its_mode in locked.items():
        if chain.bref.type != BrefType.INDIRECT:
            path = path_of(chain)
            nodes.setdefault(path, set()).add(chain.hmp)
            if its_mode is Mode.SHARED:
                shared.add(path)

    goal = path_of(wanted)
    for path, its_nodes in nodes.items():
        common = common_part(path, goal)
        is_exempt = common not in (path, goal) and common in nodes and common not in shared
        if (goal, wanted.hmp) < (path, max(its_nodes)) and not is_exempt:
            return "rule 3: a chain is locked after one of a higher rank"
        for end in (path, goal):
            for depth in range(len(common), len(end)):
                if not is_held(pfs, nodes.get(end[:depth], set())):
                    return "rule 2: a directory between two locked elements is not held"
    return None
