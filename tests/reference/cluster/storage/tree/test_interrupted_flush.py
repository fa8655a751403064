"""The two phases of a flush, stopped at chosen points."""

import random

import pytest

from hammer2_cluster.core.waiting import at_once
from tests.support.crash_kit import THOROUGH, SharedJournal
from tests.support.store_kit import (
    SIZE,
    Files,
    commit,
    content_of,
    flush_half_way,
    make,
    memory,
    mounted,
    problems,
    put,
    reopen,
    storing,
)


def test_flush_confirmed_by_one_node_survives_its_loss() -> None:
    devices = memory(3, SIZE)
    make(devices, radixes=[10, 11, 12])
    commit(devices, storing({b"a": b"old"}))
    filesystem = mounted(store := reopen(devices))
    put(store, filesystem, b"a", b"new")
    at_once(store.chains.confirm(flush_half_way(store, filesystem)[0]))
    for there in (devices, [None, *devices[1:]]):
        store = reopen(there)
        assert content_of(store, mounted(store)) == {b"a": b"new"}


@pytest.mark.slow
def test_node_that_flushes_late_is_consistent_after_any_crash() -> None:
    devices = memory(3, SIZE)
    make(devices, radixes=[10, 11, 12]).close()
    journal = SharedJournal(devices)
    store = reopen(journal.devices)
    filesystem, files = mounted(store), {b"f%d" % n: bytes([n]) * 3000 for n in range(6)}
    for name, data in files.items():
        put(store, filesystem, name, data)
    store.chains.flush_tid = filesystem.tid + 1
    for _, root in filesystem._root.members():  # noqa: SLF001 - flush each node separately, as sessions do
        at_once(store.chains.flush(root))
        at_once(store.chains.sync(root))
    chance, seen = random.Random(5), set[bool]()
    for happened in range(journal.order.index(2), len(journal.order) + 1):
        for _ in range(16 if THOROUGH else 6):
            where = f"cut after {happened} of {len(journal.order)}"
            images = journal.images(happened, chance)
            assert problems(images) == [], where
            store = reopen(images)
            filesystem = mounted(store)
            seen.add(any(filesystem.left_out))
            assert content_of(store, filesystem) == files, where
    assert seen == {True, False}


def test_node_that_missed_a_flush_rollback_is_excluded() -> None:
    devices = memory(3, SIZE)
    make(devices, radixes=[10, 11, 12])
    commit(devices, storing({b"a": b"flushed"}))
    filesystem = mounted(store := reopen(devices))
    put(store, filesystem, b"a", b"undone")
    flush_half_way(store, filesystem)
    store = reopen([*devices[:2], None])
    filesystem = mounted(store)
    assert content_of(store, filesystem) == {b"a": b"flushed"}
    commit([*devices[:2], None], storing({b"a": b"instead"}))
    store = reopen(devices)
    filesystem = mounted(store)
    assert [bool(why) for why in filesystem.left_out] == [False, False, True]
    assert content_of(store, filesystem) == {b"a": b"instead"}


def test_blocks_freed_by_a_prepared_generation_are_kept_until_it_is_confirmed() -> None:
    """A crash may fall back to the previous generation, so its blocks must not be reallocated."""
    device = memory(1, SIZE)[0]
    store = make([device], radixes=[10])
    filesystem, files = mounted(store), Files()
    for n in range(8):
        files[b"f%d" % n] = bytes([n]) * 3000
        put(store, filesystem, b"f%d" % n, files[b"f%d" % n])
    store.run(filesystem.flush())
    for n in range(8):
        put(store, filesystem, b"f%d" % n, b"other content")
    volume = store.volumes[0]
    assert volume is not None
    flush_half_way(store, filesystem)
    while (data_off := volume.freemap.allocate(10)) is not None:
        at_once(device.write(data_off & ~63, b"!" * 1024))
    again = reopen([device])
    assert content_of(again, mounted(again)) == files
    assert problems([device]) == []
