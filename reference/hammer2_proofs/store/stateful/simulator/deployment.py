"""A store as users deploy it: directories, node processes and client processes, all simulated.

``Deployment`` connects the scheduler, the network and the drives, and starts and kills the processes that run the
store's own code on them. The rules know it as ``site``. A *served* node has a process that answers requests; any other
node is an image that the client opens itself. The directories are real temporary ones, but the images' contents are in
``drives``, and the addresses are only names in the simulated network.
"""

import os
import shutil
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from random import Random
from typing import Final, cast

import hammer2_cluster
from hammer2_cluster.storage.device.device import DeviceError
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.tree.images import swap_image
from hammer2_cluster.storage.tree.old_images import OLD
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, VolumeHeader
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.opening import watch
from hammer2_cluster.store.api.storage.directory import Directory
from hammer2_cluster.store.network.node import ServedNode
from hammer2_proofs.common.promises import require
from hammer2_proofs.store.stateful.simulator.drives import Drive, Drives
from hammer2_proofs.store.stateful.simulator.events import Events, Exchange
from hammer2_proofs.store.stateful.simulator.images import Image
from hammer2_proofs.store.stateful.simulator.network import Network, Server
from hammer2_proofs.store.stateful.simulator.points import REQUESTS
from hammer2_proofs.store.stateful.simulator.primitives import Queue
from hammer2_proofs.store.stateful.simulator.process import Process
from hammer2_proofs.store.stateful.simulator.scheduler import Scheduler

LAYOUTS: Final = ("local", "network", "mixed")
"""Where the images are: in the client's directory, at served nodes, or both. Local images admit only one client."""
LONGEST_SECONDS: Final = 3000
"""A call that takes longer hangs."""


def _address(port: int) -> str:
    return f"127.0.0.1:{7400 + port}"


def in_turn[Result](cluster: Cluster, work: Callable[[Connection], Result]) -> Result:
    """Call a function with a cluster's connection, in this thread's turn and with the nodes locked."""
    return cluster._run(None, lambda operation: work(operation.connection))  # noqa: SLF001 - below the API


class Client:
    """A process with the store open."""

    def __init__(self, process: Process) -> None:
        """Start without a cluster."""
        self.process: Final = process
        self.opened: tuple[Connection, Cluster] | None = None


class Deployment:
    """The processes and files of one store. Must be closed."""

    def __init__(
        self, images: Sequence[Image], layout: str, rng: Random, *, auto_resync: bool, clients: int = 2
    ) -> None:
        """Write the images, start the nodes, attach them, and start the clients. Local images admit only one."""
        if layout not in LAYOUTS:
            raise ValueError(f"the layout is one of {', '.join(LAYOUTS)}, not {layout!r}")
        self.scheduler: Final = Scheduler(rng)
        self.events: Final = Events(self.scheduler)
        self.network: Final = Network(self.scheduler)
        self.drives: Final = Drives(rng, self.events)
        self.drives.on_directory_sync = self._make_names_durable
        self._numbers: Final = range(len(images))
        self.auto_resync: Final = auto_resync
        self.served: Final = [
            n for n in range(len(images)) if layout == "network" or (layout == "mixed" and n % 3 != 1)
        ]
        self._gone: Final[set[int]] = set()
        self.ports: Final = {n: n for n in self.served}
        self._attached: Final[dict[tuple[int, int], int]] = {}
        """The port that each client has for each node."""
        self.nodes: Final[dict[int, Process]] = {}
        self.clients: Final[dict[int, Client]] = {}
        self.client_count: Final = clients if len(self.served) == len(images) else 1
        self._commands: Final[list[Process]] = []
        self._deleted: Final[dict[int, Drive]] = {}
        self.on_death: Callable[[Process], None] = lambda _: None
        self._root: Final = Path(tempfile.mkdtemp(prefix="hammer2-simulation-"))
        homes = [self._root / "served" if n in self.served else self.directory(0) for n in self._numbers]
        self._images: Final = [home / f"{n}.img" for n, home in enumerate(homes)]
        try:
            self._install(images)
        except BaseException:
            self.close()
            raise

    def _install(self, images: Sequence[Image]) -> None:
        for directory in (self._root / "served", self.directory(0)):
            directory.mkdir()
        for n, image in enumerate(images):
            with self._path(n).open("wb") as file:
                file.truncate(image.size)
            self.drive(n).load(image)
            self.drive(n).has_durable_name = True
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

    def _new_process(self, client: int = 0) -> Process:
        return Process(self.network, self.drives, self.events, client)

    def _path(self, n: int) -> Path:
        is_unplugged = n in self._gone and n not in self.served and n in self.gone
        return self._images[n].with_suffix(".img.away") if is_unplugged else self._images[n]

    def drive(self, n: int) -> Drive:
        """Return the drive that holds a node's present image. Only a rule may delete an image."""
        with suppress(FileNotFoundError):
            return self.drives.at(self._path(n))
        require(n in self._deleted, f"the image of node {n} has vanished")
        return self._deleted[n]

    def has_old_image(self, n: int) -> bool:
        """Return whether an image that a node had before a replacement still exists, or its record."""
        return any(self._images[n].parent.glob(f"{n}.img{OLD}*"))

    def is_deleted(self, n: int) -> bool:
        """Return whether a rule has deleted a node's image under the running processes."""
        return n in self._deleted

    def node_of(self, drive: Drive) -> int | None:
        """Return the node whose present image a drive holds, if any."""
        return next((n for n in self._numbers if self.drive(n) is drive), None)

    def _make_names_durable(self, directory: os.stat_result) -> None:
        for n in self._numbers:
            if not self._path(n).exists() and n not in self._deleted:
                continue  # without hard links, replace syncs the directory between its two renames
            if not self.drive(n).has_durable_name and os.path.samestat(directory, self._path(n).parent.stat()):
                self.drive(n).has_durable_name = True
                self.events.replaced(n)

    @contextmanager
    def without_image(self, n: int) -> Iterator[None]:
        """Delete an image under the running processes. Put it back afterwards, unless the node has a new one."""
        path, self._deleted[n] = self._path(n), self.drive(n)
        aside = path.replace(self._root / "deleted")
        try:
            yield
        finally:
            del self._deleted[n]
            if not path.exists():
                aside.replace(path)

    def perform[Result](self, function: Callable[[], Result], client: int = 0) -> Result | None:
        """Call a function in a new process on a client's machine, as a command. Return None if the power fails."""
        process = self._new_process(client)
        results = []
        self._commands.append(process)
        try:
            thread = process.spawn(lambda: results.append(function()))
            require(self.scheduler.run(LONGEST_SECONDS, lambda: thread.greenlet.dead), "a command never ends")
        finally:
            if process in self._commands:
                self._commands.remove(process)
            process.kill()
            self.on_death(process)
        return results[0] if results else None

    # ---- nodes

    def spawn_nodes(self) -> None:
        """Start the nodes that should run and do not. A node with a failing disk may refuse to start."""
        for n in self.served:
            if n not in self._gone and not self.is_up(n):
                self.nodes[n] = process = self._new_process()
                process.spawn(partial(self._serve, n, process))

    def await_nodes(self) -> None:
        """Give the nodes that are starting a second to listen."""
        self.scheduler.run(1, lambda: all(map(self._listens, self.nodes)))

    def start_nodes(self) -> None:
        """Start the nodes that should run and do not, and wait for them."""
        self.spawn_nodes()
        self.await_nodes()

    def _listens(self, n: int) -> bool:
        return _address(self.ports[n]) in self.network.servers

    def is_up(self, n: int) -> bool:
        """Return whether a node's process runs."""
        return n in self.nodes

    def _serve(self, n: int, process: Process) -> None:
        inbox = Queue(process)
        with suppress(DeviceError, BadVolumeError), closing(ServedNode(FileDevice(self._path(n)))) as node:
            self.network.servers[_address(self.ports[n])] = Server(n, inbox, process.is_paused)
            self.events.node_started(n)
            while True:
                frame, reply = cast("tuple[bytes, Callable[[bytes], None]]", inbox.get())
                exchange = Exchange(n, process.newest_drive, frame, process.monotonic())
                if point := REQUESTS.get(type(exchange.request.question)):
                    self.drives.on_point(exchange.drive, point)
                exchange.reply = node.handle(frame)
                exchange.ended = process.monotonic()
                self.events.exchanged(exchange)
                reply(exchange.reply)
        process.close_files()
        del self.nodes[n]

    def stop_node(self, n: int, *, loses_power: bool) -> None:
        """Kill a node's process, or cut the power of its machine."""
        if (process := self.nodes.get(n)) is not None:
            process.kill()
            self.nodes.pop(n, None)
            self.network.stop(_address(self.ports[n]), says_so=not loses_power)
            self.events.node_stopped(n)
        if loses_power:
            self.drive(n).lose_power()

    def set_gone(self, n: int, is_gone: bool) -> None:
        """Switch a node's machine off or on, or move a local image away or back."""
        before = self._path(n)
        (self._gone.add if is_gone else self._gone.discard)(n)
        before.replace(before.with_name(f"{n}.img{'.away' * (is_gone and n not in self.served)}"))
        if is_gone and n in self.served:
            self.stop_node(n, loses_power=True)

    def reformat(self, n: int, peer: VolumeHeader) -> None:
        """Give a node that cannot start an empty image, as ``detach``, ``replace`` and a copy of the file would."""
        self.perform(lambda: swap_image(self._path(n), n, peer.size, peer))

    def is_attached(self, client: int, n: int) -> bool:
        """Return whether a client has the present address of a node."""
        return self._attached.get((client, n)) == self.ports[n]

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
                self.start_client(c, partial(hammer2_cluster.open, self.directory(c), auto_resync=self.auto_resync))

    def start_client(self, c: int, open_store: Callable[[], Cluster]) -> None:
        """Start a client that opens the store in its own way."""
        client = self.clients[c] = Client(self._new_process(c))

        def run() -> None:
            cluster = open_store()
            client.opened = cluster._connection, cluster  # noqa: SLF001 - some rules work below the API

        client.process.spawn(run)

    @contextmanager
    def watcher(self) -> Iterator[None]:
        """Run ``resync --watch`` in place of the first client."""
        self.kill_client(0)
        process = self._new_process()
        stop = process.event()
        self._commands.append(process)
        thread = process.spawn(lambda: watch(Directory(self.directory(0)), stop))
        yield
        stop.set()
        require(self.scheduler.run(LONGEST_SECONDS, lambda: thread.greenlet.dead), "resync --watch does not stop")
        self._commands.remove(process)
        process.kill()
        self.start_clients()

    def kill_client(self, c: int) -> None:
        """Kill a client's process."""
        if (client := self.clients.pop(c, None)) is not None:
            had_links = "links" in client.process.held()
            client.process.kill()
            self.events.client_killed(c, had_links)
            if client.opened is not None:
                client.opened[0].nodes.unmount()  # closes the engine's coroutines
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
            for n in [*self.nodes]:  # a loss of power would fail at an image that has vanished
                self.stop_node(n, loses_power=False)
            self.cut_power()
        finally:
            for drive in self.drives.all():
                drive.close()
            shutil.rmtree(self._root)
