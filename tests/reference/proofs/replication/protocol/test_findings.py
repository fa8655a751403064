"""The protocol's stored counterexamples replay in plain Python, and an invalid one is detected."""

from collections.abc import Callable
from typing import Any

import pytest
from click.testing import CliRunner

from hammer2_models.replication.protocol.findings import ORIGINAL_MECHANISMS, PROTOCOL_FINDINGS
from hammer2_models.replication.protocol.model import ALTERNATIVE_DESCRIPTIONS
from hammer2_models.replication.protocol.state import ALTERNATIVES, MECHANISMS
from hammer2_models.replication.protocol.tree import MECHANISMS as TREE_MECHANISMS
from hammer2_proofs.replication.protocol import ablations as protocol_ablations
from hammer2_proofs.replication.protocol.ablations import differences, gaps
from hammer2_proofs.replication.protocol.findings import (
    BROKEN,
    HOLDS,
    STUCK,
    all_problems,
    load,
    problems_of,
    shortest,
    ways,
)

ROWS = load()
NOT_NEEDED = {
    "disable_on_disconnect",
    "disable_on_write_failure",
    "resync_before_eligible",
    "wait_for_all",
    "majority_tid",
    "resolve_at_begin",
}


@pytest.mark.slow
def test_every_stored_counterexample_violates_its_invariant_in_the_last_step() -> None:
    assert list(all_problems(ROWS)) == []


def test_each_mechanism_has_a_finding_or_is_listed_as_redundant() -> None:
    needed = {finding.repair for finding in PROTOCOL_FINDINGS.values()}
    assert needed | NOT_NEEDED == {*MECHANISMS, *TREE_MECHANISMS}
    assert not needed & NOT_NEEDED
    for name in NOT_NEEDED:
        assert {row["standing"] for row in ROWS if row["without"] == [name]} - {BROKEN} == {HOLDS}


def test_every_alternative_is_described_and_explored() -> None:
    assert {*ALTERNATIVE_DESCRIPTIONS} == {*ALTERNATIVES} == {name for row in ROWS for name in row["instead"]}


def test_original_mechanisms_are_known_mechanisms() -> None:
    assert {*MECHANISMS, *TREE_MECHANISMS} >= ORIGINAL_MECHANISMS


def test_with_one_front_end_promises_and_refusals_are_not_needed_even_together() -> None:
    row = next(row for row in ROWS if row["without"] == ["promise", "refuse_lower_epochs"])
    assert (row["situation"], row["standing"]) == ("one client", HOLDS)


def example(mechanism: str) -> dict[str, Any]:
    row = shortest(ROWS, mechanism)
    assert row is not None
    return row


@pytest.mark.parametrize(
    ("changed", "problem"),
    [
        ({"sentence": "equal tids have equal content"}, "the last step breaks"),
        ({"switches": []}, "cannot happen after 3 steps"),
        ({"steps": [["Acknowledge", [0]]]}, "cannot happen after 0 steps"),
    ],
)
def test_invalid_stored_counterexample_is_detected(changed: dict[str, Any], problem: str) -> None:
    assert problem in next(problems_of(example("read_flushed") | changed))


def test_matrix_has_exactly_one_row_per_ablation() -> None:
    assert list(gaps(ROWS)) == []


@pytest.mark.parametrize(
    ("spoil", "message"),
    [
        (lambda rows, at: rows.pop(at), "stored 0 times: without promise, one client"),
        (lambda rows, at: rows.append(rows[at]), "stored 2 times: without promise, one client"),
        (
            lambda rows, at: rows.append(rows[at] | {"without": ["luck"]}),
            "stored, but not an ablation: without luck, one client",
        ),
        (lambda rows, at: rows[at].update(bounds={"writes": 1}), "stored 0 times: without promise, one client"),
    ],
    ids=["a row is missing", "a row is there twice", "a row too many", "a row of other bounds"],
)
def test_missing_or_extra_matrix_row_is_detected(
    spoil: Callable[[list[dict[str, Any]], int], object], message: str
) -> None:
    rows = [dict(row) for row in ROWS]
    spoil(
        rows, next(i for i, row in enumerate(rows) if (row["situation"], row["without"]) == ("one client", ["promise"]))
    )
    assert message in list(gaps(rows))


def test_differences_from_the_stored_results_are_reported() -> None:
    held = next(row for row in ROWS if row["standing"] == HOLDS)
    other = held | {"states": held["states"] + 1}
    assert list(differences([held], [held])) == []
    assert [line.partition(":")[0] for line in differences([held], [other])] == [
        "found, but not stored",
        "stored, but not found again",
    ]


@pytest.mark.slow
@pytest.mark.parametrize(("states", "status"), [(0, 0), (1, 1)])
def test_again_flag_fails_on_a_different_result(monkeypatch: pytest.MonkeyPatch, states: int, status: int) -> None:
    explored = [row | {"states": row["states"] + states} if row["standing"] == HOLDS else row for row in ROWS]
    monkeypatch.setattr(protocol_ablations, "rows", lambda: explored)
    result = CliRunner().invoke(protocol_ablations.main, ["--again"])
    assert result.exit_code == status
    assert ("stored, but not found again: without promise, one client: holds" in result.stderr) == bool(status)


def test_fair_cycles_are_stored_with_their_steps() -> None:
    stuck = [(row["without"][0], way) for row in ROWS if row["standing"] == STUCK for way in ways(row)]
    assert {name for name, way in stuck if way["cycle"]} == {"exclusive_pass", "replacement_first", "lower_tids"}


KINDS = {"unreachable": "no way", "may stop before": "an end"}


def test_each_liveness_violation_is_stored_with_its_shortest_trace() -> None:
    found = {
        (*row["without"], *row["instead"]): [
            (KINDS.get(way["sentence"].partition(":")[0], "a cycle"), len(way["steps"])) for way in ways(row)
        ]
        for row in ROWS
        if row["standing"] == STUCK
    }
    assert found == {
        ("exclusive_pass",): [("a cycle", 15)],
        ("replacement_first",): [("a cycle", 8)],
        ("disabled_is_evidence",): [("no way", 3), ("an end", 6)],
        ("lower_tids",): [("no way", 1), ("a cycle", 7)],
        ("keep_old_version", "copy_committed_only"): [("no way", 4), ("an end", 9)],
    }


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"steps": [["CrashClient", [0]]]}, "something has to happen: Elect"),
        ({"steps": []}, "does not end at the goal"),
        ({"steps": [["Acknowledge", [0]]]}, "cannot happen after 0 steps"),
    ],
)
def test_invalid_alternative_trace_is_detected(change: dict[str, Any], problem: str) -> None:
    row = example("disabled_is_evidence")
    spoilt = row | {"also": [row["also"][0] | change]}
    assert any(problem in line for line in problems_of(spoilt))


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        (lambda cycle: cycle[:-1], "the cycle does not return to its start"),
        (lambda cycle: [*cycle, cycle[0], cycle[0]], "what recurs: "),
        (lambda _: [["LoseMedia", [0]]], "the cycle contains faults: LoseMedia"),
    ],
)
def test_invalid_cycle_is_detected(change: Callable[[list[Any]], list[Any]], problem: str) -> None:
    row = example("exclusive_pass")
    assert any(problem in line for line in problems_of(row | {"cycle": change(row["cycle"])}))
