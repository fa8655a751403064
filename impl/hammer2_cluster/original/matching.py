"""Combining the answers of the members to a lookup: the original asserts that they agree, and the repair votes."""

from collections import Counter
from collections.abc import Collection, Hashable, Mapping, Sequence
from typing import NamedTuple, TypeVar

from hammer2_cluster.core.outcomes import deref, kkassert
from hammer2_cluster.original.locking import inode_of, nmasters_of, tid_of, type_of
from hammer2_cluster.original.membership import SOFT_AND_SUPROOT, follow_moved_parent, is_decided
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_spec.original.decision.resolve import majority
from hammer2_spec.vocabulary import KEY_MAX, BrefFlag, BrefType, PfsType

Ballot = TypeVar("Ballot")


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


def winning_answers(
    on: Runner, cluster: Cluster, answers: Mapping[int, Ballot], focus_slot: int | None
) -> list[Ballot]:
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
        self._first: Element | None = None
        self._found: dict[int, Element | None] = {}
        self._unread: list[int] = []
        self.winner: Element | None = None
        """The answer that has won the vote of ``outvoted``."""
        self.searched: set[int] = set()
        """The slots whose node has searched its directory. Each node enters its own."""
        self.focus_slot = cparent.slot_of(cparent.focus)

    def take(self, i: int, answer: Answer) -> None:
        """Add one member's answer. When repaired, a member that cannot read its directory abstains."""
        follow_moved_parent(self._on, self._cparent, answer.parent, i)
        if self._on.semantics.abstaining_members and deref(self._cparent.array[i].chain).error:
            self._unread.append(i)
            return
        self._found[i] = None if answer.chain is None else element(answer.chain)
        self._key_nexts[i] = answer.key_next
        if not self._on.semantics.outvoted_members and answer.chain is not None:
            self._focus_and_assert_agreement(i, answer.chain)

    def key_next(self) -> int:
        """Return the key to continue at, or 0 at the end of the key space."""
        if self._on.semantics.fresh_key_next:
            return self._key_next_of_the_winners()
        return self._key_next_of_all()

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

    def _key_next_of_all(self) -> int:
        """Start from the variable's old value, and include the members that found nothing (L814, L869)."""
        return min([self._key_next, *self._key_nexts.values()])

    # ---- the repairs: the answers are votes, and a minority is removed

    def _key_next_of_the_winners(self) -> int:
        """Use only the members whose element still counts."""
        nexts = [self._key_nexts[i] for i, answer in self._found_there().items() if answer is not None]
        return min([KEY_MAX + 1, *nexts]) & KEY_MAX

    def outvoted(self) -> Sequence[int] | None:
        """Discard the answers that lost the vote and return their slots, or None if no answer won."""
        found = self._found_there()
        winners = winning_answers(self._on, self._cparent, found, self.focus_slot)
        if not winners:
            return None
        winner = self.winner = winners.pop()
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
        ballots: dict[int, Hashable] = {}
        for i, found in self._found_there().items():
            chain = self._cluster.array[i].chain
            if chain is None:
                ballots[i] = "nothing"
            else:
                ballots[i] = None if chain.error else (found, tid_of(self._on, chain))
        return is_decided(self._on, self._cparent, ballots, self._cluster.late())
