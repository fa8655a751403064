"""Aim faults at the places in the code that have had none.

A fault that is planned by a count strikes the same few calls again and again. So during ``fuzz``, a machine asks at
each access of a disk whether that access should fail. Its *place* is the stack of calls above it, and a few words on
the state of the cluster. The machine records each fault as an ordinary step, so a replay needs none of this.
"""

import sys
from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import cache
from random import Random
from types import CodeType, FrameType
from typing import Final, NamedTuple
from zlib import crc32


@dataclass
class History:
    """The faults of one place so far. A place that was only seen has none."""

    faults: set[str] = field(default_factory=set)
    counts: dict[str, int] = field(default_factory=dict)
    """By the situation of their steps."""


type Places = dict[str, History]


class Sort(Enum):
    """The sorts of fault, among which a policy chooses."""

    SINGLE = auto()
    REPEATED = auto()
    LASTING = auto()
    OUTAGE = auto()
    """A crash, or a lost link."""


class Sequel(Enum):
    """The other places that may fail after a fault, within the same attempt of a call."""

    NONE = auto()
    """A further fault could undo a wrong conclusion."""
    NEW_PLACES = auto()
    """Each that has never failed. Many are reached only after another fault."""
    ANOTHER = auto()
    """Those, and one that is due."""


class Policy(NamedTuple):
    """How one run is aimed. Different policies find different bugs."""

    sorts: tuple[Sort, ...]
    sequel: Sequel
    insists: bool
    """Whether the accesses after a single error fail too while they have the same stack: retries and other copies."""
    least_share: float
    """The share of the steps that are aimed in a situation whose places have all failed often."""


_ERRORS: Final = (Sort.SINGLE, Sort.REPEATED, Sort.LASTING)
_SORTS: Final = (tuple(Sort), tuple(Sort), _ERRORS, _ERRORS, _ERRORS[:2], _ERRORS[:1], *((sort,) for sort in Sort))
_SEQUELS: Final = (*[Sequel.NONE] * 4, *[Sequel.NEW_PLACES] * 3, Sequel.ANOTHER)
_LEAST_SHARES: Final = (0.05, 0.3)
_WRAPPERS: Final = ("hammer2_cluster.core", "hammer2_cluster.runners", "real_disks.link")
"""Their calls make no new place. They only check contracts, pass work on, or try it again."""
_FULLY_AIMED_ROUNDS: Final = 2
_MOST_FAULTS_PER_STEP: Final = 12


class Subject(NamedTuple):
    """The part of a stack that makes a place."""

    packages: tuple[str, ...]
    """Only calls in these count."""
    tops: Collection[CodeType] = ()
    """The callers of these functions do not count."""

    def stack(self) -> str:
        """Return a name for the present stack."""
        return _stack_name(_calls_above(sys._getframe(1), self))  # noqa: SLF001 - only frames show the callers


class Aim:
    """Chooses the faults of one turn, and adds them to its places.

    A place that has never failed fails first. The others take turns, separately for each *situation* of a step. In a
    *round*, each place that those steps pass gets one more fault, so the faults also reach the end of a long step.
    """

    def __init__(self, places: Places, seed: int) -> None:
        self._places: Final = places
        self._dice: Final = Random(seed)  # noqa: S311 - a test must repeat its draws
        self._rounds: Final = Counter[str]()
        """By situation. A place is due if it has had no more faults there than this number."""
        self._policy = self._drawn_policy()
        self._step = _Step("", is_aimed=False)

    def _drawn_policy(self) -> Policy:
        choice = self._dice.choice
        return Policy(choice(_SORTS), choice(_SEQUELS), choice([True, True, False]), choice(_LEAST_SHARES))

    def begin_run(self) -> None:
        """Draw the next policy."""
        self._policy = self._drawn_policy()

    def begin_step(self, situation: str, *, is_spared: bool = False) -> None:
        """Allow further faults. In a step that is spared, only places that have never failed get any."""
        last = self._step
        if last.is_aimed and last.passed and not last.faults:
            self._rounds[last.situation] = min(last.passed)
        share = max(self._policy.least_share, _FULLY_AIMED_ROUNDS / (1 + self._rounds[situation]))
        self._step = _Step(situation, is_aimed=not is_spared and self._dice.random() < share)

    def begin_attempt(self) -> None:
        """Allow a further fault in this step, because the code under test has begun its work again."""
        self._step.faults_of_the_attempt = 0

    def choose(self, stack: str, state: str, possible: Mapping[str, Sort]) -> str | None:
        """Return one of the faults that an access can have, or None."""
        step = self._step
        history = self._places.setdefault(f"{stack} ({state})", History())
        if not possible or step.faults >= _MOST_FAULTS_PER_STEP:
            return None
        if step.last_fault and step.last_fault[0] == stack and possible.get(step.last_fault[1]) is Sort.SINGLE:
            step.faults += 1
            history.faults.add(step.last_fault[1])
            return step.last_fault[1]
        step.last_fault = None
        if (fault := self._fault_that_is_due(history, possible)) is not None:
            history.faults.add(fault)
            history.counts[step.situation] = history.counts.get(step.situation, 0) + 1
            step.faults += 1
            step.faults_of_the_attempt += 1
            step.last_fault = (stack, fault) if self._policy.insists else None
        return fault

    def _fault_that_is_due(self, history: History, possible: Mapping[str, Sort]) -> str | None:
        step, policy = self._step, self._policy
        faults = [fault for fault, sort in possible.items() if sort in policy.sorts]
        may_follow = step.faults_of_the_attempt < (2 if policy.sequel is Sequel.ANOTHER else 1)
        if not history.faults:
            is_due = may_follow or policy.sequel is not Sequel.NONE
            return self._dice.choice(faults or [*possible]) if is_due else None
        if not (faults and step.is_aimed and may_follow):
            return None
        step.passed.append(history.counts.get(step.situation, 0))
        if step.passed[-1] > self._rounds[step.situation]:
            return None
        return self._dice.choice([fault for fault in faults if fault not in history.faults] or faults)


@dataclass
class _Step:
    situation: str
    is_aimed: bool
    faults: int = 0
    faults_of_the_attempt: int = 0
    last_fault: tuple[str, str] | None = None
    """The stack and the fault of the last access, if the next one may fail in the same way."""
    passed: list[int] = field(default_factory=list)
    """The count of each place that could have failed."""


type _Call = tuple[str, CodeType, int]
"""A module, a function, and the offset of an instruction."""


def _calls_above(frame: FrameType | None, subject: Subject) -> tuple[_Call, ...]:
    calls = []
    while frame is not None:
        if frame.f_code in subject.tops:
            break
        module = frame.f_globals.get("__name__", "")
        if module.startswith(subject.packages) and not module.startswith(_WRAPPERS):
            calls.append((module, frame.f_code, frame.f_lasti))
        frame = frame.f_back
    return tuple(calls)


@cache
def _stack_name(calls: tuple[_Call, ...]) -> str:
    """Return a name that is the same in every process. It comes from a set, so the depth of a recursion is ignored."""
    lines = {f"{module}:{_line_at(code, offset)}" for module, code, offset in calls}
    callers = [code.co_qualname for module, code, _ in calls if not module.startswith("hammer2_cluster.storage")]
    return f"{callers[0] if callers else 'the storage'} {crc32(' '.join(sorted(lines)).encode()):08x}"


def _line_at(code: CodeType, offset: int) -> int | None:
    return next(line for start, end, line in code.co_lines() if start <= offset < end)


def function_of(place: str) -> str:
    """Return the innermost function of a place that does more than pass the access on."""
    return place.partition(" (")[0].rpartition(" ")[0]


def merge(places: Places, others: Places) -> None:
    """Add the places and faults of another table."""
    for place, other in others.items():
        history = places.setdefault(place, History())
        history.faults |= other.faults
        history.counts = dict(Counter(history.counts) | Counter(other.counts))
