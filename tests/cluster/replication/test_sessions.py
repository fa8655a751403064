"""Sessions keep acknowledged writes through failures, and the control state matches the media."""

import random
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import nullcontext, suppress
from functools import partial
from itertools import count, permutations
from typing import Any

import pytest

from hammer2_cluster.core.retry import WAIT, Cancelled, fail_after
from hammer2_cluster.device.faults import Fault, Kind
from hammer2_cluster.filesystem.directory import NoSpaceError, NotFoundError, UnavailableError
from hammer2_cluster.local import Store
from hammer2_cluster.replication import sessions
from hammer2_cluster.replication.failures import ROOT, Cause, common
from hammer2_cluster.replication.resync import is_out_of_step
from hammer2_cluster.replication.sessions import LOST, OPENING, RECOVERIES, Unwritten
from hammer2_cluster.runners.node import Suspended, suspended
from hammer2_cluster.runners.simulated import Event
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.layout import header_offset
from hammer2_cluster.store.promises import EPOCH_BITS, read_promise
from hammer2_cluster.store.volume_header import generations
from hammer2_spec.protocol.sessions import EPOCHS
from hammer2_spec.protocol.state import Phase
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK
from tests.support.cluster_kit import FAST, GRACE, Cluster, equal_nodes, nothing
from tests.support.sim_kit import BusyDevice, by_seed, devices_with, others_first, read_all
from tests.support.store_kit import Ids, make, memory, put

BIG = b"0123456789" * 9000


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
def test_a_node_that_fails_to_write_is_disabled_as_a_whole_and_its_media_stay(kind: Kind, cause: Cause) -> None:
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
    """Node 2 does nothing any more, and has not written the last file."""
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.sim.stalled.add(2)
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    return cluster


@pytest.mark.claims("C02", "C85")
def test_a_node_that_stalls_is_done_without_when_its_grace_is_over() -> None:
    cluster = with_a_stalled_node()
    assert cluster.sim.now == 0
    cluster.sim.run(0, cluster.put(0, b"e", BIG))
    assert cluster.sim.now == GRACE
    assert cluster.failures.causes == {2: Cause.STALL}
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert cluster.sim.run(0, cluster.get(0, b"e")) == BIG
    assert equal_nodes(cluster, (0, 1))


def test_only_a_silent_node_that_is_in_sync_and_owes_the_last_write_is_given_up_for_it() -> None:
    cluster = Cluster(5)
    cluster.failures.disconnected(4)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.mount_again(4)
    cluster.sim.settle()
    cluster.sim.stalled |= {3, 4}
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    cluster.sim.run(0, cluster.put(0, b"e", BIG))
    assert [cluster.failures.is_mounted(n) for n in range(5)] == [True, True, True, False, True]


def test_a_session_begins_at_once_where_a_majority_is_there() -> None:
    cluster = Cluster()
    cluster.failures.disconnected(2)
    cluster.sim.settle()
    cluster.sim.run(0, cluster.sessions[0].open())
    assert cluster.sim.now == 0


def test_a_node_that_is_silent_while_a_session_is_opened_is_not_evicted() -> None:
    cluster = Cluster()
    cluster.sim.stalled.add(2)
    cluster.sim.run(0, cluster.sessions[0].open())
    assert cluster.sessions[0].client.phase is Phase.READY
    assert cluster.failures.causes == {}
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert cluster.failures.is_mounted(2)


def test_nodes_without_whose_promise_no_session_can_begin_are_evicted_if_they_are_silent() -> None:
    cluster = Cluster()
    cluster.sim.stalled |= {1, 2}
    with pytest.raises(UnavailableError, match="too few masters promise"):
        cluster.sim.run(0, cluster.sessions[0].open())
    assert cluster.failures.causes == {1: Cause.STALL, 2: Cause.STALL}


def test_a_node_that_is_silent_and_has_to_be_resynchronized_anyway_is_not_evicted() -> None:
    cluster = Cluster(clients=2)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.sim.stalled.add(2)
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    cluster.sim.run(1, cluster.put(1, b"e", BIG))
    assert cluster.control.state.nodes[2].eligible
    assert is_out_of_step(cluster.control, 2), "it has not what the second session began with"
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    cluster.sim.run(1, cluster.put(1, b"f", BIG))
    cluster.sim.settle()
    assert cluster.control.state.nodes[2].eligible
    assert cluster.failures.causes == {}, "it is left out"


@pytest.mark.claims("C05", "C97")
def test_a_node_that_is_given_up_for_its_full_queue_does_not_count_as_having_the_last_write() -> None:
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


def test_where_too_few_are_in_sync_but_have_the_last_version_a_new_session_goes_on_with_it() -> None:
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


def test_a_node_that_a_session_finds_to_have_missed_nothing_is_no_longer_in_the_queue() -> None:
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


def test_a_write_that_is_cancelled_before_it_has_begun_costs_nobody_his_session() -> None:
    cluster = with_a_stalled_node()
    cluster.sim.start(0, cluster.ons[0].perform(partial(cluster.put, 0, b"e", BIG), UnavailableError))
    while cluster.sim.who_waits() != "client 0 waits for the last write to reach all nodes":
        cluster.sim.happen()
    cluster.sim.cancel(0)
    with pytest.raises(Cancelled):
        cluster.sim.result(0)
    assert cluster.sessions[0].client.phase is Phase.READY


def test_a_change_that_fails_half_way_is_seen_by_nobody() -> None:
    cluster = Cluster(watched=True)

    async def half() -> None:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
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


def test_a_node_that_has_done_nothing_of_a_change_that_fails_is_not_given_up() -> None:
    cluster = Cluster()

    async def half() -> None:
        cluster.sim.stalled.add(2)
        await cluster.filesystems[0].put(b"d", [BIG], len(BIG))
        raise RuntimeError("half-way")

    with pytest.raises(RuntimeError, match="half-way"):
        cluster.sim.run(0, cluster.sessions[0].write(half))
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert set(cluster.failures.queue) == {0, 1}, "what the others have in memory is thrown away"
    assert cluster.control.state.nodes[2].eligible
    assert not cluster.failures.root(2).flags & CHAIN_FLUSH_MASK, "and it does nothing of it later"


@pytest.mark.claims("C83")
def test_a_node_that_comes_back_in_the_middle_of_a_write_takes_no_part_in_it() -> None:
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()

    async def change() -> None:
        await cluster.filesystems[0].put(b"d", [BIG], len(BIG))
        cluster.failures.disconnected(1)
        cluster.mount_again(1)
        await cluster.filesystems[0].put(b"e", [BIG], len(BIG))
        assert cluster.roots[0].array[1].chain is None, "nor is it asked"

    cluster.sim.run(0, cluster.sessions[0].write(change))
    cluster.sim.settle()
    assert not cluster.failures.root(1).flags & CHAIN_FLUSH_MASK
    assert [node.eligible for node in cluster.control.state.nodes] == [True, False, True]


def test_a_file_that_fits_nowhere_is_refused_before_anything_is_changed() -> None:
    cluster = Cluster()
    for _ in range(2):
        with pytest.raises(NoSpaceError, match="no room for"):
            cluster.sim.run(0, cluster.put(0, b"c", bytes(1 << 21)))
    cluster.sim.settle()
    assert cluster.failures.queue == {}


@pytest.mark.parametrize(("full", "last"), list(permutations(range(3), 2)))
def test_a_file_that_fits_on_a_majority_is_written_whoever_answers_first(full: int, last: int) -> None:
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
def test_a_node_that_has_no_room_for_what_the_others_wrote_is_called_full() -> None:
    devices = [*memory(2), *memory(1, 1 << 19)]
    make(devices)
    cluster = Cluster(memories=devices)
    cluster.sim.run(0, cluster.put(0, b"c", BIG * 5))
    cluster.sim.settle()
    assert cluster.failures.causes == {2: Cause.FULL}
    assert cluster.control.taken["NoSpace"] == 1


def test_a_change_that_fails_before_it_changes_anything_costs_nothing() -> None:
    cluster = Cluster()
    with pytest.raises(NotFoundError):
        cluster.sim.run(0, cluster.sessions[0].write(lambda: cluster.filesystems[0].remove(b"nothing")))
    cluster.sim.settle()
    assert cluster.sessions[0].client.phase is Phase.READY
    assert all(node.eligible for node in cluster.control.state.nodes)


def test_a_write_that_is_cancelled_is_taken_back_everywhere() -> None:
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


def test_a_write_that_is_cancelled_before_its_end_is_never_seen() -> None:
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
    assert cluster.sim.result(1) == b"first", "who reads meanwhile waits for what becomes of it"
    assert cluster.sim.run(1, cluster.get(1, b"c")) == b"first"
    cluster.sim.run(1, cluster.put(1, b"d", BIG))
    cluster.sim.settle()
    assert cluster.sim.run(1, cluster.get(1, b"c")) == b"first"


def test_a_node_that_was_away_and_back_unnoticed_does_not_count_as_having_the_write_that_went_without_it() -> None:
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
    cluster.sim.take(Event("answer", 2, 0))  # that it was gone; that it is back comes when the change has been made
    while not cluster.sim.has_ended(0):
        cluster.sim.happen(unnoticed)
    cluster.sim.settle()
    assert [node.eligible for node in cluster.control.state.nodes] == [True, True, False]
    assert equal_nodes(cluster, (0, 1))


@pytest.mark.claims("C91")
def test_a_node_that_is_heard_of_for_the_first_time_in_the_middle_of_a_write_costs_nobody_anything() -> None:
    moment, is_over = 0, False
    while not is_over:
        devices = devices_with(3)
        store = Store.open([*devices[:2], None], Ids())
        put(store, filesystem := store.mount(), b"c", BIG)
        store.run(filesystem.flush())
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


def test_a_node_that_missed_a_part_of_a_write_does_not_count_as_having_it() -> None:
    cluster = Cluster()

    async def change() -> None:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        cluster.journals[0].spoil(1)

    cluster.sim.run(0, cluster.sessions[0].write(change))
    cluster.sim.settle()
    assert [node.eligible for node in cluster.control.state.nodes] == [True, False, True]
    assert cluster.failures.queue == {1: ROOT}


def test_who_reads_for_so_long_that_another_one_writes_meanwhile_is_told_so() -> None:
    cluster = Cluster(clients=2)

    async def look() -> None:
        await suspended(Suspended(lambda: cluster.control.taken["Begin"] > 0, "a write"))

    cluster.sim.start(1, cluster.sessions[1].read(look))
    cluster.sim.exhaust()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    assert cluster.sim.now == GRACE, "so long it has waited for its turn"
    cluster.sim.settle()
    with pytest.raises(UnavailableError, match="other clients keep writing"):
        cluster.sim.result(1)


def test_who_reads_for_so_long_that_a_new_medium_is_recorded_meanwhile_is_told_so_too() -> None:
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
def test_a_node_that_did_something_else_than_the_majority_is_not_in_sync_whoever_answers_first(n: int) -> None:
    cluster = Cluster()

    async def change() -> None:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        cluster.journals[0].begin(n, cluster.sessions[0].client.epoch)  # as if it had done nothing

    cluster.sim.run(0, cluster.sessions[0].write(change))
    cluster.sim.settle()
    assert [node.eligible for node in cluster.control.state.nodes] == [i != n for i in range(3)]


def begin_to_write(cluster: Cluster, change: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Client 0 writes, and has come as far as the change."""
    cluster.sim.start(0, cluster.sessions[0].write(change))
    while cluster.control.state.clients[0].phase is not Phase.WRITE:
        cluster.sim.happen()


async def until_somebody_else_is_elected(cluster: Cluster) -> None:
    """Wait, in the middle of a change, until another client wins an election."""
    elections = cluster.control.taken["Preempt"]
    await cluster.ons[0].wait(lambda: cluster.control.taken["Preempt"] > elections, "its end")


def in_the_middle_of_a_write(cluster: Cluster, name: bytes) -> None:
    """Client 0 has begun to write a file, and waits for the nodes."""
    cluster.sim.start(0, cluster.put(0, name, BIG))
    while not cluster.control.taken["Begin"]:
        cluster.sim.happen()


def test_a_session_lets_another_one_finish_its_write_and_then_goes_on_at_once() -> None:
    cluster = Cluster(clients=2)
    in_the_middle_of_a_write(cluster, b"c")
    cluster.sim.run(1, cluster.put(1, b"d", BIG))
    assert cluster.sim.result(0) is None, "it was not cut off"
    cluster.sim.run(0, cluster.put(0, b"e", BIG))
    assert cluster.control.taken["Preempt"] == 2
    assert cluster.sim.now == 0, "nobody waits for a session that is over"
    cluster.sim.settle()
    assert {node.eligible for node in cluster.control.state.nodes} == {True}


def test_a_session_that_does_not_finish_its_write_is_waited_for_so_long_and_no_longer() -> None:
    cluster = Cluster(clients=2)
    in_the_middle_of_a_write(cluster, b"c")
    cluster.sim.stalled.update({0, 1, 2})
    cluster.sim.start(1, cluster.put(1, b"d", BIG))
    while cluster.control.taken["Preempt"] == 0:
        cluster.sim.happen()
    assert cluster.sim.now == GRACE


@pytest.mark.parametrize("seed", range(4))
def test_a_write_that_comes_to_nothing_half_way_costs_the_next_one_nothing(seed: int) -> None:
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


def test_who_has_no_time_to_wait_for_the_writes_of_others_harms_nobody() -> None:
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


def test_who_has_no_time_at_all_blames_nobody() -> None:
    cluster = Cluster()
    for ticks in (0, 1):
        cluster.sim.stalled.update({0, 1, 2})
        operation = cluster.ons[0].perform(partial(cluster.put, 0, b"d", BIG), UnavailableError, fail_after(ticks))
        with pytest.raises(UnavailableError):
            cluster.sim.run(0, operation)
        cluster.sim.stalled.clear()
        cluster.sim.settle()
    assert cluster.failures.causes == {}


def test_more_clients_than_epochs_are_told_apart_take_turns() -> None:
    cluster = Cluster(clients=EPOCHS + 2)
    for c in range(EPOCHS + 2):
        cluster.sim.run(c, cluster.put(c, b"c", b"%d" % c))
    assert cluster.sim.run(0, cluster.get(0, b"c")) == b"%d" % (EPOCHS + 1)


def test_whoever_cuts_off_a_write_waits_for_the_nodes_that_have_some_of_it_in_memory() -> None:
    cluster = Cluster(clients=2, watched=True)

    async def change() -> None:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        await until_somebody_else_is_elected(cluster)

    begin_to_write(cluster, change)
    cluster.sim.run(1, cluster.put(1, b"d", BIG))
    assert cluster.control.taken["Disconnect"] >= 2
    assert cluster.sim.now == GRACE


def test_who_waits_for_a_lock_of_another_client_for_too_long_gives_up_no_node() -> None:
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


def test_a_client_that_hangs_in_a_write_is_waited_for_once_and_not_by_every_write_of_the_others() -> None:
    cluster = Cluster(clients=2)
    begin_to_write(cluster, lambda: cluster.ons[0].wait(bool, "what never comes"))
    for name in (b"c", b"d", b"e"):
        cluster.sim.run(1, cluster.put(1, name, BIG))
        assert cluster.sim.now == GRACE
    sessions = cluster.control.taken["Win"]
    assert cluster.sim.run(1, cluster.sessions[1].read(lambda: cluster.get(1, b"c"))) == BIG
    assert cluster.control.taken["Win"] == sessions, "what hangs is of an earlier one"


def test_a_look_that_needed_more_time_and_has_had_it_needs_it_no_longer() -> None:
    cluster = Cluster(clients=2)
    cluster.sim.run(0, cluster.sessions[0].open())
    cluster.control.cut_off[0] = 3
    for ticks, left in ((GRACE, 3), (GRACE + 1, 0)):
        end = cluster.sim.now + ticks

        async def look(end: int = end) -> None:
            await suspended(Suspended(lambda: cluster.sim.now >= end, "whoever reads slowly", end))

        cluster.sim.run(0, cluster.sessions[0].read(look))
        assert cluster.control.cut_off[0] == left


def test_what_a_change_raises_itself_is_told_though_its_session_was_cut_off() -> None:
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


def test_a_client_that_was_cut_off_has_more_time_when_it_tries_again_until_it_had_enough(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Cluster(clients=2)

    def time_that_a_client_has() -> int:
        cluster.sim.run(0, cluster.sessions[0].read(nothing))  # a reader gets no extended grace period
        begun = cluster.sim.now

        async def change() -> None:
            await until_somebody_else_is_elected(cluster)

        begin_to_write(cluster, change)
        cluster.sim.run(1, cluster.put(1, b"d", BIG))
        with pytest.raises(Unwritten):
            cluster.sim.result(0)
        return cluster.sim.now - begun

    monkeypatch.setattr(sessions, "DOUBLINGS", 3)
    assert [time_that_a_client_has() for _ in range(5)] == [GRACE, 2 * GRACE, 4 * GRACE, 8 * GRACE, 8 * GRACE]
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    assert time_that_a_client_has() == GRACE


@pytest.mark.claims("C90")
def test_a_slave_holds_up_no_write() -> None:
    cluster = Cluster(slaves=1, watched=True)

    async def not_on_the_slave() -> None:
        await cluster.filesystems[0].put(b"b", [BIG], len(BIG))
        assert cluster.control.taken["Begin"] == 2
        assert not cluster.control.state.nodes[3].eligible, "what this write changes is brought to it afterwards"

    cluster.sim.run(0, cluster.put(0, b"b", BIG))
    assert cluster.failures.causes == {}, "it had nothing to fall behind with"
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
def test_what_is_dirty_is_thrown_away_only_where_enough_nodes_remain_to_complete_the_write(failing: int) -> None:
    """A write on too few nodes is not acknowledged, but a later session may adopt it."""
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", b"before"))
    cluster.sim.settle()
    for n in range(failing):
        cluster.devices[n].faults.append(Fault(Kind.WRITE_ERROR))
    with pytest.raises(Unwritten, match="the outcome is unknown") if failing > 1 else nullcontext():
        cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    assert set(cluster.failures.queue) == {*range(failing)}, "those that remain are not given up"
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
def test_who_waits_for_a_quorum_keeps_what_it_wrote_until_enough_nodes_have_it(kind: Kind) -> None:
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


def test_a_write_whose_content_is_used_up_is_not_made_again_with_less() -> None:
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


def go_on_to_the_next(cluster: Cluster, action: str) -> None:
    """Until it has been taken once more."""
    before = cluster.control.taken[action]
    while cluster.control.taken[action] == before:
        cluster.sim.happen()


@pytest.mark.claims("C05")
def test_a_write_that_too_few_have_is_there_when_its_client_finds_it_and_is_not_made_again() -> None:
    cluster, attempts = Cluster(watched=True), count(1)

    async def change() -> int:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        return next(attempts)

    cluster.sim.run(0, cluster.sessions[0].open())
    cluster.sim.settle()
    cluster.sim.start(0, cluster.ons[0].perform(cluster.sessions[0].writing(change), LOST))
    go_on_to_the_next(cluster, "Flush")
    for n in (1, 2):
        cluster.failures.disconnected(n)
    cluster.sim.exhaust()
    assert not cluster.sim.has_ended(0)
    cluster.failures.returned(1)
    go_on_to_the_next(cluster, "Restamp")
    cluster.failures.disconnected(1)  # what node 0 has is another session's version by then
    cluster.sim.exhaust()
    for n in range(3):
        cluster.failures.returned(n)
    cluster.sim.settle()
    assert cluster.sim.result(0) == 1
    assert cluster.sim.run(0, cluster.get(0, b"c")) == BIG


@pytest.mark.claims("C87")
def test_a_write_changes_a_node_only_while_its_own_session_lasts_and_the_node_has_not_promised_on() -> None:
    cluster = Cluster(clients=3)
    session, journal = cluster.sessions[0], cluster.journals[0]
    cluster.sim.run(2, cluster.sessions[2].open())
    cluster.sim.settle()
    cluster.sim.stalled.add(2)  # so it has promised nothing to the next one
    cluster.sim.run(0, session.open())
    epoch = session.client.epoch
    assert all(journal.may_change(n, epoch) for n in range(3))
    assert not any(journal.may_change(n, other) for n in range(3) for other in (epoch - 1, epoch + 1))
    cluster.control.take("Preempt", 1)
    cluster.control.take("Promise", 1, 0)
    assert [journal.may_change(n, epoch) for n in range(3)] == [False, True, True]
    cluster.failures.disconnected(2)
    assert not journal.may_change(2, epoch), "it takes no writes any more"
    session.end()
    assert not any(journal.may_change(n, epoch) for n in range(3))
    assert not journal.may_change(2, session.client.epoch), "there is none without a session"


@pytest.mark.claims("C87")
def test_what_goes_on_changing_after_its_session_has_ended_is_fenced_off() -> None:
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
def test_without_a_quorum_no_session_is_asked_for_and_nobody_is_given_up(cause: Cause, waited: int) -> None:
    cluster = Cluster()
    for n in (0, 1):
        cluster.failures.disconnected(n, cause)
    cluster.sim.settle()
    cluster.sim.stalled.add(2)
    with pytest.raises(UnavailableError, match="too few masters are connected"):
        cluster.sim.run(0, cluster.sessions[0].open())
    assert cluster.sim.now == waited, "it waits for those that may be mounted anew"
    assert cluster.failures.causes == {0: cause, 1: cause}


@pytest.mark.claims("C97")
def test_a_write_that_meets_a_new_medium_when_it_would_begin_is_not_begun_and_the_next_one_records_it_first() -> None:
    cluster = Cluster(5)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.stalled.add(4)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.start(0, cluster.put(0, b"d", BIG))
    while cluster.sim.who_waits() != "client 0 waits for the last write to reach all nodes":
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
def test_a_node_that_is_left_out_of_writes_is_not_held_by_any_of_them() -> None:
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
def test_the_highest_common_point_covers_all_that_failed() -> None:
    assert common((1, 2), (1, 3)) == (1,)
    assert common((1, 2), (1, 2)) == (1, 2)
    assert common((4,), (5,)) == ROOT


def test_a_client_that_thinks_for_too_long_and_changes_nothing_costs_nobody_anything() -> None:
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


def test_a_write_returns_what_its_change_returns() -> None:
    async def change() -> int:
        return 42

    cluster = Cluster()
    assert cluster.sim.run(0, cluster.sessions[0].write(change)) == 42


@pytest.mark.claims("C05", "C93")
def test_nodes_that_come_back_with_the_last_version_while_a_session_begins_are_not_waited_for_in_vain() -> None:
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
    """A new session of the first client has been promised its epoch, and is to bring the last version into it."""
    cluster.sim.start(0, cluster.sessions[0].open())
    while not cluster.control.taken["Win"]:
        cluster.sim.happen()


@pytest.mark.claims("C05")
def test_a_recovery_may_take_longer_than_one_step_of_it() -> None:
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
def test_a_recovery_that_has_lost_all_who_have_the_last_version_ends_at_once() -> None:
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
def test_what_a_slow_node_has_of_a_cancelled_write_is_part_of_no_later_version(time_passes: bool) -> None:
    """Not of the one that the client's next session stamps, nor of what a resynchronization copies (time_passes)."""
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
        assert not time_passes or cluster.control.taken["Deliver"] == delivered, (
            "what is delivered late is of no session"
        )
        in_step = tuple(n for n, node in enumerate(cluster.control.state.nodes) if node.eligible)
        assert equal_nodes(cluster, in_step), f"cancelled after {first + moment} events"
        moment += 1
    assert moment > 20


def cancelled_in_the_middle(events: int) -> Cluster | None:
    """Cancel an in-place write after so many events, with node 2 slow. Return None if it ended earlier."""
    cluster = Cluster(clients=2, watched=True)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"c", b"old!" * 300))
    cluster.failures.returned(2)  # and is copied to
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
def test_a_reader_that_was_overtaken_looks_again_though_no_node_comes_or_goes() -> None:
    overtaken = 0
    for events in range(4, 60, 2):
        cluster = Cluster(clients=2)
        sim, look = cluster.sim, partial(cluster.sessions[0].read, partial(cluster.get, 0, b"a"))
        sim.run(1, cluster.put(1, b"c", b"one"))
        sim.start(0, cluster.ons[0].perform(look, UnavailableError, WAIT))
        for _ in range(events):
            if not sim.has_ended(0):
                sim.happen()
        sim.paused.add(0)  # for longer than another client waits
        overtaken += not sim.has_ended(0)
        with suppress(UnavailableError):  # if the reader has the lock of the root
            sim.run(1, cluster.ons[1].perform(partial(cluster.put, 1, b"c", b"two"), UnavailableError, FAST))
        sim.paused.clear()
        sim.exhaust()
        assert sim.has_ended(0), f"paused after {events} events: {sim.who_waits()}"
    assert overtaken > 5


def test_who_waits_for_others_sees_that_they_have_written_however_often() -> None:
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
def test_who_waits_for_a_quorum_goes_on_when_a_node_has_been_brought_into_sync() -> None:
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
def test_two_clients_that_write_in_turn_give_up_no_node_that_is_only_slow() -> None:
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


@pytest.mark.claims("C06", "C87")
@pytest.mark.parametrize("seed", range(30))
def test_no_node_that_rests_has_a_version_on_its_medium_that_is_not_known_of_it(seed: int) -> None:
    """Such as one whose flush came to its end when the node was copied to, or had the next version in memory."""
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
def test_a_client_whose_session_takes_long_to_open_is_waited_for_but_not_for_ever(hangs: bool) -> None:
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
def test_a_cancelled_write_is_not_flushed_as_the_version_before() -> None:
    """Its node reads a block for the flush when the next session begins to copy to it: it is no part of the write."""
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
def test_what_a_slow_node_comes_to_when_it_is_copied_to_is_no_part_of_the_copy() -> None:
    """It has yet to do most of an older session's write, which the others have, and a newer one."""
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

    sim.paused.add("synchronization of 2")  # before it copies, both are written
    sim.run(0, cluster.sessions[0].write(change))
    sim.run(1, cluster.sessions[1].write(lambda: others.write(b"a", 0, b"new")))
    cluster.devices[2].faults.append(Fault(Kind.SLOW, ticks=1))
    sim.paused.clear()
    sim.stalled.clear()
    sim.settle()
    cluster.devices[2].faults.clear()
    assert all(node.eligible for node in cluster.control.state.nodes)
    assert equal_nodes(cluster, (0, 1, 2))


def test_a_node_that_is_still_at_its_last_flush_when_a_session_goes_on_without_it_is_not_stamped_later() -> None:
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
def test_what_a_node_has_flushed_is_known_before_the_next_session_stamps_it() -> None:
    """Else, when that one's flush is cut short, what is left on the medium is taken for the version before."""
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
