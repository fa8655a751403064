"""Prove mutants of the protocol equivalent: no action differs in any state that satisfies the inductive invariants.

Each action that calls the mutated function is lifted with and without the change. z3 then searches for a state in which
they differ, with two clients, three masters, arbitrary tids, promises and partitions, and no lost media. ``INDUCTIVE``
may be assumed, because ``hammer2-cluster prove protocol`` proves it of every reachable state.
"""

import ast
import inspect
from collections.abc import Callable, Iterator
from inspect import isfunction
from itertools import starmap
from types import FunctionType
from typing import Any, Final

from hammer2_proofs.engines.mutation.mutants import Mutant, load
from hammer2_proofs.engines.smt.lift import Refused
from hammer2_proofs.engines.smt.obligations import Obligation, Status, discharge
from hammer2_proofs.engines.smt.values import Truth, conjunction, disjunction, equal, negation, same_truth
from hammer2_proofs.replication.protocol.folding import called
from hammer2_proofs.replication.protocol.induction import ACTIONS, SETUP, Induction, Step, indices, lifted
from hammer2_proofs.support.rebinding import Name, rebound
from hammer2_spec.replication.protocol import failures, reading, resynchronization, sessions, soft, state, writing
from hammer2_spec.transition_system import Action

MODULES: Final = (sessions, writing, failures, resynchronization, reading, state, soft)
TIMEOUT_SECONDS: Final = 20.0
"""The solver's limit for each action."""


def changed_by(mutant: Mutant) -> dict[Name, FunctionType]:
    """Return all functions of the protocol by module and name, rebound to call the mutant."""
    return rebound(MODULES, {(mutant.module, mutant.function): getattr(load(mutant), mutant.function)})


def runs(action: Action[Any, Any], function: Callable[..., Any]) -> bool:
    """Return whether an action calls a function, directly or indirectly."""
    waiting = [action.step]
    seen = set()
    while waiting:
        current = waiting.pop()
        if current is function:
            return True
        if current not in seen:
            seen.add(current)
            known = current.__globals__
            names = called(ast.parse(inspect.getsource(current)))
            waiting.extend(known[name] for name in names if isfunction(known.get(name)))
    return False


def same(one: Step, other: Step) -> Truth:
    """Return the condition that two steps have the same guard and result."""
    happens = same_truth(one.happens, other.happens)
    alike = disjunction(negation(one.happens), equal(one.after, other.after))
    return conjunction(happens, alike, negation(other.raises))


def obligations(mutant: Mutant, function: Callable[..., Any]) -> Iterator[Obligation]:
    """Yield the obligations that the mutant changes no action that calls the function."""
    induction = Induction(SETUP)
    functions = changed_by(mutant)
    for action in ACTIONS:
        if runs(action, function):
            step = functions[action.step.__module__, action.step.__name__]
            mutated: Action[Any, Any] = Action(action.name, step, action.over)
            pairs = [
                (lifted(SETUP, action, induction.state, arguments), lifted(SETUP, mutated, induction.state, arguments))
                for arguments in indices(action)
            ]
            yield Obligation(
                f"{action.name}: {mutant.description}", induction.before, conjunction(*starmap(same, pairs))
            )


def proved_equivalent(mutant: Mutant, function: Callable[..., Any]) -> bool:
    """Return whether the mutant is proved equivalent. False if an action differs or a proof is undecided."""
    try:
        asked = list(obligations(mutant, function))
    except (Refused, TypeError):
        return False
    return bool(asked) and all(
        discharge(obligation, timeout=TIMEOUT_SECONDS).status is Status.PROVED for obligation in asked
    )
