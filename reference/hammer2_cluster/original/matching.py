"""Comparing the elements that the members hold: the original asserts that they agree, and the repair votes."""

from collections.abc import Callable, Collection, Hashable, Mapping, Sequence
from typing import NamedTuple

from hammer2_cluster.core.outcomes import deref, kkassert
from hammer2_cluster.original import votes
from hammer2_cluster.original.elements import inode_of
from hammer2_cluster.original.locking import error_of, slot_for, tid_of, type_of
from hammer2_cluster.original.membership import SOFT_TYPES, follow_moved_parent, release, roster_of, view_of
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_spec.vocabulary import KEY_MAX, MAXCLUSTER, BrefFlag, BrefType, ChainFlag, ClusterFlag, PfsType
from hammer2_spec.vote.configuration import ABSENT, Slot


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


def by_slot(answers: Mapping[int, Hashable]) -> tuple[Hashable, ...]:
    """Convert the answers of some members to the input of the decisions."""
    return tuple(map(answers.get, range(MAXCLUSTER)))


def comparison(on: Runner, cluster: Cluster) -> Callable[[int], None]:
    """Return the step by which a member leaves, on its node, unless it is in sync with the vote just taken."""
    view = view_of(on, cluster)
    states = by_slot({i: _state_of(chain) for i, chain in cluster.members()})
    has_changes_below = all(_has_changes_below(chain) for _, chain in cluster.members())
    refs = cluster.refs

    def compare(i: int) -> None:
        chain = deref(cluster.array[i].chain)
        if on.semantics.kept_unreadable and chain.error and chain.bref.type == BrefType.INDIRECT:
            if tid_of(on, chain) == view.tid:  # its error excludes it, and a later search may avoid this block
                return
        identity, flags = _state_of(chain)
        if has_changes_below and _has_changes_below(chain) and (identity, flags) not in states:
            flags ^= ChainFlag.MODIFIED  # the same change of an entry modifies other block tables on each node
        if not votes.is_in_sync(view, states, slot_for(on, cluster, i, chain), (identity, flags)):
            release(on, cluster.array[i], view.flags & ClusterFlag.LOCKED != 0, refs)
            if chain.error and type_of(cluster, i) in (PfsType.MASTER, *SOFT_TYPES):  # a scan may need it later
                cluster.array[i].resumes_at = chain.bref.key + 2**chain.bref.keybits

    return compare


def _has_changes_below(chain: Chain) -> bool:
    return bool(inode_of(chain).flags & ChainFlag.ONFLUSH)


def _state_of(chain: Chain) -> tuple[Element | None, int]:
    """Return a chain's identity, and the flags of the writes that no flush has given a tid yet."""
    return identity_of(chain), chain.flags & (ChainFlag.DELETED | ChainFlag.MODIFIED)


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
        self._first: Element | None = None
        self._found: dict[int, Element | None] = {}
        self.unread: list[int] = []
        """The slots that abstain."""
        self.winner: Element | None = None
        """The answer that has won the vote of ``outvoted``."""
        self.searched: set[int] = set()
        """The slots whose node has searched its directory. Each node enters its own."""
        self.focus_slot = cparent.slot_of(cparent.focus)

    def take(self, i: int, answer: Answer) -> None:
        """Add one member's answer. When repaired, a member that cannot read its directory abstains."""
        follow_moved_parent(self._on, self._cparent, answer.parent, i)
        if self._on.semantics.abstaining_members and self._has_failed(i):
            self.unread.append(i)
            return
        self._found[i] = None if answer.chain is None else element(answer.chain)
        self._key_nexts[i] = answer.key_next
        if not self._on.semantics.outvoted_members and answer.chain is not None:
            self._focus_and_assert_agreement(i, answer.chain)

    def _has_failed(self, i: int) -> bool:
        """A late member's node may also have been marked since it was asked."""
        return error_of(self._on.semantics, self._cparent, i, deref(self._cparent.array[i].chain)) != 0

    def key_next(self) -> int:
        """Return the key to continue at, or 0 at the end of the key space."""
        if not self._on.semantics.fresh_key_next:
            # The original starts from the variable's old value, and includes members that found nothing (L814, L869).
            return min([self._key_next, *self._key_nexts.values()])
        nexts = [self._key_nexts[i] for i, answer in self._found_there().items() if answer is not None]
        return min([KEY_MAX + 1, *nexts]) & KEY_MAX

    def holds_something(self) -> bool:
        """Return whether any answer that still counts is an element."""
        return any(answer is not None for answer in self._found_there().values())

    # ---- the original: the first answer is right, and any other is a panic

    def _focus_and_assert_agreement(self, i: int, chain: Chain) -> None:
        """Focus on the first element or follow the parent's focus, and compare with the first element."""
        cluster = self._cluster
        if cluster.focus is None:
            self._first = element(chain)
            cluster.ddflag = int(chain.bref.type == BrefType.INODE)
            cluster.focus = chain
        if self._cparent.focus is self._cparent.array[i].chain:
            cluster.focus = chain
        for field, (expected, got) in enumerate(zip(deref(self._first), element(chain), strict=True)):
            kkassert(expected == got, f"L{self._line + field}")

    # ---- the repairs: the answers are votes, and a minority is removed

    def withdraw_failed_votes(self) -> None:
        """Let the nodes abstain that were marked after they had answered. They may have lost entries before that."""
        for i in [i for i in self._found_there() if self._has_failed(i)]:
            del self._found[i]
            self.unread.append(i)

    def outvoted(self, focus_slot: int | None) -> Sequence[int] | None:
        """Discard the answers that lost the vote and return their slots, or None if no answer won."""
        found = self._found_there()
        winners = votes.winners(roster_of(self._on, self._cparent), set(found), by_slot(found), focus_slot)
        if not winners:
            return None
        if not self._on.semantics.counted_masters:  # with too low a pfs_nmasters, the last of several winners is taken
            masters_first = sorted(winners, key=lambda i: (type_of(self._cparent, i) != PfsType.MASTER, i))
            *_, last = dict.fromkeys(found[i] for i in masters_first)
            winners = {i for i in winners if found[i] == last}
        self.winner = found[min(winners)]
        outvoted = [i for i in found if i not in winners]
        for i in outvoted:
            self._found[i] = None
        return sorted(outvoted + self.unread) if self._on.semantics.replaced_focus else outvoted + self.unread

    def _found_there(self) -> dict[int, Element | None]:
        """Return the answers that count. When repaired, a node that disconnected after answering has no vote."""
        if not self._on.semantics.outvoted_members:
            return self._found
        found = list(self._found.items())  # copy first: other threads may add answers
        return {i: answer for i, answer in found if self._cparent.array[i].chain is not None}

    def decided(self, _answered: Collection[int]) -> bool:
        """Return whether a quorum of masters has found the same element, or no longer can."""
        late = set(self._cluster.late())
        found = self._found_there()
        slots = [ABSENT] * self._cparent.nchains
        for i in found:
            chain = self._cluster.array[i].chain
            nothing = Slot(True, type_of(self._cparent, i), 0, 0)
            slots[i] = nothing if chain is None else slot_for(self._on, self._cparent, i, chain)
        return votes.is_decided(roster_of(self._on, self._cparent), tuple(slots), by_slot(found), late)
