"""Real runs assert the hypotheses of the proof of the votes."""

import pytest
from click.testing import CliRunner

from hammer2_models.votes.situation import Call
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.operations import extras, hypotheses
from hammer2_proofs.original.operations.lateness.__main__ import main
from hammer2_proofs.original.operations.lateness.late_programs import LATE_PROGRAMS
from hammer2_proofs.original.operations.lateness.schedules import Size, search
from hammer2_proofs.original.operations.search import Coverage

TERMS = "hammer2_models.votes.terms"


@pytest.mark.parametrize(
    ("edit", "program"),
    [
        (Edit(f"{TERMS}:_is_well_formed", "s.flags & ACCESS", "s.flags"), "lock"),
        (Edit(f"{TERMS}:is_counted", "len(masters) <= roster.nmasters", "len(masters) < roster.nmasters"), "lock"),
        (Edit(f"{TERMS}:_suits_its_call", "WITH_A_LOST_FOCUS", "()"), "edit"),
    ],
    ids=["only access flags", "a spare master", "no call with a lost focus"],
)
@pytest.mark.slow
def test_a_hypothesis_that_real_calls_break_fails_the_search_for_late_nodes(edit, program):
    with injected(edit):
        result = CliRunner().invoke(main, ["--world", "two masters", "--program", program])
    assert result.exit_code == 1
    assert hypotheses.HYPOTHESES in result.stdout


@pytest.mark.long
def test_every_kind_of_call_is_checked(monkeypatch):
    checked = set()
    monkeypatch.setattr(hypotheses, "check", lambda call, *_: checked.add(call))
    assert not [*extras.counterexamples(Coverage())]
    with hypotheses.asserting_hypotheses():
        assert not any(result.violation for result in search(Size("three masters", calls=1), LATE_PROGRAMS))
    assert set(Call) - checked == {Call.PARENT_OF_A_ROOT, Call.ATTACH}  # they are checked as PARENT and CREATE
