"""Test another implementation with the machine, from its own test suite."""

import secrets
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Final, NamedTuple, cast

import hypothesis
from hypothesis.stateful import initialize, run_state_machine_as_test

from hammer2_cluster.reference.arguments import check_number
from hammer2_proofs.original.interleavings import invariants
from hammer2_proofs.original.interleavings.bounds import EXTRAS, MAX_STEPS, Bounds, check_bounds
from hammer2_proofs.original.interleavings.implementation_subject import Implementation, ImplementationSubject
from hammer2_proofs.original.interleavings.machine import Machine
from hammer2_spec.vocabulary import MAXCLUSTER

Factory = Callable[[int], Implementation]
MAX_RUNS: Final = 10**9


class Report(NamedTuple):
    """The result of ``check_implementation``. Printing it names the invariants that could not be checked."""

    seed: int
    runs: int
    productive_runs: int
    """The runs with at least two acknowledged changes and two crashes."""
    unchecked: dict[str, str]
    """The name of each invariant that was not checked, with the method that it needs."""

    def __str__(self) -> str:
        lines = [
            f"{self.runs} runs passed with seed {self.seed}; {self.productive_runs} had two commits and two crashes"
        ]
        lines += [f"not checked without the method {method}: {name}" for name, method in self.unchecked.items()]
        return "\n".join(lines)


class ImplementationMachine(Machine):
    """The machine on another implementation. It has the same steps as ``InterleavingMachine``.

    Args:
        factory: creates an ``Implementation``, given the number of masters.
        masters: the number of masters in a random run.
    """

    def __init__(self, factory: Factory, masters: int = 3) -> None:
        super().__init__()
        self._factory: Final = factory
        self._masters: Final = masters

    @initialize()
    def _start_without_limits(self) -> None:
        self.start(Bounds(self._masters, writes=MAX_STEPS, faults=MAX_STEPS, phases=(), extras=EXTRAS))

    def start(self, bounds: Bounds) -> None:
        """Create the implementation."""
        check_bounds(bounds)
        name = getattr(self._factory, "__name__", "")
        opening_lines = [
            "from hammer2_proofs.original.interleavings import Bounds, ImplementationMachine",
            f"machine = ImplementationMachine({name if name.isidentifier() else 'factory'})",
        ]
        self._begin(ImplementationSubject(self._factory(bounds.masters), bounds.masters), bounds, opening_lines)

    def _restarted(self) -> Machine:
        machine = ImplementationMachine(self._factory)
        machine.start(self.bounds)
        return machine


def check_implementation(
    factory: Factory, *, masters: Sequence[int] = (3, 4, 5), runs: int = 50, seed: int | None = None
) -> Report:
    """Take random steps on an implementation, check the invariants, and print and return a report.

    Args:
        factory: creates an ``Implementation``, given the number of masters. Usually this is its class.
        masters: the numbers of masters to try.
        runs: the number of runs for each of them.
        seed: by default a new one.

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
    seed = secrets.randbits(32) if seed is None else seed
    with closing(ImplementationSubject(factory(masters[0]), masters[0])) as subject:
        unchecked = invariants.unchecked(subject.offers)
    counts = Counter[str]()
    for count in masters:
        counts += _random_runs(factory, count, runs, seed)
    report = Report(seed, counts["whole runs"], counts["productive runs"], unchecked)
    print(report)
    return report


def _random_runs(factory: Factory, masters: int, runs: int, seed: int) -> Counter[str]:
    __tracebackhide__ = True  # for pytest
    counts = Counter[str]()
    latest = ImplementationMachine(factory, masters)

    @hypothesis.seed(seed)
    def new_machine() -> ImplementationMachine:
        nonlocal latest
        counts.update(latest.counts)
        latest = ImplementationMachine(factory, masters)
        return latest

    try:
        run_state_machine_as_test(cast("type[Machine]", new_machine), settings=_settings(runs))
    except Exception as error:  # noqa: BLE001 - it is raised below
        found = error
    else:
        return counts + latest.counts
    found.__notes__ = []  # Hypothesis's list of its draws would bury the program
    failure = latest.shortened_error() or found
    failure.add_note(f"Reproduce with: seed={seed}")
    raise failure


def _settings(runs: int) -> hypothesis.settings:
    return hypothesis.settings(
        hypothesis.settings.get_profile("default"),
        max_examples=runs,
        stateful_step_count=Machine.rules_per_run,
        phases=[hypothesis.Phase.generate],  # shortened_error alone is much faster here
        database=None,
        deadline=None,
        report_multiple_bugs=False,
        suppress_health_check=list(hypothesis.HealthCheck),
    )
