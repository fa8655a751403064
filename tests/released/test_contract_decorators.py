"""The released decorators of contracts still check their rules, with all repairs only."""

from importlib import import_module

import pytest
from icontract import ViolationError

from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.sequential import Sequential
from hammer2_spec import REPAIRED, SEED
from hammer2_spec.original.cluster_rules import is_referenced


@pytest.mark.parametrize(
    ("name", "answer"),
    [
        ("cluster_must_be", 0),
        ("ocluster_must_be", 0),
        ("cparent_must_be", 0),
        ("success_means", 0),
        ("failure_means", 1),
        ("a_chain_means", 1),
        ("leaves_a_cluster_that", 0),
        ("returns_a_cluster_that", None),
    ],
)
def test_a_released_decorator_checks_its_rule(name, answer):
    @getattr(import_module("hammer2_cluster.operations.contracts"), name)(is_referenced)
    def operation(on, cluster, ocluster, cparent):  # noqa: ARG001 - the contracts read them
        return cluster if answer is None else answer

    operation(Sequential(None, REPAIRED), *[Cluster(0, refs=1)] * 3)
    operation(Sequential(None, SEED), *[Cluster(0)] * 3)
    with pytest.raises(ViolationError):
        operation(Sequential(None, REPAIRED), *[Cluster(0)] * 3)
