"""Every kind of wrong exploration result fails `make verify-all`."""

from dataclasses import replace
from typing import Any

import pytest
from click.testing import CliRunner, Result

from hammer2_models.replication.protocol.state import UNLIMITED
from hammer2_models.transition_system import Model
from hammer2_proofs.engines.explorer.search import Found, search
from hammer2_proofs.replication.protocol import verification
from hammer2_proofs.replication.protocol.runs import Run, progress, protocol
from hammer2_proofs.replication.protocol.verification import key, recorded
from tests.support.optional_packages import needs_packages

SMALL = protocol("small", (3, 0, 1), (1, 2, 2), "history")
RECORDED = protocol("recorded", (3, 0, 1), (2, 2, UNLIMITED))
LARGER = protocol("larger", (3, 1, 2), (2, 2, 2))


def verified(monkeypatch: pytest.MonkeyPatch, run: Run, *options: str) -> Result:
    needs_packages("llvmlite")
    monkeypatch.setattr(verification, "STANDARD", (run,))
    monkeypatch.setattr(verification, "DEEP", (run,))
    return CliRunner().invoke(verification.main, options)


@pytest.mark.long
def test_run_with_the_recorded_counts_passes(monkeypatch: pytest.MonkeyPatch) -> None:
    assert key(SMALL) in recorded()
    assert verified(monkeypatch, SMALL).exit_code == verification.HOLDS


@pytest.mark.slow
def test_changed_count_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    record = recorded()
    record[key(SMALL)]["transitions"] += 1
    monkeypatch.setattr(verification, "recorded", lambda: record)
    result = verified(monkeypatch, SMALL)
    assert result.exit_code == verification.REFUTED
    assert ": transitions 212696, recorded 212697" in result.stdout


@pytest.mark.slow
def test_unrecorded_run_is_undecided(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(verification, "recorded", dict)
    result = verified(monkeypatch, SMALL)
    assert result.exit_code == verification.UNDECIDED
    assert "1 not recorded" in result.stdout


@pytest.mark.long
def test_unreached_witness_or_action_fails_unless_listed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    result = verified(monkeypatch, protocol("no faults", (3, 0, 1), (1, 2, 0)))
    assert result.exit_code == verification.REFUTED
    assert "never: Disconnect" in result.stdout
    assert "never: two resynchronizations at once" in result.stdout
    result = verified(monkeypatch, replace(SMALL, never=frozenset({"no quorum is connected"})))
    assert result.exit_code == verification.REFUTED
    assert "occurs unexpectedly: no quorum is connected" in result.stdout


@pytest.mark.slow
def test_liveness_violation_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    starved = replace(
        progress("starved", (3, 0, 1), 1, "endless"),
        switches=frozenset({"endless", "without-exclusive_pass"}),
    )
    result = verified(monkeypatch, starved)
    assert result.exit_code == verification.REFUTED
    assert "fair cycles never reach: all nodes are synchronized" in result.stdout


@pytest.mark.slow
def test_liveness_check_with_omitted_successors_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    def leaving_one_out(model: Model[Any, Any], **options: Any) -> Found:  # the options of search
        return replace(search(model, **options), outside=1)

    monkeypatch.setattr(verification, "search", leaving_one_out)
    result = verified(monkeypatch, progress("away", (3, 0, 1), 1, "stay-away"))
    assert result.exit_code == verification.REFUTED
    assert "1 successors left out" in result.stdout


@pytest.mark.long
def test_a_run_that_stops_at_the_memory_limit_is_undecided(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(verification, "MEMORY", 2**20)
    assert key(RECORDED) in recorded()
    assert key(LARGER) not in recorded()
    for run in (RECORDED, LARGER):
        assert verified(monkeypatch, run, "--deep").exit_code == verification.UNDECIDED
