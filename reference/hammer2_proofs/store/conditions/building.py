"""Bring three disks into a state, by running the real store on them and then adding the faults."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from itertools import count
from random import Random
from typing import Final

from hammer2_cluster.replication.local import Store
from hammer2_cluster.storage.files.file_data import BLOCK_BYTES
from hammer2_cluster.storage.tree.layout import RECEIPT_OFFSET, UNIT_BYTES
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_proofs.store.conditions.blocks import block_of, damage
from hammer2_proofs.store.conditions.disks import Disks
from hammer2_proofs.store.conditions.ledger import Files, Ledger
from hammer2_proofs.store.conditions.states import DAMAGE, MASTERS, Change, Fault, Position, Site, State
from hammer2_proofs.store.stateful.simulator.equal_crcs import PAGE_BYTES, with_own_crcs
from hammer2_proofs.store.stateful.simulator.images import Image
from hammer2_spec.vocabulary import PfsType

TARGET: Final = Site.TARGET.value
BYSTANDER: Final = Site.BYSTANDER.value
_SOURCE: Final = "source"
_IMAGE_BYTES: Final = 4 << 20
_SMALL_IMAGE_BYTES: Final = 1 << 20
_BYTES_WITH_TABLE: Final = 8 * BLOCK_BYTES + PAGE_BYTES
"""An inode has room for eight blocks."""
_BYTES_WITH_TWO_BLOCKS: Final = BLOCK_BYTES + PAGE_BYTES
UNREAD_FILLERS: Final = ("f0", "f1", "f2", "f5", "f6", "f8")
"""Reading them would only take time: each shares its directory block with a file that is read."""
FILLERS: Final = ("f4", *UNREAD_FILLERS)
"""The hashes of these names put the target and the bystander into two indirect blocks of the directory."""


def _pages(seed: str, size: int) -> bytes:
    """Return content whose blocks have the same CRC-32C as those of all other such content."""
    return with_own_crcs(Random(seed).randbytes(size))  # noqa: S311 - reproducible, not secret


def _formatted(sizes: list[int]) -> Disks:
    images = [Image(size) for size in sizes]
    ids = count(1)
    Store.make(images, [PfsType.MASTER] * MASTERS, lambda: next(ids).to_bytes(16, "big"))
    return Disks(images)


@contextmanager
def _without(disks: Disks, node: int | None) -> Iterator[Cluster]:
    disks.absent = set() if node is None else {node}
    with disks.opened() as cluster:
        yield cluster
    disks.absent = set()


def _fill(disks: Disks, files: Files) -> Files:
    """Store these files in one commit, and some others. Each node gets some by a resync, so the layouts differ."""
    equal = dict.fromkeys(("equal-1", "equal-2"), b"equal" * 200)
    fillers = {name: name.encode() for name in FILLERS}
    commits = [fillers | {"sparse": b""}, equal, files]
    for node, commit in enumerate(commits):
        with _without(disks, node) as cluster:
            cluster.put("padding", bytes(2000 << node))
            cluster.put_many(commit)
            cluster.remove("padding")
        with disks.opened() as cluster:
            cluster.resync()
    with disks.opened() as cluster:
        cluster.write("sparse", 2 * BLOCK_BYTES, b"end")
    return fillers | equal | files | {"sparse": bytes(2 * BLOCK_BYTES) + b"end"}


def _make(cluster: Cluster, change: Change, files: Files, size: int) -> Files:
    """Change the target, and return the files after that."""
    files = files.copy()
    if change is Change.RENAME:
        cluster.rename(_SOURCE, TARGET)
        files[TARGET] = files.pop(_SOURCE)
    elif change is Change.WRITE:
        page = _pages("written", PAGE_BYTES)
        cluster.write(TARGET, 0, page)
        files[TARGET] = page + files[TARGET][PAGE_BYTES:]
    else:
        files[TARGET] = _pages(f"after {files.get(TARGET, b'')[:8]!r}", size)
        cluster.put(TARGET, files[TARGET])
    return files


@cache
def _undamaged(change: Change, ahead: int | None, behind: int | None, large: Site | None) -> tuple[Disks, Ledger]:
    """Return the disks without faults. ``large`` names the file that needs an indirect block."""
    sizes = [_IMAGE_BYTES] * MASTERS
    size = _BYTES_WITH_TWO_BLOCKS if change is Change.WRITE else PAGE_BYTES
    if large is Site.TARGET:
        size = _BYTES_WITH_TABLE
    files = {BYSTANDER: _pages(BYSTANDER, _BYTES_WITH_TABLE if large is Site.BYSTANDER else PAGE_BYTES)}
    files[_SOURCE] = _pages(_SOURCE, size if change is Change.RENAME else PAGE_BYTES)
    if change not in (Change.PUT, Change.LARGE):
        files[TARGET] = _pages(TARGET, size)
    if change is Change.LARGE and behind is not None:
        sizes[behind] = size = _SMALL_IMAGE_BYTES
    disks = _formatted(sizes)
    versions = [_fill(disks, files)]
    with _without(disks, behind) as cluster:
        if ahead is None or behind is not None:
            versions.append(_make(cluster, change, versions[-1], size))
            change = Change.OVERWRITE
        else:
            cluster.put(FILLERS[0], versions[-1][FILLERS[0]])  # the session is open before the client dies
        if ahead is None:
            return Disks(disks.copy().images), Ledger(tuple(versions), (versions[-1],))
        images = disks.copy().images
        unacknowledged = _make(cluster, change, versions[-1], size)
    receipt = images[ahead].get(RECEIPT_OFFSET, UNIT_BYTES)
    images[ahead] = disks.images[ahead]
    images[ahead].put(RECEIPT_OFFSET, receipt)
    return Disks(images), Ledger(tuple(versions), (versions[-1], unacknowledged))


def build(state: State) -> tuple[Disks, Ledger]:
    """Return new disks in a state, and the versions that they were given."""
    large = state.site if state.nodes_with(Fault.TABLE) else None
    undamaged, ledger = _undamaged(state.change, state.node_at(Position.AHEAD), state.node_at(Position.BEHIND), large)
    disks = undamaged.copy()
    disks.absent = state.nodes_with(Fault.ABSENT)
    disks.full = state.nodes_with(Fault.FULL)
    for node in state.nodes_with(Fault.BLANK):
        disks.images[node] = Image(disks.images[node].size)
    for node in state.nodes_with(*DAMAGE):
        image = disks.images[node]
        damage(image, block_of(image, state.site, state.nodes[node].fault))
    return disks, ledger
