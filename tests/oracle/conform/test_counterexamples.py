"""A counterexample is a real configuration if one exists, and a crash hides no earlier one."""

from types import SimpleNamespace

import pytest
from msgspec import structs

from hammer2_oracle.conform import searching
from hammer2_oracle.conform.judging import CaseResult, Tally, judge
from hammer2_oracle.conform.port.examination import GivenUp
from hammer2_oracle.conform.port.implementation import ProtocolError, ProtocolErrorKind
from hammer2_oracle.conform.port.messages import answer
from hammer2_oracle.conform.resolve import campaigns
from hammer2_oracle.conform.resolve.properties import PropertyJudge
from hammer2_oracle.conform.resolve.shrinking import smallest
from hammer2_spec.semantics import SEED
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.configuration import Configuration, Slot
from hammer2_spec.vote.resolve import resolve

CRASH = ProtocolError(ProtocolErrorKind.DIED, "killed by SIGSEGV")
ONE_MASTER = Configuration((Slot(True, PfsType.MASTER, 7, 0),), 1, None, 4)


def ignoring_errors(case):
    return answer(resolve(*case._replace(slots=tuple(slot._replace(error=0) for slot in case.slots)), SEED))


def wrong_without_masters(case):
    return structs.replace(answer(resolve(*case, SEED)), **({"e": 9} if case.pfs_nmasters == 0 else {}))


def shrunk(case, port):
    examination = SimpleNamespace(ask=lambda batch: [*map(port, batch)])
    return smallest(judge(case, port(case), SEED), examination, SEED).configuration


def test_the_first_counterexample_is_real():
    tally = Tally()
    for case in campaigns.small(1):
        tally.note(judge(case, ignoring_errors(case), SEED))
    assert tally.first[0].is_real


@pytest.mark.parametrize("nmasters", [0, 1])
def test_shrinking_ends_at_a_real_configuration(nmasters):
    errored = Slot(True, PfsType.MASTER, 7, 5)
    found = shrunk(Configuration((errored, errored), nmasters, None, 4), ignoring_errors)
    assert found == Configuration((Slot(True, PfsType.MASTER, 0, 1),), 1, None, 0)


def test_a_bug_that_no_real_configuration_shows_is_still_shrunk():
    found = shrunk(ONE_MASTER._replace(pfs_nmasters=0), wrong_without_masters)
    assert found == Configuration((Slot(True, PfsType.MASTER, 0, 0),), 0, None, 0)


def test_shrinking_does_not_replace_a_wrong_answer_with_a_crash():
    notes = searching.Notes(lambda _: None)
    wrong = judge(ONE_MASTER, structs.replace(answer(resolve(*ONE_MASTER, SEED)), e=9), SEED)
    for _ in range(2):
        with pytest.raises(searching.Found):
            notes.take(wrong)
        assert notes.take(judge(ONE_MASTER, CRASH, SEED)).standing is CaseResult.MISBEHAVED


def test_violations_are_judged_although_the_port_is_given_up_afterwards():
    def given_up(*before):
        yield from before
        raise GivenUp("restarted too often")

    without_focus = structs.replace(answer(resolve(*ONE_MASTER, SEED)), F=None)
    examination = SimpleNamespace(ask_all=lambda _: given_up())
    judgements = PropertyJudge(None)(given_up((ONE_MASTER, without_focus)), examination, SEED)
    assert next(judgements).standing is CaseResult.DIFFERS
    with pytest.raises(GivenUp):
        next(judgements)
