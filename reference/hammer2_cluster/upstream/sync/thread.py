"""hammer2_primary_sync_thread, hammer2_sync_slaves, and hammer2_sync_insert, _destroy and _replace.

The thread asks the other nodes for an inode and its children, and changes its own node to match the vote.
"""

from dataclasses import dataclass
from typing import Final

from hammer2_cluster.core import contracts
from hammer2_cluster.upstream.sync.chains import Chain, child_after, child_at, link, lookup, resize, save, unlink
from hammer2_cluster.upstream.sync.host import Halt, Host
from hammer2_models.upstream.sync.repairs import UPSTREAM, Repairs
from hammer2_models.upstream.sync.runs import (
    DATA,
    DIRECT_CHILDREN,
    DIRENT,
    EAGAIN,
    ROOT_NUMBER,
    Case,
    End,
    Outcome,
    Tree,
)
from hammer2_models.upstream.vote.constants import EINPROGRESS, EIO, ENOENT, INODE, OK, TOP
from hammer2_spec.vocabulary import MAXCLUSTER

STACK_LIMIT: Final = 1000
"""A scan is put off when the stack grows beyond this."""
GARBLED: Final = -1
"""A name that was overwritten with a check code."""


@dataclass(slots=True, eq=False)
class Handle:
    """The thread's view of one inode: its number, and its chain on each node."""

    number: int
    chains: list[Chain | None]


def _place(chain: Chain) -> tuple[int, ...]:
    return chain.type, chain.key, chain.keybits, chain.bytes


def _is_copy(mine: Chain, theirs: Chain, tid: int) -> bool:
    """Test the tid, the range and the main field of the contents. ``copy_contents`` states the other fields."""
    field = {DATA: "value", DIRENT: "target"}.get(mine.type, "attr")
    return (mine.tid, mine.keybits, getattr(mine, field)) == (tid, theirs.keybits, getattr(theirs, field))


def _has_room(parent: Chain, key: int) -> bool:
    """Test what insert asserts: the inode can have children, and none of them covers the key."""
    return parent.can_have_children and not any(
        child.key <= key < child.key + (1 << child.keybits) for child in parent.children
    )


@contracts.require(lambda parent, mine: mine in parent.children, costly=True)
@contracts.ensure(lambda parent, mine, result: (mine in parent.children) == (result != OK), costly=True)
def destroy(host: Host, parent: Chain, mine: Chain) -> int:
    """Delete a chain with all below it."""
    code = host.change("delete", mine.key)
    if code == OK:
        unlink(parent, mine)
        host.observe("change")
    return code


@contracts.require(lambda parent: all(child.keybits >= 0 for child in parent.children), costly=True)
@contracts.snapshot(lambda parent: [*parent.children], name="children", costly=True)
@contracts.ensure(
    lambda parent, result, OLD: [child for child in parent.children if child is not result[1]] == OLD.children,
    costly=True,
)
@contracts.ensure(
    lambda parent, result: result[0] != OK if result[1] is None else result[1] in parent.children, costly=True
)
@contracts.ensure(lambda theirs, result: result[1] is None or _place(result[1]) == _place(theirs), costly=True)
@contracts.ensure(lambda theirs, tid, result: result[0] != OK or _is_copy(result[1], theirs, tid), costly=True)
@contracts.ensure(
    lambda host, result: not host.repairs.stamp_last or result[0] == OK or not (result[1] and result[1].tid),
    costly=True,
)
def insert(host: Host, parent: Chain, theirs: Chain, tid: int) -> tuple[int, Chain | None]:
    """Create a copy of a chain, without its children. Return the code and the new chain, or raise Halt."""
    if not _has_room(parent, theirs.key):
        raise Halt("panic")
    first_tid = 0 if host.repairs.stamp_last else tid
    code = host.change("create", theirs.key, first_tid)
    # A create links the chain, and then allocates its block. One that needs no block can fail only before that.
    fails_halfway = code != OK and host.case.halfway and theirs.bytes != 0
    if code != OK and not fails_halfway:
        return code, None
    if host.case.indirect and len(parent.children) == DIRECT_CHILDREN:
        parent.tid = first_tid or parent.tid  # making an indirect block modifies the parent with the child's tid
    mine = Chain(theirs.type, theirs.key, theirs.keybits, first_tid, theirs.bytes)
    link(parent, mine)
    if fails_halfway:
        mine.tid = 0
        mine.is_allocated = False
    else:
        code = modify(host, mine, tid)
    if code == OK:
        copy_contents(mine, theirs)
    host.observe("change")
    return code, mine


@contracts.require(lambda host, mine, theirs: 0 <= host.case.own < len(host.roots) and mine is not theirs, costly=True)
@contracts.snapshot(lambda mine: save(mine), name="tree", costly=True)  # noqa: PLW0108 - icontract needs the argument's name
@contracts.ensure(lambda mine, result, OLD: result == OK or save(mine) == OLD.tree, costly=True)
@contracts.ensure(lambda mine, OLD: (mine.type, mine.key) == (OLD.tree.type, OLD.tree.key), costly=True)
@contracts.ensure(
    lambda mine, theirs, tid, result, OLD: result != OK or _is_copy(mine, theirs, tid or OLD.tree.tid), costly=True
)
@contracts.ensure(
    lambda host, mine, theirs, result, OLD: (
        mine.bytes == (theirs.bytes if result == OK and host.repairs.resize else OLD.tree.bytes)
    ),
    costly=True,
)
def replace(host: Host, mine: Chain, theirs: Chain, tid: int) -> int:
    """Overwrite a chain with their contents. Return the code, or raise Halt."""
    if mine.error:
        return mine.error
    code = modify(host, mine, tid)
    # Upstream resizes the chain to the size that it already has. A resize and its modify count as one change.
    if host.repairs.resize and mine.bytes != theirs.bytes:
        resize(mine, theirs.bytes, tid=0, has_space=code == OK)
    if code != OK:
        host.observe("change")  # a failed resize may have left its tid
        return code
    mine.keybits = theirs.keybits
    if mine is host.roots[host.case.own]:
        mine.attr = theirs.attr
        mine.snap = max(mine.snap, theirs.snap)
    elif mine.type == DIRENT and mine.bytes != 0 and theirs.bytes == 0:
        raise Halt("crash")
    else:
        copy_contents(mine, theirs)
    host.observe("change")
    return OK


def modify(host: Host, mine: Chain, tid: int) -> int:
    """Make a chain writable, and give it the tid unless that is 0."""
    code = host.change("modify", mine.key, tid)
    if code == OK:
        mine.is_allocated = True
        mine.tid = tid or mine.tid
    return code


@contracts.require(lambda mine, theirs: mine.type != DIRENT or mine.bytes == 0 or theirs.bytes != 0, costly=True)
@contracts.snapshot(lambda mine: (mine.key, mine.tid, mine.bytes), name="blockref", costly=True)
@contracts.ensure(lambda mine, OLD: (mine.key, mine.tid, mine.bytes) == OLD.blockref, costly=True)
@contracts.ensure(lambda mine, theirs: mine.type != DATA or mine.value == theirs.value, costly=True)
@contracts.ensure(
    lambda mine, theirs: mine.type != DIRENT or mine.bytes != theirs.bytes or mine.name == theirs.name, costly=True
)
@contracts.ensure(lambda mine, theirs: mine.type != INODE or mine.attr == theirs.attr, costly=True)
def copy_contents(mine: Chain, theirs: Chain) -> None:
    """Copy their contents over the length of my chain."""
    if mine.type == DATA:
        mine.value = theirs.value
    elif mine.type == DIRENT:
        mine.name = GARBLED if mine.bytes == 0 and theirs.bytes != 0 else theirs.name
        mine.target = theirs.target
    else:
        mine.attr, mine.rest, mine.snap, mine.embedded = theirs.attr, theirs.rest, theirs.snap, theirs.embedded
        if theirs.embedded is not None:
            mine.children = []


class Thread:
    """The thread of one node.

    An inode whose tid equals the vote's is skipped with all below it. So an inode must get that tid last: a visit
    pushes the child inodes that differ, and is repeated once they are done.
    """

    def __init__(self, host: Host) -> None:
        self.host = host
        self.repairs = host.repairs
        self.own = host.case.own
        self.root = Handle(ROOT_NUMBER, host.roots)
        self.stack: list[Handle] = []
        self.abandoned: list[Handle] = []

    def run(self) -> Outcome:
        """Make all passes."""
        host = self.host
        end: End = "done"
        try:
            for _ in range(host.case.passes):
                host.log.append(("pass", self.make_pass()))
                if self.repairs.drop_stack:
                    self.stack = []
                if "stop" in host.signals:
                    self.abandoned += self.stack
                    self.stack = []
                host.end_pass()
        except Halt as halt:
            end = halt.end
        return Outcome(tuple(host.log), end, self.final_tree(end))

    def final_tree(self, end: End) -> Tree:
        """Return the own node in memory or, if it has a disk, on that disk. Only a finished run is unmounted."""
        disk = self.host.front_end.disk
        if disk is None:
            return save(self.own_inode(self.root))
        if end == "done":
            # On the recorded disks, a finished pass leaves the master's tids, even where a child has a higher one.
            is_finished = self.host.log[-1:] == [("pass", OK)] and self.host.front_end.is_settled
            disk.sync(raise_tids=not is_finished)
        return disk.tree

    def make_pass(self) -> int:
        """Visit the root, and the inodes that it defers, until it is finished."""
        while True:
            code = self.visit(self.root)
            if code != EAGAIN:
                return code
            while self.stack:
                height = len(self.stack)
                code = self.visit(self.stack[-1])
                if code not in (OK, EAGAIN, ENOENT):
                    self.stack = []
                    return code
                if self.host.signals:
                    self.stack = []
                    return ENOENT if code == ENOENT else EINPROGRESS
                if len(self.stack) == height:
                    self.stack.pop()
            if code == ENOENT:
                return code

    def own_inode(self, handle: Handle) -> Chain:
        """Follow the handle's pointer to the own node's chain."""
        inode = handle.chains[self.own]
        if inode is None:
            raise Halt("crash")
        return inode

    def visit(self, handle: Handle) -> int:
        """Synchronize one inode. Return EAGAIN if inodes below it must be visited first."""
        host = self.host
        host.request("ask", handle.number, handle.chains)
        code, theirs = host.collect()
        if theirs is None:
            return EIO if self.repairs.report_no_quorum else OK
        if self.repairs.avoid_panics and handle.chains[self.own] is None:
            return EIO
        inode, tid = self.own_inode(handle), theirs.tid
        if self.repairs.replace_damaged and inode.error != 0:
            return inode.error
        if inode.tid == tid:
            return OK

        height = len(self.stack)
        code = self.scan(handle, inode)
        if code not in (OK, ENOENT):
            return code
        if len(self.stack) > height:
            return EAGAIN

        host.request("ask", handle.number, handle.chains)
        code, theirs = host.collect()
        if theirs is None:
            return code
        if inode.deleted:
            if self.repairs.avoid_panics:
                return EIO
            raise Halt("panic")
        code = replace(host, inode, theirs, tid)
        return code if self.repairs.check_changes else OK

    def scan(self, handle: Handle, inode: Chain) -> int:
        """Merge their children into mine, and push the inodes among them that differ."""
        host, height = self.host, len(self.stack)
        host.request("scan", handle.number, handle.chains)
        if not inode.is_allocated:
            raise Halt("crash")  # the lookup reads the inode's block
        mine = lookup(inode, 0)
        code, theirs = host.collect()
        while code == OK or (code == ENOENT and mine is not None):
            if mine is not None and (theirs is None or self.must_go(mine, theirs)):
                failure = destroy(host, inode, mine)
                if failure != OK and (self.repairs.check_changes or self.is_to_be_renewed(mine)):
                    return failure
                mine = lookup(inode, min(mine.key + 1, TOP))
                continue
            assert theirs is not None  # noqa: S101 - the code is 0
            if mine is None or mine.key > theirs.last or mine.tid != theirs.tid:
                tid = 0 if theirs.type == INODE else theirs.tid  # an inode gets its tid after its children
                if mine is None or mine.key > theirs.last:
                    if self.repairs.avoid_panics and not _has_room(inode, theirs.key):
                        return EIO
                    failure, mine = insert(host, inode, theirs, tid)
                else:
                    failure = replace(host, mine, theirs, tid)
                if failure != OK and self.repairs.check_changes:
                    return failure
                if theirs.type == INODE:
                    self.push(handle, theirs.key, mine)
            if len(self.stack) > max(height, STACK_LIMIT):
                break
            code, theirs = host.collect()
            mine = child_after(inode, mine)
        return code

    def must_go(self, mine: Chain, theirs: Chain) -> bool:
        """Test whether the vote has passed over my chain, or it is damaged and about to be copied afresh."""
        return mine.last < theirs.key or (self.is_to_be_renewed(mine) and mine.key <= theirs.last)

    def is_to_be_renewed(self, mine: Chain) -> bool:
        """Test whether a chain is damaged, and must be deleted before its key can be inserted again."""
        return self.repairs.replace_damaged and mine.error != 0

    def push(self, parent: Handle, number: int, mine: Chain | None) -> None:
        """Defer the visit of an inode. A handle that is still in memory keeps its chains of the other nodes."""
        handle = next((known for known in self.stack + self.abandoned if known.number == number), None)
        if handle is None:
            if self.repairs.complete_handles:
                handle = Handle(number, [child_at(chain, number) for chain in parent.chains])
            else:
                handle = Handle(number, self.host.hands())
        handle.chains[self.own] = mine
        self.stack.append(handle)


def _is_well_formed(case: Case) -> bool:
    size = len(case.types)
    return (
        0 <= case.own < size == len(case.nodes) <= MAXCLUSTER
        and case.nodes[case.own] is not None
        and min(case.passes, case.limit) >= 0
        and {len(turn) for turn in case.turns} == {size}
        and all(0 <= slot < size for event in case.events for slot in event.slots)
    )


def _count(outcome: Outcome, *kinds: str) -> int:
    return sum(entry[0] in kinds for entry in outcome.log)


def _is_unchanged(case: Case, outcome: Outcome) -> bool:
    return outcome.tree == case.nodes[case.own]


@contracts.require(_is_well_formed)
@contracts.ensure(lambda case, result: _count(result, "ask", "scan") <= case.limit)
@contracts.ensure(lambda case, result: (result.end == "done") == (_count(result, "pass") == case.passes))
@contracts.ensure(lambda case, result: result.tree.rest == case.nodes[case.own].rest)
@contracts.ensure(lambda case, result: _is_unchanged(case, result) or bool(case.events) or _count(result, "scan") > 0)
def synchronize(case: Case, repairs: Repairs = UPSTREAM, host: type[Host] = Host) -> Outcome:
    """Run the thread of a case."""
    return Thread(host(case, repairs)).run()
