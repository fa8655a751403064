"""`store fail`, `reconnect` and `resync`: a store survives failures and recovers from them."""

import json
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage import notes as failures
from hammer2_cluster.store.api.storage.notes import CAUSES, FILE, UNREADABLE
from tests.support.store_command_kit import COMMAND, good, refused, run
from tests.support.store_kit import commit, storing
from tests.support.terminal_kit import shown_on_a_terminal

SAYS = {
    "disconnect": "node 1 takes no part: disconnected",
    "stall": "node 1 takes no part: it does not answer",
    "read": "node 1 takes no part: ",
    "write": "node 1 was not written: ",
    "full": "node 1 was not written: ",
}


@pytest.fixture
def store(tmp_path: Path) -> Path:
    directory = tmp_path / "store"
    good("init", directory, "--size", "2M")
    good("put", directory, "-", "before", stdin=b"as it was")
    return directory


def status(store: Path) -> dict[str, Any]:
    result = run("status", store, "--json")
    assert result.exit_code == 0
    said: dict[str, Any] = json.loads(result.stdout)
    return said


def resync(store: Path) -> list[dict[str, Any]]:
    nodes: list[dict[str, Any]] = json.loads(run("resync", store, "--json").stdout)["nodes"]
    return nodes


def is_intact(store: Path) -> bool:
    report = json.loads(good("fsck", store, "--json"))
    return all(not node["problems"] for node in report["nodes"])


@pytest.mark.slow
@pytest.mark.claims("C82", "C83", "C84", "C92")
@pytest.mark.parametrize("how", SAYS)
def test_store_survives_reports_and_recovers_from_a_node_failure(store: Path, how: str) -> None:
    good("fail", store, "1", "--how", how)
    result = run("put", store, "-", "during", stdin=b"written by two of three")
    assert (result.exit_code, SAYS[how] in result.stderr) == (0, True), result.stderr
    for name, content in (("before", b"as it was"), ("during", b"written by two of three")):
        result = run("get", store, name)
        assert (result.exit_code, result.stdout_bytes) == (0, content), result.stderr
    said = status(store)
    assert said["nodes"][1]["failing"] == how
    assert [entry["node"] for entry in said["queue"]] == [1]
    good("reconnect", store, "1")
    result = run("resync", store)
    assert result.exit_code == 0, result.output
    assert "node 1: in sync, 1 block copied, 0 removed, 1 skipped" in result.stdout
    said = status(store)
    assert said["queue"] == []
    assert {node["tid"] for node in said["nodes"]} == {said["quorum"]["tid"]}
    assert good("get", store, "during") == b"written by two of three"
    assert is_intact(store)


@pytest.mark.slow
def test_cause_of_the_first_missed_write_is_shown_until_resync(store: Path) -> None:
    good("fail", store, "1", "--how", "write")
    run("put", store, "-", "during", stdin=b"written by two of three")
    good("reconnect", store, "1")
    run("put", store, "-", "more", stdin=b"and more")
    [entry] = status(store)["queue"]
    assert (entry["node"], "write error" in entry["why"]) == (1, True), "it is behind, and that is why"
    assert f"node 1 has missed a write: {entry['why']}" in run("status", store).stdout
    good("fail", store, "2", "--how", "disconnect")
    assert [waiting["node"] for waiting in status(store)["queue"]] == [1, 2], "without a quorum, too"
    good("reconnect", store, "2")
    (store / CAUSES).chmod(0o400)
    assert status(store)["queue"] == [entry]
    good("resync", store)
    assert status(store)["queue"] == []
    assert not (store / CAUSES).exists()


@pytest.mark.slow
def test_unreadable_causes_file_is_ignored(store: Path) -> None:
    good("fail", store, "1", "--how", "disconnect")
    run("put", store, "-", "during", stdin=b"written by two of three")
    assert [entry["why"] for entry in status(store)["queue"]] == ["disconnected"]
    for text in ("", "[]", '{"one": "x"}'):
        (store / CAUSES).write_text(text)
        assert [entry["why"] for entry in status(store)["queue"]] == ["disconnected"], "as it is seen now"


@pytest.mark.slow
def test_a_failure_is_kept_until_the_node_is_reconnected(store: Path) -> None:
    good("fail", store, "2", "--how", "stall")
    for _ in range(2):
        assert "node 2 takes no part" in run("get", store, "before").stderr
    good("reconnect", store, "2")
    good("get", store, "before")
    assert not (store / FILE).exists()


@pytest.mark.slow
def test_write_without_a_quorum_prints_one_line_and_changes_nothing(store: Path) -> None:
    good("fail", store, "0", "--how", "stall")
    good("fail", store, "1", "--how", "disconnect")
    result = run("put", store, "-", "more", stdin=b"x")
    assert result.exit_code == 2
    assert result.stderr.splitlines()[-1].endswith("no quorum: node 0: it does not answer; node 1: disconnected")
    result = run("resync", store)
    assert (result.exit_code, result.stdout) == (2, "")
    assert result.stderr.endswith("no quorum: node 0: it does not answer; node 1: disconnected\n")
    good("reconnect", store, "0")
    assert run("put", store, "-", "more", stdin=b"x").exit_code == 0


def test_resync_without_a_quorum_names_the_failures(store: Path) -> None:
    for node in "01":
        good("fail", store, node, "--how", "write")
    assert re.search("node 0: .*write error; node 1: .*write error", refused("resync", store))


@pytest.mark.slow
def test_resync_copies_only_changes(store: Path) -> None:
    for n in range(6):
        good("put", store, "-", f"file {n}", stdin=b"x" * 5000)
    good("fail", store, "1", "--how", "disconnect")
    run("put", store, "-", "file 3", stdin=b"y" * 5000)
    run("rm", store, "file 4")
    good("reconnect", store, "1")
    copied = resync(store)
    assert [node["in_step"] for node in copied] == [True] * 3
    assert (copied[1]["copied"], copied[1]["removed"], copied[1]["skipped"]) == (2, 1, 5)
    assert [node["copied"] for node in (copied[0], copied[2])] == [0, 0]
    assert resync(store)[1]["copied"] == 0, "there is nothing left to do"


@pytest.mark.slow
def test_resync_shows_progress_on_a_terminal(store: Path) -> None:
    good("fail", store, "1", "--how", "disconnect")
    devices = [FileDevice(store / f"{n}.img") for n in (0, 2)]
    commit([devices[0], None, devices[1]], storing({b"%d" % n: b"new" for n in range(300)}))
    for device in devices:
        device.close()
    good("reconnect", store, "1")
    shown, printed = shown_on_a_terminal([str(COMMAND), "store", "resync", str(store)])
    assert re.search(r"node 1: not in sync: .*, [1-9]\d* blocks? copied", shown)
    assert "node 1: in sync, 300 blocks copied" in printed


@pytest.mark.slow
def test_resync_names_a_node_that_it_cannot_update_with_the_reason(store: Path) -> None:
    good("fail", store, "1", "--how", "write")
    run("put", store, "-", "more", stdin=b"x")
    result = run("resync", store)
    assert result.exit_code == 1
    assert "node 1: not in sync: " in result.stdout
    assert "write error" in result.stdout


@pytest.mark.slow
def test_each_absence_of_a_node_begins_an_epoch_so_that_no_tid_is_used_twice(store: Path) -> None:
    epochs = []
    for away in ("0", "1", "2", "1"):
        good("fail", store, away, "--how", "stall")
        run("put", store, "-", "more", stdin=os.urandom(9))
        epochs.append(status(store)["quorum"]["tid"] >> 32)
        good("reconnect", store, away)
        assert run("resync", store).exit_code == 0
        epochs.append(status(store)["quorum"]["tid"] >> 32)
    assert epochs == sorted(set(epochs))


@pytest.mark.slow
def test_two_masters_with_different_versions_are_queued_and_the_newer_one_wins(tmp_path: Path) -> None:
    store = tmp_path / "two"
    good("init", store, "--masters", "2", "--size", "1M")
    good("put", store, "-", "f", stdin=b"one")
    before = (store / "1.img").read_bytes()
    good("put", store, "-", "f", stdin=b"two")
    (store / "1.img").write_bytes(before)  # as if only node 0 had flushed
    assert [entry["node"] for entry in status(store)["queue"]] == [1]
    assert run("resync", store).exit_code == 0
    assert good("get", store, "f") == b"two"


@pytest.mark.slow
def test_slaves_that_went_away_in_many_epochs_are_all_brought_into_sync(tmp_path: Path) -> None:
    store = tmp_path / "many"
    good("init", store, "--masters", "1", "--slaves", "7", "--size", "1M")
    for node in range(1, 8):
        run("resync", store)
        run("put", store, "-", "f", stdin=b"%d" % node)
        good("fail", store, str(node), "--how", "disconnect")
    run("put", store, "-", "f", stdin=b"last")
    for node in range(1, 8):
        good("reconnect", store, str(node))
    assert run("resync", store).exit_code == 0


def test_invalid_failure_injection_is_rejected(store: Path) -> None:
    assert "there is no node 5" in refused("fail", store, "5", "--how", "stall")
    assert "no images" in refused("reconnect", store.parent, "0")
    assert run("fail", store, "1", "--how", "shout").exit_code == 2
    (store / FILE).write_text('{"1": "shout"}')
    assert FILE in refused("get", store, "before")
    assert FILE in refused("fail", store, "1", "--how", "stall")


def test_a_snapshot_without_a_node_begins_an_epoch_too(store: Path) -> None:
    good("fail", store, "0", "--how", "disconnect")
    run("snapshot", store, "frozen")
    run("put", store, "-", "more", stdin=b"x")
    assert status(store)["quorum"]["tid"] >> 32 == 3


def spoil(store: Path, node: int, content: bytes) -> None:
    """Flip a bit of a block on the image of a node."""
    image = bytearray((store / f"{node}.img").read_bytes())
    image[image.index(content)] ^= 1
    (store / f"{node}.img").write_bytes(image)


@pytest.mark.slow
@pytest.mark.claims("C81", "C90", "C92")
@pytest.mark.parametrize("reader", [["get"], ["fsck"]])
def test_unreadable_blocks_are_queued_and_copied_again(store: Path, reader: list[str]) -> None:
    blocks = [bytes([n]) * 65536 for n in range(1, 4)]
    good("put", store, "-", "big", stdin=b"".join(blocks))
    spoil(store, 0, blocks[0])
    spoil(store, 1, blocks[1])
    run(*reader, store, *["big"] * (reader == ["get"]))
    queue = status(store)["queue"]
    assert [entry["node"] for entry in queue] == [0, 1]
    assert all("check code is wrong" in entry["why"] for entry in queue)
    assert "node 1 could not read everything: " in run("status", store).stdout
    good("fail", store, "2", "--how", "disconnect")
    result = run("resync", store)
    assert result.exit_code == 1, "a majority needs both"
    assert "node 2: not in sync: disconnected" in result.stdout
    good("reconnect", store, "2")
    good("resync", store)
    assert is_intact(store)
    assert status(store)["queue"] == []
    assert not (store / UNREADABLE).exists()
    assert good("get", store, "big") == b"".join(blocks)


@pytest.mark.slow
def test_a_new_medium_without_room_for_the_files_is_refused_and_the_old_one_stays(store: Path) -> None:
    good("put", store, "-", "big", stdin=bytes(600_000))
    before = (store / "2.img").read_bytes()
    assert refused("replace", store, "2", "--size", "512K").startswith(f"{store}: the size is too small: the files")
    assert (store / "2.img").read_bytes() == before


@pytest.mark.slow
@pytest.mark.parametrize(("remaining", "cause"), [([1], "the size is too small"), ([], "no quorum")])
def test_nodes_may_drop_out_while_the_size_of_a_new_medium_is_checked(store, monkeypatch, remaining, cause):
    good("put", store, "-", "big", stdin=bytes(600_000))
    before = (store / "2.img").read_bytes()
    take_view = Connection.view

    def take_view_and_lose_nodes(connection):
        view = take_view(connection)
        volumes = connection.volumes(view.tid)
        connection.volumes = lambda _tid: {node: volumes[node] for node in remaining}
        return view

    monkeypatch.setattr(Connection, "view", take_view_and_lose_nodes)
    assert cause in run("replace", store, "2", "--size", "512K").stderr
    assert (store / "2.img").read_bytes() == before


@pytest.mark.slow
def test_image_locked_by_a_hung_process_is_skipped_once_disconnected(store: Path) -> None:
    good("put", store, "-", "c", stdin=b"content")
    with closing(FileDevice(store / "1.img")):
        assert "1.img: in use by another process" in refused("get", store, "c")
        good("fail", store, "1", "--how", "disconnect")
        assert run("get", store, "c").stdout == "content"


@pytest.mark.claims("C80", "C82")
def test_node_without_space_for_a_write_is_reported_as_full(store: Path) -> None:
    good("replace", store, "2", "--size", "512K")
    result = run("put", store, "-", "big", stdin=bytes(500_000))
    assert result.stderr == "hammer2-cluster: node 2 was not written: no room for 65536 bytes\n"
    assert status(store)["queue"] == [{"node": 2, "point": "/", "why": "no room for 65536 bytes"}]


def test_concurrent_failure_injections_all_take_effect(store: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def slowly(directory: Path) -> dict[int, failures.How]:
        said = kept(directory)
        time.sleep(0.02)
        return said

    kept = failures.injected_failures
    monkeypatch.setattr(failures, "injected_failures", slowly)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda node: failures.change(store, node, failures.How.WRITE), range(8)))
    assert [*kept(store)] == [*range(8)]


@pytest.mark.slow
def test_a_revived_master_does_not_inherit_an_injected_failure(tmp_path: Path) -> None:
    store = tmp_path / "store"
    good("init", store, "--masters", "2", "--size", "1M")
    good("put", store, "-", "file", stdin=b"content")
    good("fail", store, "1", "--how", "read")
    good("replace", store, "1")
    assert good("get", store, "file") == b"content"


@pytest.mark.claims("C81", "C97")
def test_a_medium_is_replaced_though_another_one_has_a_bad_block(store: Path) -> None:
    content = bytes(range(256)) * 100
    good("put", store, "-", "big", stdin=content)
    spoil(store, 0, content)
    good("replace", store, "1")
    assert is_intact(store)
    assert good("get", store, "big") == content


@pytest.mark.claims("C81", "C90")
def test_two_masters_with_a_bad_block_each_repair_each_other(tmp_path: Path) -> None:
    store = tmp_path / "store"
    good("init", store, "--masters", "2", "--size", "2M")
    files = {name: name.encode() * 30_000 for name in "ab"}
    for node, (name, content) in enumerate(files.items()):
        good("put", store, "-", name, stdin=content)
        spoil(store, node, content)
    run("fsck", store)
    good("resync", store)
    assert is_intact(store)
    assert {name: good("get", store, name) for name in files} == files
