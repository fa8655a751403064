"""The machine accepts different correct designs, and refutes wrong ones with a short program."""

import random
import re
import subprocess
import sys
from functools import partial

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.stateful import run_state_machine_as_test

from hammer2_cluster import UnknownOutcomeError
from hammer2_proofs.original.interleavings import ImplementationMachine, Refused, UndecidedError, check_implementation
from tests.support.marks import first_in_ci
from tests.support.paths import ROOT
from tests.support.register import Register, Unavailable, Version
from tests.support.toolchain_kit import needs

WITHOUT_FAULTS = ("no-partition", "no-message-fault", "no-crash-in-call")
PLAIN_GAPS = (*WITHOUT_FAULTS, "no-unknown-outcome")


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
    def __init__(self, replicas):
        super().__init__(replicas)
        self.readers = set()

    def lock(self, client):
        if self.readers:
            raise Refused
        return super().lock(client)

    def lock_shared(self, client):
        if self.drafts:
            raise Refused
        content = self.newest().data
        self.readers.add(client)
        return content

    def unlock(self, client):
        if client in self.readers:
            self.readers.remove(client)
        else:
            super().unlock(client)

    def rollback(self, client):
        del self.drafts[client]

    def restart(self):
        self.readers.clear()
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
    first_in_ci(
        (Plain, {"disk", "vote", "leaks"}),
        (RepairsOnRead, {"vote", "leaks"}),
        (WritesToABareMajority, {"vote", "leaks"}),
        (LosesItsLockInAnyCrash, {"vote", "leaks"}),
        (OffersEverything, set()),
    ),
)
def test_a_correct_design_passes_and_learns_what_was_not_checked(design, missing, capsys):
    report = check_implementation(design, masters=[3, 4], runs=15, seed=1, accept=PLAIN_GAPS)
    assert set(report.unchecked.values()) == missing
    assert report.runs / 2 < report.productive_runs <= report.runs
    printed = capsys.readouterr().out
    assert all(name in printed for name in report.unchecked)


@pytest.mark.parametrize("gap", PLAIN_GAPS)
def test_accepting_the_other_gaps_does_not_accept_this_one(gap):
    others = [other for other in PLAIN_GAPS if other != gap]
    with pytest.raises(UndecidedError) as caught:
        check_implementation(Plain, masters=[3], runs=1, seed=1, accept=others)
    assert re.findall(r"(?m)^  ([\w-]+):", str(caught.value)) == [gap]


@pytest.mark.slow
def test_only_a_commit_counts_as_an_unknown_outcome():
    class DoubtsItsReads(Plain):
        def lock(self, client):
            try:
                return super().lock(client)
            except Unavailable:
                raise UnknownOutcomeError from None

    check_implementation(LosesItsLockInAnyCrash, masters=[3], runs=2, seed=1, accept=WITHOUT_FAULTS)
    with pytest.raises(UndecidedError, match="no-unknown-outcome"):
        check_implementation(DoubtsItsReads, masters=[3], runs=2, seed=1, accept=WITHOUT_FAULTS)


@pytest.mark.slow
def test_the_default_sizes_include_two_masters():
    class OneOfTwoServes(Plain):
        def __init__(self, replicas):
            super().__init__(replicas)
            self.majority -= replicas == 2

    assert "on 2, 3, 4, 5 masters" in str(check_implementation(Plain, runs=1, seed=1, accept=PLAIN_GAPS))
    with pytest.raises(AssertionError, match=r"(?s)is violated.*masters=2"):
        check_implementation(OneOfTwoServes, runs=2, seed=1)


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
        (Plain, {"accept": "no-partition"}),
        (Plain, {"accept": ["everything"]}),
        (Plain, {"register": "no"}),
        (type("ReturnsNothing", (Plain,), {"lock": lambda *_: None}), {}),
        (type("VotesWithoutDisks", (Plain,), {"vote": OffersEverything.vote}), {}),
    ],
)
def test_wrong_use_is_an_error_and_not_a_finding(factory, options):
    with pytest.raises((TypeError, ValueError), match="must"):
        check_implementation(factory, seed=1, **options)


@pytest.mark.long
def test_the_example_passes_and_says_what_was_not_tried():
    command = [sys.executable, "-m", "pytest", "-rP", "examples/repaired/adapter.py"]
    output = subprocess.check_output(command, cwd=ROOT, text=True)
    assert re.search("not tried: partitions, crashes inside a call, lost messages.*conform", output)


@pytest.mark.slow
def test_the_c_example_of_the_manual_passes(tmp_path, monkeypatch):
    needs("a C compiler")
    page = (ROOT / "docs" / "how-to" / "test-a-design-in-pytest.md").read_text()
    [command] = re.findall(r"^    (cc .*)", page, re.MULTILINE)
    [glue] = re.findall(r"```python\n(import ctypes.*?)```", page, re.DOTALL)
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    monkeypatch.chdir(tmp_path)
    subprocess.run(command.split(), check=True)
    names = {}
    exec(glue, names)  # noqa: S102 - our own manual
    names["check_implementation"] = partial(check_implementation, runs=3, seed=1)
    names["test_the_c_register"]()


@pytest.mark.slow
def test_hypothesis_can_run_the_machine_too():
    limits = settings(max_examples=3, deadline=None, suppress_health_check=list(HealthCheck))
    run_state_machine_as_test(partial(ImplementationMachine, Plain), settings=limits)


def test_the_seed_repeats_the_steps_and_the_designs_own_choices():
    def crashes(seed):
        calls = []

        class DrawsTimeouts(Plain):
            def fail(self, replica):
                super().fail(replica)
                calls.append((replica, random.random()))

        check_implementation(DrawsTimeouts, masters=[3], runs=1, seed=seed, accept=PLAIN_GAPS)
        return calls

    state = random.getstate()
    assert crashes(1) == crashes(1) != crashes(2)
    assert random.getstate() == state
