"""``replace`` destroys no file that it has not compared, and an image file may be larger than its volume."""

import os
import shutil

import pytest

import hammer2_cluster as h2
from tests.support.network_kit import serving
from tests.support.recovery_kit import data
from tests.support.store_command_kit import good, refused, run

pytestmark = pytest.mark.slow

SIZE = 1 << 20


@pytest.fixture
def store(tmp_path):
    """Return a store whose slave has a file. The directory ``backup`` beside it is from before that."""
    store = tmp_path / "store"
    h2.create(store, size=SIZE, slaves=1).close()
    shutil.copytree(store, tmp_path / "backup")
    good("put", store, "-", "thesis", stdin=b"last copy")
    good("resync", store)
    return store


def without_the_thesis(store, way):
    """Return a store that lacks the file and the slave's image."""
    other = store.parent / ("new" if way == "another store" else "backup")
    if way == "another store":
        h2.create(other, size=SIZE, slaves=1).close()
    (other / "3.img").unlink()
    for _ in range(4 if way == "overtaken" else 0):
        with h2.open(other, auto_resync=False) as cluster:
            cluster.put("other", b"")
    return other


@pytest.mark.parametrize("way", ["another store", "ahead", "overtaken"])
@pytest.mark.parametrize("state", ["disconnect", "stall", "read", "truncated", "in the wrong slot"])
def test_replace_spares_an_image_with_another_history_that_takes_no_part(store, way, state):
    other = without_the_thesis(store, way)
    shutil.copy(store / ("2.img" if state == "in the wrong slot" else "3.img"), other / "3.img")
    if state == "truncated":
        os.truncate(other / "3.img", SIZE - 1)
    elif state != "in the wrong slot":
        good("fail", other, "3", "--how", state)
    before = {path: path.read_bytes() for path in other.glob("*.img*")}
    assert run("replace", other, "3").exit_code == 2
    assert {path: path.read_bytes() for path in other.glob("*.img*")} == before
    (other / "3.img").unlink()
    good("replace", other, "3")


@pytest.mark.parametrize("way", ["another store", "overtaken"])
def test_an_image_that_was_moved_to_the_name_of_a_replaced_one_stays(store, way):
    other = without_the_thesis(store, way)
    shutil.copy(store / "3.img", other / "3.img.old")
    assert run("replace", other, "3").exit_code == 0
    assert (other / "3.img.old").read_bytes() == (store / "3.img").read_bytes()


@pytest.mark.parametrize("state", ["disconnect", "stall", "read", "noise", "empty", "truncated"])
def test_a_dead_disk_is_replaced(store, state):
    image = store / "2.img"
    remains = {"noise": data(1, SIZE), "empty": b"", "truncated": image.read_bytes()[:100_000]}
    if state in remains:
        image.write_bytes(remains[state])
    else:
        good("fail", store, "2", "--how", state)
    good("replace", store, "2")
    assert ([*store.glob("2.img*")], run("rescue", store, "2", "thesis").stdout_bytes) == ([image], b"last copy")


def test_an_image_that_the_user_has_renamed_is_kept(store):
    content = (store / "3.img").rename(store / "3.img.old").read_bytes()
    assert run("replace", store, "3").exit_code == 0
    assert [path.read_bytes() for path in store.glob("3.img.*")] == [content]


def test_a_document_behind_the_name_of_an_old_image_is_kept(store):
    document = store.parent / "notes.old"
    document.write_bytes(b"notes")
    (store / "2.img.old").symlink_to(document)
    assert run("replace", store, "2").exit_code == 0
    assert document.read_bytes() == b"notes"


def test_replace_spares_a_soft_masters_image_under_another_name(tmp_path):
    store = tmp_path / "store"
    with h2.create(store, size=SIZE, masters=1, slaves=1, soft_masters=1) as cluster:
        cluster.soft(2).put("pending", b"last copy")
    (store / "2.img").replace(store / "1.img")
    good("fail", store, "1", "--how", "disconnect")
    assert "node 2" in refused("replace", store, "1")


def link_to_document(store, content):
    document = store.parent / "notes"
    document.write_bytes(content)
    (store / "2.img").unlink()
    (store / "2.img").symlink_to(document)
    return document


@pytest.mark.parametrize("zeros", [0, 2 * SIZE - 5])
def test_replace_refuses_a_link_to_an_ordinary_file(store, zeros):
    document = link_to_document(store, bytes(zeros) + b"notes")
    assert str(document) in refused("replace", store, "2")
    assert document.read_bytes() == bytes(zeros) + b"notes"


def test_a_linked_file_that_may_be_a_destroyed_image_is_replaced_and_kept(store):
    contents = {data(seed, SIZE) for seed in range(2)}
    for content in sorted(contents):
        document = link_to_document(store, content)
        result = run("replace", store, "2")
        assert (result.exit_code, str(document) in result.stderr) == (0, True)
    assert {path.read_bytes() for path in store.parent.glob("notes.*")} == contents


@pytest.mark.parametrize("size", [2 * SIZE, SIZE + 1, 3_000_000, 9 << 30])
def test_enlarged_images_work_as_before(store, size):
    for image in store.glob("?.img"):
        os.truncate(image, size)
    assert good("get", store, "thesis") == run("rescue", store, "0", "thesis").stdout_bytes == b"last copy"
    with serving(store / "0.img") as address:
        h2.attach(store, 0, address)
        good("put", store, "-", "more", stdin=data(1, 200_000))
        good("replace", store, "1", "--size", "2M")
        good("fsck", store)


def test_an_image_that_lacks_one_byte_is_truncated(store):
    os.truncate(store / "0.img", SIZE - 1)
    assert "truncated" in refused("rescue", store, "0", "thesis")
