"""Bugs that the explorer must find. Each is a small edit of the store, with a scenario to explore.

They show that the schedule explorer's checks can fail. ``PLANTS`` lists them by the names that ``--inject`` takes. An
edit is a pair of old and new source, which is applied to the loaded function, and must be updated when that function
changes. ``HALVES`` serves the *ablations*, which disable one mechanism of the protocol to show that it is needed.
"""

from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Final

from hammer2_cluster.store.files.filesystem import Filesystem
from hammer2_cluster.store.replication.failure.failures import Failures
from hammer2_cluster.store.replication.resynchronization.resync import Resync
from hammer2_cluster.store.replication.resynchronization.resync_worker import SynchronizationThread
from hammer2_cluster.store.replication.resynchronization.sources import Sources
from hammer2_cluster.store.replication.resynchronization.tree_copy import TreeCopy
from hammer2_cluster.store.replication.session import flushing, reading
from hammer2_cluster.store.replication.session.sessions import Session
from hammer2_cluster.store.replication.session.writing import Writer
from hammer2_cluster.store.replication.state import numbering
from hammer2_cluster.store.runners.front_end import FrontEnd
from hammer2_cluster.store.tree import flush, promises
from hammer2_proofs.engines.mutation.injection import rewritten, with_source
from hammer2_proofs.store.schedules import restart
from hammer2_proofs.store.schedules.media import images
from hammer2_proofs.store.schedules.scenarios import EVERY
from hammer2_proofs.store.schedules.world import Scenario

ONE_WRITE: Final = Scenario("one-write-without-faults", (("write",),))
TWO_WRITES: Final = Scenario("two-writes", (("write", "write"),))
FLUSH_FAILS: Final = Scenario("flush-fails", (("write",),), faults=1, kinds=("sync-error",))
COMES_BACK: Final = Scenario("back", (("write",),), faults=1, kinds=("gone",), watched=True, delays=0)


@dataclass(frozen=True)
class InjectedBug:
    """An injected bug: replacements in the syntax tree of one function."""

    why: str
    owner: object
    method: str
    changes: tuple[tuple[str, str], ...]
    scenario: Scenario
    shows: str = ""
    """Text that the violation must contain."""

    def apply(self) -> AbstractContextManager[None]:
        """Inject the bug for the duration of a ``with`` block."""
        images(self.scenario.masters, self.scenario.slaves)  # cached, and made without the bug
        return edited(self.owner, self.method, self.changes)

    planted = apply  # released name


def _with_changes(changes: tuple[tuple[str, str], ...], source: str) -> str:
    for old, new in changes:
        try:
            source = rewritten(source, old, new)
        except ValueError:
            if source.count(old) != 1:
                raise
            source = source.replace(old, new)  # released programs may give any text
    return source


@contextmanager
def edited(owner: object, name: str, changes: tuple[tuple[str, str], ...]) -> Iterator[None]:
    """Replace pieces of a function of a class or module. Raises ValueError unless each occurs exactly once."""
    restart.RESULTS.clear()
    try:
        with with_source(owner, name, partial(_with_changes, changes)):
            yield
    finally:
        restart.RESULTS.clear()


HALVES: Final = {
    "check_predecessor": (
        InjectedBug(
            "a node joins a write regardless of its version",
            Writer,
            "_begin_at",
            (("state.volatile_tid == prior_tid", "True"),),
            TWO_WRITES,
        ),
        InjectedBug(
            "a node counts for a write regardless of its digest",
            Writer,
            "_deliver_at",
            (("decided is None or self._journal.digest(node) != decided", "decided is None"),),
            TWO_WRITES,
        ),
    ),
    "refuse_lower_epochs": (
        InjectedBug(
            "a write continues on a node that a later session has stamped",
            Writer,
            "_takes_part",
            (("state.volatile_tid >> EPOCH_BITS <= now.client(self._context.number).epoch", "True"),),
            TWO_WRITES,
        ),
    ),
}
"""Checks in the code that duplicate the guard of a protocol action. An ablation must disable both."""


@contextmanager
def without_halves(repair: str) -> Iterator[None]:
    """Disable the code's duplicate checks for a mechanism, for the duration of a ``with`` block."""
    with ExitStack() as planted:
        for half in HALVES.get(repair, ()):
            planted.enter_context(half.apply())
        yield


PLANTS: Final[dict[str, InjectedBug]] = {
    "dirty-read": InjectedBug(
        "a read returns an abandoned, unflushed write",
        reading,
        "is_safe",
        (("context.control.is_half_done", "False"),),
        Scenario("read", (("write",), ("read",)), faults=1, kinds=("cancel",), masters=2, pausing=True),
        "the data on nodes 0, 1 lacks write 0, which was acknowledged or read",
    ),
    "stale-read": InjectedBug(
        "a read returns the initial content",
        Filesystem,
        "read",
        (("yield piece", "yield bytes(len(piece))"),),
        Scenario("read-what-was-written", (("write", "read"),), masters=2),
        "the read lacks write 0, which was acknowledged or read",
    ),
    "early-acknowledgement": InjectedBug(
        "a write is acknowledged when one node has flushed it",
        Session,
        "_commit",
        (
            ("self._may_acknowledge", "len"),
            ("await self._context.take_durably(Action.ACKNOWLEDGE)", "True"),
        ),
        ONE_WRITE,
        "the data on nodes 1, 2 lacks write 0, which was acknowledged or read",
    ),
    "reused-tid": InjectedBug(
        "a write reuses the previous tid",
        numbering,
        "advanced",
        (("tids[client.prior_tid] + 1", "tids[client.prior_tid]"),),
        ONE_WRITE,
        "tid 1.0 is write 0, and on node 1 it is no write",
    ),
    "vote-before-resynchronization": InjectedBug(
        "a returning node votes as soon as its resync begins",
        Resync,
        "_begin",
        (("return root.entry()", 'self.control.attempt("SyncFinish", self.target); return root.entry()'),),
        COMES_BACK,
        "on its medium, but the control state says",
    ),
    "copies-nothing": InjectedBug(
        "a resync copies nothing",
        TreeCopy,
        "_copy_elements",
        (("wanted.items()", "[]"),),
        COMES_BACK,
        "tid 1.1 is no write, and on node 1 it is write 0",
    ),
    "left-behind": InjectedBug(
        "a node that is out of sync is never resynchronized",
        SynchronizationThread,
        "_has_work",
        (("return True", "return False"),),
        COMES_BACK,
        "stays out of sync",
    ),
    "copies-without-blocks": InjectedBug(
        "a resync copies an inode without its blocks",
        TreeCopy,
        "_update",
        (("entry.type != BrefType.INODE or await self._copy_below(own_path, copies)", "True"),),
        EVERY["a-replaced-file-is-copied"],
        "tid 1.1 is no write, and corrupt bytes, and on node 1 it is write 0",
    ),
    "loses-the-end-of-a-file": InjectedBug(
        "a write stores only its first byte",
        Filesystem,
        "write",
        (
            (
                "file_data.overwrite(self._on, cluster, offset, piece)",
                "file_data.overwrite(self._on, cluster, offset, piece[:1])",
            ),
        ),
        EVERY["a-file-is-replaced"],
        "and corrupt bytes",
    ),
    "flush-on-a-write-disabled-node": InjectedBug(
        "a node writes its header after being disabled",
        flushing,
        "write_headers",
        (
            (
                "context.failures.flush_failed(node)",
                (
                    "context.failures.flush_failed(node); "
                    "await volume.device.write(volume.header.offsets()[0], volume.header.pack())"
                ),
            ),
        ),
        FLUSH_FAILS,
        "is write-disabled but writes to its medium",
    ),
    "failed-flush-counts": InjectedBug(
        "a failed flush counts as a success",
        Failures,
        "flush_failed",
        (("Action.FLUSH_FAIL", "Action.FLUSH"),),
        FLUSH_FAILS,
        "node 2 is write-disabled but eligible in the control state",
    ),
    "half-a-flush-counts": InjectedBug(
        "a failed flush counts once it has built its header",
        flushing,
        "write_headers",
        (("volume.failed is not None", "volume.failed is not None and volume.header.mirror_tid < tid"),),
        EVERY["every-call-fails"],
        "on its medium, but the control state says",
    ),
    "locked-from-below": InjectedBug(
        "a flush locks the root before its parent",
        flushing,
        "write_version",
        (("to_be_flushed(chain)", "chain.volume.locked(chain), chain.volume.locked(chain.volume.super_root)"),),
        ONE_WRITE,
        "OutOfOrder: client 0 holds node 0: inode",
    ),
    "never-gives-up": InjectedBug(
        "a waiting client ignores its timeout",
        FrontEnd,
        "wait",
        (("Suspended(go_on, why, self._deadline)", "Suspended(go_on, why)"),),
        Scenario("one-of-two-nodes-goes-away", (("write",),), faults=1, kinds=("gone",), masters=2),
        "stuck: client 0 waits for a resynchronization",
    ),
    "keeps-a-snapshot": InjectedBug(
        "a resync never releases its snapshot",
        Sources,
        "release",
        (("volume.pins.pop(self._steps, None)", "pass"),),
        COMES_BACK,
        "keeps a pinned snapshot without an owner",
    ),
    "flush-without-a-sync": InjectedBug(
        "a flush counts without writing anything",
        flushing,
        "write_headers",
        (("await flush.sync(volume, tid)", "pass"),),
        ONE_WRITE,
        "node 0 has tid 0.1 with no write on its medium, but the control state says 1.0 with no write",
    ),
    "header-stays-in-the-cache": InjectedBug(
        "a write is acknowledged before the device has synced its header",
        flush,
        "confirm",
        (("await volume.device.sync()", "pass"),),
        ONE_WRITE,
        "after a power loss lacks write 0",
    ),
    "promise-stays-in-the-cache": InjectedBug(
        "a promise is given before the device has synced it",
        promises,
        "write_promise",
        (("await device.sync()", "pass"),),
        EVERY["power-loss-and-restart"],
        "is used again after a restart",
    ),
    "believes-in-its-write": InjectedBug(
        "a lost write is acknowledged when the quorum returns",
        Session,
        "_learn_outcome",
        (("pending.recovered_tid == performed.tid", "True"),),
        EVERY["a-write-is-made-again"],
        "the data on nodes 0, 1 lacks write 0, which was acknowledged or read",
    ),
    "another-writer": InjectedBug(
        "a session changes the control state directly",
        Writer,
        "begin",
        (
            (
                "client = context.client",
                (
                    "now = context.control.now; "
                    "context.control._now = now._replace(state=now.state._replace(begun=1)); "
                    "client = context.client"
                ),
            ),
        ),
        TWO_WRITES,
        "the control state changed without a protocol action",
    ),
}
