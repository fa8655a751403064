"""`hammer2-cluster node`, and the store commands on real sockets."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import msgspec
import pytest
import zmq
from click.testing import CliRunner
from zmq.utils.monitor import recv_monitor_message

import hammer2_cluster as h2
from bench import partitions
from hammer2_cluster.storage.device.device import DisconnectedError
from hammer2_cluster.store.network import messages, sockets
from hammer2_cluster.store.network.address import Address, keys_beside, load_keys, make_keys
from hammer2_oracle.cli import main
from tests.support.network_kit import serving
from tests.support.paths import ROOT
from tests.support.store_command_kit import COMMAND, good, refused, run
from tests.support.waiting import wait_until


@pytest.fixture
def store(tmp_path):
    good("init", tmp_path / "store", "--size", "1M")
    return tmp_path / "store"


def test_every_command_works_on_a_store_with_local_and_remote_nodes(store, tmp_path, monkeypatch):
    monkeypatch.setattr("hammer2_cluster.core.timing.STRAGGLER_SECONDS", 60)
    with ExitStack() as stack:
        for n in (1, 2):
            (store / f"{n}.img").rename(tmp_path / f"{n}.img")
            good(
                "attach",
                store,
                str(n),
                stack.enter_context(serving(tmp_path / f"{n}.img")),
                "--keys",
                tmp_path / "keys",
            )
        good("put", store, "-", "a", stdin=b"x" * 100_000)
        good("snapshot", store, "monday")
        good("fail", store, "1", "--how", "write")
        assert "node 1" in run("rm", store, "a").stderr
        good("reconnect", store, "1")
        assert run("status", store, "--check").exit_code == 1
        good("resync", store)
        good("replace", store, "2", "--size", "2M")
        assert [node["size"] for node in json.loads(good("status", store, "--check", "--json"))["nodes"]][1:] == [
            1 << 20,
            2 << 20,
        ]
        assert not (tmp_path / "2.img.old").exists()
        good("fsck", store)
        assert (good("ls", store), good("get", store, "a", "--snapshot", "monday")) == (b"", b"x" * 100_000)
        assert run("rescue", store, "2", "a", "--snapshot", "monday").stdout == "x" * 100_000
    assert "no quorum" in refused("ls", store)
    good("detach", store, "1")
    (tmp_path / "1.img").rename(store / "1.img")
    assert run("ls", store).exit_code == 0


def test_the_first_operation_after_an_outage_succeeds(tmp_path):
    h2.create(tmp_path, masters=1, size=1 << 20).close()
    with serving(tmp_path / "0.img") as address:
        h2.attach(tmp_path, 0, address)
    with h2.open(tmp_path) as cluster:
        with pytest.raises(h2.NoQuorumError):
            cluster.names()
        cluster.status()
        with serving(tmp_path / "0.img", at=Address.parse(address)):
            assert cluster.names() == []


@pytest.mark.parametrize("is_remote", [False, True])
def test_no_write_is_acknowledged_into_a_replaced_image(tmp_path, is_remote):
    h2.create(tmp_path, masters=1, size=1 << 20).close()
    with ExitStack() as stack:
        if is_remote:
            h2.attach(tmp_path, 0, stack.enter_context(serving(tmp_path / "0.img")))
        cluster = stack.enter_context(h2.open(tmp_path))
        cluster.put("a", b"x")
        shutil.copy(tmp_path / "0.img", tmp_path / "copy").replace(tmp_path / "0.img")
        with pytest.raises(h2.ClusterError, match="replaced while in use"):
            cluster.put("b", b"x")
        assert not cluster.status().writable


def test_only_a_client_with_the_right_keys_is_served(store, tmp_path):
    for name in ("right", "wrong", "stolen"):
        make_keys(tmp_path / name)
    (tmp_path / "stolen" / "node.public").write_bytes((tmp_path / "right" / "node.public").read_bytes())
    with serving(store / "0.img", tmp_path / "right") as address:
        for keys in (("--keys", tmp_path / "wrong"), ("--keys", tmp_path / "stolen")):
            assert "same keys" in refused("attach", store, "0", address, *keys)
        good("attach", store, "0", address, "--keys", tmp_path / "right")
        good("status", store, "--check")
    assert (tmp_path / "right" / "node.secret").stat().st_mode & 0o077 == 0


def test_a_node_refuses_strangers_and_bad_messages_and_keeps_serving(store, tmp_path):
    good("init", tmp_path / "other", "--size", "1M")
    with (
        serving(store / "0.img") as address,
        closing(sockets.SocketLink(Address.parse(address), load_keys(store / "keys", "client"))) as link,
    ):
        assert "belongs to cluster" in refused("attach", tmp_path / "other", "0", address, "--keys", store / "keys")
        assert "serves node 0, not node 1" in refused("attach", store, "1", address)
        for frame, cause in ((b"\xc1", "malformed"), (bytes(messages.MAX_MESSAGE_BYTES + 1), "the limit is")):
            link.send(frame)
            assert cause in msgspec.msgpack.decode(link.receive(60), type=messages.Reply).answer.cause
        link.send(bytes(sockets.MAX_FRAME_BYTES + 1))
        with pytest.raises(DisconnectedError):
            link.receive(60)
        good("attach", store, "0", address)


@pytest.mark.parametrize(
    ("arguments", "cause"),
    [
        (["serve", "0.img", "--listen", "nowhere"], "not an address"),
        (["serve", "0.img", "--listen", "127.0.0.1:65536"], "not an address"),
        (["serve", "0.img", "--keys", "missing"], "node.public: No such file"),
        (["serve", "missing.img"], "No such file"),
        (["serve", "empty.img"], "not a volume"),
        (["keys", "keys"], "exists already"),
        (["serve", "0.img", "--keys", "overflow"], "node.secret: is not a key"),
        (["serve", "0.img", "--keys", "mixed"], "node.secret and mixed/node.public are not a pair"),
    ],
)
def test_bad_input_gets_one_line(store, monkeypatch, arguments, cause):
    monkeypatch.chdir(store)
    (store / "empty.img").write_bytes(bytes(1 << 20))
    for name in ("keys", "overflow", "mixed"):
        make_keys(store / name)
    (store / "overflow" / "node.secret").write_text("#" * 40)
    shutil.copy(store / "keys" / "node.secret", store / "mixed")
    result = CliRunner().invoke(main, ["node", *arguments])
    assert (result.exit_code, result.stderr.count("\n")) == (2, 1)
    assert cause in result.stderr


def test_nodes_that_start_together_get_the_same_keys(store, monkeypatch):
    def make_after_another_node(directory):
        make_keys(store / "keys")
        theirs.append(load_keys(store / "keys", "node"))
        make_keys(directory)

    theirs = []
    monkeypatch.setattr("hammer2_cluster.store.network.address.make_keys", make_after_another_node)
    assert [load_keys(keys_beside(store / "0.img"), "node")] == theirs
    assert sorted(path.name for path in store.iterdir()) == ["0.img", "1.img", "2.img", "keys"]


def test_keys_that_another_user_has_put_beside_the_image_are_not_trusted(store, monkeypatch):
    make_keys(store / "keys")
    lstat = Path.lstat
    monkeypatch.setattr(
        Path, "lstat", lambda path: os.stat_result([*lstat(path)[:4], os.geteuid() + 1, *lstat(path)[5:]])
    )
    with pytest.raises(ValueError, match="another user"):
        keys_beside(store / "0.img")


def test_a_node_on_loopback_serves_no_client_without_its_keys(store, tmp_path):
    with serving(store / "0.img") as address:
        assert "--keys" in refused("attach", tmp_path / "other", "0", address)
        with zmq.Context() as context, context.socket(zmq.DEALER) as plain, plain.get_monitor_socket() as monitor:
            plain.linger = 0
            plain.connect(f"tcp://{address}")
            while (event := recv_monitor_message(monitor)["event"]) != zmq.EVENT_DISCONNECTED:
                assert event != zmq.EVENT_HANDSHAKE_SUCCEEDED
            plain.disable_monitor()
        shutil.copytree(store / "keys", tmp_path / "other" / "keys")
        good("attach", tmp_path / "other", "0", address)


def test_a_damaged_node_file_costs_only_its_node(store):
    (store / "1.node").write_text("{")
    assert "attach the node again" in h2.status(store).nodes[1].problem
    assert run("put", store, "-", "a").exit_code == 0


@pytest.mark.long
@pytest.mark.parametrize("name", ["run-nodes-on-the-network.md", "work-offline.md"])
def test_how_to_matches_the_output_of_the_commands(tmp_path, name):
    page = (ROOT / "docs" / "how-to" / name).read_text().partition("## Use several")[0]
    lines = re.findall(r"^    (.*)$", page, re.MULTILINE)
    script = "\n".join(line.removeprefix("$ ") for line in lines if line.startswith("$ "))
    path = f"{COMMAND.parent}{os.pathsep}{os.environ['PATH']}"
    with subprocess.Popen(
        ["bash", "-c", script],  # noqa: S607 - the user's shell
        cwd=tmp_path,
        env=os.environ | {"PATH": path},
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
        start_new_session=True,
    ) as shell:
        try:
            printed = shell.communicate(timeout=300)[0]
        finally:
            with suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
    shown = "".join(f"{line}\n" for line in lines if not line.startswith("$ "))
    assert re.sub(r"conflict-\w+|\d{3,}", "N", printed) == re.sub(r"conflict-\w+|\d{3,}", "N", shown)


@pytest.mark.long
@pytest.mark.claims("C07", "C97")
def test_two_client_processes_stay_linearizable_under_kills_stops_and_partitions(tmp_path, run_seed):
    result = partitions.run(tmp_path, 0, int(run_seed))
    assert {fault.f for fault in result.history.faults} == {*partitions.FAULTS}
    assert result.calls("ok").keys() == {*partitions.KINDS}
    assert result.problems == []
    assert not result.violation()


@pytest.mark.slow
@pytest.mark.parametrize("numeric", ["127.0.0.1", "::1"])
def test_a_host_name_may_have_an_underscore_and_only_an_ipv6_address(store, tmp_path, monkeypatch, numeric):
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _, *rest, **named: resolve(numeric, *rest, **named))
    make_keys(tmp_path / "keys")
    with serving(store / "0.img", tmp_path / "keys", Address("node_0", 0)) as address:
        assert address.startswith("node_0:")
        good("attach", store, "0", address, "--keys", tmp_path / "keys")
        good("status", store, "--check")


def test_the_node_command_serves_an_image_until_sigterm(store):
    command = [COMMAND, "node", "serve", store / "0.img", "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as server:
        try:
            [address] = re.findall(r"127\.0\.0\.1:\d+", server.stdout.readline())
            good("attach", store, "0", address)
            good("status", store, "--check")
        finally:
            server.terminate()
            server.communicate()
    assert server.returncode == 0


@pytest.mark.slow
def test_an_open_client_follows_new_keys(store, tmp_path):
    make_keys(keys := tmp_path / "keys")
    with ExitStack() as stack:
        addresses = [stack.enter_context(serving(store / f"{n}.img", keys)) for n in range(3)]
        for n, address in enumerate(addresses):
            h2.attach(store, n, address, keys=keys)
        with h2.open(store, auto_resync=False) as cluster:
            cluster.put("a", b"x")
            stack.close()
            shutil.rmtree(keys)
            make_keys(keys)
            for n, address in enumerate(addresses):
                stack.enter_context(serving(store / f"{n}.img", keys, Address.parse(address)))
            assert cluster.get("a") == b"x"


@pytest.mark.slow
def test_damage_is_reported_to_every_client_until_a_repair_even_after_a_restart(store, tmp_path):
    good("put", store, "-", "a", stdin=b"marker" * 200)
    (store / "1.img").write_bytes((store / "1.img").read_bytes().replace(b"marker", b"market"))
    for round_ in range(2):
        with ExitStack() as stack:
            for n in range(3):
                address = stack.enter_context(serving(store / f"{n}.img"))
                for client in ("one", "monitor"):
                    good("attach", tmp_path / client, str(n), address, "--keys", store / "keys")
            if round_ == 0:
                assert run("fsck", tmp_path / "one").exit_code == 1
            assert "not what was written" in h2.status(tmp_path / "monitor").nodes[1].problem
            if round_ == 1:
                good("resync", tmp_path / "one")
                assert h2.status(tmp_path / "monitor").healthy


@pytest.mark.slow
def test_access_is_shown_while_the_last_version_is_on_one_of_two_masters(store):
    good("fail", store, "2", "--how", "disconnect")
    run("put", store, "-", "a", stdin=b"x")
    good("reconnect", store, "2")
    good("fail", store, "0", "--how", "disconnect")
    report = json.loads(run("status", store, "--json").stdout)
    assert "access    read and write" in run("status", store).stdout
    assert (report["readable"], report["writable"], run("get", store, "a").stdout) == (True, True, "x")


def test_replace_refuses_an_image_that_has_swapped_names_with_another(tmp_path):
    good("init", tmp_path, "--slaves", "1", "--size", "1M")
    for old, new in (("2.img", "x"), ("3.img", "2.img"), ("x", "3.img")):
        (tmp_path / old).rename(tmp_path / new)
    assert "is that of node 2" in refused("replace", tmp_path, "3")


@pytest.mark.parametrize("seconds", ["0", "-1", "nan", "1e9"])
def test_a_timeout_has_limits(store, seconds):
    assert "at most 86400 seconds" in refused("--answer-timeout", seconds, "ls", store)


@pytest.mark.slow
def test_watch_heals_a_local_store_without_keeping_it_locked_and_ends_on_sigterm(store):
    good("fail", store, "2", "--how", "disconnect")
    with subprocess.Popen([COMMAND, "store", "resync", "--watch", store], stderr=subprocess.PIPE, text=True) as watcher:
        try:
            assert "watching" in watcher.stderr.readline()
            assert "WARNING node 2 takes no part" in watcher.stderr.readline()
            assert run("put", store, "-", "a", stdin=b"x").exit_code == 0
            good("reconnect", store, "2")
            wait_until(lambda: h2.status(store).healthy)
        finally:
            watcher.terminate()
        assert watcher.stderr.read().endswith("INFO stopped\n")
    assert watcher.returncode == 0


def test_the_node_command_makes_keys_that_load(tmp_path):
    result = CliRunner().invoke(main, ["node", "keys", str(tmp_path / "keys")])
    assert result.exit_code == 0, result.output
    node, client = (load_keys(tmp_path / "keys", role) for role in ("node", "client"))
    assert node.public != client.public
