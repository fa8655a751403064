"""Work in a forked process delivers its items in order, and every way it can end is reported."""

import os
import signal
from collections.abc import Iterator
from itertools import count, islice

import pytest

from hammer2_proofs.support.isolation import Died, ahead


def test_items_arrive_in_order() -> None:
    assert list(ahead(lambda: range(100))) == list(range(100))
    assert list(ahead(list)) == []


def test_exception_is_reraised_in_the_parent() -> None:
    def work() -> Iterator[int]:
        yield 1
        raise ValueError("no more")

    with pytest.raises(ValueError, match="no more"):
        list(ahead(work))


def test_early_process_death_raises() -> None:
    def work() -> Iterator[int]:
        yield from range(32)
        os.kill(os.getpid(), signal.SIGKILL)

    found = ahead(work)
    assert list(islice(found, 32)) == list(range(32))
    with pytest.raises(Died):
        next(found)


def test_closing_the_iterator_ends_the_process() -> None:
    found = ahead(lambda: (os.getpid() for _ in count()))
    other = next(found)
    assert other != os.getpid()
    found.close()  # type: ignore[attr-defined]  # it is a generator
    with pytest.raises(ProcessLookupError):
        os.kill(other, 0)
