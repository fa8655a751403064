"""Decide when two runs have reached the same state, so that the search continues only one of them.

Every commit raises a tid and moves blocks, so no two runs ever agree exactly. The summary of a state therefore keeps
only the order of the tids, and leaves out the layout of the disks, the caches, and the numbers of the clients. It keeps
the numbers of the nodes, because the focus prefers the lowest one.

Equal summaries are meant to have equal futures. That is not proved: ``search`` checks it when given a lookahead.
"""

from collections.abc import Hashable, Iterable

from hammer2_cluster.reference import LockState
from hammer2_cluster.store.replication.resync import sessions_by_epoch
from hammer2_cluster.store.replication.writer_queue import Copying, Turn
from hammer2_proofs.original.interleavings.internals import engine_of, locked_copies
from hammer2_proofs.original.interleavings.machine import InterleavingMachine
from hammer2_spec.store.protocol.state import syncing
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK


def summary(machine: InterleavingMachine) -> Hashable:
    """Return the parts of a state that can affect later steps or invariants."""
    nodes = tuple(_node(machine, number) for number in range(len(machine.nodes)))
    clients = sorted(repr(_client(machine, number)) for number in range(machine.bounds.clients))
    return (
        nodes,
        tuple(clients),
        _ranks(node.tid for node in machine.nodes),
        engine_of(machine.cluster).control.is_half_done,
        frozenset(machine.contents.possible),
        frozenset(machine.contents.submitted),
        machine.count("modify"),
        machine.count("fail"),
    )


def _node(machine: InterleavingMachine, number: int) -> Hashable:
    engine = engine_of(machine.cluster)
    state = engine.control.state
    node = state.nodes[number]
    stored = machine.nodes[number]
    session = next((state.clients[client] for client in sessions_by_epoch(engine.control)), None)
    is_mounted = engine.failures.is_mounted(number)
    return (
        stored.state,
        stored.data,
        engine.disks[number].fails_during,
        engine.resyncs[number].request,
        is_mounted and bool(engine.failures.root(number).flags & CHAIN_FLUSH_MASK),
        number in engine.failures.unreadable,
        _ranks(other.durable_tid for other in state.nodes)[number],
        session is not None and node.promised > session.epoch,
        any(engine.resyncs[number].on.owed.values()),  # its copy waits for a lock
        syncing(node),
        syncing(node) and session is not None and node.snapshot_tid == session.tid,
        _place_in_queue(machine, Copying(number)),
    )


def _client(machine: InterleavingMachine, number: int) -> Hashable:
    control = engine_of(machine.cluster).control
    sessions = sessions_by_epoch(control)
    session = (control.state.clients[number].phase, sessions.index(number) if number in sessions else None)
    attempt = machine.attempts.get(number)
    if attempt is None:
        return session
    file = attempt.file
    locked = (sorted(locked_copies(file)), file.focus) if file.state is LockState.HELD else None
    place = _place_in_queue(machine, number)
    return session, file.shared, locked, place, attempt.written, tuple(sorted(attempt.reliable_masters))


def _place_in_queue(machine: InterleavingMachine, turn: Turn) -> int | None:
    turns = engine_of(machine.cluster).control.queue.turns
    return turns.index(turn) if turn in turns else None


def _ranks(numbers: Iterable[int]) -> tuple[int, ...]:
    """Replace each number by its position among the distinct ones."""
    given = list(numbers)
    distinct = sorted(set(given))
    return tuple(distinct.index(number) for number in given)
