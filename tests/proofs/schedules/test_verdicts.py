"""The schedule explorer and its ablations fail on each kind of problem by itself."""

from collections import defaultdict
from collections.abc import Callable
from dataclasses import replace

import pytest
from click.testing import CliRunner

from hammer2_cluster.filesystem.directory import UnavailableError
from hammer2_proofs.schedules import ablation
from hammer2_proofs.schedules.__main__ import main
from hammer2_proofs.schedules.ablation import Tooth, bite
from hammer2_proofs.schedules.abstraction import Visited
from hammer2_proofs.schedules.fingerprint import fingerprint
from hammer2_proofs.schedules.injected_bugs import PLANTS
from hammer2_proofs.schedules.judge import Judge
from hammer2_proofs.schedules.search import Found
from hammer2_proofs.schedules.soundness import Comparison
from hammer2_proofs.schedules.world import Scenario
from hammer2_spec.protocol.state import INGREDIENTS
from hammer2_spec.semantics import Semantics


async def fails(*_: object) -> None:
    raise UnavailableError("whatever happens")


EARLY = PLANTS["early-acknowledgement"]
SMALL = Scenario("small", (("lock",),), masters=2)
WELL = {
    "__main__.STANDARD": (SMALL,),
    "__main__.never_taken": lambda _: [],
    "soundness.SMALL": (),
    "soundness.REDUCED": (),
    "soundness.PLANTED": {},
    "__main__.PLANTS": {"early": EARLY},
    "__main__.SENTENCES": (Judge.nothing_is_lost,),
}
"""Reduces the run to one scenario, and the self-test to one injected bug."""
WRONG: dict[str, dict[str, object]] = {
    "not found: a write is acknowledged when one node has flushed it": {
        "__main__.PLANTS": {"early": EARLY, "nothing": replace(EARLY, changes=(), scenario=SMALL)},
    },
    "media_agree: no injected bug violates it": {
        "__main__.SENTENCES": (Judge.media_agree,),
    },
    "small: the unreduced search reaches other states": {
        "soundness.REDUCED": (SMALL,),
        "soundness.reduction_agrees": lambda _: False,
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
    for name, changed in (WELL | changes).items():
        patch.setattr(f"hammer2_proofs.schedules.{name}", changed)
    result = CliRunner().invoke(main, arguments)
    return result.exit_code, result.output.splitlines()


def test_where_all_is_well_nothing_is_wrong(monkeypatch: pytest.MonkeyPatch) -> None:
    status, lines = explored(monkeypatch, {})
    assert status == 0
    assert not [line for line in lines if line.startswith("wrong: ")]


@pytest.mark.parametrize("what", WRONG)
def test_what_is_wrong_is_said_and_the_exploration_fails(monkeypatch: pytest.MonkeyPatch, what: str) -> None:
    status, lines = explored(monkeypatch, WRONG[what])
    assert status == 1
    [wrong] = [line for line in lines if line.startswith("wrong: ")]
    assert wrong.startswith(f"wrong: {what}")


@pytest.mark.parametrize(
    ("name", "changed", "why"),
    [
        ("MOST_FAULTS", -1, "0 elections and 0 faults are too many for the explorer"),
        (
            "visited",
            lambda _: Visited(1, 0, 9, 9, 7, "out of memory"),
            "the explorer stopped: out of memory, before it had met 7 of 9 states",
        ),
    ],
)
def test_a_scenario_that_is_not_compared_with_the_protocol_says_why(
    monkeypatch: pytest.MonkeyPatch, name: str, changed: object, why: str
) -> None:
    _, lines = explored(monkeypatch, {f"__main__.{name}": changed})
    assert f"  protocol not compared: {why}; every action was still checked when taken" in lines


@pytest.mark.parametrize(("standard", "deep", "status"), [((SMALL,), (), 3), ((), (SMALL,), 0)])
def test_only_what_is_for_the_night_may_run_out_of_time(
    monkeypatch: pytest.MonkeyPatch, standard: tuple[Scenario, ...], deep: tuple[Scenario, ...], status: int
) -> None:
    changes = {"__main__.STANDARD": standard, "__main__.DEEP": deep, "__main__.trial": lambda **_: ()}
    assert explored(monkeypatch, changes, "--deep", "--seconds", "0")[0] == status


def bitten(patch: pytest.MonkeyPatch, verdict: Callable[[str], str]) -> int:
    """Return the exit status of the ablations, given each one's verdict."""
    for name in ("bite", "bite_operations"):
        patch.setattr(ablation, name, lambda repair, *_: Tooth(repair, verdict(repair), "", "", 0, 0, 0))
    patch.setattr(ablation, "canaries", lambda *_: [])
    return CliRunner().invoke(ablation.main).exit_code


def test_a_repair_of_which_nothing_is_known_is_wrong(monkeypatch: pytest.MonkeyPatch) -> None:
    assert bitten(monkeypatch, lambda _: "found") == 0
    assert bitten(monkeypatch, lambda repair: "idle" if repair == INGREDIENTS[0] else "found") == 0
    assert bitten(monkeypatch, lambda _: "idle") == 1, "something must be found"
    for undecided in (INGREDIENTS[0], Semantics._fields[-1]):
        assert bitten(monkeypatch, defaultdict(lambda: "found", {undecided: "undecided"}).__getitem__) == 1


def test_guided_runs_go_on_while_a_repair_is_neither_found_nor_explained(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ablation, "SCENARIOS", ())
    monkeypatch.setattr(ablation, "ROUND", 2)
    monkeypatch.setattr(ablation, "MOST_ROUNDS", 3)
    teeth_of = [bite(repair, 0) for repair in ("unique_tids", "refuse_lower_epochs")]
    assert [(it.verdict, it.schedules) for it in teeth_of] == [("idle", 2), ("undecided", 6)]


@pytest.mark.slow
def test_guided_runs_are_without_the_repair(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ablation, "SCENARIOS", ())
    monkeypatch.setattr(ablation, "MOST_ROUNDS", 1)
    monkeypatch.setattr(ablation, "shortened", lambda _, found: found)
    assert bite("sound_votes", 0).verdict == "found"


def test_a_repair_that_changes_nothing_is_idle_for_a_reason_only(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ablation, "SCENARIOS", (SMALL,))
    monkeypatch.setattr(ablation, "ROUND", 0)
    assert bite("unique_tids", 0).verdict == "undecided", "no action was tried at all"
    monkeypatch.setattr(ablation, "SCENARIOS", (Scenario("", (("write",),), masters=2),))
    assert bite("unique_tids", 0).verdict == "idle"
    monkeypatch.setattr(ablation, "REASONS", {"promise": "which is not true"})
    assert bite("unique_tids", 0).verdict == "undecided"
    tooth = bite("promise", 0)
    assert (tooth.verdict, "it changes Promise" in tooth.what) == ("undecided", True)
