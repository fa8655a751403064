"""The searches and the writes of the theorem. steps.py says when each is possible.

After a refusal in a directory, the client unlocks everything, as callers.py does.
"""

from typing import Any

from hammer2_plain import accessors, ascent, locking, lookups, topology, writes
from hammer2_plain.structures import Blockref
from hammer2_proofs.theorem.faults import Fault
from hammer2_proofs.theorem.media import EMPTY
from hammer2_proofs.theorem.theorem import Certainty, Client
from hammer2_spec.vocabulary import Lookup

# Locks and searches


def lock_directory(client: Client, number: int) -> None:
    """Lock a copy of a directory's cluster."""
    client.directory = lookups.lookup_init(client.nodes, client.nodes.inodes[number], flags=0)
    client.number, client.unlisted = number, set()
    client.note_faults()
    require_access(client, client.directory, client.unlisted, "a lock")


def look_up(client: Client, key_beg: int, key_end: int) -> None:
    """Find and lock the first file in a range of keys."""
    client.file, key_next = lookups.lookup(client.nodes, client.directory, 0, key_beg, key_end, flags=0)
    end_search(client, key_next, key_beg, key_end)


def scan_on(client: Client, key_end: int) -> None:
    """Go from a file that was found to the next one, also after a write, a delete or a new lock of the directory."""
    previous, key_beg = client.file, client.nodes.places[client.place].key + 1
    client.file, key_next = lookups.next(client.nodes, client.directory, previous, 0, 0, key_end, flags=0)
    if client.file is None and client.has_second_reference:
        locking.drop(client.nodes, previous)
        client.has_second_reference = False
    end_search(client, key_next, key_beg, key_end)


def end_search(client: Client, key_next: int, key_beg: int, key_end: int) -> None:
    """A failed read costs a node its vote under this lock, and nothing else."""
    place = require_answer(client, client.file, key_next, key_beg, key_end)
    client.is_found = place is not None
    if place is not None:
        keep(client, place, client.expected[place], lacking=client.unlisted)
        end_lock(client)
    if client.directory.error:
        unlock_all(client)


def peek(client: Client, key_beg: int, key_end: int) -> None:
    """Ask for the first file in a range, without locking it."""
    found, key_next = lookups.lookup(client.nodes, client.directory, 0, key_beg, key_end, Lookup.NOLOCK)
    require_answer(client, found, key_next, key_beg, key_end)
    if found is not None:
        require_access(client, found, client.unlisted, "a search")
        if not found.error:
            require_kind(client, found)
        locking.drop(client.nodes, found)
    if client.directory.error:
        unlock_all(client)


def require_kind(client: Client, file: Any) -> None:
    """Check the type and the size that the accessors report."""
    kind = client.nodes.kind
    assert accessors.type(file) == kind.type, "a file must have its type"
    assert not accessors.need_resize(file, kind.bytes), "a file must have its size"
    assert accessors.need_resize(file, 2 * kind.bytes), "a file must have no other size"


def require_answer(client: Client, found: Any, key_next: int, key_beg: int, key_end: int) -> int | None:
    """Check the result of a search, and return the place that it has found."""
    client.note_faults()
    if found is None or not client.nodes.having(Fault.DISCONNECT):  # otherwise the file's own vote decides
        require_access(client, client.directory, client.unlisted, "a search")
    place: int | None = client.nodes.first_place(client.expected, client.number, key_beg, key_end)
    if found is None:
        assert client.directory.error or place is None, "a search must not skip an entry"
        return None
    assert not client.directory.error, "a refused search must find nothing"
    assert place is not None, "a search must not find an entry that does not stand"
    key = client.nodes.places[place].key
    assert found.error or accessors.bref(found).key == key, "a search must find the first entry"
    assert key_next == key + 1, "a search must return the key behind its entry"
    return place


def keep(client: Client, place: int, content: Any, lacking: set[int]) -> None:
    """Keep a copy of the locked file's cluster, in place of the last one."""
    if client.kept is not None:
        forget(client)
    client.kept, client.unkept = locking.copy(client.nodes, client.file), set(lacking)
    client.place, client.content, client.is_deleted = place, content, False


def forget(client: Client) -> None:
    """Release the kept cluster."""
    locking.drop(client.nodes, client.kept)
    client.kept = None


def lock_kept(client: Client) -> None:
    """Lock the kept file, which may have been deleted or moved, and may be from before a resync or a mount."""
    client.file = lookups.lookup_init(client.nodes, client.kept, flags=0)
    end_lock(client)


def parent(client: Client) -> None:
    """Go from a file to its directory. This locks the file again."""
    client.directory = ascent.parent(client.nodes, client.file)
    client.number, client.unlisted = client.nodes.places[client.place].directory, set(client.unkept)
    end_lock(client)
    if client.directory.error:
        assert not client.able(client.unlisted | client.unread), "parent must succeed if a quorum is sound"
        unlock_all(client)
    else:
        require_access(client, client.directory, client.unlisted, "parent")


def end_lock(client: Client) -> None:
    """End a lock of the file."""
    client.note_faults()
    client.unread = client.unkept | client.nodes.having(Fault.LOAD, Fault.CHECK)
    require_access(client, client.file, client.unread, "a lock")


def require_access(client: Client, cluster: Any, unread: set[int], call: str) -> None:
    """Check the last vote of a cluster."""
    has_access = cluster is not None and not cluster.error
    assert has_access == bool(client.able(unread)), f"{call} must succeed exactly if a quorum is sound"
    assert not has_access or cluster.focus in client.able(unread), f"after {call}, the focus must be a sound master"


def read(client: Client) -> None:
    """Read the locked file."""
    if client.file.error:
        assert not client.able(client.unread), "a read must succeed if a quorum is sound"
    else:
        data: Any = accessors.rdata(client.file)
        assert data == client.nodes.block_of(client.content), "a read must return the last write"


def add_reference(client: Client) -> None:
    """Take a second reference to the locked file's cluster, until its unlock."""
    locking.ref(client.nodes, client.file)
    client.has_second_reference = True


def unlock(client: Client) -> None:
    """Release the file."""
    locking.unlock(client.nodes, client.file)
    if client.has_second_reference:
        locking.drop(client.nodes, client.file)
    client.file, client.is_found, client.has_second_reference = None, False, False


def unlock_directory(client: Client) -> None:
    """Release the directory."""
    lookups.lookup_done(client.nodes, client.directory)
    client.directory = None


def unlock_all(client: Client) -> None:
    """Release both."""
    if client.file is not None:
        unlock(client)
    unlock_directory(client)


# Writes


def write(client: Client, content: bytes) -> None:
    """Prepare the members, edit the focus, and copy the edit. More faults may come before the copy."""
    nodes, tried = client.nodes, client.able(client.unread)
    error = writes.modify(nodes, client.file, flags=0)
    end_write(client, with_room(client, tried), error, "modify")
    if error:
        return

    data: Any = accessors.wdata(client.file)
    data[:] = nodes.block_of(content)
    edited = nodes.owners_of(data)
    nodes.wait(Fault.DISCONNECT)
    for node in sorted(client.sound - edited):
        nodes.evict(node)
    client.note_faults()

    error = writes.modsync(nodes, client.file)
    tried = client.able(client.unread)
    if tried:
        client.sound -= nodes.having(Fault.EVICT)  # they have no data to copy the edit into
    if end_write(client, tried | edited, error, "modsync"):  # without a quorum, only the client's own edit is made
        client.content = content
        if not client.is_deleted:
            client.expected[client.place] = content
    if error:
        client.is_found = False


def create(client: Client, key: int) -> None:
    """Create an empty file at a free key."""
    nodes, tried = client.nodes, client.able(client.unlisted)
    error, client.file = topology.create(nodes, client.directory, None, key, 0, nodes.kind.type, nodes.kind.bytes, 0)
    tried = with_room(client, tried)
    if end_all_or_nothing(client, tried, error, "create"):
        keep(client, nodes.place_of(client.number, key), EMPTY, lacking=set(nodes.slots) - client.sound)
        client.expected[client.place], client.unread = EMPTY, set()
    end_call(client, error, "create")


def delete(client: Client) -> None:
    """Delete the locked file."""
    assert topology.delete(client.nodes, None, client.file, flags=0), "a delete without a directory must be refused"
    tried = client.able(client.unlisted | client.unread)
    error = topology.delete(client.nodes, client.directory, client.file, flags=0)
    if end_write(client, with_room(client, tried), error, "delete"):
        client.expected[client.place], client.is_deleted = None, True
    end_call(client, error, "delete")


def rename(client: Client, key: int) -> None:
    """Attach the deleted file at a free key."""
    tried = client.able(client.unlisted | client.unread)
    error = topology.rename(client.nodes, client.directory, client.file, 0, Blockref(key=key))
    tried = with_room(client, tried)
    took = takers(client, tried, error, "rename")
    if error:  # the quorum may have been lost before the insertion
        took &= client.nodes.with_an_attached_file()
    if took:
        client.sound = took
        note_name(client, client.number, key)
    else:
        excuse_the_others(client, tried)
    end_call(client, error, "rename")


def attach(client: Client, key: int) -> None:
    """Do the same with ``create``, which undoes a refused insertion."""
    nodes, tried = client.nodes, client.able(client.unlisted | client.unread)
    error, _ = topology.create(nodes, client.directory, client.file, key, 0, nodes.kind.type, nodes.kind.bytes, 0)
    if end_all_or_nothing(client, with_room(client, tried), error, "create"):
        note_name(client, client.number, key)
    end_call(client, error, "create")


def move(client: Client, number: int, key: int) -> None:
    """Give the locked file a free key in either directory, and go on in that one. It gets a cluster of its own."""
    nodes, source = client.nodes, client.directory
    target = lookups.lookup_init(nodes, nodes.inodes[number], flags=0)
    client.note_faults()
    tried = client.able(client.unlisted | client.unread)
    if target is None:
        assert not tried, "a lock must succeed exactly if a quorum is sound"
        unlock_all(client)
        return

    error = topology.move(nodes, source, target, client.file, 0, Blockref(key=key))
    client.sound -= nodes.having(Fault.SEARCH)  # the undo has not found the old place
    if end_all_or_nothing(client, with_room(client, tried), error, "move"):
        require_access(client, source, set(), "move")
        require_access(client, target, set(), "move")
        client.expected[client.place] = None
        note_name(client, number, key)
    if number == client.number:
        lookups.lookup_done(nodes, target)
    else:
        lookups.lookup_done(nodes, source)
        client.directory, client.number, client.unlisted = target, number, nodes.having(Fault.LIST)
    end_call(client, error, "move")


def note_name(client: Client, number: int, key: int) -> None:
    """The kept file stands in a new place."""
    client.place, client.is_deleted, client.is_found = client.nodes.place_of(number, key), False, False
    client.expected[client.place] = client.content


def with_room(client: Client, tried: set[int]) -> set[int]:
    """Return the nodes on which a write may begin. None if too few have room, so that no node may be marked."""
    able: set[int] = tried - client.nodes.having(Fault.NO_ROOM)
    return able if client.is_quorum(able) else set()


def end_write(client: Client, tried: set[int], error: int, call: str) -> bool:
    """Return whether a write stands. It does so if a sound master took it, and then the others have missed it."""
    took = takers(client, tried, error, call)
    if took:
        client.sound = took
    return bool(took)


def end_all_or_nothing(client: Client, tried: set[int], error: int, call: str) -> bool:
    """Return whether a write stands that is undone after a refusal."""
    took = takers(client, tried, error, call)
    if error:
        excuse_the_others(client, tried)
        for node in sorted(client.sound):
            assert client.nodes.contents(node) == client.expected, f"a refused {call} must be undone"
    else:
        client.sound = took
    return not error


def takers(client: Client, tried: set[int], error: int, call: str) -> set[int]:
    """Return the sound masters that took a write, and check its result."""
    client.note_faults()
    took: set[int] = (tried & client.sound) - client.nodes.having(Fault.FULL)
    assert (error == 0) == client.is_quorum(took), f"{call} must succeed exactly if a quorum is sound"
    if tried:
        client.unflushed = max(client.unflushed, Certainty.YES if took else Certainty.PERHAPS)
    return took


def excuse_the_others(client: Client, tried: set[int]) -> None:
    """A refused insertion may give a directory a new tid, so a node that took no part may be marked."""
    if tried:
        client.sound -= client.nodes.pfs.behind - tried


def end_call(client: Client, error: int, call: str) -> None:
    """After a write in a directory, the client can go on with both clusters, unless it was refused."""
    if error:
        unlock_all(client)
    else:
        require_access(client, client.directory, client.unlisted, call)
        require_access(client, client.file, client.unread, call)
