"""The decision's properties are proved non-vacuously, or refuted by the smallest example."""

import dataclasses
import itertools
import json
from collections.abc import Callable
from typing import Any, cast

import pytest
import z3
from click.testing import CliRunner

import properties
from hammer2_cluster.original import resolve as reference
from hammer2_proofs.original.decision import matrix, stored_matrix, symmetry
from hammer2_proofs.original.decision.examples import Example, judge
from hammer2_proofs.original.decision.property_proofs import (
    PropertyStatus,
    Search,
    judgement,
    obligations,
    proved,
)
from hammer2_proofs.quorum import completeness, counting, sizes
from hammer2_proofs.quorum.inputs import any_configuration, any_verdict
from hammer2_proofs.quorum.questions import question
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.obligations import Obligation, Status, discharge
from hammer2_proofs.smt.values import Optional, Truth, count, equal, negation
from hammer2_spec.semantics import REPAIRED, RESOLVE_REPAIRS, SEED, parse
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.configuration import ABSENT, Configuration, Outcome, Slot, Verdict
from hammer2_spec.vote.properties import PROPERTIES, AnyProperty, PairProperty, Property

NAMED = {prop.name: prop for prop in PROPERTIES}
MASTER = Slot(True, PfsType.MASTER, 0, 0)
BROKEN = MASTER._replace(error=1)


def test_false_counting_law_is_refuted() -> None:
    a, b = z3.Bools("a b")
    wrong = Obligation("any part is no larger", (), count([a]) <= count([b]))
    assert discharge(wrong).status is Status.REFUTED


@pytest.mark.slow
@pytest.mark.parametrize("semantics", ["repaired", "+ranked_roots,+ranked_soft"])
def test_adjacent_slots_commute(semantics: str) -> None:
    asked = list(symmetry.obligations(parse(semantics)))
    assert len(asked) > 10
    assert {discharge(obligation).status for obligation in asked} == {Status.PROVED}


@pytest.mark.slow
def test_slots_do_not_commute_if_their_order_decides() -> None:
    asked = symmetry.obligations(parse("repaired,-ranked_roots"))
    refuted = [o.name for o in asked if discharge(o).status is Status.REFUTED]
    assert refuted == ["choose, loop 1: neighbours may change places"]


def test_loop_that_can_assert_is_not_a_fold() -> None:
    with pytest.raises(symmetry.NotAFold, match="choose returns from loop 2"):
        list(symmetry.obligations(SEED))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "smallest"),
    [
        ("hard_access_needs_a_majority_of_sound_masters_at_one_tid", "slave:0 master:0/1"),
        ("an_errored_master_is_never_the_focus", "master:0/1"),
        ("msynced_means_that_all_masters_are_at_the_quorum", "master:0/1"),
        ("no_like_member_outranks_the_focus", "suproot:0 suproot:0/1"),
        ("what_cannot_be_read_is_an_error", ""),
    ],
)
def test_original_is_refuted_by_the_smallest_example(name: str, smallest: str) -> None:
    from hammer2_spec.vote.notation import format_slot

    example = Search(NAMED[name], SEED).smallest()
    assert example is not None
    assert " ".join(map(format_slot, example.first.slots)) == smallest
    assert not judge(NAMED[name], example, SEED).holds
    assert Search(NAMED[name], SEED).smallest() == example


def test_pair_counterexample_reproduces_in_the_original() -> None:
    prop = NAMED["two_views_that_may_both_write_share_a_sound_master"]
    example = Search(prop, SEED).smallest()
    assert example is not None
    evaluation = judge(prop, example, SEED)
    assert example.first.slots == (MASTER, BROKEN)
    assert evaluation.second is not None
    assert evaluation.second.slots == (BROKEN, MASTER)
    assert not evaluation.holds


@pytest.mark.long
@pytest.mark.parametrize(
    "name",
    [
        "hard_access_needs_a_majority_of_sound_masters_at_one_tid",
        "a_focused_master_or_slave_is_at_the_tid_of_the_quorum",
        "two_views_that_may_both_write_share_a_sound_master",
        "the_past_plays_no_part",
    ],
)
def test_property_is_proved_for_all_configurations(name: str) -> None:
    assert proved(NAMED[name], REPAIRED).standing is PropertyStatus.HOLDS


@pytest.mark.slow
def test_property_that_does_not_hold_is_not_proved() -> None:
    prop = NAMED["hard_access_needs_a_majority_of_sound_masters_at_one_tid"]
    assert proved(prop, parse("repaired,-sound_votes"), timeout=2).standing is PropertyStatus.UNDECIDED
    assert judgement(prop, parse("repaired,-sound_votes")).standing is PropertyStatus.REFUTED


@pytest.mark.slow
def test_counting_assumptions_are_consistent() -> None:
    for prop in PROPERTIES:
        asked = question(prop, REPAIRED, 2, 0, counting.Counts())
        solver = z3.SimpleSolver()
        solver.add(*map(counting.formula, asked.given))
        assert solver.check() == z3.sat, prop.name


@pytest.mark.slow
def test_proof_without_the_laws_of_counting_fails() -> None:
    prop = NAMED["a_majority_of_sound_masters_at_one_tid_is_enough"]
    [*_, asked] = obligations(prop, REPAIRED)
    bare = question(prop, REPAIRED, 8, 0, reference.resolve)
    unaided = dataclasses.replace(asked, hypotheses=asked.hypotheses[: len(bare.given) - 1], reproduce=None)
    assert discharge(unaided, timeout=2).status is not Status.PROVED


# ---------------------------------------------------------------- the stored matrix


def test_stored_matrix_has_every_property() -> None:
    stored = stored_matrix.load()
    assert [row["property"] for row in stored["rows"]] == [prop.name for prop in PROPERTIES]


def test_every_stored_example_still_refutes_its_property() -> None:
    seen = 0
    for row in stored_matrix.load()["rows"]:
        prop = NAMED[row["property"]]
        shown = [(row["seed"]["example"], SEED)] if row["seed"]["example"] else []
        shown += [(example, REPAIRED._replace(**{repair: False})) for repair, example in row["refuted_without"].items()]
        for example, semantics in shown:
            seen += 1
            assert not judge(prop, stored_matrix.example_from_json(example), semantics).holds, prop.name
    assert seen > 40


def test_every_repair_is_necessary_and_together_they_suffice() -> None:
    rows = stored_matrix.load()["rows"]
    assert {repair for row in rows for repair in row["refuted_without"]} == set(RESOLVE_REPAIRS)
    assert {row["repaired"]["standing"] for row in rows} == {"holds"}
    assert not any(row["undecided"] for row in rows)
    assert {repair for row in rows for names in row["enough"] for repair in names} == set(RESOLVE_REPAIRS)


NO_ACCESS = NAMED["an_error_grants_no_access"]
FOCUS_AT_QUORUM = NAMED["a_focused_master_or_slave_is_at_the_tid_of_the_quorum"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("prop", "tampered", "message"),
    [
        (NO_ACCESS, lambda row: row, None),
        (NO_ACCESS, lambda row: row["seed"]["example"]["first"]["slots"][0].__setitem__(2, 7), "seed: found"),
        (NO_ACCESS, lambda row: row["seed"].update(standing="holds", example=None), "seed: found"),
        (NO_ACCESS, lambda row: row.update(enough=[["fresh_focus"]]), "may be enough, stored [['fresh_focus']]"),
        (NO_ACCESS, lambda row: row.update(enough=[]), "is not proved with all repairs"),
        (NO_ACCESS, lambda row: row.update(refuted_without={}), "needs ['honest_access'], stored []"),
        (FOCUS_AT_QUORUM, lambda row: row.update(enough=[["fresh_focus"]], more_examples=[]), "is not proved, see"),
        (NO_ACCESS, lambda row: row.update(undecided=[["fresh_focus"]]), "stored as undecided"),
    ],
)
def test_tampered_matrix_is_detected(
    monkeypatch: pytest.MonkeyPatch, prop: AnyProperty, tampered: Callable[[Any], object], message: str | None
) -> None:
    monkeypatch.setattr(matrix, "PROPERTIES", [prop])
    stored = json.loads(json.dumps(stored_matrix.load()))
    rows = [row for row in stored["rows"] if row["property"] == prop.name]
    tampered(rows[0])
    found = [difference.text for difference in matrix.differences({**stored, "rows": rows}, lambda _: None)]
    assert (found == []) if message is None else any(message in text for text in found), found


def test_matrix_with_other_sources_or_properties_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(matrix, "PROPERTIES", [])
    printed = []
    assert not [*matrix.differences({**stored_matrix.load(), "sources": "0", "rows": []}, printed.append)]
    assert "out of date" in printed[0]
    [difference] = matrix.differences(stored_matrix.load(), lambda _: None)
    assert difference.text.startswith("the stored matrix has other properties")


def test_solver_timeout_makes_the_matrix_undecided(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(matrix, "PROPERTIES", [NO_ACCESS])
    monkeypatch.setattr(matrix, "holds_with", lambda *_: False)
    stored = stored_matrix.load()
    rows = [row for row in stored["rows"] if row["property"] == NO_ACCESS.name]
    monkeypatch.setattr(matrix, "load", lambda: {**stored, "rows": rows})
    result = CliRunner().invoke(matrix.main, [])
    assert result.exit_code == 3
    assert "with at least honest_access: is undecided" in result.stderr


# ---------------------------------------------------------------- completeness


NEEDED_TO_LEAVE_NO_CHOICE = {
    "a_soft_master_always_wins",
    "no_like_member_outranks_the_focus",
    "reading_hard_is_for_a_sound_master_slave_or_super_root",
    "no_other_flag_changes",
    "msynced_means_that_all_masters_are_at_the_quorum",
    "ssynced_means_that_all_slaves_are_at_the_quorum",
    "the_error_is_that_of_the_focus",
    "where_there_is_no_focus_the_error_says_so",
    "writing_softly_is_for_a_sound_soft_master",
    "writing_hard_is_for_a_sound_master_or_super_root",
    "no_configuration_ends_in_an_assertion",
}


@pytest.mark.long
@pytest.mark.parametrize("left_out", sorted(NEEDED_TO_LEAVE_NO_CHOICE))
def test_without_one_of_these_properties_two_verdicts_are_possible(left_out: str) -> None:
    found = [
        discharge(obligation)
        for obligation in itertools.islice(
            completeness.obligations(properties=[p for p in PROPERTIES if p.name != left_out]), 3
        )
    ]
    refuted = [result for result in found if result.status is Status.REFUTED]
    assert refuted
    assert len([line for line in refuted[0].detail.splitlines() if ": " in line]) == 2


@pytest.mark.slow
@pytest.mark.parametrize("pfs", [True, False])
def test_completeness_covers_clusters_with_and_without_a_pfs(pfs: bool) -> None:
    [*_, two_slots] = itertools.islice(completeness.obligations(), 3)
    slots, pfs_nmasters, _, _ = any_configuration(2).configuration
    solver = z3.Solver()
    solver.add(*map(counting.formula, two_slots.hypotheses), *(slot.present for slot in slots))
    solver.add(cast("Optional", pfs_nmasters).none != pfs)
    assert solver.check() == z3.sat


def three(configuration: Configuration, _: Verdict) -> bool:
    return len(configuration.slots) == 3


def anything(_: Configuration, __: Verdict) -> bool:
    return True


def both_three(_: Configuration, __: Verdict, second: Configuration, ___: Verdict) -> bool:
    return len(second.slots) == 3


def any_two(_: Configuration, __: Verdict, ___: Configuration, ____: Verdict) -> bool:
    return True


def the_first(first: Configuration, _: Verdict, __: Configuration, ___: int) -> Configuration:
    return first


def the_first_of_three(first: Configuration, _: Verdict, __: Configuration, ___: int) -> Configuration:
    return Configuration(first.slots, first.pfs_nmasters, first.prior, first.flags if len(first.slots) == 3 else 0)


@pytest.mark.slow
@pytest.mark.parametrize(
    "odd",
    [
        Property("odd", "Odd.", ("C42",), "1", three, anything),
        Property("odd", "Odd.", ("C42",), "1", anything, three),
        PairProperty("odd", "Odd.", ("C42",), "1", (0,), the_first, both_three, any_two),
        PairProperty("odd", "Odd.", ("C42",), "1", (0,), the_first, any_two, both_three),
        PairProperty("odd", "Odd.", ("C42",), "1", (0,), the_first_of_three, any_two, any_two),
    ],
)
def test_property_that_depends_on_the_slot_count_is_detected(monkeypatch: pytest.MonkeyPatch, odd: AnyProperty) -> None:
    monkeypatch.setattr(sizes, "PROPERTIES", [odd])
    wrong = [obligation.name for obligation in sizes.obligations() if discharge(obligation).status is not Status.PROVED]
    assert wrong == ["odd: 2 slots and an absent one", "odd: 3 slots and an absent one"]


TWO = Configuration((MASTER, MASTER), 2, None, 0)
SERVED = Verdict(Outcome.OK, 0, 0, 4)


@pytest.mark.parametrize(
    ("configuration", "other", "same"),
    [
        (TWO, SERVED, True),
        (TWO, SERVED._replace(focus=1), True),
        (TWO, SERVED._replace(focus=None), False),
        (TWO, SERVED._replace(outcome=Outcome.KKASSERT_L510), False),
        (TWO, SERVED._replace(error=1), False),
        (TWO, SERVED._replace(flags=5), False),
        (TWO._replace(slots=(MASTER, MASTER._replace(tid=1))), SERVED._replace(focus=1), False),
        (TWO._replace(slots=(MASTER, BROKEN)), SERVED._replace(focus=1), False),
        (TWO._replace(slots=(MASTER, MASTER._replace(type=PfsType.SLAVE))), SERVED._replace(focus=1), False),
        (
            TWO._replace(slots=(MASTER, MASTER._replace(type=PfsType.SLAVE)), pfs_nmasters=None),
            SERVED._replace(focus=1),
            True,
        ),
    ],
)
def test_verdicts_are_equivalent_up_to_the_choice_among_equal_members(
    configuration: Configuration, other: Verdict, same: bool
) -> None:
    inputs = any_configuration(2)
    one, two = any_verdict("one_"), any_verdict("other_")
    fixed = [equal(*pair) for pair in [(inputs.configuration, configuration), (one, SERVED), (two, other)]]
    message = completeness.same(inputs.configuration, one, two)
    asked = Obligation("the same", tuple(fixed), message if same else negation(message))
    assert discharge(asked).status is Status.PROVED


def test_example_round_trips_through_json() -> None:
    example = Example(Configuration((MASTER, ABSENT), None, 0, 4), Configuration((), 3, -1, 0), 5)
    assert stored_matrix.example_from_json(json.loads(json.dumps(stored_matrix.example_as_json(example)))) == example


def test_properties_page_is_current() -> None:
    text = properties.PAGE.read_text()
    assert properties.page() == text, "python tools/properties.py"
    assert text.count("**refuted**") > 10


# ---------------------------------------------------------------- no property is a tautology


@pytest.mark.parametrize("prop", PROPERTIES, ids=lambda prop: prop.name)
def test_wrong_verdict_violates_the_property(prop: AnyProperty) -> None:
    lifter = Lifter()
    inputs, other = any_configuration(2), any_configuration(2, "other_")
    verdict, then = any_verdict("one_"), any_verdict("then_")
    case: tuple[object, ...] = inputs.configuration, verdict
    if isinstance(prop, PairProperty):
        second = lifter.lift(prop.second, inputs.configuration, verdict, other.configuration, prop.cases[0])
        case = *case, second, then
    solver = z3.Solver()
    solver.add(*inputs.domain, *other.domain)
    solver.add(lifter.lift(prop.given, *case), negation(cast("Truth", lifter.lift(prop.holds, *case))))
    assert solver.check() == z3.sat
