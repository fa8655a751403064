"""Calls of a filesystem that are safe in several threads. docs/how-to/use-threads.md explains their duties.

A *guard* is a locked cluster that is passed only to ``lookup_init``, ``unlock`` and the accessors, so it neither moves
nor loses a member. A call guards a directory or a file, works on copies of the guard, and unlocks the guard last.
The clusters that a call gets as arguments are the kept clusters of inodes.
"""

from typing import Protocol, Self

from hammer2_plain import accessors, ascent, loading, locking, lookups, snapshots, topology, writes
from hammer2_plain.marks import SOFT
from hammer2_plain.structures import Below, Blockref, Cluster, Iocb, nodes_with, owner_of, slots_of
from hammer2_spec.vocabulary import KEY_MAX, BrefType, Delete, Lookup

EXCLUSIVE = 0
"""The flags of a search without Lookup.SHARED."""


class Refused(Exception):
    """A call has failed. In C, it jumps to the code that unlocks its clusters, and returns an error."""


class Filesystem(Below, Protocol):
    """The chain layer, and the inodes in memory.

    Each inode keeps an unlocked cluster, which all threads share. That cluster has a member on every unmarked node.
    """

    root: Cluster
    """The kept cluster of the PFS's root."""
    super_roots: Cluster
    """The kept cluster of the super-roots. Its slots are in the order of the devices."""

    def place_of(self, inode: Cluster) -> tuple[Cluster, int]:
        """Return the kept cluster of an inode's directory, and its key there. A deleted inode keeps its last place.

        The place changes only under an exclusive guard of that directory.
        """


class Held:
    """The clusters that one call must release, which it does in reverse order."""

    def __init__(self, below: Filesystem) -> None:
        self.below = below
        self.clusters: list[Cluster] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        while self.clusters:
            self.release(self.clusters[-1])

    def add(self, cluster: Cluster | None) -> Cluster:
        """Take over the result of an operation, and refuse the call if that has failed."""
        if cluster is None:
            raise Refused
        self.clusters.append(cluster)
        if cluster.error:
            raise Refused
        return cluster

    def release(self, cluster: Cluster) -> None:
        """Release one cluster."""
        self.clusters.remove(cluster)
        if locking.is_locked(cluster):
            locking.unlock(self.below, cluster)
        else:
            locking.drop(self.below, cluster)


# The steps of a call


def check(error: int) -> None:
    """Refuse the call after an error."""
    if error:
        raise Refused(error)


def take_guard(held: Held, inode: Cluster, mode: int) -> Cluster:
    """Lock an inode. Other threads use its kept cluster too, so the guard is a cluster of its own."""
    return held.add(lookups.lookup_init(held.below, inode, mode))


def copy_of(held: Held, guard: Cluster, mode: int) -> Cluster:
    """Return a cluster to work on. The thread has these locks already, so it does not wait."""
    return held.add(lookups.lookup_init(held.below, guard, mode))


def find(held: Held, cparent: Cluster, key: int, flags: int) -> Cluster | None:
    """Return the entry with this key, if there is one. ``cparent`` moves to the block table for that key."""
    found, _ = lookups.lookup(held.below, cparent, 0, key, key, flags)
    if found is None:
        check(cparent.error)
        return None
    return held.add(found)


def find_existing(held: Held, cparent: Cluster, key: int, flags: int) -> Cluster:
    """Return the entry with this key, or refuse the call."""
    found = find(held, cparent, key, flags)
    if found is None:
        raise Refused
    return found


def find_room(held: Held, guard: Cluster, key: int) -> Cluster:
    """Return the block table into which a key can be inserted, or refuse the call if the key is taken."""
    cparent = copy_of(held, guard, EXCLUSIVE)
    if find(held, cparent, key, EXCLUSIVE) is not None:
        raise Refused
    return cparent


def find_next(held: Held, cparent: Cluster, entry: Cluster, key_next: int, flags: int) -> tuple[Cluster | None, int]:
    """Go on with a scan."""
    held.clusters.remove(entry)  # ``next`` releases the entry
    return lookups.next(held.below, cparent, entry, key_next, key_next, KEY_MAX, flags)


def data_of(cluster: Cluster) -> bytes:
    """Copy the data of the focus, which is valid only while the cluster is locked."""
    data = accessors.rdata(cluster)
    if data is None:
        raise Refused
    return bytes(data)


def increment(held: Held, cluster: Cluster, offset: int) -> None:
    """Add 1 to a byte. No operation comes between the edit and its ``modsync``, because one could move the focus."""
    check(writes.modify(held.below, cluster, 0))
    data = accessors.wdata(cluster)
    if data is None:
        raise Refused
    data[offset] += 1
    check(writes.modsync(held.below, cluster))


# Calls that read


def lookup(below: Filesystem, directory: Cluster, key: int) -> bytes | None:
    """Return the data of an entry, or None if there is no such entry."""
    with Held(below) as held:
        guard = take_guard(held, directory, Lookup.SHARED)
        found = find(held, copy_of(held, guard, Lookup.SHARED), key, Lookup.SHARED | Lookup.ALWAYS)
        return None if found is None else data_of(found)


def load(below: Filesystem, directory: Cluster, key: int) -> bytes:
    """Return the data of an entry by ``load_async``. A kernel would sleep until the callback has run."""
    delivered = []

    def deliver(iocb: Iocb) -> None:
        if not iocb.error and iocb.chain is not None:
            delivered.append(bytes(iocb.dio or iocb.chain.data or b""))

    with Held(below) as held:
        guard = take_guard(held, directory, Lookup.SHARED)
        found = find_existing(held, copy_of(held, guard, Lookup.SHARED), key, Lookup.SHARED | Lookup.NODATA)
        loading.load_async(below, found, deliver, None)
        if not delivered:
            raise Refused
        return delivered[0]


def walk(below: Filesystem, keys: list[int]) -> bytes:
    """Follow a path from the root, and return the data at its end. Each entry that is found is the next guard."""
    with Held(below) as held:
        guard = take_guard(held, below.root, Lookup.SHARED)
        for key in keys:
            if lacks_a_soft_member(guard):
                raise Refused
            cparent = copy_of(held, guard, Lookup.SHARED)
            found = find_existing(held, cparent, key, Lookup.SHARED | Lookup.ALWAYS)
            held.release(cparent)
            held.release(guard)
            guard = found
        return data_of(guard)


def lacks_a_soft_member(cluster: Cluster) -> bool:
    """Soft members need no quorum, so two guards are sure to share a node only if each has all the unmarked ones."""
    if cluster.pmp is None:
        return False
    return bool(nodes_with(cluster.pmp, SOFT) - cluster.pmp.behind - slots_of(cluster))


def scan(below: Filesystem, directory: Cluster, key_beg: int, flags: int) -> list[int]:
    """Return the keys of a directory from ``key_beg`` on. ``flags`` may have Lookup.SHARED and Lookup.NOLOCK."""
    mode = flags & Lookup.SHARED
    keys = []
    with Held(below) as held:
        cparent = copy_of(held, take_guard(held, directory, mode), mode)
        entry, key_next = lookups.lookup(below, cparent, 0, key_beg, KEY_MAX, flags)
        while entry is not None:
            held.add(entry)
            keys.append(accessors.bref(entry).key)
            entry, key_next = find_next(held, cparent, entry, key_next, flags)
        check(cparent.error)
    return keys


# Calls that write


def write(below: Filesystem, file: Cluster) -> None:
    """Add 1 to each of the first two bytes. These are two edits, as in hammer2_inode_fsync."""
    with Held(below) as held:
        cluster = copy_of(held, take_guard(held, file, EXCLUSIVE), EXCLUSIVE)
        increment(held, cluster, 0)
        increment(held, cluster, 1)


def create(below: Filesystem, directory: Cluster, key: int) -> None:
    """Create a data block of two bytes, and count that in the first byte of the directory."""
    with Held(below) as held:
        guard = take_guard(held, directory, EXCLUSIVE)
        error, created = topology.create(below, find_room(held, guard, key), None, key, 0, BrefType.DATA, 2, 0)
        check(error)
        held.add(created)
        increment(held, copy_of(held, guard, EXCLUSIVE), 0)


def delete(below: Filesystem, directory: Cluster, key_beg: int) -> None:
    """Delete the entries of a directory from ``key_beg`` on."""
    with Held(below) as held:
        cparent = copy_of(held, take_guard(held, directory, EXCLUSIVE), EXCLUSIVE)
        entry, key_next = lookups.lookup(below, cparent, 0, key_beg, KEY_MAX, EXCLUSIVE)
        while entry is not None:
            held.add(entry)
            check(topology.delete(below, cparent, entry, Delete.PERMANENT))
            entry, key_next = find_next(held, cparent, entry, key_next, EXCLUSIVE)
        check(cparent.error)


def unlink(below: Filesystem, file: Cluster) -> None:
    """Delete a file that is known only by its inode, as after its last close."""
    with Held(below) as held:
        cparent, cluster = lock_with_parent(held, file)
        check(topology.delete(below, cparent, cluster, Delete.PERMANENT))


def lock_with_parent(held: Held, file: Cluster) -> tuple[Cluster, Cluster]:
    """Return the block table that has a file, and the file. Both are locked exclusively."""
    guard, key = guard_the_directory_of(held, file)
    cluster = held.add(lookups.lookup_init(held.below, file, EXCLUSIVE))
    if cluster.member(cluster.focus).parent is None:
        raise Refused  # the file is deleted, and another one may have its key
    if is_below(guard, cluster):
        cparent = held.add(ascent.parent(held.below, cluster))
        check(cluster.error)
        return cparent, cluster
    cparent = copy_of(held, guard, EXCLUSIVE)
    return cparent, find_existing(held, cparent, key, EXCLUSIVE)


def guard_the_directory_of(held: Held, file: Cluster) -> tuple[Cluster, int]:
    """Return an exclusive guard of a file's directory, and the file's key. The file can move until the guard stands."""
    while True:
        directory, _ = held.below.place_of(file)
        guard = take_guard(held, directory, EXCLUSIVE)
        present_directory, key = held.below.place_of(file)
        if present_directory is directory:
            return guard, key
        held.release(guard)


def is_below(guard: Cluster, cluster: Cluster) -> bool:
    """Return whether the guard has the directory of every member. A node that has missed a move has another one."""
    for slot, chain in cluster.members().items():
        if chain.parent is None or owner_of(chain.parent) is not guard.array[slot].chain:
            return False
    return True


def rename(below: Filesystem, source: Cluster, key: int, target: Cluster, new_key: int) -> None:
    """Move an entry to a free key of the same or another directory. After a refusal, it has its old key."""
    with Held(below) as held:
        if source is target:
            source_guard = target_guard = take_guard(held, source, EXCLUSIVE)
        else:
            source_guard, target_guard = guard_both_paths(held, source, target)
            for directory in path_to(below, target):
                if below.place_of(directory) == (source, key):
                    raise Refused  # a directory cannot move below itself

        new_parent = find_room(held, target_guard, new_key)
        old_parent = copy_of(held, source_guard, EXCLUSIVE)
        entry = find_existing(held, old_parent, key, EXCLUSIVE)
        check(topology.move(below, old_parent, new_parent, entry, 0, Blockref(key=new_key)))


def guard_both_paths(held: Held, source: Cluster, target: Cluster) -> tuple[Cluster, Cluster]:
    """Guard the root, which stops all other moves between directories, and then each path from the top down."""
    root_guard = take_guard(held, held.below.root, EXCLUSIVE)
    source_guard = target_guard = root_guard
    for directory in path_to(held.below, source):
        source_guard = take_guard(held, directory, EXCLUSIVE)
    for directory in path_to(held.below, target):
        target_guard = take_guard(held, directory, EXCLUSIVE)
    return source_guard, target_guard


def path_to(below: Filesystem, directory: Cluster) -> list[Cluster]:
    """Return the directories below the root that lead to this one, and this one."""
    path: list[Cluster] = []
    while directory is not below.root:
        path.insert(0, directory)
        directory, _ = below.place_of(directory)
    return path


def snapshot(below: Filesystem, name: str) -> None:
    """Take a snapshot of the PFS. A kernel flushes the PFS before this call, and again right after it."""
    with Held(below) as held:
        take_guard(held, below.super_roots, EXCLUSIVE)
        root = held.add(lookups.lookup_init(below, below.root, EXCLUSIVE))
        check(snapshots.snapshot(below, root, name))
