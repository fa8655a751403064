"""The port's ``Disks``: the calls on a whole node."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.objects import Blockref
from hammer2_cluster.storage.device.device import DeviceError, ReadError
from hammer2_cluster.storage.tree import flush, insertion, lookup
from hammer2_cluster.storage.tree.making import format_volume, open_volume
from hammer2_cluster.storage.tree.promises import read_promise, write_promise
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, read_headers
from hammer2_plain.structures import BLANK, EPOCH, Item
from hammer2_plain.vote import is_quorum
from hammer2_spec.vocabulary import INODE_BYTES, BrefType, Error, Insert, Lookup, Resolve
from real_disks.chains import Chains
from real_disks.copying import BadSource, NoRoom, copy_volume, fits_on_an_empty_disk
from real_disks.link import Link

# ruff: noqa: D102 - ``Disks`` documents these calls

ROOT_KEY = 1
"""The key of the PFS's root under the super-root."""


class Nodes(Chains):
    """All that a client has in memory, so a new object is a restart. ``new_link`` gives the link to a slot's disk."""

    def __init__(self, new_link: Callable[[int], Link], roles: Sequence[int], pfs_id: bytes) -> None:
        super().__init__(roles)
        self._new_link = new_link
        self._pfs_id = pfs_id
        self._links = [self._link_to(slot) for slot in range(len(roles))]
        self._root_tids = [BLANK] * len(roles)
        self._promises = [0] * len(roles)
        self.is_closed = False

    def _link_to(self, slot: int) -> Link:
        link = self._new_link(slot)
        link.on_timeout = partial(self.disconnect, slot)
        return link

    def close(self) -> None:
        """Release the disks, without a flush."""
        self.is_closed = True
        for slot, link in enumerate(self._links):
            self.disconnect(slot, DeviceError("it is closed"))
            link.close()

    def take_new_disk(self, slot: int, indirect_radix: int) -> None:
        """Format the disk that a slot has now. A late write goes to the one that it had. Raises DeviceError."""
        self.disconnect(slot, DeviceError("its disk is new"))
        self._links[slot].close()
        self._links[slot] = self._link_to(slot)
        self._links[slot].connect()
        self._format(slot, indirect_radix)

    def _format(self, slot: int, indirect_radix: int) -> None:
        """Give a disk a root at the tid BLANK, which has no vote."""
        link = self._links[slot]
        self._root_tids[slot] = BLANK
        place = {"slot": slot, "nodes": len(self._links), "indirect_radix": indirect_radix}
        at_once(format_volume(link, bytes(16), self._pfs_id, **place))
        volume = at_once(open_volume(link, slot))
        top = _locked_super_root(volume)
        bref = Blockref(BrefType.INODE, key=ROOT_KEY)
        error, _ = at_once(insertion.create(top, None, None, bref, INODE_BYTES, Insert.PFSROOT))
        at_once(flush.sync(volume, BLANK))
        if error or volume.failed:
            raise volume.failed or ReadError("its super-root cannot be read")

    def _open(self, slot: int) -> Volume:
        """Read a disk's header, freemap and promise. Raises BadVolumeError, or DeviceError."""
        link = self._links[slot]
        link.connect()
        at_once(link.sync())  # what a failed flush has left in a cache must not pass for stored
        self._require_own_disk(slot)
        try:
            volume = at_once(open_volume(link, slot))
            self._promises[slot] = at_once(read_promise(link)) * EPOCH
        except ReadError as error:
            raise BadVolumeError(error) from None
        volume.frees_leaks = True
        return volume

    def _open_or_retry(self, slot: int) -> Volume:
        with suppress(BadVolumeError):  # one failed read is no reason to erase a disk
            return self._open(slot)
        return self._open(slot)

    def _require_own_disk(self, slot: int) -> None:
        try:
            headers, errors, _ = at_once(read_headers(self._links[slot]))
        except BadVolumeError as error:  # it has another format, and so must not be erased
            raise DeviceError(error) from None
        if errors and not any(headers):
            raise errors[0]
        for header in filter(None, headers):
            if (header.clid, header.slot) != (self._pfs_id, slot):
                raise DeviceError("the disk belongs to another PFS or slot")
            if header.nodes != len(self._links):  # a lower count would make a stale node a quorum
                raise DeviceError(f"the disk is one of {header.nodes}, and not of {len(self._links)}")
            if header.size > self._links[slot].size:
                raise DeviceError(f"the disk is cut off: it had {header.size} bytes")

    def sync(self, slot: int, tid: int) -> int:
        root: Any = self.root.member(slot)
        at_once(flush.flush(root, tid))
        at_once(flush.sync(root.volume, tid))
        error = self.check_volume(root.volume)
        if not error:
            self._root_tids[slot] = root.bref.mirror_tid
        return error

    def copy(self, source: int, slot: int) -> int:
        try:
            self._copy(self.volumes[source], slot)
        except BadSource as error:
            self.volumes[source].note_unreadable("in a copy", ReadError(error.__cause__))
            return Error.CHECK
        except (NoRoom, BadVolumeError, DeviceError) as error:
            return self.disconnect(slot, error)  # the last header may be stored all the same
        return 0

    def _copy(self, source: Volume, slot: int) -> None:
        """If the target is too full or damaged, erase it. That is safe only while the others are a quorum."""
        try:
            at_once(copy_volume(source, self._open_or_retry(slot)))
        except (BadVolumeError, NoRoom) as error:
            others = set(range(len(self._links))) - self.pfs.behind - {slot}
            if not is_quorum(self.root, others) or not at_once(fits_on_an_empty_disk(source, self._links[slot].size)):
                raise
            self.disconnect(slot, error)
            self._format(slot, source.header.indirect_radix)
            at_once(copy_volume(source, self._open(slot)))

    def remount(self, slot: int) -> int:
        self.disconnect(slot, DeviceError("it is being remounted"))
        try:
            volume: Any = self._open(slot)
        except (BadVolumeError, DeviceError) as error:
            return self.disconnect(slot, error)
        volume.pfs[ROOT_KEY] = self.pfs
        top = _locked_super_root(volume)
        root: Any = at_once(lookup.lookup(top, 0, ROOT_KEY, ROOT_KEY, Lookup.NOLOCK))[0]
        volume.unlock(top.chain)
        if root is None:
            return self.disconnect(slot, ReadError("its super-root is unreadable, or has no PFS"))
        self.volumes[slot] = volume
        self.root.array[slot].chain = root
        self._root_tids[slot] = root.bref.mirror_tid
        del self.causes[slot]
        return 0

    def retire(self, slot: int) -> None:
        """``remount`` has failed the old volume, so ``chain_lock`` gives all its chains an error."""

    def root_tid(self, slot: int) -> int:
        return self._root_tids[slot]

    def volume_tid(self, slot: int) -> int:
        return max(self.volumes[slot].header.mirror_tid, self._promises[slot])

    def promise(self, slot: int, tid: int) -> int:
        """This layer writes no header unless a block has changed, so a promise has a sector of its own."""
        if self.volumes[slot].failed:
            return Error.IO
        try:
            at_once(write_promise(self._links[slot], tid // EPOCH))
        except DeviceError as error:
            return self.disconnect(slot, error)
        self._promises[slot] = tid
        return 0

    def restamp(self, slot: int, tid: int) -> int:
        """A remount takes the root's tid from its parent, so only this call finds a root that is bad."""
        root: Any = self.root.member(slot)
        self.chain_lock(root, Resolve.ALWAYS)
        self.chain_modify(root, 0)
        self.chain_unlock(root)
        return self.sync(slot, tid)


def _locked_super_root(volume: Any) -> Any:  # noqa: ANN401 - the chain layer takes the port's Item for its own
    at_once(volume.lock(volume.super_root, Resolve.ALWAYS))
    return Item(volume.super_root)
