"""The ZeroMQ transport, with CURVE authentication and encryption."""

import os
import threading
import time
import weakref
from collections.abc import Callable
from contextlib import ExitStack, suppress
from typing import Final

import zmq
from zmq.utils import z85
from zmq.utils.monitor import parse_monitor_message

from hammer2_cluster.core.deadline import never
from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.storage.device.device import DisconnectedError
from hammer2_cluster.store.network.address import Address, Keys
from hammer2_cluster.store.network.messages import MAX_MESSAGE_BYTES
from hammer2_cluster.store.network.node import ServedNode

MAX_FRAME_BYTES: Final = 8 * MAX_MESSAGE_BYTES
"""A peer that announces more is disconnected before anything is buffered."""
_QUEUED_MESSAGES: Final = 32
_SPARE_DESCRIPTORS: Final = 12
"""Enough for ZeroMQ's threads and for one connection."""
_ZEROMQ_THREADS: Final = 2
_MAX_MILLISECONDS: Final = 2**31 - 1
_RECONNECT_MILLISECONDS: Final = _MAX_MILLISECONDS // 2
"""Twelve days. With reconnection switched off altogether, ZeroMQ would not report a refused connection."""
_HANDSHAKE_FAILED: Final = (
    zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL | zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL | zmq.EVENT_HANDSHAKE_FAILED_AUTH
)
_CONTEXTS: "Final[dict[int, zmq.Context[zmq.Socket[bytes]]]]" = {}
"""The links' context, by process. A program may end ZeroMQ's global one, and a forked child cannot use its parent's."""


def _socket(context: "zmq.Context[zmq.Socket[bytes]]", kind: int, address: Address, keys: Keys) -> "zmq.Socket[bytes]":
    socket = context.socket(kind)
    socket.linger = 0
    socket.maxmsgsize = MAX_FRAME_BYTES
    socket.ipv6 = ":" in address.host
    socket.sndhwm = socket.rcvhwm = _QUEUED_MESSAGES
    socket.tcp_keepalive = 1
    socket.curve_publickey = keys.public
    socket.curve_secretkey = keys.secret
    return socket


def _require_descriptors() -> None:
    """Raise OSError if few descriptors are left. ZeroMQ aborts the process if they run out while its threads start."""
    with ExitStack() as stack:
        for _ in range(_SPARE_DESCRIPTORS):
            stack.callback(os.close, os.open(os.devnull, os.O_RDONLY))


def _require_threads() -> None:
    """Raise RuntimeError if ZeroMQ's threads cannot start. It would abort the process."""
    release = threading.Event()
    with ExitStack() as stack:
        for _ in range(_ZEROMQ_THREADS):
            trial = threading.Thread(target=release.wait, daemon=True)
            trial.start()
            stack.callback(trial.join)
            stack.callback(release.set)


def _own_context() -> "zmq.Context[zmq.Socket[bytes]]":
    """Return the context of this process's links. It takes no lock, which a fork could leave held."""
    process = os.getpid()
    if process not in _CONTEXTS:
        _require_threads()
        context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        if _CONTEXTS.setdefault(process, context) is not context:  # another thread was quicker
            context.term()
    return _CONTEXTS[process]


def _close_sockets(socket: "zmq.Socket[bytes]", monitor: "zmq.Socket[bytes]", owner: int) -> None:
    """Stop the events before their reader is closed. It can be repeated, and does nothing in a forked child."""
    if os.getpid() == owner:
        if not socket.closed:
            socket.disable_monitor()
            socket.close(0)
        monitor.close(0)


class SocketLink:
    """A client's link. It connects when it first sends, and again after a failure.

    The link learns of failures from a monitor socket, which it reads only during a request. An event that cannot be
    queued there blocks ZeroMQ's I/O thread, and with it every link of the process. So the monitor outlives the events,
    even if the link is dropped, and ZeroMQ does not reconnect by itself, because each attempt would queue more events.
    """

    def __init__(self, address: Address, keys: Keys, silent_seconds: float = 10) -> None:
        """Prepare a link to the node at an address. It fails if the node's process is silent for so many seconds.

        ZeroMQ answers heartbeats in a thread of its own, so a node that waits for a sync is not silent.
        """
        self._silent_ms: Final = round(min(1000 * silent_seconds, _MAX_MILLISECONDS))
        self._process = os.getpid()
        self.name = str(address)
        self._address: Final = address
        self._keys: Final = keys
        self._sockets: tuple[zmq.Socket[bytes], zmq.Socket[bytes]] | None = None
        """The connection, and its monitor."""
        self._cancel_finalizer: Callable[[], object] = lambda: None
        self._poller = zmq.Poller()
        self._has_connected = self._has_shaken_hands = False

    @property
    def has_heartbeat(self) -> bool:
        """See ``Link``."""
        return self._sockets is not None and self._has_shaken_hands

    def _connected(self) -> "tuple[zmq.Socket[bytes], zmq.Socket[bytes]]":
        if self._sockets is None:
            try:
                _require_descriptors()
                self._sockets = self._connect(self._address.resolved())
            except ordinary(ValueError, OSError, RuntimeError, zmq.ZMQError) as error:
                raise self._failure(getattr(error, "strerror", None) or str(error)) from None
        return self._sockets

    def _connect(self, address: Address) -> "tuple[zmq.Socket[bytes], zmq.Socket[bytes]]":
        context = _own_context()
        events = f"inproc://monitor-{id(self)}-{time.monotonic_ns()}"
        with ExitStack() as undo:
            monitor = context.socket(zmq.PAIR)
            undo.callback(monitor.close, 0)
            monitor.connect(events)
            socket = _socket(context, zmq.DEALER, address, self._keys)
            undo.callback(socket.close, 0)
            # The finalizer also completes a closing that a signal has interrupted.
            finalizer = weakref.finalize(self, _close_sockets, socket, monitor, os.getpid())
            finalizer.atexit = False  # a daemon thread may still be using the sockets
            self._cancel_finalizer = finalizer.detach
            undo.callback(finalizer)
            socket.monitor(events)
            socket.reconnect_ivl = _RECONNECT_MILLISECONDS
            socket.heartbeat_ivl = self._silent_ms // 4 + 1
            socket.heartbeat_timeout = self._silent_ms + 1
            socket.curve_serverkey = self._keys.peer
            self._has_connected = self._has_shaken_hands = False
            self._poller = zmq.Poller()
            self._poller.register(socket, zmq.POLLIN)
            self._poller.register(monitor, zmq.POLLIN)
            socket.connect(f"tcp://{address}")
            undo.pop_all()
        return socket, monitor

    def send(self, frame: bytes) -> None:
        """See ``Link``."""
        self._forget_if_inherited()
        with suppress(DisconnectedError):  # a failure since the last request only calls for a new connection
            # Unlike Socket.get, a poll does not swallow the ValueError of a signal handler.
            while self._sockets is not None and self._sockets[1] in dict(self._poller.poll(0)):
                self._note_event(self._sockets[1])
        try:
            with suppress(zmq.Again):  # like a lost message
                self._connected()[0].send(frame, zmq.NOBLOCK)
        except zmq.ZMQError as error:
            raise self._failure(error.strerror) from None

    def _forget_if_inherited(self) -> None:
        """After a fork, the connection is the parent's."""
        if self._process != os.getpid():
            self._process = os.getpid()
            self._sockets = None

    def receive(self, seconds: float) -> bytes | None:
        """See ``Link``."""
        socket, monitor = self._connected()
        end = time.monotonic() + seconds
        try:
            while ready := dict(self._poller.poll(max(0, round(1000 * (end - time.monotonic()))))):
                if socket in ready:
                    return socket.recv()
                self._note_event(monitor)
        except zmq.ZMQError as error:
            raise self._failure(error.strerror) from None
        return None

    def _note_event(self, monitor: "zmq.Socket[bytes]") -> None:
        event = parse_monitor_message(monitor.recv_multipart())["event"]
        self._has_connected |= event == zmq.EVENT_CONNECTED
        self._has_shaken_hands |= event == zmq.EVENT_HANDSHAKE_SUCCEEDED
        if event & (_HANDSHAKE_FAILED | zmq.EVENT_DISCONNECTED | zmq.EVENT_CONNECT_RETRIED):
            raise self._failure(self._cause())

    def _cause(self) -> str:
        if self._has_shaken_hands:
            return "the connection was lost"
        if not self._has_connected:
            return "cannot connect; start the node with 'node serve'"
        return "the handshake failed; check that a node listens there, with the same keys as the store"

    def _failure(self, cause: str) -> DisconnectedError:
        self._disconnect()
        return DisconnectedError(f"{self.name}: {cause}")

    def _disconnect(self) -> None:
        if (sockets := self._sockets) is not None:
            self._sockets = None
            _close_sockets(*sockets, self._process)
            self._cancel_finalizer()

    def close(self) -> None:
        """See ``Link``. The last message, usually an unlock, gets a moment to leave."""
        self._forget_if_inherited()
        if self._has_shaken_hands and self._sockets is not None:
            self._sockets[0].poll(20)
        self._disconnect()


def serve(
    node: ServedNode,
    address: Address,
    keys: Keys,
    listening: Callable[[Address], None],
    log: Callable[[str], None],
    is_stopped: Callable[[], bool] = never,
) -> None:
    """Answer requests until stopped. Raises DisconnectedError if the address cannot be used."""
    try:
        numeric = address.resolved()
    except ValueError as error:
        raise DisconnectedError(f"cannot listen on {address}: {error}") from None
    with ExitStack() as stack:
        context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        stack.callback(context.destroy, 0)
        socket = _socket(context, zmq.ROUTER, numeric, keys)
        gate = context.socket(zmq.REP)
        monitor = socket.get_monitor_socket(_HANDSHAKE_FAILED)
        stack.callback(socket.disable_monitor)
        try:
            gate.bind("inproc://zeromq.zap.01")
            socket.curve_server = True
            socket.zap_domain = b"hammer2"
            socket.bind(f"tcp://{numeric}")
        except zmq.ZMQError as error:
            raise DisconnectedError(f"cannot listen on {address}: {zmq.strerror(error.errno or 0)}") from None
        listening(address._replace(port=int(socket.getsockopt_string(zmq.LAST_ENDPOINT).rpartition(":")[2])))
        poller = zmq.Poller()
        for source in (socket, gate, monitor):
            poller.register(source, zmq.POLLIN)
        while not is_stopped():
            ready = dict(poller.poll(200))
            if gate in ready:
                _authenticate(gate, keys)
            if monitor in ready:
                monitor.recv_multipart()
                log("refused a connection: the handshake failed; the peer left, or has other keys or protocols")
            if socket in ready:
                peer, *frames = socket.recv_multipart()
                reply = node.handle(frames[0]) if len(frames) == 1 else node.refusal("expected one frame")
                socket.send_multipart((peer, reply))


def _authenticate(gate: "zmq.Socket[bytes]", keys: Keys) -> None:
    """Answer a ZAP request (ZeroMQ RFC 27): only the clients' key is admitted."""
    version, request, *_, key = gate.recv_multipart()
    status = (b"200", b"OK") if key == z85.decode(keys.peer) else (b"400", b"unknown key")
    gate.send_multipart((version, request, *status, b"", b""))
