"""The machine accepts different correct designs, and refutes wrong ones with a short program."""

import subprocess
import sys

import pytest

from examples.register.register import Register, Unavailable, Version
from hammer2_cluster import UnknownOutcomeError
from hammer2_proofs.original.interleavings import Refused, check_implementation
from tests.support.paths import ROOT


class Plain(Register):
    refusals = (Unavailable,)


class WithDisks(Plain):
    def disk(self, node):
        return self.versions[node]


class RepairsOnRead(WithDisks):
    def quorum(self):
        for replica in self.running:
            self.resync(replica)
        return super().quorum()


class WritesToABareMajority(RepairsOnRead):
    def quorum(self):
        return super().quorum()[-self.majority :]


class LosesItsLockInAnyCrash(WithDisks):
    def fail(self, replica):
        super().fail(replica)
        self.drafts.clear()

    def modify(self, client, data):
        if client not in self.drafts:
            raise Refused
        super().modify(client, data)

    def unlock(self, client):
        if client not in self.drafts:
            raise UnknownOutcomeError
        super().unlock(client)


class OffersEverything(WithDisks):
    lock_shared = WithDisks.lock

    def rollback(self, client):
        del self.drafts[client]

    def restart(self):
        self.drafts.clear()

    def leaks(self):
        return [f"the lock of client {client}" for client in self.drafts]

    def vote(self):
        try:
            quorum = self.quorum()
        except Unavailable:
            quorum = []
        flags = ["SSYNCED"] + ["RDHARD", "WRHARD"] * bool(quorum) + ["MSYNCED"] * (set(quorum) == self.running)
        return quorum, min(quorum, default=None), flags


class AMinorityServes(Plain):
    def __init__(self, replicas):
        super().__init__(replicas)
        self.majority = 1


class ReadsAStaleReplica(Plain):
    def lock(self, client):
        super().lock(client)
        return self.versions[min(self.running)].data


class CopiesOnlyTheNumber(Plain):
    def resync(self, replica):
        self.versions[replica] = Version(self.newest().number, self.versions[replica].data)


class CommitsWithoutAQuorum(Plain):
    def quorum(self):
        return super().quorum() if len(self.running) >= self.majority else sorted(self.running)

    def lock(self, client):
        self.newest()
        return super().lock(client)


class GrantsEveryLock(Plain):
    def lock(self, client):
        self.drafts[client] = self.newest().data
        return self.drafts[client]


class RefusesEveryLock(Plain):
    def lock(self, _client):
        raise Refused


class RefusesEveryResync(Plain):
    def resync(self, _replica):
        raise Refused


class NeedsEveryReplica(Plain):
    def __init__(self, replicas):
        super().__init__(replicas)
        self.majority = replicas


class RollbackCommits(OffersEverything):
    rollback = OffersEverything.unlock


@pytest.mark.slow
@pytest.mark.parametrize(
    ("design", "missing"),
    [
        (Plain, {"disk", "vote", "leaks"}),
        (RepairsOnRead, {"vote", "leaks"}),
        (WritesToABareMajority, {"vote", "leaks"}),
        (LosesItsLockInAnyCrash, {"vote", "leaks"}),
        (OffersEverything, set()),
    ],
)
def test_a_correct_design_passes_and_learns_what_was_not_checked(design, missing, capsys):
    report = check_implementation(design, masters=[3, 4], runs=15, seed=1)
    assert set(report.unchecked.values()) == missing
    assert report.runs / 2 < report.productive_runs <= report.runs
    printed = capsys.readouterr().out
    assert all(name in printed for name in report.unchecked)


@pytest.mark.slow
@pytest.mark.parametrize(
    "design",
    [
        AMinorityServes,
        ReadsAStaleReplica,
        CopiesOnlyTheNumber,
        CommitsWithoutAQuorum,
        GrantsEveryLock,
        RefusesEveryLock,
        RefusesEveryResync,
        NeedsEveryReplica,
        RollbackCommits,
    ],
)
def test_a_wrong_design_fails_with_a_short_program(design):
    with pytest.raises(AssertionError, match="is violated") as caught:
        check_implementation(design, seed=1)
    [program] = [note for note in caught.value.__notes__ if note.startswith("\n# ")]
    assert program.count("machine.") <= 12
    with pytest.raises(AssertionError) as repeated:
        exec(program, {design.__name__: design})  # noqa: S102 - our own output
    assert str(repeated.value) == str(caught.value)


@pytest.mark.parametrize(
    ("factory", "options"),
    [
        (Plain(3), {}),
        (str, {}),
        (type("RefusesAll", (Plain,), {"refusals": (Exception,)}), {"runs": 1}),
        (type("RefusesLookups", (Plain,), {"refusals": (LookupError,)}), {"runs": 1}),
        (type("RefusesNoTuple", (Plain,), {"refusals": OSError}), {}),
        (Plain, {"masters": 3}),
        (Plain, {"masters": [0]}),
        (Plain, {"runs": 0}),
        (type("ReturnsNothing", (Plain,), {"lock": lambda *_: None}), {}),
        (type("VotesWithoutDisks", (Plain,), {"vote": OffersEverything.vote}), {}),
    ],
)
def test_wrong_use_is_an_error_and_not_a_finding(factory, options):
    with pytest.raises((TypeError, ValueError), match="must"):
        check_implementation(factory, seed=1, **options)


@pytest.mark.slow
def test_the_example_passes():
    subprocess.run([sys.executable, "-m", "pytest", "-s", "examples/register"], cwd=ROOT, check=True)
