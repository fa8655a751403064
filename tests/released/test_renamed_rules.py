"""A divergence that 0.11.0 saved keeps its verdict, although the rule that it names has been renamed."""

import sys

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from tests.support.paths import PORTS, ROOT

DIVERGENCE = ROOT / "tests/released/ef6ff98/renamed-rule.divergence.json"


@pytest.mark.parametrize(
    ("bug", "status", "output"), [("forgets", 1, "nodes_reported_in_sync_are_up_to_date"), ("", 0, "FIXED")]
)
def test_the_divergence_is_replayed(bug, status, output):
    assert "a_node_declared_synchronized_is" in DIVERGENCE.read_text()
    port = [sys.executable, str(PORTS / "small_cluster.py"), bug]
    result = CliRunner().invoke(main, ["replay", str(DIVERGENCE), "--", *port])
    assert result.exit_code == status
    assert output in result.output
