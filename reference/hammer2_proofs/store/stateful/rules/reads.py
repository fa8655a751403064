"""The reads of the API, each with the test of whether its answer fits the contents of a version.

While changes are in progress, the model allows several contents of the store, so a read has no single right answer.
``perform`` makes the call, and the model then tries ``fits`` on each candidate. Contents are keyed by snapshot label
and file name. Live files have the empty label, and the empty name marks a snapshot itself.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from hammer2_cluster.core import host
from hammer2_cluster.replication.errors import DamagedError, NotFoundError
from hammer2_cluster.store.api.reader import Reader
from hammer2_proofs.common.promises import require
from hammer2_proofs.store.stateful.model import Contents, shown_content
from hammer2_proofs.store.stateful.rules.streams import Consumer
from hammer2_proofs.store.stateful.simulator.contents import RECOVERED, SOFT

METHODS: Final = ("get", "download", "size", "listing", "names", "snapshots")


class Listed(NamedTuple):
    """The answer of ``listing``."""

    sizes: dict[str, int]
    damaged: list[str]


class Read(NamedTuple):
    """One call of a reader."""

    method: str
    label: str = ""
    """The label of the snapshot to read, or the empty string for the live files."""
    name: str = ""
    pause: float = 0
    """The seconds that a download's consumer takes for each piece."""
    has_slow_target: bool = False
    """Whether each write of a download takes time."""

    def perform(self, reader: Reader, timeout: float | None = None) -> object:
        """Return the answer. Raises ClusterError."""
        snapshot = self.label or None
        match self.method:
            case "get":
                return reader.get(self.name, snapshot=snapshot, timeout=timeout)
            case "download":
                return self._download(reader, timeout)
            case "size":
                return reader.size(self.name, snapshot=snapshot, timeout=timeout)
            case "listing":
                sizes, damaged, _ = reader.listing(snapshot=snapshot, timeout=timeout)
                ordinary = {name.decode(): size for name, size in sizes.items() if not name.startswith(SOFT.encode())}
                return Listed(ordinary, [*map(bytes.decode, damaged)])
            case "names":
                return [name for name in reader.names(snapshot=snapshot, timeout=timeout) if not name.startswith(SOFT)]
            case "snapshots":
                return [label for label in reader.snapshots(timeout=timeout) if not label.startswith(RECOVERED)]
        raise ValueError(f"a read is one of {', '.join(METHODS)}, not {self.method!r}")

    def _download(self, reader: Reader, timeout: float | None) -> bytes:
        consumer = Consumer(is_short=not self.pause, is_slow=self.has_slow_target)
        lengths = []

        def progress(length: int) -> None:
            lengths.append(length)
            host.current().sleep(self.pause)

        reader.download(self.name, consumer, snapshot=self.label or None, timeout=timeout, progress=progress)
        require(sum(lengths) == len(consumer.content), f"a download of {len(consumer.content)} bytes reports {lengths}")
        return bytes(consumer.content)

    def fits(
        self, answer: object, may_be_damaged: Callable[[tuple[str, str], bytes], bool], contents: Contents
    ) -> bool:
        """Return whether these contents give this answer or error. ``may_be_damaged`` permits an unreadable file."""
        labels = sorted(label for label, name in contents if not name)
        files = {name: data for (label, name), data in contents.items() if label == self.label and name}
        is_of_file = self.method in ("get", "download", "size")
        if isinstance(answer, DamagedError):
            data = files.get(self.name, b"") if is_of_file else b""
            return may_be_damaged((self.label, self.name), data)
        if self.method == "snapshots":
            return answer == labels
        if (self.label and self.label not in labels) or (is_of_file and self.name not in files):
            return isinstance(answer, NotFoundError)
        if isinstance(answer, NotFoundError):
            return False
        if isinstance(answer, Listed):
            excused = {name for name, data in files.items() if may_be_damaged((self.label, name), data)}
            sizes = {name: len(data) for name, data in files.items() if name in answer.sizes or name not in excused}
            is_all_named = len(answer.sizes) + len(answer.damaged) == len(files)
            is_table_lost = bool(answer.damaged) and may_be_damaged((self.label, ""), b"")
            return answer.sizes == sizes and (is_all_named or is_table_lost)
        if self.method == "names":
            return answer == sorted(files) or may_be_damaged((self.label, ""), b"")
        return answer == (len(files[self.name]) if self.method == "size" else files[self.name])

    def describe(self, answer: object) -> str:
        """Return the call and its answer, for a message."""
        shown = shown_content(answer) if isinstance(answer, bytes) else repr(answer)
        return f"{self.method}({self.label}/{self.name}) = {shown}"

    def expected(self, contents: Contents) -> str:
        """Describe the answer that these contents give."""
        if self.method == "snapshots":
            return str(sorted(label for label, name in contents if not name))
        if self.label and (self.label, "") not in contents:
            return "no such snapshot"
        files = {name: data for (label, name), data in sorted(contents.items()) if label == self.label and name}
        if self.method in ("listing", "names"):
            return str({name: len(data) for name, data in files.items()})
        return shown_content(files[self.name]) if self.name in files else "no such file"
