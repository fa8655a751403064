"""The protocol model agrees with the implemented resolve on quorums, focus and synchronization."""

from collections.abc import Callable, Iterator

import pytest

from hammer2_cluster.original import resolve as implemented
from hammer2_models.replication.protocol.state import Setup, State
from hammer2_models.transition_system import Model, name_in_words
from hammer2_proofs.replication.protocol import decisions
from hammer2_spec.vocabulary import ClusterFlag
from hammer2_spec.vote.configuration import Quorum, Slot, Verdict

Changed = Callable[[Verdict], Verdict]


@pytest.fixture(scope="module")
def model() -> Model[Setup, State]:
    return decisions.Cluster("three masters and a slave", {**decisions.SMALL, "elections": 0, "slaves": 1}).model()


@pytest.fixture(scope="module")
def states(model: Model[Setup, State]) -> list[State]:
    return list(decisions.states_of(model, symmetry=True))


def compared(model: Model[Setup, State], states: list[State]) -> decisions.Comparison:
    result = decisions.Comparison()
    for state in states:
        result.look_at(model.setup, state)
    return result


@pytest.fixture
def cleared_caches() -> Iterator[None]:
    """Keep the results under an injected bug out of the caches."""
    for when in ("before", "after"):
        decisions.agreed.cache_clear()
        decisions.decided.cache_clear()
        if when == "before":
            yield


@pytest.mark.slow
def test_decision_agrees_with_the_protocol_in_every_state_of_a_small_cluster(
    model: Model[Setup, State], states: list[State]
) -> None:
    result = compared(model, states)
    assert result.refuted == {}
    assert result.states == 3_854
    assert result.met[decisions.ALLOWS]
    assert result.met[decisions.WRITES]


def through_the_last(verdict: Verdict) -> Verdict:
    return verdict._replace(focus=None if verdict.focus is None else 1)


def always(flag: ClusterFlag) -> Changed:
    return lambda verdict: verdict._replace(flags=verdict.flags | flag)


@pytest.mark.long
@pytest.mark.usefixtures("cleared_caches")
@pytest.mark.parametrize(
    ("changed", "detected"),
    [
        (through_the_last, decisions.the_focus_agrees_with_resolve),
        (always(ClusterFlag.MSYNCED), decisions.synced_flags_agree_with_resolve),
        (always(ClusterFlag.SSYNCED), decisions.synced_flags_agree_with_resolve),
        (always(ClusterFlag.WRHARD), decisions.write_access_agrees_with_resolve),
        (
            lambda verdict: verdict._replace(focus=0, flags=verdict.flags | ClusterFlag.RDHARD),
            decisions.the_read_focus_has_all_acknowledged_writes,
        ),
    ],
    ids=["another focus", "MSYNCED", "SSYNCED", "writing for all", "reading for all"],
)
def test_injected_verdict_bug_is_detected(
    model: Model[Setup, State],
    states: list[State],
    monkeypatch: pytest.MonkeyPatch,
    changed: Changed,
    detected: Callable[..., bool],
) -> None:
    correct = implemented.choose
    monkeypatch.setattr(implemented, "choose", lambda *given: changed(correct(*given)))
    assert name_in_words(detected) in compared(model, states).refuted


@pytest.mark.slow
@pytest.mark.usefixtures("cleared_caches")
def test_injected_vote_counting_bug_is_detected(
    model: Model[Setup, State], states: list[State], monkeypatch: pytest.MonkeyPatch
) -> None:
    def count_all_slots(slots: tuple[Slot, ...], *_: object) -> Quorum:
        return Quorum(max(slot.tid for slot in slots), len(slots), len(slots), True)

    monkeypatch.setattr(implemented, "quorum", count_all_slots)
    refuted = compared(model, states).refuted
    assert name_in_words(decisions.hard_reads_agree_with_resolve) in refuted
    assert name_in_words(decisions.hard_reads_agree_with_the_original_resolve) in refuted


def test_unreached_situation_is_reported() -> None:
    assert decisions.Comparison().problems == [f"never met: {name}" for name in decisions.SITUATIONS]
