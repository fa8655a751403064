"""A store as users deploy it: directories, node processes and client processes, all simulated."""

import shutil
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from random import Random
from typing import Final, TypeVar, cast

import msgspec

import hammer2_cluster
from hammer2_cluster.api.cluster import Cluster
from hammer2_cluster.api.connection import Connection
from hammer2_cluster.api.directory import Directory
from hammer2_cluster.api.media import Opened
from hammer2_cluster.api.opening import watch
from hammer2_cluster.core.retry import RetryPolicy
from hammer2_cluster.device.device import MAX_BLOCK_BYTES, DeviceError
from hammer2_cluster.device.file import FileDevice
from hammer2_cluster.filesystem.view import View
from hammer2_cluster.network import messages as m
from hammer2_cluster.network.node import ServedNode
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.images import swap_image
from hammer2_cluster.store.volume_header import BadVolumeError, generations
from hammer2_proofs.stateful.clients import CLIENTS
from hammer2_proofs.stateful.drives import SIZE, Drive, Drives, Stable
from hammer2_proofs.stateful.model import require
from hammer2_proofs.stateful.network import Network, Server
from hammer2_proofs.stateful.primitives import Queue
from hammer2_proofs.stateful.process import Process
from hammer2_proofs.stateful.scheduler import Scheduler

Result = TypeVar("Result")

LAYOUTS: Final = ("local", "network", "mixed")
"""Where the images are: in the client's directory, at served nodes, or both. Local images admit only one client."""
LONGEST_SECONDS: Final = 3000.0
"""A call that takes longer hangs."""
_SMALL_QUEUE_BYTES: Final = 1 << 15
"""A lagging node overflows such a queue within a few changes."""
_EMPTY: Final = bytes(MAX_BLOCK_BYTES)


def _address(port: int) -> str:
    return f"127.0.0.1:{7400 + port}"


def _as_version_1(node: ServedNode, frame: bytes) -> bytes:
    """Answer as a node that knows no later protocol."""
    envelope = msgspec.msgpack.decode(frame, type=m.Envelope)
    if envelope.version == m.VERSION:
        return node.handle(frame)
    return m.encode(m.Reply(m.VERSION, envelope.number, m.Refusal("invalid", "the node speaks protocol version 1")))


class _Media(Directory):
    """A directory whose queues may be short, so that they overflow within a run."""

    limits: Sequence[int | None] = ()

    @contextmanager
    def open(self) -> Iterator[Opened]:
        with super().open() as opened:
            for n, queue in opened.queues().items():
                queue.limit = self.limits[n] or queue.limit
            yield opened


class _Connection(Connection):
    """A connection that shows each version to a check before an operation may use it."""

    check: Callable[[int], None]

    def view(self) -> View:
        self.check((view := super().view()).tid)
        return view


class Client:
    """A process with the store open."""

    def __init__(self, process: Process) -> None:
        """Start without a cluster."""
        self.process: Final = process
        self.opened: tuple[Connection, Cluster] | None = None


class Deployment:
    """The processes and files of one store. Must be closed."""

    def __init__(self, images: Sequence[bytes], layout: str, chance: Random, *, auto_resync: bool) -> None:
        """Write the images, start the nodes, attach them, and open the clients."""
        if layout not in LAYOUTS:
            raise ValueError(f"the layout is one of {', '.join(LAYOUTS)}, not {layout!r}")
        self.scheduler: Final = Scheduler(chance)
        self.network: Final = Network(self.scheduler)
        self.drives: Final = Drives(chance, is_slow=len(images[0]) > SIZE)
        self.auto_resync: Final = auto_resync
        self.served: Final = [
            n for n in range(len(images)) if layout == "network" or (layout == "mixed" and n % 3 != 1)
        ]
        self._gone: Final[set[int]] = set()
        self.old_nodes: Final[set[int]] = set()
        """Nodes that speak only protocol 1 from their next start."""
        self.ports: Final = {n: n for n in self.served}
        self._attached: Final[dict[tuple[int, int], int]] = {}
        """The port that each client has for each node."""
        self.nodes: Final[dict[int, Process]] = {}
        self.clients: Final[dict[int, Client]] = {}
        self.client_count: Final = chance.choice((2, 2, 3)) if len(self.served) == len(images) else 1
        self._commands: Final[list[Process]] = []
        self._deleted: Final[dict[int, Drive]] = {}
        self.on_view: Callable[[int], None] = lambda _: None
        self.on_death: Callable[[Process], None] = lambda _: None
        self._limits: Final = [chance.choice((None, None, None, _SMALL_QUEUE_BYTES)) for _ in images]
        self._root: Final = Path(tempfile.mkdtemp(prefix="hammer2-simulation-"))
        try:
            self._install(images)
        except BaseException:
            self.close()
            raise

    def _install(self, images: Sequence[bytes]) -> None:
        for directory in (self._root / "served", self.directory(0)):
            directory.mkdir()
        for n, image in enumerate(images):
            with self._path(n).open("wb") as file:
                file.truncate(len(image))
                for at in range(0, len(image), len(_EMPTY)):
                    if (block := image[at : at + len(_EMPTY)]) != _EMPTY:
                        file.seek(at)
                        file.write(block)
        self.start_nodes()
        self.attach()
        self.start_clients()

    def directory(self, client: int) -> Path:
        """Return a client's directory."""
        return self._root / f"client{client}"

    @property
    def gone(self) -> set[int]:
        """The nodes whose machine is off, or whose disk is unplugged and has not been replaced."""
        return {n for n in self._gone if n in self.served or not (self.directory(0) / f"{n}.img").exists()}

    def _path(self, n: int) -> Path:
        is_unplugged = n in self.gone and n not in self.served
        return (self._root / "served" if n in self.served else self.directory(0)) / f"{n}.img{'.away' * is_unplugged}"

    def drive(self, n: int) -> Drive:
        """Return the drive that holds a node's present image."""
        return self._deleted[n] if n in self._deleted and not self._path(n).exists() else self.drives.at(self._path(n))

    @contextmanager
    def without_image(self, n: int) -> Iterator[None]:
        """Delete an image under the running processes. Put it back afterwards, unless the node has a new one."""
        path, self._deleted[n] = self._path(n), self.drive(n)
        aside = path.replace(self._root / "deleted")
        yield
        del self._deleted[n]
        if not path.exists():
            aside.replace(path)

    def perform(self, function: Callable[[], Result], client: int = 0) -> Result | None:
        """Call a function in a new process on a client's machine, as a command. Return None if the power fails."""
        process, results = Process(self.network, self.drives, client), []
        self._commands.append(process)
        try:
            thread = process.spawn(lambda: results.append(function()))
            require(self.scheduler.run(LONGEST_SECONDS, lambda: thread.greenlet.dead), "a command never ends")
        finally:
            if process in self._commands:
                self._commands.remove(process)
            process.kill()
        return results[0] if results else None

    # ---- nodes

    def start_nodes(self) -> None:
        """Start the nodes that should run and do not. A node with a failing disk may refuse to start."""
        for n in self.served:
            if n not in self.gone and not self.is_up(n):
                self.stop_node(n, loses_power=False)
                self.nodes[n] = process = Process(self.network, self.drives)
                process.spawn(partial(self._serve, n, process))
        self.scheduler.run(1, lambda: all(not self.is_up(n) or self._listens(n) for n in self.served))

    def _listens(self, n: int) -> bool:
        return _address(self.ports[n]) in self.network.servers

    def is_up(self, n: int) -> bool:
        """Return whether a node's process runs."""
        return n in self.nodes and any(it.owner is self.nodes[n] for it in self.scheduler.threads)

    def _serve(self, n: int, process: Process) -> None:
        is_old, inbox = n in self.old_nodes, Queue(process)
        with suppress(DeviceError, BadVolumeError), closing(ServedNode(FileDevice(self._path(n)))) as node:
            self.network.servers[_address(self.ports[n])] = Server(n, inbox, process.is_paused)
            while True:
                frame, reply = cast("tuple[bytes, Callable[[bytes], None]]", inbox.get())
                reply(_as_version_1(node, frame) if is_old else node.handle(frame))
        process.close_files()

    def stop_node(self, n: int, *, loses_power: bool) -> None:
        """Kill a node's process, or cut the power of its machine."""
        if (process := self.nodes.pop(n, None)) is not None:
            process.kill()
            self.network.stop(_address(self.ports[n]), says_so=not loses_power)
        if loses_power:
            self.drive(n).lose_power()

    def set_gone(self, n: int, is_gone: bool) -> None:
        """Switch a node's machine off or on, or move a local image away or back."""
        before = self._path(n)
        (self._gone.add if is_gone else self._gone.discard)(n)
        before.replace(before.with_name(f"{n}.img{'.away' * (is_gone and n not in self.served)}"))
        if is_gone and n in self.served:
            self.stop_node(n, loses_power=True)

    def reformat(self, n: int) -> None:
        """Give a node that cannot start an empty image, as ``detach``, ``replace`` and a copy of the file would."""
        peer = at_once(generations(Stable(self.drive(int(not n))))).newest
        self.perform(lambda: swap_image(self._path(n), n, peer.size, peer))

    @property
    def is_attached(self) -> bool:
        """Whether every client has the present address of every node."""
        return all(port == self.ports[n] for (_, n), port in self._attached.items())

    def attach(self) -> None:
        """Give every client the present address of every node that answers."""

        def attach_all(client: int) -> None:
            for n in self.served:
                with suppress(hammer2_cluster.StoreError):
                    hammer2_cluster.attach(self.directory(client), n, _address(self.ports[n]))
                    self._attached[client, n] = self.ports[n]

        for client in range(self.client_count if self.served else 0):
            self.perform(partial(attach_all, client), client)

    # ---- clients

    def start_clients(self) -> None:
        """Start the clients that do not run. Each opens the store as soon as time passes."""
        for c in range(self.client_count):
            if c not in self.clients:
                self.clients[c] = Client(Process(self.network, self.drives, c))
                self.clients[c].process.spawn(partial(self._open, c))

    def _open(self, c: int) -> None:
        media = _Media(self.directory(c))
        media.limits = self._limits
        connection = _Connection(media, clients=1 + len(CLIENTS))
        connection.check = lambda tid: self.on_view(tid)  # noqa: PLW0108 - it is set later
        connection.patience = RetryPolicy(again=False, ticks=10_000)
        self.clients[c].opened = connection, Cluster(connection, auto_resync=self.auto_resync)

    def start_watcher(self) -> None:
        """Start ``resync --watch`` in place of the first client. It runs until the power is cut."""
        self.kill_client(0)
        self._commands.append(process := Process(self.network, self.drives))
        process.spawn(lambda: watch(Directory(self.directory(0)), process.event()))

    def kill_client(self, c: int) -> None:
        """Kill a client's process."""
        if (client := self.clients.pop(c, None)) is not None:
            client.process.kill()
            if client.opened is not None:
                client.opened[0].reset()  # closes the engine's coroutines
            self.on_death(client.process)

    def cut_power(self) -> None:
        """Stop every process, and lose the caches of all drives."""
        self.drives.fuse = None
        while self._commands:
            self._commands.pop().kill()
        for c in [*self.clients]:
            self.kill_client(c)
        for n in [*self.nodes]:
            self.stop_node(n, loses_power=True)
        for drive in self.drives.all():
            drive.lose_power()

    def close(self) -> None:
        """Stop everything, and delete the files."""
        try:
            self.cut_power()
        finally:
            for drive in self.drives.all():
                drive.close()
            shutil.rmtree(self._root)
