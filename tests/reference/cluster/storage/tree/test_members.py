"""Foreign, copied, missing and swapped images are named and excluded."""

import shutil
from pathlib import Path

import pytest

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.local import Store
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.storage.tree.members import members_of
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, generations
from hammer2_spec.vocabulary import PfsType
from tests.support.store_command_kit import good, run
from tests.support.store_kit import (
    SIZE,
    Ids,
    commit,
    content_of,
    flush_half_way,
    make,
    memory,
    mounted,
    put,
    reopen,
    storing,
)


def store_with(content: bytes, nodes: int = 3, ids: Ids | None = None) -> list[MemoryDevice]:
    devices = memory(nodes, SIZE)
    Store.make(devices, [PfsType.MASTER] * nodes, ids or Ids())
    commit(devices, storing({b"a": content}))
    return devices


def another_store(nodes: int = 3) -> list[MemoryDevice]:
    ids = Ids()
    for _ in range(100):
        ids()
    return store_with(b"other", nodes, ids)


def files_of(devices: list[MemoryDevice | None]) -> tuple[dict[bytes, bytes], list[str]]:
    store = reopen(devices)
    return content_of(store, mounted(store)), store.trouble


def test_foreign_image_is_excluded_and_unchanged() -> None:
    ours, theirs = store_with(b"ours"), another_store()
    before = bytes(theirs[1].content)
    files, trouble = files_of([ours[0], theirs[1], ours[2]])
    assert files == {b"a": b"ours"}
    assert trouble == ["", "it was made for another store", ""]
    assert theirs[1].content == before


def test_foreign_image_does_not_confirm_an_interrupted_flush() -> None:
    """Although the foreign tid is higher, a generation that none of our nodes confirmed must be undone."""
    ours, theirs = store_with(b"flushed"), another_store()
    commit(theirs, *(storing({b"a": b"%d" % n}) for n in range(5)))
    store = reopen(ours)
    filesystem = mounted(store)
    put(store, filesystem, b"a", b"undone")
    flush_half_way(store, filesystem)
    assert files_of([*ours, theirs[2]]) == ({b"a": b"flushed"}, ["", "", "", "it was made for another store"])


def test_tie_between_two_stores_is_refused() -> None:
    ours, theirs = store_with(b"ours", 2), another_store(2)
    with pytest.raises(BadVolumeError, match="all nodes: it was not made together with the others"):
        reopen([ours[0], theirs[1]])


def test_copy_does_not_vote() -> None:
    """Copies of one node of three do not form a quorum."""
    ours = store_with(b"ours")
    copies = [MemoryDevice(SIZE, ours[0].content) for _ in range(2)]
    store = reopen([ours[0], *copies])
    assert store.trouble == ["", "it is node 0, or a copy of it", "it is node 0, or a copy of it"]
    assert [volume is not None for volume in store.volumes] == [True, False, False]


def test_copies_of_a_foreign_image_do_not_outvote_the_store() -> None:
    ours, theirs = store_with(b"ours", 5), another_store()
    copies: list[MemoryDevice | None] = [MemoryDevice(SIZE, theirs[0].content) for _ in range(4)]
    files, trouble = files_of([*ours[:3], *copies])
    assert files == {b"a": b"ours"}
    assert trouble == ["", "", "", *["it was made for another store"] * 4]


def test_swapped_images_are_excluded() -> None:
    ours = store_with(b"ours", 5)
    files, trouble = files_of([ours[1], ours[0], *ours[2:]])
    assert files == {b"a": b"ours"}
    assert trouble == ["it is node 1, or a copy of it", "it is node 0, or a copy of it", "", "", ""]


def test_missing_trailing_images_are_detected() -> None:
    ours = store_with(b"ours", 5)
    assert files_of([*ours[:3]]) == ({b"a": b"ours"}, ["", "", "", "not there", "not there"])
    assert at_once(members_of([None, ours[1]])).trouble == ["not there", "", "not there", "not there", "not there"]


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    good("init", tmp_path / "store", "--masters", "3", "--size", "512K")
    good("put", tmp_path / "store", "-", "a", stdin=b"content")
    return tmp_path / "store"


def names_node(directory: Path, line: str) -> None:
    """Check that each reading command succeeds with this warning, and that fsck reports the node."""
    commands: list[list[str | Path]] = [["get", directory, "a"], ["ls", directory], ["status", directory]]
    for command in commands:
        result = run(*command)
        assert (result.exit_code, result.stderr) == (0, f"hammer2-cluster: {line}\n"), command
    result = run("fsck", directory)
    node, _, why = line.partition(" takes no part: ")
    assert result.exit_code == 1
    assert f"{node}: {why}\n{node}: 0 blocks, 1 problem\n" in result.stdout


@pytest.mark.slow
def test_command_names_a_missing_last_image(directory: Path) -> None:
    (directory / "2.img").unlink()
    names_node(directory, "node 2 takes no part: not there")
    assert "node 2  -" in run("status", directory).stdout


@pytest.mark.slow
def test_command_names_a_foreign_image(directory: Path, tmp_path: Path) -> None:
    good("init", tmp_path / "other", "--masters", "3", "--size", "512K")
    shutil.copy(tmp_path / "other" / "0.img", directory / "0.img")
    names_node(directory, "node 0 takes no part: it was made for another store")


@pytest.mark.slow
def test_command_names_a_copy(directory: Path) -> None:
    shutil.copy(directory / "0.img", directory / "1.img")
    names_node(directory, "node 1 takes no part: it is node 0, or a copy of it")
    (directory / "2.img").unlink()
    assert "no quorum" in run("get", directory, "a").stderr.splitlines()[-1]


def test_make_gives_each_volume_its_slot_and_a_unique_id() -> None:
    store = make(memory(4, SIZE))
    assert [(v.header.slot, v.header.nodes) for v in store.volumes if v is not None] == [(n, 4) for n in range(4)]
    assert len({v.header.volume_id for v in store.volumes if v is not None}) == 4


def test_unreadable_prepared_generation_is_discarded_on_open() -> None:
    """Later writes may overwrite its freemap."""
    memories = memory(1, SIZE)
    store = make(memories)
    filesystem = mounted(store)
    put(store, filesystem, b"a", b"confirmed")
    store.run(filesystem.flush())
    put(store, filesystem, b"a", b"prepared")
    flush_half_way(store, filesystem)
    prepared = at_once(generations(memories[0])).newest
    where = prepared.offsets()[0]
    at_once(open_volume(FaultyDevice(memories[0], faults=[Fault(Kind.READ_ERROR, range(where, where + 1))])))
    assert at_once(generations(memories[0])).newest.generation == prepared.generation - 1
    store = reopen(memories)
    assert content_of(store, mounted(store)) == {b"a": b"confirmed"}
