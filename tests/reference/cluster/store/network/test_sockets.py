"""A link that is not in use cannot block the other links of its process."""

import gc
import select
import socket
import threading
from contextlib import closing
from unittest.mock import patch

import pytest
import zmq

from hammer2_cluster.store.network.address import Address, Keys
from hammer2_cluster.store.network.sockets import SocketLink
from tests.support.waiting import wait_until

KEYS = Keys(*zmq.curve_keypair(), zmq.curve_keypair()[0])


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server


def test_an_idle_link_does_not_reconnect(listener):
    """Each attempt would queue events that nothing reads. The queue of a dead node's link is full in two minutes."""
    with closing(SocketLink(Address(*listener.getsockname()), KEYS)) as link:
        link.send(b"request")
        listener.accept()[0].close()
        waiting, _, _ = select.select([listener], [], [], 0.6)  # by default, ZeroMQ tries again within 0.2 s
        assert not waiting


@pytest.mark.parametrize("after_an_interrupted_close", [False, True])
def test_a_dropped_link_is_closed(listener, after_an_interrupted_close):
    link = SocketLink(Address(*listener.getsockname()), KEYS)
    link.send(b"request")
    sockets = link._sockets  # noqa: SLF001 - keeps ZeroMQ's own finalizers, which run in any order, from closing them
    if after_an_interrupted_close:
        with patch("zmq.Socket.disable_monitor", side_effect=KeyboardInterrupt), pytest.raises(KeyboardInterrupt):
            link.close()
    link.cycle = link
    del link
    gc.collect()
    assert [end.closed for end in sockets] == [True, True]


def test_a_link_does_not_use_the_global_context(listener):
    """A program may end that context, which waits for all of its sockets."""
    with closing(SocketLink(Address(*listener.getsockname()), KEYS)) as link:
        link.send(b"request")
        ending = threading.Thread(target=zmq.Context.instance().term, daemon=True)
        ending.start()
        wait_until(lambda: not ending.is_alive())
        link.send(b"another")
