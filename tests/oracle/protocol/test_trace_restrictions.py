"""`check` names the comparisons that a protocol trace switches off."""

import json

from click.testing import CliRunner

from hammer2_oracle.cli import main


def test_omitted_actions_and_states_are_restrictions(tmp_path):
    path = tmp_path / "trace.jsonl"
    path.write_text(json.dumps({"id": "a", "cluster": {"masters": 1, "writes": 1}, "events": [{}]}))
    words = ["check", "--accept=unanswered", str(path)]
    for one in ("--accept=no-actions", "--accept=no-states"):
        assert CliRunner().invoke(main, [*words, one]).exit_code == 3
    result = CliRunner().invoke(main, [*words, "--accept=no-actions", "--accept=no-states"])
    assert result.exit_code == 0
    assert "any action is accepted" in result.stdout.splitlines()[-1]
    assert "no state is compared" in result.stdout.splitlines()[-1]
