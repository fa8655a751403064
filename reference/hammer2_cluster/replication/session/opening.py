"""Open a session: steps 1 and 2 of the protocol, elect and recover."""

from collections import Counter
from collections.abc import Collection
from functools import partial
from typing import Final

from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.original.runner import wait_for
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.session import flushing
from hammer2_cluster.replication.session.planning import Plan, Planner
from hammer2_cluster.replication.session.session_context import SessionContext
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.storage.device.device import WriteError
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.ancestry import Present, after_restamp
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.lock_order import to_be_flushed
from hammer2_cluster.storage.tree.promises import write_promise
from hammer2_models.replication.protocol.state import majority
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK

RESTAMP_ATTEMPTS: Final = 3
"""A disk that takes no writes is mounted again after each, so nothing else would end them."""


class NoRoomForSessionError(QuorumLostError):
    """Too few masters have space for a new version, even without a change. Theirs can still be read."""


class Opener:
    """The phases of opening a session. Each raises QuorumLostError if too few masters take part.

    Any two majorities share a master, so the highest version that a majority reports with its promises contains every
    acknowledged write. That version may itself be on one master only. Restamping commits it in the new epoch, so that
    no later session can prefer another.
    """

    def __init__(self, context: SessionContext) -> None:
        self._context: Final = context
        self._full: Final[set[int]] = set()
        """The nodes that have had no space for this session's stamp."""
        self._attempts: Final = Counter[int]()
        """How often each node has been asked for that stamp."""
        self._evicted: Final[set[int]] = set()
        """The nodes that this election has disconnected, because they could not promise."""

    async def win_election(self) -> None:
        """Choose an epoch and a version, and get the epoch promised. Also raises DivergedError.

        A late node discards the write of an ended session by a remount, which drops the election's requests there.
        That node is still reachable, so the election is then held once more.
        """
        context = self._context
        self._evicted.clear()
        times_lost = {node: context.failures.times_lost(node) for node in range(context.control.setup.masters)}
        try:
            await self._hold_election()
        except QuorumLostError:
            lost = {node for node, before in times_lost.items() if context.failures.times_lost(node) != before}
            returning = lost - self._evicted - context.failures.away
            if not returning or not context.is_majority_reachable() or context.on.is_past_deadline():
                raise
            await self._hold_election()

    async def _hold_election(self) -> None:
        await self.elect()
        await self.collect_promises(await self.plan())

    def _evict(self, node: int, cause: Cause) -> None:
        self._evicted.add(node)
        self._context.failures.disconnected(node, cause)

    async def elect(self) -> None:
        """Wait for a majority of the masters, and choose an epoch above their promises."""
        context = self._context
        context.on.join(range(context.root.nchains))
        if not self._has_enough_masters():
            context.failures.another_chance()
        with context.on.at_most(context.grace):
            await context.on.wait(partial(context.holds_or_is_hopeless, self._has_enough_masters), "a quorum")
        if self._choose_epoch():
            return
        if not (self._end_a_lost_session() and self._choose_epoch()):
            raise QuorumLostError("too few masters are connected")

    def _has_enough_masters(self) -> bool:
        context = self._context
        voters = [
            node
            for node, item in enumerate(context.root.array[: context.control.setup.masters])
            if item.chain is not None
            and not context.on.has_news_of(node)
            and not context.control.state.nodes[node].blank
        ]
        return len(voters) >= majority(context.control.setup)

    def _choose_epoch(self) -> bool:
        client = self._context.number
        return self._context.control.take_first((Action.ELECT, client), (Action.PREEMPT, client)) is not None

    def _end_a_lost_session(self) -> bool:
        """End another client's lost session to free its epoch's rank, as ranks are scarce. Return whether one ended."""
        control = self._context.control
        others = (client for client in range(len(control.state.clients)) if client != self._context.number)
        return any(control.attempt(Action.GIVE_UP, client) for client in others)

    async def plan(self) -> Plan:
        """Choose the version to adopt. Nothing is written if that fails."""
        try:
            return await Planner(self._context).plan()
        except QuorumLostError:
            self._context.end()
            raise

    async def collect_promises(self, plan: Plan) -> None:
        """Get the epoch promised by a majority, and adopt the highest version reported. Also raises DivergedError."""
        context = self._context
        promise = partial(self._promise, context.client.epoch)
        voters = [node for node in range(context.root.nchains) if node not in plan.outvoted]
        with context.on.at_most(context.recovery_ticks):  # a node may have a write to flush first
            await wait_for(
                context.on.ask(context.root, promise, slots=voters, until=partial(self._has_enough_promises, plan))
            )
        if not context.may(Action.WIN) and not context.on.is_past_deadline():  # the late nodes had time to answer
            for node in context.root.late():
                self._evict(node, Cause.STALL)  # it may answer after a remount
        highest_tid = context.client.prior_tid
        if context.may(Action.WIN) and highest_tid < context.failures.evidence.committed:
            context.end()
            context.failures.evidence.require(highest_tid)
        await self._take_or_end(Action.WIN, "too few masters promise")

    async def _promise(self, epoch: int, node: int) -> None:
        """Promise an epoch durably. Runs at the node."""
        context = self._context

        def is_asked_for() -> bool:
            """A late promise must not count for a later epoch."""
            return context.client.epoch == epoch

        volume = context.root_on(node).volume
        async with volume.promising():
            if node >= context.control.setup.masters or not (is_asked_for() and context.may(Action.PROMISE, node)):
                return
            if not volume.is_settled:  # a later mount could adopt a version that the promise does not report
                self._evict(node, Cause.WRITE)
                return
            try:
                await write_promise(volume.device, epoch)
            except WriteError as error:  # the disk's promise is now unknown
                volume.fail(error)
                self._evict(node, Cause.WRITE)
            else:
                context.control.attempt(Action.PROMISE, context.number, node, when=is_asked_for)

    def _has_enough_promises(self, plan: Plan, _answered: Collection[int]) -> bool:
        """Wait beyond a majority for the master with the chosen version: the majority may include a restored image."""
        context = self._context
        return context.may(Action.WIN) and context.client.prior_tid >= min(plan.tid, context.failures.evidence.newest)

    async def restamp(self) -> None:
        """Commit the adopted version as the first of the new epoch.

        A node that is not restamped before the session serves needs a resync, even an empty one. If too few nodes have
        the version, wait for a copy of it or for more nodes. A node that has no space for the stamp is not asked again,
        and neither is one that keeps failing.
        """
        context = self._context
        on = context.on
        restamp_node = partial(
            self._restamp_node, context.client.prior_tid, context.client.tid, context.failures.present()
        )
        self._full.clear()
        self._attempts.clear()
        with on.at_most(context.recovery_ticks):
            while True:
                with on.at_most(on.spare(context.grace)):
                    await wait_for(on.ask(context.root, restamp_node))
                if context.is_majority_reachable():  # nodes with part of an unfinished write are being remounted
                    with on.at_most(context.grace):
                        await on.wait(lambda: not context.may(Action.GIVE_UP), "nodes that come back")
                await on.wait(lambda: self._is_decided() or self._can_restamp_a_node(), "a resynchronization")
                if self._is_decided() or on.is_past_deadline():
                    break
        if not self._is_a_majority_left_without(self._full):
            context.end()
            raise NoRoomForSessionError(f"the disks of nodes {sorted(self._full)} are too full to open a session")
        await self._take_or_end(Action.READY, "too few masters have the last version")

    async def _restamp_node(self, adopted_tid: int, tid: int, present: Present, node: int) -> None:
        """Flush the adopted version with its new tid, if the node holds it. Runs at the node."""
        context = self._context
        if not self._may_restamp(node):
            return
        self._attempts[node] += 1
        if self._attempts[node] > RESTAMP_ATTEMPTS:
            return
        chain = context.root_on(node)
        async with chain.volume.settling(), to_be_flushed(chain):  # excludes any change in progress
            if chain.flags & CHAIN_FLUSH_MASK:  # an unfinished write
                context.failures.disconnected(node, Cause.STALL)
            if not context.control.attempt(
                Action.RESTAMP, context.number, node, when=lambda: context.client.tid == tid
            ):
                return
            context.failures.stamped(node)
            await flushing.write_blocks(chain, tid)
            if chain.bref.key == dirhash(LABEL):
                header = chain.volume.header
                header.ancestry = after_restamp(header.ancestry, adopted_tid, tid, present)
        await flushing.write_headers(context, node, chain.volume, tid)
        if chain.volume.refused:
            self._full.add(node)

    def _is_decided(self) -> bool:
        is_hopeless = not self._is_a_majority_left_without(self._hopeless_nodes())
        return self._context.may(Action.READY) or self._context.may(Action.GIVE_UP) or is_hopeless

    def _hopeless_nodes(self) -> set[int]:
        return self._full | {node for node, attempts in self._attempts.items() if attempts > RESTAMP_ATTEMPTS}

    def _is_a_majority_left_without(self, nodes: Collection[int]) -> bool:
        setup = self._context.control.setup
        return sum(node not in nodes for node in range(setup.masters)) >= majority(setup)

    def _may_restamp(self, node: int) -> bool:
        return node not in self._hopeless_nodes() and self._context.may(Action.RESTAMP, node)

    def _can_restamp_a_node(self) -> bool:
        idle = [node for node, item in enumerate(self._context.root.array) if item.chain is not None and not item.owes]
        return any(map(self._may_restamp, idle))

    async def _take_or_end(self, action: Action, failure: str) -> None:
        if not await self._context.take_durably(action):
            self._context.end()
            raise QuorumLostError(failure)
