"""Concrete calls of resolve for killing mutants: all of the smallest, and a sample of larger ones.

A call kills a mutant if the mutant raises, or differs from the specification's verdict. Small calls come first, so the
reported one is easy to read. Each configuration is tried under several sets of repairs, because a mutation may be in
code that only some of them reach.
"""

import random
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from hammer2_spec.original.decision import resolve as specification
from hammer2_spec.original.decision.configuration import ABSENT, FOREIGN, Configuration, Slot, Verdict
from hammer2_spec.original.semantics import (
    REPAIRED,
    RESOLVE_REPAIRS,
    SEED,
    Semantics,
)
from hammer2_spec.vocabulary import MAXCLUSTER, TID_MAX, PfsType

TYPES = (
    PfsType.MASTER,
    PfsType.SLAVE,
    PfsType.SOFT_MASTER,
    PfsType.SOFT_SLAVE,
    PfsType.SUPROOT,
    PfsType.NONE,
)


class Call(NamedTuple):
    """The arguments of resolve, and the specified verdict."""

    configuration: Configuration
    semantics: Semantics
    expected: Verdict


class Kill(NamedTuple):
    """A call that a mutant answers wrongly."""

    call: Call
    got: object
    """The mutant's answer, which may be None."""
    raised: str
    """The exception that it raised instead, if any."""


Decide = Callable[[Sequence[Slot], int | None, int | None, int, Semantics], object]


def asked(configuration: Configuration, semantics: Semantics) -> Call:
    """Return a call with its specified verdict."""
    return Call(configuration, semantics, specification.resolve(*configuration, semantics))


def disagreement(decide: Decide, call: Call) -> Kill | None:
    """Run one call, and return a Kill if it gives a wrong answer or raises."""
    try:
        got = decide(*call.configuration, call.semantics)
    except Exception as raised:  # noqa: BLE001 - a mutant may raise anything
        return Kill(call, None, f"{type(raised).__name__}: {raised}")
    return None if got == call.expected else Kill(call, got, "")


@dataclass
class Bank:
    """The calls to try, smallest first: under SEED and REPAIRED, then under mixed semantics."""

    calls: list[Call] = field(default_factory=list)

    def kill(self, decide: Decide) -> Kill | None:
        """Return the first call that kills a mutant."""
        found = (disagreement(decide, call) for call in self.calls)
        return next((kill for kill in found if kill), None)


def bank(seed: int, larger: int = 3000) -> Bank:
    """Build a bank of all small configurations of up to one slot, and ``larger`` random ones."""
    draw = random.Random(seed)  # noqa: S311 - reproducible, not secret
    configurations = [*_smallest(), *sorted((_larger(draw) for _ in range(larger)), key=_size)]
    ends = [asked(c, semantics) for c in configurations for semantics in (REPAIRED, SEED)]
    between = [asked(c, _between(draw)) for c in configurations for _ in range(2)]
    return Bank(ends + between)


def _smallest() -> Iterator[Configuration]:
    slots = [ABSENT, *(Slot(True, int(t), tid, error) for t in TYPES for tid in (0, 1) for error in (0, 1))]
    for pfs_nmasters in (None, 0, 1, 2):
        for prior in (None, FOREIGN):
            yield Configuration((), pfs_nmasters, prior, 0)
        for slot in slots:
            for prior in (None, FOREIGN, 0):
                if slot.present or prior != 0:
                    yield Configuration((slot,), pfs_nmasters, prior, 0)


def _larger(draw: random.Random) -> Configuration:
    """Draw 2 to 8 slots from few types, tids and errors, so that ties and quorums are likely."""
    types = draw.sample(TYPES, draw.choice((1, 2, 2, 3)))
    if draw.random() < 0.1:
        types.append(draw.choice(tuple(PfsType)))
    tids = draw.choice(((1,), (1, 2), (0, 1, 2, 3), (0, 1, TID_MAX)))
    errors = draw.choice(((0,), (0, 0, 0, 1), (0, 1, 2, -1)))
    slots = tuple(
        Slot(draw.random() < 0.9, int(draw.choice(types)), draw.choice(tids), draw.choice(errors))
        for _ in range(draw.choice((2, 2, 3, 3, 4, 5, 6, MAXCLUSTER)))
    )
    masters = sum(slot.type == PfsType.MASTER for slot in slots)
    pfs_nmasters = draw.choice((None, 0, max(masters, 1), max(masters, 1), masters + 1, 2 * masters))
    prior = draw.choice((None, None, FOREIGN, *(i for i, slot in enumerate(slots) if slot.present)))
    return Configuration(slots, pfs_nmasters, prior, draw.choice((0, 2**32 - 1, draw.getrandbits(32))))


def _size(configuration: Configuration) -> tuple[int, int]:
    nmasters = configuration.pfs_nmasters
    return len(configuration.slots), -1 if nmasters is None else nmasters


def _between(draw: random.Random) -> Semantics:
    """Draw semantics: half the time one repair or all but one, otherwise any subset."""
    if draw.random() < 0.5:
        base = draw.choice((SEED, REPAIRED))
        name = draw.choice(RESOLVE_REPAIRS)
        return base._replace(**{name: not getattr(base, name)})
    return SEED._replace(**{name: draw.random() < 0.5 for name in RESOLVE_REPAIRS})
