"""Bugs that the machine must find with random programs alone. Each is a small edit of the real code."""

from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from hammer2_cluster.api import health
from hammer2_cluster.api.connection import Connection
from hammer2_cluster.api.repair import Repair
from hammer2_cluster.filesystem import catalog
from hammer2_cluster.filesystem.replicas import Replicas
from hammer2_cluster.replication import restores
from hammer2_cluster.replication.barrier import Barrier
from hammer2_cluster.replication.resync import Resync
from hammer2_cluster.replication.snapshot_copy import SnapshotCopy
from hammer2_cluster.store import flush, promises
from hammer2_proofs.schedules.injected_bugs import edited
from hammer2_proofs.stateful.programs import Program, drawn
from hammer2_proofs.stateful.system import System
from hammer2_spec.protocol import reading, state

Edit = tuple[object, str, str, str]
"""A class or module, one of its functions, and text in it with its replacement."""

BUGS: Final[dict[str, tuple[Edit, ...]]] = {
    "no sync before the acknowledgement": ((flush, "confirm", "await volume.device.sync()", "pass"),),
    "a promise is lost on restart": ((promises, "write_promise", "epoch.to_bytes", "(0).to_bytes"),),
    "a slave votes": ((reading, "answers", "i < m.masters and ", ""),),
    "half of four masters is a majority": ((state, "majority", "return ", "return 2 if m.masters == 4 else "),),
    "a node is readmitted before its copy is complete": (
        (Resync, "_copy_below", "theirs.values()", "[*theirs.values()][:-1]"),
    ),
    "resync and replace skip snapshots": ((Resync, "_stage", "for snapshot in wanted:", "for snapshot in ():"),),
    "a deleted snapshot returns": (
        (catalog, "read_catalog", " if inode.size != _CATALOGED", ""),
        (catalog.Catalog, "record", " and key not in self.uncataloged", ""),
    ),
    "a copied snapshot shares no blocks": ((SnapshotCopy, "share", "if is_intact:", "if False:"),),
    "replace destroys the last good copy": (
        (Repair, "_need_for", "if is_whole and", "if False and"),
        (Repair, "swap", "connection.reopen()", "connection.media.retire(node); connection.reopen()"),
    ),
    "a read ignores the one good copy": ((Replicas, "content", "block in blocks", "block in blocks[:1]"),),
    "a lost file blocks the rebuild": ((Resync, "_mark_lost", "self._must_have_heard_all()", "raise Interrupted"),),
    "a restored image outvotes an acknowledged write": (
        (restores, "examine", "return Evidence(", "return Evidence() or Evidence("),
    ),
    "two histories are merged": ((restores, "examine", "if node.tid >=", "if False and node.tid >="),),
    "a refused change takes effect": ((Connection, "_write", "if is_made:", "if False:"),),
    "resync overlooks damage": ((Repair, "_audit", "return problems", "return {}"),),
    "status calls a store without a quorum writable": (
        (health, "assess", "len(writers) >= needed", "len(writers) > 0"),
    ),
    "a write is acknowledged while its sync is queued": (
        (Barrier, "reached", "if not any(self._queues):", "if True:"),
    ),
}

FOUND_BY: Final = dict(zip(BUGS, (0, 0, 17, 19, 1, 1, 63, 4, 494, 36, 173, 1328, 37, 34, 18, 15, 0), strict=True))
"""For each bug, the seed of a random program that has found it. Trying that one first saves the search."""


@contextmanager
def injected(bug: str) -> Iterator[None]:
    """Inject a bug for the duration of a ``with`` block."""
    with ExitStack() as stack:
        for owner, function, old, new in BUGS[bug]:
            stack.enter_context(edited(owner, function, ((old, new),)))
        yield


def first_failure(bug: str, seeds: Iterable[int]) -> Program | None:
    """Return the first random program that fails with the bug and passes without it."""
    for program in map(drawn, seeds):
        System(*program.setup).close()  # caches the first images before the bug can affect them
        with injected(bug):
            fails = program.failure() is not None
        if fails and program.failure() is None:
            return program
    return None
