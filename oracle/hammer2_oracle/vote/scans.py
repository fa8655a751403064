"""Scans for ports that run their nodes differently from upstream: synchronously, or with queues that grow.

A *scan* is a run of ``xop_collect``. Upstream's nodes feed concurrently into queues of ``RING`` entries, and sleep when
one is full. A *synchronous* port runs each node to its end before it collects, so it can be tested only on that order
of events. A port whose queues grow has extra code, which only scans longer than a ring reach.
"""

from collections.abc import Iterator, Sequence

from hammer2_models.upstream.vote.calls import COLLECT, Chain, Collected, Entry, Event, Run
from hammer2_models.upstream.vote.constants import EINPROGRESS, EIO, ENOENT, MASTER, SLAVE
from hammer2_proofs.upstream.vote.evaluation import Answers
from hammer2_proofs.upstream.vote.patterns import RING
from hammer2_spec.vocabulary import MAXCLUSTER


def as_synchronous(run: Run) -> Run:
    """Reorder a run so that each node in turn feeds all its entries and leaves, before the caller collects."""
    events = []
    for slot in range(len(run.types)):
        events += [event for event in run.events if event.kind == "feed" and event.slot == slot]
        events.append(Event("done", slot))
    events += [event for event in run.events if event.kind == "collect"]
    return run._replace(events=tuple(events))


def is_synchronous(run: Run) -> bool:
    """Test whether a synchronous port can produce a run."""
    return run == as_synchronous(run)


def stopped_at_a_wait(answers: Answers) -> Answers:
    """Repeat the first EINPROGRESS of collect in place of all later answers, without its cursor and references.

    In a synchronous port no node is left to wait for, so the caller gives up and never sees the state after it.
    """
    for index, answer in enumerate(answers):
        if isinstance(answer, Collected) and answer.code == EINPROGRESS:
            wait = Collected._make(answer._replace(cursor=0))  # a plain Collected has no reference counts
            return [*answers[:index], *[wait] * (len(answers) - index)]
    return answers


def growing_scans() -> Iterator[Run]:
    """Yield scans that overfill the queues. The shortest come first, because they are the quickest to shrink."""
    for nodes, length in ((2, RING + 1), (1, 4 * RING + 1), (3, 2 * RING + 1), (MAXCLUSTER, RING + 1)):
        yield _scan([MASTER] * nodes, [length] * nodes)
    # Each slot is the first to grow, while earlier ones hold entries. It is the only master, so its entries count.
    for slot in range(MAXCLUSTER):
        yield _scan([*[SLAVE] * slot, MASTER], [*[2] * slot, RING + 1])
    # A later node needs more room than an earlier one has made, or less.
    yield _scan([SLAVE, MASTER], [RING + 1, 2 * RING + 1])
    yield _scan([MASTER, SLAVE], [2 * RING + 1, RING + 1])
    # A queue grows after it has wrapped around, so its entries must move.
    for nodes in (1, 2):
        yield _scan([MASTER] * nodes, [2 * RING] * nodes, collected_early=RING // 2)


def _scan(types: Sequence[int], lengths: Sequence[int], collected_early: int = 0) -> Run:
    """Let each node feed the keys from 1 to its length. The very last has an error, which a queue must keep too."""
    last_key = max(lengths)

    def feed(slot: int, key: int) -> Event:
        return Event("feed", slot, Entry(Chain(key, tid=1), EIO if key == last_key else 0))

    events = []
    for key in range(1, collected_early + 1):
        events += [feed(slot, key) for slot in range(len(types))]
        events.append(COLLECT)
    for slot, length in enumerate(lengths):
        events += [feed(slot, key) for key in range(collected_early + 1, length + 1)]
        events += [Event("feed", slot, Entry(error=ENOENT)), Event("done", slot)]
    events += [COLLECT] * (last_key - collected_early + 1)
    return Run(tuple(types), types.count(MASTER), tuple(events))
