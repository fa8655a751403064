"""A client that locks, looks up, scans and reads on the model, and checks the results against the claims.

Most methods wrap the operation of the same name. They compute the expected result from the model's trees, run the real
operation with ``perform``, and state each property with ``demand``. The expectation comes first because a search
changes its parent: outvoted members leave, and the focus may move. It is computed again if another client removed an
element, or a member left, while the search ran.

A *search* is a lookup or a next. It *ascends* when its parent is an indirect block that does not cover the range.
``agreed`` is a pair: whether a quorum agrees on the first element in the range, and that element, or None for an empty
range. ``noted`` returns the model's log entries of one kind for the last operation.
"""

from collections import defaultdict
from collections.abc import Collection, Hashable, Mapping
from dataclasses import replace
from typing import NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import accessors, data, life_cycle, locking, lookups
from hammer2_cluster.original.objects import Chain, Cluster, Iocb
from hammer2_proofs.original.operations.chain_model import EDITED
from hammer2_proofs.original.operations.judge import Judge
from hammer2_spec import cluster_rules as rules
from hammer2_spec import quorum_rules
from hammer2_spec.effects.data import sources
from hammer2_spec.effects.parent import votes_on_the_directory
from hammer2_spec.effects.searches import (
    deciding_focus,
    element_of,
    scanning_slots,
    winning_slots,
)
from hammer2_spec.effects.writing import error_of_a_refusal
from hammer2_spec.vocabulary import (
    CLUSTER_RDOK,
    CLUSTER_WROK,
    KEY_MAX,
    BrefType,
    ChainFlag,
    ClusterFlag,
    Error,
    Lookup,
    PfsType,
    Resolve,
)

_OP_FLAGS_OFFSET = 0x051
_DIRECTDATA = 0x01
"""The bit of an inode's op_flags that says that the file's data is embedded in the inode."""
SCAN_LIMIT = 12
"""A scan that exceeds the total number of elements by this many counts as endless."""


class Before(NamedTuple):
    """The state before a search."""

    follows: int | None
    """The slot of the parent's focus."""
    members: tuple[Chain | None, ...]
    """The parent's members, by slot."""
    unread: frozenset[int]
    """The slots with an error."""
    there: Mapping[int, Hashable]
    """The first element in the range on each member that is asked."""
    is_above: bool
    """Whether no member needs to ascend, because each is a directory or covers the whole range."""
    scanning: Collection[int] | None = None
    """For next: the slots that hold the current element."""


class Reader(Judge):
    """Checked versions of the operations that modify nothing."""

    # ---- references and locks

    def lock(self, cluster: Cluster, how: int = Resolve.ALWAYS) -> bool:
        """Check lock, and return whether it succeeded."""
        refs = cluster.refs
        flags = cluster.flags
        error = self.perform(locking.lock, cluster, how)
        self.demand(not self.noted("already locked"), "Only a second lock is reported")
        self.flags_are_kept(flags, cluster, locked=not error)
        self.passes_on("lock", how)
        if error:
            self.demand(error == cluster.error, "A lock that fails says why")
            self.demand(cluster.refs == refs, "A lock that fails leaves no reference")
            self.obeys(rules.an_unlocked_cluster_has_no_focus, cluster)
            self.check_unservable(cluster)
            return False
        self.demand(cluster.error == 0, "A lock reports what keeps the cluster from being used")
        taken = 0 if how & Resolve.NOREF else 1
        self.demand(cluster.refs == refs + taken, "A lock takes a reference, or the caller's")
        self.check_resolved(cluster)
        return True

    def unlock(self, cluster: Cluster) -> None:
        """Check unlock."""
        refs = cluster.refs
        flags = cluster.flags
        self.perform(locking.unlock, cluster)
        self.demand(not self.noted("not locked"), "Only a second unlock is reported")
        self.is_gone(cluster, last=refs == 1)
        self.demand(cluster.refs == refs - 1, "An unlock gives back one reference")
        self.flags_are_kept(flags, cluster, locked=False)
        self.obeys(rules.an_unlocked_cluster_has_no_focus, cluster)

    def ref(self, cluster: Cluster) -> None:
        """Check ref."""
        refs = cluster.refs
        self.perform(life_cycle.ref, cluster)
        self.demand(cluster.refs == refs + 1, "A reference is one more")

    def drop(self, cluster: Cluster) -> None:
        """Check drop."""
        refs = cluster.refs
        self.perform(life_cycle.drop, cluster)
        self.demand(cluster.refs == refs - 1, "A drop gives back one reference")
        self.is_gone(cluster, last=refs == 1)

    def resolve(self, cluster: Cluster) -> None:
        """Check resolve, and that it is idempotent."""
        self.perform(locking.resolve, cluster)
        self.check_resolved(cluster)
        decided = cluster.focus, cluster.error, cluster.flags
        self.perform(locking.resolve, cluster)
        same = (cluster.focus, cluster.error, cluster.flags) == decided
        self.demand(same, "Resolving twice gives the same")

    def copy(self, cluster: Cluster) -> Cluster:
        """Check copy."""
        new: Cluster = self.perform(life_cycle.copy, cluster)
        self.demand(not rules.is_locked(new), "A copy is not locked")
        self.check_derived(new, cluster)
        self.obeys(rules.an_unlocked_cluster_has_no_focus, new)
        same = [item.chain for item in new.array] == [item.chain for item in cluster.array]
        self.demand(same, "A copy has the same members")
        self.demand(new.ddflag == cluster.ddflag, "A copy is of the same kind of element")
        return new

    def from_chain(self, chain: Chain) -> Cluster:
        """Reference and lock a chain, and check from_chain on it."""
        chain.refs += 1
        self.run(self.model.lock(chain, Resolve.ALWAYS | Resolve.NOREF))
        cluster: Cluster = self.perform(life_cycle.from_chain, chain)
        self.demand(cluster.focus is chain and cluster.refs == 1, "from_chain focuses on the chain, with one reference")
        self.demand(cluster.nchains == 1, "A cluster of one chain has one slot")
        inode = chain.bref.type == BrefType.INODE
        self.demand(bool(cluster.ddflag) == inode, "The flag ddflag says whether the elements are inodes")
        self.demand(cluster.pmp is chain.pmp, "from_chain makes a cluster of the chain's PFS")
        error = rules.own_error(self.on.semantics, chain)
        self.demand(cluster.error == error, "A cluster has an error exactly if its members cannot serve it")
        synced = ClusterFlag.LOCKED | ClusterFlag.MSYNCED | ClusterFlag.SSYNCED
        access = ClusterFlag.RDHARD | ClusterFlag.WRHARD
        expected = synced if error else synced | access
        self.demand(cluster.flags == expected, "A cluster's flags say what its members allow", f"{cluster.flags:#x}")
        return cluster

    # ---- looking up

    def open(self, cluster: Cluster, flags: int = 0) -> Cluster | None:
        """Check lookup_init."""
        new: Cluster | None = self.perform(lookups.lookup_init, cluster, flags)
        self.passes_on("lock", Resolve.ALWAYS | (Resolve.SHARED if flags & Lookup.SHARED else 0))
        if new is None:
            self.demand(cluster.error != 0, "A lookup that cannot begin says why")
            self.check_unservable(cluster)
            return None
        self.demand(new.error == 0, "A lookup begins only if its parent can be used")
        self.check_derived(new, cluster)
        self.check_resolved(new)
        return new

    def close(self, cluster: Cluster | None) -> None:
        """Check lookup_done."""
        self.perform(lookups.lookup_done, cluster)
        if cluster is not None:
            self.is_gone(cluster, last=True)

    def _check_found(
        self,
        parent: Cluster,
        found: Cluster | None,
        agreed: tuple[bool, Chain | None],
        before: Before,
        refs: int = 1,
    ) -> None:
        """Check a search's result against the quorum's element, and the members that remain in its parent."""
        is_agreed, expected = agreed
        self._check_departures(parent, found, before)
        if found is not None:
            self.demand(rules.can_be_read(parent), "Nothing is found under a parent that cannot be read")
            self.obeys(rules.has_members, found)
            self.obeys(rules.members_agree_on_what_they_found, found)
            chains = rules.chains_of(found)
            inodes = all(chain.bref.type == BrefType.INODE for chain in chains)
            self.demand(bool(found.ddflag) == inodes, "The flag ddflag says whether the elements are inodes")
            self.check_derived(found, parent, refs)
            self.check_resolved(found, before.follows)
        if parent.error and self.verdict_on(parent).error == 0:
            self.demand(parent.error == Error.INCOMPLETE, "A parent of which no quorum agrees is incomplete")
            self.demand(self.bad or not is_agreed, "A lookup returns the quorum's answer, even if that is empty")
        if found is None:
            self.demand(
                parent.error or (is_agreed and expected is None),
                "Nothing is found only if a quorum has nothing there",
                f"expected key {expected.bref.key if expected else None}",
            )
            return
        self.demand(is_agreed and expected is not None, "A lookup returns the quorum's element")
        assert expected is not None  # noqa: S101 - just demanded
        for _, chain in found.members():
            same = element_of(chain) == element_of(expected)
            where = f"key {chain.bref.key}, expected {expected.bref.key}"
            self.demand(same, "A lookup returns the quorum's element", where)

    def _before(self, parent: Cluster, beg: int, end: int, scanning: Collection[int] | None = None) -> Before:
        """Record the state before a search."""
        firsts = self.first_elements(parent, beg, end, scanning)
        return Before(
            follows=deciding_focus(self.ideal, parent),
            members=tuple(item.chain for item in parent.array),
            unread=frozenset(i for i, chain in parent.members() if chain.error),
            there={i: element_of(first) for i, first in firsts.items()},
            is_above=all(
                chain.bref.type != BrefType.INDIRECT
                or chain.bref.key <= beg <= end < chain.bref.key + 2**chain.bref.keybits
                for _, chain in parent.members()
            ),
            scanning=scanning,
        )

    def _changed_meanwhile(self, parent: Cluster, before: Before, beg: int, end: int) -> Before | None:
        """Return an updated record if another client removed a first element while the search waited for a lock."""
        if not self.noted("waits"):
            return None
        first_elements = dict(before.there)
        for i in first_elements:
            first = self.first_of(self.model.nodes[i], parent.array[i].chain or deref(before.members[i]), beg, end)
            first_elements[i] = element_of(first)
        return None if first_elements == before.there else before._replace(there=first_elements)

    def _abstaining(self, parent: Cluster) -> set[int]:
        """Return the members that stay in a parent although they cannot be read."""
        return {i for i, chain in parent.members() if chain.error and self.on.semantics.kept_unreadable}

    def _check_departures(self, parent: Cluster, found: Cluster | None, before: Before) -> None:
        """Check that exactly the outvoted members left the parent, and that the others are in the result."""
        if parent.error:
            return
        focus_slot = before.follows
        first_elements = before.there
        abstaining = self._abstaining(parent)
        self.demand(
            focus_slot is None
            or focus_slot in abstaining
            or parent.array[focus_slot].chain is None
            or parent.slot_of(parent.focus) == focus_slot,
            "The parent's focus stays where it is while that member stays",
        )
        found_elements = [None] if found is None else [element_of(chain) for _, chain in found.members()]
        for i, old_chain in enumerate(before.members):
            new_chain = parent.array[i].chain
            if old_chain is not None and i not in first_elements:
                # An ascending search reloads unreadable members, and may then have asked them.
                is_tried_again = i in before.unread and self.noted("lock")
                stays = new_chain is not None or is_tried_again
                self.demand(stays, "An unreadable member is not asked, and stays", f"member {i}")
            if new_chain is not None and i in first_elements and i not in abstaining:
                is_in_result = found is not None and found.array[i].chain is not None
                self.demand(
                    is_in_result or first_elements[i] in found_elements,
                    "An outvoted member leaves the parent",
                    f"member {i}",
                )
            if found is not None and found.array[i].chain is not None:
                self.demand(new_chain is not None, "A member in the result stays in the parent", f"member {i}")
            if new_chain is None and old_chain is not None:
                gone = found is None or found.array[i].chain is None
                self.demand(gone, "A member that leaves the parent leaves the result", f"member {i}")

    def lookup(
        self, parent: Cluster, beg: int, end: int, flags: int = 0, key_next: int | None = None
    ) -> tuple[Cluster | None, int]:
        """Check lookup."""
        self.finds_tables = bool(flags & Lookup.MATCHIND)
        agreed = self.first_of_quorum(parent, beg, end)
        before = self._before(parent, beg, end)
        old_key_next = beg if key_next is None else key_next
        parent_flags = parent.flags
        found, new_key_next = self.perform(lookups.lookup, parent, old_key_next, beg, end, flags)
        self.flags_are_kept(parent_flags, parent, locked=True)
        self.passes_on("lookup", flags)
        self.passes_on("range", old_key_next, beg, end)
        if found is not None:
            locked = not flags & Lookup.NOLOCK
            self.demand(rules.is_locked(found) == locked, "A result is locked unless NOLOCK is given")
        if changed := self._changed_meanwhile(parent, before, beg, end):
            agreed = self.first_of_quorum(parent, beg, end)
            before = changed
        if not (parent_flags | parent.flags) & CLUSTER_RDOK:
            agreed = False, None  # an unreadable parent gives no answer
        self._check_found(parent, found, self._unless_unread(agreed, parent, before, beg, end), before)
        self.check_usable(parent)
        self._check_key_next(parent, found, new_key_next)
        self._check_ascent(parent, found, before, flags)
        return found, new_key_next

    def _unless_unread(
        self, agreed: tuple[bool, Chain | None], parent: Cluster, before: Before, beg: int, end: int
    ) -> tuple[bool, Chain | None]:
        """Recompute the expected answer without the masters that could not read their directory."""
        stayed = [
            item.chain is not None
            for old_chain, item in zip(before.members, parent.array, strict=True)
            if old_chain is not None
        ]
        has_the_same_errors = not self.on.semantics.kept_unreadable or self._abstaining(parent) == before.unread
        if parent.error or (all(stayed) and has_the_same_errors):
            return agreed
        return self.first_of_quorum(parent, beg, end, before.scanning)

    def _check_ascent(self, parent: Cluster, found: Cluster | None, before: Before, flags: int) -> None:
        """Check that a search ascends only if needed, and check the locks that the model sees it hold meanwhile."""
        locks = [how for (how,) in self.noted("lock") if isinstance(how, int)]
        self.demand(not (locks and before.is_above), "A search that need not ascend locks no ancestor")
        as_asked = all(bool(how & Resolve.SHARED) == bool(flags & Lookup.SHARED) for how in locks)
        self.demand(as_asked, "The caller's arguments are passed on", f"lock: {locks}")
        self._check_lock_order(parent, found, before)

    def _check_lock_order(self, parent: Cluster, found: Cluster | None, before: Before) -> None:
        """Check the locks that a search held whenever it waited for a directory, or ascended."""
        directories = {self.inode_of(chain) for chain in before.members if chain is not None}
        elsewhere = [cluster for cluster in self.model.clusters.values() if cluster not in (parent, found)]
        held_by_caller = {chain for cluster in elsewhere for chain in self.model.members_of(cluster)}
        for waits_for, *held in self.noted("waits"):
            is_safe = waits_for not in directories or (directories | held_by_caller).issuperset(held)
            self.demand(is_safe, "An ascending search holds no lock that a descending client needs")
        # On nodes asked earlier, nothing below the directory may be held. On later ones, nothing at all.
        for start, *held in self.noted("goes up"):
            assert isinstance(start, Chain)  # noqa: S101 - the model logs a chain
            others = [other for other in held if isinstance(other, Chain) and other.hmp != start.hmp]
            waited_for = [
                other for other in others if deref(other.hmp) > deref(start.hmp) or other.bref.type == BrefType.INDIRECT
            ]
            self.demand(not waited_for, "An ascending search holds no lock that a descending client needs")

    def _check_key_next(self, parent: Cluster, found: Cluster | None, new_key_next: int) -> None:
        """Check that a scan which continues at key_next makes progress and skips no element."""
        nowhere = found is not None or parent.error or new_key_next == 0
        self.demand(nowhere, "key_next is 0 if nothing is found")
        if found is None or found.focus is None or found.focus is parent.focus:
            return
        key = found.focus.bref.key
        end = found.focus.bref.key + 2**found.focus.bref.keybits
        self.demand(
            new_key_next == 0 or new_key_next > key, "key_next is after the element found", f"{new_key_next:#x}"
        )
        for i, _ in found.members():
            inode = self.inode_of(deref(parent.array[i].chain))
            later_elements = [element for element in self.model.nodes[i].elements(inode) if element.bref.key >= end]
            if later_elements and new_key_next:
                self.demand(
                    new_key_next <= later_elements[0].bref.key,
                    "No element lies between what was found and the next key",
                )
            self.demand(new_key_next or not later_elements, "The next key is 0 only at the end of the key space")

    def next(
        self, parent: Cluster, cluster: Cluster, end: int, key_next: int, flags: int = 0
    ) -> tuple[Cluster | None, int]:
        """Check next."""
        self.finds_tables = bool(flags & Lookup.MATCHIND)
        focus = cluster.focus or next((chain for _, chain in cluster.members()), None)
        assert focus is not None  # noqa: S101 - a cluster found has members
        beg = focus.bref.key + 2**focus.bref.keybits
        scanning = scanning_slots(self.ideal, dict(parent.members()), dict(cluster.members()), end)
        agreed = self.first_of_quorum(parent, beg, end, scanning)
        before = self._before(parent, beg, end, scanning)
        if any(self.inode_of(chain) is focus for _, chain in parent.members()):
            agreed, before = (agreed[0], None), before._replace(there={})  # embedded data is the only element
        parent_flags = parent.flags
        refs = cluster.refs
        found, new_key_next = self.perform(lookups.next, parent, cluster, key_next, beg & KEY_MAX, end, flags)
        self.flags_are_kept(parent_flags, parent, locked=True)
        self.passes_on("lookup", flags)
        self.demand(found is None or found is cluster, "The next element replaces the one before in its cluster")
        self.passes_on("range", key_next, beg & KEY_MAX, end)
        self.demand(found is not None or cluster.refs == refs - 1, "A scan that ends gives its cluster back")
        self.is_gone(cluster, last=found is None and refs == 1)
        self.demand(found or refs == 1 or rules.is_not_locked(cluster), "A scan that ends leaves nothing locked")
        if changed := self._changed_meanwhile(parent, before, beg, end):
            agreed = self.first_of_quorum(parent, beg, end, scanning)
            before = changed
        agreed = self._unless_unread(agreed, parent, before, beg, end)
        self._check_found(parent, found, agreed, before, refs)
        self.check_usable(parent)
        self._check_key_next(parent, found, new_key_next)
        self._check_ascent(parent, found, before, flags)
        return found, new_key_next

    def scan(
        self, parent: Cluster, beg: int = 0, end: int = KEY_MAX, *, by_key: bool = False, flags: int = 0
    ) -> list[int]:
        """Check a scan of a range, by next or by lookups at key_next, and return its keys."""
        expected = self._keys_of_a_quorum(parent, beg, end)
        embedded = any(
            chain.data is not None and chain.data[_OP_FLAGS_OFFSET] & _DIRECTDATA for _, chain in parent.members()
        )
        max_keys = SCAN_LIMIT + sum(1 for node in self.model.nodes for _ in node.elements())
        seen: list[int] = []
        cluster, new_key_next = self.lookup(parent, beg, end, flags)
        while cluster is not None:
            chains = rules.chains_of(cluster)
            seen.append(chains[0].bref.key)
            self.demand(len(seen) < max_keys, "A scan ends")
            if by_key:
                release = self.drop if flags & Lookup.NOLOCK else self.unlock
                release(cluster)
                if new_key_next == 0 or new_key_next > end:
                    break
                cluster, new_key_next = self.lookup(parent, new_key_next, end, flags)
            else:
                cluster, new_key_next = self.next(parent, cluster, end, new_key_next, flags)
        if parent.error == 0 and not embedded:
            stayed = {*self._keys_of_a_quorum(parent, beg, end)}  # others may delete elements ahead of the scan
            self.demand(  # each key seen had a quorum then, perhaps with a member that was unreadable at first
                seen == sorted(stayed.intersection(expected).union(seen)),
                "A scan visits every key that a quorum has, once, in order",
                f"{seen}, expected {expected}",
            )
        return seen

    def _keys_of_a_quorum(self, parent: Cluster, beg: int, end: int) -> list[int]:
        votes = defaultdict[int, dict[int, Hashable]](dict)
        for i in self.may_be_read(parent):
            for child in self.model.nodes[i].elements(self.inode_of(deref(parent.array[i].chain))):
                if beg <= child.bref.key <= end:
                    votes[child.bref.key][i] = element_of(child)
        focus_slot = deciding_focus(self.ideal, parent)
        return [key for key in sorted(votes) if winning_slots(self.ideal, parent, focus_slot, votes[key])]

    def parent(self, cluster: Cluster) -> Cluster:
        """Check parent."""
        focus_slot = deciding_focus(self.ideal, cluster)
        before = dict(cluster.members())
        above: Cluster = self.perform(lookups.parent, cluster)
        focus_slot = self._focus_of_the_vote(before, cluster, focus_slot)
        open_to_others = {child for _, *held in self.noted("waits") for child in held}
        rule = "parent() holds no child while it waits for a parent"
        self.demand(open_to_others.isdisjoint(before.values()), rule)
        self.demand(rules.is_locked(above) and rules.is_locked(cluster), "Parent and child are locked")
        self.check_derived(above, cluster, is_above=True)
        for i, chain in cluster.members():
            held = above.array[i].chain
            left = held is None and chain.parent is not None
            may_leave = bool(chain.parent and chain.parent.error)
            same = held is chain.parent or (left and may_leave)
            self.demand(same, "The parent holds the parent of each member")
        self.passes_on("lock", Resolve.ALWAYS)
        self.demand(above.ddflag == 0, "parent() clears ddflag")
        if self._check_directories(before, cluster, above, focus_slot):
            self.check_resolved(above, focus_slot)
        self.check_resolved(cluster, focus_slot)
        return above

    def _focus_of_the_vote(self, before: Mapping[int, Chain], cluster: Cluster, focus_slot: int | None) -> int | None:
        """Return the child's focus when the directories are counted. One without a vote gives way (F51)."""
        voters = votes_on_the_directory(self.on, cluster, before)
        if focus_slot in voters or not self.on.semantics.replaced_focus:
            return focus_slot
        failed = [i for i, chain in before.items() if chain.error]
        soft = [i for i in voters if self.model.types[i] == PfsType.SOFT_MASTER and i not in failed]
        foci = quorum_rules.foci_among(self.ideal, cluster, before, failed, min(soft, default=None))
        return min(foci, key=lambda i: 0 if i is None else before[i].error)

    def _check_directories(
        self, before: Mapping[int, Chain], cluster: Cluster, above: Cluster, follows: int | None
    ) -> bool:
        """Check that the parent's members are all one directory. Return False if it rightly reports no agreement."""
        answers = votes_on_the_directory(self.on, cluster, before)
        agreed = winning_slots(self.ideal, cluster, follows, answers)
        if not agreed:
            if self.verdict_on(above).error:
                return True
            has_damage = any(rules.is_damaged(self.on.semantics, chain) for _, chain in above.members())
            was_removed = not self.model.removed_by_others.isdisjoint(before.values())  # also in an earlier call
            self.demand(self.bad or has_damage or was_removed, "Without concurrent moves, a quorum has one parent")
            self.demand(above.error == Error.INCOMPLETE, "A parent of which no quorum agrees is incomplete")
            self.obeys(rules.an_error_grants_no_access, above)
            return False
        for i in answers:
            stays = above.array[i].chain is not None and cluster.array[i].chain is not None
            gone = above.array[i].chain is None and cluster.array[i].chain is None
            self.demand(i not in agreed or stays, "A member in the quorum's directory stays", f"member {i}")
            self.demand(i in agreed or gone, "A member in another directory leaves child and parent", f"member {i}")
        return True

    # ---- reading

    def _successful_reads(self) -> int:
        return self.model.given["getblk", "data"] + self.model.given["getblk", "data, later"]

    def load(self, cluster: Cluster) -> None:
        """Check load_async."""
        delivered: list[Iocb] = []
        token = object()
        valid = sources(self.ideal, cluster)
        ready = {chain for chain, is_in_memory in valid.items() if is_in_memory}
        blank = {chain for chain in ready if chain.data is None}
        reads_before = self._successful_reads()
        self.perform(data.load_async, cluster, delivered.append, token)
        self.model.deliver()
        self.judge()
        self.demand(len(delivered) == 1, "The callback is made once", f"{len(delivered)} times")
        iocb = delivered[0]
        self.history.loaded(cluster, iocb)
        reads = self.noted("read")
        chain = iocb.chain
        self.demand(self.noted("count a read") == reads, "Every read is counted")
        same = iocb.cluster is cluster and iocb.ptr is token and cluster.iocb is iocb and iocb.flags == 0
        self.demand(same, "The callback gets the cluster's control block with the caller's pointer")
        if chain is not None:
            self.demand(cluster.array[iocb.lbase].chain is chain, "The control block says which member it was")
            self.demand(iocb.error == 0, "Delivered data has no error")
            if chain not in valid and chain.data and cluster.focus and cluster.focus.data:  # name the harm, if any
                self.demand(chain.data[EDITED] == cluster.focus.data[EDITED], "Delivered data includes the last write")
        if ready:
            self.demand(chain in ready and not reads, "Data already resolved is preferred, with no I/O, if it is valid")
            zeroes = None if chain not in blank else bytes(chain.bytes)
            self.demand(iocb.dio == zeroes, "An unwritten block is delivered as zeros")
        elif self._successful_reads() > reads_before:
            self.demand(chain in valid, "Delivered data is valid")
        else:
            expected_error = Error.IO if reads else error_of_a_refusal(cluster)
            self.demand(chain is None and iocb.error == expected_error, "Without valid data the callback says so")
            self.demand(len(reads) == len(valid), "Every member that may have valid data is read")

    def look(self, cluster: Cluster) -> None:
        """Check the accessors on a locked cluster."""
        focus = cluster.focus
        error_free = rules.error_free_members(self.on.semantics, cluster)
        chains = [chain for i, chain in cluster.members() if i in error_free or not self.checks_frames]
        perform = self.perform
        demand = self.demand
        demand(focus is not None, "A locked cluster without an error has a focus")
        assert focus is not None  # noqa: S101 - just demanded
        demand(perform(accessors.type, cluster) == focus.bref.type, "type is the focus's")
        modified = int(bool(focus.flags & ChainFlag.MODIFIED))
        demand(perform(accessors.modified, cluster) == modified, "modified is the focus's")
        bref = replace(focus.bref, data_off=focus.bref.data_off % 64)
        demand(perform(accessors.bref, cluster) == bref, "bref is the focus's, with the size radix of its offset alone")
        for size in (512, 1024, 2048):
            differs = int(any(chain.bytes != size for chain in chains))
            demand(perform(accessors.need_resize, cluster, size) == differs, "need_resize: some chain's size differs")
        before = [chain.flags for chain in chains]
        demand(perform(accessors.isunlinked, cluster) == 0, "isunlinked: some chain is flagged")
        chains[-1].flags |= ChainFlag.UNLINKED
        demand(perform(accessors.isunlinked, cluster) == ChainFlag.UNLINKED, "isunlinked: some chain is flagged")
        perform(accessors.set_chainflags, cluster, ChainFlag.UNLINKED | ChainFlag.BMAPUPD)
        marked = [flags | ChainFlag.UNLINKED | ChainFlag.BMAPUPD for flags in before]
        demand([chain.flags for chain in chains] == marked, "set_chainflags sets it on all chains")
        unlinked = perform(accessors.isunlinked, cluster)
        demand(unlinked == ChainFlag.UNLINKED, "isunlinked: some chain is flagged")
        perform(accessors.clr_chainflags, cluster, ChainFlag.UNLINKED | ChainFlag.BMAPUPD)
        demand([chain.flags for chain in chains] == before, "clr_chainflags clears it on all chains")
        perform(accessors.setflush, cluster)
        demand(all(chain.flags & ChainFlag.ONFLUSH for chain in chains), "setflush schedules every chain")
        demand(perform(data.rdata, cluster) is focus, "rdata is the focus's")
        perform(life_cycle.wait, cluster)
        demand(self.noted("sleep") == [(focus, 1)], "wait sleeps on the focus for a tick")

    def access(self, cluster: Cluster) -> tuple[bool, bool]:
        """Return whether a cluster's flags allow reading, and writing."""
        return bool(cluster.flags & CLUSTER_RDOK), bool(cluster.flags & CLUSTER_WROK)
