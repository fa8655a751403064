"""The roles of a store's nodes, as any one disk tells them without a mount."""

from collections.abc import Iterable
from contextlib import suppress
from typing import NamedTuple

from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.core.unknown import known
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.outbox.member import flushed_volume
from hammer2_cluster.storage.device.device import Device, DeviceError
from hammer2_cluster.storage.files.catalog import soft_members
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.members import Members
from hammer2_cluster.storage.tree.volume_header import BadVolumeError
from hammer2_cluster.store.api.storage.media import Media


class Roles(NamedTuple):
    """They are fixed when the store is created."""

    masters: int
    """Their number. They come first."""
    soft_members: set[int]


def read_roles(devices: Iterable[Device | None]) -> Roles | None:
    """Return the roles from the first device that can read them, if any."""
    for device in filter(None, devices):
        with suppress(BadVolumeError, DeviceError, DamagedError):
            volume = at_once(flushed_volume(device, 0))
            view = View({0: volume})
            root = InodeData.read(at_once(view.replicas.inode(view.live)))
            roles = Roles(
                root.pfs_nmasters, known(at_once(soft_members(view.replicas, view.live)), "a directory block")
            )
            if not volume.unreadable:
                return roles
    return None


def roles_of(members: Members) -> Roles | None:
    """Return the roles according to the devices that belong to the store."""
    return read_roles(device for device, found, _ in zip(*members, strict=True) if found)


def away_members(media: Media, members: Members) -> set[int]:
    """Return the soft members that cannot be reached, which is no fault."""
    unreachable = media.unreachable(members.devices)
    roles = roles_of(members) if unreachable else None
    return unreachable & roles.soft_members if roles else set()
