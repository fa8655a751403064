"""Judge a port of resolve by the properties, so that it may repair the decision in its own way.

A test case is one configuration. The properties that relate two calls get their second configurations from it by a
fixed rule, so a failing case can be shrunk, saved and replayed like any other.
"""

from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from itertools import chain, product
from typing import Any, Final, NamedTuple

from hammer2_cluster.original.resolve import resolve
from hammer2_oracle.conform.judging import (
    AS_UPSTREAM,
    HOLDS,
    ONLY_HERE,
    VERDICTS,
    CaseResult,
    Judgement,
    asserts,
    judge,
)
from hammer2_oracle.conform.port.examination import BATCH, Examination, GivenUp, Reply
from hammer2_oracle.conform.port.messages import Answer
from hammer2_oracle.decision.record import focus_read
from hammer2_oracle.decision.rules import SINGLE_CALL_PROPERTIES, member_or_foreign, violation_in_words
from hammer2_spec.semantics import SEED, Semantics
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, TID_MAX, PfsType
from hammer2_spec.vote.configuration import ABSENT, FOREIGN, Configuration, Outcome, Verdict
from hammer2_spec.vote.master_count import with_raised_count
from hammer2_spec.vote.notation import draw, format_flags
from hammer2_spec.vote.properties import PROPERTIES, AnyProperty, PairProperty

PAIR_PROPERTIES: Final = [prop for prop in PROPERTIES if isinstance(prop, PairProperty)]


class Call(NamedTuple):
    """A call of resolve, and an answer to it."""

    configuration: Configuration
    verdict: Verdict


class Instance(NamedTuple):
    """A property, applied to one call or to two."""

    prop: AnyProperty
    calls: Sequence[Call]

    def holds(self, semantics: Semantics) -> bool | None:
        """Evaluate the property. Return None if the calls do not meet its hypothesis."""
        arguments = _arguments(self.calls, semantics)
        return self.prop.holds(*arguments) if self.prop.given(*arguments) else None

    def is_violated_by(self, semantics: Semantics) -> bool:
        """Return whether the reference violates the property on the same configurations."""
        calls = [Call(asked, resolve(*_as_sent(asked), semantics)) for asked, _ in self.calls]
        return Instance(self.prop, calls).holds(semantics) is False


def _arguments(calls: Sequence[Call], semantics: Semantics) -> list[Any]:
    """Return the arguments of a property. With counted_masters, those of one call are about the raised count."""
    arguments: list[Any] = []
    for configuration, verdict in calls:
        is_raised = semantics.counted_masters and len(calls) == 1
        arguments += [with_raised_count(configuration) if is_raised else configuration, verdict]
    return arguments


class Violating(Judgement):
    """An answer that violates properties which the port must have."""

    violated: Sequence[Instance]

    @property
    def kind(self) -> tuple[object, ...]:
        """The failure class, which is the first violated property."""
        return self.standing, self.violated[0].prop.name

    @property
    def fields(self) -> Iterator[tuple[str, object, object]]:
        """Nothing, because a difference from the reference is no fault here."""
        return iter(())

    @property
    def headline(self) -> str:
        """The first line of the report."""
        return f"resolve violates {self.violated[0].prop.name}"

    def rules(self, semantics: Semantics) -> Iterator[str]:  # noqa: ARG002 - the port's answers alone show it
        """Yield the answer, and each violated property with its second call if it has one."""
        yield _in_words(self.violated[0].calls[0].verdict)
        for prop, calls in self.violated:
            yield violation_in_words(prop)
            for second, then in calls[1:]:
                yield f"  the second call, with flags {format_flags(second.flags)} before:"
                marks = {"focus before": second.prior, "got focus": then.focus}
                yield from (f"    {line}" for line in draw(second.slots, marks))
                yield f"    {_in_words(then)}"


def _in_words(verdict: Verdict) -> str:
    assertion = "" if verdict.outcome is Outcome.OK else "a failed assertion, with "
    return f"got {assertion}error {verdict.error} and flags {format_flags(verdict.flags)}"


class PropertyJudge:
    """Judges answers, and keeps the worst verdict of each property whose hypothesis some case has met.

    ``allowed`` has the worst verdict that each property may have. Without it, a violation is allowed only where the
    reference has it too.
    """

    def __init__(self, allowed: Mapping[str, str] | None) -> None:
        self.allowed: Final = allowed
        self.verdicts: Final[dict[str, str]] = {}
        self.failed: Final[set[str]] = set()

    def __call__(
        self, asked: Iterable[tuple[Configuration, Reply]], examination: Examination, semantics: Semantics
    ) -> Iterator[Judgement]:
        """Judge replies, and ask the port for the second calls. Raise GivenUp."""
        answered: list[tuple[Configuration, Answer]] = []
        given_up = yield from _failures(asked, semantics, answered)  # none may be in flight when second calls are sent
        for start in range(0, len(answered), BATCH):
            given_up_now = yield from self._judge_batch(answered[start : start + BATCH], examination, semantics)
            given_up = given_up or given_up_now
        if given_up:
            raise given_up

    def _judge_batch(
        self, batch: Sequence[tuple[Configuration, Answer]], examination: Examination, semantics: Semantics
    ) -> Generator[Judgement, None, GivenUp | None]:
        calls = {first: _call(first, reply) for first, reply in batch}
        pairs = {first: _pairs(call, semantics) for first, call in calls.items()}
        seconds = dict.fromkeys(_as_sent(second) for _, second in chain.from_iterable(pairs.values()))
        asked = examination.ask_all(second for second in seconds if not asserts(second, semantics))
        answered: list[tuple[Configuration, Answer]] = []
        given_up = yield from _failures(asked, semantics, answered)
        answers = dict(answered)
        for first, reply in batch:
            judgement = judge(first, reply, semantics)
            if judgement.standing in (CaseResult.AGREES, CaseResult.DIFFERS):
                judgement = self._judgement(judgement, _instances(calls[first], pairs[first], answers), semantics)
            yield judgement
        return given_up

    def _judgement(self, compared: Judgement, instances: Iterable[Instance], semantics: Semantics) -> Judgement:
        violated: dict[str, Instance] = {}
        for instance in instances:
            if not self._is_accepted(instance, semantics):
                violated.setdefault(instance.prop.name, instance)
        if not violated:
            return compared._replace(standing=CaseResult.AGREES)
        self.failed.update(violated)
        judgement = Violating(*compared._replace(standing=CaseResult.DIFFERS))
        judgement.violated = [*violated.values()]
        return judgement

    def _is_accepted(self, instance: Instance, semantics: Semantics) -> bool:
        name = instance.prop.name
        holds = instance.holds(semantics)
        if holds:
            self.verdicts.setdefault(name, HOLDS)
        if holds is not False:
            return True
        is_unrepaired = instance.is_violated_by(semantics)
        verdict = AS_UPSTREAM if is_unrepaired or instance.is_violated_by(SEED) else ONLY_HERE
        self.verdicts[name] = max(verdict, self.verdicts.get(name, HOLDS), key=VERDICTS.index)
        if self.allowed is None:
            return is_unrepaired
        return VERDICTS.index(verdict) <= VERDICTS.index(self.allowed.get(name, HOLDS))


def _failures(
    asked: Iterable[tuple[Configuration, Reply]], semantics: Semantics, answered: list[tuple[Configuration, Answer]]
) -> Generator[Judgement, None, GivenUp | None]:
    """Judge each reply that is no answer, and collect the answers.

    If the examination gives up, return the reason. The caller raises it once it has judged the answers so far.
    """
    try:
        for configuration, reply in asked:
            if isinstance(reply, Answer):
                answered.append((configuration, reply))
            else:
                yield judge(configuration, reply, semantics)
    except GivenUp as reason:
        return reason
    return None


def _call(configuration: Configuration, reply: Answer) -> Call:
    """Read an answer. A port's own assertion counts as one of the original's."""
    outcome = reply.verdict.outcome if reply.verdict else Outcome.KKASSERT_L408
    focus = member_or_foreign(configuration, focus_read(reply.F))
    return Call(configuration, Verdict(outcome, focus, reply.e, reply.g))


def _instances(
    call: Call, pairs: Iterable[tuple[PairProperty, Configuration]], answers: Mapping[Configuration, Reply]
) -> Iterator[Instance]:
    for prop in SINGLE_CALL_PROPERTIES:
        yield Instance(prop, [call])
    first = call._replace(configuration=_with_absent_masters(call.configuration))
    for pair_property, second in pairs:
        if isinstance(reply := answers.get(_as_sent(second)), Answer):
            yield Instance(pair_property, [first, _call(second, reply)])


def _pairs(call: Call, semantics: Semantics) -> list[tuple[PairProperty, Configuration]]:
    """Return the second calls for a first one without a previous focus. They vary the focus themselves."""
    first, verdict = _with_absent_masters(call.configuration), call.verdict
    if first.prior is not None or asserts(call.configuration, semantics):
        return []
    others = [*_others(first)]
    pairs = []
    for prop in PAIR_PROPERTIES:
        # A property with a variant for each slot needs only one source of values.
        variants = (
            product(others[1:2], prop.cases[: len(first.slots)]) if prop.cases[1:] else product(others, prop.cases)
        )
        for derived in dict.fromkeys(prop.second(first, verdict, *variant) for variant in variants):
            second = derived._replace(prior=member_or_foreign(derived, derived.prior))
            if prop.given(first, verdict, second, verdict):
                pairs.append((prop, second))
    return pairs


def _others(first: Configuration) -> Iterator[Configuration]:
    """Yield the sources of the second calls' values: each previous focus, with rotated members and some higher tids."""
    for turn, prior in enumerate((FOREIGN, *range(len(first.slots)))):
        rotated = (*first.slots[turn:], *first.slots[:turn])
        slots = tuple(slot._replace(tid=min(TID_MAX, slot.tid + turn % 2)) for slot in rotated)
        yield Configuration(slots, first.pfs_nmasters, prior, first.flags ^ CLUSTER_ZFLAGS)


def _with_absent_masters(configuration: Configuration) -> Configuration:
    """Take the empty slots for masters that are away, which another view of the PFS may reach."""
    away = ABSENT._replace(type=PfsType.MASTER)
    return configuration._replace(slots=tuple(slot if slot.present else away for slot in configuration.slots))


def _as_sent(configuration: Configuration) -> Configuration:
    """Return what the port sees of a configuration: an empty slot has no type."""
    if all(slot.present for slot in configuration.slots):
        return configuration
    return configuration._replace(slots=tuple(slot if slot.present else ABSENT for slot in configuration.slots))
