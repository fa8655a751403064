"""Test another implementation with the machine, from its own test suite."""

# ruff: noqa: SLF001 - the machine, the search and the report share what is private to this module

import random
import secrets
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from hypothesis.stateful import initialize

from hammer2_cluster.reference.arguments import check_number
from hammer2_proofs.common.callbacks import with_callback_errors
from hammer2_proofs.original.interleavings import invariants
from hammer2_proofs.original.interleavings.bounds import EXTRAS, MAX_STEPS, Bounds, check_bounds
from hammer2_proofs.original.interleavings.designs.catching_up import ResyncRounds, must_catch_up
from hammer2_proofs.original.interleavings.designs.gaps import Gap, check_names, gaps_of, require_accepted
from hammer2_proofs.original.interleavings.designs.plain_calls import call_plain
from hammer2_proofs.original.interleavings.designs.rounds import Round
from hammer2_proofs.original.interleavings.designs.run_log import RunLog
from hammer2_proofs.original.interleavings.designs.search_clock import SearchClock
from hammer2_proofs.original.interleavings.designs.storms import ROUNDS_PER_RUN, StormyRound
from hammer2_proofs.original.interleavings.designs.subject import Implementation, ImplementationSubject
from hammer2_proofs.original.interleavings.expectations import Expectations, PlainRegister, Register
from hammer2_proofs.original.interleavings.failures import Failure, shortened
from hammer2_proofs.original.interleavings.faults import HEAL, Fault, Kind
from hammer2_proofs.original.interleavings.machine import EMPTY_CONTENTS, UNFINISHED, Machine
from hammer2_proofs.original.interleavings.raising import (
    TimeIsUp,
    is_failure,
    make_visible,
    notes_of,
    raise_unchanged,
    raised_by,
)
from hammer2_proofs.original.interleavings.subject import Feature, Refusal, Step
from hammer2_proofs.support.broken_rule import first_frames
from hammer2_spec.vocabulary import MAXCLUSTER

Factory = Callable[[int], Implementation]
MAX_RUNS: Final = 10**9
TICKET_BYTES: Final = 8
EXCLUSION: Final = invariants.an_exclusive_lock_excludes.__name__
FAULT_NAMES: Final = {
    Kind.PARTITION: "partitions",
    Kind.CRASH: "crashes inside a call",
    Kind.LOSS: "lost messages",
    Kind.DELAY: "delayed messages",
    Kind.REPEAT: "repeated messages",
}
NEVER_TRIED: Final = "never tried: lost or damaged disks, changes of membership, clock errors, and calls that overlap"
REPLAYS: Final = 3
"""How often a program must fail before the error says that it repeats the failure."""
NOT_REPEATED: Final = (
    "The same steps do not always fail again. Let the design draw only from the module `random` or from a generator "
    "with a fixed seed, and let it keep no state between instances."
)
NOT_SHORTEST: Final = "These steps have failed. The search was stopped while it shortened them."
LOST_UPDATE: Final = (
    "This allows a lost update: a commit overwrites a write that it did not see. "
    "If the design is a plain register with no guarantee against that, pass register=True."
)


class _ReportFields(NamedTuple):
    seed: int
    runs: int
    productive_runs: int
    unchecked: dict[str, str]


class Report(_ReportFields):
    """The result of ``check_implementation``. Printing it says what was not checked or tried.

    Attributes:
        seed: repeats the runs.
        runs: their number.
        productive_runs: the runs with at least two acknowledged changes and two crashes.
        unchecked: the name of each invariant that was not checked, with the method or argument that it needs.
    """

    injected: Mapping[str, int] | None = None
    """For each kind of fault: the messages or disk writes that it has hit. None without ``use_faults``.

    It is no field, because programs unpack the other four.
    """
    _sizes: Sequence[int] = ()
    """The numbers of masters on which a run has finished."""
    _unknown_commits = 0
    _gaps: Sequence[Gap] = ()
    _left_out: Sequence[tuple[int, int]] = ()
    """Each number of masters with the runs for which no time was left."""
    _is_ordered = False

    def __str__(self) -> str:
        lines = [
            f"{self.runs} runs passed with seed {self.seed}, on {', '.join(map(str, self._sizes))} masters",
            f"{self.productive_runs} had two commits and two crashes",
            f"commits of unknown outcome: {self._unknown_commits:,}",
        ]
        if self._gaps:
            lines.append(f"accepted gaps: {', '.join(self._gaps)}")
        if self._left_out:
            shares = ", ".join(f"{runs} on {masters} masters" for masters, runs in self._left_out)
            lines.append(f"the time limit left out {sum(runs for _, runs in self._left_out)} runs: {shares}")
        for name, needed in self.unchecked.items():
            if name == EXCLUSION:
                lines.append(f"not checked with register=True: {name}, so locks may overlap and updates may be lost")
            else:
                lines.append(f"not checked without the method {needed}: {name}")
        return "\n".join([*lines, *self._lines_on_faults(), NEVER_TRIED])

    def _lines_on_faults(self) -> Iterator[str]:
        hits = {name: (self.injected or {}).get(kind, 0) for kind, name in FAULT_NAMES.items()}
        if tried := [f"{name} ({count:,})" for name, count in hits.items() if count]:
            yield f"injected, with the messages or writes that were hit: {', '.join(tried)}"
        if self.injected is not None:
            yield "not checked from an injected fault to the resyncs: service, overlapping locks, votes and leaks"
        if self._is_ordered:
            del hits[FAULT_NAMES[Kind.REPEAT]]
            yield "not tried on ordered links: messages that arrive twice or out of order"
        if not_tried := ", ".join(name for name, count in hits.items() if not count):
            if self.injected is None:
                yield f"not tried: {not_tried}; add the method use_faults, or run `hammer2-cluster conform`"
            else:
                yield f"not tried: {not_tried}; they hit no call of faults.delays or faults.crashes"


class ImplementationMachine(Machine):
    """The machine on another implementation. It has the steps of ``InterleavingMachine``, and two for faults.

    Args:
        factory: creates an ``Implementation``, given the number of masters.
        masters: the number of masters in a random run.
        register: as for ``check_implementation``.
        seed: if given, ``start`` seeds the module ``random`` with it, so that the implementation repeats its choices.
    """

    rules_per_run = 30  # each is a round of several steps

    def __init__(self, factory: Factory, masters: int = 3, *, register: bool = False, seed: int | None = None) -> None:
        super().__init__()
        self._factory: Final = factory
        self._masters: Final = masters
        self._is_register: Final = register
        self._seed = seed
        self._history: Final[list[invariants.Situation]] = []
        self._resync_rounds = ResyncRounds()
        self._last_refusal: Refusal | None = None
        self._clock: SearchClock | None = None
        self._log: Final = RunLog()

    @initialize()
    def _start_without_limits(self) -> None:
        if self._seed is None:  # under Hypothesis, whose own seed the program could not show
            self._seed = 0
        self._start_logged(Bounds(self._masters, writes=MAX_STEPS, faults=MAX_STEPS, phases=(), extras=EXTRAS))

    def _start_logged(self, bounds: Bounds) -> None:
        """Start a run whose steps the user does not know."""
        try:
            self._log.open(self._clock.seed if self._clock else None)
            self.start(bounds)
        except BaseException:
            self._log.delete()
            raise

    def start(self, bounds: Bounds) -> None:
        """Create the implementation."""
        check_bounds(bounds)
        name = getattr(self._factory, "__name__", "")
        options = ", register=True" if self._is_register else ""
        if self._seed is not None:
            random.seed(self._seed)
            options += f", seed={self._seed!r}"
        opening_lines = [
            "from hammer2_proofs.original.interleavings import Bounds, ImplementationMachine",
            f"machine = ImplementationMachine({name if name.isidentifier() else 'factory'}{options})",
        ]
        self._log.add(*opening_lines, f"machine.start({bounds!r})")
        with_callback_errors(self._create, bounds, opening_lines)

    def _create(self, bounds: Bounds, opening_lines: list[str]) -> None:
        subject = ImplementationSubject(call_plain(self._factory, "factory", bounds.masters), bounds.masters)
        self._design, self._injector = subject, subject.injector
        self._begin(subject, bounds, opening_lines, PlainRegister if self._is_register else Register)

    def _close(self) -> None:
        try:
            self._log.add_teardown()
            with_callback_errors(super()._close)
        finally:
            self._log.delete()

    def inject(
        self,
        kind: str,
        nodes: tuple[int, ...],
        others: tuple[int, ...] = (),
        *,
        one_way: bool = False,
        ticks: int | range = 0,
        after: int = 0,
        times: int | None = None,
        chance: float = 1,
    ) -> None:
        """A fault begins inside the calls of an implementation that has ``use_faults``. It lasts until ``heal``.

        Args:
            kind: "partition", "loss", "delay" or "repeat" for messages, or "crash" for disk writes.
            nodes: the nodes that crash, or those at one end of the messages.
            others: the nodes at the other end, or those from which a node stays cut off after its crash.
            one_way: whether it hits only the messages from ``nodes`` to ``others``.
            ticks: how late a delayed message is, or the second copy of a repeated one. Each hit draws from a range.
            after: the number of those messages or writes that pass first.
            times: the most that it hits; by default there is no limit.
            chance: the probability that it hits each.
        """
        self.take(Fault(kind, nodes, others, one_way, ticks, after, times, chance).as_step())

    def heal(self) -> None:
        """All injected faults end. The messages that are already delayed still arrive."""
        self.take(HEAL)

    def take(self, step: Step) -> None:
        """Take one step. Raises AssertionError if it shows that a running majority does not catch up."""
        if self._clock:
            self._clock.before_step()
        self._injector.step_number = len(self.steps) + 1
        before = self._now.seen
        self._log.add_step(step)
        with_callback_errors(super().take, step)
        for answer, _ in self._now.answers:
            self._last_refusal = answer.refusal or self._last_refusal
        if step.rule == "resync" and must_catch_up(before) and not self._injector.is_active:
            self._resync_rounds.add(dict(step.arguments)["node"], before)
            self._require_progress()
        else:
            self._resync_rounds = ResyncRounds()

    def _require_progress(self) -> None:
        seen, refusal = self._now.seen, self._last_refusal
        if refusal and self._resync_rounds.have_failed(seen):
            self.check()  # an earlier violation comes first
            reason = f"masters {seen.running_masters} are a majority, but do not catch up in two rounds of resync"
            raise invariants.violation(invariants.HEALING, f"{reason}; {refusal}") from refusal.error

    def _error_of_a_random_run(self, rng: random.Random, clock: SearchClock) -> BaseException | None:
        """Hypothesis would make most runs near copies of earlier ones. Independent runs find more."""

        def take_steps() -> None:
            self.check()
            for _ in range(ROUNDS_PER_RUN if Feature.FAULTS in self._features else self.rules_per_run):
                self._take_drawn_step(rng.randbytes(TICKET_BYTES))
            self._count_run()

        self._clock = clock
        if (error := raised_by(self._start_without_limits)) is not None:
            return error
        self._failure = self._failure_of_run(take_steps)
        if self._failure is None:
            return None
        if not is_failure(self._failure.error):
            return self._failure.annotated(UNFINISHED)
        self._keep_as_shortest(self._failure)
        try:
            return self.shortened_error()
        except TimeIsUp:
            return self._failure.annotated(NOT_SHORTEST)
        except BaseException as interrupt:
            notes_of(interrupt).append(first_frames(self._failure.error))
            self._failure._replace(error=interrupt).annotated(NOT_SHORTEST)
            raise

    def shortened_error(self) -> BaseException | None:
        """After a failed run, return the error of a shorter one. It says whether its program repeats the failure."""
        if self._failure is None:
            return None
        failure = self._shortened(self._failure)
        if all(self._repeated(failure) for _ in range(REPLAYS)):
            return failure.annotated()
        return failure.annotated(heading=NOT_REPEATED)

    def _shortened(self, failure: Failure) -> Failure:
        """If the design itself raises inside ``recover``, prefer a program that shows the call."""

        def replay(steps: Sequence[Step], *, recovers: bool = True) -> Failure | None:
            result = self._restarted().replay(steps, recovers=recovers)
            if not isinstance(result, Failure) or result.kind != failure.kind:
                return None
            self._keep_as_shortest(result)
            return result

        shortest = shortened(failure, replay)
        if "rule" in vars(shortest.error):
            return shortest
        machine = self._restarted()
        machine.replay(shortest.steps)
        recovery = machine.steps[len(shortest.steps) :]
        if recovery and (explicit := replay([*shortest.steps, HEAL, *recovery], recovers=False)):
            return shortened(explicit, partial(replay, recovers=False))
        return shortest

    def _keep_as_shortest(self, failure: Failure) -> None:
        """The search may be stopped at any moment, so its progress names the failure too."""
        self._failure = failure
        if self._clock:
            self._clock.activity = f"shortening a failure of {len(failure.steps)} steps ({failure.kind.origin})"

    def _comments_on(self, step_number: int) -> Iterable[str]:
        hits = self._injector.hits.get(step_number)
        return hits.comments() if hits else ()

    def _steps_for(self, ticket: bytes) -> Iterator[Step]:
        if Feature.FAULTS in self._features:
            drawn: Round = StormyRound(ticket, lambda: self._now.seen, self._enabled_rules, self._injector)
        else:
            drawn = Round(ticket, lambda: self._now.seen, self._enabled_rules)
        return drawn.steps(self.bounds.clients)

    def _is_enabled(self, step: Step) -> bool:
        return step.rule in ("inject", "heal") or super()._is_enabled(step)

    def _check_situation(self, now: invariants.Situation) -> None:
        try:
            invariants.check(now, shows_disks=Feature.DISKS in self._features)
        except AssertionError as error:
            if self._is_legal_for_a_plain_register([*self._history, now]):
                error.args = (f"{error}. {LOST_UPDATE}",)
                raise
            for answer, _ in now.answers:
                if answer.refusal:
                    raise error from answer.refusal.error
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
        machine = ImplementationMachine(self._factory, register=self._is_register, seed=self._seed)
        machine._clock = self._clock
        machine._start_logged(self.bounds)
        return machine

    def _failure_of_recovery(self) -> Failure | None:
        self._log.add_teardown()
        failure = super()._failure_of_recovery()
        if failure is None:
            return None
        hidden_steps = [f"#   {step}" for step in self.steps[len(failure.steps) :]]
        heading = "# recover() ends all faults, and takes these steps:"
        return failure._replace(program="\n".join([failure.program, heading, *hidden_steps]))


def check_implementation(
    factory: Factory,
    *,
    masters: Sequence[int] = (3, 4, 5, 2),
    runs: int = 50,
    seed: int | None = None,
    register: bool = False,
    seconds: float | None = None,
    accept: Collection[str] = (),
) -> Report:
    """Take random steps on an implementation, check the invariants, and print and return a report.

    Args:
        factory: creates an ``Implementation``, given the number of masters. Usually this is its class.
        masters: the numbers of masters to try, in this order.
        runs: the number of runs for each of them.
        seed: by default a new one.
        register: whether the design is a plain register, in which locks may overlap and updates may be lost.
        seconds: a limit in real time, which is checked between steps. The report counts the runs that it left out.
        accept: the gaps with which the search may pass: "no-partition", "no-message-fault", "no-crash-in-call",
            "no-unknown-outcome" or "untried-size".

    Raises:
        AssertionError: an invariant is violated. A note on the error has a short program that repeats it.
        UndecidedError: no invariant is violated, but the search has a gap that ``accept`` does not name.
        TimeoutError: no run has finished within ``seconds``.
        TypeError: an argument has the wrong type, or a method is missing or async.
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
    if seconds is not None:
        _check_seconds(seconds)
    check_names(accept)
    seed = secrets.randbits(32) if seed is None else seed
    callers_state = random.getstate()  # each run seeds the module, so that a design repeats its own choices
    try:
        report = _search(factory, masters, runs, seed, register=register, seconds=seconds)
        require_accepted(report._gaps, accept)
    except BaseException as error:
        notes_of(error).append(f"Reproduce with: seed={seed}")
        make_visible(error)
        raise
    finally:
        random.setstate(callers_state)
    print(report)
    return report


def _check_seconds(seconds: object) -> None:
    if isinstance(seconds, bool) or not isinstance(seconds, int | float):
        raise TypeError(f"seconds must be a number, not {seconds!r}")
    if not seconds > 0:
        raise ValueError(f"seconds must be above 0, not {seconds!r}")


def _search(
    factory: Factory, masters: Sequence[int], runs: int, seed: int, *, register: bool, seconds: float | None
) -> Report:
    __tracebackhide__ = True  # for pytest
    rng = random.Random(seed)  # noqa: S311 - no secret
    seeds_of_runs = random.Random(f"runs of {seed}")  # noqa: S311 - no secret
    total = runs * len(masters)
    clock = SearchClock(seed, total, seconds)
    left_out = Counter({size: runs * masters.count(size) for size in masters})
    counts, injected = Counter[str](), Counter[str]()
    sizes = set[int]()
    unknown_commits = 0
    is_ordered = False
    offers = frozenset[Feature]()
    for run in range(total):
        size = masters[run // runs]
        clock.activity = f"run {run + 1} of {total}, on {size} masters"
        machine = ImplementationMachine(factory, size, register=register, seed=seeds_of_runs.getrandbits(32))
        try:
            error = machine._error_of_a_random_run(rng, clock)
        except TimeIsUp:
            if run > 0:
                break
            error = TimeoutError(f"none of the {total} runs has finished within seconds={seconds}; raise the limit")
            machine._failure_with(error).annotated(UNFINISHED)
        if error is not None:
            raise_unchanged(error)
        left_out[size] -= 1
        sizes.add(size)
        unknown_commits += machine._design.unknown_commits
        offers = machine._subject.offers
        counts += machine.counts
        injected += machine._injector.injected
        is_ordered |= machine._injector.is_ordered
    unchecked = invariants.unchecked(offers)
    if register:
        unchecked[EXCLUSION] = "register=False"
    report = Report(seed, counts["whole runs"], counts["productive runs"], unchecked)
    report._left_out = [(size, count) for size, count in left_out.items() if count]
    report._sizes = sorted(sizes)
    report._unknown_commits = unknown_commits
    report._gaps = [*gaps_of(injected, unknown_commits, {*masters} - sizes)]
    report._is_ordered = is_ordered and not injected[Kind.REPEAT]
    if Feature.FAULTS in offers:
        report.injected = {str(kind): injected[kind] for kind in Kind}
    return report
