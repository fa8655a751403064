"""The rules of the reference cluster that call single operations, such as ``inspect``, ``touch`` and ``move``.

Each raises NoQuorumError if an operation reports an error. The caller must then give up the lock.
"""

from collections.abc import Callable, Collection
from itertools import count
from typing import Any, Final, cast

from hammer2_cluster import reference
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Cluster, Inode, Iocb
from hammer2_cluster.reference import FILE_NAME, NoQuorumError, operations
from hammer2_cluster.reference.contents import data_in, listed_name
from hammer2_cluster.runners.node import QUEUE_LIMIT
from hammer2_cluster.storage.tree.layout import MAX_RADIX
from hammer2_proofs.original.interleavings.attributes import read_attributes, set_attributes
from hammer2_proofs.original.interleavings.invariants import check_parent, violation
from hammer2_proofs.original.interleavings.subject import BALLAST, MOVED
from hammer2_spec.vocabulary import DIRHASH_LOMASK, INODE_BYTES, BrefType, Delete, Lookup, Resolve

_BALLAST_BLOCKS: Final = 7
_BALLAST_BLOCK_BYTES: Final = 32 << 10


def inspect(lock: reference.Lock) -> None:
    """Lock a copy of the file's cluster, and read the attributes and the data through it."""
    _expect_success(lock, 0, lock.cluster)
    if isinstance(lock, reference.ReadOnlyLock) and lock.retained is None:  # it loads the data only after the vote
        raise NoQuorumError("the lock has lost its member")
    version = lock.copies[deref(lock.focus)]
    copy = lock.call(operations.copy, lock.cluster)
    lock.call(operations.ref, copy)
    how = Resolve.ALWAYS | Resolve.NOREF | (Resolve.SHARED if lock.shared else 0)
    _expect_success(lock, lock.call(operations.lock, copy, how), copy)
    read_attributes(lock.call, copy, key=operations.dirhash(FILE_NAME), tid=version.tid)
    reads: list[Iocb] = []
    lock.call(operations.load_async, copy, reads.append, None)
    contents = [data_in(deref(deref(read.chain).data)) for read in reads if not read.error]
    if contents != [version.data]:
        raise violation("a_client_reads_its_own_write", f"load_async gives {contents}, expected {version.data!r}")
    lock.call(operations.unlock, copy)
    lock.call(operations.drop, copy)


class _NodeLost(Exception):
    """A link was cut inside a call that takes no vote."""


def _set_attributes(lock: reference.Lock, file: Cluster, running: Callable[[], Collection[int]]) -> None:
    """If a node is lost meanwhile, begin again with the quorum that is left."""

    def call(*arguments: Any) -> object:  # noqa: ANN401 - passed on
        before = running()
        result = lock.call(*arguments)
        if running() != before:
            raise _NodeLost
        return result

    try:
        set_attributes(call, file, lock.decision.quorum)
    except _NodeLost:
        _expect_success(lock, 0, file)
        _set_attributes(lock, file, running)


def touch(lock: reference.Lock, running: Callable[[], Collection[int]]) -> None:
    """Climb to the file's parent, and rewrite the inode with new attributes and the same data."""
    file = lock.cluster
    parent = _parent_of(lock, file)
    same_radix = INODE_BYTES.bit_length() - 1
    _expect_success(lock, lock.call(operations.resize, None, parent, file, same_radix, 0), file)
    lock.call(operations.unlock, parent)
    focus = lock.call(operations.modify_ip, Inode(0, vp=False), file, 0)
    _expect_success(lock, focus is None, file)
    _set_attributes(lock, file, running)
    _expect_success(lock, lock.call(operations.modsync, file), file)


def dawdle(lock: reference.Lock) -> None:
    """Send more steps than a node of the store may owe."""
    for operation in (operations.ref, operations.drop) * (QUEUE_LIMIT // 2):
        lock.call(operation, lock.cluster)


def snapshot(lock: reference.Lock, label: bytes) -> None:
    """Take a snapshot of the locked directory. The unlock commits it."""
    _expect_success(lock, 0, lock.cluster)
    _expect_success(lock, lock.call(operations.snapshot, lock.cluster, label.decode()), lock.cluster)


def delete_snapshot(lock: reference.Lock, label: bytes) -> None:
    """Delete a snapshot, which lies beside the locked directory."""
    _expect_success(lock, 0, lock.cluster)
    above = _parent_of(lock, lock.cluster)
    found = _look_up(lock, above, operations.dirhash(label))
    if found is None:
        raise violation("a_snapshot_holds_the_acknowledged_content", f"a lookup does not find {label!r}")
    _expect_success(lock, lock.call(operations.delete, above, found, Delete.PERMANENT), found)
    lock.call(operations.unlock, found)
    lock.call(operations.unlock, above)


def move(lock: reference.Lock, old_key: int, new_key: int, by: str) -> bytes:
    """Move an entry of the locked directory to a free key without editing it. Return the name that it is listed by."""
    parent = _directory_of(lock)
    entry = deref(_look_up(lock, parent, old_key))
    name = listed_name(new_key, deref(lock.call(operations.rdata, entry).data))
    _expect_success(lock, lock.call(operations.delete, parent, entry, 0), entry)
    _look_up(lock, parent, new_key)
    if by == "rename":
        error = lock.call(operations.rename, parent, entry, 0, (new_key, 0))
    else:
        error, _ = lock.call(operations.create, None, parent, entry, new_key, 0, BrefType.INODE, INODE_BYTES, 0)
    _expect_success(lock, error, entry)
    lock.call(operations.unlock, entry)
    lock.call(operations.lookup_done, parent)
    return name


def fill(lock: reference.Lock) -> None:
    """Create the ballast in the locked directory."""
    file = _create(lock, lock.cluster, int(BALLAST, 16), 0, BrefType.INODE, INODE_BYTES)
    for number in range(_BALLAST_BLOCKS):
        block = _create(lock, file, number << MAX_RADIX, MAX_RADIX, BrefType.DATA, _BALLAST_BLOCK_BYTES)
        lock.call(operations.unlock, block)
    lock.call(operations.unlock, file)


def _create(lock: reference.Lock, above: Cluster, key: int, keybits: int, block_type: int, size: int) -> Cluster:
    parent = _start_in(lock, above)
    _look_up(lock, parent, key)
    error, created = lock.call(operations.create, None, parent, None, key, keybits, block_type, size, 0)
    _expect_success(lock, error, created or parent)
    lock.call(operations.lookup_done, parent)
    return cast("Cluster", created)


def remove(lock: reference.Lock, key: int) -> None:
    """Delete an entry of the locked directory by its key, because no lookup of its name finds one that has moved."""
    parent = _directory_of(lock)
    entry = deref(_look_up(lock, parent, key))
    _expect_success(lock, lock.call(operations.delete, parent, entry, Delete.PERMANENT), entry)
    lock.call(operations.unlock, entry)
    lock.call(operations.lookup_done, parent)


def key_of(lock: reference.Lock, name: bytes) -> int:
    """Return the key of the entry that is listed by a name, or else the first free key for that name."""
    if name.startswith(MOVED):
        return int(name, 16)
    parent = _directory_of(lock)
    first = operations.dirhash(name)
    last = first | DIRHASH_LOMASK
    keys: dict[bytes, int] = {}
    entry = _look_up(lock, parent, first, last)
    while entry is not None:  # a deletion may have freed a key before that of the name
        focus = lock.call(operations.rdata, entry)
        key = keys[listed_name(focus.bref.key, deref(focus.data))] = focus.bref.key
        lock.call(operations.unlock, entry)
        entry = _look_up(lock, parent, key + 1, last)
    lock.call(operations.lookup_done, parent)
    return keys.get(name, next(key for key in count(first) if key not in keys.values()))


def require_quorum(lock: reference.Lock) -> None:
    """End a series of calls. A node may have crashed in the last ones, which only unlock and so report nothing."""
    if not lock.decision.quorum:
        raise NoQuorumError("the lock has lost its quorum")


def _directory_of(lock: reference.Lock) -> Cluster:
    return _start_in(lock, lock.cluster)


def _start_in(lock: reference.Lock, table: Cluster) -> Cluster:
    _expect_success(lock, 0, table)
    parent: Cluster = lock.call(operations.lookup_init, table, 0)
    _expect_success(lock, parent is None, parent)
    return parent


def _look_up(lock: reference.Lock, parent: Cluster, key: int, last: int | None = None) -> Cluster | None:
    entry, _ = lock.call(operations.lookup, parent, 0, key, last or key, Lookup.ALWAYS)
    _expect_success(lock, parent.error, parent if entry is None else entry)
    return cast("Cluster | None", entry)


def _parent_of(lock: reference.Lock, child: Cluster) -> Cluster:
    parent: Cluster = lock.call(operations.parent, child)
    _expect_success(lock, parent.error, parent)
    _expect_success(lock, child.error, child)
    check_parent(parent, child)
    return parent


def _expect_success(lock: reference.Lock, error: int, cluster: Cluster) -> None:
    """Vote again, because a node may have crashed since the operation's own vote."""
    if not error:
        lock.call(operations.resolve, cluster)
    if error or cluster.error:
        raise NoQuorumError("an operation has reported an error")
