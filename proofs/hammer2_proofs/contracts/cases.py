"""The operations that CrossHair checks: their arguments, and what they owe to the layers below.

A *case* yields the arguments, gets the result, and then asserts what only those layers can see.
"""

from collections.abc import Callable, Generator
from dataclasses import replace
from typing import Any, Final, NamedTuple

from hammer2_plain.structures import Cluster, Inode
from hammer2_proofs.contracts.arguments import NodeState, World
from hammer2_proofs.symbolic.words import WORD_BITS
from hammer2_spec.vocabulary import (
    NMASTERS_MAX,
    BrefFlag,
    BrefType,
    ChainFlag,
    ClusterFlag,
    Error,
    Lookup,
    OpFlag,
    PfsSubtype,
    PfsType,
    Resolve,
)

type Steps = Generator[tuple[Any, ...], Any]

ANY: Final = 99
"""More faults than a call can have."""

# These are the fields of an inode. The port's own constants are under test.
SUBTYPE, OP_FLAGS, ROLE = 0x003, 0x051, 0x087
CLUSTER_ID, FILESYSTEM_ID, TABLE = slice(0x090, 0x0A0), slice(0x0A0, 0x0B0), slice(0x200, 0x400)


def sound_members(world: World, cluster: Cluster) -> list[Any]:
    """Return the members that have no error and no mark."""
    return [chain for slot, chain in cluster.members().items() if not chain.error and slot not in world.pfs.behind]


# The votes


def decide(world: World) -> Steps:
    """Take any stored count of masters, and any preferred slot."""
    world.pfs.nmasters = world.choose.number("nmasters", NMASTERS_MAX)
    is_free = world.choose.happens("no slot is preferred")
    yield world.element("cluster"), None if is_free else world.choose.number("preferred", world.slots[-1])


def winners(world: World) -> Steps:
    """An answer is any number."""
    world.pfs.nmasters = world.choose.number("nmasters", NMASTERS_MAX)
    answers = [world.choose.number(f"answer {slot}", 2**64) for slot in world.slots]
    yield world.element("cluster"), world.any_slots("voters"), answers


def new_marks(world: World) -> Steps:
    """The three sets are independent."""
    yield world.any_pfs(), world.any_slots("took"), world.any_slots("touched")


# The accessors


def of_a_cluster(world: World) -> Steps:
    """The members have loaded data."""
    cluster = world.cluster("cluster", is_locked=True)
    for chain in cluster.members().values():
        world.load(chain)
    yield (cluster,)


def need_resize(world: World) -> Steps:
    """A size may exceed 32 bits."""
    yield world.cluster("cluster", is_locked=True), world.choose.number("bytes", 2**33)


def with_flags(world: World) -> Steps:
    """The second argument is any flag word."""
    yield world.element("cluster"), world.choose.word("flags", WORD_BITS)


def setmethod_check(world: World) -> Steps:
    """Only the chain layer's flush would show a member that was left out."""
    cluster = world.element("cluster")
    yield cluster, world.choose.word("check_algo", WORD_BITS)
    chains = sound_members(world, cluster)
    if cluster.flags & ClusterFlag.WRHARD and are_current(world, chains):
        checks = [chain.bref.methods & 0xF0 for chain in chains]
        assert all(check == checks[0] for check in checks), "each writable member must get the algorithm"


def setflush(world: World) -> Steps:
    """Its whole effect is on the chain layer."""
    cluster = world.cluster("cluster", is_locked=True)
    yield world, cluster
    assert world.subjects_of("chain_setflush") == sound_members(world, cluster), "exactly the sound members are flagged"


def are_current(world: World, chains: list[Any]) -> bool:
    """Return whether these are all masters, with one tid. That is the only quorum of one or two."""
    return len(chains) == len(world.slots) and all(each.bref.mirror_tid == chains[0].bref.mirror_tid for each in chains)


# References and locks


def from_chain(world: World) -> Steps:
    """The caller has one reference and the lock."""
    chain = world.chain("chain", 0)
    chain.refs, chain.locks, chain.error = 1, 1, world.choose.number("chain.error", max(Error))
    yield world, chain


def of_a_locked_cluster(world: World) -> Steps:
    """It has any number of references."""
    yield world, world.cluster("cluster", is_locked=True)


def of_an_unlocked_cluster(world: World) -> Steps:
    """It has any number of references."""
    yield world, world.cluster("cluster", is_locked=False)


def wait(world: World) -> Steps:
    """Its whole effect is the sleep."""
    cluster = world.cluster("cluster", is_locked=world.choose.happens("cluster is locked"))
    yield world, cluster
    focus = None if cluster.focus is None else cluster.member(cluster.focus)
    assert world.subjects_of("tsleep") == [focus], "it must sleep once, on the focus"


def unlocked_inodes(world: World) -> Cluster:
    """Return an unlocked cluster. A lock gives each member a new error or none, so none has one now."""
    cluster = world.cluster("cluster", is_locked=False, states=(NodeState.ABSENT, NodeState.MARKED))
    for chain in cluster.members().values():
        chain.bref.type = BrefType.INODE
    return cluster


def lock(world: World) -> Steps:
    """The mode is any flag word."""
    cluster, how = unlocked_inodes(world), world.choose.word("how", WORD_BITS)
    error = yield world, cluster, how
    assert all(mode == how for mode in world.subjects_of("chain_lock")), "each member must be locked in the given mode"
    assert (error == 0) == are_current(world, sound_members(world, cluster)), "it succeeds exactly with a quorum"


def lookup_init(world: World) -> Steps:
    """The flags are any flag word."""
    cluster, flags = unlocked_inodes(world), world.choose.word("flags", WORD_BITS)
    copy = yield world, cluster, flags
    how = Resolve.ALWAYS | (Resolve.SHARED if flags & Lookup.SHARED else 0)
    assert all(mode == how for mode in world.subjects_of("chain_lock")), "each member must be locked in the given mode"
    assert (copy is not None) == are_current(world, sound_members(world, cluster)), "it succeeds exactly with a quorum"


# Writes


def modify(world: World) -> Steps:
    """The flags are any flag word."""
    cluster = world.element("cluster")
    is_writable = can_write(world, cluster)
    error = yield world, cluster, world.choose.word("flags", WORD_BITS)
    check_a_write(world, is_writable, error)


def modify_ip(world: World) -> Steps:
    """The inode may have a vnode."""
    cluster, ip = world.element("cluster"), Inode(world.choose.number("has_vnode", 1), world.choose.word("ip.flags", 8))
    is_writable = can_write(world, cluster)
    data = yield world, ip, cluster, world.choose.word("flags", WORD_BITS)
    check_a_write(world, is_writable, data is None)
    if data is not None:
        assert world.subjects_of("inode_repoint") == [ip], "the inode must refer to the modified members"
        assert len(world.subjects_of("vsetisdirty")) == ip.has_vnode, "exactly an inode with a vnode is marked dirty"


def modsync(world: World) -> Steps:
    """The element is an inode or a data block. A member may have lost its data, or be unmodified."""
    cluster = world.element("cluster", BrefType.INODE if world.choose.happens("it is an inode") else BrefType.DATA)
    for slot, chain in cluster.members().items():
        if slot == cluster.focus or not world.fails("has no data", slot):
            world.load(chain)
    yield world, cluster


def resize(world: World) -> Steps:
    """A member may be in another block table than the parent's."""
    cparent, cluster = world.directory(), world.element("cluster", BrefType.DATA)
    for slot, chain in cluster.members().items():
        chain.parent = None if world.fails("has it in another table", slot) else cparent.array[slot].chain
    is_writable = can_write(world, cparent) and can_write(world, cluster)
    error = yield world, None, cparent, cluster, 11, 0
    check_a_write(world, is_writable, error)


def can_write(world: World, cluster: Cluster) -> bool:
    """Return whether a cluster has write access, and still deserves it."""
    return are_current(world, sound_members(world, cluster)) and bool(cluster.flags & ClusterFlag.WRHARD)


def check_a_write(world: World, is_writable: bool, error: int) -> None:
    """One or two masters are a quorum only together."""
    assert (not error) == (is_writable and not world.failed), "a write must succeed exactly if no master has a fault"
    written: list[Any] = world.subjects_of("write")
    took = {chain.hmp for chain in written if not chain.error}
    lacking = {*world.slots} - took if took else {chain.hmp for chain in written}
    assert world.pfs.behind == world.marked_at_the_start | lacking, "exactly the nodes that lack a write must be marked"


def snapshot(world: World) -> Steps:
    """A snapshot stands on all masters, or on none that can still be written."""
    cluster = world.root()
    sources = cluster.members()
    is_writable = can_write(world, cluster)
    error = yield world, cluster, "name"
    assert world.pfs.behind == world.marked_at_the_start, "a snapshot must mark no node"
    assert not error or world.failed or not is_writable, "a snapshot must succeed if no master has a fault"
    created: list[Any] = [*world.subjects_of("inode_create")]
    roots = [root for root in created if root.parent is not None]
    if error:
        assert all(root.parent.error for root in roots), "a failed snapshot must leave no root"
        return
    assert [root.hmp for root in roots] == [root.hmp for root in world.flushed] == [*sources], "each node flushes one"
    for root in world.flushed:
        source, data, first = sources[root.hmp], root.data or b"", world.flushed[0].data or b""
        assert data[TABLE] == (source.data or b"")[TABLE], "a snapshot must have the block table of its own node"
        assert root.bref.mirror_tid == source.bref.mirror_tid, "a snapshot must have the tid of its source"
        is_root = root.bref.bflags & BrefFlag.PFSROOT and data[OP_FLAGS] & OpFlag.PFSROOT
        assert is_root and (data[ROLE], data[SUBTYPE]) == (PfsType.MASTER, PfsSubtype.SNAPSHOT), "it must be a PFS"  # noqa: PT018 - one rule
        for field in (CLUSTER_ID, FILESYSTEM_ID):
            assert any(data[field]) and data[field] == first[field], "all nodes must have the same new ids"  # noqa: PT018 - one rule


# Loads


def load_async(world: World) -> Steps:
    """A member's data is in memory, on its disk, or not yet written."""
    cluster = world.element("cluster", BrefType.DATA)
    cluster.error = 0
    for slot, chain in cluster.members().items():
        if world.choose.happens(f"node {slot} has the data in memory"):
            world.load(chain)
    valid = sound_members(world, cluster) if are_current(world, sound_members(world, cluster)) else []
    valid = [chain for chain in valid if chain.flags & ChainFlag.MODIFIED] or valid
    delivered: list[Any] = []
    yield world, cluster, lambda iocb: delivered.append(replace(iocb)), "pointer"
    world.end_reads()

    assert len(delivered) == 1, "the callback must run exactly once"
    chain, error, dio = delivered[0].chain, delivered[0].error, delivered[0].dio
    unreadable = {slot for call, slot in world.failed if call in ("read fails", "disconnects")}
    assert bool(error) == all(each.hmp in unreadable for each in valid), "a load must fail only if all members do"
    if error:
        assert chain is None and dio is None, "a failed load must deliver no data"  # noqa: PT018 - one rule
        return
    assert chain in valid and chain.hmp not in unreadable, "a load must deliver a current, unmarked member"  # noqa: PT018 - one rule
    if chain.data is None:
        block = bytes(chain.bytes) if chain.flags & ChainFlag.INITIAL else bytes([1 + chain.hmp])
        assert dio == block, "a load must deliver that member's block, or zeros if it was never written"


# The recovery


def disconnect(world: World) -> Steps:
    """Any node may go, even a marked one."""
    yield world.any_pfs(), world.any_slot("slot")


def flush(world: World) -> Steps:
    """A mount may have dropped writes."""
    pfs = world.any_pfs()
    pfs.dropped = {*world.slots} if world.choose.happens("writes were dropped") else set()
    tid = pfs.tid
    yield world, pfs
    for slot in {*world.slots} - pfs.behind:
        assert world.tids[slot] == pfs.tid > tid, "each unmarked master must have been flushed, with a new tid"


def store(world: World) -> Steps:
    """This is the flush of the sync thread."""
    pfs = world.any_pfs()
    pfs.dropped = {*world.slots}
    yield world, pfs, False


def resync(world: World) -> Steps:
    """The node may be unmarked. The epoch has a tid left."""
    pfs, slot = world.any_pfs(), world.any_slot("slot")
    pfs.tid = world.choose.number("pfs.tid", 2**32 - 2, low=1)
    error = yield world, pfs, slot
    if not error:
        assert world.calls[-2:] == [("copy", slot), ("remount", slot)], "a resync must end with a copy and a remount"
        assert world.tids[slot] != 0, "a blank disk must stay marked"


def mount(world: World) -> Steps:
    """The disks have any tids, and may be blank."""
    yield world, world.any_pfs(), False, world.any_slots("absent")


class Case(NamedTuple):
    """How an operation is checked."""

    steps: Callable[[World], Steps]
    most_faults: int = ANY


CASES: Final = {
    "vote.decide": Case(decide),
    "vote.resolve": Case(decide),
    "vote.winners": Case(winners, 0),
    "marks.new_marks": Case(new_marks),
    **{f"accessors.{name}": Case(of_a_cluster, 1) for name in ("type", "modified", "bref", "rdata", "wdata")},
    "accessors.isunlinked": Case(of_a_cluster),
    "accessors.need_resize": Case(need_resize),
    "accessors.set_chainflags": Case(with_flags),
    "accessors.clr_chainflags": Case(with_flags),
    "accessors.setflush": Case(setflush),
    "accessors.setmethod_check": Case(setmethod_check),
    "locking.from_chain": Case(from_chain),
    "locking.copy": Case(of_a_locked_cluster),
    "locking.ref": Case(of_a_locked_cluster),
    "locking.drop": Case(of_an_unlocked_cluster),
    "locking.wait": Case(wait),
    "locking.lock": Case(lock),
    "locking.unlock": Case(of_a_locked_cluster),
    "lookups.lookup_init": Case(lookup_init),
    "lookups.lookup_done": Case(of_a_locked_cluster),
    "writes.modify": Case(modify),
    "writes.modify_ip": Case(modify_ip),
    "writes.modsync": Case(modsync),
    "writes.resize": Case(resize, 1),
    "snapshots.snapshot": Case(snapshot, 1),
    "loading.load_async": Case(load_async),
    "failures.disconnect": Case(disconnect),
    "failures.store": Case(store),
    "failures.flush": Case(flush),
    "failures.resync": Case(resync),
    "failures.mount": Case(mount, 1),
}
