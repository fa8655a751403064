"""A running majority must recover, and the error for another implementation repeats and explains itself."""

import random
from itertools import count

import pytest

from hammer2_proofs.original.interleavings import Bounds, ImplementationMachine, Refused, check_implementation
from tests.reference.proofs.original.interleavings.test_implementation import PLAIN_GAPS, Plain


class NeedsEveryNodeAfterALostQuorum(Plain):
    is_stuck = False

    def fail(self, replica):
        super().fail(replica)
        self.is_stuck |= len(self.running) < self.majority

    def newest(self):
        self.is_stuck &= len(self.running) < len(self.versions)
        if self.is_stuck:
            raise Refused("a node is missing")
        return super().newest()


class NeedsTwoRounds(Plain):
    """After a lost quorum, a majority must first register."""

    def __init__(self, replicas):
        super().__init__(replicas)
        self.registered = set(self.running)

    def fail(self, replica):
        super().fail(replica)
        self.registered.discard(replica)

    def resync(self, replica):
        has_quorum = len(self.registered) >= self.majority
        self.registered.add(replica)
        if not has_quorum:
            raise Refused
        super().resync(replica)


class ReadsAnyReplica(Plain):
    def lock(self, client):
        super().lock(client)
        return self.versions[random.choice(sorted(self.running))].data


def failure_of(design):
    with pytest.raises(AssertionError) as caught:
        check_implementation(design, seed=1)
    return caught.value


def test_a_majority_that_waits_for_the_other_nodes_fails():
    error = failure_of(NeedsEveryNodeAfterALostQuorum)
    assert str(error).startswith("every_state_can_heal")
    assert "resync(node=" in str(error)
    assert error.__cause__.args == ("a node is missing",)


@pytest.mark.slow
def test_a_majority_may_take_two_rounds():
    assert check_implementation(NeedsTwoRounds, runs=2, seed=1, accept=PLAIN_GAPS).runs == 8


def test_resyncs_count_only_in_whole_rounds_with_a_majority():
    machine = ImplementationMachine(NeedsEveryNodeAfterALostQuorum)
    machine.start(Bounds())
    for node in range(3):
        machine.fail(node)
    for node in (0, 1):
        machine.reconnect(node)
        for _ in range(3):
            machine.resync(0)
    machine.resync(1)
    machine.resync(1)
    with pytest.raises(AssertionError, match=r"^every_state_can_heal"):
        machine.resync(0)


def test_the_program_repeats_the_choices_of_the_design():
    error = failure_of(ReadsAnyReplica)
    program, _ = error.__notes__
    assert "repeats the failure" in program
    for state in range(20):
        random.seed(state)
        with pytest.raises(AssertionError) as repeated:
            exec(program, {"ReadsAnyReplica": ReadsAnyReplica})  # noqa: S102 - our own output
        assert str(repeated.value) == str(error)


def test_a_program_that_does_not_repeat_the_failure_is_not_said_to():
    calls = count()

    class FailsOnce(Plain):
        def lock(self, client):
            assert next(calls) != 3
            return super().lock(client)

    program, _ = failure_of(FailsOnce).__notes__
    assert "repeats the failure" not in program


@pytest.mark.parametrize(("method", "call"), [("unlock", "unlock(client="), ("resync", "resync(node=")])
def test_the_error_names_the_refused_call_and_the_exception(method, call):
    def refuse(*_):
        raise Refused("the window is full")

    error = failure_of(type("Refuses", (Plain,), {method: refuse}))
    assert call in str(error)
    assert "the window is full" in str(error)
    assert isinstance(error.__cause__, Refused)
    program, _ = error.__notes__
    assert call in program.partition("machine.recover()")[2]
