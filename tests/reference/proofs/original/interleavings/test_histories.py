"""The random histories on tiny tables find bugs that need deep trees, many snapshots or a late node."""

import pytest

from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings.cluster.trees.histories import EVENTS, History
from hammer2_proofs.original.interleavings.cluster.trees.model import ROOT
from hammer2_proofs.original.interleavings.cluster.trees.search import Case
from hammer2_proofs.original.interleavings.parts import Trees

SHARING = "hammer2_cluster.replication.resynchronization.snapshot_copy:SnapshotCopy._in_shared_tables"
MODSYNC = "hammer2_cluster.original.modifying:modsync"
BUGS = {
    "a table of snapshots goes with one of them": [
        Edit(
            "hammer2_cluster.replication.resynchronization.snapshot_copy:SnapshotCopy.install",
            "tree_diff.remove_tables(deref(volume.super_root), (), self.obsolete)",
            "tree_diff.remove_tables(deref(volume.super_root), (), range(min(self.obsolete), max(self.obsolete) + 1))",
        )
    ],
    "a snapshot shares a table that almost fits": [
        Edit(SHARING, "tuple(elements[start:end]) == run", "end <= len(elements)")
    ],
    "a snapshot shares a table that has its next key": [Edit(SHARING, "table.last < elements[end].key", "True")],
    "an error outlives its lock": [
        Edit("hammer2_cluster.storage.tree.volume:Volume.unlock", "chain.error == Error.INCOMPLETE", "False")
    ],
    "a late node lacks the edit of a data block": [
        Edit(MODSYNC, "focus = focus_of(cluster)", "focus, late = focus_of(cluster), cluster.late()"),
        Edit(MODSYNC, "if edited.extent():", "if edited.extent() and (edited.type != BrefType.DATA or i not in late):"),
    ],
}


@pytest.mark.long
@pytest.mark.parametrize("bug", BUGS)
def test_the_histories_of_the_standard_run_find(bug):
    with injected(*BUGS[bug]):
        assert any(run() for run in Trees.HISTORIES.runs().runs)


@pytest.mark.slow
def test_a_failing_history_is_shortened_and_its_program_repeats_it():
    with injected(Edit(MODSYNC, "if edited.extent():", "if edited.extent() and i != 2:")):
        failure = History(1).failure()
        with pytest.raises(type(failure.error)):
            exec(failure.program, {})  # noqa: S102 - the program is ours
    assert f"length={EVENTS})" not in failure.program
    exec(failure.program, {})  # noqa: S102 - as above


def test_a_resync_tells_apart_two_new_snapshots_with_one_key_and_one_tid():
    first, second, snapshot = (ROOT, 1 << 32), (ROOT, 2 << 32), (dirhash(b"low"),)
    Case(
        "twin directories",
        before=[[("edit", first), ("edit", second)], [("snapshot", first, "low")]],
        missed=[[("delete", snapshot, 0), ("snapshot", second, "low")]],
    ).run()
