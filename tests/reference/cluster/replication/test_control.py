"""The control state changes only by protocol actions, and renumbering keeps its tids in order."""

import pytest

from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.control import STEPS, Control, Refused
from hammer2_models.replication.protocol.state import Phase


def opened(control: Control, c: int) -> None:
    control.attempt("GiveUp", c)
    assert control.take_first(("Elect", c), ("Preempt", c))
    for i in range(3):
        control.attempt("Promise", c, i)
    control.take("Win", c)
    for i in range(3):
        control.attempt("Restamp", c, i)
        control.attempt("Flush", i)
    control.take("Ready", c)


def written(control: Control, c: int) -> None:
    assert control.take_first(("Begin", c), ("BeginAgain", c))
    for i in range(3):
        control.attempt("Deliver", c, i)
        control.attempt("Flush", i)
    control.take("Acknowledge", c)


@pytest.mark.slow
def test_renumbering_never_runs_out_and_stored_tids_only_grow() -> None:
    control = Control([7, 7, 7], 3, 2, writes=4, judged=True)
    seen = [7]
    for turn in range(30):
        opened(control, turn % 2)
        for _ in range(20 if turn % 5 == 0 else 2):
            written(control, turn % 2)
            tids = {control.now.tids[node.durable_tid] for node in control.state.nodes}
            assert len(tids) == 1
            seen += tids
    assert seen == sorted(set(seen))
    assert control.taken["BeginAgain"] > 100


def test_initial_tids_keep_their_order() -> None:
    control = Control([(3 << 32) + 7, (3 << 32) + 9, 12, None], 3, 1)
    tids = [node.durable_tid for node in control.state.nodes]
    assert [control.now.tids[tid] for tid in tids[:3]] == [(3 << 32) + 7, (3 << 32) + 9, 12]
    assert tids[2] < tids[0] < tids[1]
    assert not control.state.nodes[3].connected
    assert not any(node.eligible for node in control.state.nodes)


def test_eight_masters_with_different_epochs_can_start_a_session() -> None:
    tids = [(2 * n + 1 << 32) + n for n in range(8)]
    control = Control(tids, 8, 1, promised=[2 * n + 2 for n in range(8)], judged=True)
    control.take("Elect", 0)
    assert control.now.epochs[control.state.clients[0].epoch] > 16
    assert all(control.attempt("Promise", 0, n) for n in range(8))
    control.take("Win", 0)
    assert [control.now.tids[node.durable_tid] for node in control.state.nodes] == tids


@pytest.mark.slow
@pytest.mark.parametrize("begun", ["before all", "in an election", "in a write", "after many sessions"])
@pytest.mark.parametrize(("tid", "promised"), [(12, 0), (13, 3), ((3 << 32) + 8, 5), ((4 << 32) + 1, 2), (0, 0)])
def test_learning_a_node_late_orders_its_tid_and_changes_nothing_else(begun: str, tid: int, promised: int) -> None:
    control = Control([12, None, (3 << 32) + 7], 3, 2, promised=[3, 0, 3], judged=True)
    assert (control.knows(0), control.knows(1)) == (True, False)
    for _ in range({"before all": 0, "after many sessions": 20}.get(begun, 1)):
        opened_by_the_others(control, until=begun)
    before = [media_of(control, n) for n in (0, 2)], control.state.clients[0].phase
    control.learn(1, tid, promised)
    assert control.knows(1)
    assert ([media_of(control, n) for n in (0, 2)], control.state.clients[0].phase) == before
    assert media_of(control, 1) == (tid, max(promised, tid >> 32))
    by_media = sorted((media_of(control, n)[0], control.state.nodes[n].durable_tid) for n in range(3))
    assert by_media == sorted(by_media, key=lambda both: both[1])
    control.take("Reconnect", 1)
    assert control.take_first(("Elect", 1), ("Preempt", 1))
    assert control.now.epochs[control.state.clients[1].epoch] > max(promised, tid >> 32)
    control.take("Promise", 1, 1)
    assert control.now.tids[control.state.clients[1].prior_tid] == tid, "the node reports its own version"


def media_of(control: Control, n: int) -> tuple[int, int]:
    """Return a node's stored tid and promise according to the control state."""
    node = control.state.nodes[n]
    return control.now.tids[node.durable_tid], control.now.epochs[node.promised]


def opened_by_the_others(control: Control, *, until: str) -> None:
    """Run a session of client 0 on nodes 0 and 2, stopping at the stage ``until``."""
    c = 0
    control.attempt("GiveUp", c)
    control.attempt("CrashClient", c)
    assert control.take_first(("Elect", c), ("Preempt", c))
    if until == "in an election":
        control.take("Promise", c, 2)
        return
    for i in (0, 2):
        control.take("Promise", c, i)
    control.take("Win", c)
    behind = [i for i in (0, 2) if not control.attempt("Restamp", c, i)]
    control.attempt("Flush", 0)
    control.attempt("Flush", 2)
    for i in behind:
        control.take("SyncBegin", c, i)
        control.take("SyncFinish", i)
    control.take("Ready", c)
    assert control.take_first(("Begin", c), ("BeginAgain", c))
    if until != "in a write":
        for i in (0, 2):
            control.take("Deliver", c, i)
            control.take("Flush", i)
        control.take("Acknowledge", c)


def test_disabled_action_is_refused_and_changes_nothing() -> None:
    control = Control([1, 1, 1], 3, 1)
    before = control.state
    with pytest.raises(Refused, match="Win"):
        control.take("Win", 0)
    assert not control.attempt("Acknowledge", 0)
    assert control.state is before
    assert not control.taken


def test_control_state_is_read_only() -> None:
    control = Control([1, 1, 1], 3, 1)
    with pytest.raises(AttributeError):
        control.state = control.state  # type: ignore[misc]  # what must fail
    with pytest.raises(AttributeError):
        control.state.nodes[0].eligible = True  # type: ignore[misc]  # what must fail
    assert control.state.clients[0].phase is Phase.IDLE


def test_every_action_of_the_store_has_a_name():
    assert set(Action) == set(STEPS)
