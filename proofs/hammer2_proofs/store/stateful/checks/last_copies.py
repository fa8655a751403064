"""The promise of recovery: acknowledged content that the store or ``rescue`` can read stays readable.

Only a removal, or a replacement whose content can be read, lets the store give content up. So a node must keep a
replaced file for as long as its successor is damaged everywhere. It does that in a *recovered* snapshot, which nobody
has asked for. The promise holds without a majority too. A node that is switched off may never return, so its copies
do not count.

Each block of a test file starts with a *marker*, which identifies it on any disk. While the outcome of a change is
open, the model allows several contents of the store; any one of them can release a file.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

from hammer2_cluster.core import timing
from hammer2_proofs.store.stateful.model import Change, Contents, Promise, shown_content, shown_file
from hammer2_proofs.store.stateful.simulator.audit import Disk, Version
from hammer2_proofs.store.stateful.simulator.contents import markers_of
from hammer2_proofs.store.stateful.simulator.drives import Drive
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultHistory, FaultKind
from hammer2_proofs.store.stateful.simulator.world import World

PROMISE: Final = Promise(
    "no read, refused change or repair makes acknowledged content unreadable that the store or rescue could read"
)
NO_NEEDLESS_SNAPSHOT: Final = Promise("the store makes a snapshot of its own only for damage that it cannot repair")


def _versions_on(disks: Iterable[Disk]) -> list[Version]:
    return [version for disk in disks for version in (disk.version, disk.prepared) if version]


def _is_readable(content: bytes, versions: Sequence[Version]) -> bool:
    """Return whether one of these versions has a file's inode and tables, and together they have its blocks."""
    has_blocks = all(any(marker in version.markers for version in versions) for marker in markers_of(content))
    return has_blocks and any(version.inodes_leading_to(content) for version in versions)


class LastCopies:
    """Follows each change that the store makes to a disk, while any disk is damaged.

    Without damage, ``Majorities`` requires more: a copy on every majority.
    """

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Follow a world."""
        self._world: Final = world
        self._history: Final = history
        self._places: dict[bytes, set[tuple[str, str]]] = {}
        """For each acknowledged content that was not removed, the oldest first: the files that had it last."""
        self._most_files: Final = Counter[bytes]()
        """For each content, the most files that have had it at once."""
        self._as_prepared: Final[dict[int, Version]] = {}
        """Each node's last version as it was stored, before any damage."""
        self._recovered_labels: Final[set[str]] = set()
        self._note_contents()
        world.events.answered.listeners.append(self._answered)
        world.events.synced.listeners.append(self._synced)
        world.events.prepared.listeners.append(self._prepared)

    def release_replaced_content(self) -> None:
        """Note that the operator gives up all content that the store no longer serves."""
        self._places.clear()
        self._note_contents()

    def _answered(self, _: Change) -> None:
        self._note_contents()

    def _note_contents(self) -> None:
        possible = self._world.model.possible()
        places: dict[bytes, set[tuple[str, str]]] = {}
        for contents in possible:
            for key, data in contents.items():
                places.setdefault(data, set()).add(key)
            for data, files in Counter(contents.values()).items():
                self._most_files[data] = max(self._most_files[data], files)
        certain = set.intersection(*({*contents.values()} for contents in possible))
        for data, keys in [*self._places.items()]:
            if data in places:
                keys.update(places[data])
            elif any(key not in contents for key in keys for contents in possible):
                del self._places[data]
        self._places |= {data: places[data] for data in certain if markers_of(data)}

    def _synced(self, drive: Drive, before: Disk) -> None:
        world = self._world
        node = world.site.node_of(drive) if self._history.has_damage else None
        if node is None or before.version.header == drive.disk.version.header:
            return
        others = _versions_on(world.disk(n) for n in world.nodes if n != node and n not in world.site.gone)
        remaining = [*_versions_on([drive.disk]), *others]
        # A mount may only confirm a version that the node had stored whole. Damage since then is no act of the store.
        stored = self._as_prepared.get(node)
        successors = [*remaining, stored] if stored and stored.header == drive.disk.version.header else remaining
        self._release_targets_of_damaged_moves([before.version, *others])
        possible = world.model.possible()
        for data, keys in self._places.items():
            is_current = all(data in contents.values() for contents in possible)
            sources = [before.version, *others] if is_current and self._can_combine_disks() else [before.version]
            if _is_readable(data, sources) and not _is_readable(data, remaining):
                without_it = (contents for contents in possible if not self._is_still_owed(data, contents, sources))
                PROMISE.require(
                    any(self._is_released(data, contents, successors) for contents in without_it),
                    f"node {node} has dropped the last good copy of {shown_file(min(keys))} with "
                    f"{shown_content(data)}; it had to keep that copy until another node or a later version was whole",
                )

    def _can_combine_disks(self) -> bool:
        """Return whether the store can surely read a file of which each disk has only a part."""
        world = self._world
        has_sound_majority = len({*world.masters} - self._history.decayed) >= world.majority
        return has_sound_majority or not self._history.since(world.now)

    def _is_still_owed(self, data: bytes, contents: Contents, before: Sequence[Version]) -> bool:
        """Return whether a file has this content, unless only an equal file that has gone could be read."""
        names = [name for (_, name), held in contents.items() if held == data]
        if not names or len(names) >= self._most_files[data]:
            return bool(names)
        return any(inode.name in names for version in before for inode in version.inodes_leading_to(data))

    def _is_released(self, data: bytes, contents: Contents, versions: Sequence[Version]) -> bool:
        """Return whether these contents have removed a file, or replaced it with one that can be read."""
        keys = {key for key in self._places[data] if contents.get(key) != data}
        in_order = [*self._places]
        later = [other for other in in_order[in_order.index(data) + 1 :] if not keys.isdisjoint(self._places[other])]
        successors = [*later, *(contents[key] for key in keys if key in contents)]
        return not keys <= contents.keys() or any(_is_readable(successor, versions) for successor in successors)

    def _release_targets_of_damaged_moves(self, versions: Sequence[Version]) -> None:
        """A user who renames a damaged file over another removes that one."""
        possible = self._world.model.possible()
        for move in (call.request for call in self._world.calls if call.request and call.request.kind == "move"):
            moved = [contents["", move.name] for contents in possible if ("", move.name) in contents]
            if not all(_is_readable(data, versions) for data in moved):
                self._places = {data: keys for data, keys in self._places.items() if ("", move.new_name) not in keys}

    def _prepared(self, node: int, version: Version) -> None:
        history = self._history
        self._as_prepared[node] = version
        for label in version.recovered.keys() - self._recovered_labels:
            self._recovered_labels.add(label)
            self._world.events.met(Rare.RECOVERED_SNAPSHOT)
            had_read_errors = history.has_had(self._world.now - timing.ANSWER_SECONDS, FaultKind.READS)
            may_lack_copies = history.lost or history.worn or history.has_had_faults
            NO_NEEDLESS_SNAPSHOT.require(
                had_read_errors or (history.has_damage and may_lack_copies),
                f"node {node} gets the snapshot {label!r}, although every block has a good copy",
            )
