"""The commands that replay a finding say that its defect shows, and do not say so after the repair."""

import re
import shlex

import pytest
from click.testing import CliRunner

from hammer2_models.upstream.vote.findings import FINDINGS as VOTE_FINDINGS
from hammer2_models.upstream.vote.repairs import UPSTREAM
from hammer2_oracle.cli import main
from hammer2_oracle.operations.kind import STORED
from hammer2_oracle.vote.explanation import command_line
from hammer2_spec.findings import FINDINGS

pytestmark = pytest.mark.slow
RUNS = STORED.read_text().splitlines()
REPLAY = re.compile(r"\$ (?:sed -n (\d+)p .*)?\S*hammer2-cluster ((?:check|resolve) .*)")


def output(command, stdin=None):
    return CliRunner().invoke(main, shlex.split(command), input=stdin).stdout


@pytest.mark.parametrize("number", FINDINGS)
def test_a_replay_names_its_defect(number):
    by_semantics = {}  # of a pair of calls, only one needs to be wrong
    for line, command in REPLAY.findall(output(f"findings {number}")):
        run = RUNS[int(line) - 1] if line else None
        semantics = re.search(r"--semantics \S+", command)[0]
        by_semantics[semantics] = by_semantics.get(semantics, "") + output(command, run)
        assert " shows" not in output(command.replace(semantics, "--semantics repaired"), run)
    assert by_semantics
    assert all(f"{number} shows" in shown for shown in by_semantics.values())


@pytest.mark.parametrize("number", VOTE_FINDINGS)
def test_a_replay_of_the_vote_names_its_defect(number):
    examples = VOTE_FINDINGS[number].examples.values()
    commands = REPLAY.findall("\n".join(f"$ {command_line(case, UPSTREAM)}" for case in examples))
    assert commands
    assert all(re.search(f"violates .*{number}", output(command)) for _, command in commands)


def test_another_run_under_the_name_of_a_finding_shows_no_defect():
    shown = output("check --semantics repaired,-failed_lock -", RUNS[0].replace("F09", "F10"))
    assert "1 agreed" in shown
    assert " shows" not in shown
