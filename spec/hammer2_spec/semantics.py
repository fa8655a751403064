"""Select which defects of the original are repaired: one named switch per repair.

``SEED`` is the original, bug for bug, and ``REPAIRED`` has every repair. Other values describe an implementation with
some repairs: ``parse("+majority_tid")``, ``parse("-fresh_focus")``. A file lists its repairs, with ``listed``, so that
a later repair cannot change its meaning.
"""

from typing import NamedTuple

from hammer2_spec.switches import chosen


class Semantics(NamedTuple):
    """One switch per repair, all off in the original. Each has a finding that describes the defect."""

    fresh_focus: bool = False
    """The previous focus is ignored (L394 does not clear it)."""

    sound_votes: bool = False
    """Only error-free masters count towards a quorum; an errored one's tid stays evidence (L422-428)."""

    majority_tid: bool = False
    """The tid that a majority of masters holds decides, not the highest one seen (L422)."""

    ranked_roots: bool = False
    """Of several super-roots the best one is the focus, not the last (L447)."""

    ranked_soft: bool = False
    """Of several soft masters or soft slaves the best one is the focus; nothing is asserted (L510, L520)."""

    honest_access: bool = False
    """Access is granted only through a focus that has no error and allows it (L434-446, L475, L497)."""

    no_focus_error: bool = False
    """A cluster without a focus has the error INCOMPLETE instead of none (L394, L543)."""

    no_pfs_root: bool = False
    """A cluster without a PFS belongs to the super-root topology and is served as such (L408)."""

    # The operations.

    failed_lock: bool = False
    """A failed lock returns an error and leaves nothing locked or referenced (L376, promised at L543-546)."""

    relocked_lookup: bool = False
    """A cluster that got its focus from a lookup without locks can be locked (L359)."""

    inode_tids: bool = False
    """An indirect block votes with the tid of its inode (L422, L474, L495)."""

    believed_lookups: bool = False
    """Lookups query only trusted members (L827, promised at L333)."""

    outvoted_members: bool = False
    """Members that disagree with the majority are removed instead of causing a panic (L863-867, L953-957)."""

    fresh_key_next: bool = False
    """key_next is computed only from members that found an element (L814, L869, L959).

    The caller's previous value is ignored. So is a member that found nothing, whose key_next wraps to 0.
    """

    stored_key_next: bool = False
    """The next step of a scan returns key_next (L961)."""

    kept_focus: bool = False
    """next and rename preserve the parent's focus, and rename also the cluster's (L905, L1040-1041)."""

    moved_parent: bool = False
    """When a parent slot moves to another block, the parent's focus moves along (L833, L928, L1006, L1050)."""

    followed_focus: bool = False
    """Among equal members, the focus follows the parent's or child's and stays (L857-861, L947-951, L1013, L1239)."""

    emptied_slot: bool = False
    """A slot whose chain was released is empty (L920-926)."""

    believed_writes: bool = False
    """Only writable members whose parent is present are modified (L638, L684, L1002, L1043)."""

    rechecked_write: bool = False
    """A write that fails on any member resolves again, and reports a lost quorum (L688, L638)."""

    tolerant_modsync: bool = False
    """modsync copies the edit to the members that can take it, and removes the others (L726-727, L734)."""

    own_identity: bool = False
    """The PFS identity of a root inode is never copied from node to node (L735)."""

    fresh_block_table: bool = False
    """A member whose data is no longer embedded gets an empty block table (L733-737)."""

    reported_create: bool = False
    """A failed creation is an error, of the member or of the call, instead of a panic (L1010, L1020)."""

    reported_delete: bool = False
    """A delete that could not be done on a quorum reports it (L1074-1077, L1085-1088)."""

    reported_rename: bool = False
    """A rename that did not reach a quorum returns an error (L1050-1058)."""

    whole_snapshot: bool = False
    """A snapshot is created on every node of the cluster, and failures are reported (L1135, L1157-1194)."""

    rechecked_child: bool = False
    """A child that was temporarily unlocked is resolved again (L1231-1234)."""

    valid_data: bool = False
    """Data is loaded only from trusted members; without one the callback gets an error (L1303-1311)."""

    reported_chain: bool = False
    """A cluster made of one chain has that chain's error, and then grants no access (L259-268)."""

    known_ddflag: bool = False
    """Copies, new elements and clusters of one chain know whether they are inodes (L256-266, L571-575, L988-1018)."""

    abstaining_members: bool = False
    """A member whose directory could not be read does not vote on its contents (L838-840, L932-934)."""

    parents_pfs: bool = False
    """A new element belongs to the PFS of its parent, not to that of the transaction (L986-991)."""

    uneven_clusters: bool = False
    """Members that the parent has no slot for are released or removed, not forgotten (L633, L913-962, L1002-1016)."""

    zero_filled: bool = False
    """A block that was never written is returned as zeros without a read (L1370-1371, promised at L1332-1336)."""

    carried_references: bool = False
    """When a slot gets another chain, all references of its cluster move to it (L833, L928, L1006, L1050)."""

    agreeing_parents: bool = False
    """parent() removes members that were concurrently moved to another directory from both clusters (L1229-1241)."""

    released_children: bool = False
    """parent() unlocks the child on all nodes before it locks the parent on any (L1218-1233)."""

    superroot_parents: bool = False
    """The parent of a PFS root belongs to the devices' super-roots, not to that PFS (L1216, L572)."""

    locked_superroot: bool = False
    """A snapshot locks the super-root before the root of the PFS that is below it (L1098, L1151)."""

    dated_snapshot: bool = False
    """The root of a snapshot has the tid of the source root, not that of an empty PFS (L1178-1201)."""

    searches_from_above: bool = False
    """A search that must ascend first releases all slots, then locks the directory on all nodes (L833, L928)."""

    counted_masters: bool = False
    """A quorum is a majority of the configured masters even if pfs_nmasters is lower than their number (L409)."""

    isolated_errors: bool = False
    """The accessors neither consult nor change a member that has an error (L118-133, L161-220)."""

    cleared_access: bool = False
    """Unlocking clears the flags of the decision together with the focus (L602-612)."""

    marked_nodes: bool = False
    """A write marks the nodes that lack it, and a mark counts as an error until a resync (promised at L1388-1413)."""

    kept_unreadable: bool = False
    """A member that a search cannot read stays in the parent, where its error excludes it (L838-840, L932-934)."""

    rejoined_scans: bool = False
    """next also asks the readable members that lack the scan's present element (L915-926)."""

    no_soft_fallback: bool = False
    """No other member stands in for a soft master after a failed write, or in a load before a vote (L505-514)."""

    replaced_focus: bool = False
    """A member that fails or is marked during a search or parent() decides nothing, even as the focus (L505-514)."""

    modified_parents: bool = False
    """create and rename first modify the parent, so that all unmarked nodes give it a new tid (L1002, L1043)."""

    checked_elements: bool = False
    """An insertion has failed on a node if it has given the element an error (L1006-1010, L1050-1058)."""

    withheld_writes: bool = False
    """A write under a parent goes to no node if too few are writable in both clusters (L638, L1043, L1085)."""


RESOLVE_REPAIRS = Semantics._fields[:8]
"""The switches of the decision for a given number of masters."""
IN_DIRECTORIES = ("replaced_focus", "modified_parents", "checked_elements", "withheld_writes")
"""The repairs that 0.12.0 lacks. A set without any of them keeps the faults, cases and rules of that release."""
ACROSS_CALLS = ("marked_nodes", "kept_unreadable", "rejoined_scans", "no_soft_fallback", *IN_DIRECTORIES)
"""The repairs whose absence only sequences of calls have shown. A contract that needs one of them names it."""

SEED = Semantics()
REPAIRED = Semantics(*[True] * len(Semantics._fields))
BASES = {"seed": SEED, "repaired": REPAIRED}

_STORED_SETS = {"repaired": 43, "repaired-2": 46, "repaired-3": 50}
"""The names in files up to 0.11.0, each with its number of leading switches. New switches are appended."""


def repairs_of(semantics: Semantics) -> tuple[str, ...]:
    """Return the switches that are on."""
    return tuple(name for name, on in zip(Semantics._fields, semantics, strict=True) if on)


def is_repaired(semantics: Semantics) -> bool:
    """Return whether this is ``repaired``, or a set of repairs that a stored file may name."""
    return semantics == REPAIRED or frozenset(repairs_of(semantics)) in map(_stored_set, _STORED_SETS)


def repairs_directories(semantics: Semantics) -> bool:
    """Return whether any repair of ``IN_DIRECTORIES`` is on."""
    return any(getattr(semantics, name) for name in IN_DIRECTORIES)


def keeps_one_file(semantics: Semantics) -> bool:
    """Return whether a set has every repair that the theorem's steps on one file need."""
    return semantics._replace(**dict.fromkeys(IN_DIRECTORIES, True)) == REPAIRED


def all_but(*repairs: str) -> Semantics:
    """Return the set that lacks only these repairs."""
    return REPAIRED._replace(**dict.fromkeys(repairs, False))


def parse(text: str) -> Semantics:
    """Parse a named set, optionally followed by switches: ``original,+majority_tid``, ``repaired,-fresh_focus``.

    Without a set, ``+name`` adds to ``original`` and ``-name`` removes from ``repaired``, and all signs must be equal.
    Raises ValueError, which names the offending word.
    """
    return _parse(text, frozenset(Semantics._fields))


def parse_stored(text: str) -> Semantics:
    """Parse the text of a file. There, ``repaired`` and ``-name`` refer to the repairs that 0.11.0 meant by them."""
    return _parse(text, _stored_set("repaired"))


def _stored_set(name: str) -> frozenset[str]:
    return frozenset(Semantics._fields[: _STORED_SETS[name]])


def _parse(text: str, repaired: frozenset[str]) -> Semantics:
    bases = {name: _stored_set(name) for name in _STORED_SETS}
    bases |= {"original": frozenset(), "seed": frozenset(), "repaired": repaired}
    on = chosen(text, Semantics._fields, bases, "original")
    return Semantics(*(name in on for name in Semantics._fields))


def semantics_of(value: object) -> Semantics:
    """Accept a Semantics, or a text for ``parse``. Raises TypeError or ValueError."""
    if isinstance(value, Semantics):
        return value
    if isinstance(value, str):
        return parse(value)
    raise TypeError(f"semantics must be a Semantics or a name such as 'original', not {value!r}")


def describe(semantics: Semantics) -> str:
    """Return a short text that ``parse`` reads back as this value. It is for people; a file gets ``listed``."""
    removed = [f"-{name}" for name in Semantics._fields if not getattr(semantics, name)]
    return min(listed(semantics), ",".join(["repaired", *removed]), key=len)


def listed(semantics: Semantics) -> str:
    """Return the text for a file, which names each repair."""
    return ",".join(f"+{name}" for name in repairs_of(semantics)) or "seed"
