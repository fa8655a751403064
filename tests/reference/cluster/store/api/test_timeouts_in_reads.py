"""A call's time may run out in any read of a block, also while the chain layer has given up a lock to take another."""

import shutil
import sys
import traceback

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core.deadline import Deadline, check_deadline
from hammer2_cluster.storage.tree.volume import Volume

LARGE = bytes(range(256)) * 256 * 10
NAMES = [f"small-{number}" for number in range(40)]
CALLS = {
    "put": lambda cluster: cluster.put("large", LARGE[::-1]),
    "write": lambda cluster: cluster.write("large", 70_000, bytes(300_000)),
    "rename": lambda cluster: cluster.rename("large", NAMES[0]),
    "remove": lambda cluster: cluster.remove(NAMES[1]),
    "snapshot": lambda cluster: cluster.snapshot("new"),
    "resync": lambda cluster: cluster.resync(),
}


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    """A store with block tables in its directory and in a file, and with a lagging node."""
    path = tmp_path_factory.mktemp("original")
    with h2.create(path, masters=3, size=3 << 20) as cluster:
        cluster.put_many(dict.fromkeys(NAMES, b"small"))
    (path / "2.img").rename(path / "absent")
    with h2.open(path) as cluster:
        cluster.put("large", LARGE)
    (path / "absent").rename(path / "2.img")
    return path


def expire_at_a_new_place(patch, places):
    """End the call's time in the first read whose stack of callers is not yet among the places, and add it."""
    read = Volume.read

    async def read_or_expire(volume, entry):
        check_deadline()
        place = tuple((frame.f_code, line) for frame, line in traceback.walk_stack(sys._getframe()))[:8]  # noqa: SLF001 - documented
        if place not in places:
            places.add(place)
            patch.setattr(Deadline, "has_passed", lambda _: True)
            check_deadline()
        return await read(volume, entry)

    patch.setattr(Volume, "read", read_or_expire)


@pytest.mark.long
@pytest.mark.parametrize("call", CALLS)
def test_the_call_ends_with_an_error_of_the_api_and_the_store_goes_on(call, original, tmp_path, monkeypatch):
    places = set()
    timeouts = 0
    known = None
    while len(places) != known:
        known = len(places)
        shutil.copytree(original, tmp_path, dirs_exist_ok=True)
        with h2.open(tmp_path, auto_resync=False, timeout=3600) as cluster:
            with monkeypatch.context() as patch:
                expire_at_a_new_place(patch, places)
                try:
                    CALLS[call](cluster)
                except h2.TimedOutError, h2.UnknownOutcomeError:
                    timeouts += 1
            assert cluster.get(NAMES[2]) == b"small"
    assert timeouts >= 3
