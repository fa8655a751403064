"""The proofs about resolve fix no switch, use a stub only for the calls that it covers, and drop no raising path."""

from dataclasses import replace

import pytest

from hammer2_cluster.original import checked, resolve
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.decision import equivalence, matrix
from hammer2_proofs.original.decision.property_proofs import obligations
from hammer2_proofs.quorum import completeness, sizes
from hammer2_proofs.quorum.counting import Counts
from hammer2_proofs.quorum.inputs import any_configuration
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.obligations import Status, discharge
from hammer2_proofs.smt.values import Members
from hammer2_spec.semantics import REPAIRED, RESOLVE_REPAIRS, SEED, Semantics
from hammer2_spec.vote import resolve as specification
from hammer2_spec.vote.configuration import Configuration, Outcome
from hammer2_spec.vote.properties import PROPERTIES
from hammer2_spec.vote.resolve import votes_at

ENDS = PROPERTIES[0]


def refuted(asked):
    return [
        obligation.name
        for obligation in asked
        if discharge(replace(obligation, reproduce=None, illustrate=None)).status is Status.REFUTED
    ]


def one_vote_is_enough_with(switch):
    wrong = f"if semantics.{switch} and nquorum > 2: nquorum = 1\nquorum_tid = 0"
    return injected(Edit(f"{resolve.__name__}:quorum", "quorum_tid = 0", wrong))


@pytest.mark.long
def test_a_wrong_vote_is_refuted_behind_every_switch():
    for switch in Semantics._fields:
        with one_vote_is_enough_with(switch):
            assert refuted(equivalence.obligations(counts=[1], wanted=lambda name: name.startswith("quorum"))), switch


@pytest.mark.slow
def test_a_wrong_vote_behind_a_switch_of_the_operations_is_refuted():
    with one_vote_is_enough_with("cleared_access"):
        assert refuted(equivalence.obligations(counts=[1], wanted=lambda name: name.startswith("quorum")))


@pytest.mark.slow
@pytest.mark.parametrize("switch", ["cleared_access", "counted_masters"])
def test_a_set_of_repairs_is_not_enough_if_any_further_switch_breaks_the_property(switch):
    assert matrix.holds_with(ENDS, RESOLVE_REPAIRS) is True
    with injected(Edit(f"{specification.__name__}:resolve", "not semantics.no_pfs_root", f"semantics.{switch}")):
        assert getattr(matrix.holds_with(ENDS, RESOLVE_REPAIRS), switch)


@pytest.mark.slow
def test_a_callee_is_replaced_only_for_the_arguments_of_its_own_proof():
    """The specification of choose ignores the higher flags, but the code is proved equal to it only without them."""
    with injected(
        Edit(f"{resolve.__name__}:choose", "error = 0", "error = 0\nif flags < 0: return Verdict(0, None, 0, 0)"),
        Edit(
            f"{resolve.__name__}:resolve",
            "return choose(slots, pfs_nmasters, prior, flags, agreed, semantics)",
            "verdict = choose(slots, pfs_nmasters, prior, flags | -4294967296, agreed, semantics)\n"
            "return verdict._replace(flags=verdict.flags & 4294967295)",
        ),
    ):
        assert refuted(equivalence.obligations(counts=[1], wanted=lambda name: name.startswith("resolve,")))


def votes_of(slots, voters):
    return votes_at(slots, voters, 0)


def test_the_abstract_count_does_not_hide_a_voter_without_a_slot():
    lifter = Lifter({votes_at: Counts().votes_at})
    lifter.lift(votes_of, any_configuration(1).configuration.slots, Members({0: True, 1: True}))
    assert lifter.defined is False


def test_decide_passes_a_tuple_as_the_proofs_do():
    with injected(Edit(f"{resolve.__name__}:resolve", "len(slots) > 0", "slots != ()")):
        assert checked.decide(Configuration([], None, None, 0), SEED).outcome == Outcome.OK


def raises_and_is_false_without_a_pfs(configuration, _verdict):
    return configuration.pfs_nmasters + 1 > 0 and configuration.pfs_nmasters is not None


def raises_on_one_slot(configuration, _verdict):
    return len(configuration.slots) != 1 or configuration.pfs_nmasters + 0 < configuration.pfs_nmasters + 1


@pytest.mark.slow
def test_a_hypothesis_that_raises_excludes_no_input():
    assert refuted(obligations(replace(ENDS, given=raises_and_is_false_without_a_pfs), REPAIRED))


@pytest.mark.slow
def test_a_property_that_raises_excludes_no_verdict():
    assert refuted(completeness.obligations(lambda name: name == "1 slot", [replace(ENDS, holds=allows_one_verdict)]))


def allows_one_verdict(configuration, verdict):
    """Its lifted value is false for all other verdicts, but CPython raises for them."""
    is_the_one = verdict.outcome == Outcome.OK and verdict.focus is None and verdict.error == 0 and verdict.flags == 0
    return is_the_one or configuration.slots[9].present


def test_a_property_that_raises_on_fewer_slots_is_not_carried_down_to_them(monkeypatch):
    monkeypatch.setattr(sizes, "PROPERTIES", [replace(ENDS, holds=raises_on_one_slot)])
    assert refuted(sizes.obligations(lambda name: ": 1 slot" in name))
