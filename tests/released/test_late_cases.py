"""The released runs with one late node still check the operations."""

import pytest

from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.operations import programs, search
from hammer2_spec.original.semantics import REPAIRED_2

WORLD = {"three masters": programs.WORLDS["three masters"]}


def violations(program):
    return [*search.search(search.late_cases({"it": program}, WORLD), REPAIRED_2, 0, search.Coverage())]


@pytest.mark.slow
@pytest.mark.parametrize("write", ["create", "move", "rename", "resize", "delete", "scan"])
def test_the_released_programs_pass(write):
    assert violations(programs.scan_on_while_a_node_is_late if write == "scan" else programs.overtaken(write)) == []


def test_they_find_a_write_that_skips_a_late_member():
    with injected(Edit("hammer2_cluster.original.membership:_usable", "set(cluster.late())", "set()")):
        assert violations(programs.overtaken("create"))
