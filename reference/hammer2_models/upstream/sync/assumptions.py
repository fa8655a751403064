"""The runs to which the properties of the thread apply.

The real code breaks two assumptions, so a property that holds in the reference can fail on a real cluster:

- Tids identify contents. A flush can lower a master's tid to one that a stale node still has (R03).
- A current node gets every write. A late node misses some, and still gets a later tid (R05). Every explored write
  reaches the own node, and the reference has no write of which a node runs only a part.

The thread resynchronizes one node, the *own* node. A ``Case`` is its input, and a ``History`` its run, with the trees
of all nodes at each *moment*. It makes up to three *requests* of the other nodes for each visit of an inode.
"""

from collections.abc import Iterator
from itertools import pairwise, starmap

from hammer2_models.transition_system import replaced
from hammer2_models.upstream.sync.definitions import chains, falsely_certified, inode_count, intact, same
from hammer2_models.upstream.sync.runs import Case, History, Path, Tree, last_key
from hammer2_models.upstream.vote.constants import ECHECK, EIO, MASTER, OK, SUPROOT

_ABOVE_THE_ROOT: Path = (-1,)
"""Stands for the parent of a root."""
_Layout = tuple[Path, int, int, int]
"""A chain's parent, first key, last key and type."""


def enough_requests(case: Case) -> int:
    """Return a limit that a correct thread stays below: it visits an inode at most twice per pass and write."""
    return 6 * inode_count(case) * (case.passes + sum(event.is_write for event in case.events))


def occurs_in_the_kernel(case: Case) -> bool:
    """Test that the kernel starts this thread, which a lone master lacks, and that only blocks are damaged."""
    is_lone_master = case.types[case.own] == MASTER and case.nmasters <= 1
    return not is_lone_master and not any(
        chain.error and chain.bytes == 0 for root in case.nodes for chain in chains(root).values()
    )


def assumed(history: History) -> bool:
    """Test whether a run meets all assumptions."""
    return next(broken_assumptions(history), None) is None


def broken_assumptions(history: History) -> Iterator[str]:
    """Yield each reason why the properties do not apply to a run."""
    case = history.case
    if SUPROOT in case.types:
        yield "a slot is a super-root"
    if case.types.count(MASTER) > case.nmasters:
        yield "there are more masters than pfs_nmasters"
    if not all(any(turn[i] for turn in case.turns) for i, root in enumerate(case.nodes) if root and i != case.own):
        yield "a node never answers"
    if case.limit < enough_requests(case):
        yield "the limit is too low for a correct thread"
    if any(event.code not in (EIO, ECHECK) for event in case.events if event.kind == "fail"):
        yield "a scan fails with a code other than EIO or CHECK"
    newest = max(chain.tid for root in case.nodes for chain in chains(root).values())
    if any(
        earlier >= later
        for earlier, later in pairwise([newest, *dict.fromkeys(event.tid for event in case.events if event.is_write)])
    ):
        yield "a write does not have a new tid"
    yield from _broken_by_the_trees(history)


def _overlap(lower: _Layout, higher: _Layout) -> bool:
    """Test whether two layouts, in sorted order, claim the same place. Any two roots do."""
    lower_parent, _, lower_end, _ = lower
    higher_parent, higher_start, _, _ = higher
    return lower_parent == higher_parent and (lower_end >= higher_start or lower_parent == _ABOVE_THE_ROOT)


def _broken_by_the_trees(history: History) -> Iterator[str]:
    """Check the nodes apart from the thread's changes, whenever no write is under way."""
    case = history.case
    moments = [
        moment._replace(nodes=replaced(moment.nodes, case.own, case.nodes[case.own]))
        for moment in history.moments
        if moment.settled and moment.cause in ("start", "event")
    ]
    others = {root for moment in moments for i, root in enumerate(moment.nodes) if i != case.own}
    versions: dict[tuple[Path, int], Tree] = {}
    layouts = set()
    for root in filter(None, (*others, case.nodes[case.own])):
        if root.embedded is not None or (root in others and any(chain.tid == 0 for chain in chains(root).values())):
            yield "a root has embedded data, or another node has a chain at tid 0"
        if any(chain.error not in (OK, EIO, ECHECK) for chain in chains(root).values()):
            yield "a chain has an error other than EIO or CHECK"
        for path, chain in chains(intact(root)).items():
            if not same(path, versions.setdefault((path, chain.tid), chain), chain):
                yield "two nodes have different contents under one tid, without the thread's doing (see R03 and R05)"
            layouts.add(
                (path[:-1] if path else _ABOVE_THE_ROOT, chain.key, last_key(chain.key, chain.keybits), chain.type)
            )
    if any(next(falsely_certified(case, moment), None) is not None for moment in moments):
        yield "the own node has damage below an inode that is up to date, which only a scrub can find"
    if any(starmap(_overlap, pairwise(sorted(layouts)))):
        yield "chains that overlap have different ranges or types"
