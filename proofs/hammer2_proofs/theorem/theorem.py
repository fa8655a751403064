"""The theorem: one client takes the steps of steps.py in any order, with any faults, and no assertion ever fails.

- **A directory is a map.** (C54, C55, C56, C61, C62) A search finds exactly the entries that stand, and a read returns
  the last write. So a deleted entry never returns, and a moved one has exactly one name. Only a mount can take back
  what was not flushed.
- **A restart keeps whatever a successful flush has stored.** (C97) It shows all directories as that flush left them, or
  as a later flush did, even a failed one. Each resync begins with a flush. That holds however many disks are replaced
  by blank ones, short of all. After a mount has come between a write and its flush, the next flush says so.
- **A lock, search, write or flush succeeds if and only if a quorum is sound.** (C05, C34, C85) Under a lock, only the
  masters that it could read count, and a write needs those that have room. A resync needs another sound master, and a
  mount a majority of filled masters. A write for which no quorum has room marks nobody.
- **The cluster heals.** (C97) If a majority of the masters works and is filled, or works and includes a sound one, one
  call of ``heal`` restores a quorum. If all nodes work, it unmarks all. liveness.py has the cases of soft masters and
  tids.
- **The port marks exactly the nodes that are not sound.** (C84)
- **No lock and no reference is left over.** (C22, C25)

A change *stands* if later calls must show it. A create or a move stands if and only if it succeeds. An edit, a delete
or a rename stands as soon as a sound master has it, even if the call is then refused. All nodes are *sound* at first:

    event                                                   afterwards, the node is
    -----------------------------------------------------   -----------------------------------------------------------
    it disconnects, hangs, or gets a blank disk             not sound
    a copy to it is stored, but reports an error            not sound
    a write, a flush or a remount fails on it               not sound
    a refused create or move cannot be undone on it         not sound
    a write stands that it has missed; no slave takes any   not sound
    a read or a copy fails on it, or it has no room         as before, unless it misses a write for that reason
    its resync succeeds                                     sound
    the client mounts                                       sound only if it is a filled master that promises the new
                                                            epoch, has the newest root among those, and restamps it

The port may choose whether to mark a node that took no part in a refused insertion, or one that disconnects during a
mount. ``parent`` may fail or succeed if a quorum can read the directory, but none can read the file too.

This file has what the client may expect. directory.py has the searches and writes, and recovery.py the flush, the
resync and the mount. They read only the port's results, its marks, and the calls that reach the chain layer, which
decides and records the faults. z3 proves this text, and the machine and the search run it.
"""

from enum import IntEnum
from typing import Any

from hammer2_proofs.theorem.faults import Fault
from hammer2_proofs.theorem.media import FIRST_CONTENT, ROOT, Disk
from hammer2_proofs.theorem.nodes import Nodes
from hammer2_spec.vocabulary import PfsType

HARMFUL = (
    *(Fault.DISCONNECT, Fault.MODIFY, Fault.TABLE, Fault.TABLE_REPLY, Fault.FILL, Fault.UNDO),
    *(Fault.FLUSH, Fault.FLUSH_REPLY, Fault.REMOUNT),
)
"""After these, the client cannot know what the node holds."""


class Certainty(IntEnum):
    """Whether there is a change. The port may count a refused write as one, or not."""

    NO = 0
    PERHAPS = 1
    YES = 2


class Client:
    """A client of two directories. The nodes are masters and slaves, or else soft masters and soft slaves."""

    demands_reports = True
    """Whether a flush must report dropped writes, and a resync that it has copied nothing. They come with heal."""

    def __init__(self, nodes: Nodes, roles: list[int], nmasters: int) -> None:
        self.nodes: Any = nodes  # it has only those calls of Below that the steps make
        self.masters = {node for node in nodes.slots if roles[node] in (PfsType.MASTER, PfsType.SOFT_MASTER)}
        self.is_soft = PfsType.SOFT_MASTER in roles
        self.nmasters = nmasters  # the stored count
        self.flushes = 1  # in this epoch
        self.sound = set(nodes.slots)

        self.expected = nodes.disks[0].contents()  # what stands in each place
        self.durable = self.expected.copy()  # what a quorum of sound masters has last had on its disks
        self.durable_time = 0
        self.unflushed = Certainty.NO  # a change has been made since then, and since the last mount
        self.dropped = Certainty.NO  # a mount has come after such a change, and no flush has said so

        self.directory: Any = None  # a locked cluster
        self.number = ROOT  # that directory's
        self.unlisted: set[int] = set()  # the nodes on which it cannot be read

        self.kept: Any = None  # an unlocked cluster of the last file that was found or created, as an inode has one
        self.place, self.content = 0, FIRST_CONTENT  # that file's
        self.is_deleted = False
        self.unkept: set[int] = set()  # the nodes whose present chain the kept cluster lacks

        self.file: Any = None  # a locked cluster of the same file
        self.unread: set[int] = set()  # the nodes on which it cannot be read
        self.is_found = False  # a search has returned it, so a scan can go on from it
        self.has_second_reference = False

        self.durable_tid, self.epoch = 1, 0  # only invariant.py reads these

    def end_step(self) -> None:
        """Check the record of a step, and clear it."""
        nodes = self.nodes
        assert nodes.unretired <= nodes.pfs.behind, "after a remount, a node's old chains must be retired"
        for disk in nodes.all_versions():
            assert disk.time < nodes.time or disk.contents() == self.expected, "a flush must store what stands"
        for node in nodes.slots:
            assert len(nodes.referenced_files(node)) <= 1, "no reference may be left"
        nodes.begin_step()

    def check(self) -> None:
        """This holds between any two steps. It calls no function of the port, and changes nothing."""
        nodes, marks = self.nodes, self.nodes.pfs.behind
        for node in nodes.slots:
            if node not in marks:
                assert nodes.contents(node) == self.expected, "a node that lacks the last write must be marked"
            assert node in self.sound or node in marks, "a node that is not sound must be marked"
            assert node not in self.sound or node not in marks, "a sound node must not be marked"
            self.check_leftovers(node)
        clusters = [cluster for cluster in (self.directory, self.file, self.kept) if cluster is not None]
        assert nodes.allocated == len(clusters), "exactly the client's clusters may be left"
        for disk in nodes.disks:
            for other in nodes.disks:
                assert disk.tid != other.tid or disk.contents() == other.contents(), "a tid must have only one content"

    def check_leftovers(self, node: int) -> None:
        """Only the client's clusters hold locks and references."""
        directories, file = self.nodes.directories[node], self.nodes.older_files[node]
        assert sum(each.locks for each in directories) <= int(self.directory is not None), "no lock may be left"
        assert all(each.references == 1 + each.locks for each in directories), "no reference may be left"
        if file is not None:
            assert file.locks <= int(self.file is not None), "no lock may be left"
            allowed = int(self.kept is not None) + file.locks + int(self.has_second_reference)
            assert file.references <= allowed, "no reference may be left"

    def note_faults(self) -> None:
        """Take in what has happened in this step."""
        self.sound -= self.nodes.having(*HARMFUL)
        self.unlisted |= self.nodes.having(Fault.LIST, Fault.SEARCH)
        self.unkept |= self.nodes.remounted

    def able(self, unread: set[int]) -> set[int]:
        """Return the sound masters that could be read, if they are a quorum."""
        readable = self.writers() - unread
        return readable if self.is_quorum(readable) else set()

    def writers(self) -> set[int]:
        """Return the sound masters."""
        return self.masters & self.sound

    def is_quorum(self, masters: set[int]) -> bool:
        """Return whether these are more than half of the masters, by the stored and the real count, or one soft one."""
        if self.is_soft:
            return bool(masters)
        return 2 * len(masters) > max(self.nmasters, len(self.masters))

    def can_mount(self, masters: set[int]) -> bool:
        """Return whether these are a quorum, or all soft masters."""
        return masters == self.masters if self.is_soft else self.is_quorum(masters)

    def may_return(self, disk: Disk) -> bool:
        """Return whether a mount may show this disk."""
        return disk.contents() == self.durable or disk.time > self.durable_time
