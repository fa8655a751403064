"""The round trips of a small get after another client's put, on nodes 100 ms away."""

import os
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from unittest.mock import patch

import msgspec

import hammer2_cluster
from bench import Figure
from bench._nodes import Proxy, served
from hammer2_cluster.store.network.messages import Envelope
from hammer2_cluster.store.network.sockets import SocketLink

ROUND_TRIP_SECONDS = 0.1
GETS = 10
FILE_BYTES = 3000
"""Too large for the inode, so that a data block is read too."""


class _Chain:
    """The longest chain of requests in which each was sent after the reply to the one before, at whichever node."""

    def __init__(self) -> None:
        self.length = 0
        self._places: dict[tuple[SocketLink, int], int] = {}
        """The place of each request in its chain."""

    def sent(self, link: SocketLink, frame: bytes) -> None:
        self._places[link, msgspec.msgpack.decode(frame, type=Envelope).number] = self.length + 1

    def received(self, link: SocketLink, frame: bytes) -> None:
        place = self._places.get((link, msgspec.msgpack.decode(frame, type=Envelope).number), 0)
        self.length = max(self.length, place)


@contextmanager
def _counting() -> Iterator[_Chain]:
    """Watch all links of this process."""
    chain = _Chain()
    send, receive = SocketLink.send, SocketLink.receive

    def counted_send(link: SocketLink, frame: bytes) -> None:
        chain.sent(link, frame)
        send(link, frame)

    def counted_receive(link: SocketLink, seconds: float) -> bytes | None:
        if (frame := receive(link, seconds)) is not None:
            chain.received(link, frame)
        return frame

    with patch.multiple(SocketLink, send=counted_send, receive=counted_receive):
        yield chain


def _round_trips(writer: hammer2_cluster.Cluster, reader: hammer2_cluster.Cluster, name: str) -> int:
    content = os.urandom(FILE_BYTES)
    writer.put(name, content)
    time.sleep(2 * ROUND_TRIP_SECONDS)  # the last node finishes the put
    with _counting() as chain:
        if reader.get(name) != content:
            raise AssertionError("the get returned other bytes")
    return chain.length


def figures() -> Iterator[Figure]:
    """Measure three node processes, which the reader reaches through proxies."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        near, far = Path(name) / "near", Path(name) / "far"
        for number, node in enumerate(stack.enter_context(served(near))):
            proxy = stack.enter_context(closing(Proxy(node.address)))
            hammer2_cluster.attach(far, number, proxy.address, keys=node.keys)
            proxy.delay = ROUND_TRIP_SECONDS
        # Neither client has a healer, whose requests would be counted.
        writer = stack.enter_context(hammer2_cluster.open(near, auto_resync=False))
        reader = stack.enter_context(hammer2_cluster.open(far, read_only=True))
        reader.names()
        for files in (GETS, 1000):
            writer.put_many({f"file {number}": b"old" for number in range(files)})
            trips = [_round_trips(writer, reader, f"file {number * files // GETS}") for number in range(GETS)]
            mean = sum(trips) / GETS
            yield Figure(f"get after another client's put, among {files:,} files", mean, "round trips", at_most=6)
