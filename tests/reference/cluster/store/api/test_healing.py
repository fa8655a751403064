"""Healing, health, slow nodes and long work, on served nodes in the simulation. All times are virtual."""

import io
from contextlib import closing
from random import Random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core import host
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.device import DisconnectedError
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.storage.device.frozen_queue import VIEW_DROPPED
from hammer2_cluster.storage.files.fsck import problems_of
from hammer2_cluster.store.api.opening import inspected
from hammer2_cluster.store.api.storage.directory import Directory
from hammer2_cluster.store.network.remote import RemoteNode
from hammer2_cluster.store.network.views import Views
from hammer2_oracle.cli.store.fsck import check_nodes
from hammer2_proofs.store.stateful.simulator.contents import SIZE, first_images
from hammer2_proofs.store.stateful.simulator.deployment import Deployment, in_turn

LARGE = Random(0).randbytes(600_000)


class Store:
    """Three masters with the files aa and bb, and two open clients."""

    def __init__(self, slaves=0, auto_resync=True, layout="network", sizes=(SIZE,)):
        images = first_images(3, slaves, False, sizes)
        self.site = site = Deployment(images, layout, Random(1), auto_resync=auto_resync)
        site.scheduler.run(0.1)

    def close(self):
        self.site.close()

    def wait(self, seconds):
        self.site.scheduler.run(seconds)

    def start(self, client, function):
        """Call a function with a client's cluster in a thread. Return a function that awaits its result and time."""
        owner, results, scheduler = self.site.clients[client], [], self.site.scheduler
        began = scheduler.now

        def perform():
            try:
                results.append((function(owner.opened[1]), scheduler.now - began))
            except h2.ClusterError as error:
                results.append((error, scheduler.now - began))

        owner.process.spawn(perform)
        return lambda: scheduler.run(3000, lambda: bool(results)) and results[0]

    def call(self, client, function):
        return self.start(client, function)()[0]

    def put(self, client, name, data=b"x"):
        return self.call(client, lambda cluster: cluster.put(name, data))

    def status(self):
        last = self.site.client_count - 1
        return self.site.perform(lambda: h2.status(self.site.directory(last)), last)

    def away(self, node, is_gone=True):
        self.site.stop_node(node, loses_power=False)
        self.site.set_gone(node, is_gone)
        self.site.start_nodes()

    def files_on(self, node):
        return {name for _, name in self.site.drive(node).disk.version.seen.files}


@pytest.fixture
def store(request):
    with closing(Store(**getattr(request, "param", {}))) as store:
        yield store


@pytest.mark.slow
@pytest.mark.claims("C80", "C90")
@pytest.mark.parametrize("store", [{"slaves": 1}], indirect=True)
@pytest.mark.parametrize("node", [2, 3], ids=["master", "slave"])
@pytest.mark.parametrize("fault", ["away", "full"])
def test_an_idle_cluster_heals_a_node(store, node, fault):
    store.away(node) if fault == "away" else store.site.drive(node).faults.append(Fault(Kind.FULL))
    assert store.put(0, "missed") is None
    store.wait(100)
    assert "missed" not in store.files_on(node)
    store.away(node, False) if fault == "away" else store.site.drive(node).faults.clear()
    store.wait(5)
    assert store.status().healthy
    assert "missed" in store.files_on(node)


@pytest.mark.slow
@pytest.mark.parametrize("store", [{"auto_resync": False}], indirect=True)
def test_nothing_is_healed_without_auto_resync(store):
    store.away(2)
    store.put(0, "missed")
    store.away(2, False)
    store.wait(60)
    assert "missed" not in store.files_on(2)


@pytest.mark.slow
@pytest.mark.parametrize("store", [{"layout": "local"}], indirect=True)
@pytest.mark.parametrize("seconds", [0.7, 30])
def test_healing_holds_up_no_put_beside_a_slow_or_hung_image(store, seconds):
    store.put(0, "first")
    store.site.drive(2).sync_seconds = seconds
    for _ in range(40):
        result, took = store.start(0, lambda cluster: cluster.put("next", b"x"))()
        assert (result, took < 0.25) == (None, True)
        store.wait(0.2)
    store.site.drive(2).sync_seconds = 0.001
    store.wait(60)
    assert (store.status().healthy, "next" in store.files_on(2)) == (True, True)


@pytest.mark.slow
@pytest.mark.parametrize("store", [{"layout": "local"}], indirect=True)
def test_an_image_that_is_slow_to_open_joins_in_the_background(store):
    store.away(2)
    store.put(0, "missed")
    store.site.drive(2).sync_seconds = 4
    store.away(2, False)
    times = keep_writing(store, 0, 1)
    store.wait(6)
    store.site.drive(2).sync_seconds = 0.001
    store.wait(10)
    assert (max(times) < 1.5, "missed" in store.files_on(2)) == (True, True)


@pytest.mark.slow
def test_puts_with_short_timeouts_do_not_each_wait_anew_for_a_stopped_node(store):
    store.put(0, "first")
    store.site.nodes[0].pause(100)
    store.put(1, "other")
    results = [store.call(0, lambda cluster: cluster.put("next", b"x", timeout=0.2)) for _ in range(5)]
    assert results[-2:] == [None, None]
    store.site.nodes[0].pause(0)
    store.wait(60)
    assert (store.status().healthy, {"first", "other", "next"} <= {*store.files_on(0)}) == (True, True)


@pytest.mark.slow
def test_damage_that_a_read_has_met_is_repaired(store):
    store.site.drive(1).tamper(lambda content: content.replace(b"<000000>", b"#000000>"))
    assert store.call(0, lambda cluster: cluster.get("aa")).startswith(b"<000000>")
    store.wait(0.01)
    assert "check code" in store.status().nodes[1].problem
    store.wait(10)
    assert store.status().healthy
    assert not store.site.drive(1).disk.problem


@pytest.mark.slow
def test_a_copy_advances_while_two_clients_take_turns(store, monkeypatch):
    monkeypatch.setattr("hammer2_cluster.store.api.client.pacing.STEPS_PER_WRITE", 30)
    store.away(2)
    store.put(0, "large", LARGE)
    store.away(2, False)
    for turn in range(16):
        store.put(turn % 2, "small")
    assert store.site.scheduler.now < 2  # before the first look of a background thread
    store.wait(0.01)
    assert store.status().healthy


@pytest.mark.slow
@pytest.mark.parametrize(("seconds", "is_left"), [(0.7, False), (60, True)])
def test_close_waits_for_a_slow_node_or_says_that_it_left_it_behind(store, seconds, is_left):
    store.site.kill_client(1)
    store.site.drive(2).sync_seconds = seconds
    warnings = store.call(0, lambda cluster: (cluster.put("new", b"x"), cluster.close(), cluster.warnings)[-1])
    assert ("left behind" in warnings.get(2, ""), "new" not in store.files_on(2)) == (is_left, is_left)


@pytest.mark.slow
def test_of_two_removes_one_succeeds_though_the_first_stalls_beyond_its_lease(store):
    outcomes = set()
    for delay in range(12):
        store.put(1, "job")
        first = store.start(0, lambda cluster: cluster.remove("job"))
        store.wait(delay / 2000)
        store.site.clients[0].process.pause(5)
        second = store.call(1, lambda cluster: cluster.remove("job"))
        outcomes.add((type(first()[0]), type(second)))
    assert (type(None), type(None)) not in outcomes
    assert (h2.NotFoundError, type(None)) in outcomes


def swap_addresses(site, a, b):
    for n in (a, b):
        site.stop_node(n, loses_power=False)
    site.ports[a], site.ports[b] = site.ports[b], site.ports[a]
    site.start_nodes()


@pytest.mark.slow
@pytest.mark.parametrize("store", [{"slaves": 1}], indirect=True)
def test_replace_does_not_act_on_a_node_that_has_taken_the_address(store):
    swap_addresses(store.site, 2, 3)
    assert "it is node 2, not node 3" in str(store.call(0, lambda cluster: cluster.replace(3)))
    assert store.files_on(2) == {"aa", "bb"}


@pytest.mark.parametrize("store", [{"auto_resync": False}], indirect=True)
def test_an_open_client_follows_attach(store):
    store.put(0, "before")
    swap_addresses(store.site, 0, 1)
    store.site.attach()
    assert store.call(0, lambda cluster: cluster.get("before")) == b"x"
    assert store.put(0, "after") is None


@pytest.mark.parametrize("store", [{"auto_resync": False}], indirect=True)
def test_a_monitor_sees_full_disks_for_as_long_as_they_are_full(store):
    for n in (1, 2):
        store.site.drive(n).faults.append(Fault(Kind.FULL))
    assert isinstance(store.put(0, "new"), h2.NoQuorumError)
    assert (store.status().writable, "No space" in store.status().nodes[2].problem) == (False, True)
    store.site.drive(1).faults.clear()
    assert store.status().writable


@pytest.mark.slow
@pytest.mark.parametrize("bytes_per_second", [10_000, 83_000, 1e6])
def test_a_slow_link_carries_each_byte_once(store, bytes_per_second):
    store.site.kill_client(1)  # at 10 kB/s one block outlasts a lease, which another client could then take
    routes = [store.site.network.routes[0, n] for n in range(3)]
    store.put(0, "first")
    for route in routes:
        route.bytes_per_second, route.sent = bytes_per_second, 0
    assert store.put(0, "large", LARGE) is None
    assert len(LARGE) < max(route.sent for route in routes) < 1.2 * len(LARGE)


@pytest.mark.slow
def test_a_remote_sync_may_take_as_long_as_a_local_one(store):
    for n in range(3):
        store.site.drive(n).sync_seconds = 60
    assert store.put(0, "new") is None


def test_timeouts_can_be_set(store):
    def outcome():
        with h2.open(store.site.directory(0), answer_timeout=0.5, sync_timeout=3) as cluster:
            began = host.now()
            with pytest.raises(h2.NoQuorumError, match=r"within 3 s|within 0\.5 s"):
                cluster.put("new", b"x")
            return host.now() - began

    for n in range(3):
        store.site.drive(n).sync_seconds = 60
    assert store.site.perform(outcome) < 5


def keep_writing(store, client, pause):
    """Let a client write until the end of the test, and return the list of the times that its puts took."""
    times = []

    def write(cluster):
        while True:
            began = host.now()
            cluster.put("busy", b"x")
            times.append(host.now() - began)
            host.current().sleep(pause)

    store.start(client, write)
    return times


@pytest.mark.slow
def test_a_hung_node_is_not_blamed_on_the_others(store):
    def fsck():
        with inspected(Directory(store.site.directory(0), must_write=False)) as members:
            return [
                bool(why or at_once(problems_of(device, members.confirmed_tid)))
                for device, _, why in zip(*members, strict=True)
            ]

    store.site.nodes[2].pause(1e6)
    times = keep_writing(store, 1, 0.5)
    assert store.site.perform(fsck) == [False, False, True]
    assert [report.in_step for report in store.call(0, lambda cluster: cluster.resync())] == [True, True, False]
    assert max(times) < 1


@pytest.mark.slow
@pytest.mark.parametrize("other", [0, 1], ids=["thread", "client"])
def test_a_slow_download_keeps_its_version_and_holds_up_no_other(store, other):
    store.put(0, "large", LARGE[:200_000])
    target = io.BytesIO()
    download = store.start(
        0, lambda cluster: cluster.download("large", target, progress=lambda _: host.current().sleep(10))
    )
    store.wait(1)
    for data in (bytes(200_000), b"y" * 200_000):
        result, seconds = store.start(other, lambda cluster, data=data: cluster.put("large", data))()
        assert (result, seconds < 1) == (None, True)
    assert (download()[0], target.getvalue()) == (None, LARGE[:200_000])


@pytest.mark.slow
@pytest.mark.parametrize("other", [0, 1], ids=["thread", "client"])
def test_a_slow_replace_shares_the_store(store, other):
    for n in range(60):
        store.put(0, f"{n}", LARGE[:4000])
    for n in range(3):
        store.site.network.routes[0, n].bytes_per_second = 1.5e6
    times = keep_writing(store, other, 0.1)
    reports, seconds = store.start(0, lambda cluster: cluster.replace(2))()
    assert [report.why for report in reports] == [""] * 3
    assert max(times) < 1 < seconds / 3


@pytest.mark.slow
def test_a_replace_leaves_no_warning_about_its_own_beginning(store):
    assert store.call(0, lambda cluster: (cluster.replace(2), cluster.warnings)[-1]) == {}


@pytest.mark.slow
def test_a_client_gets_its_turn_beside_busy_writers(store):
    for _ in range(4):
        keep_writing(store, 1, 0)
    store.wait(0.05)
    assert max(store.start(0, lambda cluster: cluster.put("mine", b"x"))()[1] for _ in range(4)) < 0.5


def slowly(store, client, name, seconds):
    """Start a download that waits after its first piece. Return a function that awaits its content."""
    target, pauses = io.BytesIO(), iter([seconds])
    ended = store.start(
        client, lambda cluster: cluster.download(name, target, progress=lambda _: host.current().sleep(next(pauses, 0)))
    )
    store.wait(0.5)
    return lambda: ended()[0] or target.getvalue()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("store", "event"),
    [({"layout": "local"}, "healing"), ({"layout": "local"}, "replace"), ({}, "replace"), ({}, "attach")],
    indirect=["store"],
)
def test_a_download_keeps_its_version_while_the_nodes_change(store, event):
    store.put(0, "large", LARGE[:200_000])
    store.wait(0.1)
    if event == "healing":
        store.away(2)
        store.put(0, "missed")
    download = slowly(store, 0, "large", 8)
    store.put(0, "large", b"new")
    if event == "healing":
        store.away(2, False)
    elif event == "replace":
        store.call(0, lambda cluster: cluster.replace(2))
    else:
        store.site.stop_node(2, loses_power=False)
        store.site.ports[2] = 7
        store.site.start_nodes()
        store.site.attach()
        store.put(0, "follows")
    assert download() == LARGE[:200_000]


@pytest.mark.slow
@pytest.mark.parametrize("store", [{"layout": "local"}], indirect=True)
def test_a_download_whose_version_is_gone_says_so(store):
    store.put(0, "large", LARGE[:200_000])
    download = slowly(store, 0, "large", 20)
    store.put(0, "large", b"new")
    for node in range(3):
        store.call(0, lambda cluster, node=node: cluster.replace(node))
    error = download()
    assert isinstance(error, h2.NoQuorumError)
    assert "the version being read is gone" in str(error)
    assert "download it again" in str(error)


@pytest.mark.slow
@pytest.mark.parametrize("store", [{"auto_resync": False}], indirect=True)
@pytest.mark.parametrize("clients", [[0, 0, 0], [0, 1]], ids=["threads wait", "clients resume"])
def test_more_downloads_than_views_all_succeed(store, monkeypatch, clients):
    monkeypatch.setattr("hammer2_cluster.store.network.views.MAX_VIEWS", 1)
    store.put(0, "large", LARGE[:200_000])
    downloads = [slowly(store, client, "large", 2) for client in clients]
    assert [download() == LARGE[:200_000] for download in downloads] == [True] * len(clients)


def drop_views(monkeypatch, node, times):
    """Make a node drop so many new views at once."""
    add, left = Views.add, [times]

    def add_and_drop(views, token, device):
        add(views, token, device)
        if left[0] and device.path.name == f"{node}.img":
            left[0] -= 1
            views.drop(token)

    monkeypatch.setattr(Views, "add", add_and_drop)


@pytest.mark.slow
@pytest.mark.parametrize("store", [{"auto_resync": False}], indirect=True)
@pytest.mark.parametrize(("times", "why"), [(3, ""), (100, VIEW_DROPPED)], ids=["for a while", "always"])
def test_a_resync_does_not_blame_the_disk_for_a_dropped_view(store, monkeypatch, times, why):
    drop_views(monkeypatch, 1, times)
    assert [report.why for report in store.call(0, lambda cluster: cluster.resync())] == ["", why, ""]
    assert store.status().healthy


@pytest.mark.parametrize("store", [{"auto_resync": False}], indirect=True)
def test_fsck_does_not_blame_the_disk_for_a_dropped_view(store, monkeypatch):
    drop_views(monkeypatch, 1, 1)
    nodes, _ = store.site.perform(lambda: check_nodes(store.site.directory(0)))
    assert [(node.problems, node.damaged_headers) for node in nodes] == [([], []), ([VIEW_DROPPED], []), ([], [])]


@pytest.mark.slow
@pytest.mark.parametrize("store", [{"auto_resync": False}], indirect=True)
@pytest.mark.parametrize("cause", ["dropped", "no answer"])
def test_a_lost_view_does_not_hide_the_last_good_copy_from_replace(store, monkeypatch, cause):
    content = store.call(0, lambda cluster: cluster.get("aa"))
    for node in (0, 2):
        store.site.drive(node).tamper(lambda image: image.replace(b"<000000>", b"#000000>"))
    freeze, failures = RemoteNode.freeze, [DisconnectedError("it did not answer")]

    def fail(*_):
        raise failures.pop()

    def freeze_and_fail_once(remote):
        view = freeze(remote)
        return view._replace(fetch=fail) if failures and remote.name.endswith("1") else view

    if cause == "dropped":
        drop_views(monkeypatch, 1, 1)
    else:
        monkeypatch.setattr(RemoteNode, "freeze", freeze_and_fail_once)
    assert [report.in_step for report in store.call(0, lambda cluster: cluster.replace(1))] == [True] * 3
    assert store.call(1, lambda cluster: cluster.get("aa")) == content


@pytest.mark.slow
@pytest.mark.parametrize("delay", [0, 2.1])
def test_a_repair_holds_up_no_put_beside_a_stopped_node(store, delay):
    store.site.drive(0).tamper(lambda content: content.replace(b"<000000>", b"#000000>"))
    store.call(0, lambda cluster: cluster.get("aa"))
    times = keep_writing(store, 0, 1)
    store.wait(delay)
    store.site.nodes[2].pause(1e6)
    store.wait(16)
    assert (len(times) > 8, max(times) < 2) == (True, True)
    assert not store.site.drive(0).disk.problem


@pytest.mark.slow
def test_the_copies_of_two_clients_do_not_end_each_other_for_ever(store, monkeypatch):
    monkeypatch.setattr(
        "hammer2_cluster.replication.resynchronization.tree_copy.CheckpointSchedule.is_due", False
    )  # as on a full node
    store.away(2)
    store.put(0, "large", LARGE[:400_000])
    for client in (0, 1):
        store.site.network.routes[client, 2].bytes_per_second = 1e6
        store.site.network.routes[client, 0].bytes_per_second = 1e6
    store.away(2, False)
    store.wait(25)
    assert "large" in store.files_on(2)


@pytest.mark.slow
@pytest.mark.parametrize("store", [{"sizes": (2 * SIZE, 2 * SIZE, 3 * SIZE // 4)}], indirect=True)
def test_two_healers_give_up_a_copy_that_cannot_fit(store):
    store.away(2)
    store.put(0, "large", LARGE[:400_000])
    store.put(0, "too much", LARGE[-400_000:])
    for client in (0, 1):
        for node in (0, 2):
            store.site.network.routes[client, node].bytes_per_second = 1e6
    store.away(2, False)
    store.wait(20)
    tid = store.site.drive(0).disk.tid
    store.wait(6)
    assert store.site.drive(0).disk.tid == tid, "the healers still open sessions"


@pytest.mark.parametrize("store", [{"auto_resync": False, "layout": "local"}], indirect=True)
def test_a_needed_node_takes_part_once_its_headers_can_be_read_again(store):
    site = store.site
    site.cut_power()
    site.set_gone(2, True)
    site.drive(1).faults.append(Fault(Kind.READ_ERROR))
    site.start_clients()
    store.wait(0.1)
    assert isinstance(store.put(0, "refused"), h2.NoQuorumError)
    site.drive(1).faults.clear()
    assert store.put(0, "accepted") is None


@pytest.mark.parametrize("store", [{"auto_resync": False, "layout": "local"}], indirect=True)
def test_status_reports_a_failed_write_that_the_volume_first_notices_in_a_read(store):
    def fail_in_the_queue_and_read(connection):
        connection.open_session()
        volume, queue = connection.engine.chains.volumes[1], connection.nodes.queues[1]
        store.site.drive(1).faults.append(Fault(Kind.WRITE_ERROR))
        at_once(queue.write(queue.size - 1024, bytes(1024)))
        queue.drain()
        with pytest.raises(DisconnectedError) as refusal:
            at_once(queue.read(0, 1024))
        volume.fail(refusal.value)  # as when it reads a block in order to change it

    store.call(0, lambda cluster: in_turn(cluster, fail_in_the_queue_and_read))
    assert "Input/output error" in store.status().nodes[1].problem


@pytest.mark.slow
def test_the_copy_of_a_snapshot_holds_up_no_put(store):
    store.site.kill_client(1)
    store.away(2)
    store.call(
        0, lambda cluster: (cluster.put("large", LARGE[:500_000]), cluster.snapshot("kept"), cluster.remove("large"))
    )
    for n in range(3):
        store.site.network.routes[0, n].bytes_per_second = 2e5
    store.call(0, lambda cluster: cluster._connection.nodes.unmount())  # noqa: SLF001 - so that the blocks are not cached
    store.away(2, False)
    store.wait(1.9)
    times = keep_writing(store, 0, 3)
    store.wait(12)
    assert max(times) < 1.5


@pytest.mark.slow
@pytest.mark.parametrize("store", [{"layout": "local"}], indirect=True)
def test_a_repair_that_cannot_succeed_waits_for_a_change(store, caplog):
    caplog.set_level("INFO")
    for node in range(3):
        store.site.drive(node).tamper(lambda content: content.replace(b"<000000>", b"#000000>"))
    assert isinstance(store.call(0, lambda cluster: cluster.get("aa")), h2.DamagedError)
    store.wait(70)
    assert caplog.text.count("checking every block") == 2
    store.call(0, lambda cluster: cluster.remove("aa"))
    store.wait(5)
    assert store.status().healthy
