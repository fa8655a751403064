"""The store does not reach the faults that the operations have with several threads.

Each test of a fault runs twice: as it is, and with its protection taken out, when it must show that fault.
"""

from contextlib import suppress
from functools import cache, partial
from itertools import product

import pytest

from hammer2_cluster.core.errors import FilesystemError
from hammer2_cluster.core.retry import WAIT
from hammer2_cluster.original import data
from hammer2_cluster.replication.session.sessions import LOST
from hammer2_cluster.runners.simulated import Stuck
from hammer2_cluster.storage.files import directory
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_spec.vocabulary import BrefType
from tests.support import preemption_kit
from tests.support.bug_kit import A_REFUSED_RENAME_FAILS_NO_NODE, NO_ROOM_FOR_A_RENAME
from tests.support.cluster_kit import Cluster
from tests.support.preemption_kit import (
    FEW,
    NAMES,
    SCAN,
    SNAPSHOT,
    Case,
    Run,
    create,
    delete,
    get,
    last,
    rename,
    search,
)

FILESYSTEM = "hammer2_cluster.storage.files.filesystem:Filesystem"
DIRECTORY = "hammer2_cluster.storage.files.directory"
READS = {"scan": SCAN, "get": get(FEW[-1]), "miss": get(NAMES[-1])}
WRITES = {
    "rename": rename(FEW[0], NAMES[-1]),
    "create": create(NAMES[5]),
    "delete": delete(FEW[-1]),
    "snapshot": SNAPSHOT,
}
UNLIKE = {"resynced": 2, "lost": 0}
"""Each call needs a node with indirect blocks and a node without any."""
SHARED_GUARD = Edit(f"{FILESYSTEM}._lock_root", "0", "Lookup.SHARED")


def without_the_guard(method):
    """The cursor becomes the only lock on the directory."""
    return (
        Edit(f"{FILESYSTEM}.{method}", "await lock_again(self._on, guard, 0)", "guard"),
        Edit(f"{FILESYSTEM}.{method}", "await lookup_done(self._on, guard)", "pass"),
    )


@pytest.fixture
def colliding_names(monkeypatch):
    """All names have one hash, so that a lookup passes through several indirect blocks."""
    monkeypatch.setattr(directory, "dirhash", lambda _: dirhash(b"any"))
    monkeypatch.setattr(preemption_kit, "images_with", cache(preemption_kit.images_with.__wrapped__))


@pytest.mark.slow
def test_a_scan_skips_no_entry_beside_a_rename():
    case = Case(SCAN, WRITES["rename"])
    assert search(case, stride=24)
    goes_on = Edit(
        "hammer2_cluster.replication.session.sessions:Session.read",
        "reading.writes_begun(self._control) != writes_before",
        "False",
    )
    with injected(*without_the_guard("names"), goes_on), pytest.raises(AssertionError, match="not serial"):
        search(case, ignored=(Stuck,))


@pytest.mark.slow
def test_a_rename_that_changes_the_content_is_found():
    truncates = Edit(f"{FILESYSTEM}.rename", "inode.name = new", "inode.name = new; inode.size = 1")
    with injected(truncates), pytest.raises(AssertionError, match="not serial"):
        search(Case(SCAN, WRITES["rename"]), stride=24)


@pytest.mark.slow
@pytest.mark.parametrize("other", ["scan", "get"])
def test_a_scan_does_not_deadlock_with_another_reader(other):
    case = Case(SCAN, READS[other], **UNLIKE)
    assert search(case, stride=7)
    with injected(*without_the_guard("names")), pytest.raises(Stuck, match="waits at node 1 for the lock"):
        search(case, stride=7)


@pytest.mark.slow
@pytest.mark.usefixtures("colliding_names")
def test_two_lookups_do_not_deadlock():
    case = Case(READS["miss"], READS["miss"], **UNLIKE)
    assert search(case, stride=7)
    with injected(*without_the_guard("_opened_to_read")), pytest.raises(Stuck, match="waits at node 1 for the lock"):
        search(case, stride=7)


def unguarded_locks_of_a_snapshot():
    """Return the types of the chains that a snapshot locks from below while it does not hold the super-root."""
    run = Run(Case(SNAPSHOT, SCAN, snapshots=12))
    run.sim.run(0, run.cluster.sessions[0].open())
    root = run.cluster.failures.root(0)
    volume, unguarded = root.volume, set()
    assert root.parent.bref.type == BrefType.INDIRECT

    async def lock(chain, how):
        is_from_below = not chain.lock.is_held_by(0) and any(below.lock.is_held_by(0) for below in chain.subtree())
        if is_from_below and not volume.super_root.lock.is_held_by(0):
            unguarded.add(chain.bref.type)
        await Volume.lock(volume, chain, how)

    for other in run.cluster.chains.volumes:
        del other.lock  # the kit's check knows no guards, and refuses any lock above a held one
    volume.lock = lock
    run.start(0, SNAPSHOT)
    run.finish(0)
    run.sim.result(0)
    return unguarded


@pytest.mark.slow
def test_a_snapshot_and_its_call_of_parent_climb_only_under_the_super_root():
    """The store has no other call of ``parent``."""
    assert unguarded_locks_of_a_snapshot() == set()
    with injected(Edit(f"{FILESYSTEM}._change_copies", "to_be_flushed(chain)", "chain.volume.locked(chain)")):
        assert unguarded_locks_of_a_snapshot() == {BrefType.INDIRECT, BrefType.INODE}


@pytest.mark.slow
def test_no_other_reader_can_turn_a_read_error_into_an_absent_file():
    case = Case(READS["get"], READS["get"], unreadable=(0, 1))
    assert search(case)
    shared = (
        SHARED_GUARD,
        Edit(f"{FILESYSTEM}._opened_to_read", "0", "Lookup.SHARED"),
        Edit(
            f"{DIRECTORY}:find",
            "lookup(on, cparent, 0, first, first | DIRHASH_LOMASK, Lookup.ALWAYS)",
            "lookup(on, cparent, 0, first, first | DIRHASH_LOMASK, Lookup.ALWAYS | Lookup.SHARED)",
        ),
    )
    with injected(*shared), pytest.raises(AssertionError, match=r"not serial: .*0: None"):
        search(case)


def contents_after_each_loss_of_the_focus():
    """Replace the five bytes of a file by three, and disconnect node 0 after each number of events."""
    contents = set()
    events = 0
    while True:
        events += 3
        cluster = Cluster()
        sim, session = cluster.sim, cluster.sessions[0]
        sim.run(0, session.open())
        write = session.writing(lambda cluster=cluster: cluster.filesystems[0].put(b"a", [b"new"], 3))
        sim.start(0, cluster.ons[0].perform(write, LOST, WAIT))
        for _ in range(events):
            sim.happen()
            if sim.has_ended(0):
                return contents
        cluster.failures.disconnected(0)
        sim.settle()
        sim.result(0)
        contents.add(sim.run(0, cluster.get(0, b"a")))


@pytest.mark.slow
def test_an_inode_keeps_all_its_edits_if_the_focus_is_lost():
    assert contents_after_each_loss_of_the_focus() == {b"new"}
    again = "inode.write(data); check(await modify(on, cluster, 0), cluster); data = wdata(cluster).data"
    with injected(Edit(f"{DIRECTORY}:edit_inode", "inode.write(data)", again)):
        assert b"new\0\0" in contents_after_each_loss_of_the_focus()


def test_the_store_starts_no_load_that_a_failure_could_overtake(monkeypatch):
    """It reads under a lock, and votes afterwards."""

    def loads_of_all_calls():
        loads = []
        monkeypatch.setattr(data, "members_to_load", lambda _on, cluster: loads.append(cluster) or [])
        run = Run(Case(SCAN, SCAN))
        for call in (READS | WRITES).values():
            run.start(0, call)
            run.finish(0)
            run.sim.result(0)
        return len(loads)

    assert loads_of_all_calls() == 0
    load = "from hammer2_cluster.original.data import load_async; load_async(on, cparent, id, None); free = None"
    with injected(Edit(f"{DIRECTORY}:find", "free: int | None = None", load)):
        assert loads_of_all_calls() > 0


def names_after_a_refused_rename():
    run = Run(Case(WRITES["rename"], SCAN))
    with injected(NO_ROOM_FOR_A_RENAME), suppress(FilesystemError):
        run.sim.run(
            0, run.cluster.sessions[0].write(partial(run.case.stopped.on_the_store, run.cluster.filesystems[0]))
        )
    run.start(1, SCAN)
    run.finish(1)
    return run.sim.result(1)


@pytest.mark.slow
def test_a_refused_rename_leaves_the_file_at_its_old_name():
    assert names_after_a_refused_rename() == sorted(FEW)
    unchecked = Edit(
        f"{FILESYSTEM}.rename",
        "check(await rename(self._on, cparent, cluster, 0, (key, 0)), cluster)",
        "await rename(self._on, cparent, cluster, 0, (key, 0))",
    )
    with injected(unchecked, *A_REFUSED_RENAME_FAILS_NO_NODE):
        assert names_after_a_refused_rename() == sorted(FEW[1:])


@pytest.mark.long
@pytest.mark.parametrize(
    "world",
    [UNLIKE, {"resynced": 2, "pick": last}, {"resynced": 2, "unreadable": (1,)}, {"unreadable": (0, 1)}],
    ids=["unlike tables", "a late node", "a read error", "two read errors"],
)
@pytest.mark.parametrize(("stopped", "other"), [*product(READS, READS | WRITES), *product(WRITES, READS)])
def test_every_preemption_gives_a_serial_outcome(stopped, other, world):
    calls = READS | WRITES
    assert search(Case(calls[stopped], calls[other], **world))
