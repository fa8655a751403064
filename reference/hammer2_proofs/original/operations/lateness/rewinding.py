"""A run that can return to the start of its first varied episode, so that the calls before it are made only once.

No operation is suspended there, so a checkpoint can save the client and the nodes. It cannot save the variables of the
program. So the program starts again, and its first calls return their recorded results. Between those calls a program
may read only its clusters, their chains, and the constants of the model.
"""

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import Enum, auto
from functools import partial
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_proofs.original.operations.lateness.checkpoint import Checkpoint
from hammer2_proofs.original.operations.lateness.comparison import SequentialRuns
from hammer2_proofs.original.operations.lateness.late_run import LateRun, Rules, Schedule
from hammer2_proofs.original.operations.lateness.sequential import Program


class _Recording(Enum):
    UNDER_WAY = auto()
    COMPLETE = auto()
    """The first run has reached the start, and has ended."""
    IMPOSSIBLE = auto()
    """The run holds an object that no checkpoint can save, which is no fault of the operations."""


class _PastCall(NamedTuple):
    result: Any
    clusters: Checkpoint
    """The clusters as the program saw them after the call."""


class _Past:
    """The part of a run that a rewind does not undo."""

    def __init__(self) -> None:
        self.calls: Final[list[_PastCall]] = []
        self.to_repeat: Final = deque[_PastCall]()
        self.start: Checkpoint | None = None
        self.recording = _Recording.UNDER_WAY


class RewindingRun(LateRun):
    """Each ``run_program`` after the first resumes before the call ``start``. The schedule is not rewound."""

    def __init__(self, sequential: SequentialRuns, schedule: Schedule, rules: Rules, start: int) -> None:
        self._start: Final = start
        self._past: Final = _Past()
        self._not_rewound: Final = (self._past, schedule, sequential, sequential.reference.records)
        super().__init__(sequential.world, sequential.semantics, schedule, rules)

    @property
    def can_rewind(self) -> bool:
        """Whether the program may run again."""
        return self._past.recording is _Recording.COMPLETE

    def run_program(self, program: Program) -> None:
        """See ``LateRun``."""
        past = self._past
        if self.can_rewind:
            past.to_repeat.extend(past.calls)
            if not past.calls:
                self._resume()
        try:
            super().run_program(program)
        finally:
            if past.start and past.recording is _Recording.UNDER_WAY:
                past.recording = _Recording.COMPLETE

    @contextmanager
    def _saving(self) -> Iterator[None]:
        try:
            yield
        except TypeError, AttributeError, ValueError:  # an unknown type, an unset slot or an empty cell
            self._past.recording = _Recording.IMPOSSIBLE

    def _begin_episode(self) -> None:
        if len(self.calls) == self._start and self._past.start is None:
            with self._saving():
                self._past.start = Checkpoint(self, without=self._not_rewound)
        super()._begin_episode()

    def _resume(self) -> None:
        deref(self._past.start).restore()
        self._begin_episode()

    def _once[Returned](self, call: Callable[[], Returned]) -> Returned:
        """Make a call, unless an earlier run has made it before the start."""
        past = self._past
        result: Returned
        if past.to_repeat:
            result, clusters = past.to_repeat.popleft()
            if past.to_repeat:
                clusters.restore()
            else:
                self._resume()
        elif past.start is None:
            result = call()
            with self._saving():
                past.calls.append(_PastCall(result, Checkpoint(self.held, without=[self.on, self])))
        else:
            result = call()
        return result

    def call(self, *arguments: Any, **options: Any) -> Any:  # noqa: ANN401 - passed on
        """See ``Caller``."""
        return self._once(partial(super().call, *arguments, **options))

    def top(self, nchains: int | None = None) -> Cluster:
        """See ``LateRun``."""
        return self._once(partial(super().top, nchains))

    def miss_a_write(self) -> None:
        """See ``LateRun``."""
        self._once(super().miss_a_write)

    def from_chain(self, chain: Chain) -> Cluster:
        """See ``Caller``. It is recorded as its one call, and a repetition must not lock the chain again."""
        make = partial(super().from_chain, chain)
        return self._once(make) if self._past.to_repeat else make()
