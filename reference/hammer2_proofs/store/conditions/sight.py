"""What the store and ``rescue`` can read from some disks. Looking changes nothing, because it works on a copy."""

import tempfile
from collections.abc import Hashable, Iterable
from contextlib import suppress
from functools import cached_property
from typing import Final, NamedTuple

import hammer2_cluster
from hammer2_cluster.replication.errors import ClusterError, NotFoundError
from hammer2_cluster.store.api.reader import Reader
from hammer2_proofs.store.conditions.disks import Disks, fingerprint
from hammer2_proofs.store.stateful.simulator.images import Image

Answers = dict[str, bytes | None]
"""The content of each name that could be read, or None if the answer was that there is no such file."""


def _answers(reader: Reader, names: Iterable[str], snapshot: str | None = None) -> Answers:
    answers: Answers = {}
    for name in names:
        try:
            answers[name] = reader.get(name, snapshot=snapshot)
        except NotFoundError:
            answers[name] = None
        except ClusterError:
            continue
    return answers


def _in_snapshots(reader: Reader, names: Iterable[str]) -> set[bytes | None]:
    contents: set[bytes | None] = set()
    with suppress(ClusterError):
        for label in reader.snapshots():
            contents.update(_answers(reader, names, label).values())
    return contents


class Rescued(NamedTuple):
    """What ``rescue`` reads from one image."""

    live: Answers
    in_snapshots: set[bytes | None]

    @property
    def contents(self) -> set[bytes | None]:
        """All of it, without the names."""
        return {*self.live.values(), *self.in_snapshots}


class Observer:
    """Looks at disks, and remembers the results: many calls leave the same images."""

    def __init__(self, names: Iterable[str]) -> None:
        """Look for files with these names."""
        self.names: Final = sorted(names)
        self._sights: Final[dict[Hashable, Sight]] = {}
        self._rescued: Final[dict[Hashable, Rescued]] = {}

    def look_at(self, disks: Disks) -> "Sight":
        """Return what can be read from the disks as they are now."""
        if (key := disks.fingerprint()) not in self._sights:
            self._sights[key] = Sight(self, disks.copy())
        return self._sights[key]

    def rescue(self, image: Image) -> Rescued:
        """Return what ``rescue`` reads from an image."""
        if (key := fingerprint(image)) not in self._rescued:
            self._rescued[key] = Rescued({}, set())
            with tempfile.NamedTemporaryFile(suffix=".img") as file:
                for start, chunk in image.chunks.items():
                    file.seek(start)
                    file.write(chunk)
                file.truncate(image.size)
                file.flush()
                with suppress(ClusterError), hammer2_cluster.rescue(file.name) as alone:
                    self._rescued[key] = Rescued(_answers(alone, self.names), _in_snapshots(alone, self.names))
        return self._rescued[key]


class Sight:
    """The readable content at one moment. Images are rescued only for content that the store does not serve."""

    def __init__(self, observer: Observer, disks: Disks) -> None:
        """Read every name through the store."""
        self._observer: Final = observer
        self._disks: Final = disks
        self.served: Answers = {}
        with suppress(ClusterError), disks.copy().opened() as cluster:
            cluster.snapshots()  # without a quorum, one refusal stands for all
            self.served = _answers(cluster, observer.names)

    @cached_property
    def _served_in_snapshots(self) -> set[bytes | None]:
        with suppress(ClusterError), self._disks.copy().opened() as cluster:
            return _in_snapshots(cluster, self._observer.names)
        return set()

    def has(self, content: bytes) -> bool:
        """Return whether the store or ``rescue`` reads this content under some name, live or in a snapshot."""
        if content in self.served.values():
            return True
        if any(content in self._observer.rescue(image).contents for image in self._disks.at_hand()):
            return True
        return content in self._served_in_snapshots
