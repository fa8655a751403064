"""A client's session: it recovers the last version, and writes new ones that a majority makes durable (L79-91).

The order of things is the protocol's. What a session adds is where they happen: a promise, a delivery or a flush is a
step at its node, behind all that the session has sent there before. So a node delivers a write when it has performed
all of it; whether it has, its journal tells, compared with what a majority of the masters did.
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
"""How many times the grace of one step a session has for its recovery, which may have to copy."""
OPENING: Final = 3
"""How many times the grace of a write a client has for the opening of its session, while others wait."""
DOUBLINGS: Final = 8
"""How often the grace of a client is doubled that is cut off again and again."""
DOUBLINGS_OF_A_COPY: Final = 3
"""The same for a resynchronization: writes wait for it that would have their quorum without its node."""


def _is_not_first(writers: list[Turn], one: Turn) -> bool:
    return writers[:1] != [one]  # another thread may ask when the client has gone on, and nobody is left


class Unwritten(FilesystemError):
    """A write ended without being acknowledged: perhaps it will be seen, perhaps not. Nobody repeats it unasked."""


class Doubtful(Unwritten):
    """Too few masters have written it. Its client can find out what became of it, once there is a quorum again."""


LOST: Final = (UnavailableError, Doubtful)
"""What a write raises without a quorum: ``Session.writing`` may be attempted again."""


class Session:
    """One client's sessions, one after the other."""

    def __init__(
        self, on: FrontEnd, c: int, root: Cluster, journal: Journal, control: Control, failures: Failures, grace: int
    ) -> None:
        """A client that has no session yet.

        Args:
            on: its runner, on the journal.
            c: its number in the control state.
            root: the PFS's root, which the runner keeps.
            journal: the chain layer that the runner's operations change.
            control: the cluster's control state.
            failures: where nodes that fail are reported.
            grace: the ticks that a node may owe a write after which it is done without.
        """
        self._on: Final = on
        self._c: Final = c
        self._root: Final = root
        self._journal: Final = journal
        self._control: Final = control
        self._failures: Final = failures
        self._grace: Final = grace
        self._patience: Final = RECOVERIES * grace
        on.longest_step = self._patience
        journal.may_change = self._may_change

    @property
    def client(self) -> Client:
        """The control state of the client."""
        return self._control.state.clients[self._c]

    def _epoch(self) -> int:
        """That of the client, as it stands on media; the state's own numbers change now and then."""
        state, epochs, _ = self._control.now
        return epochs[state.clients[self._c].epoch]

    def _node(self, i: int) -> Node:
        return self._control.state.nodes[i]

    def _may_change(self, n: int, epoch: int) -> bool:
        """Whether a write that was begun in an epoch may change a node: its session lasts, for that node too.

        One that takes no writes any more is perhaps copied to, and what comes late would be part of the copy.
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
        """Be promised an epoch by a majority, and bring the last version into it. Raises UnavailableError.

        brought: told then, for the tid that the version has in that epoch, which one it had before that of any epoch.
        """
        control, c, on, root = self._control, self._c, self._on, self._root
        on.join(range(root.nchains))
        if not self._enough_are_there():
            self._failures.another_chance()
        with on.at_most(self._grace):
            await on.wait(partial(self._holds_or_is_hopeless, self._enough_are_there), "a quorum")
        ways = ("Elect", c), ("Preempt", c)
        if control.take_first(*ways) is None and not (self._end_lost_sessions() and control.take_first(*ways)):
            raise UnavailableError("too few masters are connected")

        epoch = self._epoch()

        def is_asked_for() -> bool:
            """A promise that comes late is none to the session that the client asks for by then."""
            return self._epoch() == epoch

        async def promise(i: int) -> None:
            volume = own(deref(root.array[i].chain)).volume
            async with volume.promising():  # of two, the higher one is the last on the medium
                if i >= control.setup.masters or not (is_asked_for() and control.may("Promise", c, i)):
                    return
                try:
                    await write_promise(volume.device, epoch)
                except WriteError as error:  # it has not promised, and what it could write is not known
                    volume.fail(error)
                    self._failures.disconnected(i, Cause.WRITE)
                else:
                    control.attempt("Promise", c, i, when=is_asked_for)

        with on.at_most(self._patience):  # a node may have a write to flush first
            async for _ in on.ask(root, promise, until=self._has_enough_promises):
                pass
        if not control.may("Win", c) and not on.is_out_of_patience():  # or nobody has waited for them
            for i in root.late():
                self._failures.disconnected(i, Cause.STALL)  # it may answer when it has been mounted anew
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
            async with chain.volume.settling(), to_be_flushed(chain):  # nobody is in the middle of a change then
                if self._has_leftovers(chain):
                    self._failures.disconnected(i, Cause.STALL)  # it never heard the end of a write
                if not control.attempt("Restamp", c, i, when=lambda: self._tid() == tid):  # of no later session
                    return
                self._failures.stamped(i)
                await self._stamp(chain, tid)
            await self._sync(i, chain.volume, tid)

        def is_decided() -> bool:
            return control.may("Ready", c) or control.may("GiveUp", c)

        # Who is not stamped before the session serves needs a resynchronization, if only of length zero.
        # Where too few have the last version, it is copied to others meanwhile, or nodes come back that have it.
        with on.at_most(self._patience):
            while True:
                with on.at_most(on.spare(self._grace)):
                    async for _ in on.ask(root, restamp):
                        pass
                if self._enough_may_come_back():  # who had some of an unfinished write is being mounted anew
                    with on.at_most(self._grace):
                        await on.wait(lambda: not control.may("GiveUp", c), "nodes that come back")
                await on.wait(lambda: is_decided() or self._somebody_can_be_stamped(), "a resynchronization")
                if is_decided() or on.is_out_of_patience():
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
        """Epochs that are told apart are few, and a client that has lost its session needs none any more."""
        others = range(len(self._control.state.clients))
        return any(self._control.attempt("GiveUp", c) for c in others if c != self._c)

    def _enough_are_there(self) -> bool:
        setup, masters = self._control.setup, self._root.array[: self._control.setup.masters]
        there = [i for i, item in enumerate(masters) if item.chain is not None and not self._on.has_news_of(i)]
        return sum(not self._node(i).blank for i in there) >= majority(setup)  # new media promise nothing

    def _enough_may_come_back(self) -> bool:
        setup = self._control.setup
        return setup.masters - sum(n < setup.masters for n in tuple(self._failures.away)) >= majority(setup)

    def _holds_or_is_hopeless(self, condition: Callable[[], bool]) -> bool:
        """Where most masters are known to be away, it is for the client's patience to say whether it waits (L85-88)."""
        return condition() or not self._enough_may_come_back()

    def _somebody_can_be_stamped(self) -> bool:
        there = [i for i, item in enumerate(self._root.array) if item.chain is not None and not item.owes]
        return any(self._control.may("Restamp", self._c, i) for i in there)

    async def _is_on_media(self, counts: Callable[[State, int], bool]) -> bool:
        return await Barrier(self._control, self._failures, counts).reached(self._on, self._root, self._patience)

    async def _take_durably(self, action: str) -> bool:
        """Take an action that counts replies, once a majority of the nodes that replied has really synced."""
        control, c = self._control, self._c
        return await self._is_on_media(lambda state, n: holds_reply(state.nodes[n], c)) and control.attempt(action, c)

    async def _go_on_with(self, action: str, otherwise: str) -> None:
        if not await self._take_durably(action):
            self.end()
            raise UnavailableError(otherwise)

    def end(self) -> None:
        """The session ends; what it was writing may appear later, or not."""
        self._control.take_first(("GiveUp", self._c), ("CrashClient", self._c))

    # ---- reading

    async def read(self, look: Callable[[], Awaitable[Result]]) -> Result:
        """What a look at the last version finds, which cannot be lost any more (finding P06).

        look: operations that change nothing. What they find without this may be taken back, if another client is at it.
        Raises what it raises; UnavailableError, Cancelled.
        """
        async with self._turn():
            begun, began = self._writes_begun(), self._on.clock()
            if not self._is_safe():  # nobody knows what will become of what nodes have in memory
                self.end()
                await self.open()
            if not await self._is_on_media(partial(quorum_answers, self._control.setup)):
                self.end()
                await self.open()

            def must_last() -> None:
                if self._writes_begun() != begun:
                    raise UnavailableError("others write on")

            held = self._on.held()
            with self._on.as_long_as(must_last):
                found = await look()
            self._on.release_since(held)  # of a listing, or a file, that was not read to its end
            must_last()
            if self._on.clock() - began > self._grace:  # it has had more time, and needs it no longer
                del self._control.cut_off[self._c]
            self._control.attempt("Read")
            return found

    def _writes_begun(self) -> int:
        return sum(self._control.taken[action] for action in ("Begin", "BeginAgain", "BeginReplacement"))

    def _is_safe(self) -> bool:
        """Whether a majority of the masters has flushed what it has, and nobody is at changing it."""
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
        """Perform a change, and make it durable on a majority of the masters. Returns what the change returns.

        change: operations on the root and below. Raises what it raises, and nothing of it will be seen then; Unwritten
        if the change was made and may appear later, or not; UnavailableError if it was not begun.
        """
        return await self.writing(change)()

    def writing(self, change: Callable[[], Awaitable[Result]]) -> Callable[[], Coroutine[Any, Any, Result]]:
        """The same, to be attempted again and again for as long as it raises one of LOST.

        The change is kept until it is known what became of it (L1416-1418), and performed again only if nothing is left
        of it: a new session has the version then that was there before.
        """
        made: list[tuple[int, Result]] = []
        """The tid of a version of which that is not known, and what the change has returned."""
        brought: dict[int, int] = {}
        """What sessions since then have made of versions, even if they were not opened."""

        async def note() -> Result:
            result = await change()
            made.append((self._tid(), result))
            return result

        async def attempt() -> Result:
            try:
                async with self._turn():
                    if made:
                        await self.open(brought)
                        (tid, result), found = made.pop(), brought[max(brought)]  # that of the latest session
                        if found > tid:
                            raise Unwritten("others have written since; it is there, or not")
                        if found == tid:
                            del self._control.cut_off[self._c]
                            return result
                    await self._recorded()
                    result = await self._written(note, "Begin", "BeginAgain")
                    del self._control.cut_off[self._c]
                    return result
            except UnavailableError as error:
                if made:
                    raise Doubtful(f"{error}; it may appear later, or not") from error
                raise

        return attempt

    async def record_replacements(self) -> None:
        """Record that media of nodes that are there are new, if that is so. Raises UnavailableError, Cancelled."""
        async with self._turn():
            await self._recorded()

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[None]:
        """Clients write in the order in which they come; one that takes longer than its grace is cut off.

        It has twice as long when it tries again, or a big write would never be done beside small ones.
        """
        try:
            await self._wait_for_others(self._control.writers)
            yield
        except Cancelled:
            if self.client.phase is not Phase.READY:
                self.end()  # others would wait for the end of what nobody goes on with
            raise
        finally:
            self._control.leave(self._c)

    async def _wait_for_others(self, writers: list[Turn]) -> None:
        """Whoever is the first may take its grace, and has to wait for another turn then."""
        while (first := next(iter(writers), None)) != self._c:
            if first is None or self._c not in writers:  # it has just come, or did not take its turn in time
                writers.append(self._c)
                continue
            times, is_opening = self._control.cut_off[first], self._is_opening(first)
            goes_on = partial(self._goes_on, writers, first, is_opening)
            with self._on.at_most(self._time_for(first, times, is_opening)):
                await self._on.wait(goes_on, "the writes of others")
            if self._on.is_out_of_patience() and _is_not_first(writers, self._c):
                raise UnavailableError("others write")
            if not goes_on():
                self._control.cut_off[first] = times + 1  # whoever else has waited as long counts it once
                self._control.leave(first)

    def _time_for(self, first: Turn, times: int, is_opening: bool) -> int:
        """The ticks that others leave to who is the first, and was cut off so many times before."""
        if isinstance(first, Copying):
            copies = sum(isinstance(turn, Copying) for turn in tuple(self._control.writers))
            return self._on.spare(self._grace << min(times, DOUBLINGS_OF_A_COPY), copies)
        return OPENING * self._grace if is_opening else self._grace << min(times, DOUBLINGS)

    def _is_opening(self, turn: Turn) -> bool:
        """Whether it is a client's that has no session yet: nodes that are slow keep it waiting."""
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
                raise UnavailableError(f"that a medium is new could not be recorded: {error}") from None
            state, _, tids = self._control.now
            self._failures.successors.learn(tids[state.clients[self._c].tid], media)

    async def _record(self) -> dict[int, bytes]:
        """Record the media that were new when the write began; one that has been replaced since is for the next one."""
        nodes = replacements.to_record(self.client, self._control)
        media = {n: self._failures.root(n).volume.header.volume_id for n in nodes}
        await replacements.record(self._on, self._root, media)
        return media

    async def _written(self, change: Callable[[], Awaitable[Result]], *begins: str, or_nothing: bool = True) -> Result:
        """Write what a change changes.

        or_nothing: one that fails, and has changed nothing, is a write of nothing; otherwise the session ends there.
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
            self._on.release_since(held)  # a flush locks what is above
            if isinstance(error, UnavailableError) and self._is_cut_off():
                self._take_back()
                raise UnavailableError("another session has begun") from error
            if or_nothing and await self._what_was_done() == NOTHING:
                await self._commit(NOTHING)
            else:
                self._take_back()
            raise
        finally:
            self._on.may_join = True
        await self._commit(await self._what_was_done())
        return result

    def _is_cut_off(self) -> bool:
        """Whether a majority has promised itself to a later session."""
        setup, state = self._control.setup, self._control.state
        return sum(node.promised > self.client.epoch for node in state.nodes[: setup.masters]) >= majority(setup)

    def _takes_part(self, i: int) -> bool:
        """Whether this write is for a node: not if it was mounted meanwhile, or stamped by a later session."""
        state = self._control.state
        node = state.nodes[i]
        return node.eligible and epoch_of(node.volatile_tid) <= state.clients[self._c].epoch

    @icontract.require(lambda self: self.client.phase in (Phase.WRITE, Phase.IDLE), "a write has begun, or was cut off")
    @icontract.ensure(lambda self: is_durable(self._control, self._c), "an acknowledged write is on a majority")
    async def _commit(self, decided: bytes | None) -> None:
        """Deliver and flush on the nodes that have done what a majority did, and acknowledge. Raises Unwritten."""
        epoch, tid = self._epoch(), self._tid()

        sent_to = tuple(filter(self._takes_part, range(self._control.setup.masters)))

        def lasts() -> bool:
            """What a node comes to late would else be taken for the version of the client's next session."""
            return self._epoch() == epoch

        async def commit(i: int) -> None:
            if not self._takes_part(i):
                return
            if decided is None or self._journal.digest(i) != decided:
                self._failures.write_failed(self._c, i)
            elif self._control.attempt("Deliver", self._c, i, when=lasts):
                await self._write_out(i, tid, sent_to)
            elif decided != NOTHING:  # the session has ended meanwhile: what is dirty here is nobody's
                self._failures.disconnected(i, Cause.STALL)

        async for _ in self._on.ask(self._root, commit, until=self._may("Acknowledge")):
            pass
        if not await self._take_durably("Acknowledge"):
            self.end()
            raise Doubtful("too few masters have written it; it may appear later, or not")

    async def _begin(self, begins: Sequence[str]) -> None:
        """Begin a new version on the nodes that have the last one; the others are left out (L1397-1401).

        begins: by the first of these actions that can be taken.
        """
        await self._wait_for_the_last_write(begins)
        if not self._may_begin(begins):  # too few have it: what they have can be recovered by a new session
            self.end()
            await self.open()
        if self._control.take_first(*((begin, self._c) for begin in begins)) is None:
            raise UnavailableError("too few masters are in step")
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

        self._journal.forget()  # who does not hear of the beginning has done nothing, whatever it did before
        self._on.join(range(self._root.nchains))
        await self._on.tell(self._root, begin, fills=self._root)

    async def _wait_for_the_last_write(self, begins: Sequence[str]) -> None:
        """Let all nodes that are in step take it. One that does not within its grace is done without."""
        may_begin = partial(self._may_begin, begins)
        with self._on.at_most(self._on.spare(self._grace)):
            await self._on.wait(partial(self._holds_or_is_hopeless, may_begin), "the last write to reach all nodes")
        if not self._holds_or_is_hopeless(may_begin):
            for i in self._root.late():
                if self._node(i).eligible and self._node(i).volatile_tid != self.client.tid:
                    self._failures.disconnected(i, Cause.STALL)

    def _may_begin(self, begins: Sequence[str]) -> bool:
        return self._control.may(begins[-1], self._c)  # Begin asks for more: a write that is told apart

    def _take_back(self) -> None:
        """Throw away what the nodes have in memory of a write that will not be: each is as its media say then.

        A node that a later session has stamped has nothing of it any more; one that has only promised to it does.
        """
        for i in range(self._root.nchains):
            if self._takes_part(i) and self._journal.digest(i) != NOTHING:
                self._failures.write_failed(self._c, i)
        self.end()

    async def _what_was_done(self) -> bytes | None:
        """The digest of what a majority of the masters did; None if there is none."""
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
        """That of the client's version, as it stands on media."""
        state, _, tids = self._control.now
        return tids[state.clients[self._c].tid]

    def _is_stamped(self, i: int, tid: int) -> bool:
        """Whether a later session has stamped a node, whose own flush is to come."""
        state, _, tids = self._control.now
        return state.nodes[i].eligible and tids[state.nodes[i].volatile_tid] > tid

    async def _write_out(self, i: int, tid: int, sent_to: Collection[int]) -> None:
        """At a node: make durable what it has in memory, as this version, whatever the node is said to have by now."""
        chain = own(deref(self._root.array[i].chain))
        async with to_be_flushed(chain):
            if self._is_stamped(i, tid):
                return
            await self._flush(chain, tid)
            if chain.bref.key == dirhash(LABEL):
                chain.volume.header.lineage = lineage.after_write(chain.volume.header.lineage, tid, sent_to)
        await self._sync(i, chain.volume, tid)

    async def _flush(self, chain: StoredChain, tid: int) -> None:
        """What is in memory goes to the medium, where it does not count yet."""
        await modify(chain)
        await flush.flush(chain, tid)

    async def _sync(self, i: int, volume: Volume, tid: int) -> None:
        """Now it counts, unless a later session has stamped the node meanwhile."""

        def is_latest() -> bool:
            return not self._is_stamped(i, tid)

        async with volume.settling():
            await flush.sync(volume, tid)
            if volume.failed is not None:
                self._failures.flush_failed(i)
            elif not self._control.attempt("Flush", i, when=is_latest) and is_latest():
                self._failures.disconnected(i, Cause.STALL)  # given up meanwhile, or copied to: it is nobody's
