"""The calls of a client, made of the real operations. The client believes whatever they return."""

from enum import StrEnum
from typing import Final, cast

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import data, life_cycle, locking, lookups, membership, modifying, topology
from hammer2_cluster.original.objects import Cluster, Iocb
from hammer2_cluster.original.snapshot import snapshot
from hammer2_proofs.original.interleavings.attributes import read_attributes, set_attributes
from hammer2_proofs.original.interleavings.invariants import check_parent, violation
from hammer2_proofs.original.interleavings.model import snapshots
from hammer2_proofs.original.interleavings.model.memory import (
    DISTANT_KEY,
    FILE_KEY,
    Memory,
    block_of,
    pfs_root_of,
    stamp_in,
)
from hammer2_proofs.original.interleavings.model.runner import CheckingRunner
from hammer2_proofs.original.interleavings.model.values import DRAFT, Holder
from hammer2_proofs.original.interleavings.subject import Answer, Reply
from hammer2_spec.cluster_rules import is_locked
from hammer2_spec.vocabulary import INODE_BYTES, KEY_MAX, BrefType, Lookup, Modify, PfsType, Resolve


class LockRoute(StrEnum):
    """The ways to reach the file."""

    LOOKUP = ""
    SCAN = "by a scan"
    RELOCK = "after a NOLOCK lookup"
    NO_DATA = "with NODATA"
    PARENT = "and parent"
    SECOND_CLUSTER = "after lookup_init"


class WriteRoute(StrEnum):
    """The ways to change the file."""

    IN_PLACE = ""
    OPTIONAL_DATA = "with OPTDATA"
    REPLACE = "after delete and create"
    RENAME = "after rename"
    RESIZE = "after resize"
    PFS_ROOT = "after use as a PFS root"
    ATTRIBUTES = "with new attributes"
    SECOND_WRITE = "after a first write, a new lookup and a read"


class _Refused(Exception):
    """An operation has returned an error."""


class Client:
    """One client, for one call. Its answers have no client number yet."""

    def __init__(self, memory: Memory, holder: Holder | None, nodes: frozenset[int]) -> None:
        self.directory = memory.thaw(holder.directory) if holder else memory.root_on(nodes)
        self.file = memory.thaw(holder.file) if holder else None
        self._memory: Final = memory
        self._on: Final = CheckingRunner(memory)
        cluster = self.file or self.directory
        self._types: Final = {node: memory.world.type_of(node) for node, _ in cluster.members()}
        self._is_soft: Final = bool({PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE} & set(self._types.values()))
        self._quorum: Final = frozenset(() if self._is_soft else self._on.quorum_in(cluster))
        self._struck_nodes: Final = {error.node for error in memory.plan.errors}

    # ---- the calls

    def lock(self, route: LockRoute, shared: bool) -> Answer:
        """Lock the directory and the file, and read the file. A soft member promises no particular content."""
        how = Resolve.ALWAYS | (Resolve.SHARED if shared else 0)
        try:
            self._expect_success(self._on.call(locking.lock, self.directory, how), self.directory)
            if route is LockRoute.SECOND_CLUSTER:
                self._lock_directory_again(shared)
            file = self._find_file(route, shared)
            if route is LockRoute.RELOCK:
                self._expect_success(self._on.call(locking.lock, file, how | Resolve.NOREF), file)
            if route is LockRoute.PARENT and not shared:
                self._climb_to_directory(file)
            if route is LockRoute.SECOND_CLUSTER:
                tid = self._memory.disks[deref(file.slot_of(file.focus))].tid
                read_attributes(self._on.apply, file, key=FILE_KEY, tid=tid)
            stamp = self._read(file)
        except _Refused:
            return self._refusal()
        return Answer(Reply.GRANTED, None, None if self._is_soft else stamp)

    def modify(self, route: WriteRoute, stamp: int) -> Answer:
        """Write a stamp to the file. A write to soft masters is given up, because the original cannot commit it."""
        soft_masters = {node for node, pfs_type in self._types.items() if pfs_type == PfsType.SOFT_MASTER}
        self._memory.writable_nodes = self._quorum | soft_masters
        flags = Modify.OPTDATA if route is WriteRoute.OPTIONAL_DATA else 0
        try:
            match route:
                case WriteRoute.REPLACE:
                    self._replace_file()
                case WriteRoute.RENAME:
                    self._rename_file()
                case WriteRoute.RESIZE:
                    self._resize_file()
                case WriteRoute.PFS_ROOT:
                    self._use_as_pfs_root()
                case WriteRoute.SECOND_WRITE:
                    self._write_and_look_up_again()
            self._expect_success(self._on.call(modifying.modify, self.file, flags), self.file)
            if route is WriteRoute.ATTRIBUTES:
                set_attributes(self._on.apply, deref(self.file), self._on.quorum_in(deref(self.file)))
            block = data.wdata(self.file).data
            if block is None and route is WriteRoute.OPTIONAL_DATA:
                return self.release()
            deref(block)[:] = block_of(stamp)
            self._expect_success(self._on.call(modifying.modsync, self.file), self.file)
        except _Refused:
            return self._refusal()
        self._check_written(stamp)
        return self.release() if self._is_soft else Answer(Reply.MODIFIED, None, stamp)

    def snapshot(self) -> Answer:
        """Lock the directory, take a snapshot, read the file in that, and release the directory."""
        self._memory.mount_super_roots(self.directory)
        self._memory.writable_nodes = self._quorum
        try:
            self._expect_success(self._on.call(locking.lock, self.directory, Resolve.ALWAYS), self.directory)
            self._expect_success(self._on.call(snapshot, self.directory, "snapshot"), self.directory)
        except _Refused:
            snapshots.check_no_other_copies(self._memory, set())
            return self._refusal()
        holders = self._on.quorum_in(self.directory) | (self._quorum - self._struck_nodes)
        snapshots.check_no_other_copies(self._memory, holders)
        stamp = snapshots.read_copies(self._on, self._memory, holders)
        self.release()
        return Answer(Reply.GRANTED, None, stamp)

    def release(self) -> Answer:
        """Give up the file and the directory."""
        if self.file is not None:
            self._on.call(locking.unlock if is_locked(self.file) else life_cycle.drop, self.file)
            self.file = None
        self._release_directory()
        return Answer(Reply.RELEASED, None)

    # ---- reading

    def _lock_directory_again(self, shared: bool) -> None:
        """Go on with a second cluster of the directory, which must keep the lock when the first is released."""
        first = self.directory
        second = self._on.call(lookups.lookup_init, first, Lookup.SHARED if shared else 0)
        self._expect_success(second is None, second)
        self.directory = deref(second)
        self._on.call(life_cycle.ref, second)
        self._on.call(lookups.lookup_done, first)
        self._on.call(life_cycle.drop, first)

    def _find_file(self, route: LockRoute, shared: bool) -> Cluster:
        flags: int = {LockRoute.RELOCK: Lookup.NOLOCK, LockRoute.NO_DATA: Lookup.NODATA}.get(route, Lookup.ALWAYS)
        flags |= Lookup.SHARED if shared else 0
        if not flags & Lookup.ALWAYS:  # only a new read clears the error that another reader has left on the file
            unreadable = [chain for chain in self._memory.chains if chain.error and chain.bref.key == FILE_KEY]
            self._struck_nodes.update(deref(chain.hmp) for chain in unreadable)
        first_key = FILE_KEY - 1 if route is LockRoute.SCAN else FILE_KEY
        self.file, key = self._on.call(lookups.lookup, self.directory, 0, first_key, FILE_KEY, flags)
        self._expect_entry(first_key, key)
        if route is LockRoute.SCAN:
            self.file, key = self._on.call(lookups.next, self.directory, self.file, key, key, KEY_MAX, flags)
            self._expect_entry(FILE_KEY, key)
        return deref(self.file)

    def _expect_entry(self, key: int, key_next: int) -> None:
        self._expect_success(self.directory.error, self.directory)
        if self.file is None:
            raise violation("a_lookup_finds_every_entry", f"key {key} is reported missing")
        if key_next != key + 1:
            raise violation("a_scan_advances", f"key {key} is followed by {key_next}")
        self._expect_success(self.file.error, self.file)

    def _climb_to_directory(self, file: Cluster) -> None:
        self._release_directory()
        self.directory = self._on.call(lookups.parent, file)
        self._on.call(life_cycle.ref, self.directory)
        self._expect_success(self.directory.error, self.directory)
        self._expect_success(file.error, file)
        check_parent(self.directory, file)

    def _load(self, file: Cluster) -> int | None:
        reads: list[Iocb] = []
        data.load_async(self._on, file, reads.append, None)
        [read] = reads
        return None if read.error else stamp_in(cast("bytes", read.dio or deref(read.chain).data))

    def _read(self, file: Cluster) -> int:
        if (stamp := self._load(file)) is not None:
            return stamp
        if untried := self._quorum - self._struck_nodes:
            raise violation("a_read_tries_every_copy", f"masters {sorted(untried)} have the data")
        raise _Refused

    # ---- writing

    def _rely_on_directory(self) -> None:
        """A master whose directory is unreadable cannot take part in a change below it."""
        self._struck_nodes.update(self._quorum - self._on.quorum_in(self.directory))

    def _write_and_look_up_again(self) -> None:
        """No tid shows which nodes lack a write before its commit, and a new lookup clears their errors."""
        self._expect_success(self._on.call(modifying.modify, self.file, 0), self.file)
        deref(data.wdata(self.file).data)[:] = block_of(DRAFT)
        self._expect_success(self._on.call(modifying.modsync, self.file), self.file)
        self._on.call(locking.unlock, self.file)
        self._on.apply(locking.resolve, self.directory)  # a node may have crashed since its last vote
        self._rely_on_directory()
        try:
            if self._read(self._find_file(LockRoute.LOOKUP, shared=False)) != DRAFT:
                raise violation("a_client_reads_its_own_write", "a new lookup finds the old data")
            if self._is_soft:
                self._create_a_neighbour()
        except _Refused:
            self._check_after_refusal()
            raise

    def _create_a_neighbour(self) -> None:
        """The search reads the directory again, and the creation writes it. Each can fail on the soft master."""
        self._on.call(lookups.lookup, self.directory, 0, DISTANT_KEY, DISTANT_KEY, Lookup.ALWAYS)
        self._expect_success(self.directory.error, self.directory)
        error, entry = self._on.call(
            topology.create, None, self.directory, None, DISTANT_KEY, 0, BrefType.INODE, INODE_BYTES, 0
        )
        self._expect_success(error, entry)
        self._on.call(locking.unlock, entry)

    def _check_after_refusal(self) -> None:
        """The nodes that lack the first write must not stand in for those that have failed since."""
        if self.file is not None:
            self._on.call(locking.unlock, self.file)
        self.file, _ = self._on.call(lookups.lookup, self.directory, 0, FILE_KEY, FILE_KEY, Lookup.ALWAYS)
        if self.file is not None and not self.file.error and self._load(self.file) not in (None, DRAFT):
            raise violation("a_client_reads_its_own_write", "a lookup after a refusal finds the old data")

    def _delete_file(self) -> None:
        self._rely_on_directory()
        self._expect_success(self._on.call(topology.delete, self.directory, self.file, 0), self.file)
        self._check_file_keys([])

    def _rename_file(self) -> None:
        self._delete_file()
        error = self._on.call(topology.rename, self.directory, self.file, 0, (FILE_KEY + 1, 0))
        self._expect_success(error, self.file)
        self._check_file_keys([FILE_KEY + 1])

    def _replace_file(self) -> None:
        self._delete_file()
        self._on.call(locking.unlock, self.file)
        # A node that still has the old file must leave the directory, or the new entry would overlap it.
        left_behind = [node for node, _ in self.directory.members() if self._file_keys(node)]
        self._on.call(membership.settle_write, left_behind, 0, self.directory)
        error, self.file = self._on.call(
            topology.create, None, self.directory, None, FILE_KEY, 0, BrefType.INODE, INODE_BYTES, 0
        )
        if error and any(self._file_keys(node) for node in self._quorum - self._struck_nodes - set(left_behind)):
            raise violation("a_failed_create_is_undone", "an error-free master keeps the new entry")
        self._expect_success(error, self.file)
        self._check_file_keys([FILE_KEY])

    def _resize_file(self) -> None:
        self._rely_on_directory()
        same_radix = INODE_BYTES.bit_length() - 1
        self._expect_success(self._on.call(modifying.resize, None, self.directory, self.file, same_radix, 0), self.file)

    def _use_as_pfs_root(self) -> None:
        """Such an inode has parts that belong to its node, which ``modsync`` must not copy."""
        file = deref(self.file)
        if self._on.call(modifying.modify_ip, self._memory.inodes[0], file, 0) is None:
            raise _Refused
        self._on.check_success(file)
        chains = {node: deref(file.array[node].chain) for node in self._on.quorum_in(file)}
        original = deref(data.wdata(file).data)
        for node, chain in chains.items():
            chain.data = pfs_root_of(node, is_edited=chain is file.focus)
        self._expect_success(self._on.call(modifying.modsync, file), file)
        for node, chain in chains.items():
            if chain.data != pfs_root_of(node, is_edited=True):
                raise violation("modsync_copies_exactly_the_common_part", f"on node {node}")
            chain.data = original.copy()

    def _file_keys(self, node: int) -> list[int]:
        return [entry.bref.key for entry in self._memory.nodes[node].elements() if entry.bref.key >= FILE_KEY]

    def _check_file_keys(self, expected: list[int]) -> None:
        for node in self._on.quorum_in(deref(self.file)):
            if (keys := self._file_keys(node)) != expected:
                raise violation("the_quorum_has_the_same_entries", f"node {node} has {keys}, not {expected}")

    def _check_written(self, stamp: int) -> None:
        file = deref(self.file)
        written = {node for node, chain in file.members() if chain.data and stamp_in(chain.data) == stamp}
        if not self._quorum - self._struck_nodes <= written <= self._memory.writable_nodes:
            raise violation("exactly_the_quorum_is_written", f"nodes {sorted(written)} have the new data")
        if self._read(file) != stamp:
            raise violation("a_client_reads_its_own_write", "load_async returns the old data")

    # ---- results

    def _expect_success(self, error: int | None, cluster: Cluster | None) -> None:
        if error:
            raise _Refused
        self._on.check_success(deref(cluster))

    def _release_directory(self) -> None:
        if is_locked(self.directory):
            self._on.call(locking.unlock, self.directory)
        self._on.call(life_cycle.drop, self.directory)

    def _refusal(self) -> Answer:
        self.release()
        return Answer(Reply.REFUSED, None, able_masters=self._quorum - self._struck_nodes)
