"""Soft masters and soft slaves in a service."""

from contextlib import closing, suppress

import pytest

from hammer2_cluster.store.device.memory import MemoryDevice
from hammer2_cluster.store.files.directory import FilesystemError, NotFoundError, UnavailableError
from hammer2_cluster.store.local import Store
from hammer2_cluster.store.service import Service
from hammer2_spec.vocabulary import PfsType
from tests.support.store_kit import Ids
from tests.support.stress import read_all

MASTER, SLAVE = 3, 4


@pytest.fixture
def devices():
    devices = [MemoryDevice(1 << 20) for _ in range(5)]
    Store.make(devices, [*[PfsType.MASTER] * 3, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE], Ids())
    return devices


def put(service, name):
    service.write(0, lambda: service.clients[0].filesystem.put(name, [name], len(name)))
    return service.wait_for_nodes(20)


@pytest.mark.claims("C37", "C38")
def test_soft_members_follow_the_quorum_and_work_without_it_but_never_vote(devices):
    with closing(Service(devices, grace=200)) as service:
        assert put(service, b"hard") == []
        for n in (0, 1):
            service.failures.disconnected(n)
        with pytest.raises(UnavailableError):
            put(service, b"refused")
        assert [service.soft[n].get(b"hard") for n in (MASTER, SLAVE)] == [b"hard"] * 2
        assert not service.soft[MASTER].put(b"soft", b"x").quorum_durable
        assert service.soft[MASTER].names() == [b"hard", b"soft"]


def test_quorum_neither_sees_nor_changes_the_writes_of_a_soft_master(devices):
    with closing(Service(devices)) as service:
        put(service, b"before")
        service.soft[MASTER].put(b"soft", b"x")
        service.soft[MASTER].remove(b"before")
        service.failures.returned(MASTER)
        assert put(service, b"after") == [MASTER]
    store = Store.open(devices, Ids())
    with suppress(UnavailableError):  # the buffered interface must not erase the mark either
        store.run(store.mount().flush())
    with closing(Service(devices)) as service:
        assert put(service, b"restarted") == [MASTER]
        assert "writes of its own" in service.why(MASTER)
        assert service.soft[MASTER].names() == [b"soft"]
        assert service.soft[SLAVE].names() == [b"after", b"before", b"restarted"]
        with pytest.raises(NotFoundError):
            service.read(0, lambda: read_all(service.clients[0].filesystem, b"soft"))


def test_refused_soft_write_leaves_the_member_following(devices):
    with closing(Service(devices)) as service:
        with pytest.raises(FilesystemError, match="soft slave"):
            service.soft[SLAVE].put(b"a", b"x")
        with pytest.raises(NotFoundError):
            service.soft[MASTER].remove(b"a")
        with pytest.raises(FilesystemError, match="node 3: no room"):
            service.soft[MASTER].put(b"a", bytes(1 << 20))
        with pytest.raises(FilesystemError, match="a name"):
            service.soft[MASTER].put(b"", b"x")
        assert put(service, b"hard") == []
