"""A client's session: it recovers the last version, and commits new ones on a majority (L79-91).

The protocol fixes the order of actions. The session runs each promise, delivery and flush as a step at its node, after
all steps that it sent there before. A node delivers a write if its journal matches that of a majority of the masters.
"""

from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Coroutine, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Any, Final, TypeVar

import icontract

from hammer2_cluster.core.objects import Cluster
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.device.device import WriteError
from hammer2_cluster.filesystem.directory import FilesystemError, UnavailableError
from hammer2_cluster.filesystem.pfs import LABEL
from hammer2_cluster.replication import replacements
from hammer2_cluster.replication.barrier import Barrier
from hammer2_cluster.replication.contracts import is_durable, is_promised
from hammer2_cluster.replication.control import Control, Copying, Turn
from hammer2_cluster.replication.failures import Cause, Failures
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.runners.node import Fenced
from hammer2_cluster.store import flush, lineage
from hammer2_cluster.store.chain import StoredChain
from hammer2_cluster.store.chains import dirhash, own
from hammer2_cluster.store.lock_order import to_be_flushed
from hammer2_cluster.store.modification import modify
from hammer2_cluster.store.promises import write_promise
from hammer2_cluster.store.volume import Volume
from hammer2_cluster.store.write_digest import NOTHING, SPOILED, Journal
from hammer2_spec.protocol.reading import answer_tid, quorum_answers
from hammer2_spec.protocol.state import Client, Node, Phase, State, epoch_of, holds_reply, majority
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK

Result = TypeVar("Result")


RECOVERIES: Final = 10
"""The time for a recovery, which may have to copy, as a multiple of the grace period."""
OPENING: Final = 3
"""The time for opening a session while other clients wait, as a multiple of the grace period."""
DOUBLINGS: Final = 8
"""How often the grace period doubles for a client that is preempted repeatedly."""
DOUBLINGS_OF_A_COPY: Final = 3
"""The same for a resync. It is lower, because the waiting writes do not need the resync's node."""


def _is_not_first(writers: list[Turn], one: Turn) -> bool:
    return writers[:1] != [one]  # the list may be empty by the time another thread asks


class Unwritten(FilesystemError):
    """Raised when a write was not acknowledged and may still take effect. It is not retried automatically."""


class Doubtful(Unwritten):
    """Raised when too few masters have flushed a write. The client can learn the outcome once a quorum is back."""


LOST: Final = (UnavailableError, Doubtful)
"""The errors of a lost quorum, after which ``Session.writing`` may be attempted again."""


class Session:
    """The successive sessions of one client."""

    def __init__(
        self, on: FrontEnd, c: int, root: Cluster, journal: Journal, control: Control, failures: Failures, grace: int
    ) -> None:
        """Create a client without a session.

        Args:
            on: the client's runner, on top of the journal.
            c: the client's number in the control state.
            root: the PFS root, which the runner keeps.
            journal: the chain layer that records the client's changes.
            control: the cluster's control state.
            failures: receives reports of failed nodes.
            grace: ticks after which a node that has not taken a write is evicted.
        """
        self._on: Final = on
        self._c: Final = c
        self._root: Final = root
        self._journal: Final = journal
        self._control: Final = control
        self._failures: Final = failures
        self._grace: Final = grace
        self._recovery_ticks: Final = RECOVERIES * grace
        on.longest_step = self._recovery_ticks
        journal.may_change = self._may_change

    @property
    def client(self) -> Client:
        """The control state of the client."""
        return self._control.state.clients[self._c]

    def _epoch(self) -> int:
        """Return the client's epoch as stored on media. The control state renumbers its own."""
        state, epochs, _ = self._control.now
        return epochs[state.clients[self._c].epoch]

    def _node(self, i: int) -> Node:
        return self._control.state.nodes[i]

    def _may_change(self, n: int, epoch: int) -> bool:
        """Return whether a write begun in an epoch may still change a node.

        An ineligible node may be the target of a resync, where a late change would become part of the copy.
        """
        state, epochs, _ = self._control.now
        client, node = state.clients[self._c], state.nodes[n]
        is_open = client.phase in (Phase.READY, Phase.WRITE) and epochs[client.epoch] == epoch
        return is_open and node.eligible and epochs[node.promised] <= epoch

    def _may(self, action: str) -> Callable[[Collection[int]], bool]:
        return lambda _answered: self._control.may(action, self._c)

    # ---- opening

    @icontract.require(lambda self: self._root.refs > 0, "the client holds the root")
    @icontract.ensure(lambda self: is_promised(self._control, self._c), "a majority has promised the epoch")
    @icontract.ensure(lambda self: is_durable(self._control, self._c), "the recovered version is on a majority")
    async def open(self, brought: dict[int, int] | None = None) -> None:
        """Collect promises from a majority, and restamp the last version with the new epoch. Raises UnavailableError.

        brought: gains an entry from the version's new tid to its tid before any restamping.
        """
        control, c, on, root = self._control, self._c, self._on, self._root
        on.join(range(root.nchains))
        if not self._has_enough_masters():
            self._failures.another_chance()
        with on.at_most(self._grace):
            await on.wait(partial(self._holds_or_is_hopeless, self._has_enough_masters), "a quorum")
        ways = ("Elect", c), ("Preempt", c)
        if control.take_first(*ways) is None and not (self._end_lost_sessions() and control.take_first(*ways)):
            raise UnavailableError("too few masters are connected")

        epoch = self._epoch()

        def is_asked_for() -> bool:
            """Return whether the client still asks for this epoch. A late promise must not count for a later one."""
            return self._epoch() == epoch

        async def promise(i: int) -> None:
            volume = own(deref(root.array[i].chain)).volume
            async with volume.promising():  # so that the higher of two promises is written last
                if i >= control.setup.masters or not (is_asked_for() and control.may("Promise", c, i)):
                    return
                if not volume.is_settled:  # a later mount could adopt a version that the promise does not report
                    self._failures.disconnected(i, Cause.WRITE)
                    return
                try:
                    await write_promise(volume.device, epoch)
                except WriteError as error:  # the medium's promise is now unknown
                    volume.fail(error)
                    self._failures.disconnected(i, Cause.WRITE)
                else:
                    control.attempt("Promise", c, i, when=is_asked_for)

        with on.at_most(self._recovery_ticks):  # a node may have a write to flush first
            async for _ in on.ask(root, promise, until=self._has_enough_promises):
                pass
        if not control.may("Win", c) and not on.is_past_deadline():  # otherwise the late nodes had no time to answer
            for i in root.late():
                self._failures.disconnected(i, Cause.STALL)  # it may answer after a remount
        if control.may("Win", c) and (best := self._prior_tid()) < self._failures.evidence.committed:
            self.end()
            self._failures.evidence.require(best)
        await self._go_on_with("Win", "too few masters promise")

        tid = self._tid()
        if brought is not None:
            prior = self._prior_tid()
            brought[tid] = brought.get(prior, prior)

        async def restamp(i: int) -> None:
            if not control.may("Restamp", c, i):
                return
            chain = own(deref(root.array[i].chain))
            async with chain.volume.settling(), to_be_flushed(chain):  # excludes any change in progress
                if self._has_leftovers(chain):
                    self._failures.disconnected(i, Cause.STALL)  # it holds part of an unfinished write
                if not control.attempt("Restamp", c, i, when=lambda: self._tid() == tid):  # of this session
                    return
                self._failures.stamped(i)
                await self._stamp(chain, tid)
            await self._sync(i, chain.volume, tid)

        def is_decided() -> bool:
            return control.may("Ready", c) or control.may("GiveUp", c)

        # A node that is not restamped before the session serves needs a resync, even an empty one. If too few nodes
        # have the last version, wait for a copy of it or for more nodes.
        with on.at_most(self._recovery_ticks):
            while True:
                with on.at_most(on.spare(self._grace)):
                    async for _ in on.ask(root, restamp):
                        pass
                if self._enough_may_come_back():  # nodes with part of an unfinished write are being remounted
                    with on.at_most(self._grace):
                        await on.wait(lambda: not control.may("GiveUp", c), "nodes that come back")
                await on.wait(lambda: is_decided() or self._can_restamp_a_node(), "a resynchronization")
                if is_decided() or on.is_past_deadline():
                    break
        await self._go_on_with("Ready", "too few masters have the last version")

    def _prior_tid(self) -> int:
        state, _, tids = self._control.now
        return tids[state.clients[self._c].prior_tid]

    def _has_enough_promises(self, _answered: Collection[int]) -> bool:
        """Wait beyond a majority for the newest master: the majority may include a restored image."""
        return self._control.may("Win", self._c) and self._prior_tid() >= self._failures.evidence.newest

    def _has_leftovers(self, chain: StoredChain) -> bool:
        return bool(chain.flags & CHAIN_FLUSH_MASK)

    async def _stamp(self, chain: StoredChain, tid: int) -> None:
        await self._flush(chain, tid)

    async def leave_receipts(self) -> None:
        """Tell the nodes that the session's version is committed, without waiting for them."""
        state, _, tids = self._control.now
        if state.clients[self._c].phase is not Phase.READY:
            return
        tid = tids[state.clients[self._c].tid]

        async def note(i: int) -> None:
            chain = own(deref(self._root.array[i].chain))
            if chain.bref.key == dirhash(LABEL):
                await lineage.write_receipt(chain.volume, tid)

        await self._on.tell(self._root, note)

    def _end_lost_sessions(self) -> bool:
        """End other clients' lost sessions to free epoch numbers, which are scarce. Return whether one was ended."""
        others = range(len(self._control.state.clients))
        return any(self._control.attempt("GiveUp", c) for c in others if c != self._c)

    def _has_enough_masters(self) -> bool:
        setup, masters = self._control.setup, self._root.array[: self._control.setup.masters]
        there = [i for i, item in enumerate(masters) if item.chain is not None and not self._on.has_news_of(i)]
        return sum(not self._node(i).blank for i in there) >= majority(setup)  # a blank medium cannot promise

    def _enough_may_come_back(self) -> bool:
        setup = self._control.setup
        return setup.masters - sum(n < setup.masters for n in tuple(self._failures.away)) >= majority(setup)

    def _holds_or_is_hopeless(self, condition: Callable[[], bool]) -> bool:
        """Return whether to stop waiting. If most masters are unreachable, the retry policy decides (L85-88)."""
        return condition() or not self._enough_may_come_back()

    def _can_restamp_a_node(self) -> bool:
        there = [i for i, item in enumerate(self._root.array) if item.chain is not None and not item.owes]
        return any(self._control.may("Restamp", self._c, i) for i in there)

    async def _is_on_media(self, counts: Callable[[State, int], bool]) -> bool:
        return await Barrier(self._control, self._failures, counts).reached(self._on, self._root, self._recovery_ticks)

    async def _take_durably(self, action: str) -> bool:
        """Take an action that counts replies, once a majority of the nodes that replied has really synced."""
        control, c = self._control, self._c
        return await self._is_on_media(lambda state, n: holds_reply(state.nodes[n], c)) and control.attempt(action, c)

    async def _go_on_with(self, action: str, otherwise: str) -> None:
        if not await self._take_durably(action):
            self.end()
            raise UnavailableError(otherwise)

    def end(self) -> None:
        """End the session. A write in progress may or may not take effect."""
        self._control.take_first(("GiveUp", self._c), ("CrashClient", self._c))

    # ---- reading

    async def read(self, look: Callable[[], Awaitable[Result]]) -> Result:
        """Run read-only operations on a version that can no longer be lost, and return their result (finding P06).

        Raises UnavailableError, Cancelled, or an error of ``look``.
        """
        async with self._turn():
            begun, began = self._writes_begun(), self._on.clock()
            if not self._is_safe():  # the nodes' memory may hold an undecided write
                self.end()
                await self.open()
            if not await self._take_read():
                self.end()
                await self.open()
                if not await self._take_read():
                    raise UnavailableError("too few masters have the last version")

            def must_last() -> None:
                if self._writes_begun() != begun:
                    raise UnavailableError("other clients keep writing")

            held = self._on.held()
            with self._on.as_long_as(must_last):
                found = await look()
            self._on.release_since(held)  # an unfinished listing or read still holds locks
            must_last()
            if self._on.clock() - began > self._grace:  # its extended grace period was enough, so reset it
                del self._control.cut_off[self._c]
            return found

    async def _take_read(self) -> bool:
        """Take the protocol's step for a read, once a majority has really synced the version. It is known from then."""
        control = self._control
        is_synced = await self._is_on_media(partial(quorum_answers, control.setup))
        return is_synced and (control.attempt("Read") or control.attempt("ReadAgain"))

    def _writes_begun(self) -> int:
        return sum(self._control.taken[action] for action in ("Begin", "BeginAgain", "BeginReplacement"))

    def _is_safe(self) -> bool:
        """Return whether a majority of the masters has flushed one version, and no write is in progress."""
        setup, (state, _, tids), evidence = self._control.setup, self._control.now, self._failures.evidence
        told = [answer_tid(setup, node) for i, node in enumerate(state.nodes) if quorum_answers(setup, state, i)]
        return (
            bool(told)
            and tids[told[0]] >= max(evidence.newest, evidence.committed)
            and not self._control.is_half_done
            and not any(client.phase is Phase.WRITE and client.epoch >= epoch_of(told[0]) for client in state.clients)
        )

    # ---- writing

    async def write(self, change: Callable[[], Awaitable[Result]]) -> Result:
        """Perform a change, commit it on a majority of the masters, and return its result.

        Raises Unwritten if the outcome is unknown. After UnavailableError or an error of ``change``, it has no effect.
        """
        return await self.writing(change)()

    def writing(self, change: Callable[[], Awaitable[Result]]) -> Callable[[], Coroutine[Any, Any, Result]]:
        """Return a function that attempts a write, and may be called again while it raises one of LOST.

        The change is kept until its outcome is known (L1416-1418). It is performed again only if a new session recovers
        the version before it.
        """
        made: list[tuple[int, Result]] = []
        """The tid of the version whose outcome is unknown, and the change's result."""
        brought: dict[int, int] = {}
        """The original tid of each version that later sessions restamped, even if they failed to open."""

        async def note() -> Result:
            result = await change()
            made.append((self._tid(), result))
            return result

        async def attempt() -> Result:
            try:
                async with self._turn():
                    if made:
                        await self.open(brought)
                        (tid, result), found = made.pop(), brought[max(brought)]  # as recovered by the latest session
                        if found > tid:
                            raise Unwritten("another client has written since; the outcome is unknown")
                        if found == tid:
                            del self._control.cut_off[self._c]
                            return result
                    await self._recorded()
                    result = await self._written(note, "Begin", "BeginAgain")
                    del self._control.cut_off[self._c]
                    return result
            except UnavailableError as error:
                if made:
                    raise Doubtful(f"{error}; the outcome is unknown") from error
                raise

        return attempt

    async def record_replacements(self) -> None:
        """Record any new media in the replicated tree. Raises UnavailableError, Cancelled."""
        async with self._turn():
            await self._recorded()

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[None]:
        """Wait for the client's turn. Turns go in order of arrival, and one that exceeds its grace period is preempted.

        The period doubles with each preemption, so that small writes cannot starve a large one.
        """
        try:
            await self._wait_for_others(self._control.writers)
            yield
        except Cancelled:
            if self.client.phase is not Phase.READY:
                self.end()  # or other clients would wait for an abandoned write
            raise
        finally:
            self._control.leave(self._c)

    async def _wait_for_others(self, writers: list[Turn]) -> None:
        """Wait until this client is first, preempting any client that exceeds its grace period."""
        while (first := next(iter(writers), None)) != self._c:
            if first is None or self._c not in writers:  # it has just arrived, or was preempted
                writers.append(self._c)
                continue
            times, is_opening = self._control.cut_off[first], self._is_opening(first)
            goes_on = partial(self._goes_on, writers, first, is_opening)
            with self._on.at_most(self._time_for(first, times, is_opening)):
                await self._on.wait(goes_on, "the writes of others")
            if self._on.is_past_deadline() and _is_not_first(writers, self._c):
                raise UnavailableError("timed out behind other clients")
            if not goes_on():
                self._control.cut_off[first] = times + 1  # assigned, so that several waiters count it once
                self._control.leave(first)

    def _time_for(self, first: Turn, times: int, is_opening: bool) -> int:
        """Return the grace period in ticks of a turn that was preempted so many times."""
        if isinstance(first, Copying):
            copies = sum(isinstance(turn, Copying) for turn in tuple(self._control.writers))
            return self._on.spare(self._grace << min(times, DOUBLINGS_OF_A_COPY), copies)
        return OPENING * self._grace if is_opening else self._grace << min(times, DOUBLINGS)

    def _is_opening(self, turn: Turn) -> bool:
        """Return whether a turn is that of a client that is opening its session, which slow nodes delay."""
        return isinstance(turn, int) and self._control.state.clients[turn].phase in (Phase.ELECT, Phase.RECOVER)

    def _goes_on(self, writers: list[Turn], first: Turn, is_opening: bool) -> bool:
        return _is_not_first(writers, first) or self._is_opening(first) != is_opening

    async def _recorded(self) -> None:
        self._control.attempt("GiveUp", self._c)
        if self.client.phase == Phase.IDLE:
            await self.open()
        while replacements.is_pending(self._control, self._c):
            try:
                media = await self._written(self._record, "BeginReplacement", or_nothing=False)
            except Unwritten as error:
                raise UnavailableError(f"a new medium could not be recorded: {error}") from None
            state, _, tids = self._control.now
            self._failures.successors.learn(tids[state.clients[self._c].tid], media)

    async def _record(self) -> dict[int, bytes]:
        """Record the media that were new when the write began. A later replacement is left to the next write."""
        nodes = replacements.to_record(self.client, self._control)
        media = {n: self._failures.root(n).volume.header.volume_id for n in nodes}
        await replacements.record(self._on, self._root, media)
        return media

    async def _written(self, change: Callable[[], Awaitable[Result]], *begins: str, or_nothing: bool = True) -> Result:
        """Begin a write, perform the change, and commit it.

        or_nothing: commit an empty write if the change fails before changing anything, instead of ending the session.
        """
        await self._begin(begins)
        held = self._on.held()
        try:
            self._on.may_join = False
            result = await change()
            self._on.release_since(held)  # as in read
        except Cancelled:
            self._take_back()
            raise
        except Fenced as fenced:
            self._take_back()
            raise UnavailableError(str(fenced)) from None
        except Exception as error:
            self._on.release_since(held)  # before the flush, which locks the parents
            if isinstance(error, UnavailableError) and self._is_cut_off():
                self._take_back()
                raise UnavailableError("another session has begun") from error
            if or_nothing and await self._majority_digest() == NOTHING:
                await self._commit(NOTHING)
            else:
                self._take_back()
            raise
        finally:
            self._on.may_join = True
        await self._commit(await self._majority_digest())
        return result

    def _is_cut_off(self) -> bool:
        """Return whether a majority has promised a later epoch."""
        setup, state = self._control.setup, self._control.state
        return sum(node.promised > self.client.epoch for node in state.nodes[: setup.masters]) >= majority(setup)

    def _takes_part(self, i: int) -> bool:
        """Return whether a node takes part in this write: it was neither remounted nor restamped by a later session."""
        state = self._control.state
        node = state.nodes[i]
        return node.eligible and epoch_of(node.volatile_tid) <= state.clients[self._c].epoch

    @icontract.require(lambda self: self.client.phase in (Phase.WRITE, Phase.IDLE), "a write has begun, or was cut off")
    @icontract.ensure(lambda self: is_durable(self._control, self._c), "an acknowledged write is on a majority")
    async def _commit(self, decided: bytes | None) -> None:
        """Deliver and flush on the nodes whose journal matches a majority's, and acknowledge. Raises Unwritten."""
        epoch, tid = self._epoch(), self._tid()

        sent_to = tuple(filter(self._takes_part, range(self._control.setup.masters)))

        def lasts() -> bool:
            """Return whether the session is still the same. A late delivery must not count for the next one."""
            return self._epoch() == epoch

        async def commit(i: int) -> None:
            if not self._takes_part(i):
                return
            if decided is None or self._journal.digest(i) != decided:
                self._failures.write_failed(self._c, i)
            elif self._control.attempt("Deliver", self._c, i, when=lasts):
                await self._write_out(i, tid, sent_to)
            elif decided != NOTHING:  # the session has ended, so its changes must be discarded
                self._failures.disconnected(i, Cause.STALL)

        async for _ in self._on.ask(self._root, commit, until=self._may("Acknowledge")):
            pass
        if not await self._take_durably("Acknowledge"):
            self.end()
            raise Doubtful("too few masters have written it; the outcome is unknown")

    async def _begin(self, begins: Sequence[str]) -> None:
        """Begin a new version on the nodes that have the last one, and leave out the others (L1397-1401).

        begins: protocol actions, of which the first enabled one is taken.
        """
        await self._wait_for_the_last_write(begins)
        if not self._may_begin(begins):  # too few nodes have the last version; a new session recovers
            self.end()
            await self.open()
        if self._control.take_first(*((begin, self._c) for begin in begins)) is None:
            raise UnavailableError("too few masters are in sync")
        for i in range(self._control.setup.masters, self._root.nchains):
            if self._on.semantics.believed_writes:  # the original writes to slaves too (F20)
                self._failures.left_behind(self._c, i)
        state, epochs, tids = self._control.now
        client = state.clients[self._c]
        epoch, prior = epochs[client.epoch], tids[client.prior_tid]

        async def begin(i: int) -> None:
            self._journal.begin(i, epoch)
            state, _, tids = self._control.now
            if not (state.nodes[i].eligible and tids[state.nodes[i].volatile_tid] == prior):
                self._on.chains.drop(deref(self._root.array[i].chain))
                self._root.array[i].chain = None

        self._journal.forget()  # a node that misses the begin step must show no changes
        self._on.join(range(self._root.nchains))
        await self._on.tell(self._root, begin, fills=self._root)

    async def _wait_for_the_last_write(self, begins: Sequence[str]) -> None:
        """Wait until all nodes in sync have taken the last write. Evict those that exceed the grace period."""
        may_begin = partial(self._may_begin, begins)
        with self._on.at_most(self._on.spare(self._grace)):
            await self._on.wait(partial(self._holds_or_is_hopeless, may_begin), "the last write to reach all nodes")
        if not self._holds_or_is_hopeless(may_begin):
            for i in self._root.late():
                if self._node(i).eligible and self._node(i).volatile_tid != self.client.tid:
                    self._failures.disconnected(i, Cause.STALL)

    def _may_begin(self, begins: Sequence[str]) -> bool:
        return self._control.may(begins[-1], self._c)  # the last one has the weakest guard

    def _take_back(self) -> None:
        """Discard an abandoned write by disabling the nodes that hold part of it, and end the session.

        A node that a later session has restamped no longer holds any of it; one that has only promised may.
        """
        for i in range(self._root.nchains):
            if self._takes_part(i) and self._journal.digest(i) != NOTHING:
                self._failures.write_failed(self._c, i)
        self.end()

    async def _majority_digest(self) -> bytes | None:
        """Return the journal digest that a majority of the masters shares, or None."""
        votes: Counter[bytes] = Counter()
        needed = majority(self._control.setup)

        async def digest(i: int) -> bytes:
            return self._journal.digest(i)

        def is_decided(_answered: Collection[int]) -> bool:
            return max(votes.values(), default=0) >= needed

        async for i, said in self._on.ask(self._root, digest, until=is_decided):
            if i < self._control.setup.masters and said != SPOILED:
                votes[said] += 1
        return next((said for said, n in votes.items() if n >= needed), None)

    def _tid(self) -> int:
        """Return the tid of the client's version as stored on media."""
        state, _, tids = self._control.now
        return tids[state.clients[self._c].tid]

    def _is_stamped(self, i: int, tid: int) -> bool:
        """Return whether a later session has restamped a node, and will flush it."""
        state, _, tids = self._control.now
        return state.nodes[i].eligible and tids[state.nodes[i].volatile_tid] > tid

    async def _write_out(self, i: int, tid: int, sent_to: Collection[int]) -> None:
        """Make a node's memory durable as version ``tid``. Runs at the node."""
        chain = own(deref(self._root.array[i].chain))
        async with to_be_flushed(chain):
            if self._is_stamped(i, tid):
                return
            await self._flush(chain, tid)
            if chain.bref.key == dirhash(LABEL):
                chain.volume.header.lineage = lineage.after_write(chain.volume.header.lineage, tid, sent_to)
        await self._sync(i, chain.volume, tid)

    async def _flush(self, chain: StoredChain, tid: int) -> None:
        """Write the modified blocks. They count only once a header leads to them."""
        await modify(chain)
        await flush.flush(chain, tid)

    async def _sync(self, i: int, volume: Volume, tid: int) -> None:
        """Write the headers, and take the Flush action unless a later session has restamped the node."""

        def is_latest() -> bool:
            return not self._is_stamped(i, tid)

        async with volume.settling():
            await flush.sync(volume, tid)
            if volume.failed is not None:
                self._failures.flush_failed(i)
            elif not self._control.attempt("Flush", i, when=is_latest) and is_latest():
                self._failures.disconnected(i, Cause.STALL)  # evicted or being copied to: undo the flush
