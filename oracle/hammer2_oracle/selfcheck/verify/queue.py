"""The one queue in which all steps and their pieces wait for a job.

``hammer2_proofs.support.jobs`` is the side of the steps. A free job goes to the earliest ``Stage``. Within a stage the
steps take turns, and the longest begins, so that they end together.
"""

import fcntl
import os
import socket
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from threading import Event, Lock, Thread
from typing import Final

from hammer2_oracle.selfcheck.verify.step import Stage, Step, Subject
from hammer2_oracle.selfcheck.verify.steps import DEEP_STEPS
from hammer2_proofs.support.jobs import Message
from hammer2_proofs.support.options import usable_cores
from hammer2_proofs.support.resources import usable_memory

MIB: Final = 2**20
RESERVED_MEMORY: Final = 768 * MIB
"""For `verify` itself, and for the steps that wait for a job."""
FIRST_DESCRIPTOR: Final = 10
"""The shell that starts a step redirects lower ones."""


def default_jobs(steps: Sequence[Step]) -> int:
    """Return a job for each usable core, as far as the memory suffices for these steps."""
    if any(step in DEEP_STEPS for step in steps):
        memory_of_a_job = 3072 * MIB  # the largest search of the explorer needs about 2 GiB
    elif all(step.subject is Subject.ORIGINAL and not step.needs for step in steps):
        memory_of_a_job = 512 * MIB
    else:
        memory_of_a_job = 1024 * MIB
    return max(1, min(usable_cores(), (usable_memory() - RESERVED_MEMORY) // memory_of_a_job))


@dataclass
class _Account:
    """The jobs of one step."""

    step: Step
    held: int = 0
    granted: int = 0
    may_start: Event = field(default_factory=Event)


@dataclass
class _Request:
    account: _Account
    stage: Stage
    grant: Callable[[], object]

    @property
    def rank(self) -> tuple[Stage, int, int]:
        """Only the first stage begins with its first and then its quickest step, for an early result."""
        if self.stage is Stage.QUICK and self.account.step.is_of_the_plain_port:
            return self.stage, 0, 0
        cost = self.account.step.cpu_budget
        return self.stage, self.account.granted, cost if self.stage is Stage.QUICK else -cost


class JobQueue:
    """Shares so many jobs among the steps.

    ``warn`` gets the first failure that a running step announces, and ``note_sample`` a step whose sample has passed.
    """

    def __init__(
        self,
        steps: Sequence[Step],
        jobs: int,
        warn: Callable[[Step, str], object],
        note_sample: Callable[[Step], object],
    ) -> None:
        self._lock: Final = Lock()
        self._jobs: Final = jobs
        self._warn: Final = warn
        self._note_sample: Final = note_sample
        self._accounts: Final = {step: _Account(step) for step in steps}
        self._requests: Final = {
            step: _Request(account, Stage.QUICK if step.sample else step.stage, account.may_start.set)
            for step, account in self._accounts.items()
        }
        self._grant_free_jobs()

    @property
    def busy(self) -> list[Step]:
        """The steps that have a job."""
        return [step for step, account in self._accounts.items() if account.held]

    @property
    def started(self) -> int:
        """The number of pieces that have got a job. The start of a step is one."""
        return sum(account.granted for account in self._accounts.values())

    @contextmanager
    def turn_of(self, step: Step) -> Iterator[None]:
        """Wait for a step's first job, and free its jobs at the end."""
        self._accounts[step].may_start.wait()
        try:
            yield
        finally:
            self._take_back(step, leaving=0)

    @contextmanager
    def serving(self, step: Step) -> Iterator[int]:
        """Answer a process of the step, which must inherit the descriptor. Take back the jobs that it leaves."""
        ours, theirs = socket.socketpair()
        with ours, theirs:
            descriptor = fcntl.fcntl(theirs, fcntl.F_DUPFD_CLOEXEC, FIRST_DESCRIPTOR)
            listener = Thread(target=self._listen, args=(step, ours))
            listener.start()
            try:
                yield descriptor
            finally:
                theirs.shutdown(socket.SHUT_WR)
                listener.join()
                self._take_back(step, leaving=1)
                os.close(descriptor)

    def _listen(self, step: Step, connection: socket.socket) -> None:
        account = self._accounts[step]
        has_warned = False
        with connection.makefile(encoding="utf-8", errors="replace", newline="\n") as lines:
            for line in lines:
                message, _, text = line.rstrip("\n").partition(" ")
                with suppress(OSError):  # the step needs its jobs even if nobody reads our output
                    if message == Message.FAILURE and not has_warned:
                        has_warned = True
                        self._warn(step, text)
                    elif message == Message.SAMPLE_PASSED:
                        self._note_sample(step)
                with self._lock:
                    if message == Message.RELEASE:
                        account.held -= 1
                    elif message in (Message.SAMPLE_PIECE, Message.OTHER_PIECE):
                        stage = Stage.QUICK if step.sample and message == Message.SAMPLE_PIECE else step.stage
                        self._requests[step] = _Request(account, stage, lambda: connection.send(b"+"))
                    self._grant_free_jobs()

    def _take_back(self, step: Step, leaving: int) -> None:
        with self._lock:
            account = self._accounts[step]
            account.held = min(account.held, leaving)
            self._requests.pop(step, None)
            self._grant_free_jobs()

    def _grant_free_jobs(self) -> None:
        free = self._jobs - sum(account.held for account in self._accounts.values())
        for request in sorted(self._requests.values(), key=lambda request: request.rank)[:free]:
            del self._requests[request.account.step]
            request.account.held += 1
            request.account.granted += 1
            request.grant()
