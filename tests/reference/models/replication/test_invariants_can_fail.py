"""No invariant is vacuous: each of its parts has a state or step that violates it.

These states are unreachable. Each is an explicit change to an idle cluster or target in which all invariants hold.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

import pytest

from hammer2_models.replication.protocol import failures, goals, inductive, invariants, model, tree, witnesses
from hammer2_models.replication.protocol.state import Client, Node, Phase, Soft, State, Sync, first_of, mixture
from hammer2_models.replication.protocol.tree import MIXED, Element, Tree
from hammer2_models.transition_system import Model
from hammer2_proofs.engines.explorer import calibration
from hammer2_proofs.replication.protocol.models import build
from hammer2_proofs.replication.protocol.runs import DEEP, STANDARD

Predicate = Callable[..., bool]
Changes = Mapping[int, Mapping[str, Any]]

# ---------------------------------------------------------------- clusters

CLUSTER: Model[Any, Any] = build(
    "protocol", {"slaves": 1, "clients": 2, "soft_masters": 1}, frozenset({"reader", "strengthened"})
)
M = CLUSTER.setup
SLAVE = 3
A, B = 1, 2
TORN = mixture(M)
READY, WRITE, ELECT, RECOVER = Phase.READY, Phase.WRITE, Phase.ELECT, Phase.RECOVER
ONE, TWO = first_of(1), first_of(2)
"""The first tids of two epochs."""


def cluster(nodes: Changes | None = None, clients: Changes | None = None, **rest: Any) -> State:  # fields
    """Return an idle cluster of three masters, a slave and client 0's session, with these changes."""

    def changed(records: Iterable[Any], changes: Changes | None) -> tuple[Any, ...]:
        return tuple(record._replace(**(changes or {}).get(i, {})) for i, record in enumerate(records))

    at_rest = (Client(phase=READY), Client())
    return State(changed([Node()] * 4, nodes), changed(at_rest, clients), **{"soft": (Soft(),), **rest})


def node(i: int, **changes: Any) -> State:  # fields
    """Change one node."""
    return cluster({i: changes})


def client(c: int, **changes: Any) -> State:  # fields
    """Change one client."""
    return cluster(clients={c: changes})


REST = cluster()
COPYING = {"sync": Sync.PASS, "eligible": False}
DISABLED = {"eligible": False}
DISCONNECTED = {"eligible": False, "connected": False}
HAS_A = {"durable_tid": 1, "durable_content": A}
RECOVERING = {"phase": RECOVER, "prior_tid": 1}
WRITING = {"phase": WRITE, "tid": 1, "content": A}
READABLE = cluster({0: {"durable_tid": 1, "durable_content": A | B}, 1: {"durable_tid": 1, "durable_content": A | B}})

STATES: dict[Predicate, list[State]] = {
    invariants.every_intact_majority_has_all_acknowledged_writes: [
        cluster(known=A),
        node(0, durable_tid=1, incomplete=True),
        node(0, durable_tid=1, durable_content=TORN),
        cluster({2: {"blank": True}}, known=A),
        cluster({0: HAS_A, 1: HAS_A, 2: {"durable_tid": 2}}, known=A),
    ],
    invariants.hard_reads_return_all_acknowledged_writes: [
        cluster(known=A),
        cluster({i: {"durable_content": TORN} for i in (0, 1)}),
        cluster({0: {"durable_tid": 2, "durable_content": A}}, known=A),
    ],
    invariants.local_reads_return_all_acknowledged_writes: [cluster(known=A)],
    invariants.nonatomic_reads_return_all_earlier_writes: [
        cluster({0: {"read": True}, 1: {"read": True}}, reading=True, read_since=A),
        cluster({0: {"read": True}, 1: {"read": True}}, reading=True, read_content=TORN),
    ],
    invariants.equal_tids_have_equal_content: [
        node(0, durable_content=A),
        node(0, volatile_content=A),
        node(0, **COPYING, snapshot_content=A),
        client(0, content=A),
        client(0, prior_content=A),
        client(1, phase=ELECT, content=A),
        client(1, phase=RECOVER, content=A),
        cluster({0: HAS_A, 1: {"durable_tid": 1}}),
        cluster({0: HAS_A, 1: {"volatile_tid": 1}}),
        cluster({0: {"volatile_tid": 1, "volatile_content": A}, 1: {"volatile_tid": 1}}),
        cluster({0: {"blank": True}, 1: HAS_A, 2: {"durable_tid": 1}}),
        cluster({0: HAS_A, 1: {**COPYING, "snapshot_tid": 1}}),
    ],
    invariants.nodes_reported_in_sync_are_up_to_date: [
        node(0, volatile_content=A),
        node(0, incomplete=True),
        node(0, blank=True),
        cluster({SLAVE: {"volatile_content": A}}, {0: WRITING}),
    ],
    invariants.partial_copies_never_appear_in_sync: [
        node(0, durable_content=TORN, incomplete=True),
        node(0, volatile_content=TORN, incomplete=True),
        node(0, durable_content=TORN, **DISABLED),
        node(SLAVE, durable_content=TORN, **DISABLED),
    ],
    invariants.the_focus_is_valid: [
        node(0, volatile_content=A),
        node(0, incomplete=True),
        cluster({0: DISABLED, 1: {"volatile_content": A}}),
        cluster({0: DISABLED, 1: DISABLED, 2: {"volatile_content": A}}),
        cluster({1: {"volatile_tid": 1}}, {0: {"tid": 1, "content": A}}),
    ],
    invariants.msynced_and_ssynced_are_accurate: [
        node(0, volatile_content=A),
        node(SLAVE, volatile_content=A),
        node(0, incomplete=True),
        # A node of the other kind, or an unreachable one, does not compensate.
        cluster({2: {"volatile_content": A}, SLAVE: DISABLED}),
        cluster({0: DISABLED, SLAVE: {"volatile_content": A}}),
        cluster({0: {"volatile_content": A}, 1: DISCONNECTED}),
    ],
    inductive.no_number_is_negative: [
        *(node(0, **{name: -1}) for name in ("promised", "durable_tid", "volatile_tid", "snapshot_tid")),
        *(client(0, **{name: -1}) for name in ("epoch", "tid", "prior_tid")),
    ],
    inductive.no_media_is_blank_or_torn: [
        node(0, blank=True),
        node(0, incomplete=True),
        node(0, media_lost=1),
        client(0, torn_evidence=True),
    ],
    inductive.memory_is_not_behind_media: [node(0, durable_tid=1)],
    inductive.write_disabled_nodes_have_no_dirty_data: [
        node(0, **DISABLED, volatile_tid=1),
        node(0, **DISABLED, volatile_content=A),
    ],
    inductive.version_epochs_do_not_exceed_the_promised_epoch: [node(0, volatile_tid=ONE)],
    inductive.session_tids_belong_to_the_session_epoch: [
        client(0, epoch=1),
        client(0, prior_tid=1),
        client(0, prior_content=A),
        client(0, phase=WRITE),
        client(1, phase=ELECT),
        client(1, phase=ELECT, epoch=1, prior_tid=ONE),
        client(1, phase=RECOVER, prior_tid=0),
        client(1, phase=RECOVER, epoch=1, tid=ONE, content=A),
    ],
    inductive.a_pass_copies_a_version_of_its_session: [
        node(0, **COPYING, owner=1),
        node(0, **COPYING, snapshot_tid=1),
        cluster({0: {**COPYING, "snapshot_tid": 1}}, {0: WRITING}),
    ],
    inductive.idle_and_ready_clients_hold_no_replies: [node(0, replies=0b01), node(0, replies=0b10)],
    inductive.sessions_have_the_highest_tid_of_their_epoch: [
        node(0, durable_tid=1),
        node(0, volatile_tid=1),
        node(0, **COPYING, snapshot_tid=1),
        client(1, phase=ELECT, prior_tid=1),
        client(1, phase=READY, tid=1),
    ],
    inductive.every_epoch_was_promised_by_a_majority: [
        node(0, durable_tid=ONE),
        node(0, volatile_tid=ONE),
        node(0, **COPYING, snapshot_tid=ONE),
        client(1, phase=ELECT, prior_tid=ONE),
        client(0, epoch=1),
    ],
    inductive.held_promises_are_genuine_and_exclusive: [
        cluster({0: {"replies": 0b10}}, {1: {"phase": ELECT, "epoch": 1}}),
        cluster({SLAVE: {"replies": 0b10, "promised": 1}}, {1: {"phase": ELECT, "epoch": 1}}),
        cluster({0: {"replies": 0b11, "promised": 1}}, {c: {"phase": ELECT, "epoch": 1} for c in (0, 1)}),
    ],
    inductive.no_epoch_can_be_won_twice: [
        cluster({0: {"durable_tid": ONE}}, {1: {"phase": ELECT, "epoch": 1}}),
        cluster({0: {**COPYING, "snapshot_tid": ONE}}, {1: {"phase": ELECT, "epoch": 1}}),
        cluster(clients={0: {"epoch": 1}, 1: {"phase": ELECT, "epoch": 1}}),
    ],
    inductive.sessions_have_distinct_epochs: [client(1, phase=READY), client(1, phase=RECOVER)],
    inductive.recovered_content_matches_every_copy: [
        client(0, phase=RECOVER, prior_content=A),
        cluster({0: {"durable_content": A}}, {0: {"phase": RECOVER, "epoch": 1, "tid": ONE}}),
        cluster(clients={c: {**RECOVERING, "tid": (ONE, TWO)[c], "prior_content": c} for c in (0, 1)}),
    ],
    inductive.the_first_version_is_empty: [
        node(0, durable_content=A),
        node(0, volatile_content=A),
        node(0, **COPYING, snapshot_content=A),
        client(1, phase=ELECT, content=A),
        client(0, content=A),
        client(0, prior_content=A),
    ],
    inductive.no_version_is_a_mixture: [
        *(node(0, **{name: TORN}) for name in ("durable_content", "volatile_content", "snapshot_content")),
        *(client(0, **{name: TORN}) for name in ("content", "prior_content")),
    ],
    inductive.finished_activities_leave_no_state: [
        *(node(0, **{name: 1}) for name in ("snapshot_tid", "snapshot_content", "pass_epoch", "owner")),
        *(client(1, **{name: 1}) for name in ("epoch", "tid", "content")),
        client(0, stale_promise=True),
        client(0, torn_evidence=True),
    ],
    inductive.disconnected_nodes_are_inactive: [
        node(0, connected=False),
        node(0, **DISCONNECTED, sync=Sync.PASS),
    ],
    inductive.passes_never_copy_an_older_version: [node(0, sync=Sync.PASS), node(0, **COPYING, durable_tid=1)],
}

STEPS: dict[Predicate, list[tuple[State, State]]] = {
    invariants.write_disabled_media_is_unchanged: [
        (node(0, **DISABLED), node(0, **DISABLED, durable_tid=1)),
        (node(0, **DISABLED), node(0, **DISABLED, durable_content=A)),
    ],
    invariants.writable_sessions_end_only_when_preempted: [
        (REST, client(0, phase=Phase.IDLE)),
        (cluster({0: DISCONNECTED}, {0: WRITING}), client(0, phase=Phase.IDLE)),
        (cluster({0: {**DISCONNECTED, "promised": 1}}, {0: WRITING}), client(0, phase=Phase.IDLE)),
    ],
    invariants.required_writes_are_fixed_when_a_read_begins: [
        (cluster(known=A), cluster(known=A, reading=True)),
        (cluster(known=A, reading=True, read_since=A), cluster(known=A, reading=True)),
    ],
    invariants.acknowledged_versions_are_nested: [
        (cluster(clients={0: WRITING}, known=B), client(0, tid=1, content=A)),
    ],
    invariants.known_writes_stay_known: [(cluster(known=A | B), cluster(known=B))],
    invariants.acknowledged_writes_become_known: [(client(0, **WRITING), client(0, tid=1, content=A))],
    invariants.writes_returned_by_a_read_become_known: [
        (READABLE, READABLE),
        (READABLE, READABLE._replace(known=A)),
        (REST, cluster(known=A)),
    ],
    invariants.writes_returned_by_a_nonatomic_read_become_known: [(cluster(read_content=A | B), cluster(known=A))],
    invariants.soft_master_writes_are_preserved: [
        (cluster(soft=(Soft(0, True),)), cluster(soft=(Soft(1, True),))),
        (cluster(soft=(Soft(0, True),)), cluster(soft=(Soft(0, False),))),
    ],
    inductive.durable_tids_never_decrease: [(node(0, durable_tid=1), REST)],
    inductive.promised_epochs_never_decrease: [(node(0, promised=1), REST)],
    inductive.disconnected_nodes_do_not_change: [
        (node(0, **DISCONNECTED), node(0, **{**DISCONNECTED, name: value}))
        for name, value in (
            *(("promised", 1), ("durable_tid", 1), ("volatile_tid", 1)),
            *(("eligible", True), ("blank", True)),
        )
    ],
}

# ---------------------------------------------------------------- targets of a resynchronization

TREE: Model[Any, Any] = build("tree", {"tids": 3}, frozenset())
DIRECTORY, LEAF = 1, 3
WRITTEN = {"tids": 1, "history": 1}
"""Write 1 touched the first leaf."""
HAS = {"tid": 1, "durable_tid": 1}
DATA = {"content": 1, "durable_content": 1}


def target(elements: Changes | None = None, **rest: Any) -> Tree:  # fields
    """Return an idle tree with these changes."""
    return Tree(tuple(Element()._replace(**(elements or {}).get(e, {})) for e in range(TREE.setup.elements)), **rest)


COPIED = {0: HAS, DIRECTORY: HAS, LEAF: {**HAS, **DATA}}
"""A target that has write 1."""
PASS = target(COPIED, **WRITTEN, syncing=True, snapshot=1, eligible=False)

TREES: dict[Predicate, list[Tree]] = {
    tree.an_unmarked_root_has_one_complete_version: [
        target({0: HAS}, **WRITTEN),
        target({0: HAS, LEAF: {"durable_content": MIXED}}, **WRITTEN),
        target({LEAF: DATA}, **WRITTEN),
    ],
    tree.certified_subtrees_are_complete: [
        target({0: HAS}, **WRITTEN),
        target({DIRECTORY: HAS}, **WRITTEN),
        target({LEAF: HAS}, **WRITTEN),
    ],
    tree.a_writable_target_is_up_to_date: [
        target({**COPIED, 0: {}}, **WRITTEN),
        target({**COPIED, LEAF: HAS}, **WRITTEN),
    ],
}
STEPS_OF_TREES: dict[Predicate, list[tuple[Tree, Tree]]] = {
    tree.a_finished_pass_is_durable: [
        (PASS, target({**COPIED, **changed}, **WRITTEN))
        for changed in (
            *({0: {"tid": 1}}, {DIRECTORY: {"tid": 1}}, {LEAF: {**HAS, "content": 1}}, {LEAF: DATA}),
            *({e: {**COPIED[e], "durable_mark": True}} for e in (0, DIRECTORY, LEAF)),
        )
    ],
    tree.losing_the_source_abandons_only_the_snapshot: [
        (PASS._replace(tids=2), target(COPIED, tids=3, history=1, astray=2)),
    ],
}

# ---------------------------------------------------------------- the examples of each invariant

OVER_ALL: Model[Any, Any] = build("calibration", {}, frozenset())
BEHIND = OVER_ALL.initial[0]._replace(committed=1)
NO_FIXED_MAJORITY = M._replace(fixed_majority=False)
"""fixed_majority is disabled, because it prevents two disjoint views from both being writable."""
SPLIT = cluster({0: {"cut": 0b10}, 1: {"cut": 0b01}, 2: {"cut": 0b01}}, {1: {"phase": READY}})

EXAMPLES: dict[Predicate, list[tuple[Any, ...]]] = {
    **{predicate: [(M, state) for state in states] for predicate, states in STATES.items()},
    **{predicate: [(M, *step) for step in steps] for predicate, steps in STEPS.items()},
    **{predicate: [(TREE.setup, state) for state in states] for predicate, states in TREES.items()},
    **{predicate: [(TREE.setup, *step) for step in steps] for predicate, steps in STEPS_OF_TREES.items()},
    invariants.writable_sessions_share_a_master: [(NO_FIXED_MAJORITY, SPLIT)],
    calibration.a_quorum_of_an_unlocked_cluster_has_what_is_committed: [(OVER_ALL.setup, BEHIND)],
}
NOT_YET: dict[Predicate, list[tuple[Any, Any]]] = {
    goals.all_nodes_are_synchronized: [
        (M, node(0, durable_tid=1)),
        (M, node(SLAVE, **DISABLED)),
        (M._replace(endless=True), node(0, volatile_tid=1)),
        (M._replace(endless=True), node(0, **DISABLED)),
        (M._replace(endless=True), node(SLAVE, **DISCONNECTED)),
    ],
    goals.all_connected_nodes_are_synchronized: [
        (M, node(0, durable_tid=1)),
        (M, node(0, **DISABLED)),
        (M, cluster({0: DISABLED, 2: DISCONNECTED})),
        (M, client(0, phase=WRITE)),
    ],
    goals.no_write_is_pending: [(M, client(0, **WRITING))],
    tree.the_target_is_in_sync: [
        (TREE.setup, target(COPIED, **WRITTEN, eligible=False)),
        (TREE.setup, target(COPIED, **WRITTEN, pending=1)),
        (TREE.setup, target({LEAF: {"content": 1}})),
    ],
}
"""For each goal, states that do not meet it."""
REGAINED = {"phase": READY, "epoch": 1, "tid": ONE}
STALLED = {0: {"phase": READY, "tid": 1, "content": A}}
ALMOST: dict[Predicate, list[State]] = {
    witnesses.a_new_session_has_a_quorum_after_a_failure: [
        REST,
        cluster({0: {"volatile_tid": ONE}, SLAVE: {"volatile_tid": ONE}}, {0: {**REGAINED, "prior_tid": ONE}}),
    ],
    witnesses.a_quorum_was_lost_and_regained: [cluster(outage=True), cluster(clients={0: {**REGAINED, "tid": 0}})],
    witnesses.a_reconnected_master_is_ahead_of_all_others: [
        node(0, durable_tid=1),
        node(0, durable_tid=1, **DISCONNECTED),
        node(SLAVE, durable_tid=1, **DISABLED),
        cluster({0: {"durable_tid": 1, **DISABLED}, 1: {"durable_tid": 1}}),
    ],
    witnesses.two_resynchronizations_at_once: [cluster({0: COPYING, 1: {"sync": Sync.OVERTAKEN}})],
    witnesses.a_resynchronization_was_overtaken_by_a_write: [node(0, **COPYING)],
    witnesses.a_replaced_master_is_back_in_sync: [
        node(0, media_lost=1, blank=True),
        node(0, media_lost=1, **DISABLED),
    ],
    witnesses.a_second_replacement_is_back_in_sync: [
        node(0, media_lost=1),
        node(0, media_lost=2, blank=True),
        node(0, media_lost=2, **DISABLED),
    ],
    witnesses.an_unacknowledged_write_survives_a_recovery: [
        client(0, **WRITING),
        cluster(clients={0: {"content": A}}, known=A),
    ],
    witnesses.two_sessions_at_once: [REST, client(1, phase=RECOVER)],
    witnesses.all_writes_are_acknowledged: [cluster(known=A)],
    witnesses.a_write_was_acknowledged_while_a_node_stalled: [
        cluster(clients=STALLED),
        cluster({i: {"volatile_tid": 1} for i in range(4)}, STALLED, known=A),
        cluster(dict.fromkeys(range(4), DISABLED), STALLED, known=A),
        cluster(clients={0: {**STALLED[0], "phase": WRITE}}, known=A),
    ],
    witnesses.a_soft_master_diverged: [
        cluster(soft=(Soft(0, True),)),
        cluster(clients={0: {"tid": 1}}),
        cluster(clients={0: {"phase": ELECT, "tid": 1}}, soft=(Soft(0, True),)),
    ],
    witnesses.a_pass_outlived_its_session: [node(0, **COPYING), node(0, **COPYING, owner=1), node(0, pass_epoch=1)],
    witnesses.a_node_is_full: [REST],
    witnesses.two_sessions_in_a_partition: [
        client(1, phase=READY),
        cluster({0: {"cut": 0b01}}, {1: {"phase": READY}}),
        cluster({0: {"cut": 0b01}, 1: {"cut": 0b10}}),
    ],
    witnesses.a_client_requests_an_epoch_below_a_promised_one: [
        client(1, phase=ELECT, epoch=1),
        cluster({0: {"promised": 1}}, {1: {"phase": ELECT, "epoch": 1}}),
        node(0, promised=2),
    ],
    failures.no_quorum_is_connected: [node(0, **DISCONNECTED), cluster({0: DISCONNECTED, SLAVE: DISCONNECTED})],
}
"""For each witness, states that lack one of its conditions."""


def models() -> Iterator[Model[Any, Any]]:
    for run in (*STANDARD, *DEEP):
        yield build(run.model, run.bounds, run.switches)


def all_invariants() -> set[Predicate]:
    """Return all explored and proved invariants."""
    steps = (
        *model.STEP_INVARIANTS,
        *model.STEPS_OF_NONATOMIC_READS,
        *model.STEPS_OF_SOFT_MASTERS,
        *model.STRENGTHENING_STEPS,
    )
    found: set[Predicate] = {*model.INVARIANTS, *model.TWO_CLIENTS, *model.NONATOMIC_READS, *model.SESSION_READS}
    found |= {*inductive.INDUCTIVE, *inductive.CONSEQUENCES, *(step.holds for step in steps)}
    for one in models():
        found |= {*one.invariants, *(step.holds for step in one.step_invariants)}
    return found


def test_every_invariant_has_a_violating_example() -> None:
    assert {predicate.__name__ for predicate in all_invariants()} == {predicate.__name__ for predicate in EXAMPLES}
    assert {*EXAMPLES} == all_invariants()
    assert all(EXAMPLES.values())


@pytest.mark.parametrize("predicate", EXAMPLES, ids=lambda predicate: predicate.__name__)
def test_examples_violate_their_invariant(predicate: Predicate) -> None:
    assert [example for example in EXAMPLES[predicate] if predicate(*example)] == []


def test_all_invariants_hold_in_an_idle_cluster() -> None:
    for predicate in STATES:
        assert predicate(M, REST), predicate.__name__
    for predicate in STEPS.keys() - {invariants.writes_returned_by_a_read_become_known}:
        assert predicate(M, REST, REST), predicate.__name__
    assert invariants.writes_returned_by_a_read_become_known(M, READABLE, READABLE._replace(known=A | B))
    for predicate in TREES:
        assert predicate(TREE.setup, target()), predicate.__name__
        assert predicate(TREE.setup, target(COPIED, **WRITTEN)), predicate.__name__
    assert tree.a_finished_pass_is_durable(TREE.setup, PASS, target(COPIED, **WRITTEN))
    for one in models():
        assert all(predicate(one.setup, state) for predicate in one.invariants for state in one.initial), one.name


def test_goals_can_be_missed_and_witnesses_are_false_initially() -> None:
    assert {*NOT_YET} == {one.goal for one in models() if one.goal}
    for goal, states in NOT_YET.items():
        assert [reached for reached in states if goal(*reached)] == [], goal.__name__
    for one in models():
        for witness in one.witnesses:
            assert not any(witness(one.setup, state) for state in one.initial), witness.__name__


def test_witness_is_false_if_one_condition_is_missing() -> None:
    assert {*ALMOST} == {witness for one in models() if one.name == "protocol" for witness in one.witnesses}
    for witness, states in ALMOST.items():
        assert [state for state in states if witness(M, state)] == [], witness.__name__
