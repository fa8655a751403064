"""Text for people calls a set of repairs what the user has called it, while JSON keeps one name."""

import json

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.terminal.spelling import with_spelled_command
from hammer2_spec import Semantics
from tests.support.optional_packages import needs_packages


@pytest.mark.parametrize(
    ("typed", "shown", "stored"),
    [
        (None, "repaired", ",".join(f"+{name}" for name in Semantics._fields)),
        ("original", "original", "seed"),
        ("seed", "seed", "seed"),
        ("original,+fresh_focus", "original,+fresh_focus", "+fresh_focus"),
    ],
)
def test_resolve_answers_with_the_users_name(typed, shown, stored):
    arguments = ["resolve", *(["--semantics", typed] if typed else []), "--nmasters", "1", "master:1"]
    assert f"semantics {shown}\n" in CliRunner().invoke(main, arguments).stdout
    assert json.loads(CliRunner().invoke(main, [*arguments, "--json"]).stdout)["semantics"] == stored


def test_the_arguments_of_a_port_are_not_respelled():
    line = "hammer2-cluster conform --semantics {} -- ./port check --semantics seed"
    assert with_spelled_command(line.format("seed")) == line.format("original")


@pytest.mark.slow
def test_explore_knows_the_original_by_both_names():
    needs_packages("llvmlite")
    arguments = ["explore", "tree", "--tids", "2", "--depth", "10", "--json", "--semantics"]
    old, new = (CliRunner().invoke(main, [*arguments, name]) for name in ("seed", "original"))
    assert old.exit_code == new.exit_code == 1
    assert json.loads(old.stdout)["states"] == json.loads(new.stdout)["states"]
