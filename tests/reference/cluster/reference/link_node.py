"""One node in a process of its own, and the wire to it. The node prints its port, and serves one link."""

import socket
import sys
from contextlib import suppress

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.reference import ReferenceCluster
from hammer2_cluster.reference.inspection import engine_of
from hammer2_cluster.reference.links.ends import NodeEnd
from hammer2_cluster.runners.node import Suspended, suspended

MASTERS = 3
END_OF_REPLY = b""


def send(stream, *messages):
    stream.write(b"".join(len(message).to_bytes(4) + message for message in messages))
    stream.flush()


def receive(stream):
    header = stream.read(4)
    if len(header) < 4:
        raise ConnectionError("the link is lost")
    return stream.read(int.from_bytes(header))


class SocketWire:
    def __init__(self, port, on_loss):
        self._socket = socket.create_connection(("127.0.0.1", port))
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._stream = self._socket.makefile("rb")
        self._on_loss = on_loss
        self.sizes = []

    def post(self, message):
        self.sizes.append(len(message))
        with suppress(ConnectionError):  # the next awaited call notices the loss
            self._socket.sendall(len(message).to_bytes(4) + message)

    async def exchange(self, call):
        self.post(call)
        try:
            answers = list(iter(lambda: receive(self._stream), END_OF_REPLY))
        except ConnectionError:
            self._on_loss()
            await suspended(Suspended(bool, "a lost link"))
        self.sizes += map(len, answers)
        return answers

    def close(self):
        self._stream.close()
        self._socket.close()


def serve(node):
    """Every process builds the same cluster, and serves only its own node of that."""
    with ReferenceCluster(MASTERS) as cluster, socket.create_server(("127.0.0.1", 0)) as server:
        engine = engine_of(cluster)
        end = NodeEnd(engine.chains, engine.roots()[node])
        print(server.getsockname()[1], flush=True)
        connection, _ = server.accept()
        with connection, connection.makefile("rwb") as stream, suppress(ConnectionError):
            while True:
                if answers := at_once(end.receive(receive(stream))):
                    send(stream, *answers, END_OF_REPLY)


if __name__ == "__main__":
    serve(int(sys.argv[1]))
