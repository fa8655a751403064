"""The exploration of arrival orders, and the findings of the resynchronization thread."""

import lzma
import random
from functools import cache

import msgspec
import pytest

from hammer2_cluster.decision.sync.thread import synchronize
from hammer2_oracle.findings import sync
from hammer2_oracle.sync.examples import showing, stored
from hammer2_oracle.sync.records import SyncRecord
from hammer2_proofs.sync.advice import planner
from hammer2_proofs.sync.evaluation import history_of, violated
from hammer2_proofs.sync.exploration import BOUNDS, SMALL_BOUNDS
from hammer2_proofs.sync.orders import every_order
from hammer2_proofs.sync.worlds import FEW, Bounds, with_limit, worlds
from hammer2_spec.sync import properties
from hammer2_spec.sync.findings import FINDINGS, GROUPS, VOTE, findings_of, repairs_of
from hammer2_spec.sync.repairs import REPAIRED, UPSTREAM, applying
from hammer2_spec.sync.runs import Event
from tests.support.paths import ROOT


@cache
def recordings():
    with lzma.open(ROOT / "data/golden/sync-public.jsonl.xz") as file:
        return {it.id: it for it in msgspec.json.Decoder(SyncRecord).decode_lines(file.read())}


def visible(outcome):
    """Leave out the slot of the focus: equal copies are not told apart."""
    return tuple(it[:3] if it[0] == "got" else it for it in outcome.log), outcome.end, outcome.tree


@pytest.mark.parametrize("repairs", [UPSTREAM, REPAIRED], ids=["upstream", "repaired"])
def test_the_explored_orders_are_real_and_cover_random_schedules(repairs):
    draw = random.Random(1)
    for case in draw.sample([*worlds(Bounds(3, 1, FEW, 1, 0)), *worlds(Bounds(4, 0, FEW, 1, 0))], 40):
        histories = [*every_order(case, repairs)]
        assert all(visible(synchronize(it.case, repairs)) == visible(it.outcome) for it in histories)
        explored = {visible(it.outcome) for it in histories}
        for _ in range(10):
            turns = [tuple(draw.choice((0, 0, 1, 2)) for _ in case.types) for _ in range(7)]
            assert visible(synchronize(case._replace(turns=(*turns, (1,) * 4)), repairs)) in explored


@pytest.mark.parametrize("entry", sync.KIND.entries(), ids=lambda it: it.number)
def test_a_finding_is_reproduced_and_its_recording_shows_it(entry):
    finding = FINDINGS[entry.number]
    assert [*entry.problems()] == []
    assert finding.recorded is None or showing(recordings()[finding.recorded], finding)


def test_the_stored_runs_are_runs_of_the_findings():
    assert [*stored()] == [f"{number} {name}" for number, it in FINDINGS.items() for name in it.breaks]
    for label, it in stored().items():
        assert synchronize(it.case(), applying(FINDINGS[label[:3]].shown_with)) == it.outcome()


def test_the_property_table_holds_on_recorded_cases():
    cases = [with_limit(it.case()) for it in [*recordings().values()][::15] if it.k != "wide"]
    checked = [it for it in cases if all(properties.assumed(history_of(it, on)) for on in (UPSTREAM, REPAIRED))]
    assert len(checked) > len(cases) / 2
    for case in checked:
        assert not violated(case, REPAIRED)
        assert all(map(findings_of, violated(case, UPSTREAM)))


def test_no_recommended_step_harms_the_run_of_a_finding():
    plans, applied = planner((), [it.case() for it in stored().values()]), frozenset()
    for group in GROUPS:
        assert plans.regression(applied, applied | {*group}) is None
        applied |= {*group}
    assert repairs_of(applied) == REPAIRED


def test_the_repairs_of_the_vote_alone_are_not_safe_for_the_thread():
    assert planner(SMALL_BOUNDS).regression(frozenset(), frozenset({VOTE}))


def test_the_properties_that_upstream_keeps_can_fail():
    good = history_of(next(worlds(Bounds(1, 1, FEW[3:], 0, 0))), UPSTREAM)
    assert all(it(good) for it in properties.PROPERTIES)
    master, slave = good.moments[-1].nodes
    renamed = good.moments[-1]._replace(nodes=(master, slave._replace(rest=master.rest)))
    assert not properties.the_root_keeps_its_identity(good._replace(moments=(*good.moments, renamed)))
    assert not properties.current_inodes_are_not_scanned(good._replace(moments=good.moments[-1:]))
    assert not properties.a_signal_ends_the_pass(good._replace(case=good.case._replace(events=(Event("stop", 0),))))


def test_the_pages_are_up_to_date():
    import sync_findings

    assert sync_findings.PAGE.read_text(encoding="utf-8") == sync_findings.page()
    manual = (ROOT / "docs/reference/sync.md").read_text(encoding="utf-8")
    for masters, slaves, steps, faults, disturbances in BOUNDS:
        assert f"| {masters} | {slaves} | {len(steps)} | {faults} | {disturbances} |" in manual


def test_the_page_of_current_findings_lists_them_in_order():
    page = (ROOT / "docs/reference/current-findings.md").read_text(encoding="utf-8")
    rows = [line for line in page.splitlines() if line.startswith("| [S")]
    for row, (number, it) in zip(rows, FINDINGS.items(), strict=True):
        assert row.startswith(f"| [{number}]")
        assert f"| {it.title} |" in row
        assert row.endswith(f"`{it.repair}`, step {sync.step_of(it)} |")
