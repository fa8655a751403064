"""The schedule explorer and its ablations fail on each kind of problem by itself."""

from collections import defaultdict
from collections.abc import Callable
from dataclasses import replace

import pytest
from click.testing import CliRunner

from hammer2_cluster.core.errors import UnavailableError
from hammer2_proofs.store.schedules import ablation
from hammer2_proofs.store.schedules.__main__ import main
from hammer2_proofs.store.schedules.ablation import Tooth, bite
from hammer2_proofs.store.schedules.abstraction import Visited
from hammer2_proofs.store.schedules.fingerprint import fingerprint
from hammer2_proofs.store.schedules.injected_bugs import PLANTS
from hammer2_proofs.store.schedules.judge import Judge
from hammer2_proofs.store.schedules.scenarios import DEEP
from hammer2_proofs.store.schedules.search import Found
from hammer2_proofs.store.schedules.soundness import Comparison
from hammer2_proofs.store.schedules.world import Scenario
from hammer2_spec.original.semantics import REPAIRED, repairs_of
from hammer2_spec.replication.protocol.state import MECHANISMS
from tests.support.optional_packages import needs_packages


async def fails(*_: object) -> None:
    raise UnavailableError("whatever happens")


EARLY = PLANTS["early-acknowledgement"]
SMALL = Scenario("small", (("lock",),), masters=2)
MINIMAL = {
    "__main__.STANDARD": (SMALL,),
    "__main__.never_taken": lambda _: [],
    "soundness.SMALL": (),
    "soundness.REDUCED": (),
    "soundness.LARGER": (),
    "soundness.REDUCED_LARGER": (),
    "__main__.DEEP": (),
    "soundness.PLANTED": {},
    "__main__.PLANTS": {"early": EARLY},
    "__main__.SENTENCES": (Judge.nothing_is_lost,),
}
"""Reduces the run to one scenario, and the self-test to one injected bug."""
PROBLEMS: dict[str, dict[str, object]] = {
    "not found: a write is acknowledged when one node has flushed it": {
        "__main__.PLANTS": {"early": EARLY, "nothing": replace(EARLY, edits=(), scenario=SMALL)},
    },
    "media_agree: no injected bug violates it": {
        "__main__.SENTENCES": (Judge.media_agree,),
    },
    "small: the unreduced search reaches other states": {
        "soundness.REDUCED": (SMALL,),
        "soundness.reduction_agrees": lambda _: False,
    },
    "small: runs that follow tried moves reach other states": {
        "soundness.REDUCED": (SMALL,),
        "soundness.following_agrees": lambda _: False,
    },
    "small: the pruned search misses 7 of": {
        "soundness.SMALL": (SMALL,),
        "soundness.against": lambda *_: Comparison(Found(SMALL), Found(SMALL), missed=7, missed_ends=0, invented=0),
    },
    "a fingerprint without clients was not caught": {
        "soundness.SMALL": (SMALL,),
        "soundness.PLANTED": {"clients": fingerprint},
    },
    "small: 7 states are unreachable in the protocol model": {
        "__main__.compared": lambda _: Visited(1, 0, 9, 9, 7, "")
    },
    "small: never succeeds: 0: lock 0": {"world.World._lock": fails},
    "Read, an action of the protocol, was never taken": {"__main__.never_taken": lambda _: ["Read"]},
}


def explored(patch: pytest.MonkeyPatch, changes: dict[str, object], *arguments: str) -> tuple[int, list[str]]:
    """Run the explorer, and return its exit status and output."""
    for name, changed in (MINIMAL | changes).items():
        patch.setattr(f"hammer2_proofs.store.schedules.{name}", changed)
    result = CliRunner().invoke(main, arguments)
    return result.exit_code, result.output.splitlines()


@pytest.mark.slow
def test_exploration_without_problems_exits_with_0(monkeypatch: pytest.MonkeyPatch) -> None:
    needs_packages("llvmlite")
    status, lines = explored(monkeypatch, {})
    assert status == 0
    assert not [line for line in lines if line.startswith("wrong: ")]


@pytest.mark.slow
def test_deep_scenario_that_runs_out_of_time_counts_as_incomplete(monkeypatch: pytest.MonkeyPatch) -> None:
    _, lines = explored(monkeypatch, {"__main__.DEEP": DEEP[:1]}, "--deep", "--seconds", "0.01")
    assert "1 incomplete (1 stopped at their time limit)" in lines[-1]


@pytest.mark.slow
@pytest.mark.parametrize("what", PROBLEMS)
def test_each_problem_is_reported_and_exits_with_1(monkeypatch: pytest.MonkeyPatch, what: str) -> None:
    needs_packages("llvmlite")
    status, lines = explored(monkeypatch, PROBLEMS[what], *["--deep"] * ("soundness" in str([*PROBLEMS[what]])))
    assert status == 1
    [wrong] = [line for line in lines if line.startswith("wrong: ")]
    assert wrong.startswith(f"wrong: {what}")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "changed", "why"),
    [
        ("MAX_FAULTS", -1, "0 elections and 0 faults are too many for the explorer"),
        (
            "visited",
            lambda _: Visited(1, 0, 9, 9, 7, "out of memory"),
            "the explorer stopped: out of memory, before it had met 7 of 9 states",
        ),
    ],
)
def test_skipped_model_comparison_is_undecided(
    monkeypatch: pytest.MonkeyPatch, name: str, changed: object, why: str
) -> None:
    status, lines = explored(monkeypatch, {f"__main__.{name}": changed})
    assert f"  protocol not compared: {why}; every action was still checked when taken" in lines
    assert (status, "1 not compared with the protocol model" in lines[-1]) == (3, True)


@pytest.mark.slow
@pytest.mark.parametrize(("standard", "deep", "status"), [((SMALL,), (), 3), ((), (SMALL,), 0)])
def test_only_deep_scenarios_may_time_out(
    monkeypatch: pytest.MonkeyPatch, standard: tuple[Scenario, ...], deep: tuple[Scenario, ...], status: int
) -> None:
    needs_packages("llvmlite")
    changes = {"__main__.STANDARD": standard, "__main__.DEEP": deep, "__main__.trial": lambda **_: ()}
    assert explored(monkeypatch, changes, *["--deep"] * bool(deep), "--seconds", "0")[0] == status


def ablation_status(patch: pytest.MonkeyPatch, verdict: Callable[[str], str]) -> int:
    """Return the exit status of the ablations, given each one's verdict."""
    for name in ("bite", "bite_operations"):
        patch.setattr(ablation, name, lambda repair, *_, **__: Tooth(repair, verdict(repair), "", "", 0, 0, 0))
    patch.setattr(ablation, "canaries", lambda *_: [])
    return CliRunner().invoke(ablation.main).exit_code


def test_undecided_ablation_exits_with_1(monkeypatch: pytest.MonkeyPatch) -> None:
    assert ablation_status(monkeypatch, lambda _: "found") == 0
    assert ablation_status(monkeypatch, lambda repair: "idle" if repair == MECHANISMS[0] else "found") == 0
    assert ablation_status(monkeypatch, lambda _: "idle") == 1, "something must be found"
    for undecided in (MECHANISMS[0], repairs_of(REPAIRED)[-1]):
        assert ablation_status(monkeypatch, defaultdict(lambda: "found", {undecided: "undecided"}).__getitem__) == 1


@pytest.mark.slow
def test_guided_runs_continue_while_an_ablation_is_undecided(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ablation, "SCENARIOS", ())
    monkeypatch.setattr(ablation, "MAX_GUIDED_RUNS", 6)
    results = [bite(repair, 0) for repair in ("unique_tids", "promise")]
    assert [(result.verdict, result.schedules) for result in results] == [("idle", 1), ("undecided", 6)]


@pytest.mark.slow
def test_a_known_schedule_is_replayed_before_any_search():
    result = bite("refuse_lower_epochs", 0)
    assert (result.verdict, result.schedules, result.scenario) == ("found", 1, "a-pass-of-an-old-session")


@pytest.mark.long
def test_guided_runs_disable_the_repair(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ablation, "SCENARIOS", ())
    monkeypatch.setattr(ablation, "MAX_GUIDED_RUNS", 1000)
    monkeypatch.setattr(ablation, "shortened", lambda _, found: found)
    assert bite("sound_votes", 0).verdict == "found"


def test_unexercised_mechanism_needs_a_stated_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ablation, "SCENARIOS", (SMALL,))
    monkeypatch.setattr(ablation, "MAX_GUIDED_RUNS", 0)
    assert bite("unique_tids", 0).verdict == "undecided", "no action was tried at all"
    monkeypatch.setattr(ablation, "SCENARIOS", (Scenario("", (("write",),), masters=2),))
    assert bite("unique_tids", 0).verdict == "idle"
    monkeypatch.setattr(ablation, "REASONS", {"promise": "which is not true"})
    assert bite("unique_tids", 0).verdict == "undecided"
    result = bite("promise", 0)
    assert (result.verdict, "it changes Promise" in result.what) == ("undecided", True)
