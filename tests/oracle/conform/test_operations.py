"""Operations over the wire: a right implementation is green, and a wrong one is told at which call it parts."""

import json
import subprocess
import sys
from contextlib import closing
from functools import cache
from pathlib import Path
from random import Random

import jsonschema
import msgspec
import pytest
from hypothesis import settings

from hammer2_cluster.decision.resolve import resolve
from hammer2_cluster.operations import locking, modifying, topology
from hammer2_oracle.conform import examination, junit
from hammer2_oracle.conform.campaigns import smoke
from hammer2_oracle.conform.divergence import AnyDivergence, OperationDivergence, read, save
from hammer2_oracle.conform.examination import Examination
from hammer2_oracle.conform.hypotheses import normalized_reply, predicted_reply
from hammer2_oracle.conform.judging import NOBODY, CaseResult
from hammer2_oracle.conform.messages import (
    ASKED,
    Answered,
    Done,
    Effects,
    RunOperation,
)
from hammer2_oracle.conform.operation_case import OperationCase, world_of
from hammer2_oracle.conform.operation_inference import Observation, decision, infer, questions
from hammer2_oracle.conform.operation_questions import (
    LARGEST_ANSWER,
    MOST_ANSWERS,
    drawn_ahead,
    every_case,
    fault_free_cases,
    of_case,
)
from hammer2_oracle.conform.operation_rules import rules
from hammer2_oracle.conform.operations import (
    Below,
    OperationJudgement,
    judge_performance,
    judged,
    performances,
    wire_format,
)
from hammer2_oracle.conform.page import page, picture
from hammer2_oracle.conform.replaying import ReplayOutcome, replay
from hammer2_oracle.conform.report import Report, drawn, lines, records
from hammer2_oracle.conform.run import Plan, run_conformance
from hammer2_oracle.operations.changes import cluster_record, look
from hammer2_oracle.operations.kind import decode
from hammer2_oracle.operations.record import STEPS, IoGetblk
from hammer2_oracle.operations.recorded import RecordedWorld
from hammer2_oracle.terminal.status import Status
from hammer2_proofs.mutation.mutants import Mutant, mutate
from hammer2_proofs.operations.mutation import cases_for, coverage_of, fate_of
from hammer2_spec.semantics import REPAIRED, SEED, Semantics
from tests.support.paths import PORTS, ROOT

PORT = [sys.executable, str(PORTS / "operations_port.py")]
MUTATED = Path(PORT[1]).with_name("mutated.py")
PROGRAM = Path(sys.executable).with_name("hammer2-cluster")
NIGHTLY = settings.default is not None and settings.default.max_examples > 1000
QUICK = Plan(programs=28, lives=10, timeout=30)
SCHEMA = json.loads((ROOT / "docs" / "reference" / "conform.schema.json").read_text())


@cache
def examined(*words: str, plan: Plan = QUICK) -> Report:
    return run_conformance([*PORT, *words], plan)


def first(report: Report) -> OperationJudgement:
    judgement = report.tally.first[0]
    assert isinstance(judgement, OperationJudgement)
    return judgement


@pytest.mark.parametrize("semantics", ["seed", "repaired"])
def test_a_right_implementation_is_green(semantics: str) -> None:
    report = examined(semantics)
    assert report.status == Status.AGREE, list(drawn(report.tally.first[0], report.semantics))
    assert report.tally.counts[CaseResult.AGREES] == report.tally.counts.total() > 100
    assert list(report.tally.campaigns) == [
        "introduction", "operations on good days", "operations on 10 random days", "told to stop",
    ]  # fmt: skip
    assert all(report.tally.campaigns[name] for name in list(report.tally.campaigns)[1:3])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("how", "field"),
    [
        ("wrong-argument", "calls[0].how"),
        ("twice", "calls["),
        ("forever", "calls["),
        ("wrong-outcome", "outcome"),
        ("wrong-result", "result"),
        ("wrong-state", "state.clusters["),
    ],
)
def test_where_a_wrong_implementation_parts_first_is_said(
    monkeypatch: pytest.MonkeyPatch, how: str, field: str
) -> None:
    monkeypatch.setattr(examination, "RESTARTS", 2)  # for the one that never comes to an end
    report = examined("repaired", "repaired", how)
    judgement = first(report)
    assert report.status == Status.DIFFER
    assert judgement.standing is CaseResult.DIFFERS
    assert judgement.field.startswith(field)
    assert judgement.expected != judgement.got
    assert judgement not in report.unstable


WHERE_THE_RAREST_SHOW = {("move", "two masters"), ("edit", "two masters with embedded data")}
"""A program and its world, for the families with few members."""


class GoodDays:
    """The operations of good days as a judge of mutants: each is well that says what the right ones say."""

    name, semantics, straight = "good days", REPAIRED, True

    def __init__(self) -> None:
        told = [it for it in every_case() if (it.program_name, it.world_name) in WHERE_THE_RAREST_SHOW]
        asked = (performance for case in (*every_case()[:60], *told) for performance in of_case(case, [], REPAIRED))
        self.performances = [it for it in asked if not it.asserts]
        self._said = [predicted_reply(REPAIRED, it) for it in self.performances]

    def parts(self) -> dict[str, int]:
        return {"operations": self.count()}

    def count(self) -> int:
        return len(self.performances)

    def wrong_in(self, case: int) -> str | None:
        return None if predicted_reply(REPAIRED, self.performances[case]) == self._said[case] else ""


@pytest.mark.slow
def test_one_mutant_of_every_family_is_found(tmp_path: Path) -> None:
    judge = GoodDays()
    coverage = coverage_of(judge)
    families: dict[str, list[Mutant]] = {}
    for mutant in (it for module in (locking, modifying, topology) for it in mutate(module).mutants):
        families.setdefault(mutant.operator, []).append(mutant)
    assert len(families) >= 19
    found = {}
    for family, members in families.items():
        fates = (fate_of(judge, it, cases_for(it, coverage)) for it in members)
        mutant, case = next((fate.mutant, fate.case) for fate in fates if fate.case is not None)
        file = tmp_path / f"{family}.py"
        file.write_text(mutant.text)
        port = [sys.executable, str(MUTATED), mutant.module, str(file), PORT[1], "repaired"]
        with closing(Examination(port, 30)) as examination:
            judgement = judge_performance(judge.performances[case], examination)
        found[family] = judgement.standing
    assert {*found.values()} == {CaseResult.DIFFERS, CaseResult.MISBEHAVED}  # the latter dies of it
    assert sum(it is CaseResult.DIFFERS for it in found.values()) > 0.5 * len(families)


def test_after_a_wrong_call_the_operation_may_come_to_its_end() -> None:
    report = examined("repaired", "repaired", "wrong-argument")
    assert list(report.tally.like) == [NOBODY]
    assert any(
        it.endswith("differing answers match neither the original nor the repaired code") for it in lines(report, [])
    )
    assert not report.stopped  # as it would be if it had to be started anew each time
    assert report.tally.counts[CaseResult.DIFFERS] > 10


def test_one_that_lies_about_what_it_has_mended_is_found() -> None:
    report = examined("seed", "repaired")
    assert report.status == Status.DIFFER
    assert report.tally.counts[CaseResult.DIFFERS] > 0
    assert dict(report.tally.like) == {"the original": report.tally.counts[CaseResult.DIFFERS]}
    assert "    this matches the original" in list(drawn(first(report), report.semantics))
    [record, *_] = records(report, PORT, "conform ...")
    assert isinstance(record, OperationDivergence)
    assert record.like == ["the original"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("how", "said"),
    [
        ("silent", "timed out: no line within 2 s"),
        ("decisions", "sent an invalid reply: a list of decisions, expected the result of an operation"),
        ("no-call", "sent an invalid reply: Invalid value 'chain_eat'"),
    ],
)
def test_what_breaks_the_protocol_is_told_from_what_differs(
    monkeypatch: pytest.MonkeyPatch, how: str, said: str
) -> None:
    monkeypatch.setattr(examination, "RESTARTS", 1)  # each silence takes its seconds
    report = examined(
        "repaired", "repaired", how, plan=QUICK._replace(programs=3, timeout=2 if how == "silent" else 30)
    )
    assert report.status == Status.DIFFER
    assert {it.standing for it in report.tally.first} == {CaseResult.MISBEHAVED}
    assert str(first(report).reply).startswith(said)


def test_one_that_dies_where_the_original_does_is_spared_that() -> None:
    report = examined("seed", "seed", "dies", plan=QUICK._replace(programs=150))
    assert report.status == Status.AGREE
    assert report.tally.counts[CaseResult.UNDEFINED] == 1
    assert report.tally.not_asked > 0


def test_what_is_skipped_is_counted_with_its_reason() -> None:
    report = examined("repaired", "repaired", "skip")
    assert report.status == Status.AGREE
    assert dict(report.tally.reasons) == {"lookups are not ported yet": report.tally.counts[CaseResult.SKIPPED]}


def test_what_only_random_days_find_is_shrunk() -> None:
    plan = QUICK._replace(programs=1, lives=60, seed=1)
    report = examined("repaired", "repaired", "wrong-state", plan=plan)
    assert report.tally.counts[CaseResult.DIFFERS] == 1
    assert first(report).performance.question.op == "ref"


def test_every_operation_is_asked_on_the_world_that_a_replay_has_before_it() -> None:
    lines = (ROOT / "data" / "findings" / "operations.jsonl").read_bytes().splitlines()
    for trace in map(decode, lines[:8]):
        asked = iter(performances(trace))
        world = RecordedWorld(trace.world)
        for step in trace.steps:
            if type(step).__struct_config__.tag != "env":
                given = world_of(next(asked).question.world)
                assert look(given.chains).records() == look(world.chains).records()
                assert {n: cluster_record(it) for n, it in given.clusters.items()} == {
                    n: cluster_record(it) for n, it in world.clusters.items()
                }
                assert [it.flags for it in given.inodes] == [it.flags for it in world.inodes]
            world.become(step.state)
            world.replace_pfss(step.args)
        assert next(asked, None) is None


def test_nothing_is_asked_twice_and_good_days_have_every_operation_that_they_can() -> None:
    asked = list(fault_free_cases(REPAIRED, 60))
    assert len({msgspec.json.encode([it.question, it.calls]) for it in asked}) == len(asked)
    assert len({it.question.op for it in asked}) >= 28
    assert any(it.asserts for it in fault_free_cases(SEED, 60))
    assert list(drawn_ahead(REPAIRED, 60)) == asked


def kept(*words: str) -> tuple[Report, list[AnyDivergence]]:
    report = examined(*words)
    return report, records(report, [*PORT, *words], "conform ...")


@pytest.mark.slow
def test_divergences_are_kept_drawn_and_replayed(tmp_path: Path) -> None:
    report, divergences = kept("repaired", "repaired", "wrong-argument")
    schema = json.loads((ROOT / "docs" / "reference" / "divergence.schema.json").read_text())
    paths = save(divergences[:2], tmp_path)
    for path, again in read(tmp_path):
        assert path in paths
        jsonschema.validate(json.loads(path.read_text()), schema)
        assert isinstance(again, OperationDivergence)
        drawing = picture(again, str(path))
        assert all(len(step.cells) == len(drawing.columns) for step in drawing.steps)
        assert len(drawing.steps) == len(again.calls) + 1
    fates = [it.fate for it in replay(read(tmp_path), [], 30)]
    assert fates == [ReplayOutcome.FAILS] * len(paths)
    assert [it.fate for it in replay(read(tmp_path), [*PORT, "repaired"], 30)] == [ReplayOutcome.FIXED] * len(paths)
    junit.write(tmp_path / "junit.xml", report, divergences)
    assert page(report, divergences, []).count("<section>") == len(divergences)


@pytest.mark.slow
def test_all_that_is_said_has_the_published_form() -> None:
    performance: OperationCase = next(it for it in fault_free_cases(REPAIRED, 20) if it.calls)
    run = RunOperation(1, performance.question)
    effects = Effects(1, msgspec.to_builtins(getattr(performance.calls[0], "fx", {}) or {}))
    for message in (run, effects, Answered(1, result=performance.expected), Answered(1, result=Done("fault"))):
        jsonschema.validate(json.loads(msgspec.json.encode(message)), SCHEMA)
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.validate({"run": 1, "call": {"f": "chain_eat", "chain": 1}}, SCHEMA)


@pytest.mark.slow
def test_what_is_mended_is_inferred_from_operations() -> None:
    plan = QUICK._replace(infer=True, programs=28, lives=5)
    report = examined("-moved_parent,-fresh_focus", "repaired", plan=plan)
    assert (report.status, report.described, report.unexplained) == (Status.AGREE, "-fresh_focus,-moved_parent", 0)
    assert report.untold == ()
    assert list(report.tally.campaigns)[1:3] == ["operations that tell repairs apart", "operations on good days"]
    assert "its answers match -fresh_focus,-moved_parent" in list(lines(report, []))


@pytest.mark.slow
def test_an_answer_that_no_repairs_explain_is_a_divergence() -> None:
    report = examined("repaired", "repaired", "wrong-outcome", plan=QUICK._replace(infer=True, programs=1, lives=0))
    assert (report.status, report.described) == (Status.DIFFER, "repaired")
    assert report.unexplained == report.tally.campaigns["operations that tell repairs apart"][CaseResult.DIFFERS] > 0
    assert "it matches none of the known semantics; the closest is repaired" in "\n".join(lines(report, []))


EVERY_FLIP = [(base, name) for base in (SEED, REPAIRED) for name in Semantics._fields]
FLIPS = EVERY_FLIP if NIGHTLY else [(SEED, "believed_writes"), (REPAIRED, "abstaining_members")]


@pytest.mark.slow
@pytest.mark.parametrize(("base", "name"), FLIPS)
def test_a_repair_that_is_there_or_missing_is_told(base: Semantics, name: str) -> None:
    has = base._replace(**{name: not getattr(base, name)})
    found = infer([Observation(it, predicted_reply(has, it)) for it in questions()], claimed=base)
    assert found.unexplained == 0
    assert found.semantics == has or (base == SEED and name in found.untold)
    assert len(found.untold) <= (8 if base == SEED else 3)  # some show only where others are mended


DECIDES_ALONE = """
import hammer2_conform as conform

def perform(operation, below):
    raise NotImplementedError("not ported")

conform.serve("port", "1", "seed", lambda question: conform.Answer(None, 99, 0), perform=perform)
"""


def test_decisions_that_no_repairs_explain_are_told_where_operations_are_asked_too(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("PYTHONPATH", str(ROOT / "oracle" / "hammer2_oracle" / "harnesses"))
    plan = Plan(slots=0, lives=0, programs=1, infer=True, timeout=30)
    assert (run_conformance([sys.executable, "-c", DECIDES_ALONE], plan).unexplained or 0) > 0


def test_what_no_answer_tells_is_taken_as_claimed_and_said() -> None:
    claimed = SEED._replace(emptied_slot=True, valid_data=True)
    found = infer([Observation(it, predicted_reply(SEED, it)) for it in questions()], claimed)
    assert found.semantics == SEED._replace(emptied_slot=True)
    assert "emptied_slot" in found.untold


PORTED_FIRST = (
    "ref", "drop", "lock", "unlock", "resolve", "copy", "wait", "setflush", "need_resize",
    "type", "modified", "isunlinked", "set_chainflags", "clr_chainflags", "modify",
)  # fmt: skip


@pytest.mark.slow
def test_a_port_of_some_operations_is_judged_by_what_these_show() -> None:
    heard = [Observation(it, predicted_reply(SEED, it)) for it in questions() if it.question.op in PORTED_FIRST]
    found = infer(heard, claimed=REPAIRED).semantics
    assert not found.failed_lock  # which shows where a member fails, and so on no good day
    asked = [it for it in fault_free_cases(found, 1_000) if it.question.op in PORTED_FIRST]
    assert len(asked) > 1_000
    assert all(predicted_reply(SEED, it).done == it.expected for it in asked if not it.asserts)


def test_no_contract_of_the_reference_is_taken_for_what_is_right() -> None:
    outcomes = {said.done.outcome for it in questions() if (said := predicted_reply(REPAIRED, it)).done}
    assert "ok" in outcomes
    assert not any("contract" in outcome for outcome in outcomes)


def test_the_operation_resolve_is_asked_as_the_decision_is() -> None:
    for configuration in smoke():
        for semantics in (SEED, REPAIRED):
            verdict, done = resolve(*configuration, semantics), predicted_reply(semantics, decision(configuration)).done
            assert done is not None
            assert done.outcome == verdict.outcome.text
            after = (done.state.clusters or {}).get(0)
            assert after is None or (after.error, after.flags) == (verdict.error, verdict.flags)


def test_the_command_line_draws_the_call(tmp_path: Path) -> None:
    words = ["conform", "--programs", "3", "--examples", "0", "--", *PORT, "repaired", "repaired", "wrong-argument"]
    finished = subprocess.run([PROGRAM, *words], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert finished.returncode == Status.DIFFER
    assert '    > calls[0]: {"f":"chain_lock"' in finished.stdout
    assert "    calls[0].how: expected 3, got 2" in finished.stdout
    assert "    claim: C30: lock: references and locks the cluster" in finished.stdout


@pytest.mark.parametrize(
    ("op", "claims"),
    [
        ("type", ["C11"]),
        ("modified", ["C11"]),
        ("lock", ["C30", "C31", "C32", "C33"]),
        ("lookup", ["C43", "C61", "C63"]),
        ("load_async", ["C70", "C71", "C72"]),
        ("wait", []),
    ],
)
def test_the_rules_of_an_operation_are_the_claims_of_its_lines(op: str, claims: list[str]) -> None:
    assert [rule.partition(":")[0] for rule in rules(op)] == claims


def test_every_operation_but_the_plain_sleep_has_a_rule() -> None:
    assert {op for op in STEPS if not rules(op)} == {"env", "wait"}


@pytest.mark.parametrize("semantics", [SEED, REPAIRED], ids=["seed", "repaired"])
def test_whatever_happens_below_what_is_expected_is_what_a_right_implementation_says(semantics: Semantics) -> None:
    random, reads = Random(11), 0
    loads = [case for case in every_case() if case.program_name == "load"]
    for case in [*random.sample(every_case(), 60), *random.sample(loads, 30)]:
        picks = [random.randint(0, LARGEST_ANSWER) for _ in range(MOST_ANSWERS)]
        for performance in of_case(case, picks, semantics):
            calls = [msgspec.convert(wire_format(call), ASKED[type(call)]) for call in performance.calls]
            assert predicted_reply(semantics, performance) == normalized_reply(calls, performance.expected)
            reads += any(isinstance(call, IoGetblk) for call in performance.calls)
    assert reads > 5


def test_a_call_that_is_left_out_is_missed_though_all_else_is_right() -> None:
    asked = [it for it in fault_free_cases(REPAIRED, 20) if it.calls]
    for performance in asked:
        below = Below(performance.calls)
        for call in performance.calls[:-1]:
            below(msgspec.convert(wire_format(call), ASKED[type(call)]))
        judgement = judged(performance, performance.expected, below)
        assert judgement.standing is CaseResult.DIFFERS
        assert judgement.field == f"calls[{len(performance.calls) - 1}]"
        assert (judgement.expected, judgement.got) == (wire_format(performance.calls[-1]), None)
    assert len(asked) > 20
