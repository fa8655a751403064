"""The ledger of claims: every claim has a check, and its standing is that of what ran."""

import json
import subprocess
import sys
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from types import FunctionType

import pytest
from click.testing import CliRunner, Result

import claims
from hammer2_cluster.core.program import pasted
from hammer2_oracle.claims import evidence, ledger
from hammer2_oracle.claims.evidence import Record
from hammer2_oracle.claims.ledger import Check, Evidence, Means, Outcome, checks
from hammer2_oracle.cli import main
from hammer2_oracle.reports.claims import ClaimStatus, claim_statuses, status_of
from hammer2_oracle.terminal.status import Status
from hammer2_proofs.protocol import verification
from hammer2_proofs.schedules.judge import Judge
from hammer2_spec import cluster_rules
from hammer2_spec.claims import CLAIMS

PROVED = Check(Means.PROOF, "it_holds", "It holds.", "properties")
KEPT = evidence.KEPT
TESTED = Check(Means.TEST, "test_it", "", "tests/test_it.py")


known = cache(checks)


def run(*arguments: str) -> Result:
    return CliRunner().invoke(main, ["claims", *arguments])


@pytest.fixture(autouse=True)
def nothing_has_run(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(evidence, "LAST", tmp_path / "last")
    monkeypatch.setattr(evidence, "KEPT", tmp_path / "kept")
    monkeypatch.setattr(evidence, "sources_of", lambda _: "these")
    monkeypatch.setattr(ledger, "TESTED", tmp_path / "tests.json")
    monkeypatch.setattr(ledger, "digest", lambda: "these")


def have_run(outcomes: dict[str, str], sources: str = "these") -> None:
    ledger.keep(ledger.TESTED, outcomes, sources)


def has_run(
    step: str,
    outcome: str = "passed",
    sources: str = "these",
    date: str = "",
    noticed: Mapping[str, Sequence[str]] | None = None,
    said: str = "",
) -> Record:
    record = Record(step, ["python", step], date, sources, outcome, said, 1.5, noticed or {})
    evidence.write(record, evidence.LAST)
    return record


def test_every_claim_has_a_check() -> None:
    assert not [claim for claim, its in known().items() if not its]


def test_every_kind_of_check_is_found_where_it_stands() -> None:
    found = {claim: {check.name for check in its} for claim, its in known().items()}
    assert {"a_slave_is_the_focus_only_where_no_master_will_do"} <= found["C36"]
    assert {"the_focus_is_none_or_a_member", "what_is_locked_holds_its_chains_locked"} <= found["C30"]
    assert {"accessors.set_chainflags", "accessors.clr_chainflags"} == found["C14"]
    assert found["C72"] == {
        "F36 zero_filled",
        "test_data_that_is_not_there_is_read",
        "test_what_was_never_written_is_zero_without_reading_and_is_not_dirty",
    }
    assert {"two_resynchronizations_at_once", "test_two_nodes_are_resynchronized_at_once"} == found["C96"]
    assert {"a_write_disabled_node_has_nothing_dirty", "media_agree"} <= found["C86"]
    assert {"nothing_is_lost", "read"} <= {check.name for check in known()["C97"] if check.by == "schedules"}


@pytest.mark.parametrize(
    "claim", [claim for claim in CLAIMS if claim[1] in "1256" and claim not in ("C22", "C23", "C63")]
)
def test_a_claim_about_an_operation_is_checked_by_its_contract(claim: str) -> None:
    assert any(check.name.partition(".")[0] in ledger.OPERATIONS for check in known()[claim])


def test_a_test_of_what_is_no_claim_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for part in ("impl", "proofs", "oracle"):
        (tmp_path / part).symlink_to(ledger.ROOT / part)
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests" / "test_new.py").write_text('@pytest.mark.claims("C99")\ndef test_new() -> None: ...\n')
    monkeypatch.setattr(ledger, "ROOT", tmp_path)
    with pytest.raises(ValueError, match="test_new checks C99, which is not a claim"):
        checks()


@pytest.mark.parametrize(
    ("outcomes", "sources", "expected"),
    [
        ({"test_it": "passed"}, "these", Outcome.PASSED),
        ({"test_it[1]": "passed", "test_it[2]": "passed"}, "these", Outcome.PASSED),
        ({"test_it[1]": "passed", "test_it[2]": "failed"}, "these", Outcome.FAILED),
        ({"test_it": "skipped"}, "these", Outcome.FAILED),
        ({"test_it": "passed"}, "others", Outcome.STALE),
        ({"test_it_too": "passed"}, "these", Outcome.NOT_RUN),
    ],
)
def test_a_test_counts_if_all_of_it_passed_with_these_sources(
    outcomes: dict[str, str], sources: str, expected: Outcome
) -> None:
    have_run({f"{TESTED.by}::{name}": outcome for name, outcome in outcomes.items()}, sources)
    assert Evidence().of(TESTED) is expected


@pytest.mark.parametrize("word", ["failed", "broken", "undecided"])
def test_a_step_that_did_not_pass_speaks_for_nothing(word: str) -> None:
    assert Evidence().of(PROVED) is Outcome.NOT_RUN
    has_run("properties", word)
    assert Evidence().of(PROVED) is Outcome.FAILED
    has_run("properties")
    assert Evidence().of(PROVED) is Outcome.PASSED


def test_tests_that_ran_with_other_sources_are_forgotten_when_some_run_with_these() -> None:
    have_run({"a": "passed"}, "others")
    have_run({"b": "passed"})
    have_run({"c": "passed"})
    assert json.loads(ledger.TESTED.read_text())["outcomes"] == {"b": "passed", "c": "passed"}


def test_of_two_records_of_a_step_the_last_counts_that_speaks_of_these_sources() -> None:
    evidence.write(has_run("properties", "failed", date="2026-01-01"), evidence.KEPT)
    assert Evidence().of(PROVED) is Outcome.FAILED
    has_run("properties", date="2026-01-02", sources="others")
    assert Evidence().of(PROVED) is Outcome.FAILED
    has_run("properties", date="2026-01-02")
    assert Evidence().of(PROVED) is Outcome.PASSED


@pytest.mark.slow
def test_evidence_for_other_sources_is_stale_and_says_so() -> None:
    evidence.write(has_run("protocol-proofs", sources="others"), evidence.KEPT)
    shown = run("C86")
    assert shown.exit_code == Status.UNDECIDED
    assert "  protocol-proofs: stale: sources changed" in shown.stdout.splitlines()
    assert "stale: sources changed: protocol-proofs" in run().stdout.splitlines()


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        ("hammer2-cluster", "prove", "protocol"),
        ("python", "-m", "hammer2_proofs.protocol.mutation", "protocol"),
        ("python", "-m", "hammer2_proofs.decision.matrix"),
        ("python", "-m", "hammer2_proofs.schedules.__main__"),
    ],
)
def test_a_step_speaks_of_every_module_that_it_loads_and_not_of_all(command: tuple[str, ...]) -> None:
    module = command[2] if command[0] == "python" else f"hammer2_oracle.commands.{command[1]}"
    program = f"import sys, {module}; print(*(getattr(it, '__file__', '') for it in sys.modules.values()), sep='\\n')"
    loaded = subprocess.run([sys.executable, "-c", program], check=True, capture_output=True, text=True).stdout
    homes = tuple(str(ledger.ROOT / home) for home in evidence.HOMES)
    ours = {Path(name) for name in loaded.splitlines() if name.startswith(homes)}
    assert len(ours) > 5
    known = evidence.files_of(command)
    assert ours <= set(known)
    assert not {"tests", "service.py"} & {part for file in known for part in file.relative_to(ledger.ROOT).parts}


@pytest.mark.parametrize(
    "command",
    [("python", "-m", "pytest"), ("python", "tools/mutate_contracts.py"), ("python", "tools/mutate_claims.py")],
)
def test_a_step_that_does_not_name_what_it_looks_at_speaks_of_all_sources(command: tuple[str, ...]) -> None:
    assert evidence.files_of(command) == evidence.every_source()


def test_data_that_a_step_names_is_part_of_what_it_speaks_of() -> None:
    stored = ledger.ROOT / "proofs" / "hammer2_proofs" / "results" / "exploration.json"
    assert stored in evidence.files_of(("python", "-m", "hammer2_proofs.protocol.verification"))
    assert stored not in evidence.files_of(("hammer2-cluster", "prove", "protocol"))


@pytest.mark.slow
def test_a_check_is_shown_with_the_mutants_that_it_has_noticed() -> None:
    name = "a_slave_is_the_focus_only_where_no_master_will_do"
    has_run("teeth", noticed={name: ["resolve.py:57: `a < b` became `a <= b`"]})
    assert "  1 mutant killed (teeth): resolve.py:57: `a < b` became `a <= b`" in run("C36").stdout.splitlines()
    [claim] = json.loads(run("C36", "--json").stdout)["claims"]
    [check] = [it for it in claim["checks"] if it["name"] == name]
    assert check["mutants"]["teeth"] == ["resolve.py:57: `a < b` became `a <= b`"]
    assert check["mutants"]["findings"] == ["without fresh_focus"]
    has_run("teeth", sources="others", noticed={name: ["a mutant"]})
    assert "  1 mutant killed (teeth, stale: sources changed): a mutant" in run("C36").stdout.splitlines()


def test_sentences_of_the_protocol_and_repairs_of_operations_have_noticed_what_was_left_out() -> None:
    found = {check.name: ledger.mutants(check, {}).get("findings", ()) for its in known().values() for check in its}
    assert "without epoch_in_tid" in found["a_tid_has_one_content"]
    assert [it.partition(":")[0] for it in found["F36 zero_filled"]] == ["without zero_filled"]


@pytest.mark.parametrize(
    ("outcomes", "expected"),
    [
        ([Outcome.PASSED, Outcome.PASSED], Status.AGREE),
        ([Outcome.PASSED, Outcome.STALE], Status.UNDECIDED),
        ([Outcome.NOT_RUN, Outcome.PASSED], Status.UNDECIDED),
        ([Outcome.NOT_RUN, Outcome.FAILED], Status.DIFFER),
        ([], Status.DIFFER),
    ],
)
def test_the_worst_check_of_a_claim_decides_and_none_is_worse(outcomes: list[Outcome], expected: Status) -> None:
    assert status_of([ClaimStatus("C36", [], [(PROVED, outcome) for outcome in outcomes], {})]) is expected


@pytest.mark.slow
def test_where_all_has_passed_the_claims_stand_and_say_how() -> None:
    every = [check for its in known().values() for check in its]
    have_run({f"{it.by}::{it.name}": "passed" for it in every if it.means is Means.TEST})
    for step in {it.by for it in every if it.means is not Means.TEST}:
        has_run(step)
    assert run().exit_code == Status.AGREE
    told = {it.claim: it.sentence for it in claim_statuses()}
    assert told["C36"] == (
        "violated by the original (F01), checked with all repairs; "
        "passed: properties (proved for all inputs); 3 mutants killed"
    )
    assert told["C96"] == "passed: protocol (explored to bounds), 1 test"


@pytest.mark.slow
def test_what_was_explored_is_known_before_the_tests_have_run_and_how_far() -> None:
    for step in {check.by for its in known().values() for check in its if check.means is not Means.TEST}:
        has_run(step, said=f"{step}: 5 states")
    by_tests = {claim for claim, its in known().items() if {check.means for check in its} == {Means.TEST}}
    assert {it.claim for it in claim_statuses() if it.outcome is Outcome.NOT_RUN} == by_tests
    assert len(by_tests) < 20
    shown = run("C96")
    assert shown.exit_code == Status.AGREE
    assert shown.stdout.splitlines()[1:3] == ["passed: protocol (explored to bounds)", "not run: 1 test"]
    assert shown.stdout.splitlines()[-2] == "protocol: 5 states"
    assert "schedules: 5 states" in run().stdout.splitlines()
    [test] = [check for check in known()["C96"] if check.means is Means.TEST]
    have_run({f"{test.by}::{test.name}": "failed"})
    assert run("C96").exit_code == Status.DIFFER


@pytest.mark.slow
def test_the_page_of_claims_is_current(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(evidence, "KEPT", KEPT)
    assert claims.PAGE.read_text() == claims.page(), "python tools/claims.py"


def test_a_claim_is_shown_with_all_that_checks_it() -> None:
    shown = run("c36")
    assert shown.exit_code == Status.UNDECIDED
    lines = shown.stdout.splitlines()
    assert lines[0] == (
        "C36 (lines 477-482, 498-502): A master is preferred over a slave as focus, whatever their slot order."
    )
    assert "proof for all inputs: a_slave_is_the_focus_only_where_no_master_will_do" in lines
    assert "  properties: not run" in lines


@pytest.mark.slow
def test_json_says_the_same() -> None:
    told = json.loads(run("--json").stdout)
    assert [it["claim"] for it in told["claims"]] == list(CLAIMS)
    [one] = json.loads(run("C96", "--json").stdout)["claims"]
    assert one["outcome"] == "not run"
    assert {check["by"] for check in one["checks"]} == {"protocol", "tests/cluster/replication/test_resync.py"}


def test_what_is_no_claim_is_bad_usage() -> None:
    refused = run("C99")
    assert refused.exit_code == Status.BAD_INPUT
    assert "unknown claim 'C99', expected C01 to C97" in refused.stderr


def test_a_run_of_the_tests_keeps_what_came_of_those_that_check_claims(tmp_path: Path) -> None:
    test = "tests/cluster/test_single_node.py::test_a_single_node_needs_no_task_and_no_queue"
    kept = tmp_path / "tests.json"
    program = f"import pathlib; from hammer2_oracle import ledger; ledger.TESTED = pathlib.Path({str(kept)!r})"
    command = f"{program}; ledger.digest = lambda: 'these'; import pytest; pytest.main(['-q', '-n0', {test!r}])"
    subprocess.run([sys.executable, "-c", command], cwd=ledger.ROOT, check=True, capture_output=True)
    assert json.loads(kept.read_text()) == {"sources": "these", "outcomes": {test: "passed"}}


def test_a_sentence_that_no_exploration_looks_for_checks_no_claim(monkeypatch: pytest.MonkeyPatch) -> None:
    every = {check.name for its in known().values() for check in its}
    assert "a_pass_skips_a_subtree" in every
    assert "certified" not in every
    monkeypatch.setattr(verification, "STANDARD", [run for run in verification.STANDARD if run.model != "tree"])
    fewer = {check.name for its in checks().values() for check in its}
    assert "a_pass_skips_a_subtree" not in fewer


def test_a_sentence_that_nobody_calls_checks_no_claim(monkeypatch: pytest.MonkeyPatch) -> None:
    for home, module in ((cluster_rules, cluster_rules.__name__), (Judge, Judge.__module__)):
        sentence = FunctionType((lambda _: True).__code__, {"__name__": module}, "nobody_asks")
        sentence.__doc__ = "A disconnect is a write failure (C84)."
        monkeypatch.setattr(home, "nobody_asks", sentence, raising=False)
    assert not [check for check in checks()["C84"] if check.name == "nobody_asks"]


def test_evidence_speaks_of_what_stands_in_files_and_of_their_names(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(evidence, "ROOT", tmp_path)
    one, other = tmp_path / "one", tmp_path / "other"
    for file in (one, other):
        file.write_text("the same")
    before = evidence.digest([one])
    assert evidence.digest([one]) == before != evidence.digest([other])
    one.write_text("something else")
    assert evidence.digest([one]) != before


def test_a_gap_is_reported_once() -> None:
    entry = claims.page().partition("**C03**")[2].partition("**C04**")[0]
    for text in (run("C03").stdout, entry):
        assert text.count("cache-coherency state in chains") == 1
        assert "not modelled" not in text


def test_a_check_that_has_not_run_is_not_called_proved() -> None:
    shown = run("C36").stdout
    assert "not run: properties" in shown.splitlines()
    assert "proved" not in shown
    assert shown.splitlines()[-1] == f"Run the steps with: {pasted('verify', 'properties')}"


def test_the_status_lists_every_step_under_its_own_result() -> None:
    results = {"operations": Outcome.PASSED, "protocol": Outcome.STALE, "schedules": Outcome.FAILED}
    explored = [(Check(Means.EXPLORATION, "name", "", step), outcome) for step, outcome in results.items()]
    status = ClaimStatus("C02", [], [(PROVED, Outcome.NOT_RUN), *explored, (TESTED, Outcome.PASSED)], {})
    assert list(status.lines()) == [
        "passed: operations (explored to bounds), 1 test",
        "failed: schedules",
        "stale: protocol",
        "not run: properties",
    ]


def test_the_state_machine_is_listed_for_the_claims_that_it_checks() -> None:
    checked = {claim for claim, its in known().items() if any(check.by == "state-machine" for check in its)}
    assert checked == {"C02", "C22", "C25", "C80", "C90", "C97"}
