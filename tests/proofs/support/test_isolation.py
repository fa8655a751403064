"""Work in a forked process delivers its result, and every other way it can end is reported."""

import os
import signal
from contextlib import closing
from select import select

import pytest

from hammer2_proofs.support.isolation import Child, Died, in_subprocess


def test_a_result_that_exceeds_the_pipe_arrives_from_another_process():
    pid, numbers = in_subprocess(lambda: (os.getpid(), [*range(100_000)]))
    assert pid != os.getpid()
    assert numbers == [*range(100_000)]


@pytest.mark.parametrize(
    ("work", "how", "signal_number"),
    [
        (lambda: 1 / 0, "died", 0),
        (lambda: [bytes(1 << 20), lambda: None], "died", 0),
        (lambda: os.kill(os.getpid(), signal.SIGKILL), "stopped", signal.SIGKILL),
        (lambda: os.kill(os.getpid(), signal.SIGINT), "stopped", signal.SIGINT),
    ],
    ids=["exception", "half a result", "killed", "Ctrl-C"],
)
def test_an_end_without_a_result_raises(work, how, signal_number):
    with pytest.raises(Died) as raised:
        in_subprocess(work)
    assert (raised.value.how, raised.value.signal_number) == (how, signal_number)


def test_closing_ends_a_process_whose_result_was_not_taken():
    reading, writing = os.pipe()

    def work():
        os.write(writing, b"%d" % os.getpid())
        signal.pause()

    with os.fdopen(reading, "rb", 0) as pipe, os.fdopen(writing, "wb"), closing(Child(work)) as child:
        pid = int(pipe.read(20))
        assert select([child], [], [], 0)[0] == []
    with pytest.raises(ProcessLookupError):
        os.kill(pid, 0)
