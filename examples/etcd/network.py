"""Loopback proxies for the peer traffic of etcd, which can block each direction of each link."""

# ruff: noqa: INP001 - part of a script

import re
import socket
import threading
from collections.abc import Iterable
from contextlib import suppress

HOST = "127.0.0.1"
SENDER = re.compile(rb"^x-peerurls: http://[^:]+:(\d+)", re.IGNORECASE | re.MULTILINE)
"""The header in which a member names its own peer URL."""


class Network:
    """One proxy in front of each member. Blocked data is delayed until the link heals, as with TCP."""

    def __init__(self, targets: list[int]) -> None:
        self._targets = targets
        self._cut: set[tuple[int | None, int | None]] = set()
        self._changed = threading.Condition()
        listeners = [socket.create_server((HOST, 0)) for _ in targets]
        self.ports: list[int] = [listener.getsockname()[1] for listener in listeners]
        for node, listener in enumerate(listeners):
            threading.Thread(target=self._accept, args=(listener, node), daemon=True).start()

    def cut(self, links: Iterable[Iterable[int]]) -> None:
        """Block exactly these (sender, receiver) links."""
        with self._changed:
            self._cut = {(sender, receiver) for sender, receiver in links}
            self._changed.notify_all()

    def _accept(self, listener: socket.socket, node: int) -> None:
        while True:
            threading.Thread(target=self._serve, args=(listener.accept()[0], node), daemon=True).start()

    def _serve(self, caller: socket.socket, node: int) -> None:
        with suppress(OSError), caller, socket.create_connection((HOST, self._targets[node])) as member:
            request = b""
            while b"\r\n\r\n" not in request and (data := caller.recv(65536)):
                request += data
            # Requests without the header are health probes, which carry no Raft messages.
            peer = self.ports.index(int(match[1])) if (match := SENDER.search(request)) else None
            back = threading.Thread(target=self._pump, args=(member, caller, (node, peer), b""), daemon=True)
            back.start()
            self._pump(caller, member, (peer, node), request)
            back.join()

    def _pump(
        self, source: socket.socket, sink: socket.socket, link: tuple[int | None, int | None], data: bytes
    ) -> None:
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := data or source.recv(65536):
                with self._changed:
                    self._changed.wait_for(lambda: link not in self._cut)
                sink.sendall(data)
                data = b""
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
