"""The simulation's instance of ``survival.py`` refuses the steps of a store that lacks a safety mechanism."""

import pytest

from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.store.stateful.programs import Program

CLUSTER = "hammer2_cluster"
WRITE_OF_A_PROMISE = r"""await device.write(
    PROMISE_OFFSET, (payload + crc32.iscsi(payload).to_bytes(4, "little")).ljust(MIN_BLOCK_BYTES, b"\0")
)"""
PUT = ("change", ("put", "aa"))
BUGS = {
    "a promise is not written": (
        Edit(f"{CLUSTER}.storage.tree.promises:write_promise", WRITE_OF_A_PROMISE, "pass"),
        (PUT,),
        "fits the promises of 0 of 3 masters",
    ),
    "a session does not wait for the disks": (
        Edit(f"{CLUSTER}.replication.session.barrier:Barrier.reached", "if not any(self._queues):", "if True:"),
        (PUT,),
        "counts as committed, and has reached no master's disk",
    ),
    "a new disk is not recorded": (
        Edit(f"{CLUSTER}.replication.failure.replacements:record", "media.items()", "()"),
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
    with injected(
        Edit(f"{CLUSTER}.storage.tree.making:open_volume", "header = _unsettled_header(found, header)", "pass")
    ):
        refused = next(program for program in programs if "the read was served on 1 of 3" in str(program.failure()))
    assert refused.failure() is None
