"""Designs whose commits can reach a minority: the drawing finds their classic bugs, and the safe ones pass."""

import pytest

from hammer2_cluster import UnknownOutcomeError
from hammer2_proofs.original.interleavings import Bounds, ImplementationMachine, Refused, check_implementation
from tests.reference.proofs.original.interleavings.test_implementation import WITHOUT_FAULTS


class Ballots:
    """Each lock stores the newest content again under a new ballot, which decides all open commits."""

    def __init__(self, masters):
        self.versions = [(0, b"")] * masters
        self.running = set(range(masters))
        self.ballot = 0
        self.holder = None
        self.ballots = {}
        self.drafts = {}

    def has_majority(self):
        return 2 * len(self.running) > len(self.versions)

    def newest(self):
        if not self.has_majority():
            raise Refused
        return max(self.versions[node] for node in self.running)

    def store(self, tid, content):
        for node in self.running:
            self.versions[node] = max(self.versions[node], (tid, content))

    def write_back(self, _tid, content):
        self.store(self.ballot, content)

    def may_commit(self, client):
        return self.ballots[client] == self.ballot

    def lock(self, client):
        if self.holder is not None:
            raise Refused
        tid, content = self.newest()
        self.ballot += 2
        self.ballots[client] = self.ballot
        self.holder = client
        self.write_back(tid, content)
        return content

    def modify(self, client, data):
        self.drafts[client] = data

    def unlock(self, client):
        if self.holder == client:
            self.holder = None
        if client not in self.drafts:
            return
        data = self.drafts.pop(client)
        if not self.may_commit(client):
            raise Refused
        self.store(self.ballots[client] + 1, data)
        if not self.has_majority():
            raise UnknownOutcomeError

    def fail(self, node):
        self.running.remove(node)

    def reconnect(self, node):
        self.holder = None
        self.running.add(node)

    def resync(self, node):
        self.holder = None
        self.versions[node] = self.newest()


class KeepsTheOldBallot(Ballots):
    """It is an atomic register, but an open commit can replace another that was read."""

    write_back = Ballots.store


class WritesNothingBack(Ballots):
    def write_back(self, _tid, _content):
        pass


class HasNoFence(Ballots):
    def may_commit(self, _client):
        return True


class HasNoLock(KeepsTheOldBallot):
    def lock(self, client):
        self.holder = None
        return super().lock(client)

    def unlock(self, client):
        self.ballot += 2
        self.ballots[client] = self.ballot
        super().unlock(client)


class ReadersExcludeEachOther(Ballots):
    lock_shared = Ballots.lock


def play(design, steps):
    machine = ImplementationMachine(design)
    machine.start(Bounds())
    for step in steps.split("; "):
        rule, number, *options = step.split()
        getattr(machine, rule)(int(number), **dict.fromkeys(options, True))
    machine.recover()


@pytest.mark.slow
@pytest.mark.parametrize(("design", "register"), [(Ballots, False), (KeepsTheOldBallot, True), (HasNoLock, True)])
def test_a_safe_design_passes_with_its_disks(design, register):
    class WithDisks(design):
        def disk(self, node):
            return self.versions[node]

    report = check_implementation(WithDisks, runs=4, seed=1, register=register, accept=WITHOUT_FAULTS)
    assert ("an_exclusive_lock_excludes" in report.unchecked) == register
    assert ("updates may be lost" in str(report)) == register


@pytest.mark.slow
@pytest.mark.parametrize("design", [KeepsTheOldBallot, HasNoLock])
def test_a_plain_register_is_told_how_to_be_tested(design):
    with pytest.raises(AssertionError, match=r"lost update.*pass register=True"):
        check_implementation(design, seed=1)


@pytest.mark.slow
@pytest.mark.parametrize("design", [WritesNothingBack, HasNoFence])
def test_a_wrong_register_fails_as_a_register_too(design):
    with pytest.raises(AssertionError, match=r"^an_acknowledged_write_survives") as caught:
        check_implementation(design, seed=1, register=True)
    program, last_line = caught.value.__notes__
    assert last_line == "Reproduce with: seed=1"
    with pytest.raises(AssertionError) as repeated:
        exec(program, {design.__name__: design})  # noqa: S102 - our own output
    assert str(repeated.value) == str(caught.value)


def test_a_read_that_goes_back_is_not_called_a_lost_update():
    steps = "lock 0; modify 0; fail 1; fail 2; unlock 0; reconnect 1; lock 0; unlock 0; fail 0; reconnect 2; lock 0"
    with pytest.raises(AssertionError, match=r"^an_acknowledged_write_survives") as caught:
        play(WritesNothingBack, steps)
    assert "register" not in str(caught.value)


@pytest.mark.parametrize("opening", ["fail 2; lock 0; reconnect 2", "fail 2; reconnect 2; lock 0; resync 2"])
def test_a_returning_node_may_end_a_lock_but_its_holder_must_lose_no_update(opening):
    steps = f"{opening}; modify 0; lock 1; modify 1; unlock 1; unlock 0"
    play(Ballots, steps)
    with pytest.raises(AssertionError, match="another write took effect under its lock"):
        play(HasNoFence, steps)


@pytest.mark.parametrize(
    ("design", "steps"), [(HasNoLock, "fail 2; reconnect 2; lock 0; lock 1"), (Ballots, "lock 0; resync 2; lock 1")]
)
def test_a_lock_under_which_no_node_returns_still_excludes(design, steps):
    with pytest.raises(AssertionError, match="both hold the lock"):
        play(design, steps)


def test_a_reader_may_be_refused_for_a_writer_or_a_fault_but_not_for_a_reader():
    for steps in ("lock 0; lock 1 shared", "lock 0 shared; lock 1", "lock 0 shared; fail 2; lock 1 shared"):
        play(ReadersExcludeEachOther, steps)
    with pytest.raises(AssertionError, match=r"^a_sound_quorum_serves_every_request"):
        play(ReadersExcludeEachOther, "lock 0 shared; lock 1 shared")
