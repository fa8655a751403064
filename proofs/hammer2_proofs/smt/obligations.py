"""Proof obligations, and the interface to z3 and cvc5.

    for obligation in equivalence.obligations():
        result = discharge(obligation, solver="cvc5")
        print(result.status, result.seconds, obligation.name)

An obligation is proved if its hypotheses are satisfiable and imply its goal. Contradictory hypotheses make it vacuous,
which counts as a failure. A model is reported as a counterexample only after CPython has reproduced it
(``Obligation.reproduce``).

cvc5 gets the SMT-LIB text that ``script`` writes. z3 gets the same formulas directly.
"""

import math
import os
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextvars import ContextVar, copy_context
from dataclasses import dataclass, replace
from enum import Enum
from functools import cache, partial
from threading import Event
from typing import Any, Final, Literal, get_args

import z3

from hammer2_proofs.smt.fragment import outside_fragment
from hammer2_proofs.smt.values import Truth, Value, concrete, negation

Solver = Literal["z3", "cvc5"]
SOLVERS: Final[tuple[Solver, ...]] = get_args(Solver)

TIMEOUT_SECONDS: Final = 900.0
"""CPU time for one query; the hardest takes about 10 s on an idle machine."""

_LIMIT: Final = ContextVar("limit", default=math.inf)
"""The timeout of the running ``discharge``. It also limits the queries that its obligation's callbacks make."""

WORKER: Final = ThreadPoolExecutor(max_workers=1)
"""Solvers run in this thread, so that the main thread can respond to Ctrl-C."""
# A fork does not inherit that thread, and would wait for it forever.
os.register_at_fork(after_in_child=lambda: ThreadPoolExecutor.__init__(WORKER, max_workers=1))
_IS_IN_WORKER: Final = ContextVar("is_in_worker", default=False)
# The garbage collector may free a term in the main thread while the worker solves, which z3 must be told.
z3.Z3_enable_concurrent_dec_ref(z3.main_ctx().ref())

INTERRUPTED: Final = Event()
"""Set while the main thread waits for a query to stop after Ctrl-C."""

POLL_SECONDS: Final = 0.05
"""The main thread polls, because after z3 restores Python's handler a signal no longer interrupts system calls."""

SCALARS: Final = (z3.Z3_BOOL_SORT, z3.Z3_INT_SORT)

type Z3Options = tuple[tuple[str, int], ...]

MOSTLY_BOOLEAN: Final[Z3Options] = (("relevancy", 0), ("arith.solver", 2), ("arith.propagation_mode", 0))
"""Search options for large Boolean goals over comparisons and counts. With quantifiers, they can make z3 give up."""

type Read = Callable[[Value], Value]
"""Returns the Python value of a lifted value in a counterexample."""

type Wanted = Callable[[str], bool]
"""Selects obligations by name, so that the others need not be lifted."""


def anything(_name: str) -> bool:
    """Select every obligation."""
    return True


class Status(Enum):
    """The result of an obligation."""

    PROVED = "proved"
    REFUTED = "refuted"
    VACUOUS = "vacuous"
    """The hypotheses contradict each other."""
    UNDECIDED = "undecided"


class NotReproduced(Exception):
    """CPython does not reproduce a solver's counterexample, so the lifter or the solver is wrong."""


class NoAnswer(Exception):
    """The search for a counterexample that CPython can run was given up, so its obligation is undecided."""


@dataclass(frozen=True, eq=False)
class Obligation:
    """A goal that must follow from its hypotheses."""

    name: str
    hypotheses: tuple[Truth, ...]
    goal: Truth
    reproduce: Callable[[Read], str] | None = None
    """Runs a counterexample in CPython and describes it, or raises NotReproduced.

    None if there is no program to run, as for one loop iteration from an arbitrary state.
    """
    solvers: tuple[Solver, ...] = ("z3",)
    """The solvers that must prove it."""
    instance: Callable[[Truth], Truth] | None = None
    """Instantiates a quantified hypothesis on a small example. None if the hypotheses have no quantifiers."""
    refinement: tuple[Truth, ...] = ()
    """Definitions that the hypotheses abstract from. They are added only if the abstract query has a model."""
    stratified: bool = False
    """Whether the query is claimed to be in the decidable fragment of ``fragment``. ``discharge`` checks that."""
    procedure: "Ask | None" = None
    """Puts the goal's query to the solver, in place of the default for that solver."""
    lemma: str = ""
    """What it shows, if it bears the name of a property but may hold although that property is false."""
    z3_options: Z3Options = ()
    """They tune the search for a counterexample to the goal."""
    z3_tactics: tuple[str, ...] = ()
    """They rewrite the query before that search."""
    illustrate: Callable[[], str] | None = None
    """If it is refuted and has no program to run, looks for a failing run. Returns that, or an empty string."""
    inconclusive: str = ""
    """Why a model alone refutes nothing, if that is so. Only a failing run refutes it then."""
    needed_for: str = ""
    """The property that rests on it, if its name does not say so."""

    def __post_init__(self) -> None:
        if not self.solvers:
            raise ValueError(f"no solver is assigned to: {self.name}")


@dataclass(frozen=True)
class Result:
    """One solver's answer."""

    name: str
    solver: Solver
    status: Status
    seconds: float
    """CPU time."""
    detail: str = ""
    """The counterexample, or why the solver gave up."""
    lemma: str = ""
    """As in the obligation."""
    needed_for: str = ""
    """As in the obligation."""


def discharge(obligation: Obligation, solver: Solver = "z3", timeout: float = TIMEOUT_SECONDS) -> Result:
    """Check an obligation with one solver, allowing ``timeout`` CPU seconds for each query.

    That includes the queries of the search for a counterexample.
    Raises NotReproduced. On Ctrl-C, z3 stops at once and cvc5 after its current query.
    """
    outer = _LIMIT.set(min(timeout, _LIMIT.get()))
    try:
        return _illustrated(obligation, _in_worker(partial(_discharge, obligation, solver, _LIMIT.get())))
    finally:
        _LIMIT.reset(outer)


def _illustrated(obligation: Obligation, result: Result) -> Result:
    is_open = result.status is Status.UNDECIDED and bool(obligation.inconclusive)
    if (result.status is Status.REFUTED or is_open) and obligation.illustrate and (run := obligation.illustrate()):
        return replace(result, status=Status.REFUTED, detail=run)
    if result.status is Status.REFUTED and obligation.inconclusive:
        return replace(result, status=Status.UNDECIDED, detail=f"no failing run was found; {obligation.inconclusive}")
    return result


def _in_worker[Reply](query: Callable[[], Reply]) -> Reply:
    if _IS_IN_WORKER.get():  # a callback of an obligation makes a query of its own
        return query()
    context = copy_context()
    context.run(_IS_IN_WORKER.set, True)
    try:
        answer = WORKER.submit(context.run, query)
        while not answer.done():
            wait([answer], POLL_SECONDS)
        return answer.result()
    except KeyboardInterrupt:
        done = WORKER.submit(int)  # a no-op that completes when the current query has ended
        INTERRUPTED.set()
        try:
            while not done.done():
                z3.main_ctx().interrupt()
                wait([done], POLL_SECONDS)
        finally:
            INTERRUPTED.clear()
        raise


def _discharge(obligation: Obligation, solver: Solver, timeout: float) -> Result:
    started = time.process_time()

    def result(status: Status, detail: str = "") -> Result:
        seconds = time.process_time() - started
        return Result(obligation.name, solver, status, seconds, detail, obligation.lemma, obligation.needed_for)

    if obligation.stratified and (reason := outside_fragment([*obligation.hypotheses, negation(obligation.goal)])):
        return result(Status.UNDECIDED, f"outside the decidable fragment: {reason}")
    if obligation.instance is None:
        possible = _possible(tuple(map(_term, obligation.hypotheses)), solver, timeout)
    else:  # a small instance suffices to show satisfiability, and z3 can find a model for it
        possible = _possible(tuple(_term(obligation.instance(x)) for x in obligation.hypotheses), "z3", timeout)
    if possible is not True:
        return result(Status.VACUOUS) if possible is False else result(Status.UNDECIDED, f"the hypotheses: {possible}")
    if obligation.goal is True:
        return result(Status.PROVED)
    question = [*obligation.hypotheses, negation(obligation.goal)]
    tuned = None
    if solver == "z3" and (obligation.z3_options or obligation.z3_tactics):
        tuned = partial(_ask_z3, options=obligation.z3_options, tactics=obligation.z3_tactics)
    found = _ask(solver, question, timeout, obligation.procedure or tuned)
    if callable(found) and obligation.refinement:  # the model may be spurious
        question += obligation.refinement
        found = _ask(solver, question, timeout)
    if isinstance(found, str):
        return result(Status.UNDECIDED, found)
    if found is None:
        return result(Status.PROVED)
    if obligation.reproduce is None:
        return result(Status.REFUTED, f"no program to run; {_situation(question, found)}")
    try:
        return result(Status.REFUTED, obligation.reproduce(lambda x: concrete(x, found)))
    except NoAnswer as reason:
        return result(Status.UNDECIDED, f"the search for a counterexample: {reason}")


def _situation(question: Sequence[Truth], model: Callable[[z3.ExprRef], z3.ExprRef]) -> str:
    """Format the values that a counterexample gives to the query's constants."""
    ahead: list[z3.ExprRef] = [_term(condition) for condition in question]
    seen: set[int] = set()  # terms are DAGs, so a naive walk would take exponential time
    constants: dict[str, z3.ExprRef] = {}
    while ahead:
        term = ahead.pop()
        if term.get_id() not in seen:
            seen.add(term.get_id())
            ahead += [term.body()] if z3.is_quantifier(term) else term.children()
            if z3.is_const(term) and term.decl().kind() == z3.Z3_OP_UNINTERPRETED and term.sort_kind() in SCALARS:
                constants[str(term)] = term
    return ", ".join(f"{name} = {model(term)}" for name, term in sorted(constants.items()))


def find_model(conditions: Sequence[Truth]) -> "Found":
    """Ask z3 for a model of the conditions."""
    return _in_worker(partial(_ask, "z3", conditions, min(TIMEOUT_SECONDS, _LIMIT.get())))


def search(solver: z3.Solver, timeout: float, *assumptions: z3.BoolRef) -> "Found":
    """Query a caller's own solver outside ``discharge``, with the same limit on CPU time and response to Ctrl-C."""
    return _in_worker(partial(_ask, "z3", (), timeout, lambda _, seconds: _checked(solver, seconds, *assumptions)))


def check_in_time(solver: z3.Solver, *assumptions: z3.BoolRef) -> z3.CheckSatResult:
    """Query a caller's own solver within the timeout of the running ``discharge``, if any. Raises NoAnswer."""
    answer = z3.unknown

    def ask(conditions: Sequence[Truth], seconds: float) -> Found:
        nonlocal answer
        solver.set("timeout", _milliseconds(seconds))
        solver.set("ctrl_c", False)
        answer = solver.check(*conditions)
        return "gave up" if answer == z3.unknown else None

    if (reason := _in_worker(partial(_ask, "z3", assumptions, _LIMIT.get(), ask))) not in (None, "gave up"):
        raise NoAnswer(reason)
    return answer


def _milliseconds(seconds: float) -> int:
    """Convert a limit for the solvers, which count in 32 bits and take 0 for no limit."""
    return max(1, int(min(seconds * 1000, 2**32 - 1)))


@cache
def _possible(hypotheses: tuple[z3.BoolRef, ...], solver: Solver, timeout: float) -> bool | str:
    """Return whether the hypotheses are satisfiable, or why the solver gave up. Cached, because many are shared."""
    found = _ask(solver, hypotheses, timeout)
    return found if isinstance(found, str) else found is not None


def script(conditions: Iterable[Truth]) -> str:
    """Return a deterministic SMT-LIB script that asks whether the conditions are satisfiable."""
    solver = z3.Solver()
    solver.add(*map(_term, conditions))
    body = "".join(line for line in solver.to_smt2().splitlines(keepends=True) if not line.startswith(";"))
    return f"(set-logic ALL)\n{body}"


def _term(condition: Truth) -> z3.BoolRef:
    return z3.BoolVal(condition) if isinstance(condition, bool) else condition


type Found = Callable[[z3.ExprRef], z3.ExprRef] | str | None
"""A model as a function of terms, None for unsat, or the reason why the solver gave up."""
type Ask = Callable[[Sequence[Truth], float], Found]


def _ask(solver: Solver, conditions: Sequence[Truth], timeout: float, procedure: Ask | None = None) -> Found:
    """Query a solver. Solvers limit wall-clock time, so a query that was short of CPU time is repeated with more."""
    limit = timeout
    while True:
        wall = time.monotonic()
        cpu = time.process_time()
        found = (procedure or ASK[solver])(conditions, limit)
        if not isinstance(found, str) or time.monotonic() - wall < 0.9 * limit:
            return found
        if time.process_time() - cpu >= 0.9 * timeout:
            return f"no answer within {timeout:g} s"
        limit *= 2


def _ask_z3(conditions: Sequence[Truth], timeout: float, options: Z3Options = (), tactics: Sequence[str] = ()) -> Found:
    # On these goals SimpleSolver is several times faster than z3's default tactic.
    solver = z3.Then(*tactics, "smt").solver() if tactics else z3.SimpleSolver()
    for name, value in options:
        solver.set(name, value)
    solver.add(*map(_term, conditions))
    return _checked(solver, timeout)


def _checked(solver: z3.Solver, timeout: float, *assumptions: z3.BoolRef) -> Found:
    solver.set("timeout", _milliseconds(timeout))
    solver.set("ctrl_c", False)
    answer = solver.check(*assumptions)
    if answer == z3.unknown:
        reason = solver.reason_unknown()
        return f"no answer within {timeout:g} s" if reason == "canceled" else f"gave up: {reason}"
    if answer == z3.unsat:
        return None
    model = solver.model()
    return lambda term: model.eval(term, model_completion=True)


def _ask_cvc5(conditions: Sequence[Truth], timeout: float) -> Found:
    import cvc5  # noqa: PLC0415 - optional

    solver = cvc5.Solver(cvc5.TermManager())
    solver.setOption("tlimit-per", str(_milliseconds(timeout)))
    solver.setOption("incremental", "false")  # one query for each solver, so it may simplify more
    solver.setOption("produce-models", "true")
    text = script(conditions)
    if "(forall " not in text and "(exists " not in text:
        solver.setOption("decision", "internal")  # cvc5's own default for quantifier-free logics
    elif "(declare-sort " in text and " Int" not in text:
        solver.setOption("finite-model-find", "true")  # complete for the stratified fragment
    parser = cvc5.InputParser(solver)
    parser.setStringInput(cvc5.InputLanguage.SMT_LIB_2_6, text, "obligation")
    answer = None
    while not (command := parser.nextCommand()).isNull():
        answer = command.invoke(solver, parser.getSymbolManager())
    match answer.strip() if answer else "":
        case "unsat":
            return None
        case "sat":
            return _model_of_cvc5(solver, parser.getSymbolManager())
    return f"gave up: {answer}"


def _model_of_cvc5(solver: Any, symbols: Any) -> Found:  # noqa: ANN401 - cvc5 has no types
    """Convert a cvc5 model to a z3 model by copying the constants' values."""
    model = z3.Model()
    for term in symbols.getDeclaredTerms():
        value = solver.getValue(term)
        name = term.getSymbol()
        if term.getSort().isBoolean():
            model.update_value(z3.Bool(name), z3.BoolVal(value.getBooleanValue()))
        elif term.getSort().isInteger():
            model.update_value(z3.Int(name), z3.IntVal(str(value.getIntegerValue())))
    return lambda term: model.eval(term, model_completion=True)


ASK: Final[Mapping[Solver, Ask]] = {"z3": _ask_z3, "cvc5": _ask_cvc5}
