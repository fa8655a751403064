"""``heal`` is too long for one step of the induction, so the proof shows that it is a sequence of other steps.

It may change nothing by itself, and may call its *parts* only as the steps of recovery.py call them. Those steps keep
the theorem and the invariant, and so does ``heal``. The proof of each such step also proves its lemma of progress.py.
In the proof of ``heal``, a part then has any effect that its lemma allows.

A step that flushes needs a tid by the client's count of flushes, and a part only by the tid of the PFS. That is the
same, because a state keeps its invariant if the count is lowered to what that tid has used.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any, Final, NamedTuple

from hammer2_plain import failures, healing
from hammer2_proofs.induction.fence import Fenced
from hammer2_proofs.interpreter.circuit import Condition
from hammer2_proofs.interpreter.runs import Unsupported
from hammer2_proofs.interpreter.unknowns import Unknowns
from hammer2_proofs.interpreter.values import Value, options
from hammer2_proofs.theorem import progress
from hammer2_proofs.theorem.progress import Outline

BY_ITSELF: Final = "heal makes a change by itself; leave that to store, resync, mount or read_roots of failures.py"
IN_PLACE: Final = (
    "a part of heal changes an argument, or gives the PFS another set; change only the PFS's own sets, in place"
)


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
        part = {PARTS[step].function: partial(self._prove, client, PARTS[step])} if step in PARTS else {}
        with self._with_stubs({**self.stubs, **part}):
            yield

    @contextmanager
    def using_the_lemmas(self, client: Value, unknowns: Unknowns, known: list[Condition]) -> Iterator[None]:
        """Meanwhile, refuse every change by ``heal``, and replace each part by its lemma, which joins ``known``."""
        parts = {part.function: partial(self._use, client, unknowns, known, part) for part in PARTS.values()}
        with self._with_stubs({**self.stubs, **parts, healing.heal: self._watch_heal}):
            yield

    @contextmanager
    def _with_stubs(self, stubs: Mapping[Any, Callable[..., Value]]) -> Iterator[None]:
        earlier, self.stubs = self.stubs, stubs
        try:
            yield
        finally:
            self.stubs = earlier

    def _call_the_real(self, function: Callable[..., object], *arguments: Value) -> Value:
        with self._with_stubs({each: stub for each, stub in self.stubs.items() if each is not function}):
            return self.call(function, *arguments)

    def _watch_heal(self, _interpreter: Fenced, *arguments: Value) -> Value:
        with self.watching(BY_ITSELF):
            return self._call_the_real(healing.heal, *arguments)

    def _prove(self, client: Any, part: Part, _interpreter: Fenced, *arguments: Value) -> Value:
        before, pfs = self.call(progress.outline_of, client), client.nodes.pfs
        sets, given = (pfs.behind, pfs.unflushed, pfs.dropped), [id(leaf) for _, leaf in options(arguments[-1])]
        with self.watching(IN_PLACE, lambda value, _: id(value) not in given):
            result = self._call_the_real(part.function, *arguments)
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

        failing_paths, watches = self.failures, self._watches
        self.failures, self._watches = [], []
        try:
            self.call(part.lemma, client, before, after, arguments[-1], result)
            self.call(progress.adopt, client, after)
        finally:
            known += [-each.when for each in self.failures if not isinstance(each, Unsupported)]
            failing_paths += [each for each in self.failures if isinstance(each, Unsupported)]
            self.failures, self._watches = failing_paths, watches
        return result


def _any_outline(unknowns: Any, slots: range) -> Outline:
    marks, unflushed, dropped, broken, remounted = (unknowns.subset(slots) for _ in range(5))
    roots, volumes, disks = (tuple(unknowns.number() for _ in slots) for _ in range(3))
    tid, is_new = unknowns.number(), unknowns.one_of(False, True)
    return Outline(marks, unflushed, dropped, tid, is_new, roots, volumes, disks, broken, remounted)
