"""Create, open, inspect and rescue stores."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from os import PathLike
from pathlib import Path

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import Deadline
from hammer2_cluster.replication.local import Store
from hammer2_cluster.storage.device.device import check_size
from hammer2_cluster.storage.device.file import real_path
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.tree.images import unique_id
from hammer2_cluster.storage.tree.layout import INDIRECT_RADIX
from hammer2_cluster.storage.tree.members import Members
from hammer2_cluster.storage.tree.volume_header import check_geometry
from hammer2_cluster.store.api.arguments import check_integer
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.client.long_work import frozen
from hammer2_cluster.store.api.client.nodes import Mode
from hammer2_cluster.store.api.client.operation import SharedConnection, Turn
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.maintenance.healing import Healer
from hammer2_cluster.store.api.monitoring.health import Status, look_at
from hammer2_cluster.store.api.reader import Rescue
from hammer2_cluster.store.api.storage import addresses
from hammer2_cluster.store.api.storage.directory import Directory
from hammer2_cluster.store.api.storage.media import Devices, Media
from hammer2_cluster.store.api.storage.store_files import initialize
from hammer2_cluster.store.api.storage.timed_device import check_timeout
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType


def create(
    path: str | PathLike[str] | None = None,
    *,
    masters: int = 3,
    slaves: int = 0,
    soft_masters: int = 0,
    soft_slaves: int = 0,
    size: int = 64 << 20,
    timeout: float | None = None,
) -> Cluster:
    """Create a store in a directory, or in memory without one.

    Args:
        path: the directory, which is created if necessary.
        masters: the number of nodes that vote, at least 1.
        slaves: the number of nodes that only keep a copy.
        soft_masters: the number of copies that ``Cluster.soft`` can read and write without a quorum.
        soft_slaves: the number of copies that it can only read. A cluster has at most 8 nodes, numbered in this order.
        size: the size of each image in bytes, a multiple of 64 KiB from 512 KiB to 8 GiB.
        timeout: the default for each operation in seconds, or None for no limit.

    Returns:
        The open cluster, which must be closed.

    Raises:
        TypeError: a count or the size is not an int.
        ValueError: a number is out of range.
        StoreError: the directory already holds a store, or the images cannot be written.

    Examples:
        >>> with create(masters=3, size=1 << 20) as cluster:
        ...     cluster.put("greeting", b"hello")
        ...     cluster.names()
        ['greeting']
    """
    counts = {
        PfsType.MASTER: masters,
        PfsType.SLAVE: slaves,
        PfsType.SOFT_MASTER: soft_masters,
        PfsType.SOFT_SLAVE: soft_slaves,
    }
    for pfs_type, count in counts.items():
        check_integer(count, f"the number of {pfs_type.name.lower().replace('_', ' ')}s")
    check_integer(size, "a size in bytes")
    if masters < 1 or min(counts.values()) < 0 or sum(counts.values()) > MAXCLUSTER:
        given = " + ".join(map(str, (masters, *filter(None, (slaves, soft_masters, soft_slaves)))))
        raise ValueError(f"a cluster has at least 1 master and at most {MAXCLUSTER} nodes, not {given}")
    check_timeout(timeout)
    check_size(size)
    types = [pfs_type for pfs_type, count in counts.items() for _ in range(count)]
    check_geometry(size, INDIRECT_RADIX, 0, len(types))
    if path is not None:
        initialize(Path(path), types, size, REPAIRED)
        return open(path, timeout=timeout)
    devices = [MemoryDevice(size) for _ in types]
    Store.make(devices, types, unique_id)
    return Cluster(Connection(Devices(devices)), timeout=timeout)


def open(  # noqa: A001 - like gzip.open
    path: str | PathLike[str],
    *,
    timeout: float | None = None,
    read_only: bool = False,
    auto_resync: bool = True,
    answer_timeout: float | None = None,
    sync_timeout: float | None = None,
    wait_for_quorum: bool = False,
) -> Cluster:
    """Open the store in a directory, and lock its local images against other processes.

    The cluster keeps this store, even if the path later leads to another.

    Args:
        path: the store's directory.
        timeout: the default for each operation in seconds, or None for no limit.
        read_only: refuse changes, and accept images that cannot be written.
        auto_resync: bring lagging and damaged nodes up to date, after each write and in the background.
        answer_timeout: a node that makes no progress for so many seconds counts as failed; by default 10.
        sync_timeout: the same while a node syncs; by default 300.
        wait_for_quorum: instead of raising NoQuorumError, a call waits for a quorum until its timeout. Opening needs
            none.

    Returns:
        The open cluster, which must be closed.

    Raises:
        ValueError: a timeout is invalid.
        StoreError: the directory holds no store, or an image is in use.
    """
    check_timeout(timeout)
    media = Directory(
        real_path(Path(path)), must_write=not read_only, answer_timeout=answer_timeout, sync_timeout=sync_timeout
    )
    connection = Connection(media, read_only=read_only)
    try:
        return Cluster(connection, timeout=timeout, auto_resync=auto_resync, wait_for_quorum=wait_for_quorum)
    except BaseException:
        connection.close()
        raise


def watch(media: Media, stop: host.Event) -> None:
    """Heal a store until ``stop`` is set. It is open only during a repair, so other processes can use its images."""

    @contextmanager
    def connect() -> Iterator[SharedConnection]:
        with media.in_background() as is_asked_to_stop:
            connection = Connection(media)
            try:
                yield SharedConnection(connection, is_asked_to_stop)
            finally:
                Deadline(is_cancelled=is_asked_to_stop).run(connection.close)

    Healer(media, connect, stop).run(first_pause=0)


class _OnlyTurn(Turn):
    """The one turn of a connection that no other thread uses."""

    def leave(self) -> None:
        self.connection.nodes.unlock()


@contextmanager
def inspected(media: Media) -> Iterator[Members]:
    """Yield the nodes as they were at one moment, for reading every block. Raises ClusterError."""
    with closing(Connection(media, read_only=True)) as connection:
        connection.begin(Mode.PATIENT)
        members = connection.nodes.members()
        with frozen(_OnlyTurn(connection), returns=False) as devices:
            yield members._replace(
                devices=[view or device for view, device in zip(devices, members.devices, strict=True)]
            )


def status(path: str | PathLike[str]) -> Status:
    """Return the health of a store, even while another process has it open.

    Args:
        path: the store's directory.

    Raises:
        StoreError: the directory cannot be read, or holds no store.
    """
    return look_at(Directory(Path(path)), pause=timing.COMMIT_SECONDS).status


def attach(path: str | PathLike[str], node: int, address: str, *, keys: str | PathLike[str] | None = None) -> None:
    """Let a store reach a node at HOST:PORT, where ``node serve`` must be running.

    If the node serves another file than the store's N.img, that image is renamed to N.img.leftover.

    Args:
        path: the store's directory, which is created if necessary.
        node: the node's number, from 0.
        address: HOST:PORT, [IPV6]:PORT, or a port on loopback.
        keys: the directory of the node's keys; by default ``keys`` in the store's.

    Raises:
        StoreError: the address or the keys are invalid, the server does not answer or serves another node, or the
            directory cannot be written.
    """
    addresses.attach(Path(path), node, address, None if keys is None else Path(keys))


def detach(path: str | PathLike[str], node: int) -> None:
    """Let a store use a node's image in its directory again.

    Args:
        path: the store's directory.
        node: the node's number, from 0.

    Raises:
        StoreError: the node is not attached, or the directory cannot be written.
    """
    addresses.detach(Path(path), node)


def rescue(image: str | PathLike[str], *, older_copies: bool = True) -> Rescue:
    """Open one image file read-only, without a quorum. Its files may be stale, and include pending soft writes.

    Args:
        image: an image file, or the N.node file of a served node.
        older_copies: take the files that the image's version lacks or cannot read from the snapshots that a recovery
            has kept. That also brings back files which were removed since. False also refuses an image that may
            have lost its newest version.

    Returns:
        An object with the read methods of ``Cluster``, which must be closed.

    Raises:
        StoreError: the image cannot be opened, or holds no readable version.
    """
    return Rescue(Path(image), older_copies=older_copies)
