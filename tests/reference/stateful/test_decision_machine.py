"""`hammer2_oracle.testing.DecisionMachine` passes a correct adapter, and fails a wrong one with the violated rule."""

import unittest
from collections import Counter
from typing import Any

import pytest
from hypothesis import Phase, given, settings
from hypothesis.stateful import run_state_machine_as_test

from hammer2_cluster.original.resolve import resolve
from hammer2_oracle.testing import DecisionMachine, configurations
from hammer2_proofs.original.interleavings import InterleavingMachine
from hammer2_spec.semantics import REPAIRED, SEED
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.configuration import FOREIGN, Configuration, Outcome, Verdict

FEW = settings(max_examples=60, stateful_step_count=30, deadline=None, database=None)
QUICKLY = settings(FEW, stateful_step_count=12, phases=[Phase.generate, Phase.shrink])
ASKED: list[Configuration] = []


class Right(DecisionMachine):
    semantics = REPAIRED

    def decide(self, configuration: Configuration) -> Verdict:
        ASKED.append(configuration)
        return resolve(*configuration, REPAIRED)


class Original(DecisionMachine):
    where_it_asserts = False

    def decide(self, configuration: Configuration) -> Verdict:
        verdict = resolve(*configuration, SEED)
        assert verdict.outcome == Outcome.OK
        return verdict


class ErrorsForgotten(Right):
    """Ignores the members' errors."""

    def decide(self, configuration: Configuration) -> Verdict:
        slots = tuple(slot._replace(error=0) for slot in configuration.slots)
        return resolve(*configuration._replace(slots=slots), REPAIRED)


class SlaveFirst(Original):
    """Keeps the first readable member as the focus, even if it is a slave and a master follows (L477-482)."""

    def decide(self, configuration: Configuration) -> Verdict:
        verdict = super().decide(configuration)
        if configuration.prior is None and verdict.focus is not None:
            chosen = configuration.slots[verdict.focus]
            slave = chosen._replace(type=PfsType.SLAVE)
            if chosen.type == PfsType.MASTER and slave in configuration.slots[: verdict.focus]:
                return verdict._replace(focus=configuration.slots.index(slave))
        return verdict


TestRight = Right.TestCase
TestRight.settings = FEW
TestOriginal = Original.TestCase
TestOriginal.settings = FEW


@pytest.mark.slow
def test_wrong_adapter_fails_with_the_smallest_cluster_and_the_rule() -> None:
    with pytest.raises(AssertionError) as failed:
        run_state_machine_as_test(ErrorsForgotten, settings=QUICKLY)
    text = str(failed.value)
    assert "violated: " in text
    assert "why " in text
    [members] = [line for line in text.splitlines() if line.startswith("member")]
    assert len(members.replace(" -", "").split()) <= 3


@pytest.mark.parametrize(
    "wrong", [{"outcome": Outcome.KKASSERT_L408}, {"focus": FOREIGN}, {"error": 99}, {"flags": 2**20}]
)
def test_every_field_of_an_answer_is_compared(wrong: dict[str, Any]) -> None:
    class Wrong(Right):
        def decide(self, configuration: Configuration) -> Verdict:
            return super().decide(configuration)._replace(**wrong)

    [field] = wrong
    with pytest.raises(AssertionError, match=f"{field}: expected"):
        Wrong().is_resolved()


def test_bug_that_needs_an_empty_prior_focus_is_found() -> None:
    with pytest.raises(AssertionError, match="No slave is selected while an error-free master is at the same tid"):
        run_state_machine_as_test(SlaveFirst, settings=settings(FEW, max_examples=1_000, phases=[Phase.generate]))


@pytest.mark.slow
def test_most_random_clusters_have_a_pfs_and_most_members_no_error() -> None:
    have_pfs, are_error_free = Counter[bool](), Counter[bool]()

    @settings(FEW, max_examples=400, phases=[Phase.generate])
    @given(configurations())
    def count(configuration: Configuration) -> None:
        have_pfs[configuration.pfs_nmasters is not None] += 1
        are_error_free.update(slot.error == 0 for slot in configuration.slots if slot.present)

    count()
    assert have_pfs[True] > 3 * have_pfs[False] > 0
    assert are_error_free[True] > are_error_free[False] > 0


@pytest.mark.slow
def test_machine_generates_varied_clusters_with_prior_verdicts() -> None:
    ASKED.clear()
    run_state_machine_as_test(Right, settings=FEW)
    assert {-1, None} < {configuration.prior for configuration in ASKED}
    assert any(configuration.pfs_nmasters is None for configuration in ASKED)
    assert {PfsType.MASTER, PfsType.SLAVE} <= {
        slot.type for configuration in ASKED for slot in configuration.slots if slot.present
    }
    assert any(sum(slot.present for slot in configuration.slots) > 3 for configuration in ASKED)
    assert any(resolve(*configuration, REPAIRED).focus is not None for configuration in ASKED)


def test_machine_without_an_adapter_raises_a_helpful_error() -> None:
    with pytest.raises(NotImplementedError, match="override decide"):
        DecisionMachine().decide(Configuration((), None, None, 0))


@pytest.mark.parametrize("base", [Right, InterleavingMachine])
def test_a_run_whose_examples_are_omitted_fails(base):
    machine = settings(phases=[Phase.explicit, Phase.reuse], database=None)(type("Idle", (base,), {}))
    result = unittest.TestResult()
    machine.TestCase().run(result)
    [(_, message)] = result.failures
    assert "Idle ran no example" in message


def test_the_first_line_of_a_failure_names_the_fields():
    with pytest.raises(AssertionError, match=r"^the verdict differs from the reference in \w+"):
        run_state_machine_as_test(ErrorsForgotten, settings=settings(FEW, phases=[Phase.generate]))
