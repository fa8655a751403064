"""The reads at a resync's source, and the changes at its target."""

from functools import partial

import pytest

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.unknown import UNKNOWN
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.disks.tree_diff import Path
from hammer2_cluster.storage.device.device import FullError, ReadError, WriteError
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.storage.tree import lookup
from hammer2_cluster.storage.tree.blockref import NO_CHECK, Entry
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.volume import content_of
from hammer2_spec.vocabulary import INODE_BYTES, KEY_MAX, BrefFlag, BrefType, Lookup
from tests.support.cluster_kit import Cluster
from tests.support.sim_kit import FILES

BIG = b"0123456789" * 9000
NOWHERE = 1 << 62
INODE_RADIX = INODE_BYTES.bit_length() - 1


class Pair:
    """A cluster in which node 0 has a file that node 2 lacks."""

    def __init__(self) -> None:
        self.cluster = Cluster()
        self.cluster.failures.disconnected(2)
        self.cluster.sim.run(0, self.cluster.put(0, b"big", BIG))
        self.cluster.sim.settle()
        self.cluster.mount_again(2)
        self.source, self.target = self.cluster.failures.root(0), self.cluster.failures.root(2)
        self.missing = next(entry for entry in self.below(self.source.entry()) if self.is_missing(entry))

    def content(self, entry: Entry) -> bytes:
        return at_once(content_of(self.source.volume, entry))

    def below(self, entry: Entry) -> list[Entry]:
        read = partial(content_of, self.source.volume)
        return at_once(tree_diff.entries_below(read, entry.type, self.content(entry)))

    def is_missing(self, entry: Entry) -> bool:
        return entry.key not in (at_once(tree_diff.elements_at(self.target, ())) or {})

    def copy(self, path: Path, entry: Entry) -> None:
        found = (at_once(tree_diff.elements_at(self.target, path)) or {}).get(entry.key)
        at_once(tree_diff.replace(self.target, path, entry, self.content(entry), found))

    def chain_at(self, path: Path, key: int) -> StoredChain:
        async def find() -> StoredChain:
            async with tree_diff.inode_at(self.target, path) as item:
                chain, _ = await lookup.lookup(item, 0, key, key, Lookup.ALWAYS)
                assert chain is not None
                chain.volume.unlock(chain)
                return chain

        return at_once(find())


def test_copy_matches_its_source_and_gets_its_tid_only_when_stamped() -> None:
    pair = Pair()
    pair.copy((), pair.missing)
    blocks = pair.below(pair.missing)
    for block in blocks:
        pair.copy((pair.missing.key,), block)
        at_once(tree_diff.stamp(pair.target, (pair.missing.key, block.key), block.mirror_tid))
    inside = deref(at_once(tree_diff.elements_at(pair.target, (pair.missing.key,))))
    assert inside.keys() == {block.key for block in blocks}
    assert all(inside[block.key].is_as(block) for block in blocks)
    before = at_once(tree_diff.elements_at(pair.target, ()))
    assert before is not None
    assert before[pair.missing.key].what == tree_diff.element_of(pair.missing)
    assert before[pair.missing.key].tid != pair.missing.mirror_tid
    at_once(tree_diff.stamp(pair.target, (pair.missing.key,), pair.missing.mirror_tid))
    after = at_once(tree_diff.elements_at(pair.target, ()))
    assert after is not None
    assert after[pair.missing.key].tid == pair.missing.mirror_tid
    new = pair.chain_at((), pair.missing.key)
    assert not new.bref.flags & BrefFlag.PFSROOT, "nothing but a root is the root of a PFS"
    assert new.bref.methods == pair.missing.methods


def test_copy_keeps_the_check_and_compression_methods() -> None:
    pair = Pair()
    other = pair.missing._replace(methods=pair.missing.methods ^ 1)
    at_once(tree_diff.replace(pair.target, (), other, pair.content(pair.missing), None))
    assert pair.chain_at((), pair.missing.key).bref.methods == other.methods


def test_copying_again_clears_the_stamped_tid() -> None:
    pair = Pair()
    pair.copy((), pair.missing)
    at_once(tree_diff.stamp(pair.target, (pair.missing.key,), pair.missing.mirror_tid))
    pair.copy((), pair.missing)
    found = at_once(tree_diff.elements_at(pair.target, ()))
    assert found is not None
    assert found[pair.missing.key].tid != pair.missing.mirror_tid


def test_elements_are_listed_without_reading_them() -> None:
    pair = Pair()
    before = pair.cluster.devices[2].count.reads
    assert at_once(tree_diff.elements_at(pair.target, ())) is not None
    assert pair.cluster.devices[2].count.reads <= before + 1, "the root alone"


def test_listing_past_the_last_key_is_empty() -> None:
    target = Pair().target
    keys = sorted(deref(at_once(tree_diff.elements_at(target, ()))))
    assert sorted(deref(at_once(tree_diff.elements_at(target, (), keys[0] + 1)))) == keys[1:]
    assert at_once(tree_diff.elements_at(target, (), KEY_MAX + 1)) == {}


def test_operations_on_a_missing_element_change_nothing() -> None:
    pair = Pair()
    with pytest.raises(ReadError, match="nothing at"):
        at_once(tree_diff.elements_at(pair.target, (NOWHERE,)))
    with pytest.raises(ReadError, match="nothing at"):
        at_once(tree_diff.stamp(pair.target, (pair.missing.key,), pair.missing.mirror_tid))
    assert not at_once(tree_diff.is_readable(pair.target, (), NOWHERE))
    at_once(tree_diff.remove(pair.target, (), NOWHERE))
    assert pair.target.volume.failed is None
    assert not [chain for chain in pair.target.children.all() if chain.locks]
    assert pair.target.locks == 0


def test_remove_deletes_an_element_with_children() -> None:
    pair = Pair()
    pair.copy((), pair.missing)
    for block in pair.below(pair.missing):
        pair.copy((pair.missing.key,), block)
    at_once(tree_diff.remove(pair.target, (), pair.missing.key))
    assert pair.is_missing(pair.missing)


@pytest.mark.parametrize(("failed", "wrong"), [(FullError("full"), FullError), (WriteError("broken"), WriteError)])
def test_remove_fails_on_a_failed_volume(failed: WriteError, wrong: type[WriteError]) -> None:
    pair = Pair()
    found = at_once(tree_diff.elements_at(pair.target, ()))
    assert found is not None
    pair.target.volume.fail(failed)
    with pytest.raises(WriteError, match=str(failed)):
        at_once(tree_diff.remove(pair.target, (), next(iter(found))))
    assert isinstance(pair.target.volume.failed, wrong)


def test_copy_without_space_is_refused() -> None:
    pair = Pair()
    pair.target.volume.promised = pair.target.volume.freemap.free_bytes
    with pytest.raises(FullError, match="no room for the copy"):
        pair.copy((), pair.missing)
    assert pair.is_missing(pair.missing)


def test_overwrite_without_space_fails_the_volume_and_releases_locks() -> None:
    pair = Pair()
    volume = pair.target.volume
    while volume.freemap.allocate(INODE_RADIX) is not None:
        pass
    other = next(entry for entry in pair.below(pair.source.entry()) if entry.key != pair.missing.key)
    with pytest.raises(WriteError, match="no room for 1024 bytes"):
        pair.copy((), other)
    assert isinstance(volume.failed, FullError)
    assert pair.target.locks == 0
    assert not [chain for chain in pair.target.children.all() if chain.locks]


def test_nothing_is_copied_below_a_directory_that_cannot_be_read() -> None:
    pair = Pair()
    where = pair.target.entry().offset
    pair.cluster.devices[2].faults.append(Fault(Kind.READ_ERROR, range(where, where + 1)))
    with pytest.raises(ReadError, match="the parent block cannot be read"):
        at_once(tree_diff.replace(pair.target, (), pair.missing, pair.content(pair.missing), None))
    assert pair.target.locks == 0


def test_unreadable_block_is_reallocated_instead_of_overwritten() -> None:
    pair = Pair()
    key = next(key for key in at_once(tree_diff.elements_at(pair.target, ())) or {})
    entry = next(entry for entry in pair.below(pair.source.entry()) if entry.key == key)
    device = pair.cluster.devices[2]
    chain = pair.chain_at((), key)
    assert at_once(tree_diff.is_readable(pair.target, (), key))
    device.faults.append(Fault(Kind.READ_ERROR, range(chain.entry().offset, chain.entry().offset + 1)))
    assert not at_once(tree_diff.is_readable(pair.target, (), key))
    pair.copy((), entry)
    assert at_once(tree_diff.is_readable(pair.target, (), key))
    assert bytes(pair.chain_at((), key).content or b"") == pair.content(entry)


def test_unreadable_directory_has_no_listing() -> None:
    pair = Pair()
    where = pair.target.entry().offset
    pair.cluster.devices[2].faults.append(Fault(Kind.READ_ERROR, range(where, where + 1)))
    assert at_once(tree_diff.elements_at(pair.target, ())) is UNKNOWN


def test_corrupt_source_block_is_not_copied() -> None:
    pair = Pair()
    device = pair.cluster.devices[0]
    device.faults.append(Fault(Kind.CORRUPTION, range(pair.missing.offset, pair.missing.offset + 1)))
    with pytest.raises(ReadError, match="check code is wrong"):
        pair.content(pair.missing)


def test_files_of_a_store_are_the_elements_below_its_root() -> None:
    pair = Pair()
    entries = pair.below(pair.source.entry())
    assert [entry.type for entry in entries] == [BrefType.INODE] * (len(FILES) + 1)
    assert [entry.key for entry in entries] == sorted(entry.key for entry in entries)


def test_data_without_a_check_code_never_compares_equal() -> None:
    pair = Pair()
    block, *_ = pair.below(pair.missing)
    found = tree_diff.Found(tree_diff.element_of(block), block.mirror_tid, block.check)
    assert found.is_as(block)
    assert not found._replace(check=NO_CHECK).is_as(block._replace(check=NO_CHECK))
