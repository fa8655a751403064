"""Looking up and scanning elements under a parent, and finding a cluster's parent (L757-970, L1205-1248)."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple, TypeVar

from hammer2_cluster.core.outcomes import deref, kkassert
from hammer2_cluster.original.contracts import cluster_must_be, cparent_must_be, returns_a_cluster_that
from hammer2_cluster.original.life_cycle import copy, drop
from hammer2_cluster.original.locking import inode_of, lock, nmasters_of, resolve, type_of, unlock
from hammer2_cluster.original.membership import (
    SOFT_AND_SUPROOT,
    carry,
    decide_anew,
    follow,
    follow_moved_parent,
    readable,
    remove,
)
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_spec.original import cluster_rules as rules
from hammer2_spec.original.decision.resolve import majority
from hammer2_spec.vocabulary import (
    CLUSTER_RDOK,
    CLUSTER_WROK,
    KEY_MAX,
    BrefFlag,
    BrefType,
    ClusterFlag,
    Error,
    Lookup,
    PfsType,
    Resolve,
)

Said = TypeVar("Said")


@returns_a_cluster_that(rules.is_locked, rules.without_an_error_there_is_a_focus_without_error)
async def lookup_init(on: Runner, cparent: Cluster | None, flags: int) -> Cluster | None:
    """Return a separately locked cluster of the parent's chains, shared if flags has LOOKUP_SHARED (L757-785).

    When repaired, returns None and sets the parent's ``error`` if it cannot be locked.

    The port of hammer2_cluster_lookup_init.

    Args:
        on: the runner.
        cparent: the cluster to search below.
        flags: Lookup bits.

    Raises:
        NullDereference: the cluster is NULL.
    """
    cluster = on.chains.kmalloc()
    parent = deref(cparent)
    cluster.pmp = parent.pmp
    cluster.nchains = parent.nchains

    async def take(i: int) -> None:
        cluster.array[i].chain = parent.array[i].chain

    await on.tell(parent, take, fills=cluster)
    error = await lock(on, cluster, Resolve.ALWAYS | Resolve.SHARED if flags & Lookup.SHARED else Resolve.ALWAYS)
    if error:
        parent.error = error
        return None
    return cluster


@cparent_must_be(rules.is_locked, rules.is_referenced)
async def lookup_done(on: Runner, cparent: Cluster | None) -> None:
    """Release the result of lookup_init, which may be NULL (L787-792).

    The port of hammer2_cluster_lookup_done.

    Args:
        on: the runner.
        cparent: the result of lookup_init.
    """
    if cparent is not None:
        await unlock(on, cparent)


class Element(NamedTuple):
    """The fields of a chain that must be equal on every node."""

    type: int
    key: int
    keybits: int
    bytes: int


def element(chain: Chain) -> Element:
    """Return the node-independent fields of a chain."""
    bref = chain.bref
    return Element(type=bref.type, key=bref.key, keybits=bref.keybits, bytes=chain.bytes)


def identity_of(chain: Chain) -> Element | None:
    """Return the node-independent identity of a chain. A block table is identified by its inode.

    A PFS root has none, because its key depends on its name on each node.
    """
    inode = inode_of(chain)
    return None if inode.bref.flags & BrefFlag.PFSROOT else element(inode)


def _winning_answers(on: Runner, cluster: Cluster, answers: Mapping[int, Said], focus_slot: int | None) -> list[Said]:
    """Return a list of the masters' majority answer, if any. A soft or super-root focus decides alone."""
    if focus_slot is not None and type_of(cluster, focus_slot) in SOFT_AND_SUPROOT:
        return [answers[focus_slot]] if focus_slot in answers else []
    votes = Counter(answer for i, answer in answers.items() if type_of(cluster, i) == PfsType.MASTER)
    return [answer for answer, count in votes.items() if count >= majority(nmasters_of(on, cluster))]


class Answer(NamedTuple):
    """The result of a lookup on one node."""

    parent: Chain | None
    """The parent slot's chain before the lookup, which may have moved the slot to a deeper block."""
    chain: Chain | None
    key_next: int


class Match:
    """Accumulates the members' answers for lookup and next (L838-871, L932-960)."""

    def __init__(self, on: Runner, cparent: Cluster, cluster: Cluster, key_next: int, first_assertion: int) -> None:
        self._on = on
        self._cparent = cparent
        self._cluster = cluster
        self._key_next = key_next
        self._key_nexts: dict[int, int] = {}
        self._line = first_assertion
        self._like: Element | None = None
        self._found: dict[int, Element | None] = {}
        self._unread: list[int] = []
        self.focus_slot = cparent.slot_of(cparent.focus)

    def take(self, i: int, answer: Answer) -> None:
        """Add one member's answer.

        The original focuses on the first element found, or follows the parent's focus, and asserts that all agree with
        the first. When repaired, the answers are kept for a vote; a member that cannot read its directory abstains.
        """
        semantics = self._on.semantics
        cluster, cparent = self._cluster, self._cparent
        parent, chain, key_next = answer
        follow_moved_parent(self._on, cparent, parent, i)
        if semantics.abstaining_members and deref(cparent.array[i].chain).error:
            self._unread.append(i)
            return
        self._found[i] = None if chain is None else element(chain)
        self._key_nexts[i] = key_next
        if chain is None or semantics.outvoted_members:
            return
        if cluster.focus is None:
            self._like = element(chain)
            cluster.ddflag = int(chain.bref.type == BrefType.INODE)
            cluster.focus = chain
        if cparent.focus is cparent.array[i].chain:
            cluster.focus = chain
        for field, (expected, got) in enumerate(zip(deref(self._like), element(chain), strict=True)):
            kkassert(expected == got, f"L{self._line + field}")

    def key_next(self) -> int:
        """Return the key to continue at, or 0 at the end of the key space."""
        if self._on.semantics.fresh_key_next:
            nexts = [self._key_nexts[i] for i, answer in self._found_there().items() if answer is not None]
            return min([KEY_MAX + 1, *nexts]) & KEY_MAX
        # The original starts from the variable's old value and includes members that found nothing (L814, L869).
        return min([self._key_next, *self._key_nexts.values()])

    def outvoted(self) -> Sequence[int] | None:
        """Discard the answers that lost the vote and return their slots, or None if no answer won."""
        found = self._found_there()
        winners = _winning_answers(self._on, self._cparent, found, self.focus_slot)
        if not winners:
            return None
        winner = winners.pop()
        outvoted = [i for i, answer in found.items() if answer != winner]
        for i in outvoted:
            self._found[i] = None
        return outvoted + self._unread

    def _found_there(self) -> dict[int, Element | None]:
        """Return the answers that count. When repaired, a node that disconnected after answering has no vote."""
        if not self._on.semantics.outvoted_members:
            return self._found
        found = list(self._found.items())  # copy first: other threads may add answers
        return {i: answer for i, answer in found if self._cparent.array[i].chain is not None}

    def decided(self, _answered: Collection[int]) -> bool:
        """Return whether a quorum of masters has found the same element, or no longer can."""
        cparent, cluster = self._cparent, self._cluster
        late = cluster.late()
        found = self._found_there()
        if any(type_of(cparent, i) in SOFT_AND_SUPROOT for i in (*late, *found)):
            return not late
        votes: Counter[tuple[Element | None, int | None]] = Counter()
        for i, what in found.items():
            chain = cluster.array[i].chain
            if type_of(cparent, i) == PfsType.MASTER and (chain is None or not chain.error):
                votes[what, None if chain is None else chain.bref.mirror_tid] += 1
        top_votes = max(votes.values(), default=0)
        needed = majority(nmasters_of(self._on, cparent))
        return top_votes >= needed or top_votes + len(late) < needed

    def holds_something(self) -> bool:
        """Return whether any answer that still counts is an element."""
        return any(answer is not None for answer in self._found_there().values())


def _covers(parent: Chain, beg: int, end: int) -> bool:
    """Return whether a search of the range stays below ``parent``: a directory, or a block table that covers it."""
    bref = parent.bref
    return bref.type != BrefType.INDIRECT or (bref.key <= beg and end < bref.key + 2**bref.keybits)


async def _back_to_the_directory(
    on: Runner, cparent: Cluster, beg: int, end: int, flags: int, found: Cluster | None = None
) -> None:
    """Move all parent slots back to the directory if the search would ascend on any node.

    All nodes unlock before any locks again, which preserves the lock order. ``found`` holds the current elements of a
    scan; they are unlocked first and locked again after the directory.
    """
    if cparent.error or not on.semantics.searches_from_above:
        return
    if found is not None:
        beg = min((chain.bref.key + 2**chain.bref.keybits for _, chain in found.members()), default=beg)
    if all(_covers(chain, beg, end) for _, chain in cparent.members()):
        return
    refs = cparent.refs
    shared = Resolve.SHARED if flags & Lookup.SHARED else 0

    async def let_go_element(i: int) -> None:
        chain = deref(deref(found).array[i].chain)
        on.chains.ref(chain)
        on.chains.unlock(chain)

    async def let_go(i: int) -> None:
        item = cparent.array[i]
        previous = deref(item.chain)
        item.chain = inode_of(previous)
        on.chains.ref(item.chain)
        on.chains.unlock(previous)
        carry(on, previous, item.chain, refs)

    async def lock_directory(i: int) -> Chain:
        directory = deref(cparent.array[i].chain)
        await on.chains.lock(directory, Resolve.ALWAYS | Resolve.NOREF | shared)
        return directory

    async def lock_element(i: int) -> None:
        await on.chains.lock(deref(deref(found).array[i].chain), Resolve.NEVER | Resolve.NOREF | shared)

    slot = cparent.slot_of(cparent.focus)
    asked = [i for i in readable(on, cparent) if found is None or found.array[i].chain is not None]
    is_locked = found is not None and not flags & Lookup.NOLOCK
    if is_locked:
        await on.tell(deref(found), let_go_element)
    await on.tell(cparent, let_go, fills=cparent)
    unread = []
    try:
        async for i, directory in on.ask(cparent, lock_directory, until=on.quorum_of(cparent)):
            if directory.error and i in asked:
                unread.append(i)
    finally:  # on cancellation the caller unlocks these, so they must be locked again
        if is_locked:
            await on.tell(deref(found), lock_element)
    for i in unread:
        await remove(on, cparent, i)
    resolve(on, cparent)
    follow(on, cparent, slot)


async def _settle(on: Runner, cparent: Cluster, cluster: Cluster, match: Match) -> Cluster | None:
    """Finish lookup or next (L873-881, L962-969): return the resolved cluster, or free it and return None."""
    cluster.nchains = cparent.nchains
    has_winner = await _strike_out(on, cparent, cluster, match) if on.semantics.outvoted_members else True
    resolve(on, cluster)
    if not has_winner or not match.holds_something():
        for i in cluster.late():
            await remove(on, cluster, i, is_known=has_winner)  # a late member still locks whatever it finds
        if on.semantics.carried_references:
            cluster.flags &= ~ClusterFlag.LOCKED  # other references have no chain left to unlock
        await drop(on, cluster)
        return None
    follow(on, cluster, match.focus_slot)
    return cluster


def _refuse(cluster: Cluster) -> None:
    """Mark the cluster inaccessible because no quorum agrees on its identity or contents."""
    cluster.error = Error.INCOMPLETE
    cluster.flags &= ~CLUSTER_RDOK & ~CLUSTER_WROK


async def _strike_out(on: Runner, cparent: Cluster, cluster: Cluster, match: Match) -> bool:
    """Remove outvoted members from both clusters. If no answer won, set the parent's error and return False."""
    outvoted = match.outvoted()
    is_focus_late = any(item.owes and item.chain is cparent.focus for item in cparent.array)
    if is_focus_late:
        cparent.focus = None  # the late reply may move its slot to another block
    for i in range(cluster.nchains) if outvoted is None else outvoted:
        await remove(on, cluster, i, is_known=outvoted is not None)
    if outvoted is None:
        _refuse(cparent)
        return False
    for i in outvoted:
        await remove(on, cparent, i)
    if outvoted or is_focus_late:
        decide_anew(on, cparent)
    for _, chain in cluster.members():
        cluster.ddflag = int(chain.bref.type == BrefType.INODE)
    return True


@cparent_must_be(rules.is_locked)
@returns_a_cluster_that(rules.has_members, rules.members_agree_on_what_they_found, rules.the_focus_is_none_or_a_member)
async def lookup(
    on: Runner, cparent: Cluster | None, key_next: int, key_beg: int, key_end: int, flags: int
) -> tuple[Cluster | None, int]:
    """Return the first element that overlaps key_beg..key_end, or None, and the key to continue at (L794-882).

    When repaired, outvoted members are removed from both clusters. Without a majority, the result is None and the
    parent has an error.

    The port of hammer2_cluster_lookup.

    Args:
        on: the runner.
        cparent: the locked parent.
        key_next: the previous value of the caller's variable.
        key_beg: the first key of the range.
        key_end: the last key of the range.
        flags: Lookup bits; the result is locked unless NOLOCK is set.

    Raises:
        KernelAssert: L863 to L866 if the members found different elements, unless repaired.
    """
    parent = deref(cparent)
    await on.known(parent)
    await _back_to_the_directory(on, parent, key_beg, key_end, flags)
    cluster = on.chains.kmalloc()
    cluster.pmp = parent.pmp
    cluster.refs = 1
    if not flags & Lookup.NOLOCK:
        cluster.flags = ClusterFlag.LOCKED
    match = Match(on, parent, cluster, key_next, 863)
    refs = parent.refs

    async def find(i: int) -> Answer:
        item, above = cluster.array[i], parent.array[i]
        previous = above.chain
        item.chain, member_next = await on.chains.lookup(above, key_next, key_beg, key_end, flags)
        carry(on, previous, above.chain, refs)
        return Answer(previous, item.chain, member_next)

    slots = readable(on, parent)
    async for i, answer in on.ask(parent, find, slots=slots, fills=cluster, until=match.decided):
        match.take(i, answer)
    return await _settle(on, parent, cluster, match), match.key_next()


@cparent_must_be(rules.is_locked)
@cluster_must_be(rules.has_members)
@returns_a_cluster_that(rules.has_members, rules.members_agree_on_what_they_found, rules.the_focus_is_none_or_a_member)
async def next(  # noqa: A001 - the original's name
    on: Runner, cparent: Cluster | None, cluster: Cluster | None, key_next: int, key_beg: int, key_end: int, flags: int
) -> tuple[Cluster | None, int]:
    """Advance the cluster to the next element. Return it, or None, and the key to continue at (L884-970).

    At the end of the scan the cluster is consumed. Arguments and repairs are as for lookup.

    The port of hammer2_cluster_next.

    Args:
        on: the runner.
        cparent: the locked parent.
        cluster: the present element of the scan.
        key_next: the previous value of the caller's variable.
        key_beg: the first key of the range.
        key_end: the last key of the range.
        flags: the Lookup bits with which the scan began.

    Raises:
        KernelAssert: L953 to L956 if the members found different elements.
    """
    cluster = deref(cluster)
    cluster.focus = None
    parent = deref(cparent)
    await on.known(parent)
    semantics = on.semantics
    if not semantics.kept_focus:
        parent.focus = None
    if not semantics.outvoted_members:
        cluster.ddflag = 0
    items = cluster.array
    await _back_to_the_directory(on, parent, key_beg, key_end, flags, cluster)
    match = Match(on, parent, cluster, key_next, 953)
    asked = readable(on, parent)
    refs, parent_refs = cluster.refs, parent.refs

    async def find_next(i: int) -> Answer | None:
        item, above = items[i], parent.array[i]
        previous, chain = above.chain, deref(item.chain)
        if previous is None or i not in asked:
            (on.chains.drop if flags & Lookup.NOLOCK else on.chains.unlock)(chain)
            if semantics.emptied_slot:  # the original's slot keeps the chain that it released (L920)
                item.chain = None
                carry(on, chain, None, refs)
            return None
        item.chain, member_next = await on.chains.next(above, chain, key_next, key_beg, key_end, flags)
        carry(on, chain, item.chain, refs)
        carry(on, previous, above.chain, parent_refs)
        return Answer(previous, item.chain, member_next)

    slots = range(max(parent.nchains, cluster.nchains) if semantics.uneven_clusters else parent.nchains)
    async for i, answer in on.ask(cluster, find_next, slots=slots, fills=parent, until=match.decided):
        if answer is not None:
            match.take(i, answer)
    found = await _settle(on, parent, cluster, match)
    return found, match.key_next() if semantics.stored_key_next else key_next  # the original drops key_accum


async def _remove_moved_members(on: Runner, child: Cluster, cparent: Cluster, focus_slot: int | None) -> bool:
    """Remove members whose directory differs from the majority's from both clusters. Return False without one."""
    directories = {i: identity_of(above) for i, above in cparent.members() if not above.error}
    winners = _winning_answers(on, child, directories, focus_slot)
    for i in [i for i, directory in directories.items() if winners and directory not in winners]:
        await remove(on, cparent, i)
        await remove(on, child, i)
    return bool(winners)


def _is_above_its_pfs(cparent: Cluster) -> bool:
    """Return whether a member is a super-root, which means that the child is the root of its PFS."""
    return any(above.pmp is not cparent.pmp for _, above in cparent.members())


@cluster_must_be(rules.is_locked)
@returns_a_cluster_that(rules.is_locked, rules.the_focus_is_none_or_a_member)
async def parent(on: Runner, cluster: Cluster | None) -> Cluster:
    """Return the locked parent of a locked cluster. Its focus follows the cluster's (L1205-1248).

    Both end up locked exclusively. When repaired, the caller must check the ``error`` of both.

    The port of hammer2_cluster_parent.

    Args:
        on: the runner.
        cluster: a locked cluster.

    Raises:
        NullDereference: the cluster is NULL.
    """
    semantics = on.semantics
    child = deref(cluster)
    cparent = await copy(on, child)
    first: dict[int, Chain | None] = {}

    def let_go(chain: Chain) -> Chain | None:
        """Reference the parent and unlock the child, because parents must be locked first (L1229-1231)."""
        above = chain.parent
        if above is not None:
            on.chains.ref(above)
            on.chains.unlock(chain)
        return above

    async def let_go_first(i: int) -> None:
        first[i] = let_go(deref(cparent.array[i].chain))

    async def climb(i: int) -> tuple[Chain, Chain | None]:
        """Lock the parent and the child, and retry if the child has moved (L1232-1238)."""
        item = cparent.array[i]
        chain = deref(item.chain)
        above = first[i] if semantics.released_children else let_go(chain)
        while above is not None:
            await on.chains.lock(above, Resolve.ALWAYS)
            await on.chains.lock(chain, Resolve.ALWAYS)
            on.chains.drop(above)
            if chain.parent is above:
                break
            on.chains.unlock(above)
            above = let_go(chain)
        item.chain = above
        on.chains.drop(chain)
        return chain, above

    quorum = on.quorum_of(cparent)

    def is_enough(answered: Collection[int]) -> bool:
        """Wait for a quorum, and always for a super-root, which decides alone."""
        return quorum is not None and quorum(answered) and not _is_above_its_pfs(cparent)

    cparent.flags = ClusterFlag.LOCKED
    if semantics.released_children:
        await on.tell(cparent, let_go_first)
    async for _, (chain, above) in on.ask(cparent, climb, fills=child, until=is_enough):
        if not semantics.fresh_focus and child.focus is chain:
            cparent.focus = above
    if semantics.known_ddflag:
        cparent.ddflag = 0  # the copied flag described the child
    slot = child.slot_of(child.focus)
    agreed = await _remove_moved_members(on, child, cparent, slot) if semantics.agreeing_parents else True
    if semantics.superroot_parents and _is_above_its_pfs(cparent):
        cparent.pmp = None
    resolve(on, cparent)
    follow(on, cparent, slot)
    if not agreed and not cparent.error:
        _refuse(cparent)
    if semantics.rechecked_child:
        await on.known(child)
        resolve(on, child)
        follow(on, child, slot)
    return cparent
