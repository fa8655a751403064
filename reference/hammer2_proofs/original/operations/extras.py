"""Programs for the code of ``hammer2_cluster.original`` that the 33 operations do not reach with all repairs.

The programs of ``programs`` are also sent to ports, which have only those operations.
"""

from collections.abc import Iterator
from functools import partial
from itertools import product
from typing import Final

from hammer2_cluster.original import as_of, checked, life_cycle, locking, lookups
from hammer2_cluster.original.as_of import narrowed
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.runners.simulated import Simulation
from hammer2_proofs.original.operations.chain_model import NodeSpec
from hammer2_proofs.original.operations.client import Client
from hammer2_proofs.original.operations.hypotheses import asserting_hypotheses
from hammer2_proofs.original.operations.judge import PERVASIVE
from hammer2_proofs.original.operations.programs import WORLDS
from hammer2_proofs.original.operations.search import Case, Counterexample, Coverage, World, cases, search
from hammer2_spec.semantics import REPAIRED, all_but
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, KEY_MAX, Lookup, PfsType, Resolve
from hammer2_spec.vote.configuration import Configuration

CACHES: Final = {
    "a current cache": (NodeSpec(PfsType.CACHE, tid=4, element_tid=5),),
    "a cache with old elements": (NodeSpec(PfsType.CACHE, tid=4),),
    "a cache that lacks a key": (NodeSpec(PfsType.CACHE, keys=(2,)),),
    "a cache with elements of another size": (NodeSpec(PfsType.CACHE, bytes=2048),),
    "an old cache and a current one": (NodeSpec(PfsType.CACHE, tid=4), NodeSpec(PfsType.CACHE, indirect=True)),
}
WORLDS_WITH_CACHES: Final = {name: World((NodeSpec(), *caches), 1) for name, caches in CACHES.items()}


def _choices(nodes: int) -> Iterator[tuple[int | None, int | None]]:
    """Yield each preferred node with each node that is not intact. None is no such node."""
    choices = (None, *range(nodes))
    return product(choices, choices)


def _narrow(client: Client, top: Cluster, prefer: int | None, damaged: int | None) -> list[int]:
    """Narrow a cluster, release the view again, and return its members."""
    view = client.do(narrowed, top, lambda node: node != damaged, prefer)
    client.judge()
    if view is None:
        return []
    members = [slot for slot, _ in view.members()]
    client.perform(life_cycle.drop, view)
    return members


def narrow(prefer: int | None, damaged: int | None, client: Client) -> None:
    """Narrow the root to one member. The contracts judge the choice."""
    _narrow(client, client.top(), prefer, damaged)


def narrow_with_a_slow_node(prefer: int | None, damaged: int | None, client: Client) -> None:
    """Narrow the root while each node in turn answers only if it must. The preferred node is awaited."""
    top = client.top()
    expected = _narrow(client, top, prefer, damaged)
    qualified = [node for node in range(top.nchains) if _narrow(client, top, node, damaged) == [node]]
    for slow in range(top.nchains):
        simulation = Simulation(top.nchains, instant_answers=True, stalled={slow})
        on = simulation.client("client", client.model)
        simulation.start("client", narrowed(on, top, lambda node: node != damaged, prefer))
        while not simulation.has_ended("client"):
            if not simulation.events():
                simulation.stalled.clear()
            simulation.happen()
        view = simulation.result("client")
        simulation.stalled.clear()
        simulation.settle()
        chosen = [] if view is None else [slot for slot, _ in view.members()]
        allowed = [expected] if prefer in expected or not expected else [[node] for node in qualified]
        client.demand(chosen in allowed, "A slow node gives no worse a view", f"node {slow}: {chosen}")
        if view is not None:
            client.perform(life_cycle.drop, view)
        top = client.top()  # a late member that is out of sync has left the other


def read_through_a_cache(client: Client) -> None:
    """Look up an element in the narrowed root, and focus a cache. The contracts judge the choice."""
    top = client.top()
    view = client.do(narrowed, top, lambda _: True)
    directory = None if view is None else client.do(lookups.lookup_init, view, Lookup.SHARED)
    if directory is not None:
        found, _ = client.do(lookups.lookup, directory, 0, 1, 1, Lookup.NODATA | Lookup.SHARED)
        if found is not None and not found.error:
            client.do(as_of.focus_a_cache, top, found)
            client.judge()


def decide_in_public(client: Client) -> None:
    """Give the members of a locked root to the public entry of the decision."""
    top = client.top()
    if client.lock(top):
        configuration = Configuration(locking.slots_of(client.on, top), locking.nmasters_of(client.on, top), None, 0)
        verdict = checked.resolve(configuration, client.on.semantics)
        is_same = (verdict.focus, verdict.flags) == (top.slot_of(top.focus), top.flags & CLUSTER_ZFLAGS)
        client.demand(is_same, "The public decision is that of a lock")
        client.unlock(top)


def find_one_of_two_winners(client: Client) -> None:
    """Search two masters that count as one, and that disagree. The result must still be a single element."""
    top = client.top()
    client.perform(locking.lock, top, Resolve.ALWAYS)
    found, _ = client.do(lookups.lookup, top, 0, 0, KEY_MAX, 0)
    client.demand(found is not None and len([*found.members()]) == 1, "Of two answers that win, one is taken")


def counterexamples(coverage: Coverage) -> Iterator[Counterexample]:
    """Run all these programs: the sequential ones with any one fault, and the others without."""
    sequential = cases({"decide in public": decide_in_public}, WORLDS)
    sequential += cases({"read through a cache": read_through_a_cache}, WORLDS_WITH_CACHES)
    without_faults: list[Case] = []
    for name, world in WORLDS.items():
        for prefer, damaged in _choices(len(world.specs)) if world.nmasters is not None else ():
            choice = f"narrow, preferring node {prefer}, with node {damaged} not intact"
            sequential.append(Case(choice, partial(narrow, prefer, damaged), name, world))
            without_faults.append(Case(choice, partial(narrow_with_a_slow_node, prefer, damaged), name, world))
    with asserting_hypotheses():  # the search for late nodes has no read-only lock
        found = [*search(sequential, REPAIRED, 1, coverage), *search(without_faults, REPAIRED, 0, coverage)]
    yield from found
    miscounted = {"two masters that count as one": World((NodeSpec(keys=(1,)), NodeSpec(keys=(2,))), 1)}
    two_winners = cases({"find one of two winners": find_one_of_two_winners}, miscounted)
    yield from search(two_winners, all_but(*PERVASIVE), 0, coverage)  # with counted_masters, only one can win
