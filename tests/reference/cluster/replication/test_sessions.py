"""Sessions keep acknowledged writes through failures, and the control state matches the media."""

import random
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import nullcontext, suppress
from functools import partial
from itertools import count, permutations
from typing import Any

import pytest

from hammer2_cluster.core.errors import NoSpaceError, NotFoundError, UnavailableError
from hammer2_cluster.core.retry import WAIT, Cancelled, fail_after
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.lookups import lookup_init
from hammer2_cluster.replication.failure.failures import ROOT, Cause, common
from hammer2_cluster.replication.resynchronization.resync import is_out_of_sync
from hammer2_cluster.replication.session import turn_taking
from hammer2_cluster.replication.session.session_context import RECOVERIES
from hammer2_cluster.replication.session.sessions import LOST, Unwritten
from hammer2_cluster.replication.session.turn_taking import OPENING
from hammer2_cluster.runners.node import Suspended, suspended
from hammer2_cluster.runners.simulated import Event
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.storage.tree.layout import header_offset
from hammer2_cluster.storage.tree.promises import EPOCH_BITS, read_promise
from hammer2_cluster.storage.tree.volume_header import generations
from hammer2_models.replication.protocol.sessions import EPOCHS
from hammer2_models.replication.protocol.state import Phase
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK, Lookup
from tests.support.cluster_kit import FAST, GRACE, Cluster, equal_nodes, nothing, run_until_action
from tests.support.sim_kit import BusyDevice, by_seed, devices_with, others_first, read_all
from tests.support.store_kit import commit, make, memory, storing

BIG = b"0123456789" * 9000


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
def test_two_clients_take_turns_and_every_node_has_every_write(seed: int) -> None:
    cluster, pick = Cluster(clients=2), by_seed(seed)
    for turn, c in enumerate((0, 0, 1, 0, 1)):
        cluster.sim.run(c, cluster.put(c, b"%d" % turn, BIG), pick)
    cluster.sim.settle(pick)
    cluster.media_agree_with_the_control_state()
    assert equal_nodes(cluster, (0, 1, 2))
    assert cluster.sim.run(1, cluster.get(1, b"3"), pick) == BIG
    assert cluster.control.taken["Acknowledge"] == 5
    assert all(node.eligible for node in cluster.control.state.nodes)


@pytest.mark.claims("C06", "C80", "C82", "C83", "C86")
@pytest.mark.parametrize(("kind", "cause"), [(Kind.WRITE_ERROR, Cause.WRITE), (Kind.FULL, Cause.FULL)])
def test_write_error_disables_the_node_and_leaves_its_media_unchanged(kind: Kind, cause: Cause) -> None:
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    before = cluster.control.state.nodes[1].durable_tid
    cluster.devices[1].faults.append(Fault(kind))
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    cluster.sim.settle()
    node = cluster.control.state.nodes[1]
    assert not node.eligible
    assert cluster.control.now.tids[node.durable_tid] < cluster.control.now.tids[cluster.sessions[0].client.tid]
    assert (cluster.failures.queue[1], cluster.failures.causes[1]) == (ROOT, cause)
    written = cluster.devices[1].count.writes
    cluster.devices[1].faults.clear()
    cluster.sim.run(0, cluster.put(0, b"e", BIG))
    cluster.sim.settle()
    assert cluster.devices[1].count.writes == written, "a flush on a write-disabled node writes nothing (C86)"
    cluster.mount_again(1)
    volume = cluster.chains.volumes[1]
    assert volume is not None
    assert volume.header.mirror_tid == cluster.control.now.tids[before], "its mirror_tid did not move"
    assert cluster.sim.run(0, cluster.get(0, b"e")) == BIG
    assert equal_nodes(cluster, (0, 2))


def with_a_stalled_node() -> Cluster:
    """Return a cluster whose node 2 has stalled and lacks the last file."""
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.sim.stalled.add(2)
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    return cluster


@pytest.mark.claims("C02", "C85")
def test_stalled_node_is_evicted_after_its_grace_period() -> None:
    cluster = with_a_stalled_node()
    assert cluster.sim.now == 0
    cluster.sim.run(0, cluster.put(0, b"e", BIG))
    assert cluster.sim.now == GRACE
    assert cluster.failures.causes == {2: Cause.STALL}
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert cluster.sim.run(0, cluster.get(0, b"e")) == BIG
    assert equal_nodes(cluster, (0, 1))


def test_only_an_eligible_stalled_node_is_evicted_for_the_last_write() -> None:
    cluster = Cluster(5)
    cluster.failures.disconnected(4)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.mount_again(4)
    cluster.sim.settle()
    cluster.sim.stalled |= {3, 4}
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    cluster.sim.run(0, cluster.put(0, b"e", BIG))
    assert [cluster.failures.is_mounted(n) for n in range(5)] == [True, True, True, False, True]


def test_session_opens_immediately_with_a_majority() -> None:
    cluster = Cluster()
    cluster.failures.disconnected(2)
    cluster.sim.settle()
    cluster.sim.run(0, cluster.sessions[0].open())
    assert cluster.sim.now == 0


def test_node_that_is_silent_while_a_session_is_opened_is_not_evicted() -> None:
    cluster = Cluster()
    cluster.sim.stalled.add(2)
    cluster.sim.run(0, cluster.sessions[0].open())
    assert cluster.sessions[0].client.phase is Phase.READY
    assert cluster.failures.causes == {}
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert cluster.failures.is_mounted(2)


def test_stalled_nodes_that_block_an_election_are_evicted() -> None:
    cluster = Cluster()
    cluster.sim.stalled |= {1, 2}
    with pytest.raises(UnavailableError, match="too few masters promise"):
        cluster.sim.run(0, cluster.sessions[0].open())
    assert cluster.failures.causes == {1: Cause.STALL, 2: Cause.STALL}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("client", [0, 1])
@pytest.mark.parametrize("masters", [3, 5])
def test_election_outlasts_the_remount_by_which_a_late_node_discards_a_write(masters, client, seed) -> None:
    cluster, quorum = Cluster(masters, clients=2, watched=True), range(masters // 2 + 1)
    cluster.sim.run(0, cluster.put(0, b"c", b"on all nodes"))
    cluster.sim.settle()
    cluster.sim.stalled |= {*range(masters)} - {*quorum}
    cluster.sim.run(0, cluster.put(0, b"d", b"on the quorum"))
    for n in quorum:
        cluster.failures.disconnected(n)
    with pytest.raises(UnavailableError):
        cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.failures.returned(0)  # with the late nodes, a bare majority is reachable
    cluster.sim.stalled.clear()
    cluster.sim.run(client, cluster.put(client, b"e", b"new"), by_seed(seed))
    assert cluster.sim.run(client, cluster.get(client, b"d")) == b"on the quorum"
    assert equal_nodes(cluster, (0, *range(len(quorum), masters)))


def test_stalled_node_that_already_needs_a_resync_is_not_evicted() -> None:
    cluster = Cluster(clients=2)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.sim.stalled.add(2)
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    cluster.sim.run(1, cluster.put(1, b"e", BIG))
    assert cluster.control.state.nodes[2].eligible
    assert is_out_of_sync(cluster.control, 2), "it lacks the second session's first version"
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    cluster.sim.run(1, cluster.put(1, b"f", BIG))
    cluster.sim.settle()
    assert cluster.control.state.nodes[2].eligible
    assert cluster.failures.causes == {}, "it is left out"


@pytest.mark.claims("C05", "C97")
def test_node_evicted_for_a_full_queue_does_not_count_for_the_last_write() -> None:
    cluster = Cluster(clients=2, watched=True, limit=60)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.sim.stalled.add(2)
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    while not cluster.sim.nodes[2].times_lost:
        cluster.sim.run(1, cluster.get(1, b"c"))
    assert cluster.failures.causes[2] == Cause.STALL
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    cluster.failures.disconnected(1)
    cluster.sim.run(1, cluster.sessions[1].write(nothing))
    cluster.failures.returned(1)
    cluster.sim.settle()
    assert cluster.sim.run(1, cluster.get(1, b"d")) == BIG
    assert equal_nodes(cluster, (0, 1, 2))


def test_new_session_recovers_from_disabled_nodes_with_the_last_version() -> None:
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    for n in (1, 2):
        cluster.failures.disconnected(n)
        cluster.mount_again(n)
    epoch = cluster.sessions[0].client.epoch
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    assert cluster.sessions[0].client.epoch > epoch
    assert all(node.eligible for node in cluster.control.state.nodes)
    assert cluster.sim.run(0, cluster.get(0, b"c")) == BIG
    assert equal_nodes(cluster, (0, 1, 2))


def test_session_dequeues_a_node_that_missed_nothing() -> None:
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.failures.disconnected(1)
    cluster.mount_again(1)
    assert cluster.failures.queue == {1: ROOT}
    cluster.sessions[0].end()
    cluster.sim.run(0, cluster.sessions[0].open(), lambda events: min(events, key=lambda event: event.node != 1))
    assert cluster.control.state.nodes[1].eligible
    assert (cluster.failures.queue, cluster.failures.causes) == ({}, {})


def test_write_cancelled_before_it_begins_keeps_the_session() -> None:
    cluster = with_a_stalled_node()
    cluster.sim.start(0, cluster.ons[0].perform(partial(cluster.put, 0, b"e", BIG), UnavailableError))
    while cluster.sim.describe_waits() != "client 0 waits for the last write to reach all nodes":
        cluster.sim.happen()
    cluster.sim.cancel(0)
    with pytest.raises(Cancelled):
        cluster.sim.result(0)
    assert cluster.sessions[0].client.phase is Phase.READY


@pytest.mark.parametrize("promised", [(), (0, 1)], ids=["alone", "after promises to a failed session"])
def test_failed_change_is_not_visible(promised: tuple[int, ...]) -> None:
    cluster = Cluster(clients=2, watched=True)

    async def half() -> None:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        for n in promised:
            cluster.control.attempt("Preempt", 1)
            cluster.control.take("Promise", 1, n)
        cluster.sessions[1].end()
        raise RuntimeError("half-way")

    with pytest.raises(RuntimeError, match="half-way"):
        cluster.sim.run(0, cluster.sessions[0].write(half))
    cluster.sim.settle()
    cluster.media_agree_with_the_control_state()
    with pytest.raises(NotFoundError):
        cluster.sim.run(0, cluster.get(0, b"c"))
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    cluster.sim.settle()
    assert equal_nodes(cluster, (0, 1, 2))


def test_node_untouched_by_a_failed_change_is_not_evicted() -> None:
    cluster = Cluster()

    async def half() -> None:
        cluster.sim.stalled.add(2)
        await cluster.filesystems[0].put(b"d", [BIG], len(BIG))
        raise RuntimeError("half-way")

    with pytest.raises(RuntimeError, match="half-way"):
        cluster.sim.run(0, cluster.sessions[0].write(half))
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert set(cluster.failures.queue) == {0, 1}, "the other nodes' dirty data is discarded"
    assert cluster.control.state.nodes[2].eligible
    assert not cluster.failures.root(2).flags & CHAIN_FLUSH_MASK, "its queued steps change nothing"


@pytest.mark.claims("C83")
def test_node_that_returns_during_a_write_is_excluded_from_it() -> None:
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()

    async def change() -> None:
        await cluster.filesystems[0].put(b"d", [BIG], len(BIG))
        cluster.failures.disconnected(1)
        cluster.mount_again(1)
        await cluster.filesystems[0].put(b"e", [BIG], len(BIG))
        assert cluster.roots[0].array[1].chain is None, "it gets no requests"

    cluster.sim.run(0, cluster.sessions[0].write(change))
    cluster.sim.settle()
    assert not cluster.failures.root(1).flags & CHAIN_FLUSH_MASK
    assert [node.eligible for node in cluster.control.state.nodes] == [True, False, True]


def test_file_that_fits_nowhere_is_refused_before_anything_is_changed() -> None:
    cluster = Cluster()
    for _ in range(2):
        with pytest.raises(NoSpaceError, match="no room for"):
            cluster.sim.run(0, cluster.put(0, b"c", bytes(1 << 21)))
    cluster.sim.settle()
    assert cluster.failures.queue == {}


@pytest.mark.slow
@pytest.mark.parametrize(("full", "last"), list(permutations(range(3), 2)))
def test_file_that_fits_on_a_majority_is_written_in_any_reply_order(full: int, last: int) -> None:
    cluster = Cluster()
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.settle()
    volume = cluster.chains.volumes[full]
    assert volume is not None
    volume.promised = volume.freemap.free_bytes
    cluster.sim.run(0, cluster.put(0, b"c", BIG), others_first(last))
    cluster.sim.settle()
    assert cluster.sim.run(0, cluster.get(0, b"c")) == BIG


@pytest.mark.claims("C80", "C82")
def test_node_without_space_for_a_write_is_reported_full() -> None:
    devices = [*memory(2), *memory(1, 1 << 19)]
    make(devices)
    cluster = Cluster(memories=devices)
    cluster.sim.run(0, cluster.put(0, b"c", BIG * 5))
    cluster.sim.settle()
    assert cluster.failures.causes == {2: Cause.FULL}
    assert cluster.control.taken["NoSpace"] == 1


def test_failed_change_releases_its_locks_before_the_flush() -> None:
    cluster = Cluster()

    async def change() -> None:
        await lookup_init(cluster.ons[0], cluster.roots[0], Lookup.SHARED)
        raise KeyError("its own")

    with pytest.raises(KeyError, match="its own"):
        cluster.sim.run(0, cluster.sessions[0].write(change))
    assert equal_nodes(cluster, (0, 1, 2))


def test_change_that_fails_before_modifying_keeps_the_session_and_nodes() -> None:
    cluster = Cluster()
    with pytest.raises(NotFoundError):
        cluster.sim.run(0, cluster.sessions[0].write(lambda: cluster.filesystems[0].remove(b"nothing")))
    cluster.sim.settle()
    assert cluster.sessions[0].client.phase is Phase.READY
    assert all(node.eligible for node in cluster.control.state.nodes)


@pytest.mark.slow
def test_cancelled_write_leaves_the_old_or_the_new_content() -> None:
    for moment in range(60, 200, 7):
        cluster, pick = Cluster(watched=True), by_seed(moment)
        cluster.sim.run(0, cluster.put(0, b"c", b"first"), pick)
        cluster.sim.start(0, cluster.ons[0].perform(partial(cluster.put, 0, b"c", BIG), UnavailableError))
        for _ in range(moment - 60):
            if not cluster.sim.has_ended(0):
                cluster.sim.happen(pick)
        if not cluster.sim.has_ended(0):
            cluster.sim.cancel(0)
            with pytest.raises(Cancelled):
                cluster.sim.result(0)
        cluster.sim.settle(pick)
        cluster.media_agree_with_the_control_state()
        cluster.sim.run(0, cluster.put(0, b"d", BIG), pick)
        assert cluster.sim.run(0, cluster.get(0, b"c"), pick) in (b"first", BIG)
        cluster.sim.settle(pick)


def test_write_cancelled_before_commit_is_never_visible() -> None:
    cluster, has_put = Cluster(clients=2, watched=True), False
    cluster.sim.run(0, cluster.put(0, b"c", b"first"))

    async def change() -> None:
        nonlocal has_put
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        has_put = True
        await cluster.ons[0].wait(lambda: False, "what does not come")

    cluster.sim.start(0, cluster.sessions[0].write(change))
    while not has_put:
        cluster.sim.happen()
    look = partial(cluster.sessions[1].read, partial(cluster.get, 1, b"c"))
    cluster.sim.start(1, cluster.ons[1].perform(look, UnavailableError))
    cluster.sim.exhaust()
    cluster.sim.cancel(0)
    cluster.sim.settle()
    assert cluster.sim.result(1) == b"first", "a concurrent read waits for the outcome"
    assert cluster.sim.run(1, cluster.get(1, b"c")) == b"first"
    cluster.sim.run(1, cluster.put(1, b"d", BIG))
    cluster.sim.settle()
    assert cluster.sim.run(1, cluster.get(1, b"c")) == b"first"


def test_briefly_disconnected_node_does_not_count_for_a_write_it_missed() -> None:
    cluster = Cluster(tasks=3)
    cluster.sim.run(0, cluster.put(0, b"a", b"one"))
    cluster.sim.settle()

    def unnoticed(events: Sequence[Event]) -> Event:
        """Deliver node 2's messages to client 0 only when nothing else can happen, or after its change."""
        is_news = [(event.what, event.client, event.node) == ("answer", 0, 2) for event in events]
        return events[
            is_news.index(True in is_news and cluster.control.taken["Begin"] == 2 and cluster.ons[0].may_join)
        ]

    cluster.failures.disconnected(2)
    cluster.mount_again(2)
    cluster.sim.run("task 2", cluster.resync(2).run(), unnoticed)
    cluster.sim.start(0, cluster.put(0, b"a", b"two"))
    cluster.sim.take(Event("answer", 2, 0))  # the disconnect; the reconnect is delivered after the change
    while not cluster.sim.has_ended(0):
        cluster.sim.happen(unnoticed)
    cluster.sim.settle()
    assert [node.eligible for node in cluster.control.state.nodes] == [True, True, False]
    assert equal_nodes(cluster, (0, 1))


@pytest.mark.claims("C91")
def test_first_mount_of_a_node_during_a_write_does_not_disturb_it() -> None:
    moment, is_over = 0, False
    while not is_over:
        devices = devices_with(3)
        commit([*devices[:2], None], storing({b"c": BIG}))
        cluster = Cluster(clients=2, memories=devices)
        assert not cluster.control.knows(2)
        for c in (0, 1, 0):
            cluster.sim.run(c, cluster.put(c, b"d", b"a session each"))
        cluster.sim.settle()
        cluster.sim.start(1, cluster.put(1, b"d", BIG))
        for _ in range(moment):
            if not (is_over := cluster.sim.has_ended(1)):
                cluster.sim.happen()
        cluster.mount_again(2)
        cluster.sim.settle()
        cluster.sim.result(1)
        assert [node.eligible for node in cluster.control.state.nodes] == [True, True, False]
        assert equal_nodes(cluster, (0, 1))
        moment += 7


def test_node_that_missed_a_part_of_a_write_does_not_count_as_having_it() -> None:
    cluster = Cluster()

    async def change() -> None:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        cluster.journals[0].spoil(1)

    cluster.sim.run(0, cluster.sessions[0].write(change))
    cluster.sim.settle()
    assert [node.eligible for node in cluster.control.state.nodes] == [True, False, True]
    assert cluster.failures.queue == {1: ROOT}


def test_slow_read_fails_if_another_client_writes() -> None:
    cluster = Cluster(clients=2)

    async def look() -> None:
        await suspended(Suspended(lambda: cluster.control.taken["Begin"] > 0, "a write"))

    cluster.sim.start(1, cluster.sessions[1].read(look))
    cluster.sim.exhaust()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    assert cluster.sim.now == GRACE, "the writer waited one grace period"
    cluster.sim.settle()
    with pytest.raises(UnavailableError, match="other clients keep writing"):
        cluster.sim.result(1)


def test_slow_read_fails_if_a_replacement_is_recorded() -> None:
    cluster = Cluster(clients=2)

    async def look() -> None:
        await suspended(Suspended(lambda: cluster.control.taken["BeginReplacement"] > 0, "a record"))

    cluster.replace_medium(2)
    cluster.mount_again(2)
    cluster.sim.start(1, cluster.sessions[1].read(look))
    cluster.sim.exhaust()
    cluster.sim.run(0, cluster.sessions[0].record_replacements())
    cluster.sim.settle()
    with pytest.raises(UnavailableError, match="other clients keep writing"):
        cluster.sim.result(1)


@pytest.mark.parametrize("n", range(3))
def test_node_that_diverges_from_the_majority_is_disabled_in_any_reply_order(n: int) -> None:
    cluster = Cluster()

    async def change() -> None:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        cluster.journals[0].begin(n, cluster.sessions[0].client.epoch)  # as if it had done nothing

    cluster.sim.run(0, cluster.sessions[0].write(change))
    cluster.sim.settle()
    assert [node.eligible for node in cluster.control.state.nodes] == [i != n for i in range(3)]


def begin_to_write(cluster: Cluster, change: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Start a write of client 0, and run until it is in the write phase."""
    cluster.sim.start(0, cluster.sessions[0].write(change))
    while cluster.control.state.clients[0].phase is not Phase.WRITE:
        cluster.sim.happen()


async def until_preempted(cluster: Cluster) -> None:
    """Wait, in the middle of a change, until another client wins an election."""
    elections = cluster.control.taken["Preempt"]
    await cluster.ons[0].wait(lambda: cluster.control.taken["Preempt"] > elections, "its end")


def in_the_middle_of_a_write(cluster: Cluster, name: bytes) -> None:
    """Start a put of client 0, and run until its write has begun."""
    cluster.sim.start(0, cluster.put(0, name, BIG))
    while not cluster.control.taken["Begin"]:
        cluster.sim.happen()


def test_new_session_waits_for_a_running_write_and_then_proceeds() -> None:
    cluster = Cluster(clients=2)
    in_the_middle_of_a_write(cluster, b"c")
    cluster.sim.run(1, cluster.put(1, b"d", BIG))
    assert cluster.sim.result(0) is None, "it was not cut off"
    cluster.sim.run(0, cluster.put(0, b"e", BIG))
    assert cluster.control.taken["Preempt"] == 2
    assert cluster.sim.now == 0, "no client waits for an ended session"
    cluster.sim.settle()
    assert {node.eligible for node in cluster.control.state.nodes} == {True}


def test_stuck_write_is_preempted_after_the_grace_period() -> None:
    cluster = Cluster(clients=2)
    in_the_middle_of_a_write(cluster, b"c")
    cluster.sim.stalled.update({0, 1, 2})
    cluster.sim.start(1, cluster.put(1, b"d", BIG))
    while cluster.control.taken["Preempt"] == 0:
        cluster.sim.happen()
    assert cluster.sim.now == GRACE


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_failed_write_does_not_affect_the_next_one(seed: int) -> None:
    cluster, pick = Cluster(clients=2, watched=True), by_seed(seed)

    def source() -> Iterator[bytes]:
        yield BIG
        cluster.sim.start(1, cluster.put(1, b"d", BIG))
        raise OSError("it cannot be read")

    with pytest.raises(OSError, match="it cannot be read"):
        cluster.sim.run(
            0, cluster.sessions[0].write(lambda: cluster.filesystems[0].put(b"c", source(), 2 * len(BIG))), pick
        )
    while not cluster.sim.has_ended(1):
        cluster.sim.happen(pick)
    assert cluster.sim.result(1) is None


def test_timeout_behind_other_writers_evicts_no_node() -> None:
    cluster = Cluster(clients=2)

    async def change() -> None:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        with cluster.ons[0].at_most(GRACE // 2):
            await cluster.ons[0].wait(bool, "what takes its time")

    begin_to_write(cluster, change)
    with pytest.raises(UnavailableError, match="timed out behind other clients"):
        cluster.sim.run(1, cluster.ons[1].perform(partial(cluster.put, 1, b"d", BIG), UnavailableError, fail_after(5)))
    cluster.sim.settle()
    assert cluster.sim.result(0) is None
    assert cluster.failures.causes == {}


def test_very_short_timeout_evicts_no_node() -> None:
    cluster = Cluster()
    for ticks in (0, 1):
        cluster.sim.stalled.update({0, 1, 2})
        operation = cluster.ons[0].perform(partial(cluster.put, 0, b"d", BIG), UnavailableError, fail_after(ticks))
        with pytest.raises(UnavailableError):
            cluster.sim.run(0, operation)
        cluster.sim.stalled.clear()
        cluster.sim.settle()
    assert cluster.failures.causes == {}


@pytest.mark.slow
def test_clients_take_turns_when_they_outnumber_the_model_epochs() -> None:
    cluster = Cluster(clients=EPOCHS + 2)
    for c in range(EPOCHS + 2):
        cluster.sim.run(c, cluster.put(c, b"c", b"%d" % c))
    assert cluster.sim.run(0, cluster.get(0, b"c")) == b"%d" % (EPOCHS + 1)


def test_preempting_client_waits_for_nodes_with_dirty_data() -> None:
    cluster = Cluster(clients=2, watched=True)

    async def change() -> None:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        await until_preempted(cluster)

    begin_to_write(cluster, change)
    cluster.sim.run(1, cluster.put(1, b"d", BIG))
    assert cluster.control.taken["Disconnect"] >= 2
    assert cluster.sim.now == GRACE


def test_long_wait_for_another_clients_lock_evicts_no_node() -> None:
    cluster = Cluster(clients=2)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()

    async def read_slowly() -> None:
        async for _ in cluster.filesystems[0].read(b"c"):
            await cluster.ons[0].wait(bool, "what never comes")

    cluster.sim.start(0, read_slowly())
    cluster.sim.exhaust()
    cluster.sim.start(1, cluster.get(1, b"c"))
    while cluster.sim.now < 2 * RECOVERIES * GRACE:
        cluster.sim.happen()
    assert cluster.failures.causes == {}
    assert not cluster.sim.has_ended(1)


def test_hung_writer_delays_other_clients_only_once() -> None:
    cluster = Cluster(clients=2)
    begin_to_write(cluster, lambda: cluster.ons[0].wait(bool, "what never comes"))
    for name in (b"c", b"d", b"e"):
        cluster.sim.run(1, cluster.put(1, name, BIG))
        assert cluster.sim.now == GRACE
    sessions = cluster.control.taken["Win"]
    assert cluster.sim.run(1, cluster.sessions[1].read(lambda: cluster.get(1, b"c"))) == BIG
    assert cluster.control.taken["Win"] == sessions, "the hung write belongs to an earlier session"


def test_completed_slow_read_resets_its_extended_grace_period() -> None:
    cluster = Cluster(clients=2)
    cluster.sim.run(0, cluster.sessions[0].open())
    cluster.control.queue.preemptions[0] = 3
    for ticks, left in ((GRACE, 3), (GRACE + 1, 0)):
        end = cluster.sim.now + ticks

        async def look(end: int = end) -> None:
            await suspended(Suspended(lambda: cluster.sim.now >= end, "whoever reads slowly", end))

        cluster.sim.run(0, cluster.sessions[0].read(look))
        assert cluster.control.queue.preemptions[0] == left


def test_exception_of_a_change_is_raised_even_after_preemption() -> None:
    cluster = Cluster(clients=2, watched=True)

    async def change() -> None:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        await cluster.ons[0].wait(lambda: cluster.control.taken["Acknowledge"] > 0, "the write of another")
        raise KeyError("its own")

    begin_to_write(cluster, change)
    cluster.sim.run(1, cluster.put(1, b"d", BIG))
    cluster.sim.settle()
    with pytest.raises(KeyError, match="its own"):
        cluster.sim.result(0)


@pytest.mark.slow
def test_grace_period_doubles_after_each_preemption_up_to_a_limit(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Cluster(clients=2)

    def measure_grace_period() -> int:
        cluster.sim.run(0, cluster.sessions[0].read(nothing))  # a reader gets no extended grace period
        begun = cluster.sim.now

        async def change() -> None:
            await until_preempted(cluster)

        begin_to_write(cluster, change)
        cluster.sim.run(1, cluster.put(1, b"d", BIG))
        with pytest.raises(Unwritten):
            cluster.sim.result(0)
        return cluster.sim.now - begun

    monkeypatch.setattr(turn_taking, "DOUBLINGS", 3)
    assert [measure_grace_period() for _ in range(5)] == [GRACE, 2 * GRACE, 4 * GRACE, 8 * GRACE, 8 * GRACE]
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    assert measure_grace_period() == GRACE


@pytest.mark.claims("C90")
def test_slave_does_not_delay_writes() -> None:
    cluster = Cluster(slaves=1, watched=True)

    async def not_on_the_slave() -> None:
        await cluster.filesystems[0].put(b"b", [BIG], len(BIG))
        assert cluster.control.taken["Begin"] == 2
        assert not cluster.control.state.nodes[3].eligible, "the slave gets this write by resync"

    cluster.sim.run(0, cluster.put(0, b"b", BIG))
    assert cluster.failures.causes == {}, "the slave was not in sync before"
    cluster.sim.settle()
    assert cluster.control.state.nodes[3].eligible
    writes = cluster.devices[3].count.writes
    cluster.sim.run(0, cluster.sessions[0].write(not_on_the_slave))
    assert cluster.devices[3].count.writes == writes
    cluster.sim.settle()
    cluster.sim.stalled.add(3)
    for name in (b"c", b"d", b"e"):
        cluster.sim.run(0, cluster.put(0, name, BIG))
    assert cluster.sim.now == 0
    assert cluster.failures.queue == {3: ROOT}
    assert cluster.failures.causes == {3: Cause.BEHIND}


def test_only_masters_promise() -> None:
    cluster = Cluster(slaves=1, watched=True)
    cluster.sim.run(0, cluster.put(0, b"b", BIG))
    cluster.sim.settle()
    assert cluster.control.state.nodes[3].eligible
    cluster.sessions[0].end()
    before = cluster.control.taken["Promise"]
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    assert cluster.control.taken["Promise"] == before + 3
    assert at_once(read_promise(cluster.devices[3])) == 0


@pytest.mark.claims("C87")
@pytest.mark.parametrize("failing", [1, 2])
def test_dirty_data_is_discarded_only_if_a_quorum_remains(failing: int) -> None:
    """A write on too few nodes is not acknowledged, but a later session may adopt it."""
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", b"before"))
    cluster.sim.settle()
    for n in range(failing):
        cluster.devices[n].faults.append(Fault(Kind.WRITE_ERROR))
    with pytest.raises(Unwritten, match="the outcome is unknown") if failing > 1 else nullcontext():
        cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    assert set(cluster.failures.queue) == {*range(failing)}, "the remaining nodes are not evicted"
    for n in range(failing):
        cluster.devices[n].faults.clear()
        cluster.mount_again(n)
        cluster.watch(n)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.settle()
    assert cluster.sim.run(0, cluster.get(0, b"c")) == BIG
    assert equal_nodes(cluster, (0, 1, 2))


@pytest.mark.claims("C05", "C87")
@pytest.mark.parametrize("kind", [Kind.WRITE_ERROR, Kind.FULL])
def test_waiting_write_is_retried_until_a_quorum_has_it(kind: Kind) -> None:
    cluster, attempts = Cluster(watched=True), count(1)
    cluster.sim.run(0, cluster.put(0, b"c", b"before"))
    cluster.sim.settle()
    for device in cluster.devices:
        device.faults.append(Fault(kind, times=1))

    async def change() -> int:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        return next(attempts)

    assert cluster.sim.run(0, cluster.ons[0].perform(cluster.sessions[0].writing(change), LOST)) == 2
    assert cluster.sim.run(0, cluster.get(0, b"c")) == BIG
    cluster.sim.settle()
    assert equal_nodes(cluster, (0, 1, 2))


def test_write_with_exhausted_content_is_not_retried_with_less_data() -> None:
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", b"before"))
    cluster.sim.settle()
    for device in cluster.devices:
        device.faults.append(Fault(Kind.WRITE_ERROR, times=1))
    content = iter([BIG])
    change = cluster.sessions[0].writing(lambda: cluster.filesystems[0].put(b"c", content, len(BIG)))
    with pytest.raises(ValueError, match="a file of 90000 bytes is shorter"):
        cluster.sim.run(0, cluster.ons[0].perform(change, LOST))
    cluster.sim.settle()
    assert cluster.sim.run(0, cluster.get(0, b"c")) == b"before"


def test_read_makes_an_unacknowledged_write_known() -> None:
    cluster = Cluster()
    in_the_middle_of_a_write(cluster, b"c")
    run_until_action(cluster, "Deliver")
    cluster.sim.paused.add(0)
    cluster.sim.exhaust()  # the nodes flush, but the client does not hear of it
    cluster.sim.paused.clear()
    cluster.sim.cancel(0)
    assert cluster.sim.run(0, cluster.sessions[0].read(partial(cluster.get, 0, b"c"))) == BIG
    assert (cluster.control.taken["Acknowledge"], cluster.control.taken["Read"]) == (0, 1)


@pytest.mark.claims("C05")
def test_write_adopted_by_recovery_is_not_repeated() -> None:
    cluster, attempts = Cluster(watched=True), count(1)

    async def change() -> int:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        return next(attempts)

    cluster.sim.run(0, cluster.sessions[0].open())
    cluster.sim.settle()
    cluster.sim.start(0, cluster.ons[0].perform(cluster.sessions[0].writing(change), LOST))
    run_until_action(cluster, "Flush")
    for n in (1, 2):
        cluster.failures.disconnected(n)
    cluster.sim.exhaust()
    assert not cluster.sim.has_ended(0)
    cluster.failures.returned(1)
    run_until_action(cluster, "Restamp")
    cluster.failures.disconnected(1)  # by now node 0's version belongs to another session
    cluster.sim.exhaust()
    for n in range(3):
        cluster.failures.returned(n)
    cluster.sim.settle()
    assert cluster.sim.result(0) == 1
    assert cluster.sim.run(0, cluster.get(0, b"c")) == BIG


@pytest.mark.claims("C87")
def test_write_may_change_a_node_only_in_its_own_live_epoch() -> None:
    cluster = Cluster(clients=3)
    session, journal = cluster.sessions[0], cluster.journals[0]
    cluster.sim.run(2, cluster.sessions[2].open())
    cluster.sim.settle()
    cluster.sim.stalled.add(2)  # so it makes no promise to the next session
    cluster.sim.run(0, session.open())
    epoch = session.client.epoch
    assert all(journal.may_change(n, epoch) for n in range(3))
    assert not any(journal.may_change(n, other) for n in range(3) for other in (epoch - 1, epoch + 1))
    cluster.control.take("Preempt", 1)
    cluster.control.take("Promise", 1, 0)
    assert [journal.may_change(n, epoch) for n in range(3)] == [False, True, True]
    cluster.failures.disconnected(2)
    assert not journal.may_change(2, epoch), "it is write-disabled"
    session.end()
    assert not any(journal.may_change(n, epoch) for n in range(3))
    assert not journal.may_change(2, session.client.epoch), "no change is allowed without a session"


@pytest.mark.claims("C87")
def test_change_after_its_session_ended_is_fenced() -> None:
    cluster = Cluster()

    async def change() -> None:
        cluster.sessions[0].end()
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))

    with pytest.raises(UnavailableError, match="another session has begun"):
        cluster.sim.run(0, cluster.sessions[0].write(change))
    cluster.sim.settle()
    assert not any(cluster.failures.root(n).flags & CHAIN_FLUSH_MASK for n in range(3))
    assert cluster.failures.queue == {}


@pytest.mark.parametrize(("cause", "waited"), [(Cause.STALL, GRACE), (Cause.DISCONNECT, 0)])
def test_without_a_quorum_no_election_starts_and_no_node_is_evicted(cause: Cause, waited: int) -> None:
    cluster = Cluster()
    for n in (0, 1):
        cluster.failures.disconnected(n, cause)
    cluster.sim.settle()
    cluster.sim.stalled.add(2)
    with pytest.raises(UnavailableError, match="too few masters are connected"):
        cluster.sim.run(0, cluster.sessions[0].open())
    assert cluster.sim.now == waited, "it waits only for nodes that may be remounted"
    assert cluster.failures.causes == {0: cause, 1: cause}


@pytest.mark.claims("C97")
def test_write_yields_to_a_pending_replacement_record() -> None:
    cluster = Cluster(5)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.stalled.add(4)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.start(0, cluster.put(0, b"d", BIG))
    while cluster.sim.describe_waits() != "client 0 waits for the last write to reach all nodes":
        cluster.sim.happen()
    cluster.control.take("LoseMedia", 1)
    while not cluster.sim.has_ended(0):
        cluster.sim.happen()
    with pytest.raises(UnavailableError, match="too few masters are in sync"):
        cluster.sim.result(0)
    assert cluster.sessions[0].client.phase is Phase.READY
    with pytest.raises(NotFoundError):
        cluster.sim.run(0, cluster.get(0, b"d"))
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    assert cluster.control.taken["BeginReplacement"] == 1
    assert cluster.sim.run(0, cluster.get(0, b"d")) == BIG


@pytest.mark.claims("C83")
def test_writes_hold_no_reference_to_an_excluded_node() -> None:
    cluster = Cluster()
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.failures.disconnected(1)
    cluster.mount_again(1)
    root = cluster.failures.root(1)
    mounted = root.refs
    for _ in range(3):
        cluster.sim.run(0, cluster.sessions[0].write(nothing))
        cluster.sim.settle()
    assert root.refs == mounted
    assert not cluster.control.state.nodes[1].eligible


@pytest.mark.claims("C91")
def test_highest_common_point_covers_all_that_failed() -> None:
    assert common((1, 2), (1, 3)) == (1,)
    assert common((1, 2), (1, 2)) == (1, 2)
    assert common((4,), (5,)) == ROOT


def test_preempting_an_idle_writer_disables_no_node() -> None:
    cluster = Cluster(clients=2)

    async def think() -> None:
        with cluster.ons[0].at_most(4 * GRACE):
            await cluster.ons[0].wait(bool, "an idea")

    cluster.sim.start(0, cluster.sessions[0].write(think))
    cluster.sim.run(1, cluster.put(1, b"c", BIG))
    cluster.sim.settle()
    with pytest.raises(Unwritten):
        cluster.sim.result(0)
    assert all(node.eligible for node in cluster.control.state.nodes)


def test_write_returns_the_result_of_its_change() -> None:
    async def change() -> int:
        return 42

    cluster = Cluster()
    assert cluster.sim.run(0, cluster.sessions[0].write(change)) == 42


@pytest.mark.claims("C05", "C93")
def test_recovery_uses_current_nodes_that_reconnect_during_it() -> None:
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.sessions[0].end()
    cluster.sim.start(0, cluster.put(0, b"d", BIG))
    while cluster.control.taken["Win"] < 2:
        cluster.sim.happen()
    for n in (0, 1):
        cluster.failures.disconnected(n)
        cluster.failures.returned(n)
    cluster.sim.settle()
    assert cluster.sim.result(0) is None
    assert cluster.sim.now < GRACE


def recovering(cluster: Cluster) -> None:
    """Open a session of client 0, and run until it has won its election."""
    cluster.sim.start(0, cluster.sessions[0].open())
    while not cluster.control.taken["Win"]:
        cluster.sim.happen()


@pytest.mark.claims("C05")
def test_recovery_may_exceed_the_timeout_of_one_step() -> None:
    cluster = Cluster(clients=2)

    async def go_on_later() -> None:
        with cluster.ons[1].at_most(2 * GRACE):
            await cluster.ons[1].wait(bool, "its time")
        cluster.sim.stalled.clear()

    recovering(cluster)
    cluster.sim.stalled |= {1, 2}
    cluster.sim.start(1, go_on_later())
    cluster.sim.settle()
    assert cluster.sim.result(0) is None
    assert cluster.sessions[0].client.phase is Phase.READY


@pytest.mark.claims("C05")
def test_recovery_fails_immediately_when_all_sources_are_lost() -> None:
    cluster = Cluster()
    recovering(cluster)
    for n in range(3):
        cluster.failures.disconnected(n)
    cluster.sim.settle()
    with pytest.raises(UnavailableError, match="too few masters have the last version"):
        cluster.sim.result(0)
    assert cluster.sim.now < GRACE


@pytest.mark.slow
@pytest.mark.claims("C06", "C87", "C97")
@pytest.mark.parametrize("time_passes", [True, False])
def test_cancelled_write_on_a_slow_node_reaches_no_later_version(time_passes: bool) -> None:
    """It is neither stamped by the client's next session, nor copied by a resync (``time_passes``)."""
    moment, first = 0, 40
    while (cluster := cancelled_in_the_middle(first + moment)) is not None:
        sim = cluster.sim
        while any(time_passes or event.what != "tick" for event in sim.events()):
            sim.happen()
        for _ in range(2):
            with suppress(UnavailableError):
                sim.run(0, cluster.sessions[0].read(partial(cluster.get, 0, b"a")))
            if time_passes:
                sim.exhaust()
        if not time_passes:
            sim.run(1, cluster.put(1, b"e", b""))
        sim.stalled.clear()
        delivered = cluster.control.taken["Deliver"]
        sim.exhaust()
        assert not time_passes or cluster.control.taken["Deliver"] == delivered, "a late delivery belongs to no session"
        in_sync = tuple(n for n, node in enumerate(cluster.control.state.nodes) if node.eligible)
        assert equal_nodes(cluster, in_sync), f"cancelled after {first + moment} events"
        moment += 1
    assert moment > 20


def cancelled_in_the_middle(events: int) -> Cluster | None:
    """Cancel an in-place write after so many events, with node 2 slow. Return None if it ended earlier."""
    cluster = Cluster(clients=2, watched=True)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"c", b"old!" * 300))
    cluster.failures.returned(2)  # starts a resync
    cluster.sim.exhaust()
    cluster.sim.start(0, cluster.sessions[0].write(lambda: cluster.filesystems[0].write(b"c", 0, b"NEW!")))
    for _ in range(events):
        cluster.sim.happen()
        if cluster.sim.has_ended(0):
            return None
    cluster.sim.stalled.add(2)
    cluster.sim.cancel(0)
    return cluster


@pytest.mark.claims("C02", "C85")
def test_overtaken_read_is_retried_without_a_membership_change() -> None:
    overtaken = 0
    for events in range(4, 60, 2):
        cluster = Cluster(clients=2)
        sim, look = cluster.sim, partial(cluster.sessions[0].read, partial(cluster.get, 0, b"a"))
        sim.run(1, cluster.put(1, b"c", b"one"))
        sim.start(0, cluster.ons[0].perform(look, UnavailableError, WAIT))
        for _ in range(events):
            if not sim.has_ended(0):
                sim.happen()
        sim.paused.add(0)  # longer than another client waits
        overtaken += not sim.has_ended(0)
        with suppress(UnavailableError):  # fails if the reader holds the root's lock
            sim.run(1, cluster.ons[1].perform(partial(cluster.put, 1, b"c", b"two"), UnavailableError, FAST))
        sim.paused.clear()
        sim.exhaust()
        assert sim.has_ended(0), f"paused after {events} events: {sim.describe_waits()}"
    assert overtaken > 5


@pytest.mark.slow
def test_waiter_sees_progress_after_any_number_of_writes() -> None:
    """Renumbering may return the control state to an earlier value."""
    cluster = Cluster(writes=0)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.settle()
    seen = cluster.sim.shared.seen()
    for _ in range(30):
        cluster.sim.run(0, cluster.sessions[0].write(nothing))
        cluster.sim.settle()
        assert cluster.sim.shared.differ_from(seen)


@pytest.mark.claims("C02", "C85")
def test_quorum_wait_ends_when_a_node_is_resynchronized() -> None:
    cluster = Cluster(clients=2, watched=True)
    sim, failures = cluster.sim, cluster.failures
    sim.run(1, cluster.put(1, b"c", b"one"))
    sim.exhaust()
    failures.disconnected(1)
    sim.run(1, cluster.put(1, b"c", b"two"))
    sim.exhaust()
    failures.disconnected(2)
    failures.returned(1)
    while not cluster.control.taken["SyncBegin"]:
        sim.happen()
    sim.paused.add("synchronization of 1")
    sim.start(0, cluster.ons[0].perform(partial(cluster.get, 0, b"c"), UnavailableError, WAIT))
    for _ in range(300):
        if sim.events():
            sim.happen()
    assert not sim.has_ended(0)
    sim.paused.clear()
    sim.exhaust()
    assert sim.result(0) == b"two"


@pytest.mark.claims("C02", "C93")
def test_alternating_writers_do_not_evict_slow_nodes() -> None:
    cluster, slow = Cluster(clients=2), Fault(Kind.SLOW, ticks=GRACE * 3 // 5)
    for device in cluster.devices:
        device.faults.append(slow)
    for n in range(6):
        put = partial(cluster.put, n % 2, b"%d" % n, b"")
        cluster.sim.run(n % 2, cluster.ons[n % 2].perform(put, UnavailableError, fail_after(40 * GRACE)))
    assert cluster.control.taken["Disconnect"] == 0
    cluster.sim.settle()
    for device in cluster.devices:
        device.faults.clear()
    assert equal_nodes(cluster, (0, 1, 2))


@pytest.mark.long
@pytest.mark.claims("C06", "C87")
@pytest.mark.parametrize("seed", range(30))
def test_media_of_idle_nodes_match_the_control_state(seed: int) -> None:
    """This includes a flush that ends during a resync of its node, or while the next version is in memory."""
    cluster, pick, chance = Cluster(clients=2, watched=True), by_seed(seed), random.Random(seed)
    for device in cluster.devices:
        if ticks := chance.choice([0, 0, 1, 2, 5]):
            device.faults.append(Fault(Kind.SLOW, ticks=ticks))
    for n in range(12):
        c = chance.randrange(2)
        put = partial(cluster.put, c, b"x%d" % chance.randrange(3), b"%d" % n * chance.choice([1, 300]))
        look = partial(cluster.sessions[c].read, partial(cluster.get, c, b"a"))
        operation: Callable[[], Coroutine[Any, Any, object]] = look if chance.random() < 0.3 else put
        cluster.sim.start(c, cluster.ons[c].perform(operation, UnavailableError, fail_after(60 * GRACE)))
        while not cluster.sim.has_ended(c) or (n == 11 and cluster.sim.events()):
            cluster.sim.happen(pick)
            cluster.media_agree_with_the_control_state()


@pytest.mark.parametrize("hangs", [False, True])
def test_wait_for_a_slowly_opening_session_is_bounded(hangs: bool) -> None:
    cluster = Cluster(clients=2)
    sim, control = cluster.sim, cluster.control
    sim.start(0, cluster.put(0, b"c", b"one"))
    while control.state.clients[0].phase is not Phase.RECOVER:
        sim.happen()
    sim.paused.add(0)
    sim.start(1, cluster.put(1, b"d", b"two"))
    while sim.now < 2 * GRACE:
        sim.happen()
    assert control.state.clients[1].phase is Phase.IDLE
    if hangs:
        while not sim.has_ended(1):
            sim.happen()
        assert sim.now == OPENING * GRACE
    sim.paused.clear()
    sim.settle()
    assert sim.has_ended(0)
    assert sum(node.times_lost for node in sim.nodes) == 0
    assert equal_nodes(cluster, (0, 1, 2))


@pytest.mark.claims("C06", "C87")
def test_cancelled_write_is_not_flushed_under_the_previous_tid() -> None:
    """The next session starts a resync while the node is reading a block for the write's flush."""
    devices = [BusyDevice(device) for device in devices_with(3)]
    cluster = Cluster(clients=2, watched=True, memories=devices)
    sim, control = cluster.sim, cluster.control
    sim.run(0, cluster.put(0, b"c", b"old!" * 300))
    sim.exhaust()
    sim.start(0, cluster.sessions[0].write(lambda: cluster.filesystems[0].write(b"c", 0, b"NEW!")))
    delivered = control.taken["Deliver"]

    def go_on_without_node_0(call: str) -> None:
        if call != "read" or control.changed is changed:
            return
        control.changed = changed
        sim.cancel(0)
        sim.stalled = {0}
        sim.start(1, cluster.sessions[1].open())
        while not control.taken["SyncBegin"]:
            sim.happen()
        sim.stalled.clear()

    def look() -> None:
        changed()
        if control.taken["Deliver"] > delivered:
            devices[0].meanwhile = go_on_without_node_0

    changed, control.changed = control.changed, look
    while not control.taken["SyncBegin"]:
        sim.happen(lambda events: next((event for event in events if event.node == 0), events[0]))
    sim.exhaust()
    assert equal_nodes(cluster, (0, 1, 2))


@pytest.mark.claims("C06", "C87", "C97")
def test_late_write_on_a_slow_node_does_not_leak_into_its_resync() -> None:
    """The node still has most of an old session's write queued. The others have that write and a newer one."""
    cluster = Cluster(clients=2, watched=True)
    sim, (files, others) = cluster.sim, cluster.filesystems
    sim.run(0, cluster.put(0, b"c", BIG))
    sim.settle()

    async def change() -> None:
        await cluster.ons[0].wait(lambda: not cluster.roots[0].array[2].owes, "the beginning at all nodes")
        sim.stalled.add(2)
        await read_all(files, b"c")
        for _ in range(2):
            await files.write(b"a", 0, b"old")

    sim.paused.add("synchronization of 2")  # both writes finish before it copies
    sim.run(0, cluster.sessions[0].write(change))
    sim.run(1, cluster.sessions[1].write(lambda: others.write(b"a", 0, b"new")))
    cluster.devices[2].faults.append(Fault(Kind.SLOW, ticks=1))
    sim.paused.clear()
    sim.stalled.clear()
    sim.settle()
    cluster.devices[2].faults.clear()
    assert all(node.eligible for node in cluster.control.state.nodes)
    assert equal_nodes(cluster, (0, 1, 2))


def test_node_still_flushing_when_a_session_opens_is_not_stamped_later() -> None:
    cluster = Cluster(clients=2)
    sim, headers = cluster.sim, range(header_offset(0), header_offset(3) + 1)
    sim.run(0, cluster.put(0, b"c", b"one"))
    sim.settle()
    cluster.devices[2].faults.append(Fault(Kind.SLOW, ticks=3 * GRACE, where=headers, times=1))
    sim.run(0, cluster.put(0, b"c", b"two"))
    sim.run(1, cluster.sessions[1].open())
    sim.settle()
    assert sim.now == 3 * GRACE
    assert cluster.failures.causes == {}
    cluster.media_agree_with_the_control_state()


@pytest.mark.claims("C06", "C86")
def test_completed_flush_is_recorded_before_the_next_session_stamps_the_node() -> None:
    """Otherwise, if the next flush is interrupted, the medium is mistaken for the previous version."""
    cluster = Cluster(clients=2)
    sim, device = cluster.sim, cluster.devices[2]
    sim.run(0, cluster.put(0, b"c", b"one"))
    sim.settle()
    device.faults += [Fault(Kind.SLOW, ticks=1, where=range(header_offset(n), header_offset(n) + 1)) for n in range(4)]
    sim.run(0, cluster.put(0, b"c", b"two"))
    sim.stalled.add(1)  # so that the next session needs node 2
    sim.start(1, cluster.sessions[1].open())
    while at_once(generations(device.below)).newest.mirror_tid >> EPOCH_BITS < cluster.sessions[1].client.epoch:
        sim.happen()
    cluster.failures.disconnected(2)
    device.faults.clear()
    cluster.mount_again(2)
    cluster.media_agree_with_the_control_state()
