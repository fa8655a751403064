"""Retry policies after a lost quorum, cancellation, and as-of reads."""

from collections.abc import Callable, Coroutine
from typing import Any

import pytest

from hammer2_cluster.core.errors import NotFoundError, UnavailableError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.retry import FAIL, WAIT, Cancelled, RetryPolicy, fail_after
from hammer2_cluster.original.as_of import narrowed
from hammer2_cluster.original.data import load_async
from hammer2_cluster.original.life_cycle import ref
from hammer2_cluster.original.locking import lock, unlock
from hammer2_cluster.original.lookups import lookup_init
from hammer2_cluster.original.objects import Cluster, Iocb
from hammer2_cluster.runners.loading import load_first
from hammer2_cluster.runners.node import TooLate, within
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_spec.vocabulary import ChainFlag, PfsType, Resolve
from tests.reference.cluster.runners.test_front_end import climb
from tests.support.sim_kit import FILES, World, by_seed, others_first, read_all

BIG = b"0123456789" * 9000
Operation = Callable[[World], Coroutine[Any, Any, object]]


async def names(world: World) -> list[bytes]:
    return [listed.name async for listed in world.filesystem.names()]


OPERATIONS: dict[str, Operation] = {
    "list": names,
    "get": lambda world: read_all(world.filesystem, b"b"),
    "put": lambda world: world.filesystem.put(b"c", [BIG], len(BIG)),
    "write": lambda world: world.filesystem.write(b"b", 700, b"more" * 300),
    "rename": lambda world: world.filesystem.rename(b"a", b"z"),
    "remove": lambda world: world.filesystem.remove(b"a"),
}


MANY = FILES | {b"%d" % n: b"" for n in range(9)}
"""More entries than fit in the directory's inode, which forces indirect blocks."""


WITH_PARENTS: dict[str, Operation] = OPERATIONS | {"climb": lambda world: climb(world.on, world.roots[0])}


def perform(world: World, operation: Operation, policy: RetryPolicy = WAIT) -> Coroutine[Any, Any, object]:
    return world.on.perform(lambda: operation(world), UnavailableError, policy)


def read(world: World) -> Coroutine[Any, Any, object]:
    return read_all(world.filesystem, b"a")


@pytest.mark.claims("C05", "C85")
def test_waiting_operation_resumes_when_nodes_return() -> None:
    world = World()
    world.on.remounts_lost_nodes = True  # nobody here removes a mark
    world.sim.start(0, perform(world, read))
    world.sim.disconnect(1)
    world.sim.disconnect(2)
    world.sim.exhaust()
    assert not world.sim.has_ended(0)
    assert world.sim.describe_waits() == "client 0 waits for a quorum"
    world.come_back(2)
    world.sim.settle()
    assert world.sim.result(0) == FILES[b"a"]
    assert not world.leaked([0, 2])


@pytest.mark.claims("C05", "C85")
def test_fail_policy_fails_immediately_without_a_quorum() -> None:
    world = World()
    world.sim.disconnect(1)
    world.sim.disconnect(2)
    with pytest.raises(UnavailableError):
        world.sim.run(0, perform(world, read, FAIL))
    assert world.sim.now == 0
    world.sim.settle()
    assert not world.leaked([0])


def test_unrelated_exception_is_not_retried() -> None:
    world = World()
    with pytest.raises(NotFoundError):
        world.sim.run(0, perform(world, lambda client: read_all(client.filesystem, b"none"), WAIT))
    world.sim.settle()
    assert not world.leaked()


@pytest.mark.claims("C33")
def test_failed_lock_holds_nothing_and_can_be_retried() -> None:
    world = World()
    world.on.remounts_lost_nodes = True  # nobody here removes a mark
    root = world.roots[0]
    world.sim.disconnect(1)
    world.sim.disconnect(2)
    assert world.sim.run(0, lock(world.on, root, Resolve.ALWAYS)) != 0
    world.sim.settle()
    assert root.refs == 1
    assert not world.leaked([0])
    world.come_back(2)
    world.sim.settle()
    assert world.sim.run(0, lock(world.on, root, Resolve.ALWAYS)) == 0


@pytest.mark.claims("C33", "C85")
@pytest.mark.parametrize("lost", ["stalled", "disconnected"])
@pytest.mark.parametrize("name", OPERATIONS)
def test_operation_fails_at_its_timeout_and_releases_everything(name: str, lost: str) -> None:
    world = World()
    for n in (0, 2):
        if lost == "stalled":
            world.sim.stalled.add(n)
        else:
            world.sim.disconnect(n)
    with pytest.raises(UnavailableError):
        world.sim.run(0, perform(world, OPERATIONS[name], fail_after(30)))
    assert world.sim.now == 30
    world.sim.stalled.clear()
    world.sim.settle()
    assert not world.leaked([1] if lost == "disconnected" else None)


@pytest.mark.long
@pytest.mark.parametrize("name", WITH_PARENTS)
def test_operation_that_is_cancelled_at_any_point_releases_everything(name: str) -> None:
    for instant in (True, False):
        cancelled = 0
        for moment in range(1000):
            world, pick = World(instant=instant, files=MANY), by_seed(moment)
            world.sim.start(0, perform(world, WITH_PARENTS[name]))
            for _ in range(moment):
                if not world.sim.has_ended(0):
                    world.sim.happen(pick)
            if world.sim.has_ended(0):
                break
            world.sim.cancel(0)
            with pytest.raises(Cancelled):
                world.sim.result(0)
            world.sim.settle(pick)
            assert not world.leaked(), moment
            assert world.sim.run(0, perform(world, names)), "the next operation is unaffected"
            cancelled += 1
        assert cancelled > 5


@pytest.mark.slow
@pytest.mark.parametrize("name", OPERATIONS)
def test_operation_whose_quorum_is_lost_at_any_point_releases_everything(name: str) -> None:
    failed = 0
    for moment in range(0, 60, 3):
        world, pick = World(), by_seed(moment)
        world.sim.start(0, perform(world, OPERATIONS[name], FAIL))
        for _ in range(moment):
            if not world.sim.has_ended(0):
                world.sim.happen(pick)
        world.sim.disconnect(moment % 3)
        world.sim.disconnect((moment + 1) % 3)
        world.sim.exhaust(pick)
        assert world.sim.has_ended(0)
        assert not world.leaked([(moment + 2) % 3]), moment
        try:
            world.sim.result(0)
        except UnavailableError:
            failed += 1
    assert failed > 3


@pytest.mark.claims("C31", "C32")
def test_narrowed_view_stays_readable_after_the_quorum_is_lost() -> None:
    world = World()
    view = world.sim.run(0, narrowed(world.on, world.roots[0], lambda _: True, prefer=1))
    world.on.keep(view)
    as_of = Filesystem(world.on, world.chains, LABEL, view, [])
    world.sim.settle()
    assert [item.chain is not None for item in view.array[:3]] == [False, True, False]
    world.sim.disconnect(0)
    world.sim.disconnect(2)
    assert world.sim.run(0, read_all(as_of, b"b")) == FILES[b"b"]
    with pytest.raises(UnavailableError):
        world.sim.run(0, read_all(world.filesystem, b"b"))
    with pytest.raises(UnavailableError):
        world.sim.run(0, world.on.perform(lambda: as_of.remove(b"b"), UnavailableError, FAIL))
    world.sim.settle()
    assert deref(view.array[1].chain).locks == 0


@pytest.mark.claims("C31")
@pytest.mark.parametrize("is_silent", [False, True])
def test_wait_for_the_preferred_member_is_bounded(is_silent: bool) -> None:
    world = World()

    async def narrow() -> Cluster | None:
        with world.on.at_most(20):
            return await narrowed(world.on, world.roots[0], lambda _: True, prefer=1)

    world.sim.stalled.update({1} if is_silent else set())
    view = deref(world.sim.run(0, narrow(), others_first(1)))
    world.sim.stalled.clear()
    world.sim.settle()
    assert [item.chain is not None for item in view.array[:3]] == (
        [True, False, False] if is_silent else [False, True, False]
    )
    assert world.sim.now == (20 if is_silent else 0)


@pytest.mark.claims("C31")
def test_read_is_narrowed_only_to_a_member_with_everything_below_it() -> None:
    world = World()
    view = world.sim.run(0, narrowed(world.on, world.roots[0], lambda n: n == 2, prefer=1))
    world.sim.settle()
    assert [item.chain is not None for item in view.array[:3]] == [False, False, True]
    assert deref(view.pmp).pfs_types[2] == PfsType.SOFT_SLAVE
    assert world.sim.run(0, narrowed(world.on, world.roots[0], lambda _: False)) is None
    world.sim.settle()
    world.roots.append(view)
    assert not world.leaked()


@pytest.mark.claims("C31")
def test_read_is_narrowed_only_to_a_member_that_a_quorum_has_validated() -> None:
    world = World()
    deref(world.roots[0].array[1].chain).bref.mirror_tid -= 1
    view = world.sim.run(0, narrowed(world.on, world.roots[0], lambda _: True, prefer=1))
    world.sim.settle()
    assert [item.chain is not None for item in view.array[:3]] == [True, False, False]


def test_node_that_returns_during_narrowing_joins_the_next_read() -> None:
    for moment in range(12):
        world, pick = World(), by_seed(moment)
        world.sim.disconnect(2)
        world.sim.settle()
        world.sim.start(0, narrowed(world.on, world.roots[0], lambda _: True))
        for _ in range(moment % 6):
            world.sim.happen(pick)
        world.come_back(2)
        world.sim.settle(pick)
        world.roots.append(world.sim.result(0))
        assert not world.leaked()
        world.on.join([2])
        world.sim.settle()
        assert world.roots[0].array[2].chain is not None


class Loaded:
    """A root locked on all nodes, with its data dropped on some, and the results of loading it."""

    def __init__(self, without_data: tuple[int, ...]) -> None:
        self.world = World()
        self.delivered: list[Iocb] = []
        world = self.world
        world.sim.run(0, lock(world.on, world.roots[0], Resolve.ALWAYS))
        world.sim.settle()
        for n in without_data:
            deref(world.roots[0].array[n].chain).data = None
        self.reads = [device.count.reads for device in world.devices]

    def load(self, *, last: int | None = None) -> None:
        if last is not None:
            self.world.sim.stalled.add(last)
        self.world.sim.run(0, load_first(self.world.on, self.world.roots[0], self.delivered.append, "mine"))

    def read_since(self) -> list[int]:
        devices = self.world.devices
        return [device.count.reads - before for device, before in zip(devices, self.reads, strict=True)]


@pytest.mark.claims("C71")
def test_cached_data_is_delivered_without_reading() -> None:
    loaded = Loaded((0, 2))
    loaded.load()
    assert [iocb.lbase for iocb in loaded.delivered] == [1]
    assert loaded.delivered[0].ptr == "mine"
    assert loaded.read_since() == [0, 0, 0]


@pytest.mark.claims("C72")
def test_uncached_data_is_read() -> None:
    loaded = Loaded((0, 1, 2))
    load_async(loaded.world.straight, loaded.world.roots[0], loaded.delivered.append, None)
    assert loaded.read_since() == [1, 0, 0]
    [chain] = [deref(iocb.chain) for iocb in loaded.delivered]
    assert len(deref(chain.data)) == chain.bytes


@pytest.mark.claims("C72")
@pytest.mark.parametrize("is_straight", [True, False])
def test_unwritten_block_is_zero_without_a_read_and_stays_clean(is_straight: bool) -> None:
    loaded = Loaded((0, 1, 2))
    root = loaded.world.roots[0]
    for _, chain in root.members():
        chain.flags |= ChainFlag.INITIAL
    if is_straight:
        load_async(loaded.world.straight, root, loaded.delivered.append, None)
    else:
        loaded.load()
    assert loaded.read_since() == [0, 0, 0]
    assert [iocb.dio for iocb in loaded.delivered] == [bytes(deref(root.focus).bytes)]
    assert not any(chain.flags & ChainFlag.MODIFIED for _, chain in root.members())


@pytest.mark.claims("C23", "C70")
def test_first_data_wins_and_later_replies_are_ignored() -> None:
    loaded = Loaded((0, 1, 2))
    loaded.load(last=0)
    assert [iocb.lbase for iocb in loaded.delivered] == [1]
    loaded.world.sim.stalled.clear()
    loaded.world.sim.settle()
    assert len(loaded.delivered) == 1
    assert loaded.read_since() == [1, 1, 1]
    loaded.world.sim.run(0, unlock(loaded.world.on, loaded.world.roots[0]))
    loaded.world.sim.settle()
    assert not loaded.world.leaked()


@pytest.mark.claims("C70")
def test_data_from_an_unvalidated_member_is_ignored() -> None:
    loaded = Loaded((0, 1, 2))
    deref(loaded.world.roots[0].array[1].chain).bref.mirror_tid -= 1
    loaded.load(last=0)
    assert [iocb.lbase for iocb in loaded.delivered] == [2]


@pytest.mark.claims("C70")
def test_sequential_runner_calls_back_once() -> None:
    world, delivered = World(), list[Iocb]()
    on, root = world.straight, world.roots[0]
    on.run(lock(on, root, Resolve.ALWAYS))
    for _, chain in root.members():
        chain.data = None
    on.run(load_first(on, root, delivered.append))
    assert [iocb.lbase for iocb in delivered] == [0]


def test_shared_lock_holders_load_concurrently() -> None:
    world = World(clients=2)
    delivered: list[Iocb] = []
    for on, root in zip(world.ons, world.roots, strict=True):
        world.sim.run(on.me, lock(on, root, Resolve.ALWAYS | Resolve.SHARED))
    for _, chain in world.roots[0].members():
        chain.data = None
    for on, root in zip(world.ons, world.roots, strict=True):
        world.sim.start(on.me, load_first(on, root, delivered.append))
    world.sim.settle()
    assert len(delivered) == 2


@pytest.mark.claims("C70")
def test_failed_read_is_skipped_and_total_failure_is_reported() -> None:
    loaded = Loaded((0, 1, 2))
    loaded.world.devices[0].faults.append(Fault(Kind.READ_ERROR))
    loaded.load()
    assert [iocb.lbase for iocb in loaded.delivered] == [1]
    loaded = Loaded((0, 1, 2))
    for device in loaded.world.devices:
        device.faults.append(Fault(Kind.CORRUPTION))
    loaded.load()
    assert [(iocb.chain, iocb.error != 0) for iocb in loaded.delivered] == [(None, True)]


def test_timeout_abandons_an_operation_at_its_wait() -> None:
    world = World()
    ended: list[str] = []

    async def long() -> None:
        try:
            await world.sim.nodes[0].ticks(30)
        finally:
            ended.append("here")

    async def short() -> str:
        await world.sim.nodes[0].ticks(3)
        return "done"

    assert world.sim.run(0, within(world.on.clock, 20, short())) == "done"
    with pytest.raises(TooLate, match="tick 33"):
        world.sim.run(0, within(world.on.clock, 20, long()))
    assert (world.sim.now, ended) == (23, ["here"])


def test_failed_operation_releases_its_extra_references() -> None:
    world = World()

    async def keep_and_fail() -> None:
        cluster = deref(await lookup_init(world.on, world.roots[0], 0))
        await ref(world.on, cluster)
        raise UnavailableError("lost")

    with pytest.raises(UnavailableError):
        world.sim.run(0, world.on.perform(keep_and_fail, UnavailableError, FAIL))
    world.sim.settle()
    assert not world.leaked()


@pytest.mark.claims("C02")
def test_focus_moves_when_its_node_is_lost() -> None:
    world = World()

    async def lose_the_focus() -> int | None:
        cluster = deref(await lookup_init(world.on, world.roots[0], 0))
        lost = deref(cluster.focus).hmp
        assert lost == 0
        world.sim.disconnect(lost)
        await world.on.wait(lambda: cluster.array[0].chain is None, "the news")
        await world.on.known(cluster)
        focus = deref(cluster.focus).hmp
        await unlock(world.on, cluster)
        return focus

    assert world.sim.run(0, lose_the_focus()) == 1
    world.sim.settle()
    assert not world.leaked([1, 2])
