"""Turn a function of the plain port and a theorem about it into an obligation for z3."""

import inspect
from collections.abc import Callable, Iterator, Mapping
from enum import Enum
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

import hammer2_cluster.original.resolve
import hammer2_spec.original.decision.resolve
from hammer2_proofs.engines.smt.expressions import Provided
from hammer2_proofs.engines.smt.lift import DECLINED, Refused
from hammer2_proofs.engines.smt.obligations import MOSTLY_BOOLEAN, Obligation
from hammer2_proofs.engines.smt.source import Source
from hammer2_proofs.engines.smt.values import (
    Truth,
    Undefined,
    Unliftable,
    Value,
    choose,
    conjunction,
    equal,
    negation,
    optional,
    truth,
)
from hammer2_proofs.original.decision.counting import implies
from hammer2_proofs.plain import reference
from hammer2_proofs.plain.counterexample import Reproduction
from hammer2_proofs.plain.folder import Port, Unfit, contracts_of, postconditions_of, preconditions_of
from hammer2_proofs.plain.inputs import ABOVE, Inputs
from hammer2_proofs.plain.majority import MajorityLemma
from hammer2_proofs.plain.objects import Reference, is_the_same
from hammer2_proofs.plain.sizes import SizeLifter
from hammer2_spec.vocabulary import BrefType

Function = Callable[..., Any]

REMEDIES: Final = {
    "Assert": "an assert; state it in a contract",
    "Break": "a break; return from a helper function instead",
    "Call": "this call; docs/reference/prove-folder.md lists the allowed ones",
    "Dict": "a dictionary; use match, or a tuple by slot",
    "DictComp": "a dictionary; use a tuple by slot",
    "List": "a list; use a set or a tuple",
    "ListComp": "a list; use a set, or the tuple of a generator",
    "While": "a while loop; use for. Only owner_of may begin with one, which moves its parameter or one copy of it",
}
"""The cause and the remedy for the commonest syntax outside the dialect."""


class Subject(NamedTuple):
    """A function of the port. If it may assign to a field, it is a procedure."""

    name: str
    arguments: tuple[str, ...]
    assignable: tuple[str, ...] = ()


class Kind(Enum):
    """The origin of a goal."""

    PRECONDITION = "precondition"
    POSTCONDITION = "postcondition"
    REFERENCE = "reference"
    """A theorem or lemma that ties the port to the reference."""
    STRENGTH = "strength"
    """A decorator of a copy is no weaker than the original's."""


class Goal(NamedTuple):
    """An obligation, with the names that a report gives it."""

    obligation: Obligation
    function: str
    theorem: Function
    lifted: list[Source]
    """The functions that it covers."""
    kind: Kind


class Prover:
    """A sequence of goals about the same symbolic arguments."""

    def __init__(self, port: Port, original: Port, slots: int, majority: MajorityLemma) -> None:
        self._port: Final = port
        self._original: Final = original
        self._inputs: Final = Inputs(slots)
        self._proved: Final[list[Truth]] = []
        self._results: Final[dict[object, tuple[Value, Truth]]] = {}
        owners = [inspect.unwrap(each.function("structures.owner_of")) for each in (port, original)]
        stubs: dict[Function, Function] = dict.fromkeys([*owners, reference.owner], self._owner)
        stubs[hammer2_cluster.original.resolve.quorum] = self._quorum
        self._majority: Final = majority
        if self._majority.function:
            stubs[self._majority.function] = self._is_quorum
        self._lifter: Final = SizeLifter(stubs, self._inputs.masters)

    @property
    def _lifted(self) -> list[Source]:
        return self._lifter.lifted + self._majority.lifted

    def contracts(self, subject: Subject) -> Iterator[Goal]:
        """Yield a goal for each icontract decorator of a function."""
        function = self._function_of(subject)
        parameters, known = _parameters_for(subject, function), self._inputs.by_name
        del parameters["result"]
        run = Reproduction(self._port, self._inputs, known, function, subject.arguments, parameters)
        for condition in preconditions_of(function):
            claim = conjunction(*self._lift_theorem(function, condition, _renamed(known, parameters)))
            obligation = self._obligation(subject, condition, claim, partial(run.rejection, condition))
            yield Goal(obligation, function.__name__, condition, self._lifted, Kind.PRECONDITION)
        for condition in postconditions_of(function):
            yield self._goal(subject, condition, Kind.POSTCONDITION, {}, is_alone=False)
        self._lifter.with_proved_contracts.add(function)

    def theorem(self, subject: Subject, theorem: Function, *, is_alone: bool = False, **fixed: Value) -> Goal:
        """Return the goal of a theorem with some arguments fixed. With ``is_alone``, it uses no earlier goal."""
        function = self._function_of(subject)
        if contracts_of(function) and function not in self._lifter.with_proved_contracts:
            raise self._port.unfit(function, f"{function.__name__} has contracts, which the proof does not cover")
        return self._goal(subject, theorem, Kind.REFERENCE, fixed, is_alone=is_alone)

    def strength_of_contracts(self, subject: Subject) -> Iterator[Goal]:
        """Yield a goal for each contract of the original: that of the copy implies it, for any result."""
        function = self._function_of(subject)
        own = {condition.__name__: condition for condition in contracts_of(function)}
        if subject.name == "vote.decide":
            result = self._port.structure("Verdict")(**self._inputs.any_verdict())
        else:
            result = self._inputs.any_slots()
        known = self._inputs.by_name | {"result": result}
        parameters = _parameters_for(subject, function)
        for original in contracts_of(self._original.function(subject.name)):
            condition = own.get(original.__name__)
            if condition is None:
                raise self._port.unfit(function, f"{function.__name__} lacks the contract {original.__name__}")
            accepts = conjunction(*self._lift_theorem(function, condition, _renamed(known, parameters)))
            holds, is_defined = self._lift_theorem(function, original, known)
            claim = implies(conjunction(accepts, is_defined, *self._lifter.laws), holds)
            run = Reproduction(self._port, self._inputs, known, function, subject.arguments, parameters)
            obligation = self._obligation(subject, condition, claim, partial(run.weakness, condition, original))
            yield Goal(obligation, function.__name__, condition, self._lifted, Kind.STRENGTH)

    def _function_of(self, subject: Subject) -> Function:
        function = self._port.function(subject.name)
        try:
            inspect.signature(function).bind(*subject.arguments)
        except TypeError:
            cause = f"{function.__name__} must take ({', '.join(subject.arguments)})"
            raise self._port.unfit(function, cause) from None
        return function

    def _goal(
        self,
        subject: Subject,
        theorem: Function,
        kind: Kind,
        fixed: Mapping[str, Value],
        *,
        is_alone: bool,
    ) -> Goal:
        function = self._function_of(subject)
        parameters = {} if kind is Kind.REFERENCE else _parameters_for(subject, function)
        known = self._inputs.by_name | {"function": inspect.unwrap(function), **fixed}
        result, claim = self._lift_call(subject, function, known)
        if claim is not False:
            given = _renamed(known | {"result": result}, parameters)
            claim = conjunction(claim, *self._lift_theorem(function, theorem, given))
        run = Reproduction(self._port, self._inputs, known, function, subject.arguments, parameters)
        premises = () if is_alone else (*self._lifter.laws, *self._proved)
        reproduce = partial(run.violation, theorem, is_procedure=bool(subject.assignable))
        obligation = self._obligation(subject, theorem, implies(conjunction(*premises), claim), reproduce)
        if "slot" not in subject.arguments:  # that has a hypothesis of its own
            self._proved.append(claim)
        return Goal(obligation, function.__name__, theorem, self._lifted, kind)

    def _obligation(self, subject: Subject, theorem: Function, claim: Truth, reproduce: Function) -> Obligation:
        hypotheses = (*self._inputs.hypotheses, "slot" not in subject.arguments or self._inputs.slot_has_a_role)
        definitions = tuple(self._lifter.definitions)
        return Obligation(
            f"{subject.name}: {theorem.__name__}",
            hypotheses,
            claim,
            partial(reproduce, [*hypotheses, *definitions, negation(claim)]),
            refinement=definitions,
            z3_options=MOSTLY_BOOLEAN,
            z3_tactics=("simplify", "lia2card"),
        )

    def _lift_call(self, subject: Subject, function: Function, known: Mapping[str, Any]) -> tuple[Value, Truth]:
        """Return the result of a call, and the condition that it raises nothing."""
        arguments = [known[name] for name in subject.arguments]
        key = subject, *map(id, arguments)
        if key not in self._results:
            try:
                if subject.assignable:
                    self._results[key] = self._lifter.perform(function, arguments, subject.assignable)
                else:
                    self._results[key] = self._lifter.lift_partial(function, *arguments)
            except Undefined:
                self._results[key] = None, False
            except Refused as refusal:
                raise self._outside_the_dialect(refusal) from None
        return self._results[key]

    def _lift_theorem(self, function: Function, theorem: Function, known: Mapping[str, Any]) -> tuple[Truth, Truth]:
        """Return the condition that a theorem holds, and the condition that it raises nothing."""
        names = inspect.signature(theorem).parameters
        for name in names.keys() - known.keys():
            raise self._port.unfit(theorem, f"{theorem.__name__} takes {name}, which {function.__name__} does not have")
        try:
            value, is_defined = self._lifter.lift_partial(theorem, *(known[name] for name in names))
            is_an_equation = isinstance(value, tuple) and theorem.__module__.startswith(__package__)
            return is_the_same(*value) if is_an_equation else truth(value), is_defined
        except Undefined:
            return False, False
        except Refused as refusal:
            if self._port.has(refusal.place.file):
                raise self._outside_the_dialect(refusal) from None
            cause = refusal.reason
        except Unliftable as reason:
            cause = str(reason)
        raise self._port.unfit(function, f"the result of {function.__name__} does not fit {theorem.__name__}: {cause}")

    def _outside_the_dialect(self, refusal: Refused) -> Unfit:
        file: Path = self._port.shown(refusal.place.file)
        cause = refusal.reason
        if cause == "not in the dialect":
            cause = REMEDIES.get(refusal.construct, f"this form of {refusal.construct}")
        return Unfit(file, refusal.place.line, f"outside the dialect: {cause}")

    def _owner(self, **arguments: Value) -> Value | Provided:
        """Stand for ``owner_of``, as the induction hypothesis. The step is proved of a chain that lacks ABOVE."""
        [pointer] = map(optional, arguments.values())
        chain = pointer.value
        if not isinstance(chain, Reference) or any(ABOVE not in each.fields for _, each in chain.targets()):
            return DECLINED
        bref: Any = self._lifter.read(chain, "bref")
        is_indirect = equal(self._lifter.read(bref, "type"), BrefType.INDIRECT)
        owner = choose(is_indirect, self._lifter.read(chain, ABOVE), chain)
        return Provided(negation(pointer.none), "an attribute of None", owner)

    def _is_quorum(self, **arguments: Value) -> Value | Provided:
        return self._majority.stub(arguments, self._inputs, self._lifter)

    def _quorum(self, **arguments: Value) -> Value:
        """Stand for the reference's count of the votes. `prove induction` shows that it equals the specification."""
        return self._lifter.lift(hammer2_spec.original.decision.resolve.quorum, **arguments)


def _parameters_for(subject: Subject, function: Function) -> dict[str, str]:
    """Return the input for each parameter of a function, and so for each name that a contract of it may take."""
    return {**dict(zip(inspect.signature(function).parameters, subject.arguments, strict=False)), "result": "result"}


def _renamed(known: Mapping[str, Any], parameters: Mapping[str, str]) -> Mapping[str, Any]:
    return {parameter: known[name] for parameter, name in parameters.items()} if parameters else known
