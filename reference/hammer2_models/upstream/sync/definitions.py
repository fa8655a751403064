"""The terms in which the assumptions and the properties of the thread are stated.

The *own* node is the one that the thread resynchronizes. The *goal* is the tree that a quorum of the other masters
holds. A parameter ``it`` is one pass of the thread.
"""

from collections.abc import Iterator, Mapping
from functools import lru_cache
from itertools import pairwise
from typing import Final, NamedTuple

from hammer2_models.upstream.sync.runs import ENOSPC, Case, Event, History, Moment, Path, Tree
from hammer2_models.upstream.vote.constants import INODE, MASTER

SIGNALS: Final = ("stop", "freeze", "remaster")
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
    below = {(child.key, *path): chain for child in tree.children for path, chain in readable(child).items()}
    return {(): tree._replace(children=()), **below}


def same(path: Path, a: Tree, b: Tree) -> bool:
    """Compare two copies. A root's ``rest`` and ``snap`` are the node's own."""
    return a == b if path else (a.tid, a.attr, a.children) == (b.tid, b.attr, b.children)


def quorum(case: Case) -> int:
    """Return the size of a majority of the configured masters."""
    return case.nmasters // 2 + 1


def masters(case: Case, moment: Moment, *without: int) -> list[Tree]:
    """List the roots of the masters that are present, except some slots."""
    return [
        root for slot, root in enumerate(moment.nodes) if root and case.types[slot] == MASTER and slot not in without
    ]


def own(case: Case, moment: Moment) -> Tree:
    """Return the own node."""
    return moment.nodes[case.own] or Tree()


def goal(case: Case, moment: Moment) -> Tree | None:
    """Return the tree on which a quorum of the other masters agrees, if there is one."""
    roots = masters(case, moment, case.own)
    return next(
        (intact(candidate) for candidate in roots if sum(root.tid == candidate.tid for root in roots) >= quorum(case)),
        None,
    )


def copies(case: Case, moment: Moment, *without: int) -> list[Mapping[Path, Tree]]:
    """List the chains of each master that is present, except some slots."""
    return [chains(intact(root)) for root in masters(case, moment, *without)]


def votes(voters: list[Mapping[Path, Tree]], path: Path, chain: Tree) -> int:
    """Count the nodes that have this version of a chain."""
    return sum(path in voter and voter[path].tid == chain.tid for voter in voters)


def inode_count(case: Case) -> int:
    """Count the inodes that a node has at the start, or that a write brings."""
    roots = (*case.nodes, *(event.chain for event in case.events))
    return len(
        {(bool(path), chain.key) for root in roots for path, chain in chains(root).items() if chain.type == INODE}
    )


def is_from_the_front_end(event: Event) -> bool:
    """Test whether an event is a write, or the flush that follows one."""
    return event.is_write or (event.kind == "flush" and bool(event.slots))


def is_synchronized(case: Case, moment: Moment) -> bool:
    """Test whether the own node equals the goal."""
    tree = goal(case, moment)
    return tree is not None and same((), own(case, moment), tree)


class Change(NamedTuple):
    """One change by the thread."""

    before: Mapping[Path, Tree]
    """The readable chains of the own node."""
    after: Mapping[Path, Tree]
    past: tuple[Moment, ...]
    future: tuple[Moment, ...]

    def removed(self) -> list[tuple[Path, Tree]]:
        """List the chains that it deletes or alters, as they were."""
        return [(path, chain) for path, chain in self.before.items() if self.after.get(path) != chain]


def changes(history: History) -> Iterator[Change]:
    """Yield the thread's changes. Of the other moments, only those at which the other nodes change are kept."""
    case = history.case
    moments = history.moments
    events = [(index, moment) for index, moment in enumerate(moments) if moment.cause in ("start", "event")]
    for now, (before, after) in enumerate(pairwise(moments), 1):
        if after.cause == "change":
            past = (*(moment for index, moment in events if index < now - 1), before)
            future = tuple(moment for index, moment in events if index > now)
            yield Change(readable(own(case, before)), readable(own(case, after)), past, future)


class Pass(NamedTuple):
    """One pass of the thread."""

    code: int | None
    """None: the run ended during this pass."""
    last: Moment
    events: list[Event]
    refused: bool
    """Whether the own node refused a change for lack of space."""

    @property
    def is_quiet(self) -> bool:
        """Whether no write was under way during it."""
        return self.last.settled and not any(map(is_from_the_front_end, self.events))


def passes(history: History) -> Iterator[Pass]:
    """Yield the passes that began."""
    log, end, _ = history.outcome
    if end != "done":
        log = (*log, ("end",))  # closes the unfinished pass, which has no return code
    last_moments = iter([*(moment for moment in history.moments if moment.cause == "pass"), history.moments[-1]])
    first_request = 0
    requests = 0
    refused = False
    for entry in log:
        kind = entry[0]
        if kind in ("ask", "scan"):
            requests += 1
        elif kind in ("create", "modify", "delete") and entry[-1] == ENOSPC:
            refused = True
        elif kind in ("pass", "end"):
            code = entry[1] if len(entry) > 1 else None
            events = [event for event in history.case.events if first_request <= event.request < requests]
            yield Pass(code, next(last_moments), events, refused)
            first_request = requests
            refused = False


def can_converge(case: Case, it: Pass) -> bool:
    """Test whether the own node is undisturbed, and a quorum of other masters can read each chain of the goal."""
    tree = goal(case, it.last)
    is_signalled = any(event.kind in SIGNALS for event in it.events)
    if not tree or it.refused or own(case, it.last).error or is_signalled or not it.is_quiet:
        return False
    failing = [slot for event in it.events for slot in event.slots]
    sources = [readable(root) for root in masters(case, it.last, case.own, *failing) if root.tid == tree.tid]
    return all(sum(path in source for source in sources) >= quorum(case) for path in chains(tree))


def has_faults(case: Case, it: Pass) -> bool:
    """Test whether another node is missing, damaged or out of date, or fails during a pass."""
    tree = goal(case, it.last)
    others = [root for i, root in enumerate(it.last.nodes) if i != case.own]
    healthy = all(root and tree and root == intact(root) and root.tid == tree.tid for root in others)
    return not healthy or any(event.kind == "fail" for event in it.events)


def falsely_certified(case: Case, moment: Moment) -> Iterator[Path]:
    """Yield each readable chain of the own node that has the goal's tid, but not the goal's contents."""
    own_chains = chains(own(case, moment))
    goal_chains = chains(goal(case, moment))
    for path in readable(own(case, moment)):
        if (
            path in goal_chains
            and own_chains[path].tid == goal_chains[path].tid
            and not same(path, own_chains[path], goal_chains[path])
        ):
            yield path
