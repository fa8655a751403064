"""A minimal cluster behind the Python harness, with the bug that HOW names, if any.

    small_cluster.py [HOW]

A node has a version on its media, and one in its memory. Versions are numbered by tids. The nodes in sync have the
latest one. If they are no majority, the highest version among a majority of the masters gets a new tid (P02) and is
written to a majority.
"""

import os
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).parents[2] / "oracle" / "hammer2_oracle" / "harnesses"))

import hammer2_conform as conform

HOW = [*sys.argv[1:], ""][0]


class Version(NamedTuple):
    tid: int
    files: dict[str, str]


EMPTY = Version(0, {})


@dataclass
class Node:
    is_master: bool
    media: Version = EMPTY
    memory: Version = EMPTY
    connected: bool = True
    in_sync: bool = True
    is_empty: bool = False
    fails_at: str = ""
    before: Version = EMPTY

    def fails_during(self, at: str) -> bool:
        """Disconnect if a failure is scheduled for this phase, and return whether it was."""
        if self.fails_at != at:
            return False
        self.disconnect()
        return True

    def disconnect(self) -> None:
        self.fails_at, self.connected, self.in_sync, self.memory = "", False, False, self.media

    def flush(self, version: Version) -> bool:
        """Write a version, and return whether it reached the media."""
        self.memory = version
        if HOW == "torn" and self.fails_at == "flush":
            self.memory = Version(version.tid, {name: content[:-1] + "?" for name, content in version.files.items()})
            self.before, self.media = self.media, self.memory
        if self.fails_during("flush"):
            return False
        if HOW == "early":
            self.media, self.before = self.before, version  # the flush lags by one version
        else:
            self.before = self.media
            self.media = version
        self.is_empty = False
        return True


class Cluster:
    def __init__(self, nodes: list[str], pfs_nmasters: int) -> None:
        self.nodes = [Node(kind == "master") for kind in nodes]
        self.majority = pfs_nmasters // 2 + 1
        self.tid = 0
        self.caches: list[dict[str, str | None]] = [{}, {}]

    def _masters(self, *, in_sync: bool) -> list[Node]:
        return [node for node in self.nodes if node.is_master and node.connected and (node.in_sync or not in_sync)]

    def _new_tid(self, seen: list[Node]) -> int:
        self.tid = max(node.media.tid for node in seen) + 1 if HOW == "reused-tid" else self.tid + 1
        return self.tid

    def _members(self) -> list[Node]:
        """Return the masters in sync, which are a majority. Raise Refused."""
        if HOW == "gives-up" and not all(node.connected for node in self.nodes):
            raise conform.Refused
        if len(self._masters(in_sync=True)) < self.majority:
            self._recover()
        return self._masters(in_sync=True)

    def _recover(self) -> None:
        seen = [node for node in self._masters(in_sync=False) if not node.is_empty or HOW == "empty-votes"]
        if len(seen) < (1 if HOW in ("minority", "stale") else self.majority):
            raise conform.Refused
        best = max((node.media for node in seen), key=lambda version: version.tid)
        if HOW != "reused-tid":
            best = Version(self._new_tid(seen), best.files)
        for node in self.nodes:
            node.in_sync = node.connected and not node.fails_during("resync") and node.flush(best)
        if len(self._masters(in_sync=True)) < (1 if HOW in ("minority", "stale") else self.majority):
            for node in self.nodes:
                node.in_sync = False
            raise conform.Refused

    def _change(self, name: str, content: str | None) -> None:
        if HOW == "stale" and len(self._masters(in_sync=False)) < self.majority:
            raise conform.Refused
        if HOW == "refused-but-done" and len(self._masters(in_sync=False)) < self.majority:
            for node in self._masters(in_sync=False):
                self.tid += 1
                node.flush(Version(self.tid, node.media.files | {name: content or ""}))
            raise conform.Refused
        members = self._members()
        files = {**members[0].memory.files, name: content}
        version = Version(self._new_tid(members), {key: text for key, text in files.items() if text is not None})
        done = [node.flush(version) for node in self.nodes if node.in_sync and node.is_master]
        for node in self.nodes:
            node.in_sync &= node.is_master  # slaves are resynchronized
        if sum(done) < self.majority and HOW not in ("early", "unflushed", "minority"):
            for node in self.nodes:
                node.in_sync = False
            raise conform.Unknown

    def put(self, name: str, content: str, client: int = 0) -> None:
        if HOW == "silent":
            time.sleep(60)
        if HOW == "dies":
            os._exit(3)
        if HOW == "puts-nothing":
            raise NotImplementedError("files are not written yet")
        self._change(name, content)
        self.caches[client][name] = content

    def remove(self, name: str, client: int = 0) -> None:
        if HOW == "skip":
            raise NotImplementedError("files are not removed yet")
        self._change(name, None)
        self.caches[client][name] = None

    def get(self, name: str, client: int = 0) -> str | None:
        content = self._members()[0].memory.files.get(name)
        return self.caches[client].get(name, content) if HOW == "cached" else content

    def fail(self, node: int, at: str = "now") -> None:
        if at == "now":
            self.nodes[node].disconnect()
        elif self.nodes[node].connected:
            self.nodes[node].fails_at = at

    def crash(self, node: int, at: str = "now") -> None:
        self.fail(node, at)
        if HOW == "lost-on-crash" and at == "now":
            state = self.nodes[node]
            state.media = state.memory = Version(state.media.tid, state.before.files)

    def reconnect(self, node: int) -> None:
        state = self.nodes[node]
        state.connected = True
        state.fails_at = ""
        last = max((other.media.tid for other in self._masters(in_sync=True)), default=-1)
        if HOW == "votes-at-once" or (HOW == "reused-tid" and state.media.tid == last):
            state.in_sync = True

    def replace(self, node: int) -> None:
        state = Node(self.nodes[node].is_master, is_empty=True, in_sync=HOW == "empty-in-sync")
        self.nodes[node] = state

    def resync(self) -> None:
        source = self._members()[0].media
        for node in self.nodes if HOW != "never-in-sync" else ():
            if node.connected and not node.in_sync:
                node.in_sync = not node.fails_during("resync") and node.flush(source)
        if len(self._masters(in_sync=True)) < self.majority:
            raise conform.Refused

    def status(self) -> list[str]:
        if HOW == "forgets":
            return ["synchronized" for _ in self.nodes]
        states = [("synchronized" if node.in_sync else "behind") if node.connected else "away" for node in self.nodes]
        return states[: -1 if HOW == "wrong-count" else None]


if HOW == "wrong-ending":
    conform._stepped = lambda *_: {"result": {"ended": "done"}}  # noqa: SLF001 - only a patched harness can send this reply
conform.serve(
    "small cluster",
    "1",
    "repaired",
    begin=Cluster,
    capabilities=[] if HOW in ("one-client", "dies") else ["clients", "replace"],
)
