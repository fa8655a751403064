"""What must hold after every step of every schedule: the judge remembers what was acknowledged, and believes nobody."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import Enum
from itertools import combinations
from traceback import walk_tb
from typing import Any, Final

from hammer2_cluster.core.objects import Cluster
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.filesystem.directory import FilesystemError
from hammer2_cluster.replication.control import Control
from hammer2_cluster.runners.node import Node
from hammer2_cluster.store.chain import StoredChain
from hammer2_cluster.store.chains import StoredChains
from hammer2_cluster.store.promises import EPOCH_BITS
from hammer2_cluster.store.volume import Volume
from hammer2_proofs.schedules.media import MARKS, STRANGE, WRITES, Medium, after_power_loss, names_at
from hammer2_proofs.schedules.restart import restarted
from hammer2_spec.protocol.model import ACTIONS, BEGIN_AGAIN, LOSE_MEDIA, SPACE
from hammer2_spec.protocol.state import UNLIMITED, Phase, Setup, State, replacement, syncing
from hammer2_spec.vocabulary import ChainFlag

SPECIFIED: Final = {action.name: action for action in (*ACTIONS, BEGIN_AGAIN, LOSE_MEDIA, *SPACE)}
"""The protocol's actions, from where they are specified."""


class Violation(Exception):
    """Something that must hold does not."""


MOST_IN_A_STEP: Final = 100
"""Actions. A thread that goes on and on without ever waiting takes more."""
MOST_COUNTED: Final = UNLIMITED - 2
"""Elections, and faults. There may always be one more: a slow node is given up again and again."""


class Outcome(Enum):
    """What an operation came to."""

    DONE = "done"
    """A write: acknowledged. It stays."""
    UNKNOWN = "unknown"
    """It may be seen, or not."""
    REFUSED = "refused"
    """Nothing of it is ever seen."""


WRITE: Final = ("write", "replace", *MARKS)
"""The operations that are writes."""


class Recorded(Control):
    """A control state that tells which actions were taken, so that somebody else can take them too."""

    def __init__(
        self, media_tids: Sequence[int | None], masters: int, clients: int, *, writes: int, replacements: int = 0
    ) -> None:
        """As Control, judged."""
        super().__init__(media_tids, masters, clients, writes=writes, replacements=replacements, judged=True)
        self.judged = True
        self.actions: Final[list[tuple[str, tuple[int, ...]]]] = []
        self.before_this_step = 0
        """How many there were."""
        self.broken: str = ""
        """What an action has broken, whoever has swallowed that."""

    def weaken(self, ingredient: str) -> None:
        """From now on the protocol is without it."""
        object.__setattr__(self, "setup", self.setup._replace(**{ingredient: False}))  # type: ignore[arg-type]  # all are bools

    def attempt(self, action: str, *indices: int, when: Callable[[], bool] = lambda: True) -> bool:
        """As Control."""
        if not super().attempt(action, *indices, when=when):
            return False
        self.actions.append((action, indices))
        if len(self.actions) > self.before_this_step + MOST_IN_A_STEP:
            raise Violation("a step without an end")
        return True

    def _judge(self, action: str) -> None:
        if self.judged:
            try:
                super()._judge(action)
            except AssertionError as error:
                self.broken = str(error)
                raise


class Judge:
    """Ghost content, and the protocol once more beside the code."""

    def __init__(
        self,
        control: Recorded,
        chains: StoredChains,
        nodes: Sequence[Node],
        media: Sequence[Medium],
        programs: Sequence[int],
    ) -> None:
        """programs: how many operations each client has."""
        self._control: Final = control
        self._chains: Final = chains
        self._nodes: Final = nodes
        self._media: Final = media
        self._first: Final = [sum(programs[:c]) for c in range(len(programs))]
        self.known = 0
        """The writes that were acknowledged, or read: nobody may lose them any more."""
        self.refused = STRANGE
        """Nothing of these is ever seen."""
        self.outcomes: Final[list[str]] = []
        """In words, in the order in which they were heard."""
        self.bits: dict[int, int] = {}
        """The write that a bit of the ghost content of the control state stands for."""
        self.like_others = 0
        """The writes that no bit stands for: the control state does not tell them from the ones before."""
        self.state: State = control.state
        """What the specification says the control state is."""
        self.setup: Final[Setup] = control.setup._replace(elections=UNLIMITED - 1, faults=UNLIMITED - 1)
        self._followed = 0
        self._written_when_disabled: int | None = None
        self._seen: tuple[object, ...] = ()

    # ---- told by the clients

    def begun(self, c: int, j: int) -> int:
        """A client's write begins. Returns its number."""
        client = self._control.state.clients[c]
        fresh = client.content & ~client.prior_content
        number = self._first[c] + j
        if self.as_writes(client.prior_content) >> number & 1:
            raise Violation(f"write {number} is there, and is made once more")
        if client.phase is Phase.WRITE and self._control.state.begun == self.setup.writes and not fresh:
            self.like_others |= 1 << number
            return number
        if fresh.bit_count() != 1:
            raise Violation(f"write {number} was begun, and no new content is promised")
        self.bits[fresh.bit_length() - 1] = number
        return number

    def came_to_nothing(self, number: int) -> None:
        """A write has failed while it was made: the version that it began may be written, without anything of it."""
        if number in self.bits.values():
            del self.bits[max(bit for bit, of in self.bits.items() if of == number)]  # what was made before stays

    def ended(self, c: int, j: int, operation: str, outcome: Outcome) -> None:
        """A client hears what an operation came to."""
        number = self._first[c] + j
        self.outcomes.append(f"{c}: {operation} {number} {outcome.value}")
        if operation in WRITE:
            self.known |= (1 << number) * (outcome is Outcome.DONE)
            self.refused |= (1 << number) * (outcome is Outcome.REFUSED)

    def read(self, found: int, known: int) -> None:
        """What is read contains all that was known when the read began, and nothing that was refused (C97).

        Raises Violation. known: as it was then. From now on nothing may be lost of what was found.
        """
        self._must_be_right(found, known, "what is read")
        self.known |= found

    def _must_be_right(self, found: int, known: int, what: str) -> None:
        if known & ~found:
            raise Violation(f"{what} lacks {shown(known & ~found)}, which was acknowledged or read")
        if found & self.refused:
            raise Violation(f"{what} is {shown(found)}: with {shown(found & self.refused)}, which was refused")

    def written(self, node: Node) -> None:
        """Something is written to the medium of a node. Who mounts it again does that in no step of the node."""
        if node.is_busy and not node.connected:
            self._written_when_disabled = node.number

    # ---- after every step

    def after(self) -> None:
        """Raises Violation."""
        if self._control.broken:
            raise Violation(self._control.broken)
        self._follow()
        self.disabled_nodes_write_nothing()
        seen = (*((medium.digest, medium.synced.digest) for medium in self._media), self.known, self.refused)
        if seen != self._seen:
            self._seen = seen
            self.nothing_is_lost()
        self.media_agree()

    def _follow(self) -> None:
        """Take the actions that were taken, as they are specified: nothing else has changed the control state."""
        for action, indices in self._control.actions[self._followed :]:
            after = SPECIFIED[action].step(self.setup, self.state, *indices)
            if after is None:
                raise Violation(f"{action}{indices} was taken, and its guard does not hold")
            if max(after.elections, after.faults) > MOST_COUNTED:
                after = after._replace(
                    elections=min(after.elections, MOST_COUNTED), faults=min(after.faults, MOST_COUNTED)
                )
            self.state = after
        self._followed = len(self._control.actions)
        if self._control.state != self.state._replace(elections=0, faults=0):
            raise Violation("something that is no action of the protocol has changed the control state")

    def disabled_nodes_write_nothing(self) -> None:
        """From the moment at which a node is disabled, no step of it writes to its medium (C82, C86).

        Nor does the control state count on its writes. Raises Violation.
        """
        if self._written_when_disabled is not None:
            raise Violation(f"node {self._written_when_disabled} is write-disabled, and writes to its medium")
        for node, said in zip(self._nodes, self._control.state.nodes, strict=True):
            if said.connected and said.eligible and not node.connected:
                raise Violation(f"node {node.number} is write-disabled, and the control state says that it is not")

    def media_agree(self) -> None:
        """A node's media hold what the control state says; nothing of what was flushed after it had failed (C86).

        New ones do not count. Raises Violation.
        """
        for n, node in enumerate(self._control.state.nodes):
            volume = self._chains.volumes[n]
            if volume is None or not node.connected:
                continue
            found = after_power_loss([self._media[n]])  # by its own headers, not by the one in the node's memory
            if node.blank:  # until it is filled, and its flush has come to its end
                continue
            if found is None:
                raise Violation(f"the medium of node {n} is new, and counts")
            if volume.failed and found.tid == volume.header.mirror_tid > self._control.now.tids[node.durable_tid]:
                continue  # its flush failed behind the header, and is undone when it is mounted again
            said = self._control.now.tids[node.durable_tid], self.as_writes(node.durable_content)
            if (found.tid, found.content & ~self.like_others) != said:
                raise Violation(
                    f"node {n} has tid {shown_tid(found[0])} with {shown(found[1])} on its media, "
                    f"and the control state says {shown_tid(said[0])} with {shown(said[1])}"
                )
            for other in self._recorded_as_new(node.durable_content):
                name = deref(self._chains.volumes[other]).header.volume_id.hex().encode()
                if name not in names_at(self._media[n], volume.header):
                    raise Violation(f"that the medium of node {other} is new is recorded, and not on that of node {n}")

    def _recorded_as_new(self, content: int) -> Iterator[int]:
        """The nodes whose medium is new, as it is now, and which ghost content says to be recorded (P11)."""
        for n, node in enumerate(self._control.state.nodes):
            if content & replacement(self._control.setup, node.media_lost):
                yield n

    def as_writes(self, content: int) -> int:
        """Ghost content of the control state, as the numbers of our writes."""
        return sum({1 << number for bit, number in self.bits.items() if content >> bit & 1})

    def nothing_is_lost(self) -> None:
        """Whatever majority of the media is left, a session that begins there finds what is known (C97).

        And nothing that was refused. What is new has nothing, and makes no majority. Raises Violation.
        """
        masters = self._control.setup.masters
        needed = masters // 2 + 1
        contents: dict[int, int] = {}
        filled = []
        for n, medium in enumerate(self._media):
            if (version := after_power_loss([medium])) is not None:
                tid, content = version
                filled += [n] * (n < masters)
                if contents.setdefault(tid, content) != content:
                    one, other = shown(contents[tid]), shown(content)
                    raise Violation(f"tid {shown_tid(tid)} is {one}, and on node {n} it is {other}")
        for size in range(needed, len(filled) + 1):
            for left in combinations(filled, size):
                if (found := after_power_loss([self._media[n] for n in left])) is not None:
                    names = ", ".join(map(str, left))
                    self._must_be_right(found.content, self.known, f"what is left on nodes {names}")

                if (found := after_power_loss([self._media[n].synced for n in left])) is not None:
                    self._must_be_right(found.content, self.known, f"what nodes {left} have after a power loss")

    def restart_loses_nothing(self) -> None:
        """After a power loss, a session on any majority gets a new epoch and reads all that is known."""
        masters, (state, epochs, _) = self._control.setup.masters, self._control.now
        won = max((epochs[it.epoch] for it in state.clients if it.phase not in (Phase.IDLE, Phase.ELECT)), default=0)
        for left in combinations(range(masters), masters // 2 + 1):
            try:
                epoch, found = restarted(
                    [it if n in left or n >= masters else None for n, it in enumerate(self._media)]
                )
            except FilesystemError as error:
                raise Violation(f"nodes {left} cannot restart: {error}") from error
            if epoch <= won:
                raise Violation(f"epoch {epoch} is used again after a restart of nodes {left}")
            self._must_be_right(found, self.known, f"what nodes {left} serve after a restart")

    # ---- at the end

    def nobody_is_stuck(self, waiting: str) -> None:
        """Every operation comes to an end, whatever has failed (C02).

        Raises Violation. waiting: who waits though nothing can happen any more, and for what.
        """
        if waiting:
            raise Violation(f"stuck: {waiting}")

    def nobody_is_left_behind(self, nodes: Sequence[int]) -> None:
        """When failures stop, and a session serves, every node is in step again that has its medium yet (C97).

        Raises Violation. nodes: those that somebody would resynchronize. Who has promised to a later session, which
        came to nothing, waits for the next one; if no node in step has the session's version, there is no source.
        """
        state = self._control.state
        in_step = {node.durable_tid for node in state.nodes if node.eligible}
        serving = [client.epoch for client in state.clients if client.phase is Phase.READY and client.tid in in_step]
        for n in nodes:
            node = state.nodes[n]
            if node.promised <= max(serving, default=-1) and not (node.eligible or node.blank):
                raise Violation(f"node {n} is out of step, and stays so")

    def nothing_is_held(self, roots: Sequence[StoredChain], clusters: Sequence[Cluster]) -> None:
        """When nobody does anything any more all locks and references are accounted for (C22, C25).

        Raises Violation. roots: of the nodes, referenced once each. clusters: over them, of the clients.
        """
        nodes = self._control.state.nodes
        there = [it for n, it in enumerate(self._chains.volumes) if it and not it.failed and nodes[n].connected]
        held = [*unaccounted(there, roots, clusters), *self._running_passes()]
        if held:
            raise Violation("; ".join(held))

    def _running_passes(self) -> Iterator[str]:
        """Passes that nobody is at any more, and snapshots that are kept for nobody."""
        for n, volume in enumerate(self._chains.volumes):
            if syncing(self._control.state.nodes[n]):
                yield f"node {n} is being resynchronized, by nobody"
            if volume is not None and volume.pins:
                yield f"node {n} keeps a snapshot, for nobody"


SENTENCES: Final = (
    Judge.read,
    Judge.disabled_nodes_write_nothing,
    Judge.media_agree,
    Judge.nothing_is_lost,
    Judge.nobody_is_stuck,
    Judge.nobody_is_left_behind,
    Judge.nothing_is_held,
)
"""What claims rest on; each has a planted mistake that breaks it."""


def broken_by(violation: Violation) -> str:
    """The name of the sentence that has complained, or nothing if it was none of them."""
    names = {frame.f_code.co_name for frame, _ in walk_tb(violation.__traceback__)}
    return next((sentence.__name__ for sentence in SENTENCES if sentence.__name__ in names), "")


def unaccounted(volumes: Iterable[Volume], roots: Sequence[StoredChain], clusters: Sequence[Cluster]) -> Iterator[str]:
    """Locks, and references that nobody accounts for, when nobody does anything. As Judge.nothing_is_held."""
    owned: dict[Any, int] = dict.fromkeys(roots, 1)
    for cluster in clusters:
        for _, chain in cluster.members():
            owned[chain] = owned.get(chain, 0) + cluster.refs
    for volume in volumes:
        for chain in volume.vchain.subtree():
            own = owned.get(chain, 0) + (chain is volume.super_root) + (chain is volume.vchain)
            own += bool(chain.flags & ChainFlag.MODIFIED) + bool(chain.flags & ChainFlag.UPDATE)
            if chain.locks or chain.refs != own:
                yield f"{chain.name}: {chain.locks} locks, {chain.refs} references, {own} accounted for"


def shown_tid(tid: int) -> str:
    """One that stands on media: epoch, a dot, sequence number."""
    return f"{tid >> EPOCH_BITS}.{tid % (1 << EPOCH_BITS)}"


def shown(content: int) -> str:
    """Writes, in words."""
    names = [str(k) for k in range(WRITES) if content >> k & 1]
    writes = f"write{'s' if len(names) > 1 else ''} {', '.join(names)}" if names else "no write"
    return f"{writes}, and bytes that nobody has written" if content & STRANGE else writes
