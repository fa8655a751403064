"""resolve matches the recordings, its specification and the claims."""

import json
import lzma
from collections import Counter
from typing import Any

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st
from icontract import ViolationError

from hammer2_cluster.core.outcomes import KernelAssert
from hammer2_cluster.original import checked
from hammer2_cluster.original import resolve as implementation
from hammer2_oracle.testing import configurations, semantics
from hammer2_spec.claims import CLAIMS
from hammer2_spec.findings import FINDINGS
from hammer2_spec.semantics import REPAIRED, SEED, Semantics
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, MAXCLUSTER, ClusterFlag, PfsType, names_of
from hammer2_spec.vote import resolve as specification
from hammer2_spec.vote.configuration import ABSENT, FOREIGN, Configuration, Outcome, Slot, Verdict
from hammer2_spec.vote.master_count import INTERSECTION, with_raised_count
from hammer2_spec.vote.properties import PROPERTIES, PairProperty
from tests.support.paths import ROOT

RECORDING = ROOT / "data" / "golden" / "resolve-public.jsonl.xz"
ZFLAGS = [flag for flag in ClusterFlag if flag & CLUSTER_ZFLAGS]
MASTER = Slot(True, PfsType.MASTER, 5, 0)


@pytest.mark.long
def test_original_and_its_specification_match_every_recorded_call() -> None:
    outcomes: Counter[str] = Counter()
    with lzma.open(RECORDING, "rt", encoding="utf-8") as rows:
        for row in map(json.loads, rows):
            slots = tuple(ABSENT if slot is None else Slot(True, *slot) for slot in row["s"])
            recorded = (row["o"], row["F"], row["e"], row["g"])
            for reader in (implementation, specification):
                outcome, *rest = reader.resolve(slots, row["m"], row["p"], row["f"], SEED)
                assert (outcome.text, *rest) == recorded, (reader.__name__, row)
            outcomes[row["o"]] += 1
    assert outcomes.total() == 90_992
    assert set(outcomes) == {"ok", "kkassert:L510", "kkassert:L520"}


@pytest.mark.long
def test_implementation_matches_specification_for_any_repairs() -> None:
    met: Counter[str] = Counter()

    @settings(max_examples=600)
    @given(configurations(), semantics())
    def check(configuration: Configuration, chosen: Semantics) -> None:
        verdict = implementation.resolve(*configuration, chosen)
        assert verdict == specification.resolve(*configuration, chosen)
        met.update([verdict.outcome.text, f"{len(configuration.slots)} slots", *names_of(verdict.flags, ClusterFlag)])
        if verdict.focus is not None and verdict.focus >= 0 and configuration.pfs_nmasters is not None:
            met[f"focus {configuration.slots[verdict.focus].type}"] += 1

    kinds = (PfsType.MASTER, PfsType.SLAVE, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.SUPROOT)
    wanted = [outcome.text for outcome in Outcome] + [f"{count} slots" for count in range(9)]
    wanted += [flag.name for flag in ZFLAGS] + [f"focus {kind}" for kind in kinds]
    check()
    for number in range(5):  # the rarest outcomes need luck, and Hypothesis draws differently after any edit
        if not all(met[name] for name in wanted):
            seed(number)(check)()
    assert {name: met[name] for name in wanted if not met[name]} == {}


@pytest.mark.long
def test_every_property_holds_when_repaired() -> None:
    met: Counter[str] = Counter()

    def check_pair(prop: PairProperty, first: Configuration, other: Configuration, number: int) -> bool:
        case, size = prop.cases[number % len(prop.cases)], min(len(first.slots), len(other.slots))
        there = [ABSENT if i == case else slot for i, slot in enumerate(first.slots[:size])]
        first = Configuration(tuple(there), first.pfs_nmasters, None, first.flags)
        other = Configuration(other.slots[:size], other.pfs_nmasters, None, other.flags)
        verdict = implementation.resolve(*first, REPAIRED)
        second = prop.second(first, verdict, other, case)
        then = implementation.resolve(*second, REPAIRED)
        are_counts_right = all(with_raised_count(each) == each for each in (first, second))
        is_met = (are_counts_right or prop in INTERSECTION) and prop.given(first, verdict, second, then)
        assert not is_met or prop.holds(first, verdict, second, then), prop.name
        return is_met

    @settings(max_examples=700)
    @given(configurations(), configurations(), st.integers(0, MAXCLUSTER - 1))
    def check(first: Configuration, other: Configuration, number: int) -> None:
        verdict = implementation.resolve(*first, REPAIRED)
        raised = with_raised_count(first)  # F44: the properties are about the count that the repair uses
        for prop in [*PROPERTIES, *INTERSECTION]:
            if isinstance(prop, PairProperty):
                met[prop.name] += check_pair(prop, first, other, number)
            elif prop.given(raised, verdict):
                met[prop.name] += 1
                assert prop.holds(raised, verdict), prop.name

    check()
    assert {prop.name: met[prop.name] for prop in PROPERTIES if met[prop.name] < 5} == {}


def test_every_property_has_a_claim_and_a_unique_statement() -> None:
    for prop in PROPERTIES:
        assert prop.claims, prop.name
        assert set(prop.claims) <= set(CLAIMS), prop.name
        assert prop.sentence.endswith("."), prop.name
    assert len({prop.name for prop in PROPERTIES}) == len(PROPERTIES)
    assert len({prop.sentence for prop in PROPERTIES}) == len(PROPERTIES)


def test_every_claim_about_resolve_is_formalized() -> None:
    formalized = {claim for prop in PROPERTIES for claim in prop.claims}
    assert {f"C{number}" for number in (30, *range(33, 44))} <= formalized


def test_every_finding_cites_known_claims() -> None:
    for finding in FINDINGS.values():
        assert finding.claims
        assert set(finding.claims) <= set(CLAIMS)


@pytest.mark.parametrize(
    ("configuration", "message"),
    [
        (Configuration((ABSENT,) * 9, 3, None, 0), "the number of slots is 9, expected at most 8"),
        (Configuration((MASTER._replace(type=256),), 3, None, 0), "slots[0].type is 256, expected 0..255"),
        (Configuration((MASTER._replace(tid=2**64),), 3, None, 0), f"slots[0].tid is {2**64}, expected 0..{2**64 - 1}"),
        (Configuration((MASTER._replace(tid=-1),), 3, None, 0), f"slots[0].tid is -1, expected 0..{2**64 - 1}"),
        (
            Configuration((ABSENT, MASTER._replace(error=2**31)), 3, None, 0),
            f"slots[1].error is {2**31}, expected {-(2**31)}..{2**31 - 1}",
        ),
        (Configuration((MASTER,), 256, None, 0), "pfs_nmasters is 256, expected 0..255"),
        (Configuration((MASTER,), True, None, 0), "pfs_nmasters is True, expected an integer"),
        (Configuration((MASTER, ABSENT), 3, 1, 0), "prior is 1, expected a slot that is present"),
        (Configuration((MASTER,), 3, 1, 0), "prior is 1, expected 0..0"),
        (Configuration((), 3, 0, 0), "prior is 0, expected none or foreign, there being no slots"),
        (Configuration((MASTER,), 3, -2, 0), "prior is -2, expected 0..0"),
        (Configuration((MASTER,), 3, None, 2**32), f"flags is {2**32}, expected 0..{2**32 - 1}"),
    ],
)
def test_out_of_range_input_error_names_field_value_and_range(configuration: Configuration, message: str) -> None:
    with pytest.raises(ValueError, match="expected") as refused:
        checked.resolve(configuration)
    assert message in str(refused.value)


@pytest.mark.slow
@given(configurations(), semantics())
def test_public_entry_returns_the_verdict_or_raises_the_assertion(
    configuration: Configuration, chosen: Semantics
) -> None:
    verdict = implementation.resolve(*configuration, chosen)
    if verdict.outcome == Outcome.OK:
        assert checked.resolve(configuration, chosen) == verdict
    else:
        with pytest.raises(KernelAssert) as raised:
            checked.resolve(configuration, chosen)
        assert str(raised.value) == verdict.outcome.text
        assert checked.decide(configuration, chosen) == verdict


@pytest.mark.parametrize("field", Verdict._fields)
def test_public_entry_rejects_a_wrong_verdict(monkeypatch: pytest.MonkeyPatch, field: str) -> None:
    configuration = Configuration((MASTER,), 1, None, 0)
    right = checked.decide(configuration, SEED)
    wrong: dict[str, Any] = {
        "outcome": Outcome.KKASSERT_L510,
        "focus": None,
        "error": 7,
        "flags": right.flags ^ ClusterFlag.RDHARD,
    }
    monkeypatch.setattr(implementation, "resolve", lambda *_: right._replace(**{field: wrong[field]}))
    with pytest.raises(ViolationError, match="the verdict is the specified one"):
        checked.decide(configuration, SEED)


def test_public_entry_rejects_an_assertion_in_the_repaired_decision(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    panics = Verdict(Outcome.KKASSERT_L510, None, 0, 0)
    for module in (implementation, specification):
        monkeypatch.setattr(module, "resolve", lambda *_: panics)
    with pytest.raises(ViolationError, match="resolve always ends when repaired"):
        checked.decide(Configuration((MASTER,), 1, None, 0), REPAIRED)
    assert checked.decide(Configuration((MASTER,), 1, None, 0), SEED) == panics


def test_foreign_focus_is_kept_by_the_original_and_dropped_when_repaired() -> None:
    configuration = Configuration((MASTER,), 1, FOREIGN, 0)
    assert checked.resolve(configuration, SEED).focus == FOREIGN
    assert checked.resolve(configuration, REPAIRED).focus == 0
