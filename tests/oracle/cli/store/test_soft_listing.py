"""The advice of a listing of one damaged node works, and loses nothing."""

import json

import pytest

from tests.support.store_command_kit import good, run

pytestmark = pytest.mark.slow


@pytest.fixture
def store(tmp_path):
    good("init", tmp_path / "s", "--soft-masters", "1", "--size", "2M")
    good("put", tmp_path / "s", "-", "plan", stdin=b"ONLINE")
    good("merge", tmp_path / "s")
    return tmp_path / "s"


def damage(store, content, part):
    """Damage the soft master's inode that embeds this content."""
    image = bytearray((store / "3.img").read_bytes())
    start = image.index(content)
    if part == "name":
        image[start - 512 : start] = bytes(512)
    image[start : start + 4] = bytes(4)
    (store / "3.img").write_bytes(image)


@pytest.mark.parametrize("part", ["content", "name"])
def test_a_damaged_pending_write_is_put_again(store, part):
    good("get", store, "plan", "--soft", "3")
    good("put", store, "-", "plan", "--soft", "3", stdin=b"OFFLINE")
    good("put", store, "-", "other", "--soft", "3", stdin=b"whole")
    damage(store, b"OFFLINE", part)
    for listing in run("ls", store, "--soft", "3"), run("rescue", store, "3"):
        assert listing.exit_code == 1
        assert "store put --soft" in listing.stderr
        assert "'plan'" in listing.stderr
        assert "'other'" not in listing.stderr
    assert run("get", store, "plan").stdout == "ONLINE"
    good("put", store, "-", "plan", "--soft", "3", stdin=b"again")
    for entry in json.loads(run("ls", store, "--soft", "3", "--json").stdout)["damaged"]:
        assert entry["name"].startswith("damaged-0x")
        good("rm", store, entry["name"], "--soft", "3")
    assert run("merge", store).exit_code == 0
    names = good("ls", store, "--soft", "3").split()[1::2]
    assert [run("get", store, name).stdout for name in names] == ["whole", "ONLINE", "again"]  # its base was lost too


@pytest.mark.parametrize("part", ["content", "name"])
def test_a_damaged_copy_of_a_file_of_the_masters_is_resynchronized(store, part):
    damage(store, b"ONLINE", part)
    assert "store resync" in run("ls", store, "--soft", "3").stderr
    assert run("resync", store).exit_code == 0
    assert run("get", store, "plan", "--soft", "3").stdout == "ONLINE"
