"""The guarantees that a cluster needs from the thread that resynchronizes one node, the *own* node.

They hold for every history that ``assumptions.assumed`` accepts. A property of all moments also covers an interruption
at any point.

A ``History`` is one run, with the trees of all nodes at each *moment*. A *visit* of an inode makes up to three
*requests* of the other nodes. A *signal* tells the thread to stop, freeze or remaster.
"""

from collections.abc import Iterator
from itertools import islice, pairwise
from typing import Final

from hammer2_models.upstream.sync.definitions import (
    SIGNALS,
    Pass,
    can_converge,
    chains,
    changes,
    copies,
    falsely_certified,
    goal,
    has_faults,
    inode_count,
    is_from_the_front_end,
    is_synchronized,
    own,
    passes,
    quorum,
    readable,
    same,
    votes,
)
from hammer2_models.upstream.sync.runs import ROOT_NUMBER, History, Path
from hammer2_models.upstream.vote.constants import INODE, MASTER, OK

# ---- deleting and overwriting


def lost_chains(history: History) -> Iterator[Path]:
    """Yield the chains that violate ``no_agreed_chain_is_lost``."""
    case = history.case
    for change in changes(history):
        voters = copies(case, change.past[-1])
        yield from (path for path, chain in change.removed() if votes(voters, path, chain) >= quorum(case))


def no_agreed_chain_is_lost(history: History) -> bool:
    """The thread never deletes or alters a readable chain whose version a quorum has (C97)."""
    return not [*lost_chains(history)]


def no_write_in_flight_is_undone(history: History) -> bool:
    """The thread never deletes or alters a chain that a write has brought, and is about to bring to a quorum (C97)."""
    case = history.case
    tids = {event.tid for event in case.events if event.is_write}
    needed = quorum(case) - (case.types[case.own] == MASTER)
    return not any(
        votes(copies(case, change.past[-1], case.own), path, chain) < needed
        and any(votes(copies(case, later, case.own), path, chain) >= needed for later in change.future)
        for change in changes(history)
        if change.future
        for path, chain in change.removed()
        if chain.tid in tids
    )


def wrongly_deleted_chains(history: History) -> Iterator[Path]:
    """Yield the chains that violate ``only_outvoted_chains_are_deleted``."""
    case = history.case
    for before, after, past, _ in changes(history):
        if deleted := [path for path in before if path not in after]:
            states = [copies(case, moment) for moment in past]
            for path in deleted:
                most_lacking = max(sum(path not in voter for voter in voters) for voters in states)
                if case.nmasters - most_lacking >= quorum(case):
                    yield path


def only_outvoted_chains_are_deleted(history: History) -> bool:
    """The thread deletes a readable chain only if no quorum can have had any version of it (C97)."""
    return not [*wrongly_deleted_chains(history)]


def wrongly_written_chains(history: History) -> Iterator[Path]:
    """Yield the chains that violate ``only_agreed_contents_are_written``."""
    case = history.case
    for before, after, past, _ in changes(history):
        if written := [
            path for path, chain in after.items() if chain.type != INODE and chain.tid and before.get(path) != chain
        ]:
            states = [copies(case, moment) for moment in past]
            for path in written:
                if all(sum(voter.get(path) == after[path] for voter in voters) < quorum(case) for voters in states):
                    yield path


def only_agreed_contents_are_written(history: History) -> bool:
    """A block or directory entry to which the thread gives a tid is an exact copy of one that a quorum had (C95)."""
    return not [*wrongly_written_chains(history)]


def the_root_keeps_its_identity(history: History) -> bool:
    """The own root keeps the identity of its PFS, and its last snapshot never moves back."""
    roots = [own(history.case, moment) for moment in history.moments]
    return all(before.rest == after.rest and before.snap <= after.snap for before, after in pairwise(roots))


# ---- tids


def an_equal_tid_means_equal_contents(history: History) -> bool:
    """Between writes, a chain with the quorum's tid has the quorum's contents, and so has all below it (C92)."""
    return not any([*falsely_certified(history.case, moment)] for moment in history.moments if moment.settled)


def current_inodes_are_not_scanned(history: History) -> bool:
    """Without writes, the thread scans no inode that was up to date at the start (C91, C92)."""
    case = history.case
    start = history.moments[0]
    goal_chains = chains(goal(case, start))
    own_chains = readable(own(case, start))
    current = {
        path[-1] if path else ROOT_NUMBER
        for path, chain in own_chains.items()
        if path in goal_chains and goal_chains[path].tid == chain.tid
    }
    return any(event.is_write for event in case.events) or all(
        ("scan", inode) not in history.outcome.log for inode in current
    )


# ---- termination


def the_thread_never_panics(history: History) -> bool:
    """No assertion fails, and no null pointer is followed (C80)."""
    return history.outcome.end not in ("panic", "crash")


def the_thread_never_hangs(history: History) -> bool:
    """The thread does not wait for an answer that cannot come."""
    return history.outcome.end != "hang"


def no_worker_is_stranded(history: History) -> bool:
    """No node's worker looks for the children of a chain that is not an inode, from which it would never return."""
    return not history.stranded


def every_pass_ends(history: History) -> bool:
    """A pass makes a number of requests that is linear in the number of inodes."""
    return history.outcome.end != "limit"


def a_signal_ends_the_pass(history: History) -> bool:
    """After a signal, the pass ends within two visits, which are six requests."""
    return all(
        sync_pass.last.requests - event.request <= 6
        for sync_pass in passes(history)
        for event in sync_pass.events
        if event.kind in SIGNALS
    )


# ---- results


def success_means_synchronized(history: History) -> bool:
    """A pass without a concurrent write returns 0 only if the own node equals the quorum's tree (C97)."""
    return all(
        is_synchronized(history.case, sync_pass.last)
        for sync_pass in passes(history)
        if sync_pass.is_quiet and sync_pass.code == OK
    )


def an_undisturbed_pass_converges(history: History) -> bool:
    """Whatever happened before, one undisturbed pass among healthy nodes synchronizes the own node (C93, C97)."""
    case = history.case
    must_converge = (
        sync_pass for sync_pass in passes(history) if can_converge(case, sync_pass) and not has_faults(case, sync_pass)
    )
    return all(sync_pass.code == OK and is_synchronized(case, sync_pass.last) for sync_pass in must_converge)


def a_minority_cannot_stop_a_pass(history: History) -> bool:
    """The same holds if other nodes are missing, stale, damaged or failing, while a quorum is not (C81, C85)."""
    case = history.case
    must_converge = (
        sync_pass for sync_pass in passes(history) if can_converge(case, sync_pass) and has_faults(case, sync_pass)
    )
    return all(sync_pass.code == OK and is_synchronized(case, sync_pass.last) for sync_pass in must_converge)


def a_node_catches_up_under_writes(history: History) -> bool:
    """However many writes a healthy cluster takes, the node catches up within two passes of bounded length (C97)."""
    case = history.case
    start = history.moments[0]
    writes = [event for event in case.events if event.is_write]
    if case.passes < 2 or not writes or case.refuse or not all(map(is_from_the_front_end, case.events)):
        return True
    reached = {(event.tid, slot) for event in writes for slot in event.slots}
    if len(reached) < len({event.tid for event in writes}) * len(case.types):
        return True  # a node that misses a write is not healthy
    before = Pass(None, start, [], refused=False)
    if not can_converge(case, before) or has_faults(case, before):
        return True
    # Two passes, each with two visits of three requests for every inode.
    deadline = min(12 * inode_count(case), max(sync_pass.last.requests for sync_pass in islice(passes(history), 2)))
    return any(is_synchronized(case, moment) for moment in history.moments if moment.requests <= deadline)


def copies_reach_the_disk(history: History) -> bool:
    """After a clean unmount, the disk has every chain that had a tid in memory (C97)."""
    if not history.case.on_disk or history.outcome.end != "done":
        return True
    in_memory = readable(own(history.case, history.moments[-1]))
    on_disk = readable(history.outcome.tree)
    # The last flush may raise a tid, so only the contents are compared.
    return all(
        path in on_disk and on_disk[path]._replace(tid=chain.tid) == chain
        for path, chain in in_memory.items()
        if chain.tid != 0
    )


def arrival_order_is_irrelevant(history: History, at_once: History) -> bool:
    """The own node and the end of the run are the same as when all nodes answer at once."""
    return history.outcome.end == at_once.outcome.end and same((), history.outcome.tree, at_once.outcome.tree)


PROPERTIES: Final = (
    no_agreed_chain_is_lost,
    no_write_in_flight_is_undone,
    only_outvoted_chains_are_deleted,
    only_agreed_contents_are_written,
    the_root_keeps_its_identity,
    an_equal_tid_means_equal_contents,
    current_inodes_are_not_scanned,
    the_thread_never_panics,
    the_thread_never_hangs,
    no_worker_is_stranded,
    every_pass_ends,
    a_signal_ends_the_pass,
    success_means_synchronized,
    an_undisturbed_pass_converges,
    a_minority_cannot_stop_a_pass,
    a_node_catches_up_under_writes,
    copies_reach_the_disk,
)
"""The properties of one history. ``arrival_order_is_irrelevant`` compares two."""
BY_NAME: Final = {prop.__name__: prop for prop in (*PROPERTIES, arrival_order_is_irrelevant)}
