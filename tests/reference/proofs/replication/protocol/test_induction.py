"""The inductive invariants hold in every reachable state, are proved, and are refuted without their mechanisms."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from hammer2_models.replication.protocol.inductive import CONSEQUENCES, INDUCTIVE
from hammer2_models.replication.protocol.model import protocol
from hammer2_models.replication.protocol.soft import soft_follow
from hammer2_models.replication.protocol.state import Phase, Setup, State
from hammer2_models.transition_system import replaced
from hammer2_proofs.engines.explorer.search import indices
from hammer2_proofs.replication.protocol.induction import ACTIONS, ONLY_EXPLORED, SETUP, STEPS, Induction, obligations
from hammer2_proofs.smt.obligations import Obligation, Status, discharge

SMALL = SETUP._replace(masters=2, views=(0b11, 0b11), writes=1, elections=2, faults=1, free_epochs=False, endless=False)


@pytest.mark.long
def test_inductive_invariants_hold_in_every_reachable_state_of_a_small_cluster() -> None:
    model = protocol(SMALL)
    seen = {*model.initial}
    fresh = list(seen)
    while fresh:
        state = fresh.pop()
        for invariant in (*INDUCTIVE, *CONSEQUENCES):
            assert invariant(SMALL, state), invariant.__name__
        for action in model.actions:
            for index in indices(model, action.over):
                after = action.step(SMALL, state, *index)
                if after is None:
                    continue
                for step in STEPS:
                    assert not step.covers(action.name) or step.holds(SMALL, state, after), (action.name, step)
                if after not in seen:
                    seen.add(after)
                    fresh.append(after)
    assert len(seen) > 1_000


def test_unproved_invariants_are_listed() -> None:
    assert ONLY_EXPLORED == (
        "nonatomic reads return all earlier writes",
        "required writes are fixed when a read begins",
        "writes returned by a nonatomic read become known",
        "progress",
        "and the status of nodes where media is lost",
    )


def selected(text: str, **without: bool) -> list[Obligation]:
    def wanted(name: str) -> bool:
        return text in name

    return [obligation for obligation in obligations(wanted, SETUP._replace(**without)) if wanted(obligation.name)]  # type: ignore[arg-type]  # switches


@pytest.mark.long
@pytest.mark.parametrize(
    "text", ["Win keeps: ", "SyncFinish: ", "Heal keeps: equal tids have equal content", "so that "]
)
def test_actions_preserve_the_invariants(text: str) -> None:
    asked = selected(text)
    assert asked
    assert {discharge(obligation).status for obligation in asked} == {Status.PROVED}


@pytest.mark.long
@pytest.mark.parametrize(
    ("mechanism", "text"),
    [
        ("promise", "Promise keeps: held promises are genuine and exclusive"),
        ("never_lower", "SyncBegin keeps: passes never copy an older version"),
        ("check_predecessor", "Deliver keeps: equal tids have equal content"),
        ("epoch_in_tid", "Win keeps: session tids belong to the session epoch"),
        ("keep_old_version", "SyncBegin keeps: no media is blank or torn"),
    ],
)
def test_disabled_mechanism_refutes_an_invariant_with_a_reproducible_step(mechanism: str, text: str) -> None:
    (asked,) = selected(text, **{mechanism: False})
    result = discharge(asked)
    assert result.status is Status.REFUTED
    assert result.detail.startswith(text.partition(" ")[0].rstrip(":"))


def follow_over_its_own_writes(_m: Setup, s: State, c: int, k: int) -> State | None:
    client, soft = s.clients[c], s.soft[k]
    if client.phase not in (Phase.READY, Phase.WRITE):
        return None
    return s._replace(soft=replaced(s.soft, k, soft._replace(tid=client.tid)))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("step", "status"), [(soft_follow, Status.PROVED), (follow_over_its_own_writes, Status.REFUTED)]
)
def test_soft_master_invariant_depends_on_the_follow_guard(step: Callable[..., State | None], status: Status) -> None:
    [action] = [replace(action, step=step) for action in ACTIONS if action.name == "SoftFollow"]
    name = "SoftFollow: soft master writes are preserved"
    asked = {obligation.name: obligation for obligation in Induction(SETUP).of_action(action, name.__eq__)}
    result = discharge(asked[name])
    assert result.status is status
    assert ("written=True" in result.detail) == (status is Status.REFUTED)


@pytest.mark.slow
def test_obligation_names_are_unique() -> None:
    def nothing(_: str) -> bool:
        return False

    names = [obligation.name for obligation in obligations(nothing)]
    assert len({*names}) == len(names)
