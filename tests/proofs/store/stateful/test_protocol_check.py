"""The simulation's instance of ``survival.py`` refuses the steps of a store that lacks a safety mechanism."""

import pytest

from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.store.stateful.checks.protocol import Committed, Flushed, PageRun, Promised
from hammer2_proofs.store.stateful.model import Violation
from hammer2_proofs.store.stateful.programs import Program
from hammer2_spec.replication.survival import Tid

STORE = "hammer2_cluster.store"
WRITE_OF_A_PROMISE = r"""await device.write(
    PROMISE_OFFSET, (payload + crc32.iscsi(payload).to_bytes(4, "little")).ljust(MIN_BLOCK_BYTES, b"\0")
)"""
PUT = ("change", ("put", "aa"))
BUGS = {
    "a promise is not written": (
        Edit(f"{STORE}.tree.promises:write_promise", WRITE_OF_A_PROMISE, "pass"),
        (PUT,),
        "fits the promises of 0 of 3 masters",
    ),
    "a session does not wait for the disks": (
        Edit(f"{STORE}.replication.session.barrier:Barrier.reached", "if not any(self._queues):", "if True:"),
        (PUT,),
        "counts as committed, and has reached no master's disk",
    ),
    "a new disk is not recorded": (
        Edit(f"{STORE}.replication.failure.replacements:record", "media.items()", "()"),
        (("replace", (2,)),),
        "the new disk of master 2 got version",
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize(("edit", "steps", "refusal"), BUGS.values(), ids=BUGS)
def test_injected_bug_takes_a_step_that_the_page_refuses(edit, steps, refusal):
    program = Program((3, 0, 0), steps)
    assert program.failure() is None
    with injected(edit):
        assert refusal in str(program.failure())


@pytest.mark.slow
def test_read_of_an_unsettled_generation_is_refused():
    """Without node 2, the power fails among the headers of a put. Node 1 cannot be written during the next read."""
    get = ("fail", (1, "full")), ("command", (0, "get"))
    programs = (
        Program((3, 0, seed), (("fail", (2, "gone")), PUT, ("cut_power", (writes, False, True)), PUT, *get))
        for seed in range(10)
        for writes in (6, 7)
    )
    with injected(Edit(f"{STORE}.tree.making:open_volume", "header = _unsettled_header(found, header)", "pass")):
        refused = next(program for program in programs if "the read was served on 1 of 3" in str(program.failure()))
    assert refused.failure() is None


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
