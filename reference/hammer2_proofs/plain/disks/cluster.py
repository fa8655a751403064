"""A client of ``real_disks`` with its drives, and what can happen to those between two calls."""

from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from hammer2_cluster.storage.device.device import DeviceError
from hammer2_cluster.storage.tree.layout import MIN_RADIX
from hammer2_proofs.plain.disks.drives import Drive, SteppedLink
from hammer2_proofs.plain.disks.example import real_disks
from hammer2_spec.vocabulary import PfsType

ROLES: Final = {"M": PfsType.MASTER, "S": PfsType.SLAVE}


class Cluster:
    """Nodes with a letter of ``roles`` and a size in KiB each. Their indirect blocks have different sizes."""

    def __init__(self, roles: str, sizes: Sequence[int], block_bytes: int, seed: int) -> None:
        self.slots: Final = range(len(roles))
        self.masters: Final = {slot for slot in self.slots if roles[slot] == "M"}
        self.drives: Final = [Drive(sizes[slot % len(sizes)] << 10, seed + slot) for slot in self.slots]
        self.rotten: set[int] = set()
        """The nodes that have got a bad sector, and no explicit resync since."""
        self.erased = set(self.slots)
        """The nodes that were formatted, and have not been unmarked since."""
        self._links: list[SteppedLink] = []
        self.files: Any = real_disks.files.Files(self._new_link, [ROLES[letter] for letter in roles], bytes(range(16)))
        self.files.block_bytes = block_bytes
        for slot in self.slots:
            self._format(slot)

    def _new_link(self, slot: int) -> SteppedLink:
        self._links.append(SteppedLink(self.drives[slot]))
        return self._links[-1]

    def _format(self, slot: int) -> None:
        self.files.nodes.take_new_disk(slot, MIN_RADIX + slot % 2)
        self.drives[slot].on_erasure = partial(self._note_erasure, slot)

    def _note_erasure(self, slot: int) -> None:
        assert self.is_quorum(self.unmarked() - {slot}), "a disk may be erased only while the others are a quorum"
        self.erased.add(slot)

    def unmarked(self) -> set[int]:
        """Return the nodes that the client trusts."""
        return set(self.slots).difference(self.files.nodes.pfs.behind)

    def is_quorum(self, slots: set[int]) -> bool:
        """Return whether these are a majority of the masters."""
        return 2 * len(slots & self.masters) > len(self.masters)

    def working(self) -> set[int]:
        """Return the nodes that have no lasting fault, and have met none in this step."""
        faulty = [not drive.has_power or drive.is_struck or drive.has_a_late_call for drive in self.drives]
        return {slot for slot in self.slots if not faulty[slot]} - self.rotten

    def may_damage(self, slot: int) -> bool:
        """Return whether a majority of the masters would keep its disks whole, so that no operator is needed."""
        return self.is_quorum(self.masters - self.rotten - self.erased - {slot}) and len(self.masters) > 1

    # The steps

    def stop(self, slot: int) -> None:
        """A node fails every call from now on."""
        self.drives[slot].has_power = False

    def revive(self, slot: int) -> None:
        """A node returns without its cache. Its connection is new, so the client knows that."""
        self.drives[slot].discard_cache()
        self.drives[slot].has_power = True
        self.files.nodes.disconnect(slot, DeviceError("it has restarted"))

    def land(self, slot: int) -> None:
        """The calls that hang on a node take effect."""
        for link in self._links:
            if link.drive is self.drives[slot]:
                link.land()

    def rot(self, slot: int, offset: int, is_unreadable: bool) -> None:
        """A sector goes bad."""
        if self.may_damage(slot):
            self.drives[slot].bad[offset] = is_unreadable
            self.rotten.add(slot)

    def replace(self, slot: int) -> None:
        """A node gets a blank disk."""
        if self.may_damage(slot):
            self.drives[slot] = Drive(self.drives[slot].size, slot)
            self._format(slot)
            self.rotten.discard(slot)
            self.erased.add(slot)

    def cut_power(self) -> None:
        """All disks lose their caches."""
        for drive in self.drives:
            drive.discard_cache()
