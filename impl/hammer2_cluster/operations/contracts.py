"""Decorators that turn the rules of hammer2_spec.cluster_rules into contracts of the operations.

The original breaks many of these rules, so they are checked only when all repairs are enabled. They stay on under
``python -O``. A violation raises icontract.ViolationError with the rule's docstring.
"""

from collections.abc import Callable
from typing import Any, TypeVar

import icontract

from hammer2_cluster.core.objects import Cluster
from hammer2_cluster.core.runner import Runner
from hammer2_cluster.core.slow_contracts import compiled
from hammer2_spec.cluster_rules import ClusterView
from hammer2_spec.semantics import SEED, is_repaired

Operation = TypeVar("Operation", bound=Callable[..., Any])
Rule = Callable[[ClusterView], bool]


def _description(rule: Callable[..., bool]) -> str:
    return " ".join((rule.__doc__ or rule.__name__).split())


def _require(condition: Callable[..., bool], sentence: str) -> Callable[[Operation], Operation]:
    return compiled(icontract.require(condition, description=sentence, enabled=True))


def _ensure(condition: Callable[..., bool], sentence: str) -> Callable[[Operation], Operation]:
    return compiled(icontract.ensure(condition, description=sentence, enabled=True))


def cluster_must_be(*rules: Rule) -> Callable[[Operation], Operation]:
    """Require that the argument ``cluster`` obeys these rules."""

    def decorate(operation: Operation) -> Operation:
        for rule in reversed(rules):

            def holds(on: Runner, cluster: Cluster | None, rule: Rule = rule) -> bool:
                return not is_repaired(on.semantics) or cluster is None or rule(cluster)

            operation = _require(holds, _description(rule))(operation)
        return operation

    return decorate


def ocluster_must_be(*rules: Rule) -> Callable[[Operation], Operation]:
    """Require that the argument ``ocluster`` obeys these rules."""

    def decorate(operation: Operation) -> Operation:
        for rule in reversed(rules):

            def holds(on: Runner, ocluster: Cluster | None, rule: Rule = rule) -> bool:
                return not is_repaired(on.semantics) or ocluster is None or rule(ocluster)

            operation = _require(holds, _description(rule))(operation)
        return operation

    return decorate


def cparent_must_be(*rules: Rule) -> Callable[[Operation], Operation]:
    """Require that the argument ``cparent`` obeys these rules."""

    def decorate(operation: Operation) -> Operation:
        for rule in reversed(rules):

            def holds(on: Runner, cparent: Cluster | None, rule: Rule = rule) -> bool:
                return not is_repaired(on.semantics) or cparent is None or rule(cparent)

            operation = _require(holds, _description(rule))(operation)
        return operation

    return decorate


def success_means(*rules: Rule) -> Callable[[Operation], Operation]:
    """Ensure that the cluster obeys these rules when the operation returns 0."""

    def decorate(operation: Operation) -> Operation:
        for rule in reversed(rules):

            def holds(on: Runner, cluster: Cluster | None, result: int, rule: Rule = rule) -> bool:
                return not is_repaired(on.semantics) or result != 0 or cluster is None or rule(cluster)

            operation = _ensure(holds, _description(rule))(operation)
        return operation

    return decorate


def failure_means(*rules: Rule) -> Callable[[Operation], Operation]:
    """Ensure that the cluster obeys these rules when the operation returns an Error."""

    def decorate(operation: Operation) -> Operation:
        for rule in reversed(rules):

            def holds(on: Runner, cluster: Cluster | None, result: int, rule: Rule = rule) -> bool:
                return not is_repaired(on.semantics) or result == 0 or cluster is None or rule(cluster)

            operation = _ensure(holds, _description(rule))(operation)
        return operation

    return decorate


def a_chain_means(*rules: Rule) -> Callable[[Operation], Operation]:
    """Ensure that the cluster obeys these rules when the operation returns a chain."""

    def decorate(operation: Operation) -> Operation:
        for rule in reversed(rules):

            def holds(on: Runner, cluster: Cluster | None, result: object, rule: Rule = rule) -> bool:
                return not is_repaired(on.semantics) or result is None or cluster is None or rule(cluster)

            operation = _ensure(holds, _description(rule))(operation)
        return operation

    return decorate


def leaves_a_cluster_that(*rules: Rule) -> Callable[[Operation], Operation]:
    """Ensure that the cluster obeys these rules whenever the operation returns."""

    def decorate(operation: Operation) -> Operation:
        for rule in reversed(rules):

            def holds(on: Runner, cluster: Cluster | None, rule: Rule = rule) -> bool:
                return not is_repaired(on.semantics) or cluster is None or rule(cluster)

            operation = _ensure(holds, _description(rule))(operation)
        return operation

    return decorate


def returns_zero_without_repairs(operation: Operation) -> Operation:
    """Ensure that the operation returns 0 without repairs, because the original's function returns void."""

    def holds(on: Runner, result: int) -> bool:
        return on.semantics != SEED or (result == 0 and type(result) is int)

    return _ensure(holds, "returns 0 without repairs, as the original is void")(operation)


def always(condition: Callable[..., bool], sentence: str) -> Callable[[Operation], Operation]:
    """Ensure a condition under all semantics, including the original's."""
    return _ensure(condition, sentence)


def before(name: str, value: Callable[..., Any]) -> Callable[[Operation], Operation]:
    """Capture a value on entry, for the conditions of ``always`` to read as ``OLD.name``."""
    return compiled(icontract.snapshot(value, name=name, enabled=True))


def returns_a_cluster_that(*rules: Rule) -> Callable[[Operation], Operation]:
    """Ensure that the returned cluster (or the first element of a returned tuple) obeys these rules."""

    def decorate(operation: Operation) -> Operation:
        for rule in reversed(rules):

            def holds(on: Runner, result: Any, rule: Rule = rule) -> bool:  # noqa: ANN401 - a cluster, or a tuple
                cluster = result[0] if isinstance(result, tuple) else result
                return not is_repaired(on.semantics) or cluster is None or rule(cluster)

            operation = _ensure(holds, _description(rule))(operation)
        return operation

    return decorate


# Released name.
void_in_the_seed = returns_zero_without_repairs
