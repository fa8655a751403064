"""The operations with nodes that answer in any order, late or never, in simulation."""

from collections.abc import Callable, Coroutine, Hashable, Sequence
from contextlib import closing
from typing import Any

import icontract
import pytest

from hammer2_cluster.core.errors import UnavailableError
from hammer2_cluster.core.outcomes import KernelPanic, deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.life_cycle import ref
from hammer2_cluster.original.locking import lock, unlock
from hammer2_cluster.original.lookups import lookup, lookup_done, lookup_init, next, parent  # noqa: A004 - the original's name
from hammer2_cluster.original.membership import believed
from hammer2_cluster.original.modifying import modify
from hammer2_cluster.original.objects import Chain, Cluster, Pfs
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.runners.node import Errand, Node
from hammer2_cluster.runners.nodes import Gone
from hammer2_cluster.runners.simulated import Event, Pick, Simulation, Stuck, first
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.lock_order import to_be_flushed
from hammer2_cluster.storage.tree.modification import modify as modify_chain
from hammer2_spec.vocabulary import CLUSTER_WROK, DIRHASH_VISIBLE, KEY_MAX, ChainFlag, Lookup, PfsType, Resolve
from tests.support.sim_kit import FILES, World, by_seed, every_run, read_all
from tests.support.store_kit import problems, tree_of

BIG = b"0123456789" * 9000


async def lock_and_modify(on: Runner, root: Cluster) -> tuple[int, int, int]:
    locked = await lock(on, root, Resolve.ALWAYS)
    modified = await modify(on, root, 0)
    flags = root.flags & CLUSTER_WROK
    await unlock(on, root)
    return locked, modified, flags


async def scan(on: Runner, root: Cluster) -> list[int]:
    cparent = deref(await lookup_init(on, root, 0))
    keys = []
    cluster, key_next = await lookup(on, cparent, 0, DIRHASH_VISIBLE, KEY_MAX, Lookup.ALWAYS)
    while cluster is not None:
        keys.append(deref(cluster.focus).bref.key)
        cluster, key_next = await next(on, cparent, cluster, key_next, key_next, KEY_MAX, Lookup.ALWAYS)
    await lookup_done(on, cparent)
    return keys


async def climb(on: Runner, root: Cluster) -> int:
    cparent = deref(await lookup_init(on, root, 0))
    cluster, _ = await lookup(on, cparent, 0, DIRHASH_VISIBLE, KEY_MAX, Lookup.ALWAYS)
    await lookup_done(on, cparent)
    above = await parent(on, cluster)
    type_above = deref(above.focus).bref.type
    await unlock(on, above)
    await unlock(on, cluster)
    return type_above


Program = Callable[[Runner, Cluster], Coroutine[Any, Any, object]]
PROGRAMS: tuple[Program, ...] = (lock_and_modify, scan, climb)


def media(world: World) -> list[Any]:
    """Return the nodes' state in memory and on media, independent of the order of events."""
    return [
        sorted((chain.bref.key, chain.flags, chain.refs, chain.locks) for chain in world.chains_in_memory()),
        [tree_of(volume) for volume in world.volumes],
    ]


def result_of(program: Program, world: World, pick: Pick) -> object:
    result = world.sim.run(0, program(world.on, world.roots[0]), pick)
    world.sim.settle(pick)
    assert not world.leaked()
    return result, media(world)


def sequential_result(program: Program, count: int) -> object:
    world = World(count, files={b"a": b"x"})
    return world.straight.run(program(world.straight, world.roots[0])), media(world)


@pytest.mark.slow
@pytest.mark.claims("C03", "C04", "C09")
@pytest.mark.parametrize(
    ("program", "count", "reduced", "schedules"),
    [
        (lock_and_modify, 2, False, 8),
        (lock_and_modify, 2, True, 4),
        (lock_and_modify, 3, True, 120),
        (scan, 2, False, 48),
        (scan, 2, True, 8),
        (climb, 2, True, 8),
    ],
)
def test_every_schedule_matches_the_sequential_runner(
    program: Program, count: int, reduced: bool, schedules: int
) -> None:
    def run(world: World, pick: Pick) -> object:
        return result_of(program, world, pick)

    ends = list(every_run(lambda: World(count, files={b"a": b"x"}, instant=True), run, 2000, reduced=reduced))
    assert len(ends) == schedules
    expected = sequential_result(program, count)
    assert all(end == expected for end in ends)


@pytest.mark.slow
@pytest.mark.parametrize("program", PROGRAMS)
def test_random_schedules_on_three_nodes_match_the_sequential_runner(program: Program) -> None:
    expected = sequential_result(program, 3)
    for seed in range(100):
        assert result_of(program, World(3, files={b"a": b"x"}), by_seed(seed)) == expected


@pytest.mark.claims("C01", "C04")
@pytest.mark.parametrize("seed", range(12))
def test_two_clients_on_one_directory_in_any_order_leave_equal_nodes_and_hold_nothing(seed: int) -> None:
    world, pick = World(clients=2), by_seed(seed)
    world.sim.start(1, read_all(world.filesystems[1], b"b"))
    world.sim.run(0, world.filesystem.put(b"c", [BIG], len(BIG)), pick)
    world.sim.settle(pick)
    assert world.sim.result(1) == FILES[b"b"]
    assert world.sim.run(1, read_all(world.filesystems[1], b"c"), pick) == BIG
    world.sim.run(0, world.filesystem.flush(), pick)
    world.sim.settle(pick)
    assert not world.leaked()
    assert len({tree_of(volume) for volume in world.volumes}) == 1
    assert not problems(world.devices)


@pytest.mark.parametrize("seed", range(12))
def test_writes_of_two_clients_to_one_file_have_one_order_on_all_nodes(seed: int) -> None:
    world, pick = World(clients=2), by_seed(seed)
    for c, filesystem in enumerate(world.filesystems):
        world.sim.start(c, filesystem.write(b"a", 0, b"first" if c else b"other"))
    world.sim.settle(pick)
    assert len({tree_of(volume) for volume in world.volumes}) == 1
    assert world.sim.run(0, read_all(world.filesystem, b"a"), pick) in (b"first", b"other")
    world.sim.settle(pick)
    assert not world.leaked()


@pytest.mark.claims("C02", "C03")
@pytest.mark.parametrize("stalled", range(3))
@pytest.mark.parametrize("seed", range(4))
def test_stalled_node_blocks_nothing_and_catches_up(stalled: int, seed: int) -> None:
    world, pick = World(clients=2), by_seed(seed)
    world.sim.stalled.add(stalled)
    world.sim.run(0, world.filesystem.put(b"c", [BIG], len(BIG)), pick)
    assert world.sim.run(1, read_all(world.filesystems[1], b"c"), pick) == BIG
    world.sim.run(0, world.filesystem.remove(b"b"), pick)
    world.sim.settle(pick)
    assert world.on.owed[stalled] > 10
    assert not world.leaked([n for n in range(3) if n != stalled])
    world.sim.stalled.clear()
    world.sim.settle(pick)
    assert not world.leaked()
    assert not +world.on.owed
    world.sim.run(0, world.filesystem.flush(), pick)
    world.sim.settle(pick)
    assert len({tree_of(volume) for volume in world.volumes}) == 1


def test_operation_without_a_quorum_waits_and_names_the_nodes() -> None:
    world = World()
    world.sim.stalled |= {1, 2}
    with pytest.raises(Stuck, match="client 0 waits for answers of nodes 1, 2"):
        world.sim.run(0, read_all(world.filesystem, b"a"))
    world.sim.stalled.discard(1)
    world.sim.settle()
    assert world.sim.result(0) == FILES[b"a"]


@pytest.mark.claims("C05", "C80", "C84")
@pytest.mark.parametrize("lost", range(3))
@pytest.mark.parametrize("seed", range(6))
def test_operation_continues_when_a_node_disconnects(lost: int, seed: int) -> None:
    world, pick = World(), by_seed(seed)
    world.sim.start(0, world.filesystem.put(b"c", [BIG], len(BIG)))
    for _ in range(10 + 5 * seed):
        world.sim.happen(pick)
    world.sim.disconnect(lost)
    world.sim.settle(pick)
    world.sim.result(0)
    assert world.sim.run(0, read_all(world.filesystem, b"c"), pick) == BIG
    world.sim.settle(pick)
    others = [n for n in range(3) if n != lost]
    assert not world.leaked(others)
    assert world.roots[0].array[lost].chain is None
    world.sim.run(0, world.filesystem.flush(), pick)
    world.sim.settle(pick)
    assert len({tree_of(world.volumes[n]) for n in others}) == 1


def test_without_a_quorum_of_connected_nodes_an_operation_fails_and_holds_nothing() -> None:
    world = World()
    world.sim.start(0, world.filesystem.put(b"c", [BIG], len(BIG)))
    for _ in range(30):
        world.sim.happen()
    world.sim.disconnect(0)
    world.sim.disconnect(2)
    world.sim.settle()
    with pytest.raises(UnavailableError):
        world.sim.result(0)


@pytest.mark.claims("C07")
def test_node_whose_queue_is_full_is_treated_as_disconnected() -> None:
    world = World(limit=20)
    world.sim.stalled.add(2)
    for n in range(10):
        world.sim.run(0, world.filesystem.put(b"f%d" % n, [b"x"], 1))
    world.sim.settle()
    assert not world.sim.nodes[2].connected
    assert world.sim.nodes[2].owes == 0
    assert not world.leaked([0, 1])


@pytest.mark.slow
def test_client_forgets_released_clusters() -> None:
    world = World()
    for _ in range(100):
        world.sim.run(0, read_all(world.filesystem, b"b"))
        world.sim.settle()
    assert len(world.on._known) < 300  # noqa: SLF001 - no public way to see it


def test_slow_medium_is_waited_for_only_while_it_is_needed() -> None:
    world = World()
    world.devices[2].faults.append(Fault(Kind.SLOW, ticks=50))
    assert world.sim.run(0, read_all(world.filesystem, b"b")) == FILES[b"b"]
    assert world.sim.now == 0
    world.sim.settle()
    assert world.sim.now >= 50
    assert not world.leaked()
    world.sim.stalled.add(0)
    assert world.sim.run(0, read_all(world.filesystem, b"b")) == FILES[b"b"]
    assert world.sim.now >= 100


def node_last(n: int) -> Pick:
    """Return a chooser that runs this node only when nothing else can run."""

    def pick(events: Sequence[Event]) -> Event:
        return first([event for event in events if event.node != n] or events)

    return pick


@pytest.mark.claims("C80")
def test_node_with_a_read_error_does_not_count_towards_an_early_quorum() -> None:
    world = World()
    world.devices[1].faults.append(Fault(Kind.READ_ERROR))
    assert world.sim.run(0, read_all(world.filesystem, b"b"), node_last(2)) == FILES[b"b"]


@pytest.mark.claims("C03")
def test_master_with_an_older_tid_makes_no_quorum_for_a_lock() -> None:
    world = World()
    root = world.roots[0]
    deref(root.array[0].chain).bref.mirror_tid -= 1
    assert world.sim.run(0, lock(world.on, root, Resolve.ALWAYS), node_last(2)) == 0
    assert believed(world.on, root) == [1, 2]


async def first_entry(on: Runner, root: Cluster) -> Cluster:
    cparent = await lookup_init(on, root, 0)
    cluster, _ = await lookup(on, cparent, 0, DIRHASH_VISIBLE, KEY_MAX, Lookup.ALWAYS)
    await lookup_done(on, cparent)
    assert cluster is not None
    return cluster


def with_an_older_entry(n: int) -> World:
    """Return a world in which the directory's first entry has an older tid on node n."""
    world = World()
    on = world.straight
    entry = on.run(first_entry(on, world.root))
    deref(entry.array[n].chain).bref.mirror_tid -= 1
    on.run(ref(on, entry))  # so that it stays in memory
    on.run(unlock(on, entry))
    return world


@pytest.mark.claims("C04")
def test_master_with_an_older_tid_makes_no_quorum_for_a_lookup() -> None:
    world = with_an_older_entry(0)
    found = world.sim.run(0, first_entry(world.on, world.roots[0]), node_last(2))
    assert believed(world.on, found) == [1, 2]


@pytest.mark.claims("C04")
def test_scan_finishes_despite_a_stalled_node() -> None:
    world = World()
    world.sim.stalled.add(0)
    assert len(world.sim.run(0, scan(world.on, world.roots[0]))) == len(FILES)


@pytest.mark.claims("C81")
def test_late_chain_with_an_older_tid_is_not_a_member() -> None:
    world = with_an_older_entry(2)
    found = world.sim.run(0, first_entry(world.on, world.roots[0]), node_last(2))
    world.sim.settle()
    assert [i for i, _ in found.members()] == [0, 1]


@pytest.mark.claims("C63", "C80", "C81")
@pytest.mark.parametrize("what", ["other size", "error", "other tid", "other flags"])
def test_late_member_with_a_different_result_is_removed_and_reported(what: str) -> None:
    world = World()
    reported: list[int | None] = []

    def report(_client: Hashable, chain: Chain) -> None:
        reported.append(chain.hmp)

    world.sim.shared.report = report
    root = deref(world.roots[0].array[2].chain)
    at_once(world.chains.lock(root, Resolve.ALWAYS))
    item = world.chains.kmalloc().array[0]
    item.chain = root
    found, _ = at_once(world.chains.lookup(item, 0, DIRHASH_VISIBLE, KEY_MAX, Lookup.NOLOCK))
    odd = deref(found)
    world.chains.unlock(deref(item.chain))
    before = odd.refs
    match what:
        case "other size":
            odd.bytes = 2048
        case "other tid":
            odd.bref.mirror_tid -= 1
        case "other flags":
            odd.flags |= ChainFlag.MODIFIED
        case _:
            at_once(world.volumes[2].device.read(0, 65536))
            world.devices[2].faults.append(Fault(Kind.READ_ERROR))
    keys = world.sim.run(0, scan(world.on, world.roots[0]), node_last(2))
    assert len(keys) == 2
    world.sim.settle()
    assert 2 in reported
    assert (odd.refs, odd.locks) == (before, 0)
    odd.flags &= ~ChainFlag.MODIFIED
    world.chains.drop(odd)
    assert not world.leaked()


@pytest.mark.long
@pytest.mark.parametrize(("one", "other"), [(climb, climb), (climb, scan), (scan, lock_and_modify)])
def test_clients_that_ascend_and_descend_never_deadlock(one: Program, other: Program) -> None:
    for seed in range(150):
        world, pick = World(clients=2, files={b"a": b"x"}, instant=seed % 2 == 0), by_seed(seed)
        world.sim.start(0, one(world.ons[0], world.roots[0]))
        world.sim.start(1, other(world.ons[1], world.roots[1]))
        world.sim.settle(pick)
        assert not world.leaked()


def test_node_runs_each_clients_steps_in_order() -> None:
    node, done, may_go_on = Node(0, reply=lambda _: None), list[str](), list[str]()

    def send(client: str, what: str) -> None:
        async def step(_: int) -> None:
            if what == "lock":
                await node.until(lambda: bool(may_go_on), "the test")
            done.append(what)

        node.accept(Errand(client, 0, 0, step, Cluster(0), True, (), None))

    for client, what in (("one", "lock"), ("one", "unlock"), ("another", "something")):
        send(client, what)
    while node.carry_on():
        may_go_on += done
    assert done == ["something", "lock", "unlock"]


@pytest.mark.parametrize("seed", range(3))
def test_two_clients_can_sync_one_slow_node_concurrently(seed: int) -> None:
    world = World(1, clients=2)
    world.devices[0].faults.append(Fault(Kind.SLOW))
    root = world.root.array[0].chain
    assert isinstance(root, StoredChain)

    async def change_and_sync(_: int) -> None:
        for _ in range(3):
            async with to_be_flushed(root):
                tid = root.bref.mirror_tid + 1
                await modify_chain(root)
                await flush.flush(root, tid)
            await flush.sync(root.volume, tid)

    async def ask(on: FrontEnd) -> None:
        async for _ in on.ask(on.chains.kmalloc(), change_and_sync, slots=[0], even_empty=True):
            pass

    for c, on in enumerate(world.ons):
        world.sim.start(c, ask(on))
    world.sim.settle(by_seed(seed))
    for c in range(2):
        world.sim.result(c)
    world.devices[0].faults.clear()
    assert not problems(world.devices)


def test_exception_in_a_step_reaches_its_client() -> None:
    world = World()

    async def operation() -> None:
        async def step(i: int) -> None:
            if i == 1:
                raise KernelPanic("test")

        async for _ in world.on.ask(world.roots[0], step):
            pass

    with pytest.raises(KernelPanic, match="test"):
        world.sim.run(0, operation())


def test_same_seed_gives_the_same_run() -> None:
    def happened(seed: int) -> list[Event]:
        world, pick = World(clients=2), by_seed(seed)
        world.sim.start(0, world.filesystem.put(b"c", [BIG], len(BIG)))
        world.sim.start(1, read_all(world.filesystems[1], b"b"))
        world.sim.settle(pick)
        return list(world.sim.happened)

    assert happened(5) == happened(5)
    assert happened(5) != happened(6)


def test_client_created_during_a_disconnect_counts_it_once() -> None:
    world = World()
    world.sim.nodes[1].disconnect()
    on = world.sim.client("late", world.chains)
    on.receive(Gone(1, world.sim.nodes[1].times_lost))
    assert not on.has_news_of(1)


def test_reply_posted_after_a_disconnect_is_ignored() -> None:
    world = World()
    node, late = world.sim.nodes[1], list[Errand]()
    reply, node.reply = node.reply, late.append
    assert world.sim.run(0, read_all(world.filesystem, b"b")) == FILES[b"b"]
    world.sim.exhaust()
    world.sim.disconnect(1)
    world.sim.exhaust()
    assert late
    for errand in late:
        reply(errand)
    world.sim.exhaust()
    assert world.on.owed[1] == 0
    assert not world.roots[0].array[1].owes


@pytest.mark.parametrize("where", ["client", "node"])
def test_contracts_are_checked_while_another_call_of_the_function_waits(where):
    sim = Simulation(2)

    @icontract.require(lambda n: n == 0)
    async def wait_for_ever(n):
        await sim.nodes[n].for_ever("nothing")

    async def at_node(on, n):
        cluster = Cluster(n)
        cluster.pmp = Pfs(0, [PfsType.MASTER] * 2, 2)
        async for _ in on.ask(cluster, wait_for_ever, slots=[n], even_empty=True):
            pass

    with closing(sim):
        for n in range(2):
            on = sim.client(n, None)
            sim.start(n, wait_for_ever(n) if where == "client" else at_node(on, n))
            while sim.events():
                sim.happen()
        assert [(me, type(error)) for me, error in sim.died()] == [(1, icontract.ViolationError)]
