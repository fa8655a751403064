"""The reference cluster, as the rules and the invariants see it."""

from collections.abc import Mapping, Sequence
from typing import cast

from hammer2_cluster import reference
from hammer2_cluster.reference import FILE_NAME, LockState, NodeState
from hammer2_cluster.reference.disk import has_given_up_version
from hammer2_cluster.reference.inspection import disks_of, engine_of, miscounts_of, trees_of
from hammer2_proofs.original.interleavings.cluster.disk_errors import is_faulted
from hammer2_proofs.original.interleavings.cluster.step_faults import FailingCluster, failing_disks
from hammer2_proofs.original.interleavings.subject import Content, Lock, Member, Node, Observation, Target, Vote
from hammer2_spec.vocabulary import PfsType

Entries = dict[bytes, bytes]
"""The data of each name in the directory."""


def content_of(entries: Entries) -> tuple[tuple[bytes, bytes], ...]:
    """Return the content of the directory. The file is a target of its own, and its conflict copies go with it."""
    return tuple((name, data) for name, data in sorted(entries.items()) if not name.startswith(FILE_NAME))


def copies_in(entries: Mapping[bytes, bytes]) -> tuple[bytes, ...]:
    """Return the contents of the file's conflict copies."""
    return tuple(sorted(data for name, data in entries.items() if name.startswith(FILE_NAME + b".")))


def observation_of(cluster: reference.ReferenceCluster, listings: Mapping[int, Entries | None]) -> Observation:
    """Observe a cluster. A scan is a step, so the caller supplies each client's last listing of the directory."""
    faulted = frozenset(node for node in range(len(cluster.nodes)) if is_faulted(engine_of(cluster), node))
    nodes = tuple(_node(cluster, number, node) for number, node in enumerate(cluster.nodes))
    masters = sum(node.type == PfsType.MASTER for node in nodes)
    locks = tuple(_lock(lock, nodes, masters, listings.get(lock.client)) for lock in cluster.locks)
    leaks = () if locks else tuple(cluster.leaks())
    has_bad_sectors = any(disk.bad_sectors for disk in failing_disks(cluster))
    return Observation(nodes, locks, _root_votes(cluster, nodes, masters), leaks, faulted, has_bad_sectors)


def _node(cluster: reference.ReferenceCluster, number: int, node: reference.Node) -> Node:
    entries = cluster.entries(number)
    contents = node.data, content_of(entries)
    has_no_version = node.data is None and has_given_up_version(disks_of(cluster)[number].durable)
    takes_writes = node.type == PfsType.SOFT_MASTER and not has_no_version
    soft_content = cluster.pending(number).get(FILE_NAME, node.data) if takes_writes else None
    snapshots = tuple(
        (label, (kept.get(FILE_NAME), content_of(kept))) for label, kept in cluster.snapshots(number).items()
    )
    had_given_up = node.state is NodeState.FAILED and cast("FailingCluster", cluster).gave_up_before_a_crash.get(number)
    seen = Node(
        node.type,
        node.state,
        node.tid,
        contents,
        number in cluster.late_nodes,
        copies_in(entries),
        soft_content,
        snapshots,
        tuple(cluster.damaged_blocks(number)) if node.state is NodeState.FAILED else (),
        trees_of(cluster, number),
        engine_of(cluster).watchers[number].has_given_up and not had_given_up,
        miscounts_of(cluster, number),
    )
    return seen._replace(tid=0, contents=(), snapshots=(), trees=None) if has_no_version else seen


def _root_votes(cluster: reference.ReferenceCluster, nodes: Sequence[Node], masters: int) -> tuple[Vote, ...]:
    """Return the vote as replication takes it, and the one in which soft members have their own types."""
    running = {number: node for number, node in enumerate(cluster.nodes) if node.state is not NodeState.FAILED}
    engine = engine_of(cluster)
    for number in running.keys() - {*cluster.mounted_nodes}:
        if cluster.locks or engine.watchers[number].has_given_up:  # nothing else may delay the mount of a node
            del running[number]
    unread = [number for number, root in engine.roots().items() if root.error and is_faulted(engine, number)]
    soft = tuple(Member(number, node.type, node.tid, number in unread) for number, node in running.items())
    hard = tuple(member._replace(type=_replicated_type(nodes[member.node])) for member in soft)
    vote = Vote(masters, hard, cluster.resolve())
    return (vote,) if soft == hard else (vote, Vote(masters, soft, cluster.resolve(soft=True)))


def _lock(lock: reference.Lock, nodes: Sequence[Node], masters: int, listing: Entries | None) -> Lock:
    target = Target.FILE if isinstance(lock, reference.LockedFile) else Target.DIRECTORY
    if lock.state is LockState.WAITING:
        return Lock(lock.client, lock.shared, frozenset(), target=target, is_waiting=True)
    if isinstance(lock, reference.ReadOnlyLock):
        locked = frozenset(node for node, _ in lock.cluster.members())
        return Lock(lock.client, lock.shared, locked, content=None if lock.focus is None else lock.data)
    copies = lock.copies
    marked = lock.cluster.pmp.behind if lock.state is LockState.HELD and lock.cluster.pmp else ()
    members = [
        Member(node, _replicated_type(nodes[node]), copy.tid, node in marked, content=copy.data)
        for node, copy in copies.items()
    ]
    vote = Vote(masters, tuple(members), lock.decision)
    content: Content = None
    if listing is not None:
        content = content_of(listing)
    elif isinstance(lock, reference.LockedFile) and vote.decision.focus is not None:
        content = lock.data
    return Lock(lock.client, lock.shared, frozenset(copies), vote, content, target)


def _replicated_type(node: Node) -> PfsType:
    return node.type if node.type in (PfsType.MASTER, PfsType.CACHE) else PfsType.SLAVE
