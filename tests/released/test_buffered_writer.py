"""The buffered interface of 0.1.0, with its partial writes and renames, survives a crash of all nodes."""

import random
from contextlib import suppress

import pytest

from hammer2_cluster.core.errors import NoSpaceError, UnavailableError
from hammer2_cluster.replication.local import Store
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_spec.original.semantics import REPAIRED
from hammer2_spec.vocabulary import PfsType
from tests.support.crash_kit import THOROUGH, SharedJournal, checked
from tests.support.store_kit import SIZE, Files, content_of, make, memory, put, reopen


def one_change(store: Store, filesystem: Filesystem, files: Files, chance: random.Random) -> None:
    """Apply a random change to both the store and ``files``, or to neither if the store is full."""
    what = chance.choice("ppwdr")
    name = b"f%d" % chance.randrange(24)
    old = chance.choice(sorted(files) or [b""])
    data = chance.randbytes(chance.choice([0, 40, 512, 513, 3000, 12_000]))
    with suppress(NoSpaceError):
        if what == "p" or not files:
            put(store, filesystem, name, data)
            files[name] = data
        elif what == "w":
            at = chance.randrange(2000)
            store.run(filesystem.write(old, at, data))
            files[old] = files[old].ljust(at, b"\0")[:at] + data + files[old][at + len(data) :]
        elif what == "d":
            store.run(filesystem.remove(old))
            del files[old]
        elif name not in files:
            store.run(filesystem.rename(old, name))
            files[name] = files.pop(old)


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 3])
def test_crash_of_all_nodes_leaves_the_old_version_or_the_new_one_on_a_majority(nodes: int) -> None:
    devices = memory(nodes, SIZE)
    make(devices, radixes=[10, 11, 12][:nodes]).close()
    journal = SharedJournal(devices)
    store = reopen(journal.devices)
    filesystem = store.mount()
    chance = random.Random(nodes)
    files = Files()
    flushed: list[tuple[int, Files]] = [(0, {})]
    for _ in range(10):
        one_change(store, filesystem, files, chance)
        store.run(filesystem.flush())
        flushed.append((len(journal.order), dict(files)))
    for happened in range(0, len(journal.order) + 1, 1 if THOROUGH else 11):
        done = max(n for n, (at, _) in enumerate(flushed) if at <= happened)
        images = journal.images(happened, chance)
        where = f"{nodes} nodes, cut after {happened} of {len(journal.order)}"
        found = checked(images, [then for _, then in flushed[done : done + 2]], where)
        for name in (b"again", b"and again", b"and once more"):
            second = SharedJournal(images)
            again = reopen(second.devices)
            mounted = again.mount()
            put(again, mounted, name, name * 200)
            again.run(mounted.flush())
            allowed = [found, found | {name: name * 200}]
            images = second.images(chance.randrange(len(second.order) + 1), chance)
            found = checked(images, allowed, f"{where}, and cut again while {name!r} was put")


@pytest.mark.parametrize("masters", [1, 3])
def test_a_written_slave_gets_the_tid_of_changes_that_cancel_out(masters):
    devices = memory(masters + 1, SIZE)
    store = make(
        devices, [PfsType.MASTER] * masters + [PfsType.SLAVE], semantics=REPAIRED._replace(believed_writes=False)
    )
    filesystem = store.mount()
    put(store, filesystem, b"brief", b"")
    store.run(filesystem.remove(b"brief"))
    store.run(filesystem.flush())
    [tid] = {node.root.mirror_tid for node in reopen(devices).status()}
    assert tid > 0


@pytest.mark.slow
@pytest.mark.parametrize("masters", [1, 3])
@pytest.mark.parametrize("soft_type", [PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE])
def test_a_flush_reaches_the_masters_beside_a_soft_member(masters, soft_type):
    devices = memory(masters + 1, SIZE)
    store = make(devices, [PfsType.MASTER] * masters + [soft_type])
    for content in (b"first", b"second, when the soft member lags"):
        filesystem = store.mount()
        put(store, filesystem, b"file", content)
        store.run(filesystem.flush())
        store = reopen(devices)
        assert content_of(store, store.mount()) == {b"file": content}
    with pytest.raises(UnavailableError):
        reopen([*[None] * masters, devices[-1]]).mount()
