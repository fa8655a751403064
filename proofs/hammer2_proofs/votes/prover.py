"""Turn a function of the plain port and a theorem about it into a question for z3."""

import inspect
import operator
from collections.abc import Callable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from typing import Any, Final, NamedTuple

from hammer2_proofs.interpreter.circuit import (
    FALSE,
    TRUE,
    Condition,
    Inquiry,
    Model,
    both,
    either,
    implies,
    plainest,
    solve,
)
from hammer2_proofs.interpreter.runs import SET_ORDER, FailingPath, Failure, Unsupported
from hammer2_proofs.interpreter.values import Value, concrete, is_object, options
from hammer2_proofs.interpreter.visits import Statement, Visits, reached
from hammer2_proofs.port.folder import Port, postconditions_of, preconditions_of
from hammer2_proofs.port.goal import Goal, GoalKind
from hammer2_proofs.smt.obligations import MOSTLY_BOOLEAN
from hammer2_proofs.votes import theorems
from hammer2_proofs.votes.arguments import Arguments
from hammer2_proofs.votes.counterexample import Function, Replay, Subject, is_equation
from hammer2_proofs.votes.interpreter import VoteInterpreter
from hammer2_proofs.votes.majority import use_the_majority

Names = dict[str, Value]

SIMPLE_SECONDS: Final = 60
"""The limit for a query that does not depend on the copy."""


class Evaluation(NamedTuple):
    """The ways in which some code can end, and its value in all other runs."""

    failing_paths: list[FailingPath]
    value: Value

    @property
    def accepts(self) -> Condition:
        """The condition that a contract is true, and raises nothing."""
        return both(self.value, *[-each.when for each in self.failing_paths])

    @property
    def unsupported(self) -> list[FailingPath]:
        """The unsupported lines that no exception precedes."""
        found: list[FailingPath] = []
        has_failed = FALSE
        for each in self.failing_paths:
            if isinstance(each, Unsupported):
                found.append(replace(each, when=both(each.when, -has_failed)))
            else:
                has_failed = either(has_failed, each.when)
        return found


def _call_instead(function: Function, interpreter: VoteInterpreter, *arguments: Value) -> Value:
    return interpreter.call(function, *arguments)


class Prover:
    """A sequence of goals about the same symbolic arguments, which ``valid`` accepts."""

    def __init__(
        self,
        port: Port,
        original: Port,
        equals: Mapping[Function, Function],
        slots: int,
        *names: str,
        valid: Function = theorems.is_any_call,
    ) -> None:
        self._port, self._original = port, original
        self._new_arguments = partial(Arguments, port, slots, names)
        self._arguments = self._new_arguments()
        self._calls: dict[object, Evaluation] = {}
        self._with_postconditions: set[Subject] = set()
        self._visits: Visits = []
        """Those of the calls. A contract is also run on results that no call returns."""
        self._of_the_lemma: tuple[Visits, list[Condition]] = [], []

        stubs: dict[Function, Function] = {
            function: partial(_call_instead, equal) for function, equal in equals.items()
        }
        if hides_parents := "child" not in names:
            owners = [theorems.owner, *(each.function("structures.owner_of") for each in (port, original))]
            stubs |= dict.fromkeys(owners, VoteInterpreter.owner)
        self._interpreter = VoteInterpreter(port, stubs, hides_parents=hides_parents)
        if "cluster" in names:
            self._interpreter.abstract_sizes(self._arguments.pfs.types)
            self._of_the_lemma = use_the_majority(self._interpreter, port, slots)

        self._valid = valid
        self._is_valid = self._holds(valid, self._arguments.by_name).accepts
        self._proved: list[Condition] = []
        if not solve([*self._arguments.ranges, self._is_valid], SIMPLE_SECONDS):
            raise AssertionError("no arguments are valid")

    # The kinds of goals

    def preconditions(self, subject: Subject) -> Iterator[Goal]:
        """Yield the goals that each precondition accepts all valid calls, and that together they accept no other."""
        function, replay = self._function_of(subject), self._replay(subject)
        names = subject.parameters(function, self._arguments.by_name)
        together = Evaluation([], TRUE)
        for condition in preconditions_of(function):
            found = self._holds(condition, names)
            together = Evaluation(together.failing_paths + found.failing_paths, both(together.value, found.value))
            yield self._goal(subject, condition, GoalKind.PRECONDITION, found, partial(replay.rejection, condition))
        for wanted in preconditions_of(self._original.function(subject.name)):
            claim = Evaluation(together.unsupported, implies(together.accepts, self._is_valid))
            own, acceptance = (
                self._namesake(function, wanted, preconditions_of),
                partial(replay.acceptance, self._valid),
            )
            yield self._goal(subject, own, GoalKind.STRENGTH, claim, acceptance, of_any_call=True)

    def postconditions(self, subject: Subject) -> Iterator[Goal]:
        """Yield a goal for each postcondition of a pure function."""
        function = self._function_of(subject)
        self._with_postconditions.add(subject)
        call = self._call(subject, {})
        names = self._with_a_result(subject, call.value.get("result"))
        for condition in postconditions_of(function):
            found = self._holds(condition, names)
            claim = Evaluation(call.failing_paths + found.failing_paths, found.value)
            yield self._goal(
                subject, condition, GoalKind.POSTCONDITION, claim, partial(self._replay(subject).breach, condition)
            )

    def strength(self, subject: Subject, result: str) -> Iterator[Goal]:
        """Yield a goal for each postcondition of the original: that of the copy implies it, for any result."""
        function, known = self._function_of(subject), self._arguments.by_name
        names = self._with_a_result(subject, known[result])
        for wanted in postconditions_of(self._original.function(subject.name)):
            own = self._namesake(function, wanted, postconditions_of)
            found, demanded = self._holds(own, names), self._holds(wanted, known | {"result": known[result]})
            is_broken = demanded._replace(value=-demanded.value).accepts
            # Where the original may raise an exception, by the order of a set, it demands nothing.
            unknown = [each for each in demanded.unsupported if each.cause != SET_ORDER]
            unknown += [replace(each, when=both(each.when, is_broken)) for each in found.unsupported]
            claim = Evaluation(unknown, -both(found.accepts, is_broken))
            weakness = partial(self._replay(subject).weakness, own, wanted, result)
            yield self._goal(subject, own, GoalKind.STRENGTH, claim, weakness)

    def theorem(self, subject: Subject, theorem: Function, **fixed: Value) -> Goal:
        """Return the goal of a theorem with some arguments fixed."""
        call = self._call(subject, fixed)
        fixed["function"] = self._function_of(subject)
        found = (
            self._holds(theorem, self._arguments.by_name | fixed | call.value) if call.value else Evaluation([], TRUE)
        )
        claim = Evaluation(call.failing_paths + found.failing_paths, found.value)
        violation = partial(self._replay(subject).violation, theorem, fixed)
        return self._goal(subject, theorem, GoalKind.REFERENCE, claim, violation)

    # The symbolic runs

    def _function_of(self, subject: Subject) -> Function:
        """Return a function that takes the arguments by position, and by the keywords that its callers use."""
        function = self._port.function(subject.name)
        signature = inspect.signature(function)
        by_position = [name for name in subject.arguments if name not in subject.keywords]
        by_keyword = {name: name for name in subject.arguments if name in subject.keywords}
        try:
            fits = signature.bind(*subject.arguments) == signature.bind(*by_position, **by_keyword)
        except TypeError:
            fits = False
        if not fits:
            raise self._port.unfit(function, f"{function.__name__} must take ({', '.join(subject.arguments)})")
        if not all(map(inspect.isfunction, preconditions_of(function) + postconditions_of(function))):
            raise self._port.unfit(
                function, f"a contract of {function.__name__} is no function; use a function or a lambda"
            )
        return function

    def _namesake(self, function: Function, wanted: Function, contracts_of: Callable[..., list[Function]]) -> Function:
        for condition in contracts_of(function):
            if condition.__name__ == wanted.__name__:
                return condition
        raise self._port.unfit(function, f"{function.__name__} lacks the contract {wanted.__name__}")

    def _outcome(self, action: Callable[[], Value], otherwise: Value) -> Evaluation:
        self._interpreter.failures = []
        found = self._interpreter.under(TRUE, action)
        return Evaluation(self._interpreter.failures, found[0][1] if found else otherwise)

    def _call(self, subject: Subject, fixed: Names) -> Evaluation:
        """Call a function, or a procedure on arguments of its own. The value has the further names of a theorem."""
        interpreter, function = self._interpreter, self._function_of(subject)
        key = subject, *[fixed.get(name, name) for name in subject.arguments]
        if key in self._calls:
            return self._calls[key]
        known = (self._new_arguments() if subject.changes else self._arguments).by_name | fixed
        arguments = tuple(known[name] for name in subject.arguments)

        def may_change(value: Value, part: str) -> bool:
            if is_object(value):
                owners = known.get("chains") or [leaf for _, leaf in options(arguments[0])]
                return part in subject.changes and any(value is each for each in owners)
            containers = {**(vars(known["pfs"]) if "pfs" in known else {}), **known}
            return any(value is containers.get(name) for name in subject.changes)

        def call() -> Names:
            with interpreter.watching(
                f"a change to something that must stay in {function.__name__}; make it in a caller", may_change
            ):
                result = interpreter.call(function, *arguments)
            return {"result": arguments if subject.changes else result, "chains_after": known.get("chains")}

        # The postconditions are goals of their own. An inner call may have other arguments, so it must show them again.
        interpreter.proved_elsewhere = {function} if subject in self._with_postconditions else set()
        interpreter.visited = []
        with interpreter.procedure() if subject.changes else nullcontext():
            self._calls[key] = self._outcome(call, {})
        interpreter.proved_elsewhere = set()
        self._visits += interpreter.visited
        return self._calls[key]

    def _with_a_result(self, subject: Subject, result: Value) -> Names:
        """Return the names of a postcondition. The call has shown whether a snapshot can fail."""
        function = self._function_of(subject)
        names = subject.parameters(function, self._arguments.by_name)
        old: Names = self._outcome(partial(self._interpreter.snapshots, function, names), {}).value
        return names | old | {"result": result}

    def _holds(self, theorem: Function, names: Names) -> Evaluation:
        interpreter = self._interpreter

        def holds() -> Condition:
            value = interpreter.evaluate(theorem, names)
            return interpreter.compare(operator.eq, *value) if is_equation(theorem) else interpreter.truth(value)

        return self._outcome(holds, FALSE)

    # The questions

    def _replay(self, subject: Subject) -> Replay:
        return Replay(self._port, subject)

    def _goal(
        self,
        subject: Subject,
        theorem: Function,
        kind: GoalKind,
        claim: Evaluation,
        replay: Callable[[Callable[[], dict[str, Any]]], str],
        *,
        of_any_call: bool = False,
    ) -> Goal:
        assumed = TRUE if of_any_call else self._is_valid
        function, sizes = self._function_of(subject), self._interpreter.sizes

        def counterexample(seconds: float) -> str | None:
            proved, failing_paths = {*self._proved}, [*claim.failing_paths, Failure(-claim.value, "", 0, "")]
            failing_paths = [each for each in failing_paths if implies(assumed, -each.when) not in proved]
            question = [*self._arguments.ranges, assumed, either(*[each.when for each in failing_paths])]
            model = solve(question, seconds, MOSTLY_BOOLEAN)  # many goals are quicker without the lemmas
            for facts in ([*self._proved, *sizes.laws], sizes.definitions):
                question += facts
                model = model and solve(question, seconds, MOSTLY_BOOLEAN)
            if model is None:
                self._proved += dict.fromkeys(implies(assumed, -each.when) for each in failing_paths)
                return None
            first = next(place for place, each in enumerate(failing_paths) if model.holds(each.when))
            failing = failing_paths[first]
            if isinstance(failing, Unsupported):
                if self._port.has(failing.file):
                    raise self._port.outside_the_dialect(failing.file, failing.line, failing.cause)
                raise self._port.unfit(
                    function, f"{function.__name__} does not fit {theorem.__name__}: {failing.cause}"
                )
            question += [failing.when, *[-each.when for each in failing_paths[:first]]]
            return replay(partial(self._values, plainest(model, question, self._arguments.wishes)))

        code = theorem.__code__
        place = f"{self._port.short_path(code.co_filename)}:{code.co_firstlineno}"
        statement = " ".join((inspect.getdoc(theorem) or "").split())
        return Goal(subject.function, theorem.__name__, statement, place, kind, counterexample, self._reached)

    def _reached(self, wanted: AbstractSet[Statement], seconds: float) -> set[Statement]:
        """Call this only after all goals are proved."""
        visits, assumed = self._of_the_lemma
        found = reached(wanted, visits, Inquiry(assumed), seconds)
        known = [*self._arguments.ranges, self._is_valid, *self._interpreter.sizes.definitions]
        return found | reached(wanted - found, self._visits, Inquiry(known), seconds)

    def _values(self, model: Model) -> dict[str, Any]:
        seen: dict[int, Value] = {}
        return {name: concrete(value, model, seen) for name, value in self._arguments.by_name.items()}
