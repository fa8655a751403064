"""A reference cluster whose steps must be steps of the proved protocol, ``hammer2_models.replication.survival``.

``stored_in`` is the abstraction function: it turns the bytes of a disk into a promise and a version. ``PageRun`` then
finds the protocol's steps for each change. A disk counts only while its master is mounted. A version that a master
stores just before a crash or an error, and does not report, is therefore seen when it returns, or never if its mount
undoes it.
"""

from collections import deque
from collections.abc import Callable, Hashable, Sequence
from functools import lru_cache, partial
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.reference.contents import OF_A_LIVE_ROOT, Element, elements_in, with_zeros
from hammer2_cluster.reference.disk import Disk, Image, has_given_up_version
from hammer2_cluster.reference.inspection import StrictCluster
from hammer2_cluster.reference.stepping import SteppedEngine
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.storage.device.device import MIN_BLOCK_BYTES
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.layout import PROMISE_OFFSET
from hammer2_cluster.storage.tree.promises import promised_in
from hammer2_models.replication.survival import Epoch, Tid, is_majority
from hammer2_proofs.common.promises import Violation, require
from hammer2_proofs.original.interleavings.invariants import violation
from hammer2_proofs.replication.survival.notation import shown
from hammer2_proofs.replication.traces import Flushed, PageRun, Promised, Read, decision_of, tid_of
from hammer2_spec.vocabulary import MAXCLUSTER, BrefFlag

FOLLOWS: Final = "every_step_follows_the_proved_protocol"


class Stored(NamedTuple):
    """A master's disk, as the protocol sees it."""

    promised: Epoch
    tid: Tid
    content: Hashable
    """Every element of the directory and of the snapshots."""


@lru_cache(maxsize=2 * MAXCLUSTER)
def stored_in(image: Image) -> Stored:
    """Return the promise and the confirmed version in an image. To store a version also promises its epoch."""
    roots = dict(elements_in(image))
    live = roots.pop(dirhash(LABEL))
    tid = tid_of(live.tid)
    promised = max(promised_in(Disk(image).block_at(PROMISE_OFFSET, MIN_BLOCK_BYTES)), tid.epoch)
    return Stored(Epoch(promised), tid, (live._replace(tid=0), *(as_on_all_nodes(roots[key]) for key in sorted(roots))))


def as_on_all_nodes(snapshot: Element) -> Element:
    """A snapshot of the super-root has a copy of the live root, with the id and the type of one node."""
    if not (snapshot.flags & BrefFlag.PFSROOT and snapshot.content and snapshot.below is not None):
        return snapshot
    content = with_zeros(snapshot.content, OF_A_LIVE_ROOT if snapshot.key == dirhash(LABEL) else ())
    return snapshot._replace(content=content, below=tuple(map(as_on_all_nodes, snapshot.below)))


class _Event(NamedTuple):
    """Something that has happened within a step of the cluster."""

    name: str
    check: Callable[[], None]


class Follower:
    """Notes the events of a step, and checks them afterwards, because the engine would catch an error."""

    def __init__(self, masters: Sequence[Disk]) -> None:
        """Start with masters that all hold one version."""
        first = stored_in(masters[0].durable)
        self.run: Final = PageRun(len(masters), Flushed(0, first.tid, first.tid, frozenset()), first.promised)
        self.refusal = ""
        """The first event that is no sequence of the protocol's steps, and the reason. Later ones are not checked."""
        self._masters: Final = masters
        self._seen: Final[dict[int, Image]] = {}
        self._unchecked: Final = deque[_Event]()
        self._contents: Final = {first.tid: first.content}
        self._first_tids: Final = {first.content: first.tid}

    def watch(self, engine: SteppedEngine) -> None:
        """Follow a new engine. The run goes on across restarts, after which the engine's own state can be wrong."""
        control = engine.control
        self._is_mounted = engine.failures.is_mounted
        vars(control)["attempt"] = partial(self._attempt, control, control.attempt)
        engine.checks.append(partial(self._check_step, control))
        self._note_disks(control)

    def _attempt(
        self,
        control: Control,
        attempt: Callable[..., bool],
        action: str,
        *indices: int,
        **options: Any,  # noqa: ANN401 - passed on unchanged
    ) -> bool:
        if not attempt(action, *indices, **options):
            return False
        self._note_disks(control)
        if action == Action.PROMISE:
            master = indices[1]
            self._note(f"the promise of master {master}", self._check_promise, master, self._masters[master].durable)
        elif decision := decision_of(control, action, indices):
            name = "a read" if isinstance(decision, Read) else f"the commit of client {indices[0]}"
            self._note(name, self.run.follow, decision)
        return True

    def _note(self, name: str, check: Callable[..., None], *arguments: object) -> None:
        self._unchecked.append(_Event(name, partial(check, *arguments)))

    def _note_disks(self, control: Control) -> None:
        for master in self._connected(control):
            image = self._masters[master].durable
            if image is not self._seen.get(master):
                self._seen[master] = image
                self._note(f"the flush or mount of master {master}", self._check_disk, master, image)

    def _connected(self, control: Control) -> list[int]:
        nodes = control.state.nodes
        running = (master for master, disk in enumerate(self._masters) if disk.has_power)
        return [master for master in running if nodes[master].connected and self._is_mounted(master)]

    def _check_step(self, control: Control) -> None:
        self._note_disks(control)
        for master in self._connected(control):
            self._note(f"the engine's record of master {master}", self._check_record, control, master)
        while self._unchecked and not self.refusal:
            event = self._unchecked.popleft()
            try:
                event.check()
            except Violation as refusal:
                self.refusal = f"at {event.name}: {str(refusal).splitlines()[0]}"

    def _check_promise(self, master: int, image: Image) -> None:
        self.run.follow(Promised(master, stored_in(image).promised))

    def _check_disk(self, master: int, image: Image) -> None:
        promised, tid, content = stored_in(image)
        before = self.run.state.masters[master]
        require(promised >= before.promised, f"a promise never falls, but epoch {before.promised} became {promised}")
        is_unchanged = content == self._contents.setdefault(tid, content)
        if not is_unchanged and has_given_up_version(image):
            if tid != before.disk.tid:  # it has stored that version unseen, and no mount has succeeded since
                self.run.follow(Flushed(master, tid, self._first_tids[self._contents[tid]], frozenset()))
            state = self.run.state  # to the protocol the master keeps its version, so no majority may ever choose that
            newer = {number for number, other in enumerate(state.masters) if other.disk.tid > tid}
            require(is_majority(state, newer), f"version {shown(tid)} is given up, but too few have a newer one")
            return
        require(is_unchanged, f"a tid never changes its content, but version {shown(tid)} had another one before")
        if tid != before.disk.tid:
            self.run.follow(Flushed(master, tid, self._first_tids.setdefault(content, tid), frozenset()))

    def _check_record(self, control: Control, master: int) -> None:
        """The engine's guards use its record of a master. A mount sets that record outside the proved actions."""
        real, record = self.run.state.masters[master], control.now.node(master)
        recorded_tid = tid_of(record.durable_tid)
        if record.promised < real.promised or recorded_tid != real.disk.tid:
            raise Violation(
                f"it must have the master's version {shown(real.disk.tid)} and at least its promise of epoch "
                f"{real.promised}, but has version {shown(recorded_tid)} and epoch {record.promised}"
            )


class FollowedCluster(StrictCluster):
    """Its user asks for the verdict after its own checks, whose reports are closer to the client's view."""

    follower: Follower | None = None

    def require_the_protocol(self) -> None:
        """Raise AssertionError unless the protocol allows all steps so far."""
        if refusal := deref(self.follower).refusal:
            raise violation(FOLLOWS, refusal)

    def _start_engine(self, clients: int) -> None:
        super()._start_engine(clients)
        if self.follower is None:
            self.follower = Follower(self._disks[: self._engine.control.setup.masters])
        self.follower.watch(self._engine)
