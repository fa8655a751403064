"""``heal`` is too long for one step of the induction, so the proof shows that it is a sequence of other steps.

It may change nothing by itself, and may call its *parts* only as the steps of recovery.py call them. Those steps keep
the theorem and the invariant, and so does ``heal``. The proof of each such step also proves its lemma of progress.py.
In the proof of ``heal``, a part then has any effect that its lemma allows.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Final, NamedTuple

from hammer2_plain import failures
from hammer2_proofs.engines.interpreter.circuit import Condition
from hammer2_proofs.engines.interpreter.runs import Refusal
from hammer2_proofs.engines.interpreter.unknowns import Unknowns
from hammer2_proofs.engines.interpreter.values import Value, options
from hammer2_proofs.plain.induction import progress
from hammer2_proofs.plain.induction.fence import Fenced
from hammer2_proofs.plain.induction.progress import Outline

BY_ITSELF: Final = "heal makes a change, but not by store, resync, mount or read_roots of failures.py"
IN_PLACE: Final = "a part of heal changes an argument, or gives the PFS another set in place of changing its own"


class Part(NamedTuple):
    """A function of the port, with its two functions of progress.py."""

    function: Callable[..., object]
    needs: Callable[..., None]
    lemma: Callable[..., None]


PARTS: Final = {
    "store": Part(failures.store, progress.may_store, progress.has_stored),
    "resync": Part(failures.resync, progress.may_resync, progress.has_resynced),
    "mount": Part(failures.mount, progress.may_mount, progress.has_mounted),
    "read_roots": Part(failures.read_roots, progress.may_read_roots, progress.has_read_roots),
}
"""By the name of the step that calls each."""


class InParts(Fenced):
    """An interpreter that proves or uses the lemmas."""

    @contextmanager
    def proving_the_lemma(self, step: str, client: Value) -> Iterator[None]:
        """Meanwhile, follow the call of a step's part by its lemma."""
        with self._replacing([PARTS[step]] if step in PARTS else [], partial(self._prove, client)):
            yield

    @contextmanager
    def using_the_lemmas(self, client: Value, unknowns: Unknowns, known: list[Condition]) -> Iterator[None]:
        """Meanwhile, refuse every change, and replace each call of a part by its lemma, which joins ``known``."""
        with self._replacing([*PARTS.values()], partial(self._use, client, unknowns, known)), self.watching(BY_ITSELF):
            yield

    @contextmanager
    def _replacing(self, parts: list[Part], stand_in: Callable[..., Value]) -> Iterator[None]:
        stubs = self.stubs
        self.stubs = {**stubs, **{part.function: partial(stand_in, part) for part in parts}}
        try:
            yield
        finally:
            self.stubs = stubs

    def _prove(self, client: Any, part: Part, _interpreter: Fenced, *arguments: Value) -> Value:
        before, stubs, pfs = self.call(progress.outline_of, client), self.stubs, client.nodes.pfs
        sets, given = (pfs.behind, pfs.unflushed, pfs.dropped), [id(leaf) for _, leaf in options(arguments[-1])]
        self.stubs = {function: stub for function, stub in stubs.items() if function is not part.function}
        try:
            with self.watching(IN_PLACE, lambda value, _: id(value) not in given):
                result = self.call(part.function, *arguments)
        finally:
            self.stubs = stubs
        if [*map(id, sets)] != [*map(id, (pfs.behind, pfs.unflushed, pfs.dropped))]:
            self.refuse(IN_PLACE)
        self.call(part.lemma, client, before, self.call(progress.outline_of, client), arguments[-1], result)
        return result

    def _use(
        self, client: Value, unknowns: Unknowns, known: list[Condition], part: Part, _: Fenced, *arguments: Value
    ) -> Value:
        self.call(part.needs, client, *arguments)
        before, after = self.call(progress.outline_of, client), _any_outline(unknowns, client.nodes.slots)
        result = self.call(progress.roots_of, after) if part.function is failures.read_roots else unknowns.number()

        endings, watches = self.failures, self._watches
        self.failures, self._watches = [], []
        try:
            self.call(part.lemma, client, before, after, arguments[-1], result)
            self.call(progress.adopt, client, after)
        finally:
            known += [-each.when for each in self.failures if not isinstance(each, Refusal)]
            endings += [each for each in self.failures if isinstance(each, Refusal)]
            self.failures, self._watches = endings, watches
        return result


def _any_outline(unknowns: Any, slots: range) -> Outline:
    marks, unflushed, dropped, broken, remounted = (unknowns.subset(slots) for _ in range(5))
    roots, volumes, disks = (tuple(unknowns.number() for _ in slots) for _ in range(3))
    return Outline(marks, unflushed, dropped, unknowns.number(), roots, volumes, disks, broken, remounted)
