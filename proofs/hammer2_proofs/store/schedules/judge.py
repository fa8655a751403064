"""The properties that are checked after every step of every schedule, against the checker's own ghost state.

*Ghost state* is bookkeeping that the code under test does not use. Writes are numbered, and a set of them is a bit
mask. A write is *known* once it is acknowledged or read; from then on every majority of the disks must yield it.

Three views must agree: the store's control state, a copy that repeats the same actions in the specification, and the
bytes on the disks. Without the last, the store could follow the protocol in its bookkeeping and still write something
else.
"""

from collections.abc import Callable, Iterator, Sequence
from enum import Enum
from functools import lru_cache
from itertools import combinations
from traceback import walk_tb
from typing import Final

from hammer2_cluster.core.errors import FilesystemError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.runners.node import Node
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import StoredChains
from hammer2_cluster.storage.tree.promises import EPOCH_BITS
from hammer2_cluster.storage.tree.references import unaccounted
from hammer2_proofs.store.schedules.media import MARKS, STRANGE, WRITES, Medium, after_power_loss, names_at
from hammer2_proofs.store.schedules.restart import restarted
from hammer2_spec.replication.protocol.model import STORE_ACTIONS
from hammer2_spec.replication.protocol.state import UNLIMITED, Phase, Setup, State, replacement, syncing

SPECIFIED: Final = {action.name: action for action in STORE_ACTIONS}
"""The protocol's actions, taken directly from the specification."""


class Violation(Exception):
    """Raised when a property is violated."""


MAX_IN_A_STEP: Final = 100
"""More protocol actions in one step indicate an endless loop."""
MAX_COUNTED: Final = UNLIMITED - 2
"""The counts of elections and faults saturate here, because a slow node can be evicted again and again."""


class Outcome(Enum):
    """The outcome of an operation."""

    DONE = "done"
    """Acknowledged. A write must never be lost."""
    UNKNOWN = "unknown"
    """It may or may not take effect."""
    REFUSED = "refused"
    """It must never take effect."""


WRITE: Final = ("write", "replace", *MARKS)
"""The operations that write."""


REMEMBERED: Final = 1 << 16
"""The size of the caches of the specification's pure functions. Runs revisit few control states very often."""


@lru_cache(REMEMBERED)
def _specified(action: str, setup: Setup, state: State, indices: tuple[int, ...]) -> State | None:
    """Return the state after an action according to the specification, or None if its guard is false."""
    after: State | None = SPECIFIED[action].step(setup, state, *indices)
    if after is None or max(after.elections, after.faults) <= MAX_COUNTED:
        return after
    return after._replace(elections=min(after.elections, MAX_COUNTED), faults=min(after.faults, MAX_COUNTED))


@lru_cache(REMEMBERED)
def _uncounted(state: State) -> State:
    return state._replace(elections=0, faults=0)


_VALID: Final[set[tuple[Setup, State]]] = set()
"""States in which the invariants were found to hold."""


class Recorded(Control):
    """A control state that records its actions, so that the checker can repeat them."""

    def __init__(
        self, media_tids: Sequence[int | None], masters: int, clients: int, *, writes: int, replacements: int = 0
    ) -> None:
        """Create a Control that checks the protocol's invariants."""
        super().__init__(media_tids, masters, clients, writes=writes, replacements=replacements, judged=True)
        self.judged = True
        self.actions: Final[list[tuple[str, tuple[int, ...]]]] = []
        self.before_this_step = 0
        """The number of actions before the current step."""
        self.broken: str = ""
        """The violated invariant, kept in case the code catches the exception."""

    def weaken(self, ingredient: str) -> None:
        """Disable a protocol mechanism."""
        object.__setattr__(self, "setup", self.setup._replace(**{ingredient: False}))  # type: ignore[arg-type]  # all are bools

    def attempt(self, action: str, *indices: int, when: Callable[[], bool] = lambda: True) -> bool:
        """Attempt an action, and record it if it is taken."""
        if not super().attempt(action, *indices, when=when):
            return False
        self.actions.append((action, indices))
        if len(self.actions) > self.before_this_step + MAX_IN_A_STEP:
            raise Violation("an endless step")
        return True

    def _judge(self, action: str) -> None:
        if self.judged and (self.setup, self.state) not in _VALID:
            try:
                super()._judge(action)
            except AssertionError as error:
                self.broken = str(error)
                raise
            if len(_VALID) >= REMEMBERED:
                _VALID.clear()
            _VALID.add((self.setup, self.state))


class Judge:
    """Checks a run against the acknowledged writes and against a second copy of the protocol state."""

    def __init__(
        self,
        control: Recorded,
        chains: StoredChains,
        nodes: Sequence[Node],
        media: Sequence[Medium],
        programs: Sequence[int],
    ) -> None:
        """``programs`` holds the number of operations of each client."""
        self._control: Final = control
        self._chains: Final = chains
        self._nodes: Final = nodes
        self._media: Final = media
        self._first: Final = [sum(programs[:client_id]) for client_id in range(len(programs))]
        self.known = 0
        """The writes that were acknowledged or read, and must not be lost."""
        self.refused = STRANGE
        """The writes that must never be seen."""
        self.outcomes: Final[list[str]] = []
        """The outcomes in words, in the order in which the operations ended."""
        self.bits: dict[int, int] = {}
        """The write that each bit of the control state's ghost content stands for."""
        self.like_others = 0
        """The writes without a bit, which the control state does not distinguish from earlier ones."""
        self.state: State = control.state
        """The control state according to the specification."""
        self.setup: Final[Setup] = control.setup._replace(elections=UNLIMITED - 1, faults=UNLIMITED - 1)
        self._followed = 0
        self._written_when_disabled: int | None = None
        self._seen: tuple[object, ...] = ()

    # ---- called by the clients

    def begun(self, c: int, j: int) -> int:
        """Record the start of a write, and return its number."""
        client = self._control.state.clients[c]
        fresh = client.content & ~client.prior_content
        number = self._first[c] + j
        if self.as_writes(client.prior_content) >> number & 1:
            raise Violation(f"write {number} is applied twice")
        if client.phase is Phase.WRITE and self._control.state.begun == self.setup.writes and not fresh:
            self.like_others |= 1 << number
            return number
        if fresh.bit_count() != 1:
            raise Violation(f"write {number} began without new ghost content")
        self.bits[fresh.bit_length() - 1] = number
        return number

    def came_to_nothing(self, number: int) -> None:
        """Record a write that failed midway. Its version may still be flushed, without its change."""
        if number in self.bits.values():
            del self.bits[
                max(bit for bit, write in self.bits.items() if write == number)
            ]  # earlier attempts keep their bits

    def ended(self, c: int, j: int, operation: str, outcome: Outcome) -> None:
        """Record the outcome of an operation."""
        number = self._first[c] + j
        self.outcomes.append(f"{c}: {operation} {number} {outcome.value}")
        if operation in WRITE:
            if outcome is Outcome.DONE:
                self.known |= 1 << number
            elif outcome is Outcome.REFUSED:
                self.refused |= 1 << number

    def read(self, found: int, known: int) -> None:
        """A read returns every write that was known when it began, and no refused write (C97).

        Raise Violation otherwise. ``known`` is from the start of the read. The writes found become known.
        """
        self._must_be_right(found, known, "the read")
        self.known |= found

    def _must_be_right(self, found: int, known: int, subject: str) -> None:
        if known & ~found:
            raise Violation(f"{subject} lacks {shown(known & ~found)}, which was acknowledged or read")
        if found & self.refused:
            raise Violation(f"{subject} is {shown(found)}: with {shown(found & self.refused)}, which was refused")

    def written(self, node: Node) -> None:
        """Record a write to a node's medium. Remounting writes outside the node's steps, and is allowed."""
        if node.is_busy and not node.connected:
            self._written_when_disabled = node.number

    # ---- after every step

    def after(self) -> None:
        """Check all properties that must hold after a step. Raise Violation."""
        if self._control.broken:
            raise Violation(self._control.broken)
        self._follow()
        self.disabled_nodes_write_nothing()
        seen = (*((disk.digest, disk.synced.digest) for disk in self._media), self.known, self.refused)
        if seen != self._seen:
            self._seen = seen
            self.nothing_is_lost()
        self.media_agree()

    def _follow(self) -> None:
        """Repeat the recorded actions in the specification, and check that nothing else changed the control state."""
        for action, indices in self._control.actions[self._followed :]:
            after = _specified(action, self.setup, self.state, indices)
            if after is None:
                raise Violation(f"{action}{indices} was taken although its guard is false")
            self.state = after
        self._followed = len(self._control.actions)
        if self._control.state != _uncounted(self.state):
            raise Violation("the control state changed without a protocol action")

    def disabled_nodes_write_nothing(self) -> None:
        """A write-disabled node writes nothing to its medium, and the control state does not rely on it (C82, C86)."""
        if self._written_when_disabled is not None:
            raise Violation(f"node {self._written_when_disabled} is write-disabled but writes to its medium")
        for node, recorded in zip(self._nodes, self._control.state.nodes, strict=True):
            if recorded.connected and recorded.eligible and not node.connected:
                raise Violation(f"node {node.number} is write-disabled but eligible in the control state")

    def media_agree(self) -> None:
        """Each medium holds the version that the control state says, and nothing flushed after a failure (C86).

        Blank media are exempt.
        """
        for node_id, node in enumerate(self._control.state.nodes):
            volume = self._chains.volumes[node_id]
            if volume is None or not node.connected:
                continue
            found = after_power_loss([self._media[node_id]])  # read from its headers, not from the node's memory
            if node.blank:  # until it is filled and flushed
                continue
            if found is None:
                raise Violation(f"the medium of node {node_id} is blank but counts as a voter")
            if volume.failed and found.tid == volume.header.mirror_tid > self._control.now.tids[node.durable_tid]:
                continue  # its flush failed after the header, and is undone by the next mount
            expected_tid = self._control.now.tids[node.durable_tid]
            expected_writes = self.as_writes(node.durable_content)
            if (found.tid, found.content & ~self.like_others) != (expected_tid, expected_writes):
                raise Violation(
                    f"node {node_id} has tid {shown_tid(found.tid)} with {shown(found.content)} on its medium, "
                    f"but the control state says {shown_tid(expected_tid)} with {shown(expected_writes)}"
                )
            for other in self._recorded_as_new(node.durable_content):
                name = deref(self._chains.volumes[other]).header.volume_id.hex().encode()
                if name not in names_at(self._media[node_id], volume.header):
                    raise Violation(f"node {node_id} lacks the record that the medium of node {other} was replaced")

    def _recorded_as_new(self, content: int) -> Iterator[int]:
        """Yield the nodes whose current, replaced medium is recorded in this ghost content (P11)."""
        for node_id, node in enumerate(self._control.state.nodes):
            if content & replacement(self._control.setup, node.media_lost):
                yield node_id

    def as_writes(self, content: int) -> int:
        """Translate ghost content of the control state into a set of write numbers."""
        return sum({1 << number for bit, number in self.bits.items() if content >> bit & 1})

    def nothing_is_lost(self) -> None:
        """Every majority of the media holds all known writes and no refused one, even after a power loss (C97).

        Blank media do not count toward a majority.
        """
        masters = self._control.setup.masters
        needed = masters // 2 + 1
        contents: dict[int, int] = {}
        filled = []
        for node_id, disk in enumerate(self._media):
            if (version := after_power_loss([disk])) is not None:
                tid, content = version
                if node_id < masters:
                    filled.append(node_id)
                if contents.setdefault(tid, content) != content:
                    first, other = shown(contents[tid]), shown(content)
                    raise Violation(f"tid {shown_tid(tid)} is {first}, and on node {node_id} it is {other}")
        for size in range(needed, len(filled) + 1):
            for survivors in combinations(filled, size):
                if (found := after_power_loss([self._media[node_id] for node_id in survivors])) is not None:
                    names = ", ".join(map(str, survivors))
                    self._must_be_right(found.content, self.known, f"the data on nodes {names}")

                if (found := after_power_loss([self._media[node_id].synced for node_id in survivors])) is not None:
                    self._must_be_right(found.content, self.known, f"the data on nodes {survivors} after a power loss")

    def restart_loses_nothing(self) -> None:
        """After a power loss, a session on any majority gets a new epoch and reads all that is known."""
        masters = self._control.setup.masters
        state, epochs, _ = self._control.now
        highest_epoch = max(
            (epochs[client.epoch] for client in state.clients if client.phase not in (Phase.IDLE, Phase.ELECT)),
            default=0,
        )
        for survivors in combinations(range(masters), masters // 2 + 1):
            try:
                epoch, found = restarted(
                    [
                        disk if node_id in survivors or node_id >= masters else None
                        for node_id, disk in enumerate(self._media)
                    ]
                )
            except FilesystemError as error:
                raise Violation(f"nodes {survivors} cannot restart: {error}") from error
            if epoch <= highest_epoch:
                raise Violation(f"epoch {epoch} is used again after a restart of nodes {survivors}")
            self._must_be_right(found, self.known, f"the read from nodes {survivors} after a restart")

    # ---- at the end

    def nobody_is_stuck(self, waiting: str) -> None:
        """Every operation ends, whatever has failed (C02).

        ``waiting`` describes the clients that still wait in a final state.
        """
        if waiting:
            raise Violation(f"stuck: {waiting}")

    def nobody_is_left_behind(self, nodes: Sequence[int]) -> None:
        """Once failures stop and a session is open, every node that kept its medium is in sync (C97).

        ``nodes`` are those with an active resync worker. A node that promised a later, failed session waits for the
        next one. Without a node in sync at the session's version, there is no source.
        """
        state = self._control.state
        in_sync = {node.durable_tid for node in state.nodes if node.eligible}
        serving = [client.epoch for client in state.clients if client.phase is Phase.READY and client.tid in in_sync]
        for node_id in nodes:
            node = state.nodes[node_id]
            if node.promised <= max(serving, default=-1) and not (node.eligible or node.blank):
                raise Violation(f"node {node_id} stays out of sync")

    def nothing_is_held(self, roots: Sequence[StoredChain], clusters: Sequence[Cluster]) -> None:
        """In a final state, all locks and references are accounted for (C22, C25).

        ``roots`` are the nodes' roots, referenced once each. ``clusters`` are the clients' clusters over them.
        """
        nodes = self._control.state.nodes
        live_volumes = [
            volume
            for node_id, volume in enumerate(self._chains.volumes)
            if volume and not volume.failed and nodes[node_id].connected
        ]
        held = [*unaccounted(live_volumes, roots, clusters), *self._running_passes()]
        if held:
            raise Violation("; ".join(held))

    def _running_passes(self) -> Iterator[str]:
        """Yield the resync passes and pinned snapshots that have no owner."""
        for node_id, volume in enumerate(self._chains.volumes):
            if syncing(self._control.state.nodes[node_id]):
                yield f"node {node_id} has a resync without a worker"
            if volume is not None and volume.pins:
                yield f"node {node_id} keeps a pinned snapshot without an owner"


SENTENCES: Final = (
    Judge.read,
    Judge.disabled_nodes_write_nothing,
    Judge.media_agree,
    Judge.nothing_is_lost,
    Judge.nobody_is_stuck,
    Judge.nobody_is_left_behind,
    Judge.nothing_is_held,
)
"""The properties that claims rest on. An injected bug violates each."""


def broken_by(violation: Violation) -> str:
    """Return the name of the property that raised a violation, or the empty string."""
    names = {frame.f_code.co_name for frame, _ in walk_tb(violation.__traceback__)}
    return next((sentence.__name__ for sentence in SENTENCES if sentence.__name__ in names), "")


def shown_tid(tid: int) -> str:
    """Format an on-disk tid as epoch.sequence."""
    return f"{tid >> EPOCH_BITS}.{tid % (1 << EPOCH_BITS)}"


def shown(content: int) -> str:
    """Format a set of writes."""
    names = [str(number) for number in range(WRITES) if content >> number & 1]
    writes = f"write{'s' if len(names) > 1 else ''} {', '.join(names)}" if names else "no write"
    return f"{writes}, and corrupt bytes" if content & STRANGE else writes
