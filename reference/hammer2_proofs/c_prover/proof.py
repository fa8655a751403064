"""Prove or refute the claims about a port's function, for one number of slots after another.

For each size, the port runs once on symbolic inputs for each call that a goal makes. Its outputs are used only after
the solver has ruled out undefined behaviour and loops that outrun their unrolling; a loop that does is unrolled twice
as far. Every counterexample is executed concretely before it is reported. A property whose hypothesis no call of the
largest size meets is reported as vacuous, not as proved. The global variables that the port reads are inputs too.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import product
from typing import Final, NamedTuple

import z3

from hammer2_proofs.c_prover.calling import Answer, Case, Function, Lifted, Variables
from hammer2_proofs.c_prover.claims import Claim, Goal, Hypothesis, Standard, panics_on_request
from hammer2_proofs.c_prover.machine import MAX_ROUNDS
from hammer2_proofs.c_prover.program import Integer, Place
from hammer2_proofs.c_prover.propositional import Abstraction
from hammer2_proofs.c_prover.samples import samples
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.obligations import TIMEOUT_SECONDS, NotReproduced, Obligation, Read, Status, discharge
from hammer2_proofs.smt.values import Bits, Truth, conjunction, disjunction, equal, negation

SAMPLED_FROM: Final = 7
"""From this number of slots on, check is tested on random calls before its proof is tried."""

type Shrink = Callable[[Lifted, Callable[[Lifted], bool]], Case]
"""Simplifies an input for as long as it fails."""


class Counterexample(NamedTuple):
    """The calls that refute a claim, with the port's answers. A property may relate two."""

    calls: list[tuple[Case, Answer]]
    variables: Mapping[str, int]
    """The values of the global variables."""

    @property
    def hazard(self) -> str:
        """The first undefined behaviour, or an empty string."""
        found = self.calls[-1][1].execution.hazards
        return f"{found[0].place}: {found[0].behaviour}" if found else ""


@dataclass
class Standing:
    """The result for a claim so far."""

    claim: Claim
    status: Status = Status.UNDECIDED
    proved: list[int] = field(default_factory=list)
    """The numbers of slots for which it is proved."""
    tested: list[int] = field(default_factory=list)
    """The larger numbers of slots for which it has only passed a test."""
    slots: int | None = None
    """The number of slots for which it was refuted or found vacuous, or the solver gave up."""
    detail: str = ""
    counterexample: Counterexample | None = None
    where_upstream_holds: "Standing | None" = None
    """For a refuted property of check: its result on the inputs on which upstream has it."""


class _Undecided(Exception):
    """The solver gave up, or a loop is too long."""


class _Undefined(Exception):
    """The port has undefined behaviour on an input."""

    def __init__(self, case: Case, variables: Mapping[str, int]) -> None:
        self.case = case
        self.variables = variables


class _Concrete:
    """Evaluates goals on one input."""

    def __init__(self, function: Function, variables: Lifted) -> None:
        self._function = function
        self.variables: Lifted = {**variables, **function.settings}
        self.calls: dict[Case, Answer] = {}

    def port(self, case: Case) -> Lifted:
        if case not in self.calls:
            self.calls[case] = self._function.run(case, self.variables)
        if self.calls[case].execution.hazards:
            raise _Undefined(case, self.variables)
        for place, _ in self.calls[case].execution.overruns:
            raise _Undecided(f"{place}: the loop may take more than {MAX_ROUNDS} rounds")
        return self.calls[case].outputs

    def python(self, function: Callable[..., object], *arguments: object) -> Lifted:
        return function(*arguments)

    def holds(self, predicate: Callable[..., object], *arguments: object) -> Truth:
        try:
            return bool(predicate(*arguments))
        except TypeError, IndexError:  # for example, it looks up a focus that is none or foreign
            return False


def _any_value(name: str, type: Integer) -> Bits:
    """Return a variable of a C type. It consists of bits, because such variables are mostly tested with masks."""
    bits = {k: z3.Bool(f"global.{name}.{k}") for k in range(type.width - type.signed)}
    return Bits(bits, type.signed and z3.Bool(f"global.{name}.sign"))


class _Symbolic:
    """Evaluates goals on all inputs of one size."""

    def __init__(self, function: Function, standard: Standard, inputs: Lifted, timeout: float) -> None:
        self._function = function
        self._timeout = timeout
        self._known: dict[tuple[object, ...], tuple[object, Lifted]] = {}
        self._defined: set[tuple[object, ...]] = set()
        """The keys of the calls that are proved to raise nothing."""
        self.case, self.other, domain = inputs
        self.variables: Variables = {name: _any_value(name, type) for name, type in function.variables.items()}
        self.variables = {**self.variables, **function.settings}
        self._hypotheses = (conjunction(*domain), standard.admits(self, self.case))
        self._ask = Abstraction(self._hypotheses, self.case.nmasters if function.decision == "check" else None).ask

    def variables_in(self, read: Callable[[Lifted], Lifted]) -> dict[str, int]:
        """Return the values of the global variables in a counterexample."""
        return {name: read(value) for name, value in self.variables.items()}

    def python(self, function: Callable[..., object], *arguments: object) -> Lifted:
        value, raises = self._lifted(function, arguments)
        if raises is not False and (key := (function, *map(id, arguments))) not in self._defined:
            if self.refute(negation(raises)):
                raise _Undecided(f"the reference's {function.__name__} can raise an exception")
            self._defined.add(key)
        return value

    def _lifted(self, function: Callable[..., object], arguments: tuple[object, ...]) -> Lifted:
        """Return a call's value and the condition that it raises. The cache keeps the arguments' ids in use."""
        key = (function, *map(id, arguments))
        if key not in self._known:
            lifter = Lifter()
            value = lifter.lift(function, *arguments)
            self._known[key] = arguments, (value, disjunction(*(demand.when for demand in lifter.demanded)))
        _, result = self._known[key]
        return result

    def holds(self, predicate: Callable[..., object], *arguments: object) -> Truth:
        value, raises = self._lifted(predicate, arguments)
        return conjunction(value, negation(raises))

    def port(self, case: Case) -> Lifted:
        """Execute the port, after proving that its loops end within their unrolling and that it has no hazard."""
        unroll_by_loop: dict[Place, int] = {}
        unroll = len(case.slots) + 1
        while (key := (id(case),)) not in self._known:
            outputs, execution = self._function.run(case, self.variables, unroll, unroll_by_loop)
            read = self.refute(negation(disjunction(*(hazard.when for hazard in execution.hazards))))
            read = read or self.refute(negation(disjunction(*(when for _, when in execution.overruns))))
            if read is None:
                self._known[key] = case, outputs
                break
            exact = self._function.run(read(case), self.variables_in(read)).execution
            if exact.hazards:
                raise _Undefined(read(case), self.variables_in(read))
            loops = {place for place, when in execution.overruns if read(when)}
            if not loops:
                raise NotReproduced(f"{self._function.name} has no undefined behaviour on {read(case)}")
            if exact.overruns or any(unroll_by_loop.get(loop, unroll) >= MAX_ROUNDS for loop in loops):
                raise _Undecided(f"{min(loops)}: the loop may take more than {MAX_ROUNDS} rounds")
            unroll_by_loop |= {loop: 2 * unroll_by_loop.get(loop, unroll) for loop in loops}
        return self._known[key][1]

    def refute(self, goal: Truth) -> Callable[[Lifted], Lifted] | None:
        """Return a counterexample, or None if the goal is proved."""
        found: list[Read] = []

        def keep(read: Read) -> str:
            found.append(read)
            return ""

        result = discharge(
            Obligation(self._function.name, self._hypotheses, goal, keep, procedure=self._ask), "z3", self._timeout
        )
        if result.status is not Status.PROVED and not found:
            raise _Undecided(result.detail or result.status.value)
        return found[0] if found else None


class Proof:
    """The standing of each claim. It is meaningful at any time, so that an interrupted run can be reported."""

    def __init__(
        self,
        function: Function,
        standard: Standard,
        claims: Sequence[Claim],
        sizes: Sequence[int],
        shrink: Shrink,
        tested_sizes: Sequence[int] = (),
    ) -> None:
        """The first claim is that of defined behaviour. The others mean nothing where it fails.

        ``tested_sizes`` are larger ones, at which check only gets a test after its proof.
        """
        self.function = function
        self.standard = standard
        self.sizes = sizes
        self.tested_sizes = tested_sizes
        self._shrink = shrink
        self.standings = [Standing(claim) for claim in claims]
        self.assertion: Counterexample | None = None
        """A call of check that the properties apply to, and on which the port does not return."""
        self._concrete = _Concrete(function, dict.fromkeys(function.variables, 0))

    def run(self, timeout: float = TIMEOUT_SECONDS) -> Iterator[tuple[int, str]]:
        """Yield the number of slots and the claim before each step. Raise Unsupported or NotReproduced.

        Sizes are tried in rising order, so a counterexample from the solver has the fewest slots. No claim is tried if
        its verdict would rest on a guess.
        """
        if self.function.guesses.all:
            return
        for slots in self.sizes:
            if self._settled:
                return
            parts = [_Symbolic(self.function, self.standard, inputs, timeout) for inputs in self.standard.inputs(slots)]
            if slots == SAMPLED_FROM and self.function.decision == "check":
                for size in (size for size in self.sizes if size >= slots):
                    yield from self._advance(size, partial(self._sample, slots=size))
            yield from self._advance(slots, partial(self._attempt, parts=parts, slots=slots))
        for slots in self.tested_sizes:
            yield from self._advance(slots, partial(self._test, slots=slots))

    def _advance(self, slots: int, step: Callable[[Standing], None]) -> Iterator[tuple[int, str]]:
        """Apply a step to each open claim."""
        defined = self.standings[0]
        for result in self._open(self.standings):
            if self._settled:
                return
            yield slots, result.claim.name
            try:
                step(result)
            except _Undecided as reason:
                result.status = Status.UNDECIDED  # a claim that is proved may still be in its test
                result.slots = slots
                result.detail = str(reason)
            except _Undefined as undefined:
                defined.proved = [size for size in defined.proved if size < len(undefined.case.slots)]
                self._refuted(defined, defined.claim.goals(slots)[0], undefined.case, None, undefined.variables)

    @staticmethod
    def _open(standings: Sequence[Standing]) -> Iterator[Standing]:
        """Yield the claims that are still open. This is lazy, because a refutation opens a weaker claim."""
        for result in standings:
            if result.slots is None:
                yield result
            if result.where_upstream_holds and result.where_upstream_holds.slots is None:
                yield result.where_upstream_holds

    @property
    def _settled(self) -> bool:
        """Whether no claim is left that larger sizes could decide."""
        defined, *others = self.standings
        return defined.slots is not None or (bool(others) and not any(self._open(others)))

    def _test(self, result: Standing, slots: int) -> None:
        self._sample(result, slots)
        if result.slots is None:
            result.tested.append(slots)

    def _sample(self, result: Standing, slots: int) -> None:
        """Look for a counterexample among random calls of a size whose proof takes too long to wait for."""
        for call in samples(slots):
            if not self.standard.admits(self._concrete, call):
                continue
            for goal in result.claim.goals(len(call.slots)):
                if not goal(self._concrete, call, None):
                    self._refuted(result, goal, call, None, self._concrete.variables)
                    return

    def _attempt(self, result: Standing, parts: Sequence[_Symbolic], slots: int) -> None:
        for goal, symbolic in product(result.claim.goals(slots), parts):
            if read := symbolic.refute(goal(symbolic, symbolic.case, symbolic.other)):
                self._refuted(result, goal, read(symbolic.case), read(symbolic.other), symbolic.variables_in(read))
                return
        if result is self.standings[0]:
            self._look_for_an_assertion(parts)
        elif slots == self.sizes[-1]:
            self.function.require_usual_constants()
            hypothesis = result.claim.hypothesis
            if hypothesis and not self._reaches(hypothesis, parts, slots):
                result.status = Status.VACUOUS
                result.slots = slots
                result.proved = []
                result.detail = f"no call returns and meets the hypothesis: {hypothesis.sentence}"
                return
        result.proved.append(slots)
        if slots == self.sizes[-1]:
            result.status = Status.PROVED

    def _reaches(self, hypothesis: Hypothesis, parts: Sequence[_Symbolic], slots: int) -> bool:
        """Find and execute a call that meets a hypothesis.

        It must have the largest size, or a port that panics on all clusters but the smallest would pass.
        """
        for condition, symbolic in product(hypothesis.conditions(slots), parts):
            if read := symbolic.refute(negation(condition(symbolic, symbolic.case, symbolic.other))):
                concrete = _Concrete(self.function, symbolic.variables_in(read))
                if not condition(concrete, read(symbolic.case), read(symbolic.other)):
                    raise NotReproduced(f"{read(symbolic.case)} does not meet the hypothesis: {hypothesis.sentence}")
                return True
        return False

    def _look_for_an_assertion(self, parts: Sequence[_Symbolic]) -> None:
        """Most properties of check are true of a call that panics, so the report must say if there is one."""
        if self.assertion or not self.standard.properties_only or self.function.decision != "check":
            return
        for symbolic in parts:
            returns = negation(equal(symbolic.port(symbolic.case).code, None))
            if read := symbolic.refute(disjunction(returns, panics_on_request(symbolic, symbolic.case))):
                call = read(symbolic.case)
                variables = symbolic.variables_in(read)
                self.assertion = Counterexample([(call, self.function.run(call, variables))], variables)

    def _refuted(
        self, result: Standing, goal: Goal, case: Case, other: Case | None, variables: Mapping[str, int]
    ) -> None:
        def evaluated(candidate: Case, values: Mapping[str, int]) -> Counterexample | None:
            concrete = _Concrete(self.function, values)
            if len(candidate.slots) != len(case.slots) or not self.standard.admits(concrete, candidate):
                return None
            try:
                holds = goal(concrete, candidate, other)
            except (_Undefined, _Undecided) as error:
                holds = result is not self.standings[0] or isinstance(error, _Undecided)
            return None if holds else Counterexample([*concrete.calls.items()], values)

        if evaluated(case, variables) is None:
            raise NotReproduced(f"{result.claim.name} holds for {case}")
        for name, type in self.function.variables.items():
            simple_values = (0, *(1 << k for k in range(type.width - type.signed)))
            attempts = ({**variables, name: value} for value in simple_values)
            variables = next((attempt for attempt in attempts if evaluated(case, attempt)), variables)
        smallest = self._shrink(case, lambda smaller: evaluated(smaller, variables) is not None)
        result.counterexample = evaluated(smallest, variables)
        if goals := result.claim.goals_where_upstream_holds:
            weaker = Claim(result.claim.name, result.claim.sentence, goals)
            result.where_upstream_holds = Standing(weaker, result.status, list(result.proved), list(result.tested))
        result.status = Status.REFUTED
        result.slots = len(case.slots)
