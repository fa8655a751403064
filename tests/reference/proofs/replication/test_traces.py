"""The check of traces accepts only runs of the proved protocol."""

from random import Random

import pytest

from hammer2_models.replication.survival import Tid
from hammer2_proofs.common.promises import Violation
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.replication.traces import Committed, Flushed, PageRun, Promised, Read
from tests.support.trace_kit import audit


def recovered_on(*nodes):
    """Return a run in which masters 0 and 1 have promised epoch 2, and these have flushed its first version."""
    first = Tid(1, 1)
    run = PageRun(3, Flushed(0, first, first, frozenset()), promised=1)
    for n in (0, 1):
        run.follow(Promised(n, 2))
    for n in nodes:
        run.follow(Flushed(n, Tid(2, 0), first, frozenset()))
    run.follow(Committed(Tid(2, 0)))
    return run


def test_flush_may_be_undone_only_if_a_majority_remains():
    assert recovered_on(0, 1, 2).without_flush(2, Tid(2, 0)).state.masters[2].disk.tid == Tid(1, 1)
    with pytest.raises(
        Violation, match=r"master 1 gives up version 2\.0, and without it .* recovery was completed on 1 of 3"
    ):
        recovered_on(0, 1).without_flush(1, Tid(2, 0))


def test_session_that_recovers_an_older_content_is_refused():
    run = recovered_on(0, 1)
    for observation in (Flushed(0, Tid(2, 1), Tid(2, 1), frozenset()), Promised(0, 3), Promised(1, 3)):
        run.follow(observation)
    with pytest.raises(Violation, match="fits the promises of 1 of 3"):
        run.follow(Flushed(1, Tid(3, 0), Tid(1, 1), frozenset()))


def test_acknowledgement_on_a_minority_is_named():
    run = recovered_on(0, 1)
    run.follow(Flushed(0, Tid(2, 1), Tid(2, 1), frozenset()))
    with pytest.raises(Violation, match=r"the write was acknowledged on 1 of 3 masters \[0\]; expected at least 2"):
        run.follow(Committed(Tid(2, 1)))


def random_run(dice):
    """Offer random observations, which no real cluster has made, and return the run of those that are accepted."""
    masters, first = dice.choice([2, 3, 3, 4, 5]), Tid(0, 1)
    run, contents = PageRun(masters, Flushed(0, first, first, frozenset()), 0), {first: first}
    for _ in range(150):
        highest = max(master.promised for master in run.state.masters)
        node, epoch = dice.randrange(masters), max(1, highest - dice.choice([0, 0, 0, 1, 2]))
        tid = Tid(epoch, dice.choice([0, 0, 1, 1, 2, 3]))
        content = contents.get(tid, tid if tid.sequence else dice.choice([*contents.values()]))
        flushed, promised = Flushed(node, tid, content, frozenset()), Promised(node, epoch + (dice.random() < 0.2))
        observation = dice.choice([flushed, flushed, flushed, promised, promised, Committed(tid), Read(tid)])
        try:
            run.follow(observation)
        except Violation:
            accepted, run = run.observations[:-1], PageRun(*run.start)
            for earlier in accepted:
                run.follow(earlier)
        else:
            if observation is flushed:
                contents[tid] = content
    return run


@pytest.mark.slow
def test_every_accepted_random_trace_is_a_run_of_the_protocols_own_actions():
    dice = Random(1)
    runs = [random_run(dice) for _ in range(40)]
    for run in runs:
        audit(run)
    assert sum(bool(run.state.known) for run in runs) >= 10


@pytest.mark.slow
def test_the_audit_notices_a_winner_with_promises_that_it_never_got():
    everybody = Edit(
        f"{PageRun.__module__}:PageRun._win",
        "frozenset(n for candidate in counted for n in candidate.votes)",
        "frozenset(range(len(self.state.masters)))",
    )
    with injected(everybody), pytest.raises(AssertionError, match="is refused"):
        audit(random_run(Random(1)))
