"""Choose the version to recover, before a session writes anything. The rule is ``hammer2_models.replication.recovery``.

Every version that the rule allows is one that the protocol may adopt. So these observations need no lock: a stale one
can lead to a worse choice, or to a refusal, but loses no acknowledged write.
"""

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.replication.session.session_context import SessionContext
from hammer2_cluster.storage.files.blocks import Block, Unreadable, super_root_entry
from hammer2_cluster.storage.files.changes import Changes, changes_since
from hammer2_cluster.storage.files.lenders import Disk, Lenders
from hammer2_cluster.storage.files.replicas import Incomplete, Replicas, readable_part
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.lineage import committed_tid, last_write
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_models.replication import recovery
from hammer2_models.replication.protocol.state import majority
from hammer2_models.replication.recovery import Master
from hammer2_models.transition_system import replaced
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK


class Plan(NamedTuple):
    """The decision of a recovery."""

    tid: int
    """The version to adopt."""
    outvoted: frozenset[int] = frozenset()
    """The masters with a later one, which must not promise."""


def masters_of(context: SessionContext) -> tuple[Master, ...]:
    """Return the masters as the control state has them, with every version taken to be whole and to fit."""
    control = context.control
    failures = context.failures
    masters = []
    for node, state in enumerate(control.now.nodes()[: control.setup.masters]):
        # A node that has failed a write is out of service, but its version still tells what was acknowledged.
        is_seen = control.knows(node) and not state.blank and (state.connected or node not in failures.away)
        written = last_write(failures.root(node).volume.header.lineage) if is_seen else 0
        votes = is_seen and state.connected
        masters.append(Master(is_seen, votes, state.volatile_tid, written, takers=control.setup.masters))
    return tuple(masters)


class Planner:
    """Examines the versions that the rule would choose, the newest first, until one stands."""

    def __init__(self, context: SessionContext) -> None:
        self._context: Final = context
        self._key: Final = dirhash(context.failures.label)
        self._obstacles: Final[list[str]] = []
        """Why the versions that were examined cannot be adopted."""

    async def plan(self) -> Plan:
        """Return the version to adopt. Raises QuorumLostError if no majority can take one that loses nothing."""
        context = self._context
        masters = masters_of(context)
        committed = context.failures.evidence.committed
        tids = [master.tid for master in masters if master.votes]
        newest = max(tids, default=0)
        needed = majority(context.control.setup)
        if not tids.count(newest) < needed <= len(tids) or newest < committed:
            return Plan(newest)  # there is nothing to copy, or the election will fail and tell why
        examined: set[int] = set()
        while (holder := recovery.choose(masters, committed)) != recovery.NONE:
            tid = masters[holder].tid
            if holder in examined:
                return Plan(tid, frozenset(node for node, master in enumerate(masters) if master.tid > tid))
            examined.add(holder)
            masters = replaced(masters, holder, await self._examine(masters, holder))
        raise QuorumLostError("; ".join(dict.fromkeys(self._obstacles)) or "too few masters can promise")

    async def _examine(self, masters: tuple[Master, ...], holder: int) -> Master:
        """Find out whether a master's version is whole, and how many can take it. Raises QuorumLostError."""
        failures = self._context.failures
        version = masters[holder]
        if self._context.control.now.node(holder).durable_tid != version.tid:  # it is still in the node's memory
            return version
        voters = {node: master.tid for node, master in enumerate(masters) if master.votes}
        if recovery.may_be_needed(masters, failures.evidence.committed, holder):
            # It is adopted even if it is damaged, so only the copy has to read its data.
            changes = await self._survey(holder, version.tid, min(voters.values()), reads_data=False)
        else:
            changes = await self._survey_if_prompt(holder, version.tid, min(voters.values()))
            if not changes.is_whole:
                self._obstacles.append(f"node {holder} has a damaged version, and too few others can outvote it")
        full = [
            node
            for node, tid in voters.items()
            if failures.too_small_for.get(node) == version.last_write
            or not await self._has_room(node, changes.bytes_after(tid))
        ]
        for node in full:
            failures.cannot_catch_up(node)
            self._obstacles.append(f"node {node} has no room for the last version")
        return version._replace(is_whole=changes.is_whole, takers=len(voters) - len(full))

    async def _survey_if_prompt(self, holder: int, tid: int, since: int) -> Changes:
        """Survey a version that was never acknowledged. It does not hold up the others, unless it may be restored."""
        context = self._context
        is_awaited = tid <= context.failures.evidence.newest
        with context.on.at_most(None if is_awaited else context.on.spare(context.grace)), suppress(QuorumLostError):
            return await self._survey(holder, tid, since, reads_data=True)
        return Changes(is_whole=False)

    async def _survey(self, holder: int, tid: int, since: int, *, reads_data: bool) -> Changes:
        """Read the changes of a version on its holder, and on all nodes if that one has damage."""
        read = partial(self._changes, tid, since, reads_data=reads_data)
        changes = await self._at(holder, lambda volume: read(Replicas.of({holder: volume}, check_deadline), [holder]))
        if changes.is_whole:
            return changes
        failures = self._context.failures
        nodes = [node for node in range(len(failures.devices)) if failures.is_mounted(node)]
        return await read(self._replicas_of(nodes), nodes)

    async def _changes(
        self, tid: int, since: int, replicas: Replicas, nodes: list[int], *, reads_data: bool
    ) -> Changes:
        """Assemble the part of version ``tid`` that was written after ``since``, from the blocks of some nodes."""
        super_roots = {node: disk.super_root for node, disk in self._disks(nodes).items()}
        roots = await replicas.roots(super_roots)
        live = readable_part(roots).get(self._key, {})
        if all(root.mirror_tid != tid for root in live.values()):  # another session has replaced it, or it is unknown
            return Changes(is_whole=not isinstance(roots, Incomplete))
        directory = dict(sorted(live.items(), key=lambda item: item[1].mirror_tid != tid))
        return await changes_since(replicas, directory, since, reads_data=reads_data)

    async def _has_room(self, node: int, size: int) -> bool:
        """Return False only if a node is certain to lack the space for so many bytes beside its own version."""
        root = self._context.failures.root(node)
        if size <= root.volume.freemap.free_bytes or root.flags & CHAIN_FLUSH_MASK:  # it may hold a part of the copy
            return True
        if root.volume.content is Content.ANY_TREE:  # its snapshots are a part of its version
            return False

        async def may_free_space(volume: Volume) -> bool:
            snapshots_and_checkpoint = await Replicas.of({node: volume}).children({node: super_root_entry(volume)})
            return isinstance(snapshots_and_checkpoint, Incomplete) or len(snapshots_and_checkpoint) > 1

        return await self._at(node, may_free_space)

    # ---- reading the nodes

    def _disks(self, nodes: list[int]) -> Mapping[int, Disk]:
        return {node: Disk.of(self._context.failures.root(node).volume) for node in nodes}

    def _replicas_of(self, nodes: list[int]) -> Replicas:
        async def read(node: int, entry: Entry) -> Block:
            with suppress(QuorumLostError):
                return await self._at(node, lambda volume: Replicas.of({node: volume}).read(node, entry))
            return Unreadable()

        async def receipt_of(node: int) -> int:
            with suppress(QuorumLostError):
                return await self._at(node, committed_tid)
            return 0

        content = self._context.failures.root(nodes[0]).volume.content
        return Replicas(read, Lenders(read, partial(self._disks, nodes), receipt_of, content))

    async def _at[Result](self, node: int, step: Callable[[Volume], Awaitable[Result]]) -> Result:
        """Run a step on a node's volume. Raises QuorumLostError if the node does not answer."""
        context = self._context
        async for _, answer in context.on.ask(context.root, lambda _: step(context.root_on(node).volume), slots=[node]):
            return answer
        raise QuorumLostError(f"node {node} went away during the recovery")
