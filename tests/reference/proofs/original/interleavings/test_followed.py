"""The real cluster follows the proved protocol, has no deadlock, and resumes an operation. Each check can fail."""

import re

import pytest

from hammer2_cluster.reference import UnknownOutcomeError
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.contents import elements_in
from hammer2_cluster.reference.inspection import NO_DEADLOCK, StrictCluster, disks_of
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings import __main__ as command
from hammer2_proofs.original.interleavings import parts
from hammer2_proofs.original.interleavings.cluster.absences import THREE_MASTERS, Coverage, absences_of
from hammer2_proofs.original.interleavings.cluster.followed import FOLLOWS, FollowedCluster, as_on_all_nodes
from hammer2_proofs.original.interleavings.cluster.interface.elements import super_root
from hammer2_proofs.original.interleavings.cluster.retries import RESUMES
from hammer2_proofs.support.broken_rule import rule_broken_by
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_spec.effects.modifying import PFS_FSID
from tests.support.trace_kit import audit

REPLICATION = "hammer2_cluster.replication"


def first_report(kind):
    """Return the first failure of a part of the standard run."""
    [part] = (part for part in command.STANDARD if isinstance(part, kind))
    return next(filter(None, (run() for run in part.runs().runs)), "")


# ---- the protocol


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "refusal"),
    [
        (
            Edit(
                f"{REPLICATION}.failure.failures:Failures.mount_again",
                "await read_promise(device)",
                "chain.bref.mirror_tid >> 32",
            ),
            "at the engine's record of master 1: it must have the master's version",
        ),
        (
            Edit(f"{REPLICATION}.session.opening:Opener._promise", "await write_promise(volume.device, epoch)", "pass"),
            "at the promise of master 0: the protocol refuses `",
        ),
        (
            Edit(f"{REPLICATION}.session.flushing:write_headers", "await flush.sync(volume, tid)", "pass"),
            "at the commit of client 0: version 1.0 counts as committed, and has reached no master's disk",
        ),
    ],
    ids=["a returning node forgets its promise", "a promise is not stored", "a header is not stored"],
)
def test_a_refusal_names_the_rule_the_step_and_the_node(bug, refusal):
    with injected(bug):
        report = first_report(parts.Restarts)
    assert f"{FOLLOWS} is violated: {refusal}" in report


@pytest.mark.slow
def test_the_accepted_traces_of_the_real_cluster_are_runs_of_the_protocols_own_actions():
    for absence in absences_of(THREE_MASTERS, Coverage.ONCE):
        machine = absence.new_machine(DEFAULT_SEED)
        assert isinstance(machine.replay(absence.steps()), list)
        assert machine.cluster.follower.run.state.known
        audit(machine.cluster.follower.run)


def test_only_the_fields_of_one_node_may_differ_in_a_snapshot_of_the_super_root():
    def with_another_byte(element, offset):
        content = bytearray(element.content)
        content[offset] ^= 1
        return element._replace(content=bytes(content))

    with FollowedCluster(2) as cluster:
        with cluster.lock_directory() as directory:
            directory.call(op.snapshot, super_root(directory), "all")
        cluster.require_the_protocol()
        first, second = (elements_in(disk.durable)[op.dirhash(b"all")] for disk in disks_of(cluster))
    assert first != second
    [root] = first.below
    others = [
        with_another_byte(first, PFS_FSID.start),
        first._replace(below=(with_another_byte(root, PFS_FSID.start - 1),)),
        first._replace(below=(root._replace(below=()),)),
    ]
    assert as_on_all_nodes(first) not in map(as_on_all_nodes, others)


# ---- deadlocks

A_NEWCOMER_OVERTAKES = Edit(
    "hammer2_cluster.runners.node:Node._first_in_queue", "self.may_overtake(head[1].client)", "True"
)


def resync_behind_a_late_snapshot(cluster):
    with cluster.lock_read_only(1):
        directory = cluster.lock_directory()
        above = directory.call(op.lookup_init, directory.cluster, 0)
        directory.call(op.lookup, above, 0, op.dirhash(b"file"), op.dirhash(b"file"), 0)
        directory.call(op.snapshot, directory.cluster, "late")
        cluster.fail(1, during="blocks")
        with pytest.raises(UnknownOutcomeError):
            directory.unlock()
        cluster.reconnect(1)
        cluster.resync(0)


def test_a_resync_waits_for_a_late_snapshot():
    with StrictCluster() as cluster:
        resync_behind_a_late_snapshot(cluster)
        assert (cluster.resync(0), cluster.late_nodes, cluster.leaks()) == (True, [], [])


def test_a_deadlock_fails_a_check_and_names_the_waits():
    with injected(A_NEWCOMER_OVERTAKES), StrictCluster() as cluster, pytest.raises(AssertionError) as raised:
        resync_behind_a_late_snapshot(cluster)
    assert rule_broken_by(raised.value) == NO_DEADLOCK
    resync, client = str(raised.value).splitlines()[1:]
    assert resync == "at node 0, the synchronization of node 0 holds the super-root, and waits for the directory"
    assert re.fullmatch("at node 0, client 0 holds the directory.*, and waits for the super-root", client)


# ---- retries


@pytest.mark.slow
@pytest.mark.parametrize(
    "bug",
    [
        Edit(
            "hammer2_cluster.runners.front_end:FrontEnd.perform",
            "partial(self._nodes.differ_from, seen)",
            "partial(self._nodes.differ_from, self._nodes.seen())",
        ),
        Edit(f"{REPLICATION}.session.sessions:Session.read_before_a_retry", "await self.record_replacements()", "pass"),
    ],
    ids=["a return during the attempt is missed", "no session repairs the read errors"],
)
def test_a_lost_wake_up_is_found(bug):
    with injected(bug):
        report = first_report(parts.Retries)
        with pytest.raises(AssertionError, match=f"{RESUMES} .* client 0 waits for a quorum"):
            exec("\n".join(report.splitlines()[1:]), {})  # noqa: S102 - our own output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("method", "old", "new", "rule"),
    [
        ("read", "yield piece", "yield bytes(len(piece))", RESUMES),
        ("rename", "inode.name = new", "inode.name = new; inode.size = 1", "every_majority_has_the_last_write"),
    ],
)
def test_an_operation_that_resumes_with_wrong_data_is_found(method, old, new, rule):
    with injected(Edit(f"hammer2_cluster.storage.files.filesystem:Filesystem.{method}", old, new)):
        assert rule in first_report(parts.Retries)
