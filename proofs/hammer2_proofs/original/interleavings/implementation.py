"""Test another implementation with the machine, from its own test suite."""

import random
import secrets
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from typing import Final, NamedTuple

from hypothesis.stateful import initialize

from hammer2_cluster.reference.arguments import check_number
from hammer2_proofs.original.interleavings import invariants
from hammer2_proofs.original.interleavings.bounds import EXTRAS, MAX_STEPS, Bounds, check_bounds
from hammer2_proofs.original.interleavings.expectations import Expectations, PlainRegister, Register
from hammer2_proofs.original.interleavings.implementation_subject import Implementation, ImplementationSubject
from hammer2_proofs.original.interleavings.machine import EMPTY_CONTENTS, Machine
from hammer2_proofs.original.interleavings.rounds import Round
from hammer2_proofs.original.interleavings.subject import Step
from hammer2_spec.vocabulary import MAXCLUSTER

Factory = Callable[[int], Implementation]
MAX_RUNS: Final = 10**9
TICKET_BYTES: Final = 8
EXCLUSION: Final = invariants.an_exclusive_lock_excludes.__name__
NOT_TRIED: Final = "not tried: partitions, and crashes inside a call; `hammer2-cluster conform` tries both on a cluster"
LOST_UPDATE: Final = (
    "This allows a lost update: a commit overwrites a write that it did not see. "
    "If the design is a plain register with no guarantee against that, pass register=True."
)


class Report(NamedTuple):
    """The result of ``check_implementation``. Printing it says what was not checked or tried."""

    seed: int
    runs: int
    productive_runs: int
    """The runs with at least two acknowledged changes and two crashes."""
    unchecked: dict[str, str]
    """The name of each invariant that was not checked, with the method or argument that it needs."""

    def __str__(self) -> str:
        lines = [
            f"{self.runs} runs passed with seed {self.seed}; {self.productive_runs} had two commits and two crashes"
        ]
        for name, needed in self.unchecked.items():
            if name == EXCLUSION:
                lines.append(f"not checked with register=True: {name}, so locks may overlap and updates may be lost")
            else:
                lines.append(f"not checked without the method {needed}: {name}")
        return "\n".join([*lines, NOT_TRIED])


class ImplementationMachine(Machine):
    """The machine on another implementation. It has the same steps as ``InterleavingMachine``.

    Args:
        factory: creates an ``Implementation``, given the number of masters.
        masters: the number of masters in a random run.
        register: as for ``check_implementation``.
    """

    rules_per_run = 30  # each is a round of several steps

    def __init__(self, factory: Factory, masters: int = 3, *, register: bool = False) -> None:
        super().__init__()
        self._factory: Final = factory
        self._masters: Final = masters
        self._is_register: Final = register
        self._history: Final[list[invariants.Situation]] = []

    @initialize()
    def _start_without_limits(self) -> None:
        self.start(Bounds(self._masters, writes=MAX_STEPS, faults=MAX_STEPS, phases=(), extras=EXTRAS))

    def start(self, bounds: Bounds) -> None:
        """Create the implementation."""
        check_bounds(bounds)
        name = getattr(self._factory, "__name__", "")
        options = ", register=True" if self._is_register else ""
        opening_lines = [
            "from hammer2_proofs.original.interleavings import Bounds, ImplementationMachine",
            f"machine = ImplementationMachine({name if name.isidentifier() else 'factory'}{options})",
        ]
        subject = ImplementationSubject(self._factory(bounds.masters), bounds.masters)
        self._begin(subject, bounds, opening_lines, PlainRegister if self._is_register else Register)

    def _error_of_a_random_run(self, rng: random.Random) -> BaseException | None:
        """Hypothesis would make most runs near copies of earlier ones. Independent runs find more."""
        try:
            self._start_without_limits()
            try:
                self.check()
                for _ in range(self.rules_per_run):
                    self._take_drawn_step(rng.randbytes(TICKET_BYTES))
            finally:
                self.teardown()
        except Exception as error:  # noqa: BLE001 - a crash of the code under test is a failure too
            found = error
        else:
            return None
        return self.shortened_error() or found  # outside the handler, or pytest would also show the long run

    def _steps_for(self, ticket: bytes) -> Iterator[Step]:
        return Round(ticket, lambda: self._now.seen, self._enabled_rules).steps(self.bounds.clients)

    def _check_situation(self, now: invariants.Situation) -> None:
        try:
            super()._check_situation(now)
        except AssertionError as error:
            if self._is_legal_for_a_plain_register([*self._history, now]):
                raise AssertionError(f"{error}. {LOST_UPDATE}") from None
            raise
        self._history.append(now)

    def _is_legal_for_a_plain_register(self, history: Sequence[invariants.Situation]) -> bool:
        now = history[0]._replace(expected=Expectations.at_start(EMPTY_CONTENTS, self.bounds.clients, PlainRegister))
        for situation in history[1:]:
            now = now.after([answer for answer, _ in situation.answers], situation.seen)
        try:
            invariants.check(now)
        except AssertionError:
            return False
        return True

    def _restarted(self) -> Machine:
        machine = ImplementationMachine(self._factory, register=self._is_register)
        machine.start(self.bounds)
        return machine


def check_implementation(
    factory: Factory,
    *,
    masters: Sequence[int] = (3, 4, 5),
    runs: int = 50,
    seed: int | None = None,
    register: bool = False,
) -> Report:
    """Take random steps on an implementation, check the invariants, and print and return a report.

    Args:
        factory: creates an ``Implementation``, given the number of masters. Usually this is its class.
        masters: the numbers of masters to try.
        runs: the number of runs for each of them.
        seed: by default a new one.
        register: whether the design is a plain register, in which locks may overlap and updates may be lost.

    Raises:
        AssertionError: an invariant is violated. A note on the error has a short program that repeats it.
        TypeError: an argument has the wrong type, or the implementation lacks a method.
        ValueError: an argument is out of range.
    """
    __tracebackhide__ = True  # for pytest
    if not callable(factory):
        raise TypeError(f"factory must be a class or a function, not an instance of {type(factory).__name__}")
    if type(masters) not in (list, tuple, range) or not masters:
        raise TypeError(f"masters must be a list of numbers, such as [3], not {masters!r}")
    for count in masters:
        check_number("masters", count, 1, MAXCLUSTER)
    check_number("runs", runs, 1, MAX_RUNS)
    if not isinstance(register, bool):
        raise TypeError(f"register must be True or False, not {register!r}")
    seed = secrets.randbits(32) if seed is None else seed
    with closing(ImplementationSubject(factory(masters[0]), masters[0])) as subject:
        unchecked = invariants.unchecked(subject.offers)
    if register:
        unchecked[EXCLUSION] = "register=False"
    counts = Counter[str]()
    rng = random.Random(seed)  # noqa: S311 - no secret
    with _seeded_random_module(seed):
        for run in range(runs * len(masters)):
            machine = ImplementationMachine(factory, masters[run // runs], register=register)
            if error := machine._error_of_a_random_run(rng):  # noqa: SLF001 - private to this module
                error.add_note(f"Reproduce with: seed={seed}")
                raise error
            counts += machine.counts
    report = Report(seed, counts["whole runs"], counts["productive runs"], unchecked)
    print(report)
    return report


@contextmanager
def _seeded_random_module(seed: int) -> Iterator[None]:
    """Let the seed also repeat a design's own choices, such as its timeouts."""
    state = random.getstate()
    random.seed(seed)
    try:
        yield
    finally:
        random.setstate(state)
