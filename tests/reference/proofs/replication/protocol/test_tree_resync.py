"""Resynchronization below the root: the mark prevents a current tid from hiding a stale leaf."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from hammer2_models.replication.protocol.tree import MECHANISMS, Tree, TreeSetup, certified
from hammer2_models.replication.protocol.tree_model import DESCRIPTIONS
from hammer2_models.transition_system import Model
from hammer2_proofs.engines.explorer.progress import check
from hammer2_proofs.engines.explorer.report import traces
from hammer2_proofs.engines.explorer.search import search
from hammer2_proofs.replication.protocol.models import build
from tests.support import naive_search

WHOLE = "an unmarked root has one complete version"
CERTIFIED = "certified subtrees are complete"
ENDED = "a finished pass is durable"


def tree(tids: int, *without: str) -> Model[TreeSetup, Tree]:
    return build("tree", {"tids": tids}, frozenset(f"without-{name}" for name in without))


def with_step(
    model: Model[TreeSetup, Tree], name: str, step: Callable[[TreeSetup, Tree], Tree | None]
) -> Model[TreeSetup, Tree]:
    return replace(
        model, actions=tuple(replace(action, step=step) if action.name == name else action for action in model.actions)
    )


@pytest.mark.slow
def test_tree_resync_is_safe_and_live() -> None:
    found = search(tree(2))
    assert (found.states, found.transitions, found.depth) == (265_883, 1_001_940, 31)
    assert not traces(found)
    assert not found.never
    assert check(found) == []


def without_action(model: Model[TreeSetup, Tree], name: str) -> Model[TreeSetup, Tree]:
    return replace(model, actions=tuple(action for action in model.actions if action.name != name))


@pytest.mark.slow
def test_partly_copied_abandoned_write_requires_a_lost_source() -> None:
    assert search(without_action(tree(2), "LoseSource")).never == ["an abandoned write was partly copied"]


def lose_source_after_a_later_write(m: TreeSetup, s: Tree) -> Tree | None:
    if not s.syncing or s.snapshot == 0 or s.astray != 0 or s.tids >= m.most_tids:
        return None
    return s._replace(tids=s.tids + 1, astray=s.tids, syncing=False, snapshot=0, copying=0)


def test_losing_a_write_after_the_snapshot_is_detected_with_three_tids() -> None:
    found = search(with_step(tree(3), "LoseSource", lose_source_after_a_later_write))
    assert {name: [step.action for step in trace.steps] for name, trace in traces(found).items()} == {
        "losing the source abandons only the snapshot": ["Write", "Crash", "BeginPass", "Write", "LoseSource"]
    }


@pytest.mark.long
def test_compiled_and_plain_tree_agree() -> None:
    found, expected = search(tree(1), few=0), naive_search.explore(tree(1))
    assert (found.states, found.hash, found.actions) == (expected.states, expected.hash, expected.actions)
    assert (found.states, found.depth) == (4_333, 23)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("without", "broken"),
    [
        (("durable_mark",), {WHOLE: 6}),
        (("compare_equal",), {WHOLE: 5, CERTIFIED: 5, ENDED: 6}),
        (("children_first",), {WHOLE: 5, CERTIFIED: 5, ENDED: 6}),
        (("whole_flush",), {WHOLE: 3}),
        (("flush_between_writes",), {WHOLE: 3, CERTIFIED: 3}),
        (("mark_leaf", "stamp_last"), {CERTIFIED: 6}),
        (("mark_leaf",), {CERTIFIED: 8}),
    ],
)
def test_disabled_mechanism_violates_the_expected_invariants(without: tuple[str, ...], broken: dict[str, int]) -> None:
    found = search(tree(2, *without))
    assert {name: len(trace.steps) for name, trace in traces(found).items()} == broken


def end_pass_without_a_flush(m: TreeSetup, s: Tree) -> Tree | None:
    if not s.syncing or not certified(m, s, 0):
        return None
    s = s._replace(eligible=s.snapshot == s.tids)
    return s._replace(syncing=False, snapshot=0)


def test_pass_that_ends_without_a_flush_is_found() -> None:
    found = search(with_step(tree(1), "EndPass", end_pass_without_a_flush))
    assert traces(found)[ENDED].steps[-1].action == "EndPass"


@pytest.mark.slow
def test_marked_leaf_may_get_its_tid_first() -> None:
    found = search(tree(2, "stamp_last"))
    assert found.complete
    assert not found.broken


@pytest.mark.slow
def test_liveness_requires_lowering_an_abandoned_tid() -> None:
    found = search(tree(2, "lower_tids"))
    assert not found.broken
    assert check(found)[0].what.startswith("unreachable")


def test_every_mechanism_is_described() -> None:
    assert set(DESCRIPTIONS) == set(MECHANISMS)
