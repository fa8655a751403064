"""Aim faults at the places in the code that have had none.

A fault that is planned by a count strikes the same few calls again and again. So during ``fuzz``, a machine asks at
each access of a disk whether that access should fail. Its *place* is the stack of calls above it, and a few words on
the state of the cluster. The machine records each fault as an ordinary step, so a replay needs none of this.
"""

import sys
from collections.abc import Collection, Mapping
from enum import Enum, auto
from functools import cache
from random import Random
from types import CodeType, FrameType
from typing import Final, NamedTuple
from zlib import crc32

type Places = dict[str, set[str]]
"""The faults that each place has had. A place that was only seen has none."""


class Sort(Enum):
    """The sorts of fault, among which a policy chooses."""

    SINGLE = auto()
    REPEATED = auto()
    LASTING = auto()
    OUTAGE = auto()
    """A crash, or a lost link."""


class Policy(NamedTuple):
    """How one run is aimed. Different policies find different bugs."""

    sorts: tuple[Sort, ...]
    faults_per_step: int
    eager_rest: int
    """The mean number of steps between two faults of a place that has not had all those of the sorts yet."""
    rest: int
    """The same for any other place."""


_SORTS: Final = (*[tuple(Sort)] * 4, *((sort,) for sort in Sort), (Sort.SINGLE,), (Sort.REPEATED, Sort.LASTING))
_FAULTS_PER_STEP: Final = (1, 1, 1, 2, 4)
_MOST_FAULTS_PER_STEP: Final = 8
"""The limit for places that have never failed. Many are reached only after another fault in the same step."""
_EAGER_RESTS: Final = (20, 200, 1000)
_RESTS: Final = (1000, 4000)


class Subject(NamedTuple):
    """The part of a stack that makes a place."""

    packages: tuple[str, ...]
    """Only calls in these count."""
    tops: Collection[CodeType] = ()
    """The callers of these functions do not count."""

    def stack(self) -> str:
        """Return a name for the present stack."""
        return _stack_name(_calls_above(sys._getframe(1), self))  # noqa: SLF001 - it is documented


class Aim:
    """Chooses the faults of one turn, and adds them to its places."""

    def __init__(self, places: Places, seed: int) -> None:
        self.first_faults = 0
        """The number of faults that their places had not had before."""
        self._places: Final = places
        self._dice: Final = Random(seed)  # noqa: S311 - a test must repeat its draws
        self._steps = 0
        self._faults_of_the_step = 0
        self._last_faults: Final[dict[str, tuple[int, float]]] = {}
        """For each place: the step of its last fault, and the factor of its next rest."""
        self._policy = self._drawn_policy()

    def _drawn_policy(self) -> Policy:
        choice = self._dice.choice
        return Policy(choice(_SORTS), choice(_FAULTS_PER_STEP), choice(_EAGER_RESTS), choice(_RESTS))

    def begin_run(self) -> None:
        """Draw the next policy."""
        self._policy = self._drawn_policy()

    def begin_step(self) -> None:
        """Allow further faults."""
        self._steps += 1
        self._faults_of_the_step = 0

    def choose(self, stack: str, state: str, possible: Mapping[str, Sort]) -> str | None:
        """Return one of the faults that an access can have, or None.

        A place that has never failed fails at once. Any other rests between its faults. That rest is counted in steps,
        so a rare place fails nearly whenever it is reached.
        """
        place = f"{stack} ({state})"
        had = self._places.setdefault(place, set())
        faults = [fault for fault, sort in possible.items() if sort in self._policy.sorts]
        if not had:
            faults = faults or [*possible]
        if not faults or self._faults_of_the_step >= (self._policy.faults_per_step if had else _MOST_FAULTS_PER_STEP):
            return None
        untried = [fault for fault in faults if fault not in had]
        if had and self._is_resting(place, self._policy.eager_rest if untried else self._policy.rest):
            return None
        fault = self._dice.choice(untried or faults)
        had.add(fault)
        self.first_faults += bool(untried)
        self._faults_of_the_step += 1
        self._last_faults[place] = self._steps, self._dice.expovariate()
        return fault

    def _is_resting(self, place: str, rest: int) -> bool:
        if place not in self._last_faults:  # its faults were in an earlier turn
            self._last_faults[place] = 0, self._dice.expovariate()
        step, factor = self._last_faults[place]
        return self._steps <= step + factor * rest


type _Call = tuple[str, CodeType, int]
"""A module, a function, and the offset of an instruction."""


def _calls_above(frame: FrameType | None, subject: Subject) -> tuple[_Call, ...]:
    calls = []
    while frame is not None:
        if frame.f_code in subject.tops:
            break
        module = frame.f_globals.get("__name__", "")
        if module.startswith(subject.packages):
            calls.append((module, frame.f_code, frame.f_lasti))
        frame = frame.f_back
    return tuple(calls)


@cache
def _stack_name(calls: tuple[_Call, ...]) -> str:
    """Return a name that is the same in every process. It comes from a set, so the depth of a recursion is ignored."""
    lines = {f"{module}:{_line_at(code, offset)}" for module, code, offset in calls}
    callers = [code.co_qualname for module, code, _ in calls if not module.startswith(_PLUMBING)]
    return f"{callers[0] if callers else 'the storage'} {crc32(' '.join(sorted(lines)).encode()):08x}"


_PLUMBING: Final = ("hammer2_cluster.storage", "hammer2_cluster.core", "hammer2_cluster.runners", "real_disks.link")


def _line_at(code: CodeType, offset: int) -> int | None:
    return next(line for start, end, line in code.co_lines() if start <= offset < end)


def function_of(place: str) -> str:
    """Return the innermost function of a place that does more than pass the access on."""
    return place.partition(" (")[0].rpartition(" ")[0]


def merge(places: Places, others: Places) -> None:
    """Add the places and faults of another table."""
    for place, faults in others.items():
        places.setdefault(place, set()).update(faults)
