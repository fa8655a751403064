"""Shrink a failing call of resolve by testing smaller clusters on the implementation.

The search is greedy: it sends the port all clusters that are one step simpler, in batches, and continues from the first
that fails in the same way. Each step lowers ``size`` or reaches a real configuration, which it never leaves, so the
search ends. Inputs on which the reference asserts are left out, because a faithful port may exit on them.
"""

from collections.abc import Iterator
from itertools import islice

from hammer2_oracle.conform.judging import Criterion, Judgement, asserts, by_comparison, is_real, size
from hammer2_oracle.conform.port.examination import BATCH, Examination
from hammer2_proofs.support.shrinking import shrink
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType
from hammer2_spec.vote.configuration import ABSENT, FOREIGN, Configuration, Slot


def smallest(
    bad: Judgement, examination: Examination, semantics: Semantics, criterion: Criterion = by_comparison
) -> Judgement:
    """Shrink a failure until removing a slot or lowering any one number changes its class. Raise GivenUp.

    The result is a real configuration if the failure is one, or if a real one near it fails in the same way.
    """

    def candidates(larger: Judgement) -> Iterator[Judgement]:
        simpler = (case for case in _preferable(larger.configuration) if not asserts(case, semantics))
        while batch := list(islice(simpler, BATCH)):
            asked = zip(batch, examination.ask(batch), strict=True)
            yield from islice(criterion(asked, examination, semantics), len(batch))  # further calls may be larger

    return shrink(bad, candidates, lambda judgement: judgement.kind == bad.kind)


def _preferable(configuration: Configuration) -> list[Configuration]:
    """Return the next clusters to try. A real one only gets smaller; any other may also grow to become real."""
    simpler = smaller(configuration)
    if is_real(configuration):
        return [*filter(is_real, simpler)]
    counts = range(1, MAXCLUSTER + 1)
    near = {case._replace(pfs_nmasters=count) for case in (configuration, *simpler) for count in counts}
    return [*sorted(filter(is_real, near), key=size), *simpler]


def smaller(configuration: Configuration) -> list[Configuration]:
    """Return the clusters that are one step smaller, smallest first."""
    steps = {
        *_with_fewer_members(configuration),
        *_with_simpler_context(configuration),
        *_with_simpler_members(configuration),
    }
    return sorted((step for step in steps if size(step) < size(configuration)), key=size)


def _with_fewer_members(configuration: Configuration) -> Iterator[Configuration]:
    """Remove each slot, with and without decrementing ``pfs_nmasters``."""
    slots, pfs_nmasters, prior, _ = configuration
    for gone in range(len(slots)):
        focus = prior if prior is None or prior < gone else FOREIGN if prior == gone else prior - 1
        without = configuration._replace(slots=(*slots[:gone], *slots[gone + 1 :]), prior=focus)
        yield without
        if pfs_nmasters:
            yield without._replace(pfs_nmasters=pfs_nmasters - 1)


def _with_simpler_context(configuration: Configuration) -> Iterator[Configuration]:
    """Lower ``pfs_nmasters``, change the prior focus, or clear flags."""
    slots, pfs_nmasters, _, flags = configuration
    for fewer in range(MAXCLUSTER if pfs_nmasters is None else pfs_nmasters):
        yield configuration._replace(pfs_nmasters=fewer)
    for focus in (None, FOREIGN, *(i for i, slot in enumerate(slots) if slot.present)):
        yield configuration._replace(prior=focus)
    for left in _smaller_numbers(flags):
        yield configuration._replace(flags=left)


def _with_simpler_members(configuration: Configuration) -> Iterator[Configuration]:
    """Simplify one member, or lower a tid in all members that share it."""
    slots, _, prior, _ = configuration
    for i, slot in enumerate(slots):
        simpler = [slot._replace(type=int(kind)) for kind in PfsType if kind < slot.type]
        simpler += [slot._replace(tid=tid) for tid in _smaller_numbers(slot.tid)]
        simpler += [slot._replace(error=error) for error in _smaller_numbers(abs(slot.error))]
        if prior != i:
            simpler.append(ABSENT)
        if slot.present:
            for other in simpler:
                yield configuration._replace(slots=(*slots[:i], other, *slots[i + 1 :]))
    for tid in {slot.tid for slot in slots}:
        for lower in _smaller_numbers(tid):
            yield configuration._replace(
                slots=tuple(_with_tid(slot, lower) if slot.tid == tid else slot for slot in slots)
            )


def _with_tid(slot: Slot, tid: int) -> Slot:
    return slot._replace(tid=tid) if slot.present else slot


def _smaller_numbers(number: int) -> Iterator[int]:
    """Yield 0, then the number minus each power of two, so that shrinking takes few steps."""
    yield 0
    yield from (number - 2**bit for bit in range(number.bit_length()))
