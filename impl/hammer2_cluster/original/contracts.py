"""Decorators that turn the rules of hammer2_spec.original.cluster_rules into contracts of the operations.

The original breaks many of these rules, so they are checked only when all repairs are enabled. They stay on under
``python -O``. A violation raises icontract.ViolationError, which names the operation and the rule.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final, TypeVar

import icontract

from hammer2_cluster.core.slow_contracts import compiled
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_spec.original import cluster_rules
from hammer2_spec.original.semantics import SEED, is_repaired

Operation = TypeVar("Operation", bound=Callable[..., Any])
Rule = Callable[[cluster_rules.ClusterView], bool]
Condition = Callable[..., bool]
"""icontract passes it those arguments of the operation that it names, and ``result``.

It cannot be a lambda, because CrossHair looks for the source of a lambda in a decorator.
"""

REQUIREMENTS: Final = {
    "is_locked": "a locked {}",
    "is_not_locked": "an unlocked {}",
    "is_referenced": "a referenced {}",
    "is_a_copy": "a {} that is not an inode's own",
    "has_members": "a {} with a member",
    "the_focus_can_be_written": "a {} whose focus is modified, loaded and free of errors",
    "is_unlocked_before_its_last_reference_is_dropped": "a {} that is unlocked, or has another reference",
}
"""The words that follow "requires", for each rule that serves as a precondition."""


def _obeys(on: Runner, cluster: Cluster | None, rule: Rule) -> bool:
    return not is_repaired(on.semantics) or cluster is None or rule(cluster)


def _violation(message: str) -> Callable[[], icontract.ViolationError]:
    return lambda: icontract.ViolationError(message)


def _require(
    rules: Sequence[Rule], noun: str, condition_for: Callable[[Rule], Condition], operation: Operation
) -> Operation:
    for rule in reversed(rules):
        requirement = REQUIREMENTS[rule.__name__].format(noun)
        error = _violation(f"{operation.__name__} requires {requirement}")
        contract = icontract.require(condition_for(rule), requirement, enabled=True, error=error)
        operation = compiled(contract)(operation)
    return operation


def _ensure(
    rules: Sequence[Rule], when: str, condition_for: Callable[[Rule], Condition], operation: Operation
) -> Operation:
    for rule in reversed(rules):
        sentence = " ".join((rule.__doc__ or rule.__name__).split()).removesuffix(".")
        promise = f"{when}, {sentence[0].lower()}{sentence[1:]}"
        error = _violation(f"{operation.__name__} failed to ensure: {promise}")
        contract = icontract.ensure(condition_for(rule), promise, enabled=True, error=error)
        operation = compiled(contract)(operation)
    return operation


# ---- preconditions


def cluster_must_be(*rules: Rule) -> Callable[[Operation], Operation]:
    """Require that the argument ``cluster`` obeys these rules."""

    def condition_for(rule: Rule) -> Condition:
        def holds(on: Runner, cluster: Cluster | None) -> bool:
            return _obeys(on, cluster, rule)

        return holds

    return partial(_require, rules, "cluster", condition_for)


def ocluster_must_be(*rules: Rule) -> Callable[[Operation], Operation]:
    """Require that the argument ``ocluster`` obeys these rules."""

    def condition_for(rule: Rule) -> Condition:
        def holds(on: Runner, ocluster: Cluster | None) -> bool:
            return _obeys(on, ocluster, rule)

        return holds

    return partial(_require, rules, "cluster", condition_for)


def cparent_must_be(*rules: Rule) -> Callable[[Operation], Operation]:
    """Require that the argument ``cparent`` obeys these rules."""

    def condition_for(rule: Rule) -> Condition:
        def holds(on: Runner, cparent: Cluster | None) -> bool:
            return _obeys(on, cparent, rule)

        return holds

    return partial(_require, rules, "parent", condition_for)


# ---- postconditions


def success_means(*rules: Rule) -> Callable[[Operation], Operation]:
    """Ensure that the cluster obeys these rules when the operation returns 0."""

    def condition_for(rule: Rule) -> Condition:
        def holds(on: Runner, cluster: Cluster | None, result: object) -> bool:
            return result != 0 or _obeys(on, cluster, rule)

        return holds

    return partial(_ensure, rules, "on success", condition_for)


def failure_means(*rules: Rule) -> Callable[[Operation], Operation]:
    """Ensure that the cluster obeys these rules when the operation returns an Error."""

    def condition_for(rule: Rule) -> Condition:
        def holds(on: Runner, cluster: Cluster | None, result: object) -> bool:
            return result == 0 or _obeys(on, cluster, rule)

        return holds

    return partial(_ensure, rules, "on failure", condition_for)


def a_chain_means(*rules: Rule) -> Callable[[Operation], Operation]:
    """Ensure that the cluster obeys these rules when the operation returns a chain."""

    def condition_for(rule: Rule) -> Condition:
        def holds(on: Runner, cluster: Cluster | None, result: object) -> bool:
            return result is None or _obeys(on, cluster, rule)

        return holds

    return partial(_ensure, rules, "on success", condition_for)


def leaves_a_cluster_that(*rules: Rule) -> Callable[[Operation], Operation]:
    """Ensure that the cluster obeys these rules whenever the operation returns."""

    def condition_for(rule: Rule) -> Condition:
        def holds(on: Runner, cluster: Cluster | None) -> bool:
            return _obeys(on, cluster, rule)

        return holds

    return partial(_ensure, rules, "afterwards", condition_for)


def returns_a_cluster_that(*rules: Rule) -> Callable[[Operation], Operation]:
    """Ensure that the returned cluster (or the first element of a returned tuple) obeys these rules."""

    def condition_for(rule: Rule) -> Condition:
        def holds(on: Runner, result: Any) -> bool:  # noqa: ANN401 - a cluster, or a tuple
            return _obeys(on, result[0] if isinstance(result, tuple) else result, rule)

        return holds

    return partial(_ensure, rules, "in the result", condition_for)


def returns_zero_without_repairs(operation: Operation) -> Operation:
    """Ensure that the operation returns 0 without repairs, because the original's function returns void."""

    def returns_zero(on: Runner, result: int) -> bool:
        return on.semantics != SEED or (result == 0 and type(result) is int)

    return always(returns_zero, "returns 0 without repairs, as the original is void")(operation)


def always(condition: Callable[..., bool], sentence: str) -> Callable[[Operation], Operation]:
    """Ensure a condition under all semantics, including the original's."""
    return compiled(icontract.ensure(condition, description=sentence, enabled=True))


def before(name: str, value: Callable[..., Any]) -> Callable[[Operation], Operation]:
    """Capture a value on entry, for the conditions of ``always`` to read as ``OLD.name``."""
    return compiled(icontract.snapshot(value, name=name, enabled=True))


# Released name.
void_in_the_seed = returns_zero_without_repairs
