"""Node processes on loopback, and proxies that cut the links to them."""

import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import hammer2_cluster
from hammer2_cluster.store.network.address import KEYS


class NodeProcess:
    """One ``node serve``, which keeps its address across restarts."""

    def __init__(self, image: Path) -> None:
        self._command = [sys.executable, "-m", "hammer2_oracle", "node", "serve", str(image)]
        self.keys = image.parent / KEYS
        self.address = "127.0.0.1:0"
        self.start()

    def start(self) -> None:
        """Start the process, and wait until it listens."""
        self.process = subprocess.Popen([*self._command, "--listen", self.address], stdout=subprocess.PIPE, text=True)
        with self.process.stdout or sys.stdin as output:
            self.address = output.readline().split()[-1]

    def kill(self) -> None:
        """End the process with SIGKILL."""
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()


@contextmanager
def served(directory: Path, size: int = 64 << 20) -> Iterator[list[NodeProcess]]:
    """Create a store of three masters, and serve and attach each."""
    hammer2_cluster.create(directory, size=size).close()
    with ExitStack() as stack:
        nodes = []
        for n in range(3):
            nodes.append(NodeProcess(directory / f"{n}.img"))
            stack.callback(nodes[n].kill)
            hammer2_cluster.attach(directory, n, nodes[n].address)
        yield nodes


class Proxy:
    """Forwards TCP connections. While a direction's event is clear, its bytes are held back, as in a partition."""

    def __init__(self, target: str) -> None:
        self._target = "127.0.0.1", int(target.rpartition(":")[2])
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        self.requests = threading.Event()
        self.replies = threading.Event()
        self.delay = 0.0
        """Seconds for which each request is held back, as on a long link."""
        self.reply_bytes = 0
        self.heal()
        threading.Thread(target=self._accept, daemon=True).start()

    def heal(self) -> None:
        """Forward in both directions."""
        self.requests.set()
        self.replies.set()

    def close(self) -> None:
        """Stop accepting connections."""
        self.heal()
        with self._listener, suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=self._connect, args=(self._listener.accept()[0],), daemon=True).start()

    def _connect(self, client: socket.socket) -> None:
        with client, suppress(OSError), socket.create_connection(self._target) as node:
            back = threading.Thread(target=_forward, args=(node, client, self._hold_reply), daemon=True)
            back.start()
            _forward(client, node, self._hold_request)
            back.join()

    def _hold_reply(self, length: int) -> None:
        self.replies.wait()
        self.reply_bytes += length

    def _hold_request(self, _length: int) -> None:
        self.requests.wait()
        if self.delay:
            time.sleep(self.delay)


def _forward(source: socket.socket, target: socket.socket, hold: Callable[[int], object]) -> None:
    with suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            hold(len(data))
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)
