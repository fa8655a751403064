"""Two clients that lock a parent and its child on three nodes never deadlock, in any schedule."""

from collections.abc import Callable, Coroutine, Iterator, Sequence
from itertools import product
from typing import Any, cast

import pytest

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original import lookups
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.locking import lock, unlock
from hammer2_cluster.original.lookups import lookup, lookup_done, lookup_init, parent
from hammer2_cluster.original.objects import Blockref, Chain, Cluster, ClusterItem, Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.runners.node import Errand, Node, Suspended, suspended
from hammer2_cluster.runners.simulated import Event, Stuck
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.lock_order import OutOfOrder
from hammer2_spec.semantics import REPAIRED, SEED, Semantics, describe
from hammer2_spec.vocabulary import DIRHASH_VISIBLE, KEY_MAX, BrefType, ClusterFlag, Lookup, PfsType, Resolve
from tests.support.cluster_kit import Cluster as Sessions
from tests.support.sim_kit import World
from tests.support.store_kit import commit, make, memory, snapshotting

Program = Callable[[World, int], Coroutine[Any, Any, None]]
MOST = 4000
"""The most states that an exploration may reach before the test fails."""


async def both(world: World, c: int) -> None:
    """Lock the parent, then its child, then unlock both."""
    on, root = world.ons[c], world.roots[c]
    parent = deref(await lookup_init(on, root, 0))
    child, _ = await lookup(on, parent, 0, DIRHASH_VISIBLE, KEY_MAX, Lookup.ALWAYS)
    await unlock(on, deref(child))
    await lookup_done(on, parent)


def position(program: Any) -> list[tuple[str, int]]:
    """Return a client's coroutine stack, outermost first."""
    frames = []
    while program is not None and hasattr(program, "cr_frame"):
        frame = program.cr_frame
        frames.append((program.__qualname__, -1 if frame is None else frame.f_lasti))
        program = program.cr_await
    return frames


def named(errand: Errand) -> str:
    """Return a description of an errand that is the same in every run."""
    step = getattr(errand.step, "func", errand.step)
    return f"{errand.client} {step.__qualname__} {errand.asked.id} {errand.slot}"


def fingerprint(world: World) -> str:
    """Return a fingerprint of the clients' positions, their received answers, the queues and the locks."""
    known = [
        (cluster.id, cluster.flags, cluster.refs, [(item.owes, item.chain is None) for item in cluster.array[:3]])
        for on in world.ons
        for cluster in on._known.values()  # noqa: SLF001 - the fingerprint needs private state
    ]
    nodes = [
        (
            [named(errand) for errand in node.queued()],
            [(named(begun.errand), begun.waits.why) for begun in node._waiting],  # noqa: SLF001 - as above
        )
        for node in world.sim.nodes
    ]
    clients = [position(world.sim._clients[c].operation) for c in range(2)]  # noqa: SLF001 - as above
    held = sorted((chain.name, repr(chain.lock._holders)) for chain in world.chains_in_memory())  # noqa: SLF001 - as above
    return repr((clients, known, nodes, held))


def explore(programs: Sequence[Program]) -> tuple[int, int]:
    """Explore all schedules, merging equal states. Return the numbers of states and of final states."""
    seen: set[str] = set()
    ends = 0
    scripts: list[list[int]] = [[]]
    while scripts:
        script = scripts.pop()
        world = World(3, clients=2, files={b"a": b"x"}, instant=True)
        for c, program in enumerate(programs):
            world.sim.start(c, program(world, c))
        steps = iter(script)

        def pick(events: Sequence[Event], steps: Iterator[int] = steps) -> Event:
            return events[next(steps)]

        for _ in script:
            world.sim.happen(pick)
        events = world.sim.events()
        if not events:
            world.sim.settle()
            assert world.leaked() == []
            ends += 1
            continue
        where = fingerprint(world)
        if where in seen:
            continue
        seen.add(where)
        assert len(seen) <= MOST
        silent = next((n for n, event in enumerate(events) if world.sim.is_silent(event)), None)
        choices = range(len(events)) if silent is None else [silent]
        scripts += [[*script, n] for n in choices]
    return len(seen), ends


@pytest.mark.slow
@pytest.mark.claims("C02")
def test_parent_then_child_locking_never_deadlocks() -> None:
    states, ends = explore([both, both])
    assert states > 50
    assert ends


def test_locking_a_parent_while_holding_its_child_is_refused() -> None:
    world = World(files={b"a": b"x"})
    root = world.root.array[0].chain
    assert isinstance(root, StoredChain)
    at_once(root.volume.lock(root, Resolve.ALWAYS))
    with pytest.raises(OutOfOrder, match="which is above"):
        at_once(root.volume.lock(deref(root.volume.super_root), Resolve.ALWAYS))


@pytest.mark.slow
def test_session_keeps_the_lock_order_with_an_indirect_block_below_the_super_root() -> None:
    memories = memory(3)
    make(memories)
    commit(memories, *(snapshotting(b"%d" % n) for n in range(8)))
    cluster = Sessions(memories=memories)
    root = cluster.failures.root(0)
    assert root.parent is not root.volume.super_root
    cluster.sim.run(0, cluster.put(0, b"a", b"x"))
    cluster.sim.settle()
    assert cluster.locked() == []


def test_clients_deadlock_if_requests_reach_nodes_in_different_orders(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without one order of fan-outs across the queues, the same clients deadlock."""
    world = World(2, clients=2, files={b"a": b"x"}, instant=True)
    late: list[Errand] = []
    accept = Node.accept

    def cross(node: Node, errand: Errand) -> bool:
        if node.number == 1 and errand.client == 0:
            late.append(errand)
            return True
        return accept(node, errand)

    monkeypatch.setattr(Node, "accept", cross)
    world.sim.start(0, both(world, 0))
    world.sim.start(1, both(world, 1))
    monkeypatch.undo()
    for errand in late:
        accept(world.sim.nodes[1], errand)
    with pytest.raises(Stuck, match=r"client 0 waits .*client 1 waits"):
        world.sim.settle()


# ---------------------------------------------------------------- the original's slot-by-slot locking


class Locks:
    """One client's view of a few chain locks. The client yields at least once at each lock."""

    def __init__(self, me: str, held: dict[Chain, list[str]]) -> None:
        self.me = me
        self.held = held
        self.waits: Chain | None = None

    def kmalloc(self) -> Cluster:
        return Cluster(0)

    def kfree(self, cluster: Cluster) -> None:
        """Do nothing."""

    def ref(self, chain: Chain) -> None:
        chain.refs += 1

    def drop(self, chain: Chain) -> None:
        chain.refs -= 1

    async def lock(self, chain: Chain, how: int) -> None:  # noqa: ARG002 - required by ChainLayer
        self.waits = chain
        await suspended(Suspended(lambda: self.is_free(chain), f"chain {chain.id}"))
        self.waits = None
        self.held.setdefault(chain, []).append(self.me)
        chain.refs, chain.locks = chain.refs + 1, chain.locks + 1

    def is_free(self, chain: Chain) -> bool:
        return set(self.held.get(chain, ())) <= {self.me}

    def unlock(self, chain: Chain) -> None:
        self.held[chain].remove(self.me)
        chain.refs, chain.locks = chain.refs - 1, chain.locks - 1

    async def next(
        self, parent: ClusterItem, chain: Chain, key_next: int, beg: int, _end: int, flags: int
    ) -> tuple[Chain, int]:
        """Move to the next key. Ascending unlocks the block first; descending unlocks the directory last."""
        self.unlock(chain)
        found, was = next(c for c in self.held if c.hmp == chain.hmp and c.bref.key == beg), deref(parent.chain)
        above = parent.chain = deref(found.parent)
        if was.parent is above:
            self.unlock(was)
        await self.lock(above, flags)
        if was.parent is not above:
            self.unlock(was)
        await self.lock(found, flags)
        return found, key_next


def of(chains: Sequence[Chain], pfs: Pfs) -> Cluster:
    cluster = Cluster(0, pfs, refs=1, nchains=len(chains))
    for item, chain in zip(cluster.array, chains, strict=False):
        item.chain, chain.refs = chain, chain.refs + 1
    return cluster


async def down(on: Sequential, parents: Cluster, children: Cluster) -> None:
    for cluster in (parents, children):
        await lock(on, cluster, Resolve.ALWAYS)
    for cluster in (children, parents):
        await unlock(on, cluster)


async def up(on: Sequential, child: Cluster) -> None:
    await unlock(on, await parent(on, child))
    await unlock(on, child)


async def scan(on: Sequential, cparent: Cluster, element: Cluster) -> None:
    following, _ = await lookups.next(on, cparent, element, 0, 1, 1, 0)
    for cluster in (deref(following), cparent):
        await unlock(on, cluster)


PFS = Pfs(0, [PfsType.MASTER] * 2 + [PfsType.NONE] * 6, 2)


def two(type: int, above: Sequence[Chain | None], key: int = 0, keybits: int = 0) -> list[Chain]:
    """Return the chains of one element on two nodes."""
    brefs = [Blockref(type, key=key, keybits=keybits, mirror_tid=1) for _ in above]
    return [Chain(0, bref, parent=above[n], pmp=PFS, hmp=n) for n, bref in enumerate(brefs)]


def locked(chains: Sequence[Chain], held: dict[Chain, list[str]]) -> Cluster:
    cluster = of(chains, PFS)
    cluster.flags, cluster.focus = ClusterFlag.LOCKED | ClusterFlag.RDHARD | ClusterFlag.WRHARD, chains[0]
    for chain in chains:
        chain.locks, held[chain] = 1, ["up"]
    return cluster


def a_parent(ons: dict[str, Sequential], held: dict[Chain, list[str]]) -> dict[str, Coroutine[Any, Any, None]]:
    above = two(BrefType.INODE, (None, None))
    below = two(BrefType.INODE, above)
    return {"up": up(ons["up"], locked(below, held)), "down": down(ons["down"], of(above, PFS), of(below, PFS))}


def a_scan(ons: dict[str, Sequential], held: dict[Chain, list[str]]) -> dict[str, Coroutine[Any, Any, None]]:
    """Both elements are in one block table on node 0; on node 1 the table has room for the first one only."""
    directory = two(BrefType.INODE, (None, None))
    tables = two(BrefType.INDIRECT, directory, keybits=1)
    tables[1].bref.keybits = 0
    held.update((chain, []) for chain in two(BrefType.INODE, (tables[0], directory[1]), key=1))
    first = locked(two(BrefType.INODE, tables), held)
    return {
        "up": scan(ons["up"], locked(tables, held), first),
        "down": down(ons["down"], of(directory, PFS), of(tables, PFS)),
    }


Ways = Callable[[dict[str, Sequential], dict[Chain, list[str]]], dict[str, Coroutine[Any, Any, None]]]


def deadlocked_clients(schedule: Sequence[int], semantics: Semantics, ways: Ways) -> list[str]:
    """Return the deadlocked clients after these choices, followed by the first choice each time."""
    held: dict[Chain, list[str]] = {}
    layers = {me: Locks(me, held) for me in ("up", "down")}
    going = ways({me: Sequential(cast("ChainLayer", layer), semantics) for me, layer in layers.items()}, held)
    choices = iter(schedule)
    while going:
        able = [me for me in going if (layer := layers[me].waits) is None or layers[me].is_free(layer)]
        if not able:
            return sorted(going)
        me = able[next(choices, 0) if len(able) > 1 else 0]
        try:
            going[me].send(None)
        except StopIteration:
            del going[me]
    return []


@pytest.mark.claims("C02", "C62", "C64")
@pytest.mark.parametrize(("ways", "repair"), [(a_parent, "released_children"), (a_scan, "searches_from_above")])
def test_ascending_slot_by_slot_deadlocks_unless_all_nodes_unlock_first(ways: Ways, repair: str) -> None:
    for semantics in (SEED, REPAIRED, REPAIRED._replace(**{repair: False})):
        ends = [deadlocked_clients(schedule, semantics, ways) for schedule in product(range(2), repeat=8)]
        assert (["down", "up"] in ends) == (not getattr(semantics, repair)), describe(semantics)
        assert [] in ends
