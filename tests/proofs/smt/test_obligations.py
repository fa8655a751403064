"""Solver results: proved, refuted, vacuous and undecided. Only a real proof counts as proved."""

import os
import signal
import threading
import time

import cvc5
import pytest
import z3

from hammer2_proofs.smt.obligations import (
    SOLVERS,
    NotReproduced,
    Obligation,
    Read,
    Solver,
    Status,
    check_in_time,
    discharge,
    script,
)
from hammer2_proofs.smt.regressions import witness
from hammer2_proofs.smt.values import Bits, Optional, Truth, negation

X, Y = z3.Ints("x y")
P = z3.Bool("p")
BETWEEN = (X > 0, X < 10)


def asked(goal: Truth, *hypotheses: Truth) -> Obligation:
    return Obligation("named", hypotheses, goal, lambda read: f"x is {read(X)}")


def hard_obligation() -> Obligation:
    """Return a pigeonhole problem that the solvers cannot finish."""
    holes, pigeons = 11, 12
    sits = [[z3.Bool(f"sits {i} {j}") for j in range(holes)] for i in range(pigeons)]
    somewhere = [z3.Or(*row) for row in sits]
    alone = [
        z3.Or(z3.Not(sits[i][j]), z3.Not(sits[k][j])) for i in range(pigeons) for k in range(i) for j in range(holes)
    ]
    return asked(z3.Not(z3.And(*somewhere, *alone)), X > 0)


@pytest.mark.parametrize("solver", SOLVERS)
def test_valid_goal_is_proved(solver: Solver) -> None:
    result = discharge(asked(X * 2 < 20, *BETWEEN), solver)
    assert (result.name, result.solver, result.status, result.detail) == ("named", solver, Status.PROVED, "")
    assert result.seconds >= 0


@pytest.mark.parametrize("solver", SOLVERS)
def test_invalid_goal_is_refuted_with_a_counterexample(solver: Solver) -> None:
    result = discharge(asked(X != 7, *BETWEEN), solver)
    assert (result.status, result.detail) == (Status.REFUTED, "x is 7")


@pytest.mark.parametrize("solver", SOLVERS)
@pytest.mark.parametrize("goal", [True, False, X > 0, P])
def test_contradictory_hypotheses_are_vacuous(solver: Solver, goal: Truth) -> None:
    assert discharge(asked(goal, X > 3, X < 3), solver).status is Status.VACUOUS
    assert discharge(asked(goal, False), solver).status is Status.VACUOUS


@pytest.mark.parametrize("solver", SOLVERS)
def test_constants_are_goals_and_hypotheses_too(solver: Solver) -> None:
    assert discharge(asked(True, True), solver).status is Status.PROVED
    assert discharge(asked(False), solver).status is Status.REFUTED


@pytest.mark.slow
@pytest.mark.parametrize("solver", SOLVERS)
def test_solver_that_gives_up_is_undecided(solver: Solver) -> None:
    result = discharge(hard_obligation(), solver, timeout=0.3)
    assert result.status is Status.UNDECIDED
    assert result.detail


@pytest.mark.slow
@pytest.mark.parametrize("solver", SOLVERS)
def test_hypotheses_that_the_solver_cannot_decide_are_undecided(solver: Solver) -> None:
    hard = hard_obligation()
    assert isinstance(hard.goal, z3.BoolRef)
    result = discharge(Obligation("named", (z3.Not(hard.goal),), True), solver, timeout=0.3)
    assert result.status is Status.UNDECIDED
    assert "hypotheses" in result.detail


@pytest.mark.parametrize("solver", SOLVERS)
def test_counterexample_that_python_cannot_reproduce_raises(solver: Solver) -> None:
    def deny(read: Read) -> str:
        raise NotReproduced(f"x = {read(X)} is fine")

    with pytest.raises(NotReproduced, match="x = 7 is fine"):
        discharge(Obligation("named", BETWEEN, X != 7, deny), solver)


@pytest.mark.parametrize("solver", SOLVERS)
def test_counterexamples_give_every_kind_of_value(solver: Solver) -> None:
    flags = Bits({0: P, 3: z3.Bool("q")})
    maybe = Optional(z3.Bool("none"), Y)
    whole = (X, P, flags, maybe, (X, maybe), 5, None)
    denied = z3.Not(z3.And(X == -(2**70), P, z3.Bool("q"), z3.Bool("none")))
    result = discharge(Obligation("named", (), denied, lambda read: repr(read(whole))), solver)
    assert result.detail == repr((-(2**70), True, 9, None, (-(2**70), None), 5, None))


@pytest.mark.parametrize("solver", SOLVERS)
def test_unconstrained_variable_gets_a_default_value(solver: Solver) -> None:
    result = discharge(Obligation("named", (), P, lambda read: repr(read((P, Y)))), solver)
    assert result.detail == "(False, 0)"


@pytest.mark.slow
@pytest.mark.parametrize(("way", "seconds"), [("discharge", 0.01), ("discharge", 0.5), ("own", 0.1), ("witness", 0.1)])
def test_ctrl_c_ends_a_proof(way: str, seconds: float) -> None:
    question = hard_obligation()
    refutation = z3.And(*question.hypotheses, negation(question.goal))
    solver = z3.SimpleSolver()
    solver.add(refutation)
    ways = {
        "discharge": lambda: discharge(question, "z3", timeout=60),
        "own": lambda: check_in_time(solver),
        "witness": lambda: witness(refutation),
    }
    timer = threading.Timer(seconds, os.kill, (os.getpid(), signal.SIGINT))

    def prove() -> None:
        timer.start()  # inside pytest.raises, or an early signal would end the whole test session
        ways[way]()

    started = time.process_time()
    with pytest.raises(KeyboardInterrupt):
        prove()
    assert time.process_time() - started < 30


def test_script_is_deterministic_and_accepted_by_cvc5() -> None:
    text = script([X > 0, z3.Not(P), z3.Int("a b") == X, True])
    assert text == script([X > 0, z3.Not(P), z3.Int("a b") == X, True])
    assert text.startswith("(set-logic ALL)\n")
    assert text.rstrip().endswith("(check-sat)")
    solver = cvc5.Solver(cvc5.TermManager())
    parser = cvc5.InputParser(solver)
    parser.setStringInput(cvc5.InputLanguage.SMT_LIB_2_6, text, "script")
    output = ""
    while not (command := parser.nextCommand()).isNull():
        output += command.invoke(solver, parser.getSymbolManager())
    assert output.strip() == "sat"


def test_spurious_model_of_an_abstraction_is_not_a_counterexample():
    x, twice = z3.Ints("x twice")
    exact = (twice == 2 * x,)
    assert discharge(Obligation("even", (), twice != 1, refinement=exact)).status is Status.PROVED
    refuted = discharge(Obligation("not six", (), twice != 6, lambda read: str(read(x)), refinement=exact))
    assert (refuted.status, refuted.detail) == (Status.REFUTED, "3")


@pytest.mark.parametrize(("solver", "status"), [("z3", Status.UNDECIDED), ("cvc5", Status.PROVED)])
def test_the_options_for_z3_reach_z3_and_replace_no_other_solver(solver: Solver, status: Status) -> None:
    obligation = Obligation("named", (*BETWEEN, Y > X), Y > 1, z3_options=(("rlimit", 1),))
    assert discharge(obligation, solver).status is status


@pytest.mark.slow
@pytest.mark.parametrize("solver", SOLVERS)
def test_a_timeout_below_a_millisecond_is_still_a_limit(solver: Solver) -> None:
    assert discharge(Obligation("named", (), hard_obligation().goal), solver, 0.0001).status is Status.UNDECIDED


@pytest.mark.slow
def test_a_search_for_a_counterexample_that_runs_out_of_time_is_undecided() -> None:
    solver = z3.SimpleSolver()
    solver.add(z3.Not(hard_obligation().goal))
    result = discharge(Obligation("named", (), False, lambda _: str(check_in_time(solver))), timeout=0.2)
    assert (result.status, "counterexample" in result.detail) == (Status.UNDECIDED, True)
