"""Repair disks without changing any version. Nothing else may use the devices meanwhile.

A damaged block is overwritten only with bytes that pass its own check code. That needs no quorum, keeps the block
shared between snapshots, and cannot destroy a good copy, even if it is interrupted.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from hammer2_cluster.store.device.device import DeviceError
from hammer2_cluster.store.files.replicas import Replicas, identity, super_root_entry
from hammer2_cluster.store.tree import flush
from hammer2_cluster.store.tree.blockref import Entry
from hammer2_cluster.store.tree.check_codes import matches
from hammer2_cluster.store.tree.volume import Volume, entries_in
from hammer2_spec.vocabulary import BrefType

Verified = dict[Entry, list[Entry]]
"""The blocks of one volume that were found good, each with the entries in it."""
_SPLICES: Final = (512, 256, 8)
"""Sizes of the pieces tried from a donor whose table differs: a sector, a name, a field."""


async def _walk(
    volume: Volume, poll: Callable[[], None] = lambda: None, verified: Verified | None = None
) -> list[tuple[Entry, bool]]:
    """Return every table entry that can be reached, and whether its block is good. Read no ``verified`` block again."""
    read = Replicas.of({0: volume}, poll).read
    verified = {} if verified is None else verified
    entries = [super_root_entry(volume)]
    is_good: dict[int, bool] = {}
    for entry in entries:  # grows meanwhile
        if entry.data_off not in is_good:
            if entry not in verified and (block := await read(0, entry)).is_good:
                verified[entry] = [*entries_in(entry.type, block.data)]
            is_good[entry.data_off] = entry in verified
            entries.extend(verified.get(entry, ()))
    return [(entry, is_good[entry.data_off]) for entry in entries]


async def is_damaged(volume: Volume, poll: Callable[[], None], verified: Verified | None = None) -> bool:
    """Return whether a volume has a block that ``scrub`` would try to rewrite, and add the others to ``verified``."""
    return not all(is_good for _, is_good in await _walk(volume, poll, verified))


def _candidates(entry: Entry, damaged: bytes, donor: bytes) -> Iterator[bytes]:
    """Yield guesses at a block's content: the donor's, then the damaged block with one piece from the donor."""
    yield donor
    if not damaged or entry.type == BrefType.DATA:
        return
    for size in _SPLICES:
        for start in range(0, len(donor), size):
            end = start + size
            if donor[start:end] != damaged[start:end]:
                yield damaged[:start] + donor[start:end] + damaged[end:]


async def scrub(
    volumes: Sequence[Volume],
    poll: Callable[[], None] = lambda: None,
    count: Callable[[int], None] = lambda _: None,
    verified: Sequence[Verified] = (),
) -> int:
    """Rewrite damaged blocks from the other volumes' copies, and return their number. ``count`` gets each volume.

    verified: for each volume, the result of a search that has just ended.
    """
    read = Replicas.of(dict(enumerate(volumes))).read
    rewritten: set[tuple[int, int]] = set()
    rewritten_before = -1
    while rewritten_before < len(rewritten):  # a repaired table reveals more blocks
        rewritten_before = len(rewritten)
        donors = defaultdict(list)
        damaged = []
        for index, volume in enumerate(volumes):
            for entry, is_good in dict.fromkeys(await _walk(volume, poll, verified[index] if verified else None)):
                if is_good:
                    donors[identity(entry)].append((index, entry))
                elif (index, entry.data_off) not in rewritten:
                    damaged.append((index, entry))
        for index, entry in damaged:
            for donor in donors[identity(entry)]:
                if await _rewrite(volumes[index], entry, (await read(index, entry)).data, (await read(*donor)).data):
                    rewritten.add((index, entry.data_off))
                    count(index)
                    break
    return len(rewritten)


async def _rewrite(volume: Volume, entry: Entry, damaged: bytes, donor: bytes) -> bool:
    with suppress(DeviceError):
        for content in _candidates(entry, damaged, donor):
            if volume.is_settled and content and matches(entry.methods, entry.check, content):
                await volume.device.write(entry.offset, content)
                await volume.device.sync()
                return True
    return False


async def recount(volume: Volume) -> None:
    """Free the blocks that leaked when a damaged table was removed, if all tables are readable. Raises DeviceError."""
    entries = await _walk(volume)
    if all(is_good or entry.type == BrefType.DATA for entry, is_good in entries):
        volume.freemap.recount(entry.data_off for entry, _ in entries)
        await flush.sync_beside(volume)
