"""Text for people calls a set of repairs what the user has called it, while JSON keeps one name."""

import json

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.terminal.spelling import with_spelled_command


@pytest.mark.parametrize(
    ("typed", "shown", "stored"),
    [
        (None, "original", "seed"),
        ("original", "original", "seed"),
        ("seed", "seed", "seed"),
        ("original,+fresh_focus", "original,+fresh_focus", "+fresh_focus"),
    ],
)
def test_resolve_answers_with_the_users_name(typed, shown, stored):
    arguments = ["resolve", *(["--semantics", typed] if typed else []), "--nmasters", "1", "master:1"]
    assert f"semantics {shown}\n" in CliRunner().invoke(main, arguments).stdout
    assert json.loads(CliRunner().invoke(main, [*arguments, "--json"]).stdout)["semantics"] == stored


def test_only_commands_that_know_the_other_name_are_respelled():
    line = "hammer2-cluster conform --semantics {} -- ./port check --semantics seed"
    assert with_spelled_command(line.format("seed")) == line.format("original")
    explore = "hammer2-cluster explore protocol --semantics seed"
    assert with_spelled_command(explore) == explore
