"""The public entry to check, feed and collect."""

import icontract
import pytest

from hammer2_cluster.upstream import cluster_check, vote, xop
from hammer2_models.upstream.vote.calls import Call, Chain, Entry, Slot
from hammer2_models.upstream.vote.constants import EDEADLK, EIO, ENOENT, MASTER, OK, TOP
from hammer2_models.upstream.vote.repairs import REPAIRED, UPSTREAM
from hammer2_proofs.upstream.vote.cases import cases


def entries(*tids):
    return [Entry(Chain(key, tid=tid)) for key, tid in enumerate(tids)]


@pytest.mark.parametrize(
    ("feeds", "repairs", "codes"),
    [
        ([entries(1, 1, 1), entries(1, 2, 1)], UPSTREAM, [OK, OK, ENOENT]),
        ([entries(1, 1, 1), entries(1, 2, 1)], REPAIRED, [OK, EDEADLK, OK, ENOENT]),
        ([entries(1), [Entry(error=EIO)]], UPSTREAM, [EIO]),
        ([[Entry(Chain(TOP, tid=1))]] * 2, UPSTREAM, [OK]),
    ],
)
def test_scan_yields_every_answer_and_ends(feeds, repairs, codes):
    assert [result.code for result in vote.scan([MASTER] * 2, 2, feeds, repairs)] == codes


@pytest.mark.parametrize("repairs", [UPSTREAM, REPAIRED])
def test_contracts_accept_the_implementation(repairs):
    for call in cases("check", 1, 200, 1):
        assert vote.check(call, repairs) == cluster_check.check(call, repairs)


def test_contracts_reject_bad_arguments_and_wrong_results(monkeypatch):
    state = vote.feed(vote.start([MASTER], 1), 0, *entries(1))
    collected = vote.collect(state)
    success = vote.check(Call((Slot(MASTER, chain=Chain(1)),), 1))
    monkeypatch.setattr(cluster_check, "check", lambda *_: success)
    monkeypatch.setattr(xop, "feed", lambda before, *_: before)
    monkeypatch.setattr(xop, "collect", lambda before, *_: before)
    for wrong in (
        lambda: vote.check(Call((Slot(MASTER),) * 9, 9)),
        lambda: vote.check(Call((), 1, key=-1)),
        lambda: vote.check(Call((Slot(MASTER),), 1, end=True)),
        lambda: vote.feed(state, 1, Entry()),
        lambda: vote.feed(state, 0, Entry()),
        lambda: vote.collect(state, 0),
        lambda: vote.collect(collected),
    ):
        with pytest.raises(icontract.ViolationError):
            wrong()
