"""The repair marked_nodes: a write marks the nodes that lack it (L1388-1413).

All unmarked masters and slaves hold the same content, which includes every accepted write. The same goes for the soft
members. ``votes.to_mark`` is the rule, and this module tells it what a write has done on each node.
"""

from collections.abc import Collection, Sequence
from enum import Enum, auto
from typing import Final

from hammer2_cluster.original import votes
from hammer2_cluster.original.elements import inode_of
from hammer2_cluster.original.locking import type_of
from hammer2_cluster.original.objects import Chain, Cluster, Pfs
from hammer2_cluster.original.runner import Runner, Step, wait_for
from hammer2_spec.vocabulary import CHAIN_DAMAGED, PfsType


class Effect(Enum):
    """The state of a write on one node. A step that is still queued has none."""

    RUNNING = auto()
    WHOLE = auto()
    UNCHANGED = auto()
    DAMAGED = auto()


class Progress:
    """The effects of one write. Each node enters its own, and a late node does so after the call has returned."""

    def __init__(self, on: Runner, cluster: Cluster, pmp: Pfs) -> None:
        self._on: Final = on
        self._cluster: Final = cluster
        self._pmp: Final = pmp
        self._marked: Final = pmp.behind
        """The marks of this write's transaction. A late step must not add to those of the next one."""
        self.effects: Final[dict[int, Effect]] = {}

    async def run(self, slot: int, step: Step[bool], cparent: Cluster | None) -> bool:
        """Run a step on its node, unless it was withdrawn or the member has failed since it was sent."""
        if slot in self._marked or _has_an_error(self._cluster, slot):
            self.effects[slot] = Effect.UNCHANGED
        if self.effects.setdefault(slot, Effect.RUNNING) is Effect.UNCHANGED:  # atomic, like the withdrawal
            return False
        had_a_bad_parent = _has_an_error(cparent, slot)
        effect = Effect.DAMAGED
        try:
            is_done = await step(slot)
            has_failed = _has_an_error(self._cluster, slot) or (not had_a_bad_parent and _has_an_error(cparent, slot))
            if not has_failed:
                effect = Effect.WHOLE if is_done else Effect.UNCHANGED
        finally:
            self.effects[slot] = effect
        return is_done

    async def mark(self, slots: Sequence[int]) -> None:
        """Mark the nodes that lack the write, which was sent to these slots. This never waits.

        A late member counts as having the write. If it turns out to lack it, it marks itself before its next step.
        """
        marked = self._marked
        if not self._slots_with(Effect.WHOLE, Effect.RUNNING) - marked:
            for slot in slots:  # withdraw the queued steps, which could only cost the unchanged nodes their votes
                self.effects.setdefault(slot, Effect.UNCHANGED)
        late = self._late(slots) - self._slots_with(Effect.UNCHANGED, Effect.DAMAGED)
        took = (self._slots_with(Effect.WHOLE) | late) - marked
        marked.update(self._to_mark(took, self._slots_with(Effect.DAMAGED)))

        async def mark_late_member(slot: int) -> None:
            if self.effects.get(slot) is not Effect.WHOLE:
                took.discard(slot)
                marked.update(self._to_mark(took, self._slots_with(Effect.DAMAGED)) & {slot})

        await self._send_behind(mark_late_member, late)

    async def mark_after_undoing(self, slots: Sequence[int]) -> None:
        """Mark the nodes that keep any part of a write that was taken back."""

        async def mark_member(slot: int) -> None:
            self._marked.update(self._to_mark(set(), self._slots_with(Effect.WHOLE, Effect.DAMAGED) & {slot}))

        await self._send_behind(mark_member, slots)

    def _slots_with(self, *effects: Effect) -> set[int]:
        return {slot for slot, effect in self.effects.copy().items() if effect in effects}  # nodes may add entries

    def _late(self, slots: Sequence[int]) -> set[int]:
        return set(self._cluster.late()).intersection(slots)

    def _to_mark(self, took: set[int], touched: set[int]) -> set[int]:
        """Apply the rule to the hard nodes and to the soft ones. A write reaches only one of these groups."""
        marks: set[int] = set()
        for roles in (votes.AT_THE_QUORUM, votes.SOFT):
            nodes = {slot for slot, role in enumerate(self._pmp.pfs_types) if role in roles}
            marks |= votes.to_mark(nodes, took & nodes, touched & nodes)
        return marks

    async def _send_behind(self, step: Step[None], slots: Collection[int]) -> None:
        """Queue a step without waiting. Unlike one of ``tell``, it also runs if the member has left meanwhile."""
        if slots:
            await wait_for(
                self._on.ask(self._cluster, step, slots=sorted(slots), even_empty=True, until=lambda _: True)
            )


def note_damage(on: Runner, cluster: Cluster, slot: int, written: Chain | None) -> None:
    """After a write in a cluster of super-roots, flag the element if the chain has failed. Runs on the node.

    A super-root has no other copy, and may have no PFS to hold a mark. The flag of a block table goes on its inode,
    because a search can pass through the table without stopping there.
    """
    if on.semantics.marked_nodes and written and written.error and type_of(cluster, slot) == PfsType.SUPROOT:
        inode_of(written).flags |= CHAIN_DAMAGED


def _has_an_error(cluster: Cluster | None, slot: int) -> bool:
    chain = None if cluster is None else cluster.array[slot].chain
    return chain is not None and chain.error != 0
