"""A Hypothesis state machine beyond the explored bounds: 8 nodes, deep trees, full queues and many disturbances."""

from typing import Literal

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from hammer2_proofs.sync.evaluation import at_once, history_of, violated_in
from hammer2_proofs.sync.worlds import damaged, stamped, with_limit
from hammer2_spec.sync.findings import findings_of
from hammer2_spec.sync.properties import assumed, chains
from hammer2_spec.sync.repairs import REPAIRED, UPSTREAM, describe
from hammer2_spec.sync.runs import DATA, DIRENT, QUEUE, Case, Event, Path, Tree
from hammer2_spec.transition_system import replaced
from hammer2_spec.vocabulary import MAXCLUSTER
from hammer2_spec.vote.constants import EIO, INODE, MASTER, SLAVE, SOFT_MASTER, SOFT_SLAVE, TOP

PICK = st.integers(0, 63)
"""An index, modulo the number of alternatives."""
REQUESTS = st.integers(0, 15)
TURNS = st.lists(st.lists(st.sampled_from((0, 1, 2, QUEUE)), min_size=MAXCLUSTER, max_size=MAXCLUSTER), max_size=5)
EDITS = st.tuples(PICK, st.sampled_from(("inode", "embedded", "block", "blocks", "entry", "remove")), PICK)
FIRST_WRITE = 2**63


def edited(tree: Tree, edit: tuple[int, str, int], tid: int) -> Tree:
    """Apply one operation of the file system to one of its inodes."""
    where, kind, pick = edit
    inodes = [path for path, it in chains(tree).items() if it.type == INODE]
    path = inodes[where % len(inodes)]
    inode = chains(tree)[path]
    children = {it.key: it for it in inode.children}
    new: list[Tree] = []
    if kind == "inode":
        new = [Tree(INODE, tid + 1)]
    elif kind in ("block", "blocks"):
        numbers = [pick % 3] if kind == "block" else range(QUEUE + 2)
        new = [Tree(DATA, (n + 1) << 32, 16, bytes=1024 << pick % 2, value=tid) for n in numbers]
    elif kind == "entry":
        new = [Tree(DIRENT, TOP - pick % 3, bytes=1024 * (pick % 2), name=tid, target=tid)]
    elif children:
        del children[[*children][pick % len(children)]]
    children |= {it.key: it for it in new}
    if kind == "embedded" and path:
        inode = inode._replace(embedded=tid, children=())
    else:
        inode = inode._replace(embedded=None, children=tuple(children[key] for key in sorted(children)))
    return stamped(_with(tree, path, inode), tree, tid)


def _with(tree: Tree, path: Path, chain: Tree) -> Tree:
    if not path:
        return chain
    return tree._replace(
        children=tuple(_with(it, path[1:], chain) if it.key == path[0] else it for it in tree.children)
    )


class SyncMachine(RuleBasedStateMachine):
    """A file system evolves, nodes fall behind and fail, and after each step a thread runs on the result."""

    @initialize(
        masters=st.integers(1, MAXCLUSTER - 1),
        others=st.sampled_from(((SLAVE,), (), (SLAVE, SLAVE), (SLAVE, SOFT_SLAVE), (SOFT_MASTER,))),
        own=PICK,
        edits=st.lists(EDITS, min_size=2, max_size=10),
    )
    def start(self, masters: int, others: tuple[int, ...], own: int, edits: list[tuple[int, str, int]]) -> None:
        """Make a cluster whose own node has missed the second half of some operations."""
        types = (*others, *[MASTER] * masters)[:MAXCLUSTER]
        self.versions = [Tree(tid=1, attr=1)]
        for edit in edits:
            self.versions.append(edited(self.versions[-1], edit, len(self.versions) + 1))
        own %= len(types)
        nodes = replaced((self.versions[-1],) * len(types), own, self.versions[len(edits) // 2])
        self.case = at_once(Case(types.count(MASTER), types, own, nodes, (), passes=3))
        self._run(self.case)

    def _run(self, case: Case) -> None:
        """Require all properties of the repaired code, and those without a finding of upstream.

        A step that breaks the assumptions is not kept.
        """
        case = with_limit(case)
        for repairs in (REPAIRED, UPSTREAM):
            history = history_of(case, repairs)
            if assumed(history):
                broken = violated_in(history, history_of(at_once(case), repairs))
                if broken := {it for it in broken if repairs == REPAIRED or not findings_of(it)}:
                    raise AssertionError(f"{sorted(broken)} with the semantics {describe(repairs)}: {case}")
                self.case = case
            elif repairs == REPAIRED:
                return

    def _set_node(self, slot: int, tree: Tree | None) -> None:
        self._run(self.case._replace(nodes=replaced(self.case.nodes, slot, tree)))

    def _add(self, event: Event) -> None:
        self._run(self.case._replace(events=tuple(sorted((*self.case.events, event), key=lambda it: it.request))))

    @rule(edit=EDITS)
    def operate(self, edit: tuple[int, str, int]) -> None:
        """Change the file system on the other nodes that are up to date."""
        old = self.versions[-1]
        self.versions.append(new := edited(old, edit, len(self.versions) + 1))
        nodes = tuple(new if it == old and i != self.case.own else it for i, it in enumerate(self.case.nodes))
        self._run(self.case._replace(nodes=nodes))

    @rule(node=PICK, version=PICK, branch=st.none() | EDITS)
    def rewind(self, node: int, version: int, branch: tuple[int, str, int] | None) -> None:
        """Give a node another version, or a branch of its own."""
        tree, slot = self.versions[version % len(self.versions)], node % len(self.case.types)
        self._set_node(slot, edited(tree, branch, 2**20 + slot) if branch else tree)

    @rule(node=PICK, chain=st.none() | PICK)
    def damage(self, node: int, chain: int | None) -> None:
        """Damage a chain, or remove another node."""
        slot = node % len(self.case.types)
        if tree := self.case.nodes[slot]:
            paths = [*chains(tree)]
            gone = chain is None and slot != self.case.own
            self._set_node(slot, None if gone else damaged(tree, paths[(chain or 0) % len(paths)]))

    @rule(turns=TURNS)
    def reschedule(self, turns: list[list[int]]) -> None:
        """Change the order in which the nodes answer."""
        size = len(self.case.types)
        self._run(self.case._replace(turns=(*(tuple(it[:size]) for it in turns), (1,) * size)))

    @rule(change=st.integers(0, 20))
    def refuse(self, change: int) -> None:
        """Let the own node refuse a change."""
        self._run(self.case._replace(refuse=(*self.case.refuse, change)))

    @rule(kind=st.sampled_from(("stop", "freeze", "remaster", "flush")), request=REQUESTS)
    def interrupt(self, kind: Literal["stop", "freeze", "remaster", "flush"], request: int) -> None:
        """Signal the thread, or flush its node."""
        self._add(Event(kind, request))

    @rule(request=REQUESTS, node=PICK, after=st.integers(0, 3))
    def fail(self, request: int, node: int, after: int) -> None:
        """Let a node's scan fail."""
        self._add(Event("fail", request, (node % len(self.case.types),), after, EIO))

    @rule(request=REQUESTS, where=PICK, remove=st.booleans(), missed=st.sets(PICK, max_size=2))
    def write(self, request: int, where: int, remove: bool, missed: set[int]) -> None:
        """Remove or rewrite a chain during a pass, on the own node and on most nodes that are up to date."""
        case, tree, tid = self.case, self.versions[-1], FIRST_WRITE + 64 * request + len(self.case.events)
        if paths := [path for path in chains(tree) if path]:
            path = paths[where % len(paths)]
            chain = None if remove else chains(tree)[path]._replace(tid=tid)
            current = (i for i, it in enumerate(case.nodes) if it == tree or i == case.own)
            slots = tuple(i for i in current if i not in {it % len(case.types) for it in missed})
            self._add(Event("write", request, slots, path=path[:-1], key=path[-1], tid=tid, chain=chain))
