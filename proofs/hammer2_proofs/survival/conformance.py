"""Run the store's own code on every case of the rules for mounting and for snapshots, and compare the outcomes."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import product

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.device.memory import MemoryDevice
from hammer2_cluster.local import Store
from hammer2_cluster.replication import reclaim
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.resync import Resync
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.images import unique_id
from hammer2_cluster.store.layout import HEADER_BYTES, MIN_VOLUME_BYTES, header_offset
from hammer2_cluster.store.making import format_volume, open_volume
from hammer2_cluster.store.volume_header import ANY_TID, NOTHING_CONFIRMED, BadVolumeError, generations
from hammer2_proofs.survival import copies, headers
from hammer2_proofs.survival.machine import shown_step
from hammer2_proofs.survival.masters import Bounds, Exploration
from hammer2_spec import mounting_model, snapshots
from hammer2_spec.mounting import INVALID, NONE, Slots, must_write, settling_order
from hammer2_spec.mounting_model import Disk, Phase
from hammer2_spec.vocabulary import PfsType

MASTERS, SLAVES = 3, 2


class _Medium:
    """A volume of a store with three nodes, whose header slots can be set. A generation's tid is its number."""

    def __init__(self) -> None:
        self._device = MemoryDevice(MIN_VOLUME_BYTES)
        at_once(format_volume(self._device, unique_id(), unique_id(), nodes=MASTERS))
        self._header = at_once(generations(self._device)).newest

    def mounted(self, slots: Slots, faults: list[Fault], *, adopt: bool) -> tuple[int, Slots]:
        """Return the generation that the store mounts from these slots, or NONE, and the slots afterwards."""
        for slot, held in enumerate(slots):
            header = replace(self._header, generation=held, mirror_tid=held)
            at_once(self._device.write(header_offset(slot), bytes(HEADER_BYTES) if held == INVALID else header.pack()))
        device, confirmed = FaultyDevice(self._device, faults=faults), ANY_TID if adopt else NOTHING_CONFIRMED
        try:
            generation = at_once(open_volume(device, confirmed_tid=confirmed, must_settle=False)).header.generation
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
    exploration, medium = Exploration(Bounds(masters=1, writes=1, bad_headers=True)), _Medium()
    exploration.refuting_run()
    states = sorted({disk.slots for (disk,) in exploration.reached})
    for slots, bad, adopt, is_writable in product(states, (None, *range(4)), headers.BOTH, headers.BOTH):
        arguments = {"unreadable": tuple(slot == bad for slot in range(4)), "adopt": adopt, "undo": False}
        if (disk := mounting_model.mount(Disk(slots), **arguments)) is None:  # type: ignore[arg-type]  # by name
            continue
        faults = [] if is_writable else [Fault(Kind.WRITE_ERROR)]
        if bad is not None:
            faults.append(Fault(Kind.READ_ERROR, range(header_offset(bad), header_offset(bad) + HEADER_BYTES)))
        found, wanted = medium.mounted(slots, faults, adopt=adopt), _specified(disk, is_writable=is_writable)
        case = f"{'a writable' if is_writable else 'an unwritable'} disk with slots {headers.shown_slots(slots)}"
        case += f", after {shown_step((mounting_model.mount, arguments))}"
        yield "" if found == wanted else f"  {case}\n    the store {_vote(*found)}\n    the model {_vote(*wanted)}"


def _vote(generation: int, slots: Slots) -> str:
    vote = "has no vote" if generation == NONE else f"votes with generation {generation}"
    return f"{vote}, and leaves {headers.shown_slots(slots)}"


def _store_drops(images: list[bytes], state: snapshots.State) -> bool:
    """Return whether the node whose turn it is drops its snapshot when it makes room."""
    devices = [MemoryDevice(MIN_VOLUME_BYTES, image) for image in images]
    engine = Engine(Inline(len(devices)), devices)
    try:
        volumes = [*map(deref, engine.chains.volumes)]
        for volume in (it for it, node in zip(volumes, state.nodes, strict=True) if not node.has_copy):
            (root,) = at_once(reclaim.snapshots_on(engine.chains, volume))
            at_once(reclaim.remove_snapshot(engine.chains, volume, root))
        on, pmp = engine.runner.client("full node", engine.chains), deref(engine.clients[0].root.pmp)
        resync = Resync(on, state.turn, pmp, engine.chains, engine.control, engine.failures, engine.grace)
        engine.runner.run("full node", resync.reclaimer.drop_oldest_snapshot(volumes[state.turn]))
        return bool(resync.removed_snapshots)
    finally:
        engine.close()


def _images_with_a_snapshot() -> list[bytes]:
    devices = [MemoryDevice(MIN_VOLUME_BYTES) for _ in range(MASTERS + SLAVES)]
    Store.make(devices, [PfsType.MASTER] * MASTERS + [PfsType.SLAVE] * SLAVES, unique_id)
    engine = Engine(Inline(len(devices)), devices)
    engine.write(0, lambda: engine.clients[0].filesystem.snapshot(b"snapshot"))
    engine.runner.catch_up()
    engine.close()
    return [bytes(device.content) for device in devices]


def drops() -> Iterator[str]:
    """Let a master or a slave make room beside every set of holders. Yield as ``mounts`` does."""
    images = _images_with_a_snapshot()
    for full_node, held in product((0, MASTERS), product(headers.BOTH, repeat=MASTERS + SLAVES)):
        if not held[full_node]:
            continue
        state = counted = snapshots.State(MASTERS, tuple(snapshots.Node(has_copy=it) for it in held), full_node)
        for n in range(len(held)):
            counted = snapshots.count(counted, n) or counted
        is_dropped = _store_drops(images, state)
        if is_dropped == (snapshots.do_without(counted, full_node) is not None):
            yield ""
        else:
            outcome = "drops its copy, which the model keeps" if is_dropped else "keeps a copy that the model drops"
            yield f"  with {copies.shown(state)}\n    the store's node {full_node} {outcome}"
