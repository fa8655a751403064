"""What each part of ``heal`` needs, and what it achieves. z3 proves these lemmas, and ``heal`` from them.

As with the invariant, a mistake in a lemma can make the proof fail, but cannot make it pass.
"""

from typing import Any, NamedTuple

from hammer2_proofs.theorem.faults import FAULTS, Fault
from hammer2_proofs.theorem.media import BLANK, EPOCH, ROOT
from hammer2_proofs.theorem.theorem import Client


class Outline(NamedTuple):
    """All that a part can change, and that ``heal`` or liveness.py can see. The tuples have an item for each node."""

    marks: set[int]
    unflushed: set[int]
    dropped: set[int]
    tid: int
    is_new: bool
    roots: tuple[int, ...]
    volumes: tuple[int, ...]
    disks: tuple[int, ...]
    broken: set[int]
    """The nodes that have had a fault in this part."""
    remounted: set[int]


def outline_of(client: Client) -> Outline:
    """Return a copy of the present one. No part changes the other group."""
    nodes, pfs = client.nodes, client.nodes.pfs
    notes = [noted & set(nodes.slots) for noted in (pfs.behind, pfs.unflushed, pfs.dropped)]
    roots, disks = tuple(nodes.root_tid(node) for node in nodes.slots), tuple(disk.tid for disk in nodes.disks)
    record = nodes.having(*FAULTS), set(nodes.remounted)
    return Outline(notes[0], notes[1], notes[2], pfs.tid, pfs.is_new, roots, tuple(nodes.volume_tids), disks, *record)


def adopt(client: Client, after: Outline) -> None:
    """Act as if a part had ended with this outline."""
    nodes, pfs = client.nodes, client.nodes.pfs
    for own, new in ((pfs.behind, after.marks), (pfs.unflushed, after.unflushed), (pfs.dropped, after.dropped)):
        own.difference_update(nodes.slots)
        own.update(new)
    pfs.tid, pfs.is_new = after.tid, after.is_new
    nodes.remounted.update(after.remounted)
    for node in nodes.slots:
        root, disk = nodes.directories[node][ROOT], nodes.disks[node]
        root.entry, nodes.volume_tids[node] = root.entry._replace(tid=after.roots[node]), after.volumes[node]
        nodes.disks[node] = disk._replace(tids=(after.disks[node], *disk.tids[1:]))
        if node in after.broken:
            nodes.faults[node].add(Fault.DISCONNECT)


# What the parts need. These are the calls that the steps of recovery.py make.


def may_store(client: Client, disks: Any, pfs: Any, is_soft: bool) -> None:
    """Check the arguments of ``store``."""
    may_mount(client, disks, pfs, is_soft, set())
    assert client.is_soft or pfs.tid % EPOCH <= EPOCH - 2, "heal must not flush without a tid"


def may_resync(client: Client, disks: Any, pfs: Any, slot: int) -> None:
    """Check the arguments of ``resync``."""
    may_store(client, disks, pfs, client.is_soft)
    assert slot in client.nodes.slots, "a call must name a node"


def may_mount(client: Client, disks: Any, pfs: Any, is_soft: bool, absent: set[int]) -> None:
    """Check the arguments of ``mount``."""
    assert disks is client.nodes, "heal must pass on its disks"
    assert pfs is client.nodes.pfs, "heal must pass on its PFS"
    assert is_soft == client.is_soft, "heal must stay in its group"
    assert absent <= set(client.nodes.slots), "a call must name a node"


def may_read_roots(client: Client, disks: Any, slots: set[int]) -> None:
    """Check the arguments of ``read_roots``."""
    assert disks is client.nodes, "heal must pass on its disks"
    assert slots <= client.nodes.pfs.behind & set(client.nodes.slots), "heal must not remount an unmarked node"


# What they achieve. Each lemma gets the part's last argument, and its result.


def has_stored(client: Client, before: Outline, after: Outline, _is_soft: bool, error: int) -> None:
    """A store marks only broken nodes."""
    has_spared(client, before, after, set())
    assert not after.remounted, "a flush must remount nothing"
    assert (error == 0) == client.is_quorum(client.masters - after.marks), "a flush needs only a quorum"
    assert error or not after.unflushed, "a flush must leave no write unflushed"


def has_resynced(client: Client, before: Outline, after: Outline, slot: int, error: int) -> None:
    """A source that works is enough for a node that works."""
    has_spared(client, before, after, {slot})
    assert after.remounted <= {slot}, "a resync must remount only its node"
    assert error or slot not in after.marks, "a resync must unmark its node, or fail"
    if client.masters - after.marks - after.broken - {slot} and slot not in after.broken:
        assert not error, "one sound source must be enough for a resync"


def has_read_roots(client: Client, before: Outline, after: Outline, slots: set[int], tids: dict[int, int]) -> None:
    """Each node that works shows its disk."""
    has_spared(client, before, after, set())
    assert after.tid % EPOCH == before.tid % EPOCH, "a read must take no tid"
    assert slots - after.broken <= after.remounted <= slots, "exactly the given nodes must be asked"
    assert [*tids] == sorted(after.remounted), "each root must be returned"
    for node in sorted(after.remounted):
        assert tids[node] == after.roots[node] == after.disks[node], "a root has the tid of its disk"
        assert before.disks[node] != BLANK or tids[node] == BLANK, "a read must fill no disk"


def roots_of(after: Outline) -> dict[int, int]:
    """Return the result of ``read_roots``."""
    return {node: after.roots[node] for node in sorted(after.remounted)}


def has_mounted(client: Client, before: Outline, after: Outline, absent: set[int], error: int) -> None:
    """If enough filled masters work, the one with the highest root is unmarked afterwards, or else it is broken."""
    has_kept_the_disks(client, before, after)
    asked, unmarked = client.masters - absent, client.masters - after.marks
    assert (error == 0) == bool(unmarked), "a mount must succeed exactly if it unmarks a master"
    assert after.dropped <= before.dropped | before.unflushed, "a mount can drop only unflushed writes"
    assert not after.unflushed, "a mount must leave no write unflushed"
    assert client.is_soft or error or after.tid % EPOCH == 0, "a mount must begin an epoch"
    is_first = not client.is_soft and before.tid == 0 and all(tid == BLANK for tid in before.disks)
    if is_first and not absent and not after.broken and client.nmasters <= len(client.masters):
        assert not error, "new disks must be mounted"
    working = asked - after.broken
    if client.can_mount({node for node in working if before.disks[node] != BLANK}):
        for node in sorted(working - unmarked):
            assert any(after.roots[other] > after.roots[node] for other in asked), "only an older master stays marked"


def has_spared(client: Client, before: Outline, after: Outline, repaired: set[int]) -> None:
    """Only a fault adds a mark, no write is dropped, and at most one tid is taken."""
    has_kept_the_disks(client, before, after)
    assert before.marks - repaired <= after.marks <= before.marks | after.broken, "only a fault may change a mark"
    assert after.dropped == before.dropped, "only a mount may drop a write"
    assert after.unflushed <= before.unflushed, "the recovery must make no write"
    assert client.is_soft or after.tid % EPOCH <= before.tid % EPOCH + 1, "a call may take only one tid"


def has_kept_the_disks(client: Client, before: Outline, after: Outline) -> None:
    """Only a fault makes a disk blank, and soft masters use no tid of the PFS."""
    assert not client.is_soft or after.tid == before.tid, "soft masters must leave the tid of the masters alone"
    for node in client.nodes.slots:
        assert after.disks[node] != BLANK or before.disks[node] == BLANK or node in after.broken, "a disk stays filled"
