"""Keep only the order of the tids and stamps, so that unlimited writes lead to finitely many states.

This assumes that the operations only compare tids. ``fixed_point.compare_without_renumbering`` tests that.
"""

from functools import cache
from typing import NamedTuple

from hammer2_proofs.original.interleavings.expectations import Attempt, Expectations, Register
from hammer2_proofs.original.interleavings.model.values import DRAFT, NO_STAMP, Copy, NodeValue, State, Version

Order = tuple[int, ...]
"""The numbers in use, from 0 upwards. Each is replaced by its index."""


class Point(NamedTuple):
    """A state of the search: the cluster, and what its clients expect."""

    state: State
    expected: Expectations


def renumbered(point: Point) -> Point:
    """Close the gaps between the tids, and those between the stamps unless there are soft writes."""
    state, expected = point
    versions = [node.disk for node in state.nodes] + ([state.copy.version] if state.copy else [])
    used_tids = {version.tid for version in versions} | {holder.write_tid for holder in state.holders if holder}
    used_stamps = {version.stamp for version in versions}
    for attempt in filter(None, expected.attempts):
        used_stamps.update(stamp for stamp in (attempt.read, attempt.written) if isinstance(stamp, int))
    tids = tuple(sorted(used_tids | {0}))
    stamps = tuple(sorted(used_stamps | {NO_STAMP})) if state.outbox is None else tuple(range(max(used_stamps) + 1))

    has_gaps = tids[-1] >= len(tids) or stamps[-1] >= len(stamps)
    if has_gaps:
        state = state._replace(
            nodes=tuple(_node(node, tids, stamps) for node in state.nodes),
            holders=tuple(
                holder and holder._replace(write_tid=tids.index(holder.write_tid)) for holder in state.holders
            ),
            copy=state.copy and Copy(state.copy.node, _version(state.copy.version, tids, stamps)),
        )
    return Point(state, _expectations(expected, stamps) if state.outbox is None else expected)


def with_sorted_clients(point: Point) -> Point:
    """Return the same point for all states that differ only in the numbers of their clients."""
    state, expected = point

    def rank(client: int) -> tuple[object, ...]:
        attempt = expected.attempts[client]
        return (state.holders[client], str(attempt.read)) if attempt else ()

    clients = list(range(len(state.holders)))
    order = sorted(clients, key=rank, reverse=True)
    if order == clients:
        return point
    return Point(
        state._replace(holders=tuple(state.holders[client] for client in order)),
        expected._replace(attempts=tuple(expected.attempts[client] for client in order)),
    )


def _version(version: Version, tids: Order, stamps: Order) -> Version:
    return version._replace(tid=tids.index(version.tid), stamp=stamps.index(version.stamp))


@cache
def _node(node: NodeValue, tids: Order, stamps: Order) -> NodeValue:
    new = {stamp: index for index, stamp in enumerate(stamps)} | {DRAFT: DRAFT}
    chains = tuple(chain._replace(tid=tids.index(chain.tid), stamp=new[chain.stamp]) for chain in node.chains)
    return NodeValue(node.is_up, _version(node.disk, tids, stamps), chains)


@cache
def _expectations(expected: Expectations, stamps: Order) -> Expectations:
    """A stamp that no node or client has any more cannot return, so it is forgotten."""
    new: dict[object, int] = {stamp: index for index, stamp in enumerate(stamps)}
    [register] = expected.registers
    possible = tuple(new[stamp] for stamp in register.possible if stamp in new)
    submitted = frozenset(new[stamp] for stamp in register.submitted if stamp in new)
    attempts = tuple(
        attempt and Attempt(attempt.target, new.get(attempt.read), new.get(attempt.written))
        for attempt in expected.attempts
    )
    return Expectations((Register(possible, submitted),), attempts)
