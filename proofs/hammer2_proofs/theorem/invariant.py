"""Why the theorem holds: the start has these properties, and each step keeps them.

A mistake here can make the proof fail, but cannot make it pass. Apart from the order of the keys, no line relates the
entries in two places to each other. That is why a few places stand for a directory of any size.
"""

from typing import Any

from hammer2_proofs.theorem.media import (
    BLANK,
    DIRECTORIES,
    EPOCH,
    KINDS,
    RETIRED_DIRECTORY,
    Entry,
    Record,
    State,
)
from hammer2_proofs.theorem.theorem import Certainty, Client
from hammer2_spec.vocabulary import CLUSTER_WROK, KEY_MAX, ChainFlag, Error, PfsType


def check_invariant(client: Client) -> None:
    """Check the reasons, between two steps."""
    check_constants(client)
    check_disks(client)
    check_epochs(client)
    check_reports(client)
    check_sound_nodes(client)
    for node in client.nodes.slots:
        check_directories(client, node)
        check_file(client, node)
    check_kept_cluster(client)
    if client.directory is not None:
        check_directory_lock(client)
    if client.file is not None:
        check_file_lock(client)
    else:
        assert not client.is_found, "only a locked file can be part of a scan"
        assert not client.has_second_reference, "only a locked file has a second reference"


def check_constants(client: Client) -> None:
    """The port has the client's roles and count."""
    nodes, places = client.nodes, client.nodes.places
    assert client.masters, "there must be a master"
    assert nodes.pfs.nmasters == client.nmasters, "the stored count of masters must not change"
    for node in nodes.slots:
        is_master = nodes.pfs.types[node] in (PfsType.MASTER, PfsType.SOFT_MASTER)
        assert is_master == (node in client.masters), "a role must not change"
    assert nodes.kind in KINDS.values(), "an inode has only one size"
    assert all(error > 0 for error in nodes.errors), "a failed call must return an error"
    assert all(0 <= place.key <= KEY_MAX for place in places), "a key has 64 bits"
    assert all(places[number - 1] < places[number] for number in range(1, len(places))), "the places must ascend"


def every_mount_hears(client: Client, nodes: set[int]) -> bool:
    """Return whether the voters of each mount include one of these nodes. Two quorums always meet."""
    return nodes <= client.masters and (client.is_quorum(nodes) or nodes == client.masters)


def has_reached(client: Client, node: int, tid: int) -> bool:
    """Return whether a node has at least this tid whenever it can vote. A blank disk cannot."""
    return all(disk.tid == BLANK or disk.tid >= tid for disk in client.nodes.versions(node))


def check_disks(client: Client) -> None:
    """Each mount hears a master that outranks all disks which must not return."""
    nodes = client.nodes
    assert 0 <= client.durable_time < nodes.time, "time must pass"
    assert all(tid >= BLANK for tid in nodes.volume_tids), "a volume has a tid"
    stored_on = {node for node in client.masters if has_reached(client, node, client.durable_tid)}
    assert every_mount_hears(client, stored_on), "a quorum must have stored the durable content"
    disks, blank = nodes.all_versions(), nodes.blank_disk()
    for disk in disks:
        assert disk.time < nodes.time, "time must pass"
        if disk.tid <= BLANK:
            assert (disk.tids, disk.entries) == (blank.tids, blank.entries), "only a blank disk has no tid"
        else:
            assert disk.tid < client.durable_tid or client.may_return(disk), "an old disk must be outranked"
        for other in disks:
            if disk.tid == other.tid:
                assert (disk.tids, disk.entries) == (other.tids, other.entries), "equal roots must have equal trees"


def check_epochs(client: Client) -> None:
    """Each mount hears a master that has promised the last epoch, so it passes all tids."""
    nodes = client.nodes
    if client.is_soft:  # it reads all soft masters instead
        for slave in sorted(set(nodes.slots) - client.masters):
            for disk in nodes.versions(slave):
                assert any(has_reached(client, node, disk.tid) for node in client.masters), "no slave may be ahead"
        return
    first = client.epoch * EPOCH
    last, tid = first + EPOCH - 1, nodes.pfs.tid
    assert client.flushes <= EPOCH - 1, "an epoch has a last tid"
    assert all(disk.tid <= last for disk in nodes.all_versions()), "the epoch of each disk must be promised"
    last_voters = {node for node in client.masters if has_promised(client, node, first)}
    assert every_mount_hears(client, last_voters), "a quorum must have promised the last epoch"
    for node in sorted(client.sound):
        assert first <= nodes.disks[node].tid <= tid <= first + client.flushes, "the next flush must get a new tid"


def has_promised(client: Client, node: int, tid: int) -> bool:
    """A blank disk learns the epoch from the root that fills it."""
    is_blank = client.nodes.disks[node].tid == BLANK
    return client.nodes.volume_tids[node] >= tid or (is_blank and has_reached(client, node, tid))


def check_reports(client: Client) -> None:
    """The port knows of each change that no quorum has stored."""
    pfs = client.nodes.pfs
    for noted, certainty in ((pfs.unflushed, client.unflushed), (pfs.dropped, client.dropped)):
        assert noted or certainty < Certainty.YES, "the port must note an unflushed change"
        assert certainty or not noted, "the port must note no other"


def version(entry: Entry | None) -> tuple[int, bool] | None:
    """Return what decides a block's tid after the next flush."""
    return None if entry is None else (entry.tid, entry.is_modified)


def versions(client: Client, node: int) -> list[tuple[int, bool] | None]:
    """Return those of a node's directories and files."""
    directories = [client.nodes.directories[node][number].entry for number in DIRECTORIES]
    return [version(entry) for entry in [*directories, *client.nodes.tables[node]]]


def check_sound_nodes(client: Client) -> None:
    """The sound nodes have the highest tid of all disks, and the next flush stores the same on all of them."""
    nodes = client.nodes
    for node in sorted(client.sound):
        disk = nodes.disks[node]
        assert node not in nodes.lost, "a sound node must have its memory"
        assert client.may_return(disk), "the disk of a sound node must be one that may return"
        assert all(other.tid <= disk.tid for other in nodes.all_versions()), "a sound node must have the highest tid"
        assert disk.tid > BLANK, "a sound node must be filled"
        assert disk.tid >= client.durable_tid, "a sound node must have stored the durable content"
        assert nodes.late_writes[node] is None, "a sound node has no late write"
        for number in DIRECTORIES:
            assert nodes.directories[node][number].entry.tid == disk.tids[number], "a directory has its disk's tid"
        for place, entry, stored in zip(nodes.places, nodes.tables[node], disk.entries, strict=True):
            if entry is not None and stored is None:
                assert nodes.directories[node][place.directory].entry.is_modified, "an insertion modifies its table"
        assert node in client.masters or not nodes.changed_directories(node), "a flush must not pass over a slave"
        for other in sorted(client.sound):
            assert other >= node or versions(client, node) == versions(client, other), "a block must have one tid"


def member(cluster: Any, node: int) -> Any:
    """Return a node's chain in a cluster that may not exist."""
    return None if cluster is None else cluster.array[node].chain


def check_chain(record: Record, locked: Any) -> None:
    """A chain shows its record. Only the members of a locked cluster are locked, loaded, or unreadable."""
    chain = record.chain
    assert (chain.refs, chain.locks) == (record.references, record.locks), "a chain must show its locks"
    assert (chain.bref.mirror_tid, chain.flags == ChainFlag.MODIFIED) == version(record.entry), "and its version"
    assert record.locks == int(chain is locked), "exactly the members must be locked"
    if record.state is State.RETIRED:
        assert chain.error == Error.IO, "a retired chain must keep its error"
        assert chain.data is None, "a retired chain has no data"
    elif not record.locks:
        assert chain.data is None, "an unlocked chain has no data"
        assert not chain.error, "an unlocked chain has no error"


def check_directories(client: Client, node: int) -> None:
    """The locked cluster has the node's chain of the client's directory, or a retired one."""
    records, locked = client.nodes.directories[node], member(client.directory, node)
    for record in records:
        check_chain(record, locked)
        if record.locks and node in client.sound:
            assert record.place in (client.number, RETIRED_DIRECTORY), "a sound node must have the client's directory"
        assert not record.locks or record.chain.error or record.chain.data is not None, "a directory must be loaded"


def check_file(client: Client, node: int) -> None:
    """Only the kept cluster and the locked one refer to a file, and to the same one."""
    nodes, file = client.nodes, client.nodes.older_files[node]
    kept, locked = member(client.kept, node), member(client.file, node)
    assert kept is (None if file is None else file.chain), "the kept cluster must have the referenced file"
    assert locked is None or locked is kept, "the locked file must be the kept one"
    if file is None:
        return
    check_chain(file, locked)
    second = int(locked is not None and client.has_second_reference)
    assert file.references == 1 + file.locks + second, "each reference of a cluster must hold one of each member"
    assert (file.chain.bref.type, file.chain.bytes) == nodes.kind, "a file must keep its type and size"
    assert file.chain.bref.key == nodes.places[file.place].key, "a file must have the key of its place"
    if file.state is State.ATTACHED:
        assert file.chain.parent is nodes.directories[node][nodes.places[file.place].directory].chain, "its parent"
        for place, entry in enumerate(nodes.tables[node]):
            assert node in nodes.lost or place != file.place or entry == file.entry, "a table must have its file"
    elif file.state is State.RETIRED:
        assert file.chain.parent is nodes.directories[node][RETIRED_DIRECTORY].chain, "a retired parent"
    else:
        assert file.chain.parent is None, "a deleted file has no parent"
    assert file.chain.data is None or len(file.chain.data) == nodes.kind.bytes, "data must have the size of its file"


def check_kept_cluster(client: Client) -> None:
    """The kept cluster has the same file on all sound nodes that it does not lack."""
    nodes = client.nodes
    if client.kept is None:
        assert client.file is None, "the locked file must be the kept one"
        return
    assert client.masters & {*client.kept.members()}, "a search must have found a master"
    for node in sorted(client.sound):
        file = nodes.older_files[node]
        is_present = file is not None and file.state is not State.RETIRED
        assert is_present == (node not in client.unkept), "the kept cluster must have each sound node"
        if is_present:
            assert nodes.content(file) == client.content, "the kept file must have the last write"
            assert file.state is (State.DETACHED if client.is_deleted else State.ATTACHED), "it must stand or not"
            assert client.is_deleted or file.place == client.place, "it must stand in its place"
            for other in sorted(client.sound - client.unkept):
                if other < node:
                    assert version(file.entry) == version(nodes.older_files[other].entry), "a file must have one tid"


def check_vote(client: Client, cluster: Any, unread: set[int]) -> None:
    """The last vote of a locked cluster is still good enough, although nodes may have been marked since."""
    assert client.masters & {*cluster.members()}, "a locked cluster must have a master"
    assert cluster.focus is None or cluster.focus in client.masters, "a slave is no focus"
    if client.able(unread):
        assert cluster.flags & CLUSTER_WROK, "a quorum must have access"
        assert not cluster.error, "a quorum must have no error"


def check_directory_lock(client: Client) -> None:
    """The locked directory has each sound node that it could read."""
    nodes, directory = client.nodes, client.directory
    check_vote(client, directory, client.unlisted)
    if not nodes.pfs.behind and client.able(client.unlisted):
        assert directory.focus in client.able(client.unlisted), "the focus must be readable"
    for node in sorted(client.sound):
        chain = member(directory, node)
        is_read = chain is not None and not chain.error
        assert is_read == (node not in client.unlisted), "the directory must have each node that it could read"


def check_file_lock(client: Client) -> None:
    """The locked file has each sound node that it could read, and its focus has the last write."""
    nodes, file, block = client.nodes, client.file, client.nodes.block_of(client.content)
    check_vote(client, file, client.unread)
    assert file.refs == 1 + int(client.has_second_reference), "a cluster must count its references"
    assert file.error or file.member(file.focus).data == block, "the focus must have the last write"
    for node in sorted(client.sound):
        chain = member(file, node)
        assert chain is member(client.kept, node), "a sound member must stay"
        is_read = chain is not None and not chain.error
        assert is_read == (node not in client.unread), "the lock must have each sound node that it could read"
        if is_read and chain.data is None:
            assert node in client.masters, "only a write evicts data"
            assert not client.able(client.unread), "a member without data must not become the focus"
        elif is_read:
            assert chain.data == block, "a member must have the last write"
        elif chain is not None and chain.data is not None:
            assert not chain.flags & ChainFlag.MODIFIED, "junk must not be stored"
    if client.is_found:
        for node in sorted(file.members()):
            assert nodes.older_files[node].place == client.place, "the members of a scan must have one key"
            assert nodes.older_files[node].state is not State.RETIRED, "the members of a scan must not be retired"
