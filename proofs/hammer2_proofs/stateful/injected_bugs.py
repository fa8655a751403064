"""Bugs for the machine to find with random programs alone. Each is a small edit of the real code."""

import json
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_cluster.api import directory, health
from hammer2_cluster.api.cluster import Cluster
from hammer2_cluster.api.connection import Connection
from hammer2_cluster.api.directory import Directory
from hammer2_cluster.api.healing import Healer
from hammer2_cluster.api.line import Line
from hammer2_cluster.api.repair import Repair
from hammer2_cluster.device.frozen import FrozenView
from hammer2_cluster.device.queued import QueuedDevice
from hammer2_cluster.filesystem import catalog
from hammer2_cluster.filesystem.replicas import Replicas
from hammer2_cluster.network.node import ServedNode
from hammer2_cluster.network.remote import RemoteNode
from hammer2_cluster.network.turns import Turns
from hammer2_cluster.replication import restores
from hammer2_cluster.replication.barrier import Barrier
from hammer2_cluster.replication.resync import Resync
from hammer2_cluster.replication.sessions import Session
from hammer2_cluster.replication.snapshot_copy import SnapshotCopy
from hammer2_cluster.store import flush, promises
from hammer2_proofs.schedules.injected_bugs import edited
from hammer2_proofs.stateful.programs import Program, drawn, mixed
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
    "the client leaves out the last barrier of a commit": (
        (RemoteNode, "apply", "map(_typed, steps)", "map(_typed, steps[: len(steps) - isinstance(steps[-1], Sync)])"),
    ),
    "a read does not wait until its version is on the media": (
        (Session, "_take_read", "is_synced = await", "is_synced = True or await"),
    ),
    "a restarted node reuses its stamp": ((ServedNode, "__init__", "after_start(_new_id())", "after_start(1)"),),
    "the snapshot copy shares blocks by key and tid alone": (
        (SnapshotCopy, "share", "(file, identity(entry))", "(entry.key, entry.mirror_tid)"),
        (SnapshotCopy, "_element", "entry.key if is_inode else parent, identity(entry)", "entry.key, entry.mirror_tid"),
    ),
    "the snapshot copy does not count its references": (
        (SnapshotCopy, "_count_references", "volume.freemap.hold(entry.data_off)", "pass"),
    ),
    "a group commits only its first put": (
        (Cluster, "_plan_puts", "for put in group:\n            await", "for put in group[:1]:\n            await"),
    ),
    "a group that failed acknowledges its other puts": (
        (
            Cluster,
            "_put_group",
            "except (NoSpaceError, DamagedError):",
            "except ClusterError:\n        if len(group) == 1:\n            raise\n    except KeyError:",
        ),
    ),
    "a retried change does not read again": ((Cluster, "_write", "if tid == view.tid", "if True"),),
    "an idle cluster does not heal": ((Healer, "_heal", "if tid < newest", "if False"),),
    "an open client keeps its old addresses": (
        (Connection, "_has_moved", "return self.media", "return False and self.media"),
    ),
    "status does not ask the nodes for their faults": ((Directory, "notes", "self._reported.items()", "()"),),
    "a commit leaves the stamp as it was": ((ServedNode, "_commit", "if commit.steps:", "if False:"),),
    "one unchanged node validates the caches": (
        (Turns, "keep", "self._draw_ticket()", "self._draw_ticket(); needed = 1"),
    ),
    "a request acts on whichever node has the address": (
        (ServedNode, "_answer", "if request.node not in", "if False and request.node not in"),
        (RemoteNode, "_ask", "self._node not in (None, answer.node)", "False"),
    ),
    "a node performs an overtaken request": ((ServedNode, "_once", "if request.number < last:", "if False:"),),
    "a node accepts any token": ((ServedNode, "_require_lock", "if not locking", "if False and not locking"),),
    "a read misses the queued writes": (
        (QueuedDevice, "_fetch", "for start, data in pending:", "for start, data in ():"),
    ),
    "the block cache outlives another client's write": (
        (QueuedDevice, "drop_cache", "self._cache.clear()", "pass"),
        (QueuedDevice, "resume", "self._cache.clear()", "pass"),
    ),
    "a queue goes on after a failed write": ((QueuedDevice, "advance", " or not batch[0].is_awaited", ""),),
    "a write that waited for room follows the lost ones": (
        (QueuedDevice, "write", "self._require_usable()  # a failure", "# a failure"),
    ),
    "a client reads what a killed one has left unsynced": ((directory, "_file", "at_once(file.sync())", "pass"),),
    "a node answers before it has synced": ((ServedNode, "_perform", "await self._device.sync()", "pass"),),
    "the healer leaves known damage": ((Healer, "_repair_damage", "elif self._repairs.is_due(", "elif False and ("),),
    "a frozen view shows later writes": ((FrozenView, "preserve", "if not self.lost and", "if (start := 0) and"),),
    "a put is acknowledged although its group was refused": ((Line, "group", "is_done and put in group and ", ""),),
    "a running node cannot replace its deleted image": (
        (ServedNode, "_to_replace", "if version", "if False and version"),
    ),
}

STORED: Final = Path(__file__).parent.parent / "results" / "injected_bugs.json"


SEARCHED: Final = {"mixed": (mixed, range(450)), "drawn": (drawn, range(2000))}
"""The random programs that a search tries, in order. The first group takes under five CPU-minutes."""


class Exposure(NamedTuple):
    """The random program that has found a bug."""

    generator: str
    seed: int
    program: Program
    """Shrunk."""


def stored() -> dict[str, Exposure]:
    """Return the stored exposures by bug."""
    return {
        bug: Exposure(generator, seed, Program(tuple(setup), tuple((rule, tuple(values)) for rule, values in steps)))
        for bug, (generator, seed, (setup, steps)) in json.loads(STORED.read_bytes()).items()
    }


def store(exposures: dict[str, Exposure]) -> None:
    """Store the exposures, one on each line."""
    lines = [f"{json.dumps(bug)}: {json.dumps(exposures[bug])}" for bug in BUGS if bug in exposures]
    STORED.write_text("{\n" + ",\n".join(lines) + "\n}\n")


FOUND_BY: Final = {bug: it.seed for bug, it in stored().items()}
"""For each bug, the seed of a random program that has found it."""


@contextmanager
def injected(bug: str) -> Iterator[None]:
    """Inject a bug for the duration of a ``with`` block."""
    with ExitStack() as stack:
        for owner, function, old, new in BUGS[bug]:
            stack.enter_context(edited(owner, function, ((old, new),)))
        yield


def exposes(program: Program, bug: str) -> bool:
    """Return whether a program fails with a bug, and passes without it."""
    System(*program.setup).close()  # caches the first images before the bug can affect them
    with injected(bug):
        error = program.failure()
    if isinstance(error, NameError | SyntaxError | TypeError | AttributeError):
        raise error  # the edit is broken
    return error is not None and program.failure() is None


def first_failure(bug: str, seeds: Iterable[int]) -> Program | None:
    """Return the first random program of the bug's generator that exposes it."""
    generate, _ = SEARCHED[stored()[bug].generator]
    return next((program for program in map(generate, seeds) if exposes(program, bug)), None)


def exposure(bug: str, generator: str, seed: int) -> Exposure | None:
    """Return a random program, shrunk, if it exposes a bug."""
    if not exposes(program := SEARCHED[generator][0](seed), bug):
        return None
    with injected(bug):
        shortest = program.shrunk()
    return Exposure(generator, seed, shortest if exposes(shortest, bug) else program)


def search(bug: str) -> Exposure | None:
    """Run random programs until one exposes a bug."""
    tried = (exposure(bug, name, seed) for name, (_, seeds) in SEARCHED.items() for seed in seeds)
    return next(filter(None, tried), None)
