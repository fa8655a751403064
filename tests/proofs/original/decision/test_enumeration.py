"""The exhaustive comparison is complete, and detects bugs."""

import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Sequence
from functools import cache
from itertools import product
from math import comb
from types import FunctionType
from typing import Any, cast

import numpy as np
import pytest
from click.testing import CliRunner

from hammer2_cluster.decisions import Decide
from hammer2_cluster.original import resolve as resolve_module
from hammer2_cluster.original.resolve import resolve
from hammer2_proofs.engines.mutation.mutants import Mutant, load, mutate
from hammer2_proofs.original.decision import enumeration
from hammer2_proofs.original.decision.compiled import globals_of
from hammer2_proofs.original.decision.enumeration import (
    CAMPAIGNS,
    DEEP_CAMPAIGNS,
    TYPES,
    Campaign,
    Difference,
    Tally,
    compare,
    compare_with,
)
from hammer2_proofs.original.decision.kernel import SLOT
from hammer2_proofs.original.decision.naive import decide as naive
from hammer2_spec.original.decision.configuration import Configuration, Outcome, Slot, Verdict
from hammer2_spec.original.semantics import REPAIRED, RESOLVE_REPAIRS, SEED, Semantics
from hammer2_spec.vocabulary import Error, PfsType
from tests.support.marks import first_in_ci


@cache
def orders(count: int) -> int:
    """Count the orderings with ties (Fubini numbers)."""
    return 1 if count == 0 else sum(comb(count, ties) * orders(count - ties) for ties in range(1, count + 1))


def ranks(count: int) -> int:
    """Count the rankings of tids, some of which may be 0."""
    return sum(comb(count, zeros) * orders(count - zeros) for zeros in range(count + 1))


def configurations(nslots: int, nerrors: int) -> int:
    """Count the configurations independently of the enumeration."""
    return sum(
        comb(nslots, present) * (len(TYPES) * nerrors) ** present * ranks(present) * (2 + present) * 8
        for present in range(nslots + 1)
    )


@pytest.mark.parametrize("campaign", [*CAMPAIGNS, *DEEP_CAMPAIGNS], ids=lambda campaign: str(campaign.name))
def test_pinned_configuration_counts_are_correct(campaign: Campaign) -> None:
    each = sum(configurations(nslots, len(campaign.errors)) for nslots in range(campaign.most_slots + 1))
    assert campaign.configurations == each * len(campaign.semantics)


def test_campaigns_cover_four_slots_and_every_repair_subset_on_two() -> None:
    for campaign, slots in (CAMPAIGNS[0], 3), (DEEP_CAMPAIGNS[0], 4):
        assert (campaign.most_slots, set(campaign.semantics)) == (slots, {SEED, REPAIRED})
        assert {0, 1} <= {*campaign.errors}
    assert CAMPAIGNS[1].most_slots == 2
    assert len(set(CAMPAIGNS[1].semantics)) == 2 ** len(RESOLVE_REPAIRS)


def test_resolve_repairs_are_the_switches_that_resolve_reads() -> None:
    names: set[str] = set()
    ahead: list[FunctionType] = [cast("FunctionType", resolve)]
    while ahead:
        function = ahead.pop()
        names.update(function.__code__.co_names)
        ahead += [value for value in globals_of(function).values() if isinstance(value, FunctionType)]
    assert names & set(Semantics._fields) == {*RESOLVE_REPAIRS, "counted_masters"}


def search(nslots: int, decide: Decide, semantics: Semantics, types: Sequence[int] = TYPES) -> int:
    """Search in plain Python. Return the number of configurations compared, negated if the last one differed."""

    def plainly(decide: Decide) -> Callable[..., Verdict]:
        return lambda slots, *rest: decide(tuple([Slot(*slot) for slot in slots.tolist()]), *rest)

    names = vars(enumeration) | {"naive": plainly(naive)}
    searcher = FunctionType(cast("FunctionType", compare_with).__code__, names)
    slots = np.zeros(nslots, SLOT).view(np.recarray)
    errors = (0, 1)
    differing = np.zeros(3, np.int64)
    count = 0
    for first in range(1 + len(types) * len(errors) * (nslots + 1) if nslots else 1):
        found = searcher(plainly(decide), slots, first, np.array(types), np.array(errors), semantics, differing)
        if found < 0:
            return int(found) - count
        count += found
    return count


def test_search_visits_every_configuration_once() -> None:
    asked: Counter[Configuration] = Counter()

    def notes(
        slots: Sequence[Slot], pfs_nmasters: int | None, prior: int | None, flags: int, semantics: Semantics
    ) -> Verdict:
        asked[Configuration(slots, pfs_nmasters, prior, 0)] += 1
        return resolve(slots, pfs_nmasters, prior, flags, semantics)

    assert search(0, notes, SEED, TYPES[:2]) == 16
    assert search(1, notes, SEED, TYPES[:2]) == 8 * (2 + 4 * 2 * 3)
    assert search(2, notes, SEED, TYPES[:2]) == 8 * (2 + 2 * 4 * 2 * 3 + 16 * 6 * 4)
    assert set(asked.values()) == {1}
    two = [one for one in asked if len(one.slots) == 2]
    ranked = {tuple(slot.tid for slot in one.slots) for one in two if all(slot.present for slot in one.slots)}
    assert ranked == {(0, 0), (0, 1), (1, 0), (1, 1), (1, 2), (2, 1)}
    assert {one.pfs_nmasters for one in two} == {None, *range(7)}
    assert {one.prior for one in two} == {None, -1, 0, 1}
    assert {tuple(slot.present for slot in one.slots) for one in two} == set(product([False, True], repeat=2))
    absent = {slot[1:] for one in two for slot in one.slots if not slot.present}
    assert absent == {(TYPES[0], 3, 0)}, "an absent slot looks like a perfect master"


@cache
def mutants() -> Sequence[Mutant]:
    return mutate(resolve_module).mutants


def wrong(old: str, new: str) -> Decide:
    """Return a mutant of the decision."""
    mutant = next(one for one in mutants() if f"`{old}` became `{new}`" in one.description)
    function: Decide = load(mutant).resolve
    return function


MISTAKES = [
    ("quorum_tid < slot.tid", "quorum_tid <= slot.tid", SEED),
    ("nmasters >= nquorum", "nmasters > nquorum", SEED),
    ("ttlslaves += 1", "ttlslaves -= 1", SEED),
    ("slot.error < error", "slot.error <= error", REPAIRED),
    ("slot.tid > tid", "slot.tid < tid", REPAIRED),
]


@pytest.mark.slow
@pytest.mark.parametrize(("old", "new", "semantics"), first_in_ci(*MISTAKES))
def test_injected_bug_is_found_within_two_slots(old: str, new: str, semantics: Semantics) -> None:
    assert search(1, resolve, semantics) == configurations(1, 2)
    assert any(search(nslots, wrong(old, new), semantics) < 0 for nslots in range(3))


@pytest.mark.parametrize("field", Verdict._fields)
def test_verdict_that_differs_in_one_field_is_found(field: str) -> None:
    def differs(
        slots: Sequence[Slot], pfs_nmasters: int | None, prior: int | None, flags: int, semantics: Semantics
    ) -> Verdict:
        verdict = resolve(slots, pfs_nmasters, prior, flags, semantics)
        changed: dict[str, Any] = {
            "outcome": Outcome.KKASSERT_L520,
            "focus": 0,
            "error": 9,
            "flags": verdict.flags ^ 2**31,
        }
        return verdict._replace(**{field: changed[field]})

    assert search(0, differs, REPAIRED) < 0


def test_enumerated_types_are_the_known_ones_and_one_unknown() -> None:
    known = {PfsType.MASTER, PfsType.SLAVE, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.SUPROOT}
    assert known < set(TYPES)
    assert len(TYPES) == len(known) + 1


@pytest.mark.parametrize(("field", "constants"), [("tid", {0}), ("error", {0, Error.INCOMPLETE})])
def test_enumeration_refuses_a_decision_that_computes_with_tids_or_errors(
    monkeypatch: pytest.MonkeyPatch, field: str, constants: set[int]
) -> None:
    def leaky(decide: object, asked: str, allowed: set[int]) -> list[str]:
        return [f"resolve.py:1: slot.{field} + 1"] if (decide, asked, allowed) == (resolve, field, constants) else []

    monkeypatch.setattr(enumeration, "leaks", leaky)
    result = CliRunner().invoke(enumeration.main)
    assert result.exit_code == 1
    assert f"more than the order of tids and of errors decides: resolve.py:1: slot.{field} + 1" in result.stdout


@pytest.mark.long
def test_injected_bug_is_found_in_machine_code_and_confirmed_by_cpython() -> None:
    decide = wrong(*MISTAKES[1][:2])
    *_, last = compare(1, (0, 1), SEED, decide, cache=False)
    assert isinstance(last, Difference)
    assert decide(*last.configuration, SEED) != resolve(*last.configuration, SEED)


@pytest.mark.slow
def test_command_prints_counts_and_fails_on_a_mismatch(monkeypatch: pytest.MonkeyPatch) -> None:
    count = sum(configurations(nslots, 1) for nslots in range(2))
    for expected, status, said in ((count, 0, "naive reference agree"), (count + 1, 1, f"expected {count + 1} ")):
        monkeypatch.setattr(enumeration, "CAMPAIGNS", (Campaign("tiny", 1, (0,), (SEED,), expected),))
        result = CliRunner().invoke(enumeration.main)
        assert result.exit_code == status
        assert f"tiny: {count} configurations" in result.stdout
        assert said in result.stdout.splitlines()[-1]


def test_difference_is_drawn_with_a_reproduction_command(monkeypatch: pytest.MonkeyPatch) -> None:
    def differs(*_: object, **__: object) -> list[Difference]:
        return [Difference(Configuration((Slot(True, 6, 1, 0), Slot(True, 3, 1, 2)), 1, 1, 4), REPAIRED)]

    monkeypatch.setattr(enumeration, "compare", differs)
    result = CliRunner().invoke(enumeration.main)
    assert result.exit_code == 1
    assert "member    master:1  slave:1/2" in result.stdout
    assert "the compiler is wrong" in result.stdout
    (line,) = [line for line in result.stdout.splitlines() if line.startswith("Reproduce with: ")]
    assert line.endswith("hammer2-cluster resolve --semantics repaired --nmasters 1 --flags 0x4 master:1 '*slave:1/2'")


def test_interrupt_reports_progress(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(_: Campaign, tally: Tally) -> None:
        tally.configurations = 1234
        raise KeyboardInterrupt

    monkeypatch.setattr(enumeration, "run", interrupted)
    result = CliRunner().invoke(enumeration.main)
    assert result.exit_code == 3
    assert result.stdout == "enumeration: stopped; 1,234 configurations decided alike by then\n"


@pytest.mark.slow
def test_module_is_a_command() -> None:
    finished = subprocess.run(
        [sys.executable, "-m", "hammer2_proofs.original.decision.enumeration", "--help"],
        capture_output=True,
        text=True,
        check=True,
    )
    assert "naive reference" in finished.stdout
