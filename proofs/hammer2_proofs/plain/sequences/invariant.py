"""Why the theorem holds: the start has these properties, and each step keeps them.

A mistake here can make the proof fail, but cannot make it pass.
"""

from hammer2_plain.structures import EPOCH
from hammer2_proofs.plain.sequences.theorem import Client
from hammer2_spec.vocabulary import CLUSTER_WROK, ChainFlag


def check_invariant(client: Client) -> None:
    """Check the theorem and its reasons."""
    client.check()
    assert client.masters(), "there must be a master"
    assert all(error > 0 for error in client.nodes.errors), "a failed call must return an error"
    check_disks(client)
    check_epochs(client)
    check_sound_nodes(client)
    check_chains(client)
    if client.file is not None:
        check_lock(client)
    else:
        assert not client.unread, "only a lock can fail to read"


def every_mount_hears(client: Client, nodes: set[int]) -> bool:
    """Return whether the voters of each mount include one of these nodes. Two quorums always meet."""
    return nodes <= client.masters() and (client.is_quorum(nodes) or nodes == client.masters())


def check_disks(client: Client) -> None:
    """The masters that stored the durable content outrank all contents which must not return."""
    disks = client.nodes.disks
    assert every_mount_hears(client, client.keepers), "a quorum must have stored the durable content"
    assert client.obsolete <= client.attempted, "a new write must be one that may return"
    for disk in disks:
        if not client.may_return(disk.content):
            for node in sorted(client.keepers):
                assert disks[node].tid > disk.tid, "a quorum must outrank each content that must not return"
        for other in disks:
            assert disk.tid != other.tid or disk.file_tid == other.file_tid, "equal roots must have equal files"


def check_epochs(client: Client) -> None:
    """The voters of the last mount have promised every epoch in use, so the next mount passes all tids."""
    nodes = client.nodes
    if client.is_soft():  # it reads all soft masters instead
        for disk in nodes.disks:
            assert any(disk.tid <= nodes.disks[node].tid for node in client.masters()), "no slave may be ahead"
        return
    assert every_mount_hears(client, client.electors), "a quorum must have voted in the last mount"
    for node in sorted(client.electors):
        promised = nodes.volume_tids[node] // EPOCH
        assert all(disk.tid // EPOCH <= promised for disk in nodes.disks), "the epoch of each disk must be promised"
        assert not client.sound or nodes.pfs.tid // EPOCH <= promised, "the client's epoch must be promised"


def check_sound_nodes(client: Client) -> None:
    """The sound nodes have the highest tid of all disks, and the next flush stores the last write on all of them."""
    nodes = client.nodes
    modified = {node for node in client.sound if nodes.files[node].flags & ChainFlag.MODIFIED}
    assert not modified or modified == client.sound <= client.masters(), "a flush must not pass over a sound node"
    for node in sorted(client.sound):
        disk = nodes.disks[node]
        assert client.may_return(client.expected), "the last write must be one that may return"
        assert all(other.tid <= disk.tid for other in nodes.disks), "a sound node must have the highest tid"
        assert disk.tid <= nodes.pfs.tid, "the next flush must get a new tid"
        assert nodes.root_tid(node) == disk.tid, "a root must have the tid of its disk"
        assert nodes.files[node].bref.mirror_tid == disk.file_tid, "a file must have the tid of its disk"
        assert modified or disk.content == nodes.buffers[node] == client.expected, "a write must be flushed"


def check_chains(client: Client) -> None:
    """Only members are locked. A chain from before a remount keeps its error."""
    if client.kept is not None:
        assert client.masters() & {*client.kept.members()}, "a lookup must have found a master"
    for node in client.nodes.slots:
        chain = client.nodes.files[node]
        member = None if client.file is None else client.file.array[node].chain
        kept = None if client.kept is None else client.kept.array[node].chain
        assert chain.bref.type == client.nodes.file_type, "a file must keep its type"
        assert member is None or member is chain or member is kept, "each member must be a known chain"
        assert chain.locks == int(chain is member), "exactly the members must be locked"
        assert chain.locks or (chain.data is None and not chain.error), "an unlocked chain has no data and no error"
        if node in client.sound and chain.error and chain.data is not None:
            assert not chain.flags & ChainFlag.MODIFIED, "junk must not be stored"
        if kept is not None and kept is not chain:
            assert kept.error, "an old chain must keep its error"
            assert kept.locks == int(kept is member), "exactly the members must be locked"
        if client.kept is not None and node in client.sound:
            assert (kept is chain) == (node not in client.renewed), "the kept cluster must have each sound node"


def check_lock(client: Client) -> None:
    """The last vote is still good enough, although nodes may have disconnected since."""
    has_quorum = client.is_quorum(client.writers())
    assert client.file.flags & CLUSTER_WROK or not has_quorum, "a quorum must have access"
    for node in sorted(client.sound):
        chain = client.nodes.files[node]
        is_read = client.file.array[node].chain is chain and not chain.error
        assert is_read == (node not in client.unread), "the lock must have each sound node that it could read"
        if is_read and chain.data is None:
            assert node in client.masters(), "only a write evicts data"
            assert not has_quorum, "a member without data must not become the focus"
