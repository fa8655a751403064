"""Each check of the enumeration notices a store that breaks its promise, also next to the cases that it excuses."""

import pytest

from hammer2_cluster.replication.errors import NoQuorumError
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.maintenance.repair import NodeReport
from hammer2_proofs.store.conditions import calls, trial
from hammer2_proofs.store.conditions.advice import Action, Advice, advice_in
from hammer2_proofs.store.conditions.blocks import block_of, damage
from hammer2_proofs.store.conditions.building import BYSTANDER, TARGET, build
from hammer2_proofs.store.conditions.calls import Call, Kind, Result
from hammer2_proofs.store.conditions.sight import Observer
from hammer2_proofs.store.conditions.states import Fault, parse
from hammer2_proofs.store.conditions.steps import Breach, BreachError, Steps

pytestmark = pytest.mark.slow

INTACT = "overwrite/target/current,current,current"
LAGGING = "overwrite/target/current,current,behind"
TWO_FULL = "overwrite/target/current,current-full,current-full"
TWO_BLANK = "overwrite/target/current,current-blank,current-blank"


def steps_in(name):
    disks, ledger = build(parse(name))
    return Steps(disks, ledger, Observer(ledger.names()))


def breach_of(take, call):
    try:
        take(call)
    except BreachError as error:
        return error.breach
    return None


def destroying(steps, name, nodes):
    def perform(_):
        for image in (steps.disks.images[node] for node in nodes):
            damage(image, block_of(image, name, Fault.INODE))
        return Result()

    return Call("destroy", Kind.REPAIR, perform)


@pytest.mark.parametrize(
    "result",
    [
        Result({TARGET: b"other"}),
        Result({TARGET: None}),
        Result(sizes={TARGET: 1}),
        Result(sizes={}, is_complete=True),
        Result(reports=(NodeReport(2, True, "", 0, 0, 0, 0, []),)),
    ],
)
def test_a_wrong_result_is_noticed(result):
    assert breach_of(steps_in(LAGGING).take, Call("lie", Kind.READ, lambda _: result)) is Breach.WRONG_ANSWER


@pytest.mark.parametrize(
    ("state", "name", "nodes", "breach"),
    [
        (INTACT, BYSTANDER, (0, 1), None),
        (INTACT, BYSTANDER, (0, 1, 2), Breach.LOSS),
        (TWO_BLANK, BYSTANDER, (0,), Breach.LOSS),
        ("overwrite/target/current,current-absent,current-absent", BYSTANDER, (0,), Breach.LOSS),
        (LAGGING, TARGET, (2,), None),
        ("overwrite/target/current-inode,current-inode,behind", TARGET, (2,), Breach.LOSS),
        ("overwrite/target/ahead-inode,current,current", TARGET, (1, 2), Breach.LOSS),
    ],
)
def test_only_a_readable_copy_or_successor_excuses_a_loss(state, name, nodes, breach):
    steps = steps_in(state)
    assert breach_of(steps.take, destroying(steps, name, nodes)) is breach


def test_content_that_was_saved_with_rescue_may_go():
    steps = steps_in(TWO_BLANK)
    steps.save_with_rescue()
    assert breach_of(steps.take, destroying(steps, BYSTANDER, [0])) is None


def test_the_user_may_remove_an_intact_file_and_advice_may_not():
    assert breach_of(steps_in(INTACT).take, calls.remove(BYSTANDER)) is None
    assert breach_of(steps_in(INTACT).take_advised_removal, calls.remove(BYSTANDER)) is not None


def test_a_refused_change_must_not_end_reads():
    steps = steps_in(INTACT)

    def perform(_):
        steps.disks.absent = {1, 2}
        raise NoQuorumError("node 1")

    assert breach_of(steps.take, Call("put", Kind.CHANGE, perform)) is Breach.ENDED_READS


@pytest.mark.parametrize(
    ("state", "call", "messages", "breaches"),
    [
        (INTACT, calls.put("a"), ["node 1 is full"], [Breach.UNAVAILABLE]),
        ("overwrite/target/current-data,current-data,current-data", calls.put("a"), ["node 1"], [Breach.UNAVAILABLE]),
        ("overwrite/target/ahead-data,current,current-full", calls.put("a"), ["node 2 is full"], []),
        ("overwrite/target/ahead-data,current,current-full", calls.put("a"), ["run resync"] * 9, [Breach.DEAD_END]),
        ("overwrite/target/ahead-data,current,current-absent", calls.put("a"), ["node 2"], [Breach.UNAVAILABLE]),
        ("overwrite/target/ahead,current-data,current-full", calls.put("a"), ["node 2"], [Breach.UNAVAILABLE]),
        (TWO_FULL, calls.put("a"), ["node 1 is full"], []),
        (TWO_FULL, calls.put("a"), ["it failed"], [Breach.VAGUE_ERROR]),
        (TWO_FULL, calls.put("a"), ["node 1 is full; run resync"] * 9, [Breach.DEAD_END]),
        (TWO_FULL, calls.put("a"), ["reconnect node 1"], [Breach.DEAD_END]),
        (TWO_FULL, calls.put("a"), ["free space on node 1's disk"], []),
        (TWO_FULL, calls.put("a"), ["free space on node 1's disk", "node 2 is full"], [Breach.DEAD_END]),
        (TWO_FULL, calls.put("a"), ["node 1 is full; save the files with rescue"] * 9, [Breach.DEAD_END]),
        (TWO_BLANK, calls.put("a"), ["node 1 is blank; save the files with rescue"] * 9, []),
        (TWO_BLANK, calls.put("a"), ["node 1 is blank; run resync"] * 9, [Breach.DEAD_END]),
        (TWO_FULL, calls.replace(0), ["free space on node 1's disk", "node 0 is needed"], []),
        (TWO_FULL, calls.replace(0), ["node 0 is needed; run resync"] * 9, [Breach.DEAD_END]),
    ],
)
def test_a_refusal_needs_a_reason_and_advice_that_helps(monkeypatch, state, call, messages, breaches):
    waiting = [*messages]

    def perform(cluster):
        if waiting:
            raise NoQuorumError(waiting.pop(0))
        return call.perform(cluster)

    monkeypatch.setattr(trial, "calls_for", lambda _: [call._replace(perform=perform)])
    assert [failure.breach for failure in trial.failures_in(parse(state))] == breaches


def test_another_exception_is_a_failure(monkeypatch):
    monkeypatch.setattr(Cluster, "listing", lambda _: 1 // 0)
    assert [failure.breach for failure in trial.failures_in(parse(INTACT))] == [Breach.CRASH]


def test_advice_concerns_the_node_that_it_names():
    assert advice_in("node 0 is absent; node 2 is full: replace it with a larger size") == [Advice(Action.ENLARGE, 2)]
    assert advice_in("node 0 is blank; replace node 1") == [Advice(Action.REPLACE, 1)]
