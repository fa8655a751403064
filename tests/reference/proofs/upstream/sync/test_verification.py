"""The exploration of arrival orders, and the findings of the resynchronization thread."""

import json
import lzma
import random
import re
from functools import cache

import msgspec
import pytest
from click.testing import CliRunner

from hammer2_cluster.upstream.sync.thread import synchronize
from hammer2_models.upstream.sync import properties
from hammer2_models.upstream.sync.assumptions import assumed, occurs_in_the_kernel
from hammer2_models.upstream.sync.definitions import chains
from hammer2_models.upstream.sync.findings import DESIGN, FINDINGS, GROUPS, PATCHES, VOTE, repairs_of
from hammer2_models.upstream.sync.repairs import REPAIRED, UPSTREAM, applying
from hammer2_models.upstream.sync.runs import Case, Event, Tree
from hammer2_oracle.cli import main
from hammer2_oracle.findings import sync
from hammer2_oracle.sync.examples import showing, stored
from hammer2_oracle.sync.records import SyncRecord
from hammer2_proofs.upstream.sync import advice
from hammer2_proofs.upstream.sync.advice import planner, problems_with
from hammer2_proofs.upstream.sync.evaluation import history_of, violated
from hammer2_proofs.upstream.sync.orders import every_order
from hammer2_proofs.upstream.sync.random_cases import numbered_case
from hammer2_proofs.upstream.sync.worlds import FEW, Bounds, with_limit, worlds
from tests.support.paths import ROOT


@cache
def recordings():
    with lzma.open(ROOT / "data/golden/sync-public.jsonl.xz") as file:
        return {record.id: record for record in msgspec.json.Decoder(SyncRecord).decode_lines(file.read())}


def visible(outcome):
    """Leave out the slot of the focus: equal copies are not told apart."""
    return tuple(entry[:3] if entry[0] == "got" else entry for entry in outcome.log), outcome.end, outcome.tree


@pytest.mark.slow
@pytest.mark.parametrize("repairs", [UPSTREAM, REPAIRED], ids=["upstream", "repaired"])
def test_the_explored_orders_are_real_and_cover_random_schedules(repairs):
    draw = random.Random(1)
    for case in draw.sample([*worlds(Bounds(3, 1, FEW, 1, 0)), *worlds(Bounds(4, 0, FEW, 1, 0))], 40):
        histories = [*every_order(case, repairs)]
        assert all(visible(synchronize(history.case, repairs)) == visible(history.outcome) for history in histories)
        explored = {visible(history.outcome) for history in histories}
        for _ in range(10):
            turns = [tuple(draw.choice((0, 0, 1, 2)) for _ in case.types) for _ in range(7)]
            assert visible(synchronize(case._replace(turns=(*turns, (1,) * 4)), repairs)) in explored


@pytest.mark.slow
@pytest.mark.parametrize("entry", sync.KIND.entries(), ids=lambda entry: entry.number)
def test_a_finding_is_reproduced_and_its_recording_shows_it(entry):
    finding = FINDINGS[entry.number]
    assert [*entry.problems()] == []
    assert finding.recorded is None or showing(recordings()[finding.recorded], finding)


def test_the_stored_runs_are_runs_of_the_findings():
    assert [*stored()] == [f"{number} {name}" for number, finding in FINDINGS.items() for name in finding.breaks]
    for label, record in stored().items():
        assert synchronize(record.case(), applying(FINDINGS[label[:3]].shown_with)) == record.outcome()


@pytest.mark.long
def test_the_advice_and_the_property_table_hold_on_recorded_cases():
    cases = [with_limit(record.case()) for record in [*recordings().values()][::50] if record.k != "wide"]
    assert sum(assumed(history_of(case, UPSTREAM)) for case in cases) > len(cases) / 2
    assert [problem for case in cases for problem in problems_with(case)] == []


@pytest.mark.slow
def test_no_recommended_step_harms_the_run_of_a_finding():
    assert [problem for record in stored().values() for problem in problems_with(record.case())] == []


def test_random_cases_expose_harmful_advice(monkeypatch):
    monkeypatch.setattr(advice, "GROUPS", (*GROUPS, (VOTE,)))
    assert any(
        problem.startswith("vote breaks") for seed in range(200) for problem in problems_with(numbered_case(seed))
    )


def test_a_safe_step_that_is_not_recommended_is_found(monkeypatch):
    monkeypatch.setattr(advice, "GROUPS", ())
    monkeypatch.setattr(advice, "PATCHES", ("resize",))
    assert advice.further_step(planner((), [record.case() for record in stored().values()])) == ("resize",)


def test_only_patches_are_recommended():
    assert {repair for group in GROUPS for repair in group} <= {*PATCHES}
    assert repairs_of([*PATCHES, *DESIGN]) == REPAIRED


def test_the_repaired_vote_lets_a_flush_certify_a_node_whose_thread_used_to_hang():
    new, old = Tree(tid=2, attr=2, children=(Tree(key=2, tid=2, embedded=1),)), Tree(tid=1, attr=1)
    case = Case(2, (6, 6, 3), 2, (new, new, old), ((1, 0, 0), (0, 0, 0), (0, 1, 0)), (Event("flush", 5),))
    steps = [repair for group in GROUPS for repair in group]
    before, after = (violated(case, repairs_of(names)) for names in (steps, [*steps, VOTE]))
    assert "the_thread_never_hangs" in before
    assert "an_equal_tid_means_equal_contents" in after - before


def test_an_entry_without_a_block_is_never_damaged_and_a_lone_master_has_no_thread():
    assert [*worlds(Bounds(1, 0, FEW, 1, 0))] == []
    damaged = [
        chain for case in worlds(Bounds(1, 1, FEW, 1, 0)) for node in case.nodes for chain in chains(node).values()
    ]
    assert {chain.bytes != 0 for chain in damaged if chain.error} == {True}


def shown(number, *options):
    return CliRunner().invoke(main, ["findings", number, *options]).stdout


@pytest.mark.slow
def test_the_findings_say_what_a_maintainer_needs():
    assert "pass the tid 0" in " ".join(shown("S02").split())
    assert "Writes must be held off" in " ".join(shown("S03").split())
    block = json.loads(shown("S02", "--json"))["examples"]["only_agreed_contents_are_written"]
    assert {node[9][0][9][0][4] for node in block["nodes"]} == {1024, 2048}
    for number, finding in FINDINGS.items():
        assert re.search(r"`hammer2_\w+` in `hammer2_\w+\.c`, lines? \d+", finding.place), number
        assert occurs_in_the_kernel(stored()[f"{number} {finding.breaks[0]}"].case())


def test_the_properties_that_upstream_keeps_can_fail():
    good = history_of(next(worlds(Bounds(1, 1, FEW[3:], 0, 0))), UPSTREAM)
    assert all(prop(good) for prop in properties.PROPERTIES)
    master, slave = good.moments[-1].nodes
    renamed = good.moments[-1]._replace(nodes=(master, slave._replace(rest=master.rest)))
    assert not properties.the_root_keeps_its_identity(good._replace(moments=(*good.moments, renamed)))
    assert not properties.a_signal_ends_the_pass(good._replace(case=good.case._replace(events=(Event("stop", 0),))))


@pytest.mark.slow
def test_the_pages_are_up_to_date():
    import sync_findings

    assert sync_findings.PAGE.read_text(encoding="utf-8") == sync_findings.page()
