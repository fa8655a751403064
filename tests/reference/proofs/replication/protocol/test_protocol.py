"""The protocol holds within its bounds, with pinned state counts, and fails without each mechanism."""

import ast
import inspect
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from hammer2_models.replication.protocol import model as protocol_model
from hammer2_models.replication.protocol.invariants import may_write
from hammer2_models.replication.protocol.model import DESCRIPTIONS, protocol
from hammer2_models.replication.protocol.resynchronization import target_tid
from hammer2_models.replication.protocol.state import (
    ALTERNATIVES,
    MECHANISMS,
    SEQUENCES,
    UNLIMITED,
    Phase,
    Setup,
    State,
    sequence_of,
)
from hammer2_models.transition_system import Model, replaced
from hammer2_proofs.engines.explorer.layout import Layout, alike_keys
from hammer2_proofs.engines.explorer.progress import check
from hammer2_proofs.engines.explorer.report import traces
from hammer2_proofs.engines.explorer.search import search, successors
from hammer2_proofs.replication.protocol.findings import broken_by, followed
from hammer2_proofs.replication.protocol.folding import called as calls_in
from hammer2_proofs.replication.protocol.models import build
from tests.support import naive_search

MEDIA = "every intact majority has all acknowledged writes"
READ = "hard reads return all acknowledged writes"
ONE_CONTENT = "equal tids have equal content"


def setup(*, masters: int = 3, views: tuple[int, ...] = (0b111,), **changes: object) -> Setup:
    """Return the bounds of the pinned counts, without the mechanisms that only liveness needs."""
    values: dict[str, object] = {
        "masters": masters,
        "views": views,
        "writes": 2,
        "elections": 2,
        "faults": UNLIMITED,
        "fault_epochs": UNLIMITED,
        "losses": 1,
        "endless": False,
        "reader": False,
        "rank_tids": True,
        "replacement_first": False,
        "wait_for_all": False,
        **changes,
    }
    return Setup(**values)  # type: ignore[arg-type]  # the bounds of a test


def without(bounds: Setup, mechanism: str) -> Setup:
    return bounds._replace(**{mechanism: False})  # type: ignore[arg-type]  # one of the switches


@pytest.mark.long
@pytest.mark.parametrize(
    ("bounds", "slaves", "states", "transitions", "depth"),
    [
        (setup(), 0, 1_353_654, 9_671_106, 48),
        (setup(views=(0b011, 0b110), writes=3, faults=1), 0, 483_956, 1_935_061, 47),
        (setup(masters=2, views=(0b1111,), writes=3, faults=2), 2, 1_029_182, 5_436_216, 49),
        (
            setup(masters=5, views=(0b11111,), faults=1, replacement_first=True, wait_for_all=True),
            0,
            307_684,
            1_771_649,
            47,
        ),
    ],
)
def test_repaired_protocol_holds_with_the_pinned_counts(
    bounds: Setup, slaves: int, states: int, transitions: int, depth: int
) -> None:
    found = search(protocol(bounds, slaves), symmetry=True)
    assert (found.states, found.transitions, found.depth) == (states, transitions, depth)
    assert found.complete
    assert not found.broken
    assert not found.stepped


SHORTEST_WITHOUT = {
    "restamp": {MEDIA: 20},
    "never_lower": {MEDIA: 10, READ: 10},
    "flush_before_ack": {MEDIA: 4, READ: 4},
    "read_flushed": {MEDIA: 4},
    "unique_tids": {ONE_CONTENT: 5},
    "epoch_in_tid": {ONE_CONTENT: 9},
    "check_predecessor": {ONE_CONTENT: 8},
    "blank_is_no_evidence": {MEDIA: 14},
    "record_replacement": {MEDIA: 9, READ: 9},
    "volatile_is_evidence": {MEDIA: 13},
    "fixed_majority": {MEDIA: 6},
    "keep_old_version": {MEDIA: 9},
}


@pytest.mark.long
@pytest.mark.parametrize("mechanism", SHORTEST_WITHOUT)
def test_disabled_mechanism_has_the_pinned_counterexample_with_one_client(mechanism: str) -> None:
    """The bounds are one client, two writes, two elections and unlimited faults, without the liveness mechanisms."""
    found = search(protocol(without(setup(), mechanism)), symmetry=True)
    shortest = {name: len(trace.steps) for name, trace in traces(found).items()}
    assert shortest.items() >= SHORTEST_WITHOUT[mechanism].items()
    assert min(shortest.values()) == min(SHORTEST_WITHOUT[mechanism].values())


@pytest.mark.long
@pytest.mark.parametrize(
    ("mechanism", "steps"),
    [("promise", 12), ("refuse_lower_epochs", 18), ("blank_is_no_evidence", 12), ("volatile_is_evidence", 12)],
)
def test_disabled_mechanism_has_the_pinned_counterexample_with_two_clients(mechanism: str, steps: int) -> None:
    bounds = without(setup(views=(0b111, 0b111), faults=1), mechanism)
    found = search(protocol(bounds), symmetry=True, depth=steps + 1)
    assert min(len(trace.steps) for trace in traces(found).values()) == steps


def test_every_mechanism_is_described() -> None:
    assert set(DESCRIPTIONS) == set(MECHANISMS)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("injected", "steps", "detected"),
    [
        ("flush_before_ack", 4, MEDIA),
        ("unique_tids", 5, ONE_CONTENT),
        ("stamp_last", 8, MEDIA),
    ],
    ids=["an early acknowledgement", "a reused tid", "a premature vote"],
)
def test_injected_bug_is_found(injected: str, steps: int, detected: str) -> None:
    found = search(protocol(without(setup(), injected)), symmetry=True, depth=steps + 1)
    assert len(traces(found)[detected].steps) == steps


SCENARIOS: dict[str, dict[str, object]] = {
    "partitions": {"views": (0b11, 0b11), "partitions": True},
    "free epochs": {"views": (0b11, 0b11), "free_epochs": True},
    "late finish": {"late_finish": True, "faults": 2},
    "no space": {"space": True},
    "history": {"history": True},
}


@pytest.mark.long
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_compiled_and_plain_protocol_agree_in_every_scenario(scenario: str) -> None:
    values: dict[str, object] = {"views": (0b11,), "faults": 1, **SCENARIOS[scenario]}
    bounds = setup(masters=2, writes=1, elections=1, losses=0, **values)  # type: ignore[arg-type]  # the bounds of a test
    found, expected = search(protocol(bounds), few=0), naive_search.explore(protocol(bounds))
    assert (found.states, found.hash, found.actions) == (expected.states, expected.hash, expected.actions)
    assert not found.broken
    assert not found.stepped


def reachable(model: Model[Setup, State]) -> set[State]:
    seen = {*model.initial}
    fresh = list(seen)
    while fresh:
        state = fresh.pop()
        for action in model.actions:
            for after in successors(model, action, state):
                if after not in seen:
                    seen.add(after)
                    fresh.append(after)
    return seen


@pytest.mark.long
@pytest.mark.parametrize(
    ("masters", "slaves", "changes"),
    [(3, 0, {}), (2, 2, {"elections": 0}), (3, 0, {"flush_before_ack": False}), (3, 0, {"check_predecessor": False})],
)
def test_symmetry_reduction_keeps_one_state_per_node_permutation(
    masters: int, slaves: int, changes: dict[str, object]
) -> None:
    values: dict[str, object] = {"writes": 1, "elections": 1, "faults": 1, "losses": 0, "rank_tids": False, **changes}
    nodes = masters + slaves
    model = protocol(setup(masters=masters, views=((1 << nodes) - 1,), **values), slaves)
    layout = Layout(model)
    alike = alike_keys(model, layout)
    together, apart = naive_search.explore(model, symmetry=True), naive_search.explore(model)
    assert together.states == len({layout.pack(state, alike) for state in reachable(model)}) < apart.states
    assert (together.depth, together.broken, together.reached) == (apart.depth, apart.broken, apart.reached)


@pytest.mark.slow
def test_soft_master_does_not_affect_the_protocol() -> None:
    bounds = setup(masters=2, views=(0b11,), writes=1, elections=1, faults=1, losses=0)
    plain, beside = reachable(protocol(bounds)), reachable(protocol(bounds, soft_masters=1))
    assert {state._replace(soft=()) for state in beside} == plain
    assert len(beside) > len(plain)


def follow_over_its_own_writes(_m: Setup, s: State, c: int, k: int) -> State | None:
    """Take the protocol's action without checking whether the soft master was written."""
    client, soft = s.clients[c], s.soft[k]
    if client.phase not in (Phase.READY, Phase.WRITE) or soft.tid == target_tid(client):
        return None
    return s._replace(soft=replaced(s.soft, k, soft._replace(tid=target_tid(client))))


def forget_that_it_was_written(_m: Setup, s: State, c: int, k: int) -> State | None:
    """Clear a soft master's written mark."""
    client, soft = s.clients[c], s.soft[k]
    if client.phase not in (Phase.READY, Phase.WRITE) or not soft.written:
        return None
    return s._replace(soft=replaced(s.soft, k, soft._replace(written=False)))


@pytest.mark.slow
@pytest.mark.parametrize(("injected", "steps"), [(follow_over_its_own_writes, 8), (forget_that_it_was_written, 2)])
def test_overwriting_a_written_soft_master_is_detected(injected: Callable[..., State | None], steps: int) -> None:
    model = protocol(setup(writes=1, elections=1, faults=1, losses=0), soft_masters=1)
    model = replace(
        model,
        actions=tuple(
            replace(action, step=injected) if action.name == "SoftFollow" else action for action in model.actions
        ),
    )
    broken = traces(search(model, symmetry=True))
    assert {name: len(trace.steps) for name, trace in broken.items()} == {"soft master writes are preserved": steps}


@pytest.mark.long
@pytest.mark.parametrize("symmetry", [False, True])
@pytest.mark.parametrize("rank_tids", [False, True])
def test_compiled_and_plain_protocol_agree(symmetry: bool, rank_tids: bool) -> None:
    bounds = setup(masters=2, views=(0b11,), writes=1, elections=1, faults=1, rank_tids=rank_tids)
    found, expected = (
        search(protocol(bounds), symmetry=symmetry, few=0),
        naive_search.explore(protocol(bounds), symmetry=symmetry),
    )
    assert (found.states, found.transitions, found.depth) == (expected.states, expected.transitions, expected.depth)
    assert (found.hash, found.actions) == (expected.hash, expected.actions)


def endless(**changes: bool) -> Setup:
    return setup(
        writes=1,
        elections=UNLIMITED,
        faults=1,
        endless=True,
        **{"replacement_first": True, "wait_for_all": True, **changes},  # type: ignore[arg-type]  # not the views
    )


@pytest.mark.long
def test_endless_writes_never_exhaust_an_epoch() -> None:
    found = search(build("protocol", {"elections": 1, "faults": 0, "losses": 0}, frozenset({"endless"})))
    assert found.complete
    states = [found.layout.unpack(found.words(state)) for state in range(found.states)]
    assert max(sequence_of(client.tid) for state in states for client in state.clients) < SEQUENCES - 2


@pytest.mark.slow
@pytest.mark.parametrize("rule", ["exclusive_pass", "replacement_first"])
def test_endless_writes_starve_a_node_without_a_priority_rule(rule: str) -> None:
    failures = check(search(protocol(endless(**{rule: False}))))
    assert [failure.what.partition(" fair cycles")[1] for failure in failures] == [" fair cycles"]


@pytest.mark.slow
@pytest.mark.parametrize("fair", [True, False])
def test_replaced_master_rejoins_only_if_recording_it_is_fair(
    fair: bool,
) -> None:
    model = build("protocol", {"writes": 1, "elections": UNLIMITED, "fault_epochs": 2}, frozenset())
    model = replace(
        model,
        actions=tuple(
            replace(action, fair=fair) if action.name == "BeginReplacement" else action for action in model.actions
        ),
    )
    stuck = check(search(model))
    what = "may stop before: all nodes are synchronized"
    assert [(stall.what, stall.states) for stall in stuck] == ([] if fair else [(what, 27)])
    for stall in stuck:
        state = stall.trace.steps[-1].state
        assert any(node.blank for node in state.nodes)
        assert {action.name for action in model.actions if not action.fault and successors(model, action, state)} == {
            "BeginReplacement"
        }


@pytest.mark.long
def test_ignoring_disabled_nodes_is_safe_but_cannot_recover_from_an_outage() -> None:
    bounds = setup(writes=1, faults=2, disabled_is_evidence=False)
    found = search(protocol(bounds), symmetry=True)
    assert not found.broken
    stuck = {failure.what.partition(":")[0]: failure.states for failure in check(found)}
    assert {*stuck} == {"unreachable", "may stop before"}
    assert stuck["may stop before"] <= stuck["unreachable"]


def test_split_views_switch_creates_a_partition() -> None:
    model = build("protocol", {"clients": 2, "masters": 3}, frozenset({"split-views"}))
    assert model.setup.views == (0b011, 0b110)


A_WRITE = [("Begin", [0]), ("Deliver", [0, 0]), ("Deliver", [0, 1]), ("Flush", [0]), ("Flush", [1])]
A_READ = [("ReadStart", []), ("ReadAnswer", [0]), ("ReadAnswer", [1])]


@pytest.mark.parametrize(
    ("steps", "forgets", "detected"),
    [
        ([*A_WRITE, ("Acknowledge", [0])], "the last step", "acknowledged writes become known"),
        ([*A_WRITE, ("Read", [])], "the last step", "writes returned by a read become known"),
        ([*A_WRITE, *A_READ, ("ReadEnd", [])], "the last step", "writes returned by a nonatomic read become known"),
        ([*A_WRITE, ("Acknowledge", [0]), ("Begin", [0])], "everything", "known writes stay known"),
    ],
)
def test_forgetting_a_known_write_violates_a_step_invariant(
    steps: list[tuple[str, list[int]]], forgets: str, detected: str
) -> None:
    """The invariants refer to the known writes, and would be vacuous if those were forgotten."""
    model = protocol(setup(masters=2, views=(0b11,), reader=True))
    *_, before, after = followed(model, steps)
    forgetful = after._replace(known=before.known if forgets == "the last step" else 0)
    assert broken_by(model, steps[-1][0], before, after) == set()
    assert broken_by(model, steps[-1][0], before, forgetful) == {detected}


def fields_read_by(function: Any, seen: set[object]) -> set[str]:  # any function
    """Return the fields of the setup that a function or its callees read."""
    if function in seen:
        return set()
    seen.add(function)
    tree = ast.parse(inspect.getsource(function))
    names = {node.attr for node in ast.walk(tree) if isinstance(node, ast.Attribute)} & {*Setup._fields}
    called = [function.__globals__.get(name) for name in calls_in(tree)]
    return names.union(*(fields_read_by(callee, seen) for callee in called if inspect.isfunction(callee)))


def test_invariants_depend_on_mechanisms_only_for_reads_and_quorum_size() -> None:
    """An ablation changes the nodes' behaviour. An invariant that changed with it would prove nothing."""
    predicates = (
        *protocol_model.INVARIANTS,
        *protocol_model.TWO_CLIENTS,
        *protocol_model.NONATOMIC_READS,
        *protocol_model.SESSION_READS,
        *(step.holds for step in (*protocol_model.STEP_INVARIANTS, *protocol_model.STEPS_OF_NONATOMIC_READS)),
        *(step.holds for step in protocol_model.STEPS_OF_SOFT_MASTERS),
    )
    asked = {
        function.__name__: fields_read_by(function, set()) & {*MECHANISMS, *ALTERNATIVES} for function in predicates
    }
    of_a_read = {"read_flushed", "fixed_majority", "sound_votes", "majority_tid", "eligible_votes"}
    assert {name: fields for name, fields in asked.items() if fields} == {
        "hard_reads_return_all_acknowledged_writes": of_a_read,
        "writes_returned_by_a_read_become_known": of_a_read,
        "writable_sessions_share_a_master": {"fixed_majority"},
        "writable_sessions_end_only_when_preempted": {"fixed_majority"},
    }


def two_sessions_may_write(m: Setup, s: State) -> bool:
    return may_write(m, s, 0) and may_write(m, s, 1)


@pytest.mark.slow
def test_two_sessions_can_both_write_only_without_fixed_majority() -> None:
    """The protocol is stronger than this invariant, which only matters without the majority rule."""
    bounds = setup(views=(0b011, 0b110), writes=1, elections=1, faults=1, losses=0, rank_tids=False)
    for present, steps in ((bounds, None), (without(bounds, "fixed_majority"), 7)):
        found = search(replace(protocol(present), witnesses=(two_sessions_may_write,)), symmetry=True, keep_going=True)
        broken = {name: len(trace.steps) for name, trace in traces(found).items()}
        assert broken.get("writable sessions share a master") == steps
        assert (found.reached["two sessions may write"] is None) == (steps is None)


@pytest.mark.slow
def test_io_errors_alone_reach_every_expected_action_and_witness() -> None:
    model = build("protocol", {"losses": 0, "faults": UNLIMITED}, frozenset({"faithful-clients", "steady-nodes"}))
    found = search(model, symmetry=True)
    assert (found.states, found.complete, found.broken, found.stepped) == (535, True, {}, {})
    assert all(found.actions.values())
    assert {name for name, state in found.reached.items() if state is None} == set()
    assert not found.actions.keys() & {"CrashClient", "Disconnect", "Reconnect", "LoseMedia"}
