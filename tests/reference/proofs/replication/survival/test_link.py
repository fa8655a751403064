"""The refinement proof fails if a guard is weakened, or if the abstract protocol allows too little."""

import re
from pathlib import Path

import pytest

from hammer2_cluster.replication.state.control import Control
from hammer2_models.replication import survival as page
from hammer2_models.replication.protocol import state
from hammer2_proofs.engines.mutation.injection import Edit, injected, read_bugs
from hammer2_proofs.replication.protocol.ablations import load
from hammer2_proofs.replication.survival.ablations import MECHANISMS
from hammer2_proofs.replication.survival.link import ACTIONS, Link
from hammer2_proofs.smt.obligations import Status, discharge

BUGS = read_bugs(Path(__file__).with_name("link_bugs.toml"))


@pytest.mark.long
@pytest.mark.parametrize("name", BUGS)
def test_bug_is_refuted_and_replayed(name):
    bug = BUGS[name]
    with bug.injected():
        result = discharge(Link(3).of_action(ACTIONS[bug.check]))
    assert result.status is Status.REFUTED
    assert f"the step {bug.check}(" in result.detail
    if name == "a write adds nothing to the content":
        assert re.search(
            r"client \d: version is \d+\.\d+ \{.*\}, but \d+\.\d+ \{.+\} in the abstract protocol", result.detail
        )


def test_half_of_the_masters_is_refuted_as_a_majority():
    half = Edit(
        f"{page.__name__}:is_majority", "2 * len(masters) > len(s.masters)", "2 * len(masters) >= len(s.masters)"
    )
    with injected(half):
        assert discharge(next(Link(4).obligations())).status is Status.REFUTED


def test_majorities_must_intersect_although_they_are_counted_in_different_states():
    """In each single state these majorities intersect: the first master decides alone, or the second does."""
    moving = "(0 if s.masters[0].blank else 1) in masters"
    with injected(Edit(f"{page.__name__}:is_majority", "2 * len(masters) > len(s.masters)", moving)):
        assert discharge(next(Link(3).obligations())).status is Status.REFUTED


def test_every_mechanism_whose_removal_breaks_an_invariant_is_ablated():
    alone = [row for row in load() if len(row["without"]) == 1 and not row["instead"] and row.get("steps")]
    progress = {"disabled_is_evidence", "exclusive_pass", "replacement_first"}
    assert {row["without"][0] for row in alone} & {*state.MECHANISMS} - progress == {*MECHANISMS}


def test_promise_stays_void_when_its_master_loses_a_second_disk():
    """Otherwise both clients win epoch 2 with a promise from master 0, one from each of its first two disks."""
    control = Control([0, 0, 0], masters=3, clients=2, judged=True)

    def run(steps):
        for name, *indices in (step.split() for step in steps.split(",")):
            control.take(name, *map(int, indices))

    run("Elect 0, Promise 0 0, Promise 0 1, Win 0, Restamp 0 0, Restamp 0 1, Restamp 0 2, Flush 0, Flush 1, Ready 0")
    run("Preempt 1, Promise 1 0, LoseMedia 0")
    run("BeginReplacement 0, Deliver 0 1, Deliver 0 2, Flush 1, Flush 2, Acknowledge 0, SyncBegin 0 0, SyncFinish 0")
    run("CrashClient 0, Preempt 0, Promise 0 0, Promise 0 2, Win 0, Promise 1 1")
    assert control.state.clients[0].epoch == control.state.clients[1].epoch
    assert not control.may("Win", 1)
    run("LoseMedia 0")
    assert not control.may("Win", 1)
