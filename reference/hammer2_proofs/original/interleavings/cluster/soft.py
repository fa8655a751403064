"""The rules ``soft_write`` and ``merge`` on the reference cluster."""

from collections.abc import Mapping
from enum import Enum, auto

from hammer2_cluster import reference
from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.reference import (
    FILE_NAME,
    NodeState,
    NoQuorumError,
    StoreError,
    UnknownOutcomeError,
    WouldBlockError,
)
from hammer2_proofs.original.interleavings.cluster.disk_errors import is_down_or_faulted
from hammer2_proofs.original.interleavings.cluster.observer import copies_in
from hammer2_proofs.original.interleavings.cluster.step_faults import failing_disks
from hammer2_proofs.original.interleavings.invariants import check_vote
from hammer2_proofs.original.interleavings.subject import Answer, FileState, Member, Merge, Reply, SoftWrite, Vote
from hammer2_spec.vocabulary import PfsType


class Base(Enum):
    """A base that the writer neither reads nor names."""

    ITS_OWN = auto()
    """The content that this client last read or wrote on this node, which the cluster must remember."""


def soft_write(
    cluster: reference.ReferenceCluster,
    client: int,
    node: int,
    data: bytes,
    memory: dict[tuple[int, int], bytes],
    base: bytes | Base | None,
) -> list[Answer]:
    """Write to a soft master. Only a fault of that node may prevent it; its disk then tells the outcome.

    memory: the content that each client has seen on each node. base: with None, the writer reads the file now.
    """
    masters = sum(other.type == PfsType.MASTER for other in cluster.nodes)
    write = None
    disk = failing_disks(cluster)[node]
    errors_before = disk.errors
    try:
        with cluster.lock(client, soft=node) as file:
            check_vote(Vote(masters, (Member(node, PfsType.SOFT_MASTER, cluster.nodes[node].tid),), file.decision))
            if base is not Base.ITS_OWN:
                memory[client, node] = file.data if base is None else base
            write = SoftWrite(node, memory.get((client, node), b""), data)
            file.modify(data, base=base if isinstance(base, bytes) else None)
        memory[client, node] = data
    except (StoreError, DamagedError, UnknownOutcomeError) as error:
        if not is_down_or_faulted(cluster, node):
            raise
        if not isinstance(error, UnknownOutcomeError):
            return []
        disk.settle()  # otherwise later errors could still decide the outcome
        if cluster.pending(node).get(FILE_NAME) != data:
            return []
    write = deref(write)._replace(has_met_damage=disk.errors > errors_before + 1)
    return [Answer(Reply.SOFT_WRITTEN, None, write)]


def merge(
    cluster: reference.ReferenceCluster, client: int, node: int, able_masters: frozenset[int], *, halfway: bool
) -> list[Answer]:
    """Read the quorum's files under a lock, which decides all earlier commits, and then merge."""
    if cluster.locks or any(other.state is NodeState.RESYNCING for other in cluster.nodes):
        able_masters = frozenset()  # a merge does not wait
    answers = []
    planned_failures, planned_cuts = cluster.planned_failures, cluster.planned_cuts  # they are meant for the merge
    cluster.cancel_planned_failures()
    try:
        with cluster.lock_directory(client) as directory:
            before = _state_of(directory.entries())
            answers += [Answer(Reply.GRANTED, client, before.content, is_final=True), Answer(Reply.RELEASED, client)]
    except NoQuorumError, UnknownOutcomeError, WouldBlockError:
        return [*answers, Answer(Reply.REFUSED, client, able_masters=able_masters)]
    finally:
        for number, disk in enumerate(failing_disks(cluster)):
            if disk.has_power:
                disk.fails_during, disk.messages_until_cut = planned_failures.get(number), planned_cuts.get(number)
    if cluster.nodes[node].state is NodeState.FAILED:
        return answers
    disk = failing_disks(cluster)[node]
    errors_before = disk.errors
    try:
        conflicts = cluster.merge(node, client, halfway=halfway)
    except UnknownOutcomeError:
        return [*answers, Answer(Reply.MERGE_UNKNOWN, None, Merge(node, before), able_masters=able_masters)]
    except NoQuorumError, WouldBlockError:
        return [*answers, Answer(Reply.REFUSED, client, able_masters=able_masters)]
    except StoreError, DamagedError:
        if not is_down_or_faulted(cluster, node):
            raise
        return answers
    masters = {number: other.tid for number, other in enumerate(cluster.nodes) if other.type == PfsType.MASTER}
    entries = cluster.entries(max(masters, key=masters.__getitem__))
    told = tuple(entries[conflict.copy] for conflict in conflicts if conflict.copy is not None)
    return [
        *answers,
        Answer(Reply.MERGED, None, Merge(node, before, _state_of(entries), told, disk.errors > errors_before + 1)),
    ]


def _state_of(entries: Mapping[bytes, bytes]) -> FileState:
    return FileState(entries[FILE_NAME], copies_in(entries))
