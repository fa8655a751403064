"""The specification of the vote, and the tools that verify it."""

import pytest

from hammer2_models.upstream.vote.calls import Call
from hammer2_models.upstream.vote.constants import EINPROGRESS, MASTER, OK, SLAVE
from hammer2_models.upstream.vote.findings import FINDINGS, findings_of
from hammer2_models.upstream.vote.notation import parse_call, parse_run, words_of
from hammer2_models.upstream.vote.repairs import REPAIRED, UPSTREAM, parse
from hammer2_proofs.smt.obligations import Status, discharge
from hammer2_proofs.support.words import counted
from hammer2_proofs.upstream.vote.__main__ import table_errors
from hammer2_proofs.upstream.vote.cases import cases
from hammer2_proofs.upstream.vote.evaluation import PROPERTIES, answer, violated_by
from hammer2_proofs.upstream.vote.exploration import Bounds, explore, reachable
from hammer2_proofs.upstream.vote.obligations import named


@pytest.mark.parametrize("decision", PROPERTIES)
def test_each_finding_is_real_and_needs_its_repair(decision):
    refuted = [name for name in PROPERTIES[decision] if findings_of(name)]
    assert not [*table_errors(decision, refuted)]
    assert [*table_errors(decision, refuted[1:])]
    assert {finding.repair for finding in FINDINGS.values()} == set(REPAIRED._fields)


@pytest.mark.parametrize("decision", PROPERTIES)
def test_every_property_can_fail(decision):
    found = {name for name in PROPERTIES[decision] if findings_of(name)}
    for case in cases(decision, 1, 0, 1):
        for code in (OK, EINPROGRESS):

            def wrong(asked, code=code):
                return [
                    result._replace(code=code, slot_flags=(0,) * len(result.slot_flags))
                    for result in answer(asked, REPAIRED)
                ]

            found |= violated_by(case, wrong)
    assert found == set(PROPERTIES[decision])


@pytest.mark.slow
@pytest.mark.parametrize(("decision", "read"), [("check", parse_call), ("collect", parse_run)])
def test_notation_round_trips(decision, read):
    for case in cases(decision, 1, 200, 1):
        assert read(words_of(case), case.nmasters) == case


@pytest.mark.long
@pytest.mark.parametrize(
    "number", [k for k, finding in FINDINGS.items() if Call in map(type, finding.examples.values())]
)
def test_solver_finds_each_defect_of_check(number):
    finding = FINDINGS[number]
    name, call = next((name, example) for name, example in finding.examples.items() if isinstance(example, Call))
    wanted = [f"{name}, {counted(len(call.slots), 'slot')}"]
    assert discharge(*named(wanted, parse(f"-{finding.repair}"))).status is Status.REFUTED
    assert discharge(*named(wanted, REPAIRED)).status is Status.PROVED


@pytest.mark.long
@pytest.mark.parametrize("repairs", [UPSTREAM, REPAIRED])
def test_merging_states_loses_no_history(repairs):
    for bounds in (Bounds((MASTER, MASTER), 2, (1, 2), 2), Bounds((MASTER, MASTER, SLAVE), 2, (1,), 1)):
        merged, full = ([history for _, history in reachable(bounds, repairs, merge=merge)] for merge in (True, False))
        assert set(merged) == set(full)
        assert len(merged) < len(full)


@pytest.mark.slow
@pytest.mark.parametrize(("masters", "loses"), [(1, False), (2, True), (3, False), (4, True)])
def test_healthy_masters_lose_entries_if_their_number_is_even(masters, loses):
    bounds = Bounds((MASTER,) * masters, masters, (1,), 0)
    assert ("no_agreed_entry_is_lost" in explore(bounds, UPSTREAM).counterexamples) == loses
    assert not explore(bounds, parse("+wait_for_pending")).counterexamples
