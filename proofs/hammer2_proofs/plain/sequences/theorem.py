"""The theorem: one client takes these steps in any order, with any faults, and no assertion ever fails.

- A read returns the last write that has reached a sound master, even if that write was refused.
- A mount can lose unflushed writes, but none that a quorum has stored.
- A lock, write or flush succeeds exactly if a quorum is sound. Under a lock, only the masters that it could read count.
- The port marks exactly the nodes that are not sound.

A node is *sound* until it has a fault that can cost it a write, or misses a write. A resync or a mount makes it sound
again. This file follows that from the faults, and not from the marks, except in one line of ``mount``.

A run is any sequence of the methods that the three tuples below name, with ``check`` after each. z3 proves this text,
and the machine and the search run it. The chain layer, nodes.py, decides the faults and records them.
The nodes are masters and slaves, or else soft masters and soft slaves. Each write has a greater content than the last.
"""

from typing import Any

from hammer2_plain import accessors, failures, locking, lookups, writes
from hammer2_plain.structures import EPOCH, Cluster
from hammer2_proofs.plain.sequences.nodes import FIRST_CONTENT, JUNK, Fault, Nodes
from hammer2_spec.vocabulary import ChainFlag, PfsType

AT_ANY_TIME = ("disconnect", "scramble")
WITH_A_LOCK = ("write", "unlock")
WITHOUT_A_LOCK = ("look_up", "lock_kept", "flush", "resync", "mount", "raise_epoch")

HARMFUL = (Fault.DISCONNECT, Fault.MODIFY, Fault.FLUSH, Fault.FLUSH_REPLY, Fault.REMOUNT)
"""After these, the client cannot know what the node holds. A failed load or copy leaves it as it was."""

PORT = (
    *(lookups.lookup_init, lookups.lookup, lookups.lookup_done, locking.copy, locking.unlock),
    *(writes.modify, accessors.wdata, writes.modsync, accessors.rdata),
    *(failures.disconnect, failures.flush, failures.resync, failures.mount),
)
"""The functions that the steps call. A copy that lacks one fails here, at the import."""


class Client:
    """A client of one file, and what it may expect."""

    def __init__(self, nodes: Nodes) -> None:
        self.nodes: Any = nodes  # it has only those calls of Below that these steps make
        self.file: Any = None  # the locked cluster
        self.kept: Cluster | None = None  # an unlocked copy of the last one that a lookup has found

        self.sound = set(nodes.slots)
        self.unread: set[int] = set()  # the nodes that the present lock could not read
        self.renewed: set[int] = set()  # those that have new chains, which the kept cluster lacks
        self.attempted = FIRST_CONTENT  # the last write
        self.expected = FIRST_CONTENT  # the last one that stands
        # A mount may show ``durable`` or a write after ``obsolete``. Between the two are writes that a mount has lost.
        self.durable = FIRST_CONTENT  # what a quorum of sound masters has last had on its disks
        self.obsolete = FIRST_CONTENT  # the last write at that moment

        self.keepers, self.electors = self.masters(), self.masters()  # only invariant.py reads these two quorums

    def check(self) -> None:
        """End a step. This holds after each one."""
        nodes = self.nodes
        if self.file is not None and not self.file.error:
            data: Any = accessors.rdata(self.file)
            assert data == self.expected, "a read must return the last write"
        for node in nodes.slots:
            if node not in nodes.pfs.behind:
                assert nodes.content(node) == self.expected, "a node that lacks the last write must be marked"
                assert node not in nodes.unretired, "after a remount, a node's old chains must be retired"
            assert node in self.sound or node in nodes.pfs.behind, "a node that is not sound must be marked"
            assert node not in self.sound or node not in nodes.pfs.behind, "a sound node must not be marked"
            assert self.file is not None or not nodes.files[node].locks, "no lock may be left"
            assert not nodes.root_of(node).locks, "no lock of a root may be left"
        for one in nodes.disks:
            for other in nodes.disks:
                assert one.tid != other.tid or one.content == other.content, "a tid must have only one content"
        nodes.begin_step()

    # Lock and modify

    def look_up(self) -> None:
        """Lock the root, find the file, and keep a copy of its cluster."""
        root = lookups.lookup_init(self.nodes, self.nodes.root, flags=0)
        if root is not None:
            self.file, _ = lookups.lookup(self.nodes, root, key_next=0, key_beg=0, key_end=0, flags=0)
            lookups.lookup_done(self.nodes, root)
        if self.file is not None:
            self.kept, self.renewed = locking.copy(self.nodes, self.file), set()
        self.end_lock(unread=set())

    def lock_kept(self) -> None:
        """Lock a copy of the kept cluster, which may be from before a resync or a mount."""
        if self.kept is not None:
            self.file = lookups.lookup_init(self.nodes, self.kept, flags=0)
            self.end_lock(unread=self.renewed)

    def end_lock(self, unread: set[int]) -> None:
        """A failed read costs a node its vote under this lock, and nothing else."""
        self.note_faults()
        self.unread = unread | self.nodes.having(Fault.LOAD, Fault.CHECK)
        has_access = self.file is not None and not self.file.error
        assert has_access == self.is_quorum(self.writers()), "a lock must succeed exactly if a quorum is sound"
        if self.file is None:
            self.unread = set()

    def write(self, content: bytes) -> None:
        """Prepare the members, edit the focus, and copy the edit. More faults may come before the copy."""
        nodes = self.nodes
        if content <= self.attempted or not nodes.can_hold(content):
            return
        self.attempted = content

        had_quorum = self.is_quorum(self.writers())
        error = writes.modify(nodes, self.file, flags=0)
        self.note_faults()
        if had_quorum and self.writers():
            self.sound = self.writers()  # the others have missed it
        assert (error == 0) == self.is_quorum(self.writers()), "modify must succeed exactly if a quorum is sound"
        if error:
            return

        focus = self.file.focus
        edited: Any = accessors.wdata(self.file)
        edited[:] = content
        nodes.wait()
        for node in nodes.slots:
            if node != focus and node in self.sound:
                nodes.evict(node)
        self.note_faults()

        error = writes.modsync(nodes, self.file)
        if self.is_quorum(self.writers()):
            self.sound -= nodes.having(Fault.EVICT)  # they have no data to copy the edit into
            took = self.writers()
        else:
            took = self.writers() & {focus}  # nothing is copied, but the client has edited the focus itself
        assert (error == 0) == self.is_quorum(took), "modsync must succeed exactly if a quorum is sound"
        if took:  # a refused write stands too, if a sound master has it
            self.sound, self.expected = took, content

    def unlock(self) -> None:
        """Release the locked cluster."""
        locking.unlock(self.nodes, self.file)
        self.file, self.unread = None, set()

    # Flush, resync and restart

    def flush(self) -> None:
        """Store the writes."""
        if self.must_mount():
            return
        error = failures.flush(self.nodes, self.nodes.pfs, self.is_soft())
        self.note_faults()
        assert (error == 0) == self.is_quorum(self.writers()), "a flush must succeed exactly if a quorum is sound"
        self.note_disks()

    def resync(self, node: int) -> None:
        """Repair any node, marked or not."""
        nodes = self.nodes
        if self.must_mount():
            return
        error = failures.resync(nodes, nodes.pfs, node)
        self.note_faults()
        if self.writers() - nodes.having(Fault.COPY) - {node} and node not in nodes.having(Fault.COPY, Fault.REMOUNT):
            assert not error, "one sound source must be enough for a resync"
        if node in nodes.remounted:
            self.sound.add(node)
        assert error or node in nodes.remounted or self.writers() == {node}, "a resync must copy, or fail"
        self.note_disks()

    def mount(self, after_a_restart: bool) -> None:
        """Start from the disks. If enough masters answer, the newest of them are sound.

        A crash in the middle of a mount is a fault in the next call of each node.
        """
        nodes = self.nodes
        if after_a_restart:
            nodes.pfs.behind, nodes.pfs.tid = set(), 0
        tids = [disk.tid for disk in nodes.disks]
        error = failures.mount(nodes, nodes.pfs, self.is_soft())
        self.note_faults()

        voters = self.masters() - nodes.having(Fault.REMOUNT, Fault.PROMISE, Fault.PROMISE_REPLY)
        are_enough = voters == self.masters() if self.is_soft() else self.is_quorum(voters)
        newest = set()
        if are_enough:
            self.electors = voters
            newest = {node for node in voters if all(tids[node] >= tids[other] for other in voters)}
        self.sound = newest - nodes.having(Fault.RESTAMP, Fault.RESTAMP_REPLY)
        # A node that disconnects during a mount has no write to lose, so the port may leave it marked or not.
        self.sound -= nodes.having(Fault.DISCONNECT) & nodes.pfs.behind
        assert error or are_enough, "a mount needs a majority by the stored and the real count, or all soft masters"
        assert (error == 0) == bool(self.sound), "a mount must succeed exactly if it leaves a newest voter sound"

        for node in sorted(self.sound):
            self.expected = nodes.content(node)
            assert self.may_return(self.expected), "a mount must not undo what a quorum has stored"
        self.note_disks()

    # What happens to a client

    def disconnect(self, node: int) -> None:
        """Let a node go. It may return at any time."""
        self.nodes.disconnect(node)
        self.note_faults()

    def scramble(self, node: int) -> None:
        """Give a node that is not sound unflushed junk. Nothing may use its memory."""
        if node not in self.sound:
            self.nodes.buffers[node] = JUNK
            self.nodes.files[node].flags |= ChainFlag.MODIFIED

    def raise_epoch(self, node: int, epoch: int) -> None:
        """Let another PFS of a device begin an epoch."""
        self.nodes.volume_tids[node] = max(self.nodes.volume_tids[node], epoch * EPOCH)

    # Definitions

    def note_faults(self) -> None:
        """Take in what has happened in this step."""
        self.sound -= self.nodes.having(*HARMFUL)
        self.renewed |= self.nodes.remounted

    def note_disks(self) -> None:
        """After a flush, a resync or a mount, each sound master has stored the last write. A quorum makes it last."""
        for node in sorted(self.writers()):
            assert self.nodes.disks[node].content == self.expected, "a sound master must have stored the last write"
        if self.is_quorum(self.writers()):
            self.durable, self.obsolete, self.keepers = self.expected, self.attempted, self.writers()

    def may_return(self, content: bytes) -> bool:
        """Return whether a mount may show this content."""
        return content == self.durable or content > self.obsolete

    def is_soft(self) -> bool:
        """Return whether the nodes are soft members."""
        return PfsType.SOFT_MASTER in self.nodes.pfs.types

    def masters(self) -> set[int]:
        """Return the nodes that take writes."""
        roles = self.nodes.pfs.types
        return {node for node in self.nodes.slots if roles[node] in (PfsType.MASTER, PfsType.SOFT_MASTER)}

    def writers(self) -> set[int]:
        """Return the sound masters, without those that the present lock could not read."""
        return (self.masters() & self.sound) - self.unread

    def is_quorum(self, masters: set[int]) -> bool:
        """Return whether these are more than half of the masters, by the stored and the real count, or one soft one."""
        if self.is_soft():
            return bool(masters)
        stored_count: int = self.nodes.pfs.nmasters
        return 2 * len(masters) > max(stored_count, len(self.masters()))

    def must_mount(self) -> bool:
        """Return whether the epoch has no tid left. It is a duty of the client to mount before that."""
        return bool((self.nodes.pfs.tid + 1) % EPOCH == 0)
