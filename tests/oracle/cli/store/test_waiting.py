"""``--wait-for-quorum`` and ``--timeout`` with each command. The tests act in the pauses, and wait for no clock."""

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core.deadline import CURRENT
from hammer2_cluster.store.api.maintenance.repair import Repair
from hammer2_cluster.store.api.storage import notes
from hammer2_oracle.cli.commands.store import store as store_group
from tests.support.network_kit import serving
from tests.support.store_command_kit import good, refused, run

NEED_A_QUORUM = {
    "put": ["-", "new"],
    "get": ["file"],
    "ls": [],
    "rm": ["file"],
    "mv": ["file", "new"],
    "snapshot": ["label"],
    "merge": [],
    "resync": [],
    "replace": ["2"],
}
INSPECT = {"status": [], "fsck": [], "rescue": ["0", "file"]}
CONFIGURE = ["init", "attach", "detach", "fail", "reconnect"]
WAIT = ["--wait-for-quorum", "--timeout", "1000"]


@pytest.fixture
def store(tmp_path, request):
    is_merge = "command" in request.fixturenames and request.getfixturevalue("command") == "merge"
    with h2.create(tmp_path / "store", soft_masters=int(is_merge), size=1 << 20) as cluster:
        cluster.put("file", b"content")
    return tmp_path / "store"


def lose_quorum(store):
    for node in (1, 2):
        notes.change(store, node, notes.How("disconnect"))


def pass_the_deadline():
    CURRENT.set(CURRENT.get()._replace(end=0))


def test_every_command_is_covered():
    assert {*store_group.commands} == {*NEED_A_QUORUM, *INSPECT, *CONFIGURE}


@pytest.mark.slow
@pytest.mark.parametrize("command", NEED_A_QUORUM)
def test_command_waits_only_with_the_flag(store, in_pauses, command):
    def reconnect():
        for node in (1, 2):
            notes.change(store, node, None)

    lose_quorum(store)
    assert "no quorum" in refused(command, store, *NEED_A_QUORUM[command])
    in_pauses += [lambda: None, reconnect]
    good("--wait-for-quorum", command, store, *NEED_A_QUORUM[command])


@pytest.mark.slow
@pytest.mark.parametrize("command", NEED_A_QUORUM)
def test_wait_ends_at_the_timeout(store, in_pauses, command):
    lose_quorum(store)
    in_pauses.append(pass_the_deadline)
    result = run(*WAIT, command, store, *NEED_A_QUORUM[command])
    assert result.exit_code == (3 if command == "replace" else 2)
    assert "timed out after 1000 s; it had waited because of" in result.stderr


@pytest.mark.slow
@pytest.mark.parametrize("command", sorted({*NEED_A_QUORUM, *INSPECT} - {"replace", "status"}))
def test_timeout_holds_without_a_wait(store, command):
    result = run("--timeout", "0", command, store, *(NEED_A_QUORUM | INSPECT)[command])
    assert (result.exit_code, result.stdout) == (2, "")
    assert result.stderr.endswith("timed out after 0 s\n")
    assert good("ls", store).split() == [b"7", b"file"]
    good("status", store, "--check")  # the timeout was not noted as a fault of a node


def test_status_that_times_out_is_not_healthy(store):
    lose_quorum(store)  # status looks at a fault twice, with a pause between
    assert refused("--timeout", "0", "status", store) == "timed out after 0 s"
    result = run("--timeout", "0", "status", store, "--check")
    assert (result.exit_code, result.stderr) == (1, "hammer2-cluster: timed out after 0 s\n")


@pytest.mark.slow
def test_resync_finishes_a_replacement_that_timed_out(store, monkeypatch):
    swap = Repair.swap

    def swap_and_time_out(repair, node, size):
        swap(repair, node, size)
        pass_the_deadline()

    monkeypatch.setattr(Repair, "swap", swap_and_time_out)
    result = run("--timeout", "1000", "replace", store, "2")
    assert result.exit_code == 3
    assert "timed out after 1000 s; node 2 may have its new image already" in result.stderr
    assert (store / "2.img.old").exists()
    good("resync", store)
    good("status", store, "--check")


@pytest.mark.slow
@pytest.mark.usefixtures("in_pauses")
def test_replace_does_not_wait_if_the_quorum_needs_the_node(store):
    good("fail", store, "1", "--how", "disconnect")
    assert refused(*WAIT, "replace", store, "2").endswith("the others need it: no quorum without it")


@pytest.mark.slow
@pytest.mark.usefixtures("in_pauses")
@pytest.mark.parametrize("command", INSPECT)
def test_inspection_needs_no_quorum_and_does_not_wait(store, command):
    lose_quorum(store)
    plain = run(command, store, *INSPECT[command])
    waiting = run(*WAIT, command, store, *INSPECT[command])
    assert plain.stdout
    assert (waiting.exit_code, waiting.stdout) == (plain.exit_code, plain.stdout)


@pytest.mark.usefixtures("in_pauses")
def test_configuration_ignores_both_flags(store, tmp_path):
    flags = ["--wait-for-quorum", "--timeout", "0"]
    lose_quorum(store)
    good(*flags, "init", tmp_path / "other", "--size", "1M")
    good(*flags, "fail", store, "0", "--how", "read")
    good(*flags, "reconnect", store, "0")
    with serving(store / "0.img") as address:
        good(*flags, "attach", store, "0", address)
    good(*flags, "detach", store, "0")


def test_watch_refuses_a_timeout(store):
    assert "leave out --timeout" in refused("--timeout", "5", "resync", store, "--watch")
