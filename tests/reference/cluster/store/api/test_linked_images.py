"""An image may be a symbolic link to another disk, and the link may dangle."""

import shutil

import pytest

import hammer2_cluster as h2
from tests.support.network_kit import serving

SIZE = 1 << 20


@pytest.fixture
def store(tmp_path):
    """Return a store whose node 2 lies on the other disk, behind a relative link."""
    store = tmp_path / "store"
    h2.create(store, size=SIZE).close()
    (tmp_path / "disk").mkdir()
    (store / "2.img").replace(tmp_path / "disk" / "image")
    (store / "2.img").symlink_to("../disk/image")
    with h2.open(store) as cluster:
        cluster.put("file", b"content")
    return store


@pytest.fixture
def target(store):
    return store.parent / "disk" / "image"


def require_rebuilt(store, target, size=SIZE):
    assert (store / "2.img").resolve() == target
    assert [*target.parent.iterdir()] == [target]
    assert sorted(path.name for path in store.glob("2.img*")) == ["2.img"]
    assert target.stat().st_size == size
    with h2.rescue(target) as image:
        assert image.get("file") == b"content"


@pytest.mark.slow
@pytest.mark.parametrize("state", ["intact", "missing", "empty", "zeros", "behind a second link"])
def test_replace_rebuilds_the_image_where_the_link_leads(store, target, state):
    if state == "empty":
        target.write_bytes(b"")
    elif state == "zeros":
        target.write_bytes(bytes(SIZE))
    elif state != "intact":
        target.unlink()
    if state == "behind a second link":
        (store / "2.img").replace(store / "alias")
        (store / "2.img").symlink_to("alias")
    with h2.open(store) as cluster:
        assert all(report.in_step for report in cluster.replace(2, size=2 * SIZE))
    require_rebuilt(store, target, 2 * SIZE)
    assert h2.status(store).healthy


@pytest.mark.slow
@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_served_node_replaces_the_target_of_its_link(store, target, is_deleted):
    with serving(store / "2.img") as address:
        h2.attach(store, 2, address)
        if is_deleted:
            target.unlink()
        with h2.open(store) as cluster:
            assert all(report.in_step for report in cluster.replace(2))
    require_rebuilt(store, target)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("destination", "refusal"),
    [
        ("../unmounted/image", "mount the disk, or remove the link"),
        ("2.img", "is not a regular file"),
        ("../disk", "is not a regular file"),
    ],
)
def test_an_unusable_link_costs_one_node_and_the_advice_works(store, destination, refusal):
    (store / "2.img").unlink()
    (store / "2.img").symlink_to(destination)
    with h2.open(store, auto_resync=False) as cluster:
        cluster.put("more", b"")
        assert [bool(node.problem) for node in cluster.status().nodes] == [False, False, True]
        with pytest.raises(h2.StoreError, match=refusal):
            cluster.replace(2)
        assert str((store / "2.img").readlink()) == destination
        (store / "2.img").unlink()
        assert all(report.in_step for report in cluster.replace(2))


@pytest.mark.slow
def test_replace_spares_the_image_of_another_store(store, target, tmp_path):
    h2.create(tmp_path / "other", size=SIZE).close()
    shutil.copy(tmp_path / "other" / "2.img", target)
    before = target.read_bytes()
    with h2.open(store) as cluster, pytest.raises(h2.StoreError, match="the image of another store"):
        cluster.replace(2)
    assert target.read_bytes() == before


@pytest.mark.slow
def test_the_old_image_stays_on_its_own_disk_until_the_new_one_is_complete(store, target):
    def stop(_):
        if (store / "2.img.old").exists():
            raise EOFError

    with h2.open(store, auto_resync=False) as cluster, pytest.raises(EOFError):
        cluster.replace(2, progress=stop)
    assert (store / "2.img.old").resolve().parent == target.parent
    with h2.rescue(store / "2.img.old") as image:
        assert image.get("file") == b"content"
    with h2.open(store) as cluster:
        assert all(report.in_step for report in cluster.resync())
    require_rebuilt(store, target)


def test_a_new_store_is_not_made_over_a_dangling_link(tmp_path):
    (tmp_path / "0.img").symlink_to("unmounted")
    with pytest.raises(h2.StoreError, match="exists already"):
        h2.create(tmp_path, size=SIZE)
    assert [path.name for path in tmp_path.iterdir()] == ["0.img"]


def test_a_loop_in_place_of_the_directory_is_a_store_error(tmp_path):
    (tmp_path / "loop").symlink_to("loop")
    for call in (h2.create, h2.open, h2.status):
        with pytest.raises(h2.StoreError):
            call(tmp_path / "loop")
