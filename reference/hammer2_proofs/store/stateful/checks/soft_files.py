"""The promises of a soft master, judged by the disks. They share no code with the store's merge.

The healer may merge at any moment, which the model of the other files cannot express. So the files that soft writes
touch have names of their own, and this checker follows them from each version to the next. Each write has a content of
its own. A *rival* is an ordinary put to such a name. A version is known by its last write, which a restamp keeps.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from enum import Enum, auto
from itertools import pairwise
from typing import Final, NamedTuple

from hammer2_cluster.storage.tree.lineage import last_write
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.model import shown_content
from hammer2_proofs.store.stateful.simulator.audit import Version
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultHistory, FaultKind
from hammer2_proofs.store.stateful.simulator.process import Process
from hammer2_proofs.store.stateful.simulator.world import World

NEVER_VOTES: Final = Promise("a tid means the same files on a soft master as on the masters")
READABLE: Final = Promise("a soft write stays readable until it is merged")
ONCE: Final = Promise("a soft write takes effect exactly once")
SEEN: Final = Promise("a merge overwrites nothing that its writer has not seen")

Content = bytes | None
"""None stands for no file."""


class Outcome(Enum):
    """What the caller of a soft write knows."""

    UNKNOWN = auto()
    ACKNOWLEDGED = auto()
    REFUSED = auto()


@dataclass(eq=False)
class SoftWrite:
    """One call of ``put`` or ``remove`` on the soft master."""

    name: str
    content: Content
    client: int
    outcome: Outcome = Outcome.UNKNOWN
    bases: set[Content] = field(default_factory=set)
    """Its client's last soft read of the name, and its process's last ordinary put."""


class _Ancestry(NamedTuple):
    """The soft files of a version, and all contents that they have had up to it."""

    files: dict[str, Content]
    contents: frozenset[Content]


def _shown(content: Content) -> str:
    return "no file" if content is None else shown_content(content)


class SoftFiles:
    """Follows the soft writes, until a rule destroys or damages a disk that they rely on."""

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Follow a world."""
        self._world: Final = world
        self._history: Final = history
        self._writes: Final[dict[str, list[SoftWrite]]] = defaultdict(list)
        self._rivals: Final[dict[str, set[bytes]]] = defaultdict(set)
        self._last_puts: Final[dict[tuple[Process, str], bytes]] = {}
        self._last_reads: Final[dict[tuple[int, str], bytes]] = {}
        """By client, because they outlast its process."""
        self._ancestries: Final = {_id_of(world.disk(0).version): _Ancestry({}, frozenset())}
        self._is_followed = world.soft_node is not None
        world.events.prepared.listeners.append(self._prepared)
        world.events.replaced.listeners.append(self._replaced)
        world.events.restarted.listeners.append(self._restarted)

    # ---- the calls

    def begin(self, name: str, content: Content, client: int) -> SoftWrite:
        """Record a soft write that may take effect from now on. The caller sets its outcome."""
        process = self._world.site.clients[client].process
        bases = {self._last_reads.get((client, name)), self._last_puts.get((process, name))}
        write = SoftWrite(name, content, client, bases=bases)
        self._writes[name].append(write)
        return write

    def note_read(self, name: str, content: bytes, client: int) -> None:
        """Record that a client has read a content from the soft master."""
        self._last_reads[client, name] = content

    def note_rival(self, name: str, content: bytes) -> None:
        """Record an ordinary put that may take effect from now on."""
        self._rivals[name].add(content)

    def note_acknowledged_rival(self, name: str, content: bytes, process: Process) -> None:
        """Record that a process knows the content of its own ordinary put."""
        self._last_puts[process, name] = content

    def _candidates(self, name: str) -> list[SoftWrite]:
        """Return the writes that may be the last: the last acknowledged one, and the later ones of unknown outcome."""
        candidates: list[SoftWrite] = []
        for write in self._writes[name]:
            if write.outcome is Outcome.ACKNOWLEDGED:
                candidates = [write]
            elif write.outcome is Outcome.UNKNOWN:
                candidates.append(write)
        return candidates

    def _is_contested(self, name: str) -> bool:
        """Return whether a name may have had a content that its next soft writer knew nothing of."""
        writes = [write for write in self._writes[name] if write.outcome is not Outcome.REFUSED]
        return bool(self._rivals[name]) or any(
            write.client != following.client or write.outcome is Outcome.UNKNOWN
            for write, following in pairwise(writes)
        )

    def check_read(self, name: str, content: Content, versions: list[Version]) -> None:
        """Check the result of a soft read, given the node's versions before and after it."""
        candidates = self._candidates(name)
        if not self._is_followed or content in (write.content for write in candidates):
            return
        is_merged = any(self._has_last_write(version, name) for version in versions)
        is_stored = content in self._rivals[name] or any(
            version.soft_files.get(name) == content for version in versions
        )
        expected = " or ".join(_shown(write.content) for write in candidates)
        READABLE.require(
            is_merged and is_stored, f"the soft master shows {_shown(content)} as {name!r}, not {expected}"
        )

    def check_merged(self) -> None:
        """After a merge has returned: the last version has dealt with every acknowledged write."""
        newest = max((self._world.disk(n).version for n in self._world.masters), key=lambda version: version.tid)
        for name in [*self._writes] if self._is_followed else ():
            ONCE.require(self._has_last_write(newest, name), f"a merge has left out the last soft write to {name!r}")
            has_copy = any(other.startswith(f"{name}.") for other in newest.soft_files)
            SEEN.require(self._is_contested(name) or not has_copy, f"{name!r} has a conflict, although it has no rival")
            if has_copy:
                self._world.events.met(Rare.SOFT_CONFLICT)

    def _has_last_write(self, version: Version, name: str) -> bool:
        """Return whether a version has the last write to a name, if one was acknowledged. A rival defeats a removal."""
        candidates = self._candidates(name)
        if not candidates or candidates[0].outcome is not Outcome.ACKNOWLEDGED:
            return True
        files, contents = self._ancestries.get(_id_of(version), _Ancestry({}, frozenset()))
        is_removed = name not in files or self._is_contested(name)
        return any(is_removed if write.content is None else write.content in contents for write in candidates)

    # ---- the disks

    def _restarted(self) -> None:
        if self._history.worn or self._world.soft_node in self._history.restored:
            self._is_followed = False

    def _replaced(self, node: int) -> None:
        """An operator who takes an image away gives up its soft writes."""
        episodes = self._history.since(self._world.now - 1)
        faults = {episode.trouble for episode in episodes if episode.node == node}
        is_local = node not in self._world.site.served
        if node == self._world.soft_node and (
            FaultKind.DELETION in faults or (is_local and FaultKind.ABSENCE in faults)
        ):
            self._is_followed = False

    def _prepared(self, node: int, version: Version) -> None:
        files = version.soft_files
        if not self._is_followed or not version.tid or None in files.values():
            return
        if (known := self._ancestries.get(_id_of(version))) is not None:
            NEVER_VOTES.require(known.files == files, f"node {node} gets other soft files for tid {version.tid}")
            return
        disk = self._world.disk(node)
        before = self._ancestries[_id_of(disk.prepared or disk.version)]
        self._check_commit(before, files)
        self._ancestries[_id_of(version)] = _Ancestry(files, before.contents.union(files.values()))

    def _check_commit(self, before: _Ancestry, files: dict[str, Content]) -> None:
        refused = {
            write.content for writes in self._writes.values() for write in writes if write.outcome is Outcome.REFUSED
        }
        for content in Counter(files.values()) - Counter(before.files.values()):
            ONCE.require(content not in before.contents, f"a commit stores {_shown(content)} a second time")
            ONCE.require(content not in refused, f"a commit stores the refused {_shown(content)}")
        for name, old in before.files.items():
            if files.get(name) != old and files.get(name) not in self._rivals[name]:
                seen = {base for write in self._writes[name] for base in (write.content, *write.bases)}
                SEEN.require(old in seen, f"a merge replaces {_shown(old)} in {name!r} with {_shown(files.get(name))}")


def _id_of(version: Version) -> int:
    return last_write(version.header.lineage)
