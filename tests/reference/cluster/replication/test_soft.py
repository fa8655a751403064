"""Soft masters and soft slaves in a service."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import pytest

from hammer2_cluster.core.errors import FilesystemError, NotFoundError, UnavailableError
from hammer2_cluster.replication.local import Store
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.store.service import Service
from hammer2_spec.vocabulary import PfsType
from tests.support.soft_kit import copy_of, view_of
from tests.support.store_kit import Ids
from tests.support.stress import read_all
from tests.support.waiting import wait_until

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


@pytest.mark.slow
def test_a_soft_master_keeps_following_and_its_writes_wait_for_a_merge(devices):
    with closing(Service(devices)) as service:
        put(service, b"before")
        service.soft[MASTER].put(b"soft", b"x")
        service.soft[MASTER].get(b"before")
        service.soft[MASTER].remove(b"before")
        assert put(service, b"after") == []
    Store.open(devices, Ids())  # opening the volumes must not erase the writes either
    with closing(Service(devices)) as service:
        assert put(service, b"restarted") == []
        assert service.soft[MASTER].names() == [b"after", b"restarted", b"soft"]
        assert service.soft[SLAVE].names() == [b"after", b"before", b"restarted"]
        with pytest.raises(NotFoundError):
            service.read(0, lambda: read_all(service.clients[0].filesystem, b"soft"))
        assert (service.soft[MASTER].merge(), service.soft[MASTER].pending()) == ([], [])
        assert service.read(0, lambda: read_all(service.clients[0].filesystem, b"soft")) == b"x"


@pytest.mark.slow
def test_a_soft_master_that_returns_keeps_its_writes(devices):
    with closing(Service(devices)) as service:
        service.soft[MASTER].put(b"soft", b"x")
    with closing(Service(devices, faults=[[], [], [], [Fault(Kind.READ_ERROR)]])) as service:
        put(service, b"hard")
        service.devices[MASTER].faults.clear()
        service.failures.returned(MASTER)
        assert service.wait_for_nodes(20) == []
        assert service.soft[MASTER].names() == [b"hard", b"soft"]


@pytest.mark.slow
def test_soft_writes_and_merges_run_beside_another_client_and_the_resync(devices):
    names = [b"%d" % number for number in range(20)]
    with closing(Service(devices, clients=2)) as service, ThreadPoolExecutor(1) as pool:
        files = service.clients[1].filesystem
        writes = [pool.submit(service.write, 1, partial(files.put, b"hard", [name], len(name))) for name in names * 3]
        for name in names:
            service.soft[MASTER].put(name, name)
            assert service.soft[MASTER].get(name) == name
            if name.endswith(b"9"):
                assert service.soft[MASTER].merge() == []
        for write in writes:
            write.result()
        assert service.wait_for_nodes(20) == []
        assert service.soft[MASTER].names() == service.soft[SLAVE].names() == sorted([*names, b"hard"])


@pytest.mark.slow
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


@pytest.mark.slow
def test_restored_masters_do_not_erase_a_node_that_is_opened_late(devices):
    backups = [*map(copy_of, devices[:MASTER])]
    for name in (b"first", b"thesis"):
        with closing(Service(devices)) as service:
            assert put(service, name) == []
    with closing(Service([*backups, devices[MASTER]], faults=[[], [], [], [Fault(Kind.READ_ERROR)]])) as service:
        put(service, b"after the restore")
        service.devices[MASTER].faults.clear()
        service.failures.returned(MASTER)
        wait_until(lambda: service.is_in_sync(MASTER) or "restored" in service.why(MASTER))
    assert [*view_of(devices[MASTER]).listing().sizes] == [b"first", b"thesis"]
