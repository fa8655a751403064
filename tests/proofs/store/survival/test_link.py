"""The refinement proof fails if a guard is weakened, or if the abstract protocol allows too little."""

import re
import sys
from dataclasses import replace

import pytest

from hammer2_cluster.store.replication.state.control import Control
from hammer2_proofs.engines.smt.obligations import Status, discharge
from hammer2_proofs.store.protocol.ablations import load
from hammer2_proofs.store.survival.ablations import MECHANISMS, edited
from hammer2_proofs.store.survival.link import ACTIONS, Link
from hammer2_spec.store import survival as page
from hammer2_spec.store.protocol import failures, reading, resynchronization, sessions, state, writing

BUGS = [
    ("Win", sessions.valid_promises, "records_of(m, node)", "node.earlier_records"),
    ("Win", sessions.win, " < needed(m, s, c)", " < needed(m, s, c) - 1"),
    ("Promise", sessions.promise, "node.promised >= client.epoch", "node.promised > client.epoch"),
    ("Restamp", sessions.restamp, "node.volatile_tid != client.prior_tid or ", ""),
    ("Ready", sessions.ready, " or replies(m, s, c) < needed(m, s, c)", ""),
    ("Begin", writing.can_begin, "SEQUENCES - 2", "SEQUENCES"),
    ("Begin", writing._begin, "client.content | write", "client.content"),  # noqa: SLF001 - adds the write
    ("Begin", writing.begin, "s.begun + 1", "s.begun"),
    ("BeginReplacement", writing.begin_replacement, "c, unrecorded)", "c, 0)"),
    ("Ready", state.replies, "i < m.masters", "i != m.masters"),
    ("ReadAgain", reading.quorum_needed, "return majority(m)", "return majority(m) - 1"),
    ("Deliver", writing.deliverable, "node.promised <= client.epoch", "True"),
    ("Flush", writing._waits_for, "client.tid == s.nodes[i].volatile_tid", "True"),  # noqa: SLF001 - holds the guard
    ("Acknowledge", state.replies, "i < m.masters and ", ""),
    ("SyncBegin", resynchronization.may_admit, "client.phase != Phase.RECOVER and ", ""),
    ("Read", reading.quorum_needed, "return majority(m)", "return majority(m) - 1"),
    ("LoseMedia", failures.lose_media, "earlier_records=records_of(m, node), ", ""),
    ("LoseMedia", failures._with_stale_promise, "stale_promise=True", "stale_promise=False"),  # noqa: SLF001 - the same
    ("Deliver", page.accept, "epoch < master.promised", "epoch <= master.promised"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("name", "function", "old", "new"), BUGS, ids=[f"{bug[0]}-{bug[1].__name__}" for bug in BUGS])
def test_bug_is_refuted_and_replayed(monkeypatch, name, function, old, new):
    variant, action = edited(function, old, new), ACTIONS[name]
    monkeypatch.setattr(
        sys.modules[(action.step if function is state.replies else function).__module__], function.__name__, variant
    )
    result = discharge(Link(3).of_action(replace(action, step=variant) if action.step is function else action))
    assert result.status is Status.REFUTED
    assert f"the step {name}(" in result.detail
    if old == "client.content | write":
        assert re.search(
            r"client \d: version is \d+\.\d+ \{.*\}, but \d+\.\d+ \{.+\} in the abstract protocol", result.detail
        )


@pytest.mark.slow
def test_link_holds_for_one_master():
    assert {discharge(obligation).status for obligation in Link(1).obligations()} == {Status.PROVED}


def test_half_of_the_masters_is_refuted_as_a_majority(monkeypatch):
    monkeypatch.setattr(page, "is_majority", edited(page.is_majority, " > ", " >= "))
    assert discharge(next(Link(4).obligations())).status is Status.REFUTED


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
