"""The claims about a port's function. Each is evaluated twice: lifted for the solver, and in CPython on a model.

A claim is a list of *goals*, each a condition that must hold for every input. Goals reach the port and the
specification only through an ``Evaluator``, so the same code builds the solver's query and confirms its counterexample.
A property's *hypothesis* is listed separately, because a property holds vacuously for a port that never meets it.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, Final, NamedTuple, Protocol

from hammer2_cluster.original.resolve import resolve
from hammer2_cluster.upstream.cluster_check import check, looks_like
from hammer2_models.upstream.vote.calls import Call, Chain, Result, Slot
from hammer2_models.upstream.vote.check import FLAG_PROPERTIES, assumed, slot_order_is_irrelevant
from hammer2_models.upstream.vote.constants import NULL, VOTERS
from hammer2_models.upstream.vote.repairs import UPSTREAM, Repairs
from hammer2_proofs.c_prover.calling import Case, Lifted, Variables
from hammer2_proofs.c_prover.hypotheses import HYPOTHESES, OF_SEVERAL_NODES
from hammer2_proofs.c_prover.prelude import DEBUG, DEBUG_PANIC_BIT
from hammer2_proofs.quorum.inputs import any_configuration
from hammer2_proofs.quorum.questions import cases
from hammer2_proofs.smt.values import Bits, Truth, conjunction, disjunction, equal, negation
from hammer2_proofs.upstream.vote.evaluation import PROPERTIES as VOTE_PROPERTIES
from hammer2_proofs.upstream.vote.obligations import any_call
from hammer2_spec.semantics import Semantics
from hammer2_spec.vote.configuration import Outcome, Verdict
from hammer2_spec.vote.properties import PROPERTIES, AnyProperty, Property, sentence_of

DEFINED: Final = "defined_behaviour"
EQUAL: Final = "equals_the_reference"


class Evaluator(Protocol):
    """Evaluates the port and the specification, symbolically or concretely."""

    variables: Variables

    def port(self, case: Case) -> Lifted:
        """Return the port's outputs."""

    def python(self, function: Callable[..., object], *arguments: object) -> Lifted:
        """Return the value of a function of the dialect."""

    def holds(self, predicate: Callable[..., object], *arguments: object) -> Truth:
        """Return whether a predicate of the dialect is defined and true."""


type Goal = Callable[[Evaluator, Lifted, Lifted], Truth]
"""A condition on an input and, for properties of two calls, on another input of the same size."""


class Hypothesis(NamedTuple):
    """The condition under which a property says anything."""

    sentence: str
    conditions: Callable[[int], Sequence[Goal]]
    """For a number of slots. The hypothesis is reached if some input meets one of them."""
    is_outside_the_profile: bool = False


class Claim(NamedTuple):
    """A statement, and the goals that prove it for a number of slots."""

    name: str
    sentence: str
    goals: Callable[[int], Sequence[Goal]]
    hypothesis: Hypothesis | None = None
    goals_where_upstream_holds: Callable[[int], Sequence[Goal]] | None = None
    """Weaker goals, which only a violation of the port's own refutes."""


class Standard(NamedTuple):
    """The standard that a port is held to."""

    semantics: Semantics | Repairs
    one_node: bool = False
    properties_only: bool = False

    def inputs(self, slots: int) -> Iterator[tuple[Case, Case | None, list[Truth]]]:
        """Yield two symbolic inputs and the ranges of their fields, with a PFS and then without one."""
        if isinstance(self.semantics, Repairs):
            call, domain = any_call(slots)
            yield call, None, domain
            if not (self.one_node or self.properties_only):
                yield call._replace(nmasters=None), None, domain
            return
        first, other = any_configuration(slots), any_configuration(slots, "other_")
        masters: Lifted = first.configuration.pfs_nmasters
        for case in (first.configuration._replace(pfs_nmasters=count) for count in (masters.value, None)):
            if self.properties_only:
                yield case, other.configuration, [*first.domain, *other.domain]
            else:
                yield case, None, [*first.domain]

    def admits(self, evaluator: Evaluator, case: Case) -> Truth:
        """Return whether the claims apply to an input."""
        if self.one_node:
            return evaluator.holds(is_one_node, case)
        return not (self.properties_only and isinstance(case, Call)) or evaluator.holds(assumed, case)

    def claims(self) -> list[Claim]:
        """List the claims. The first is always that of defined behaviour, which executing the port checks."""
        sentence = "No call has undefined behaviour, and every loop ends."
        defined = Claim(DEFINED, sentence, lambda _: [lambda evaluator, case, _: evaluator.port(case) is not None])
        if not self.properties_only:
            return [defined, Claim(EQUAL, "All outputs equal those of the reference.", lambda _: [*self._equalities()])]
        if not isinstance(self.semantics, Repairs):
            return [defined, *map(_resolve_claim, PROPERTIES)]
        excluded = FLAG_PROPERTIES if self.one_node else ()
        properties = [holds for holds in VOTE_PROPERTIES["check"].values() if holds not in excluded]
        return [defined, *map(self._check_claim, properties)]

    def _check_claim(self, holds: Callable[..., bool]) -> Claim:
        given = HYPOTHESES[holds]
        return Claim(
            holds.__name__,
            sentence_of(holds),
            partial(_check_goals, holds, one_node=self.one_node, excuse=panics_on_request),
            Hypothesis(
                sentence_of(given),
                partial(_check_goals, given, one_node=self.one_node),
                is_outside_the_profile=self.one_node and given in OF_SEVERAL_NODES,
            ),
            partial(_goals_where_upstream_holds, holds, one_node=self.one_node),
        )

    def _equalities(self) -> Iterator[Goal]:
        if self.one_node:
            yield partial(_equals_for_one_node, self.semantics)
        elif isinstance(self.semantics, Repairs):
            yield from (partial(_equals_check, self.semantics, field) for field in Result._fields)
        else:
            yield from (partial(_equals_resolve, self.semantics, field) for field in Verdict._fields)
            yield partial(_asserts_like_resolve, self.semantics)


def is_one_node(call: Call) -> bool:
    """Accept the calls that one master or super-root can meet."""
    if len(call.slots) != 1:
        return False
    slot = call.slots[0]
    return call.nmasters == 1 and assumed(call) and slot.type in VOTERS and slot.chain.key in (None, call.key)


def as_one_node_sees(call: Call) -> Call:
    """Remove what the one-node check ignores: tids, chain errors, and the difference between pending and ended."""
    slot = call.slots[0]
    chain = call.slots[0].chain
    plain = Chain(chain.key, chain.keybits, chain.type, chain.bytes, 1, 0, chain.flags)
    return call._replace(slots=(Slot(slot.type, NULL, slot.error, plain),))


def has_differing_copies(call: Call) -> bool:
    """Test whether the vote is on a key, and some copy would not match another one as the focus."""
    return not call.end and any(
        any(
            one.chain.key is not None and other.chain.key is not None and not looks_like(one.chain, other.chain)
            for other in call.slots
        )
        for one in call.slots
    )


def panics_on_request(evaluator: Evaluator, call: Call) -> Truth:
    """Return whether the port stops as upstream does when hammer2_debug asks for it. The reference omits that panic."""
    debug = evaluator.variables.get(DEBUG, 0)
    is_requested = debug.at(DEBUG_PANIC_BIT) if isinstance(debug, Bits) else bool(debug >> DEBUG_PANIC_BIT & 1)
    if is_requested is False:
        return False
    return conjunction(
        is_requested, equal(evaluator.port(call).code, None), evaluator.holds(has_differing_copies, call)
    )


def _equals_check(repairs: Repairs, field: str, evaluator: Evaluator, call: Call, _: object) -> Truth:
    """Compare one output. After a failed assertion, which has the code None, the others mean nothing."""
    expected = evaluator.python(check, call, repairs)
    same = equal(getattr(evaluator.port(call), field), getattr(expected, field))
    is_meaningless = field != "code" and equal(expected.code, None)
    return disjunction(same, is_meaningless, panics_on_request(evaluator, call))


def _equals_for_one_node(repairs: object, evaluator: Evaluator, call: Call, _: object) -> Truth:
    got = evaluator.port(call)
    readings = (call, evaluator.python(as_one_node_sees, call))
    accepted = (evaluator.python(check, reading, repairs) for reading in readings)
    return disjunction(
        *(equal((got.code, got.error, got.focus), (result.code, result.error, result.focus)) for result in accepted)
    )


def _equals_resolve(semantics: Semantics, field: str, evaluator: Evaluator, case: Case, _: object) -> Truth:
    expected = evaluator.python(resolve, *case, semantics)
    same = equal(getattr(evaluator.port(case), field), getattr(expected, field))
    return disjunction(negation(equal(expected.outcome, Outcome.OK)), same)


def _asserts_like_resolve(semantics: Semantics, evaluator: Evaluator, case: Case, _: object) -> Truth:
    """Require an assertion where the reference has one. This comes last, because ``replay`` accepts any answer."""
    got = evaluator.port(case)
    expected = evaluator.python(resolve, *case, semantics)
    return disjunction(equal(expected.outcome, Outcome.OK), negation(equal(got.outcome, Outcome.OK)))


def _with_neighbours_swapped(call: Call, first: int) -> Call:
    slots = call.slots
    return call._replace(slots=slots[:first] + (slots[first + 1], slots[first]) + slots[first + 2 :])  # noqa: RUF005 - the dialect


def _check_goals(
    holds: Callable[..., bool],
    slots: int,
    *,
    one_node: bool,
    excuse: Callable[[Evaluator, Call], Truth] = lambda *_: False,
) -> list[Goal]:
    def single(evaluator: Evaluator, call: Call, _: object) -> Truth:
        readings = [call, evaluator.python(as_one_node_sees, call)] if one_node else [call]
        verdicts = [evaluator.holds(holds, reading, evaluator.port(call)) for reading in readings]
        return disjunction(*verdicts, excuse(evaluator, call))

    def swapped(first: int, evaluator: Evaluator, call: Call, _: object) -> Truth:
        other = evaluator.python(_with_neighbours_swapped, call, first)
        verdict = evaluator.holds(holds, evaluator.port(call), evaluator.port(other))
        return disjunction(verdict, excuse(evaluator, call), excuse(evaluator, other))

    # Swaps of neighbours generate every order, and each changes little of the computation.
    return [partial(swapped, slot) for slot in range(slots - 1)] if holds is slot_order_is_irrelevant else [single]


class _Upstream:
    """An evaluator that has upstream's check in place of the port."""

    def __init__(self, evaluator: Evaluator) -> None:
        self._evaluator = evaluator
        self.variables: Variables = {}

    def port(self, case: Case) -> Lifted:
        return self._evaluator.python(check, case, UPSTREAM)

    def python(self, function: Callable[..., object], *arguments: object) -> Lifted:
        return self._evaluator.python(function, *arguments)

    def holds(self, predicate: Callable[..., object], *arguments: object) -> Truth:
        return self._evaluator.holds(predicate, *arguments)


def _goals_where_upstream_holds(holds: Callable[..., bool], slots: int, *, one_node: bool) -> list[Goal]:
    def goal(of_the_port: Goal, of_upstream: Goal, evaluator: Evaluator, call: Call, _: object) -> Truth:
        readings = [call, evaluator.python(as_one_node_sees, call)] if one_node else [call]
        fails_upstream = [negation(of_upstream(_Upstream(evaluator), reading, None)) for reading in readings]
        return disjunction(of_the_port(evaluator, call, None), *fails_upstream)

    own = _check_goals(holds, slots, one_node=one_node, excuse=panics_on_request)
    pairs = zip(own, _check_goals(holds, slots, one_node=False), strict=True)
    return [partial(goal, *pair) for pair in pairs]


def _resolve_claim(prop: AnyProperty) -> Claim:
    def calls_and_verdicts(number: int, evaluator: Evaluator, case: Case, other: Case) -> list[Any]:
        arguments = [case, evaluator.port(case)]
        if not isinstance(prop, Property):
            second = evaluator.python(prop.second, *arguments, other, number)
            arguments += [second, evaluator.port(second)]
        return arguments

    def holds(number: int, evaluator: Evaluator, case: Case, other: Case) -> Truth:
        arguments = calls_and_verdicts(number, evaluator, case, other)
        given = evaluator.holds(prop.given, *arguments)
        return given is False or disjunction(negation(given), evaluator.holds(prop.holds, *arguments))

    def is_reached(number: int, evaluator: Evaluator, case: Case, other: Case) -> Truth:
        arguments = calls_and_verdicts(number, evaluator, case, other)
        returns = equal(evaluator.port(case).outcome, Outcome.OK)
        return conjunction(returns, evaluator.holds(prop.given, *arguments))

    def for_each_case(goal: Callable[..., Truth], slots: int) -> list[Goal]:
        return [partial(goal, number) for number in cases(prop, slots)]

    hypothesis = Hypothesis(sentence_of(prop.given), partial(for_each_case, is_reached))
    return Claim(prop.name, prop.sentence, partial(for_each_case, holds), hypothesis)
