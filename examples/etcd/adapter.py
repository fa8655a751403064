"""Test a three-member etcd on loopback with ``hammer2-cluster conform``.

    hammer2-cluster harness python examples/etcd
    hammer2-cluster conform --examples 0 -- python examples/etcd/adapter.py [--serializable]

Each read or change is one request, without retries. A change that times out is reported as unknown.
"""

# ruff: noqa: INP001, S603, S607 - a script, which runs the installed etcd

import argparse
import atexit
import json
import signal
import socket
import subprocess
import tempfile
import time
from base64 import b64decode, b64encode
from contextlib import ExitStack, closing
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from typing import Any

from hammer2_conform import Refused, Unknown, serve
from network import HOST, Network

MEMBERS = 3
REQUEST_SECONDS = 0.5
RESYNC_SECONDS = 8
START_ATTEMPTS = 6
"""On a busy disk, the first start can take longer than a resync may."""
REMOVE_ON_EXIT = ("/bin/sh", "-c", 'read -r _; sleep 1; rm -rf "$0"')
"""Removes a directory when its input closes, which also works if the oracle kills the adapter."""


def free_ports(count: int) -> list[int]:
    """Return distinct loopback ports that are unused now."""
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(count)]


class Etcd:
    """The cluster. Its members start once; each scenario gets a key prefix of its own."""

    def __init__(self, *, serializable: bool) -> None:
        self._serializable = serializable
        self._scenario = 0
        self._directory = tempfile.mkdtemp(prefix="conform-etcd-")
        self._cleaner = subprocess.Popen(
            [*REMOVE_ON_EXIT, self._directory], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, start_new_session=True
        )
        ports = free_ports(2 * MEMBERS)
        self._client_ports = ports[:MEMBERS]
        self._peer_ports = ports[MEMBERS:]
        self._network = Network(self._peer_ports)
        self._running: dict[int, subprocess.Popen[bytes]] = {}
        for node in range(MEMBERS):
            atexit.register(self.crash, node)

    def begin(self, nodes: list[str], pfs_nmasters: int) -> "Etcd":
        """Start a scenario with all members up and no keys."""
        if nodes != ["master"] * MEMBERS or pfs_nmasters != MEMBERS:
            raise NotImplementedError(f"the adapter runs exactly {MEMBERS} masters")
        self._scenario += 1
        self.heal()
        for _ in range(START_ATTEMPTS):
            for node in range(MEMBERS):
                if node in self._running and self._running[node].poll() is not None:
                    self.crash(node)  # it has ended by itself, as when a connection has held its port for a moment
                self.reconnect(node)
            if "behind" not in self.status():
                return self
        raise RuntimeError(f"etcd has not started within {START_ATTEMPTS * RESYNC_SECONDS} seconds")

    def put(self, name: str, content: str, client: int = 0) -> None:
        """Store a value."""
        self._request(self._member(client), "put", name, value=b64encode(content.encode()).decode())

    def remove(self, name: str, client: int = 0) -> None:
        """Delete a key."""
        self._request(self._member(client), "deleterange", name)

    def get(self, name: str, client: int = 0) -> str | None:
        """Read a value."""
        try:
            found = self._request(self._member(client), "range", name, serializable=self._serializable).get("kvs")
        except Unknown:
            raise Refused from None
        return b64decode(found[0]["value"]).decode() if found else None

    def crash(self, node: int, at: str = "now") -> None:
        """Kill a member."""
        if at != "now":
            raise NotImplementedError(f"etcd cannot be stopped at its next {at}")
        if process := self._running.pop(node, None):
            process.kill()
            process.wait()

    fail = crash

    def reconnect(self, node: int) -> None:
        """Start a member, unless it is running."""
        if node in self._running:
            return
        peers = [f"http://{HOST}:{port}" for port in self._network.ports]
        options = {
            "name": node,
            "data-dir": f"{self._directory}/{node}",
            "listen-client-urls": f"http://{HOST}:{self._client_ports[node]}",
            "advertise-client-urls": f"http://{HOST}:{self._client_ports[node]}",
            "listen-peer-urls": f"http://{HOST}:{self._peer_ports[node]}",
            "initial-advertise-peer-urls": peers[node],
            "initial-cluster": ",".join(f"{n}={url}" for n, url in enumerate(peers)),
            "heartbeat-interval": 30,
            "election-timeout": 300,
        }
        command = ["etcd", *(f"--{name}={value}" for name, value in options.items())]
        self._running[node] = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )

    def partition(self, cut: list[list[int]]) -> None:
        """Block links between members."""
        self._network.cut(cut)

    def heal(self) -> None:
        """Restore all links."""
        self._network.cut([])

    def pause(self, node: int) -> None:
        """Freeze a member."""
        self._running[node].send_signal(signal.SIGSTOP)

    def resume(self, node: int) -> None:
        """Let a frozen member continue."""
        self._running[node].send_signal(signal.SIGCONT)

    def resync(self) -> None:
        """Wait until every running member has caught up."""
        if "behind" in self.status():
            raise Refused

    def status(self) -> list[str]:
        """Report a member as synchronized if it can serve a linearizable read, waiting out an election."""
        deadline = time.monotonic() + RESYNC_SECONDS
        while True:
            states = [self._state(node) if node in self._running else "away" for node in range(MEMBERS)]
            if "behind" not in states or len(self._running) <= MEMBERS // 2 or time.monotonic() > deadline:
                return states
            time.sleep(0.05)

    def _state(self, node: int) -> str:
        try:
            self._request(node, "range", "status")
        except Refused, Unknown:
            return "behind"
        return "synchronized"

    def _member(self, client: int) -> int:
        """Return the client's own member, or the next one if that process is down."""
        return next((n % MEMBERS for n in range(client, client + MEMBERS) if n % MEMBERS in self._running), 0)

    def _request(self, node: int, method: str, name: str, **fields: object) -> dict[str, Any]:
        """Call the JSON gateway. Raise Refused if nothing was sent, and Unknown after any other failure."""
        body = json.dumps({"key": b64encode(f"{self._scenario}/{name}".encode()).decode(), **fields})
        with closing(HTTPConnection(HOST, self._client_ports[node], timeout=REQUEST_SECONDS)) as connection:
            try:
                connection.connect()
            except OSError:
                raise Refused from None
            try:
                connection.request("POST", f"/v3/kv/{method}", body)
                response = connection.getresponse()
                if response.status == HTTPStatus.OK:
                    return dict(json.load(response))
            except OSError, HTTPException:
                pass
        raise Unknown


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--serializable", action="store_true", help="read from one member, without a quorum")
    version = subprocess.check_output(["etcd", "--version"], text=True).split()[2]
    etcd = Etcd(serializable=parser.parse_args().serializable)
    serve("etcd", version, "repaired", begin=etcd.begin, capabilities=["clients", "concurrent", "partition", "pause"])
