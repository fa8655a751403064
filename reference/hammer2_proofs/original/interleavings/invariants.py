"""The invariants of every subject. Each yields a sentence for each violation that it finds."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from enum import Enum, auto
from functools import lru_cache
from itertools import combinations
from typing import Final, NamedTuple, cast

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.reference import NodeState
from hammer2_proofs.original.interleavings.expectations import (
    Expectations,
    PlainRegister,
    Register,
    Snapshot,
    last_contents,
    required_contents,
)
from hammer2_proofs.original.interleavings.subject import (
    Answer,
    Feature,
    FileState,
    Member,
    Merge,
    Node,
    Observation,
    Reply,
    SoftWrite,
    Target,
    Vote,
    majority_of,
)
from hammer2_spec.vocabulary import PfsType


class Past(Enum):
    """The worst event since the cluster was last idle with all masters in sync."""

    CALM = auto()
    DISCARDED = auto()
    """A write was rolled back or refused."""
    FAULT = auto()


class Situation(NamedTuple):
    """The result of one step."""

    seen: Observation
    expected: Expectations
    answers: Sequence[tuple[Answer, Expectations]] = ()
    """The answers of the step, each with the expectations just before it."""
    running_before: Sequence[int] = ()
    """The masters that were up when the step began."""
    nodes_before: Sequence[Node] = ()
    past: Past = Past.CALM

    def after(self, answers: Sequence[Answer], seen: Observation) -> "Situation":
        """Return the situation after the next step."""
        expected = self.expected
        history = []
        for answer in answers:
            history.append((answer, expected))
            expected = expected.after(answer)
        return Situation(seen, expected, history, self.seen.running_masters, self.seen.nodes)

    @property
    def majority(self) -> int:
        """The number of masters in a quorum."""
        return majority_of(len(self.seen.masters))

    @property
    def votes(self) -> list[Vote]:
        """The votes of all locks, and those outside any lock."""
        return [*(lock.vote for lock in self.seen.locks if lock.vote), *self.seen.root_votes]


# ---- the invariants of a vote


def quorum_of(vote: Vote) -> list[Member]:
    """Return the quorum that a vote must find."""
    return quorum_among(vote.members, vote.masters)


def quorum_among(members: Sequence[Member], masters: int) -> list[Member]:
    """Return the masters without an error that share a tid, if they are a majority of all masters."""
    voters = [member for member in members if member.type == PfsType.MASTER and not member.has_error]
    for candidate in voters:
        agreeing = [member for member in voters if member.tid == candidate.tid]
        if len(agreeing) >= majority_of(masters):
            return agreeing
    return []


def _candidates_for_focus(vote: Vote) -> list[Member]:
    """The best soft master takes precedence, then the best soft slave, and then the quorum."""
    for soft_type in (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE):
        ranks = {member: (not member.has_error, member.tid) for member in vote.members if member.type == soft_type}
        if ranks:
            return [member for member, rank in ranks.items() if rank == max(ranks.values())]
    return quorum_of(vote)


def the_focus_is_at_the_quorums_tid(vote: Vote) -> Iterator[str]:
    """A vote finds a quorum exactly if there is one, and focuses on one of its masters or on a soft member."""
    quorum = [member.node for member in quorum_of(vote)]
    if sorted(vote.decision.quorum) != quorum:
        yield f"masters {sorted(vote.decision.quorum)} of {vote.masters} count as the quorum, expected {quorum}"
    candidates: list[int | None] = [member.node for member in _candidates_for_focus(vote)]
    if vote.decision.focus not in (candidates or [None]):
        yield f"the focus is {vote.decision.focus}, but the nodes that qualify are {candidates}"


def the_flags_match_the_vote(vote: Vote) -> Iterator[str]:
    """A vote grants exactly the access that its focus allows, and reports exactly whether members lag."""
    quorum = quorum_of(vote)
    quorum_tid = quorum[0].tid if quorum else None
    focus_types = {member.type for member in _candidates_for_focus(vote) if not member.has_error}
    lagging_types = {member.type for member in vote.members if member.has_error or member.tid != quorum_tid}
    expected = {
        "RDHARD": PfsType.MASTER in focus_types,
        "WRHARD": PfsType.MASTER in focus_types,
        "RDSOFT": PfsType.SOFT_MASTER in focus_types or PfsType.SOFT_SLAVE in focus_types,
        "WRSOFT": PfsType.SOFT_MASTER in focus_types,
        "MSYNCED": PfsType.MASTER not in lagging_types,
        "SSYNCED": PfsType.SLAVE not in lagging_types,
    }
    for flag, is_expected in expected.items():
        if (flag in vote.decision.flags) != is_expected:
            yield f"{flag} is {'missing' if is_expected else 'set'} with the quorum {list(vote.decision.quorum)}"


# ---- the invariants of the answers and locks


def an_exclusive_lock_excludes(now: Situation) -> Iterator[str]:
    """No node grants an exclusive lock together with another, and no commit overwrites a write that it did not see."""
    if isinstance(now.expected.registers[Target.FILE], PlainRegister):
        return
    for one, other in combinations(now.seen.held_locks, 2):
        both = one.nodes & other.nodes
        if both and one.target is other.target and not (one.shared and other.shared):
            yield f"clients {one.client} and {other.client} both hold the lock on nodes {sorted(both)}"
    for answer, before in now.answers:
        change = before.acknowledged_change(answer)
        if change and change.read not in before.registers[change.target].possible:
            yield f"client {answer.client} has committed, although another write took effect under its lock"


def an_acknowledged_write_survives(now: Situation) -> Iterator[str]:
    """A new lock shows the last acknowledged write or a later one. From then on, only its holder changes it."""
    for answer, before in now.answers:
        possible = before.registers[answer.target].possible
        if answer.reply is Reply.GRANTED and answer.content not in (None, *possible):
            yield f"client {answer.client} reads {answer.content!r}, expected one of {list(possible)}"
    for lock in now.seen.held_locks:
        attempt = now.expected.attempts[lock.client]
        if attempt and None not in (lock.content, attempt.content) and lock.content != attempt.content:
            yield f"the lock of client {lock.client} shows {lock.content!r}, expected {attempt.content!r}"


def nothing_is_written_without_a_quorum(now: Situation) -> Iterator[str]:
    """A change succeeds only on a whole quorum, and a commit only while a majority of the masters is up."""
    votes = {lock.client: lock.vote for lock in now.seen.locks}
    for answer, before in now.answers:
        if answer.reply is Reply.MODIFIED and answer.client is not None and (vote := votes.get(answer.client)):
            quorum = quorum_of(vote)
            written = [member.node for member in quorum if member.content in (None, answer.content)]
            if len(written) < max(len(quorum), now.majority):
                yield f"the change of client {answer.client} has succeeded, but only on masters {written}"
        change = before.acknowledged_change(answer)
        if change and change.written != change.read and len(now.running_before) < now.majority:
            yield f"a commit was acknowledged, although only masters {now.running_before} were up"


def a_sound_quorum_serves_every_request(now: Situation) -> Iterator[str]:
    """While a majority of the masters stays in sync, no call fails, and a lock waits only for a lock or a resync.

    A reader never waits for a reader. It may wait for a write that a session or a resync has left in a node's queue.
    """
    for answer, _ in now.answers:
        if (
            answer.reply in (Reply.REFUSED, Reply.UNKNOWN, Reply.MERGE_UNKNOWN)
            and len(answer.able_masters) >= now.majority
        ):
            call = "a resync or a merge" if answer.client is None else f"a call of client {answer.client}"
            failure = answer.refusal or f"{call} has failed"
            yield f"{failure}, although masters {sorted(answer.able_masters)} are in sync"
    seen = now.seen
    waiting = [lock.client for lock in seen.locks if lock.is_waiting]
    if not waiting or seen.nodes_in(NodeState.RESYNCING):
        return
    if len(set(seen.masters) & set(seen.nodes_in(NodeState.IN_SYNC))) >= now.majority:
        if not seen.held_locks:
            yield f"clients {waiting} wait for nothing"
        elif all(lock.shared for lock in seen.locks) and not any(node.may_lag for node in seen.nodes):
            yield f"clients {waiting} wait to read, although all others only read"


def unlocking_releases_everything(now: Situation) -> Iterator[str]:
    """While no client has a lock and no resync runs, no chain is locked or has a stray reference."""
    if not now.seen.locks and not now.seen.nodes_in(NodeState.RESYNCING):
        yield from now.seen.leaks


def no_worker_gives_up_because_its_node_is_away(now: Situation) -> Iterator[str]:
    """A crash is no failed attempt of the node's resync worker, which must go on when the node returns."""
    for number, node in enumerate(now.seen.nodes):
        if node.has_given_up and node.state is NodeState.FAILED and not now.nodes_before[number].has_given_up:
            yield f"the worker of node {number} has given up at its crash"


# ---- the invariants of the disks


def only_commits_reach_a_disk(now: Situation) -> Iterator[str]:
    """No disk has a change that was refused, rolled back or not yet unlocked."""
    for number, node in enumerate(now.seen.nodes):
        for content, register in zip(node.contents, now.expected.registers, strict=False):
            if content not in register.submitted:
                yield f"node {number} has {content!r}, which was not committed"


def every_majority_has_the_last_write(now: Situation) -> Iterator[str]:
    """The newest disk of every majority of the masters has the last acknowledged write or a later one."""
    for survivors in combinations(now.seen.masters, now.majority):
        newest = max((now.seen.nodes[number] for number in survivors), key=lambda node: node.tid)
        for content, register in zip(newest.contents, now.expected.registers, strict=False):
            if content not in register.possible:
                yield f"masters {list(survivors)} have {content!r}, expected one of {list(register.possible)}"


def nodes_at_one_tid_agree(now: Situation) -> Iterator[str]:
    """Nodes at one tid agree in all that a user can read: contents, conflict copies, snapshots and attributes."""
    for (first, one), (second, other) in combinations(enumerate(now.seen.nodes), 2):
        if one.tid != other.tid:
            continue
        if one.contents != other.contents:
            yield f"nodes {first} and {second} have {one.contents} and {other.contents}"
        if one.copies != other.copies:
            yield f"nodes {first} and {second} have the conflict copies {one.copies} and {other.copies}"
        if dict(one.snapshots) != dict(other.snapshots):
            yield f"nodes {first} and {second} have the snapshots {dict(one.snapshots)} and {dict(other.snapshots)}"
        if one.trees != other.trees:
            yield f"nodes {first} and {second} differ in the key, tid or attributes of an entry"


def a_resynchronized_node_equals_the_quorum(now: Situation) -> Iterator[str]:
    """A node in sync lacks no commit, and keeps no write that was lost."""
    nodes = now.seen.nodes
    # A failed master has no vote: its last version may be one that it never reported, and will undo.
    voters = [nodes[number] for number in now.seen.running_masters]
    if len(voters) < now.majority:
        return
    quorum = sorted(voters, key=lambda node: node.tid)[-now.majority]
    for number, node in enumerate(nodes):
        if node.state is NodeState.IN_SYNC and not node.may_lag and node.contents != quorum.contents:
            pairs = zip(node.contents, now.expected.registers, strict=False)
            if node.tid < quorum.tid or any(content not in register.possible for content, register in pairs):
                yield f"node {number} counts as in sync with {node.contents}, but the quorum has {quorum.contents}"


# ---- the invariants of soft writes


def a_soft_write_never_votes(now: Situation) -> Iterator[str]:
    """A soft write changes the version of no node, not even that of its own.

    Only repeated errors let a resync worker do so in that step: one that had given up goes on, or it erases a disk.
    """
    if [answer.reply for answer, _ in now.answers] == [Reply.SOFT_WRITTEN]:
        for number, (before, node) in enumerate(zip(now.nodes_before, now.seen.nodes, strict=True)):
            if node.contents and not before.has_given_up and (before.tid, before.contents) != (node.tid, node.contents):
                yield f"a soft write has changed node {number} to {node.contents} at tid {node.tid}"


def a_soft_write_stays_readable(now: Situation) -> Iterator[str]:
    """A soft master shows its last write, until the quorum has it or a merge has brought it back as a conflict copy.

    It shows another content only after a soft write, or with another version. Without a version, it refuses all locks.
    """
    if all(answer.reply is not Reply.SOFT_WRITTEN for answer, _ in now.answers):
        for number, (before, node) in enumerate(zip(now.nodes_before, now.seen.nodes, strict=False)):
            if before.tid == node.tid and before.soft_content != node.soft_content:
                yield f"soft master {number} goes from {before.soft_content!r} to {node.soft_content!r} by itself"
    for write in {write.node: write for write in now.expected.soft_writes}.values():
        node = now.seen.nodes[write.node]
        if node.contents and write.content not in (node.soft_content, *node.copies):
            yield f"soft master {write.node} shows {node.soft_content!r}, expected {write.content!r}"


def _committed_merges(now: Situation) -> Iterator[tuple[Merge, FileState, list[SoftWrite]]]:
    """Yield each acknowledged merge, with its result and the writes that it had to deal with."""
    for answer, before in now.answers:
        if answer.reply is Reply.MERGED:
            merge = cast("Merge", answer.content)
            yield merge, deref(merge.after), before.unmerged(merge)


def a_soft_write_takes_effect_once(now: Situation) -> Iterator[str]:
    """A merge stores each write that is left, as the file or as a copy that it names, and stores nothing else."""
    for merge, after, writes in _committed_merges(now):
        new_file = [] if after.content == merge.before.content else [after.content]
        least = Counter([*required_contents(writes, merge), *merge.before.copies])
        most = Counter([*last_contents(writes), *merge.before.copies])
        if not least <= Counter([*new_file, *after.copies]) <= most:
            yield f"a merge of {last_contents(writes)} has turned {merge.before} into {after}"
        if untold := set(after.copies).difference(merge.before.copies, merge.told):
            yield f"a merge has not named its copies of {untold}"


def a_merge_overwrites_only_what_was_seen(now: Situation) -> Iterator[str]:
    """A merge replaces the file only if a soft writer has seen its content, and does so if the first one has."""
    for merge, after, writes in _committed_merges(now):
        present = merge.before.content
        if after.content != present and all(write.base != present for write in writes):
            yield f"a merge has overwritten {present!r}, but its writers saw {[write.base for write in writes]}"
        if after.content == present and writes and writes[0].base == present:
            yield f"a merge has found a conflict with {present!r}, which its writer saw"


# ---- the invariants of real volumes


def a_crash_damages_no_version(now: Situation) -> Iterator[str]:
    """The newest header on a crashed disk leads only to whole blocks. A mount may adopt it, even if unconfirmed."""
    for number, node in enumerate(now.seen.nodes):
        if node.damaged_blocks:
            yield f"the header of node {number} leads to bad blocks at {', '.join(map(hex, node.damaged_blocks))}"


def each_block_counts_its_references(now: Situation) -> Iterator[str]:
    """The freemap counts the references to each block. Otherwise a later write overwrites it, or its space is lost."""
    for number, node in enumerate(now.seen.nodes):
        for miscount in node.miscounts:
            yield f"node {number}, {miscount}"


def a_node_in_sync_is_at_the_quorums_tid(now: Situation) -> Iterator[str]:
    """While the masters have a quorum, a node in sync has its tid, unless a lock keeps it behind."""
    quorum = quorum_of(now.seen.root_votes[0])
    if not quorum:
        return
    tid = quorum[0].tid
    for number in now.seen.nodes_in(NodeState.IN_SYNC):
        node = now.seen.nodes[number]
        if node.tid > tid or (node.tid < tid and not node.may_lag):
            yield f"node {number} counts as in sync at tid {node.tid:#x}, but the quorum is at {tid:#x}"


def no_node_in_sync_needs_a_copy(now: Situation) -> Iterator[str]:
    """A session adopts the newest version of the running masters. Only a lock may keep a node in sync behind it.

    A master whose worker has given up may not be mounted, so no session need see it.
    """
    masters = (now.seen.nodes[number] for number in now.seen.running_masters)
    newest = max((master.tid for master in masters if not master.has_given_up), default=0)
    for number in now.seen.nodes_in(NodeState.IN_SYNC):
        node = now.seen.nodes[number]
        if node.tid < newest and not now.seen.locks:
            yield f"node {number} counts as in sync at tid {node.tid:#x}, but a master is at {newest:#x}"


def no_master_falls_out_of_sync_without_a_fault(now: Situation) -> Iterator[str]:
    """Masters that are all in sync stay so until a fault, whatever the clients do.

    They discard a write by remounting. The session that admits them again may wait until no lock is left.
    """
    if now.past is Past.CALM or (now.past is Past.DISCARDED and not now.seen.locks):
        if lagging := [number for number in now.seen.masters if number in now.seen.lagging_nodes]:
            yield f"masters {lagging} need a resync, although no node has failed"


def past_after(before: Situation, now: Situation, *, is_fault: bool) -> Past:
    """Return the past after a step. is_fault: whether the step is a fault, or plans one."""
    seen = now.seen
    if is_fault or seen.faulted or seen.running_masters != seen.masters:
        return Past.FAULT
    if not seen.locks and set(seen.masters) <= set(seen.nodes_in(NodeState.IN_SYNC)):
        return Past.CALM
    writers = [lock.client for lock in before.seen.held_locks if not lock.shared]
    is_discarded = any(
        answer.reply is Reply.REFUSED or (answer.reply is Reply.RELEASED and answer.client in writers)
        for answer, _ in now.answers
    )
    return Past.DISCARDED if is_discarded and before.past is Past.CALM else before.past


def a_snapshot_holds_the_acknowledged_content(now: Situation) -> Iterator[str]:
    """Every copy keeps the contents from the time of the call. After the commit, a majority of the masters has one."""
    on_disks = [dict(node.snapshots) for node in now.seen.nodes]
    for label, _, possible, outcome, _, deletions in now.expected.snapshots:
        copies = {number: on_disk[label] for number, on_disk in enumerate(on_disks) if label in on_disk}
        for number, contents in copies.items():
            if any(content not in legal for content, legal in zip(contents, possible, strict=True)):
                yield f"{label!r} on node {number} has {contents}, expected one of each of {possible}"
        if len(set(copies.values())) > 1:
            yield f"the copies of {label!r} differ: {copies}"
        is_kept = outcome is Reply.ACKNOWLEDGED and deletions.isdisjoint({Reply.ACKNOWLEDGED, Reply.UNKNOWN})
        if is_kept and len(copies.keys() & now.seen.masters) < now.majority:
            yield f"{label!r} was acknowledged, but only nodes {list(copies)} have it"


def a_deleted_snapshot_stays_deleted(now: Situation) -> Iterator[str]:
    """After the commit, the newest disk of every majority of the masters lacks it."""
    deleted = {each.label for each in now.expected.snapshots if Reply.ACKNOWLEDGED in each.deletions}
    for survivors in combinations(now.seen.masters, now.majority) if deleted else ():
        newest = max((now.seen.nodes[number] for number in survivors), key=lambda node: node.tid)
        for label in deleted.intersection(dict(newest.snapshots)):
            yield f"masters {list(survivors)} have {label!r}"


def a_failed_snapshot_leaves_nothing(now: Situation) -> Iterator[str]:
    """No disk has a snapshot that was refused, rolled back or not yet unlocked."""
    submitted = [
        taken.label for taken in now.expected.snapshots if taken.outcome in (Reply.ACKNOWLEDGED, Reply.UNKNOWN)
    ]
    for number, node in enumerate(now.seen.nodes):
        for label, _ in node.snapshots:
            if label not in submitted:
                yield f"node {number} has {label!r}, which was not committed"


# ---- checking

OF_A_VOTE: Final = (the_focus_is_at_the_quorums_tid, the_flags_match_the_vote)
OF_THE_CLIENTS: Final = (
    an_exclusive_lock_excludes,
    an_acknowledged_write_survives,
    nothing_is_written_without_a_quorum,
    a_sound_quorum_serves_every_request,
    unlocking_releases_everything,
    no_worker_gives_up_because_its_node_is_away,
)
OF_THE_DISKS: Final = (
    only_commits_reach_a_disk,
    every_majority_has_the_last_write,
    nodes_at_one_tid_agree,
    a_resynchronized_node_equals_the_quorum,
)
OF_SOFT_WRITES: Final = (
    a_soft_write_never_votes,
    a_soft_write_stays_readable,
    a_soft_write_takes_effect_once,
    a_merge_overwrites_only_what_was_seen,
)
"""The rules of a merge are ours, so only the model and the reference cluster have steps that these apply to."""
OF_VOLUMES: Final = (
    a_crash_damages_no_version,
    each_block_counts_its_references,
    a_snapshot_holds_the_acknowledged_content,
    a_deleted_snapshot_stays_deleted,
    a_failed_snapshot_leaves_nothing,
)
"""Only the reference cluster shows blocks and snapshots. The model checks a snapshot within its call."""
OF_SESSIONS: Final = (
    a_node_in_sync_is_at_the_quorums_tid,
    no_node_in_sync_needs_a_copy,
    no_master_falls_out_of_sync_without_a_fault,
)
"""Only the reference cluster itself reports which nodes are in sync."""
HEALING: Final = "every_state_can_heal"
"""Once the faults end, all nodes catch up. This concerns a state's future, so the machine and the searches check it."""


def violation(name: str, reason: str) -> AssertionError:
    """Return the error for a violated invariant."""
    error = AssertionError(f"{name} is violated: {reason}")
    vars(error)["rule"] = name  # for identity_of
    return error


def require[Checked](invariant: Callable[[Checked], Iterator[str]], checked: Checked) -> None:
    """Raise AssertionError if one invariant is violated."""
    for reason in invariant(checked):
        raise violation(invariant.__name__, reason)


@lru_cache(maxsize=1 << 14)
def check_vote(vote: Vote) -> None:
    """Raise AssertionError if a vote is wrong."""
    for invariant in OF_A_VOTE:
        require(invariant, vote)


def check_parent(parent: Cluster, child: Cluster) -> None:
    """Raise AssertionError unless each member of the result of ``parent`` is directly above the child on its node."""
    children = dict(child.members())
    for node, chain in parent.members():
        if node in children and children[node].parent is not chain:
            raise violation("a_parent_is_above_its_child", f"on node {node}")


def check(now: Situation, *, shows_disks: bool = True) -> None:
    """Raise AssertionError for the first invariant that is violated."""
    for vote in now.votes:
        check_vote(vote)
    has_soft_writes = any(node.soft_content is not None for node in now.seen.nodes)
    for invariant in OF_THE_CLIENTS:
        require(invariant, now)
    if has_soft_writes:
        for invariant in OF_SOFT_WRITES:
            require(invariant, now)
    if shows_disks:
        _check_disks(now.seen.nodes, now.expected.registers, now.expected.snapshots)


@lru_cache(maxsize=1 << 14)  # most steps change no disk
def _check_disks(nodes: tuple[Node, ...], registers: tuple[Register, ...], snapshots: tuple[Snapshot, ...]) -> None:
    without_clients = Situation(Observation(nodes, locks=()), Expectations(registers, attempts=(), snapshots=snapshots))
    for invariant in (*OF_THE_DISKS, *OF_VOLUMES):
        require(invariant, without_clients)


def unchecked(features: frozenset[Feature]) -> dict[str, str]:
    """Return the invariants that a subject's features leave unchecked, each with the observation that it needs."""
    needs = {invariant.__name__: Feature.VOTES for invariant in OF_A_VOTE}
    needs |= {invariant.__name__: Feature.DISKS for invariant in OF_THE_DISKS}
    needs[unlocking_releases_everything.__name__] = Feature.LEAKS
    return {name: feature.value for name, feature in needs.items() if feature not in features}
