"""A client's runner: it sends each step to all nodes at once, and continues when a quorum has answered (L44-108).

The cluster operations run here unchanged. Late nodes are handled by four rules:

- A slot belongs to its node. A step reads the slot when it runs there, and no other party writes it.
- A slot with an outstanding answer counts as absent. Later steps still queue behind that one, so a late lock is
followed by its unlock.
- Once a cluster is resolved, each late member compares itself with the quorum. If it differs, it leaves the cluster.
- A disconnected node sends no more answers, and its slots are empty. With marked_nodes, it is also marked.
"""

from collections import Counter, deque
from collections.abc import AsyncIterator, Callable, Collection, Coroutine, Hashable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.retry import WAIT, Cancelled, RetryPolicy
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.locking import error_of, forget_decision, is_marked, resolve, type_of
from hammer2_cluster.original.matching import comparison
from hammer2_cluster.original.membership import QUORUM_TYPES, SOFT_TYPES, is_quorum_known
from hammer2_cluster.original.objects import Chain, Cluster, Iocb
from hammer2_cluster.original.runner import Step, Until
from hammer2_cluster.runners.node import Errand, Fenced, Suspended, suspended
from hammer2_cluster.runners.nodes import Back, Gone, Mail, Nodes
from hammer2_cluster.runners.sources import read_all
from hammer2_spec.cluster_rules import is_locked
from hammer2_spec.semantics import REPAIRED, Semantics
from hammer2_spec.vocabulary import ClusterFlag, Error, PfsType, Resolve

LONGEST_PAUSE: Final = 64
"""The most ticks between two attempts of an operation."""
FIRST_PRUNING: Final = 32


@dataclass(slots=True, eq=False)
class _Question[Answer]:
    """The state of one fan-out."""

    client: "FrontEnd"
    until: Until | None
    outstanding: dict[int, int] = field(default_factory=dict)
    """The node of each slot that has not answered."""
    answered: list[int] = field(default_factory=list)
    arrived: deque[tuple[int, Answer]] = field(default_factory=deque)

    def __aiter__(self) -> AsyncIterator[tuple[int, Answer]]:
        return self

    async def __anext__(self) -> tuple[int, Answer]:
        while not self.arrived:
            if self._is_over():
                self.client.no_longer_asks(self)
                raise StopAsyncIteration
            await self.client.hear(lambda: bool(self.arrived) or self._is_over(), self.outstanding.values)
        return self.arrived.popleft()

    def _is_over(self) -> bool:
        if not self.outstanding or (self.until is not None and self.until(self.answered)):
            return True
        return self.client.is_past_deadline()


class FrontEnd:
    """One client's runner, and the owner of that client's locks.

    ``owes`` of a slot counts the sent steps that may still change it. Each answer lowers the count, and a Gone message
    clears it. Decisions read only the slots at zero, so the client needs no lock against the nodes.
    """

    def __init__(
        self,
        me: Hashable,
        nodes: Nodes,
        chains: ChainLayer,
        semantics: Semantics = REPAIRED,
    ) -> None:
        """Create a client.

        Args:
            me: identifies the client as a lock owner; unique among the clients of these nodes.
            nodes: the state that the clients share.
            chains: the chain layer.
            semantics: the repairs in force, which must include those of lookups and writes.
        """
        self.me: Final = me
        self.semantics: Final = semantics
        self.chains: Final = chains
        self.owed: Final[Counter[int]] = Counter()
        """The number of outstanding answers from each node."""
        self._nodes: Final = nodes
        self._question: _Question[Any] | None = None
        self._reads: Final[dict[_Question[Any], Iocb]] = {}
        """The reads whose callback is still to come. They go on beside the client's later operations."""
        self._known: dict[int, Cluster] = {}
        """The clusters for which steps were sent, by id. Unreferenced ones are pruned periodically."""
        self._prune_at = FIRST_PRUNING
        self._released: Final[deque[Cluster]] = deque()
        """The pruned clusters for which a node still owes an answer, the oldest first."""
        self.remounts_lost_nodes = False
        """Whether a lost node returns only from its disk. It then needs a mark only during a write."""
        self.may_join = True
        """Whether a returning node joins at once, or only with the next operation."""
        self.longest_step: int | None = None
        """Ticks after which a node that holds up the client is evicted, or None for no limit."""
        self._deadline: int | None = None
        self._must_last: Callable[[], None] | None = None
        self._times_lost = [node.times_lost for node in nodes.nodes]
        self._kept: list[Cluster] = []
        self._cancelled = False
        self._raised: BaseException | None = None

    # ---- the runner

    def ask[Answer](
        self,
        cluster: Cluster,
        step: Step[Answer],
        *,
        slots: Iterable[int] | None = None,
        even_empty: bool = False,
        fills: Cluster | None = None,
        until: Until | None = None,
    ) -> AsyncIterator[tuple[int, Answer]]:
        """Send a step to all slots at once, and yield the answers as they arrive. See ``Runner.ask``."""
        self.no_longer_asks(self._question)
        question: _Question[Answer] = _Question(self, until)
        self._question = question
        uncertain = (cluster,) if fills is None else (cluster, fills)
        self._send(cluster, step, range(cluster.nchains) if slots is None else slots, even_empty, uncertain, question)
        return question

    def no_longer_asks(self, question: _Question[Any] | None) -> None:
        """End a fan-out, so that later answers to it are ignored, including a Fenced error."""
        if question is self._question:
            self._question = None
            if isinstance(self._raised, Fenced):
                self._raised = None

    async def tell(
        self,
        cluster: Cluster,
        step: Step[None],
        *,
        slots: Iterable[int] | None = None,
        fills: Cluster | None = None,
    ) -> None:
        """Send a step without waiting. See ``Runner.tell``."""
        uncertain = () if fills is None else (fills,)
        self._send(cluster, step, range(cluster.nchains) if slots is None else slots, False, uncertain, None)

    def read(self, iocb: Iocb, unread: list[int]) -> None:
        """See ``Runner.read``. It reads all the members."""
        others = unread.copy()
        unread.clear()
        read_all(self, self._read_one, iocb, others)

    def _read_one(self, iocb: Iocb) -> None:
        """The member does not become late, because no decision needs the answer."""
        reading: _Question[Any] = _Question(self, None)
        self._reads[reading] = iocb
        self._send(iocb.cluster, partial(self._read_at, iocb), [iocb.lbase], False, (), reading)
        if not reading.outstanding:
            self._end_read(reading, None)

    async def _read_at(self, iocb: Iocb, slot: int) -> bytes | int:
        """Return the data, or an Error. The lock is shared, because the cluster's may be."""
        chain = deref(iocb.chain)
        if iocb.cluster.array[slot].chain is not chain:  # the cluster has moved on, and released it
            return Error.IO
        if is_marked(self.semantics, iocb.cluster, slot):  # since this step was sent
            return Error.INCOMPLETE
        await self.chains.lock(chain, Resolve.ALWAYS | Resolve.SHARED)
        result = error_of(self.semantics, iocb.cluster, slot, chain) or bytes(deref(chain.data))
        self.chains.unlock(chain)
        return result

    def _end_read(self, reading: _Question[Any], answer: bytes | int | None) -> None:
        """Call back. There is no answer if the member has left, or its node has disconnected."""
        iocb = self._reads.pop(reading)
        if isinstance(answer, bytes):
            iocb.dio = answer
        else:
            iocb.error = answer or Error.IO
        try:
            iocb.callback(iocb)
        except ordinary(Exception) as error:  # the client's next wait raises it
            self._raised = self._raised or error

    def send_behind(self, cluster: Cluster, slot: int, change: Callable[[int], None], fills: Cluster) -> None:
        """See ``Backlog``."""
        self._send(cluster, partial(_at_once, change), [slot], False, (fills,), None)

    def quorum_of(self, cluster: Cluster, without: Collection[int] = ()) -> Until | None:
        """See ``Runner.quorum_of``."""
        return lambda _answered: is_quorum_known(self, cluster, without)

    async def known(self, *clusters: Cluster) -> None:
        """See ``Runner.known``. The wait ends at the operation's deadline."""

        def are_known() -> bool:
            return all(is_quorum_known(self, cluster) for cluster in clusters)

        if not are_known() and not self.is_past_deadline():
            await self.hear(are_known, lambda: {node for cluster in clusters for node in _late_nodes(cluster)})
        for cluster in clusters:
            if cluster.lost_focus is not None and not cluster.error:  # a failed vote stays failed
                resolve(self, cluster)

    def decided(self, cluster: Cluster) -> None:
        """Let late members compare themselves with the quorum. One that differs or has an error leaves (L1388-1391)."""
        focus = cluster.focus
        unreadable = [slot for slot, chain in cluster.members() if chain.error]
        if focus is None or focus.error:
            self._send(cluster, partial(self._report_unreadable, cluster), unreadable, False, (), None)
            return
        doubtful = sorted(cluster.late() + unreadable)
        if doubtful:
            compare = comparison(self, cluster)

            async def compare_and_report(slot: int) -> None:
                compare(slot)
                if (chain := cluster.array[slot].chain) is not None and chain.error:
                    self._nodes.cannot_read(chain)  # it stays (F48), but still needs a repair

            self._send(cluster, compare_and_report, doubtful, False, (cluster,), None)

    # ---- whole operations

    def keep(self, cluster: Cluster) -> None:
        """Hold a PFS root between operations. Returning nodes rejoin it."""
        self._kept.append(cluster)
        self._remember(cluster)

    async def perform[Result](
        self,
        operation: Callable[[], Coroutine[Any, Any, Result]],
        lost: type[Exception] | tuple[type[Exception], ...],
        patience: RetryPolicy = WAIT,
    ) -> Result:
        """Run an operation, and retry it according to ``patience`` if the quorum is lost.

        After an error, all locks and references of the operation are released. Its changes may remain in the memory of
        some nodes, so only a successful write may be flushed.

        Args:
            operation: starts one attempt.
            lost: the errors that mean a lost quorum.
            patience: the retry policy.

        Raises:
            Cancelled: ``cancel`` was called.
            Exception: any error of the operation that is not retried.
        """
        self._deadline = None if patience.ticks is None else self._nodes.clock() + patience.ticks
        pause = 1
        try:
            while True:
                self.join(range(len(self._nodes.nodes)))
                before = self.held()
                seen = self._nodes.seen()
                try:
                    return await operation()
                except lost:
                    self.release_since(before)
                    if not patience.again or self.is_past_deadline():
                        raise
                except BaseException:
                    self.release_since(before)
                    raise
                await self.wait(partial(self._nodes.differ_from, seen), "a quorum")
                with self.at_most(pause):
                    await self.wait(bool, "its turn")
                pause = min(2 * pause, LONGEST_PAUSE)
        finally:
            self._deadline = None

    def held(self) -> dict[int, tuple[int, bool]]:
        """Return the reference count and the lock state of each cluster that the client holds."""
        return {
            cluster_id: (known.refs, is_locked(known)) for cluster_id, known in self._known.items() if known.refs > 0
        }

    def release_since(self, before: dict[int, tuple[int, bool]]) -> None:
        """Release everything acquired since ``held`` returned ``before``. The release queues behind all sent steps."""
        self.no_longer_asks(self._question)
        for cluster in list(self._known.values()):
            refs, was_locked = before.get(cluster.id, (0, False))
            unlocks = int(is_locked(cluster) and not was_locked)
            drops = cluster.refs - refs - unlocks
            if unlocks or drops > 0:
                self._let_go(cluster, unlocks, drops)

    def _let_go(self, cluster: Cluster, unlocks: int, drops: int) -> None:
        cluster.refs -= unlocks + drops
        is_last_reference = cluster.refs == 0

        async def let_go(slot: int) -> None:
            chain = deref(cluster.array[slot].chain)
            for _ in range(unlocks):
                self.chains.unlock(chain)
            for _ in range(drops):
                self.chains.drop(chain)
            if is_last_reference:
                cluster.array[slot].chain = None

        self._send(cluster, let_go, range(len(cluster.array)), False, (), None, is_release=True)
        if unlocks:
            cluster.flags &= ~ClusterFlag.LOCKED
            forget_decision(self, cluster)
        if is_last_reference:
            self.chains.kfree(cluster)

    # ---- sending and receiving

    def clock(self) -> int:
        """Return the present tick."""
        return self._nodes.clock()

    def is_past_deadline(self) -> bool:
        """Return whether the operation's deadline has passed."""
        deadline = self._deadline  # read once: other threads call this too
        return deadline is not None and self._nodes.clock() >= deadline

    def spare(self, ticks: int, others: int = 1) -> int:
        """Return how many of ``ticks`` to wait for each of ``others`` nodes, keeping an equal share of the deadline."""
        if self._deadline is None:
            return ticks
        return min(ticks, max(0, self._deadline - self._nodes.clock()) // (others + 1))

    def _send(
        self,
        cluster: Cluster,
        step: Step[Any],
        slots: Iterable[int],
        even_empty: bool,
        uncertain: tuple[Cluster, ...],
        question: _Question[Any] | None,
        *,
        is_release: bool = False,
    ) -> None:
        """Queue a step at the node of each slot, and count its answer as outstanding in the ``uncertain`` clusters."""
        self._remember(cluster, *uncertain)
        overrun = []
        with self._nodes.mutex:
            for slot in slots:
                item = cluster.array[slot]
                if item.chain is None and not item.owes and not even_empty:
                    continue
                number = _node_of(cluster, slot)
                errand = Errand(
                    self.me, number, slot, step, cluster, even_empty, uncertain, question, self._times_lost[number]
                )
                errand.is_release = is_release
                node = self._nodes.nodes[number]
                accepted = node.accept(errand)
                has_unseen_disconnect = node.times_lost != self._times_lost[number]
                if not accepted and not node.connected and not has_unseen_disconnect:
                    if item.chain is not None:  # the cluster was made elsewhere, and has missed the news
                        self._forget_node(number)
                    continue
                for owing in uncertain:  # a rejected step stays outstanding until the Gone message arrives
                    owing.array[slot].owes += 1
                    owing.backlog = self
                    if number != slot:
                        owing.array[slot].node = number
                if not accepted:
                    if not has_unseen_disconnect:
                        overrun.append(number)
                    continue
                if not errand.is_silent:
                    self.owed[number] += 1
                if question is not None:
                    question.outstanding[slot] = number
        for number in overrun:
            self._nodes.overrun(number)

    def _remember(self, *clusters: Cluster) -> None:
        if len(self._known) > self._prune_at:
            self._prune()
        for cluster in clusters:
            self._known[cluster.id] = cluster

    def _prune(self) -> None:
        """Each pruning waits for twice the clusters that are left, so its cost for each cluster is constant."""
        while self._released and not self._released[0].late():
            self._released.popleft()
        self._released.extend(known for known in self._known.values() if known.refs <= 0 and known.late())
        self._known = {cluster_id: known for cluster_id, known in self._known.items() if known.refs > 0}
        self._prune_at = FIRST_PRUNING + 2 * len(self._known)

    async def wait(self, ready: Callable[[], bool], why: str) -> None:
        """Suspend until ``ready`` holds or the deadline passes. Raises Cancelled, or a step's error."""

        def go_on() -> bool:
            return self._cancelled or self._raised is not None or ready()

        await suspended(Suspended(go_on, why, self._deadline))
        if self._raised is not None:
            raised = self._raised
            self._raised = None
            raise raised
        if self._cancelled:
            raise Cancelled
        if self._must_last is not None:
            self._must_last()

    async def hear(self, ready: Callable[[], bool], late: Callable[[], Collection[int]]) -> None:
        """Wait for answers until ``ready`` holds. Raises as ``wait`` does.

        late: returns the nodes that have not answered. One whose device stays inactive for ``longest_step`` is evicted,
        unless it waits for another client's lock.
        """
        while True:
            why = f"answers of nodes {', '.join(map(str, sorted(late())))}"
            if self.longest_step is None:
                await self.wait(ready, why)
                return
            before = {node: self._nodes.pulse(node) for node in late()}
            with self.at_most(self.longest_step):
                await self.wait(ready, why)
            if ready() or self.is_past_deadline():
                return
            for node in late():
                is_held_up = self._nodes.nodes[node].waits_for_a_lock(self.me)
                if not is_held_up and before.get(node) == self._nodes.pulse(node):
                    self._nodes.overrun(node)

    @contextmanager
    def at_most(self, ticks: int | None) -> Iterator[None]:
        """Limit all waits in the block to so many ticks in total. None adds no limit."""
        before = self._deadline
        if ticks is not None:
            end = self._nodes.clock() + ticks
            self._deadline = end if before is None else min(before, end)
        try:
            yield
        finally:
            self._deadline = before

    @contextmanager
    def as_long_as(self, must_last: Callable[[], None]) -> Iterator[None]:
        """Call ``must_last`` after each wait in the block. It raises to end the operation."""
        self._must_last = must_last
        try:
            yield
        finally:
            self._must_last = None

    def begin(self) -> None:
        """Start an operation, and clear any earlier cancellation."""
        self._cancelled = False

    def cancel(self) -> None:
        """Cancel the running operation at its next wait."""
        self._cancelled = True

    def receive(self, mail: Mail) -> None:
        """Process an answer or a change of a node's connection. Call it in the client's thread, between steps."""
        if isinstance(mail, Gone):
            self._forget_node(mail.node)
            self._times_lost[mail.node] = mail.times_lost
            return
        if isinstance(mail, Back):
            if self.may_join:
                self.join([mail.node])
            return
        if mail.times_lost != self._times_lost[mail.node]:
            return  # sent before a disconnect, which has cleared the node's outstanding answers
        if not mail.is_silent:
            self.owed[mail.node] -= 1
        for cluster in mail.uncertain:
            cluster.array[mail.slot].owes -= 1
        question = mail.question
        is_awaited = isinstance(question, _Question) and question is self._question
        if is_awaited or not isinstance(mail.raised, Fenced):
            self._raised = self._raised or mail.raised
        if isinstance(question, _Question) and is_awaited:
            del question.outstanding[mail.slot]
            if mail.performed and mail.raised is None:
                question.answered.append(mail.slot)
                question.arrived.append((mail.slot, mail.answer))
        elif isinstance(question, _Question) and question in self._reads:
            self._end_read(question, mail.answer)

    def ignores(self, errand: Errand) -> bool:
        """Return whether the time at which a step completes is invisible outside its node.

        That holds if no fan-out awaits the step, and its slots are unused or have further answers outstanding. Steps on
        kept clusters never qualify, because sessions send them and they read shared state.
        """
        awaited = errand.question is not None and (errand.question is self._question or errand.question in self._reads)
        return not awaited and all(
            cluster not in self._kept and (cluster.refs == 0 or cluster.array[errand.slot].owes > 1)
            for cluster in errand.uncertain
        )

    def has_news_of(self, n: int) -> bool:
        """Return whether a node has disconnected without this client having processed that yet."""
        return self._times_lost[n] != self._nodes.nodes[n].times_lost

    def join(self, nodes: Collection[int]) -> None:
        """Add these nodes' roots to the kept clusters that lack them. A locked cluster is left unchanged."""
        for root in self._kept:
            if not is_locked(root):
                missing = [node for node in nodes if root.array[node].chain is None and not root.array[node].owes]
                self._send(root, partial(self._take_root, root, root.refs), missing, True, (root,), None)

    async def _take_root(self, root: Cluster, refs: int, slot: int) -> None:
        chain = self._nodes.root_of(slot)
        if root.array[slot].chain is None and chain is not None:
            for _ in range(refs):
                self.chains.ref(chain)
            root.array[slot].chain = chain

    async def _report_unreadable(self, cluster: Cluster, slot: int) -> None:
        self._nodes.cannot_read(deref(cluster.array[slot].chain))

    def left(self, chain: Chain) -> None:
        """See ``Runner.left``."""
        self._nodes.report(self.me, chain)

    def _forget_node(self, number: int) -> None:
        """Empty a disconnected node's slots. A focus that was there is lost until its cluster is resolved again."""
        self.owed[number] = 0
        if self._question is not None:
            outstanding = self._question.outstanding  # changed in place, because ``hear`` watches it
            for slot in [slot for slot, node in outstanding.items() if node == number]:
                del outstanding[slot]
        needs_mark = self.semantics.marked_nodes and not (self.remounts_lost_nodes and self.may_join)
        for cluster in (*self._known.values(), *self._released):
            if needs_mark and type_of(cluster, number) in QUORUM_TYPES | SOFT_TYPES:
                deref(cluster.pmp).behind.add(number)  # it may have lost writes that it had not flushed (L1403)
            slots = range(len(cluster.array)) if type_of(cluster, 0) == PfsType.SUPROOT else (number,)
            for slot in slots:
                item = cluster.array[slot]
                if (item.chain is not None or item.owes) and _node_of(cluster, slot) == number:
                    if cluster.focus is not None and cluster.focus.hmp == number:
                        cluster.focus, cluster.lost_focus = None, cluster.focus
                    item.chain = None
                    item.owes = 0
        for reading in [reading for reading in self._reads if number in reading.outstanding.values()]:
            self._end_read(reading, None)


async def _at_once(change: Callable[[int], None], slot: int) -> None:
    """Make a change that never waits, as a step."""
    change(slot)


def _late_nodes(cluster: Cluster) -> list[int]:
    return [_node_of(cluster, slot) for slot in cluster.late()]


def _node_of(cluster: Cluster, slot: int) -> int:
    """Return the node that serves a slot. The one member of a super-root's cluster may be on any node."""
    item = cluster.array[slot]
    chain = item.chain
    if chain is None:
        return slot if item.node is None else item.node
    if chain.hmp in (slot, None) or type_of(cluster, slot) != PfsType.SUPROOT:
        return slot
    return deref(chain.hmp)
