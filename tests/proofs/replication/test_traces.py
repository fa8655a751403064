"""The check of traces accepts only runs of the proved protocol."""

import pytest

from hammer2_proofs.replication.traces import Committed, Flushed, PageRun, Promised
from hammer2_proofs.support.promises import Violation
from hammer2_spec.replication.survival import Tid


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
