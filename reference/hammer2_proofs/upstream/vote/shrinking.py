"""Shrink a failing call or run.

The candidates remove slots and events before they replace the values in chains by ordinary ones. ``fails`` may ask the
reference or a port.
"""

from collections.abc import Callable, Iterator
from itertools import combinations
from typing import Any, Final

from hammer2_models.transition_system import replaced
from hammer2_models.upstream.vote.calls import COLLECT, NO_CHAIN, Call, Chain, Run
from hammer2_models.upstream.vote.constants import EIO, HARD, LOCKED, MASTER, NULL, PFSBOUNDARY
from hammer2_proofs.support import shrinking
from hammer2_proofs.upstream.vote.evaluation import Case

SHORT: Final = 12
"""The most events in a run that is not large."""


def shrink(case: Case, fails: Callable[[Case], bool]) -> Case:
    """Simplify a case step by step, until every further step would make it pass."""
    return shrinking.shrink(case, _simpler, fails, is_large=_is_large)


def _is_large(case: Case) -> bool:
    return len(case.slots) > 4 if isinstance(case, Call) else len(case.types) > 4 or len(case.events) > SHORT


def _simpler(case: Case) -> Iterator[Case]:
    size = len(case.slots if isinstance(case, Call) else case.types)
    if isinstance(case, Run) and len(case.events) > SHORT:
        yield from (case._replace(events=case.events[: len(case.events) * part // 8]) for part in (4, 6, 7))
    # All 256 subsets of eight slots would take too long; the middle sizes are reached by repeated removals.
    for count in (count for count in range(size + 1) if count <= 2 or count >= size - 2):
        for kept in combinations(range(size), count):
            for nmasters in sorted({count, count + 1, (case.nmasters or 0) - 1}):
                if 0 < nmasters <= (case.nmasters or 0):
                    yield _only(case, kept)._replace(nmasters=nmasters)
            yield _only(case, kept)
    yield from _simpler_call(case) if isinstance(case, Call) else _simpler_run(case)
    chains = [s.chain for s in case.slots] if isinstance(case, Call) else [e.entry.chain for e in case.events]
    preferred = {"key": (1, 2, 3, 2**32, 2**63), "tid": (1, 2, 3, 0, 2**32, 2**63), "keybits": (0, 1), "type": (1, 3)}
    preferred |= {"bytes": (1024, 2048), "error": (0, EIO), "flags": (0, PFSBOUNDARY)}
    for field, values in preferred.items():
        used = {getattr(chain, field) for chain in chains if chain.key is not None}
        if len(used) <= len(values) + 3:  # the many keys of a long run cannot all be simple
            yield from (_substitute(case, field, old, new) for old in sorted(used) for new in _before(old, *values))


def _before(value: int, *preferred: int) -> tuple[Any, ...]:
    """List the values that are simpler than the given one. The fixed order ensures termination."""
    return preferred[: preferred.index(value)] if value in preferred else preferred


def _only(case: Case, kept: tuple[int, ...]) -> Case:
    if isinstance(case, Call):
        return case._replace(slots=tuple(case.slots[i] for i in kept))
    events = (event for event in case.events if event.kind == "collect" or event.slot in kept)
    renumbered = tuple(
        event if event.kind == "collect" else event._replace(slot=kept.index(event.slot)) for event in events
    )
    return Run(tuple(case.types[i] for i in kept), case.nmasters, renumbered)


def _substitute(case: Case, field: str, old: int, new: int) -> Case:
    """Change a value in all chains at once, so that equal copies stay equal."""

    def changed(chain: Chain) -> Chain:
        return chain._replace(**{field: new}) if chain.key is not None and getattr(chain, field) == old else chain

    if isinstance(case, Run):
        events = (event._replace(entry=event.entry._replace(chain=changed(event.entry.chain))) for event in case.events)
        return case._replace(events=tuple(events))
    slots = tuple(slot._replace(chain=changed(slot.chain)) for slot in case.slots)
    return case._replace(slots=slots, key=new if (field, old) == ("key", case.key) else case.key)


def _simpler_call(call: Call) -> Iterator[Call]:
    for field, values in {"flags": (LOCKED, HARD), "ddflag": (0,), "focus_index": (0,), "key": (1,)}.items():
        yield from (call._replace(**{field: new}) for new in _before(getattr(call, field), *values))
    for i, slot in enumerate(call.slots):
        options = [slot._replace(type=MASTER), slot._replace(chain=NO_CHAIN)]
        options += [slot._replace(flags=new) for new in _before(slot.flags, 0, NULL)]
        options += [slot._replace(error=new) for new in _before(slot.error, 0, EIO)]
        yield from (call._replace(slots=replaced(call.slots, i, option)) for option in options)


def _simpler_run(run: Run) -> Iterator[Run]:
    events = run.events
    for key in sorted({event.entry.chain.key or 0 for event in events}):
        yield run._replace(events=tuple(event for event in events if event.entry.chain.key != key))
    yield from (run._replace(events=events[:i] + events[i + 1 :]) for i in reversed(range(len(events))))
    yield from (run._replace(types=replaced(run.types, i, MASTER)) for i in range(len(run.types)))
    for i, event in enumerate(events):
        options = [event._replace(entry=event.entry._replace(error=new)) for new in _before(event.entry.error, 0, EIO)]
        for replacement in [COLLECT] if event.kind == "collect" else options:
            yield run._replace(events=replaced(events, i, replacement))
