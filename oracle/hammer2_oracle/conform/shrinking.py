"""The smallest cluster that is decided wrongly in the same way, found by asking for smaller and smaller ones."""

from collections.abc import Iterator
from itertools import islice

from hammer2_oracle.conform.campaigns import size
from hammer2_oracle.conform.examination import BATCH, Examination
from hammer2_oracle.conform.judging import Judgement, asserts, judge
from hammer2_spec.configuration import ABSENT, FOREIGN, Configuration, Slot
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType


def smallest(bad: Judgement, examination: Examination, semantics: Semantics) -> Judgement:
    """Make the cluster smaller as long as it goes wrong in the same way.

    What is returned can be made smaller neither by a slot less, nor by any one number alone. Raises GivenUp.
    """
    best: Judgement | None = bad
    while best is not None:
        bad = best
        simpler = (it for it in smaller(bad.configuration) if not asserts(it, semantics))
        best = _first_alike(bad, simpler, examination, semantics)
    return bad


def _first_alike(
    bad: Judgement, questions: Iterator[Configuration], examination: Examination, semantics: Semantics
) -> Judgement | None:
    while batch := list(islice(questions, BATCH)):
        for configuration, reply in zip(batch, examination.ask(batch), strict=True):
            judgement = judge(configuration, reply, semantics)
            if judgement.kind == bad.kind:
                return judgement
    return None


def smaller(configuration: Configuration) -> list[Configuration]:
    """Clusters that are a step smaller, the smallest first."""
    steps = {*_with_less_members(configuration), *_with_less_around(configuration), *_with_less_in(configuration)}
    return sorted((it for it in steps if size(it) < size(configuration)), key=size)


def _with_less_members(configuration: Configuration) -> Iterator[Configuration]:
    """Without one of the slots, and where that was a master, with a master less in the PFS too."""
    slots, pfs_nmasters, prior, _ = configuration
    for gone in range(len(slots)):
        focus = prior if prior is None or prior < gone else FOREIGN if prior == gone else prior - 1
        without = configuration._replace(slots=(*slots[:gone], *slots[gone + 1 :]), prior=focus)
        yield without
        if pfs_nmasters:
            yield without._replace(pfs_nmasters=pfs_nmasters - 1)


def _with_less_around(configuration: Configuration) -> Iterator[Configuration]:
    """With fewer masters in the PFS, another focus before, or fewer flags."""
    slots, pfs_nmasters, _, flags = configuration
    for fewer in range(MAXCLUSTER if pfs_nmasters is None else pfs_nmasters):
        yield configuration._replace(pfs_nmasters=fewer)
    for focus in (None, FOREIGN, *(i for i, slot in enumerate(slots) if slot.present)):
        yield configuration._replace(prior=focus)
    for left in _less(flags):
        yield configuration._replace(flags=left)


def _with_less_in(configuration: Configuration) -> Iterator[Configuration]:
    """With a simpler member, or with a lower tid for all that have the same."""
    slots, _, prior, _ = configuration
    for i, slot in enumerate(slots):
        simpler = [slot._replace(type=int(kind)) for kind in PfsType if kind < slot.type]
        simpler += [slot._replace(tid=tid) for tid in _less(slot.tid)]
        simpler += [slot._replace(error=error) for error in _less(abs(slot.error))]
        simpler += [ABSENT] if prior != i else []
        for other in simpler if slot.present else ():
            yield configuration._replace(slots=(*slots[:i], other, *slots[i + 1 :]))
    for tid in {slot.tid for slot in slots}:
        for lower in _less(tid):
            yield configuration._replace(slots=tuple(_at(slot, lower) if slot.tid == tid else slot for slot in slots))


def _at(slot: Slot, tid: int) -> Slot:
    return slot._replace(tid=tid) if slot.present else slot


def _less(number: int) -> Iterator[int]:
    """Numbers from which the smallest that will do can be reached in few steps: 0, then less by a power of 2."""
    yield 0
    yield from (number - 2**bit for bit in range(number.bit_length()))
