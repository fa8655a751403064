"""Run the store's own code on every case of the rules for mounting and for snapshots, and compare the outcomes.

The theorems about these rules are proved on small models, and this comparison ties the models to the store. ``mounts``
fills a disk's four header slots, and compares the generation that is mounted and the slots afterwards. ``drops`` gives
each node a good, damaged, outdated or missing copy of a snapshot, and compares how many full nodes may do without
theirs.
"""

from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from enum import Enum
from functools import cache
from itertools import product

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.resynchronization import reclaim
from hammer2_cluster.replication.resynchronization.resync import Resync
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.tree.images import unique_id
from hammer2_cluster.storage.tree.layout import HEADER_BYTES, MIN_VOLUME_BYTES, header_offset
from hammer2_cluster.storage.tree.making import format_volume, open_volume
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, generations
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_models.replication import mounting_model, snapshots
from hammer2_models.replication.mounting import INVALID, NONE, Slots, must_write, settling_order
from hammer2_models.replication.mounting_model import Disk, Phase
from hammer2_proofs.replication.survival import headers
from hammer2_proofs.replication.survival.machine import shown_step
from hammer2_proofs.replication.survival.masters import Bounds, Exploration
from hammer2_spec.vocabulary import PfsType

MASTERS, SLAVES = 3, 2
_CONTENT = b"the one block of a file" * 40


class _Medium:
    """A volume of a store with three nodes, whose header slots can be set. A generation's tid is its number."""

    def __init__(self) -> None:
        self._device = MemoryDevice(MIN_VOLUME_BYTES)
        at_once(format_volume(self._device, unique_id(), unique_id(), nodes=MASTERS))
        self._header = at_once(generations(self._device)).newest

    def mounted(self, slots: Slots, faults: list[Fault], *, adopt: bool, undo: bool) -> tuple[int, Slots]:
        """Return the generation that the store mounts from these slots, or NONE, and the slots afterwards."""
        for slot, held in enumerate(slots):
            header = replace(self._header, generation=held, mirror_tid=held)
            at_once(self._device.write(header_offset(slot), bytes(HEADER_BYTES) if held == INVALID else header.pack()))
        device = FaultyDevice(self._device, faults=faults)
        try:
            newest = at_once(generations(device)).newest.mirror_tid
            confirmed = newest if adopt else newest - 1
            latest = newest - 1 if undo else newest
            volume = at_once(open_volume(device, confirmed_tid=confirmed, latest_tid=latest, must_settle=False))
            generation = volume.header.generation
        except BadVolumeError:
            generation = NONE
        return generation, at_once(generations(self._device)).slots


def _specified(disk: Disk, *, is_writable: bool) -> tuple[int, Slots]:
    while disk.phase == Phase.SETTLING and (after := mounting_model.settle(disk, torn=False)) is not None:
        if not is_writable and must_write(disk.seen, disk.chosen, settling_order(disk.seen)[disk.done]):
            break
        disk = after
    return mounting_model.offered(disk), disk.slots


def mounts() -> Iterator[str]:
    """Mount every state that one write can leave on a disk. Yield a difference, or the empty string, for each case."""
    exploration = Exploration(Bounds(masters=1, writes=1, bad_headers=True))
    medium = _Medium()
    exploration.refuting_run()
    states = sorted({disk.slots for (disk,) in exploration.reached})
    for slots, bad, adopt, undo, is_writable in product(
        states, (None, *range(4)), headers.BOTH, headers.BOTH, headers.BOTH
    ):
        arguments = {"unreadable": tuple(slot == bad for slot in range(4)), "adopt": adopt, "undo": undo}
        if (disk := mounting_model.mount(Disk(slots), **arguments)) is None:
            continue
        faults = [] if is_writable else [Fault(Kind.WRITE_ERROR)]
        if bad is not None:
            faults.append(Fault(Kind.READ_ERROR, range(header_offset(bad), header_offset(bad) + HEADER_BYTES)))
        found = medium.mounted(slots, faults, adopt=adopt, undo=undo)
        wanted = _specified(disk, is_writable=is_writable)
        case = f"{'a writable' if is_writable else 'an unwritable'} disk with slots {headers.shown_slots(slots)}"
        case += f", after {shown_step((mounting_model.mount, arguments))}"
        yield "" if found == wanted else f"  {case}\n    the store {_vote(*found)}\n    the model {_vote(*wanted)}"


def _vote(generation: int, slots: Slots) -> str:
    vote = "has no vote" if generation == NONE else f"votes with generation {generation}"
    return f"{vote}, and leaves {headers.shown_slots(slots)}"


class _Holds(Enum):
    """The snapshot on one node."""

    NOTHING = "none"
    COPY = "copy"
    PART = "a copy with a damaged block"
    NAMESAKE = "an earlier snapshot with the same label"


@cache
def _images() -> dict[_Holds, list[bytes]]:
    """Return the image of each node for each thing that it may hold."""
    devices = [MemoryDevice(MIN_VOLUME_BYTES) for _ in range(MASTERS + SLAVES)]
    Store.make(devices, [PfsType.MASTER] * MASTERS + [PfsType.SLAVE] * SLAVES, unique_id)
    images = {}
    for holds in (_Holds.NAMESAKE, _Holds.COPY):
        with Cluster(Connection(Devices(devices))) as cluster:
            for label in cluster.snapshots():
                cluster.delete_snapshot(label)
            cluster.put("file", _CONTENT)
            cluster.snapshot("snapshot")
            cluster.resync()
        images[holds] = [bytes(device.content) for device in devices]
    images[_Holds.PART] = [image.replace(_CONTENT, _CONTENT.upper()) for image in images[_Holds.COPY]]
    with closing(Engine(Inline(len(devices)), devices)) as engine:
        for volume in map(deref, engine.chains.volumes):
            (root,) = at_once(reclaim.snapshots_on(engine.chains, volume))
            at_once(reclaim.remove_snapshot(engine.chains, volume, root))
    images[_Holds.NOTHING] = [bytes(device.content) for device in devices]
    return images


def _devices(held: Sequence[_Holds]) -> list[MemoryDevice]:
    return [MemoryDevice(MIN_VOLUME_BYTES, _images()[holds][node]) for node, holds in enumerate(held)]


def _reclaimer(engine: Engine[Inline], node: int) -> reclaim.Reclaimer:
    on = engine.runner.client(("full", node), engine.chains)
    pmp = deref(engine.clients[0].root.pmp)
    return Resync(on, node, pmp, engine.chains, engine.control, engine.failures, engine.grace).reclaimer


def _store_drops(held: Sequence[_Holds], full_nodes: Sequence[int]) -> int:
    """Let nodes free space at the same time, and return how many drop their copy."""
    with closing(Engine(Inline(len(held)), _devices(held))) as engine:
        reclaimers = {node: _reclaimer(engine, node) for node in full_nodes}
        for node, reclaimer in reclaimers.items():
            engine.runner.start(("full", node), reclaimer.drop_oldest_snapshots(deref(engine.chains.volumes[node])))
        engine.runner.catch_up()
        for node in full_nodes:
            engine.runner.result(("full", node))  # raises its error, if it had one
        return sum(len(reclaimer.removed_snapshots) for reclaimer in reclaimers.values())


def _store_omits(held: Sequence[_Holds], full_node: int) -> bool:
    """Return whether a full node that lacks the snapshot is brought up to date without it."""
    sources = [None if node == full_node else device for node, device in enumerate(_devices([_Holds.COPY] * len(held)))]
    wanted = [*Store.open(sources, unique_id).view().catalog.snapshots.values()]
    with closing(Engine(Inline(len(held)), _devices(held))) as engine:
        return not engine.runner.run(("full", full_node), _reclaimer(engine, full_node).indispensable(wanted))


def _model_does_without(held: Sequence[_Holds], full_nodes: Sequence[int]) -> int:
    """Return how many of these nodes may do without the snapshot, one after the other."""
    nodes = (snapshots.Node(has_copy=holds is _Holds.COPY, has_part=holds is _Holds.PART) for holds in held)
    state = snapshots.State(MASTERS, tuple(nodes))
    total = 0
    for full_node in full_nodes:
        state = deref(snapshots.take_turn(state, full_node))
        for node in range(len(held)):
            state = snapshots.count(state, node) or state
        if (after := snapshots.do_without(state, full_node)) is not None:
            state = after
            total += 1
    return total


def drops() -> Iterator[str]:
    """Let a master, a slave or two masters be full, beside every set of holders. Yield as ``mounts`` does."""
    for held in product(*[_Holds] * MASTERS, *[(_Holds.NOTHING, _Holds.COPY)] * SLAVES):
        for full_nodes in ((0,), (MASTERS,), (0, 1)):
            own = [held[node] for node in full_nodes]
            if {*own} == {_Holds.COPY}:
                found = _store_drops(held, full_nodes)
            elif own == [_Holds.NOTHING]:
                found = _store_omits(held, *full_nodes)
            else:
                continue
            wanted = _model_does_without(held, full_nodes)
            case = f"  {MASTERS} masters and {SLAVES} slaves hold [{', '.join(holds.value for holds in held)}]"
            outcome = f"of the full nodes {[*full_nodes]}, {found:d} do without a copy, and in the model {wanted}"
            yield "" if found == wanted else f"{case}\n    {outcome}"
