"""The runs to which the properties of the thread apply.

The real code breaks two assumptions, so a property that holds in the model can fail on a real cluster:

- Tids identify contents. A flush can lower a master's tid to one that a stale node still has (R03).
- A current node gets every write. A late node misses some, and still gets a later tid (R05). Every explored write
  reaches the own node, and the model has no write of which a node runs only a part.
"""

from collections.abc import Iterator
from itertools import pairwise

from hammer2_spec.sync.definitions import chains, falsely_certified, inode_count, intact, same
from hammer2_spec.sync.runs import Case, History, Path, Tree, last_key
from hammer2_spec.transition_system import replaced
from hammer2_spec.vote.constants import ECHECK, EIO, MASTER, OK, SUPROOT


def enough_requests(case: Case) -> int:
    """Return a limit that a correct thread stays below: it visits an inode at most twice per pass and write."""
    return 6 * inode_count(case) * (case.passes + sum(it.is_write for it in case.events))


def occurs_in_the_kernel(case: Case) -> bool:
    """Test that the kernel starts this thread, which a lone master lacks, and that only blocks are damaged."""
    is_lone_master = case.types[case.own] == MASTER and case.nmasters <= 1
    return not is_lone_master and not any(
        it.error and it.bytes == 0 for root in case.nodes for it in chains(root).values()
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
    if any(it.code not in (EIO, ECHECK) for it in case.events if it.kind == "fail"):
        yield "a scan fails with a code other than EIO or CHECK"
    newest = max(it.tid for root in case.nodes for it in chains(root).values())
    if any(a >= b for a, b in pairwise([newest, *dict.fromkeys(it.tid for it in case.events if it.is_write)])):
        yield "a write does not have a new tid"
    yield from _broken_by_the_trees(history)


def _broken_by_the_trees(history: History) -> Iterator[str]:
    """Judge the nodes apart from the thread's changes, whenever no write is under way."""
    case = history.case
    moments = [
        it._replace(nodes=replaced(it.nodes, case.own, case.nodes[case.own]))
        for it in history.moments
        if it.settled and it.cause in ("start", "event")
    ]
    others = {root for it in moments for i, root in enumerate(it.nodes) if i != case.own}
    versions: dict[tuple[Path, int], Tree] = {}
    layouts = set()
    for root in filter(None, (*others, case.nodes[case.own])):
        if root.embedded is not None or (root in others and any(it.tid == 0 for it in chains(root).values())):
            yield "a root has embedded data, or another node has a chain at tid 0"
        if any(it.error not in (OK, EIO, ECHECK) for it in chains(root).values()):
            yield "a chain has an error other than EIO or CHECK"
        for path, chain in chains(intact(root)).items():
            if not same(path, versions.setdefault((path, chain.tid), chain), chain):
                yield "two nodes have different contents under one tid, without the thread's doing (see R03 and R05)"
            layouts.add((path[:-1] if path else (-1,), chain.key, last_key(chain.key, chain.keybits), chain.type))
    if any(next(falsely_certified(case, it), None) is not None for it in moments):
        yield "the own node has damage below an inode that is up to date, which only a scrub can find"
    if any(a[0] == b[0] and (a[2] >= b[1] or a[0] == (-1,)) for a, b in pairwise(sorted(layouts))):
        yield "chains that overlap have different ranges or types"
