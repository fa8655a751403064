"""Resynchronization below the root: a pass makes one target's tree equal to a snapshot, subtree by subtree.

The tree has a root, directories and leaves. An element's tid is that of the last write below it, so equal tids certify
equal subtrees and a pass can skip them (L1411-1413). However, the chain layer raises the tids of a copied leaf's
ancestors when it flushes. After an interrupted pass, a directory can therefore have the snapshot's tid and a stale
leaf. To prevent this, an element carries a durable mark until its whole subtree is copied, and a marked element
certifies nothing.

The front end keeps writing during a pass, and one write may change several leaves. A leaf's content is the number of
the write that produced it. The history records the leaves of each write, which determines every version.

``m`` is the setup, ``s`` the state, and ``e`` the index of an element; the root is 0. An action returns the next state,
or None if it is not enabled.
"""

from typing import NamedTuple

from hammer2_models.transition_system import replaced


class Element(NamedTuple):
    """An element of the target's tree, in memory and on its disk.

    Attributes:
        tid: the tid of the last write in its subtree.
        content: for a leaf, the write that produced its data, or MIXED.
        mark: whether it is being copied.
        durable_tid: the same on the disk.
        durable_content: the same on the disk.
        durable_mark: the same on the disk.
    """

    tid: int = 0
    content: int = 0
    mark: bool = False
    durable_tid: int = 0
    durable_content: int = 0
    durable_mark: bool = False


class Tree(NamedTuple):
    """The target's tree, and the version on the other nodes.

    Attributes:
        elements: the target's tree: the root, the directories, the leaves.
        tids: the number of tids assigned, which is also the other nodes' version.
        history: for each tid, one bit for each leaf that it wrote, lowest tid first.
        astray: the tid of a write that a recovery abandoned, held only by the target or a lost source; 0: none.
        eligible: whether the target accepts new writes.
        pending: the leaves, one bit each, that the pending write has yet to change on the target.
        syncing: a pass is running.
        snapshot: the version that it copies (L1440-1443).
        copying: the leaf that is being copied, 0: none.
    """

    elements: tuple[Element, ...]
    tids: int = 0
    history: int = 0
    astray: int = 0
    eligible: bool = True
    pending: int = 0
    syncing: bool = False
    snapshot: int = 0
    copying: int = 0


class TreeSetup(NamedTuple):
    """The tree's shape, the bounds, and the mechanisms, each of which can be disabled.

    Attributes:
        parents: the parent of each element; the root is its own.
        elements: how many there are.
        first_leaf: the elements from here on are leaves.
        most_tids: how many tids there are.
    """

    parents: tuple[int, ...]
    elements: int
    first_leaf: int
    most_tids: int
    # The mechanisms, explained in tree_model.DESCRIPTIONS.
    durable_mark: bool = True
    compare_equal: bool = True
    children_first: bool = True
    whole_flush: bool = True
    flush_between_writes: bool = True
    mark_leaf: bool = True
    stamp_last: bool = True
    lower_tids: bool = True


MECHANISMS = TreeSetup._fields[TreeSetup._fields.index("durable_mark") :]
"""The names of the mechanisms."""

MIXED = 15
"""The content of a partly copied leaf."""


# The other nodes.


def is_leaf(m: TreeSetup, e: int) -> bool:
    """Return whether an element is a leaf."""
    return e >= m.first_leaf


def below(m: TreeSetup, leaf: int, e: int) -> bool:
    """Return whether a leaf is this element or below it."""
    return e in (0, leaf) or m.parents[leaf] == e


def wrote(m: TreeSetup, s: Tree, tid: int, leaf: int) -> bool:
    """Return whether a write touched a leaf."""
    leaves = m.elements - m.first_leaf
    return (s.history >> ((tid - 1) * leaves + leaf - m.first_leaf)) & 1 == 1


def last_write(m: TreeSetup, s: Tree, leaf: int, version: int) -> int:
    """Return the write whose data a leaf has in a version. An abandoned write appears only in its own version."""
    found = 0
    for tid in range(1, version + 1):
        if wrote(m, s, tid, leaf) and (tid != s.astray or version == s.astray):
            found = tid
    return found


def tid_of(m: TreeSetup, s: Tree, e: int, version: int) -> int:
    """Return an element's tid in a version. The root has the version's tid, which recovery re-stamps."""
    if e == 0:
        return version
    found = 0
    for leaf in range(m.first_leaf, m.elements):
        if below(m, leaf, e):
            found = max(found, last_write(m, s, leaf, version))
    return found


# The front end, and the target while it is in sync.


def _with_ancestors_raised(m: TreeSetup, s: Tree, leaf: int, tid: int) -> Tree:
    """Raise the tids of a leaf's ancestors to this tid, as the chain layer does."""
    parent = m.parents[leaf]
    directory = s.elements[parent]
    s = s._replace(elements=replaced(s.elements, parent, directory._replace(tid=max(directory.tid, tid))))
    root = s.elements[0]
    return s._replace(elements=replaced(s.elements, 0, root._replace(tid=max(root.tid, tid))))


def write(m: TreeSetup, s: Tree, mask: int) -> Tree | None:
    """Write these leaves on the other nodes. The write becomes pending on the target if that is in sync."""
    if mask == 0 or s.pending != 0 or s.tids >= m.most_tids:
        return None
    leaves = m.elements - m.first_leaf
    s = s._replace(tids=s.tids + 1, history=s.history | mask << s.tids * leaves)
    if s.eligible:
        return s._replace(pending=mask)
    return s


def apply(m: TreeSetup, s: Tree, e: int) -> Tree | None:
    """Apply a pending write to one leaf in the target's memory."""
    if not is_leaf(m, e) or (s.pending >> (e - m.first_leaf)) & 1 == 0:
        return None
    s = s._replace(pending=s.pending & ~(1 << (e - m.first_leaf)))
    s = s._replace(elements=replaced(s.elements, e, s.elements[e]._replace(tid=s.tids, content=s.tids)))
    return _with_ancestors_raised(m, s, e, s.tids)


def go_astray(m: TreeSetup, s: Tree, e: int) -> Tree | None:
    """Flush a write on the target alone and disconnect it. Recovery abandons the write and re-stamps the root."""
    if not is_leaf(m, e) or not s.eligible or s.pending != 0 or s.astray != 0 or s.tids + 2 > m.most_tids:
        return None
    leaves = m.elements - m.first_leaf
    tid = s.tids + 1
    s = s._replace(tids=s.tids + 2, history=s.history | 1 << s.tids * leaves + e - m.first_leaf, astray=tid)
    s = s._replace(elements=replaced(s.elements, e, s.elements[e]._replace(tid=tid, content=tid)))
    s = _with_ancestors_raised(m, s, e, tid)
    s = s._replace(elements=tuple(_flushed(m, element) for element in s.elements))
    return s._replace(eligible=False)


def lose_source(m: TreeSetup, s: Tree) -> Tree | None:
    """Lose the source of a pass whose version was never acknowledged. Recovery abandons that version."""
    if not s.syncing or s.snapshot != s.tids or s.snapshot == 0 or s.astray != 0 or s.tids >= m.most_tids:
        return None
    return s._replace(tids=s.tids + 1, astray=s.tids, syncing=False, snapshot=0, copying=0)


def _flushed(m: TreeSetup, element: Element) -> Element:
    return element._replace(
        durable_tid=element.tid, durable_content=element.content, durable_mark=element.mark and m.durable_mark
    )


def clean(m: TreeSetup, element: Element) -> bool:
    """Return whether an element is the same in memory and on the disk."""
    return (
        element.tid == element.durable_tid
        and element.content == element.durable_content
        and (element.mark and m.durable_mark) == element.durable_mark
    )


def _may_flush(m: TreeSetup, s: Tree) -> bool:
    return s.pending == 0 or not m.flush_between_writes


def flush(m: TreeSetup, s: Tree) -> Tree | None:
    """Flush all dirty elements atomically: new blocks first, then the volume header."""
    if not m.whole_flush or not _may_flush(m, s) or all(clean(m, element) for element in s.elements):
        return None
    return s._replace(elements=tuple(_flushed(m, element) for element in s.elements))


def flush_element(m: TreeSetup, s: Tree, e: int) -> Tree | None:
    """Write one element in place, bottom up. Enabled only without atomic flushes."""
    if m.whole_flush or not _may_flush(m, s) or clean(m, s.elements[e]):
        return None
    if any(m.parents[child] == e and child != e and not clean(m, other) for child, other in enumerate(s.elements)):
        return None
    return s._replace(elements=replaced(s.elements, e, _flushed(m, s.elements[e])))


def _reloaded(element: Element) -> Element:
    return element._replace(tid=element.durable_tid, content=element.durable_content, mark=element.durable_mark)


def crash(_m: TreeSetup, s: Tree) -> Tree | None:
    """Crash the target, which loses its memory and any running pass."""
    if not s.eligible and not s.syncing:
        return None
    s = s._replace(elements=tuple(_reloaded(element) for element in s.elements))
    return s._replace(eligible=False, pending=0, syncing=False, snapshot=0, copying=0)


# A resync pass.


def certified(m: TreeSetup, s: Tree, e: int) -> bool:
    """Return whether an element's tid certifies its whole subtree, so that a pass can skip it (C92)."""
    element = s.elements[e]
    tid = tid_of(m, s, e, s.snapshot)
    if element.mark:
        return False
    return element.tid == tid or (not m.compare_equal and element.tid > tid)


def begin_pass(_m: TreeSetup, s: Tree) -> Tree | None:
    """Begin a pass, with the other nodes' current version as its snapshot (L1440-1443)."""
    if s.eligible or s.syncing:
        return None
    return s._replace(syncing=True, snapshot=s.tids)


def descend(m: TreeSetup, s: Tree, e: int) -> Tree | None:
    """Mark an uncertified element before descending into it."""
    element = s.elements[e]
    if not s.syncing or is_leaf(m, e) or element.mark or certified(m, s, e):
        return None
    if e != 0 and not s.elements[m.parents[e]].mark:
        return None
    return s._replace(elements=replaced(s.elements, e, element._replace(mark=True)))


def begin_copy(m: TreeSetup, s: Tree, e: int) -> Tree | None:
    """Begin to copy a leaf, which is now a mixture of old and new."""
    element = s.elements[e]
    if not s.syncing or s.copying != 0 or not is_leaf(m, e) or certified(m, s, e):
        return None
    if not s.elements[m.parents[e]].mark:
        return None
    early = not m.stamp_last
    element = element._replace(content=MIXED, mark=m.mark_leaf)
    if early:
        element = element._replace(tid=last_write(m, s, e, s.snapshot))
    s = s._replace(copying=e)
    return s._replace(elements=replaced(s.elements, e, element))


def end_copy(m: TreeSetup, s: Tree, e: int) -> Tree | None:
    """Finish copying a leaf. The chain layer raises the tids of its ancestors."""
    if s.copying == 0 or s.copying != e:
        return None
    tid = last_write(m, s, e, s.snapshot)
    s = s._replace(copying=0)
    s = s._replace(elements=replaced(s.elements, e, s.elements[e]._replace(tid=tid, content=tid, mark=False)))
    return _with_ancestors_raised(m, s, e, tid)


def certify(m: TreeSetup, s: Tree, e: int) -> Tree | None:
    """Certify a marked element whose children are certified. Its new tid may be lower than an abandoned one."""
    element = s.elements[e]
    if not s.syncing or is_leaf(m, e) or not element.mark:
        return None
    if m.children_first and any(
        m.parents[child] == e and child != e and not certified(m, s, child) for child, _ in enumerate(s.elements)
    ):
        return None
    tid = tid_of(m, s, e, s.snapshot)
    if not m.lower_tids:
        tid = max(tid, element.tid)
    return s._replace(elements=replaced(s.elements, e, element._replace(tid=tid, mark=False)))


def end_pass(m: TreeSetup, s: Tree) -> Tree | None:
    """End the pass once the root is certified and flushed. If a write overtook it, another pass is needed."""
    if not s.syncing or not certified(m, s, 0) or not all(clean(m, element) for element in s.elements):
        return None
    s = s._replace(eligible=s.snapshot == s.tids)
    return s._replace(syncing=False, snapshot=0)


def interrupt(_m: TreeSetup, s: Tree) -> Tree | None:
    """Interrupt a pass. The target keeps its memory."""
    if not s.syncing:
        return None
    return s._replace(syncing=False, snapshot=0, copying=0)


# Invariants.


def _as_in_version(m: TreeSetup, s: Tree, e: int, version: int) -> bool:
    """Return whether all leaves of a subtree have this version's data on the media."""
    return not any(
        is_leaf(m, leaf) and below(m, leaf, e) and element.durable_content != last_write(m, s, leaf, version)
        for leaf, element in enumerate(s.elements)
    )


def an_unmarked_root_has_one_complete_version(m: TreeSetup, s: Tree) -> bool:
    """If the root on the media is unmarked, the media has the complete version that its tid indicates."""
    root = s.elements[0]
    return root.durable_mark or _as_in_version(m, s, 0, root.durable_tid)


def certified_subtrees_are_complete(m: TreeSetup, s: Tree) -> bool:
    """An unmarked element with the current tid and no marked ancestor has the complete current subtree."""
    for e, element in enumerate(s.elements):
        if not element.durable_mark and element.durable_tid == tid_of(m, s, e, s.tids):
            if not _as_in_version(m, s, e, s.tids):
                return False
    return True


def a_writable_target_is_up_to_date(m: TreeSetup, s: Tree) -> bool:
    """A target that accepts writes has the other nodes' version, apart from the pending write."""
    if not s.eligible or s.pending != 0:
        return True
    return s.elements[0].tid == s.tids and not any(
        is_leaf(m, leaf) and element.content != last_write(m, s, leaf, s.tids)
        for leaf, element in enumerate(s.elements)
    )


def a_finished_pass_is_durable(m: TreeSetup, before: Tree, after: Tree) -> bool:
    """A finished pass has flushed its snapshot: the data, and every element's tid without a mark."""
    return _as_in_version(m, after, 0, before.snapshot) and not any(
        element.durable_mark or element.durable_tid != tid_of(m, before, e, before.snapshot)
        for e, element in enumerate(after.elements)
    )


def losing_the_source_abandons_only_the_snapshot(_m: TreeSetup, before: Tree, after: Tree) -> bool:
    """The loss of a source abandons only the snapshot, and no later write."""
    return after.astray == before.snapshot


def the_target_is_in_sync(m: TreeSetup, s: Tree) -> bool:
    """The target has the other nodes' version on its media."""
    return s.eligible and s.pending == 0 and all(clean(m, element) for element in s.elements)


# Witnesses.


def a_mark_outlived_its_pass(_m: TreeSetup, s: Tree) -> bool:
    """A pass was interrupted, and a mark on the media shows it."""
    return not s.syncing and s.elements[0].durable_mark


def a_marked_directory_has_the_current_tid_and_a_stale_leaf(m: TreeSetup, s: Tree) -> bool:
    """A marked directory has the current tid and an old leaf below it. This is why marks are needed."""
    return not s.syncing and any(
        element.durable_mark
        and 0 < e < m.first_leaf
        and element.durable_tid == tid_of(m, s, e, s.tids)
        and not _as_in_version(m, s, e, s.tids)
        for e, element in enumerate(s.elements)
    )


def a_pass_skips_a_subtree(m: TreeSetup, s: Tree) -> bool:
    """One directory is being copied while another needs nothing (C92)."""
    return (
        s.syncing
        and any(0 < e < m.first_leaf and element.mark for e, element in enumerate(s.elements))
        and any(0 < e < m.first_leaf and element.tid > 0 and certified(m, s, e) for e, element in enumerate(s.elements))
    )


def a_pass_was_overtaken_by_a_write(m: TreeSetup, s: Tree) -> bool:
    """The target has the snapshot, and the other nodes have a later version."""
    return s.syncing and s.snapshot < s.tids and certified(m, s, 0)


def a_leaf_copy_was_interrupted(m: TreeSetup, s: Tree) -> bool:
    """A leaf is neither old nor new, on the media, and no pass is running."""
    return not s.syncing and any(
        is_leaf(m, e) and element.durable_content == MIXED for e, element in enumerate(s.elements)
    )


def an_abandoned_write_was_rolled_back(m: TreeSetup, s: Tree) -> bool:
    """The target had a write that no other node has, and is in sync again."""
    return s.astray != 0 and the_target_is_in_sync(m, s)


def an_abandoned_write_was_partly_copied(m: TreeSetup, s: Tree) -> bool:
    """The target has only some leaves of an abandoned write, which can only result from a partial copy."""
    return (
        s.astray != 0
        and any(is_leaf(m, e) and element.content == s.astray for e, element in enumerate(s.elements))
        and any(
            is_leaf(m, e) and wrote(m, s, s.astray, e) and element.content < s.astray
            for e, element in enumerate(s.elements)
        )
    )


def a_write_of_several_leaves_is_half_done(_m: TreeSetup, s: Tree) -> bool:
    """The target has applied a write to some leaves, and others are pending."""
    return s.pending != 0 and any(element.tid == s.tids for element in s.elements)
