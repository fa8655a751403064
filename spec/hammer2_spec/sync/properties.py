"""The guarantees that a cluster needs from the thread that resynchronizes one node, the *own* node.

They hold for every history that ``assumed`` accepts. A property of all moments also covers an interruption at any
point.
"""

from collections.abc import Iterator, Mapping
from functools import lru_cache
from itertools import pairwise
from typing import Final, NamedTuple

from hammer2_spec.sync.runs import ENOSPC, Case, Event, History, Moment, Path, Tree, last_key
from hammer2_spec.vote.constants import ECHECK, EIO, INODE, MASTER, OK, SUPROOT

# ---- definitions

remembered: Final = lru_cache(4096)


@remembered
def intact(tree: Tree) -> Tree:
    """Return a tree as it was before any damage."""
    return tree._replace(error=0, children=tuple(map(intact, tree.children)))


@remembered
def chains(tree: Tree | None) -> Mapping[Path, Tree]:
    """Map each path of a node to its chain."""
    return dict(tree.walk()) if tree else {}


@remembered
def readable(tree: Tree | None) -> Mapping[Path, Tree]:
    """Map each path that a node can read to its chain, without the children."""
    if tree is None or tree.error:
        return {}
    below = {(child.key, *path): it for child in tree.children for path, it in readable(child).items()}
    return {(): tree._replace(children=()), **below}


def same(path: Path, a: Tree, b: Tree) -> bool:
    """Compare two copies. A root's ``rest`` and ``snap`` are the node's own."""
    return a == b if path else (a.tid, a.attr, a.children) == (b.tid, b.attr, b.children)


def quorum(case: Case) -> int:
    """Return the size of a majority of the configured masters."""
    return case.nmasters // 2 + 1


def masters(case: Case, moment: Moment, *without: int) -> list[Tree]:
    """List the roots of the masters that are present, except some slots."""
    return [it for i, it in enumerate(moment.nodes) if it and case.types[i] == MASTER and i not in without]


def own(case: Case, moment: Moment) -> Tree:
    """Return the own node."""
    return moment.nodes[case.own] or Tree()


def goal(case: Case, moment: Moment) -> Tree | None:
    """Return the tree on which a quorum of the other masters agrees, if there is one."""
    roots = masters(case, moment, case.own)
    return next((intact(it) for it in roots if sum(root.tid == it.tid for root in roots) >= quorum(case)), None)


def is_agreed(case: Case, moment: Moment, path: Path, chain: Tree) -> bool:
    """Test whether a quorum of all masters, which may include the own node, has this version of a chain."""
    copies = (chains(root).get(path) for root in masters(case, moment))
    return sum(it is not None and it.tid == chain.tid for it in copies) >= quorum(case)


def is_outvoted(case: Case, moment: Moment, path: Path) -> bool:
    """Test whether so many masters lack a path that no quorum can have it."""
    return case.nmasters - sum(path not in chains(root) for root in masters(case, moment)) < quorum(case)


def is_synchronized(case: Case, moment: Moment) -> bool:
    """Test whether the own node equals the goal."""
    tree = goal(case, moment)
    return tree is not None and same((), own(case, moment), tree)


def changes(history: History) -> Iterator[tuple[Mapping[Path, Tree], Mapping[Path, Tree], tuple[Moment, ...]]]:
    """Yield the own node before and after each change by the thread, and the moments up to that change."""
    for i, (before, after) in enumerate(pairwise(history.moments), 1):
        if after.cause == "change":
            yield readable(own(history.case, before)), readable(own(history.case, after)), history.moments[:i]


class Pass(NamedTuple):
    """One pass of the thread."""

    code: int | None
    """None: the run ended during this pass."""
    last: Moment
    events: list[Event]
    refused: bool


def passes(history: History) -> Iterator[Pass]:
    """Yield the passes that began."""
    case, moments, (log, end, _) = history
    ends = iter([*(it for it in moments if it.cause == "pass"), moments[-1]])
    first, requests, refused = 0, 0, False
    for entry in (*log, *[("end",)] * (end != "done")):
        requests += entry[0] in ("ask", "scan")
        refused |= entry[0] in ("create", "modify", "delete") and entry[-1] == ENOSPC
        if entry[0] in ("pass", "end"):
            events = [it for it in case.events if first <= it.request < requests]
            yield Pass(entry[1] if len(entry) > 1 else None, next(ends), events, refused)
            first, refused = requests, False


def can_converge(case: Case, it: Pass) -> bool:
    """Test whether the own node is undisturbed, and a quorum of other masters can read each chain of the goal."""
    tree = goal(case, it.last)
    if not tree or it.refused or own(case, it.last).error or any(e.kind not in ("fail", "flush") for e in it.events):
        return False
    failing = [slot for event in it.events for slot in event.slots]
    sources = [readable(root) for root in masters(case, it.last, case.own, *failing) if root.tid == tree.tid]
    return all(sum(path in source for source in sources) >= quorum(case) for path in chains(tree))


def has_faults(case: Case, it: Pass) -> bool:
    """Test whether another node is missing, damaged or out of date, or fails during a pass."""
    tree, others = goal(case, it.last), [root for i, root in enumerate(it.last.nodes) if i != case.own]
    healthy = all(root and tree and root == intact(root) and root.tid == tree.tid for root in others)
    return not healthy or any(event.kind == "fail" for event in it.events)


def is_certified(case: Case, moment: Moment) -> bool:
    """Test whether each readable chain of the own node that has the goal's tid also has the goal's contents."""
    mine, theirs = chains(own(case, moment)), chains(goal(case, moment))
    paths = (path for path in readable(own(case, moment)) if path in theirs and mine[path].tid == theirs[path].tid)
    return all(same(path, mine[path], theirs[path]) for path in paths)


# ---- assumptions


def enough_requests(case: Case) -> int:
    """Return a limit that a correct thread stays below: it visits an inode at most twice per pass and write."""
    written = [it.chain for it in case.events if it.kind == "write"]
    inodes = {
        (bool(path), it.key)
        for root in (*case.nodes, *written)
        for path, it in chains(root).items()
        if it.type == INODE
    }
    return 6 * len(inodes) * (case.passes + len(written))


def assumed(history: History) -> bool:
    """Test whether a run is one of a real cluster.

    Every node answers eventually. The other nodes' tids identify their contents. So do the own node's at the start,
    when it has no damage below a current inode: finding that is the job of a scrub. Tids are positive, a write has a
    new one, overlapping siblings have the same range and type, and errors are I/O or check errors.
    """
    case, start = history.case, history.moments[0]
    writes = [it for it in case.events if it.kind == "write"]
    trees = {root for it in history.moments for i, root in enumerate(it.nodes) if i != case.own or it is start}
    versions: dict[tuple[Path, int], Tree] = {}
    layouts = set()
    for path, chain in (it for root in trees for it in chains(root).items()):
        if not same(path, versions.setdefault((path, chain.tid), intact(chain)), intact(chain)):
            return False
        if chain.tid == 0 or chain.error not in (OK, EIO, ECHECK) or (not path and chain.embedded is not None):
            return False
        layouts.add((path[:-1] if path else (-1,), chain.key, last_key(chain.key, chain.keybits), chain.type))
    tids = [max(it.tid for root in case.nodes for it in chains(root).values()), *(it.tid for it in writes)]
    return (
        SUPROOT not in case.types
        and case.types.count(MASTER) <= case.nmasters
        and all(any(turn[i] for turn in case.turns) for i, root in enumerate(case.nodes) if root and i != case.own)
        and case.limit >= enough_requests(case)
        and all(is_certified(case, it._replace(nodes=_with_own(case, it))) for it in history.moments)
        and all(a < b for a, b in pairwise(tids))
        and all(it.code in (EIO, ECHECK) for it in case.events if it.kind == "fail")
        and all(a[0] != b[0] or (a[2] < b[1] and a[0] != (-1,)) for a, b in pairwise(sorted(layouts)))
    )


def _with_own(case: Case, moment: Moment) -> tuple[Tree | None, ...]:
    return tuple(case.nodes[i] if i == case.own else it for i, it in enumerate(moment.nodes))


# ---- deleting and overwriting


def no_agreed_chain_is_lost(history: History) -> bool:
    """The thread never deletes or alters a readable chain whose version a quorum has (C97)."""
    return not any(
        after.get(path) != chain and is_agreed(history.case, past[-1], path, chain)
        for before, after, past in changes(history)
        for path, chain in before.items()
    )


def only_outvoted_chains_are_deleted(history: History) -> bool:
    """The thread deletes a readable chain only if no quorum can have had any version of it (C97)."""
    return all(
        any(is_outvoted(history.case, moment, path) for moment in past)
        for before, after, past in changes(history)
        for path in before.keys() - after.keys()
    )


def only_agreed_contents_are_written(history: History) -> bool:
    """A block or directory entry to which the thread gives a tid is an exact copy of one that a quorum had (C95)."""
    case = history.case
    return all(
        any(
            sum(chains(intact(it)).get(path) == chain for it in masters(case, moment)) >= quorum(case)
            for moment in past
        )
        for before, after, past in changes(history)
        for path, chain in after.items()
        if chain.type != INODE and chain.tid != 0 and before.get(path) != chain
    )


def the_root_keeps_its_identity(history: History) -> bool:
    """The own root keeps the identity of its PFS, and its last snapshot never moves back."""
    roots = [own(history.case, it) for it in history.moments]
    return all(a.rest == b.rest and a.snap <= b.snap for a, b in pairwise(roots))


# ---- tids


def an_equal_tid_means_equal_contents(history: History) -> bool:
    """At every moment, a chain with the quorum's tid has the quorum's contents, and so has all below it (C92)."""
    return all(is_certified(history.case, it) for it in history.moments)


def current_inodes_are_not_scanned(history: History) -> bool:
    """Without writes, the thread scans no inode that was up to date at the start (C91, C92)."""
    case, start = history.case, history.moments[0]
    theirs, mine = chains(goal(case, start)), readable(own(case, start))
    current = {path[-1] if path else 1 for path, it in mine.items() if path in theirs and theirs[path].tid == it.tid}
    return any(it.kind == "write" for it in case.events) or all(("scan", n) not in history.outcome.log for n in current)


# ---- termination


def the_thread_never_panics(history: History) -> bool:
    """No assertion fails, and no null pointer is followed (C80)."""
    return history.outcome.end not in ("panic", "crash")


def the_thread_never_hangs(history: History) -> bool:
    """The thread does not wait for an answer that cannot come."""
    return history.outcome.end != "hang"


def every_pass_ends(history: History) -> bool:
    """A pass makes a number of requests that is linear in the number of inodes."""
    return history.outcome.end != "limit"


def a_signal_ends_the_pass(history: History) -> bool:
    """After a signal, the pass ends within two visits, which are six requests."""
    signals = ("stop", "freeze", "remaster")
    return all(it.last.requests - e.request <= 6 for it in passes(history) for e in it.events if e.kind in signals)


# ---- results


def success_means_synchronized(history: History) -> bool:
    """A pass without a concurrent write returns 0 only if the own node equals the quorum's tree (C97)."""
    quiet = (it for it in passes(history) if all(event.kind != "write" for event in it.events))
    return all(is_synchronized(history.case, it.last) for it in quiet if it.code == OK)


def an_undisturbed_pass_converges(history: History) -> bool:
    """Whatever happened before, one undisturbed pass among healthy nodes synchronizes the own node (C93, C97)."""
    case = history.case
    due = (it for it in passes(history) if can_converge(case, it) and not has_faults(case, it))
    return all(it.code == OK and is_synchronized(case, it.last) for it in due)


def a_minority_cannot_stop_a_pass(history: History) -> bool:
    """The same holds if other nodes are missing, stale, damaged or failing, while a quorum is not (C81, C85)."""
    case = history.case
    due = (it for it in passes(history) if can_converge(case, it) and has_faults(case, it))
    return all(it.code == OK and is_synchronized(case, it.last) for it in due)


def arrival_order_is_irrelevant(history: History, at_once: History) -> bool:
    """The own node and the end of the run are the same as when all nodes answer at once."""
    return history.outcome.end == at_once.outcome.end and same((), history.outcome.tree, at_once.outcome.tree)


PROPERTIES: Final = (
    no_agreed_chain_is_lost,
    only_outvoted_chains_are_deleted,
    only_agreed_contents_are_written,
    the_root_keeps_its_identity,
    an_equal_tid_means_equal_contents,
    current_inodes_are_not_scanned,
    the_thread_never_panics,
    the_thread_never_hangs,
    every_pass_ends,
    a_signal_ends_the_pass,
    success_means_synchronized,
    an_undisturbed_pass_converges,
    a_minority_cannot_stop_a_pass,
)
"""The properties of one history. ``arrival_order_is_irrelevant`` compares two."""
BY_NAME: Final = {it.__name__: it for it in (*PROPERTIES, arrival_order_is_irrelevant)}
