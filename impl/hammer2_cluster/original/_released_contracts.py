"""The decorators of earlier releases, in terms of ``require`` and ``ensure``. The operations no longer use them."""

import inspect
from collections.abc import Callable, Collection
from typing import Any, Final, cast

import icontract

from hammer2_cluster.core import contracts
from hammer2_cluster.core.contracts import Function as Operation
from hammer2_cluster.core.enforcement import Condition, enforced
from hammer2_cluster.original.contracts import RUNNERS_SCOPE
from hammer2_spec.original.cluster_rules import ClusterView
from hammer2_spec.original.effects.reference import the_result_is_0_without_repairs
from hammer2_spec.original.semantics import REPAIRED

Rule = Callable[[ClusterView], bool]
_ALL_REPAIRS: Final = [repair for repair, is_on in REPAIRED._asdict().items() if is_on]


def _scoped(declare: Callable[..., Any]) -> Callable[..., Any]:
    """Let the runner decide whether a contract applies, although the function is not marked as an operation."""

    def decorator(condition: Condition, description: str, needs: Collection[str] = ()) -> Callable[[Any], Any]:
        def decorate(operation: Callable[..., Any]) -> object:
            if "on" not in inspect.signature(operation).parameters:
                return declare(condition, description)(operation)
            vars(operation)["scope"] = vars(inspect.unwrap(operation))["scope"] = RUNNERS_SCOPE
            return declare(condition, description, needs=needs)(operation)

        return decorate

    return decorator


require = _scoped(contracts.require)
ensure = _scoped(contracts.ensure)


def _of_rules(declare: Callable[..., Any], condition_for: Callable[[Rule], Condition]) -> Callable[..., Any]:
    def decorator(*rules: Rule) -> Callable[[Operation], Operation]:
        def decorate(operation: Operation) -> Operation:
            for rule in reversed(rules):
                operation = declare(condition_for(rule), rule.__doc__ or rule.__name__, needs=_ALL_REPAIRS)(operation)
            return operation

        return decorate

    return decorator


def _result_obeys(rule: Rule, result: Any) -> bool:  # noqa: ANN401 - a cluster, or a tuple that begins with one
    cluster = result[0] if isinstance(result, tuple) else result
    return cluster is None or rule(cluster)


cluster_must_be = _of_rules(require, lambda rule: lambda cluster: rule(cluster))
ocluster_must_be = _of_rules(require, lambda rule: lambda ocluster: rule(ocluster))
cparent_must_be = _of_rules(require, lambda rule: lambda cparent: rule(cparent))
success_means = _of_rules(ensure, lambda rule: lambda cluster, result: result != 0 or rule(cluster))
failure_means = _of_rules(ensure, lambda rule: lambda cluster, result: result == 0 or rule(cluster))
a_chain_means = _of_rules(ensure, lambda rule: lambda cluster, result: result is None or rule(cluster))
leaves_a_cluster_that = _of_rules(ensure, lambda rule: lambda cluster: rule(cluster))
returns_a_cluster_that = _of_rules(ensure, lambda rule: lambda result: _result_obeys(rule, result))
returns_zero_without_repairs = void_in_the_seed = ensure(
    the_result_is_0_without_repairs, "the result is 0 without repairs"
)


def always(condition: Condition, sentence: str) -> Callable[[Operation], Operation]:
    """Ensure a condition under all semantics."""
    declare = icontract.ensure(condition, sentence, enabled=True)
    return lambda function: cast("Any", enforced(declare(function)))


def before(name: str, value: Condition) -> Callable[[Operation], Operation]:
    """Capture a value on entry as ``OLD.name``."""
    return icontract.snapshot(value, name=name, enabled=True)
