"""Check that pruning and partial-order reduction lose no states, by comparing with full searches of small scenarios.

Deliberately incomplete fingerprints must fail the same comparison.

*Pruning* skips a state whose *fingerprint*, a hash, was seen before. It loses states if the hash omits something that
matters. *Partial-order reduction* takes a *silent* step, one that no client waits for, first and in no other order.
"""

import re
import types
from collections.abc import Hashable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_proofs.store.schedules.fingerprint import Canon, Form, digest, fingerprint, form_of
from hammer2_proofs.store.schedules.search import Fingerprint, Found, search
from hammer2_proofs.store.schedules.world import Scenario, World

SMALL: Final = (
    Scenario("a client that locks twice", (("lock twice",),)),
    Scenario("two clients that lock", (("lock",), ("lock",)), masters=2),
    Scenario("a client that reads", (("read",),)),
    Scenario("a node goes away from a client that locks", (("lock",),), faults=1, kinds=("gone",)),
    Scenario("a node is late", (("write",),), faults=1, kinds=("late",), masters=2, delays=1),
    Scenario("a write is cancelled beside another", (("write",), ("write",)), 1, ("cancel",), masters=2, delays=0),
    Scenario("nodes cannot read", (("write",),), faults=2, kinds=("read-error",), watched=True, delays=0),
    Scenario("a node comes back", (("write",),), faults=1, kinds=("gone",), masters=2, watched=True, delays=1),
)
"""Cheapest first, because each incomplete fingerprint is tried until a scenario catches it."""
LARGER: Final = (
    Scenario("a client that writes", (("write",),), masters=2),
    Scenario("silent steps in any order", (("lock",),), reduced=False),
    Scenario("any fault", (("lock",),), faults=1),
    Scenario("two clients that read", (("read",), ("read",)), masters=2),
)
COMES_BACK: Final = Scenario(
    "a node comes back to a client that writes", (("write",),), 1, ("gone",), masters=2, watched=True, struck_only=True
)
REDUCED: Final = (
    Scenario("a client that locks, and any fault", (("lock",),), faults=1),
    Scenario("a client that writes, and any fault", (("write",),), faults=1, masters=2),
)
REDUCED_LARGER: Final = (
    COMES_BACK,
    Scenario("one that writes, one that reads, and any fault", (("write",), ("read",)), faults=1, masters=2),
    Scenario("a client that writes to three nodes", (("write",),)),
    Scenario("a client that writes, and synchronization threads", (("write",),), faults=1, watched=True, delays=0),
)
"""Also explored without partial-order reduction."""


_AWAITED_NODES: Final = re.compile(r"answers of nodes [\d, ]+")
"""This text dates from the start of the wait. The queues show which answers are still due."""


def observed(world: World) -> Hashable:
    """Describe a state without using the fingerprint's code."""
    nodes = [
        (
            node.connected,
            tuple((errand.client, _name(errand.step)) for errand in node.queued()),
            tuple((client, why.why) for client, why in node.waits()),
            medium.digest,
            tuple(_memory(volume.vchain)) if volume is not None and node.connected else (),
        )
        for node, medium, volume in zip(world.sim.nodes, world.media, world.chains.volumes, strict=True)
    ]
    waits = _AWAITED_NODES.sub("answers", world.sim.describe_waits())
    return world.judge.state, tuple(world.judge.outcomes), tuple(nodes), waits, world.left_faults


def _name(step: Any) -> str:  # noqa: ANN401 - a function, or a partial one
    return str(getattr(step, "func", step).__qualname__)


def _memory(chain: StoredChain) -> Iterator[Hashable]:
    yield chain.bref.key, chain.flags, chain.locks, chain.refs, bytes(chain.content or b"")
    for below in chain.children.all():
        yield from _memory(below)


@dataclass(frozen=True)
class Comparison:
    """The pruned and unpruned searches of a scenario."""

    pruned: Found
    unpruned: Found
    missed: int
    """Observed states that the pruned search missed."""
    missed_ends: int
    invented: int
    """States that only the pruned search reached. There must be none."""

    @property
    def agree(self) -> bool:
        """Whether both searches reached the same states."""
        return not (self.missed or self.missed_ends or self.invented)


def met(scenario: Scenario, prune: Fingerprint | None, *, follow: bool = False) -> tuple[Found, set[Hashable]]:
    """Search, and return the result with all observed states.

    By default a run does not follow tried moves: from a wrongly merged state, that can reach the lost states by chance.
    """
    seen: set[Hashable] = set()
    return search(scenario, prune=prune, note=lambda world: seen.add(observed(world)), follow=follow), seen


def outside(scenario: Scenario) -> tuple[set[Hashable], set[Hashable], set[tuple[str, ...]]]:
    """Return the parts of a search that reduction must preserve: durable states, final states and outcomes."""
    durable: set[Hashable] = set()
    ends: set[Hashable] = set()

    def note(world: World) -> None:
        media = tuple(medium.digest for medium in world.media)
        durable.add((world.judge.state, tuple(world.judge.outcomes), media))
        if not world.moves():
            ends.add(observed(world))

    found = search(scenario, note=note)
    return durable, ends, set(found.ends)


def reduction_agrees(scenario: Scenario) -> bool:
    """Return whether a search without partial-order reduction reaches the same durable and final states."""
    return outside(scenario) == outside(replace(scenario, reduced=False))


def following_agrees(scenario: Scenario) -> bool:
    """Return whether runs that follow tried moves cover the same states and moves as runs that end instead."""
    (one, seen), (other, also_seen) = met(scenario, fingerprint), met(scenario, fingerprint, follow=True)
    return (one.states, one.moves, one.ends, seen) == (other.states, other.moves, other.ends, also_seen)


def compare(scenario: Scenario, prune: Fingerprint = fingerprint) -> Comparison:
    """Compare the search under a fingerprint with the unpruned search."""
    unpruned, everything = met(scenario, None)
    return against(unpruned, everything, scenario, prune)


def against(
    unpruned: Found, everything: set[Hashable], scenario: Scenario, prune: Fingerprint = fingerprint
) -> Comparison:
    """Compare the search under a fingerprint with an earlier unpruned search."""
    pruned, found = met(scenario, prune)
    missed_ends = len(unpruned.ends.keys() - pruned.ends.keys())
    return Comparison(pruned, unpruned, len(everything - found), missed_ends, len(found - everything))


class _Positions(Canon):
    """An incomplete form: the positions of coroutines without their values."""

    def frame(self, it: Any, code: types.CodeType, frame: types.FrameType | None) -> Form:  # noqa: ANN401 - any coroutine
        inner = getattr(it, "cr_await", None)
        return (code.co_qualname, frame and frame.f_lasti, self(inner) if isinstance(inner, types.CoroutineType) else 0)


def _without(part: str, world: World) -> bytes:
    return digest({name: form for name, form in form_of(world).items() if name != part})


_ESSENTIAL_PARTS: Final = (
    "clients", "queues and media of the nodes", "failures", "control state", "ghosts", "time and what is left"
)  # fmt: skip
"""Parts of a world with state that no other part refers to."""
PLANTED: Final[dict[str, Fingerprint]] = {
    "what coroutines hold": lambda world: digest(form_of(world, _Positions())),
    **{part: partial(_without, part) for part in _ESSENTIAL_PARTS},
}
"""Incomplete fingerprints, by the part that they omit."""
