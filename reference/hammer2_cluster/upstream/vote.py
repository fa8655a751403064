"""The public entry to the vote of upstream HAMMER2: check, feed and collect with contracts, and a whole scan."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from hammer2_cluster.core import contracts
from hammer2_cluster.upstream import cluster_check, xop
from hammer2_cluster.upstream.xop import Xop, done, start
from hammer2_models.transition_system import replaced
from hammer2_models.upstream.vote.calls import Call, Chain, Collected, Entry, Result
from hammer2_models.upstream.vote.check import PROPERTIES, assumed, success_needs_a_quorum
from hammer2_models.upstream.vote.constants import EINPROGRESS, NOWAIT, OK, TOP, WAITALL
from hammer2_models.upstream.vote.repairs import REPAIRED, UPSTREAM, Repairs
from hammer2_spec.vocabulary import MAXCLUSTER, NMASTERS_MAX

__all__ = ["check", "collect", "done", "feed", "scan", "start"]


def _fits(copy: Chain) -> bool:
    return 0 <= (copy.key or 0) <= TOP and 0 <= copy.tid <= TOP


def _is_consistent(state: Xop) -> bool:
    if not len(state.slots) == len(state.queues) == len(state.taken) == len(state.running):
        return False
    return all(0 <= taken <= len(queue) for taken, queue in zip(state.taken, state.queues, strict=True))


def _holds_valid_chains(state: Xop) -> bool:
    """Check the range of keys: collect would never get past one above TOP."""
    queued = (entry for taken, queue in zip(state.taken, state.queues, strict=False) for entry in queue[taken:])
    return all(_fits(slot.chain) for slot in state.slots) and all(_fits(entry.chain) for entry in queued)


def _meets_the_specification(call: Call, repairs: Repairs, result: Result) -> bool:
    promised = PROPERTIES if repairs == REPAIRED else (success_needs_a_quorum,)
    return not assumed(call) or all(holds(call, result) for holds in promised)


@contracts.require(lambda call: len(call.slots) <= MAXCLUSTER and 0 <= (call.nmasters or 0) <= NMASTERS_MAX)
@contracts.require(lambda call: 0 <= call.key <= TOP and all(_fits(slot.chain) for slot in call.slots))
@contracts.ensure(_meets_the_specification)
def check(call: Call, repairs: Repairs = UPSTREAM) -> Result:
    """Vote on one key, or on the end of a scan.

    Args:
        call: the key, the slots and the cluster's fields.
        repairs: the repairs to enable; by default none.

    Raises:
        ViolationError: there are more than 8 slots, or a key, a tid or the number of masters is out of range.
    """
    return cluster_check.check(call, repairs)


@contracts.require(_is_consistent)
@contracts.require(lambda state, slot, entry: 0 <= slot < len(state.slots) and _fits(entry.chain))
@contracts.ensure(lambda state, slot, result: result.queues[slot][:-1] == state.queues[slot])
def feed(state: Xop, slot: int, entry: Entry) -> Xop:
    """Append a chain or an end mark to a node's queue.

    Args:
        state: the operation, which is not changed.
        slot: the node's number.
        entry: the chain or end mark.

    Returns:
        The new state.

    Raises:
        ViolationError: the state is inconsistent, or the slot, the key or the tid is out of range.
    """
    return xop.feed(state, slot, entry)


@contracts.require(_holds_valid_chains)
@contracts.require(_is_consistent)
@contracts.require(lambda state, repairs: 0 <= state.cursor <= TOP + repairs.top_key)
@contracts.require(lambda mode: mode in (NOWAIT, NOWAIT | WAITALL))
@contracts.ensure(lambda state, result: result.cursor >= state.cursor)
@contracts.ensure(lambda state, result: result.answer.code != OK or result.answer.key >= state.cursor)
def collect(state: Xop, mode: int = NOWAIT, repairs: Repairs = UPSTREAM) -> Xop:
    """Collect the next entry. The result is the ``answer`` of the new state.

    Args:
        state: the operation, which is not changed.
        mode: NOWAIT, or NOWAIT | WAITALL to answer EINPROGRESS until all nodes have left.
        repairs: the repairs to enable; by default none.

    Raises:
        ViolationError: the state or the mode is invalid.
    """
    return xop.collect(state, mode, repairs)


def scan(
    types: Sequence[int], nmasters: int, feeds: Sequence[Iterable[Entry]], repairs: Repairs = UPSTREAM
) -> Iterator[Collected]:
    """Yield the answers of a whole scan in which no node is late. The scan continues after a failure on one key.

    Each feed has ascending keys, and ends normally unless it has an end mark with an error. The last answer is ENOENT,
    the error that ends the scan, or the answer for the largest possible key.

    Args:
        types: the PFS type of each node.
        nmasters: the number of configured masters.
        feeds: the entries of each node.
        repairs: the repairs to enable; by default none.
    """
    state = start(types, nmasters)
    for slot, entries in enumerate(feeds):
        queue = []
        for entry in chain(entries, [Entry()]):
            queue.append(entry)
            if entry.chain.key is None:
                break
        state = state._replace(queues=replaced(state.queues, slot, tuple(queue)))
    while True:
        state = xop.collect(state, NOWAIT, repairs)
        yield state.answer
        if state.answer.code == EINPROGRESS or all(slot.chain.key in (None, TOP) for slot in state.slots):
            return
