"""Run a function on many items in parallel, each in a fork of its own."""

import gc
import traceback
from collections import deque
from collections.abc import Callable, Generator, Iterable
from functools import partial
from select import select

from hammer2_proofs.support import jobs
from hammer2_proofs.support.isolation import Child, Died
from hammer2_proofs.support.options import usable_cores


def in_workers[Item, Result](
    check: Callable[[Item], Result],
    items: Iterable[Item],
    processes: int | None,
    if_died: Callable[[Died], Result] | None = None,
    sampled: int = 0,
) -> Generator[Result]:
    """Yield the results in order. Each comes from a fresh fork, so a check cannot affect the next one.

    An item is taken only when a worker is free, so that a Draw can end the run. If a worker ends without a result,
    ``if_died`` supplies one, or else Died is raised. In a step of `verify`, its queue takes the place of ``processes``,
    and gives priority to the first ``sampled`` items.
    """
    gc.freeze()  # a collection in a worker would copy every page
    processes = processes or usable_cores()
    queue = jobs.connection()
    workers = _Workers(if_died)
    try:
        for number, item in enumerate(items):
            if queue:
                queue.ask(is_in_sample=number < sampled)
                while not workers.wait(queue):
                    yield from workers.next_results()
                queue.take()
            workers.start(partial(check, item))
            while not queue and len(workers.running) >= processes:
                workers.wait(None)
                yield from workers.next_results()
        while workers.running:
            workers.wait(queue)
            yield from workers.next_results()
    finally:
        workers.close()


class _Workers[Result]:
    """The workers whose results have yet to be taken, in the order of their start."""

    def __init__(self, if_died: Callable[[Died], Result] | None) -> None:
        self._if_died = if_died
        self._started = deque[Child[Result | Exception]]()
        self._results: dict[Child[Result | Exception], Result | Exception] = {}

    @property
    def running(self) -> list[Child[Result | Exception]]:
        return [worker for worker in self._started if worker not in self._results]

    def start(self, work: Callable[[], Result]) -> None:
        self._started.append(Child(partial(_result_or_error, work)))

    def wait(self, queue: jobs.Connection | None) -> bool:
        """Wait until a worker ends or the queue grants a job. Return whether it was the queue.

        The job of a worker is given back only at the next wait, so the step has one when the loop ends.
        """
        descriptors = [worker.fileno() for worker in self.running]
        if queue:
            queue.keep(len(descriptors))
            descriptors.append(queue.fileno())
        ready, _, _ = select(descriptors, [], [])
        ended = [worker for worker in self.running if worker.fileno() in ready]
        for worker in ended:
            try:
                self._results[worker] = worker.result()
            except Died as death:
                self._results[worker] = self._if_died(death) if self._if_died else death
        return not ended

    def next_results(self) -> Generator[Result]:
        """Errors keep their place in the order too, so the first one does not depend on the number of workers."""
        while self._started and self._started[0] in self._results:
            result = self._results.pop(self._started.popleft())
            if isinstance(result, Exception):
                raise result
            yield result

    def close(self) -> None:
        for worker in self._started:
            worker.close()


def _result_or_error[Result](work: Callable[[], Result]) -> Result | Exception:
    try:
        return work()
    except Exception as error:  # noqa: BLE001 - the parent raises it
        error.add_note(traceback.format_exc())
        return error
