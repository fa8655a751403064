"""The failures that release 0.11.0 has saved for ``fuzz operations`` replay with the repairs that they had.

That release found and shrank them while it had the bug that the file names.
"""

import json
from pathlib import Path

import pytest

from hammer2_oracle.selfcheck.fuzz.examples import example_in
from hammer2_oracle.selfcheck.fuzz.machines import replay_example
from hammer2_oracle.selfcheck.fuzz.player import new_player
from hammer2_oracle.selfcheck.fuzz.record import FAILS, FIXED
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.operations.judge import Violation
from hammer2_spec.semantics import Semantics, repairs_of

SAVED = json.loads((Path(__file__).with_name("ef6ff98") / "operations.json").read_text())
FAILURES = SAVED["failures"]


@pytest.mark.parametrize(
    ("name", "repairs"), [("version=1", 46), ("as_in_the_store=True", 46), ("as_in_the_store=False", 50)]
)
def test_a_saved_run_keeps_its_repairs(name, repairs):
    begin = example_in(FAILURES[name]["token"]).steps[0]
    assert name in str(begin)
    player = new_player("operations")
    player.take(begin)
    assert repairs_of(player.machine.client.on.semantics) == Semantics._fields[:repairs]


@pytest.mark.parametrize("name", FAILURES)
def test_a_saved_run_fails_exactly_while_its_bug_is_there(name):
    token = FAILURES[name]["token"]
    assert replay_example("operations", token).result == FIXED
    with injected(Edit(*SAVED["bug"])):
        result, failed, _ = replay_example("operations", token)
        assert (result, failed.rule) == (FAILS, FAILURES[name]["rule"])
        with pytest.raises(Violation):
            exec(failed.program, {})  # noqa: S102 - our own output
